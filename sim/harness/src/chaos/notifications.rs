//! The services for push and SMS of a run, with the requests of Google and Twilio. They have the
//! faults of the payment provider, and run in this process, so no fault of a node stops them. Like
//! the real ones, they deliver a repeated request again.

use crate::http_server::{Lost, serve};
use crate::payments::{Fate, Fates, Faults, Reply, Request, read, respond};
use crate::random::SeededRng;
use crate::stats::Spread;
use axum::body::Body;
use axum::http::Response;
use hyper::body::Incoming;
use parking_lot::Mutex;
use proto::EventId;
use proto::units::{Clock, WallMs};
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// An account that Google does not know.
const ACCOUNT: &str =
    include_str!("../../../../connectors/src/notifications/tests/service-account.json");
/// Where nodes get the access token for pushes. Such requests meet no fault.
const TOKEN_PATH: &str = "/token";
const TOKEN: &str = r#"{ "access_token": "test", "expires_in": 3600 }"#;

/// The pushes and SMS of a run, as the services have counted them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct NoticeFigures {
    /// Delivered pushes.
    pub pushes: u64,
    /// Delivered SMS.
    pub sms: u64,
    /// Requests with the answer 429 or 500. Some of the latter were delivered.
    pub failed: u64,
    /// Requests that got no answer in time. Some were delivered.
    pub unanswered: u64,
}

/// What the services have delivered.
#[derive(Debug, Clone, Default)]
pub(super) struct Journal {
    /// How often each push and SMS was delivered, by the id that its node gave it. The id names the
    /// event, the recipient and the service. An hour has some 100,000, of 150 bytes each.
    pub(super) times: BTreeMap<String, u32>,
    /// When the first request with each of these ids arrived, in milliseconds since 1970.
    pub(super) arrived_ms: BTreeMap<String, u64>,
    pub(super) figures: NoticeFigures,
}

impl Journal {
    /// Returns the time from the events to the first requests for their notices, in milliseconds.
    /// `times` has the time of each event, in milliseconds since 1970. Leaves out notices of other
    /// events.
    pub(super) fn delays(&self, times: &BTreeMap<EventId, f64>) -> Spread {
        let delay = |(id, arrived_ms): (&String, &u64)| {
            Some(*arrived_ms as f64 - times.get(&event_of(id)?)?)
        };
        Spread::of(self.arrived_ms.iter().filter_map(delay).collect())
    }
}

/// Returns the event of a notice. The id of a notice begins with the id of its event.
pub(super) fn event_of(notice: &str) -> Option<EventId> {
    notice.split('/').next()?.parse().ok()
}

/// The services without their clock.
#[derive(Debug)]
struct State {
    fates: Fates,
    journal: Journal,
}

impl State {
    fn handle(&mut self, request: &Request, now: WallMs) -> Reply {
        let answer = |status, body: &str| {
            let body = body.to_owned();
            Reply::Answer { status, body, replayed: false, after_ms: 0 }
        };
        if request.path == TOKEN_PATH {
            return answer(200, TOKEN);
        }
        let Journal { times, arrived_ms, figures } = &mut self.journal;
        let delivered = match request.path.rsplit('/').next() {
            Some("messages:send") => &mut figures.pushes,
            Some("Messages.json") => &mut figures.sms,
            Some(_) | None => return answer(404, ""),
        };
        let Some(id) = &request.idempotency_key else { return answer(400, "") };
        arrived_ms.entry(id.clone()).or_insert(now.0);
        let fate = self.fates.next(now);
        let is_delivered = match fate {
            Fate::Fine | Fate::Slow | Fate::AnswerLost { .. } => true,
            Fate::Error { executed } | Fate::Proxy { executed, .. } => executed,
            Fate::RequestLost { .. } | Fate::TooMany => false,
        };
        if is_delivered {
            *delivered += 1;
            *times.entry(id.clone()).or_default() += 1;
        }
        match fate {
            Fate::Fine => answer(200, "{}"),
            Fate::Error { .. } => {
                figures.failed += 1;
                answer(500, "")
            }
            Fate::Proxy { status, .. } => {
                figures.failed += 1;
                answer(status, "<html>No upstream</html>")
            }
            Fate::TooMany => {
                figures.failed += 1;
                answer(429, "")
            }
            // No node waits for a slow answer.
            Fate::Slow | Fate::RequestLost { silent: true } | Fate::AnswerLost { silent: true } => {
                figures.unanswered += 1;
                Reply::Silence
            }
            Fate::RequestLost { silent: false } | Fate::AnswerLost { silent: false } => {
                figures.unanswered += 1;
                Reply::Closed
            }
        }
    }
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    clock: Arc<dyn Clock>,
}

impl Shared {
    async fn answer(
        self: Arc<Self>,
        request: hyper::Request<Incoming>,
    ) -> Result<Response<Body>, Lost> {
        let request = read(request).await?;
        let reply = self.state.lock().handle(&request, self.clock.wall());
        respond(reply).await
    }
}

