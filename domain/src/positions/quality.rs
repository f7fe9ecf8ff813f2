//! Which of two fixes counts.
//!
//! A ping proves that a phone is online. The fix in it says where the phone was, when, and how
//! accurately. An older fix never replaces a newer one, and a [coarse](is_coarse) fix replaces a
//! good one only after a minute of nothing but coarse pings. So a car that loses GPS under a bridge
//! does not jump to the nearest cell tower.

use proto::record::positions::cell::Quality;
use proto::record::positions::is_coarse;

/// How long a good fix outlasts coarse pings, in milliseconds.
pub const GOOD_FIX_HOLD_MS: u16 = 60_000;

/// Decides between a known fix and that of a ping which the phone sent `elapsed_ms` later. If the
/// known fix stays, returns its quality at the time of that ping. `None` if it is replaced.
pub fn keep(known: Quality, new: Quality, elapsed_ms: u64) -> Option<Quality> {
    let age_ms = known.age_ms.saturating_add(elapsed_ms.try_into().unwrap_or(u32::MAX));
    let is_worse = is_coarse(new.accuracy_m) && !is_coarse(known.accuracy_m);
    let held_ms = if is_worse {
        known.held_ms.saturating_add(elapsed_ms.try_into().unwrap_or(u16::MAX))
    } else {
        0
    };
    let stays = new.age_ms > age_ms || is_worse && held_ms < GOOD_FIX_HOLD_MS;
    stays.then_some(Quality { age_ms, held_ms, ..known })
}
