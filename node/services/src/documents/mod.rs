//! The documents of group 0: configuration that applies on all nodes, such as the policy. Each node
//! follows the documents in its own replica, and has their values ready in [`CurrentDocuments`]. A
//! change is checked here, stored with its author, and archived for ever, except in `revoked`.
//!
//! `kinds` has the check of each kind of document. `regions`: which region serves which city.
//! `drill`: the last drill with other regions, which no operator sets. `replication`: what regions
//! copy.

pub(crate) mod drill;
mod kinds;
mod places;
pub mod regions;
pub mod replication;
mod retention;
mod revocations;
pub mod texts;
pub mod vehicles;

use crate::config::policy_document;
pub use kinds::CurrentDocuments;

use crate::config::policy_document::PolicyBody;
use api::PolicyChange;
use domain::policy::Policy;
use domain::policy::city::{City, Seller};
use domain::policy::tenants::Tenants;
use ledger::Refused;
use ledger::replicated::{ChangeRejected, Document, NewDocument, Replicated};
use proto::code::{Code, Refusal};
use proto::machine::Level;
use proto::record::CityId;
use proto::{RegionId, Tenancy, WallMs};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// The document whose time says when an operator last accepted a loss of records in this region's
/// archive database. The cluster stores it for itself.
pub const ARCHIVE_LOSS: &str = "archive-loss";
/// The name of the document with the policy.
const POLICY: &str = "policy";
/// The name of the document with the tenants.
pub(crate) const TENANTS: &str = "tenants";
/// The longest reason for a change, in characters.
const REASON_LEN_MAX: usize = 500;
/// How long a starting node waits for the current documents. Group 0 may have no leader. Then the
/// documents on disk apply.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a write waits until this node has applied it: three poll intervals.
const APPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// How many earlier versions are tried if this build cannot read the current one at the start. Each
/// has 64 KiB at most, and operators make few changes during an upgrade.
const FALLBACK_VERSIONS_MAX: usize = 20;

/// The documents as this node has them. Clones share them.
#[derive(Clone)]
pub struct Documents(Arc<Inner>);

struct Inner {
    ledger: Replicated,
    current: CurrentDocuments,
    in_use: watch::Sender<DocumentsInUse>,
}

/// The documents that this node has applied, by name. The replica may have newer ones.
#[derive(Debug, Clone, Default)]
struct DocumentsInUse {
    documents: Arc<BTreeMap<String, Arc<Document>>>,
    /// False until this node has caught up after its start.
    is_current: bool,
    /// True once this node has had documents, or knows that there are none.
    is_loaded: bool,
}

impl DocumentsInUse {
    fn has(&self, name: &str, version: u64) -> bool {
        self.documents.get(name).is_some_and(|document| document.version >= version)
    }
}

/// A change of a document, as an operator sends it.
#[derive(Debug, Clone)]
pub struct Edit {
    /// The version that it replaces, 0 for the first. Switches need none.
    pub version: Option<u64>,
    /// The operator.
    pub by: String,
    /// Their reason.
    pub why: String,
    pub body: Value,
}

/// Returns version 0 of a document: what applies until an operator sets it.
fn default_document(body: &impl serde::Serialize) -> Document {
    let body = serde_json::to_vec(body).unwrap_or_default();
    Document {
        version: 0,
        at: WallMs(0),
        stamp: WallMs(0),
        by: String::new(),
        why: String::new(),
        body,
    }
}

/// Why a stored document was not applied.
#[derive(Debug, thiserror::Error)]
enum ApplyError {
    #[error("this build does not know documents with this name")]
    Unknown,
    #[error(transparent)]
    Unreadable(#[from] serde_json::Error),
}

impl Documents {
    /// `configured` is the policy that applies until there is a document.
    pub fn new(
        ledger: Replicated,
        configured: PolicyBody,
        region: RegionId,
        tenancy: Tenancy,
    ) -> Self {
        let mut current = CurrentDocuments::new(configured);
        current.region = region;
        // The configuration has been checked, so it compiles.
        let _taken = current.set_tenants(Tenants::none(tenancy));
        Self(Arc::new(Inner { ledger, current, in_use: watch::Sender::default() }))
    }

