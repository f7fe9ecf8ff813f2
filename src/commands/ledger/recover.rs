//! `hansom ledger unsafe-recover`. The dry run makes the same plan as the recovery, so it has the
//! same refusals.

use super::{RecoveryArgs, new_machine, open};
use crate::commands::partitions::names;
use domain::rides::recovery::{lacks_driver, repair_job};
use forwarding::clock::SystemClock;
use forwarding::random::SeededRandom;
use indicatif::ProgressBar;
use ledger::replicated::bootstrap::ClusterId;
use ledger::replicated::recovery::{ChosenReplica, RecoveryPlan};
use ledger::{IndexStore as _, SledIndex, Store};
use node::print;
use proto::random::RandomSource as _;
use proto::record::command::{Command, Proposal};
use proto::record::{Driver, Key, Trip};
use proto::units::Clock as _;
use proto::{GroupId, WallMs, codec};
use std::collections::{BTreeMap, BTreeSet};

/// A ride is archived after its offer. The search begins this much earlier, in case a clock was
/// wrong.
const CLOCK_MARGIN_MS: u64 = 60 * 60 * 1_000;

const DRY_RUN_WARNING: &str = "\
Nothing was changed. With --i-accept-losses this node becomes the only voter of all partitions.
Use it only if a majority of the disks of a partition is lost for good:
* changes that the lost nodes committed and these disks did not receive are lost;
* if another old node still runs, or is recovered as well, the two become two clusters;
* /healthz of this cluster reports `lossy` until `hansom node acknowledge-loss`.";

const NEXT_STEPS: &str = "\
This node is now the only voter of all partitions. Start it as before.
The other old nodes now belong to another cluster. Once this node serves, empty their data
directories, and start them. If you have an archive database, then run `hansom archive adopt`.";

pub(super) fn run(args: &RecoveryArgs) -> Result<String, String> {
    let plan = plan(args).map_err(|error| format!("nothing was recovered: {error}"))?;
    let torn = TornRides::find(&plan);
    let report = format!("{}\n{}", sources_table(plan.replicas()), torn.describe());
    if !args.i_accept_losses {
        return Ok(format!("{report}\n\n{DRY_RUN_WARNING}"));
    }
    let rng = SeededRandom::from_os()
        .map_err(|_| "the operating system returns no random bytes; nothing was changed")?;
    let index = SledIndex::open(&args.directory.dir.join("pages"))
        .map_err(|error| format!("nothing was recovered: {error}"))?;
    if plan.is_index_stale(&index) {
        index.discard();
    }
    let bar = ProgressBar::new(plan.replicas().len() as u64);
    let now = SystemClock::new().wall();
    let written = plan.execute(ClusterId(rng.random()), now, torn.repairs, || bar.inc(1));
    bar.finish_and_clear();
    written.map_err(|error| {
        let dir = args.directory.dir.display();
        format!("failed to write to {dir}: {error}; check its free space, and run this again")
    })?;
    Ok(format!("{report}\n\n{NEXT_STEPS}"))
}

fn plan(args: &RecoveryArgs) -> Result<RecoveryPlan<impl Store>, String> {
    let mut seen = BTreeSet::new();
    for dir in args.from.iter().chain([&args.directory.dir]) {
        if dir.canonicalize().is_ok_and(|path| !seen.insert(path)) {
            return Err(format!("{} is given twice; name each survivor once", dir.display()));
        }
    }
    let keys = args.directory.keys.open()?;
    let target = open(&args.directory.dir, &keys)?;
    let mut others = Vec::new();
    for dir in &args.from {
        others
            .push(open(dir, &keys).map_err(|error| format!("--from {}: {error}", dir.display()))?);
    }
    RecoveryPlan::new(target, others, new_machine).map_err(|error| error.to_string())
}

