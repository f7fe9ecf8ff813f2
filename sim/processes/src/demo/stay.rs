//! The phase for visitors: after the report if they ask for it, or at once with `--osm`. All
//! drivers go on, and some riders book again and again to keep the map alive. Nothing is checked,
//! so a visitor can book a ride, which a simulated car serves, and kill nodes.

use super::page::DemoPage;
use super::page::timeline::Timeline;
use super::schedule::{DOWNTIME, ScheduleRunner};
use super::{DemoError, Failure, shutdown_signal};
use crate::nodes::injector::FaultInjector;
use crate::nodes::injector::crash::Crash;
use crate::nodes::takeover::{ProbeKind, Probes};
use crate::report::progress::{Printer, print_status};
use api::NewRider;
use indicatif::ProgressBar;
use rustix::termios::{QueueSelector, tcflush, tcgetpgrp};
use serde_json::{Value, json};
use sim_harness::city::City;
use sim_harness::clients::client::Client;
use sim_harness::clients::constant_load::ConstantLoad;
use sim_harness::clients::context::Habits;
use sim_harness::clients::counters::ClientCounters;
use sim_harness::clients::register::send_expecting_success;
use sim_harness::clients::workload::{People, Workload};
use sim_harness::history::History;
use sim_harness::payments::{Faults, ProviderServer};
use sim_harness::random::SeededRng;
use sim_harness::sos::centre::CentreServer;
use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// Maximum number of riders. They keep the town moving, and still leave room for a browser on the
/// same machine.
const RIDERS_MAX: usize = 90;
/// How long the demo waits in a terminal for the visitor to ask it to stay.
const OFFER_DURATION: Duration = Duration::from_secs(20);
/// How often the terminal says that replicas are still missing after a kill.
const REPLICATION_WARNING_MS: u64 = 30_000;

/// Returns how long the demo waits after its report. That is zero unless it runs in the foreground
/// of a terminal: a script must not wait, and a background job would be stopped when it reads.
pub(super) fn offer_duration() -> Duration {
    let is_foreground = tcgetpgrp(io::stdin()) == Ok(rustix::process::getpgrp());
    if is_foreground && io::stderr().is_terminal() { OFFER_DURATION } else { Duration::ZERO }
}

/// Offers to stay after the report. Returns true if the visitor wants that, by flag, on the page or
/// with the Enter key.
pub(super) async fn is_wanted(timeline: &Arc<Timeline>) -> bool {
    let mut stays = timeline.stays();
    let offer = offer_duration();
    if *stays.borrow() || offer.is_zero() {
        return *stays.borrow();
    }
    // Keys that were pressed during the build or the run are no answer.
    let _best_effort = tcflush(io::stdin(), QueueSelector::IFlush);
    print_status(&format!(
        "\nPress Enter to book a ride and kill a node yourself. Otherwise the demo ends in {} s.",
        offer.as_secs()
    ));
    let timeline = Arc::clone(timeline);
    // A read cannot be cancelled, and tokio would wait for its own blocking threads at exit.
    std::thread::spawn(move || {
        if io::stdin().lines().map_while(Result::ok).any(|line| line.is_empty()) {
            timeline.stay();
        }
    });
    tokio::select! {
        asked = timeout(offer, stays.wait_for(|stays| *stays)) => asked.is_ok(),
        _interrupted = shutdown_signal() => false,
    }
}

/// A city with its registered users.
#[derive(Debug)]
pub(super) struct Town {
    pub(super) city: City,
    pub(super) people: People,
    pub(super) habits: Habits,
    pub(super) seed: u64,
    /// The payment provider and the dispatch centre, which end when they are dropped.
    pub(super) services: (Option<Arc<ProviderServer>>, Option<Arc<CentreServer>>),
    /// The places that the rider's page suggests. Without them, it uses the browser's position.
    pub(super) sample_ride: Option<Value>,
}

impl Town {
    /// Returns a load that leaves at least half of the cars free for visitors.
    pub(super) fn load(city: &City) -> ConstantLoad {
        let riders = RIDERS_MAX.min(city.fleet.len() / 2);
        ConstantLoad { riders, operations: riders.max(1) as f64 }
    }

