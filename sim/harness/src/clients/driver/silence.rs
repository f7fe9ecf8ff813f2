//! A phone that falls silent, as in a tunnel or with a frozen app. It sends no positions, answers
//! no offers and reports no steps of a trip. When it returns, it acts on what it had received.

use super::DriverState;
use crate::clients::context::{ClientContext, Silences};
use crate::random::SeededRng;
use std::sync::Arc;
use tokio::time::{sleep, timeout};

const DURATION_MIN_MS: u64 = 2_000;
/// No shorter silence may end a driver's duty.
const OFF_DUTY_AFTER_MS: u64 = 120_000;

/// Whether a phone takes part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Signal {
    /// It has worked since this time, in milliseconds since 1970.
    Online { since_ms: u64 },
    /// It is silent, and its WebSocket stays open.
    Frozen,
    /// It is silent, and has closed its WebSocket.
    Disconnected,
}

impl DriverState {
    pub(super) fn signal(&self) -> Signal {
        *self.signal.borrow()
    }

    /// Waits while the phone is silent.
    pub(super) async fn wait_for_signal(&self) {
        // The sender lives as long as `self`.
        drop(self.signal.subscribe().wait_for(|it| matches!(it, Signal::Online { .. })).await);
    }
}

/// Silences a phone now and then, whatever its driver is doing, until the run winds down.
pub(super) async fn inject(
    context: Arc<ClientContext>,
    me: Arc<DriverState>,
    silences: Silences,
    mut rng: SeededRng,
) {
    let mut winding_down = context.winding_down.subscribe();
    loop {
        sleep(rng.ms(0..silences.gap_max_ms)).await;
        if *winding_down.borrow() {
            return;
        }
        let signal = if rng.chance(0.5) { Signal::Frozen } else { Signal::Disconnected };
        let duration = rng.ms(DURATION_MIN_MS..silences.duration_max_ms);
        tracing::debug!(driver = %me.id, ?signal, ?duration, "phone falls silent");
        context.counters.silences.inc();
        me.signal.send_replace(signal);
        drop(timeout(duration, winding_down.wait_for(|is_over| *is_over)).await);
        me.signal.send_replace(Signal::Online { since_ms: context.city_clock.wall().0 });
    }
}

/// Whether silences are so long that the cluster may rightly take drivers off duty.
pub(super) fn may_end_duty(context: &ClientContext) -> bool {
    context.habits.silences.is_some_and(|it| it.duration_max_ms > OFF_DUTY_AFTER_MS)
}

/// Puts a driver on duty again whom the cluster took off duty during a silence.
pub(super) fn resume_duty(context: &Arc<ClientContext>, me: &DriverState, mut rng: SeededRng) {
    let client = context.client.clone();
    let driver = me.id;
    // If this fails, the liveness check finds a free car that gets no offers.
    tokio::spawn(async move { drop(client.send(client.api.go_online(driver), &mut rng).await) });
}
