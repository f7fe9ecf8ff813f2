//! The table `emergencies` of the configuration: whom an emergency is reported to. It is no
//! document of the cluster, because a node that runs alone cannot read documents.

use api::{NewDevice, SosSettings, SosText};
use connectors::notifications::{Recipient, Service, checked_device};
use connectors::secret::Secret;
use connectors::sos::Centre;
use domain::sos::incident::escalation::Recipients;
use h3o::{CellIndex, LatLng, Resolution};
use proto::Point;
use proto::record::Phone;
use proto::record::notifications::Private;
use reqwest::Url;
use serde::Deserialize;
use std::collections::BTreeSet;

/// Maximum number of listeners, centres, tiers, and people in a tier.
const LIST_MAX: usize = 16;
/// The longest name, in bytes.
const NAME_LEN_MAX: usize = 100;
/// How many days a closed incident stays, unless the file says otherwise, and the most.
const DEFAULT_RETENTION_DAYS: u16 = 90;
const RETENTION_DAYS_MAX: u16 = 365;
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// The settings, checked.
#[derive(Debug, Clone)]
pub struct Settings {
    /// What apps get, without the number to dial.
    pub app: SosSettings,
    pub dial: EmergencyNumbers,
    /// The dispatch centres in the order of the file.
    pub centres: Vec<CentreSettings>,
    /// The support team, the first tier first.
    pub tiers: Vec<Vec<Person>>,
    /// How long closed incidents stay, in milliseconds.
    pub keep_ms: u64,
}

/// A dispatch centre, and what it wants to receive.
#[derive(Debug, Clone)]
pub struct CentreSettings {
    pub client: Centre,
    /// The H3 cells that it serves, sorted. A centre without cells serves all places.
    cells: Vec<CellIndex>,
    takes_updates: bool,
}

/// A person of the support team.
#[derive(Debug, Clone)]
pub struct Person {
    pub name: String,
    pub contact_method: ContactMethod,
}

