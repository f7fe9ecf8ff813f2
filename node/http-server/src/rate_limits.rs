//! Rate limiting: limits on the requests of each rider and driver.

use super::access::OPERATOR;
use super::principal::Principal;
use super::problem::Problem;
use forwarding::net::connections::ClientAddress;
use governor::Quota;
use parking_lot::Mutex;
use proto::DriverId;
use proto::code::{Code, Refusal};
use proto::limiter::Limiter;
use proto::quota::{FairPool, FairRate, Holder, Permit, Shares};
use proto::record::people::party::Party;
use proto::slot::frozen_hash;
use proto::units::Clock;
use std::fmt;
use std::num::NonZeroU32;
use std::sync::Arc;

/// Maximum number of positions in one message from a driver.
pub const PINGS_MAX: u32 = 100;
/// Positions that a driver may send each second, over all connections. A phone sends one a second.
/// A message without positions counts as one.
const PINGS_PER_SECOND: NonZeroU32 = NonZeroU32::new(20).expect("it is not zero");
/// Positions that a driver may send at once. A phone sends a hundred at a time after a tunnel.
const PINGS_BURST: NonZeroU32 = NonZeroU32::new(4 * PINGS_MAX).expect("it is not zero");
/// Positions a second from the tracker app of one device. It sends one every five seconds.
const TRACKER_POSITIONS_PER_SECOND: NonZeroU32 = NonZeroU32::new(2).expect("it is not zero");
/// Requests that a driver's phone may send at once to back up its trips. The steps of a trip take
/// nine: three after the accept, and two after each other step. One exchange takes at most eight.
const BACKUPS_BURST: NonZeroU32 = NonZeroU32::new(12).expect("it is not zero");
/// Requests that a refused phone may send when it returns. An exchange that is cut short begins
/// anew, so a phone that returned for one request at a time would never finish.
const REQUESTS_PER_BACKUP_EXCHANGE: NonZeroU32 = NonZeroU32::new(3).expect("it is not zero");
/// Maximum number of requests in progress of one rider or driver. An app that loads its first
/// screen has four or five.
const IN_FLIGHT_MAX: usize = 8;
/// Requests of a rider that call the payment service: to save a card, to pay, and to look up a
/// payment every few seconds. The service has one rate limit for all, and fines card testing.
const PROVIDER_CALLS_PER_MINUTE: NonZeroU32 = NonZeroU32::new(12).expect("it is not zero");
const PROVIDER_CALLS_BURST: NonZeroU32 = NonZeroU32::new(30).expect("it is not zero");
/// Such requests of all clients of this node in a minute. It is half of Stripe's 100 a second, so
/// that the charges of rides have the rest.
const ALL_PROVIDER_CALLS_PER_MINUTE: usize = 3_000;
/// Requests for tokens from one address. The phones of a fleet can share one, and renew hourly.
const SIGN_INS_PER_SECOND: NonZeroU32 = NonZeroU32::new(10).expect("it is not zero");
const SIGN_INS_BURST: NonZeroU32 = NonZeroU32::new(100).expect("it is not zero");
/// Invitations by one dispatcher. They can register any number, and the firm pays for each SMS.
const INVITATIONS_PER_HOUR: NonZeroU32 = NonZeroU32::new(30).expect("it is not zero");
/// Requests of one driver that read all partitions.
const SCANS_PER_MINUTE: NonZeroU32 = NonZeroU32::new(12).expect("it is not zero");
/// Maximum number of failed requests a second that get a line in the log.
const FAILURE_LOGS_PER_SECOND: NonZeroU32 = NonZeroU32::new(5).expect("it is not zero");
const BURST_FACTOR: NonZeroU32 = NonZeroU32::new(2).expect("two is not zero");

/// The limits on the requests of each rider and driver, and on the positions and backups of each
/// driver.
pub struct RateLimits {
    subjects: Limiter<Party>,
    pings: Limiter<DriverId>,
    trackers: Limiter<(DriverId, Option<u64>, bool)>,
    backups: Limiter<DriverId>,
    provider_calls: Limiter<Party>,
    failures: Limiter<()>,
    sign_ins: Limiter<ClientAddress>,
    invitations: Limiter<Holder>,
    scans: Limiter<Party>,
    all_provider_calls: Mutex<FairRate>,
    /// Counts a request from before its body is read. The node's own limit counts from after that.
    in_flight: FairPool,
    clock: Arc<dyn Clock>,
}

impl fmt::Debug for RateLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rates").finish_non_exhaustive()
    }
}

