//! `hansom bench nearby`: how many searches a second nodes serve, first without other load, and
//! then at a fixed rate while positions arrive. Also compares the responses with a search over all
//! cars. On request, it measures searches and prices of rides as HTTP requests.

mod calls;
mod oracle;

use super::BenchError;
use super::cluster::BenchCluster;
use super::connection::{Pacing, Phase, Protocol};
use super::edge::{self, parse_frame, protocol_error, read_response};
use super::load::{
    FLUSH_BYTES, PingProtocol, ResourceUsage, RunningLoad, measure_usage, next_frame_number,
};
use super::output::{Measurements, table};
use super::series::{Sample, Series, latencies_ms};
use super::traffic::{Area, CITY, Car, CarGroup};
use super::verify::{Verification, nearby_query, verify};
use crate::stats::Distribution;
use oracle::{SearchResponse, count_mismatches};
use proto::edge::{Found, Kind};
use proto::units::Clock;
use proto::{DriverId, Point};
use serde::{Deserialize, Serialize};
use sim_harness::random::SeededRng;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// The flags of `hansom bench nearby`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
Examples:
  hansom bench nearby
  hansom bench nearby --nodes 3 --seconds 30
  hansom bench nearby --quotes")]
pub struct NearbyArgs {
    /// Number of registered drivers on duty.
    #[arg(long, default_value = "100000", value_name = "N", value_parser = super::ingest::parse_driver_count)]
    pub drivers: usize,
    /// Number of connections that search, spread over the nodes.
    #[arg(long, default_value_t = 8, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1_024))]
    pub connections: u16,
    /// Searches in flight on each connection.
    #[arg(long, default_value_t = 16, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=4_096))]
    pub window: u16,
    /// Maximum number of drivers that a search returns.
    #[arg(long, default_value_t = 20, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=200))]
    pub nearest: u16,
    /// Radius of a search, in metres.
    #[arg(long, default_value_t = 5_000, value_name = "M", value_parser = clap::value_parser!(u32).range(1..=50_000))]
    pub radius_m: u32,
    /// Number of nodes.
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=7))]
    pub nodes: u8,
    /// Duration of each row's measurement, in seconds.
    #[arg(long, default_value_t = 10, value_name = "S", value_parser = clap::value_parser!(u64).range(1..=3_600))]
    pub seconds: u64,
    /// Searches a second in the row with pings.
    #[arg(long, default_value_t = 10_000, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub mixed_searches: u32,
    /// Pings a second in the row with pings.
    #[arg(long, default_value_t = 200_000, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub mixed_pings: u32,
    /// Also measure `GET /v1/nearby` and `POST /v1/quotes`, with one request at a time on each
    /// connection, and a search for people among the drivers.
    #[arg(long)]
    pub quotes: bool,
    /// Further flags for the nodes, as one text.
    #[arg(long, default_value = "", value_name = "FLAGS", allow_hyphen_values = true)]
    pub node_flags: String,
}

/// Number of connections with pings, pings in a frame, and frames in flight.
const PING_CONNECTIONS: usize = 4;
const BATCH: usize = 64;
const PING_WINDOW: usize = 32;
/// Interval between two pings of a parked car, in seconds. It is short enough that searches find
/// the car.
const PARKED_PING_INTERVAL_S: f64 = 10.0;
/// Warm-up before each measurement.
const WARM_UP: Duration = Duration::from_secs(2);
/// Number of responses on each connection that are compared with a search over all cars.
const VERIFIED_RESPONSES: usize = 50;

/// One measurement.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Row {
    /// The kind of load.
    pub what: String,
    /// Searches served a second.
    pub per_s: f64,
    /// Median time until a search got a response, in milliseconds.
    pub p50_ms: f64,
    /// The 95th percentile of the same.
    pub p95_ms: f64,
    /// The 99th percentile of the response time, in milliseconds.
    pub p99_ms: f64,
    /// Pings applied a second during the measurement.
    pub pings_per_s: f64,
    /// CPU time of the nodes for each search, in microseconds. It contains the cost of the pings.
    pub cpu_us_server: f64,
    /// Average number of drivers in a response.
    pub found: f64,
    /// Incomplete responses, because some owner did not respond.
    pub partial: u64,
    /// Responses that were compared with a search over all cars.
    pub compared: usize,
    /// Wrong responses among them.
    pub wrong: usize,
}

/// The results of a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Report {
    /// The area of the cars.
    pub city: String,
    /// Number of nodes.
    pub nodes: u8,
    /// Number of drivers.
    pub drivers: usize,
    /// Maximum number of drivers that a search returns.
    pub nearest: u16,
    /// Radius of a search, in metres.
    pub radius_m: u32,
    /// Whether all drivers were found before the first measurement.
    pub before: Verification,
    /// The measurements.
    pub rows: Vec<Row>,
}

