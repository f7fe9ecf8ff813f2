//! The tracking link of an emergency, for the caller's contacts and the dispatch centre. It needs
//! only this node's own copy of the incident.

use super::Sos;
use api::{TrackedCar, Tracking, TrackingStatus};
use connectors::notifications::links::defang_links;
use domain::sos::incident::{self, State, car};
use http_server::problem::invalid_link;
use proto::IncidentId;
use proto::code::Refusal;
use proto::record::sos::incident::{EntryKind, Incident, PHONE, RangeSet};

/// Maximum number of entries of the phone whose positions a link shows: the last ones.
const TRAIL_MAX: u16 = 500;

/// The contents of a tracking link.
#[derive(Debug, Clone, Copy)]
pub struct IncidentLink {
    pub id: IncidentId,
    /// The link is revoked once the incident has a higher generation.
    pub generation: u32,
    /// The number of taps that were closed before. A new tap does not revive old links.
    pub round: u32,
}

impl Sos {
    /// Returns a new link. `None` if the incident is closed, or the node has no `public_url`.
    pub(super) fn link(&self, id: IncidentId, incident: &Incident) -> Option<String> {
        let generation = incident.link_generation.unwrap_or(0);
        let round = incident.closed.taps;
        let link = self.firm.link_url(IncidentLink { id, generation, round });
        link.filter(|_| incident::state(incident) != State::Closed)
    }

    /// Ends all links that were made so far.
    pub(crate) async fn revoke_links(&self, id: IncidentId, agent: &str) -> Result<(), Refusal> {
        let revoked = EntryKind::LinksRevoked { agent: agent.to_owned() };
        self.write(id, |_| Ok(vec![revoked])).await.map(drop)
    }

    /// Returns what a link shows. The node that made it may have known later entries than this one.
    pub async fn tracking(&self, link: IncidentLink) -> Result<Tracking, Refusal> {
        let IncidentLink { id, generation, round } = link;
        let incident = self.visible_incident(id).map_err(|_| invalid_link())?;
        if incident::state(&incident) == State::Closed
            || round < incident.closed.taps
            || generation < incident.link_generation.unwrap_or(0)
        {
            return Err(invalid_link());
        }
        let last = incident.known.get(&PHONE).and_then(RangeSet::last).unwrap_or(0);
        let first = last.saturating_sub(u32::from(TRAIL_MAX) - 1);
        let trail = self.trail(id, first, TRAIL_MAX.into()).await;
        let (trail, _) = trail.map_err(|refusal| Refusal::from(refusal.code))?;
        let car_trail = self.car_trail(id).await.map_err(|refusal| Refusal::from(refusal.code))?;
        let car = car::last_public_fix(&incident).map(|fix| TrackedCar {
            position: fix.point.into(),
            position_age_sec: self.clock.wall().since(fix.measured_at) / 1_000,
            trail: car_trail.iter().filter(|fix| fix.on_trip).map(|fix| fix.point.into()).collect(),
        });
        let caller = incident::caller(&incident).unwrap_or_default();
        // A phone can write anything, and this page has the firm's address.
        let known = |text: &str| (!text.is_empty()).then(|| defang_links(text));
        let fix = incident::best_fix(&incident);
        Ok(Tracking {
            caller: known(&caller.name.0),
            vehicle: known(&caller.vehicle),
            plate: known(&caller.plate),
            position: fix.map(|fix| fix.value.point.into()),
            position_age_sec: fix.map(|fix| fix.age_ms(self.clock.wall()) / 1_000),
            position_accuracy_m: fix.map(|fix| fix.value.accuracy_m).filter(|metres| *metres > 0),
            trail: trail.into_iter().map(|point| point.at).collect(),
            car,
            ..Tracking::of(TrackingStatus::Emergency)
        })
    }
}
