//! Sends pushes to a driver's phone, one after the other. The next is sent once the one before has
//! been written to the socket. So a caller can wait until no more pushes are on the way.

use crate::stages::{Part, outcome};
use crate::{Runtime, RuntimeDeps};
use futures_util::FutureExt;
use futures_util::future::Shared;
use proto::record::Offer;
use proto::rpc::{Push, PushDown};
use proto::{DriverId, WallMs};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Timeout for one write by the node that has the driver's socket, in milliseconds. A slower phone
/// gets the current offer when it connects again.
const PUSH_MS: u32 = 500;
/// How long to wait for the last push: two pushes, with reserve. Delivery is uncertain after that,
/// as for any phone that can't be reached.
const QUIET_WITHIN: Duration = Duration::from_millis(800);

/// The pushes to one phone.
#[derive(Default)]
pub(super) struct PushQueue {
    /// Resolves when the last push has been written or given up.
    last: Option<Shared<oneshot::Receiver<()>>>,
}

impl PushQueue {
    /// Sends a push to the driver's phone, if its socket is known. After a lost push, the phone
    /// gets the current offer when its socket is registered again.
    pub(super) fn push(&mut self, runtime: &Runtime, driver: DriverId, push: Push) {
        self.send(runtime, driver, push, None);
    }

    /// Sends a new offer in the same way. `decides_since` is when the cluster had the booking and
    /// the driver, if that is known.
    pub(super) fn offer(&mut self, runtime: &Runtime, offer: Offer, decides_since: Option<WallMs>) {
        self.send(runtime, offer.driver, Push::Offer(offer), decides_since);
    }

    fn send(
        &mut self,
        runtime: &Runtime,
        driver: DriverId,
        mut push: Push,
        decides_since: Option<WallMs>,
    ) {
        let Some(session) = runtime.0.drivers.presence.session(driver) else { return };
        let (written, last) = oneshot::channel::<()>();
        let before = self.last.replace(last.shared());
        let offered = if let Push::Offer(offer) = &mut push {
            runtime.set_time_left(offer);
            Some(offer.booking)
        } else {
            None
        };
        let began_us = runtime.stage_begins();
        let runtime = runtime.clone();
        tokio::spawn(async move {
            if let Some(before) = before {
                let _slow = timeout(Duration::from_millis(PUSH_MS.into()), before).await;
            }
            let request = PushDown { session, push };
            let context = runtime.background().within_ms(PUSH_MS);
            let shown = runtime.deps().router.request(request, context).await;
            if let Ok(false) = shown {
                runtime.0.drivers.presence.detach(driver, session);
            } else if let Some(booking) = offered {
                runtime.stage_ended(booking, Part::Push(driver), began_us, outcome(&shown));
            }
            if let (Ok(true), Some(since)) = (shown, decides_since) {
                let RuntimeDeps { stages, clock, .. } = runtime.deps();
                stages.decided(clock.wall().since(since));
            }
            drop(written);
        });
    }

    /// Waits until all pushes so far have been written, but at most [`QUIET_WITHIN`].
    pub(super) fn flushed(&self) -> impl Future<Output = ()> + Send + use<> {
        let last = self.last.clone();
        async move {
            if let Some(last) = last {
                let _slow = timeout(QUIET_WITHIN, last).await;
            }
        }
    }
}
