//! The signature of an event, as Stripe's header `Stripe-Signature` has it: `t=SECONDS,v1=HEX,...`.
//! `v1` is the HMAC-SHA256 of the time, a dot and the body.

use super::seconds;
use crate::secret::Secret;
use hmac::{Hmac, KeyInit as _, Mac as _};
use proto::WallMs;
use sha2::Sha256;

/// The greatest difference between the time of an event and this node's clock, in seconds.
const AGE_MAX_S: u64 = 300;

/// Returns true if the header proves that the sender of the body knows the secret.
pub(super) fn is_valid(header: &str, body: &[u8], secret: &Secret, now: WallMs) -> bool {
    let parts = || header.split(',').filter_map(|part| part.trim().split_once('='));
    let Some((_, at)) = parts().find(|(name, _)| *name == "t") else { return false };
    let is_fresh = at.parse().is_ok_and(|at: u64| at.abs_diff(seconds(now)) <= AGE_MAX_S);
    let signed = [at.as_bytes(), b".", body].concat();
    let matches = |tag: Vec<u8>| {
        let mac = Hmac::<Sha256>::new_from_slice(secret.0.as_bytes());
        // The comparison takes the same time for each wrong signature.
        mac.is_ok_and(|mac| mac.chain_update(&signed).verify_slice(&tag).is_ok())
    };
    is_fresh
        && parts()
            .filter(|(name, _)| *name == "v1")
            .filter_map(|(_, tag)| decode_hex(tag))
            .any(matches)
}

/// Reads hexadecimal digits.
fn decode_hex(hex: &str) -> Option<Vec<u8>> {
    let digits = hex.as_bytes();
    let value =
        |digit: u8| char::from(digit).to_digit(16).and_then(|value| u8::try_from(value).ok());
    let pair = |pair: &[u8]| match pair {
        [high, low] => Some(value(*high)? << 4 | value(*low)?),
        _ => None,
    };
    digits.chunks(2).map(pair).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Computed with `openssl dgst -sha256 -hmac whsec_test`.
    const TAG: &str = "a918da27442ada23a81bf0ac2f31111d9586acba6c887ff758d43930c445ea41";
    const BODY: &[u8] = br#"{"type":"payment_intent.succeeded"}"#;
    const NOW: WallMs = WallMs(1_700_000_000_000);

    fn is_valid_with(header: &str, body: &[u8], secret: &str, now: WallMs) -> bool {
        is_valid(header, body, &Secret::new(secret), now)
    }

    #[test]
    fn only_the_secret_signs_a_body_and_only_for_five_minutes() {
        let header = format!("t=1700000000,v1=00ff,v1={TAG}");
        assert!(is_valid_with(&header, BODY, "whsec_test", NOW));
        assert!(is_valid_with(&header, BODY, "whsec_test", NOW.plus_ms(300_000)));
        assert!(!is_valid_with(&header, BODY, "whsec_test", NOW.plus_ms(301_000)));
        assert!(!is_valid_with(&header, BODY, "whsec_other", NOW));
        assert!(!is_valid_with(&header, b"{}", "whsec_test", NOW));
        let later = header.replace("t=1700000000", "t=1700000001");
        assert!(!is_valid_with(&later, BODY, "whsec_test", NOW));
        for wrong in ["", "t=1700000000", &format!("v1={TAG}"), "t=x,v1=zz", "t=1700000000,v1=é"] {
            assert!(!is_valid_with(wrong, BODY, "whsec_test", NOW), "{wrong}");
        }
    }
}
