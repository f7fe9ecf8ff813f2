//! Follows a booking until it ends, across failures of nodes.

use super::Client;
use super::call::{Party, Request};
use super::event_stream::{EventStream, parse_data};
use crate::client::error::Failure;
use crate::sse::Event;
use crate::url_path;
use crate::{BookingEvent, DriverPosition};
use proto::ids::{BookingId, RiderId};
use std::time::Duration;

/// The pause before reopening a stream that ended without an event. The node has too many streams,
/// or its reader was too slow.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);

/// An event of a followed booking.
#[derive(Debug, Clone, PartialEq)]
pub struct RideEvent {
    /// The position after this event. Another process can continue from it.
    pub cursor: String,
    /// The content.
    pub data: RideEventData,
}

/// The content of an event.
#[derive(Debug, Clone, PartialEq)]
pub enum RideEventData {
    /// The current state of the booking, or a change of it.
    Booking(Box<BookingEvent>),
    /// A change of the booking's trip.
    Trip(Box<BookingEvent>),
    /// The driver has moved.
    Position(DriverPosition),
    /// The booking has ended; this is the last event.
    End(Box<BookingEvent>),
    /// The booking has ended, and the booking in [`BookingEvent::booking_id`] replaces it. This is
    /// the last event.
    Replaced(Box<BookingEvent>),
    /// An event that this client does not support.
    Unknown,
}

/// A followed booking; see [`Client::follow`].
#[derive(Debug)]
pub struct Follow {
    client: Client,
    booking: BookingId,
    rider: Option<RiderId>,
    cursor: Option<String>,
    events: EventStream,
    ended: bool,
    with_state: bool,
}

impl Client {
    /// Follows a booking: all its events, those of its trip, and the driver's position. Each event
    /// arrives once and in order. Without a cursor, the stream starts with the current state, else
    /// after that cursor. Nothing is sent before [`Follow::next`].
    pub fn follow(&self, booking: BookingId, cursor: Option<String>) -> Follow {
        let client = self.clone();
        let events = EventStream::default();
        Follow { client, booking, rider: None, cursor, events, ended: false, with_state: false }
    }
}

impl Follow {
    /// Names the rider for whom a gateway follows the booking. The events then have the code that
    /// starts the trip, and the booking of another rider is refused.
    pub fn by(self, rider: RiderId) -> Self {
        Self { rider: Some(rider), ..self }
    }

    /// Also returns the current state after each reconnect, and after changes that have no event.
    /// The payment follows the ride, so there is no last event. Drop this value to stop.
    pub fn with_state(self) -> Self {
        Self { with_state: true, ..self }
    }

    /// Returns the next event. `None` after the last one. If a node fails, another continues
    /// without gaps or repetitions. If none does within the client's timeout, this returns an
    /// error, and the next call continues. Dropping the future loses no event.
    pub async fn next(&mut self) -> Result<Option<RideEvent>, Failure> {
        while !self.ended {
            if let Some(news) = self.take_event()? {
                self.cursor = Some(news.cursor.clone());
                self.events.skip_backoff();
                self.ended =
                    matches!(news.data, RideEventData::End(_) | RideEventData::Replaced(_));
                return Ok(Some(news));
            }
            let client = &self.client;
            let booking = self.booking;
            let party = self.rider.map(Party::Rider);
            let cursor = self.cursor.as_deref();
            let request =
                || Request { party, ..stream_request(client, booking, cursor, self.with_state) };
            self.events.receive(client, RECONNECT_DELAY, request).await?;
        }
        Ok(None)
    }

    /// Returns the position after the last event.
    pub fn cursor(&self) -> Option<&str> {
        self.cursor.as_deref()
    }

    /// Removes and returns the first complete event of the received text.
    fn take_event(&mut self) -> Result<Option<RideEvent>, Failure> {
        while let Some(event) = self.events.take() {
            if let Some(news) = parse_event(event)? {
                return Ok(Some(news));
            }
        }
        Ok(None)
    }
}

/// Returns the request for the stream of a booking, from its beginning or after a cursor.
fn stream_request(
    client: &Client,
    booking: BookingId,
    cursor: Option<&str>,
    with_state: bool,
) -> Request {
    let path = url_path!("/v1/bookings/{}/stream", booking).query("cursor", cursor);
    let path = path.query("state", with_state.then_some("true"));
    let request = Request::follow(path).of(booking.slot());
    Request { key: client.new_key(), ..request }
}

