//! The cursors from which streams continue, as text. Clients return them unchanged.
//!
//! A cursor begins with the region of its log, because a position means nothing in another log. So
//! a client that has changed the region gets the current state.

use crate::rides::streams::{DriverCursor, Job};
use proto::record::rides::itinerary::JOBS_MAX;
use proto::rpc::Mark;
use proto::{RegionId, WallMs};
use std::fmt;
use std::str::FromStr;

/// How long a driver's cursor is valid, in milliseconds. The log keeps events for a day, and an
/// older position may be before its first event.
const CURSOR_TTL_MS: u64 = 20 * 60 * 60 * 1_000;

/// A position in the log of a booking's partition. In region 1, it is `1-12.0` for one event of a
/// command, or `1-12` for all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Cursor {
    region: u16,
    mark: Mark,
}

impl Cursor {
    pub(crate) const fn new(region: RegionId, mark: Mark) -> Self {
        Self { region: region.get(), mark }
    }

    /// Returns the position, if it belongs to the log of this region.
    pub(crate) fn position_in(self, own: RegionId) -> Option<Mark> {
        (self.region == own.get()).then_some(self.mark)
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { region, mark: Mark { index, n } } = self;
        if *n == u32::MAX {
            write!(f, "{region}-{index}")
        } else {
            write!(f, "{region}-{index}.{n}")
        }
    }
}

impl FromStr for Cursor {
    type Err = std::num::ParseIntError;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // No region has the number 0.
        let (region, place) = match text.split_once('-') {
            Some((region, place)) => (region.parse()?, place),
            None => (0, text),
        };
        let (index, n) = match place.split_once('.') {
            Some((index, n)) => (index, n.parse()?),
            None => (place, u32::MAX),
        };
        Ok(Self { region, mark: Mark { index: index.parse()?, n } })
    }
}

/// The text of a missing part.
const NONE: &str = "-";

fn part(part: Option<impl fmt::Display>) -> String {
    part.map_or_else(|| NONE.to_owned(), |part| part.to_string())
}

/// Writes a driver's position as text, with the current time. The last part shows that it is
/// complete.
pub(crate) fn encode_driver_cursor(own: RegionId, now: WallMs, place: &DriverCursor) -> String {
    let DriverCursor { mark: Mark { index, n }, jobs, offer_sent_early } = place;
    let jobs =
        jobs.iter().map(|job| format!(".{}.{}.{}", job.offer, job.booking, part(job.steps_sent)));
    format!(
        "{own}-{index}.{n}.{}.{}{}.{NONE}",
        now.0,
        part(*offer_sent_early),
        jobs.collect::<String>()
    )
}

/// Parses a driver's position. `None` if the text is malformed, too old or from another region.
pub(crate) fn parse_driver_cursor(own: RegionId, now: WallMs, text: &str) -> Option<DriverCursor> {
    fn part<T: FromStr>(text: &str) -> Option<Option<T>> {
        if text == NONE { Some(None) } else { text.parse().ok().map(Some) }
    }
    let text = text.strip_prefix(&format!("{own}-"))?;
    let parts: Vec<&str> = text.split('.').collect();
    let [index, n, at, ahead, jobs @ .., NONE] = &parts[..] else { return None };
    let mark = Mark { index: index.parse().ok()?, n: n.parse().ok()? };
    let (jobs, []) = jobs.as_chunks() else { return None };
    let job = |[offer, booking, told]: &[&str; 3]| {
        Some(Job {
            offer: offer.parse().ok()?,
            booking: booking.parse().ok()?,
            steps_sent: part(told)?,
        })
    };
    let jobs =
        jobs.iter().map(job).collect::<Option<Vec<_>>>().filter(|jobs| jobs.len() <= JOBS_MAX)?;
    let good = now.since(WallMs(at.parse().ok()?)) <= CURSOR_TTL_MS;
    good.then_some(DriverCursor { mark, jobs, offer_sent_early: part(ahead)? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{BookingId, OfferId, Slot};

    const OWN: RegionId = RegionId::FIRST;

    fn other() -> RegionId {
        RegionId::new(2).unwrap()
    }

    #[test]
    fn a_cursor_parses_unless_it_is_malformed() {
        for (index, n) in [(0, 0), (12, 3), (7, u32::MAX), (u64::MAX, 1)] {
            let mark = Mark { index, n };
            let cursor = Cursor::new(OWN, mark);
            assert_eq!(cursor.to_string().parse(), Ok(cursor));
            assert_eq!((cursor.position_in(OWN), cursor.position_in(other())), (Some(mark), None));
        }
        assert_eq!("12.3".parse::<Cursor>().unwrap().position_in(OWN), None, "it names no region");
        for text in ["", "x", "1.", ".1", "1.2.3", "-1", "x-1", "1-", "1-18446744073709551616"] {
            assert!(text.parse::<Cursor>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_driver_cursor_parses_unless_it_is_expired_or_malformed() {
        let now = WallMs(CURSOR_TTL_MS * 3);
        let mark = Mark { index: 70_000, n: u32::MAX };
        let offer = OfferId::generate(Slot(7), WallMs(5), 1);
        let booking = BookingId::generate(Slot(7), WallMs(5), 2);
        let job = |steps_sent| Job { offer, booking, steps_sent };
        for (jobs, offer_sent_early) in
            [(vec![], None), (vec![job(None)], Some(offer)), (vec![job(Some(208)); JOBS_MAX], None)]
        {
            let place = DriverCursor { mark, jobs, offer_sent_early };
            let text = encode_driver_cursor(OWN, now, &place);
            let after = |now| parse_driver_cursor(OWN, now, &text);
            assert_eq!(after(now), Some(place.clone()), "{text}");
            assert_eq!(after(now.plus_ms(CURSOR_TTL_MS)), Some(place.clone()));
            assert_eq!(after(now.plus_ms(CURSOR_TTL_MS + 1)), None, "too old");
            assert_eq!(after(WallMs(0)), Some(place), "from a clock that is ahead");
            assert_eq!(
                parse_driver_cursor(other(), now, &text),
                None,
                "it is a place in another log"
            );
            for cut in 0..text.len() - 1 {
                let cut = &text[..cut];
                assert_eq!(parse_driver_cursor(OWN, now, cut), None, "{cut}");
            }
        }
        for text in
            ["", "x", "12.0", "1.2.3.-.-.-", "1.2.3.-.-.4.-", "1.2.3.-.-.-.x", "-1.2.3.-.-.-.-"]
        {
            assert_eq!(
                parse_driver_cursor(OWN, WallMs(5), &format!("{OWN}-{text}")),
                None,
                "{text}"
            );
        }
    }
}
