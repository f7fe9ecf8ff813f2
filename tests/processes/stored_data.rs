//! Shows that this build reads what every release has written. If the test fails, a change has made
//! existing data unreadable: mend the change, never the fixtures.
//!
//! | in `tests/fixtures/releases/VERSION` | contents |
//! |---|---|
//! | `data.tar.gz` | the data directories `1` to `3` of a cluster, and the folder `backup`. Node 1 and the backup are encrypted |
//! | `keys.json` | one key for storage, seals, tokens and the cluster |
//! | `expected.json` | the responses that this cluster gave, and its trip under way |
//! | `replayed.txt` | digests of the state and the events of each replica, after its whole log |
//!
//! Nodes run on the real clock, so the data is older in each run. It has the longest retention, ten
//! years, and [`write`] leaves out of the responses what depends on the date. To check new fixtures
//! for that, run this test under `faketime -m -f +5y` with `FAKETIME_DONT_FAKE_MONOTONIC=1`.
//!
//! This writes the folder of the current version, unless the changelog gives it a date:
//! `HANSOM_WRITE_RELEASE=1 cargo t --features slow-tests --test processes stored_data`
//!
//! # Not done
//!
//! The fixtures have no tenants, second region, cursors of sinks, surge tables or learned travel
//! times. Events and the responses to idempotency keys are in them, but expire after a day, so none
//! is requested. `proto/fixtures` has the bytes of all these. The fixtures have no archive database
//! either.

mod archive;
mod corrections;
mod replay;
mod write;

use crate::support::commands::run;
use crate::support::files::files;
use crate::support::nodes::{Cluster, hansom, set_clock_ahead};
use crate::support::people::Caller;
use crate::support::skip;
use crate::support::test_lock::ClusterPermit;
use proto::machine::Level;
use reqwest::header::{AUTHORIZATION, HeaderMap};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use testkit::{SQUARE, booking_body, until};

const RELEASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/releases");
const VERSION: &str = env!("CARGO_PKG_VERSION");
const DATA: &str = "data.tar.gz";
const KEYS: &str = "keys.json";
const EXPECTED: &str = "expected.json";
/// The member of staff who has signed in.
const STAFF: &str = "ann";
/// Maximum size that a release adds to the repository. A full segment and the log up to a snapshot
/// do not compress when they are encrypted, so node 1 and the backup alone take 1.8 MB.
const RELEASE_BYTES_MAX: u64 = 3_200_000;

/// What the data of a release contains, as clients see it.
#[derive(Default, Serialize, Deserialize)]
struct Expected {
    /// The trip under way, and its people.
    trip: String,
    rider: String,
    driver: String,
    /// The requests with which devices that have signed in renew their tokens.
    devices: Vec<Value>,
    /// The responses to GET requests, by path.
    responses: BTreeMap<String, Value>,
}

/// The data of one release.
struct Release {
    folder: PathBuf,
    /// How far the clocks of its nodes and commands are from today.
    days_ahead: i64,
}

impl Release {
    const fn today(folder: PathBuf) -> Self {
        Self { folder, days_ahead: 0 }
    }

    fn file(&self, name: &str) -> String {
        self.folder.join(name).display().to_string()
    }

    /// Runs `hansom` with the storage key. Returns its output.
    async fn hansom(&self, words: &[&str]) -> String {
        let mut command = hansom();
        command.args(words).env("HANSOM_STORAGE_KEYS", self.file(KEYS));
        set_clock_ahead(&mut command, self.days_ahead);
        let (status, out, stderr) = run(command).await;
        assert_eq!(status, 0, "{words:?}: {out}{stderr}");
        out.trim().to_owned()
    }

    async fn token(&self) -> String {
        // It must outlast the eight days that the test with an archive database skips.
        let keys = self.file(KEYS);
        self.hansom(&["token", "mint", "--role=operator", "--hours=220", "--keys", &keys]).await
    }

    /// Prepares nodes with the keys, for an operator's requests. Only node 1 encrypts its disk.
    async fn cluster(&self, nodes: u64, more: &[&str]) -> Cluster {
        let flag = |purpose| format!("--{purpose}-keys={}", self.file(KEYS));
        let keys = ["auth", "seal", "cluster"].map(flag);
        // One partition has all records, so that one snapshot covers them.
        let common = ["--partitions=1", "--token-hours-max=240"];
        let flags = [&keys.each_ref().map(String::as_str), &common[..], more].concat();

        let bearer = format!("Bearer {}", self.token().await).parse().unwrap();
        let headers = HeaderMap::from_iter([(AUTHORIZATION, bearer)]);
        let mut cluster =
            Cluster::prepare(ClusterPermit::shared(), nodes, &flags, headers).without_cluster_key();
        cluster.days_ahead = self.days_ahead;
        let seeds: Vec<String> = (1..=nodes).map(|node| cluster.peer(node).to_string()).collect();
        cluster.set_own_flags(1, &[&format!("--seeds={}", seeds.join(",")), &flag("storage")]);
        cluster
    }

