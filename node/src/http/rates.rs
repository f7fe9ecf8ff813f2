//! Limits on the requests of each rider and driver.

use super::problem::Problem;
use crate::auth::Identity;
use governor::clock::{Clock as _, Reference};
use governor::middleware::NoOpMiddleware;
use governor::nanos::Nanos;
use governor::state::keyed::HashMapStateStore;
use governor::{Quota, RateLimiter};
use proto::code::{Code, Refusal};
use proto::slot::frozen_hash;
use proto::units::Clock;
use proto::{DriverId, RiderId};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;
use std::hash::Hash;
use std::num::NonZeroU32;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// After this many checks, the limiter forgets subjects that could send at their full rate again.
const FORGET_EVERY: u64 = 16_384;
/// The highest number of positions in one message from a driver.
pub(crate) const PINGS_MAX: u32 = 100;
/// Positions that a driver may send each second, over all connections. A phone sends one a second.
/// A message without positions counts as one.
const PINGS_PER_SECOND: NonZeroU32 = NonZeroU32::new(20).expect("it is not zero");
/// Positions that a driver may send at once. A phone sends a hundred at a time after a tunnel.
const PINGS_AT_ONCE: NonZeroU32 = NonZeroU32::new(4 * PINGS_MAX).expect("it is not zero");
/// Requests that a driver's phone may send at once to back up its trips. The steps of a trip take
/// nine: three after the accept, and two after each other step. One exchange takes at most eight.
const BACKUPS_AT_ONCE: NonZeroU32 = NonZeroU32::new(12).expect("it is not zero");
/// Requests that a refused phone may send when it returns. An exchange that is cut short begins
/// anew, so a phone that returned for one request at a time would never finish.
const BACKUPS_OF_EXCHANGE: NonZeroU32 = NonZeroU32::new(3).expect("it is not zero");
/// The highest number of requests in progress of one rider or driver. An app that loads its first
/// screen has four or five.
const UNDER_WAY_MAX: u32 = 8;
const TWO: NonZeroU32 = NonZeroU32::new(2).expect("two is not zero");

/// The node's clock, for the rate limiter.
#[derive(Clone)]
struct Ticks(Arc<dyn Clock>);

/// A time of that clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Tick(Nanos);

impl std::ops::Add<Nanos> for Tick {
    type Output = Self;
    fn add(self, more: Nanos) -> Self {
        Self(self.0 + more)
    }
}

impl Reference for Tick {
    fn duration_since(&self, earlier: Self) -> Nanos {
        self.0.duration_since(earlier.0)
    }
    fn saturating_sub(&self, less: Nanos) -> Self {
        Self(self.0.saturating_sub(less))
    }
}

impl governor::clock::Clock for Ticks {
    type Instant = Tick;
    fn now(&self) -> Tick {
        Tick(Nanos::new(self.0.mono().0.saturating_mul(1_000_000)))
    }
}

/// The rider or driver whose requests are counted together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Subject {
    Rider(RiderId),
    Driver(DriverId),
}

impl Subject {
    /// Gateways, operators and services have no limit. Callers without a token cannot be
    /// distinguished.
    const fn of(identity: Identity) -> Option<Self> {
        match identity {
            Identity::Rider(rider) => Some(Self::Rider(rider)),
            Identity::Driver(driver) => Some(Self::Driver(driver)),
            Identity::Gateway
            | Identity::Operator
            | Identity::Support
            | Identity::Service
            | Identity::Believed => None,
        }
    }
}

/// A rate limiter with a separate count for each key.
struct Paces<K: Hash + Eq + Clone> {
    limiter: RateLimiter<K, HashMapStateStore<K>, Ticks, NoOpMiddleware<Tick>>,
    clock: Ticks,
    asked: AtomicU64,
}

impl<K: Hash + Eq + Clone> Paces<K> {
    /// Allows each key this quota.
    fn new(quota: Quota, clock: Ticks) -> Self {
        let limiter = RateLimiter::new(quota, HashMapStateStore::default(), clock.clone());
        Self { limiter, clock, asked: AtomicU64::new(0) }
    }

    /// Counts `count` at once, or nothing. The refusal has the time until the next try.
    fn admit(&self, who: &K, count: NonZeroU32, detail: &str) -> Result<(), Refusal> {
        if self.asked.fetch_add(1, Ordering::Relaxed) % FORGET_EVERY == FORGET_EVERY - 1 {
            self.limiter.retain_recent();
        }
        let mut refusal = Refusal::new(Code::RateLimited, detail);
        match self.limiter.check_key_n(who, count) {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(early)) => {
                let wait = early.wait_time_from(self.clock.now()).as_millis();
                refusal.retry_after_ms = Some(u32::try_from(wait).unwrap_or(u32::MAX).max(1));
            }
            Err(_) => {} // the count is above the burst limit, so no later time is right either
        }
        Err(refusal)
    }
}

