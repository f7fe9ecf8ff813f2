//! Amounts of money, and their sums by currency.

use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;

/// An amount of money.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Money {
    /// The amount, in minor units.
    pub minor: u64,
    /// The currency (ISO 4217).
    pub currency: String,
}

impl fmt::Display for Money {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.minor, self.currency)
    }
}

/// Sums in minor units, by currency. A currency whose sum is zero is left out.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sums(BTreeMap<String, i64>);

impl Sums {
    /// Adds an amount.
    pub fn add(&mut self, currency: &str, minor: i64) {
        let sum = self.0.entry(currency.to_owned()).or_default();
        *sum += minor;
        if *sum == 0 {
            self.0.remove(currency);
        }
    }

    /// Adds an amount of money.
    pub fn credit(&mut self, money: &Money) {
        self.add(&money.currency, signed(money.minor));
    }

    /// Subtracts an amount of money.
    pub fn debit(&mut self, money: &Money) {
        self.add(&money.currency, -signed(money.minor));
    }

    pub fn is_zero(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for Sums {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("nothing");
        }
        let sums: Vec<String> =
            self.0.iter().map(|(currency, sum)| format!("{sum} {currency}")).collect();
        f.write_str(&sums.join(", "))
    }
}

/// Amounts of a run are far below the limit.
fn signed(minor: u64) -> i64 {
    i64::try_from(minor).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_that_cancel_out_are_empty() {
        let money = Money { minor: 5, currency: "EUR".into() };
        let mut sums = Sums::default();
        sums.credit(&money);
        sums.add("JPY", -3);
        assert_eq!(sums.to_string(), "5 EUR, -3 JPY");
        sums.debit(&money);
        sums.add("JPY", 3);
        assert!(sums.is_zero());
        assert_eq!(sums.to_string(), "nothing");
    }
}
