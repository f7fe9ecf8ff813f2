//! The schemas of ids and of words that other modules define, for the API document. They are
//! here and not in `api` because of the orphan rule.

use crate::code::Code;
use crate::ids::{
    BookingId, DriverId, EventId, IncidentId, NodeId, OfferId, PaymentId, RiderId, TripId, ZoneId,
};
use crate::record::VehicleType;
use crate::record::matching::explain::Filter;
use crate::record::people::vehicle::Capabilities;
use serde::Serialize;
use serde_json::Value;
use utoipa::openapi::schema::{Object, ObjectBuilder, Type};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

/// A digit of Crockford's base32. Lower-case letters are accepted too.
const DIGIT: &str = "[0-9A-HJKMNP-TV-Za-hjkmnp-tv-z]";
/// The digits of 64 bits. The first digit has four of them.
const ID_64_PATTERN: &str = "[0-9A-Fa-f]DIGIT{12}";
/// The digits of 128 bits. The first four bits are the layout, 1.
const ID_128_PATTERN: &str = "0[GHJKMNP-TV-Zghjkmnp-tv-z]DIGIT{24}";
/// The same, where the first digit numbers a raise, or is 4 for a tip, 5 for a late ride and 6 for
/// a sponsor.
const PAYMENT_ID_PATTERN: &str = "[0-6][GHJKMNP-TV-Zghjkmnp-tv-z]DIGIT{24}";

/// The digits of 128 random bits. The first digit has three of them.
const RANDOM_ID_PATTERN: &str = "[0-7]DIGIT{25}";

/// The name of a capability of a vehicle or its driver. In Rust, these are plain strings.
pub struct Capability;

fn id(prefix: &str, digits: &str) -> Object {
    let pattern = format!("^{prefix}_{}$", digits.replace("DIGIT", DIGIT));
    ObjectBuilder::new().schema_type(Type::String).pattern(Some(pattern)).build()
}

fn words(words: impl IntoIterator<Item = &'static str>) -> Object {
    ObjectBuilder::new().schema_type(Type::String).enum_values(Some(words)).build()
}

/// Returns the schema of an enum. `variants` have the meaning of each value. One that is never sent
/// has no value.
pub fn explained<T: Serialize>(
    about: &str,
    variants: impl IntoIterator<Item = (T, &'static str)>,
) -> RefOr<Schema> {
    let mut values = Vec::new();
    let mut text = format!("{}\n", about.trim());
    for (variant, meaning) in variants {
        if let Ok(Value::String(value)) = serde_json::to_value(variant) {
            text += &format!("\n* `{value}`: {}", meaning.trim());
            values.push(value);
        }
    }
    let schema = ObjectBuilder::new().schema_type(Type::String).description(Some(text));
    schema.enum_values(Some(values)).build().into()
}

macro_rules! schemas {
    ($($name:ident: $schema:expr;)*) => {
        $(
            impl PartialSchema for $name {
                fn schema() -> RefOr<Schema> {
                    $schema.into()
                }
            }
            impl ToSchema for $name {}
        )*
    };
}

schemas! {
    RiderId: id("rdr", ID_64_PATTERN);
    DriverId: id("drv", ID_64_PATTERN);
    ZoneId: id("zon", ID_64_PATTERN);
    BookingId: id("bkg", ID_128_PATTERN);
    TripId: id("trp", ID_128_PATTERN);
    OfferId: id("off", ID_128_PATTERN);
    PaymentId: id("pay", PAYMENT_ID_PATTERN);
    IncidentId: id("sos", RANDOM_ID_PATTERN);
    EventId: id("evt", "[0-9]+_[0-9]+_[0-9]+");
    NodeId: ObjectBuilder::new().schema_type(Type::String).build();
    Code: explained("An error code.", Code::ALL.iter().map(|code| (code.as_str(), code.meaning())));
    VehicleType: ObjectBuilder::new()
        .schema_type(Type::String)
        .description(Some("A vehicle class of `GET /v1/vehicles`. `AUTO`, `SEDAN`, `SUV` and `BIKE` are built in."))
        .pattern(Some("^[A-Z0-9_]{1,12}$"))
        .examples(["SEDAN"])
        .build();
    Capability: words(Capabilities::NAMES.iter().map(|(name, _)| *name));
    Filter: words(Filter::ALL.map(Filter::as_str));
}
