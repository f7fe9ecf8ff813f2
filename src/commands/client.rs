//! `hansom client`: acts as a rider or a driver. Most commands send one request. `drive` and `ride`
//! follow a driver or a ride to its end. All of them use [`api::client`], as any other program
//! can.

pub(in crate::commands) mod args;
pub(in crate::commands) mod context;
mod drive;
pub(in crate::commands) mod error;
mod event_printer;
mod phone;
mod requests;
mod ride;
pub(in crate::commands) mod tables;
mod wallet;

use args::{
    BookingArgs, CancelArgs, CashArgs, ConnectionArgs, DriverArgs, EndArgs, HistoryArgs,
    IdempotencyArgs, NewDriverArgs, PastTripArgs, PauseArgs, RateArgs, RerouteArgs, ResponseArgs,
    RiderArgs, StartArgs, StepArgs, place,
};
use context::CommandContext;
use error::CommandError;
use node::print;
use proto::record::VehicleType;
use proto::{BookingId, DriverId, Point, RiderId, TripId};
use std::process::ExitCode;

/// The options of `hansom client`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
Examples:
  A ride in two terminals, against a node on this machine
    hansom client drive --name dee --at 40.7580,-73.9855 --accept
    hansom client ride --name ada --from 40.7585,-73.9850 --to 40.7128,-74.0060

  The prices first. To keep one, book with the `quote` of your vehicle type in the JSON
    hansom client quote --rider ada --from 40.7585,-73.9850 --to 40.7128,-74.0060
    hansom client quote --rider ada --from 40.7585,-73.9850 --to 40.7128,-74.0060 --json
    hansom client ride --name ada --from 40.7585,-73.9850 --to 40.7128,-74.0060 --quote TEXT

  The same ride step by step
    hansom client register driver dee
    hansom client register rider ada
    hansom client online dee
    hansom client ping dee 40.7580,-73.9855      (valid for ten seconds: book before they end)
    hansom client book --rider ada --from 40.7585,-73.9850 --to 40.7128,-74.0060
    hansom client offers dee --wait
    hansom client accept dee
    hansom client arrive --driver dee
    hansom client start --driver dee
    hansom client end --driver dee
    hansom client receipt --rider ada
    hansom client rate --rider ada --stars 5
    hansom client history --rider ada

  JSON for a program, from another cluster, with a token
    HANSOM_TOKEN=... hansom client --node http://10.0.0.5:8001,http://10.0.0.6:8001 --json trip trp_...

Name a rider or a driver by id, or by the name under which they are registered. A command that names
no trip or offer uses their current one. After a ride, `receipt` and `rate` use the last one.

All attempts of a change use one idempotency key, so that it is applied once. If no attempt gets a
response for five seconds, the outcome is unknown. The error then shows the key; repeat the command
with --key to settle it.

