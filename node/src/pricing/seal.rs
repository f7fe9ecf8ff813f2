//! Prices that clients hold. A node seals the price of a ride into a text, and any node of the
//! cluster honours it later. So no node stores quotes.

use crate::random::SeededRandom;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use domain::geo::distance_m;
use membership::{KeyRing, Seal};
use proto::record::pricing::fare::{ONE_BP, Quote, Tariff};
use proto::record::rides::booking::Need;
use proto::units::Point;
use proto::{Code, RiderId, WallMs, codec};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// How long a quote is valid, in milliseconds.
pub(crate) const QUOTE_TTL_MS: u64 = 180_000;
/// How far pickup and destination may each move after the quote, in metres. Riders correct the pin.
const MOVED_MAX_M: u32 = 200;
/// The longest text that is opened, in characters. A quote has some 200.
const SEALED_LEN_MAX: usize = 1_024;

/// Where and when a ride goes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RidePlan {
    pub(crate) pickup: Point,
    pub(crate) stops: Vec<Point>,
    pub(crate) destination: Point,
    /// `None` if the ride begins at once.
    pub(crate) pickup_at: Option<WallMs>,
}

impl RidePlan {
    /// Returns a way without stops that begins at once.
    pub(crate) const fn direct(pickup: Point, destination: Point) -> Self {
        Self { pickup, stops: Vec::new(), destination, pickup_at: None }
    }

    /// Returns the places after the pickup, in their order.
    pub(crate) fn waypoints(&self) -> impl Iterator<Item = Point> {
        self.stops.iter().copied().chain([self.destination])
    }
}

/// The price of a ride, as sealed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SealedQuote {
    /// The rider who requested it. `None` if a gateway requested it for no rider in particular.
    pub(crate) rider: Option<RiderId>,
    pub(crate) need: Need,
    pub(crate) way: RidePlan,
    pub(crate) tariff: Tariff,
    pub(crate) surge_bp: u32,
    pub(crate) discount_bp: u32,
    pub(crate) until: WallMs,
}

impl SealedQuote {
    /// Returns true if the quote holds for this booking. The types that may serve it too, and the
    /// prices, may have changed since.
    pub(crate) fn covers(&self, rider: RiderId, need: &Need, way: &RidePlan, now: WallMs) -> bool {
        let Need { city, kind, also: _, capabilities, seats, company: _ } = *need;
        let quoted = &self.need;
        now < self.until
            && self.rider.is_none_or(|own| own == rider)
            && (quoted.city, quoted.kind, quoted.capabilities, quoted.seats)
                == (city, kind, capabilities, seats)
            && is_near(self.way.pickup, way.pickup)
            && is_near(self.way.destination, way.destination)
            && self.is_for(need, way)
    }

    /// Returns true if the quote has the company, the stops and the time of a booking. If not, the rider has seen the
    /// price of something else.
    pub(crate) fn is_for(&self, need: &Need, way: &RidePlan) -> bool {
        let RidePlan { stops, pickup_at, .. } = &self.way;
        (self.need.company, stops.len(), *pickup_at)
            == (need.company, way.stops.len(), way.pickup_at)
            && stops.iter().zip(&way.stops).all(|(quoted, booked)| is_near(*quoted, *booked))
    }
}

fn is_near(quoted: Point, booked: Point) -> bool {
    distance_m(quoted, booked) <= MOVED_MAX_M
}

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

