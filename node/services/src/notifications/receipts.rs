//! Receipts by mail, as a sink of events. The cursor of a partition moves after the mail server has
//! taken the mail. So a receipt is late after an outage, and lost only if the outage is longer than
//! the log keeps events. After the death of a node, the mails of its last seconds come again, with
//! the same `Message-ID`.
//!
//! A tenant's own server has a sink of its own, so its mails wait for it as long, and delay nobody
//! else's. That sink outlasts the server, and then sends through the platform's.
//!
//! # Not done
//!
//! The mails of a partition follow one another. One that the server never takes delays the others
//! by some 20 minutes, or by days if the node sends no mail of another partition meanwhile. While
//! other mails flow, each recipient can cause that once a day, and again after each of their mails
//! that was taken.

use super::{KILL_SWITCH, Notifier, OutgoingNotification};
use actors::refusal;
use connectors::events::{ConfiguredSink, MAIL, Sink, SinkError, Start};
use connectors::notifications::{Budget, Service, SmtpError};
use domain::notifications::{Medium, sources};
use http_server::problem;
use ledger::{BoxFuture, Cursor, Ledger as _};
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::machine::Level;
use proto::quota::Holder;
use proto::record::events::event::Event;
use proto::record::events::sink::TENANT_MAIL;
use proto::{EventId, GroupId, MonoMs, codec};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The topics whose events can lead to a mail: a bill, a fee, a request to pay or object, a receipt
/// or a refund.
pub const RECEIPT_TOPICS: [&str; 6] = [
    "trip.completed",
    "trip.cancelled",
    "payment.waiting",
    "payment.failed",
    "payment.paid",
    "payment.refunded",
];
/// The longest time for one event: its mail may wait for others, each of which has ten minutes.
const EVENT_TIMEOUT: Duration = Duration::from_secs(40 * 60);
/// The longest pause after errors, in milliseconds.
const BACKOFF_MAX_MS: u64 = 60_000;
/// How long a mail waits for a server that takes others, in milliseconds. Some servers refuse the
/// first mail of a sender for some minutes.
const WAIT_MAX_MS: u64 = 15 * 60_000;
/// For how long the failing mails of a holder who has used up that wait get no further one, in
/// milliseconds.
const NO_WAIT_MS: u64 = 24 * 60 * 60_000;
/// The status of a mail without a response: a local error of the server (RFC 5321).
const NO_RESPONSE: u16 = 451;

/// The sink of the receipts that one mail server takes.
pub struct Receipts {
    notifier: Arc<Notifier>,
    /// `None` for the platform's server.
    tenant: Option<String>,
    waiting: Mutex<DeferredMails>,
}

impl Receipts {
    /// Returns the sink of the platform's server, or of a tenant's own.
    pub fn target(notifier: Arc<Notifier>, tenant: Option<String>) -> ConfiguredSink {
        ConfiguredSink {
            name: tenant.as_ref().map_or(MAIL.to_owned(), |name| format!("{TENANT_MAIL}{name}")),
            topics: RECEIPT_TOPICS.map(str::to_owned).into(),
            start: Start::Now,
            tenant: tenant.clone(),
            locations: None,
            sink: Arc::new(Self { notifier, tenant, waiting: Mutex::default() }),
        }
    }

    /// Returns true if this sink sends the mails of a tenant. Nodes of the previous release have
    /// only the platform's sink, so that one sends all until they are gone.
    fn serves(&self, tenant: Option<&String>) -> bool {
        if self.tenant.is_some() {
            return self.tenant.as_ref() == tenant;
        }
        let Notifier { ledger, channels, .. } = &*self.notifier;
        ledger.watch_cluster_info().borrow().cluster.level < Level::FOURTH
            || tenant.is_none_or(|name| !channels.tenants_with_mail_queue().contains(name))
    }

