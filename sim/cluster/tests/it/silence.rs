//! Drivers whose phones send no positions go off duty.

use serde_json::json;
use sim_cluster::clients::phone::{ClientContext, Party, Phone, RetryMode};
use sim_cluster::clients::{expect_success, now_ms, open, text};
use sim_cluster::random::SeededRng;
use sim_cluster::run::visit;
use sim_cluster::world::libc_overrides;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

/// The longest simulated duration of the test.
const TEST_TIMEOUT: Duration = Duration::from_secs(300);
/// Interval between the positions of the driver who sends them.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// When a driver must be off duty after the last position, in seconds.
const OFF_DUTY_S: std::ops::Range<u64> = 120..200;

struct OnDuty {
    phone: Phone,
    path: String,
}

impl OnDuty {
    /// Registers a driver who goes on duty and sends one position.
    async fn begin(name: &str, lines: &Rc<ClientContext>) -> Self {
        let mut phone = Phone::new(Party::Nobody, SeededRng::of(1, name), Rc::clone(lines));
        let vehicle = json!({ "type": "SEDAN" });
        let body = json!({ "name": name, "vehicle": vehicle, "kyc_verified": true });
        let driver = expect_success("registering", phone.post("/v1/drivers", body).await);
        let id = text(&driver, "driver_id");
        phone.sign_in(Party::Driver(id.clone()));
        let mut driver = Self { phone, path: format!("/v1/drivers/{id}") };
        let online = format!("{}/online", driver.path);
        expect_success("going online", driver.phone.post(&online, json!({})).await);
        driver.ping().await;
        driver
    }

    async fn ping(&mut self) {
        let fix = json!({ "lat": 40.75, "lng": -73.98, "ts": now_ms() });
        let path = format!("{}/location", self.path);
        expect_success("pinging", self.phone.post(&path, fix).await);
    }

    async fn status(&mut self) -> String {
        text(&expect_success("reading", self.phone.get(&self.path).await), "status")
    }
}

#[test]
fn a_driver_without_positions_goes_off_duty_and_one_with_positions_stays() {
    visit(1, &[], TEST_TIMEOUT, || {
        Box::pin(async move {
            open(&[0, 1, 2]).await;
            let lines = ClientContext::to(vec![0, 1, 2], TEST_TIMEOUT, RetryMode::UntilEndOfRun);
            let mut parked = OnDuty::begin("parked", &lines).await;
            let mut silent = OnDuty::begin("silent", &lines).await;
            let began = libc_overrides::now();
            while silent.status().await == "online" {
                parked.ping().await;
                sleep(PING_INTERVAL).await;
            }
            let after_s = (libc_overrides::now() - began).as_secs();
            assert!(OFF_DUTY_S.contains(&after_s), "off duty after {after_s} s");
            assert_eq!(parked.status().await, "online");
            Ok(())
        })
    });
}
