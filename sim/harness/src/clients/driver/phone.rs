//! The driver's phone: one WebSocket to one node, which sends positions and receives offers. When
//! the connection drops, the phone connects to another node with its last cursor. The node then
//! sends everything that the phone has missed, so no other request is needed.

use super::Me;
use super::arrival::arrive;
use crate::clients::client::seen;
use crate::clients::context::ClientContext;
use crate::history::{IncidentSeen, Shown, What};
use crate::random::SeededRng;
use api::{DriverMessage, Offer, Trip};
use futures_util::{SinkExt, StreamExt};
use proto::TripId;
use proto::units::Point;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, timeout};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, connect_async_with_config};

/// Timeout for opening a WebSocket, in real time.
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// Longest pause before the next node is tried. It is random, so that the thousand phones of a
/// killed node do not reconnect in the same millisecond.
const REDIAL_MS: f64 = 300.0;
/// The pause grows with each node in a row that does not answer, up to this many times. While a
/// whole region is down, thousands of phones would otherwise keep the machine busy.
const REDIAL_TIMES_MAX: u32 = 10;

/// Read buffer of a socket. An offer has some 600 bytes. The library's default of 128 KiB would
/// need half a gigabyte for a large fleet.
const READ_BUFFER_BYTES: usize = 4 << 10;
/// The largest frame that a node may send.
const FRAME_MAX_BYTES: usize = 64 << 10;
/// The beginning of the id of an emergency. No message to a driver may have one.
const INCIDENT: &str = "sos_";

type Socket = WebSocketStream<MaybeTlsStream<TcpStream>>;

/// Runs a phone until its task is dropped.
pub(in crate::clients::driver) async fn carry(
    world: Arc<ClientContext>,
    me: Arc<Me>,
    mut dice: SeededRng,
    jobs: mpsc::Sender<Trip>,
) {
    let mut last = None;
    let mut cursor = None;
    let mut region = world.region.number();
    let mut refused: u32 = 0;
    loop {
        if world.region.number() != region {
            region = world.region.number();
            Box::pin(arrive(&world, &me, &mut dice, &jobs)).await;
            // It is a place in a log of the last region.
            cursor = None;
        }
        let node = dice.other_than(world.doors.seats(), last);
        last = Some(node);
        refused += 1;
        if let Some(socket) = dial(&world, &me, node, cursor.as_deref()).await {
            refused = 0;
            world.tally.sockets.up();
            talk(&world, &me, (node, socket), &mut cursor, &mut dice, &jobs).await;
            world.tally.sockets.down();
            world.tally.sockets_lost.up();
        }
        let times = refused.clamp(1, REDIAL_TIMES_MAX);
        let pause_s = dice.between(0.0, REDIAL_MS * f64::from(times)) / 1000.0;
        tokio::select! {
            () = tokio::time::sleep(Duration::from_secs_f64(pause_s)) => {}
            () = world.region.other_than(region) => {}
        }
    }
}

async fn dial(world: &ClientContext, me: &Me, node: usize, cursor: Option<&str>) -> Option<Socket> {
    let cursor = cursor.map_or_else(String::new, |cursor| format!("?cursor={cursor}"));
    let url = format!("ws://{}/v1/drivers/{}/stream{cursor}", world.doors.at(node), me.id);
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER_BYTES)
        .max_message_size(Some(FRAME_MAX_BYTES))
        .max_frame_size(Some(FRAME_MAX_BYTES));
    let dialled = timeout(DIAL_TIMEOUT, connect_async_with_config(url, Some(config), true)).await;
    let (socket, _response) = dialled.ok()?.ok()?;
    Some(socket)
}

