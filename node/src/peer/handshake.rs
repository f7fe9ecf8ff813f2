//! The handshake at the start of every connection between nodes. Both sides send their identity.
//! Then both prove that they hold the cluster key, the dialler first, so that an unauthenticated
//! peer learns nothing. Until then no byte reaches tarpc.
//!
//! Each Hello has a public key that was generated for this connection (X25519, RFC 7748). The keys
//! for the rest of the connection are derived from both public keys, the cluster key and the whole
//! handshake. So a recording stays unreadable even if the cluster key is exposed later.
//!
//! ```text
//! dialler -> Hello{cluster, node, versions, priority, nonce, public}
//!         <- Hello{...}            or Refused{why}
//!         -> Proof{tag}
//!         <- Proof{tag}            or Refused{why}
//! ```
//!
//! A tag is the HMAC-SHA256 (RFC 2104) of the prover's role and both hellos, under the cluster key.
//! Their nonces make a recorded tag useless, and the role makes a reflected one useless.

use crate::peer::encryption::Keys;
use crate::random::SeededRandom;
use hkdf::Hkdf;
use hmac::{Hmac, KeyInit as _, Mac as _};
use membership::ClusterKey;
use proto::{NodeId, codec, envelope};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use x25519_dalek::{PublicKey, StaticSecret};

/// The largest handshake message, in bytes: a cluster name and a few numbers. An unauthenticated
/// peer can't make this node allocate more.
const MESSAGE_MAX: u16 = 512;
/// Separates this proof from other uses, because the same key also encrypts gossip.
const PURPOSE: &[u8] = b"hansom peer hello 3";

/// The identity of this node, and what it requires of peers.
#[derive(Debug)]
pub struct Identity {
    /// Nodes with another text are refused. For calls it is the cluster's name and id, and for
    /// [probes](super::probe) the name alone.
    pub cluster: String,
    /// The id of this node. [`NodeId::NONE`] for probes.
    pub node: NodeId,
    /// The secret that all nodes of the cluster share.
    pub key: ClusterKey,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Hello {
    cluster: String,
    node: NodeId,
    envelope: u8,
    priority: Priority,
    nonce: [u8; 24],
    /// Generated for this connection.
    public: [u8; 32],
}

/// Which threads serve a connection. The dialler chooses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Priority {
    /// Those that serve clients and run the actors.
    Normal,
    /// The thread for consensus, which no overload delays.
    Urgent,
    /// Those of the emergency service, which no pace delays either.
    Emergency,
}

/// Why a peer was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum HandshakeRefusal {
    /// The peer belongs to another cluster.
    Cluster,
    /// The peer uses another version of the envelope.
    Version,
    /// The peer does not hold the cluster key.
    Key,
    /// The peer is not the node that is expected at this address.
    Node,
    /// The listener takes no calls yet, because it has not found its cluster.
    Starting,
}

#[derive(Debug, Serialize, Deserialize)]
enum Message {
    Hello(Hello),
    Proof(Vec<u8>),
    Refused(HandshakeRefusal),
}

/// Why a handshake failed. The connection is closed, and nothing else has happened.
#[derive(Debug, thiserror::Error)]
pub enum HelloError {
    /// The stream broke, or a message was not valid.
    #[error("handshake broken: {0}")]
    Io(#[from] io::Error),
    /// This node refused the peer.
    #[error("peer refused, reason {0:?}")]
    TurnedAway(HandshakeRefusal),
    /// The peer refused this node.
    #[error("refused by the peer, reason {0:?}")]
    WereTurnedAway(HandshakeRefusal),
}

/// Performs the handshake as the dialler, with the node `expected`. Returns the keys for the rest
/// of the connection.
pub async fn dial<S>(
    stream: &mut S,
    me: &Identity,
    (expected, priority): (NodeId, Priority),
    rng: &SeededRandom,
) -> Result<Keys, HelloError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let (mine, secret) = me.hello(priority, rng);
    send(stream, &Message::Hello(mine.clone())).await?;
    let theirs = expect_hello(stream).await?;
    if theirs.node != expected {
        return Err(HelloError::TurnedAway(HandshakeRefusal::Node));
    }
    me.check(&theirs).map_err(HelloError::TurnedAway)?;
    let transcript = Transcript { dialler: &mine, listener: &theirs };
    send(stream, &Message::Proof(me.prove(Role::Dialler, &transcript))).await?;
    if me.verify(Role::Listener, &transcript, &expect_proof(stream).await?) {
        Ok(me.keys(Role::Dialler, &transcript, &secret))
    } else {
        Err(HelloError::TurnedAway(HandshakeRefusal::Key))
    }
}

