//! Vehicles: their types, and what they are able to do.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

macro_rules! vehicle_types {
    ($($(#[doc = $doc:literal])* $name:ident = $byte:literal, $text:literal;)*) => {
        /// The type of a vehicle.
        #[derive(
            Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
        )]
        pub enum VehicleType { $($(#[doc = $doc])* $name,)* }

        impl VehicleType {
            /// All vehicle types, in order.
            pub const ALL: [Self; [$($byte),*].len()] = [$(Self::$name),*];

            /// Returns the name in JSON and flags.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }

            /// Returns what the type is. Clients receive it.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$name => concat!($($doc),*),)* }
            }

            /// Returns the byte in the frames of gateways. 0 means any type there.
            pub const fn byte(self) -> u8 {
                match self { $(Self::$name => $byte,)* }
            }
        }
    };
}

// To add a vehicle type, add a row at the end: the codec stores the position. The byte stands in
// the frames of gateways, and the text in JSON and in flags.
vehicle_types! {
    /// A three-wheeler.
    Auto = 1, "AUTO";
    /// A car.
    Sedan = 2, "SEDAN";
    /// A large car.
    Suv = 3, "SUV";
    /// A motorcycle.
    Bike = 4, "BIKE";
}

impl VehicleType {
    /// Returns the type with this byte in the frames of gateways.
    pub fn of_byte(byte: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.byte() == byte)
    }
}

impl fmt::Display for VehicleType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The text is not the name of a vehicle type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("must be one of {}", VehicleType::ALL.map(VehicleType::as_str).join(", "))]
pub struct NoVehicleType;

impl FromStr for VehicleType {
    type Err = NoVehicleType;

    fn from_str(text: &str) -> Result<Self, NoVehicleType> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == text).ok_or(NoVehicleType)
    }
}

/// A set of vehicle types, as bits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct VehicleTypes(pub u16);

impl VehicleTypes {
    /// Returns true if the set contains this type.
    pub const fn contains(self, kind: VehicleType) -> bool {
        self.0 & (1 << kind.byte()) != 0
    }
    /// Returns the set with this type.
    #[must_use]
    pub const fn with(self, kind: VehicleType) -> Self {
        Self(self.0 | 1 << kind.byte())
    }
}

impl FromIterator<VehicleType> for VehicleTypes {
    fn from_iter<I: IntoIterator<Item = VehicleType>>(kinds: I) -> Self {
        kinds.into_iter().fold(Self::default(), Self::with)
    }
}

/// Sets of vehicle types as lists of their names, for JSON: `#[serde(with = "names")]`.
pub mod names {
    use super::{VehicleType, VehicleTypes};
    use serde::de::{Deserialize, Deserializer, Error as _};
    use serde::ser::Serializer;

    /// Writes the names.
    pub fn serialize<S: Serializer>(kinds: &VehicleTypes, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(
            VehicleType::ALL
                .into_iter()
                .filter(|kind| kinds.contains(*kind))
                .map(VehicleType::as_str),
        )
    }

    /// Reads the names.
    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<VehicleTypes, D::Error> {
        let names = Vec::<String>::deserialize(from)?;
        names.iter().map(|name| name.parse::<VehicleType>().map_err(D::Error::custom)).collect()
    }
}

/// The capabilities of a vehicle and its driver, as bits. A need is a mask of the same bits.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Capabilities(pub u32);

impl Capabilities {
    /// Names and bits. To add a kind of need, add a row.
    pub const NAMES: &[(&str, u32)] = &[
        ("child_seat", 1 << 0),
        ("wheelchair", 1 << 1),
        ("pet_friendly", 1 << 2),
        ("air_conditioning", 1 << 3),
        ("female_driver", 1 << 4),
        ("box", 1 << 5),
        ("hot_food", Self::HOT_FOOD.0),
        ("shared", Self::SHARED.0),
    ];
    /// Food that must stay hot.
    pub const HOT_FOOD: Self = Self(1 << 6);
    /// The driver takes shared rides.
    pub const SHARED: Self = Self(1 << 7);
    /// Returns true if these capabilities include all of `need`.
    pub const fn cover(self, need: Self) -> bool {
        self.0 & need.0 == need.0
    }
}

/// The vehicle of a driver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vehicle {
    pub kind: VehicleType,
    /// Seats for riders.
    pub seats: u8,
    pub capabilities: Capabilities,
    /// The number plate.
    pub plate: String,
    /// The manufacturer; may be empty.
    pub make: String,
    /// The model; may be empty.
    pub model: String,
    /// The colour; may be empty.
    pub color: String,
    /// Room for goods, in boxes. With 0, the vehicle takes no deliveries.
    pub boxes: u8,
}
