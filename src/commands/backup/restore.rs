//! Writes the data directory of one node from a backup.
//!
//! The store `log` gets its name last. A node refuses a directory that has other stores but no log,
//! so a restore that fails or is killed leaves nothing that could be started.

use super::repository::{Manifest, Repository};
use super::{BackupError, BackupSelector, CONCURRENCY, progress};
use crate::commands::ledger::StorageKeysFile;
use forwarding::clock::SystemClock;
use forwarding::random::SeededRandom;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use indicatif::ProgressBar;
use ledger::replicated::backup::{Image, Restore};
use ledger::replicated::bootstrap::ClusterId;
use ledger::replicated::{NewDocument, Recovery};
use ledger::{
    Batch, DirectoryError, DiskId, Encrypted, LiveRecords, Pair, StorageKeys, Store as _,
};
use node::print;
use proto::codec;
use proto::random::RandomSource;
use proto::record::command::{Command, Proposal};
use proto::record::{Key, Trip};
use proto::units::Clock as _;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::pin::pin;

const TEMP_LOG_DIR: &str = "log.draft";

/// Reads the objects of one backup.
pub(super) struct BackupReader<'a> {
    pub(super) repository: &'a Repository,
    pub(super) keys: &'a StorageKeys,
    pub(super) manifest: &'a Manifest,
    pub(super) bar: &'a ProgressBar,
}

/// Returns the group that an object belongs to: the third part of its name.
fn group_of(name: &str) -> Option<u16> {
    name.split('/').nth(2)?.parse().ok()
}

impl BackupReader<'_> {
    /// Returns the objects whose names have this beginning and, if it is given, this third part, in
    /// order.
    fn objects(
        &self,
        folder: &str,
        group: Option<u16>,
    ) -> impl Stream<Item = Result<Vec<u8>, BackupError>> {
        let names = self.manifest.objects.iter().filter(move |name| {
            name.starts_with(folder) && group.is_none_or(|group| group_of(name) == Some(group))
        });
        let read = stream::iter(names).map(|name| self.repository.open_object(name, self.keys));
        read.buffered(CONCURRENCY).inspect(|_| self.bar.inc(1))
    }

    /// Returns the numbers of all groups.
    pub(super) fn groups(&self) -> BTreeSet<u16> {
        let states = self.manifest.objects.iter().filter(|name| name.starts_with("states/"));
        states.filter_map(|name| group_of(name)).collect()
    }

    pub(super) async fn read_image(&self, group: u16) -> Result<Image, BackupError> {
        Ok(Image::assemble(self.objects("states/", Some(group)).try_collect().await?)?)
    }
}

/// Explains an error that is not in the chosen backup.
fn newest_backup_error(error: impl std::fmt::Display) -> BackupError {
    BackupError::Failed(format!(
        "the newest backup is read for its erasures, unless you add --ignore-newer: {error}"
    ))
}

pub(super) async fn restore(
    chosen: &BackupSelector,
    dir: &Path,
    keys: &StorageKeysFile,
    ignores_newer: bool,
) -> Result<String, BackupError> {
    let keys = &keys.open().map_err(BackupError::Usage)?;
    // A volume of its own has this folder.
    if fs::read_dir(dir).into_iter().flatten().flatten().any(|it| it.file_name() != "lost+found") {
        return Err(BackupError::Usage(format!(
            "{} is not empty; move its content away",
            dir.display()
        )));
    }
    let repository = &Repository::open(&chosen.place.url)?;
    let (name, manifest) = repository.choose(chosen.backup.as_deref()).await?;
    let newest = repository.choose(ignores_newer.then_some(&*name)).await;
    let (newest_name, newest) = newest.map_err(newest_backup_error)?;
    manifest.check_key(&name, keys, chosen.allow_clear)?;
    newest.check_key(&newest_name, keys, chosen.allow_clear)?;
    let backup = BackupReader {
        repository,
        keys,
        manifest: &manifest,
        bar: &progress(manifest.objects.len()),
    };
    let later = BackupReader { manifest: &newest, bar: &ProgressBar::hidden(), ..backup };
    let first = backup.read_image(0).await?;
    let written =
        write(&backup, (newest_name != name).then_some(&later), first, dir, &newest).await;
    let (erased, trips) = written.map_err(|error| {
        BackupError::Failed(format!(
            "{error}. {} cannot be started; empty it before the next try",
            dir.display()
        ))
    })?;
    let row = |trip: &Trip| [trip.id.to_string(), trip.rider.to_string(), trip.driver.to_string()];
    let trips = match trips.len() {
        0 => "No trip was under way.".to_owned(),
        _ => format!(
            "These trips were under way. Phones continue them; one that nobody ends is cancelled after a day.\n{}",
            print::list(["trip", "rider", "driver"], trips.iter().map(row))
        ),
    };
    Ok(format!(
        "Restored {name} of the cluster \"{}\" into {}. {erased} people who were erased later are erased again.\n\
         {trips}\n\
         Next:\n\
         1. Start one node on this directory. It serves alone.\n\
         2. Start the other nodes with empty data directories. They join it. Then remove the old ids with \
         `hansom node remove`.\n\
         3. Payments are off. If you have a payment provider, run `hansom payments reconcile --config FILE`. \
         Enter the payouts since the backup, and run `hansom on payments`.\n\
         4. People who were erased after {newest_name} are back. Erase them again.\n\
         5. Staff are signed out, because the backup may have devices that were removed since. Invite an operator with \
         `hansom invite NAME --keys FILE`. They invite the others under Settings.\n\
         6. End the warning with `hansom node acknowledge-loss`.\n\
         7. If you have an archive database, and this is no rehearsal, run `hansom archive adopt`.",
        manifest.cluster,
        dir.display()
    ))
}