    fn tar(&self, folder: &Path, words: &[&str]) {
        let mut tar = Command::new("tar");
        tar.arg("-C").arg(folder).args(["-zf", &self.file(DATA)]).args(words);
        assert!(tar.status().unwrap().success(), "{tar:?}");
    }

    fn expected(&self) -> Expected {
        serde_json::from_slice(&fs::read(self.file(EXPECTED)).unwrap()).unwrap()
    }

    /// Unpacks the data into a folder, and prepares three nodes on its directories.
    async fn unpack(&self, unpacked: &Path, flags: &[&str]) -> Cluster {
        self.tar(unpacked, &["-x", "--no-same-owner"]);
        let cluster = self.cluster(3, flags).await;
        for node in 1..=3 {
            fs::rename(unpacked.join(node.to_string()), cluster.data(node)).unwrap();
        }
        cluster
    }

    async fn start(&self, unpacked: &Path, flags: &[&str]) -> Cluster {
        let mut cluster = self.unpack(unpacked, flags).await;
        // A node that had set its directory aside as damaged would have another id here.
        cluster.bootstrap(3).await;
        cluster
    }

    async fn is_served(&self) {
        let mut expected = self.expected();
        let unpacked = tempfile::tempdir().unwrap();
        let cluster = self.start(unpacked.path(), &[]).await;
        assert_serves(&cluster, &expected).await;
        cluster.wait_for_equal_replicas().await;
        drop(cluster);

        if self.folder.ends_with("0.3.0") && skip::has("faketime", skip::FAKETIME) {
            let copy = tempfile::tempdir().unwrap();
            let then = Self { folder: self.folder.clone(), days_ahead: corrections::days_ahead() };
            let mut cluster = then.start(copy.path(), &[]).await;
            // These nodes report that they lack the card provider of the bill that gets settled.
            (1..=3).for_each(|node| cluster.allow_error_logs(node));
            corrections::assert_tax_follows(&cluster).await;
            cluster.wait_for_equal_replicas().await;
        }

        let mut cluster = self.cluster(1, &[]).await;
        let [backup, data] =
            [unpacked.path().join("backup"), cluster.data(1)].map(|it| it.display().to_string());
        self.hansom(&["backup", "verify", &backup]).await;
        self.hansom(&["backup", "restore", &backup, "--data-dir", &data]).await;
        cluster.restart(1).await;
        cluster.wait_for_level(Level::KNOWN).await;
        // A device of staff may have been removed after the backup, so a restored cluster refuses
        // them all.
        let of_staff = expected.devices.iter().position(|it| it["person"] == STAFF).unwrap();
        let of_staff = expected.devices.remove(of_staff);
        expected.responses.remove(&format!("/v1/logins/{STAFF}"));
        assert_serves(&cluster, &expected).await;
        cluster.post("/v1/tokens", Caller::Nobody, &of_staff).await.expect(401);
    }
}

/// Lists the values of `stored` that `given` lacks. Its objects may have more fields.
fn differences(given: &Value, stored: &Value, at: &str) -> Vec<String> {
    match (given, stored) {
        (Value::Object(given), Value::Object(stored)) => stored
            .iter()
            .flat_map(|(name, stored)| match given.get(name) {
                Some(given) => differences(given, stored, &format!("{at}.{name}")),
                None => vec![format!("{at} has lost `{name}`")],
            })
            .collect(),
        (Value::Array(given), Value::Array(stored)) if given.len() == stored.len() => (0..)
            .zip(given.iter().zip(stored))
            .flat_map(|(n, (given, stored))| differences(given, stored, &format!("{at}[{n}]")))
            .collect(),
        _ if given == stored => Vec::new(),
        _ => vec![format!("{at} is {given}, and was {stored}")],
    }
}