impl Report {
    /// Returns the report as text.
    pub fn table(&self) -> String {
        let header = [
            "",
            "searches/s",
            "p50 ms",
            "p95 ms",
            "p99 ms",
            "pings/s",
            "server CPU us",
            "found",
            "partial",
            "compared, wrong",
        ];
        let rows = self.rows.iter().map(|row| {
            [
                row.what.clone(),
                format!("{:.0}", row.per_s),
                format!("{:.2}", row.p50_ms),
                format!("{:.2}", row.p95_ms),
                format!("{:.2}", row.p99_ms),
                format!("{:.0}", row.pings_per_s),
                format!("{:.1}", row.cpu_us_server),
                format!("{:.1}", row.found),
                row.partial.to_string(),
                format!("{}, {}", row.compared, row.wrong),
            ]
        });
        let Self { city, nodes, drivers, nearest, radius_m, before, .. } = self;
        format!(
            "{city}; {nodes} node(s), {drivers} drivers ({} not found before); nearest {nearest} \
             within {radius_m} m, at uniform random points\n{}{}",
            before.misplaced,
            table(header, rows),
            calls::comparison_line(&self.rows)
        )
    }
}

/// Searches at random points.
struct SearchProtocol {
    rng: SeededRng,
    area: Area,
    nearest: u16,
    radius_m: u32,
    number: u32,
    /// The centres of the searches in flight, in order.
    centers: VecDeque<Point>,
    found: u64,
    responses: u64,
    partial: u64,
    kept: Vec<SearchResponse>,
}

impl Protocol for SearchProtocol {
    fn request(&mut self, to: &mut Vec<u8>) -> bool {
        let (lat, lng) = self.area.random_point(&mut self.rng);
        let Ok(center) = Point::from_e7(lat, lng) else { return false };
        self.number = next_frame_number(self.number);
        nearby_query(center, self.radius_m, self.nearest).put(self.number, to);
        self.centers.push_back(center);
        true
    }
    fn handle_response(
        &mut self,
        received: &[u8],
        counts: bool,
    ) -> Result<Option<(usize, u32)>, BenchError> {
        let Some(frame) = parse_frame(received)? else { return Ok(None) };
        let (_, body) = read_response(&frame, Kind::Found)?;
        let Found { partial, drivers } = Found::get(body).map_err(protocol_error)?;
        let center = self.centers.pop_front();
        if counts {
            self.responses += 1;
            self.found += drivers.len() as u64;
            self.partial += u64::from(partial);
            if let Some(center) =
                center.filter(|_| !partial && self.kept.len() < VERIFIED_RESPONSES)
            {
                self.kept.push(SearchResponse { center, drivers });
            }
        }
        Ok(Some((frame.size(), 1)))
    }
}

struct NearbyBench<'a> {
    args: &'a NearbyArgs,
    stage: &'a BenchCluster,
    clock: &'a Arc<dyn Clock>,
    car_groups: Vec<CarGroup>,
    series: Vec<Series>,
}

/// Runs the benchmark `runs` times.
pub async fn run(
    args: &NearbyArgs,
    runs: u32,
    clock: Arc<dyn Clock>,
) -> Result<Measurements<Report>, BenchError> {
    let flags = args.node_flags.split_whitespace().map(str::to_owned).collect();
    let stage = BenchCluster::start(usize::from(args.nodes), flags, Arc::clone(&clock)).await?;
    let drivers: Vec<DriverId> = stage.register(args.drivers).await?;
    let car_groups = CarGroup::spread(&drivers, PING_CONNECTIONS.min(drivers.len()), 0, 1);
    let mut bench =
        NearbyBench { args, stage: &stage, clock: &clock, car_groups, series: Vec::new() };
    let mut reports = Vec::new();
    for run in 1..=runs {
        bench.series.clear();
        let measured = bench.report(run).await;
        reports.push(measured.map_err(|error| stage.with_logs(error))?);
    }
    Ok(Measurements { bench: "nearby", runs: reports, series: bench.series })
}

