//! Tests of whole members that gossip over connections.

use super::*;
use crate::peer::gossip::GossipTransport;
use membership::SplitTable;

const ALL: [NodeId; 3] = [ONE, TWO, THREE];
const SECOND: Duration = Duration::from_secs(1);

/// A member with its listener. Dropping it is a crash.
struct Node {
    membership: Membership,
    _listener: tokio::task::JoinSet<()>,
}

impl Node {
    async fn start(
        wires: &Arc<PipeNet>,
        me: Arc<Identity>,
        generation: u64,
        peer: SocketAddr,
    ) -> Self {
        let id = me.node;
        let (transport, inbox) = GossipTransport::new(wires.clone(), Arc::clone(&me), rng(id));
        let services = service::Services::calls_only(me, Arc::new(Echo));
        services.attach_gossip(inbox);
        let mut listener = tokio::task::JoinSet::new();
        listener.spawn(service::listen(wires.bind(peer).await.unwrap(), services, rng(id)));
        let config = membership::Config {
            cluster: "the same for all, so that only the handshake tells them apart".into(),
            me: Member { generation, ..Member::at(id, peer) },
            seeds: ALL.map(at).into(),
            splits: SplitTable::default(),
        };
        let started = Membership::start(config, transport, Arc::<ManualClock>::default());
        Self { membership: started.await.unwrap(), _listener: listener }
    }
}

async fn cluster(identities: [Arc<Identity>; 3]) -> (Arc<PipeNet>, Vec<Node>) {
    let wires = Arc::default();
    let nodes = identities.map(|me| Node::start(&wires, Arc::clone(&me), 1, at(me.node)));
    let nodes = join_all(nodes).await;
    sleep(LONG_WAIT).await;
    (wires, nodes)
}

/// Returns how many members each node sees.
fn member_counts(nodes: &[Node]) -> Vec<usize> {
    nodes.iter().map(|node| node.membership.view().members().len()).collect()
}

fn keys(names: &[&str]) -> KeyRing {
    let secrets: Vec<String> = names.iter().map(|name| name.repeat(8)).collect();
    KeyRing::derive("c", &secrets, Purpose::Hello).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_crash_and_a_start_at_another_address_are_each_seen_within_a_second() {
    let (wires, mut nodes) = cluster(ALL.map(identity)).await;
    assert_eq!(member_counts(&nodes), [3, 3, 3]);
    nodes.pop();
    sleep(SECOND).await;
    assert_eq!(member_counts(&nodes), [2, 2]);
    nodes.push(Node::start(&wires, identity(THREE), 2, at(NodeId(23))).await);
    sleep(SECOND).await;
    assert_eq!(member_counts(&nodes), [3, 3, 3]);
    sleep(6 * LONG_WAIT).await;
    let dials = wires.dials(at(THREE));
    assert!(dials < 3 * 3 * 60, "each node dials the old address under 3 times a second: {dials}");
}

#[tokio::test(start_paused = true)]
async fn each_restart_costs_one_connection_for_each_peer_and_direction() {
    let (wires, mut nodes) = cluster(ALL.map(identity)).await;
    for generation in 2..=33 {
        let before = ALL.map(|node| wires.dials(at(node)));
        nodes.pop();
        nodes.push(Node::start(&wires, identity(THREE), generation, at(THREE)).await);
        sleep(3 * SECOND).await;
        assert_eq!(member_counts(&nodes), [3, 3, 3]);
        assert_eq!([0, 1, 2].map(|n| wires.dials(at(ALL[n])) - before[n]), [1, 1, 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_peer_in_a_black_hole_delays_no_other() {
    let (wires, mut nodes) = cluster(ALL.map(identity)).await;
    wires.black_hole(at(THREE));
    nodes.pop();
    sleep(SECOND).await;
    assert_eq!(member_counts(&nodes), [2, 2]);
    assert!(timeout(4 * LONG_WAIT, nodes[0].membership.watch().changed()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn members_meet_within_two_seconds_after_a_black_hole() {
    let (wires, nodes) = cluster(ALL.map(identity)).await;
    ALL.into_iter().for_each(|node| wires.black_hole(at(node)));
    sleep(4 * LONG_WAIT).await;
    assert_eq!(member_counts(&nodes), [1, 1, 1]);
    ALL.into_iter().for_each(|node| wires.heal(at(node)));
    sleep(2 * SECOND).await;
    assert_eq!(member_counts(&nodes), [3, 3, 3]);
}

#[tokio::test(start_paused = true)]
async fn another_key_and_another_cluster_are_not_heard() {
    for (name, keys) in [("c", keys(&["other"])), ("d", identity(THREE).keys.clone())] {
        let stranger = Arc::new(Identity { cluster: name.into(), node: THREE, keys });
        let (_wires, nodes) = cluster([identity(ONE), identity(TWO), stranger]).await;
        assert_eq!(member_counts(&nodes), [2, 2, 1], "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_rotation_changes_no_view_and_a_removed_key_is_not_heard() {
    let all =
        ALL.map(|node| Arc::new(Identity { cluster: "c".into(), node, keys: keys(&["old"]) }));
    let (_wires, nodes) = cluster(all.clone()).await;
    let views: Vec<_> = nodes.iter().map(|node| node.membership.watch()).collect();
    for step in [&["old", "new"][..], &["new", "old"], &["new"]] {
        all.iter().for_each(|me| me.keys.replace_by(&keys(step)));
        sleep(LONG_WAIT).await;
    }
    assert!(views.iter().all(|views| !views.has_changed().unwrap()));
    all[..2].iter().for_each(|me| me.keys.replace_by(&keys(&["newest"])));
    sleep(LONG_WAIT).await;
    assert_eq!(member_counts(&nodes), [2, 2, 1]);
}
