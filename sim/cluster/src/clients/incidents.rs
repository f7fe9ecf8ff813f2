//! Emergencies in a run with faults. Callers press the emergency button, and their phones do what
//! `proto` says. Support takes over and closes. At the end, all nodes must show the same.

use super::{CITY_CENTRE, City, ms, now_ms};
use crate::clients::phone::{get_once, sos_once};
use crate::invariants::Violation;
use crate::random::SeededRng;
use crate::world::hosts::name;
use crate::world::libc_overrides;
use api::client::SosRequest;
use api::{IncidentDetails, IncidentList, IncidentTrail};
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use proto::{IncidentId, MonoMs, Point, WallMs};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sim_harness::checker::incidents::check_incidents;
use sim_harness::history::{IncidentObservation, Observation, Operation, Read};
use sim_harness::sos::records::{IncidentAtEnd, IncidentsAtEnd, NodeReachability};
use sim_harness::sos::{Act, Agent, Caller, CallerPlan, Outcome, SosResponse, Step};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::{JoinError, spawn_local};
use tokio::time::{sleep, timeout};

/// How often a caller presses the button.
const CALL_INTERVAL: Duration = Duration::from_secs(1);
/// How long phones and support may take to finish after the last fault.
const FINISH_TIMEOUT: Duration = Duration::from_secs(20);
/// All nodes show the same this long after the last change.
const MERGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a phone waits for a response. Long before, it asks the next node.
const PHONE_TIMEOUT: Duration = Duration::from_millis(2_500);
/// How long support waits for a response.
const SUPPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often support reads the list of each node, and looks for something to do.
const LIST_POLL_INTERVAL: Duration = Duration::from_secs(1);
const ACTION_INTERVAL: Duration = Duration::from_millis(50);
/// How often all nodes are checked, and how long each may take.
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_millis(250);
const HEALTH_CHECK_TIMEOUT: Duration = Duration::from_millis(200);
/// A phone asks the next node after 300 ms. If more nodes than this are silent, it may need longer
/// than the invariant allows, so the invariant does not apply.
const SILENT_MAX: usize = 3;
/// For how long a phone counts as just broken. A response comes before most disks have synced.
const JUST_BROKEN_WINDOW: Duration = Duration::from_millis(2);

/// What phones and support do.
#[derive(Debug, Default)]
pub struct Emergencies {
    agent: RefCell<Agent>,
    reach: RefCell<NodeReachability>,
    /// When a phone last broke.
    broke: Cell<Option<Duration>>,
    /// When a node last lost its disk.
    disk_lost: Cell<Option<Duration>>,
    /// All phones have finished.
    over: Cell<bool>,
}

impl Emergencies {
    /// Whether a phone has broken right now.
    pub fn has_phone_just_broken(&self) -> bool {
        self.broke.get().is_some_and(|at| libc_overrides::now() <= at + JUST_BROKEN_WINDOW)
    }

    /// Notes that a node has lost its disk right now.
    pub fn note_lost_disk(&self) {
        self.disk_lost.set(Some(libc_overrides::now()));
    }

    /// Whether support may yet find that a closing is gone. A node that is alone confirms it with
    /// one disk. If that disk is lost, the incident is back in the list, and is closed again.
    fn may_reappear(&self) -> bool {
        let noticed_within = Duration::from_millis(Agent::LOST_AFTER_MS) + 2 * LIST_POLL_INTERVAL;
        self.disk_lost.get().is_some_and(|at| libc_overrides::now() < at + noticed_within)
    }
}

fn mono() -> MonoMs {
    MonoMs(ms())
}

fn note(city: &City, seen: Vec<IncidentObservation>) {
    for seen in seen {
        if matches!(seen, IncidentObservation::Broke { .. }) {
            city.emergencies.broke.set(Some(libc_overrides::now()));
        }
        city.history.note(Operation::Incident(seen));
    }
}

