//! Lists of live records: the filters, and that pages have each record once.

use domain::admin::desk;
use domain::admin::listing::{READ_MAX, first_key, page};
use domain::machine::{Machine, system};
use domain::people::search::PersonMatcher;
use proto::machine::{Level, StateMachine};
use proto::record::admin::desk::JobQuery;
use proto::record::admin::list::{BookingPhase, ListKind, ListPage, ListQuery, ListRow};
use proto::record::command::{Command, Outcome, RiderChanges};
use proto::record::people::party::Party;
use proto::record::people::search::{PEOPLE_MAX, SearchText};
use proto::record::rides::booking::{BookingDetails, Requirements, Schedule, Terms};
use proto::record::{CityId, DriverStatus, Key, Phone, Profile, Rider, TripState, VehicleType};
use proto::{BookingId, RiderId, TripId, WallMs, codec};
use samples::{SLOT, booking_id, nth_offer, place};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A partition whose records are read as the ledger stores them.
#[derive(Default)]
struct Partition {
    machine: Machine,
    records: BTreeMap<Vec<u8>, Vec<u8>>,
}

fn query(of: ListKind) -> ListQuery {
    ListQuery {
        slot: SLOT,
        scope: proto::Scope::All,
        of,
        city: None,
        older_than_ms: 0,
        from: 0,
        max: 200,
    }
}

impl Partition {
    fn does(&mut self, at: u64, command: Command) {
        let applied = self.machine.apply(WallMs(at), Level::KNOWN, &system(command.clone()));
        let outcome: Outcome = codec::decode(&applied.outcome).unwrap();
        outcome.unwrap_or_else(|code| panic!("{command:?}: {code:?}"));
        for key in applied.changed {
            match self.machine.read(&key) {
                Some(value) => self.records.insert(key, value),
                None => self.records.remove(&key),
            };
        }
    }

    /// Creates rider `n` with a booking in a city.
    fn books(&mut self, n: u64, city: u16) {
        self.books_for(n, city, None);
    }

    fn books_for(&mut self, n: u64, city: u16, pickup_at: Option<WallMs>) {
        let name = format!("rider {n}");
        let rider = RiderId::of_name(&name);
        self.does(n, samples::register_rider(samples::rider(rider, &name)));
        let requirements =
            Requirements { city: CityId(city), ..Requirements::seat(VehicleType::SEDAN) };
        let later = |pickup_at| Schedule { pickup_at, due_at: Some(pickup_at) };
        let terms = Terms { requirements, schedule: pickup_at.map(later), ..samples::terms() };
        let details = BookingDetails {
            pickup: place("here"),
            destination: Some(place("there")),
            ..samples::details()
        };
        let create = Command::CreateBooking {
            booking: booking_id(n),
            rider,
            draft: Ok(samples::draft(details, terms)),
        };
        self.does(n, create);
    }

    fn assigns(&mut self, n: u64) -> TripId {
        let trip = TripId::generate(SLOT, WallMs(n + 5), n);
        self.does(n + 4, samples::start_offer(&nth_offer(n)));
        self.does(n + 5, samples::assign(&nth_offer(n), trip));
        trip
    }

    fn page(&self, now: u64, query: &ListQuery) -> ListPage {
        let records = self.records.range(first_key(query).to_bytes()..);
        let records = records.map(|(key, value)| (key.as_slice(), value.as_slice()));
        let find = |key: Key| self.records.get(&key.to_bytes()).map(Vec::as_slice);
        page(query, WallMs(now), records, find).unwrap()
    }

    /// Returns the jobs in their order, and whether there are more.
    fn jobs(&self, now: u64, city: Option<u16>, max: u16) -> (Vec<BookingId>, bool) {
        self.jobs_with(None, now, city, max)
    }

    fn jobs_with(
        &self,
        text: Option<&str>,
        now: u64,
        city: Option<u16>,
        max: u16,
    ) -> (Vec<BookingId>, bool) {
        let query = JobQuery { slot: SLOT, scope: proto::Scope::All, city: city.map(CityId), max };
        let text = text.map(|text| SearchText(text.to_owned()));
        let count = desk::jobs_to_read(query, text.as_ref());
        let keys = self.machine.urgent_jobs(query, WallMs(now), count).into_iter();
        let records = keys.map(|key| self.records.get_key_value(&key.to_bytes()).unwrap());
        let records = records.map(|(key, value)| (key.as_slice(), value.as_slice()));
        let find = |key: Key| self.records.get(&key.to_bytes()).map(Vec::as_slice);
        let page = desk::page(query, text.as_ref(), WallMs(now), records, find).unwrap();
        (page.jobs.iter().map(|job| job.booking.id).collect(), page.more)
    }

