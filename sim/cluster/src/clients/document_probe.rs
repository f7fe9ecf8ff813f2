//! An operator who keeps changing a large document, to check that ready nodes keep up.
//!
//! A replica that still answers heartbeats can look healthy while it receives no entries. So during
//! a long fault, each node must show an acknowledged version within [`LAG_MAX`], or not be ready.
//! The changes also give [`crate::invariants::monotonic`] versions that could fall.

use super::City;
use super::phone::get_once;
use crate::invariants::Violation;
use crate::plan::feature::Feature;
use crate::world::hosts::name;
use crate::world::libc_overrides;
use serde_json::json;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

const INVARIANT: &str = "a ready node keeps up";
const PATH: &str = "/v1/documents/places";
/// With this many places, the document does not pass an MTU black hole.
const PLACES: usize = 40;
const WRITE_INTERVAL: Duration = Duration::from_secs(2);
const READ_INTERVAL: Duration = Duration::from_secs(1);
/// How long a ready node may lack a version.
pub const LAG_MAX: Duration = Duration::from_secs(30);

/// A version, and when it was acknowledged.
#[derive(Debug, Clone, Copy)]
struct Ack {
    version: u64,
    at: Duration,
}

/// Runs until all faults have ended.
pub async fn run(city: Rc<City>) {
    let acks = RefCell::default();
    tokio::join!(write(&city, &acks), check_progress(&city, &acks));
}

async fn write(city: &City, acks: &RefCell<Vec<Ack>>) {
    let mut phone = city.phone("cartographer");
    let mut version = 0;
    while !city.is_closing() {
        let place = |n| json!({ "name": format!("Rank {version}.{n}"), "lat": 1.5, "lng": 1.5 });
        let places: Vec<_> = (0..PLACES).map(place).collect();
        let change = json!({ "version": version, "body": { "places": places } });
        let stored = super::expect_success("storing places", phone.put(PATH, change).await);
        version = stored["version"].as_u64().expect("a document has a version");
        acks.borrow_mut().push(Ack { version, at: libc_overrides::now() });
        city.pause(WRITE_INTERVAL).await;
    }
}

/// Many short faults can keep group 0 without a majority for most of a run. A node that restarts
/// then is rightly ready with what it has, so only runs with one long fault are checked.
async fn check_progress(city: &City, acks: &RefCell<Vec<Ack>>) {
    while city.plan.has(Feature::LongFault) && !city.is_closing() {
        sleep(READ_INTERVAL).await;
        let now = libc_overrides::now();
        let due = acks.borrow().iter().rfind(|ack| ack.at + LAG_MAX <= now).copied();
        let Some(Ack { version, at }) = due else { continue };
        for node in city.cluster.running() {
            if let Some(shown) = version_if_ready(node).await.filter(|shown| *shown < version) {
                let what = format!(
                    "{} is ready with version {shown} at {now:?}, but version {version} was \
                     acknowledged at {at:?}",
                    name(node)
                );
                return city.report_violations([Violation::new(INVARIANT, what)]);
            }
        }
    }
}

/// Readiness is read first, because a node may catch up between the two requests.
async fn version_if_ready(node: usize) -> Option<u64> {
    get_once(node, "/readyz").await.ok().filter(|(status, _)| *status == 200)?;
    match get_once(node, PATH).await.ok()? {
        (404, _) => Some(0),
        (_, document) => document["version"].as_u64(),
    }
}