/// Writes the stores. Returns the number of erasures that are repeated, and the trips under way.
async fn write(
    backup: &BackupReader<'_>,
    later: Option<&BackupReader<'_>>,
    first: Image,
    dir: &Path,
    newest: &Manifest,
) -> Result<(usize, Vec<Trip>), BackupError> {
    let failed = |why: &dyn std::fmt::Display| BackupError::Failed(why.to_string());
    let rng = SeededRandom::from_os()
        .map_err(|_| failed(&"the operating system returns no random bytes"))?;
    let disk = DiskId(rng.random_u128());
    let open = |store| Encrypted::open_directory(&dir.join(store), disk, backup.keys);
    let replaces = u64::from_str_radix(&newest.cluster_id, 16).map_err(|error| failed(&error))?;
    let at = SystemClock::new().wall();
    let recovery = Recovery { at, replaces: ClusterId(replaces), restored_at: Some(at) };
    let cluster_id = ClusterId(rng.random());
    let mut restore = Restore::begin(
        open("snapshots")?,
        disk,
        cluster_id,
        recovery,
        &first,
        vec![payments_off()],
    )?;
    let mut erased = 0;
    let mut trips = Vec::new();
    for group in 1..=restore.partitions() {
        let image = backup.read_image(group).await?;
        let mut erasures = Vec::new();
        if let Some(later) = later {
            let later = later.read_image(group).await.map_err(newest_backup_error)?.live();
            erasures = people_erased(&image.live(), &later);
            erased += erasures.len();
            // A cluster that was itself restored lacks all secrets since its own backup.
            if newest.cluster_id == backup.manifest.cluster_id {
                erasures.extend(passengers_erased(&image.live(), &later, &rng));
            }
        }
        trips.extend(under_way(&image.live()));
        restore.add_image(&image, erasures)?;
    }
    let mut segments = pin!(backup.objects("segments/", None));
    while let Some(segment) = segments.try_next().await? {
        restore.add_segment(&segment)?;
    }
    let mut store = open("incidents")?;
    let mut incidents = pin!(backup.objects("incidents/", None));
    while let Some(rows) = incidents.try_next().await? {
        let rows: Vec<Pair> = codec::decode(&rows).map_err(|error| failed(&error))?;
        let mut batch = Batch::default();
        rows.into_iter().for_each(|(key, value)| batch.put(key, value));
        store.write(batch).map_err(DirectoryError::from)?;
    }
    store.sync().map_err(DirectoryError::from)?;
    restore.finish(&mut open(TEMP_LOG_DIR)?, backup.manifest.cluster.clone())?;
    let named = fs::rename(dir.join(TEMP_LOG_DIR), dir.join("log"));
    named.and_then(|()| fs::File::open(dir)?.sync_all()).map_err(|error| failed(&error))?;
    Ok((erased, trips))
}

/// Returns the switch that stops charges, refunds and payouts. The cluster has forgotten the last
/// ones.
fn payments_off() -> NewDocument {
    NewDocument {
        name: "off.payments".to_owned(),
        expected: None,
        most: u16::MAX,
        by: "hansom backup restore".to_owned(),
        why: "payments since the backup must be reconciled first".to_owned(),
        body: b"true".to_vec(),
        at: None,
    }
}

/// Returns the commands that repeat the erasures which a partition has in a later backup.
fn people_erased(restored: &LiveRecords, later: &LiveRecords) -> Vec<Vec<u8>> {
    let prefix = Key::tombstones_prefix();
    let tombstones =
        later.starting_at(prefix.clone()).take_while(|(key, _)| key.starts_with(&prefix));
    let command = |(key, value): (&[u8], &[u8])| {
        let Key::Tombstone(party) = Key::from_bytes(key).ok()? else { return None };
        let command = Command::Erase { party, repeats: Some(codec::decode(value).ok()?) };
        Some(codec::encode(&Proposal::new(None, command)))
    };
    tombstones.filter(|(key, value)| restored.get(key) != Some(value)).filter_map(command).collect()
}

/// Does the same for passengers. They have no tombstone, so this erases each one whose secret the
/// later backup lacks. That secret may also have expired, together with all of its rides.
fn passengers_erased(
    restored: &LiveRecords,
    later: &LiveRecords,
    rng: &dyn RandomSource,
) -> Vec<Vec<u8>> {
    let command = |(key, _): (&[u8], &[u8])| {
        let Key::Passenger(id) = Key::from_bytes(key).ok()? else { return None };
        let command =
            Command::ErasePassenger { booker: id.booker, numbers: Vec::new(), repeats: Some(id) };
        later.get(key).is_none().then(|| {
            codec::encode(&Proposal { secret: Some(rng.secret()), ..Proposal::new(None, command) })
        })
    };
    restored.starting_at(Vec::new()).filter_map(command).collect()
}

fn under_way(live: &LiveRecords) -> impl Iterator<Item = Trip> {
    let trips = live
        .starting_at(Vec::new())
        .filter(|(key, _)| matches!(Key::from_bytes(key), Ok(Key::Trip(_))));
    trips
        .filter_map(|(_, value)| codec::decode::<Trip>(value).ok())
        .filter(|trip| !trip.state.is_over())
}
