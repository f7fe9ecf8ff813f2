//! Scripts for the replicated machine. Each line is a time and a command, and the output is the
//! outcome and the events. One machine plays both partitions.

use super::names::{self, booking, driver, offer, offer_id, rider, shorten, trip};
use super::stored::Stored;
use crate::script::stored::apply_checked;
use domain::machine::Machine;
use proto::machine::{Applied, StateMachine};
use proto::record::command::{CarLocation, TripRules};
use proto::record::command::{
    CodeRule, Command, Entity, Idempotency, OfferEndCause, Outcome, Proposal, RiderChanges,
    TripStep,
};
use proto::record::events::event::Event;
use proto::record::notifications::{ContactsChange, Device, DeviceKind, Private};
use proto::record::people::party::Party;
use proto::record::pricing::fare::Bill;
use proto::record::pricing::surge::{SurgeRow, SurgeTable};
use proto::record::rides::booking::Terms;
use proto::record::rides::itinerary::{Insertion, JobSpec, Placement, SharingMode};
use proto::record::rides::rider::OwedRating;
use proto::record::rides::trail::LivePosition;
use proto::record::rides::trail::{Meter, TrailPiece, TrailPoint};
use proto::record::rides::trip::{Ended, Ending};
use proto::record::sos::safety::Sign;
use proto::record::{
    Attempt, AttemptStatus, Ban, Booking, Driver, Initiator, Job, Key, Offer, Phone, Rider,
    TripState,
};
use proto::record::{BanReason, Reason};
use proto::{Code, NodeId, Point, RegionId, WallMs, codec};
use std::collections::BTreeMap;

pub(crate) fn interpret(lines: &[&str]) -> Vec<Vec<String>> {
    let mut machine = Machine::default();
    let mut offers = BTreeMap::new();
    let mut stored = Stored::default();
    let step = |line: &&str| match apply(&mut machine, &mut offers, line) {
        Ok(applied) => {
            stored.follow(&mut machine, &applied).unwrap();
            say(&applied)
        }
        Err(shown) => shown,
    };
    let outputs = lines.iter().map(step).collect();
    stored.restart(&machine);
    outputs
}

/// Applies the command of a line. The error is the response to a query, which is no command.
pub(super) fn apply(
    machine: &mut Machine,
    offers: &mut BTreeMap<String, Offer>,
    line: &str,
) -> Result<Applied, Vec<String>> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let at = WallMs(words[0].strip_suffix("ms").unwrap().parse().unwrap());
    let (words, idempotency) = match words.iter().position(|word| *word == "key") {
        Some(place) => {
            let number = |n: usize| words[place + n].parse().unwrap();
            (&words[1..place], Some(Idempotency { key: number(1), body: number(2), version: None }))
        }
        None => (&words[1..], None),
    };
    if words[0] == "show" {
        return Err(vec![show(machine, words[1])]);
    }
    if words[0] == "surges" {
        return Err(surge_tables(machine));
    }
    if words[0] == "conduct" {
        return Err(vec![conduct(machine, words[1])]);
    }
    if words[0] == "attempts" {
        let bytes = machine.read(&Key::Booking(booking(words[1])).to_bytes()).unwrap();
        let booking: Booking = codec::decode(&bytes).unwrap();
        return Err(booking.attempts.iter().map(brief_attempt).collect());
    }
    if words[0] == "open-work" {
        let keys = machine.open_work();
        return Err(vec![shorten(format!(
            "{:?}",
            keys.iter().map(|key| Key::from_bytes(key).unwrap()).collect::<Vec<_>>()
        ))]);
    }
    let command = parse(words, idempotency, offers);
    let applied = apply_checked(machine, at, &codec::encode(&Proposal::new(idempotency, command)));
    machine.check_invariants();
    Ok(applied)
}

/// Returns the outcome and the events of a command.
pub(super) fn say(applied: &Applied) -> Vec<String> {
    let outcome: Outcome = codec::decode(&applied.outcome).unwrap();
    let mut out = vec![match outcome {
        Ok(entity) => format!("ok {}", brief(&entity)),
        Err(code) => format!("refused {code}"),
    }];
    for event in &applied.events {
        let event: Event = codec::decode(event).unwrap();
        out.push(format!("  {:?} {:?}", event.subject, event.what));
    }
    let archived = applied.archived.iter().map(|(key, _)| Key::from_bytes(key).unwrap());
    let surge_tables = archived.filter(|key| matches!(key, Key::SurgeTable(..)));
    out.extend(surge_tables.map(|key| format!("  {key:?} goes to the archive")));
    out.into_iter().map(shorten).collect()
}

