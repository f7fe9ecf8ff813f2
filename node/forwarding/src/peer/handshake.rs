//! The handshake at the start of every connection between nodes:
//! `Noise_NNpsk0_25519_ChaChaPoly_SHA256` of the
//! [Noise Protocol Framework](https://noiseprotocol.org/noise.html), by the crate `snow`. Its
//! pre-shared key comes from the cluster key. Until it has ended, no byte reaches tarpc.
//!
//! ```text
//! dialler -> Hello{cluster, node, version, priority}, and the Noise message `psk, e`
//!         <- the Noise message `e, ee` with the listener's node id, or Refused{why}
//!         -> an empty transport message
//! ```
//!
//! The Hello is in clear, so that a refusal can say what is wrong. It is the prologue of the
//! handshake, so nobody can change it. An attacker can replay the first message, so the listener
//! admits the dialler only after the last one. Both sides use ephemeral keys, so a recording stays
//! unreadable even if the cluster key is exposed later.
//!
//! The dialler uses the first of its keys, and the listener tries all of its own.

use crate::peer::encryption::Session;
use crate::random::SeededRandom;
use membership::{ClusterKey, KeyRing};
use proto::{NodeId, codec, envelope};
use rand::rngs::ChaCha20Rng;
use rand::{Rng as _, SeedableRng as _};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use snow::params::{CipherChoice, DHChoice, HashChoice};
use snow::resolvers::{CryptoResolver, DefaultResolver, RingResolver};
use snow::types::{Cipher, Dh, Hash, Random};
use snow::{Builder, HandshakeState};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

const NOISE_PROTOCOL: &str = "Noise_NNpsk0_25519_ChaChaPoly_SHA256";
/// The largest handshake message, in bytes: a cluster name and a few numbers. An unauthenticated
/// peer can't make this node allocate more.
const MESSAGE_BYTES_MAX: u16 = 512;

/// The identity of this node, and what it requires of peers.
#[derive(Debug)]
pub struct Identity {
    /// Nodes with another text are refused. For calls it is the cluster's name and id, and for
    /// [probes](super::probe) the name alone.
    pub cluster: String,
    /// The id of this node. [`NodeId::NONE`] for probes.
    pub node: NodeId,
    /// The keys that all nodes of the cluster share.
    pub keys: KeyRing,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Hello {
    cluster: String,
    node: NodeId,
    envelope: u8,
    priority: Priority,
}

/// Which threads serve a connection. The dialler chooses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Priority {
    /// The threads that serve clients and run the actors.
    Normal,
    /// The thread for consensus, which no overload delays.
    Urgent,
    /// The threads of the emergency service, which are never paced.
    Emergency,
    /// The thread for consensus. The connection carries gossip instead of calls.
    Gossip,
}

/// Why a peer was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum HandshakeRefusal {
    #[error("the nodes belong to different clusters")]
    Cluster,
    #[error(
        "the builds of the nodes have different protocol versions; run the same release on both"
    )]
    Version,
    #[error("the nodes have different cluster keys")]
    Key,
    #[error("another node than the expected one has this address")]
    Node,
    #[error("the listener has not found its cluster yet")]
    Starting,
}

#[derive(Debug, Serialize, Deserialize)]
enum Message {
    Hello(Hello, Vec<u8>),
    Noise(Vec<u8>),
    Refused(HandshakeRefusal),
}

/// Why a handshake failed. The connection is closed, and nothing else has happened.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The stream broke, or a message was not valid.
    #[error("handshake failed: {0}")]
    Io(#[from] io::Error),
    /// This node refused the peer.
    #[error("peer refused: {0}")]
    Rejected(HandshakeRefusal),
    /// The peer refused this node.
    #[error("refused by the peer: {0}")]
    RejectedByPeer(HandshakeRefusal),
}

impl From<tokio::time::error::Elapsed> for HandshakeError {
    fn from(elapsed: tokio::time::error::Elapsed) -> Self {
        Self::Io(elapsed.into())
    }
}

impl From<snow::Error> for HandshakeError {
    fn from(error: snow::Error) -> Self {
        Self::Io(io::Error::new(io::ErrorKind::InvalidData, error.to_string()))
    }
}

