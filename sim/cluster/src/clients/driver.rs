//! A simulated driver: sends positions, answers offers, and drives trips. Every other driver uses a
//! WebSocket to some node, and the rest poll over HTTP.

use super::{City, Manners, as_trip, id, maybe_id, ms, now_ms, place, settled, text};
use crate::clients::office::home_of;
use crate::clients::payments::note_bill;
use crate::clients::phone::{LOST, NO_ANSWER, Party, Phone, Refused};
use crate::clients::regions::{self, back_up, travel, under_way};
use crate::world::hosts::http;
use crate::world::libc_overrides;
use api::TripStatus;
use api::client::InMemory;
use futures_util::{SinkExt, StreamExt};
use proto::{BookingId, DriverId, OfferId, TripId};
use serde_json::{Value, json};
use sim_harness::history::{Shown, Step, What};
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{interval, sleep, timeout};
use tokio_tungstenite::tungstenite::Message;
use turmoil::net::TcpStream;

/// Interval of positions. Without a WebSocket, also the interval of polls for offers.
const PING_EVERY: Duration = Duration::from_millis(500);
/// Timeout for opening a WebSocket.
const OPEN_WITHIN: Duration = Duration::from_secs(2);
/// A WebSocket without any message for this long is closed: the node answers pings, so the
/// connection must be broken.
const SILENT_MAX: Duration = Duration::from_secs(4);
/// Pause before the next node is tried.
const REOPEN_AFTER: Duration = Duration::from_millis(300);
/// Percentage of offers that drivers decline in a quiet city, at most one per booking.
const DECLINED: u32 = 30;
/// In a storm, the percentage of offers declined, and the percentage left unanswered.
const DECLINED_IN_STORM: u32 = 12;
const IGNORED_IN_STORM: u32 = 8;
/// In one of this many storms, drivers are slow, and accept every offer that they get during a
/// trip. This detects a cluster that takes busy drivers for free ones. Other storms must stay as
/// they are, because some of their seeds are known to find mistakes.
const GREEDY_IN: u64 = 5;
/// Duration of the drive to the pickup, in milliseconds, where bookings may change to a better
/// driver. It leaves time for the change.
const ON_HIS_WAY_MS: Range<u64> = 500..3_500;
/// Duration of the ride, in milliseconds, where drivers may accept a next ride during it. Meanwhile
/// they poll for offers at this interval.
const ABOARD_MS: Range<u64> = 500..3_500;
const LOOKS_EVERY: Duration = Duration::from_millis(300);
/// Percentage of accepted next rides that the driver cancels before they start.
const UNTAKEN: u32 = 10;
/// In a storm, the percentage of trips that the driver cancels.
const CALLED_OFF: u32 = 8;

/// The steps of a trip that its driver takes.
const STEPS: &[Step] = &[Step::Arrive, Step::Start, Step::End];

/// What a driver has accepted.
enum Taken {
    /// A trip under way, with the steps that it lacks.
    Trip(BookingId, TripId, &'static [Step]),
    /// The next ride, which starts when the current one ends.
    Next(OfferId, BookingId),
}

/// A driver on duty.
struct Driver {
    city: Rc<City>,
    phone: Phone,
    me: DriverId,
    /// The ids of offers that were already handled.
    answered: BTreeSet<String>,
    /// The copies of trips on the phone. It has none if there is only one region.
    copies: InMemory,
    /// Whether the driver works in the region that clients have moved to.
    has_moved: bool,
}

/// Runs a driver until the city closes.
pub async fn drive(city: Rc<City>, n: usize) {
    let mut phone = city.phone(&format!("driver {n}"));
    let mut body = json!({
        "name": format!("driver {n}"), "external_id": format!("driver {n}"), "kyc_verified": true,
        "vehicle": { "type": "SEDAN", "seats": 4, "capabilities": [], "plate": format!("{n}") },
    });
    if city.plan.office {
        body["city_id"] = json!(home_of(n));
    }
    let me: DriverId = id(&city.register(&mut phone, "/v1/drivers", body).await, "driver_id");
    phone.sign_in(Party::Driver(me.to_string()));
    city.note(What::DriverAcked { driver: me });
    settled("going online", phone.post(&format!("/v1/drivers/{me}/online"), json!({})).await);
    let answered = BTreeSet::new();
    let copies = InMemory::default();
    let mut driver = Driver { city, phone, me, answered, copies, has_moved: false };
    let by_socket = n.is_multiple_of(2) || driver.city.manners == Manners::Rush;
    if by_socket { driver.by_socket().await } else { driver.by_asking().await }
}

impl Driver {
    fn stormy(&self) -> bool {
        self.city.manners != Manners::Quiet
    }

