//! Serves the requests that this node owns. Each request has a short arm that names the shell or
//! the command.

use super::search::{NearbyResult, merge};
use super::stages::{Part, outcome};
use super::store::LocalAvailability;
use super::{BATCH_MAX, Runtime, driver, payments};
use crate::cell::index::{Hits, Query};
use crate::runtime::cell::pings_by_cell::PingsByCell;
use crate::trip::Mover;
use proto::code::{Code, Refusal};
use proto::record::ask::{
    Accept, AcceptNowOrNext, AcceptReply, AvailabilityReply, Found, GetAvailability, Moved,
    PromiseBooking, Push, Request, Search, Session,
};
use proto::record::cell::{Demand, Ping, PingFate, PingFates};
use proto::record::command::Command;
use proto::record::pings::{BadPing, PingBatch};
use proto::record::{Actor, Commitment, Driver, Key};
use proto::{DriverId, NodeId, codec};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

fn encoded<T: Serialize>(answer: Result<T, Refusal>) -> Result<Vec<u8>, Refusal> {
    answer.map(|answer| codec::encode(&answer))
}

/// Serves a request that came at `came_us`, in microseconds since 1970.
#[expect(clippy::too_many_lines, reason = "a table of all requests")]
pub(super) async fn serve(
    runtime: &Runtime,
    request: Request,
    came_us: u64,
) -> Result<Vec<u8>, Refusal> {
    match request {
        Request::RegisterDriver(ask) => {
            let driver = ask.driver;
            let command = Command::RegisterDriver {
                driver,
                external_id: ask.external_id,
                name: ask.name,
                city: ask.city,
                vehicle: ask.vehicle,
                kyc: ask.kyc,
                profile: ask.profile,
            };
            encoded(runtime.propose_driver(driver, ask.idempotency, command).await)
        }
        Request::GetDriver(ask) => {
            let driver = runtime.driver(ask.driver).await;
            encoded(driver.map(|driver| runtime.with_times_left(driver)))
        }
        Request::SetDuty(ask) => {
            let command = Command::SetDuty { driver: ask.driver, online: ask.online };
            encoded(runtime.change_driver(ask.driver, ask.idempotency, command).await)
        }
        Request::BanDriver(ask) => {
            let command = Command::BanDriver { driver: ask.driver, ban: ask.ban };
            encoded(runtime.change_driver(ask.driver, ask.idempotency, command).await)
        }
        Request::ChangeDriver(ask) => {
            let driver = ask.driver;
            let command = Command::ChangeDriver { driver, changes: ask.changes, by: ask.by };
            encoded(runtime.change_driver(driver, ask.idempotency, command).await)
        }
        Request::SetKyc(ask) => {
            let command = Command::SetKyc { driver: ask.driver, kyc: ask.kyc };
            encoded(runtime.change_driver(ask.driver, ask.idempotency, command).await)
        }
        Request::Claim(ask) => {
            let message = |reply| driver::Message::Claim {
                booking: ask.booking,
                score_ms: ask.cost_ms.saturating_sub(ask.priority_ms),
                contended: ask.contended,
                soon: ask.soon,
                reply,
            };
            encoded(runtime.ask_driver(ask.driver, message).await)
        }
        Request::HoldDriver(ask) => {
            let driver = ask.offer.driver;
            let message = |reply| driver::Message::Hold { offer: Box::new(ask.offer), reply };
            encoded(runtime.ask_driver(driver, message).await)
        }
        Request::HoldNext(ask) => {
            let driver = ask.offer.driver;
            let message = |reply| driver::Message::HoldNext { offer: Box::new(ask.offer), reply };
            encoded(runtime.ask_driver(driver, message).await)
        }
        Request::Accept(ask) => {
            let Accept { driver, offer, idempotency } = ask;
            let message = |reply| driver::Message::Accept { offer, idempotency, reply };
            encoded(match runtime.ask_driver(driver, message).await {
                Ok(AcceptReply::Trip(trip)) => Ok(*trip),
                Ok(AcceptReply::Next { .. }) => {
                    Err(Refusal::new(Code::Retry, "accepted, but the current ride must end first"))
                }
                Err(refusal) => Err(refusal),
            })
        }
        Request::AcceptNowOrNext(ask) => {
            let AcceptNowOrNext { driver, offer, idempotency } = ask;
            let message = |reply| driver::Message::Accept { offer, idempotency, reply };
            encoded(runtime.ask_driver(driver, message).await)
        }
        Request::Decline(ask) => {
            let message = |reply| driver::Message::Decline {
                offer: ask.offer,
                idempotency: ask.idempotency,
                reply,
            };
            encoded(runtime.ask_driver(ask.driver, message).await)
        }
        Request::ReleaseDriver(ask) => {
            let message = |reply| driver::Message::Release {
                offer: ask.offer,
                ended: ask.ended,
                with_strike: false,
                reply,
            };
            encoded(runtime.ask_driver(ask.driver, message).await)
        }
        Request::ReleaseWithStrike(ask) => {
            let message = |reply| driver::Message::Release {
                offer: ask.offer,
                ended: Some(ask.ended),
                with_strike: true,
                reply,
            };
            encoded(runtime.ask_driver(ask.driver, message).await)
        }
        Request::AddRating(ask) => {
            let command = Command::AddRating { rating: ask.rating };
            encoded(runtime.change_driver(ask.rating.driver, None, command).await.map(drop))
        }
        Request::AdjustBalance(ask) => {
            let driver = ask.driver;
            let command =
                Command::AdjustBalance { driver, change: ask.change, signature: ask.signature };
            encoded(runtime.change_driver(driver, ask.idempotency, command).await)
        }
        Request::Collected(ask) => {
            let command = Command::Collected { driver: ask.driver, trip: ask.trip };
            encoded(runtime.change_driver(ask.driver, None, command).await.map(drop))
        }
        Request::DriverAdjustments(ask) => encoded(runtime.adjustments_of(ask).await),
        Request::GetCancellationFee(ask) => {
            encoded(Box::pin(runtime.cancellation_fee(ask.trip)).await)
        }
        Request::RegisterSession(ask) => {
            let now = runtime.world().clock.mono();
            runtime.0.drivers.set_session(ask.driver, ask.session, now);
            let driver = runtime.driver(ask.driver).await;
            encoded(driver.map(|driver| before(&runtime.with_times_left(driver))))
        }
        Request::RefreshSessions(ask) => encoded(sessions(runtime, ask.sessions)),
        Request::GetAvailability(ask) => encoded(standings(runtime, ask)),

        Request::RegisterRider(ask) => {
            let rider = ask.rider;
            let external_id = ask.external_id;
            let name = ask.name;
            let profile = ask.profile;
            let command = Command::RegisterRider { rider, external_id, name, profile };
            encoded(runtime.propose_rider(rider.slot(), ask.idempotency, command).await)
        }
        Request::BanRider(ask) => {
            let command = Command::BanRider { rider: ask.rider, ban: ask.ban };
            encoded(runtime.propose_rider(ask.rider.slot(), ask.idempotency, command).await)
        }
        Request::ChangeRider(ask) => {
            let command = Command::ChangeRider { rider: ask.rider, changes: ask.changes };
            encoded(runtime.propose_rider(ask.rider.slot(), ask.idempotency, command).await)
        }
        Request::SetCard(ask) => {
            let command = Command::SetCard { rider: ask.rider, card: ask.card };
            encoded(runtime.propose_rider(ask.rider.slot(), ask.idempotency, command).await)
        }
        Request::GetPayments(ask) => encoded(runtime.payments(ask).await),
        Request::PayAgain(ask) => {
            let rider = ask.rider;
            let idempotency = ask.idempotency;
            let message = |reply| payments::Message::Pay { rider, idempotency, reply };
            encoded(runtime.ask_payment(ask.payment, message).await)
        }
        Request::LookUpPayment(ask) => {
            let message = |reply| payments::Message::LookUp { audit: ask.audit, reply };
            encoded(runtime.ask_payment(ask.payment, message).await)
        }
        Request::WriteOff(ask) => {
            let idempotency = ask.idempotency;
            let message = |reply| payments::Message::WriteOff { idempotency, reply };
            encoded(runtime.ask_payment(ask.payment, message).await)
        }
        Request::RefundPayment(ask) => {
            let minor = ask.minor;
            let idempotency = ask.idempotency;
            let message = |reply| payments::Message::Refund { minor, idempotency, reply };
            encoded(runtime.ask_payment(ask.payment, message).await)
        }
        Request::GetBooks(ask) => encoded(runtime.books(ask.slot).await),
        Request::GetTotals(ask) => encoded(runtime.totals(ask).await),
        Request::GetBills(ask) => encoded(runtime.bills(ask).await),
        Request::GetRider(ask) => encoded(runtime.rider(ask.rider).await),
        Request::CreateBooking(ask) => {
            let world = runtime.world();
            let slot = ask.rider.slot();
            let command = Command::CreateBooking {
                booking: world.booking_id(slot),
                rider: ask.rider,
                pickup: ask.pickup,
                destination: ask.destination,
                payment_method: ask.payment_method,
                terms: ask.terms,
            };
            let (booking, at) = runtime.propose_booking_at(slot, ask.idempotency, command).await?;
            if booking.created_at == at {
                // This command has created the booking. A repeat returns an old snapshot.
                runtime.stage_ended(booking.id, Part::Create, came_us, "OK");
                runtime.dispatch(booking.clone());
            } else if !runtime.0.bookings.has(booking.id) {
                // The first command may have been committed after this node gave up on it. Then
                // nothing searches for a driver yet.
                runtime.recover_booking(booking.id);
            }
            encoded(Ok(booking))
        }
        Request::GetBooking(ask) => encoded(runtime.booking(ask.booking).await),
        Request::CancelBooking(ask) => encoded(runtime.cancel(ask).await),
        Request::OfferTo(ask) => encoded(runtime.offer_to(ask).await),
        Request::AssignBooking(ask) => {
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
            let assigned = runtime.propose_trip(slot, None, command).await;
            if let Ok(trip) = &assigned {
                runtime.watch_trip(trip);
                runtime.0.bookings.assigned(booking, offer);
            }
            encoded(assigned)
        }
        Request::PromiseBooking(ask) => {
            let PromiseBooking { booking, offer, driver } = ask;
            let command = Command::Promise { booking, offer, driver };
            encoded(runtime.promise(command, booking, offer).await)
        }
        Request::EndPromise(ask) => encoded(runtime.end_promise(ask).await),
        Request::YieldDriver(ask) => {
            runtime.ask_to_yield(ask.booking, ask.driver);
            encoded(Ok(()))
        }
        Request::TellBooking(ask) => {
            runtime.0.bookings.offer_ended(ask.booking, ask.offer, ask.news);
            encoded(Ok(()))
        }
        Request::Wake(ask) => {
            for (booking, car) in ask.woken {
                runtime.0.bookings.wake(booking, car);
            }
            encoded(Ok(()))
        }
        Request::GetTrip(ask) => encoded(runtime.trip(ask.trip).await),
        Request::DriverStep(ask) => {
            let mover =
                Mover { by: Actor::Driver, driver: Some(ask.driver), rider: None, car: None };
            encoded(runtime.step_trip(ask.trip, ask.step, mover, ask.idempotency).await)
        }
        Request::RiderStep(ask) => {
            let mover = Mover { by: Actor::Rider, driver: None, rider: Some(ask.rider), car: None };
            let stepped = runtime.step_trip(ask.trip, ask.step, mover, ask.idempotency).await;
            if let Ok(trip) = &stepped {
                // The only step of riders is to cancel.
                runtime.penalise_rider(trip.booking);
            }
            encoded(stepped)
        }
        Request::RateTrip(ask) => encoded(runtime.rate(ask).await),
        Request::OperatorStep(ask) => {
            let mover = Mover { by: Actor::System, driver: None, rider: None, car: None };
            encoded(runtime.step_trip(ask.trip, ask.step, mover, ask.idempotency).await)
        }
        Request::AddTrail(ask) => encoded(runtime.add_trail(ask).await),
        Request::ReadTrail(ask) => encoded(runtime.trail(ask).await),

        Request::Pings(ask) => encoded(pings(runtime, &ask.pings)),
        Request::Search(ask) => {
            let began_us = runtime.stage_begins();
            let post = ask.post;
            let found = search(runtime, ask);
            if let Some(Demand { booking, age_ms, .. }) = post {
                let part = Part::Cells { age_ms, node: runtime.world().node };
                runtime.stage_ended(booking, part, began_us, outcome(&found));
            }
            encoded(found)
        }
        Request::ReplicateCells(ask) => {
            runtime.take_copies(ask);
            encoded(Ok(()))
        }
        Request::Withdraw(ask) => {
            let view = runtime.world().membership.view();
            for ring_key in view.owners_within(ask.pickup, ask.radius_m).into_values().flatten() {
                runtime.0.cells.withdraw(ring_key, ask.booking, ask.found);
            }
            encoded(Ok(()))
        }
        Request::UpdateAvailability(ask) => {
            runtime.0.cells.update_availability(ask.ring_key, ask.standing);
            encoded(Ok(()))
        }
        Request::Moved(ask) => {
            for (ring_key, driver, at) in ask.moved {
                runtime.0.cells.forget(ring_key, driver, at);
            }
            encoded(Ok(()))
        }
        Request::ListRecords(ask) => encoded(runtime.list(&ask.query).await),
        Request::FindPeople(ask) => encoded(runtime.find_people(&ask.text).await),
        Request::RiderBookings(ask) => encoded(runtime.bookings_of(ask).await),
        Request::DriverTrips(ask) => encoded(runtime.trips_of(ask).await),
        Request::PushDown(ask) => {
            encoded(Ok(runtime.world().sockets.show(ask.session, ask.push).await))
        }
        Request::Follow(ask) => encoded(runtime.follow(ask.follows).await),
        Request::GetDriverCells(ask) => encoded(runtime.whereabouts(&ask.drivers)),
        Request::GetPositions(ask) => encoded(runtime.fixes(ask.sought)),
        Request::Areas(ask) => encoded(runtime.areas(ask.of)),
        Request::GetMarkets(ask) => encoded(runtime.markets(ask).await),
        Request::Loads(_) => encoded(Ok(runtime.heaviest())),
        Request::GetMapView(ask) => encoded(Ok(runtime.map_view(ask.query).await)),
        Request::ChangeContacts(ask) => encoded(runtime.change_contacts(ask).await),
        Request::GetReach(ask) => encoded(runtime.reach(ask.party).await),
        Request::HasSocket(ask) => encoded(Ok(runtime.world().sockets.has(ask.session))),
        Request::SetRiderAboard(ask) => {
            runtime.note_aboard(ask);
            encoded(Ok(()))
        }
        Request::NextInQueue(ask) => encoded(runtime.next_in_queue(ask).await),
        Request::GetQueue(ask) => encoded(runtime.queue(ask.zone).await),
        Request::Explain(ask) => encoded(Ok(runtime.explain(ask.booking).await)),
        // An exchange holds several records, for which other requests need no memory.
        Request::BackUp(ask) => encoded(Box::pin(runtime.back_up(ask)).await),
        Request::GetPhone(ask) => encoded(Ok(runtime.0.backups.phone(ask.driver))),
        Request::GetRideCopy(ask) => encoded(runtime.ride_copy(ask.trip).await),
        Request::RestoreTrip(ask) => encoded(runtime.restore_trip(ask.copy).await),
        Request::SettleTrip(ask) => encoded(runtime.settle_trip(ask).await),
        Request::Rehearse(ask) => {
            let slot = ask.command.subject().slot();
            let command = Command::Rehearse { command: ask.command };
            encoded(runtime.propose_for_all(slot, command).await)
        }
        Request::Consensus(_) => {
            Err(Refusal::new(Code::BadPeer, "actors do not accept frames for the ledger"))
        }
        Request::StoreEntries(_) | Request::CompareIncidents(_) | Request::FetchEntries(_) => {
            Err(Refusal::new(Code::BadPeer, "actors do not accept entries of incidents"))
        }
        Request::ReadEvents(_)
        | Request::GetSink(_)
        | Request::RewindSink(_)
        | Request::ForgetSink(_) => {
            Err(Refusal::new(Code::BadPeer, "actors do not send events to other systems"))
        }
        Request::AnswerSafetyCheck(ask) => {
            encoded(Box::pin(runtime.answer_safety_check(ask)).await)
        }
        Request::GetDrill(_) => {
            Err(Refusal::new(Code::BadPeer, "actors do not know other regions"))
        }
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
