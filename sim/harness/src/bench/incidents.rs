//! `hansom bench incidents`: whether emergencies slow down ride requests, whether a position is
//! lost, and how soon a restarted node accepts an emergency.
//!
//! Periods with and without emergencies alternate, because the speed of a machine changes.

use super::BenchError;
use super::output::{Measured, table};
use super::stage::Stage;
use crate::centre::{CentreServer, DispatchCentre};
use crate::city::synthetic::middles;
use crate::history::Read;
use crate::incidents::read_nodes;
use crate::random::SeededRng;
use crate::report::progress::say;
use crate::stats::Spread;
use futures_util::future::try_join_all;
use proto::api::{NewBooking, SosEntry, SosRaised, SosReceipt, SosUpload};
use proto::client::{Client, SosLog, SosSender};
use proto::units::Clock;
use proto::{IncidentId, Point, RiderId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// The flags of `hansom bench incidents`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
Examples:
  hansom bench incidents
  hansom bench incidents --seconds 360 --without-seconds 60
                                        720,000 positions in an hour, before a release")]
pub struct IncidentsArgs {
    /// Number of emergencies at the same time. Each phone sends two positions a second.
    #[arg(long, default_value_t = 100, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1_000))]
    pub incidents: u16,
    /// Number of periods with emergencies, and of periods without.
    #[arg(long, default_value_t = 10, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1_000))]
    pub pairs: u16,
    /// Duration of each period, in seconds.
    #[arg(long, default_value_t = 20, value_name = "S", value_parser = clap::value_parser!(u16).range(1..=3_600))]
    pub seconds: u16,
    /// Duration of each period without emergencies, in seconds [default: as --seconds]
    #[arg(long, value_name = "S", value_parser = clap::value_parser!(u16).range(1..=3_600))]
    pub without_seconds: Option<u16>,
    /// Number of ride requests a second.
    #[arg(long, default_value_t = 100, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub rate: u16,
    /// Number of nodes.
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u8).range(3..=7))]
    pub nodes: u8,
    /// Number of restarts of a node.
    #[arg(long, default_value_t = 5, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=99))]
    pub restarts: u8,
    /// Number of runs. The output has the median of each figure.
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=99))]
    pub runs: u32,
    /// Print JSON instead of a table.
    #[arg(long)]
    pub json: bool,
}

/// Number of riders who request rides, each one after the other.
const RIDERS: u16 = 32;
/// The interval between two positions of a phone.
const POSITION_MS: u64 = 500;
/// How long phones may take for their last answers.
const LAST_ANSWERS_MS: u64 = 2_000;
/// All nodes have the same positions this long after the last one.
const MERGED_WITHIN: Duration = Duration::from_secs(5);
/// How often a restarting node gets a tap, how long each may take, and when to give up.
const TAP_EVERY: Duration = Duration::from_millis(5);
const TAP_WITHIN: Duration = Duration::from_millis(500);
const ACCEPTS_WITHIN: Duration = Duration::from_secs(30);

/// The results of a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// Number of nodes.
    pub nodes: u8,
    /// Number of emergencies at the same time.
    pub incidents: u16,
    /// 99th percentile of the time of a ride request without emergencies, in milliseconds: the
    /// median of all periods.
    pub without_p99_ms: f64,
    /// The same with emergencies.
    pub with_p99_ms: f64,
    /// The second figure divided by the first, for each pair of periods: the median.
    pub ratio: f64,
    /// The least ratio.
    pub ratio_min: f64,
    /// The greatest ratio.
    pub ratio_max: f64,
    /// Number of positions that phones sent.
    pub positions: usize,
    /// How many of them are missing on a node, summed over all nodes.
    pub missing: usize,
    /// Time from the start of a process to the first tap on its disk, in milliseconds: the median.
    pub accepts_after_ms: f64,
    /// Time from the start of the same process until it was ready, in milliseconds: the median.
    pub ready_after_ms: f64,
}

