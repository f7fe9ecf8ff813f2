//! Commands, which are proposed to the ledger, and their outcomes. Every business rule is checked
//! when a command is applied. So the order of the log refuses retries, duplicates and late commands
//! of former leaders. Ids and durations are part of the command.

mod changes;
mod idempotency;
mod outcome;
mod steps;
mod subject;

pub use changes::{DriverChanges, RiderChanges};
pub use idempotency::{Answer, DRIVERS, Idempotency, is_drivers};
pub use outcome::{Entity, Outcome};
pub use steps::{CodeRule, OfferFate, TripStep};

use super::backup::RideCopy;
use super::booking::{Offer, Terms};
use super::contact::ContactsChange;
use super::driver::Kyc;
use super::market::Market;
use super::party::Party;
use super::payment::{BalanceChange, Card, Charge, Refunds, Returned, Signature};
use super::queue::QueueStep;
use super::rider::OwedRating;
use super::sink::CursorMove;
use super::trail::{TrailPiece, TrailPoint};
use super::trip::{DriverCard, Ended};
use super::{Actor, Attempt, Ban, CityId, Driver, Payment, Place, Profile};
use crate::code::Code;
use crate::ids::{BookingId, DriverId, OfferId, PaymentId, RegionId, RiderId, TripId, ZoneId};
use crate::record::vehicle::Vehicle;
use crate::slot::Slot;
use crate::units::Point;
use serde::{Deserialize, Serialize};

/// A command and the client's idempotency key, as proposed to the ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The client's idempotency key. A repeated request gets the first outcome. `None` if no client
    /// sent the command.
    pub idempotency: Option<Idempotency>,
    /// The command.
    pub command: Command,
}

