//! Releases offers that can no longer become a trip. A booking that has ended takes its offers back
//! from their drivers, also those that are still on the way. A release that arrives first leaves a
//! mark, and the hold is then refused.

use super::RELEASE_TIMEOUT;
use super::offer::Offers;
use crate::retry::{BACKOFF, retry};
use futures_util::future::join_all;
use proto::code::{Code, Refusal};
use proto::record::{Booking, OfferState};
use proto::rpc::ReleaseDriver;
use proto::{DriverId, OfferId};
use tokio::time::timeout;

impl Offers {
    /// Releases the offers that an ended booking left with drivers, and retries until that
    /// succeeds. This includes expired offers, which may still be on the way if the hold got no
    /// response.
    pub(super) async fn release_all(&self, booking: &Booking) {
        let unsettled = booking.offers.iter().filter(|(_, state)| match state {
            OfferState::Cancelled | OfferState::Expired => true,
            OfferState::Pending
            | OfferState::Accepted
            | OfferState::Declined
            | OfferState::Reassigned { .. } => false,
        });
        join_all(unsettled.map(|(offer, _)| self.release_offer(offer.driver, offer.id))).await;
    }

    /// Frees a driver from an offer that became no trip, and gives up after
    /// [`RELEASE_TIMEOUT`]. The offer timer of the driver's actor then frees them.
    pub(super) async fn try_release(self, driver: DriverId, offer: OfferId) {
        let _late = timeout(RELEASE_TIMEOUT, self.release_offer(driver, offer)).await;
    }

    /// Frees a driver from an offer that became no trip, and retries until that succeeds.
    async fn release_offer(&self, driver: DriverId, offer: OfferId) {
        let release = || {
            let request = ReleaseDriver { driver, offer, ended: None, with_strike: false };
            self.peers.request(request)
        };
        let should_retry = |refusal: &Refusal| refusal.code != Code::DriverNotFound;
        let _no_such_driver = retry(BACKOFF, release, should_retry).await;
    }
}
