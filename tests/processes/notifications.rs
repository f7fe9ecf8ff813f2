//! Notifications: pushes, SMS and mails for people whose apps are closed. The services are fakes
//! that respond as the real ones do, except for the mail server.

use crate::support::events::wait_for_sink_cursors;
use crate::support::nodes::{Cluster, PHONE, table_from};
use axum::extract::Request;
use axum::http::StatusCode;
use parking_lot::Mutex;
use proto::IncidentId;
use reqwest::Url;
use serde_json::{Value, json};
use sim_processes::nodes::process::KillOnDrop;
use std::collections::BTreeSet;
use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tempfile::{NamedTempFile, TempDir};
use testkit::{SQUARE, eventually, free_address};
use tokio::net::TcpListener;

/// A key as Apple issues them, for tests only.
const APPLE_KEY: &str = "-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg26UDmY89HnBBrjxv
reHlx9L+DIIs+CTzxJrsViAy086hRANCAAQlJKVEFGNfJB0bQjVpJAenfxp+oGj7
1eSjv3i5ynlLF9ISQblIxqfjUNSCeifXNI7zH8k+xwFNiPOtE0DPX/0g
-----END PRIVATE KEY-----
";
/// The account that the unit tests of the push services have.
const GOOGLE_ACCOUNT: &str =
    include_str!("../../connectors/src/notifications/tests/service-account.json");
/// The token of an app that was removed from its phone.
const UNREGISTERED_TOKEN: &str = "dead-token";
/// A device for which Apple refuses our key.
const REFUSED_TOKEN: &str = "0403";
/// A caller who once replied STOP.
const UNSUBSCRIBED_PHONE: &str = "+49305550199";

/// A notification that a service has taken.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Delivered {
    to: String,
    /// The kind of notification, with the offer or booking that it is about. For an SMS, its text.
    what: String,
}

/// Apple, Google and Twilio in one service.
#[derive(Clone)]
struct Services {
    at: SocketAddr,
    journal: Arc<Mutex<Vec<Delivered>>>,
    /// While true, no notification gets a response.
    hangs: Arc<AtomicBool>,
}

impl Services {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = listener.local_addr().unwrap();
        let services = Self { at, journal: Arc::default(), hangs: Arc::default() };
        let serving = services.clone();
        let router = axum::Router::new()
            .fallback(async move |request: Request| serving.serve(request).await);
        tokio::spawn(async move { axum::serve(listener, router).await });
        services
    }

    async fn serve(&self, request: Request) -> (StatusCode, String) {
        let (parts, body) = request.into_parts();
        let body = axum::body::to_bytes(body, 1 << 16).await.unwrap();
        let path = parts.uri.path();
        if path == "/token" {
            let token = json!({ "access_token": "ya29", "expires_in": 3_599 });
            return (StatusCode::OK, token.to_string());
        }
        if self.hangs.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
        let json: Value = serde_json::from_slice(&body).unwrap_or_default();
        let (to, data) = if let Some(token) = path.strip_prefix("/3/device/") {
            (token.to_owned(), &json)
        } else if path.ends_with("/messages:send") {
            let message = &json["message"];
            (message["token"].as_str().unwrap().to_owned(), &message["data"])
        } else {
            let form = format!("http://form/?{}", str::from_utf8(&body).unwrap());
            let form = Url::parse(&form).unwrap();
            let field = |wanted: &str| {
                let mut pairs = form.query_pairs();
                pairs.find(|(name, _)| name == wanted).unwrap().1.into_owned()
            };
            if field("To") == UNSUBSCRIBED_PHONE {
                return (StatusCode::BAD_REQUEST, json!({ "code": 21_610 }).to_string());
            }
            self.take(field("To"), field("Body"));
            return (StatusCode::CREATED, "{}".to_owned());
        };
        if to == UNREGISTERED_TOKEN {
            let error = json!({ "details": [{ "errorCode": "UNREGISTERED" }] });
            return (StatusCode::NOT_FOUND, json!({ "error": error }).to_string());
        }
        if to == REFUSED_TOKEN {
            return (
                StatusCode::FORBIDDEN,
                json!({ "reason": "InvalidProviderToken" }).to_string(),
            );
        }
        let ids = ["offer_id", "booking_id", "incident_id"];
        let about = ids.into_iter().find_map(|name| data[name].as_str()).unwrap();
        self.take(to, format!("{} {about}", data["notice"].as_str().unwrap()));
        (StatusCode::OK, "{}".to_owned())
    }

    fn take(&self, to: String, what: String) {
        self.journal.lock().push(Delivered { to, what });
    }

    /// Returns what the services have taken so far, in order of the recipients.
    fn deliveries(&self) -> Vec<Delivered> {
        let mut taken = self.journal.lock().clone();
        taken.sort();
        taken
    }
}

