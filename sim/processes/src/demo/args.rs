//! The flags of `hansom demo`, and the settings that they produce.

use super::machine::Capacity;
use super::page::PageAddress;
use super::regions::crowd;
use super::schedule::{PlannedFaults, WIPE_NODES_MIN};
use super::{DemoError, Settings, SteadyLoad, baltimore, osm};
use crate::report::progress::print_status;
use indicatif::ProgressBar;
use rand::SeedableRng;
use rand::rngs::ChaCha8Rng;
use roads::{Map, Roads, demand};
use sim_harness::city::clock::CityMs;
use sim_harness::city::synthetic::{self, TownSpec};
use sim_harness::city::travel::Routes;
use sim_harness::city::{City, Request};
use sim_harness::clients::constant_load::ConstantLoad;
use sim_harness::clients::context::Habits;
use sim_harness::random::SeededRng;
use sim_harness::rounding::saturating_round;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Run simulated riders and drivers against real nodes, kill some, and check the result.
///
/// Without flags, it needs no files and takes about a minute, or longer on a slow machine. Three
/// nodes dispatch taxis on the streets of Baltimore (map data © OpenStreetMap contributors). One
/// node is killed and restarted, and one loses its disk and is replaced. The demo prints the
/// address of a page that shows the run in a browser. In a terminal, it waits 20 s after the report
/// for you to ask it to stay. The exit status is 0 if no check failed and every partition has all
/// its replicas at the end. It is 1 if a check or the run failed, and 2 if a flag or a file is
/// wrong.
///
/// The demo sizes the town for this machine: 400 short rides at speed 20. A slower machine gets
/// fewer, down to 50, and then a lower speed. The run fails if it serves under 95 % of the riders.
/// With flags that set load, speed, data or faults, it only reports that share. With --speed,
/// --seconds, --bookings or --fleet-size, the town has the same size on any machine.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = LONG_HELP)]
pub struct Args {
    /// Number of node processes.
    #[arg(long, default_value_t = NODES, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=9))]
    pub nodes: u16,

    /// Seed of all random choices: the town, samples, clients, and which nodes are killed.
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub seed: u64,

    /// City seconds in a wall second. Also shortens policy durations (offers, bookings, the riders'
    /// maximum wait, claim window, ping interval), but no protocol timer. [default: 4 to 40,
    /// chosen for this machine]
    #[arg(long, value_name = "X")]
    pub speed: Option<f64>,

    /// Stop new bookings after this many seconds of wall time. Current rides are completed.
    /// [default: 600 seconds of city time in a town sized for this machine, 1000 in other
    /// towns, all demand for files]
    #[arg(long, value_name = "SECONDS")]
    pub seconds: Option<u64>,

    /// Number of bookings [default: 50 to 400 in a town sized for this machine, 400 in other
    /// towns]. With files, a random sample of this size.
    #[arg(long, value_name = "N")]
    pub bookings: Option<usize>,

    /// Number of cars [default: 40 to 320 in a town sized for this machine, 240 in other
    /// towns]. With files, a random sample of this size.
    #[arg(long, value_name = "N")]
    pub fleet_size: Option<usize>,

