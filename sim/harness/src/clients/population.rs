//! Riders and drivers that a caller starts one by one. The deterministic simulation runs them
//! beside its own operators and probes, so both kinds of tests share these clients and the shipped
//! retries.

use super::addresses::NodeAddresses;
use super::client::Client;
use super::constant_load::PollInterval;
use super::context::{ClientContext, Habits, WorkloadError};
use super::counters::ClientCounters;
use super::driver::{self, DriverState};
use super::network::Network;
use super::payments::{CASH, PaymentProvider, Payments, read_payments};
use super::region::ActiveRegion;
use super::{honest_rides, readback, register, rider};
use crate::city::Request;
use crate::city::clock::CityClock;
use crate::city::travel::Routes;
use crate::history::honest_ride::HonestRide;
use crate::history::{AtEnd, History};
use crate::payments::records::PaymentsAtEnd;
use crate::random::SeededRng;
use proto::units::{Clock, Point};
use proto::{DriverId, RiderId};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

/// What a [`Population`] is made of.
#[derive(Debug)]
pub struct Setup {
    pub seed: u64,
    pub addresses: NodeAddresses,
    pub network: Arc<dyn Network>,
    pub clock: Arc<dyn Clock>,
    pub history: Arc<History>,
    pub counters: Arc<ClientCounters>,
    pub habits: Habits,
    pub routes: Routes,
    /// The timeout of one try, in milliseconds.
    pub try_ms: u64,
    /// The mean pause between two polls of a rider, in milliseconds.
    pub poll_ms: u64,
    /// `None` if rides are paid elsewhere.
    pub provider: Option<Arc<dyn PaymentProvider>>,
    /// Whether the first region will be lost, so that drivers' phones store copies of their trips.
    pub loses_region: bool,
}

/// The riders and drivers of a run.
#[derive(Debug)]
pub struct Population {
    pub(super) context: Arc<ClientContext>,
    clock: Arc<dyn Clock>,
    seed: u64,
}

impl Population {
    /// Creates a population in which nobody acts yet.
    pub fn new(setup: Setup) -> Result<Self, WorkloadError> {
        let Setup { seed, addresses, network, clock, history, counters, habits, .. } = setup;
        let client = Client::with_network(
            network,
            setup.try_ms,
            addresses.clone(),
            Arc::clone(&counters),
            Arc::clone(&clock),
        )?;
        let payments = setup.provider.map(|provider| {
            Payments::new(
                client.clone(),
                Arc::clone(&history),
                provider,
                Arc::clone(&clock),
                habits.payment_trouble_one_in,
            )
        });
        let context = ClientContext {
            client,
            addresses,
            history,
            counters,
            city_clock: CityClock::start(Arc::clone(&clock), habits.speed),
            roads: setup.routes,
            habits,
            ping_period: Duration::from_millis(habits.ping_ms),
            poll_interval: PollInterval::Paced(AtomicU64::new(setup.poll_ms)),
            payments: payments.transpose()?.map(Arc::new),
            region: Arc::new(ActiveRegion::new(0)),
            exchanges: setup.loses_region.then(|| Semaphore::new(Semaphore::MAX_PERMITS)),
            declined: parking_lot::Mutex::default(),
            winding_down: watch::Sender::new(false),
        };
        Ok(Self { context: Arc::new(context), clock, seed })
    }

    /// Starts the tasks of a driver who is on duty. With `polls`, their app has no WebSocket.
    pub fn drive(&self, id: DriverId, stands_at: Point, polls: bool, tasks: &mut JoinSet<()>) {
        let rng = SeededRng::of(self.seed, &id.to_string());
        driver::start(&self.context, &Arc::new(DriverState::new(id, stands_at)), polls, rng, tasks);
    }

    /// Lets a rider save a card, if riders pay by card.
    pub async fn save_card(
        &self,
        rider: RiderId,
        rng: &mut SeededRng,
    ) -> Result<(), WorkloadError> {
        let Some(payments) = &self.context.payments else { return Ok(()) };
        register::save_card(&self.context.client, payments, rider, rng).await
    }

    /// Lets a rider pay all rides in one way, such as `ACCOUNT` or `WALLET`.
    pub fn use_method(&self, rider: RiderId, method: &'static str) {
        if let Some(payments) = &self.context.payments {
            payments.methods.lock().insert(rider, method);
        }
    }

    /// Lets a rider book, follow the booking until it has ended, and pay.
    pub async fn ride(&self, rider: RiderId, request: Request, rng: SeededRng) {
        rider::ride(Arc::clone(&self.context), rider, request, rng).await;
    }

    /// Lets new riders and drivers take honest rides, east of a latitude and longitude where no
    /// other car is.
    pub async fn take_honest_rides(&self, place: (f64, f64)) -> Vec<Result<HonestRide, String>> {
        let method = self.context.payments.as_ref().map(|_| CASH);
        let (lat, lng) = place;
        honest_rides::take(&self.context.client, &*self.clock, lat, lng, method, self.seed).await
    }

    /// Lets all clients use the nodes of the next region from now on.
    pub fn move_on(&self, next: &NodeAddresses) {
        let ClientContext { region, addresses, history, .. } = &*self.context;
        region.move_on(addresses, next, history);
    }

    /// Lets drivers hurry and cancel no more, so that the last rides end within a known time.
    pub fn hurry_remaining_rides(&self) {
        self.context.winding_down.send_replace(true);
    }

    /// Reads back each booking, trip and driver that the history names.
    pub async fn read_back(&self) -> AtEnd {
        readback::read_back(&self.context.client, &self.context.history.read(), self.seed).await
    }

    /// Lets riders pay what they still owe, and reads all records of payments. `None` if nobody
    /// pays by card.
    pub async fn settle_payments(&self, drivers: &[DriverId]) -> Option<PaymentsAtEnd> {
        let payments = self.context.payments.as_ref()?;
        payments.finish(self.seed).await;
        Some(read_payments(payments, drivers, &*self.clock, self.seed).await)
    }
}
