//! Notes in the history when a node is slow, and when the machine is overloaded. Riders poll too
//! seldom to notice each stall, and [`sim_harness::checker::liveness`] must not blame dispatch for
//! one that the machine has caused.

use crate::machine::CpuTicks;
use futures_util::future::try_join_all;
use sim_harness::clients::client::Client;
use sim_harness::history::History;
use sim_harness::history::dispatch::{DispatchObservation, SLOW_MS, STALL_MS};
use std::io::Write as _;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

/// The period over which the load is averaged. The kernel counts CPU time in ticks of 10 ms.
const LOAD_INTERVAL_MS: u64 = 250;
/// With less idle time than this, in percent of all cores, tasks wait for a core.
const IDLE_MIN_PCT: f64 = 25.0;
/// The pause between two rounds.
const PROBE_INTERVAL_MS: u64 = 100;

/// Watches the nodes and the machine until it is dropped.
pub(crate) async fn watch(client: &Client, history: &History) -> ! {
    tokio::select! {
        never = watch_nodes(client, history) => never,
        never = watch_machine(history) => never,
    }
}

/// The machine is overloaded if its cores are busy, or if a sleep and a sync take too long. The
/// latter also shows a container that is throttled on an idle host.
async fn watch_machine(history: &History) -> ! {
    loop {
        let (since_ms, before) = (history.now_ms(), CpuTicks::read());
        sleep(Duration::from_millis(LOAD_INTERVAL_MS)).await;
        let sync =
            || tempfile::tempfile().and_then(|mut it| it.write_all(b"1").and(it.sync_data()));
        // A disk that fails is the nodes' to report. Only the time matters here.
        let _synced = spawn_blocking(sync).await;
        let is_late = history.now_ms() - since_ms >= LOAD_INTERVAL_MS + SLOW_MS;
        if is_late || CpuTicks::read().idle_pct(&before) < IDLE_MIN_PCT {
            history.note_dispatch(DispatchObservation::MachineOverloaded { since_ms });
        }
    }
}

/// Asks all nodes whether they are ready.
async fn watch_nodes(client: &Client, history: &History) -> ! {
    // When the last round ended in which all nodes were ready.
    let mut since_ms = history.now_ms();
    loop {
        sleep(Duration::from_millis(PROBE_INTERVAL_MS)).await;
        let nodes = 0..client.addresses().node_count();
        let round = try_join_all(nodes.map(|node| client.get_text(node, "/readyz")));
        let are_ready = matches!(timeout(Duration::from_millis(STALL_MS), round).await, Ok(Ok(_)));
        let now_ms = history.now_ms();
        if !are_ready || now_ms - since_ms >= PROBE_INTERVAL_MS + SLOW_MS {
            history.note_dispatch(DispatchObservation::Stalled { since_ms });
        }
        if are_ready {
            since_ms = now_ms;
        }
    }
}
