//! The checks of positions from phones and gateways. They are the same for every protocol.

use proto::record::positions::cell::Ping;
use proto::{DriverId, WallMs};
use std::cmp::Reverse;

/// Smaller times must be in seconds: as milliseconds, they would be before 1973.
pub const TIMESTAMP_MIN_MS: u64 = 100_000_000_000;

/// Why a position is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PositionError {
    /// The position is 0,0, which clients send if they have none.
    #[error("0,0 means that the client has no position")]
    ZeroCoordinates,
    /// The time is not in milliseconds.
    #[error("the time must be in milliseconds since 1970; it seems to be missing or in seconds")]
    TimeInSeconds,
}

/// Checks that a position can be used.
pub fn check_usable(ping: &Ping) -> Result<(), PositionError> {
    if ping.point.to_e7() == (0, 0) {
        return Err(PositionError::ZeroCoordinates);
    }
    if ping.at.0 < TIMESTAMP_MIN_MS {
        return Err(PositionError::TimeInSeconds);
    }
    Ok(())
}

/// Reads the field `fix_age_ms`. A missing or negative age is 0.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it saturates")]
pub fn fix_age_ms(sent: Option<f64>) -> u32 {
    sent.unwrap_or(0.0) as u32
}

/// Corrects times that are ahead of this node's clock. Otherwise, correct positions of the driver
/// would look older. The newest position of a driver gets the current time, and each earlier one a
/// millisecond less.
pub fn correct_future_times(now: WallMs, pings: &mut [Ping]) {
    let mut ahead: Vec<&mut Ping> = pings.iter_mut().filter(|ping| ping.at > now).collect();
    ahead.sort_by_key(|ping| (ping.driver, Reverse(ping.at)));
    let mut later: Option<(DriverId, u64)> = None;
    for ping in ahead {
        ping.at = match later {
            Some((driver, at)) if driver == ping.driver => WallMs(at.saturating_sub(1)),
            _ => now,
        };
        later = Some((ping.driver, ping.at.0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::Point;

    const NOW: WallMs = WallMs(1_700_000_000_000);

    fn ping(driver: u64, at: u64) -> Ping {
        let driver = DriverId::from_raw(driver);
        let point = Point::from_e7(1, 0).unwrap();
        Ping {
            driver,
            point,
            heading_deg: 0,
            speed_cms: 0,
            accuracy_m: 0,
            at: WallMs(at),
            fix_age_ms: 0,
            from_tracker: false,
        }
    }

    #[test]
    fn times_ahead_become_now_and_keep_their_order() {
        let now = NOW.0;
        let mut pings = [
            ping(1, now + 30_001),
            ping(2, now + 5),
            ping(1, now + 30_000),
            ping(1, now),
            ping(3, now - 9),
        ];
        correct_future_times(NOW, &mut pings);
        assert_eq!(pings.map(|ping| ping.at.0), [now, now, now - 1, now, now - 9]);
    }

    #[test]
    fn a_position_needs_a_place_and_milliseconds() {
        assert_eq!(check_usable(&ping(1, NOW.0)), Ok(()));
        assert_eq!(check_usable(&ping(1, NOW.0 / 1_000)), Err(PositionError::TimeInSeconds));
        let nowhere = Ping { point: Point::from_e7(0, 0).unwrap(), ..ping(1, NOW.0) };
        assert_eq!(check_usable(&nowhere), Err(PositionError::ZeroCoordinates));
    }
}
