//! Converts measured or scaled quantities to whole numbers. The simulation computes with floats,
//! because nothing here is replicated state. What it sends, counts and prints is whole.

/// Rounds to the nearest whole number. Negative values and NaN become 0, and too large values
/// become the maximum.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates, as documented"
)]
pub fn saturating_round(quantity: f64) -> u64 {
    quantity.round() as u64
}

/// Like [`saturating_round`], but returns 32 bits.
pub fn saturating_u32(quantity: f64) -> u32 {
    u32::try_from(saturating_round(quantity)).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn odd_quantities_saturate() {
        assert_eq!(
            [saturating_round(2.5), saturating_round(-1.0), saturating_round(f64::NAN)],
            [3, 0, 0]
        );
        assert_eq!(saturating_u32(1e12), u32::MAX);
    }
}
