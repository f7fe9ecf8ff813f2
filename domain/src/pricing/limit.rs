//! Limits on the amounts that people type. They only catch typing errors, such as a slip of the
//! decimal point. [`collect`](super::collect) protects the payer.

use crate::pricing::fare;
use crate::pricing::measure::{self, End};
use crate::pricing::rounding::rounding_step;
use proto::code::{Code, Refusal};
use proto::record::Trip;
use proto::record::pricing::fare::{Currency, Quote};

/// A price above this multiple of the expected one is a typing error.
const TYPING_ERROR_FACTOR: u64 = 10;

/// The amounts that a field may have, in minor units.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit {
    pub max_minor: u64,
    /// All amounts are multiples of this: 10 in currencies with three decimals, else 1.
    pub step: u32,
}

impl Limit {
    /// Returns the limit for amounts from 0 to `max_minor`.
    pub const fn new(currency: Currency, max_minor: u64) -> Self {
        Self { max_minor, step: rounding_step(currency) }
    }

    /// Returns the limit of an agreed price.
    pub fn of_agreed(quote: &Quote) -> Self {
        let usual = fare::quoted_fare(&Quote { agreed_minor: None, ..*quote });
        Self::new(quote.tariff.currency, usual.total_minor * TYPING_ERROR_FACTOR)
    }

    /// Returns the limit of a tip before the end of the ride.
    pub const fn of_tip(quote: &Quote) -> Self {
        Self::new(quote.tariff.currency, quote.total_minor)
    }

    /// Returns the limit of the taximeter reading with which a trip ends.
    pub fn of_meter(trip: &Trip, end: End) -> Self {
        let measured = fare::metered_fare(trip, trip.quote.tariff, measure::measure(trip, end));
        let expected_minor = trip.quote.total_minor.max(measured.total_minor);
        Self::new(trip.quote.tariff.currency, expected_minor * TYPING_ERROR_FACTOR)
    }

    /// Returns the refusal of a field whose amount is outside the limit.
    pub fn refusal(self, code: Code, field: &str) -> Refusal {
        let Self { max_minor, step } = self;
        let steps = if step > 1 { format!(", in steps of {step}") } else { String::new() };
        Refusal::new(code, format!("{field}: must be 0 to {max_minor}{steps}"))
    }

    /// Returns true if there is no amount, or if it is within the limit.
    pub fn allows(self, minor: Option<u32>) -> bool {
        minor.is_none_or(|it| u64::from(it) <= self.max_minor && it.is_multiple_of(self.step))
    }
}
