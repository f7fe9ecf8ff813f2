//! The surge tables of the cities. At second 45 of each minute, the leader of a city's partition
//! queries all nodes for what they have counted, and commits the table of the next minute. The next
//! leader continues from the last table.

use crate::env::Env;
use crate::peers::Peers;
use crate::store::Store;
use domain::geo::center_of;
use domain::policy::rulebook::Rulebook;
use domain::policy::rules::RuleInput;
use domain::pricing::surge;
use domain::pricing::surge::{COUNT_AT_MS, Census, Limits, MINUTE_MS};
use domain::pricing::unserved::{self, SNAPSHOT_MINUTES};
use futures_util::future::join_all;
use h3o::{CellIndex, Resolution};
use proto::machine::Level;
use proto::record::command::Command;
use proto::record::pricing::surge::SurgeTable;
use proto::record::{CityId, VehicleType};
use proto::rpc::{AreaSet, Areas, CountUnserved, GetSurgeTables};
use proto::{NodeId, Scope, WallMs};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tracing::debug;

/// Interval between checks of the clock. A table that could not be committed is computed again
/// after it.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Number of cities that are counted at once. With 512 cities and one slow node, all tables are
/// ready before their minute begins.
const CONCURRENT_CITIES_MAX: usize = 32;
/// Timeout for the counts of one node, in milliseconds.
const COUNT_TIMEOUT_MS: u32 = 500;

pub(crate) struct SurgeUpdater {
    pub(crate) env: Arc<Env>,
    pub(crate) store: Arc<Store>,
    pub(crate) peers: Arc<Peers>,
}

impl SurgeUpdater {
    /// Commits the tables of all cities whose partitions this node leads, until the runtime stops.
    pub(crate) async fn run(self: Arc<Self>) {
        // The last minute with a table, by city.
        let mut done: BTreeMap<CityId, u64> = BTreeMap::new();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let now = self.env.clock.wall();
            if now.0 % MINUTE_MS < COUNT_AT_MS {
                continue;
            }
            let minute = now.0 / MINUTE_MS + 1;
            let book = self.env.policy.load_full();
            let is_due = |city: &CityId| {
                let leads = self.store.partitions.leader(city.slot()) == Some(self.env.node);
                leads && done.get(city) != Some(&minute)
            };
            let due: Vec<CityId> =
                book.cities().ids(Scope::All).into_iter().filter(is_due).collect();
            for cities in due.chunks(CONCURRENT_CITIES_MAX) {
                let tables = cities.iter().map(|city| self.update_surge(&book, *city, minute));
                let ready = join_all(tables).await;
                let ready = cities.iter().zip(ready).filter(|(_, ready)| *ready);
                done.extend(ready.map(|(city, _)| (*city, minute)));
            }
        }
    }

    /// Commits the table of a minute. Returns false if that must be tried again.
    async fn update_surge(&self, book: &Rulebook, city: CityId, minute: u64) -> bool {
        // Later tables come from a leader whose clock was ahead, and must not delay this one.
        let request = GetSurgeTables { city, before: Some(minute), max: 1, recent: Some(true) };
        let last = match self.store.surge_tables(request).await {
            Ok(tables) => tables.into_iter().next(),
            Err(refusal) => {
                debug!(city = city.0, error = %refusal, "failed to read a surge table");
                return false;
            }
        };
        let census = self.collect_counts(city, last.as_ref()).await;
        let limits = self.limits(book, city, minute);
        let mut surge_table = surge::next(last.as_ref(), city, minute, &census, limits);
        if minute.is_multiple_of(SNAPSHOT_MINUTES) && (self.env.level)() >= Level::FOURTH {
            surge_table.unserved = self.count_unserved(city, minute).await;
        }
        if surge_table.rows.is_empty()
            && surge_table.unserved.is_none()
            && last.is_none_or(|last| last.rows.is_empty())
        {
            return true; // a city without riders and cars needs no table
        }
        match self.store.commit(None, Command::SetSurge { surge_table }).await {
            Ok(_) => true,
            Err(refusal) => {
                debug!(city = city.0, error = %refusal, "failed to commit a surge table");
                false
            }
        }
    }

    /// Returns the limits of the surge in each area of a city, for new riders in that minute.
    fn limits(
        &self,
        book: &Rulebook,
        city: CityId,
        minute: u64,
    ) -> impl Fn(VehicleType, u64) -> Limits {
        let is_off = self.env.off.load().contains("surge");
        let at = WallMs(minute.saturating_mul(MINUTE_MS));
        let known = book.subject_at(Some(city), at);
        move |kind, area| {
            let Ok(area) = CellIndex::try_from(area) else { return Limits::OFF };
            widest_limits(book, RuleInput { kind: Some(kind), ..known }, area, is_off)
        }
    }

    /// Returns the quotes without a car of the nodes that respond. `None` if there are none.
    async fn count_unserved(&self, city: CityId, minute: u64) -> Option<BTreeMap<u64, u32>> {
        let view = self.peers.membership.view();
        let requests = view.members().iter().map(|member| {
            let request = CountUnserved { node: member.id, city, minute };
            self.peers.request_within(request, COUNT_TIMEOUT_MS)
        });
        let mut sums = BTreeMap::new();
        for (area, count) in join_all(requests).await.into_iter().flatten().flatten() {
            unserved::add_count(&mut sums, area, count);
        }
        (!sums.is_empty()).then_some(sums)
    }

    /// Returns what all nodes have counted in a city.
    async fn collect_counts(&self, city: CityId, last: Option<&SurgeTable>) -> Census {
        let view = self.peers.membership.view();
        let scope = self.env.policy.load().cities().scope(city);
        let requests = view.members().iter().map(|member| {
            let node = member.id;
            let request = Areas { node, of: AreaSet::City(city), scope };
            async move { (node, self.peers.request_within(request, COUNT_TIMEOUT_MS).await) }
        });
        let mut census = Census::default();
        let mut unresponsive: BTreeSet<NodeId> = BTreeSet::new();
        for (node, response) in join_all(requests).await {
            match response {
                Ok(counts) => counts.iter().for_each(|count| census.add(count)),
                Err(refusal) => {
                    debug!(
                        city = city.0, %node, error = %refusal,
                        "failed to fetch surge counts from a node"
                    );
                    unresponsive.insert(node);
                }
            }
        }
        if !unresponsive.is_empty() {
            let is_silent = |area: &CellIndex| {
                let owner = |cell| view.cell_owner(view.ring_key(cell));
                let mut owners = area.children(Resolution::Eight).filter_map(owner);
                owners.any(|owner| unresponsive.contains(&owner))
            };
            let missing = areas_with_neighbours(&census, last).into_iter().filter(is_silent);
            census.incomplete.extend(missing.map(u64::from));
        }
        census
    }
}

