//! Copies of the rides for later in other regions. No phone has such a ride, so only a copy lets it
//! go on when its region is lost.
//!
//! The sender moves a rider to the end of its change feed whenever one of their rides for later
//! changes, and the feed sends all of that rider's rides. The receiver keeps the newest list of
//! each region. It serves none of them until it has fenced that region and adopted them.

use super::{Effects, Machine};
use crate::rides::booking::transfer;
use proto::record::command::{Entity, Outcome};
use proto::record::logins::Person;
use proto::record::people::party::Party;
use proto::record::regions::{DormantRides, Stamps};
use proto::record::{Booking, BookingState, Key};
use proto::{RegionId, RiderId, WallMs};
use std::collections::BTreeSet;

/// How long a copy stays after its last pickup, or after it was sent, in milliseconds. An empty one
/// keeps a delayed request from bringing back a ride that has ended.
const DORMANT_TTL_MS: u64 = 24 * 60 * 60 * 1_000;

impl Machine {
    /// Returns the copy of a booking for another region. `None` unless it is for later, and waits
    /// for a driver.
    pub fn dormant_copy(booking: Booking) -> Option<Booking> {
        let waits = booking.state == BookingState::Scheduled || booking.state.is_searching();
        let state =
            if booking.state.is_searching() { BookingState::Open } else { booking.state.clone() };
        (waits && booking.schedule.is_some())
            .then(|| transfer::export(Booking { state, ..booking }))
    }

    /// Returns the keys of the copies that have rides.
    pub fn dormant_rides(&self) -> Vec<Key> {
        let filled = self.dormant.iter().filter(|(_, rides)| !rides.bookings.is_empty());
        filled.map(|(&(rider, from), _)| Key::DormantRides(rider, from)).collect()
    }

    /// Moves the riders whose rides for later have just changed to the end of the feed.
    pub(super) fn feed_rides_for_later(&mut self, effects: &mut Effects) {
        let changed = self.bookings.edited().filter(|booking| booking.schedule.is_some());
        let riders: BTreeSet<RiderId> = changed.map(|booking| booking.rider).collect();
        for person in riders.into_iter().map(|id| Person::Party(Party::Rider(id))) {
            if let Some(stamps) = self.stamps.cloned(&person) {
                let stamps = Stamps { has_booked_ahead: Some(true), ..stamps };
                self.append_to_feed(person, stamps, effects);
            }
        }
    }

    pub(super) fn store_dormant_rides(
        &mut self,
        rider: RiderId,
        from: RegionId,
        mut rides: DormantRides,
    ) -> Outcome {
        // A restored region is another cluster, whose feed may be shorter.
        let is_outdated = self
            .dormant
            .get(&(rider, from))
            .is_some_and(|known| known.cluster == rides.cluster && known.position > rides.position);
        let party = Party::Rider(rider);
        rides
            .bookings
            .retain(|it| it.rider == rider && !self.was_erased_after(party, it.created_at));
        if !is_outdated && self.exists(party) {
            self.dormant.insert((rider, from), rides);
        }
        Ok(Entity::Nothing)
    }

    pub(super) fn erase_dormant_rides(&mut self, rider: RiderId) {
        let own = self.dormant.keys_in((rider, RegionId::FIRST)..).take_while(|it| it.0 == rider);
        for key in own.collect::<Vec<_>>() {
            self.dormant.remove(&key);
        }
    }

    pub(super) fn expire_dormant_rides(&mut self, now: WallMs) {
        let expired = self.dormant.iter().filter(|(_, rides)| {
            let pickups = rides.bookings.iter().filter_map(Booking::pickup_at);
            now.since(pickups.fold(rides.sent_at, WallMs::max)) > DORMANT_TTL_MS
        });
        for key in expired.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.dormant.remove(&key);
        }
    }
}
