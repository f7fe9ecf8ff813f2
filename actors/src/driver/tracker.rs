//! The availability of drivers: their records combined with soft state, and published to their
//! cells.
//!
//! It includes the progress of their trips. So a booking can become the next ride of a driver,
//! shared rides can join the remaining stops, and the live map shows where the car is going.
//!
//! The driver's record does not contain this. The trip's actor sends it to the driver's partition
//! after each step that changes it, until there is a response. A leader without this information
//! queries the trip until the trip has responded once. All of it is soft state: while it is
//! missing, no booking follows the driver's ride or joins it.
//!
//! A plain ride costs one message to the partition and one to the cell. Each pause and its end cost
//! the same. Nothing is sent while a ride goes on.
//!
//! The remaining driving time is not sent. Each search estimates it from the driver's last ping.

use super::presence::{Conflict, DriverPresence};
use crate::ITEMS_PER_REQUEST_MAX;
use crate::env::Env;
use crate::infra::Infra;
use crate::peers::Peers;
use crate::store::{Store, read_applied};
use crate::supply::replicas::Topology;
use domain::rides::itinerary;
use domain::rides::trip::late_ride;
use proto::code::{Code, Refusal};
use proto::record::rides::driver::DriverAvailability;
use proto::record::{Booking, Driver, Key, Offer, OfferState, Trip};
use proto::rpc::{AvailabilityReply, GetAvailability, GetTrip, Moved, SetProgress};
use proto::{DriverId, NodeId, WallMs};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Maximum number of trips that are queried at once. After a takeover, the leader must query for
/// every driver of the partition. A driver beyond the limit is queried for when their cell requests
/// their availability again.
const PROGRESS_QUERIES_MAX: usize = 64;

pub(crate) fn progress_report(trip: &Trip, now: WallMs) -> SetProgress {
    let late_ride_ms = late_ride::busy_for_ms(trip, now);
    SetProgress { driver: trip.driver, offer: trip.offer, progress: trip.progress(), late_ride_ms }
}

/// A driver's availability, as this node's replica has it.
pub(crate) enum LocalAvailability {
    /// This node leads the partition.
    Authoritative(DriverAvailability),
    /// This node does not lead, so the value may be stale.
    Stale(DriverAvailability),
    /// This node leads, and the driver is not registered.
    Unregistered,
}

/// Tracks the drivers of the partitions that this node leads, also those without an actor.
pub(crate) struct DriverTracker {
    pub(crate) presence: DriverPresence,
    query_permits: Arc<Semaphore>,
    pub(super) env: Arc<Env>,
    pub(super) store: Arc<Store>,
    pub(super) peers: Arc<Peers>,
    topology: Arc<Topology>,
}

impl DriverTracker {
    pub(super) fn new(infra: &Infra, topology: &Arc<Topology>) -> Arc<Self> {
        Arc::new(Self {
            presence: DriverPresence::default(),
            query_permits: Arc::new(Semaphore::new(PROGRESS_QUERIES_MAX)),
            env: infra.env.clone(),
            store: infra.store.clone(),
            peers: infra.peers.clone(),
            topology: topology.clone(),
        })
    }

    /// Sends a driver's availability to the cell that last saw them. If it is lost, the cell
    /// requests it again.
    pub(super) fn publish(&self, driver: &Driver) {
        if let Some(ring_key) = self.presence.ring_key(driver.id) {
            self.topology.publish_availability(ring_key, self.availability_of(driver));
        }
    }

    /// Returns a driver's availability, as this node's replica has applied it, or `None` if it has
    /// no replica. The value may be older than what was acknowledged, even if this node has not yet
    /// received that it lost the lead. Receivers compare its version.
    pub(crate) fn local_availability(self: &Arc<Self>, id: DriverId) -> Option<LocalAvailability> {
        let partitions = &self.store.partitions;
        let leads = partitions.leader(id.slot()) == Some(self.env.node);
        let Some(driver) = read_applied::<Driver>(partitions, Key::Driver(id)).ok()? else {
            return leads.then_some(LocalAvailability::Unregistered);
        };
        if !leads {
            return Some(LocalAvailability::Stale(driver.availability()));
        }
        self.fetch_progress(&driver);
        Some(LocalAvailability::Authoritative(self.availability_of(&driver)))
    }

    /// Stores where drivers were seen, sends a message to cells with old positions, and returns the
    /// drivers' availability.
    pub(crate) fn availabilities(
        self: &Arc<Self>,
        request: GetAvailability,
    ) -> Result<AvailabilityReply, Refusal> {
        if request.seen.len() > ITEMS_PER_REQUEST_MAX {
            return Err(Code::TooLarge.into());
        }
        let view = self.peers.membership.view();
        let mut response = AvailabilityReply::default();
        let mut by_node: BTreeMap<NodeId, (Vec<_>, Vec<_>)> = BTreeMap::new();
        let now = self.env.clock.mono();
        for (ring_key, sighting) in request.seen {
            let driver = sighting.driver;
            let availability = match self.local_availability(driver) {
                Some(LocalAvailability::Authoritative(availability)) => availability,
                Some(LocalAvailability::Unregistered) => {
                    response.unregistered.push(driver);
                    continue;
                }
                Some(LocalAvailability::Stale(availability)) => {
                    response.heard.push(availability);
                    continue; // only the leader stores where drivers are
                }
                None => continue,
            };
            let conflict = self.presence.record_sighting(ring_key, sighting, now);
            // Without an availability, no search finds the driver at a fix that does not count.
            if !matches!(conflict, Some(Conflict::Stays(_))) {
                response.availabilities.push(availability);
            }
            let (left, at) = match conflict {
                None => continue,
                Some(Conflict::Left(left, at)) => (left, at),
                Some(Conflict::Stays(kept)) => {
                    for node in self.topology.replicas_of(&view, kept) {
                        let (_, stayed) = by_node.entry(node).or_default();
                        stayed.push((kept, sighting));
                    }
                    (ring_key, sighting.at)
                }
            };
            for node in self.topology.replicas_of(&view, left) {
                let (moved, _) = by_node.entry(node).or_default();
                moved.push((left, driver, at));
            }
        }
        for (node, (moved, stayed)) in by_node {
            // If the message is lost, the old entry expires after the freshness window.
            self.peers.send_one_way(Moved { node, moved, stayed });
        }
        Ok(response)
    }

