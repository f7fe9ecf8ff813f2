//! The errors of mail addresses and devices.

use super::Contract;
use serde_json::json;
use testkit::{Request, unknown};

impl Contract {
    pub(super) async fn contacts(&mut self) {
        let nobody = unknown(7);
        let rider = self.cluster.rider_at(1, "cleo").await;
        let driver = self.cluster.driver_at(2, "carl").await;
        for (kind, nobody, known, code) in [
            ("riders", &nobody.rider, &rider, "RIDER_NOT_FOUND"),
            ("drivers", &nobody.driver, &driver, "DRIVER_NOT_FOUND"),
        ] {
            self.assert_refused(&format!("GET /v1/{kind}/{nobody}/contact"), code, |request| {
                request
            })
            .await;
            let (note, other) = (json!({ "text": "late" }), json!({ "text": "early" }));
            let notes = |method: &str, who: &str| format!("{method} /v1/{kind}/{who}/notes");
            self.assert_refused(&notes("GET", nobody), code, |request| request).await;
            self.assert_refused(&notes("POST", nobody), code, |request| request.json(&note)).await;
            self.assert_key_reuse_refused(&notes("POST", known), note, other, |it| it).await;
            for (part, body, other) in [
                ("contact", json!({ "mail": "c@example.com" }), json!({ "mail": null })),
                ("devices/phone", json!({ "kind": "fcm", "token": "1" }), json!({ "token": "2" })),
            ] {
                let what = |method: &str, who: &str| format!("{method} /v1/{kind}/{who}/{part}");
                self.assert_refused(&what("PUT", nobody), code, |request| request.json(&body))
                    .await;
                self.assert_refused(&what("DELETE", nobody), code, |request| request).await;
                let set = what("PUT", known);
                self.assert_key_reuse_refused(&set, body, other, |request| request).await;
                let key = |request: Request| request.key(&format!("key of {set}"));
                self.assert_refused(&what("DELETE", known), "IDEMPOTENCY_KEY_REUSED", key).await;
            }
        }
    }
}
