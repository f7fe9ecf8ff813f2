//! The operators of a run. While faults occur, they change prices, offer waiting bookings to
//! drivers of their choice, read lists, and let both sides rate a trip twice. After the last fault,
//! they check how soon changes apply on every node, and compare quotes. At the end, they check the
//! history of the policy, the city of each ride, the lists, and where riders saw parked cars.

use super::invariants::Violation;
use crate::checker::cars;
use crate::checker::cities::{self, Ride};
use crate::checker::documents::{self, AckedVersion, Version, VersionsPage};
use crate::checker::lists::{self, Checked, WholeList};
use crate::checker::surge::{self, Line};
use crate::city::City;
use crate::city::synthetic::{town_centres, town_of};
use crate::clients::addresses::OneAddress;
use crate::clients::client::{Client, build_client};
use crate::clients::context::WorkloadError;
use crate::clients::register::{sedan, send_expecting_success};
use crate::clients::workload::People;
use crate::demo::cities::{policy, prices};
use crate::history::{History, Observation, Operation, Step};
use crate::random::SeededRng;
use api::client::{Party, RetryPolicy};
use api::{BookingList, Cars, DriverFix, Fix, ListedBooking, NewQuote};
use futures_util::future::join_all;
use proto::record::VehicleType;
use proto::units::{Clock, Point};
use proto::{BookingId, DriverId, RiderId, TripId};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The name of the document whose history is checked.
const POLICY: &str = "policy";
/// Number of offers and ratings between two changes of prices, and the pause after each.
const ACTIONS: usize = 4;
const PAUSE: Duration = Duration::from_millis(250);
/// How long an offer and a rating are tried, in milliseconds. Nothing depends on them.
const OPTIONAL_ACTION_TIMEOUT_MS: u64 = 3_000;
/// Number of changes of prices after the last fault.
const CHANGES_AFTER_FAULTS: usize = 5;
/// A change applies on every node within this time, in milliseconds.
const PROPAGATION_TIMEOUT_MS: u64 = 2_000;
/// How often a node is polled to see whether it has a change.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Timeout of a read from one node, and how many nodes are tried, with a pause.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
const READS_MAX: usize = 20;
const READ_RETRY_DELAY: Duration = Duration::from_millis(250);
/// Number of bookings in a page of a list. It is small, so that lists have several pages.
const PAGE_SIZE: usize = 8;
/// How long a list is read. Then it is given up, for example because a partition has no majority.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);
/// The type of parked cars. Riders book another one, so these cars stay free.
const PARKED_VEHICLE_TYPE: VehicleType = VehicleType::SUV;
/// How far north of the middle of the first city they stand, in degrees. Two are in the same cell.
const PARKED_NORTH: [f64; 3] = [0.0, 0.0, 0.01];
/// The highest surge, in basis points. Nodes compute the surge from riders and cars up to there.
const SURGE_MAX_BP: usize = 20_000;
/// How far south of the middle of the first city the line of quotes begins, in degrees.
const LINE_SOUTH: f64 = 0.04;
/// Quotes are compared in this part of a minute only, in milliseconds. Before it, a node may still
/// have the last table.
const QUOTE_WINDOW_MS: Range<u64> = 1_000..50_000;
/// The limits of a request to one node.
const NO_RETRY: RetryPolicy =
    RetryPolicy { tries: 1, timeout_ms: 2_000, attempt_timeout_ms: 2_000 };

/// What the operators did.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct OperatorStats {
    /// Acknowledged changes of the policy.
    pub changes: usize,
    /// Offers to drivers whom operators chose.
    pub offers: usize,
    pub ratings: usize,
    /// Lists of bookings that were read to their end, without a missing part.
    pub lists: usize,
    /// Number of entries that these lists had to have.
    pub listed: usize,
    /// How often a node showed a parked car.
    pub parked: usize,
    /// Number of nodes whose quotes were compared.
    pub quoted: usize,
}

