//! One partition in each of three regions. Whatever changes they make, and in whatever order their
//! copies arrive, they end with the same people.

use crate::script::stored::apply_checked;
use domain::machine::{Machine, system};
use domain::people::erasure::TOMBSTONE_TTL_MS;
use domain::regions::has_updates;
use proptest::prelude::*;
use proptest::sample::Index;
use proto::machine::StateMachine;
use proto::record::BanReason;
use proto::record::command::{Command, DriverChanges, Outcome, RiderChanges};
use proto::record::logins::{Digest, Logins, LoginsChange, Person};
use proto::record::notifications::{
    Contact, Contacts, ContactsChange, Device, DeviceKind, Private,
};
use proto::record::people::party::Party;
use proto::record::regions::PersonCopy;
use proto::record::rides::trip::Ended;
use proto::record::{Ban, Driver, Initiator, Key, Rider, TripState, Vehicle};
use proto::{WallMs, codec};
use samples::tiers::count_for_tier;
use samples::{ada, booking_id, dee, nth_offer, trip_id};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

#[derive(Default)]
struct Region {
    machine: Machine,
    /// The records as the ledger has them: only those that a command has named as changed.
    stored: BTreeMap<Vec<u8>, Vec<u8>>,
    now: u64,
}

fn people() -> [Person; 3] {
    [Person::Party(Party::Rider(ada())), Person::Party(Party::Driver(dee())), Person::staff("kim")]
}

impl Region {
    /// Returns a region whose clock begins at this time, in which Ada and Dee have registered.
    fn registered(now: u64) -> Self {
        let mut region = Self { now, ..Self::default() };
        samples::register(ada(), dee()).into_iter().for_each(|command| region.does(command));
        region
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.now += 1;
        let applied = apply_checked(&mut self.machine, WallMs(self.now), &system(command));
        for key in applied.changed {
            match self.machine.read(&key) {
                Some(value) => self.stored.insert(key, value),
                None => self.stored.remove(&key),
            };
        }
        self.machine.check_invariants();
        assert!(self.stored == self.machine.scan(None, usize::MAX).into_iter().collect());
        codec::decode(&applied.outcome).unwrap()
    }

    fn does(&mut self, command: Command) {
        self.apply(command.clone()).unwrap_or_else(|code| panic!("{command:?}: {code}"));
    }

    fn read<T: DeserializeOwned>(&self, key: Key) -> Option<T> {
        self.machine.read(&key.to_bytes()).map(|value| codec::decode(&value).unwrap())
    }

    fn rider(&self) -> Option<Rider> {
        self.read(Key::Rider(ada()))
    }

    fn driver(&self) -> Option<Driver> {
        self.read(Key::Driver(dee()))
    }

    fn copies(&self) -> Vec<PersonCopy> {
        let copy = |person| Machine::read_copy(person, |key| self.machine.read(key)).unwrap();
        people().into_iter().filter_map(copy).collect()
    }

    /// Merges copies, and then those that wait, as the leader does.
    fn merge(&mut self, copies: impl IntoIterator<Item = PersonCopy>) {
        let merge = |copy| Command::MergePerson { copy: Box::new(copy) };
        copies.into_iter().for_each(|copy| self.does(merge(copy)));
        for person in people() {
            self.read(Key::DeferredPersonCopy(person))
                .into_iter()
                .for_each(|copy| self.does(merge(copy)));
        }
    }
}

fn ban(until: u64) -> Ban {
    Ban { until: WallMs(until), reason: BanReason::Remark { text: "fraud".to_owned() } }
}

fn rename(name: &str) -> Command {
    let changes = RiderChanges { name: Some(name.to_owned()), ..RiderChanges::default() };
    Command::ChangeRider { rider: ada(), changes }
}

fn repaint(color: &str) -> Command {
    let vehicle = Some(Vehicle { color: color.to_owned(), ..samples::vehicle() });
    let changes = DriverChanges { vehicle, ..DriverChanges::default() };
    Command::ChangeDriver { driver: dee(), changes, by: Initiator::System }
}

const fn change_logins(person: Person, change: LoginsChange) -> Command {
    Command::ChangeLogins { person, change, min_generation: None }
}