/// Performs the handshake as the dialler, with the node `expected`. [`NodeId::NONE`] accepts any
/// node of the cluster.
pub async fn dial<S>(
    stream: &mut S,
    me: &Identity,
    expected: NodeId,
    priority: Priority,
    rng: &SeededRandom,
) -> Result<Session, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let cluster = me.cluster.clone();
    let hello = Hello { cluster, node: me.node, envelope: envelope::VERSION, priority };
    let key = me.keys.first();
    let mut noise = start(&hello, &key, rng, |builder| builder.build_initiator())?;
    let first = collect_noise_output(|to| noise.write_message(&[], to))?;
    send(stream, &Message::Hello(hello, first)).await?;
    let second = expect_noise(stream).await?;
    let node = collect_noise_output(|to| noise.read_message(&second, to));
    let node = node.map_err(|_| HandshakeError::Rejected(HandshakeRefusal::Key))?;
    if expected != NodeId::NONE && node != codec::encode(&expected) {
        return Err(HandshakeError::Rejected(HandshakeRefusal::Node));
    }
    let mut noise = noise.into_transport_mode()?;
    let last = collect_noise_output(|to| noise.write_message(&[], to))?;
    send(stream, &Message::Noise(last)).await?;
    Ok(Session { noise, key })
}

/// Performs the handshake as the listener, with the identity that `identity_for` returns for the
/// dialler. Returns the node that dialled with its priority, and the session.
pub async fn respond<'a, S>(
    stream: &mut S,
    identity_for: impl FnOnce(NodeId) -> Option<&'a Identity>,
    rng: &SeededRandom,
) -> Result<((NodeId, Priority), Session), HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let Message::Hello(hello, first) = receive(stream, MESSAGE_BYTES_MAX).await? else {
        return Err(unexpected_message());
    };
    let me = identity_for(hello.node).ok_or(HandshakeRefusal::Starting);
    let (node, (mut noise, key)) =
        match me.and_then(|me| Ok((me.node, me.accept(&hello, &first, rng)?))) {
            Ok(accepted) => accepted,
            Err(why) => {
                send(stream, &Message::Refused(why)).await?;
                return Err(HandshakeError::Rejected(why));
            }
        };
    let second = collect_noise_output(|to| noise.write_message(&codec::encode(&node), to))?;
    send(stream, &Message::Noise(second)).await?;
    let mut noise = noise.into_transport_mode()?;
    let last = expect_noise(stream).await?;
    let confirmed = collect_noise_output(|to| noise.read_message(&last, to));
    confirmed.map_err(|_| HandshakeError::Rejected(HandshakeRefusal::Key))?;
    Ok(((hello.node, hello.priority), Session { noise, key }))
}

impl Identity {
    /// Reads the first message of a dialler. Returns the handshake, and the key that it uses.
    fn accept(
        &self,
        hello: &Hello,
        first: &[u8],
        rng: &SeededRandom,
    ) -> Result<(Box<HandshakeState>, ClusterKey), HandshakeRefusal> {
        if hello.cluster != self.cluster {
            return Err(HandshakeRefusal::Cluster);
        }
        if hello.envelope != envelope::VERSION {
            return Err(HandshakeRefusal::Version);
        }
        let opens = |key: ClusterKey| {
            let mut noise = start(hello, &key, rng, |builder| builder.build_responder()).ok()?;
            collect_noise_output(|to| noise.read_message(first, to)).ok()?;
            Some((noise, key))
        };
        self.keys.all().into_iter().find_map(opens).ok_or(HandshakeRefusal::Key)
    }
}

/// Returns the state of one side before the first message.
fn start(
    hello: &Hello,
    key: &ClusterKey,
    rng: &SeededRandom,
    side: fn(Builder<'_>) -> Result<HandshakeState, snow::Error>,
) -> Result<Box<HandshakeState>, snow::Error> {
    let mut seed = [0; 32];
    rng.fill_secret(&mut seed);
    let prologue = codec::encode(hello);
    let builder =
        Builder::with_resolver(NOISE_PROTOCOL.parse()?, Box::new(NoisePrimitives { seed }));
    side(builder.prologue(&prologue)?.psk(0, key.bytes())?).map(Box::new)
}

/// The algorithms of one handshake. Its ephemeral key comes from the node's source of secrets, so
/// that a simulation can replay it.
struct NoisePrimitives {
    seed: [u8; 32],
}

struct NoiseRng(ChaCha20Rng);

impl Random for NoiseRng {
    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), snow::Error> {
        self.0.fill_bytes(bytes);
        Ok(())
    }
}

