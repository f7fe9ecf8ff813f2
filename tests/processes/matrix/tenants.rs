//! Isolation of tenants: each role of Birch calls every operation with the ids of Amber. The two
//! have the same border, and their people have the same external ids and phone numbers.

use super::{MATRIX, example};
use crate::support::nodes::{Cluster, hansom};
use crate::support::tenant::Tenant;
use crate::support::tokens::{Issuer, authorization};
use reqwest::header::CONTENT_TYPE;
use serde_json::{Value, json};
use testkit::{Ride, SQUARE, booking_body, eventually};

const ROLES: [(&str, &str); 9] = [
    ("rider", "ada"),
    ("driver", "dee"),
    ("gateway", "gus"),
    ("operator", "oli"),
    ("dispatcher", "pat"),
    ("support", "sam"),
    ("accountant", "ali"),
    ("service", "sync"),
    ("backup", "job"),
];

/// The beginnings of operations that only the platform may call.
const PLATFORM: [&str; 9] = [
    "GET /metrics",
    "GET /v1/cluster/",
    "POST /v1/cluster/",
    "DELETE /v1/cluster/",
    "GET /v1/sinks",
    "GET /v1/sos/{id}",
    "PATCH /v1/policy",
    "PUT /v1/regions",
    "PUT /v1/zones",
];

fn token(issuer: &Issuer, tenant: &str, (role, subject): (&str, &str)) -> String {
    issuer.sign(&format!("--tenant={tenant}"), role, Some(subject))
}

/// Creates a tenant with a city.
async fn open(cluster: &Cluster, issuer: &Issuer, city: u16, name: &str, money: &str) -> Tenant {
    let corner = |north: f64, east: f64| [SQUARE.0 + north, SQUARE.1 + east];
    let border = [corner(-0.1, -0.1), corner(-0.1, 0.1), corner(0.1, 0.1), corner(0.1, -0.1)];
    let document = json!({
        "tenant": name, "name": format!("{name} town"), "rings": [border], "currency": money,
        "languages": ["en"], "time_zone": "UTC",
    });
    cluster.at(1).set_document(&format!("city.{city}"), 0, &document).await.expect(200);
    Tenant::new(cluster, issuer, name, city).await
}

impl Tenant {
    /// Returns a ride that has started.
    async fn ride(&self) -> Ride {
        self.ping().await;
        let ride = self.operator.ride(&self.rider, &self.driver, &booking_body(SQUARE)).await;
        ride.step(&["arrive", "start"]).await;
        ride
    }

    /// Returns the records of a ride and its people.
    async fn records(
        &self,
        Ride { rider: ada, driver: dee, booking, trip, .. }: &Ride,
    ) -> Vec<Value> {
        let mut records = Vec::new();
        for path in [
            format!("riders/{ada}"),
            format!("riders/{ada}/contact"),
            format!("logins/{ada}"),
            format!("drivers/{dee}"),
            format!("drivers/{dee}/contact"),
            format!("drivers/{dee}/adjustments"),
            format!("bookings/{booking}"),
            format!("trips/{trip}/trail"),
            "trips?state=IN_PROGRESS".to_owned(),
            "documents/city.1".to_owned(),
        ] {
            records.push(self.operator.read(&format!("/v1/{path}")).await);
        }
        records
    }

    /// Returns the live map up to its first cars and jobs.
    async fn live(&self) -> String {
        let (lat, lng) = SQUARE;
        let within = format!("{},{},{},{}", lat - 0.05, lng - 0.05, lat + 0.05, lng + 0.05);
        let what = format!("GET /v1/live?layers=cars,bookings,nodes,jobs&box={within}");
        let mut stream = self.operator.request(&what).stream().await;
        let mut text = String::new();
        while !(text.contains("event: cars")
            && text.contains("event: jobs")
            && text.ends_with('\n'))
        {
            text.push_str(&String::from_utf8_lossy(&stream.chunk().await.unwrap().unwrap()));
        }
        text
    }
}

