//! Isolation of tenants: each role of Birch calls every operation with the ids of Amber. The two
//! have the same border, and their people have the same external ids and phone numbers.

use super::{MATRIX, Ride};
use crate::client::{Request, Response};
use crate::nodes::{Cluster, eventually, hansom};
use crate::people::{SQUARE, booking_body, now_ms};
use crate::tokens::{Issuer, authorization};
use reqwest::header::CONTENT_TYPE;
use serde_json::{Value, json};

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

/// A tenant with a city, a rider and a driver. All its names have its own.
struct Firm<'a> {
    cluster: &'a Cluster,
    operator: String,
    ada: String,
    dee: String,
}

fn token(issuer: &Issuer, tenant: &str, (role, subject): (&str, &str)) -> String {
    issuer.sign(&format!("--tenant={tenant}"), role, Some(subject))
}

fn with_token(cluster: &Cluster, what: &str, token: &str) -> Request {
    cluster.request(1, what).header("authorization", format!("Bearer {token}"))
}

async fn put(cluster: &Cluster, name: &str, body: Value) {
    let request = cluster.request(1, &format!("PUT /v1/documents/{name}"));
    request.json(&json!({ "version": 0, "body": body })).send().await.expect(200);
}

impl<'a> Firm<'a> {
    async fn new(
        cluster: &'a Cluster,
        issuer: &Issuer,
        city: u16,
        name: &str,
        money: &str,
    ) -> Self {
        let corner = |north: f64, east: f64| [SQUARE.0 + north, SQUARE.1 + east];
        let border = [corner(-0.1, -0.1), corner(-0.1, 0.1), corner(0.1, 0.1), corner(0.1, -0.1)];
        let document = json!({
            "tenant": name, "name": format!("{name} town"), "rings": [border], "currency": money,
            "languages": ["en"], "time_zone": "UTC",
        });
        put(cluster, &format!("city.{city}"), document).await;
        let operator = token(issuer, name, ("operator", "oli"));
        let register = async |what, body: Value, id| {
            let request = with_token(cluster, what, &operator).key("the same key");
            request.json(&body).send().await.expect(201).text(id)
        };
        let ada =
            json!({ "name": format!("Ada {name}"), "external_id": "ada", "phone": "+12025550142" });
        let dee = json!({
            "name": format!("Dee {name}"), "external_id": "dee", "city_id": city,
            "kyc_verified": true, "vehicle": { "type": "SEDAN", "plate": format!("{name}-1") },
        });
        let ada = register("POST /v1/riders", ada, "rider_id").await;
        let dee = register("POST /v1/drivers", dee, "driver_id").await;
        // Without an external id, the id follows from the idempotency key.
        let caller = register("POST /v1/riders", json!({ "name": name }), "name").await;
        assert_eq!(caller, name, "the response is that to the other tenant's key");
        let firm = Self { cluster, operator, ada, dee };
        firm.drive(&format!("POST /v1/drivers/{}/online", firm.dee), json!({})).await.expect(200);
        firm
    }

    fn request(&self, what: &str) -> Request {
        with_token(self.cluster, what, &self.operator)
    }

    async fn drive(&self, what: &str, body: Value) -> Response {
        self.request(what).driver(&self.dee).json(&body).send().await
    }

    async fn ping(&self) {
        let fix = json!({ "lat": SQUARE.0, "lng": SQUARE.1, "ts": now_ms() });
        self.drive(&format!("POST /v1/drivers/{}/location", self.dee), fix).await.expect(202);
    }