    async fn by_asking(&mut self) {
        let me = self.me;
        while !self.city.is_closed() {
            self.move_on().await;
            // Neither request is retried: the next pass sends newer ones.
            let ping = self.ping();
            let path = format!("/v1/drivers/{me}/location");
            self.phone.try_once("POST", &path, Some(&ping)).await;
            let path = format!("/v1/drivers/{me}/offers");
            let offers = self.phone.try_once("GET", &path, None).await.unwrap_or_default();
            for offer in offers["offers"].as_array().into_iter().flatten() {
                self.answer(offer).await;
            }
            sleep(PING_EVERY).await;
        }
    }

    async fn by_socket(&mut self) {
        while !self.city.is_closed() {
            self.move_on().await;
            let node = self.phone.door();
            if let Err(error) = self.hold_socket(node).await {
                // The node is down, or the connection broke. Try another node.
                tracing::info!(driver = %self.me, node, %error, "socket lost");
            }
            sleep(REOPEN_AFTER).await;
        }
    }

    /// Uses one WebSocket until it breaks or the city closes.
    async fn hold_socket(&mut self, node: usize) -> turmoil::Result {
        let stream = timeout(OPEN_WITHIN, TcpStream::connect(http(node))).await??;
        let url = format!("ws://{}/v1/drivers/{}/stream", http(node), self.me);
        let opening = tokio_tungstenite::client_async(url, stream);
        let (mut socket, _) = timeout(OPEN_WITHIN, opening).await??;
        let mut pings = interval(PING_EVERY);
        let mut silent = Duration::ZERO;
        while !self.city.is_closed() {
            tokio::select! {
                biased;
                message = socket.next() => {
                    silent = Duration::ZERO;
                    let Some(message) = message else { break };
                    let Message::Text(said) = message? else { continue };
                    let down: Value = serde_json::from_str(&said)?;
                    match text(&down, "type").as_str() {
                        "offer" => self.answer(&down).await,
                        "error" => assert!(self.stormy(), "a valid message got {down}"),
                        _ => {}
                    }
                }
                _ = pings.tick() => {
                    silent += PING_EVERY;
                    if silent > SILENT_MAX {
                        return Err("no message within the timeout".into());
                    }
                    let mut ping = self.ping();
                    ping["type"] = json!("ping");
                    socket.send(Message::text(ping.to_string())).await?;
                }
            }
        }
        Ok(())
    }

    fn ping(&mut self) -> Value {
        let mut ping = place(self.phone.dice(), 300);
        ping["ts"] = json!(now_ms());
        ping
    }

    async fn answer(&mut self, offer: &Value) {
        if !self.answered.insert(text(offer, "offer_id")) {
            return;
        }
        let stormy = self.stormy();
        let left = Duration::from_millis(offer["expires_in_ms"].as_u64().unwrap_or(0));
        let ends = libc_overrides::now() + left;
        let Self { city, phone, me: driver, .. } = self;
        let (offer, booking, driver) = (id(offer, "offer_id"), id(offer, "booking_id"), *driver);
        city.note(What::OfferSeen { offer, booking, driver });
        let thinks = phone.dice().ms(if stormy { 50..900 } else { 100..1_500 });
        sleep(thinks).await;
        if stormy && phone.dice().percent(IGNORED_IN_STORM) {
            return;
        }
        let declined = if stormy { DECLINED_IN_STORM } else { DECLINED };
        if phone.dice().percent(declined) && city.may_decline(booking) {
            let path = format!("/v1/offers/{offer}/decline");
            in_time("declining", phone.post_by(ends, &path, json!({})).await);
            return;
        }
        let taken = accept(city, phone, driver, (offer, booking), ends).await;
        self.carry(taken.into_iter().collect()).await;
        self.agree().await;
    }

    /// Drives these trips one after another, and those that the driver accepts meanwhile.
    async fn carry(&mut self, mut taken: VecDeque<Taken>) {
        while let Some(one) = taken.pop_front() {
            let trip = match one {
                Taken::Trip(booking, trip, steps) => Some((booking, trip, steps)),
                Taken::Next(offer, booking) => {
                    self.come_to(offer, booking).await.map(|trip| (booking, trip, STEPS))
                }
            };
            if let Some((booking, trip, steps)) = trip {
                taken.extend(self.carry_one(booking, trip, steps).await);
            }
        }
    }

