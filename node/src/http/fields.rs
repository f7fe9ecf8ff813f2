//! Which role may write which field. A field without a row is open to all who may call its endpoint.

use super::access::{ACCOUNTANT, DISPATCHER, GATEWAY, OPERATOR, RIDER, Roles, SUPPORT};

/// A field of a request that only some of the endpoint's roles may write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Field {
    Account,
    Tier,
    /// A new phone number of a person who signs in with an identity provider.
    Phone,
    /// A new phone number to which invitations go.
    SignInPhone,
    City,
    KycVerified,
    /// An amount that is posted to a driver's balance.
    PostedAmount,
    /// The link of an invitation in the response, instead of an SMS.
    Reveal,
    Tip,
    /// What the desk adds to a booking: `agreed_minor` and `by_staff`.
    DeskTerms,
}

impl Field {
    /// Returns the roles that may write the field, and the words that complete "the role … may not".
    pub(super) fn rule(self) -> (Roles, &'static str) {
        match self {
            Self::Account => (OPERATOR, "set account"),
            Self::Tier => (DISPATCHER | SUPPORT, "set tier"),
            // Dispatchers send invitations. If they also changed numbers, they could sign in as anyone.
            Self::Phone => (RIDER | GATEWAY | SUPPORT, "change a phone number; ask support"),
            Self::SignInPhone => (
                GATEWAY | SUPPORT,
                "change the phone number to which invitations go; ask the office",
            ),
            Self::City => (GATEWAY, "change city_id; ask an operator"),
            Self::KycVerified => (GATEWAY, "set kyc_verified"),
            Self::PostedAmount => (ACCOUNTANT, "post amounts, only RELEASE and WITHHOLD"),
            Self::Reveal => (OPERATOR, "read the link of an invitation"),
            Self::Tip => (RIDER | GATEWAY, "set tip_minor, which is the rider's money"),
            Self::DeskTerms => (DISPATCHER, "set agreed_minor or by_staff"),
        }
    }
}
