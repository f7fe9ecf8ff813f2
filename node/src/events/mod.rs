//! Sends events to other systems, the sinks: message brokers, databases, webhooks and the mail
//! server.
//!
//! The event log of a partition is the outbox (transactional outbox, at-least-once delivery). The
//! leader of the partition reads it, sends the messages in order, and moves the cursor of the sink
//! after the sink has stored them. A sink that is down costs no memory, because its messages stay
//! in the log.
//!
//! * `settings`: the file of `--sinks`. `feed`: reads the messages of a partition.
//! * `sender`: what to send next, and when to pause. `delivery`: does it, for one partition and
//!   sink. `partition`: stores the cursors of a partition. `outbox`: follows the leadership.
//! * `requests`: serves consumers and operators.
//! * `connectors::events` has the sinks (`nats`, `kafka`, `postgres`, `webhook`) and their
//!   encryption (`tls`). `crate::notifications` has the sink of receipts by mail.

mod delivery;
pub(crate) mod endpoints;
mod feed;
mod outbox;
mod partition;
mod requests;
mod sender;
mod settings;
pub(crate) mod topics;
pub(crate) mod views;

use crate::http::Routes;
use connectors::events::{MAIL, Target};
use connectors::notifications::{Channels, Service};
pub(crate) use feed::Feed;
pub(crate) use outbox::Outbox;
use proto::units::Clock;
pub(crate) use requests::EventServer;
pub use settings::BadSinks;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use tokio::sync::watch;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

/// The sinks of a node: for receipts by mail, in the file of `--sinks`, and of a simulation.
pub(crate) struct Sinks {
    file: Option<PathBuf>,
    own: Vec<Target>,
    clock: Arc<dyn Clock>,
    /// The sink of receipts, and the services that may have a mail server.
    receipts: OnceLock<(Target, Arc<Channels>)>,
    targets: watch::Sender<Arc<Vec<Target>>>,
}

impl fmt::Debug for Sinks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sinks").field("file", &self.file).finish_non_exhaustive()
    }
}

impl Sinks {
    /// Reads the file. `own` are sinks that the file does not have.
    pub(crate) fn open(
        file: Option<&Path>,
        own: Vec<Target>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, BadSinks> {
        let file = file.map(Path::to_owned);
        let receipts = OnceLock::new();
        let sinks = Self { file, own, clock, receipts, targets: watch::Sender::default() };
        sinks.reload()?;
        Ok(sinks)
    }

    /// Adds the sink of receipts, once. It is in use while `channels` have a mail server.
    pub(crate) fn attach_receipts(&self, sink: Target, channels: Arc<Channels>) {
        let _ = self.receipts.set((sink, channels));
        let others = self.targets.borrow().to_vec();
        self.targets.send_replace(Arc::new([self.receipts(), others].concat()));
    }

    /// Returns the sink of receipts, if there is a mail server.
    fn receipts(&self) -> Vec<Target> {
        match self.receipts.get() {
            Some((sink, channels)) if channels.has(Service::Mail) => vec![sink.clone()],
            Some(_) | None => Vec::new(),
        }
    }

    /// Reads the file again. Returns the number of sinks in it. After an error, the old ones
    /// stay. The sink of receipts follows the mail server in any case.
    pub(crate) fn reload(&self) -> Result<usize, BadSinks> {
        let read = match &self.file {
            Some(file) => settings::read(file, &self.clock),
            None => Ok(Vec::new()),
        };
        let count = read.as_ref().map_or(0, Vec::len);
        let others = match &read {
            Ok(read) => [read.as_slice(), &self.own].concat(),
            Err(_) => self.without_receipts(),
        };
        // If there are too many sinks, the last ones get no cursor.
        self.targets.send_replace(Arc::new([self.receipts(), others].concat()));
        read.map(|_| count)
    }

    fn without_receipts(&self) -> Vec<Target> {
        let targets = self.targets.borrow();
        targets.iter().filter(|target| target.name != MAIL).cloned().collect()
    }

    /// Returns the names of the sinks.
    pub(crate) fn names(&self) -> Vec<String> {
        self.targets.borrow().iter().map(|target| target.name.clone()).collect()
    }

    /// Returns true if the node can have sinks.
    pub(crate) fn is_used(&self) -> bool {
        self.file.is_some() || !self.own.is_empty() || self.receipts.get().is_some()
    }

    fn watch(&self) -> watch::Receiver<Arc<Vec<Target>>> {
        self.targets.subscribe()
    }
}

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    let served = OpenApiRouter::new()
        .routes(routes!(endpoints::events))
        .routes(routes!(endpoints::event_schema))
        .routes(routes!(endpoints::sink, endpoints::forget_sink))
        .routes(routes!(endpoints::rewind_sink));
    Routes { served, ..Routes::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::SystemClock;
    use serde_json::{Value, json};
    use std::fs::write;

    #[test]
    fn after_an_error_in_the_file_the_sinks_stay_and_receipts_follow_the_mail_server() {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let file = tempfile::NamedTempFile::new().unwrap();
        let bus = json!([{ "name": "bus", "kind": "nats", "address": "nats://127.0.0.1" }]);
        write(&file, bus.to_string()).unwrap();
        let sinks = Sinks::open(Some(file.path()), Vec::new(), Arc::clone(&clock)).unwrap();

        let services = tempfile::NamedTempFile::new().unwrap();
        let server = json!({ "url": "smtp://127.0.0.1:25", "from": "rides@example.com" });
        let set_mail = |mail: &Value| {
            write(&services, json!({ "mail": mail }).to_string()).unwrap();
        };
        set_mail(&server);
        let channels = Arc::new(Channels::open(Some(services.path()), clock).unwrap());
        let bus = sinks.targets.borrow()[0].clone();
        sinks.attach_receipts(Target { name: MAIL.to_owned(), ..bus }, Arc::clone(&channels));
        assert_eq!(sinks.names(), [MAIL, "bus"]);

        write(&file, "[{").unwrap();
        for (mail, names) in [(Value::Null, vec!["bus"]), (server, vec![MAIL, "bus"])] {
            set_mail(&mail);
            channels.reload().unwrap();
            assert!(sinks.reload().is_err());
            assert_eq!(sinks.names(), names);
        }
        write(&file, "[]").unwrap();
        assert_eq!(sinks.reload().unwrap(), 0);
        assert_eq!(sinks.names(), [MAIL]);
    }
}
