//! The people for whom a hotel books are found and erased by their phone number.

use crate::firm::Firm;
use ledger::Ledger as _;
use proto::BookingId;
use proto::record::Key;
use serde_json::{Value, json};
use testkit::{Client, Ride, SQUARE, booking_body, merged, until};

const ADA: &str = "+14105550142";
/// It differs from Ada's number only in its first digit.
const BOB: &str = "+16105550142";

fn for_guest(name: &str, phone: &str) -> Value {
    let guest =
        json!({ "passenger": { "name": name, "phone": phone }, "note": format!("Ask for {name}") });
    merged(booking_body(SQUARE), guest)
}

async fn completed_ride(office: &Client, hotel: &str, driver: &str, body: &Value) -> Ride {
    office.go_online(driver, SQUARE).await;
    let ride = office.ride(hotel, driver, body).await;
    ride.step(&["start", "end"]).await;
    office.wait_until_free(driver).await;
    ride
}

/// Lets time pass until a ride has moved to the archive, where it never changes.
async fn archive(firm: &Firm, hotel: &str, ride: &Ride) {
    let (id, ledger): (BookingId, _) = (ride.booking.parse().unwrap(), firm.node.inner.ledger());
    firm.clock.pass(11 * 60);
    until("the ride is archived", async || {
        firm.operator()
            .patch(&format!("/v1/riders/{hotel}"), &json!({ "quiet_ride": false }))
            .await
            .ok();
        let live = ledger.live(ledger.partitions().group(id.slot())).await.unwrap();
        live.get(&Key::Booking(id).to_bytes()).is_none()
    })
    .await;
}

/// Returns the booking and the trip as the office sees them.
async fn shown(office: &Client, ride: &Ride) -> String {
    let booking = office.read(&format!("/v1/bookings/{}", ride.booking)).await;
    format!("{booking} {}", office.read(&format!("/v1/trips/{}", ride.trip)).await)
}

#[tokio::test]
async fn a_passenger_is_found_and_erased_by_their_number_and_the_booker_keeps_the_ride() {
    let firm = Firm::open("--set=channels.sms.country_code='1'").await;
    let office = firm.operator();
    let (hotel, dee) = (office.rider("hotel").await, office.free_driver("dee", SQUARE).await);
    let ride =
        async |name, phone| completed_ride(&office, &hotel, &dee, &for_guest(name, phone)).await;
    let found = async |phone: &str| {
        office.post("/v1/passengers/search", &json!({ "phone": phone })).await.json["booking_ids"]
            .take()
    };
    let old = ride("Ada Lind", "(410) 555-0142").await;
    let of_bob = ride("Bob Marsh", BOB).await;
    archive(&firm, &hotel, &of_bob).await;
    let recent = ride("Ada Lind", ADA).await;
    let open = office.book_with(&hotel, &for_guest("Ada Lind", ADA)).await;
    assert_eq!(found(ADA).await, json!([old.booking, recent.booking, open]));
    assert!(shown(&office, &old).await.contains("Ada Lind"));

    // Ada has a record of their own too, whose erasure covers the hotel's rides.
    let ada = firm.rider("Ada Lind", "410 555 0142").await;
    let erased = office.send(&format!("DELETE /v1/riders/{ada}"), &Value::Null).await.expect(200);
    assert!(erased.text.contains(&format!("{open} is open")), "{}", erased.text);
    for ride in [&old, &recent] {
        let shown = shown(&office, ride).await;
        assert!(!shown.contains("Ada Lind") && !shown.contains("0142"), "{shown}");
    }
    assert_eq!(found(ADA).await, json!([open]));
    assert_eq!(found(BOB).await, json!([of_bob.booking]));
    assert!(shown(&office, &of_bob).await.contains("Bob Marsh"));

    // The ride that was open can be erased later, also from the archive.
    office.accept(&dee).await;
    let last = office.read(&format!("/v1/bookings/{open}")).await;
    let last = Ride { booking: open, trip: testkit::text(&last["trip_id"]), ..recent };
    last.step(&["start", "end"]).await;
    office.wait_until_free(&dee).await;
    archive(&firm, &hotel, &last).await;
    assert!(shown(&office, &last).await.contains("Ada Lind"));
    for _ in 0..2 {
        office.post("/v1/passengers/erase", &json!({ "phone": ADA })).await.expect(200);
    }
    assert!(!shown(&office, &last).await.contains("Ada Lind"));
    assert_eq!(found(ADA).await, json!([]));
    firm.node.stop().await;
}
