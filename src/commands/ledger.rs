//! `hansom ledger`: reads or repairs the data directory of a node that is not running.

mod recover;

use domain::machine::Machine;
use domain::seeded_bugs::SeededBugs;
use ledger::replicated::CLUSTER_GROUP;
use ledger::replicated::bootstrap::MemberRecord;
use ledger::replicated::offline::{GroupOnDisk, OnDisk, StoppedNode};
use ledger::{Encrypted, LogStore, StorageKeys};
use node::print;
use proto::Tenancy;
use proto::machine::StateMachine;
use proto::record::Key;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// The subcommands of `hansom ledger`.
#[derive(Debug, Clone, clap::Subcommand)]
pub(crate) enum LedgerCommand {
    /// Show the terms, indexes, voters and entities of a data directory, one partition per line.
    Inspect(DirectoryArgs),
    /// Verify a data directory: reads every checksum, number and digest, and replays every log.
    /// Reports damage, and exits with 1 if there is any.
    Verify(DirectoryArgs),
    /// Make this node the only voter after a majority of disks was lost for good. Changes that the
    /// lost nodes had committed and this node had not received are lost. The cluster warns of the
    /// loss until `hansom node acknowledge-loss`. Stop all surviving nodes, run this on one of
    /// them, and pass the data directories of the others with --from.
    UnsafeRecover(RecoveryArgs),
}

/// The options of `inspect` and `verify`.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct DirectoryArgs {
    /// Data directory of a node, as in --data-dir.
    pub(crate) dir: PathBuf,
    #[command(flatten)]
    keys: StorageKeysFile,
}

/// The keys with which a command reads stored data.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct StorageKeysFile {
    /// JWK set with the storage keys, as the nodes have it.
    #[arg(long, env = "HANSOM_STORAGE_KEYS", value_name = "FILE")]
    storage_keys: Option<PathBuf>,
}

impl StorageKeysFile {
    pub(crate) fn open(&self) -> Result<StorageKeys, String> {
        let keys = services::storage_keys::open(self.storage_keys.as_deref());
        keys.map_err(|error| format!("--storage-keys: {error}"))
    }
}

/// The options of `unsafe-recover`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
Example: two of four disks are lost, and the other survivor's directory was copied to /mnt/b
  hansom ledger unsafe-recover /var/lib/hansom --from /mnt/b
  hansom ledger unsafe-recover /var/lib/hansom --from /mnt/b --i-accept-losses")]
pub(crate) struct RecoveryArgs {
    #[command(flatten)]
    pub(crate) directory: DirectoryArgs,
    /// Data directory of another surviving node, which keeps its data. Repeat it for each survivor.
    /// Each partition continues from its newest replica, so DIR needs room for all partitions.
    #[arg(long, value_name = "OTHER_DIR")]
    from: Vec<PathBuf>,
    /// Make the change. Without this flag, the command only prints what would happen.
    #[arg(long)]
    pub(crate) i_accept_losses: bool,
}

/// Runs a command and prints its result.
pub(crate) fn run(command: LedgerCommand) -> ExitCode {
    let done = match &command {
        LedgerCommand::Inspect(directory) => inspect(directory).map(|found| table(&found)),
        LedgerCommand::Verify(directory) => inspect(directory).map(|found| verdict(&found)),
        LedgerCommand::UnsafeRecover(args) => recover::run(args),
    };
    print::finish("hansom ledger", done)
}

/// Refuses the data directory of another user than `me`. Every command writes files there, also one
/// that only reads the data. The node could not open them.
fn check_user(dir: &Path, me: u32) -> Result<(), String> {
    match std::fs::metadata(dir.join("log")) {
        Ok(log) if log.uid() != me => Err(format!(
            "{} belongs to another user, who could not open the files that this command writes; \
             nothing was changed; run the command as that user: sudo -u '#{}' hansom ledger ...",
            dir.display(),
            log.uid()
        )),
        Ok(_) | Err(_) => Ok(()),
    }
}

fn open(dir: &Path, keys: &StorageKeys) -> Result<StoppedNode<Encrypted<LogStore>>, String> {
    check_user(dir, rustix::process::geteuid().as_raw())?;
    StoppedNode::open(dir, keys).map_err(|error| error.to_string())
}

fn new_machine(tenancy: Tenancy) -> Box<dyn StateMachine> {
    Box::new(Machine::with_seeded_bugs(SeededBugs::default()).with_tenancy(tenancy))
}

fn inspect(args: &DirectoryArgs) -> Result<OnDisk, String> {
    open(&args.dir, &args.keys.open()?)?.inspect(new_machine).map_err(|error| error.to_string())
}

