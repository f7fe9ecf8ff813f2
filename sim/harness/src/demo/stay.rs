//! What lives on after the report with `--stay`: all drivers, and some riders who book again and
//! again. Nobody checks them. They only keep the map alive.

use crate::city::City;
use crate::clients::addresses::NodeAddresses;
use crate::clients::constant_load::ConstantLoad;
use crate::clients::context::{Habits, WorkloadError};
use crate::clients::counters::ClientCounters;
use crate::clients::workload::{OpenCity, People, Workload};
use crate::history::History;
use proto::units::Clock;
use std::sync::Arc;
use tokio::sync::watch;

/// Number of riders. A third of the load of the run leaves room for a browser on the same machine.
const RIDERS: usize = 40;
/// Their requests a second, and those of the drivers.
const OPERATIONS: f64 = 40.0;

/// The city of a finished run, with its registered users.
#[derive(Debug, Clone)]
pub(super) struct Town {
    pub(super) city: City,
    pub(super) people: People,
    pub(super) habits: Habits,
    pub(super) seed: u64,
}

impl Town {
    /// Runs drivers and riders until the future is dropped. Returns only if they cannot start.
    pub(super) async fn live(
        mut self,
        addresses: NodeAddresses,
        clock: &Arc<dyn Clock>,
    ) -> WorkloadError {
        self.people.riders.truncate(RIDERS);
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
        let Self { city, people, habits, seed } = self;
        let history = Arc::new(History::of_nothing(Arc::clone(clock)));
        let counters = Arc::new(ClientCounters::new(addresses.node_count()));
        // The run has used the idempotency keys that come from its seed.
        let workload =
            Workload::new(addresses, history, counters, Arc::clone(clock), habits, !seed)?;
        let load = ConstantLoad { riders: RIDERS, operations: OPERATIONS };
        workload.steady(Some(load)).open(city, &people).await
    }
}
