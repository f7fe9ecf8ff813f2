//! Commands, which are proposed to the ledger, and their outcomes. Every business rule is checked
//! when a command is applied. So the order of the log refuses retries, duplicates and late commands
//! of former leaders. Ids and durations are part of the command.

mod changes;
mod idempotency;
mod outcome;
mod steps;

pub use changes::{BookingChanges, DriverChanges, RiderChanges};
pub use idempotency::{DRIVER_KEY_BIT, Idempotency, StoredResponse, is_driver_key};
pub use outcome::{Entity, Outcome};
pub use steps::{
    CarLocation, CodeRule, NewRoute, OfferEndCause, Stay, StepReport, TripRules, TripStep,
};

use super::brought::Brought;
use super::events::sink::CursorMove;
use super::logins::{Generation, LoginsChange, Person};
use super::matching::queue::QueueStep;
use super::matching::travel_times::{Sample, TravelTimesId};
use super::notifications::ContactsChange;
use super::payments::{
    BalanceChange, Card, CashReceiver, Charge, Debit, Earning, Refunds, Returned, Signature,
};
use super::people::party::{Party, Tombstone};
use super::people::passengers::PassengerId;
use super::phone_backup::RideCopy;
use super::pricing::fare::{Breakdown, Currency, Fare};
use super::pricing::surge::SurgeTable;
use super::regions::{CopyCursor, DormantRides, PersonCopy};
use super::rides::booking::{Booking, BookingDraft, Offer};
use super::rides::driver::Kyc;
use super::rides::rider::{Avoided, OwedRating};
use super::rides::trail::{LivePosition, TrailPiece};
use super::rides::trip::{DriverCard, Ended, PickupObservation};
use super::wallet::{Share, WalletChange};
use super::{Attempt, Ban, CityId, Driver, Initiator, Key, Payment, Phone, Profile, Reason};
use crate::cipher::Secret;
use crate::code::Code;
use crate::ids::{BookingId, DriverId, OfferId, PaymentId, RegionId, RiderId, TripId, ZoneId};
use crate::record::people::vehicle::Vehicle;
use crate::slot::Slot;
use crate::units::Point;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A command and the client's idempotency key, as proposed to the ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The client's idempotency key. A repeated request gets the first outcome. `None` if no client
    /// sent the command.
    pub idempotency: Option<Idempotency>,
    pub command: Command,
    /// The proposer has searched the archive for the key: it has no response that was stored up to
    /// this position of the log. `None` if there is no key.
    pub searched_until: Option<u64>,
    /// A new random secret, if the command [needs one](Command::needs_secret). It becomes that of
    /// a new person, and those of new passengers are derived from it.
    pub secret: Option<Secret>,
}

impl Proposal {
    /// Creates a proposal for which the archive was not searched.
    pub const fn new(idempotency: Option<Idempotency>, command: Command) -> Self {
        Self { idempotency, command, searched_until: None, secret: None }
    }
}