    /// Open the city of an OpenStreetMap extract (.osm.pbf, .osm, .osm.gz) to visitors, until
    /// Ctrl-C. Simulated cars drive on its streets in real time, and serve the rides that you book
    /// at the desk or on the rider's page. Nothing is checked, and only you kill nodes.
    #[arg(long, value_name = "FILE", help_heading = "City from files", conflicts_with_all = [
        "data", "demand", "fleet", "network", "roads", "seconds", "bookings", "kills",
        "kill_all", "regions", "riders", "operations", "no_page", "sink", "details", "json",
    ])]
    pub osm: Option<PathBuf>,

    /// Read demand, fleet, network and reference results from a directory with the layout below.
    #[arg(long, value_name = "DIR", help_heading = "City from files")]
    pub data: Option<PathBuf>,

    /// File of ride requests with times and places, .csv or .csv.gz.
    #[arg(long, value_name = "FILE", help_heading = "City from files")]
    pub demand: Option<PathBuf>,

    /// File of the cars' first positions. Without it, --fleet-size cars start at random pickups.
    #[arg(long, value_name = "FILE", help_heading = "City from files")]
    pub fleet: Option<PathBuf>,

    /// File of the roads (edges) for cars and for the nodes' estimates. Without it and --roads,
    /// both use straight lines, at 16 km/h with a detour factor.
    #[arg(long, value_name = "FILE", help_heading = "City from files")]
    pub network: Option<PathBuf>,

    /// File of the junctions (nodes) of the roads [default: nodes.csv(.gz) beside --network]
    #[arg(long, value_name = "FILE", help_heading = "City from files", requires = "network")]
    pub network_nodes: Option<PathBuf>,

    /// Use the roads of a file made by `hansom roads build`, with turns and restrictions. Without
    /// FILE, use an invented grid of streets. Without --demand, riders are invented on these
    /// streets.
    #[arg(long, value_name = "FILE", conflicts_with = "network", help_heading = "City from files")]
    pub roads: Option<Option<PathBuf>>,

    /// How long a rider waits for a driver to be found, in seconds of city time. [default: 900 in
    /// a town sized for this machine, else 300]
    #[arg(long, value_name = "SECONDS")]
    pub patience_s: Option<u64>,

    /// Probability that a driver accepts an offer, from 0 to 1.
    #[arg(long, default_value_t = 1.0, value_name = "SHARE")]
    pub acceptance: f64,

    /// Percent of riders who share a car [default: 30; 0 with --data or --regions].
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(..=100))]
    pub share_pct: Option<u8>,

    /// Do not kill nodes, and do not delete disks.
    #[arg(long, conflicts_with_all = ["kills", "kill_all"], help_heading = "Faults")]
    pub no_kill: bool,

    /// Do not delete disks. Otherwise, with three nodes or more, one node loses its disk late in
    /// the run: it is killed, its data is deleted, and a node with a new number replaces it.
    #[arg(long, help_heading = "Faults")]
    pub no_wipe: bool,

    /// Instead, kill N nodes with SIGKILL one after the other, and measure how long their
    /// partitions do not serve. Each is restarted on its disk after 0 to 10 s. The next kill waits
    /// until every partition has all its replicas. Uses a constant load, see --riders, and takes as
    /// long as needed.
    #[arg(long, value_name = "N", conflicts_with_all = ["seconds", "bookings", "data", "demand"], help_heading = "Faults")]
    pub kills: Option<u32>,

    /// At the end, kill all nodes at once, restart them, and measure the time until every partition
    /// responds.
    #[arg(long, help_heading = "Faults")]
    pub kill_all: bool,

    /// Run two regions: clusters of their own, of which the first copies its people to the second.
    /// After half of the bookings, the first one loses all nodes and disks. The second one gets the
    /// trips from the drivers' phones, and the rides go on.
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=2), help_heading = "Faults")]
    pub regions: u16,

    /// With --regions 2, let N trips wait until the first region is lost, so that all of them are
    /// under way then.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=20_000), conflicts_with_all = ["seconds", "bookings", "fleet_size", "data", "demand", "roads"], help_heading = "Faults")]
    pub under_way: Option<u16>,

    /// With --regions 2, start the second region with a wrong seal key. The drill finds that it
    /// cannot read the phones' copies, and it gets the right key before the first region is lost.
    #[arg(long, conflicts_with = "under_way", help_heading = "Faults")]
    pub wrong_seal_key: bool,

    /// Use a constant load: N riders who book again as soon as their last ride is over, instead of
    /// once. Lasts for --seconds, or as long as --kills takes. [default: 300 with --kills, and as
    /// many cars]
    #[arg(long, value_name = "N", conflicts_with_all = ["bookings", "data", "demand"], help_heading = "Steady load")]
    pub riders: Option<usize>,

    /// Requests a second of all clients together, under a constant load. Riders poll their bookings
    /// as often as needed for this. Positions on WebSockets do not count. [default: 500]
    #[arg(long, value_name = "N", conflicts_with_all = ["bookings", "data", "demand"], help_heading = "Steady load")]
    pub operations: Option<u32>,

    /// Address of the page that shows the run in a browser. It must be on this machine, because
    /// the page needs no password. [default: 127.0.0.1:8000, or a free port]
    #[arg(long, value_name = "ADDR", help_heading = "Page")]
    pub page: Option<SocketAddr>,

    /// Do not serve the page.
    #[arg(long, conflicts_with = "page", help_heading = "Page")]
    pub no_page: bool,

    /// Keep the nodes and the page after the report, until Ctrl-C. All drivers and some riders
    /// continue, and you can book a ride and kill nodes yourself.
    #[arg(long, conflicts_with = "no_page", help_heading = "Page")]
    pub stay: bool,

    /// Serve the page's files from this directory, such as ./web, instead of those in the binary.
    /// An edit then shows after a reload, without a build.
    #[arg(long, value_name = "DIR", conflicts_with = "no_page", help_heading = "Page")]
    pub console_dir: Option<PathBuf>,

    /// Also send the events of the city to a NATS server with JetStream, as in
    /// nats://127.0.0.1:4222, and check what arrives there. The stream HANSOM_DEMO is replaced.
    #[arg(long, value_name = "URL")]
    pub sink: Option<String>,

    /// Print all figures of the run instead of its summary: latencies, forwards between nodes, and
    /// the counters of dispatch.
    #[arg(long)]
    pub details: bool,

    /// Write the report as JSON to this file. With `-`, write it to stdout, and the table to
    /// stderr.
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,

    /// Keep data, logs and history. After a run that is not green they are always kept.
    #[arg(long)]
    pub keep: bool,

    /// The binary to start [default: this one]
    #[arg(long, value_name = "PATH", hide = true)]
    pub hansom: Option<PathBuf>,

    /// Enable a seeded bug in the nodes. The checks must detect it.
    #[cfg(feature = "seeded-bugs")]
    #[arg(long, value_name = "FAULT")]
    pub seeded_bug: Option<String>,
}