/// Sends positions and handles messages until the connection drops. Updates the cursor.
async fn talk(
    world: &Arc<ClientContext>,
    me: &Arc<Me>,
    (node, mut socket): (usize, Socket),
    cursor: &mut Option<String>,
    dice: &mut SeededRng,
    jobs: &mpsc::Sender<Trip>,
) {
    let mut ticks = tokio::time::interval(world.ping_period);
    // After a delay, one position replaces all that were missed: sending all of them would only add
    // load.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut frame = String::new();
    loop {
        tokio::select! {
            received = socket.next() => match received {
                Some(Ok(Message::Text(text))) => {
                    if let Some(next) = hear(world, me, &text, dice, jobs) {
                        *cursor = Some(next);
                    }
                }
                Some(Ok(
                    Message::Binary(_) | Message::Ping(_) | Message::Pong(_) | Message::Frame(_),
                )) => {}
                Some(Ok(Message::Close(_)) | Err(_)) | None => return,
            },
            _ = ticks.tick() => {
                write_ping(&mut frame, me.position(world.pace.now()), world.pace.wall().0);
                if socket.send(Message::text(frame.as_str())).await.is_err() {
                    return;
                }
                world.tally.pings.up();
                world.tally.pings_to[node].up();
            }
        }
    }
}

