//! Events and effects of a dispatch.

use super::AskedDrivers;
use crate::geo;
use crate::matching::insertion::BestInsertion;
use crate::policy::Policy;
use crate::rides::booking::promise::Preassignment;
use proto::record::Offer;
use proto::record::command::OfferEndCause;
use proto::record::matching::explain::{Dropped, SearchedNode};
use proto::record::positions::cell::{Candidate, Competition};
use proto::record::rides::itinerary::{Insertion, Placement};
use proto::rpc::{ClaimResponse, HoldResponse, OfferFailure};
use proto::{BookingId, DriverId, MonoMs, OfferId, WallMs};

/// A candidate with the values that the matcher computed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RankedCandidate {
    pub driver: DriverId,
    /// The position in the search result, from 1. `None` for a chosen or promised driver.
    pub rank: Option<u16>,
    /// Straight-line metres to the pickup.
    pub distance_m: u32,
    /// Estimated seconds to the pickup.
    pub eta_s: u32,
    /// The value that the matcher sorts by, in milliseconds.
    pub cost_ms: i64,
    /// True if the driver has a rider aboard, and would get the booking as their next ride.
    pub is_next: bool,
    /// The version of the driver's record that the search knew. 0 if it knew none.
    pub version: u64,
    /// Where the booking goes in the driver's itinerary, which is that of `version`. `None` if the
    /// driver has no other stops by then.
    pub insertion: Option<Insertion>,
    /// True if the claim has shown that only a push notification reaches the driver.
    pub is_away: bool,
}

/// A driver that a search or a board returned, with estimates that the actor adds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Prospect {
    /// The driver and their position. If their trip ends soon, it is the position where it ends.
    pub candidate: Candidate,
    /// Estimated driving time from there to the pickup, in milliseconds.
    pub eta_ms: u64,
    /// Time until the driver's trip ends, in milliseconds. 0 if they are free.
    pub free_in_ms: u64,
    /// How long the driver has waited for a ride, in milliseconds. 0 if they have one.
    pub idle_ms: u64,
    /// How the booking fits into the itinerary, if it would share the car with others.
    pub shared: Option<BestInsertion>,
}

impl RankedCandidate {
    /// Returns where the stops of an offer to this driver go.
    pub const fn placement(&self) -> Placement {
        match self.insertion {
            Some(insertion) => Placement::Among { insertion, version: self.version },
            None if self.is_next => Placement::Next,
            None => Placement::Only,
        }
    }
}

impl Prospect {
    /// Returns a free driver, with the estimated driving time to the pickup.
    pub fn free(candidate: Candidate, eta_ms: u64, now: WallMs) -> Self {
        let idle_ms = now.since(candidate.idle_since);
        Self { candidate, eta_ms, free_in_ms: 0, idle_ms, shared: None }
    }

    /// Returns a driver whose ride ends at the candidate's position in `free_in_ms`.
    pub fn ending(candidate: Candidate, eta_ms: u64, free_in_ms: u64) -> Self {
        // At least one millisecond, because the driver is not free yet.
        Self { candidate, eta_ms, free_in_ms: free_in_ms.max(1), idle_ms: 0, shared: None }
    }

    /// Adds the time to drive the inaccuracy of a coarse fix, which a route from its point leaves
    /// out.
    #[must_use]
    pub fn with_inaccuracy(self, policy: &Policy) -> Self {
        let extra_ms =
            geo::eta_ms(self.candidate.inaccuracy_m.into(), policy.speed_cms, policy.detour_pct);
        Self { eta_ms: self.eta_ms.saturating_add(extra_ms), ..self }
    }

    /// Returns a driver who would serve the booking together with others.
    pub fn sharing(candidate: Candidate, fit: BestInsertion) -> Self {
        Self { candidate, eta_ms: fit.wait_ms.into(), free_in_ms: 0, idle_ms: 0, shared: Some(fit) }
    }
}

/// The result of a search. It is empty if no cell responded.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Findings {
    /// The drivers found.
    pub candidates: Vec<Prospect>,
    /// Some fitting drivers within the pickup cap who have a job now.
    pub busy: Vec<DriverId>,
    pub competition: Competition,
    /// True if an owner did not respond in time.
    pub partial: bool,
    /// The owners that were queried.
    pub requested: Vec<SearchedNode>,
    /// Drivers that the owners checked and left out.
    pub dropped: Vec<Dropped>,
    /// True if the candidates come from the queue of the pickup's zone. They are offered the
    /// booking in this order, regardless of their distance, and no other driver is.
    pub queued: bool,
}

