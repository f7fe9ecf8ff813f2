//! One run, from the first registration to the report. The city, the faults and the measurements
//! run at the same time. At the end, all records are read back and checked.

use super::args::Settings;
use super::backups::Backups;
use super::fault::Kind;
use super::fault_runner::{FaultRunner, RunState};
use super::locate::LocationProber;
use super::network::Network;
use super::notifications::NotificationServices;
use super::report::{ChaosReport, ChaosReportInputs, Setup};
use super::towns;
use super::view::ProgressView;
use crate::chaos::counter_series::CounterSeries;
use crate::chaos::cpu_limit::SmallDisk;
use crate::chaos::invariants;
use crate::demo::{Failure, cluster_key, millis, payments};
use crate::events::{EventConsumer, NatsServer};
use crate::machine::Machine;
use crate::nodes::flags;
use crate::nodes::injector::FaultInjector;
use crate::nodes::process::ClusterSpec;
use crate::nodes::takeover::{ProbeKind, Probes};
use crate::report::faults::ReplicaHealth;
use crate::report::progress::print_status;
use crate::report::{
    FaultReport, IncidentStats, PaymentStats, PhoneBackupStats, Report,
    ReportInputs as CitySources, RunSettings,
};
use crate::scheduler_delay::SchedulerDelay;
use crate::stall_probe;
use proto::units::Clock;
use sim_harness::checker::incidents::check_incidents;
use sim_harness::checker::liveness::arrivals::ArrivalStats;
use sim_harness::checker::liveness::availability;
use sim_harness::checker::payments::check_payments;
use sim_harness::checker::{self, liveness};
use sim_harness::city::clock::CityMs;
use sim_harness::city::{City, synthetic};
use sim_harness::clients::arrivals::{Arrivals, Rate};
use sim_harness::clients::client::Client;
use sim_harness::clients::context::{Habits, Silences, WorkloadError};
use sim_harness::clients::counters::ClientCounters;
use sim_harness::clients::honest_rides;
use sim_harness::clients::payments::{CASH, SHORT_NOTICE_FLAG, read_payments};
use sim_harness::clients::readback::read_back;
use sim_harness::clients::register::use_wallet;
use sim_harness::clients::workload::{People, Workload, WorkloadOutcome};
use sim_harness::history::History;
use sim_harness::payments::Faults;
use sim_harness::policy::ScaledPolicy;
use sim_harness::random::SeededRng;
use sim_harness::rounding::saturating_round;
use sim_harness::sos::Emergencies;
use sim_harness::sos::centre::CentreFaults;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// The nodes' `--replace-after-ms`. It is longer than most nodes are down. The default of a minute
/// is right where an operator may only have unplugged a node.
const REPLACE_AFTER_MS: u64 = 15_000;
/// The gain for which a booking changes its driver, in city milliseconds.
const REASSIGN_GAIN_MS: u64 = 45_000;
/// At any time, about one phone in thirty is silent.
const SILENCES: Silences = Silences { gap_max_ms: 600_000, duration_max_ms: 20_000 };
/// Number of requests that riders use in turn.
const REQUESTS: usize = 20_000;
/// One rider in this many pays from a wallet.
const WALLET_ONE_IN: usize = 8;
/// How long the load continues after the last fault.
const COOL_DOWN: Duration = Duration::from_secs(3);
/// How far north of the first town's middle the honest rides are, in degrees: just inside its
/// border.
const HONEST_RIDES_NORTH: f64 = 0.047;

impl Settings {
    fn habits(&self) -> Habits {
        let usual = Habits::usual(self.speed);
        let least_ms = saturating_round(f64::from(availability::BOOKING_TTL_MS) * self.speed);
        Habits {
            sharing: 0.3,
            races_for_bills: true,
            silences: (!self.kinds.is_empty()).then_some(SILENCES),
            patience_ms: usual.patience_ms.max(least_ms),
            ..usual
        }
    }

    fn city(&self) -> City {
        let window = CityMs(saturating_round(self.duration.as_secs_f64() * 1000.0 * self.speed));
        let seed = self.seed;
        let fleet = self.cars;
        synthetic::two_towns(synthetic::TownSpec { seed, fleet, bookings: REQUESTS, window })
    }

