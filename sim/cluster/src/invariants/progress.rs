//! Unfinished work goes on, at any time of a run. A check at the end would miss a stall that heals
//! itself, such as a driver who stays reserved until some actor happens to stop.
//!
//! Each piece of [`Work`] has a stopwatch. It runs only while the leaders that the work needs are
//! healthy, reach each other and have a healthy majority. It starts again with a new leader, or
//! with one whose majority has returned, because both resume all work anyway.

use super::Violation;
use domain::payments::payment::awaits_cash;
use domain::payments::split;
use domain::rides::driver::late_answer_ms;
use proto::record::payments::PaymentState;
use proto::record::rides::booking::OfferState;
use proto::record::{Booking, Driver, JobState, Key, Offer, Payment, Rider, Trip};
use proto::{OfferId, PaymentId, RiderId, Slot, TripId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

pub const INVARIANT: &str = "unfinished work goes on";
/// The periodic resync of the actors would hide a lost wake after 5 s, which is within the limit.
/// So this invariant says that the resync starts nothing but work for deadlines.
pub const WAKES: &str = "the log wakes the actors";
/// How long work may take, besides the time in which a driver may answer an offer.
pub const TIMEOUT: Duration = Duration::from_secs(10);

/// Something that the cluster must finish by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    /// A booking has a pending offer.
    PendingOffer(OfferId),
    /// A driver has an offer.
    HeldOffer(OfferId),
    /// A driver has accepted an offer, and has no trip yet.
    Assignment(OfferId),
    /// A driver is reserved for a trip that has ended.
    Release(TripId),
    /// A card is being charged, and the provider has made no mistake.
    Charge(PaymentId),
    /// A rider's partition has a rating, a share or earnings for another partition.
    Outbox(RiderId, TripId),
}

impl Work {
    const fn kind(self) -> &'static str {
        match self {
            Self::PendingOffer(_) => "pending offers",
            Self::HeldOffer(_) => "held offers",
            Self::Assignment(_) => "assignments",
            Self::Release(_) => "releases",
            Self::Charge(_) => "charges",
            Self::Outbox(..) => "outboxes",
        }
    }
}

/// Work that is open at this moment.
#[derive(Debug, Clone, Copy)]
pub struct OpenWork {
    work: Work,
    /// The slot of the record whose actor does the work, and that of its counterpart.
    pub slots: [Slot; 2],
    limit: Duration,
    /// How much longer the work can take after a restart of its actor. Zero unless it is an offer.
    restart_credit: Duration,
}

impl OpenWork {
    const fn new(work: Work, slots: [Slot; 2]) -> Self {
        Self { work, slots, limit: TIMEOUT, restart_credit: Duration::ZERO }
    }

    fn for_offer(work: Work, slots: [Slot; 2], offer: &Offer) -> Self {
        let ttl_ms = u64::from(offer.ttl_ms);
        let limit = TIMEOUT + Duration::from_millis(ttl_ms);
        Self { work, slots, limit, restart_credit: Duration::from_millis(late_answer_ms(ttl_ms)) }
    }
}

/// The records of the current leaders, and the provider's view of payments.
pub trait Records {
    fn read<T: DeserializeOwned>(&self, key: Key) -> Option<T>;
    /// Whether a request for this payment has met a fault of the provider.
    fn was_disturbed(&self, payment: PaymentId) -> bool;
}

/// Returns the open work of a record.
#[expect(clippy::wildcard_enum_match_arm, reason = "other records have no such work")]
pub fn open_work(records: &impl Records, key: Key) -> Vec<OpenWork> {
    let found = match key {
        Key::Booking(_) => records.read(key).map(|booking| of_booking(&booking)),
        Key::Driver(_) => records.read(key).map(|driver| of_driver(records, &driver)),
        Key::Rider(_) => records.read(key).map(|rider| of_rider(records, &rider)),
        Key::Payment(id) => {
            // In a later attempt, the bank may wait for the payer.
            let is_due = |it: &Payment| it.state == PaymentState::Processing && it.attempt == 1;
            let payment = records.read(key).filter(|it| is_due(it) && !records.was_disturbed(id));
            payment.map(|_| vec![OpenWork::new(Work::Charge(id), [id.slot(); 2])])
        }
        _ => None,
    };
    found.unwrap_or_default()
}

fn of_booking(booking: &Booking) -> Vec<OpenWork> {
    let mut open = Vec::new();
    for (offer, _) in booking.offers.iter().filter(|(_, state)| *state == OfferState::Pending) {
        let slots = [booking.id.slot(), offer.driver.slot()];
        open.push(OpenWork::for_offer(Work::PendingOffer(offer.id), slots, offer));
    }
    open
}

fn of_driver(records: &impl Records, driver: &Driver) -> Vec<OpenWork> {
    let mut open = Vec::new();
    for job in &driver.jobs {
        let (offer, own, other) = (&job.offer, driver.id.slot(), job.offer.booking.slot());
        match job.state {
            JobState::Offered => {
                open.push(OpenWork::for_offer(Work::HeldOffer(offer.id), [own; 2], offer));
            }
            JobState::Accepted { trip: None, .. } => {
                open.push(OpenWork::new(Work::Assignment(offer.id), [own, other]));
            }
            JobState::Accepted { trip: Some(id), .. } => {
                let trip = records.read::<Trip>(Key::Trip(id));
                if trip.is_some_and(|trip| trip.state.is_over() && !awaits_cash(&trip)) {
                    open.push(OpenWork::new(Work::Release(id), [other, own]));
                }
            }
        }
    }
    open
}

