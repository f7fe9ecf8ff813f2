//! Scripts for the dispatch core. Each line is a time and an event, and the output is the effects.

use super::names::{driver, offer, offer_id, shorten};
use domain::geo;
use domain::matching::dispatch::{AskedDrivers, DispatchOptions};
use domain::matching::dispatch::{Dispatch, Effect, Event, Findings, InitialState, Prospect, Step};
use domain::policy::Policy;
use proto::record::Offer;
use proto::record::matching::explain::SearchRecord;
use proto::record::positions::cell::{Candidate, Competition};
use proto::record::rides::itinerary::Placement;
use proto::rpc::{ClaimResponse, HoldResponse, OfferFailure};
use proto::{DriverId, MonoMs, WallMs};
use std::collections::VecDeque;

/// A dispatch, and the drivers of its pending requests.
#[derive(Default)]
struct Stage {
    dispatch: Option<Dispatch>,
    claiming: VecDeque<DriverId>,
    starting: VecDeque<DriverId>,
}

pub(crate) fn interpret(lines: &[&str]) -> Vec<Vec<String>> {
    let mut stage = Stage::default();
    lines.iter().map(|line| stage.step(line)).collect()
}

impl Stage {
    fn step(&mut self, line: &str) -> Vec<String> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let now = MonoMs(words[0].strip_suffix("ms").unwrap().parse().unwrap());
        let mut out = Vec::new();
        match &words[1..] {
            ["begin", rest @ ..] => {
                let number = |place: usize, or| rest.get(place).map_or(or, |n| n.parse().unwrap());
                let policy = Policy { max_offers_per_attempt: number(0, 1), ..Policy::default() };
                let earlier = (1_000..).take(number(1, 0).into()).map(DriverId::from_raw);
                let start = InitialState {
                    asked: AskedDrivers::declined(earlier),
                    ..InitialState::default()
                };
                self.dispatch = Some(Dispatch::begin(now, policy, start, &mut out));
            }
            ["begin-replacement"] | ["begin-polling"] => {
                let options = DispatchOptions {
                    is_replacement: words[1] == "begin-replacement",
                    must_poll: words[1] == "begin-polling",
                    ..DispatchOptions::default()
                };
                let start = InitialState { options, ..InitialState::default() };
                self.dispatch = Some(Dispatch::begin(now, Policy::default(), start, &mut out));
            }
            ["take-up", age_ms, id, to] => {
                let start = InitialState {
                    age_ms: age_ms.strip_suffix("ms").unwrap().parse().unwrap(),
                    ride_ms: 0,
                    attempt: 2,
                    asked: AskedDrivers::default(),
                    pending: vec![offer(id, "b1", to, 2)],
                    options: DispatchOptions::default(),
                };
                self.dispatch = Some(Dispatch::begin(now, Policy::default(), start, &mut out));
            }
            ["attempts"] => {
                let steps = self.dispatch.as_ref().unwrap().steps().iter();
                return steps.map(say_step).collect();
            }
            ["searches"] => {
                let (searches, forgotten) = self.dispatch.as_ref().unwrap().searches();
                assert_eq!(forgotten, 0);
                return searches.iter().flat_map(say_search).map(shorten).collect();
            }
            words => {
                let event = self.event(words);
                self.dispatch.as_mut().unwrap().step(now, event, &mut out);
            }
        }
        for effect in &out {
            if let Effect::Claim { candidate, .. } = effect {
                self.claiming.push_back(candidate.driver);
            }
            if let Effect::RecordOffer { candidate, .. } = effect {
                self.starting.push_back(candidate.driver);
            }
        }
        out.iter().map(|effect| shorten(say(effect))).collect()
    }

    fn event(&mut self, words: &[&str]) -> Event {
        match words {
            ["found", rest @ ..] => {
                let value = |name| rest.iter().find_map(|word| word.strip_prefix(name));
                let count = |name| value(name).map_or(0, |n: &str| n.parse().unwrap());
                Event::SearchCompleted(Findings {
                    candidates: rest.iter().filter_map(|word| candidate(word)).collect(),
                    busy: value("busy=").map(driver).into_iter().collect(),
                    competition: Competition {
                        waiting: count("waiting="),
                        recent: count("recent="),
                    },
                    partial: rest.contains(&"partial"),
                    queued: rest.contains(&"queue"),
                    ..Findings::default()
                })
            }
            // Without a driver in the line, the response belongs to the oldest claim.
            ["claimed", response] => {
                Event::ClaimCompleted(self.claiming.pop_front().unwrap(), claim_response(response))
            }
            ["claimed", who, response] => {
                self.claiming.retain(|claimed| *claimed != driver(who));
                Event::ClaimCompleted(driver(who), claim_response(response))
            }
            ["taken", who] => {
                self.claiming.retain(|claimed| *claimed != driver(who));
                Event::DriverBusy(driver(who), None)
            }
            ["started", "refused"] => {
                Event::OfferRecorded(self.starting.pop_front().unwrap(), None)
            }
            ["started", id, to] => {
                self.starting.retain(|started| *started != driver(to));
                Event::OfferRecorded(driver(to), Some(offer(id, "b1", to, 1)))
            }
            // An operator has chosen this driver.
            ["chosen", id, to] => Event::OfferFound(Offer { rank: None, ..offer(id, "b1", to, 1) }),
            ["held", id, "held"] => Event::HoldCompleted(offer_id(id), Some(HoldResponse::Held)),
            ["held", id, "busy"] => Event::HoldCompleted(offer_id(id), Some(HoldResponse::Busy)),
            ["held", id, "nothing"] => Event::HoldCompleted(offer_id(id), None),
            ["news", id, "declined"] => Event::OfferEnded(offer_id(id), OfferFailure::Declined),
            ["news", id, "expired"] => Event::OfferEnded(offer_id(id), OfferFailure::Expired),
            ["ring-changed"] => Event::RingChanged,
            ["woken", car] => Event::DriverFreed(candidate(car).unwrap()),
            ["settled"] => Event::BookingResolved(None),
            ["settled", "by", id] => Event::BookingResolved(Some(offer_id(id))),
            ["deferred"] => Event::SearchDeferred,
            ["tick"] => Event::Tick,
            other => panic!("no event {other:?}"),
        }
    }
}

