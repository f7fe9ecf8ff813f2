//! Serves the requests that this node owns. Each request has a short arm that names the actor or
//! the command.

use super::matching::search::{NearbyResult, merge};
use super::rides::driver;
use super::stages::{Part, outcome};
use super::store::LocalAvailability;
use super::{BATCH_MAX, Runtime, payments};
use crate::positions::pings_by_cell::PingsByCell;
use domain::geo::SEARCH_RADIUS_MAX_M;
use domain::positions::index::{Hits, Query};
use domain::rides::trip::Mover;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Entity, Whereabouts};
use proto::record::payments::{AdjustmentKind, BalanceChange};
use proto::record::people::party::Party;
use proto::record::positions::cell::{Crowd, Demand, Ping, PingFate, PingFates};
use proto::record::positions::pings::{BadPing, PingBatch};
use proto::record::{Booking, Driver, Initiator, Key, Trip};
use proto::rpc::{
    Accept, ActorRequest, AvailabilityReply, Found, GetAvailability, Moved, Push, Rpc, Search,
    Session, Submit,
};
use proto::{DriverId, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// Returns true for the frequent requests that may end with their caller: they only read, or they
/// never wait.
pub(crate) const fn needs_no_task(request: &ActorRequest) -> bool {
    matches!(
        request,
        ActorRequest::GetBooking(_)
            | ActorRequest::GetTrip(_)
            | ActorRequest::GetRider(_)
            | ActorRequest::GetDriver(_)
            | ActorRequest::Follow(_)
            | ActorRequest::Search(_)
            | ActorRequest::Pings(_)
            | ActorRequest::GetAvailability(_)
            | ActorRequest::UpdateAvailability(_)
            | ActorRequest::UpdateCopy(_)
            | ActorRequest::SetProgress(_)
            | ActorRequest::SearchSharing(_)
            | ActorRequest::TellBooking(_)
            | ActorRequest::Wake(_)
            | ActorRequest::Withdraw(_)
            | ActorRequest::Moved(_)
    )
}

/// Serves a request that came at `came_us`, in microseconds since 1970.
#[expect(clippy::too_many_lines, reason = "a table of all requests")]
pub(crate) async fn serve(
    runtime: &Runtime,
    request: ActorRequest,
    came_us: u64,
) -> Result<Vec<u8>, Refusal> {
    match request {
        ActorRequest::Submit(rpc) => rpc.responder().encode(runtime.submit(rpc).await),
        ActorRequest::GetDriver(rpc) => {
            let responder = rpc.responder();
            let driver = runtime.driver(rpc.driver).await;
            responder.encode(driver.map(|driver| runtime.with_times_left(driver)))
        }
        ActorRequest::Claim(rpc) => {
            let responder = rpc.responder();
            let message = |reply| driver::Message::Claim {
                booking: rpc.booking,
                score_ms: rpc.cost_ms.saturating_sub(rpc.priority_ms),
                contended: rpc.contended,
                soon: rpc.soon,
                joins: rpc.joins,
                reply,
            };
            responder.encode(runtime.call_driver(rpc.driver, message).await)
        }
        ActorRequest::HoldDriver(rpc) => {
            let responder = rpc.responder();
            let driver = rpc.offer.driver;
            let message = |reply| driver::Message::Hold { offer: Box::new(rpc.offer), reply };
            responder.encode(runtime.call_driver(driver, message).await)
        }
        ActorRequest::Accept(rpc) => {
            let responder = rpc.responder();
            let Accept { driver, offer, idempotency } = rpc;
            let message = |reply| driver::Message::Accept { offer, idempotency, reply };
            responder.encode(runtime.call_driver(driver, message).await)
        }
        ActorRequest::Decline(rpc) => {
            let responder = rpc.responder();
            let message = |reply| driver::Message::Decline {
                offer: rpc.offer,
                idempotency: rpc.idempotency,
                reply,
            };
            responder.encode(runtime.call_driver(rpc.driver, message).await)
        }
        ActorRequest::ReleaseDriver(rpc) => {
            let responder = rpc.responder();
            let message = |reply| driver::Message::Release {
                offer: rpc.offer,
                ended: rpc.ended,
                with_strike: rpc.with_strike,
                reply,
            };
            responder.encode(runtime.call_driver(rpc.driver, message).await)
        }
        ActorRequest::WalletEntries(rpc) => {
            rpc.responder().encode(runtime.wallet_entries(rpc).await)
        }
        ActorRequest::DriverAdjustments(rpc) => {
            rpc.responder().encode(runtime.adjustments_of(rpc).await)
        }
        ActorRequest::GetCancellationFee(rpc) => {
            rpc.responder().encode(Box::pin(runtime.cancellation_fee(rpc.trip)).await)
        }
        ActorRequest::RegisterSession(rpc) => {
            let responder = rpc.responder();
            let now = runtime.deps().clock.mono();
            runtime.0.drivers.set_session(rpc.driver, rpc.session, now);
            let driver = runtime.driver(rpc.driver).await;
            responder.encode(driver.map(|driver| before(&runtime.with_times_left(driver))))
        }
        ActorRequest::RefreshSessions(rpc) => {
            rpc.responder().encode(sessions(runtime, rpc.sessions))
        }
        ActorRequest::GetAvailability(rpc) => rpc.responder().encode(availabilities(runtime, rpc)),

        ActorRequest::GetPayments(rpc) => rpc.responder().encode(runtime.payments(rpc).await),
        ActorRequest::PayAgain(rpc) => {
            let responder = rpc.responder();
            let rider = rpc.rider;
            let idempotency = rpc.idempotency;
            let message = |reply| payments::Message::Pay { rider, idempotency, reply };
            responder.encode(runtime.call_payment(rpc.payment, message).await)
        }
        ActorRequest::LookUpPayment(rpc) => {
            let responder = rpc.responder();
            let message = |reply| payments::Message::LookUp { audit: rpc.audit, reply };
            responder.encode(runtime.call_payment(rpc.payment, message).await)
        }
        ActorRequest::WriteOff(rpc) => {
            let responder = rpc.responder();
            let idempotency = rpc.idempotency;
            let message = |reply| payments::Message::WriteOff { idempotency, reply };
            responder.encode(runtime.call_payment(rpc.payment, message).await)
        }
        ActorRequest::RefundPayment(rpc) => {
            let responder = rpc.responder();
            let minor = rpc.minor;
            let idempotency = rpc.idempotency;
            let message = |reply| payments::Message::Refund { minor, idempotency, reply };
            responder.encode(runtime.call_payment(rpc.payment, message).await)
        }
        ActorRequest::GetAccounts(rpc) => {
            rpc.responder().encode(runtime.accounts(rpc.slot, rpc.scope).await)
        }
        ActorRequest::GetTotals(rpc) => rpc.responder().encode(runtime.totals(rpc).await),
        ActorRequest::GetStatement(rpc) => {
            rpc.responder().encode(Box::pin(runtime.statement(rpc)).await)
        }
        ActorRequest::ReadDaybook(rpc) => {
            rpc.responder().encode(Box::pin(runtime.daybook(rpc)).await)
        }
        ActorRequest::GetBills(rpc) => rpc.responder().encode(runtime.bills(rpc).await),
        ActorRequest::GetRider(rpc) => rpc.responder().encode(runtime.rider(rpc.rider).await),
        ActorRequest::CreateBooking(rpc) => {
            let responder = rpc.responder();
            let deps = runtime.deps();
            let id = deps.booking_id(rpc.rider.slot());
            let command = Command::CreateBooking {
                booking: id,
                rider: rpc.rider,
                details: rpc.details,
                terms: rpc.terms,
            };
            let booking: Booking = runtime.propose(rpc.idempotency, command).await?;
            if !booking.state.is_searching() {
                // A booking for later has no actor until it is due.
            } else if booking.id == id {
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
        ActorRequest::GetBooking(rpc) => rpc.responder().encode(runtime.booking(rpc.booking).await),
        ActorRequest::CancelBooking(rpc) => rpc.responder().encode(runtime.cancel(rpc).await),
        ActorRequest::SearchAgain(rpc) => {
            rpc.responder().encode(Box::pin(runtime.search_again(rpc)).await)
        }
        ActorRequest::OfferTo(rpc) => rpc.responder().encode(runtime.offer_to(rpc).await),
        ActorRequest::AssignBooking(rpc) => {
            let responder = rpc.responder();
            let deps = runtime.deps();
            let slot = rpc.booking.slot();
            let new_id = deps.trip_id(slot);
            let booking = rpc.booking;
            let offer = rpc.offer;
            let driver = rpc.driver;
            let card = rpc.card;
            let (after, rules) = (rpc.after, runtime.trip_rules(booking));
            let command =
                Command::Assign { booking, offer, driver, trip: new_id, card, after, rules };
            let assigned = runtime.propose::<Trip>(None, command).await;
            if let Ok(trip) = &assigned {
                runtime.watch_trip(trip);
                runtime.watch_next_ride(trip);
                runtime.0.bookings.assigned(booking, offer);
            }
            responder.encode(assigned)
        }
        ActorRequest::YieldDriver(rpc) => {
            let responder = rpc.responder();
            runtime.yield_driver(rpc.booking, rpc.driver);
            responder.encode(Ok(()))
        }
        ActorRequest::TellBooking(rpc) => {
            let responder = rpc.responder();
            runtime.0.bookings.offer_ended(rpc.booking, rpc.offer, rpc.news);
            responder.encode(Ok(()))
        }
        ActorRequest::Wake(rpc) => {
            let responder = rpc.responder();
            for (booking, car) in rpc.woken {
                runtime.0.bookings.wake(booking, car);
            }
            responder.encode(Ok(()))
        }
        ActorRequest::GetTrip(rpc) => {
            rpc.responder().encode(runtime.trip_with_driver(rpc.trip).await)
        }
        ActorRequest::DriverStep(rpc) => {
            let responder = rpc.responder();
            let mover = Mover {
                by: Initiator::Driver,
                driver: Some(rpc.driver),
                rider: None,
                car: Whereabouts::default(),
            };
            responder.encode(
                runtime.step_trip(rpc.trip, rpc.step, mover, rpc.staff, rpc.idempotency).await,
            )
        }
        ActorRequest::RiderStep(rpc) => {
            let responder = rpc.responder();
            let mover = Mover {
                by: Initiator::Rider,
                driver: None,
                rider: Some(rpc.rider),
                car: Whereabouts::default(),
            };
            responder.encode(
                runtime.step_trip(rpc.trip, rpc.step, mover, rpc.staff, rpc.idempotency).await,
            )
        }
        ActorRequest::RateTrip(rpc) => rpc.responder().encode(runtime.rate(rpc).await),
        ActorRequest::OperatorStep(rpc) => {
            let responder = rpc.responder();
            let mover = Mover {
                by: Initiator::System,
                driver: None,
                rider: None,
                car: Whereabouts::default(),
            };
            responder.encode(
                runtime.step_trip(rpc.trip, rpc.step, mover, rpc.staff, rpc.idempotency).await,
            )
        }
        ActorRequest::AddTrail(rpc) => rpc.responder().encode(runtime.add_trail(rpc).await),
        ActorRequest::ReadTrail(rpc) => rpc.responder().encode(runtime.trail(rpc).await),

        ActorRequest::Pings(rpc) => rpc.responder().encode(pings(runtime, &rpc.pings)),
        ActorRequest::Search(rpc) => {
            let responder = rpc.responder();
            let began_us = runtime.stage_begins();
            let post = rpc.post;
            let found = search(runtime, rpc);
            if let Some(Demand { booking, age_ms, .. }) = post {
                let part = Part::Cells { age_ms, node: runtime.deps().node };
                runtime.stage_ended(booking, part, began_us, outcome(&found));
            }
            responder.encode(found)
        }
        ActorRequest::UpdateCopy(rpc) => {
            let responder = rpc.responder();
            runtime.0.cells.update_availability(rpc.ring_key, rpc.availability);
            responder.encode(Ok(()))
        }
        ActorRequest::OneWay(rpc) => rpc.responder().encode(runtime.take_one_way(rpc).await),
        ActorRequest::Withdraw(rpc) => {
            let responder = rpc.responder();
            let view = runtime.deps().membership.view();
            for ring_key in view.owners_within(rpc.pickup, rpc.radius_m).into_values().flatten() {
                runtime.0.cells.withdraw(ring_key, rpc.booking, rpc.found);
            }
            responder.encode(Ok(()))
        }
        ActorRequest::UpdateAvailability(rpc) => {
            let responder = rpc.responder();
            runtime.0.cells.update_availability(rpc.ring_key, rpc.availability);
            responder.encode(Ok(()))
        }
        ActorRequest::Moved(rpc) => {
            let responder = rpc.responder();
            for (ring_key, driver, at) in rpc.moved {
                runtime.0.cells.forget(ring_key, driver, at);
            }
            responder.encode(Ok(()))
        }
        ActorRequest::ListRecords(rpc) => rpc.responder().encode(runtime.list(&rpc.query).await),
        ActorRequest::ListJobs(rpc) => rpc.responder().encode(runtime.jobs(rpc.query).await),
        ActorRequest::FindPeople(rpc) => {
            rpc.responder().encode(runtime.find_people(rpc.scope, &rpc.text).await)
        }
        ActorRequest::RiderBookings(rpc) => rpc.responder().encode(runtime.bookings_of(rpc).await),
        ActorRequest::DriverTrips(rpc) => rpc.responder().encode(runtime.trips_of(rpc).await),
        ActorRequest::PushDown(rpc) => {
            rpc.responder().encode(Ok(runtime.deps().sockets.show(rpc.session, rpc.push).await))
        }
        ActorRequest::Follow(rpc) => rpc.responder().encode(runtime.follow(rpc.follows).await),
        ActorRequest::GetDriverCells(rpc) => {
            rpc.responder().encode(runtime.driver_cells(&rpc.drivers))
        }
        ActorRequest::GetPositions(rpc) => rpc.responder().encode(runtime.positions(rpc.sought)),
        ActorRequest::Areas(rpc) => rpc.responder().encode(runtime.areas(rpc.scope, rpc.of)),
        ActorRequest::GetSurgeTables(rpc) => {
            rpc.responder().encode(runtime.surge_tables(rpc).await)
        }
        ActorRequest::GetTravelTimes(rpc) => {
            rpc.responder().encode(runtime.travel_times(rpc.id).await)
        }
        ActorRequest::Loads(rpc) => rpc.responder().encode(Ok(runtime.heaviest())),
        ActorRequest::GetMapView(rpc) => {
            rpc.responder().encode(Ok(runtime.map_view(rpc.scope, rpc.query).await))
        }
        ActorRequest::GetLogins(rpc) => rpc.responder().encode(runtime.logins(rpc.person).await),
        ActorRequest::GetReach(rpc) => rpc.responder().encode(runtime.reach(rpc.party).await),
        ActorRequest::HasSocket(rpc) => {
            rpc.responder().encode(Ok(runtime.deps().sockets.has(rpc.session)))
        }
        ActorRequest::SearchSharing(rpc) => {
            rpc.responder().encode(Ok(runtime.search_sharing(&rpc.query, &rpc.ring_keys)))
        }
        ActorRequest::SetProgress(rpc) => {
            let responder = rpc.responder();
            runtime.note_progress(rpc);
            responder.encode(Ok(()))
        }
        ActorRequest::AdviseDriver(rpc) => rpc.responder().encode(runtime.advise_driver(rpc).await),
        ActorRequest::NextInQueue(rpc) => rpc.responder().encode(runtime.next_in_queue(rpc).await),
        ActorRequest::GetQueue(rpc) => rpc.responder().encode(runtime.queue(rpc.zone).await),
        ActorRequest::Explain(rpc) => {
            rpc.responder().encode(Ok(runtime.explain(rpc.booking).await))
        }
        // An exchange holds several records, for which other requests need no memory.
        ActorRequest::ExchangeCopies(rpc) => {
            rpc.responder().encode(Box::pin(runtime.back_up(rpc.phone)).await)
        }
        ActorRequest::GetPhone(rpc) => {
            rpc.responder().encode(Ok(runtime.0.backups.phone(rpc.driver)))
        }
        ActorRequest::GetRideCopy(rpc) => rpc.responder().encode(runtime.ride_copy(rpc.trip).await),
        ActorRequest::RestoreTrip(rpc) => {
            rpc.responder().encode(runtime.restore_trip(rpc.copy).await)
        }
        ActorRequest::SettleTrip(rpc) => rpc.responder().encode(runtime.settle_trip(rpc).await),
        ActorRequest::AnswerSafetyCheck(rpc) => {
            rpc.responder().encode(Box::pin(runtime.answer_safety_check(rpc)).await)
        }
    }
}

impl Runtime {
    /// Proposes a command. The actor of a driver is the only writer of their record, so a command
    /// that changes it passes through that actor.
    async fn submit(&self, Submit { command, idempotency }: Submit) -> Result<Entity, Refusal> {
        if let Command::MergePerson { copy } = *command {
            return self.merge_person(copy).await;
        }
        if let Command::Erase { party: Party::Driver(id), .. } = *command {
            let erased = self.commit(None, *command).await?;
            self.0.drivers.stop_those(|driver| *driver == id);
            self.0.backups.forget_those(|driver| *driver == id);
            return Ok(erased);
        }
        if let Command::AdjustBalance { change: BalanceChange::Post { adjustment, force }, .. } =
            *command
            && adjustment.kind == AdjustmentKind::Payout
            && !force
            && self.are_payments_off()
        {
            let detail = "payments are off; record only payouts that have been made, with `force`, \
                          and then run `hansom on payments`";
            return Err(Refusal::new(Code::NotReady, detail));
        }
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
        let moves_money = matches!(
            *command,
            Command::FundWallet { .. } | Command::PayShare { .. } | Command::CreditShare { .. }
        );
        let entity = self.commit(idempotency, *command).await?;
        if moves_money && let Entity::Rider(rider) = &entity {
            self.send_outbox(rider.id);
        }
        Ok(entity)
    }
}

/// Returns what a phone must show when it connects: the offer that waits for a response.
fn before(driver: &Driver) -> Vec<Push> {
    driver.offered().cloned().map(Push::Offer).into_iter().collect()
}

/// Stores the sockets of a node, and returns the offer that waits for each driver's response.
fn sessions(
    runtime: &Runtime,
    sessions: Vec<(DriverId, Session)>,
) -> Result<Vec<(DriverId, Push)>, Refusal> {
    if sessions.len() > BATCH_MAX {
        return Err(Code::TooLarge.into());
    }
    let mut pushes = Vec::new();
    let now = runtime.deps().clock.mono();
    for (driver, session) in sessions {
        runtime.0.drivers.set_session(driver, session, now);
        // The driver's actor pushes what this replica applies from now on, so the applied record is
        // enough. If the driver is not registered, or another node leads the partition, there is
        // nothing to push here. A new leader receives the socket as well. A driver without an actor has
        // no offer, or gets it when the actor has recovered.
        if runtime.0.drivers.has_actor(driver)
            && let Some(record) = runtime.applied_as_leader::<Driver>(Key::Driver(driver))
        {
            let record = runtime.with_times_left(record);
            pushes.extend(before(&record).into_iter().map(|push| (driver, push)));
        }
    }
    Ok(pushes)
}

/// Stores where drivers were seen, sends a message to cells with old positions, and returns the
/// drivers' availability.
fn availabilities(
    runtime: &Runtime,
    request: GetAvailability,
) -> Result<AvailabilityReply, Refusal> {
    if request.seen.len() > BATCH_MAX {
        return Err(Code::TooLarge.into());
    }
    let view = runtime.deps().membership.view();
    let mut stand = AvailabilityReply::default();
    let mut moved: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
    let now = runtime.deps().clock.mono();
    for (driver, ring_key, at) in request.seen {
        match runtime.availability(driver) {
            Some(LocalAvailability::Authoritative(availability)) => {
                stand.availabilities.push(availability)
            }
            Some(LocalAvailability::Unregistered) => {
                stand.unregistered.push(driver);
                continue;
            }
            Some(LocalAvailability::Stale(availability)) => {
                stand.heard.push(availability);
                continue; // only the leader stores where drivers are
            }
            None => continue,
        }
        if let Some((ring_key, at)) = runtime.0.drivers.seen(driver, ring_key, at, now) {
            for node in runtime.replicas_of(&view, ring_key) {
                moved.entry(node).or_default().push((ring_key, driver, at));
            }
        }
    }
    for (node, moved) in moved {
        // If the message is lost, the old entry expires after the freshness window.
        runtime.send_once(Moved { node, moved });
    }
    Ok(stand)
}

/// Applies pings of cells of which this node is a replica in the sender's ring.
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
/// that searches this far. A far search also gets the cars of this node's other cells.
fn search(runtime: &Runtime, request: Search) -> Result<Found, Refusal> {
    let deps = runtime.deps();
    let now = deps.clock.mono();
    let Search { center, radius_m, need, seek, max, fresh_ms, ending_m, post, copies, .. } =
        request;
    let query =
        Query { center, radius_m, need, seek, fresh_ms, max, ending_m, scope: request.scope };
    let circle_m = post.map_or(radius_m, |demand| demand.radius_m).min(SEARCH_RADIUS_MAX_M);
    // Both nodes may have different rings for a moment, so the ring keys of either count.
    let mut ring_keys: BTreeSet<u64> = request.ring_keys.into_iter().collect();
    let mut owned = Vec::new();
    if copies {
        let placement = runtime.placement();
        if !ring_keys.iter().all(|key| placement.is_warm_here(*key)) {
            return Err(Refusal::new(Code::NotOwner, "copies are missing or too new"));
        }
    } else {
        let near = deps.membership.view().keys_within(center, circle_m);
        let mine = near.into_iter().filter(|key| key.owner == deps.node);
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
    let within_ms = u64::from(deps.policy.load().booking_ttl_ms);
    let far = (radius_m > circle_m).then(|| {
        let candidates = runtime.search_far(query, &ring_keys, now);
        Ok(Found {
            candidates,
            ending: Vec::new(),
            waiting,
            dropped: Vec::new(),
            crowd: Crowd::default(),
        })
    });
    let found = ring_keys.into_iter().filter_map(|ring_key| {
        let cell = cell_of(ring_key)?;
        let Hits { candidates, ending, dropped } = cell.search(&query, post, now);
        let crowd = post.map(|demand| cell.crowd(&demand, within_ms, now)).unwrap_or_default();
        Some(Ok(Found { candidates, ending, waiting, dropped, crowd }))
    });
    let NearbyResult { candidates, ending, dropped, crowd, .. } =
        merge(found.chain(far).map(Some), max);
    Ok(Found { candidates, ending, waiting, dropped, crowd })
}
