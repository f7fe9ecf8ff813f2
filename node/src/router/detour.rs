//! The detour around a broken link. Networks may break between two nodes that both reach a third
//! one. Then a request between the two goes through that node, as its second and last hop.

use super::NodeRouter;
use proto::NodeId;
use proto::code::{Code, Refusal};
use proto::envelope::{Envelope, HOPS_MAX, Reply, Route};
use std::net::SocketAddr;

/// The most members that are tried for a detour. Peers consider a dead owner alive for another
/// second, and each request to it costs as many calls.
const DETOURS_MAX: usize = 3;

impl NodeRouter {
    /// Calls the owner: directly, or through another member if no connection to the owner can be
    /// established. The request may be sent twice, but takes effect once, as with every RETRY.
    pub(super) async fn call(
        &self,
        to: NodeId,
        at: SocketAddr,
        envelope: Envelope,
    ) -> Result<Reply, Refusal> {
        let began = self.clock.mono();
        let straight = self.pool.call(to, at, envelope.clone()).await;
        let relayed = envelope.hops < HOPS_MAX && !matches!(envelope.route, Route::Node(_));
        if straight.is_ok() || !relayed || !self.pool.is_down(to, at) {
            return straight;
        }
        let view = self.membership.view();
        let others = view.members().iter().filter(|member| ![self.me, to].contains(&member.id));
        let open = others.filter(|member| !self.pool.is_down(member.id, member.peer));
        for member in open.take(DETOURS_MAX) {
            let spent = u32::try_from(self.clock.mono().since(began)).unwrap_or(u32::MAX);
            let deadline_ms = envelope.deadline_ms.saturating_sub(spent);
            if deadline_ms == 0 {
                break;
            }
            let around = Envelope { deadline_ms, ..envelope.clone() };
            match self.pool.call(member.id, member.peer, around).await {
                Ok(reply) if !is_unreachable(&reply, to) => {
                    self.metrics.detours.inc();
                    return Ok(reply);
                }
                Ok(_) | Err(_) => {}
            }
        }
        straight
    }
}

/// Returns true if the relay can't reach the owner either.
fn is_unreachable(reply: &Reply, to: NodeId) -> bool {
    let refusal = reply.result.as_ref().err();
    refusal.is_some_and(|refusal| refusal.code == Code::Retry && refusal.owner == Some(to))
}
