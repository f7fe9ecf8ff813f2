//! The terms of bookings, without a node.

use super::*;
use crate::policy::city::Cities;
use crate::policy::rulebook::Rulebook;
use Method::{Account, Card, Cash, External, Wallet};
use proto::record::Duty;
use proto::record::pricing::fare::Tariff;
use proto::record::rides::booking::DeskDetails;
use proto::{Point, Scope};
use serde_json::json;
use std::sync::Arc;

/// The first moment of 2030.
const NOW: WallMs = WallMs(1_893_456_000_000);

/// One open city with this policy.
impl Settings for Policy {
    fn rulebook(&self) -> Arc<Rulebook> {
        Arc::new(Rulebook::new(self.clone(), &[], Arc::default()).unwrap())
    }
    fn offered_classes(&self, _: CityId) -> Vec<Class> {
        let class = |kind, seats| Class { kind, seats: Some(seats) };
        vec![class(VehicleType::SUV, 6), class(VehicleType::SEDAN, 4)]
    }
    fn check_open(&self, _: CityId) -> Result<(), Refusal> {
        Ok(())
    }
    fn is_sharing_off(&self) -> bool {
        false
    }
}

fn accepting(methods: &[Method]) -> Policy {
    Policy { payment_methods: methods.into(), ..Policy::default() }
}

fn request(origin: BookingOrigin) -> BookingRequest {
    BookingRequest::new(samples::ada(), BookingDetails { origin, ..samples::details() })
}

fn street_rider() -> RiderId {
    RiderId::street(Scope::All, 1)
}

/// Five kilometres in ten minutes, which cost 12.31 without surge.
fn facts(surge_bp: u32) -> Facts {
    let drive = Drive { ms: 600_000, road_m: 5_000, is_guess: false };
    Facts { drive: Some(drive), surge_bp, held: None, preassigned: None }
}

fn terms_of(request: BookingRequest, policy: &Policy, facts: &Facts) -> Result<Terms, Refusal> {
    Ok(decide(&plan(request, policy, NOW)?, facts)?.terms)
}

fn usual_terms(request: BookingRequest) -> Result<Terms, Refusal> {
    terms_of(request, &accepting(&[Card, Cash, Wallet]), &facts(ONE_BP))
}

#[test]
fn a_booking_without_a_class_gets_one_with_enough_seats() {
    let choose = |class, seats| {
        let mut request = BookingRequest { class, ..request(BookingOrigin::App) };
        request.requirements.seats = seats;
        usual_terms(request).map(|terms| terms.requirements.kind).map_err(|refusal| refusal.detail)
    };
    assert_eq!([choose(None, 4), choose(None, 5)], [Ok(VehicleType::SEDAN), Ok(VehicleType::SUV)]);
    let too_many = "seats: must be at most 4 in the class SEDAN";
    assert_eq!(choose(Some(VehicleType::SEDAN), 5).unwrap_err(), too_many);
    let unknown = "vehicle_type: must be one of SUV, SEDAN";
    assert_eq!(choose("VAN".parse().ok(), 1).unwrap_err(), unknown);
}

#[test]
fn the_cluster_collects_only_by_the_methods_that_the_policy_lists() {
    for (listed, method, chosen) in [
        (&[][..], None, Some((External, None))),
        (&[], Some(Cash), Some((External, Some(Cash)))),
        (&[], Some(Wallet), None),
        (&[], Some(Account), Some((Account, None))),
        (&[Card, Cash], None, Some((Card, None))),
        (&[Card, Cash], Some(Cash), Some((Cash, None))),
        (&[Card, Cash], Some(External), None),
        (&[Wallet], None, Some((Wallet, None))),
    ] {
        let request = BookingRequest { method, ..request(BookingOrigin::App) };
        assert_eq!(
            choose_method(&accepting(listed), &request).ok(),
            chosen,
            "{listed:?} {method:?}"
        );
    }
}

#[test]
fn a_ride_without_a_destination_has_no_estimate_and_is_not_paid_by_card() {
    let book = |method| {
        let mut request = BookingRequest { method, ..request(BookingOrigin::Desk) };
        request.details.destination = None;
        terms_of(request, &accepting(&[Card, Cash]), &Facts { drive: None, ..facts(15_000) })
    };
    let Terms { quote, payment, .. } = book(None).unwrap();
    assert_eq!((quote.estimate, quote.total_minor, quote.surge_bp), (None, 642, ONE_BP));
    assert_eq!(payment.method, Cash);
    assert!(book(Some(Card)).is_err() && book(Some(Account)).is_ok());
}

