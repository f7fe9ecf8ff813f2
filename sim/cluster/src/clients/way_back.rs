//! Lets rides go back to a lost region that has returned.
//!
//! If that region returns before a phone has brought its trip to the next one, it keeps the trip,
//! and the next region refers the phone to it with `WRONG_REGION`. Our pages follow that response.
//! Simulated clients know only one region at a time, so their network follows it for them.

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use proto::{BookingId, TripId};
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::SocketAddr;

/// Which requests go to the lost region.
#[derive(Debug, Default)]
pub struct WayBack {
    /// The nodes of the lost region, once it has returned.
    pub nodes: Vec<SocketAddr>,
    /// The trips whose phone was sent back.
    pub trips: BTreeSet<TripId>,
    /// The bookings of these trips.
    pub bookings: BTreeSet<BookingId>,
    redirects: usize,
}

impl WayBack {
    /// Returns the request for the lost region, if the response of the next one refers to it.
    pub(super) fn redirect(
        &mut self,
        mut request: Request<Bytes>,
        response: &Response<Bytes>,
    ) -> Option<Request<Bytes>> {
        let asked = request.uri().authority()?.as_str().parse().ok()?;
        let is_referred = response.status() == StatusCode::MISDIRECTED_REQUEST;
        if !is_referred || self.nodes.is_empty() || self.nodes.contains(&asked) {
            return None;
        }
        let path = request.uri().path();
        if path.ends_with("/backup") {
            // The refusal names the trip that the lost region still serves.
            let refusal = str::from_utf8(response.body()).ok()?;
            self.trips.insert(refusal.split([' ', ';']).find_map(|word| word.parse().ok())?);
        } else if !path.split('/').any(|part| self.has_ride(part)) {
            return None;
        }
        self.redirects += 1;
        let node = self.nodes[self.redirects % self.nodes.len()];
        let uri = format!("http://{node}{}", request.uri().path_and_query()?);
        *request.uri_mut() = uri.parse().ok()?;
        Some(request)
    }

    /// Notes the booking in a response of the lost region, so that its rider can follow.
    pub(super) fn note_booking(&mut self, response: &Response<Bytes>) {
        let ride: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let booking = ride["booking_id"].as_str().and_then(|id| id.parse::<BookingId>().ok());
        self.bookings.extend(booking);
    }

    fn has_ride(&self, id: &str) -> bool {
        id.parse().is_ok_and(|trip| self.trips.contains(&trip))
            || id.parse().is_ok_and(|booking| self.bookings.contains(&booking))
    }
}