fn of_rider(records: &impl Records, rider: &Rider) -> Vec<OpenWork> {
    let ratings = rider.owed.iter().map(|it| (it.trip, it.driver.slot()));
    let shares = split::unsent(&rider.wallet).map(|it| (it.trip, it.trip.slot()));
    // Earnings wait for the release, which has its own stopwatch.
    let is_released = |trip| records.read(Key::Trip(trip)).is_none_or(|it: Trip| !it.release_due);
    let earnings = rider.earnings.iter().map(|it| (it.payment.trip(), it.driver.slot()));
    let all = ratings.chain(shares).chain(earnings.filter(|(trip, _)| is_released(*trip)));
    let work = |(trip, to)| OpenWork::new(Work::Outbox(rider.id, trip), [rider.id.slot(), to]);
    all.map(work).collect()
}

/// How much evidence the invariant had for one kind of work. Work that ends between two samples is
/// not counted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watched {
    pub count: u64,
    /// The longest time on a stopwatch, in milliseconds.
    pub longest_ms: u64,
}

/// The stopwatches of a run.
#[derive(Debug, Default)]
pub struct Progress {
    /// The term of each work's leader, and the time on its stopwatch.
    stopwatches: BTreeMap<Work, (u64, Duration)>,
    watched: BTreeMap<String, Watched>,
    restarts: usize,
}

impl Progress {
    /// Advances the stopwatches by the `interval` since the last sample, and returns the work that
    /// has just exceeded its limit. `term` is that of the work's leader, if it can do the work now.
    pub fn sample(
        &mut self,
        interval: Duration,
        open: &[OpenWork],
        term: impl Fn(&OpenWork) -> Option<u64>,
    ) -> Vec<Violation> {
        let before = std::mem::take(&mut self.stopwatches);
        let mut violations = Vec::new();
        for one in open {
            let OpenWork { work, limit, .. } = *one;
            let watched = self.watched.entry(work.kind().to_owned()).or_default();
            let stopwatch = match (before.get(&work).copied(), term(one)) {
                (Some((known, took)), Some(term)) if known == term => {
                    if took <= limit && took + interval > limit {
                        let what = format!("{work:?} has been open for {limit:?} without a fault");
                        violations.push(Violation::new(INVARIANT, what));
                    }
                    (term, took + interval)
                }
                (known, Some(term)) => {
                    watched.count += u64::from(known.is_none());
                    (term, Duration::ZERO)
                }
                (Some(paused), None) => paused,
                (None, None) => continue,
            };
            let took_ms = u64::try_from(stopwatch.1.as_millis()).unwrap_or(u64::MAX);
            watched.longest_ms = watched.longest_ms.max(took_ms);
            self.stopwatches.insert(work, stopwatch);
        }
        violations
    }

    /// Takes the total number of restarts of actors that time offers. Such an actor has lost its
    /// timer, and waits at least for a late answer. So each restart credits that time.
    pub fn credit_restarts(&mut self, restarts: usize, open: &[OpenWork]) {
        let new = restarts - std::mem::replace(&mut self.restarts, restarts);
        for one in open {
            if let Some((_, took)) = self.stopwatches.get_mut(&one.work) {
                *took = took.saturating_sub(std::iter::repeat_n(one.restart_credit, new).sum());
            }
        }
    }

    /// Returns the evidence by kind of work.
    pub fn watched(&self) -> BTreeMap<String, Watched> {
        self.watched.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds at which a release that is open for half a minute is reported.
    fn reported_at(term: impl Fn(u64) -> Option<u64>) -> Vec<u64> {
        let open = [OpenWork::new(Work::Release(TripId::from_raw(1)), [Slot(1); 2])];
        let mut progress = Progress::default();
        let mut sample = |second| progress.sample(Duration::from_secs(1), &open, |_| term(second));
        (0..30).filter(|second| !sample(*second).is_empty()).collect()
    }

    #[test]
    fn a_restart_of_an_actor_excuses_only_the_wait_for_a_late_answer() {
        let release = OpenWork::new(Work::Release(TripId::from_raw(1)), [Slot(1); 2]);
        let work = Work::HeldOffer(OfferId::from_raw(1));
        let [limit, restart_credit] = [14, 1].map(Duration::from_secs);
        let offer = OpenWork { work, limit, restart_credit, ..release };
        for (open, expected) in [([release], 11), ([offer], 16)] {
            let mut progress = Progress::default();
            let reported_at = (0..30).find(|second| {
                progress.credit_restarts(usize::from(*second > 8), &open);
                !progress.sample(Duration::from_secs(1), &open, |_| Some(1)).is_empty()
            });
            assert_eq!(reported_at, Some(expected));
        }
    }

    #[test]
    fn a_fault_pauses_the_stopwatch_and_a_new_leader_resets_it() {
        assert_eq!(reported_at(|_| Some(1)), [11]);
        assert_eq!(reported_at(|second| (second % 2 == 0).then_some(1)), [22]);
        assert_eq!(reported_at(|second| Some(second / 10)), [0; 0]);
    }
}