    pub(super) fn plan(&self, directory: &Path) -> ClusterSpec {
        let city = self.city();
        let policy = ScaledPolicy::for_habits(&self.habits(), &city.roads);
        let mut flags =
            flags::flags(&policy.with_small_gains(REASSIGN_GAIN_MS), &city.busy_cells());
        let mut flag = |name: &str, value: String| flags.extend([name.to_owned(), value]);
        flag("--partitions", self.partitions.to_string());
        flag("--replace-after-ms", REPLACE_AFTER_MS.to_string());
        flag("--set-aside-every-ms", "1".to_owned());
        if let Some(fault) = &self.seeded_bug {
            flag("--seeded-bug", fault.clone());
        }
        flags.push(SHORT_NOTICE_FLAG.into());
        // All clients are in the same namespace or on the same loopback.
        flags.push("--insecure-dev-auth".into());
        let program = self.program.clone();
        let nodes = self.nodes;
        let key = cluster_key(self.seed);
        ClusterSpec { program, nodes, directory: directory.into(), flags, key, edge: false }
    }

    fn setup(&self, network: &Network, left_out: Vec<Kind>) -> Setup {
        let kinds: Vec<&str> = self.kinds.iter().map(|kind| kind.as_str()).collect();
        let kinds = if self.has_explicit_faults {
            format!(" --faults {}", kinds.join(","))
        } else if self.kinds.is_empty() {
            " --no-faults".to_owned()
        } else {
            String::new()
        };
        let minutes = self.duration.as_secs_f64() / 60.0;
        let command = format!(
            "hansom chaos --minutes {minutes} --nodes {} --rate {} --seed {} --partitions {} \
             --arrivals {} --riders {} --cars {} --speed {} --net {}{kinds} --report DIR",
            self.nodes,
            self.rate,
            self.seed,
            self.partitions,
            self.arrivals,
            self.riders,
            self.cars,
            self.speed,
            network.as_str()
        );
        Setup {
            command,
            machine: Machine::detect(),
            build: if cfg!(debug_assertions) { "debug" } else { "release" },
            net: network.as_str(),
            nodes: self.nodes,
            partitions: self.partitions,
            rate: self.rate,
            seed: self.seed,
            minutes,
            kinds: self.kinds.clone(),
            left_out,
            seeded: self.seeded_bug.clone(),
        }
    }

