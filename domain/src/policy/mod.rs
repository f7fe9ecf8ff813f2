//! The dispatch policy: all settings of dispatch with unit and default. Each value is a product
//! decision, not a protocol timer. If all of them are shortened by the same factor, the city only
//! runs faster.

pub mod app_version;
mod calendar;
pub mod city;
pub mod country;
pub mod flags;
pub mod rulebook;
pub mod rules;
pub mod tenants;
pub mod zone;

use crate::geo::straight_drive;
use crate::policy::zone::QueueZones;
use crate::pricing::surge::Limits;
use proto::Point;
use proto::record::payments::{Method, PaymentTerms};
use proto::record::people::vehicle::VehicleTypes;
use proto::record::pricing::fare::{DistanceUnit, ONE_BP, Quote, Tariff};
use serde::{Deserialize, Serialize};

/// Upper limit of `search_drivers`: as many as one search returns at most.
const SEARCH_DRIVERS_MAX: u16 = 128;

/// Upper limit of `reassign_max`. Each change needs an offer, and a booking has at most 64.
const REASSIGN_LIMIT: u16 = 8;
/// Upper limit of `fairness_max_ms`. A larger credit would change the order instead of breaking
/// ties.
const FAIRNESS_LIMIT_MS: u32 = 600_000;
/// Lower limit of `reassign_every_ms`. Each period costs a search for every booking whose driver is
/// on the way.
const REASSIGN_INTERVAL_MIN_MS: u32 = 100;

/// Upper limit of surge, in basis points.
const SURGE_LIMIT_BP: u32 = 25_000;
/// Limits of `safety_answer_ms`. Most riders need some seconds to find their phone.
const SAFETY_ANSWER_MS: std::ops::RangeInclusive<u32> = 1_000..=3_600_000;
/// Lower limit of `top_speed_kmh`. Below it, honest rides in a city would be cut.
const TOP_SPEED_MIN_KMH: u32 = 30;
/// Upper limit of `strikes_ban_s`: 30 days.
const BAN_MAX_S: u32 = 30 * 24 * 60 * 60;

/// Upper limit of the number of `extras`.
pub const EXTRAS_MAX: usize = 8;
/// Upper limit of the name of one, in characters.
const EXTRA_NAME_MAX: usize = 32;

