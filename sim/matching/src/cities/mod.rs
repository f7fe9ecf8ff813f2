//! `hansom compare --cities`: the policies on a set of invented cities, with 100 to 5,000 cars.
//! They show whether the settings of dispatch hold in any city, or only where they were chosen.
//!
//! * [`set`]: the list. [`layout`]: streets and busy places. [`town`]: riders and cars. [`traces`]:
//!   a city with the rides of real taxis.
//! * [`trial`]: the runs, beside `batch` with the same riders, cars and draws. [`report`]: tables.
//!
//! # Not done
//! * Cars do not drive to busy places without a rider. So some of them are idle far away, as in the
//!   Manhattan hour.

pub mod layout;
pub mod report;
pub mod set;
#[cfg(test)]
mod tests;
pub mod town;
pub mod traces;
pub mod trial;

use crate::CompareError;
use crate::args::{Args, CitySplit};
use proto::units::Clock;
use set::CITIES;
use town::Town;

/// Runs the policies on half of the cities, and prints the results.
pub fn run(args: &Args, half: CitySplit, clock: &dyn Clock) -> Result<(), CompareError> {
    let contenders = trial::contenders(args)?;
    let specs = CITIES.iter().filter(|spec| spec.half == half);
    let cities = specs.clone().count() + usize::from(args.traces.is_some());
    let runs = cities as u64 * contenders.len() as u64 * args.seeds;
    let bar = crate::bar(runs, "driving times");
    let step = || {};
    let mut places = Vec::new();
    for spec in specs {
        let town = Town::invent(spec, &step)?;
        places.push(trial::run_city(&town, args, &contenders, clock, &bar));
    }
    if let Some(directory) = &args.traces {
        let town = traces::read_town(directory, half, &step)?;
        places.push(trial::run_city(&town, args, &contenders, clock, &bar));
    }
    bar.finish_and_clear();
    let report = report::Report {
        half,
        seeds: args.seeds,
        patience_s: args.patience_s,
        policy_changes: args.ours()?.changes(),
        command: std::env::args().collect::<Vec<_>>().join(" "),
        summaries: trial::summaries(&places),
        places,
    };
    crate::print(&report, args.json, report::Report::markdown)
}
