use super::*;
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};

const LAYOUT: Layout = Layout { partitions: 8, replicas: 3, tenancy: proto::Tenancy::Single };

fn address(seed: usize) -> Address {
    format!("{}:7101", ["a", "b", "c"][seed]).parse().unwrap()
}

fn empty(disk: u128) -> EmptyNode {
    let seeds = (0..3).map(address).collect();
    EmptyNode { disk: DiskId(disk), seeds, layout: LAYOUT, stored: None, objection: None }
}

fn set(disks: [u128; 3]) -> InitialSet {
    InitialSet { disks: disks.map(DiskId).into(), layout: LAYOUT }
}

fn holding(disk: u128, disks: [u128; 3]) -> EmptyNode {
    EmptyNode { stored: Some(set(disks)), ..empty(disk) }
}

fn member(record: &MemberRecord) -> SeedStatus {
    SeedStatus::Member { cluster_id: record.cluster_id, initial: record.initial.clone() }
}

fn step_among(me: &EmptyNode, seeds: [Result<SeedStatus, String>; 3]) -> Step {
    let seeds: Vec<Response> = (0..).map(address).take(3).zip(seeds).collect();
    next_step(me, &seeds, &[], SeededBugs::default())
}

fn step(me: &EmptyNode, seeds: [&EmptyNode; 3]) -> Step {
    step_among(me, seeds.map(|seed| Ok(SeedStatus::Empty(seed.clone()))))
}

#[track_caller]
fn assert_waits(step: Step, words: &str) {
    let is_named = matches!(&step, Step::Wait(why) if why.iter().any(|why| why.contains(words)));
    assert!(is_named, "{step:?} does not name {words}");
}

#[test]
fn seeds_store_their_set_and_start_once_all_have_stored_it() {
    let [a, b, c] = [7, 5, 6].map(empty);
    assert_eq!(step(&b, [&a, &b, &c]), Step::Store(set([7, 5, 6])));
    let [a, b] = [7, 5].map(|disk| holding(disk, [7, 5, 6]));
    assert_waits(step(&b, [&a, &b, &c]), "seed c:7101 has not stored");
    let Step::Start(record) = step(&b, [&a, &b, &holding(6, [7, 5, 6])]) else { panic!() };
    assert_eq!((record.node, record.cluster.replicas), (NodeId(2), 3));
}

#[test]
fn lists_in_different_orders_give_one_set() {
    let [a, mut b, c] = [1, 2, 3].map(empty);
    b.seeds.reverse();
    let backwards = [(2, &c), (1, &b), (0, &a)];
    let seeds = backwards.map(|(at, seed)| (address(at), Ok(SeedStatus::Empty(seed.clone()))));
    assert_eq!(next_step(&b, &seeds, &[], SeededBugs::default()), Step::Store(set([1, 2, 3])));
    assert_eq!(step(&a, [&a, &b, &c]), Step::Store(set([1, 2, 3])));
}

#[test]
fn each_reason_to_wait_names_its_seed() {
    let [a, b, c] = [1, 2, 3].map(empty);
    let short = EmptyNode { seeds: vec![address(0), address(2)], ..c.clone() };
    let larger = EmptyNode { layout: Layout { partitions: 9, ..LAYOUT }, ..c.clone() };
    let joining = EmptyNode { objection: Some(Objection::NoBootstrap), ..c.clone() };
    for (third, words) in [
        (&short, "seed c:7101 has another seed list, `a:7101,c:7101`"),
        (&larger, "seed c:7101 has --partitions 9"),
        (&joining, "seed c:7101 was started with --no-bootstrap"),
        (&b, "the seeds b:7101 and c:7101 have the same disk"),
    ] {
        assert_waits(step(&a, [&a, &b, third]), words);
    }
    assert_waits(step(&empty(4), [&a, &b, &c]), "none of them is this node");
    let [first, second] = [a.clone(), b].map(|seed| Ok(SeedStatus::Empty(seed)));
    assert_waits(step_among(&a, [first, second, Err("is down".into())]), "seed c:7101 is down");
}

#[test]
fn a_disk_of_the_set_finishes_and_another_disk_joins() {
    let first = set([1, 2, 3]).member_record_for(DiskId(1)).unwrap();
    let seeds = || [Ok(member(&first)), Err(String::new()), Err(String::new())];
    let third = set([1, 2, 3]).member_record_for(DiskId(3)).unwrap();
    assert_eq!(step_among(&holding(3, [1, 2, 3]), seeds()), Step::Start(third));
    assert_eq!(step_among(&empty(9), seeds()), Step::Join(first.cluster_id, LAYOUT));
    let foreign = set([4, 5, 6]).member_record_for(DiskId(4)).unwrap();
    let mixed = [Ok(member(&first)), Ok(member(&foreign)), Err(String::new())];
    assert_waits(step_among(&empty(9), mixed), "b:7101 belongs to another cluster");
}

