//! Notifications to riders and drivers by push, SMS and mail.
//!
//! The ledger reports the commands that this node has proposed, once they are applied. A task reads
//! their events, learns from [`domain::notifications`] who gets what, and sends it. No other node
//! reports the same command, so a push or SMS is sent at most once. What waits here is lost with
//! the process, and nothing here delays a booking. A stored cursor for each service would prevent
//! that loss, but would cost a log entry for each notification.
//!
//! Some SMS are only a fallback. Such an SMS waits for the pushes to the same person, and goes out
//! unless a push service has accepted one. A registered device alone does not show that anyone was
//! reached.
//!
//! Mails are different: [`Receipts`] is a sink of events, so a receipt is sent at least once.

mod delivery;
mod receipts;
mod topics;

use connectors::notifications::links::append_link;
pub use receipts::{RECEIPT_TOPICS, Receipts};

use crate::documents::Documents;
use crate::documents::texts::Texts;
use crate::documents::texts::notifications::{NotificationText, Sender};
use crate::links::{Links, TrackingTarget};
use crate::telemetry::metrics::Metrics;
use actors::deps::Notifications;
use arc_swap::ArcSwap;
use connectors::notifications::{
    Budget, Channels, Delivered, Failed, Notification, Recipient, Service, TEXT_MAX,
};
use delivery::{DeliveryError, deliver};
use domain::notifications::{Draft, Medium, Message, Records, Source, notifications, sources};
use domain::notifications::{may_go_to_passenger, to_passenger};
use domain::payments::payment;
use domain::policy::city::Cities;
use domain::policy::country::Country;
use domain::rides::fence;
use domain::rides::trip::late_ride;
use domain::seeded_bugs::{SeededBug, SeededBugs};
use forwarding::router::NodeRouter;
use futures_util::future::join_all;
use governor::Quota;
use jiff::{Timestamp, ZonedDateTime};
use ledger::replicated::CLUSTER_GROUP;
use ledger::{AppliedCommand, Cursor, Ledger, Replicated};
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::limiter::Limiter;
use proto::quota::{FairPool, Holder};
use proto::record::Booking;
use proto::record::CityId;
use proto::record::command::Command;
use proto::record::events::event::{Event, EventKind};
use proto::record::notifications::{ContactsChange, Device, RecipientDetails};
use proto::record::payments::Method;
use proto::record::people::party::Party;
use proto::rpc::{GetBooking, GetPayments, GetReach, GetTrip, Rpc, Submit};
use proto::units::Clock;
use proto::{BookingId, DriverId, GroupId, PaymentId, WallMs, codec};
use std::collections::BTreeSet;
use std::collections::btree_map::{BTreeMap, Entry};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, broadcast};
use tokio::task::JoinSet;
use tokio::time::sleep;
use topics::Topics;

/// The switch that turns notifications off on all nodes.
const KILL_SWITCH: &str = "notices";
/// Maximum number of commands whose events and records are read at once.
const READ_CONCURRENCY: usize = 256;
/// Maximum number of events of one response of the ledger. A command has at most ten.
const EVENTS_MAX: usize = 16;
/// How long another node may take to respond, in milliseconds.
const READ_TIMEOUT_MS: u32 = 1_000;
/// Maximum number of notifications that a service has under way.
const IN_FLIGHT_PER_SERVICE_MAX: usize = 64;
/// The pauses before a request is repeated, in milliseconds: an election takes about a second.
const RETRY_DELAYS_MS: [u64; 3] = [50, 300, 1_000];

/// Maximum number of drivers whose failed push a node remembers.
const UNREACHED_DRIVERS_MAX: usize = 16_384;

/// A command by its partition and its index in the log.
type LogPosition = (GroupId, u64);

/// Says which notifications this node can send now.
pub struct Reachability {
    channels: Arc<Channels>,
    disabled_features: Arc<ArcSwap<BTreeSet<String>>>,
    /// The drivers whose last push no service has accepted. Their offers are pushed all the same,
    /// but get no extra time.
    unreached_drivers: Mutex<BTreeSet<DriverId>>,
}

