//! The remote procedure calls (RPCs) between nodes. One table gives each request its service, its
//! fields, the type of its response, and its route. So `router.request(GetTrip { .. })` returns a
//! trip or a refusal, and the compiler checks that the serving node returns nothing else.

mod responses;
mod router;
pub mod scope;
mod table;

pub use responses::{
    Advice, AreaCount, AreaSet, AvailabilityReply, Challenge, ClaimResponse, CurrentRecords,
    DrillCounts, EventPage, FollowTarget, Followed, FollowedEvent, Following, Found, HoldResponse,
    LastPosition, Mark, OfferFailure, PaymentReply, Push, QueueHead, Session, SinkState, Statement,
};
pub use router::{BOOKING_TAG, Context, Router, TRIP_TAG, ride_tags};

pub use table::{Responder, Rpc};

use crate::code::Code;
use crate::envelope::Route;
use crate::ids::{
    BookingId, DriverId, IncidentId, NodeId, OfferId, PaymentId, RegionId, RiderId, TripId, ZoneId,
};
use crate::machine::RecentChanges;
use crate::record::Reason;
use crate::record::admin::desk::{JobPage, JobQuery};
use crate::record::admin::list::{ListPage, ListQuery};
use crate::record::admin::map::{MapQuery, MapView};
use crate::record::command::{Command, Entity, Idempotency, StepReport, TripStep};
use crate::record::daybook;
use crate::record::logins::{Logins, Person};
use crate::record::matching::explain::Explanation;
use crate::record::matching::travel_times::{TravelTimes, TravelTimesId};
use crate::record::notifications::RecipientDetails;
use crate::record::payments::{Accounts, Card, CashReceiver, DayTotal, PastAdjustment, Refunds};
use crate::record::people::notes::Notes;
use crate::record::people::party::Party;
use crate::record::people::search::{FoundPeople, SearchText};
use crate::record::phone_backup::{BackupKey, BackupOrders, PhoneState, RideCopy};
use crate::record::positions::cell::{
    Candidate, Demand, PingResults, Sharing, SharingQuery, Sighting, StatusFilter,
};
use crate::record::positions::pings::PingBatch;
use crate::record::pricing::surge::SurgeTable;
use crate::record::rides::booking::BookingDraft;
use crate::record::rides::booking::Requirements;
use crate::record::rides::driver::DriverAvailability;
use crate::record::rides::itinerary::Progress;
use crate::record::rides::trail::TrailPiece;
use crate::record::rides::trip::{DriverCard, Ended, PastTrip};
use crate::record::sos::incident::{RangeSet, SentEntries};
use crate::record::wallet::WalletEntry;
use crate::record::{Booking, CityId, Driver, Offer, Phone, Queue, Rider, Trip};
use crate::slot::Slot;
use crate::tenant::Scope;
use crate::units::{Point, WallMs};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

impl Request {
    /// Returns the name for logs and metrics. For [`Submit`], that is the name of the command
    /// inside.
    pub fn name(&self) -> &'static str {
        if let Self::Actors(ActorRequest::Submit(submit)) = self {
            return submit.command.name();
        }
        self.variant_name()
    }
}