/// Performs the handshake as the listener, with the identity that `identity_for` returns for the
/// dialler. Returns the node that dialled with its priority, and the keys for the rest of the
/// connection.
pub async fn respond<'a, S>(
    stream: &mut S,
    identity_for: impl FnOnce(NodeId) -> Option<&'a Identity>,
    rng: &SeededRandom,
) -> Result<((NodeId, Priority), Keys), HelloError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let theirs = expect_hello(stream).await?;
    let me = identity_for(theirs.node).ok_or(HandshakeRefusal::Starting);
    let me = match me.and_then(|me| me.check(&theirs).map(|()| me)) {
        Ok(me) => me,
        Err(why) => {
            send(stream, &Message::Refused(why)).await?;
            return Err(HelloError::TurnedAway(why));
        }
    };
    let (mine, secret) = me.hello(theirs.priority, rng);
    send(stream, &Message::Hello(mine.clone())).await?;
    let transcript = Transcript { dialler: &theirs, listener: &mine };
    if !me.verify(Role::Dialler, &transcript, &expect_proof(stream).await?) {
        send(stream, &Message::Refused(HandshakeRefusal::Key)).await?;
        return Err(HelloError::TurnedAway(HandshakeRefusal::Key));
    }
    send(stream, &Message::Proof(me.prove(Role::Listener, &transcript))).await?;
    Ok(((theirs.node, theirs.priority), me.keys(Role::Listener, &transcript, &secret)))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Dialler,
    Listener,
}

struct Transcript<'a> {
    dialler: &'a Hello,
    listener: &'a Hello,
}

impl Transcript<'_> {
    fn bytes(&self, prover: Role) -> Vec<u8> {
        let role: &[u8] = match prover {
            Role::Dialler => b"dialler",
            Role::Listener => b"listener",
        };
        let dialler = codec::encode(self.dialler);
        let listener = codec::encode(self.listener);
        [PURPOSE, role, &dialler, &listener].concat()
    }
}

impl Identity {
    /// Returns the first message of this node, and the secret that belongs to its public key.
    fn hello(&self, priority: Priority, rng: &SeededRandom) -> (Hello, StaticSecret) {
        let mut nonce = [0; 24];
        let mut secret = [0; 32];
        rng.fill(&mut nonce);
        rng.fill_secret(&mut secret);
        let secret = StaticSecret::from(secret);
        let cluster = self.cluster.clone();
        let public = PublicKey::from(&secret).to_bytes();
        let hello = Hello {
            cluster,
            node: self.node,
            envelope: envelope::VERSION,
            priority,
            nonce,
            public,
        };
        (hello, secret)
    }

