//! Driving times for the actors. The cores receive them as values. What is stored (a quote) is
//! computed before the command.

use arc_swap::ArcSwap;
use domain::geo;
use domain::geo::Drive;
use domain::matching::travel_times::{Basis, area_of};
use domain::policy::Policy;
use domain::policy::rulebook::Rulebook;
use parking_lot::RwLock;
use proto::record::CityId;
use proto::record::matching::travel_times::{TravelTimes, TravelTimesId};
use proto::record::positions::cell::CarPosition;
use proto::units::Clock;
use proto::{Point, WallMs};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The switch that turns the learned factors off. Learning goes on.
pub const LEARNED_ETA_SWITCH: &str = "learned-eta";

/// Gives plain estimates of driving times, in milliseconds. Without better data, or if the policy's
/// `roads_eta` is false, it uses the straight line and the speed in the policy.
pub trait Eta: Send + Sync + 'static {
    /// Returns the time from each of these cars to one stop, in their order. A car can be on any
    /// street, but a stop is never on a motorway or in a tunnel.
    fn to_one(&self, policy: &Policy, from: &[CarPosition], to: Point) -> Vec<u64>;
    /// Returns the time for each pair of indices into `places`, from the first to the second. A
    /// place to which no pair leads is a car.
    fn between(&self, policy: &Policy, places: &[Point], pairs: &[(usize, usize)]) -> Vec<u64> {
        pairs.iter().map(|(from, to)| self.drive(policy, places[*from], places[*to]).ms).collect()
    }

    /// Returns the drive from one stop to another.
    fn drive(&self, policy: &Policy, from: Point, to: Point) -> Drive;
    /// Returns the drive between two positions of a car.
    fn drive_of_car(&self, policy: &Policy, from: Point, to: Point) -> Drive {
        self.drive(policy, from, to)
    }

    /// Returns the nearest place where a car can stop. `None` if no road is near.
    fn nearest_stop(&self, _: &Policy, place: Point) -> Option<Point> {
        Some(place)
    }

    /// Returns true if the estimates come from a road file.
    fn is_by_road(&self, _: &Policy) -> bool {
        false
    }

    /// Returns what the estimates are based on.
    fn basis(&self, _: &Policy) -> Basis {
        Basis::MeanSpeeds
    }
}

/// Estimates a straight line with a detour, at one speed.
#[derive(Debug, Clone, Copy, Default)]
pub struct StraightLine;

impl Eta for StraightLine {
    fn to_one(&self, policy: &Policy, from: &[CarPosition], to: Point) -> Vec<u64> {
        from.iter().map(|car| self.drive(policy, car.point, to).ms).collect()
    }

    fn drive(&self, policy: &Policy, from: Point, to: Point) -> Drive {
        geo::straight_drive(from, to, policy.speed_cms, policy.detour_pct)
    }
}

/// The estimates of a node: the plain ones, corrected by what each city has
/// [learned](domain::matching::travel_times).
pub struct Estimator {
    pub(crate) plain: Arc<dyn Eta>,
    clock: Arc<dyn Clock>,
    policy: Arc<ArcSwap<Rulebook>>,
    off: Arc<ArcSwap<BTreeSet<String>>>,
    /// The tables that have factors, as this node last read them.
    tables: RwLock<BTreeMap<TravelTimesId, Arc<TravelTimes>>>,
}

impl Estimator {
    /// Creates an estimator that has learned nothing. `off` has the features that are turned off.
    pub fn new(
        plain: Arc<dyn Eta>,
        clock: Arc<dyn Clock>,
        policy: Arc<ArcSwap<Rulebook>>,
        off: Arc<ArcSwap<BTreeSet<String>>>,
    ) -> Self {
        Self { plain, clock, policy, off, tables: RwLock::default() }
    }

