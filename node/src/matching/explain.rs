//! Explains how a booking got its driver: the attempts in its record, and the details of each
//! search, which the searching nodes store.

use crate::App;
use crate::http::openapi;
use crate::rides::views::{attempts, search_log};
use axum::extract::State;
use axum::http::StatusCode;
use forwarding::router::Served;
use futures_util::future::join_all;
use http_server::access;
use http_server::extractors::{Id, RequestContext};
use http_server::response::Reply;
use proto::code::Refusal;
use proto::record::Booking;
use proto::record::matching::explain::Explanation;
use proto::rpc::{Explain, GetBooking};
use proto::{BookingId, NodeId};
use std::collections::BTreeSet;

/// Timeout for the details from one node, in milliseconds. Without a reply, the node is listed
/// in `gone`.
const NODE_TIMEOUT_MS: u32 = 600;

access!(explain: GATEWAY | DISPATCHER | SUPPORT, Booking);
/// Explains why a booking got its driver.
///
/// For operators and gateways. The reply lists the drivers that each search considered, and why
/// they got the booking or not. Each node keeps the details of its searches for 24 hours, but
/// at most 64 MiB.
#[utoipa::path(
    get,
    path = "/v1/bookings/{id}/explain",
    tag = "bookings",
    params(("id" = BookingId, Path)),
    responses((status = 200, description = "The explanation", body = api::Explanation), openapi::Explain),
)]
pub(crate) async fn explain(
    State(app): State<App>,
    call: RequestContext,
    Id(booking): Id<BookingId>,
) -> Reply {
    let Served { result, by, hops } = app.router.send(GetBooking { booking }, call.context()).await;
    let result = match result {
        Ok(record) => build_explanation(&app, &call, record).await,
        Err(refusal) => Err(refusal),
    };
    call.respond(StatusCode::OK, Served { result, by, hops }, |_, view| Ok(view))
}

async fn build_explanation(
    app: &App,
    call: &RequestContext,
    booking: Booking,
) -> Result<api::Explanation, Refusal> {
    let mut nodes: BTreeSet<NodeId> = booking.attempts.iter().map(|it| it.node).collect();
    // The current leader may be searching before the record has an attempt of it.
    nodes.extend(app.router.partitions().and_then(|all| all.leader(booking.id.slot())));
    let requests = nodes.into_iter().map(|node| async move {
        let request = Explain { node, booking: booking.id };
        let context = call.context().within_ms(NODE_TIMEOUT_MS);
        (node, app.router.send(request, context).await.result)
    });
    let responses = join_all(requests).await;
    let gone = missing_details(&booking, &responses);
    let mut told: Vec<Explanation> =
        responses.into_iter().filter_map(|(_, response)| response.ok()).flatten().collect();
    told.sort_by_key(|explanation| explanation.term);
    Ok(api::Explanation {
        booking_id: booking.id,
        trace_id: format!("{:032x}", booking.id.to_raw()),
        dispatch_attempts: attempts(&booking),
        told: told.into_iter().map(|it| search_log(call.reader(), it)).collect::<Result<_, _>>()?,
        gone,
    })
}

/// Returns the leaders in the record's attempts whose details are missing, with the reason.
fn missing_details(
    booking: &Booking,
    responses: &[(NodeId, Result<Vec<Explanation>, Refusal>)],
) -> Vec<api::MissingLog> {
    let decided: BTreeSet<(u64, NodeId)> =
        booking.attempts.iter().map(|attempt| (attempt.term, attempt.node)).collect();
    let why = |(term, node): &(u64, NodeId)| {
        let response =
            responses.iter().find(|(queried, _)| queried == node).map(|(_, response)| response);
        match response {
            Some(Ok(told)) if told.iter().any(|explanation| explanation.term == *term) => None,
            Some(Ok(_)) => Some(
                "the node has no details: it crashed during the search, lost its disk, or deleted \
                 its older details (24 hours, 64 MiB)"
                    .to_owned(),
            ),
            Some(Err(refusal)) => Some(format!("the node did not respond: {refusal}")),
            None => Some("the node was not queried".to_owned()),
        }
    };
    let gone = |decided: (u64, NodeId)| {
        let why = why(&decided)?;
        Some(api::MissingLog { node: decided.1, term: decided.0, why })
    };
    decided.into_iter().filter_map(gone).collect()
}