impl Reachability {
    pub fn new(
        channels: Arc<Channels>,
        disabled_features: Arc<ArcSwap<BTreeSet<String>>>,
    ) -> Arc<Self> {
        Arc::new(Self { channels, disabled_features, unreached_drivers: Mutex::default() })
    }

    fn is_enabled(&self) -> bool {
        !self.channels.is_empty() && !self.disabled_features.load().contains(KILL_SWITCH)
    }

    /// Waits for a command that may lead to notifications, and counts those that were missed.
    async fn next(
        &self,
        commands: &mut broadcast::Receiver<AppliedCommand>,
        metrics: &Metrics,
    ) -> Option<LogPosition> {
        loop {
            match commands.recv().await {
                Err(RecvError::Closed) => return None,
                _ if !self.is_enabled() => {}
                Ok(AppliedCommand { group, index, has_events, .. }) => {
                    if has_events && group != CLUSTER_GROUP {
                        return Some((group, index));
                    }
                }
                Err(RecvError::Lagged(missed)) => {
                    (0..missed).for_each(|_| metrics.notification("none", "dropped"));
                }
            }
        }
    }

    fn record_push(&self, driver: DriverId, is_accepted: bool) {
        let mut unreached = self.unreached_drivers.lock();
        if is_accepted {
            unreached.remove(&driver);
        } else if unreached.insert(driver) && unreached.len() > UNREACHED_DRIVERS_MAX {
            unreached.pop_first();
        }
    }
}

impl Notifications for Reachability {
    fn can_push(&self, driver: DriverId, devices: &[Device]) -> bool {
        self.is_enabled()
            && devices.iter().any(|it| self.channels.has_for_any(Service::of_device(it.kind)))
            && !self.unreached_drivers.lock().contains(&driver)
    }

    fn can_send_sms(&self, tenant: Option<&str>) -> bool {
        self.is_enabled() && self.channels.has_for(tenant, Service::Sms)
    }
}

/// What became of a notification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// A service has accepted it.
    Sent(Delivered),
    /// It is no longer valid, or a newer push has replaced it.
    Late,
    Failed,
    /// Its service had too many under way.
    Dropped,
}

impl Outcome {
    const fn label(self) -> &'static str {
        match self {
            Self::Sent(_) => "sent",
            Self::Late => "late",
            Self::Failed => "failed",
            Self::Dropped => "dropped",
        }
    }
}

/// A notification on its way to one recipient.
#[derive(Debug)]
struct OutgoingNotification {
    party: Party,
    service: Service,
    /// Names event, recipient and service, so that repeats have the same.
    key: String,
    notification: Notification,
    /// True for an SMS that is sent only if no push reaches the party.
    is_fallback: bool,
    /// For an SMS to a caller or passenger: their booking, and its [`Booking::sms_failed`].
    caller: Option<(BookingId, bool)>,
    /// The bill whose notice period begins when this has arrived.
    untold: Option<PaymentId>,
}

/// Sends the notifications that follow from the commands of this node.
pub struct Notifier {
    reachability: Arc<Reachability>,
    ledger: Replicated,
    router: Arc<NodeRouter>,
    documents: Documents,
    channels: Arc<Channels>,
    links: Arc<Links>,
    clock: Arc<dyn Clock>,
    metrics: Arc<Metrics>,
    /// Limits the notifications in flight for each service.
    permits: BTreeMap<Service, FairPool>,
    topics: Topics,
    /// Lets each reason of each service into the log once a minute, so that a frequent one hides no
    /// other.
    failure_logs: Limiter<(Service, String)>,
}

/// What a [`Notifier`] needs of its node.
pub struct NotifierDeps {
    pub reachability: Arc<Reachability>,
    pub ledger: Replicated,
    pub router: Arc<NodeRouter>,
    pub documents: Documents,
    pub channels: Arc<Channels>,
    pub links: Arc<Links>,
    pub clock: Arc<dyn Clock>,
    pub metrics: Arc<Metrics>,
}

