//! `hansom client drive`: acts as a driver until Ctrl-C.

use super::args::{NewDriverArgs, place};
use super::context::CommandContext;
use super::error::CommandError;
use super::event_printer::{ClientEvent, EventPrinter, POLL_INTERVAL, steps};
use super::phone::Phone;
use super::tables::{Milliseconds, cash_due, degrees};
use api::client::{Failure, Party};
use api::{Driver, Fix, Offer, Place, StopStatus, Trip, TripStatus, TripStop};
use node::print;
use node::startup::shutdown_signal;
use proto::units::Clock as _;
use proto::{Code, DriverId, MonoMs, OfferId, Point, RegionId, TripId};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The interval between positions, in milliseconds.
const PING_INTERVAL_MS: u64 = 1_000;
/// The interval between tries to go on duty in a new region, in milliseconds.
const JOIN_RETRY_INTERVAL_MS: u64 = 5_000;
/// Maximum number of refusals in a row that a driver with a phone does not believe.
const SUSPECT_REFUSALS_MAX: u8 = 3;
/// Maximum number of checks whether the cluster has freed the driver of a trip that is over. They
/// take five seconds. A release takes a second while a partition changes its leader.
const RELEASE_POLLS_MAX: u8 = 10;

/// The number of trips whose printed steps are remembered.
const SEEN_MAX: usize = 64;

/// The options of `drive`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
Examples:
  Accept every offer and complete each trip
    hansom client drive --name dee --at 40.7580,-73.9855 --accept

  Take shared rides and deliveries too
    hansom client drive --name dee --at 40.7580,-73.9855 --accept --capability shared --boxes 4

  Only send positions and show the offers, while your own app or curl responds
    hansom client drive --name dee --at 40.7580,-73.9855

  Store the trip as a phone does, and continue in another region if this one is lost
    hansom client drive --name dee --at 40.7580,-73.9855 --accept --phone phones

Shows each change with the seconds since the start. Ctrl-C takes the driver off duty. Exit status: 0
if the driver is off duty, 1 after an error or if the driver is still on a trip.")]
pub(super) struct DriveArgs {
    /// Name of the driver, who is registered if the name is new.
    #[arg(long)]
    name: String,
    /// First position as lat,lng in degrees.
    #[arg(long, value_name = "LAT,LNG", value_parser = place, allow_hyphen_values = true)]
    at: Point,
    /// Accept offers and drive: to the pickup, wait there, then to the destination, and back to
    /// --at.
    #[arg(long)]
    accept: bool,
    /// Duration of each of these four steps, in seconds.
    #[arg(long, default_value_t = 3, value_name = "SECONDS", requires = "accept")]
    step: u16,
    /// Store sealed copies of the trip in this folder, as a phone does. If the region is lost, the
    /// driver takes the trip to another one. Several drivers may share the folder.
    #[arg(long, value_name = "DIR")]
    phone: Option<PathBuf>,
    #[command(flatten)]
    details: NewDriverArgs,
}

/// The state of a driver while `drive` runs.
#[derive(Debug)]
struct Car<'a> {
    printer: EventPrinter<'a>,
    driver: DriverId,
    /// The duration of a leg; `None` if another client drives the trip.
    leg_ms: Option<u64>,
    /// Where the driver waits for offers.
    home: Point,
    at: Point,
    pinged: Option<MonoMs>,
    /// The offer that was printed last.
    offer: Option<OfferId>,
    leg: Option<Leg>,
    /// The number of steps that were printed, for the latest trips.
    seen: BTreeMap<TripId, u32>,
    phone: Option<Phone>,
    /// The region in which the driver went on duty. `None` if the client does not know it.
    region: Option<RegionId>,
    /// When the driver last tried to go on duty in another region.
    joined: Option<MonoMs>,
}

/// One leg of a trip: the time between two steps. After the last step, the driver returns.
#[derive(Debug)]
struct Leg {
    trip: TripId,
    stops_version: u8,
    status: TripStatus,
    since: MonoMs,
    from: Point,
    to: Point,
}

