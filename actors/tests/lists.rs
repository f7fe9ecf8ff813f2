//! Lists of live records: the filters, and that pages have each record once.
#![expect(clippy::unwrap_used, reason = "an unreadable record must fail the test")]

use actors::listing::{READ_MAX, first_key, page};
use actors::machine::{Machine, system};
use actors::policy::Policy;
use proto::machine::{Level, StateMachine};
use proto::record::booking::{Need, Terms};
use proto::record::command::{CodeRule, Command, Outcome};
use proto::record::driver::Kyc;
use proto::record::list::{BookingPhase, ListPage, ListQuery, ListRow, Listed};
use proto::record::payment::PaymentTerms;
use proto::record::trip::DriverCard;
use proto::record::vehicle::{Capabilities, Vehicle, VehicleType};
use proto::record::{CityId, DriverStatus, Key, Offer, Place, Profile, TripState};
use proto::{BookingId, DriverId, OfferId, Point, RiderId, Slot, TripId, WallMs, codec};
use std::collections::{BTreeMap, BTreeSet};

const SLOT: Slot = Slot(1);

/// A partition whose records are read as the ledger stores them.
#[derive(Default)]
struct Partition {
    machine: Machine,
    records: BTreeMap<Vec<u8>, Vec<u8>>,
}

fn point() -> Point {
    Point::from_e7(407_580_000, -739_855_000).unwrap()
}

fn place(address: &str) -> Place {
    Place { point: point(), address: address.into() }
}

fn vehicle() -> Vehicle {
    Vehicle {
        kind: VehicleType::Sedan,
        seats: 4,
        capabilities: Capabilities(0),
        plate: String::new(),
        make: String::new(),
        model: String::new(),
        color: String::new(),
    }
}

fn offer(n: u64) -> Offer {
    Offer {
        id: OfferId::mint(SLOT, WallMs(n), n),
        booking: booking(n),
        driver: DriverId::of_name("dee"),
        attempt: 1,
        rank: 1,
        distance_m: 100,
        eta_s: 20,
        cost_ms: 20_000,
        pickup: point(),
        destination: point(),
        created_at: WallMs(n),
        ttl_ms: 15_000,
        shown_ms: 10_000,
    }
}

fn booking(n: u64) -> BookingId {
    BookingId::mint(SLOT, WallMs(n), n)
}

