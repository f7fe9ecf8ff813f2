//! `hansom ledger`: reads or repairs the data directory of a node that is not running.

use actors::deps::RandomSource as _;
use domain::machine::Machine;
use domain::seeded_bugs::SeededBugs;
use forwarding::clock::SystemClock;
use forwarding::random::SeededRandom;
use ledger::StorageKeys;
use ledger::replicated::CLUSTER_GROUP;
use ledger::replicated::bootstrap::{ClusterId, MemberRecord};
use ledger::replicated::offline::{self, GroupOnDisk, OfflineError, OnDisk};
use node::print;
use proto::machine::StateMachine;
use proto::record::Key;
use proto::units::Clock as _;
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
    /// loss until `hansom node acknowledge-loss`. Do this on one node only: the one whose `inspect`
    /// shows the highest indexes. It is refused if the node has no replica of some partition.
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
        let keys = node::storage_keys::open(self.storage_keys.as_deref());
        keys.map_err(|error| format!("--storage-keys: {error}"))
    }
}

/// The options of `unsafe-recover`.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct RecoveryArgs {
    #[command(flatten)]
    pub(crate) directory: DirectoryArgs,
    /// Make the change. Without this flag, the command only prints what would happen.
    #[arg(long)]
    pub(crate) i_accept_losses: bool,
}

/// Runs a command and prints its result.
pub(crate) fn run(command: LedgerCommand) -> ExitCode {
    let (LedgerCommand::Inspect(directory)
    | LedgerCommand::Verify(directory)
    | LedgerCommand::UnsafeRecover(RecoveryArgs { directory, .. })) = &command;
    let DirectoryArgs { dir, keys } = directory;
    if let Err(refused) = check_user(dir, rustix::process::geteuid().as_raw()) {
        return print::finish("hansom ledger", Err::<String, _>(refused));
    }
    let keys = match keys.open() {
        Ok(keys) => keys,
        Err(error) => return print::finish("hansom ledger", Err::<String, _>(error)),
    };
    let done = match command {
        LedgerCommand::Inspect(_) => inspect(dir, &keys).map(|found| table(&found)),
        LedgerCommand::Verify(_) => inspect(dir, &keys).map(|found| verdict(&found)),
        LedgerCommand::UnsafeRecover(RecoveryArgs { i_accept_losses: false, .. }) => {
            inspect(dir, &keys).map(|found| warning(&found))
        }
        LedgerCommand::UnsafeRecover(RecoveryArgs { i_accept_losses: true, .. }) => {
            let Ok(rng) = SeededRandom::from_os() else {
                let error = "the operating system returns no random bytes; nothing was changed";
                return print::finish("hansom ledger", Err::<String, _>(error));
            };
            offline::force_single_voter(
                dir,
                &keys,
                ClusterId(rng.random()),
                SystemClock::new().wall(),
            )
            .map(|groups| {
                format!(
                    "this node is now the only voter of {groups} partitions; start it as before; \
                     the other old nodes now belong to another cluster, so empty their data \
                     directories before you start them"
                )
            })
        }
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

fn inspect(dir: &Path, keys: &StorageKeys) -> Result<OnDisk, OfflineError> {
    let machine = |tenancy| {
        Box::new(Machine::with_seeded_bugs(SeededBugs::default()).with_tenancy(tenancy))
            as Box<dyn StateMachine>
    };
    offline::inspect(dir, keys, machine)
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
        Ok(Key::Logins(_)) => "logins",
        Ok(Key::Daybook(..)) => "rows of the daybook",
        Ok(Key::Secret(_)) => "secrets",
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

fn warning(found: &OnDisk) -> String {
    format!(
        "{}\n\nNothing was changed. With --i-accept-losses this node becomes the only voter of its \
         {} partitions. Use it only if a majority of the disks of a partition is lost for good:\n\
         * changes that the other nodes committed and this disk did not receive are lost;\n\
         * if another old node still runs, or is recovered as well, the two become two clusters;\n\
         * /healthz of this cluster reports `lossy` until `hansom node acknowledge-loss`.",
        table(found),
        found.groups.len()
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
