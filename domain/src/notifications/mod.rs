//! Which notifications follow from an event, as a function without I/O. The caller reads the
//! records that [`sources`] names, and sends the notifications that [`notifications`] returns.
//!
//! | event | recipient | way |
//! |---|---|---|
//! | a driver has an offer | the driver, if the app is not connected | push |
//! | the offered ride is taken | the same driver | push that replaces the offer |
//! | a booking has a driver, or another one | the rider | push, SMS |
//! | the driver has arrived or started | the rider | push |
//! | no driver was found | the rider | push; SMS if there was one before, or staff have booked |
//! | a search was lost in the outage of a region | the rider | the same |
//! | a dispatcher has booked for later, or edited a ride | the rider | push, SMS |
//! | a booking for later opens, or has no driver at its time | the rider | push |
//! | a booking for later ends without a driver | the rider | push, SMS |
//! | a delivery with a code was picked up | its recipient | SMS |
//! | the driver is overdue | the rider | push; SMS if no service accepts it |
//! | a safety check | the rider | push |
//! | a trip was cancelled | the other party | push; SMS if it is the rider |
//! | a trip is completed | the rider | push, and a bill by mail |
//! | the driver or staff have changed stops or destination | the rider | push; the first time, SMS if they have no app |
//! | the rider or staff have changed stops, destination, note or price | the driver, if the app is not connected | push |
//! | staff have given the passenger another number | the rider | push, SMS |
//! | a wallet ride is paid in another way | the rider and the driver | push; SMS to a rider without the app |
//! | a bill waits | the rider | push; SMS and mail with the link to pay or object |
//! | the payment of a bill has failed, or the office has reduced that bill | the rider | push |
//! | the office has rejected an objection | the rider | push, SMS and mail |
//! | the ride was paid by card or in cash, or was refunded | the rider | receipt by mail |
//!
//! If a booking names a passenger, they get the rider's SMS, except those that only concern the
//! payer: see [`to_passenger`].

pub mod contact;
mod message;

pub use message::Message;

use crate::policy::country::Country;
use crate::rides::{fence, trip};
use proto::record::Reason;
use proto::record::events::event::{Event, EventKind};
use proto::record::payments::{Collection, Method, PaymentState, Wait};
use proto::record::people::party::Party;
use proto::record::pricing::fare::{Bill, Currency, Fare, ReviewReason, money, signed_money};
use proto::record::rides::delivery::ProofRule;
use proto::record::rides::driver::OfferEnd;
use proto::record::rides::trip::Transition;
use proto::record::{
    Booking, BookingState, Initiator, Key, Offer, Payment, Phone, Place, Trip, TripState, Vehicle,
};
use proto::{BookingId, DriverId, OfferId, PaymentId, TripId, WallMs};
use std::collections::BTreeMap;

/// How long the push about the end of an offer is valid, in milliseconds.
const OFFER_TAKEN_TTL_MS: u64 = 10_000;
/// How long a notification about a driver on the way is valid, in milliseconds.
const RIDE_TTL_MS: u64 = 60_000;
/// How long a notification about the end of a booking is valid, in milliseconds.
const END_TTL_MS: u64 = 5 * 60_000;
/// How long the confirmation or cancellation of a ride for later is valid, in milliseconds. A phone
/// that is switched off for a while still gets it.
const DIARY_TTL_MS: u64 = 60 * 60_000;
/// How long the request for a rating is valid, in milliseconds.
const RATING_TTL_MS: u64 = 60 * 60_000;
/// How long the request for a payment is valid, in milliseconds: a day.
const PAYMENT_TTL_MS: u64 = 24 * 60 * 60_000;
/// How long a mail may wait for its server, in milliseconds. The log keeps the events for so long.
const MAIL_TTL_MS: u64 = 72 * 60 * 60_000;
/// The longest address in a notification, in characters.
const ADDRESS_MAX: usize = 100;

/// How a notification reaches its recipient.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Medium {
    /// A push to each device.
    Push,
    Sms,
    Mail,
}

/// The record that the notifications of an event need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// None.
    Nothing,
    Booking(BookingId),
    Trip(TripId),
    /// A payment and its trip.
    Payment(PaymentId),
}

/// The record of a [`Source`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Records {
    /// None.
    Nothing,
    Booking(Box<Booking>),
    Trip(Box<Trip>),
    /// A trip and its payment.
    Payment(Box<(Trip, Payment)>),
}

impl Records {
    /// Returns the date of a ride for its receipt: when it started, or else when it was cancelled.
    pub fn ride_at(&self) -> Option<WallMs> {
        let trip = match self {
            Self::Nothing | Self::Booking(_) => return None,
            Self::Trip(trip) => trip,
            Self::Payment(paid) => &paid.0,
        };
        crate::pricing::measure::started_at(trip).or_else(|| Some(trip.transitions.last()?.at))
    }

