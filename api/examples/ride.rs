//! Takes one ride with the Rust client, as both the rider and the driver.
//!
//! Start a node, wait until it logs `serving`, and run the example in a second terminal:
//!
//! ```sh
//! cargo run -- node --single
//! cargo run -p api --example ride   # or add another node's address, such as 127.0.0.1:8002
//! ```
#![cfg_attr(not(test), expect(clippy::print_stdout, reason = "the example shows its progress"))]

use api::client::{Client, Config, Party};
use api::{BookingStatus, Fix, NewBooking, NewDriver, NewVehicle};
use proto::record::VehicleType;
use proto::units::Clock;
use proto::{MonoMs, Point, WallMs};
use rand::TryRng;
use rand::rngs::SysRng;
use std::error::Error;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[tokio::main]
async fn main() -> ExitCode {
    let address = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:8001".to_owned());
    if let Err(error) = take_ride(address).await {
        println!("the ride failed: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Takes a ride from registration to receipt. The client retries each call with the same
/// idempotency key, and learns the other nodes from the one at `address`.
pub(crate) async fn take_ride(address: String) -> Result<(), Box<dyn Error>> {
    // Idempotency keys are derived from this number, so each client needs a different seed.
    let random_seed = SysRng.try_next_u64()?;
    let clock = Arc::new(SystemClock::new());
    let client = Client::new(Config::new(vec![address], random_seed.into()), clock.clone())?;

    // Registering the same name again returns the same person.
    let rider = client.register_rider("example-rider").await?.rider_id;
    let new_driver = NewDriver::new("example-driver", NewVehicle::new(VehicleType::SEDAN));
    let driver = client.register_driver(&new_driver).await?.driver_id;
    client.go_online(driver).await?;

    let pickup = Point::from_degrees(60.1699, 24.9384)?;
    let destination = Point::from_degrees(60.1841, 24.9497)?;
    let booking = client.book(rider, &NewBooking::sedan(pickup, destination)).await?.booking_id;
    println!("booked {booking}");

    // Only a driver with a recent position gets offers. This example polls for offers; a real app
    // receives them on its WebSocket.
    let offer = loop {
        client.ping(driver, Fix::at(pickup, clock.wall())).await?;
        if let Some(offer) = client.offers(driver).await?.offers.pop() {
            break offer;
        }
        let status = client.booking(booking).await?.status;
        if status != BookingStatus::Pending {
            return Err(format!("our driver got no offer, and the booking is {status:?}").into());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    let trip = client.accept(driver, offer.offer_id).await?.trip_id;
    println!("the driver accepted: trip {trip}");

    client.arrive(driver, trip).await?;
    // A city may require a start code, which the rider tells the driver.
    let start_code = client.trip_of(rider, trip).await?.otp;
    client.start(driver, trip, start_code.as_deref()).await?;
    client.end(driver, trip, None).await?;

    let receipt = client.receipt(Party::Rider(rider), trip).await?;
    println!("completed: {} minor units (cents) of {}", receipt.total_minor, receipt.currency);
    Ok(())
}

/// The client takes its clock as an argument, so that tests and simulations can replace it.
#[derive(Debug)]
struct SystemClock {
    started: Instant,
}

#[expect(clippy::disallowed_methods, reason = "this is the program's clock")]
impl SystemClock {
    fn new() -> Self {
        Self { started: Instant::now() }
    }
}

#[expect(clippy::disallowed_methods, reason = "this is the program's clock")]
impl Clock for SystemClock {
    fn mono(&self) -> MonoMs {
        MonoMs(self.started.elapsed().as_millis().try_into().unwrap_or(u64::MAX))
    }

    fn wall(&self) -> WallMs {
        WallMs(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis().try_into().unwrap_or(u64::MAX))
    }
}