    fn bookings(&self, now: u64, query: &ListQuery) -> Vec<BookingId> {
        let rows = self.page(now, query).rows.into_iter();
        let id = |row: ListRow| match row {
            ListRow::Booking(row) => row.id,
            ListRow::Trip(_)
            | ListRow::Driver(_)
            | ListRow::Holds(_)
            | ListRow::Payment(_)
            | ListRow::WholeRider(..)
            | ListRow::WholeDriver(..) => {
                panic!("not a booking: {row:?}")
            }
        };
        rows.map(id).collect()
    }
}

#[test]
fn each_filter_leaves_out_what_it_names() {
    let mut partition = Partition::default();
    partition.books(10, 1);
    partition.books(20, 2);
    partition.books(30, 1);
    let trip = partition.assigns(30);
    let all = query(ListKind::Bookings(Vec::new()));
    assert_eq!(partition.bookings(100, &all), [booking_id(10), booking_id(20), booking_id(30)]);
    let searching = query(ListKind::Bookings(vec![BookingPhase::Searching]));
    assert_eq!(partition.bookings(100, &searching), [booking_id(10), booking_id(20)]);
    let in_two = ListQuery { city: Some(CityId(2)), ..all.clone() };
    assert_eq!(partition.bookings(100, &in_two), [booking_id(20)]);
    let old = ListQuery { older_than_ms: 80, ..all.clone() };
    assert_eq!(partition.bookings(99, &old), [booking_id(10)]);
    assert_eq!(partition.bookings(100, &old), [booking_id(10), booking_id(20)]);
    // The third booking changed its state when it got its driver.
    assert_eq!(partition.bookings(114, &old), [booking_id(10), booking_id(20)]);
    assert_eq!(partition.bookings(115, &old).len(), 3);

    let page = partition.page(100, &in_two);
    let [ListRow::Booking(row)] = &page.rows[..] else { panic!("{page:?}") };
    assert_eq!(row.rider_name.as_deref(), Some("rider 20"));
    assert_eq!((row.pickup.address.as_str(), row.driver), ("here", None));

    let on_the_way = query(ListKind::Trips(vec![TripState::Assigned]));
    let page = partition.page(100, &on_the_way);
    let [ListRow::Trip(row)] = &page.rows[..] else { panic!("{page:?}") };
    assert_eq!((row.id, row.booking, row.city), (trip, booking_id(30), CityId(1)));
    assert_eq!((row.rider_name.as_str(), row.driver_name.as_str()), ("rider 30", "dee"));
    let elsewhere = ListQuery { city: Some(CityId(2)), ..on_the_way };
    assert_eq!(partition.page(100, &elsewhere), ListPage::default());
}

#[test]
fn a_driver_off_duty_has_no_time() {
    let mut partition = Partition::default();
    let driver = samples::dee();
    partition.does(1, samples::register_driver(samples::driver(driver, "dee")));
    let row = |partition: &Partition, query: &ListQuery| match &partition.page(100, query).rows[..]
    {
        [ListRow::Driver(row)] => Some((row.status, row.since, row.offer)),
        _ => None,
    };
    let all = query(ListKind::Drivers(Vec::new()));
    let old = ListQuery { older_than_ms: 1, ..all.clone() };
    assert_eq!(row(&partition, &all), Some((DriverStatus::Offline, None, None)));
    assert_eq!(row(&partition, &old), None);
    partition.does(7, Command::SetDuty { driver, online: true });
    assert_eq!(row(&partition, &old), Some((DriverStatus::Free, Some(WallMs(7)), None)));
    partition.does(8, Command::Hold { offer: nth_offer(8) });
    let held = Some((DriverStatus::Offered, Some(WallMs(7)), Some(nth_offer(8).id)));
    assert_eq!(row(&partition, &old), held);
    let free = query(ListKind::Drivers(vec![DriverStatus::Free]));
    assert_eq!(row(&partition, &free), None);
}

#[test]
fn pages_have_each_booking_once_while_others_are_created() {
    for max in [1, 7, 40] {
        let mut partition = Partition::default();
        let stay: BTreeSet<BookingId> = (1..=40).map(|n| booking_id(n * 1_000)).collect();
        for n in 1..=40 {
            partition.books(n * 1_000, 1);
        }
        let mut query = ListQuery { max, ..query(ListKind::Bookings(Vec::new())) };
        let mut found = Vec::new();
        for turn in 1.. {
            found.extend(partition.bookings(100_000, &query));
            let Some(next) = partition.page(100_000, &query).next else { break };
            query.from = next;
            if turn < 30 {
                partition.books(turn, 1);
                partition.books(50_000 + turn, 1);
            }
        }
        let once: BTreeSet<BookingId> = found.iter().copied().collect();
        assert_eq!(once.len(), found.len(), "a booking is in two pages");
        assert!(once.is_superset(&stay), "a booking is missing");
    }
}