/// The state of the booking's record when a dispatch begins.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InitialState {
    /// Age of the booking, in milliseconds.
    pub age_ms: u64,
    /// Estimated length of the ride, in milliseconds.
    pub ride_ms: u64,
    /// The last attempt. 0 before the first.
    pub attempt: u16,
    /// The drivers who had an offer, or have cancelled the trip.
    pub asked: AskedDrivers,
    /// Offers that were pending when the last actor stopped.
    pub pending: Vec<Offer>,
    pub options: DispatchOptions,
}

/// How a booking differs from a plain request for a ride now.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DispatchOptions {
    /// The booking replaces one whose driver did not come, so it does not wait for a driver who is
    /// still on another ride.
    pub is_replacement: bool,
    /// The ride was booked for later, so it has priority, and may take a far car in a shortage.
    pub is_scheduled: bool,
    /// The booking may share a car, or begins in a queue zone. Demand boards do not announce such
    /// cars, so the booking must keep searching often.
    pub must_poll: bool,
    /// The age from which the booking searches its whole city, in milliseconds. `None` if it never
    /// does.
    pub late_after_ms: Option<u32>,
    /// The driver who is asked before all others.
    pub promise: Option<Preassignment>,
}

/// An event for a dispatch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The result of a search.
    SearchCompleted(Findings),
    /// The promised driver as a candidate. `None` if they cannot take an offer now.
    DriverLocated(Option<RankedCandidate>),
    /// The node is overloaded. Search again a little later.
    SearchDeferred,
    /// The response to a claim on a driver. `None` after a timeout.
    ClaimCompleted(DriverId, Option<ClaimResponse>),
    /// The driver is no longer free, as their record shows. No claim was sent. Contains the booking
    /// that they are busy with, if any.
    DriverBusy(DriverId, Option<BookingId>),
    /// The offer to a driver was recorded. `None` if it was refused.
    OfferRecorded(DriverId, Option<Offer>),
    /// The driver's response to a hold. `None` after a timeout.
    HoldCompleted(OfferId, Option<HoldResponse>),
    /// The driver's actor reports the end of an offer.
    OfferEnded(OfferId, OfferFailure),
    /// The booking's record has a pending offer that was not sent yet: that of an operator, or one
    /// whose `OfferRecorded` is late. The search goes on.
    OfferFound(Offer),
    /// A car became free nearby.
    DriverFreed(Prospect),
    /// Cells have new owners, whose boards lack the booking's post.
    RingChanged,
    /// The booking needs no driver any more. Contains the winning offer, or `None` if the booking
    /// was cancelled or has expired.
    BookingResolved(Option<OfferId>),
    /// A timer fired.
    Tick,
}

/// An action for the actor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Search the cells within a radius, and post on their boards. Response: `SearchCompleted` or
    /// `SearchDeferred`.
    Search {
        /// In metres. Boards beyond [`WIDEST_RADIUS_M`](super::WIDEST_RADIUS_M) get no post.
        radius_m: u32,
    },
    /// Read the record and the position of the promised driver. Response: `DriverLocated`.
    Locate(DriverId),
    /// Claim a driver. Response: `ClaimCompleted` or `DriverBusy`.
    Claim {
        /// The driver and their cost.
        candidate: RankedCandidate,
        /// Priority of this booking, in milliseconds of pickup time.
        priority_ms: i64,
        /// True if other bookings wait nearby.
        contended: bool,
    },
    /// Create and record an offer. Response: `OfferRecorded`.
    RecordOffer { candidate: RankedCandidate, attempt: u16 },
    /// Hold the driver of a recorded offer. Response: `HoldCompleted`.
    Hold(Box<Offer>),
    /// Record that an offer ended.
    EndOffer(OfferId, OfferEndCause),
    /// Free the driver of an offer that can no longer become a trip.
    Release(DriverId, OfferId),
    /// [Advise](crate::matching::advice) an idle driver to wait in the area of the pickup. It has
    /// no response.
    Advise {
        /// The booking's own first choice.
        chosen: Option<DriverId>,
    },
    /// Record that the search ended without a driver. Response: `BookingResolved`.
    Expire,
    /// Remove the posts from the boards, and stop.
    Finish,
    /// Send a `Tick` at this time.
    WakeAt(MonoMs),
}
