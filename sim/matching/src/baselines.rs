//! The policies that ours is compared with: greedy nearest, and the globally optimal assignment of
//! a batch. Each of them sees everything, and needs no messages to the cars.

use crate::event_queue::Queue;
use crate::fleet::{Arrival, ArrivalKind, Fleet};
use crate::random_draws::Draws;
use pathfinding::kuhn_munkres::kuhn_munkres_min;
use pathfinding::matrix::Matrix;
use proto::record::rides::itinerary::Insertion;
use proto::units::Clock;
use std::collections::BTreeSet;

/// How cars are chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub enum Rule {
    /// The nearest idle car, at once or never.
    AtOnce,
    /// The nearest idle car. A rider without one waits. When a car becomes free, it goes to the
    /// first waiting rider that it can reach in time, in the order of requests.
    Fifo,
    /// Every so many milliseconds, the assignment of idle cars to waiting riders that serves the
    /// most riders with the least driving.
    Batch(u64),
    /// Like `Batch`, but it also plans with the cars that come free within ten minutes. A rider
    /// who is paired with such a car waits for the next round, which solves everything again.
    Lookahead(u64),
}

impl Rule {
    /// Returns the interval between rounds, in milliseconds. `None` for a greedy rule.
    const fn interval_ms(self) -> Option<u64> {
        match self {
            Self::AtOnce | Self::Fifo => None,
            Self::Batch(ms) | Self::Lookahead(ms) => Some(ms),
        }
    }
}

/// How far [`Rule::Lookahead`] plans ahead, in milliseconds. Our next rides have the same limit.
const LOOKAHEAD_MS: u64 = 600_000;

/// A reference policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub struct Baseline {
    /// How cars are chosen.
    pub rule: Rule,
    /// A car farther away than this is not sent, in milliseconds of driving.
    pub cap_ms: u64,
}

/// An event of a run.
enum SimEvent {
    Request(usize),
    Response(usize, usize),
    Arrive(Arrival),
    /// The hidden patience of a rider has run out.
    GiveUp(usize),
    Round,
}

/// Cost of a pair that is not allowed, in milliseconds: more than all others together.
const FORBIDDEN_COST_MS: i64 = 1 << 40;

struct BaselineRun<'s, 'a> {
    fleet: &'s mut Fleet<'a>,
    policy: Baseline,
    patience_ms: u64,
    draws: Draws,
    queue: Queue<SimEvent>,
    waiting: BTreeSet<usize>,
    /// Cars with an open offer.
    requested: BTreeSet<usize>,
    declined: BTreeSet<(usize, usize)>,
}

/// Runs a reference policy to its end. Returns how long each decision took, in microseconds.
pub fn run(
    fleet: &mut Fleet<'_>,
    policy: Baseline,
    patience_ms: u64,
    draws: Draws,
    clock: &dyn Clock,
) -> Vec<u64> {
    let mut queue = Queue::default();
    for (rider, request) in fleet.requests.iter().enumerate() {
        queue.push(request.at_ms, SimEvent::Request(rider));
        if let Some(at_ms) = fleet.riders[rider].gives_up_ms {
            queue.push(at_ms + 1, SimEvent::GiveUp(rider));
        }
    }
    if policy.rule.interval_ms().is_some() {
        queue.push(0, SimEvent::Round);
    }
    let waiting = BTreeSet::new();
    let requested = BTreeSet::new();
    let declined = BTreeSet::new();
    let mut run =
        BaselineRun { fleet, policy, patience_ms, draws, queue, waiting, requested, declined };
    let mut took_us = Vec::new();
    let mut remaining_requests = run.fleet.requests.len();
    while let Some((now_ms, due)) = run.queue.pop() {
        let begun_us = clock.precise_us();
        let decides = match due {
            SimEvent::Request(rider) => {
                remaining_requests -= 1;
                run.waiting.insert(rider);
                run.assign_greedily(now_ms, Some(rider), None)
            }
            SimEvent::Response(rider, car) => run.on_response(now_ms, rider, car),
            SimEvent::Arrive(arrival) => match run.fleet.handle_arrival(arrival) {
                Some(ArrivalKind::Stop(_, next)) => {
                    run.queue.push(next.at_ms, SimEvent::Arrive(next));
                    false
                }
                Some(ArrivalKind::End) => run.assign_greedily(now_ms, None, Some(arrival.car)),
                None => false,
            },
            SimEvent::GiveUp(rider) => {
                run.waiting.remove(&rider);
                if let Some(next) = run.fleet.cancel_ride(rider, now_ms) {
                    run.queue.push(next.at_ms, SimEvent::Arrive(next));
                }
                false
            }
            SimEvent::Round => {
                if let Some(every_ms) = policy.rule.interval_ms()
                    && (remaining_requests > 0
                        || !run.waiting.is_empty()
                        || !run.requested.is_empty())
                {
                    run.queue.push(now_ms + every_ms, SimEvent::Round);
                }
                run.assign_batch(now_ms)
            }
        };
        if decides {
            took_us.push(clock.precise_us().saturating_sub(begun_us));
        }
    }
    run.fleet.finish();
    took_us
}

