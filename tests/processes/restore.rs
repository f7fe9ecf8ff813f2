//! Backups of real nodes under load, to a folder and to an S3 server; restores; erasure; and
//! storage keys.

use crate::support::commands::run;
use crate::support::emulator::{Emulator, reconcile};
use crate::support::events::Reader;
use crate::support::files::files;
use crate::support::load::Load;
use crate::support::nodes::{Cluster, hansom, table_from};
use crate::support::people::Caller;
use crate::support::skip;
use serde_json::{Value, json};
use sim_processes::nodes::process::KillOnDrop;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use tempfile::TempDir;
use testkit::{SQUARE, booking_body, eventually, free_address};

const NAME: &str = "Zacharias Marked";

/// The operator's files, and the S3 server if this machine has one.
struct BackupFixture {
    folder: TempDir,
    s3: Option<(KillOnDrop, String)>,
}

impl BackupFixture {
    fn new(keys: &[u8]) -> Self {
        let fixture = Self { folder: tempfile::tempdir().unwrap(), s3: None };
        fixture.write_keys(keys);
        fixture
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// Writes the storage keys. Each consists of one repeated letter.
    fn write_keys(&self, letters: &[u8]) {
        let key = |letter: &u8| {
            let letter = char::from(*letter).to_string();
            json!({ "kty": "oct", "kid": letter, "k": letter.repeat(44) })
        };
        let keys: Vec<Value> = letters.iter().map(key).collect();
        fs::write(self.path("keys.draft"), json!({ "keys": keys }).to_string()).unwrap();
        fs::rename(self.path("keys.draft"), self.path("keys.json")).unwrap();
    }

    fn flag(&self) -> String {
        format!("--storage-keys={}", self.path("keys.json"))
    }

    /// Starts SeaweedFS with a bucket. Returns the URL for backups.
    async fn start_s3(&mut self) -> Option<String> {
        if !skip::has("weed", skip::SEAWEEDFS) {
            return None;
        }
        fs::create_dir(self.path("s3")).unwrap();
        let mut command = Command::new("weed");
        command.args([
            "server",
            "-s3",
            "-ip=127.0.0.1",
            "-master.volumeSizeLimitMB=16",
            "-s3.port.iceberg=0",
        ]);
        command.arg(format!("-dir={}", self.path("s3"))).current_dir(self.folder.path());
        let s3 = free_address();
        command.arg(format!("-s3.port={}", s3.port()));
        for port in "master.port volume.port filer.port master.port.grpc volume.port.grpc filer.port.grpc s3.port.grpc".split(' ') {
            command.arg(format!("-{port}={}", free_address().port()));
        }
        command.env("AWS_ACCESS_KEY_ID", "test").env("AWS_SECRET_ACCESS_KEY", "secret");
        let server = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        self.s3 = Some((KillOnDrop(server), format!("http://{s3}")));
        let bucket = [
            "--fail",
            "--noproxy",
            "*",
            "--aws-sigv4",
            "aws:amz:us-east-1:s3",
            "-u",
            "test:secret",
            "-X",
            "PUT",
        ];
        let empty = "x-amz-content-sha256: UNSIGNED-PAYLOAD";
        eventually("the S3 server has a bucket", async || {
            let mut curl = Command::new("curl");
            curl.args(bucket).args(["-H", empty, &format!("http://{s3}/backups")]);
            (run(curl).await.0 == 0).then_some(())
        })
        .await;
        Some("s3://backups/city".to_owned())
    }

    /// Runs a command. Returns its status and all its output.
    async fn hansom(&self, words: &[&str]) -> (i32, String) {
        let mut command = hansom();
        command.args(words).env("HANSOM_STORAGE_KEYS", self.path("keys.json"));
        if let Some((_, endpoint)) = &self.s3 {
            command.env("AWS_ACCESS_KEY_ID", "test").env("AWS_SECRET_ACCESS_KEY", "secret");
            command
                .env("AWS_ENDPOINT", endpoint)
                .env("AWS_ALLOW_HTTP", "true")
                .env("no_proxy", "127.0.0.1");
        }
        let (status, out, stderr) = run(command).await;
        (status, format!("{out}{stderr}"))
    }

    async fn run_ok(&self, words: &[&str]) -> String {
        let (status, printed) = self.hansom(words).await;
        assert_eq!(status, 0, "{words:?}: {printed}");
        printed
    }

    async fn at(&self, cluster: &Cluster, words: &[&str]) -> String {
        self.run_ok(
            &[words, &["--node", &format!("http://{}", cluster.http(cluster.any()))]].concat(),
        )
        .await
    }

    /// Loses all disks, and restores a backup on the first node.
    async fn restore(&self, cluster: &mut Cluster, words: &[&str]) -> String {
        for node in cluster.running() {
            cluster.kill(node);
            cluster.wipe(node);
        }
        let dir = cluster.data(1).display().to_string();
        let printed =
            self.run_ok(&[&["backup", "restore", "--data-dir", &dir], words].concat()).await;
        cluster.restart(1).await;
        printed
    }
}

/// Returns true if a file in a folder or below it has a text.
pub(crate) fn contains(folder: &Path, text: &str) -> bool {
    let has = |content: Vec<u8>| String::from_utf8_lossy(&content).contains(text);
    files(folder).iter().any(|file| fs::read(file).is_ok_and(has))
}

#[tokio::test]
async fn backups_taken_under_load_restore_from_a_folder_and_s3_without_double_charges() {
    let emulator = Emulator::start(&[]).await;
    let mut fixture = BackupFixture::new(b"A");
    let (folder, keys) = (fixture.path("backups"), fixture.flag());
    let mut cluster =
        Cluster::start(3, &["--partitions=4", &keys, &table_from("payments", emulator.file())])
            .await;
    let s3 = fixture.start_s3().await;
    cluster.enable_card_payments().await;
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    let rider = cluster.rider_at(2, "ada").await;
    emulator.save_card(&cluster, &rider, "pm_card_visa").await;
    cluster.book(&rider, SQUARE).await;
    let trip = cluster.accept(&driver).await;
    cluster.step(&driver, &trip, &["start"]).await;
    let incident = format!("/v1/sos/{}", proto::IncidentId::from_raw(1));
    let tap = json!({ "entries": [{ "n": 0, "at_ms": 1_700_000_000_000_u64, "raised": { "lat": 40.7, "lng": -73.9 } }] });
    cluster.post(&incident, Caller::Nobody, &tap).await;
    // The riders of the background load have no cards, so allow cash.
    cluster.set_policy(json!({ "payment_methods": ["CASH", "CARD"] })).await;
    let load = Load::during(&mut cluster, async |cluster, load| {
        for url in [&folder].into_iter().chain(&s3) {
            load.wait_for_progress(20).await;
            fixture.at(cluster, &["backup", "create", url]).await;
        }
    });
    let load = load.await;
    for url in [&folder].into_iter().chain(&s3) {
        fixture.at(&cluster, &["backup", "create", url]).await;
        assert!(fixture.run_ok(&["backup", "verify", url]).await.contains("no damage"));
        assert_eq!(fixture.run_ok(&["backup", "list", url]).await.matches(" hansom").count(), 2);
    }
    eventually("the nodes know of the backup", async || {
        (cluster.metric(3, "hansom_last_backup_timestamp_seconds").await > 0).then_some(())
    })
    .await;

    // The end of this trip will be lost with the disks, but the payment provider and the event
    // consumer will remember it.
    let payment = format!("/v1/payments/{}", trip.replace("trp_", "pay_"));
    cluster.step(&driver, &trip, &["end"]).await;
    cluster.wait_for_field(&payment, "status", "PAID").await;
    let mut consumer = Reader::new();
    consumer.read(&cluster).await;
    for url in [&folder].into_iter().chain(&s3) {
        let printed = fixture.restore(&mut cluster, &[url]).await;
        assert!(printed.contains(&trip), "{printed}");
        load.is_kept(&cluster).await;
        cluster.get(1, &incident).await.expect(200);
    }

    // A restore switches payments off, so the node must find the first charge without repeating its
    // request.
    assert_eq!(cluster.get(1, "/v1/documents/off.payments").await.expect(200).json["body"], true);
    consumer.events.clear();
    cluster.step(&driver, &trip, &["end"]).await;
    cluster.wait_for_field(&payment, "status", "PAID").await;
    let (_, printed) = reconcile(&cluster, &emulator).await;
    assert!(printed.contains("charges: 1,"), "{printed}");
    consumer.read(&cluster).await;
    assert!(consumer.events.iter().any(|event| event["event_type"] == "trip.completed"));
    fixture.at(&cluster, &["on", "payments"]).await;
    cluster.start_as_new(2).await;
    cluster.start_as_new(3).await;
    cluster.wait_until_balanced().await;
    fixture.at(&cluster, &["backup", "create", s3.as_ref().unwrap_or(&folder)]).await;
    cluster.kill(1);
    load.is_kept(&cluster).await;
}

#[tokio::test]
async fn an_erased_rider_is_not_in_the_restore_of_an_older_backup_and_no_file_has_a_name() {
    let fixture = BackupFixture::new(b"A");
    let folder = fixture.path("backups");
    let mut cluster = Cluster::start(1, &["--partitions=4", &fixture.flag()]).await;
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    let rider = cluster.post("/v1/riders", Caller::Nobody, &json!({ "name": NAME })).await;
    let rider = rider.expect(201).text("rider_id");
    let mut body = booking_body(SQUARE);
    body["pickup"]["address"] = format!("{NAME} Street").into();
    let booking = cluster
        .post("/v1/bookings", Caller::Rider(&rider), &body)
        .await
        .expect(201)
        .text("booking_id");
    let trip = cluster.accept(&driver).await;
    let older = fixture.at(&cluster, &["backup", "create", &folder]).await;
    let older = older.split(':').next().unwrap();
    let refused = cluster.request(1, &format!("DELETE /v1/riders/{rider}")).send().await;
    assert!(refused.status == 409 && refused.text.contains(&booking), "{}", refused.text);
    cluster.step(&driver, &trip, &["start", "end"]).await;
    cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "current_trip_id", Value::Null).await;
    let note = json!({ "text": "Left a bag" });
    cluster
        .request(1, &format!("POST /v1/riders/{rider}/notes"))
        .json(&note)
        .send()
        .await
        .expect(201);
    let ban = json!({ "for_s": 600, "reason": "rude" });
    cluster.request(1, &format!("PUT /v1/riders/{rider}/ban")).json(&ban).send().await.expect(200);
    let export: Value =
        serde_json::from_str(&fixture.at(&cluster, &["person", "export", &rider]).await).unwrap();
    assert_eq!(
        (&export["record"]["name"], &export["rides"][0]["receipt"]["trip_id"]),
        (&json!(NAME), &json!(trip))
    );
    assert_eq!(export["ban_reason"], "rude");
    assert_eq!(export["notes"][0]["text"], "Left a bag");
    assert_eq!(export["rides"][0]["receipt"]["driver_minor"], Value::Null, "the rider's view");
    cluster.request(1, &format!("DELETE /v1/riders/{rider}/ban")).send().await.expect(200);
    assert!(!contains(&cluster.data(1), NAME) && !contains(Path::new(&folder), NAME));