/// Declares [`Command`] from a table. Each row has the name, the fields, and after `=>` the key of
/// the entity that the command changes.
macro_rules! commands {
    ($($(#[doc = $doc:literal])* $name:ident {
        $($(#[doc = $field_doc:literal])* $field:ident: $type:ty,)*
    } => $subject:expr;)*) => {
        /// A change of the replicated state.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Command {
            $($(#[doc = $doc])* $name { $($(#[doc = $field_doc])* $field: $type,)* },)*
        }

        impl Command {
            /// The [name](Self::name) of each command.
            pub const NAMES: &[&str] = &[$(stringify!($name),)*];

            /// Returns the command's name, for logs and metrics.
            pub const fn name(&self) -> &'static str {
                match self { $(Self::$name { .. } => stringify!($name),)* }
            }
            /// Returns the entity that the command changes, which also determines its partition. It
            /// must exist, unless the command creates it. For a new booking, this is the rider.
            #[expect(unused_variables, reason = "each row names the fields that it needs")]
            pub fn subject(&self) -> Key {
                match self { $(Self::$name { $($field,)* } => $subject,)* }
            }
        }
    };
}

/// Returns the subject of a batch. An empty batch is never proposed; its key belongs to no trip.
fn first_trip(trip: Option<TripId>) -> Key {
    Key::Trip(trip.unwrap_or(TripId::from_raw(0)))
}

// New commands go to the end, because the log knows a command by its position.
commands! {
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
        /// Needs feature level 4.
        brought: Option<Box<Brought>>,
    } => Key::Rider(*rider);
    /// Creates a booking, unless the rider has too many.
    CreateBooking {
        /// The new id.
        booking: BookingId,
        rider: RiderId,
        /// The booking, or why the receiving node refuses it. The refusal is part of the command,
        /// so that a repeated request gets its first response.
        draft: Result<Box<BookingDraft>, Code>,
    } => Key::Rider(*rider);
    /// Records the intent to offer, before a driver is held. Refused for a past attempt, and for a
    /// driver who has its offer now. Only staff may offer to a driver who has declined.
    OfferStart {
        /// The offer; names booking, driver and attempt.
        offer: Offer,
        /// The attempts so far.
        attempts: Vec<Attempt>,
    } => Key::Booking(offer.booking);
    /// Ends a pending offer.
    OfferEnd {
        booking: BookingId,
        offer: OfferId,
        /// The reason.
        fate: OfferEndCause,
    } => Key::Booking(*booking);
    /// Ends the search without a driver.
    ExpireBooking {
        booking: BookingId,
        attempts: Vec<Attempt>,
    } => Key::Booking(*booking);
    /// Cancels a booking, with its trip if it has one. The outcome is the booking.
    CancelBooking {
        booking: BookingId,
        /// The rider, or the system for staff in their own name.
        by: Initiator,
        reason: Option<Reason>,
        /// The attempts of its search, if available.
        attempts: Vec<Attempt>,
        /// Where the car is, if its driver has reported the arrival. The fee depends on that.
        car: Option<Point>,
        /// The region of this cluster.
        region: RegionId,
        /// The member of staff who sends the cancellation, if one does.
        staff: Option<String>,
        /// See [`CarLocation::is_silent`].
        is_silent: Option<bool>,
        /// The highest fee that the rider has accepted. Needs feature level 4.
        max_fee_minor: Option<u64>,
    } => Key::Booking(*booking);
    /// Assigns the driver who accepted, and creates the trip, in one log entry.
    Assign {
        booking: BookingId,
        /// The accepted offer.
        offer: OfferId,
        /// The driver who accepted.
        driver: DriverId,
        /// The id of the new trip. Ignored if the offer already has a trip.
        trip: TripId,
        /// The driver's details, for the rider.
        card: DriverCard,
        /// The driver's trip that must end first.
        after: Option<TripId>,
        rules: TripRules,
    } => Key::Booking(*booking);
    /// Changes the state of a trip.
    StepTrip {
        trip: TripId,
        step: TripStep,
        /// The party that sends the step. It must belong to the trip.
        by: Initiator,
        /// The driver, if a driver sends the step.
        driver: Option<DriverId>,
        /// The rider, if a rider sends the step.
        rider: Option<RiderId>,
        /// The id of the booking that replaces this one if the driver does not come.
        rebook: Option<BookingId>,
        car: CarLocation,
        /// The region of this cluster.
        region: RegionId,
        /// The member of staff who sends the step, if one does.
        staff: Option<String>,
        /// The highest fee that the rider accepts for a cancellation. Needs feature level 4.
        max_fee_minor: Option<u64>,
    } => Key::Trip(*trip);
    /// Records that the driver of a finished trip was released.
    Released {
        trip: TripId,
    } => Key::Trip(*trip);

    /// Registers a driver. Repeating it changes nothing.
    RegisterDriver {
        /// The new id. If there is an `external_id`, it is the hash of that.
        driver: DriverId,
        /// The operator's own key for this person.
        external_id: Option<String>,
        /// The name that riders see.
        name: String,
        city: CityId,
        vehicle: Vehicle,
        /// The verification, if there is one.
        kyc: Option<Kyc>,
        /// The driver's phone number and code.
        profile: Profile,
        /// Needs feature level 4.
        brought: Option<Box<Brought>>,
    } => Key::Driver(*driver);
    /// Sets the driver on or off duty. Going off duty declines a pending offer; during a trip it is
    /// refused.
    SetDuty {
        driver: DriverId,
        /// True for on duty.
        online: bool,
    } => Key::Driver(*driver);
    /// Adds an offer to the jobs of a driver, if it fits.
    Hold {
        /// The offer; names the driver.
        offer: Offer,
    } => Key::Driver(offer.driver);
    /// Expires an offer. Frees a driver who has not answered it, never one who accepted it.
    ExpireHold {
        driver: DriverId,
        offer: OfferId,
    } => Key::Driver(*driver);
    /// Declines an offer.
    Decline {
        driver: DriverId,
        offer: OfferId,
    } => Key::Driver(*driver);
    /// Accepts an offer. From now on, only the booking's response frees the driver.
    Accept {
        driver: DriverId,
        offer: OfferId,
        /// The client's idempotency key, hashed.
        key: Option<u64>,
    } => Key::Driver(*driver);
    /// Stores the trip after the booking has confirmed the driver.
    Confirm {
        driver: DriverId,
        offer: OfferId,
        trip: TripId,
    } => Key::Driver(*driver);
    /// Frees the driver from this offer only: the booking refused them, or the trip is over.
    Release {
        driver: DriverId,
        offer: OfferId,
        /// The trip that came from the offer, and how it ended. `None` if there was no trip.
        ended: Option<Ended>,
        /// Whether the driver has cancelled the trip, which counts as a strike.
        with_strike: bool,
    } => Key::Driver(*driver);

    /// Adds points to the trails of trips: all that arrived since the last batch.
    TrailBatch {
        /// Trips of one partition, their drivers and the recorded points; never empty.
        pieces: Vec<(TripId, DriverId, TrailPiece)>,
    } => first_trip(pieces.first().map(|piece| piece.0));
    /// Bans a rider from booking, or lifts the ban.
    BanRider {
        rider: RiderId,
        /// End and reason of the ban. `None` lifts it.
        ban: Option<Ban>,
    } => Key::Rider(*rider);
    /// Bans a driver from working, or lifts the ban. A pending offer is declined; a trip continues.
    BanDriver {
        driver: DriverId,
        /// End and reason of the ban. `None` lifts it.
        ban: Option<Ban>,
    } => Key::Driver(*driver);

    /// Changes places in the queue of a zone, one after the other. Belongs to the zone's partition.
    MoveQueue {
        zone: ZoneId,
        /// The changes, in order.
        steps: Vec<QueueStep>,
    } => Key::Queue(*zone);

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
    } => Key::Booking(offer.booking);

    /// Attends to a booking for later whose [`due_at`](super::rides::booking::Schedule::due_at) has
    /// come. It begins the search, postpones it, ends the booking, or reports that it has no driver
    /// yet. Before that time, it changes nothing.
    OpenBooking {
        booking: BookingId,
        /// Whether this region still serves the booking's city. If not, the booking waits for its
        /// transfer.
        is_served: bool,
    } => Key::Booking(*booking);
    /// Adds live positions of drivers to the measured distances of their trips.
    Sighted {
        /// Trips of one partition, and the positions of their drivers; never empty.
        seen: Vec<(TripId, LivePosition)>,
    } => first_trip(seen.first().map(|point| point.0));
    /// Changes the details of a rider.
    ChangeRider {
        rider: RiderId,
        /// The new values.
        changes: RiderChanges,
    } => Key::Rider(*rider);
    /// Changes the details of a driver. Vehicle and city stay as they are while the driver has an
    /// offer or a trip.
    ChangeDriver {
        driver: DriverId,
        /// The new values.
        changes: DriverChanges,
        /// The party that changes them. If it is the driver, a new vehicle ends the verification.
        by: Initiator,
    } => Key::Driver(*driver);
    /// Verifies a driver, or ends the verification. The driver then goes off duty, after the trip
    /// if there is one.
    SetKyc {
        driver: DriverId,
        /// The new verification.
        kyc: Option<Kyc>,
    } => Key::Driver(*driver);
    /// Stores the surge table of a city. A table that is not later than the last one changes
    /// nothing. Belongs to the city's partition.
    SetSurge {
        /// The table.
        surge_table: SurgeTable,
    } => Key::SurgeTable(surge_table.city, surge_table.minute);
    /// Stores a rating of a rider's last completed trip. Each side can rate it once. The rating of
    /// the driver is stored as owed, because it belongs to the driver's partition.
    Rate {
        /// The rider of the trip.
        rider: RiderId,
        trip: TripId,
        /// True if the driver rates the rider, false if the rider rates the driver.
        by_driver: bool,
        /// 1 to 5 stars.
        stars: u8,
    } => Key::Rider(*rider);
    /// Adds a rating to those of its driver, unless the trip was rated before.
    AddRating {
        rating: OwedRating,
    } => Key::Driver(rating.driver);
    /// Records that the driver's partition has a rating, so that the rider owes it no more.
    RatingSent {
        rider: RiderId,
        /// The rated trip.
        trip: TripId,
    } => Key::Rider(*rider);
    /// Bans a party who has this many strikes, and sets the strikes back to 0. A longer ban stays.
    Penalise {
        /// The rider or driver.
        party: Party,
        /// The number of strikes that leads to a ban; 0 means none does.
        strikes_max: u8,
        /// Duration of the ban, in seconds.
        ban_s: u32,
    } => Key::of_party(*party);
    /// Takes a driver off duty whose phone sends no positions. That is a strike. Refused during a
    /// trip.
    EndSilentDuty {
        driver: DriverId,
    } => Key::Driver(*driver);
    /// Stores or removes the saved card of a rider.
    SetCard {
        rider: RiderId,
        card: Option<Card>,
    } => Key::Rider(*rider);
    /// Stores the payment intent of a payment. If the payment has another one, that one stays, and
    /// the outcome contains it.
    SetIntent {
        payment: PaymentId,
        /// The provider's reference.
        intent: String,
        /// The intent that this one replaces, because it was cancelled.
        replaces: Option<String>,
    } => Key::Payment(*payment);
    /// Stores the result of an attempt to charge the card.
    RecordCharge {
        payment: PaymentId,
        result: Charge,
    } => Key::Payment(*payment);
    /// Pays a waiting bill, or begins the next attempt with the rider's saved card, at the payer's
    /// request.
    PayAgain {
        payment: PaymentId,
        /// The payment's intent, if it was cancelled. The attempt then needs a new one.
        cancelled: Option<String>,
        /// A card for this payment only, in place of the saved one. Needs feature level 4.
        card: Option<Box<Card>>,
    } => Key::Payment(*payment);
    /// Gives up the amount of an unpaid payment. Its intent must have been cancelled before.
    WriteOff {
        payment: PaymentId,
        /// The cancelled intent.
        intent: Option<String>,
    } => Key::Payment(*payment);
    /// Begins a refund. The payment has left the state, so the response is stored with its payer.
    StartRefund {
        /// The paid payment. It is in the archive and never changes.
        payment: Box<Payment>,
        /// The amount. `None` refunds all that is left.
        minor: Option<u64>,
        /// The part of it that is for extras. Needs feature level 4.
        extras_minor: Option<u64>,
    } => Key::Rider(payment.payer);
    /// Stores the provider's decision about a refund.
    SettleRefund {
        payment: PaymentId,
        /// The number of the refund.
        number: u16,
        /// Whether the provider has confirmed it.
        refunded: bool,
    } => Key::Refunds(*payment);
    /// Changes the balance of a driver.
    AdjustBalance {
        driver: DriverId,
        change: BalanceChange,
        /// Who decides it, and why.
        signature: Signature,
    } => Key::Driver(*driver);
    /// Changes how a party is reached.
    ChangeContacts {
        /// The rider or driver.
        party: Party,
        change: Box<ContactsChange>,
    } => Key::of_party(*party);
    /// Moves cursors of sinks, each only if it is where its sender expects it. The outcome has all
    /// cursors of the partition.
    MoveCursors {
        /// The first slot of the partition.
        slot: Slot,
        /// The moves, at most one for each sink.
        moves: Vec<CursorMove>,
    } => Key::Cursors(*slot);
    /// Forgets the cursor of a sink.
    RemoveCursor {
        /// The first slot of the partition.
        slot: Slot,
        /// The name of the sink.
        sink: String,
    } => Key::Cursors(*slot);
    /// Binds a driver to a trip that their phone has brought back. Belongs to the driver's
    /// partition, and comes before `Restore`.
    Readmit {
        /// The stored copy, without the records of the rider's partition.
        driver: Box<Driver>,
        /// The offer that the driver accepted.
        offer: Box<Offer>,
        trip: TripId,
        /// The driver's trip that must end first.
        after: Option<TripId>,
    } => Key::Driver(driver.id);
    /// Takes back a trip from the copy of the driver's phone, or joins both versions. The outcome
    /// is the trip. If the rider has another trip by now, it is cancelled.
    Restore {
        /// The copy of the phone.
        copy: Box<RideCopy>,
        /// The region of this cluster, for the trips that it cancels.
        region: RegionId,
    } => Key::Rider(copy.rider.id);
    /// Ends a trip that another region has ended. It has no bill here, because that region charges
    /// it.
    Settle {
        /// The trip, and how it ended.
        ended: Ended,
        /// The region that ended it.
        region: RegionId,
    } => Key::Trip(ended.trip);
    /// Changes nothing. A drill sends it in place of a `Readmit` or `Restore`, to load the log as
    /// those would.
    Padding {
        slot: Slot,
        /// As many as the real command has.
        bytes: Bytes,
    } => Key::Accounts(*slot);
    /// Lets the app ask the rider of a trip whether they are safe. The trip stays as it is.
    AskRider {
        trip: TripId,
        /// What triggered the safety check.
        sign: super::sos::safety::Sign,
    } => Key::Trip(*trip);
    /// Reduces or ends the hold of a trip, or credits a late tip. Belongs to the driver's
    /// partition, and follows the driver's release. A repeat changes nothing.
    ApplyEarning {
        earning: Earning,
    } => Key::Driver(earning.driver);
    /// Removes an earning from the rider's outbox, because the driver's partition has it.
    EarningSent {
        rider: RiderId,
        earning: Earning,
    } => Key::Rider(*rider);
    /// Makes the refunds and disputes of a paid payment equal to those of the provider.
    CorrectRefunds {
        /// What the cluster had before it called the provider. The record may be in the archive.
        known: Refunds,
        /// What the provider has.
        returned: Returned,
    } => Key::Refunds(known.payment);
    /// Deletes the live records of a rider or driver, and the secret that opens their archived
    /// ones. Refused while they have a ride, a debt or a balance.
    Erase {
        party: Party,
        /// An erasure that has happened already, and that an older backup lacks. It is never
        /// refused.
        repeats: Option<Tombstone>,
    } => Key::of_party(*party);
    /// Changes a booking that has not ended, and its trip.
    ChangeBooking {
        booking: BookingId,
        /// The rider who changes it. The booking must be theirs. `None` for staff.
        rider: Option<RiderId>,
        changes: Box<BookingChanges>,
    } => Key::Booking(*booking);
    /// Replaces a booking that has found no driver with one that may ask every driver again.
    SearchAgain {
        booking: BookingId,
        replacement: BookingId,
        /// The attempts of its search so far.
        attempts: Vec<Attempt>,
    } => Key::Booking(*booking);
    /// Invites a person, or adds or removes their devices.
    ChangeLogins {
        person: Person,
        change: LoginsChange,
        /// The generation that the document `revoked` requires of the person, if it names them.
        min_generation: Option<Generation>,
    } => Key::Logins(*person);
    /// Ends the tracking links of a booking that were made so far.
    RevokeLinks {
        booking: BookingId,
    } => Key::Booking(*booking);
    /// Adds what one node has seen in five minutes to the travel times of a city. A repeat would
    /// count the trips again, so it is sent at most once.
    LearnTravelTimes {
        id: TravelTimesId,
        samples: Vec<Sample>,
    } => Key::TravelTimes(*id);
    /// Deletes the learned travel times of a city.
    ForgetTravelTimes {
        id: TravelTimesId,
    } => Key::TravelTimes(*id);
    /// Credits or debits a rider's wallet, or writes off its debt.
    FundWallet {
        rider: RiderId,
        change: WalletChange,
        currency: Currency,
        /// The client's idempotency key, hashed.
        key: u64,
        /// Who decides it, and why.
        signature: Signature,
    } => Key::Rider(*rider);
    /// Splits a fare between its payer and other riders.
    SplitFare {
        /// The payment. A paid one is in the archive and never changes.
        payment: Box<Payment>,
        friends: Vec<RiderId>,
    } => Key::Rider(payment.payer);
    /// Takes a share from the friend's wallet, and puts it into their outbox. A repeat changes
    /// nothing.
    PayShare {
        share: Share,
    } => Key::Rider(share.friend);
    /// Adds a paid share to the booker's wallet. A repeat changes nothing.
    CreditShare {
        share: Share,
    } => Key::Rider(share.booker);
    /// Removes a share from the friend's outbox, because the booker's partition has responded.
    ShareSent {
        share: Share,
        /// False if the booker no longer exists. The friend then gets the money back.
        is_credited: bool,
    } => Key::Rider(share.friend);
    /// Merges another region's copy of a person. It registers, changes or erases them. Repeating it
    /// changes nothing.
    MergePerson {
        copy: Box<PersonCopy>,
    } => Key::of_person(copy.person);
    /// Stores how far another region has the people of a partition.
    SetCopyCursor {
        /// The first slot of the partition.
        slot: Slot,
        region: RegionId,
        cursor: CopyCursor,
    } => Key::CopyCursors(*slot);
    /// Stores the office's decision about a waiting or failed payment. Its intent must have been
    /// cancelled before.
    SettleBill {
        payment: PaymentId,
        /// What the payer is to pay, from 0 to the amount that is due.
        minor: u64,
        /// The cancelled intent.
        intent: Option<String>,
        /// The part of the reduction that removes extras. Needs feature level 4.
        extras_minor: Option<u64>,
    } => Key::Payment(*payment);
    /// Marks an unpaid payment as paid in cash. Its intent must have been cancelled before.
    RecordCash {
        payment: PaymentId,
        /// The cancelled intent.
        intent: Option<String>,
        /// `None` for the office. Needs feature level 4.
        receiver: Option<CashReceiver>,
    } => Key::Payment(*payment);
    /// Cancels a booking and creates another one for its rider. A refusal changes nothing.
    ReplaceBooking {
        booking: BookingId,
        replacement: BookingId,
        /// As in `CreateBooking`.
        draft: Result<Box<BookingDraft>, Code>,
    } => Key::Booking(*booking);
    /// Marks a booking for later as leaving for the region that serves its city. The outcome is the
    /// booking, which is unchanged if it cannot leave.
    BeginTransfer {
        booking: BookingId,
        to: RegionId,
        /// The epoch of the city's move.
        epoch: u64,
    } => Key::Booking(*booking);
    /// Stores a booking that is leaving another region. Repeating it changes nothing.
    AdoptBooking {
        booking: Box<Booking>,
    } => Key::Rider(booking.rider);
    /// Ends the transfer of a booking.
    EndTransfer {
        booking: BookingId,
        version: u64,
        /// False if the other region is lost. The booking then stays here.
        is_delivered: bool,
    } => Key::Booking(*booking);
    /// Stops the deadline of a waiting bill, and refers it to the office. The sender has checked
    /// who objects.
    ObjectToBill {
        payment: PaymentId,
        /// The payer's words.
        reason: Option<String>,
    } => Key::Payment(*payment);
    /// Charges a waiting bill whose deadline has passed. In any other case, it changes nothing.
    ChargeAfterNotice {
        payment: PaymentId,
    } => Key::Payment(*payment);
    /// Opens the payment of a tip after the ride, which is the outcome. The ride may be in the
    /// archive, so the command carries what it needs.
    AddTip {
        /// The payment of the ride.
        payment: Box<Payment>,
        /// The fare of the ride.
        fare: Box<Fare>,
        minor: u32,
    } => Key::Rider(payment.payer);
    /// Records whether the last SMS to the caller or passenger of a booking has failed.
    SetSmsFailed {
        booking: BookingId,
        has_failed: bool,
    } => Key::Booking(*booking);
    /// Takes a ride for later from the driver to whom it is promised, because they may no longer
    /// work.
    EndPromise {
        booking: BookingId,
        driver: DriverId,
    } => Key::Booking(*booking);
    /// Stores an observation in a trip that has not started. A repeat changes nothing.
    NotePickup {
        trip: TripId,
        observation: PickupObservation,
    } => Key::Trip(*trip);
    /// Adds a [note](super::people::notes::Note) of staff about a person.
    AddNote {
        party: Party,
        author: String,
        text: String,
        booking: Option<BookingId>,
    } => Key::of_party(*party);
    /// Gives an unpaid payment its breakdown, or the refunds of a paid one, unless they have it.
    /// The outcome is that record. Needs feature level 4.
    SetBreakdown {
        payment: Box<Payment>,
        /// The parts of its `billed_minor`.
        billed: Breakdown,
        /// Its refunds, which may be in the archive.
        refunds: Option<Box<Refunds>>,
    } => Key::Payment(payment.id);
    /// Opens the payment of a raise, which is the outcome. Needs feature level 4.
    RaiseBill {
        /// The payment of the bill, which is in the archive.
        payment: Box<Payment>,
        minor: u64,
        breakdown: Breakdown,
        reason: String,
    } => Key::Rider(payment.payer);
    /// Stores which bill stands for a trip that began in another region. A repeat changes nothing.
    /// Needs feature level 4.
    DecideSharedBill {
        payment: PaymentId,
        /// `None` for the bill of this region.
        billed_in: Option<RegionId>,
        /// See [`Payment::fee_intent`].
        fee_intent: Option<String>,
    } => Key::SharedBill(*payment);
    /// Pays a bill of another region from the wallet here. The outcome is the rider. A repeat
    /// changes nothing. Needs feature level 4.
    DebitWallet {
        rider: RiderId,
        trip: TripId,
        minor: u64,
        currency: Currency,
    } => Key::Rider(*rider);
    /// Stores the other region's response to `DebitWallet`. Needs feature level 4.
    RecordDebit {
        payment: PaymentId,
        result: Debit,
    } => Key::SharedBill(*payment);
    /// Replaces the copy of a rider's rides for later, unless the stored one is newer.
    /// Needs feature level 4.
    StoreDormantRides {
        rider: RiderId,
        from: RegionId,
        rides: DormantRides,
    } => Key::DormantRides(*rider, *from);
    /// Begins the notice period of a bill, because its payer now knows of it.
    /// Needs feature level 4.
    BeginNotice {
        payment: PaymentId,
    } => Key::Payment(*payment);
    /// Erases a passenger from the ended rides of a rider. Needs feature level 4.
    ErasePassenger {
        booker: RiderId,
        /// The ways in which their number may have been written.
        numbers: Vec<Phone>,
        /// The secret that a later backup lacks, if a restore repeats an erasure. No record has the
        /// number of that passenger.
        repeats: Option<PassengerId>,
    } => Key::Rider(*booker);
    /// Keeps a rider and a driver apart, or ends that. Needs feature level 4.
    SetAvoided {
        rider: RiderId,
        entry: Avoided,
        is_avoided: bool,
    } => Key::Rider(*rider);
    /// Posts what a person had in another system. It counts once for each currency, and only while
    /// they have no balance in it. The outcome is their record. Needs feature level 4.
    OpenBalance {
        party: Party,
        currency: Currency,
        /// What the firm owes them.
        minor: i64,
        signature: Signature,
    } => Key::of_party(*party);
}

