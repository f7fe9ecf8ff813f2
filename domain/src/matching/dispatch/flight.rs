//! The drivers that a booking has asked. They are being claimed, or their offer is being recorded,
//! held or responded to. Each of them takes one of the places that the fan-out allows, except for
//! drivers whom an operator has chosen.

use super::Ranked;
use proto::record::Offer;
use proto::{DriverId, MonoMs, OfferId};
use std::collections::{BTreeMap, BTreeSet};

/// A pending offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Out {
    pub(super) driver: DriverId,
    /// When the booking stops waiting for the driver's response.
    pub(super) until: MonoMs,
    /// True if an operator has chosen the driver.
    chosen: bool,
}

/// The requests and offers under way. See the module's text.
#[derive(Debug, Default)]
pub(super) struct Flight {
    claiming: BTreeMap<DriverId, Ranked>,
    /// Drivers whose offer is being recorded.
    starting: BTreeSet<DriverId>,
    holding: BTreeSet<OfferId>,
    out: BTreeMap<OfferId, Out>,
}

impl Flight {
    /// Returns the number of pending requests. Each gets a response.
    pub(super) fn under_way(&self) -> usize {
        self.claiming.len() + self.starting.len() + self.holding.len()
    }

    /// Returns the number of drivers that may still get an offer.
    pub(super) fn not_yet_offers(&self) -> usize {
        self.claiming.len() + self.starting.len()
    }

    /// Returns the number of used places.
    pub(super) fn places(&self) -> usize {
        let ended = self.holding.iter().filter(|offer| !self.out.contains_key(offer)).count();
        let sought = self.out.values().filter(|out| !out.chosen).count();
        self.not_yet_offers() + sought + ended
    }

    /// Returns true if the driver is being claimed, or their offer is being recorded.
    pub(super) fn has_request_to(&self, driver: DriverId) -> bool {
        self.claiming.contains_key(&driver) || self.starting.contains(&driver)
    }

    pub(super) fn claim(&mut self, candidate: Ranked) {
        self.claiming.insert(candidate.driver, candidate);
    }

    /// Removes a claim that has its response, and returns its candidate.
    pub(super) fn claimed(&mut self, driver: DriverId) -> Option<Ranked> {
        self.claiming.remove(&driver)
    }

    pub(super) fn start(&mut self, candidate: &Ranked) {
        self.starting.insert(candidate.driver);
    }

    /// Removes the record of an offer after its response. Returns false if none was under way.
    pub(super) fn started(&mut self, driver: DriverId) -> bool {
        self.starting.remove(&driver)
    }

    /// Adds a pending offer, whose response is awaited until `until`.
    pub(super) fn out(&mut self, offer: &Offer, until: MonoMs) {
        let chosen = offer.rank == 0;
        self.out.insert(offer.id, Out { driver: offer.driver, until, chosen });
    }

    /// Adds a hold that the driver has not responded to.
    pub(super) fn hold(&mut self, offer: OfferId) {
        self.holding.insert(offer);
    }

    /// Removes a hold that has its response.
    pub(super) fn held(&mut self, offer: OfferId) {
        self.holding.remove(&offer);
    }

    /// Changes how long an offer's response is awaited.
    pub(super) fn wait_until(&mut self, offer: OfferId, until: MonoMs) {
        if let Some(out) = self.out.get_mut(&offer) {
            out.until = until;
        }
    }

    /// Removes an ended offer, and returns its driver. `None` if it was not pending.
    pub(super) fn end(&mut self, offer: OfferId) -> Option<DriverId> {
        self.out.remove(&offer).map(|out| out.driver)
    }

    /// Returns true if this offer is pending.
    pub(super) fn is_out(&self, offer: OfferId) -> bool {
        self.out.contains_key(&offer)
    }

    /// Returns true if no offer is pending.
    pub(super) fn nothing_out(&self) -> bool {
        self.out.is_empty()
    }

    /// Returns the times at which the booking stops waiting for its offers.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = MonoMs> {
        self.out.values().map(|out| out.until)
    }

    /// Returns the offers whose time has passed.
    pub(super) fn late(&self, now: MonoMs) -> Vec<OfferId> {
        self.out.iter().filter(|(_, out)| now >= out.until).map(|(offer, _)| *offer).collect()
    }

    /// Removes and returns all pending offers.
    pub(super) fn take_out(&mut self) -> BTreeMap<OfferId, Out> {
        std::mem::take(&mut self.out)
    }
}
