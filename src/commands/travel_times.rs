//! Gives `hansom roads eval` the learner of the nodes, which the crate `roads` does not know.

use domain::matching::travel_times::{area_of, corrected_ms, learn, sample};
use proto::record::matching::travel_times::TravelTimes;
use roads::cli::Drive;

/// Learns from the drives of `taught`, and returns the estimates for those of `asked`.
pub(crate) fn learner(taught: &[Drive], asked: &[Drive]) -> Vec<u64> {
    let mut table = TravelTimes::default();
    for drive in taught {
        learn(&mut table, sample(drive.hour, drive.ends, drive.plain_ms, drive.took_ms));
    }
    asked
        .iter()
        .map(|it| corrected_ms(&table, it.hour, it.ends.map(area_of), it.plain_ms))
        .collect()
}
