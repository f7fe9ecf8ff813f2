//! Two nodes in one process, with the parts that a request between them needs.

use super::{ForwardError, REQUEST_BYTES, RESPONSE_BYTES};
use actors::deps::{Context, Router as _};
use actors::{NearbyQuery, NearbyResult};
use domain::policy::Policy;
use futures_util::future::BoxFuture;
use ledger::{
    Committed, Cursor, Leadership, Ledger, LiveRecords, LoggedPage, Pair, Partitions, Refused,
};
use membership::{ClusterKey, Member, Membership, Purpose, View};
use node::clock::SystemClock;
use node::net::{Net, Tcp};
use node::peer::handshake::Identity;
use node::peer::pool::Pool;
use node::peer::service;
use node::random::SeededRandom;
use node::router::{Actors, NodeRouter, Service};
use node::telemetry::metrics::Metrics;
use proto::code::Refusal;
use proto::envelope::Subject;
use proto::record::Ban;
use proto::record::command::Command;
use proto::record::positions::cell::Crowd;
use proto::record::rides::booking::Need;
use proto::rpc::{ActorRequest, Rpc as _, Submit};
use proto::slot::SlotMap;
use proto::units::Clock;
use proto::{GroupId, NodeId, Point, RiderId, Scope, WallMs};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::AbortHandle;

/// How long one request may take, in milliseconds.
const WITHIN_MS: u32 = 5_000;
/// How long the nodes may take to connect.
const TOGETHER_WITHIN: Duration = Duration::from_secs(5);

/// Two nodes. Requests are sent to the first.
pub(super) struct Two {
    pub(super) router: Arc<NodeRouter>,
    /// A rider in the first node's partition.
    pub(super) at_home: RiderId,
    /// A rider in the second node's partition.
    pub(super) elsewhere: RiderId,
    second: AbortHandle,
}

impl Drop for Two {
    fn drop(&mut self) {
        self.second.abort();
    }
}

/// Starts two nodes and waits until they are connected.
pub(super) async fn start(clock: Arc<SystemClock>) -> Result<Two, ForwardError> {
    let net: Arc<dyn Net> = Arc::new(Tcp);
    // No node dials the first one, so its address is never used.
    let first_at = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let listener = net.bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).await?;
    let members = [(NodeId(1), first_at), (NodeId(2), listener.local_addr()?)];
    let node = |me| -> Result<_, ForwardError> {
        let key = ClusterKey::derive("bench", "sixteen bytes or more", Purpose::Hello);
        let key = key.map_err(|error| ForwardError::Apart(error.to_string()))?;
        let identity = Arc::new(Identity { cluster: "bench".into(), node: me, keys: key.into() });
        let rng = Arc::new(SeededRandom::from_seed(me.0));
        let clock = Arc::clone(&clock) as Arc<dyn Clock>;
        let pool = Pool::new(
            Arc::clone(&net),
            Arc::clone(&identity),
            Arc::clone(&rng),
            Arc::clone(&clock),
        );
        let membership = Membership::fixed(view(me, &members));
        let router = NodeRouter::new(membership, pool, clock, Arc::new(Metrics::default()));
        router.place(Partitions::new(SlotMap::even(2), Arc::new(Leaders)));
        router.services().actors.attach(Arc::new(Constant));
        Ok((router, identity, rng))
    };
    let (second, identity, rng) = node(NodeId(2))?;
    let (router, ..) = node(NodeId(1))?;
    let services = service::Services::of_calls(identity, second);
    let second = tokio::spawn(service::listen(listener, services, rng)).abort_handle();
    let rider_of = |group| {
        let slots = SlotMap::even(2);
        (0..).map(RiderId::from_raw).find(|rider| slots.group(rider.slot()) == GroupId(group))
    };
    let nobody = || ForwardError::Apart("a partition has no rider".into());
    let at_home = rider_of(1).ok_or_else(nobody)?;
    let elsewhere = rider_of(2).ok_or_else(nobody)?;
    let two = Two { router, at_home, elsewhere, second };
    let together = async {
        while !send(Arc::clone(&two.router), elsewhere).await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let waited = tokio::time::timeout(TOGETHER_WITHIN, together).await;
    waited.map_err(|_| ForwardError::Apart("no response".into()))?;
    Ok(two)
}

/// Sends a request about a rider to the first node. Returns true if there was a response.
pub(super) async fn send(router: Arc<NodeRouter>, rider: RiderId) -> bool {
    router
        .send(request(rider).wrap(), context())
        .await
        .is_ok_and(|response| response.len() == RESPONSE_BYTES)
}

