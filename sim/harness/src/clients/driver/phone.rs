//! The driver's phone: one WebSocket to one node, which sends positions and receives offers. When
//! the connection drops, the phone connects to another node with its last cursor. The node then
//! sends everything that the phone has missed, so no other request is needed.

use super::DriverState;
use super::arrival::arrive;
use super::silence::{self, Signal};
use crate::clients::client::seen;
use crate::clients::context::ClientContext;
use crate::clients::network::Connection;
use crate::history::dispatch::{DispatchObservation, STALL_MS};
use crate::history::{IncidentObservation, ObservedState, Operation, Step};
use crate::random::SeededRng;
use api::client::Failure;
use api::{DriverMessage, DriverStatus, Fix, Offer, Trip};
use futures_util::{FutureExt, SinkExt, StreamExt};
use proto::TripId;
use proto::units::Point;
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, timeout};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

/// Phones spread their positions over a ping period that is longer than this.
const PING_JITTER_THRESHOLD: Duration = Duration::from_secs(1);
/// Timeout for opening a WebSocket, in real time.
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// Longest pause before the next node is tried. It is random, so that the thousand phones of a
/// killed node do not reconnect in the same millisecond.
const RECONNECT_BACKOFF_MS: f64 = 300.0;
/// The pause grows with each node in a row that does not respond, up to this many times. While a
/// whole region is down, thousands of phones would otherwise keep the machine busy.
const REDIAL_TIMES_MAX: u32 = 10;
/// The pause before a trip is read again, after all tries of a read have failed.
const REREAD_DELAY: Duration = Duration::from_secs(1);

/// Read buffer of a socket. An offer has some 600 bytes. The library's default of 128 KiB would
/// need half a gigabyte for a large fleet.
const READ_BUFFER_BYTES: usize = 4 << 10;
/// The largest frame that a node may send.
const FRAME_MAX_BYTES: usize = 64 << 10;
/// The beginning of the id of an emergency. No message to a driver may have one.
const INCIDENT_ID_PREFIX: &str = "sos_";

type Socket = WebSocketStream<Box<dyn Connection>>;

/// Runs a phone until its task is dropped.
pub(in crate::clients::driver) async fn run_phone(
    context: Arc<ClientContext>,
    me: Arc<DriverState>,
    mut rng: SeededRng,
    jobs: mpsc::Sender<Trip>,
) {
    let mut last = None;
    let mut cursor = None;
    let mut region = context.region.number();
    let mut refused: u32 = 0;
    loop {
        me.wait_for_signal().await;
        if context.region.number() != region {
            region = context.region.number();
            Box::pin(arrive(&context, &me, &mut rng, &jobs)).await;
            // It is a place in a log of the last region.
            cursor = None;
        }
        let node = rng.other_than(context.addresses.node_count(), last);
        last = Some(node);
        refused += 1;
        // The list can shrink while the socket is open, so the index is resolved only once.
        let address = context.addresses.at(node);
        if let Some(socket) = dial(&context, &me, address, cursor.as_deref()).await {
            refused = 0;
            context.counters.sockets.inc();
            note_reporting(&context, &me, Some(address), true);
            run_socket(&context, &me, (node, address), socket, &mut cursor, &mut rng, &jobs).await;
            note_reporting(&context, &me, Some(address), false);
            context.counters.sockets.dec();
            context.counters.sockets_lost.inc();
        }
        let times = refused.clamp(1, REDIAL_TIMES_MAX);
        let pause_s = rng.between(0.0, RECONNECT_BACKOFF_MS * f64::from(times)) / 1000.0;
        tokio::select! {
            () = tokio::time::sleep(Duration::from_secs_f64(pause_s)) => {}
            () = context.region.wait_for_change(region) => {}
        }
    }
}

fn note_reporting(
    context: &ClientContext,
    me: &DriverState,
    node: Option<SocketAddr>,
    is_on: bool,
) {
    context.history.note_dispatch(DispatchObservation::Reporting { driver: me.id, is_on, node });
}