const fn erase(party: Party) -> Command {
    Command::Erase { party, repeats: None }
}

/// Returns commands that change each part, register and erase.
fn changes(n: u8) -> Vec<Command> {
    let (rider, driver, text) = (ada(), dee(), n.to_string());
    let some = n.is_multiple_of(2);
    let ban = some.then(|| ban(1_000_000 + u64::from(n)));
    let contact = Contact { mail: Some(Private(text.clone())), emergency: Vec::new() };
    let change = Box::new(ContactsChange::SetContact(contact));
    let (code, secret) = (Digest::of("code"), Digest::of(&text));
    let person = people()[usize::from(n) % 3];
    let standing = RiderChanges { account: Some(some), tier: Some(n), ..RiderChanges::default() };
    vec![
        samples::register_rider(samples::rider(rider, &text)),
        samples::register_driver(samples::driver(driver, &text)),
        rename(&text),
        repaint(&text),
        Command::ChangeRider { rider, changes: standing },
        Command::BanRider { rider, ban: ban.clone() },
        Command::BanDriver { driver, ban },
        Command::SetKyc { driver, kyc: samples::driver(driver, "").kyc.filter(|_| some) },
        Command::SetCard { rider, card: some.then(samples::card) },
        Command::ChangeContacts { party: Party::Rider(rider), change },
        change_logins(person, LoginsChange::Invite { code, by: None }),
        change_logins(person, LoginsChange::Redeem { code, secret }),
        change_logins(person, LoginsChange::LockOut),
        erase(Party::Rider(rider)),
        erase(Party::Driver(driver)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(count_for_tier(64, 256)))]
    #[test]
    fn copies_merge_to_one_result_in_any_order_and_with_repeats(
        clocks in [0..40_u64, 0..40_u64, 0..40_u64],
        steps in prop::collection::vec((0..3_usize, 0..4_u8, any::<Index>(), 0..4_u8), 1..60),
        orders in prop::array::uniform3(prop::collection::vec(any::<Index>(), 0..60)),
    ) {
        let mut regions = clocks.map(|now| Region { now, ..Region::default() });
        // Every copy that ever existed may arrive, however late.
        let mut sent: Vec<PersonCopy> = Vec::new();
        for (region, n, pick, kind) in steps {
            let region = &mut regions[region];
            if kind == 0 && !sent.is_empty() {
                region.merge([pick.get(&sent).clone()]);
            } else {
                let _may_be_refused = region.apply(pick.get(&changes(n)).clone());
            }
            let new: Vec<_> = region.copies().into_iter().filter(|it| !sent.contains(it)).collect();
            sent.extend(new);
        }
        let mut empty = Region::default();
        empty.merge(sent.iter().rev().cloned());
        for (region, order) in regions.iter_mut().zip(orders) {
            let early = order.iter().filter(|_| !sent.is_empty()).map(|it| it.get(&sent));
            region.merge(early.chain(&sent).cloned());
            prop_assert_eq!(region.copies(), empty.copies());
        }
        // Nothing is news any more, so the regions stop sending.
        for copy in &sent {
            let ours = empty.copies().into_iter().find(|ours| ours.person == copy.person);
            prop_assert!(!has_updates(ours.as_ref(), copy, WallMs(empty.now)));
        }
    }
}

#[test]
fn a_later_registration_or_strike_does_not_undo_a_ban() {
    let (mut one, mut two) = (Region::registered(1_000), Region::registered(2_000));
    one.does(Command::BanDriver { driver: dee(), ban: Some(ban(u64::MAX)) });
    one.does(Command::BanRider { rider: ada(), ban: Some(ban(u64::MAX)) });
    two.does(rename("Ada Lind"));
    two.does(Command::EndSilentDuty { driver: dee() });
    two.does(Command::Penalise { party: Party::Driver(dee()), strikes_max: 1, ban_s: 60 });
    assert!(two.driver().unwrap().ban.is_some());
    one.merge(two.copies());
    two.merge(one.copies());
    for region in [one, two] {
        let (rider, driver) = (region.rider().unwrap(), region.driver().unwrap());
        assert_eq!([rider.ban, driver.ban], [Some(ban(u64::MAX)), Some(ban(u64::MAX))]);
        assert_eq!(rider.name, "Ada Lind");
    }
}

