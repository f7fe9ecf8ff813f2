use super::*;
use crate::auth::{Identity, KeySources, TokenError, TokenRules};
use axum::http::header::LOCATION;
use axum::http::{HeaderMap, StatusCode as Status};
use forwarding::clock::SystemClock;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use proto::RiderId;
use proto::units::Clock as _;
use serde_json::json;

/// The keys of RFC 8032, section 7.1, tests 1 and 2: the secret and the public half.
const FIRST_KEY: (&str, &str) = (
    "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60",
    "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo",
);
const SECOND_KEY: (&str, &str) = (
    "4ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb",
    "PUAXw-hDiVqStwqnTRt-vJyYLM8uxJaMwM1V8Sr0Zgw",
);
const SUBJECT: &str = "auth0|5f7c8ec7c33c6c004bbafe82";

type Response = Arc<Mutex<(Status, String)>>;

/// A web server whose response a test can change.
struct Issuer {
    url: Url,
    response: Response,
}

impl Issuer {
    async fn start(response: (Status, String)) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/keys", listener.local_addr().unwrap()).parse().unwrap();
        let response: Response = Arc::new(Mutex::new(response));
        let now = Arc::clone(&response);
        let respond = async move || {
            let (status, body) = now.lock().clone();
            let to: HeaderMap = [(LOCATION, "/elsewhere".parse().unwrap())].into_iter().collect();
            (status, to, body)
        };
        let router = axum::Router::new().fallback(respond);
        tokio::spawn(async move { axum::serve(listener, router).await });
        Self { url, response }
    }
    fn responds_with(&self, status: Status, body: String) {
        *self.response.lock() = (status, body);
    }
}

fn jwk_set(keys: &[(&str, &str)]) -> String {
    let key =
        |(_, x): &(&str, &str)| json!({ "kty": "OKP", "crv": "Ed25519", "kid": x[..4], "x": x });
    json!({ "keys": keys.iter().map(key).collect::<Vec<_>>() }).to_string()
}

fn token((secret, public): (&str, &str)) -> String {
    // PKCS #8 around the 32 bytes of the secret.
    let der = format!("302e020100300506032b657004220420{secret}");
    let der: Vec<u8> = (0..der.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&der[at..at + 2], 16).unwrap())
        .collect();
    let header = Header { kid: Some(public[..4].to_owned()), ..Header::new(Algorithm::EdDSA) };
    let exp = SystemClock::new().wall().0 / 1_000 + 600;
    let claims = json!({ "aud": "city", "role": "rider", "sub": SUBJECT, "exp": exp });
    jsonwebtoken::encode(&header, &claims, &EncodingKey::from_ed_der(&der)).unwrap()
}

fn verifier(url: &Url) -> Arc<Verifier> {
    let sources = KeySources { file: None, url: Some(url.clone()) };
    let clock = Arc::new(SystemClock::new());
    Arc::new(
        Verifier::open(&sources, &TokenRules::for_own_tokens("city", 24), "city", clock).unwrap(),
    )
}

#[tokio::test]
async fn responses_without_keys_are_refused_with_the_reason() {
    let issuer = Issuer::start((Status::OK, String::new())).await;
    let long = format!("{{\"keys\":[],\"x\":\"{}\"}}", "x".repeat(RESPONSE_BYTES_MAX));
    for (status, body, why) in [
        (Status::FOUND, jwk_set(&[FIRST_KEY]), "the status is 302"),
        (Status::NOT_FOUND, jwk_set(&[FIRST_KEY]), "the status is 404"),
        (Status::OK, long, "longer than 262144 bytes"),
        (Status::OK, "<html>".to_owned(), "not a JWK set"),
    ] {
        issuer.responds_with(status, body);
        let error = fetch(&issuer.url).await.unwrap_err().to_string();
        assert!(error.contains(why) && error.contains(issuer.url.as_str()), "{error}");
    }
}

#[tokio::test]
async fn the_last_keys_serve_while_the_url_fails_and_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let issuer = Issuer::start((Status::OK, jwk_set(&[FIRST_KEY]))).await;
    let held = |verifier: &Verifier, key| verifier.identify(&token(key)).map(|held| held.identity);
    let rider = Ok(Identity::Rider(RiderId::of_name(SUBJECT)));

    let running = verifier(&issuer.url);
    let mut reader = KeyReader::open(&running, directory.path()).await.unwrap().unwrap();
    assert_eq!(held(&running, FIRST_KEY), rider);
    assert_eq!(held(&running, SECOND_KEY), Err(TokenError::UnknownKey));
    let secret = json!({ "keys": [{ "kty": "oct", "kid": "s", "k": FIRST_KEY.1 }] }).to_string();
    for (status, body) in [
        (Status::BAD_GATEWAY, String::new()),
        (Status::OK, jwk_set(&[])),
        (Status::OK, secret), // all who read the URL could sign
    ] {
        issuer.responds_with(status, body);
        assert!(reader.read().await.is_err());
        assert_eq!(held(&running, FIRST_KEY), rider, "the old keys stay");
    }

    let restarted = verifier(&issuer.url);
    let mut reader = KeyReader::open(&restarted, directory.path()).await.unwrap().unwrap();
    assert_eq!(held(&restarted, FIRST_KEY), rider, "the keys come from the disk");
    assert_eq!(restarted.url.as_ref().unwrap().read_at(), running.url.as_ref().unwrap().read_at());
    let mark = restarted.identify(&token(FIRST_KEY)).unwrap().key;
    issuer.responds_with(Status::OK, jwk_set(&[SECOND_KEY]));
    reader.read().await.unwrap();
    assert!(!restarted.has_key(mark), "the removed key ends its connections");
    assert_eq!(held(&restarted, SECOND_KEY), rider);

    // The keys of another issuer are not used, nor is a damaged file.
    let other: Url = issuer.url.join("/other").unwrap();
    issuer.responds_with(Status::BAD_GATEWAY, String::new());
    assert!(KeyReader::open(&verifier(&other), directory.path()).await.is_err());
    std::fs::write(directory.path().join(FILE), "{").unwrap();
    assert!(KeyReader::open(&verifier(&issuer.url), directory.path()).await.is_err());
}

#[tokio::test]
async fn a_token_with_a_new_key_waits_for_the_key() {
    let directory = tempfile::tempdir().unwrap();
    let issuer = Issuer::start((Status::OK, jwk_set(&[FIRST_KEY]))).await;
    let verifier = verifier(&issuer.url);
    let reader = KeyReader::open(&verifier, directory.path()).await.unwrap().unwrap();
    tokio::spawn(reader.run());
    issuer.responds_with(Status::OK, jwk_set(&[FIRST_KEY, SECOND_KEY]));
    let new = token(SECOND_KEY);
    let (one, two) = tokio::join!(
        verifier.identify_or_refresh_keys(&new),
        verifier.identify_or_refresh_keys(&new)
    );
    assert!(one.is_ok() && two.is_ok(), "{one:?} {two:?}");
    // Within the same minute, no token causes another read.
    issuer.responds_with(Status::OK, jwk_set(&[FIRST_KEY]));
    let unknown = token((FIRST_KEY.0, "another key"));
    assert_eq!(verifier.identify_or_refresh_keys(&unknown).await, Err(TokenError::UnknownKey));
    assert!(verifier.identify(&new).is_ok());
}
