//! The five rules of `docs/guides/office/fraud.md` hold for many rides of one payer, whatever
//! rider, driver and dispatcher do. A model follows their steps, and predicts how each bill is
//! collected.

use super::world::{Booked, By, Collected, DAY_S, Price, World, booked, fixed, toll};
use domain::seeded_bugs::SeededBugs;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proto::Code;
use proto::record::command::TripStep;
use proto::record::payments::Method;
use proto::record::pricing::fare::Bill;
use proto::record::rides::trip::Ending;
use std::collections::BTreeMap;

const ALLOWANCE_MINOR: u64 = 6_000;

#[derive(Debug, Clone)]
enum Step {
    Trip(By, TripStep),
    Wait { seconds: u32 },
    Drive { north_m: u32, is_silent: bool },
    Agree { minor: u32 },
    Tip { minor: u32 },
    Reroute { by: By, north_m: u32, fixed_minor: u32 },
}

#[derive(Debug, Clone)]
struct Ride {
    after_s: u32,
    booking: Booked,
    steps: Vec<Step>,
}

fn any_place() -> impl Strategy<Value = u32> {
    select(vec![300, 1_500, 4_000, 12_000])
}

fn any_step() -> impl Strategy<Value = Step> {
    use TripStep::{Arrive, Cancel, NoShow, Pause, Resume};
    let by = || select(vec![By::Rider, By::Driver, By::Desk, By::DeskAsRider]);
    let plain = select(vec![Arrive, Pause, Resume, NoShow, Cancel { reason: None }]);
    prop_oneof![
        4 => (by(), plain).prop_map(|(by, step)| Step::Trip(by, step)),
        2 => (1..1_500_u32).prop_map(|seconds| Step::Wait { seconds }),
        5 => (any_place(), prop::bool::weighted(0.2))
            .prop_map(|(north_m, is_silent)| Step::Drive { north_m, is_silent }),
        1 => (0..7_000_u32).prop_map(|minor| Step::Agree { minor }),
        1 => (0..600_u32).prop_map(|minor| Step::Tip { minor }),
        2 => (by(), any_place(), select(vec![0, 0, 2_500, 15_000]))
            .prop_map(|(by, north_m, fixed_minor)| Step::Reroute { by, north_m, fixed_minor }),
    ]
}

prop_compose! {
    fn any_ride()(
        after_s in select(vec![0, 0, 0, DAY_S / 2]),
        method in select(vec![Method::Card, Method::Wallet]),
        price in prop_oneof![
            2 => select(vec![Price::Metered, Price::Surge, Price::Taximeter, Price::Shared]),
            1 => (100..7_000_u32).prop_map(Price::Fixed),
            1 => (100..7_000_u32).prop_map(Price::Agreed),
        ],
        (booker, north_m) in (select(vec![By::Rider, By::Desk]), any_place()),
        (before, during) in (vec(any_step(), 0..4), vec(any_step(), 0..6)),
        by in select(vec![By::Driver, By::Driver, By::Desk]),
        meter_minor in prop::option::of(1..6_000_u32),
        toll_minor in select(vec![0, 0, 500, 3_000]),
    ) -> Ride {
        let start = Step::Trip(by, TripStep::Start { pin: None });
        let end = Step::Trip(by, TripStep::End(Ending { meter_minor, ..toll(toll_minor) }));
        let steps = [before, vec![start], during, vec![end]].concat();
        Ride { after_s, booking: Booked { method, ..booked(booker, price, north_m) }, steps }
    }
}

/// What the payer expects of a ride.
#[derive(Debug, Clone, Copy)]
struct Expected {
    quoted_minor: u64,
    quoted_m: u32,
    accepted_minor: u64,
}

impl Expected {
    fn now(world: &World, by: By) -> Self {
        let quote = world.trip().quote;
        let accepted_minor = if by == By::Rider { quote.total_minor } else { 0 };
        Self {
            quoted_minor: quote.total_minor,
            quoted_m: quote.estimate.unwrap().distance_m,
            accepted_minor,
        }
    }
}

