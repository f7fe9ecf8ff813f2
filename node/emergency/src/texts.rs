//! What people read about an incident: voice tasks of agents, and messages.

use super::records::CAR_SEPARATOR;
use api::IncidentAddress;
use connectors::notifications::links::defang_links;
use domain::sos::incident::{self, car};
use proto::record::people::party::Party;
use proto::record::sos::incident::{Action, Caller, Incident};
use proto::{IncidentId, Point, WallMs};
use std::collections::BTreeMap;

/// What an emergency contact is told, before it is put into words.
#[derive(Debug)]
pub struct ContactMessage {
    pub caller: Option<Party>,
    pub at: Option<Point>,
    /// The caller's language tag; empty if it is unknown.
    pub language: String,
    /// `name`, `place`, `age` and `car`; empty where unknown. They have no words of their own, so
    /// that they fit every language.
    pub values: BTreeMap<&'static str, String>,
}

/// What texts and views need besides the incident.
pub(crate) struct Context<'a> {
    /// Returns the address of a place.
    pub address: &'a dyn Fn(Point) -> IncidentAddress,
    /// The number that agents call in an emergency.
    pub agent_dial: &'a str,
    pub now: WallMs,
}

/// What the texts are made of.
pub(crate) struct TextContext<'a> {
    incident: &'a Incident,
    caller: Option<Caller>,
    context: &'a Context<'a>,
}

/// Where the caller's phone or their car was last seen.
struct Sighting {
    point: Point,
    address: IncidentAddress,
    accuracy_m: u16,
    age_ms: u64,
}

impl Sighting {
    /// Returns the age, as in "120 min". `None` in the first minute.
    fn age(&self) -> Option<String> {
        let minutes = self.age_ms / 60_000;
        (minutes > 0).then(|| format!("{minutes} min"))
    }

    /// Returns the accuracy, as in "8 m". `None` if it is unknown.
    fn accuracy(&self) -> Option<String> {
        (self.accuracy_m > 0).then(|| format!("{} m", self.accuracy_m))
    }

    /// Returns the place for an agent to read aloud.
    fn in_words(&self) -> String {
        let IncidentAddress { street, between, town, plus_code } = &self.address;
        let between = match &between[..] {
            [] => String::new(),
            [one] => format!(" near {one}"),
            [one, other, ..] => format!(" between {one} and {other}"),
        };
        let street = street.as_ref().map_or(String::new(), |street| format!("{street}{between}, "));
        let town = town.as_ref().map_or(String::new(), |town| format!("{town}, "));
        let accuracy = self.accuracy().map_or(String::new(), |it| format!(", accurate to {it}"));
        let age = self.age().map_or(String::new(), |it| format!(", measured {it} ago"));
        let coordinates = coordinates(self.point);
        format!("{street}{town}plus code {plus_code}, coordinates {coordinates}{accuracy}{age}")
    }
}

fn coordinates(point: Point) -> String {
    format!("{:.5},{:.5}", point.lat(), point.lng())
}

impl<'a> TextContext<'a> {
    pub(crate) fn new(incident: &'a Incident, context: &'a Context<'a>) -> Self {
        Self { incident, caller: incident::caller(incident), context }
    }

    pub(crate) const fn caller(&self) -> Option<&Caller> {
        self.caller.as_ref()
    }

    /// Returns the name of the caller, or who they are.
    fn caller_name(&self) -> &str {
        let name = self.caller().map_or("", |caller| caller.name.0.as_str());
        match self.incident.party {
            _ if !name.is_empty() => name,
            Some(Party::Rider(_)) => "A passenger",
            Some(Party::Driver(_)) => "A driver",
            None => "A person",
        }
    }

    fn phone_sighting(&self) -> Option<Sighting> {
        incident::best_fix(self.incident).map(|fix| Sighting {
            point: fix.value.point,
            address: (self.context.address)(fix.value.point),
            accuracy_m: fix.value.accuracy_m,
            age_ms: fix.age_ms(self.context.now),
        })
    }

    /// Returns the place of the caller's phone in words.
    fn place(&self) -> String {
        self.phone_sighting().map_or_else(|| "an unknown place".to_owned(), |it| it.in_words())
    }

    fn car_sighting(&self) -> Option<Sighting> {
        car::last_fix(self.incident).map(|fix| Sighting {
            point: fix.point,
            address: (self.context.address)(fix.point),
            accuracy_m: fix.accuracy_m,
            age_ms: self.context.now.since(fix.measured_at),
        })
    }

