//! A driver: their details, whether they work, and the jobs that they are committed to.

use super::booking::Offer;
use super::itinerary::{Action, Itinerary};
use super::trip::DriverCard;
use crate::ids::{DriverId, OfferId, PaymentId, TripId};
use crate::record::payments::{AdjustmentKind, Hold};
use crate::record::people::party::{Ban, Profile, Rating};
use crate::record::people::vehicle::{Capabilities, Vehicle};
use crate::record::pricing::fare::Currency;
use crate::record::{CityId, VehicleType};
use crate::units::{Point, WallMs};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// How many finished offers a driver's record stores. A message about an older offer can block the
/// driver for one offer time at most.
pub const OUTCOMES_MAX: usize = 32;

/// Whether the driver is on duty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Duty {
    Offline,
    Online,
}

/// A booking that a driver is offered or serves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    pub offer: Offer,
    /// The driver's trip that must end before this job can begin.
    pub after: Option<TripId>,
    pub state: JobState,
}

/// How far a driver is committed to a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobState {
    /// The driver has an offer to answer. A timer can end the job.
    Offered,
    /// The driver accepted. Only the booking's response or the end of the trip ends the job; no
    /// timer does.
    Accepted {
        /// The idempotency key of the accept request, hashed.
        key: Option<u64>,
        /// The trip. `None` until the booking has confirmed it.
        trip: Option<TripId>,
    },
}

impl Job {
    /// Returns true if the driver has not answered the offer.
    pub const fn is_offered(&self) -> bool {
        matches!(self.state, JobState::Offered)
    }

    /// Returns the trip, once the booking has confirmed the driver.
    pub const fn trip(&self) -> Option<TripId> {
        match self.state {
            JobState::Offered => None,
            JobState::Accepted { trip, .. } => trip,
        }
    }
}

/// How an offer ended for the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OfferEnd {
    /// The offer's time ran out.
    Expired,
    /// The driver declined, or went off duty.
    Declined,
    /// The booking was filled by another driver or cancelled.
    Taken,
    /// The trip that came from the offer has ended.
    Done,
}

/// A driver as stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Driver {
    /// The driver's id. If there is an `external_id`, it is the hash of that.
    pub id: DriverId,
    /// The operator's own key for this person, unique in the cluster.
    pub external_id: Option<String>,
    /// The name that riders see. Several drivers may have the same.
    pub name: String,
    /// The city in which the driver works.
    pub city: CityId,
    pub vehicle: Vehicle,
    /// The verification of identity and vehicle. Without one in force, the driver cannot work.
    pub kyc: Option<Kyc>,
    pub duty: Duty,
    /// The offers and trips that the driver is committed to, at most
    /// [`JOBS_MAX`](super::itinerary::JOBS_MAX). At most one has no trip.
    pub jobs: Vec<Job>,
    /// The pickup and the drop-off of each job, in the planned order. A stop stays here after it
    /// was served, because only its trip knows that. The order is advice: a driver may take another
    /// one.
    pub order: Vec<(OfferId, Action)>,
    /// The last offers that ended, oldest first, at most [`OUTCOMES_MAX`].
    pub outcomes: VecDeque<(OfferId, OfferEnd)>,
    /// Increases with every change of the driver's availability, so that a late message can't undo
    /// a newer one.
    pub version: u64,
    /// The driver's phone number and code.
    pub profile: Profile,
    /// A temporary ban from accepting rides.
    pub ban: Option<Ban>,
    /// The trips of the last day on which the driver completed any.
    pub driven: DailyTrips,
    /// How many offers the driver has ever declined or let expire.
    pub refused: u32,
    /// When the driver began to wait for a ride: they came on duty, ended a ride, or declined an
    /// offer or let it expire. The latest of these counts. Valid only while the driver is on duty
    /// and has no ride.
    pub idle_since: WallMs,
    /// True if the driver has let an offer expire, and has not answered one, ended a ride or gone
    /// online since.
    pub has_missed_offer: bool,
    /// The ratings by riders.
    pub rating: Rating,
    /// The trips that were rated last, oldest first, at most [`OUTCOMES_MAX`]. A rating that
    /// arrives again is found here.
    pub rated: VecDeque<TripId>,
    /// Refused offers, expired offers and cancelled trips that have not been made up for by
    /// completed trips.
    pub strikes: u8,
    /// What the driver can be paid out, by currency, in minor units. Below 0, the driver owes it.
    pub balances: BTreeMap<Currency, i64>,
    /// Earnings that are not in `balances` yet, oldest first. With
    /// [`HOLDS_MAX`](crate::record::payments::HOLDS_MAX) of them, the driver is banned.
    pub holds: Vec<Hold>,
    /// The last trips whose late tips were credited, so that a redelivered tip is recognised.
    pub tipped: VecDeque<TripId>,
    /// How many adjustments staff have made.
    pub adjustments: u32,
    /// The last raises, late cash and reversals, for the same reason as `tipped`.
    /// Needs feature level 4.
    pub posted: Option<VecDeque<(PaymentId, AdjustmentKind)>>,
    /// The numbers of earlier licences, each with the time at which it was replaced, oldest first.
    /// No ride stores one, so that an erasure removes them all. Needs feature level 4.
    pub former_licences: Option<Vec<(WallMs, String)>>,
}

