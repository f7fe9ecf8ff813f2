//! One payer, one driver and a dispatcher, on a road that leads north from the pickup.

use crate::script::stored::apply_checked;
use crate::wallets::ada;
use domain::geo::{Drive, straight_drive};
use domain::machine::{Machine, system};
use domain::payments::{payment, wallet};
use domain::pricing::{fare, unseen};
use domain::rides::trip::pickup::PickupWatch;
use domain::rides::trip::{self, pickup};
use domain::seeded_bugs::SeededBugs;
use proto::machine::{Level, StateMachine};
use proto::record::command::{BookingChanges, Command, NewRoute, Outcome, StepReport, TripStep};
use proto::record::payments::{Charge, EarningKind, Method, PaymentState, Signature, Unpaid, Wait};
use proto::record::pricing::fare::{Bill, Extra, ONE_BP, Quote, Tariff};
use proto::record::rides::delivery::Delivery;
use proto::record::rides::itinerary::SharingMode;
use proto::record::rides::trail::{Bridge, Gap, LivePosition, TrailPoint};
use proto::record::rides::trip::Ending;
use proto::record::wallet::WalletChange;
use proto::record::{Driver, Initiator, Key, Payment, Place, Rider, Trip};
use proto::rpc::LastPosition;
use proto::units::METRES_PER_DEGREE;
use proto::{Code, MonoMs, PaymentId, Point, WallMs, codec};
use roads::Roads;
use samples::{booking_id, dee, nth_offer, trip_id};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::rc::Rc;