    #[expect(clippy::too_many_lines, reason = "the script of a run, in the order of its steps")]
    pub(super) async fn run_scenario(
        self,
        injector: &FaultInjector,
        network: &Network,
        disk: Option<&SmallDisk>,
        left_out: Vec<Kind>,
        clock: &Arc<dyn Clock>,
        mut events: Option<(NatsServer, EventConsumer)>,
    ) -> Result<(ChaosReport, Arc<History>), Failure> {
        let seed = self.seed;
        let habits = self.habits();
        let city = self.city();
        let counters = Arc::new(ClientCounters::new(self.nodes));
        let history = Arc::new(History::begin(Arc::clone(clock)));
        let rate = Arc::new(Rate::default());
        rate.set(self.arrivals);
        let workload = Workload::new(
            injector.addresses(),
            Arc::clone(&history),
            Arc::clone(&counters),
            Arc::clone(clock),
            habits,
            seed,
        )?
        .with_arrivals(Arrivals { riders: self.riders, rate, operations: Some(self.rate) })
        .in_cities(synthetic::town_of)
        .with_trip_backups(true)
        .with_notifications()
        .with_payments(self.provider.clone())?;
        let cards = workload.payments();
        let client = workload.client().clone();
        injector.all_ready(&client).await?;
        print_status("nodes are ready; registering drivers and riders");
        let (people, probes) = self.register_users(injector, &workload, &client, &city).await?;
        let run = RunSettings {
            city: city.name.clone(),
            seed,
            speed: self.speed,
            nodes: self.nodes,
            fleet: self.cars,
            requests: 0,
            ping_period_ms: millis(habits.ping_period(self.cars)),
            assumption: city.roads.assumption(),
            split_cells: city.busy_cells().iter().map(ToString::to_string).collect(),
            seeded: self.seeded_bug.clone(),
        };
        let emergencies = self.set_up_emergencies(injector, &history, clock)?;
        let limits = ScaledPolicy::for_habits(&habits, &city.roads).limits();
        let open = workload.open(city, &people).await?;
        let board = RunState::new(Arc::clone(clock), self.duration);
        let addresses = injector.addresses();
        let locator =
            LocationProber::register(&client, &addresses, Arc::clone(clock), board.began(), seed)
                .await?;
        let counter_series =
            CounterSeries::new(Arc::clone(&counters), Arc::clone(clock), board.began());
        let stall = SchedulerDelay::watch(Arc::clone(clock));
        let view = ProgressView::new(board.ends_ms());
        let service_faults = if self.kinds.is_empty() { Faults::default() } else { Faults::ALL };
        if let Some(provider) = &self.provider {
            provider.notify(injector.addresses(), seed);
            provider.set_faults(service_faults);
            provider.emulator().set_response_ms(payments::RESPONSE_MS);
        }
        if let Some(notifications) = &self.notifications {
            notifications.set_faults(service_faults);
        }
        print_status("riders start booking");
        let printer = view.printer();
        let runner = FaultRunner {
            injector,
            client: &client,
            counters: &counters,
            printer: &printer,
            probes: &probes,
            locator: &locator,
            network,
            disk,
            board: &board,
        };
        counters.set_stable(false);
        let before = (counters.requested.get(), counters.settled.get());
        let backups = Backups::new(&self.program, injector);
        let (close, closing) = watch::channel(false);
        let failing_broker = events.as_mut().filter(|_| !self.kinds.is_empty());
        let (ended, result): (WorkloadOutcome, Result<(u64, u64, u64), Failure>) = tokio::select! {
            both = async {
                tokio::join!(open.run(closing), async {
                    let over = AtomicBool::new(false);
                    let faults = async {
                        let done = runner.run(&self.kinds, seed).await;
                        over.store(true, Ordering::Relaxed);
                        if let Some(provider) = &self.provider {
                            provider.end_faults();
                        }
                        if let Some(centre) = &self.centre {
                            centre.centre().set_faults(CentreFaults::default());
                        }
                        if let Some(notifications) = &self.notifications {
                            notifications.set_faults(Faults::default());
                        }
                        let counts = (board.ms(), counters.requested.get(), counters.settled.get());
                        tokio::time::sleep(COOL_DOWN).await;
                        done.map(|()| counts)
                    };
                    let each_second = (1u64..).map(|second| second * 1_000);
                    let called = async {
                        if let Some(emergencies) = &emergencies {
                            Box::pin(emergencies.run(each_second, &over)).await;
                        }
                    };
                    let (done, ()) = tokio::join!(faults, called);
                    close.send_replace(true);
                    done
                })
            } => both,
            never = view.show(&board, &counters) => match never {},
            never = locator.watch() => match never {},
            never = backups.take() => match never {},
            never = stall_probe::watch(&client, &history) => match never {},
            never = counter_series.watch() => match never {},
            never = stop_broker(failing_broker, seed) => match never {},
        };
        view.clear();
        let (ended_ms, requested, settled) = result?;
        print_status("all riders are done; reading all records back");
        if let Some(cards) = &cards {
            Box::pin(cards.finish(seed)).await;
        }
        let seen = history.read();
        let (replica_health, at_end) =
            tokio::join!(ReplicaHealth::check(injector, &client), read_back(&client, &seen, seed));
        let mut violations = checker::check(&seen, &at_end);
        let began_ms = history.ms(board.began());
        let faults = board.times();
        let of_faults = faults.iter().map(|fault| began_ms + fault.start()..began_ms + fault.end());
        let excluded = of_faults.map(liveness::with_recovery).chain(liveness::overloads(&seen));
        let (coverage, not_offered) = liveness::check(&seen, &at_end, &limits, excluded);
        violations.extend(not_offered);
        let (availability, not_served) =
            availability::check(&seen, &at_end, &limits, &board.periods(began_ms));
        violations.extend(not_served);
        let mut sent = None;
        let mut event_times = BTreeMap::new();
        if let Some((server, consumer)) = &mut events {
            if let Err(error) = server.ensure_running().await {
                print_status(&format!("failed to restart the NATS server: {error}"));
            }
            let (figures, of_events) = consumer.finish(&at_end).await;
            event_times = consumer.times();
            violations.extend(of_events);
            sent = Some(figures);
        }
        let mut paid = None;
        if let Some(cards) = &cards {
            let mut read = Box::pin(read_payments(cards, &people.drivers, &**clock, seed)).await;
            if let Some(provider) = &self.provider {
                let node = injector.addresses().at(0);
                read.differences = payments::reconcile(&self.program, provider, node).await;
            }
            violations.extend(check_payments(&history.read(), &read));
            paid = Some(PaymentStats::of(&seen, &read));
        }
        let mut called = None;
        if let Some(emergencies) = &emergencies {
            let names =
                (0..self.nodes).map(|node_index| injector.cluster().name(node_index)).collect();
            let read = Box::pin(emergencies.records(names)).await;
            let seen = history.read();
            violations.extend(check_incidents(&seen, &read));
            let disturbed = |at_ms: u64| {
                faults.iter().any(|fault| fault.contains(&at_ms.saturating_sub(began_ms)))
            };
            called = Some(IncidentStats::of(&seen, &read.alarms, disturbed));
        }
        // The checks above know nothing of these rides, so they come last.
        if self.sets_clocks() {
            let (lat, lng) = synthetic::town_centres()[0];
            let rides = honest_rides::take(
                &client,
                &**clock,
                lat + HONEST_RIDES_NORTH,
                lng,
                Some(CASH),
                seed,
            )
            .await;
            violations.extend(checker::bills::check(rides));
        }
        let mut found = Vec::new();
        if let (Some((_, consumer)), Some(services)) = (&events, &self.notifications) {
            // A notification can arrive seconds before its event, if the sink was down.
            let journal = services.journal();
            let drained = consumer.drain(|received| {
                let consumed = received.taken.iter().map(|taken| &taken.event.event_id);
                invariants::check_notifications_match_events(&journal, consumed)
            });
            found = drained.await;
        }
        let node_counters = injector.counters(&client, self.nodes).await;
        violations.extend(Box::pin(backups.restore_and_check(&client, &seen, seed)).await?);
        let run =
            RunSettings { requests: usize::try_from(ended.rides).unwrap_or(usize::MAX), ..run };
        let city = Report::of(CitySources {
            run,
            ended,
            harm: FaultReport { whole: Some(replica_health), ..FaultReport::default() },
            habits,
            counters: &counters,
            seen: &seen,
            at_end: &at_end,
            node_counters: &node_counters,
            references: Vec::new(),
            violations,
        });
        let phones = Some(PhoneBackupStats::of(&seen));
        let liveness = Some(coverage);
        let city =
            Report { liveness, payments: paid, incidents: called, events: sent, phones, ..city };
        let panics = panics(&injector.cluster().logs());
        let journal =
            self.notifications.as_ref().map(NotificationServices::journal).unwrap_or_default();
        let report = ChaosReport::of(ChaosReportInputs {
            setup: self.setup(network, left_out),
            records: board.records(),
            seconds: counter_series.seconds(),
            looks: locator.probe_results(),
            stall_ms: stall.snapshot(),
            ended_ms,
            requested: requested - before.0,
            settled: settled - before.1,
            counters: &counters,
            unexpected_exits: board.unexpected_exits(),
            panics,
            unrecovered: board.cannot_recover(),
            availability,
            arrivals: ArrivalStats::of(&seen),
            found,
            notification_after_ms: journal.delays(&event_times),
            journal,
            city,
        });
        Ok((report, history))
    }