    /// Begins to work in another region, once all clients have moved there.
    async fn move_on(&mut self) {
        if self.has_moved == self.city.has_moved() {
            return;
        }
        self.has_moved = true;
        self.agree().await;
        let path = format!("/v1/drivers/{}/online", self.me);
        settled("going online again", self.phone.post(&path, json!({})).await);
    }

    /// Makes phone and region agree about the driver's trips, and drives those that are under way.
    /// The phone may have brought them back, or it does not know yet that they have ended.
    async fn agree(&mut self) {
        while self.city.plan.regions > 1 && libc_overrides::now() < self.city.patience() {
            let agreed = back_up(&self.city, &mut self.phone, self.me, &self.copies).await;
            let trips = under_way(&self.copies);
            if agreed.is_ok() && trips.is_empty() {
                return;
            }
            for trip in trips {
                self.go_on(trip).await;
            }
            sleep(agreed.err().unwrap_or(regions::AGAIN_AFTER)).await;
        }
    }

    /// Takes the steps that a trip lacks, if it is under way in the region in use.
    async fn go_on(&mut self, trip: TripId) {
        let asked_ms = ms();
        let Ok(now) = self.phone.get(&format!("/v1/trips/{trip}")).await else { return };
        let now = as_trip(&now);
        self.city.shown(Some(Shown::trip(asked_ms, trip, &now)));
        let steps = match now.status {
            TripStatus::DriverAssigned => STEPS,
            TripStatus::DriverArrived => &STEPS[1..],
            TripStatus::InProgress | TripStatus::Paused => &STEPS[2..],
            TripStatus::Completed | TripStatus::Cancelled => return,
        };
        self.carry([Taken::Trip(now.booking, trip, steps)].into()).await;
    }

    /// Waits until an accepted next ride becomes a trip. `None` if it never does.
    async fn come_to(&mut self, offer: OfferId, booking: BookingId) -> Option<TripId> {
        let Self { city, phone, me: driver, .. } = self;
        let path = format!("/v1/drivers/{driver}");
        loop {
            let me = phone.get(&path).await.ok()?;
            let now = maybe_id(&me, "current_booking_id");
            let next = maybe_id(&me, "next_booking_id");
            if ![now, next].contains(&Some(booking)) {
                return None;
            }
            let trip = maybe_id::<TripId>(&me, "current_trip_id");
            if let Some(trip) = trip.filter(|_| now == Some(booking)) {
                city.note(What::AcceptAcked { offer, booking, trip, driver: *driver });
                city.nexts.set(city.nexts.get() + usize::from(city.plan.nexts));
                return Some(trip);
            }
            sleep(LOOKS_EVERY).await;
        }
    }

