//! The outbox of a rider: what their partition must tell other partitions. It has a rating and the
//! earnings for drivers, and the paid shares for bookers. One task for each rider sends them, with
//! backoff, until the outbox is empty. The receiver ignores repeats.
//!
//! The outbox also returns the fee of a cancelled trip whose late ride was paid.

use crate::payments::fee::return_fee;
use crate::peers::Peers;
use crate::retry::BACKOFF_MIN_MS;
use crate::store::Store;
use crate::supervisor::OnRepair;
use domain::payments::split;
use futures_util::future::join_all;
use parking_lot::Mutex;
use proto::RiderId;
use proto::backoff::Backoff;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::payments::EarningKind;
use proto::record::{Key, Rider, Trip};
use proto::rpc::{Rpc, Submit};
use std::collections::BTreeSet;
use std::sync::Arc;
use tracing::debug;

/// While a partition is down, each of its drivers' earnings is sent again at the longest delay.
const SEND_BACKOFF: Backoff = Backoff::new(BACKOFF_MIN_MS, 5_000);

/// A command for another partition.
struct Item {
    command: Command,
    /// Returns the command that removes it from the outbox. The argument is false if the receiver
    /// no longer exists.
    sent: Box<dyn FnOnce(bool) -> Command + Send>,
}

pub(crate) struct Outbox {
    pub(crate) store: Arc<Store>,
    pub(crate) peers: Arc<Peers>,
    /// The riders who have a task.
    pub(crate) sending: Mutex<BTreeSet<RiderId>>,
}

impl Outbox {
    /// Starts a rider's task if their outbox has something to send, unless the task is running.
    pub(crate) fn wake(self: &Arc<Self>, id: RiderId, on_repair: &OnRepair) {
        if self.items(id).is_empty() || !self.sending.lock().insert(id) {
            return;
        }
        on_repair.iter().for_each(|report| report());
        let this = Arc::clone(self);
        tokio::spawn(async move {
            let ended = this.store.env.catch_panic("rider outbox", this.send_all(id)).await;
            this.sending.lock().remove(&id);
            // A wake may have come between the task's last read and its end. After a panic, the
            // next resync is soon enough.
            if ended.is_some() {
                this.wake(id, &None);
            }
        });
    }

    async fn send_all(&self, id: RiderId) {
        for delay in SEND_BACKOFF {
            join_all(self.items(id).into_iter().map(|item| self.deliver(id, item))).await;
            if self.items(id).is_empty() {
                return;
            }
            tokio::time::sleep(delay).await;
        }
    }

    /// Returns what can be sent now, which is nothing unless this node is the rider's leader.
    fn items(&self, id: RiderId) -> Vec<Item> {
        let mut items = Vec::new();
        let Some(rider) = self.store.applied_as_leader::<Rider>(Key::Rider(id)) else {
            return items;
        };
        if let Some(rating) = rider.owed {
            let sent = Box::new(move |_| Command::RatingSent { rider: id, trip: rating.trip });
            items.push(Item { command: Command::AddRating { rating }, sent });
        }
        for share in split::unsent(&rider.wallet) {
            let sent = Box::new(move |is_credited| Command::ShareSent { share, is_credited });
            items.push(Item { command: Command::CreditShare { share }, sent });
        }
        for earning in rider.earnings {
            // The release creates the hold that this message ends, so it must be first.
            let trip = self.store.read_live::<Trip>(Key::Trip(earning.payment.trip()));
            if trip.is_none_or(|trip| !trip.release_due) {
                let sent = Box::new(move |_| Command::EarningSent { rider: id, earning });
                items.push(Item { command: Command::ApplyEarning { earning }, sent });
            }
        }
        items
    }

    async fn deliver(&self, rider: RiderId, Item { command, sent }: Item) {
        let gone = [Code::DriverNotFound, Code::RiderNotFound, Code::SplitNotFound];
        let received = if let Command::ApplyEarning { earning } = command
            && earning.kind == Some(EarningKind::FeeReturned)
        {
            let returned = return_fee(&*self.peers.router, self.peers.context(), earning.payment);
            Box::pin(returned).await.map(drop)
        } else {
            let request = Submit { command: Box::new(command), idempotency: None };
            self.peers.send(request.wrap()).await.map(drop)
        };
        let delivered: Result<Rider, Refusal> = match received {
            Err(refusal) if !gone.contains(&refusal.code) => Err(refusal),
            received => self.store.propose(None, sent(received.is_ok())).await,
        };
        if let Err(error) = delivered {
            debug!(%rider, %error, "failed to send a rider's outbox, retrying");
        }
    }
}
