//! Asks riders during the ride whether they are safe, if the policy says so.
//!
//! The leader of a trip's partition looks at the rides under way every five seconds. `safety`
//! decides. What it knows is in memory only: if the reason remains, the next leader asks again.

use super::Trips;
use crate::deps::Alarm;
use domain::sos::safety::{Check, Due, Sign, is_accurate, is_rider_near};
use futures_util::stream;
use futures_util::stream::StreamExt;
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::people::party::Party;
use proto::record::{Key, Trip};
use proto::rpc::{AnswerSafetyCheck, LastPosition};
use proto::{DriverId, IncidentId, TripId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tracing::{debug, warn};

/// How often the leader looks at the rides.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How many riders are asked at once, and how many alarms are raised.
const CONCURRENCY: usize = 16;

/// The checks of the trips under way whose partitions this node leads.
#[derive(Default)]
pub(crate) struct Checks(Mutex<BTreeMap<TripId, Check>>);

impl Checks {
    /// Forgets the checks of some trips.
    pub(super) fn remove_where(&self, matches: impl Fn(&TripId) -> bool) {
        self.0.lock().retain(|trip, _| !matches(trip));
    }

    /// Changes the check of a trip, or begins it.
    fn update_check<T>(&self, trip: TripId, change: impl FnOnce(&mut Check) -> T) -> T {
        change(self.0.lock().entry(trip).or_default())
    }

    /// Returns the trips whose riders have not answered.
    fn open(&self) -> Vec<TripId> {
        self.0.lock().iter().filter(|(_, check)| check.is_open()).map(|(trip, _)| *trip).collect()
    }

    /// Returns why the rider of a trip was queried, if they have not answered.
    fn open_question_reason(&self, trip: TripId) -> Option<Sign> {
        self.0.lock().get(&trip)?.asked_for()
    }

    fn end(&self, trip: TripId) {
        if let Some(check) = self.0.lock().get_mut(&trip) {
            check.end();
        }
    }

    /// Ends the check of a trip once support knows of its rider. If that fails, the question stays
    /// open, and support is told when its time is over.
    async fn end_after<T>(
        &self,
        trip: TripId,
        raising: impl Future<Output = Result<T, Refusal>>,
    ) -> Result<T, Refusal> {
        let raised = raising.await?;
        self.end(trip);
        Ok(raised)
    }
}

impl Trips {
    /// Looks at the rides under way, until the runtime stops.
    pub(crate) async fn check_rides(self: Arc<Self>) {
        loop {
            sleep(CHECK_INTERVAL).await;
            let response_ms = self.env.policy.load().safety_answer_ms;
            match response_ms {
                0 => self.checks.0.lock().clear(),
                _ => self.check_rides_once(response_ms).await,
            }
        }
    }

    async fn check_rides_once(&self, response_ms: u32) {
        let checks = &self.checks;
        let mut ids: BTreeSet<TripId> = self.live.under_way().into_keys().collect();
        // A question stays open if the driver ends the ride.
        ids.extend(checks.open());
        checks.remove_where(|id| !ids.contains(id));
        let trips = ids.into_iter().filter_map(|id| self.store.read_local::<Trip>(Key::Trip(id)));
        let can_answer = |trip: &Trip| trip.handover.is_none() && !trip.rider.is_street();
        let trips: Vec<Trip> = trips.filter(can_answer).collect();
        let drivers: Vec<DriverId> = trips.iter().map(|trip| trip.driver).collect();
        let cars = self.peers.locate(drivers).await;
        let now = self.env.clock.mono();
        let wall = self.env.clock.wall();
        let mut all = Vec::new();
        for trip in trips {
            let car = cars.get(&trip.driver).copied();
            // After the ride there are no signs. Then the place only shows that the car is there.
            let counts = |car: &LastPosition| trip.state.is_over() || is_accurate(car);
            let place = car.filter(counts).map(|car| car.point);
            let due = checks
                .update_check(trip.id, |check| check.due(&trip, place, now, wall, response_ms));
            all.extend(due.map(|due| (trip, car, due)));
        }
        let acting =
            stream::iter(all).for_each_concurrent(CONCURRENCY, |(trip, car, due)| async move {
                match due {
                    Due::Question(sign) => self.ask_rider(&trip, sign).await,
                    Due::Alarm(sign) => self.alert_support(trip, car, sign).await,
                }
            });
        acting.await;
    }

    /// Lets the app ask the rider. After a failure, the next check tries it again.
    async fn ask_rider(&self, trip: &Trip, sign: Sign) {
        let command = Command::AskRider { trip: trip.id, sign };
        if self.store.propose::<Trip>(None, command).await.is_ok() {
            let now = self.env.clock.mono();
            self.checks.update_check(trip.id, |check| check.note_asked(sign, now));
            self.env.counters.safety_questions.add(1);
        }
    }

    /// Begins an incident for a rider who has not answered. After a failure, the next check tries
    /// it again.
    async fn alert_support(&self, trip: Trip, car: Option<LastPosition>, sign: Sign) {
        let id = trip.id;
        match self.raise(trip, car, Some(sign), false).await {
            Ok(incident) => {
                warn!(trip = %id, %incident, "raised incident: rider did not answer safety check");
                self.checks.end(id);
                self.env.counters.safety_alarms.add(1);
            }
            Err(refusal) => {
                debug!(trip = %id, error = %refusal, "failed to raise safety incident, retrying")
            }
        }
    }

    async fn raise(
        &self,
        trip: Trip,
        car: Option<LastPosition>,
        sign: Option<Sign>,
        wants_help: bool,
    ) -> Result<IncidentId, Refusal> {
        // An alarm without contacts is better than none.
        let reach = self.store.contacts(Party::Rider(trip.rider)).await.ok();
        let language = reach.as_ref().and_then(|reach| reach.locale.clone()).unwrap_or_default();
        let contacts = reach.map(|reach| reach.contacts.contact.emergency).unwrap_or_default();
        let alarm = Alarm { trip, car, sign, wants_help, contacts, language };
        self.alarms.raise(alarm).await
    }

    /// Takes the answer of a rider. If they need help, begins an incident and returns it.
    pub(crate) async fn answer_safety_check(
        &self,
        request: AnswerSafetyCheck,
    ) -> Result<Option<IncidentId>, Refusal> {
        let AnswerSafetyCheck { trip: id, rider, safe } = request;
        let trip = self.store.trip(id).await?;
        if trip.rider != rider {
            return Err(Code::Unauthorized.into());
        }
        let checks = &self.checks;
        if safe {
            checks.end(id);
            self.alarms.is_safe(id).await;
            return Ok(None);
        }
        let sign = checks.open_question_reason(id);
        let moved_at = trip.transitions.last().map(|last| last.at).unwrap_or_default();
        let is_near = is_rider_near(trip.state, moved_at, self.env.clock.wall());
        // While the question is open, the driver may have ended the ride with the rider aboard.
        let car = (sign.is_some() || is_near).then_some(trip.driver);
        let car = self.peers.locate(car).await.remove(&trip.driver);
        checks.end_after(id, self.raise(trip, car, sign, true)).await.map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::MonoMs;
    use std::future::ready;

    #[tokio::test]
    async fn a_question_stays_open_until_support_knows_that_the_rider_needs_help() {
        let checks = Checks::default();
        let trip = TripId::from_raw(1);
        checks.update_check(trip, |check| check.note_asked(Sign::Detour, MonoMs(0)));
        let full: Result<(), Refusal> = Err(Code::Overloaded.into());
        assert!(checks.end_after(trip, ready(full)).await.is_err());
        assert_eq!(
            (checks.open_question_reason(trip), checks.open()),
            (Some(Sign::Detour), vec![trip])
        );
        assert_eq!(checks.end_after(trip, ready(Ok(7))).await, Ok(7));
        assert_eq!((checks.open_question_reason(trip), checks.open()), (None, Vec::new()));
    }
}
