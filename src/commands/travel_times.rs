//! Gives `hansom roads eval` the learner of the nodes, which the crate `roads` does not know.

use domain::matching::travel_times::{Basis, area_of, learn};
use proto::record::matching::travel_times::TravelTimes;
use roads::cli::Drive;

/// Learns from the drives of `taught`, and returns the estimates for those of `asked`.
pub(crate) fn learner(taught: &[Drive], asked: &[Drive]) -> Vec<u64> {
    let basis =
        |it: &Drive| if it.is_at_speed_limits { Basis::SpeedLimits } else { Basis::MeanSpeeds };
    let mut table = TravelTimes::default();
    for drive in taught {
        learn(
            &mut table,
            basis(drive).sample(drive.hour, drive.ends, drive.plain_ms, drive.took_ms),
        );
    }
    asked
        .iter()
        .map(|it| basis(it).corrected_ms(&table, it.hour, it.ends.map(area_of), it.plain_ms))
        .collect()
}