    pub fn current(&self) -> &CurrentDocuments {
        &self.0.current
    }

    /// Applies each new version, for as long as the ledger lives.
    pub async fn follow(self) {
        let Inner { ledger, in_use, .. } = &*self.0;
        let mut known = ledger.watch_cluster_info();
        loop {
            let news = Arc::clone(&known.borrow_and_update());
            let mut now = in_use.borrow().clone();
            // Other documents name tenants, so that one comes first.
            let tenants = news.documents.get_key_value(TENANTS);
            for (name, version) in tenants.into_iter().chain(&*news.documents) {
                if now.has(name, *version) {
                    continue;
                }
                let document = match ledger.document(name) {
                    Ok(Some(document)) => Arc::new(document),
                    unread => {
                        tracing::error!(
                            document = name,
                            version,
                            read_result = ?unread,
                            "failed to read configuration document; keeping the previous version"
                        );
                        continue;
                    }
                };
                let version = document.version;
                match self.apply(name, &document) {
                    Ok(()) => {
                        tracing::info!(document = name, version, "applied configuration document")
                    }
                    // Another build wrote this version, and checked it there.
                    Err(error) => {
                        tracing::error!(
                            document = name,
                            version,
                            %error,
                            "failed to parse configuration document; keeping the previous version"
                        );
                        if !now.documents.contains_key(name) {
                            self.apply_earlier_version(name, version);
                        }
                    }
                }
                Arc::make_mut(&mut now.documents).insert(name.clone(), document);
            }
            now.is_current = news.caught_up;
            now.is_loaded = news.has_documents;
            // From now on, no document means no staff, and not that it is yet to be read.
            if news.has_documents && !news.documents.contains_key(http_server::auth::staff::NAME) {
                self.0.current.staff.store(Some(Arc::default()));
            }
            // With the default in place of a longer time, a sweep would delete for ever.
            let stored = now.documents.get(retention::NAME);
            let is_read = stored.is_none_or(|it| self.apply(retention::NAME, it).is_ok());
            if news.caught_up && is_read {
                let mut keep = self.0.current.retention.load().keep();
                // A day in the future would confirm mistakes that are yet to be made.
                keep.confirmed = keep.confirmed.min(stored.map(|it| it.at).unwrap_or_default());
                ledger.set_history_retention(keep);
            }
            in_use.send_replace(now);
            if known.changed().await.is_err() {
                return;
            }
        }
    }

    fn apply(&self, name: &str, document: &Document) -> Result<(), ApplyError> {
        let (kind, id) = kinds::find(name).ok_or(ApplyError::Unknown)?;
        Ok((kind.apply)(&self.0.current, id, serde_json::from_slice(&document.body)?)?)
    }

    /// Applies the newest version before `version` that this build can read. A node that has just
    /// started uses none yet, and would book rides with the prices of its configuration.
    fn apply_earlier_version(&self, name: &str, version: u64) {
        let earlier = self.0.ledger.document_versions(name, Some(version), FALLBACK_VERSIONS_MAX);
        let mut earlier = earlier.unwrap_or_default().into_iter();
        if let Some(used) = earlier.find(|document| self.apply(name, document).is_ok()) {
            tracing::warn!(
                document = name,
                version = used.version,
                "fell back to an earlier version of configuration document"
            );
        }
    }

    /// Waits until this node has the current documents, but only for a limited time.
    pub async fn wait_until_current(&self) {
        let mut seen = self.0.in_use.subscribe();
        if timeout(CATCH_UP_TIMEOUT, seen.wait_for(|seen| seen.is_current)).await.is_err() {
            tracing::warn!(
                "timed out waiting for the metadata Raft group; configuration documents may be stale"
            );
        }
    }

    /// Waits until this node has a version, but only for a limited time.
    async fn wait_for(&self, name: &str, version: u64) {
        let mut seen = self.0.in_use.subscribe();
        let wait = seen.wait_for(|seen| seen.has(name, version));
        let _late = timeout(APPLY_TIMEOUT, wait).await; // the change is stored anyway
    }

