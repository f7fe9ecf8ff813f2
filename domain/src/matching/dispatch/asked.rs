//! The drivers that a booking has asked, and when it may ask them again.
//!
//! A driver who declines is not asked again. Silence is no refusal: the driver may have looked
//! away, or the offer may never have reached them. They are asked again with exponential backoff,
//! by default after 10, 20, 40 and 80 s, and then every two minutes.

use super::SEARCH_BACKOFF_MS;
use crate::policy::Policy;
use proto::backoff::Backoff;
use proto::record::command::OfferEndCause;
use proto::record::{Booking, OfferState};
use proto::{DriverId, MonoMs};
use std::collections::BTreeMap;

/// The longest backoff, as a multiple of the first.
const BACKOFF_MAX_FACTOR: u64 = 12;
/// After so many offers, a silent driver no longer keeps the booking from expiring.
const MISSED_OFFERS_MAX: u32 = 3;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct OfferHistory {
    offers: u32,
    is_pending: bool,
    has_refused: bool,
    backoff_until: MonoMs,
}

/// The drivers that one booking has asked.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AskedDrivers(BTreeMap<DriverId, OfferHistory>);

impl AskedDrivers {
    /// Reads the ended offers and the cancellations in a booking's record. The record does not say
    /// when an offer ended, so no backoff is running.
    pub fn of(booking: &Booking) -> Self {
        let mut all = Self::default();
        let ended = booking.offers.iter().filter(|(_, state)| *state != OfferState::Pending);
        for (offer, state) in ended {
            let asked = all.0.entry(offer.driver).or_default();
            asked.offers += 1;
            asked.has_refused |= *state == OfferState::Declined;
        }
        all.exclude(&booking.passed_over);
        all
    }

    /// Treats some drivers as if they had declined.
    pub fn exclude(&mut self, drivers: &[DriverId]) {
        for driver in drivers {
            self.0.entry(*driver).or_default().has_refused = true;
        }
    }

    /// Returns drivers who have each declined one offer.
    pub fn declined(drivers: impl IntoIterator<Item = DriverId>) -> Self {
        let asked = OfferHistory { offers: 1, has_refused: true, ..OfferHistory::default() };
        Self(drivers.into_iter().map(|driver| (driver, asked)).collect())
    }

    pub(super) fn offer_started(&mut self, driver: DriverId) {
        let asked = self.0.entry(driver).or_default();
        asked.offers += 1;
        asked.is_pending = true;
    }

    pub(super) fn offer_ended(
        &mut self,
        now: MonoMs,
        policy: &Policy,
        driver: DriverId,
        cause: OfferEndCause,
    ) {
        let asked = self.0.entry(driver).or_default();
        let first_ms = SEARCH_BACKOFF_MS.max(policy.offer_shown_ms.into());
        let backoff = Backoff::new(first_ms, BACKOFF_MAX_FACTOR * first_ms);
        asked.backoff_until = now.plus_ms(backoff.delay_ms(asked.offers.saturating_sub(1)));
        asked.is_pending = false;
        asked.has_refused |= cause == OfferEndCause::Declined;
    }

    pub(super) fn may_ask(&self, now: MonoMs, driver: DriverId) -> bool {
        self.0
            .get(&driver)
            .is_none_or(|it| !it.is_pending && !it.has_refused && now >= it.backoff_until)
    }

    pub(super) fn has_refused(&self, driver: DriverId) -> bool {
        self.0.get(&driver).is_some_and(|asked| asked.has_refused)
    }

    /// Returns true if a driver is worth waiting for.
    pub(super) fn may_yet_accept(&self, driver: DriverId) -> bool {
        self.0.get(&driver).is_none_or(|it| !it.has_refused && it.offers < MISSED_OFFERS_MAX)
    }

    /// Returns the number of offers that a driver has had.
    pub(super) fn offers_to(&self, driver: DriverId) -> u32 {
        self.0.get(&driver).map_or(0, |asked| asked.offers)
    }

    /// Returns the number of drivers who have had an offer.
    pub(super) fn count(&self) -> usize {
        self.0.values().filter(|it| it.offers > 0).count()
    }

    pub(super) fn drivers(&self) -> impl Iterator<Item = DriverId> {
        self.0.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_backoff_doubles_up_to_two_minutes_and_a_refusal_is_final() {
        let (policy, driver) = (Policy::default(), DriverId::from_raw(1));
        let mut asked = AskedDrivers::default();
        let mut backoff_s = |cause| {
            asked.offer_started(driver);
            assert!(!asked.may_ask(MonoMs(u64::MAX), driver), "one offer at a time");
            asked.offer_ended(MonoMs(0), &policy, driver, cause);
            (0..3_600).find(|s| asked.may_ask(MonoMs(s * 1_000), driver))
        };
        assert_eq!(backoff_s(OfferEndCause::NotHeld), Some(10));
        assert_eq!(
            [OfferEndCause::Expired; 5].map(&mut backoff_s),
            [20, 40, 80, 120, 120].map(Some)
        );
        assert_eq!(backoff_s(OfferEndCause::Declined), None);
        assert_eq!(
            backoff_s(OfferEndCause::Expired),
            None,
            "an offer by staff does not undo a refusal"
        );
    }
}