/// The current settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Policy {
    /// How long a driver has to respond to an offer, in milliseconds.
    pub offer_ttl_ms: u32,
    /// How long the driver's phone shows an offer, in milliseconds. At most `offer_ttl_ms`. It is
    /// also the first backoff before a driver who missed an offer is asked again.
    pub offer_shown_ms: u32,
    /// An offer is shown for at least this long if only a push notification reaches its driver, in
    /// milliseconds.
    pub pushed_offer_ms: u32,
    /// How long riders wait for their car, from the booking to the pickup, in milliseconds. While
    /// fitting cars are on duty, a booking searches for so long. With 0, it ends after
    /// `booking_ttl_ms`.
    pub rider_wait_ms: u32,
    /// How long a booking searches while no fitting car is on duty within reach, in milliseconds.
    pub booking_ttl_ms: u32,
    /// How long a booking that staff have made searches in any case, in milliseconds. Its caller
    /// cannot try again with a tap.
    pub desk_ttl_ms: u32,
    /// How long one radius is searched before the next, wider one, in milliseconds.
    pub attempt_ms: u32,
    /// How many free drivers a booking wants to choose from, 1 to 128. The search widens at once
    /// until it has found so many who may come. There are three radii.
    pub search_drivers: u16,
    /// Maximum number of offers of one booking that are pending at once, 1 to 64.
    pub max_offers_per_attempt: u16,
    /// How long claims on a contended driver are collected, in milliseconds.
    pub claim_window_ms: u32,
    /// How long a granted claim reserves its driver, in milliseconds.
    pub claim_reserve_ms: u32,
    /// Maximum driving time of a driver to the pickup, in milliseconds.
    pub pickup_cap_ms: u32,
    /// Weight of a booking's waiting time against pickup time where several want one driver, in
    /// percent. With 100 the longest waiting booking wins, with 0 the nearest.
    pub age_weight_pct: u16,
    /// Weight of the ride's duration against a booking where several want one driver, in percent.
    /// Where cars are scarce, serving short rides first serves more riders.
    pub ride_weight_pct: u16,
    /// Drivers whose trip ends within this time, in milliseconds, are offered the booking as their
    /// next ride if they would arrive first, except in a shortage. 0 turns this off.
    pub next_within_ms: u32,
    /// The surcharge for such a driver, in milliseconds: they must reach the pickup this much
    /// sooner than a free one, because the end of their trip is only an estimate.
    pub next_gain_ms: u32,
    /// How long after its planned pickup a next ride waits for the driver's earlier trip to end, in
    /// milliseconds. Then another booking replaces it, for free drivers only. It is also the
    /// shortest [grace](crate::matching::reassign::grace_ms) of any driver.
    pub next_patience_ms: u32,
    /// How much longer than the direct ride a shared ride or a delivery may take, in milliseconds.
    pub detour_max_ms: u32,
    /// How much later bookings may delay the planned pickup of such a ride, in milliseconds.
    pub pickup_slack_ms: u32,
    /// How long a car is expected to stand at each stop, and at the end of a ride, in milliseconds.
    pub stop_ms: u32,
    /// The discount of a shared ride, in basis points of the fare.
    pub share_discount_bp: u32,
    /// How long a driver waits for a rider or a recipient before they may give up, in milliseconds.
    pub no_show_ms: u32,
    /// Like `no_show_ms`, for a shared ride, whose other riders wait too.
    pub no_show_shared_ms: u32,
    /// How long before its pickup a booking for later begins to search, in milliseconds.
    pub schedule_lead_ms: u32,
    /// Addition to a driver's cost for each of their capabilities that the booking does not need,
    /// in milliseconds. It keeps drivers with rare capabilities for the bookings that need them.
    pub spare_capability_ms: u32,
    /// Addition to the cost of a driver with five ratings or more, for each star that their mean is
    /// below five, in milliseconds.
    pub rating_weight_ms: u32,
    /// A driver who has declined or missed this many offers within a minute gets none until the
    /// first of them is a minute old. 0 turns this off.
    pub offers_per_minute_max: u16,
    /// The lowest version of each app that may launch, book and go online, as in `rider-ios/4.2`.
    pub app_versions_min: Vec<String>,
    /// Credit for a driver's waiting time since the last ride, in percent of it. The driver's cost
    /// is lower by that much. 0 turns this off.
    pub fairness_pct: u16,
    /// Maximum credit for waiting, in milliseconds. It should only break ties: larger values made
    /// riders wait longer where cars are plentiful.
    pub fairness_max_ms: u32,
    /// Assumed driving speed of estimates, in centimetres a second.
    pub speed_cms: u32,
    /// Length of a road in percent of the straight line, at least 100.
    pub detour_pct: u32,
    /// True if driving times follow the roads on nodes that have them. If false, all estimates use
    /// the straight line, `speed_cms` and `detour_pct`.
    pub roads_eta: bool,
    /// Positions older than this are not matched, in milliseconds since the node received them.
    pub fresh_ms: u32,
    /// How often a booking may change to a better driver before its pickup. 0 means never.
    pub reassign_max: u16,
    /// How much sooner the new driver must arrive, in milliseconds.
    pub reassign_gain_ms: u32,
    /// A driver nearer to the pickup than this is not replaced, in milliseconds of estimated
    /// driving.
    pub reassign_left_ms: u32,
    /// A driver is replaced only within this time after their offer, in milliseconds. That includes
    /// `offer_ttl_ms` for the response of the new driver.
    pub reassign_within_ms: u32,
    /// Minimum time that a booking keeps each driver, in milliseconds.
    pub reassign_rest_ms: u32,
    /// Interval between searches for a better driver, in milliseconds.
    pub reassign_every_ms: u32,
    /// A booking whose first choice needs this long to the pickup calls an idle car to its area, in
    /// milliseconds. So does one that finds no car. 0 turns [advice](crate::matching::advice) off.
    pub advice_pickup_ms: u32,
    /// How long a driver must have waited without advice to get some, in milliseconds. A rider
    /// calls at most one car in this time.
    pub advice_rest_ms: u32,
    /// The prices of rides. The currency is that of the city, and the unit of distance that of its
    /// country.
    pub tariff: Tariff,
    /// The tolls and surcharges that a driver may add to a private ride, at most eight.
    pub extras: Vec<AllowedExtra>,
    /// The lowest surge, in basis points. If it equals the highest one, surge is fixed.
    pub surge_min_bp: u32,
    /// The highest surge, in basis points. 10,000 turns surge off.
    pub surge_max_bp: u32,
    /// Up to three vehicle types that may serve a booking too, at its price.
    #[serde(with = "proto::record::people::vehicle::names")]
    pub also_vehicles: VehicleTypes,
    /// Seats of a vehicle class that names none.
    pub seats: u8,
    /// Half of the width of a quote's price range, in percent.
    pub quote_range_pct: u8,
    /// The order in which apps show rides.
    pub ride_order: RideOrder,
    /// Number of strikes after which a rider or driver is banned. 0 means never. Rules can change
    /// this and the next setting for whole cities only.
    pub strikes_max: u8,
    /// Duration of that ban, in seconds.
    pub strikes_ban_s: u32,
    /// How long a rider has to answer whether they are safe, in milliseconds. They are asked if the
    /// ride leaves its way, stops for long or takes much too long. Without an answer, support is
    /// told. 0 means that the cluster asks nobody.
    pub safety_answer_ms: u32,
    /// The code that a driver must enter to start a trip.
    pub start_code: StartRule,
    /// The zones. In those with a queue, drivers are offered bookings in order of arrival.
    pub queue_zones: QueueZones,
    /// The payment methods that a booking may name, of `CASH`, `CARD`, `WALLET` and `EXTERNAL`.
    /// The first one is the default. For `CARD`, the cluster charges the saved card. For `CASH`,
    /// the driver collects the fare and reports it. If the list is empty, a booking may name any
    /// method but `WALLET`, and the cluster keeps no accounts.
    pub payment_methods: Vec<Method>,
    /// How long a rider may book although the result of an earlier payment is unknown, in
    /// milliseconds. Riders can thus book while the payment service is down.
    pub payment_grace_ms: u64,
    /// The highest mean speed of a ride, in km/h. No rider is billed for more distance than it
    /// allows between start and end. A simulated city that runs faster than the clock needs a
    /// multiple. 0 believes every step of a driver; it is for tests whose rides take no time.
    pub top_speed_kmh: u32,
}