impl Notifier {
    pub fn new(deps: NotifierDeps) -> Self {
        let NotifierDeps {
            reachability,
            ledger,
            router,
            documents,
            channels,
            links,
            clock,
            metrics,
        } = deps;
        let places =
            Service::ALL.map(|service| (service, FairPool::new(IN_FLIGHT_PER_SERVICE_MAX)));
        Self {
            failure_logs: Limiter::new(Quota::per_minute(NonZeroU32::MIN), &clock),
            reachability,
            ledger,
            router,
            documents,
            channels,
            links,
            clock,
            metrics,
            permits: places.into(),
            topics: Topics::default(),
        }
    }

    /// Sends the notifications of the ledger's [commands](Ledger::applied_commands).
    pub async fn run(
        self: Arc<Self>,
        mut commands: broadcast::Receiver<AppliedCommand>,
        seeded_bugs: SeededBugs,
    ) {
        let reads = Arc::new(Semaphore::new(READ_CONCURRENCY));
        let mut under_way = JoinSet::new();
        while let Some(command) = self.reachability.next(&mut commands, &self.metrics).await {
            while under_way.try_join_next().is_some() {}
            for _ in 0..=u8::from(seeded_bugs.has(SeededBug::NotificationsTwice)) {
                let Ok(read) = Arc::clone(&reads).acquire_owned().await else { return };
                under_way.spawn(Arc::clone(&self).notify(command, read));
            }
        }
    }

    /// Sends the notifications of a command. `read` is free again once its records are read.
    async fn notify(self: Arc<Self>, command: LogPosition, read: OwnedSemaphorePermit) {
        let (group, index) = command;
        let all = self.read(group, index).await;
        drop(read);
        let mut by_party: BTreeMap<Party, Vec<_>> = BTreeMap::new();
        all.into_iter().for_each(|one| by_party.entry(one.party).or_default().push(one));
        join_all(by_party.into_iter().map(|(party, all)| self.notify_party(index, party, all)))
            .await;
    }

    /// Sends the notifications of a command to one party, and then the fallbacks if they are
    /// needed.
    async fn notify_party(&self, index: u64, party: Party, all: Vec<OutgoingNotification>) {
        let (pushes, others): (Vec<_>, Vec<_>) =
            all.iter().partition(|it| it.service != Service::Sms);
        let (fallbacks, texts): (Vec<_>, Vec<_>) =
            others.into_iter().partition(|it| it.is_fallback);
        let push_then_fall_back = async {
            let outcomes = join_all(pushes.iter().map(|push| self.send(index, push))).await;
            let is_sent = |outcome: &Outcome| matches!(outcome, Outcome::Sent(_));
            let is_accepted = outcomes.iter().any(is_sent);
            let mut sent = pushes.iter().zip(&outcomes).filter(|(_, outcome)| is_sent(outcome));
            self.begin_notice(sent.find_map(|(push, _)| push.untold)).await;
            if !is_accepted && outcomes.contains(&Outcome::Late) {
                return; // an SMS would be as outdated
            }
            if let Party::Driver(driver) = party
                && !outcomes.is_empty()
            {
                self.reachability.record_push(driver, is_accepted);
            }
            if !is_accepted {
                join_all(fallbacks.into_iter().map(|sms| self.send_sms(index, sms))).await;
            }
        };
        tokio::join!(biased; push_then_fall_back, join_all(texts.into_iter().map(|sms| self.send_sms(index, sms))));
    }

    /// Sends an SMS, and lets the desk know if it does not reach a caller or passenger.
    async fn send_sms(&self, index: u64, sms: &OutgoingNotification) {
        let outcome = self.send(index, sms).await;
        let has_failed = !matches!(outcome, Outcome::Sent(_));
        if sms.caller.is_some_and(|(_, had_failed)| had_failed != has_failed) {
            self.set_sms_failed(sms, has_failed).await;
        }
        let Outcome::Sent(sent) = outcome else { return };
        if self.is_undelivered(sms, sent).await {
            self.set_sms_failed(sms, true).await;
        } else {
            self.begin_notice(sms.untold).await;
        }
    }

    /// Begins the notice period of a bill whose payer has got a message. If that fails, the bill
    /// stays the office's.
    async fn begin_notice(&self, untold: Option<PaymentId>) {
        let Some(payment) = untold else { return };
        let command = Box::new(Command::BeginNotice { payment });
        if let Err(refusal) = self.request(Submit { command, idempotency: None }).await {
            tracing::debug!(%payment, error = %refusal, "failed to begin a notice period");
        }
    }

