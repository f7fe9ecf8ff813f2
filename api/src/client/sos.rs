//! The phone's part of the emergency service. [`SosLog`] decides what to send to which listener and
//! when. It has no clock, socket or chance, so that simulations use it too. [`SosSender`] sends it.
//!
//! * The app dials the emergency number itself, whether the cluster responds or not.
//! * The phone numbers each entry and keeps it. It is the last copy if the nodes lose theirs.
//! * A listener that does not respond in time is not waited for: the next one gets the entries too.
//! * As long as a single disk has the entries, the next request goes to another listener.
//! * After support has closed the incident, a further tap begins a new one, with a new log.
//! * If no listener accepts the entries, the phone never gives up. Its pauses grow with the outage.

pub(crate) mod support;

use super::call::{Party, Request};
use super::http_transport::{BuildError, HttpTransport, Token};
use super::{Verdict, read};
use crate::url_path;
use crate::{IncidentState, SosEntry, SosPosition, SosRaised, SosReceipt, SosUpload};
use proto::backoff::jitter_ms;
use proto::ids::IncidentId;
use proto::record::sos::incident::{TEXT_MAX, cut};
use proto::slot::frozen_hash;
use proto::units::{Clock, MonoMs, WallMs};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Maximum number of entries of a request, one minute at two positions a second.
const ENTRIES_MAX: usize = 120;
/// Maximum number of bytes of a request. A node reads 64 KiB.
const BYTES_MAX: usize = 60 << 10;
/// After this time without a response, the next listener is tried too. It is three times the target
/// for a response.
const HEDGE_DELAY_MS: u64 = 300;
/// The pause after all listeners were tried without a response is the time without one, divided by
/// this. It grows slowly, because a node that returns must soon get the tap. The invariant in
/// `sim/harness` allows 2 s, and the outages there take less than 10 s.
const BACKOFF_DIVISOR: u64 = 20;
/// The bounds of that pause. The upper one is also the longest that a listener can ask for.
const BACKOFF_MIN_MS: u64 = 500;
const BACKOFF_MAX_MS: u64 = 4_000;
/// How long the phone waits before it looks for a second copy, if there is nothing to send.
const SECOND_COPY_MS: u64 = 1_000;
/// How often the phone requests the state, if there is nothing to send.
const POLL_INTERVAL_MS: u64 = 5_000;
/// Maximum number of requests in flight.
const IN_FLIGHT_MAX: u32 = 8;
/// How often the phone records its position in the first hour, and then. The second saves battery.
const POSITION_INTERVAL_MS: u64 = 500;
const SLOW_POSITION_INTERVAL_MS: u64 = 5_000;
const SLOW_POSITIONS_AFTER_MS: u64 = 3_600_000;
/// How long a request waits for its response.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(2_500);

/// A request to send now.
#[derive(Debug, Clone, PartialEq)]
pub struct SosRequest {
    /// The index of the listener.
    pub listener: usize,
    /// The body.
    pub upload: SosUpload,
}

/// An incident as its phone keeps it.
#[derive(Debug, Clone)]
pub struct SosLog {
    incident: IncidentId,
    listeners: usize,
    /// The index is the number.
    entries: Vec<SosEntry>,
    /// The numbers of the entries that no response has confirmed.
    unsent: BTreeSet<u32>,
    /// The listener of the next request.
    next: usize,
    in_flight: u32,
    sent_at: Option<MonoMs>,
    /// Requests since the last response.
    tries: usize,
    /// When the first of them was sent.
    silent_since: Option<MonoMs>,
    /// The shortest pause that a refusal of this round has asked for. 0 if one asked for none.
    retry_after_ms: Option<u64>,
    receipt: Option<SosReceipt>,
    first_tap: Option<MonoMs>,
}

