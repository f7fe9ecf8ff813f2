//! No card or wallet pays more than the bound of `docs/guides/office/fraud.md` without a release by staff, whatever
//! rider, driver and dispatcher do. The bound is computed here from their steps, without the code that makes bills.

use crate::script::stored::apply_checked;
use domain::machine::{Machine, system};
use domain::payments::wallet;
use domain::pricing::fare;
use domain::seeded_bugs::SeededBugs;
use proptest::prelude::*;
use proptest::sample::select;
use proto::machine::StateMachine;
use proto::record::command::{BookingChanges, Command, NewRoute, Outcome, TripStep};
use proto::record::payments::{Method, PaymentState, Signature};
use proto::record::pricing::fare::{Consent, Estimate};
use proto::record::pricing::fare::{Extra, Quote, Tariff};
use proto::record::rides::itinerary::Company;
use proto::record::rides::trail::TrailPoint;
use proto::record::rides::trip::Ending;
use proto::record::wallet::WalletChange;
use proto::record::{Initiator, Key, Payment, Place, Rider, Trip};
use proto::{PaymentId, Point, WallMs, codec};
use samples::{booking_id, dee, nth_offer, trip_id};
use serde::de::DeserializeOwned;

use crate::wallets::ada;

const FUNDS_MINOR: u64 = 10_000_000;
/// The speed that quotes expect, in metres a second.
const SPEED: u32 = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Price {
    Metered,
    Surge,
    Taximeter,
    Shared,
    Fixed(u32),
    Agreed(u32),
}

/// Who sends a step: the rider or driver whose step it is, or a dispatcher in their name, or in their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sender {
    Party,
    DispatcherAsParty,
    Dispatcher,
}

/// All places are north of the pickup. Amounts in percent refer to the current quote.
#[derive(Debug, Clone)]
enum Step {
    Trip(Sender, TripStep),
    Wait {
        seconds: u32,
    },
    /// Drives to a share of the way to the destination, with or without positions.
    Drive {
        pct: u32,
        is_seen: bool,
    },
    Agree {
        pct: u32,
    },
    Tip {
        minor: u32,
    },
    Reroute {
        by: Sender,
        north_m: u32,
        fixed_minor: u32,
    },
    End {
        by: Sender,
        meter_pct: Option<u32>,
        toll_minor: u32,
    },
}

#[derive(Debug, Clone)]
struct Case {
    method: Method,
    price: Price,
    is_by_dispatcher: bool,
    north_m: u32,
    steps: Vec<Step>,
}

fn cases() -> impl Strategy<Value = Case> {
    use Sender::{Dispatcher, DispatcherAsParty, Party};
    let sender = || select(vec![Party, Party, DispatcherAsParty, Dispatcher]);
    let north_m = || select(vec![300, 1_500, 4_000, 20_000]);
    let any_step = || {
        let cancel = TripStep::Cancel { reason: None };
        let plain =
            vec![TripStep::Arrive, TripStep::Pause, TripStep::Resume, TripStep::NoShow, cancel];
        prop_oneof![
            3 => (sender(), select(plain)).prop_map(|(by, step)| Step::Trip(by, step)),
            2 => (1..3_000_u32).prop_map(|seconds| Step::Wait { seconds }),
            4 => (select(vec![0, 30, 100, 100, 200]), prop::bool::weighted(0.8))
                .prop_map(|(pct, is_seen)| Step::Drive { pct, is_seen }),
            1 => (0..1_000_u32).prop_map(|pct| Step::Agree { pct }),
            1 => (0..600_u32).prop_map(|minor| Step::Tip { minor }),
            2 => (sender(), north_m(), select(vec![0, 0, 2_500, 15_000]))
                .prop_map(|(by, north_m, fixed_minor)| Step::Reroute { by, north_m, fixed_minor }),
        ]
    };
    let end = (
        sender(),
        prop::option::of(select(vec![1, 100, 150, 200, 900])),
        select(vec![0, 0, 500, 9_000]),
    )
        .prop_map(|(by, meter_pct, toll_minor)| Step::End { by, meter_pct, toll_minor });
    let steps = (
        prop::collection::vec(any_step(), 0..4),
        sender(),
        prop::collection::vec(any_step(), 0..6),
        end,
    )
        .prop_map(|(before, by, during, end)| {
            [before, vec![start(by)], during, vec![end]].concat()
        });
    let price = prop_oneof![
        2 => select(vec![Price::Metered, Price::Surge, Price::Taximeter, Price::Shared]),
        1 => (100..20_000_u32).prop_map(Price::Fixed),
        1 => (100..90_000_u32).prop_map(Price::Agreed),
    ];
    (select(vec![Method::Card, Method::Wallet]), price, any::<bool>(), north_m(), steps).prop_map(
        |(method, price, is_by_dispatcher, north_m, steps)| Case {
            method,
            price,
            is_by_dispatcher,
            north_m,
            steps,
        },
    )
}

