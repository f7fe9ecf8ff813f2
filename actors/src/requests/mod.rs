//! Serves the RPCs for the partitions and map cells that this node owns. One `match` passes each
//! request to its actor or service.

pub(crate) mod admission;
pub(crate) mod follow;
mod people;
mod people_search;
pub(crate) mod phone_backup;
pub(crate) mod reports;
mod totals;

use crate::deps::Sockets;
use crate::dispatch::Dispatcher;
use crate::driver::Drivers;
use crate::driver::tracker::DriverTracker;
use crate::env::Env;
use crate::history::reach_of;
use crate::load_shedding::LoadShedder;
use crate::locate::LAST_KNOWN_MAX;
use crate::payments::Payments;
use crate::peers::Peers;
use crate::queue::Queues;
use crate::stages::{DispatchPart, outcome};
use crate::store::Store;
use crate::supply::Cells;
use crate::supply::search::Searcher;
use crate::trip::Trips;
use crate::{driver, payments};
use domain::matching::dispatch::WIDEST_RADIUS_M;
use domain::rides::trip::StepInitiator;
use follow::Followers;
use ledger::{Reach, spans};
use people_search::Scans;
use phone_backup::PhoneBackups;
use proto::code::{Code, Refusal};
use proto::record::admin::map::NodeStats;
use proto::record::command::{CarLocation, Command, Entity};
use proto::record::payments::{AdjustmentKind, BalanceChange};
use proto::record::positions::cell::Demand;
use proto::record::{Initiator, Key};
use proto::rpc::{Accept, ActorRequest, LastPosition, Rpc, Submit, ride_tags};
use proto::{DriverId, RiderId};
use reports::Reports;
use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Routes each request to the actor or service that handles it.
pub(crate) struct Handlers {
    pub(crate) env: Arc<Env>,
    pub(crate) store: Arc<Store>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) shedder: Arc<LoadShedder>,
    pub(crate) cells: Arc<Cells>,
    pub(crate) searcher: Arc<Searcher>,
    pub(crate) dispatcher: Arc<Dispatcher>,
    pub(crate) trips: Arc<Trips>,
    pub(crate) drivers: Arc<Drivers>,
    pub(crate) tracker: Arc<DriverTracker>,
    pub(crate) payments: Arc<Payments>,
    pub(crate) queues: Arc<Queues>,
    pub(crate) backups: Arc<PhoneBackups>,
    pub(crate) followers: Followers,
    pub(crate) reports: Reports,
    pub(crate) scans: Scans,
    pub(crate) sockets: Arc<dyn Sockets>,
    pub(crate) figures: Arc<dyn Fn() -> NodeStats + Send + Sync>,
}

/// A `match` over all requests. Each arm returns the response type of its request, which is then
/// encoded.
macro_rules! respond {
    ($request:ident; $($name:ident($rpc:ident) => $response:expr,)+) => {
        match $request {
            $(ActorRequest::$name($rpc) => $rpc.responder().encode(tagged($response)),)+
        }
    };
}

/// Gives the spans of a sampled request the ids of the ride in its response.
fn tagged<T: Any>(response: Result<T, Refusal>) -> Result<T, Refusal> {
    response.inspect(|it| spans::tag(|| ride_tags(it)))
}

fn initiator(by: Initiator, driver: Option<DriverId>, rider: Option<RiderId>) -> StepInitiator {
    StepInitiator { by, driver, rider, car: CarLocation::default() }
}

