//! The rules of earlier releases, which stay for the replay of their logs.
//!
//! A stopped node holds a snapshot and the log after it, and each replica has its snapshot at
//! another index. If new rules were applied to those entries, old bills would change, and
//! differently on each replica. So each entry is applied with the [`Rules`] of the feature level
//! that it is stamped with. Only this folder names a level, and it has all code that only old
//! entries reach.
//!
//! To change what a command does, add a switch here, and keep the old behaviour for when it is off.
//! `tests/replay` has frozen logs that show whether you did.

pub(crate) mod bills;
pub(crate) mod refusals;
pub(crate) mod region_change;

use proto::machine::Level;
use proto::record::people::notes::Note;

/// The behaviours that differ between feature levels. Each switch is on in today's rules, and its
/// comment ends with what happens without it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Rules {
    /// A refusal names its cause, such as `INVALID_TIP`, instead of `BAD_REQUEST`.
    pub(crate) has_specific_refusals: bool,
    /// A payer may object to a failed bill, instead of getting `BILL_DECIDED`.
    pub(crate) takes_objections_to_debts: bool,
    /// A call for later that opens late is left to its search, instead of expiring at once.
    pub(crate) opens_overdue_calls: bool,
    /// A phone number from another region counts as a change, instead of as the rider's first.
    pub(crate) notes_merged_phones: bool,

    /// A payer is told that their objection was rejected, instead of only being charged.
    pub(crate) reports_rejected_objections: bool,
    /// A trip notes whether its car has stood at the pickup or stalled, instead of having no notes.
    pub(crate) notes_pickups: bool,
    /// A rider's record keeps their cancelled trips for an emergency, instead of forgetting them.
    pub(crate) remembers_lost_cars: bool,
    /// A rider who may be in a lost car cancels its replacement for free, instead of for a fee.
    pub(crate) waives_fee_after_lost_car: bool,
    /// A late step of a cancelled trip marks its ride for the office, instead of only failing.
    pub(crate) notes_unbilled_rides: bool,
    /// Waiting at a guessed pin counts only as far as positions prove it, instead of in full.
    pub(crate) caps_unproven_wait: bool,
    /// Cash that a driver reports as unpaid is checked like a card bill, instead of owed at once.
    pub(crate) checks_unpaid_cash: bool,

    /// A ride that changes its region keeps its waived fee and its call taker, instead of losing
    /// them.
    pub(crate) keeps_ride_whole_across_regions: bool,
    /// A person's logins note that a device has signed out, instead of only forgetting it.
    pub(crate) notes_sign_outs: bool,
    /// A passenger has a secret that seals their archived rides, instead of only their booker.
    pub(crate) seals_passengers: bool,
    /// All notes about a person stay, instead of the last 100.
    pub(crate) keeps_all_notes: bool,
    /// The reason of a further objection is added to the earlier ones, instead of replacing them.
    pub(crate) keeps_all_objections: bool,
    /// A row of the daybook has the car and the call taker, instead of only the rider's records.
    pub(crate) stores_licensing_in_rows: bool,
    /// A payment knows its tax and commission, so that corrections change them, instead of
    /// leaving them as billed.
    pub(crate) breaks_down_payments: bool,
    /// The words of an objection are erased with their payer, instead of only if they had a card.
    pub(crate) seals_objections: bool,
    /// A fee includes tax, instead of going to the driver as a whole.
    pub(crate) taxes_fees: bool,
    /// The fee of a cash ride waits for the office if its rider has no card, instead of failing.
    pub(crate) keeps_cancelled_rides_in_cash: bool,
    /// The daybook has late cash, adjustments and drivers' cancellations, instead of no trace.
    pub(crate) lists_all_money: bool,
    /// A bill waits for the region of its wallet and for the one where its trip began, instead of
    /// being collected here in any case.
    pub(crate) shares_bills_across_regions: bool,
    /// A ride for later moves its rider to the end of the change feed, and its adopted copy yields
    /// to a phone's trip, instead of staying here.
    pub(crate) copies_rides_for_later: bool,
    /// A driver keeps their former licence numbers, instead of only today's.
    pub(crate) keeps_former_licences: bool,
    /// The road replaces gaps, wrong stretches and the way before a late Start, instead of a
    /// straight line, the wrong positions and nothing.
    pub(crate) fills_in_by_road: bool,
    /// A ride gets a bill although its trip is cancelled, instead of only a mark for the desk.
    pub(crate) bills_late_rides: bool,
    /// A notice period begins when the payer is told, instead of at the end of the ride.
    pub(crate) waits_until_told: bool,
    /// Only rides under way count against the limit for a ride for now, instead of all bookings.
    pub(crate) keeps_room_for_rides_now: bool,
    /// Duty, adjustments and ratings have events, instead of none.
    pub(crate) reports_drivers_work: bool,
}

impl Rules {
    /// Returns the rules for the log entries of a feature level.
    pub(crate) fn at(level: Level) -> Self {
        Self {
            has_specific_refusals: level >= Level::SECOND,
            takes_objections_to_debts: level >= Level::SECOND,
            opens_overdue_calls: level >= Level::SECOND,
            notes_merged_phones: level >= Level::SECOND,

            reports_rejected_objections: level >= Level::THIRD,
            notes_pickups: level >= Level::THIRD,
            remembers_lost_cars: level >= Level::THIRD,
            waives_fee_after_lost_car: level >= Level::THIRD,
            notes_unbilled_rides: level >= Level::THIRD,
            caps_unproven_wait: level >= Level::THIRD,
            checks_unpaid_cash: level >= Level::THIRD,

            keeps_ride_whole_across_regions: level >= Level::FOURTH,
            notes_sign_outs: level >= Level::FOURTH,
            seals_passengers: level >= Level::FOURTH,
            keeps_all_notes: level >= Level::FOURTH,
            keeps_all_objections: level >= Level::FOURTH,
            stores_licensing_in_rows: level >= Level::FOURTH,
            breaks_down_payments: level >= Level::FOURTH,
            seals_objections: level >= Level::FOURTH,
            taxes_fees: level >= Level::FOURTH,
            keeps_cancelled_rides_in_cash: level >= Level::FOURTH,
            lists_all_money: level >= Level::FOURTH,
            shares_bills_across_regions: level >= Level::FOURTH,
            copies_rides_for_later: level >= Level::FOURTH,
            keeps_former_licences: level >= Level::FOURTH,
            fills_in_by_road: level >= Level::FOURTH,
            bills_late_rides: level >= Level::FOURTH,
            waits_until_told: level >= Level::FOURTH,
            keeps_room_for_rides_now: level >= Level::FOURTH,
            reports_drivers_work: level >= Level::FOURTH,
        }
    }
}

/// What happens to a person's notes without [`Rules::keeps_all_notes`].
pub(crate) fn drop_oldest_notes(notes: &mut Vec<Note>) {
    notes.drain(..notes.len().saturating_sub(100));
}
