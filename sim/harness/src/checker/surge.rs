//! Checks the surge that nodes quote along a line of places, within one minute. All nodes quote the
//! same, and neighbouring areas differ by 0.4 at most.

/// Number of places in a line.
const PLACES: u8 = 17;
/// Distance between two places, in degrees of latitude: 550 m. That is less than the edge of an
/// area, so both are in one area or in neighbouring ones.
const STEP_DEGREES: f64 = 0.005;
/// The largest difference between neighbours, with room for rounding.
const SLOPE_MAX: f64 = 0.401;

/// What a node has quoted.
#[derive(Debug, Clone, PartialEq)]
pub struct Line {
    pub node: String,
    /// The surge at each of the [`latitudes`], as a factor.
    pub surges: Vec<f64>,
}

impl Line {
    /// Returns true if the surge differs between places. Otherwise the line proves little.
    pub fn varies(&self) -> bool {
        self.surges.windows(2).any(|pair| pair[0] != pair[1])
    }
}

/// Returns the latitudes of a line that leads 9 km north, in degrees.
pub fn latitudes(south: f64) -> impl Iterator<Item = f64> {
    (0..PLACES).map(move |place| south + STEP_DEGREES * f64::from(place))
}

/// Returns what is wrong with the lines of several nodes.
pub fn check(lines: &[Line]) -> Vec<String> {
    let mut wrong = Vec::new();
    let Some(first) = lines.first() else { return wrong };
    for Line { node, surges } in lines {
        if *surges != first.surges {
            let Line { node: other, surges: others } = first;
            wrong.push(format!("{node} quotes {surges:?}, but {other} quotes {others:?}"));
        }
        if surges.windows(2).any(|pair| (pair[0] - pair[1]).abs() > SLOPE_MAX) {
            wrong.push(format!("{node} quotes neighbours that differ by over 0.4: {surges:?}"));
        }
    }
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_with_another_surge_and_a_steep_border_are_named() {
        let line = |node: &str, surges: [f64; 3]| Line { node: node.into(), surges: surges.into() };
        let right = line("n1", [1.8, 1.4, 1.0]);
        assert_eq!(check(&[right.clone(), right.clone()]), Vec::<String>::new());
        let other = check(&[right, line("n2", [1.8, 1.5, 1.2])]);
        assert!(other.len() == 1 && other[0].starts_with("n2 quotes [1.8, 1.5"), "{other:?}");
        let steep = check(&[line("n1", [1.5, 1.0, 1.0])]);
        assert!(steep.len() == 1 && steep[0].contains("over 0.4"), "{steep:?}");
    }
}
