//! Converts the events of a driver to the messages to their app.

use super::cursor;
use crate::people::views::{driver, initiator};
use crate::rides::streams::{DriverEvent, DriverUpdate, OfferEnding};
use crate::rides::views::reason_text;
use crate::rides::views::{offer, trip, trip_status};
use api::{DriverMessage, Itinerary, OfferEndReason};
use domain::matching::advice::DRIVE_MAX_MS;
use http_server::reader::Reader;
use proto::code::Refusal;
use proto::{DriverId, NodeId, RegionId};

const fn offer_end_reason(why: OfferEnding) -> OfferEndReason {
    match why {
        OfferEnding::Filled => OfferEndReason::FilledByAnotherDriver,
        OfferEnding::Expired => OfferEndReason::Expired,
        OfferEnding::Declined => OfferEndReason::Declined,
        OfferEnding::Cancelled => OfferEndReason::Cancelled,
    }
}

/// Converts an event for a driver to the message that `node` in the region `own` sends. The caller
/// adds what needs other records: the ride of an offer, and the stops of an itinerary.
pub(crate) fn message(
    reader: Reader,
    own: RegionId,
    node: NodeId,
    driver_id: DriverId,
    update: DriverUpdate,
    ping_interval_ms: u32,
) -> Result<DriverMessage, Refusal> {
    let cursor = update.cursor.map(|place| cursor::encode_driver_cursor(own, reader.now(), &place));
    let ping_interval_ms = Some(ping_interval_ms);
    Ok(match update.event {
        DriverEvent::Hello { afresh } => {
            DriverMessage::Hello { driver_id, node, afresh, ping_interval_ms, cursor }
        }
        DriverEvent::Offer(made) => {
            DriverMessage::Offer { offer: Box::new(offer(reader, &made)?), cursor }
        }
        DriverEvent::Itinerary => {
            DriverMessage::Itinerary { itinerary: Itinerary::default(), cursor }
        }
        DriverEvent::OfferEnded { offer: offer_id, booking: booking_id, why } => {
            let reason = offer_end_reason(why);
            DriverMessage::OfferEnded { offer_id, booking_id, reason, cursor }
        }
        DriverEvent::Trip { trip, booking, step } => DriverMessage::Trip {
            trip_id: trip,
            booking_id: booking,
            sequence: step.sequence,
            from: step.from.map(trip_status),
            status: trip_status(step.to),
            by: initiator(step.by),
            reason: reason_text(step.reason.as_ref()),
            at_ms: step.at.0,
            cursor,
        },
        DriverEvent::OffDuty => DriverMessage::OffDuty { cursor },
        DriverEvent::Advice(advice) => DriverMessage::Advice {
            place: advice.place.into(),
            eta_sec: advice.eta_s,
            expires_in_ms: DRIVE_MAX_MS,
        },
        DriverEvent::DriverState(record) => {
            DriverMessage::DriverState { driver: Box::new(driver(reader, *record)?) }
        }
        DriverEvent::TripState(record) => {
            DriverMessage::TripState { trip: Box::new(trip(reader, *record)?) }
        }
        DriverEvent::Heartbeat => DriverMessage::Cursor { ping_interval_ms, cursor },
    })
}
