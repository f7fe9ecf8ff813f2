//! The settings of dispatch, as flags. [`Policy`] defines their meaning and defaults. A flag that
//! is not given keeps the default.

use super::{ConfigError, tariff};
use crate::config::policy_document::PolicyBody;
use actors::policy::{ATTEMPTS, Policy, StartRule};
use std::str::FromStr;

macro_rules! policy_args {
    ($($(#[doc = $doc:literal])* $field:ident: $type:ty, $env:literal;)*) => {
        /// Settings of dispatch, as flags.
        #[derive(Debug, Clone, Default, clap::Args)]
        #[command(next_help_heading = "Policy")]
        pub struct PolicyArgs {
            $($(#[doc = $doc])* #[arg(long, env = $env, value_name = "N")] pub $field: Option<$type>,)*
            /// Pickup cap of each attempt, in percent of --pickup-cap-ms [default: 100,100,100]
            #[arg(long, env = "HANSOM_ATTEMPT_CAP_PCT", value_name = "N,N,N")]
            pub attempt_cap_pct: Option<String>,
            /// Price of rides, as in currency=EUR,base=250,km=120. In minor units: base, km,
            /// minute, pause (per minute), minimum, cancel-fee, driver-minute (the driver's least
            /// pay). In 1/10000: tax-bp, platform-bp. In seconds: cancel-free-s
            #[arg(long, env = "HANSOM_TARIFF", value_name = "NAME=N,...")]
            pub tariff: Option<String>,
            /// Price of rides in one type of vehicle, as in SUV:base=400,km=180. Can be repeated
            #[arg(long, env = "HANSOM_TARIFF_FOR", value_name = "KIND:NAME=N,...", value_delimiter = ' ')]
            pub tariff_for: Vec<String>,
            /// Code that a driver needs to start a trip [default: none]
            #[arg(long, env = "HANSOM_START_CODE", value_name = "RULE")]
            pub start_code: Option<StartCode>,
        }

        /// The code that a driver needs to start a trip.
        #[derive(Debug, Clone, Copy, clap::ValueEnum)]
        pub enum StartCode {
            /// No code
            None,
            /// Four digits that are generated for each trip and shown to its rider
            PerTrip,
            /// The four digits that the rider registered with
            Pin,
        }

        impl PolicyArgs {
            fn over(&self, mut policy: Policy) -> Policy {
                $(if let Some(value) = self.$field { policy.$field = value; })*
                policy
            }
        }
    };
}

policy_args! {
    /// Time that a driver has to answer an offer, in milliseconds [default: 15000]
    offer_ttl_ms: u32, "HANSOM_OFFER_TTL_MS";
    /// Time that the driver's phone shows an offer, in milliseconds [default: 10000]
    offer_shown_ms: u32, "HANSOM_OFFER_SHOWN_MS";
    /// Time that a booking searches for a driver, in milliseconds [default: 60000]
    booking_ttl_ms: u32, "HANSOM_BOOKING_TTL_MS";
    /// Time before a search continues with the next radius, in milliseconds [default: 20000]
    attempt_ms: u32, "HANSOM_ATTEMPT_MS";
    /// Widen the search of a booking until it has N free drivers to choose from, 1 to 128
    /// [default: 1]
    search_drivers: u16, "HANSOM_SEARCH_DRIVERS";
    /// Most offers of one booking that are open at once, 1 to 64 [default: 1]
    max_offers_per_attempt: u16, "HANSOM_MAX_OFFERS_PER_ATTEMPT";
    /// Time to collect the claims of several bookings on one driver, in milliseconds [default: 300]
    claim_window_ms: u32, "HANSOM_CLAIM_WINDOW_MS";
    /// Time that a granted claim reserves the driver, in milliseconds [default: 500]
    claim_reserve_ms: u32, "HANSOM_CLAIM_RESERVE_MS";
    /// Offer a booking only to drivers within this driving time of the pickup, in milliseconds
    /// [default: 300000]
    pickup_cap_ms: u32, "HANSOM_PICKUP_CAP_MS";
    /// Offer a booking only to drivers who arrive within this time after it was made, in
    /// milliseconds; 0 is no limit [default: 0]
    pickup_within_ms: u32, "HANSOM_PICKUP_WITHIN_MS";
    /// Weight of waiting time against pickup time when several bookings compete for one driver, in
    /// percent [default: 100]
    age_weight_pct: u16, "HANSOM_AGE_WEIGHT_PCT";
    /// Weight of a ride's duration against its booking when several bookings compete for one
    /// driver, in percent [default: 10]
    ride_weight_pct: u16, "HANSOM_RIDE_WEIGHT_PCT";
    /// Give a booking priority in this last part of its time, in percent, because it may find no
    /// other driver; 0 is never [default: 33]
    last_chance_pct: u16, "HANSOM_LAST_CHANCE_PCT";
    /// Priority of such a booking, in percent of the time that it has spent in that last part
    /// [default: 200]
    last_chance_weight_pct: u16, "HANSOM_LAST_CHANCE_WEIGHT_PCT";
    /// Priority of a booking that no free driver can reach in time, in milliseconds of pickup time.
    /// It applies while less than a third of a crowd waits [default: 300000]
    stranded_ms: u32, "HANSOM_STRANDED_MS";
    /// Treat a place as crowded while at least this share of its recent bookings waits for a
    /// driver, in percent; 0 is never [default: 19]
    crowded_pct: u16, "HANSOM_CROWDED_PCT";
    /// Weight of waiting time in a crowd, in percent; replaces --age-weight-pct [default: 20]
    crowded_age_weight_pct: u16, "HANSOM_CROWDED_AGE_WEIGHT_PCT";
    /// Let a booking wait for a driver whose trip ends within this time, in milliseconds; 0 waits
    /// for none [default: 5000]
    soon_ms: u32, "HANSOM_SOON_MS";
    /// Time that a rider needs to get out, in milliseconds [default: 30000]
    soon_margin_ms: u32, "HANSOM_SOON_MARGIN_MS";
    /// Offer a booking as the next ride to drivers whose trip ends within this time, in
    /// milliseconds. A driver who accepts is bound to it. 0 is off [default: 0]
    next_within_ms: u32, "HANSOM_NEXT_WITHIN_MS";
    /// Time after its planned pickup at which such a ride gets another driver, in milliseconds
    /// [default: 180000]
    next_patience_ms: u32, "HANSOM_NEXT_PATIENCE_MS";
    /// Longest detour of a shared ride or a delivery, in milliseconds [default: 300000]
    detour_max_ms: u32, "HANSOM_DETOUR_MAX_MS";
    /// Longest delay of its planned pickup by later bookings, in milliseconds [default: 120000]
    pickup_slack_ms: u32, "HANSOM_PICKUP_SLACK_MS";
    /// Expected time that a car stands at each stop, in milliseconds [default: 30000]
    stop_ms: u32, "HANSOM_STOP_MS";
    /// Discount of a shared ride, in 1/10000 of the fare [default: 2500]
    share_discount_bp: u32, "HANSOM_SHARE_DISCOUNT_BP";
    /// Time that a driver waits for a rider or a recipient before they may give up, in milliseconds
    /// [default: 300000]
    no_show_ms: u32, "HANSOM_NO_SHOW_MS";
    /// The same for a shared ride [default: 120000]
    no_show_shared_ms: u32, "HANSOM_NO_SHOW_SHARED_MS";
    /// Time before its pickup at which a booking for later begins to search, in milliseconds
    /// [default: 600000]
    schedule_lead_ms: u32, "HANSOM_SCHEDULE_LEAD_MS";
    /// Cost that each capability adds to a driver if the booking does not need it, in milliseconds
    /// [default: 0]
    spare_capability_ms: u32, "HANSOM_SPARE_CAPABILITY_MS";
    /// Rank drivers higher by this share of the time that they have waited for a ride, in percent;
    /// 0 is off [default: 0]
    fairness_pct: u16, "HANSOM_FAIRNESS_PCT";
    /// Upper limit of that advantage, in milliseconds [default: 15000]
    fairness_max_ms: u32, "HANSOM_FAIRNESS_MAX_MS";
    /// Driving speed in straight-line estimates, in centimetres per second [default: 600]
    speed_cms: u32, "HANSOM_SPEED_CMS";
    /// Length of a road in percent of the straight line [default: 130]
    detour_pct: u32, "HANSOM_DETOUR_PCT";
    /// Bill no more distance than this mean speed allows, in km/h; 0 believes every driver, for
    /// tests [default: 150]
    top_speed_kmh: u32, "HANSOM_TOP_SPEED_KMH";
    /// Ignore positions older than this in searches, in milliseconds [default: 10000]
    fresh_ms: u32, "HANSOM_FRESH_MS";
    /// Give a rider's driver to a booking that no other driver can reach in time, if the rider's
    /// new driver comes at most this much later, in milliseconds; 0 is never [default: 0]
    yield_ms: u32, "HANSOM_YIELD_MS";
    /// How often a booking may change to a better driver before its pickup, at most 8; 0 is never
    /// [default: 0]
    reassign_max: u16, "HANSOM_REASSIGN_MAX";
    /// Change only to a driver who arrives at least this much sooner, in milliseconds [default:
    /// 45000]
    reassign_gain_ms: u32, "HANSOM_REASSIGN_GAIN_MS";
    /// Keep a driver who is nearer to the pickup than this, in milliseconds of driving [default:
    /// 20000]
    reassign_left_ms: u32, "HANSOM_REASSIGN_LEFT_MS";
    /// Shortest time that a booking keeps each driver, in milliseconds [default: 30000]
    reassign_rest_ms: u32, "HANSOM_REASSIGN_REST_MS";
    /// Interval between searches for a better driver, in milliseconds [default: 5000]
    reassign_every_ms: u32, "HANSOM_REASSIGN_EVERY_MS";
}

impl PolicyArgs {
    /// Applies these flags to the default policy and checks the result.
    pub(super) fn into_policy(self) -> Result<PolicyBody, ConfigError> {
        let mut policy = self.over(Policy::default());
        if let Some(list) = &self.attempt_cap_pct {
            policy.attempt_cap_pct = three(list, "attempt-cap-pct", "40,70,100")?;
        }
        policy.tariff = tariff::parse(policy.tariff, self.tariff.as_deref())?;
        let rules = tariff::rules(policy.tariff, &self.tariff_for)?;
        policy.start_code = match self.start_code {
            None | Some(StartCode::None) => StartRule::None,
            Some(StartCode::PerTrip) => StartRule::PerTrip,
            Some(StartCode::Pin) => StartRule::Pin,
        };
        policy.check().map_err(|error| {
            let flags = error.field.replace('_', "-");
            ConfigError::new(format!("--{}: {}", flags.replace(", ", ", --"), error.problem))
        })?;
        Ok(PolicyBody { base: policy, rules })
    }
}

/// Parses one number for each attempt.
fn three<T: FromStr>(list: &str, flag: &str, example: &str) -> Result<[T; ATTEMPTS], ConfigError> {
    let numbers: Result<Vec<T>, _> = list.split(',').map(|item| item.trim().parse()).collect();
    numbers.ok().and_then(|numbers| numbers.try_into().ok()).ok_or_else(|| {
        ConfigError::new(format!("--{flag}: `{list}` is not three numbers, as in {example}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_names_the_defaults_that_are_used() {
        use clap::Args as _;
        let command = PolicyArgs::augment_args(clap::Command::new("x"));
        let policy = serde_json::to_value(Policy::default()).expect("policy is plain data");
        let fields = policy.as_object().expect("a struct");
        // Two flags set the tariffs. No flag sets what operators change while the cluster runs.
        let without = ["queue_zones", "surge_min_bp", "surge_max_bp", "also_vehicles", "seats"];
        let others = [
            "roads_eta",
            "quote_range_pct",
            "ride_order",
            "strikes_max",
            "strikes_ban_s",
            "safety_answer_ms",
            "payment_methods",
            "payment_grace_ms",
        ];
        let flags = fields.len() - without.len() - others.len();
        assert_eq!(command.get_arguments().count(), flags + 1);
        for argument in command.get_arguments() {
            let field = argument.get_id().as_str();
            if ["tariff", "tariff_for"].contains(&field) {
                continue;
            }
            let value = &fields[field];
            let text = value.as_array().map_or_else(
                || value.to_string().replace('"', ""),
                |list| list.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
            );
            let help = argument.get_help().map(ToString::to_string).unwrap_or_default();
            assert!(help.contains(&format!("[default: {text}]")), "{field}: {help} / {text}");
        }
    }
}
