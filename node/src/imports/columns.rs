//! The columns of imports and exports, in their order.

use Format::{Flag, Number, Text, Time};
use api::RowsOf;

/// What the cells of a column hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Text,
    Number,
    Flag,
    /// A date, or a date with a time.
    Time,
}

const RIDERS: &[(&str, Format)] = &[
    ("name", Text),
    ("phone", Text),
    ("id", Text),
    ("external_id", Text),
    ("email", Text),
    ("locale", Text),
    ("rating", Number),
    ("rating_count", Number),
    ("balance", Text),
    ("banned_until", Time),
    ("account", Flag),
    ("quiet_ride", Flag),
    ("tier", Number),
    ("daily_allowance_minor", Number),
    ("card_customer", Text),
    ("card_payment_method", Text),
];

const DRIVERS: &[(&str, Format)] = &[
    ("name", Text),
    ("phone", Text),
    ("id", Text),
    ("external_id", Text),
    ("email", Text),
    ("locale", Text),
    ("rating", Number),
    ("rating_count", Number),
    ("balance", Text),
    ("banned_until", Time),
    ("city_id", Number),
    ("licence_number", Text),
    ("verified_until", Time),
    ("call_sign", Text),
    ("plate", Text),
    ("vehicle_type", Text),
    ("seats", Number),
    ("boxes", Number),
    ("capabilities", Text),
    ("make", Text),
    ("model", Text),
    ("color", Text),
    ("vehicle_licence_number", Text),
];

const RIDES: &[(&str, Format)] = &[
    ("rider_id", Text),
    ("pickup_at", Time),
    ("pickup_lat", Number),
    ("pickup_lng", Number),
    ("pickup_address", Text),
    ("destination_lat", Number),
    ("destination_lng", Number),
    ("destination_address", Text),
    ("rider_external_id", Text),
    ("passenger_name", Text),
    ("passenger_phone", Text),
    ("note", Text),
    ("reference", Text),
    ("vehicle_type", Text),
    ("seats", Number),
    ("payment_method", Text),
    ("agreed_minor", Number),
    ("call_sign", Text),
    ("more", Text),
];

/// Returns the names and formats of the columns.
pub const fn of(kind: RowsOf) -> &'static [(&'static str, Format)] {
    match kind {
        RowsOf::Riders => RIDERS,
        RowsOf::Drivers => DRIVERS,
        RowsOf::Rides => RIDES,
    }
}
