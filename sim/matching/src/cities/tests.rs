//! Tests of the set of cities, and that dispatch decides the same in a city of ten times the size.

use super::layout::{CityKind, Grid};
use super::report::Report;
use super::set::{CITIES, CitySpec, DemandProfile};
use super::town::Town;
use super::{traces, trial};
use crate::args::{Args, CitySplit};
use crate::city::Request;
use crate::compare::Draw;
use crate::fleet::Fleet;
use crate::score::{Difference, Score};
use crate::shipped_policy::{self, ShippedPolicy};
use clap::Parser;
use domain::policy::Policy;
use indicatif::ProgressBar;
use proto::units::ManualClock;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use roads::Matrix;
use std::collections::BTreeSet;

#[derive(Parser)]
struct Command {
    #[command(flatten)]
    args: Args,
}

/// How long riders wait, in milliseconds.
const PATIENCE_MS: u32 = 150_000;

/// Returns a city with riders and cars everywhere. Rides have the same lengths in each city, so a
/// car does not notice how large the city is.
fn uniform_city(columns: u32, rows: u32, cars: usize, riders: usize) -> Town {
    let grid = Grid { columns, rows, block_m: 200, south_west: (0.0, 0.0) };
    let network = Matrix::new(&grid.map(|_, _| 20), &|| {}).unwrap();
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut rides = Vec::new();
    while rides.len() < riders * 8 {
        let [east, north] = [(); 2].map(|()| rng.random_range(0..=5));
        if east + north == 0 {
            continue;
        }
        let column = rng.random_range(0..columns - east);
        let row = rng.random_range(0..rows - north);
        let ends = [row * columns + column, (row + north) * columns + column + east];
        let [from, to] = if rng.random() { ends } else { [ends[1], ends[0]] };
        rides.push(Request { at_ms: rng.random_range(0..600_000), from, to, passengers: 1 });
    }
    let stands = (0..cars * 8).map(|_| rng.random_range(0..grid.junctions())).collect();
    Town::new("even".into(), network, rides, stands, riders, cars)
}

/// Returns the mean results of the shipped policy.
fn ours(town: &Town, seeds: u64) -> Score {
    let policy = Policy { rider_wait_ms: PATIENCE_MS, ..Policy::default() };
    let ours = ShippedPolicy {
        policy,
        surge: None,
        share_pct: 0,
        scheduled_pct: 0,
        desk_pct: 0,
        follow_pct: 0,
    };
    let run = |seed| {
        let Draw { requests, stands, draws } = town.draw(seed);
        let mut fleet = Fleet::new(&town.city.network, &requests, &stands);
        let took_us = shipped_policy::run(&mut fleet, &ours, draws, &ManualClock::default());
        Score::of(&fleet, PATIENCE_MS.into(), took_us)
    };
    Score::mean(&(1..=seeds).map(run).collect::<Vec<_>>())
}

/// Area, cars and riders are ten times as many. Limits that count bookings would treat the two
/// cities differently.
#[test]
fn a_city_of_ten_times_the_size_gets_the_same_decisions() {
    // Half of the riders get no car.
    let small = ours(&uniform_city(8, 10, 10, 40), 5);
    let large = ours(&uniform_city(25, 32, 100, 400), 1);
    let served = [small.share, large.share];
    assert!((served[0] - served[1]).abs() < 0.06, "{served:?} served");
    let waits_s = [small.penalised_s, large.penalised_s];
    assert!((waits_s[0] / waits_s[1] - 1.0).abs() < 0.08, "{waits_s:?} s of waiting");
}

#[test]
fn both_halves_have_all_shapes_and_hours_and_no_city_twice() {
    for half in [CitySplit::Tune, CitySplit::Holdout] {
        let kinds = CITIES.iter().filter(|spec| spec.half == half);
        let kinds: BTreeSet<_> =
            kinds.map(|spec| (spec.shape.as_str(), spec.hours.as_str())).collect();
        assert_eq!(kinds.len(), 12);
    }
    let cars: BTreeSet<usize> = CITIES.iter().map(|spec| spec.cars).collect();
    assert_eq!((cars.first(), cars.last()), (Some(&100), Some(&5_000)));
    for (at, spec) in CITIES.iter().enumerate() {
        assert!(!CITIES[..at].contains(spec), "{spec:?}");
    }
}

