use super::*;
use jsonwebtoken::{EncodingKey, Header};
use proto::units::ManualClock;
use std::path::Path;

const NOW_S: u64 = 1_800_000_000;
const OLD_SECRET: &[u8] = b"an old secret of thirty-two byte";
const NEW_SECRET: &[u8] = b"a new secret of thirty-two bytes";

fn base64url(bytes: &[u8]) -> String {
    use base64::Engine;
    base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(bytes)
}

fn write(path: &Path, keys: &[(&str, &[u8])]) {
    let key = |(kid, secret): &(&str, &[u8])| serde_json::json!({ "kty": "oct", "kid": kid, "alg": "HS256", "k": base64url(secret) });
    let keys: Vec<_> = keys.iter().map(key).collect();
    std::fs::write(path, serde_json::json!({ "keys": keys }).to_string()).unwrap();
}

fn claims(role: Role, sub: Option<String>) -> Claims {
    Claims {
        aud: "city".into(),
        roles: vec![role],
        sub,
        tenant: None,
        iat: 0.0,
        exp: NOW_S + 3_600,
        nbf: None,
    }
}

fn token(kid: Option<&str>, secret: &[u8], claims: &Claims) -> String {
    let header = Header { kid: kid.map(ToOwned::to_owned), ..Header::new(Algorithm::HS256) };
    jsonwebtoken::encode(&header, claims, &EncodingKey::from_secret(secret).unwrap()).unwrap()
}

fn open(path: &Path, clock: Arc<ManualClock>) -> Result<Verifier, KeySetError> {
    let sources = KeySources { file: Some(path.to_owned()), url: None };
    Verifier::open(&sources, &TokenRules::for_own_tokens("city", 24), "city", clock)
}

struct Fixture {
    directory: tempfile::TempDir,
    clock: Arc<ManualClock>,
    verifier: Verifier,
}

fn fixture() -> Fixture {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("keys.json");
    write(&path, &[("old", OLD_SECRET), ("new", NEW_SECRET)]);
    let clock = Arc::new(ManualClock::at_ms(NOW_S * 1_000));
    let verifier = open(&path, Arc::clone(&clock)).unwrap();
    Fixture { directory, clock, verifier }
}

fn identity_of(verifier: &Verifier, token: &str) -> Result<Identity, TokenError> {
    let held = verifier.identify(token)?;
    assert!(held.until.0 >= NOW_S * 1_000, "an expired token was accepted");
    Ok(held.identity)
}

#[test]
fn a_token_identifies_its_caller() {
    let Fixture { verifier, .. } = fixture();
    let rider = RiderId::of_name("ada");
    let driver = DriverId::of_name("dee");
    let of = |role, sub: Option<String>| token(Some("new"), NEW_SECRET, &claims(role, sub));
    let rider_token = of(Role::Rider, Some(rider.to_string()));
    for _ in 0..2 {
        assert_eq!(identity_of(&verifier, &rider_token), Ok(Identity::Rider(rider)));
    }
    let driver_token = of(Role::Driver, Some(driver.to_string()));
    assert_eq!(identity_of(&verifier, &driver_token), Ok(Identity::Driver(driver)));
    assert_eq!(identity_of(&verifier, &of(Role::Gateway, None)), Ok(Identity::Gateway));
    assert_eq!(identity_of(&verifier, &of(Role::Operator, None)), Ok(Identity::Operator));
    assert_eq!(
        identity_of(&verifier, &of(Role::Rider, Some("ada".into()))),
        Ok(Identity::Rider(rider))
    );
    for sub in [None, Some(driver.to_string())] {
        assert_eq!(identity_of(&verifier, &of(Role::Rider, sub)), Err(TokenError::InvalidSubject));
    }
}

