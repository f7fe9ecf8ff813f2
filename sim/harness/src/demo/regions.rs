//! `--regions 2`: two clusters of their own. People register in region 1, which copies them. In the middle
//! of the run, region 1 loses all nodes and disks. An operator lets region 2 serve the city. The
//! phones of drivers and riders move there, drivers' phones bring the trips back, and the rides go
//! on.
//!
//! ```text
//! nodes of both -> regions file -> people registered in region 1 -> WebSockets to region 1
//!      -> [ riders and drivers | region 1 lost, region 2 takes the city, phones move ]
//!      -> read back from region 2 -> what may be lost -> check -> report
//! ```
//!
//! Rides are not paid by card, and there are no emergencies: the records of both are lost with
//! their region.

pub(super) mod crowd;
mod keys;
mod loss;
mod office;

use super::nemesis::Nemesis;
use super::output::Home;
use super::page::Page;
use super::page::timeline::Timeline;
use super::stay::Town;
use super::{DemoError, Failure, Finished, Settings, millis, secret, whole_at_end};
use crate::checker::lost_region::LostRegion;
use crate::checker::{self, liveness};
use crate::clients::addresses::NodeAddresses;
use crate::clients::client::Client;
use crate::clients::counters::ClientCounters;
use crate::clients::readback::read_back;
use crate::clients::region::RegionInUse;
use crate::clients::stall_probe;
use crate::clients::workload::Workload;
use crate::history::{History, Observation, Operation};
use crate::nodes::flags;
use crate::nodes::process::{Cluster, ClusterError, Plan};
use crate::report::progress::{Progress, say};
use crate::report::{Harm, PhoneFigures, RegionFigures, Report, Run, Sources};
use keys::SealKeys;
use loss::Stage;
use office::Office;
use proto::units::Clock;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Number of partitions of each region. Six nodes share one machine.
const PARTITIONS: u16 = 16;

/// The nodes of both regions, and the addresses that clients use.
struct Regions {
    first: Nemesis,
    second: Nemesis,
    /// The nodes of the region in use, by node index.
    addresses: NodeAddresses,
    keys: SealKeys,
}

impl Regions {
    /// Starts the nodes of both regions, and waits until they are ready.
    async fn start(
        settings: &Settings,
        flags: &[String],
        home: &Path,
        clock: &Arc<dyn Clock>,
    ) -> Result<Self, DemoError> {
        let keys = SealKeys::create(&settings.program, home, settings.wrong_seal_key).await?;
        let plan = |region: u64, keys: &[String]| {
            let own = ["--region".to_owned(), region.to_string()];
            Plan {
                program: settings.program.clone(),
                nodes: settings.nodes,
                directory: home.join(format!("region-{region}")),
                flags: [flags, keys, &own[..]].concat(),
                // Regions share the phones' copies, but do not trust each other's nodes.
                key: secret(settings.seed ^ region),
                edge: false,
            }
        };
        let failed = |error: ClusterError| Failure::from(error).with_logs(home, String::new());
        let first = Cluster::start(plan(1, &keys.first)).map_err(failed)?;
        let first = Nemesis::new(first, Arc::clone(clock));
        // The first region uses its ports when it is ready, so the second one gets others.
        ready(&first, home, clock).await?;
        let second = Cluster::start(plan(2, &keys.second));
        let second = Nemesis::new(second.map_err(failed)?, Arc::clone(clock));
        ready(&second, home, clock).await?;
        let addresses = first.addresses();
        let addresses = NodeAddresses::new(
            (0..addresses.node_count()).map(|node_index| addresses.at(node_index)).collect(),
        );
        Ok(Self { first, second, addresses, keys })
    }

    /// Returns when a node has ended without having been killed.
    async fn watch(&self) -> ClusterError {
        tokio::select! {
            ended = self.first.watch() => ended,
            ended = self.second.watch() => ended,
        }
    }

    fn tails(&self) -> String {
        self.first.tails() + &self.second.tails()
    }

