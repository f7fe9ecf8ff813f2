//! Queue zones, in which drivers get offers in queue order: the zones, their queues, and a driver's
//! place.

use crate::App;
use crate::http::openapi;
use crate::input::place::point;
use api::input::Check;
use api::{LatLng, NewZone, NewZones, PolicyChange, Queue, QueuePlace, QueuedDriver, Zone, Zones};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use domain::policy::tenants::Tenants;
use domain::policy::zone::{QueueZone, QueueZones};
use forwarding::router::Served;
use http_server::access;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::problem::Problem;
use http_server::reader::{DataKind, Reader};
use http_server::response::{Json, Reply};
use proto::code::Refusal;
use proto::record::matching::queue;
use proto::record::people::party::Party;
use proto::rpc::GetQueue;
use proto::{Code, DriverId, ZoneId, record};
use serde_json::Map;

/// How far around a driver to look for their queue, in metres. Drivers keep their place for a while
/// after they leave a zone.
const QUEUE_SEARCH_RADIUS_M: u32 = 10_000;
/// Maximum number of queues that are read to find one driver.
const QUEUES_SEARCHED_MAX: usize = 4;

fn queue_zone(tenants: &Tenants, new: NewZone) -> Result<QueueZone, Problem> {
    let NewZone { name, ring, grace_s, refusals, queue, tenant } = new;
    let name = name.check("zones.name")?;
    let number = |name: String| {
        let entry = tenants.named(&name).and_then(|scope| tenants.get(scope));
        let unknown =
            || Problem::bad_request("zones.tenant", "must be a name in the document `tenants`");
        entry.map(|(_, entry)| entry.number).ok_or_else(unknown)
    };
    let tenant = tenant.map(number).transpose()?;
    let corners = ring.into_iter().map(|LatLng { lat, lng }| point("zones.ring", lat, lng));
    let ring = corners.collect::<Result<_, _>>()?;
    Ok(QueueZone { name, ring, grace_ms: grace_s.saturating_mul(1_000), refusals, queue, tenant })
}

fn zone_of(tenants: &Tenants, zone: &QueueZone) -> Zone {
    let QueueZone { name, ring, grace_ms, refusals, queue, .. } = zone;
    Zone {
        zone_id: zone.id(),
        name: name.clone(),
        ring: ring.iter().map(|corner| (*corner).into()).collect(),
        grace_s: grace_ms / 1_000,
        refusals: *refusals,
        queue: *queue,
        tenant: tenants.name(zone.scope()).map(str::to_owned),
    }
}

fn queue_of(reader: Reader, queue: record::Queue) -> Result<Queue, Refusal> {
    reader.require_office(DataKind::Dispatch)?;
    let queued = |(place, it): (usize, &queue::QueuePlace)| QueuedDriver {
        place,
        driver_id: it.driver,
        since_ms: it.since.0,
        waited_s: reader.now().since(it.since) / 1_000,
    };
    Ok(Queue { zone_id: queue.zone, drivers: (1..).zip(&queue.places).map(queued).collect() })
}

access!(zones: DRIVER | GATEWAY | DISPATCHER | SUPPORT, Filtered, before_ready, unaudited);
/// Lists the queue zones.
///
/// For drivers, operators and gateways. Changes reach each node after a moment.
#[utoipa::path(
    get,
    path = "/v1/zones",
    tag = "zones",
    responses((status = 200, description = "The zones", body = Zones), openapi::Operations),
)]
pub(crate) async fn zones(State(app): State<App>, call: RequestContext) -> Reply {
    let (version, policy) = app.documents.policy()?;
    let tenants = app.documents.current().tenants();
    let seen = policy.queue_zones.seen_by(call.scope());
    let zones = seen.iter().map(|zone| zone_of(&tenants, zone)).collect();
    Ok(Json(Zones { version, zones }).into_response())
}

