//! `hansom roads check`.

use super::{Failure, RoadFileArgs, print_result, progress_bar};
use crate::places::Places;
use crate::report::two_column_table;
use crate::routing::hierarchy::Direction;
use proto::units::Clock;
use serde::Serialize;

/// Flags of `hansom roads check`.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    city: RoadFileArgs,
    /// Number of drives to compare; each is computed forwards, backwards and as a route.
    #[arg(long, default_value_t = 2_000)]
    pairs: u64,
    /// Seed of the random drives.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Serialize)]
struct CheckReport {
    pairs: u64,
    equal: u64,
    /// Drives for which any of the three results differs.
    wrong: u64,
    mean_eta_s: u64,
    took_ms: u64,
}

pub(super) fn run(args: &Args, clock: &dyn Clock) -> Result<(), Failure> {
    let roads = args.city.open()?;
    let oracle = roads.dijkstra_data();
    let mut places = Places::new(&roads, args.seed);
    let began = clock.mono();
    let bar = progress_bar(args.pairs, "{elapsed_precise} [{bar:40}] {pos}/{len} drives compared");
    let mut wrong = 0;
    let mut total_ms = 0;
    for _ in 0..args.pairs {
        let a = places.draw();
        let b = places.draw();
        let from = roads.snap(a)?;
        let to = roads.snap(b)?;
        let truth =
            roads.times_by_dijkstra(&oracle, Direction::Out, &from, std::slice::from_ref(&to))[0];
        let responses = [
            roads.one_to_many(&from, std::slice::from_ref(&to))[0],
            roads.many_to_one(std::slice::from_ref(&from), &to)[0],
            roads.route(a, b)?.duration_ms(),
        ];
        if responses.iter().any(|response| *response != truth) {
            wrong += 1;
            bar.println(format!("{a:?} to {b:?}: {responses:?} ms, expected {truth}"));
        }
        total_ms += truth;
        bar.inc(1);
    }
    bar.finish_and_clear();
    let checked = CheckReport {
        pairs: args.pairs,
        equal: args.pairs - wrong,
        wrong,
        mean_eta_s: total_ms / 1_000 / args.pairs.max(1),
        took_ms: clock.mono().since(began),
    };
    print_result(args.json, &checked, || {
        let rows = [
            ("drives compared with Dijkstra", checked.pairs),
            ("equal to the millisecond", checked.equal),
            ("different", checked.wrong),
            ("mean driving time, s", checked.mean_eta_s),
            ("took, ms", checked.took_ms),
        ];
        two_column_table(&rows.map(|(name, figure)| (name.to_owned(), figure.to_string())))
            .to_string()
    })?;
    if wrong > 0 { Err(Failure::Wrong { wrong, compared: args.pairs }) } else { Ok(()) }
}
