//! Receipts by mail on a platform whose tenant has a mail server of its own.

use crate::firm::Firm;
use crate::support::Disks;
use serde_json::json;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use testkit::{SQUARE, booking_body, eventually, until};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

#[derive(Default)]
struct MailServer {
    refuses_login: AtomicBool,
    mails: AtomicUsize,
}

impl MailServer {
    async fn start() -> (Arc<Self>, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (server, at) = (Arc::<Self>::default(), listener.local_addr().unwrap());
        let serving = Arc::clone(&server);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let _has_closed = serving.serve(stream).await;
            }
        });
        (server, at)
    }

    async fn serve(&self, stream: TcpStream) -> std::io::Result<()> {
        let mut stream = BufReader::new(stream);
        let (mut reply, mut line) = ("220 test", String::new());
        loop {
            stream.write_all(format!("{reply}\r\n").as_bytes()).await?;
            // The text of a mail gets one reply, at its end.
            loop {
                line.clear();
                if stream.read_line(&mut line).await? == 0 {
                    return Ok(());
                }
                if !reply.starts_with("354") || line == ".\r\n" {
                    break;
                }
            }
            reply = match line.split_whitespace().next() {
                Some("EHLO") => "250-test\r\n250 AUTH PLAIN",
                Some("AUTH") if self.refuses_login.load(SeqCst) => "550 5.7.30 not supported",
                Some("AUTH") => "235 welcome",
                Some("DATA") => "354 go on",
                Some(".") => {
                    self.mails.fetch_add(1, SeqCst);
                    "250 taken"
                }
                Some(_) | None => "250 test",
            };
        }
    }
}

#[tokio::test]
async fn the_mails_of_a_tenant_wait_for_its_login_delay_no_others_and_outlast_its_server() {
    let [(shared, shared_at), (own, own_at)] =
        [MailServer::start().await, MailServer::start().await];
    own.refuses_login.store(true, SeqCst);
    let mail = |table: &str, at| {
        format!(
            "--set={table}.url='smtp://firm:secret@{at}' --set={table}.from='rides@example.com'"
        )
    };
    let mails = [mail("channels.mail", shared_at), mail("channels.tenants.birch.mail", own_at)];
    let flags = |mails: &[String]| format!("--tenants --partitions 1 {}", mails.join(" "));
    let disks = Disks::default();
    let firm = Firm::open_on(&disks, 1, &flags(&mails)).await;
    let platform = firm.platform_operator();
    let tenants = json!({ "amber": { "number": 1 }, "birch": { "number": 2 } });
    platform.set_document("tenants", 0, &tenants).await.ok();
    for sink in ["/v1/sinks/mail", "/v1/sinks/mail.birch"] {
        until("mails are sent", async || platform.get(sink).await.status == 200).await;
    }
    let ride_in = async |city: u16, tenant: &str| {
        let document = json!({
            "tenant": tenant, "name": tenant, "currency": "USD", "languages": ["en"], "time_zone": "UTC",
            "rings": [[[40.6, -74.1], [40.6, -73.9], [40.9, -73.9], [40.9, -74.1]]],
        });
        platform.set_document(&format!("city.{city}"), 0, &document).await.ok();
        let office = firm.user_in(tenant, "operator", "olga");
        let rider = office.rider("ada").await;
        let contact = json!({ "mail": "ada@example.org" });
        office.put(&format!("/v1/riders/{rider}/contact"), &contact).await.ok();
        let driver =
            office.register_driver("dee", json!({ "city_id": city })).await.text("driver_id");
        office.go_online(&driver, SQUARE).await;
        office.ride(&rider, &driver, &booking_body(SQUARE)).await.step(&["start", "end"]).await;
        (rider, driver)
    };
    let people = ride_in(2, "birch").await;
    ride_in(1, "amber").await;
    until("the other tenant's mail has arrived", async || shared.mails.load(SeqCst) == 1).await;

    // Beside mails that are taken, one that fails would be given up after this time.
    firm.clock.pass(20 * 60);
    let state = async || platform.read("/v1/sinks/mail.birch").await["partitions"][0].take();
    let error = eventually("the sink reports its outage", async || {
        state().await["error"].as_str().map(str::to_owned)
    })
    .await;
    assert!(error.contains("check the login"), "{error}");
    own.refuses_login.store(false, SeqCst);
    until("the tenant's mail has arrived", async || own.mails.load(SeqCst) == 1).await;
    assert_eq!((state().await["dead_letters"].take(), shared.mails.load(SeqCst)), (json!([]), 1));

    own.refuses_login.store(true, SeqCst);
    let office = firm.user_in("birch", "operator", "olga");
    let (rider, driver) = people;
    office.wait_until_free(&driver).await;
    office.go_online(&driver, SQUARE).await;
    office.ride(&rider, &driver, &booking_body(SQUARE)).await.step(&["start", "end"]).await;
    until("the mail waits", async || state().await["error"].is_string()).await;
    firm.node.stop().await;
    let firm = Firm::open_on(&disks, 2, &flags(&mails[..1])).await;
    let has_caught_up = async || {
        let sink = firm.platform_operator().get("/v1/sinks/mail.birch").await.json;
        sink["partitions"][0]["lag_ms"] == 0 && shared.mails.load(SeqCst) > 1
    };
    until("the platform's server has sent it", has_caught_up).await;
    firm.node.stop().await;
}
