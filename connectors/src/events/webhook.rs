//! Webhooks: one POST for each message, signed as Standard Webhooks describes.

use super::{Sink, SinkError, failed};
use crate::http_client::{Response, ResponseClass, ServiceClient, builder};
use crate::secret::Secret;
use api::Event;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::BoxFuture;
use hmac::{Hmac, KeyInit as _, Mac as _};
use proto::units::Clock;
use reqwest::{Client, Url};
use sha2::Sha256;
use std::sync::Arc;
use std::time::Duration;

/// How long a receiver may take. The sender gives up a little later.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(9);

/// The longest pause after `Retry-After`.
const RETRY_AFTER_MAX: Duration = Duration::from_mins(10);
/// The longest body of a response that is read, in bytes.
const BODY_MAX: usize = 64 << 10;
/// The statuses with which a receiver refuses one message: it is malformed, too large, or can't be
/// processed.
const REJECTION_STATUSES: [u16; 3] = [400, 413, 422];

/// A receiver of webhooks.
pub struct Webhook {
    client: Client,
    caller: ServiceClient,
    url: Url,
    /// The keys. Two are in use while one replaces the other.
    keys: Vec<Vec<u8>>,
    clock: Arc<dyn Clock>,
}

/// Returns the key in a secret of Standard Webhooks: `whsec_`, and the key in base64.
pub fn key(secret: &Secret) -> Option<Vec<u8>> {
    let key = STANDARD.decode(secret.0.strip_prefix("whsec_")?).ok()?;
    (24..=64).contains(&key.len()).then_some(key)
}

impl Webhook {
    pub fn new(url: Url, keys: Vec<Vec<u8>>, clock: Arc<dyn Clock>) -> reqwest::Result<Self> {
        let caller = ServiceClient::new(BODY_MAX, RETRY_AFTER_MAX);
        Ok(Self { client: builder(&url, REQUEST_TIMEOUT).build()?, caller, url, keys, clock })
    }

    async fn post(&self, message: &Event) -> Result<(), SinkError> {
        let body = serde_json::to_vec(message).map_err(failed)?;
        let id = message.event_id.to_string();
        let at_s = (self.clock.wall().0 / 1_000).to_string();
        let signatures: Vec<String> =
            self.keys.iter().map(|key| signature(key, &id, &at_s, &body)).collect();
        let request = self
            .client
            .post(self.url.clone())
            .header("content-type", "application/json")
            .header("webhook-id", id)
            .header("webhook-timestamp", at_s)
            .header("webhook-signature", signatures.join(" "))
            .body(body);
        classify(&self.caller.call(request).await.map_err(failed)?)
    }
}

impl Sink for Webhook {
    fn batch_max(&self) -> usize {
        1
    }

    fn backoff_max_ms(&self) -> u64 {
        60_000
    }

    fn deliver<'a>(&'a self, messages: &'a [Event]) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move {
            for message in messages {
                self.post(message).await?;
            }
            Ok(())
        })
    }
}

/// Returns what a response means. Most statuses say nothing about the message: a proxy responds
/// with 404 while the receiver restarts, and 401 refuses the nodes while the receiver has another
/// secret. If they counted as refusals, all messages of that time would be lost.
fn classify(response: &Response) -> Result<(), SinkError> {
    let is_own =
        |it: &Response| it.status < 300 || !it.is_html && REJECTION_STATUSES.contains(&it.status);
    match response.verdict(is_own) {
        ResponseClass::Success => Ok(()),
        ResponseClass::Refused => Err(SinkError::Rejected(response.status)),
        ResponseClass::NotExecuted | ResponseClass::Unknown => {
            Err(failed(format!("status {}", response.status)))
        }
    }
}

fn signature(key: &[u8], id: &str, at_s: &str, body: &[u8]) -> String {
    let signed = [id.as_bytes(), at_s.as_bytes(), body].join(&b'.');
    // HMAC takes keys of any length.
    let mac = Hmac::<Sha256>::new_from_slice(key).map(|mac| mac.chain_update(&signed).finalize());
    let tag = mac.map(|mac| STANDARD.encode(mac.into_bytes())).unwrap_or_default();
    format!("v1,{tag}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of the specification's libraries.
    #[test]
    fn a_message_is_signed_as_the_specification_has_it() {
        let secret = Secret::new("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");
        let key = key(&secret).unwrap();
        let body = br#"{"test": 2432232314}"#;
        let signed = signature(&key, "msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", body);
        assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
        for wrong in ["MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "whsec_", "whsec_AAAA", "whsec_?"] {
            assert_eq!(super::key(&Secret::new(wrong)), None, "{wrong}");
        }
    }

    #[test]
    fn only_some_statuses_are_about_the_message() {
        let of = |status| classify(&Response::new(status, b""));
        assert_eq!([200, 202, 204].map(of), [Ok(()), Ok(()), Ok(())]);
        assert_eq!([400, 413, 422].map(of), [400, 413, 422].map(|s| Err(SinkError::Rejected(s))));
        for status in [302, 401, 403, 404, 408, 410, 425, 429, 500, 503] {
            assert!(matches!(of(status), Err(SinkError::Failed(_))), "{status}");
        }
        let of_proxy = classify(&Response::new(400, b"<html>Bad Request</html>"));
        assert!(matches!(of_proxy, Err(SinkError::Failed(_))));
    }
}