#[test]
fn forged_foreign_and_old_tokens_are_refused() {
    let Fixture { verifier, clock, .. } = fixture();
    let good = claims(Role::Operator, None);
    let forged = |token: &str| matches!(identity_of(&verifier, token), Err(TokenError::Forged(_)));
    assert!(forged(""));
    assert!(forged("a.b.c"));
    assert!(forged(&"x".repeat(TOKEN_LEN_MAX + 1)));
    assert!(forged(&token(Some("new"), OLD_SECRET, &good)), "another key's signature");
    let whole = token(Some("new"), NEW_SECRET, &good);
    assert!(forged(&whole[..whole.len() - 1]));
    // The header names `none`, or an algorithm that the key does not support.
    let none = base64url(br#"{"alg":"none","kid":"new"}"#);
    let body = whole.split('.').nth(1).unwrap();
    assert!(forged(&format!("{none}.{body}.")));
    let longer = Header { kid: Some("new".into()), ..Header::new(Algorithm::HS512) };
    let longer =
        jsonwebtoken::encode(&longer, &good, &EncodingKey::from_secret(NEW_SECRET).unwrap())
            .unwrap();
    assert!(forged(&longer));

    assert_eq!(
        identity_of(&verifier, &token(None, NEW_SECRET, &good)),
        Err(TokenError::UnknownKey)
    );
    assert_eq!(
        identity_of(&verifier, &token(Some("x"), NEW_SECRET, &good)),
        Err(TokenError::UnknownKey)
    );
    let other = Claims { aud: "village".into(), ..claims(Role::Operator, None) };
    assert_eq!(
        identity_of(&verifier, &token(Some("new"), NEW_SECRET, &other)),
        Err(TokenError::OtherCluster)
    );
    let early = Claims { nbf: Some(NOW_S + 60), ..claims(Role::Operator, None) };
    assert_eq!(
        identity_of(&verifier, &token(Some("new"), NEW_SECRET, &early)),
        Err(TokenError::NotYetValid)
    );

    // Times as text, which some verifiers ignore (CVE-2026-25537).
    for (field, text) in [("exp", (NOW_S + 60).to_string()), ("nbf", "0".into())] {
        let mut claims = serde_json::to_value(&good).unwrap();
        claims[field] = text.into();
        let header = Header { kid: Some("new".into()), ..Header::new(Algorithm::HS256) };
        let key = EncodingKey::from_secret(NEW_SECRET).unwrap();
        let token = jsonwebtoken::encode(&header, &claims, &key).unwrap();
        assert!(
            matches!(identity_of(&verifier, &token), Err(TokenError::InvalidClaims(_))),
            "{field}"
        );
    }

    assert_eq!(identity_of(&verifier, &whole), Ok(Identity::Operator));
    clock.set_ms((NOW_S + 3_600 + 31) * 1_000);
    assert_eq!(
        identity_of(&verifier, &whole),
        Err(TokenError::Expired),
        "a cached token expires as well"
    );
}

/// A phone may have been offline for hours. Dispatch centre and contacts are informed at once only
/// if the token names the caller.
#[test]
fn in_an_emergency_an_expired_token_still_names_the_caller() {
    let Fixture { verifier, clock, .. } = fixture();
    let ada = RiderId::of_name("ada");
    let of_ada = |secret| token(Some("new"), secret, &claims(Role::Rider, Some(ada.to_string())));
    clock.set_ms((NOW_S + 7_200) * 1_000);
    assert_eq!(verifier.identify(&of_ada(NEW_SECRET)), Err(TokenError::Expired));
    assert_eq!(
        verifier.identify_in_emergency(&of_ada(NEW_SECRET)).map(|it| (it.identity, it.scope)),
        Some((Identity::Rider(ada), Scope::All))
    );
    assert_eq!(
        verifier.identify_in_emergency(&of_ada(OLD_SECRET)),
        None,
        "another key's signature"
    );
    clock.set_ms((NOW_S + 365 * 86_400) * 1_000);
    assert_eq!(verifier.identify_in_emergency(&of_ada(NEW_SECRET)), None, "it expired a year ago");
}

#[test]
fn keys_are_rotated_by_reading_the_file_again() {
    let Fixture { verifier, directory, .. } = fixture();
    let path = directory.path().join("keys.json");
    let old = token(Some("old"), OLD_SECRET, &claims(Role::Operator, None));
    assert_eq!(identity_of(&verifier, &old), Ok(Identity::Operator));
    let key = verifier.identify(&old).unwrap().key;
    assert!(verifier.has_key(key));
    write(&path, &[("new", NEW_SECRET)]);
    assert_eq!(verifier.reload().unwrap(), 1);
    assert!(!verifier.has_key(key), "the removed key is unknown");
    assert_eq!(identity_of(&verifier, &old), Err(TokenError::UnknownKey), "removed from the cache");
    std::fs::write(&path, "what is this").unwrap();
    assert!(verifier.reload().is_err());
    let new = token(Some("new"), NEW_SECRET, &claims(Role::Operator, None));
    assert_eq!(identity_of(&verifier, &new), Ok(Identity::Operator), "the old keys stay");
}

#[test]
fn a_set_without_a_usable_key_is_refused_with_the_reason() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("keys.json");
    for (text, why) in [
        (r#"{"keys":[]}"#, "empty"),
        (r#"{"keys":[{"kty":"oct","kid":"a","k":"c2hvcnQ"}]}"#, "32 bytes"),
        (r#"{"keys":[{"kty":"oct","k":"c2hvcnQ"}]}"#, "kid"),
        (r#"{"keys":[{"kty":"RSA","kid":"a","alg":"RS512","n":"AQAB","e":"AQAB"}]}"#, "ES256"),
        (r#"{"keys":[{"kty":"RSA","kid":"a","use":"enc","n":"AQAB","e":"AQAB"}]}"#, "encryption"),
        ("nonsense", "JWK set"),
    ] {
        std::fs::write(&path, text).unwrap();
        let clock = Arc::new(ManualClock::default());
        let said = open(&path, clock).unwrap_err().to_string();
        assert!(said.contains(why) && said.contains("keys.json"), "{said}");
    }
}

#[test]
fn an_issuer_with_one_key_need_not_name_it() {
    let Fixture { verifier, directory, .. } = fixture();
    write(&directory.path().join("keys.json"), &[("new", NEW_SECRET)]);
    verifier.reload().unwrap();
    let good = claims(Role::Operator, None);
    assert_eq!(identity_of(&verifier, &token(None, NEW_SECRET, &good)), Ok(Identity::Operator));
    assert!(matches!(
        identity_of(&verifier, &token(None, OLD_SECRET, &good)),
        Err(TokenError::Forged(_))
    ));
}

#[test]
fn keys_of_two_types_may_have_one_id_and_keys_for_encryption_are_skipped() {
    let Fixture { verifier, directory, .. } = fixture();
    let path = directory.path().join("keys.json");
    let set = serde_json::json!({ "keys": [
        { "kty": "RSA", "kid": "new", "n": "AQAB", "e": "AQAB" },
        { "kty": "oct", "kid": "new", "k": base64url(NEW_SECRET) },
        { "kty": "RSA", "kid": "w", "n": "AQAB", "e": "AQAB", "key_ops": ["wrapKey"] },
    ]});
    std::fs::write(&path, set.to_string()).unwrap();
    assert_eq!(verifier.reload().unwrap(), 2);
    let good = token(Some("new"), NEW_SECRET, &claims(Role::Operator, None));
    assert_eq!(identity_of(&verifier, &good), Ok(Identity::Operator));
    write(&path, &[("new", NEW_SECRET), ("new", OLD_SECRET)]);
    assert!(verifier.reload().unwrap_err().to_string().contains("twice"));
}

/// Returns a token with a payload as another issuer writes it.
fn token_of(header: &str, payload: &str) -> String {
    let text = format!("{}.{}", base64url(header.as_bytes()), base64url(payload.as_bytes()));
    let signature = jsonwebtoken::crypto::sign(
        text.as_bytes(),
        &EncodingKey::from_secret(NEW_SECRET).unwrap(),
        Algorithm::HS256,
    );
    format!("{text}.{}", signature.unwrap())
}

#[test]
fn tokens_of_standard_issuers_are_taken() {
    let Fixture { verifier, .. } = fixture();
    let header = r#"{"alg":"HS256","kid":"new"}"#;
    let identity_of = |header: &str, aud: &str, exp: &str| {
        let payload = format!(r#"{{"aud":{aud},"role":"operator","exp":{exp},"iss":"x"}}"#);
        identity_of(&verifier, &token_of(header, &payload))
    };
    let exp = format!("{}.5", NOW_S + 600);
    assert_eq!(identity_of(header, r#"["village","city"]"#, &exp), Ok(Identity::Operator));
    assert_eq!(identity_of(header, r#"["village"]"#, &exp), Err(TokenError::OtherCluster));
    assert_eq!(identity_of(header, r#""city""#, "-1e300"), Err(TokenError::Expired));
    // Text instead of a number, which some libraries interpret as no limit (CVE-2026-25537).
    assert!(matches!(
        identity_of(header, r#""city""#, r#""1900000000""#),
        Err(TokenError::InvalidClaims(_))
    ));
    let critical = r#"{"alg":"HS256","kid":"new","crit":["b64"],"b64":false}"#;
    assert_eq!(identity_of(critical, r#""city""#, &exp), Err(TokenError::UnsupportedCritHeader));
}

#[test]
fn other_keys_of_an_issuer_are_skipped() {
    let Fixture { verifier, directory, .. } = fixture();
    // The public keys are those of RFC 7517, appendix A.1, and RFC 7515, appendix A.3.
    let rsa = "0vx7agoebGcQSuuPiLJXZptN9nndrQmbXEps2aiAFbWhM78LhWx4cbbfAAtVT86zwu1RK7aPFFxuhDR1L6tSoc_BJECPebWKRXjBZCiFV4n3oknjhMstn64tZ_2W-5JsGY4Hc5n9yBXArwl93lqt7_RN5w6Cf0h4QyQ5v-65YGjQR0_FDW2QvzqY368QQMicAtaSqzs8KJZgnYb9c7d0zgdAZHzu6qMQvRL5hajrn1n91CbOpbISD08qNLyrdkt-bFTWhAI4vMQFh6WeZu0fM4lFd2NcRwr3XPksINHaQ-G_xBniIqbw0Ls1jF44-csFCur-kEgU8awapJzKnqDKgw";
    let set = serde_json::json!({ "keys": [
        { "kty": "oct", "kid": "new", "k": base64url(NEW_SECRET) },
        { "kty": "RSA", "kid": "r", "n": rsa, "e": "AQAB", "use": "sig" },
        { "kty": "EC", "kid": "e", "crv": "P-256", "x": "f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU", "y": "x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0" },
        { "kty": "RSA", "kid": "x", "n": rsa, "e": "AQAB", "use": "enc" },
        { "kty": "AKP", "kid": "p", "alg": "ML-DSA-44", "pub": "AQAB" },
    ]});
    std::fs::write(directory.path().join("keys.json"), set.to_string()).unwrap();
    assert_eq!(verifier.reload().unwrap(), 3);
}

#[test]
fn a_token_that_is_good_for_too_long_is_refused() {
    let Fixture { verifier, .. } = fixture();
    let hours = |role, hours: u64| {
        let claims = Claims { exp: NOW_S + hours * 3_600, ..claims(role, None) };
        identity_of(&verifier, &token(Some("new"), NEW_SECRET, &claims))
    };
    assert_eq!(hours(Role::Operator, 24), Ok(Identity::Operator));
    assert_eq!(hours(Role::Operator, 25), Err(TokenError::LifetimeTooLong(24)));
    assert_eq!(hours(Role::Gateway, 720), Ok(Identity::Gateway));
    assert_eq!(hours(Role::Gateway, 721), Err(TokenError::LifetimeTooLong(720)));
}

#[test]
fn while_the_time_is_in_doubt_tokens_of_both_times_are_valid() {
    let Fixture { directory, clock, .. } = fixture();
    let sources = KeySources { file: Some(directory.path().join("keys.json")), url: None };
    let stored_s = NOW_S - 7 * 24 * 3_600;
    let clock = Arc::new(ledger::replicated::AgreedClock::new(clock));
    clock.agreement().unwrap().resume(Some(WallMs(stored_s * 1_000)));
    let verifier =
        Verifier::open(&sources, &TokenRules::for_own_tokens("city", 24), "city", clock).unwrap();
    for (exp, is_valid) in [(NOW_S + 600, true), (stored_s + 600, true), (stored_s - 600, false)] {
        let token = token(Some("new"), NEW_SECRET, &Claims { exp, ..claims(Role::Operator, None) });
        assert_eq!(verifier.identify(&token).is_ok(), is_valid, "{exp}");
    }
}

#[test]
fn a_token_from_a_wrong_clock_ends_with_the_correction() {
    let Fixture { verifier, clock, .. } = fixture();
    let next_year_s = NOW_S + 365 * 24 * 3_600;
    let claims = Claims { exp: next_year_s + 600, ..claims(Role::Operator, None) };
    let token = token(Some("new"), NEW_SECRET, &claims);
    clock.set_ms(next_year_s * 1_000);
    let verified = verifier.identify(&token).unwrap();
    clock.set_ms(NOW_S * 1_000);
    assert_eq!(verifier.identify(&token).err(), Some(TokenError::LifetimeTooLong(24)));
    assert_eq!(verifier.revalidate(&verified), Err(TokenError::Expired));
}