    /// Creates the callers and the support team, and lets the dispatch centre fail now and then.
    fn set_up_emergencies(
        &self,
        injector: &FaultInjector,
        history: &Arc<History>,
        clock: &Arc<dyn Clock>,
    ) -> Result<Option<Emergencies>, WorkloadError> {
        let Some(centre) = &self.centre else { return Ok(None) };
        if !self.kinds.is_empty() {
            centre.centre().set_faults(CentreFaults::ONE_IN_TEN);
        }
        let addresses = injector.addresses();
        let listeners = injector.sos_addresses();
        let centre = Arc::clone(centre);
        Ok(Some(Emergencies::new(addresses, listeners, centre, history, clock, self.seed)?))
    }

    /// Registers all users, and one probe in each partition.
    async fn register_users(
        &self,
        injector: &FaultInjector,
        workload: &Workload,
        client: &Client,
        city: &City,
    ) -> Result<(People, Probes), Failure> {
        let all = async {
            towns::open(injector, client, self.seed).await?;
            let people = workload.register(city).await?;
            if let Some(payments) = workload.payments() {
                let mut rng = SeededRng::of(self.seed, "wallets");
                for rider in people.riders.iter().step_by(WALLET_ONE_IN) {
                    use_wallet(client, &payments, *rider, &towns::currencies(), &mut rng).await?;
                }
            }
            let mut groups = injector.partitions(client).await.groups();
            groups.remove(&0);
            let clock = Arc::clone(&injector.clock);
            let probes =
                Probes::register(client, &groups, ProbeKind::Writes, clock, self.seed).await?;
            Ok::<_, Failure>((people, probes))
        };
        tokio::select! {
            all = all => all,
            died = injector.wait_for_exit() => Err(died.into()),
        }
    }
}

/// Kills the NATS server now and then, until it is dropped.
async fn stop_broker(events: Option<&mut (NatsServer, EventConsumer)>, seed: u64) -> ! {
    match events {
        Some((server, _)) => server.crash_repeatedly(seed).await,
        None => std::future::pending().await,
    }
}

/// Returns lines of the nodes' logs that report a panic, a few of each log.
fn panics(logs: &[PathBuf]) -> Vec<String> {
    const SHOWN: usize = 5;
    let mut found = Vec::new();
    for log in logs {
        // Some numbers were never used for a node.
        let text = std::fs::read(log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines = text.lines().filter(|line| line.contains("panicked at"));
        let name = log.file_name().unwrap_or_default().to_string_lossy().into_owned();
        found.extend(lines.take(SHOWN).map(|line| format!("{name}: {line}")));
    }
    found
}