impl SosLog {
    /// Begins an incident. Its id must be random. `listeners` is the number of known listeners, at
    /// least 1, and `first` the one that is tried first.
    pub fn new(incident: IncidentId, listeners: usize, first: usize) -> Self {
        let listeners = listeners.max(1);
        Self {
            incident,
            listeners,
            entries: Vec::new(),
            unsent: BTreeSet::new(),
            next: first % listeners,
            in_flight: 0,
            sent_at: None,
            tries: 0,
            silent_since: None,
            retry_after_ms: None,
            receipt: None,
            first_tap: None,
        }
    }

    /// Continues an incident after a restart of the app, with the entries that it has stored.
    pub fn restored(self, entries: Vec<SosEntry>, now: MonoMs) -> Self {
        let unsent = entries.iter().map(|entry| entry.n).collect();
        let first_tap = entries.iter().any(|entry| entry.raised.is_some()).then_some(now);
        Self { entries, unsent, first_tap, ..self }
    }

    /// Returns the incident.
    pub const fn incident(&self) -> IncidentId {
        self.incident
    }

    /// Returns the entries. The app stores each one before it sends it.
    pub fn entries(&self) -> &[SosEntry] {
        &self.entries
    }

    /// Returns the last response.
    pub const fn receipt(&self) -> Option<&SosReceipt> {
        self.receipt.as_ref()
    }

    /// Returns true if the last response says that support has closed the incident.
    pub fn has_seen_closing(&self) -> bool {
        self.receipt.as_ref().is_some_and(|receipt| receipt.state == IncidentState::Closed)
    }

    /// Returns true if support has closed the incident, and nothing is left to send.
    pub fn is_closed(&self) -> bool {
        self.unsent.is_empty() && self.has_seen_closing()
    }

    /// Returns true if the phone may forget the incident: it is closed, and two disks have all of
    /// its entries.
    pub fn is_finished(&self) -> bool {
        self.is_closed() && self.copies() >= 2
    }

    fn copies(&self) -> u32 {
        self.receipt.as_ref().map_or(0, |receipt| receipt.copies)
    }

    /// Adds an entry. Its number is set here.
    fn add(&mut self, entry: SosEntry) -> &SosEntry {
        let n = u32::try_from(self.entries.len()).unwrap_or(u32::MAX);
        self.unsent.insert(n);
        self.entries.push(SosEntry { n, ..entry });
        &self.entries[self.entries.len() - 1]
    }

    /// Adds a tap on the emergency button.
    ///
    /// Once the phone [has seen the closing](Self::has_seen_closing), put the tap into a new log
    /// with a new id. A node that missed the closing would take this incident for reported, and
    /// would not alert the dispatch centre again.
    pub fn tap(&mut self, at: WallMs, raised: SosRaised, now: MonoMs) -> &SosEntry {
        self.first_tap.get_or_insert(now);
        // A tap is sent at once, whatever the phone waits for.
        self.sent_at = None;
        self.add(SosEntry::tap(0, at, raised))
    }

    /// Adds a position.
    pub fn position(&mut self, at: WallMs, position: SosPosition) -> &SosEntry {
        self.add(SosEntry::position(0, at, position))
    }

    /// Adds a text of the caller.
    pub fn note(&mut self, at: WallMs, text: &str) -> &SosEntry {
        let note = Some(cut(text, TEXT_MAX).into());
        self.add(SosEntry { at_ms: at.0, note, ..SosEntry::default() })
    }

    /// Adds that the caller is safe.
    pub fn safe(&mut self, at: WallMs) -> &SosEntry {
        self.add(SosEntry { at_ms: at.0, safe: true, ..SosEntry::default() })
    }

    /// Returns the interval between two positions now, in milliseconds.
    pub fn position_interval_ms(&self, now: MonoMs) -> u64 {
        let later = self.first_tap.is_some_and(|first| now.since(first) >= SLOW_POSITIONS_AFTER_MS);
        if later { SLOW_POSITION_INTERVAL_MS } else { POSITION_INTERVAL_MS }
    }

