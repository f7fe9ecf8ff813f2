//! Converts events to messages for other systems. The content comes from the event and from record
//! fields that never change later, so a repeat has the same content. There are two exceptions. If
//! the destination changes, a repeat of `booking.created` has the new one and its estimate. If a
//! tip is reported from a card terminal, a repeat of `trip.completed` includes it.

use crate::payments::views;
use crate::people::views::{initiator, names};
use crate::pricing::hotspots::table_view;
use crate::pricing::sponsors;
use crate::pricing::views::fare_lines;
use crate::reports::statement_kind;
use crate::rides::views::reason_text;
use crate::rides::views::{dispatch, trail_point};
use domain::payments::{accounts, earnings};
use ledger::{LoggedEvent, Refused};
use proto::codec::{self, CodecError};
use proto::record::events::event::{Event, EventKind, OfferCloseReason};
use proto::record::payments::{Adjustment, PaymentState, Refunds, Wait};
use proto::record::pricing::fare::{Bill, ONE_BP};
use proto::record::pricing::surge::SurgeTable;
use proto::record::rides::itinerary::SharingMode;
use proto::record::rides::trail::TrailPiece;
use proto::record::{Booking, BookingState, CityId, Key, Payment, Trip, TripState};
use proto::{BookingId, DriverId, OfferId, TripId, WallMs};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;

/// Reads a record of the partition, from this node's replica.
type ReadRecord<'a> = dyn Fn(Key) -> Result<Option<Vec<u8>>, Refused> + 'a;

/// Returns true if a consumer wants a topic.
pub(crate) type TopicFilter<'a> = dyn Fn(&str) -> bool + Sync + 'a;

/// A message without its ids.
#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) topic: &'static str,
    /// The booking, if it is about one.
    pub(crate) booking: Option<BookingId>,
    pub(crate) city: Option<CityId>,
    pub(crate) content: BTreeMap<String, Value>,
}

impl Message {
    fn new(topic: &'static str, about: Option<&Booking>, content: BTreeMap<String, Value>) -> Self {
        Self {
            topic,
            booking: about.map(|it| it.id),
            city: about.map(|it| it.requirements.city),
            content,
        }
    }
}