/// How a person is reached.
#[derive(Debug, Clone)]
pub enum ContactMethod {
    /// By a system that takes the same requests as a dispatch centre, such as a pager service.
    Url(Centre),
    /// By SMS, mail or push.
    Service(Recipient),
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            app: SosSettings::default(),
            dial: EmergencyNumbers::default(),
            centres: Vec::new(),
            tiers: Vec::new(),
            keep_ms: u64::from(DEFAULT_RETENTION_DAYS) * DAY_MS,
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct EmergencyTable {
    listeners: Vec<String>,
    dial: EmergencyNumbers,
    text: Option<SosText>,
    centres: Vec<CentreEntry>,
    tiers: Vec<Vec<PersonEntry>>,
    keep_days: Option<u16>,
}

/// The numbers that replace the emergency number of the country.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct EmergencyNumbers {
    /// What riders and drivers dial.
    pub caller: Option<String>,
    /// What agents call if no dispatch centre has confirmed.
    pub agent: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CentreEntry {
    name: String,
    adapter: Adapter,
    url: String,
    token: Option<Secret>,
    #[serde(default)]
    cells: Vec<String>,
    updates: Option<bool>,
}

/// The protocol of a dispatch centre.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Adapter {
    Http,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PersonEntry {
    name: String,
    url: Option<String>,
    token: Option<Secret>,
    phone: Option<String>,
    mail: Option<String>,
    device: Option<NewDevice>,
}

/// Checks the table. No error contains a secret or a phone number.
pub fn checked(table: EmergencyTable) -> Result<Settings, String> {
    let EmergencyTable { listeners, dial, text, centres, tiers, keep_days } = table;
    let keep_days = keep_days.unwrap_or(DEFAULT_RETENTION_DAYS);
    if !(1..=RETENTION_DAYS_MAX).contains(&keep_days) {
        return Err(format!("keep_days: must be 1 to {RETENTION_DAYS_MAX}"));
    }
    let lengths = [listeners.len(), centres.len(), tiers.len()].into_iter();
    if lengths.chain(tiers.iter().map(Vec::len)).any(|length| length > LIST_MAX) {
        return Err(format!("each list may have {LIST_MAX} entries"));
    }
    for listener in &listeners {
        url(listener).map_err(|why| format!("listeners: {listener} {why}"))?;
    }
    if [&dial.caller, &dial.agent].into_iter().flatten().any(String::is_empty) {
        return Err("dial: the numbers must not be empty".to_owned());
    }
    let mut names = BTreeSet::new();
    let mut name = |name: String| -> Result<String, String> {
        // Names are parts of idempotency keys, which are sent as a header.
        let is_plain = |c: char| c.is_ascii_graphic() && c != '/' || c == ' ';
        if name.trim().is_empty() || name.len() > NAME_LEN_MAX || !name.chars().all(is_plain) {
            return Err("a name must have 1 to 100 ASCII characters and no slash".to_owned());
        }
        if names.insert(name.clone()) {
            Ok(name)
        } else {
            Err(format!("the name {name} is used twice"))
        }
    };
    let centre = |name: &str, to: &str, token: Option<Secret>| {
        let url = url(to).map_err(|why| format!("url: {to} {why}"))?;
        Centre::new(name, url, token).map_err(|error| format!("no client for HTTPS: {error}"))
    };
    let mut checked_centres = Vec::new();
    for CentreEntry { name: wanted, adapter: Adapter::Http, url, token, cells, updates } in centres
    {
        checked_centres.push(CentreSettings {
            client: centre(&name(wanted)?, &url, token)?,
            cells: area(&cells)?,
            takes_updates: updates.unwrap_or(true),
        });
    }
    let mut checked_tiers = Vec::new();
    for tier in tiers {
        let mut people = Vec::new();
        for PersonEntry { name: wanted, url, token, phone, mail, device } in tier {
            let name = name(wanted)?;
            let contact_method = match (url, phone, mail, device) {
                (Some(url), None, None, None) => ContactMethod::Url(centre(&name, &url, token)?),
                (None, Some(phone), None, None) => {
                    ContactMethod::Service(Recipient::Phone(Phone(phone)))
                }
                (None, None, Some(mail), None) => {
                    ContactMethod::Service(Recipient::Mail(Private(mail)))
                }
                (None, None, None, Some(device)) => {
                    let device = checked_device(Private(name.clone()), device);
                    let device = device.map_err(|error| format!("device of {name}: {error}"))?;
                    ContactMethod::Service(Recipient::Device(device))
                }
                _ => return Err(format!("{name} must have one of url, phone, mail and device")),
            };
            people.push(Person { name, contact_method });
        }
        checked_tiers.push(people);
    }
    Ok(Settings {
        app: SosSettings { listeners, dial: String::new(), text },
        dial,
        centres: checked_centres,
        tiers: checked_tiers,
        keep_ms: u64::from(keep_days) * DAY_MS,
    })
}

/// Returns the cells of a centre, sorted.
fn area(cells: &[String]) -> Result<Vec<CellIndex>, String> {
    let cell = |text: &String| text.parse().map_err(|_| format!("cells: {text} is no H3 cell"));
    let mut cells = cells.iter().map(cell).collect::<Result<Vec<CellIndex>, String>>()?;
    cells.sort_unstable();
    Ok(cells)
}

/// Returns true if a centre with these cells serves a place.
fn covers(cells: &[CellIndex], place: Point) -> bool {
    let Ok(place) = LatLng::new(place.lat(), place.lng()) else { return true };
    // The children of a cell do not cover it exactly, so a place is looked up at each resolution.
    let mut resolutions = Resolution::range(Resolution::Zero, Resolution::Fifteen);
    cells.is_empty() || resolutions.any(|it| cells.binary_search(&place.to_cell(it)).is_ok())
}

fn url(text: &str) -> Result<Url, &'static str> {
    let url = Url::parse(text).map_err(|_| "is no URL")?;
    let is_web = matches!(url.scheme(), "http" | "https") && url.has_host();
    is_web.then_some(url).ok_or("must begin with https:// or http://")
}

impl Settings {
    /// Returns whom the node informs of an emergency, without those for whom it has no service.
    /// `places` are those of the caller and their car. If both are unknown, every centre is
    /// informed.
    pub fn recipients(&self, places: &[Point], has: impl Fn(Service) -> bool) -> Recipients {
        let serves = |centre: &&CentreSettings| {
            places.is_empty() || places.iter().any(|place| covers(&centre.cells, *place))
        };
        let name = |centre: &CentreSettings| centre.client.name.clone();
        let is_reached = |person: &&Person| match &person.contact_method {
            ContactMethod::Url(_) => true,
            ContactMethod::Service(recipient) => Service::of(recipient).is_some_and(&has),
        };
        let names = |tier: &Vec<Person>| {
            tier.iter().filter(is_reached).map(|person| person.name.clone()).collect()
        };
        Recipients {
            centres: self.centres.iter().filter(serves).map(name).collect(),
            centres_with_updates: self
                .centres
                .iter()
                .filter(|it| it.takes_updates)
                .map(name)
                .collect(),
            tiers: self.tiers.iter().map(names).collect(),
        }
    }

    /// Returns the names of the people for whom the node has no service.
    pub(crate) fn unreachable_staff(&self, has: impl Fn(Service) -> bool) -> Vec<&str> {
        let reached = self.recipients(&[], has).tiers.concat();
        let names = self.tiers.iter().flatten().map(|person| person.name.as_str());
        names.filter(|name| reached.iter().all(|reached| reached != name)).collect()
    }

