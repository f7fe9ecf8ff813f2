//! The requests of support about emergencies.

use crate::client::Client;
use crate::client::call::{Call, Request};
use crate::client::error::Failure;
use crate::client::event_stream::{EventStream, parse_data};
use crate::{
    Empty, Incident, IncidentClosing, IncidentDetails, IncidentList, IncidentNote, IncidentState,
    IncidentTrail, NewIncidentNote, SosSettings, UrlPath, url_path,
};
use proto::ids::IncidentId;
use std::time::Duration;

/// The pause before the next stream, so that a node that ends them at once is not flooded.
const RECONNECT_DELAY: Duration = Duration::from_millis(200);

/// Requests about emergencies. Every node serves them from its own disk.
impl Client {
    /// Returns what apps need before an emergency.
    pub fn sos_settings(&self) -> Call<'_, SosSettings> {
        self.call(Request::read("/v1/sos/settings"))
    }
    /// Returns the incidents in a state, or all that are not closed: the first page, or the page of
    /// a cursor.
    pub fn incidents(
        &self,
        state: Option<IncidentState>,
        cursor: Option<&str>,
    ) -> Call<'_, IncidentList> {
        let state = match state {
            Some(IncidentState::Open) => Some("OPEN"),
            Some(IncidentState::Acknowledged) => Some("ACKNOWLEDGED"),
            Some(IncidentState::Closed) => Some("CLOSED"),
            Some(IncidentState::Unknown) | None => None,
        };
        self.call(Request::read(
            UrlPath::from("/v1/sos").query("state", state).query("cursor", cursor),
        ))
    }
    /// Reads an incident.
    pub fn incident(&self, incident: IncidentId) -> Call<'_, IncidentDetails> {
        self.call(Request::read(url_path!("/v1/sos/{}", incident)))
    }
    /// Reads the trail of an incident: the first page, or the page of a cursor.
    pub fn incident_trail(
        &self,
        incident: IncidentId,
        cursor: Option<&str>,
    ) -> Call<'_, IncidentTrail> {
        self.call(Request::read(url_path!("/v1/sos/{}/trail", incident).query("cursor", cursor)))
    }
    /// Takes over an incident.
    pub fn acknowledge(&self, incident: IncidentId) -> Call<'_, Incident> {
        self.call(Request::change(url_path!("/v1/sos/{}/acknowledge", incident), &Empty {}))
    }
    /// Adds a text to an incident. After a lost response, it may be there twice.
    pub fn note_incident(&self, incident: IncidentId, text: &str) -> Call<'_, IncidentNote> {
        let note = NewIncidentNote { text: text.into() };
        self.call(Request::change(url_path!("/v1/sos/{}/notes", incident), &note))
    }
    /// Marks a task of agents as done.
    pub fn finish_task(&self, incident: IncidentId, task: u8) -> Call<'_, Incident> {
        self.call(Request::change(url_path!("/v1/sos/{}/tasks/{}", incident, task), &Empty {}))
    }
    /// Closes an incident. `taps` is the number of taps that the agent has seen.
    pub fn close_incident(
        &self,
        incident: IncidentId,
        taps: u32,
        reason: &str,
    ) -> Call<'_, Incident> {
        let closing = IncidentClosing { taps, reason: Some(reason.into()) };
        self.call(Request::change(url_path!("/v1/sos/{}/close", incident), &closing))
    }
    /// Follows all incidents. Nothing is sent before [`IncidentWatch::next`].
    pub fn watch_incidents(&self) -> IncidentWatch {
        IncidentWatch { client: self.clone(), events: EventStream::default() }
    }
}

/// The changes of all incidents; see [`Client::watch_incidents`].
#[derive(Debug)]
pub struct IncidentWatch {
    client: Client,
    events: EventStream,
}

impl IncidentWatch {
    /// Returns the next incident that has changed. Each stream begins with all incidents that are
    /// not closed, and those that were closed in the last five minutes. So some come again, at
    /// least once a minute. If no node responds within the client's timeout, this returns an error,
    /// and the next call continues.
    pub async fn next(&mut self) -> Result<Incident, Failure> {
        loop {
            while let Some(event) = self.events.take() {
                if event.name == "incident" {
                    return parse_data(&event.data);
                }
            }
            let client = &self.client;
            let request = || Request { key: client.new_key(), ..Request::follow("/v1/sos/stream") };
            self.events.receive(client, RECONNECT_DELAY, request).await?;
        }
    }
}