impl BaselineRun<'_, '_> {
    /// Returns the estimated time until a car arrives that can leave in `ready_in_ms`, in
    /// milliseconds. `None` if the pair is not allowed.
    fn estimate_after(
        &self,
        now_ms: u64,
        rider: usize,
        car: usize,
        ready_in_ms: u64,
    ) -> Option<u64> {
        let ms = self.draws.estimate(rider, car, ready_in_ms + self.fleet.eta_ms(car, rider));
        let waited_ms = now_ms - self.fleet.requests[rider].at_ms;
        let may = ms <= self.policy.cap_ms && waited_ms + ms <= self.patience_ms;
        (may && !self.declined.contains(&(rider, car))).then_some(ms)
    }

    /// Returns the same for a free car.
    fn estimate(&self, now_ms: u64, rider: usize, car: usize) -> Option<u64> {
        self.estimate_after(now_ms, rider, car, 0)
    }

    /// Returns in how many milliseconds a car can leave, if the policy plans with it.
    fn ready_in_ms(&self, now_ms: u64, car: usize) -> Option<u64> {
        if self.fleet.is_free(car) {
            return self.is_free(car).then_some(0);
        }
        let looks_ahead = matches!(self.policy.rule, Rule::Lookahead(_));
        looks_ahead.then(|| self.fleet.ready_in_ms(car, now_ms)).filter(|ms| *ms <= LOOKAHEAD_MS)
    }

    fn is_free(&self, car: usize) -> bool {
        self.fleet.is_free(car) && !self.requested.contains(&car)
    }

    /// Assigns greedily after a request, or after a car became free. Returns false if the policy is
    /// not greedy.
    fn assign_greedily(&mut self, now_ms: u64, rider: Option<usize>, car: Option<usize>) -> bool {
        if self.policy.rule.interval_ms().is_some() {
            return false;
        }
        if let Some(rider) = rider {
            let cars = (0..self.fleet.cars.len()).filter(|car| self.is_free(*car));
            let nearest =
                cars.filter_map(|car| Some((self.estimate(now_ms, rider, car)?, car))).min();
            if let Some((_, car)) = nearest {
                self.request(now_ms, rider, car);
            } else if self.policy.rule == Rule::AtOnce {
                self.waiting.remove(&rider);
            }
        }
        if let Some(car) = car.filter(|car| self.is_free(*car)) {
            let patience_ms = self.patience_ms;
            let requests = self.fleet.requests;
            self.waiting.retain(|rider| now_ms - requests[*rider].at_ms <= patience_ms);
            let oldest = self.waiting.iter().copied();
            let oldest = { oldest }.find(|rider| self.estimate(now_ms, *rider, car).is_some());
            if let Some(rider) = oldest {
                self.request(now_ms, rider, car);
            }
        }
        true
    }

    /// Assigns idle cars to waiting riders optimally. Returns false if no rider waits.
    fn assign_batch(&mut self, now_ms: u64) -> bool {
        let patience_ms = self.patience_ms;
        let requests = self.fleet.requests;
        self.waiting.retain(|rider| now_ms - requests[*rider].at_ms <= patience_ms);
        let riders: Vec<usize> = self.waiting.iter().copied().collect();
        let planned = |car| Some((car, self.ready_in_ms(now_ms, car)?));
        let cars: Vec<(usize, u64)> = (0..self.fleet.cars.len()).filter_map(planned).collect();
        if cars.iter().any(|(car, _)| self.is_free(*car)) {
            for (rider, car) in optimal_assignment(riders.len(), cars.len(), |rider, car| {
                self.estimate_after(now_ms, riders[rider], cars[car].0, cars[car].1)
            }) {
                if self.is_free(cars[car].0) {
                    self.request(now_ms, riders[rider], cars[car].0);
                }
            }
        }
        !riders.is_empty()
    }

