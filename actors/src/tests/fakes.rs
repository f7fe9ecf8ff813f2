//! Stand-ins for what a node gives its actors.

use crate::Runtime;
use crate::deps::*;
use crate::stages::{Stage, Stages};
use domain::machine::Machine;
use domain::payments::provider::*;
use ledger::{
    AppliedCommand, BoxFuture, Committed, Cursor, Leadership, Ledger, LiveRecords, LoggedPage,
    Pair, Refused, Selected, Selector, Term,
};
use parking_lot::Mutex;
use proto::code::Refusal;
use proto::machine::{Level, StateMachine};
use proto::random::RandomSource;
use proto::record::Key;
use proto::record::command::Proposal;
use proto::record::matching::explain::Explanation;
use proto::record::payments::{Card, RefundState, Returned};
use proto::record::phone_backup::{Backup, BackupKey};
use proto::rpc::{ActorRequest, Found, Push, Request, Session};
use proto::rpc::{Context, Router};
use proto::slot::SlotMap;
use proto::units::Clock;
use proto::{BookingId, DriverId, GroupId, IncidentId, NodeId, PaymentId, RiderId, TripId, WallMs};
use samples::clock::TokioClock;
use std::any::Any;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::sync::{broadcast, watch};

pub(super) const NODE: NodeId = NodeId(1);
/// The wall time at which each test starts.
pub(super) const START: WallMs = WallMs(1_800_000_000_000);
/// So long that an idle trip actor has stopped by then.
pub(super) const LATE_COMMIT: Duration = Duration::from_secs(22);

/// One partition with the real state machine, a router to the same node, and a payment provider.
pub(super) struct Fakes {
    pub(super) clock: Arc<TokioClock>,
    pub(super) runtime: OnceLock<Runtime>,
    pub(super) leadership: watch::Sender<Leadership>,
    /// How often a card was charged.
    pub(super) charges: AtomicU64,
    /// The number of log entries.
    pub(super) proposals: AtomicU64,
    pub(super) progress_reports: AtomicU64,
    /// The names of the commands in the log.
    pub(super) commands: Mutex<Vec<&'static str>>,
    /// The response of another node to the next search.
    pub(super) found_by_peer: Mutex<Option<Found>>,
    /// The name of a command whose next proposer gives up after a second, and which is committed
    /// [`LATE_COMMIT`] after its proposal.
    pub(super) next_late_commit: Mutex<Option<&'static str>>,
    /// While it is true, no applied command wakes an actor.
    pub(super) loses_wakes: AtomicBool,
    /// What the provider says has gone back to the payer of any payment.
    pub(super) returned: Mutex<Returned>,
    /// The intent that the provider has for any payment, without this region.
    pub(super) foreign_intent: Mutex<Option<Intent>>,
    pub(super) archive_lost_at: Mutex<Option<WallMs>>,
    /// While it is true, each missing key with a time may be in an unavailable archive database.
    pub(super) is_archive_down: AtomicBool,
    machine: Mutex<Machine>,
    archive: Mutex<BTreeMap<Vec<u8>, Vec<u8>>>,
    applied_commands: broadcast::Sender<AppliedCommand>,
    sequence: AtomicU64,
    this: Weak<Self>,
}

impl Fakes {
    pub(super) fn new() -> Arc<Self> {
        Arc::new_cyclic(|this| Self {
            clock: Arc::new(TokioClock::starting_at(START)),
            runtime: OnceLock::new(),
            leadership: watch::Sender::new(
                SlotMap::even(1).groups().map(|it| (it, Term(1))).collect(),
            ),
            charges: AtomicU64::new(0),
            proposals: AtomicU64::new(0),
            progress_reports: AtomicU64::new(0),
            commands: Mutex::default(),
            found_by_peer: Mutex::default(),
            next_late_commit: Mutex::default(),
            loses_wakes: AtomicBool::new(false),
            returned: Mutex::default(),
            foreign_intent: Mutex::default(),
            archive_lost_at: Mutex::default(),
            is_archive_down: AtomicBool::new(false),
            machine: Mutex::default(),
            archive: Mutex::default(),
            applied_commands: broadcast::Sender::new(8_192),
            sequence: AtomicU64::new(1),
            this: this.clone(),
        })
    }

    fn apply(&self, group: GroupId, command: &[u8]) -> Committed {
        let (at, index) = (self.clock.wall(), self.proposals.fetch_add(1, Relaxed) + 1);
        let applied = self.machine.lock().apply(at, Level::KNOWN, command);
        self.archive.lock().extend(applied.archived);
        if !self.loses_wakes.load(Relaxed) {
            let (wakes, has_events) = (applied.wakes.into(), !applied.events.is_empty());
            let _unheard =
                self.applied_commands.send(AppliedCommand { group, index, wakes, has_events });
        }
        Committed { index, at, outcome: applied.outcome }
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        let machine = self.machine.lock();
        machine.read(key).or_else(|| machine.open(key, self.archive.lock().get(key)?.clone()))
    }