/// A toll or a surcharge that drivers may add to a bill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AllowedExtra {
    /// The name on the receipt, 1 to 32 characters.
    pub name: String,
    /// The highest amount for one ride, in minor units.
    pub max_minor: u32,
}

/// Returns true if a list of extras is short enough, and each has a name of its own and an amount.
fn are_valid(extras: &[AllowedExtra]) -> bool {
    let is_valid = |(place, AllowedExtra { name, max_minor }): (usize, &AllowedExtra)| {
        (1..=EXTRA_NAME_MAX).contains(&name.chars().count())
            && !name.chars().any(char::is_control)
            && *max_minor > 0
            && extras[..place].iter().all(|earlier| earlier.name != *name)
    };
    extras.len() <= EXTRAS_MAX && extras.iter().enumerate().all(is_valid)
}

/// The code that a driver must enter to start a trip.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StartRule {
    /// No code.
    #[default]
    None,
    /// Four random digits for each trip.
    PerTrip,
    /// The four digits that the rider registered with. Random digits if there are none.
    Pin,
}

/// The order of the rides of a quote.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RideOrder {
    /// The lowest price first.
    #[default]
    Cheapest,
    /// The nearest car first.
    Soonest,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            offer_ttl_ms: 15_000,
            offer_shown_ms: 10_000,
            pushed_offer_ms: 30_000,
            rider_wait_ms: 900_000,
            booking_ttl_ms: 60_000,
            desk_ttl_ms: 3_600_000,
            attempt_ms: 20_000,
            search_drivers: 1,
            max_offers_per_attempt: 1,
            claim_window_ms: 300,
            claim_reserve_ms: 500,
            pickup_cap_ms: 1_200_000,
            age_weight_pct: 15,
            ride_weight_pct: 10,
            next_within_ms: 600_000,
            next_gain_ms: 120_000,
            next_patience_ms: 180_000,
            detour_max_ms: 300_000,
            pickup_slack_ms: 120_000,
            stop_ms: 30_000,
            share_discount_bp: 2_500,
            no_show_ms: 300_000,
            no_show_shared_ms: 120_000,
            schedule_lead_ms: 600_000,
            spare_capability_ms: 0,
            rating_weight_ms: 0,
            offers_per_minute_max: 6,
            app_versions_min: Vec::new(),
            fairness_pct: 0,
            fairness_max_ms: 15_000,
            speed_cms: 600,
            detour_pct: 130,
            roads_eta: true,
            fresh_ms: 10_000,
            reassign_max: 1,
            reassign_gain_ms: 120_000,
            reassign_within_ms: 120_000,
            reassign_left_ms: 20_000,
            reassign_rest_ms: 30_000,
            reassign_every_ms: 5_000,
            advice_pickup_ms: 180_000,
            advice_rest_ms: 600_000,
            tariff: Tariff {
                currency: "EUR".parse().expect("three capital letters"),
                base_minor: 250,
                per_distance_minor: 120,
                per_minute_minor: 30,
                per_paused_minute_minor: 30,
                minimum_minor: 600,
                tax_bp: 700,
                platform_bp: 2_000,
                driver_minute_minor: 0,
                cancel_free_ms: 120_000,
                cancel_fee_minor: 400,
                fixed_minor: 0,
                taximeter: false,
                tax_included: false,
                wait_free_ms: Tariff::usual_wait_free_ms(),
                daily_allowance_minor: None,
                notice_ms: Tariff::usual_notice_ms(),
                distance_unit: DistanceUnit::Km,
                round_to_minor: None,
            },
            extras: Vec::new(),
            surge_min_bp: ONE_BP,
            surge_max_bp: ONE_BP,
            also_vehicles: VehicleTypes::default(),
            seats: 4,
            quote_range_pct: 15,
            ride_order: RideOrder::Cheapest,
            strikes_max: 0,
            strikes_ban_s: 900,
            safety_answer_ms: 0,
            start_code: StartRule::None,
            queue_zones: QueueZones::default(),
            payment_methods: Vec::new(),
            payment_grace_ms: 3_600_000,
            top_speed_kmh: crate::pricing::meter::TOP_SPEED_KMH,
        }
    }
}