/// Writes a position frame. It is sent thousands of times a second, so it is written without a
/// serializer.
fn write_ping(frame: &mut String, at: Point, ts: u64) {
    frame.clear();
    let lat = at.lat();
    let lng = at.lng();
    // Writing to a string cannot fail.
    let _infallible = write!(frame, r#"{{"type":"ping","lat":{lat:.7},"lng":{lng:.7},"ts":{ts}}}"#);
}

/// Handles a message. Returns its cursor.
fn hear(
    world: &Arc<ClientContext>,
    me: &Arc<Me>,
    text: &str,
    dice: &mut SeededRng,
    jobs: &mpsc::Sender<Trip>,
) -> Option<String> {
    if text.contains(INCIDENT) {
        let what = format!("a message to driver {}: {text}", me.id);
        world.history.note(What::Incident(IncidentSeen::Leaked { what }));
    }
    let down = match serde_json::from_str::<DriverMessage>(text) {
        Ok(down) => down,
        Err(error) => {
            world.tally.outcome("unreadable frame");
            let code = "UNREADABLE".into();
            let detail = format!("{error}: {text}");
            world.history.note(What::Refused { request: "socket".into(), code, detail });
            return None;
        }
    };
    let cursor = down.cursor().map(ToOwned::to_owned);
    match down {
        DriverMessage::Offer { offer, cursor: _ } => {
            if !me.is_news(offer.offer_id) {
                return cursor;
            }
            world.tally.offers.up();
            world.tally.offer_way.add(world.pace.wall().0.saturating_sub(offer.created_at_ms));
            let driver = me.id;
            let booking = offer.booking_id;
            world.history.note(What::OfferSeen { offer: offer.offer_id, booking, driver });
            if let Ok(hand) = Arc::clone(&me.answering).try_acquire_owned() {
                let world = Arc::clone(world);
                let me = Arc::clone(me);
                let mut dice = dice.fork();
                let jobs = jobs.clone();
                tokio::spawn(async move {
                    answer(&world, &me, *offer, dice.fork(), &jobs).await;
                    drop(hand);
                    // The answer to the accept may be lost, but a message has named the trip.
                    if let Some(trip) = me.unknown_trip() {
                        adopt(&world, &me, trip, dice, &jobs).await;
                    }
                });
            }
        }
        DriverMessage::Trip { trip_id, status, .. } if status.is_over() => {
            me.copies.expire();
            me.called_off.send_replace(Some(trip_id));
        }
        // An unknown trip: the answer to the accept was lost for good. But while an accept is still
        // under way, its answer will bring the trip.
        DriverMessage::Trip { trip_id, .. } => {
            me.hear_of(trip_id);
            let idle = me.answering.available_permits() == crate::clients::driver::ANSWERS_MAX;
            if idle && let Some(trip) = me.unknown_trip() {
                let world = Arc::clone(world);
                let me = Arc::clone(me);
                let dice = dice.fork();
                let jobs = jobs.clone();
                tokio::spawn(async move { adopt(&world, &me, trip, dice, &jobs).await });
            }
        }
        DriverMessage::Error { code, detail: _ } => {
            world.tally.outcome(&format!("socket error {code}"))
        }
        DriverMessage::Hello { .. }
        | DriverMessage::NextOffer { .. }
        | DriverMessage::OfferEnded { .. }
        | DriverMessage::OffDuty { .. }
        | DriverMessage::Cursor { .. }
        | DriverMessage::Unknown => {}
    }
    cursor
}

/// Accepts or declines an offer after a short delay, and retries until there is a final answer.
async fn answer(
    world: &ClientContext,
    me: &Me,
    offer: Offer,
    mut dice: SeededRng,
    jobs: &mpsc::Sender<Trip>,
) {
    let (least_ms, most_ms) = world.habits.think_ms;
    let think_s = dice.between(least_ms as f64, most_ms as f64) / 1000.0 / world.habits.speed;
    let came_at = world.client.mono();
    tokio::time::sleep(Duration::from_secs_f64(think_s)).await;
    let id = offer.offer_id;
    // An answer is useless once the offer has expired.
    let left_ms = offer.expires_in_ms.saturating_sub(world.client.mono().since(came_at));
    if left_ms == 0 {
        return;
    }
    if !dice.chance(world.habits.acceptance) {
        // The result does not matter: the offer is declined, or was over before.
        let call = world.client.api.decline(me.id, id).within_ms(left_ms);
        let _answer = world.client.ask(call, &mut dice).await;
        return;
    }
    let call = world.client.api.accept(me.id, id).within_ms(left_ms);
    let name = call.name();
    let asked_ms = world.history.now_ms();
    match world.client.ask(call, &mut dice).await {
        Ok(trip) => {
            world.tally.assigned.up();
            world.tally.decision_took.add(world.history.now_ms().saturating_sub(asked_ms));
            let shown = Shown::trip(asked_ms, trip.trip_id, &(&trip).into());
            world.history.note(What::Shown(shown));
            let booking = trip.booking_id;
            let driver = trip.driver_id;
            world.history.note(What::AcceptAcked {
                offer: id,
                booking,
                trip: trip.trip_id,
                driver,
            });
            take(world, me, trip, jobs);
        }
        // The offer expired, or another driver got the ride. If there was no final answer, the
        // driver may have a trip. Then a message names it, now or later.
        Err(failure) => world.history.note(seen(name, &failure)),
    }
}

async fn adopt(
    world: &ClientContext,
    me: &Me,
    trip: TripId,
    mut dice: SeededRng,
    jobs: &mpsc::Sender<Trip>,
) {
    if let Ok(trip) = world.client.ask(world.client.api.trip(trip), &mut dice).await
        && !trip.status.is_over()
        && trip.driver_id == me.id
    {
        take(world, me, trip, jobs);
    }
}

/// Hands a new trip to the car. If the queue is full, the history already shows the mistake of the
/// cluster.
fn take(world: &ClientContext, me: &Me, trip: Trip, jobs: &mpsc::Sender<Trip>) {
    if me.is_new_trip(trip.trip_id) {
        me.copies.expire();
        world.region.found_driver(trip.booking_id);
        let _full = jobs.try_send(trip);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ping_is_the_json_the_contract_names() {
        let mut frame = String::from("old");
        write_ping(&mut frame, Point::from_degrees(40.75, -73.98).unwrap(), 1_700_000_000_123);
        let json: serde_json::Value = serde_json::from_str(&frame).unwrap();
        assert_eq!(json["type"], "ping");
        assert_eq!((json["lat"].as_f64(), json["lng"].as_f64()), (Some(40.75), Some(-73.98)));
        assert_eq!(json["ts"], 1_700_000_000_123u64);
    }
}