/// The limits on the requests of each rider and driver, and on the positions and backups of each
/// driver.
pub struct Rates {
    subjects: Paces<Subject>,
    pings: Paces<DriverId>,
    backups: Paces<DriverId>,
    under_way: Arc<Mutex<BTreeMap<Subject, u32>>>,
}

/// A request of a rider or driver in progress. Dropping it ends the count.
pub(super) struct UnderWay {
    subject: Subject,
    of: Arc<Mutex<BTreeMap<Subject, u32>>>,
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        let mut all = self.of.lock().unwrap_or_else(PoisonError::into_inner);
        if let Entry::Occupied(mut count) = all.entry(self.subject) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

impl fmt::Debug for Rates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subjects = self.subjects.limiter.len();
        f.debug_struct("Rates").field("subjects", &subjects).finish_non_exhaustive()
    }
}

impl Rates {
    /// Allows each subject `per_second` requests, and twice that in a burst. Allows the phone of
    /// each driver `backups_per_minute`, and 12 in a burst.
    pub fn new(
        per_second: NonZeroU32,
        backups_per_minute: NonZeroU32,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let clock = Ticks(clock);
        let subjects = Quota::per_second(per_second).allow_burst(per_second.saturating_mul(TWO));
        let pings = Quota::per_second(PINGS_PER_SECOND).allow_burst(PINGS_AT_ONCE);
        let backups = Quota::per_minute(backups_per_minute).allow_burst(BACKUPS_AT_ONCE);
        Self {
            subjects: Paces::new(subjects, clock.clone()),
            pings: Paces::new(pings, clock.clone()),
            backups: Paces::new(backups, clock),
            under_way: Arc::default(),
        }
    }

    /// Counts a request until the returned value is dropped. Refuses it if the subject has too many
    /// requests in progress.
    pub(super) fn enter(&self, identity: Identity) -> Result<Option<UnderWay>, Refusal> {
        let Some(subject) = Subject::of(identity) else { return Ok(None) };
        let mut all = self.under_way.lock().unwrap_or_else(PoisonError::into_inner);
        let count = all.entry(subject).or_default();
        if *count >= UNDER_WAY_MAX {
            let detail = format!("this party already has {UNDER_WAY_MAX} requests in progress");
            return Err(Refusal::new(Code::RateLimited, detail));
        }
        *count += 1;
        Ok(Some(UnderWay { subject, of: Arc::clone(&self.under_way) }))
    }

    /// Counts one request of this subject. Refuses it if the subject sends too many.
    pub(crate) fn admit(&self, identity: Identity) -> Result<(), Problem> {
        let Some(subject) = Subject::of(identity) else { return Ok(()) };
        Ok(self.subjects.admit(&subject, NonZeroU32::MIN, "this party sends too many requests")?)
    }

    /// Counts the positions of one message from a driver, over any protocol. Counts all of them or
    /// none.
    pub(crate) fn admit_pings(&self, driver: DriverId, count: usize) -> Result<(), Refusal> {
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        if count > PINGS_MAX {
            let detail = format!("{count} positions, the limit for a message is {PINGS_MAX}");
            return Err(Refusal::new(Code::TooLarge, detail));
        }
        let count = NonZeroU32::new(count).unwrap_or(NonZeroU32::MIN);
        self.pings.admit(&driver, count, "this driver sends too much, no position was stored")
    }

    /// Counts one request of a driver's phone to back up its trips. It counts for the driver also
    /// if a gateway sends it, or a caller without a token.
    pub(super) fn admit_backup(&self, driver: DriverId) -> Result<(), Refusal> {
        let detail =
            "too many backup requests of this driver; nothing was changed; try again later";
        let backups = &self.backups;
        let Err(refusal) = backups.admit(&driver, NonZeroU32::MIN, detail) else { return Ok(()) };
        let refusal = backups.admit(&driver, BACKUPS_OF_EXCHANGE, detail).err().unwrap_or(refusal);
        let retry_after_ms = refusal.retry_after_ms.map(|ms| spread(ms, driver));
        Err(Refusal { retry_after_ms, ..refusal })
    }
}