    /// The names of the nodes of region 1 or 2, such as `2/n1`. Each region has its own `n1`.
    fn names(number: usize, region: &Nemesis) -> Vec<String> {
        (0..region.node_count())
            .map(|node_index| format!("{number}/{}", region.cluster().name(node_index)))
            .collect()
    }
}

/// Waits until the nodes of a region are ready.
async fn ready(region: &Nemesis, home: &Path, clock: &Arc<dyn Clock>) -> Result<(), DemoError> {
    let waited = async {
        let client = operator_of(region, clock)?;
        region.all_ready(&client).await?;
        Ok::<_, Failure>(())
    };
    waited.await.map_err(|failure| failure.with_logs(home, region.tails()))
}

/// Creates a client that only uses the nodes of this region. Nothing counts its requests.
fn operator_of(region: &Nemesis, clock: &Arc<dyn Clock>) -> Result<Client, Failure> {
    let counters = Arc::new(ClientCounters::new(region.node_count()));
    let client = Client::new(region.addresses(), counters, Arc::clone(clock));
    client.map_err(|error| Failure::Workload(error.into()))
}

/// Runs the city in two regions.
pub(super) async fn run(
    settings: Settings,
    clock: &Arc<dyn Clock>,
    page: Option<&Page>,
) -> Result<Finished, DemoError> {
    let mut home = Home::make("hansom-demo-")?;
    if settings.keep {
        home.keep();
    }
    let city = &settings.city;
    let split = city.busy_cells();
    let mut flags = flags::flags(&settings.habits, city.roads.assumption(), &split);
    flags.extend(["--partitions".to_owned(), PARTITIONS.to_string()]);
    if let Some(fault) = &settings.seeded_bug {
        flags.extend(["--seeded-bug".to_owned(), fault.clone()]);
    }
    say(&format!(
        "{}: {} requests, {} cars; starting two regions of {} nodes in {}",
        city.name,
        city.requests.len(),
        city.fleet.len(),
        settings.nodes,
        home.path.display()
    ));
    let started = Box::pin(Regions::start(&settings, &flags, &home.path, clock)).await;
    let regions = started.inspect_err(|_| home.keep())?;
    if let Some(page) = page {
        page.show(regions.addresses.clone());
    }
    let timeline =
        page.map_or_else(|| Timeline::new(Arc::clone(clock)), |page| Arc::clone(page.timeline()));
    let played = Box::pin(play(settings, &regions, clock, &timeline)).await;
    let page_opened = page.map(|_| timeline.was_open());
    let (report, town) = home.finish(played, || regions.tails(), page_opened)?;
    Ok(Finished { report, town, nemesis: regions.second, _home: home })
}

