//! Releases offers that can no longer become a trip. A booking that has ended takes its offers back
//! from their drivers, also those that are still on the way. A release that arrives first leaves a
//! mark, and the hold is then refused.

use super::SETTLE_WITHIN;
use crate::retry::{doubling, retry};
use crate::{REDRIVE_MAX_MS, Runtime};
use futures_util::future::join_all;
use proto::code::{Code, Refusal};
use proto::record::{Booking, OfferState};
use proto::rpc::ReleaseDriver;
use proto::{DriverId, OfferId};
use tokio::time::timeout;

impl Runtime {
    /// Releases the offers that an ended booking left with drivers, and retries until that
    /// succeeds. This includes expired offers, which may still be on the way if the hold got no
    /// response.
    pub(super) async fn release_offers(&self, booking: &Booking) {
        let unsettled = booking.offers.iter().filter(|(_, state)| match state {
            OfferState::Cancelled | OfferState::Expired => true,
            OfferState::Pending
            | OfferState::Accepted
            | OfferState::Declined
            | OfferState::Reassigned { .. } => false,
        });
        join_all(unsettled.map(|(offer, _)| self.release_offer(offer.driver, offer.id))).await;
    }

    /// Frees a driver from an offer that became no trip, in a task that gives up after
    /// [`SETTLE_WITHIN`].
    pub(super) fn release_in_task(&self, driver: DriverId, offer: OfferId) {
        let runtime = self.clone();
        tokio::spawn(async move {
            let _late = timeout(SETTLE_WITHIN, runtime.release_offer(driver, offer)).await;
        });
    }

    /// Frees a driver from an offer that became no trip, and retries until that succeeds.
    async fn release_offer(&self, driver: DriverId, offer: OfferId) {
        let release = || {
            let request = ReleaseDriver { driver, offer, ended: None, with_strike: false };
            self.deps().router.request(request, self.background())
        };
        let again = |refusal: &Refusal| refusal.code != Code::DriverNotFound;
        let _no_such_driver = retry(doubling(REDRIVE_MAX_MS), release, again).await;
    }
}
