//! The real state machine on a real ledger of one node, with a clock that jumps from sweep to
//! sweep: what stays, what expires, and what an erasure leaves.
//!
//! This measures a ride on disk, and leaves a data directory for `hansom node --single`:
//! `HANSOM_RIDES=100000 HANSOM_DIR=/tmp/rides cargo test --release -p node --test it -- --nocapture
//! takes_at_most`. With `HANSOM_TRAIL_S=0`, rides have no trail, as after its expiry.
//! `HANSOM_RIDES_PER_DAY` is 5,000 by default. With the address of an empty PostgreSQL database in
//! `HANSOM_ARCHIVE`, rides move there after one day. With `HANSOM_PARTITIONS`, the directory suits
//! `hansom bench rides --history`.

mod unhurried;

use crate::support::ManualWallClock;
use connectors::archive::PostgresArchive;
use connectors::postgres::Server;
use domain::machine::Machine;
use forwarding::random::SeededRandom;
use futures_util::future::join_all;
use ledger::replicated::bootstrap::{InitialSet, Layout};
use ledger::replicated::{
    HistoryRetention, NodeMetadata, OffloadSettings, OffloadStatus, Parts, Retention, Settings,
};
use ledger::{
    BoxFuture, DiskId, Encrypted, IndexStore, Lane, Ledger, MemoryArchive, MemoryDisk, MemoryIndex,
    Peers, Reach, Replicated, SledIndex, StorageKeys, Store, Unreachable,
};
use proto::archive::ArchiveDatabase;
use proto::cipher::Secret;
use proto::record::BanReason;
use proto::record::command::{Command, Idempotency, Outcome, Proposal, TripStep};
use proto::record::people::party::{Party, Phone};
use proto::record::rides::trail::{TrailPiece, TrailPoint};
use proto::record::rides::trip::Ended;
use proto::record::{Ban, Key, TripState};
use proto::slot::SlotMap;
use proto::units::Clock;
use proto::{
    BookingId, Code, DriverId, GroupId, NodeId, OfferId, Point, RegionId, RiderId, TripId, WallMs,
    codec,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use unhurried::Unhurried;

const HOUR_MS: u64 = 60 * 60 * 1_000;
const DAY_MS: u64 = 24 * HOUR_MS;
const GROUP: GroupId = GroupId(1);
const DISK: DiskId = DiskId(1);

struct NoPeers;

impl Peers for NoPeers {
    fn call(&self, to: NodeId, _: Lane, _: Vec<u8>) -> BoxFuture<'_, Result<Vec<u8>, Unreachable>> {
        unreachable!("there is no {to}")
    }
}

/// A ledger of one node.
struct SingleNodeLedger {
    ledger: Replicated,
    slots: SlotMap,
    clock: Arc<ManualWallClock>,
    sweep_ms: u64,
    /// Numbers rides and secrets.
    count: AtomicU64,
}

/// A rider and their driver.
#[derive(Clone, Copy)]
struct Pair(RiderId, DriverId);

impl SingleNodeLedger {
    async fn open<S: Store>(
        [mut log, snapshots]: [S; 2],
        index_store: Arc<dyn IndexStore>,
        sweep_ms: u64,
        days_ago: u64,
        partitions: u16,
    ) -> Self {
        let set = InitialSet {
            disks: vec![DISK],
            layout: Layout { partitions, replicas: 3, tenancy: proto::Tenancy::Single },
        };
        let member = set.member_record_for(DISK).map(|record| ("hansom".to_owned(), record));
        NodeMetadata { disk: DISK, stored: None, member }.save(&mut log).await.unwrap();
        let now = forwarding::clock::SystemClock::new().wall();
        let clock = ManualWallClock::at_ms(now.0 - days_ago * DAY_MS);
        let parts = Parts {
            log,
            snapshots,
            index_store,
            simulated: Some(Duration::ZERO),
            clock: Arc::clone(&clock) as Arc<dyn Clock>,
            peers: Arc::new(NoPeers),
            live_nodes: Arc::new(|| [NodeId(1)].into()),
            new_machine: Arc::new(|_| Box::new(Machine::default())),
        };
        let retention = Retention { sweep_ms, ..Retention::default() };
        let ledger =
            Replicated::open(Settings { retention, ..Settings::default() }, parts).await.unwrap();
        ledger.set_history_retention(HistoryRetention {
            trails_ms: 30 * DAY_MS,
            rides_ms: days_ago.max(130) * DAY_MS,
            confirmed: WallMs(0),
        });
        ledger.leadership().wait_for(|led| led.len() > partitions.into()).await.unwrap();
        Self { ledger, slots: SlotMap::even(partitions), clock, sweep_ms, count: AtomicU64::new(0) }
    }