/// A real mail server, which stores each mail as a file.
struct MailServer {
    child: KillOnDrop,
    python: &'static str,
    at: SocketAddr,
    directory: TempDir,
}

impl MailServer {
    /// Starts a mail server. `None` if this machine has none.
    async fn start() -> Option<Self> {
        let has_server = |python: &&str| {
            let mut look = Command::new(python);
            look.args(["-c", "import aiosmtpd"]).stdout(Stdio::null()).stderr(Stdio::null());
            look.status().is_ok_and(|status| status.success())
        };
        // Debian's package belongs to Debian's Python, which need not come first in PATH.
        let python = ["/usr/bin/python3", "python3"].into_iter().find(has_server);
        let Some(python) = python else {
            crate::support::skip::skip(crate::support::skip::MAIL_SERVER);
            return None;
        };
        let at = free_address();
        let directory = tempfile::tempdir().unwrap();
        let child = Self::spawn(python, at, &directory);
        let server = Self { child, python, at, directory };
        server.wait_listening().await;
        Some(server)
    }

    fn spawn(python: &str, at: SocketAddr, directory: &TempDir) -> KillOnDrop {
        let mut command = Command::new(python);
        command.args(["-m", "aiosmtpd", "-n", "-l", &at.to_string()]);
        command.args(["-c", "aiosmtpd.handlers.Mailbox"]).arg(directory.path().join("mails"));
        KillOnDrop(command.stderr(Stdio::null()).spawn().unwrap())
    }

    async fn wait_listening(&self) {
        eventually("the mail server listens", async || TcpStream::connect(self.at).ok()).await;
    }

    fn stop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Starts the server again. It still has its mails.
    async fn restart(&mut self) {
        self.child = Self::spawn(self.python, self.at, &self.directory);
        self.wait_listening().await;
    }

    /// Returns the mails that contain these words.
    fn mails(&self, words: &str) -> Vec<String> {
        let files = fs::read_dir(self.directory.path().join("mails/new"));
        let mails = files.into_iter().flatten();
        let mails = mails.filter_map(|file| fs::read_to_string(file.ok()?.path()).ok());
        mails.filter(|mail| mail.contains(words)).collect()
    }

    /// Waits for a mail that contains these words.
    async fn mail(&self, words: &str) -> String {
        let what = format!("a mail with \"{words}\"");
        eventually(&what, async || self.mails(words).pop()).await
    }
}

/// Writes the table `channels`.
fn settings(services: &Services, mails: Option<&MailServer>) -> NamedTempFile {
    let url = format!("http://{}", services.at);
    let mut account: Value = serde_json::from_str(GOOGLE_ACCOUNT).unwrap();
    account["token_uri"] = format!("{url}/token").into();
    let mut all = json!({
        "apns": { "team_id": "TEAM", "key_id": "KEY", "private_key": APPLE_KEY, "url": url },
        "fcm": { "service_account": account, "url": url },
        "sms": { "account": "AC1", "auth_token": "secret", "from": "+15550100", "url": url },
    });
    let [public_key, private_key] = connectors::notifications::new_vapid_keys().unwrap();
    all["web_push"] = json!({ "contact": "mailto:ops@example.com", "public_key": public_key, "private_key": private_key });
    if let Some(mails) = mails {
        let url = format!("smtp://{}", mails.at);
        all["mail"] = json!({ "url": url, "from": "Rides <rides@example.com>" });
    }
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, all.to_string()).unwrap();
    file
}

