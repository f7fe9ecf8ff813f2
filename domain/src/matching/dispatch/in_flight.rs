//! The drivers that a booking has asked. They are being claimed, or their offer is being recorded,
//! held or responded to. Each of them takes one of the places that the fan-out allows, except for
//! drivers whom an operator has chosen.

use super::{OFFER_GRACE_MS, RankedCandidate};
use proto::record::Offer;
use proto::{DriverId, MonoMs, OfferId};
use std::collections::{BTreeMap, BTreeSet};

/// A pending offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PendingOffer {
    pub(super) driver: DriverId,
    /// When the booking stops waiting for the driver's response.
    pub(super) until: MonoMs,
    wait_ms: u64,
    /// True if an operator has chosen the driver.
    chosen: bool,
}

/// The requests and offers under way. See the module's text.
#[derive(Debug, Default)]
pub(super) struct InFlight {
    claiming: BTreeMap<DriverId, RankedCandidate>,
    /// Drivers whose offer is being recorded.
    starting: BTreeSet<DriverId>,
    holding: BTreeSet<OfferId>,
    pending_offers: BTreeMap<OfferId, PendingOffer>,
}

impl InFlight {
    /// Returns the number of pending requests. Each gets a response.
    pub(super) fn pending_requests(&self) -> usize {
        self.claiming.len() + self.starting.len() + self.holding.len()
    }

    /// Returns the number of drivers that may still get an offer.
    pub(super) fn possible_offers(&self) -> usize {
        self.claiming.len() + self.starting.len()
    }

    /// Returns the number of used places.
    pub(super) fn used_slots(&self) -> usize {
        let ended =
            self.holding.iter().filter(|offer| !self.pending_offers.contains_key(offer)).count();
        let sought = self.pending_offers.values().filter(|out| !out.chosen).count();
        self.possible_offers() + sought + ended
    }

    /// Returns true if the driver is being claimed, or their offer is being recorded.
    pub(super) fn has_request_to(&self, driver: DriverId) -> bool {
        self.claiming.contains_key(&driver) || self.starting.contains(&driver)
    }

    pub(super) fn add_claim(&mut self, candidate: RankedCandidate) {
        self.claiming.insert(candidate.driver, candidate);
    }

    /// Removes a claim that has its response, and returns its candidate.
    pub(super) fn complete_claim(&mut self, driver: DriverId) -> Option<RankedCandidate> {
        self.claiming.remove(&driver)
    }

    pub(super) fn start(&mut self, candidate: &RankedCandidate) {
        self.starting.insert(candidate.driver);
    }

    pub(super) fn is_recording(&self, driver: DriverId) -> bool {
        self.starting.contains(&driver)
    }

    /// Removes the record of an offer after its response. Returns false if none was under way.
    pub(super) fn complete_recording(&mut self, driver: DriverId) -> bool {
        self.starting.remove(&driver)
    }

    /// Adds a pending offer, whose response is awaited from `now` on.
    pub(super) fn add_offer(&mut self, offer: &Offer, now: MonoMs) {
        let wait_ms = u64::from(offer.ttl_ms) + OFFER_GRACE_MS;
        let until = now.plus_ms(wait_ms);
        let chosen = offer.rank.is_none();
        self.pending_offers
            .insert(offer.id, PendingOffer { driver: offer.driver, until, wait_ms, chosen });
    }

    /// Adds a hold that the driver has not responded to.
    pub(super) fn add_hold(&mut self, offer: OfferId) {
        self.holding.insert(offer);
    }

    /// Removes a hold that has its response.
    pub(super) fn complete_hold(&mut self, offer: OfferId) {
        self.holding.remove(&offer);
    }

    /// Waits anew for the response to an offer, because it has reached its driver only now.
    pub(super) fn restart_timer(&mut self, offer: OfferId, now: MonoMs) {
        if let Some(out) = self.pending_offers.get_mut(&offer) {
            out.until = now.plus_ms(out.wait_ms);
        }
    }

    /// Removes an ended offer, and returns its driver. `None` if it was not pending.
    pub(super) fn remove_offer(&mut self, offer: OfferId) -> Option<DriverId> {
        self.pending_offers.remove(&offer).map(|out| out.driver)
    }

    /// Returns true if this offer is pending.
    pub(super) fn is_pending(&self, offer: OfferId) -> bool {
        self.pending_offers.contains_key(&offer)
    }

    pub(super) fn has_no_offers(&self) -> bool {
        self.pending_offers.is_empty()
    }

    /// Returns the times at which the booking stops waiting for its offers.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = MonoMs> {
        self.pending_offers.values().map(|out| out.until)
    }

    /// Returns the offers whose time has passed.
    pub(super) fn overdue_offers(&self, now: MonoMs) -> Vec<OfferId> {
        self.pending_offers
            .iter()
            .filter(|(_, out)| now >= out.until)
            .map(|(offer, _)| *offer)
            .collect()
    }

    /// Removes and returns all pending offers.
    pub(super) fn take_offers(&mut self) -> BTreeMap<OfferId, PendingOffer> {
        std::mem::take(&mut self.pending_offers)
    }
}