#[expect(clippy::too_many_lines, reason = "a table of all commands")]
fn parse(
    words: &[&str],
    idempotency: Option<Idempotency>,
    offers: &mut BTreeMap<String, Offer>,
) -> Command {
    let held = |name: &str| offers[name].clone();
    match words {
        ["rider", name] => {
            let external_id = Some((*name).into());
            samples::register_rider(Rider { external_id, ..samples::rider(rider(name), name) })
        }
        ["driver", name] => samples::register_driver(new_driver(name)),
        ["driver", name, "unverified"] => {
            samples::register_driver(Driver { kyc: None, ..new_driver(name) })
        }
        ["online", name] => Command::SetDuty { driver: driver(name), online: true },
        ["offline", name] => Command::SetDuty { driver: driver(name), online: false },
        // With a code, the node that received the request refuses it.
        ["book", of, who, refused @ ..] => Command::CreateBooking {
            booking: booking(of),
            rider: rider(who),
            draft: match refused.first() {
                Some(name) => Err(*Code::ALL.iter().find(|code| code.as_str() == *name).unwrap()),
                None => Ok(samples::draft(
                    samples::details(),
                    Terms { quote: names::quote(), ..samples::terms() },
                )),
            },
        },
        ["offer", id, of, to, attempt] => {
            let offer = offer(id, of, to, attempt.parse().unwrap());
            offers.insert((*id).into(), offer.clone());
            Command::OfferStart { attempts: attempts(offer.attempt), offer }
        }
        // At most two changes, and none within a second of the last one.
        ["reassign", id, of, to, attempt] => {
            let offer = offer(id, of, to, attempt.parse().unwrap());
            offers.insert((*id).into(), offer.clone());
            Command::Reassign { offer, max: 2, rest_ms: 1_000 }
        }
        ["end-offer", id, fate] => Command::OfferEnd {
            booking: held(id).booking,
            offer: offer_id(id),
            fate: if *fate == "declined" {
                OfferEndCause::Declined
            } else {
                OfferEndCause::Expired
            },
        },
        ["expire", of] => Command::ExpireBooking { booking: booking(of), attempts: Vec::new() },
        ["cancel", of] => samples::cancel_booking(booking(of), Initiator::Rider, "late"),
        // Optionally with the code that starts the trip, or with the trip that it follows.
        ["assign", id, as_trip, more @ ..] => Command::Assign {
            booking: held(id).booking,
            offer: offer_id(id),
            driver: held(id).driver,
            trip: trip(as_trip),
            card: samples::driver(held(id).driver, "driver").card(),
            after: more.get(1).map(|after| trip(after)),
            rules: TripRules {
                code: if let [pin] = more {
                    CodeRule::Trip(pin.parse().unwrap())
                } else {
                    CodeRule::None
                },
                ..samples::rules()
            },
        },
        ["released", name] => Command::Released { trip: trip(name) },
        ["surge", city, minute, riders] => {
            let row = SurgeRow {
                kind: proto::record::VehicleType::SEDAN,
                area: 7,
                requested: riders.parse().unwrap(),
                found: 0,
                free: 0,
                level_bp: 10_000,
                surge_bp: 10_000,
            };
            let city = proto::record::CityId(city.parse().unwrap());
            let minute = minute.parse().unwrap();
            Command::SetSurge {
                surge_table: SurgeTable { city, minute, rows: vec![row], unserved: None },
            }
        }
        ["hold", id] => Command::Hold { offer: held(id) },
        ["hold-next", id] => {
            Command::Hold { offer: Offer { placement: Placement::Next, ..held(id) } }
        }
        // A shared ride with this many seats, planned for a version of the driver. Its pickup comes
        // before one other stop.
        ["hold-shared", id, seats, version] => {
            let spec = JobSpec {
                sharing: SharingMode::Riders,
                load: seats.parse().unwrap(),
                ..JobSpec::default()
            };
            let insertion = Insertion { after_pickup: 1, after_dropoff: 0 };
            let placement = Placement::Among { insertion, version: version[1..].parse().unwrap() };
            Command::Hold { offer: Offer { spec, placement, ..held(id) } }
        }
        ["expire-hold", id] => Command::ExpireHold { driver: held(id).driver, offer: offer_id(id) },
        ["decline", id] => Command::Decline { driver: held(id).driver, offer: offer_id(id) },
        ["accept", id] => Command::Accept {
            driver: held(id).driver,
            offer: offer_id(id),
            key: idempotency.map(|requested| requested.key),
        },
        ["confirm", id, name] => {
            Command::Confirm { driver: held(id).driver, offer: offer_id(id), trip: trip(name) }
        }
        ["release", id, how] => {
            let ended = (*how == "done").then(|| names::ended("t1"));
            samples::release(held(id).driver, offer_id(id), ended)
        }
        // A point is a position and a second, such as `1000@61`. The position is north of the
        // trip's start, in 1e-5 degrees.
        ["trail", name, who, points @ ..] => {
            let points: Vec<_> = points.iter().map(|text| trail_point(text)).collect();
            let pieces = vec![(trip(name), driver(who), TrailPiece::pack(&points))];
            Command::TrailBatch { pieces }
        }
        ["seen", name, seen] => {
            let fix = trail_point(seen);
            Command::Sighted {
                seen: vec![(trip(name), LivePosition { fix, pinged_at: fix.recorded_at })],
            }
        }
        ["ban", who, until] => {
            let until = WallMs(until.parse().unwrap());
            let ban = Some(Ban { until, reason: BanReason::Remark { text: "rude".into() } });
            if who.starts_with('d') {
                Command::BanDriver { driver: driver(who), ban }
            } else {
                Command::BanRider { rider: rider(who), ban }
            }
        }
        ["phone", who, number] => {
            let phone = Some(Some(Phone((*number).into())));
            let changes = RiderChanges { phone, ..RiderChanges::default() };
            Command::ChangeRider { rider: rider(who), changes }
        }
        ["quiet", who, wanted] => {
            let quiet_ride = Some(*wanted == "yes");
            let changes = RiderChanges { quiet_ride, ..RiderChanges::default() };
            Command::ChangeRider { rider: rider(who), changes }
        }
        // A rating of the trip's driver by this rider.
        ["rate", name, of, stars] => rate(name, of, stars, false),
        // A rating of this rider by the trip's driver.
        ["rate-rider", name, of, stars] => rate(name, of, stars, true),
        ["add-rating", name, who, stars] => {
            let stars = stars.parse().unwrap();
            Command::AddRating {
                rating: OwedRating { trip: trip(name), driver: driver(who), stars },
            }
        }
        ["rating-sent", who, name] => Command::RatingSent { rider: rider(who), trip: trip(name) },
        ["penalise", who, max, ban_s] => {
            let party = party(who);
            let strikes_max = max.parse().unwrap();
            Command::Penalise { party, strikes_max, ban_s: ban_s.parse().unwrap() }
        }
        ["release-with-strike", id] => {
            let ended = Some(Ended { state: TripState::Cancelled, ..names::ended("t1") });
            let Offer { id, driver, .. } = held(id);
            Command::Release { driver, offer: id, ended, with_strike: true }
        }
        ["silent", name] => Command::EndSilentDuty { driver: driver(name) },
        ["ask-rider", name] => Command::AskRider { trip: trip(name), sign: Sign::Detour },
        // The app on a device registers for pushes, or a service no longer knows its token.
        ["device", who, id, token] => {
            let app = String::new();
            let device =
                Device { id: private(id), kind: DeviceKind::Fcm, token: private(token), app };
            reach(who, ContactsChange::SetDevice(device))
        }
        ["dead-device", who, id, token] => {
            let token = Some(private(token));
            reach(who, ContactsChange::RemoveDevice { id: private(id), token })
        }
        ["start-with", name, who, pin] => {
            let step = TripStep::Start { pin: Some(pin.parse().unwrap()) };
            samples::step_trip(trip(name), driver(who), step)
        }
        ["call-off-rebook", name, who, next] => {
            let step = TripStep::Cancel { reason: Reason::remark("flat tyre") };
            let rebook = Some(booking(next));
            samples::step_trip_with(trip(name), driver(who), step, rebook, RegionId::FIRST)
        }
        [step, name, who] => {
            let is_driver = who.starts_with('d');
            Command::StepTrip {
                max_fee_minor: None,
                staff: None,
                trip: trip(name),
                step: match *step {
                    "arrive" | "arrive-clear" => TripStep::Arrive,
                    "start" => TripStep::Start { pin: None },
                    "pause" => TripStep::Pause,
                    "resume" => TripStep::Resume,
                    "end" => TripStep::End(Ending { odometer_m: Some(4_200), ..Ending::default() }),
                    "call-off" => TripStep::Cancel { reason: Reason::remark("changed mind") },
                    other => panic!("no step {other}"),
                },
                by: if is_driver { Initiator::Driver } else { Initiator::Rider },
                driver: is_driver.then(|| driver(who)),
                rider: (!is_driver).then(|| rider(who)),
                rebook: None,
                region: RegionId::FIRST,
                car: CarLocation { is_clear: *step == "arrive-clear", ..CarLocation::default() },
            }
        }
        other => panic!("no command {other:?}"),
    }
}