    async fn set_sms_failed(&self, sms: &OutgoingNotification, has_failed: bool) {
        let Some((booking, _)) = sms.caller else { return };
        let command = Box::new(Command::SetSmsFailed { booking, has_failed });
        if let Err(refusal) = self.request(Submit { command, idempotency: None }).await {
            tracing::debug!(%booking, error = %refusal, "failed to record the outcome of an SMS");
        }
    }

    /// Waits for the fate of an SMS that the service has accepted.
    async fn is_undelivered(&self, sms: &OutgoingNotification, sent: Delivered) -> bool {
        let tenant = sms.notification.tenant.as_deref();
        let Some(error) = self.channels.undelivered(tenant, sent).await else { return false };
        self.log_failure(Service::Sms, &error);
        self.metrics.notification(Service::Sms.name(), "undelivered");
        true
    }

    fn log_failure(&self, service: Service, error: &Failed) {
        if self.failure_logs.admit_one(&(service, error.to_string()), "").is_ok() {
            tracing::warn!(service = service.name(), %error, "failed to send notification");
        }
    }

    /// Returns the notifications of a command, without mails.
    async fn read(&self, group: GroupId, index: u64) -> Vec<OutgoingNotification> {
        let lost = |refusal: Refusal| {
            tracing::debug!(
                %group, log_index = index, error = %refusal,
                "dropped notifications: failed to read their records"
            );
            self.metrics.notification("none", "dropped");
        };
        let (at, events) = match self.events(group, index).await {
            Ok(found) => found,
            Err(refusal) => {
                lost(refusal);
                return Vec::new();
            }
        };
        let mut all = Vec::new();
        for (n, source) in sources(&events) {
            let id = format!("evt_{}_{index}_{n}", group.0);
            match self
                .notifications_for_event(&id, at, &events[n], source, |medium| {
                    medium != Medium::Mail
                })
                .await
            {
                Ok(more) => all.extend(more),
                Err(refusal) => lost(refusal),
            }
        }
        all
    }

    /// Returns the time and the events of a command.
    async fn events(&self, group: GroupId, index: u64) -> Result<(WallMs, Vec<Event>), Refusal> {
        let mut after = Cursor { index: index.saturating_sub(1), n: u32::MAX };
        let mut at = WallMs(0);
        let mut events = Vec::new();
        while after.index <= index {
            let page = self.ledger.events(group, after, EVENTS_MAX).await;
            let page = page.map_err(|refused| Refusal::new(Code::Retry, refused.to_string()))?;
            let Some(last) = page.last() else { break };
            after = last.cursor;
            for logged in page.iter().filter(|logged| logged.cursor.index == index) {
                at = logged.at;
                let event = codec::decode(&logged.event);
                events.push(event.map_err(|error| Refusal::new(Code::BadPeer, error.to_string()))?);
            }
        }
        Ok((at, events))
    }

