//! The endpoints of the cluster, one method each.

use super::Client;
use super::call::{Call, Party, Request, StepAge};
use crate::client::nearby_query::NearbyQuery;
use crate::{
    Acceptance, Booking, BookingCancellation, BookingsPage, Cluster, Contacts, Driver, DriverFix,
    DriverMeta, Empty, Fix, FixCounts, Itinerary, Lookup, Nearby, NewBooking, NewDevice, NewDriver,
    NewOffer, NewQuote, NewRating, NewRider, NewRoute, Offers, Partitions, Quotes, Receipt,
    RecordedPosition, Rider, TrailReceived, TrailUpload, Trip, TripCancellation, TripCash, TripEnd,
    TripPause, TripRating, TripStart, TripsPage, UrlPath, url_path,
};
use http::Method;
use proto::ids::{BookingId, DriverId, NodeId, OfferId, RiderId, TripId};
use serde::Serialize;
use serde_json::{Value, json};

/// Requests of riders.
impl Client {
    /// Registers a rider whose name is their external id too. So the same name returns the same
    /// rider.
    pub fn register_rider(&self, name: &str) -> Call<'_, Rider> {
        let external_id = Some(name.into());
        let rider = NewRider { name: name.into(), external_id, ..NewRider::default() };
        self.register_rider_with(&rider)
    }
    /// Registers a rider with all details. The same external id returns the same rider.
    pub fn register_rider_with(&self, rider: &NewRider) -> Call<'_, Rider> {
        let slot =
            RiderId::of_name(rider.external_id.as_ref().map_or(&rider.name.0, |id| &id.0)).slot();
        self.call(Request::change("/v1/riders", rider).of(slot))
    }
    /// Returns the prices of a ride with each vehicle type.
    pub fn quote(&self, rider: RiderId, ride: &NewQuote) -> Call<'_, Quotes> {
        self.call(Request::change("/v1/quotes", ride).by(Party::Rider(rider)))
    }
    /// Reads a rider.
    pub fn rider(&self, rider: RiderId) -> Call<'_, Rider> {
        self.call(Request::read(url_path!("/v1/riders/{}", rider)).of(rider.slot()))
    }
    /// Books a ride.
    pub fn book(&self, rider: RiderId, new_booking: &NewBooking) -> Call<'_, Booking> {
        let request = Request::change("/v1/bookings", new_booking);
        self.call(request.of(rider.slot()).by(Party::Rider(rider)))
    }
    /// Reads a booking.
    pub fn booking(&self, booking: BookingId) -> Call<'_, Booking> {
        self.call(Request::read(url_path!("/v1/bookings/{}", booking)).of(booking.slot()))
    }
    /// Returns a rider's bookings, newest first: the first page, or the page of a cursor.
    pub fn bookings(&self, rider: RiderId, cursor: Option<&str>) -> Call<'_, BookingsPage> {
        let path = url_path!("/v1/riders/{}/bookings", rider);
        self.call(Request::read(path.query("cursor", cursor)).of(rider.slot()))
    }
    /// Returns a rider's open and recent bookings, newest first and without their payments. It
    /// never waits for the archive database.
    pub fn recent_bookings(&self, rider: RiderId) -> Call<'_, BookingsPage> {
        let path = url_path!("/v1/riders/{}/bookings", rider);
        self.call(Request::read(path.query("recent", Some("true"))).of(rider.slot()))
    }
    /// Cancels a booking. If it has a driver, this cancels its trip, which may cost a fee.
    /// Operators name no rider.
    pub fn cancel_booking(
        &self,
        rider: impl Into<Option<RiderId>>,
        booking: BookingId,
        reason: &str,
    ) -> Call<'_, Booking> {
        let path = url_path!("/v1/bookings/{}/cancel", booking);
        let body = BookingCancellation { reason: Some(reason.into()), max_fee_minor: None };
        let party = rider.into().map(Party::Rider);
        self.call(Request { party, ..Request::change(path, &body) }.of(booking.slot()))
    }
    /// Returns drivers around a point.
    pub fn nearby(&self, around: &NearbyQuery) -> Call<'_, Nearby> {
        self.call(Request::read(around.path()))
    }
}