    /// Sends the mail of an event. Most events have none.
    async fn send(&self, event: EventId) -> Result<(), SinkError> {
        let notifier = &self.notifier;
        if notifier.documents.current().is_off(KILL_SWITCH) {
            return Ok(());
        }
        if !notifier.channels.has_for_any(Service::Mail) {
            return Err(SinkError::Failed("[channels] has no mail server now".to_owned()));
        }
        for OutgoingNotification { key, notification, untold, .. } in
            notifier.mails(event).await.map_err(read_error)?
        {
            if !self.serves(notification.tenant.as_ref()) {
                continue;
            }
            let sent = notifier.channels.receipt(&key, &notification).await;
            let now = notifier.clock.mono();
            let recipient = if let Budget::Rides(party) = notification.budget {
                Some(Holder::person(party))
            } else {
                None
            };
            match sent {
                Ok(()) => self.waiting.lock().on_accepted(event, recipient, now),
                Err(smtp_error) => {
                    return Err(self.waiting.lock().classify(event, recipient, smtp_error, now));
                }
            }
            notifier.begin_notice(untold).await;
        }
        Ok(())
    }
}

impl Sink for Receipts {
    fn batch_max(&self) -> usize {
        1
    }

    fn backoff_max_ms(&self) -> u64 {
        BACKOFF_MAX_MS
    }

    fn delivery_timeout(&self) -> Duration {
        EVENT_TIMEOUT
    }

    fn deliver<'a>(&'a self, messages: &'a [api::Event]) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move {
            for message in messages {
                self.send(message.event_id).await?;
            }
            Ok(())
        })
    }
}

impl Notifier {
    /// Returns the mails of an event.
    async fn mails(&self, id: EventId) -> Result<Vec<OutgoingNotification>, Refusal> {
        let at = Cursor { index: id.index, n: id.n };
        // The log may have dropped the event before it.
        let before = match id.n.checked_sub(1) {
            Some(n) => Cursor { n, ..at },
            None => Cursor { index: id.index.saturating_sub(1), n: u32::MAX },
        };
        let read = self.ledger.events(id.partition, before, 1).await.map_err(refusal)?;
        let logged = read.into_iter().find(|logged| logged.cursor == at);
        let dropped = || Refusal::new(Code::Retry, "the log has dropped the event");
        let logged = logged.ok_or_else(dropped)?;
        let event: Event = codec::decode(&logged.event)
            .map_err(|error| Refusal::new(Code::BadPeer, error.to_string()))?;
        let Some((_, source)) = sources(std::slice::from_ref(&event)).pop() else {
            return Ok(Vec::new());
        };
        self.notifications_for_event(&id.to_string(), logged.at, &event, source, |medium| {
            medium == Medium::Mail
        })
        .await
    }
}

/// Returns what the refusal of a record means for the mail.
fn read_error(refusal: Refusal) -> SinkError {
    if refusal.code.retryable() {
        SinkError::Failed(refusal.to_string())
    } else {
        SinkError::Rejected(problem::status(refusal.code).as_u16())
    }
}

/// The mails that the server has not taken. They tell a server that is down from one that does not
/// want a single mail.
#[derive(Debug, Default)]
struct DeferredMails {
    /// The next mail of each partition, and when the server first did not take it.
    since: BTreeMap<GroupId, (EventId, MonoMs)>,
    /// When the server last took a mail.
    last_accepted_at: Option<MonoMs>,
    /// When a holder's mail was given up after the full wait. Each partition adds at most 96 a day.
    given_up_at: BTreeMap<Holder, MonoMs>,
}

impl DeferredMails {
    fn on_accepted(&mut self, event: EventId, holder: Option<Holder>, now: MonoMs) {
        if let Some(holder) = holder {
            self.given_up_at.remove(&holder);
        }
        self.since.remove(&event.partition);
        self.last_accepted_at = Some(now);
    }

