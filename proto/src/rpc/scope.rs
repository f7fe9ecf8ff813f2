//! Keeps the requests of a tenant within its records. All that handlers read or change passes the
//! router, so a handler that forgets a check gets a refusal, and not another tenant's data.
//!
//! A refusal follows from the id alone. So it tells nobody whether the record exists.

use crate::Scope;
use crate::code::{Code, Refusal};
use crate::envelope::Route;
use crate::record::Key;
use crate::rpc::{ActorRequest, EventRequest, RegionRequest, Request};

/// Refuses a record outside a scope as if it did not exist.
#[expect(clippy::wildcard_enum_match_arm, reason = "clients name no other records")]
pub fn check_visible(scope: Scope, key: Key) -> Result<(), Refusal> {
    if scope.owns(key.slot()) {
        return Ok(());
    }
    Err(Refusal::from(match key {
        Key::Rider(_) => Code::RiderNotFound,
        Key::Driver(_) => Code::DriverNotFound,
        Key::Booking(_) => Code::BookingNotFound,
        Key::Trip(_) => Code::TripNotFound,
        Key::Payment(_) => Code::PaymentNotFound,
        Key::Queue(_) => Code::ZoneNotFound,
        _ => Code::Forbidden,
    }))
}

/// Checks that a request reads and changes only what a scope owns. It must name records of the
/// scope, or carry a filter that is no wider. Any other request is for the platform only.
#[expect(clippy::wildcard_enum_match_arm, reason = "a new request is judged by its route")]
pub fn check(scope: Scope, request: &Request) -> Result<(), Refusal> {
    use ActorRequest as Actor;
    if scope == Scope::All {
        return Ok(());
    }
    let check_visible = |key| check_visible(scope, key);
    let allow = |may: bool| if may { Ok(()) } else { Err(Refusal::from(Code::Forbidden)) };
    let by_route = || allow(matches!(request.route(), Route::Slot(slot) if scope.owns(slot)));
    match request {
        Request::Actors(request) => match request {
            Actor::ListRecords(it) => allow(scope.covers(it.query.scope)),
            Actor::FindPeople(it) => allow(scope.covers(it.scope)),
            Actor::FindPassenger(it) => allow(scope.covers(it.scope)),
            Actor::GetAccounts(it) => allow(scope.covers(it.scope)),
            Actor::ReadDaybook(it) => allow(scope.covers(it.filter.scope)),
            Actor::Submit(it) => check_visible(it.command.subject()),
            Actor::GetRider(it) => check_visible(Key::Rider(it.rider)),
            Actor::GetDriver(it) => check_visible(Key::Driver(it.driver)),
            Actor::GetBooking(it) => check_visible(Key::Booking(it.booking)),
            Actor::GetRide(it) => check_visible(Key::Booking(it.booking)),
            Actor::Explain(it) => check_visible(Key::Booking(it.booking)),
            Actor::GetTrip(it) => check_visible(Key::Trip(it.trip)),
            Actor::DriverStep(it) => check_visible(Key::Trip(it.trip)),
            Actor::OfferTo(it) => {
                check_visible(Key::Booking(it.booking)).and(check_visible(Key::Driver(it.driver)))
            }
            Actor::GetBills(it) => it.trips.iter().try_for_each(|id| check_visible(Key::Trip(*id))),
            Actor::GetPayments(it) => {
                it.payments.iter().try_for_each(|id| check_visible(Key::Payment(*id)))
            }
            _ => by_route(),
        },
        Request::Events(EventRequest::ReadEvents(it)) => allow(scope.covers(it.scope)),
        Request::Regions(RegionRequest::BackUp(it)) => {
            let mut trips = it.keys.iter().map(|key| key.trip).chain(it.values.keys().copied());
            by_route().and(trips.try_for_each(|trip| check_visible(Key::Trip(trip))))
        }
        _ => allow(false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::{GetAccounts, GetPhone, GetSink, Loads, OfferTo, Rpc as _};
    use crate::{BookingId, DriverId, NodeId, Slot, Tenant, WallMs};

    #[test]
    fn a_tenant_gets_its_own_records_and_filtered_lists_and_nothing_else() {
        let [own, other] = [1, 2].map(|number| Scope::Tenant(Tenant::new(number).unwrap()));
        let code = |request: Request| check(own, &request).err().map(|refusal| refusal.code);
        let driver = |scope| DriverId::of_name_in(scope, "dee");
        let slot = Slot(1);
        let booking = BookingId::generate(slot, WallMs(0), 0);
        for (scope, is_own) in [(own, true), (other, false)] {
            let unless_own = |code| (!is_own).then_some(code);
            let driver = driver(scope);
            assert_eq!(code(GetPhone { driver }.wrap()), unless_own(Code::Forbidden));
            assert_eq!(code(GetAccounts { slot, scope }.wrap()), unless_own(Code::Forbidden));
            let offer = OfferTo { booking, driver, idempotency: None };
            assert_eq!(code(offer.wrap()), unless_own(Code::DriverNotFound));
        }
        let unfiltered = GetAccounts { slot, scope: Scope::All }.wrap();
        let sink = GetSink { slot, sink: "mail".to_owned() }.wrap();
        for request in [unfiltered, sink, Loads { node: NodeId(1) }.wrap()] {
            assert_eq!(check(Scope::All, &request), Ok(()));
            assert_eq!(code(request), Some(Code::Forbidden));
        }
    }
}