    assert!(fixture.at(&cluster, &["person", "erase", &rider]).await.contains(NAME));
    eventually("the ride has ended in its partition", async || {
        let erased = cluster.request(1, &format!("DELETE /v1/riders/{rider}")).send().await;
        (erased.status == 200).then_some(())
    })
    .await;
    assert!(
        fixture.at(&cluster, &["person", "erase", &rider, "--yes"]).await.contains("Other regions")
    );
    let mut consumer = Reader::new();
    consumer.read(&cluster).await;
    // The driver's own event stays, because it says nothing about the rider.
    consumer.events.retain(|event| event["event_type"] != "driver.duty_changed");
    assert_eq!(consumer.events.len(), 1, "{:?}", consumer.events);
    assert_eq!(consumer.events[0]["rider_id"], rider);
    fixture.at(&cluster, &["backup", "create", &folder]).await;

    let printed = fixture.restore(&mut cluster, &[&folder, "--backup", older]).await;
    assert!(printed.contains("1 people who were erased later"), "{printed}");
    cluster.get(1, &format!("/v1/riders/{rider}")).await.problem(404, "RIDER_NOT_FOUND");
    assert!(!cluster.get(1, &format!("/v1/trips/{trip}")).await.text.contains(NAME));
    cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "current_trip_id", Value::Null).await;
}