impl Report {
    /// Returns the report as text.
    pub fn table(&self) -> String {
        let Self { nodes, incidents, without_p99_ms, with_p99_ms, .. } = self;
        let Self { ratio, ratio_min, ratio_max, positions, missing, .. } = self;
        let rows = [
            ("p99 of ride requests without emergencies", format!("{without_p99_ms:.1} ms")),
            ("the same with them", format!("{with_p99_ms:.1} ms")),
            (
                "ratio of the two in each pair of periods",
                format!("{ratio:.3} (from {ratio_min:.3} to {ratio_max:.3})"),
            ),
            ("positions of callers", format!("{positions}, {missing} missing")),
            (
                "process start to first accepted tap",
                format!(
                    "{:.0} ms; ready after {:.0} ms",
                    self.accepts_after_ms, self.ready_after_ms
                ),
            ),
        ];
        let rows = rows.map(|(name, value)| [name.to_owned(), value]);
        format!("{nodes} nodes, {incidents} emergencies\n{}", table(["figure", "value"], rows))
    }

    /// Adds the pairs of percentiles, without and with emergencies.
    fn compare(&mut self, pairs: &[(f64, f64)]) {
        let median = |values: Vec<f64>| Spread::of(values).p50;
        let ratios: Vec<f64> = pairs.iter().map(|(without, with)| with / without).collect();
        self.without_p99_ms = median(pairs.iter().map(|(without, _)| *without).collect());
        self.with_p99_ms = median(pairs.iter().map(|(_, with)| *with).collect());
        self.ratio_min = ratios.iter().copied().fold(f64::INFINITY, f64::min);
        self.ratio_max = ratios.iter().copied().fold(0.0, f64::max);
        self.ratio = median(ratios);
    }
}

fn talk(error: impl std::fmt::Display) -> BenchError {
    BenchError::Talk(error.to_string())
}

/// Runs the benchmark.
pub(super) async fn run(
    args: &IncidentsArgs,
    clock: Arc<dyn Clock>,
) -> Result<Measured<Report>, BenchError> {
    let address = (Ipv4Addr::LOCALHOST, 0).into();
    let centre = CentreServer::start(DispatchCentre::new(1), address, Arc::clone(&clock), |_| {});
    let centre = centre.await.map_err(talk)?;
    let system = |source| BenchError::System { what: "write the settings".into(), source };
    let settings = tempfile::NamedTempFile::new().map_err(system)?;
    std::fs::write(settings.path(), centre.settings()).map_err(system)?;
    let flags = vec!["--sos-settings".to_owned(), settings.path().display().to_string()];
    let stage = Stage::start(usize::from(args.nodes), flags, Arc::clone(&clock)).await?;
    let measured = async {
        let bench = Bench::new(args, &stage, &clock).await?;
        let mut runs = Vec::new();
        for run in 0..args.runs {
            runs.push(bench.report(run).await?);
        }
        Ok(runs)
    };
    let runs = measured.await.map_err(|error| stage.with_logs(error))?;
    Ok(Measured { bench: "incidents", runs, series: Vec::new(), marks: Vec::new() })
}

struct Bench<'a> {
    args: &'a IncidentsArgs,
    stage: &'a Stage,
    clock: &'a Arc<dyn Clock>,
    http: reqwest::Client,
    riders: Vec<RiderId>,
    /// Where riders are, and where they go.
    ride: [Point; 2],
}

impl<'a> Bench<'a> {
    async fn new(
        args: &'a IncidentsArgs,
        stage: &'a Stage,
        clock: &'a Arc<dyn Clock>,
    ) -> Result<Self, BenchError> {
        let http = reqwest::Client::builder().no_proxy().timeout(TAP_WITHIN).build();
        let (lat, lng) = middles()[0];
        let ride = [(lat, lng), (lat + 0.01, lng)];
        let mut places = Vec::new();
        for (lat, lng) in ride {
            places.push(Point::from_degrees(lat, lng).map_err(talk)?);
        }
        let registered = (0..RIDERS).map(|number| async move {
            let name = format!("bench {number}");
            stage.client().register_rider(&name).await.map(|rider| rider.rider_id)
        });
        let riders = try_join_all(registered).await.map_err(talk)?;
        let ride = [places[0], places[1]];
        Ok(Self { args, stage, clock, http: http.map_err(talk)?, riders, ride })
    }

