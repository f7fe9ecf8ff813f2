//! What a rider paid or a driver earned on each day. The partition reads the history, newest first,
//! until it is past the first day. A reduction of a bill and a late tip count on the day of their
//! ride.

use super::reports::Reports;
use crate::store::read_applied;
use domain::payments::totals::{DAYS_MAX, Totals};
use domain::payments::{accounts, earnings};
use domain::rides::booking::schedule::DESK_AHEAD_MAX_MS;
use proto::code::{Code, Refusal};
use proto::record::payments::{AdjustmentKind, DayTotal, PaymentState};
use proto::record::people::party::Party;
use proto::record::{Booking, Key, Payment, Refunds};
use proto::rpc::{DriverAdjustments, DriverTrips, GetTotals, RiderBookings};
use proto::{DriverId, PaymentId, RiderId, TripId, WallMs};
use std::collections::BTreeMap;

/// Maximum number of pages in one response: 2,000 rides. A driver has some 20 on a day.
const PAGES_PER_RESPONSE_MAX: usize = 40;
/// Entries in a page.
const PAGE_SIZE: u16 = 50;
/// A booking from before the first day can end on that day, in milliseconds.
const RIDE_MAX_MS: u64 = 24 * 60 * 60 * 1_000;

impl Reports {
    /// Returns the totals of a rider or driver.
    pub(crate) async fn totals(&self, request: GetTotals) -> Result<Vec<DayTotal>, Refusal> {
        let GetTotals { party, days } = request;
        let Some((first, end)) = days.first().copied().zip(days.last().copied()) else {
            return Ok(Vec::new());
        };
        if days.len() > usize::from(DAYS_MAX) + 1 {
            return Err(Code::TooLarge.into());
        }
        let mut totals = Totals::default();
        match party {
            Party::Rider(rider) => self.add_bookings(rider, &days, first, &mut totals).await?,
            Party::Driver(driver) => {
                self.add_trips(driver, &days, first, end, &mut totals).await?;
            }
        }
        Ok(totals.rows())
    }

    async fn add_trips(
        &self,
        driver: DriverId,
        days: &[WallMs],
        first: WallMs,
        end: WallMs,
        totals: &mut Totals,
    ) -> Result<(), Refusal> {
        let revisions = self.revisions_since(driver, first).await?;
        let mut before = Some((end, TripId::from_raw(0)));
        for _ in 0..PAGES_PER_RESPONSE_MAX {
            let page = self.store.trips_of(DriverTrips { driver, before, max: PAGE_SIZE }).await?;
            for driven in &page {
                if let Some(earned) = driven.earned {
                    let change_minor = revisions.get(&driven.trip).copied().unwrap_or(0);
                    let minor = earned.driver_minor.saturating_add_signed(change_minor);
                    totals.add(days, driven.at, earned.currency, minor, 0);
                }
            }
            match page.last() {
                Some(last) if page.len() == usize::from(PAGE_SIZE) && last.at >= first => {
                    before = Some((last.at, last.trip));
                }
                Some(_) | None => return Ok(()),
            }
        }
        Err(too_many())
    }

    /// Returns by how much reductions and late tips have changed a driver's earnings from each
    /// trip, in minor units.
    async fn revisions_since(
        &self,
        driver: DriverId,
        first: WallMs,
    ) -> Result<BTreeMap<TripId, i64>, Refusal> {
        let mut revisions = BTreeMap::new();
        let mut before = None;
        for _ in 0..PAGES_PER_RESPONSE_MAX {
            let request = DriverAdjustments { driver, before, max: PAGE_SIZE };
            let page = self.store.adjustments_of(request).await?;
            for past in &page {
                if matches!(past.adjustment.kind, AdjustmentKind::Reduction | AdjustmentKind::Tip)
                    && let Some(trip) = past.trip
                {
                    let (posting, _) = accounts::adjustment_posting(&past.adjustment);
                    *revisions.entry(trip).or_default() += earnings::owed_by(posting);
                }
            }
            match page.last() {
                Some(last) if page.len() == usize::from(PAGE_SIZE) && last.at >= first => {
                    before = Some(last.at);
                }
                Some(_) | None => return Ok(revisions),
            }
        }
        Err(too_many())
    }

    /// Returns what a trip has cost its rider with their late tip, and what was refunded of that.
    /// The barrier with which the trip was read covers its payments.
    fn cost_and_refunds(&self, trip: TripId, billed_minor: u64) -> Result<(u64, u64), Refusal> {
        let partitions = &self.store.partitions;
        let payment = |id| read_applied::<Payment>(partitions, Key::Payment(id));
        let Some(fare) = payment(PaymentId::of(trip))? else { return Ok((billed_minor, 0)) };
        let tip = payment(PaymentId::of_tip(trip))?.filter(|tip| tip.state == PaymentState::Paid);
        let mut cost_minor = 0;
        let mut refunded_minor = 0;
        for payment in tip.iter().chain([&fare]) {
            let refunds = read_applied::<Refunds>(partitions, Key::Refunds(payment.id))?;
            cost_minor += payment.total_minor;
            refunded_minor += refunds.map_or(0, |refunds| refunds.refunded_minor);
        }
        Ok((cost_minor, refunded_minor))
    }

    async fn add_bookings(
        &self,
        rider: RiderId,
        days: &[WallMs],
        first: WallMs,
        totals: &mut Totals,
    ) -> Result<(), Refusal> {
        let mut before = None;
        let mut is_complete = false;
        for _ in 0..PAGES_PER_RESPONSE_MAX {
            let page =
                self.store.bookings_of(RiderBookings { rider, before, max: PAGE_SIZE }).await?;
            // A ride may have been booked long before it began.
            let may_count = |booking: &&Booking| booking.opened_at.plus_ms(RIDE_MAX_MS) >= first;
            for trip in page.iter().filter(may_count).filter_map(|booking| booking.trip) {
                let trip = self.store.trip(trip).await?;
                let ended_at = trip.transitions.last().map(|last| last.at);
                if let Some((earned, at)) = domain::rides::trip::earned_amounts(&trip).zip(ended_at)
                {
                    let (minor, refunded_minor) =
                        self.cost_and_refunds(trip.id, earned.total_minor)?;
                    totals.add(days, at, earned.currency, minor, refunded_minor);
                }
            }
            match page.last() {
                Some(last)
                    if page.len() == usize::from(PAGE_SIZE)
                        && last.created_at.plus_ms(DESK_AHEAD_MAX_MS + RIDE_MAX_MS) >= first =>
                {
                    before = Some(last.id);
                }
                Some(_) | None => return Ok(()),
            }
            is_complete =
                page.last().is_some_and(|last| last.created_at.plus_ms(RIDE_MAX_MS) < first);
        }
        // A rider with thousands of earlier bookings does not lose their totals for that.
        if is_complete { Ok(()) } else { Err(too_many()) }
    }
}

fn too_many() -> Refusal {
    Refusal::new(Code::TooLarge, "these days have more than 2,000 rides; request fewer days")
}