#[tokio::test]
async fn an_erased_passenger_is_not_in_the_restore_of_an_older_backup() {
    let fixture = BackupFixture::new(b"A");
    let folder = fixture.path("backups");
    let mut cluster = Cluster::start(1, &["--partitions=4", &fixture.flag()]).await;
    let office = cluster.at(1);
    let hotel = office.rider("hotel").await;
    let mut bookings = Vec::new();
    for (name, phone) in [(NAME, "+14105550142"), ("Bob Marsh", "+14105550143")] {
        let mut body = booking_body(SQUARE);
        body["passenger"] = json!({ "name": name, "phone": phone });
        let booking = format!("/v1/bookings/{}", office.book_with(&hotel, &body).await);
        office.post(&format!("{booking}/cancel"), &json!({})).await.ok();
        bookings.push(booking);
    }
    let older = fixture.at(&cluster, &["backup", "create", &folder]).await;
    let older = older.split(':').next().unwrap();
    office.post("/v1/passengers/erase", &json!({ "phone": "+14105550142" })).await.ok();
    fixture.at(&cluster, &["backup", "create", &folder]).await;

    fixture.restore(&mut cluster, &[&folder, "--backup", older]).await;
    assert!(!cluster.get(1, &bookings[0]).await.expect(200).text.contains(NAME));
    assert!(cluster.get(1, &bookings[1]).await.expect(200).text.contains("Bob Marsh"));
}