impl RateLimits {
    /// Allows each subject `per_second` requests, and twice that in a burst. Allows the phone of
    /// each driver `backups_per_minute`, and 12 in a burst.
    pub fn new(
        per_second: NonZeroU32,
        backups_per_minute: NonZeroU32,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let subjects =
            Quota::per_second(per_second).allow_burst(per_second.saturating_mul(BURST_FACTOR));
        let pings = Quota::per_second(PINGS_PER_SECOND).allow_burst(PINGS_BURST);
        let backups = Quota::per_minute(backups_per_minute).allow_burst(BACKUPS_BURST);
        let provider_calls =
            Quota::per_minute(PROVIDER_CALLS_PER_MINUTE).allow_burst(PROVIDER_CALLS_BURST);
        let sign_ins = Quota::per_second(SIGN_INS_PER_SECOND).allow_burst(SIGN_INS_BURST);
        Self {
            subjects: Limiter::new(subjects, &clock),
            pings: Limiter::new(pings, &clock),
            trackers: Limiter::new(Quota::per_second(TRACKER_POSITIONS_PER_SECOND), &clock),
            backups: Limiter::new(backups, &clock),
            provider_calls: Limiter::new(provider_calls, &clock),
            failures: Limiter::new(Quota::per_second(FAILURE_LOGS_PER_SECOND), &clock),
            sign_ins: Limiter::new(sign_ins, &clock),
            invitations: Limiter::new(Quota::per_hour(INVITATIONS_PER_HOUR), &clock),
            scans: Limiter::new(Quota::per_minute(SCANS_PER_MINUTE), &clock),
            all_provider_calls: Mutex::new(FairRate::new(
                Shares::new(ALL_PROVIDER_CALLS_PER_MINUTE),
                60_000,
            )),
            in_flight: Shares::new(usize::MAX).per_person_max(IN_FLIGHT_MAX).into(),
            clock,
        }
    }

    /// Counts a request until the returned value is dropped. Refuses it if the subject has too many
    /// requests in progress.
    pub fn begin_request(&self, subject: Party) -> Result<Permit, Refusal> {
        self.in_flight.try_acquire(Holder::person(subject)).ok_or_else(|| {
            let detail = format!("this party already has {IN_FLIGHT_MAX} requests in progress");
            Refusal::new(Code::RateLimited, detail)
        })
    }

    /// Counts one request of this subject. Refuses it if the subject sends too many.
    pub fn admit(&self, principal: &Principal) -> Result<(), Problem> {
        let Some(subject) = principal.token_party() else { return Ok(()) };
        Ok(self.subjects.admit(&subject, NonZeroU32::MIN, "this party sends too many requests")?)
    }

    /// Counts a request that has a code or a secret instead of a token.
    pub fn admit_sign_in(&self, source: ClientAddress) -> Result<(), Refusal> {
        self.sign_ins.admit_one(&source, "this address sends too many requests to sign in")
    }

    /// Counts an invitation against its author. Operators have no limit, so that they can invite a
    /// fleet.
    pub fn admit_invitation(&self, author: &Principal) -> Result<(), Refusal> {
        if author.staff().is_none() || author.has_role(OPERATOR) {
            return Ok(());
        }
        let detail = "you have sent too many invitations in this hour; an operator can send more";
        self.invitations.admit_one(&author.holder(), detail)
    }

    /// Counts a request that reads all partitions, unless the office sends it in its own name.
    pub fn admit_scan(&self, principal: &Principal) -> Result<(), Refusal> {
        let Some(party) = principal.identity().party() else { return Ok(()) };
        self.scans.admit_one(&party, "this list was read too often; try again in some seconds")
    }

    /// Returns true if another failed request may get a line in the log now.
    pub fn may_log_failure(&self) -> bool {
        self.failures.admit_one(&(), "").is_ok()
    }

    /// Counts a request that calls the payment service, against its rider and against this node's
    /// budget. A node without keys, for development, has no such limits.
    pub fn admit_provider_call(&self, principal: &Principal) -> Result<(), Refusal> {
        if principal.token().is_none() {
            return Ok(());
        }
        self.admit_provider_call_of(principal.identity().party(), principal.holder())
    }

    /// Counts such a request without a principal, as for a payment link.
    pub fn admit_provider_call_of(
        &self,
        party: Option<Party>,
        holder: Holder,
    ) -> Result<(), Refusal> {
        let detail = "too many requests about cards and payments; nothing was changed";
        if let Some(party) = party {
            self.provider_calls.admit_one(&party, detail)?;
        }
        let spent = self.all_provider_calls.lock().try_spend(holder, self.clock.mono());
        spent.map_err(|wait_ms| rate_limited(detail, wait_ms))
    }

