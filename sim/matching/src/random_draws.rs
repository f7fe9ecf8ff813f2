//! Randomness that does not depend on the order of events. Each draw is the hash of the seed, of
//! its purpose, and of the rider and the car. So two policies that offer the same rider to the same
//! driver get the same response.

use proto::slot::frozen_hash;

/// The highest surge that any rider accepts.
pub const ACCEPTED_MAX: f64 = 5.0;

/// The shortest and the longest hidden patience, in milliseconds.
pub const PATIENCE_MS: (u64, u64) = (5 * 60_000, 25 * 60_000);

/// The disturbances of a run. [`Realism::NONE`] has none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub struct Realism {
    /// Share of offers that are accepted, in percent.
    pub acceptance_pct: u8,
    /// Shortest and longest time that a driver takes to respond, in milliseconds.
    pub response_ms: (u64, u64),
    /// Standard deviation of the error of an estimate, in percent of the estimate.
    pub noise_pct: u8,
    /// Shortest and longest time that a message takes one way, in milliseconds.
    pub delay_ms: (u64, u64),
    /// Share of claims that are lost, in percent.
    pub loss_pct: u8,
    /// Interval at which one of three nodes is killed, in milliseconds; 0 means never.
    pub kill_every_ms: u64,
}

impl Realism {
    /// Drivers accept at once, estimates are exact, and messages take 2 ms.
    pub const NONE: Self = Self {
        acceptance_pct: 100,
        response_ms: (0, 0),
        noise_pct: 0,
        delay_ms: (2, 2),
        loss_pct: 0,
        kill_every_ms: 0,
    };
    /// All disturbances are on.
    pub const ALL: Self = Self {
        acceptance_pct: 85,
        response_ms: (2_000, 8_000),
        noise_pct: 20,
        delay_ms: (1, 50),
        loss_pct: 1,
        kill_every_ms: 600_000,
    };

    /// Returns all disturbances, then all except one in turn, then none, each with a name.
    pub fn switches() -> Vec<(&'static str, Self)> {
        let all = Self::ALL;
        let none = Self::NONE;
        vec![
            ("all on", all),
            ("no declines", Self { acceptance_pct: none.acceptance_pct, ..all }),
            ("answers at once", Self { response_ms: none.response_ms, ..all }),
            ("exact estimates", Self { noise_pct: none.noise_pct, ..all }),
            ("quick messages", Self { delay_ms: none.delay_ms, loss_pct: none.loss_pct, ..all }),
            ("nobody killed", Self { kill_every_ms: none.kill_every_ms, ..all }),
            ("all off", none),
        ]
    }
}

/// The random draws of one run.
#[derive(Debug, Clone, Copy)]
pub struct Draws {
    /// Seed of all draws.
    pub seed: u64,
    /// The disturbances of the run.
    pub realism: Realism,
}

impl Draws {
    fn draw(&self, what: u8, a: usize, b: u64) -> u64 {
        let mut bytes = [0; 25];
        bytes[0] = what;
        bytes[1..9].copy_from_slice(&self.seed.to_le_bytes());
        bytes[9..17].copy_from_slice(&(a as u64).to_le_bytes());
        bytes[17..].copy_from_slice(&b.to_le_bytes());
        frozen_hash(&bytes)
    }

    fn between(&self, what: u8, a: usize, b: u64, bounds: (u64, u64)) -> u64 {
        let (least, most) = bounds;
        least + self.draw(what, a, b) % (most - least + 1)
    }

    /// Returns whether a driver accepts a rider, and the time until the response in milliseconds.
    pub fn respond(&self, rider: usize, car: usize) -> (bool, u64) {
        let yes = self.draw(1, rider, car as u64) % 100 < self.realism.acceptance_pct.into();
        (yes, self.between(2, rider, car as u64, self.realism.response_ms))
    }

