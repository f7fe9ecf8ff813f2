//! The rows that dispatch adds to a booking, one per attempt. Times and candidate counts come from
//! the leader that searches. The end of a row follows from the booking, so that no late report can
//! change it.

use proto::WallMs;
use proto::record::events::event::EventKind;
use proto::record::rides::attempt::{ATTEMPTS_MAX, Attempt, AttemptError, AttemptStatus};
use proto::record::{Booking, Offer, OfferState};

/// Merges the rows that dispatch reports. A row that has ended keeps its end. Beyond
/// [`ATTEMPTS_MAX`] no row is added. The row of a wider search is an event.
pub(super) fn note(booking: &mut Booking, noted: &[Attempt], events: &mut Vec<EventKind>) {
    let rows = &mut booking.attempts;
    for said in noted.iter().take(ATTEMPTS_MAX) {
        if !rows.iter().any(|row| row.is(said)) {
            if rows.len() == ATTEMPTS_MAX {
                continue;
            }
            let leader = (said.node, said.term);
            for row in rows.iter_mut().filter(|row| (row.node, row.term) != leader) {
                end(row, AttemptStatus::Expired { why: AttemptError::LeaderChanged });
            }
            let widest = rows.iter().max_by_key(|row| row.number);
            if let Some(before) = widest.filter(|row| row.number < said.number) {
                let Attempt { number: attempt, radius_m, .. } = *said;
                let why = before.error().unwrap_or(failure_reason(before));
                events.push(EventKind::SearchWidened { attempt, radius_m, why });
            }
            rows.push(Attempt { status: AttemptStatus::Searching, ended_at: None, ..*said });
        }
        for row in rows.iter_mut().filter(|row| row.is(said)) {
            row.candidates_found = row.candidates_found.max(said.candidates_found);
            if let Some(at) = said.ended_at {
                end(row, AttemptStatus::Expired { why: failure_reason(row) });
                row.ended_at.get_or_insert(at);
            }
        }
    }
}

/// Marks that an offer was made in this attempt.
pub(super) fn mark_offered(booking: &mut Booking, number: u16) {
    let rows = booking.attempts.iter_mut().filter(|row| is_open(row));
    if let Some(row) = rows.filter(|row| row.number == number).last() {
        row.status = AttemptStatus::OffersSent;
    }
}

/// Marks the attempt in which the booking found its driver.
pub(super) fn mark_assigned(booking: &mut Booking, number: u16) {
    // A wider attempt may have begun while the offer was pending.
    let winner = booking.attempts.iter().rposition(|row| row.number == number);
    for (place, row) in booking.attempts.iter_mut().enumerate() {
        if Some(place) == winner {
            (row.status, row.ended_at) = (AttemptStatus::Assigned, None);
        } else {
            end(row, AttemptStatus::Expired { why: failure_reason(row) });
        }
    }
}

/// Ends the open rows of a cancelled booking.
pub(super) fn mark_cancelled(booking: &mut Booking) {
    booking.attempts.iter_mut().for_each(|row| end(row, AttemptStatus::Cancelled));
}

/// Ends the open rows of a booking that found no driver in time.
pub(super) fn mark_expired(booking: &mut Booking) {
    for row in &mut booking.attempts {
        end(row, AttemptStatus::Expired { why: failure_reason(row) });
    }
}

/// Stores the end time of rows that have just ended.
pub(super) fn touch(booking: &mut Booking, at: WallMs) {
    for row in booking.attempts.iter_mut().filter(|row| !is_open(row)) {
        row.ended_at.get_or_insert(at);
    }
}

/// Returns the offers that one leader made in one attempt.
pub fn offers<'a>(
    booking: &'a Booking,
    row: &'a Attempt,
) -> impl Iterator<Item = &'a (Offer, OfferState)> {
    // If two leaders had the same attempt, an offer belongs to the leader that had begun by then.
    let later = booking.attempts.iter().filter(|other| other.number == row.number);
    let later = later.map(|other| other.started_at).filter(|at| *at > row.started_at).min();
    let first = booking.attempts.iter().find(|other| other.number == row.number);
    let from = if first == Some(row) { WallMs(0) } else { row.started_at };
    booking.offers.iter().filter(move |(offer, _)| {
        offer.attempt == row.number
            && offer.created_at >= from
            && later.is_none_or(|later| offer.created_at < later)
    })
}

const fn is_open(row: &Attempt) -> bool {
    matches!(row.status, AttemptStatus::Searching | AttemptStatus::OffersSent)
}

fn end(row: &mut Attempt, status: AttemptStatus) {
    if is_open(row) {
        row.status = status;
    }
}

/// Returns why an attempt that is still open would end without a driver.
const fn failure_reason(row: &Attempt) -> AttemptError {
    if matches!(row.status, AttemptStatus::OffersSent) {
        AttemptError::NobodyAccepted
    } else {
        AttemptError::NobodyFound
    }
}
