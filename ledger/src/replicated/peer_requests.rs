//! Handles requests of other ledgers.

use super::Replicated;
use crate::contract::BoxFuture;
use crate::peers::Receive;
use crate::replicated::messages::{Body, Frame, Kind, Reply};
use crate::replicated::raft::receive;
use proto::codec;
use std::sync::atomic::Ordering;

impl Receive for Replicated {
    fn receive(&self, frame: Vec<u8>) -> BoxFuture<'_, Vec<u8>> {
        Box::pin(async move {
            let reply = match codec::decode::<Frame>(&frame) {
                Ok(frame) => self.respond(frame).await,
                Err(_) => Reply::Malformed,
            };
            codec::encode(&reply)
        })
    }
}

impl Replicated {
    pub(super) async fn respond(&self, Frame { from, disk, body }: Frame) -> Reply {
        let core = &self.0;
        if core.knows_other_disk(from, disk) {
            return Reply::UnknownNode;
        }
        if core.broken.borrow().is_some() {
            return Reply::Busy;
        }
        // A sender that is not in this node's list yet is served too. It may lead the groups from
        // which this node would learn of its join.
        match body {
            Body::Change(change) => self.change(change).await.map_or(Reply::Busy, Reply::Changed),
            Body::SetDocument(new) => match self.set_document_here(new).await {
                Ok(set) => Reply::DocumentSet(set),
                Err(_) => Reply::Busy,
            },
            Body::RaftRequest(requests) => {
                let responses = requests.iter().map(|request| async {
                    let here = match (request.kind, self.here(request.group)) {
                        (Kind::Append, _) => self.giving(request.group).await?,
                        (_, Some(here)) => here,
                        (_, None) => self.replica_soon(request.group).await?,
                    };
                    if request.kind == Kind::HandOver {
                        here.old_leader.hands_over(core.clock.mono());
                    }
                    let (response, heard) =
                        receive::respond(&here.replica, &here.log, request).await?;
                    match (heard, request.kind) {
                        (false, _) => {}
                        (true, Kind::Append) => here.hears(core.clock.mono()),
                        (true, _) => here.heard_at.store(core.clock.mono().0, Ordering::Relaxed),
                    }
                    Ok(response)
                });
                Reply::Responses(futures_util::future::join_all(responses).await)
            }
            Body::GetTime => Reply::Time(core.clock.wall()),
            Body::IsMember(group) => match self.is_member(group, from).await {
                Ok(counted) => Reply::IsMember(counted),
                Err(_) => Reply::Busy,
            },
            Body::Snapshot(group, part) => match self.giving(group).await {
                Ok(here) => Reply::Snapshot(core.arrivals.take(from, &here.replica, part).await),
                Err(why) => Reply::Snapshot(Err(why)),
            },
        }
    }
}
