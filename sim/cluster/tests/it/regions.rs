//! A region loses all machines and disks in a simulation run. Its rides go on in another one, from
//! the copies on drivers' phones.

use crate::seeds;
use sim_cluster::plan::schedule::{Schedule, usual};
use sim_cluster::run::{Job, run};
use sim_cluster::world::trace::Detail;

/// The most runs in CI. In more than half of them, no phone has a trip when the region is lost.
const SEEDS: u64 = 12;

#[test]
fn rides_of_a_lost_region_go_on_in_another_one() {
    for seed in seeds(SEEDS) {
        let plan = Schedule::random(seed, &usual()).in_two_regions(seed);
        let run = run(&Job::random(seed, plan, Detail::Excerpt));
        let trips = run.outcome.done.restored;
        println!("seed {seed}: {}, {trips} trips went on", run.summary());
        let replay = format!("cargo sim --regions 2 --seed {seed}");
        assert_eq!(run.outcome.violations, [], "{}\n{replay}", run.excerpt());
        if trips > 0 {
            return;
        }
    }
    panic!("no trip was under way on a phone");
}
