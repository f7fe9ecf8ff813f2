//! Rows of riders and drivers.
//!
//! A row names its person by the first of these that it has: an id of Hansom, an `external_id`, the
//! id of another system, or else their name and phone number. The last two are hashed, and not
//! stored. As an `external_id`, they would hide a rider from sign-up and from bookings by SMS.

use super::Import;
use super::cells::{self, Balances, Reading, balances_text};
use crate::people::parties::check_city_exists;
use crate::people::validate::{self, NewPerson};
use crate::people::{brought, views};
use api::input::{Check as _, Mail};
use api::{BroughtCard, BroughtRating, Cells, ImportedRow, RowsOf};
use domain::people::search::PersonMatcher;
use domain::rides::{driver, rider};
use http_server::problem::Problem;
use jiff::tz::TimeZone;
use proto::code::{Code, Refusal};
use proto::record::brought::Brought;
use proto::record::command::Command;
use proto::record::notifications::Private;
use proto::record::payments::Signature;
use proto::record::people::party::{Party, Rating};
use proto::record::people::search::{FoundPerson, SearchText};
use proto::record::pricing::fare::Currency;
use proto::record::rides::driver::Kyc;
use proto::record::{Ban, BanReason, CityId, Driver, Key, Profile, Rider, VehicleType};
use proto::rpc::{Context, GetDriver, GetRider, Submit};
use proto::{DriverId, RiderId, Scope};
use std::mem::discriminant;

/// How many of the last digits of a phone number identify a person, together with their name.
const NUMBER_DIGITS: usize = 8;
/// What spreadsheets call a row of sums.
const SUM_NAMES: [&str; 6] = ["total", "totals", "grand total", "subtotal", "sum", "summe"];
/// What an existing record is not compared in. Its id is the row's, and the others cost a lookup.
const UNCOMPARED: [&str; 4] = ["id", "email", "card_customer", "card_payment_method"];

/// A row that has passed all checks which need no other node.
pub(super) struct Person {
    party: Party,
    registration: Command,
    card: Option<BroughtCard>,
    balances: Balances,
    /// What an export would have.
    cells: Cells,
}

/// Returns true if an id is one of Hansom, and not of another system.
fn is_own_id(text: &str) -> bool {
    text.starts_with("rdr_") || text.starts_with("drv_")
}

/// Returns the number of the id that a row names, in the columns of its id and its `external_id`.
/// `None` if it has neither.
pub(super) fn named_id(
    row: Reading<'_>,
    [id_column, external_column]: [&str; 2],
    of: RowsOf,
    home: Scope,
) -> Result<Option<u64>, Problem> {
    let is_rider = of != RowsOf::Drivers;
    let external = row.text(external_column).map(|key| {
        if is_rider {
            RiderId::of_name_in(home, key).to_raw()
        } else {
            DriverId::of_name_in(home, key).to_raw()
        }
    });
    let Some(text) = row.text(id_column) else { return Ok(external) };
    let own = if is_rider {
        text.parse().map(RiderId::to_raw).ok()
    } else {
        text.parse().map(DriverId::to_raw).ok()
    };
    match own {
        Some(id) if external.is_some_and(|external| external != id) => Err(Problem::bad_request(
            id_column,
            format!("does not belong to this {external_column}"),
        )),
        Some(id) => Ok(Some(id)),
        None if is_own_id(text) => {
            Err(Problem::bad_request(id_column, format!("'{text}' is not the id of such a person")))
        }
        None => Ok(external
            .or(Some(home.place(cells::hash(&[if is_rider { "rider" } else { "driver" }, text]))))),
    }
}