    /// Returns after how many milliseconds [`Self::send`] has a request. `None` if there is nothing
    /// to send until there are new entries.
    pub fn wait_ms(&self, now: MonoMs) -> Option<u64> {
        if self.entries.is_empty() || self.is_finished() {
            return None;
        }
        if self.in_flight >= IN_FLIGHT_MAX {
            return Some(HEDGE_DELAY_MS);
        }
        let Some(sent_at) = self.sent_at else { return Some(0) };
        let pause_ms = if self.tries > 0 && self.tries.is_multiple_of(self.listeners) {
            self.round_pause_ms(sent_at)
        } else if self.in_flight > 0 {
            HEDGE_DELAY_MS
        } else if self.tries > 0 || !self.unsent.is_empty() {
            0
        } else if self.copies() < 2 {
            SECOND_COPY_MS
        } else {
            POLL_INTERVAL_MS
        };
        Some(pause_ms.saturating_sub(now.since(sent_at)))
    }

    /// Returns the pause after a round: all listeners were tried, the last one at `sent_at`, and
    /// none has responded. Half of the pause is random (jitter), so that phones do not return
    /// together.
    fn round_pause_ms(&self, sent_at: MonoMs) -> u64 {
        let silent_ms = self.silent_since.map_or(0, |since| sent_at.since(since));
        let delay_ms = (silent_ms / BACKOFF_DIVISOR).clamp(BACKOFF_MIN_MS, BACKOFF_MAX_MS);
        // A listener that is silent has not asked for a pause.
        let retry_after_ms = self.retry_after_ms.filter(|_| self.in_flight == 0).unwrap_or(0);
        // The id of the incident is random.
        let seed = self.incident.to_raw() ^ u128::from(sent_at.0);
        let random = frozen_hash(&seed.to_be_bytes());
        jitter_ms(delay_ms, retry_after_ms.min(BACKOFF_MAX_MS), random)
    }

    /// Returns a request if one is due now.
    pub fn send(&mut self, now: MonoMs) -> Option<SosRequest> {
        if self.wait_ms(now) != Some(0) {
            return None;
        }
        if self.tries.is_multiple_of(self.listeners) {
            self.retry_after_ms = None;
        }
        self.tries += 1;
        self.silent_since.get_or_insert(now);
        let listener = self.next;
        self.next = (listener + 1) % self.listeners;
        self.in_flight += 1;
        self.sent_at = Some(now);
        Some(SosRequest { listener, upload: self.upload() })
    }

    /// Returns the most important entries that no response has confirmed: all but positions, then
    /// the newest position, then the others. Without any, it is the last entry, whose response has
    /// the state.
    fn upload(&self) -> SosUpload {
        let unsent = || self.unsent.iter().filter_map(|n| self.entries.get(*n as usize));
        let is_position = |entry: &&SosEntry| entry.position.is_some();
        let others = unsent().filter(|entry| !is_position(entry));
        let newest = unsent().rev().find(is_position);
        let newest_n = newest.map(|entry| entry.n);
        let positions = unsent().filter(is_position).filter(|entry| Some(entry.n) != newest_n);
        let mut bytes = 0;
        let fits = |entry: &&SosEntry| {
            bytes += serde_json::to_vec(entry).map_or(0, |text| text.len());
            bytes <= BYTES_MAX
        };
        let important = others.chain(newest).chain(positions).take(ENTRIES_MAX).take_while(fits);
        let mut entries: Vec<SosEntry> = important.cloned().collect();
        if entries.is_empty() {
            entries.extend(self.entries.last().cloned());
        }
        entries.sort_unstable_by_key(|entry| entry.n);
        SosUpload { entries }
    }

