//! Applies the rules of [`fence`] in a region that has missed a move of its city.
//!
//! Commands are checked just before they are proposed, because timers and SMS cause commands too.
//! Reads are checked by the id in their path, and `transfers` cancels the stale searches. A ride
//! whose id is newer than all fences costs one comparison, and no call.

use super::RegionService;
use super::sealed::TripResult;
use crate::documents::regions::{RegionTable, wrong_region};
use actors::deps::Fencing;
use domain::rides::booking;
use domain::rides::fence::{self, Action, Fence, RemoteStatus, StaleRide, Verdict};
use domain::seeded_bugs::SeededBug;
use futures_util::future::BoxFuture;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, OfferEndCause, TripStep};
use proto::record::{Booking, BookingState, CityId, Initiator, Reason, TripState};
use proto::rpc::{CancelBooking, GetBooking, GetTrip, SettleTrip};
use proto::{BookingId, DriverId, RegionId, TripId, WallMs};

/// How long a replaced region must have a partition without a leader before its nodes stand down,
/// in milliseconds. An election takes a second or two.
const STAND_DOWN_AFTER_MS: u64 = 10_000;

/// The ride that a request is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RideId {
    Booking(BookingId),
    Trip(TripId),
}

impl RideId {
    pub fn in_path(path: &str) -> Option<Self> {
        let parse =
            |part: &str| part.parse().map(Self::Booking).or(part.parse().map(Self::Trip)).ok();
        path.split('/').find_map(parse)
    }

    const fn created_at(self) -> WallMs {
        match self {
            Self::Booking(id) => id.created_at(),
            Self::Trip(id) => id.created_at(),
        }
    }
}

/// Returns what a command does to which ride. `None` for commands that always pass, such as
/// `Restore`, `Settle`, and those about payments.
#[expect(clippy::wildcard_enum_match_arm, reason = "no other command decides about a ride")]
fn action_of(command: &Command) -> Option<(RideId, Action)> {
    use RideId::{Booking, Trip};
    Some(match command {
        Command::StepTrip { trip, step: TripStep::Replace | TripStep::AnotherCar, .. }
        | Command::NotePickup { trip, .. } => (Trip(*trip), Action::Dispatch),
        Command::StepTrip { trip, by: Initiator::Driver, .. } => (Trip(*trip), Action::DriverStep),
        Command::StepTrip { trip, .. } | Command::AskRider { trip, .. } => {
            (Trip(*trip), Action::Change)
        }
        Command::CancelBooking { booking, .. }
        | Command::ChangeBooking { booking, .. }
        | Command::ReplaceBooking { booking, .. } => (Booking(*booking), Action::Change),
        Command::OpenBooking { booking, .. }
        | Command::ExpireBooking { booking, .. }
        | Command::SearchAgain { booking, .. } => (Booking(*booking), Action::Dispatch),
        Command::OfferStart { offer, .. } | Command::Reassign { offer, .. } => {
            (Booking(offer.booking), Action::Dispatch)
        }
        Command::Assign { booking, .. } => (Booking(*booking), Action::Assign),
        _ => return None,
    })
}

/// Takes the fee, the strike and the replacement booking out of the cancellation of a stale trip.
/// The outage is neither the rider's fault nor the driver's, so the system cancels in their place.
fn remove_consequences(command: &mut Command, booking: &Booking) {
    let BookingState::Assigned { driver: own_driver, .. } = booking.state else { return };
    let outdated = Some(Reason::Outdated);
    if let Command::CancelBooking { by: by @ Initiator::Rider, reason, .. } = command {
        (*by, *reason) = (Initiator::System, outdated);
    } else if let Command::StepTrip { step, by, driver, rider, rebook, .. } = command {
        *rebook = None;
        let is_by_own_party = *rider == Some(booking.rider) || *driver == Some(own_driver);
        if is_by_own_party && matches!(step, TripStep::Cancel { .. })
            || *step == TripStep::NoShow && *driver == Some(own_driver)
        {
            (*by, *step) = (Initiator::System, TripStep::Cancel { reason: outdated });
        }
    }
}

fn deferred() -> Refusal {
    let detail = "this ride is from before an outage, and another region may have it; nothing was \
                  changed; try again. If that region stays down, an operator must take the city again";
    Refusal::new(Code::Retry, detail)
}

impl Fencing for RegionService {
    fn check<'a>(&'a self, command: &'a mut Command) -> Option<BoxFuture<'a, Result<(), Refusal>>> {
        let (id, action) = action_of(command).filter(|(id, _)| self.may_be_stale(*id))?;
        Some(Box::pin(self.check_command(command, id, action)))
    }
}