Exit status: 0 done, 1 refused or outcome unknown, 2 wrong usage.")]
pub(crate) struct ClientArgs {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// The subcommands.
#[derive(Debug, Clone, clap::Subcommand)]
enum Command {
    /// Act as a driver until Ctrl-C: go on duty, send a position each second, and show each offer.
    Drive(drive::DriveArgs),
    /// Act as a rider: book a ride, show each change until the ride is over, and print a summary.
    Ride(ride::RideArgs),
    /// Register a rider or a driver. Repeating it with the same details changes nothing.
    #[command(subcommand)]
    Register(Register),
    /// Put a driver on duty.
    Online(DriverArgs),
    /// Take a driver off duty. This declines a pending offer.
    Offline(DriverArgs),
    /// Send the position of a driver. Searches use it for ten seconds.
    Ping {
        /// Driver, by id or name.
        #[arg(value_parser = args::driver)]
        driver: DriverId,
        /// Position as lat,lng in degrees.
        #[arg(value_parser = place, allow_hyphen_values = true)]
        at: Point,
    },
    /// List the drivers around a place.
    Nearby {
        /// Place as lat,lng in degrees.
        #[arg(value_parser = place, allow_hyphen_values = true)]
        at: Point,
        /// Radius of the search, in metres.
        #[arg(long, value_name = "METRES")]
        radius: Option<u32>,
        /// Most drivers to list.
        #[arg(long, value_name = "CARS")]
        limit: Option<u16>,
        /// Also list drivers whose trips end in this radius within this time, in seconds, 600 at
        /// most.
        #[arg(long, value_name = "SECONDS")]
        within: Option<u32>,
        /// List only vehicles that can serve a booking for this type.
        #[arg(
            long,
            value_name = "TYPE",
            value_parser = args::vehicle_type(),
            ignore_case = true
        )]
        vehicle: Option<VehicleType>,
    },
    /// Show the prices of a ride with each vehicle type.
    Quote(args::QuoteArgs),
    /// Book a ride. The search for a driver starts at once.
    Book {
        /// Rider, by id or name.
        #[arg(long, value_parser = args::rider)]
        rider: RiderId,
        #[command(flatten)]
        booking: BookingArgs,
        #[command(flatten)]
        idempotency: IdempotencyArgs,
    },
    /// Show the pending offer of a driver.
    Offers {
        /// Driver, by id or name.
        #[arg(value_parser = args::driver)]
        driver: DriverId,
        /// Wait until there is an offer.
        #[arg(long)]
        wait: bool,
    },
    /// Accept the pending offer of a driver, and show the trip.
    Accept(ResponseArgs),
    /// Decline the pending offer of a driver.
    Decline(ResponseArgs),
    /// Report that the driver is at the pickup.
    Arrive(StepArgs),
    /// Start the trip: the rider is aboard.
    Start(StartArgs),
    /// Pause the trip.
    Pause(PauseArgs),
    /// Resume a paused trip.
    Resume(StepArgs),
    /// Give up waiting for the rider at the pickup.
    NoShow(StepArgs),
    /// Give up waiting for the recipient of a delivery, and take the goods back.
    Undeliverable(StepArgs),
    /// Change the stops or the destination of a rider's trip.
    Reroute(RerouteArgs),
    /// Show the remaining stops of a driver.
    Itinerary {
        /// Driver, by id or name.
        #[arg(value_parser = args::driver)]
        driver: DriverId,
    },
    /// End the trip.
    End(EndArgs),
    /// Report that the rider has paid in cash. Before that, the driver gets no other ride.
    Cash(CashArgs),
    /// Show the receipt of a trip that is over, with each line of the fare.
    Receipt(PastTripArgs),
    /// Rate the driver as the rider of a trip, or the rider as its driver. Each can do so once,
    /// until the rider completes another trip.
    Rate(RateArgs),
    /// Cancel a trip that has not started, or a rider's booking.
    Cancel(CancelArgs),
    /// Show a booking.
    Booking {
        /// Booking (bkg_...).
        booking: BookingId,
        #[command(flatten)]
        freshness: args::Freshness,
    },
    /// Show a trip with all its steps.
    Trip {
        /// Trip (trp_...).
        trip: TripId,
        #[command(flatten)]
        freshness: args::Freshness,
    },
    /// Show a rider.
    Rider(RiderArgs),
    /// Show, credit or debit a rider's wallet, and split fares.
    #[command(subcommand)]
    Wallet(wallet::WalletCommand),
    /// Show a driver.
    Driver {
        /// Driver, by id or name.
        #[arg(value_parser = args::driver)]
        driver: DriverId,
        #[command(flatten)]
        freshness: args::Freshness,
    },
    /// List all bookings of a rider, or all ended trips of a driver, newest first.
    History(HistoryArgs),
}

/// The kinds of clients that can be registered.
#[derive(Debug, Clone, clap::Subcommand)]
enum Register {
    /// Register a rider.
    Rider {
        /// Name. It is the external id too, so other commands find the rider by it.
        name: String,
        #[command(flatten)]
        idempotency: IdempotencyArgs,
    },
    /// Register a driver and their vehicle. The driver is off duty at first.
    Driver {
        /// Name. It is the external id too, so other commands find the driver by it.
        name: String,
        #[command(flatten)]
        details: NewDriverArgs,
        #[command(flatten)]
        idempotency: IdempotencyArgs,
    },
}

/// Runs a command and prints its result.
pub(crate) async fn run(args: ClientArgs) -> ExitCode {
    let done = match CommandContext::new(args.connection) {
        Ok(context) => Box::pin(requests::run(&context, args.command)).await,
        Err(trouble) => Err(trouble),
    };
    finish("hansom client", done)
}

/// Ends a command: prints its result, or its error.
pub(in crate::commands) fn finish(command: &str, done: Result<String, CommandError>) -> ExitCode {
    match done {
        Err(trouble) if trouble.is_usage() => {
            print::print_message(format_args!("{command}: {trouble}"));
            ExitCode::from(2)
        }
        Err(trouble) if trouble.is_closed_pipe() => ExitCode::SUCCESS,
        done => print::finish(command, done),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Args as _;

    #[test]
    fn all_subcommand_definitions_are_valid() {
        ClientArgs::augment_args(clap::Command::new("client")).debug_assert();
    }
}
