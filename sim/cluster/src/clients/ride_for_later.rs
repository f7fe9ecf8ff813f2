//! A rider who books two rides for tomorrow in the first region, and cancels one. After the loss of
//! that region, the next one must have exactly the other ride.

use super::people::register_rider;
use super::phone::{Party, get_once};
use super::{CITY_CENTRE, City, POLL_INTERVAL, expect_success, poll_until, text};
use crate::invariants::Violation;
use crate::world::libc_overrides;
use serde_json::{Value, json};
use sim_harness::random::SeededRng;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

const INVARIANT: &str = "rides for later are neither lost nor doubled";
/// How long the next region may take to adopt a ride, once the city has closed.
const ADOPTION_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn run(city: Rc<City>) {
    let name = "rider of tomorrow";
    // The first region is not lost before the next one can know these rides.
    let uncopied = &city.regions.uncopied_people;
    uncopied.update(|people| people + 1);
    let body = json!({ "name": name, "external_id": name });
    let rider = register_rider(&city, name, body, &mut SeededRng::of(city.seed, name)).await;
    let mut phone = city.phone(name);
    phone.sign_in(Party::Rider(rider.to_string()));
    let mut paths = Vec::new();
    for hours in [24, 36] {
        let pickup_at = libc_overrides::EPOCH + Duration::from_hours(hours);
        let pickup_at = api::rfc3339(proto::WallMs(pickup_at.as_secs() * 1_000));
        let [pickup, destination] =
            [0.0, 0.01].map(|north| json!({ "lat": CITY_CENTRE.0 + north, "lng": CITY_CENTRE.1 }));
        let ride = json!({ "pickup": pickup, "destination": destination, "pickup_at": pickup_at });
        let booked = expect_success("booking for tomorrow", phone.post("/v1/bookings", ride).await);
        paths.push(format!("/v1/bookings/{}", text(&booked, "booking_id")));
    }
    let cancel = format!("{}/cancel", paths[1]);
    expect_success("cancelling", phone.post(&cancel, json!({ "reason": "not needed" })).await);

    // A rider's rides follow their record, so they have arrived when its second change has.
    let (path, next_node) = (format!("/v1/riders/{rider}"), city.cluster.next_region()[0]);
    for name in ["renamed once", "renamed twice"] {
        expect_success(
            "renaming a rider",
            phone.send("PATCH", &path, json!({ "name": name })).await,
        );
        let is_copied =
            async || (get_once(next_node, &path).await.ok()?.1["name"] == name).then_some(());
        poll_until("the next region has the name", is_copied).await;
    }
    uncopied.update(|people| people - 1);

    while !city.is_closed() {
        sleep(POLL_INTERVAL).await;
    }
    let until = libc_overrides::now() + ADOPTION_TIMEOUT;
    loop {
        let mut waiting = Vec::new();
        for path in &paths {
            waiting.push(phone.get(path).await.is_ok_and(|it: Value| it["status"] == "SCHEDULED"));
        }
        if waiting == [true, false] {
            return;
        }
        if libc_overrides::now() >= until {
            let what = format!("of {paths:?}, these wait for their time: {waiting:?}");
            return city.report_violations([Violation::new(INVARIANT, what)]);
        }
        sleep(POLL_INTERVAL).await;
    }
}
