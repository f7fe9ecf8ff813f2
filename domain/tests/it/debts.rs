//! What a debt prevents: the rider's own new bookings, but no ride that is already confirmed.

use crate::script::stored::apply_checked;
use crate::wallets::ada;
use domain::machine::{Machine, system};
use proptest::prelude::*;
use proto::record::command::{Command, Outcome};
use proto::record::payments::{Charge, Failure, Method, Signature};
use proto::record::rides::booking::{BookingDetails, BookingDraft, BookingOrigin, Schedule};
use proto::record::wallet::WalletChange;
use proto::record::{Ban, BanReason, Booking, BookingState, Initiator, Reason};
use proto::{Code, PaymentId, WallMs, codec};
use samples::{booking_id, dee, nth_offer, trip_id};

/// When the rides for later open.
const DUE_AT: WallMs = WallMs(3_600_000);

/// A hotel with an account, a card, and 3.00 in its wallet.
struct Hotel {
    machine: Machine,
    now: WallMs,
}

impl Hotel {
    fn new() -> Self {
        let mut hotel = Self { machine: Machine::default(), now: WallMs(1) };
        let mut record = samples::rider(ada(), "Hotel Aurora");
        record.profile.account = true;
        let [_, driver, online] = samples::register(ada(), dee());
        let card = Command::SetCard { rider: ada(), card: Some(samples::card()) };
        let (change, currency) = (WalletChange::Credit(300), samples::quote().tariff.currency);
        let fund = Command::FundWallet {
            rider: ada(),
            change,
            currency,
            key: 1,
            signature: Signature::default(),
        };
        for command in [samples::register_rider(record), driver, online, card, fund] {
            hotel.apply(command).unwrap();
        }
        hotel
    }

    fn apply(&mut self, command: Command) -> Outcome {
        let applied = apply_checked(&mut self.machine, self.now, &system(command));
        self.machine.check_invariants();
        codec::decode(&applied.outcome).unwrap()
    }

    fn state_after(&mut self, command: Command) -> Result<BookingState, Code> {
        Ok(Booking::try_from(self.apply(command)?).unwrap().state)
    }

    fn book_for_later(
        &mut self,
        n: u64,
        origin: BookingOrigin,
        method: Method,
    ) -> Result<(), Code> {
        let draft = Ok(for_later(origin, method));
        self.apply(Command::CreateBooking { booking: booking_id(n), rider: ada(), draft }).map(drop)
    }

    fn replace(&mut self, old: u64, new: u64, method: Method) -> Result<BookingState, Code> {
        let (booking, replacement) = (booking_id(old), booking_id(new));
        self.state_after(Command::ReplaceBooking {
            booking,
            replacement,
            draft: Ok(for_later(BookingOrigin::Desk, method)),
        })
    }

    fn open(&mut self, n: u64) -> Result<BookingState, Code> {
        self.now = DUE_AT;
        self.state_after(Command::OpenBooking { booking: booking_id(n), is_served: true })
    }

    /// Lets a guest ride for 6.42, which the hotel then owes.
    fn run_into(&mut self, debt: Debt) {
        let method = if debt == Debt::OverdrawnWallet { Method::Wallet } else { Method::Card };
        let book = samples::create_booking(booking_id(1), ada(), samples::terms_paid_by(method, 0));
        let result = Charge::Failed { attempt: 1, why: Failure::CardDeclined };
        let declined = Command::RecordCharge { payment: PaymentId::of(trip_id(1)), result };
        let ride = [book].into_iter().chain(samples::ride(&nth_offer(1), trip_id(1)));
        for command in ride.chain((debt == Debt::DeclinedCard).then_some(declined)) {
            self.apply(command).unwrap();
        }
        self.now = self.now.plus_ms(1);
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Debt {
    DeclinedCard,
    ChargeWithoutResult,
    OverdrawnWallet,
}

const DEBTS: [Debt; 3] = [Debt::DeclinedCard, Debt::ChargeWithoutResult, Debt::OverdrawnWallet];

fn for_later(origin: BookingOrigin, method: Method) -> Box<BookingDraft> {
    let mut terms = samples::terms_paid_by(method, 0);
    terms.schedule = Some(Schedule { pickup_at: DUE_AT.plus_ms(600_000), due_at: Some(DUE_AT) });
    samples::draft(BookingDetails { origin, ..samples::details() }, terms)
}

proptest! {
    #[test]
    fn no_payment_state_stops_a_confirmed_ride(
        debt in prop::sample::select(&DEBTS),
        method in prop::sample::select(&Method::ALL),
        origin in prop::sample::select(&[BookingOrigin::App, BookingOrigin::Desk, BookingOrigin::Sms]),
        removes_card: bool,
    ) {
        let mut hotel = Hotel::new();
        (2..=4).for_each(|n| hotel.book_for_later(n, origin, method).unwrap());
        hotel.run_into(debt);
        if removes_card {
            hotel.apply(Command::SetCard { rider: ada(), card: None }).unwrap();
        }
        prop_assert_eq!(hotel.replace(4, 5, method), Ok(BookingState::Scheduled));
        for n in [2, 3, 5] {
            prop_assert_eq!(hotel.open(n), Ok(BookingState::Open));
        }
        let (booking, replacement) = (booking_id(2), booking_id(6));
        hotel.apply(Command::ExpireBooking { booking, attempts: Vec::new() }).unwrap();
        let again = Command::SearchAgain { booking, replacement, attempts: Vec::new() };
        prop_assert_eq!(hotel.state_after(again), Ok(BookingState::Open));
    }
}

#[test]
fn only_the_desk_books_for_a_debtor_and_not_by_card() {
    for debt in DEBTS {
        let mut hotel = Hotel::new();
        hotel.run_into(debt);
        for (origin, method) in [
            (BookingOrigin::App, Method::Cash),
            (BookingOrigin::App, Method::Account),
            (BookingOrigin::Sms, Method::Cash),
            (BookingOrigin::Desk, Method::Card),
        ] {
            assert_eq!(hotel.book_for_later(2, origin, method), Err(Code::PaymentDue), "{debt:?}");
        }
        hotel.book_for_later(2, BookingOrigin::Desk, Method::Cash).unwrap();
        hotel.book_for_later(3, BookingOrigin::Desk, Method::Account).unwrap();
        assert_eq!(hotel.replace(2, 4, Method::Card), Err(Code::PaymentDue), "nor by an edit");
    }
}

#[test]
fn a_ban_cancels_a_ride_for_later_when_it_is_due() {
    let mut hotel = Hotel::new();
    hotel.book_for_later(2, BookingOrigin::App, Method::Cash).unwrap();
    let ban = Some(Ban { until: WallMs(u64::MAX), reason: BanReason::Strikes });
    hotel.apply(Command::BanRider { rider: ada(), ban }).unwrap();
    let reason = Some(Reason::Refused { code: Code::RiderBanned });
    assert_eq!(hotel.open(2), Ok(BookingState::Cancelled { by: Initiator::System, reason }));
}
