//! The life of a member: join, crash, restart and stop.

use crate::net::{Net, address, cluster, config, ids, seeds, start, start_clock, until};
use membership::{Membership, NotReady, SplitTable, View};
use proto::NodeId;
use proto::units::Clock;
use std::time::Duration;

#[tokio::test(start_paused = true)]
async fn five_members_find_each_other_and_agree_on_the_ring() {
    let clock = start_clock();
    let members = cluster(&Net::default(), 5).await;
    assert!(clock.mono().0 <= 1_000, "took {:?}", clock.mono());
    let first = members[&1].view();
    for member in members.values() {
        let view = member.view();
        assert_eq!(view.ring_version(), first.ring_version());
        assert_eq!(view.ready(), Ok(()));
        assert!((0..1_000).all(|key| view.cell_owner(key) == first.cell_owner(key)));
    }
}

/// Returns the virtual milliseconds from the crash of member 5 of 5 until the other four have
/// removed it.
async fn detection_ms(up_for: Duration) -> u64 {
    let net = Net::default();
    let mut members = cluster(&net, 5).await;
    tokio::time::sleep(up_for).await;
    let clock = start_clock();
    net.silence(5);
    members.remove(&5);
    for member in members.values() {
        until(member, |view| ids(view) == [1, 2, 3, 4]).await;
    }
    clock.mono().0
}

