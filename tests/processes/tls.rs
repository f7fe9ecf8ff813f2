//! TLS on the ports for clients, emergencies and gateways, and between regions.
//!
//! `tests/fixtures/tls` has an authority and two certificates for `127.0.0.1`: `old` and `new`.

use crate::support::commands::run;
use crate::support::nodes::{Cluster, hansom};
use crate::support::test_lock::ClusterPermit;
use api::client::edge::EdgeClient;
use futures_util::{SinkExt as _, StreamExt as _};
use reqwest::header::HeaderMap;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use testkit::{WAIT_TIMEOUT, eventually};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_tungstenite::client_async;
use tokio_tungstenite::tungstenite::Message;

/// The lines of the metrics for the two certificates: New Year of 2100 and of 2101.
const OLD_EXPIRES: &str = "hansom_certificate_expiry_seconds 4102444800";
const NEW_EXPIRES: &str = "hansom_certificate_expiry_seconds 4133980800";

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/tls").join(name)
}

/// Opens a connection with a full handshake.
async fn connect(to: SocketAddr) -> TlsStream<TcpStream> {
    let client = connectors::tls::client(Some(&fixture("ca.pem"))).unwrap();
    let stream = TcpStream::connect(to).await.unwrap();
    TlsConnector::from(client).connect(to.ip().into(), stream).await.unwrap()
}

/// A cluster of one node with TLS.
struct TlsCluster {
    cluster: Cluster,
    client: reqwest::Client,
    files: TempDir,
}

impl TlsCluster {
    async fn start(turn: ClusterPermit, more: &[&str]) -> Self {
        let files = tempfile::tempdir().unwrap();
        let cert = format!("--tls-cert={}/cert", files.path().display());
        let key = format!("--tls-key={}/key", files.path().display());
        let cluster =
            Cluster::prepare(turn, 1, &[&[&*cert, &*key], more].concat(), HeaderMap::new());
        let authority = connectors::http_client::authorities(&fixture("ca.pem")).unwrap().remove(0);
        let client = reqwest::Client::builder().no_proxy().tls_certs_only([authority]);
        let mut node = Self { cluster, client: client.build().unwrap(), files };
        node.install("old.pem", "old.key");
        node.cluster.spawn(1);
        node.wait_for_text("/readyz", r#""ready":true"#).await;
        node
    }

    fn install(&self, cert: &str, key: &str) {
        std::fs::copy(fixture(cert), self.files.path().join("cert")).unwrap();
        std::fs::copy(fixture(key), self.files.path().join("key")).unwrap();
    }

    fn url(&self) -> String {
        format!("https://{}", self.cluster.http(1))
    }

    /// Waits until the response at a path contains a text.
    async fn wait_for_text(&self, path: &str, text: &str) {
        eventually(&format!("{path} has {text}"), async || {
            let response = self.client.get(format!("{}{path}", self.url())).send().await.ok()?;
            response.text().await.ok()?.contains(text).then_some(())
        })
        .await;
    }

    /// Checks that all three ports present a certificate.
    async fn assert_certificate(&self, cert: &str) {
        let expected = CertificateDer::from_pem_file(fixture(cert)).unwrap();
        for port in [self.cluster.http(1), self.cluster.sos(1), self.cluster.edge(1)] {
            let stream = connect(port).await;
            assert_eq!(stream.get_ref().1.peer_certificates().unwrap()[0], expected, "{port}");
        }
    }

    /// Runs a command that must succeed against the node. Returns its output.
    async fn command(&self, arguments: &str) -> String {
        let mut command = hansom();
        command.args(arguments.split(' ')).args(["--node", &self.url()]);
        command.arg("--ca-file").arg(fixture("ca.pem"));
        let (status, out, stderr) = run(command).await;
        assert_eq!(status, 0, "{arguments}: {out}{stderr}");
        out
    }
}

impl Drop for TlsCluster {
    /// The last check of a cluster would call the node without TLS.
    fn drop(&mut self) {
        self.cluster.kill(1);
    }
}

#[tokio::test]
async fn a_certificate_changes_while_a_websocket_stays_open() {
    let node = TlsCluster::start(ClusterPermit::acquire(), &[]).await;
    let registered = node.client.post(format!("{}/v1/drivers", node.url()));
    let dee = json!({ "name": "dee", "vehicle": { "type": "SEDAN" }, "kyc_verified": true });
    let driver: Value = registered.json(&dee).send().await.unwrap().json().await.unwrap();
    let driver = driver["driver_id"].as_str().unwrap_or_else(|| panic!("{driver}"));
    let http = node.cluster.http(1);
    let path = format!("wss://{http}/v1/drivers/{driver}/stream");
    let (mut socket, _) = client_async(path, connect(http).await).await.unwrap();
    let mut responds = async |word: &'static str| {
        socket.send(Message::Ping(word.into())).await.unwrap();
        while timeout(WAIT_TIMEOUT, socket.next()).await.unwrap().unwrap().unwrap()
            != Message::Pong(word.into())
        {}
    };
    node.assert_certificate("old.pem").await;
    node.wait_for_text("/metrics", OLD_EXPIRES).await;
    responds("with the old one").await;

