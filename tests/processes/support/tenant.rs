//! A tenant of a cluster that was started with `--tenants`.

use crate::support::nodes::Cluster;
use crate::support::tokens::Issuer;
use serde_json::json;
use testkit::{Client, SQUARE};

/// A tenant with the rider ada, and the driver dee, who waits on the square. The people of all
/// tenants have the same external ids, phone numbers and idempotency keys, but their own names.
pub(crate) struct Tenant {
    pub(crate) operator: Client,
    /// Forwards the requests of phones. A ride that staff book would use up its payer's allowance.
    pub(crate) gateway: Client,
    pub(crate) city: u16,
    pub(crate) rider: String,
    pub(crate) driver: String,
}

impl Tenant {
    /// Registers the people of a tenant whose city exists.
    pub(crate) async fn new(cluster: &Cluster, issuer: &Issuer, name: &str, city: u16) -> Self {
        let token = issuer.sign(&format!("--tenant={name}"), "operator", Some("oli"));
        let operator = cluster.at(1).with_token(&token);
        let token = issuer.sign(&format!("--tenant={name}"), "gateway", None);
        let gateway = cluster.at(1).with_token(&token);
        let register = async |what, body, field| {
            operator
                .request(what)
                .key("the same key")
                .json(&body)
                .send()
                .await
                .expect(201)
                .text(field)
        };
        let ada =
            json!({ "name": format!("Ada {name}"), "external_id": "ada", "phone": "+12025550142" });
        let dee = json!({
            "name": format!("Dee {name}"), "external_id": "dee", "city_id": city, "kyc_verified": true,
            "vehicle": { "type": "SEDAN", "plate": format!("{name}-1") },
        });
        let rider = register("POST /v1/riders", ada, "rider_id").await;
        let driver = register("POST /v1/drivers", dee, "driver_id").await;
        // Without an external id, the id follows from the idempotency key.
        let caller = register("POST /v1/riders", json!({ "name": name }), "name").await;
        assert_eq!(caller, name, "the response is that to another tenant's key");
        operator.go_online(&driver, SQUARE).await;
        cluster.wait_until_found(&driver, SQUARE, "online").await;
        Self { operator, gateway, city, rider, driver }
    }

    /// Sends the driver's position again.
    pub(crate) async fn ping(&self) {
        self.operator.ping(&self.driver, SQUARE).await;
    }
}
