//! The itinerary of a driver, as apps read it.
//!
//! The driver's record has the order of the stops, and each trip knows how far it has come. These
//! records are in different partitions, so the node that receives a request reads and joins them. A
//! private ride without stops needs none of this, and pays nothing for it.

use crate::App;
use crate::http::openapi;
use crate::rides::car::{Approach, Car, OtherStops, may_serve_others};
use crate::rides::fares::OFFER_DETAILS_TIMEOUT_MS;
use crate::rides::views;
use api::{Itinerary, ItineraryStop, StopAction};
use axum::extract::State;
use axum::response::IntoResponse;
use domain::payments::payment::awaits_cash;
use domain::rides::itinerary::remaining;
use futures_util::future::try_join_all;
use http_server::access;
use http_server::extractors::{Id, RequestContext};
use http_server::reader::{DataKind, Reader};
use http_server::response::{Json, Reply};
use proto::code::Refusal;
use proto::record::people::party::Party;
use proto::record::positions::cell::CarPosition;
use proto::record::rides::itinerary::{Action, Stage, Stop};
use proto::record::rides::trip::StopState;
use proto::record::{BookingState, Driver, Job, Place, Trip};
use proto::rpc::{Context, GetBooking, GetDriver, GetTrip, LastPosition};
use proto::{Code, DriverId, OfferId, Point, TripId};

/// A driver with their trips.
pub(crate) struct DriverTrips {
    driver: Driver,
    trips: Vec<Trip>,
    car: Option<LastPosition>,
}

impl DriverTrips {
    /// Reads a driver, their trips and their position.
    pub(crate) async fn read(
        app: &App,
        context: Context,
        driver: DriverId,
    ) -> Result<Self, Refusal> {
        Self::of(app, context, app.router.send(GetDriver { driver }, context).await.result?).await
    }

    /// Reads the trips of a driver, and their position if they have any.
    pub(crate) async fn of(app: &App, context: Context, driver: Driver) -> Result<Self, Refusal> {
        if driver.accepted().next().is_none() {
            return Ok(Self { driver, trips: Vec::new(), car: None });
        }
        let trips = try_join_all(driver.accepted().map(|job| trip_of(app, context, job)));
        let (trips, car) = tokio::join!(trips, app.streams.last_position(driver.id));
        let trips = trips?.into_iter().flatten().collect();
        Ok(Self { driver, trips, car })
    }

    fn trip(&self, offer: OfferId) -> Option<&Trip> {
        self.trips.iter().find(|trip| trip.offer == offer)
    }

    /// Returns the remaining stops of the trips.
    pub(crate) fn itinerary(&self, app: &App, reader: Reader) -> Result<Itinerary, Refusal> {
        reader.require_owner(DataKind::Dispatch, Party::Driver(self.driver.id))?;
        Ok(self.itinerary_with_offer(app, None))
    }

    /// Returns the stops of other trips before the next one of `trip`, and the time until that one
    /// in seconds.
    fn way_to(&self, app: &App, trip: TripId) -> Option<(OtherStops, Option<u32>)> {
        let mut stops = self.itinerary_with_offer(app, None).stops.into_iter().zip(0..);
        let (stop, before) = stops.find(|(stop, _)| stop.trip_id == Some(trip))?;
        let aboard = self.trips.iter().filter(|it| it.progress().stage != Stage::ToPickup);
        let visited = aboard.map(|it| it.pickup.point).collect();
        Some((OtherStops { before, visited }, stop.eta_sec))
    }

    /// Returns the same, and the stops of an offer among them.
    fn itinerary_with_offer(&self, app: &App, offer: Option<OfferId>) -> Itinerary {
        let book = app.documents.current().policy.load();
        let mut car = self.car.map(|car| (CarPosition::from(car), 0_u64));
        let mut eta_sec = |to: Point| {
            let (from, leaves_ms) = car?;
            let eta = app.eta.of(self.driver.city);
            let arrives_ms: u64 = match leaves_ms {
                0 => eta.to_one(&book, &[from], to)[0],
                _ => leaves_ms.saturating_add(eta.between_stops(&book, from.point, to)),
            };
            car = Some((to.into(), arrives_ms.saturating_add(book.stop_ms.into())));
            u32::try_from(arrives_ms.div_ceil(1_000)).ok()
        };
        let mut stops = Vec::new();
        for (job, stop) in remaining(&self.driver, |offer| self.trip(offer).map(Trip::progress)) {
            let trip = self.trip(job.offer.id);
            if trip.is_none() && offer != Some(job.offer.id) {
                continue;
            }
            let Some(stop) = stop else { continue };
            stops.extend(places(trip, stop).into_iter().map(|(action, place)| ItineraryStop {
                booking_id: job.offer.booking,
                trip_id: trip.map(|trip| trip.id),
                action,
                load: job.offer.spec.load,
                eta_sec: eta_sec(place.point),
                deadline_ms:
                    matches!(action, StopAction::Pickup | StopAction::Dropoff).then_some(stop.by.0),
                place: views::place(place),
            }));
        }
        Itinerary { stops }
    }

    /// Returns the trip that needs the driver first: one whose cash they must report, or that of
    /// the first stop.
    pub(crate) fn next_trip(&self) -> Option<TripId> {
        let stops = remaining(&self.driver, |offer| self.trip(offer).map(Trip::progress));
        let ahead = stops.iter().filter_map(|(job, _)| self.trip(job.offer.id));
        self.trips.iter().filter(|trip| awaits_cash(trip)).chain(ahead).next().map(|trip| trip.id)
    }
}