    /// Returns the version of a document that this node uses, if there is one.
    pub fn find(&self, name: &str) -> Result<Option<Document>, Refusal> {
        Ok(self.loaded()?.get(name).map(|document| Document::clone(document)))
    }

    /// Refuses while this node lacks the documents, as it does after it has joined the cluster. Its
    /// own configuration names no cities, so a ride would get another city, with prices in another
    /// currency.
    pub fn ready(&self) -> Result<(), Refusal> {
        let detail = "this node has just started and does not know the cities yet; nothing was \
                      changed; try another node";
        let is_loaded = self.0.in_use.borrow().is_loaded;
        is_loaded.then_some(()).ok_or_else(|| Refusal::new(Code::NotReady, detail))
    }

    /// Returns the documents that this node uses. Refused until it has caught up after its start.
    fn loaded(&self) -> Result<Arc<BTreeMap<String, Arc<Document>>>, Refusal> {
        let DocumentsInUse { documents, is_current, .. } = self.0.in_use.borrow().clone();
        let detail = "this node has not received the current documents yet";
        is_current.then_some(documents).ok_or_else(|| Refusal::new(Code::NotReady, detail))
    }

    /// Returns the version of an operators' document that this node uses. Policy and retention have
    /// a version 0.
    pub fn get(&self, name: &str) -> Result<Document, Refusal> {
        reject_internal(name)?;
        match self.find(name)? {
            Some(document) => Ok(document),
            None if name == POLICY => Ok(default_document(&self.0.current.startup_policy)),
            None if name == retention::NAME => {
                Ok(default_document(&retention::Retention::default()))
            }
            None if name == vehicles::NAME => Ok(default_document(&vehicles::Catalog::default().0)),
            None => Err(not_found(name)),
        }
    }

    /// Returns all operators' documents that this node uses, by name.
    pub fn all(&self) -> Result<Vec<(String, Document)>, Refusal> {
        let documents = self.loaded()?;
        let documents = documents.iter().filter(|(name, _)| reject_internal(name).is_ok());
        Ok(documents.map(|(name, document)| (name.clone(), (**document).clone())).collect())
    }

    /// Returns at most `max` versions of a document before the version `before`, newest first.
    pub fn history(
        &self,
        name: &str,
        before: Option<u64>,
        max: u16,
    ) -> Result<Vec<Document>, Refusal> {
        self.get(name)?;
        self.0.ledger.document_versions(name, before, usize::from(max)).map_err(read_error)
    }

    /// Returns the firm that sold the rides of a city at a time. If the city named none then, it is
    /// today's.
    pub fn seller_at(&self, city: CityId, at: WallMs) -> Result<Option<Seller>, Refusal> {
        let earlier = self.replaced_version_at(&format!("city.{}", city.0), at)?;
        let then = earlier.and_then(|it| serde_json::from_slice::<City>(&it.body).ok()?.seller);
        Ok(then.or_else(|| self.current().cities().seller(city).cloned()))
    }

    /// Finds the version of a document that was in force at a time, by bisection. `None` if that is
    /// the current one, or if there was none yet.
    fn replaced_version_at(&self, name: &str, at: WallMs) -> Result<Option<Document>, Refusal> {
        let current = self.0.in_use.borrow().documents.get(name).map(|it| (it.version, it.at));
        let Some((mut later, _)) = current.filter(|(_, since)| *since > at) else {
            return Ok(None);
        };
        let (mut earlier, mut found) = (0, None);
        while earlier + 1 < later {
            let middle = u64::midpoint(earlier, later);
            let versions = self.0.ledger.document_versions(name, Some(middle + 1), 1);
            match versions.map_err(read_error)?.pop() {
                Some(version) if version.at > at => later = middle,
                version => (earlier, found) = (middle, version),
            }
        }
        Ok(found)
    }