/// An invalid setting.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field} {problem}")]
pub struct PolicyError {
    pub field: &'static str,
    /// What is wrong, and which values are valid.
    pub problem: String,
}

impl Policy {
    /// Returns the bounds of surge. `is_off` is true while an operator has turned surge off.
    pub const fn surge_limits(&self, is_off: bool) -> Limits {
        if is_off {
            Limits::OFF
        } else {
            Limits { min_bp: self.surge_min_bp, max_bp: self.surge_max_bp }
        }
    }

    /// Returns how a booking is paid that names no method.
    pub fn default_payment(&self) -> PaymentTerms {
        let method = self.payment_methods.first().copied().unwrap_or(Method::External);
        PaymentTerms { method, grace_ms: self.payment_grace_ms, reserve_minor: 0 }
    }
    /// Returns the quote for a ride in a straight line, without surge.
    pub fn quote(&self, from: Point, to: Point) -> Quote {
        let drive = straight_drive(from, to, self.speed_cms, self.detour_pct);
        crate::pricing::fare::quote(self.tariff, ONE_BP, drive.road_m, drive.seconds())
    }
    /// Returns how much longer a pushed offer lasts than any other, in milliseconds. Its driver
    /// must unlock the phone.
    pub const fn pushed_offer_extra_ms(&self) -> u32 {
        self.pushed_offer_ms.saturating_sub(self.offer_shown_ms)
    }