/// Returns the lowest and the highest surge anywhere in an area. A rule may hold for one of its r8
/// cells only. The price of each booking keeps to the limits at its own pickup.
fn widest_limits(book: &Rulebook, known: RuleInput, area: CellIndex, is_off: bool) -> Limits {
    let parts = area.children(Resolution::Eight).map(|part| {
        let subject = RuleInput { pickup: Some(center_of(part)), ..known };
        book.for_subject(&subject).surge_limits(is_off)
    });
    let widest = parts
        .reduce(|a, b| Limits { min_bp: a.min_bp.min(b.min_bp), max_bp: a.max_bp.max(b.max_bp) });
    widest.unwrap_or(Limits::OFF)
}

/// Returns the areas of a table and of new counts, and their neighbours.
fn areas_with_neighbours(census: &Census, last: Option<&SurgeTable>) -> BTreeSet<CellIndex> {
    let counted = census.counts.keys().map(|(_, area)| *area);
    let known = last.into_iter().flat_map(|last| &last.rows).map(|row| row.area);
    let areas: BTreeSet<u64> = counted.chain(known).collect();
    let areas = areas.into_iter().filter_map(|area| CellIndex::try_from(area).ok());
    areas.flat_map(|area| area.grid_disk::<Vec<CellIndex>>(1)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::geo::cell_of;
    use domain::policy::Policy;
    use domain::policy::rules::Rule;
    use proto::Point;
    use std::sync::Arc;

    #[test]
    fn a_rule_for_any_part_of_an_area_allows_its_surge() {
        let here = cell_of(Point::from_degrees(40.758, -73.9855).unwrap());
        let area = here.parent(Resolution::Seven).unwrap();
        let widest = |min_bp, max_bp, part: CellIndex| {
            let base = Policy { surge_max_bp: 12_000, ..Policy::default() };
            let set = format!(r#"{{"surge_min_bp":{min_bp},"surge_max_bp":{max_bp}}}"#);
            let rule = format!(r#"{{"where":{{"cells":["{part}"]}},"set":{set}}}"#);
            let rule: Rule = serde_json::from_str(&rule).unwrap();
            let book = Rulebook::new(base, &[rule], Arc::default()).unwrap();
            let known = book.subject_at(None, WallMs(0));
            assert_eq!(widest_limits(&book, known, area, true), Limits::OFF);
            let Limits { min_bp, max_bp } = widest_limits(&book, known, area, false);
            (min_bp, max_bp)
        };
        for part in area.children(Resolution::Eight) {
            assert_eq!(widest(10_000, 15_000, part), (10_000, 15_000), "a stadium");
            assert_eq!(widest(10_000, 10_000, part), (10_000, 12_000), "a hospital");
        }
    }
}
