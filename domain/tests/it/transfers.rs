//! A booking without a driver follows its city between two regions, over a link that repeats,
//! delays and loses messages.

use crate::script::stored::apply_checked;
use domain::machine::{Machine, system};
use domain::rides::booking::transfer;
use proptest::prelude::*;
use proto::machine::{Level, StateMachine};
use proto::record::command::{Command, Entity, Outcome};
use proto::record::payments::{Method, PaymentTerms};
use proto::record::phone_backup::RideCopy;
use proto::record::rides::booking::{Schedule, Terms};
use proto::record::{Booking, BookingState, Initiator, Key, Rider};
use proto::{Code, RegionId, WallMs, codec};
use samples::{ada, booking_id, create_booking, register_rider};

/// The booking is due at this time, ten minutes before its pickup. All commands come then.
const NOW: WallMs = WallMs(3_000_000);

struct Region(Machine);

impl Region {
    fn new() -> Self {
        let mut region = Self(Machine::default());
        region.apply(register_rider(samples::rider(ada(), "ada"))).unwrap();
        region
    }

    fn with_booking(terms: Terms) -> Self {
        let mut region = Self::new();
        let schedule = Schedule { pickup_at: NOW.plus_ms(600_000), due_at: Some(NOW) };
        let command =
            create_booking(booking_id(1), ada(), Terms { schedule: Some(schedule), ..terms });
        region.0.apply(WallMs(0), Level::KNOWN, &system(command));
        region
    }

    /// The booking is for now, and has been searching for fifty minutes.
    fn with_waiting_booking() -> Self {
        let mut region = Self::new();
        let command = create_booking(booking_id(1), ada(), samples::terms());
        region.0.apply(WallMs(0), Level::KNOWN, &system(command));
        region
    }

    fn apply(&mut self, command: Command) -> Outcome {
        let applied = apply_checked(&mut self.0, NOW, &system(command));
        self.0.check_invariants();
        codec::decode(&applied.outcome).unwrap()
    }

    fn booking(&self) -> Option<Booking> {
        self.0.read(&Key::Booking(booking_id(1)).to_bytes()).map(|it| codec::decode(&it).unwrap())
    }

    /// Returns the booking if it is this region's to serve or to cancel.
    fn owned(&self) -> Option<Booking> {
        self.booking().filter(|it| transfer::leaving_to(it).or(transfer::left_to(it)).is_none())
    }

    /// Returns what the region sends to the other one, if anything.
    fn begin(&mut self, to: u16) -> Option<Booking> {
        let to = RegionId::new(to).unwrap();
        let _unknown = self.apply(Command::BeginTransfer { booking: booking_id(1), to, epoch: 0 });
        self.booking().filter(|it| transfer::leaving_to(it).is_some()).map(transfer::export)
    }

    fn adopt(&mut self, booking: &Booking) {
        self.apply(Command::AdoptBooking { booking: Box::new(booking.clone()) }).unwrap();
    }

    fn end(&mut self, sent: &Booking, is_delivered: bool) {
        let version = transfer::version(sent);
        self.apply(Command::EndTransfer { booking: sent.id, version, is_delivered }).unwrap();
    }

    fn open(&mut self) {
        let _unknown = self.apply(Command::OpenBooking { booking: booking_id(1), is_served: true });
    }

    fn cancel(&mut self) -> Outcome {
        self.apply(samples::cancel_booking(booking_id(1), Initiator::Rider, ""))
    }
}

