//! A job that takes backups while faults happen. It restores each one, starts a ledger on it, and
//! checks what that has.

use super::City;
use crate::clients::phone::Phone;
use crate::invariants::{Violation, restored};
use crate::world::clock::TrueClock;
use api::{BackupBegun, BackupLink, BackupObject};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use domain::machine::Machine;
use futures_util::future::join_all;
use ledger::replicated::backup::{Image, Restore};
use ledger::replicated::bootstrap::ClusterId;
use ledger::replicated::{Parts, Recovery, Settings};
use ledger::{
    BoxFuture, DiskId, Lane, Ledger, MemoryDisk, MemoryIndex, Peers, Replicated, StorageKeys,
    Unreachable,
};
use proto::NodeId;
use proto::units::Clock;
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The pause between two backups, in milliseconds.
const PAUSE_MS: Range<u64> = 2_000..8_000;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Decrypted objects, by name.
type BackupObjects = BTreeMap<String, Vec<u8>>;

/// Takes backups until all faults have ended.
pub async fn run(city: Rc<City>) {
    let mut phone = city.phone("backups");
    let mut stored = BackupObjects::new();
    while !city.is_closing() && !city.is_closed() {
        city.pause(phone.rng().ms(PAUSE_MS)).await;
        let before = city.history.read();
        // A backup may fail while nodes are down.
        let Some(names) = pull(&city, &mut phone, &mut stored).await else { continue };
        stored.retain(|name, _| names.contains(name));
        match restore(&stored).await {
            Ok(ledger) => {
                city.report_violations(restored::check(&ledger, &before).await);
                ledger.stop().await;
                tracing::info!(objects = stored.len(), "restored and verified a backup");
            }
            Err(error) => {
                city.report_violations([Violation::new(restored::NAME, error.to_string())])
            }
        }
    }
}

/// Adds the objects of a new backup that are not stored yet. Returns the names of all.
async fn pull(
    city: &City,
    phone: &mut Phone,
    stored: &mut BackupObjects,
) -> Option<BTreeSet<String>> {
    let node = phone.node();
    let begun =
        phone.try_at(node, REQUEST_TIMEOUT, "POST", "/v1/cluster/backups", "cut", None).await;
    let mut links = serde_json::from_value::<BackupBegun>(begun.ok()?).ok()?.objects;
    let mut names = BTreeSet::new();
    while !links.is_empty() {
        let some = links.split_off(links.len().saturating_sub(8));
        names.extend(some.iter().map(|link| link.name.clone()));
        let read = async |BackupLink { name, handle }| {
            let path = format!("/v1/cluster/backups/object?handle={handle}");
            let read =
                city.phone(&name).try_at(node, REQUEST_TIMEOUT, "GET", &path, "get", None).await;
            Some((name, serde_json::from_value::<BackupObject>(read.ok()?).ok()?))
        };
        let wanted = some.into_iter().filter(|link| !stored.contains_key(&link.name));
        for read in join_all(wanted.map(read)).await {
            let (name, BackupObject { content, objects }) = read?;
            let opened =
                StorageKeys::default().open(name.as_bytes(), &STANDARD.decode(content).ok()?);
            stored.insert(name, opened.ok()?);
            links.extend(objects);
        }
    }
    Some(names)
}

/// The restored node is alone.
struct NoPeers;

impl Peers for NoPeers {
    fn call(&self, to: NodeId, _: Lane, _: Vec<u8>) -> BoxFuture<'_, Result<Vec<u8>, Unreachable>> {
        Box::pin(async move { Err(Unreachable { to, why: "it is of the old cluster".to_owned() }) })
    }
}

/// Returns a ledger that leads all partitions of a backup.
async fn restore(objects: &BackupObjects) -> Result<Replicated, Box<dyn Error>> {
    let under =
        |folder: &'static str| objects.iter().filter(move |(name, _)| name.starts_with(folder));
    let image = |group: u16| {
        let chunks = under("states/").filter(|(name, _)| name.contains(&format!("/{group:04}/")));
        Image::assemble(chunks.map(|(_, bytes)| bytes.clone()).collect())
    };
    let (log, snapshots) = (MemoryDisk::default(), MemoryDisk::default());
    let at = TrueClock.wall();
    let recovery = Recovery { at, replaces: ClusterId(1), restored_at: Some(at) };
    let mut restore = Restore::begin(
        snapshots.open(),
        DiskId(1),
        ClusterId(2),
        recovery,
        &image(0)?,
        Vec::new(),
    )?;
    let partitions = restore.partitions();
    for group in 1..=partitions {
        restore.add_image(&image(group)?, Vec::new())?;
    }
    under("segments/").try_for_each(|(_, segment)| restore.add_segment(segment))?;
    let node = restore.finish(&mut log.open(), String::new())?.node;
    let parts = Parts {
        log: log.open(),
        snapshots: snapshots.open(),
        index_store: Arc::new(MemoryIndex::default()),
        simulated: Some(Duration::ZERO),
        clock: Arc::new(TrueClock),
        peers: Arc::new(NoPeers),
        live_nodes: Arc::new(move || [node].into()),
        new_machine: Arc::new(|_| Box::new(Machine::default())),
    };
    let ledger = Replicated::open(Settings::default(), parts).await?;
    let mut leadership = ledger.leadership();
    let leads_all = leadership.wait_for(|led| led.len() > partitions.into());
    tokio::time::timeout(REQUEST_TIMEOUT, leads_all).await??;
    Ok(ledger)
}