// Append new requests to the end of their service, because the wire format identifies a request by
// its index.
table::rpcs! {

/// Requests to the ledger, which is the Raft-replicated store. They are served even during
/// bootstrap and under overload.
Ledger(LedgerRequest) {
    /// Carries a message, such as a Raft RPC, from one node's ledger to another's, and returns the
    /// response.
    Consensus {
        node: NodeId,
        /// The encoded message, which is opaque to the router.
        frame: Bytes,
    } -> Bytes, |request| Route::Node(request.node);
    /// Does nothing. The time until the response shows whether a connection works.
    HealthCheck {
        node: NodeId,
    } -> (), |request| Route::Node(request.node);
}

/// Requests to the actors: the tasks that manage bookings, drivers, trips and positions.
Actors(ActorRequest) {
    // Commands.
    /// Proposes a command to Raft unchanged, and returns the updated record. A command has its own
    /// RPC instead if the leader must add something, such as a new id, or start follow-up work.
    Submit {
        command: Box<Command>,
        idempotency: Option<Idempotency>,
    } -> Entity, |request| Route::Slot(request.command.subject().slot());

    // People.
    GetRider {
        rider: RiderId,
    } -> Rider, |request| Route::Slot(request.rider.slot());
    GetDriver {
        driver: DriverId,
    } -> Driver, |request| Route::Slot(request.driver.slot());
    /// Searches the riders and drivers of the partitions that the node leads.
    FindPeople {
        node: NodeId,
        /// Whose records to include: one tenant's, or all.
        scope: Scope,
        /// A phone number, a number plate or a name.
        text: SearchText,
    } -> FoundPeople, |request| Route::Node(request.node);
    /// Returns the current contact details of a rider or driver, for a notification.
    GetReach {
        /// The rider or driver.
        party: Party,
    } -> RecipientDetails, |request| Route::Slot(request.party.slot());
    /// Lists live records of one partition.
    ListRecords {
        query: ListQuery,
    } -> ListPage, |request| Route::Slot(request.query.slot);
    /// Lists the most urgent bookings of one partition, for the dispatchers' screen.
    ListJobs {
        query: JobQuery,
        /// Only the jobs that have all words of this text.
        text: Option<SearchText>,
    } -> JobPage, |request| Route::Slot(request.query.slot);

    // Rides: the driver's partition.
    /// Asks to reserve a driver for a booking, before an offer is made. The reservation is brief,
    /// and is kept only in memory.
    Claim {
        driver: DriverId,
        booking: BookingId,
        /// The cost by which the matcher ranked this driver for the booking, in milliseconds; less
        /// is better.
        cost_ms: i64,
        /// The booking's priority, in milliseconds. It is subtracted from `cost_ms` when several
        /// bookings compete for the driver.
        priority_ms: i64,
        /// True if other bookings wait nearby. The driver's actor then collects competing claims
        /// before it grants one.
        contended: bool,
        /// Set if the booking would be added to the driver's current rides. It is the version of
        /// the driver's record that the search saw, so that an outdated plan can be detected.
        joins: Option<u64>,
    } -> ClaimResponse, |request| Route::Slot(request.driver.slot());
    /// Stores an offer in the driver's record, and pushes the offer to the driver's phone.
    HoldDriver {
        /// The offer; names the driver.
        offer: Offer,
    } -> HoldResponse, |request| Route::Slot(request.offer.driver.slot());
    /// Accepts an offer. Returns the trip.
    Accept {
        driver: DriverId,
        offer: OfferId,
        idempotency: Option<Idempotency>,
    } -> Trip, |request| Route::Slot(request.driver.slot());
    Decline {
        driver: DriverId,
        offer: OfferId,
        idempotency: Option<Idempotency>,
    } -> Driver, |request| Route::Slot(request.driver.slot());
    /// Releases a driver from one offer, or from the trip that came from it. The driver keeps any
    /// other rides.
    ReleaseDriver {
        driver: DriverId,
        offer: OfferId,
        /// The trip that came from the offer, and how it ended. `None` if there was no trip.
        ended: Option<Ended>,
        /// Whether the driver has cancelled the trip, which is recorded against them as a strike.
        with_strike: bool,
    } -> (), |request| Route::Slot(request.driver.slot());
    /// Reports a trip's progress to the leader of the driver's partition. Delivery is best effort,
    /// because no guarantee depends on it.
    SetProgress {
        driver: DriverId,
        /// The offer that the trip came from.
        offer: OfferId,
        progress: Progress,
        /// If the trip is cancelled, but driven all the same: for how long at most its driver is
        /// still busy, in milliseconds. Needs feature level 4.
        late_ride_ms: Option<u64>,
    } -> (), |request| Route::Slot(request.driver.slot());
    /// Returns the past trips of a driver, newest first.
    DriverTrips {
        driver: DriverId,
        /// Only return trips that ended before this one.
        before: Option<(WallMs, TripId)>,
        /// Maximum number of trips to return.
        max: u16,
        /// True to leave out what has moved to the archive database.
        recent: Option<bool>,
    } -> Vec<PastTrip>, |request| Route::Slot(request.driver.slot());

    // Rides: the rider's partition.
    /// Creates a booking and starts the search for a driver.
    CreateBooking {
        rider: RiderId,
        /// The booking to create, or the error if the forwarding node has rejected it. A rejected
        /// request is still sent, because it may be a retry of one that succeeded, and must then
        /// get the stored response.
        draft: Result<Box<BookingDraft>, Code>,
        idempotency: Option<Idempotency>,
        /// A booking of this rider that is cancelled in the same log entry.
        replaces: Option<BookingId>,
    } -> Booking, |request| Route::Slot(request.rider.slot());
    GetBooking {
        booking: BookingId,
    } -> Booking, |request| Route::Slot(request.booking.slot());
    /// Cancels a booking, with its trip if it has one.
    CancelBooking {
        booking: BookingId,
        /// The rider who cancels. The booking must be theirs. `None` if an operator cancels.
        rider: Option<RiderId>,
        reason: Option<Reason>,
        /// The member of staff who sends the request. `None` for other callers.
        staff: Option<String>,
        idempotency: Option<Idempotency>,
        /// The highest fee that the rider has accepted. Needs feature level 4.
        max_fee_minor: Option<u64>,
    } -> Booking, |request| Route::Slot(request.booking.slot());
    /// Replaces a booking that has found no driver. The response is the new booking.
    SearchAgain {
        booking: BookingId,
        idempotency: Option<Idempotency>,
    } -> Booking, |request| Route::Slot(request.booking.slot());
    /// Offers a booking to a driver whom an operator has chosen.
    OfferTo {
        booking: BookingId,
        driver: DriverId,
        idempotency: Option<Idempotency>,
    } -> Booking, |request| Route::Slot(request.booking.slot());
    /// Assigns a booking to the driver who accepted its offer, which creates the trip. A refusal is
    /// final and frees the driver.
    AssignBooking {
        booking: BookingId,
        /// The accepted offer.
        offer: OfferId,
        /// The driver who accepted.
        driver: DriverId,
        /// The driver's details, for the rider.
        card: Box<DriverCard>,
        /// If the driver is still on another trip, the trip that must end before this one begins.
        after: Option<TripId>,
    } -> Trip, |request| Route::Slot(request.booking.slot());
    /// Tells the booking's actor that a driver has declined an offer, or has let it expire.
    TellBooking {
        booking: BookingId,
        offer: OfferId,
        /// How the offer ended.
        reason: OfferFailure,
    } -> (), |request| Route::Slot(request.booking.slot());
    GetTrip {
        trip: TripId,
    } -> Trip, |request| Route::Slot(request.trip.slot());
    /// Changes the state of a trip at the driver's request.
    DriverStep {
        trip: TripId,
        driver: DriverId,
        step: TripStep,
        /// The member of staff who sends the request. `None` for other callers.
        staff: Option<String>,
        idempotency: Option<Idempotency>,
        report: Option<StepReport>,
    } -> Trip, |request| Route::Slot(request.trip.slot());
    /// Cancels a trip or changes its route, at the rider's request.
    RiderStep {
        trip: TripId,
        rider: RiderId,
        step: TripStep,
        /// The member of staff who sends the request. `None` for other callers.
        staff: Option<String>,
        idempotency: Option<Idempotency>,
        /// The highest fee that the rider accepts for a cancellation. Needs feature level 4.
        max_fee_minor: Option<u64>,
    } -> Trip, |request| Route::Slot(request.trip.slot());
    /// Changes the state of a trip at an operator's request. An operator can start a trip without
    /// the rider's PIN.
    OperatorStep {
        trip: TripId,
        step: TripStep,
        /// The member of staff who sends the request. `None` for other callers.
        staff: Option<String>,
        idempotency: Option<Idempotency>,
    } -> Trip, |request| Route::Slot(request.trip.slot());
    /// Appends GPS points to a trip's recorded trail. Returns the trip once the points are durable.
    AddTrail {
        trip: TripId,
        /// The driver whose phone recorded the points.
        driver: DriverId,
        piece: TrailPiece,
    } -> Trip, |request| Route::Slot(request.trip.slot());
    /// Returns a trip's recorded GPS points in batches ("pieces"), newest first.
    ReadTrail {
        trip: TripId,
        /// Only return pieces that arrived before this time.
        before: Option<WallMs>,
        /// Maximum number of pieces to return.
        max: u16,
    } -> Vec<(WallMs, TrailPiece)>, |request| Route::Slot(request.trip.slot());
    /// Rates the other party of a trip.
    RateTrip {
        trip: TripId,
        /// The party that rates the other one.
        by: Party,
        /// 1 to 5 stars.
        stars: u8,
        idempotency: Option<Idempotency>,
    } -> (), |request| Route::Slot(request.trip.slot());
    /// Delivers the rider's answer to a safety check. If they need help, opens an incident and
    /// returns its id.
    AnswerSafetyCheck {
        trip: TripId,
        /// The rider. The trip must be theirs.
        rider: RiderId,
        /// False if the rider needs help.
        safe: bool,
    } -> Option<IncidentId>, |request| Route::Slot(request.trip.slot());
    /// Returns a rider's bookings, newest first.
    RiderBookings {
        rider: RiderId,
        /// Only return bookings created before this one.
        before: Option<BookingId>,
        /// Maximum number of bookings to return.
        max: u16,
        /// True to leave out what has moved to the archive database.
        recent: Option<bool>,
    } -> Vec<Booking>, |request| Route::Slot(request.rider.slot());

    // Sockets and streams.
    /// Registers the socket of a driver. Returns the driver's pending offer, so that a reconnecting
    /// phone misses nothing.
    RegisterSession {
        driver: DriverId,
        session: Session,
    } -> Vec<Push>, |request| Route::Slot(request.driver.slot());
    /// Registers the calling node's driver sockets in one batch. The caller repeats this
    /// periodically, because the receiver keeps sessions only in memory. Returns the pending offers
    /// of these drivers.
    RefreshSessions {
        node: NodeId,
        /// The drivers and their sockets.
        sessions: Vec<(DriverId, Session)>,
    } -> Vec<(DriverId, Push)>, |request| Route::Node(request.node);
    /// Sends a message through a socket that the node holds. Returns false if the socket is closed.
    /// All fields of `session` must match the socket's, because a restarted node reuses connection
    /// numbers.
    PushDown {
        session: Session,
        push: Push,
    } -> bool, |request| Route::Node(request.session.node);
    /// Returns whether a socket is still open.
    HasSocket {
        session: Session,
    } -> bool, |request| Route::Node(request.session.node);
    /// Polls for new events of the bookings and drivers to which the calling node's clients
    /// subscribe. The responses are in the order of the queries. A response is `None` if the
    /// receiver cannot answer that query.
    Follow {
        /// The node that leads the partitions.
        node: NodeId,
        /// The queries, at most a few hundred.
        follows: Vec<Following>,
    } -> Vec<Option<Followed>>, |request| Route::Node(request.node);

    // Positions.
    /// Sends drivers' positions to a node that stores the map cells in which they lie.
    Pings {
        /// The cells' owner or another of their replicas, according to the sender's hash ring.
        node: NodeId,
        /// The positions, at most a few thousand.
        pings: PingBatch,
    } -> PingResults, |request| Route::Node(request.node);
    /// Searches the cells that the node owns for the nearest drivers within a circle.
    Search {
        node: NodeId,
        /// The centre of the circle.
        center: Point,
        radius_m: u32,
        /// What the drivers must be able to do. `None` returns drivers regardless of vehicle and
        /// capabilities.
        requirements: Option<Requirements>,
        /// The status that the drivers must have, such as free.
        seek: StatusFilter,
        /// Maximum number of drivers to return.
        max: u16,
        /// The maximum age of positions, in milliseconds.
        fresh_ms: u32,
        /// Also return drivers with a rider on board who have at most this far left to the
        /// drop-off, in metres in a straight line. 0 turns this off.
        ending_m: u32,
        /// The searching booking, which the cells register as waiting. It gets a [`Wake`] when a
        /// driver becomes free.
        post: Option<Demand>,
        /// The cells to search, by their keys on the sender's hash ring.
        ring_keys: Vec<u64>,
        /// True if the node is asked as a backup for the cells' owner, and searches only
        /// `ring_keys`. An owner also searches its other cells within the circle.
        copies: bool,
        /// The tenant whose drivers to search. Other tenants' drivers are hidden even from the list
        /// of rejected candidates.
        scope: Scope,
    } -> Found, |request| Route::Node(request.node);
    /// Searches some of the node's cells for cars that a shared ride or a delivery could join.
    /// Returns the best 16.
    SearchSharing {
        node: NodeId,
        query: SharingQuery,
        ring_keys: Vec<u64>,
    } -> Vec<Sharing>, |request| Route::Node(request.node);
    /// A batch of fire-and-forget requests. The node serves them in order.
    OneWay {
        node: NodeId,
        /// Each is an encoded [`Request`].
        requests: Vec<Bytes>,
    } -> (), |request| Route::Node(request.node);
    /// Tells the node's cells that a booking no longer waits for a driver.
    Withdraw {
        node: NodeId,
        booking: BookingId,
        /// The booking's pickup.
        pickup: Point,
        /// The largest search radius of the booking, in metres.
        radius_m: u32,
        /// Whether the booking found a driver.
        found: bool,
    } -> (), |request| Route::Node(request.node);
    /// Tells waiting bookings that a driver nearby has become free.
    Wake {
        /// The node that leads the bookings' partitions.
        node: NodeId,
        /// The bookings, each with the driver as a candidate for it.
        woken: Vec<(BookingId, Candidate)>,
    } -> (), |request| Route::Node(request.node);
    /// Tells the leader of the drivers' partitions in which cell each driver was seen, and returns
    /// their availability. The response omits a driver if the node has no replica of their
    /// partition.
    GetAvailability {
        node: NodeId,
        /// For each driver, the cell's key on the hash ring, and what that cell last saw of the
        /// driver.
        seen: Vec<(u64, Sighting)>,
    } -> AvailabilityReply, |request| Route::Node(request.node);
    /// Sends a driver's changed availability to the owner of the map cell in which the driver is.
    UpdateAvailability {
        /// The ring key of the cell in which the driver was last seen.
        ring_key: u64,
        availability: DriverAvailability,
    } -> (), |request| Route::Cell(request.ring_key);
    /// Removes drivers from the cells that they have left.
    Moved {
        /// A replica of the former cells.
        node: NodeId,
        /// For each move: the old cell's ring key, the driver, and when the driver was seen in the
        /// new cell, by the phone's clock. If the old cell has a newer position, it keeps the
        /// driver.
        moved: Vec<(u64, DriverId, WallMs)>,
        /// Drivers who were also seen in another cell, but have not moved there, because that
        /// position was older or inaccurate. Each pair is the ring key of the driver's current
        /// cell, and the rejected position.
        stayed: Vec<(u64, Sighting)>,
    } -> (), |request| Route::Node(request.node);
    /// Does what [`UpdateAvailability`] does, at a node with a copy of the cell.
    UpdateCopy {
        node: NodeId,
        ring_key: u64,
        availability: DriverAvailability,
    } -> (), |request| Route::Node(request.node);
    /// Returns the ring key of the cell in which each driver was last seen, in the order of
    /// `drivers`.
    GetDriverCells {
        /// The node that leads the drivers' partitions.
        node: NodeId,
        drivers: Vec<DriverId>,
    } -> Vec<Option<u64>>, |request| Route::Node(request.node);
    /// Returns the last known positions of drivers. Drivers who are not in the given cell are
    /// missing in the response.
    GetPositions {
        /// A replica of the cells.
        node: NodeId,
        /// Drivers, and the ring keys of the cells in which they were seen.
        sought: Vec<(DriverId, u64)>,
    } -> Vec<LastPosition>, |request| Route::Node(request.node);
    /// Returns supply and demand in some areas, as counted by the node's cells.
    Areas {
        node: NodeId,
        of: AreaSet,
        /// Whose drivers and riders to count.
        scope: Scope,
    } -> Vec<AreaCount>, |request| Route::Node(request.node);
    /// Returns the load (a weighted count of pings and searches per second) on each of the node's
    /// H3 cells of resolution 8, since the last request. Only the 8,192 busiest cells are returned.
    Loads {
        node: NodeId,
    } -> Vec<(u64, u64)>, |request| Route::Node(request.node);
    /// Returns the node's part of the live map, and its statistics.
    GetMapView {
        node: NodeId,
        /// Whose cars and bookings to include: one tenant's, or all.
        scope: Scope,
        query: MapQuery,
    } -> MapView, |request| Route::Node(request.node);

    // Matching.
    /// Returns the drivers who are next in line for a booking. The pickup is in a queue zone, such
    /// as an airport, where drivers get offers in order of arrival.
    NextInQueue {
        zone: ZoneId,
        booking: BookingId,
        /// The booking's pickup.
        pickup: Point,
        /// What the booking requires of a vehicle.
        requirements: Requirements,
        /// Drivers to skip, because they were already offered this booking. The limit on offers per
        /// booking bounds the list.
        passed_over: Vec<DriverId>,
        /// Maximum number of drivers to return.
        max: u16,
    } -> QueueHead, |request| Route::Slot(request.zone.slot());
    /// Reads the queue of a zone.
    GetQueue {
        zone: ZoneId,
    } -> Queue, |request| Route::Slot(request.zone.slot());
    /// Returns the node's record of its search for a booking's driver. There is one explanation for
    /// each Raft term in which the node ran that search.
    Explain {
        node: NodeId,
        booking: BookingId,
    } -> Vec<Explanation>, |request| Route::Node(request.node);

    // Pricing.
    /// Returns a city's surge tables (counts of riders and cars, one table per minute), newest
    /// first.
    GetSurgeTables {
        city: CityId,
        /// Only return tables of minutes before this one.
        before: Option<u64>,
        /// Maximum number of tables to return.
        max: u16,
        /// True to leave out what has moved to the archive database.
        recent: Option<bool>,
    } -> Vec<SurgeTable>, |request| Route::Slot(request.city.slot());
    /// Returns the fee that the rider would pay for cancelling now, in minor units such as cents.
    GetCancellationFee {
        trip: TripId,
    } -> u64, |request| Route::Slot(request.trip.slot());

    // Payments.
    /// Reads payments of one partition. Those that do not exist are missing in the response.
    GetPayments {
        /// Any hash slot of the partition, to route the request.
        slot: Slot,
        /// The payments, at most one page of them.
        payments: Vec<PaymentId>,
    } -> Vec<PaymentReply>, |request| Route::Slot(request.slot);
    /// Charges the rider's card again after a failure. Waits up to 8 seconds for the payment
    /// provider's result.
    PayAgain {
        payment: PaymentId,
        /// The rider. The payment must be theirs.
        rider: RiderId,
        idempotency: Option<Idempotency>,
        /// Where the bank's page sends the payer's browser afterwards.
        return_url: Option<String>,
        /// A card for this payment only, in place of the saved one. Needs feature level 4.
        card: Option<Box<Card>>,
    } -> PaymentReply, |request| Route::Slot(request.payment.slot());
    /// Queries the payment provider for the state of a payment.
    LookUpPayment {
        payment: PaymentId,
        /// Whether to read the refunds and disputes of a paid payment too. That takes two more
        /// requests to the provider.
        audit: bool,
    } -> PaymentReply, |request| Route::Slot(request.payment.slot());
    /// Cancels the payment intent, and writes off the amount.
    WriteOff {
        payment: PaymentId,
        idempotency: Option<Idempotency>,
    } -> PaymentReply, |request| Route::Slot(request.payment.slot());
    /// Refunds a payment, or a part of it. Waits up to 8 seconds for the payment provider's result.
    RefundPayment {
        payment: PaymentId,
        /// The amount. `None` refunds all that is left.
        minor: Option<u64>,
        idempotency: Option<Idempotency>,
        /// The part of the amount that is for extras. Needs feature level 4.
        extras_minor: Option<u64>,
    } -> Refunds, |request| Route::Slot(request.payment.slot());
    /// Returns the balances of a partition's bookkeeping accounts.
    GetAccounts {
        /// Any hash slot of the partition, to route the request.
        slot: Slot,
        /// Whose records to include: one tenant's, or all.
        scope: Scope,
    } -> Accounts, |request| Route::Slot(request.slot);
    /// Returns what a rider paid or a driver earned on each day.
    GetTotals {
        /// The rider or driver.
        party: Party,
        /// The beginnings of the days in ascending order, and the end of the last one.
        days: Vec<WallMs>,
    } -> Vec<DayTotal>, |request| Route::Slot(request.party.slot());
    /// Returns what a rider pays for some of their trips, in minor units with tax. Trips
    /// without a bill are missing in the response.
    GetBills {
        /// The slot of the rider.
        slot: Slot,
        /// The trips, at most one page of them.
        trips: Vec<TripId>,
    } -> Vec<(TripId, u64)>, |request| Route::Slot(request.slot);
    /// Returns the adjustments of a driver's balance, newest first.
    DriverAdjustments {
        driver: DriverId,
        /// Only return adjustments from before this time.
        before: Option<WallMs>,
        /// Maximum number of adjustments to return.
        max: u16,
    } -> Vec<PastAdjustment>, |request| Route::Slot(request.driver.slot());
    /// Returns the newest trips and adjustments of a driver.
    GetStatement {
        driver: DriverId,
        /// Only return those from before this time.
        before: WallMs,
        /// Maximum number of trips and adjustments together.
        max: u16,
        /// Those from before this time may be left out.
        since: Option<WallMs>,
    } -> Statement, |request| Route::Slot(request.driver.slot());
    /// Returns rows of a partition's daybook (its list of ended bookings and price corrections),
    /// newest first.
    ReadDaybook {
        /// Any hash slot of the partition, to route the request.
        slot: Slot,
        filter: daybook::Filter,
        /// Only return rows before this position.
        before: daybook::Position,
        /// Maximum number of rows to return.
        max: u16,
        /// Whether to look up the booking, rider and payment of each row.
        with_details: bool,
    } -> daybook::DaybookRows, |request| Route::Slot(request.slot);

    // Copies of trips on phones.
    /// Compares the trip backups on a driver's phone with this region's trips. The handler of
    /// [`BackUp`] sends this after its cross-region checks.
    ExchangeCopies {
        phone: BackUp,
    } -> BackupOrders, |request| Route::Slot(request.phone.driver.slot());
    /// Returns the state of the backups on a driver's phone, as of its last [`BackUp`]. `None` if
    /// the current leader has received none.
    GetPhone {
        driver: DriverId,
    } -> Option<PhoneState>, |request| Route::Slot(request.driver.slot());
    /// Returns a trip's records, to be backed up on the driver's phone.
    GetRideCopy {
        trip: TripId,
    } -> RideCopy, |request| Route::Slot(request.trip.slot());
    /// Restores a trip from a phone's copy, or merges the copy into the known trip. Returns the
    /// resulting trip.
    RestoreTrip {
        /// The backup from the driver's phone.
        copy: Box<RideCopy>,
    } -> Trip, |request| Route::Slot(request.copy.trip.id.slot());
    /// Marks a trip as ended in this region, because it has already ended in another. Returns the
    /// trip.
    SettleTrip {
        /// The trip, and how it ended.
        ended: Ended,
        /// The region that ended it.
        region: RegionId,
    } -> Trip, |request| Route::Slot(request.ended.trip.slot());

    // Sign-in.
    /// Reads a person's signed-in devices and their invitation to sign in. Returns an empty record
    /// if nothing is stored.
    GetLogins {
        person: Person,
    } -> Logins, |request| Route::Slot(request.person.slot());

    // Travel times.
    /// Reads the travel times that were learned from a city's trips. The table may be empty.
    GetTravelTimes {
        id: TravelTimesId,
    } -> TravelTimes, |request| Route::Slot(request.id.city.slot());

    // Wallets.
    /// Returns the statement of a rider's wallet, newest first.
    WalletEntries {
        rider: RiderId,
        /// Only return entries from before this time.
        before: Option<WallMs>,
        /// Maximum number of entries to return.
        max: u16,
    } -> Vec<WalletEntry>, |request| Route::Slot(request.rider.slot());

    // Advice.
    /// Sends an idle driver advice on where to wait. Returns false if the driver is busy, became
    /// idle or was advised too recently, or has no socket.
    AdviseDriver {
        driver: DriverId,
        advice: Advice,
        /// Skip the driver if they became idle, or last got advice, after this time.
        rested_before: WallMs,
    } -> bool, |request| Route::Slot(request.driver.slot());

    /// Cancels the payment intent, and marks the amount as paid in cash.
    RecordCash {
        payment: PaymentId,
        idempotency: Option<Idempotency>,
        /// `None` for the office. Needs feature level 4.
        receiver: Option<CashReceiver>,
    } -> PaymentReply, |request| Route::Slot(request.payment.slot());
    /// Cancels the payment intent, if there is one, and stores the amount that staff have set for a
    /// payment that has failed or awaits review.
    SettleBill {
        payment: PaymentId,
        /// What the payer is to pay.
        minor: u64,
        idempotency: Option<Idempotency>,
        /// The part of the reduction that removes extras. Needs feature level 4.
        extras_minor: Option<u64>,
    } -> PaymentReply, |request| Route::Slot(request.payment.slot());
    /// Reads a booking and its trip.
    GetRide {
        booking: BookingId,
        /// If false, a leader that has the booking skips the quorum check, so a deposed leader may
        /// return stale records.
        linearizable: bool,
    } -> (Booking, Option<Trip>), |request| Route::Slot(request.booking.slot());

    /// Returns which records have changed in each partition, so that the calling node can wake the
    /// event streams that watch those records. A response is `None` if the receiver has no replica
    /// of that partition.
    GetChanges {
        /// The node that leads the partitions.
        node: NodeId,
        /// At most 32 partitions, each with the last log position that the caller has seen.
        after: Vec<(crate::GroupId, u64)>,
    } -> Vec<Option<RecentChanges>>, |request| Route::Node(request.node);
    /// Reports that the socket of a driver has closed. If this is lost, the session expires.
    EndSession {
        driver: DriverId,
        session: Session,
    } -> (), |request| Route::Slot(request.driver.slot());
    /// Copies the last positions of drivers to a new replica of their cells. Unlike [`Pings`], this
    /// does not count as a heartbeat from the phones.
    CopyPositions {
        node: NodeId,
        pings: PingBatch,
        /// For each ping, how long ago the sender last heard from its phone, in milliseconds.
        silent_ms: Vec<u64>,
    } -> (), |request| Route::Node(request.node);
    /// Reads the notes of staff about a person.
    GetNotes {
        party: Party,
    } -> Notes, |request| Route::Slot(request.party.slot());
    /// Gives up a refund under way, unless the payment provider has it. Needs feature level 4.
    AbandonRefund {
        payment: PaymentId,
        number: u16,
    } -> PaymentReply, |request| Route::Slot(request.payment.slot());
    /// Returns what a node remembers of drivers whose phones are silent. It may have two positions
    /// of one driver. Needs feature level 4.
    GetLastKnown {
        node: NodeId,
        drivers: Vec<DriverId>,
    } -> Vec<LastPosition>, |request| Route::Node(request.node);
    /// Returns the riders of a partition who have booked for a passenger, each with those bookings.
    /// Needs feature level 4.
    FindPassenger {
        /// Any hash slot of the partition, to route the request.
        slot: Slot,
        scope: Scope,
        /// The ways in which the passenger's number may have been written.
        numbers: Vec<Phone>,
    } -> BTreeMap<RiderId, Vec<BookingId>>, |request| Route::Slot(request.slot);
    /// Returns the node's quotes without a car for the surge table of a minute, by r7 cell.
    /// Needs feature level 4.
    CountUnserved {
        node: NodeId,
        city: CityId,
        minute: u64,
    } -> BTreeMap<u64, u32>, |request| Route::Node(request.node);
}

/// Requests to the emergency service. It needs neither partitions nor actors.
Sos(SosRequest) {
    /// Replicates entries (single facts about emergency incidents) to a node. Returns how many were
    /// new, once they are on disk.
    StoreEntries {
        node: NodeId,
        /// The entries, at most 1,000.
        entries: SentEntries,
    } -> u32, |request| Route::Node(request.node);
    /// Anti-entropy: returns the receiver's incidents that may differ from the sender's, each with
    /// the hash of its entries.
    CompareIncidents {
        node: NodeId,
        /// A hash for each bucket of incidents. The last byte of an incident's id selects its
        /// bucket.
        hashes: Vec<u64>,
    } -> Vec<(IncidentId, u64)>, |request| Route::Node(request.node);
    /// Returns an incident's entries that the sender lacks. If many are missing, returns one batch.
    FetchEntries {
        node: NodeId,
        incident: IncidentId,
        /// The sequence numbers that the sender already has, for each phone or node that wrote
        /// entries.
        known: BTreeMap<u64, RangeSet>,
    } -> SentEntries, |request| Route::Node(request.node);
}

/// Requests about the event log and its sinks: the external systems, such as Kafka, that receive
/// the events.
Events(EventRequest) {
    /// Reads messages of a partition's event log, oldest first.
    ReadEvents {
        /// Any hash slot of the partition, to route the request.
        slot: Slot,
        /// Whose records to include: one tenant's, or all.
        scope: Scope,
        /// Only return messages after this position.
        after: Mark,
        /// Only return messages of this topic.
        topic: Option<String>,
        /// Maximum number of messages to return.
        max: u16,
    } -> EventPage, |request| Route::Slot(request.slot);
    /// Returns how far a partition's events have been delivered to a sink. `None` if there is no
    /// such sink.
    GetSink {
        /// Any hash slot of the partition, to route the request.
        slot: Slot,
        sink: String,
    } -> Option<SinkState>, |request| Route::Slot(request.slot);
    /// Replays a partition's events to a sink, starting at the time `at`. Returns false if there is
    /// no such sink.
    RewindSink {
        /// Any hash slot of the partition, to route the request.
        slot: Slot,
        sink: String,
        at: WallMs,
    } -> bool, |request| Route::Slot(request.slot);
    /// Deletes a sink's cursor, which marks how far a partition's events have been delivered.
    /// Returns false if there is no such sink.
    ForgetSink {
        /// Any hash slot of the partition, to route the request.
        slot: Slot,
        sink: String,
    } -> bool, |request| Route::Slot(request.slot);
}

/// Requests that depend on other regions.
Regions(RegionRequest) {
    /// Compares the trip backups on a driver's phone with this region's trips, and restores the
    /// trips that only the phone has.
    BackUp {
        driver: DriverId,
        /// Name and version of the driver's app.
        app: String,
        /// The keys under which the phone stores its backups of active trips, at most
        /// [`KEYS_MAX`](crate::record::phone_backup::KEYS_MAX).
        keys: Vec<BackupKey>,
        /// The encrypted backups that the previous response asked for, by trip. An empty list means
        /// that the phone has no backup of that trip.
        values: BTreeMap<TripId, Vec<(BackupKey, Vec<u8>)>>,
    } -> BackupOrders, |request| Route::Slot(request.driver.slot());
    /// Returns a node's results of a failover drill. `None` if the node has not finished.
    GetDrill {
        node: NodeId,
        /// When the drill began.
        began_at: WallMs,
    } -> Option<DrillCounts>, |request| Route::Node(request.node);
}

}