access!(set_zones: OPERATOR, Platform, before_ready);
/// Replaces all queue zones, on all nodes.
///
/// For operators. The zones are part of the policy. A zone that keeps its name keeps its queue.
#[utoipa::path(
    put,
    path = "/v1/zones",
    tag = "zones",
    request_body = NewZones,
    responses((status = 200, description = "The zones", body = Zones), openapi::SetZones),
)]
pub(crate) async fn set_zones(
    State(app): State<App>,
    call: RequestContext,
    sent: JsonBody<NewZones>,
) -> Reply {
    let NewZones { version, zones } = sent.value;
    let tenants = app.documents.current().tenants();
    let zones = zones.into_iter().map(|new| queue_zone(&tenants, new));
    let zones: Vec<QueueZone> = zones.collect::<Result<_, _>>()?;
    let zones = QueueZones::from(zones);
    if let Some(problem) = zones.problem() {
        return Err(Problem::bad_request("zones", problem));
    }
    let value = serde_json::to_value(&zones).unwrap_or_default();
    let set = Map::from_iter([("queue_zones".to_owned(), value)]);
    let change = PolicyChange { version, set };
    let policy = app.documents.change_policy(change, call.author().to_owned()).await?;
    let zones = zones.iter().map(|zone| zone_of(&tenants, zone)).collect();
    Ok(Json(Zones { version: policy.version, zones }).into_response())
}

access!(queue: GATEWAY | DISPATCHER, Zone);
/// Returns the drivers in a queue, in the order in which they get offers.
///
/// For operators and gateways.
#[utoipa::path(
    get,
    path = "/v1/zones/{id}/queue",
    tag = "zones",
    params(("id" = ZoneId, Path)),
    responses((status = 200, description = "The queue", body = Queue), openapi::ReadQueue),
)]
pub(crate) async fn queue(
    State(app): State<App>,
    call: RequestContext,
    Id(zone): Id<ZoneId>,
) -> Reply {
    if app.documents.current().policy.load().queue_zones.get(zone).is_none() {
        return Err(Refusal::from(Code::ZoneNotFound).into());
    }
    let served = app.router.send(GetQueue { zone }, call.context()).await;
    call.respond(StatusCode::OK, served, queue_of)
}

access!(place: DRIVER | GATEWAY | DISPATCHER | SUPPORT, Driver);
/// Returns a driver's place in a queue.
///
/// Only zones near the driver's last position are searched. The driver's stream does not report the
/// place, so apps read it again, such as every 30 s.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}/queue",
    tag = "zones",
    params(("id" = DriverId, Path)),
    responses((status = 200, description = "The place", body = QueuePlace), openapi::OwnPlace),
)]
pub(crate) async fn place(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
) -> Reply {
    let policy = app.documents.current().policy.load_full();
    let fix = app.streams.last_position(driver).await;
    let scope = policy.scope_of(driver.slot());
    let near = fix
        .map(|fix| policy.queue_zones.near(scope, fix.point, QUEUE_SEARCH_RADIUS_M))
        .unwrap_or_default();
    for zone in near.into_iter().take(QUEUES_SEARCHED_MAX) {
        let Served { result, by, hops } =
            app.router.send(GetQueue { zone: zone.id() }, call.context()).await;
        let view = result.map(|queue| driver_position(zone, &queue, driver)).transpose();
        if let Some(result) = view {
            return call.respond(StatusCode::OK, Served { result, by, hops }, |reader, place| {
                reader.require_owner(DataKind::Dispatch, Party::Driver(driver)).map(|()| place)
            });
        }
    }
    Err(Refusal::from(Code::NotQueued).into())
}

fn driver_position(
    zone: &QueueZone,
    queue: &record::Queue,
    driver: DriverId,
) -> Option<QueuePlace> {
    let at = queue.position(driver)?;
    Some(QueuePlace {
        zone_id: queue.zone,
        zone: zone.name.clone(),
        place: at + 1,
        of: queue.places.len(),
        since_ms: queue.places[at].since.0,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_without_details_has_the_defaults_of_the_policy() {
        let new = serde_json::from_str(r#"{"name":"a","ring":[]}"#).unwrap();
        let of_policy = serde_json::from_str(r#"{"name":"a","ring":[]}"#).unwrap();
        assert_eq!(queue_zone(&Tenants::default(), new).unwrap(), of_policy);
    }
}
