//! Takes back a driver whose phone has a trip that this region has lost, or never had.

use super::DriverActor;
use crate::supervisor::Context;
use proto::TripId;
use proto::code::Refusal;
use proto::record::command::Command;
use proto::record::{Driver, Offer, Trip};
use proto::rpc::{OfferFailure, Push};

impl DriverActor {
    /// Binds the driver to the trip. An offer that they have not responded to ends.
    pub(super) async fn readmit(
        &mut self,
        ctx: &Context<Self>,
        copy: Box<Driver>,
        offer: Box<Offer>,
        trip: TripId,
        after: Option<TripId>,
    ) -> Result<Driver, Refusal> {
        let held = self.record.as_ref().and_then(Driver::offered);
        let other = held.filter(|held| held.id != offer.id).cloned();
        let driver =
            self.change(ctx, Command::Readmit { driver: copy, offer, trip, after }, None).await?;
        if let Some(other) = other {
            self.report_failed_offer(&other, OfferFailure::Declined);
        }
        Ok(driver)
    }

    /// Tells the phone that the trip goes on in this region, as after an accept.
    pub(super) fn notify_trip_resumed(&mut self, ctx: &Context<Self>, trip: &Trip) {
        self.record.iter().for_each(|record| self.tracker.track_new_trip(record, trip));
        let goes_on = Push::Trip { trip: trip.id, state: trip.state };
        self.phone.push(ctx, goes_on);
    }
}
