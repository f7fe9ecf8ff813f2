//! Prices and charges. Money is in minor units of its currency (cents). Shares and multipliers are
//! in basis points: 10,000 is one.

use super::sponsor::Sponsor;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::str::FromStr;

/// One, in basis points.
pub const ONE_BP: u32 = 10_000;

/// A currency by its three letters (ISO 4217). JSON has them as a text.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Currency([u8; 3]);

impl Serialize for Currency {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if to.is_human_readable() { to.collect_str(self) } else { self.0.serialize(to) }
    }
}

impl<'de> Deserialize<'de> for Currency {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        if from.is_human_readable() {
            String::deserialize(from)?.parse().map_err(D::Error::custom)
        } else {
            <[u8; 3]>::deserialize(from).map(Self)
        }
    }
}

impl Currency {
    /// Returns the number of decimal places of its minor unit (ISO 4217). MGA has none here:
    /// payment services charge whole ariary, and nobody uses the fifths.
    pub const fn decimals(self) -> u8 {
        match &self.0 {
            b"BIF" | b"CLP" | b"DJF" | b"GNF" | b"ISK" | b"JPY" | b"KMF" | b"KRW" | b"MGA"
            | b"PYG" | b"RWF" | b"UGX" | b"VND" | b"VUV" | b"XAF" | b"XOF" | b"XPF" => 0,
            b"BHD" | b"IQD" | b"JOD" | b"KWD" | b"LYD" | b"OMR" | b"TND" => 3,
            _ => 2,
        }
    }
}

/// The text is not three capital letters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a currency is three capital letters, as in EUR")]
pub struct ParseCurrencyError;

impl FromStr for Currency {
    type Err = ParseCurrencyError;
    fn from_str(text: &str) -> Result<Self, ParseCurrencyError> {
        let letters: [u8; 3] = text.as_bytes().try_into().map_err(|_| ParseCurrencyError)?;
        let capital = letters.iter().all(u8::is_ascii_uppercase);
        if capital { Ok(Self(letters)) } else { Err(ParseCurrencyError) }
    }
}

impl fmt::Display for Currency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|letter| write!(f, "{}", char::from(*letter)))
    }
}

impl fmt::Debug for Currency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Formats an amount in minor units of a currency, such as 12.34.
pub fn money(minor: u64, decimals: u8) -> String {
    let whole = 10_u64.pow(decimals.into());
    match decimals {
        0 => minor.to_string(),
        _ => format!("{}.{:0width$}", minor / whole, minor % whole, width = decimals.into()),
    }
}

/// Like [`money`], for an amount that can be negative.
pub fn signed_money(minor: i64, decimals: u8) -> String {
    format!("{}{}", if minor < 0 { "-" } else { "" }, money(minor.unsigned_abs(), decimals))
}

/// The unit in which a tariff prices distance. Distances themselves are always stored in metres.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DistanceUnit {
    #[default]
    Km,
    /// The international mile.
    Mi,
}

impl DistanceUnit {
    /// Returns the exact length of the unit.
    pub const fn millimetres(self) -> u64 {
        match self {
            Self::Km => 1_000_000,
            Self::Mi => 1_609_344,
        }
    }

    /// Returns `km` or `mi`.
    pub const fn symbol(self) -> &'static str {
        match self {
            Self::Km => "km",
            Self::Mi => "mi",
        }
    }
}

