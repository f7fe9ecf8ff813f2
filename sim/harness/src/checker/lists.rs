//! Checks lists of bookings that an operator read page by page, while bookings came and went. Each
//! booking that was there all the time is in the list exactly once.
//!
//! The list is that of all bookings with a driver. By the clients, a booking certainly has a driver
//! from the response to the accept until a client first sends a request to end or cancel the ride.

use super::index::{Accept, Index};
use crate::history::{Observation, Step};
use proto::BookingId;
use std::collections::BTreeMap;

/// A list of all bookings with a driver, read to its end. No page was `partial`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WholeList {
    /// When the first page was requested, in milliseconds of the run.
    pub from_ms: u64,
    /// When the last page arrived, in milliseconds of the run.
    pub to_ms: u64,
    /// The bookings of all pages, in order.
    pub bookings: Vec<BookingId>,
}

/// The result of a check of lists.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Checked {
    /// Number of entries that the lists had to have.
    pub expected: usize,
    /// What is wrong.
    pub wrong: Vec<String>,
}

/// Compares lists with what was acknowledged to riders and drivers.
pub fn check(observations: &[Observation], lists: &[WholeList]) -> Checked {
    let assigned = assigned(&Index::of(observations));
    let mut checked = Checked::default();
    for WholeList { from_ms, to_ms, bookings } in lists {
        let list = format!("the list that was read from {from_ms} to {to_ms} ms");
        let mut counts: BTreeMap<BookingId, usize> = BTreeMap::new();
        for booking in bookings {
            *counts.entry(*booking).or_default() += 1;
        }
        for (booking, count) in counts.iter().filter(|(_, count)| **count > 1) {
            checked.wrong.push(format!("{list} has booking {booking} {count} times"));
        }
        for (booking, (since_ms, until_ms)) in &assigned {
            if since_ms >= from_ms || until_ms <= to_ms {
                continue;
            }
            checked.expected += 1;
            if !counts.contains_key(booking) {
                checked.wrong.push(format!(
                    "{list} lacks booking {booking}, which had a driver from {since_ms} to \
                     {until_ms} ms"
                ));
            }
        }
    }
    checked
}

/// Returns when each booking certainly had a driver. Rides whose end was not acknowledged are left
/// out, because they may have been over earlier.
fn assigned(index: &Index) -> BTreeMap<BookingId, (u64, u64)> {
    let has_ended =
        |accept: &&Accept| index.steps.contains(&(accept.trip, accept.driver, Step::End));
    let span = |accept: &Accept| {
        let until_ms = index.earliest_end_ms(accept.trip, accept.booking);
        (accept.booking, (accept.at_ms, until_ms))
    };
    index.accepts.iter().filter(has_ended).map(span).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Operation;
    use proto::{DriverId, OfferId, Slot, TripId, WallMs};

    fn booking(n: u64) -> BookingId {
        BookingId::generate(Slot(1), WallMs(1), n)
    }

    /// Booking `n` has a driver between these times.
    fn ride(n: u64, from_ms: u64, to_ms: u64) -> [Observation; 3] {
        let booking = booking(n);
        let trip = TripId::generate(Slot(1), WallMs(1), n);
        let driver = DriverId::from_raw(n);
        let offer = OfferId::generate(Slot(1), WallMs(1), n);
        let step = Step::End;
        let accepted = Operation::AcceptAcked { offer, booking, trip, driver };
        [
            Observation { at_ms: from_ms, operation: accepted },
            Observation {
                at_ms: to_ms,
                operation: Operation::StepRequested { trip, driver, step },
            },
            Observation {
                at_ms: to_ms + 5,
                operation: Operation::StepAcked { trip, driver, step },
            },
        ]
    }

    /// Checks a list that was read from 20 to 60 ms. Bookings 1 and 2 have a driver throughout,
    /// booking 3 until 50 ms, and booking 4 from 30 ms on.
    fn check(listed: &[u64]) -> Checked {
        let rides = [ride(1, 10, 100), ride(2, 19, 61), ride(3, 10, 50), ride(4, 30, 100)];
        let bookings = listed.iter().copied().map(booking).collect();
        super::check(&rides.concat(), &[WholeList { from_ms: 20, to_ms: 60, bookings }])
    }

    #[test]
    fn a_list_may_lack_only_what_came_or_went_meanwhile() {
        let right = Checked { expected: 2, wrong: Vec::new() };
        assert_eq!(check(&[1, 2]), right);
        assert_eq!(check(&[1, 4, 2, 3]), right);
    }

    #[test]
    fn a_booking_that_is_missing_or_there_twice_is_named() {
        for (listed, booking_id, what) in [
            (&[1][..], booking(2), "lacks"),
            (&[2, 4], booking(1), "lacks"),
            (&[1, 2, 1], booking(1), "2 times"),
            (&[1, 3, 2, 3], booking(3), "2 times"),
        ] {
            let wrong = check(listed).wrong;
            assert_eq!(wrong.len(), 1, "{wrong:?}");
            assert!(wrong[0].contains(&booking_id.to_string()), "{wrong:?}");
            assert!(wrong[0].contains(what), "{wrong:?}");
        }
    }

    #[test]
    fn a_booking_is_not_expected_once_its_rider_requested_to_cancel() {
        let mut seen = ride(1, 10, 100).to_vec();
        let list = WholeList { from_ms: 20, to_ms: 60, bookings: Vec::new() };
        assert_eq!(super::check(&seen, std::slice::from_ref(&list)).wrong.len(), 1);
        seen.push(Observation {
            at_ms: 40,
            operation: Operation::CancelRequested { booking: booking(1) },
        });
        assert_eq!(super::check(&seen, &[list]), Checked::default());
    }
}
