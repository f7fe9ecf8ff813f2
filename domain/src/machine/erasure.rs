//! Erases riders and drivers, and seals their archived records so that this is possible.

use super::{Archived, Effects, Machine};
use crate::payments::accounts::Posting;
use crate::payments::payment;
use crate::people::erasure;
use crate::rides::booking::reassign;
use crate::rides::history;
use crate::rides::trip::Stamp;
use proto::cipher::Secret;
use proto::record::Reason;
use proto::record::command::{Entity, Outcome};
use proto::record::events::event::EventKind;
use proto::record::logins::Person;
use proto::record::payments::{Account, RefundState};
use proto::record::people::party::{Party, Tombstone};
use proto::record::{Ban, Booking, Key};
use proto::{BookingId, Code, DriverId, RiderId, WallMs};

impl Machine {
    /// Gives a new person their secret, and the ban that they had before an erasure. One who was
    /// copied from another region has got that ban there, and it may have been lifted since.
    pub(super) fn init_person(&mut self, at: WallMs, party: Party, secret: Option<Secret>) {
        if let Some(secret) = secret {
            self.secrets.insert(party, secret);
        }
        let tombstone = self.tombstones.get(&party).filter(|_| !self.has_stamps(party));
        let ban = tombstone.and_then(|tombstone| erasure::ban(*tombstone, at));
        if let Some((ban, place)) = ban.zip(self.ban_of(party)) {
            *place = Some(ban);
        }
    }

    fn ban_of(&mut self, party: Party) -> Option<&mut Option<Ban>> {
        match party {
            Party::Rider(id) => self.riders.edit(&id).map(|rider| &mut rider.ban),
            Party::Driver(id) => self.drivers.edit(&id).map(|driver| &mut driver.ban),
        }
    }

    /// Returns true if a person was erased after this time.
    pub(super) fn was_erased_after(&self, party: Party, time: WallMs) -> bool {
        self.tombstones.get(&party).is_some_and(|tombstone| time <= tombstone.erased_at)
    }

    /// Returns key and value of a record as the archive stores it. `None` if its owner was erased,
    /// and the books need nothing of it.
    pub(super) fn sealed(&self, record: Archived) -> Option<(Vec<u8>, Vec<u8>)> {
        let Archived { owner, key, value, anonymous } = record;
        let key = key.to_bytes();
        let value = match owner.map(|owner| (owner, self.secrets.get(&owner))) {
            Some((owner, Some(secret))) => erasure::seal(owner, &secret, &key, &value, anonymous),
            Some((owner, None)) if self.tombstones.contains_key(&owner) => anonymous?,
            Some((_, None)) | None => value,
        };
        Some((key, value))
    }

    /// Erases a person. A second erasure succeeds too, and changes nothing.
    pub(super) fn erase(
        &mut self,
        at: WallMs,
        party: Party,
        repeats: Option<Tombstone>,
        effects: &mut Effects,
    ) -> Outcome {
        let known = self.tombstones.get(&party);
        // A hybrid clock: between regions the later erasure wins, whichever clock has dated the
        // last one.
        let erased_at = known.map_or(at, |known| at.max(known.erased_at.plus_ms(1)));
        match repeats {
            Some(repeated) if known == Some(&repeated) => return Ok(Entity::Nothing),
            Some(_) => self.clear_erasure_obstacles(at, party, effects)?,
            None if known.is_some() && !self.exists(party) => return Ok(Entity::Nothing),
            None => self.may_erase(party)?,
        }
        let banned_until = self.ban_of(party).and_then(|ban| Some(ban.as_ref()?.until));
        self.tombstones.insert(party, repeats.unwrap_or(Tombstone { erased_at, banned_until }));
        match party {
            Party::Rider(id) => {
                self.riders.remove(&id);
                self.erase_rides(id, effects);
                self.erase_dormant_rides(id);
                self.erase_passengers_of(id);
            }
            Party::Driver(id) => drop(self.drivers.remove(&id)),
        }
        self.secrets.remove(&party);
        self.contacts.remove(&party);
        self.notes.remove(&party);
        self.logins.remove(&Person::Party(party));
        self.responses.forget(party);
        effects.emit(Key::of_party(party), [EventKind::Erased]);
        Ok(Entity::Nothing)
    }

    fn may_erase(&self, party: Party) -> Result<(), Code> {
        let is_blocked = match party {
            Party::Driver(id) => {
                let driver = self.drivers.get(&id).ok_or(Code::DriverNotFound)?;
                erasure::driver_obstacle(driver).is_some()
            }
            Party::Rider(id) => {
                let rider = self.riders.get(&id).ok_or(Code::RiderNotFound)?;
                // A refund does not name its payer, but it has their slot.
                let mut refunds = self.refunds.values().filter(|it| it.payment.slot() == id.slot());
                erasure::rider_obstacle(&rider).is_some()
                    || self.is_open(Key::Rider(id))
                    || refunds.any(|refunds| refunds.state == RefundState::Processing)
                    || self.bookings_of(id).any(|booking| !self.has_ended(booking))
            }
        };
        if is_blocked { Err(Code::ErasureBlocked) } else { Ok(()) }
    }

    pub(super) fn has_ended(&self, booking: &Booking) -> bool {
        history::has_ended(booking, |id| self.trips.get(&id))
    }

    /// Removes all obstacles: cancels the rides of a rider, and posts debts and balances to the
    /// losses.
    fn clear_erasure_obstacles(
        &mut self,
        at: WallMs,
        party: Party,
        effects: &mut Effects,
    ) -> Result<(), Code> {
        let rider = match party {
            Party::Driver(id) => {
                self.write_off_balances(id);
                return Ok(());
            }
            Party::Rider(id) => self.riders.cloned(&id),
        };
        let Some(rider) = rider else { return Ok(()) };
        for id in rider.bookings() {
            self.end_booking(Stamp { at, region: id.region() }, id, Reason::Erased, effects)?;
        }
        self.write_off_wallet(&rider);
        for unpaid in rider.unpaid {
            self.update_payment(unpaid.payment, effects, |payment, _| {
                payment::write_off(payment, payment.intent.clone().as_deref(), at)
            })?;
        }
        Ok(())
    }

    fn write_off_balances(&mut self, id: DriverId) {
        let Some(driver) = self.drivers.get(&id).cloned() else { return };
        for (currency, minor) in driver.balances {
            let posting = Posting::signed(Account::Drivers, Account::Losses, minor);
            self.post(id.slot(), currency, posting);
        }
        for hold in driver.holds {
            let posting = Posting::new(Account::Held, Account::Losses, hold.minor);
            self.post(id.slot(), hold.currency, posting);
        }
    }

    /// Deletes the live bookings of a rider with their trips. One whose driver is not released yet
    /// stays for that, without the rider's data.
    fn erase_rides(&mut self, rider: RiderId, effects: &mut Effects) {
        let own: Vec<(BookingId, bool)> =
            self.bookings_of(rider).map(|booking| (booking.id, self.has_ended(booking))).collect();
        for (id, has_ended) in own {
            let Some(booking) = self.bookings.edit(&id) else { continue };
            erasure::anonymise_booking(booking);
            for trip in reassign::trips(booking).collect::<Vec<_>>() {
                if let Some(since) = self.trail_since(trip) {
                    self.trails.remove(&(trip, since));
                }
                if has_ended {
                    self.trips.remove(&trip);
                }
                self.trips.edit(&trip).into_iter().for_each(erasure::anonymise_trip);
            }
            if has_ended {
                self.remove_booking(id, effects);
            }
        }
    }
}
