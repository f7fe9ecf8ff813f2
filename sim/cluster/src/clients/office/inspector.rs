//! An operator who only observes, during all faults. They read lists page by page, look where
//! riders see parked cars, and let both sides rate a trip twice.

use crate::clients::phone::{ATTEMPT_TIMEOUT, Party, Phone};
use crate::clients::{CITY_CENTRE, City, expect_success, id, ms, now_ms};
use crate::invariants::Violation;
use api::{BookingList, Cars};
use proto::record::VehicleType;
use proto::{DriverId, Point, TripId};
use serde_json::{Value, json};
use sim_harness::checker::cars;
use sim_harness::checker::lists::{self, Checked, WholeList};
use sim_harness::history::{Observation, Operation, Step};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The name of the invariant about lists.
const LISTS: &str = "a whole list has each live booking once";
/// The name of the invariant about the map of riders.
const CARS: &str = "parked cars stay where they are shown";
/// The name of the invariant about ratings.
const RATINGS: &str = "one rating from each side";

/// Pause after each action, in milliseconds.
const PAUSE_MS: Range<u64> = 50..400;
/// Number of bookings in a page. It is small, so that lists have several pages.
const PAGE: usize = 2;
/// The type of parked cars. Riders book another one, so these cars stay free.
const PARKED: VehicleType = VehicleType::SUV;
/// Where they stand, in the first city. Two are in the same cell.
const PLACES: [(f64, f64); 3] = [
    (CITY_CENTRE.0, CITY_CENTRE.1 - 0.004),
    (CITY_CENTRE.0, CITY_CENTRE.1 - 0.004),
    (CITY_CENTRE.0 + 0.004, CITY_CENTRE.1 - 0.004),
];

/// What the inspector has seen.
#[derive(Debug, Default)]
pub(super) struct InspectorFindings {
    lists: Vec<WholeList>,
    /// For each minute of a node's clock, all places at which nodes showed the parked cars.
    shown: BTreeMap<u64, BTreeSet<Point>>,
    /// The trips that were rated.
    rated: BTreeSet<TripId>,
}

/// Observes until all faults have ended.
pub(super) async fn run(city: &City) -> InspectorFindings {
    let mut phone = city.phone("list reader");
    let mut parked = park(city).await;
    let mut observed = InspectorFindings::default();
    while !city.is_closing() {
        observed.lists.extend(read_list(&mut phone).await);
        observed.look_at_cars(city, &mut phone, &mut parked).await;
        observed.rate(city).await;
        let pause = phone.rng().ms(PAUSE_MS);
        city.pause(pause).await;
    }
    observed
}

/// Registers the parked cars. Returns their drivers with their phones.
async fn park(city: &City) -> Vec<(DriverId, Phone)> {
    let mut parked = Vec::new();
    for number in 0..PLACES.len() {
        let name = format!("parked {number}");
        let mut phone = city.phone(&name);
        let body = json!({
            "name": name, "external_id": name, "vehicle": { "type": "SUV" }, "city_id": 1,
            "kyc_verified": true,
        });
        let me: DriverId = id(&city.register(&mut phone, "/v1/drivers", body).await, "driver_id");
        phone.sign_in(Party::Driver(me.to_string()));
        expect_success(
            "going online",
            phone.post(&format!("/v1/drivers/{me}/online"), json!({})).await,
        );
        parked.push((me, phone));
    }
    parked
}

/// Reads all bookings with a driver, each page at some node. `None` if a part is missing.
async fn read_list(phone: &mut Phone) -> Option<WholeList> {
    let from_ms = ms();
    let mut bookings = Vec::new();
    let mut cursor = String::new();
    loop {
        let path = format!("/v1/bookings?state=ASSIGNED&limit={PAGE}{cursor}");
        let page = phone.try_once("GET", &path, None).await?;
        let page: BookingList = serde_json::from_value(page).expect("a page of a list");
        if page.partial {
            return None;
        }
        bookings.extend(page.bookings.iter().map(|booking| booking.booking_id));
        match page.next_cursor {
            Some(next) => cursor = format!("&cursor={next}"),
            None => return Some(WholeList { from_ms, to_ms: ms(), bookings }),
        }
    }
}