    /// Returns the pickup and the destination of the ride.
    pub fn ends(&self) -> Option<(proto::Point, Option<proto::Point>)> {
        match self {
            Self::Nothing => None,
            Self::Booking(booking) => Some((booking.pickup.point, booking.destination_point())),
            Self::Trip(trip) => Some((trip.pickup.point, trip.destination_point())),
            Self::Payment(paid) => Some((paid.0.pickup.point, paid.0.destination_point())),
        }
    }
}

/// A notification that has no text yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Draft {
    /// The recipient.
    pub to: Party,
    /// How it is sent.
    pub medium: Medium,
    /// What it says.
    pub message: Message,
    /// The values for the places of the template.
    pub values: BTreeMap<&'static str, String>,
    /// How long it is valid after the event, in milliseconds.
    pub valid_ms: u64,
    /// A push replaces an earlier one with the same topic.
    pub topic: Option<String>,
    /// The ids that the app needs to show more.
    pub ids: BTreeMap<&'static str, String>,
    /// True if it is only for a party whom nothing better reaches: a push if their app has no
    /// connection, and an SMS if no service has accepted the push.
    pub if_away: bool,
    /// The number of another person, who gets an SMS instead of the party.
    pub phone: Option<Phone>,
}

impl Draft {
    fn new(to: Party, medium: Medium, message: Message, valid_ms: u64) -> Self {
        Self {
            to,
            medium,
            message,
            values: BTreeMap::new(),
            valid_ms,
            topic: None,
            ids: BTreeMap::new(),
            if_away: false,
            phone: None,
        }
    }

