//! Riders and drivers: registration, details, verification, bans, ratings and erasure.

pub(crate) mod eligibility;
pub(crate) mod erasure;
pub(crate) mod parties;
pub(crate) mod ratings;
pub(crate) mod validate;
pub(crate) mod vehicles;
pub(crate) mod views;

use crate::http::Routes;
use crate::http::endpoint::routes;
use utoipa_axum::router::OpenApiRouter;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    let client = OpenApiRouter::new()
        .routes(routes!(vehicles::vehicles))
        .routes(routes!(parties::register_rider))
        .routes(routes!(parties::rider, parties::change_rider, erasure::erase_rider))
        .routes(routes!(parties::register_driver))
        .routes(routes!(parties::driver, parties::change_driver, erasure::erase_driver))
        .routes(routes!(parties::verify, parties::unverify))
        .routes(routes!(eligibility::can_book))
        .routes(routes!(eligibility::can_accept))
        .routes(routes!(eligibility::meta))
        .routes(routes!(eligibility::ban_rider, eligibility::unban_rider))
        .routes(routes!(eligibility::ban_driver, eligibility::unban_driver))
        .routes(routes!(parties::go_online))
        .routes(routes!(parties::go_offline))
        .routes(routes!(ratings::rate));
    Routes { client, ..Routes::default() }
}
