//! Webhooks: reports of events that the provider sends to the merchant, and their signatures.

use super::api::seconds;
use super::faults::Faults;
use crate::random::SeededRng;
use crate::rounding::saturating_round;
use hmac::{Hmac, KeyInit, Mac};
use proto::units::WallMs;
use serde_json::{Value, json};
use sha2::Sha256;
use std::fmt::Write as _;

/// How long after an event its webhook is sent, in milliseconds.
const DELAY_MS: u64 = 50;
/// The delay if webhooks are late. Two events of one payment then arrive in any order.
const LATE_MS: f64 = 2_000.0;
const VERY_LATE_MS: u64 = 60_000;
/// Probabilities of the faults of webhooks.
const LOSS_PROBABILITY: f64 = 0.2;
const DUPLICATE_PROBABILITY: f64 = 0.2;
const VERY_LATE_PROBABILITY: f64 = 0.1;
const FORGERY_PROBABILITY: f64 = 0.1;

/// One delivery of an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Webhook {
    /// When to send it, in milliseconds from now.
    pub after_ms: u64,
    /// The JSON of the event.
    pub body: String,
    /// Whether it is signed with a wrong secret.
    pub forged: bool,
}

impl Webhook {
    /// Returns the header `Stripe-Signature` for a delivery at this time.
    pub fn signature(&self, secret: &str, now: WallMs) -> String {
        let secret = if self.forged { "whsec_of_another" } else { secret };
        signature(secret, seconds(now), &self.body)
    }
}

/// Signs a body: HMAC-SHA256 of the time, a dot and the body.
fn signature(secret: &str, at_s: u64, body: &str) -> String {
    let mut mac =
        Hmac::<Sha256>::new_from_slice(secret.as_bytes()).expect("a key may have any length");
    mac.update(format!("{at_s}.{body}").as_bytes());
    let mut header = format!("t={at_s},v1=");
    for byte in mac.finalize().into_bytes() {
        // Writing to a string cannot fail.
        let _infallible = write!(header, "{byte:02x}");
    }
    header
}

/// Returns the deliveries of an event: one, or any number with faults.
pub(super) fn deliveries(
    number: u64,
    kind: &str,
    object: &Value,
    faults: &Faults,
    rng: &mut SeededRng,
    now: WallMs,
) -> Vec<Webhook> {
    let event = json!({
        "id": format!("evt_{number:08}"), "object": "event", "type": kind,
        "created": seconds(now), "livemode": false, "data": { "object": object },
    });
    let body = event.to_string();
    if !faults.webhooks {
        return vec![Webhook { after_ms: DELAY_MS, body, forged: false }];
    }
    if rng.chance(LOSS_PROBABILITY) {
        return Vec::new();
    }
    let copies = if rng.chance(DUPLICATE_PROBABILITY) { 2 } else { 1 };
    let delivery = |_| {
        let after_ms = if rng.chance(VERY_LATE_PROBABILITY) {
            VERY_LATE_MS
        } else {
            saturating_round(rng.between(0.0, LATE_MS))
        };
        Webhook { after_ms, body: body.clone(), forged: rng.chance(FORGERY_PROBABILITY) }
    };
    (0..copies).map(delivery).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_covers_time_and_body() {
        // printf '12.{}' | openssl dgst -sha256 -hmac whsec_test
        let known = "af237b033edb42cd78d7ae826c46e5f7b0f626ba5215b9ac9ce6131f7da4aafa";
        assert_eq!(signature("whsec_test", 12, "{}"), format!("t=12,v1={known}"));
        let webhook = Webhook { after_ms: 0, body: "{}".into(), forged: false };
        assert_eq!(webhook.signature("whsec_test", WallMs(12_999)), format!("t=12,v1={known}"));
        let forged = Webhook { forged: true, ..webhook };
        assert_ne!(forged.signature("whsec_test", WallMs(12_000)), format!("t=12,v1={known}"));
    }

    #[test]
    fn webhooks_are_lost_repeated_late_and_forged() {
        let mut rng = SeededRng::of(1, "webhooks");
        let object = json!({});
        let mut sent = |faults: &Faults| -> Vec<Vec<Webhook>> {
            (0..500)
                .map(|_| deliveries(1, "refund.created", &object, faults, &mut rng, WallMs(1)))
                .collect()
        };
        assert!(sent(&Faults::default()).iter().all(|sent| sent.len() == 1));
        let all = sent(&Faults::ALL);
        let with = |copies| all.iter().filter(|sent| sent.len() == copies).count();
        assert!(with(0) > 50 && with(2) > 40 && with(1) > 250, "{} {}", with(0), with(2));
        let flat = || all.iter().flatten();
        assert!(flat().any(|one| one.after_ms == VERY_LATE_MS) && flat().any(|one| one.forged));
    }
}
