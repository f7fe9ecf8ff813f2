//! The services for push and SMS of a run, with the requests of Google and Twilio. They have the
//! faults of the payment provider, and run in this process, so no fault of a node stops them. Like
//! the real ones, they deliver a repeated request again.

use crate::stats::Distribution;
use axum::body::Body;
use axum::http::Response;
use hyper::body::Incoming;
use parking_lot::Mutex;
use proto::EventId;
use proto::units::{Clock, WallMs};
use serde::Serialize;
use serde_json::{Value, json};
use sim_harness::http_server::{ResponseDropped, serve};
use sim_harness::payments::{
    FaultGenerator, Faults, HttpOutcome, Request, RequestFault, read, respond,
};
use sim_harness::random::SeededRng;
use std::collections::{BTreeMap, BTreeSet};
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
/// The notices that a timer causes while the ride stays in its state, so no topic has their events.
const WARNINGS: [&str; 3] = ["driver_overdue", "overdue", "safety_check"];

/// The pushes and SMS of a run, as the services have counted them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct NotificationStats {
    /// Delivered pushes.
    pub pushes: u64,
    /// Delivered SMS.
    pub sms: u64,
    /// Requests with the response 429 or 500. Some of the latter were delivered.
    pub failed: u64,
    /// Requests that got no response in time. Some were delivered.
    pub pending: u64,
}

/// What the services have delivered.
#[derive(Debug, Clone, Default)]
pub(super) struct DeliveryLog {
    /// How often each push and SMS was delivered, by the id that its node gave it. The id names the
    /// event, the recipient and the service. An hour has some 100,000, of 150 bytes each.
    pub(super) times: BTreeMap<String, u32>,
    /// When the first request with each of these ids arrived, in milliseconds since 1970.
    pub(super) arrived_ms: BTreeMap<String, u64>,
    /// The events whose push is one of [`WARNINGS`]. If that push fails, an SMS has the same event.
    pub(super) warnings: BTreeSet<EventId>,
    pub(super) figures: NotificationStats,
}

impl DeliveryLog {
    /// Returns the time from the events to the first requests for their notifications, in
    /// milliseconds. `times` has the time of each event, in milliseconds since 1970. Leaves out
    /// notifications of other events.
    pub(super) fn delays(&self, times: &BTreeMap<EventId, f64>) -> Distribution {
        let delay = |(id, arrived_ms): (&String, &u64)| {
            Some(*arrived_ms as f64 - times.get(&event_of(id)?)?)
        };
        Distribution::of(self.arrived_ms.iter().filter_map(delay).collect())
    }
}

/// Returns the event of a notification. The id of a notification begins with the id of its event.
pub(super) fn event_of(notification: &str) -> Option<EventId> {
    notification.split('/').next()?.parse().ok()
}

/// Returns true if the body of a request is a push with one of [`WARNINGS`].
fn is_warning(body: &str) -> bool {
    serde_json::from_str::<Value>(body)
        .is_ok_and(|push| WARNINGS.iter().any(|name| push["message"]["data"]["notice"] == *name))
}

/// The services without their clock.
#[derive(Debug)]
struct ServicesState {
    fault_generator: FaultGenerator,
    journal: DeliveryLog,
}

impl ServicesState {
    fn handle(&mut self, request: &Request, now: WallMs) -> HttpOutcome {
        let reply = |status, body: &str| {
            let body = body.to_owned();
            HttpOutcome::Response { status, body, replayed: false, after_ms: 0 }
        };
        if request.path == TOKEN_PATH {
            return reply(200, TOKEN);
        }
        let DeliveryLog { times, arrived_ms, warnings, figures } = &mut self.journal;
        let delivered = match request.path.rsplit('/').next() {
            Some("messages:send") => &mut figures.pushes,
            Some("Messages.json") => &mut figures.sms,
            Some(_) | None => return reply(404, ""),
        };
        let Some(id) = &request.idempotency_key else { return reply(400, "") };
        arrived_ms.entry(id.clone()).or_insert(now.0);
        warnings.extend(event_of(id).filter(|_| is_warning(&request.form)));
        let fate = self.fault_generator.next(now);
        let is_delivered = match fate {
            RequestFault::NoFault | RequestFault::Slow | RequestFault::ResponseLost { .. } => true,
            RequestFault::Error { executed } | RequestFault::Proxy { executed, .. } => executed,
            RequestFault::RequestLost { .. } | RequestFault::TooMany => false,
        };
        if is_delivered {
            *delivered += 1;
            *times.entry(id.clone()).or_default() += 1;
        }
        match fate {
            RequestFault::NoFault => reply(200, "{}"),
            RequestFault::Error { .. } => {
                figures.failed += 1;
                reply(500, "")
            }
            RequestFault::Proxy { status, .. } => {
                figures.failed += 1;
                reply(status, "<html>No upstream</html>")
            }
            RequestFault::TooMany => {
                figures.failed += 1;
                reply(429, "")
            }
            // No node waits for a slow response.
            RequestFault::Slow
            | RequestFault::RequestLost { silent: true }
            | RequestFault::ResponseLost { silent: true } => {
                figures.pending += 1;
                HttpOutcome::Silence
            }
            RequestFault::RequestLost { silent: false }
            | RequestFault::ResponseLost { silent: false } => {
                figures.pending += 1;
                HttpOutcome::Closed
            }
        }
    }
}

#[derive(Debug)]
struct ServerState {
    state: Mutex<ServicesState>,
    clock: Arc<dyn Clock>,
}

impl ServerState {
    async fn respond(
        self: Arc<Self>,
        request: hyper::Request<Incoming>,
    ) -> Result<Response<Body>, ResponseDropped> {
        let request = read(request).await?;
        let reply = self.state.lock().handle(&request, self.clock.wall());
        respond(reply).await
    }
}