/// Why an event has no message.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConversionError {
    /// The replica cannot be read now.
    #[error("the replica cannot be read: {0}")]
    Ledger(#[from] Refused),
    /// A record must be fetched first.
    #[error("{0:?} may be in the archive database")]
    Offloaded(Key),
    /// The event or a record has a format that this build does not know.
    #[error("the event cannot be decoded: {0}")]
    Codec(#[from] CodecError),
    /// The ride was erased with its rider.
    #[error("the ride of the event was erased")]
    Erased,
    /// A record does not have what the event is about.
    #[error("the records of the event are incomplete")]
    Incomplete,
}

/// Returns the message about an event. Most events have none. Nor do those of the costly topics
/// that the consumer does not want.
pub(crate) fn message(
    logged: &LoggedEvent,
    read: &ReadRecord<'_>,
    wants: &TopicFilter<'_>,
) -> Result<Option<Message>, ConversionError> {
    let Event { subject, what } = codec::decode(&logged.event)?;
    let source = Source { read, subject, at: logged.at };
    let (booking, topic, content) = match what {
        EventKind::BookingCreated => {
            let booking = source.booking()?;
            let content = json_fields(&booking_created(&booking));
            (booking, "booking.created", content)
        }
        EventKind::BookingCancelled { .. } => {
            let booking = source.booking()?;
            let content = json_fields(&source.cancelled(&booking)?);
            (booking, "booking.cancelled", content)
        }
        EventKind::BookingOpened => (source.booking()?, "booking.opened", BTreeMap::new()),
        EventKind::BookingExpired => (source.booking()?, "booking.expired", BTreeMap::new()),
        EventKind::OfferMade { offer, driver, attempt, radius_m, candidates } => {
            let booking = source.booking()?;
            let content = json_fields(&api::OffersCreated {
                attempt,
                search_radius_m: radius_m,
                candidates_evaluated: candidates,
                offers: vec![created_offer(&booking, offer, driver)?],
            });
            (booking, "offers.created", content)
        }
        EventKind::OfferClosed { offer, driver, why } => {
            let (topic, content) = offer_closed(offer, driver, why);
            (source.booking()?, topic, content)
        }
        EventKind::SearchWidened { attempt, radius_m, why } => {
            let content = json_fields(&api::RetryScheduled {
                attempt,
                new_radius_m: radius_m,
                retry_after_ms: 0,
                reason: dispatch::attempt_error(why),
            });
            (source.booking()?, "dispatch.retry_scheduled", content)
        }
        EventKind::TripMoved { from, to, .. } => {
            let trip = source.trip()?;
            let (topic, step) = step(from, to);
            let content = json_fields(&source.trip_step(&trip, to, step)?);
            (source.find(Key::Booking(trip.booking))?, topic, content)
        }
        EventKind::PaymentChanged { state, total_minor, tax_minor } => {
            return source.payment(state, total_minor, tax_minor).map(Some);
        }
        EventKind::PaymentRefunded { number, minor, refunded_minor, tax_minor } => {
            return source.money_returned("payment.refunded", |stepped| api::PaymentStepped {
                amount_minor: minor,
                tax_minor,
                refund: Some(number),
                refunded_minor: Some(refunded_minor),
                ..stepped
            });
        }
        EventKind::PaymentCorrected { refunded_minor, disputed_minor, tax_minor } => {
            return source.money_returned("payment.corrected", |stepped| api::PaymentStepped {
                refunded_minor: Some(refunded_minor),
                disputed_minor: Some(disputed_minor),
                tax_minor,
                ..stepped
            });
        }
        EventKind::Erased => return Ok(Some(erased(subject))),
        EventKind::BookingReplaced { by: replaced_by } => {
            let content = json_fields(&api::BookingReplaced { replaced_by });
            (source.booking()?, "booking.replaced", content)
        }
        EventKind::Rated { trip, by_driver, stars } => {
            return source.rating(trip, by_driver, stars);
        }
        EventKind::DutyChanged { is_on_duty: on_duty, city } => {
            let content = |driver_id| api::DutyChanged { driver_id, on_duty };
            return source.about_driver("driver.duty_changed", city, content);
        }
        EventKind::DriverAdjusted { adjustment, trip, city } => {
            return source
                .about_driver("driver.adjusted", city, |id| adjusted(id, adjustment, trip));
        }
        EventKind::SupplyCounted => return source.supply(wants),
        EventKind::TrailExtended { skip, count } => return source.trail(skip, count, wants),
        EventKind::Registered
        | EventKind::Availability(_)
        | EventKind::OfferEnded { .. }
        | EventKind::BookingAssigned { .. }
        | EventKind::BookingCompleted
        | EventKind::OfferPut { .. }
        | EventKind::BookingReassigned { .. }
        | EventKind::OfferAccepted { .. }
        | EventKind::BookingOverdue
        | EventKind::BookingConfirmed { .. }
        | EventKind::PaymentMethodChanged { .. }
        | EventKind::PassengerChanged { .. }
        | EventKind::JobChanged { .. }
        | EventKind::DriverOverdue
        | EventKind::ObjectionRejected
        | EventKind::SafetyCheck { .. } => return Ok(None),
    };
    Ok(Some(Message::new(topic, Some(&booking), content)))
}

fn erased(subject: Key) -> Message {
    let rider_id = if let Key::Rider(id) = subject { Some(id) } else { None };
    let driver_id = if let Key::Driver(id) = subject { Some(id) } else { None };
    Message::new("person.erased", None, json_fields(&api::PersonErased { rider_id, driver_id }))
}

/// An event, and how to read the records that it is about.
struct Source<'a> {
    read: &'a ReadRecord<'a>,
    subject: Key,
    at: WallMs,
}

