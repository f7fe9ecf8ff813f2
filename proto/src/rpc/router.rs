//! How any part of a node sends a request. The crate `forwarding` implements it.

use super::{Request, Rpc};
use crate::Scope;
use crate::code::Refusal;
use crate::envelope::{Subject, decode_response};
use crate::record::command::Entity;
use crate::record::{Booking, Trip};
use std::any::Any;
use std::collections::BTreeMap;
use std::pin::Pin;

type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Who a request is for, its trace, and its deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Context {
    /// One id for all requests that one client request causes.
    pub trace: u128,
    /// Who the request is for.
    pub subject: Subject,
    /// How long the caller waits, in milliseconds.
    pub deadline_ms: u32,
    /// The records that the request may be about. The router of the caller's node enforces it.
    pub scope: Scope,
}

impl Context {
    /// Returns the same context with another deadline.
    pub const fn within_ms(self, deadline_ms: u32) -> Self {
        Self { deadline_ms, ..self }
    }

    /// Returns the same context for any record. The caller has checked in another way that the
    /// request is within the scope.
    pub const fn unscoped(self) -> Self {
        Self { scope: Scope::All, ..self }
    }
}

/// Sends a request to its owner and returns the response. The request is served here, forwarded or
/// refused.
pub trait Router: Send + Sync + 'static {
    /// Returns the encoded response to a request.
    fn send(&self, request: Request, context: Context) -> BoxFuture<'_, Result<Vec<u8>, Refusal>>;
}

impl dyn Router {
    /// Returns the typed response to a request.
    pub async fn request<A: Rpc>(
        &self,
        request: A,
        context: Context,
    ) -> Result<A::Response, Refusal> {
        let bytes = self.send(request.wrap(), context).await?;
        decode_response(&bytes)
    }
}

/// The attribute of a span that has the id of its booking.
pub const BOOKING_TAG: &str = "hansom.booking_id";
/// The attribute of a span that has the id of its trip.
pub const TRIP_TAG: &str = "hansom.trip_id";

/// Returns the ids of the ride in a response, as attributes of spans. Empty unless the response is
/// a booking or a trip.
pub fn ride_tags(response: &dyn Any) -> BTreeMap<&'static str, String> {
    let record: &dyn Any = match response.downcast_ref() {
        Some(Entity::Booking(booking)) => &**booking,
        Some(Entity::Trip(trip)) => &**trip,
        Some(_) | None => response,
    };
    let of_booking = record.downcast_ref::<Booking>().map(|it| (it.id, it.trip));
    let of_trip = record.downcast_ref::<Trip>().map(|it| (it.booking, Some(it.id)));
    let Some((booking, trip)) = of_booking.or(of_trip) else { return BTreeMap::new() };
    let trip = trip.map(|trip| (TRIP_TAG, trip.to_string()));
    [(BOOKING_TAG, booking.to_string())].into_iter().chain(trip).collect()
}