#[test]
fn an_erasure_wins_over_later_changes_but_not_over_a_new_registration() {
    let (mut one, mut two) = (Region::registered(1_000), Region::registered(2_000));
    one.does(erase(Party::Rider(ada())));
    two.does(Command::SetCard { rider: ada(), card: Some(samples::card()) });
    let late = two.copies();
    one.merge(late.clone());
    assert_eq!(one.rider(), None);

    one.does(samples::register_rider(samples::rider(ada(), "Ada again")));
    two.merge(one.copies());
    two.merge(late);
    let rider = two.rider().unwrap();
    assert_eq!((&*rider.name, rider.card), ("Ada again", None));
}

#[test]
fn an_expired_tombstone_of_another_region_erases_no_new_registration() {
    let mut one = Region::registered(0);
    one.does(erase(Party::Rider(ada())));
    let mut two = Region::registered(TOMBSTONE_TTL_MS + 100);
    two.merge(one.copies());
    assert!(two.rider().is_some());
    one.now = two.now;
    one.merge(two.copies());
    one.does(rename("Ada Lind"));
    two.merge(one.copies());
    assert_eq!(two.rider().unwrap().name, "Ada Lind");
}

#[test]
fn a_vehicle_and_an_erasure_wait_for_the_end_of_a_ride() {
    let (mut one, mut two) = (Region::registered(1_000), Region::registered(1_000));
    let (offer, trip) = (nth_offer(1), trip_id(1));
    two.does(samples::create_booking(booking_id(1), ada(), samples::terms()));
    let [steps @ .., end] = samples::ride(&offer, trip);
    steps.into_iter().for_each(|step| two.does(step));

    one.does(repaint("pink"));
    one.does(erase(Party::Rider(ada())));
    two.merge(one.copies());
    assert!(two.rider().is_some());
    assert_eq!(two.driver().unwrap().vehicle, samples::vehicle());

    two.does(end);
    let ended = Ended::without_bill(trip, TripState::Completed);
    two.does(samples::release(dee(), offer.id, Some(ended)));
    two.does(Command::Released { trip });
    two.merge([]);
    assert_eq!(two.rider(), None);
    assert_eq!(two.driver().unwrap().vehicle.color, "pink");
    assert_eq!(two.copies(), one.copies());
}

#[test]
fn a_person_who_is_locked_out_gets_no_pushes_in_any_region() {
    let (mut home, mut other) = (Region::registered(0), Region::default());
    let (party, phone) = (Party::Rider(ada()), Private("phone".to_owned()));
    let device =
        Device { id: phone.clone(), kind: DeviceKind::Fcm, token: phone, app: String::new() };
    let change = Box::new(ContactsChange::SetDevice(device));
    let devices = |region: &Region| {
        region.read::<Contacts>(Key::Contacts(party)).unwrap_or_default().devices.len()
    };
    home.does(Command::ChangeContacts { party, change });
    other.merge(home.copies());
    assert_eq!(devices(&other), 1);
    let change = LoginsChange::LockOut;
    home.does(change_logins(Person::Party(party), change));
    other.merge(home.copies());
    assert_eq!((devices(&home), devices(&other)), (0, 0));
}

#[test]
fn a_later_sign_in_in_another_region_does_not_undo_a_lock_out() {
    let (mut home, mut other) = (Region::registered(0), Region::registered(60_000));
    let person = Person::Party(Party::Rider(ada()));
    let (code, secret) = (Digest::of("code"), Digest::of("stolen"));
    other.does(change_logins(person, LoginsChange::Invite { code, by: None }));
    home.does(change_logins(person, LoginsChange::LockOut));
    other.does(change_logins(person, LoginsChange::Redeem { code, secret }));
    home.merge(other.copies());
    other.merge(home.copies());
    for region in [home, other] {
        assert_eq!(region.read::<Logins>(Key::Logins(person)).unwrap().devices, []);
    }
}
