//! The HTTP client of all riders and drivers: the Rust client of `proto`, which here sends each
//! request to another node. Every node must respond, so none is preferred. Calls with a natural
//! end, such as an accept, have their own time limit. All others are tried for a minute, because
//! the checker needs their result, also after the restart of a node.

use crate::clients::addresses::NodeAddresses;
use crate::clients::counters::ClientCounters;
use crate::clients::network::{Network, Tcp};
use crate::history::Operation;
use crate::random::SeededRng;
use api::client::{
    AttemptResult, BuildError, Call, CallAttempt, CallObserver, Config, Failure, Refused,
    RetryPolicy, Routing, Seeds,
};
use proto::Code;
use proto::units::{Clock, MonoMs};
use serde::de::DeserializeOwned;
use std::net::SocketAddr;
use std::sync::Arc;

/// The retry limits of calls without an end of their own, such as the steps of a ride. A minute is
/// several times as long as a killed node's partitions do not serve. Pauses of half a second and
/// more leave no time for this many tries.
const RETRY_POLICY: RetryPolicy =
    RetryPolicy { tries: 200, timeout_ms: 60_000, attempt_timeout_ms: 2_500 };

/// The status of a try that a node refused because of overload or a rate limit.
const NOT_EXECUTED: u16 = 429;

/// A client. Clones are cheap, and share their connections.
#[derive(Debug, Clone)]
pub struct Client {
    /// The calls of the API.
    pub api: api::client::Client,
    pub(crate) network: Arc<dyn Network>,
    addresses: NodeAddresses,
    counters: Arc<ClientCounters>,
    clock: Arc<dyn Clock>,
}

impl Client {
    /// Creates a client of these nodes.
    pub fn new(
        addresses: NodeAddresses,
        counters: Arc<ClientCounters>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, BuildError> {
        Self::with_network(
            Arc::new(Tcp),
            RETRY_POLICY.attempt_timeout_ms,
            addresses,
            counters,
            clock,
        )
    }

    /// Creates a client on any network, with its own timeout for each try.
    pub(crate) fn with_network(
        network: Arc<dyn Network>,
        try_ms: u64,
        addresses: NodeAddresses,
        counters: Arc<ClientCounters>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, BuildError> {
        let retry_policy = RetryPolicy { attempt_timeout_ms: try_ms, ..RETRY_POLICY };
        let api = build_client_with_transport(
            &network,
            addresses.clone(),
            retry_policy,
            Arc::clone(&clock),
        )?;
        Ok(Self { api, network, addresses, counters, clock })
    }

    pub const fn addresses(&self) -> &NodeAddresses {
        &self.addresses
    }

    /// Returns the monotonic time of the process's clock.
    pub(crate) fn mono(&self) -> MonoMs {
        self.clock.mono()
    }

    /// Sends a request until it gets a final response, or until the call's time is over. The
    /// idempotency key comes from `rng`.
    pub async fn send<T: DeserializeOwned + Send>(
        &self,
        call: Call<'_, T>,
        rng: &mut SeededRng,
    ) -> Result<T, Failure> {
        self.send_keyed(call.with_key(rng.key())).await
    }

    /// Sends a request under the call's own key, to learn the outcome of an earlier call.
    pub(crate) async fn send_keyed<T: DeserializeOwned + Send>(
        &self,
        call: Call<'_, T>,
    ) -> Result<T, Failure> {
        self.counters.requested.inc();
        let name = call.name();
        let node_index = None;
        let stable = self.counters.is_stable();
        let quorum_epoch = self.counters.quorum_epoch();
        let sent_at = self.mono();
        let mut watch = AttemptCounter {
            client: self,
            name,
            node_index,
            stable,
            sent_at,
            quorum_epoch,
            failed: Some(Vec::new()),
        };
        let response = call.send_observed(&mut watch).await;
        match &response {
            Err(failure) if is_overload(failure) => {
                self.counters.count_outcome("refused to the end")
            }
            Err(Failure::OutcomeUnknown(_)) => self.counters.count_outcome("gave up"),
            Ok(_) | Err(Failure::Refused(_) | Failure::Unreadable(_)) => {
                self.counters.settled.inc()
            }
        }
        if self.counters.overlaps_quorum_loss(quorum_epoch) {
            self.counters.requested_apart.inc();
        }
        response
    }

    /// Reads a text such as `/metrics` or `/readyz` from one node, without retries. The error has
    /// the other response, or the reason why there was none.
    pub async fn get_text(&self, node_index: usize, path: &str) -> Result<String, String> {
        self.get_text_at(self.addresses.at(node_index), path).await
    }

    /// Reads a text from the node at an address.
    pub async fn get_text_at(&self, address: SocketAddr, path: &str) -> Result<String, String> {
        let path = api::UrlPath::from_encoded(path.to_owned());
        let read = self.api.text_of(&address.to_string(), path).await;
        match read.map_err(|none| none.to_string())? {
            (200, text) => Ok(text),
            (status, text) => Err(format!("{status} {text}")),
        }
    }
}

/// Creates the client that all parts of the simulation use. The addresses of nodes may change. All
/// idempotency keys come from the run's seed.
pub fn build_client(
    addresses: impl Seeds + 'static,
    retry_policy: RetryPolicy,
    clock: Arc<dyn Clock>,
) -> Result<api::client::Client, BuildError> {
    build_client_with_transport(
        &(Arc::new(Tcp) as Arc<dyn Network>),
        addresses,
        retry_policy,
        clock,
    )
}

/// Creates an API client on any network.
pub(crate) fn build_client_with_transport(
    network: &Arc<dyn Network>,
    addresses: impl Seeds + 'static,
    retry_policy: RetryPolicy,
    clock: Arc<dyn Clock>,
) -> Result<api::client::Client, BuildError> {
    let transport = Arc::clone(network).transport();
    let config =
        Config { routing: Routing::AnySeed, retry_policy, transport, ..Config::new(addresses, 0) };
    api::client::Client::new(config, clock)
}

/// Counts the tries of one call.
struct AttemptCounter<'a> {
    client: &'a Client,
    name: String,
    /// The node index of the node that the request went to, and whether the ring was stable when it
    /// was sent.
    node_index: Option<usize>,
    stable: bool,
    /// When the last try was sent.
    sent_at: MonoMs,
    /// The period of the run in which the call began.
    quorum_epoch: u64,
    /// Why each try failed. `None` once the call is counted as late.
    failed: Option<Vec<String>>,
}

impl CallObserver for AttemptCounter<'_> {
    fn on_send(&mut self, to: &str) {
        self.node_index = self.client.addresses.index_of(to);
        self.stable = self.client.counters.is_stable();
        self.sent_at = self.client.mono();
    }

