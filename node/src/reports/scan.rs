//! How far a total has read the daybook of each partition. Its text is the cursor of the next page,
//! so a node keeps nothing between two pages, and any node can continue.

use http_server::problem::Problem;
use proto::WallMs;
use proto::record::daybook::Position;
use std::ops::Range;

/// Maximum number of partitions that are read at the same time. Each adds 50 bytes to a cursor.
const OPEN_MAX: usize = 16;

/// Returns a position as `TIME.BOOKING`.
pub(super) fn format_position(Position { at, booking }: Position) -> String {
    format!("{}.{booking}", at.0)
}

pub(super) fn parse_position(text: &str) -> Option<Position> {
    let (at, booking) = text.split_once('.')?;
    Some(Position { at: WallMs(at.parse().ok()?), booking: booking.parse().ok()? })
}

pub(super) fn bad_cursor() -> Problem {
    Problem::bad_request("cursor", "must be the next_cursor of a page")
}

/// A scan of some partitions, which it knows by their indexes. It reads each from its newest row to
/// its oldest.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Scan {
    /// The partitions that have not begun.
    waiting: Range<usize>,
    /// Those that have begun but not ended, each with the last position that was read.
    open: Vec<(usize, Position)>,
}

impl Scan {
    pub(super) const fn new(partitions: usize) -> Self {
        Self { waiting: 0..partitions, open: Vec::new() }
    }

    /// Reads a [`Self::cursor`]. `None` if it is not one of a scan of so many partitions.
    pub(super) fn parse(cursor: &str, partitions: usize) -> Option<Self> {
        let mut parts = cursor.split('~');
        let begun: usize = parts.next()?.parse().ok()?;
        let mut open = Vec::new();
        for part in parts {
            let (index, position) = part.split_once('.')?;
            let index = index.parse::<usize>().ok().filter(|index| *index < begun)?;
            open.push((index, parse_position(position)?));
        }
        (begun <= partitions && open.len() <= OPEN_MAX)
            .then_some(Self { waiting: begun..partitions, open })
    }

    pub(super) fn is_done(&self) -> bool {
        self.waiting.is_empty() && self.open.is_empty()
    }

    /// Returns the text from which the scan continues. `None` at its end.
    pub(super) fn cursor(&self) -> Option<String> {
        let mut parts = vec![self.waiting.start.to_string()];
        let open = self.open.iter();
        parts.extend(open.map(|(index, before)| format!("{index}.{}", format_position(*before))));
        (!self.is_done()).then(|| parts.join("~"))
    }

    /// Removes and returns the next reads: a partition, and the position before which to read it.
    /// None is after `end`. A partition that has more rows must be given to [`Self::resume`].
    pub(super) fn take_reads(&mut self, end: Position) -> Vec<(usize, Position)> {
        let room = OPEN_MAX.saturating_sub(self.open.len());
        let new = self.waiting.by_ref().take(room).map(|index| (index, end));
        self.open.drain(..).map(|(index, before)| (index, before.min(end))).chain(new).collect()
    }

    pub(super) fn resume(&mut self, index: usize, before: Position) {
        self.open.push((index, before));
    }

    /// Estimates how much was read, as if the rows were spread evenly over a period.
    pub(super) fn done_percent(&self, since: WallMs, until: WallMs) -> u64 {
        let period_ms = until.since(since).max(1);
        let unread_ms = self.open.iter().map(|(_, before)| before.at.since(since).min(period_ms));
        let unread_ms = unread_ms.sum::<u64>() + self.waiting.len() as u64 * period_ms;
        100 - (100 * unread_ms).div_ceil(self.waiting.end.max(1) as u64 * period_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(at: u64) -> Position {
        Position { at: WallMs(at), booking: samples::booking_id(at) }
    }

    #[test]
    fn a_scan_continues_from_its_cursor_and_reads_each_part_once() {
        const PARTITIONS: usize = 40;
        let (mut reads, mut percents) = (Vec::new(), Vec::new());
        let mut cursor = Scan::new(PARTITIONS).cursor();
        while let Some(text) = cursor {
            let mut scan = Scan::parse(&text, PARTITIONS).unwrap();
            for (index, before) in scan.take_reads(position(100)) {
                reads.push((index, before.at.0));
                // Every other partition needs a second read.
                if index.is_multiple_of(2) && before == position(100) {
                    scan.resume(index, position(50));
                }
            }
            percents.push(scan.done_percent(WallMs(0), WallMs(100)));
            cursor = scan.cursor();
        }
        let second = (0..PARTITIONS).step_by(2).map(|index| (index, 50));
        let mut expected = Vec::from_iter((0..PARTITIONS).map(|index| (index, 100)).chain(second));
        expected.sort_unstable();
        reads.sort_unstable();
        assert_eq!(reads, expected);
        assert_eq!(percents, [30, 55, 82, 97, 100]);
    }

    #[test]
    fn a_cursor_cannot_name_other_partitions_or_too_many() {
        let open = format!("~1.{}", format_position(position(5)));
        assert!(Scan::parse(&format!("2{open}"), 2).is_some());
        let too_many = format!("2{}", open.repeat(OPEN_MAX + 1));
        for cursor in ["", "3", "2~1.5", &format!("1{open}"), &too_many] {
            assert_eq!(Scan::parse(cursor, 2), None, "{cursor}");
        }
    }
}
