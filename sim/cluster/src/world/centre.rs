//! The dispatch centre of a simulation: the core of the simulated centre behind the trait that the
//! nodes call, without sockets. All nodes share one. One response in ten fails until it is calmed.

use crate::world::libc_overrides;
use connectors::notifications::{Channel, Delivered, Failed, Notification, Recipient};
use ledger::BoxFuture;
use parking_lot::Mutex;
use proto::{IncidentId, MonoMs};
use sim_harness::sos::centre::{CentreFaults, CentreReply, DispatchCentre};
use sim_harness::sos::records::ReceivedAlarm;
use std::time::Duration;
use tokio::time::sleep;

/// The nodes' `--set` for it. Nothing is sent to the address in the file.
pub const SETTINGS: &str =
    concat!("emergencies.json_file=", env!("CARGO_MANIFEST_DIR"), "/src/world/centre.json");

/// How long a request travels. A node that fails meanwhile has informed nobody.
const REQUEST_LATENCY: Duration = Duration::from_millis(100);

/// The dispatch centre.
#[derive(Debug)]
pub struct SimulatedCentre(Mutex<DispatchCentre>);

impl SimulatedCentre {
    /// Creates the centre of a run.
    pub fn new(seed: u64) -> Self {
        let mut centre = DispatchCentre::new(seed);
        centre.set_faults(CentreFaults::ONE_IN_TEN);
        Self(Mutex::new(centre))
    }

    pub fn end_faults(&self) {
        self.0.lock().set_faults(CentreFaults::default());
    }

    /// Returns what it has taken over.
    pub fn alarms(&self) -> Vec<ReceivedAlarm> {
        let centre = self.0.lock();
        let alarms = centre.alarms().map(|alarm| ReceivedAlarm {
            incident: alarm.incident,
            round: alarm.round,
            at_ms: alarm.at.0,
        });
        alarms.collect()
    }
}

impl Channel for SimulatedCentre {
    fn deliver<'a>(
        &'a self,
        key: &'a str,
        notification: &'a Notification,
    ) -> BoxFuture<'a, Result<Delivered, Failed>> {
        Box::pin(async move {
            if !matches!(notification.recipient, Recipient::Centre(_)) {
                return Ok(Delivered::Sent);
            }
            let id = notification
                .incident
                .as_ref()
                .and_then(|incident| incident["incident_id"].as_str());
            let Some(Ok(incident)) = id.map(str::parse::<IncidentId>) else {
                return Err(Failed::Refused("the request has no incident".to_owned()));
            };
            sleep(REQUEST_LATENCY).await;
            let now = u64::try_from(libc_overrides::now().as_millis()).unwrap_or(u64::MAX);
            let reply = self.0.lock().receive(key, incident, MonoMs(now));
            let CentreReply::Response { status, after_ms } = reply else {
                return std::future::pending().await; // the node stops waiting
            };
            sleep(Duration::from_millis(after_ms)).await;
            match status {
                200 => Ok(Delivered::Confirmed),
                500.. => Err(Failed::NoResponse(format!("status {status}"))),
                _ => Err(Failed::Refused(format!("status {status}"))),
            }
        })
    }
}
