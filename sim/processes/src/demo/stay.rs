//! The phase for visitors, after the report with `--stay` or at once with `--osm`. All drivers go on, and
//! some riders book again and again to keep the map alive. Nothing is checked, so a visitor can book at the
//! desk or on the rider's page, and a simulated car serves the ride.

use super::page::DemoPage;
use super::{DemoError, shutdown_signal};
use crate::nodes::injector::FaultInjector;
use crate::report::progress::print_status;
use proto::units::Clock;
use sim_harness::city::City;
use sim_harness::clients::addresses::NodeAddresses;
use sim_harness::clients::constant_load::ConstantLoad;
use sim_harness::clients::context::{Habits, WorkloadError};
use sim_harness::clients::counters::ClientCounters;
use sim_harness::clients::workload::{OpenCity, People, Workload};
use sim_harness::history::History;
use sim_harness::payments::{Faults, ProviderServer};
use sim_harness::sos::centre::CentreServer;
use std::convert::Infallible;
use std::sync::Arc;
use tokio::sync::watch;

/// Maximum number of riders. A third of the load of the run leaves room for a browser on the same machine.
const RIDERS_MAX: usize = 40;

/// A city with its registered users.
#[derive(Debug, Clone)]
pub(super) struct Town {
    pub(super) city: City,
    pub(super) people: People,
    pub(super) habits: Habits,
    pub(super) seed: u64,
    /// The payment provider and the dispatch centre, which end when they are dropped.
    pub(super) services: (Option<Arc<ProviderServer>>, Option<Arc<CentreServer>>),
}

impl Town {
    /// Returns a load that leaves at least half of the cars free for visitors.
    pub(super) fn load(city: &City) -> ConstantLoad {
        let riders = RIDERS_MAX.min(city.fleet.len() / 2);
        ConstantLoad { riders, operations: riders.max(1) as f64 }
    }

    /// Keeps the city open until the process is interrupted.
    pub(super) async fn run_until_interrupted(
        self,
        injector: &FaultInjector,
        page: Option<&DemoPage>,
        clock: &Arc<dyn Clock>,
    ) -> Result<(), DemoError> {
        let services = self.services.clone();
        if let (Some(provider), _) = &services {
            provider.set_faults(Faults::default());
        }
        print_status("the nodes and the page stay until Ctrl-C, and some riders continue to book");
        if let Some(origin) = page.map(DemoPage::origin) {
            print_status(&format!(
                "book a ride yourself: {origin}/ride/ or {origin}/console/#/desk"
            ));
        }
        let living = async {
            let failed = self.run_clients(injector.addresses(), clock).await;
            print_status(&format!(
                "the simulated riders and drivers failed; the nodes keep running: {failed}"
            ));
            std::future::pending::<Infallible>().await
        };
        tokio::select! {
            stopped = shutdown_signal() => {
                if matches!(stopped, DemoError::Interrupted) { Ok(()) } else { Err(stopped) }
            }
            never = living => match never {},
        }
    }

    /// Runs drivers and riders until the future is dropped. Returns only if they cannot start.
    async fn run_clients(
        mut self,
        addresses: NodeAddresses,
        clock: &Arc<dyn Clock>,
    ) -> WorkloadError {
        self.people.riders.truncate(Self::load(&self.city).riders);
        let (_open, closing) = watch::channel(false);
        match self.open(addresses, clock).await {
            Ok(open) => {
                let _never_closed = open.run(closing).await;
                std::future::pending().await
            }
            Err(error) => error,
        }
    }

    async fn open(
        self,
        addresses: NodeAddresses,
        clock: &Arc<dyn Clock>,
    ) -> Result<OpenCity, WorkloadError> {
        let Self { city, people, habits, seed, .. } = self;
        let history = Arc::new(History::disabled(Arc::clone(clock)));
        let counters = Arc::new(ClientCounters::new(addresses.node_count()));
        // The run has used the idempotency keys that come from its seed.
        let workload =
            Workload::new(addresses, history, counters, Arc::clone(clock), habits, !seed)?;
        workload.steady(Some(Self::load(&city))).open(city, &people).await
    }
}
