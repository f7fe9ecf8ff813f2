//! Creates trips and prepares their steps. Lookups on other nodes happen here, so they never block
//! the actor.

use super::{Message, Trips};
use crate::env::Env;
use crate::eta::{Eta, StraightLine};
use crate::peers::Peers;
use crate::penalties::penalise_rider;
use domain::policy::StartRule;
use domain::pricing::unseen;
use domain::rides::trip::{Stamp, StepInitiator, backdating, gaps_at_end, is_no_show};
use proto::code::{Code, Refusal};
use proto::machine::Level;
use proto::record::command::{
    CarLocation, CodeRule, Command, Idempotency, StepReport, TripRules, TripStep,
};
use proto::record::rides::itinerary::SharingMode;
use proto::record::rides::trip::Ending;
use proto::record::{Booking, Initiator, Key, Trip, TripState};
use proto::rpc::{AssignBooking, LastPosition};
use proto::{BookingId, TripId};

impl Trips {
    /// Gives a booking to the driver who accepted its offer, which creates the trip.
    pub(crate) async fn assign(&self, request: AssignBooking) -> Result<Trip, Refusal> {
        let AssignBooking { booking, offer, driver, card, after } = request;
        let trip = self.env.trip_id(booking.slot());
        let rules = self.rules_for(booking);
        let command = Command::Assign { booking, offer, driver, trip, card: *card, after, rules };
        self.store.propose(None, command).await
    }

    /// Returns the settings that the trip of a booking keeps. This node leads the partition of the
    /// booking, so its replica has the record.
    fn rules_for(&self, id: BookingId) -> TripRules {
        let Env { policy, rng, .. } = &*self.env;
        let digits = || rng.pin();
        let book = policy.load();
        let booking: Option<Booking> = self.store.read_local(Key::Booking(id));
        let own = booking.as_ref().map(|booking| book.of(booking));
        let policy = own.as_deref().unwrap_or(&book);
        let lacks_sms = booking.as_ref().is_some_and(|it| {
            let tenant = book.cities().tenant_name(it.requirements.city);
            it.origin.is_call() && !self.store.notifications.can_send_sms(tenant)
        });
        let code = match policy.start_code {
            _ if lacks_sms => CodeRule::None,
            StartRule::None => CodeRule::None,
            StartRule::PerTrip => CodeRule::Trip(digits()),
            StartRule::Pin => CodeRule::RiderOr(digits()),
        };
        let is_shared =
            booking.is_some_and(|booking| booking.requirements.sharing == SharingMode::Riders);
        let no_show_ms = if is_shared { policy.no_show_shared_ms } else { policy.no_show_ms };
        TripRules { code, top_speed_kmh: policy.top_speed_kmh, no_show_ms }
    }

    /// Looks up what a step needs from other nodes. The steps of a plain ride need nothing.
    async fn locate_for_step(
        &self,
        id: TripId,
        step: &TripStep,
        report: Option<StepReport>,
    ) -> Result<CarLocation, Refusal> {
        let unknown = CarLocation { report, ..CarLocation::default() };
        let begins = matches!(step, TripStep::Arrive | TripStep::Start { .. });
        let cancels = matches!(step, TripStep::Cancel { .. } | TripStep::AnotherCar);
        let has_place =
            matches!(step, TripStep::Reach { .. } | TripStep::NoShow | TripStep::Undeliverable);
        if !begins && !cancels && !has_place {
            return Ok(unknown);
        }
        let trip = self.local_trip(id).await?;
        if cancels {
            return Ok(self.dispatcher.locate_for_cancellation(&trip).await);
        }
        let is_clear = begins
            && (trip.state != TripState::Assigned
                || self.peers.has_earlier_trip_ended(&trip).await?);
        let may_charge = matches!(step, TripStep::Start { .. })
            && domain::rides::trip::waiting::is_past_free_time(&trip, self.env.clock.wall());
        let needs_car = has_place || may_charge || backdating::needs_last_position(step, report);
        let seen = if needs_car { last_position(&self.peers, &trip).await } else { None };
        let at = seen.map(|seen| self.dispatcher.waiting_cars.position(&trip, seen));
        let seen_at = seen.map(|seen| seen.pinged_at);
        let watch = self.pickups.get(id).filter(|_| (self.env.level)() >= Level::FOURTH);
        let watch = watch.filter(|_| matches!(step, TripStep::Start { .. })).unwrap_or_default();
        let at = if needs_car { at } else { watch.position };
        Ok(CarLocation { at, is_clear, seen_at, stay: watch.stay, ..unknown })
    }