    /// Returns an event's notifications, for the media that `goes` accepts.
    async fn notifications_for_event(
        &self,
        id: &str,
        at: WallMs,
        event: &Event,
        source: Source,
        goes: fn(Medium) -> bool,
    ) -> Result<Vec<OutgoingNotification>, Refusal> {
        let records = self.records(source).await?;
        let book = self.documents.current().policy.load_full();
        let scope = book.scope_of(event.subject.slot());
        let tenants = self.documents.current().tenants();
        let tenant = tenants.name(scope);
        let city = records.ends().and_then(|(from, to)| book.cities().of_ride(scope, from, to));
        let country = city.map_or(Country::UNKNOWN, |city| book.cities().country(city));
        let mut drafts = notifications(event, &records, country);
        drafts.retain(|draft| goes(draft.medium));
        if let Records::Booking(booking) = &records
            && !fence::may_still_wait(&book.of(booking), booking, at)
        {
            drafts.retain(|draft| draft.message != Message::Lost);
        }
        let sender = Sender::of(book.cities(), scope, city);
        let is_untold =
            matches!(&records, Records::Payment(both) if payment::notice_ms(&both.1).is_some());
        let mut known = BTreeMap::new();
        let mut all = Vec::new();
        let booking = self.booking_of_sms(&records, &drafts).await?;
        for mut draft in drafts {
            draft.values.extend(pickup_times(book.cities(), event, &records));
            if draft.message == Message::Lost {
                draft.values.extend(booking_time(book.cities(), &records));
            }
            if draft.message == Message::DriverOverdue {
                let office = city.and_then(|city| book.cities().seller(city)?.phone.clone());
                draft.values.extend(office.map(|number| ("office", number)));
            }
            draft.values.extend(deadline(book.cities(), &records, at));
            if draft.medium == Medium::Mail {
                draft.values.extend(sale_details(book.cities(), city, records.ride_at()));
            }
            let of_passenger =
                booking.as_ref().filter(|booking| to_passenger(&mut draft, booking, &records));
            let message = draft.message;
            let first = all.len();
            let reach = match known.entry(draft.to) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(self.request(GetReach { party: draft.to }).await?),
            };
            let texts = self.documents.current().texts();
            let has = |service| self.channels.has_for(tenant, service);
            all.extend(render_for_recipients(id, at, draft, reach, &texts, sender, has));
            if let Some((booking, sms)) = of_passenger.zip(all.get_mut(first)) {
                self.complete_for_passenger(&mut sms.notification, message, booking);
                sms.caller = Some((booking.id, booking.sms_failed));
            }
            if let Source::Payment(payment) = source
                && message.has_payment_link()
            {
                for addressed in &mut all[first..] {
                    self.append_payment_link(addressed, payment);
                    addressed.untold =
                        (message == Message::BillWaiting && is_untold).then_some(payment);
                }
            }
        }
        for addressed in &mut all {
            addressed.notification.tenant = tenant.map(str::to_owned);
        }
        Ok(all)
    }

    /// Returns the booking that says who gets an SMS. `None` if there is no SMS to send.
    async fn booking_of_sms(
        &self,
        records: &Records,
        drafts: &[Draft],
    ) -> Result<Option<Booking>, Refusal> {
        if !self.channels.has_for_any(Service::Sms) || !drafts.iter().any(may_go_to_passenger) {
            return Ok(None);
        }
        if let Records::Trip(trip) = records {
            return self.request(GetBooking { booking: trip.booking }).await.map(Some);
        }
        let Records::Booking(booking) = records else { return Ok(None) };
        Ok(Some(Booking::clone(booking)))
    }

    /// Adds the tracking link to the SMS that names the car, and chooses the budget. A hotel has
    /// many passengers in an hour. Any other rider pays for theirs from their own budget.
    fn complete_for_passenger(&self, sms: &mut Notification, message: Message, booking: &Booking) {
        if matches!(message, Message::Assigned | Message::Reassigned | Message::Replaced)
            && let Some(link) = self.links.public_tracking(TrackingTarget::booking(booking, None))
        {
            append_link(&mut sms.text, &link, TEXT_MAX);
        }
        if booking.origin.is_call() || booking.method == Method::Account {
            sms.budget = Budget::ThirdParties(Holder::person(Party::Rider(booking.rider)));
        }
    }

    /// Adds the link to pay or object to an SMS or a mail. A push needs none, because it opens the
    /// payer's app.
    fn append_payment_link(&self, addressed: &mut OutgoingNotification, payment: PaymentId) {
        let Some(link) = self.links.payment(payment) else { return };
        let text = &mut addressed.notification.text;
        if addressed.service == Service::Sms {
            append_link(text, &link, TEXT_MAX);
        } else if addressed.service == Service::Mail {
            text.extend(["\n\n", &link, "\n"]);
        }
    }

    async fn records(&self, source: Source) -> Result<Records, Refusal> {
        Ok(match source {
            Source::Nothing => Records::Nothing,
            Source::Booking(booking) => {
                Records::Booking(Box::new(self.request(GetBooking { booking }).await?))
            }
            Source::Trip(trip) => Records::Trip(Box::new(self.request(GetTrip { trip }).await?)),
            Source::Payment(payment) => {
                let request = GetPayments { slot: payment.slot(), payments: vec![payment] };
                let paid = self.request(request).await?.pop().ok_or(Code::PaymentNotFound)?;
                let trip = self.request(GetTrip { trip: payment.trip() }).await?;
                Records::Payment(Box::new((late_ride::paid_by(trip, payment), paid.payment)))
            }
        })
    }

    /// Queries the owner of a record, with a retry after a moment without a leader.
    async fn request<A: Rpc + Clone>(&self, request: A) -> Result<A::Response, Refusal> {
        for pause_ms in RETRY_DELAYS_MS {
            match self.request_once(request.clone()).await {
                Err(refusal) if refusal.code.retryable() => {
                    sleep(Duration::from_millis(pause_ms)).await;
                }
                response => return response,
            }
        }
        self.request_once(request).await
    }

    async fn request_once<A: Rpc>(&self, request: A) -> Result<A::Response, Refusal> {
        self.router.send(request, self.router.internal_context(READ_TIMEOUT_MS)).await.result
    }

    /// Sends a notification of the command with this log index.
    async fn send(&self, index: u64, addressed: &OutgoingNotification) -> Outcome {
        let OutgoingNotification { party, service, key, notification, .. } = addressed;
        let place =
            self.permits.get(service).and_then(|places| places.try_acquire(Holder::person(*party)));
        let outcome = if place.is_none() {
            Outcome::Dropped
        } else {
            let topic = notification.topic.clone().map(|topic| (*party, topic));
            let turn = self.topics.begin(topic, index);
            match deliver(&*self.channels, &*self.clock, key, notification, &turn).await {
                Ok(sent) => Outcome::Sent(sent),
                Err(DeliveryError::Expired) => Outcome::Late,
                Err(DeliveryError::Failed(Failed::UnknownDevice)) => {
                    if let Recipient::Device(device) = &notification.recipient {
                        self.remove_device(*party, device).await;
                    }
                    Outcome::Failed
                }
                Err(DeliveryError::Failed(error)) => {
                    self.log_failure(*service, &error);
                    Outcome::Failed
                }
            }
        };
        self.metrics.notification(service.name(), outcome.label());
        outcome
    }

    /// Removes a device whose token no longer works. If the app has a new token by now, it stays.
    async fn remove_device(&self, party: Party, device: &Device) {
        let Device { id, token, .. } = device.clone();
        let change = Box::new(ContactsChange::RemoveDevice { id, token: Some(token) });
        let command = Box::new(Command::ChangeContacts { party, change });
        let removed = self.request(Submit { command, idempotency: None }).await;
        if let Err(refusal) = removed {
            // The next notification tries it again.
            tracing::debug!(
                %party, error = %refusal,
                "failed to remove device with invalid push token"
            );
        }
    }
}