const fn start(by: Sender) -> Step {
    Step::Trip(by, TripStep::Start { pin: None })
}

fn north(metres: u32) -> Place {
    let (lat, lng) =
        (samples::point().lat() + f64::from(metres) / 111_195.0, samples::point().lng());
    Place {
        point: Point::from_degrees(lat, lng).unwrap(),
        address: String::new(),
        is_approximate: false,
    }
}

/// What the bound follows from. Amounts are in minor units.
#[derive(Debug, Default)]
struct Model {
    /// Surge and discount together.
    factor: f64,
    quoted_m: u32,
    /// The fixed price to the current destination, or 0.
    fixed: u32,
    /// The fixed price of the booking, or 0. A rider who changes the way accepts it as the minimum.
    booked_fixed: u32,
    /// The highest fixed or agreed price that the rider has chosen.
    chosen: u32,
    /// The price of the rider's own last booking or change.
    accepted: f64,
    tip: u32,
    /// The time between assignment and start.
    waited_s: u32,
    /// Whether the car has sent a position during the ride.
    was_seen: bool,
}

impl Model {
    /// Returns a price by the sample tariff.
    fn price(&self, metres: f64, seconds: f64) -> f64 {
        ((250.0 + 0.12 * metres + 0.5 * seconds) * self.factor).max(600.0) * 1.07
    }

    fn quoted(&self) -> f64 {
        self.price(self.quoted_m.into(), (self.quoted_m / SPEED).into())
    }

    fn accept(&mut self, set_minor: u32) {
        self.chosen = self.chosen.max(set_minor);
        self.accepted = self.quoted().max(self.chosen.into());
    }

    fn bound(&self) -> f64 {
        let (metres, seconds) = (f64::from(self.quoted_m), f64::from(self.quoted_m / SPEED));
        let premium = (f64::from(self.fixed.max(self.chosen)) - self.quoted()).max(0.0);
        let waiting = f64::from(self.waited_s.saturating_sub(299).min(1_800)) * 0.5 * 1.07;
        let threshold =
            self.price(1.5 * metres + 1_000.0, 2.0 * seconds + 1_800.0) + premium + waiting;
        // A ride that only a dispatcher knows of may cost nothing. Each line of a bill is rounded.
        let is_known = self.was_seen || self.accepted > 0.0;
        f64::from(self.tip) + if is_known { threshold.max(self.accepted) + 8.0 } else { 0.0 }
    }
}

#[derive(Default)]
struct World {
    machine: Machine,
    model: Model,
    now_ms: u64,
    car_m: u32,
    destination_m: u32,
    driven_m: u32,
    is_started: bool,
}

impl World {
    fn play(case: &Case, seeded_bugs: SeededBugs) -> Self {
        let mut world = Self { machine: Machine::with_seeded_bugs(seeded_bugs), ..Self::default() };
        world.book(case);
        for step in &case.steps {
            world.take(step);
        }
        world
    }

    /// Returns true if the command was accepted.
    fn apply(&mut self, command: Command) -> bool {
        self.now_ms += 1;
        let applied = apply_checked(&mut self.machine, WallMs(self.now_ms), &system(command));
        self.machine.check_invariants();
        codec::decode::<Outcome>(&applied.outcome).unwrap().is_ok()
    }

    fn read<T: DeserializeOwned>(&self, key: Key) -> Option<T> {
        self.machine.read(&key.to_bytes()).map(|value| codec::decode(&value).unwrap())
    }

    fn trip(&self) -> Trip {
        self.read(Key::Trip(trip_id(1))).unwrap()
    }

