//! The support team: reads the list of each node, follows the stream of some node, and sends the
//! requests of the [`Agent`].

use super::agent::{Act, Agent, Outcome};
use crate::clients::addresses::{NodeAddresses, OneAddress};
use crate::clients::client::build_client;
use crate::history::{History, Operation};
use crate::random::SeededRng;
use api::Incident;
use api::client::{BuildError, Client, RetryPolicy};
use futures_util::future::select_all;
use parking_lot::Mutex;
use proto::IncidentId;
use proto::units::Clock;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// How often the list of each node is read.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The limits of such a read.
const NO_RETRY: RetryPolicy =
    RetryPolicy { tries: 1, timeout_ms: 1_000, attempt_timeout_ms: 1_000 };
/// The limits of a request of an agent. A node that waits for a second copy responds after 400 ms.
const RETRY_POLICY: RetryPolicy =
    RetryPolicy { tries: 8, timeout_ms: 5_000, attempt_timeout_ms: 1_000 };
/// Maximum number of pages of a list. A page has 100 incidents, and some dozens are open at a time.
const PAGES_MAX: usize = 20;
/// How often the agent looks for something to do, and the most requests at the same time.
const ACTION_INTERVAL: Duration = Duration::from_millis(50);
const ACTIONS_MAX: usize = 32;
/// The pause after a stream could not be opened.
const RECONNECT_DELAY: Duration = Duration::from_millis(200);

/// The support team.
#[derive(Debug)]
pub(super) struct Support {
    agent: Mutex<Agent>,
    /// For each node index, a client that uses only its node.
    node_indexes: Vec<Client>,
    /// A client that uses any node.
    api: Client,
    history: Arc<History>,
    clock: Arc<dyn Clock>,
    seed: u64,
}

impl Support {
    pub(super) fn new(
        addresses: &NodeAddresses,
        history: Arc<History>,
        clock: Arc<dyn Clock>,
        seed: u64,
    ) -> Result<Self, BuildError> {
        let one = |node_index| {
            build_client(OneAddress(addresses.clone(), node_index), NO_RETRY, Arc::clone(&clock))
        };
        let node_indexes = (0..addresses.node_count()).map(one).collect::<Result<_, _>>()?;
        let api = build_client(addresses.clone(), RETRY_POLICY, Arc::clone(&clock))?;
        Ok(Self { agent: Mutex::default(), node_indexes, api, history, clock, seed })
    }

    /// Changes what the agent knows, and records what they see.
    fn with_agent<T>(&self, change: impl FnOnce(&mut Agent) -> T) -> T {
        let mut agent = self.agent.lock();
        let changed = change(&mut agent);
        let seen = agent.take_seen();
        seen.into_iter().for_each(|seen| self.history.note(Operation::Incident(seen)));
        changed
    }

    /// Lets the agent close everything at once.
    pub(super) fn hurry(&self) {
        self.agent.lock().hurry();
    }

    /// Returns true if the agent knows no incident that is not closed.
    pub(super) fn is_idle(&self) -> bool {
        self.agent.lock().is_idle()
    }

    /// Works until it is dropped.
    pub(super) async fn work(&self) -> ! {
        let looks = (0..self.node_indexes.len())
            .map(|node_index| Box::pin(self.poll_incidents(node_index)));
        tokio::select! {
            (never, ..) = select_all(looks) => never,
            never = self.follow() => never,
            never = self.act() => never,
        }
    }

    /// Reads the list of a node again and again.
    async fn poll_incidents(&self, node_index: usize) -> ! {
        loop {
            sleep(POLL_INTERVAL).await;
            let mut cursor: Option<String> = None;
            for _ in 0..PAGES_MAX {
                // Without a response, the next look shows more.
                let page = self.node_indexes[node_index].incidents(None, cursor.as_deref()).await;
                let Ok(page) = page else { break };
                page.incidents.into_iter().for_each(|incident| self.read(incident));
                cursor = page.next_cursor;
                if cursor.is_none() {
                    break;
                }
            }
        }
    }

    /// Follows the changes of all incidents.
    async fn follow(&self) -> ! {
        let mut changes = self.api.watch_incidents();
        loop {
            match changes.next().await {
                Ok(incident) => self.read(incident),
                Err(_no_node) => sleep(RECONNECT_DELAY).await,
            }
        }
    }

    fn read(&self, incident: Incident) {
        let now = self.clock.mono();
        self.with_agent(|agent| agent.read(incident, now));
    }

    /// Sends the requests of the agent.
    async fn act(&self) -> ! {
        let mut rng = SeededRng::of(self.seed, "support");
        let mut requests: JoinSet<(IncidentId, Act, Outcome)> = JoinSet::new();
        loop {
            while requests.len() < ACTIONS_MAX
                && let Some((incident, act)) =
                    self.with_agent(|agent| agent.next(self.clock.mono()))
            {
                let api = self.api.clone();
                let key = rng.key();
                requests.spawn(async move {
                    let call = match act {
                        Act::Acknowledge => api.acknowledge(incident),
                        Act::Finish(task) => api.finish_task(incident, task),
                        Act::Close(taps) => api.close_incident(incident, taps, "the run ends"),
                    };
                    let response = call.with_key(key).await;
                    let done = |incident| Outcome::Done(Box::new(incident));
                    (incident, act, response.map_or(Outcome::Failed, done))
                });
            }
            tokio::select! {
                Some(Ok((incident, act, outcome))) = requests.join_next() => {
                    let now = self.clock.mono();
                    self.with_agent(|agent| agent.handle_result(incident, act, outcome, now));
                }
                () = sleep(ACTION_INTERVAL) => {}
            }
        }
    }
}