/// Returns the local date and time of a ride for later, and the first date of its series. A time
/// that the clocks repeat has its offset.
fn pickup_times(cities: &Cities, event: &Event, records: &Records) -> Vec<(&'static str, String)> {
    let Records::Booking(booking) = records else { return Vec::new() };
    let city = booking.requirements.city;
    let country = cities.country(city);
    let local = |at| local_time(cities, city, at);
    let Some(at) = booking.pickup_at().and_then(local) else { return Vec::new() };
    let mut time = country.time(at.datetime());
    if at.time_zone().to_ambiguous_timestamp(at.datetime()).is_ambiguous() {
        time = format!("{time} {}", at.strftime("(UTC%:z)"));
    }
    let mut values = vec![("date", country.date(at.datetime())), ("time", time)];
    if let EventKind::BookingConfirmed { series: Some((_, first)), .. } = event.what {
        values.extend(local(first).map(|first| ("first_date", country.date(first.datetime()))));
    }
    values
}

/// Returns the local time at which a booking was made.
fn booking_time(cities: &Cities, records: &Records) -> Option<(&'static str, String)> {
    let Records::Booking(booking) = records else { return None };
    let city = booking.requirements.city;
    let at = local_time(cities, city, booking.created_at)?;
    Some(("time", cities.country(city).time(at.datetime())))
}

