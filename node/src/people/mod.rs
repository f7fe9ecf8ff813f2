//! Riders and drivers: registration, details, verification, bans, ratings, notes and erasure.

mod avoided;
pub(crate) mod brought;
pub(crate) mod eligibility;
pub(crate) mod erasure;
mod notes;
pub(crate) mod parties;
mod passengers;
pub(crate) mod ratings;
pub(crate) mod validate;
pub(crate) mod vehicles;
pub(crate) mod views;

use crate::http::Routes;
use http_server::routes;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    routes![
        vehicles::vehicles,
        parties::register_rider,
        parties::rider,
        parties::change_rider,
        erasure::erase_rider,
        passengers::search_passenger,
        erasure::erase_passenger,
        parties::register_driver,
        parties::driver,
        parties::change_driver,
        erasure::erase_driver,
        parties::verify,
        parties::unverify,
        eligibility::can_book,
        eligibility::can_accept,
        eligibility::meta,
        eligibility::ban_rider,
        eligibility::unban_rider,
        eligibility::ban_driver,
        eligibility::unban_driver,
        parties::go_online,
        parties::go_offline,
        ratings::rate,
        avoided::avoid_driver,
        avoided::avoid_rider,
        notes::rider_notes,
        notes::add_rider_note,
        notes::driver_notes,
        notes::add_driver_note,
    ]
}