const LONG_HELP: &str = "\
Layout of the files (each .csv or .csv.gz; columns by name, in any order, others ignored):
  demand     pickup_time (2013-11-18 16:00:00, or seconds), and for pickup and dropoff each
             pickup_node_lat, pickup_node_lon or else pickup_lat, pickup_lon
  fleet      node_lat, node_lon or else lat, lon
  nodes      node (from 0), lat, lon
  edges      from, to, length_km, travel_time_s; directed
  reference  fleet, policy, rate, wait_mean, wait_p95

In a --data directory they are called
  requests_full_hour, taxis_full_hour, nodes, edges_16h_17h, our_python_baselines (may be missing)
and --demand, --fleet, --network or --roads replace one of them.

Time: policy durations are in city time, and nodes get them divided by --speed: offers, bookings,
attempts, claim windows and the pickup cap. The speed of cars is multiplied instead. Not scaled are
a claim's reservation, the maximum age of a position, the second after which a booking without a
driver searches again, round trips and disks. At speed 30, a decision of 100 ms costs a rider 3 s of
city time.

Examples:
  hansom demo
  hansom demo --stay
  hansom demo --osm helsinki.osm.pbf
  hansom demo --stay --console-dir web
  hansom demo --details
  hansom demo --sink nats://127.0.0.1:4222
  hansom demo --seed 7 --json -
  hansom demo --data ./nyc_hour_20131118 --fleet-size 4500 --speed 30
  hansom demo --roads --fleet-size 120
  hansom demo --roads porto.roads --fleet-size 300 --bookings 900
  hansom demo --nodes 5 --kills 30 --kill-all
  hansom demo --riders 300 --operations 500 --seconds 60 --no-kill
  hansom demo --regions 2
  hansom demo --regions 2 --wrong-seal-key
  hansom demo --regions 2 --under-way 10000 --no-page