/// All commands. The first group belongs to the rider's partition, the second to the driver's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Registers a rider. Repeating it changes nothing.
    RegisterRider {
        /// The new id. If there is an `external_id`, it is the hash of that.
        rider: RiderId,
        /// The operator's own key for this person.
        external_id: Option<String>,
        /// The name that drivers see.
        name: String,
        /// The rider's phone number and code.
        profile: Profile,
    },
    /// Opens a booking for a rider who has none.
    CreateBooking {
        /// The new id.
        booking: BookingId,
        /// The rider.
        rider: RiderId,
        /// The pickup.
        pickup: Place,
        /// The destination.
        destination: Place,
        /// How the rider pays.
        payment_method: String,
        /// City, price and requirements, or why the booking is refused. The refusal is part of the
        /// command, so that a repeated request gets its first answer.
        terms: Result<Terms, Code>,
    },
    /// Records the intent to offer, before a driver is held. Refused for a past attempt, and for a
    /// driver who was offered the booking before.
    OfferStart {
        /// The offer; names booking, driver and attempt.
        offer: Offer,
        /// The attempts so far.
        attempts: Vec<Attempt>,
    },
    /// Ends a pending offer.
    OfferEnd {
        /// The booking.
        booking: BookingId,
        /// The offer.
        offer: OfferId,
        /// The reason.
        fate: OfferFate,
    },
    /// Ends the search without a driver.
    ExpireBooking {
        /// The booking.
        booking: BookingId,
        /// The attempts.
        attempts: Vec<Attempt>,
    },
    /// Cancels a booking before it has a driver.
    CancelBooking {
        /// The booking.
        booking: BookingId,
        /// The party that cancels.
        by: Actor,
        /// The reason.
        reason: String,
        /// The attempts, if available.
        attempts: Vec<Attempt>,
    },
    /// Assigns the driver who accepted, and creates the trip, in one log entry.
    Assign {
        /// The booking.
        booking: BookingId,
        /// The accepted offer.
        offer: OfferId,
        /// The driver who accepted.
        driver: DriverId,
        /// The id of the new trip. Ignored if the offer already has a trip.
        trip: TripId,
        /// The driver's details, for the rider.
        card: DriverCard,
        /// Which code starts the trip.
        code: CodeRule,
        /// The highest mean speed of the ride, in km/h; 0 for no limit.
        top_speed_kmh: u32,
    },
    /// Changes the state of a trip.
    StepTrip {
        /// The trip.
        trip: TripId,
        /// The step.
        step: TripStep,
        /// The party that sends the step. It must belong to the trip.
        by: Actor,
        /// The driver, if a driver sends the step.
        driver: Option<DriverId>,
        /// The rider, if a rider sends the step.
        rider: Option<RiderId>,
        /// The id of the booking that replaces this one if the driver cancels.
        rebook: Option<BookingId>,
        /// Where the car is. The leader looks it up only to cancel a trip after the arrival.
        car: Option<Point>,
        /// The region of this cluster.
        region: RegionId,
    },
    /// Records that the driver of a finished trip was released.
    Released {
        /// The trip.
        trip: TripId,
    },

    /// Registers a driver. Repeating it changes nothing.
    RegisterDriver {
        /// The new id. If there is an `external_id`, it is the hash of that.
        driver: DriverId,
        /// The operator's own key for this person.
        external_id: Option<String>,
        /// The name that riders see.
        name: String,
        /// The city.
        city: CityId,
        /// The vehicle.
        vehicle: Vehicle,
        /// The verification, if there is one.
        kyc: Option<Kyc>,
        /// The driver's phone number and code.
        profile: Profile,
    },
    /// Sets the driver on or off duty. Going off duty declines a pending offer; during a trip it is
    /// refused.
    SetDuty {
        /// The driver.
        driver: DriverId,
        /// True for on duty.
        online: bool,
    },
    /// Sends an offer to a free driver.
    Hold {
        /// The offer; names the driver.
        offer: Offer,
    },
    /// Expires an offer. Frees a driver who has not answered it, never one who accepted it.
    ExpireHold {
        /// The driver.
        driver: DriverId,
        /// The offer.
        offer: OfferId,
    },
    /// Declines an offer.
    Decline {
        /// The driver.
        driver: DriverId,
        /// The offer.
        offer: OfferId,
    },
    /// Accepts an offer. From now on, only the booking's answer frees the driver.
    Accept {
        /// The driver.
        driver: DriverId,
        /// The offer.
        offer: OfferId,
        /// The client's idempotency key, hashed.
        key: Option<u64>,
    },
    /// Stores the trip after the booking has confirmed the driver.
    Confirm {
        /// The driver.
        driver: DriverId,
        /// The offer.
        offer: OfferId,
        /// The trip.
        trip: TripId,
    },
    /// Frees the driver from this offer only: the booking refused them, or the trip is over.
    Release {
        /// The driver.
        driver: DriverId,
        /// The offer.
        offer: OfferId,
        /// The trip that came from the offer, and how it ended. `None` if there was no trip.
        ended: Option<Ended>,
    },

    /// Adds points to the trails of trips: all that arrived since the last batch.
    TrailBatch {
        /// Trips of one partition, their drivers and the recorded points; never empty.
        pieces: Vec<(TripId, DriverId, TrailPiece)>,
    },
    /// Bans a rider from booking, or lifts the ban.
    BanRider {
        /// The rider.
        rider: RiderId,
        /// End and reason of the ban. `None` lifts it.
        ban: Option<Ban>,
    },
    /// Bans a driver from working, or lifts the ban. A pending offer is declined; a trip continues.
    BanDriver {
        /// The driver.
        driver: DriverId,
        /// End and reason of the ban. `None` lifts it.
        ban: Option<Ban>,
    },

    /// Changes places in the queue of a zone, one after the other. Belongs to the zone's partition.
    MoveQueue {
        /// The zone.
        zone: ZoneId,
        /// The changes, in order.
        steps: Vec<QueueStep>,
    },

    /// Records the intent to change to a better driver, before that driver is held. Belongs to the
    /// rider's partition. Refused unless the current driver is still on the way to the pickup. If
    /// the new driver accepts, `Assign` takes them and releases the current one, in one log entry.
    Reassign {
        /// The offer; names booking, driver and attempt.
        offer: Offer,
        /// How often the booking may change its driver.
        max: u16,
        /// How long the booking must have had its current driver, in milliseconds.
        rest_ms: u32,
    },

    /// Sends a driver on a trip an offer for the next ride. Works like `Hold` if the trip is over
    /// by now.
    HoldNext {
        /// The offer; names the driver.
        offer: Offer,
    },
    /// Records that the booking waits for a driver who accepted it as their next ride. `Assign`
    /// creates the trip when the driver's current ride has ended.
    Promise {
        /// The booking.
        booking: BookingId,
        /// The accepted offer.
        offer: OfferId,
        /// The driver who accepted.
        driver: DriverId,
    },
    /// Ends what `Promise` recorded, or the offer if `Promise` has not arrived. The search
    /// continues. Refused once there is a trip.
    EndPromise {
        /// The booking.
        booking: BookingId,
        /// The offer.
        offer: OfferId,
    },
    /// Cancels an accepted next ride. Belongs to the driver's partition, and follows after the
    /// booking has released the driver.
    CallOff {
        /// The driver.
        driver: DriverId,
        /// The offer.
        offer: OfferId,
    },
    /// Adds live positions of drivers to the measured distances of their trips.
    Sighted {
        /// Trips of one partition, and the positions of their drivers; never empty.
        seen: Vec<(TripId, TrailPoint)>,
    },
    /// Changes the details of a rider.
    ChangeRider {
        /// The rider.
        rider: RiderId,
        /// The new values.
        changes: RiderChanges,
    },
    /// Changes the details of a driver. Vehicle and city stay as they are while the driver has an
    /// offer or a trip.
    ChangeDriver {
        /// The driver.
        driver: DriverId,
        /// The new values.
        changes: DriverChanges,
        /// The party that changes them. If it is the driver, a new vehicle ends the verification.
        by: Actor,
    },
    /// Verifies a driver, or ends the verification. The driver then goes off duty, after the trip
    /// if there is one.
    SetKyc {
        /// The driver.
        driver: DriverId,
        /// The new verification.
        kyc: Option<Kyc>,
    },
    /// Stores the surge table of a city. A table that is not later than the last one changes
    /// nothing. Belongs to the city's partition.
    SetMarket {
        /// The table.
        market: Market,
    },
    /// Stores a rating of a rider's last completed trip. Each side can rate it once. The rating of
    /// the driver is stored as owed, because it belongs to the driver's partition.
    Rate {
        /// The rider of the trip.
        rider: RiderId,
        /// The trip.
        trip: TripId,
        /// True if the driver rates the rider, false if the rider rates the driver.
        by_driver: bool,
        /// 1 to 5 stars.
        stars: u8,
    },
    /// Adds a rating to those of its driver, unless the trip was rated before.
    AddRating {
        /// The rating.
        rating: OwedRating,
    },
    /// Records that the driver's partition has a rating, so that the rider owes it no more.
    RatingSent {
        /// The rider.
        rider: RiderId,
        /// The rated trip.
        trip: TripId,
    },
    /// Bans a party who has this many strikes, and sets the strikes back to 0. A longer ban stays.
    Penalise {
        /// The rider or driver.
        party: Party,
        /// The number of strikes that leads to a ban; 0 means none does.
        strikes_max: u8,
        /// Duration of the ban, in seconds.
        ban_s: u32,
    },
    /// Frees the driver of a trip that they have cancelled. That is a strike.
    ReleaseWithStrike {
        /// The driver.
        driver: DriverId,
        /// The offer.
        offer: OfferId,
        /// The trip, and how it ended.
        ended: Ended,
    },
    /// Takes a driver off duty whose phone sends no positions. That is a strike. Refused during a
    /// trip.
    EndSilentDuty {
        /// The driver.
        driver: DriverId,
    },
    /// Stores or removes the saved card of a rider.
    SetCard {
        /// The rider.
        rider: RiderId,
        /// The card.
        card: Option<Card>,
    },
    /// Stores the payment intent of a payment. If the payment has another one, that one stays, and
    /// the outcome contains it.
    SetIntent {
        /// The payment.
        payment: PaymentId,
        /// The provider's reference.
        intent: String,
        /// The intent that this one replaces, because it was cancelled.
        replaces: Option<String>,
    },
    /// Stores the result of an attempt to charge the card.
    SettlePayment {
        /// The payment.
        payment: PaymentId,
        /// The result.
        result: Charge,
    },
    /// Begins the next attempt, with the rider's saved card.
    PayAgain {
        /// The payment.
        payment: PaymentId,
        /// The payment's intent, if it was cancelled. The attempt then needs a new one.
        cancelled: Option<String>,
    },
    /// Gives up the amount of an unpaid payment. Its intent must have been cancelled before.
    WriteOff {
        /// The payment.
        payment: PaymentId,
        /// The cancelled intent.
        intent: Option<String>,
    },
    /// Begins a refund. Belongs to the payer's partition.
    StartRefund {
        /// The paid payment. It is in the archive and never changes.
        payment: Box<Payment>,
        /// The amount. `None` refunds all that is left.
        minor: Option<u64>,
    },
    /// Stores the provider's decision about a refund.
    SettleRefund {
        /// The payment.
        payment: PaymentId,
        /// The number of the refund.
        number: u16,
        /// Whether the provider has confirmed it.
        refunded: bool,
    },
    /// Changes the balance of a driver.
    AdjustBalance {
        /// The driver.
        driver: DriverId,
        /// The change.
        change: BalanceChange,
        /// Who decides it, and why.
        signature: Signature,
    },
    /// Changes how a party is reached.
    ChangeContacts {
        /// The rider or driver.
        party: Party,
        /// The change.
        change: Box<ContactsChange>,
    },
    /// Moves cursors of sinks, each only if it is where its sender expects it. The outcome has all
    /// cursors of the partition.
    MoveCursors {
        /// The first slot of the partition.
        slot: Slot,
        /// The moves, at most one for each sink.
        moves: Vec<CursorMove>,
    },
    /// Forgets the cursor of a sink.
    RemoveCursor {
        /// The first slot of the partition.
        slot: Slot,
        /// The name of the sink.
        sink: String,
    },
    /// Binds a driver to a trip that their phone has brought back. Belongs to the driver's
    /// partition, and comes before `Restore`.
    Readmit {
        /// The stored copy, without the records of the rider's partition.
        driver: Box<Driver>,
        /// The offer that the driver accepted.
        offer: Box<Offer>,
        /// The trip.
        trip: TripId,
    },
    /// Takes back a trip from the copy of the driver's phone, or joins both versions. The outcome
    /// is the trip. If the rider has another trip by now, it is cancelled.
    Restore {
        /// The copy of the phone.
        copy: Box<RideCopy>,
        /// The region of this cluster, for the trips that it cancels.
        region: RegionId,
    },
    /// Ends a trip that another region has ended. It has no bill here, because that region charges
    /// it.
    Settle {
        /// The trip, and how it ended.
        ended: Ended,
        /// The region that ended it.
        region: RegionId,
    },
    /// Applies a `Readmit` or `Restore` to an empty partition and forgets the result. So a drill
    /// has the work of a real restoration. The outcome is that of the command.
    Rehearse {
        /// The command.
        command: Box<Self>,
    },
    /// Lets the app ask the rider of a trip whether they are safe. The trip stays as it is.
    AskRider {
        /// The trip.
        trip: TripId,
        /// Why.
        sign: super::safety::Sign,
    },
    /// Records that the rider of a trip has paid, so that the held earnings of its driver move to
    /// the balance. Belongs to the driver's partition, and follows the driver's release.
    Collected {
        /// The driver.
        driver: DriverId,
        /// The trip.
        trip: TripId,
    },
    /// Removes a trip from the rider's outbox, because the driver's partition has `Collected`.
    CollectedSent {
        /// The rider.
        rider: RiderId,
        /// The trip.
        trip: TripId,
    },
    /// Makes the refunds and disputes of a paid payment equal to those of the provider.
    CorrectRefunds {
        /// What the cluster had before it asked the provider. The record may be in the archive.
        known: Refunds,
        /// What the provider has.
        returned: Returned,
    },
}