    fn request(&mut self, now_ms: u64, rider: usize, car: usize) {
        self.waiting.remove(&rider);
        self.requested.insert(car);
        let (_, after_ms) = self.draws.respond(rider, car);
        if after_ms == 0 {
            self.on_response(now_ms, rider, car);
        } else {
            self.queue.push(now_ms + after_ms, SimEvent::Response(rider, car));
        }
    }

    fn on_response(&mut self, now_ms: u64, rider: usize, car: usize) -> bool {
        self.requested.remove(&car);
        let accepts = self.draws.respond(rider, car).0;
        let eta_ms = self.draws.estimate(rider, car, self.fleet.eta_ms(car, rider));
        if !self.fleet.waits_until(rider, now_ms + if accepts { eta_ms } else { 0 }) {
            return self.assign_greedily(now_ms, None, Some(car));
        }
        if accepts {
            let arrival = self.fleet.send(car, rider, Insertion::default(), now_ms);
            self.queue.push(arrival.at_ms, SimEvent::Arrive(arrival));
            return false;
        }
        self.declined.insert((rider, car));
        self.waiting.insert(rider);
        self.assign_greedily(now_ms, Some(rider), Some(car))
    }
}

/// Returns the largest set of pairs of `rows` and `columns`. Of all such sets, it is the one of the
/// least cost. Pairs without a cost are not allowed.
pub fn optimal_assignment(
    rows: usize,
    columns: usize,
    cost: impl Fn(usize, usize) -> Option<u64>,
) -> Vec<(usize, usize)> {
    if rows == 0 || columns == 0 {
        return Vec::new();
    }
    // The crate requires at least as many columns as rows.
    let turned = rows > columns;
    let (few, many) = if turned { (columns, rows) } else { (rows, columns) };
    let of = |a, b| if turned { cost(b, a) } else { cost(a, b) };
    // Each row needs only its `few` cheapest columns, because the other rows leave one of them.
    let cheapest = |a| {
        let allowed = |b| Some((i64::try_from(of(a, b)?).ok()?, b));
        let mut costs: Vec<(i64, usize)> = (0..many).filter_map(allowed).collect();
        if costs.len() > few {
            costs.select_nth_unstable(few);
            costs.truncate(few);
        }
        costs
    };
    let costs: Vec<Vec<(i64, usize)>> = (0..few).map(cheapest).collect();
    let mut kept: Vec<usize> = costs.iter().flatten().map(|(_, b)| *b).collect();
    kept.sort_unstable();
    kept.dedup();
    let mut weights = Matrix::new(few, kept.len().max(few), FORBIDDEN_COST_MS);
    for (a, costs) in costs.iter().enumerate() {
        for (ms, b) in costs {
            weights[(a, kept.partition_point(|known| known < b))] = *ms;
        }
    }
    let (_, chosen) = kuhn_munkres_min(&weights);
    let pairs = chosen.into_iter().enumerate().filter(|pair| weights[pair] < FORBIDDEN_COST_MS);
    let pairs = pairs.map(|(a, column)| (a, kept[column]));
    pairs.map(|(a, b)| if turned { (b, a) } else { (a, b) }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Tries all ways to pair. Returns the most pairs, and their least cost.
    fn brute_force(costs: &[Vec<Option<u64>>], row: usize, taken: u32) -> (usize, u64) {
        let Some(options) = costs.get(row) else { return (0, 0) };
        let better = |a: (usize, u64), b: (usize, u64)| if (b.0, a.1) > (a.0, b.1) { b } else { a };
        let mut best = brute_force(costs, row + 1, taken);
        for (column, cost) in options.iter().enumerate() {
            if let Some(cost) = cost.filter(|_| taken & 1 << column == 0) {
                let (pairs, sum) = brute_force(costs, row + 1, taken | 1 << column);
                best = better(best, (pairs + 1, sum + cost));
            }
        }
        best
    }

    proptest! {
        #[test]
        fn the_optimum_is_what_trying_everything_finds(
            costs in (1_usize..6, 1_usize..6).prop_flat_map(|(rows, columns)| {
                let cost = prop_oneof![1 => Just(None), 3 => (0_u64..1_000).prop_map(Some)];
                prop::collection::vec(prop::collection::vec(cost, columns), rows)
            })
        ) {
            let pairs = optimal_assignment(costs.len(), costs[0].len(), |row, column| costs[row][column]);
            let sum: u64 = pairs.iter().map(|(row, column)| costs[*row][*column].unwrap()).sum();
            prop_assert_eq!((pairs.len(), sum), brute_force(&costs, 0, 0));
        }
    }
}