    /// Returns the keys of the connection, one for each direction.
    fn keys(&self, me: Role, transcript: &Transcript<'_>, secret: &StaticSecret) -> Keys {
        let theirs = match me {
            Role::Dialler => transcript.listener.public,
            Role::Listener => transcript.dialler.public,
        };
        let shared = secret.diffie_hellman(&PublicKey::from(theirs));
        let source = Hkdf::<Sha256>::new(Some(self.key.bytes()), shared.as_bytes());
        let of = |sender: Role| {
            let mut key = [0; 32];
            source
                .expand(&transcript.bytes(sender), &mut key)
                .expect("32 bytes are within HKDF's 8,160");
            key
        };
        let dialler = of(Role::Dialler);
        let listener = of(Role::Listener);
        match me {
            Role::Dialler => Keys { sends: dialler, hears: listener },
            Role::Listener => Keys { sends: listener, hears: dialler },
        }
    }
    fn check(&self, theirs: &Hello) -> Result<(), HandshakeRefusal> {
        if theirs.cluster != self.cluster {
            return Err(HandshakeRefusal::Cluster);
        }
        if theirs.envelope != envelope::VERSION {
            return Err(HandshakeRefusal::Version);
        }
        Ok(())
    }
    fn tag(&self, prover: Role, transcript: &Transcript<'_>) -> Hmac<Sha256> {
        let mac = Hmac::<Sha256>::new_from_slice(self.key.bytes());
        let mut mac = mac.expect("a key may have any length");
        mac.update(&transcript.bytes(prover));
        mac
    }
    fn prove(&self, prover: Role, transcript: &Transcript<'_>) -> Vec<u8> {
        self.tag(prover, transcript).finalize().into_bytes().to_vec()
    }
    fn verify(&self, prover: Role, transcript: &Transcript<'_>, tag: &[u8]) -> bool {
        self.tag(prover, transcript).verify_slice(tag).is_ok()
    }
}

async fn expect_hello<S: AsyncRead + Unpin>(stream: &mut S) -> Result<Hello, HelloError> {
    match receive(stream, MESSAGE_MAX).await? {
        Message::Hello(hello) => Ok(hello),
        Message::Refused(why) => Err(HelloError::WereTurnedAway(why)),
        Message::Proof(_) => Err(out_of_turn()),
    }
}

async fn expect_proof<S: AsyncRead + Unpin>(stream: &mut S) -> Result<Vec<u8>, HelloError> {
    match receive(stream, MESSAGE_MAX).await? {
        Message::Proof(tag) => Ok(tag),
        Message::Refused(why) => Err(HelloError::WereTurnedAway(why)),
        Message::Hello(_) => Err(out_of_turn()),
    }
}

fn out_of_turn() -> HelloError {
    HelloError::Io(io::Error::new(io::ErrorKind::InvalidData, "unexpected handshake message"))
}

/// Sends a message of at most 65,535 bytes behind its length.
pub(super) async fn send<S: AsyncWrite + Unpin>(
    stream: &mut S,
    message: &impl Serialize,
) -> io::Result<()> {
    let body = codec::encode(message);
    let length = u16::try_from(body.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes()[..], &body].concat()).await?;
    stream.flush().await
}