#[tokio::test]
async fn people_without_a_connection_follow_the_ride_and_a_dead_service_delays_none() {
    let services = Services::start().await;
    let mails = MailServer::start().await;
    let file = settings(&services, mails.as_ref());
    let flags = [&table_from("channels", file.path()), "--partitions=3"];
    let cluster = Cluster::start(3, &flags).await;
    if mails.is_some() {
        wait_for_sink_cursors(&cluster, "mail").await;
    }
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    let rider = cluster.rider_at(2, "ada").await;
    let set = async |what: String, body: Value| {
        cluster.request(cluster.any(), &what).json(&body).send().await.expect(200).json
    };
    let apple = json!({ "kind": "apns", "token": "ab01", "app": "com.example.drivers" });
    set(format!("PUT /v1/drivers/{driver}/devices/phone"), apple).await;
    let google = |token: &str| json!({ "kind": "fcm", "token": token });
    set(format!("PUT /v1/riders/{rider}/devices/old"), google(UNREGISTERED_TOKEN)).await;
    set(format!("PUT /v1/riders/{rider}/devices/new"), google("live")).await;
    set(format!("PATCH /v1/riders/{rider}"), json!({ "phone": PHONE })).await;
    let mail = json!({ "mail": "ada@example.com" });
    set(format!("PUT /v1/riders/{rider}/contact"), mail).await;

    // Each node gets the same requests, as from a phone that receives no response.
    let booking = cluster.book(&rider, SQUARE).await;
    let offer = cluster.wait_for_offer(&driver).await["offer_id"].as_str().unwrap().to_owned();
    let mut trip = String::new();
    for node in 1..=3 {
        let accept = cluster.request(node, "POST /v1/trips/accept").driver(&driver).key("yes");
        let accepted = accept.json(&json!({ "offer_id": offer })).send().await.expect(201);
        trip = accepted.text("trip_id");
    }
    for step in ["start", "end"] {
        for node in 1..=3 {
            let what = format!("POST /v1/trips/{trip}/{step}");
            let step = cluster.request(node, &what).driver(&driver).key(step).json(&json!({}));
            step.send().await.expect(200);
        }
    }
    let expected: BTreeSet<(&str, String)> = BTreeSet::from([
        ("ab01", format!("offer {offer}")),
        ("live", format!("assigned {booking}")),
        ("live", format!("started {booking}")),
        ("live", format!("completed {booking}")),
    ]);
    let sms = |taken: &Delivered| taken.to == "+49305550142" && taken.what.starts_with("dee ");
    eventually("the services have taken all notifications", async || {
        (services.deliveries().len() > expected.len()).then_some(())
    })
    .await;
    let taken = services.deliveries();
    let pushes = taken.iter().filter(|taken| !sms(taken));
    let pushes: Vec<_> = pushes.map(|taken| (taken.to.as_str(), taken.what.clone())).collect();
    assert_eq!(pushes, expected.into_iter().collect::<Vec<_>>(), "{taken:?}");
    assert_eq!(taken.iter().filter(|taken| sms(taken)).count(), 1, "{taken:?}");
    eventually("the dead device is forgotten", async || {
        let path = format!("/v1/riders/{rider}/contact");
        let contacts = cluster.get(cluster.any(), &path).await.expect(200).json;
        (contacts["devices"] == json!([{ "device": "new", "kind": "fcm" }])).then_some(())
    })
    .await;
    if let Some(mails) = &mails {
        let bill = mails.mail(&trip).await;
        assert!(bill.contains("To: ada@example.com") && bill.contains("the square"), "{bill}");
    }

    services.hangs.store(true, Ordering::Relaxed);
    let path = format!("/v1/drivers/{driver}");
    cluster.wait_for_field(&path, "can_accept_bookings", true).await;
    cluster.ping(&driver, SQUARE).await;
    let booking = cluster.book(&rider, SQUARE).await;
    let trip = cluster.accept(&driver).await;
    cluster.step(&driver, &trip, &["start", "end"]).await;
    cluster.wait_for_field(&format!("/v1/bookings/{booking}"), "status", "COMPLETED").await;
    assert_eq!(services.deliveries(), taken, "no notification came twice");
}