    async fn report(&self, run: u32) -> Result<Report, BenchError> {
        let &IncidentsArgs { nodes, incidents, pairs, seconds, restarts, .. } = self.args;
        let without_seconds = self.args.without_seconds.unwrap_or(seconds);
        let mut report = Report { nodes, incidents, ..Report::default() };
        let mut dice = SeededRng::of(run.into(), "bench incidents");
        let mut sent = BTreeMap::new();
        let mut figures = Vec::new();
        for pair in 1..=pairs {
            say(&format!("periods without and with emergencies: {pair} of {pairs}"));
            // Each order occurs as often as the other one.
            let before = if pair % 2 == 0 {
                None
            } else {
                Some(self.p99_of_requests(without_seconds).await?)
            };
            let both = tokio::join!(self.p99_of_requests(seconds), self.emergencies(&mut dice));
            let (with, callers) = both;
            let callers = callers?;
            for incident in callers.keys() {
                let closing = self.stage.client().close_incident(*incident, 1, "only measured");
                closing.await.map_err(talk)?;
            }
            sent.extend(callers);
            let without = match before {
                Some(before) => before,
                None => self.p99_of_requests(without_seconds).await?,
            };
            figures.push((without, with?));
        }
        report.compare(&figures);
        report.positions = sent.values().sum();
        report.missing = self.missing(&sent).await?;
        let mut taps = Vec::new();
        let mut readies = Vec::new();
        for number in 0..restarts {
            say(&format!("restart {} of {restarts}", number + 1));
            let seat = usize::from(number % nodes);
            let (tapped_ms, ready_ms) = self.restart(seat, &mut dice).await?;
            taps.push(tapped_ms);
            readies.push(ready_ms);
        }
        report.accepts_after_ms = Spread::of(taps).p50;
        report.ready_after_ms = Spread::of(readies).p50;
        Ok(report)
    }

    /// Requests rides for this many seconds. Returns the 99th percentile of their times.
    async fn p99_of_requests(&self, seconds: u16) -> Result<f64, BenchError> {
        let lasts_ms = u64::from(seconds) * 1_000;
        let every_ms = u64::from(RIDERS) * 1_000 / u64::from(self.args.rate);
        let mut tasks = JoinSet::new();
        for (rider, number) in self.riders.iter().zip(0u64..) {
            let begins = Duration::from_millis(every_ms * number / u64::from(RIDERS));
            let api = self.stage.client().clone();
            let clock = Arc::clone(self.clock);
            let rider = *rider;
            let wish = NewBooking::sedan(self.ride[0], self.ride[1]);
            tasks.spawn(async move {
                sleep(begins).await;
                request_rides(&api, &*clock, (rider, &wish), lasts_ms, every_ms).await
            });
        }
        let mut took_ms = Vec::new();
        while let Some(done) = tasks.join_next().await {
            took_ms.extend(done.map_err(talk)??);
        }
        Ok(Spread::of(took_ms).p99)
    }

    /// Lets all callers send positions for one period. Returns the number of entries of each.
    async fn emergencies(
        &self,
        dice: &mut SeededRng,
    ) -> Result<BTreeMap<IncidentId, usize>, BenchError> {
        let doors = self.stage.sos_doors();
        let listeners: Vec<String> =
            (0..doors.seats()).map(|seat| doors.at(seat).to_string()).collect();
        let mut tasks = JoinSet::new();
        for number in 0..self.args.incidents {
            let mut sender = SosSender::new(&listeners, None, None).map_err(talk)?;
            let incident = IncidentId::from_raw(dice.key().0);
            let mut log = SosLog::new(incident, listeners.len(), number.into());
            let clock = Arc::clone(self.clock);
            let at = self.ride[0];
            let positions = u64::from(self.args.seconds) * 1_000 / POSITION_MS;
            // Real phones do not all send in the same millisecond.
            let begins_ms = POSITION_MS * u64::from(number) / u64::from(self.args.incidents);
            tasks.spawn(async move {
                sleep(Duration::from_millis(begins_ms)).await;
                log.tap(clock.wall(), SosRaised::at(at), clock.mono());
                for _ in 1..positions {
                    sender.exchange(&mut log, &*clock, POSITION_MS).await;
                    log.position(clock.wall(), at.into());
                }
                sender.exchange(&mut log, &*clock, LAST_ANSWERS_MS).await;
                (incident, log.entries().len())
            });
        }
        let mut sent = BTreeMap::new();
        while let Some(done) = tasks.join_next().await {
            sent.extend([done.map_err(talk)?]);
        }
        Ok(sent)
    }

