//! Converts the offers and attempts of a booking, and the explanation of its searches.

use domain::rides::booking::attempts::offers as offers_of;
use http_server::reader::{DataKind, Reader};
use proto::code::Refusal;
use proto::record::matching::explain::{
    CandidateOutcome, ConsideredCandidate, Dropped, Explanation, SearchRecord, SearchedNode,
};
use proto::record::{Attempt, AttemptError, AttemptStatus, Booking, Offer, OfferState};

/// Lists all offers of a booking. A rider could locate a car by booking and cancelling at three
/// places, so only the office and the driver of an offer see its distance.
pub(super) fn offers(reader: Reader, booking: &Booking) -> Vec<api::BookingOffer> {
    let made = |(offer, state): &(Offer, OfferState)| {
        let comes = matches!(state, OfferState::Accepted | OfferState::Reassigned { .. });
        let sees_all = reader.is_driver(offer.driver) || reader.is_office(DataKind::Dispatch);
        api::BookingOffer {
            offer_id: offer.id,
            driver_id: (comes || sees_all).then_some(offer.driver),
            attempt: offer.attempt,
            rank: offer.rank.unwrap_or(0),
            status: offer_status(*state),
            distance_m: sees_all.then_some(offer.distance_m),
            eta_sec: sees_all.then_some(offer.eta_s),
            score: sees_all.then_some(offer.cost_ms),
            created_at_ms: offer.created_at.0,
            expires_at_ms: offer.created_at.plus_ms(offer.ttl_ms.into()).0,
        }
    };
    booking.offers.iter().map(made).collect()
}

const fn offer_status(state: OfferState) -> api::OfferStatus {
    match state {
        OfferState::Pending => api::OfferStatus::Pending,
        OfferState::Accepted => api::OfferStatus::Accepted,
        OfferState::Declined => api::OfferStatus::Declined,
        OfferState::Expired => api::OfferStatus::Expired,
        OfferState::Cancelled => api::OfferStatus::Cancelled,
        OfferState::Reassigned { .. } => api::OfferStatus::Reassigned,
    }
}

/// Lists all attempts of a booking, oldest first.
pub(crate) fn attempts(booking: &Booking) -> Vec<api::Attempt> {
    booking.attempts.iter().map(|of| attempt(booking, of)).collect()
}

fn attempt(booking: &Booking, attempt: &Attempt) -> api::Attempt {
    let count = |wanted: Option<OfferState>| {
        let offers = offers_of(booking, attempt);
        offers.filter(|(_, state)| wanted.is_none_or(|wanted| wanted == *state)).count()
    };
    api::Attempt {
        attempt_number: attempt.number,
        search_radius_m: attempt.radius_m,
        candidates_found: attempt.candidates_found,
        offers_created: count(None),
        offers_pending: count(Some(OfferState::Pending)),
        offers_declined: count(Some(OfferState::Declined)),
        status: match attempt.status {
            AttemptStatus::Searching => api::AttemptStatus::Searching,
            AttemptStatus::OffersSent => api::AttemptStatus::OffersSent,
            AttemptStatus::Expired { .. } => api::AttemptStatus::Expired,
            AttemptStatus::Cancelled => api::AttemptStatus::Cancelled,
            AttemptStatus::Assigned => api::AttemptStatus::Assigned,
        },
        started_at_ms: attempt.started_at.0,
        completed_at_ms: attempt.ended_at.map(|at| at.0),
        error_code: attempt.error().map(attempt_error),
        node: attempt.node,
        term: attempt.term,
    }
}

pub(crate) const fn attempt_error(error: AttemptError) -> api::AttemptError {
    match error {
        AttemptError::NobodyFound => api::AttemptError::NobodyFound,
        AttemptError::NobodyAccepted => api::AttemptError::NobodyAccepted,
        AttemptError::LeaderChanged => api::AttemptError::LeaderChanged,
    }
}

fn searched_node(searched: SearchedNode) -> api::SearchedNode {
    let SearchedNode { node, ring_keys, hops, found } = searched;
    let cells = ring_keys.into_iter().map(|key| format!("{key:x}")).collect();
    api::SearchedNode { node, cells, hops, candidates: found }
}

fn considered_driver(considered: ConsideredCandidate) -> api::ConsideredDriver {
    let ConsideredCandidate { driver, rank, distance_m, eta_s, cost_ms, woken, fate, offer } =
        considered;
    let claim = match fate {
        CandidateOutcome::NotAsked => api::ClaimResult::NotAsked,
        CandidateOutcome::Asked => api::ClaimResult::Asked,
        CandidateOutcome::Granted => api::ClaimResult::Granted,
        CandidateOutcome::Lost(_) => api::ClaimResult::Lost,
        CandidateOutcome::Busy(_) => api::ClaimResult::Busy,
        CandidateOutcome::Silent => api::ClaimResult::Silent,
    };
    let other = match fate {
        CandidateOutcome::Lost(other) | CandidateOutcome::Busy(other) => other,
        CandidateOutcome::NotAsked
        | CandidateOutcome::Asked
        | CandidateOutcome::Granted
        | CandidateOutcome::Silent => None,
    };
    api::ConsideredDriver {
        driver_id: driver,
        rank: rank.unwrap_or(0),
        distance_m,
        eta_sec: eta_s,
        cost_ms,
        woken,
        claim,
        other_booking_id: other,
        offer_id: offer,
    }
}

fn dropped_driver(dropped: Dropped) -> api::DroppedDriver {
    let Dropped { driver, filter, distance_m } = dropped;
    api::DroppedDriver { driver_id: driver, filter: filter.as_str().to_owned(), distance_m }
}

fn search(searched: SearchRecord) -> api::Search {
    api::Search {
        attempt_number: searched.attempt,
        search_radius_m: searched.radius_m,
        age_ms: searched.age_ms,
        waiting: searched.waiting,
        partial: searched.partial,
        asked: searched.queried_nodes.into_iter().map(searched_node).collect(),
        considered: searched.considered.into_iter().map(considered_driver).collect(),
        dropped: searched.dropped.into_iter().map(dropped_driver).collect(),
        more_dropped: searched.more_dropped,
    }
}

/// Converts what one node stored about the searches of one term.
pub(crate) fn search_log(
    reader: Reader,
    explanation: Explanation,
) -> Result<api::SearchLog, Refusal> {
    reader.require_office(DataKind::Dispatch)?;
    Ok(api::SearchLog {
        node: explanation.node,
        term: explanation.term,
        under_way: explanation.under_way,
        searches_forgotten: explanation.forgotten,
        searches: explanation.searches.into_iter().map(search).collect(),
    })
}
