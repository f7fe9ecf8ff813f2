//! What a rider paid or a driver earned on each day. The partition reads the history, newest first,
//! until it is past the first day. A reduction, a raise and a late tip count on the day of their
//! ride.

use super::reports::Reports;
use crate::store::{malformed, refusal};
use domain::payments::totals::{DAYS_MAX, Totals};
use domain::payments::{accounts, earnings};
use domain::rides::booking::schedule::DESK_AHEAD_MAX_MS;
use domain::rides::trip::{earned_amounts, late_ride};
use ledger::Reach;
use proto::code::{Code, Refusal};
use proto::record::daybook::Row;
use proto::record::payments::{Adjustment, AdjustmentKind, DayTotal, PaymentState};
use proto::record::people::party::Party;
use proto::record::pricing::fare::Currency;
use proto::record::rides::trip::Earned;
use proto::record::{Key, Payment, Trip};
use proto::rpc::{DriverAdjustments, GetTotals};
use proto::{BookingId, DriverId, PaymentId, RiderId, Slot, TripId, WallMs, codec};
use std::collections::{BTreeMap, BTreeSet};
use tokio::task::yield_now;

/// Maximum number of pages in one response: 2,000 rides. A driver has some 20 on a day.
const PAGES_PER_RESPONSE_MAX: usize = 40;
/// Entries in a page.
const PAGE_SIZE: u16 = 50;
/// Maximum number of pages of the daybook in one response, and their size: 250,000 rows.
const DAYBOOK_PAGES_MAX: usize = 500;
const DAYBOOK_PAGE_SIZE: usize = 500;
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
            Party::Rider(rider) => self.add_bookings(rider, &days, first, end, &mut totals).await?,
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
            let page =
                self.store.trips_of(driver, before, PAGE_SIZE, Reach::Between(first, end)).await?;
            for driven in &page {
                let revision = revisions.get(&driven.trip).copied();
                // A trip that was cancelled without a fee can still earn a late ride.
                if let Some(currency) =
                    driven.earned.map(|it| it.currency).or(revision.map(|it| it.0))
                {
                    let earned_minor = driven.earned.map_or(0, |it| it.driver_minor);
                    let minor = earned_minor.saturating_add_signed(revision.map_or(0, |it| it.1));
                    totals.add(days, driven.at, currency, minor, 0);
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

    /// Returns by how much a driver's earnings from each trip have changed since, in minor units.
    async fn revisions_since(
        &self,
        driver: DriverId,
        first: WallMs,
    ) -> Result<BTreeMap<TripId, (Currency, i64)>, Refusal> {
        let mut revisions = BTreeMap::new();
        let mut before = None;
        for _ in 0..PAGES_PER_RESPONSE_MAX {
            let request = DriverAdjustments { driver, before, max: PAGE_SIZE };
            let page =
                self.store.adjustments_of(request, Reach::Between(first, WallMs(u64::MAX))).await?;
            for past in &page {
                use AdjustmentKind::{
                    Debit, LateRide, Raise, Reduction, Reversal, Sponsor, Tip, Withhold,
                };
                let Some(trip) = past.trip else { continue };
                let Adjustment { kind, currency, .. } = past.adjustment;
                let (_, change) = revisions.entry(trip).or_insert((currency, 0_i64));
                let is_returned_fee = kind == Debit && past.signature.is_none();
                if matches!(kind, Reduction | Withhold | Tip | Raise | LateRide | Sponsor)
                    || is_returned_fee
                {
                    let (posting, _) = accounts::adjustment_posting(&past.adjustment);
                    *change = change.saturating_add(earnings::owed_by(posting));
                } else if kind == Reversal {
                    *change = i64::MIN; // Another region counts all of it.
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

    /// Adds what some trips have cost their rider with raises and late tips, and what was
    /// refunded of that. The barrier with which the bookings were read covers their trips and
    /// payments.
    async fn add_costs(
        &self,
        slot: Slot,
        trips: Vec<Key>,
        days: &[WallMs],
        totals: &mut Totals,
    ) -> Result<(), Refusal> {
        let records = self.store.read_many(slot, trips.clone()).await?;
        let mut billed = Vec::new();
        let mut keys = Vec::new();
        for key in trips {
            let Some(trip) = records.get::<Trip>(key)? else { continue };
            let ended_at = trip.transitions.last().map(|last| last.at);
            let late = || {
                Some(Earned { total_minor: 0, ..earned_amounts(&late_ride::as_driven(&trip)?)? })
            };
            if let Some((earned, at)) = earned_amounts(&trip).or_else(late).zip(ended_at)
                && days.first().is_some_and(|first| *first <= at)
            {
                billed.push((trip.id, earned, at));
                keys.extend(PaymentId::all_of(trip.id).map(Key::Payment));
            }
        }

        let records = self.store.read_many(slot, keys).await?;
        let mut payments: Vec<Payment> = Vec::new();
        for (trip, ..) in &billed {
            for id in PaymentId::all_of(*trip) {
                let payment = records.get::<Payment>(Key::Payment(id))?;
                payments
                    .extend(payment.filter(|it| id.is_bill() || it.state == PaymentState::Paid));
            }
        }
        let refunds = self.store.read_refunds(slot, &payments).await?;
        let mut sums: BTreeMap<TripId, (u64, u64)> = BTreeMap::new();
        for (payment, refunds) in payments.iter().zip(refunds) {
            let (cost_minor, refunded_minor) = sums.entry(payment.id.trip()).or_default();
            *cost_minor += payment.total_minor;
            *refunded_minor += refunds.map_or(0, |refunds| refunds.refunded_minor);
        }

        for (trip, earned, at) in billed {
            let (minor, refunded_minor) = sums.remove(&trip).unwrap_or((earned.total_minor, 0));
            totals.add(days, at, earned.currency, minor, refunded_minor);
        }
        Ok(())
    }

    async fn add_bookings(
        &self,
        rider: RiderId,
        days: &[WallMs],
        first: WallMs,
        end: WallMs,
        totals: &mut Totals,
    ) -> Result<(), Refusal> {
        // A booking may be much older than its ride. But it is evicted only after the ride, so if
        // the database has nothing of these days, it has no booking that counts.
        let reach = Reach::Between(first, end);
        let mut before = None;
        let mut is_past_days = false;
        for _ in 0..PAGES_PER_RESPONSE_MAX {
            let page = self.store.bookings_of(rider, before, PAGE_SIZE, reach).await?;
            // A ride may have been booked long before it began.
            let trips = page
                .iter()
                .filter(|booking| booking.opened_at.plus_ms(RIDE_MAX_MS) >= first)
                .filter_map(|booking| booking.trip.map(Key::Trip))
                .collect();
            self.add_costs(rider.slot(), trips, days, totals).await?;
            match page.last() {
                Some(last)
                    if page.len() == usize::from(PAGE_SIZE)
                        && last.created_at.plus_ms(DESK_AHEAD_MAX_MS + RIDE_MAX_MS) >= first =>
                {
                    before = Some(last.id);
                }
                Some(_) | None => return Ok(()),
            }
            is_past_days =
                page.last().is_some_and(|last| last.created_at.plus_ms(RIDE_MAX_MS) < first);
        }
        let Some(before) = before.filter(|_| is_past_days) else { return Err(too_many()) };
        let trips = self.trips_booked_before(rider, before, first).await?;
        self.add_costs(rider.slot(), trips, days, totals).await
    }

    /// Returns the trips since `first` of bookings that are older than `before`. A hotel can have
    /// booked one of them a year ago, so the daybook of these days is the shorter list.
    async fn trips_booked_before(
        &self,
        rider: RiderId,
        before: BookingId,
        first: WallMs,
    ) -> Result<Vec<Key>, Refusal> {
        let partitions = &self.store.partitions;
        let (ledger, group) = (partitions.ledger(), partitions.group(rider.slot()));
        let reach = Reach::Between(first, WallMs(u64::MAX));
        // These come first, because one that is released meanwhile is then in the daybook.
        let unreleased = self.store.unreleased_trips(rider)?.into_iter();
        let older = unreleased.filter(|(booking, _)| *booking < before);
        let mut trips = BTreeSet::from_iter(older.map(|(_, trip)| Key::Trip(trip)));
        let mut end = None;
        for _ in 0..DAYBOOK_PAGES_MAX {
            let page = ledger.page(group, Key::daybook_prefix(), end, DAYBOOK_PAGE_SIZE, reach);
            let page = page.await.map_err(refusal)?;
            let mut is_last = page.len() < DAYBOOK_PAGE_SIZE;
            for (key, value) in &page {
                is_last |= Key::from_bytes(key).map_err(malformed)?.time() < Some(first);
                let Row { ride, .. } = codec::decode(value).map_err(malformed)?;
                if ride.rider == rider && ride.booking < before {
                    trips.extend(ride.trip.map(|(trip, _)| Key::Trip(trip)));
                }
            }
            if is_last {
                return Ok(trips.into_iter().collect());
            }
            end = page.last().map(|(key, _)| key.clone());
            yield_now().await;
        }
        Err(too_many())
    }
}

fn too_many() -> Refusal {
    Refusal::new(Code::TooLarge, "these days have too many rides; request fewer days")
}