    /// Lets rides and trails move to a database after one day.
    fn offload_to(&self, database: Arc<dyn ArchiveDatabase>) {
        let rng = Arc::new(SeededRandom::from_os().unwrap());
        self.ledger.start_offloading(OffloadSettings { database, local_ms: DAY_MS, rng });
    }

    fn next(&self) -> u64 {
        self.count.fetch_add(1, Ordering::Relaxed) + 1
    }

    async fn propose(&self, idempotency: Option<Idempotency>, command: Command) -> Outcome {
        let mut secret = Secret([0; 32]);
        secret.0[..8].copy_from_slice(&self.next().to_be_bytes());
        let secret = command.may_add_person().then_some(secret);
        let group = self.slots.group(command.subject().slot());
        let proposal = Proposal { secret, ..Proposal::new(idempotency, command) };
        codec::decode(&self.ledger.propose(group, codec::encode(&proposal)).await.unwrap().outcome)
            .unwrap()
    }

    async fn propose_ok(&self, command: Command) {
        self.propose(None, command.clone())
            .await
            .unwrap_or_else(|code| panic!("{command:?}: {code}"));
    }

    /// Registers two people whose names and phone numbers contain a text.
    async fn register(&self, mark: &str) -> Pair {
        let mut rider = samples::rider(RiderId::of_name(mark), &format!("{mark} Rider"));
        let mut driver = samples::driver(DriverId::of_name(mark), &format!("{mark} Driver"));
        rider.profile.phone = Some(Phone(format!("{mark} 555 0142")));
        driver.profile.phone = Some(Phone(format!("{mark} 555 0143")));
        let pair = Pair(rider.id, driver.id);
        self.propose_ok(samples::register_rider(rider)).await;
        self.propose_ok(samples::register_driver(driver)).await;
        self.propose_ok(Command::SetDuty { driver: pair.1, online: true }).await;
        pair
    }

    /// Runs a ride to an address, with a trail of one noisy point in each second.
    async fn ride(&self, Pair(rider, driver): Pair, address: &str, seconds: u64) -> TripId {
        let (now, n, slot) = (self.clock.wall(), self.next(), rider.slot());
        let (booking, trip) = (BookingId::generate(slot, now, n), TripId::generate(slot, now, n));
        let offer = samples::offer(OfferId::generate(slot, now, n), booking, driver);
        let mut details = samples::details();
        (details.pickup.address, details.destination.as_mut().unwrap().address) =
            (address.to_owned(), address.to_owned());
        let create = Command::CreateBooking {
            booking,
            rider,
            draft: Ok(samples::draft(details, samples::terms())),
        };
        self.propose(Some(Idempotency { key: n, body: 1, version: None }), create).await.unwrap();
        let record = self.read(Key::Driver(driver)).await.unwrap();
        let own_card = codec::decode::<proto::record::Driver>(&record).unwrap().card();
        for mut command in samples::ride(&offer, trip) {
            if let Command::Assign { card, .. } = &mut command {
                card.clone_from(&own_card);
            }
            let has_started =
                matches!(command, Command::StepTrip { step: TripStep::Start { .. }, .. });
            self.propose_ok(command).await;
            let points: Vec<TrailPoint> =
                (0..seconds).filter(|_| has_started).map(|it| point(now, n, it)).collect();
            for some in points.chunks(100) {
                self.clock.wall_ms.fetch_max(some[some.len() - 1].recorded_at.0, Ordering::Relaxed);
                self.propose_ok(Command::TrailBatch {
                    pieces: vec![(trip, driver, TrailPiece::pack(some))],
                })
                .await;
            }
        }
        let ended = Ended::without_bill(trip, TripState::Completed);
        self.propose_ok(samples::release(driver, offer.id, Some(ended))).await;
        self.propose_ok(Command::Released { trip }).await;
        trip
    }

