//! The steps of the benchmark, and their order.

use super::recovery::{RECOVERY_DEADLINE_S, WINDOW_S, rate, worst_window};
use super::ride_log::{RideLog, RideOutcomes};
use super::sampler::{Sampler, SecondStats};
use super::search::CapacitySearch;
use super::{CARS_PER_RIDE_PER_S, Cost, Report, RidesArgs, Row};
use crate::demo::Failure;
use crate::report::progress::print_status;
use crate::stats::Distribution;
use sim_harness::random::SeededRng;
use std::ops::Range;
use std::process::Command;
use std::time::Duration;
use tokio::time::sleep;

/// A disturbance of a cluster under load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Disturbance {
    /// Nothing; the capacity and the cost of a ride are still measured
    None,
    /// Ten times the riders for 10 s
    Burst,
    /// The clients' process is paused for 3 s
    Freeze,
    /// A node is killed, and restarted after 5 s
    Kill,
    /// Twice the capacity for a minute
    Double,
    /// The same, and halfway a node is killed, and restarted after 5 s
    DoubleKill,
    /// A node loses its disk, and another node replaces it
    Disk,
}

/// After the rate is changed, the measurement begins after this time. Before, rides begin but few
/// end, so they look cheap.
const SETTLE_DELAY: Duration = Duration::from_secs(15);
/// Riders who book at the end of a measurement may still wait. They get this additional time: an
/// offer takes a second, and a driver considers it for two.
const RESPONSE_GRACE: Duration = Duration::from_secs(5);
/// Each rate is first tried for this long. Only the highest one is then tried for the full time.
const TRIAL_DURATION: Duration = Duration::from_secs(15);
/// Percentage of riders who must get a driver.
const SERVED_PCT: f64 = 99.0;
/// The 95th percentile of the time to the first offer must not be longer than this, in
/// milliseconds.
const OFFER_P95_MS: f64 = 1_000.0;
/// After a rate that did not hold, how long the cluster may take to finish the remaining work. This
/// is the longest time that riders wait.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The cluster counts as idle after this time without a new offer.
const IDLE_THRESHOLD: Duration = Duration::from_secs(2);

const BURST_DURATION: Duration = Duration::from_secs(10);
const BURST_FACTOR: f64 = 10.0;
const FREEZE_S: u32 = 3;
const DOWNTIME: Duration = Duration::from_secs(5);
const DOUBLE_LOAD_DURATION: Duration = Duration::from_secs(60);
/// How long partitions may lack a replica before another node is taken away.
const REPLICATION_TIMEOUT_MS: u64 = 60_000;

/// The seconds after the start of a disturbance in which the sustained rate is measured.
const SUSTAINED_S: Range<usize> = 15..120;
/// For how long after the start of a disturbance failed steps are counted, in milliseconds.
const FAILED_STEPS_WINDOW_MS: u64 = 180_000;

/// Runs the benchmark.
pub(super) struct Script<'a> {
    args: &'a RidesArgs,
    watch: &'a Sampler<'a>,
}

impl<'a> Script<'a> {
    pub(super) const fn new(args: &'a RidesArgs, watch: &'a Sampler<'a>) -> Self {
        Self { args, watch }
    }

