//! Hands out the objects of a backup. `ledger::replicated::backup` cuts the state, and
//! `hansom backup create` pulls and stores it. So a node needs no schedule, no shared folder and no
//! credentials for a bucket.
//!
//! Objects leave the node encrypted with the first storage key, and bound to their names. The
//! incidents of the emergency service are not in the ledger, and come from the node that serves the
//! request.

use crate::App;
use crate::http::openapi;
use actors::refusal;
use api::{BackupBegun, BackupLink, BackupObject, BackupStored, Empty};
use axum::extract::State;
use axum::response::IntoResponse;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use http_server::access;
use http_server::extractors::{JsonBody, QueryParams};
use http_server::response::{Json, Reply};
use ledger::KeyId;
use ledger::replicated::backup::{Cut, Object, ObjectId};
use proto::code::{Code, Refusal};
use proto::{WallMs, codec};
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

/// Rows of incidents in one object. An entry has at most a few kilobytes.
const INCIDENT_ROWS_PER_OBJECT: usize = 128;

/// The decoded handle of an object: its location, and the key that encrypts its backup.
#[derive(Debug, Serialize, Deserialize)]
struct ObjectHandle {
    key: Option<KeyId>,
    source: ObjectSource,
}

#[derive(Debug, Serialize, Deserialize)]
enum ObjectSource {
    Ledger(ObjectId),
    /// The rows after a key.
    Incidents {
        cut: u64,
        number: u32,
        after: Vec<u8>,
    },
}

impl ObjectHandle {
    /// Returns the name of the object. It ends with the key, so that no backup needs two.
    fn name(&self) -> String {
        let name = match &self.source {
            ObjectSource::Ledger(id) => id.name(),
            ObjectSource::Incidents { cut, number, .. } => {
                format!("incidents/{cut:016x}/{number:06}")
            }
        };
        format!("{name}.{}", self.key.map_or_else(|| "clear".to_owned(), |key| key.to_string()))
    }
}

fn links(key: Option<KeyId>, sources: impl Iterator<Item = ObjectSource>) -> Vec<BackupLink> {
    let link = |it: ObjectHandle| BackupLink {
        name: it.name(),
        handle: URL_SAFE_NO_PAD.encode(codec::encode(&it)),
    };
    sources.map(|source| link(ObjectHandle { key, source })).collect()
}

access!(begin_backup: BACKUP, Platform, before_ready);
/// Begins a backup.
///
/// Changes wait for some milliseconds meanwhile. Use `hansom backup create`, which calls these
/// endpoints. For operators and the role `backup`.
#[utoipa::path(
    post,
    path = "/v1/cluster/backups",
    tag = "cluster",
    responses((status = 200, description = "The backup", body = BackupBegun), openapi::Operations),
)]
pub(crate) async fn begin_backup(State(app): State<App>) -> Reply {
    let ledger = &app.cluster_info.ledger;
    let cut = app.rng.random();
    let begun = ledger.cut(cut).await;
    let Cut { at, roots } = begun.map_err(|error| Refusal::new(Code::Retry, error.to_string()))?;
    let incidents = ObjectSource::Incidents { cut, number: 0, after: Vec::new() };
    let key = app.storage_keys.first();
    let recovery = ledger.watch_cluster_info().borrow().cluster.recovery;
    let begun = BackupBegun {
        cluster: app.cluster_info.discovery.cluster().to_owned(),
        cluster_id: ledger.member().cluster_id.to_string(),
        replaces: recovery.map(|recovery| recovery.replaces.to_string()),
        at_ms: at.0,
        storage_key: key.map(|KeyId(id)| id),
        objects: links(key, roots.into_iter().map(ObjectSource::Ledger).chain([incidents])),
    };
    Ok(Json(begun).into_response())
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ObjectQuery {
    /// The handle of the object, from an earlier response.
    handle: String,
}

access!(backup_object: BACKUP, Platform, before_ready);
/// Returns an object of a backup.
///
/// For operators and the role `backup`.
#[utoipa::path(
    get,
    path = "/v1/cluster/backups/object",
    tag = "cluster",
    params(ObjectQuery),
    responses((status = 200, description = "The object", body = BackupObject), openapi::BackupObject),
)]
pub(crate) async fn backup_object(
    State(app): State<App>,
    QueryParams(wanted): QueryParams<ObjectQuery>,
) -> Reply {
    let handle = URL_SAFE_NO_PAD.decode(wanted.handle).ok();
    let handle = handle.and_then(|bytes| codec::decode::<ObjectHandle>(&bytes).ok());
    let handle = handle.ok_or(Refusal::from(Code::BackupExpired))?;
    let (bytes, more) = read(&app, &handle.source).await?;
    let sealed = app.storage_keys.seal(handle.name().as_bytes(), &bytes);
    if ledger::StorageKeys::key_id_of(&sealed) != handle.key {
        let detail =
            "the first storage key has changed, or differs between nodes; begin a new backup";
        return Err(Refusal::new(Code::BackupExpired, detail).into());
    }
    let objects = links(handle.key, more.into_iter());
    Ok(Json(BackupObject { content: STANDARD.encode(sealed), objects }).into_response())
}

/// Returns an object in clear, and the objects that it names.
async fn read(app: &App, source: &ObjectSource) -> Result<(Bytes, Vec<ObjectSource>), Refusal> {
    match source {
        ObjectSource::Ledger(id) => {
            let object = app.cluster_info.ledger.object(id).await.map_err(refusal)?;
            let Object { bytes, more } = object.ok_or(Code::BackupExpired)?;
            Ok((bytes, more.into_iter().map(ObjectSource::Ledger).collect()))
        }
        ObjectSource::Incidents { cut, number, after } => {
            let rows = app.sos.rows_after(after.clone(), INCIDENT_ROWS_PER_OBJECT).await;
            let rows = rows.map_err(|error| Refusal::new(Code::Retry, error.to_string()))?;
            let last = rows.get(INCIDENT_ROWS_PER_OBJECT - 1).map(|(key, _)| key.clone());
            let number = number.saturating_add(1);
            let next = last.map(|after| ObjectSource::Incidents { cut: *cut, number, after });
            Ok((codec::encode(&rows).into(), next.into_iter().collect()))
        }
    }
}

access!(record_backup: BACKUP, Platform, before_ready);
/// Records that a backup is stored.
///
/// The metric `hansom_last_backup_timestamp_seconds` of every node then has its time. For operators
/// and the role `backup`.
#[utoipa::path(
    put,
    path = "/v1/cluster/backups/last",
    tag = "cluster",
    request_body = BackupStored,
    responses((status = 200, description = "Recorded", body = Empty), openapi::Operations),
)]
pub(crate) async fn record_backup(State(app): State<App>, sent: JsonBody<BackupStored>) -> Reply {
    app.cluster_info.ledger.backed_up(WallMs(sent.value.at_ms)).await.map_err(refusal)?;
    Ok(Json(Empty {}).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handles_keep_their_bytes() {
        let source = ObjectSource::Incidents { cut: 77, number: 2, after: b"key".into() };
        let handle = ObjectHandle { key: Some(KeyId(70_000)), source };
        samples::frozen::check_one("node/backup_handle.hex", handle);
    }
}