/// The prices of rides. A booking stores the tariff that it was made under, so that a price change
/// never affects a promised ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tariff {
    pub currency: Currency,
    /// The base price of a ride.
    pub base_minor: u32,
    /// The price of one `distance_unit`.
    pub per_distance_minor: u32,
    /// The price of a minute on the way.
    pub per_minute_minor: u32,
    /// The price of a minute in a pause.
    pub per_paused_minute_minor: u32,
    /// The lowest price of a ride before tax.
    pub minimum_minor: u32,
    /// The tax rate, in basis points of the price before tax.
    pub tax_bp: u32,
    /// The platform's share of the fare before tax, in basis points, at most [`ONE_BP`].
    pub platform_bp: u32,
    /// The least pay of the driver for a minute with a rider on board. It comes from the platform's
    /// share.
    pub driver_minute_minor: u32,
    /// How long after the assignment of a driver a rider may cancel free of charge, in
    /// milliseconds.
    pub cancel_free_ms: u32,
    /// The fee for a later cancellation, tax included.
    pub cancel_fee_minor: u32,
    /// The price of the whole ride, tax included. It replaces the prices above, and has no surge. 0
    /// means that there is none. For a ride with stops, it is only the minimum.
    #[serde(default)]
    pub fixed_minor: u32,
    /// Whether the car's legal taximeter decides the price. The prices above then only estimate it.
    #[serde(default)]
    pub taximeter: bool,
    /// Whether the prices above include the tax. If not, it is added to them.
    #[serde(default)]
    pub tax_included: bool,
    /// How long a driver waits at the pickup free of charge, in milliseconds. After that, a minute
    /// costs `per_paused_minute_minor`.
    #[serde(default = "Tariff::usual_wait_free_ms")]
    pub wait_free_ms: u32,
    /// How much is charged automatically to one payer in a UTC day, beyond the prices that they
    /// have accepted. `None` derives it from the prices above.
    #[serde(default)]
    pub daily_allowance_minor: Option<u32>,
    /// How long a payer can object to a waiting bill before it is charged, in milliseconds.
    #[serde(default = "Tariff::usual_notice_ms")]
    pub notice_ms: u32,
    /// The unit of `per_distance_minor`. A price per mile is not converted, because that would
    /// round it.
    #[serde(default)]
    pub distance_unit: DistanceUnit,
    /// A measured price with its tax is rounded to a multiple of this, so that coins can pay it.
    #[serde(default)]
    pub round_to_minor: Option<u32>,
}

impl Tariff {
    /// Returns the default of `notice_ms`: three days.
    pub const fn usual_notice_ms() -> u32 {
        3 * 24 * 60 * 60 * 1_000
    }

    /// Returns the default of `wait_free_ms`: five minutes.
    pub const fn usual_wait_free_ms() -> u32 {
        300_000
    }
}

/// A toll or a surcharge that the driver adds to a bill, and receives in full.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extra {
    /// One of the names in the policy.
    pub name: String,
    pub minor: u32,
}

/// The price that a rider sees when booking. Tariff and surge stay fixed until the ride is paid;
/// distance and duration are estimates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quote {
    /// The prices.
    pub tariff: Tariff,
    /// The surge multiplier of the fare, in basis points, at least [`ONE_BP`].
    pub surge_bp: u32,
    /// `None` for a ride without a destination.
    pub estimate: Option<Estimate>,
    /// The price if the estimate is right, with tax and without the tip. Without an estimate, it is
    /// the lowest fare.
    pub total_minor: u64,
    /// The discount of a shared ride, in basis points of the fare with surge.
    pub discount_bp: u32,
    /// The price that staff have agreed with the rider, tax included. It replaces any other.
    pub agreed_minor: Option<u32>,
    /// Whether the tariff's fixed price is only the lowest price of this ride, because it has a
    /// stop or a detour.
    pub fixed_is_minimum: bool,
    /// What the rider adds for the driver.
    pub tip_minor: Option<u32>,
    /// Whether the payer has made the booking, or a later change, personally. Staff cannot accept a
    /// price for them, and the sender of an SMS may be forged.
    pub is_accepted: bool,
    /// The [baseline](Self::baseline), if staff or the driver have changed the quote since.
    pub original: Option<Baseline>,
    /// Who pays a share of the ride. `total_minor` includes that. Needs feature level 4.
    pub sponsor: Option<Sponsor>,
}

/// The expected length of a ride, from its pickup over its stops to its destination.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Estimate {
    pub distance_m: u32,
    pub duration_s: u32,
}

