//! The copies of trips on a driver's phone. The response to each step brings a new copy. After
//! other changes, the phone gets one by an exchange in the background.

use super::DriverState;
use crate::clients::context::ClientContext;
use crate::history::{Operation, PhoneObservation};
use crate::random::SeededRng;
use api::Trip;
use api::client::{BackupError, InMemory, Store, StoreError, store_copy};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use proto::record::phone_backup::BackupKey;
use proto::{DriverId, TripId};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};

/// Name and version of the simulated app.
const APP: &str = "hansom-demo/1";
/// How often an exchange is tried after a step. The next step starts another one.
const TRIES_MAX: u32 = 5;
/// The longest pause between two tries, if the cluster asks for none.
const RETRY_DELAY_MAX_MS: f64 = 1_000.0;
/// The beginning of the names of all riders. It must not be readable on a phone.
const RIDER_NAME_PREFIX: &[u8] = b"rider ";

/// The stored copies of one phone.
pub(super) struct TripBackups {
    pub(super) store: InMemory,
    /// Held during an exchange: a phone has one at a time.
    exchange: Mutex<()>,
    /// Number of changes whose copy came with no response. Each makes the last copy old.
    steps: watch::Sender<u64>,
}

impl fmt::Debug for TripBackups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Copies").field("steps", &self.steps).finish_non_exhaustive()
    }
}

impl TripBackups {
    pub(super) fn new() -> Self {
        let store = InMemory::default();
        Self { store, exchange: Mutex::new(()), steps: watch::Sender::new(0) }
    }

    /// A trip has changed, so the phone needs a new copy.
    pub(super) fn expire(&self) {
        self.steps.send_modify(|steps| *steps += 1);
    }

    /// Stores the copy in the response to a step. Without one, the phone needs an exchange.
    pub(super) fn keep(&self, context: &ClientContext, response: &Trip) {
        let phone = PhoneCopyStore { context, driver: response.driver_id, store: &self.store };
        if store_copy(response, &phone).is_none() {
            self.expire();
        }
    }

    /// Returns the trips that a copy shows as under way. Another region restores these.
    pub(super) fn open_trips(&self) -> BTreeSet<TripId> {
        let keys = self.store.list().unwrap_or_default();
        keys.into_iter().filter(|key| !key.over).map(|key| key.trip).collect()
    }

    /// Makes the phone and the cluster agree about the driver's trips. Does nothing if the cluster
    /// makes no copies.
    pub(super) async fn sync_trips(
        &self,
        context: &ClientContext,
        driver: DriverId,
    ) -> Result<(), BackupError> {
        let Some(exchanges) = &context.exchanges else { return Ok(()) };
        let _alone = self.exchange.lock().await;
        // The semaphore is never closed.
        let _place = exchanges.acquire().await;
        let phone = PhoneCopyStore { context, driver, store: &self.store };
        Box::pin(context.client.api.back_up(driver, APP, &phone)).await.map(drop)
    }
}

/// Returns the pause that the cluster has asked for.
pub(super) fn requested(error: &BackupError) -> Duration {
    Duration::from_millis(error.retry_after_ms().unwrap_or(0))
}

/// Waits before the next try: as long as the cluster has asked for, and a random time.
pub(super) async fn pause(requested: Duration, rng: &mut SeededRng) {
    let more = Duration::from_secs_f64(rng.between(0.0, RETRY_DELAY_MAX_MS) / 1_000.0);
    tokio::time::sleep(requested + more).await;
}

/// Runs an exchange when a copy has become old, and in a drill, until the task is dropped.
pub(super) async fn keep_current(
    context: Arc<ClientContext>,
    me: Arc<DriverState>,
    mut rng: SeededRng,
) {
    let mut steps = me.copies.steps.subscribe();
    let mut drills = context.region.drills.subscribe();
    loop {
        // The senders live as long as `me` and `context`.
        let _changed = tokio::select! {
            biased;
            changed = steps.changed() => changed,
            changed = drills.changed() => changed,
        };
        for _ in 0..TRIES_MAX {
            let Err(error) = me.copies.sync_trips(&context, me.id).await else { break };
            pause(requested(&error), &mut rng).await;
        }
    }
}

/// The store of a phone. Each new copy is in the history.
struct PhoneCopyStore<'a> {
    context: &'a ClientContext,
    driver: DriverId,
    store: &'a InMemory,
}

impl Store for PhoneCopyStore<'_> {
    fn list(&self) -> Result<Vec<BackupKey>, StoreError> {
        self.store.list()
    }

    fn get(&self, key: &BackupKey) -> Result<Option<Vec<u8>>, StoreError> {
        self.store.get(key)
    }

    fn set(&self, key: &BackupKey, value: &[u8]) -> Result<(), StoreError> {
        let is_new = self.store.get(key)?.is_none();
        self.store.set(key, value)?;
        if is_new {
            let trip = key.trip;
            let step = key.version.last().map_or(0, |(step, _)| step);
            let sealed = URL_SAFE_NO_PAD.decode(value).unwrap_or_default();
            let readable =
                sealed.windows(RIDER_NAME_PREFIX.len()).any(|part| part == RIDER_NAME_PREFIX);
            self.context.history.note(Operation::Phone(PhoneObservation::Stored {
                trip,
                driver: self.driver,
                step,
                over: key.over,
                bytes: value.len(),
                readable,
            }));
        }
        Ok(())
    }

    fn delete(&self, key: &BackupKey) -> Result<(), StoreError> {
        self.store.delete(key)
    }
}