#[tokio::test]
async fn bad_backups_and_bad_places_are_refused_by_name() {
    let fixture = BackupFixture::new(b"A");
    let (folder, dir) = (fixture.path("backups"), fixture.path("restored"));
    let mut cluster = Cluster::start(1, &[&fixture.flag()]).await;
    fixture.at(&cluster, &["backup", "create", &folder]).await;
    let restore = ["backup", "restore", &folder, "--data-dir", &dir];
    let refuses = async |words: &[&str], status, says: &str| {
        let (found, printed) = fixture.hansom(words).await;
        assert!(found == status && printed.contains(says), "{words:?}: {found}: {printed}");
    };
    refuses(&["backup", "restore", &folder, "--data-dir", &folder], 2, "is not empty").await;
    fixture.write_keys(b"E");
    refuses(&restore, 2, "is encrypted with the storage key").await;
    cluster.kill(1);
    cluster.spawn(1);
    let (status, log) = cluster.wait_for_exit(1).await;
    assert!(status == 2 && log.contains("which is missing"), "{log}");
    fixture.write_keys(b"A");
    let manifest = files(&Path::new(&folder).join("manifests")).pop().unwrap();
    let text = fs::read_to_string(&manifest).unwrap();
    fs::write(&manifest, text.replace("\"format\": 6", "\"format\": 5")).unwrap();
    refuses(&restore, 2, "from a build before release 0.1.0").await;
    fs::write(&manifest, text.replace("\"format\": 6", "\"format\": 7")).unwrap();
    refuses(&restore, 2, "needs release").await;
    assert!(!Path::new(&dir).exists());
    fs::write(&manifest, text.replacen("\"states/", "\"states/forged.clear\", \"states/", 1))
        .unwrap();
    refuses(&restore, 2, "could be forged").await;
    fs::write(&manifest, &text).unwrap();
    let name = manifest.file_stem().unwrap().to_str().unwrap();
    let (newer, other) = (manifest.with_file_name("9999.json"), fixture.path("other"));
    fs::write(&newer, "{").unwrap();
    let older = ["backup", "restore", &folder, "--data-dir", &other, "--backup", name];
    refuses(&older, 1, "--ignore-newer").await;
    fixture.run_ok(&[&older[..], &["--ignore-newer"]].concat()).await;
    assert!(fixture.run_ok(&["backup", "list", &folder]).await.contains("unreadable"));
    fs::remove_file(newer).unwrap();

    let object = files(&Path::new(&folder).join("states")).into_iter().max().unwrap();
    let name = object.display().to_string();
    fs::write(&object, [&fs::read(&object).unwrap()[..], b"!"].concat()).unwrap();
    refuses(&["backup", "verify", &folder], 1, &format!("{name} is damaged")).await;
    fs::remove_file(&object).unwrap();
    refuses(&restore, 1, &format!("{name} is missing")).await;
    cluster.wipe(1);
    fs::rename(&dir, cluster.data(1)).unwrap();
    cluster.spawn(1);
    assert_eq!(
        cluster.wait_for_exit(1).await.0,
        2,
        "what a failed restore leaves cannot be started"
    );

    cluster.wipe(1);
    cluster.restart(1).await;
    let node = format!("http://{}", cluster.http(1));
    refuses(&["backup", "create", &folder, "--node", &node], 2, "is of the cluster").await;
    let short = json!({ "version": 0, "body": { "rides_days": 30 } });
    let refused = cluster.request(1, "PUT /v1/documents/retention").json(&short).send().await;
    assert!(refused.status == 400 && refused.text.contains("130 to 3660"), "{}", refused.text);
    cluster.get(1, "/v1/events?wait_s=0&after=evt_1_999999_0").await.problem(400, "BAD_REQUEST");
}

#[tokio::test]
async fn the_storage_key_changes_under_load() {
    let fixture = BackupFixture::new(b"A");
    let mut cluster = Cluster::start(3, &[&fixture.flag()]).await;
    let load = Load::during(&mut cluster, async |cluster, load| {
        load.wait_for_progress(30).await;
        fixture.write_keys(b"EA");
        for node in cluster.running() {
            cluster.send_sighup(node);
            eventually("the node has encrypted its rows again", async || {
                let has_read = cluster.read_log(node).contains("reloaded the configuration");
                (has_read && cluster.metric(node, "hansom_storage_keys_old").await == 0)
                    .then_some(())
            })
            .await;
        }
        load.wait_for_progress(10).await;
    });
    let load = load.await;
    fixture.write_keys(b"E");
    cluster.kill_and_restart_all().await;
    load.is_kept(&cluster).await;
}