fn new_driver(name: &str) -> Driver {
    Driver { external_id: Some(name.into()), ..samples::driver(driver(name), name) }
}

fn party(who: &str) -> Party {
    if who.starts_with('d') { Party::Driver(driver(who)) } else { Party::Rider(rider(who)) }
}

fn private(text: &str) -> Private {
    Private(text.into())
}

/// Returns the command that changes how a party is reached.
fn reach(who: &str, change: ContactsChange) -> Command {
    Command::ChangeContacts { party: party(who), change: Box::new(change) }
}

fn rate(name: &str, of: &str, stars: &str, by_driver: bool) -> Command {
    Command::Rate { rider: rider(of), trip: trip(name), by_driver, stars: stars.parse().unwrap() }
}

/// Formats the ratings, strikes and ban of a party in one line.
fn conduct(machine: &Machine, name: &str) -> String {
    let read = |key: Key| machine.read(&key.to_bytes()).unwrap();
    let mut owed = None;
    let (rating, strikes, ban) = if name.starts_with('d') {
        let it: Driver = codec::decode(&read(Key::Driver(driver(name)))).unwrap();
        (it.rating, it.strikes, it.ban)
    } else {
        let it: Rider = codec::decode(&read(Key::Rider(rider(name)))).unwrap();
        owed = it.owed;
        (it.rating, it.strikes, it.ban)
    };
    let mut said = format!("{} stars in {}, strikes {strikes}", rating.sum, rating.count);
    if let Some(OwedRating { trip, stars, .. }) = owed {
        said += &format!(", owes {stars} stars for {trip}");
    }
    if let Some(Ban { until, reason }) = ban {
        said += &format!(", banned until {}ms: {reason}", until.0);
    }
    shorten(said)
}

