//! The errors of apps that are too old.

use super::Contract;
use testkit::{Request, SQUARE, booking_body};

/// The flag that the cluster needs.
pub(super) const MIN_APP_VERSION_FLAG: &str = r#"--set=policy.app_versions_min=["app/2"]"#;

impl Contract {
    pub(super) async fn old_apps(&mut self) {
        let rider = self.cluster.rider_at(1, "olga").await;
        let driver = self.cluster.driver_at(2, "otto").await;
        let old = |request: Request| request.header("x-app-version", "app/1");
        let code = "UPDATE_REQUIRED";
        self.assert_refused("GET /v1/launch?lat=1&lng=1", code, |it| old(it).rider(&rider)).await;
        let booking = booking_body(SQUARE);
        self.assert_refused("POST /v1/bookings", code, |it| old(it).rider(&rider).json(&booking))
            .await;
        self.assert_refused(&format!("POST /v1/drivers/{driver}/online"), code, old).await;
    }
}
