//! `hansom person`: a rider's or driver's rights of access and of erasure (GDPR, Articles 15, 17
//! and 20).

use super::{NodeOption, RetryingClient, ToolError};
use api::{Eligibility, Erasure, PassengerRides};
use api::{UrlPath, url_path};
use indicatif::{ProgressBar, ProgressIterator as _};
use node::print;
use proto::record::people::party::Party;
use proto::{PaymentId, TripId};
use reqwest::{Method, StatusCode};
use serde_json::{Map, Value, json};
use std::process::ExitCode;

/// The subcommands of `hansom person`.
#[derive(Debug, clap::Subcommand)]
#[command(after_long_help = "\
Examples:
  hansom person export rdr_0G06NWT0CBSZJ > ada.json
  hansom person erase rdr_0G06NWT0CBSZJ --yes
  hansom person passenger +14105550142 --erase")]
pub(crate) enum PersonCommand {
    /// Print the record, contacts, notes and rides of a person as one JSON document. A rider's
    /// rides come with their receipts, trails and payments. For emergencies, see `hansom sos`.
    Export(Person),
    /// Erase a person for ever, and print what remains elsewhere. It is refused while they have a
    /// ride, a debt or a balance.
    Erase {
        #[command(flatten)]
        person: Person,
        /// Make the change. Without this flag, the command only prints whose record it is.
        #[arg(long)]
        yes: bool,
    },
    /// Print the rides that riders have booked for somebody else, such as a hotel's guest.
    Passenger {
        /// The passenger's whole phone number, with its calling code.
        phone: String,
        /// Erase their name and number from those rides for ever, and print what remains.
        #[arg(long)]
        erase: bool,
        #[command(flatten)]
        target: NodeOption,
    },
}

/// A person, and the node to ask.
#[derive(Debug, clap::Args)]
pub(crate) struct Person {
    /// Id of a rider (rdr_) or driver (drv_). The console's search finds it by name or phone.
    #[arg(value_parser = parse_party)]
    id: Party,
    #[command(flatten)]
    target: NodeOption,
}

fn parse_party(text: &str) -> Result<Party, &'static str> {
    let rider = text.parse().map(Party::Rider);
    rider
        .or_else(|_| text.parse().map(Party::Driver))
        .map_err(|_| "give an id that begins with rdr_ or drv_; the search of the console finds it")
}

impl Person {
    fn path(&self) -> UrlPath {
        match self.id {
            Party::Rider(id) => url_path!("/v1/riders/{}", id),
            Party::Driver(id) => url_path!("/v1/drivers/{}", id),
        }
    }
}

/// Runs a command and prints its result.
pub(crate) async fn run(command: PersonCommand) -> ExitCode {
    let done = match command {
        PersonCommand::Export(person) => export(&person).await.map(|all| format!("{all:#}")),
        PersonCommand::Erase { person, yes } => erase(&person, yes).await,
        PersonCommand::Passenger { phone, erase, target } => {
            passenger(&target, &phone, erase).await
        }
    };
    print::finish("hansom person", done)
}

async fn erase(person: &Person, is_confirmed: bool) -> Result<String, ToolError> {
    let session = RetryingClient::new(&person.target)?;
    if !is_confirmed {
        let record: Value = session.request(Method::GET, &person.path(), |it| it).await?;
        return Ok(format!(
            "This is {}. Nothing was changed. With --yes they are erased for ever, unless they have an \
             open ride, a debt or a balance.",
            record["name"]
        ));
    }
    session.request(Method::DELETE, &person.path(), |it| it).await.map(erased)
}

fn erased(Erasure { remains }: Erasure) -> String {
    format!("Erased. What remains:\n* {}", remains.join("\n* "))
}

async fn passenger(target: &NodeOption, phone: &str, erases: bool) -> Result<String, ToolError> {
    let session = RetryingClient::new(target)?;
    let query = json!({ "phone": phone });
    if erases {
        let path = UrlPath::from("/v1/passengers/erase");
        return session.request(Method::POST, &path, |it| it.json(&query)).await.map(erased);
    }
    let path = UrlPath::from("/v1/passengers/search");
    let found: PassengerRides = session.request(Method::POST, &path, |it| it.json(&query)).await?;
    let mut rides = Vec::new();
    for id in found.booking_ids {
        rides.push(fetch_or_null(&session, None, &url_path!("/v1/bookings/{}", id), None).await?);
    }
    rides.retain(|booking| !booking.is_null());
    Ok(format!("{:#}", json!({ "rides": rides })))
}