impl Source<'_> {
    fn find<T: DeserializeOwned>(&self, key: Key) -> Result<T, ConversionError> {
        let record = match (self.read)(key) {
            Err(Refused::Offloaded) => return Err(ConversionError::Offloaded(key)),
            read => read?.ok_or(ConversionError::Erased)?,
        };
        Ok(codec::decode(&record)?)
    }

    fn booking(&self) -> Result<Booking, ConversionError> {
        self.find(self.subject)
    }

    fn trip(&self) -> Result<Trip, ConversionError> {
        self.find(self.subject)
    }

    fn about_driver<T: Serialize>(
        &self,
        topic: &'static str,
        city: CityId,
        content: impl FnOnce(DriverId) -> T,
    ) -> Result<Option<Message>, ConversionError> {
        let Key::Driver(id) = self.subject else { return Err(ConversionError::Incomplete) };
        let content = json_fields(&content(id));
        Ok(Some(Message { topic, booking: None, city: Some(city), content }))
    }

    fn rating(
        &self,
        trip_id: TripId,
        by_driver: bool,
        stars: u8,
    ) -> Result<Option<Message>, ConversionError> {
        let Trip { booking, rider: rider_id, driver: driver_id, .. } =
            self.find(Key::Trip(trip_id))?;
        let by = if by_driver { api::Initiator::Driver } else { api::Initiator::Rider };
        let content = json_fields(&api::RatingCreated { trip_id, rider_id, driver_id, by, stars });
        Ok(Some(Message::new("rating.created", Some(&self.find(Key::Booking(booking))?), content)))
    }

    fn supply(&self, wants: &TopicFilter<'_>) -> Result<Option<Message>, ConversionError> {
        let topic = "supply.snapshot";
        if !wants(topic) {
            return Ok(None);
        }
        let table: SurgeTable = self.find(self.subject)?;
        let content = json_fields(&table_view(&table));
        Ok(Some(Message { topic, booking: None, city: Some(table.city), content }))
    }

    /// Reads the positions from the trail, so they are gone after an erasure or the trail's
    /// retention.
    fn trail(
        &self,
        skip: u32,
        count: u32,
        wants: &TopicFilter<'_>,
    ) -> Result<Option<Message>, ConversionError> {
        let topic = "trip.location_updated";
        let (Key::TripTrail(trip_id, _), true) = (self.subject, wants(topic)) else {
            return Ok(None);
        };
        let points = self.find::<TrailPiece>(self.subject)?.points().into_iter();
        let locations = points.skip(skip as usize).take(count as usize).map(trail_point).collect();
        let Trip { booking, rider: rider_id, driver: driver_id, .. } =
            self.find(Key::Trip(trip_id))?;
        let content =
            json_fields(&api::LocationUpdated { trip_id, rider_id, driver_id, locations });
        Ok(Some(Message::new(topic, Some(&self.find(Key::Booking(booking))?), content)))
    }

    fn cancelled(&self, booking: &Booking) -> Result<api::BookingCancelled, ConversionError> {
        let BookingState::Cancelled { by, reason } = &booking.state else {
            return Err(ConversionError::Incomplete);
        };
        let trip: Option<Trip> = booking.trip.map(|id| self.find(Key::Trip(id))).transpose()?;
        Ok(api::BookingCancelled {
            cancelled_by: initiator(*by),
            reason: reason_text(reason.as_ref()),
            cancellation_fee_minor: trip
                .and_then(|trip| trip.bill)
                .map_or(0, |it| it.total_minor()),
            currency: booking.quote.tariff.currency.to_string(),
            replaced_by: booking.replaced_by,
        })
    }

    fn trip_step(
        &self,
        trip: &Trip,
        to: TripState,
        trip_event: api::TripEvent,
    ) -> Result<api::TripStepped, ConversionError> {
        let is_change = trip_event == api::TripEvent::StopsChanged;
        let alike = || {
            trip.transitions.iter().filter(|it| it.to == to && (it.from == Some(to)) == is_change)
        };
        let made = alike().find(|made| made.at == self.at);
        // If a phone has brought back the trip, the step is older than its event.
        let earlier = || alike().rfind(|it| it.at < self.at);
        // If a clock was corrected during the trip, its steps have moved in either direction.
        let made = made
            .or_else(earlier)
            .or_else(|| alike().next_back())
            .ok_or(ConversionError::Incomplete)?;
        let stepped = api::TripStepped {
            trip_id: trip.id,
            offer_id: trip.offer,
            rider_id: trip.rider,
            driver_id: trip.driver,
            trip_event,
            sequence: made.sequence,
            by: initiator(made.by),
            distance_m: None,
            duration_sec: None,
            fare: None,
            reason: None,
            cancellation_fee_minor: None,
            currency: None,
            replaced_by: None,
        };
        let currency = trip.quote.tariff.currency;
        Ok(match (to, trip.bill) {
            (TripState::Completed, Some(Bill::Ride { fare, distance_m, moving_ms, .. })) => {
                api::TripStepped {
                    distance_m: Some(distance_m),
                    duration_sec: Some(moving_ms / 1_000),
                    fare: Some(fare_lines(&fare, trip.quote.surge_bp, currency)),
                    ..stepped
                }
            }
            (TripState::Cancelled, bill) => api::TripStepped {
                reason: Some(reason_text(made.reason.as_ref())),
                cancellation_fee_minor: Some(bill.map_or(0, |bill| bill.total_minor())),
                currency: Some(currency.to_string()),
                replaced_by: trip.replaced_by,
                ..stepped
            },
            _ => stepped,
        })
    }

    fn payment(
        &self,
        state: PaymentState,
        amount_minor: u64,
        tax_minor: Option<u64>,
    ) -> Result<Message, ConversionError> {
        let payment: Payment = self.find(self.subject)?;
        let (topic, reason) = match state {
            PaymentState::Processing | PaymentState::AwaitsRegion => ("payment.processing", None),
            PaymentState::Failed(why) => ("payment.failed", Some(views::failure(why))),
            PaymentState::Paid => ("payment.paid", None),
            PaymentState::WrittenOff => ("payment.written_off", None),
            PaymentState::Waiting(_) => ("payment.waiting", None),
        };
        let content = json_fields(&api::PaymentStepped {
            amount_minor,
            tax_minor,
            charge_at_ms: views::charge_at_ms(state),
            objected: state == PaymentState::Waiting(Wait::Objected),
            reason,
            ..payment_stepped(&payment)
        });
        Ok(Message::new(topic, self.booking_of_payment(&payment)?.as_ref(), content))
    }

    /// Returns the booking of a payment. `None` if the ride was erased; the books still need the
    /// message.
    fn booking_of_payment(&self, payment: &Payment) -> Result<Option<Booking>, ConversionError> {
        let trip = self.find::<Trip>(Key::Trip(payment.id.trip()));
        match trip.and_then(|trip| self.find::<Booking>(Key::Booking(trip.booking))) {
            Err(ConversionError::Erased) => Ok(None),
            booking => booking.map(Some),
        }
    }

    /// Returns a message about money that has gone back to a payer. `complete` adds the amounts.
    fn money_returned(
        &self,
        topic: &'static str,
        complete: impl FnOnce(api::PaymentStepped) -> api::PaymentStepped,
    ) -> Result<Option<Message>, ConversionError> {
        let refunds: Refunds = self.find(self.subject)?;
        let payment: Payment = self.find(Key::Payment(refunds.payment))?;
        let content = json_fields(&complete(payment_stepped(&payment)));
        Ok(Some(Message::new(topic, self.booking_of_payment(&payment)?.as_ref(), content)))
    }
}