/// Requests of drivers.
impl Client {
    /// Registers a driver. The same external id returns the same driver.
    pub fn register_driver(&self, driver: &NewDriver) -> Call<'_, Driver> {
        let slot =
            DriverId::of_name(driver.external_id.as_ref().map_or(&driver.name.0, |id| &id.0))
                .slot();
        self.call(Request::change("/v1/drivers", driver).of(slot))
    }
    /// Reads a driver.
    pub fn driver(&self, driver: DriverId) -> Call<'_, Driver> {
        self.call(Request::read(url_path!("/v1/drivers/{}", driver)).of(driver.slot()))
    }
    /// Returns the state and the last position of a driver. Refused with
    /// [`DriverNotSeen`](proto::Code::DriverNotSeen) if no position came within the last minute.
    pub fn driver_meta(&self, driver: DriverId) -> Call<'_, DriverMeta> {
        self.call(Request::read(url_path!("/v1/drivers/{}/meta", driver)).of(driver.slot()))
    }
    /// Sets a driver on duty.
    pub fn go_online(&self, driver: DriverId) -> Call<'_, Driver> {
        self.duty(driver, "online")
    }
    /// Sets a driver off duty.
    pub fn go_offline(&self, driver: DriverId) -> Call<'_, Driver> {
        self.duty(driver, "offline")
    }
    fn duty(&self, driver: DriverId, duty: &str) -> Call<'_, Driver> {
        let request = Request::change(url_path!("/v1/drivers/{}/{}", driver, duty), &Empty {});
        self.call(request.of(driver.slot()).by(Party::Driver(driver)))
    }
    /// Reports the position of a driver.
    pub fn ping(&self, driver: DriverId, fix: Fix) -> Call<'_, FixCounts> {
        self.pings(&[DriverFix { driver_id: driver, fix }])
    }
    /// Reports the positions of several drivers, at most a thousand in one call.
    pub fn pings(&self, positions: &[DriverFix]) -> Call<'_, FixCounts> {
        self.call(Request::report("/v1/drivers/location", &positions))
    }
    /// Returns the past trips of a driver, newest first: the first page, or the page of a cursor.
    pub fn past_trips(&self, driver: DriverId, cursor: Option<&str>) -> Call<'_, TripsPage> {
        let path = url_path!("/v1/drivers/{}/bookings", driver);
        self.call(Request::read(path.query("cursor", cursor)).of(driver.slot()))
    }
    /// Returns the pending offers of a driver.
    pub fn offers(&self, driver: DriverId) -> Call<'_, Offers> {
        self.call(Request::read(url_path!("/v1/drivers/{}/offers", driver)).of(driver.slot()))
    }
    /// Returns the remaining stops of all trips of a driver.
    pub fn itinerary(&self, driver: DriverId) -> Call<'_, Itinerary> {
        self.call(Request::read(url_path!("/v1/drivers/{}/itinerary", driver)).of(driver.slot()))
    }

    /// Accepts an offer. Returns the trip.
    pub fn accept(&self, driver: DriverId, offer: OfferId) -> Call<'_, Trip> {
        let request = Request::change("/v1/trips/accept", &Acceptance { offer_id: offer });
        self.call(request.of(driver.slot()).by(Party::Driver(driver)))
    }
    /// Declines an offer.
    pub fn decline(&self, driver: DriverId, offer: OfferId) -> Call<'_, Driver> {
        let request = Request::change(url_path!("/v1/offers/{}/decline", offer), &Empty {});
        self.call(request.of(driver.slot()).by(Party::Driver(driver)))
    }
}

/// Requests of riders and drivers.
impl Client {
    /// Registers a device of a party for pushes. The app chooses the name of the device, and keeps
    /// it: at most 64 letters, digits, `_` and `-`.
    pub fn set_device(&self, of: Party, name: &str, device: &NewDevice) -> Call<'_, Contacts> {
        let parties = match of {
            Party::Rider(_) => "riders",
            Party::Driver(_) => "drivers",
        };
        let path = url_path!("/v1/{}/{}/devices/{}", parties, of, name);
        self.call(Request::report(path, device).of(of.slot()).by(of))
    }
}

