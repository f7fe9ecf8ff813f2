//! The table `payments` of the configuration: a list of payment services.

use crate::secret::Secret;
use reqwest::Url;
use serde::Deserialize;
use std::collections::BTreeSet;

/// Maximum number of services of a cluster without tenants, or of one tenant.
const PROVIDERS_MAX: usize = 8;
/// The longest name, in bytes.
const NAME_MAX: usize = 32;
/// API keys that begin like this charge no cards. They may be sent without encryption.
const TEST_KEYS: [&str; 2] = ["sk_test_", "rk_test_"];

/// A payment service.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    pub(super) name: String,
    pub(super) url: Url,
    pub(super) api_key: Secret,
    pub(super) publishable_key: String,
    /// The secrets that sign events. Two are valid while one replaces the other.
    pub(super) webhook_secrets: Vec<Secret>,
    /// Whether the first attempt says that the payer is absent.
    pub(super) off_session: bool,
    /// Whether the account no longer exists. Then no request is sent.
    pub(super) closed: bool,
    /// The name of the tenant whose riders pay here.
    pub(super) tenant: Option<String>,
}

/// Why the table is not usable. No message contains a secret.
#[derive(Debug, thiserror::Error)]
pub enum BadSettings {
    /// A value is not valid.
    #[error("provider {number}: {problem}")]
    Value {
        /// The number of the service, from 1.
        number: usize,
        problem: &'static str,
    },
    /// There are no or too many services.
    #[error("there must be 1 to 8 providers")]
    Count,
    /// The client for HTTPS can't be made.
    #[error("cannot load the certificates of this machine: {0}")]
    Client(reqwest::Error),
}

/// A service, as the configuration has it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProviderEntry {
    name: String,
    url: String,
    api_key: String,
    publishable_key: String,
    #[serde(default)]
    webhook_secrets: Vec<String>,
    #[serde(default = "yes")]
    off_session: bool,
    #[serde(default)]
    closed: bool,
    #[serde(default)]
    tenant: Option<String>,
}

const fn yes() -> bool {
    true
}

pub(super) fn check(entries: Vec<ProviderEntry>) -> Result<Vec<Settings>, BadSettings> {
    let beside = |one: &ProviderEntry| entries.iter().filter(|it| it.tenant == one.tenant).count();
    if entries.is_empty() || entries.iter().any(|entry| beside(entry) > PROVIDERS_MAX) {
        return Err(BadSettings::Count);
    }
    let mut names = BTreeSet::new();
    let mut all = Vec::new();
    for (number, entry) in (1..).zip(entries) {
        let settings = match checked(entry) {
            Ok(settings) if names.insert(settings.name.clone()) => settings,
            Ok(_) => {
                return Err(BadSettings::Value { number, problem: "name is used twice" });
            }
            Err(problem) => return Err(BadSettings::Value { number, problem }),
        };
        all.push(settings);
    }
    Ok(all)
}

fn checked(entry: ProviderEntry) -> Result<Settings, &'static str> {
    let ProviderEntry {
        name,
        url,
        api_key,
        publishable_key,
        webhook_secrets,
        off_session,
        closed,
        tenant,
    } = entry;
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    if !(1..=NAME_MAX).contains(&name.len()) || !name.bytes().all(plain) {
        return Err("name must have 1 to 32 lower-case letters, digits or dashes");
    }
    if api_key.is_empty() || publishable_key.is_empty() {
        return Err("api_key and publishable_key must not be empty");
    }
    if webhook_secrets.iter().any(String::is_empty) {
        return Err("webhook_secrets must not be empty");
    }
    let url = Url::parse(&url).map_err(|_| "url is not a URL")?;
    let is_test = TEST_KEYS.iter().any(|start| api_key.starts_with(start));
    match url.scheme() {
        "https" => {}
        "http" if is_test => {}
        _ => return Err("url must begin with https://; http:// is possible with a test key only"),
    }
    Ok(Settings {
        name,
        url,
        api_key: Secret::new(api_key),
        publishable_key,
        webhook_secrets: webhook_secrets.into_iter().map(Secret::new).collect(),
        off_session,
        closed,
        tenant,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn entry(change: Value) -> Value {
        let mut entry = json!({
            "name": "stripe", "url": "https://api.stripe.com/", "api_key": "rk_live_1",
            "publishable_key": "pk_live_1", "webhook_secrets": ["whsec_1"],
        });
        entry.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        entry
    }

    fn parsed(entries: &Value) -> Result<Vec<Settings>, String> {
        let entries = serde_json::from_value(entries.clone()).map_err(|error| error.to_string())?;
        check(entries).map_err(|error| error.to_string())
    }

    #[test]
    fn the_table_lists_services_and_no_log_shows_their_secrets() {
        let all = parsed(&json!([entry(json!({}))])).unwrap();
        assert_eq!((all[0].url.as_str(), all[0].off_session), ("https://api.stripe.com/", true));
        let logged = format!("{all:?}");
        assert!(!logged.contains("rk_live") && !logged.contains("whsec"), "{logged}");
    }

    #[test]
    fn a_wrong_value_is_named_without_a_secret() {
        for (change, says) in [
            (json!({ "name": "Stripe" }), "name"),
            (json!({ "url": "http://example.com" }), "https"),
            (json!({ "url": "example" }), "url"),
            (json!({ "api_key": "" }), "api_key"),
            (json!({ "webhook_secrets": [""] }), "webhook_secrets"),
            (json!({ "secret": "rk_live_2" }), "unknown field"),
        ] {
            let refused = parsed(&json!([entry(change)])).unwrap_err();
            assert!(refused.contains(says) && !refused.contains("rk_live"), "{refused}");
        }
        let twice = parsed(&json!([entry(json!({})), entry(json!({}))])).unwrap_err();
        assert!(twice.contains("provider 2: name is used twice"), "{twice}");
        assert!(parsed(&json!([])).unwrap_err().contains("1 to 8"));
        let test = json!({ "url": "http://10.0.0.1:9", "api_key": "sk_test_1" });
        assert!(parsed(&json!([entry(test)])).is_ok());
    }
}