    /// Lets time pass, and waits for each sweep in it.
    async fn pass(&self, ms: u64) {
        for _ in 0..ms / self.sweep_ms {
            self.clock.wall_ms.fetch_add(self.sweep_ms, Ordering::Relaxed);
            let lags = |group| self.ledger.applied_until(group).unwrap().1 < self.clock.wall();
            while self.slots.groups().any(lags) {
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
            // The uploads and the eviction that follow a sweep must not be taken for the next one.
            while let Some(OffloadStatus { problem, .. }) = self.ledger.offload_status() {
                assert_eq!(problem, None);
                tokio::time::sleep(Duration::from_secs(2)).await;
                if self.ledger.offload_status().is_some_and(|it| it.pending_segments == 0) {
                    break;
                }
            }
        }
        // The last snapshot is written.
        tokio::time::sleep(Duration::from_secs(1)).await;
    }

    async fn read(&self, key: Key) -> Option<Vec<u8>> {
        self.ledger.read(self.slots.group(key.slot()), key.to_bytes()).await.unwrap()
    }

    async fn has(&self, key: Key) -> bool {
        self.read(key).await.is_some()
    }
}

/// Returns a position of a car at 36 km/h, with errors of up to 5 m and 30 ms.
fn point(began: WallMs, ride: u64, second: u64) -> TrailPoint {
    let noise = proto::slot::frozen_hash(&(ride << 20 | second).to_be_bytes());
    let off = |shift: u32| i32::try_from(second * 640 + (noise >> shift) % 900).unwrap();
    let (lat, lng) = samples::point().to_e7();
    TrailPoint {
        point: Point::from_e7(lat + off(0), lng + off(16)).unwrap(),
        recorded_at: began.plus_ms(second * 1_000 + (noise >> 32) % 60),
        accuracy_m: 4 + u16::try_from((noise >> 48) % 8).unwrap(),
    }
}

/// The disks and the index of a node in memory.
#[derive(Default)]
struct InMemory([MemoryDisk; 2], Arc<MemoryIndex>);

impl InMemory {
    async fn open(&self, sweep_ms: u64) -> SingleNodeLedger {
        SingleNodeLedger::open(
            self.0.each_ref().map(MemoryDisk::open),
            Arc::clone(&self.1) as Arc<dyn IndexStore>,
            sweep_ms,
            1,
            1,
        )
        .await
    }

