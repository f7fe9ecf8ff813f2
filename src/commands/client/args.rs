//! The arguments of `hansom client`: riders, drivers, places and nodes.

use super::error::CommandError;
use crate::commands::Credentials;
use api::client::{Key, Party, Token};
use api::{NewBooking, NewDriver, NewPlace, NewQuote, NewVehicle};
use clap::builder::{StringValueParser, TypedValueParser};
use proto::record::VehicleType;
use proto::{BookingId, DriverId, Point, RiderId, TripId};
use std::str::FromStr;

/// The start of the address of a proxy with TLS.
const HTTPS_PREFIX: &str = "https://";
/// The default node, as it is after parsing.
const DEFAULT_NODE: &str = "127.0.0.1:8001";

/// The nodes and the token for requests, and the format of responses.
#[derive(Debug, Clone, clap::Args)]
pub(in crate::commands) struct ConnectionArgs {
    /// Nodes of the cluster, separated by commas. The first one that responds lists the others,
    /// unless one has TLS (`https://...`). Then only these are used.
    #[arg(
        long,
        env = "HANSOM_NODE",
        default_value = "http://127.0.0.1:8001",
        value_name = "URL",
        value_delimiter = ',',
        value_parser = parse_node_address,
        global = true
    )]
    pub(in crate::commands) node: Vec<String>,
    #[command(flatten)]
    pub(in crate::commands) bearer: Credentials,
    /// Print the JSON of the API instead of tables. Commands that show changes print one object per
    /// line.
    #[arg(long, global = true)]
    pub(in crate::commands) json: bool,
}

impl ConnectionArgs {
    /// Returns the token, if there is one.
    pub(in crate::commands) fn token(&self) -> Result<Option<Token>, CommandError> {
        let token = self.bearer.text().map(Token::new).transpose();
        token.map_err(|error| CommandError::Usage(format!("--token: {error}")))
    }

    /// Returns the options with which a printed command reaches the same nodes, each after a space.
    /// Empty for the default node without a token file.
    pub(in crate::commands) fn options(&self) -> String {
        let node =
            (self.node != [DEFAULT_NODE]).then(|| format!(" --node {}", self.node.join(",")));
        let file = self.bearer.token_file.as_ref();
        let file = file.map(|file| format!(" --token-file {}", file.path.display()));
        let ca = self.bearer.ca_file.as_ref().map(|file| format!(" --ca-file {}", file.path));
        [node, file, ca].into_iter().flatten().collect()
    }
}

/// The idempotency key of a change.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct IdempotencyArgs {
    /// Use this idempotency key instead of a new one, to settle a command whose outcome is unknown.
    #[arg(long)]
    pub(super) key: Option<Key>,
}

/// The options that make a booking more than a direct, private ride.
#[derive(Debug, Clone, clap::Args)]
struct KindArgs {
    /// Share the car with other riders, for a lower, fixed price. Cars need --capability shared.
    #[arg(long)]
    share: bool,
    /// Stop on the way as lat,lng. Can be given three times.
    #[arg(long, value_name = "LAT,LNG", value_parser = place, allow_hyphen_values = true)]
    via: Vec<Point>,
}

impl KindArgs {
    fn stops(&self) -> Vec<NewPlace> {
        self.via.iter().copied().map(Into::into).collect()
    }
}

/// A rider or a driver.
#[derive(Debug, Clone, Copy, clap::Args)]
#[group(required = true, multiple = false)]
pub(super) struct PartyArgs {
    /// Rider, by id or name.
    #[arg(long, value_parser = rider)]
    rider: Option<RiderId>,
    /// Driver, by id or name.
    #[arg(long, value_parser = driver)]
    driver: Option<DriverId>,
}

impl PartyArgs {
    /// Returns the rider or driver. clap ensures that exactly one is given.
    pub(super) fn party(self) -> Option<Party> {
        self.rider.map(Party::Rider).or(self.driver.map(Party::Driver))
    }
}

/// The options of `receipt`.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct PastTripArgs {
    /// Trip (trp_...); without it, the last one that was not cancelled.
    pub(super) trip: Option<TripId>,
    #[command(flatten)]
    pub(super) by: PartyArgs,
}

/// The options of `cancel`.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct CancelArgs {
    /// Trip (trp_...) or booking (bkg_...); without it, what the rider or driver currently has.
    #[arg(value_parser = parse_cancel_target, required_unless_present_any = ["rider", "driver"])]
    pub(super) what: Option<CancelTarget>,
    /// Rider who cancels, by id or name. Operators name neither a rider nor a driver.
    #[arg(long, value_parser = rider, conflicts_with = "driver")]
    pub(super) rider: Option<RiderId>,
    /// Driver who cancels, by id or name.
    #[arg(long, value_parser = driver)]
    driver: Option<DriverId>,
    /// Reason, stored with the cancellation.
    #[arg(long, default_value = "")]
    pub(super) reason: String,
    #[command(flatten)]
    pub(super) idempotency: IdempotencyArgs,
}

