//! The errors of sponsors and avoided drivers.

use super::Contract;
use serde_json::json;
use testkit::{booking_body, merged, unknown};

impl Contract {
    pub(super) async fn own_rules(&mut self) {
        let (nobody, (driver, rider, at)) = (unknown(7), self.pair(30).await);
        let avoid = |rider| format!("POST /v1/riders/{rider}/avoided-drivers");
        let (allow, body) =
            (json!({ "avoid": false }), json!({ "driver_id": nobody.driver, "avoid": true }));
        self.assert_refused(&avoid(&nobody.rider), "RIDER_NOT_FOUND", |it| it.json(&body)).await;
        self.assert_key_reuse_refused(&avoid(&rider), body, allow.clone(), |it| it).await;
        let lost = format!("POST /v1/trips/{}/avoid-rider", nobody.trip);
        self.assert_refused(&lost, "TRIP_NOT_FOUND", |it| it.driver(&driver).json(&allow)).await;

        let expired = merged(booking_body(at), json!({ "quote": "s.expired" }));
        let by_rider = |request: testkit::Request| request.rider(&rider).json(&expired);
        self.assert_refused("POST /v1/bookings", "SPONSOR_EXPIRED", by_rider).await;
        let replace = format!("POST /v1/bookings/{}/replace", self.cluster.book(&rider, at).await);
        self.assert_refused(&replace, "SPONSOR_EXPIRED", by_rider).await;
        let cancel = replace.replace("/replace", "/cancel");
        self.cluster.request(1, &cancel).rider(&rider).send().await.expect(200);
    }
}