#[test]
fn a_page_that_finds_nothing_ends_after_a_bounded_number_of_records() {
    let mut partition = Partition::default();
    partition.books(1, 1);
    let (key, value) = partition
        .records
        .iter()
        .find(|(key, _)| matches!(Key::from_bytes(key), Ok(Key::Booking(_))))
        .map(|(key, value)| (key.clone(), value.clone()))
        .unwrap();
    partition.records.remove(&key);
    let count = u64::try_from(READ_MAX).unwrap();
    for n in 0..=count {
        partition.records.insert(Key::Booking(booking_id(n)).to_bytes(), value.clone());
    }
    let nowhere = ListQuery { city: Some(CityId(9)), ..query(ListKind::Bookings(Vec::new())) };
    let page = partition.page(100, &nowhere);
    assert_eq!((page.rows.len(), page.next), (0, Some(booking_id(count - 1).to_raw() + 1)));
    let rest = ListQuery { from: page.next.unwrap(), ..nowhere };
    assert_eq!(partition.page(100, &rest), ListPage::default());
}

#[test]
fn the_desk_gets_the_most_urgent_jobs_first_and_none_that_is_far_off() {
    const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
    let mut partition = Partition::default();
    partition.books_for(10, 1, Some(WallMs(DAY_MS)));
    partition.books_for(20, 1, Some(WallMs(2 * DAY_MS)));
    for (n, city) in [(30, 1), (40, 1), (50, 1), (60, 2)] {
        partition.books(n, city);
    }
    partition.assigns(30);
    partition.does(70, Command::ExpireBooking { booking: booking_id(40), attempts: Vec::new() });
    let ids = |numbers: &[u64]| numbers.iter().copied().map(booking_id).collect::<Vec<_>>();
    assert_eq!(partition.jobs(100, None, 9), (ids(&[50, 60, 40, 30, 10]), false));
    assert_eq!(partition.jobs(100, None, 2), (ids(&[50, 60]), true));
    assert_eq!(partition.jobs(100, Some(2), 1), (ids(&[60]), false));
    assert_eq!(partition.jobs(DAY_MS, Some(1), 9), (ids(&[50, 30, 10, 20]), false));
}

#[test]
fn rides_for_later_hide_no_waiting_rider_and_a_filter_finds_jobs_beyond_the_most_urgent() {
    let mut partition = Partition::default();
    for n in 1..=30 {
        partition.books_for(n, 1, Some(WallMs(100_000 - n)));
    }
    partition.books(40, 1);
    partition.assigns(40);
    partition.books(50, 1);
    let ids = |numbers: &[u64]| numbers.iter().copied().map(booking_id).collect::<Vec<_>>();
    assert_eq!(partition.jobs(100, None, 1), (ids(&[50]), true));
    assert_eq!(partition.jobs(100, None, 4), (ids(&[50, 40, 30, 29]), true));
    assert_eq!(partition.jobs_with(Some("DÉE there"), 100, None, 1), (ids(&[40]), false));
    assert_eq!(partition.jobs_with(Some("rider 017"), 100, None, 1), (ids(&[17]), false));
    assert_eq!(partition.jobs_with(Some("dee elsewhere"), 100, None, 1), (ids(&[]), false));
}

fn caller(id: RiderId, phone: &str) -> Command {
    let profile = Profile { phone: Some(Phone(phone.into())), ..Profile::default() };
    samples::register_rider(Rider { profile, ..samples::rider(id, "caller") })
}

fn people_with(machine: &Machine, number: &str) -> Vec<Key> {
    machine.check_invariants();
    machine.people_with_number(&PersonMatcher::new(&SearchText(number.into())))
}

#[test]
fn the_index_of_numbers_follows_a_change_a_restart_and_an_erasure() {
    let (mut partition, rider) = (Partition::default(), samples::ada());
    partition.does(1, caller(rider, "+1 202 555 0142"));
    assert_eq!(people_with(&partition.machine, "0142"), [Key::Rider(rider)]);

    // From here on, the old number is only in the ledger's copy.
    partition.machine.share_values(Arc::new(partition.records.clone()));
    let phone = Some(Some(Phone("555 0143".into())));
    let changes = RiderChanges { phone, ..RiderChanges::default() };
    partition.does(2, Command::ChangeRider { rider, changes });
    assert_eq!(people_with(&partition.machine, "0142"), []);

    partition.machine = Machine::default();
    for (key, value) in &partition.records {
        partition.machine.restore(key, value).unwrap();
    }
    partition.machine.share_values(Arc::new(partition.records.clone()));
    assert_eq!(people_with(&partition.machine, "+1 202 555 0143"), [Key::Rider(rider)]);

    partition.does(3, Command::Erase { party: Party::Rider(rider), repeats: None });
    assert_eq!(people_with(&partition.machine, "0143"), []);
}

#[test]
fn a_common_ending_reads_only_enough_riders_to_show_that_there_are_more() {
    let mut partition = Partition::default();
    for n in 10..60 {
        partition.does(n, caller(RiderId::of_name(&n.to_string()), &format!("+1 202 5{n} 0142")));
    }
    assert_eq!(people_with(&partition.machine, "0142").len(), PEOPLE_MAX + 1);
    assert_eq!(people_with(&partition.machine, "202 559 0142").len(), 1);
}