";

/// The default of --nodes.
const NODES: u16 = 3;
/// The share of riders that a run must serve if no flag sets load, speed, data or faults.
const SERVED_MIN: f64 = 0.95;
/// How long riders of a town that is sized for the machine wait for a driver. A failover does not
/// get faster with the city: at speed 20, one of 5 s costs a rider 100 s, and they may meet both.
const SIZED_PATIENCE_MS: u64 = 900_000;
/// How long they take to get in, and to get out.
const SIZED_BOARDING_MS: u64 = 15_000;
/// Their pause between two polls during a ride. The run lasts until the last one has seen its end.
const SIZED_RIDING_POLL: Duration = Duration::from_secs(3);
/// The defaults of other towns. At speed 40 this is half a minute of bookings, and twenty
/// seconds until the last ride ends. At the peak, three of four cars are busy.
const TOWN_BOOKINGS: usize = 400;
const TOWN_FLEET: usize = 240;
const TOWN_BOOKING_WINDOW: CityMs = CityMs(1_000_000);
/// How long a car waits at each end of a ride while a visitor watches in real time.
const VISITOR_BOARDING_MS: u64 = 8_000;
/// The defaults of a constant load.
const STEADY_SECONDS: u64 = 25;
const STEADY_RIDERS: usize = 300;
const STEADY_OPERATIONS: u32 = 500;
/// Number of requests that the riders of a constant load use in turn. Most runs need fewer, and
/// requests may be repeated.
const STEADY_REQUESTS: usize = 20_000;
/// Number of junctions along each side of the invented streets, 200 m apart: a town of 6 km.
const JUNCTIONS_PER_SIDE: u32 = 30;
/// Straight-line driving for files without a network: the median of an afternoon in Manhattan.
const STRAIGHT_LINE_MODEL: (f64, f64) = (16.0 / 3.6, 1.4);