#[test]
fn a_city_is_the_same_each_time_and_its_seeds_draw_other_riders() {
    let spec = CitySpec {
        half: CitySplit::Tune,
        shape: CityKind::Linear,
        hours: DemandProfile::Rush,
        size_m: (4_000, 1_000),
        cars: 20,
        load_pct: 100,
    };
    let town = Town::invent(&spec, &|| {}).unwrap();
    let again = Town::invent(&spec, &|| {}).unwrap();
    let draw = town.draw(1);
    assert_eq!(draw.requests, again.draw(1).requests);
    assert_ne!(draw.requests, town.draw(2).requests);
    assert_eq!((draw.requests.len(), draw.stands.len()), (town.riders, 20));
    assert!(draw.requests.is_sorted_by_key(|ride| ride.at_ms));
    // 20 cars have 800 minutes. A ride takes some 2 to 8 minutes, and one more for getting in and
    // out.
    assert!((80..300).contains(&town.riders), "{}", town.riders);
}

#[test]
fn every_policy_has_a_table_and_a_summary() {
    let words =
        "compare --cities tune --seeds 2 --patience-s 150 --only batch,ours --try next_within_ms=0";
    let args = Command::try_parse_from(words.split(' ')).unwrap().args;
    let contenders = trial::contenders(&args).unwrap();
    let town = uniform_city(8, 10, 10, 20);
    let place =
        trial::run_city(&town, &args, &contenders, &ManualClock::default(), &ProgressBar::hidden());
    let batch = &place.rows[0];
    assert!(batch.served_points.mean.abs() < 1e-9 && batch.penalised_pct.mean.abs() < 1e-9);
    let places = vec![place];
    let summaries = trial::summaries(&places);
    let policies: Vec<&str> = summaries.iter().map(|it| it.policy.as_str()).collect();
    assert_eq!(policies, ["ours", "ours, next_within_ms=0"]);
    let half = CitySplit::Tune;
    let command = String::new();
    let policy_changes = shipped_policy::PolicyChanges::default();
    let report = Report {
        half,
        seeds: 2,
        patience_s: Some(150),
        policy_changes,
        command,
        summaries,
        places,
    };
    let text = report.markdown();
    for part in ["## batch 2 s", "## ours, next_within_ms=0", "| even ", "of 1 ("] {
        assert!(text.contains(part), "no {part} in\n{text}");
    }
}

#[test]
fn a_policy_is_as_good_as_batch_only_in_both_figures() {
    let row = |served: f64, wait: f64| trial::Row {
        policy: String::new(),
        mean: Score::default(),
        served_points: Difference { mean: served, half: Some(0.5) },
        penalised_pct: Difference { mean: wait, half: Some(2.0) },
    };
    let verdicts = |row: trial::Row| (row.is_as_good(), row.is_surely_worse());
    assert_eq!(verdicts(row(0.0, -1.0)), (true, false));
    assert_eq!(verdicts(row(0.3, 1.0)), (false, false), "within the interval");
    assert_eq!(verdicts(row(0.3, 2.1)), (false, true));
    assert_eq!(verdicts(row(-0.6, -9.0)), (false, true));
}

#[test]
fn traces_become_a_city_in_which_cars_are_as_fast() {
    // Each taxi drives 2 km with 100 m every 15 s: two to the north, and two to the east.
    let line = |lat: f64, lng: f64, north: f64, east: f64| {
        let at = |step: i32| [lng + f64::from(step) * east, lat + f64::from(step) * north];
        serde_json::to_string(&(0..=20).map(at).collect::<Vec<_>>()).unwrap()
    };
    let lines = [
        line(41.15, -8.61, 0.000_9, 0.0),
        line(41.15, -8.60, 0.000_9, 0.0),
        line(41.15, -8.61, 0.0, 0.001_2),
        line(41.16, -8.61, 0.0, 0.001_2),
    ];
    let rows: String = lines.iter().map(|line| format!("1,\"{line}\"\n")).collect();
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("trips.csv.gz"), format!("TRIP_ID,POLYLINE\n{rows}"))
        .unwrap();
    let [tune, holdout] = [CitySplit::Tune, CitySplit::Holdout]
        .map(|half| traces::read_town(directory.path(), half, &|| {}).unwrap());
    assert_eq!((tune.cars, holdout.cars), (4, 4));
    let ends = |town: &Town| -> BTreeSet<(u32, u32)> {
        town.city.requests.iter().map(|ride| (ride.from, ride.to)).collect()
    };
    assert!(ends(&tune).is_disjoint(&ends(&holdout)), "no ride is in both halves");
    for (from, to) in ends(&tune) {
        let ms = tune.city.network.ms(from, to);
        assert!((240_000..360_000).contains(&ms), "{ms} ms instead of 300 s");
    }
    let none =
        traces::read_town(&directory.path().join("none"), CitySplit::Tune, &|| {}).unwrap_err();
    assert!(none.to_string().contains("trips.csv.gz"), "{none}");
}