/// Returns the members of a JSON object.
pub(super) fn json_fields(content: &impl Serialize) -> BTreeMap<String, Value> {
    match serde_json::to_value(content) {
        Ok(Value::Object(members)) => members.into_iter().collect(),
        Ok(_) | Err(_) => BTreeMap::new(),
    }
}

/// Returns what all messages about a payment have in common.
fn payment_stepped(payment: &Payment) -> api::PaymentStepped {
    api::PaymentStepped {
        payment_id: payment.id,
        trip_id: payment.id.trip(),
        rider_id: payment.payer,
        tip: payment.id.is_tip(),
        raise: payment.id.is_raise(),
        sponsor: payment.id.is_sponsors(),
        review_reason: payment.review.map(views::review_reason),
        charge_at_ms: None,
        objected: false,
        amount_minor: payment.total_minor,
        tax_minor: None,
        currency: payment.currency.to_string(),
        reason: None,
        refund: None,
        refunded_minor: None,
        disputed_minor: None,
    }
}

fn adjusted(
    driver_id: DriverId,
    adjustment: Adjustment,
    trip_id: Option<TripId>,
) -> api::DriverAdjusted {
    api::DriverAdjusted {
        driver_id,
        kind: statement_kind(adjustment.kind),
        change_minor: earnings::owed_by(accounts::adjustment_posting(&adjustment).0),
        currency: adjustment.currency.to_string(),
        trip_id,
    }
}

