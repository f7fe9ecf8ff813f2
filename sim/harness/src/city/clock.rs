//! City time and wall time. City time runs `speed` times as fast as the wall clock. Driving, the
//! waiting time of riders and policy durations use city time. Protocol timers, timeouts and retries
//! are never scaled, because a network does not get faster with the city.

use crate::rounding::saturating_round;
use proto::units::{Clock, MonoMs, WallMs};
use std::sync::Arc;
use std::time::Duration;

/// Milliseconds of city time since the city started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CityMs(pub u64);

/// Converts between city time and wall time, and returns the current value of both.
#[derive(Debug, Clone)]
pub struct CityClock {
    clock: Arc<dyn Clock>,
    speed: f64,
    started: MonoMs,
}

impl CityClock {
    /// Starts the city's clock now. It runs `speed` times as fast as `clock`.
    pub fn start(clock: Arc<dyn Clock>, speed: f64) -> Self {
        let started = clock.mono();
        Self { clock, speed, started }
    }

    /// Returns the current city time.
    pub fn now(&self) -> CityMs {
        CityMs(self.city_ms(self.clock.mono().since(self.started)))
    }

    /// Returns the monotonic time of the process's clock.
    pub fn mono(&self) -> MonoMs {
        self.clock.mono()
    }

    /// Returns the wall clock time, for timestamps in requests.
    pub fn wall(&self) -> WallMs {
        self.clock.wall()
    }

    /// Converts a duration from wall time to city time.
    pub fn city_ms(&self, wall_ms: u64) -> u64 {
        saturating_round(wall_ms as f64 * self.speed)
    }

    /// Converts a duration from city time to wall time.
    pub fn to_wall_duration(&self, city_ms: u64) -> Duration {
        Duration::from_secs_f64(city_ms as f64 / self.speed / 1000.0)
    }

    /// Waits until the city time is `at`.
    pub async fn until(&self, at: CityMs) {
        loop {
            let left_ms = at.0.saturating_sub(self.now().0);
            if left_ms == 0 {
                return;
            }
            tokio::time::sleep(self.to_wall_duration(left_ms)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use forwarding::clock::SystemClock;

    #[tokio::test(start_paused = true)]
    async fn a_city_minute_takes_two_seconds_at_speed_30() {
        let city_clock = CityClock::start(Arc::new(SystemClock::new()), 30.0);
        let before = city_clock.mono();
        city_clock.until(CityMs(60_000)).await;
        assert_eq!(city_clock.mono().since(before), 2_000);
        assert_eq!(city_clock.now(), CityMs(60_000));
    }
}
