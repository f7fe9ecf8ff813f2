//! The dispatch centre of a run, and the emergencies of the demo. The centre runs in this process,
//! so no fault of a node stops it.

use super::{DemoError, millis};
use crate::nodes::injector::FaultInjector;
use proto::units::Clock;
use sim_harness::clients::context::WorkloadError;
use sim_harness::history::History;
use sim_harness::sos::Emergencies;
use sim_harness::sos::centre::{CentreServer, DispatchCentre};
use sim_harness::sos::records::IncidentsAtEnd;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// When riders press the emergency button, in percent of the time in which riders book. A node is
/// killed after a third of it, and is down for 5 s: during the third and the fourth emergency.
const CALLS_PCT: [u64; 6] = [10, 22, 38, 46, 58, 70];

fn file(run_dir: &Path) -> PathBuf {
    run_dir.join("sos.json")
}

/// Starts the centre, and writes the nodes' settings for it to the run's directory.
pub(crate) async fn start(
    at: IpAddr,
    run_dir: &Path,
    seed: u64,
    clock: &Arc<dyn Clock>,
) -> Result<Arc<CentreServer>, DemoError> {
    let failed = |source| DemoError::System { what: "start the dispatch centre".into(), source };
    let centre = DispatchCentre::new(seed);
    let server = CentreServer::start(centre, (at, 0).into(), Arc::clone(clock), |_| {}).await;
    let server = server.map_err(|error| failed(std::io::Error::other(error)))?;
    std::fs::write(file(run_dir), server.settings()).map_err(failed)?;
    Ok(Arc::new(server))
}

/// The nodes' flags for the centre.
pub(crate) fn flags(run_dir: &Path) -> [String; 2] {
    ["--set".to_owned(), format!("emergencies.json_file={}", file(run_dir).display())]
}

/// The emergencies of a demo. A run without a dispatch centre has none.
pub(super) struct EmergencyCalls(Option<Emergencies>);

impl EmergencyCalls {
    pub(super) fn new(
        centre: Option<Arc<CentreServer>>,
        injector: &FaultInjector,
        history: &Arc<History>,
        clock: &Arc<dyn Clock>,
        seed: u64,
    ) -> Result<Self, WorkloadError> {
        let Some(centre) = centre else { return Ok(Self(None)) };
        let addresses = injector.addresses();
        let listeners = injector.sos_addresses();
        Ok(Self(Some(Emergencies::new(addresses, listeners, centre, history, clock, seed)?)))
    }

    /// Lets riders press the button while others book for this long. Ends them once `over` is true.
    pub(super) async fn run(&self, demand: Duration, over: &AtomicBool) {
        if let Some(emergencies) = &self.0 {
            let times_ms = CALLS_PCT.iter().map(|pct| millis(demand) * pct / 100);
            Box::pin(emergencies.run(times_ms, over)).await;
        }
    }

    /// Reads everything back.
    pub(super) async fn records(&self, injector: &FaultInjector) -> Option<IncidentsAtEnd> {
        let emergencies = self.0.as_ref()?;
        Some(Box::pin(emergencies.records(injector.names())).await)
    }
}
