//! Sends pushes to a driver's phone, one after the other. The next is sent once the one before has
//! been written to the socket. So a caller can wait until no more pushes are on the way.

use super::DriverActor;
use super::tracker::DriverTracker;
use crate::env::Env;
use crate::stages::{DispatchPart, outcome};
use crate::supervisor::Context;
use futures_util::FutureExt;
use futures_util::future::Shared;
use proto::record::Offer;
use proto::rpc::{Push, PushDown};
use proto::{DriverId, WallMs};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Timeout for one write by the node that has the driver's socket, in milliseconds. A slower phone
/// gets the current offer when it connects again.
const PUSH_TIMEOUT_MS: u32 = 500;
/// How long to wait for the last push: two pushes, with reserve. Delivery is uncertain after that,
/// as for any phone that can't be reached.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(800);

/// The pushes to one phone.
pub(super) struct PushQueue {
    driver: DriverId,
    tracker: Arc<DriverTracker>,

    /// Resolves when the last push has been written or given up.
    last: Option<Shared<oneshot::Receiver<()>>>,
}

impl PushQueue {
    pub(super) const fn new(driver: DriverId, tracker: Arc<DriverTracker>) -> Self {
        Self { driver, tracker, last: None }
    }

    /// Sends a push to the driver's phone, if its socket is known. After a lost push, the phone
    /// gets the current offer when its socket is registered again.
    pub(super) fn push(&mut self, ctx: &Context<DriverActor>, push: Push) {
        self.send(ctx, push, None);
    }

    /// Sends a new offer in the same way. `matchable_since` is when the cluster had the booking and
    /// the driver, if that is known.
    pub(super) fn offer(
        &mut self,
        ctx: &Context<DriverActor>,
        offer: Offer,
        matchable_since: Option<WallMs>,
    ) {
        self.send(ctx, Push::Offer(offer), matchable_since);
    }

    fn send(
        &mut self,
        ctx: &Context<DriverActor>,
        mut push: Push,
        matchable_since: Option<WallMs>,
    ) {
        let driver = self.driver;
        let tracker = &self.tracker;
        let Some(session) = tracker.presence.session(driver) else { return };
        let (written, last) = oneshot::channel::<()>();
        let before = self.last.replace(last.shared());
        let offered = if let Push::Offer(offer) = &mut push {
            tracker.set_time_left(offer);
            Some(offer.booking)
        } else {
            None
        };
        let began_us = tracker.env.stage_begins();
        let tracker = Arc::clone(tracker);
        ctx.spawn(async move {
            if let Some(before) = before {
                let _slow = timeout(Duration::from_millis(PUSH_TIMEOUT_MS.into()), before).await;
            }
            let request = PushDown { session, push };
            let shown = tracker.peers.request_within(request, PUSH_TIMEOUT_MS).await;
            if let Ok(false) = shown {
                tracker.presence.detach_session(driver, session);
            } else if let Some(booking) = offered {
                tracker.env.stage_ended(
                    booking,
                    DispatchPart::Push(driver),
                    began_us,
                    outcome(&shown),
                );
            }
            if let (Ok(true), Some(since)) = (shown, matchable_since) {
                let Env { stages, clock, .. } = &*tracker.env;
                stages.decided(clock.wall().since(since));
            }
            drop(written);
        });
    }

    /// Waits until all pushes so far have been written, but at most [`FLUSH_TIMEOUT`].
    pub(super) fn wait_until_flushed(&self) -> impl Future<Output = ()> + Send + use<> {
        let last = self.last.clone();
        async move {
            if let Some(last) = last {
                let _slow = timeout(FLUSH_TIMEOUT, last).await;
            }
        }
    }
}