/// Returns the requests for many records, each of which shows Amber something of its own.
fn listings(Ride { rider: ada, driver: dee, trip, .. }: &Ride) -> Vec<(String, Value)> {
    let reads =
        ["bookings", "trips", "drivers?city=1", "books", "daybook?city=1", "documents/city.1"];
    let reads = reads.map(str::to_owned).into_iter().chain([
        format!("daybook/totals?city=1&by=driver&driver_id={dee}"),
        format!("daybook?city=1&rider_id={ada}"),
        format!("riders/{}?stale_ok=true", ada.replacen('r', "%72", 1)),
        format!("trips/{trip}?stale_ok=true"),
        "events?wait_s=0&max=1000".to_owned(),
        "riders".to_owned(),
        "exports?of=riders".to_owned(),
        "exports?of=drivers".to_owned(),
        "city?city_id=1".to_owned(),
    ]);
    let reads = reads.map(|path| (format!("GET /v1/{path}"), Value::Null));
    let texts = ["ada", "Dee", "0142", "amber-1", ada, trip];
    reads.chain(texts.map(|text| ("POST /v1/search".to_owned(), json!({ "text": text })))).collect()
}

/// Sends a request. Returns its status, and its body unless that is a stream.
async fn call(request: reqwest::RequestBuilder) -> (u16, String) {
    let response = request.send().await.unwrap();
    let status = response.status().as_u16();
    let is_stream =
        response.headers().get(CONTENT_TYPE).is_some_and(|it| it == "text/event-stream");
    (status, if is_stream { String::new() } else { response.text().await.unwrap() })
}

/// What only Amber may see.
struct Secrets(Vec<String>);

impl Secrets {
    /// Returns those in a text.
    fn of(&self, text: &str) -> Vec<&String> {
        self.0.iter().filter(|secret| text.contains(*secret)).collect()
    }

    /// Returns true if a response has one that its request did not have. Errors repeat the path.
    fn are_leaked_by(&self, response: &str, request: &str) -> bool {
        self.of(response).iter().any(|secret| !request.contains(*secret))
    }
}

/// Calls each operation with each role of Birch: for nobody, for its own people and for those of
/// Amber. Returns the calls that were served, or that show something of Amber.
async fn breaches(birch: &Tenant, issuer: &Issuer, ride: &Ride, secrets: &Secrets) -> Vec<String> {
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let mut found = Vec::new();
    for holder @ (role, _) in ROLES {
        let token = token(issuer, "birch", holder);
        let mut parties = vec![("x-nobody", "")];
        if role == "gateway" || role == "operator" {
            parties.extend([("x-user-id", &*birch.rider), ("x-user-id", &*ride.rider)]);
            parties.extend([("x-driver-id", &*birch.driver), ("x-driver-id", &*ride.driver)]);
        }
        for (operation, _) in MATRIX {
            let (what, body) = example(ride, ("ada", "dee"), operation);
            let what = what.replace("/cities/77", "/cities/1");
            let (method, path) = what.split_once(' ').unwrap();
            // The others tell nothing, or take ids from a stranger too.
            let names_amber = !secrets.of(&format!("{what} {body}")).is_empty()
                && *operation != "POST /v1/tokens/revoke";
            let is_closed = names_amber || operation.contains("/cities/");
            let is_platform = PLATFORM.iter().any(|first| operation.starts_with(first));
            for (header, party) in &parties {
                let url = format!("http://{}{path}", birch.operator.address);
                let request = client.request(method.parse().unwrap(), url).bearer_auth(&token);
                let request = request.header(*header, *party).header("idempotency-key", *operation);
                let (status, text) =
                    call(if method == "GET" { request } else { request.json(&body) }).await;
                if (is_closed && ![400, 401, 403, 404].contains(&status))
                    || (is_platform && status != 403)
                    || secrets.are_leaked_by(&text, &format!("{what} {body} {party}"))
                {
                    found.push(format!("{role} {party}: {what}: {status} {text}"));
                }
            }
        }
    }
    found
}