impl Args {
    /// Checks the flags, and creates the city. Starts nothing.
    pub(super) fn check(mut self, capacity: Capacity) -> Result<Settings, DemoError> {
        let served_min = self.served_min();
        let sized = self.is_auto_sized().then(|| capacity.size_town(self.seed));
        if self.speed.is_none() && self.osm.is_none() {
            self.speed = Some(sized.map_or_else(|| capacity.speed(), |(_, speed)| speed));
        }
        let usage = |sentence: &str| Err(DemoError::Usage(sentence.into()));
        if !(0.1..=1000.0).contains(&self.speed()) {
            return usage("--speed must be 0.1 to 1000");
        }
        if !(0.0..=1.0).contains(&self.acceptance) {
            return usage("--acceptance must be 0 to 1");
        }
        if self.patience_s.is_some_and(|seconds| !(1..=86_400).contains(&seconds)) {
            return usage("--patience-s must be 1 to 86400");
        }
        if self.bookings == Some(0) || self.fleet_size == Some(0) || self.seconds == Some(0) {
            return usage("--bookings, --fleet-size and --seconds must be 1 or more");
        }
        if self.riders == Some(0) || self.operations == Some(0) || self.kills == Some(0) {
            return usage("--riders, --operations and --kills must be 1 or more");
        }
        if self.kills.is_some() && usize::from(self.nodes) < WIPE_NODES_MIN {
            return usage("--kills needs --nodes 3 or more: with fewer nodes, none can take over");
        }
        let has_two_regions = self.regions == 2;
        if self.under_way.is_some() && !has_two_regions {
            return usage("--under-way needs --regions 2");
        }
        if self.wrong_seal_key && !has_two_regions {
            return usage("--wrong-seal-key needs --regions 2");
        }
        let differs = self.kill_all || self.sink.is_some();
        if has_two_regions && (differs || self.steady().is_some()) {
            return usage(
                "--regions 2 does not go with --kills, --kill-all, --riders, --operations \
                 and --sink",
            );
        }
        if self.page.is_some_and(|page| !page.ip().is_loopback()) {
            return usage(
                "--page must be an address of this machine, such as 127.0.0.1:9000; to see the page \
                 from another one, forward its port: ssh -L 8000:localhost:8000 HOST",
            );
        }
        if self.console_dir.as_ref().is_some_and(|dir| !dir.join("index.html").is_file()) {
            return usage("--console-dir must contain index.html, as ./web does");
        }
        let planned_faults = self.planned_faults();
        let steady = self.steady();

        let city = match sized {
            Some((plan, _)) => baltimore::city(plan, baltimore::build_roads()?),
            None => self.city()?,
        };
        if city.requests.is_empty() || city.fleet.is_empty() {
            return usage("the city has no requests or no cars");
        }
        let program = match self.hansom.clone() {
            Some(program) => program,
            None => std::env::current_exe().map_err(|source| DemoError::System {
                what: "find this program's own file".into(),
                source,
            })?,
        };
        let sink = self.sink.as_deref().map(|url| url.strip_prefix("nats://").ok_or(url));
        let sink = sink.transpose().map_err(|url| {
            DemoError::Usage(format!("--sink must be as in nats://127.0.0.1:4222, not {url}"))
        })?;
        Ok(Settings {
            sink: sink.map(|at| if at.contains(':') { at.into() } else { format!("{at}:4222") }),
            city,
            is_baltimore: self.is_baltimore(),
            is_osm: self.osm.is_some(),
            provider: None,
            centre: None,
            habits: self.habits(sized.is_some()),
            served_min,
            nodes: usize::from(self.nodes),
            seed: self.seed,
            planned_faults,
            steady,
            keep: self.keep,
            details: self.details,
            page: self.page(),
            console_dir: self.console_dir,
            stays: self.stay,
            json: self.json,
            program,
            #[cfg(feature = "seeded-bugs")]
            seeded_bug: self.seeded_bug,
            #[cfg(not(feature = "seeded-bugs"))]
            seeded_bug: None,
            two_regions: has_two_regions,
            wrong_seal_key: self.wrong_seal_key,
            crowd: self.under_way.map_or(0, usize::from),
        })
    }

    /// Whether the demo chooses both the size and the speed of its town.
    fn is_auto_sized(&self) -> bool {
        self.is_baltimore()
            && self.speed.is_none()
            && self.seconds.is_none()
            && self.bookings.is_none()
            && self.fleet_size.is_none()
            && self.fleet.is_none()
            && self.network.is_none()
    }

    /// Returns the share of riders that the run must serve. `None` if it only reports that share.
    fn served_min(&self) -> Option<f64> {
        (self.is_auto_sized() && !self.sets_habits_or_faults()).then_some(SERVED_MIN)
    }

    /// Whether a flag changes how people behave, or what happens to the nodes.
    fn sets_habits_or_faults(&self) -> bool {
        self.patience_s.is_some()
            || self.share_pct.is_some()
            || self.acceptance < 1.0
            || self.nodes != NODES
            || self.no_kill
            || self.no_wipe
            || self.kill_all
    }

    fn habits(&self, is_sized: bool) -> Habits {
        let mut habits = Habits::usual(self.speed());
        if is_sized {
            habits.patience_ms = SIZED_PATIENCE_MS;
            habits.boarding_ms = SIZED_BOARDING_MS;
            habits.riding_poll = SIZED_RIDING_POLL;
        }
        if let Some(seconds) = self.patience_s {
            habits.patience_ms = seconds * 1000;
        }
        if self.under_way.is_some() {
            habits.patience_ms = habits.patience_ms.max(crowd::RIDER_PATIENCE_MIN_MS);
        }
        habits.acceptance = self.acceptance;
        if self.osm.is_some() {
            habits.boarding_ms = VISITOR_BOARDING_MS;
        }
        // The published results that these runs are compared with have no shared rides.
        let is_compared = self.data.is_some() || self.regions > 1;
        habits.sharing =
            f64::from(self.share_pct.unwrap_or(if is_compared { 0 } else { 30 })) / 100.0;
        habits
    }