    /// Finds the capacity, measures the cost of a ride, and disturbs the cluster.
    pub(super) async fn run(&self) -> Result<Report, Failure> {
        let cpu_without_rides_pct = self.watch.cpu_at_rest_pct().await;
        let capacity_per_s = match self.args.rate {
            Some(rate) => rate,
            None => self.find_capacity().await,
        };
        let held_per_s = capacity_per_s * f64::from(self.args.load) / 100.0;
        self.watch.rate.set(held_per_s);
        sleep(SETTLE_DELAY).await;
        let held_from_ms = self.now_ms();
        sleep(Duration::from_secs(self.args.cost_seconds)).await;
        let cost = cost(&self.watch.seconds(), &(held_from_ms..self.now_ms()));
        print_status(&format!(
            "{held_per_s:.1} rides/s: {:.2} ms of the nodes' CPU for each",
            cost.cpu_ms
        ));
        let mut rng = SeededRng::of(self.args.seed, "disturb");
        let mut done = Vec::new();
        for disturbance in &self.args.disturb {
            let from_ms = self.now_ms();
            self.disturb(*disturbance, held_per_s, capacity_per_s, &mut rng).await?;
            if *disturbance != Disturbance::None {
                let when = from_ms..self.now_ms();
                print_status(&format!("after `{}`: recovering", disturbance.as_str()));
                let recover = sleep(Duration::from_secs(self.args.recover));
                let ((), replicated_s) = tokio::join!(recover, self.seconds_until_replicated());
                done.push((*disturbance, when, replicated_s));
            }
        }
        let log = self.log(RideLog::default());
        let seconds = self.watch.seconds();
        let rows = done.into_iter().map(|(disturbance, when, replicated_s)| {
            let RidesArgs { recover, cost_seconds, .. } = *self.args;
            let end_ms = when.end + recover * 1_000;
            let last = end_ms - cost_seconds.min(recover) * 1_000..end_ms;
            let row = row(disturbance, &when, held_per_s, recover, &log, &seconds);
            Row { replicated_s, cpu_ms: self::cost(&seconds, &last).cpu_ms, ..row }
        });
        let rows = rows.collect();
        Ok(Report {
            nodes: self.args.nodes,
            cars: self.args.fleet(),
            idle_riders: self.args.idle_riders.count,
            capacity_per_s,
            held_per_s,
            cpu_without_rides_pct,
            cost,
            rows,
            seconds,
            ..Report::default()
        })
    }

    /// Waits until each partition has all its voters, for as long as a recovery lasts.
    async fn seconds_until_replicated(&self) -> Option<f64> {
        let (Sampler { injector, client, .. }, from_ms) = (self.watch, self.now_ms());
        let (lacking, _) = injector.wait_replicated(client, self.args.recover * 1_000).await;
        lacking.is_empty().then(|| (self.now_ms() - from_ms) as f64 / 1_000.0)
    }

    fn now_ms(&self) -> u64 {
        self.watch.history.now_ms()
    }

    fn log(&self, mut log: RideLog) -> RideLog {
        log.read(&self.watch.history.after(log.known));
        log
    }

    /// Finds the highest rate that holds for the full time.
    async fn find_capacity(&self) -> f64 {
        let most_per_s = f64::from(self.args.fleet()) / CARS_PER_RIDE_PER_S;
        let mut search = CapacitySearch::up_to(most_per_s);
        let mut log = RideLog::default();
        while let Some(per_s) = search.next() {
            let held = self.sustains_rate(per_s, TRIAL_DURATION, &mut log).await;
            search.record_trial(per_s, held);
        }
        let whole = Duration::from_secs(self.args.seconds);
        while search.capacity() > 0.0 {
            let per_s = search.capacity();
            let held = self.sustains_rate(per_s, whole, &mut log).await;
            search.record_trial(per_s, held);
            if held {
                break;
            }
        }
        if search.capacity() >= most_per_s {
            print_status(
                "the fleet is too small for a higher rate; the nodes may carry more with more --cars",
            );
        }
        search.capacity()
    }

    async fn sustains_rate(&self, per_s: f64, duration: Duration, log: &mut RideLog) -> bool {
        let rides = &self.watch.counters.rides;
        self.watch.rate.set(per_s);
        sleep(SETTLE_DELAY).await;
        let from_ms = self.now_ms();
        let requested = rides.get();
        sleep(duration).await;
        let to_ms = self.now_ms();
        let requested = usize::try_from(rides.get() - requested).unwrap_or(usize::MAX);
        sleep(RESPONSE_GRACE).await;
        *log = self.log(std::mem::take(log));
        let RideOutcomes { assigned, offer_p95_ms } = log.outcomes(&(from_ms..to_ms), requested);
        let served_pct = 100.0 * assigned as f64 / requested.max(1) as f64;
        let held = served_pct >= SERVED_PCT && offer_p95_ms <= OFFER_P95_MS;
        let verdict = if held { "holds" } else { "too much" };
        print_status(&format!(
            "{per_s:.1} rides/s for {} s: {served_pct:.1} % got a driver, an offer took {offer_p95_ms:.0} ms \
             (p95): {verdict}",
            duration.as_secs()
        ));
        if !held {
            print_status(&describe_bottleneck(&self.watch.seconds(), &(from_ms..to_ms)));
            self.drain().await;
        }
        held
    }