    /// Returns the estimate of a drive that takes `ms`, in milliseconds. The error is a sum of four
    /// uniform parts, so it lies within 3.5 standard deviations.
    pub fn estimate(&self, rider: usize, car: usize, ms: u64) -> u64 {
        let Realism { noise_pct, .. } = self.realism;
        if noise_pct == 0 {
            return ms;
        }
        let draw = self.draw(3, rider, car as u64);
        let sum: u64 = (0..4).map(|part| draw >> (16 * part) & 0xffff).sum();
        // Four uniforms have a standard deviation of 65,536 / sqrt(3).
        let off = (sum as f64 - 131_070.0) / 37_837.0 * f64::from(noise_pct) / 100.0;
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "clamped")]
        let factor_pct = ((1.0 + off).clamp(0.2, 2.0) * 100.0) as u64;
        ms * factor_pct / 100
    }

    /// Returns how long the `n`th message about a rider takes, in milliseconds.
    pub fn delay_ms(&self, rider: usize, n: u64) -> u64 {
        self.between(4, rider, n, self.realism.delay_ms)
    }

    /// Returns the highest surge that a rider accepts: a number between 0 and 1 to the power of
    /// `-1 / elasticity`, at most [`ACCEPTED_MAX`].
    pub fn accepted_surge(&self, rider: usize, elasticity: f64) -> f64 {
        // The upper 53 bits, which `f64` has exactly. Zero would give infinity.
        let number = ((self.draw(7, rider, 0) >> 11) + 1) as f64 / (1_u64 << 53) as f64;
        number.powf(-1.0 / elasticity).min(ACCEPTED_MAX)
    }

    /// Returns whether a rider is among the `pct` percent who are willing to share their ride.
    pub fn is_willing(&self, rider: usize, pct: u8) -> bool {
        self.draw(8, rider, 0) % 100 < pct.into()
    }

    /// Returns whether a rider is among the `pct` percent who book for later.
    pub fn books_ahead(&self, rider: usize, pct: u8) -> bool {
        self.draw(9, rider, 0) % 100 < pct.into()
    }

    /// Returns whether a rider is among the `pct` percent who book by telephone.
    pub fn calls(&self, rider: usize, pct: u8) -> bool {
        self.draw(10, rider, 0) % 100 < pct.into()
    }

    /// Returns a rider's hidden patience, in milliseconds.
    pub fn patience_ms(&self, rider: usize) -> u64 {
        self.between(11, rider, 0, PATIENCE_MS)
    }

    /// Returns some number, for tests that need different places with every seed.
    #[cfg(test)]
    pub(crate) fn arbitrary_number(&self, n: usize) -> u64 {
        self.draw(6, n, 0)
    }

    /// Returns whether the `n`th claim of a rider is lost.
    pub fn is_claim_lost(&self, rider: usize, n: u64) -> bool {
        self.draw(5, rider, n) % 100 < self.realism.loss_pct.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_are_the_same_for_the_same_pair_and_spread_as_told() {
        let draws = Draws { seed: 1, realism: Realism::ALL };
        assert_eq!(draws.respond(3, 4), draws.respond(3, 4));
        let n = 20_000;
        let yes = (0..n).filter(|i| draws.respond(*i, 7).0).count();
        assert!((16_700..17_300).contains(&yes), "{yes} of 20,000 accepted");
        assert!((0..n).all(|i| (2_000..=8_000).contains(&draws.respond(i, 1).1)));
        let off: Vec<f64> = (0..n).map(|i| draws.estimate(i, 9, 100_000) as f64 - 1e5).collect();
        let mean = off.iter().sum::<f64>() / n as f64;
        let sd = (off.iter().map(|off| off * off).sum::<f64>() / n as f64).sqrt();
        assert!(mean.abs() < 1_000.0 && (19_000.0..21_000.0).contains(&sd), "{mean} +- {sd}");
        assert_eq!(Draws { realism: Realism::NONE, ..draws }.estimate(1, 1, 77), 77);
    }
}