fn query(of: Listed) -> ListQuery {
    ListQuery { slot: SLOT, of, city: None, older_than_ms: 0, from: 0, max: 200 }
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
        let rider = RiderId::of_name(&format!("rider {n}"));
        let name = format!("rider {n}");
        let profile = Profile::default();
        self.does(n, Command::RegisterRider { rider, external_id: None, name, profile });
        let need = Need { city: CityId(city), ..Need::seat(VehicleType::Sedan) };
        let quote = Policy::default().quote(point(), point());
        let create = Command::CreateBooking {
            booking: booking(n),
            rider,
            pickup: place("here"),
            destination: place("there"),
            payment_method: String::new(),
            terms: Ok(Terms { need, quote, tier: 0, payment: PaymentTerms::default() }),
        };
        self.does(n, create);
    }

    fn assigns(&mut self, n: u64) -> TripId {
        let trip = TripId::mint(SLOT, WallMs(n + 5), n);
        let Offer { id, booking, driver, .. } = offer(n);
        self.does(n + 4, Command::OfferStart { offer: offer(n), attempts: Vec::new() });
        let card = DriverCard { name: "dee".into(), phone: None, vehicle: vehicle() };
        let code = CodeRule::None;
        self.does(
            n + 5,
            Command::Assign { booking, offer: id, driver, trip, card, code, top_speed_kmh: 0 },
        );
        trip
    }

    fn page(&self, now: u64, query: &ListQuery) -> ListPage {
        let records = self.records.range(first_key(query).to_bytes()..);
        let records = records.map(|(key, value)| (key.as_slice(), value.as_slice()));
        let find = |key: Key| self.records.get(&key.to_bytes()).map(Vec::as_slice);
        page(query, WallMs(now), records, find).unwrap()
    }

    fn bookings(&self, now: u64, query: &ListQuery) -> Vec<BookingId> {
        let rows = self.page(now, query).rows.into_iter();
        let id = |row: ListRow| match row {
            ListRow::Booking(row) => row.id,
            ListRow::Trip(_) | ListRow::Driver(_) | ListRow::Holds(_) | ListRow::Payment(_) => {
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
    let all = query(Listed::Bookings(Vec::new()));
    assert_eq!(partition.bookings(100, &all), [booking(10), booking(20), booking(30)]);
    let searching = query(Listed::Bookings(vec![BookingPhase::Searching]));
    assert_eq!(partition.bookings(100, &searching), [booking(10), booking(20)]);
    let in_two = ListQuery { city: Some(CityId(2)), ..all.clone() };
    assert_eq!(partition.bookings(100, &in_two), [booking(20)]);
    let old = ListQuery { older_than_ms: 80, ..all.clone() };
    assert_eq!(partition.bookings(99, &old), [booking(10)]);
    assert_eq!(partition.bookings(100, &old), [booking(10), booking(20)]);
    // The third booking changed its state when it got its driver.
    assert_eq!(partition.bookings(114, &old), [booking(10), booking(20)]);
    assert_eq!(partition.bookings(115, &old).len(), 3);

    let page = partition.page(100, &in_two);
    let [ListRow::Booking(row)] = &page.rows[..] else { panic!("{page:?}") };
    assert_eq!(row.rider_name.as_deref(), Some("rider 20"));
    assert_eq!((row.pickup.address.as_str(), row.driver), ("here", None));

    let on_the_way = query(Listed::Trips(vec![TripState::Assigned]));
    let page = partition.page(100, &on_the_way);
    let [ListRow::Trip(row)] = &page.rows[..] else { panic!("{page:?}") };
    assert_eq!((row.id, row.booking, row.city), (trip, booking(30), CityId(1)));
    assert_eq!((row.rider_name.as_str(), row.driver_name.as_str()), ("rider 30", "dee"));
    let elsewhere = ListQuery { city: Some(CityId(2)), ..on_the_way };
    assert_eq!(partition.page(100, &elsewhere), ListPage::default());
}

#[test]
fn a_driver_off_duty_has_no_time() {
    let mut partition = Partition::default();
    let driver = DriverId::of_name("dee");
    let register = Command::RegisterDriver {
        driver,
        external_id: None,
        name: "dee".into(),
        city: CityId(1),
        vehicle: vehicle(),
        kyc: Some(Kyc { until: WallMs(u64::MAX), by: "test".into() }),
        profile: Profile::default(),
    };
    partition.does(1, register);
    let row = |partition: &Partition, query: &ListQuery| match &partition.page(100, query).rows[..]
    {
        [ListRow::Driver(row)] => Some((row.status, row.since, row.offer)),
        _ => None,
    };
    let all = query(Listed::Drivers(Vec::new()));
    let old = ListQuery { older_than_ms: 1, ..all.clone() };
    assert_eq!(row(&partition, &all), Some((DriverStatus::Offline, None, None)));
    assert_eq!(row(&partition, &old), None);
    partition.does(7, Command::SetDuty { driver, online: true });
    assert_eq!(row(&partition, &old), Some((DriverStatus::Free, Some(WallMs(7)), None)));
    partition.does(8, Command::Hold { offer: offer(8) });
    let held = Some((DriverStatus::Offered, Some(WallMs(7)), Some(offer(8).id)));
    assert_eq!(row(&partition, &old), held);
    let free = query(Listed::Drivers(vec![DriverStatus::Free]));
    assert_eq!(row(&partition, &free), None);
}

#[test]
fn pages_have_each_booking_once_while_others_are_created() {
    for max in [1, 7, 40] {
        let mut partition = Partition::default();
        let stay: BTreeSet<BookingId> = (1..=40).map(|n| booking(n * 1_000)).collect();
        for n in 1..=40 {
            partition.books(n * 1_000, 1);
        }
        let mut query = ListQuery { max, ..query(Listed::Bookings(Vec::new())) };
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
        partition.records.insert(Key::Booking(booking(n)).to_bytes(), value.clone());
    }
    let nowhere = ListQuery { city: Some(CityId(9)), ..query(Listed::Bookings(Vec::new())) };
    let page = partition.page(100, &nowhere);
    assert_eq!((page.rows.len(), page.next), (0, Some(booking(count - 1).to_raw() + 1)));
    let rest = ListQuery { from: page.next.unwrap(), ..nowhere };
    assert_eq!(partition.page(100, &rest), ListPage::default());
}