    fn current(&self) -> BoxFuture<'_, Result<Intent, ProviderError>> {
        let is_charged = self.charges.load(Relaxed) > 0;
        let state = if is_charged { IntentState::Succeeded } else { IntentState::Ready };
        ok(Intent { reference: "pi_1".into(), state, minor: None })
    }
}

fn ok<T: Send + 'static, E>(value: T) -> BoxFuture<'static, Result<T, E>> {
    Box::pin(async { Ok(value) })
}

impl Ledger for Fakes {
    fn propose(
        &self,
        group: GroupId,
        command: Vec<u8>,
    ) -> BoxFuture<'_, Result<Committed, Refused>> {
        let name = proto::codec::decode::<Proposal>(&command).unwrap().command.name();
        self.commands.lock().push(name);
        if self.next_late_commit.lock().take_if(|late| *late == name).is_none() {
            return ok(self.apply(group, &command));
        }
        let this = self.this.upgrade().unwrap();
        tokio::spawn(async move {
            tokio::time::sleep(LATE_COMMIT).await;
            this.apply(group, &command);
        });
        Box::pin(async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            Err(Refused::Unknown)
        })
    }
    fn read(
        &self,
        group: GroupId,
        key: Vec<u8>,
    ) -> BoxFuture<'_, Result<Option<Vec<u8>>, Refused>> {
        Box::pin(std::future::ready(self.read_stale(group, &key)))
    }
    fn read_stale(&self, _: GroupId, key: &[u8]) -> Result<Option<Vec<u8>>, Refused> {
        let has_time = Key::from_bytes(key).is_ok_and(|key| key.time().is_some());
        match self.get(key) {
            None if has_time && self.is_archive_down.load(Relaxed) => Err(Refused::Offloaded),
            value => Ok(value),
        }
    }
    fn read_many(
        &self,
        group: GroupId,
        keys: Vec<Vec<u8>>,
    ) -> BoxFuture<'_, Result<Vec<Option<Vec<u8>>>, Refused>> {
        Box::pin(std::future::ready(keys.iter().map(|key| self.read_stale(group, key)).collect()))
    }
    fn inspect(&self, _: GroupId, reader: &mut dyn FnMut(&dyn Any)) -> Result<(), Refused> {
        reader(&*self.machine.lock());
        Ok(())
    }
    fn replicas(&self, _: GroupId) -> Vec<NodeId> {
        vec![NODE]
    }
    fn page(
        &self,
        _: GroupId,
        _: Vec<u8>,
        _: Option<Vec<u8>>,
        _: usize,
        _: ledger::Reach,
    ) -> BoxFuture<'_, Result<Vec<Pair>, Refused>> {
        ok(Vec::new())
    }
    fn live(&self, _: GroupId) -> BoxFuture<'_, Result<LiveRecords, Refused>> {
        unimplemented!()
    }
    fn select<'a>(
        &'a self,
        _: GroupId,
        _: Selector<'a>,
    ) -> BoxFuture<'a, Result<Selected, Refused>> {
        unimplemented!()
    }
    fn open_work(&self, _: GroupId) -> BoxFuture<'_, Result<Vec<Vec<u8>>, Refused>> {
        ok(self.machine.lock().open_work())
    }
    fn event_page(
        &self,
        _: GroupId,
        _: Cursor,
        _: usize,
    ) -> BoxFuture<'_, Result<LoggedPage, Refused>> {
        unimplemented!()
    }
    fn event_before(&self, _: GroupId, _: WallMs) -> Result<Cursor, Refused> {
        unimplemented!()
    }
    fn newest(&self, _: GroupId) -> Result<Cursor, Refused> {
        unimplemented!()
    }
    fn applied_until(&self, _: GroupId) -> Result<(u64, WallMs), Refused> {
        Ok((self.proposals.load(Relaxed), START))
    }
    fn changes(&self, _: GroupId, _: u64) -> Result<proto::machine::RecentChanges, Refused> {
        unimplemented!()
    }
    fn applied(&self) -> watch::Receiver<()> {
        unimplemented!()
    }
    fn applied_commands(&self) -> broadcast::Receiver<AppliedCommand> {
        self.applied_commands.subscribe()
    }
    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }
    fn leader(&self, _: GroupId) -> Option<NodeId> {
        Some(NODE)
    }
}

impl Router for Fakes {
    fn send(&self, request: Request, context: Context) -> BoxFuture<'_, Result<Vec<u8>, Refusal>> {
        let Request::Actors(request) = request else { unimplemented!() };
        let is_report = matches!(request, ActorRequest::SetProgress(_));
        self.progress_reports.fetch_add(is_report.into(), Relaxed);
        if let ActorRequest::Search(search) = &request
            && search.node != NODE
        {
            let found = self.found_by_peer.lock().take().unwrap();
            return Box::pin(async move { Ok(proto::codec::encode(&found)) });
        }
        self.runtime.get().unwrap().serve(request, context)
    }
}