#[tokio::test(start_paused = true)]
async fn a_crashed_member_is_gone_for_all_within_a_second() {
    let mut took = Vec::new();
    // Both for new and for old peers: the prior interval must not delay the detection of a new
    // peer's death.
    for up_for in [Duration::from_millis(500), Duration::from_secs(30)] {
        for offset_ms in 0..10u64 {
            took.push(detection_ms(up_for + Duration::from_millis(10 * offset_ms)).await);
        }
    }
    took.sort_unstable();
    println!("all four have removed it after {took:?} ms");
    assert!(took[took.len() / 2] < 1_000, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn nobody_is_dropped_from_a_healthy_cluster() {
    let members = cluster(&Net::default(), 5).await;
    let mut watches: Vec<_> = members.values().map(Membership::watch).collect();
    for views in &mut watches {
        views.mark_unchanged();
    }
    tokio::time::sleep(Duration::from_secs(120)).await;
    for views in &watches {
        assert!(!views.has_changed().unwrap(), "{:?}", views.borrow());
    }
}

/// Each member talks to a few others in a round, however many there are. Only its messages grow,
/// because they list all members.
#[tokio::test(start_paused = true)]
async fn fifty_members_agree_drop_nobody_and_notice_a_crash() {
    const SIZE: usize = 50;
    const CALM_S: usize = 4;
    let net = Net::default();
    let mut members = cluster(&net, SIZE as u64).await;
    let mut watches: Vec<_> = members.values().map(Membership::watch).collect();
    tokio::time::sleep(Duration::from_secs(1)).await;
    watches.iter_mut().for_each(|views| views.mark_unchanged());
    net.take_sent();
    tokio::time::sleep(Duration::from_secs(CALM_S as u64)).await;
    let (messages, bytes) = net.take_sent();
    let (messages, kb) = (messages / SIZE / CALM_S, bytes / SIZE / CALM_S / 1_000);
    let ring = members[&1].view().ring_version();
    for views in &watches {
        assert!(!views.has_changed().unwrap() && views.borrow().ring_version() == ring);
    }
    let clock = start_clock();
    net.silence(SIZE as u64);
    members.pop_last();
    for member in members.values() {
        until(member, |view| view.members().len() == SIZE - 1).await;
    }
    let detected_ms = clock.mono().0;
    println!("{messages} messages and {kb} KB a second from each; detected in {detected_ms} ms");
    assert!(messages <= 150 && kb <= 300, "{messages} messages, {kb} KB");
    assert!(detected_ms <= 3_000, "{detected_ms}");
}

#[tokio::test(start_paused = true)]
async fn a_stopped_member_need_not_be_detected() {
    let net = Net::default();
    let members = cluster(&net, 5).await;
    let clock = start_clock();
    members[&5].stop().await;
    for id in 1..=4 {
        until(&members[&id], |view| ids(view) == [1, 2, 3, 4]).await;
    }
    assert!(clock.mono().0 <= 400, "took {:?}", clock.mono());
    assert_eq!(members[&5].view().ready(), Err(NotReady::GossipEnded));
    members[&5].stop().await; // a second time changes nothing
    let failed = tokio::time::timeout(Duration::from_secs(1), members[&5].failed()).await;
    assert!(failed.is_err(), "it was stopped on purpose");
}

#[tokio::test(start_paused = true)]
async fn a_restart_is_seen_as_the_next_generation_of_the_same_member() {
    let net = Net::default();
    let mut members = cluster(&net, 3).await;
    net.silence(3);
    members.remove(&3);
    let again = start(config(3, 2, seeds(1..=3)), net.plug(3)).await;
    until(&again, |view| ids(view) == [1, 2, 3]).await;
    for member in members.values() {
        let view =
            until(member, |view| view.member(NodeId(3)).is_some_and(|three| three.generation == 2))
                .await;
        assert_eq!(ids(&view), [1, 2, 3]);
    }
    // The death of the old generation must not remove the new one.
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(members.values().all(|member| ids(&member.view()) == [1, 2, 3]));
}

#[tokio::test(start_paused = true)]
async fn a_joiner_is_counted_by_all() {
    let net = Net::default();
    let members = cluster(&net, 3).await;
    let mut late = config(4, 1, vec![address(2), address(99)]);
    late.me.zone = "b".to_owned();
    late.me.weight = 2;
    let joiner = start(late, net.plug(4)).await;
    assert_eq!(ids(&joiner.view()), [4]);
    let view = until(&joiner, |view| view.members().len() == 4).await;
    for member in members.values() {
        let theirs = until(member, |view| view.members().len() == 4).await;
        assert_eq!(theirs.ring_version(), view.ring_version());
        assert_eq!(theirs.member(NodeId(4)), view.member(NodeId(4)));
    }
}

#[tokio::test(start_paused = true)]
async fn members_find_each_other_after_a_minute_by_the_seeds_that_were_set() {
    let net = Net::default();
    let members = cluster(&net, 1).await;
    let seed = start(config(3, 1, vec![address(1)]), net.plug(3)).await;
    until(&seed, |view| ids(view) == [1, 3]).await;
    let cut_off = start(config(2, 1, vec![address(3)]), net.plug(2)).await;
    until(&cut_off, |view| ids(view) == [1, 2, 3]).await;
    until(&members[&1], |view| ids(view) == [1, 2, 3]).await;
    drop(seed);
    net.silence(2);
    tokio::time::sleep(Duration::from_secs(60)).await; // gossip forgets the dead after 10 s
    assert_eq!((ids(&members[&1].view()), ids(&cut_off.view())), (vec![1], vec![2]));
    net.reconnect(2);
    members[&1].set_seeds([address(2)].into());
    until(&members[&1], |view| ids(view) == [1, 2]).await;
    until(&cut_off, |view| ids(view) == [1, 2]).await;
}

#[tokio::test(start_paused = true)]
async fn restarts_do_not_grow_the_messages_and_no_member_calls_itself() {
    let net = Net::default();
    let mut members = cluster(&net, 3).await;
    let mean_bytes = async || {
        net.take_sent();
        tokio::time::sleep(Duration::from_secs(3)).await;
        let (messages, bytes) = net.take_sent();
        bytes / messages
    };
    let at_first = mean_bytes().await;
    for generation in 2..=100 {
        members.remove(&3);
        members.insert(3, start(config(3, generation, seeds(1..=3)), net.plug(3)).await);
        let bytes = mean_bytes().await;
        assert!(bytes <= 3 * at_first, "{bytes} bytes in generation {generation}, from {at_first}");
        assert!(members.values().all(|member| ids(&member.view()) == [1, 2, 3]));
    }
    assert!(net.take_links().iter().all(|(from, to)| from != to));
}

#[tokio::test(start_paused = true)]
async fn a_member_that_was_cut_off_returns_within_a_second_whether_forgotten_or_not() {
    let net = Net::default();
    let members = cluster(&net, 3).await;
    for seconds in [2, 7, 11, 40] {
        net.silence(3);
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        assert_eq!(ids(&members[&1].view()), [1, 2]);
        net.reconnect(3);
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(members.values().all(|member| ids(&member.view()) == [1, 2, 3]), "{seconds} s");
        tokio::time::sleep(Duration::from_secs(10)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_dead_member_that_is_no_seed_any_more_is_not_called_for_ever() {
    let net = Net::default();
    let mut members = cluster(&net, 2).await;
    members.remove(&2);
    members[&1].set_seeds([address(1)].into());
    tokio::time::sleep(Duration::from_secs(15)).await;
    net.take_sent();
    tokio::time::sleep(Duration::from_secs(15)).await;
    assert_eq!(net.take_sent(), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn members_that_have_all_moved_stay_together_at_their_new_addresses() {
    let net = Net::default();
    let mut members = Vec::new();
    // Each advertises an address that nobody has, because its name still pointed there.
    for id in 1..=3 {
        let mut config = config(id, 1, Vec::new());
        config.me.peer = address(10 + id);
        let member = start(config, net.plug(id)).await;
        member.set_peer(address(id));
        member.set_seeds(seeds(1..=3).into_iter().collect());
        members.push(member);
    }
    let are_found = |view: &View| view.members().iter().map(|it| it.peer).eq(seeds(1..=3));
    for member in &members {
        until(member, are_found).await;
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    let mut views = members[0].watch();
    views.mark_unchanged();
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert!(are_found(&views.borrow()) && !views.has_changed().unwrap(), "{:?}", views.borrow());
}

#[tokio::test(start_paused = true)]
async fn two_processes_under_one_id_do_not_both_serve() {
    let net = Net::default();
    let members = cluster(&net, 3).await;
    let mut copy = config(3, 2, vec![address(1)]);
    copy.me.peer = address(9);
    let copy = start(copy, net.plug(9)).await;
    until(&copy, |view| ids(view) == [1, 2, 3]).await;
    until(&members[&3], |view| view.ready() == Err(NotReady::Superseded { generation: 2 })).await;
}

#[tokio::test(start_paused = true)]
async fn a_different_split_table_shows_in_the_members_facts() {
    let net = Net::default();
    let members = cluster(&net, 2).await;
    let cell = h3o::LatLng::new(40.75, -73.98).unwrap().to_cell(h3o::Resolution::Six);
    let mut other = config(3, 1, vec![address(1)]);
    other.splits = SplitTable::new([cell]).unwrap();
    let splits = other.splits.version();
    let other = start(other, net.plug(3)).await;
    assert_eq!(other.view().split_version(), splits);
    let view = until(&members[&2], |view| view.members().len() == 3).await;
    assert_eq!(view.member(NodeId(3)).map(|three| three.split_version), Some(splits));
    assert_eq!(view.split_version(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_split_table_is_set_while_running_and_its_version_is_gossiped() {
    let net = Net::default();
    let members = cluster(&net, 3).await;
    let cell = h3o::LatLng::new(40.75, -73.98).unwrap().to_cell(h3o::Resolution::Eight);
    let coarse = cell.parent(h3o::Resolution::Six).unwrap();
    let table = SplitTable::new([coarse]).unwrap();
    assert_eq!(members[&2].view().ring_key(cell), u64::from(coarse));
    members[&2].set_splits(table.clone());
    let fine = cell.parent(h3o::Resolution::Seven).unwrap();
    assert_eq!(members[&2].view().ring_key(cell), u64::from(fine), "the change is immediate");
    until(&members[&1], |view| {
        view.member(NodeId(2)).is_some_and(|two| two.split_version == table.version())
    })
    .await;
    assert_eq!(members[&1].view().split_version(), 0, "gossip carries the version, not the table");
    // After many changes the last one counts.
    for _ in 0..20 {
        members[&2].set_splits(SplitTable::default());
        members[&2].set_splits(table.clone());
        tokio::time::sleep(Duration::from_millis(70)).await;
        assert_eq!(members[&2].view().split_version(), table.version());
    }
    members[&2].set_splits(SplitTable::default());
    let agrees = |view: &View| view.members().iter().all(|member| member.split_version == 0);
    until(&members[&1], agrees).await;
    until(&members[&2], agrees).await;
}

#[tokio::test(start_paused = true)]
async fn a_dropped_handle_ends_gossip_without_a_goodbye() {
    let net = Net::default();
    let mut members = cluster(&net, 3).await;
    let clone = members[&3].clone();
    members.remove(&3);
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(ids(&members[&1].view()), [1, 2, 3], "a clone keeps it alive");
    drop(clone);
    until(&members[&1], |view| ids(view) == [1, 2]).await;
}

#[tokio::test]
async fn a_configuration_that_contradicts_itself_does_not_start() {
    let mut wrong = config(4, 1, seeds(1..=3));
    wrong.me.weight = 1_000;
    let clock = start_clock();
    let error = Membership::start(wrong, Net::default().plug(4), clock).await.unwrap_err();
    assert_eq!(error.to_string(), "weight must be at most 16");
}
