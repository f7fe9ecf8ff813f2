//! Riders and drivers log in at an issuer that publishes its keys at a URL, as Auth0 does. The
//! issuer rotates its keys, goes away and comes back.

use crate::support::nodes::{Cluster, hansom};
use crate::support::tokens::authorization;
use axum::Router;
use axum::routing::get;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use proto::RiderId;
use serde_json::json;
use std::net::SocketAddr;
use testkit::{Phone, Response, eventually, free_address, now_ms};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

const AUDIENCE: &str = "https://api.example.com";
const ROLE: &str = "https://example.com/role";
const ISSUER: &str = "https://login.example.com/";
const ADA: &str = "auth0|5f7c8ec7c33c6c004bbafe82";

/// A key of RFC 8032, section 7.1.
struct Key {
    kid: &'static str,
    /// The secret half, PKCS #8, in hexadecimal digits.
    secret: &'static str,
    /// The public half, in base64url.
    public: &'static str,
}

const FIRST: Key = Key {
    kid: "first",
    secret: "302e020100300506032b6570042204209d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60",
    public: "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo",
};
const SECOND: Key = Key {
    kid: "second",
    secret: "302e020100300506032b6570042204204ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb",
    public: "PUAXw-hDiVqStwqnTRt-vJyYLM8uxJaMwM1V8Sr0Zgw",
};

impl Key {
    fn sign(&self, role: Option<&str>, subject: &str) -> String {
        self.sign_as(ISSUER, role, subject)
    }

    fn sign_as(&self, issuer: &str, role: Option<&str>, subject: &str) -> String {
        let digits = (0..self.secret.len()).step_by(2).map(|at| &self.secret[at..at + 2]);
        let secret: Vec<u8> = digits.map(|two| u8::from_str_radix(two, 16).unwrap()).collect();
        let header = Header { kid: Some(self.kid.into()), ..Header::new(Algorithm::EdDSA) };
        let exp = now_ms() / 1_000 + 3_600;
        let mut claims =
            json!({ "iss": issuer, "aud": [AUDIENCE, "userinfo"], "sub": subject, "exp": exp });
        if let Some(role) = role {
            claims[ROLE] = role.into();
        }
        jsonwebtoken::encode(&header, &claims, &EncodingKey::from_ed_der(&secret)).unwrap()
    }
}

/// The web server of the issuer. Dropping it closes its port.
struct Issuer(JoinHandle<()>);

impl Issuer {
    async fn publish(at: SocketAddr, keys: &[&Key]) -> Self {
        let jwk = |key: &&Key| json!({ "kty": "OKP", "crv": "Ed25519", "kid": key.kid, "x": key.public, "use": "sig" });
        let set = json!({ "keys": keys.iter().map(jwk).collect::<Vec<_>>() }).to_string();
        let router = Router::new().route("/jwks.json", get(async move || set));
        let listener = TcpListener::bind(at).await.unwrap();
        Self(tokio::spawn(async move { axum::serve(listener, router).await.unwrap() }))
    }

    async fn stop(self) {
        self.0.abort();
        assert!(self.0.await.unwrap_err().is_cancelled());
    }
}

async fn rider(cluster: &Cluster, subject: &str, token: &str) -> Response {
    let read = format!("GET /v1/riders/{}", RiderId::of_name(subject));
    cluster.request(1, &read).token(token).send().await
}

#[tokio::test]
async fn people_log_in_at_an_issuer_that_rotates_its_keys_goes_away_and_comes_back() {
    let at = free_address();
    let issuer = Issuer::publish(at, &[&FIRST]).await;
    let keys = format!("--auth-keys=http://{at}/jwks.json");
    let audience = format!("--auth-audience={AUDIENCE}");
    let role = format!("--auth-role-claim={ROLE}");
    let own = format!("--auth-issuer={ISSUER}");
    let roles = "--auth-roles=rider,driver,operator";
    let flags = [&*keys, &*audience, &*own, &*role, roles, "--auth-role-default=rider"];
    let headers = authorization(&FIRST.sign(Some("operator"), "auth0|0"));
    let mut cluster = Cluster::start_for(1, &flags, headers).await;

    // The id of a rider is the hash of their subject.
    let of_ada = FIRST.sign(None, ADA);
    rider(&cluster, ADA, &of_ada).await.problem(404, "RIDER_NOT_FOUND");
    rider(&cluster, "auth0|1", &of_ada).await.problem(403, "FORBIDDEN");

    // The same keys sign for other customers of the service, and it grants only the listed roles.
    let of_other = FIRST.sign_as("https://other.example.com/", None, ADA);
    rider(&cluster, ADA, &of_other).await.problem(401, "UNAUTHENTICATED");
    let gateway = rider(&cluster, ADA, &FIRST.sign(Some("gateway"), "auth0|1")).await;
    assert!([401, 403].contains(&gateway.status), "{}", gateway.text);

    // The first token with a new key is accepted.
    issuer.stop().await;
    let issuer = Issuer::publish(at, &[&FIRST, &SECOND]).await;
    let renewed = SECOND.sign(None, ADA);
    rider(&cluster, ADA, &renewed).await.problem(404, "RIDER_NOT_FOUND");

    // A node that starts without the issuer accepts the tokens that it accepted before.
    issuer.stop().await;
    cluster.kill(1);
    cluster.restart(1).await;
    for token in [&of_ada, &renewed] {
        rider(&cluster, ADA, token).await.problem(404, "RIDER_NOT_FOUND");
    }
    eventually("the age of the keys is a metric", async || {
        (cluster.metric(1, "hansom_token_keys_age_seconds").await > 0).then_some(())
    })
    .await;

    // The issuer comes back without a key. The connections of its tokens end.
    let driver = cluster.driver_at(1, "dee").await;
    let of_dee = SECOND.sign(Some("driver"), &driver);
    let mut phone = Phone::open(&cluster.at(1).with_token(&of_dee), &driver).await;
    let issuer = Issuer::publish(at, &[&FIRST]).await;
    cluster.send_sighup(1);
    let end = Some((1008, "the key of the token was removed".to_owned()));
    assert_eq!(phone.closed_with().await, end);
    rider(&cluster, ADA, &renewed).await.problem(401, "UNAUTHENTICATED");
    rider(&cluster, ADA, &of_ada).await.problem(404, "RIDER_NOT_FOUND");
    issuer.stop().await;
}

#[test]
fn a_node_that_has_never_read_the_keys_does_not_start() {
    let data = tempfile::tempdir().unwrap();
    let url = format!("http://{}/jwks.json", free_address());
    let mut node = hansom();
    node.args([
        "node",
        "--single",
        "--http=127.0.0.1:0",
        "--peer=127.0.0.1:0",
        "--auth-issuer",
        ISSUER,
    ]);
    node.arg(format!("--auth-keys={url}")).arg("--data-dir").arg(data.path());
    let refused = node.output().unwrap();
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert_eq!(refused.status.code(), Some(1), "{said}");
    assert_eq!(said.matches(&url).count(), 1, "{said}");
    assert!(said.contains("refused"), "{said}");
}