    /// Returns a ride that has started.
    async fn ride(&self) -> Ride {
        let Self { ada, dee, .. } = self;
        self.ping().await;
        let booking = self.request("POST /v1/bookings").rider(ada).json(&booking_body(SQUARE));
        let booking = booking.send().await.expect(201).text("booking_id");
        let offer = eventually("an offer", async || {
            self.ping().await;
            let offers = self.request(&format!("GET /v1/drivers/{dee}/offers")).send().await;
            offers.json["offers"][0]["offer_id"].as_str().map(str::to_owned)
        });
        let offer = offer.await;
        let trip = self.drive("POST /v1/trips/accept", json!({ "offer_id": offer })).await;
        let trip = trip.expect(201).text("trip_id");
        for step in ["arrive", "start"] {
            self.drive(&format!("POST /v1/trips/{trip}/{step}"), json!({})).await.expect(200);
        }
        let names = ("ada".to_owned(), "dee".to_owned());
        Ride { names, ada: ada.clone(), dee: dee.clone(), booking, offer, trip }
    }

    /// Returns the records of a ride and its people.
    async fn records(&self, Ride { ada, dee, booking, trip, .. }: &Ride) -> Vec<Value> {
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
            records.push(self.request(&format!("GET /v1/{path}")).send().await.expect(200).json);
        }
        records
    }

    /// Returns the live map up to its first cars and jobs.
    async fn live(&self) -> String {
        let (lat, lng) = SQUARE;
        let within = format!("{},{},{},{}", lat - 0.05, lng - 0.05, lat + 0.05, lng + 0.05);
        let at = self.cluster.http(1);
        let url = format!("http://{at}/v1/live?layers=cars,bookings,nodes,jobs&box={within}");
        let request = reqwest::Client::new().get(url).bearer_auth(&self.operator);
        let mut stream = request.send().await.unwrap();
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
fn listings(Ride { ada, dee, trip, .. }: &Ride) -> Vec<(String, Value)> {
    let reads =
        ["bookings", "trips", "drivers?city=1", "books", "daybook?city=1", "documents/city.1"];
    let reads = reads.map(str::to_owned).into_iter().chain([
        format!("daybook/totals?city=1&by=driver&driver_id={dee}"),
        format!("daybook?city=1&rider_id={ada}"),
        format!("riders/{}?stale_ok=true", ada.replacen('r', "%72", 1)),
        format!("trips/{trip}?stale_ok=true"),
        "events?wait_s=0&max=1000".to_owned(),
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
    fn are_in(&self, response: &str, request: &str) -> bool {
        self.of(response).iter().any(|secret| !request.contains(*secret))
    }
}

/// Calls each operation with each role of Birch: for nobody, for its own people and for those of
/// Amber. Returns the calls that were served, or that show something of Amber.
async fn breaches(
    birch: &Firm<'_>,
    issuer: &Issuer,
    ride: &Ride,
    secrets: &Secrets,
) -> Vec<String> {
    let client = reqwest::Client::new();
    let mut found = Vec::new();
    for holder @ (role, _) in ROLES {
        let token = token(issuer, "birch", holder);
        let mut parties = vec![("x-nobody", "")];
        if role == "gateway" || role == "operator" {
            parties.extend([("x-user-id", &*birch.ada), ("x-user-id", &*ride.ada)]);
            parties.extend([("x-driver-id", &*birch.dee), ("x-driver-id", &*ride.dee)]);
        }
        for (operation, _) in MATRIX {
            let (what, body) = ride.request(operation);
            let what = what.replace("/cities/77", "/cities/1");
            let (method, path) = what.split_once(' ').unwrap();
            // The others tell nothing, or take ids from a stranger too.
            let names_amber = !secrets.of(&format!("{what} {body}")).is_empty()
                && *operation != "POST /v1/tokens/revoke";
            let is_closed = names_amber || operation.contains("/cities/");
            let is_platform = PLATFORM.iter().any(|first| operation.starts_with(first));
            for (header, party) in &parties {
                let url = format!("http://{}{path}", birch.cluster.http(1));
                let request = client.request(method.parse().unwrap(), url).bearer_auth(&token);
                let request = request.header(*header, *party).header("idempotency-key", *operation);
                let (status, text) =
                    call(if method == "GET" { request } else { request.json(&body) }).await;
                if (is_closed && ![400, 401, 403, 404].contains(&status))
                    || (is_platform && status != 403)
                    || secrets.are_in(&text, &format!("{what} {body} {party}"))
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
    put(cluster, "tenants", json!({ "amber": { "number": 1 }, "birch": { "number": 2 } })).await;
    let amber = Firm::new(cluster, issuer, 1, "amber", "CHF").await;
    let birch = Firm::new(cluster, issuer, 2, "birch", "EUR").await;
    birch.ping().await;
    let ended = amber.ride().await;
    amber.drive(&format!("POST /v1/trips/{}/end", ended.trip), json!({})).await.expect(200);
    amber.drive(&format!("POST /v1/trips/{}/cash", ended.trip), json!({ "paid": true })).await;
    let credit = json!({ "kind": "CREDIT", "amount_minor": 100, "currency": "CHF" });
    let adjust = amber.request(&format!("POST /v1/drivers/{}/adjustments", amber.dee));
    adjust.json(&credit).send().await.expect(201);
    let ride = amber.ride().await;
    let ids = [&ride.ada, &ride.dee, &ride.booking, &ride.offer, &ride.trip, &ended.booking];
    let digits = ids.into_iter().chain([&ended.trip]).map(|id| id[4..].to_owned());
    let secrets = Secrets(digits.chain(["amber", "AMBER", "\"CHF\""].map(str::to_owned)).collect());

    let mut found = Vec::new();
    for (what, body) in listings(&ride) {
        let read = async |firm: &Firm<'_>| {
            let request = firm.request(&what);
            if body.is_null() { request } else { request.json(&body) }.send().await.text
        };
        let request = format!("{what} {body}");
        let shows = async || (!secrets.of(&read(&amber).await).is_empty()).then_some(());
        eventually(&format!("Amber sees its own in {request}"), shows).await;
        let text = read(&birch).await;
        found.extend(secrets.are_in(&text, &request).then(|| format!("{request}: {text}")));
    }
    amber.ping().await;
    let (own, other) = tokio::join!(amber.live(), birch.live());
    assert!(!secrets.of(&own).is_empty(), "{own}");
    found.extend((secrets.are_in(&other, "") || other.contains("event: nodes")).then_some(other));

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
    let search = with_token(cluster, "POST /v1/search", &birch).json(&json!({ "text": "dee" }));
    let dee = search.send().await.json["results"][0]["id"].as_str().unwrap().to_owned();
    for wrong in [
        issuer.token("operator", None),
        token(issuer, "cedar", ("operator", "oli")),
        token(issuer, "*", ("driver", &dee)),
        token(issuer, "amber", ("driver", &dee)),
    ] {
        with_token(cluster, "GET /v1/cluster", &wrong).send().await.problem(401, "UNAUTHENTICATED");
    }
    let member = |id, tenant| json!({ "id": id, "name": id, "role": "support", "tenant": tenant });
    let members = [member("sam", "birch"), member("sol", "amber"), member("sky", "*")];
    put(cluster, "staff", json!({ "members": members })).await;
    let invite = async |person: &str| {
        let body = json!({ "person": person, "reveal": true });
        with_token(cluster, "POST /v1/invitations", &birch).json(&body).send().await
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
        with_token(cluster, &format!("GET /v1/drivers/{dee}"), &issued).send().await.expect(200);
        let other = format!("GET /v1/drivers/{}", proto::DriverId::from_raw(0));
        with_token(cluster, &other, &issued).send().await.problem(404, "DRIVER_NOT_FOUND");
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
    let (status, log) = cluster.ends(1).await;
    assert!(status == 2 && log.contains("--tenants"), "{status}: {log}");
    cluster.wipe(1);
    cluster.restart(1).await;

    assert_eq!(leaks(&cluster, &issuer).await, Vec::<String>::new());
    sign_in(&cluster, &issuer).await;
}