    /// Returns what has left the wallet, or what the card is being charged.
    fn charged_minor(&self) -> u64 {
        let rider: Rider = self.read(Key::Rider(ada())).unwrap();
        let left = wallet::balance(&rider.wallet, samples::quote().tariff.currency);
        let payment: Option<Payment> = self.read(Key::Payment(PaymentId::of(trip_id(1))));
        let by_card = payment.filter(|payment| payment.state == PaymentState::Processing);
        FUNDS_MINOR - left.unsigned_abs() + by_card.map_or(0, |payment| payment.total_minor)
    }

    fn book(&mut self, case: &Case) {
        let Case { method, price, is_by_dispatcher, north_m, .. } = *case;
        let mut quote = Quote {
            estimate: Some(Estimate { distance_m: north_m, duration_s: north_m / SPEED }),
            ..samples::quote()
        };
        let (mut offer, mut factor) = (nth_offer(1), 1.0);
        match price {
            Price::Metered => {}
            Price::Surge => (quote.surge_bp, factor) = (20_000, 2.0),
            Price::Taximeter => quote.tariff.taximeter = true,
            Price::Shared => {
                (quote.discount_bp, factor, offer.spec.company) = (2_500, 0.75, Company::Riders)
            }
            Price::Fixed(minor) => quote.tariff.fixed_minor = minor,
            Price::Agreed(minor) => quote.agreed_minor = Some(minor),
        }
        self.destination_m = north_m;
        self.model = Model {
            factor,
            quoted_m: north_m,
            fixed: quote.tariff.fixed_minor,
            ..Model::default()
        };
        self.model.booked_fixed = quote.tariff.fixed_minor;
        match is_by_dispatcher {
            true => quote.consent = Consent::NotGiven,
            false => self.model.accept(quote.set_price_minor().unwrap_or(0)),
        }
        let (mut terms, mut details) = (samples::terms_paid_by(method, 0), samples::details());
        (terms.quote, details.destination) = (fare::with_total(quote), Some(north(north_m)));
        let mut assign = samples::assign(&offer, trip_id(1));
        if let Command::Assign { rules, .. } = &mut assign {
            rules.top_speed_kmh = 150;
        }
        let (rider, change, currency) =
            (ada(), WalletChange::Credit(FUNDS_MINOR), quote.tariff.currency);
        for command in samples::register(rider, dee()).into_iter().chain([
            Command::SetCard { rider, card: Some(samples::card()) },
            Command::FundWallet {
                rider,
                change,
                currency,
                key: 1,
                signature: Signature::default(),
            },
            Command::CreateBooking {
                booking: booking_id(1),
                rider,
                draft: Ok(samples::draft(details, terms)),
            },
            samples::start_offer(&offer),
            assign,
        ]) {
            assert!(self.apply(command.clone()), "{command:?}");
        }
    }

    fn step_trip(&mut self, sender: Sender, step: TripStep) -> bool {
        let is_riders = matches!(step, TripStep::Reroute(_) | TripStep::Cancel { .. });
        let mut command = samples::step_trip(trip_id(1), dee(), step);
        if let Command::StepTrip { by, rider, staff, car, .. } = &mut command {
            if sender == Sender::Dispatcher {
                *by = Initiator::System;
            } else if is_riders {
                (*by, *rider) = (Initiator::Rider, Some(ada()));
            }
            *staff = (sender != Sender::Party).then(|| "dispatcher".to_owned());
            car.at = Some(north(self.car_m).point);
        }
        self.apply(command)
    }

    fn change_booking(&mut self, changes: BookingChanges) -> bool {
        self.apply(Command::ChangeBooking {
            booking: booking_id(1),
            rider: Some(ada()),
            changes: Box::new(changes),
        })
    }

    fn wait(&mut self, seconds: u32) {
        self.now_ms += u64::from(seconds) * 1_000;
        self.model.waited_s += if self.is_started { 0 } else { seconds };
    }

    fn drive(&mut self, to_m: u32, is_seen: bool) {
        loop {
            if is_seen {
                let (point, recorded_at) = (north(self.car_m).point, WallMs(self.now_ms + 1));
                let position = TrailPoint { point, recorded_at, accuracy_m: 5 };
                self.apply(Command::Sighted { seen: vec![(trip_id(1), position)] });
                self.model.was_seen = true;
            }
            if self.car_m == to_m {
                return;
            }
            let next_m = to_m.clamp(self.car_m.saturating_sub(250), self.car_m + 250);
            self.wait(next_m.abs_diff(self.car_m) / SPEED);
            self.driven_m += next_m.abs_diff(self.car_m);
            self.car_m = next_m;
        }
    }

