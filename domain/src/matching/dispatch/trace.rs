//! A log of the searches, to explain them later. It is bounded like the record that it becomes. A
//! search takes some 6 KB at the widest fan-out, and a few hundred bytes if it finds no driver.

use super::{Findings, RankedCandidate};
use proto::record::matching::explain::{
    CONSIDERED_MAX, CandidateOutcome, ConsideredCandidate, DROPPED_MAX, Dropped, SEARCHES_MAX,
    SearchRecord,
};
use proto::{DriverId, OfferId};
use std::collections::VecDeque;

/// The searches, oldest first.
#[derive(Debug, Default)]
pub(super) struct Trace {
    searches: VecDeque<SearchRecord>,
    forgotten: u32,
}

impl Trace {
    pub(super) fn searches(&self) -> (Vec<SearchRecord>, u32) {
        (self.searches.iter().cloned().collect(), self.forgotten)
    }

    /// Adds a search: the drivers that can be offered the booking, and the ones that cannot.
    pub(super) fn record_search(
        &mut self,
        attempt: u16,
        radius_m: u32,
        age_ms: u32,
        findings: &mut Findings,
        ranked: &[RankedCandidate],
        unfit: Vec<Dropped>,
    ) {
        if self.searches.len() == SEARCHES_MAX {
            self.searches.pop_front();
            self.forgotten += 1;
        }
        // A full list of the owners was cut off already.
        let cut = findings.dropped.len() >= DROPPED_MAX;
        let mut dropped = unfit;
        dropped.append(&mut findings.dropped);
        dropped.sort_by_key(|dropped| (dropped.distance_m, dropped.driver));
        let more_dropped = cut || dropped.len() > DROPPED_MAX;
        dropped.truncate(DROPPED_MAX);
        self.searches.push_back(SearchRecord {
            attempt,
            radius_m,
            age_ms,
            waiting: findings.competition.waiting,
            partial: findings.partial,
            queried_nodes: std::mem::take(&mut findings.requested),
            considered: ranked
                .iter()
                .take(CONSIDERED_MAX)
                .map(|one| considered_candidate(one, false))
                .collect(),
            dropped,
            more_dropped,
        });
    }

    /// Adds a driver that became free after the last search.
    pub(super) fn record_freed_driver(&mut self, candidate: &RankedCandidate) {
        if let Some(search) = self.searches.back_mut()
            && search.considered.len() < CONSIDERED_MAX
        {
            search.considered.push(considered_candidate(candidate, true));
        }
    }

    /// Stores what happened to a driver that the last search or a board returned.
    pub(super) fn set_outcome(&mut self, driver: DriverId, fate: CandidateOutcome) {
        if let Some(considered) = self.find(driver) {
            considered.fate = fate;
        }
    }

    /// Stores the offer made to a driver.
    pub(super) fn record_offer(&mut self, driver: DriverId, offer: OfferId) {
        if let Some(considered) = self.find(driver) {
            considered.offer = Some(offer);
        }
    }

    fn find(&mut self, driver: DriverId) -> Option<&mut ConsideredCandidate> {
        let mut newest = self.searches.iter_mut().rev();
        newest.find_map(|search| search.considered.iter_mut().rev().find(|it| it.driver == driver))
    }
}

const fn considered_candidate(ranked: &RankedCandidate, woken: bool) -> ConsideredCandidate {
    let RankedCandidate { driver, rank, distance_m, eta_s, cost_ms, .. } = *ranked;
    let fate = CandidateOutcome::NotAsked;
    let offer = None;
    ConsideredCandidate { driver, rank, distance_m, eta_s, cost_ms, woken, fate, offer }
}
