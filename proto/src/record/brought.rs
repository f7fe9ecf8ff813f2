//! What an import adds to the registration of a person.

use super::notifications::Private;
use super::payments::Card;
use super::people::party::{Ban, Rating};
use serde::{Deserialize, Serialize};

/// What a person brings from another system. It counts only if their registration creates them.
/// Needs feature level 4.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Brought {
    pub rating: Rating,
    pub ban: Option<Ban>,
    pub mail: Option<Private>,
    /// Only riders have a tier and a card.
    pub tier: u8,
    pub card: Option<Card>,
}