/// Takes the steps of a ride, many of which are refused.
fn play(world: &mut World, ride: &Ride) -> Expected {
    let mut expected = Expected::now(world, ride.booking.by);
    for step in ride.steps.iter().cloned() {
        match step {
            Step::Trip(by, step) => {
                if world.step(by, step).is_ok() && by == By::Rider {
                    expected.accepted_minor = fixed(0).cancel_fee_minor.into();
                }
            }
            Step::Wait { seconds } => world.wait(seconds),
            Step::Drive { north_m, is_silent } => {
                world.is_silent = is_silent;
                world.drive(north_m);
            }
            Step::Agree { minor } => _ = world.agree(minor),
            Step::Tip { minor } => _ = world.tip(minor),
            Step::Reroute { by, north_m, fixed_minor } => {
                if world.reroute(by, north_m, fixed(fixed_minor)).is_ok() && by == By::Rider {
                    expected = Expected::now(world, by);
                }
            }
        }
        if world.trip().state.is_over() {
            break;
        }
    }
    expected
}

fn check_rules(rides: &[Ride], seeded_bugs: SeededBugs) -> Result<(), TestCaseError> {
    let mut world = World::new(seeded_bugs);
    let (mut used_by_day, mut due_minor) = (BTreeMap::new(), 0);
    for ride in rides {
        world.skip(ride.after_s);
        if let Err(code) = world.book(ride.booking) {
            prop_assert_eq!(code, Code::BillsWaiting);
            continue;
        }
        let Expected { quoted_minor, quoted_m, accepted_minor } = play(&mut world, ride);
        let used_minor = used_by_day.entry(world.now_ms / 1_000 / u64::from(DAY_S)).or_insert(0);
        let Some((collected, bill)) = world.release().zip(world.trip().bill) else { continue };
        let (minor, fits_quote, fits_measure) = match bill {
            Bill::Ride { fare, distance_m, assumed_m, measured_minor, .. } => {
                let (minor, seen_m) = (fare.total_minor - fare.tip_minor, distance_m - assumed_m);
                prop_assert!(seen_m <= world.driven_m + 1, "{seen_m} m were never driven");
                (
                    minor,
                    minor <= 2 * quoted_minor && 2 * seen_m >= quoted_m,
                    minor <= 2 * measured_minor,
                )
            }
            Bill::Cancellation { fee_minor, .. } | Bill::NoShow { fee_minor, .. } => {
                (fee_minor, true, true)
            }
        };
        let needed_minor = *used_minor + minor.saturating_sub(accepted_minor);
        let predicted = if needed_minor <= ALLOWANCE_MINOR && (fits_quote || fits_measure) {
            (*used_minor, due_minor) = (needed_minor, due_minor + bill.total_minor());
            if fits_quote { Collected::AtOnce } else { Collected::AfterNotice }
        } else {
            Collected::ByOffice
        };
        prop_assert_eq!(collected, predicted(bill.total_minor()), "against the rules: {:?}", bill);
    }
    prop_assert_eq!(world.paid_after_three_days(), due_minor);
    Ok(())
}

proptest! {
    #[test]
    fn each_bill_of_a_payer_is_collected_by_the_five_rules(rides in vec(any_ride(), 1..7)) {
        check_rules(&rides, SeededBugs::default())?;
    }
}

#[cfg(feature = "seeded-bugs")]
#[test]
fn the_rules_are_broken_with_each_seeded_bug() {
    use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};
    for name in ["bill-not-checked", "allowance-not-counted"] {
        let bug = SeededBugs::named(name).unwrap();
        let config = ProptestConfig {
            failure_persistence: None,
            max_shrink_iters: 0,
            ..ProptestConfig::default()
        };
        let mut runner =
            TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::default()));
        let error = runner.run(&vec(any_ride(), 6), |rides| check_rules(&rides, bug)).unwrap_err();
        assert!(error.to_string().contains("against the rules"), "{name}: {error}");
    }
}