    fn with(mut self, values: impl IntoIterator<Item = (&'static str, String)>) -> Self {
        self.values.extend(values);
        self
    }

    /// Adds the ids of a trip. A later push about the same booking replaces this one.
    fn about(mut self, trip: &Trip) -> Self {
        self.ids.insert("booking_id", trip.booking.to_string());
        self.ids.insert("trip_id", trip.id.to_string());
        if self.medium == Medium::Push {
            self.topic = Some(trip.booking.to_string());
        }
        self
    }

    /// Adds who comes, and in which vehicle.
    fn with_driver(self, trip: &Trip) -> Self {
        let vehicle = &trip.driver_card.vehicle;
        self.with([
            ("driver", trip.driver_card.name.clone()),
            ("plate", vehicle.plate.clone()),
            ("vehicle", describe_vehicle(vehicle)),
        ])
    }
}

/// Returns colour, make and model of a vehicle, or its type if they are not known.
pub fn describe_vehicle(vehicle: &Vehicle) -> String {
    let words = [&*vehicle.color, &vehicle.make, &vehicle.model];
    let words: Vec<&str> = words.into_iter().filter(|word| !word.is_empty()).collect();
    if words.is_empty() { vehicle.kind.to_string().to_lowercase() } else { words.join(" ") }
}

/// Returns the events of one command that lead to notifications. Each has its number within the
/// command and the record that its notifications need.
pub fn sources(events: &[Event]) -> Vec<(usize, Source)> {
    // Drivers know an offer that is accepted at once, because their phone has brought back its
    // trip.
    let knows = |event: &Event| matches!(event.what, EventKind::OfferAccepted { .. });
    let is_known = |offer: &Event| {
        matches!(offer.what, EventKind::OfferPut { .. })
            && events.iter().any(|event| event.subject == offer.subject && knows(event))
    };
    let numbered = events.iter().enumerate().filter(|(_, event)| !is_known(event));
    numbered.filter_map(|(n, event)| Some((n, source(event)?))).collect()
}

fn source(event: &Event) -> Option<Source> {
    match (event.subject, &event.what) {
        (_, EventKind::OfferPut { offer }) => Some(Source::Booking(offer.booking)),
        (
            _,
            EventKind::BookingConfirmed { booking, .. }
            | EventKind::PaymentMethodChanged { booking }
            | EventKind::PassengerChanged { booking }
            | EventKind::JobChanged { booking },
        ) => Some(Source::Booking(*booking)),
        (_, EventKind::OfferEnded { how, .. }) => {
            (*how == OfferEnd::Taken).then_some(Source::Nothing)
        }
        (
            _,
            EventKind::BookingAssigned { trip, .. } | EventKind::BookingReassigned { trip, .. },
        ) => Some(Source::Trip(*trip)),
        (
            Key::Booking(booking),
            EventKind::BookingExpired
            | EventKind::BookingOpened
            | EventKind::BookingOverdue
            | EventKind::BookingCancelled { by: Initiator::System },
        ) => Some(Source::Booking(booking)),
        // Nobody is informed of a trip that comes from a phone, because both parties know it.
        (Key::Trip(trip), EventKind::TripMoved { from: Some(from), to, .. }) if from != to => {
            let goes_on = *from == TripState::Paused;
            match to {
                TripState::Arrived | TripState::Completed | TripState::Cancelled => true,
                TripState::InProgress => !goes_on,
                TripState::Assigned | TripState::Paused => false,
            }
            .then_some(Source::Trip(trip))
        }
        (
            Key::Trip(trip),
            EventKind::TripMoved { from: Some(_), .. }
            | EventKind::SafetyCheck { .. }
            | EventKind::DriverOverdue,
        ) => Some(Source::Trip(trip)),
        (Key::Payment(payment), EventKind::ObjectionRejected) => Some(Source::Payment(payment)),
        (Key::Payment(payment) | Key::Refunds(payment), _) if payment.is_sponsors() => None,
        // The payer of a late tip sees its result in the app, and never owes it.
        (Key::Payment(payment), EventKind::PaymentChanged { state, .. }) if !payment.is_tip() => {
            match state {
                PaymentState::Paid
                | PaymentState::Failed(_)
                | PaymentState::Waiting(
                    Wait::Notice { .. } | Wait::Untold { .. } | Wait::Office | Wait::Payer,
                ) => Some(Source::Payment(payment)),
                PaymentState::Processing
                | PaymentState::AwaitsRegion
                | PaymentState::WrittenOff
                | PaymentState::Waiting(Wait::Objected) => None,
            }
        }
        (Key::Refunds(payment), EventKind::PaymentRefunded { .. }) => {
            Some(Source::Payment(payment))
        }
        _ => None,
    }
}

/// Returns the notifications of an event, with the record that [`sources`] has named. `country` is
/// that of the ride.
pub fn notifications(event: &Event, records: &Records, country: Country) -> Vec<Draft> {
    match (event.subject, &event.what, records) {
        (_, _, Records::Booking(booking)) if booking.is_hail() => Vec::new(),
        (_, EventKind::OfferPut { offer }, Records::Booking(booking)) => {
            vec![offer_push(offer, booking, country)]
        }
        (Key::Driver(driver), EventKind::OfferEnded { offer, .. }, Records::Nothing) => {
            vec![offer_taken_push(driver, *offer)]
        }
        (_, EventKind::BookingAssigned { .. }, Records::Trip(trip)) => {
            with_sms(to_rider(trip, Message::Assigned, RIDE_TTL_MS).with_driver(trip))
        }
        (_, EventKind::BookingReassigned { .. }, Records::Trip(trip)) => {
            let is_late = trip.notes().follows_lost_car;
            let message = if is_late { Message::Replaced } else { Message::Reassigned };
            with_sms(to_rider(trip, message, RIDE_TTL_MS).with_driver(trip))
        }
        (_, EventKind::DriverOverdue, Records::Trip(trip)) if !trip.rider.is_street() => {
            let driver = ("driver", trip.driver_card.name.clone());
            with_sms_if_away(to_rider(trip, Message::DriverOverdue, END_TTL_MS).with([driver]))
        }
        (_, EventKind::ObjectionRejected, Records::Payment(both)) => {
            by_all_media(about_bill(&both.0, &both.1, Message::ObjectionRejected))
        }
        (_, EventKind::BookingExpired, Records::Booking(booking)) => {
            end_of_search(booking, Message::Expired)
        }
        (_, EventKind::BookingCancelled { .. }, Records::Booking(booking))
            if fence::was_cancelled_as_stale(booking) =>
        {
            end_of_search(booking, Message::Lost)
        }
        (_, EventKind::BookingCancelled { .. }, Records::Booking(booking))
            if booking.trip.is_none()
                && matches!(
                    booking.state,
                    BookingState::Cancelled { reason: Some(Reason::InEarlierCar), .. }
                ) =>
        {
            end_of_search(booking, Message::InEarlierCar)
        }
        (_, EventKind::BookingOpened, Records::Booking(booking)) if booking.schedule.is_some() => {
            vec![about_search(booking, Message::Opened)]
        }
        (_, EventKind::BookingOverdue, Records::Booking(booking)) => {
            vec![about_search(booking, Message::Overdue)]
        }
        (_, EventKind::BookingCancelled { .. }, Records::Booking(booking))
            if booking.schedule.is_some()
                && booking.trip.is_none()
                && booking.replaced_by.is_none() =>
        {
            cancelled_later(booking).map(with_sms).unwrap_or_default()
        }
        (_, EventKind::BookingConfirmed { series, .. }, Records::Booking(booking)) => {
            with_sms(confirmation(booking, *series))
        }
        (_, EventKind::PaymentMethodChanged { .. }, Records::Booking(booking)) => {
            on_method_change(booking)
        }
        (_, EventKind::PassengerChanged { .. }, Records::Booking(booking)) => {
            passenger_changed(booking).map(with_sms).unwrap_or_default()
        }
        (_, EventKind::JobChanged { .. }, Records::Booking(booking)) => {
            let BookingState::Assigned { driver, trip, .. } = booking.state else {
                return Vec::new();
            };
            vec![job_changed(driver, booking.id, trip)]
        }
        (_, EventKind::TripMoved { from, to, by }, Records::Trip(trip)) if *from == Some(*to) => {
            on_route_change(trip, *by)
        }
        (_, EventKind::TripMoved { to, by, .. }, Records::Trip(trip)) => {
            on_trip_transition(trip, *to, *by, country)
        }
        (_, EventKind::SafetyCheck { .. }, Records::Trip(trip)) => {
            let driver = ("driver", trip.driver_card.name.clone());
            vec![to_rider(trip, Message::SafetyCheck, RIDE_TTL_MS).with([driver])]
        }
        // A mail can be hours late. If the payment has moved on by then, nobody is asked to pay.
        (_, EventKind::PaymentChanged { state, .. }, Records::Payment(both))
            if is_still(both.1.state, *state) =>
        {
            on_payment_change(&both.0, &both.1, country)
        }
        (_, EventKind::PaymentRefunded { minor, tax_minor, .. }, Records::Payment(paid)) => {
            let (trip, payment) = &**paid;
            let refund = sale(trip, Message::Refund, payment.total_minor);
            let refund = refund.with([("amount", amount(*minor, payment.currency))]);
            vec![refund.with(tax_minor.map(|minor| ("tax", amount(minor, payment.currency))))]
        }
        _ => Vec::new(),
    }
}

/// Returns true if a payment's state is that of an event. A notice period begins with the first
/// message about it, and must not hold back the others.
fn is_still(now: PaymentState, then: PaymentState) -> bool {
    use PaymentState::Waiting;
    now == then
        || matches!((then, now), (Waiting(Wait::Untold { .. }), Waiting(Wait::Notice { .. })))
}

/// What a message shows for a value that a ride without a destination does not have.
const UNKNOWN: &str = "?";

/// Returns the push of an offer. Like the offer in the app, it has distances and no addresses.
fn offer_push(offer: &Offer, booking: &Booking, country: Country) -> Draft {
    let quote = &booking.quote;
    let valid_ms = offer.shown_ms.into();
    let draft = Draft::new(Party::Driver(offer.driver), Medium::Push, Message::Offer, valid_ms);
    let total = amount(quote.total_minor, quote.tariff.currency);
    let [fare, length, ride_minutes] = match quote.estimate {
        Some(estimate) => {
            [total, country.distance(estimate.distance_m), minutes(estimate.duration_s.into())]
        }
        None => [UNKNOWN; 3].map(str::to_owned),
    };
    of_offer(draft, offer.id).with([
        ("fare", fare),
        ("length", length),
        ("minutes", ride_minutes),
        ("pickup_minutes", minutes(offer.eta_s.into())),
    ])
}

fn offer_taken_push(driver: DriverId, offer: OfferId) -> Draft {
    of_offer(
        Draft::new(Party::Driver(driver), Medium::Push, Message::OfferTaken, OFFER_TAKEN_TTL_MS),
        offer,
    )
}

fn of_offer(mut draft: Draft, offer: OfferId) -> Draft {
    draft.if_away = true;
    draft.topic = Some(offer.to_string());
    draft.ids.insert("offer_id", offer.to_string());
    draft
}

fn to_rider(trip: &Trip, message: Message, valid_ms: u64) -> Draft {
    Draft::new(Party::Rider(trip.rider), Medium::Push, message, valid_ms).about(trip)
}

/// Returns what tells a rider where their trip stands. `None` after its end.
pub fn state_of_trip(trip: &Trip) -> Option<Draft> {
    let message = match trip.state {
        TripState::Assigned => Message::Assigned,
        TripState::Arrived => Message::Arrived,
        TripState::InProgress | TripState::Paused => Message::Started,
        TripState::Completed | TripState::Cancelled => return None,
    };
    Some(to_rider(trip, message, RIDE_TTL_MS).with_driver(trip))
}

/// Returns a push to a rider, and the same as an SMS. The first SMS of a ride names the driver who
/// comes. So another one follows whenever that driver does not come.
fn with_sms(push: Draft) -> Vec<Draft> {
    let sms = Draft { medium: Medium::Sms, topic: None, ..push.clone() };
    vec![push, sms]
}

/// Returns a push to a rider, and the same as an SMS if no service accepts the push.
fn with_sms_if_away(push: Draft) -> Vec<Draft> {
    let sms = Draft { medium: Medium::Sms, topic: None, if_away: true, ..push.clone() };
    vec![push, sms]
}

/// Returns true if a draft is an SMS to the rider that [`to_passenger`] may change.
pub fn may_go_to_passenger(draft: &Draft) -> bool {
    draft.medium == Medium::Sms
        && matches!(draft.to, Party::Rider(_))
        && draft.phone.is_none()
        && !draft.message.is_for_payer()
}

/// Addresses an SMS of the rider to the person who waits for the car: the passenger if the booking
/// has their number, or the caller for whom staff have booked. Neither has an app, so no push
/// replaces it. An SMS that names the car also gets the start code of the trip in `records`.
/// Returns false, and changes nothing, for all other drafts and bookings.
pub fn to_passenger(draft: &mut Draft, booking: &Booking, records: &Records) -> bool {
    let phone = booking.passenger().and_then(|passenger| passenger.phone.clone());
    let applies = may_go_to_passenger(draft) && (phone.is_some() || booking.origin.is_call());
    if applies {
        (draft.phone, draft.if_away) = (phone, false);
        if let Records::Trip(trip) = records {
            draft.values.extend(trip.code.map(|code| ("code", code.pin.to_string())));
        }
    }
    applies
}

/// Returns the push about a booking that has no driver.
fn about_search(booking: &Booking, message: Message) -> Draft {
    let mut draft = Draft::new(Party::Rider(booking.rider), Medium::Push, message, END_TTL_MS);
    draft.topic = Some(booking.id.to_string());
    draft.ids.insert("booking_id", booking.id.to_string());
    draft
}

/// Tells a rider that no car will come. Those who count on a car, or have no app, also get an SMS.
fn end_of_search(booking: &Booking, message: Message) -> Vec<Draft> {
    let draft = about_search(booking, message);
    let is_expected =
        booking.replaces.is_some() || booking.schedule.is_some() || booking.origin.is_call();
    if is_expected { with_sms(draft) } else { vec![draft] }
}

/// Returns the push that tells a rider who now gets the messages about their ride.
fn passenger_changed(booking: &Booking) -> Option<Draft> {
    let Phone(number) = booking.passenger()?.phone.as_ref()?;
    let digits: Vec<char> = number.chars().filter(char::is_ascii_digit).collect();
    let last = digits[digits.len().saturating_sub(4)..].iter().collect();
    let push = about_search(booking, Message::PassengerChanged).with([("digits", last)]);
    // It has no topic, so that the next push about the ride does not replace it.
    Some(Draft { topic: None, valid_ms: DIARY_TTL_MS, ..push })
}

/// Returns the push for a driver whose screen is locked. An open app shows the change itself.
fn job_changed(driver: DriverId, booking: BookingId, trip: TripId) -> Draft {
    let mut push = Draft::new(Party::Driver(driver), Medium::Push, Message::JobChanged, END_TTL_MS);
    push.ids.extend([("booking_id", booking.to_string()), ("trip_id", trip.to_string())]);
    Draft { topic: Some(booking.to_string()), if_away: true, ..push }
}

/// Returns the push that confirms what a dispatcher has booked or edited.
fn confirmation(booking: &Booking, series: Option<(u8, WallMs)>) -> Draft {
    let message = match series {
        _ if booking.schedule.is_none() => Message::ChangedToNow,
        Some(_) => Message::BookedSeries,
        None if booking.replaces.is_some() => Message::Changed,
        None => Message::Booked,
    };
    let mut draft = about_search(booking, message).with([("pickup", address(&booking.pickup))]);
    draft.values.extend(series.map(|(rides, _)| ("rides", rides.to_string())));
    Draft { valid_ms: DIARY_TTL_MS, ..draft }
}

/// Returns the push about a cancelled ride for later. It has no address, because a rider could
/// write anything there, and have it sent to a stranger as the passenger.
fn cancelled_later(booking: &Booking) -> Option<Draft> {
    let BookingState::Cancelled { reason, .. } = &booking.state else { return None };
    let message = match reason {
        Some(Reason::RestOfSeries) => return None,
        Some(Reason::SeriesEnded) => Message::CancelledSeries,
        _ => Message::CancelledLater,
    };
    Some(Draft { valid_ms: DIARY_TTL_MS, ..about_search(booking, message) })
}

/// Returns the SMS with the code of a delivery. It is sent only after the pickup, so that nobody
/// can send messages to strangers without paying for a ride.
fn to_recipient(trip: &Trip) -> Option<Draft> {
    let delivery = &trip.handover.as_ref()?.delivery;
    let ProofRule::Code(code) = delivery.proof else { return None };
    let values = [("code", code.to_string()), ("sender", trip.rider_card.name.clone())];
    let draft =
        Draft::new(Party::Rider(trip.rider), Medium::Sms, Message::DeliveryCode, RATING_TTL_MS);
    Some(Draft { phone: Some(delivery.phone.clone()?), ..draft.with(values) })
}

fn to_driver(trip: &Trip, message: Message) -> Draft {
    Draft::new(Party::Driver(trip.driver), Medium::Push, message, END_TTL_MS).about(trip)
}

/// Returns the notifications after a change of a trip's state.
fn on_trip_transition(trip: &Trip, to: TripState, by: Initiator, country: Country) -> Vec<Draft> {
    if trip.last_reason() == Some(&Reason::Settled) {
        return Vec::new(); // The region that ended the trip has informed both parties.
    }
    // A payment comes first. The rider then gets a receipt.
    let mail = || bill(trip, None, country).filter(|_| trip.collection == Collection::External);
    match to {
        TripState::Assigned | TripState::Paused => Vec::new(),
        TripState::Arrived => {
            with_sms_if_away(to_rider(trip, Message::Arrived, RIDE_TTL_MS).with_driver(trip))
        }
        TripState::InProgress => match trip.handover {
            Some(_) => to_recipient(trip).into_iter().collect(),
            None => vec![to_rider(trip, Message::Started, RIDE_TTL_MS).with_driver(trip)],
        },
        TripState::Completed => {
            let driver = ("driver", trip.driver_card.name.clone());
            let rating = to_rider(trip, Message::Completed, RATING_TTL_MS).with([driver]);
            [trip.handover.is_none().then_some(rating), mail()].into_iter().flatten().collect()
        }
        TripState::Cancelled => {
            cancellation_notifications(trip, by).into_iter().chain(mail()).collect()
        }
    }
}

/// Returns the notifications to those who have not cancelled the trip themselves.
fn cancellation_notifications(trip: &Trip, by: Initiator) -> Vec<Draft> {
    let rider = || [("rider", trip.rider_card.name.clone())];
    let driver = || ("driver", trip.driver_card.name.clone());
    match by {
        Initiator::Rider if trip.replaced_by.is_some() => {
            vec![to_driver(trip, Message::TakenOver).with(rider())]
        }
        Initiator::Rider => vec![to_driver(trip, Message::RiderCancelled).with(rider())],
        _ if trip::is_no_show(trip) => {
            with_sms(to_rider(trip, Message::NoShow, END_TTL_MS).with([driver()]))
        }
        Initiator::Driver => {
            let message = match trip.replaced_by {
                Some(_) => Message::SearchesAgain,
                None => Message::DriverCancelled,
            };
            with_sms(to_rider(trip, message, END_TTL_MS).with([driver()]))
        }
        Initiator::System => match trip.last_reason() {
            Some(Reason::Reassigned) => vec![to_driver(trip, Message::TakenOver).with(rider())],
            Some(Reason::DriverDelayed) if trip.replaced_by.is_some() => {
                let mut all =
                    with_sms(to_rider(trip, Message::DriverDelayed, END_TTL_MS).with([driver()]));
                all.push(to_driver(trip, Message::TakenOver).with(rider()));
                all
            }
            // The rider is on another trip, or gets the confirmation of the new booking.
            Some(Reason::Restored | Reason::Edited) => vec![to_driver(trip, Message::Cancelled)],
            _ => {
                let both = Message::Cancelled;
                let mut all = with_sms(to_rider(trip, both, END_TTL_MS));
                all.push(to_driver(trip, both));
                all
            }
        },
    }
}

/// Returns the notifications after a step that has kept the trip's state, if that step has changed
/// the route.
fn on_route_change(trip: &Trip, by: Initiator) -> Vec<Draft> {
    let step = trip.transitions.iter().rfind(|step| step.from == Some(step.to) && step.by == by);
    if step.is_none_or(|step| step.reason != Some(Reason::StopsChanged)) {
        return Vec::new();
    }
    let mut all = if by == Initiator::Rider { Vec::new() } else { route_change_to_rider(trip) };
    all.extend((by != Initiator::Driver).then(|| job_changed(trip.driver, trip.booking, trip.id)));
    all
}

/// Returns what a rider is told when the driver or staff have changed the route.
fn route_change_to_rider(trip: &Trip) -> Vec<Draft> {
    let is_change = |step: &&Transition| {
        step.reason == Some(Reason::StopsChanged) && step.by != Initiator::Rider
    };
    let Some(destination) = &trip.destination else { return Vec::new() };
    let push = to_rider(trip, Message::DestinationChanged, END_TTL_MS).with([
        ("destination", address(destination)),
        ("total", amount(trip.quote.total_minor, trip.quote.tariff.currency)),
    ]);
    // With an SMS for each change, a driver could use up the rider's SMS budget, and so suppress
    // the notice of the bill.
    let is_first = trip.transitions.iter().filter(is_change).count() == 1;
    if is_first { with_sms_if_away(push) } else { vec![push] }
}

/// Returns the notifications about a ride that its wallet no longer pays. A later driver reads that
/// in their offer.
fn on_method_change(booking: &Booking) -> Vec<Draft> {
    let message = match booking.method {
        Method::Card => Message::PaidByCardInstead,
        Method::Cash => Message::PaidInCashInstead,
        Method::External | Method::Wallet | Method::Account => return Vec::new(),
    };
    // It has no topic, so that the next push about the ride does not replace it.
    let mut push = Draft { topic: None, valid_ms: DIARY_TTL_MS, ..about_search(booking, message) };
    let BookingState::Assigned { driver, trip, .. } = booking.state else {
        return with_sms_if_away(push);
    };
    push.ids.insert("trip_id", trip.to_string());
    let mut all = with_sms_if_away(push.clone());
    all.push(Draft { to: Party::Driver(driver), ..push });
    all
}

fn about_bill(trip: &Trip, payment: &Payment, message: Message) -> Draft {
    let total = ("total", amount(payment.total_minor, payment.currency));
    let mut push = to_rider(trip, message, PAYMENT_TTL_MS).with([total]);
    push.ids.insert("payment_id", payment.id.to_string());
    // The request for a rating is sent at the same time, and must not replace this push.
    Draft { topic: Some(payment.id.to_string()), ..push }
}

/// Returns a push, and the same as an SMS and a mail.
fn by_all_media(push: Draft) -> Vec<Draft> {
    let mail = Draft { medium: Medium::Mail, topic: None, valid_ms: MAIL_TTL_MS, ..push.clone() };
    with_sms(push).into_iter().chain([mail]).collect()
}

/// Returns what a payer is told about the state of their bill.
fn on_payment_change(trip: &Trip, payment: &Payment, country: Country) -> Vec<Draft> {
    let push = |message| about_bill(trip, payment, message);
    let is_reduced = payment.total_minor < payment.billed_minor;
    match payment.state {
        PaymentState::Waiting(Wait::Notice { .. } | Wait::Untold { .. }) => {
            by_all_media(push(Message::BillWaiting))
        }
        // The rider of such a late ride may have paid already: in the car, or before a restore.
        PaymentState::Waiting(Wait::Office)
            if payment.id.is_late_ride()
                && (matches!(trip.collection, Collection::CASH_DUE | Collection::TERMINAL)
                    || trip.review != Some(ReviewReason::LateRide)) =>
        {
            Vec::new()
        }
        PaymentState::Waiting(Wait::Office) => by_all_media(push(Message::BillReferred)),
        PaymentState::Waiting(Wait::Payer) => by_all_media(push(Message::BillRaised)),
        PaymentState::Paid if payment.id.is_raise() => {
            let tax_minor = payment.breakdown.unwrap_or_default().tax_minor;
            let mail = sale(trip, Message::RaiseReceipt, payment.total_minor);
            vec![mail.with([("tax", amount(tax_minor, payment.currency))])]
        }
        PaymentState::Failed(_) if payment.attempt == 1 => by_all_media(push(Message::PaymentDue)),
        // The payer starts each further attempt, and sees how it ends.
        PaymentState::Failed(_) if is_reduced => {
            vec![push(Message::PaymentDue)]
        }
        PaymentState::Paid => bill(trip, Some(payment), country).into_iter().collect(),
        PaymentState::Waiting(Wait::Objected)
        | PaymentState::Processing
        | PaymentState::AwaitsRegion
        | PaymentState::Failed(_)
        | PaymentState::WrittenOff => Vec::new(),
    }
}

/// Returns a mail about money, with the values that all of them have.
fn sale(trip: &Trip, message: Message, total_minor: u64) -> Draft {
    Draft::new(Party::Rider(trip.rider), Medium::Mail, message, MAIL_TTL_MS).about(trip).with([
        ("rider", trip.rider_card.name.clone()),
        ("total", amount(total_minor, trip.quote.tariff.currency)),
        ("trip", trip.id.to_string()),
    ])
}

/// Returns the mail with the charge for a trip. `None` if the trip cost nothing. If the office has
/// reduced the bill, the total is what was `paid`. The lines stay as billed, and the reduction and
/// the tax after it follow them, as on the printed receipt.
fn bill(trip: &Trip, paid: Option<&Payment>, country: Country) -> Option<Draft> {
    let currency = trip.quote.tariff.currency;
    let bill = trip.bill.as_ref().filter(|bill| bill.total_minor() > 0)?;
    let billed_minor = bill.total_minor();
    let total_minor = paid.map_or(billed_minor, |paid| paid.total_minor);
    let parts = paid.and_then(|paid| paid.breakdown);
    let tax = |minor| amount(minor, currency);
    let mail = |message| {
        let mut mail = sale(trip, message, total_minor);
        if total_minor < billed_minor {
            mail.values.insert("reduction", amount(billed_minor - total_minor, currency));
        }
        mail
    };
    let Bill::Ride { fare, distance_m, moving_ms, paused_ms, .. } = bill else {
        let tax_minor = parts.unwrap_or(bill.breakdown()).tax_minor;
        return Some(mail(Message::Fee).with((tax_minor > 0).then(|| ("tax", tax(tax_minor)))));
    };
    let is_paid_in_cash = paid.is_some_and(|paid| paid.collection == Collection::CASH_PAID);
    let mail = match paid.and_then(|paid| paid.card.as_ref()) {
        Some(card) => {
            mail(Message::Receipt).with([("card", format!("{} {}", card.brand, card.last4))])
        }
        None if is_paid_in_cash => mail(Message::CashReceipt),
        None => mail(Message::Bill),
    };
    // Without a destination, the mail names the place where the driver ended the ride.
    let dropoff = || Some(format!("{:?}", trip.ending.as_ref()?.dropoff?));
    let destination = trip.destination.as_ref().map(address).or_else(dropoff);
    let mut mail = mail.with([
        ("billed", amount(billed_minor, currency)),
        ("destination", destination.unwrap_or_else(|| UNKNOWN.to_owned())),
        ("driver", trip.driver_card.name.clone()),
        ("length", country.distance(*distance_m)),
        ("minutes", minutes((moving_ms + paused_ms) / 1_000)),
        ("pickup", address(&trip.pickup)),
        ("plate", trip.driver_card.vehicle.plate.clone()),
        ("tax", amount(bill.breakdown().tax_minor, currency)),
        ("tax_rate", percent(trip.quote.tariff.tax_bp)),
    ]);
    if let Some(parts) = parts.filter(|_| total_minor < billed_minor) {
        mail.values.insert("reduced_tax", tax(parts.tax_minor));
    }
    let lines = lines(fare).into_iter().filter(|(_, minor)| *minor > 0);
    mail.values.extend(lines.map(|(name, minor)| (name, amount(minor, currency))));
    if fare.rounding_minor() != 0 {
        let rounding = signed_money(fare.rounding_minor(), currency.decimals());
        mail.values.insert("rounding", format!("{rounding} {currency}"));
    }
    Some(mail)
}

/// Returns the lines that make up the total of a fare. The discount and the sponsor's share are
/// subtracted.
fn lines(fare: &Fare) -> [(&'static str, u64); 13] {
    [
        ("fare", fare.agreed_minor),
        ("base", fare.base_minor),
        ("distance", fare.distance_minor),
        ("time", fare.time_minor),
        ("pauses", fare.paused_minor),
        ("surge", fare.surge_minor),
        ("discount", fare.discount_minor),
        ("minimum", fare.minimum_minor),
        ("waiting", fare.waiting_minor),
        ("added_tax", if fare.tax_included { 0 } else { fare.tax_minor }),
        ("extras", fare.extras_minor),
        ("tip", fare.tip_minor),
        ("sponsor", fare.sponsored.map_or(0, |share| share.minor)),
    ]
}

/// Returns a rate in basis points as a percentage, such as `25.5`.
fn percent(bp: u32) -> String {
    money(bp.into(), 2).trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Returns an amount as messages show it, such as `12.40 EUR`.
pub fn amount(minor: u64, currency: Currency) -> String {
    format!("{} {currency}", money(minor, currency.decimals()))
}

/// Returns a duration in whole minutes, at least one.
fn minutes(duration_s: u64) -> String {
    duration_s.div_ceil(60).max(1).to_string()
}

/// Returns the beginning of an address, or the position if there is none.
fn address(place: &Place) -> String {
    match place.address.trim() {
        "" => format!("{:?}", place.point),
        address => address.chars().take(ADDRESS_MAX).collect(),
    }
}

#[cfg(test)]
mod tests;
