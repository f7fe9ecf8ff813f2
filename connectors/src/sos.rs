//! The adapter for dispatch centres with an HTTP interface, and for other systems that take the
//! same requests. Most centres need a gateway that translates them.

use crate::http_client::{self, ServiceClient};
use crate::notifications::{Channel, Delivered, Failed, Notification, http};
use crate::secret::Secret;
use futures_util::future::BoxFuture;
use reqwest::{Client, Url};
use std::time::Duration;

/// How long an attempt may take, so that a repeat begins within the 5 s that a centre has.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The longest pause after `Retry-After`. By then, an agent is asked to call the centre.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(5);

/// A system that takes over incidents by `POST`.
#[derive(Debug, Clone)]
pub struct Centre {
    /// The name in the settings.
    pub name: String,
    url: Url,
    token: Option<Secret>,
    client: Client,
    caller: ServiceClient,
}

impl Centre {
    /// Creates the client of a centre.
    pub fn new(name: &str, url: Url, token: Option<Secret>) -> reqwest::Result<Self> {
        let client = http_client::builder(&url, RESPONSE_TIMEOUT).build()?;
        let caller = ServiceClient::new(http::RESPONSE_MAX, RETRY_AFTER_MAX);
        Ok(Self { name: name.to_owned(), url, token, client, caller })
    }
}

impl Channel for Centre {
    fn deliver<'a>(
        &'a self,
        key: &'a str,
        notification: &'a Notification,
    ) -> BoxFuture<'a, Result<Delivered, Failed>> {
        Box::pin(async move {
            let request = self.client.post(self.url.clone()).header("idempotency-key", key);
            let request = match &self.token {
                Some(Secret(token)) => request.bearer_auth(token),
                None => request,
            };
            let response = self.caller.call(request.json(&notification.incident)).await?;
            // Centres share no format of errors. A refusal delays the next try by a minute, so it
            // counts as the centre's own only if it is JSON.
            match (http::is_accepted(&response), response.json.is_null()) {
                (true, _) => Ok(Delivered::Confirmed),
                (false, true) => Err(http::failure(&response, "")),
                (false, false) => Err(http::failure(&response, "of the centre")),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notifications::Recipient;
    use axum::Router;
    use axum::http::{HeaderMap, StatusCode};
    use parking_lot::Mutex;
    use proto::WallMs;
    use serde_json::{Value, json};
    use std::future::ready;
    use std::sync::Arc;
    use tokio::net::TcpListener;

    type Received = Arc<Mutex<Vec<(String, String, Value)>>>;

    /// Starts a centre that responds with each status in turn. Returns its URL and what it gets.
    async fn centre(statuses: &'static [u16]) -> (Url, Received) {
        let taken = Received::default();
        let requests = Arc::clone(&taken);
        let router = Router::new().fallback(move |headers: HeaderMap, body: String| {
            let header = |name: &str| headers[name].to_str().unwrap().to_owned();
            let body = serde_json::from_str(&body).unwrap();
            let mut taken = requests.lock();
            taken.push((header("idempotency-key"), header("authorization"), body));
            let status = statuses[taken.len() - 1];
            let body = if status == 404 { "404 page not found" } else { "{}" };
            ready((StatusCode::from_u16(status).unwrap(), body))
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/in", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, router).await });
        (Url::parse(&url).unwrap(), taken)
    }

    #[tokio::test]
    async fn a_success_is_a_confirmation_and_a_refusal_is_final() {
        let (url, taken) = centre(&[201, 503, 429, 404, 422]).await;
        let centre = Centre::new("city", url, Some(Secret::new("t"))).unwrap();
        let mut notification = Notification::new(
            Recipient::Centre("city".into()),
            crate::notifications::Budget::Unlimited,
            "en",
            String::new(),
            WallMs(1),
        );
        notification.incident = Some(json!({ "incident_id": "sos_1" }));
        let deliver = async || centre.deliver("sos_1/0", &notification).await;
        assert_eq!(deliver().await, Ok(Delivered::Confirmed));
        for may_repeat in [true, true, true, false] {
            assert_eq!(deliver().await.unwrap_err().is_retryable(), may_repeat);
        }
        let taken = taken.lock();
        assert_eq!(taken[0].0, "sos_1/0");
        assert_eq!(
            (taken[0].1.as_str(), &taken[0].2["incident_id"]),
            ("Bearer t", &json!("sos_1"))
        );
    }
}