/// The operators.
pub(super) struct Operators<'a> {
    client: &'a Client,
    history: &'a History,
    /// For each node index, a client that uses only its node.
    node_indexes: Vec<api::client::Client>,
    /// The city of each driver.
    homes: BTreeMap<DriverId, u16>,
    clock: Arc<dyn Clock>,
    /// Free cars that never move, and where they stand.
    parked: Vec<(DriverId, Point)>,
    /// For each minute since 1970, all places at which nodes showed these cars.
    shown: BTreeMap<u64, BTreeSet<Point>>,
    /// A ride whose price is requested.
    ride: Option<NewQuote>,
    rng: SeededRng,
    /// The version of the policy.
    version: u64,
    /// Number of changes that were tried.
    tried: usize,
    acked: Vec<AckedVersion>,
    /// Number of history entries that were read, and what they say of rides. It grows with the
    /// history.
    known: usize,
    riders: BTreeMap<BookingId, RiderId>,
    trips: BTreeMap<TripId, (BookingId, DriverId)>,
    // At most one a second: an hour has 3,600, each with 16 bytes for every ride under way.
    lists: Vec<WholeList>,
    done: OperatorStats,
    violations: Vec<Violation>,
}

impl<'a> Operators<'a> {
    /// Creates the operators of a city whose policy has its first version.
    pub(super) fn new(
        client: &'a Client,
        history: &'a History,
        (city, people): (&City, &People),
        clock: &Arc<dyn Clock>,
        seed: u64,
    ) -> Result<Self, WorkloadError> {
        let addresses = client.addresses();
        let api = |node_index| {
            build_client(OneAddress(addresses.clone(), node_index), NO_RETRY, Arc::clone(clock))
        };
        let node_indexes = (0..addresses.node_count()).map(api).collect::<Result<_, _>>()?;
        let homes = people.drivers.iter().zip(&city.fleet);
        let ride = city
            .requests
            .first()
            .map(|request| NewQuote::direct(request.pickup.into(), request.dropoff.into()));
        Ok(Self {
            client,
            history,
            node_indexes,
            homes: homes.map(|(driver, place)| (*driver, town_of(*place))).collect(),
            clock: Arc::clone(clock),
            parked: Vec::new(),
            shown: BTreeMap::new(),
            ride,
            rng: SeededRng::of(seed, "operators"),
            version: 1,
            tried: 0,
            acked: Vec::new(),
            known: 0,
            riders: BTreeMap::new(),
            trips: BTreeMap::new(),
            lists: Vec::new(),
            done: OperatorStats::default(),
            violations: Vec::new(),
        })
    }

    /// Registers the parked cars.
    pub(super) async fn park_cars(&mut self) -> Result<(), WorkloadError> {
        let client = self.client;
        let (lat, lng) = town_centres()[0];
        for (number, north) in PARKED_NORTH.into_iter().enumerate() {
            let Ok(at) = Point::from_degrees(lat + north, lng) else { continue };
            let mut new = sedan(&format!("parked {number}"));
            new.vehicle.kind = PARKED_VEHICLE_TYPE;
            let call = client.api.register_driver(&new);
            let driver = send_expecting_success(client, call, &mut self.rng).await?.driver_id;
            let _on_duty =
                send_expecting_success(client, client.api.go_online(driver), &mut self.rng).await?;
            self.parked.push((driver, at));
        }
        Ok(())
    }

    /// Works until all faults have ended.
    pub(super) async fn work(&mut self, over: &AtomicBool) {
        while !over.load(Ordering::Relaxed) {
            let surge_min_bp = 11_000 + 1_000 * self.rng.below(4);
            self.change_prices(surge_min_bp).await;
            self.read_list().await;
            let node_index = self.rng.below(self.node_indexes.len());
            self.check_parked_cars(node_index).await;
            for _ in 0..ACTIONS {
                self.offer().await;
                self.rate().await;
                sleep(PAUSE).await;
            }
        }
    }

    /// Sets the lowest surge. Returns the new version of the policy, or `None` without a response.
    async fn change_prices(&mut self, surge_min_bp: usize) -> Option<u64> {
        self.tried += 1;
        let why = format!("change {}", self.tried);
        let surge = json!({ "surge_min_bp": surge_min_bp, "surge_max_bp": SURGE_MAX_BP });
        let mut rules = prices();
        rules.push(json!({ "set": surge }));
        let body = policy(rules);
        let client = self.client;
        let call = client.api.set_document(POLICY, self.version, &why, &body);
        let Ok(set) = client.send(call, &mut self.rng).await else {
            // It may have been stored all the same.
            let path = format!("/v1/documents/{POLICY}");
            let known: Option<Version> = self.read(&path).await;
            self.version = known.map_or(self.version, |known| known.version);
            return None;
        };
        let version = set["version"].as_u64()?;
        self.version = version;
        self.acked.push(AckedVersion { version, why });
        self.done.changes += 1;
        Some(version)
    }

