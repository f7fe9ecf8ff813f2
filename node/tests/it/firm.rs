//! A firm for the tests of sign-in and tracking links: one node that needs tokens, with a stub of the SMS service.

use crate::backup::seal_keys;
use crate::support::{ClockAhead, Disks, alone, insist, start_by, text, until, until_ready};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{EncodingKey, Header};
use node::Node;
use parking_lot::Mutex;
use proto::units::Clock;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tempfile::NamedTempFile;
use tokio::net::TcpListener;

pub(crate) const PUBLIC_URL: &str = "https://taxi.example";

pub(crate) struct Firm {
    pub(crate) node: Node,
    clock: Arc<ClockAhead>,
    /// The number and the text of each SMS.
    pub(crate) sent: Arc<Mutex<Vec<(String, String)>>>,
    /// They sign tokens and seal links. With one key for both, only their purposes keep them apart.
    keys: NamedTempFile,
}

impl Firm {
    pub(crate) async fn open(flags: &str) -> Self {
        let sent: Arc<Mutex<Vec<_>>> = Arc::default();
        let keep = Arc::clone(&sent);
        let stub = axum::Router::new().fallback(move |form: String| {
            let url: reqwest::Url = format!("http://sms/?{form}").parse().unwrap();
            let form: BTreeMap<_, _> = url.query_pairs().into_owned().collect();
            keep.lock().push((form["To"].clone(), form["Body"].clone()));
            ready((axum::http::StatusCode::CREATED, "{}"))
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let sms = listener.local_addr().unwrap();
        tokio::spawn(async move { axum::serve(listener, stub).await });

        let (keys, file) = (seal_keys(), NamedTempFile::new().unwrap());
        let settings = format!(
            "public_url = '{PUBLIC_URL}'\nauth_keys = '{path}'\nseal_keys = '{path}'\n\
             [policy]\nfresh_ms = 600000\n\
             [channels.sms]\nurl = 'http://{sms}'\naccount = 'AC1'\nauth_token = 'stub'\nfrom = '+15550100'\n\
             bookings = {{ url = '{PUBLIC_URL}/v1/sms', near = {{ lat = 40.75, lng = -73.98 }} }}",
            path = keys.path().display()
        );
        std::fs::write(&file, settings).unwrap();
        let config = alone(&format!("--config {} {flags}", file.path().display()));
        let clock = Arc::new(ClockAhead::default());
        let node =
            start_by(Arc::clone(&clock) as Arc<dyn Clock>, None, config, &Disks::default(), 1)
                .await;
        until_ready(node.http()).await;
        Self { node, clock, sent, keys }
    }

    /// Sets the wall clock forward.
    pub(crate) fn pass(&self, seconds: u64) {
        self.clock.wall_by_ms.fetch_add(seconds * 1_000, Ordering::Relaxed);
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.wall().0
    }

    /// Returns a token as `hansom token mint` signs it.
    pub(crate) fn token(&self, role: &str, subject: &str) -> String {
        let key = node::auth::read_keys(self.keys.path()).unwrap().remove(0);
        let key = EncodingKey::from_secret(&URL_SAFE_NO_PAD.decode(text(&key["k"])).unwrap());
        let exp = self.now_ms() / 1_000 + 3_600;
        let claims = json!({ "aud": "hansom", "role": role, "sub": subject, "exp": exp });
        jsonwebtoken::encode(&Header::default(), &claims, &key).unwrap()
    }

    /// Sends a request such as `POST /v1/tokens`. An empty token is left out.
    pub(crate) async fn send(&self, token: &str, what: &str, body: Value) -> (u16, Value) {
        self.send_with(token, &[], what, body).await
    }

    pub(crate) async fn send_with(
        &self,
        token: &str,
        headers: &[(&str, &str)],
        what: &str,
        body: Value,
    ) -> (u16, Value) {
        let (method, path) = what.split_once(' ').unwrap();
        let bearer = format!("Bearer {token}");
        let mut headers = headers.to_vec();
        headers.extend((!token.is_empty()).then_some(("authorization", bearer.as_str())));
        insist(self.node.http(), method, path, &headers, body).await
    }

    pub(crate) async fn status(&self, token: &str, what: &str, body: Value) -> u16 {
        self.send(token, what, body).await.0
    }

    pub(crate) async fn ok(&self, token: &str, what: &str, body: Value) -> Value {
        let (status, response) = self.send(token, what, body).await;
        assert!(status < 300, "{what}: {response}");
        response
    }

    /// Sends a request of an operator, which must succeed.
    pub(crate) async fn operate(&self, what: &str, body: Value) -> Value {
        self.ok(&self.token("operator", "root"), what, body).await
    }

    /// Registers a rider as the desk does, and returns their id.
    pub(crate) async fn rider(&self, name: &str, phone: &str) -> String {
        let new = json!({ "name": name, "phone": phone });
        text(&self.operate("POST /v1/riders", new).await["rider_id"])
    }

    /// Registers a rider whose name is their subject at an identity provider.
    pub(crate) async fn customer(&self, name: &str, phone: &str) -> String {
        let new = json!({ "name": name, "external_id": name, "phone": phone });
        text(&self.operate("POST /v1/riders", new).await["rider_id"])
    }

    /// Waits for an SMS to a number with these words, and returns its text.
    pub(crate) async fn sms(&self, phone: &str, words: &str) -> String {
        let last = || {
            let sent = self.sent.lock();
            let found = sent.iter().rfind(|(to, text)| to == phone && text.contains(words));
            found.map(|(_, text)| text.clone())
        };
        until(&format!("an SMS to {phone} with {words}"), || ready(last().is_some())).await;
        last().unwrap()
    }
}

/// Returns a refusal without the id of its request, so that two can be compared.
pub(crate) fn untraced((status, mut problem): (u16, Value)) -> (u16, Value) {
    problem["trace_id"] = Value::Null;
    (status, problem)
}