impl Command {
    /// Returns true if a person sets values with the command, in their own record, another
    /// person's, or a booking. Such a change gets a timestamp, because the later one wins between
    /// regions.
    pub const fn is_edit(&self) -> bool {
        matches!(
            self,
            Self::ChangeRider { .. }
                | Self::ChangeDriver { .. }
                | Self::BanRider { .. }
                | Self::BanDriver { .. }
                | Self::SetKyc { .. }
                | Self::SetCard { .. }
                | Self::SetAvoided { .. }
                | Self::ChangeContacts { .. }
                | Self::ChangeLogins { .. }
                | Self::ChangeBooking { .. }
                | Self::RevokeLinks { .. }
        )
    }

    /// Returns true if the command creates its subject, a rider or driver, when they do not exist.
    pub const fn may_add_person(&self) -> bool {
        matches!(
            self,
            Self::RegisterRider { .. }
                | Self::RegisterDriver { .. }
                | Self::Readmit { .. }
                | Self::Restore { .. }
                | Self::MergePerson { .. }
        ) || matches!(self, Self::CreateBooking { rider, .. } if rider.is_street())
            || matches!(self, Self::AdoptBooking { booking } if booking.rider.is_street())
    }

    /// Returns true if the command may add a person or a passenger, whose secret its proposer must
    /// draw.
    pub fn needs_secret(&self) -> bool {
        let has_passenger = |draft: &BookingDraft| {
            draft.details.desk.as_ref().is_some_and(|desk| desk.passenger.is_some())
        };
        self.may_add_person()
            || matches!(self, Self::CreateBooking { draft: Ok(draft), .. } if has_passenger(draft))
            || matches!(
                self,
                Self::ChangeBooking { .. }
                    | Self::ReplaceBooking { .. }
                    | Self::AdoptBooking { .. }
                    | Self::ErasePassenger { .. }
            )
    }
}
