//! Positions of cars, and what the owners of cells send each other.

pub mod cell;
pub mod pings;

/// Returns true if a fix is worse than 100 m, as one from cell towers is. An accuracy of 0 is
/// unknown, and counts as good.
pub const fn is_coarse(accuracy_m: u16) -> bool {
    accuracy_m > 100
}