pub(super) async fn receive<M: DeserializeOwned, S: AsyncRead + Unpin>(
    stream: &mut S,
    max: u16,
) -> io::Result<M> {
    let invalid = |what: String| io::Error::new(io::ErrorKind::InvalidData, what);
    let length = stream.read_u16().await?;
    if length > max {
        return Err(invalid(format!("{length} bytes, the limit is {max}")));
    }
    let mut body = vec![0; usize::from(length)];
    stream.read_exact(&mut body).await?;
    codec::decode(&body).map_err(|error| invalid(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use membership::Purpose;

    fn identity(cluster: &str, node: u64, key: u8) -> Identity {
        let secret = format!("sixteen bytes, or more: {key}");
        let key = ClusterKey::derive(cluster, &secret, Purpose::Hello).expect("long enough");
        Identity { cluster: cluster.into(), node: NodeId(node), key }
    }

    async fn meet(
        dialler: Identity,
        expected: u64,
        listener: Identity,
    ) -> (Result<Keys, HelloError>, Result<(NodeId, Keys), HelloError>) {
        let (mut near, mut far) = tokio::io::duplex(4096);
        let a = SeededRandom::from_seed(1);
        let b = SeededRandom::from_seed(2);
        let dialled = async {
            let result = dial(&mut near, &dialler, (NodeId(expected), Priority::Normal), &a).await;
            drop(near);
            result
        };
        let responded = async {
            let result = respond(&mut far, |_| Some(&listener), &b).await;
            drop(far);
            result.map(|((node, _), keys)| (node, keys))
        };
        tokio::join!(dialled, responded)
    }

    #[tokio::test]
    async fn two_nodes_of_one_cluster_meet() {
        let (dialled, responded) = meet(identity("c", 1, 7), 2, identity("c", 2, 7)).await;
        let dialler = dialled.expect("meets");
        let (node, listener) = responded.expect("meets");
        assert_eq!(node, NodeId(1));
        assert_eq!((dialler.sends, dialler.hears), (listener.hears, listener.sends));
        assert_ne!(dialler.sends, dialler.hears);
    }

    #[tokio::test]
    async fn a_stranger_without_the_key_is_turned_away_by_both() {
        let (dialled, responded) = meet(identity("c", 1, 7), 2, identity("c", 2, 8)).await;
        assert!(
            matches!(dialled, Err(HelloError::WereTurnedAway(HandshakeRefusal::Key))),
            "{dialled:?}"
        );
        assert!(
            matches!(responded, Err(HelloError::TurnedAway(HandshakeRefusal::Key))),
            "{responded:?}"
        );
    }

    #[tokio::test]
    async fn a_node_of_another_cluster_is_turned_away() {
        let (dialled, responded) = meet(identity("c", 1, 7), 2, identity("d", 2, 7)).await;
        assert!(matches!(dialled, Err(HelloError::WereTurnedAway(HandshakeRefusal::Cluster))));
        assert!(matches!(responded, Err(HelloError::TurnedAway(HandshakeRefusal::Cluster))));
    }

    #[tokio::test]
    async fn another_node_than_the_expected_one_is_not_talked_to() {
        let (dialled, responded) = meet(identity("c", 1, 7), 3, identity("c", 2, 7)).await;
        assert!(
            matches!(dialled, Err(HelloError::TurnedAway(HandshakeRefusal::Node))),
            "{dialled:?}"
        );
        assert!(matches!(responded, Err(HelloError::Io(_))), "{responded:?}");
    }

    #[tokio::test]
    async fn a_proof_is_worth_nothing_when_reflected() {
        let me = identity("c", 1, 7);
        let a = me.hello(Priority::Normal, &SeededRandom::from_seed(1)).0;
        let b = me.hello(Priority::Normal, &SeededRandom::from_seed(2)).0;
        let transcript = Transcript { dialler: &a, listener: &b };
        let tag = me.prove(Role::Dialler, &transcript);
        assert!(me.verify(Role::Dialler, &transcript, &tag));
        assert!(!me.verify(Role::Listener, &transcript, &tag));
        let mirrored = Transcript { dialler: &b, listener: &a };
        assert!(!me.verify(Role::Dialler, &mirrored, &tag));
        assert!(!me.verify(Role::Dialler, &transcript, &[]));
    }

    #[tokio::test]
    async fn garbage_and_giant_lengths_are_refused_without_allocating() {
        for bytes in [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0, 3, 9, 9, 9], &[0, 0]] {
            let (mut near, mut far) = tokio::io::duplex(4096);
            near.write_all(bytes).await.expect("written");
            drop(near);
            let me = identity("c", 2, 7);
            let responded = respond(&mut far, |_| Some(&me), &SeededRandom::from_seed(2)).await;
            assert!(matches!(responded, Err(HelloError::Io(_))), "{bytes:?}: {responded:?}");
        }
    }

    #[test]
    fn fuzz_handshakes() {
        let me = identity("c", 2, 7);
        let hello = codec::encode(&Message::Hello(
            me.hello(Priority::Normal, &SeededRandom::from_seed(1)).0,
        ));
        let sent = [&u16::try_from(hello.len()).unwrap_or(0).to_be_bytes()[..], &hello].concat();
        proptest::proptest!(|(bytes in fuzz::corrupted(vec![sent]))| {
            let responded = futures_util::FutureExt::now_or_never(async {
                let (mut near, mut far) = tokio::io::duplex(4096);
                near.write_all(&bytes).await.expect("written");
                drop(near);
                respond(&mut far, |_| Some(&me), &SeededRandom::from_seed(2)).await.is_ok()
            });
            proptest::prop_assert_eq!(responded, Some(false), "no peer is accepted without a proof");
        });
    }
}