    /// Takes the response to a request.
    pub fn responded(&mut self, request: &SosRequest, receipt: SosReceipt) {
        self.in_flight = self.in_flight.saturating_sub(1);
        self.tries = 0;
        self.silent_since = None;
        for entry in &request.upload.entries {
            self.unsent.remove(&entry.n);
        }
        let known = self.entries.len();
        self.unsent.extend(receipt.missing.iter().filter(|n| (**n as usize) < known));
        // The same listener goes on, unless it is the only one that has the entries.
        self.next = match receipt.copies {
            0 | 1 => (request.listener + 1) % self.listeners,
            _ => request.listener,
        };
        self.receipt = Some(receipt);
    }

    /// Notes that a request was refused or got no response. `asked_ms` is the pause that the
    /// refusal asks for, in milliseconds. The phone waits as long as all listeners ask, at most 4
    /// s.
    pub fn failed(&mut self, retry_after_ms: Option<u64>) {
        self.in_flight = self.in_flight.saturating_sub(1);
        let retry_after_ms = retry_after_ms.unwrap_or(0);
        self.retry_after_ms =
            Some(self.retry_after_ms.map_or(retry_after_ms, |least| least.min(retry_after_ms)));
    }
}

/// Why a request was not accepted.
#[derive(Debug)]
struct Failed {
    why: String,
    /// The pause that the response asks for, in milliseconds.
    retry_after_ms: Option<u64>,
}

/// Sends the entries of incidents to the listeners of the emergency service.
#[derive(Debug)]
pub struct SosSender {
    http: Arc<HttpTransport>,
    listeners: Vec<String>,
    party: Option<Party>,
    responses: JoinSet<(SosRequest, Result<SosReceipt, Failed>)>,
    last_error: String,
}

impl SosSender {
    /// Creates a sender for these listeners, each as `host:port` or as a URL. `party` is the caller
    /// if the token belongs to a gateway, or if nodes need no token. `transport` is as in
    /// [`super::Config`].
    pub fn new(
        listeners: &[String],
        token: Option<Token>,
        party: Option<Party>,
        transport: Option<Arc<dyn super::Transport>>,
    ) -> Result<Self, BuildError> {
        let plain = |url: &String| {
            url.strip_prefix("http://").unwrap_or(url).trim_end_matches('/').to_owned()
        };
        Ok(Self {
            http: Arc::new(HttpTransport::new(transport, token)?),
            listeners: listeners.iter().map(plain).collect(),
            party,
            responses: JoinSet::new(),
            last_error: String::new(),
        })
    }

    /// Returns why the last request without a response has failed; empty if none has.
    pub fn last_error(&self) -> &str {
        &self.last_error
    }

    /// Sends what is due and takes responses, until `for_ms` milliseconds have passed.
    pub async fn exchange(&mut self, log: &mut SosLog, clock: &dyn Clock, for_ms: u64) {
        let until = clock.mono().plus_ms(for_ms);
        loop {
            let now = clock.mono();
            if let Some(request) = log.send(now) {
                self.spawn(log.incident, request);
            }
            let left_ms = until.since(now);
            if left_ms == 0 {
                return;
            }
            let wait_ms = log.wait_ms(now).unwrap_or(left_ms).clamp(1, left_ms);
            tokio::select! {
                Some(ended) = self.responses.join_next() => match ended {
                    Ok((request, Ok(receipt))) => log.responded(&request, receipt),
                    Ok((_, Err(Failed { why, retry_after_ms }))) => {
                        self.last_error = why;
                        log.failed(retry_after_ms);
                    }
                    Err(_) => {} // nobody aborts these tasks, and they do not panic
                },
                () = sleep(Duration::from_millis(wait_ms)) => {}
            }
        }
    }