    /// Checks a change without storing it. Returns the version that it would make.
    pub fn check(&self, name: &str, edit: Edit, at: WallMs) -> Result<Document, Refusal> {
        let NewDocument { expected, by, why, body, .. } = self.validate_edit(name, edit)?;
        let version = self.find(name)?.map_or(0, |document| document.version);
        // The caller may have read a newer version than this node has.
        match expected {
            Some(expected) if expected < version => Err(version_conflict(name, version)),
            _ => Ok(Document { version: version + 1, at, stamp: at, by, why, body }),
        }
    }

    fn validate_edit(&self, name: &str, edit: Edit) -> Result<NewDocument, Refusal> {
        let Edit { version, by, why, body } = edit;
        let (kind, id) = kinds::find(name).ok_or_else(|| not_found(name))?;
        if kind.has_versions && version.is_none() {
            let detail =
                "version: is missing; send the version that you have read, or 0 for the first";
            return Err(Refusal::new(Code::BadRequest, detail));
        }
        if why.chars().count() > REASON_LEN_MAX {
            let detail = format!("why: may have at most {REASON_LEN_MAX} characters");
            return Err(Refusal::new(Code::BadRequest, detail));
        }
        // Each value of the document `flags` has rules of its own.
        let mut parts = body.as_object().into_iter().flat_map(Map::values);
        if (has_rule_with_dates(&body) || parts.any(has_rule_with_dates))
            && self.0.ledger.watch_cluster_info().borrow().cluster.level < Level::FOURTH
        {
            return Err(Refusal::new(Code::NotReady, "rules can have dates from feature level 4"));
        }
        let body = (kind.check)(&self.0.current, id, body)?;
        let new = NewDocument {
            name: name.to_owned(),
            expected: version.filter(|_| kind.has_versions),
            most: kind.count_max,
            by,
            why,
            body: body.to_string().into_bytes(),
            at: None,
        };
        new.check_size().map_err(|rejected| write_error(name, rejected))?;
        Ok(new)
    }

    /// Checks and stores a change. Returns once this node has it, or a second later.
    pub async fn set(&self, name: &str, edit: Edit) -> Result<Document, Refusal> {
        self.store(self.validate_edit(name, edit)?).await
    }

    /// Records that the archive database has lost records for good. From then on, audits leave the
    /// refunds alone that may be among them. Call it before the database is adopted with its loss.
    pub async fn record_archive_loss(&self, now: WallMs) -> Result<(), Refusal> {
        let (by, why) = (String::new(), String::new());
        // A body like that of an earlier loss would count as a retry, and keep the earlier time.
        let edit = Edit { version: None, by, why, body: now.0.into() };
        self.set(ARCHIVE_LOSS, edit).await.map(drop)
    }

    /// Stores a checked change, as [`Self::set`] does.
    async fn store(&self, new: NewDocument) -> Result<Document, Refusal> {
        let NewDocument { name, by, why, body, .. } = new.clone();
        match self.0.ledger.set_document(new).await {
            Ok(Ok(stored)) => {
                self.wait_for(&name, stored.version).await;
                Ok(Document {
                    version: stored.version,
                    at: stored.at,
                    stamp: stored.stamp,
                    by,
                    why,
                    body,
                })
            }
            Ok(Err(rejected)) => Err(write_error(&name, rejected)),
            Err(refused @ Refused::BelowFloor { .. }) => Err(actors::refusal(refused)),
            Err(Refused::Overloaded) => Err(Code::Overloaded.into()),
            Err(refused) => Err(Refusal::new(Code::Retry, refused.to_string())),
        }
    }

    /// Returns the version and the body of the policy. The version is 0 if it was never set.
    fn policy_body(&self) -> Result<(u64, PolicyBody), Refusal> {
        let document = self.get(POLICY)?;
        Ok((document.version, serde_json::from_slice(&document.body).map_err(unreadable)?))
    }

    /// Returns the policy without its rules.
    pub fn policy(&self) -> Result<(u64, Policy), Refusal> {
        self.policy_body().map(|(version, body)| (version, body.base))
    }

