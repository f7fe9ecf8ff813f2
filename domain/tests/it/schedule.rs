//! Bookings for later, in the replicated machine.

use domain::machine::{Machine, system};
use proto::machine::{Level, StateMachine};
use proto::record::command::Command;
use proto::record::events::event::{Event, EventKind};
use proto::record::rides::booking::BookingOrigin;
use proto::record::rides::booking::{SCHEDULED_MAX, Schedule, Terms};
use proto::record::{Initiator, Key};
use proto::{RiderId, WallMs, codec};
use samples::tiers::count_for_tier;
use samples::{ada, booking_id, create_booking, register_rider};

const MINUTE_MS: u64 = 60_000;

/// Applies a command at a minute. Returns its events.
fn apply(machine: &mut Machine, minute: u64, command: Command) -> Vec<EventKind> {
    let applied = machine.apply(WallMs(minute * MINUTE_MS), Level::KNOWN, &system(command));
    applied.events.iter().map(|event| codec::decode::<Event>(event).unwrap().what).collect()
}

/// Returns the terms of a booking that opens ten minutes before this one.
fn at(minute: u64) -> Terms {
    let schedule = Schedule {
        pickup_at: WallMs(minute * MINUTE_MS),
        due_at: Some(WallMs((minute - 10) * MINUTE_MS)),
    };
    Terms { schedule: Some(schedule), ..samples::terms() }
}

#[test]
fn a_booking_opens_once_however_many_leaders_propose_it() {
    let machine = &mut Machine::default();
    apply(machine, 0, register_rider(samples::rider(ada(), "ada")));
    for (n, terms) in [(1, at(60)), (2, at(120)), (3, at(180)), (4, samples::terms())] {
        assert_eq!(
            apply(machine, 0, create_booking(booking_id(n), ada(), terms)),
            [EventKind::BookingCreated]
        );
    }
    let open = |n, is_served| Command::OpenBooking { booking: booking_id(n), is_served };
    let cancel = samples::cancel_booking(booking_id(4), Initiator::System, "");
    for (minute, command, events) in [
        (49, open(1, true), vec![]),
        // The rider is on another ride.
        (50, open(1, true), vec![]),
        (51, cancel, vec![EventKind::BookingCancelled { by: Initiator::System }]),
        (52, open(1, true), vec![EventKind::BookingOpened]),
        (53, open(1, true), vec![]),
        (60, open(1, true), vec![EventKind::BookingOverdue]),
        (61, open(1, true), vec![]),
        // The city has moved, and the booking cannot follow.
        (110, open(2, false), vec![]),
        (125, open(2, false), vec![EventKind::BookingExpired]),
        (186, open(3, true), vec![EventKind::BookingExpired]),
    ] {
        assert_eq!(apply(machine, minute, command), events, "minute {minute}");
        machine.check_invariants();
    }
}

#[test]
fn in_any_order_only_a_dispatcher_adds_a_ride_to_those_under_way() {
    // Each digit in base 5 is a step: a booking by app, by SMS or by a dispatcher, or the
    // cancellation of the oldest or the newest.
    for steps in 0..5_u64.pow(5) {
        let machine = &mut Machine::default();
        apply(machine, 0, register_rider(samples::rider(ada(), "ada")));
        let mut open = std::collections::VecDeque::new();
        for n in 0..5 {
            let step = steps / 5_u64.pow(n) % 5;
            if step < 3 {
                let (booking, mut details) = (booking_id(n.into()), samples::details());
                details.origin = [BookingOrigin::App, BookingOrigin::Sms, BookingOrigin::Desk]
                    [usize::try_from(step).unwrap()];
                let draft = Ok(samples::draft(details, samples::terms()));
                let create = Command::CreateBooking { booking, rider: ada(), draft };
                let is_booked = !apply(machine, 0, create).is_empty();
                assert_eq!(is_booked, step == 2 || open.is_empty(), "step {n} of {steps}");
                open.extend(is_booked.then_some(booking));
            } else if let Some(booking) = if step == 3 { open.pop_front() } else { open.pop_back() }
            {
                apply(machine, 0, samples::cancel_booking(booking, Initiator::System, ""));
            }
            machine.check_invariants();
        }
    }
}

#[test]
fn many_bookings_for_later_add_as_much_to_a_scan_as_a_thousand() {
    let machine = &mut Machine::default();
    let mut scans = Vec::new();
    let many: u64 = count_for_tier(10_000, 100_000);
    for n in 0..many {
        let name = format!("rider {}", n / SCHEDULED_MAX as u64);
        let rider = RiderId::of_name(&name);
        if n.is_multiple_of(SCHEDULED_MAX as u64) {
            apply(machine, 0, register_rider(samples::rider(rider, &name)));
        }
        assert_eq!(apply(machine, 0, create_booking(booking_id(n), rider, at(60 + n))).len(), 1);
        if [1_000, many].contains(&(n + 1)) {
            scans.push(machine.open_work());
        }
    }
    assert_eq!(scans[0], scans[1]);
    assert!(
        scans[0].iter().all(|key| matches!(Key::from_bytes(key), Ok(Key::Due(..)))),
        "none gets an actor"
    );
}
