//! The outbox of a rider: what their partition must tell other partitions. It has a rating and the
//! earnings for drivers, and the paid shares for bookers. The leader sends them at once, and again
//! with each scan for open work until that succeeds. The receiver ignores repeats.

use crate::peers::Peers;
use crate::store::Store;
use domain::payments::split;
use proto::RiderId;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::{Key, Rider, Trip};
use proto::rpc::{Rpc, Submit};
use std::sync::Arc;
use tracing::debug;

pub(crate) struct Outbox {
    pub(crate) store: Arc<Store>,
    pub(crate) peers: Arc<Peers>,
}

impl Outbox {
    /// Sends what the outbox of a rider has on this node's replica.
    pub(crate) fn flush(self: &Arc<Self>, id: RiderId) {
        let Some(rider) = self.store.read_local::<Rider>(Key::Rider(id)) else { return };
        if let Some(rating) = rider.owed {
            let sent = Command::RatingSent { rider: id, trip: rating.trip };
            self.deliver(id, Command::AddRating { rating }, |_| sent);
        }
        for share in split::unsent(&rider.wallet) {
            let sent = move |is_credited| Command::ShareSent { share, is_credited };
            self.deliver(id, Command::CreditShare { share }, sent);
        }
        for earning in rider.earnings {
            let trip = earning.payment.trip();
            // The release creates the hold that this message ends, so it must be first. The trip's
            // actor calls this function again after it.
            if self.store.read_local(Key::Trip(trip)).is_none_or(|trip: Trip| !trip.release_due) {
                let sent = Command::EarningSent { rider: id, earning };
                self.deliver(id, Command::ApplyEarning { earning }, |_| sent);
            }
        }
    }

    /// Sends one message, and then commits `sent`, which removes it from the outbox. Its argument
    /// is false if the receiver no longer exists.
    fn deliver(
        self: &Arc<Self>,
        rider: RiderId,
        message: Command,
        sent: impl FnOnce(bool) -> Command + Send + 'static,
    ) {
        let request = Submit { command: Box::new(message), idempotency: None }.wrap();
        let this = Arc::clone(self);
        self.store.env.spawn("rider outbox", async move {
            let delivered: Result<_, Refusal> = async {
                let gone = [Code::DriverNotFound, Code::RiderNotFound, Code::SplitNotFound];
                let exists = match this.peers.send(request).await {
                    Ok(_) => true,
                    Err(refusal) if gone.contains(&refusal.code) => false,
                    Err(refusal) => return Err(refusal),
                };
                this.store.propose::<Rider>(None, sent(exists)).await
            }
            .await;
            if let Err(refusal) = delivered {
                debug!(
                    %rider, error = %refusal,
                    "failed to send a rider's outbox, the next scan retries"
                );
            }
        });
    }
}