    fn take(&mut self, step: &Step) {
        let Trip { quote, route, .. } = self.trip();
        let share = |pct: u32| u32::try_from(quote.total_minor * u64::from(pct) / 100).unwrap();
        match step.clone() {
            Step::Trip(by, step) => {
                let is_taken = self.step_trip(by, step.clone());
                self.is_started |= is_taken && matches!(step, TripStep::Start { .. });
                if is_taken && by == Sender::Party && matches!(step, TripStep::Cancel { .. }) {
                    self.model.accepted = quote.tariff.cancel_fee_minor.into();
                }
            }
            Step::Wait { seconds } => self.wait(seconds),
            Step::Drive { pct, is_seen } if self.is_started => {
                self.drive(self.destination_m * pct / 100, is_seen)
            }
            Step::Drive { .. } => {}
            Step::Agree { pct } => {
                self.change_booking(BookingChanges {
                    agreed_minor: Some(Some(share(pct))),
                    ..BookingChanges::default()
                });
            }
            Step::Tip { minor } => {
                if self.change_booking(BookingChanges {
                    tip_minor: Some(Some(minor)),
                    ..BookingChanges::default()
                }) {
                    self.model.tip = minor;
                }
            }
            Step::Reroute { by, north_m, fixed_minor } => {
                let distance_m = self.driven_m + north_m.abs_diff(self.car_m);
                let tariff = Tariff { fixed_minor, minimum_minor: 600, ..quote.tariff };
                let estimate = Some(Estimate { distance_m, duration_s: distance_m / SPEED });
                let quote = Quote { tariff, estimate, ..quote };
                let new = NewRoute {
                    version: route.version,
                    stops: Vec::new(),
                    destination: north(north_m),
                    quote,
                };
                if self.step_trip(by, TripStep::Reroute(Box::new(new))) {
                    (self.destination_m, self.model.quoted_m, self.model.fixed) =
                        (north_m, distance_m, fixed_minor);
                    if by == Sender::Party {
                        self.model.accept(fixed_minor.max(self.model.booked_fixed));
                    }
                }
            }
            Step::End { by, meter_pct, toll_minor } => {
                let extras = vec![Extra { name: "Toll".into(), minor: toll_minor }];
                self.step_trip(
                    by,
                    TripStep::End(Ending {
                        extras,
                        meter_minor: meter_pct.map(share),
                        ..Ending::default()
                    }),
                );
            }
        }
    }
}

fn check_bound(case: &Case, seeded_bugs: SeededBugs) -> Result<(), TestCaseError> {
    let mut world = World::play(case, seeded_bugs);
    let payment = PaymentId::of(trip_id(1));
    world.apply(Command::PayAgain { payment, cancelled: None });
    let (charged, bound) = (u32::try_from(world.charged_minor()).unwrap(), world.model.bound());
    prop_assert!(f64::from(charged) <= bound, "charged {charged}, above the bound {bound}");

    for is_released in [true, true, false] {
        world.apply(Command::ReviewPayment { payment, is_released });
    }
    let total_minor = world.trip().bill.map_or(0, |bill| bill.total_minor());
    prop_assert_eq!(
        world.charged_minor(),
        total_minor,
        "a release charges the bill once, and is final"
    );
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases * 4))]

    #[test]
    fn no_card_or_wallet_pays_above_the_bound_without_a_release(case in cases()) {
        check_bound(&case, SeededBugs::default())?;
    }
}

#[cfg(feature = "seeded-bugs")]
#[test]
fn the_bound_is_exceeded_if_bills_are_not_checked() {
    let bug = SeededBugs::named("bill-not-checked").unwrap();
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let error = runner.run(&cases(), |case| check_bound(&case, bug)).unwrap_err();
    assert!(error.to_string().contains("above the bound"), "{error}");
}