/// Returns a response as `reader` may see it, or null if the cluster has no such thing, such as the
/// receipt of a cancelled trip. Without a `reader`, it is what the office sees.
async fn fetch_or_null(
    session: &RetryingClient<'_>,
    reader: impl Into<Option<Party>> + Copy,
    path: &UrlPath,
    cursor: Option<&str>,
) -> Result<Value, ToolError> {
    let query: Vec<_> = cursor.map(|cursor| ("cursor", cursor)).into_iter().collect();
    let build = |request: reqwest::RequestBuilder| match reader.into() {
        Some(reader) => request.query(&query).header("x-view-as", reader.to_string()),
        None => request.query(&query),
    };
    match session.request(Method::GET, path, build).await {
        Err(ToolError::Refused {
            status: Some(StatusCode::NOT_FOUND | StatusCode::CONFLICT),
            ..
        }) => Ok(Value::Null),
        other => other,
    }
}

/// Returns the entries of all pages of a list.
async fn fetch_all_pages(
    session: &RetryingClient<'_>,
    reader: impl Into<Option<Party>> + Copy,
    path: &UrlPath,
    member: &str,
) -> Result<Vec<Value>, ToolError> {
    let mut all = Vec::new();
    let mut cursor = None;
    loop {
        let page = fetch_or_null(session, reader, path, cursor.as_deref()).await?;
        all.extend(page[member].as_array().into_iter().flatten().cloned());
        let Some(next) = page["next_cursor"].as_str() else { return Ok(all) };
        cursor = Some(next.to_owned());
    }
}

async fn export(person: &Person) -> Result<Value, ToolError> {
    let session = RetryingClient::new(&person.target)?;
    let path = person.path();
    let mut all = Map::new();
    all.insert("record".into(), session.request(Method::GET, &path, |it| it).await?);
    all.insert(
        "contact".into(),
        fetch_or_null(&session, person.id, &path.join("contact"), None).await?,
    );
    // Apps do not show the reason of a ban, but it is data about the person.
    let eligibility = match person.id {
        Party::Rider(_) => path.join("can_book"),
        Party::Driver(_) => path.join("can_accept_bookings"),
    };
    let eligibility: Eligibility = session.request(Method::GET, &eligibility, |it| it).await?;
    all.insert("ban_reason".into(), eligibility.ban_reason.into());
    // Neither do they show the notes of staff.
    let notes = fetch_all_pages(&session, None, &path.join("notes"), "notes").await?;
    all.insert("notes".into(), notes.into());
    let logins = url_path!("/v1/logins/{}", person.id);
    all.insert("logins".into(), fetch_or_null(&session, person.id, &logins, None).await?);
    let mut rides =
        fetch_all_pages(&session, person.id, &path.join("bookings"), "bookings").await?;
    if let Party::Driver(_) = person.id {
        let adjustments =
            fetch_all_pages(&session, person.id, &path.join("adjustments"), "adjustments").await?;
        all.insert("adjustments".into(), adjustments.into());
    } else {
        let wallet = fetch_all_pages(&session, person.id, &path.join("wallet"), "entries").await?;
        all.insert("wallet".into(), wallet.into());
        let progress = ProgressBar::new(rides.len() as u64);
        for ride in rides.iter_mut().progress_with(progress) {
            *ride = with_trip(&session, person.id, ride.take()).await?;
        }
    }
    all.insert("rides".into(), rides.into());
    Ok(all.into())
}

/// Adds to a booking what is known of its trip.
async fn with_trip(
    session: &RetryingClient<'_>,
    reader: Party,
    booking: Value,
) -> Result<Value, ToolError> {
    let Some(trip) = booking["trip_id"].as_str().and_then(|id| id.parse::<TripId>().ok()) else {
        return Ok(json!({ "booking": booking }));
    };
    let path = url_path!("/v1/trips/{}", trip);
    let late_path = url_path!("/v1/payments/{}", PaymentId::of_late_ride(trip));
    let mut raises = Vec::new();
    for raise in PaymentId::all_of(trip).filter(|id| id.is_raise()) {
        let payment =
            fetch_or_null(session, reader, &url_path!("/v1/payments/{}", raise), None).await?;
        if payment.is_null() {
            break; // Raises are numbered without gaps.
        }
        raises.push(payment);
    }
    Ok(json!({
        "raises": raises,
        "late_ride_payment": fetch_or_null(session, reader, &late_path, None).await?,
        "booking": booking,
        "trip": fetch_or_null(session, reader, &path, None).await?,
        "receipt": fetch_or_null(session, reader, &path.join("receipt"), None).await?,
        "trail": fetch_all_pages(session, reader, &path.join("trail"), "points").await?,
        "payment": fetch_or_null(session, reader, &url_path!("/v1/payments/{}", PaymentId::of(trip)), None).await?,
        "late_tip": fetch_or_null(session, reader, &url_path!("/v1/payments/{}", PaymentId::of_tip(trip)), None).await?,
    }))
}
