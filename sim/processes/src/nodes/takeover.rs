//! Measures how long the partitions of a killed node do not serve clients. Each partition has one
//! registered user. Requests for this user are repeated through the surviving nodes until one
//! succeeds. Only a leader with a majority can respond to them.

use api::client::{BuildError, RetryPolicy};
use futures_util::stream::{self, StreamExt};
use proto::slot::SlotMap;
use proto::units::{Clock, MonoMs};
use proto::{DriverId, RiderId};
use sim_harness::clients::addresses::OneAddress;
use sim_harness::clients::client::{Client, build_client};
use sim_harness::clients::context::WorkloadError;
use sim_harness::clients::register::{sedan, send_expecting_success};
use sim_harness::random::SeededRng;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// Pause between two tries of one partition.
const FAST_RETRY_DELAY: Duration = Duration::from_millis(25);
/// The limits of one try. It is not repeated by the client, because the repetition is what is
/// measured.
const NO_RETRY: RetryPolicy = RetryPolicy { tries: 1, timeout_ms: 300, attempt_timeout_ms: 300 };
/// A partition that has not responded for this long gets longer and fewer tries.
const FAST_PHASE_MS: u64 = 2_000;
/// The limits of one of the later tries. A busy cluster responds, but needs longer than a quick try
/// waits.
const SLOW_ATTEMPT: RetryPolicy =
    RetryPolicy { tries: 1, timeout_ms: 1_000, attempt_timeout_ms: 1_000 };
/// The pause between later tries. Quick tries of twenty partitions are 60 requests per second, as
/// many as a small city makes, and would keep a busy cluster busy.
const SLOW_RETRY_DELAY: Duration = Duration::from_millis(250);
/// Maximum number of tries at the same time. More would load the machine that is being measured.
const CONCURRENCY: usize = 32;
/// When to give up on a partition, far beyond an acceptable time.
const RECOVERY_TIMEOUT_MS: u64 = 30_000;
/// Number of users that are registered at the same time.
const REGISTRATION_CONCURRENCY: usize = 64;
/// Average number of users that are registered for each partition before an empty one is an error.
/// By chance, this happens once in e^40 cases.
const TRIES_PER_GROUP: usize = 40;

/// When a partition first responded again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub struct FirstSuccess {
    pub group: u16,
    /// Time until the response, in milliseconds. `None` if there was none within half a minute.
    pub after_ms: Option<u64>,
}

/// The kind of request that is repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProbeKind {
    /// Reads of a rider.
    Reads,
    /// Writes to a driver, who goes online again.
    Writes,
}

/// The user of a partition.
#[derive(Debug, Clone, Copy)]
enum ProbeUser {
    Rider(RiderId),
    Driver(DriverId),
}

/// How requests to a partition are repeated.
#[derive(Debug)]
struct ProbeClients {
    /// For each node index, a client that uses only its node.
    apis: Vec<api::client::Client>,
    pause: Duration,
}

/// One user in each partition.
#[derive(Debug)]
pub(crate) struct Probes {
    quick: ProbeClients,
    later: ProbeClients,
    clock: Arc<dyn Clock>,
    people: BTreeMap<u16, ProbeUser>,
}

impl Probes {
    /// Registers users until each of these partitions has one.
    pub(crate) async fn register(
        client: &Client,
        groups: &BTreeSet<u16>,
        by: ProbeKind,
        clock: Arc<dyn Clock>,
        seed: u64,
    ) -> Result<Self, WorkloadError> {
        let mut people = BTreeMap::new();
        let most = groups.len() * TRIES_PER_GROUP;
        let mut found = stream::iter(0..most)
            .map(|number| register(client, by, number, seed))
            .buffer_unordered(REGISTRATION_CONCURRENCY);
        while people.len() < groups.len()
            && let Some(placed) = found.next().await
        {
            let (group, who) = placed?;
            if groups.contains(&group) {
                people.insert(group, who);
            }
        }
        if let Some(group) = groups.iter().find(|group| !people.contains_key(group)) {
            return Err(WorkloadError::Nobody { group: *group });
        }
        Self::of(client, people, clock)
    }