    /// Offers a waiting booking to some driver, who may be busy or of the other city.
    async fn offer(&mut self) {
        let node_index = self.rng.below(self.node_indexes.len());
        let path = "/v1/bookings?state=PENDING&limit=50";
        let Some(BookingList { bookings, .. }) = self.read_at(node_index, path).await else {
            return;
        };
        let booking = bookings.get(self.rng.below(bookings.len()));
        let driver = self.homes.keys().nth(self.rng.below(self.homes.len()));
        let Some((booking, driver)) = booking.zip(driver) else { return };
        let client = self.client;
        let call =
            client.api.offer_to(booking.booking_id, *driver).within_ms(OPTIONAL_ACTION_TIMEOUT_MS);
        // It may be refused for many reasons. Then the search goes on without it.
        self.done.offers += usize::from(client.send(call, &mut self.rng).await.is_ok());
    }

    /// Lets each side of a trip that has just ended rate it twice, at the same time. One rating at
    /// most may be stored.
    async fn rate(&mut self) {
        let Some((trip, sides)) = self.next_ended_trip() else { return };
        for side in sides {
            let client = self.client;
            let mut other = self.rng.fork();
            let call =
                |stars| client.api.rate(side, trip, stars).within_ms(OPTIONAL_ACTION_TIMEOUT_MS);
            let five = client.send(call(5), &mut self.rng);
            let four = client.send(call(4), &mut other);
            let (first, second) = tokio::join!(five, four);
            self.done.ratings += usize::from(first.is_ok() || second.is_ok());
            if first.is_ok() && second.is_ok() {
                let what = format!("{side:?} rated trip {trip} twice");
                self.violations.push(Violation::new("one rating", what));
            }
        }
    }

    /// Returns a trip that has ended since the last look, with its rider and its driver.
    fn next_ended_trip(&mut self) -> Option<(TripId, [Party; 2])> {
        let news = self.history.after(self.known);
        self.known += news.len();
        let mut last = None;
        for Observation { operation, .. } in news {
            if let Operation::BookingAcked { booking, rider, .. } = operation {
                self.riders.insert(booking, rider);
            } else if let Operation::AcceptAcked { booking, trip, driver, .. } = operation {
                self.trips.insert(trip, (booking, driver));
            } else if let Operation::StepAcked { trip, step: Step::End, .. } = operation {
                last = Some(trip);
            }
        }
        let trip = last?;
        let (booking, driver) = *self.trips.get(&trip)?;
        let rider = *self.riders.get(&booking)?;
        Some((trip, [Party::Rider(rider), Party::Driver(driver)]))
    }

    /// Reads the list of all bookings with a driver. Keeps it if no part is missing.
    async fn read_list(&mut self) {
        let from_ms = self.history.now_ms();
        let read = timeout(LIST_TIMEOUT, self.fetch_assigned_bookings()).await;
        let to_ms = self.history.now_ms();
        if let Ok(Some(bookings)) = read {
            self.lists.push(WholeList { from_ms, to_ms, bookings });
        }
    }

    /// Returns all bookings with a driver. Each page comes from some node. A page that lacks a part
    /// is read again, without a limit.
    async fn fetch_assigned_bookings(&mut self) -> Option<Vec<BookingId>> {
        let mut listed = Vec::new();
        let mut cursor = String::new();
        loop {
            let path = format!("/v1/bookings?state=ASSIGNED&limit={PAGE_SIZE}{cursor}");
            let page: BookingList = self.read(&path).await?;
            if page.partial {
                sleep(READ_RETRY_DELAY).await;
                continue;
            }
            listed.extend(page.bookings.iter().map(|booking| booking.booking_id));
            match page.next_cursor {
                Some(next) => cursor = format!("&cursor={next}"),
                None => return Some(listed),
            }
        }
    }

