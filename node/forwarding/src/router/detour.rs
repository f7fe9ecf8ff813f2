//! The detour around a broken link. Networks may break between two nodes that both reach a third
//! one. Then a request between the two goes through that node, as its second and last hop.

use super::NodeRouter;
use proto::code::{Code, Refusal};
use proto::envelope::{Envelope, HOPS_MAX, ResponseEnvelope};
use proto::{MonoMs, NodeId};
use std::net::SocketAddr;

/// Maximum number of members that are tried for a detour. Peers consider a dead owner alive for
/// another second, and each request to it costs as many calls.
const RELAY_ATTEMPTS_MAX: usize = 3;

impl NodeRouter {
    /// Calls the owner: directly, or through another member if the link fails its health checks or
    /// has no connection. The request may be sent twice, but takes effect once, as with every
    /// RETRY.
    pub(super) async fn call(
        &self,
        to: NodeId,
        at: SocketAddr,
        envelope: Envelope,
    ) -> Result<ResponseEnvelope, Refusal> {
        let deadline = self.clock.mono().plus_ms(envelope.deadline_ms.into());
        let is_broken = self.membership.view().broken_links().contains(self.me, to);
        if is_broken && let Some(reply) = self.send_via_relay(to, &envelope, deadline).await {
            return Ok(reply);
        }
        let deadline_ms = self.remaining_ms(deadline);
        let direct = self.pool.call(to, at, Envelope { deadline_ms, ..envelope.clone() }).await;
        if direct.is_ok() || is_broken || !self.pool.is_down(to, at) {
            return direct;
        }
        self.send_via_relay(to, &envelope, deadline).await.map_or(direct, Ok)
    }

    /// Returns the reply through the first member that reaches the owner.
    async fn send_via_relay(
        &self,
        to: NodeId,
        envelope: &Envelope,
        deadline: MonoMs,
    ) -> Option<ResponseEnvelope> {
        let view = self.membership.view();
        let relays = view.members().iter().filter(|member| {
            let reaches = |end| member.id != end && !view.broken_links().contains(member.id, end);
            reaches(self.me) && reaches(to) && !self.pool.is_down(member.id, member.peer)
        });
        for relay in relays.take(RELAY_ATTEMPTS_MAX) {
            let deadline_ms = self.remaining_ms(deadline);
            if deadline_ms == 0 || envelope.hops >= HOPS_MAX {
                break;
            }
            let around = Envelope { deadline_ms, ..envelope.clone() };
            if let Ok(reply) = self.pool.call(relay.id, relay.peer, around).await
                && !is_unreachable(&reply, to)
            {
                self.metrics.detours.inc();
                return Some(reply);
            }
        }
        None
    }
}

/// Returns true if the relay can't reach the owner either.
fn is_unreachable(reply: &ResponseEnvelope, to: NodeId) -> bool {
    let refusal = reply.result.as_ref().err();
    refusal.is_some_and(|refusal| refusal.code == Code::Retry && refusal.owner == Some(to))
}
