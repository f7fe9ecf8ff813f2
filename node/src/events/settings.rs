//! The table `sinks` of the configuration: a list of sinks.

use crate::events::topics::topics;
use connectors::events::kafka::{Kafka, Mechanism};
use connectors::events::nats::{Credentials, Nats, Servers};
use connectors::events::postgres::Postgres;
use connectors::events::webhook::{Webhook, key};
use connectors::events::{
    ConfiguredSink, DRIVER_LOCATION, LocationSink, MAIL, Sink, Start, is_selected,
};
use connectors::postgres::Server;
use connectors::secret::Secret;
use connectors::tls::{self, extract_root_cert};
use proto::record::events::sink::{NAME_MAX, SINKS_MAX};
use proto::units::Clock;
use reqwest::Url;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

/// The ports if the address has none.
const NATS_PORT: u16 = 4222;
const KAFKA_PORT: u16 = 9092;

/// The default of `location_interval_ms`.
const LOCATION_INTERVAL_MS: u64 = 5_000;
/// Its range. Each interval costs a scan of the node's drivers, and cells forget a position after a
/// minute.
const LOCATION_INTERVALS_MS: RangeInclusive<u64> = 1_000..=60_000;

/// Why the table is not usable. No message contains a secret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SinkConfigError {
    /// There are too many sinks.
    #[error("there may be at most {SINKS_MAX} sinks")]
    Count,
    /// A value is not valid.
    #[error("sink {number}: {problem}")]
    Value {
        /// The number of the sink, from 1.
        number: usize,
        problem: String,
    },
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Nats,
    Kafka,
    Postgresql,
    Webhook,
}

#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum StartPosition {
    #[default]
    Now,
    Oldest,
}

/// A sink, as the configuration has it.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SinkEntry {
    name: String,
    kind: Kind,
    address: String,
    #[serde(default)]
    credentials: Option<Secret>,
    #[serde(default)]
    sasl: Option<Mechanism>,
    #[serde(default)]
    topics: BTreeSet<String>,
    #[serde(default)]
    start: StartPosition,
    #[serde(default)]
    tenant: Option<String>,
    #[serde(default)]
    location_interval_ms: Option<u64>,
}

pub(super) fn check(
    entries: Vec<SinkEntry>,
    clock: &Arc<dyn Clock>,
) -> Result<Vec<ConfiguredSink>, SinkConfigError> {
    if entries.len() > SINKS_MAX {
        return Err(SinkConfigError::Count);
    }
    let mut names = BTreeSet::new();
    let mut all = Vec::new();
    for (number, entry) in (1..).zip(entries) {
        let target = validate_entry(entry, clock);
        let is_new = |target: ConfiguredSink| {
            if names.insert(target.name.clone()) {
                Ok(target)
            } else {
                Err("name is used twice".to_owned())
            }
        };
        match target.and_then(is_new) {
            Ok(target) => all.push(target),
            Err(problem) => return Err(SinkConfigError::Value { number, problem }),
        }
    }
    Ok(all)
}

fn validate_entry(entry: SinkEntry, clock: &Arc<dyn Clock>) -> Result<ConfiguredSink, String> {
    let interval = location_interval(&entry)?;
    let SinkEntry { name, kind, address, credentials, sasl, topics: wanted, start, tenant, .. } =
        entry;
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    if !(1..=NAME_MAX).contains(&name.len()) || !name.bytes().all(plain) {
        return Err("name must have 1 to 32 lower-case letters, digits or dashes".to_owned());
    }
    if name == MAIL {
        return Err(format!("the name {MAIL} is for receipts, which [channels] configures"));
    }
    if let Some(unknown) = wanted.iter().find(|wanted| topics().all(|topic| topic != **wanted)) {
        return Err(format!("there is no topic {unknown}"));
    }
    let client = || -> Result<Arc<dyn Sink>, String> {
        let secret = credentials.clone();
        let clock = Arc::clone(clock);
        Ok(match kind {
            Kind::Nats => Arc::new(Nats::new(parse_nats(&address, secret)?)),
            Kind::Kafka => {
                let needed =
                    topics().filter(|topic| is_selected(&wanted, topic)).map(str::to_owned);
                Arc::new(parse_kafka(&address, needed.collect(), secret, sasl.unwrap_or_default())?)
            }
            Kind::Postgresql => {
                Arc::new(Postgres::new(Server::parse(&address, secret.as_ref())?, clock))
            }
            Kind::Webhook => Arc::new(parse_webhook(&address, secret, clock)?),
        })
    };
    let sink = client()?;
    let locations = match interval {
        Some(interval) => Some(LocationSink { interval, sink: client()? }),
        None => None,
    };
    let start = match start {
        StartPosition::Now => Start::Now,
        StartPosition::Oldest => Start::Oldest,
    };
    Ok(ConfiguredSink { name, topics: wanted, start, tenant, sink, locations })
}