#[test]
fn an_honest_ride_with_a_wait_a_toll_and_a_tip_is_charged_at_once() {
    use Price::{Agreed, Fixed, Metered, Shared, Surge, Taximeter};
    let by = Sender::Party;
    let steps = vec![
        Step::Trip(by, TripStep::Arrive),
        Step::Wait { seconds: 600 },
        start(by),
        Step::Tip { minor: 200 },
        Step::Drive { pct: 100, is_seen: true },
        Step::End { by, meter_pct: Some(120), toll_minor: 500 },
    ];
    for price in [Metered, Surge, Taximeter, Shared, Fixed(700), Fixed(4_500), Agreed(1_200)] {
        for is_by_dispatcher in [false, true] {
            let case = Case {
                method: Method::Card,
                price,
                is_by_dispatcher,
                north_m: 4_000,
                steps: steps.clone(),
            };
            let world = World::play(&case, SeededBugs::default());
            let bill = world.trip().bill.unwrap();
            assert_eq!(
                (world.charged_minor(), bill.doubt()),
                (bill.total_minor(), None),
                "{case:?}"
            );
        }
    }
}

#[test]
fn a_dispatcher_charges_no_fee_and_no_estimate() {
    use Sender::{Dispatcher, DispatcherAsParty, Party};
    let (arrive, wait) = (Step::Trip(Party, TripStep::Arrive), Step::Wait { seconds: 900 });
    let end = Step::End { by: Dispatcher, meter_pct: None, toll_minor: 0 };
    let cancel = Step::Trip(DispatcherAsParty, TripStep::Cancel { reason: None });
    for (is_by_dispatcher, first, last) in [
        (false, arrive.clone(), cancel),
        (false, arrive.clone(), Step::Trip(Dispatcher, TripStep::NoShow)),
        (true, arrive, Step::Trip(Party, TripStep::NoShow)),
        (true, start(Dispatcher), end),
        (
            false,
            start(DispatcherAsParty),
            Step::End { by: Party, meter_pct: None, toll_minor: 900 },
        ),
    ] {
        let steps = vec![first, wait.clone(), last];
        let case = Case {
            method: Method::Card,
            price: Price::Metered,
            is_by_dispatcher,
            north_m: 20_000,
            steps,
        };
        let world = World::play(&case, SeededBugs::default());
        assert_eq!((world.trip().bill.is_some(), world.charged_minor()), (true, 0), "{case:?}");
    }
}

#[test]
fn a_destination_that_is_named_at_the_door_does_not_choose_the_tariff() {
    use Sender::{Dispatcher, Party};
    // Who names a place how far north with which base price, on a ride that the desk booked => charged
    for (price, by, north_m, base_minor, charged_minor) in [
        (Price::Metered, Dispatcher, 6_000, 9_000, 0),
        (Price::Metered, Dispatcher, 4_450, 9_000, 0),
        (Price::Metered, Party, 4_100, 0, 995),
        (Price::Metered, Party, 6_000, 0, 995),
        (Price::Fixed(2_500), Party, 4_100, 250, 2_500),
    ] {
        let steps = vec![start(Party), Step::Drive { pct: 100, is_seen: true }];
        let case =
            Case { method: Method::Card, price, is_by_dispatcher: true, north_m: 4_000, steps };
        let mut world = World::play(&case, SeededBugs::default());
        let tariff = Tariff { base_minor, ..samples::quote().tariff };
        let quote = fare::quote(tariff, 10_000, north_m, north_m / SPEED);
        let new = NewRoute { version: 0, stops: Vec::new(), destination: north(north_m), quote };
        assert!(world.step_trip(by, TripStep::Reroute(Box::new(new))));
        world.take(&Step::End { by: Party, meter_pct: None, toll_minor: 0 });
        assert_eq!(world.charged_minor(), charged_minor, "{price:?}, {by:?}");
    }
}

#[test]
fn a_tip_for_a_long_way_is_not_charged_for_a_short_one() {
    let by = Sender::Party;
    let steps = vec![
        Step::Tip { minor: 2_500 },
        Step::Reroute { by, north_m: 900, fixed_minor: 0 },
        start(by),
        Step::Drive { pct: 100, is_seen: true },
        Step::End { by, meter_pct: None, toll_minor: 0 },
    ];
    let case = Case {
        method: Method::Card,
        price: Price::Metered,
        is_by_dispatcher: false,
        north_m: 20_000,
        steps,
    };
    let world = World::play(&case, SeededBugs::default());
    assert_eq!((world.trip().bill.unwrap().total_minor(), world.charged_minor()), (3_142, 0));
}

/// Returns a ride by card that the driver has just started.
fn started_ride(price: Price, is_by_dispatcher: bool, north_m: u32) -> World {
    let steps = vec![start(Sender::Party)];
    let case = Case { method: Method::Card, price, is_by_dispatcher, north_m, steps };
    World::play(&case, SeededBugs::default())
}