fn sources_table(replicas: &BTreeMap<GroupId, ChosenReplica>) -> String {
    let time = |at: WallMs| jiff::Timestamp::from_second((at.0 / 1_000).try_into().ok()?).ok();
    let rows = replicas.iter().map(|(group, replica)| {
        let ChosenReplica { source, last_command_at, voters, surviving_voters, .. } = replica;
        let losses = match surviving_voters.len() {
            0 => "LIKELY: this is no voter's replica; is a --from missing?",
            surviving if 2 * surviving > voters.len() => "none",
            _ => "possible",
        };
        [
            group.to_string(),
            source.to_string(),
            last_command_at.and_then(time).map_or("never".to_owned(), |at| at.to_string()),
            names(surviving_voters),
            names(&(voters - surviving_voters)),
            losses.to_owned(),
        ]
    });
    print::list(
        ["partition", "source", "last change", "surviving voters", "lost voters", "losses"],
        rows,
    )
}

/// The rides about which the chosen replicas disagree.
#[derive(Default)]
struct TornRides {
    /// Encoded commands, by partition.
    repairs: BTreeMap<GroupId, Vec<Vec<u8>>>,
    /// A row of the report for each job that those commands end.
    released: Vec<[String; 3]>,
    without_driver: Vec<Trip>,
}

impl TornRides {
    fn find(plan: &RecoveryPlan<impl Store>) -> Self {
        let slots = plan.slots();
        let read = |key: Key, since| plan.read(slots.group(key.slot()), &key.to_bytes(), since);
        let mut torn = Self::default();
        for group in slots.groups() {
            for (key, value) in plan.replicas()[&group].live.starting_at(Vec::new()) {
                let key = Key::from_bytes(key);
                if let Ok(Key::Driver(_)) = key
                    && let Ok(driver) = codec::decode(value)
                {
                    torn.check_driver(group, &driver, read);
                } else if let Ok(Key::Trip(_)) = key
                    && let Ok(trip) = codec::decode::<Trip>(value)
                {
                    // Drivers are never archived.
                    let driver = read(Key::Driver(trip.driver), WallMs(u64::MAX));
                    let driver = driver.and_then(|bytes| codec::decode(&bytes).ok());
                    if lacks_driver(&trip, driver.as_ref()) {
                        torn.without_driver.push(trip);
                    }
                }
            }
        }
        torn
    }

    fn check_driver(
        &mut self,
        group: GroupId,
        driver: &Driver,
        read: impl Fn(Key, WallMs) -> Option<Vec<u8>>,
    ) {
        for job in &driver.jobs {
            let since = WallMs(job.offer.created_at.0.saturating_sub(CLOCK_MARGIN_MS));
            let commands = repair_job(job, |key| read(key, since));
            if let Some(Command::Release { ended, .. }) = commands.first() {
                let trip = if ended.is_some() { "ended" } else { "not found" }.to_owned();
                self.released.push([driver.id.to_string(), job.offer.booking.to_string(), trip]);
            }
            let encoded = commands.into_iter().map(|it| codec::encode(&Proposal::new(None, it)));
            self.repairs.entry(group).or_default().extend(encoded);
        }
    }

    fn describe(&self) -> String {
        let mut parts = Vec::new();
        if !self.released.is_empty() {
            parts.push(format!(
                "The recovery frees these drivers, because their trip is over or lost:\n{}",
                print::list(["driver", "booking", "trip"], self.released.iter().cloned())
            ));
        }
        if !self.without_driver.is_empty() {
            let row = |it: &Trip| [it.id.to_string(), it.rider.to_string(), it.driver.to_string()];
            parts.push(format!(
                "These trips are under way, but their drivers count as free. Call the drivers, have \
                 each trip ended or cancelled, and check their earnings:\n{}",
                print::list(["trip", "rider", "driver"], self.without_driver.iter().map(row))
            ));
        }
        if parts.is_empty() {
            "Drivers and open trips fit together.".to_owned()
        } else {
            parts.join("\n")
        }
    }
}