/// Returns how often a sink gets a driver's position. `None` if it gets none.
fn location_interval(entry: &SinkEntry) -> Result<Option<Duration>, String> {
    if !entry.topics.contains(DRIVER_LOCATION) {
        return match entry.location_interval_ms {
            Some(_) => Err(format!("location_interval_ms needs {DRIVER_LOCATION} in topics")),
            None => Ok(None),
        };
    }
    // Its table keeps each message for ever, and orders them by their place in the log.
    if matches!(entry.kind, Kind::Postgresql) {
        return Err(format!("postgresql cannot get {DRIVER_LOCATION}; use nats, kafka or webhook"));
    }
    let ms = entry.location_interval_ms.unwrap_or(LOCATION_INTERVAL_MS);
    if !LOCATION_INTERVALS_MS.contains(&ms) {
        let (min, max) = LOCATION_INTERVALS_MS.into_inner();
        return Err(format!("location_interval_ms must be {min} to {max}"));
    }
    Ok(Some(Duration::from_millis(ms)))
}

/// Parses an address whose scheme says whether the connection is encrypted. Returns that, and the
/// rest.
fn without_scheme<'a>(
    address: &'a str,
    plain: &str,
    encrypted: &str,
) -> Result<(bool, &'a str), String> {
    let rest = |scheme: &str| address.strip_prefix(scheme)?.strip_prefix("://");
    match (rest(plain), rest(encrypted)) {
        (Some(rest), _) => Ok((false, rest)),
        (None, Some(rest)) => Ok((true, rest)),
        (None, None) => Err(format!("address must begin with {plain}:// or {encrypted}://")),
    }
}

/// Returns an address as `HOST:PORT`, with `port` if it has none.
fn host_and_port(text: &str, port: u16) -> Result<String, String> {
    let wrong =
        || format!("address must be as in broker.example.com:{port}, without user and path");
    // Only the parts of a URL with a special scheme are checked.
    let url = Url::parse(&format!("https://{text}")).map_err(|_| wrong())?;
    let is_plain = url.path() == "/" && url.username().is_empty() && url.query().is_none();
    let host = url.host_str().filter(|_| is_plain).ok_or_else(wrong)?;
    // The standard port of https counts as none.
    let given = text.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
    Ok(format!("{host}:{}", given.unwrap_or(port)))
}

fn parse_nats(address: &str, secret: Option<Secret>) -> Result<Servers, String> {
    let (address, authority) = extract_root_cert(address);
    let (encrypted, rest) = without_scheme(&address, "nats", "tls")?;
    let scheme = if encrypted { "tls" } else { "nats" };
    let url = |text| Ok(format!("{scheme}://{}", host_and_port(text, NATS_PORT)?));
    let urls = rest.split(',').map(url).collect::<Result<_, String>>()?;
    let credentials = match secret {
        Some(secret) => {
            Credentials::parse(&secret.0).map_err(|error| format!("credentials {error}"))?
        }
        None => Credentials::None,
    };
    Ok(Servers { urls, tls: tls::client(authority.as_deref())?, credentials })
}

fn parse_kafka(
    address: &str,
    topics: BTreeSet<String>,
    secret: Option<Secret>,
    mechanism: Mechanism,
) -> Result<Kafka, String> {
    let (address, authority) = extract_root_cert(address);
    let (encrypted, rest) = without_scheme(&address, "kafka", "kafkas")?;
    let brokers: Result<Vec<String>, String> =
        rest.split(',').map(|one| host_and_port(one, KAFKA_PORT)).collect();
    let user = secret.as_ref().map(Secret::user_and_password).transpose()?;
    let sasl = user.map(|(user, password)| mechanism.of(&user, &password));
    let tls = encrypted.then(|| tls::client(authority.as_deref())).transpose()?;
    Ok(Kafka::new(brokers?, topics, tls, sasl))
}