/// Returns a request of the size of a booking.
fn request(rider: RiderId) -> Submit {
    let reason = "a reason that fills the request ".repeat(REQUEST_BYTES / 32);
    let ban = Some(Ban { until: WallMs(0), reason });
    Submit { command: Box::new(Command::BanRider { rider, ban }), idempotency: None }
}

fn context() -> Context {
    Context { trace: 1, subject: Subject::Anonymous, deadline_ms: WITHIN_MS, scope: Scope::All }
}

fn view(me: NodeId, members: &[(NodeId, SocketAddr)]) -> View {
    View::of(me, members.iter().map(|&(id, peer)| Member::at(id, peer)).collect())
}

/// Responds to every request with the same bytes.
struct Constant;

impl Service<ActorRequest> for Constant {
    fn serve(&self, _: ActorRequest, _: Context) -> BoxFuture<'_, Result<Vec<u8>, Refusal>> {
        Box::pin(async { Ok(vec![7; RESPONSE_BYTES]) })
    }
}

impl Actors for Constant {
    fn pickup_s(&self, _: &Policy, _: Need, _: (Point, Point)) -> BoxFuture<'_, Option<u32>> {
        Box::pin(async { None })
    }

    fn nearby(&self, _: NearbyQuery) -> BoxFuture<'_, NearbyResult> {
        Box::pin(async {
            let candidates = Vec::new();
            let ending = Vec::new();
            let expected = Vec::new();
            let waiting = 0;
            let partial = false;
            let dropped = Vec::new();
            let crowd = Crowd::default();
            NearbyResult { candidates, ending, expected, waiting, partial, dropped, crowd }
        })
    }
}

/// A ledger that only knows the leaders: node 1 leads the first partition, node 2 the second. The
/// benchmark needs nothing else of it.
struct Leaders;

type Refusing<'a, T> = ledger::BoxFuture<'a, Result<T, Refused>>;

fn refuse<'a, T: Send + 'a>() -> Refusing<'a, T> {
    Box::pin(async { Err(Refused::NotLeader { hint: None }) })
}

impl Ledger for Leaders {
    fn propose(&self, _: GroupId, _: Vec<u8>) -> Refusing<'_, Committed> {
        refuse()
    }
    fn read(&self, _: GroupId, _: Vec<u8>) -> Refusing<'_, Option<Vec<u8>>> {
        refuse()
    }
    fn read_stale(&self, _: GroupId, _: &[u8]) -> Result<Option<Vec<u8>>, Refused> {
        Ok(None)
    }
    fn replicas(&self, _: GroupId) -> Vec<NodeId> {
        Vec::new()
    }

    fn page(
        &self,
        _: GroupId,
        _: Vec<u8>,
        _: Option<Vec<u8>>,
        _: usize,
    ) -> Refusing<'_, Vec<Pair>> {
        refuse()
    }
    fn live(&self, _: GroupId) -> Refusing<'_, LiveRecords> {
        refuse()
    }
    fn open_work(&self, _: GroupId) -> Refusing<'_, Vec<Vec<u8>>> {
        refuse()
    }
    fn event_page(&self, _: GroupId, _: Cursor, _: usize) -> Refusing<'_, LoggedPage> {
        refuse()
    }
    fn event_before(&self, _: GroupId, _: WallMs) -> Result<Cursor, Refused> {
        Err(Refused::NotLeader { hint: None })
    }
    fn newest(&self, _: GroupId) -> Result<Cursor, Refused> {
        Err(Refused::NotLeader { hint: None })
    }
    fn applied_until(&self, _: GroupId) -> Result<(u64, WallMs), Refused> {
        Err(Refused::NotLeader { hint: None })
    }
    fn applied(&self) -> watch::Receiver<()> {
        watch::channel(()).1
    }
    fn leadership(&self) -> watch::Receiver<Leadership> {
        watch::channel(Leadership::new()).1
    }
    fn leader(&self, group: GroupId) -> Option<NodeId> {
        Some(NodeId(group.0.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::codec;

    #[test]
    fn a_request_has_the_size_it_should() {
        let bytes = codec::encode(&request(RiderId::from_raw(7))).len();
        assert!(bytes.abs_diff(REQUEST_BYTES) <= 20, "{bytes}");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn one_is_served_at_home_and_the_other_is_forwarded() {
        let two = start(Arc::new(SystemClock::new())).await.unwrap();
        for (rider, hops) in [(two.at_home, 0), (two.elsewhere, 1)] {
            assert_eq!(two.router.served(request(rider), context()).await.hops, hops);
            assert!(send(Arc::clone(&two.router), rider).await);
        }
    }
}