impl Leg {
    fn new(trip: &Trip, since: MonoMs, from: Point, home: Point) -> Self {
        let to = match trip.status {
            TripStatus::DriverAssigned => trip.pickup.at.point().ok(),
            TripStatus::InProgress => next_destination(trip).at.point().ok(),
            TripStatus::DriverArrived | TripStatus::Paused => None,
            TripStatus::Completed | TripStatus::Cancelled => Some(home),
        };
        let to = to.unwrap_or(from);
        Self {
            trip: trip.trip_id,
            stops_version: trip.stops_version,
            status: trip.status,
            since,
            from,
            to,
        }
    }

    /// Returns the driver's position on this leg, if the leg takes `leg_ms`.
    fn at(&self, now: MonoMs, leg_ms: u64) -> Point {
        let part = Milliseconds(now.since(self.since).min(leg_ms)).seconds();
        let part = part / Milliseconds(leg_ms.max(1)).seconds();
        let between = |from: f64, to: f64| from + (to - from) * part;
        let lat = between(self.from.lat(), self.to.lat());
        let lng = between(self.from.lng(), self.to.lng());
        Point::from_degrees(lat, lng).unwrap_or(self.to)
    }
}

/// Returns the next stop on the way of a trip, with its number.
fn next_stop(trip: &Trip) -> Option<(&TripStop, u8)> {
    trip.stops.iter().zip(1..).find(|(stop, _)| stop.status == StopStatus::Ahead)
}

/// Returns where a trip under way goes next.
fn next_destination(trip: &Trip) -> &Place {
    let is_returned = trip.delivery.as_ref().is_some_and(|goods| goods.returned);
    let end = if is_returned { &trip.pickup } else { &trip.destination };
    next_stop(trip).map_or(end, |(stop, _)| &stop.place)
}