impl NearbyBench<'_> {
    async fn report(&mut self, run: u32) -> Result<Report, BenchError> {
        let before = self.park_cars().await?;
        let alone = self.measure_row(run, None).await?;
        let mixed = self.measure_row(run, Some(self.args.mixed_searches)).await?;
        let &NearbyArgs { nodes, drivers, nearest, radius_m, .. } = self.args;
        let mut rows = vec![alone, mixed];
        if self.args.quotes {
            rows.extend(self.measure_calls(run).await?);
        }
        Ok(Report { city: CITY.into(), nodes, drivers, nearest, radius_m, before, rows })
    }

    /// Parks all cars, and sends their positions to the nodes.
    async fn park_cars(&mut self) -> Result<Verification, BenchError> {
        let phase = Phase::default();
        let (load, _) = self.start_pings(&phase, None, false).await?;
        super::progress::wait(WARM_UP, "placing all drivers").await;
        phase.end();
        self.stop_pings(load).await?;
        verify(&self.stage.edges(), self.cars(), self.clock).await
    }

    fn cars(&self) -> Vec<Car> {
        self.car_groups.iter().flat_map(CarGroup::cars).copied().collect()
    }

    /// Starts the pings of all cars: `pings_per_s` in total, or as many as the nodes handle.
    async fn start_pings(
        &mut self,
        phase: &Phase,
        pings_per_s: Option<f64>,
        moving: bool,
    ) -> Result<(RunningLoad<PingProtocol>, usize), BenchError> {
        let edges = self.stage.edges();
        let mut protocols = Vec::new();
        let mut window = PING_WINDOW;
        for (car_group, number) in std::mem::take(&mut self.car_groups).into_iter().zip(0usize..) {
            let (stream, most) = edge::open(edges[number % edges.len()]).await?;
            window = window.min(most);
            let car_group = if moving { car_group.moving() } else { car_group.parked() };
            protocols.push((stream, PingProtocol::new(car_group, BATCH, Arc::clone(self.clock))));
        }
        let pingers = protocols.len().max(1);
        let per_s = pings_per_s.map(|all| all / BATCH as f64 / pingers as f64);
        let pacing = Pacing { window, per_s, flush_bytes: FLUSH_BYTES };
        Ok((RunningLoad::load(protocols, &pacing, phase, self.clock), pingers))
    }

    /// Ends the pings. Returns how many of those that count were applied.
    async fn stop_pings(&mut self, load: RunningLoad<PingProtocol>) -> Result<u64, BenchError> {
        let (protocols, _) = load.wait_until_ended().await?;
        let applied = protocols.iter().map(|protocol| protocol.results.applied).sum();
        self.car_groups = protocols.into_iter().map(|protocol| protocol.car_group).collect();
        Ok(applied)
    }

    /// Measures searches: as many as possible over parked cars, or a fixed rate over moving cars.
    async fn measure_row(
        &mut self,
        run: u32,
        searches_per_s: Option<u32>,
    ) -> Result<Row, BenchError> {
        let phase = Phase::default();
        let args = self.args;
        let pings_per_s = match searches_per_s {
            Some(_) => f64::from(args.mixed_pings),
            None => args.drivers as f64 / PARKED_PING_INTERVAL_S,
        };
        let (pinging, _) =
            self.start_pings(&phase, Some(pings_per_s), searches_per_s.is_some()).await?;
        let edges = self.stage.edges();
        let mut protocols = Vec::new();
        let mut window = usize::from(args.window);
        for number in 0..usize::from(args.connections) {
            let (stream, most) = edge::open(edges[number % edges.len()]).await?;
            window = window.min(most);
            protocols.push((stream, self.search_protocol(run, number)));
        }
        let per_s = searches_per_s.map(|all| f64::from(all) / f64::from(args.connections));
        let pacing = Pacing { window, per_s, flush_bytes: FLUSH_BYTES };
        let searching = RunningLoad::load(protocols, &pacing, &phase, self.clock);
        let what = match searches_per_s {
            None => "searches without other load".to_owned(),
            Some(all) => format!("{all} searches/s with {} pings/s", args.mixed_pings),
        };
        let duration = Duration::from_secs(args.seconds);
        let span =
            measure_usage(&phase, WARM_UP, duration, self.clock, || self.stage.usage(), &what)
                .await;
        let (protocols, samples) = searching.wait_until_ended().await?;
        let applied = self.stop_pings(pinging).await?;
        self.series.push(Series::of(what.as_str(), &samples));
        let row = build_row(what, &samples, span, applied, &protocols);
        if searches_per_s.is_some() {
            return Ok(row); // cars move while a response is under way
        }
        let cars = self.cars();
        let kept: Vec<SearchResponse> =
            protocols.into_iter().flat_map(|protocol| protocol.kept).collect();
        let wrong = count_mismatches(&kept, &cars, args.radius_m, usize::from(args.nearest));
        Ok(Row { compared: kept.len(), wrong, ..row })
    }

    fn search_protocol(&self, run: u32, number: usize) -> SearchProtocol {
        SearchProtocol {
            rng: SeededRng::of(u64::from(run), &format!("searches {number}")),
            area: Area::city(),
            nearest: self.args.nearest,
            radius_m: self.args.radius_m,
            number: 0,
            centers: VecDeque::new(),
            found: 0,
            responses: 0,
            partial: 0,
            kept: Vec::new(),
        }
    }
}

fn build_row(
    what: String,
    samples: &[Sample],
    span: ResourceUsage,
    applied: u64,
    protocols: &[SearchProtocol],
) -> Row {
    let a_second = |count: u64| count as f64 * 1e6 / span.elapsed_us.max(1) as f64;
    let responses: u64 = protocols.iter().map(|protocol| protocol.responses).sum();
    let found: u64 = protocols.iter().map(|protocol| protocol.found).sum();
    let Distribution { p50, p95, p99, .. } = latencies_ms(samples);
    Row {
        what,
        per_s: a_second(samples.len() as u64),
        p50_ms: p50,
        p95_ms: p95,
        p99_ms: p99,
        pings_per_s: a_second(applied),
        cpu_us_server: span.server_cpu_us as f64 / samples.len().max(1) as f64,
        found: found as f64 / responses.max(1) as f64,
        partial: protocols.iter().map(|protocol| protocol.partial).sum(),
        compared: 0,
        wrong: 0,
    }
}