    pub fn person(&self, name: &str) -> Option<&Person> {
        self.tiers.iter().flatten().find(|person| person.name == name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn read_json(value: &Value) -> Result<Settings, String> {
        checked(serde_json::from_value(value.clone()).map_err(|error| error.to_string())?)
    }

    #[test]
    fn every_field_may_be_left_out() {
        let settings = read_json(&json!({})).unwrap();
        assert_eq!((&settings.dial.caller, &settings.dial.agent), (&None, &None));
        assert_eq!(settings.keep_ms, Settings::default().keep_ms);
        let settings = read_json(&json!({
            "listeners": ["https://sos1.example.com", "http://127.0.0.1:9001"],
            "dial": { "agent": "+351 1" },
            "centres": [{ "name": "city", "adapter": "http", "url": "https://centre.example.com/in",
                "token": "very-secret" }],
            "tiers": [[{ "name": "night desk", "phone": "+351 555 1" }],
                [{ "name": "pager", "url": "http://127.0.0.1:9" }]],
        }));
        let settings = settings.unwrap();
        assert_eq!(
            (settings.dial.caller.as_deref(), settings.dial.agent.as_deref()),
            (None, Some("+351 1"))
        );
        let logged = format!("{settings:?}");
        assert!(!logged.contains("very-secret") && !logged.contains("555"), "{logged}");
        let all = settings.recipients(&[], |_| true);
        assert_eq!(all.centres, ["city"]);
        assert_eq!(all.tiers, [["night desk"], ["pager"]]);
        assert_eq!(
            settings.recipients(&[], |service| service == Service::Mail).tiers,
            [vec![], vec!["pager".to_owned()]]
        );
        assert_eq!(settings.unreachable_staff(|service| service == Service::Mail), ["night desk"]);
        assert!(settings.unreachable_staff(|_| true).is_empty());
        assert!(settings.person("pager").is_some() && settings.person("city").is_none());
    }

    #[test]
    fn a_centre_that_names_its_cells_gets_the_emergencies_there() {
        let place = |lat| Point::from_degrees(lat, -8.6).unwrap();
        let cell =
            |lat, resolution| LatLng::new(lat, -8.6).unwrap().to_cell(resolution).to_string();
        let centre = |name: &str, cells: &[String]| json!({ "name": name, "adapter": "http", "url": "https://a.b", "cells": cells });
        let north = centre("north", &[cell(41.2, Resolution::Five), cell(42.0, Resolution::Nine)]);
        let mut south = centre("south", &[cell(38.7, Resolution::Seven)]);
        south["updates"] = json!(false);
        let settings =
            read_json(&json!({ "centres": [north, south, centre("all", &[])] })).unwrap();
        let centres =
            |lat: Option<f64>| settings.recipients(lat.map(place).as_slice(), |_| true).centres;
        assert_eq!([centres(Some(41.2)), centres(Some(42.0))], [["north", "all"]; 2]);
        assert_eq!(centres(Some(38.7)), ["south", "all"]);
        assert_eq!(centres(Some(40.0)), ["all"]);
        assert_eq!(centres(None), ["north", "south", "all"]);
        let apart = settings.recipients(&[place(41.2), place(38.7)], |_| true);
        assert_eq!(apart.centres, ["north", "south", "all"], "the caller and their car");
        let outside = settings.recipients(&[place(40.0)], |_| true);
        assert_eq!(outside.centres_with_updates, ["north", "all"]);
        let refused = read_json(&json!({ "centres": [centre("a", &["harbour".into()])] }));
        assert_eq!(refused.unwrap_err(), "cells: harbour is no H3 cell");
    }

    #[test]
    fn a_wrong_value_is_named() {
        let centre = |name: &str, url: &str| json!({ "name": name, "adapter": "http", "url": url });
        for (file, says) in [
            (json!({ "listener": [] }), "unknown field"),
            (json!({ "listeners": ["sos.example.com"] }), "listeners: sos.example.com"),
            (json!({ "dial": { "caller": "" } }), "dial"),
            (json!({ "keep_days": 0 }), "keep_days: must be 1 to 365"),
            (json!({ "keep_days": 366 }), "keep_days"),
            (json!({ "centres": [centre("a/b", "https://a.b")] }), "a name"),
            (json!({ "centres": [centre("a", "ftp://a.b")] }), "url: ftp://a.b must begin"),
            (
                json!({ "centres": [centre("a", "https://a.b"), centre("a", "https://a.b")] }),
                "used twice",
            ),
            (json!({ "tiers": [[{ "name": "eve" }]] }), "eve must have one of"),
            (
                json!({ "tiers": [[{ "name": "eve", "device": { "kind": "apns", "token": "x" } }]] }),
                "device of eve: token: must be",
            ),
        ] {
            let refused = read_json(&file).unwrap_err();
            assert!(refused.contains(says), "{file}: {refused}");
        }
    }
}