/// The ride that its payer expects: as it was booked, or as they last changed it themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Baseline {
    /// With tax and without the tip. `None` if the ride had neither a destination nor an agreed
    /// price.
    pub price_minor: Option<u64>,
    /// `None` if the ride had no destination.
    pub distance_m: Option<u32>,
}

impl Quote {
    /// Returns what the bill is compared with before it is charged.
    pub fn baseline(&self) -> Baseline {
        let has_price = self.estimate.is_some() || self.agreed_minor.is_some();
        self.original.unwrap_or(Baseline {
            price_minor: has_price.then_some(self.total_minor),
            distance_m: self.estimate.map(|estimate| estimate.distance_m),
        })
    }

    /// Returns the agreed or the fixed price, if there is one. It includes the tax.
    pub fn set_price_minor(&self) -> Option<u32> {
        self.agreed_minor
            .or(Some(self.tariff.fixed_minor).filter(|minor| *minor > 0 && !self.fixed_is_minimum))
    }
}

/// What a sponsor pays of a bill. Needs feature level 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SponsorShare {
    pub minor: u64,
    pub parts: Breakdown,
}

/// A fare, line by line. The total is the subtotal, the tax, the extras and the tip, less the
/// sponsor's share.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fare {
    pub base_minor: u64,
    /// The price of the distance.
    pub distance_minor: u64,
    /// The price of the time on the way.
    pub time_minor: u64,
    /// The price of pauses.
    pub paused_minor: u64,
    /// The surcharge for surge.
    pub surge_minor: u64,
    /// What a shared ride costs less. This line is subtracted.
    pub discount_minor: u64,
    /// The supplement up to the minimum price.
    pub minimum_minor: u64,
    /// The [lines](Self::lines_minor) and their [rounding](Self::rounding_minor), before tax.
    pub subtotal_minor: u64,
    /// Tax on the subtotal.
    pub tax_minor: u64,
    /// What the rider pays.
    pub total_minor: u64,
    /// The platform's share of the subtotal.
    pub platform_minor: u64,
    /// A fixed, agreed or taximeter price. It replaces the lines from base to minimum.
    pub agreed_minor: u64,
    /// The price of waiting at the pickup.
    pub waiting_minor: u64,
    /// The sum of the extras. They carry no tax.
    pub extras_minor: u64,
    /// The tip. It carries no tax.
    pub tip_minor: u64,
    /// Whether the lines include the tax.
    pub tax_included: bool,
    /// Needs feature level 4.
    pub sponsored: Option<SponsorShare>,
}

impl Fare {
    /// Returns the sum of the lines for the ride itself: all but tax, extras and tip.
    pub const fn lines_minor(&self) -> u64 {
        let way_minor = self.base_minor + self.distance_minor + self.time_minor + self.paused_minor;
        let metered_minor = way_minor + self.surge_minor - self.discount_minor + self.minimum_minor;
        metered_minor + self.agreed_minor + self.waiting_minor
    }

    /// Returns what [`Tariff::round_to_minor`] has added to the lines. It can be negative, and
    /// includes tax if the lines do.
    pub const fn rounding_minor(&self) -> i64 {
        let rounded_minor =
            if self.tax_included { self.price_minor() } else { self.subtotal_minor };
        rounded_minor.wrapping_sub(self.lines_minor()).cast_signed()
    }

    /// Returns the price of the ride itself: with tax, and without extras and tip.
    pub const fn price_minor(&self) -> u64 {
        self.subtotal_minor + self.tax_minor
    }

    /// Returns what the driver receives: the subtotal less the platform's share, the extras and the
    /// tip.
    pub const fn driver_minor(&self) -> u64 {
        self.subtotal_minor - self.platform_minor + self.extras_minor + self.tip_minor
    }
}

