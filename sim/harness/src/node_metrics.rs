//! The nodes' own counters, read from `/metrics` in Prometheus' text format. The checker does not
//! use them. But only nodes can count some things, such as refused holds.
//!
//! A restarted node counts from zero again. So a node is read just before it is killed, and both
//! readings are added.

use std::collections::BTreeMap;

/// Metric series with their values, summed over nodes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Counters(BTreeMap<String, f64>);

impl Counters {
    /// Parses the metrics of one node. Ignores comments, and lines with an unknown format.
    pub fn parse(text: &str) -> Self {
        let samples = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
            // Label values have no spaces, so the value follows the last space.
            let (series, value) = line.trim().rsplit_once(' ')?;
            Some((series.to_owned(), value.parse().ok()?))
        });
        Self(samples.collect())
    }

    /// Adds another reading.
    pub fn add(&mut self, other: &Self) {
        for (series, value) in &other.0 {
            *self.0.entry(series.clone()).or_default() += value;
        }
    }

    /// Returns the sum over all label values of a metric. `None` if no node has it.
    pub fn sum(&self, name: &str) -> Option<f64> {
        let mut series = self.of(name).peekable();
        series.peek()?;
        Some(series.map(|(_, value)| value).sum())
    }

    /// Returns a metric's value for one label value, summed over its other labels.
    pub fn labelled(&self, name: &str, label: &str, value: &str) -> Option<f64> {
        self.with(name, &[(label, value)])
    }

    /// Returns a metric's value for several label values, summed over its other labels.
    pub fn with(&self, name: &str, labels: &[(&str, &str)]) -> Option<f64> {
        let pairs: Vec<_> = labels.iter().map(|(label, to)| format!("{label}=\"{to}\"")).collect();
        let has_all = |series: &str| pairs.iter().all(|pair| series.contains(pair));
        let mut series = self.of(name).filter(|(series, _)| has_all(series)).peekable();
        series.peek()?;
        Some(series.map(|(_, value)| value).sum())
    }

    fn of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a str, f64)> {
        self.0.iter().filter_map(move |(series, value)| {
            let rest = series.strip_prefix(name)?;
            (rest.is_empty() || rest.starts_with('{')).then_some((rest, *value))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_are_summed_over_labels_and_nodes() {
        let text = "# TYPE hansom_pings counter\nhansom_pings_total{fate=\"applied\"} 7\n\
            hansom_pings_total{fate=\"stale\"} 2\nhansom_ready_bool 1\nhansom_pings_total_x 9\n# EOF\n";
        let mut counters = Counters::parse(text);
        counters.add(&Counters::parse(text));
        assert_eq!(counters.sum("hansom_pings_total"), Some(18.0));
        assert_eq!(counters.labelled("hansom_pings_total", "fate", "stale"), Some(4.0));
        assert_eq!(counters.sum("hansom_ready_bool"), Some(2.0));
        assert_eq!(counters.sum("hansom_none"), None);
    }
}