    /// Stops new riders until the cluster has finished its work.
    async fn drain(&self) {
        self.watch.rate.set(0.0);
        let idle = async {
            let mut offers = self.watch.counters.offers.get();
            loop {
                sleep(IDLE_THRESHOLD).await;
                let now = self.watch.counters.offers.get();
                if now == offers {
                    return;
                }
                offers = now;
            }
        };
        // If the cluster is not idle by then, the rest of the work overlaps with the next rate.
        let _late = tokio::time::timeout(DRAIN_TIMEOUT, idle).await;
    }

    async fn kill_and_restart(&self, rng: &mut SeededRng) -> Result<(), Failure> {
        let injector = self.watch.injector;
        let node_index = rng.below(injector.node_count());
        injector.cluster().kill(node_index);
        sleep(DOWNTIME).await;
        injector.cluster().spawn(node_index)?;
        Ok(())
    }

    async fn disturb(
        &self,
        disturbance: Disturbance,
        held_per_s: f64,
        capacity_per_s: f64,
        rng: &mut SeededRng,
    ) -> Result<(), Failure> {
        let Sampler { injector, client, rate, .. } = self.watch;
        match disturbance {
            Disturbance::None => {}
            Disturbance::Burst => {
                rate.set(held_per_s * BURST_FACTOR);
                sleep(BURST_DURATION).await;
                rate.set(held_per_s);
            }
            Disturbance::Double => {
                rate.set(capacity_per_s * 2.0);
                sleep(DOUBLE_LOAD_DURATION).await;
                rate.set(held_per_s);
            }
            Disturbance::DoubleKill => {
                rate.set(capacity_per_s * 2.0);
                sleep(DOUBLE_LOAD_DURATION / 2).await;
                self.kill_and_restart(rng).await?;
                sleep(DOUBLE_LOAD_DURATION / 2 - DOWNTIME).await;
                rate.set(held_per_s);
            }
            Disturbance::Freeze => {
                let pid = std::process::id();
                let script = format!("kill -STOP {pid}; sleep {FREEZE_S}; kill -CONT {pid}");
                let frozen = tokio::task::spawn_blocking(move || {
                    Command::new("sh").args(["-c", &script]).status()
                });
                if !matches!(frozen.await, Ok(Ok(status)) if status.success()) {
                    print_status("failed to pause the clients");
                }
            }
            Disturbance::Kill => {
                let _lacking = injector.wait_replicated(client, REPLICATION_TIMEOUT_MS).await;
                self.kill_and_restart(rng).await?;
            }
            Disturbance::Disk => {
                let _lacking = injector.wait_replicated(client, REPLICATION_TIMEOUT_MS).await;
                let node_index = rng.below(injector.node_count());
                injector.cluster().replace(node_index)?;
            }
        }
        Ok(())
    }
}

impl Disturbance {
    /// The name in flags and tables.
    const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Burst => "burst",
            Self::Freeze => "freeze",
            Self::Kill => "kill",
            Self::Double => "double",
            Self::DoubleKill => "double-kill",
            Self::Disk => "disk",
        }
    }
}

/// The readings within a period.
fn within<'s>(
    seconds: &'s [SecondStats],
    when: &Range<u64>,
) -> impl Iterator<Item = &'s SecondStats> {
    let when = when.clone();
    seconds.iter().filter(move |second| when.contains(&second.at_ms))
}

/// Returns the mean of a figure within a period.
fn mean(seconds: &[SecondStats], when: &Range<u64>, of: fn(&SecondStats) -> f64) -> f64 {
    within(seconds, when).map(of).sum::<f64>() / within(seconds, when).count().max(1) as f64
}

/// Returns the median of a figure, over the seconds of a period in which it is not 0.
fn median(seconds: &[SecondStats], when: &Range<u64>, of: fn(&SecondStats) -> f64) -> f64 {
    Distribution::of(within(seconds, when).map(of).filter(|figure| *figure > 0.0).collect()).p50
}

/// Returns the figures that tell why a rate did not hold. With idle time and many failed claims,
/// the riders lack cars. Without idle time, the machine is full.
fn describe_bottleneck(seconds: &[SecondStats], when: &Range<u64>) -> String {
    let mean = |of| mean(seconds, when, of);
    let requested = mean(|second| second.requested as f64).max(f64::MIN_POSITIVE);
    format!(
        "  the machine was {:.0} % idle and {:.0} % stolen; a booking had {:.1} failed claims and {:.2} \
         refusals for overload",
        mean(|second| second.idle_pct),
        mean(|second| second.stolen_pct),
        mean(|second| second.failed_claims) / requested,
        mean(|second| second.refusals) / requested,
    )
}

