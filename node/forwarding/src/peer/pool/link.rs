//! One link: a task that dials, offers the connection to callers, waits for its end, and starts
//! again.

use super::liveness::{BUSY_TIMEOUT_MS, Liveness};
use super::{Lane, LinkKey, Pool};
use crate::net::Net;
use crate::peer::calls::PeerClient;
use crate::peer::codec::{call_context, transport};
use crate::peer::encryption::EncryptedStream;
use crate::peer::handshake::HandshakeRefusal::Starting;
use crate::peer::handshake::{self, HandshakeError, Identity};
use crate::random::SeededRandom;
use ledger::restart_on_panic;
use membership::ClusterKey;
use parking_lot::Mutex;
use proto::NodeId;
use proto::code::{Code, Refusal};
use proto::envelope::{Envelope, PAYLOAD_MAX, ResponseEnvelope};
use proto::random::RandomSource;
use proto::units::{Clock, MonoMs};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tarpc::client::RpcError;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::coop::unconstrained;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

/// How long a connection stays for its calls after a rotation of the cluster key. No call has a
/// longer deadline.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a peer may refuse connections before that is logged, in milliseconds. Each restart does
/// so for a moment.
const RESTART_GRACE_MS: u64 = 10_000;

/// What a dial needs.
#[derive(Debug)]
pub(super) struct Connector {
    pub(super) net: Arc<dyn Net>,
    pub(super) me: Arc<Identity>,
    pub(super) rng: Arc<SeededRandom>,
    pub(super) clock: Arc<dyn Clock>,
}

/// The pool's side of a link. Dropping it cuts the connection.
#[derive(Debug)]
pub(super) struct Link {
    lane: Lane,
    state: watch::Receiver<State>,
    woken: Arc<Notify>,
    last_used_at: AtomicU64,
    pub(super) liveness: Mutex<Liveness>,
    task: AbortHandle,
}

/// The task's side of a link.
#[derive(Clone)]
pub(super) struct LinkTask {
    state: watch::Sender<State>,
    woken: Arc<Notify>,
}

#[derive(Debug, Clone)]
enum State {
    /// The first dial, or the first one after a lost connection, has no result yet.
    Dialling,
    Up(Arc<Connection>),
    Down,
}

#[derive(Debug)]
struct Connection {
    client: PeerClient,
    /// The cluster key of its handshake.
    key: ClusterKey,
    permits: Semaphore,
    /// When the oldest outstanding call was sent after the last response, plus 1; 0 if there is
    /// none.
    unanswered_since: AtomicU64,
    /// Notifies the task that this connection is dead, although the network has reported no error.
    dead: Notify,
}