    /// Returns the keys and values of all rows.
    fn rows(&self) -> Vec<Vec<u8>> {
        let stored = self.0.iter().flat_map(|disk| disk.rows());
        let indexed = self.1.scan_back(b"", None, usize::MAX).unwrap();
        stored.chain(indexed).map(|(key, value)| [key, value].concat()).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn the_third_year_takes_no_more_room_than_the_second_and_an_idle_partition_empties() {
    let disks = InMemory::default();
    let solo = disks.open(4 * DAY_MS).await;
    let pair = solo.register("Ada").await;
    let mut years = Vec::new();
    let mut last = None;
    for _ in 0..3 {
        let (mut disk, mut memory) = (0, 0);
        for _ in 0..91 {
            for _ in 0..3 {
                last = Some(solo.ride(pair, "1 Example Road", 20).await);
            }
            solo.pass(solo.sweep_ms).await;
            let replica = solo.ledger.replicas().pop().unwrap();
            disk = disk.max(disks.rows().iter().map(Vec::len).sum());
            memory = memory.max(replica.values + replica.segments + replica.entries);
        }
        years.push([disk, memory]);
    }
    for (second, third) in years[1].into_iter().zip(years[2]) {
        assert!(
            third * 10 <= second * 11,
            "the most bytes, and things in memory, by year: {years:?}"
        );
    }

    let trip = Key::Trip(last.unwrap());
    let bytes = |class| solo.ledger.health().extents[class].bytes;
    solo.pass(60 * DAY_MS).await;
    assert!(solo.has(trip).await && bytes("ride") > 0 && bytes("trail") == 0);
    solo.pass(140 * DAY_MS).await;
    assert!(!solo.has(trip).await && solo.has(Key::Rider(pair.0)).await);
    assert_eq!(solo.ledger.replicas().pop().unwrap().segments, 0);
    assert_eq!(disks.1.scan_back(b"", None, 9).unwrap(), [], "the index is empty");
}

#[tokio::test(start_paused = true)]
async fn with_an_archive_database_the_fourth_month_takes_no_more_room_than_the_first() {
    let (disks, database) = (InMemory::default(), MemoryArchive::default());
    let solo = disks.open(DAY_MS).await;
    solo.offload_to(Arc::new(database.clone()));
    let pair = solo.register("Ada").await;
    let mut trips = Vec::new();
    let mut months = [[0; 2]; 4];
    for [disk, memory] in &mut months {
        for _ in 0..30 {
            for _ in 0..3 {
                trips.push(solo.ride(pair, "1 Example Road", 20).await);
            }
            solo.pass(DAY_MS).await;
            let replica = solo.ledger.replicas().pop().unwrap();
            *disk = disks.rows().iter().map(Vec::len).sum::<usize>().max(*disk);
            *memory = (replica.values + replica.segments + replica.entries).max(*memory);
        }
    }
    for (first, fourth) in months[0].into_iter().zip(months[3]) {
        assert!(fourth * 10 <= first * 11, "the most bytes, and things in memory: {months:?}");
    }
    for trip in trips {
        assert!(solo.has(Key::Trip(trip)).await);
    }
    solo.pass(140 * DAY_MS).await;
    assert_eq!(database.content().rows(), 0);
}

#[tokio::test(start_paused = true)]
async fn three_days_after_an_erasure_no_row_has_the_person_and_the_others_keep_their_rides() {
    let disks = InMemory::default();
    let solo = disks.open(HOUR_MS).await;
    let (marked, other) = (solo.register("Zyxx").await, solo.register("Bob").await);
    let mut trips = Vec::new();
    // Their rides are in segments on disk, among the recent records, and still live.
    for rest_ms in [2 * DAY_MS, 2 * HOUR_MS, 0] {
        let own = solo.ride(Pair(marked.0, other.1), "Zyxx Street 1", 20).await;
        trips.push((own, solo.ride(Pair(other.0, marked.1), "2 Other Road", 20).await));
        solo.pass(rest_ms).await;
    }
    let everything = async || {
        let opened = solo.ledger.page(GROUP, Vec::new(), None, 10_000, Reach::ALL).await.unwrap();
        [disks.rows(), opened.into_iter().map(|(_, value)| value).collect()].concat()
    };
    let has = |rows: &[Vec<u8>], mark: &[u8]| {
        rows.iter().any(|row| row.windows(mark.len()).any(|it| it == mark))
    };
    let secret = solo.ledger.read(GROUP, Key::Secret(Party::Rider(marked.0)).to_bytes()).await;
    let secret = secret.unwrap().unwrap();
    assert!(has(&everything().await, b"Zyxx Street") && has(&disks.rows(), &secret));

    let erase = |party| Command::Erase { party, repeats: None };
    let refused = solo.propose(None, erase(Party::Driver(marked.1))).await;
    assert_eq!(refused.err(), Some(Code::ErasureBlocked), "they are online");
    solo.propose_ok(Command::SetDuty { driver: marked.1, online: false }).await;
    let ban = Ban {
        until: WallMs(u64::MAX),
        reason: BanReason::Remark { text: "Zyxx has cheated".to_owned() },
    };
    solo.propose_ok(Command::BanRider { rider: marked.0, ban: Some(ban) }).await;
    for party in [Party::Rider(marked.0), Party::Driver(marked.1), Party::Rider(marked.0)] {
        solo.propose_ok(erase(party)).await;
    }
    for (own, others) in &trips {
        assert!(!solo.has(Key::Trip(*own)).await && solo.has(Key::Trip(*others)).await);
    }
    solo.pass(3 * DAY_MS).await;
    let left = everything().await;
    assert!(!has(&left, b"Zyxx") && !has(&left, &secret) && has(&left, b"Other Road"));
    assert_eq!(
        solo.ledger.page(GROUP, Key::of_driver(other.1), None, 9, Reach::ALL).await.unwrap().len(),
        3
    );

    // A driver who registers again is still banned, and has no past.
    solo.propose_ok(samples::register_rider(samples::rider(marked.0, "Again"))).await;
    let rider = solo.ledger.read(GROUP, Key::Rider(marked.0).to_bytes()).await.unwrap().unwrap();
    assert!(codec::decode::<proto::record::Rider>(&rider).unwrap().ban.is_some());
    assert!(!solo.has(Key::Trip(trips[0].0)).await);
}

#[tokio::test(start_paused = true)]
async fn a_trip_that_nobody_ends_is_cancelled_after_a_day() {
    abandon(0, [23, 2]).await;
}

#[tokio::test(start_paused = true)]
async fn clocks_that_jump_a_year_ahead_make_a_trip_age_only_twice_as_fast() {
    abandon(365 * DAY_MS, [10, 3]).await;
}

/// Starts a trip and lets the clock jump. It is under way after the first hours, and cancelled
/// after the others.
async fn abandon(jump_ms: u64, hours: [u64; 2]) {
    let solo = InMemory::default().open(HOUR_MS).await;
    let Pair(rider, driver) = solo.register("Ada").await;
    let (now, slot) = (solo.clock.wall(), rider.slot());
    let (booking, trip) = (BookingId::generate(slot, now, 1), TripId::generate(slot, now, 1));
    solo.propose_ok(samples::create_booking(booking, rider, samples::terms())).await;
    let offer = samples::offer(OfferId::generate(slot, now, 1), booking, driver);
    for command in samples::ride(&offer, trip).into_iter().take(6) {
        solo.propose_ok(command).await;
    }
    solo.clock.wall_ms.fetch_add(jump_ms, Ordering::Relaxed);
    for (hours, state) in hours.into_iter().zip([TripState::InProgress, TripState::Cancelled]) {
        solo.pass(hours * HOUR_MS).await;
        let record = solo.ledger.read(GROUP, Key::Trip(trip).to_bytes()).await.unwrap().unwrap();
        assert_eq!(codec::decode::<proto::record::Trip>(&record).unwrap().state, state);
    }
    let open = solo.ledger.open_work(GROUP).await.unwrap();
    assert!(open.contains(&Key::Trip(trip).to_bytes()), "the leader releases the driver");
}

/// Returns the space that the files in a folder take.
fn used_bytes(path: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt as _;
    let inside =
        std::fs::read_dir(path).into_iter().flatten().map(|it| used_bytes(&it.unwrap().path()));
    std::fs::metadata(path).map_or(0, |it| it.blocks() * 512) + inside.sum::<u64>()
}

/// The budget is for history and index. The sizes of the files are only printed, for
/// `docs/results/storage.md`. In a small run they would mostly be journals, whose size is fixed.
#[tokio::test(start_paused = true)]
async fn a_ride_of_a_quarter_of_an_hour_takes_at_most_10_kb() {
    let number = |name, default: u64| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let (rides, trail_s) = (number("HANSOM_RIDES", 400), number("HANSOM_TRAIL_S", 15 * 60));
    let rides_per_day = number("HANSOM_RIDES_PER_DAY", 5_000);
    let temporary = tempfile::tempdir().unwrap();
    let dir = std::env::var_os("HANSOM_DIR").map_or(temporary.path().to_owned(), PathBuf::from);
    let keys = StorageKeys::default();
    let stores = ["log", "snapshots"]
        .map(|it| Encrypted::open_directory(&dir.join(it), DISK, &keys).unwrap());
    let index_store = Arc::new(SledIndex::open(&dir.join("pages")).unwrap());
    let days = rides.div_ceil(rides_per_day);
    let index = Arc::clone(&index_store) as Arc<dyn IndexStore>;
    let partitions = number("HANSOM_PARTITIONS", 1).try_into().unwrap();
    let solo = SingleNodeLedger::open(stores, index, DAY_MS / 2, days + 3, partitions).await;
    if let Ok(address) = std::env::var("HANSOM_ARCHIVE") {
        let server = Server::parse(&address, None).unwrap();
        let database = PostgresArchive::new(server, RegionId::FIRST, solo.clock.clone());
        solo.offload_to(Arc::new(Unhurried(database)));
    }
    let mut pairs = Vec::new();
    for n in 0..(rides / 8).min(2 * rides_per_day) {
        pairs.push(solo.register(&format!("Ada Example {n}")).await);
    }
    let address = "1234 Example Avenue, Springfield, IL 62701";
    let mut batches = pairs.chunks(250).cycle();
    let mut done = 0;
    for day in 1..=days {
        while done < rides.min(day * rides_per_day) {
            let batch = batches.next().unwrap().iter();
            done += join_all(batch.map(|it| solo.ride(*it, address, trail_s))).await.len() as u64;
        }
        solo.pass(DAY_MS).await;
        let files = ["log", "snapshots", "pages"].map(|it| used_bytes(&dir.join(it)) >> 20);
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let memory = status.lines().find(|line| line.starts_with("RssAnon")).unwrap_or_default();
        println!("day {day}: {done} rides; {files:?} MiB in log, snapshots and pages; {memory}");
    }
    solo.pass(DAY_MS).await;
    for group in solo.slots.groups() {
        solo.ledger.take_snapshot(group).await.unwrap();
    }
    let extents = solo.ledger.health().extents;
    let index = index_store.scan_back(b"", None, usize::MAX).unwrap();
    let index: usize = index.iter().map(|(key, value)| key.len() + value.len()).sum();
    let parts = [extents["ride"].bytes, extents["trail"].bytes, index as u64].map(|it| it / rides);
    solo.ledger.stop().await;
    let files = ["log", "snapshots", "pages"].map(|it| used_bytes(&dir.join(it)) / rides);
    println!(
        "bytes of a ride: {parts:?} in records, trail and index; {files:?} in log, snapshots and pages"
    );
    let has_trails = parts[1] >= 4 * trail_s || solo.ledger.offload_status().is_some();
    assert!(has_trails && parts.iter().sum::<u64>() <= 10_000, "{parts:?}");
}