#[test]
fn only_a_rider_who_books_in_their_app_accepts_the_price() {
    let is_accepted = |request| usual_terms(request).unwrap().quote.is_accepted;
    assert!(is_accepted(request(BookingOrigin::App)));
    let in_their_name = BookingRequest { is_sent_by_staff: true, ..request(BookingOrigin::App) };
    for other in [
        in_their_name,
        request(BookingOrigin::Desk),
        request(BookingOrigin::Sms),
        request(BookingOrigin::Hail),
    ] {
        assert!(!is_accepted(other));
    }
}

#[test]
fn a_caller_who_pays_cash_has_no_cancellation_fee() {
    let fee_minor = |(origin, method)| {
        let request = BookingRequest { method: Some(method), ..request(origin) };
        usual_terms(request).unwrap().quote.tariff.cancel_fee_minor
    };
    assert_eq!([(BookingOrigin::Desk, Cash), (BookingOrigin::Sms, Cash)].map(fee_minor), [0, 0]);
    assert_eq!(
        [(BookingOrigin::Desk, Card), (BookingOrigin::App, Cash)].map(fee_minor),
        [400, 400]
    );
}

#[test]
fn a_booking_never_costs_more_than_its_rider_was_shown() {
    let usual = Policy::default();
    let dearer = Policy { tariff: Tariff { base_minor: 999, ..usual.tariff }, ..usual.clone() };
    let shown = plan(request(BookingOrigin::App), &usual, NOW).unwrap();
    let valid =
        SealedQuote::new(None, &shown.ride, &shown.option, &shown.current_quote(&facts(12_000)));
    let expired = SealedQuote { until: NOW, ..valid.clone() };
    let mut with_stop = valid.clone();
    with_stop.journey.stops.push(samples::point());
    // The rider's quote, the current policy and surge => base price and surge
    for (held, policy, surge_bp, result) in [
        (Some(&valid), &dearer, 15_000, Ok((250, 12_000))),
        (Some(&valid), &dearer, 11_000, Ok((250, 11_000))),
        (Some(&valid), &dearer, ONE_BP, Ok((250, ONE_BP))),
        (Some(&expired), &usual, ONE_BP, Ok((250, ONE_BP))),
        (Some(&expired), &dearer, ONE_BP, Err(Code::PriceChanged)),
        (Some(&with_stop), &usual, ONE_BP, Err(Code::PriceChanged)),
        (None, &dearer, ONE_BP, Ok((999, ONE_BP))),
        (None, &usual, 11_000, Err(Code::PriceChanged)),
    ] {
        let facts = Facts { held: held.cloned(), ..facts(surge_bp) };
        let terms =
            terms_of(request(BookingOrigin::App), policy, &facts).map_err(|refusal| refusal.code);
        assert_eq!(
            terms.map(|it| (it.quote.tariff.base_minor, it.quote.surge_bp)),
            result,
            "{facts:?}"
        );
    }
}

#[test]
fn an_agreed_price_ignores_surge_and_has_a_limit() {
    let agree = |minor| {
        let request = BookingRequest { agreed_minor: Some(minor), ..request(BookingOrigin::Desk) };
        terms_of(request, &Policy::default(), &facts(20_000))
    };
    assert_eq!(agree(900).unwrap().quote.total_minor, 900);
    assert_eq!(agree(90_000).unwrap_err().detail, "agreed_minor: must be 0 to 12310");
}

#[test]
fn a_wallet_sets_aside_the_highest_quoted_price_and_the_tip() {
    let request = BookingRequest { tip_minor: Some(100), ..request(BookingOrigin::App) };
    let policy = Policy { quote_range_pct: 10, ..accepting(&[Wallet]) };
    let terms = terms_of(request, &policy, &facts(ONE_BP)).unwrap();
    assert_eq!(terms.payment.reserve_minor, 1_231 + 123 + 100);
}