fn claim_response(word: &str) -> Option<ClaimResponse> {
    match word {
        "granted" => Some(ClaimResponse::Granted),
        "lost" => Some(ClaimResponse::Lost(None)),
        "busy" => Some(ClaimResponse::Busy(None)),
        "nothing" => None,
        other => panic!("no response {other}"),
    }
}

fn say_step(step: &Step) -> String {
    let Step { number, radius_m, candidates_found, began_at, ended_at } = *step;
    let until = ended_at.map_or("now".into(), |at| format!("{}ms", at.0));
    format!("attempt {number} {radius_m}m {}ms to {until}, found {candidates_found}", began_at.0)
}

fn say_search(search: &SearchRecord) -> Vec<String> {
    let SearchRecord { attempt, radius_m, age_ms, waiting, .. } = search;
    let mut said = vec![format!("attempt {attempt} {radius_m}m at {age_ms}ms waiting {waiting}")];
    for it in &search.considered {
        let woken = if it.woken { " woken" } else { "" };
        let offer = it.offer.map_or(String::new(), |offer| format!(" {offer}"));
        said.push(format!(
            "  {} rank {}{woken} {:?}{offer}",
            it.driver,
            it.rank.unwrap_or(0),
            it.fate
        ));
    }
    said.extend(search.dropped.iter().map(|it| format!("  {} {}", it.driver, it.filter.as_str())));
    said
}

/// `d1:500` is driver d1 in a straight distance of 500 m, with an estimate from that distance. In
/// `d1:500+7s`, the driver's ride ends there in 7 s. In `d1:500~7s`, they have waited for 7 s.
fn candidate(word: &str) -> Option<Prospect> {
    let (who, place) = word.split_once(':')?;
    let (place, waited) = place.split_once('~').unwrap_or((place, "0s"));
    let (distance_m, soon) = place.split_once('+').unwrap_or((place, "0s"));
    let distance_m = distance_m.parse().unwrap();
    let ms = |text: &str| text.strip_suffix('s').unwrap().parse::<u64>().unwrap() * 1_000;
    let free_in_ms = ms(soon);
    let idle_ms = ms(waited);
    let Policy { speed_cms, detour_pct, .. } = Policy::default();
    let candidate = Candidate { distance_m, ..samples::candidate(driver(who)) };
    let eta_ms = geo::eta_ms(distance_m, speed_cms, detour_pct);
    Some(Prospect { free_in_ms, idle_ms, ..Prospect::free(candidate, eta_ms, WallMs(0)) })
}

fn say(effect: &Effect) -> String {
    match effect {
        Effect::Claim { candidate, priority_ms, contended } => format!(
            "claim {} eta {}s favour {priority_ms}ms{}",
            candidate.driver,
            candidate.eta_s,
            if *contended { " contended" } else { "" }
        ),
        Effect::RecordOffer { candidate, attempt } => {
            format!(
                "start an offer to {} rank {} attempt {attempt}{}",
                candidate.driver,
                candidate.rank.unwrap_or(0),
                if candidate.placement() == Placement::Next { " as a next ride" } else { "" }
            )
        }
        Effect::Hold(offer) => format!("hold {} for {}", offer.driver, offer.id),
        Effect::Search { radius_m } => format!("search {radius_m}m"),
        Effect::EndOffer(offer, fate) => format!("end {offer} {fate:?}"),
        Effect::Release(driver, offer) => format!("release {driver} from {offer}"),
        Effect::Locate(_) => "locate".into(),
        Effect::Advise { .. } => "advise".into(),
        Effect::Expire => "expire".into(),
        Effect::Finish => "finish".into(),
        Effect::WakeAt(at) => format!("wake at {}ms", at.0),
    }
}
