//! Explains how this node searched for a booking's driver. The booking's record gets one row for
//! each attempt. The full explanation comes from the running actor, or from what was stored when
//! the search ended.

use super::{BookingActor, Running};
use crate::Runtime;
use crate::rides::booking;
use domain::matching::dispatch::Step;
use proto::record::matching::explain::Explanation;
use proto::record::{Attempt, AttemptStatus};
use proto::{BookingId, MonoMs, WallMs};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Timeout for the response of an actor, which may be committing a command.
const TELL_WITHIN: Duration = Duration::from_millis(300);

impl BookingActor {
    /// Returns the attempts so far, as the booking's record stores them.
    pub(super) fn attempts(&self, running: &Running) -> Vec<Attempt> {
        let deps = self.runtime.deps();
        let mono = deps.clock.mono();
        let wall = deps.clock.wall();
        let at = |then: MonoMs| WallMs(wall.0.saturating_sub(mono.since(then)));
        let row = |step: &Step| Attempt {
            number: step.number,
            radius_m: step.radius_m,
            candidates_found: step.candidates_found,
            started_at: at(step.began_at),
            ended_at: step.ended_at.map(at),
            node: deps.node,
            term: running.term,
            status: AttemptStatus::Searching,
            error: None,
        };
        running.dispatch.steps().iter().map(row).collect()
    }

    pub(super) fn explanation(&self, running: &Running, under_way: bool) -> Explanation {
        let (searches, forgotten) = running.dispatch.searches();
        let node = self.runtime.deps().node;
        let term = running.term;
        Explanation { node, term, searches, forgotten, under_way }
    }

    pub(super) fn save_explanation(&self, running: &Running) {
        self.runtime.deps().explanations.keep(self.id, self.explanation(running, false));
    }
}

impl Runtime {
    /// Returns all explanations that this node has of a booking, one for each term in which it
    /// searched.
    pub(crate) async fn explain(&self, booking: BookingId) -> Vec<Explanation> {
        let mut told = self.deps().explanations.kept(booking).await;
        let (reply, response) = oneshot::channel();
        if self.0.bookings.actors.send_if_running(booking, booking::Message::Explain(reply))
            && let Ok(Ok(living)) = timeout(TELL_WITHIN, response).await
        {
            told.retain(|kept| kept.term != living.term);
            told.push(living);
        }
        told
    }
}
