//! Checks that every driver is found at their last position, with a search at that place.

use super::BenchError;
use super::connection::{Pacing, Phase, Protocol};
use super::edge::{self, parse_frame, protocol_error, read_response};
use super::load::{FLUSH_BYTES, RunningLoad, next_frame_number};
use super::progress::StepProgress;
use super::traffic::Car;
use proto::Point;
use proto::edge::{Found, Kind, Near};
use proto::record::people::vehicle::Capabilities;
use proto::units::Clock;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// The maximum age of positions in the search. All positions are younger.
pub(super) const POSITION_AGE_MAX_MS: u32 = 60_000;
/// Drivers who were not found are searched for again after this time. Their partition may just then
/// have been queried for their availability.
const RETRY_DELAY: Duration = Duration::from_secs(2);
const TRIES: usize = 3;
/// Number of connections, and searches in flight on each.
const CONNECTIONS: usize = 4;
const WINDOW: usize = 32;

/// The results of the check.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verification {
    /// Number of drivers searched for.
    pub drivers: usize,
    /// Drivers who were not found at their last position.
    pub misplaced: usize,
}

/// Creates a search that returns all drivers within a radius.
pub(super) fn nearby_query(center: Point, radius_m: u32, max: u16) -> Near {
    Near {
        center,
        radius_m,
        max,
        free_only: false,
        kind: None,
        seats: 0,
        capabilities: Capabilities::default(),
        fresh_ms: POSITION_AGE_MAX_MS,
    }
}

struct VerifyProtocol {
    cars: Vec<Car>,
    requested: usize,
    received: usize,
    number: u32,
    missing: Vec<Car>,
    steps: StepProgress,
}

impl Protocol for VerifyProtocol {
    fn request(&mut self, to: &mut Vec<u8>) -> bool {
        let Some(car) = self.cars.get(self.requested) else { return false };
        self.requested += 1;
        self.number = next_frame_number(self.number);
        nearby_query(car.point(), 1, 50).put(self.number, to);
        true
    }
    fn handle_response(
        &mut self,
        received: &[u8],
        _: bool,
    ) -> Result<Option<(usize, u32)>, BenchError> {
        let Some(frame) = parse_frame(received)? else { return Ok(None) };
        let (_, body) = read_response(&frame, Kind::Found)?;
        let found = Found::get(body).map_err(protocol_error)?;
        if let Some(car) = self.cars.get(self.received) {
            let there = |one: &proto::edge::FoundDriver| {
                one.driver == car.driver && one.point == car.point()
            };
            if !found.drivers.iter().any(there) {
                self.missing.push(*car);
            }
        }
        self.received += 1;
        self.steps.inc();
        Ok(Some((frame.size(), 1)))
    }
}

/// Searches for all drivers, through any node.
pub(super) async fn verify(
    edges: &[SocketAddr],
    cars: Vec<Car>,
    clock: &Arc<dyn Clock>,
) -> Result<Verification, BenchError> {
    let drivers = cars.len();
    let mut left = cars;
    for attempt in 0..TRIES {
        if left.is_empty() {
            break;
        }
        if attempt > 0 {
            tokio::time::sleep(RETRY_DELAY).await;
        }
        left = find_missing(edges, left, clock).await?;
    }
    Ok(Verification { drivers, misplaced: left.len() })
}

/// Searches once. Returns the cars that were not found.
async fn find_missing(
    edges: &[SocketAddr],
    cars: Vec<Car>,
    clock: &Arc<dyn Clock>,
) -> Result<Vec<Car>, BenchError> {
    let steps =
        StepProgress::new(cars.len() as u64, "searching for every driver at their last position");
    let mut protocols = Vec::new();
    let mut window = WINDOW;
    for part in cars.chunks(cars.len().div_ceil(CONNECTIONS).max(1)) {
        let (stream, most) = edge::open(edges[protocols.len() % edges.len()]).await?;
        window = window.min(most);
        let missing = Vec::new();
        let steps = steps.clone();
        let seeking = VerifyProtocol {
            cars: part.into(),
            requested: 0,
            received: 0,
            number: 0,
            missing,
            steps,
        };
        protocols.push((stream, seeking));
    }
    let pacing = Pacing { window, per_s: None, flush_bytes: FLUSH_BYTES };
    let (protocols, _) =
        RunningLoad::load(protocols, &pacing, &Phase::default(), clock).wait_until_ended().await?;
    Ok(protocols.into_iter().flat_map(|protocol| protocol.missing).collect())
}

#[cfg(test)]
mod tests {
    use super::super::traffic::CarGroup;
    use super::*;
    use proto::edge::FoundDriver;
    use proto::record::rides::driver::DriverStatus;
    use proto::{DriverId, WallMs};

    #[test]
    fn only_drivers_at_their_exact_position_are_verified() {
        let drivers: Vec<DriverId> = (0..3).map(DriverId::from_raw).collect();
        let cars = CarGroup::spread(&drivers, 1, 0, 1).remove(0).cars().to_vec();
        let missing = Vec::new();
        let steps = StepProgress::new(3, "a test");
        let mut protocol = VerifyProtocol {
            cars: cars.clone(),
            requested: 0,
            received: 0,
            number: 0,
            missing,
            steps,
        };
        let mut out = Vec::new();
        while protocol.request(&mut out) {}
        let spotted = |driver, point| FoundDriver {
            driver,
            point,
            distance_m: 0,
            at: WallMs(1),
            status: DriverStatus::Free,
            kind: None,
        };
        let beside = Point::from_e7(1, 1).unwrap();
        for drivers in [
            vec![spotted(cars[0].driver, cars[0].point())],
            vec![spotted(cars[1].driver, beside), spotted(cars[0].driver, cars[1].point())],
            vec![],
        ] {
            let mut received = Vec::new();
            Found { partial: false, drivers }.put(1, &mut received);
            assert_eq!(
                protocol.handle_response(&received, false).unwrap(),
                Some((received.len(), 1))
            );
        }
        let missing: Vec<DriverId> = protocol.missing.iter().map(|car| car.driver).collect();
        assert_eq!(missing, [cars[1].driver, cars[2].driver]);
    }
}
