//! The emergency service: what phones send and get, and what support sees and does.

use crate::input::{SosDetail, SosNote, SosPhone};
use crate::place::{LastPosition, LatLng};
use crate::schema::api_enum;
use crate::text;
use proto::ids::{DriverId, IncidentId, NodeId, RiderId, TripId};
use proto::units::{Point, WallMs};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What an app needs before an emergency. Read it at each start of the app, and keep it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SosSettings {
    /// The URLs of the emergency service. The app sends each request to one of them, and to the
    /// next one if there is no response. Empty if the API's own address serves it.
    pub listeners: Vec<String>,
    /// The emergency number. The app dials it itself, whether the cluster responds or not.
    pub dial: String,
    /// The text message that the app offers without a data connection. `null` if there is none.
    pub text: Option<SosText>,
}

/// A text message for phones without a data connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SosText {
    /// The number that gets it.
    pub to: String,
    /// The text. The app replaces `{lat}`, `{lng}`, `{name}`, `{vehicle}` and `{plate}`.
    pub template: String,
}

/// Entries of a phone. An emergency is never refused for its form: what a node cannot read becomes
/// a text for support.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SosUpload {
    /// In any order. Entries may be sent again. A node takes the first 120 of a request.
    #[schema(
        max_items = 120,
        example = json!([
            { "n": 0, "at_ms": 1_700_000_000_000_u64, "raised": { "lat": 41.1496, "lng": -8.61 } },
            { "n": 1, "at_ms": 1_700_000_000_500_u64, "position": { "lat": 41.1497, "lng": -8.61 } }
        ])
    )]
    pub entries: Vec<SosEntry>,
}

/// One fact from a phone. It has one of the last four fields.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SosEntry {
    /// Counts from 0 for each incident, without gaps. An entry keeps its number for ever.
    #[schema(maximum = 99_999)]
    pub n: u32,
    /// When it happened by the phone's clock, in milliseconds since 1970.
    #[serde(default, deserialize_with = "crate::millis::deserialize")]
    pub at_ms: u64,
    /// The caller pressed the emergency button.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raised: Option<SosRaised>,
    /// A position.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<SosPosition>,
    /// A text of the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<SosNote>,
    /// True if the caller says that they are safe. Support still closes the incident.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub safe: bool,
}

impl SosEntry {
    /// Returns the entry of a tap.
    pub fn tap(n: u32, at: WallMs, raised: SosRaised) -> Self {
        Self { n, at_ms: at.0, raised: Some(raised), ..Self::default() }
    }
    /// Returns the entry of a position.
    pub fn position(n: u32, at: WallMs, position: SosPosition) -> Self {
        Self { n, at_ms: at.0, position: Some(position), ..Self::default() }
    }
}

/// A position of a phone.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SosPosition {
    /// Degrees north.
    #[schema(minimum = -90, maximum = 90)]
    pub lat: f64,
    /// Degrees east.
    #[schema(minimum = -180, maximum = 180)]
    pub lng: f64,
    /// The radius of uncertainty, in metres.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 0)]
    pub accuracy_m: Option<f64>,
    /// How long before the entry's `at_ms` the position was measured, in milliseconds. 0 if it is
    /// missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fix_age_ms: Option<f64>,
}

impl From<Point> for SosPosition {
    fn from(point: Point) -> Self {
        Self { lat: point.lat(), lng: point.lng(), accuracy_m: None, fix_age_ms: None }
    }
}

/// What the phone knows when the emergency button is pressed. Send all that is known: a node that
/// runs alone may not know the trip.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SosRaised {
    /// True if a call or a sound could endanger the caller. Support then does not call them.
    #[serde(default)]
    pub silent: bool,
    /// Degrees north.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -90, maximum = 90)]
    pub lat: Option<f64>,
    /// Degrees east.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = -180, maximum = 180)]
    pub lng: Option<f64>,
    /// The radius of uncertainty, in metres.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 0)]
    pub accuracy_m: Option<f64>,
    /// How long before the entry's `at_ms` the position was measured, in milliseconds. 0 if it is
    /// missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fix_age_ms: Option<f64>,
    /// The charge of the battery, in percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 100)]
    pub battery_pct: Option<u8>,
    /// Details of the caller and the trip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caller: Option<SosCaller>,
}

impl SosRaised {
    /// Returns a tap at a place, with no other details.
    pub fn at(point: Point) -> Self {
        Self { lat: Some(point.lat()), lng: Some(point.lng()), ..Self::default() }
    }
}

