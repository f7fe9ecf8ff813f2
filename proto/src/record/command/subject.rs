//! The entity that each command changes.

use super::Command;
use crate::ids::TripId;
use crate::record::Key;
use crate::record::party::Party;
use crate::record::rider::OwedRating;

impl Command {
    /// Returns the entity that the command changes. It must exist, unless the command creates it.
    /// For a new booking, this is the rider.
    pub fn subject(&self) -> Key {
        match self {
            Self::RegisterRider { rider, .. }
            | Self::CreateBooking { rider, .. }
            | Self::BanRider { rider, .. }
            | Self::ChangeRider { rider, .. }
            | Self::Rate { rider, .. }
            | Self::RatingSent { rider, .. }
            | Self::CollectedSent { rider, .. }
            | Self::SetCard { rider, .. }
            | Self::ChangeContacts { party: Party::Rider(rider), .. }
            | Self::Penalise { party: Party::Rider(rider), .. } => Key::Rider(*rider),
            Self::OfferStart { offer, .. } | Self::Reassign { offer, .. } => {
                Key::Booking(offer.booking)
            }
            Self::OfferEnd { booking, .. }
            | Self::ExpireBooking { booking, .. }
            | Self::CancelBooking { booking, .. }
            | Self::Assign { booking, .. }
            | Self::Promise { booking, .. }
            | Self::EndPromise { booking, .. } => Key::Booking(*booking),
            Self::StepTrip { trip, .. } | Self::Released { trip } => Key::Trip(*trip),
            // An empty batch is never proposed. Its key would belong to no trip.
            Self::TrailBatch { pieces } => {
                Key::Trip(pieces.first().map_or(TripId::from_raw(0), |(trip, ..)| *trip))
            }
            Self::Sighted { seen } => {
                Key::Trip(seen.first().map_or(TripId::from_raw(0), |(trip, _)| *trip))
            }
            Self::Hold { offer } | Self::HoldNext { offer } => Key::Driver(offer.driver),
            Self::RegisterDriver { driver, .. }
            | Self::SetDuty { driver, .. }
            | Self::ExpireHold { driver, .. }
            | Self::Decline { driver, .. }
            | Self::Accept { driver, .. }
            | Self::Confirm { driver, .. }
            | Self::Release { driver, .. }
            | Self::BanDriver { driver, .. }
            | Self::CallOff { driver, .. }
            | Self::ChangeDriver { driver, .. }
            | Self::SetKyc { driver, .. }
            | Self::AddRating { rating: OwedRating { driver, .. } }
            | Self::Penalise { party: Party::Driver(driver), .. }
            | Self::ChangeContacts { party: Party::Driver(driver), .. }
            | Self::ReleaseWithStrike { driver, .. }
            | Self::EndSilentDuty { driver }
            | Self::Collected { driver, .. }
            | Self::AdjustBalance { driver, .. } => Key::Driver(*driver),
            Self::MoveQueue { zone, .. } => Key::Queue(*zone),
            Self::SetMarket { market } => Key::Market(market.city, market.minute),
            Self::SetIntent { payment, .. }
            | Self::SettlePayment { payment, .. }
            | Self::PayAgain { payment, .. }
            | Self::WriteOff { payment, .. } => Key::Payment(*payment),
            // The payment has left the state, so the answer is stored with its payer.
            Self::StartRefund { payment, .. } => Key::Rider(payment.payer),
            Self::SettleRefund { payment, .. } => Key::Refunds(*payment),
            Self::CorrectRefunds { known, .. } => Key::Refunds(known.payment),
            Self::MoveCursors { slot, .. } | Self::RemoveCursor { slot, .. } => Key::Cursors(*slot),
            Self::Readmit { driver, .. } => Key::Driver(driver.id),
            Self::Restore { copy, .. } => Key::Rider(copy.rider.id),
            Self::Settle { ended, .. } => Key::Trip(ended.trip),
            Self::AskRider { trip, .. } => Key::Trip(*trip),
            Self::Rehearse { command } => command.subject(),
        }
    }
}
