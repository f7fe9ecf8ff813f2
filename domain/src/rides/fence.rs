//! What a region may do with the rides that it remembers from before an outage.
//!
//! While a region is down, another one takes its city. Riders book again there, and drivers' phones
//! bring their trips there. When the first region returns, its records still show those riders as
//! waiting. If it acted on them, it would send second cars and charge for no-shows.
//!
//! The same holds for a region that runs, but that phones no longer reach, once an operator has
//! fenced it.
//!
//! So each move of a city to another region has an epoch, which is a fencing token (Kleppmann,
//! *Designing Data-Intensive Applications*, chapter 8). A region's [`Fence`] is the epoch of the
//! last move that it missed. Its rides from before that epoch are *stale*, and [`decide`] says what
//! becomes of each request about them.

use super::booking::{schedule, transfer};
use crate::policy::Policy;
use proto::record::rides::trip::Ended;
use proto::record::{Booking, BookingState, Reason};
use proto::{RegionId, TripId, WallMs};

/// How long the driver of a stale trip must have sent no position, before a trip that has not
/// started and that no other region knows is cancelled, in milliseconds.
pub const ABANDONED_AFTER_MS: u64 = 10 * 60 * 1_000;

/// The wall-clock time of the last takeover of a city that this region missed. A ride is stale if
/// the creation time in its id is earlier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fence(pub WallMs);

impl Fence {
    /// Returns true if a trip began before the fence.
    pub fn covers_trip(self, trip: TripId) -> bool {
        trip.created_at() < self.0
    }

    /// Returns true if a booking was made before the fence. For a booking that was transferred
    /// between regions, the time of the transfer counts.
    pub fn covers_booking(self, booking: &Booking) -> bool {
        booking.id.created_at().max(WallMs(transfer::version(booking))) < self.0
    }
}

/// A ride that this region still has open from before another region took over its city.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StaleRide {
    /// An immediate booking that has no driver. By now, its rider has booked again or given up.
    Search,
    /// An unassigned booking that is scheduled, or was already being transferred. It must move to
    /// the city's new region, which may have served it by now.
    Transfer,
    /// A trip, with what other regions say about it.
    Trip(RemoteStatus),
}

impl StaleRide {
    /// Classifies a booking without a driver. `is_served` is true if this region serves its city.
    ///
    /// Returns `None` for a booking that goes on here as usual. That includes a scheduled booking
    /// whose city this region serves again, because a short outage must not cancel future rides.
    pub fn of_booking(booking: &Booking, fence: Fence, is_served: bool) -> Option<Self> {
        let waits = booking.state == BookingState::Scheduled || booking.state.is_searching();
        if !waits || !fence.covers_booking(booking) {
            None
        } else if transfer::leaving_to(booking).is_some() {
            Some(Self::Transfer)
        } else if booking.schedule.is_some() {
            (!is_served).then_some(Self::Transfer)
        } else {
            Some(Self::Search)
        }
    }
}

/// What other regions say about a trip that is still open here from before an outage. Only regions
/// with an older fence or none are asked, so that two regions never redirect to each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemoteStatus {
    /// The given region has restored the trip from the driver's phone.
    UnderWay(RegionId),
    /// The given region has ended and billed the trip.
    Over(Ended, RegionId),
    /// No other region has the trip. The takeover may have been a false alarm, so the phone may
    /// still use this region.
    Unknown,
    /// A region did not respond, and the others do not have the trip.
    NoResponse,
}

/// What somebody wants to do with a ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Read,
    /// The driver takes a step of their trip, such as its start or a cancellation.
    DriverStep,
    /// The rider, staff or a safety check cancel or change the ride.
    Change,
    /// The cluster searches for a first or a better driver, or gives up the search.
    Dispatch,
    /// A driver who has accepted a pending offer asks for the ride.
    Assign,
}

/// How a region that is back from an outage handles an action on a stale ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Serve the request as usual, but charge no fee for a cancellation, and book no replacement.
    Serve,
    /// Change nothing, and respond with `RETRY`.
    Defer,
    /// Defer the action. The next background scan cancels the booking without a fee.
    Cancel,
    /// End the offer, so that the booking refuses it for good and the driver becomes free.
    EndOffer,
    /// Change nothing, and respond with `WRONG_REGION`. The local copy must stay open: its end
    /// would be reported to the given region, which would then stop the real ride.
    Redirect(RegionId),
    /// End the local copy as the given region has ended the trip, without a second bill.
    Settle(Ended, RegionId),
}