    /// Returns where the page is served.
    fn page(&self) -> Option<PageAddress> {
        (!self.no_page).then(|| self.page.map_or(PageAddress::Usual, PageAddress::At))
    }

    fn planned_faults(&self) -> PlannedFaults {
        let kills = self.kills.unwrap_or(0);
        let kill = !self.no_kill && self.osm.is_none() && kills == 0;
        let wipe = kill && !self.no_wipe && usize::from(self.nodes) >= WIPE_NODES_MIN;
        PlannedFaults { kill, wipe, kills, kill_all: self.kill_all }
    }

    fn steady(&self) -> Option<SteadyLoad> {
        let wanted = self.kills.is_some() || self.riders.is_some() || self.operations.is_some();
        let operations = f64::from(self.operations.unwrap_or(STEADY_OPERATIONS));
        wanted.then(|| SteadyLoad {
            load: ConstantLoad { riders: self.riders.unwrap_or(STEADY_RIDERS), operations },
            duration: Duration::from_secs(self.seconds.unwrap_or(STEADY_SECONDS)),
        })
    }

    /// The speed that was set or chosen. A city for visitors runs in real time.
    fn speed(&self) -> f64 {
        self.speed.unwrap_or(1.0)
    }

    /// Whether the run is in Baltimore. Runs with published results keep their invented town.
    fn is_baltimore(&self) -> bool {
        let from_files = self.data.is_some()
            || self.demand.is_some()
            || self.roads.is_some()
            || self.osm.is_some();
        !from_files && self.steady().is_none() && self.regions == 1
    }

    fn city(&self) -> Result<City, DemoError> {
        if let Some(extract) = &self.osm {
            return osm::build_city(extract, self.fleet_size, self.seed);
        }
        if let Some(trips) = self.under_way {
            return Ok(crowd::city(self.seed, trips.into(), self.speed()));
        }
        let from_files = self.data.is_some() || self.demand.is_some();
        if !from_files {
            if self.fleet.is_some() || self.network.is_some() {
                return Err(DemoError::Usage(
                    "--fleet and --network need --demand or --data: the demo's town has both"
                        .into(),
                ));
            }
            let streets = self.open_roads()?;
            return Ok(match streets {
                Some(roads) => synthetic::on_streets(self.plan(), roads),
                None if self.is_baltimore() => {
                    baltimore::city(self.plan(), baltimore::build_roads()?)
                }
                None => synthetic::town(self.plan()),
            });
        }
        let mut city = self.city_of_files()?;
        if let Some(seconds) = self.seconds {
            city.close_at(CityMs(self.city_ms(seconds)));
        }
        city.sample(self.fleet_size, self.bookings, self.seed);
        Ok(city)
    }

    fn city_ms(&self, wall_s: u64) -> u64 {
        saturating_round(wall_s as f64 * 1000.0 * self.speed())
    }

    /// Opens or creates the roads of --roads.
    fn open_roads(&self) -> Result<Option<Roads>, DemoError> {
        let settings = roads::Settings::default();
        Ok(match &self.roads {
            None => None,
            Some(Some(file)) => Some(Roads::open(file, &settings)?),
            Some(None) => {
                let map =
                    Map::invented(JUNCTIONS_PER_SIDE, &mut ChaCha8Rng::seed_from_u64(self.seed));
                Some(Roads::of_map(&map, &settings)?)
            }
        })
    }