impl Handlers {
    /// Serves a request that came at `received_us`, in microseconds since 1970.
    #[expect(clippy::too_many_lines, reason = "a table of all requests")]
    async fn serve(&self, request: ActorRequest, received_us: u64) -> Result<Vec<u8>, Refusal> {
        // Rare handlers with large futures are boxed, so that other requests need no memory for
        // them.
        respond! { request;
            // Supply
            Pings(rpc) => self.cells.apply_pings(&rpc.pings),
            CopyPositions(rpc) => self.cells.apply_copies(&rpc.pings, &rpc.silent_ms),
            Search(rpc) => {
                let began_us = self.env.stage_begins();
                let post = rpc.post;
                self.env.counters.searches_far.add(u64::from(rpc.radius_m > WIDEST_RADIUS_M));
                let found = self.searcher.serve_search(rpc).await;
                if let Some(Demand { booking, age_ms, .. }) = post {
                    let part = DispatchPart::Cells { age_ms, node: self.env.node };
                    self.env.stage_ended(booking, part, began_us, outcome(&found));
                }
                found
            },
            UpdateCopy(rpc) => {
                self.cells.update_availability(rpc.ring_key, rpc.availability);
                Ok(())
            },
            Withdraw(rpc) => {
                let view = self.peers.membership.view();
                for ring_key in view.owners_within(rpc.pickup, rpc.radius_m).into_values().flatten()
                {
                    self.cells.withdraw(ring_key, rpc.booking, rpc.found);
                }
                Ok(())
            },
            UpdateAvailability(rpc) => {
                self.cells.update_availability(rpc.ring_key, rpc.availability);
                Ok(())
            },
            Moved(rpc) => {
                for (ring_key, driver, at) in rpc.moved {
                    self.cells.remove_driver(ring_key, driver, at);
                }
                for (ring_key, sighting) in rpc.stayed {
                    self.cells.ping_elsewhere(ring_key, &sighting);
                }
                Ok(())
            },
            GetPositions(rpc) => self.cells.positions(rpc.sought),
            GetLastKnown(rpc) => self.last_known(rpc.drivers),
            Areas(rpc) => self.cells.areas(rpc.scope, rpc.of),
            CountUnserved(rpc) => Ok(self.cells.unserved.lock().of(rpc.city, rpc.minute)),
            Loads(rpc) => Ok(self.cells.busiest()),
            GetMapView(rpc) => Ok(self.cells.map_view(rpc.scope, rpc.query, || self.node_stats()).await),
            SearchSharing(rpc) => Ok(self.searcher.search_sharing(&rpc.query, &rpc.ring_keys)),

            // Dispatch
            CreateBooking(rpc) => self.dispatcher.create(rpc, received_us).await,
            CancelBooking(rpc) => self.dispatcher.cancel(rpc).await,
            SearchAgain(rpc) => Box::pin(self.dispatcher.search_again(rpc)).await,
            OfferTo(rpc) => self.dispatcher.offer_to(rpc).await,
            TellBooking(rpc) => {
                self.dispatcher.offer_ended(rpc.booking, rpc.offer, rpc.reason);
                Ok(())
            },
            Wake(rpc) => {
                for (booking, car) in rpc.woken {
                    self.dispatcher.driver_freed(booking, car);
                }
                Ok(())
            },
            Explain(rpc) => Ok(self.dispatcher.explain(rpc.booking).await),

            // Trips
            GetCancellationFee(rpc) => Box::pin(self.trips.cancellation_fee(rpc.trip)).await,
            AssignBooking(rpc) => self.trips.assign(rpc).await,
            DriverStep(rpc) => {
                let mut by = initiator(Initiator::Driver, Some(rpc.driver), None);
                by.car.report = rpc.report;
                self.trips.step(rpc.trip, rpc.step, by, rpc.staff, None, rpc.idempotency).await
            },
            RiderStep(rpc) => {
                let by = initiator(Initiator::Rider, None, Some(rpc.rider));
                let (staff, max_fee_minor) = (rpc.staff, rpc.max_fee_minor);
                self.trips.step(rpc.trip, rpc.step, by, staff, max_fee_minor, rpc.idempotency).await
            },
            OperatorStep(rpc) => {
                let by = initiator(Initiator::System, None, None);
                self.trips.step(rpc.trip, rpc.step, by, rpc.staff, None, rpc.idempotency).await
            },
            AddTrail(rpc) => self.trips.add_trail(rpc).await,
            ReadTrail(rpc) => self.trips.trail(rpc).await,
            AnswerSafetyCheck(rpc) => Box::pin(self.trips.answer_safety_check(rpc)).await,

            // Drivers
            GetDriver(rpc) => {
                let driver = self.store.driver(rpc.driver).await;
                driver.map(|driver| self.tracker.with_times_left(driver))
            },
            Claim(rpc) => {
                let message = |reply| driver::Message::Claim {
                    booking: rpc.booking,
                    score_ms: rpc.cost_ms.saturating_sub(rpc.priority_ms),
                    contended: rpc.contended,
                    itinerary_version: rpc.joins,
                    reply,
                };
                self.drivers.actors.call(rpc.driver, message).await
            },
            HoldDriver(rpc) => {
                let driver = rpc.offer.driver;
                let message = |reply| driver::Message::Hold { offer: Box::new(rpc.offer), reply };
                self.drivers.actors.call(driver, message).await
            },
            Accept(rpc) => {
                let Accept { driver, offer, idempotency } = rpc;
                let message = |reply| driver::Message::Accept { offer, idempotency, reply };
                self.drivers.actors.call(driver, message).await
            },
            Decline(rpc) => {
                let message = |reply| driver::Message::Decline {
                    offer: rpc.offer,
                    idempotency: rpc.idempotency,
                    reply,
                };
                self.drivers.actors.call(rpc.driver, message).await
            },
            ReleaseDriver(rpc) => {
                let message = |reply| driver::Message::Release {
                    offer: rpc.offer,
                    ended: rpc.ended,
                    with_strike: rpc.with_strike,
                    reply,
                };
                self.drivers.actors.call(rpc.driver, message).await
            },
            RegisterSession(rpc) => self.drivers.register_session(rpc.driver, rpc.session).await,
            EndSession(rpc) => {
                self.tracker.presence.detach_session(rpc.driver, rpc.session);
                Ok(())
            },
            RefreshSessions(rpc) => self.drivers.refresh_sessions(rpc.sessions),
            GetAvailability(rpc) => self.tracker.availabilities(rpc),
            GetDriverCells(rpc) => self.tracker.cells_of(&rpc.drivers),
            SetProgress(rpc) => {
                self.tracker.update_progress(rpc);
                Ok(())
            },
            AdviseDriver(rpc) => self.tracker.advise(rpc).await,

            // Payments
            GetPayments(rpc) => self.payments.list(rpc).await,
            PayAgain(rpc) => {
                let message = |reply| payments::Message::Pay { request: rpc.clone(), reply };
                self.payments.request(rpc.payment, message).await
            },
            LookUpPayment(rpc) => {
                let message = |reply| payments::Message::LookUp { audit: rpc.audit, reply };
                self.payments.request(rpc.payment, message).await
            },
            WriteOff(rpc) => {
                let idempotency = rpc.idempotency;
                let message = |reply| payments::Message::WriteOff { idempotency, reply };
                self.payments.request(rpc.payment, message).await
            },
            RecordCash(rpc) => {
                let (receiver, idempotency) = (rpc.receiver, rpc.idempotency);
                let message =
                    |reply| payments::Message::RecordCash { receiver, idempotency, reply };
                self.payments.request(rpc.payment, message).await
            },
            SettleBill(rpc) => {
                let message = |reply| payments::Message::Settle { request: rpc.clone(), reply };
                self.payments.request(rpc.payment, message).await
            },
            RefundPayment(rpc) => {
                let message = |reply| payments::Message::Refund { request: rpc.clone(), reply };
                self.payments.request(rpc.payment, message).await
            },
            AbandonRefund(rpc) => {
                let message = |reply| payments::Message::Abandon { number: rpc.number, reply };
                self.payments.request(rpc.payment, message).await
            },
            GetBills(rpc) => self.payments.bills(rpc).await,

            // Queue zones
            NextInQueue(rpc) => self.queues.next_in_queue(rpc).await,
            GetQueue(rpc) => self.store.queue(rpc.zone).await,

            // Backups of trips on drivers' phones
            ExchangeCopies(rpc) => Box::pin(self.backups.exchange(rpc.phone)).await,
            GetPhone(rpc) => Ok(self.backups.phones.phone(rpc.driver)),
            GetRideCopy(rpc) => self.backups.ride_copy(rpc.trip).await,
            RestoreTrip(rpc) => self.backups.restore_trip(rpc.copy).await,
            SettleTrip(rpc) => self.backups.settle_trip(rpc).await,

            // Requests that need no actor
            Submit(rpc) => self.submit(rpc).await,
            WalletEntries(rpc) => self.store.wallet_entries(rpc).await,
            DriverAdjustments(rpc) => self.store.adjustments_of(rpc, Reach::ALL).await,
            GetAccounts(rpc) => self.store.accounts(rpc.slot, rpc.scope).await,
            GetTotals(rpc) => Box::pin(self.reports.totals(rpc)).await,
            GetStatement(rpc) => Box::pin(self.reports.statement(rpc)).await,
            ReadDaybook(rpc) => Box::pin(self.reports.daybook(rpc)).await,
            GetRider(rpc) => self.store.rider(rpc.rider).await,
            GetBooking(rpc) => self.store.booking(rpc.booking).await,
            GetRide(rpc) => Box::pin(self.ride(rpc)).await,
            GetTrip(rpc) => self.trip_with_driver(rpc.trip).await,
            RateTrip(rpc) => self.rate(rpc).await,
            OneWay(rpc) => self.peers.serve_one_way(rpc).await,
            ListRecords(rpc) => self.store.list(&rpc.query).await,
            ListJobs(rpc) => self.store.jobs(rpc).await,
            FindPassenger(rpc) => self.find_passenger(rpc).await,
            FindPeople(rpc) => self.find_people(rpc.scope, &rpc.text).await,
            RiderBookings(rpc) => {
                self.store.bookings_of(rpc.rider, rpc.before, rpc.max, reach_of(rpc.recent)).await
            },
            DriverTrips(rpc) => {
                self.store.trips_of(rpc.driver, rpc.before, rpc.max, reach_of(rpc.recent)).await
            },
            PushDown(rpc) => Ok(self.sockets.push_and_flush(rpc.session, rpc.push).await),
            GetChanges(rpc) => self.followers.changes(&rpc.after),
            Follow(rpc) => self.followers.follow(rpc.follows).await,
            GetSurgeTables(rpc) => self.store.surge_tables(rpc).await,
            GetTravelTimes(rpc) => self.store.travel_times(rpc.id).await,
            GetNotes(rpc) => self.store.notes(rpc.party).await,
            GetLogins(rpc) => self.store.logins(rpc.person).await,
            GetReach(rpc) => self.recipient_details(rpc.party).await,
            HasSocket(rpc) => Ok(self.sockets.has(rpc.session)),
        }
    }

