//! Prices that clients hold. A node seals the price of a ride into a text, and any node of the
//! cluster honours it later. So no node stores quotes.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use domain::rides::terms::SealedQuote;
use forwarding::random::SeededRandom;
use membership::{KeyRing, Seal};
use proto::{Code, codec};
use std::sync::Arc;

/// The longest text that is opened, in characters. A quote has some 200.
const SEALED_LEN_MAX: usize = 1_024;

/// The beginning of a sponsored quote. It shows that a booking must be refused if the rest cannot
/// be opened. Base64 has no dot.
const SPONSORED: &str = "s.";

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
        let text = BASE64.encode(self.seal.seal(&mut self.rng.fork(), &codec::encode(quote)));
        if quote.sponsor.is_some() { format!("{SPONSORED}{text}") } else { text }
    }

    /// Opens a text. `None` if this cluster did not seal it, or has removed its key since.
    ///
    /// # Errors
    /// `SPONSOR_EXPIRED` in place of `None`, if the quote was sponsored.
    pub(crate) fn open(&self, text: &str) -> Result<Option<SealedQuote>, Code> {
        match text.strip_prefix(SPONSORED) {
            Some(text) => self.decode(text).map(Some).ok_or(Code::SponsorExpired),
            None => Ok(self.decode(text)),
        }
    }

    fn decode(&self, text: &str) -> Option<SealedQuote> {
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
            sponsor: None,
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
        assert_eq!(ours.open(&text), Ok(Some(quote())));
        assert_eq!(other.open(&text), Ok(None));
        assert_eq!(ours.open(&text[1..]), Ok(None));
        assert_eq!(ours.open(&"A".repeat(SEALED_LEN_MAX + 1)), Ok(None));
        let sponsored = SealedQuote { sponsor: Some((samples::sponsor(), 7)), ..quote() };
        assert_eq!(other.open(&ours.seal(&sponsored)), Err(Code::SponsorExpired));
        assert_eq!(ours.open(&ours.seal(&sponsored)), Ok(Some(sponsored)));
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