async fn assert_responses(cluster: &Cluster, responses: &BTreeMap<String, Value>) {
    let mut wrong = Vec::new();
    for (path, stored) in responses {
        wrong.extend(differences(&cluster.get(cluster.any(), path).await.json, stored, path));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Checks the responses, finishes the trip under way, and drives its rider once more.
async fn assert_serves(cluster: &Cluster, expected: &Expected) {
    let Expected { trip, rider, driver, devices, responses } = expected;
    assert_responses(cluster, responses).await;
    for device in devices {
        cluster.post("/v1/tokens", Caller::Nobody, device).await.expect(201);
    }

    cluster.step(driver, trip, &["end"]).await;
    let (cash, paid) = (format!("/v1/trips/{trip}/cash"), json!({ "paid": true }));
    cluster.post(&cash, Caller::Driver(driver), &paid).await.expect(200);
    cluster.wait_for_field(&format!("/v1/trips/{trip}"), "status", "COMPLETED").await;
    cluster.get(cluster.any(), &format!("/v1/trips/{trip}/receipt")).await.expect(200);
    cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "current_trip_id", Value::Null).await;
    cluster.wait_for_field(&format!("/v1/riders/{rider}"), "active_booking_id", Value::Null).await;

    // A new driver takes the next ride, because the identity check of the stored one expires.
    cluster.wait_until_balanced().await;
    let home = cluster.owner(rider).await;
    let eve = cluster.free_driver_at(home, "eve", SQUARE).await;
    let mut ride = booking_body(SQUARE);
    ride["payment_method"] = json!("CASH");
    cluster.post("/v1/bookings", Caller::Rider(rider), &ride).await.expect(201);
    let next = cluster.accept(&eve).await;
    cluster.step(&eve, &next, &["arrive", "start", "end"]).await;
}

#[tokio::test]
async fn the_directory_of_a_build_before_the_first_release_is_refused_and_left_untouched() {
    let mut cluster = Cluster::start(1, &[]).await;
    cluster.kill(1);
    let data = cluster.data(1);
    for identity in files(&data).iter().filter(|file| file.ends_with("identity")) {
        let line = fs::read_to_string(identity).unwrap();
        fs::write(identity, line.replace("format 12", "format 11")).unwrap();
    }
    let contents = || {
        BTreeMap::from_iter(
            files(&data).into_iter().map(|file| (file.clone(), fs::read(file).unwrap())),
        )
    };
    let before = contents();
    cluster.spawn(1);
    let (status, log) = cluster.wait_for_exit(1).await;
    assert!(status == 2 && log.contains("start the build that wrote it"), "{log}");
    assert!(contents() == before, "the node has changed its directory");
}

#[tokio::test]
async fn the_data_and_the_backup_of_every_release_are_served() {
    // The nodes first call the ports on which they last met, which another test could use now.
    let _permit = ClusterPermit::acquire_exclusive();
    let current = Release::today(Path::new(RELEASES).join(VERSION));
    if std::env::var_os("HANSOM_WRITE_RELEASE").is_some() {
        Box::pin(write::write(&current)).await;
        fs::write(current.file(replay::REPLAYED), replay::replay(&current)).unwrap();
    }
    assert!(
        current.folder.exists(),
        "{VERSION} has no fixtures; HANSOM_WRITE_RELEASE=1 writes them"
    );
    for folder in fs::read_dir(RELEASES).unwrap() {
        let folder = folder.unwrap().path();
        eprintln!("reading {}", folder.display());
        let bytes: u64 = files(&folder).iter().map(|file| file.metadata().unwrap().len()).sum();
        assert!(bytes <= RELEASE_BYTES_MAX, "the fixtures take {bytes} bytes");
        Box::pin(Release::today(folder).is_served()).await;
    }
}

#[tokio::test]
async fn a_cluster_that_skips_releases_names_its_missing_node_until_that_is_replaced() {
    let _permit = ClusterPermit::acquire_exclusive();
    let release = Release::today(Path::new(RELEASES).join("0.1.0"));
    let (expected, unpacked) = (release.expected(), tempfile::tempdir().unwrap());
    let mut cluster = release.unpack(unpacked.path(), &["--replace-after-ms=3000"]).await;
    (1..=2).for_each(|node| cluster.spawn(node));
    cluster.wait_until_converged().await;

    let node = cluster.at(1);
    for (what, body) in [
        ("POST /v1/riders", json!({ "name": "Eve" })),
        ("PUT /v1/documents/off.surge", json!({ "body": true })),
    ] {
        until("the refusal names only the missing node", async || {
            let problem = node.request(what).json(&body).send_once().await.json;
            problem["code"] == "NOT_READY"
                && problem["detail"].as_str().unwrap().contains("start n3 with this release")
        })
        .await;
    }
    let raised = testkit::place(SQUARE);
    let tap = json!({ "entries": [{ "n": 0, "at_ms": testkit::now_ms(), "raised": raised }] });
    node.as_rider(&expected.rider).post("/v1/sos/below-floor", &tap).await.expect(201);

    cluster.join().await;
    cluster.wait_for_level(Level::KNOWN).await;
    cluster.step(&expected.driver, &expected.trip, &["end"]).await;
}