/// Parses an event. `None` if it has no name or no cursor.
fn parse_event(event: Event) -> Result<Option<RideEvent>, Failure> {
    let Some(cursor) = event.id else { return Ok(None) };
    let data = event.data.as_str();
    let said = match event.name.as_str() {
        "" => return Ok(None),
        "booking" => RideEventData::Booking(parse_data(data)?),
        "trip" => RideEventData::Trip(parse_data(data)?),
        "position" => RideEventData::Position(parse_data(data)?),
        "end" => RideEventData::End(parse_data(data)?),
        "replaced" => RideEventData::Replaced(parse_data(data)?),
        _ => RideEventData::Unknown,
    };
    Ok(Some(RideEvent { cursor, data: said }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::{Config, Routing};
    use axum::Router;
    use axum::http::{StatusCode, Uri};
    use axum::response::IntoResponse;
    use parking_lot::Mutex;
    use proto::ids::DriverId;
    use proto::slot::Slot;
    use proto::units::{ManualClock, WallMs};
    use std::sync::Arc;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::time::timeout;

    /// Starts a node whose response depends on the number of requests so far. Returns the queries
    /// it received.
    async fn node<R: IntoResponse>(
        respond: impl Fn(usize) -> R + Clone + Send + Sync + 'static,
    ) -> (String, Arc<Mutex<Vec<String>>>) {
        let requested = Arc::new(Mutex::new(Vec::new()));
        let queries = Arc::clone(&requested);
        let router = Router::new().fallback(move |uri: Uri| {
            let respond = respond.clone();
            let requested = Arc::clone(&requested);
            async move {
                let members = uri.path() == "/v1/cluster";
                if members {
                    return StatusCode::NOT_FOUND.into_response();
                }
                let count = {
                    let mut requested = requested.lock();
                    requested.push(uri.query().unwrap_or("").to_owned());
                    requested.len()
                };
                respond(count).into_response()
            }
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move { axum::serve(listener, router).await });
        (address, queries)
    }

    fn event(name: &str, id: u64, data: &str) -> String {
        format!("event: {name}\nid: {id}.0\ndata: {data}\n\n")
    }

    #[tokio::test]
    async fn a_stream_that_breaks_goes_on_where_it_was_and_ends_once() {
        let booking = BookingId::generate(Slot(1), WallMs(1), 2);
        let driver = DriverId::from_raw(3);
        let at =
            format!(r#"{{"driver_id":"{driver}","lat":1.5,"lng":2.0,"seen_at_ms":7,"eta_sec":9}}"#);
        let (address, queries) = node(move |requested| match requested {
            // The connection breaks in the middle of an event.
            1 => {
                let whole = event("booking", 4, r#"{"what":"SNAPSHOT"}"#);
                (StatusCode::OK, format!(":following\n\n{whole}event: trip\nid: 5.0\nda"))
            }
            2 => (StatusCode::SERVICE_UNAVAILABLE, "{}".to_owned()),
            3 => {
                let moved = event("trip", 5, r#"{"what":"MOVED","to":"DRIVER_ASSIGNED"}"#);
                let end = event("end", 6, r#"{"what":"END"}"#);
                (StatusCode::OK, moved + &event("position", 5, &at) + &event("rain", 5, "") + &end)
            }
            _ => (StatusCode::NOT_FOUND, "{}".to_owned()),
        })
        .await;
        let client =
            Client::new(Config::new(vec![address], 7), Arc::new(ManualClock::default())).unwrap();
        let mut follow = client.follow(booking, None);
        let mut told = Vec::new();
        while let Some(news) = follow.next().await.unwrap() {
            told.push(match news.data {
                RideEventData::Booking(event)
                | RideEventData::Trip(event)
                | RideEventData::End(event) => {
                    format!("{:?}", event.what.unwrap())
                }
                RideEventData::Position(position) => format!("{} s", position.eta_sec.unwrap()),
                RideEventData::Replaced(_) => panic!("the booking is not replaced"),
                RideEventData::Unknown => "?".to_owned(),
            });
        }
        assert_eq!(told, ["Snapshot", "Moved", "9 s", "?", "End"]);
        assert_eq!(*queries.lock(), ["", "cursor=4.0", "cursor=4.0"]);
        assert_eq!(follow.next().await.unwrap(), None);
        assert_eq!(follow.cursor(), Some("6.0"));
        // A refusal is returned unchanged.
        let refused = client.follow(booking, Some("9.0".into())).next().await.unwrap_err();
        assert!(matches!(refused, Failure::Refused(_)), "{refused}");
    }

    /// A process that hangs keeps its connections. A gateway also sends heartbeats to the phone.
    #[tokio::test]
    async fn a_silent_node_is_noticed_although_the_caller_stops_waiting_again_and_again() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let seeds = vec![listener.local_addr().unwrap().to_string()];
        let config = Config { routing: Routing::AnySeed, ..Config::new(seeds, 7) };
        let client = Client::new(config, Arc::new(ManualClock::default())).unwrap();
        let mut follow = client.follow(BookingId::generate(Slot(1), WallMs(1), 2), None);
        let responding = async {
            let (mut node, _) = listener.accept().await.unwrap();
            node.read_u8().await.unwrap();
            let response = format!("HTTP/1.1 200 OK\r\n\r\n{}", event("rain", 4, ""));
            node.write_all(response.as_bytes()).await.unwrap();
            node
        };
        let (news, _node) = tokio::join!(follow.next(), responding);
        news.unwrap();
        tokio::time::pause();
        let heartbeat = Duration::from_secs(5);
        let noticing = async {
            loop {
                let receiving =
                    follow.events.receive(&client, RECONNECT_DELAY, || Request::follow("/"));
                if timeout(heartbeat, receiving).await.is_ok() {
                    return;
                }
            }
        };
        timeout(12 * heartbeat, noticing).await.expect("the client gives the connection up");
    }
}
