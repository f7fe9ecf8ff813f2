//! A clock that stands still, for tests that do not measure how long decisions take.

use proto::units::Clock;
use proto::{MonoMs, WallMs};

#[derive(Debug)]
pub(crate) struct FrozenClock;

impl Clock for FrozenClock {
    fn mono(&self) -> MonoMs {
        MonoMs(0)
    }
    fn wall(&self) -> WallMs {
        WallMs(0)
    }
}