    node.install("new.pem", "old.key");
    node.wait_for_text("/metrics", "hansom_reload_failed 1").await;
    node.assert_certificate("old.pem").await;
    responds("with a key that does not fit").await;

    // Without a signal, as in Kubernetes.
    node.install("new.pem", "new.key");
    node.wait_for_text("/metrics", NEW_EXPIRES).await;
    node.wait_for_text("/metrics", "hansom_reload_failed 0").await;
    node.assert_certificate("new.pem").await;
    responds("with the new one").await;

    node.install("old.pem", "old.key");
    node.cluster.send_sighup(1);
    node.wait_for_text("/metrics", OLD_EXPIRES).await;
    responds("after a signal").await;
}

#[tokio::test]
async fn commands_and_gateways_use_tls_while_a_silent_client_is_dropped() {
    let node = TlsCluster::start(ClusterPermit::acquire(), &[]).await;
    let mut silent = TcpStream::connect(node.cluster.http(1)).await.unwrap();
    assert!(node.command("ring").await.contains("(ready)"));
    node.command("sos raise --at 40.758,-73.9855 --name ada --once").await;
    let mut gateway = EdgeClient::over(connect(node.cluster.edge(1)).await, None).await.unwrap();
    assert_eq!(gateway.welcome().node, proto::NodeId(1));
    assert_eq!(gateway.pings(&[]).await.unwrap().applied, 0);
    for (url, hint) in [(node.url(), "--ca-file"), (node.cluster.http(1).to_string(), "https://")] {
        let mut command = hansom();
        command.args(["ring", "--node", &url]);
        let (status, _, stderr) = run(command).await;
        assert!(status == 1 && stderr.contains(hint), "{url}: {stderr}");
    }
    // Without TLS, it could stay for 75 s.
    assert_eq!(timeout(WAIT_TIMEOUT, silent.read(&mut [0; 64])).await.unwrap().unwrap(), 0);
}

#[tokio::test]
async fn a_certificate_that_cannot_be_used_is_refused_with_status_2() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    for (cert, key, says) in [
        ("new.pem", "old.key", "does not fit the key"),
        ("old.key", "old.key", "is not a usable certificate"),
        ("old.pem", "missing.key", "missing.key is not a usable private key"),
    ] {
        let mut command = hansom();
        command.args(["node", "--single", "--data-dir"]).arg(&data);
        command.arg("--tls-cert").arg(fixture(cert)).arg("--tls-key").arg(fixture(key));
        let (status, _, stderr) = run(command).await;
        assert!(status == 2 && stderr.contains(says) && !data.exists(), "{status}: {stderr}");
    }
}

#[tokio::test]
async fn a_region_learns_over_tls_that_another_one_has_taken_its_city() {
    let issuer = crate::support::tokens::Issuer::new();
    let seal = format!("--seal-keys={}", issuer.keys().display());
    let trust = format!("--ca-file={}", fixture("ca.pem").display());
    let one = TlsCluster::start(ClusterPermit::acquire(), &["--region=1", &seal, &trust]).await;
    let two = TlsCluster::start(ClusterPermit::shared(), &["--region=2", &seal, &trust]).await;
    let regions = json!({
        "regions": { "1": { "nodes": [one.url()] }, "2": { "nodes": [two.url()] } },
        "cities": { "1": [1, 2] },
    });
    let file = one.files.path().join("regions.json");
    std::fs::write(&file, regions.to_string()).unwrap();
    for region in [&one, &two] {
        region.command(&format!("region set {}", file.display())).await;
    }
    two.command("region take 1").await;
    one.wait_for_text("/v1/regions", r#""region":2"#).await;
}

#[tokio::test]
async fn commands_reach_a_node_without_tls_from_a_machine_without_authorities() {
    let cluster = Cluster::start(1, &[]).await;
    let empty = tempfile::tempdir().unwrap();
    for arguments in ["ring", "client quote --rider bo --from 41.15,-8.61 --to 41.16,-8.63"] {
        let mut command = hansom();
        command.args(arguments.split(' ')).arg(format!("--node=http://{}", cluster.http(1)));
        command.env("SSL_CERT_FILE", "/dev/null").env("SSL_CERT_DIR", empty.path());
        let (status, out, stderr) = run(command).await;
        assert_eq!(status, 0, "{arguments}: {out}{stderr}");
    }
}