    /// Counts the positions of one message from a driver, over any protocol. Counts all of them or
    /// none.
    pub fn admit_pings(&self, driver: DriverId, count: usize) -> Result<(), Refusal> {
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        if count > PINGS_MAX {
            let detail = format!("{count} positions, the limit for a message is {PINGS_MAX}");
            return Err(Refusal::new(Code::TooLarge, detail));
        }
        let count = NonZeroU32::new(count).unwrap_or(NonZeroU32::MIN);
        self.pings.admit(&driver, count, "this driver sends too much, no position was stored")
    }

    /// Counts a request of the tracker app on one device. Alarms have their own budget.
    pub fn admit_tracker(
        &self,
        driver: DriverId,
        device: Option<u64>,
        is_alarm: bool,
    ) -> Result<(), Refusal> {
        self.trackers.admit_one(&(driver, device, is_alarm), "this tracker sends too many requests")
    }

    /// Counts one request of a driver's phone to back up its trips. It counts for the driver also
    /// if a gateway sends it, or a caller without a token.
    pub fn admit_backup(&self, driver: DriverId) -> Result<(), Refusal> {
        let detail =
            "too many backup requests of this driver; nothing was changed; try again later";
        let backups = &self.backups;
        let Err(refusal) = backups.admit(&driver, NonZeroU32::MIN, detail) else { return Ok(()) };
        let refusal =
            backups.admit(&driver, REQUESTS_PER_BACKUP_EXCHANGE, detail).err().unwrap_or(refusal);
        let retry_after_ms = refusal.retry_after_ms.map(|ms| add_jitter(ms, driver));
        Err(Refusal { retry_after_ms, ..refusal })
    }
}

/// Returns `RATE_LIMITED` with the time until the next try.
pub(super) fn rate_limited(detail: &str, wait_ms: u32) -> Refusal {
    Refusal { retry_after_ms: Some(wait_ms), ..Refusal::new(Code::RateLimited, detail) }
}

/// Adds a jitter of up to 100 % to a delay. It is a hash of the driver. Without it, phones that
/// were refused together would return in the same second, again and again.
fn add_jitter(delay_ms: u32, driver: DriverId) -> u32 {
    let [share, ..] = frozen_hash(&driver.to_raw().to_le_bytes()).to_le_bytes();
    delay_ms.saturating_add(delay_ms / 256 * u32::from(share))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::RiderId;
    use proto::units::ManualClock;
    use std::collections::BTreeMap;

    /// Returns the limits with six backups a minute.
    fn rates(clock: &Arc<ManualClock>) -> RateLimits {
        let six = NonZeroU32::new(6).unwrap();
        RateLimits::new(NonZeroU32::MIN, six, Arc::clone(clock) as Arc<dyn Clock>)
    }

    #[test]
    fn requests_in_flight_are_limited_per_subject() {
        let clock = Arc::new(ManualClock::default());
        let rates = rates(&clock);
        let ada = RiderId::of_name("ada");
        let bob = RiderId::of_name("bob");
        let enter = |rider| rates.begin_request(Party::Rider(rider));
        let mut under_way: Vec<_> = (0..IN_FLIGHT_MAX).map(|_| enter(ada).unwrap()).collect();
        assert!(enter(ada).is_err_and(|refusal| refusal.code == Code::RateLimited));
        assert!(enter(bob).is_ok());
        under_way.pop();
        assert!(enter(ada).is_ok());
    }

    #[test]
    fn pings_are_rate_limited_per_driver() {
        let clock = Arc::new(ManualClock::default());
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
        clock.set_ms(1_000);
        assert_eq!(refused(21), Err(Code::RateLimited));
        assert_eq!((refused(19), refused(0), refused(0)), (Ok(()), Ok(()), Err(Code::RateLimited)));
    }

    #[test]
    fn a_phone_backs_up_a_whole_trip_at_once_and_then_every_ten_seconds() {
        let clock = Arc::new(ManualClock::default());
        let rates = rates(&clock);
        let dee = DriverId::of_name("dee");
        let admit = || rates.admit_backup(dee).map_err(|it| (it.code, it.retry_after_ms));
        let refused = |after_ms| Err((Code::RateLimited, Some(add_jitter(after_ms, dee))));
        let burst = || (0..BACKUPS_BURST.get()).all(|_| admit() == Ok(()));
        assert!(burst());
        assert_eq!(admit(), refused(30_000));
        assert_eq!(rates.admit_backup(DriverId::of_name("eve")), Ok(()));
        // Refused requests do not count. So a phone that waits as long as it was told is served.
        clock.set_ms(7_000);
        assert_eq!(admit(), refused(23_000));
        clock.set_ms(30_000);
        assert_eq!([admit(), admit(), admit(), admit()], [Ok(()), Ok(()), Ok(()), refused(30_000)]);
        // After two minutes without a request, the phone has its whole burst again.
        clock.set_ms(150_000);
        assert!(burst());
        assert_eq!(admit(), refused(30_000));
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
}