    /// Returns a driver's availability, including where they are going.
    pub(crate) fn availability_of(&self, driver: &Driver) -> DriverAvailability {
        let presence = &self.presence;
        DriverAvailability {
            advised_at: presence.advised_at(driver.id),
            ..itinerary::availability(driver, |offer| presence.progress(driver.id, offer))
        }
    }

    /// Stores the progress of a trip. If that is new, sends the driver's availability to the cell
    /// that last saw them.
    pub(crate) fn update_progress(&self, request: SetProgress) {
        let presence = &self.presence;
        let Some(driver) = self.store.applied_as_leader::<Driver>(Key::Driver(request.driver))
        else {
            return;
        };
        if let Some(busy_ms) = request.late_ride_ms {
            let until = self.env.clock.mono().plus_ms(busy_ms);
            presence.set_late_ride(driver.id, request.offer, until);
        }
        let is_job = |offer| driver.job(offer).is_some();
        if presence.set_progress(driver.id, request.offer, request.progress, is_job) {
            self.publish(&driver);
        }
    }

    /// Stores the progress of a trip that the driver has just got, so that the trip need not be
    /// asked.
    pub(super) fn track_new_trip(&self, driver: &Driver, trip: &Trip) {
        let is_job = |offer| driver.job(offer).is_some();
        self.presence.set_progress(trip.driver, trip.offer, trip.progress(), is_job);
    }

    /// Queries a driver's trips for their progress, unless this node has the response or is
    /// querying. If a trip does not respond, the next call retries.
    pub(crate) fn fetch_progress(self: &Arc<Self>, driver: &Driver) {
        for job in &driver.jobs {
            let Some(trip) = job.trip() else { continue };
            let Ok(permit) = Arc::clone(&self.query_permits).try_acquire_owned() else {
                return;
            };
            let this = Arc::clone(self);
            let driver = driver.id;
            let offer = job.offer.id;
            if !self.presence.expect_progress(driver, offer) {
                continue;
            }
            self.env.spawn("fetch trip progress", async move {
                let read = this.peers.request(GetTrip { trip });
                if let Ok(trip) = read.await {
                    this.update_progress(progress_report(&trip, this.env.clock.wall()));
                }
                this.presence.forget_pending(driver, offer);
                drop(permit);
            });
        }
    }

    /// Returns the ring key of the cell that last saw each driver.
    pub(crate) fn cells_of(&self, drivers: &[DriverId]) -> Result<Vec<Option<u64>>, Refusal> {
        if drivers.len() > ITEMS_PER_REQUEST_MAX {
            return Err(Code::TooLarge.into());
        }
        Ok(drivers.iter().map(|driver| self.presence.ring_key(*driver)).collect())
    }

    /// Replaces the time limit of an open offer by the time left, for another node. That node can't
    /// calculate it, because its clock may differ.
    ///
    /// Until the driver's actor has started the timer, the offer keeps its whole time limit.
    pub(crate) fn set_time_left(&self, offer: &mut Offer) {
        let now = self.env.clock.mono();
        if let Some(left_ms) = self.presence.left_ms(offer.driver, offer.id, now) {
            offer.ttl_ms = u32::try_from(left_ms).unwrap_or(u32::MAX);
        }
    }

    /// Returns a driver's record for another node, with the time left of open offers.
    pub(crate) fn with_times_left(&self, mut driver: Driver) -> Driver {
        for job in driver.jobs.iter_mut().filter(|job| job.is_offered()) {
            self.set_time_left(&mut job.offer);
        }
        driver
    }

    /// Returns when the cluster had both the booking and the driver of an offer. From then on, the
    /// time until the phone has the offer is the cluster's own.
    ///
    /// Returns `None` if people took a part of that time: an operator who chose the driver, or
    /// another driver who did not accept. Also returns `None` if this node has no replica of the
    /// booking. That happens with more than three nodes, and the other offers are still a fair
    /// sample.
    pub(super) fn matchable_since(&self, offer: &Offer, free_since: WallMs) -> Option<WallMs> {
        let booking: Booking = self.store.read_local(Key::Booking(offer.booking))?;
        let pending = |(known, state): &(Offer, OfferState)| {
            known.id == offer.id || *state == OfferState::Pending
        };
        let is_first = offer.rank.is_some() && booking.offers.iter().all(pending);
        is_first.then(|| booking.opened_at.max(free_since))
    }

    /// Returns true if the driver is on the last leg of their only job, and so may be offered a
    /// next ride.
    pub(crate) fn has_rider_aboard(&self, driver: &Driver) -> bool {
        self.availability_of(driver).ends().is_some()
    }
}
