//! Randomness as a dependency, so that a simulation can replay it.

use crate::record::people::party::{PIN_COUNT, Pin};

/// The source of ids and secrets.
pub trait RandomSource: Send + Sync + 'static {
    /// Returns 64 random bits.
    fn random(&self) -> u64;

    fn secret(&self) -> crate::cipher::Secret {
        let mut bytes = [0; 32];
        bytes.as_chunks_mut().0.fill_with(|| self.random().to_le_bytes());
        crate::cipher::Secret(bytes)
    }

    /// Returns four secret digits, which start a ride or prove a delivery.
    fn pin(&self) -> Pin {
        let [a, b, c, d, e, f, g, h, ..] = self.secret().0;
        let number = u64::from_le_bytes([a, b, c, d, e, f, g, h]) % u64::from(PIN_COUNT);
        Pin(u16::try_from(number).unwrap_or_default())
    }
}