/// How many trips a driver completed on one day.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DailyTrips {
    /// In days since 1970 (UTC).
    pub day: u32,
    pub trips: u32,
}

/// The verification of a driver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kyc {
    /// When it ends.
    pub until: WallMs,
    /// The gateway or operator that verified the driver.
    pub by: String,
}

impl Kyc {
    /// How long a verification without an end is valid: ten years, in milliseconds.
    pub const DEFAULT_VALIDITY_MS: u64 = 10 * 365 * 24 * 60 * 60 * 1_000;
}

/// Whether a driver can be matched.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum DriverStatus {
    /// Off duty.
    Offline,
    /// On duty and free.
    Free,
    /// The driver has an offer to answer, and no other job.
    Offered,
    /// The driver accepted an offer or is on a trip.
    Accepted,
}

/// Where a driver with a ride is going.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum NextStop {
    /// To the rider. Also while this is unknown, just after the partition has a new leader.
    Pickup(Point),
    /// To the place where the rider on board gets out.
    Dropoff {
        at: Point,
        /// True if the driver may be offered a next ride near the place. They may not while the
        /// ride is paused or if they have further stops.
        counts: bool,
    },
    /// The rider is aboard, and has named no destination.
    Unknown,
}

impl NextStop {
    pub const fn point(self) -> Option<Point> {
        match self {
            Self::Pickup(at) | Self::Dropoff { at, .. } => Some(at),
            Self::Unknown => None,
        }
    }
}

/// What the cell index needs of a driver besides their position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DriverAvailability {
    pub driver: DriverId,
    /// Whether the driver can be matched.
    pub status: DriverStatus,
    /// The city in which the driver works.
    pub city: CityId,
    pub kind: VehicleType,
    /// The capabilities of vehicle and driver.
    pub capabilities: Capabilities,
    /// The seats of the empty car. The room beside other riders is in `itinerary`.
    pub seats: u8,
    /// The empty car's room for goods, in boxes.
    pub boxes: u8,
    /// The version of the driver's record that these values come from. The highest wins.
    pub version: u64,
    /// [`Driver::acceptance_bp`] in whole percent; 100 if the driver has answered no offer yet.
    pub accepts_pct: u8,
    /// [`Rating::gap`] of the driver.
    pub rating_gap: u8,
    pub idle_since: WallMs,
    pub has_missed_offer: bool,
    /// Where the driver is going. `None` if they have no ride. The driver's record does not say
    /// who is on board, so this changes without a new version.
    pub next_stop: Option<NextStop>,
    /// The remaining stops, if the car can take a further shared ride or delivery. They too change
    /// without a new version.
    pub itinerary: Option<Box<Itinerary>>,
    /// When the driver was last advised where to wait. This too changes without a new version.
    pub advised_at: Option<WallMs>,
}