async fn dial(
    context: &ClientContext,
    me: &DriverState,
    address: SocketAddr,
    cursor: Option<&str>,
) -> Option<Socket> {
    let cursor = cursor.map_or_else(String::new, |cursor| format!("?cursor={cursor}"));
    let url = format!("ws://{address}/v1/drivers/{}/stream{cursor}", me.id);
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER_BYTES)
        .max_message_size(Some(FRAME_MAX_BYTES))
        .max_frame_size(Some(FRAME_MAX_BYTES));
    let opening = async {
        let stream = context.client.network.connect(address).await.ok()?;
        client_async_with_config(url, stream, Some(config)).await.ok()
    };
    let (socket, _response) = timeout(DIAL_TIMEOUT, opening).await.ok()??;
    Some(socket)
}

/// Sends positions and handles messages until the connection drops. Updates the cursor.
async fn run_socket(
    context: &Arc<ClientContext>,
    me: &Arc<DriverState>,
    (node, address): (usize, SocketAddr),
    mut socket: Socket,
    cursor: &mut Option<String>,
    rng: &mut SeededRng,
    jobs: &mpsc::Sender<Trip>,
) {
    let mut ticks = tokio::time::interval(context.ping_period);
    // After a delay, one position replaces all that were missed: sending all of them would only add
    // load.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // All phones connect at once. With a long period their positions would arrive in bursts, so the
    // second one is sent at a random time of the period.
    let mut phase = (context.ping_period > PING_JITTER_THRESHOLD)
        .then(|| context.ping_period.mul_f64(rng.between(0.0, 1.0)));
    let mut frame = String::new();
    let mut silent = Duration::ZERO;
    loop {
        match me.signal() {
            Signal::Online { .. } => {}
            Signal::Disconnected => return,
            Signal::Frozen => {
                note_reporting(context, me, Some(address), false);
                me.wait_for_signal().await;
                note_reporting(context, me, Some(address), true);
            }
        }
        tokio::select! {
            received = socket.next().inspect(|_| silent = Duration::ZERO) => match received {
                Some(Ok(Message::Text(text))) => {
                    if let Some(next) = handle_message(context, me, &text, rng, jobs) {
                        *cursor = Some(next);
                    }
                }
                Some(Ok(
                    Message::Binary(_) | Message::Ping(_) | Message::Pong(_) | Message::Frame(_),
                )) => {}
                Some(Ok(Message::Close(_)) | Err(_)) | None => return,
            },
            _ = ticks.tick() => {
                if let Some(phase) = phase.take() {
                    ticks.reset_after(phase);
                }
                silent += context.ping_period;
                if silent > context.habits.silence_max {
                    return;
                }
                write_ping(&mut frame, me.position(context.city_clock.now()), context.city_clock.wall().0);
                if socket.send(Message::text(frame.as_str())).await.is_err() {
                    return;
                }
                context.counters.pings.inc();
                context.counters.pings_to[node].inc();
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
fn handle_message(
    context: &Arc<ClientContext>,
    me: &Arc<DriverState>,
    text: &str,
    rng: &mut SeededRng,
    jobs: &mpsc::Sender<Trip>,
) -> Option<String> {
    if text.contains(INCIDENT_ID_PREFIX) {
        let what = format!("a message to driver {}: {text}", me.id);
        context.history.note(Operation::Incident(IncidentObservation::Leaked { what }));
    }
    let down = match serde_json::from_str::<DriverMessage>(text) {
        Ok(down) => down,
        Err(error) => {
            context.counters.count_outcome("unreadable frame");
            let code = "UNREADABLE".into();
            let detail = format!("{error}: {text}");
            context.history.note(Operation::Refused { request: "socket".into(), code, detail });
            return None;
        }
    };
    let cursor = down.cursor().map(ToOwned::to_owned);
    match down {
        DriverMessage::Offer { offer, .. } => on_offer(context, me, *offer, rng, jobs),
        DriverMessage::Trip { trip_id, status, .. } if status.is_over() => {
            me.copies.expire();
            me.cancelled_trip.send_replace(Some(trip_id));
        }
        // An unknown trip: the response to the accept was lost for good. But while an accept is
        // still under way, its response will bring the trip.
        DriverMessage::Trip { trip_id, .. } => on_trip(context, me, trip_id, rng, jobs),
        DriverMessage::Error { code, detail: _ } => {
            context.counters.count_outcome(&format!("socket error {code}"))
        }
        DriverMessage::OffDuty { .. } if silence::may_end_duty(context) => {
            silence::resume_duty(context, me, rng.fork());
        }
        DriverMessage::OffDuty { .. } => {
            context.history.note_dispatch(DispatchObservation::Unavailable { driver: me.id });
        }
        DriverMessage::Hello { .. }
        | DriverMessage::Itinerary { .. }
        | DriverMessage::OfferEnded { .. }
        | DriverMessage::Advice { .. }
        | DriverMessage::Cursor { .. }
        | DriverMessage::DriverState { .. }
        | DriverMessage::TripState { .. }
        | DriverMessage::Unknown => {}
    }
    cursor
}

/// Runs a phone without a WebSocket until its task is dropped. No request is retried: the next pass
/// sends a newer one.
pub(super) async fn poll(
    context: Arc<ClientContext>,
    me: Arc<DriverState>,
    mut rng: SeededRng,
    jobs: mpsc::Sender<Trip>,
) {
    let api = &context.client.api;
    let within_ms = u64::try_from(context.ping_period.as_millis()).unwrap_or(u64::MAX);
    let mut is_reporting = false;
    let mut region = context.region.number();
    loop {
        if context.region.number() != region {
            region = context.region.number();
            Box::pin(arrive(&context, &me, &mut rng, &jobs)).await;
        }
        if !matches!(me.signal(), Signal::Online { .. }) && std::mem::take(&mut is_reporting) {
            note_reporting(&context, &me, None, false);
        }
        me.wait_for_signal().await;
        let fix = Fix::at(me.position(context.city_clock.now()), context.city_clock.wall());
        let (applied, offers, driver) = tokio::join!(
            api.ping(me.id, fix).within_ms(within_ms).into_future(),
            api.offers(me.id).within_ms(within_ms).into_future(),
            api.driver(me.id).within_ms(within_ms).into_future(),
        );
        if applied.is_ok() != is_reporting {
            is_reporting = applied.is_ok();
            note_reporting(&context, &me, None, is_reporting);
        }
        let is_off_duty = driver.as_ref().is_ok_and(|it| it.status == DriverStatus::Offline);
        if is_off_duty && silence::may_end_duty(&context) {
            silence::resume_duty(&context, &me, rng.fork());
        }
        if let Some(trip) = driver.ok().and_then(|driver| driver.current_trip_id) {
            on_trip(&context, &me, trip, &mut rng, &jobs);
        }
        for offer in offers.into_iter().flat_map(|offers| offers.offers) {
            on_offer(&context, &me, offer, &mut rng, &jobs);
        }
        tokio::time::sleep(context.ping_period).await;
    }
}

/// Responds to an offer in a task, unless it is a repeat.
fn on_offer(
    context: &Arc<ClientContext>,
    me: &Arc<DriverState>,
    offer: Offer,
    rng: &mut SeededRng,
    jobs: &mpsc::Sender<Trip>,
) {
    if !me.is_news(offer.offer_id) {
        return;
    }
    context.counters.offers.inc();
    // The time in which the phone was silent is no delay of the cluster.
    let online_ms = if let Signal::Online { since_ms } = me.signal() { since_ms } else { 0 };
    let way_ms = context.city_clock.wall().0.saturating_sub(offer.created_at_ms.max(online_ms));
    context.counters.offer_delivery.add(way_ms);
    // A stalled disk delays offers, but no read.
    if way_ms >= STALL_MS {
        let since_ms = context.history.now_ms().saturating_sub(way_ms);
        context.history.note_dispatch(DispatchObservation::Stalled { since_ms });
    }
    let booking = offer.booking_id;
    context.history.note(Operation::OfferSeen { offer: offer.offer_id, booking, driver: me.id });
    let Ok(hand) = Arc::clone(&me.responding).try_acquire_owned() else { return };
    let context = Arc::clone(context);
    let me = Arc::clone(me);
    let mut rng = rng.fork();
    let jobs = jobs.clone();
    tokio::spawn(async move {
        respond(&context, &me, offer, rng.fork(), &jobs).await;
        drop(hand);
        // The response to the accept may be lost, but a message has named the trip.
        if let Some(trip) = me.unknown_trip() {
            adopt_trip(&context, &me, trip, rng, &jobs).await;
        }
    });
}

/// Looks at a trip that the cluster names, if it is new. While an accept is under way, its response
/// will bring the trip.
fn on_trip(
    context: &Arc<ClientContext>,
    me: &Arc<DriverState>,
    trip: TripId,
    rng: &mut SeededRng,
    jobs: &mpsc::Sender<Trip>,
) {
    me.note_trip(trip);
    if me.responding.available_permits() == super::RESPONSES_MAX
        && let Some(trip) = me.unknown_trip()
    {
        let context = Arc::clone(context);
        let me = Arc::clone(me);
        let rng = rng.fork();
        let jobs = jobs.clone();
        tokio::spawn(async move { adopt_trip(&context, &me, trip, rng, &jobs).await });
    }
}

/// Accepts or declines an offer after a short delay, and retries until there is a final response.
async fn respond(
    context: &ClientContext,
    me: &DriverState,
    offer: Offer,
    mut rng: SeededRng,
    jobs: &mpsc::Sender<Trip>,
) {
    let ClientContext { client, counters, habits, history, .. } = context;
    let (least_ms, most_ms) = habits.think_ms;
    let think_s = rng.between(least_ms as f64, most_ms as f64) / 1000.0 / habits.speed;
    let came_at = client.mono();
    tokio::time::sleep(Duration::from_secs_f64(think_s)).await;
    me.wait_for_signal().await;
    let id = offer.offer_id;
    // A response is useless once the offer has expired.
    let left_ms = offer.expires_in_ms.saturating_sub(client.mono().since(came_at));
    if left_ms == 0 || rng.chance(habits.ignoring) {
        return;
    }
    let may_decline = || !habits.declines_once || context.declined.lock().insert(offer.booking_id);
    if !rng.chance(habits.acceptance) && may_decline() {
        // The result does not matter: the offer is declined, or was over before.
        let _response =
            client.send(client.api.decline(me.id, id).within_ms(left_ms), &mut rng).await;
        return;
    }
    let call =
        client.api.accept(me.id, id).within_ms(left_ms).with_backup(context.exchanges.is_some());
    let name = call.name();
    let sent_ms = history.now_ms();
    match client.send(call, &mut rng).await {
        Ok(trip) => {
            me.copies.keep(context, &trip);
            counters.decision_latency.add(history.now_ms().saturating_sub(sent_ms));
            history.note(Operation::Shown(ObservedState::trip(
                sent_ms,
                trip.trip_id,
                &(&trip).into(),
            )));
            counters.assigned.inc();
            let Trip { booking_id: booking, trip_id, driver_id: driver, .. } = trip;
            history.note(Operation::AcceptAcked { offer: id, booking, trip: trip_id, driver });
            if trip.next_ride {
                counters.next_rides.inc();
                // Some drivers try to begin a next ride at once, which the cluster must refuse.
                if rng.chance(habits.driver_cancels * 4.0) {
                    let _refused =
                        super::trips::step(context, me, trip_id, Step::Arrive, &mut rng).await;
                }
            } else if trip.itinerary.as_ref().is_some_and(|itinerary| itinerary.stops.len() > 2) {
                counters.joined_rides.inc();
            }
            take_trip(context, me, trip, jobs);
        }
        // The offer expired, or another driver got the ride. If there was no final response, the
        // driver may have a trip. Then a message names it, now or later.
        Err(failure) => history.note(seen(name, &failure)),
    }
}

/// Takes a trip that no response to an accept has brought, because it was lost. Like the driver's
/// page, it repeats the read until the cluster responds.
async fn adopt_trip(
    context: &ClientContext,
    me: &DriverState,
    trip: TripId,
    mut rng: SeededRng,
    jobs: &mpsc::Sender<Trip>,
) {
    let response = loop {
        let response = context.client.send(context.client.api.trip(trip), &mut rng).await;
        if jobs.is_closed() || !matches!(response, Err(Failure::OutcomeUnknown(_))) {
            break response;
        }
        tokio::time::sleep(REREAD_DELAY).await;
    };
    if let Ok(trip) = response
        && !trip.status.is_over()
        && trip.driver_id == me.id
    {
        me.copies.expire();
        take_trip(context, me, trip, jobs);
    }
}

/// Hands a new trip to the car. If the queue is full, the history already shows the bug of the
/// cluster.
fn take_trip(context: &ClientContext, me: &DriverState, trip: Trip, jobs: &mpsc::Sender<Trip>) {
    if me.is_new_trip(trip.trip_id) {
        context.region.found_driver(trip.booking_id, me.id);
        let stops = trip.itinerary.iter().flat_map(|itinerary| &itinerary.stops);
        let order: Vec<_> = stops.filter_map(|stop| Some((stop.trip_id?, stop.action))).collect();
        let _full = jobs.try_send(trip);
        if !order.is_empty() {
            me.order.send_replace(order);
        }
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
