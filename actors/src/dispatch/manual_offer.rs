//! An operator offers a booking to a driver of their choice. Radius, pickup cap and queue order do
//! not matter for this offer. Otherwise it is an ordinary one: the driver is claimed, the offer is
//! recorded, and the booking's actor sends it. The search continues meanwhile.
//!
//! City and vehicle of the driver are read before the offer, because another partition has them.

use super::offer::Offers;
use super::{Dispatcher, Message};
use crate::env::Env;
use domain::geo::distance_m;
use domain::matching::dispatch::{MANUAL_PRIORITY_MS, RankedCandidate};
use domain::rides::booking::promise::why_unfit;
use domain::rides::booking::{check_searching, pending};
use domain::rides::driver::can_accept;
use proto::code::{Code, Refusal};
use proto::record::Booking;
use proto::record::command::Command;
use proto::rpc::{ClaimResponse, GetDriver, HoldResponse, LastPosition, OfferTo};
use proto::{DriverId, WallMs};

/// Explains why the booking's record has refused an offer. Staff may offer to any driver, so that
/// is rare.
fn for_staff(refusal: impl Into<Refusal>) -> Refusal {
    let refusal = refusal.into();
    if refusal.code != Code::OfferExpired {
        return refusal;
    }
    let detail = "the search has just made an offer itself, or has asked 64 drivers; try once more, or search again";
    Refusal::new(Code::DriverBusy, detail)
}

impl Dispatcher {
    /// Offers a booking to a driver, and waits until the offer has reached them. A repeated request
    /// makes no other offer.
    pub(crate) async fn offer_to(&self, request: OfferTo) -> Result<Booking, Refusal> {
        let OfferTo { booking: id, driver, idempotency } = request;
        let booking = self.store.booking(id).await?;
        let now = self.env.clock.wall();
        if let Some(requested) = idempotency
            && let Some(first) = self.store.previous_response(booking.rider, requested).await?
        {
            first.map_err(for_staff)?;
            let booking = self.store.booking(id).await?;
            return self.await_delivery(booking, driver).await;
        }
        check_searching(&booking)?;
        let mut chosen = self.offers.check_driver(&booking, driver, now).await?;
        match self.offers.claim(id, chosen, MANUAL_PRIORITY_MS, false).await {
            Some(ClaimResponse::Granted) => {}
            Some(ClaimResponse::GrantedAway) => chosen.is_away = true,
            Some(ClaimResponse::Lost(_) | ClaimResponse::Busy(_)) => {
                return Err(Code::DriverBusy.into());
            }
            None => {
                let detail = "the driver's node did not respond; no offer was made";
                return Err(Refusal::new(Code::Retry, detail));
            }
        }
        let attempts = self.current_attempts(id).await;
        let attempt = attempts.last().map_or(booking.attempt, |row| row.number).max(1);
        let offer = self.offers.create(&booking, chosen, attempt);
        let command = Command::OfferStart { offer: offer.clone(), attempts };
        let offered = self.offers.record(&offer, idempotency, command).await.map_err(for_staff)?;
        self.await_delivery(offered, driver).await
    }

    /// Waits until the booking's actor has sent the recorded offer to its driver. If the offer has
    /// ended, returns the booking as it is.
    async fn await_delivery(&self, offered: Booking, driver: DriverId) -> Result<Booking, Refusal> {
        let id = offered.id;
        let offer = pending(&offered).find(|offer| offer.driver == driver).map(|offer| offer.id);
        let Some(offer) = offer else { return Ok(offered) };
        let response = match self.actors.call(id, |reply| Message::Delivery(offer, reply)).await {
            Ok(Some(delivery)) => delivery.await.ok().flatten(),
            Ok(None) | Err(_) => None,
        };
        match response {
            Some(HoldResponse::Held) => Ok(offered),
            Some(HoldResponse::Busy) => Err(Code::DriverBusy.into()),
            Some(HoldResponse::Gone) | None => {
                // The search may have ended meanwhile, or continues on another node.
                check_searching(&self.store.booking(id).await.map_err(Refusal::after_effect)?)?;
                let detail = "the offer is recorded, but may not have reached the driver; repeat \
                              the request to see what became of it";
                Err(Refusal::new(Code::Retry, detail))
            }
        }
    }
}

impl Offers {
    /// Returns a chosen or promised driver as a candidate. Refused if they cannot serve the
    /// booking, or not now.
    pub(super) async fn check_driver(
        &self,
        booking: &Booking,
        driver: DriverId,
        now: WallMs,
    ) -> Result<RankedCandidate, Refusal> {
        if !self.env.scope_of(booking.id.slot()).owns(driver.slot()) {
            return Err(Code::DriverNotFound.into());
        }
        let Env { policy, eta, .. } = &*self.env;
        let record = self.peers.request(GetDriver { driver }).await?;
        if let Some(filter) = why_unfit(&record, &booking.requirements) {
            let (lacks, hint) = (filter.as_str(), filter.hint());
            let detail = format!("the driver does not fit the booking: {lacks}{hint}");
            return Err(Refusal::new(Code::DriverUnsuitable, detail));
        }
        can_accept(&record, now)?;
        let seen = self.peers.last_position(driver).await;
        let car @ LastPosition { point, .. } = seen.ok_or(Code::DriverNotSeen)?;
        let pickup = booking.pickup.point;
        let eta_ms = eta.of(booking.requirements.city).to_one(&policy.load(), &[car], pickup)[0];
        Ok(RankedCandidate {
            driver,
            rank: None,
            distance_m: distance_m(point, pickup),
            eta_s: u32::try_from(eta_ms.div_ceil(1_000)).unwrap_or(u32::MAX),
            cost_ms: i64::try_from(eta_ms).unwrap_or(i64::MAX),
            is_next: false,
            version: record.version,
            insertion: None,
            is_away: false,
        })
    }
}