    /// Returns a sentence about the place of the car, for staff; empty if that is unknown.
    fn car_place(&self) -> String {
        let has_several = self.caller().is_some_and(|it| it.plate.contains(CAR_SEPARATOR));
        let which = if has_several { "first car" } else { "car" };
        let sentence = |car: Sighting| format!(" The {which} was last at {}.", car.in_words());
        self.car_sighting().map(sentence).unwrap_or_default()
    }

    /// Returns what an agent tells the police. They drive to the first place that they hear, so the
    /// car comes first if the ride is under way, the phone's position is old, and the car's is
    /// newer.
    fn for_police(&self) -> String {
        let (who, cars) = (self.caller_name(), self.cars());
        let is_aboard = car::last_fix(self.incident).is_some_and(|fix| fix.on_trip);
        match (self.phone_sighting(), self.car_sighting().filter(|_| is_aboard)) {
            (phone, Some(car))
                if phone.as_ref().is_none_or(|it| it.age().is_some() && it.age_ms > car.age_ms) =>
            {
                let phone = phone.map(|it| format!(" Their phone was last at {}.", it.in_words()));
                let (car, phone) = (car.in_words(), phone.unwrap_or_default());
                format!("{who} needs help, and may be in a car at {car}.{cars}{phone}")
            }
            _ => format!("{who} needs help at {}.{cars}{}", self.place(), self.car_place()),
        }
    }

    /// Returns a sentence about the likeliest car, and one about the others; empty if none is
    /// known.
    fn cars(&self) -> String {
        let Some(Caller { vehicle, plate, .. }) = self.caller() else { return String::new() };
        let mut vehicles = vehicle.split(CAR_SEPARATOR);
        let mut cars = plate.split(CAR_SEPARATOR).filter_map(|plate| {
            match (vehicles.next().unwrap_or_default(), plate) {
                ("", "") => None,
                (vehicle, "") => Some(vehicle.to_owned()),
                ("", plate) => Some(format!("plate {plate}")),
                (vehicle, plate) => Some(format!("{vehicle}, plate {plate}")),
            }
        });
        let Some(first) = cars.next() else { return String::new() };
        match cars.collect::<Vec<_>>().join("; ").as_str() {
            "" => format!(" Car: {first}."),
            others => format!(" Car: {first}. They may also be in: {others}."),
        }
    }

    /// Returns the number of the caller; empty if it is unknown, or if nobody may call it.
    fn phone(&self) -> &str {
        let phone = self.caller().map_or("", |caller| caller.phone.0.as_str());
        if self.incident.silent { "" } else { phone }
    }

    /// Returns the number to call for a task, and what to say or do.
    pub(crate) fn task(&self, action: Action) -> (String, String) {
        let who = self.caller_name();
        let place = self.place();
        let car_place = self.car_place();
        let quiet = if self.incident.silent {
            " Do not call the phone of the caller: a sound could endanger them."
        } else {
            ""
        };
        match action {
            Action::CallCentre => {
                (self.context.agent_dial.to_owned(), format!("{}{quiet}", self.for_police()))
            }
            Action::FindCaller => {
                let read = format!(
                    "The phone of the caller has sent nothing for a minute. It was last at \
                     {place}.{car_place}{quiet}"
                );
                (self.phone().to_owned(), read)
            }
            Action::CallContacts => {
                let phones = incident::unreached_contacts(self.incident);
                let read = format!(
                    "These emergency contacts got no SMS: {}. Tell them that {who} needs help at \
                     {place}.{quiet}",
                    phones.join(", ")
                );
                (phones.first().copied().unwrap_or_default().to_owned(), read)
            }
            Action::CheckCaller
            | Action::InformCentre
            | Action::InformContact
            | Action::InformSupport => {
                let dial = self.context.agent_dial;
                let read = format!(
                    "Nobody has confirmed this emergency. Find out whether the caller needs help \
                     at {place}. If they do, call {dial}.{quiet}"
                );
                (self.phone().to_owned(), read)
            }
        }
    }

    pub(crate) fn for_contact(&self) -> ContactMessage {
        let listed = |parts: &[&str]| {
            let known: Vec<&str> = parts.iter().copied().filter(|part| !part.is_empty()).collect();
            known.join(", ")
        };
        let sighting = self.phone_sighting();
        let place = sighting.as_ref().map_or_else(String::new, |it| {
            let street = it.address.street.as_deref().unwrap_or_default();
            let accuracy = it.accuracy().map_or(String::new(), |it| format!("+/-{it}"));
            listed(&[street, &it.address.plus_code, &coordinates(it.point), &accuracy])
        });
        // An SMS is short, so it has the car's position only if the phone has sent none.
        let car_fix = car::last_public_fix(self.incident).filter(|_| sighting.is_none());
        let car_place = car_fix.map_or(String::new(), |fix| coordinates(fix.point));
        let Caller { vehicle, plate, language, .. } = self.caller.clone().unwrap_or_default();
        let values = [
            ("name", self.caller_name().to_owned()),
            ("place", place),
            ("age", sighting.as_ref().and_then(Sighting::age).unwrap_or_default()),
            ("car", listed(&[&vehicle, &plate, &car_place])),
        ];
        let at = sighting.map(|it| it.point);
        ContactMessage { caller: self.incident.party, at, language, values: values.into() }
    }

