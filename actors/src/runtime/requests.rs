//! Serves the requests that this node owns. Each request has a short arm that names the shell or
//! the command.

use super::matching::search::{NearbyResult, merge};
use super::rides::driver;
use super::stages::{Part, outcome};
use super::store::LocalAvailability;
use super::{BATCH_MAX, Runtime, payments};
use crate::positions::index::{Hits, Query};
use crate::rides::trip::Mover;
use crate::runtime::positions::pings_by_cell::PingsByCell;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Entity};
use proto::record::positions::cell::{Demand, Ping, PingFate, PingFates};
use proto::record::positions::pings::{BadPing, PingBatch};
use proto::record::{Actor, Booking, Commitment, Driver, Key, Trip};
use proto::rpc::{
    Accept, ActorRequest, Ask, AvailabilityReply, Found, GetAvailability, Moved, PromiseBooking,
    Push, Search, Session, Submit,
};
use proto::{DriverId, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// Serves a request that came at `came_us`, in microseconds since 1970.
#[expect(clippy::too_many_lines, reason = "a table of all requests")]
pub(crate) async fn serve(
    runtime: &Runtime,
    request: ActorRequest,
    came_us: u64,
) -> Result<Vec<u8>, Refusal> {
    match request {
        ActorRequest::Submit(ask) => ask.responder().encode(runtime.submit(ask).await),
        ActorRequest::GetDriver(ask) => {
            let responder = ask.responder();
            let driver = runtime.driver(ask.driver).await;
            responder.encode(driver.map(|driver| runtime.with_times_left(driver)))
        }
        ActorRequest::Claim(ask) => {
            let responder = ask.responder();
            let message = |reply| driver::Message::Claim {
                booking: ask.booking,
                score_ms: ask.cost_ms.saturating_sub(ask.priority_ms),
                contended: ask.contended,
                soon: ask.soon,
                reply,
            };
            responder.encode(runtime.ask_driver(ask.driver, message).await)
        }
        ActorRequest::HoldDriver(ask) => {
            let responder = ask.responder();
            let driver = ask.offer.driver;
            let message = |reply| driver::Message::Hold { offer: Box::new(ask.offer), reply };
            responder.encode(runtime.ask_driver(driver, message).await)
        }
        ActorRequest::HoldNext(ask) => {
            let responder = ask.responder();
            let driver = ask.offer.driver;
            let message = |reply| driver::Message::HoldNext { offer: Box::new(ask.offer), reply };
            responder.encode(runtime.ask_driver(driver, message).await)
        }
        ActorRequest::Accept(ask) => {
            let responder = ask.responder();
            let Accept { driver, offer, idempotency } = ask;
            let message = |reply| driver::Message::Accept { offer, idempotency, reply };
            responder.encode(runtime.ask_driver(driver, message).await)
        }
        ActorRequest::Decline(ask) => {
            let responder = ask.responder();
            let message = |reply| driver::Message::Decline {
                offer: ask.offer,
                idempotency: ask.idempotency,
                reply,
            };
            responder.encode(runtime.ask_driver(ask.driver, message).await)
        }
        ActorRequest::ReleaseDriver(ask) => {
            let responder = ask.responder();
            let message = |reply| driver::Message::Release {
                offer: ask.offer,
                ended: ask.ended,
                with_strike: ask.with_strike,
                reply,
            };
            responder.encode(runtime.ask_driver(ask.driver, message).await)
        }
        ActorRequest::DriverAdjustments(ask) => {
            ask.responder().encode(runtime.adjustments_of(ask).await)
        }
        ActorRequest::GetCancellationFee(ask) => {
            ask.responder().encode(Box::pin(runtime.cancellation_fee(ask.trip)).await)
        }
        ActorRequest::RegisterSession(ask) => {
            let responder = ask.responder();
            let now = runtime.world().clock.mono();
            runtime.0.drivers.set_session(ask.driver, ask.session, now);
            let driver = runtime.driver(ask.driver).await;
            responder.encode(driver.map(|driver| before(&runtime.with_times_left(driver))))
        }
        ActorRequest::RefreshSessions(ask) => {
            ask.responder().encode(sessions(runtime, ask.sessions))
        }
        ActorRequest::GetAvailability(ask) => ask.responder().encode(standings(runtime, ask)),

        ActorRequest::GetPayments(ask) => ask.responder().encode(runtime.payments(ask).await),
        ActorRequest::PayAgain(ask) => {
            let responder = ask.responder();
            let rider = ask.rider;
            let idempotency = ask.idempotency;
            let message = |reply| payments::Message::Pay { rider, idempotency, reply };
            responder.encode(runtime.ask_payment(ask.payment, message).await)
        }
        ActorRequest::LookUpPayment(ask) => {
            let responder = ask.responder();
            let message = |reply| payments::Message::LookUp { audit: ask.audit, reply };
            responder.encode(runtime.ask_payment(ask.payment, message).await)
        }
        ActorRequest::WriteOff(ask) => {
            let responder = ask.responder();
            let idempotency = ask.idempotency;
            let message = |reply| payments::Message::WriteOff { idempotency, reply };
            responder.encode(runtime.ask_payment(ask.payment, message).await)
        }
        ActorRequest::RefundPayment(ask) => {
            let responder = ask.responder();
            let minor = ask.minor;
            let idempotency = ask.idempotency;
            let message = |reply| payments::Message::Refund { minor, idempotency, reply };
            responder.encode(runtime.ask_payment(ask.payment, message).await)
        }
        ActorRequest::GetBooks(ask) => ask.responder().encode(runtime.books(ask.slot).await),
        ActorRequest::GetTotals(ask) => ask.responder().encode(runtime.totals(ask).await),
        ActorRequest::GetBills(ask) => ask.responder().encode(runtime.bills(ask).await),
        ActorRequest::GetRider(ask) => ask.responder().encode(runtime.rider(ask.rider).await),
        ActorRequest::CreateBooking(ask) => {
            let responder = ask.responder();
            let world = runtime.world();
            let slot = ask.rider.slot();
            let command = Command::CreateBooking {
                booking: world.booking_id(slot),
                rider: ask.rider,
                details: ask.details,
                terms: ask.terms,
            };
            let (booking, at) = runtime.commit(ask.idempotency, command).await?;
            let booking = Booking::try_from(booking)?;
            if booking.created_at == at {
                // This command has created the booking. A repeat returns an old snapshot.
                runtime.stage_ended(booking.id, Part::Create, came_us, "OK");
                runtime.dispatch(booking.clone());
            } else if !runtime.0.bookings.has(booking.id) {
                // The first command may have been committed after this node gave up on it. Then
                // nothing searches for a driver yet.
                runtime.recover_booking(booking.id);
            }
            responder.encode(Ok(booking))
        }
        ActorRequest::GetBooking(ask) => ask.responder().encode(runtime.booking(ask.booking).await),
        ActorRequest::CancelBooking(ask) => ask.responder().encode(runtime.cancel(ask).await),
        ActorRequest::OfferTo(ask) => ask.responder().encode(runtime.offer_to(ask).await),
        ActorRequest::AssignBooking(ask) => {
            let responder = ask.responder();
            let world = runtime.world();
            let slot = ask.booking.slot();
            let minted = world.trip_id(slot);
            let booking = ask.booking;
            let offer = ask.offer;
            let driver = ask.driver;
            let card = ask.card;
            let (code, top_speed_kmh) = runtime.trip_rules(booking);
            let command =
                Command::Assign { booking, offer, driver, trip: minted, card, code, top_speed_kmh };
            let assigned = runtime.propose::<Trip>(None, command).await;
            if let Ok(trip) = &assigned {
                runtime.watch_trip(trip);
                runtime.0.bookings.assigned(booking, offer);
            }
            responder.encode(assigned)
        }
        ActorRequest::PromiseBooking(ask) => {
            let responder = ask.responder();
            let PromiseBooking { booking, offer, driver } = ask;
            let command = Command::Promise { booking, offer, driver };
            responder.encode(runtime.promise(command, booking, offer).await)
        }
        ActorRequest::EndPromise(ask) => ask.responder().encode(runtime.end_promise(ask).await),
        ActorRequest::YieldDriver(ask) => {
            let responder = ask.responder();
            runtime.ask_to_yield(ask.booking, ask.driver);
            responder.encode(Ok(()))
        }
        ActorRequest::TellBooking(ask) => {
            let responder = ask.responder();
            runtime.0.bookings.offer_ended(ask.booking, ask.offer, ask.news);
            responder.encode(Ok(()))
        }
        ActorRequest::Wake(ask) => {
            let responder = ask.responder();
            for (booking, car) in ask.woken {
                runtime.0.bookings.wake(booking, car);
            }
            responder.encode(Ok(()))
        }
        ActorRequest::GetTrip(ask) => ask.responder().encode(runtime.trip(ask.trip).await),
        ActorRequest::DriverStep(ask) => {
            let responder = ask.responder();
            let mover =
                Mover { by: Actor::Driver, driver: Some(ask.driver), rider: None, car: None };
            responder.encode(runtime.step_trip(ask.trip, ask.step, mover, ask.idempotency).await)
        }
        ActorRequest::RiderStep(ask) => {
            let responder = ask.responder();
            let mover = Mover { by: Actor::Rider, driver: None, rider: Some(ask.rider), car: None };
            let stepped = runtime.step_trip(ask.trip, ask.step, mover, ask.idempotency).await;
            if let Ok(trip) = &stepped {
                // The only step of riders is to cancel.
                runtime.penalise_rider(trip.booking);
            }
            responder.encode(stepped)
        }
        ActorRequest::RateTrip(ask) => ask.responder().encode(runtime.rate(ask).await),
        ActorRequest::OperatorStep(ask) => {
            let responder = ask.responder();
            let mover = Mover { by: Actor::System, driver: None, rider: None, car: None };
            responder.encode(runtime.step_trip(ask.trip, ask.step, mover, ask.idempotency).await)
        }
        ActorRequest::AddTrail(ask) => ask.responder().encode(runtime.add_trail(ask).await),
        ActorRequest::ReadTrail(ask) => ask.responder().encode(runtime.trail(ask).await),

        ActorRequest::Pings(ask) => ask.responder().encode(pings(runtime, &ask.pings)),
        ActorRequest::Search(ask) => {
            let responder = ask.responder();
            let began_us = runtime.stage_begins();
            let post = ask.post;
            let found = search(runtime, ask);
            if let Some(Demand { booking, age_ms, .. }) = post {
                let part = Part::Cells { age_ms, node: runtime.world().node };
                runtime.stage_ended(booking, part, began_us, outcome(&found));
            }
            responder.encode(found)
        }
        ActorRequest::ReplicateCells(ask) => {
            let responder = ask.responder();
            runtime.take_copies(ask);
            responder.encode(Ok(()))
        }
        ActorRequest::Withdraw(ask) => {
            let responder = ask.responder();
            let view = runtime.world().membership.view();
            for ring_key in view.owners_within(ask.pickup, ask.radius_m).into_values().flatten() {
                runtime.0.cells.withdraw(ring_key, ask.booking, ask.found);
            }
            responder.encode(Ok(()))
        }
        ActorRequest::UpdateAvailability(ask) => {
            let responder = ask.responder();
            runtime.0.cells.update_availability(ask.ring_key, ask.standing);
            responder.encode(Ok(()))
        }
        ActorRequest::Moved(ask) => {
            let responder = ask.responder();
            for (ring_key, driver, at) in ask.moved {
                runtime.0.cells.forget(ring_key, driver, at);
            }
            responder.encode(Ok(()))
        }
        ActorRequest::ListRecords(ask) => ask.responder().encode(runtime.list(&ask.query).await),
        ActorRequest::FindPeople(ask) => {
            ask.responder().encode(runtime.find_people(&ask.text).await)
        }
        ActorRequest::RiderBookings(ask) => ask.responder().encode(runtime.bookings_of(ask).await),
        ActorRequest::DriverTrips(ask) => ask.responder().encode(runtime.trips_of(ask).await),
        ActorRequest::PushDown(ask) => {
            ask.responder().encode(Ok(runtime.world().sockets.show(ask.session, ask.push).await))
        }
        ActorRequest::Follow(ask) => ask.responder().encode(runtime.follow(ask.follows).await),
        ActorRequest::GetDriverCells(ask) => {
            ask.responder().encode(runtime.whereabouts(&ask.drivers))
        }
        ActorRequest::GetPositions(ask) => ask.responder().encode(runtime.fixes(ask.sought)),
        ActorRequest::Areas(ask) => ask.responder().encode(runtime.areas(ask.of)),
        ActorRequest::GetMarkets(ask) => ask.responder().encode(runtime.markets(ask).await),
        ActorRequest::Loads(ask) => ask.responder().encode(Ok(runtime.heaviest())),
        ActorRequest::GetMapView(ask) => {
            ask.responder().encode(Ok(runtime.map_view(ask.query).await))
        }
        ActorRequest::GetReach(ask) => ask.responder().encode(runtime.reach(ask.party).await),
        ActorRequest::HasSocket(ask) => {
            ask.responder().encode(Ok(runtime.world().sockets.has(ask.session)))
        }
        ActorRequest::SetRiderAboard(ask) => {
            let responder = ask.responder();
            runtime.note_aboard(ask);
            responder.encode(Ok(()))
        }
        ActorRequest::NextInQueue(ask) => ask.responder().encode(runtime.next_in_queue(ask).await),
        ActorRequest::GetQueue(ask) => ask.responder().encode(runtime.queue(ask.zone).await),
        ActorRequest::Explain(ask) => {
            ask.responder().encode(Ok(runtime.explain(ask.booking).await))
        }
        // An exchange holds several records, for which other requests need no memory.
        ActorRequest::ExchangeCopies(ask) => {
            ask.responder().encode(Box::pin(runtime.back_up(ask.phone)).await)
        }
        ActorRequest::GetPhone(ask) => {
            ask.responder().encode(Ok(runtime.0.backups.phone(ask.driver)))
        }
        ActorRequest::GetRideCopy(ask) => ask.responder().encode(runtime.ride_copy(ask.trip).await),
        ActorRequest::RestoreTrip(ask) => {
            ask.responder().encode(runtime.restore_trip(ask.copy).await)
        }
        ActorRequest::SettleTrip(ask) => ask.responder().encode(runtime.settle_trip(ask).await),
        ActorRequest::AnswerSafetyCheck(ask) => {
            ask.responder().encode(Box::pin(runtime.answer_safety_check(ask)).await)
        }
    }
}

impl Runtime {
    /// Proposes a command. The actor of a driver is the only writer of their record, so a command
    /// that changes it passes through that actor.
    async fn submit(&self, Submit { command, idempotency }: Submit) -> Result<Entity, Refusal> {
        let leaves_record = matches!(
            *command,
            Command::RegisterDriver { .. }
                | Command::ChangeContacts { .. }
                | Command::Rehearse { .. }
        );
        if let Key::Driver(id) = command.subject()
            && !leaves_record
        {
            let driver = self.change_driver(id, idempotency, *command).await?;
            return Ok(Entity::Driver(Box::new(driver)));
        }
        Ok(self.commit(idempotency, *command).await?.0)
    }
}

/// Returns what a phone must show when it connects: the offer that waits for an answer.
fn before(driver: &Driver) -> Vec<Push> {
    match &driver.current {
        Some(Commitment::Offered { offer }) => vec![Push::Offer(offer.clone())],
        Some(Commitment::Accepted { .. }) | None => Vec::new(),
    }
}

/// Stores the sockets of a node, and returns the offer that waits for each driver's answer.
fn sessions(
    runtime: &Runtime,
    sessions: Vec<(DriverId, Session)>,
) -> Result<Vec<(DriverId, Push)>, Refusal> {
    if sessions.len() > BATCH_MAX {
        return Err(Code::TooLarge.into());
    }
    let mut pushes = Vec::new();
    let now = runtime.world().clock.mono();
    for (driver, session) in sessions {
        runtime.0.drivers.set_session(driver, session, now);
        // The driver's shell pushes what this replica applies from now on, so the applied record is
        // enough. If the driver is not registered, or another node leads the partition, there is
        // nothing to push here. A new leader receives the socket as well.
        let world = runtime.world();
        if world.partitions.leader(driver.slot()) == Some(world.node)
            && let Some(record) = runtime.applied::<Driver>(Key::Driver(driver))
        {
            let record = runtime.with_times_left(record);
            pushes.extend(before(&record).into_iter().map(|push| (driver, push)));
        }
    }
    Ok(pushes)
}

/// Stores where drivers were seen, sends a message to cells with old positions, and returns the
/// drivers' availability.
fn standings(runtime: &Runtime, ask: GetAvailability) -> Result<AvailabilityReply, Refusal> {
    if ask.seen.len() > BATCH_MAX {
        return Err(Code::TooLarge.into());
    }
    let view = runtime.world().membership.view();
    let mut stand = AvailabilityReply::default();
    let mut moved: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
    let now = runtime.world().clock.mono();
    for (driver, ring_key, at) in ask.seen {
        match runtime.standing(driver) {
            Some(LocalAvailability::Authoritative(standing)) => stand.standings.push(standing),
            Some(LocalAvailability::Unregistered) => {
                stand.unregistered.push(driver);
                continue;
            }
            Some(LocalAvailability::Stale(standing)) => {
                stand.heard.push(standing);
                continue; // only the leader stores where drivers are
            }
            None => continue,
        }
        if let Some((ring_key, at)) = runtime.0.drivers.seen(driver, ring_key, at, now)
            && let Some(owner) = view.cell_owner(ring_key)
        {
            moved.entry(owner).or_default().push((ring_key, driver, at));
        }
    }
    for (node, moved) in moved {
        // If the message is lost, the old entry expires after the freshness window.
        runtime.send_once(Moved { node, moved });
    }
    Ok(stand)
}

/// Applies pings of cells that this node owns in the sender's ring.
fn pings(runtime: &Runtime, batch: &PingBatch) -> Result<PingFates, Refusal> {
    if batch.len() > BATCH_MAX {
        return Err(Code::TooLarge.into());
    }
    let read = batch.iter().collect::<Result<Vec<Ping>, BadPing>>();
    let pings = read.map_err(|error| Refusal::new(Code::BadPeer, error.to_string()))?;
    let mut fates = vec![PingFate::Refused; pings.len()];
    let mut groups = PingsByCell::default();
    groups.sort(runtime, &pings);
    for group in groups.touched() {
        group.apply(runtime, &pings, &mut fates);
    }
    Ok(PingFates::of(&fates))
}

/// Searches this node's cells within the circle, and those that the caller names. A demand is
/// posted to every cell that the ring assigns to this node, even to one without any pings. Other
/// waiting bookings are counted in the nearest of these cells. Its board contains every booking
/// that searches this far.
fn search(runtime: &Runtime, ask: Search) -> Result<Found, Refusal> {
    let world = runtime.world();
    let now = world.clock.mono();
    let Search { center, radius_m, need, seek, max, fresh_ms, ending_m, post, copies, .. } = ask;
    let query = Query { center, radius_m, need, seek, fresh_ms, max, ending_m };
    // Both nodes may have different rings for a moment, so the ring keys of either count.
    let mut ring_keys: BTreeSet<u64> = ask.ring_keys.into_iter().collect();
    let mut owned = Vec::new();
    if copies {
        let warm = |key: &u64| runtime.0.cells.find(*key).is_some_and(|cell| cell.is_warm(now));
        if !ring_keys.iter().all(warm) {
            return Err(Refusal::new(Code::NotOwner, "copies are missing or too new"));
        }
    } else {
        let near = world.membership.view().keys_within(center, radius_m);
        let mine = near.into_iter().filter(|key| key.owner == world.node);
        owned.extend(mine.map(|key| key.ring_key));
        ring_keys.extend(&owned);
    }
    let cell_of = |ring_key: u64| match post {
        Some(_) if owned.contains(&ring_key) => runtime.cell(ring_key),
        Some(_) | None => runtime.0.cells.find(ring_key),
    };
    let nearest = owned.first().copied().and_then(cell_of);
    let waiting = nearest.zip(post).map_or(0, |(cell, demand)| cell.waiting_near(&demand, now));
    // Older bookings have expired, unless a rule lets some of them search for longer.
    let within_ms = u64::from(world.policy.load().booking_ttl_ms);
    let found = ring_keys.into_iter().filter_map(|ring_key| {
        let cell = cell_of(ring_key)?;
        let Hits { candidates, ending, dropped } = cell.search(&query, post, now);
        let crowd = post.map(|demand| cell.crowd(&demand, within_ms, now)).unwrap_or_default();
        Some(Ok(Found { candidates, ending, waiting, dropped, crowd }))
    });
    let NearbyResult { candidates, ending, dropped, crowd, .. } = merge(found.map(Some), max);
    Ok(Found { candidates, ending, waiting, dropped, crowd })
}