    fn on_result(&mut self, tried: &CallAttempt<'_>) {
        let why = self.count(&tried.result);
        if let (Some(why), Some(failed)) = (why, &mut self.failed) {
            let node_index = self.node_index.map_or(0, |node_index| node_index + 1);
            failed.push(format!("{} ms node {node_index} {why}", tried.after_ms));
        }
        // With its default settings, the client would give up here.
        let RetryPolicy { tries, timeout_ms: within_ms, attempt_timeout_ms: _ } =
            RetryPolicy::default();
        let late =
            |failed: &Vec<String>| failed.len() >= tries as usize || tried.after_ms > within_ms;
        if self.failed.as_ref().is_some_and(late) {
            let tries = self.failed.take().unwrap_or_default().join(", ");
            self.client
                .counters
                .count_late_request(format!("{}: {tries}", self.name), self.quorum_epoch);
        }
    }
}

impl AttemptCounter<'_> {
    /// Counts the result of a try. Returns why it must be repeated, or `None`.
    fn count(&self, came: &AttemptResult<'_>) -> Option<String> {
        let counters = &self.client.counters;
        if ["/accept", "/arrive", "/start", "/end"].iter().any(|step| self.name.ends_with(step)) {
            counters.step_tries.inc();
            if !matches!(came, AttemptResult::Response { status: ..500, .. }) {
                counters.failed_step_tries.inc();
            }
        }
        match came {
            AttemptResult::Nothing(none) => {
                counters.no_response.inc();
                counters.count_outcome(none.as_str());
                Some(none.to_string())
            }
            AttemptResult::Response { status, code, detail, served_by, hops, is_final } => {
                if let Some(node_index) = self.node_index {
                    counters.taken[node_index].inc();
                }
                let outcome = format!("{status} {code}");
                counters.count_outcome(outcome.trim_end());
                // The number of hops of a refusal means little: a node that cannot reach the owner
                // has forwarded nothing.
                if let (true, Some(hops), Some(by)) = (code.is_empty(), hops, served_by) {
                    counters.record_hops((*hops).into(), &by.to_string(), self.stable);
                }
                if !is_final {
                    let is_refusal = *status == NOT_EXECUTED;
                    let took = if is_refusal {
                        &counters.refusal_latency
                    } else {
                        &counters.retry_latency
                    };
                    took.add(self.client.mono().since(self.sent_at));
                    counters.retries.inc();
                }
                (!is_final).then(|| format!("{outcome} ({detail})"))
            }
        }
    }
}