/// The services at a port, until they are dropped.
#[derive(Debug)]
pub(super) struct NotificationServices {
    shared: Arc<ServerState>,
    port: u16,
    _task: JoinSet<()>,
}

impl NotificationServices {
    /// Starts to serve at an address. Port 0 chooses a free one.
    pub(super) async fn start(
        at: SocketAddr,
        seed: u64,
        clock: Arc<dyn Clock>,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind(at).await?;
        let port = listener.local_addr()?.port();
        let fault_generator = FaultGenerator::new(SeededRng::of(seed, "notices"));
        let state = Mutex::new(ServicesState { fault_generator, journal: DeliveryLog::default() });
        let shared = Arc::new(ServerState { state, clock });
        let mut task = JoinSet::new();
        let responding = Arc::clone(&shared);
        task.spawn(serve(listener, move |request| Arc::clone(&responding).respond(request)));
        Ok(Self { shared, port, _task: task })
    }

    /// Writes the JSON for the nodes' table `channels`. Nodes send notifications without
    /// encryption to their own machine only, so each must find the port there.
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
        self.shared.state.lock().fault_generator.set(faults, now);
    }

    /// Returns what was delivered so far.
    pub(super) fn journal(&self) -> DeliveryLog {
        self.shared.state.lock().journal.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chaos::invariants;
    use connectors::notifications::{
        Channel as _, Channels, Delivered, Failed, Notification, Recipient,
    };
    use forwarding::clock::SystemClock;
    use proto::record::Phone;
    use proto::record::notifications::{Device, DeviceKind, Private};

    #[test]
    fn the_delay_of_a_notification_begins_with_its_event() {
        let arrived = [("evt_1_7_0/drv_1/fcm/0", 1_250_u64), ("evt_1_8_0/drv_1/sms/0", 9_000)];
        let arrived = arrived.map(|(id, at_ms)| (id.to_owned(), at_ms));
        let journal = DeliveryLog { arrived_ms: arrived.into(), ..DeliveryLog::default() };
        let event: EventId = "evt_1_7_0".parse().unwrap();
        let times = BTreeMap::from([(event, 1_000.0)]);
        let delays = journal.delays(&times);
        assert_eq!((delays.n, delays.max), (1, 250.0));
    }

    #[test]
    fn a_warning_and_its_sms_need_no_message_for_consumers() {
        let fault_generator = FaultGenerator::new(SeededRng::of(1, "notices"));
        let mut services = ServicesState { fault_generator, journal: DeliveryLog::default() };
        let push = |notice| json!({ "message": { "data": { "notice": notice } } }).to_string();
        for (id, path, form) in [
            ("evt_1_5_0/rdr_A/fcm/0", "messages:send", push("driver_overdue")),
            ("evt_1_5_0/rdr_A/sms/0", "Messages.json", "Body=late".to_owned()),
            ("evt_1_6_0/rdr_A/fcm/0", "messages:send", push("arrived")),
        ] {
            let (method, path, idempotency_key) = ("POST".into(), path.into(), Some(id.into()));
            let request = Request { method, path, form, idempotency_key, api_key: None };
            services.handle(&request, WallMs(0));
        }
        let violations = invariants::check_notifications_match_events(&services.journal, [].iter());
        assert!(violations.len() == 1 && violations[0].what.contains("evt_1_6"), "{violations:?}");
    }

    #[tokio::test]
    async fn a_push_that_is_repeated_after_a_lost_response_violates_the_invariant() {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let at = ([127, 0, 0, 1], 0).into();
        let services = NotificationServices::start(at, 1, Arc::clone(&clock)).await.unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        services.write_settings(file.path()).unwrap();
        let channels = Channels::new(Arc::clone(&clock));
        channels.prepare(serde_json::from_reader(&file).unwrap()).unwrap()();
        let valid_until = clock.wall().plus_ms(60_000);
        let notification = |to| {
            Notification::new(
                to,
                connectors::notifications::Budget::Unlimited,
                "en",
                "hello".into(),
                valid_until,
            )
        };
        let [id, token] = ["phone", "token"].map(|text| Private(text.into()));
        let device = Device { id, kind: DeviceKind::Fcm, token, app: String::new() };
        let push = notification(Recipient::Device(device));
        let sms = notification(Recipient::Phone(Phone("+1 555 0100".into())));
        for (key, notification) in [("push", &push), ("sms", &sms)] {
            assert_eq!(channels.deliver(key, notification).await, Ok(Delivered::Sent));
        }
        let journal = services.journal();
        let expected = NotificationStats { pushes: 1, sms: 1, ..NotificationStats::default() };
        assert_eq!(
            (journal.figures, invariants::check_no_duplicate_notifications(&journal)),
            (expected, vec![])
        );

        services.set_faults(Faults { request_lost: 1.0, ..Faults::default() });
        let lost = channels.deliver("sms", &sms).await;
        assert!(matches!(lost, Err(Failed::NoResponse(_))), "{lost:?}");
        services.set_faults(Faults { response_lost: 1.0, ..Faults::default() });
        let lost = channels.deliver("push", &push).await;
        assert!(matches!(lost, Err(Failed::NoResponse(_))), "{lost:?}");
        let journal = services.journal();
        let expected = NotificationStats { pushes: 2, pending: 2, ..expected };
        assert_eq!(journal.figures, expected);
        let violations = invariants::check_no_duplicate_notifications(&journal);
        assert!(violations.len() == 1 && violations[0].what.starts_with("push "), "{violations:?}");
    }
}
