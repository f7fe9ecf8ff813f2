//! The HTTP client of all riders and drivers: the Rust client of `proto`, which here sends each
//! request to another node. Every node must answer, so none is preferred. Calls with a natural end,
//! such as an accept, have their own time limit. All others are tried for a minute, because the
//! checker needs their result, also after the restart of a node.

use crate::clients::addresses::NodeAddresses;
use crate::clients::counters::ClientCounters;
use crate::history::What;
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
const PATIENCE: RetryPolicy = RetryPolicy { tries: 200, within_ms: 60_000, try_ms: 2_500 };

/// The status of a try that a node refused because of overload or a rate limit.
const NOT_EXECUTED: u16 = 429;

/// A client. Clones are cheap, and share their connections.
#[derive(Debug, Clone)]
pub(crate) struct Client {
    /// The calls of the API.
    pub(crate) api: api::client::Client,
    doors: NodeAddresses,
    tally: Arc<ClientCounters>,
    clock: Arc<dyn Clock>,
}

impl Client {
    /// Creates a client of these nodes.
    pub(crate) fn new(
        doors: NodeAddresses,
        tally: Arc<ClientCounters>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, BuildError> {
        let api = client_of(doors.clone(), PATIENCE, Arc::clone(&clock))?;
        Ok(Self { api, doors, tally, clock })
    }

    /// The addresses of the nodes.
    pub(crate) const fn doors(&self) -> &NodeAddresses {
        &self.doors
    }

    /// Returns the monotonic time of the process's clock.
    pub(crate) fn mono(&self) -> MonoMs {
        self.clock.mono()
    }

    /// Sends a request until it gets a final answer, or until the call's time is over. The
    /// idempotency key comes from `dice`.
    pub(crate) async fn ask<T: DeserializeOwned + Send>(
        &self,
        call: Call<'_, T>,
        dice: &mut SeededRng,
    ) -> Result<T, Failure> {
        self.ask_as_keyed(call.keyed(dice.key())).await
    }

    /// The same under the call's own key, to learn the outcome of an earlier call.
    pub(crate) async fn ask_as_keyed<T: DeserializeOwned + Send>(
        &self,
        call: Call<'_, T>,
    ) -> Result<T, Failure> {
        self.tally.asked.up();
        let name = call.name();
        let seat = None;
        let stable = self.tally.is_stable();
        let era = self.tally.era();
        let left = self.mono();
        let mut watch =
            Eyes { client: self, name, seat, stable, left, era, failed: Some(Vec::new()) };
        let answer = call.watched(&mut watch).await;
        match &answer {
            Err(failure) if is_overload(failure) => self.tally.outcome("refused to the end"),
            Err(Failure::OutcomeUnknown(_)) => self.tally.outcome("gave up"),
            Ok(_) | Err(Failure::Refused(_) | Failure::Unreadable(_)) => self.tally.settled.up(),
        }
        if self.tally.met_apart(era) {
            self.tally.asked_apart.up();
        }
        answer
    }

    /// Reads a text such as `/metrics` or `/readyz` from one node, without retries. The error has
    /// the other answer, or the reason why there was none.
    pub(crate) async fn text_of(&self, seat: usize, path: &str) -> Result<String, String> {
        self.text_at(self.doors.at(seat), path).await
    }

    /// The same for the node at an address.
    pub(crate) async fn text_at(&self, door: SocketAddr, path: &str) -> Result<String, String> {
        let read = self.api.text_of(&door.to_string(), path).await;
        match read.map_err(|none| none.to_string())? {
            (200, text) => Ok(text),
            (status, text) => Err(format!("{status} {text}")),
        }
    }
}

/// Creates the client that all parts of the simulation use. The addresses of nodes may change. All
/// idempotency keys come from the run's seed.
pub(crate) fn client_of(
    doors: impl Seeds + 'static,
    patience: RetryPolicy,
    clock: Arc<dyn Clock>,
) -> Result<api::client::Client, BuildError> {
    let config = Config { way: Routing::AnySeed, patience, ..Config::new(doors, 0) };
    api::client::Client::new(config, clock)
}

/// Counts the tries of one call.
struct Eyes<'a> {
    client: &'a Client,
    name: String,
    /// The seat of the node that the request went to, and whether the ring was stable when it was
    /// sent.
    seat: Option<usize>,
    stable: bool,
    /// When the last try was sent.
    left: MonoMs,
    /// The period of the run in which the call began.
    era: u64,
    /// Why each try failed. `None` once the call is counted as late.
    failed: Option<Vec<String>>,
}