/// The history entry of a failed call.
pub(crate) fn seen(request: String, failure: &Failure) -> Operation {
    match failure {
        Failure::Refused(Refused { code, detail, .. }) => {
            Operation::Refused { request, code: code.to_string(), detail: detail.clone() }
        }
        Failure::Unreadable(unreadable) => Operation::Refused {
            request,
            code: "UNREADABLE".into(),
            detail: unreadable.to_string(),
        },
        Failure::OutcomeUnknown(unknown) if is_overload(failure) => {
            let code = Code::Overloaded.to_string();
            Operation::Refused { request, code, detail: unknown.to_string() }
        }
        Failure::OutcomeUnknown(_) => Operation::Unsettled { request },
    }
}

/// Whether overloaded nodes refused a call until its time was over, and none executed it.
pub(crate) fn is_overload(failure: &Failure) -> bool {
    match failure {
        Failure::OutcomeUnknown(unknown) => unknown.refused == Some(Code::Overloaded),
        Failure::Refused(_) | Failure::Unreadable(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::client::NoResponse;
    use forwarding::clock::SystemClock;
    use proto::NodeId;

    fn client() -> Client {
        let addresses =
            NodeAddresses::new(vec![([127, 0, 0, 1], 1).into(), ([127, 0, 0, 1], 2).into()]);
        Client::new(addresses, Arc::new(ClientCounters::new(2)), Arc::new(SystemClock::new()))
            .unwrap()
    }

    fn counter(client: &Client) -> AttemptCounter<'_> {
        let name = "GET /x".to_owned();
        let sent_at = client.mono();
        AttemptCounter {
            client,
            name,
            node_index: None,
            stable: true,
            sent_at,
            quorum_epoch: 0,
            failed: Some(Vec::new()),
        }
    }

    #[test]
    fn a_call_is_late_once_after_eight_failed_tries_or_five_seconds() {
        let client = client();
        let tried = |counter: &mut AttemptCounter<'_>, after_ms| {
            counter.on_send("127.0.0.1:2");
            let came = AttemptResult::Nothing(NoResponse::Timeout);
            counter.on_result(&CallAttempt { node: "127.0.0.1:2", after_ms, result: came });
            client.counters.late.get()
        };
        let mut many = counter(&client);
        assert!((1..8).all(|_| tried(&mut many, 10) == 0));
        assert_eq!((tried(&mut many, 10), tried(&mut many, 9_000)), (1, 1));
        let mut slow = counter(&client);
        assert_eq!((tried(&mut slow, 5_000), tried(&mut slow, 5_001)), (1, 2));
        let calls = client.counters.late_calls();
        assert!(calls[1].starts_with("GET /x: 5000 ms node 2 timeout, "), "{calls:?}");
        assert_eq!(client.counters.outcomes()["timeout"], 11);
    }

    #[test]
    fn a_node_counts_for_the_index_that_it_has_taken_over() {
        let client = client();
        client.addresses.set_address(1, ([127, 0, 0, 1], 3).into());
        let mut counter = counter(&client);
        counter.on_send("127.0.0.1:3");
        let served_by = Some(NodeId(9));
        let hops = Some(1);
        let came = AttemptResult::Response {
            status: 200,
            code: "",
            detail: "",
            served_by,
            hops,
            is_final: true,
        };
        counter.on_result(&CallAttempt { node: "127.0.0.1:3", after_ms: 1, result: came });
        assert_eq!((client.counters.taken[0].get(), client.counters.taken[1].get()), (0, 1));
        assert_eq!((client.counters.served()["n9"], client.counters.hops().0), (1, [0, 1, 0, 0]));
        assert_eq!(client.counters.outcomes()["200"], 1);
    }
}