    /// Checks that the values are valid and fit together.
    pub fn check(&self) -> Result<(), PolicyError> {
        let refuse = |field, problem: &str| Err(PolicyError { field, problem: problem.into() });
        if self.offer_ttl_ms == 0 || self.booking_ttl_ms == 0 || self.attempt_ms == 0 {
            return refuse("offer_ttl_ms, booking_ttl_ms, attempt_ms", "must be above 0");
        }
        if self.offer_shown_ms > self.offer_ttl_ms {
            return refuse("offer_shown_ms", "must be at most offer_ttl_ms");
        }
        if !(1..=SEARCH_DRIVERS_MAX).contains(&self.search_drivers) {
            return refuse("search_drivers", "must be 1 to 128");
        }
        if self.max_offers_per_attempt == 0 || self.max_offers_per_attempt > 64 {
            return refuse("max_offers_per_attempt", "must be 1 to 64");
        }
        if self.claim_window_ms >= self.claim_reserve_ms {
            return refuse("claim_window_ms", "must be below claim_reserve_ms");
        }
        if self.age_weight_pct > 100 {
            return refuse("age_weight_pct", "must be at most 100");
        }
        if self.ride_weight_pct > 100 {
            return refuse("ride_weight_pct", "must be at most 100");
        }
        if self.fairness_pct > 100 || self.fairness_max_ms > FAIRNESS_LIMIT_MS {
            return refuse("fairness_pct, fairness_max_ms", "must be at most 100, and 600000");
        }
        if self.speed_cms == 0 || self.detour_pct < 100 {
            return refuse("speed_cms, detour_pct", "must be above 0 and at least 100");
        }
        if self.fresh_ms == 0 {
            return refuse("fresh_ms", "must be above 0");
        }
        if self.share_discount_bp > ONE_BP {
            return refuse("share_discount_bp", "must be at most 10000");
        }
        if self.schedule_lead_ms == 0 {
            return refuse("schedule_lead_ms", "must be above 0");
        }
        if self.reassign_max > REASSIGN_LIMIT {
            return refuse("reassign_max", "must be at most 8");
        }
        if self.reassign_every_ms < REASSIGN_INTERVAL_MIN_MS {
            return refuse("reassign_every_ms", "must be at least 100");
        }
        self.check_prices()?;
        self.check_people()
    }

    fn check_prices(&self) -> Result<(), PolicyError> {
        let refuse = |field, problem: &str| Err(PolicyError { field, problem: problem.into() });
        if !are_valid(&self.extras) {
            let problem = "must be at most 8, each with its own name of 1 to 32 characters and a max_minor above 0";
            return refuse("extras", problem);
        }
        if self.tariff.tax_bp > ONE_BP || self.tariff.platform_bp > ONE_BP {
            return refuse("tariff", "must have tax_bp and platform_bp of at most 10000");
        }
        if self.tariff.round_to_minor.is_some_and(|step| !(1..=1_000_000).contains(&step)) {
            return refuse("tariff", "must have a round_to_minor of 1 to 1000000, or none");
        }
        if self.tariff.notice_ms == 0 {
            return refuse(
                "tariff",
                "must have a notice_ms above 0, or nobody can object to a bill",
            );
        }
        let surge = ONE_BP..=SURGE_LIMIT_BP;
        if !surge.contains(&self.surge_min_bp)
            || !surge.contains(&self.surge_max_bp)
            || self.surge_min_bp > self.surge_max_bp
        {
            let problem = "must be 10000 to 25000, and surge_min_bp at most surge_max_bp";
            return refuse("surge_min_bp, surge_max_bp", problem);
        }
        if self.quote_range_pct > 50 {
            return refuse("quote_range_pct", "must be at most 50");
        }
        Ok(())
    }