/// The services at a port, until they are dropped.
#[derive(Debug)]
pub(super) struct NoticeServices {
    shared: Arc<Shared>,
    port: u16,
    _task: JoinSet<()>,
}

impl NoticeServices {
    /// Starts to serve at an address. Port 0 chooses a free one.
    pub(super) async fn start(
        at: SocketAddr,
        seed: u64,
        clock: Arc<dyn Clock>,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind(at).await?;
        let port = listener.local_addr()?.port();
        let fates = Fates::new(SeededRng::of(seed, "notices"));
        let state = Mutex::new(State { fates, journal: Journal::default() });
        let shared = Arc::new(Shared { state, clock });
        let mut task = JoinSet::new();
        let answering = Arc::clone(&shared);
        task.spawn(serve(listener, move |request| Arc::clone(&answering).answer(request)));
        Ok(Self { shared, port, _task: task })
    }

    /// Writes the file for the nodes' flag `--channels`. Nodes send notices without encryption to
    /// their own machine only, so each must find the port there.
    pub(super) fn write_settings(&self, file: &Path) -> io::Result<()> {
        let url = format!("http://127.0.0.1:{}", self.port);
        let mut account: Value = serde_json::from_str(ACCOUNT)?;
        account["token_uri"] = format!("{url}{TOKEN_PATH}").into();
        let settings = json!({
            "fcm": { "service_account": account, "url": url },
            "sms": { "account": "AC1", "auth_token": "test", "from": "+15550100", "url": url },
        });
        std::fs::write(file, settings.to_string())
    }

    /// Changes the faults from now on.
    pub(super) fn set_faults(&self, faults: Faults) {
        let now = self.shared.clock.wall();
        self.shared.state.lock().fates.set(faults, now);
    }

    /// Returns what was delivered so far.
    pub(super) fn journal(&self) -> Journal {
        self.shared.state.lock().journal.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chaos::invariants;
    use connectors::notifications::{Channel as _, Channels, Delivered, Failed, Notice, Recipient};
    use node::clock::SystemClock;
    use proto::record::Phone;
    use proto::record::notifications::{Device, DeviceKind, Private};

    #[test]
    fn the_delay_of_a_notice_begins_with_its_event() {
        let arrived = [("evt_1_7_0/drv_1/fcm/0", 1_250_u64), ("evt_1_8_0/drv_1/sms/0", 9_000)];
        let arrived = arrived.map(|(id, at_ms)| (id.to_owned(), at_ms));
        let journal = Journal { arrived_ms: arrived.into(), ..Journal::default() };
        let event: EventId = "evt_1_7_0".parse().unwrap();
        let times = BTreeMap::from([(event, 1_000.0)]);
        let delays = journal.delays(&times);
        assert_eq!((delays.n, delays.max), (1, 250.0));
    }

    #[tokio::test]
    async fn a_push_that_is_repeated_after_a_lost_answer_breaks_the_law() {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let at = ([127, 0, 0, 1], 0).into();
        let services = NoticeServices::start(at, 1, Arc::clone(&clock)).await.unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        services.write_settings(file.path()).unwrap();
        let channels = Channels::open(Some(file.path()), Arc::clone(&clock)).unwrap();
        let valid_until = clock.wall().plus_ms(60_000);
        let notice = |to| Notice::new(to, "en", "hello".into(), valid_until);
        let [id, token] = ["phone", "token"].map(|text| Private(text.into()));
        let device = Device { id, kind: DeviceKind::Fcm, token, app: String::new() };
        let push = notice(Recipient::Device(device));
        let sms = notice(Recipient::Phone(Phone("+1 555 0100".into())));
        for (key, notice) in [("push", &push), ("sms", &sms)] {
            assert_eq!(channels.deliver(key, notice).await, Ok(Delivered::Sent));
        }
        let journal = services.journal();
        let expected = NoticeFigures { pushes: 1, sms: 1, ..NoticeFigures::default() };
        assert_eq!((journal.figures, invariants::notices(&journal)), (expected, vec![]));

        services.set_faults(Faults { request_lost: 1.0, ..Faults::default() });
        let lost = channels.deliver("sms", &sms).await;
        assert!(matches!(lost, Err(Failed::Unanswered(_))), "{lost:?}");
        services.set_faults(Faults { answer_lost: 1.0, ..Faults::default() });
        let lost = channels.deliver("push", &push).await;
        assert!(matches!(lost, Err(Failed::Unanswered(_))), "{lost:?}");
        let journal = services.journal();
        let expected = NoticeFigures { pushes: 2, unanswered: 2, ..expected };
        assert_eq!(journal.figures, expected);
        let broken = invariants::notices(&journal);
        assert!(broken.len() == 1 && broken[0].what.starts_with("push "), "{broken:?}");
    }
}