impl Link {
    /// Creates a link and starts its task. After a panic, the task starts again.
    pub(super) fn spawn<F>(
        lane: Lane,
        now: MonoMs,
        maintain: impl Fn(LinkTask) -> F + Send + 'static,
    ) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (sender, state) = watch::channel(State::Dialling);
        let woken = Arc::new(Notify::new());
        let kept = LinkTask { state: sender, woken: Arc::clone(&woken) };
        let task = restart_on_panic("connection to a peer", move || maintain(kept.clone()));
        let task = tokio::spawn(task).abort_handle();
        Self {
            lane,
            state,
            woken,
            last_used_at: AtomicU64::new(now.0),
            liveness: Mutex::default(),
            task,
        }
    }
    pub(super) fn is_up(&self) -> bool {
        matches!(&*self.state.borrow(), State::Up(_))
    }
    pub(super) fn is_down(&self) -> bool {
        matches!(&*self.state.borrow(), State::Down)
    }
    pub(super) fn mark_used(&self, now: MonoMs) {
        self.last_used_at.store(now.0, Ordering::Relaxed);
    }
    pub(super) fn last_used_at(&self) -> MonoMs {
        MonoMs(self.last_used_at.load(Ordering::Relaxed))
    }

    /// Ends the pause between dials, or a dial that was started before the peer returned.
    pub(super) fn wake(&self) {
        if !self.is_up() {
            self.woken.notify_one();
        }
    }

    /// Sends an envelope and waits for its reply. The future may be dropped at any await.
    pub(super) async fn call(
        &self,
        dialler: &Connector,
        to: NodeId,
        envelope: Envelope,
    ) -> Result<ResponseEnvelope, Refusal> {
        if envelope.payload.len() > PAYLOAD_MAX {
            let bytes = envelope.payload.len();
            let detail = format!("the payload has {bytes} bytes, the limit is {PAYLOAD_MAX}");
            return Err(Refusal::new(Code::TooLarge, detail));
        }

        // A call that a full lane refuses says nothing about the peer.
        let is_full =
            matches!(&*self.state.borrow(), State::Up(it) if it.permits.available_permits() == 0);
        self.liveness.lock().calls += u64::from(!is_full);
        let mut connection = self.connection(to, None).await?;
        // The last call got no response, and none has followed. If the network has lost its bytes,
        // this call would wait behind them for TCP's next retransmission, up to two minutes.
        let is_idle = connection.permits.available_permits() == self.lane.in_flight_max();
        if is_idle && self.is_stalled(&connection, dialler.clock.mono()) {
            connection.dead.notify_one();
            connection = self.connection(to, Some(&connection)).await?;
        }
        let Ok(_permit) = connection.permits.try_acquire() else {
            let most = self.lane.in_flight_max();
            let lane = self.lane.name();
            let detail = format!("{to} has {most} outstanding {lane}");
            return Err(Refusal { owner: Some(to), ..Refusal::new(Code::Overloaded, detail) });
        };
        connection.on_request(dialler.clock.mono());
        let doubt = StallGuard { connection: &connection, clock: &*dialler.clock, link: self };
        match connection.client.call(call_context(), envelope).await {
            Ok(reply) => {
                connection.on_response();
                self.liveness.lock().responses += 1;
                std::mem::forget(doubt);
                Ok(reply)
            }
            Err(error) => Err(unreachable(to, rpc_problem(&error))),
        }
    }

    /// Returns true if a connection has been silent for too long. If the network has worked all
    /// that time, the peer is only busy. Closing the connection would then fail all of its calls in
    /// vain.
    fn is_stalled(&self, connection: &Connection, now: MonoMs) -> bool {
        let Some(silent_since) = connection.silent_since() else { return false };
        let is_busy =
            self.liveness.lock().reachable_since(now).is_some_and(|at| at <= silent_since);
        now.since(silent_since)
            >= if is_busy { BUSY_TIMEOUT_MS } else { self.lane.stall_timeout_ms() }
    }

    /// Returns a connection other than `dead`. Waits for the result of a running dial.
    async fn connection(
        &self,
        to: NodeId,
        dead: Option<&Arc<Connection>>,
    ) -> Result<Arc<Connection>, Refusal> {
        let mut states = self.state.clone();
        let is_settled = |state: &State| match state {
            State::Dialling => false,
            State::Up(connection) => dead.is_none_or(|dead| !Arc::ptr_eq(dead, connection)),
            State::Down => true,
        };
        let settled = states.wait_for(is_settled).await;
        let connection = match settled.as_deref() {
            Ok(State::Up(connection)) => Some(Arc::clone(connection)),
            Ok(State::Down | State::Dialling) | Err(_) => None,
        };
        connection.ok_or_else(|| unreachable(to, "cannot be reached"))
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Connection {
    fn on_request(&self, now: MonoMs) {
        // Only the first call after the last response counts.
        let _ = self.unanswered_since.compare_exchange(
            0,
            now.0 + 1,
            Ordering::Relaxed,
            Ordering::Relaxed,
        );
    }
    fn silent_since(&self) -> Option<MonoMs> {
        self.unanswered_since.load(Ordering::Relaxed).checked_sub(1).map(MonoMs)
    }
    fn on_response(&self) {
        self.unanswered_since.store(0, Ordering::Relaxed);
    }
}

/// Checks the connection when a call ends without a response, also if its caller drops it before
/// the deadline. Either this call was slow, or the connection is dead.
struct StallGuard<'a> {
    connection: &'a Connection,
    clock: &'a dyn Clock,
    link: &'a Link,
}

impl Drop for StallGuard<'_> {
    fn drop(&mut self) {
        let now = self.clock.mono();
        self.connection.on_request(now); // the response to another call may have reset it
        if self.link.is_stalled(self.connection, now) {
            self.connection.dead.notify_one();
        }
    }
}

/// The failed dials of a link since its last connection.
#[derive(Default)]
struct Outage {
    since: Option<MonoMs>,
    logged_network: bool,
    logged_refusal: bool,
}

impl Outage {
    /// Records a failed dial. Returns true once for a failure of the network, and once for a
    /// refused handshake.
    fn should_warn(&mut self, error: &HandshakeError, now: MonoMs) -> bool {
        let may_be_restart = now.since(*self.since.get_or_insert(now)) < RESTART_GRACE_MS;
        let logged = match error {
            HandshakeError::Io(error) if error.kind() == ErrorKind::TimedOut => {
                &mut self.logged_network
            }
            HandshakeError::Io(_) | HandshakeError::RejectedByPeer(Starting) if may_be_restart => {
                return false;
            }
            HandshakeError::Io(_) => &mut self.logged_network,
            HandshakeError::Rejected(_) | HandshakeError::RejectedByPeer(_) => {
                &mut self.logged_refusal
            }
        };
        !std::mem::replace(logged, true)
    }
}

