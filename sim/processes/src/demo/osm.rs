//! `hansom demo --osm`: makes a city from an OpenStreetMap extract, and opens it to visitors at
//! once. It runs in real time, no node is killed, and nothing is checked.

use super::output::RunDir;
use super::page::DemoPage;
use super::stay::Town;
use super::{DemoError, Failure, Settings, StartedRun, documents};
use crate::nodes::injector::FaultInjector;
use crate::report::progress::print_status;
use indicatif::{ProgressBar, ProgressStyle};
use jiff::tz::TimeZone;
use proto::units::Clock;
use roads::Roads;
use serde_json::json;
use sim_harness::city::City;
use sim_harness::city::clock::CityMs;
use sim_harness::city::synthetic::{self, TownSpec};
use sim_harness::clients::counters::ClientCounters;
use sim_harness::clients::workload::{People, Workload};
use sim_harness::history::History;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

/// The city has a car for every so many kilometres of streets, each direction counted, within these
/// limits.
const KM_PER_CAR: u64 = 20;
const CARS: RangeInclusive<usize> = 18..=200;
/// Number of rides that the riders take in turn.
const RIDES: usize = 500;
/// The longest drive to a pickup, in milliseconds. A visitor may book far from all cars.
const PICKUP_CAP_MS: u32 = 30 * 60_000;

/// The streets of an extract.
pub(super) struct Streets {
    pub(super) roads: Roads,
    /// Each direction counts.
    length_km: u64,
}

/// Builds the streets and the map of an extract, and shows the progress.
pub(super) fn build_streets(extract: &Path) -> Result<Streets, DemoError> {
    print_status(&format!("building the streets and the map of {}", name_of(extract)));
    let bar = ProgressBar::no_length();
    // The template is a valid constant. Without the style, the bar would work as well.
    if let Ok(style) = ProgressStyle::with_template("{elapsed_precise} [{bar:40}] {msg}") {
        bar.set_style(style.progress_chars("=> "));
    }
    let run_dir = RunDir::create("hansom-osm-")?;
    let file = run_dir.path.join("city.roads");
    let plan =
        roads::BuildInput { sources: vec![extract.to_owned()], ..roads::BuildInput::default() };
    let built = roads::build(&plan, &file, &bar);
    bar.finish_and_clear();
    let length_km = built?.edge_km;
    Ok(Streets { roads: Roads::open(&file, &roads::Settings::default())?, length_km })
}

/// Builds the streets of an extract, and invents cars and rides on them.
pub(super) fn build_city(
    extract: &Path,
    cars: Option<usize>,
    seed: u64,
) -> Result<City, DemoError> {
    let Streets { roads, length_km } = build_streets(extract)?;
    let lacks = roads.missing_map_data();
    if !lacks.is_empty() {
        print_status(&format!("the extract has no {}; the demo runs without", lacks.join(", no ")));
    }
    let usual = usize::try_from(length_km / KM_PER_CAR).unwrap_or(usize::MAX);
    let fleet = cars.unwrap_or(usual.clamp(*CARS.start(), *CARS.end()));
    let plan = TownSpec { seed, fleet, bookings: RIDES, window: CityMs(1) };
    Ok(City { name: name_of(extract), ..synthetic::on_streets(plan, roads) })
}

/// Returns `Porto Portugal` for `porto_portugal.osm.pbf`.
fn name_of(extract: &Path) -> String {
    let stem = extract.file_prefix().unwrap_or_default().to_string_lossy();
    let capital = |word: &str| {
        let mut letters = word.chars();
        letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect::<String>()
    };
    let words = stem.split(|letter: char| !letter.is_alphabetic()).filter(|word| !word.is_empty());
    let name = words.map(capital).collect::<Vec<_>>().join(" ");
    if name.is_empty() { "Demo".to_owned() } else { name.chars().take(24).collect() }
}

/// Starts the nodes and registers the people. Returns what lives on until the demo is interrupted.
pub(super) async fn open(
    mut settings: Settings,
    clock: &Arc<dyn Clock>,
    page: Option<&DemoPage>,
) -> Result<(Town, FaultInjector, RunDir), DemoError> {
    let StartedRun { mut run_dir, injector, .. } = settings.start(clock, page).await?;
    let registered = tokio::select! {
        people = register(&settings, &injector, clock) => people,
        died = injector.wait_for_exit() => Err(died.into()),
    };
    let people = registered.map_err(|failure| {
        run_dir.keep();
        failure.with_logs(&run_dir.path, injector.log_tails())
    })?;
    let Settings { city, habits, seed, .. } = settings;
    Ok((
        Town { city, people, habits, seed, services: (None, None), sample_ride: None },
        injector,
        run_dir,
    ))
}

async fn register(
    Settings { city, habits, seed, nodes, .. }: &Settings,
    injector: &FaultInjector,
    clock: &Arc<dyn Clock>,
) -> Result<People, Failure> {
    let history = Arc::new(History::disabled(Arc::clone(clock)));
    let counters = Arc::new(ClientCounters::new(*nodes));
    let workload =
        Workload::new(injector.addresses(), history, counters, Arc::clone(clock), *habits, *seed)?
            .steady(Some(Town::load(city)));
    injector.all_ready(workload.client()).await?;
    print_status("nodes are ready; registering drivers and riders");
    let zone = TimeZone::system();
    let locale = json!({ "currency": "EUR", "time_zone": zone.iana_name().unwrap_or("UTC") });
    let base = json!({ "payment_methods": ["CASH"], "pickup_cap_ms": PICKUP_CAP_MS });
    documents::create_city(injector, workload.client(), city, locale, base, *seed).await?;
    Ok(workload.register(city).await?)
}
