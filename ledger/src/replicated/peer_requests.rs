//! Handles requests of other ledgers.

use super::Replicated;
use crate::contract::BoxFuture;
use crate::peers::{Lane, Receive};
use crate::replicated::messages::{Body, Frame, Kind, LedgerResponse};
use crate::replicated::raft::receive;
use crate::replicated::rollback::Stamp;
use proto::units::Agreement;
use proto::{NodeId, codec};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Time limit for a reply that needs a confirmation by a quorum, or a read from the disk.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

impl Receive for Replicated {
    fn receive(&self, frame: Vec<u8>) -> BoxFuture<'_, Vec<u8>> {
        Box::pin(async move {
            let (from, reply) = match codec::decode::<Frame>(&frame) {
                Ok(frame) => (frame.from, self.respond(frame).await),
                Err(_) => (NodeId::NONE, LedgerResponse::Malformed),
            };
            codec::encode(&(self.stamp_for(from), reply))
        })
    }
}

impl Replicated {
    pub(crate) fn stamp_for(&self, to: NodeId) -> Stamp {
        self.0.sender.rollback.stamp_for(to)
    }

    /// Sends a request to a node, which may be this one, and returns the reply.
    pub(super) async fn request(
        &self,
        to: NodeId,
        lane: Lane,
        body: Body,
    ) -> Result<LedgerResponse, String> {
        if to != self.0.me() {
            return self.0.sender.call(to, lane, REPLY_TIMEOUT, body).await;
        }
        Ok(self.serve(to, body).await)
    }

    pub(super) async fn respond(&self, Frame { from, disk, stamp, body }: Frame) -> LedgerResponse {
        let core = &self.0;
        if core.knows_other_disk(from, disk) {
            return LedgerResponse::UnknownNode;
        }
        // The sender may be the node whose disk went back, which is trusted with nothing else.
        if matches!(body, Body::LostWrites) {
            core.has_unrecorded_loss.send_replace(true);
        }
        if core.sender.rollback.check(from, stamp).is_err()
            || core.forks.has_forked()
            || core.broken.borrow().is_some()
            || core.sender.is_withdrawn(&body)
        {
            return LedgerResponse::Busy;
        }
        // A sender that is not in this node's list yet is served too. It may lead the groups from
        // which this node would learn of its join.
        self.serve(from, body).await
    }

    /// An `async fn` is compiled again in each crate that awaits it, with all that it calls. This
    /// one reaches most of openraft, so the box keeps that code in this crate.
    fn serve(&self, from: NodeId, body: Body) -> BoxFuture<'_, LedgerResponse> {
        Box::pin(self.serve_body(from, body))
    }

    async fn serve_body(&self, from: NodeId, body: Body) -> LedgerResponse {
        let core = &self.0;
        match body {
            Body::Change(change) => self
                .propose_change(change)
                .await
                .map_or(LedgerResponse::Busy, LedgerResponse::Changed),
            Body::SetDocument(new) => match self.set_document_as_leader(new).await {
                Ok(set) => LedgerResponse::DocumentSet(set),
                Err(_) => LedgerResponse::Busy,
            },
            Body::RaftRequest(requests) => {
                let responses = requests.iter().map(|request| async {
                    let here = match (request.kind, self.find_replica(request.group)) {
                        (Kind::Append, _) => self.replica_for_data(request.group).await?,
                        (_, Some(here)) => here,
                        (_, None) => self.replica_with_timeout(request.group).await?,
                    };
                    if request.kind == Kind::HandOver {
                        here.old_leader.record_handover(core.clock.mono());
                    }
                    let (response, heard) = receive::respond(
                        &here.replica,
                        &here.log,
                        &here.lags,
                        &core.forks,
                        request,
                    )
                    .await?;
                    match (heard, request.kind) {
                        (false, _) => {}
                        (true, Kind::Append) => here.record_leader_contact(core.clock.mono()),
                        (true, _) => here.heard_at.store(core.clock.mono().0, Ordering::Relaxed),
                    }
                    Ok(response)
                });
                LedgerResponse::Responses(futures_util::future::join_all(responses).await)
            }
            Body::GetTime => LedgerResponse::Time(core.clock.agreement().map(Agreement::reading)),
            Body::LostWrites => LedgerResponse::Noted,
            Body::GetSegment(address, segment) => {
                let bytes = core.deps.segments.load(address, segment).await;
                bytes.map_or(LedgerResponse::Busy, |bytes| LedgerResponse::Segment(bytes.into()))
            }
            Body::Leads(group) => {
                self.redundancy_of(group).await.map_or(LedgerResponse::Busy, LedgerResponse::Leads)
            }
            Body::Hold(cut, group) => self
                .hold_group(cut, group)
                .await
                .map_or(LedgerResponse::Busy, LedgerResponse::LastCommand),
            Body::Release(group) => self
                .release_group(group)
                .await
                .map_or(LedgerResponse::Busy, LedgerResponse::LastCommand),
            Body::GetObject(id) => {
                self.local_object(&id).await.map_or(LedgerResponse::Busy, LedgerResponse::Object)
            }
            Body::IsMember(group) => match self.is_member(group, from).await {
                Ok(counted) => LedgerResponse::IsMember(counted),
                Err(_) => LedgerResponse::Busy,
            },
            Body::Snapshot(group, part) => match self.replica_for_data(group).await {
                Ok(here) => LedgerResponse::Snapshot(
                    core.incoming_snapshots
                        .receive_part(from, &here.replica, &here.log, &core.forks, part)
                        .await,
                ),
                Err(why) => LedgerResponse::Snapshot(Err(why)),
            },
        }
    }
}