    /// Returns the message to a person of the support team. `more` is the number of further
    /// anonymous incidents, which get no message of their own.
    pub(crate) fn for_support(&self, id: IncidentId, more: usize) -> String {
        // An anonymous sender must not choose a word of what the phones of staff show.
        let who =
            if incident::is_anonymous(self.incident) { "A person" } else { self.caller_name() };
        let who = defang_links(who);
        let needs = if self.incident.verified { "needs" } else { "may need" };
        let place = self.place();
        let more = match more {
            0 => String::new(),
            more => format!(" Further anonymous emergencies are open: {more}."),
        };
        format!(
            "Emergency {id}: {who} {needs} help at {place}. Please take over the incident.{more}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use proto::record::Phone;
    use proto::record::notifications::Private;
    use proto::record::sos::incident::{CarFix, Fix, Numbered};

    #[test]
    fn a_place_of_two_hours_ago_goes_out_with_its_age_and_accuracy() {
        let body = br#"{"entries": [{"n": 0, "raised":
            {"lat": 41.1496, "lng": -8.611, "accuracy_m": 3000, "fix_age_ms": 7200000}}]}"#;
        let now = WallMs(1_700_000_000_000);
        let mut incident = Incident::default();
        for entry in crate::intake::entries(IncidentId::from_raw(7), body, now, None) {
            incident::add(&mut incident, &entry);
        }
        let address =
            IncidentAddress { plus_code: "8CHH49XQ+RJR".into(), ..IncidentAddress::default() };
        let context = Context { address: &|_| address.clone(), agent_dial: "112", now };
        let texts = TextContext::new(&incident, &context);
        let (_, read) = texts.task(Action::CallCentre);
        assert!(read.ends_with("-8.61100, accurate to 3000 m, measured 120 min ago."), "{read}");
        let told = texts.for_contact().values;
        assert!(told["place"].ends_with("+/-3000 m") && told["age"] == "120 min", "{told:?}");

        let point = Point::from_degrees(41.2, -8.6).unwrap();
        let driver = proto::DriverId::from_raw(1);
        incident.car =
            Some(CarFix { taps: 1, measured_at: now, driver, point, accuracy_m: 0, on_trip: true });
        let (_, read) = TextContext::new(&incident, &context).task(Action::CallCentre);
        assert!(read.find("41.20000").unwrap() < read.find("41.14960").unwrap(), "{read}");
    }

    #[test]
    fn a_task_can_be_read_aloud_and_nobody_calls_a_silent_caller() {
        let caller = Caller {
            name: Private("Ada".into()),
            phone: Phone("42".into()),
            plate: "H 1".into(),
            ..Caller::default()
        };
        let mut incident = Incident {
            caller: Some(Numbered { n: 0, at: WallMs(1), value: caller }),
            ..Incident::default()
        };
        let address = IncidentAddress {
            street: Some("Main Street".into()),
            between: vec!["First".into(), "Second".into()],
            town: Some("Porto".into()),
            plus_code: "8CHH49XQ+RJR".into(),
        };
        let point = Point::from_degrees(41.149_6, -8.611).unwrap();
        let context = Context { address: &|_| address.clone(), agent_dial: "112", now: WallMs(1) };
        let task = |incident: &Incident, place: Option<Point>, action| {
            let fix = place.map(|point| Fix { point, accuracy_m: 0, age_ms: 0 });
            let fix = fix.map(|value| Numbered { n: 0, at: WallMs(1), value });
            TextContext::new(&Incident { fix, ..incident.clone() }, &context).task(action)
        };
        let (dial, read) = task(&incident, Some(point), Action::CallCentre);
        assert_eq!(dial, "112");
        assert_eq!(
            read,
            "Ada needs help at Main Street between First and Second, Porto, plus code 8CHH49XQ+RJR, \
             coordinates 41.14960,-8.61100. Car: plate H 1."
        );
        assert_eq!(task(&incident, None, Action::FindCaller).0, "42");
        incident.silent = true;
        let (dial, read) = task(&incident, None, Action::FindCaller);
        assert!(dial.is_empty() && read.contains("Do not call"), "{read}");
        incident.caller = None;
        let (_, read) = task(&incident, None, Action::CallCentre);
        assert!(read.starts_with("A person needs help at an unknown place."), "{read}");
    }
}