impl Provider for Fakes {
    fn create(&self, _: NewIntent) -> BoxFuture<'_, Result<Intent, ProviderError>> {
        self.current()
    }
    fn find(&self, _: NewIntent) -> BoxFuture<'_, Result<Option<Intent>, ProviderError>> {
        ok(self.foreign_intent.lock().clone())
    }
    fn set_card(&self, _: IntentRef, _: Card) -> BoxFuture<'_, Result<Intent, ProviderError>> {
        unimplemented!()
    }
    fn confirm(&self, _: IntentRef, _: Payer) -> BoxFuture<'_, Result<Intent, ProviderError>> {
        self.charges.fetch_add(1, Relaxed);
        self.current()
    }
    fn look_up(&self, _: IntentRef) -> BoxFuture<'_, Result<Intent, ProviderError>> {
        self.current()
    }
    fn cancel(&self, _: IntentRef) -> BoxFuture<'_, Result<Intent, ProviderError>> {
        unimplemented!()
    }
    fn refund(&self, _: NewRefund) -> BoxFuture<'_, Result<RefundState, ProviderError>> {
        unimplemented!()
    }
    fn look_up_refund(
        &self,
        _: IntentRef,
        _: PaymentId,
        _: u16,
    ) -> BoxFuture<'_, Result<Option<RefundState>, ProviderError>> {
        unimplemented!()
    }
    fn returned(&self, _: IntentRef) -> BoxFuture<'_, Result<Returned, ProviderError>> {
        ok(*self.returned.lock())
    }
    fn payment_of(&self, _: IntentRef) -> BoxFuture<'_, Result<Option<PaymentId>, ProviderError>> {
        unimplemented!()
    }
    fn start_setup(
        &self,
        _: RiderId,
        _: Option<Card>,
    ) -> BoxFuture<'_, Result<Setup, ProviderError>> {
        unimplemented!()
    }
    fn start_checkout(
        &self,
        _: RiderId,
        _: Option<Card>,
        _: String,
    ) -> BoxFuture<'_, Result<Checkout, ProviderError>> {
        unimplemented!()
    }
    fn finish_setup(
        &self,
        _: RiderId,
        _: String,
    ) -> BoxFuture<'_, Result<Option<Card>, ProviderError>> {
        unimplemented!()
    }
    fn find_card(
        &self,
        _: RiderId,
        _: String,
        _: String,
    ) -> BoxFuture<'_, Result<Option<Card>, ProviderError>> {
        unimplemented!()
    }
    fn statement(&self, _: StatementQuery) -> BoxFuture<'_, Result<StatementPage, ProviderError>> {
        unimplemented!()
    }
}

impl RandomSource for Fakes {
    fn random(&self) -> u64 {
        self.sequence.fetch_add(1, Relaxed)
    }
}

impl Sockets for Fakes {
    fn push(&self, _: Session, _: Push) -> bool {
        unimplemented!()
    }
    fn has(&self, _: Session) -> bool {
        unimplemented!()
    }
    fn push_and_flush(&self, _: Session, _: Push) -> BoxFuture<'static, bool> {
        unimplemented!()
    }
}

impl Explanations for Fakes {
    fn save(&self, _: BookingId, _: Explanation) {}
    fn load(&self, _: BookingId) -> BoxFuture<'_, Vec<Explanation>> {
        unimplemented!()
    }
}

impl Notifications for Fakes {
    fn can_push(&self, _: DriverId, devices: &[proto::record::notifications::Device]) -> bool {
        !devices.is_empty()
    }

    fn can_send_sms(&self, _: Option<&str>) -> bool {
        true
    }
}

impl Alarms for Fakes {
    fn raise(&self, _: Alarm) -> BoxFuture<'_, Result<IncidentId, Refusal>> {
        unimplemented!()
    }
    fn is_safe(&self, _: TripId) -> BoxFuture<'_, ()> {
        unimplemented!()
    }
}

impl crate::deps::Fencing for Fakes {
    fn check<'a>(
        &'a self,
        _: &'a mut proto::record::command::Command,
    ) -> Option<BoxFuture<'a, Result<(), Refusal>>> {
        None
    }
}

impl Vault for Fakes {
    fn has_keys(&self) -> bool {
        unimplemented!()
    }
    fn seal(&self, _: DriverId, _: &BackupKey, _: &Backup) -> Option<Vec<u8>> {
        unimplemented!()
    }
    fn open(&self, _: DriverId, _: &BackupKey, _: &[u8]) -> Option<Backup> {
        unimplemented!()
    }
    fn count_check(&self, _: DriverId, _: &str, _: BackupStatus) {}
    fn count_restoration(&self, _: Restoration) {}
}

impl Stages for Fakes {
    fn ended(&self, _: Stage) {}
    fn decided(&self, _: u64) {}
    fn assigned(&self, _: u64) {}
}
