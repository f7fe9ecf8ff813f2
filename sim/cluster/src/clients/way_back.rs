//! Lets rides go back to a lost region that has returned.
//!
//! If that region returns before a phone has brought its trip to the next one, it keeps the trip,
//! and the next region refers the phone to it with `WRONG_REGION`. Our pages follow that response.
//! Simulated clients know only one region at a time, so their network follows it for them.

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use proto::{BookingId, TripId};
use sim_harness::history::{Observation, Operation};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

/// Which requests go to the lost region.
#[derive(Debug, Default)]
pub struct WayBack {
    /// The nodes of the lost region, once it has returned.
    pub nodes: Vec<SocketAddr>,
    /// The trips that drivers accepted in that region.
    accepted: BTreeMap<TripId, BookingId>,
    /// Those whose phone was sent back.
    gone_back: BTreeMap<TripId, BookingId>,
    redirects: usize,
}

impl WayBack {
    /// Creates the way back for the history in the lost region.
    pub fn after(observations: &[Observation]) -> Self {
        let accepted = observations.iter().filter_map(|one| {
            let Operation::AcceptAcked { trip, booking, .. } = one.operation else { return None };
            Some((trip, booking))
        });
        Self { accepted: accepted.collect(), ..Self::default() }
    }

    /// Returns the trips that the lost region has kept.
    pub fn trips(&self) -> BTreeSet<TripId> {
        self.gone_back.keys().copied().collect()
    }

    /// Returns the request for the lost region, if the response of the next one refers to it.
    pub(super) fn redirect(
        &mut self,
        mut request: Request<Bytes>,
        response: &Response<Bytes>,
    ) -> Option<Request<Bytes>> {
        let is_from_lost_region = |node: &SocketAddr| {
            request.uri().authority().is_some_and(|host| host.as_str() == node.to_string())
        };
        if response.status() != StatusCode::MISDIRECTED_REQUEST
            || self.nodes.is_empty()
            || self.nodes.iter().any(is_from_lost_region)
        {
            return None;
        }
        let path = request.uri().path_and_query()?.to_string();
        let mut named = path.clone();
        if path.ends_with("/backup") {
            // The refusal names the trip that the lost region still serves.
            named = String::from_utf8_lossy(response.body()).into_owned();
            let kept = self.accepted.iter().filter(|(trip, _)| named.contains(&trip.to_string()));
            self.gone_back.extend(kept);
        }
        let is_named = |(trip, booking): (&TripId, &BookingId)| {
            named.contains(&trip.to_string()) || named.contains(&booking.to_string())
        };
        if !self.gone_back.iter().any(is_named) {
            return None;
        }
        self.redirects += 1;
        let node = self.nodes[self.redirects % self.nodes.len()];
        *request.uri_mut() = format!("http://{node}{path}").parse().ok()?;
        Some(request)
    }
}
