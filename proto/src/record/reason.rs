//! Why a ride changed its state, and why a person is banned.
//!
//! A reason is either given by the cluster or a person's remark. Rules read only the former. JSON
//! shows both in one string, so a remark that spells a name of the cluster is shown in lower case:
//! a rider who types `ERASED` appears with `erased`, and no client mistakes that for an erasure.

use crate::code::Code;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Declares an enum of reasons from a table. After `=>`, each row has the text that clients see.
/// The rows before the semicolon have a field, and the others a fixed name.
macro_rules! reasons {
    ($(#[$doc:meta])* $type:ident {
        $($(#[$open_doc:meta])* $open:ident { $field:ident: $field_type:ty } => $text:expr),*;
        $($(#[$row_doc:meta])* $variant:ident => $name:literal,)*
    }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        pub enum $type {
            $($(#[$open_doc])* $open { $field: $field_type },)*
            $($(#[$row_doc])* $variant,)*
        }

        impl $type {
            /// The variants without a field, each with its name.
            pub const NAMED: &[(Self, &str)] = &[$((Self::$variant, $name)),*];
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$open { $field } => fmt::Display::fmt(&$text, f),)*
                    $(Self::$variant => f.write_str($name),)*
                }
            }
        }
    };
}

reasons! {
    /// Why a booking was cancelled, or why a trip made a transition.
    Reason {
        /// A person's own words.
        Remark { text: String } => display_remark(text),
        /// A ride for later could not open, because its rider is banned.
        Refused { code: Code } => code.as_str();
        /// The rider did not come to the pickup.
        NoShow => "NO_SHOW",
        /// The booking changed to a better driver.
        Reassigned => "REASSIGNED",
        /// The stops or the destination were changed.
        StopsChanged => "STOPS_CHANGED",
        /// The driver is silent or late, their earlier trip takes too long, or they may not work.
        DriverDelayed => "DRIVER_DELAYED",
        /// The recipient did not take the goods, so they go back to their sender.
        Undeliverable => "UNDELIVERABLE",
        /// Staff ended a delivery without its proof.
        WithoutProof => "WITHOUT_PROOF",
        /// The trip made no transition for a day.
        Abandoned => "ABANDONED",
        /// A driver did not accept the offer for their own hail.
        HailNotTaken => "HAIL_NOT_TAKEN",
        /// Staff replaced the booking, so that all drivers are asked again.
        SearchAgain => "SEARCH_AGAIN",
        /// Staff replaced the booking with one for another time, place or class.
        Edited => "EDITED",
        /// Staff cancelled this ride for later and the rest of its series. Its SMS covers them all.
        SeriesEnded => "SERIES_ENDED",
        /// The ride is in the rest of a cancelled series, so it sends no notification.
        RestOfSeries => "REST_OF_SERIES",
        /// A phone brought back another trip of the rider, which takes the place of this ride.
        Restored => "RESTORED",
        /// A phone brought this trip back too late, or this search was lost in a region's outage.
        Outdated => "OUTDATED",
        /// Another region had already ended the trip.
        Settled => "SETTLED",
        /// The booking followed its city to another region, where it goes on.
        Moved => "MOVED",
        /// The rider was erased.
        Erased => "ERASED",
        /// An earlier car of this ride has the rider after all. Needs feature level 4.
        InEarlierCar => "IN_EARLIER_CAR",
    }
}

reasons! {
    /// Why a rider or driver is banned.
    BanReason {
        /// An operator's own words.
        Remark { text: String } => display_remark(text);
        /// They refused or cancelled too many rides.
        Strikes => "STRIKES",
        /// Too many of a driver's earnings are held.
        Holds => "HOLDS",
        /// The ban has outlived an erasure. The original remark is gone, because it may have named
        /// the person.
        BeforeErasure => "BANNED_BEFORE_ERASURE",
    }
}

impl Reason {
    /// Returns a person's words as a reason. `None` if they are empty.
    pub fn remark(text: &str) -> Option<Self> {
        (!text.is_empty()).then(|| Self::Remark { text: text.to_owned() })
    }
}

fn display_remark(text: &str) -> String {
    let is_reserved = Reason::NAMED.iter().any(|(_, name)| *name == text)
        || BanReason::NAMED.iter().any(|(_, name)| *name == text)
        || Code::ALL.iter().any(|code| code.as_str() == text);
    if is_reserved { text.to_lowercase() } else { text.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remark_never_looks_like_a_reason_of_the_cluster() {
        let refused = Reason::Refused { code: Code::PaymentDue }.to_string();
        let rides = Reason::NAMED.iter().map(|(reason, _)| reason.to_string());
        let bans = BanReason::NAMED.iter().map(|(reason, _)| reason.to_string());
        for name in rides.chain(bans).chain([refused]) {
            assert_ne!(Reason::Remark { text: name.clone() }.to_string(), name);
            assert_ne!(BanReason::Remark { text: name.clone() }.to_string(), name);
        }
        assert_eq!(Reason::remark("FLAT_TYRE").unwrap().to_string(), "FLAT_TYRE");
    }
}
