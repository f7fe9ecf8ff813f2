//! Validates the values that many endpoints share: texts, places and languages. Each feature
//! validates its own requests in its `validate.rs`.

pub(crate) mod area;
pub(crate) mod card_numbers;
pub(crate) mod characters;
pub(crate) mod language;
pub(crate) mod links;
pub(crate) mod place;
pub(crate) mod position;
pub(crate) mod ride;
pub(crate) mod text;
