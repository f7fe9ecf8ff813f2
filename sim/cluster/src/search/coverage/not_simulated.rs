//! Lists the commands that an ordinary simulation does not exercise, each with a test that covers
//! it instead. `cargo sim --require-coverage` requires every other command to occur in the
//! simulation.

struct CoveringTest {
    commands: &'static [&'static str],
    #[cfg_attr(not(test), expect(dead_code, reason = "for readers, and a test checks it"))]
    file: &'static str,
    name: &'static str,
}

const TESTS: &[CoveringTest] = &[
    CoveringTest {
        commands: &["Padding"],
        file: "actors/src/tests/rides.rs",
        name: "an_overloaded_node_refuses_the_padding_of_a_drill_and_serves_a_ride",
    },
    CoveringTest {
        commands: &["ChangeBooking"],
        file: "node/tests/it/bills.rs",
        name: "the_office_settles_a_raised_price_and_all_that_follows_uses_its_amount",
    },
    CoveringTest {
        commands: &["OpenBalance"],
        file: "node/tests/it/imports.rs",
        name: "a_repeated_import_doubles_no_person_and_no_balance_and_sends_no_sms",
    },
    CoveringTest {
        commands: &["ChangeDriver"],
        file: "node/tests/it/cities.rs",
        name: "a_search_by_vehicle_type_finds_the_drivers_of_each_city",
    },
    CoveringTest {
        commands: &["ReplaceBooking"],
        file: "node/tests/it/diary.rs",
        name: "a_series_a_move_and_the_end_of_the_series_send_one_sms_each",
    },
    CoveringTest {
        commands: &["BanRider"],
        file: "node/tests/it/logins.rs",
        name: "a_ban_acts_on_a_token_that_is_still_valid",
    },
    CoveringTest {
        commands: &["ChangeLogins"],
        file: "node/tests/it/logins.rs",
        name: "of_many_devices_that_race_for_an_invitation_one_signs_in",
    },
    CoveringTest {
        commands: &["AdjustBalance"],
        file: "node/tests/it/payments.rs",
        name: "a_ride_is_charged_once_although_the_response_is_lost",
    },
    CoveringTest {
        commands: &["RecordCash"],
        file: "node/tests/it/payments.rs",
        name: "cash_that_a_rider_brings_to_the_office_pays_the_debt_and_the_driver",
    },
    CoveringTest {
        commands: &["RaiseBill"],
        file: "node/tests/it/bills/corrections.rs",
        name: "a_raise_is_charged_only_when_its_payer_accepts_it",
    },
    CoveringTest {
        commands: &["SetBreakdown"],
        file: "domain/tests/it/books/corrections.rs",
        name: "an_unpaid_bill_of_level_3_is_settled_with_its_tax",
    },
    CoveringTest {
        commands: &["DecideSharedBill", "DebitWallet", "RecordDebit", "StoreDormantRides"],
        file: "tests/processes/regions/bills.rs",
        name: "a_lost_region_pays_its_wallet_rides_once_and_leaves_its_rides_for_later",
    },
    CoveringTest {
        commands: &["ErasePassenger"],
        file: "node/tests/it/passengers.rs",
        name: "a_passenger_is_found_and_erased_by_their_number_and_the_booker_keeps_the_ride",
    },
    CoveringTest {
        commands: &["Restore"],
        file: "node/tests/it/phone_backup.rs",
        name: "another_region_restores_a_trip_only_from_its_drivers_unmodified_backup",
    },
    CoveringTest {
        commands: &["SearchAgain"],
        file: "node/tests/it/prices.rs",
        name: "a_callers_booking_outlasts_a_riders_and_can_ask_a_driver_again",
    },
    CoveringTest {
        commands: &["EndPromise"],
        file: "node/tests/it/promises.rs",
        name: "the_promises_of_a_driver_end_with_their_verification_and_the_desk_is_told",
    },
    CoveringTest {
        commands: &["RevokeLinks"],
        file: "node/tests/it/tracking.rs",
        name: "the_streams_of_a_link_have_no_ids_spare_the_riders_stream_and_end_with_the_link",
    },
    CoveringTest {
        commands: &["LearnTravelTimes", "ForgetTravelTimes"],
        file: "node/tests/it/travel_times.rs",
        name: "all_nodes_learn_that_rides_take_three_times_as_long_and_know_it_after_a_restart",
    },
    CoveringTest {
        commands: &["Erase"],
        file: "node/tests/it/years.rs",
        name: "three_days_after_an_erasure_no_row_has_the_person_and_the_others_keep_their_rides",
    },
    CoveringTest {
        commands: &["SetSmsFailed"],
        file: "tests/processes/notifications.rs",
        name: "only_what_a_service_has_accepted_counts_as_reaching_a_person",
    },
    CoveringTest {
        commands: &["ChangeContacts"],
        file: "tests/processes/notifications.rs",
        name: "people_without_a_connection_follow_the_ride_and_a_dead_service_delays_none",
    },
    CoveringTest {
        commands: &["AddNote"],
        file: "node/tests/it/records.rs",
        name: "notes_are_for_staff_only_bounded_and_erased_with_their_person",
    },
    CoveringTest {
        commands: &["SetKyc"],
        file: "tests/processes/offers.rs",
        name: "a_driver_whose_verification_ends_on_duty_goes_offline",
    },
    CoveringTest {
        commands: &["WriteOff"],
        file: "tests/processes/payments.rs",
        name: "a_payment_of_a_service_that_has_left_the_settings_ends_once_that_is_closed",
    },
    CoveringTest {
        commands: &["CorrectRefunds"],
        file: "tests/processes/payments.rs",
        name: "a_refund_that_fails_later_and_a_dispute_reach_the_payment_and_the_accounts",
    },
    CoveringTest {
        commands: &["Readmit"],
        file: "tests/processes/phone_backup.rs",
        name: "a_ride_goes_on_after_all_nodes_have_lost_their_disks",
    },
    CoveringTest {
        commands: &["Penalise"],
        file: "tests/processes/ratings.rs",
        name: "who_cancels_or_refuses_too_often_is_banned_unless_an_operator_prevents_it",
    },
    CoveringTest {
        commands: &["Settle"],
        file: "tests/processes/regions.rs",
        name: "riders_are_free_after_a_city_has_moved_back_although_their_drivers_do_not_return",
    },
    CoveringTest {
        commands: &["BanDriver", "ChangeRider", "MergePerson"],
        file: "tests/processes/regions/copies.rs",
        name: "a_region_serves_the_people_and_prices_of_another_and_both_keep_changes_of_a_cut_link",
    },
    CoveringTest {
        commands: &["SetCopyCursor"],
        file: "tests/processes/regions/copies.rs",
        name: "an_empty_region_gets_all_people_once_the_file_allows_it",
    },
    CoveringTest {
        commands: &["BeginTransfer", "AdoptBooking", "EndTransfer"],
        file: "tests/processes/regions/moves.rs",
        name: "a_ride_for_later_follows_its_city_there_and_back_and_its_wallet_stays",
    },
    CoveringTest {
        commands: &["RemoveCursor"],
        file: "tests/processes/sinks.rs",
        name: "a_sink_without_room_is_named_in_the_log_until_a_former_one_is_forgotten",
    },
    CoveringTest {
        commands: &["AskRider"],
        file: "tests/processes/sos.rs",
        name: "support_learns_of_a_rider_who_does_not_answer_whether_they_are_safe",
    },
];

/// Returns the name of the test that covers a command. `None` if the simulation itself must cover
/// the command.
pub(super) fn covering_test(command: &str) -> Option<&'static str> {
    TESTS.iter().find(|test| test.commands.contains(&command)).map(|test| test.name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::command::Command;
    use std::path::Path;

    #[test]
    fn each_listed_command_and_test_exists() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        for CoveringTest { commands, file, name } in TESTS {
            assert!(commands.iter().all(|it| Command::NAMES.contains(it)), "{commands:?}");
            let source = std::fs::read_to_string(root.join(file)).expect(file);
            assert!(source.contains(&format!("fn {name}(")), "{file} has no test {name}");
        }
    }
}
