//! The routing decision, as a function without I/O.

use proto::NodeId;
use proto::code::{Code, Refusal};
use proto::envelope::HOPS_MAX;
use std::net::SocketAddr;

/// The owner of a request, as far as this node knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    Me,
    /// Another node.
    Other {
        id: NodeId,
        /// The node's peer address; `None` if it is not a live member.
        at: Option<SocketAddr>,
    },
    /// The partition has no leader at the moment, as far as this node knows.
    NoLeader,
    /// Unknown: this node has not received enough information about the cluster yet.
    Unknown,
}

/// What to do with a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// Serve it on this node.
    Local,
    /// Forward it to another node.
    Forward {
        to: NodeId,
        /// The node's peer address.
        at: SocketAddr,
    },
    Refuse(Refusal),
}

/// Decides what to do with a request that was forwarded `hops` times.
pub fn decide(hops: u8, owner: Owner) -> Decision {
    match owner {
        Owner::Me => Decision::Local,
        Owner::Other { id, .. } if hops >= HOPS_MAX => Decision::Refuse(Refusal {
            owner: Some(id),
            ..Refusal::new(Code::NotOwner, format!("not at its owner after {hops} forwards"))
        }),
        Owner::Other { id, at: Some(at) } => Decision::Forward { to: id, at },
        Owner::Other { id, at: None } => Decision::Refuse(Refusal {
            owner: Some(id),
            ..Refusal::new(Code::Retry, format!("the owner {id} is down"))
        }),
        Owner::NoLeader => {
            Decision::Refuse(Refusal::new(Code::Retry, "the partition has no leader at the moment"))
        }
        Owner::Unknown => {
            Decision::Refuse(Refusal::new(Code::NotReady, "this node does not know the owners yet"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serves_forwards_or_refuses_depending_on_owner_and_hop_count() {
        let at: SocketAddr = "127.0.0.1:7102".parse().expect("an address");
        let alive = Owner::Other { id: NodeId(2), at: Some(at) };
        let dead = Owner::Other { id: NodeId(2), at: None };
        // owner, hops -> decision
        let table = [
            (Owner::Me, 0, "local"),
            (Owner::Me, 1, "local"),
            (Owner::Me, 2, "local"),
            (alive, 0, "forward n2"),
            (alive, 1, "forward n2"),
            (alive, 2, "NOT_OWNER, try n2"),
            (dead, 0, "RETRY, try n2"),
            (dead, 1, "RETRY, try n2"),
            (dead, 2, "NOT_OWNER, try n2"),
            (Owner::NoLeader, 0, "RETRY"),
            (Owner::NoLeader, 1, "RETRY"),
            (Owner::NoLeader, 2, "RETRY"),
            (Owner::Unknown, 0, "NOT_READY"),
            (Owner::Unknown, 1, "NOT_READY"),
            (Owner::Unknown, 2, "NOT_READY"),
        ];
        for (owner, hops, want) in table {
            let got = match decide(hops, owner) {
                Decision::Local => "local".to_owned(),
                Decision::Forward { to, .. } => format!("forward {to}"),
                Decision::Refuse(Refusal { code, owner: Some(hint), .. }) => {
                    format!("{code}, try {hint}")
                }
                Decision::Refuse(refusal) => refusal.code.to_string(),
            };
            assert_eq!(got, want, "{owner:?} after {hops} hops");
        }
    }
}
