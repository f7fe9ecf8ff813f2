//! Explains how this node searched for a booking's driver. The booking's record gets one row for
//! each attempt. The full explanation comes from the running actor, or from what was stored when
//! the search ended.

use super::{ActiveSearch, DispatchActor, Dispatcher, Message};
use domain::matching::dispatch::Step;
use proto::record::matching::explain::Explanation;
use proto::record::{Attempt, AttemptStatus};
use proto::{BookingId, MonoMs, WallMs};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Timeout for the response of an actor, which may be committing a command.
const EXPLAIN_TIMEOUT: Duration = Duration::from_millis(300);

impl DispatchActor {
    /// Returns the attempts so far, as the booking's record stores them.
    pub(super) fn attempts(&self, running: &ActiveSearch) -> Vec<Attempt> {
        let mono = self.env.clock.mono();
        let wall = self.env.clock.wall();
        let at = |then: MonoMs| WallMs(wall.0.saturating_sub(mono.since(then)));
        let row = |step: &Step| Attempt {
            number: step.number,
            radius_m: step.radius_m,
            candidates_found: step.candidates_found,
            started_at: at(step.began_at),
            ended_at: step.ended_at.map(at),
            node: self.env.node,
            term: running.term,
            status: AttemptStatus::Searching,
        };
        running.dispatch.steps().iter().map(row).collect()
    }

    pub(super) fn explanation(&self, running: &ActiveSearch, under_way: bool) -> Explanation {
        let (searches, forgotten) = running.dispatch.searches();
        let node = self.env.node;
        let term = running.term;
        Explanation { node, term, searches, forgotten, under_way }
    }

    pub(super) fn save_explanation(&self, running: &ActiveSearch) {
        self.explanations.save(self.id, self.explanation(running, false));
    }
}

impl Dispatcher {
    /// Returns all explanations that this node has of a booking, one for each term in which it
    /// searched.
    pub(crate) async fn explain(&self, booking: BookingId) -> Vec<Explanation> {
        let mut explanations = self.explanations.load(booking).await;
        let (reply, response) = oneshot::channel();
        if self.actors.send_if_running(booking, Message::Explain(reply))
            && let Ok(Ok(current)) = timeout(EXPLAIN_TIMEOUT, response).await
        {
            explanations.retain(|kept| kept.term != current.term);
            explanations.push(current);
        }
        explanations
    }
}