/// Returns the places that a stop of the driver's record stands for. Stops on the way come before a
/// drop-off.
fn places(trip: Option<&Trip>, stop: Stop) -> Vec<(StopAction, Place)> {
    let bare = || Place { point: stop.point, address: String::new(), is_approximate: false };
    match (stop.action, trip) {
        (Action::Pickup, None) => vec![(StopAction::Pickup, bare())],
        (Action::Dropoff, None) => vec![(StopAction::Dropoff, bare())],
        (Action::Pickup, Some(trip)) => vec![(StopAction::Pickup, trip.pickup.clone())],
        (Action::Dropoff, Some(trip)) => {
            let via = trip
                .route
                .stops_in_state(StopState::Ahead)
                .map(|place| (StopAction::Stop, place.clone()));
            let last = if trip.is_returned() { StopAction::Return } else { StopAction::Dropoff };
            via.chain(trip.dropoff().map(|place| (last, place.clone()))).collect()
        }
    }
}

/// Reads the trip of an accepted job. `None` if it has none, or none in this region.
async fn trip_of(app: &App, context: Context, job: &Job) -> Result<Option<Trip>, Refusal> {
    let trip = match job.trip() {
        Some(trip) => trip,
        // The driver's record names the trip a moment later than the booking does.
        None => {
            let booking =
                app.router.send(GetBooking { booking: job.offer.booking }, context).await.result?;
            let BookingState::Assigned { offer, trip, .. } = booking.state else { return Ok(None) };
            if offer != job.offer.id {
                return Ok(None);
            }
            trip
        }
    };
    match app.router.send(GetTrip { trip }, context).await.result {
        Err(refusal) if refusal.code == Code::TripNotFound => Ok(None),
        trip => trip.map(Some),
    }
}

access!(itinerary: DRIVER | GATEWAY | DISPATCHER | SUPPORT, Driver, unmetered);
/// Returns the remaining stops of all trips of a driver.
///
/// A driver has up to four trips at once if they are all shared rides, or all deliveries. A next
/// ride comes behind the trip that must end first.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}/itinerary",
    tag = "drivers",
    params(("id" = DriverId, Path), openapi::DriverHeader),
    responses((status = 200, description = "The stops", body = Itinerary), openapi::ReadDriver),
)]
pub(crate) async fn itinerary(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
) -> Reply {
    let trips = DriverTrips::read(&app, call.context(), driver).await?;
    Ok(Json(call.reader().view(|reader| trips.itinerary(&app, reader))?).into_response())
}

/// Adds what accepting would mean to the offer for a driver who has trips. The offer stays as it is
/// if they can't be read in time.
pub(crate) async fn add_to_offer(app: &App, context: Context, offer: &mut api::Offer) {
    let read =
        DriverTrips::read(app, context.within_ms(OFFER_DETAILS_TIMEOUT_MS), offer.driver_id).await;
    let Some(trips) = read.ok().filter(|it| !it.trips.is_empty()) else { return };
    let with = trips.itinerary_with_offer(app, Some(offer.offer_id));
    let without = trips.itinerary_with_offer(app, None);
    let ends = |itinerary: &Itinerary| itinerary.stops.last().map_or(Some(0), |last| last.eta_sec);
    offer.adds_sec =
        ends(&with).zip(ends(&without)).map(|(with, without)| with.saturating_sub(without));
    offer.itinerary = Some(with);
}

/// Returns the itinerary for the response to a driver's step. `None` for a private ride without
/// stops. The step is committed, so it is `None` as well if the itinerary can't be read in time.
pub(crate) async fn after_step(
    app: &App,
    reader: Reader,
    context: Context,
    trip: Option<&Trip>,
) -> Option<Itinerary> {
    let driver = trip.filter(|trip| !trip.is_plain())?.driver;
    let read =
        Box::pin(DriverTrips::read(app, context.within_ms(OFFER_DETAILS_TIMEOUT_MS), driver));
    read.await.ok()?.itinerary(app, reader).ok()
}

/// Returns how the car comes to the next place of a trip. Of other trips, it tells only the number
/// of stops.
pub(crate) async fn approach(app: &App, context: Context, trip: &Trip) -> Approach {
    if trip.state.is_over() {
        return Approach::default();
    }
    if may_serve_others(trip)
        && let Ok(trips) = Box::pin(DriverTrips::read(
            app,
            context.within_ms(OFFER_DETAILS_TIMEOUT_MS),
            trip.driver,
        ))
        .await
        && let Some((others, eta_sec)) = trips.way_to(app, trip.id)
    {
        let car = trips.car.map(|position| Car::new(trip, position));
        return Approach {
            car,
            eta_sec: car.and(eta_sec),
            others: Some(others),
            is_silent: car.is_none(),
        };
    }
    let car = app.streams.last_position(trip.driver).await;
    let book = app.documents.current().policy.load_full();
    let scope = book.scope_of(trip.id.slot());
    let city = book.cities().of_ride(scope, trip.pickup.point, trip.destination_point());
    let eta_sec = car.zip(trip.heading()).map(|(car, to)| app.streams.eta_s(city, car, to));
    let car = car.map(|position| Car::new(trip, position));
    Approach { car, eta_sec, others: None, is_silent: car.is_none() }
}

/// Returns the stops of a driver's other trips. `None` if they can't be read in time.
pub(crate) async fn other_stops(app: &App, driver: DriverId, trip: TripId) -> Option<OtherStops> {
    let context = app.router.internal_context(OFFER_DETAILS_TIMEOUT_MS);
    let trips = Box::pin(DriverTrips::read(app, context, driver)).await.ok()?;
    Some(trips.way_to(app, trip)?.0)
}