#[test]
fn a_copied_disk_and_one_that_was_given_up_do_not_start() {
    let first = set([1, 2, 3]).member_record_for(DiskId(1)).unwrap();
    let among = |record| [Ok(member(record)), Err(String::new()), Err(String::new())];
    assert_waits(step_among(&empty(3), among(&first)), "is a copy of that of n3");
    let recovered = MemberRecord { cluster_id: ClusterId(7), ..first.clone() };
    assert_waits(step_among(&holding(3, [1, 2, 3]), among(&recovered)), "has given up");
}

#[test]
fn a_bootstrap_ends_without_one_lost_disk_and_not_without_two() {
    let [b, c] = [2, 3].map(|disk| holding(disk, [1, 2, 3]));
    let wiped = empty(9);
    assert!(matches!(step(&b, [&wiped, &b, &c]), Step::Start(record) if record.node == NodeId(2)));
    assert_waits(step(&wiped, [&wiped, &b, &c]), "joins them when they have finished");
    assert_eq!(step(&empty(3), [&wiped, &b, &empty(3)]), Step::Store(set([1, 2, 3])));
    assert_waits(step(&c, [&wiped, &empty(8), &c]), "stop c:7101 and empty");
}

/// What can happen to one of three seeds.
#[derive(Debug, Clone, Copy)]
enum Event {
    /// It queries another seed, which responds or not. Responses grow old until it decides.
    Rpc(usize, bool),
    /// It queries all seeds, and one of them may not respond.
    ProbeAll(Option<usize>),
    Decide,
    Wipe,
}

#[derive(Debug, Clone)]
struct Seed {
    node: EmptyNode,
    member: Option<MemberRecord>,
    round: Vec<Response>,
}

impl Seed {
    fn new(disk: u128) -> Self {
        let round = (0..3).map(|at| (address(at), Err(String::new()))).collect();
        Self { node: empty(disk), member: None, round }
    }

    fn status(&self) -> SeedStatus {
        self.member.as_ref().map_or_else(|| SeedStatus::Empty(self.node.clone()), member)
    }
}

/// Returns false if a second cluster arises while a disk of the first is on a seed.
fn is_safe(events: &[(usize, Event)], seeded_bugs: SeededBugs) -> bool {
    let mut seeds = [1, 2, 3].map(Seed::new);
    let mut started: Vec<InitialSet> = Vec::new();
    for (disk, &(me, event)) in (10..).zip(events) {
        let response = |seeds: &[Seed], at: usize, responds: bool| {
            (address(at), if responds { Ok(seeds[at].status()) } else { Err(String::new()) })
        };
        match event {
            Event::Rpc(at, responds) => seeds[me].round[at] = response(&seeds, at, responds),
            Event::ProbeAll(silent) => {
                seeds[me].round =
                    (0..3).map(|at| response(&seeds, at, silent != Some(at))).collect();
            }
            Event::Wipe => seeds[me] = Seed::new(disk),
            Event::Decide if seeds[me].member.is_some() => {}
            Event::Decide => {
                let round = std::mem::replace(&mut seeds[me].round, Seed::new(0).round);
                match next_step(&seeds[me].node, &round, &[], seeded_bugs) {
                    Step::Store(set) => seeds[me].node.stored = Some(set),
                    Step::Start(record) => {
                        started.push(record.initial.clone());
                        seeds[me].member = Some(record);
                    }
                    Step::Wait(_) | Step::Join(..) => {}
                }
            }
        }
        let survives = |set: &&InitialSet| seeds.iter().any(|it| set.disks.contains(&it.node.disk));
        let mut alive = started.iter().filter(survives);
        if alive.next().is_some_and(|first| alive.any(|other| other != first)) {
            return false;
        }
    }
    true
}

#[test]
fn one_list_never_gives_two_clusters_but_a_majority_of_the_seeds_would() {
    let event = prop_oneof![
        4 => (0..3usize, prop::bool::weighted(0.9)).prop_map(|(at, up)| Event::Rpc(at, up)),
        8 => prop::option::weighted(0.3, 0..3usize).prop_map(Event::ProbeAll),
        8 => Just(Event::Decide),
        1 => Just(Event::Wipe),
    ];
    let histories = prop::collection::vec((0..3usize, event), 150);
    let holds = |seeded_bugs| {
        let config =
            ProptestConfig { cases: 2_000, failure_persistence: None, ..Default::default() };
        let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
        TestRunner::new_with_rng(config, rng).run(&histories, |events| {
            prop_assert!(is_safe(&events, seeded_bugs));
            Ok(())
        })
    };
    holds(SeededBugs::default()).unwrap();
    assert!(
        holds(SeededBugs(Some(SeededBug::BootstrapWithMajority))).is_err(),
        "the seeded bug is found"
    );
}
