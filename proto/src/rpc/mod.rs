//! The remote procedure calls (RPCs) between nodes. One table gives each request its service, its
//! fields, the type of its response, and its route. So `router.request(GetTrip { .. })` returns a
//! trip or a refusal, and the compiler checks that the serving node returns nothing else.

mod responses;
mod table;

pub use responses::{
    Advice, AreaCount, AreaSet, AvailabilityReply, Challenge, ClaimResponse, CurrentRecords,
    DrillCounts, EventPage, FollowTarget, Followed, FollowedEvent, Following, Found, HoldResponse,
    LastPosition, Mark, OfferNews, PaymentReply, Push, QueueHead, Session, SinkState, Statement,
};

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
use crate::record::payments::{Accounts, DayTotal, PastAdjustment, Refunds};
use crate::record::people::party::Party;
use crate::record::people::search::{FoundPeople, SearchText};
use crate::record::phone_backup::{BackupKey, BackupOrders, PhoneState, RideCopy};
use crate::record::positions::cell::{
    Candidate, Demand, PingResults, Sharing, SharingQuery, Sighting, StatusFilter,
};
use crate::record::positions::pings::PingBatch;
use crate::record::pricing::surge::SurgeTable;
use crate::record::rides::booking::BookingDraft;
use crate::record::rides::booking::Need;
use crate::record::rides::driver::DriverAvailability;
use crate::record::rides::itinerary::Progress;
use crate::record::rides::trail::TrailPiece;
use crate::record::rides::trip::{DriverCard, Ended, PastTrip};
use crate::record::sos::incident::{RangeSet, SentEntries};
use crate::record::wallet::WalletEntry;
use crate::record::{Booking, CityId, Driver, Offer, Queue, Rider, Trip};
use crate::slot::Slot;
use crate::tenant::Scope;
use crate::units::{Point, WallMs};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

impl Request {
    /// Returns the name for logs and metrics. A submitted command has its own name.
    pub fn name(&self) -> &'static str {
        if let Self::Actors(ActorRequest::Submit(submit)) = self {
            return submit.command.name();
        }
        self.variant_name()
    }
}