impl CancelArgs {
    /// Returns the rider or driver who cancels. `None` if an operator does.
    pub(super) fn party(&self) -> Option<Party> {
        PartyArgs { rider: self.rider, driver: self.driver }.party()
    }
}

/// A trip or booking to cancel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CancelTarget {
    Trip(TripId),
    Booking(BookingId),
}

/// Parses a type of vehicle, in upper or lower case.
pub(super) fn vehicle_type() -> impl TypedValueParser<Value = VehicleType> {
    StringValueParser::new().try_map(|name| name.to_uppercase().parse::<VehicleType>())
}

/// The options of a booking.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct BookingArgs {
    /// Pickup as lat,lng in degrees.
    #[arg(long, value_name = "LAT,LNG", value_parser = place, allow_hyphen_values = true)]
    from: Point,
    /// Destination as lat,lng in degrees.
    #[arg(long, value_name = "LAT,LNG", value_parser = place, allow_hyphen_values = true)]
    to: Point,
    /// Class of the vehicle: sedan, suv, auto, bike, or one of the document `vehicles`.
    #[arg(
        long,
        value_name = "TYPE",
        default_value = "SEDAN",
        value_parser = vehicle_type(),
        ignore_case = true
    )]
    vehicle: VehicleType,
    /// Number of seats.
    #[arg(long, default_value_t = 1)]
    seats: u8,
    /// Capability that the vehicle needs: child_seat, wheelchair, ... Can be repeated.
    #[arg(long, value_name = "NAME")]
    capability: Vec<String>,
    /// How to pay: cash, card, wallet, ... The policy may allow only some methods.
    #[arg(long, value_name = "METHOD")]
    pay: Option<String>,
    /// Text of a quote, from `hansom client quote --json`. The ride keeps its prices. If the quote
    /// has expired or is for another ride, the current prices apply.
    #[arg(long, value_name = "TEXT")]
    quote: Option<String>,
    #[command(flatten)]
    kind: KindArgs,
}

impl BookingArgs {
    pub(super) fn new_booking(&self) -> NewBooking {
        NewBooking {
            vehicle_type: Some(self.vehicle),
            share: self.kind.share,
            stops: self.kind.stops(),
            seats: self.seats,
            capabilities: self.capability.clone(),
            payment_method: self.pay.clone(),
            quote: self.quote.clone(),
            ..NewBooking::sedan(self.from, self.to)
        }
    }
}

/// The ride to get prices for.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct QuoteArgs {
    /// Rider, by id or name. Only they can book with the quote.
    #[arg(long, value_parser = rider)]
    pub(super) rider: RiderId,
    /// Pickup as lat,lng in degrees.
    #[arg(long, value_name = "LAT,LNG", value_parser = place, allow_hyphen_values = true)]
    from: Point,
    /// Destination as lat,lng in degrees.
    #[arg(long, value_name = "LAT,LNG", value_parser = place, allow_hyphen_values = true)]
    to: Point,
    /// Number of seats.
    #[arg(long, default_value_t = 1)]
    seats: u8,
    #[command(flatten)]
    kind: KindArgs,
}

impl QuoteArgs {
    pub(super) fn ride(&self) -> NewQuote {
        NewQuote {
            pickup: self.from.into(),
            destination: self.to.into(),
            seats: self.seats,
            capabilities: Vec::new(),
            share: self.kind.share,
            stops: self.kind.stops(),
            pickup_at: None,
            delivery: None,
            by_staff: false,
            with_route: false,
            sponsor: None,
            sponsor_key: None,
        }
    }
}

/// The details of a new driver.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct NewDriverArgs {
    /// Class of the vehicle: sedan, suv, auto, bike, or one of the document `vehicles`.
    #[arg(
        long,
        value_name = "TYPE",
        default_value = "SEDAN",
        value_parser = vehicle_type(),
        ignore_case = true
    )]
    vehicle: VehicleType,
    /// Seats for riders; without it, those of the vehicle's class.
    #[arg(long)]
    seats: Option<u8>,
    /// Room for goods, in boxes. With 0, the driver gets no deliveries.
    #[arg(long, default_value_t = 0)]
    boxes: u8,
    /// Capability of the vehicle: shared, child_seat, wheelchair, ... Can be repeated.
    #[arg(long, value_name = "NAME")]
    capability: Vec<String>,
    /// Number plate.
    #[arg(long, default_value = "")]
    plate: String,
    /// Number of the city.
    #[arg(long, default_value_t = 1)]
    city: u16,
    /// Register without a verified identity. Such a driver can't go on duty.
    #[arg(long)]
    unverified: bool,
}