/// Returns the kind of entity that a key names.
fn kind(key: &[u8]) -> &'static str {
    match Key::from_bytes(key) {
        Ok(Key::Rider(_)) => "riders",
        Ok(Key::Driver(_)) => "drivers",
        Ok(Key::Booking(_)) => "bookings",
        Ok(Key::Trip(_)) => "trips",
        Ok(Key::RiderResponse(..) | Key::DriverResponse(..)) => "kept responses",
        Ok(Key::RiderBooking(..) | Key::DriverTrip(..)) => "entries of lists",
        Ok(Key::OldRiderResponse(..) | Key::OldDriverResponse(..)) => "old responses",
        Ok(Key::TripTrail(..)) => "pieces of trails",
        Ok(Key::Queue(_)) => "queues",
        Ok(Key::SurgeTable(..)) => "surge tables",
        Ok(Key::TravelTimes(_)) => "travel times",
        Ok(Key::Payment(_)) => "payments",
        Ok(Key::Refunds(_)) => "refunds",
        Ok(Key::Accounts(_)) => "accounts",
        Ok(Key::Contacts(_)) => "contacts",
        Ok(Key::Adjustment(..)) => "adjustments",
        Ok(Key::WalletEntry(..)) => "entries of wallets",
        Ok(Key::Notes(_)) => "notes",
        Ok(Key::SharedBill(_)) => "shared bills",
        Ok(Key::DormantRides(..)) => "dormant rides",
        Ok(Key::Logins(_)) => "logins",
        Ok(Key::Daybook(..)) => "rows of the daybook",
        Ok(Key::Secret(_) | Key::Passenger(_)) => "secrets",
        Ok(Key::Tombstone(_)) => "erased people",
        Ok(Key::Cursors(_)) => "cursors",
        Ok(Key::Stamps(_) | Key::Change(..) | Key::DeferredPersonCopy(_) | Key::CopyCursors(_)) => {
            "records for other regions"
        }
        Ok(Key::Due(..) | Key::PaymentDue(..)) | Err(_) => "unknown",
    }
}

fn counts<'a>(groups: impl Iterator<Item = &'a GroupOnDisk>) -> String {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for group in groups.filter(|group| group.group != CLUSTER_GROUP) {
        for key in &group.keys {
            *counts.entry(kind(key)).or_default() += 1;
        }
    }
    let texts: Vec<String> = counts.iter().map(|(kind, n)| format!("{n} {kind}")).collect();
    if texts.is_empty() { "nothing".to_owned() } else { texts.join(", ") }
}

fn owner(found: &OnDisk) -> String {
    match &found.member {
        Some((name, MemberRecord { node, cluster_id, .. })) => {
            format!("ledger of node {node} in cluster {name} ({cluster_id}), {}", found.disk)
        }
        None => format!("{}, which belongs to no cluster yet", found.disk),
    }
}

fn table(found: &OnDisk) -> String {
    let header = [
        "partition",
        "vote",
        "last index",
        "term",
        "entries",
        "snapshot to",
        "voters",
        "digest",
        "holds",
    ];
    let number = |n: Option<u64>| n.map_or_else(String::new, |n| n.to_string());
    let rows = found.groups.iter().map(|group| {
        let voters = group.voters.iter().flatten().map(ToString::to_string);
        [
            group.group.to_string(),
            group.vote.clone().unwrap_or_default(),
            number(group.last.map(|(index, _)| index)),
            number(group.last.map(|(_, term)| term)),
            group.entries.to_string(),
            number(group.snapshot),
            voters.collect::<Vec<_>>().join(" "),
            format!("{:016x}", group.fingerprint.1),
            if group.group == CLUSTER_GROUP {
                "the cluster".to_owned()
            } else {
                counts([group].into_iter())
            },
        ]
    });
    let table = print::list(header, rows);
    format!(
        "{}\n{table}\nentities, if all log entries are committed: {}",
        owner(found),
        counts(found.groups.iter())
    )
}

fn verdict(found: &OnDisk) -> String {
    let entries: usize = found.groups.iter().map(|group| group.entries).sum();
    let snapshots = found.groups.iter().filter(|group| group.snapshot.is_some()).count();
    format!(
        "{}: no damage. {} partitions, {snapshots} snapshots and {entries} log entries were \
         read and replayed: {}",
        owner(found),
        found.groups.len(),
        counts(found.groups.iter())
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_data_directory_of_another_user_is_refused() {
        let data = tempfile::tempdir().unwrap();
        assert_eq!(check_user(data.path(), 0), Ok(()), "there is no ledger, which is said later");
        let log = data.path().join("log");
        std::fs::create_dir(&log).unwrap();
        let owner = std::fs::metadata(&log).unwrap().uid();
        assert_eq!(check_user(data.path(), owner), Ok(()));
        let refused = check_user(data.path(), owner + 1).unwrap_err();
        assert!(refused.contains(&format!("sudo -u '#{owner}'")), "{refused}");
    }
}