#[expect(clippy::too_many_lines, reason = "the script of a run, in the order of its steps")]
async fn play(
    settings: Settings,
    regions: &Regions,
    clock: &Arc<dyn Clock>,
    timeline: &Timeline,
) -> Result<(Report, Arc<History>, Town), Failure> {
    let Settings { city, habits, nodes, seed, crowd, seeded_bug, .. } = settings;
    let region = Arc::new(RegionInUse::new(crowd));
    let run = Run {
        city: city.name.clone(),
        seed,
        speed: habits.speed,
        nodes: 2 * nodes,
        fleet: city.fleet.len(),
        requests: city.requests.len(),
        ping_period_ms: millis(
            region.ping_period(habits.ping_period(city.fleet.len()), city.fleet.len()),
        ),
        assumption: city.roads.assumption(),
        split_cells: city.busy_cells().iter().map(ToString::to_string).collect(),
        seeded: seeded_bug,
    };
    let counters = Arc::new(ClientCounters::new(nodes));
    let history = Arc::new(History::begin(Arc::clone(clock)));
    let workload = Workload::new(
        regions.addresses.clone(),
        Arc::clone(&history),
        Arc::clone(&counters),
        Arc::clone(clock),
        habits,
        seed,
    )?
    .backing_up(true)
    .in_region(Arc::clone(&region));
    let client = workload.client().clone();
    let names = [Regions::names(1, &regions.first), Regions::names(2, &regions.second)];
    let text = format!(
        "{}, {} cars; region 1 serves, region 2 is ready to take over",
        run.city, run.fleet,
    );
    timeline.start(run.speed, &names, &text);
    say("the nodes of both regions are ready; registering drivers and riders in region 1");
    let mut office = Office::new(seed)?;
    let (known, people) = tokio::select! {
        both = async {
            let known = office.connect([&regions.addresses, &regions.second.addresses()]).await?;
            let people = workload.register(&city).await?;
            if !regions.keys.differ() {
                office.until_copied(&regions.second.addresses(), &people).await?;
                say("region 2 has got all of them from region 1");
            }
            Ok::<_, Failure>((known, people))
        } => both?,
        died = regions.watch() => return Err(died.into()),
    };
    let demand = Duration::from_secs_f64(city.last_request().0 as f64 / 1_000.0 / habits.speed);
    let references = city.references.clone();
    let town =
        Town { city: city.clone(), people: people.clone(), habits, seed, services: (None, None) };
    let limits = flags::limits(&habits, &city.roads);
    let open = workload.open(city, &people).await?;
    let riders = Some(run.requests as u64);
    let mut progress = Progress::new(riders, Arc::clone(&counters), client.clone(), nodes);
    say("riders start booking in region 1");
    let voice = progress.voice();
    let began = clock.mono();
    let stage = Stage {
        regions,
        region: &region,
        client: &client,
        counters: &counters,
        history: &history,
        voice: &voice,
        timeline,
        people: &people,
        demand,
        crowd,
    };
    // Riders book once, so nothing closes the city.
    let (_open, closing) = watch::channel(false);
    let (ended, loss) = tokio::select! {
        both = async { tokio::join!(open.run(closing), Box::pin(stage.lose(known, office))) } => {
            (both.0, both.1?)
        }
        died = regions.watch() => return Err(died.into()),
        never = stall_probe::watch(&client, &history) => match never {},
        never = progress.show() => match never {},
        never = timeline.follow(&counters, riders) => match never {},
    };
    timeline.progress(&counters, riders);
    progress.clear();
    say("all riders are done; reading all records back from region 2");
    let seen = history.read();
    let operator = operator_of(&regions.second, clock)?;
    let (whole, at_end) = tokio::select! {
        both = async {
            let whole = whole_at_end(&regions.second, &operator).await;
            (whole, read_back(&operator, &seen, seed).await)
        } => both,
        died = regions.watch() => return Err(died.into()),
    };
    let node_counters = regions.first.counters(&operator, nodes).await;
    let lost = LostRegion::of(&seen, &at_end);
    let mut violations = checker::check(&lost.kept, &at_end);
    violations.extend(lost.check());
    let mut excluded = liveness::overloads(&seen);
    excluded.push(history.ms(loss.lost)..u64::MAX);
    let (coverage, not_offered) = liveness::check(&seen, &at_end, &limits, excluded);
    violations.extend(not_offered);
    let times = (loss.lost.since(began), history.ms(loss.taken));
    let figures = RegionFigures::of(&seen, &lost, &violations, times);
    let unreadable = node_counters.labelled("hansom_drill_trips_total", "result", "unreadable");
    let drill_unreadable = unreadable.unwrap_or_default();
    let figures = RegionFigures { drill: loss.drill, drill_unreadable, ..figures };
    let requests = lost.kept.iter().filter(|one| is_booking(one)).count();
    let report = Report::of(Sources {
        run: Run { requests, ..run },
        ended,
        harm: Harm { region_lost: true, whole: Some(whole), ..Harm::default() },
        habits,
        counters: &counters,
        seen: &lost.kept,
        at_end: &at_end,
        node_counters: &node_counters,
        references,
        violations,
    });
    let phones = Some(PhoneFigures::of(&seen));
    Ok((
        Report { liveness: Some(coverage), phones, regions: Some(figures), ..report },
        history,
        town,
    ))
}

/// Whether a rider has booked, or tried in vain.
fn is_booking(seen: &Observation) -> bool {
    matches!(seen.operation, Operation::BookingAcked { .. } | Operation::BookingUnsettled { .. })
}