    /// Reports the positions of the parked cars to a node, and looks where it shows them to riders.
    async fn check_parked_cars(&mut self, node_index: usize) {
        let now = self.clock.wall();
        let fix = |(driver_id, at): &(DriverId, Point)| DriverFix {
            driver_id: *driver_id,
            fix: Fix::at(*at, now),
        };
        let positions: Vec<DriverFix> = self.parked.iter().map(fix).collect();
        // If the node does not accept them, it may still know the last ones.
        let _counts = self.node_indexes[node_index].pings(&positions).await;
        let (lat, lng) = town_centres()[0];
        let minute = self.minute();
        let path = format!("/v1/cars?lat={lat}&lng={lng}");
        let Some(Cars { cars }) = self.read_at(node_index, &path).await else { return };
        // Otherwise it is unknown to which minute the response belongs.
        if self.minute() == minute {
            let parked = cars.iter().filter(|car| car.vehicle_type == PARKED_VEHICLE_TYPE);
            let places: Vec<Point> = parked.filter_map(|car| car.at.point().ok()).collect();
            self.done.parked += places.len();
            self.shown.entry(minute).or_default().extend(places);
        }
    }

    fn minute(&self) -> u64 {
        self.clock.wall().0 / 60_000
    }

    /// Reads a list, looks at the parked cars, and checks how soon changes apply on every node. No
    /// fault may occur meanwhile.
    pub(super) async fn check_after_faults(&mut self) {
        self.read_list().await;
        for node_index in 0..self.node_indexes.len() {
            self.check_parked_cars(node_index).await;
        }
        // The last change sets the lowest surge to 1, so quotes then show the table.
        for tenths in (0..CHANGES_AFTER_FAULTS).rev() {
            let Some(version) = self.change_prices(10_000 + 1_000 * tenths).await else {
                let what = "the policy could not be changed after the last fault";
                self.violations.push(Violation::new("documents", what));
                return;
            };
            let responded = self.client.mono();
            for node_index in 0..self.node_indexes.len() {
                while !self.node_has_version(node_index, version).await {
                    if self.client.mono().since(responded) > PROPAGATION_TIMEOUT_MS {
                        let what =
                            format!("node {} lacked version {version} after 2 s", node_index + 1);
                        self.violations.push(Violation::new("documents", what));
                        break;
                    }
                    sleep(POLL_INTERVAL).await;
                }
            }
        }
        self.compare_quotes().await;
        self.check_surge_switch().await;
    }

    /// Checks the surge that all nodes quote along a line through the first city.
    async fn compare_quotes(&mut self) {
        while !QUOTE_WINDOW_MS.contains(&(self.clock.wall().0 % 60_000)) {
            sleep(PAUSE).await;
        }
        let minute = self.minute();
        let lines =
            join_all((0..self.node_indexes.len()).map(|node_index| self.surge_line(node_index)))
                .await;
        let lines: Vec<Line> = lines.into_iter().flatten().collect();
        if self.minute() == minute {
            self.done.quoted = lines.len();
            let wrong = surge::check(&lines).into_iter();
            self.violations.extend(wrong.map(|what| Violation::new("one surge", what)));
        }
    }

    /// Returns what a node quotes. `None` if it does not respond.
    async fn surge_line(&self, node_index: usize) -> Option<Line> {
        let (middle, lng) = town_centres()[0];
        let rider = RiderId::of_name("operators");
        let mut ride = self.ride.clone()?;
        ride.destination = Point::from_degrees(middle, lng + 0.01).ok()?.into();
        let mut surges = Vec::new();
        for lat in surge::latitudes(middle - LINE_SOUTH) {
            ride.pickup = Point::from_degrees(lat, lng).ok()?.into();
            let quotes = self.node_indexes[node_index].quote(rider, &ride).await.ok()?;
            let sedan = quotes.rides.iter().find(|it| it.vehicle_type == VehicleType::SEDAN)?;
            surges.push(sedan.surge);
        }
        Some(Line { node: format!("node {}", node_index + 1), surges })
    }

    async fn node_has_version(&self, node_index: usize, version: u64) -> bool {
        let known: Option<Version> =
            self.read_at(node_index, &format!("/v1/documents/{POLICY}")).await;
        known.is_some_and(|known| known.version >= version)
    }

