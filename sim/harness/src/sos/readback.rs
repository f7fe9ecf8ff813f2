//! Reads all incidents back from each node.

use crate::clients::addresses::{NodeAddresses, OneAddress};
use crate::clients::client::build_client;
use crate::history::Read;
use crate::sos::records::IncidentAtEnd;
use api::client::{BuildError, Client, Failure, RetryPolicy};
use futures_util::stream::{self, StreamExt};
use proto::units::Clock;
use proto::{Code, IncidentId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maximum number of reads of a node at the same time.
const READ_CONCURRENCY: usize = 16;
/// The limits of each read. All faults have ended.
const RETRY_POLICY: RetryPolicy =
    RetryPolicy { tries: 20, timeout_ms: 20_000, attempt_timeout_ms: 5_000 };

/// The incidents that a node shows.
pub(crate) type NodeIncidents = BTreeMap<IncidentId, IncidentAtEnd>;

/// Reads these incidents from the node at each node index. `names` has their names.
pub(crate) async fn read_nodes(
    addresses: &NodeAddresses,
    names: Vec<String>,
    incidents: &BTreeSet<IncidentId>,
    clock: &Arc<dyn Clock>,
) -> Result<BTreeMap<String, Read<NodeIncidents>>, BuildError> {
    let mut nodes = BTreeMap::new();
    for (node_index, name) in names.into_iter().enumerate() {
        let api = build_client(
            OneAddress(addresses.clone(), node_index),
            RETRY_POLICY,
            Arc::clone(clock),
        )?;
        nodes.insert(name, read_node(&api, incidents).await);
    }
    Ok(nodes)
}

async fn read_node(api: &Client, incidents: &BTreeSet<IncidentId>) -> Read<NodeIncidents> {
    let read = |incident: IncidentId| async move { (incident, read_one(api, incident).await) };
    let reads: Vec<_> = stream::iter(incidents.iter().copied())
        .map(read)
        .buffer_unordered(READ_CONCURRENCY)
        .collect()
        .await;
    let mut shown = NodeIncidents::new();
    for (incident, read) in reads {
        match read {
            Ok(Some(at_end)) => drop(shown.insert(incident, at_end)),
            Ok(None) => {}
            Err(_no_response) => return Read::NoResponse,
        }
    }
    Read::Is(shown)
}

/// Returns what a node shows of an incident. `None` if it knows none with this id.
async fn read_one(api: &Client, incident: IncidentId) -> Result<Option<IncidentAtEnd>, Failure> {
    let details = match api.incident(incident).await {
        Err(failure) if failure.is(Code::IncidentNotFound) => return Ok(None),
        details => details?,
    };
    let mut trail = BTreeSet::new();
    let mut cursor: Option<String> = None;
    loop {
        let page = api.incident_trail(incident, cursor.as_deref()).await?;
        trail.extend(page.points.iter().map(|point| point.n));
        cursor = page.next_cursor;
        if cursor.is_none() {
            return Ok(Some(IncidentAtEnd::new(&details, trail)));
        }
    }
}