impl DriverAvailability {
    /// Returns since when a free driver has waited without advice.
    pub fn rests_since(&self) -> WallMs {
        self.advised_at.map_or(self.idle_since, |at| at.max(self.idle_since))
    }

    /// Returns where the driver becomes free, if they may be offered a next ride there.
    pub const fn ends(&self) -> Option<Point> {
        match self.next_stop {
            Some(NextStop::Dropoff { at, counts: true }) => Some(at),
            Some(
                NextStop::Dropoff { counts: false, .. } | NextStop::Pickup(_) | NextStop::Unknown,
            )
            | None => None,
        }
    }
}

impl Driver {
    /// Returns whether the driver can be matched.
    pub fn status(&self) -> DriverStatus {
        match self.duty {
            _ if self.accepted().next().is_some() => DriverStatus::Accepted,
            _ if !self.jobs.is_empty() => DriverStatus::Offered,
            Duty::Online => DriverStatus::Free,
            Duty::Offline => DriverStatus::Offline,
        }
    }

    /// Returns the driver's availability according to the record, which does not know the progress
    /// of trips.
    pub fn availability(&self) -> DriverAvailability {
        let next_stop = self.accepted().next().map(|job| NextStop::Pickup(job.offer.pickup));
        DriverAvailability {
            driver: self.id,
            status: self.status(),
            city: self.city,
            kind: self.vehicle.kind,
            capabilities: self.vehicle.capabilities,
            seats: self.vehicle.seats,
            boxes: self.vehicle.boxes,
            version: self.version,
            accepts_pct: self
                .acceptance_bp()
                .and_then(|bp| u8::try_from(bp / 100).ok())
                .unwrap_or(100),
            rating_gap: self.rating.gap(),
            idle_since: self.idle_since,
            has_missed_offer: self.has_missed_offer,
            next_stop,
            itinerary: None,
            advised_at: None,
        }
    }
    /// Returns the share of recent offers that the driver accepted, in basis points. It covers the
    /// last [`OUTCOMES_MAX`] offers. Offers that were filled or cancelled before the driver
    /// answered do not count. `None` if no offer counts.
    pub fn acceptance_bp(&self) -> Option<u32> {
        let count =
            |wanted: OfferEnd| self.outcomes.iter().filter(|(_, end)| *end == wanted).count();
        let accepted = count(OfferEnd::Done) + self.accepted().count();
        let offered = accepted + count(OfferEnd::Declined) + count(OfferEnd::Expired);
        u32::try_from((accepted * 10_000).checked_div(offered)?).ok()
    }
    /// Returns what the rider sees of the driver.
    pub fn card(&self) -> DriverCard {
        let Self { name, profile, vehicle, .. } = self;
        let name = name.clone();
        let phone = profile.phone.clone();
        DriverCard { name, phone, vehicle: vehicle.clone(), rating: self.rating }
    }
    /// Returns the jobs that the driver has accepted.
    pub fn accepted(&self) -> impl Iterator<Item = &Job> {
        self.jobs.iter().filter(|job| !job.is_offered())
    }

    /// Returns the offer that waits for the driver's answer.
    pub fn offered(&self) -> Option<&Offer> {
        self.jobs.iter().find(|job| job.is_offered()).map(|job| &job.offer)
    }

    pub fn trips(&self) -> impl Iterator<Item = TripId> {
        self.jobs.iter().filter_map(Job::trip)
    }
    /// Returns the job that came from this offer.
    pub fn job(&self, offer: OfferId) -> Option<&Job> {
        self.jobs.iter().find(|job| job.offer.id == offer)
    }
    /// Returns true if a job follows a trip that is still one of the driver's jobs.
    pub fn is_next(&self, job: &Job) -> bool {
        job.after.is_some_and(|after| self.trips().any(|trip| trip == after))
    }
}