/// Returns the last trip whose end was acknowledged, with its rider and its driver.
fn last_ended(seen: &[Observation]) -> Option<(TripId, [Party; 2])> {
    let mut riders = BTreeMap::new();
    let mut bookings = BTreeMap::new();
    let mut last = None;
    for Observation { operation, .. } in seen {
        if let Operation::BookingAcked { booking, rider, .. } = operation {
            riders.insert(booking, rider);
        } else if let Operation::AcceptAcked { booking, trip, .. } = operation {
            bookings.insert(trip, booking);
        } else if let Operation::StepAcked { trip, driver, step: Step::End } = operation {
            last = Some((trip, driver));
        }
    }
    let (trip, driver) = last?;
    let rider = riders.get(bookings.get(trip)?)?;
    Some((*trip, [Party::Rider(rider.to_string()), Party::Driver(driver.to_string())]))
}

impl InspectorFindings {
    /// Reports the positions of the parked cars, and looks where a node shows them to riders.
    async fn look_at_cars(
        &mut self,
        city: &City,
        phone: &mut Phone,
        parked: &mut [(DriverId, Phone)],
    ) {
        for ((driver, phone), (lat, lng)) in parked.iter_mut().zip(PLACES) {
            let ping = json!({ "lat": lat, "lng": lng, "ts": now_ms() });
            // If it is lost, nodes may still know the last one.
            phone.try_once("POST", &format!("/v1/drivers/{driver}/location"), Some(&ping)).await;
        }
        let node = phone.node();
        // A node that has started with a wrong clock may not have the agreed time yet.
        if city.cluster.wall_ms(node) / 60_000 != now_ms() / 60_000 {
            return;
        }
        let minute = || now_ms() / 60_000;
        let requested_in = minute();
        let path = format!("/v1/cars?lat={}&lng={}", PLACES[0].0, PLACES[0].1);
        let response = phone.try_at(node, ATTEMPT_TIMEOUT, "GET", &path, "", None).await;
        // Otherwise it is unknown to which minute the response belongs.
        let Some(response) = response.ok().filter(|_| minute() == requested_in) else { return };
        let Cars { cars } = serde_json::from_value(response).expect("cars");
        let parked = cars.iter().filter(|car| car.vehicle_type == PARKED);
        let places: Vec<Point> = parked.filter_map(|car| car.at.point().ok()).collect();
        city.office.count(|checks| checks.parked += places.len());
        self.shown.entry(requested_in).or_default().extend(places);
    }

    /// Lets each side of a trip that has just ended send two ratings at once, to random nodes.
    async fn rate(&mut self, city: &City) {
        let ended = last_ended(&city.history.read());
        let Some((trip, sides)) = ended.filter(|(trip, _)| self.rated.insert(*trip)) else {
            return;
        };
        let path = format!("/v1/trips/{trip}/rating");
        for side in sides {
            let rate = async |stars: u8| -> Option<Value> {
                let mut phone = city.phone(&format!("{stars} stars for {trip} from {side:?}"));
                phone.sign_in(side.clone());
                phone.try_once("POST", &path, Some(&json!({ "stars": stars }))).await
            };
            match tokio::join!(rate(5), rate(4)) {
                (None, None) => {}
                (Some(_), Some(_)) => {
                    city.report_violations([Violation::new(
                        RATINGS,
                        format!("{side:?} rated {trip} twice"),
                    )]);
                }
                (Some(_), None) | (None, Some(_)) => city.office.count(|it| it.ratings += 1),
            }
        }
    }

    /// Checks lists and cars, after all rides have ended.
    pub(super) fn audit(&self, city: &City) {
        let Checked { expected, wrong } = lists::check(&city.history.read(), &self.lists);
        city.office.count(|checks| checks.listed += expected);
        city.report_violations(wrong.into_iter().map(|what| Violation::new(LISTS, what)));
        let wrong = cars::check(&self.shown, PLACES.len());
        city.report_violations(wrong.into_iter().map(|what| Violation::new(CARS, what)));
    }
}
