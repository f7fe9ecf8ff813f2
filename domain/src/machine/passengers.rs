//! Seals, finds and erases passengers. [`crate::people::passengers`] says how.

use super::{Effects, Machine};
use crate::people::passengers::{self, Number, RIDES_MAX};
use crate::rides::booking::reassign;
use crate::rides::history;
use proto::cipher::Secret;
use proto::record::command::{Entity, Outcome};
use proto::record::people::passengers::{PassengerId, PassengerSecret};
use proto::record::{Booking, Key, Phone, Trip};
use proto::{BookingId, RiderId, Scope, WallMs};

/// Returns true if the passenger of a booking has one of these numbers.
fn has_passenger(booking: &Booking, numbers: &[Number]) -> bool {
    Number::of(booking).is_some_and(|number| numbers.contains(&number))
}

impl Machine {
    /// Returns the secrets for a number, with one booker or with any.
    fn passenger_ids(&self, number: &Number, booker: Option<RiderId>) -> Vec<PassengerId> {
        let ids = self.passengers.keys_in(number.possible_ids(booker));
        ids.filter(|id| number.id(id.booker, &self.passengers[id].secret) == *id).collect()
    }

    /// Gives a secret to each passenger of the changed bookings who has none. That cannot wait
    /// until a ride is archived, because only a proposer has random numbers.
    pub(super) fn add_passenger_secrets(&mut self, random: &Secret, effects: &mut Effects) {
        self.collect_changes(&mut effects.changes);
        for key in &effects.changes.edited {
            let Key::Booking(id) = key else { continue };
            let Some(booking) = self.bookings.get(id) else { continue };
            if let Some(number) = Number::of(booking)
                && self.passenger_ids(&number, Some(booking.rider)).is_empty()
            {
                let secret = random.derive(&key.to_bytes());
                let passenger = number.id(booking.rider, &secret);
                let new = PassengerSecret { secret, rides: Vec::new(), used_at: effects.time.at };
                self.passengers.insert(passenger, new);
            }
        }
    }

    /// Returns the archive records of a booking, sealed with the secret of its passenger if there
    /// is one.
    pub(super) fn seal_passenger(
        &mut self,
        at: WallMs,
        booking: &Booking,
        mut trips: Vec<Trip>,
    ) -> Vec<(Key, Vec<u8>)> {
        let mut records = history::records(booking, &trips);
        let id = Number::of(booking)
            .and_then(|number| self.passenger_ids(&number, Some(booking.rider)).pop());
        let Some(id) = id else { return records };
        let PassengerSecret { secret, rides, used_at } =
            self.passengers.edit(&id).expect("it was found");
        *used_at = at.max(*used_at);
        rides.push(booking.id);
        rides.drain(..rides.len().saturating_sub(RIDES_MAX));

        let mut booking = booking.clone();
        passengers::anonymise_booking(&mut booking);
        trips.iter_mut().for_each(passengers::anonymise_trip);
        let anonymous = history::records(&booking, &trips);
        for ((key, value), (_, anonymous)) in records.iter_mut().zip(anonymous) {
            if *value != anonymous {
                *value = passengers::seal(id, secret, &key.to_bytes(), value, anonymous);
            }
        }
        records
    }

    /// Returns the keys of the secrets and the live bookings of a passenger.
    pub fn passenger_records(&self, scope: Scope, numbers: &[Phone]) -> Vec<Key> {
        let numbers = Vec::from_iter(numbers.iter().map(Number::new));
        let secrets = numbers.iter().flat_map(|number| self.passenger_ids(number, None));
        let live = numbers.iter().flat_map(|number| self.bookings_for(number));
        let keys = secrets.map(Key::Passenger).chain(live.map(|booking| Key::Booking(booking.id)));
        keys.filter(|key| scope.owns(key.slot())).collect()
    }

    /// Erases a passenger from a rider's bookings that are over. The others still need them, and
    /// get a new secret.
    pub(super) fn erase_passenger(
        &mut self,
        booker: RiderId,
        numbers: &[Phone],
        repeats: Option<PassengerId>,
    ) -> Outcome {
        let mut numbers = Vec::from_iter(numbers.iter().map(Number::new));
        if let Some(id) = repeats {
            let live = self.bookings_of(booker).filter_map(Number::of);
            numbers.extend(live.filter(|it| self.passenger_ids(it, Some(booker)).contains(&id)));
            self.passengers.remove(&id);
        }
        for number in &numbers {
            for id in self.passenger_ids(number, Some(booker)) {
                self.passengers.remove(&id);
            }
        }
        let live = self.bookings_of(booker).filter(|booking| has_passenger(booking, &numbers));
        for id in live.map(|booking| booking.id).collect::<Vec<BookingId>>() {
            let booking = self.bookings.edit(&id).expect("it was found");
            if booking.state.is_over() {
                passengers::anonymise_booking(booking);
                for trip in reassign::trips(booking) {
                    self.trips.edit(&trip).into_iter().for_each(passengers::anonymise_trip);
                }
            }
        }
        Ok(Entity::Nothing)
    }

    /// Deletes the secrets of all passengers of a rider who is erased.
    pub(super) fn erase_passengers_of(&mut self, booker: RiderId) {
        let own = passengers::possible_ids_of(booker).flat_map(|ids| self.passengers.keys_in(ids));
        for id in own.collect::<Vec<_>>() {
            self.passengers.remove(&id);
        }
    }

    /// Deletes the secrets that were last used before `limit`, unless a live booking will need one.
    pub(super) fn expire_passengers(&mut self, limit: WallMs) {
        let is_needed = |id: &PassengerId, secret: &Secret| {
            let mut numbers = self.bookings_of(id.booker).filter_map(Number::of);
            numbers.any(|it| it.bucket() == id.bucket && it.id(id.booker, secret) == *id)
        };
        let old = self.passengers.iter().filter(|(_, it)| it.used_at < limit);
        let expired = old.filter(|(id, it)| !is_needed(id, &it.secret)).map(|(id, _)| *id);
        for id in expired.collect::<Vec<_>>() {
            self.passengers.remove(&id);
        }
    }
}