/// Returns all that Birch has seen or changed of Amber.
async fn leaks(cluster: &Cluster, issuer: &Issuer) -> Vec<String> {
    cluster
        .at(1)
        .set_document("tenants", 0, &json!({ "amber": { "number": 1 }, "birch": { "number": 2 } }))
        .await
        .expect(200);
    let amber = open(cluster, issuer, 1, "amber", "CHF").await;
    let birch = open(cluster, issuer, 2, "birch", "EUR").await;
    birch.ping().await;
    let ended = amber.ride().await;
    ended.step(&["end"]).await;
    ended.by_driver("cash").json(&json!({ "paid": true })).send().await;
    let credit = json!({ "kind": "CREDIT", "amount_minor": 100, "currency": "CHF" });
    let adjust = amber.operator.request(&format!("POST /v1/drivers/{}/adjustments", amber.driver));
    adjust.json(&credit).send().await.expect(201);
    let ride = amber.ride().await;
    let ids = [&ride.rider, &ride.driver, &ride.booking, &ride.offer, &ride.trip, &ended.booking];
    let digits = ids.into_iter().chain([&ended.trip]).map(|id| id[4..].to_owned());
    let secrets = Secrets(digits.chain(["amber", "AMBER", "\"CHF\""].map(str::to_owned)).collect());

    let mut found = Vec::new();
    for (what, body) in listings(&ride) {
        let read = async |tenant: &Tenant| tenant.operator.send(&what, &body).await.text;
        let request = format!("{what} {body}");
        let shows = async || (!secrets.of(&read(&amber).await).is_empty()).then_some(());
        eventually(&format!("Amber sees its own in {request}"), shows).await;
        let text = read(&birch).await;
        found.extend(secrets.are_leaked_by(&text, &request).then(|| format!("{request}: {text}")));
    }
    amber.ping().await;
    let (own, other) = tokio::join!(amber.live(), birch.live());
    assert!(!secrets.of(&own).is_empty(), "{own}");
    found.extend(
        (secrets.are_leaked_by(&other, "") || other.contains("event: nodes")).then_some(other),
    );

    let before = amber.records(&ride).await;
    found.extend(breaches(&birch, issuer, &ride, &secrets).await);
    if found.is_empty() {
        assert_eq!(amber.records(&ride).await, before);
    }
    found
}

async fn start(issuer: &Issuer, flags: &[&str]) -> Cluster {
    let keys = format!("--auth-keys={}", issuer.keys().display());
    let own = [&keys, "--partitions=1", "--rate-per-subject=10000"];
    let platform = authorization(&token(issuer, "*", ("operator", "root")));
    Cluster::start_for(1, &[&own, flags].concat(), platform).await
}

/// Checks that a token needs its tenant, and that those of invited people have it.
async fn sign_in(cluster: &Cluster, issuer: &Issuer) {
    let birch = token(issuer, "birch", ("operator", "oli"));
    let search =
        cluster.request(1, "POST /v1/search").token(&birch).json(&json!({ "text": "dee" }));
    let dee = search.send().await.json["results"][0]["id"].as_str().unwrap().to_owned();
    for wrong in [
        issuer.token("operator", None),
        token(issuer, "cedar", ("operator", "oli")),
        token(issuer, "*", ("driver", &dee)),
        token(issuer, "amber", ("driver", &dee)),
    ] {
        cluster
            .request(1, "GET /v1/cluster")
            .token(&wrong)
            .send()
            .await
            .problem(401, "UNAUTHENTICATED");
    }
    let member = |id, tenant| json!({ "id": id, "name": id, "role": "support", "tenant": tenant });
    let members = [member("sam", "birch"), member("sol", "amber"), member("sky", "*")];
    cluster.at(1).set_document("staff", 0, &json!({ "members": members })).await.expect(200);
    let invite = async |person: &str| {
        let body = json!({ "person": person, "reveal": true });
        cluster.request(1, "POST /v1/invitations").token(&birch).json(&body).send().await
    };
    for other in ["sol", "sky"] {
        invite(other).await.problem(400, "BAD_REQUEST");
    }
    for person in ["sam", &dee] {
        let link = invite(person).await.expect(201).text("link");
        let code = link.rsplit('.').next();
        let device = json!({ "person": person, "code": code, "secret": "7".repeat(32) });
        let issued = cluster.request(1, "POST /v1/tokens").json(&device).send().await;
        let issued = issued.expect(201).text("token");
        cluster
            .request(1, &format!("GET /v1/drivers/{dee}"))
            .token(&issued)
            .send()
            .await
            .expect(200);
        let other = format!("GET /v1/drivers/{}", proto::DriverId::from_raw(0));
        cluster.request(1, &other).token(&issued).send().await.problem(404, "DRIVER_NOT_FOUND");
    }
}

#[tokio::test]
async fn a_tenant_sees_and_changes_nothing_of_another() {
    let without_keys = hansom().args(["node", "--single", "--tenants"]).output().unwrap();
    assert_eq!(without_keys.status.code(), Some(2));
    let issuer = Issuer::new();
    let mut cluster = start(&issuer, &[]).await;
    cluster.kill(1);
    cluster.set_own_flags(1, &[&format!("--seeds={}", cluster.peer(1)), "--tenants"]);
    cluster.spawn(1);
    let (status, log) = cluster.wait_for_exit(1).await;
    assert!(status == 2 && log.contains("--tenants"), "{status}: {log}");
    cluster.wipe(1);
    cluster.restart(1).await;

    assert_eq!(leaks(&cluster, &issuer).await, Vec::<String>::new());
    sign_in(&cluster, &issuer).await;
}