/// Details of a caller and their trip, as the app shows them. All may be left out.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SosCaller {
    /// The name of the caller.
    #[serde(default)]
    pub name: SosDetail,
    /// The phone number of the caller.
    #[serde(default)]
    pub phone: SosPhone,
    /// The name of the other party of the trip. Nobody informs that party.
    #[serde(default)]
    pub other_name: SosDetail,
    /// The trip.
    #[serde(default)]
    pub trip_id: SosDetail,
    /// Colour and model of the car.
    #[serde(default)]
    pub vehicle: SosDetail,
    /// The number plate.
    #[serde(default)]
    pub plate: SosDetail,
    /// The address of the destination.
    #[serde(default)]
    pub destination: SosDetail,
    /// The language of the caller, such as `pt-BR`.
    #[serde(default)]
    pub language: SosDetail,
    /// The people to inform.
    #[serde(default)]
    #[schema(max_items = 5)]
    pub contacts: Vec<SosContact>,
}

impl SosCaller {
    /// Returns a caller with a name and a phone number.
    pub fn named(name: &str, phone: &str) -> Self {
        Self { name: name.into(), phone: phone.into(), ..Self::default() }
    }
}

/// A person to inform in an emergency.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SosContact {
    /// The name.
    #[serde(default)]
    pub name: SosDetail,
    /// The phone number.
    #[serde(default)]
    pub phone: SosPhone,
}

/// The response to a phone.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SosReceipt {
    /// The incident.
    #[serde(with = "text")]
    pub incident_id: IncidentId,
    /// The state. The phone sends positions until it is `CLOSED`.
    pub state: IncidentState,
    /// The number of disks that have the entries of this request. While it is below 2, the phone
    /// sends its next request to another listener.
    pub copies: u32,
    /// The numbers of entries that the node lacks, at most 120. The phone sends them again.
    pub missing: Vec<u32>,
    /// The address of the last position. `null` if there is no position.
    pub address: Option<IncidentAddress>,
}

api_enum! {
    /// The state of an incident.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum IncidentState {
        /// Nobody has taken it over.
        Open,
        /// An agent has taken it over.
        Acknowledged,
        /// An agent has closed it. A further tap opens it again.
        Closed,
        /// A state that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// Where an incident is, for people.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IncidentAddress {
    /// The nearest street. `null` if the node does not know the streets there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub street: Option<String>,
    /// The streets that cross it at both ends of the block; none, one or two.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub between: Vec<String>,
    /// The nearest town or village of the map, or else the name of the firm's city.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub town: Option<String>,
    /// The plus code, an area of 3 m by 3 m. Maps find it.
    pub plus_code: String,
}

/// A page of incidents.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct IncidentList {
    /// The incidents.
    pub incidents: Vec<Incident>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
}

/// An incident in a list, and in the stream for support.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Incident {
    /// The incident.
    #[serde(with = "text")]
    pub incident_id: IncidentId,
    /// The state.
    pub state: IncidentState,
    /// How often the caller has pressed the button. Closing an incident needs this number.
    pub taps: u32,
    /// When the caller pressed it first, in milliseconds since 1970.
    pub raised_at_ms: u64,
    /// True if the caller had a valid token. Otherwise an agent decides whom to inform.
    pub verified: bool,
    /// True if a call or a sound could endanger the caller.
    pub silent: bool,
    /// True if the caller said after the last tap that they are safe.
    pub safe: bool,
    /// The name of the caller; may be empty.
    pub name: String,
    /// The rider who needs help.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub rider_id: Option<RiderId>,
    /// The driver who needs help.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub driver_id: Option<DriverId>,
    /// The agent who has taken it over or closed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<String>,
    /// The last position. One that is worse than 100 m replaces a better one only after a minute.
    pub position: Option<LastPosition>,
    /// The last position from a sender without the caller's token. It may be the caller's phone, or
    /// a stranger who has learned the id of the incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unverified_position: Option<LastPosition>,
    /// The address of the last position.
    pub address: Option<IncidentAddress>,
    /// The caller's trip according to the cluster's records.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub trip_id: Option<TripId>,
    /// Where the caller's car was last seen. The caller may have left it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub car: Option<IncidentCar>,
    /// What agents must do by phone, the most urgent first.
    pub tasks: Vec<IncidentTask>,
}

/// The car of a calling driver, or of a rider's trip. It is followed until the incident is closed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct IncidentCar {
    /// The driver, whose phone reports the position.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The last position. It stays if the phone falls silent, so check its age.
    pub position: LastPosition,
    /// The address of that position.
    pub address: IncidentAddress,
    /// True if the caller's trip was known to be under way then, or if the driver is the caller.
    pub on_trip: bool,
}

/// The request to close the anonymous emergencies that no agent has taken over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AnonymousClosing {
    /// The reason. Each of the incidents gets it.
    pub reason: SosDetail,
    /// Only those that this node has known for so many seconds, so that none is closed unseen; 10
    /// by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub older_than_s: Option<u32>,
}

