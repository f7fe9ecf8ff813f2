//! Converts bills to JSON.

use proto::record::pricing::fare::{Currency, Fare, ONE_BP};

pub(crate) fn fare_lines(fare: &Fare, surge_bp: u32, currency: Currency) -> api::Fare {
    api::Fare {
        base_minor: fare.base_minor,
        distance_minor: fare.distance_minor,
        time_minor: fare.time_minor,
        paused_minor: fare.paused_minor,
        surge_minor: fare.surge_minor,
        discount_minor: fare.discount_minor,
        minimum_minor: fare.minimum_minor,
        agreed_minor: fare.agreed_minor,
        waiting_minor: fare.waiting_minor,
        rounding_minor: fare.rounding_minor(),
        tax_included: fare.tax_included,
        extras_minor: fare.extras_minor,
        tip_minor: fare.tip_minor,
        sponsor_minor: fare.sponsored.map_or(0, |share| share.minor),
        subtotal_minor: fare.subtotal_minor,
        tax_minor: fare.tax_minor,
        total_minor: fare.total_minor,
        surge_multiplier: f64::from(surge_bp) / f64::from(ONE_BP),
        currency: currency.to_string(),
    }
}
