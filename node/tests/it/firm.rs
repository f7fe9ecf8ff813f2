//! A firm for the tests of sign-in and tracking links: one node that needs tokens, with a stub of
//! the SMS service.

use crate::support::{ClockAhead, Disks, TestNode, environment_with_clock, solo_in};
use axum::http::StatusCode;
use parking_lot::Mutex;
use proto::units::Clock;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use tempfile::NamedTempFile;
use testkit::{Client, Keys, Response, eventually, merged};
use tokio::net::TcpListener;

pub(crate) const PUBLIC_URL: &str = "https://taxi.example";
/// The SMS service accepts messages to this number, and then reports them as undelivered.
pub(crate) const LANDLINE: &str = "+14105550199";
/// The SMS service responds to messages for these numbers with 500, and with 401.
pub(crate) const FAILS: &str = "+14105550150";
pub(crate) const REFUSES_ACCOUNT: &str = "+14105550141";
const GOOGLE_ACCOUNT: &str =
    include_str!("../../../connectors/src/notifications/tests/service-account.json");

pub(crate) struct Firm {
    pub(crate) node: TestNode,
    pub(crate) clock: Arc<ClockAhead>,
    /// The number and the text of each SMS.
    pub(crate) sent: Arc<Mutex<Vec<(String, String)>>>,
    /// They sign tokens and seal links. With one key for both, only their purposes keep them apart.
    pub(crate) keys: Keys,
}

impl Firm {
    pub(crate) async fn open(flags: &str) -> Self {
        Self::open_on(&Disks::default(), 1, flags).await
    }

    /// Starts the node for the `generation`th time on these disks.
    pub(crate) async fn open_on(disks: &Disks, generation: u64, flags: &str) -> Self {
        let sent: Arc<Mutex<Vec<_>>> = Arc::default();
        let keep = Arc::clone(&sent);
        let stub = axum::Router::new().fallback(move |form: String| {
            let url: reqwest::Url = format!("http://sms/?{form}").parse().unwrap();
            let form: BTreeMap<_, _> = url.query_pairs().into_owned().collect();
            keep.lock().push((form["To"].clone(), form["Body"].clone()));
            let id = (form["To"] == LANDLINE).then(|| format!("SM{:032}", 1));
            let (status, body) = match form["To"].as_str() {
                FAILS => (StatusCode::INTERNAL_SERVER_ERROR, json!({})),
                REFUSES_ACCOUNT => (
                    StatusCode::UNAUTHORIZED,
                    json!({ "code": 20003, "status": 401, "message": "Authenticate" }),
                ),
                _ => (StatusCode::CREATED, json!({ "sid": id })),
            };
            ready((status, body.to_string()))
        });
        let status = async || r#"{ "status": "undelivered", "error_code": 30006 }"#;
        let stub = stub.route("/2010-04-01/Accounts/AC1/Messages/{id}", axum::routing::get(status));
        // Google's push service, which accepts everything.
        let accept = async || r#"{ "access_token": "stub", "expires_in": 3599 }"#;
        let stub = stub.route("/google/{*path}", axum::routing::post(accept));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let sms = listener.local_addr().unwrap();
        tokio::spawn(async move { axum::serve(listener, stub).await });

        let mut google: toml::Table = serde_json::from_str(GOOGLE_ACCOUNT).unwrap();
        google.insert("token_uri".into(), format!("http://{sms}/google/token").into());
        let (keys, file) = (Keys::default(), NamedTempFile::new().unwrap());
        let settings = format!(
            "public_url = '{PUBLIC_URL}'\nauth_keys = '{path}'\nseal_keys = '{path}'\n\
             [channels.sms]\nurl = 'http://{sms}'\naccount = 'AC1'\nauth_token = 'stub'\nfrom = '+15550100'\n\
             bookings = {{ url = '{PUBLIC_URL}/v1/sms', near = {{ lat = 40.75, lng = -73.98 }} }}\n\
             [channels.fcm]\nurl = 'http://{sms}/google'\n[channels.fcm.service_account]\n{google}",
            path = keys.path().display()
        );
        std::fs::write(&file, settings).unwrap();
        let (clock, flags) =
            (Arc::<ClockAhead>::default(), format!("--config {} {flags}", file.path().display()));
        let node = solo_in(&flags, environment_with_clock(&clock, disks, generation)).await;
        Self { node, clock, sent, keys }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.wall().0
    }

    /// Returns a token as `hansom token mint` signs it.
    pub(crate) fn token(&self, role: &str, subject: &str) -> String {
        self.keys
            .sign(json!({ "role": role, "sub": subject, "exp": self.now_ms() / 1_000 + 3_600 }))
    }

    /// Returns a client with such a token.
    pub(crate) fn user(&self, role: &str, subject: &str) -> Client {
        self.node.with_token(&self.token(role, subject))
    }

    pub(crate) fn operator(&self) -> Client {
        self.user("operator", "root")
    }

    /// Registers a rider as the desk does, and returns their id.
    pub(crate) async fn rider(&self, name: &str, phone: &str) -> String {
        let new = json!({ "name": name, "phone": phone });
        self.operator().post("/v1/riders", &new).await.text("rider_id")
    }

    /// Registers a rider whose name is their subject at an identity provider.
    pub(crate) async fn customer(&self, name: &str, phone: &str) -> String {
        self.operator().register_rider(name, json!({ "phone": phone })).await.text("rider_id")
    }

    /// Waits for an SMS to a number with these words, and returns its text.
    pub(crate) async fn sms(&self, phone: &str, words: &str) -> String {
        eventually(&format!("an SMS to {phone} with {words}"), async || {
            let sent = self.sent.lock();
            let found = sent.iter().rfind(|(to, text)| to == phone && text.contains(words));
            found.map(|(_, text)| text.clone())
        })
        .await
    }
}

/// Returns a refusal without the id of its request, so that two can be compared.
pub(crate) fn without_trace_id(response: Response) -> (u16, Value) {
    (response.status, merged(response.json, json!({ "trace_id": null })))
}