/// Returns the tariff and the surge of a new booking. `held` is the rider's quote, and `now` the
/// current price. `is_valid` is true if the quote holds for this booking.
///
/// | quote | price now | result |
/// |---|---|---|
/// | valid | any | the quote's tariff, and the lower of both surges |
/// | not valid | another tariff, or less discount | the rider has to see the price first |
/// | not valid, or none | surge above 1.0 | the same |
/// | not valid, or none | the same tariff, surge 1.0 | the current tariff |
pub(crate) fn agreed_price(
    held: Option<&SealedQuote>,
    is_valid: bool,
    now: &Quote,
) -> Result<(Tariff, u32), Code> {
    match held {
        Some(held) if is_valid => Ok((held.tariff, held.surge_bp.min(now.surge_bp))),
        Some(held) if held.tariff != now.tariff || held.discount_bp > now.discount_bp => {
            Err(Code::PriceChanged)
        }
        Some(_) | None if now.surge_bp > ONE_BP => Err(Code::PriceChanged),
        Some(_) | None => Ok((now.tariff, now.surge_bp)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::policy::Policy;
    use membership::{ClusterKey, Purpose};
    use proto::record::VehicleType;

    fn at(lat: f64) -> Point {
        Point::from_degrees(lat, 20.0).unwrap()
    }

    fn quote() -> SealedQuote {
        SealedQuote {
            rider: Some(RiderId::from_raw(7)),
            need: Need::seat(VehicleType::SUV),
            way: RidePlan::direct(at(10.0), at(10.1)),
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
    fn a_booking_never_costs_more_than_its_rider_was_shown() {
        let shown = quote();
        let dearer = Tariff { base_minor: 999, ..shown.tariff };
        for (held, surge_now, result) in [
            (Some(&shown), 15_000, Ok((shown.tariff, 12_000))),
            (Some(&shown), 11_000, Ok((shown.tariff, 11_000))),
            (Some(&shown), ONE_BP, Ok((shown.tariff, ONE_BP))),
            (None, ONE_BP, Ok((dearer, ONE_BP))),
            (None, 11_000, Err(Code::PriceChanged)),
        ] {
            let now = domain::pricing::fare::quote(dearer, surge_now, 5_000, 600);
            let agreed = agreed_price(held, held.is_some(), &now);
            assert_eq!(agreed, result, "{held:?}, surge {surge_now}");
        }
    }

    #[test]
    fn a_rider_sees_a_new_tariff_before_they_book_with_an_expired_quote() {
        let expired = quote();
        let agreed_price = |tariff| {
            let now = domain::pricing::fare::quote(tariff, ONE_BP, 5_000, 600);
            agreed_price(Some(&expired), false, &now)
        };
        let evening = Tariff { base_minor: 999, ..expired.tariff };
        assert_eq!(agreed_price(evening), Err(Code::PriceChanged));
        assert_eq!(agreed_price(expired.tariff), Ok((expired.tariff, ONE_BP)));
    }

    #[test]
    fn a_quote_holds_for_its_rider_ride_and_time() {
        let quote = quote();
        let rider = RiderId::from_raw(7);
        let need = quote.need;
        let holds = |rider, need, from, to, now| {
            quote.covers(rider, &need, &RidePlan::direct(from, to), WallMs(now))
        };
        assert!(holds(rider, need, at(10.0), at(10.1), 999));
        assert!(holds(rider, need, at(10.0015), at(10.1), 0), "167 m away");
        assert!(!holds(rider, need, at(10.002), at(10.1), 0), "222 m away");
        assert!(!holds(rider, need, at(10.0), at(10.2), 0));
        assert!(!holds(rider, need, at(10.0), at(10.1), 1_000));
        assert!(!holds(RiderId::from_raw(8), need, at(10.0), at(10.1), 0));
        assert!(!holds(rider, Need { seats: 2, ..need }, at(10.0), at(10.1), 0));
        let also = Need { also: need.also.with(VehicleType::SEDAN), ..need };
        assert!(holds(rider, also, at(10.0), at(10.1), 0));
    }

    #[test]
    fn a_quote_keeps_its_bytes() {
        let (stops, pickup_at) = (vec![at(10.05)], Some(WallMs(900)));
        let way = RidePlan { stops, pickup_at, ..quote().way };
        let quote =
            SealedQuote { way, tariff: samples::quote().tariff, discount_bp: 500, ..quote() };
        samples::frozen::check_one("node/quote.hex", quote);
    }
}
