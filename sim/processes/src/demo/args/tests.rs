//! The settings that lines of flags produce.

use super::*;
use clap::Parser;

#[derive(Debug, Parser)]
struct Cli {
    #[command(flatten)]
    args: Args,
}

fn args(line: &str) -> Args {
    let words = std::iter::once("demo").chain(line.split_whitespace());
    Cli::try_parse_from(words).expect("clap accepts the flags").args
}

fn parse(line: &str) -> Result<Settings, DemoError> {
    args(line).check(Capacity(30_000.0))
}

fn refusal(line: &str) -> String {
    let error = parse(line).expect_err("a usage error");
    assert!(error.is_usage(), "{error}");
    error.to_string()
}

#[test]
fn without_flags_there_is_a_town() {
    let settings = parse("").unwrap();
    assert_eq!((settings.city.requests.len(), settings.city.fleet.len()), (200, 160));
    assert_eq!(settings.habits.speed, 20.0);
    assert!(settings.city.last_request() <= CityMs(600_000));
    assert!(settings.is_baltimore && settings.city.roads.roads().is_some(), "the map has streets");
    let planned_faults = PlannedFaults { kill: true, wipe: true, kills: 0, kill_all: false };
    assert_eq!((settings.nodes, settings.planned_faults), (3, planned_faults));
    assert!(settings.steady.is_none() && !settings.two_regions);
    assert_eq!(settings.served_min, Some(0.95));
}

#[test]
fn towns_with_a_given_speed_do_not_depend_on_the_machine() {
    let Settings { city, habits, .. } = parse("--speed 8").unwrap();
    assert_eq!((city.requests.len(), city.fleet.len()), (TOWN_BOOKINGS, TOWN_FLEET));
    assert!(city.last_request() <= TOWN_BOOKING_WINDOW);
    assert_eq!((habits.speed, habits.patience_ms), (8.0, 300_000));
}

#[test]
fn a_share_of_riders_is_required_unless_a_flag_sets_load_speed_data_or_faults() {
    for line in ["", "--seed 7 --stay --details --keep --json -"] {
        assert_eq!(args(line).served_min(), Some(0.95), "{line}");
    }
    let lines = "--speed 20,--seconds 9,--bookings 9,--fleet-size 9,--riders 9,--patience-s 9,\
                 --acceptance 0.5,--share-pct 9,--roads,--nodes 1,--no-kill,\
                 --no-wipe,--kill-all,--kills 1,--regions 2";
    for line in lines.split(',') {
        assert_eq!(args(line).served_min(), None, "{line}");
    }
}

#[test]
fn what_is_done_to_the_nodes_follows_the_flags() {
    let planned_faults = |line: &str| args(line).planned_faults();
    assert_eq!(planned_faults("--no-kill"), PlannedFaults::default());
    assert_eq!(
        planned_faults("--no-wipe"),
        PlannedFaults { kill: true, ..PlannedFaults::default() }
    );
    assert_eq!(
        planned_faults("--nodes 2"),
        PlannedFaults { kill: true, ..PlannedFaults::default() }
    );
    let all = planned_faults("--kills 30 --nodes 5 --kill-all");
    assert_eq!(all, PlannedFaults { kills: 30, kill_all: true, ..PlannedFaults::default() });
    assert!(refusal("--kills 3 --nodes 2").contains("--nodes 3"));
}

#[test]
fn a_steady_load_has_as_many_cars_as_riders() {
    let settings = parse("--kills 1").unwrap();
    let load = settings.steady.unwrap().load;
    assert_eq!(load, ConstantLoad { riders: 300, operations: 500.0 });
    assert_eq!(settings.city.fleet.len(), 300);
    let settings = parse("--riders 20 --operations 50 --fleet-size 30 --seconds 9").unwrap();
    let open = settings.steady.unwrap();
    assert_eq!((open.load.riders, open.duration.as_secs()), (20, 9));
    assert_eq!(settings.city.fleet.len(), 30);
    assert!(refusal("--riders 0").contains("--riders"));
}