impl Import<'_> {
    fn person_id(&self, row: Reading<'_>, of: RowsOf) -> Result<u64, Problem> {
        let name = row.text("name").unwrap_or_default().to_lowercase();
        let digits =
            row.text("phone").unwrap_or_default().replace(|it: char| !it.is_ascii_digit(), "");
        if digits.is_empty() && SUM_NAMES.contains(&name.trim_end_matches(':')) {
            return Err(Problem::bad_request("name", "looks like a row of sums; remove it"));
        }
        // People write what comes before these digits in several ways.
        let number = &digits[digits.len().saturating_sub(NUMBER_DIGITS)..];
        let by_content = || self.home.place(cells::hash(&[&format!("{of:?}"), &name, number]));
        Ok(named_id(row, ["id", "external_id"], of, self.home)?.unwrap_or_else(by_content))
    }

    /// Reads what riders and drivers bring alike.
    fn brought(&self, row: Reading<'_>, zone: &TimeZone) -> Result<Box<Brought>, Problem> {
        let count = row.count("rating_count")?;
        // Other systems write 0 for a person without ratings.
        let mean = row.parse("rating", "a number")?.filter(|mean| *mean != 0.0 && count != Some(0));
        let rating =
            |mean| BroughtRating { mean, count: count.unwrap_or_else(|| fewest_ratings(mean)) };
        let mut brought = brought::with_rating(self.app, mean.map(rating))?;
        let reason = BanReason::Remark { text: "imported".to_owned() };
        brought.ban = row.end("banned_until", zone)?.map(|until| Ban { until, reason });
        brought.mail = row.field::<Mail>("email").check("email")?.map(Private);
        Ok(brought)
    }

    /// Returns the currency of some cities, if they have the same.
    fn currency_of(&self, cities: &[CityId]) -> Option<Currency> {
        let book = self.app.documents.current().policy.load();
        let mut currencies = cities.iter().map(|city| book.of_city(*city).tariff.currency);
        let first = currencies.next()?;
        currencies.all(|other| other == first).then_some(first)
    }

    pub(super) fn read_rider(&self, row: Reading<'_>) -> Result<Person, Problem> {
        let NewPerson { external_id, name, profile } = validate::rider(api::NewRider {
            name: row.field("name").unwrap_or_default(),
            external_id: row.field("external_id"),
            phone: row.field("phone"),
            locale: row.field("locale"),
            quiet_ride: row.flag("quiet_ride")?,
            account: row.flag("account")?,
            ..api::NewRider::default()
        })?;
        let profile =
            Profile { daily_allowance_minor: row.count("daily_allowance_minor")?, ..profile };
        let id = RiderId::from_raw(self.person_id(row, RowsOf::Riders)?);
        let cities = self.app.documents.current().cities();
        let mut brought = self.brought(row, &cities.time_zone(cities.usual(self.home)))?;
        brought.tier = crate::input::ride::tier(row.count("tier")?.unwrap_or(0))?;
        let card = match (row.field("card_customer"), row.field("card_payment_method")) {
            (Some(customer), Some(payment_method)) => {
                Some(BroughtCard { customer, payment_method })
            }
            (None, None) => None,
            (Some(_), None) => {
                return Err(Problem::bad_request("card_customer", "needs card_payment_method"));
            }
            (None, Some(_)) => {
                return Err(Problem::bad_request("card_payment_method", "needs card_customer"));
            }
        };
        let balances = row.balances(self.currency_of(&cities.ids(self.home)))?;

        let mut record = rider::new_rider(id, external_id.clone(), name.clone(), profile.clone());
        (record.rating, record.ban, record.tier) =
            (brought.rating, brought.ban.clone(), brought.tier);
        record.wallet.balances.clone_from(&balances);
        let registration = Command::RegisterRider {
            rider: id,
            external_id,
            name,
            profile,
            brought: Some(brought),
        };
        Ok(Person {
            party: Party::Rider(id),
            registration,
            card,
            balances,
            cells: rider_row(record, None),
        })
    }

    pub(super) fn read_driver(&self, row: Reading<'_>) -> Result<Person, Problem> {
        let kind = match row.text("vehicle_type") {
            Some(text) => text
                .to_uppercase()
                .parse()
                .map_err(|error| Problem::bad_request("vehicle_type", error))?,
            None => VehicleType::SEDAN,
        };
        let capabilities = row.text("capabilities").unwrap_or_default().split([',', ';', ' ']);
        let vehicle = api::NewVehicle {
            kind,
            seats: row.count("seats")?,
            boxes: row.count("boxes")?.unwrap_or(0),
            capabilities: capabilities.filter(|it| !it.is_empty()).map(str::to_lowercase).collect(),
            plate: row.field("plate"),
            make: row.field("make"),
            model: row.field("model"),
            color: row.field("color"),
            call_sign: row.field("call_sign"),
            licence_number: row.field("vehicle_licence_number"),
        };
        let new = api::NewDriver {
            external_id: row.field("external_id"),
            phone: row.field("phone"),
            locale: row.field("locale"),
            licence_number: row.field("licence_number"),
            ..api::NewDriver::new(row.text("name").unwrap_or_default(), vehicle)
        };
        let (NewPerson { external_id, name, profile }, vehicle) = validate::driver(self.app, new)?;
        let id = DriverId::from_raw(self.person_id(row, RowsOf::Drivers)?);
        let cities = self.app.documents.current().cities();
        let city = match (row.count("city_id")?, &cities.ids(self.home)[..]) {
            (Some(city), _) => CityId(city),
            (None, [only]) => *only,
            (None, _) => {
                return Err(Problem::bad_request(
                    "city_id",
                    "is missing, and there are several cities",
                ));
            }
        };
        check_city_exists(self.app, id, city)?;
        let zone = cities.time_zone(city);
        let kyc = row
            .end("verified_until", &zone)?
            .map(|until| Kyc { until, by: self.call.author().to_owned() });
        let brought = self.brought(row, &zone)?;
        let balances = row.balances(self.currency_of(&[city]))?;

        let mut record = driver::new_driver(driver::Registration {
            id,
            external_id: external_id.clone(),
            name: name.clone(),
            city,
            vehicle: vehicle.clone(),
            kyc: kyc.clone(),
            profile: profile.clone(),
        });
        (record.rating, record.ban, record.balances) =
            (brought.rating, brought.ban.clone(), balances.clone());
        let brought = Some(brought);
        let registration = Command::RegisterDriver {
            driver: id,
            external_id,
            name,
            city,
            vehicle,
            kyc,
            profile,
            brought,
        };
        Ok(Person {
            party: Party::Driver(id),
            registration,
            card: None,
            balances,
            cells: driver_row(record, None),
        })
    }

    /// Returns the row of a person who exists.
    async fn find(&self, party: Party) -> Result<Option<Cells>, Refusal> {
        let Self { app, context, .. } = *self;
        let found = match party {
            Party::Rider(rider) => app
                .router
                .send(GetRider { rider }, context)
                .await
                .result
                .map(|it| rider_row(it, None)),
            Party::Driver(driver) => app
                .router
                .send(GetDriver { driver }, context)
                .await
                .result
                .map(|it| driver_row(it, None)),
        };
        match found {
            Err(refusal) if matches!(refusal.code, Code::RiderNotFound | Code::DriverNotFound) => {
                Ok(None)
            }
            found => found.map(Some),
        }
    }

    /// Refuses a new person who seems to have come in another way, such as by a form. The operator
    /// must decide that, because anybody could take a name and a number to get their balance.
    async fn check_not_registered(&self, new: Party, row: Reading<'_>) -> Result<(), Problem> {
        let is_certain = row.text("external_id").is_some() || row.text("id").is_some_and(is_own_id);
        let number = row
            .text("phone")
            .filter(|it| PersonMatcher::new(&SearchText((*it).to_owned())).is_number());
        let Some(number) = number.filter(|_| !is_certain) else { return Ok(()) };
        let (found, is_partial) =
            self.app.find_people(Context { scope: self.home, ..self.context }, number).await?;
        if is_partial {
            return Err(Refusal::from(Code::Retry).into());
        }
        let name = row.text("name").unwrap_or_default().to_lowercase();
        let is_same = |it: &&FoundPerson| {
            discriminant(&it.person) == discriminant(&new) && it.name.to_lowercase() == name
        };
        found.people.iter().find(is_same).map_or(Ok(()), |FoundPerson { person, .. }| {
            let why =
                format!("{person} has this name and number; write that id here, or remove the row");
            Err(Problem::bad_request("id", why))
        })
    }

    async fn submit(&self, command: Command) -> Result<(), Refusal> {
        let request = Submit { command: Box::new(command), idempotency: None };
        self.app.router.send(request, self.context).await.result.map(drop)
    }

    pub(super) async fn add_person(
        &self,
        given: &api::ImportRow,
        person: Person,
    ) -> Result<ImportedRow, Problem> {
        let Person { party, mut registration, card, balances, cells } = person;
        let is_street = matches!(party, Party::Rider(id) if id.is_street());
        if is_street || self.call.check_visible(Key::of_party(party)).is_err() {
            return Err(Problem::bad_request(
                "id",
                "cannot be a person of this firm; leave it out",
            ));
        }
        let mut known = self.find(party).await?;
        if known.as_ref().is_some_and(|it| is_another_person(it, &cells)) {
            return Err(Problem::bad_request(
                "id",
                "belongs to a person with another name and number",
            ));
        }
        if known.is_none() && self.is_check {
            self.check_not_registered(party, Reading(&given.cells)).await?;
        }
        if known.is_none() {
            if let (Some(card), Command::RegisterRider { rider, brought: Some(brought), .. }) =
                (card, &mut registration)
            {
                let _turn = self.provider_calls.acquire().await;
                brought.card = Some(brought::confirm_card(self.app, *rider, card).await?);
            }
            if !self.is_check {
                self.submit(registration).await?;
            }
        }
        // An earlier import may have ended between the registration and the balance.
        if !self.is_check && !balances.is_empty() {
            for (currency, minor) in balances {
                let signature = Signature {
                    by: self.call.author().to_owned(),
                    reason: "opening balance".to_owned(),
                };
                self.submit(Command::OpenBalance { party, currency, minor, signature }).await?;
            }
            if known.is_some() {
                known = self.find(party).await?;
            }
        }
        let differs = |column: &&String| {
            !UNCOMPARED.contains(&column.as_str())
                && known.as_ref().is_some_and(|it| it.get(*column) != cells.get(*column))
        };
        // The import may still open a balance that a check does not find.
        let may_open =
            self.is_check && known.as_ref().is_some_and(|it| !it.contains_key("balance"));
        let columns = given.cells.keys().filter(|column| !may_open || *column != "balance");
        let differs_in = columns.filter(differs).cloned().collect();
        Ok(ImportedRow {
            line: given.line,
            key: party.to_string(),
            is_new: known.is_none(),
            differs_in,
        })
    }
}