    /// Returns the policy if it is newer than `version` and already has these values. Then the
    /// change is a repeat, whose first response was lost, or another operator has made the same
    /// one.
    fn already_applied(
        &self,
        version: u64,
        set: &Map<String, Value>,
    ) -> Result<Option<api::Policy>, Refusal> {
        let (now, body) = self.policy_body()?;
        let is_there = now > version && body.has(set);
        Ok(is_there
            .then(|| api::Policy { version: now, policy: policy_document::values(&body.base) }))
    }

    /// Changes some values of the policy, if it still has the version of the change. Rules stay,
    /// and so do values that this build does not know. A change to values that a newer version
    /// already has succeeds, and stores nothing.
    pub async fn change_policy(
        &self,
        change: PolicyChange,
        by: String,
    ) -> Result<api::Policy, Refusal> {
        let PolicyChange { version, set } = change;
        let (mut now, mut body) = self.policy_body()?;
        if now.checked_add(1) == Some(version) {
            // The caller may have read a version that is still on its way to this node.
            self.wait_for(POLICY, version).await;
            (now, body) = self.policy_body()?;
        }
        if let Some(policy) = self.already_applied(version, &set)? {
            return Ok(policy);
        }
        if now != version {
            return Err(version_conflict(POLICY, now));
        }
        let names: Vec<&str> = set.keys().map(String::as_str).collect();
        let why = format!("set {}", names.join(", ")).chars().take(REASON_LEN_MAX).collect();
        let body = body.with(set.clone())?;
        let policy = policy_document::values(&body.base);
        // Refused if it were not an object.
        let body = serde_json::to_value(body).unwrap_or_default();
        let mut new = self.validate_edit(POLICY, Edit { version: Some(version), by, why, body })?;
        // If the policy has changed since, the ledger refuses the change.
        let stored = self.get(POLICY)?.body;
        new.body = policy_document::keep_unknown(&stored, &new.body).map_err(unreadable)?;
        match self.store(new).await {
            Ok(document) => Ok(api::Policy { version: document.version, policy }),
            Err(refusal) if refusal.code == Code::PolicyChanged => {
                // The newer version is still on its way to this node.
                self.wait_for(POLICY, version.saturating_add(1)).await;
                self.already_applied(version, &set)?.ok_or(refusal)
            }
            Err(refusal) => Err(refusal),
        }
    }
}

/// Refuses a document that the cluster stores for itself. Operators neither see nor set it, so that
/// the history of documents has only what people have changed.
pub fn reject_internal(name: &str) -> Result<(), Refusal> {
    if [drill::NAME, ARCHIVE_LOSS].contains(&name) { Err(not_found(name)) } else { Ok(()) }
}

fn has_rule_with_dates(body: &Value) -> bool {
    body["rules"].as_array().into_iter().flatten().any(|rule| !rule["where"]["dates"].is_null())
}

pub fn not_found(name: &str) -> Refusal {
    Refusal::new(Code::DocumentNotFound, format!("there is no document {name}"))
}

fn version_conflict(name: &str, version: u64) -> Refusal {
    let detail = format!("{name} has version {version}; nothing was changed; read it again");
    Refusal::new(Code::PolicyChanged, detail)
}

fn unreadable(error: serde_json::Error) -> Refusal {
    let detail = format!("this node cannot read the policy, upgrade it: {error}");
    Refusal::new(Code::NotReady, detail)
}

fn read_error(refused: Refused) -> Refusal {
    Refusal::new(Code::NotReady, format!("this node cannot read its documents: {refused}"))
}

fn write_error(name: &str, rejected: ChangeRejected) -> Refusal {
    let code = match rejected {
        ChangeRejected::Stale { version } => return version_conflict(name, version),
        ChangeRejected::DocumentTooLarge
        | ChangeRejected::DocumentsTooLarge
        | ChangeRejected::TooManyDocuments { .. } => Code::TooLarge,
        ChangeRejected::NotBootstrapped
        | ChangeRejected::TooManyNodes
        | ChangeRejected::Unknown
        | ChangeRejected::TooFew
        | ChangeRejected::TooOld { .. }
        | ChangeRejected::NotEverybody
        | ChangeRejected::TooManySplits => Code::NotReady,
    };
    Refusal::new(code, format!("{rejected}; nothing was changed"))
}