fn booking_created(booking: &Booking) -> api::BookingCreated {
    let quote = &booking.quote;
    api::BookingCreated {
        rider_id: booking.rider,
        pickup: booking.pickup.point.into(),
        destination: booking.destination_point().map(Into::into),
        vehicle_type: booking.requirements.kind,
        seats: booking.requirements.seats,
        capabilities: names(booking.requirements.capabilities),
        payment_method: booking.shown_method().name().to_owned(),
        estimated_fare_minor: quote.total_minor,
        currency: quote.tariff.currency.to_string(),
        estimated_distance_m: quote.estimate.map_or(0, |it| it.distance_m),
        estimated_duration_sec: quote.estimate.map_or(0, |it| it.duration_s),
        surge_multiplier: f64::from(quote.surge_bp) / f64::from(ONE_BP),
        replaces: booking.replaces,
        variants: booking.variants.clone(),
        sponsor: quote.sponsor.map(sponsors::view),
        share: booking.requirements.sharing == SharingMode::Riders,
        delivery: booking.delivery.is_some(),
        pickup_at_ms: booking.pickup_at().map(|at| at.0),
    }
}

/// Returns an offer of a booking. A long search drops old offers that it has repeated. If their
/// events are read only after that, distance and rank are those of the next offer to the same
/// driver.
fn created_offer(
    booking: &Booking,
    id: OfferId,
    driver: DriverId,
) -> Result<api::CreatedOffer, ConversionError> {
    let mut offers = booking.offers.iter().map(|(offer, _)| offer);
    let own = offers.clone().find(|offer| offer.id == id);
    let offer = own.or_else(|| offers.find(|offer| offer.driver == driver));
    let offer = offer.ok_or(ConversionError::Incomplete)?;
    let created_at = own.map_or(id.created_at(), |offer| offer.created_at);
    Ok(api::CreatedOffer {
        offer_id: id,
        driver_id: offer.driver,
        distance_m: offer.distance_m,
        eta_sec: offer.eta_s,
        rank: offer.rank.unwrap_or(0),
        score: offer.cost_ms,
        expires_at_ms: created_at.plus_ms(offer.ttl_ms.into()).0,
    })
}

/// Returns topic and content of the message about an offer that ended without a trip.
fn offer_closed(
    offer: OfferId,
    driver: DriverId,
    why: OfferCloseReason,
) -> (&'static str, BTreeMap<String, Value>) {
    let reason = match why {
        OfferCloseReason::Declined => {
            let content = api::OfferDeclined { offer_id: offer, driver_id: driver };
            return ("offer.declined", json_fields(&content));
        }
        OfferCloseReason::NotHeld => api::OfferCancelReason::DriverBusy,
        OfferCloseReason::Expired => api::OfferCancelReason::Expired,
        OfferCloseReason::Assigned => api::OfferCancelReason::TripAssigned,
        OfferCloseReason::Cancelled => api::OfferCancelReason::BookingCancelled,
    };
    let status_before = api::OfferStatusBefore::Pending;
    let ended = api::CancelledOffer { offer_id: offer, driver_id: driver, status_before };
    let content = api::OffersCancelled { reason, cancelled_offers: vec![ended] };
    ("offers.cancelled", json_fields(&content))
}

/// Returns the topic and the name of a trip's step.
fn step(from: Option<TripState>, to: TripState) -> (&'static str, api::TripEvent) {
    match to {
        _ if from == Some(to) => ("trip.rerouted", api::TripEvent::StopsChanged),
        TripState::Assigned => ("trip.created", api::TripEvent::OfferAccepted),
        TripState::Arrived => ("trip.arrived", api::TripEvent::DriverArrived),
        TripState::InProgress if matches!(from, Some(TripState::Paused)) => {
            ("trip.resumed", api::TripEvent::TripResumed)
        }
        TripState::InProgress => ("trip.started", api::TripEvent::TripStarted),
        TripState::Paused => ("trip.paused", api::TripEvent::TripPaused),
        TripState::Completed => ("trip.completed", api::TripEvent::TripEnded),
        TripState::Cancelled => ("trip.cancelled", api::TripEvent::TripCancelled),
    }
}
