//! Old records move to an archive database, which has each of its faults.

use crate::{run_checked, seeds};
use sim_cluster::world::archive::{ArchiveCounts, ArchiveFault};

#[test]
fn evicted_records_survive_outages_rollbacks_and_restores() {
    for seed in seeds(1) {
        let options = "--plain --nodes 3 --with archive,payments --only slow-link";
        let ArchiveCounts { reads, failed_reads, faults, rehearsals } =
            run_checked(seed, options).archive;
        assert!(reads > 0, "seed {seed}: no evicted record was read");
        assert!(failed_reads > 0, "seed {seed}: no read met a fault");
        assert_eq!(Vec::from_iter(faults), ArchiveFault::ALL, "seed {seed}");
        assert!(rehearsals > 0, "seed {seed}: no restored cluster read an evicted record");
    }
}
