//! What operators see and do: health, the cluster, backups, lists, the search, the live map and the console.

pub(crate) mod backups;
pub mod cluster;
pub(crate) mod console;
pub(crate) mod lists;
pub(crate) mod live;
pub(crate) mod live_stream;
pub(crate) mod operations;
pub(crate) mod search;
pub(crate) mod views;

use crate::http::Routes;
use crate::http::endpoint::routes;
use utoipa_axum::router::OpenApiRouter;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    let client = OpenApiRouter::new()
        .routes(routes!(lists::bookings))
        .routes(routes!(lists::trips))
        .routes(routes!(lists::drivers))
        .routes(routes!(lists::holds))
        .routes(routes!(lists::payments))
        .routes(routes!(search::search));
    let admin = OpenApiRouter::new()
        .routes(routes!(operations::cluster))
        .routes(routes!(operations::lookup))
        .routes(routes!(operations::partitions))
        .routes(routes!(live_stream::live))
        .routes(routes!(backups::begin_backup))
        .routes(routes!(backups::backup_object))
        .routes(routes!(backups::record_backup))
        .routes(routes!(operations::drain))
        .routes(routes!(operations::activate))
        .routes(routes!(operations::remove_node))
        .routes(routes!(operations::acknowledge_loss));
    let public = OpenApiRouter::new()
        .routes(routes!(operations::healthz))
        .routes(routes!(operations::readyz))
        .routes(routes!(operations::metrics));
    Routes { client, admin, public, ..Routes::default() }
}