/// Returns the local date and time at which a waiting bill is charged. If this message is what
/// begins the notice period, that is the earliest time, counted from its event.
fn deadline(cities: &Cities, records: &Records, at: WallMs) -> Option<(&'static str, String)> {
    let Records::Payment(both) = records else { return None };
    let (_, waiting) = &**both;
    let earliest = payment::notice_ms(waiting).map(|ms| at.plus_ms(ms.into()));
    Some((
        "deadline",
        date_and_time(cities, waiting.city, earliest.or(payment::deadline(waiting))?)?,
    ))
}

fn local_time(cities: &Cities, city: CityId, at: WallMs) -> Option<ZonedDateTime> {
    let at = Timestamp::from_millisecond(i64::try_from(at.0).ok()?).ok()?;
    Some(at.to_zoned_datetime(cities.time_zone(city)))
}

/// Returns a time as a city's country writes it, such as `01/31/2030 5:45 PM`.
fn date_and_time(cities: &Cities, city: CityId, at: WallMs) -> Option<String> {
    let country = cities.country(city);
    let at = local_time(cities, city, at)?.datetime();
    Some(format!("{} {}", country.date(at), country.time(at)))
}

/// Returns what a receipt says about the sale: its local date and time, and the seller.
fn sale_details(
    cities: &Cities,
    city: Option<CityId>,
    at: Option<WallMs>,
) -> Vec<(&'static str, String)> {
    // No city has the number 0, so a ride outside all cities gets UTC.
    let date =
        at.and_then(|at| Some(("date", date_and_time(cities, city.unwrap_or(CityId(0)), at)?)));
    let seller = city.and_then(|city| cities.seller(city)).cloned().map(|it| {
        [("seller", it.name), ("seller_address", it.address), ("seller_tax_number", it.tax_number)]
    });
    date.into_iter().chain(seller.into_iter().flatten()).collect()
}

/// Returns a notification in words, for each device, phone number or mail address that a service
/// reaches.
fn render_for_recipients(
    event: &str,
    at: WallMs,
    draft: Draft,
    reach: &RecipientDetails,
    texts: &Texts,
    sender: Sender<'_>,
    has: impl Fn(Service) -> bool,
) -> Vec<OutgoingNotification> {
    let Draft { to: party, medium, message, values, valid_ms, topic, ids, if_away, phone: other } =
        draft;
    if if_away && reach.is_connected {
        return Vec::new();
    }
    let RecipientDetails { contacts, phone, locale, .. } = reach;
    let recipients: Vec<Recipient> = match medium {
        Medium::Push => contacts.devices.iter().cloned().map(Recipient::Device).collect(),
        Medium::Sms => other.or_else(|| phone.clone()).into_iter().map(Recipient::Phone).collect(),
        Medium::Mail => contacts.contact.mail.iter().cloned().map(Recipient::Mail).collect(),
    };
    let locales: Vec<&str> = locale.as_deref().into_iter().chain(sender.language).collect();
    let NotificationText { language, title, mut text } =
        texts.notification(&locales, message, &values);
    if medium == Medium::Sms {
        sender.prepend_name(&mut text);
    }
    if medium != Medium::Mail {
        text.truncate(text.floor_char_boundary(TEXT_MAX));
    }
    let mut data = ids;
    data.insert("notice", message.name().to_owned());
    let valid_until = at.plus_ms(valid_ms);
    let is_bill_sms = medium == Medium::Sms && message.has_payment_link();
    let budget = if is_bill_sms { Budget::Bills(party) } else { Budget::Rides(party) };
    let addressed = |(n, recipient): (usize, Recipient)| {
        let service = Service::of(&recipient).filter(|service| has(*service))?;
        let key = format!("{event}/{party}/{}/{n}", service.name());
        let notification = Notification {
            title: title.clone(),
            topic: topic.clone(),
            data: data.clone(),
            ..Notification::new(recipient, budget, &language, text.clone(), valid_until)
        };
        let is_fallback = if_away && medium == Medium::Sms;
        Some(OutgoingNotification {
            party,
            service,
            key,
            notification,
            is_fallback,
            caller: None,
            untold: None,
        })
    };
    recipients.into_iter().enumerate().filter_map(addressed).collect()
}

#[cfg(test)]
mod tests;