    /// Returns the estimates for drives that begin now. Without a city, nothing learned applies.
    pub fn of(&self, city: impl Into<Option<CityId>>) -> Estimates<'_> {
        self.at(city, None)
    }

    /// Returns the estimates for drives that begin at a time. `None` is now.
    pub fn at(&self, city: impl Into<Option<CityId>>, at: Option<WallMs>) -> Estimates<'_> {
        let is_on = !self.off.load().contains(LEARNED_ETA_SWITCH);
        let learned = city.into().filter(|_| is_on).and_then(|city| {
            let table = Arc::clone(self.tables.read().get(&self.id(city))?);
            Some((table, self.hour_of_week(city, at.unwrap_or_else(|| self.clock.wall()))))
        });
        Estimates { plain: &*self.plain, learned }
    }

    /// Returns the table of a city that belongs to the current plain estimates.
    pub fn id(&self, city: CityId) -> TravelTimesId {
        TravelTimesId { city, by_road: self.plain.is_by_road(&self.policy.load()) }
    }

    /// Returns the hour of the week in a city's time zone.
    pub(crate) fn hour_of_week(&self, city: CityId, at: WallMs) -> u8 {
        u8::try_from(self.policy.load().cities().minute_of_week(city, at) / 60).unwrap_or(0)
    }

    pub(crate) fn set(&self, id: TravelTimesId, table: TravelTimes) {
        let mut tables = self.tables.write();
        match table.city {
            Some(_) => tables.insert(id, Arc::new(table)),
            None => tables.remove(&id),
        };
    }
}

/// The estimates of one city at one time. The methods are those of [`Eta`], with the learned
/// factors.
pub struct Estimates<'a> {
    plain: &'a dyn Eta,
    /// The city's table, and the hour of the week.
    learned: Option<(Arc<TravelTimes>, u8)>,
}

impl Estimates<'_> {
    /// Returns the nearest place where a car can stop. `None` if no road is near.
    pub fn nearest_stop(&self, policy: &Policy, place: Point) -> Option<Point> {
        self.plain.nearest_stop(policy, place)
    }

    /// Returns the longest estimate that counts as within `pickup_cap_ms`. The initial correction
    /// is only a guess, so it takes no car out of reach that the map has within the cap.
    pub fn pickup_cap_ms(&self, policy: &Policy) -> u32 {
        let initial_ms = self.plain.basis(policy).initial_ms(policy.pickup_cap_ms.into());
        if self.learned.is_some() {
            policy.pickup_cap_ms
        } else {
            initial_ms.try_into().unwrap_or(u32::MAX)
        }
    }

    fn corrected_ms(&self, policy: &Policy, ends: [Point; 2], plain_ms: u64) -> u64 {
        let basis = self.plain.basis(policy);
        match &self.learned {
            Some((table, hour)) => basis.corrected_ms(table, *hour, ends.map(area_of), plain_ms),
            None => basis.initial_ms(plain_ms),
        }
    }

    /// Returns the time from each of these cars or places to one stop, in their order.
    pub fn to_one(
        &self,
        policy: &Policy,
        from: &[impl Into<CarPosition> + Copy],
        to: Point,
    ) -> Vec<u64> {
        let from: Vec<CarPosition> = from.iter().map(|car| (*car).into()).collect();
        let plain = self.plain.to_one(policy, &from, to).into_iter().zip(from);
        plain.map(|(ms, car)| self.corrected_ms(policy, [car.point, to], ms)).collect()
    }

    /// Returns the time for each pair of indices into `places`, from the first to the second.
    pub fn between(&self, policy: &Policy, places: &[Point], pairs: &[(usize, usize)]) -> Vec<u64> {
        let plain = self.plain.between(policy, places, pairs).into_iter().zip(pairs);
        plain
            .map(|(ms, (from, to))| self.corrected_ms(policy, [places[*from], places[*to]], ms))
            .collect()
    }

    /// Returns the time from one stop to another. Unlike [`Self::drive`], it does not trace the
    /// way.
    pub fn between_stops(&self, policy: &Policy, from: Point, to: Point) -> u64 {
        // The second pair marks `from` as a stop, which is never on a motorway.
        self.between(policy, &[from, to], &[(0, 1), (0, 0)])[0]
    }

    /// Returns the drive from one place to another. Its distance is never corrected.
    pub fn drive(&self, policy: &Policy, from: Point, to: Point) -> Drive {
        let plain = self.plain.drive(policy, from, to);
        if plain.is_guess && self.plain.is_by_road(policy) {
            return plain; // a straight line, to which the corrections of roads do not apply
        }
        Drive { ms: self.corrected_ms(policy, [from, to], plain.ms), ..plain }
    }
}