const FUNDS_MINOR: u64 = 10_000_000;
/// The speed that quotes expect, in metres a second.
pub(super) const SPEED: u32 = 10;
pub(super) const DAY_S: u32 = 24 * 60 * 60;
/// The time between two pings.
const PING_S: u32 = 25;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Price {
    Metered,
    Surge,
    Taximeter,
    Shared,
    Fixed(u32),
    Agreed(u32),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum By {
    Rider,
    Driver,
    Desk,
    /// A dispatcher who acts in the rider's name.
    DeskAsRider,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Booked {
    pub(super) by: By,
    pub(super) method: Method,
    pub(super) price: Price,
    pub(super) distance_m: u32,
    pub(super) duration_s: u32,
    /// The pickup and the destination.
    pub(super) ends: [Point; 2],
    pub(super) has_guessed_pins: bool,
}

/// Returns a booking by card.
pub(super) fn booked(by: By, price: Price, distance_m: u32) -> Booked {
    let (duration_s, ends) = (distance_m / SPEED, [north(0), north(distance_m)]);
    Booked {
        by,
        method: Method::Card,
        price,
        distance_m,
        duration_s,
        ends,
        has_guessed_pins: false,
    }
}

/// How a bill of this many minor units is collected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Collected {
    AtOnce(u64),
    AfterNotice(u64),
    ByOffice(u64),
}

pub(super) fn north(metres: u32) -> Point {
    let pickup = samples::point();
    Point::from_degrees(pickup.lat() + f64::from(metres) / METRES_PER_DEGREE, pickup.lng()).unwrap()
}

pub(super) fn toll(minor: u32) -> Ending {
    Ending { extras: vec![Extra { name: "Toll".into(), minor }], ..Ending::default() }
}

pub(super) fn reading(minor: u32) -> Ending {
    Ending { meter_minor: Some(minor), ..Ending::default() }
}

pub(super) fn fixed(fixed_minor: u32) -> Tariff {
    fare::chargeable(Tariff { fixed_minor, ..samples::quote().tariff })
}

#[derive(Default)]
pub(super) struct World {
    machine: Machine,
    pub(super) now_ms: u64,
    /// The number of the current ride.
    ride: u64,
    pub(super) car_m: u32,
    pub(super) driven_m: u32,
    /// The newest fix of the phone.
    pub(super) fix: Option<TrailPoint>,
    /// Whether the phone sends nothing but the steps, without positions.
    pub(super) is_silent: bool,
    archive: BTreeMap<PaymentId, Payment>,
    /// How long the next steps have waited for the network.
    pub(super) age_s: u32,
    /// The feature level of the commands, unless it is today's.
    pub(super) level: Option<Level>,
    /// Without any, each road is a straight line with this many percent more.
    pub(super) roads: Option<Rc<Roads>>,
    pub(super) detour_pct: u32,
    /// How far from its pickup the car accepts the next ride, unless that is the sample's distance.
    pub(super) offer_m: u32,
    /// What the next rides deliver.
    pub(super) delivery: Option<Delivery>,
    /// What the leader remembers, and the time of its last lookup.
    watch: PickupWatch,
    watched_ms: u64,
}

impl World {
    pub(super) fn new(seeded_bugs: SeededBugs) -> Self {
        let mut world = Self { machine: Machine::with_seeded_bugs(seeded_bugs), ..Self::default() };
        let (rider, change, currency) =
            (ada(), WalletChange::Credit(FUNDS_MINOR), fixed(0).currency);
        for command in samples::register(rider, dee()).into_iter().chain([
            Command::SetCard { rider, card: Some(samples::card()) },
            Command::FundWallet {
                rider,
                change,
                currency,
                key: 1,
                signature: Signature::default(),
            },
        ]) {
            world.apply(command).unwrap();
        }
        world
    }

    /// Returns a world whose first ride has a driver.
    pub(super) fn assigned(booking: Booked) -> Self {
        let mut world = Self::new(SeededBugs::default());
        world.book(booking).unwrap();
        world
    }

    /// Returns a world whose first ride has started, and has come this far.
    pub(super) fn driven(booking: Booked, north_m: u32) -> Self {
        let mut world = Self::assigned(booking);
        world.start();
        world.drive(north_m);
        world
    }

    pub(super) fn apply(&mut self, command: Command) -> Outcome {
        self.now_ms += 1;
        let (at, is_position) = (WallMs(self.now_ms), matches!(command, Command::Sighted { .. }));
        let applied = if is_position || self.level.is_some() {
            self.machine.apply(at, self.level.unwrap_or(Level::KNOWN), &system(command))
        } else {
            apply_checked(&mut self.machine, at, &system(command))
        };
        if !is_position {
            self.machine.check_invariants();
        }
        for (key, value) in applied.archived {
            if let Ok(Key::Payment(id)) = Key::from_bytes(&key) {
                let again = self.archive.insert(id, codec::decode(&value).unwrap());
                assert_eq!(again, None, "a payment ends once");
            }
        }
        codec::decode(&applied.outcome).unwrap()
    }

    pub(super) fn read<T: DeserializeOwned>(&self, key: Key) -> Option<T> {
        self.machine.read(&key.to_bytes()).map(|value| codec::decode(&value).unwrap())
    }

    pub(super) fn trip(&self) -> Trip {
        self.read(Key::Trip(trip_id(self.ride))).unwrap()
    }

    pub(super) fn rider(&self) -> Rider {
        self.read(Key::Rider(ada())).unwrap()
    }

    pub(super) fn payment_id(&self) -> PaymentId {
        PaymentId::of(trip_id(self.ride))
    }

    pub(super) fn payment(&self, id: PaymentId) -> Option<Payment> {
        self.read(Key::Payment(id)).or_else(|| self.archive.get(&id).cloned())
    }

    /// Returns the billed distance of the current ride.
    pub(super) fn billed_m(&self) -> u32 {
        let Some(Bill::Ride { distance_m, .. }) = self.trip().bill else { panic!("no fare") };
        distance_m
    }

    /// Returns what has left the payer's wallet and card.
    pub(super) fn paid_minor(&self) -> u64 {
        let by_card = |it: &&Payment| it.state == PaymentState::Paid && it.card.is_some();
        let charged: u64 = self.archive.values().filter(by_card).map(|it| it.total_minor).sum();
        FUNDS_MINOR - wallet::balance(&self.rider().wallet, fixed(0).currency).unsigned_abs()
            + charged
    }

    /// Returns the driver's balance, and the amounts of their holds.
    pub(super) fn earnings(&self) -> (i64, Vec<u64>) {
        let driver: Driver = self.read(Key::Driver(dee())).unwrap();
        (driver.balances.values().sum(), driver.holds.iter().map(|hold| hold.minor).collect())
    }

    /// Books the next ride, and assigns the driver, whose car is at the pickup.
    pub(super) fn book(&mut self, booking: Booked) -> Result<(), Code> {
        let mut quote = fare::quote(fixed(0), ONE_BP, booking.distance_m, booking.duration_s);
        let mut offer = nth_offer(self.ride + 1);
        offer.distance_m = offer.distance_m.max(self.offer_m);
        match booking.price {
            Price::Metered => {}
            Price::Surge => quote.surge_bp = 2 * ONE_BP,
            Price::Taximeter => quote.tariff.taximeter = true,
            Price::Shared => (quote.discount_bp, offer.spec.sharing) = (2_500, SharingMode::Riders),
            Price::Fixed(minor) => quote.tariff.fixed_minor = minor,
            Price::Agreed(minor) => quote.agreed_minor = Some(minor),
        }
        let (mut terms, mut details) =
            (samples::terms_paid_by(booking.method, 0), samples::details());
        terms.quote = fare::with_total(Quote { is_accepted: booking.by == By::Rider, ..quote });
        let is_approximate = booking.has_guessed_pins;
        let [from, to] =
            booking.ends.map(|point| Place { point, is_approximate, ..samples::place("") });
        (details.pickup, details.destination) = (from, Some(to));
        details.delivery = self.delivery.clone().map(Box::new);
        let draft = Ok(samples::draft(details, terms));
        self.apply(Command::CreateBooking { booking: offer.booking, rider: ada(), draft })?;
        self.ride += 1;
        for mut command in samples::ride(&offer, trip_id(self.ride)).into_iter().take(5) {
            if let Command::Assign { rules, .. } = &mut command {
                rules.top_speed_kmh = 150;
            }
            self.apply(command).unwrap();
        }
        (self.car_m, self.driven_m, self.watch) = (0, 0, PickupWatch::default());
        self.locate(booking.ends[0]);
        Ok(())
    }

    fn position(&self) -> Option<Point> {
        self.fix.filter(|_| !self.is_silent).map(|fix| fix.point)
    }

    pub(super) fn step(&mut self, sender: By, mut step: TripStep) -> Result<(), Code> {
        let report = StepReport { age_ms: self.age_s * 1_000, point: self.position() };
        if let TripStep::End(ending) = &mut step {
            ending.bridges = self.bridges(ending, report).filter(|_| self.level.is_none());
        }
        let mut command = samples::step_trip(trip_id(self.ride), dee(), step);
        if let Command::StepTrip { by, rider, staff, car, step, rebook, .. } = &mut command {
            car.stay = self.watch.stay;
            *rebook = (*step == TripStep::AnotherCar).then(|| booking_id(self.ride + 100));
            match sender {
                By::Rider | By::DeskAsRider => (*by, *rider) = (Initiator::Rider, Some(ada())),
                By::Desk => *by = Initiator::System,
                By::Driver => car.report = Some(report),
            }
            *staff = matches!(sender, By::Desk | By::DeskAsRider).then(|| "dispatcher".to_owned());
            car.at = self.position();
        }
        self.apply(command).map(drop)
    }

    /// Looks up the roads across the gaps, as the proposer of an End does.
    fn bridges(&self, ending: &Ending, report: StepReport) -> Option<Vec<Bridge>> {
        let trip = self.trip();
        let stamp = trip::Stamp { at: WallMs(self.now_ms), region: trip.region };
        let bridge = |gap: Gap| {
            let [from, to] = gap.ends;
            let route = self.roads.as_ref().and_then(|it| it.route_between_cars(from, to).ok());
            let pct = if self.roads.is_some() { 130 } else { 100 + self.detour_pct };
            let guess = straight_drive(from, to, 600, pct);
            let road =
                route.map(|it| Drive { ms: it.duration_ms(), road_m: it.whole_m(), ..guess });
            unseen::bridge(gap, road.unwrap_or(guess), guess)
        };
        let gaps = trip::gaps_at_end(&trip, ending, Some(report), stamp);
        Some(gaps.into_iter().map(bridge).collect()).filter(|all: &Vec<_>| !all.is_empty())
    }

    pub(super) fn start(&mut self) {
        self.step(By::Driver, TripStep::Start { pin: None }).unwrap();
    }

    pub(super) fn agree(&mut self, minor: u32) -> Result<(), Code> {
        self.change(BookingChanges { agreed_minor: Some(Some(minor)), ..BookingChanges::default() })
    }

    pub(super) fn tip(&mut self, minor: u32) -> Result<(), Code> {
        self.change(BookingChanges { tip_minor: Some(Some(minor)), ..BookingChanges::default() })
    }

    fn change(&mut self, changes: BookingChanges) -> Result<(), Code> {
        let (booking, changes) = (booking_id(self.ride), Box::new(changes));
        self.apply(Command::ChangeBooking { booking, rider: None, changes }).map(drop)
    }

    /// Names a new destination, to which a new booking would have this tariff.
    pub(super) fn reroute(&mut self, by: By, north_m: u32, tariff: Tariff) -> Result<(), Code> {
        let distance_m = self.driven_m + north_m.abs_diff(self.car_m);
        let new = NewRoute {
            version: self.trip().route.version,
            stops: Vec::new(),
            destination: Place { point: north(north_m), ..samples::place("") },
            quote: fare::quote(tariff, ONE_BP, distance_m, distance_m / SPEED),
        };
        self.step(by, TripStep::Reroute(Box::new(new)))
    }

    /// Gives the phone a new fix, which it sends.
    pub(super) fn locate(&mut self, point: Point) {
        self.fix = Some(TrailPoint { point, recorded_at: WallMs(self.now_ms), accuracy_m: 5 });
        self.ping();
    }

    fn ping(&mut self) {
        if let Some(fix) = self.fix.filter(|_| !self.is_silent) {
            let seen = LivePosition { fix, pinged_at: WallMs(self.now_ms) };
            self.apply(Command::Sighted { seen: vec![(trip_id(self.ride), seen)] }).unwrap();
            self.look_up(seen);
        }
    }

    /// Lets the leader watch the pickup, at most every five seconds.
    fn look_up(&mut self, LivePosition { fix, pinged_at }: LivePosition) {
        if self.now_ms < self.watched_ms + 5_000 {
            return;
        }
        self.watched_ms = self.now_ms;
        let Some(trip) = Some(self.trip()).filter(pickup::is_before_start) else { return };
        let TrailPoint { point, recorded_at: at, accuracy_m } = fix;
        let car = LastPosition { driver: dee(), point, at, pinged_at, accuracy_m, course: None };
        if let Some(observation) =
            self.watch.observe(&trip, Some(car), MonoMs(self.now_ms), pinged_at)
        {
            self.apply(Command::NotePickup { trip: trip.id, observation }).unwrap();
        }
    }

    /// Lets another node lead, which remembers nothing.
    pub(super) fn fail_over(&mut self) {
        self.watch = PickupWatch::default();
    }

    /// Lets time pass in which nothing is sent.
    pub(super) fn skip(&mut self, seconds: u32) {
        self.now_ms += u64::from(seconds) * 1_000;
    }

    /// Lets time pass in which the phone repeats its last fix.
    pub(super) fn wait(&mut self, seconds: u32) {
        for passed_s in (0..seconds).step_by(PING_S as usize) {
            self.skip(PING_S.min(seconds - passed_s));
            self.ping();
        }
    }

    pub(super) fn drive(&mut self, to_m: u32) {
        self.drive_in(to_m, to_m.abs_diff(self.car_m) / SPEED);
    }

    pub(super) fn drive_in(&mut self, to_m: u32, seconds: u32) {
        let from_m = std::mem::replace(&mut self.car_m, to_m);
        self.driven_m += from_m.abs_diff(to_m);
        for before_s in (0..seconds).step_by(PING_S as usize) {
            let after_s = seconds.min(before_s + PING_S);
            self.skip(after_s - before_s);
            self.locate(north((from_m * (seconds - after_s) + to_m * after_s) / seconds));
        }
    }

    pub(super) fn end(&mut self) -> Collected {
        self.end_with(Ending::default())
    }

    /// Lets the driver end the ride where their phone is.
    pub(super) fn end_with(&mut self, ending: Ending) -> Collected {
        let ending = Ending { dropoff: ending.dropoff.or(self.position()), ..ending };
        self.finish(By::Driver, TripStep::End(ending))
    }

    /// Takes the last step of a ride that has a bill.
    pub(super) fn finish(&mut self, by: By, step: TripStep) -> Collected {
        self.step(by, step).unwrap();
        self.release().unwrap()
    }

    /// Does what the actors do after the end of a ride. `None` if it has no payment.
    pub(super) fn release(&mut self) -> Option<Collected> {
        if payment::awaits_cash(&self.trip()) {
            self.step(By::Driver, TripStep::Cash { paid: true }).unwrap();
        }
        let ended = self.trip();
        self.apply(samples::release(dee(), ended.offer, Some(trip::ended(&ended)))).unwrap();
        self.apply(Command::Released { trip: ended.id }).unwrap();
        self.do_open_work();
        let Payment { state, total_minor, .. } = self.payment(self.payment_id())?;
        let PaymentState::Waiting(wait) = state else {
            return Some(Collected::AtOnce(total_minor));
        };
        Some(match wait {
            Wait::Notice { .. } | Wait::Untold { .. } => Collected::AfterNotice(total_minor),
            Wait::Office | Wait::Objected | Wait::Payer => Collected::ByOffice(total_minor),
        })
    }

    /// Fires every timer, whether it is due or not, charges the cards, and delivers each earning
    /// twice.
    pub(super) fn do_open_work(&mut self) {
        for key in self.machine.open_work() {
            if let Ok(Key::PaymentDue(_, payment)) = Key::from_bytes(&key) {
                self.apply(Command::ChargeAfterNotice { payment }).unwrap();
            }
        }
        for key in self.machine.open_work() {
            if let Ok(Key::Payment(payment)) = Key::from_bytes(&key) {
                self.apply(Command::RecordCharge { payment, result: Charge::Paid }).unwrap();
            }
        }
        let earnings = self.rider().earnings;
        for &earning in earnings.iter().rev().chain(&earnings) {
            // The outbox returns a fee itself, which `node/tests` check.
            if earning.kind != Some(EarningKind::FeeReturned) {
                self.apply(Command::ApplyEarning { earning }).unwrap();
            }
            self.apply(Command::EarningSent { rider: ada(), earning }).unwrap();
        }
    }

    /// Does what depends on time alone.
    pub(super) fn sweep(&mut self) {
        self.machine.sweep(WallMs(self.now_ms).into(), Level::KNOWN, WallMs(0));
        self.machine.check_invariants();
    }

    /// Tells the payer of their waiting bills.
    pub(super) fn tell(&mut self) {
        for Unpaid { payment, .. } in self.rider().unpaid {
            self.apply(Command::BeginNotice { payment }).unwrap();
        }
    }

    /// Lets the notice period pass, and returns what the payer has paid in all.
    pub(super) fn paid_after_three_days(&mut self) -> u64 {
        self.tell();
        self.skip(3 * DAY_S);
        self.do_open_work();
        self.paid_minor()
    }
}
