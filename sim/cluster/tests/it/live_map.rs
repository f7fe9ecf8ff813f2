//! An operator opens the live map of a quiet city now and then.

use crate::number;
use sim_cluster::plan::feature::Feature;
use sim_cluster::plan::schedule::Schedule;
use sim_cluster::run::{Job, run};

/// The least number of pictures that the operator sees. Four come each second.
const PICTURES_MIN: u64 = 8;

#[test]
fn the_map_shows_each_car_once_and_costs_nothing_while_it_is_closed() {
    let seed = number("SIM_SEED").unwrap_or(1);
    let run = run(&Job::quiet(
        seed,
        Schedule { features: [Feature::LiveMap].into(), ..Schedule::quiet(seed, None) },
    ));
    let outcome = &run.outcome;
    assert!(
        outcome.violations.is_empty(),
        "seed {seed}: {:#?}\n{}",
        outcome.violations,
        run.excerpt()
    );
    let pictures = outcome.effects[&Feature::LiveMap];
    assert!(pictures >= PICTURES_MIN, "seed {seed}: {pictures} pictures\n{}", run.excerpt());
}
