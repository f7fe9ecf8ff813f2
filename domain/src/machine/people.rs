//! Commands about people: notes, duty, the release of a driver, and the ban that follows from
//! strikes.

use super::{Effects, Machine};
use crate::people::strikes::{self, Penalty};
use crate::replay::{self, Rules};
use crate::rides::{driver, history};
use crate::seeded_bugs::SeededBug;
use proto::record::command::{Entity, Outcome};
use proto::record::events::event::EventKind;
use proto::record::people::notes::{NOTES_MAX, Note, Notes};
use proto::record::people::party::Party;
use proto::record::rides::driver::Duty;
use proto::record::rides::trip::Ended;
use proto::record::{CityId, Key, TripState};
use proto::{Code, DriverId, OfferId, WallMs};

impl Machine {
    pub(super) fn check_exists(&self, party: Party) -> Result<(), Code> {
        match party {
            _ if self.exists(party) => Ok(()),
            Party::Rider(_) => Err(Code::RiderNotFound),
            Party::Driver(_) => Err(Code::DriverNotFound),
        }
    }

    pub(super) fn add_note(&mut self, party: Party, note: Note, rules: Rules) -> Outcome {
        self.check_exists(party)?;
        let Notes(mut notes) = self.notes.cloned(&party).unwrap_or_default();
        if notes.len() >= NOTES_MAX {
            return Err(Code::BadRequest);
        }
        notes.push(note);
        if !rules.keeps_all_notes {
            replay::drop_oldest_notes(&mut notes);
        }
        self.notes.insert(party, Notes(notes));
        Ok(Entity::Nothing)
    }

    /// Returns the city of a command's subject, if that is a driver on duty.
    pub(super) fn duty_of(&self, subject: Key) -> Option<CityId> {
        let Key::Driver(id) = subject else { return None };
        self.drivers.get(&id).filter(|it| it.duty == Duty::Online).map(|it| it.city)
    }

    /// Emits a change of duty. It compares with `before`, because bans, silence and the end of a
    /// verification take drivers off duty too.
    pub(super) fn report_duty(&self, subject: Key, before: Option<CityId>, effects: &mut Effects) {
        let after = self.duty_of(subject);
        if after != before && effects.rules.reports_drivers_work {
            let off = before.map(|city| EventKind::DutyChanged { is_on_duty: false, city });
            let on = after.map(|city| EventKind::DutyChanged { is_on_duty: true, city });
            effects.emit(subject, off.into_iter().chain(on));
        }
    }

    /// Frees a driver from an offer. If there was a trip, it goes to the driver's history.
    pub(super) fn release(
        &mut self,
        at: WallMs,
        id: DriverId,
        offer: OfferId,
        ended: Option<Ended>,
        with_strike: bool,
        effects: &mut Effects,
    ) -> Outcome {
        let seeded_bugs = self.seeded_bugs;
        let driver = self.drivers.edit(&id).ok_or(Code::DriverNotFound)?;
        // A repeated command finds the driver without the offer.
        if with_strike && driver.job(offer).is_some() {
            strikes::add(&mut driver.strikes);
        }
        let mut events = Vec::new();
        let state = ended.map(|ended| ended.state);
        let current = driver.jobs.first().map(|job| job.offer.id);
        let offer =
            current.filter(|_| seeded_bugs.has(SeededBug::ReleaseFreesAll)).unwrap_or(offer);
        let left = driver::release(driver, offer, state, at, &mut events);
        // A repeated release finds the driver without the offer, so nothing is posted twice.
        let earns = left.is_some() || seeded_bugs.has(SeededBug::ReleasePostsAgain);
        // A driver can invent a hail, so it makes up for nothing.
        let is_street = ended.is_some_and(|ended| ended.is_street);
        if left.is_some() && state == Some(TripState::Completed) && !is_street {
            strikes::remove_strike(&mut driver.strikes);
        }
        effects.emit(Key::Driver(id), events);
        if let Some(Ended { trip, earned: Some(earned), .. }) = ended.filter(|_| earns) {
            self.earn(at, id, trip, earned, effects);
        }
        let driver = self.drivers.get(&id).ok_or(Code::DriverNotFound)?;
        if let Some((left, ended)) = left.zip(ended) {
            let (key, value) = history::past_trip_record(driver, &left, ended, at);
            effects.archive(Party::Driver(id), key, value);
        }
        Ok(Entity::Driver(Box::new(driver.clone())))
    }

    /// Bans a party if they have enough strikes.
    pub(super) fn penalise(
        &mut self,
        at: WallMs,
        party: Party,
        penalty: Penalty,
        effects: &mut Effects,
    ) -> Outcome {
        match party {
            Party::Rider(id) => self.update_rider(id, |rider| {
                strikes::penalise_rider(rider, penalty);
                Ok(())
            }),
            Party::Driver(id) => self.update_driver(at, id, effects, |driver, events| {
                strikes::penalise_driver(driver, penalty, at, events);
                Ok(())
            }),
        }
    }
}