/// Returns the rows that dispatch reports with an offer in an attempt. The earlier attempts have
/// ended.
fn attempts(now: u16) -> Vec<Attempt> {
    let row = |number: u16| Attempt {
        number,
        radius_m: 1_000 * u32::from(number),
        candidates_found: 2,
        started_at: WallMs(u64::from(number)),
        ended_at: (number < now).then(|| WallMs(u64::from(number) + 1)),
        node: NodeId(1),
        term: 1,
        status: AttemptStatus::Searching,
    };
    (1..=now).map(row).collect()
}

/// Formats an attempt in one line.
fn brief_attempt(it: &Attempt) -> String {
    let status = it.error().map_or(format!("{:?}", it.status), |why| format!("Expired {why:?}"));
    let until = it.ended_at.map_or("now".into(), |at| format!("{}ms", at.0));
    format!("attempt {} {status} {}ms to {until}", it.number, it.started_at.0)
}

/// Formats an entity in one line.
fn brief(entity: &Entity) -> String {
    match entity {
        Entity::Rider(rider) => format!("{} active {:?}", rider.id, rider.active),
        Entity::Driver(driver) => {
            let say = |job: &Job| {
                let after = job.after.map_or(String::new(), |after| format!(" after {after}"));
                if job.is_offered() {
                    format!("held {}{after}", job.offer.id)
                } else {
                    format!("taken {} trip {:?}{after}", job.offer.id, job.trip())
                }
            };
            let jobs = match &driver.jobs[..] {
                [] => "free".into(),
                [only] => say(only),
                jobs => format!(
                    "{} in the order {:?}",
                    jobs.iter().map(say).collect::<Vec<_>>().join(", "),
                    driver.order
                ),
            };
            format!("{} {:?} {jobs} v{}", driver.id, driver.duty, driver.version)
        }
        Entity::Booking(booking) => {
            let offers: Vec<String> = booking
                .offers
                .iter()
                .map(|(offer, state)| format!("{}:{state:?}", offer.id))
                .collect();
            let Some(state) = format!("{:?}", booking.state).split(' ').next().map(String::from)
            else {
                return String::new();
            };
            format!("{} {state} attempt {} [{}]", booking.id, booking.attempt, offers.join(" "))
        }
        Entity::Nothing => "nothing in particular".into(),
        Entity::Queue(queue) => {
            let drivers = queue.places.iter().map(|place| place.driver.to_string());
            format!("{} [{}]", queue.zone, drivers.collect::<Vec<_>>().join(" "))
        }
        Entity::Payment(payment) => super::payment::brief(payment),
        Entity::Refunds(refunds) => super::payment::brief_refunds(refunds),
        Entity::Contacts(contacts) => {
            let devices = contacts.devices.iter().map(|device| device.id.0.as_str());
            format!("devices [{}]", devices.collect::<Vec<_>>().join(" "))
        }
        Entity::Cursors(cursors) => format!("cursors of {:?}", cursors.sinks.keys()),
        Entity::Trip(trip) => {
            let due = if trip.release_due { " release due" } else { "" };
            let tries = trip.code.map_or(String::new(), |code| format!(" tries {}", code.wrong));
            let next = trip.replaced_by.map_or(String::new(), |id| format!(" goes on as {id}"));
            let phone = trip.rider_card.phone.as_ref();
            let phone = phone.map_or(String::new(), |Phone(number)| format!(" phone {number}"));
            let quiet = if trip.rider_card.quiet_ride { " quiet" } else { "" };
            let money = match trip.bill {
                None => String::new(),
                Some(Bill::Cancellation { fee_minor, .. } | Bill::NoShow { fee_minor, .. }) => {
                    format!(" fee {fee_minor}")
                }
                Some(Bill::Ride { fare, distance_m, moving_ms, paused_ms, .. }) => {
                    let total = fare.total_minor;
                    let review =
                        trip.review.map_or(String::new(), |why| format!(" marked {why:?}"));
                    format!(
                        " {distance_m} m, {moving_ms} ms, paused {paused_ms} ms: {total}{review}"
                    )
                }
            };
            let Meter { taken, repeated, late, doubted, .. } = trip.meter;
            let points = [taken, repeated, late, doubted];
            let points = if points.iter().any(|n| *n > 0) {
                format!(" points {points:?}")
            } else {
                String::new()
            };
            let id = trip.id;
            let state = trip.state;
            let of = trip.booking;
            let by = trip.driver;
            format!("{id} {state:?} of {of} by {by}{phone}{quiet}{due}{tries}{next}{money}{points}")
        }
    }
}

