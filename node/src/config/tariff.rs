//! Prices, as flags: `currency=EUR,base=250,km=120`. Values that are not named keep their default.

use super::ConfigError;
use actors::policy::rules::{Conditions, Rule};
use proto::record::VehicleType;
use proto::record::people::vehicle::VehicleTypes;
use proto::record::pricing::fare::Tariff;
use serde_json::Map;

/// The accepted names, for the error message.
const NAMES: &str = "currency, base, km, minute, pause, minimum, tax-bp, platform-bp, driver-minute, cancel-free-s, \
                     cancel-fee";

/// Applies `--tariff` to the default prices.
pub(super) fn parse(tariff: Tariff, text: Option<&str>) -> Result<Tariff, ConfigError> {
    text.map_or(Ok(tariff), |text| over(tariff, "--tariff", text))
}

/// Returns a rule for each `--tariff-for`. A rule has all prices of its vehicle type.
pub(super) fn rules(general: Tariff, of_kind: &[String]) -> Result<Vec<Rule>, ConfigError> {
    let mut rules = Vec::new();
    for text in of_kind {
        let kind = text.split_once(':').and_then(|(kind, rest)| Some((kind.parse().ok()?, rest)));
        let (kind, rest): (VehicleType, &str) = kind.ok_or_else(|| {
            let names = VehicleType::ALL.map(|kind| format!("{kind}:")).join(", ");
            let shape = format!("must begin with one of {names} as in SUV:base=400,km=180");
            ConfigError::new(format!("--tariff-for: `{text}` {shape}"))
        })?;
        let tariff = over(general, "--tariff-for", rest)?;
        if tariff.currency != general.currency {
            return Err(ConfigError::new("--tariff-for: only --tariff sets the currency"));
        }
        let mut prices = serde_json::to_value(tariff).unwrap_or_default();
        if let Some(prices) = prices.as_object_mut() {
            prices.remove("currency");
        }
        let vehicles = VehicleTypes::default().with(kind);
        rules.push(Rule {
            conditions: Conditions { vehicles, ..Conditions::default() },
            set: Map::from_iter([("tariff".to_owned(), prices)]),
        });
    }
    Ok(rules)
}

/// Formats a tariff as `--tariff` expects it.
pub(super) fn show(tariff: &Tariff) -> String {
    let Tariff {
        currency,
        base_minor,
        per_km_minor,
        per_minute_minor,
        per_paused_minute_minor,
        minimum_minor,
        tax_bp,
        platform_bp,
        driver_minute_minor,
        cancel_free_ms,
        cancel_fee_minor,
    } = tariff;
    format!(
        "currency={currency},base={base_minor},km={per_km_minor},minute={per_minute_minor},\
         pause={per_paused_minute_minor},minimum={minimum_minor},tax-bp={tax_bp},\
         platform-bp={platform_bp},driver-minute={driver_minute_minor},cancel-free-s={},cancel-fee={cancel_fee_minor}",
        cancel_free_ms / 1_000
    )
}

fn over(mut tariff: Tariff, flag: &str, text: &str) -> Result<Tariff, ConfigError> {
    for item in text.split(',') {
        let bad = |why: &str| ConfigError::new(format!("{flag}: `{item}` {why}"));
        let (name, value) = item
            .split_once('=')
            .ok_or_else(|| bad("must be a name and a value, as in base=250"))?;
        if name == "currency" {
            tariff.currency = value.parse().map_err(|error| bad(&format!("{error}")))?;
            continue;
        }
        let number = || value.parse::<u32>().map_err(|_| bad("needs a whole number, 0 or more"));
        let field = match name {
            "base" => &mut tariff.base_minor,
            "km" => &mut tariff.per_km_minor,
            "minute" => &mut tariff.per_minute_minor,
            "pause" => &mut tariff.per_paused_minute_minor,
            "minimum" => &mut tariff.minimum_minor,
            "tax-bp" => &mut tariff.tax_bp,
            "platform-bp" => &mut tariff.platform_bp,
            "driver-minute" => &mut tariff.driver_minute_minor,
            "cancel-fee" => &mut tariff.cancel_fee_minor,
            "cancel-free-s" => {
                let ms = number()?.checked_mul(1_000).ok_or_else(|| bad("is too long"))?;
                tariff.cancel_free_ms = ms;
                continue;
            }
            _ => return Err(bad(&format!("is none of {NAMES}"))),
        };
        *field = number()?;
    }
    Ok(tariff)
}

#[cfg(test)]
mod tests {
    use super::*;
    use actors::policy::Policy;

    #[test]
    fn a_flag_changes_what_it_names() {
        let text = "currency=USD,base=300,cancel-free-s=60";
        let general = parse(Policy::default().tariff, Some(text)).unwrap();
        assert_eq!(general.currency.to_string(), "USD");
        assert_eq!((general.base_minor, general.cancel_free_ms), (300, 60_000));
        let rules = rules(general, &["SUV:km=999".into()]).unwrap();
        let prices = &rules[0].set["tariff"];
        assert_eq!((&prices["base_minor"], &prices["per_km_minor"]), (&300.into(), &999.into()));
        assert!(rules[0].conditions.vehicles.contains(VehicleType::Suv));
        assert_eq!(parse(Policy::default().tariff, Some(&show(&general))).unwrap(), general);
    }

    #[test]
    fn what_cannot_be_meant_is_named() {
        for bad in ["base", "base=x", "base=-1", "bass=1", "currency=eur", "cancel-free-s=99999999"]
        {
            let error = parse(Policy::default().tariff, Some(bad)).unwrap_err().to_string();
            assert!(error.contains("--tariff") && error.contains(bad), "{error}");
        }
        let general = Policy::default().tariff;
        assert!(rules(general, &["CAR:base=1".into()]).is_err());
        assert!(rules(general, &["SUV:currency=USD".into()]).is_err());
    }
}