    /// Returns what this node remembers of silent drivers, as a cell's replica or as the leader of
    /// their partition. Either may have changed since a phone fell silent, so both count.
    fn last_known(&self, drivers: Vec<DriverId>) -> Result<Vec<LastPosition>, Refusal> {
        if drivers.len() > LAST_KNOWN_MAX {
            return Err(Code::TooLarge.into());
        }
        let drivers = BTreeSet::from_iter(drivers);
        let reported = drivers.iter().filter_map(|it| self.tracker.presence.last_sighting(*it));
        Ok(reported.map(LastPosition::from).chain(self.cells.silent_positions(&drivers)).collect())
    }

    fn node_stats(&self) -> NodeStats {
        let lag_ms = u32::try_from(self.shedder.overload().mean_us() / 1_000).unwrap_or(u32::MAX);
        NodeStats { lag_ms, ..(self.figures)() }
    }

    /// Proposes a command. A command that changes a driver's record goes through that driver's
    /// actor, which is the record's only writer.
    async fn submit(&self, Submit { command, idempotency }: Submit) -> Result<Entity, Refusal> {
        if let Command::MergePerson { copy } = *command {
            return self.merge_person(copy).await;
        }
        if let Command::AdjustBalance { change: BalanceChange::Post { adjustment, force }, .. } =
            *command
            && adjustment.kind == AdjustmentKind::Payout
            && !force
            && self.env.are_payments_off()
        {
            let detail = "payments are off; record only payouts that have been made, with `force`, \
                          and then run `hansom on payments`";
            return Err(Refusal::new(Code::NotReady, detail));
        }
        if let Command::Padding { .. } = *command {
            // `Padding` commands only generate test load. Under overload they are shed as early as
            // reads, so that they do not displace rides.
            let _permit = self.shedder.admit_read().await?;
            return self.store.commit(None, *command).await;
        }
        let bypasses_actor = matches!(
            *command,
            Command::RegisterDriver { .. }
                | Command::ChangeContacts { .. }
                | Command::AddNote { .. }
                | Command::Erase { .. }
        );
        if let Key::Driver(id) = command.subject()
            && !bypasses_actor
        {
            let driver = self.drivers.change(id, idempotency, *command).await?;
            return Ok(Entity::Driver(Box::new(driver)));
        }
        self.store.commit(idempotency, *command).await
    }
}
