//! Positions stay available. While a cut separates two sides, each side accepts positions and
//! serves searches for drivers. After all faults have ended, every node shows recent positions of
//! all drivers on duty.

use super::Violation;
use std::time::Duration;

/// The name of the invariant.
pub const INVARIANT: &str = "location served on both sides";
/// Time after a cut until the ring of each side contains only the nodes of that side.
pub const SETTLE_TIME: Duration = Duration::from_secs(4);
/// After all faults have ended, no position of a driver on duty is older than this.
pub const POSITION_AGE_MAX: Duration = Duration::from_secs(20);

/// One check from one side of a cut.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probe {
    /// When it was made.
    pub at: Duration,
    /// Time since the cut began.
    pub after: Duration,
    /// The nodes of the side.
    pub side: String,
    /// The refusal. `None` if the position was accepted and the search got a response.
    pub refused: Option<String>,
}

/// Returns a violation for each check that was refused after the ring had time to adapt.
pub fn check(probes: &[Probe]) -> Vec<Violation> {
    let settled = probes.iter().filter(|probe| probe.after >= SETTLE_TIME);
    settled
        .filter_map(|Probe { at, after, side, refused }| {
            let refused = refused.as_ref()?;
            let what =
                format!("at {at:?}, {after:?} after the cut, on the side of {side}: {refused}");
            Some(Violation::new(INVARIANT, what))
        })
        .collect()
}

/// Checks the age of the positions that a node shows of drivers on duty. The age is `None` if it
/// does not show the driver.
pub fn check_position_ages(node: &str, drivers: &[(String, Option<Duration>)]) -> Vec<Violation> {
    let stale = drivers.iter().filter(|(_, age)| age.is_none_or(|age| age > POSITION_AGE_MAX));
    stale
        .map(|(driver, age)| {
            let how = age.map_or("not at all".into(), |age| format!("at a position {age:?} old"));
            Violation::new(INVARIANT, format!("{node} shows driver {driver} {how}"))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_side_that_refuses_after_a_while_violates_the_invariant() {
        let probe = |after, refused: Option<&str>| Probe {
            at: Duration::from_secs(20),
            after: Duration::from_secs(after),
            side: "n1".into(),
            refused: refused.map(Into::into),
        };
        assert_eq!(check(&[probe(1, Some("503")), probe(9, None)]), []);
        assert_eq!(check(&[probe(9, Some("503"))]).len(), 1);
    }

    #[test]
    fn a_driver_must_be_seen_at_a_recent_position() {
        let seconds = |s| Some(Duration::from_secs(s));
        let seen = [("a".to_owned(), seconds(3)), ("b".into(), seconds(21)), ("c".into(), None)];
        assert_eq!(check_position_ages("n1", &seen).len(), 2);
    }
}
