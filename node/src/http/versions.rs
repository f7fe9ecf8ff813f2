//! The [versions](domain::versions) of records in requests and responses.

use crate::App;
use http_server::extractors::{JsonBody, RequestContext};
use http_server::problem::Problem;
use proto::machine::Level;
use proto::record::command::Idempotency;

/// Returns a version as responses show it.
pub(crate) fn text(version: u64) -> String {
    format!("{version:016x}")
}

/// Returns the idempotency key of an edit, with the version that it has seen.
pub(crate) fn of_edit<T>(
    app: &App,
    call: &RequestContext,
    sent: &JsonBody<T>,
) -> Result<Option<Idempotency>, Problem> {
    // Nobody may be kept from editing until an upgrade has finished.
    let can_check = app.cluster_info.require_level(Level::FOURTH).is_ok();
    let version = call.seen_version()?.filter(|_| can_check);
    Ok(call.idempotency(sent).map(|idempotency| Idempotency { version, ..idempotency }))
}
