//! Compares minutes with something and minutes without it. The speed of a machine changes, so each
//! minute is compared with the mean of its neighbours only, and the median of all pairs counts.

use super::Row;
use crate::stats::Spread;
use std::fmt::Write as _;

/// In a minute in which other machines took more of the processor time than this, in percent, times
/// mean nothing.
const STOLEN_MAX_PCT: f64 = 10.0;
/// A time that is longer than this, in seconds, counts anyway. A few slow moments hardly change it.
const LONG_S: f64 = 90.0;

type Figure = fn(&Row) -> f64;

/// The comparisons: a disturbance, the one without it, and the name and the value of a figure.
const COMPARED: [(&str, &str, &str, Figure); 4] = [
    ("traced", "untraced", "time to an offer, p95", |row| row.offer_p95_ms),
    ("sink-down", "sink", "time to an offer, p95", |row| row.offer_p95_ms),
    ("paid", "unpaid", "end of a trip, p99", |row| row.end_p99_ms),
    ("copied", "uncopied", "trip calls, p99", |row| row.step_p99_ms),
];

/// Returns a line for each comparison that the rows contain.
pub(super) fn lines(rows: &[Row]) -> String {
    let mut text = String::new();
    for (with, without, what, figure) in COMPARED {
        let counts = |row: &Row| row.stolen_pct <= STOLEN_MAX_PCT || row.to_s - row.from_s > LONG_S;
        let mut pairs = 0;
        let mut ratios = Vec::new();
        let mut more = Vec::new();
        for (at, with) in rows.iter().enumerate().filter(|(_, row)| row.what == with) {
            let beside = rows.iter().take(at + 2).skip(at.saturating_sub(1));
            let mut beside: Vec<&Row> = beside.filter(|row| row.what == without).collect();
            pairs += usize::from(!beside.is_empty());
            beside.retain(|row| counts(row));
            if counts(with) && !beside.is_empty() {
                let mean = |of: Figure| {
                    beside.iter().map(|row| of(row)).sum::<f64>() / beside.len() as f64
                };
                ratios.push(figure(with) / mean(figure).max(f64::MIN_POSITIVE));
                more.push(with.commands - mean(|row| row.commands));
            }
        }
        if ratios.is_empty() {
            continue;
        }
        let least = ratios.iter().copied().fold(f64::INFINITY, f64::min);
        let more = Spread::of(more).p50;
        let number = ratios.len();
        let Spread { p50, max, .. } = Spread::of(ratios);
        // Writing to a string cannot fail.
        let _infallible = writeln!(
            text,
            "{with} beside {without}: {what} {p50:.2} times ({least:.2} to {max:.2} in {number} of \
             {pairs} pairs), {more:+.1} commands a ride"
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_minute_is_compared_with_its_neighbours_unless_the_machine_was_slow() {
        let row = |what: &str, end_p99_ms, commands, stolen_pct| Row {
            what: what.to_owned(),
            end_p99_ms,
            commands,
            stolen_pct,
            ..Row::default()
        };
        let rows = [
            row("paid", 11.0, 15.0, 0.0),
            row("unpaid", 10.0, 13.0, 0.0),
            row("paid", 22.5, 15.5, 0.0),
            row("unpaid", 20.0, 13.0, 0.0),
            row("kill", 99.0, 0.0, 0.0),
            row("paid", 90.0, 15.0, 0.0),
            row("unpaid", 10.0, 13.0, 25.0),
        ];
        let expected = "paid beside unpaid: end of a trip, p99 1.10 times (1.10 to 1.50 in 2 of 3 \
                        pairs), +2.0 commands a ride\n";
        assert_eq!(lines(&rows), expected);
        assert_eq!(lines(&rows[..1]), "");
    }
}
