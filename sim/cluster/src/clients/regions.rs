//! Two regions, as clients see them. All users are registered in both. When the first region is
//! lost, all clients use the second one from one moment on. Drivers' phones have copies of their
//! trips, and bring them back there.
//!
//! # Not done
//! No region has a regions file, because nodes read other regions through real sockets. So every
//! region serves the city, and no operator has to move it.

use super::{City, settled};
use crate::clients::phone::{Lines, Party, Phone};
use crate::random::SeededRng;
use crate::world::libc_overrides;
use api::BackupOrders;
use api::client::{Exchange, InMemory, Store as _};
use proto::record::backup::BackupKey;
use proto::{BookingId, DriverId, TripId};
use serde_json::{Value, json};
use sim_harness::history::{PhoneSeen, Seen, What};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Name and version of the simulated app.
const APP: &str = "cargo-sim/1";
/// The most requests of one exchange. A restoration takes three.
const REQUESTS_MAX: usize = 8;
/// Pause before an exchange is repeated, if the region asks for no longer one.
pub const AGAIN_AFTER: Duration = Duration::from_millis(200);

impl City {
    /// Registers a user in each region. They have the same id everywhere.
    pub async fn register(&self, phone: &mut Phone, path: &str, body: Value) -> Value {
        let next = self.cluster.next_region();
        if !next.is_empty() {
            let lines = Lines::to(next, self.lines.until, self.lines.rules);
            let dice = SeededRng::of(self.seed, &format!("elsewhere {}", body["external_id"]));
            let mut elsewhere = Phone::new(Party::Nobody, dice, lines);
            settled("registering elsewhere", elsewhere.post(path, body.clone()).await);
        }
        settled("registering", phone.post(path, body).await)
    }

    /// Lets all clients use the next region from now on.
    pub fn move_on(&self) {
        self.note(What::Phone(PhoneSeen::Moved { region: 2 }));
        *self.lines.doors.borrow_mut() = self.cluster.kept();
        self.lines.have_moved.set(true);
    }

    /// Whether clients use another region than at first.
    pub fn has_moved(&self) -> bool {
        self.lines.have_moved.get()
    }

    /// Whether riders and drivers may cancel now. If a region is lost before the driver's phone
    /// knows of a cancellation, the trip rightly goes on, and no law could be checked.
    pub fn may_cancel(&self) -> bool {
        self.plan.regions == 1 || self.has_moved()
    }

    /// Whether a driver's phone can bring back the trip of a booking.
    pub fn is_on_a_phone(&self, booking: BookingId) -> bool {
        let seen = self.seen.borrow();
        let trip = seen.iter().find_map(|Seen { what, .. }| {
            if let What::AcceptAcked { booking: of, trip, .. } = what {
                (*of == booking).then_some(*trip)
            } else {
                None
            }
        });
        let ended_on_phone = seen.iter().rev().find_map(|Seen { what, .. }| {
            if let What::Phone(PhoneSeen::Stored { trip: of, over, .. }) = what {
                (Some(*of) == trip).then_some(*over)
            } else {
                None
            }
        });
        ended_on_phone == Some(false)
    }
}

/// Exchanges copies of trips with the region in use, until the phone has nothing to do. If that
/// failed, the error is the pause before the next exchange.
pub async fn back_up(
    city: &City,
    phone: &mut Phone,
    driver: DriverId,
    copies: &InMemory,
) -> Result<(), Duration> {
    let path = format!("/v1/drivers/{driver}/backup");
    let mut exchange = Exchange::default();
    for _ in 0..REQUESTS_MAX {
        let request = exchange.request(APP, copies).expect("copies in memory can be read");
        let answer = phone.try_or_wait("POST", &path, Some(&json!(request))).await;
        let orders = answer.map_err(|asked| asked.max(AGAIN_AFTER))?;
        let orders: BackupOrders = serde_json::from_value(orders).expect("orders for a phone");
        if orders.is_done() {
            return Ok(());
        }
        for key in exchange.obey(orders, copies).expect("valid keys") {
            city.note(What::Phone(stored(driver, &key, copies)));
        }
    }
    Err(AGAIN_AFTER)
}

/// Returns the observation that a phone has stored a copy. Whether copies are readable is checked
/// with real processes.
fn stored(driver: DriverId, key: &BackupKey, copies: &InMemory) -> PhoneSeen {
    let value = copies.get(key).expect("copies in memory can be read");
    PhoneSeen::Stored {
        trip: key.trip,
        driver,
        step: key.version.last().map_or(0, |(step, _)| step),
        over: key.over,
        bytes: value.map_or(0, |value| value.len()),
        readable: false,
    }
}

/// Returns the trips that are under way by the copies on a phone.
pub fn under_way(copies: &InMemory) -> BTreeSet<TripId> {
    let keys = copies.list().expect("copies in memory can be read");
    keys.iter().filter(|key| !key.over).map(|key| key.trip).collect()
}

/// Waits while a driver is on the way to the next step of their trip. Meanwhile, their phone gets a
/// copy of the last step. No step waits for it.
pub async fn travel(
    city: &City,
    phone: &mut Phone,
    driver: DriverId,
    copies: &InMemory,
    takes: Duration,
) {
    let there = libc_overrides::now() + takes;
    if city.plan.regions > 1 {
        let copy = async {
            while let Err(pause) = back_up(city, phone, driver, copies).await {
                sleep(pause).await;
            }
        };
        let _unfinished = timeout(takes, copy).await;
    }
    sleep(there.saturating_sub(libc_overrides::now())).await;
}
