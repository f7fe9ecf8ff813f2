//! The three ledgers of the benchmark: the production ones on real files, in one process, with a
//! state machine that only stores values.

use super::{BenchError, LedgerArgs};
use forwarding::clock::SystemClock;
use ledger::replicated::bootstrap::{InitialSet, Layout};
use ledger::replicated::{NodeMetadata, Parts, Settings};
use ledger::{
    BoxFuture, DiskId, Lane, Ledger, LogStore, MemoryIndex, Peers, Receive, Replicated, Unreachable,
};
use proto::codec::CodecError;
use proto::machine::{Applied, Level, StateMachine};
use proto::units::Clock;
use proto::{NodeId, WallMs};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Passes frames to the other ledgers in this process.
struct InProcessTransport {
    me: NodeId,
    all: Arc<OnceLock<BTreeMap<NodeId, Replicated>>>,
}

impl Peers for InProcessTransport {
    fn call(
        &self,
        to: NodeId,
        _: Lane,
        frame: Vec<u8>,
    ) -> BoxFuture<'_, Result<Vec<u8>, Unreachable>> {
        Box::pin(async move {
            let there = self.all.get().and_then(|all| all.get(&to));
            let why = format!("{} has not started yet", self.me);
            let there = there.ok_or(Unreachable { to, why })?;
            Ok(there.receive(frame).await)
        })
    }
}

/// A state machine of keys and values. The first eight bytes of a command are the key.
#[derive(Default)]
struct KeyValueMachine(BTreeMap<Vec<u8>, Vec<u8>>);

impl StateMachine for KeyValueMachine {
    fn apply(&mut self, _: WallMs, _: Level, command: &[u8]) -> Applied {
        let key = command.get(..8).unwrap_or_default().to_vec();
        self.0.insert(key.clone(), command.to_vec());
        Applied { outcome: Vec::new(), changed: vec![key], ..Applied::default() }
    }
    fn read(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get(key).cloned()
    }
    fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), CodecError> {
        self.0.insert(key.to_vec(), value.to_vec());
        Ok(())
    }
    fn scan(&self, _: Option<&[u8]>, _: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
        Vec::new()
    }
    fn open_work(&self) -> Vec<Vec<u8>> {
        Vec::new()
    }
}

/// Opens the ledgers, and waits until the preferred leader leads each partition.
pub(super) async fn start(args: &LedgerArgs, dir: &Path) -> Result<Vec<Replicated>, BenchError> {
    let initial: BTreeSet<NodeId> = [1, 2, 3].map(NodeId).into();
    let layout =
        Layout { partitions: args.partitions, replicas: 3, tenancy: proto::Tenancy::Single };
    let set = InitialSet { disks: [1, 2, 3].map(DiskId).into(), layout };
    let all = Arc::new(OnceLock::new());
    let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
    let mut ledgers = BTreeMap::new();
    for node in initial.clone() {
        let disk = DiskId(node.0.into());
        let open = |name: &str| {
            LogStore::open(&dir.join(format!("{node}-{name}")), disk)
                .map_err(|error| BenchError::Ledger(error.to_string()))
        };
        let mut log = open("log")?;
        let member = set.member_record_for(disk).map(|record| ("bench".to_owned(), record));
        let saved = NodeMetadata { disk, stored: None, member }.save(&mut log).await;
        saved.map_err(|error| BenchError::Ledger(error.to_string()))?;
        let sync_delay = Duration::from_millis(args.sync_delay_ms);
        let settings = Settings { sync_delay, seed: node.0, ..Settings::default() };
        let living = initial.clone();
        let parts = Parts {
            log,
            snapshots: open("snapshots")?,
            index_store: Arc::new(MemoryIndex::default()),
            simulated: None,
            clock: Arc::clone(&clock),
            peers: Arc::new(InProcessTransport { me: node, all: Arc::clone(&all) }),
            live_nodes: Arc::new(move || living.clone()),
            new_machine: Arc::new(|_| Box::new(KeyValueMachine::default())),
        };
        let opened = Replicated::open(settings, parts).await;
        ledgers.insert(node, opened.map_err(|error| BenchError::Ledger(error.to_string()))?);
    }
    let list: Vec<Replicated> = ledgers.values().cloned().collect();
    let _ = all.set(ledgers);
    for _ in 0..1_200 {
        let known = list.first().map(|ledger| ledger.watch_cluster_info().borrow().clone());
        let settled = known.is_some_and(|known| {
            !known.cluster.placement.is_empty()
                && known.cluster.placement.iter().all(|(group, nodes)| {
                    let leads =
                        |ledger: &Replicated| ledger.leadership().borrow().contains_key(group);
                    let preferred =
                        nodes.first().and_then(|node| initial.iter().position(|n| n == node));
                    preferred.and_then(|at| list.get(at)).is_some_and(leads)
                })
        });
        if settled {
            return Ok(list);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Err(BenchError::Leaderless)
}
