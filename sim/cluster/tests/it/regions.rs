//! A region loses all machines and disks in a simulation run. Its rides go on in another one, from
//! the copies on drivers' phones.

use crate::{run_checked, seeds};

/// The most runs in CI. In more than half of them, no phone has a trip when the region is lost.
const SEEDS: u64 = 12;

#[test]
fn rides_of_a_lost_region_go_on_in_another_one() {
    for seed in seeds(SEEDS) {
        if run_checked(seed, "--with two-regions,slow-cars").done.restored > 0 {
            return;
        }
    }
    panic!("no trip was under way on a phone");
}
