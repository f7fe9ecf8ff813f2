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

use args::{CancelArgs, ConnectionArgs, IdempotencyArgs, NewDriverArgs, PastTripArgs, place};
use context::CommandContext;
use error::CommandError;
use node::print;
use proto::Point;
use proto::record::VehicleType;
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

  What the ride cost
    hansom client receipt --rider ada

  JSON for a program, from another cluster, with a token
    HANSOM_TOKEN=... hansom client --node http://10.0.0.5:8001,http://10.0.0.6:8001 --json receipt trp_... --rider ada

Name a rider or a driver by id, or by the name under which they are registered. Without an id,
`cancel` uses their current ride, and `receipt` their last one. For all other requests, use curl: a
node shows its API at /docs.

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
    /// Show the receipt of a trip that is over, with each line of the fare.
    Receipt(PastTripArgs),
    /// Cancel a trip that has not started, or a rider's booking.
    Cancel(CancelArgs),
    /// Show, credit or debit a rider's wallet, and split fares.
    #[command(subcommand)]
    Wallet(wallet::WalletCommand),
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