#[test]
fn a_ride_for_later_has_no_surge_and_opens_before_its_pickup() {
    for (lead_ms, opens_after_minutes) in [(None, 50), (Some(1_800_000), 30)] {
        let mut later = request(BookingOrigin::Desk);
        later.pickup_at = Some("2030-01-01T01:00:00Z".into());
        later.details.desk = Some(Box::new(DeskDetails { lead_ms, ..DeskDetails::default() }));
        let plan = plan(later, &Policy::default(), NOW).unwrap();
        assert!(!plan.option.has_surge);
        let schedule = decide(&plan, &facts(ONE_BP)).unwrap().terms.schedule.unwrap();
        assert_eq!(schedule.due_at, Some(NOW.plus_ms(opens_after_minutes * 60_000)));
    }
}

#[test]
fn a_hail_needs_a_driver_on_duty_with_a_position_in_their_own_city() {
    let dee = Driver { duty: Duty::Online, ..samples::driver(samples::dee(), "dee") };
    let here = || Some(samples::place(""));
    let hail = |driver: &Driver, car| {
        let request = BookingRequest::hail(street_rider(), driver, car, here(), NOW);
        let terms = request.and_then(|it| terms_of(it, &accepting(&[Card, Cash]), &facts(20_000)));
        terms.map(|it| (it.payment.method, it.quote.total_minor)).map_err(|refusal| refusal.code)
    };
    assert_eq!(hail(&dee, here()), Ok((Cash, 1_231)));
    assert_eq!(hail(&dee, None), Err(Code::NotAtPlace));
    assert_eq!(hail(&Driver { city: CityId(2), ..dee.clone() }, here()), Err(Code::NotServed));
    assert_eq!(hail(&Driver { duty: Duty::Offline, ..dee }, here()), Err(Code::DriverOffline));
}

#[test]
fn a_quote_holds_for_its_rider_ride_and_time() {
    let at = |lat| Point::from_degrees(lat, 20.0).unwrap();
    let quote = SealedQuote {
        rider: Some(RiderId::from_raw(7)),
        requirements: Requirements::seat(VehicleType::SUV),
        journey: Journey::direct(at(10.0), at(10.1)),
        tariff: Policy::default().tariff,
        surge_bp: ONE_BP,
        discount_bp: 0,
        until: WallMs(1_000),
        sponsor: None,
    };
    let rider = RiderId::from_raw(7);
    let requirements = quote.requirements;
    let holds = |rider, requirements, from, to, now| {
        quote.covers(rider, &requirements, &Journey::direct(from, to), WallMs(now))
    };
    assert!(holds(rider, requirements, at(10.0), at(10.1), 999));
    assert!(holds(rider, requirements, at(10.0015), at(10.1), 0), "167 m away");
    assert!(!holds(rider, requirements, at(10.002), at(10.1), 0), "222 m away");
    assert!(!holds(rider, requirements, at(10.0), at(10.2), 0));
    assert!(!holds(rider, requirements, at(10.0), at(10.1), 1_000));
    assert!(!holds(RiderId::from_raw(8), requirements, at(10.0), at(10.1), 0));
    assert!(!holds(rider, Requirements { seats: 2, ..requirements }, at(10.0), at(10.1), 0));
    let also = Requirements { also: requirements.also.with(VehicleType::SEDAN), ..requirements };
    assert!(holds(rider, also, at(10.0), at(10.1), 0));
}

#[test]
fn fixed_prices_are_rounded_for_the_currency_of_the_city() {
    let kuwait = json!({
        "name": "Kuwait", "rings": [[[29.0, 47.0], [29.0, 48.0], [30.0, 48.0]]],
        "currency": "KWD", "languages": ["ar"], "time_zone": "Asia/Kuwait",
    });
    let mut cities = Cities::default();
    cities.set(CityId(7), serde_json::from_value(kuwait).unwrap()).unwrap();
    let prices = Tariff { cancel_fee_minor: 404, ..Policy::default().tariff };
    let policy = Policy { tariff: prices, ..Policy::default() };
    let book = Rulebook::new(policy.clone(), &[], Arc::new(cities)).unwrap();
    let fee = |city| tariff(&book, &policy, CityId(city)).cancel_fee_minor;
    assert_eq!((fee(7), fee(8)), (400, 404));
}