fn trail_point(text: &str) -> TrailPoint {
    let (north, s) = text.split_once('@').unwrap();
    let north = north.parse::<i32>().unwrap() * 100;
    let point = Point::from_e7(407_500_000 + north, -739_800_000).unwrap();
    TrailPoint { point, recorded_at: WallMs(s.parse::<u64>().unwrap() * 1_000), accuracy_m: 5 }
}

/// Returns the surge tables of the state, each with the riders of its first row.
fn surge_tables(machine: &Machine) -> Vec<String> {
    let all = machine.scan(None, usize::MAX).into_iter();
    let all = all.map(|(key, value)| (Key::from_bytes(&key).unwrap(), value));
    let tables = all.filter(|(key, _)| matches!(key, Key::SurgeTable(..)));
    let line = |(key, value): (Key, Vec<u8>)| {
        let table: SurgeTable = codec::decode(&value).unwrap();
        format!("{key:?} {} riders", table.rows[0].requested)
    };
    tables.map(line).collect()
}

fn show(machine: &Machine, name: &str) -> String {
    let key = name.as_bytes()[0];
    let n = name;
    let read = |key: Key| machine.read(&key.to_bytes());
    let entity = match key {
        b'r' => {
            read(Key::Rider(rider(n))).map(|b| Entity::Rider(Box::new(codec::decode(&b).unwrap())))
        }
        b'd' => read(Key::Driver(driver(n)))
            .map(|b| Entity::Driver(Box::new(codec::decode(&b).unwrap()))),
        b'b' => read(Key::Booking(booking(n)))
            .map(|b| Entity::Booking(Box::new(codec::decode(&b).unwrap()))),
        _ => read(Key::Trip(trip(n))).map(|b| Entity::Trip(Box::new(codec::decode(&b).unwrap()))),
    };
    entity.map_or("nothing".into(), |entity| shorten(brief(&entity)))
}