fn parsed<T: DeserializeOwned>(body: Value) -> T {
    let text = body.to_string();
    serde_json::from_value(body).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// Lets callers press the button until all faults have ended, and returns the violations.
pub async fn run(city: Rc<City>) -> Result<Vec<Violation>, JoinError> {
    let others = [
        spawn_local(check_health(Rc::clone(&city))),
        spawn_local(run_support_agent(Rc::clone(&city))),
    ];
    let mut rng = SeededRng::of(city.seed, "callers");
    let mut callers = Vec::new();
    while !city.is_closing() {
        callers.push(spawn_local(call(Rc::clone(&city), callers.len(), rng.bits())));
        city.pause(CALL_INTERVAL).await;
    }
    for caller in callers {
        caller.await?;
    }
    city.emergencies.over.set(true);
    for other in others {
        other.await?;
    }
    sleep(MERGE_TIMEOUT).await;
    let seen = city.history.read();
    let at_end = IncidentsAtEnd {
        nodes: read_back(&city, &seen).await,
        alarms: city.cluster.centre().map_or_else(Vec::new, |centre| centre.alarms()),
        reach: city.emergencies.reach.borrow().clone(),
    };
    let violations = check_incidents(&seen, &at_end);
    Ok(violations.iter().map(|one| Violation::new(one.invariant(), one.to_string())).collect())
}

/// Whether phones and support must have finished.
fn is_late(city: &City) -> bool {
    libc_overrides::now() >= city.plan.heal + FINISH_TIMEOUT
}

/// Lets a caller press the button, and sends what their phone decides to send.
async fn call(city: Rc<City>, number: usize, bits: u64) {
    let mut rng = SeededRng::of(bits, "caller");
    let listeners = city.lines.known_nodes().len();
    let plan = CallerPlan::random(number, |n| rng.one_of(0..n));
    let incident = IncidentId::from_raw(u128::from(bits) << 64 | u128::from(rng.bits()));
    let at = Point::from_degrees(CITY_CENTRE.0, CITY_CENTRE.1).expect("a place");
    let mut caller = Caller::new(incident, listeners, number, at, None, plan, mono());
    let mut responses = FuturesUnordered::new();
    while !is_late(&city) {
        if city.is_closing() && city.emergencies.agent.borrow().is_idle() {
            caller.hurry(WallMs(now_ms()));
        }
        let step = caller.step(mono(), WallMs(now_ms()));
        note(&city, caller.take_seen());
        match step {
            Step::Done => return,
            Step::Send(request) => {
                // Phones know listeners by host name, so they also reach a machine that has
                // replaced a lost one.
                let nodes = city.lines.known_nodes();
                let node = nodes[request.listener % nodes.len()];
                responses.push(send(node, caller.incident(), request));
            }
            Step::Wait(wait_ms) => tokio::select! {
                Some((request, response)) = responses.next() => {
                    caller.handle_response(&request, response);
                    note(&city, caller.take_seen());
                }
                () = sleep(Duration::from_millis(wait_ms)) => {}
            },
        }
    }
}

/// Sends a request once.
async fn send(node: usize, incident: IncidentId, request: SosRequest) -> (SosRequest, SosResponse) {
    let path = format!("/v1/sos/{incident}");
    let body = json!(request.upload);
    let response = match sos_once(node, PHONE_TIMEOUT, ("POST", &path, Some(&body))).await {
        Ok((200 | 201, receipt)) => Ok(parsed(receipt)),
        Ok((_, problem)) => Err(problem["retry_after_ms"].as_u64()),
        Err(_) => Err(None),
    };
    (request, response)
}

/// Checks all nodes that clients know, again and again.
async fn check_health(city: Rc<City>) {
    // For each node, when the last check began. A node without a response is missing.
    let mut since: BTreeMap<usize, u64> = BTreeMap::new();
    while !city.emergencies.over.get() {
        let sent_ms = ms();
        let known_nodes = city.lines.known_nodes();
        let responses = join_all(known_nodes.iter().map(|node| async move {
            let response = timeout(HEALTH_CHECK_TIMEOUT, get_once(*node, "/healthz")).await;
            matches!(response, Ok(Ok((200, _)))).then_some(*node)
        }));
        let responded: BTreeSet<usize> = responses.await.into_iter().flatten().collect();
        since.retain(|node, _| responded.contains(node));
        if known_nodes.len() - responded.len() > SILENT_MAX {
            since.clear();
        } else {
            // Phones address a node by its index in this list, and not by its machine.
            for (index, node) in known_nodes.into_iter().enumerate() {
                if responded.contains(&node)
                    && let Some(from_ms) = since.insert(node, sent_ms)
                {
                    city.emergencies.reach.borrow_mut().record_uptime(index, from_ms, sent_ms);
                }
            }
        }
        sleep(HEALTH_CHECK_INTERVAL).await;
    }
}

/// Takes over all emergencies, and closes them.
async fn run_support_agent(city: Rc<City>) {
    let mut rng = SeededRng::of(city.seed, "support");
    let mut poll_at = Duration::ZERO;
    let is_over = || {
        let is_idle = city.emergencies.agent.borrow().is_idle();
        is_late(&city) || city.emergencies.over.get() && is_idle && !city.emergencies.may_reappear()
    };
    while !is_over() {
        let now = libc_overrides::now();
        if city.is_closing() {
            city.emergencies.agent.borrow_mut().hurry();
        }
        if now >= poll_at {
            poll_at = now + LIST_POLL_INTERVAL;
            for node in city.lines.known_nodes().iter() {
                spawn_local(poll_list(Rc::clone(&city), *node));
            }
        }
        while let Some((incident, act)) = next(&city) {
            let node = city.lines.any(&mut rng);
            spawn_local(perform(Rc::clone(&city), node, incident, act));
        }
        sleep(ACTION_INTERVAL).await;
    }
}

/// Returns the next request of the agent.
fn next(city: &City) -> Option<(IncidentId, Act)> {
    with_agent(city, |agent| agent.next(mono()))
}

/// Changes what the agent knows, and records what they see.
fn with_agent<T>(city: &City, change: impl FnOnce(&mut Agent) -> T) -> T {
    let mut agent = city.emergencies.agent.borrow_mut();
    let changed = change(&mut agent);
    note(city, agent.take_seen());
    changed
}

/// Reads the list of a node.
async fn poll_list(city: Rc<City>, node: usize) {
    let list = sos_once(node, SUPPORT_TIMEOUT, ("GET", "/v1/sos", None)).await;
    if let Ok((200, list)) = list {
        let IncidentList { incidents, .. } = parsed(list);
        with_agent(&city, |agent| {
            incidents.into_iter().for_each(|incident| agent.read(incident, mono()));
        });
    }
}

/// Sends a request of the agent.
async fn perform(city: Rc<City>, node: usize, incident: IncidentId, act: Act) {
    let (what, body) = match act {
        Act::Acknowledge => ("acknowledge".to_owned(), json!({})),
        Act::Finish(task) => (format!("tasks/{task}"), json!({})),
        Act::Close(taps) => ("close".to_owned(), json!({ "taps": taps })),
    };
    let path = format!("/v1/sos/{incident}/{what}");
    let outcome = match sos_once(node, SUPPORT_TIMEOUT, ("POST", &path, Some(&body))).await {
        Ok((200 | 201, incident)) => Outcome::Done(Box::new(parsed(incident))),
        Ok(_) | Err(_) => Outcome::Failed,
    };
    with_agent(&city, |agent| agent.handle_result(incident, act, outcome, mono()));
}

type IncidentsById = BTreeMap<IncidentId, IncidentAtEnd>;

/// Reads all emergencies from each running node.
async fn read_back(city: &City, seen: &[Observation]) -> BTreeMap<String, Read<IncidentsById>> {
    let taps = seen.iter().filter_map(|Observation { operation, .. }| {
        let Operation::Incident(IncidentObservation::Tapped { incident, .. }) = operation else {
            return None;
        };
        Some(*incident)
    });
    let incidents: BTreeSet<IncidentId> = taps.collect();
    let mut nodes = BTreeMap::new();
    for node in city.cluster.running() {
        let reads = join_all(incidents.iter().map(|incident| read_one(node, *incident))).await;
        let read = match reads.into_iter().collect::<io::Result<Vec<_>>>() {
            Ok(shown) => Read::Is(shown.into_iter().flatten().collect()),
            Err(_) => Read::NoResponse,
        };
        nodes.insert(name(node), read);
    }
    nodes
}

/// Returns what a node shows of an emergency. `None` if it does not know it.
async fn read_one(
    node: usize,
    incident: IncidentId,
) -> io::Result<Option<(IncidentId, IncidentAtEnd)>> {
    let path = format!("/v1/sos/{incident}");
    let details = match sos_once(node, PHONE_TIMEOUT, ("GET", &path, None)).await? {
        (200, details) => parsed::<IncidentDetails>(details),
        (404, _) => return Ok(None),
        (_, problem) => return Err(io::Error::other(problem.to_string())),
    };
    let path = format!("{path}/trail");
    let (_, trail) = sos_once(node, PHONE_TIMEOUT, ("GET", &path, None)).await?;
    // A page has more points than a caller sends in a minute.
    let trail = parsed::<IncidentTrail>(trail).points.iter().map(|point| point.n).collect();
    Ok(Some((incident, IncidentAtEnd::new(&details, trail))))
}