/// Why a ride is marked for the office.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReviewReason {
    /// The bill is more than twice the quote.
    AboveQuote,
    /// The car was not seen to drive half of the quoted distance, or it waited for the rider at a
    /// guessed pin.
    Unproven,
    /// The bill exceeds what is left of the payer's daily allowance.
    Allowance,
    /// The price is under half of the measured one.
    LowPrice,
    /// The trip was cancelled, and its driver reports that they have driven it.
    /// Needs feature level 4.
    LateRide,
    /// The last positions were taken to be wrong, and are not billed. Needs feature level 4.
    DoubtedEnd,
}

impl ReviewReason {
    /// Returns true if a bill by card or wallet waits for this reason.
    pub const fn holds_bill(self) -> bool {
        !matches!(self, Self::LowPrice | Self::DoubtedEnd)
    }
}

/// The charge for a trip.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Bill {
    /// The ride.
    Ride {
        /// The fare, line by line.
        fare: Fare,
        /// The billed distance, in metres.
        distance_m: u32,
        /// The part of that distance which was only assumed, because the phone was silent.
        assumed_m: u32,
        /// What the tariff asks for this distance and time, with surge, waiting and tax.
        measured_minor: u64,
        /// The charged time on the way, without pauses, in milliseconds.
        moving_ms: u64,
        /// The time in pauses, in milliseconds.
        paused_ms: u64,
        /// Whether the driver's odometer disagrees with the trail.
        odometer_doubted: bool,
    },
    /// The rider cancelled after the free period.
    Cancellation {
        /// The fee, tax included.
        fee_minor: u64,
        /// The tax in it. Needs feature level 4.
        tax_minor: Option<u64>,
    },
    /// The rider did not come to the pickup.
    NoShow {
        /// The fee, tax included.
        fee_minor: u64,
        /// The tax in it. Needs feature level 4.
        tax_minor: Option<u64>,
    },
}

/// The parts of a price that do not follow from its total. The driver gets the total less tax and
/// commission. Needs feature level 4.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Breakdown {
    pub tax_minor: u64,
    /// The platform's commission.
    pub platform_minor: u64,
    /// Tolls and other extras. They carry neither tax nor commission.
    pub extras_minor: u64,
}

impl Breakdown {
    /// Returns the driver's part of a price.
    pub const fn driver_minor(self, total_minor: u64) -> u64 {
        total_minor - self.tax_minor - self.platform_minor
    }

    /// Returns what is left without the parts of a share.
    #[must_use]
    pub const fn less(self, share: Self) -> Self {
        Self {
            tax_minor: self.tax_minor - share.tax_minor,
            platform_minor: self.platform_minor - share.platform_minor,
            extras_minor: self.extras_minor - share.extras_minor,
        }
    }
}

impl Bill {
    /// Returns what the rider pays.
    pub const fn total_minor(&self) -> u64 {
        match self {
            Self::Ride { fare, .. } => fare.total_minor,
            Self::Cancellation { fee_minor, .. } | Self::NoShow { fee_minor, .. } => *fee_minor,
        }
    }

    /// Returns what a sponsor pays beside the total. A fee is the rider's alone.
    pub const fn sponsored(&self) -> Option<SponsorShare> {
        if let Self::Ride { fare, .. } = self { fare.sponsored } else { None }
    }

    /// Returns the parts of the total. A fee has no commission.
    pub fn breakdown(&self) -> Breakdown {
        match *self {
            Self::Ride { fare: Fare { tax_minor, platform_minor, extras_minor, .. }, .. } => {
                let sponsored = self.sponsored().map(|it| it.parts).unwrap_or_default();
                Breakdown { tax_minor, platform_minor, extras_minor }.less(sponsored)
            }
            Self::Cancellation { tax_minor, .. } | Self::NoShow { tax_minor, .. } => {
                Breakdown { tax_minor: tax_minor.unwrap_or(0), ..Breakdown::default() }
            }
        }
    }

    /// Returns what the driver receives of the total.
    pub fn driver_minor(&self) -> u64 {
        self.breakdown().driver_minor(self.total_minor())
    }
}