    /// Adds the roads across the gaps of a trip's trail to its End. A plain ride has no gap.
    async fn add_bridges(
        &self,
        id: TripId,
        ending: &mut Ending,
        report: Option<StepReport>,
    ) -> Result<(), Refusal> {
        let Env { clock, eta, policy, region, .. } = &*self.env;
        let trip = self.local_trip(id).await?;
        let stamp = Stamp { at: clock.wall(), region: *region };
        let policy = policy.load();
        for gap in gaps_at_end(&trip, ending, report, stamp) {
            let [from, to] = gap.ends;
            let road = eta.plain.drive_of_car(&policy, from, to);
            let bridge = unseen::bridge(gap, road, StraightLine.drive(&policy, from, to));
            ending.bridges.get_or_insert_default().push(bridge);
        }
        Ok(())
    }

    /// Reads a trip without a barrier, unless this is a new leader that has yet to apply it.
    async fn local_trip(&self, id: TripId) -> Result<Trip, Refusal> {
        match self.store.read_local(Key::Trip(id)) {
            Some(trip) => Ok(trip),
            None => self.store.trip(id).await,
        }
    }

    /// Returns what it would cost the rider to cancel a trip now, in minor units.
    pub(crate) async fn cancellation_fee(&self, id: TripId) -> Result<u64, Refusal> {
        let trip = self.store.trip(id).await?;
        let booking =
            self.store.read_or_refuse(Key::Booking(trip.booking), Code::BookingNotFound).await?;
        let car = self.dispatcher.locate_for_cancellation(&trip).await;
        let stamp = Stamp { at: self.env.clock.wall(), region: self.env.region };
        Ok(domain::rides::trip::cancellation_fee(trip, &booking, car, stamp)?)
    }

    /// Applies a step to a trip.
    pub(crate) async fn step(
        &self,
        trip: TripId,
        mut step: TripStep,
        initiator: StepInitiator,
        staff: Option<String>,
        max_fee_minor: Option<u64>,
        idempotency: Option<Idempotency>,
    ) -> Result<Trip, Refusal> {
        let by = initiator.by;
        let cancels = matches!(step, TripStep::Cancel { .. });
        if let TripStep::End(ending) | TripStep::HandOver(ending, _) = &mut step
            && (self.env.level)() >= Level::FOURTH
        {
            Box::pin(self.add_bridges(trip, ending, initiator.car.report)).await?;
        }
        let car = Box::pin(self.locate_for_step(trip, &step, initiator.car.report)).await?;
        let initiator = StepInitiator { car, ..initiator };
        let command = step_command(&self.env, trip, step, initiator, staff, max_fee_minor);
        let trip =
            self.actors.call(trip, |reply| Message::Step { command, idempotency, reply }).await?;
        if cancels && by == Initiator::Rider || is_no_show(&trip) {
            penalise_rider(&self.env, &self.store, trip.booking);
        }
        Ok(trip)
    }
}

/// Returns where the car of a trip is. `None` if the driver was not seen lately, or is believed
/// anyway.
pub(super) async fn last_position(peers: &Peers, trip: &Trip) -> Option<LastPosition> {
    let driver = (trip.top_speed_kmh > 0).then_some(trip.driver)?;
    peers.last_position(driver).await
}

/// Returns the command for a step. If it leaves the rider without a driver, it names their next
/// booking.
pub(super) fn step_command(
    env: &Env,
    trip: TripId,
    step: TripStep,
    initiator: StepInitiator,
    staff: Option<String>,
    max_fee_minor: Option<u64>,
) -> Box<Command> {
    let StepInitiator { by, driver, rider, car } = initiator;
    let driver_cancels = matches!(step, TripStep::Cancel { .. }) && by == Initiator::Driver;
    let replaces = driver_cancels || matches!(step, TripStep::Replace | TripStep::AnotherCar);
    let rebook = replaces.then(|| env.booking_id(trip.slot()));
    let region = env.region;
    Box::new(Command::StepTrip {
        trip,
        step,
        by,
        driver,
        rider,
        rebook,
        car,
        region,
        staff,
        max_fee_minor,
    })
}
