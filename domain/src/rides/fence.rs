//! What a region may do with the rides that it remembers from before an outage.
//!
//! While a region is down, another one takes its city. Riders book again there, and drivers' phones
//! bring their trips there. When the first region returns, its records still show those riders as
//! waiting. If it acted on them, it would send second cars and charge for no-shows.
//!
//! So the epoch of a city is a fencing token (Kleppmann, *Designing Data-Intensive Applications*,
//! chapter 8). A region's [`Fence`] is the epoch of the last move that it missed. Its rides from
//! before that epoch are *stale*, and [`decide`] says what becomes of each request about them.

use super::booking::{schedule, transfer};
use crate::policy::Policy;
use proto::record::rides::trip::Ended;
use proto::record::{Booking, BookingState, Reason};
use proto::{RegionId, TripId, WallMs};

/// The epoch of the last move of a city that a region missed. Epochs are wall-clock times, so they
/// compare with the times in ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fence(pub WallMs);

impl Fence {
    /// Returns true if a trip began before the fence.
    pub fn covers_trip(self, trip: TripId) -> bool {
        trip.created_at() < self.0
    }

    /// Returns true if a booking was made before the fence, and has not come here by a later
    /// transfer.
    pub fn covers_booking(self, booking: &Booking) -> bool {
        booking.id.created_at().max(WallMs(transfer::version(booking))) < self.0
    }
}

/// A ride from before the fence that is not over in the fenced region.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StaleRide {
    /// A booking for now without a driver. Its rider has had to book again, or has left.
    Search,
    /// A booking without a driver that follows its city: one for later, or one that was already
    /// leaving. The other region may have served it by now.
    Transfer,
    /// A trip, with what other regions say about it.
    Trip(Elsewhere),
}

impl StaleRide {
    /// Classifies a booking without a driver. `is_served` is true if this region serves its city.
    ///
    /// Returns `None` for a booking that goes on here as usual. That includes a ride for later
    /// whose city has come back, because a short outage must not empty the diary.
    pub fn of_booking(booking: &Booking, fence: Fence, is_served: bool) -> Option<Self> {
        let waits = booking.state == BookingState::Scheduled || booking.state.is_searching();
        if !waits || !fence.covers_booking(booking) {
            None
        } else if transfer::leaving_to(booking).is_some() {
            Some(Self::Transfer)
        } else if booking.schedule.is_some() {
            (!is_served).then_some(Self::Transfer)
        } else {
            Some(Self::Search)
        }
    }
}

/// What the regions with an older fence, or with none, say about a stale trip.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Elsewhere {
    /// The driver's phone has brought it to this region.
    UnderWay(RegionId),
    /// This region has ended it, and has made its bill.
    Over(Ended, RegionId),
    /// None of them has it. The takeover may have been a false alarm, and the phone still here.
    Unknown,
    /// One of them gives no answer, and the others do not have it.
    NoResponse,
}

/// What somebody wants to do with a ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Read,
    /// The driver takes a step of their trip, such as its start or a cancellation.
    DriverStep,
    /// The rider, staff or a safety check cancel or change it.
    Change,
    /// The cluster looks for a driver or for another one, or gives up the search.
    Dispatch,
    /// A driver who has accepted a pending offer asks for the ride.
    Assign,
}

/// What the fenced region does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// It goes on as usual, but books no replacement if the driver cancels.
    Serve,
    /// It changes nothing now, and responds with `RETRY`.
    Defer,
    /// It defers the action, and cancels the booking without a fee at its next scan.
    Cancel,
    /// It ends the offer, so that the booking refuses it for good and its driver becomes free.
    EndOffer,
    /// It changes nothing, and responds with `WRONG_REGION`. It must not close its own copy,
    /// because it would report that end, and the other region would then stop the real ride.
    Redirect(RegionId),
    /// It ends its copy as this region has ended the trip, without a second bill.
    Settle(Ended, RegionId),
}

/// Decides about an action on a stale ride.
pub const fn decide(ride: StaleRide, action: Action) -> Verdict {
    use {Action::*, Elsewhere::*, StaleRide::*};
    match (ride, action) {
        (Search, Dispatch | Assign) => Verdict::Cancel,
        // A booking cannot leave while an offer is pending, so an acceptance must get its response.
        (Search | Transfer, Read | DriverStep | Change) | (Transfer, Assign) => Verdict::Serve,
        (Transfer | Trip(_), Dispatch) => Verdict::Defer,
        (Trip(_), Assign) => Verdict::EndOffer,
        (Trip(UnderWay(region)), _) => Verdict::Redirect(region),
        (Trip(Over(ended, region)), _) => Verdict::Settle(ended, region),
        // A driver who is here must be able to finish, even if the other region has failed since.
        (Trip(Unknown), _) | (Trip(NoResponse), Read | DriverStep) => Verdict::Serve,
        (Trip(NoResponse), Change) => Verdict::Defer,
    }
}