impl CryptoResolver for NoisePrimitives {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(NoiseRng(ChaCha20Rng::from_seed(self.seed))))
    }
    fn resolve_dh(&self, choice: &DHChoice) -> Option<Box<dyn Dh>> {
        DefaultResolver.resolve_dh(choice)
    }
    fn resolve_hash(&self, choice: &HashChoice) -> Option<Box<dyn Hash>> {
        RingResolver.resolve_hash(choice)
    }
    fn resolve_cipher(&self, choice: &CipherChoice) -> Option<Box<dyn Cipher>> {
        RingResolver.resolve_cipher(choice)
    }
}

/// Returns the bytes that a step of Noise writes to a buffer.
fn collect_noise_output(
    step: impl FnOnce(&mut [u8]) -> Result<usize, snow::Error>,
) -> Result<Vec<u8>, snow::Error> {
    let mut bytes = vec![0; MESSAGE_BYTES_MAX.into()];
    let length = step(&mut bytes)?;
    bytes.truncate(length);
    Ok(bytes)
}

async fn expect_noise<S: AsyncRead + Unpin>(stream: &mut S) -> Result<Vec<u8>, HandshakeError> {
    match receive(stream, MESSAGE_BYTES_MAX).await? {
        Message::Noise(message) => Ok(message),
        Message::Refused(why) => Err(HandshakeError::RejectedByPeer(why)),
        Message::Hello(..) => Err(unexpected_message()),
    }
}

