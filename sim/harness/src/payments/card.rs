//! Test cards. Their numbers are those of Stripe's test mode, where it has such a card.

/// A test card, by what happens to its payments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TestCard {
    /// Every payment succeeds.
    Pays,
    /// The first attempt of each payment is declined, and later ones succeed. At Stripe, this card
    /// cannot be saved.
    DeclinedAtFirst,
    /// Every payment is declined.
    Declined,
    /// The cardholder has to authenticate each payment in the app.
    Authenticated,
    /// The card cannot be saved.
    Unsaved,
    /// Every payment succeeds. A refund succeeds at first, and fails two seconds later.
    RefundFails,
    /// Every payment succeeds, and the cardholder disputes it at once.
    Disputed,
}

impl TestCard {
    pub const ALL: [Self; 7] = [
        Self::Pays,
        Self::DeclinedAtFirst,
        Self::Declined,
        Self::Authenticated,
        Self::Unsaved,
        Self::RefundFails,
        Self::Disputed,
    ];

    /// The sixteen digits.
    pub const fn number(self) -> &'static str {
        match self {
            Self::Pays => "4242424242424242",
            Self::DeclinedAtFirst => "4000000000009995",
            Self::Declined => "4000000000000341",
            Self::Authenticated => "4000002760003184",
            Self::Unsaved => "4000000000000002",
            Self::RefundFails => "4000000000005126",
            Self::Disputed => "4000000000000259",
        }
    }

    /// The last four digits.
    pub fn last4(self) -> &'static str {
        &self.number()[12..]
    }

    /// Returns the test card with these digits. Spaces do not matter.
    pub fn of(number: &str) -> Option<Self> {
        let digits: String = number.split(' ').collect();
        Self::ALL.into_iter().find(|card| card.number() == digits)
    }

    /// Returns the test card with this name. Stripe has these names for tests without digits.
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "pm_card_visa" => Some(Self::Pays),
            "pm_card_chargeDeclinedInsufficientFunds" => Some(Self::DeclinedAtFirst),
            "pm_card_chargeCustomerFail" | "pm_card_chargeDeclined" => Some(Self::Declined),
            "pm_card_authenticationRequired" => Some(Self::Authenticated),
            "pm_card_refundFail" => Some(Self::RefundFails),
            "pm_card_createDispute" => Some(Self::Disputed),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_card_is_known_by_its_digits() {
        for card in TestCard::ALL {
            assert_eq!(TestCard::of(card.number()), Some(card));
            assert_eq!(card.last4().len(), 4);
        }
        assert_eq!(TestCard::of("4242 4242 4242 4242"), Some(TestCard::Pays));
        assert_eq!(TestCard::of("4242"), None);
        assert_eq!(TestCard::named("pm_card_chargeDeclined"), Some(TestCard::Declined));
        assert_eq!(TestCard::named("pm_1"), None);
    }
}
