//! The errors of the emergency service.

use super::Contract;
use serde_json::{Value, json};
use testkit::{Request, eventually, unknown};

impl Contract {
    pub(super) async fn emergencies(&mut self) {
        let closing = json!({ "taps": 1 });
        let note = json!({ "text": "on the way" });
        for (path, body) in [
            ("GET ", Value::Null),
            ("GET /trail", Value::Null),
            ("POST /acknowledge", json!({})),
            ("POST /notes", note),
            ("POST /tasks/3", json!({})),
            ("POST /close", closing.clone()),
        ] {
            let (method, step) = path.split_once(' ').unwrap();
            let what = format!("{method} /v1/sos/nobody{step}");
            let with =
                |request: Request| if body.is_null() { request } else { request.json(&body) };
            self.assert_refused(&what, "INCIDENT_NOT_FOUND", with).await;
        }

        let unknown = unknown(7);
        let safe = json!({ "safe": true });
        let with = |request: Request| request.rider(&unknown.rider).json(&safe);
        let answer = |trip: &str| format!("POST /v1/trips/{trip}/safety-check");
        self.assert_refused(&answer(&unknown.trip), "TRIP_NOT_FOUND", with).await;
        let (_, _, _, trip) = self.trip(21, &[]).await;
        self.assert_refused(&answer(&trip), "UNAUTHORIZED", with).await;

        let taps = json!({ "entries": [{ "n": 0, "raised": {} }, { "n": 1, "raised": {} }] });
        self.cluster.request(1, "POST /v1/sos/ada-1").json(&taps).send().await.expect(201);
        for node in self.cluster.running() {
            eventually(&format!("node {node} knows both taps"), async || {
                let known = self.cluster.get(node, "/v1/sos/ada-1").await;
                (known.json["taps"] == 2).then_some(())
            })
            .await;
        }
        let close = "POST /v1/sos/ada-1/close";
        self.assert_refused(close, "INCIDENT_RAISED_AGAIN", |request| request.json(&closing)).await;
    }
}