// A new request goes to the end of its service, because peers know a request by its position.
table::rpcs! {

/// Requests to the ledger. It serves them before there are partitions, and under overload.
Ledger(LedgerRequest) {
    /// Carries a frame of one node's ledger to another's. Returns the other ledger's frame.
    Consensus {
        node: NodeId,
        /// The frame, which only ledgers can read.
        frame: Bytes,
    } -> Bytes, |request| Route::Node(request.node);
    /// Does nothing. The time until the response shows whether a connection works.
    HealthCheck {
        node: NodeId,
    } -> (), |request| Route::Node(request.node);
}

/// Requests to the actors.
Actors(ActorRequest) {
    // Commands.
    /// Proposes a command as it is, and returns the entity that it has changed. This serves each
    /// command that needs nothing from the leader, such as a new id, and starts no further work.
    Submit {
        command: Box<Command>,
        idempotency: Option<Idempotency>,
    } -> Entity, |request| Route::Slot(request.command.subject().slot());

    // People.
    /// Reads a rider.
    GetRider {
        rider: RiderId,
    } -> Rider, |request| Route::Slot(request.rider.slot());
    /// Reads a driver.
    GetDriver {
        driver: DriverId,
    } -> Driver, |request| Route::Slot(request.driver.slot());
    /// Searches the riders and drivers of the partitions that the node leads.
    FindPeople {
        node: NodeId,
        /// Only records of this scope.
        scope: Scope,
        /// A phone number, a number plate or a name.
        text: SearchText,
    } -> FoundPeople, |request| Route::Node(request.node);
    /// Returns how a party can be reached now.
    GetReach {
        /// The rider or driver.
        party: Party,
    } -> RecipientDetails, |request| Route::Slot(request.party.slot());
    /// Lists live records of one partition.
    ListRecords {
        /// Which records.
        query: ListQuery,
    } -> ListPage, |request| Route::Slot(request.query.slot);
    /// Lists the most urgent jobs of one partition, for the dispatch desk.
    ListJobs {
        query: JobQuery,
    } -> JobPage, |request| Route::Slot(request.query.slot);

    // Rides: the driver's partition.
    /// Claims a driver for a booking. If granted, the driver is reserved for a moment; nothing is
    /// stored.
    Claim {
        driver: DriverId,
        booking: BookingId,
        /// The cost of this driver for the booking, in milliseconds; less is better.
        cost_ms: i64,
        /// The booking's priority over others, in milliseconds.
        priority_ms: i64,
        /// Whether other bookings wait nearby, so that claims should be collected.
        contended: bool,
        /// The version of the driver's record, if the booking would join or follow the jobs that it has.
        joins: Option<u64>,
    } -> ClaimResponse, |request| Route::Slot(request.driver.slot());
    /// Stores an offer at its driver and pushes it to their phone.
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
    /// Declines an offer.
    Decline {
        driver: DriverId,
        offer: OfferId,
        idempotency: Option<Idempotency>,
    } -> Driver, |request| Route::Slot(request.driver.slot());
    /// Frees the driver from this offer only.
    ReleaseDriver {
        driver: DriverId,
        offer: OfferId,
        /// The trip that came from the offer, and how it ended. `None` if there was no trip.
        ended: Option<Ended>,
        /// Whether the driver has cancelled the trip, which counts as a strike.
        with_strike: bool,
    } -> (), |request| Route::Slot(request.driver.slot());
    /// Reports how far one of the driver's trips has come. The report may be lost: that costs no
        /// ride.
        SetProgress {
            driver: DriverId,
            /// The offer that the trip came from.
            offer: OfferId,
            progress: Progress,
        } -> (), |request| Route::Slot(request.driver.slot());
    /// Returns the past trips of a driver, newest first.
    DriverTrips {
        driver: DriverId,
        /// Only return trips that ended before this one.
        before: Option<(WallMs, TripId)>,
        /// Maximum number of trips to return.
        max: u16,
    } -> Vec<PastTrip>, |request| Route::Slot(request.driver.slot());

    // Rides: the rider's partition.
    /// Creates a booking and starts the search for a driver.
    CreateBooking {
        rider: RiderId,
        /// The booking, or why the receiving node refuses it.
        draft: Result<Box<BookingDraft>, Code>,
        idempotency: Option<Idempotency>,
        /// A booking of this rider that is cancelled in the same log entry.
        replaces: Option<BookingId>,
    } -> Booking, |request| Route::Slot(request.rider.slot());
    /// Reads a booking.
    GetBooking {
        booking: BookingId,
    } -> Booking, |request| Route::Slot(request.booking.slot());
    /// Cancels a booking, with its trip if it has one.
    CancelBooking {
        booking: BookingId,
        /// The rider who cancels. The booking must be theirs. `None` if an operator cancels.
        rider: Option<RiderId>,
        reason: Option<Reason>,
        /// The member of staff who sends the request, if one does.
        staff: Option<String>,
        idempotency: Option<Idempotency>,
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
    /// Asks the booking to assign the driver who accepted. A refusal is final and frees the driver.
    AssignBooking {
        booking: BookingId,
        /// The accepted offer.
        offer: OfferId,
        /// The driver who accepted.
        driver: DriverId,
        /// The driver's details, for the rider.
        card: DriverCard,
            /// The driver's trip that must end first.
            after: Option<TripId>,
    } -> Trip, |request| Route::Slot(request.booking.slot());
    /// Reports to the booking that an offer ended at the driver.
    TellBooking {
        booking: BookingId,
        offer: OfferId,
        /// How the offer ended.
        news: OfferNews,
    } -> (), |request| Route::Slot(request.booking.slot());
    /// Reads a trip.
    GetTrip {
        trip: TripId,
    } -> Trip, |request| Route::Slot(request.trip.slot());
    /// Changes the state of a trip at the driver's request.
    DriverStep {
        trip: TripId,
        driver: DriverId,
        step: TripStep,
        /// The member of staff who sends the step, if one does.
        staff: Option<String>,
        idempotency: Option<Idempotency>,
        report: Option<StepReport>,
    } -> Trip, |request| Route::Slot(request.trip.slot());
    /// Cancels a trip at the rider's request.
    RiderStep {
        trip: TripId,
        rider: RiderId,
        step: TripStep,
        /// The member of staff who sends the step, if one does.
        staff: Option<String>,
        idempotency: Option<Idempotency>,
    } -> Trip, |request| Route::Slot(request.trip.slot());
    /// Changes the state of a trip at an operator's request, without a start code.
    OperatorStep {
        trip: TripId,
        step: TripStep,
        /// The member of staff who sends the step, if one does.
        staff: Option<String>,
        idempotency: Option<Idempotency>,
    } -> Trip, |request| Route::Slot(request.trip.slot());
    /// Adds points to a trip's trail. Returns the trip, once the points are durable.
    AddTrail {
        trip: TripId,
        /// The driver whose phone recorded the points.
        driver: DriverId,
        /// The points.
        piece: TrailPiece,
    } -> Trip, |request| Route::Slot(request.trip.slot());
    /// Returns a trip's trail, newest piece first.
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
    /// Takes the answer of a rider to the question whether they are safe. If they are not,
    /// begins an incident and returns it.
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
    } -> Vec<Booking>, |request| Route::Slot(request.rider.slot());

    // Sockets and streams.
    /// Registers the socket of a driver. Returns the driver's pending offer, so that a reconnecting
    /// phone misses nothing.
    RegisterSession {
        driver: DriverId,
        /// The socket.
        session: Session,
    } -> Vec<Push>, |request| Route::Slot(request.driver.slot());
    /// Registers all sockets of a node at once. The node repeats this, because sessions are lost
    /// when the process that stores them stops. Returns the pending offers of these drivers.
    RefreshSessions {
        node: NodeId,
        /// The drivers and their sockets.
        sessions: Vec<(DriverId, Session)>,
    } -> Vec<(DriverId, Push)>, |request| Route::Node(request.node);
    /// Sends a message through a socket that the node holds. Returns false if the socket is closed.
    /// The connection number alone could be another driver's, because a restarted node counts from
    /// the beginning again.
    PushDown {
        /// The socket.
        session: Session,
        /// The message.
        push: Push,
    } -> bool, |request| Route::Node(request.session.node);
    /// Returns whether a socket is still open.
    HasSocket {
        /// The socket.
        session: Session,
    } -> bool, |request| Route::Node(request.session.node);
    /// Returns new events of bookings and drivers that clients of the calling node follow. The
    /// responses are in the order of the queries. A response is `None` if this node can't give it.
    Follow {
        /// The node that leads the partitions.
        node: NodeId,
        /// The questions, at most a few hundred.
        follows: Vec<Following>,
    } -> Vec<Option<Followed>>, |request| Route::Node(request.node);

    // Positions.
    /// Sends positions to a replica of their cells.
    Pings {
        /// The owner or a node with copies, according to the sender's hash ring.
        node: NodeId,
        /// The positions, at most a few thousand.
        pings: PingBatch,
    } -> PingResults, |request| Route::Node(request.node);
    /// Searches the cells that the node owns for the nearest drivers within a circle.
    Search {
        node: NodeId,
        /// The centre of the circle.
        center: Point,
        /// Radius in metres.
        radius_m: u32,
        /// What the drivers must be able to do. `None` returns drivers regardless of vehicle and
        /// capabilities.
        need: Option<Need>,
        /// Which drivers are searched for.
        seek: StatusFilter,
        /// Maximum number of drivers to return.
        max: u16,
        /// The maximum age of positions, in milliseconds.
        fresh_ms: u32,
        /// Drivers with a rider on board are returned too if their ride ends within this
        /// straight-line distance, in metres; 0 for none.
        ending_m: u32,
        /// The booking that searches. It receives a message when drivers become free.
        post: Option<Demand>,
        /// The ring keys of the cells to search, according to the sender's hash ring.
        ring_keys: Vec<u64>,
        /// True searches only the node's copies of these cells. False also searches all other cells
        /// within the circle that the node owns.
        copies: bool,
        /// Whose drivers to search. Other tenants' drivers are not even listed as dropped.
        scope: Scope,
    } -> Found, |request| Route::Node(request.node);
    /// Searches some of the node's cells for cars with room. Returns the best 16.
    SearchSharing {
        node: NodeId,
        query: SharingQuery,
        ring_keys: Vec<u64>,
    } -> Vec<Sharing>, |request| Route::Node(request.node);
    /// Requests whose responses nobody waits for, in one message. The node serves them in their order.
    OneWay {
        node: NodeId,
        /// Each is an encoded [`Request`].
        requests: Vec<Bytes>,
    } -> (), |request| Route::Node(request.node);
    /// Removes a booking from the demand boards of the node.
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
    /// Reports a driver who became free near waiting bookings.
    Wake {
        /// The node that leads the bookings' partitions.
        node: NodeId,
        /// The bookings, each with the driver as a candidate for it.
        woken: Vec<(BookingId, Candidate)>,
    } -> (), |request| Route::Node(request.node);
    /// Sends the leader of driver partitions the cells in which drivers were seen. Returns the
    /// drivers' availability. Drivers are missing in the response if the node has no replica of
    /// their partition.
    GetAvailability {
        node: NodeId,
        /// The ring keys of cells, and what they know of their drivers.
        seen: Vec<(u64, Sighting)>,
    } -> AvailabilityReply, |request| Route::Node(request.node);
    /// Sends a driver's changed availability to their cell.
    UpdateAvailability {
        /// The ring key of the cell in which the driver was last seen.
        ring_key: u64,
        availability: DriverAvailability,
    } -> (), |request| Route::Cell(request.ring_key);
    /// Removes drivers from cells after they were seen in cells of other ring keys.
    Moved {
        /// A replica of the former cells.
        node: NodeId,
        /// The former ring key, the driver, and the phone time of the ping elsewhere. A newer
        /// position in the cell is kept.
        moved: Vec<(u64, DriverId, WallMs)>,
        /// The ring key where a driver stays, and their ping elsewhere, whose fix was older or coarse.
        stayed: Vec<(u64, Sighting)>,
    } -> (), |request| Route::Node(request.node);
    /// Does what [`UpdateAvailability`] does, at a node with a copy of the cell.
    UpdateCopy {
        node: NodeId,
        ring_key: u64,
        availability: DriverAvailability,
    } -> (), |request| Route::Node(request.node);
    /// Returns the cells in which drivers were last seen, as ring keys, in the order of the
    /// question.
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
    /// Returns the load of the node's cells since the last request: r8 cells and their weight per
    /// second. At most 8,192 are returned, the heaviest.
    Loads {
        node: NodeId,
    } -> Vec<(u64, u64)>, |request| Route::Node(request.node);
    /// Returns what a member shows of its own cells, and its figures.
    GetMapView {
        /// The member.
        node: NodeId,
        /// Only cars and bookings of this scope.
        scope: Scope,
        /// What to show.
        query: MapQuery,
    } -> MapView, |request| Route::Node(request.node);

    // Matching.
    /// Returns the next drivers in a queue zone for a booking with its pickup there.
    NextInQueue {
        zone: ZoneId,
        booking: BookingId,
        /// The booking's pickup.
        pickup: Point,
        /// What the booking requires of a vehicle.
        need: Need,
        /// Drivers who were offered the booking before; at most as many as a booking has
        /// offers.
        passed_over: Vec<DriverId>,
        /// Maximum number of drivers to return.
        max: u16,
    } -> QueueHead, |request| Route::Slot(request.zone.slot());
    /// Reads the queue of a zone.
    GetQueue {
        zone: ZoneId,
    } -> Queue, |request| Route::Slot(request.zone.slot());
    /// Returns how the node searched for a booking's driver, one explanation per term that it has
    /// stored.
    Explain {
        node: NodeId,
        booking: BookingId,
    } -> Vec<Explanation>, |request| Route::Node(request.node);

    // Pricing.
    /// Returns surge tables of a city, newest first.
    GetSurgeTables {
        city: CityId,
        /// Only return tables of minutes before this one.
        before: Option<u64>,
        /// Maximum number of tables to return.
        max: u16,
    } -> Vec<SurgeTable>, |request| Route::Slot(request.city.slot());
    /// Returns what a trip's cancellation by its rider would cost now, in minor units.
    GetCancellationFee {
        trip: TripId,
    } -> u64, |request| Route::Slot(request.trip.slot());

    // Payments.
    /// Reads payments of one rider. Those that do not exist are missing in the response.
    GetPayments {
        /// The slot of the rider.
        slot: Slot,
        /// The payments, at most as many as a page has entries.
        payments: Vec<PaymentId>,
    } -> Vec<PaymentReply>, |request| Route::Slot(request.slot);
    /// Charges the rider's card again after a failure. Responds after the provider, or after
    /// 8 seconds.
    PayAgain {
        payment: PaymentId,
        /// The rider. The payment must be theirs.
        rider: RiderId,
        idempotency: Option<Idempotency>,
        /// Where the bank's page sends the payer's browser afterwards.
        return_url: Option<String>,
    } -> PaymentReply, |request| Route::Slot(request.payment.slot());
    /// Queries the provider for the state of a payment.
    LookUpPayment {
        payment: PaymentId,
        /// Whether to read the refunds and disputes of a paid payment too. That takes two more
        /// requests to the provider.
        audit: bool,
    } -> PaymentReply, |request| Route::Slot(request.payment.slot());
    /// Cancels the payment intent and gives up the amount.
    WriteOff {
        payment: PaymentId,
        idempotency: Option<Idempotency>,
    } -> PaymentReply, |request| Route::Slot(request.payment.slot());
    /// Refunds a payment, or a part of it. Responds after the provider, or after 8 seconds.
    RefundPayment {
        payment: PaymentId,
        /// The amount. `None` refunds all that is left.
        minor: Option<u64>,
        idempotency: Option<Idempotency>,
    } -> Refunds, |request| Route::Slot(request.payment.slot());
    /// Returns the accounts of a partition.
    GetAccounts {
        /// A slot of the partition.
        slot: Slot,
        /// Only records of this scope.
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
        /// The trips, at most as many as a page has entries.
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
        /// The most to return, of both together.
        max: u16,
    } -> Statement, |request| Route::Slot(request.driver.slot());
    /// Returns rows of a partition's daybook, newest first.
    ReadDaybook {
        /// A slot of the partition.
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
    /// The actors' part of [`BackUp`], after the checks that concern other regions.
    ExchangeCopies {
        phone: BackUp,
    } -> BackupOrders, |request| Route::Slot(request.phone.driver.slot());
    /// Returns what the last exchange with a driver's phone said. `None` if the leader of
    /// the driver's partition has seen none.
    GetPhone {
        driver: DriverId,
    } -> Option<PhoneState>, |request| Route::Slot(request.driver.slot());
    /// Returns the records of a trip that its driver's phone stores.
    GetRideCopy {
        trip: TripId,
    } -> RideCopy, |request| Route::Slot(request.trip.slot());
    /// Takes back a trip, or joins both versions. Returns the trip as it is now.
    RestoreTrip {
        /// The copy of the phone.
        copy: Box<RideCopy>,
    } -> Trip, |request| Route::Slot(request.copy.trip.id.slot());
    /// Ends a trip that another region has ended. Returns the trip.
    SettleTrip {
        /// The trip, and how it ended.
        ended: Ended,
        /// The region that ended it.
        region: RegionId,
    } -> Trip, |request| Route::Slot(request.ended.trip.slot());

    // Sign-in.
    /// Reads the devices and the invitation of a person. They are empty if there are none.
    GetLogins {
        person: Person,
    } -> Logins, |request| Route::Slot(request.person.slot());

    // Travel times.
    /// Reads what a city has learned. The table is empty if that is nothing.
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
    /// Pushes advice to a driver's phone. Returns false if they are not free, have not rested, or
    /// have no socket.
    AdviseDriver {
        driver: DriverId,
        advice: Advice,
        /// As in [`StatusFilter::Rested`].
        rested_before: WallMs,
    } -> bool, |request| Route::Slot(request.driver.slot());

    /// Cancels the payment intent, and marks the amount as paid in cash at the office.
    RecordCash {
        payment: PaymentId,
        idempotency: Option<Idempotency>,
    } -> PaymentReply, |request| Route::Slot(request.payment.slot());
    /// Cancels the payment intent, if there is one, and stores the office's decision about a waiting or failed payment.
    SettleBill {
        payment: PaymentId,
        /// What the payer is to pay.
        minor: u64,
        idempotency: Option<Idempotency>,
    } -> PaymentReply, |request| Route::Slot(request.payment.slot());
    /// Reads a booking and its trip.
    GetRide {
        booking: BookingId,
        /// If false, a leader that has the booking responds without a quorum. If it has been deposed, the records
        /// may be old.
        linearizable: bool,
    } -> (Booking, Option<Trip>), |request| Route::Slot(request.booking.slot());

    /// Returns which records have changed in each partition, so that the calling node wakes their
    /// streams. A response is `None` if this node has no replica.
    GetChanges {
        /// The node that leads the partitions.
        node: NodeId,
        /// The partitions, at most 32, and the log position up to which the caller knows each.
        after: Vec<(crate::GroupId, u64)>,
    } -> Vec<Option<RecentChanges>>, |request| Route::Node(request.node);
    /// Reports that the socket of a driver has closed. If this is lost, the session expires.
    EndSession {
        driver: DriverId,
        session: Session,
    } -> (), |request| Route::Slot(request.driver.slot());
    /// Copies the last positions of drivers to a new replica of their cells. Unlike [`Pings`], it
    /// is no sign that their phones are alive. Release 0.1.0 does not know it.
    CopyPositions {
        node: NodeId,
        pings: PingBatch,
        /// For each ping, how long ago the sender last heard from its phone, in milliseconds.
        silent_ms: Vec<u64>,
    } -> (), |request| Route::Node(request.node);
}

/// Requests to the emergency service. It needs neither partitions nor actors.
Sos(SosRequest) {
    /// Stores entries of incidents. Returns how many were new, once they are on disk.
    StoreEntries {
        node: NodeId,
        /// The entries, at most 1,000.
        entries: SentEntries,
    } -> u32, |request| Route::Node(request.node);
    /// Returns the incidents of a node that may differ from those of the sender, each with
    /// the hash of its entries.
    CompareIncidents {
        node: NodeId,
        /// A hash for each last byte of incident ids.
        hashes: Vec<u64>,
    } -> Vec<(IncidentId, u64)>, |request| Route::Node(request.node);
    /// Returns entries of an incident that the sender lacks, some of them if there are
    /// many.
    FetchEntries {
        node: NodeId,
        incident: IncidentId,
        /// The numbers of the entries that the sender has, by source.
        known: BTreeMap<u64, RangeSet>,
    } -> SentEntries, |request| Route::Node(request.node);
}

/// Requests about the event log and its sinks.
Events(EventRequest) {
    /// Reads messages of a partition's event log, oldest first.
    ReadEvents {
        /// A slot of the partition.
        slot: Slot,
        /// Only records of this scope.
        scope: Scope,
        /// Only return messages after this position.
        after: Mark,
        /// Only return messages of this topic.
        topic: Option<String>,
        /// Maximum number of messages to return.
        max: u16,
    } -> EventPage, |request| Route::Slot(request.slot);
    /// Returns how far a sink has received the events of a partition. `None` if there is no
    /// such sink.
    GetSink {
        /// A slot of the partition.
        slot: Slot,
        /// The name of the sink.
        sink: String,
    } -> Option<SinkState>, |request| Route::Slot(request.slot);
    /// Lets a sink receive the events of a partition again from a time on. Returns false if
    /// there is no such sink.
    RewindSink {
        /// A slot of the partition.
        slot: Slot,
        /// The name of the sink.
        sink: String,
        at: WallMs,
    } -> bool, |request| Route::Slot(request.slot);
    /// Forgets how far a sink has received the events of a partition. Returns false if
    /// there is no such sink.
    ForgetSink {
        /// A slot of the partition.
        slot: Slot,
        /// The name of the sink.
        sink: String,
    } -> bool, |request| Route::Slot(request.slot);
}

/// Requests that depend on other regions.
Regions(RegionRequest) {
    /// Compares the copies on a driver's phone with the trips of this region, and takes
    /// back those that only the phone has.
    BackUp {
        driver: DriverId,
        /// Name and version of the driver's app.
        app: String,
        /// The keys of trips under way on the phone, at most
        /// [`KEYS_MAX`](crate::record::phone_backup::KEYS_MAX).
        keys: Vec<BackupKey>,
        /// All sealed values of the trips that the last response asked for. The list of a
        /// trip is empty if the phone has none.
        values: BTreeMap<TripId, Vec<(BackupKey, Vec<u8>)>>,
    } -> BackupOrders, |request| Route::Slot(request.driver.slot());
    /// Returns what a node has counted in a drill. `None` if it has not finished its part.
    GetDrill {
        node: NodeId,
        /// When the drill began.
        began_at: WallMs,
    } -> Option<DrillCounts>, |request| Route::Node(request.node);
}

}
