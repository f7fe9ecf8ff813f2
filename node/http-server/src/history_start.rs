//! Hides the earlier rides of a record that was opened with nothing but its phone, from each
//! endpoint whose path names a ride. Lists apply the same
//! [`HistoryStart`](proto::record::rides::rider::HistoryStart) themselves.

use crate::access::Tenancy;
use crate::auth::Identity;
use crate::extractors::REQUEST_TIMEOUT_MS;
use crate::principal::Principal;
use crate::state::HttpState;
use proto::code::{Code, Refusal};
use proto::rpc::{GetRider, GetTrip};
use proto::{BookingId, PaymentId, RiderId, TripId, WallMs};

/// A ride that is older than the device of the rider who asks for it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct EarlierRide {
    rider: RiderId,
    id: RideId,
}

#[derive(Debug, Clone, Copy)]
enum RideId {
    Booking(BookingId),
    Trip(TripId),
    Payment(PaymentId),
}

impl RideId {
    const fn created_at(self) -> WallMs {
        match self {
            Self::Booking(id) => id.created_at(),
            Self::Trip(id) => id.created_at(),
            Self::Payment(id) => id.trip().created_at(),
        }
    }
}

impl EarlierRide {
    /// Returns `None` for most requests, which so cost no further read.
    pub(crate) fn in_path(caller: &Principal, tenancy: Tenancy, id: &str) -> Option<Self> {
        let token = caller.token()?;
        let (Identity::Rider(rider), Some(invited_at)) = (token.identity, token.device_invited_at)
        else {
            return None;
        };
        let id = match tenancy {
            Tenancy::Booking => RideId::Booking(id.parse().ok()?),
            Tenancy::Trip => RideId::Trip(id.parse().ok()?),
            Tenancy::Payment => RideId::Payment(id.parse().ok()?),
            Tenancy::Platform
            | Tenancy::Offer
            | Tenancy::Filtered
            | Tenancy::Shared
            | Tenancy::Rider
            | Tenancy::Driver
            | Tenancy::Zone => return None,
        };
        (id.created_at() < invited_at).then_some(Self { rider, id })
    }

    /// Refuses the ride as if it did not exist, if the rider's history begins after it.
    pub(crate) async fn check(self, http: &HttpState) -> Result<(), Refusal> {
        let context = http.router.internal_context(REQUEST_TIMEOUT_MS);
        let rider = match http.router.send(GetRider { rider: self.rider }, context).await.result {
            Ok(rider) => rider,
            Err(refusal) if refusal.code == Code::RiderNotFound => return Ok(()),
            // Reads with `stale_ok` must go on without a majority.
            Err(refusal) => http.host.local_rider(self.rider).ok_or(refusal)?,
        };
        // A bill for an earlier ride can come later. It names no place, and must be paid.
        if let RideId::Payment(id) = self.id
            && (!id.is_bill() || rider.unpaid.iter().any(|it| it.payment == id))
        {
            return Ok(());
        }
        let Some(start) = rider.history_start.filter(|it| self.id.created_at() < it.at) else {
            return Ok(());
        };
        let booking_of = async |trip: TripId| -> Result<BookingId, Refusal> {
            Ok(http.router.send(GetTrip { trip }, context).await.result?.booking)
        };
        let (booking, missing) = match self.id {
            RideId::Booking(id) => (id, Code::BookingNotFound),
            RideId::Trip(id) => (booking_of(id).await?, Code::TripNotFound),
            RideId::Payment(id) => (booking_of(id.trip()).await?, Code::PaymentNotFound),
        };
        if start.shows(booking) { Ok(()) } else { Err(missing.into()) }
    }
}