    /// Returns whether a mail must wait for the server, or is refused. The sender gives up a mail
    /// that is refused several times.
    fn classify(
        &mut self,
        event: EventId,
        holder: Option<Holder>,
        smtp_error: SmtpError,
        now: MonoMs,
    ) -> SinkError {
        let first = self.since.entry(event.partition).or_insert((event, now));
        if first.0 != event {
            *first = (event, now);
        }
        let since = first.1;
        let takes_others = self.last_accepted_at.is_some_and(|at| at > since);
        // In an outage, every mail waits.
        let is_mail_flowing = self.last_accepted_at.is_some_and(|at| now.since(at) < WAIT_MAX_MS);
        self.given_up_at.retain(|_, at| now.since(*at) < NO_WAIT_MS);
        match smtp_error {
            SmtpError::Undeliverable(status) => SinkError::Rejected(status),
            SmtpError::Outage(status)
                if is_mail_flowing
                    && holder.is_some_and(|it| self.given_up_at.contains_key(&it)) =>
            {
                SinkError::Rejected(status.unwrap_or(NO_RESPONSE))
            }
            SmtpError::Outage(status) if takes_others && now.since(since) >= WAIT_MAX_MS => {
                self.given_up_at.extend(holder.map(|it| (it, now)));
                SinkError::Rejected(status.unwrap_or(NO_RESPONSE))
            }
            SmtpError::Outage(_) => SinkError::Failed(smtp_error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE_MS: u64 = 60_000;

    fn event(partition: u16, index: u64) -> EventId {
        EventId { partition: GroupId(partition), index, n: 0 }
    }

    /// Returns the status with which a mail is refused. `None` if it waits.
    fn refused(
        waiting: &mut DeferredMails,
        event: EventId,
        status: Option<u16>,
        m: u64,
    ) -> Option<u16> {
        match waiting.classify(event, None, SmtpError::Outage(status), MonoMs(m * MINUTE_MS)) {
            SinkError::Rejected(status) => Some(status),
            SinkError::Failed(_) => None,
        }
    }

    #[test]
    fn a_mail_waits_for_a_server_that_is_down_and_for_a_password() {
        let mut waiting = DeferredMails::default();
        waiting.on_accepted(event(1, 1), None, MonoMs(0));
        for minute in 1..3 * 24 * 60 {
            for status in [None, Some(421), Some(451), Some(535), Some(550)] {
                assert_eq!(refused(&mut waiting, event(1, 2), status, minute), None);
            }
        }
        let (no_mailbox, now) = (SmtpError::Undeliverable(550), MonoMs(5_000 * MINUTE_MS));
        let error = waiting.classify(event(1, 2), None, no_mailbox, now);
        assert_eq!(error, SinkError::Rejected(550));
    }

    #[test]
    fn a_mail_that_the_server_never_takes_gives_way_to_others() {
        let mut waiting = DeferredMails::default();
        assert_eq!(refused(&mut waiting, event(1, 2), Some(450), 1), None);
        waiting.on_accepted(event(2, 9), None, MonoMs(2 * MINUTE_MS));
        assert_eq!(refused(&mut waiting, event(1, 2), Some(450), 15), None, "it may be early");
        assert_eq!(refused(&mut waiting, event(1, 2), Some(450), 16), Some(450));
        assert_eq!(refused(&mut waiting, event(1, 2), None, 17), Some(451));
        assert_eq!(refused(&mut waiting, event(1, 3), None, 18), None, "the next one waits too");
    }

    #[test]
    fn a_mailbox_delays_the_mails_of_others_only_once() {
        let of = |name| Some(Holder::named(proto::Scope::All, name));
        for status in [Some(450), None] {
            let mut mails = DeferredMails::default();
            mails.on_accepted(event(2, 1), of("ada"), MonoMs(1));
            let waits = |mails: &mut DeferredMails, index, name, ms| {
                let error = mails.classify(
                    event(1, index),
                    of(name),
                    SmtpError::Outage(status),
                    MonoMs(ms),
                );
                matches!(error, SinkError::Failed(_))
            };
            assert!(waits(&mut mails, 1, "eve", 0) && !waits(&mut mails, 1, "eve", WAIT_MAX_MS));
            assert!(
                !waits(&mut mails, 2, "eve", WAIT_MAX_MS)
                    && waits(&mut mails, 3, "ada", WAIT_MAX_MS)
            );
            mails.on_accepted(event(1, 4), of("eve"), MonoMs(WAIT_MAX_MS));
            assert!(waits(&mut mails, 5, "eve", WAIT_MAX_MS));
        }
    }
}