impl RegionService {
    /// Returns the fence of this region for a city.
    ///
    /// A fence in the future has no effect. It comes from a clock that was ahead, and would make
    /// every new booking stale.
    pub(super) fn own_fence(&self, table: &RegionTable, city: CityId) -> Option<Fence> {
        let is_ignored = self.seeded_bugs.has(SeededBug::FenceIgnored);
        table.fence(self.region, city).filter(|fence| !is_ignored && fence.0 <= self.clock.wall())
    }

    fn may_be_stale(&self, id: RideId) -> bool {
        self.store.table().newest_fence(self.region).is_some_and(|fence| id.created_at() < fence.0)
    }

    async fn check_command(
        &self,
        command: &mut Command,
        id: RideId,
        action: Action,
    ) -> Result<(), Refusal> {
        let Some(booking) = self.current_booking(id).await? else { return Ok(()) };
        let offer = if let Command::Assign { offer, .. } = command { Some(*offer) } else { None };
        if offer.is_some_and(|id| booking::pending(&booking).all(|pending| pending.id != id)) {
            return Ok(()); // The booking has decided before, and the driver must learn how.
        }
        // A booking that cannot leave expires as usual, so that its rider hears of it.
        let may_expire =
            matches!(command, Command::OpenBooking { .. } | Command::ExpireBooking { .. });
        if may_expire && self.stuck_bookings.lock().contains(&booking.id) {
            return Ok(());
        }
        let Some(ride) = self.stale_ride(&booking, action).await else { return Ok(()) };
        if matches!(ride, StaleRide::Trip(_)) {
            remove_consequences(command, &booking);
        }
        match fence::decide(ride, action) {
            Verdict::Serve => Ok(()),
            // The driver who has accepted would stay reserved for as long as the trip is stale.
            Verdict::Defer if matches!(command, Command::Reassign { .. }) => {
                Err(Code::OfferExpired.into())
            }
            Verdict::Defer | Verdict::Cancel => Err(deferred()),
            Verdict::EndOffer => {
                let offer = offer.ok_or_else(deferred)?;
                let fate = OfferEndCause::Expired;
                self.submit(Command::OfferEnd { booking: booking.id, offer, fate }).await
            }
            Verdict::Redirect(region) => Err(redirect(region)),
            // The command then finds a trip that is over.
            Verdict::Settle(ended, region) => self.settle(SettleTrip { ended, region }).await,
        }
    }

    /// Refuses to show the stale copy of a trip that has gone on in another region.
    ///
    /// # Errors
    /// `WRONG_REGION` while the trip is under way there. `RETRY` if it has ended there: the copy
    /// is settled now, and the next read shows that.
    pub async fn check_read(&self, id: RideId) -> Result<(), Refusal> {
        if !self.may_be_stale(id) {
            return Ok(());
        }
        let Some(booking) = self.current_booking(id).await? else { return Ok(()) };
        let Some(ride) = self.stale_ride(&booking, Action::Read).await else { return Ok(()) };
        match fence::decide(ride, Action::Read) {
            Verdict::Serve | Verdict::Defer | Verdict::Cancel | Verdict::EndOffer => Ok(()),
            Verdict::Redirect(region) => Err(redirect(region)),
            Verdict::Settle(ended, region) => {
                self.settle(SettleTrip { ended, region }).await?;
                Err(Refusal::new(
                    Code::Retry,
                    "this trip has ended in another region; read it again",
                ))
            }
        }
    }

    /// Returns true if a trip is under way here from before an outage. Its cancellation is free.
    pub async fn is_stale(&self, trip: TripId) -> Result<bool, Refusal> {
        let id = RideId::Trip(trip);
        if !self.may_be_stale(id) {
            return Ok(false);
        }
        let Some(booking) = self.current_booking(id).await? else { return Ok(false) };
        let fence = self.own_fence(&self.store.table(), booking.requirements.city);
        Ok(fence.is_some_and(|fence| fence.covers_trip(trip)))
    }

    /// Returns the booking of a ride. `None` if the ride is unknown, or is a trip that is over.
    async fn current_booking(&self, id: RideId) -> Result<Option<Booking>, Refusal> {
        let read = async {
            let booking = match id {
                RideId::Booking(booking) => booking,
                RideId::Trip(trip) => {
                    let trip = self.router.send(GetTrip { trip }, self.context()).await.result?;
                    if trip.state.is_over() {
                        return Ok(None);
                    }
                    trip.booking
                }
            };
            self.router.send(GetBooking { booking }, self.context()).await.result.map(Some)
        };
        read.await.or_else(|refusal| {
            let is_unknown = matches!(refusal.code, Code::BookingNotFound | Code::TripNotFound);
            if is_unknown { Ok(None) } else { Err(refusal) }
        })
    }