fn parse_webhook(
    address: &str,
    secret: Option<Secret>,
    clock: Arc<dyn Clock>,
) -> Result<Webhook, String> {
    let url = Url::parse(address).map_err(|_| "address is not a URL")?;
    let is_local =
        url.host_str().is_some_and(|host| ["localhost", "127.0.0.1", "[::1]"].contains(&host));
    if url.scheme() != "https" && !(url.scheme() == "http" && is_local) {
        return Err("address must begin with https://; http:// is for this machine only".to_owned());
    }
    let secret = secret.ok_or("credentials must have the secret, as in { file = \"hook.key\" }")?;
    let keys: Option<Vec<Vec<u8>>> =
        secret.0.split_ascii_whitespace().map(|line| key(&Secret::new(line))).collect();
    let keys = keys.filter(|keys| (1..=2).contains(&keys.len()));
    let keys =
        keys.ok_or("credentials must have one or two lines with whsec_ and 24 to 64 bytes")?;
    Webhook::new(url, keys, clock).map_err(|error| format!("cannot use TLS: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use forwarding::clock::SystemClock;
    use serde_json::{Value, json};

    fn parsed(entries: &Value) -> Result<Vec<ConfiguredSink>, String> {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let entries = serde_json::from_value(entries.clone()).map_err(|error| error.to_string())?;
        check(entries, &clock).map_err(|error| error.to_string())
    }

    #[test]
    fn the_table_lists_sinks() {
        let secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
        let user = "ada:secret";
        let all = parsed(&json!([
            { "name": "bus", "kind": "nats", "address": "nats://127.0.0.1" },
            { "name": "cloud", "kind": "nats", "address": "tls://a.example.com:443,b.example.com",
              "credentials": user },
            { "name": "log", "kind": "kafka", "address": "kafkas://a.example.com,b.example.com:9093",
              "credentials": user, "sasl": "scram-sha-512", "start": "oldest" },
            { "name": "db", "kind": "postgresql", "address": "postgresql://db.example.com/rides?sslrootcert=system",
              "credentials": user },
            { "name": "hook", "kind": "webhook", "address": "https://example.com/hook",
              "credentials": secret, "topics": ["trip.completed", "payment.paid"] },
        ]));
        let all = all.unwrap();
        assert_eq!(all.len(), 5);
        assert_eq!((all[0].start, all[2].start), (Start::Now, Start::Oldest));
        assert!(all[0].wants("trip.created") && !all[4].wants("trip.created"));
        assert!(parsed(&json!([])).unwrap().is_empty());
    }

    #[test]
    fn a_wrong_value_is_named_without_a_secret() {
        let secret = "whsec_short";
        let bus = |change: Value| {
            let mut bus = json!({ "name": "bus", "kind": "nats", "address": "nats://127.0.0.1" });
            bus.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
            bus
        };
        for (change, says) in [
            (json!({ "name": "Bus" }), "name must"),
            (json!({ "name": "mail" }), "for receipts"),
            (json!({ "kind": "pigeon" }), "pigeon"),
            (json!({ "address": "127.0.0.1:4222" }), "nats:// or tls://"),
            (json!({ "address": "nats://ada:secret@host" }), "without user"),
            (json!({ "topics": ["trip.flown"] }), "no topic trip.flown"),
            (json!({ "topics": ["driver.*"] }), "no topic driver.*"),
            (json!({ "location_interval_ms": 1_000 }), "needs driver.location in topics"),
            (json!({ "topics": [DRIVER_LOCATION], "location_interval_ms": 0 }), "1000 to 60000"),
            (json!({ "topics": [DRIVER_LOCATION], "kind": "postgresql" }), "cannot get"),
            (json!({ "kind": "kafka" }), "kafka:// or kafkas://"),
            (
                json!({ "kind": "kafka", "address": "kafkas://a.b,c.d?sslrootcert=/nowhere" }),
                "sslrootcert /nowhere",
            ),
            (
                json!({ "kind": "nats", "address": "tls://a.b?sslrootcert=/nowhere" }),
                "sslrootcert /nowhere",
            ),
            (json!({ "kind": "postgresql" }), "postgresql://"),
            (
                json!({ "kind": "postgresql", "address": "postgresql://a.b?sslrootcert=/nowhere" }),
                "sslrootcert /nowhere",
            ),
            (
                json!({ "kind": "postgresql", "address": "postgresql://ada:s3cret@a.b" }),
                "must not have a password",
            ),
            (
                json!({ "kind": "postgresql", "address": "postgresql://a.b",
                        "credentials": secret }),
                "USER:PASSWORD",
            ),
            (json!({ "kind": "webhook", "address": "http://example.com" }), "https://"),
            (json!({ "kind": "webhook", "address": "https://example.com" }), "secret"),
            (
                json!({ "kind": "webhook", "address": "https://a.b", "credentials": secret }),
                "24 to 64",
            ),
            (json!({ "pasword": "s3cret" }), "pasword"),
        ] {
            let refused = parsed(&json!([bus(change)])).unwrap_err();
            assert!(refused.contains(says), "{refused}");
            assert!(!refused.contains("s3cret") && !refused.contains("whsec_short"), "{refused}");
        }
        let twice = parsed(&json!([bus(json!({})), bus(json!({}))])).unwrap_err();
        assert!(twice.contains("sink 2: name is used twice"), "{twice}");
        let many: Vec<Value> =
            (0..17).map(|n| bus(json!({ "name": format!("bus-{n}") }))).collect();
        assert!(parsed(&json!(many)).unwrap_err().contains("at most 16"));
    }

    #[test]
    fn an_address_has_a_host_and_a_port() {
        let of = |text| host_and_port(text, 4222);
        assert_eq!(of("a.example.com"), Ok("a.example.com:4222".to_owned()));
        assert_eq!(of("a.example.com:443"), Ok("a.example.com:443".to_owned()));
        assert_eq!(of("[::1]:5000"), Ok("[::1]:5000".to_owned()));
        for wrong in ["", "a/b", "a:b", "ada@a"] {
            assert!(of(wrong).is_err(), "{wrong}");
        }
    }
}