    fn check_people(&self) -> Result<(), PolicyError> {
        let refuse = |field, problem: &str| Err(PolicyError { field, problem: problem.into() });
        if !(1..=64).contains(&self.seats) {
            return refuse("seats", "must be 1 to 64");
        }
        if self.strikes_max > 0 && !(60..=BAN_MAX_S).contains(&self.strikes_ban_s) {
            return refuse("strikes_ban_s", "must be 60 to 2592000");
        }
        if self.safety_answer_ms > 0 && !SAFETY_ANSWER_MS.contains(&self.safety_answer_ms) {
            return refuse("safety_answer_ms", "must be 0, or 1000 to 3600000");
        }
        if let Some(problem) = self.queue_zones.problem() {
            return refuse("queue_zones", &problem);
        }
        if !app_version::are_valid(&self.app_versions_min) {
            return refuse("app_versions_min", "must be up to 32 versions, as in rider-ios/4.2");
        }
        let methods = &self.payment_methods;
        if methods.contains(&Method::Account) || methods.len() >= Method::ALL.len() {
            return refuse("payment_methods", "must be a list of CASH, CARD, WALLET and EXTERNAL");
        }
        if (1..TOP_SPEED_MIN_KMH).contains(&self.top_speed_kmh) {
            return refuse("top_speed_kmh", "must be 0, or at least 30");
        }
        Ok(())
    }
    /// Refuses new base values with which no booking would get a driver. [`Self::check`] allows
    /// them: nodes must accept a stored policy that has them, and a rule may set them for some
    /// bookings.
    pub fn check_new(&self) -> Result<(), PolicyError> {
        if self.offer_shown_ms == 0 || self.pickup_cap_ms == 0 {
            let field = "offer_shown_ms, pickup_cap_ms";
            return Err(PolicyError { field, problem: "must be above 0".into() });
        }
        let currency = crate::policy::city::currency(&self.tariff.currency.to_string());
        currency.map_err(|why| PolicyError { field: "tariff.currency:", problem: why })?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_fit_together() {
        assert_eq!(Policy::default().check(), Ok(()));
    }

    #[test]
    fn values_that_cannot_be_meant_are_named() {
        let shown = Policy { offer_shown_ms: 20_000, ..Policy::default() };
        assert_eq!(shown.check().map_err(|e| e.field), Err("offer_shown_ms"));
        for dark in [
            Policy { offer_shown_ms: 0, ..Policy::default() },
            Policy { pickup_cap_ms: 0, ..Policy::default() },
        ] {
            assert_eq!(dark.check(), Ok(()), "a stored policy stays in use");
            assert_eq!(dark.check_new().map_err(|e| e.field), Err("offer_shown_ms, pickup_cap_ms"));
        }
        let invoiced = Policy { payment_methods: vec![Method::Account], ..Policy::default() };
        assert_eq!(invoiced.check().map_err(|e| e.field), Err("payment_methods"));
        let hasty = Policy { safety_answer_ms: 999, ..Policy::default() };
        assert_eq!(hasty.check().map_err(|e| e.field), Err("safety_answer_ms"));
        let nobody = Policy { search_drivers: 0, ..Policy::default() };
        assert_eq!(nobody.check().map_err(|e| e.field), Err("search_drivers"));
    }
}