/// Adds a jitter of up to 100 % to a delay. It is a hash of the driver. Without it, phones that
/// were refused together would return in the same second, again and again.
fn spread(delay_ms: u32, driver: DriverId) -> u32 {
    let [share, ..] = frozen_hash(&driver.to_raw().to_le_bytes()).to_le_bytes();
    delay_ms.saturating_add(delay_ms / 256 * u32::from(share))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::units::{MonoMs, WallMs};

    #[derive(Debug, Default)]
    struct Hands(AtomicU64);

    impl Clock for Hands {
        fn mono(&self) -> MonoMs {
            MonoMs(self.0.load(Ordering::Relaxed))
        }
        fn wall(&self) -> WallMs {
            WallMs(self.mono().0)
        }
    }

    /// Returns the limits with six backups a minute.
    fn rates(clock: &Arc<Hands>) -> Rates {
        let six = NonZeroU32::new(6).unwrap();
        Rates::new(NonZeroU32::MIN, six, Arc::clone(clock) as Arc<dyn Clock>)
    }

    #[test]
    fn of_one_subject_a_few_requests_are_under_way() {
        let clock = Arc::new(Hands::default());
        let rates = rates(&clock);
        let ada = RiderId::of_name("ada");
        let bob = RiderId::of_name("bob");
        let enter = |rider| rates.enter(Identity::Rider(rider));
        let mut under_way: Vec<_> = (0..UNDER_WAY_MAX).map(|_| enter(ada).unwrap()).collect();
        assert!(enter(ada).is_err_and(|refusal| refusal.code == Code::RateLimited));
        assert!(enter(bob).is_ok() && rates.enter(Identity::Gateway).is_ok());
        under_way.pop();
        assert!(enter(ada).is_ok());
        under_way.clear();
        assert_eq!(rates.under_way.lock().unwrap().len(), 0, "no subject is left");
    }

    #[test]
    fn pings_are_counted_one_by_one_and_of_each_driver_for_himself() {
        let clock = Arc::new(Hands::default());
        let rates = rates(&clock);
        let dee = DriverId::of_name("dee");
        let eve = DriverId::of_name("eve");
        let refused = |count| rates.admit_pings(dee, count).map_err(|refusal| refusal.code);
        assert_eq!(refused(101), Err(Code::TooLarge));
        for _ in 0..4 {
            assert_eq!(refused(100), Ok(()));
        }
        let early = rates.admit_pings(dee, 100).unwrap_err();
        assert_eq!((early.code, early.retry_after_ms), (Code::RateLimited, Some(5_000)));
        assert_eq!(rates.admit_pings(eve, 100), Ok(()));
        // The refused message did not count. After a second, 20 more are allowed. An empty message
        // counts as one.
        clock.0.store(1_000, Ordering::Relaxed);
        assert_eq!(refused(21), Err(Code::RateLimited));
        assert_eq!((refused(19), refused(0), refused(0)), (Ok(()), Ok(()), Err(Code::RateLimited)));
    }

    #[test]
    fn a_phone_backs_up_a_whole_trip_at_once_and_then_every_ten_seconds() {
        let clock = Arc::new(Hands::default());
        let rates = rates(&clock);
        let dee = DriverId::of_name("dee");
        let asks = || rates.admit_backup(dee).map_err(|it| (it.code, it.retry_after_ms));
        let refused = |after_ms| Err((Code::RateLimited, Some(spread(after_ms, dee))));
        let burst = || (0..BACKUPS_AT_ONCE.get()).all(|_| asks() == Ok(()));
        assert!(burst());
        assert_eq!(asks(), refused(30_000));
        assert_eq!(rates.admit_backup(DriverId::of_name("eve")), Ok(()));
        // Refused requests do not count. So a phone that waits as long as it was told is served.
        clock.0.store(7_000, Ordering::Relaxed);
        assert_eq!(asks(), refused(23_000));
        clock.0.store(30_000, Ordering::Relaxed);
        assert_eq!([asks(), asks(), asks(), asks()], [Ok(()), Ok(()), Ok(()), refused(30_000)]);
        // After two minutes without a request, the phone has its whole burst again.
        clock.0.store(150_000, Ordering::Relaxed);
        assert!(burst());
        assert_eq!(asks(), refused(30_000));
    }

    #[test]
    fn phones_that_are_refused_together_return_in_different_seconds() {
        let rates = rates(&Arc::default());
        let mut by_second: BTreeMap<u32, u32> = BTreeMap::new();
        for driver in (0..3_000).map(DriverId::from_raw) {
            let refusal =
                std::iter::repeat_with(|| rates.admit_backup(driver)).find_map(Result::err);
            *by_second.entry(refusal.unwrap().retry_after_ms.unwrap() / 1_000).or_default() += 1;
        }
        assert!(by_second.keys().copied().eq(30..60), "{by_second:?}");
        assert!(by_second.values().all(|phones| *phones < 150), "{by_second:?}");
    }

    #[test]
    fn a_phone_that_is_not_seen_for_a_while_leaves_no_entry() {
        let clock = Arc::new(Hands::default());
        let rates = rates(&clock);
        for driver in 1..FORGET_EVERY {
            assert_eq!(rates.admit_backup(DriverId::from_raw(driver)), Ok(()));
        }
        assert_eq!(rates.backups.limiter.len() as u64, FORGET_EVERY - 1);
        clock.0.store(60_000, Ordering::Relaxed);
        assert_eq!(rates.admit_backup(DriverId::from_raw(0)), Ok(()));
        assert_eq!(rates.backups.limiter.len(), 1);
    }
}