proptest! {
    #[test]
    fn exactly_one_region_has_a_booking_whatever_happens_to_the_messages(
        steps in prop::collection::vec((0..9_u8, 0..2_usize, any::<prop::sample::Index>()), 0..40),
        is_for_later: bool,
    ) {
        let first = if is_for_later { Region::with_booking(samples::terms()) } else { Region::with_waiting_booking() };
        let mut regions = [first, Region::new()];
        // What each region has sent, and for which of those a response is on its way.
        let (mut sent, mut acked) = ([vec![], vec![]], [vec![], vec![]]);
        let mut is_cancelled = false;
        for (step, own, pick) in steps {
            match step {
                0 | 1 => sent[own].extend(regions[own].begin(if own == 0 { 2 } else { 1 })),
                2..=4 if !sent[own].is_empty() => {
                    let booking: &Booking = pick.get(&sent[own]);
                    regions[1 - own].adopt(booking);
                    acked[own].push(booking.clone());
                }
                5 | 6 if !acked[own].is_empty() => regions[own].end(pick.get(&acked[own]), true),
                7 => regions[own].open(),
                8 => is_cancelled |= regions[own].cancel().is_ok() && regions[own].owned().is_some(),
                _ => {}
            }
            prop_assert!(regions.iter().filter_map(Region::owned).count() <= 1);
        }
        for own in [0, 1] {
            if let Some(booking) = regions[own].booking().filter(|it| transfer::leaving_to(it).is_some()) {
                regions[1 - own].adopt(&booking);
                regions[own].end(&booking, true);
            }
        }
        let owned: Vec<Booking> = regions.iter().filter_map(Region::owned).collect();
        prop_assert_eq!(owned.len(), 1);
        prop_assert_eq!(owned[0].state.is_over(), is_cancelled);
    }
}

#[test]
fn a_booking_that_is_leaving_neither_opens_nor_changes_until_its_transfer_is_given_up() {
    let mut one = Region::with_booking(samples::terms());
    one.open();
    let sent = one.begin(2).unwrap();
    let rider: Rider = codec::decode(&one.0.read(&Key::Rider(ada()).to_bytes()).unwrap()).unwrap();
    assert_eq!((rider.active, rider.scheduled), (None, vec![sent.id]), "its search has stopped");
    one.open();
    assert_eq!(one.cancel(), Err(Code::Retry));
    assert_eq!(one.booking().unwrap().state, BookingState::Scheduled);
    assert_eq!(one.apply(Command::RevokeLinks { booking: sent.id }), Err(Code::Retry));
    one.end(&sent, false);
    assert!(one.cancel().is_ok() && one.owned().is_some());
}

#[test]
fn a_waiting_booking_resumes_its_search_with_its_age_wherever_it_ends_up() {
    for is_delivered in [true, false] {
        let (mut one, mut two) = (Region::with_waiting_booking(), Region::new());
        let before = one.booking().unwrap();
        let sent = one.begin(2).unwrap();
        assert!(one.apply(samples::start_offer(&samples::nth_offer(1))).is_err());
        if is_delivered {
            two.adopt(&sent);
        }
        one.end(&sent, is_delivered);
        let owner = if is_delivered { &mut two } else { &mut one };
        owner.open();
        let after = owner.owned().unwrap();
        assert_eq!((after.state, after.opened_at), (BookingState::Open, before.opened_at));
        let rider: Rider =
            codec::decode(&owner.0.read(&Key::Rider(ada()).to_bytes()).unwrap()).unwrap();
        assert_eq!((rider.active, after.schedule), (Some(sent.id), None));
    }
}

#[test]
fn a_wallet_ride_stays_one_where_the_wallet_is_empty() {
    let payment = PaymentTerms { method: Method::Wallet, grace_ms: 0, reserve_minor: 0 };
    let sent = Region::with_booking(Terms { payment, ..samples::terms() }).begin(2).unwrap();
    let mut two = Region::new();
    two.adopt(&Booking { reserve_minor: 1_000, ..sent });
    two.open();
    let booking = two.booking().unwrap();
    assert_eq!((booking.state, booking.method), (BookingState::Open, Method::Wallet));
}

#[test]
fn a_ride_that_began_in_the_new_region_goes_on_in_the_old_one_when_the_new_one_is_lost() {
    for is_acknowledged in [true, false] {
        let (mut one, mut two) = (Region::with_booking(samples::terms()), Region::new());
        let sent = one.begin(2).unwrap();
        two.adopt(&sent);
        if is_acknowledged {
            one.end(&sent, true);
        }
        two.open();
        let offer = samples::nth_offer(1);
        two.apply(samples::start_offer(&offer)).unwrap();
        let assigned = two.apply(samples::assign(&offer, samples::trip_id(NOW.0)));
        let Ok(Entity::Trip(trip)) = assigned else { panic!("{assigned:?}") };
        let (rider, booking) = (samples::rider(ada(), "ada"), two.booking().unwrap());
        let copy = Box::new(RideCopy { rider, booking, trip: *trip });
        one.apply(Command::Restore { copy, region: RegionId::FIRST }).unwrap();
        assert!(matches!(one.owned().unwrap().state, BookingState::Assigned { .. }));
    }
}
