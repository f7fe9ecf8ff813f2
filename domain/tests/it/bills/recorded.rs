//! Replays recorded rides. `HANSOM_RECORDED_RIDES` names a file with one [`Recorded`] ride on each
//! line, and `docs/results/bills.md` makes that file from the taxis of Porto. Without it, one
//! invented ride is replayed.

use super::world::{Booked, By, Collected, Price, World, booked};
use domain::matching::travel_times::Basis;
use proto::Point;
use serde::Deserialize;

const INVENTED: &str = r#"{"id": "1", "quoted_m": 400, "quoted_s": 60, "trail": [[-8.61, 41.15], [-8.61, 41.152], [-8.612, 41.152]]}"#;
/// The time between two positions.
const INTERVAL_S: u32 = 15;

#[derive(Deserialize)]
struct Recorded {
    id: String,
    quoted_m: u32,
    /// At the speed limits.
    quoted_s: u32,
    /// Longitude and latitude, in degrees.
    trail: Vec<[f64; 2]>,
}

/// Plays a ride by card. Returns how its bill is collected, the bill in percent of its quote, and a
/// line about it.
fn replay(ride: &Recorded, by: By) -> (Collected, u64, String) {
    let Recorded { id, quoted_m, quoted_s, trail } = ride;
    let trail: Vec<_> =
        trail.iter().map(|[lng, lat]| Point::from_degrees(*lat, *lng).unwrap()).collect();
    let ends = [trail[0], trail[trail.len() - 1]];
    let duration_s = Basis::SpeedLimits.initial_ms(u64::from(*quoted_s) * 1_000) / 1_000;
    let booking = Booked {
        ends,
        duration_s: duration_s.try_into().unwrap(),
        ..booked(by, Price::Metered, *quoted_m)
    };
    let mut world = World::driven(booking, 0);
    for point in &trail[1..] {
        world.skip(INTERVAL_S);
        world.locate(*point);
    }
    let (collected, trip) = (world.end(), world.trip());
    let line = format!(
        "{id}: {collected:?}, {:?}; quoted {} for {quoted_m} m; billed {} m; took {} min",
        trip.review,
        trip.quote.total_minor,
        world.billed_m(),
        world.now_ms / 60_000
    );
    (collected, trip.bill.unwrap().total_minor() * 100 / trip.quote.total_minor, line)
}

#[test]
fn nine_in_ten_recorded_rides_are_charged_at_once_and_at_most_three_need_the_office() {
    let file = std::env::var_os("HANSOM_RECORDED_RIDES")
        .map(|path| std::fs::read_to_string(path).unwrap());
    let lines = file.as_deref().unwrap_or(INVENTED).lines();
    let rides: Vec<Recorded> = lines.map(|line| serde_json::from_str(line).unwrap()).collect();
    for by in [By::Rider, By::Desk] {
        let mut replayed = Vec::from_iter(rides.iter().map(|ride| replay(ride, by)));
        replayed.sort_by_key(|(_, pct, _)| *pct);
        println!("{by:?}: the median bill is {} % of its quote", replayed[rides.len() / 2].1);
        let waiting: Vec<_> =
            replayed.iter().filter(|(it, ..)| !matches!(it, Collected::AtOnce(_))).collect();
        println!("{by:?}: {} of {} bills wait", waiting.len(), rides.len());
        waiting.iter().for_each(|(.., line)| println!("  {line}"));
        let by_office = waiting.iter().filter(|(it, ..)| matches!(it, Collected::ByOffice(_)));
        assert!(10 * waiting.len() <= rides.len() && by_office.count() <= 3);
    }
}