fn cost(seconds: &[SecondStats], when: &Range<u64>) -> Cost {
    let sum = |of: fn(&SecondStats) -> f64| -> f64 { within(seconds, when).map(of).sum() };
    let rides = sum(|second| second.assigned as f64).max(1.0);
    // A hundredth of a core for a second is 10 ms.
    let cpu_ms = 10.0 * sum(|second| second.cpu_pct.iter().sum()) / rides;
    let client_cpu_ms = 10.0 * sum(|second| second.client_cpu_pct) / rides;
    Cost {
        cpu_ms,
        client_cpu_ms,
        commands: sum(|second| second.commands) / rides,
        reads: sum(|second| second.reads) / rides,
        forwards: sum(|second| second.forwards) / rides,
        frames: sum(|second| second.frames) / rides,
        syncs: sum(|second| second.syncs) / rides,
        switches: sum(|second| second.switches) / rides,
        written_bytes: sum(|second| second.written_bytes as f64) / rides,
        disk_bytes: sum(|second| second.disk_bytes as f64) / rides,
        step_ms: median(seconds, when, |second| second.step_median_ms),
        idle_pct: mean(seconds, when, |second| second.idle_pct),
        refused_tries: sum(|second| second.refused_tries() as f64),
    }
}

fn row(
    disturbance: Disturbance,
    when: &Range<u64>,
    held_per_s: f64,
    recover_s: u64,
    log: &RideLog,
    seconds: &[SecondStats],
) -> Row {
    let assigned = log.assigned_by_second();
    let second = |ms: u64| usize::try_from(ms / 1_000).unwrap_or(usize::MAX);
    let from = second(when.start);
    let to = second(when.end);
    let end = second(when.end + recover_s * 1_000);
    // Riders who have waited since an earlier disturbance are served in addition to new ones. They
    // do not count.
    let before_per_s = rate(&assigned, from.saturating_sub(WINDOW_S)..from).min(held_per_s);
    let during_per_s = rate(&assigned, from..to.max(from + 1));
    let worst_per_s = worst_window(&assigned, to + RECOVERY_DEADLINE_S..end);
    let met = when.start..when.end + RECOVERY_DEADLINE_S as u64 * 1_000;
    let all: Vec<&SecondStats> =
        within(seconds, &(when.start..when.end + recover_s * 1_000)).collect();
    let stolen =
        all.windows(5).map(|five| five.iter().map(|one| one.stolen_pct).sum::<f64>() / 5.0);
    let first_minutes = all.iter().filter(|it| it.at_ms < when.start + FAILED_STEPS_WINDOW_MS);
    let step_tries: u64 = first_minutes.clone().map(|it| it.step_tries).sum();
    let failed_step_tries: u64 = first_minutes.map(|it| it.failed_step_tries).sum();
    let last_refusal_ms = all.iter().rfind(|it| it.refused_tries() > 0).map_or(0, |it| it.at_ms);
    Row {
        what: disturbance.as_str().to_owned(),
        from_s: when.start as f64 / 1_000.0,
        to_s: when.end as f64 / 1_000.0,
        before_per_s,
        during_per_s,
        worst_per_s,
        kept_pct: 100.0 * worst_per_s / held_per_s.max(f64::MIN_POSITIVE),
        sustained_per_s: rate(&assigned, from + SUSTAINED_S.start..end.min(from + SUSTAINED_S.end)),
        failed_steps_pct: 100.0 * failed_step_tries as f64 / step_tries.max(1) as f64,
        leader_changes: all.iter().map(|it| it.leader_changes).sum(),
        degraded_s: all.iter().filter(|it| it.is_degraded).count() as f64,
        refusals_end_s: last_refusal_ms.saturating_sub(when.end) as f64 / 1_000.0,
        offer_p95_ms: log.offer_latencies(&met).p95,
        refusal_ms: median(seconds, &met, |second| second.refusal_median_ms),
        retry_ms: within(seconds, &met).map(|one| one.retry_ms).fold(0.0, f64::max),
        stolen_pct: stolen.fold(0.0, f64::max),
        ..Row::default()
    }
}