    fn plan(&self) -> TownSpec {
        let steady = self.steady();
        let usual = steady.map_or(TOWN_FLEET, |open| open.load.riders);
        let requests = if steady.is_some() { STEADY_REQUESTS } else { TOWN_BOOKINGS };
        TownSpec {
            seed: self.seed,
            fleet: self.fleet_size.unwrap_or(usual),
            bookings: self.bookings.unwrap_or(requests),
            window: self.seconds.map_or(TOWN_BOOKING_WINDOW, |wall_s| CityMs(self.city_ms(wall_s))),
        }
    }

    fn city_of_files(&self) -> Result<City, DemoError> {
        let in_data = |name: &str| self.data.as_deref().map(|directory| csv_path(directory, name));
        let demand_file = self.demand.clone().or_else(|| in_data("requests_full_hour"));
        let Some(demand_file) = demand_file else {
            return Err(DemoError::Usage("the demand is missing: set --demand or --data".into()));
        };
        let mut requests: Vec<Request> =
            demand::read_rides(&demand_file)?.into_iter().map(Request::from).collect();
        let mut fleet = match self.fleet.clone().or_else(|| in_data("taxis_full_hour")) {
            Some(file) => demand::read_stands(&file)?,
            None => self.cars_at_pickups(&requests)?,
        };
        let network = self.network.clone().or_else(|| in_data("edges_16h_17h"));
        let roads = match (self.open_roads()?, network) {
            (Some(roads), _) => Routes::streets(roads),
            (None, Some(edges)) => {
                let map = Map::read(&self.junctions(&edges), &edges, &ProgressBar::hidden())?;
                Routes::streets(Roads::of_map(&map, &roads::Settings::default())?)
            }
            (None, None) => Routes::straight(STRAIGHT_LINE_MODEL.0, STRAIGHT_LINE_MODEL.1),
        };
        let all = (requests.len(), fleet.len());
        requests.retain(|it| is_near(&roads, it.pickup) && is_near(&roads, it.dropoff));
        fleet.retain(|place| is_near(&roads, *place));
        let left_out = (all.0 - requests.len(), all.1 - fleet.len());
        if requests.is_empty() || fleet.is_empty() {
            let none = "no ride or no car of the files is near the streets; use files of one city";
            return Err(DemoError::Usage(none.into()));
        }
        if left_out != (0, 0) {
            let (rides, cars) = left_out;
            print_status(&format!("ignored, too far from the streets: {rides} rides, {cars} cars"));
        }
        let references = in_data("our_python_baselines").filter(|file| file.is_file());
        let references =
            references.map_or(Ok(Vec::new()), |file| demand::read_published_results(&file))?;
        let name = demand_file.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Ok(City { name, requests, fleet, roads, references })
    }

    /// The file of junctions: the given one, or the one beside the edges.
    fn junctions(&self, edges: &Path) -> PathBuf {
        self.network_nodes
            .clone()
            .unwrap_or_else(|| csv_path(edges.parent().unwrap_or(Path::new("")), "nodes"))
    }

    fn cars_at_pickups(&self, requests: &[Request]) -> Result<Vec<proto::units::Point>, DemoError> {
        let Some(cars) = self.fleet_size else {
            return Err(DemoError::Usage(
                "the cars are missing: set --fleet, or --fleet-size to start them at pickups"
                    .into(),
            ));
        };
        let mut rng = SeededRng::of(self.seed, "cars at pickups");
        Ok((0..cars).map(|_| requests[rng.below(requests.len())].pickup).collect())
    }
}

/// Whether a place can be reached by car. The coordinates 0,0 stand for an unknown place.
fn is_near(roads: &Routes, place: proto::Point) -> bool {
    place.to_e7() != (0, 0) && roads.roads().is_none_or(|streets| streets.snap(place).is_ok())
}

/// Returns the path of `name` in `directory`, with or without .gz, whichever exists. If neither
/// does, the one with .gz.
fn csv_path(directory: &Path, name: &str) -> PathBuf {
    let plain = directory.join(format!("{name}.csv"));
    if plain.is_file() { plain } else { directory.join(format!("{name}.csv.gz")) }
}

#[cfg(test)]
mod tests;