/// Keeps a link connected until it is no longer used.
pub(super) async fn keep_connected(
    dialler: Arc<Connector>,
    address: LinkKey,
    end: LinkTask,
    pool: Weak<Pool>,
) {
    let LinkKey { node: member, at, lane } = address;
    let LinkTask { state, woken } = end;
    let mut failures: u32 = 0;
    let mut outage = Outage::default();
    let mut retiring = JoinSet::new();
    loop {
        let dialled = tokio::select! {
            biased;
            dialled = dialler.dial(member, at, lane) => dialled,
            () = woken.notified() => {
                state.send_replace(State::Dialling);
                continue;
            }
        };
        match dialled {
            Ok((connection, ended)) => {
                outage = Outage::default();
                failures = 0;
                tracing::debug!(%member, address = %at, lane = lane.name(), "connected to peer");
                state.send_replace(State::Up(Arc::clone(&connection)));
                let lane = lane.name();
                let mut ended = Box::pin(ended);
                tokio::select! {
                    () = &mut ended => tracing::debug!(%member, lane, "peer connection closed"),
                    () = connection.dead.notified() => {
                        tracing::info!(%member, lane, "closed unresponsive peer connection");
                    }
                    // The calls under way end on this connection, and new ones use the new key. So
                    // nothing breaks when the peer removes the old key.
                    () = dialler.me.keys.superseded(&connection.key) => {
                        while retiring.try_join_next().is_some() {}
                        retiring.spawn(timeout(DRAIN_TIMEOUT, ended));
                    }
                }
                state.send_replace(State::Dialling);
                continue;
            }
            Err(error) if outage.should_warn(&error, dialler.clock.mono()) => {
                tracing::warn!(
                    %member, address = %at, lane = lane.name(), %error,
                    "failed to connect to peer; will retry"
                );
            }
            Err(error) => tracing::debug!(
                %member, address = %at, %error,
                "failed to connect to peer; will retry"
            ),
        }
        state.send_replace(State::Down);
        let pause = lane.backoff(failures, dialler.rng.random());
        failures = failures.saturating_add(1);
        tokio::select! {
            biased;
            () = woken.notified() => {
                failures = 0;
                state.send_replace(State::Dialling);
            }
            () = tokio::time::sleep(pause) => {}
        }
        if pool.upgrade().is_none_or(|pool| pool.remove_if_idle(address)) {
            return;
        }
    }
}

impl Connector {
    async fn dial(
        &self,
        member: NodeId,
        at: SocketAddr,
        lane: Lane,
    ) -> Result<(Arc<Connection>, impl Future<Output = ()> + use<>), HandshakeError> {
        let mut stream = timeout(lane.dial_timeout(), self.net.connect(at)).await??;
        let hello = handshake::dial(&mut stream, &self.me, member, lane.priority(), &self.rng);
        let session = timeout(lane.dial_timeout(), hello).await??;
        let key = session.key.clone();
        let mut config = tarpc::client::Config::default();
        config.max_in_flight_requests = lane.in_flight_max();
        let opened = PeerClient::new(config, transport(EncryptedStream::new(stream, session)));
        let connection = Arc::new(Connection {
            client: opened.client,
            key,
            permits: Semaphore::new(lane.in_flight_max()),
            unanswered_since: AtomicU64::new(0),
            dead: Notify::new(),
        });
        // One task carries all calls to the peer. Within tokio's budget, it would move only a few
        // dozen in each pass through a long run queue. The lane's limit of calls bounds its work
        // instead.
        let dispatch = unconstrained(opened.dispatch);
        Ok((connection, async move {
            if let Err(error) = dispatch.await {
                tracing::debug!(%error, "peer connection failed");
            }
        }))
    }
}

pub(super) fn unreachable(to: NodeId, how: &str) -> Refusal {
    Refusal { owner: Some(to), ..Refusal::new(Code::Retry, format!("{to} {how}")) }
}

fn rpc_problem(error: &RpcError) -> &'static str {
    match error {
        RpcError::Shutdown | RpcError::Channel(_) => "closed the connection",
        RpcError::Send(_) => "could not be written to",
        RpcError::DeadlineExceeded => "did not respond in time",
        RpcError::Server(_) => "gave up on the request",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::handshake::HandshakeRefusal::Key;

    #[test]
    fn an_outage_is_logged_once_and_a_restart_is_not() {
        let warned_at_s = |outage: &mut Outage, error: HandshakeError| -> Vec<u64> {
            (0..60).filter(|s| outage.should_warn(&error, MonoMs(s * 1_000))).collect()
        };
        for (kind, second) in [(ErrorKind::TimedOut, 0), (ErrorKind::ConnectionRefused, 10)] {
            let mut outage = Outage::default();
            assert_eq!(warned_at_s(&mut outage, HandshakeError::Io(kind.into())), [second]);
            assert_eq!(warned_at_s(&mut outage, HandshakeError::RejectedByPeer(Key)), [0]);
        }
    }
}