    /// Returns how many positions are missing, summed over all nodes.
    async fn missing(&self, sent: &BTreeMap<IncidentId, usize>) -> Result<usize, BenchError> {
        sleep(MERGED_WITHIN).await;
        say("reading all positions from each node");
        let doors = self.stage.sos_doors();
        let names = (1..=doors.seats()).map(|number| format!("n{number}")).collect();
        let incidents = sent.keys().copied().collect();
        let nodes = read_nodes(&doors, names, &incidents, self.clock).await.map_err(talk)?;
        let mut missing = 0;
        for (name, read) in nodes {
            let Read::Is(shown) = read else {
                return Err(BenchError::Talk(format!("{name} does not show the emergencies")));
            };
            for (incident, entries) in sent {
                let found = shown.get(incident).map_or(0, |shown| shown.trail.len());
                missing += entries.saturating_sub(found);
            }
        }
        Ok(missing)
    }

    /// Restarts a node. Returns the time until a tap is on its disk, and until it is ready, in
    /// milliseconds.
    async fn restart(&self, seat: usize, dice: &mut SeededRng) -> Result<(f64, f64), BenchError> {
        let incident = IncidentId::from_raw(dice.key().0);
        self.stage.kill(seat);
        let began_us = self.clock.precise_us();
        let gone_ms = || self.clock.precise_us().saturating_sub(began_us) as f64 / 1_000.0;
        let ready = async { self.stage.revive(seat).await.map(|()| gone_ms()) };
        let tapped = async {
            let accepting = timeout(ACCEPTS_WITHIN, self.accepts(seat, incident)).await;
            accepting.map(|()| gone_ms()).map_err(|_| talk("no restarted node accepted a tap"))
        };
        let (ready, tapped) = tokio::join!(ready, tapped);
        Ok((tapped?, ready?))
    }

    /// Returns once a node has a tap on its disk.
    async fn accepts(&self, seat: usize, incident: IncidentId) {
        let url = format!("http://{}/v1/sos/{incident}", self.stage.sos_doors().at(seat));
        let tap = SosEntry::tap(0, self.clock.wall(), SosRaised::at(self.ride[0]));
        let body = serde_json::to_vec(&SosUpload { entries: vec![tap] }).unwrap_or_default();
        loop {
            let answer = self.http.post(&url).body(body.clone()).send().await;
            if let Ok(answer) = answer
                && let Ok(text) = answer.bytes().await
                && let Ok(receipt) = serde_json::from_slice::<SosReceipt>(&text)
                && receipt.copies > 0
            {
                return;
            }
            sleep(TAP_EVERY).await;
        }
    }
}

/// Requests a ride at each interval, and cancels it. Returns how long each request took, in
/// milliseconds.
async fn request_rides(
    api: &Client,
    clock: &dyn Clock,
    (rider, wish): (RiderId, &NewBooking),
    lasts_ms: u64,
    every_ms: u64,
) -> Result<Vec<f64>, BenchError> {
    let began = clock.mono();
    let mut due = began;
    let mut took_ms = Vec::new();
    while clock.mono().since(began) < lasts_ms {
        let asked_us = clock.precise_us();
        let booking = api.book(rider, wish).await.map_err(talk)?;
        took_ms.push(clock.precise_us().saturating_sub(asked_us) as f64 / 1_000.0);
        let cancelling = api.cancel_booking(rider, booking.booking_id, "only measured");
        cancelling.await.map_err(talk)?;
        due = due.plus_ms(every_ms);
        sleep(Duration::from_millis(due.since(clock.mono()))).await;
    }
    Ok(took_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ratio_is_the_median_of_the_pairs_and_not_of_their_figures() {
        let mut report = Report::default();
        report.compare(&[(10.0, 11.0), (20.0, 20.0), (40.0, 36.0)]);
        assert_eq!((report.without_p99_ms, report.with_p99_ms), (20.0, 20.0));
        assert_eq!((report.ratio_min, report.ratio, report.ratio_max), (0.9, 1.0, 1.1));
        assert!(report.table().contains("1.000 (from 0.900 to 1.100)"), "{}", report.table());
    }
}