    fn spawn(&mut self, incident: IncidentId, request: SosRequest) {
        let Some(to) = self.listeners.get(request.listener).cloned() else { return };
        let call = Request::change(url_path!("/v1/sos/{}", incident), &request.upload);
        let call = Request { party: self.party, ..call };
        let http = Arc::clone(&self.http);
        self.responses.spawn(async move {
            let failed =
                |why: String, retry_after_ms: Option<u64>| Err(Failed { why, retry_after_ms });
            let response = match timeout(RESPONSE_TIMEOUT, http.send(&to, &call)).await {
                Ok(Ok(response)) => match read::<SosReceipt>(&response).1 {
                    Verdict::Final(Ok(receipt)) => Ok(receipt),
                    Verdict::Final(Err(failure)) => failed(failure.to_string(), None),
                    Verdict::Retry { why, retry_after_ms, .. } => failed(why, retry_after_ms),
                },
                Ok(Err(why)) => failed(why.to_string(), None),
                Err(_) => failed("no response in time".to_owned(), None),
            };
            (request, response)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::units::Point;

    const AT: WallMs = WallMs(1_700_000_000_000);

    fn here() -> Point {
        Point::from_degrees(41.149_6, -8.611).unwrap()
    }

    fn raised(listeners: usize) -> SosLog {
        let mut log = SosLog::new(IncidentId::from_raw(7), listeners, 0);
        assert_eq!(log.wait_ms(MonoMs(0)), None);
        log.tap(AT, SosRaised::at(here()), MonoMs(0));
        log
    }

    fn receipt(copies: u32, missing: &[u32], state: IncidentState) -> SosReceipt {
        let missing = missing.to_vec();
        let incident_id = IncidentId::from_raw(7);
        SosReceipt { incident_id, state, copies, missing, address: None }
    }

    fn numbers(request: &SosRequest) -> Vec<u32> {
        request.upload.entries.iter().map(|entry| entry.n).collect()
    }

    #[test]
    fn a_listener_that_is_silent_is_not_waited_for() {
        let mut log = raised(2);
        let first = log.send(MonoMs(0)).unwrap();
        assert_eq!((first.listener, numbers(&first)), (0, vec![0]));
        assert_eq!((log.send(MonoMs(299)), log.wait_ms(MonoMs(299))), (None, Some(1)));
        let second = log.send(MonoMs(300)).unwrap();
        assert_eq!((second.listener, numbers(&second)), (1, vec![0]));
        log.responded(&second, receipt(2, &[], IncidentState::Open));
        log.position(AT, here().into());
        // The first response is still under way.
        let third = log.send(MonoMs(600)).unwrap();
        assert_eq!((third.listener, numbers(&third)), (1, vec![1]));
    }

    #[test]
    fn when_all_listeners_have_failed_the_phone_pauses() {
        let mut log = raised(2);
        for listener in [0, 1] {
            let request = log.send(MonoMs(0)).unwrap();
            assert_eq!(request.listener, listener);
            log.failed(None);
        }
        assert_eq!(log.send(MonoMs(0)), None);
        let pause_ms = log.wait_ms(MonoMs(0)).unwrap();
        assert!((250..=500).contains(&pause_ms), "{pause_ms}");
        assert_eq!(log.send(MonoMs(pause_ms)).unwrap().listener, 0);
        // A further tap does not wait.
        log.tap(AT, SosRaised::at(here()), MonoMs(501));
        assert_eq!(numbers(&log.send(MonoMs(501)).unwrap()), [0, 1]);
    }

    #[test]
    fn while_all_listeners_refuse_the_pauses_grow_and_the_phone_does_not_give_up() {
        let mut log = raised(2);
        let mut now = MonoMs(0);
        let mut pauses = Vec::new();
        while now.0 < 3_600_000 {
            for _ in 0..2 {
                assert!(log.send(now).is_some(), "at {now:?}");
                log.failed(None);
            }
            let pause_ms = log.wait_ms(now).unwrap();
            pauses.push(pause_ms);
            now = now.plus_ms(pause_ms);
        }
        let first = &pauses[..10];
        assert!(first.iter().all(|ms| (250..=500).contains(ms)), "{first:?}");
        let last = &pauses[pauses.len() - 100..];
        assert!(last.iter().all(|ms| (2_000..=4_000).contains(ms)), "{last:?}");
        assert!(last.iter().collect::<BTreeSet<_>>().len() > 80, "they are random: {last:?}");
    }

    #[test]
    fn silent_listeners_get_fewer_requests_after_a_while() {
        let mut log = raised(3);
        let mut sent: Vec<u64> = Vec::new();
        for ms in (0..180_000).step_by(10) {
            // A request fails after 2.5 s without a response.
            if sent.iter().any(|at| at + 2_500 == ms) {
                log.failed(None);
            }
            if log.send(MonoMs(ms)).is_some() {
                sent.push(ms);
            }
        }
        let first = sent.iter().filter(|at| **at < 2_500).count();
        let last = sent.iter().filter(|at| **at >= 120_000).count();
        assert!(first >= 7 && last <= 72, "{first} in 2.5 s, and {last} in the third minute");
    }

    #[test]
    fn the_phone_waits_as_long_as_all_listeners_ask_within_a_bound() {
        let pause_ms = |delays: [Option<u64>; 2]| {
            let mut log = raised(2);
            for retry_after_ms in delays {
                assert!(log.send(MonoMs(0)).is_some());
                log.failed(retry_after_ms);
            }
            log.wait_ms(MonoMs(0)).unwrap()
        };
        assert!((1_500..=1_750).contains(&pause_ms([Some(1_500), Some(2_000)])));
        assert!((4_000..=4_250).contains(&pause_ms([Some(60_000); 2])));
        assert!((250..=500).contains(&pause_ms([Some(60_000), None])), "the other may be back");
    }

    #[test]
    fn what_a_listener_lacks_is_sent_again_and_one_copy_is_not_enough() {
        let mut log = raised(3);
        let first = log.send(MonoMs(0)).unwrap();
        log.position(AT, here().into());
        log.responded(&first, receipt(1, &[], IncidentState::Open));
        let second = log.send(MonoMs(10)).unwrap();
        assert_eq!((second.listener, numbers(&second)), (1, vec![1]));
        log.responded(&second, receipt(1, &[0], IncidentState::Open));
        let third = log.send(MonoMs(20)).unwrap();
        assert_eq!((third.listener, numbers(&third)), (2, vec![0]));
        log.responded(&third, receipt(1, &[], IncidentState::Closed));
        assert!(log.is_closed() && !log.is_finished());
        // The last entry is enough to find a second copy.
        assert_eq!(log.wait_ms(MonoMs(20)), Some(1_000));
        let fourth = log.send(MonoMs(1_020)).unwrap();
        assert_eq!((fourth.listener, numbers(&fourth)), (0, vec![1]));
        log.responded(&fourth, receipt(2, &[], IncidentState::Closed));
        assert!(log.is_finished());
        assert_eq!(log.wait_ms(MonoMs(9_999)), None);
    }

    #[test]
    fn after_a_long_time_without_a_network_taps_and_the_newest_position_go_first() {
        let mut log = raised(1);
        for _ in 0..500 {
            log.position(AT, here().into());
        }
        log.note(AT, "blue door");
        let request = log.send(MonoMs(0)).unwrap();
        let sent = numbers(&request);
        assert_eq!((sent.len(), sent[0], sent[1]), (ENTRIES_MAX, 0, 1));
        assert_eq!(sent[ENTRIES_MAX - 2..], [500, 501]);
        log.responded(&request, receipt(2, &[], IncidentState::Open));
        assert_eq!(numbers(&log.send(MonoMs(1)).unwrap())[0], 118);
        let restored =
            SosLog::new(log.incident(), 1, 0).restored(log.entries().to_vec(), MonoMs(5));
        assert_eq!(restored.unsent.len(), 502);
    }

    #[test]
    fn positions_are_rarer_after_an_hour() {
        let log = raised(1);
        assert_eq!(log.position_interval_ms(MonoMs(3_599_999)), 500);
        assert_eq!(log.position_interval_ms(MonoMs(3_600_000)), 5_000);
    }
}