impl World {
    /// Ends the ride where the car is. Returns the total of the bill, and what is charged.
    fn end_here(&mut self, by: Sender) -> (u64, u64) {
        let ending = Ending { dropoff: Some(north(self.car_m).point), ..Ending::default() };
        assert!(self.step_trip(by, TripStep::End(ending)));
        (self.trip().bill.unwrap().total_minor(), self.charged_minor())
    }
}

#[test]
fn a_destination_that_the_car_never_reaches_allows_no_larger_tip() {
    let mut world = started_ride(Price::Metered, false, 900);
    world.drive(900, true);
    world.take(&Step::Reroute { by: Sender::Party, north_m: 80_000, fixed_minor: 0 });
    world.take(&Step::Tip { minor: 12_000 });
    assert_eq!(world.end_here(Sender::Party), (12_642, 0));
}

#[test]
fn a_fixed_price_binds_once_half_of_its_way_is_driven() {
    // The booking, the way before the changes, and the rider's new destinations with their fixed prices => charged
    for (price, booked_m, driven_m, changes, charged_minor) in [
        (Price::Fixed(15_000), 30_000, 0, &[(900, 0)][..], 642),
        (Price::Metered, 900, 900, &[(30_000, 15_000), (30_000, 15_000), (900, 0)], 642),
        (Price::Fixed(2_500), 900, 500, &[(900, 0)], 2_500),
        (Price::Fixed(2_500), 900, 900, &[(30_000, 0), (900, 0)], 2_500),
        (Price::Metered, 400, 900, &[(900, 2_500), (30_000, 0), (900, 0)], 2_500),
    ] {
        for is_seen in [true, false] {
            let mut world = started_ride(price, false, booked_m);
            world.drive(driven_m, is_seen);
            for &(north_m, fixed_minor) in changes {
                world.take(&Step::Reroute { by: Sender::Party, north_m, fixed_minor });
            }
            world.drive(900, is_seen);
            assert_eq!(world.end_here(Sender::Party).1, charged_minor, "{changes:?}, {is_seen}");
        }
    }
}

#[test]
fn a_rider_cannot_shorten_a_way_that_was_driven_without_positions() {
    for fixed_minor in [0, 700] {
        let mut world = started_ride(Price::Metered, false, 4_000);
        world.drive(4_000, false);
        let quote =
            fare::quote(Tariff { fixed_minor, ..samples::quote().tariff }, 10_000, 100, 410);
        let new = NewRoute { version: 0, stops: Vec::new(), destination: north(100), quote };
        assert!(world.step_trip(Sender::Party, TripStep::Reroute(Box::new(new))));
        assert_eq!(world.end_here(Sender::Party).0, 995);
    }
}

#[test]
fn a_desk_booking_without_a_trail_is_charged_if_its_driver_ends_it_at_the_destination() {
    use Sender::{Dispatcher, DispatcherAsParty, Party};
    for (price, by, driven_m, charged_minor) in [
        (Price::Metered, Party, 4_000, 995),
        (Price::Fixed(2_500), Party, 4_000, 2_500),
        (Price::Agreed(9_000), Party, 4_000, 0),
        (Price::Metered, Party, 3_000, 0),
        (Price::Metered, DispatcherAsParty, 4_000, 0),
        (Price::Metered, Dispatcher, 4_000, 0),
    ] {
        let mut world = started_ride(price, true, 4_000);
        world.drive(driven_m, false);
        assert_eq!(world.end_here(by).1, charged_minor, "{price:?}, {by:?}, {driven_m}");
        assert!(world.trip().bill.unwrap().doubt().is_some(), "the earnings are held");
    }
}

#[test]
fn a_shared_ride_costs_its_quote_after_a_detour_and_less_if_it_ends_early() {
    for is_by_dispatcher in [false, true] {
        let mut world = started_ride(Price::Shared, is_by_dispatcher, 20_000);
        let quoted_minor = world.trip().quote.total_minor;
        world.drive(28_000, true);
        world.drive(20_000, true);
        assert_eq!(world.end_here(Sender::Party), (quoted_minor, quoted_minor));

        let mut world = started_ride(Price::Shared, is_by_dispatcher, 20_000);
        world.drive(900, true);
        assert_eq!(world.end_here(Sender::Party), (642, if is_by_dispatcher { 0 } else { 642 }));
    }
}
