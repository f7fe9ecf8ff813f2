//! The errors of sign-in and of links.

use super::Contract;
use serde_json::json;
use testkit::unknown;

impl Contract {
    pub(super) async fn logins(&mut self) {
        let unknown = unknown(7);
        for (person, code) in
            [(&unknown.rider, "RIDER_NOT_FOUND"), (&unknown.driver, "DRIVER_NOT_FOUND")]
        {
            let new = json!({ "person": person, "reveal": true });
            self.assert_refused("POST /v1/invitations", code, |request| request.json(&new)).await;
            for method in ["GET", "DELETE"] {
                self.assert_refused(&format!("{method} /v1/logins/{person}"), code, |request| {
                    request
                })
                .await;
            }
        }
        for method in ["POST", "DELETE"] {
            let what = format!("{method} /v1/bookings/{}/link", unknown.booking);
            self.assert_refused(&what, "BOOKING_NOT_FOUND", |request| request).await;
        }
        let (_, _, booking, _) = self.trip(57, &["start", "end"]).await;
        let revoke = format!("DELETE /v1/bookings/{booking}/link");
        self.assert_refused(&revoke, "BOOKING_ENDED", |request| request).await;
        self.assert_refused("GET /v1/track/stream", "NO_SUCH_PATH", |request| request).await;
        self.assert_refused("GET /v1/track", "NO_SUCH_PATH", |request| request).await;
        self.assert_refused("GET /v1/payment-link", "NO_SUCH_PATH", |request| request).await;
        for action in ["pay", "checkout", "look-up", "objection"] {
            let what = format!("POST /v1/payment-link/{action}");
            self.assert_refused(&what, "NO_SUCH_PATH", |request| request).await;
        }
        self.assert_refused("DELETE /v1/sos/nobody/link", "INCIDENT_NOT_FOUND", |request| request)
            .await;
    }
}
