//! The JSON objects of the HTTP API, for nodes and their clients (feature `api`).
//!
//! Each object has one type. Nodes, the Rust client and the commands of `hansom` use it, and
//! `/v1/openapi.json` is generated from it. The comments of its fields are the descriptions there.
//!
//! * Types that only requests have refuse unknown fields. Positions are an exception, because
//!   phones add fields of their own.
//! * Types that answers have ignore unknown fields. So a client can read the answers of a newer
//!   node.
//! * Give a field that is added later `#[serde(default)]`, so that a client can read the answers of
//!   an older node.
//! * A missing `Option` and `null` mean the same.

mod backup;
mod booking;
mod cluster;
mod contact;
mod empty;
mod event;
mod explain;
mod fee;
mod flag;
mod incident;
mod launch;
mod list;
mod live;
mod market;
mod millis;
mod offer;
mod party;
mod payment;
mod place;
mod policy;
mod position;
mod problem;
mod quote;
mod rating;
mod region;
mod safety;
mod schema;
mod stream;
pub mod text;
mod total;
mod trail;
mod trip;
mod zone;

pub use backup::{BackupOrders, NewBackup, PhoneBackup};
pub use booking::{
    Attempt, AttemptError, AttemptStatus, Booking, BookingCancellation, BookingOffer,
    BookingStatus, BookingsPage, NewBooking, OfferStatus,
};
pub use cluster::{
    Address, Addresses, Cluster, KeyKind, ListedNode, Lookup, Member, NodeStatus, Partition,
    Partitions, Readiness, SplitCell,
};
pub use contact::{Contacts, Device, EmergencyContact, NewContact, NewDevice, PushService};
pub use empty::Empty;
pub use event::{
    BookingCancelled, BookingCreated, CancelledOffer, CreatedOffer, DeadLetter, Event, EventsPage,
    NewCursor, OfferCancelReason, OfferDeclined, OfferStatusBefore, OffersCancelled, OffersCreated,
    PaymentStepped, RetryScheduled, Sink, SinkPartition, TripEvent, TripStepped,
};
pub use explain::{
    ClaimResult, ConsideredDriver, DroppedDriver, Explanation, MissingLog, Search, SearchLog,
    SearchedNode,
};
pub use fee::{CancellationFee, CancellationFeeReason};
pub use flag::{
    EvaluatedFlag, EvaluatedFlags, FlagContext, FlagError, FlagFailure, FlagReason, FlagRequest,
    FlagResult,
};
pub use incident::{
    AnonymousClosed, AnonymousClosing, DeliveryOutcome, Incident, IncidentAction, IncidentAddress,
    IncidentClosing, IncidentDecision, IncidentDelivery, IncidentDetails, IncidentList,
    IncidentNote, IncidentPoint, IncidentState, IncidentTask, IncidentTrail, NewIncidentNote,
    SosCaller, SosContact, SosEntry, SosPosition, SosRaised, SosReceipt, SosSettings, SosText,
    SosUpload,
};
pub use launch::{
    City, Launch, LaunchCanBook, LaunchCars, LaunchCity, LaunchCurrent, LaunchFlags, LaunchPlaces,
    LaunchRides, LaunchToRate, RideType, Texts, TripToRate,
};
pub use list::{BookingList, DriverList, ListedBooking, ListedDriver, ListedTrip, TripList};
pub use live::{
    BoxPoint, LiveBookings, LiveCars, LiveCell, LiveCells, LiveExtent, LiveNode, LiveNodes,
    LivePartition, LiveReplica, MatchedBy, NewSearch, ResultKind, SearchResult, SearchResults,
    Street, Streets, Takeover, Warning, WarningKind,
};
pub use market::{CityMarket, Hotspot, Hotspots, MarketArea, MarketTable};
pub use offer::{Acceptance, NewOffer, NextRide, NextRideStatus, Offer, Offers};
pub use party::{
    Actor, Driver, DriverChanges, DriverMeta, DriverStatus, Eligibility, NewBan, NewDriver,
    NewRider, NewVehicle, NewVerification, Rider, RiderChanges, Vehicle,
};
pub use payment::{
    AccountSum, Adjustment, AdjustmentKind, AdjustmentsPage, Balance, Books, Card, CardSetup,
    Doubt, DriverBalances, Hold, HoldList, NewAdjustment, NewRefund, PartitionBooks, Payment,
    PaymentFailure, PaymentList, PaymentStatus, Refund, RefundStatus, SavedCard,
};
pub use place::{LastPosition, LatLng, NewPlace, Place};
pub use policy::{Policy, PolicyAt, PolicyChange, PolicySetting};
pub use position::{
    AreaSupply, DriverFix, ExpectedDriver, Fix, FixCounts, Nearby, NearbyDriver, Supply,
};
pub use problem::Problem;
pub use quote::{Car, Cars, NewQuote, Quotes, RideQuote};
pub use rating::{NewRating, TripRating};
pub use region::{Drill, RegionPlace, Regions, RegionsFile, ServedCity};
pub use safety::{SafetyAnswer, SafetyOutcome};
pub use stream::{
    AppMessage, BookingEvent, DriverMessage, DriverPosition, EventName, OfferEnd, OfferEndReason,
    SafetyCheck,
};
pub use total::{CurrencyTotal, DayTotal, DayTotals};
pub use trail::{RecordedPosition, Trail, TrailPoint, TrailReceived, TrailUpload};
pub use trip::{
    DistanceSource, DriverCard, Fare, PastTrip, Receipt, RiderCard, Transition, Trip,
    TripCancellation, TripCash, TripEnd, TripStart, TripStatus, TripSummary, TripsPage,
};
pub use zone::{NewZone, NewZones, Queue, QueuePlace, QueuedDriver, Zone, Zones};
