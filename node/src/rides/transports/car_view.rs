//! What the reader of a booking's stream sees of its car. For a shared ride, that depends on the
//! driver's other trips, and its driving time changes as they go on. So they are read periodically.
//! A private ride needs no reads.

use crate::App;
use crate::rides::car::{Approach, Car, may_serve_others};
use crate::rides::fares::OFFER_DETAILS_TIMEOUT_MS;
use crate::rides::itinerary;
use crate::rides::streams::Records;
use api::CarApproach;
use http_server::reader::Reader;
use proto::MonoMs;
use proto::record::rides::itinerary::SharingMode;
use proto::record::{Trip, TripState};
use proto::rpc::LastPosition;

/// How long a stream relies on the other stops, in milliseconds, while they may hide the car.
const VISIBILITY_TTL_MS: u64 = 5_000;
/// The same while they only change the driving time.
const ESTIMATE_TTL_MS: u64 = 15_000;

/// The car of a followed booking.
#[derive(Default)]
pub(crate) struct CarView {
    /// The trip, while the stops of others can come before its own.
    shared: Option<Box<Trip>>,
    /// The last read, and its time.
    approach: Option<(MonoMs, Approach)>,
    sent: Option<CarApproach>,
}

impl CarView {
    pub(crate) fn of(records: &Records) -> Self {
        let (_, trip) = records;
        let is_shared = |trip: &&Trip| {
            may_serve_others(trip)
                && (trip.state == TripState::Assigned || trip.spec.sharing != SharingMode::Private)
        };
        Self { shared: trip.as_ref().filter(is_shared).cloned().map(Box::new), ..Self::default() }
    }

    /// Returns the approach if it is wanted and has changed, and the position if the reader may see
    /// it.
    pub(crate) async fn update(
        &mut self,
        app: &App,
        reader: Reader,
        car: Car,
        wants_approach: bool,
    ) -> (Option<CarApproach>, Option<LastPosition>) {
        let now = app.clock.mono();
        let may_hide = car.may_be_hidden_from(reader);
        let ttl_ms = if may_hide { VISIBILITY_TTL_MS } else { ESTIMATE_TTL_MS };
        if let Some(trip) = &self.shared
            && (may_hide || wants_approach)
            && self.approach.as_ref().is_none_or(|(at, _)| now.since(*at) >= ttl_ms)
        {
            let context = app.router.internal_context(OFFER_DETAILS_TIMEOUT_MS);
            self.approach = Some((now, Box::pin(itinerary::approach(app, context, trip)).await));
        }
        let approach = self.approach.as_ref().map(|(_, approach)| approach);
        let position = car.position(reader, approach.and_then(|it| it.others.as_ref()));
        let current = approach.filter(|_| wants_approach).and_then(|it| {
            let hidden = position.is_none();
            Some(CarApproach { stops_before: it.stops_before()?, eta_sec: it.eta_sec, hidden })
        });
        (current.filter(|current| self.sent.replace(*current) != Some(*current)), position)
    }
}