/// Requests about trips.
impl Client {
    /// Reads a trip.
    pub fn trip(&self, trip: TripId) -> Call<'_, Trip> {
        self.call(Request::read(url_path!("/v1/trips/{}", trip)).of(trip.slot()))
    }
    /// Returns the active trip of a party. Two partitions serve this request, so no single node is
    /// the best.
    pub fn active_trip(&self, party: Party) -> Call<'_, Trip> {
        self.call(Request::read("/v1/trips/active").by(party))
    }
    /// Reports that the driver is at the pickup.
    pub fn arrive(&self, driver: DriverId, trip: TripId) -> Call<'_, Trip> {
        self.step(driver, trip, "arrive", &Empty {})
    }
    /// Reads a trip as its rider, who also sees the code that starts it.
    pub fn trip_of(&self, rider: RiderId, trip: TripId) -> Call<'_, Trip> {
        let request = Request::read(url_path!("/v1/trips/{}", trip));
        self.call(request.of(trip.slot()).by(Party::Rider(rider)))
    }
    /// Reports where a driver was during the trip: at most a thousand positions, in any order.
    /// Positions may be sent again.
    pub fn trail(
        &self,
        driver: DriverId,
        trip: TripId,
        locations: Vec<RecordedPosition>,
    ) -> Call<'_, TrailReceived> {
        let path = url_path!("/v1/trips/{}/location", trip);
        let request = Request::change(path, &TrailUpload { locations, sent_at_ms: None });
        self.call(request.of(trip.slot()).by(Party::Driver(driver)))
    }
    /// Returns the price of a trip that is over.
    pub fn receipt(&self, by: Party, trip: TripId) -> Call<'_, Receipt> {
        let request = Request::read(url_path!("/v1/trips/{}/receipt", trip));
        self.call(request.of(trip.slot()).by(by))
    }
    /// Rates the other party of a trip that is over, with 1 to 5 stars.
    pub fn rate(&self, by: Party, trip: TripId, stars: u8) -> Call<'_, TripRating> {
        let request = Request::change(url_path!("/v1/trips/{}/rating", trip), &NewRating { stars });
        self.call(request.of(trip.slot()).by(by))
    }
    /// Starts a trip after the rider got in. `otp` is the rider's code, if the trip requires one.
    pub fn start(&self, driver: DriverId, trip: TripId, otp: Option<&str>) -> Call<'_, Trip> {
        let body = TripStart { otp: otp.map(Into::into), location: None };
        self.start_with(driver, trip, &body)
    }
    /// Starts a trip with all details. Without `location`, the way before the first position is not
    /// billed.
    pub fn start_with(&self, driver: DriverId, trip: TripId, start: &TripStart) -> Call<'_, Trip> {
        self.step(driver, trip, "start", start)
    }
    /// Pauses a trip.
    pub fn pause(&self, driver: DriverId, trip: TripId) -> Call<'_, Trip> {
        self.step(driver, trip, "pause", &Empty {})
    }
    /// Pauses a trip at its stop on the way with this number, from 1.
    pub fn reach_stop(&self, driver: DriverId, trip: TripId, stop: u8) -> Call<'_, Trip> {
        self.step(driver, trip, "pause", &TripPause { stop: Some(stop), stops_version: None })
    }

    /// Replaces the remaining stops and the destination of a private ride.
    pub fn reroute(&self, rider: RiderId, trip: TripId, route: &NewRoute) -> Call<'_, Trip> {
        let request = Request::change(url_path!("/v1/trips/{}/stops", trip), route);
        self.call(
            Request { method: Method::PUT, ..request }.of(trip.slot()).by(Party::Rider(rider)),
        )
    }

    /// Gives up waiting for the rider at the pickup.
    pub fn no_show(&self, driver: DriverId, trip: TripId) -> Call<'_, Trip> {
        self.step(driver, trip, "no-show", &Empty {})
    }

    /// Gives up waiting for the recipient of a delivery. The goods go back to the pickup.
    pub fn undeliverable(&self, driver: DriverId, trip: TripId) -> Call<'_, Trip> {
        self.step(driver, trip, "undeliverable", &Empty {})
    }

    /// Ends a trip with all that the driver reports, such as the proof of a delivery.
    pub fn end_with(&self, driver: DriverId, trip: TripId, end: &TripEnd) -> Call<'_, Trip> {
        self.step(driver, trip, "end", end)
    }

    /// Resumes a paused trip.
    pub fn resume(&self, driver: DriverId, trip: TripId) -> Call<'_, Trip> {
        self.step(driver, trip, "resume", &Empty {})
    }
    /// Ends a trip at the destination, with the distance that the odometer shows, if known.
    pub fn end(&self, driver: DriverId, trip: TripId, odometer_km: Option<f64>) -> Call<'_, Trip> {
        let body = TripEnd { odometer_km, ..TripEnd::default() };
        self.end_with(driver, trip, &body)
    }
    /// Reports after a ride in cash whether the driver got the fare. Before that, the driver gets
    /// no other ride.
    pub fn report_cash(&self, driver: DriverId, trip: TripId, paid: bool) -> Call<'_, Trip> {
        self.step(driver, trip, "cash", &TripCash { paid, terminal_slip: None, tip_minor: None })
    }
    /// Cancels a trip, for its driver or its rider. Operators name no party.
    pub fn cancel_trip(
        &self,
        by: impl Into<Option<Party>>,
        trip: TripId,
        reason: &str,
    ) -> Call<'_, Trip> {
        let path = url_path!("/v1/trips/{}/cancel", trip);
        let reason = Some(reason.into());
        let body = TripCancellation { reason, ..TripCancellation::default() };
        self.call(Request { party: by.into(), ..Request::change(path, &body) }.of(trip.slot()))
    }
    fn step(
        &self,
        driver: DriverId,
        trip: TripId,
        step: &str,
        body: &impl Serialize,
    ) -> Call<'_, Trip> {
        let request = Request::change(url_path!("/v1/trips/{}/{}", trip, step), body);
        let request =
            Request { age: Some(StepAge { ms: 0, as_of: self.0.clock.mono() }), ..request };
        self.call(request.of(trip.slot()).by(Party::Driver(driver)))
    }
}

