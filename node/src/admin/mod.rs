//! What operators see and do: health, the cluster, backups, lists, the search, the live map and the
//! console.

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
use http_server::routes;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    routes![
        lists::bookings,
        lists::trips,
        lists::drivers,
        lists::riders,
        lists::holds,
        lists::payments,
        search::search,
        operations::cluster,
        operations::lookup,
        operations::partitions,
        live_stream::live,
        backups::begin_backup,
        backups::backup_object,
        backups::record_backup,
        operations::drain,
        operations::activate,
        operations::remove_node,
        operations::acknowledge_loss,
        operations::adopt_archive,
        operations::healthz,
        operations::readyz,
        operations::metrics,
    ]
}
