//! Batches of pings. A ping costs two cache misses, for its driver's slot and for the entry.
//! Several pings are loaded together before any is applied, so that the processor waits for all of
//! them at the same time.

use super::{PingOutcome, Supply};
use proto::MonoMs;
use proto::record::positions::cell::Ping;
use std::hint::black_box;

/// Number of pings whose memory is loaded together. A core can have some ten misses open, so 16 use
/// all of them. They are few enough to stay in the first-level cache.
const PREFETCH_BATCH: usize = 16;

impl Supply {
    /// Applies the pings at the indices `items`, in that order, received at `now`. Calls `became`
    /// with each result.
    pub fn ping_all(
        &mut self,
        pings: &[Ping],
        items: &[u32],
        now: MonoMs,
        mut became: impl FnMut(u32, PingOutcome),
    ) {
        for some in items.chunks(PREFETCH_BATCH) {
            let mut slots = [None; PREFETCH_BATCH];
            for (slot, item) in slots.iter_mut().zip(some) {
                *slot = self.slot_of.get(&pings[*item as usize].driver).copied();
            }
            for slot in slots.iter().flatten() {
                // The value is not used. Reading it loads the entry into the cache.
                black_box(self.entries[*slot as usize].at);
            }
            for (slot, item) in slots.into_iter().zip(some) {
                let ping = &pings[*item as usize];
                // Pings never reassign a slot. A driver without one may have got it from an earlier
                // ping of this batch.
                let slot = slot.or_else(|| self.slot_of.get(&ping.driver).copied());
                became(*item, self.apply_ping_to_slot(slot, ping, now));
            }
        }
    }
}