    /// Takes these last steps of a trip. Returns the offers that the driver accepted meanwhile. If
    /// the rider has cancelled, the trip ends early.
    async fn carry_one(
        &mut self,
        booking: BookingId,
        trip: TripId,
        steps: &'static [Step],
    ) -> Vec<Taken> {
        let stormy = self.stormy();
        let Self { city, phone, me: driver, answered, copies, .. } = self;
        let driver = *driver;
        // Not after all faults have ended: the booking that replaces this one would need its own
        // time to wait and ride, so the check for rest would be undecidable.
        let may_cancel = steps == STEPS && city.may_cancel();
        if may_cancel && stormy && !city.is_closing() && phone.dice().percent(CALLED_OFF) {
            city.note(What::CancelAsked { booking });
            let path = format!("/v1/trips/{trip}/cancel");
            if in_time("cancelling a trip", phone.post(&path, json!({})).await).is_some() {
                city.note(What::CancelAcked { booking });
            }
            return Vec::new();
        }
        let mut more = Vec::new();
        let greedy = city.manners == Manners::Stormy && city.seed.is_multiple_of(GREEDY_IN);
        // More trips are then under way when the first region is lost.
        let slow = greedy || city.plan.regions > 1;
        let has_moved = city.has_moved();
        for step in steps.iter().copied() {
            let hurries = stormy && (!slow || city.is_closing());
            let on_his_way = step == Step::Arrive && city.plan.changes && !city.is_closing();
            let takes = match (on_his_way, hurries) {
                (true, _) => ON_HIS_WAY_MS,
                (false, true) => 50..900,
                (false, false) => 300..2_000,
            };
            let aboard = step == Step::End && city.plan.nexts && !city.is_closing();
            let takes = phone.dice().ms(if aboard { ABOARD_MS } else { takes });
            let there = libc_overrides::now() + takes;
            while aboard && libc_overrides::now() + LOOKS_EVERY < there && !city.is_closing() {
                sleep(LOOKS_EVERY).await;
                more.extend(take_more(city, phone, driver, answered).await);
            }
            let hurries = aboard && city.is_closing();
            let left =
                if hurries { LOOKS_EVERY } else { there.saturating_sub(libc_overrides::now()) };
            travel(city, phone, driver, copies, left).await;
            if greedy {
                more.extend(take_more(city, phone, driver, answered).await);
            }
            if city.has_moved() != has_moved {
                return more; // the other region may lack earlier steps, so the trip is read there
            }
            city.note(What::StepAsked { trip, driver, step });
            let path = format!("/v1/trips/{trip}/{}", step.as_str());
            let asked_ms = ms();
            let moved = phone.post(&path, json!({})).await;
            let Some(moved) = in_time("advancing a trip", moved) else { return more };
            city.shown(Some(Shown::trip(asked_ms, trip, &as_trip(&moved))));
            city.note(What::StepAcked { trip, driver, step });
            note_bill(city, trip, &moved);
        }
        more
    }
}

/// Accepts all offers that a driver gets during a trip. There must be none, unless drivers may
/// accept a next ride.
async fn take_more(
    city: &City,
    phone: &mut Phone,
    driver: DriverId,
    answered: &mut BTreeSet<String>,
) -> Vec<Taken> {
    let path = format!("/v1/drivers/{driver}/offers");
    let offers = phone.try_once("GET", &path, None).await.unwrap_or_default();
    let mut more = Vec::new();
    for offer in offers["offers"].as_array().into_iter().flatten() {
        if !answered.insert(text(offer, "offer_id")) {
            continue;
        }
        let left = Duration::from_millis(offer["expires_in_ms"].as_u64().unwrap_or(0));
        let ends = libc_overrides::now() + left;
        let (offer, booking) = (id(offer, "offer_id"), id(offer, "booking_id"));
        city.note(What::OfferSeen { offer, booking, driver });
        let taken = accept(city, phone, driver, (offer, booking), ends).await;
        if matches!(taken, Some(Taken::Next(..))) && phone.dice().percent(UNTAKEN) {
            // If the ride has become a trip meanwhile, the driver cancels the trip instead.
            let declined = phone.post(&format!("/v1/offers/{offer}/decline"), json!({})).await;
            let fine = declined.as_ref().err().is_none_or(|no| no.code == "OFFER_ALREADY_ACCEPTED");
            assert!(fine || in_time("cancelling a next ride", declined).is_none());
        }
        more.extend(taken);
    }
    more
}

/// Accepts an offer while it lasts. `None` if it was too late.
async fn accept(
    city: &City,
    phone: &mut Phone,
    driver: DriverId,
    (offer, booking): (OfferId, BookingId),
    ends: Duration,
) -> Option<Taken> {
    let yes = json!({ "offer_id": offer.to_string() });
    let said = phone.post_by(ends, "/v1/trips/accept", yes).await;
    // The offer has ended, and the answer may be lost. The driver's record shows the result.
    if city.manners == Manners::Rush && said.as_ref().is_err_and(|no| no.code == NO_ANSWER) {
        return Some(Taken::Next(offer, booking));
    }
    // A driver who accepts a next ride that is no longer theirs gets `DRIVER_BUSY`. Other busy
    // drivers get no offers.
    if city.plan.nexts && said.as_ref().is_err_and(|no| no.code == "DRIVER_BUSY") {
        return None;
    }
    let said = in_time("accepting", said)?;
    if text(&said, "status") == "PROMISED" {
        return Some(Taken::Next(offer, booking));
    }
    let trip = id(&said, "trip_id");
    city.note(What::AcceptAcked { offer, booking, trip, driver });
    Some(Taken::Trip(booking, trip, STEPS))
}

/// The answer to a request that may arrive too late. `None` if it did, or if it got no answer.
fn in_time(doing: &str, answer: Result<Value, Refused>) -> Option<Value> {
    const LATE: &[&str] =
        &["OFFER_EXPIRED", "OFFER_TAKEN", "BOOKING_ENDED", "TRIP_CANCELLED", LOST, NO_ANSWER];
    match answer {
        Ok(answer) => Some(answer),
        Err(refused) if LATE.contains(&refused.code.as_str()) => None,
        Err(refused) => panic!("{doing} was refused: {refused:?}"),
    }
}