    /// Chooses one of these riders for each partition. By chance, a few partitions have none.
    /// Nothing is sent.
    pub(crate) fn from_riders(
        client: &Client,
        riders: &[RiderId],
        groups: &BTreeSet<u16>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, WorkloadError> {
        let slots = SlotMap::even(u16::try_from(groups.len()).unwrap_or(u16::MAX).max(1));
        let placed = |rider: &RiderId| (slots.group(rider.slot()).0, ProbeUser::Rider(*rider));
        Self::of(client, riders.iter().map(placed).collect(), clock)
    }

    fn of(
        client: &Client,
        people: BTreeMap<u16, ProbeUser>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, WorkloadError> {
        // These clients have their own connections, so that waiting for a connection does not count
        // as time of the cluster.
        let addresses = client.addresses().clone();
        let tries = |limits: RetryPolicy, pause: Duration| -> Result<ProbeClients, BuildError> {
            let api = |node_index| {
                build_client(OneAddress(addresses.clone(), node_index), limits, Arc::clone(&clock))
            };
            let apis = (0..addresses.node_count()).map(api).collect::<Result<_, _>>()?;
            Ok(ProbeClients { apis, pause })
        };
        let quick = tries(NO_RETRY, FAST_RETRY_DELAY)?;
        let later = tries(SLOW_ATTEMPT, SLOW_RETRY_DELAY)?;
        Ok(Self { quick, later, clock, people })
    }

    /// Returns all partitions that have a user.
    pub(crate) fn groups(&self) -> Vec<u16> {
        self.people.keys().copied().collect()
    }

    /// Repeats requests to each of these partitions through these node indexes until one succeeds.
    /// Returns how long after `since` that was.
    pub(crate) async fn first_successes(
        &self,
        groups: &[u16],
        node_indexes: &[usize],
        since: MonoMs,
        rng: &mut SeededRng,
    ) -> Vec<FirstSuccess> {
        self.first_successes_with(groups, node_indexes, since, rng, &|_| {}).await
    }

    /// Like [`Self::first_successes`], but also calls `seen` with each result at once.
    pub(crate) async fn first_successes_with(
        &self,
        groups: &[u16],
        node_indexes: &[usize],
        since: MonoMs,
        rng: &mut SeededRng,
        seen: &(dyn Fn(&FirstSuccess) + Sync),
    ) -> Vec<FirstSuccess> {
        let permits = Semaphore::new(CONCURRENCY);
        let attempts = groups.iter().map(|group| {
            let rng = rng.fork();
            self.first_success(*group, node_indexes, since, rng, &permits)
        });
        stream::iter(attempts.collect::<Vec<_>>())
            .buffer_unordered(groups.len().max(1))
            .inspect(seen)
            .collect()
            .await
    }

    async fn first_success(
        &self,
        group: u16,
        node_indexes: &[usize],
        since: MonoMs,
        mut rng: SeededRng,
        permits: &Semaphore,
    ) -> FirstSuccess {
        let elapsed = || self.clock.mono().since(since);
        let Some(who) = self.people.get(&group) else {
            return FirstSuccess { group, after_ms: None };
        };
        while elapsed() < RECOVERY_TIMEOUT_MS {
            // The semaphore is never closed.
            let turn = permits.acquire().await;
            let node_index = node_indexes[rng.below(node_indexes.len())];
            let key = rng.key();
            let tries = if elapsed() < FAST_PHASE_MS { &self.quick } else { &self.later };
            let api = &tries.apis[node_index];
            let served = match who {
                ProbeUser::Rider(rider) => api.rider(*rider).with_key(key).send().await.is_ok(),
                ProbeUser::Driver(driver) => {
                    api.go_online(*driver).with_key(key).send().await.is_ok()
                }
            };
            drop(turn);
            if served {
                let after_ms = Some(elapsed()).filter(|after_ms| *after_ms <= RECOVERY_TIMEOUT_MS);
                return FirstSuccess { group, after_ms };
            }
            tokio::time::sleep(tries.pause).await;
        }
        FirstSuccess { group, after_ms: None }
    }
}

/// Registers a user, and finds out the user's partition.
async fn register(
    client: &Client,
    by: ProbeKind,
    number: usize,
    seed: u64,
) -> Result<(u16, ProbeUser), WorkloadError> {
    let name = format!("probe {number}");
    let mut rng = SeededRng::of(seed, &name);
    let (who, id) = match by {
        ProbeKind::Reads => {
            let rider = send_expecting_success(client, client.api.register_rider(&name), &mut rng)
                .await?
                .rider_id;
            (ProbeUser::Rider(rider), rider.to_string())
        }
        ProbeKind::Writes => {
            let driver =
                send_expecting_success(client, client.api.register_driver(&sedan(&name)), &mut rng)
                    .await?;
            (ProbeUser::Driver(driver.driver_id), driver.driver_id.to_string())
        }
    };
    let lookup = client.api.lookup(&id);
    let group = send_expecting_success(client, lookup, &mut rng).await?.group;
    // A node that serves requests can name the partition, so the default is not used.
    Ok((group.unwrap_or_default(), who))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::{Json, Router};
    use forwarding::clock::SystemClock;
    use serde_json::json;
    use sim_harness::clients::addresses::NodeAddresses;
    use sim_harness::clients::counters::ClientCounters;
    use std::net::Ipv4Addr;
    use tokio::net::TcpListener;

    /// The riders of a busy city got their responses after a second. All tries ended earlier, so
    /// the report said that the partitions did not respond.
    #[tokio::test]
    async fn a_partition_that_responds_slowly_has_responded() {
        let rider = RiderId::of_name("ada");
        let slow = move || async move {
            tokio::time::sleep(Duration::from_millis(500)).await;
            Json(json!({ "rider_id": rider.to_string(), "name": "ada" }))
        };
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let addresses = NodeAddresses::new(vec![listener.local_addr().unwrap()]);
        let router = Router::new().fallback(slow);
        tokio::spawn(async move { axum::serve(listener, router).await });

        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let counters = Arc::new(ClientCounters::new(1));
        let client = Client::new(addresses, counters, Arc::clone(&clock)).unwrap();
        let people = BTreeMap::from([(1, ProbeUser::Rider(rider))]);
        let probes = Probes::of(&client, people, Arc::clone(&clock)).unwrap();
        let mut rng = SeededRng::of(1, "probes");
        let first = probes.first_successes(&[1], &[0], clock.mono(), &mut rng).await;
        let after_ms = first[0].after_ms;
        assert!(after_ms.is_some_and(|ms| (FAST_PHASE_MS..10_000).contains(&ms)), "{after_ms:?}");
    }
}