fn unexpected_message() -> HandshakeError {
    HandshakeError::Io(io::Error::new(io::ErrorKind::InvalidData, "unexpected handshake message"))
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
pub(super) mod tests {
    use super::*;
    use membership::Purpose;

    fn identity(cluster: &str, node: u64, key: u8) -> Identity {
        let secret = format!("sixteen bytes, or more: {key}");
        let key = ClusterKey::derive(cluster, &secret, Purpose::Hello).expect("long enough");
        Identity { cluster: cluster.into(), node: NodeId(node), keys: key.into() }
    }

    async fn run_handshake(
        dialler: Identity,
        expected: u64,
        listener: Identity,
    ) -> (Result<Session, HandshakeError>, Result<(NodeId, Session), HandshakeError>) {
        let (mut near, mut far) = tokio::io::duplex(4096);
        let a = SeededRandom::from_seed(1);
        let b = SeededRandom::from_seed(2);
        let dialled = async {
            let result = dial(&mut near, &dialler, NodeId(expected), Priority::Normal, &a).await;
            drop(near);
            result
        };
        let accepted = async {
            let result = respond(&mut far, |_| Some(&listener), &b).await;
            drop(far);
            result.map(|((node, _), session)| (node, session))
        };
        tokio::join!(dialled, accepted)
    }

    /// Returns the two ends of a connection. They are the same at each call.
    pub(in crate::peer) async fn sessions() -> (Session, Session) {
        let (dialled, accepted) = run_handshake(identity("c", 1, 7), 2, identity("c", 2, 7)).await;
        let (node, listener) = accepted.expect("meets");
        assert_eq!(node, NodeId(1));
        (dialled.expect("meets"), listener)
    }

    /// Returns all that the dialler of a successful handshake sends.
    async fn recording() -> Vec<u8> {
        let (mut near, mut tap) = tokio::io::duplex(4096);
        let (mut onward, mut far) = tokio::io::duplex(4096);
        let [dialler, listener] = [1, 2].map(|node| identity("c", node, 7));
        let [a, b] = [1, 2].map(SeededRandom::from_seed);
        let mut sent = Vec::new();
        let relay = async {
            for is_first in [true, false] {
                let message: Message = receive(&mut tap, MESSAGE_BYTES_MAX).await.unwrap();
                send(&mut sent, &message).await.unwrap();
                send(&mut onward, &message).await.unwrap();
                if is_first {
                    let response: Message = receive(&mut onward, MESSAGE_BYTES_MAX).await.unwrap();
                    send(&mut tap, &response).await.unwrap();
                }
            }
        };
        let dialled = dial(&mut near, &dialler, NodeId(2), Priority::Normal, &a);
        let (dialled, accepted, ()) =
            tokio::join!(dialled, respond(&mut far, |_| Some(&listener), &b), relay);
        assert!(dialled.is_ok() && accepted.is_ok());
        sent
    }

    /// Returns what a listener with this seed makes of some bytes.
    fn replay(bytes: &[u8], seed: u64) -> Result<NodeId, HandshakeError> {
        let me = identity("c", 2, 7);
        let rng = SeededRandom::from_seed(seed);
        let mut stream = tokio::io::join(bytes, Vec::new());
        let accepted =
            futures_util::FutureExt::now_or_never(respond(&mut stream, |_| Some(&me), &rng));
        accepted.expect("nothing waits").map(|((node, _), _)| node)
    }

    #[tokio::test]
    async fn a_stranger_without_the_key_is_turned_away_by_both() {
        let (dialled, accepted) = run_handshake(identity("c", 1, 7), 2, identity("c", 2, 8)).await;
        assert!(
            matches!(dialled, Err(HandshakeError::RejectedByPeer(HandshakeRefusal::Key))),
            "{dialled:?}"
        );
        assert!(
            matches!(accepted, Err(HandshakeError::Rejected(HandshakeRefusal::Key))),
            "{accepted:?}"
        );
    }

    #[tokio::test]
    async fn a_build_before_the_first_release_is_turned_away() {
        let hello =
            Hello { cluster: "c".into(), node: NodeId(1), envelope: 1, priority: Priority::Normal };
        let mut bytes = Vec::new();
        send(&mut bytes, &Message::Hello(hello, Vec::new())).await.unwrap();
        let refusal = replay(&bytes, 2).unwrap_err().to_string();
        assert!(refusal.contains("run the same release on both"), "{refusal}");
    }

    #[tokio::test]
    async fn a_node_of_another_cluster_is_turned_away() {
        let (dialled, accepted) = run_handshake(identity("c", 1, 7), 2, identity("d", 2, 7)).await;
        assert!(matches!(dialled, Err(HandshakeError::RejectedByPeer(HandshakeRefusal::Cluster))));
        assert!(matches!(accepted, Err(HandshakeError::Rejected(HandshakeRefusal::Cluster))));
    }

    #[tokio::test]
    async fn rejects_peer_with_unexpected_id() {
        let (dialled, accepted) = run_handshake(identity("c", 1, 7), 3, identity("c", 2, 7)).await;
        assert!(
            matches!(dialled, Err(HandshakeError::Rejected(HandshakeRefusal::Node))),
            "{dialled:?}"
        );
        assert!(matches!(accepted, Err(HandshakeError::Io(_))), "{accepted:?}");
    }

    #[tokio::test]
    async fn a_recorded_handshake_is_worth_nothing_and_none_of_its_bits_can_change() {
        let sent = recording().await;
        assert_eq!(
            replay(&sent, 2).unwrap(),
            NodeId(1),
            "with the same ephemeral key, as in a simulation"
        );
        let replayed = replay(&sent, 3);
        assert!(
            matches!(replayed, Err(HandshakeError::Rejected(HandshakeRefusal::Key))),
            "{replayed:?}"
        );
        for bit in 0..sent.len() * 8 {
            let mut changed = sent.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(replay(&changed, 2).is_err(), "bit {bit}");
        }
    }

    #[tokio::test]
    async fn garbage_and_giant_lengths_are_refused_without_allocating() {
        for bytes in [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0, 3, 9, 9, 9], &[0, 0]] {
            let (mut near, mut far) = tokio::io::duplex(4096);
            near.write_all(bytes).await.expect("written");
            drop(near);
            let me = identity("c", 2, 7);
            let accepted = respond(&mut far, |_| Some(&me), &SeededRandom::from_seed(2)).await;
            assert!(matches!(accepted, Err(HandshakeError::Io(_))), "{bytes:?}: {accepted:?}");
        }
    }

    #[test]
    fn fuzz_handshakes() {
        let sent =
            tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(recording());
        proptest::proptest!(|(bytes in fuzz::corrupted(vec![sent]))| {
            proptest::prop_assert!(replay(&bytes, 3).is_err(), "no peer is accepted without a proof");
        });
    }

    #[test]
    fn messages_keep_their_bytes() {
        use HandshakeRefusal::{Cluster, Key, Node, Starting, Version};
        use samples::frozen::{check, each_variant};
        let priority = Priority::Urgent;
        let hello = Hello { cluster: "hansom".into(), node: NodeId(2), envelope: 3, priority };
        let messages =
            vec![Message::Hello(hello, vec![7]), Message::Noise(vec![7]), Message::Refused(Key)];
        check("node/handshake.hex", each_variant(messages));
        let priorities =
            vec![Priority::Normal, Priority::Urgent, Priority::Emergency, Priority::Gossip];
        check("node/priority.hex", each_variant(priorities));
        let refusals = vec![Cluster, Version, Key, Node, Starting];
        check("node/handshake_refusal.hex", each_variant(refusals));
    }
}