#[test]
fn the_page_is_served_on_loopback_unless_disabled() {
    let page = |line: &str| parse(line).unwrap().page;
    assert_eq!(page("--kills 1"), Some(PageAddress::Usual));
    let here = PageAddress::At(([127, 0, 0, 1], 9_000).into());
    assert_eq!(page("--kills 1 --page 127.0.0.1:9000"), Some(here));
    assert_eq!(page("--kills 1 --no-page"), None);
    assert!(refusal("--page 0.0.0.0:8000").contains("--page must be an address of this machine"));
}

#[test]
fn a_region_is_lost_in_a_town_of_its_own() {
    let settings = parse("--regions 2").unwrap();
    assert!(settings.two_regions && !settings.is_baltimore);
    assert_eq!((settings.crowd, settings.city.requests.len()), (0, TOWN_BOOKINGS));
    let crowded = parse("--regions 2 --under-way 1000").unwrap();
    assert_eq!((crowded.crowd, crowded.city.requests.len()), (1_000, 1_050));
    assert_eq!(crowded.city.fleet.len(), 1_100);
    let beside = |n: usize| crowded.city.fleet[n] == crowded.city.requests[n].pickup;
    assert!((0..1_050).all(beside), "each rider finds a car");
}

#[test]
fn flags_that_do_not_fit_are_refused_by_name() {
    for (line, word) in [
        ("--speed 0", "--speed"),
        ("--speed nan", "--speed"),
        ("--acceptance 1.5", "--acceptance"),
        ("--patience-s 0", "--patience-s"),
        ("--fleet-size 0", "--fleet-size"),
        ("--fleet cars.csv", "--demand"),
        ("--console-dir /nowhere", "--console-dir"),
        ("--under-way 10", "--regions 2"),
        ("--regions 2 --kills 3", "--kills"),
        ("--data /nowhere", "requests_full_hour.csv.gz"),
    ] {
        let said = refusal(line);
        assert!(said.contains(word), "{line}: {said}");
    }
}

#[test]
fn roads_without_a_demand_file_get_generated_riders() {
    let settings = parse("--roads --fleet-size 7 --bookings 9").unwrap();
    assert!(settings.city.roads.roads().is_some());
    assert_eq!((settings.city.fleet.len(), settings.city.requests.len()), (7, 9));
    assert!(refusal("--roads /nowhere.roads").contains("/nowhere.roads"));
}

#[test]
fn a_directory_in_the_layout_is_a_city() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    write(
        "requests_full_hour.csv",
        "pickup_time,pickup_lat,pickup_lon,dropoff_lat,dropoff_lon\n\
         2013-11-18 16:00:00,40.75,-73.98,40.76,-73.97\n2013-11-18 16:01:00,40.75,-73.98,40.76,-73.97\n",
    );
    write("taxis_full_hour.csv", "idx,lat,lon\n0,40.75,-73.98\n1,40.76,-73.97\n");
    write("nodes.csv", "node,lat,lon\n0,40.75,-73.98\n1,40.76,-73.97\n");
    write("edges_16h_17h.csv", "from,to,length_km,travel_time_s\n0,1,1.4,300\n1,0,1.4,300\n");
    write(
        "our_python_baselines.csv",
        "fleet,policy,rate,wait_mean,wait_p95\n2,nearest,0.9,10,20\n",
    );
    let data = dir.path().display();
    let settings = parse(&format!("--data {data} --fleet-size 1 --seconds 1")).unwrap();
    let City { requests, fleet, roads, references, .. } = &settings.city;
    assert_eq!((requests.len(), fleet.len(), references.len()), (1, 1, 1));
    assert!(roads.roads().is_some());
    // Demand alone: cars start at pickups, and roads are straight.
    let demand = dir.path().join("requests_full_hour.csv");
    let settings = parse(&format!("--demand {} --fleet-size 5", demand.display())).unwrap();
    assert_eq!(settings.city.fleet.len(), 5);
    assert!(settings.city.roads.roads().is_none());
    assert!(refusal(&format!("--demand {}", demand.display())).contains("--fleet-size"));
}
