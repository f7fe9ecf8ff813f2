//! The WebSocket of drivers' apps, on any node. Apps send positions, and receive offers and changes
//! of their trip.
//!
//! When a socket opens, the node registers it with the driver's partition (`RegisterSession`), so
//! that offers are pushed to this node. [`crate::rides::sessions::refresh`] then repeats the
//! registration. [`crate::rides::streams`] reads the log of the partition, and decides which
//! messages are sent and in which order. So an event arrives even if its push was lost. An app that
//! reconnects with its last `cursor`, to any node, gets the messages that it missed.

mod binary;

use super::cursor;
use crate::App;
use crate::http::openapi;
use crate::input::place::{CheckedPings, ping};
use crate::regions::redirect;
use crate::rides::fares;
use crate::rides::itinerary::{self, DriverTrips};
use crate::rides::sessions::Connection;
use crate::rides::streams::{DriverEvent, DriverStreamHandle, DriverUpdate};
use crate::rides::transports::driver_events::message;
use crate::rides::transports::sse::{CursorQuery, LastEventIdHeader};
use api::{AppMessage, DriverMessage};
use axum::extract::State;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade, close_code};
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use binary::{FrameRejection, Response, await_response};
use domain::positions::validate::correct_future_times;
use http_server::Principal;
use http_server::auth::Identity;
use http_server::extractors::{Id, QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::reader::{Reader, Viewed};
use http_server::response::Reply;
use http_server::server::IDLE_TIMEOUT;
use http_server::sse::TIMER_GRID_MS;
use http_server::subprotocol;
use http_server::{access, devices};
use proto::code::{Code, Refusal};
use proto::edge::Refused;
use proto::record::CityId;
use proto::record::rides::itinerary::Placement;
use proto::rpc::{Context, EndSession, RegisterSession};
use proto::{DriverId, MonoMs, WallMs};
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tokio_tungstenite::tungstenite;
use tokio_tungstenite::tungstenite::error::ProtocolError;

/// The largest message from an app, in bytes: a batch of a hundred positions. One with all fields
/// and digits has 189 bytes, and perhaps further fields, which the node ignores.
const MESSAGE_BYTES_MAX: usize = 32 << 10;
/// The size of a socket's read buffer, in bytes: a few positions. It grows for a longer message.
/// The default of the library, 128 KiB, needs half a gigabyte for 4,000 phones.
const READ_BUFFER: usize = 512;
/// How often the node sends a heartbeat to the phone and checks its token.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// The number of these checks after which the app gets a new cursor: 30 seconds. An app in a
/// browser does not see pings, and notices a lost connection by the lack of this message. An app
/// that reconnects does not need a long part of the log.
const HEARTBEATS_PER_CURSOR: u32 = 6;
/// Timeout for writing a message to the connection. A phone that takes longer is gone, or needs a
/// new connection.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a phone may take to read why its socket was closed.
const LINGER: Duration = Duration::from_secs(2);
/// How long the driver's partition may take to note that a socket has closed, in milliseconds.
const END_SESSION_TIMEOUT_MS: u32 = 500;
/// After this many bad messages in a row, the socket is closed, because the client is broken.
const INVALID_MESSAGES_MAX: u32 = 16;

/// Why the node closes a socket.
enum CloseReason {
    /// The connection is lost or too slow.
    ConnectionLost,
    /// The phone closed the socket.
    ClosedByClient,
    /// The node closes it, with this code and reason.
    ClosedByServer(u16, String),
    /// The node closes it after bytes that are not a message. The rest of the data cannot be read.
    Unreadable(u16, String),
}

impl CloseReason {
    /// Returns how a socket ends after an error of its next read.
    fn from_read_error(error: axum::Error) -> Self {
        use tungstenite::Error::{Capacity, Protocol, Utf8};
        let Ok(error) = error.into_inner().downcast::<tungstenite::Error>() else {
            return Self::ConnectionLost;
        };
        let lost = ProtocolError::ResetWithoutClosingHandshake;
        let code = if matches!(&*error, Protocol(what) if *what != lost) {
            close_code::PROTOCOL
        } else if matches!(&*error, Utf8(_)) {
            close_code::INVALID
        } else if matches!(&*error, Capacity(_)) {
            close_code::SIZE
        } else {
            return Self::ConnectionLost;
        };
        Self::Unreadable(code, error.to_string())
    }
}

access!(open: DRIVER | GATEWAY, Driver, unmetered, essential);
/// Opens the WebSocket of a driver's app.
///
/// **Messages from the app** are JSON texts: `{"type":"ping","lat":..,"lng":..,"ts":..}` with one
/// position, or `{"type":"pings","pings":[..]}` with up to a hundred. A driver may send 20
/// positions a second, and 400 at once.
///
/// A binary message is one PINGS frame of the edge protocol, which `proto::edge` describes byte by
/// byte. It has up to a hundred positions of 32 bytes, all of this driver, and the same limits
/// apply. The reply is a binary message too: a PINGED frame as soon as searches find the positions,
/// or a REFUSED frame. The node reads the next message after that. If the message is not a frame,
/// the reply is an `error`.
///
/// **Messages to the app** are JSON texts with a `type`. Each event is sent once, in order:
///
/// * `hello`: the first message, with `driver_id`, `node` and `afresh`. `afresh` is true if the
///   stream begins with the current state, and not with the missed events.
/// * `offer`: an offer to answer, sent at once. It has the fields of `GET /v1/drivers/{id}/offers`.
/// * `itinerary`: all remaining `stops`, as `GET /v1/drivers/{id}/itinerary` has them. It follows
///   `hello` and each step, unless the driver's only trip is a private ride without stops.
/// * `offer_ended`: an offer can no longer be answered. The app may not have received it before. It
///   has `offer_id`, `booking_id` and `reason`: `FILLED_BY_ANOTHER_DRIVER`, `EXPIRED`, `DECLINED`
///   or `CANCELLED`.
/// * `trip`: a step of a trip, made by any party. It has `trip_id`, `booking_id`, `sequence`
///   (from 1), `from`, `status`, `by`, `reason` and `at_ms`.
/// * `off_duty`: the driver is offline, so the app can stop sending positions. Reasons are three
///   minutes without a position, a ban, or the end of the verification. It also follows a `hello`
///   with `afresh`. An app that has just put the driver online ignores it.
/// * `advice`: a better `place` for an idle driver to wait, with `eta_sec` and `expires_in_ms`. It
///   is not repeated after a reconnect.
/// * `cursor`: a new cursor, sent every 30 seconds. If no message comes for a minute, the
///   connection is lost. Open another one.
/// * `error`: a message, or some of its positions, was refused. It has `code` and `detail`.
///   `OTHER_DEVICE` means that another device of the driver is in the car.
///
/// With `state=true`, the app also gets `driver_state` with the `driver`, and `trip_state` with
/// each `trip`: after `hello`, and after every change. They may be repeated. `cursor` then comes
/// every 5 seconds, and replaces the pong below.
///
/// Most messages have a `cursor`. To reconnect, send the last one to any node, as `?cursor=` or
/// `Last-Event-ID`. The app then gets all missed messages in order. The stream begins with the
/// current state if the cursor is missing, unknown or older than 20 hours.
///
/// Every 5 seconds the node sends a WebSocket ping, or an unsolicited pong if it has just heard
/// from the app.
///
/// A browser cannot send `Authorization` here. A web app offers two subprotocols instead: `hansom`,
/// and `hansom.token.` with the token behind it. The node responds with `hansom`.
///
/// The node closes the socket with 1008 when the token expires, when its device signs out, or after
/// 16 bad messages in a row.
///
/// It closes it with 1013 if the app reads too slowly, or completes no message for 75 s. A reply to
/// a ping is a message too. The code is also 1013 if another region takes over the city of a free
/// driver. A new socket is then refused with `WRONG_REGION`. If a driver opens a ninth socket at
/// this node, the oldest is closed with 1013. The code is 1001 if the node stops, 1009 after a
/// message of more than 32 KiB, and 1002 or 1007 after bytes that are not a WebSocket message or
/// not UTF-8.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}/stream",
    tag = "drivers",
    params(("id" = DriverId, Path), CursorQuery, LastEventIdHeader, openapi::DriverHeader),
    responses((status = 101, description = "The socket is open"), openapi::Stream),
)]
pub(crate) async fn open(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    QueryParams(since): QueryParams<CursorQuery>,
    headers: HeaderMap,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Reply {
    let upgrade = upgrade.map_err(|error| Problem::bad_request("WebSocket", error.body_text()))?;
    let sends_state = since.wants_state();
    let place = since.resume_position(&headers)?;
    let own = app.documents.current().region();
    let after =
        place.and_then(|(_, text)| cursor::parse_driver_cursor(own, app.clock.wall(), &text));
    let context = call.context();
    let mut city = None;
    redirect::check_driver_region(&app, context, driver, &mut city).await?;
    // The newest socket gets the offers, so opening one is a change.
    Box::pin(devices::check_write(&app.http, &call, devices::InDoubt::Admit)).await?;
    let connection = app.sockets.open(driver, app.node, app.clock.wall());
    let session = connection.session;
    // An unknown driver is refused before the upgrade, so that the client can read the problem. If
    // the driver's partition is down, the socket opens anyway, and is registered when the partition
    // is back.
    let registered = app.router.send(RegisterSession { driver, session }, context).await;
    if let Err(refused) = registered.value()
        && !refused.refusal.code.retryable()
    {
        return Err(refused.into());
    }
    // The stream opens after the registration. If the rider cancels while the log is read, the end
    // of the offer is then pushed to this node.
    let stream = app.streams.open_driver_stream(driver, after, sends_state).ok_or_else(|| {
        let detail = "your share of this node's connections is in use, try another node";
        Refusal::new(Code::Overloaded, detail)
    })?;
    let caller = call.principal();
    let last_message_at = app.clock.mono();
    let held = Box::new(OpenSocket {
        app,
        driver,
        city,
        context,
        connection,
        stream,
        caller,
        sends_state,
        is_in_car: false,
        invalid_messages: 0,
        last_message_at,
    });
    let response = upgrade
        .protocols([subprotocol::NAME])
        .read_buffer_size(READ_BUFFER)
        .max_message_size(MESSAGE_BYTES_MAX)
        .max_frame_size(MESSAGE_BYTES_MAX)
        .on_upgrade(move |socket| held.run_socket(Box::new(socket)));
    Ok(response.into_response())
}

/// An open socket.
struct OpenSocket {
    app: App,
    driver: DriverId,
    /// The driver's city. `None` until another region may serve it.
    city: Option<CityId>,
    context: Context,
    connection: Connection,
    stream: DriverStreamHandle,
    /// The caller with the token that opened it.
    caller: Principal,
    /// True if the app reads nothing besides this socket, and so must notice its loss soon.
    sends_state: bool,
    /// True if this device has been found in the driver's car since the last heartbeat.
    is_in_car: bool,
    invalid_messages: u32,
    /// When the last message was complete.
    last_message_at: MonoMs,
}

impl OpenSocket {
    async fn run_socket(mut self: Box<Self>, mut socket: Box<WebSocket>) {
        let ended = self.event_loop(&mut socket).await;
        let app = self.app.clone();
        let end = EndSession { driver: self.driver, session: self.connection.session };
        // This removes the registration, so that later pushes go to another socket of the driver,
        // or to none.
        drop(self);
        if matches!(ended, Err(CloseReason::ClosedByClient | CloseReason::ConnectionLost)) {
            // The next offer goes out as a push notification, and must last longer.
            let context = app.router.internal_context(END_SESSION_TIMEOUT_MS);
            let _expires_otherwise = Box::pin(app.router.send(end, context)).await;
        }
        match ended {
            Err(CloseReason::ClosedByServer(code, reason)) => {
                close(&mut socket, code, reason).await
            }
            Err(CloseReason::Unreadable(code, reason)) => {
                close(&mut socket, code, reason).await;
                sleep(LINGER).await;
                return;
            }
            // The reply to the phone's close frame is sent with the next read.
            Err(CloseReason::ClosedByClient) => {}
            Ok(()) | Err(CloseReason::ConnectionLost) => return,
        }
        // A connection that is closed with unread data is reset. The reset would arrive before the
        // reason.
        let rest = async { while let Some(Ok(_)) = socket.recv().await {} };
        let _ = timeout(LINGER, rest).await;
    }

    /// Rare steps run in boxed futures, because each socket would keep the room for them while it
    /// waits.
    async fn event_loop(&mut self, socket: &mut WebSocket) -> Result<(), CloseReason> {
        let mut every = interval(HEARTBEAT_INTERVAL);
        every.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let to_grid = self.app.clock.wall().until_next_multiple(TIMER_GRID_MS);
        every.reset_after(HEARTBEAT_INTERVAL + to_grid);
        let mut beats = 0;
        // The reply to the last frame. The next message is read after it is sent.
        let mut response: Option<Response> = None;
        loop {
            tokio::select! {
                message = socket.recv(), if response.is_none() => match message {
                    Some(Ok(message)) => response = self.handle_message(socket, message).await?,
                    Some(Err(error)) => return Err(CloseReason::from_read_error(error)),
                    None => return Err(CloseReason::ConnectionLost),
                },
                frame = await_response(&mut response) => {
                    response = None;
                    send(socket, Message::binary(frame)).await?;
                }
                update = self.stream.events.recv() => match update {
                    Some(update) => Box::pin(self.send_event(socket, *update)).await?,
                    None => {
                        let detail = "reconnect with the last cursor".to_owned();
                        return Err(CloseReason::ClosedByServer(close_code::AGAIN, detail));
                    }
                },
                push = self.connection.queue.recv() => match push {
                    Some(push) => {
                        self.stream.on_push(push);
                        // The sender of the push gets its reply when the next push is received. By
                        // then, the messages of this one must be written.
                        while let Ok(update) = self.stream.events.try_recv() {
                            Box::pin(self.send_event(socket, *update)).await?;
                        }
                    }
                    None => {
                        let detail = "this node stops, reconnect to another one".to_owned();
                        return Err(CloseReason::ClosedByServer(close_code::AWAY, detail));
                    }
                },
                _ = every.tick() => {
                    beats += 1;
                    Box::pin(self.heartbeat(socket, beats)).await?;
                }
            }
        }
    }

    async fn heartbeat(&mut self, socket: &mut WebSocket, beats: u32) -> Result<(), CloseReason> {
        if let Err(refusal) = self.caller.revalidate(self.app.http.verifier.as_deref()) {
            return Err(CloseReason::ClosedByServer(close_code::POLICY, refusal.detail));
        }
        // Unlike `check_signed_in`, this also notices a sign-out at a node without a replica.
        let checked =
            devices::check_read_at_work(&self.app.http, &self.caller, devices::InDoubt::Admit)
                .await;
        if checked.is_err_and(|refusal| refusal.code == Code::Unauthenticated) {
            return Err(signed_out());
        }
        self.is_in_car = false;
        let Self { app, driver, city, context, .. } = self;
        if let Err(refusal) = redirect::check_driver_region(app, *context, *driver, city).await {
            return Err(CloseReason::ClosedByServer(close_code::AGAIN, refusal.detail));
        }
        // A message that never ends keeps the connection busy, so only this check closes it.
        let silence = Duration::from_millis(self.app.clock.mono().since(self.last_message_at));
        if silence >= IDLE_TIMEOUT {
            let detail = "no message for too long, reconnect with the last cursor".to_owned();
            return Err(CloseReason::ClosedByServer(close_code::AGAIN, detail));
        }
        if self.sends_state || beats.is_multiple_of(HEARTBEATS_PER_CURSOR) {
            self.stream.send_cursor();
        }
        if self.sends_state && silence < HEARTBEAT_INTERVAL {
            return Ok(()); // The cursor is the heartbeat.
        }
        // A phone that sends positions need not prove that it is there. An unsolicited pong is a
        // heartbeat without a reply (RFC 6455, 5.5.3).
        let beat = if silence < HEARTBEAT_INTERVAL { Message::Pong } else { Message::Ping };
        let beat = socket.send(beat(Default::default()));
        timeout(SEND_TIMEOUT, beat)
            .await
            .map_err(|_| CloseReason::ConnectionLost)?
            .map_err(|_| CloseReason::ConnectionLost)
    }

    /// Closes the socket of a device that has signed out, before it sends or gets anything more.
    async fn check_signed_in(&self) -> Result<(), CloseReason> {
        let has_signed_out = devices::ends_stream(&self.app.http, &self.caller).await;
        if has_signed_out { Err(signed_out()) } else { Ok(()) }
    }

    async fn send_event(
        &self,
        socket: &mut WebSocket,
        update: DriverUpdate,
    ) -> Result<(), CloseReason> {
        self.check_signed_in().await?;
        let reader = Reader::new(Identity::Driver(self.driver), self.app.clock.wall());
        let region = self.app.documents.current().region();
        let Self { app, context, driver, .. } = self;
        let has_trips = matches!(&update.event, DriverEvent::Offer(offer) if offer.placement != Placement::Only);
        let ping_ms = app.streams.ping_interval_ms();
        let Ok(mut message) =
            reader.view(|reader| message(reader, region, self.app.node, *driver, update, ping_ms))
        else {
            return Ok(());
        };
        if let DriverMessage::Offer { offer, .. } = message.body_mut() {
            fares::fetch_ride_details(app, *context, offer).await;
            if has_trips {
                Box::pin(itinerary::add_to_offer(app, *context, offer)).await;
            }
        } else if let DriverMessage::Itinerary { itinerary, .. } = message.body_mut() {
            // The app must not drive by an old itinerary. It gets the current one after it has
            // reconnected.
            let read = Box::pin(DriverTrips::read(app, *context, *driver)).await;
            let again = |_| {
                CloseReason::ClosedByServer(
                    close_code::AGAIN,
                    "reconnect with the last cursor".to_owned(),
                )
            };
            *itinerary = read.and_then(|trips| trips.itinerary(app, reader)).map_err(again)?;
        }
        send_json(socket, &message).await
    }

    /// Handles a message. Returns the reply if it takes a while.
    async fn handle_message(
        &mut self,
        socket: &mut WebSocket,
        message: Message,
    ) -> Result<Option<Response>, CloseReason> {
        let now = self.app.clock.wall();
        self.last_message_at = self.app.clock.mono();
        self.check_signed_in().await?;
        if !self.is_in_car && matches!(message, Message::Text(_) | Message::Binary(_)) {
            if let Err(refusal) = Box::pin(self.check_in_car()).await? {
                let number = binary::frame_number(&message);
                return send_error(socket, number, &refusal).await.map(|()| None);
            }
            self.is_in_car = true;
        }
        let taken: Result<Option<Response>, FrameRejection> = match message {
            Message::Text(text) => match self.handle_positions(&text, now) {
                // The other positions of the message were stored, so it does not count as a bad
                // message.
                Ok(Some(refusal)) => {
                    send_error(socket, None, &refusal).await?;
                    Ok(None)
                }
                Ok(None) => Ok(None),
                Err(refusal) => Err((None, refusal)),
            },
            Message::Binary(frame) => self.handle_frame(&frame, now).map(Some),
            Message::Ping(_) | Message::Pong(_) => {
                // The WebSocket library responds to pings, which costs as much as a position.
                let admitted = self.app.http.rate_limits.admit_pings(self.driver, 1);
                let too_many = |refusal: Refusal| {
                    CloseReason::ClosedByServer(close_code::POLICY, refusal.detail)
                };
                return admitted.map(|()| None).map_err(too_many);
            }
            Message::Close(_) => return Err(CloseReason::ClosedByClient),
        };
        match taken {
            Ok(response) => {
                self.invalid_messages = 0;
                Ok(response)
            }
            Err((number, refusal)) => {
                self.invalid_messages += 1;
                send_error(socket, number, &refusal).await?;
                if self.invalid_messages >= INVALID_MESSAGES_MAX {
                    let detail = "too many bad messages".to_owned();
                    return Err(CloseReason::ClosedByServer(close_code::POLICY, detail));
                }
                Ok(None)
            }
        }
    }

    /// Returns the refusal for positions from outside the car. They count against the driver's rate
    /// limit, because each may cost a request to the leader.
    async fn check_in_car(&self) -> Result<Result<(), Refusal>, CloseReason> {
        let checked = devices::check_in_car(&self.app.http, &self.caller).await;
        if checked.is_err() {
            let admitted = self.app.http.rate_limits.admit_pings(self.driver, 1);
            admitted.map_err(|it| CloseReason::ClosedByServer(close_code::POLICY, it.detail))?;
        }
        Ok(checked)
    }

    /// Takes the positions of a message. Returns the first reason if some were refused, and fails
    /// if all were.
    fn handle_positions(&self, text: &str, now: WallMs) -> Result<Option<Refusal>, Refusal> {
        let message: AppMessage = serde_json::from_str(text)
            .map_err(|error| Refusal::new(Code::BadRequest, error.to_string()))?;
        let positions = match message {
            AppMessage::Ping(fix) => vec![fix],
            AppMessage::Pings { pings } => pings,
        };
        self.app.http.rate_limits.admit_pings(self.driver, positions.len())?;
        let checked = CheckedPings::of(positions.iter().map(|fix| ping(fix, self.driver)));
        let mut checked = checked.map_err(|problem| problem.refusal)?;
        correct_future_times(now, &mut checked.pings);
        checked.pings.into_iter().for_each(|ping| self.app.pings.apply_without_waiting(ping));
        Ok(checked.first_error.map(|problem| problem.refusal))
    }
}

fn signed_out() -> CloseReason {
    CloseReason::ClosedByServer(close_code::POLICY, "this device has signed out".to_owned())
}

/// Sends the reason why a message was refused. The response to a frame is a frame.
async fn send_error(
    socket: &mut WebSocket,
    number: Option<u32>,
    refusal: &Refusal,
) -> Result<(), CloseReason> {
    match number {
        None => {
            let code = refusal.code.as_str().to_owned();
            let detail = refusal.detail.clone();
            let text = serde_json::to_string(&DriverMessage::Error { code, detail });
            send(socket, Message::text(text.unwrap_or_default())).await
        }
        Some(number) => {
            let mut frame = Vec::new();
            Refused::of(refusal).put(number, &mut frame);
            send(socket, Message::binary(frame)).await
        }
    }
}

async fn close(socket: &mut WebSocket, code: u16, reason: String) {
    let frame = CloseFrame { code, reason: reason.into() };
    let _ = timeout(SEND_TIMEOUT, socket.send(Message::Close(Some(frame)))).await;
}

async fn send_json(
    socket: &mut WebSocket,
    message: &Viewed<DriverMessage>,
) -> Result<(), CloseReason> {
    let text = serde_json::to_string(message).map_err(|_| CloseReason::ConnectionLost)?;
    send(socket, Message::text(text)).await
}

async fn send(socket: &mut WebSocket, message: Message) -> Result<(), CloseReason> {
    match timeout(SEND_TIMEOUT, socket.send(message)).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) | Err(_) => Err(CloseReason::ConnectionLost),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::Fix;

    #[test]
    fn the_task_of_a_waiting_socket_is_small() {
        fn future_bytes<A, B, F>(_: impl Fn(A, B) -> F) -> usize {
            size_of::<F>()
        }
        let bytes = future_bytes(OpenSocket::run_socket);
        assert!(bytes <= 1_536, "{bytes} bytes");
    }

    #[test]
    fn an_app_that_sees_no_pings_gets_a_message_every_half_minute() {
        assert!(HEARTBEAT_INTERVAL * HEARTBEATS_PER_CURSOR <= Duration::from_secs(30));
    }

    #[test]
    fn a_hundred_positions_with_all_digits_fit_a_message() {
        let fix = Fix {
            lat: -33.86882012345678,
            lng: -151.20929012345678,
            speed_kmh: Some(43.56000137329102),
            heading_deg: Some(271.1234436035156),
            accuracy_m: Some(12.345999717712402),
            fix_age_ms: Some(7_200_000.0),
            ts: 1_797_877_123_000,
        };
        let batch = AppMessage::Pings { pings: vec![fix; 100] };
        let bytes = serde_json::to_string(&batch).unwrap().len();
        assert!(bytes <= MESSAGE_BYTES_MAX, "{bytes} bytes");
    }
}