impl CallObserver for Eyes<'_> {
    fn leaves(&mut self, to: &str) {
        self.seat = self.client.doors.seat_of(to);
        self.stable = self.client.tally.is_stable();
        self.left = self.client.mono();
    }

    fn tried(&mut self, tried: &CallAttempt<'_>) {
        let why = self.count(&tried.came);
        if let (Some(why), Some(failed)) = (why, &mut self.failed) {
            let seat = self.seat.map_or(0, |seat| seat + 1);
            failed.push(format!("{} ms seat {seat} {why}", tried.after_ms));
        }
        // With its default settings, the client would give up here.
        let RetryPolicy { tries, within_ms, try_ms: _ } = RetryPolicy::default();
        let late =
            |failed: &Vec<String>| failed.len() >= tries as usize || tried.after_ms > within_ms;
        if self.failed.as_ref().is_some_and(late) {
            let tries = self.failed.take().unwrap_or_default().join(", ");
            self.client.tally.late(format!("{}: {tries}", self.name), self.era);
        }
    }
}

impl Eyes<'_> {
    /// Counts the result of a try. Returns why it must be repeated, or `None`.
    fn count(&self, came: &AttemptResult<'_>) -> Option<String> {
        let tally = &self.client.tally;
        match came {
            AttemptResult::Nothing(none) => {
                tally.no_answer.up();
                tally.outcome(none.as_str());
                Some(none.to_string())
            }
            AttemptResult::Answer { status, code, detail, served_by, hops, settles } => {
                if let Some(seat) = self.seat {
                    tally.taken[seat].up();
                }
                let outcome = format!("{status} {code}");
                tally.outcome(outcome.trim_end());
                // The number of hops of a refusal means little: a node that cannot reach the owner
                // has forwarded nothing.
                if let (true, Some(hops), Some(by)) = (code.is_empty(), hops, served_by) {
                    tally.way((*hops).into(), &by.to_string(), self.stable);
                }
                if !settles {
                    let is_refusal = *status == NOT_EXECUTED;
                    let took = if is_refusal { &tally.refusal_took } else { &tally.retry_took };
                    took.add(self.client.mono().since(self.left));
                    tally.retries.up();
                }
                (!settles).then(|| format!("{outcome} ({detail})"))
            }
        }
    }
}

/// The history entry of a failed call.
pub(crate) fn seen(request: String, failure: &Failure) -> What {
    match failure {
        Failure::Refused(Refused { code, detail, .. }) => {
            What::Refused { request, code: code.to_string(), detail: detail.clone() }
        }
        Failure::Unreadable(unreadable) => {
            What::Refused { request, code: "UNREADABLE".into(), detail: unreadable.to_string() }
        }
        Failure::OutcomeUnknown(unknown) if is_overload(failure) => {
            let code = Code::Overloaded.to_string();
            What::Refused { request, code, detail: unknown.to_string() }
        }
        Failure::OutcomeUnknown(_) => What::Unsettled { request },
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
    use api::client::NoAnswer;
    use node::clock::SystemClock;
    use proto::NodeId;

    fn client() -> Client {
        let doors =
            NodeAddresses::new(vec![([127, 0, 0, 1], 1).into(), ([127, 0, 0, 1], 2).into()]);
        Client::new(doors, Arc::new(ClientCounters::new(2)), Arc::new(SystemClock::new())).unwrap()
    }

    fn eyes(client: &Client) -> Eyes<'_> {
        let name = "GET /x".to_owned();
        let left = client.mono();
        Eyes { client, name, seat: None, stable: true, left, era: 0, failed: Some(Vec::new()) }
    }

    #[test]
    fn a_call_is_late_once_after_eight_failed_tries_or_five_seconds() {
        let client = client();
        let tried = |eyes: &mut Eyes<'_>, after_ms| {
            eyes.leaves("127.0.0.1:2");
            let came = AttemptResult::Nothing(NoAnswer::Timeout);
            eyes.tried(&CallAttempt { node: "127.0.0.1:2", after_ms, came });
            client.tally.late.get()
        };
        let mut many = eyes(&client);
        assert!((1..8).all(|_| tried(&mut many, 10) == 0));
        assert_eq!((tried(&mut many, 10), tried(&mut many, 9_000)), (1, 1));
        let mut slow = eyes(&client);
        assert_eq!((tried(&mut slow, 5_000), tried(&mut slow, 5_001)), (1, 2));
        let stories = client.tally.late_stories();
        assert!(stories[1].starts_with("GET /x: 5000 ms seat 2 timeout, "), "{stories:?}");
        assert_eq!(client.tally.outcomes()["timeout"], 11);
    }

    #[test]
    fn whoever_took_a_seat_counts_for_it() {
        let client = client();
        client.doors.moved(1, ([127, 0, 0, 1], 3).into());
        let mut eyes = eyes(&client);
        eyes.leaves("127.0.0.1:3");
        let served_by = Some(NodeId(9));
        let hops = Some(1);
        let came = AttemptResult::Answer {
            status: 200,
            code: "",
            detail: "",
            served_by,
            hops,
            settles: true,
        };
        eyes.tried(&CallAttempt { node: "127.0.0.1:3", after_ms: 1, came });
        assert_eq!((client.tally.taken[0].get(), client.tally.taken[1].get()), (0, 1));
        assert_eq!((client.tally.served()["n9"], client.tally.hops().0), (1, [0, 1, 0, 0]));
        assert_eq!(client.tally.outcomes()["200"], 1);
    }
}