/// Returns true if a fenced region has cancelled this search.
pub fn is_lost(booking: &Booking) -> bool {
    let is_outdated =
        matches!(booking.state, BookingState::Cancelled { reason: Some(Reason::Outdated), .. });
    is_outdated && booking.trip.is_none()
}

/// Returns true if the search for a booking could have lasted until `at`. Afterwards nobody waits
/// for it, so a message about its loss would only confuse.
pub fn may_still_wait(usual: &Policy, booking: &Booking, at: WallMs) -> bool {
    let policy = schedule::policy_of(usual, booking);
    at.since(booking.opened_at) < u64::from(policy.booking_ttl_ms.max(policy.rider_wait_ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::TripState;
    use proto::record::rides::booking::Schedule;

    const OTHER: RegionId = RegionId::FIRST;

    /// Returns a fence just after the creation of the sample booking.
    fn fence() -> Fence {
        Fence(samples::booking(BookingState::Open).id.created_at().plus_ms(1))
    }

    #[test]
    fn only_waiting_bookings_from_before_the_fence_are_stale() {
        let classify = |booking: &Booking| StaleRide::of_booking(booking, fence(), false);
        let mut booking = samples::booking(BookingState::Open);
        assert_eq!(classify(&booking), Some(StaleRide::Search));
        assert_eq!(classify(&samples::booking(BookingState::Expired)), None);
        assert_eq!(StaleRide::of_booking(&booking, Fence(booking.id.created_at()), false), None);

        transfer::begin(&mut booking, OTHER, 0, WallMs(2));
        booking.transfer.as_mut().unwrap().version = 0;
        assert_eq!(classify(&booking), Some(StaleRide::Transfer), "it was already leaving");
        transfer::adopt(&mut booking);
        assert_eq!(classify(&booking), Some(StaleRide::Search), "it came before the fence");
        booking.transfer.as_mut().unwrap().version = fence().0.0;
        assert_eq!(classify(&booking), None, "it came after the fence");
    }

    #[test]
    fn a_ride_for_later_follows_its_city_or_stays() {
        let schedule = Some(Schedule { pickup_at: WallMs(9), due_at: Some(WallMs(8)) });
        let booking = Booking { schedule, ..samples::booking(BookingState::Scheduled) };
        assert_eq!(StaleRide::of_booking(&booking, fence(), false), Some(StaleRide::Transfer));
        assert_eq!(StaleRide::of_booking(&booking, fence(), true), None);
    }

    #[test]
    fn verdicts_by_ride_and_action() {
        use Verdict::{Cancel, Defer, EndOffer, Serve};
        let ended = Ended::without_bill(TripId::from_raw(5), TripState::Completed);
        let (redirect, settle) = (Verdict::Redirect(OTHER), Verdict::Settle(ended, OTHER));
        let actions =
            [Action::Read, Action::DriverStep, Action::Change, Action::Dispatch, Action::Assign];
        let trip = StaleRide::Trip;
        for (ride, verdicts) in [
            (StaleRide::Search, [Serve, Serve, Serve, Cancel, Cancel]),
            (StaleRide::Transfer, [Serve, Serve, Serve, Defer, Serve]),
            (trip(Elsewhere::UnderWay(OTHER)), [redirect, redirect, redirect, Defer, EndOffer]),
            (trip(Elsewhere::Over(ended, OTHER)), [settle, settle, settle, Defer, EndOffer]),
            (trip(Elsewhere::Unknown), [Serve, Serve, Serve, Defer, EndOffer]),
            (trip(Elsewhere::NoResponse), [Serve, Serve, Defer, Defer, EndOffer]),
        ] {
            assert_eq!(actions.map(|action| decide(ride, action)), verdicts, "{ride:?}");
        }
    }

    #[test]
    fn a_rider_may_wait_as_long_as_the_search_would_have_lasted() {
        let (policy, booking) = (Policy::default(), samples::booking(BookingState::Open));
        let ends_at = booking.opened_at.plus_ms(policy.rider_wait_ms.into());
        assert!(may_still_wait(&policy, &booking, WallMs(ends_at.0 - 1)));
        assert!(!may_still_wait(&policy, &booking, ends_at));
    }
}
