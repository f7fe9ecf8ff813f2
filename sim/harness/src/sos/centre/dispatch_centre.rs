//! What the dispatch centre does with a request, and what it remembers.

use crate::random::SeededRng;
use proto::IncidentId;
use proto::units::MonoMs;
use std::collections::BTreeMap;

/// How long a late response takes. Nodes wait for 3 s.
const LATE_MS: u64 = 4_000;
/// The action in the keys of requests for a dispatch centre.
const INFORM: &str = "inform_centre";

/// The probabilities of faults, for each request. By default there is none.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct CentreFaults {
    /// The request gets a 503, and has no effect.
    pub fails: f64,
    /// The request is executed, and gets its response when no node waits any more.
    pub late: f64,
    /// The request is executed, and gets no response.
    pub lost: f64,
}

impl CentreFaults {
    /// One response in ten fails.
    pub const ONE_IN_TEN: Self = Self { fails: 0.04, late: 0.03, lost: 0.03 };
}

/// An emergency that the centre has taken over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Alarm {
    pub incident: IncidentId,
    /// The number of taps that support had closed before.
    pub round: u32,
    /// When the first request arrived that had an effect.
    pub at: MonoMs,
    /// Number of requests with this key. All after the first one changed nothing.
    pub requests: u32,
}

/// What happens to a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CentreReply {
    /// It gets a response.
    Response {
        status: u16,
        /// When, in milliseconds from now.
        after_ms: u64,
    },
    /// The connection stays open without a response.
    Silence,
}

/// The dispatch centre.
#[derive(Debug)]
pub struct DispatchCentre {
    faults: CentreFaults,
    response_ms: u64,
    rng: SeededRng,
    /// By idempotency key. It grows with the run: some 200 bytes for each emergency.
    alarms: BTreeMap<String, Alarm>,
}

impl DispatchCentre {
    /// Creates a centre that knows no emergency.
    pub fn new(seed: u64) -> Self {
        Self {
            faults: CentreFaults::default(),
            response_ms: 0,
            rng: SeededRng::of(seed, "dispatch centre"),
            alarms: BTreeMap::new(),
        }
    }

    /// Changes the faults from now on.
    pub const fn set_faults(&mut self, faults: CentreFaults) {
        self.faults = faults;
    }

    /// Sets how long a response takes without a fault.
    pub const fn set_response_ms(&mut self, response_ms: u64) {
        self.response_ms = response_ms;
    }

    /// Returns everything that it has taken over.
    pub fn alarms(&self) -> impl Iterator<Item = &Alarm> {
        self.alarms.values()
    }

    /// Handles a request about an incident. A repeated key has no effect. An update is refused
    /// unless the centre has had the first message.
    pub fn receive(&mut self, key: &str, incident: IncidentId, now: MonoMs) -> CentreReply {
        let is_update =
            key.rsplit_once('/').is_some_and(|(first, _)| self.alarms.contains_key(first));
        let round = round_of(key, incident);
        if round.is_none() && !is_update {
            return CentreReply::Response { status: 400, after_ms: self.response_ms };
        }
        let CentreFaults { fails, late, lost } = self.faults;
        let drawn = self.rng.between(0.0, 1.0);
        if drawn < fails {
            return CentreReply::Response { status: 503, after_ms: self.response_ms };
        }
        if let Some(round) = round {
            let new = Alarm { incident, round, at: now, requests: 0 };
            self.alarms.entry(key.to_owned()).or_insert(new).requests += 1;
        }
        if drawn < fails + late {
            CentreReply::Response { status: 200, after_ms: LATE_MS }
        } else if drawn < fails + late + lost {
            CentreReply::Silence
        } else {
            CentreReply::Response { status: 200, after_ms: self.response_ms }
        }
    }
}

/// Reads the number of closed taps from a key, such as `sos_.../inform_centre/city/0`. `None` if it
/// is no key for this incident.
fn round_of(key: &str, incident: IncidentId) -> Option<u32> {
    let parts: Vec<&str> = key.split('/').collect();
    let [id, INFORM, _centre, round] = parts[..] else { return None };
    if id.parse::<IncidentId>() != Ok(incident) {
        return None;
    }
    round.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const INCIDENT: IncidentId = IncidentId::from_raw(7);

    fn key(round: u32) -> String {
        format!("{INCIDENT}/inform_centre/city/{round}")
    }

    #[test]
    fn a_repeated_key_is_one_alarm_and_a_new_round_is_another() {
        let mut centre = DispatchCentre::new(1);
        centre.set_response_ms(5);
        let fine = CentreReply::Response { status: 200, after_ms: 5 };
        for (round, at) in [(0, 10), (0, 20), (1, 30)] {
            assert_eq!(centre.receive(&key(round), INCIDENT, MonoMs(at)), fine);
        }
        let alarms: Vec<_> = centre.alarms().map(|it| (it.round, it.at, it.requests)).collect();
        assert_eq!(alarms, [(0, MonoMs(10), 2), (1, MonoMs(30), 1)]);
    }

    #[test]
    fn a_key_of_another_incident_or_action_is_refused() {
        let mut centre = DispatchCentre::new(1);
        let other = IncidentId::from_raw(8);
        let support = format!("{INCIDENT}/inform_support/eve/0");
        for (key, incident) in [(key(0), other), (support, INCIDENT), ("x".into(), INCIDENT)] {
            let reply = centre.receive(&key, incident, MonoMs(1));
            assert_eq!(reply, CentreReply::Response { status: 400, after_ms: 0 }, "{key}");
        }
        assert_eq!(centre.alarms().count(), 0);
    }

    #[test]
    fn one_response_in_ten_fails_and_only_a_failure_has_no_effect() {
        let mut centre = DispatchCentre::new(1);
        centre.set_faults(CentreFaults::ONE_IN_TEN);
        let replies: Vec<CentreReply> =
            (0..2_000).map(|round| centre.receive(&key(round), INCIDENT, MonoMs(1))).collect();
        let count = |wanted: CentreReply| replies.iter().filter(|it| **it == wanted).count();
        let fine = count(CentreReply::Response { status: 200, after_ms: 0 });
        let failed = count(CentreReply::Response { status: 503, after_ms: 0 });
        assert!((1_740..1_860).contains(&fine), "{fine}");
        assert!(failed > 40 && count(CentreReply::Silence) > 30, "{failed}");
        assert_eq!(centre.alarms().count(), 2_000 - failed);
    }
}
