//! Short names for long ids: `r1`, `d2`, `b1`, `o3`, `t1`.

use domain::policy::Policy;
use proto::record::pricing::fare::Quote;
use proto::record::rides::itinerary::JobSpec;
use proto::record::rides::trip::Ended;
use proto::record::{Offer, TripState};
use proto::{BookingId, DriverId, OfferId, PaymentId, RiderId, TripId, WallMs};
use samples::{SLOT, point};

pub(crate) fn number(name: &str) -> u64 {
    name[1..].parse().unwrap()
}

pub(crate) fn rider(name: &str) -> RiderId {
    RiderId::of_name(name)
}

pub(crate) fn driver(name: &str) -> DriverId {
    DriverId::of_name(name)
}

pub(crate) fn booking(name: &str) -> BookingId {
    BookingId::generate(SLOT, WallMs(1), number(name))
}

pub(crate) fn offer_id(name: &str) -> OfferId {
    OfferId::generate(SLOT, WallMs(1), number(name))
}

pub(crate) fn trip(name: &str) -> TripId {
    TripId::generate(SLOT, WallMs(1), number(name))
}

/// Returns the quote of the default policy, so that the scripts show its prices.
pub(crate) fn quote() -> Quote {
    Policy::default().quote(point(), point())
}

pub(crate) fn ended(name: &str) -> Ended {
    Ended::without_bill(trip(name), TripState::Completed)
}

pub(crate) fn offer(id: &str, of: &str, to: &str, attempt: u16) -> Offer {
    let sample = samples::offer(offer_id(id), booking(of), driver(to));
    Offer {
        attempt,
        created_at: WallMs(0),
        distance_m: 400, // not yet at the pickup
        spec: JobSpec { pickup_by: WallMs(22_000), ..sample.spec },
        ..sample
    }
}

/// Replaces ids in the output by their short names.
pub(crate) fn shorten(mut text: String) -> String {
    for n in 1..10 {
        for (id, name) in [
            (rider(&format!("r{n}")).to_string(), format!("r{n}")),
            (driver(&format!("d{n}")).to_string(), format!("d{n}")),
            (booking(&format!("b{n}")).to_string(), format!("b{n}")),
            (offer_id(&format!("o{n}")).to_string(), format!("o{n}")),
            (trip(&format!("t{n}")).to_string(), format!("t{n}")),
            (PaymentId::of(trip(&format!("t{n}"))).to_string(), format!("p{n}")),
        ] {
            text = text.replace(&id, &name);
        }
    }
    text
}