    /// Keeps the city open until the process is interrupted.
    pub(super) async fn run_until_interrupted(
        &self,
        injector: &FaultInjector,
        page: &DemoPage,
    ) -> Result<(), DemoError> {
        if let (Some(provider), _) = &self.services {
            provider.set_faults(Faults::default());
        }
        let visit = async {
            if let Err(error) = Box::pin(self.host_visitor(injector, page)).await {
                print_status(&format!(
                    "the simulated city failed; the nodes keep running: {error}"
                ));
            }
            std::future::pending::<!>().await
        };
        tokio::select! {
            stopped = shutdown_signal() => {
                if matches!(stopped, DemoError::Interrupted) { Ok(()) } else { Err(stopped) }
            }
            never = visit => match never {},
        }
    }

    /// Runs drivers and riders, and the visitor's kills, until the future is dropped.
    async fn host_visitor(&self, injector: &FaultInjector, page: &DemoPage) -> Result<(), Failure> {
        let Self { city, habits, .. } = self;
        // The run has used the idempotency keys that come from its seed.
        let seed = !self.seed;
        let clock = Arc::clone(&injector.clock);
        let history = Arc::new(History::disabled(Arc::clone(&clock)));
        let counters = Arc::new(ClientCounters::new(injector.node_count()));
        let workload = Workload::new(
            injector.addresses(),
            history,
            Arc::clone(&counters),
            clock,
            *habits,
            seed,
        )?;
        let client = workload.client().clone();

        let visitor = NewRider { name: "Visitor".into(), ..NewRider::default() };
        let call = client.api.register_rider_with(&visitor);
        let visitor =
            send_expecting_success(&client, call, &mut SeededRng::of(seed, "visitor")).await?;
        page.set_visitor(
            json!({ "rider_id": visitor.rider_id.to_string(), "ride": self.sample_ride }),
        );

        let load = Self::load(city);
        let mut people = self.people.clone();
        people.riders.truncate(load.riders);
        let open = workload.steady(Some(load)).open(city.clone(), &people).await?;
        let text = format!("{}, {} cars", city.name, city.fleet.len());
        page.timeline().visit(habits.speed, &injector.names(), &text);
        print_status("the nodes and the page stay until Ctrl-C, and nothing more is checked");
        print_status(&format!("book a ride yourself, and kill a node: {}", page.url()));

        let (_open, closing) = watch::channel(false);
        tokio::select! {
            _never_closed = open.run(closing) => Ok(()),
            never = page.timeline().follow(&counters, None) => match never {},
            result = kill_on_request(injector, &client, &counters, page, seed) => result,
        }
    }
}

/// Kills and restarts the nodes that the visitor chooses. Each kill waits for all replicas, because
/// a second fault could cost a partition its majority.
async fn kill_on_request(
    injector: &FaultInjector,
    client: &Client,
    counters: &ClientCounters,
    page: &DemoPage,
    seed: u64,
) -> Result<(), Failure> {
    let mut groups = injector.partitions(client).await.groups();
    groups.remove(&0);
    let clock = Arc::clone(&injector.clock);
    let probes = Probes::register(client, &groups, ProbeKind::Reads, clock, seed).await?;
    let mut runner = ScheduleRunner {
        injector,
        client,
        counters,
        printer: &Printer(ProgressBar::hidden()),
        timeline: page.timeline(),
        probes: Some(&probes),
        demand: Duration::ZERO,
        began: injector.clock.mono(),
        rng: SeededRng::of(seed, "nemesis"),
        request_rng: SeededRng::of(seed, "partitions"),
    };
    loop {
        let (lacking, _) = injector.wait_replicated(client, REPLICATION_WARNING_MS).await;
        if let Some(partition) = lacking.first() {
            print_status(&format!("no node can be killed while replicas are missing: {partition}"));
        } else if let Ok(node_index) = page.offer_kill(injector.names()).await {
            runner.inject(Crash::Restart { node_index, downtime: DOWNTIME }, &probes).await?;
        }
    }
}