/// Acts as a driver. Returns the driver's state at the end.
pub(super) async fn run(context: &CommandContext, args: DriveArgs) -> Result<String, CommandError> {
    let Some(folder) = &args.phone else { return act(context, &args, None).await };
    let mut phone = Phone::open(folder, DriverId::of_name(&args.name))?;
    let context = phone.context(context);
    // A region that has lost its disks knows the driver and the trip from the phone only.
    let printer = EventPrinter::new(&context);
    while !phone.back_up(&printer).await? {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    act(&context, &args, Some(phone)).await
}

async fn act(
    context: &CommandContext,
    args: &DriveArgs,
    phone: Option<Phone>,
) -> Result<String, CommandError> {
    let driver = get_or_register(context, args).await.map_err(CommandError::repeatable)?;
    let leg_ms = args.accept.then_some(u64::from(args.step) * 1_000);
    let printer = EventPrinter::new(context);
    let mut car = Car {
        printer,
        driver,
        leg_ms,
        home: args.at,
        at: args.at,
        pinged: None,
        offer: None,
        leg: None,
        seen: BTreeMap::new(),
        phone,
        region: context.client.region(),
        joined: None,
    };
    let stopped = tokio::select! {
        stopped = car.drive(args) => stopped.map(|never| match never {}),
        () = shutdown_signal() => Ok(()),
    };
    // The command no longer sends positions, whatever ended it.
    let off = go_offline(context, driver).await;
    stopped?;
    match off {
        Ok(_) if context.json => Ok(json!({ "event": "offline" }).to_string()),
        Ok(_) => Ok(format!("{} is off duty", args.name)),
        Err(busy) if busy.is(Code::DriverBusy) => Err(CommandError::Sentence(format!(
            "{driver} is on a trip and stays on duty\n  run the same command with --accept to complete the trip"
        ))),
        Err(trouble) => Err(trouble.repeatable()),
    }
}

/// Takes the driver off duty. The cluster frees a driver a moment after the end of their trip, so
/// this waits for it. A driver with a trip under way stays on duty.
async fn go_offline(context: &CommandContext, driver: DriverId) -> Result<Driver, CommandError> {
    for _ in 0..RELEASE_POLLS_MAX {
        let off = context.request(context.client.go_offline(driver)).await;
        if !off.as_ref().is_err_and(|busy| busy.is(Code::DriverBusy)) {
            return off;
        }
        let trip = context.client.active_trip(Party::Driver(driver)).send().await;
        if trip.is_ok_and(|trip| !trip.status.is_over()) {
            return off;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    context.request(context.client.go_offline(driver)).await
}

/// Returns the driver with this name, and registers them if the name is new. A gateway may have
/// registered the driver before.
async fn get_or_register(
    context: &CommandContext,
    args: &DriveArgs,
) -> Result<DriverId, CommandError> {
    let driver = DriverId::of_name(&args.name);
    match context.request(context.client.driver(driver)).await {
        Ok(driver) if driver.name == args.name => Ok(driver.driver_id),
        Err(trouble) if !trouble.is(Code::DriverNotFound) => Err(trouble),
        // There is no such driver, or the id belongs to another name. The cluster explains the
        // latter in its response.
        Ok(_) | Err(_) => {
            let details = args.details.named(&args.name);
            Ok(context.request(context.client.register_driver(&details)).await?.driver_id)
        }
    }
}

impl Car<'_> {
    async fn drive(&mut self, args: &DriveArgs) -> Result<!, CommandError> {
        let name = &args.name;
        let context = self.printer.context;
        let online = context.request(context.client.go_online(self.driver)).await;
        online.map_err(CommandError::repeatable)?;
        self.printer.print(ClientEvent {
            event: "online",
            about: json!({ "driver_id": self.driver.to_string() }),
            text: format!("{name} is {}, on duty at {}", self.driver, degrees(self.at.into())),
        })?;
        let mut refusals = 0;
        loop {
            let knows_trip = match &mut self.phone {
                Some(phone) => phone.back_up(&self.printer).await?,
                None => true,
            };
            if knows_trip {
                match self.tick(args).await {
                    Err(CommandError::Failed { .. }) if self.is_suspect_refusal(refusals) => {
                        refusals += 1
                    }
                    looked => {
                        looked?;
                        refusals = 0;
                    }
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns true if a refusal may be wrong, and makes an exchange due. The region may have lost
    /// the driver and the trip, or may be another one. `refusals` is the number of those before.
    fn is_suspect_refusal(&mut self, refusals: u8) -> bool {
        match &mut self.phone {
            Some(phone) if refusals < SUSPECT_REFUSALS_MAX => {
                phone.suspect_data_loss();
                true
            }
            Some(_) | None => false,
        }
    }

    /// Sends the position, and does what is next: responds to an offer, or takes a step of the
    /// trip.
    async fn tick(&mut self, args: &DriveArgs) -> Result<(), CommandError> {
        self.join_region(args).await?;
        self.ping().await?;
        let client = &self.printer.context.client;
        if let Some(driver) = self.printer.read_result(client.driver(self.driver).send().await)? {
            self.respond(&driver).await?;
            // Of several trips, the active one is that of the next stop.
            let active = match driver.current_trip_id {
                Some(_) => client.active_trip(Party::Driver(self.driver)).send().await.ok(),
                None => None,
            };
            self.follow(active.map(|trip| trip.trip_id).or(driver.current_trip_id)).await?;
        }
        Ok(())
    }

    /// Puts the driver on duty in a region that is new to them. With a trip they are on duty
    /// already, so this waits for its end.
    async fn join_region(&mut self, args: &DriveArgs) -> Result<(), CommandError> {
        let context = self.printer.context;
        let region = context.client.region();
        if self.region.is_some() && region != self.region {
            let now = context.clock.mono();
            let tried = self.joined.is_some_and(|tried| now.since(tried) < JOIN_RETRY_INTERVAL_MS);
            if tried || self.leg.as_ref().is_some_and(|leg| !leg.status.is_over()) {
                return Ok(());
            }
            self.joined = Some(now);
            if let Err(error) = get_or_register(context, args).await {
                print::print_message(format_args!(
                    "{:>7.1} s  {error}",
                    self.printer.elapsed().seconds()
                ));
                return Ok(());
            }
            let online = context.client.go_online(self.driver).send().await;
            if self.printer.write_result(online)?.is_none() {
                return Ok(());
            }
        }
        self.region = region;
        Ok(())
    }

    async fn ping(&mut self) -> Result<(), CommandError> {
        let clock = &self.printer.context.clock;
        let client = &self.printer.context.client;
        let now = clock.mono();
        if self.pinged.is_some_and(|pinged| now.since(pinged) < PING_INTERVAL_MS) {
            return Ok(());
        }
        self.pinged = Some(now);
        if let (Some(leg), Some(leg_ms)) = (&self.leg, self.leg_ms) {
            self.at = leg.at(now, leg_ms);
        }
        self.printer
            .read_result(client.ping(self.driver, Fix::at(self.at, clock.wall())).send().await)?;
        Ok(())
    }

    /// Prints a new offer once, and accepts it with `--accept`.
    async fn respond(&mut self, driver: &Driver) -> Result<(), CommandError> {
        if driver.current_offer_id.is_none() || driver.current_offer_id == self.offer {
            return Ok(());
        }
        let client = &self.printer.context.client;
        let Some(pending) = self.printer.read_result(client.offers(self.driver).send().await)?
        else {
            return Ok(());
        };
        for offer in pending.offers {
            self.offer = Some(offer.offer_id);
            self.printer.print(self.offer_event(&offer))?;
            if self.leg_ms.is_none() {
                continue;
            }
            let accept = client.accept(self.driver, offer.offer_id).within_ms(offer.expires_in_ms);
            let accepted = accept.with_backup(self.phone.is_some()).send().await;
            if matches!(accepted, Err(Failure::OutcomeUnknown(_))) {
                self.offer = None; // the next poll accepts it again if it is still pending
            }
            if let Some(trip) = self.printer.write_result(accepted)? {
                self.show(&trip)?;
            }
        }
        Ok(())
    }

    fn offer_event(&self, offer: &Offer) -> ClientEvent {
        let Offer { offer_id, booking_id, pickup, destination, distance_m, eta_sec, .. } = offer;
        let left_s = Milliseconds(offer.expires_in_ms).seconds();
        let response = match self.leg_ms {
            Some(_) => String::new(),
            None => "; send its `offer_id` to POST /v1/trips/accept".to_owned(),
        };
        ClientEvent {
            event: "offer",
            about: json!({
                "offer_id": offer_id.to_string(), "booking_id": booking_id.to_string(),
                "distance_m": distance_m, "eta_sec": eta_sec, "expires_in_ms": offer.expires_in_ms,
            }),
            text: format!(
                "{offer_id} from {} ({distance_m} m and {eta_sec} s away) to {}, {left_s:.0} s to \
                 answer{response}",
                degrees(*pickup),
                degrees(*destination)
            ),
        }
    }

    /// Prints how the previous trip ended, and continues with the current one.
    async fn follow(&mut self, current: Option<TripId>) -> Result<(), CommandError> {
        let unfinished = self.leg.as_ref().filter(|leg| !leg.status.is_over());
        let left = unfinished.map(|leg| leg.trip).filter(|trip| Some(*trip) != current);
        for trip in left.into_iter().chain(current) {
            self.poll_trip(trip).await?;
        }
        Ok(())
    }

    async fn poll_trip(&mut self, trip: TripId) -> Result<(), CommandError> {
        let client = &self.printer.context.client;
        let Some(trip) = self.printer.read_result(client.trip(trip).send().await)? else {
            return Ok(());
        };
        let since = self.show(&trip)?;
        let now = self.printer.context.clock.mono();
        if self.leg_ms.is_some_and(|leg_ms| now.since(since) >= leg_ms) {
            // Some steps need the car at their place.
            if self.leg.as_ref().is_some_and(|leg| leg.to != self.at) {
                self.pinged = None;
                self.ping().await?;
            }
            self.step(&trip).await?;
        }
        Ok(())
    }

    /// Prints the new steps of a trip. Returns when its current leg began.
    fn show(&mut self, trip: &Trip) -> Result<MonoMs, CommandError> {
        let now = self.printer.context.clock.mono();
        let before = self.leg.take().filter(|leg| leg.trip == trip.trip_id);
        let leg = match before {
            Some(leg) if leg.status == trip.status && leg.stops_version == trip.stops_version => {
                leg
            }
            _ => Leg::new(trip, now, self.at, self.home),
        };
        // A new region may lack the last steps. They are repeated, and printed again.
        let last = trip.transitions.iter().map(|step| step.sequence).max().unwrap_or(0);
        let seen = self.seen.entry(trip.trip_id).or_default();
        *seen = last.min(*seen);
        let news = steps(seen, trip);
        if self.seen.len() > SEEN_MAX {
            self.seen.pop_first();
        }
        let since = leg.since;
        self.leg = Some(leg);
        if let Some(phone) = self.phone.as_mut().filter(|_| !news.is_empty()) {
            phone.keep(trip, &self.printer)?;
        }
        news.into_iter().try_for_each(|news| self.printer.print(news))?;
        Ok(since)
    }

    /// Takes the step that ends a leg.
    async fn step(&mut self, trip: &Trip) -> Result<(), CommandError> {
        let client = &self.printer.context.client;
        let driver = self.driver;
        let id = trip.trip_id;
        let here = Some(self.at.into());
        let call = match trip.status {
            TripStatus::DriverAssigned => client.arrive(driver, id),
            // Only the rider has the code, so the user starts the trip.
            TripStatus::DriverArrived if trip.otp_required => return Ok(()),
            TripStatus::DriverArrived => {
                client.start_with(driver, id, &api::TripStart { otp: None, location: here })
            }
            TripStatus::InProgress => match (next_stop(trip), &trip.delivery) {
                (Some((_, stop)), _) => client.reach_stop(driver, id, stop),
                // Only the user has the proof. They end the trip, or report that nobody is there.
                (None, Some(goods)) if goods.proof.is_some() && !goods.returned => {
                    print::print_message(format_args!(
                        "the delivery needs its proof\n  send `otp` or `reference` to POST /v1/trips/{id}/end"
                    ));
                    client.pause(driver, id)
                }
                (None, _) => client.end_with(
                    driver,
                    id,
                    &api::TripEnd { dropoff: here, ..Default::default() },
                ),
            },
            TripStatus::Paused
                if trip.stops.iter().any(|stop| stop.status == StopStatus::Reached) =>
            {
                client.resume(driver, id)
            }
            TripStatus::Completed if cash_due(trip).is_some() => {
                client.report_cash(driver, id, true)
            }
            // The client that paused the trip also resumes it.
            TripStatus::Paused | TripStatus::Completed | TripStatus::Cancelled => return Ok(()),
        };
        let call = call.with_backup(self.phone.is_some());
        if let Some(trip) = self.printer.write_result(call.send().await)? {
            self.show(&trip)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_car_is_where_the_time_says_and_stays_at_the_end_of_its_leg() {
        let point = |lat| Point::from_degrees(lat, -73.0).unwrap();
        let leg = Leg {
            trip: TripId::from_raw(1),
            stops_version: 0,
            status: TripStatus::InProgress,
            since: MonoMs(1_000),
            from: point(40.0),
            to: point(41.0),
        };
        for (now, lat) in [(1_000, 40.0), (2_500, 40.5), (4_000, 41.0), (9_000, 41.0)] {
            assert_eq!(leg.at(MonoMs(now), 3_000), point(lat), "{now}");
        }
        assert_eq!(leg.at(MonoMs(1_000), 0), point(40.0), "no time has passed");
    }
}