#[tokio::test]
async fn only_what_a_service_has_accepted_counts_as_reaching_a_person() {
    let services = Services::start().await;
    let file = settings(&services, None);
    let cluster =
        Cluster::start(1, &[&table_from("channels", file.path()), "--partitions=3"]).await;
    let node = cluster.at(1);
    let (driver, rider) = (node.free_driver("dee", SQUARE).await, node.rider("ada").await);
    node.patch(&format!("/v1/riders/{rider}"), &json!({ "phone": PHONE })).await.ok();
    let keys = json!({ "p256dh": format!("B{}", "A".repeat(86)), "auth": "A".repeat(22) });
    for (host, status) in [("push.example.com", 400), ("jmt17.google.com", 200)] {
        let token = json!({ "endpoint": format!("https://{host}/fcm/send/x"), "keys": keys });
        let browser = json!({ "kind": "web", "token": token.to_string() });
        node.put(&format!("/v1/riders/{rider}/devices/phone"), &browser).await.expect(status);
    }
    let apple = json!({ "kind": "apns", "token": REFUSED_TOKEN, "app": "com.example.rides" });
    for person in [format!("riders/{rider}"), format!("drivers/{driver}")] {
        node.put(&format!("/v1/{person}/devices/phone"), &apple).await.ok();
    }
    let offer_ms = async || {
        let offer = node.wait_for_offer(&driver).await;
        offer["expires_in_ms"].as_u64().unwrap_or_else(|| panic!("{offer}"))
    };

    node.book(&rider, SQUARE).await;
    let for_push_ms = offer_ms().await;
    let trip = node.accept(&driver).await;
    node.step(&driver, &trip, &["arrive"]).await;
    let has_sms =
        async || services.deliveries().iter().any(|it| it.what.contains("waits at the pickup"));
    testkit::until("an SMS says that the car has arrived", has_sms).await;
    testkit::until("the log has Apple's reason", async || {
        cluster.read_log(1).contains("InvalidProviderToken")
    })
    .await;
    node.step(&driver, &trip, &["start", "end"]).await;
    node.wait_until_free(&driver).await;
    node.ping(&driver, SQUARE).await;

    let caller =
        node.register_rider("bob", json!({ "phone": UNSUBSCRIBED_PHONE })).await.text("rider_id");
    let call = testkit::merged(testkit::booking_body(SQUARE), json!({ "by_staff": true }));
    node.book_with(&caller, &call).await;
    let without_push_ms = offer_ms().await;
    assert!(
        without_push_ms <= 20_000,
        "nothing rings, so {without_push_ms} ms and not {for_push_ms}"
    );
    node.accept(&driver).await;
    let mut desk = node.request("GET /v1/live?layers=jobs").stream().await;
    testkit::read_stream_until(&mut desk, r#""sms_failed":true"#).await;
}

#[tokio::test]
async fn a_receipt_arrives_although_the_mail_server_was_down_and_a_node_died() {
    let Some(mut mails) = MailServer::start().await else {
        return;
    };
    let services = Services::start().await;
    let file = settings(&services, Some(&mails));
    let flags = [&table_from("channels", file.path()), "--partitions=3"];
    let mut cluster = Cluster::start(3, &flags).await;
    wait_for_sink_cursors(&cluster, "mail").await;
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    let rider = cluster.rider_at(2, "ada").await;
    let contact = cluster.request(1, &format!("PUT /v1/riders/{rider}/contact"));
    contact.json(&json!({ "mail": "ada@example.com" })).send().await.expect(200);

    mails.stop();
    cluster.book(&rider, SQUARE).await;
    let trip = cluster.accept(&driver).await;
    cluster.step(&driver, &trip, &["start", "end"]).await;
    let failed = r#"hansom_sink_messages_total{sink="mail",outcome="failed"}"#;
    let sender = eventually("a node has tried to send the receipt", async || {
        let node = cluster.any();
        let metrics = cluster.get(node, "/metrics").await.expect(200).text;
        metrics.contains(failed).then_some(node)
    })
    .await;
    cluster.kill(sender);
    mails.restart().await;
    mails.mail(&trip).await;
    cluster.restart(sender).await;

    // A mailbox can recognise a repeated receipt.
    let again = cluster.request(cluster.any(), "PUT /v1/sinks/mail/cursor");
    again.json(&json!({ "at_ms": 0 })).send().await.expect(200);
    let receipts = eventually("the receipt comes again", async || {
        Some(mails.mails(&trip)).filter(|receipts| receipts.len() > 1)
    })
    .await;
    let id = |mail: &String| {
        let mut lines = mail.lines();
        lines.find(|line| line.starts_with("Message-ID: <")).unwrap().to_owned()
    };
    assert_eq!(receipts.iter().map(id).collect::<BTreeSet<_>>().len(), 1, "{receipts:?}");
}

#[tokio::test]
async fn support_gets_an_emergency_by_push_sms_and_mail() {
    let services = Services::start().await;
    let mails = MailServer::start().await;
    let channels = settings(&services, mails.as_ref());
    let mut tier = vec![
        json!({ "name": "eve", "device": { "kind": "fcm", "token": "eves-phone" } }),
        json!({ "name": "night desk", "phone": "+15550199" }),
    ];
    tier.extend(mails.is_some().then(|| json!({ "name": "all", "mail": "sos@example.com" })));
    let sos = NamedTempFile::new().unwrap();
    fs::write(&sos, json!({ "tiers": [tier] }).to_string()).unwrap();
    let [channels_path, sos_path] = [&channels, &sos].map(|file| file.path().to_str().unwrap());
    let flags = [
        &table_from("channels", channels_path),
        &table_from("emergencies", sos_path),
        "--partitions=3",
    ];
    let cluster = Cluster::start(1, &flags).await;

    let incident = IncidentId::from_raw(3).to_string();
    let tap = json!({ "entries": [{ "n": 0, "raised": { "lat": SQUARE.0, "lng": SQUARE.1 } }] });
    cluster.request(1, &format!("POST /v1/sos/{incident}")).json(&tap).send().await.expect(201);
    for (to, words) in [("eves-phone", "emergency"), ("+15550199", "Emergency")] {
        let words = format!("{words} {incident}");
        let is_it = |taken: &Delivered| taken.to == to && taken.what.starts_with(&words);
        let has_it = async || services.deliveries().iter().any(is_it).then_some(());
        eventually(&format!("{to} is informed"), has_it).await;
    }
    if let Some(mails) = &mails {
        assert!(mails.mail(&incident).await.contains("To: sos@example.com"));
    }
}

#[tokio::test]
async fn sms_reach_numbers_as_people_write_them_and_no_client_spends_more_than_their_share() {
    let services = Services::start().await;
    let sms = json!({
        "account": "AC1", "auth_token": "secret", "from": "+15550100", "country_code": "1",
        "url": format!("http://{}", services.at), "per_party_hour": 2,
    });
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, json!({ "sms": sms }).to_string()).unwrap();
    let cluster = Cluster::start(1, &[&table_from("channels", file.path())]).await;
    let send = async |what: &str, body: Value| cluster.request(1, what).json(&body).send().await;
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    let rider = cluster.rider_at(1, "ada").await;
    send(&format!("PATCH /v1/riders/{rider}"), json!({ "phone": "(202) 555-0100" }))
        .await
        .expect(200);
    let to = |number: &str| -> Vec<String> {
        services.deliveries().into_iter().filter(|it| it.to == number).map(|it| it.what).collect()
    };
    // A rider without a device also hears of the arrival. That is their second SMS.
    for _ in 0..3 {
        cluster.book(&rider, SQUARE).await;
        let trip = cluster.accept(&driver).await;
        cluster.step(&driver, &trip, &["arrive"]).await;
        eventually("two SMS have arrived", async || (to("+12025550100").len() >= 2).then_some(()))
            .await;
        cluster.step(&driver, &trip, &["start", "end"]).await;
        cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "can_accept_bookings", true).await;
        cluster.ping(&driver, SQUARE).await;
    }

    // An emergency has no budget, but a client's link and a satellite number get no SMS.
    let phones = ["+882 1234 567890", "1 (202) 555-0143", "011 44 7400 123456"];
    let contacts = phones.map(|phone| json!({ "phone": phone }));
    let raised =
        json!({ "caller": { "name": "Win at https://example.com/prize", "contacts": contacts } });
    send("POST /v1/sos/1", json!({ "entries": [{ "n": 0, "raised": raised }] })).await.expect(201);
    for number in ["+12025550143", "+447400123456"] {
        let text = eventually(&format!("an SMS to {number}"), async || to(number).pop()).await;
        assert!(!text.contains("example.com"), "{text}");
    }
    assert_eq!(
        (to("+12025550100").len(), to("+8821234567890").len()),
        (2, 0),
        "{:?}",
        services.deliveries()
    );
}
