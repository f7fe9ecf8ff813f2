//! The node flags that follow from a simulated city.

use h3o::CellIndex;
use sim_harness::policy::ScaledPolicy;

/// Returns the flags for `hansom node`. The cells in `split` are split from the start.
pub(crate) fn flags(policy: &ScaledPolicy, split: &[CellIndex]) -> Vec<String> {
    let mut flags = policy.flags();
    if !split.is_empty() {
        let cells: Vec<String> = split.iter().map(ToString::to_string).collect();
        flags.extend(["--split-cells".to_owned(), cells.join(",")]);
    }
    flags
}