/// The result of closing anonymous emergencies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AnonymousClosed {
    /// How many were closed.
    pub closed: u32,
}

/// A call that an agent must make.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IncidentTask {
    /// 1: check a caller without a valid token. 2: find a caller whose phone is silent. 3: call the
    /// emergency number, because no dispatch centre has confirmed. 4: call the emergency contacts
    /// whose SMS has failed.
    #[schema(minimum = 1, maximum = 4)]
    pub task: u8,
    /// The number to call. Empty if it is unknown, or if nobody may call it.
    pub dial: String,
    /// What to say or do.
    pub read: String,
}

/// All that support sees of an incident, except its trail.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct IncidentDetails {
    /// The row of the list.
    #[serde(flatten)]
    pub incident: Incident,
    /// Details of the caller and the trip.
    pub caller: Option<SosCaller>,
    /// The charge of the phone's battery, in percent.
    pub battery_pct: Option<u8>,
    /// Texts of the caller and of agents, in order of time; the last 500.
    pub notes: Vec<IncidentNote>,
    /// Who was informed, in order of time; the last 500.
    pub deliveries: Vec<IncidentDelivery>,
    /// Who has taken over or closed the incident, in order of time; the last 500.
    pub decisions: Vec<IncidentDecision>,
    /// A tracking link, which shows the caller's name and trail without a token. Missing if the
    /// incident is closed, or the node has no `public_url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
    /// Only in messages to a dispatch centre: 0 in the first one, and higher in each update.
    /// Numbers can be skipped, and begin again at 0 if a closed incident is reopened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub update: Option<u32>,
}

/// A text about an incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IncidentNote {
    /// When it was written, in milliseconds since 1970.
    pub at_ms: u64,
    /// The agent. `null` for the caller.
    pub agent: Option<String>,
    /// The text.
    pub text: String,
    /// True if the note of this request was too long, so that only its beginning was stored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cut: bool,
}

/// A try to inform a recipient, or a finished task. After a failure, the cluster tries again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IncidentDelivery {
    /// When, in milliseconds since 1970.
    pub at_ms: u64,
    /// The node that did it.
    #[serde(with = "text")]
    pub node: NodeId,
    /// What was done.
    pub action: IncidentAction,
    /// Who was informed. Empty for a task of agents.
    pub recipient: String,
    /// The number of an update to a dispatch centre. Only each centre's latest update is listed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub update: Option<u32>,
    /// How it ended.
    pub outcome: DeliveryOutcome,
    /// The agent who finished a task, or the reason of a failure; may be empty.
    pub detail: String,
}

api_enum! {
    /// What the cluster does about an incident.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum IncidentAction {
        /// It informs a dispatch centre.
        InformCentre,
        /// It informs an emergency contact.
        InformContact,
        /// It informs a person of the support team.
        InformSupport,
        /// Task 1 of agents.
        CheckCaller,
        /// Task 2 of agents.
        FindCaller,
        /// Task 3 of agents.
        CallCentre,
        /// Task 4 of agents.
        CallContacts,
        /// An action that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

api_enum! {
    /// How a delivery ended.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum DeliveryOutcome {
        /// The recipient was not informed.
        Failed,
        /// A service has the message, or the task is in the list.
        Sent,
        /// The recipient has taken over, or the task is finished.
        Confirmed,
        /// An outcome that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// A decision of an agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IncidentDecision {
    /// When, in milliseconds since 1970.
    pub at_ms: u64,
    /// The agent.
    pub agent: String,
    /// `ACKNOWLEDGED` or `CLOSED`.
    pub state: IncidentState,
    /// The number of taps that the agent had seen.
    pub taps: u32,
    /// The reason of a closing; may be empty.
    pub reason: String,
}

/// A text of an agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewIncidentNote {
    /// The text. It must not be empty.
    pub text: SosNote,
}

/// The end of an incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IncidentClosing {
    /// The number of taps that the agent has seen. If the caller has pressed the button again
    /// since, the incident stays open.
    #[schema(minimum = 1)]
    pub taps: u32,
    /// The reason.
    pub reason: Option<SosDetail>,
}

/// A part of the trail of an incident.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct IncidentTrail {
    /// In the order of their numbers.
    pub points: Vec<IncidentPoint>,
    /// On the first page: the last 1,000 positions of the caller's car, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub car: Vec<LastPosition>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
}

/// A position of a caller.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct IncidentPoint {
    /// The number of the phone's entry.
    pub n: u32,
    /// The position.
    #[serde(flatten)]
    pub at: LatLng,
    /// The radius of uncertainty, in metres; 0 if it is unknown.
    pub accuracy_m: u16,
    /// When the position was measured, in milliseconds since 1970.
    pub recorded_at_ms: u64,
}
