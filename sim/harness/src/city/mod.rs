//! A city as plain values: the requests of riders with times and places, the first positions of
//! cars, and driving times. It comes from a seed ([`crate::city::synthetic`]) or from files
//! (`roads::demand`).

pub mod clock;
pub mod synthetic;
pub mod travel;

use crate::city::clock::CityMs;
use crate::city::travel::Routes;
use crate::random::SeededRng;
use h3o::{CellIndex, LatLng, Resolution};
use proto::units::Point;
use roads::demand::{PublishedResult, Ride};
use std::collections::BTreeMap;

/// A rider's request for a ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Request {
    /// When the rider books.
    pub at: CityMs,
    pub pickup: Point,
    /// The destination.
    pub dropoff: Point,
}

impl From<Ride> for Request {
    fn from(Ride { at_ms, pickup, dropoff, .. }: Ride) -> Self {
        Self { at: CityMs(at_ms), pickup, dropoff }
    }
}

/// The demand, the fleet and the roads of a run.
#[derive(Debug, Clone)]
pub struct City {
    /// The name for reports.
    pub name: String,
    /// All requests, in order of time.
    pub requests: Vec<Request>,
    /// The first position of each car.
    pub fleet: Vec<Point>,
    /// Routes and driving times.
    pub roads: Routes,
    /// Published results of others for this demand. May be empty.
    pub references: Vec<PublishedResult>,
}

/// A cell with more than this share of all pickups is split, in percent. With three nodes, one cell
/// above a fifth makes its owner the slowest.
pub const SPLIT_ABOVE_PCT: usize = 20;

impl City {
    /// Keeps a random sample of `cars` cars and `requests` requests, chosen by the seed.
    pub fn sample(&mut self, cars: Option<usize>, requests: Option<usize>, seed: u64) {
        if let Some(n) = cars {
            let chosen = SeededRng::of(seed, "fleet").sample(self.fleet.len(), n);
            self.fleet = chosen.into_iter().map(|i| self.fleet[i]).collect();
        }
        if let Some(n) = requests {
            let chosen = SeededRng::of(seed, "demand").sample(self.requests.len(), n);
            self.requests = chosen.into_iter().map(|i| self.requests[i]).collect();
        }
    }

    /// Removes the requests from `end` on.
    pub fn close_at(&mut self, end: CityMs) {
        self.requests.retain(|request| request.at < end);
    }

    /// Returns the time of the last request.
    pub fn last_request(&self) -> CityMs {
        self.requests.iter().map(|request| request.at).max().unwrap_or_default()
    }

    /// Returns the resolution 6 cells that are too busy for one owner.
    pub fn busy_cells(&self) -> Vec<CellIndex> {
        let mut pickups: BTreeMap<CellIndex, usize> = BTreeMap::new();
        for request in &self.requests {
            if let Ok(place) = LatLng::new(request.pickup.lat(), request.pickup.lng()) {
                *pickups.entry(place.to_cell(Resolution::Six)).or_default() += 1;
            }
        }
        let floor = self.requests.len() * SPLIT_ABOVE_PCT / 100;
        pickups.into_iter().filter(|(_, n)| *n > floor).map(|(cell, _)| cell).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn city(pickups: &[(f64, f64)]) -> City {
        let requests = pickups
            .iter()
            .zip(0..)
            .map(|((lat, lng), i)| {
                let pickup = Point::from_degrees(*lat, *lng).unwrap();
                Request { at: CityMs(i * 1000), pickup, dropoff: pickup }
            })
            .collect();
        let fleet = pickups.iter().map(|(a, b)| Point::from_degrees(*a, *b).unwrap()).collect();
        City {
            name: "t".into(),
            requests,
            fleet,
            roads: Routes::straight(5.0, 1.3),
            references: vec![],
        }
    }

    #[test]
    fn only_a_cell_with_more_than_a_fifth_of_the_pickups_is_split() {
        let mut pickups = vec![(40.75, -73.98); 7];
        pickups.extend([(41.5, -73.0), (42.0, -72.0), (42.5, -71.0)]);
        let split = city(&pickups).busy_cells();
        assert_eq!(split.len(), 1);
        assert_eq!(split[0].resolution(), Resolution::Six);
    }

    #[test]
    fn a_sample_keeps_the_order_of_time_and_depends_on_the_seed_alone() {
        let pickups: Vec<_> = (0..50).map(|i| (40.0 + f64::from(i) / 100.0, -73.0)).collect();
        let sampled = |seed| {
            let mut city = city(&pickups);
            city.sample(Some(10), Some(20), seed);
            (city.fleet, city.requests)
        };
        let (fleet, requests) = sampled(1);
        assert_eq!((fleet.len(), requests.len()), (10, 20));
        assert!(requests.is_sorted_by_key(|request| request.at));
        assert_eq!(sampled(1), (fleet.clone(), requests));
        assert_ne!(sampled(2).0, fleet);
    }
}