/// Returns how many ratings a row has that gives only their mean. Stars are whole, so it takes 10
/// for 4.5, and 100 for 4.87. Fewer than 5 would not be shown.
fn fewest_ratings(mean: f64) -> u32 {
    let is_exact = |count: &u32| {
        let stars = mean * f64::from(*count);
        (stars - stars.round()).abs() < 1e-6
    };
    [5, 10, 20, 50].into_iter().find(is_exact).unwrap_or(100)
}

/// Returns true if a row has the id of a record, but not its person. Two old systems may have used
/// the same id.
fn is_another_person(known: &Cells, row: &Cells) -> bool {
    known.get("name") != row.get("name")
        && (known.get("phone") != row.get("phone") || !row.contains_key("phone"))
}

/// Returns the cells that riders and drivers have alike.
fn person_row(
    (party, external_id, name): (Party, Option<String>, String),
    profile: &Profile,
    Brought { rating: Rating { sum, count }, ban, mail, .. }: Brought,
    balances: &Balances,
) -> [(&'static str, Option<String>); 10] {
    [
        ("id", Some(party.to_string())),
        ("external_id", external_id),
        ("name", Some(name)),
        ("phone", profile.phone.clone().map(|it| it.0)),
        ("email", mail.map(|it| it.0)),
        ("locale", profile.locale.clone()),
        // Three decimals give the same sum again.
        ("rating", (count > 0).then(|| format!("{:.3}", f64::from(sum) / f64::from(count)))),
        ("rating_count", (count > 0).then(|| count.to_string())),
        ("balance", Some(balances_text(balances))),
        ("banned_until", ban.map(|it| api::rfc3339(it.until))),
    ]
}

pub(super) fn rider_row(rider: Rider, mail: Option<Private>) -> Cells {
    let Rider { id, external_id, name, profile, ban, tier, rating, card, wallet, .. } = rider;
    let brought = Brought { rating, ban, mail, ..Brought::default() };
    let (customer, method) = card.map(|it| (it.customer, it.method)).unzip();
    let own = [
        ("account", profile.account.then(|| true.to_string())),
        ("quiet_ride", profile.quiet_ride.then(|| true.to_string())),
        ("tier", (tier > 0).then(|| tier.to_string())),
        ("daily_allowance_minor", profile.daily_allowance_minor.map(|it| it.to_string())),
        ("card_customer", customer),
        ("card_payment_method", method),
    ];
    cells::row(
        person_row((Party::Rider(id), external_id, name), &profile, brought, &wallet.balances)
            .into_iter()
            .chain(own),
    )
}

pub(super) fn driver_row(driver: Driver, mail: Option<Private>) -> Cells {
    let Driver {
        id, external_id, name, profile, ban, rating, city, vehicle, kyc, balances, ..
    } = driver;
    let brought = Brought { rating, ban, mail, ..Brought::default() };
    let own = [
        ("city_id", Some(city.0.to_string())),
        ("licence_number", profile.licence.clone()),
        ("verified_until", kyc.map(|it| api::rfc3339(it.until))),
        ("call_sign", vehicle.call_sign),
        ("plate", Some(vehicle.plate)),
        ("vehicle_type", Some(vehicle.kind.to_string())),
        ("seats", Some(vehicle.seats.to_string())),
        ("boxes", Some(vehicle.boxes.to_string())),
        ("capabilities", Some(views::names(vehicle.capabilities).join(" "))),
        ("make", Some(vehicle.make)),
        ("model", Some(vehicle.model)),
        ("color", Some(vehicle.color)),
        ("vehicle_licence_number", vehicle.licence),
    ];
    cells::row(
        person_row((Party::Driver(id), external_id, name), &profile, brought, &balances)
            .into_iter()
            .chain(own),
    )
}