    /// Classifies a ride. For a stale trip, that takes a call to the other regions. The answer is
    /// not cached, because the driver's phone may bring the trip there at any time.
    async fn stale_ride(&self, booking: &Booking, action: Action) -> Option<StaleRide> {
        let table = self.store.table();
        let BookingState::Assigned { trip, driver, .. } = booking.state else {
            return self.stale_booking(&table, booking);
        };
        let city = booking.requirements.city;
        self.own_fence(&table, city).filter(|fence| fence.covers_trip(trip))?;
        Some(StaleRide::Trip(match action {
            // No answer would let a stale trip get another driver.
            Action::Dispatch | Action::Assign => RemoteStatus::NoResponse,
            Action::Read | Action::DriverStep | Action::Change => {
                self.locate_trip(&table, city, driver, trip).await
            }
        }))
    }

    /// Classifies a booking without a driver.
    pub(super) fn stale_booking(
        &self,
        table: &RegionTable,
        booking: &Booking,
    ) -> Option<StaleRide> {
        let city = booking.requirements.city;
        let is_served = table.other_serving_region(self.region, city).is_none();
        StaleRide::of_booking(booking, self.own_fence(table, city)?, is_served)
    }

    /// Asks the regions that outrank this one about a trip. So no two regions refer to each other.
    pub(super) async fn locate_trip(
        &self,
        table: &RegionTable,
        city: CityId,
        driver: DriverId,
        trip: TripId,
    ) -> RemoteStatus {
        let mut regions = table.fallback_regions(self.region, city);
        regions.retain(|other| table.outranks(*other, self.region, city));
        let results = self.results_in(&regions, driver, trip).await;
        let found = results.iter().find_map(|(other, result)| match *result {
            TripResult::Over { ended, region } => Some(RemoteStatus::Over(ended, region)),
            TripResult::UnderWay => Some(RemoteStatus::UnderWay(*other)),
            TripResult::Restored
            | TripResult::Refused(_)
            | TripResult::Unreadable
            | TripResult::Unknown => None,
        });
        let denials = results.iter().filter(|(_, result)| *result == TripResult::Unknown).count();
        let not_found =
            if denials == regions.len() { RemoteStatus::Unknown } else { RemoteStatus::NoResponse };
        found.unwrap_or(not_found)
    }

    /// Ends a trip as another region has ended it.
    pub(super) async fn settle(&self, request: SettleTrip) -> Result<(), Refusal> {
        let trip = request.ended.trip;
        self.router.send(request, self.context()).await.result?;
        tracing::info!(%trip, "closed trip that ended in another region");
        Ok(())
    }

    /// Returns true if a fenced region has cancelled its stale copy of a trip whose rider is aboard
    /// here. A region does that if it returns while its link is cut, and so misses its fence.
    pub(super) async fn is_stale_cancellation(
        &self,
        from: RegionId,
        request: &SettleTrip,
    ) -> Result<bool, Refusal> {
        let table = self.store.table();
        let trip = request.ended.trip;
        let may_be_stale = table.newest_fence(from).is_some_and(|fence| fence.covers_trip(trip));
        if request.ended.state != TripState::Cancelled || !may_be_stale {
            return Ok(false);
        }
        let own = self.router.send(GetTrip { trip }, self.context()).await.result?;
        let read = GetBooking { booking: own.booking };
        let city = self.router.send(read, self.context()).await.result?.requirements.city;
        Ok(matches!(own.state, TripState::InProgress | TripState::Paused)
            && table.may_take_trip(self.region, from, city, trip, self.clock.wall()))
    }

    /// Cancels a stale search. After a failure, the next scan finds it again.
    pub(super) async fn cancel_stale_search(&self, booking: BookingId) {
        let reason = Some(Reason::Outdated);
        let cancel = CancelBooking {
            booking,
            rider: None,
            reason,
            staff: None,
            idempotency: None,
            max_fee_minor: None,
        };
        if self.router.send(cancel, self.context()).await.result.is_ok() {
            tracing::info!(%booking, "cancelled a search from before this region was replaced");
        }
    }

    /// Refuses while this node *stands down*: another region has replaced this one, and a partition
    /// has no majority. Such a node cannot read a driver's record to see where they belong, and its
    /// `RETRY` would keep apps from leaving.
    pub fn check_not_standing_down(&self) -> Result<(), Refusal> {
        let Some(region) = self.store.table().successor(self.region) else { return Ok(()) };
        if self.ledger.progress().iter().all(|it| it.leaderless_ms < STAND_DOWN_AFTER_MS) {
            return Ok(());
        }
        let detail = format!("region {region} has replaced this one; nothing was changed here");
        Err(wrong_region(region, detail))
    }
}

fn redirect(region: RegionId) -> Refusal {
    wrong_region(region, format!("this ride goes on in region {region}; nothing was changed here"))
}