/// Decides about an action on a stale ride.
pub const fn decide(ride: StaleRide, action: Action) -> Verdict {
    use {Action::*, RemoteStatus::*, StaleRide::*};
    match (ride, action) {
        (Search, Dispatch | Assign) => Verdict::Cancel,
        // Serve `Assign` even for a booking that must move to another region. Deferring it would
        // leave the offer pending, and a pending offer blocks the transfer.
        (Search | Transfer, Read | DriverStep | Change) | (Transfer, Assign) => Verdict::Serve,
        (Transfer | Trip(_), Dispatch) => Verdict::Defer,
        (Trip(_), Assign) => Verdict::EndOffer,
        (Trip(UnderWay(region)), _) => Verdict::Redirect(region),
        (Trip(Over(ended, region)), _) => Verdict::Settle(ended, region),
        // A driver whose phone uses this region must be able to finish the trip, even if the other
        // region has failed since.
        (Trip(Unknown), _) | (Trip(NoResponse), Read | DriverStep) => Verdict::Serve,
        (Trip(NoResponse), Change) => Verdict::Defer,
    }
}

/// Returns true if a region that came back from an outage has cancelled this unassigned booking as
/// stale.
pub fn was_cancelled_as_stale(booking: &Booking) -> bool {
    let is_outdated =
        matches!(booking.state, BookingState::Cancelled { reason: Some(Reason::Outdated), .. });
    is_outdated && booking.trip.is_none()
}

/// Returns true if the rider may still be waiting at `at`, because the booking's search would not
/// have timed out yet. Telling them any later that an outage has lost their booking would only
/// confuse them.
pub fn may_still_wait(usual: &Policy, booking: &Booking, at: WallMs) -> bool {
    let policy = schedule::policy_of(usual, booking);
    at.since(booking.opened_at) < u64::from(policy.booking_ttl_ms.max(policy.rider_wait_ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::TripState;
    use proto::record::rides::booking::Schedule;

    const OTHER: RegionId = RegionId::FIRST;

    /// Returns a fence just after the creation of the sample booking.
    fn fence() -> Fence {
        Fence(samples::booking(BookingState::Open).id.created_at().plus_ms(1))
    }

    #[test]
    fn only_waiting_bookings_from_before_the_fence_are_stale() {
        let classify = |booking: &Booking| StaleRide::of_booking(booking, fence(), false);
        let mut booking = samples::booking(BookingState::Open);
        assert_eq!(classify(&booking), Some(StaleRide::Search));
        assert_eq!(classify(&samples::booking(BookingState::Expired)), None);
        assert_eq!(StaleRide::of_booking(&booking, Fence(booking.id.created_at()), false), None);

        transfer::begin(&mut booking, OTHER, 0, WallMs(2));
        booking.transfer.as_mut().unwrap().version = 0;
        assert_eq!(classify(&booking), Some(StaleRide::Transfer), "it was already leaving");
        transfer::adopt(&mut booking);
        assert_eq!(classify(&booking), Some(StaleRide::Search), "it came before the fence");
        booking.transfer.as_mut().unwrap().version = fence().0.0;
        assert_eq!(classify(&booking), None, "it came after the fence");
    }

    #[test]
    fn a_scheduled_booking_is_transferred_only_if_another_region_serves_its_city() {
        let schedule = Some(Schedule { pickup_at: WallMs(9), due_at: Some(WallMs(8)) });
        let booking = Booking { schedule, ..samples::booking(BookingState::Scheduled) };
        assert_eq!(StaleRide::of_booking(&booking, fence(), false), Some(StaleRide::Transfer));
        assert_eq!(StaleRide::of_booking(&booking, fence(), true), None);
    }

    #[test]
    fn each_action_on_a_stale_ride_gets_the_expected_verdict() {
        use Verdict::{Cancel, Defer, EndOffer, Serve};
        let ended = Ended::without_bill(TripId::from_raw(5), TripState::Completed);
        let (redirect, settle) = (Verdict::Redirect(OTHER), Verdict::Settle(ended, OTHER));
        let actions =
            [Action::Read, Action::DriverStep, Action::Change, Action::Dispatch, Action::Assign];
        let trip = StaleRide::Trip;
        for (ride, verdicts) in [
            (StaleRide::Search, [Serve, Serve, Serve, Cancel, Cancel]),
            (StaleRide::Transfer, [Serve, Serve, Serve, Defer, Serve]),
            (trip(RemoteStatus::UnderWay(OTHER)), [redirect, redirect, redirect, Defer, EndOffer]),
            (trip(RemoteStatus::Over(ended, OTHER)), [settle, settle, settle, Defer, EndOffer]),
            (trip(RemoteStatus::Unknown), [Serve, Serve, Serve, Defer, EndOffer]),
            (trip(RemoteStatus::NoResponse), [Serve, Serve, Defer, Defer, EndOffer]),
        ] {
            assert_eq!(actions.map(|action| decide(ride, action)), verdicts, "{ride:?}");
        }
    }

    #[test]
    fn a_rider_may_wait_as_long_as_the_search_would_have_lasted() {
        let (policy, booking) = (Policy::default(), samples::booking(BookingState::Open));
        let ends_at = booking.opened_at.plus_ms(policy.rider_wait_ms.into());
        assert!(may_still_wait(&policy, &booking, WallMs(ends_at.0 - 1)));
        assert!(!may_still_wait(&policy, &booking, ends_at));
    }
}
