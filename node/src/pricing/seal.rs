//! Prices that clients hold. A node seals the price of a ride into a text, and any node of the
//! cluster honours it later. So no node stores quotes.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use domain::rides::terms::SealedQuote;
use forwarding::random::SeededRandom;
use membership::{KeyRing, Seal};
use proto::codec;
use std::sync::Arc;

/// The longest text that is opened, in characters. A quote has some 200.
const SEALED_LEN_MAX: usize = 1_024;

/// Seals and opens quotes.
#[derive(Debug)]
pub struct QuoteSeal {
    seal: Seal,
    rng: Arc<SeededRandom>,
}

impl QuoteSeal {
    /// Creates the seal of a cluster.
    pub(crate) fn new(cluster: &str, keys: KeyRing, rng: Arc<SeededRandom>) -> Self {
        Self { seal: Seal::with_keys(cluster, keys), rng }
    }

    /// Returns the text for the client.
    pub(crate) fn seal(&self, quote: &SealedQuote) -> String {
        BASE64.encode(self.seal.seal(&mut self.rng.fork(), &codec::encode(quote)))
    }

    /// Opens a text. `None` if this cluster did not seal it, or has removed its key since.
    pub(crate) fn open(&self, text: &str) -> Option<SealedQuote> {
        let bytes = BASE64.decode(Some(text).filter(|text| text.len() <= SEALED_LEN_MAX)?).ok()?;
        codec::decode(&self.seal.open(&bytes)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::policy::Policy;
    use domain::rides::terms::Journey;
    use membership::{ClusterKey, Purpose};
    use proto::record::VehicleType;
    use proto::record::rides::booking::Requirements;
    use proto::{Point, RiderId, WallMs};

    fn at(lat: f64) -> Point {
        Point::from_degrees(lat, 20.0).unwrap()
    }

    fn quote() -> SealedQuote {
        SealedQuote {
            rider: Some(RiderId::from_raw(7)),
            requirements: Requirements::seat(VehicleType::SUV),
            journey: Journey::direct(at(10.0), at(10.1)),
            discount_bp: 0,
            tariff: Policy::default().tariff,
            surge_bp: 12_000,
            until: WallMs(1_000),
        }
    }

    #[test]
    fn only_the_same_cluster_opens_a_quote() {
        let seal = |secret: &str| {
            let key = ClusterKey::derive("c", secret, Purpose::Quote).unwrap();
            QuoteSeal::new("c", key.into(), Arc::new(SeededRandom::from_seed(1)))
        };
        let ours = seal("a secret of sixteen bytes");
        let other = seal("another secret of theirs");
        let text = ours.seal(&quote());
        assert_eq!(ours.open(&text), Some(quote()));
        assert_eq!(other.open(&text), None);
        assert_eq!(ours.open(&text[1..]), None);
        assert_eq!(ours.open(&"A".repeat(SEALED_LEN_MAX + 1)), None);
        assert!(text.len() < 400, "{} characters", text.len());
    }

    #[test]
    fn a_quote_keeps_its_bytes() {
        let (stops, pickup_at) = (vec![at(10.05)], Some(WallMs(900)));
        let journey = Journey { stops, pickup_at, ..quote().journey };
        let quote =
            SealedQuote { journey, tariff: samples::quote().tariff, discount_bp: 500, ..quote() };
        samples::frozen::check_one("node/quote.hex", quote);
    }
}