impl NewDriverArgs {
    pub(super) fn named(&self, name: &str) -> NewDriver {
        let vehicle = NewVehicle {
            seats: self.seats,
            capabilities: self.capability.clone(),
            plate: Some(self.plate.as_str().into()),
            boxes: self.boxes,
            ..NewVehicle::new(self.vehicle)
        };
        let kyc_verified = !self.unverified;
        NewDriver { city_id: self.city, kyc_verified, ..NewDriver::new(name, vehicle) }
    }
}

/// Parses a rider: an id, or the name under which the rider is registered.
pub(in crate::commands) fn rider(text: &str) -> Result<RiderId, String> {
    parse_id_or_name(text, "rdr_", RiderId::of_name)
}

/// Parses a driver: an id, or the name under which the driver is registered.
pub(in crate::commands) fn driver(text: &str) -> Result<DriverId, String> {
    parse_id_or_name(text, "drv_", DriverId::of_name)
}

fn parse_id_or_name<T: FromStr<Err = proto::ids::IdError>>(
    text: &str,
    prefix: &str,
    of_name: fn(&str) -> T,
) -> Result<T, String> {
    if text.starts_with(prefix) {
        return text.parse().map_err(|error: proto::ids::IdError| error.to_string());
    }
    // A name may begin like an id, but the caller most likely meant an id of another kind.
    let id = ["rdr_", "drv_", "bkg_", "trp_", "off_"].iter().any(|other| text.starts_with(other));
    if id { Err(format!("begins with {prefix}, or is a name")) } else { Ok(of_name(text)) }
}

fn parse_cancel_target(text: &str) -> Result<CancelTarget, String> {
    if let Ok(trip) = text.parse() {
        return Ok(CancelTarget::Trip(trip));
    }
    let booking = text.parse().map(CancelTarget::Booking);
    booking.map_err(|_| "must be a trip's id (trp_...) or a booking's (bkg_...)".to_owned())
}

/// Parses a place in degrees.
pub(in crate::commands) fn place(text: &str) -> Result<Point, String> {
    let numbers = text.split_once(',').and_then(|(lat, lng)| {
        Some((lat.trim().parse::<f64>().ok()?, lng.trim().parse::<f64>().ok()?))
    });
    let (lat, lng) = numbers.ok_or("must be lat,lng in degrees, as 40.7580,-73.9855")?;
    Point::from_degrees(lat, lng).map_err(|error| error.to_string())
}

/// Parses the address of a node into `host:port`, or that of a proxy with TLS into `https://host`.
fn parse_node_address(text: &str) -> Result<String, String> {
    let text = text.trim();
    let proxy = text.strip_prefix(HTTPS_PREFIX);
    let address = proxy.or(text.strip_prefix("http://")).unwrap_or(text).trim_end_matches('/');
    let odd = |c: char| c.is_whitespace() || c.is_control() || "/?#@".contains(c);
    if address.is_empty() || address.contains(odd) {
        Err("must be http://host:port or https://host".to_owned())
    } else {
        Ok(format!("{}{address}", if proxy.is_some() { HTTPS_PREFIX } else { "" }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args as _, FromArgMatches as _};

    #[test]
    fn people_are_named_by_id_or_name_and_never_by_the_id_of_something_else() {
        let dee = DriverId::of_name("dee");
        assert_eq!(driver("dee"), Ok(dee));
        assert_eq!(driver(&dee.to_string()), Ok(dee));
        assert_eq!(rider("dee"), Ok(RiderId::of_name("dee")));
        assert!(rider(&dee.to_string()).is_err());
        assert!(driver("drv_short").unwrap_err().contains("digits"));
    }

    #[test]
    fn a_printed_command_reaches_the_same_nodes() {
        let options = |nodes: &str| {
            let command = ConnectionArgs::augment_args(clap::Command::new("x"));
            let matches = command.get_matches_from(["x", "--node", nodes]);
            ConnectionArgs::from_arg_matches(&matches).unwrap().options()
        };
        assert_eq!(options("http://127.0.0.1:8001"), "");
        assert_eq!(options("http://10.0.0.5:8001,b:2"), " --node 10.0.0.5:8001,b:2");
    }

    #[test]
    fn places_and_nodes_are_taken_as_people_write_them() {
        let down_under = Point::from_degrees(-33.868_8, 151.209_3);
        assert_eq!(place("-33.8688, 151.2093").ok(), down_under.ok());
        for nonsense in ["", "40", "40,", "40,a", "91,0", "40,-73,1"] {
            assert!(place(nonsense).is_err(), "{nonsense}");
        }
        for text in ["http://10.0.0.5:8001", "http://10.0.0.5:8001/", "10.0.0.5:8001"] {
            assert_eq!(parse_node_address(text).as_deref(), Ok("10.0.0.5:8001"), "{text}");
        }
        assert_eq!(
            parse_node_address(" https://api.example.com/").as_deref(),
            Ok("https://api.example.com")
        );
        for nonsense in ["", "http://", "https://", "http://a:1/v1", "https://a/v1", "me@a:1"] {
            assert!(parse_node_address(nonsense).is_err(), "{nonsense}");
        }
    }
}