    /// Turns surge off, checks that no node shows any two seconds later, and turns it on again.
    async fn check_surge_switch(&mut self) {
        let client = self.client;
        for off in [true, false] {
            let call = client.api.set_document("off.surge", 0, "", &json!(off));
            if client.send(call, &mut self.rng).await.is_err() {
                self.violations.push(Violation::new("documents", "surge could not be switched"));
                return;
            }
            if off {
                sleep(Duration::from_millis(PROPAGATION_TIMEOUT_MS)).await;
                self.surge_is_off().await;
            }
        }
    }

    async fn surge_is_off(&mut self) {
        let Some(ride) = &self.ride else { return };
        for (api, node_index) in self.node_indexes.iter().zip(1..) {
            // A node that does not respond shows no price.
            let Ok(quotes) = api.quote(RiderId::of_name("operators"), ride).await else { continue };
            if let Some(shown) = quotes.rides.iter().find(|ride| ride.surge > 1.0) {
                let what =
                    format!("node {} shows {} 2 s after it was off", node_index + 1, shown.surge);
                self.violations.push(Violation::new("surge ends", what));
            }
        }
    }

    /// Checks the history, the lists and the rides, after all clients have stopped.
    pub(super) async fn audit(mut self) -> (OperatorStats, Vec<Violation>) {
        match self.fetch_versions().await {
            Some(history) => {
                let wrong = documents::check(&self.acked, &history).into_iter();
                self.violations.extend(wrong.map(|what| Violation::new("documents", what)));
            }
            None => self.violations.push(Violation::new("documents", "no node shows the history")),
        }
        let Checked { expected, wrong } = lists::check(&self.history.read(), &self.lists);
        self.done.lists = self.lists.len();
        self.done.listed = expected;
        self.violations.extend(wrong.into_iter().map(|what| Violation::new("whole lists", what)));
        let wrong = cars::check(&self.shown, self.parked.len()).into_iter();
        self.violations.extend(wrong.map(|what| Violation::new("cars stay", what)));
        let rides = self.fetch_recent_rides().await;
        let wrong = cities::check(&rides, &self.homes).into_iter();
        self.violations.extend(wrong.map(|what| Violation::new("cities", what)));
        (self.done, self.violations)
    }

    async fn fetch_versions(&mut self) -> Option<Vec<Version>> {
        let mut history = Vec::new();
        let mut cursor = String::new();
        loop {
            let path = format!("/v1/documents/{POLICY}/history?limit=50{cursor}");
            let page: VersionsPage = self.read(&path).await?;
            history.extend(page.versions);
            match page.next_cursor {
                Some(next) => cursor = format!("&cursor={next}"),
                None => return Some(history),
            }
        }
    }

    /// Returns the bookings of the last minutes.
    async fn fetch_recent_rides(&mut self) -> Vec<Ride> {
        let mut rides = Vec::new();
        let mut cursor = String::new();
        loop {
            let page: Option<BookingList> =
                self.read(&format!("/v1/bookings?limit=200{cursor}")).await;
            let Some(BookingList { bookings, next_cursor, .. }) = page else { return rides };
            rides.extend(bookings.iter().filter_map(as_ride));
            match next_cursor {
                Some(next) => cursor = format!("&cursor={next}"),
                None => return rides,
            }
        }
    }

    /// Reads a path at some node, and at others if that fails.
    async fn read<T: DeserializeOwned>(&mut self, path: &str) -> Option<T> {
        for _ in 0..READS_MAX {
            let node_index = self.rng.below(self.node_indexes.len());
            if let Some(read) = self.read_at(node_index, path).await {
                return Some(read);
            }
            sleep(READ_RETRY_DELAY).await;
        }
        None
    }

    async fn read_at<T: DeserializeOwned>(&self, node_index: usize, path: &str) -> Option<T> {
        let text =
            timeout(READ_TIMEOUT, self.client.get_text(node_index, path)).await.ok()?.ok()?;
        serde_json::from_str(&text).ok()
    }
}

fn as_ride(booking: &ListedBooking) -> Option<Ride> {
    let ListedBooking { booking_id, city_id, driver_id, pickup, .. } = booking;
    Some(Ride {
        booking: *booking_id,
        city: *city_id,
        pickup: town_of(pickup.at.point().ok()?),
        drivers: driver_id.iter().copied().collect(),
    })
}