/// Requests of operators.
impl Client {
    /// Returns the cluster as seen by some node.
    pub fn cluster(&self) -> Call<'_, Cluster> {
        self.call(Request::read("/v1/cluster"))
    }
    /// Returns the owner of an id, or of a coordinate given as `lat,lng`.
    pub fn lookup(&self, key: &str) -> Call<'_, Lookup> {
        self.call(Request::read(UrlPath::from("/v1/cluster/lookup").query("key", Some(key))))
    }
    /// Moves all work off a node, so that it can be stopped.
    pub fn drain(&self, node: NodeId) -> Call<'_, Partitions> {
        self.call(Request::change(url_path!("/v1/cluster/nodes/{}/drain", node), &Empty {}))
    }
    /// Lets a drained node hold replicas again.
    pub fn activate(&self, node: NodeId) -> Call<'_, Partitions> {
        self.call(Request::change(url_path!("/v1/cluster/nodes/{}/activate", node), &Empty {}))
    }
    /// Offers a waiting booking to a driver of your choice.
    pub fn offer_to(&self, booking: BookingId, driver: DriverId) -> Call<'_, Booking> {
        let path = url_path!("/v1/bookings/{}/offers", booking);
        let request = Request::change(path, &NewOffer { driver_id: driver });
        self.call(request.of(booking.slot()))
    }
    /// Sets a document, which is configuration for all nodes. `version` is the one that it
    /// replaces, 0 for the first, and `why` the reason for the history. Returns the document as it
    /// is stored.
    pub fn set_document(
        &self,
        name: &str,
        version: u64,
        why: &str,
        body: &Value,
    ) -> Call<'_, Value> {
        let change = json!({ "version": version, "why": why, "body": body });
        self.call(Request::report(url_path!("/v1/documents/{}", name), &change))
    }
}
