//! The backups of one cluster, in a folder or under a prefix in S3.
//!
//! | path | content |
//! |---|---|
//! | `manifests/<time>.json` | a [`Manifest`]. It is written last, so a backup exists once its manifest does |
//! | `states/`, `incidents/` | the objects that belong to one backup |
//! | `segments/` | history, which many backups share |
//! | `lock` | exists while a backup is created |
//!
//! An object is what a node has handed out, followed by the SHA-256 of its name and those bytes. So
//! it can be checked without the storage key.

use super::BackupError;
use futures_util::TryStreamExt as _;
use ledger::{KeyId, StorageKeys};
use object_store::ClientConfigKey;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode};
use proto::WallMs;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// The version of manifests and objects. Lower numbers are from builds before release 0.1.0.
pub(super) const FORMAT: u32 = 6;
const MANIFESTS: &str = "manifests";
const OBJECTS: [&str; 3] = ["states", "segments", "incidents"];
/// Ends the name of an object that is not encrypted. Other names end with the id of their key.
const PLAINTEXT_SUFFIX: &str = "clear";
const LOCK: &str = "lock";
const LOCK_RENEW_INTERVAL: Duration = Duration::from_secs(30);
/// A lock that was not renewed for this long belongs to a run that has died, in milliseconds.
const LOCK_TTL_MS: u64 = 5 * 60 * 1_000;
const CHECKSUM_LEN: usize = 32;

/// Describes a complete backup.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Manifest {
    pub(super) format: u32,
    /// The release of the command that wrote it.
    pub(super) version: String,
    /// This and the next three fields are those of [`api::BackupBegun`].
    pub(super) cluster: String,
    pub(super) cluster_id: String,
    pub(super) at_ms: u64,
    pub(super) storage_key: Option<u32>,
    /// The size of all objects.
    pub(super) bytes: u64,
    /// Their names, sorted.
    pub(super) objects: Vec<String>,
}

impl Manifest {
    /// Checks that the keys can decrypt the backup with this name. With keys, objects in clear need
    /// `allows_clear`: an attacker who can write to the repository needs no key to forge them.
    pub(super) fn check_key(
        &self,
        name: &str,
        keys: &StorageKeys,
        allows_clear: bool,
    ) -> Result<(), BackupError> {
        let has_clear = self.objects.iter().any(|object| object.ends_with(PLAINTEXT_SUFFIX));
        if has_clear && keys.first().is_some() && !allows_clear {
            return Err(BackupError::Usage(format!(
                "{name} is not encrypted, so it could be forged. If the cluster had no storage keys at \
                 that time, add --allow-clear"
            )));
        }
        match self.storage_key.map(KeyId).filter(|id| !keys.has(*id)) {
            Some(id) => Err(BackupError::Usage(format!(
                "{name} is encrypted with the storage key {id}, which is missing; give --storage-keys a file \
                 that has it"
            ))),
            None => Ok(()),
        }
    }
}

/// A file in a repository.
#[derive(Debug, Clone, Copy)]
pub(super) struct StoredFile {
    pub(super) bytes: u64,
    pub(super) at: WallMs,
}

#[derive(Debug)]
pub(super) struct Repository {
    url: String,
    store: Box<dyn ObjectStore>,
    /// `None` for a bucket.
    folder: Option<PathBuf>,
}

fn checksum(name: &str, content: &[u8]) -> [u8; CHECKSUM_LEN] {
    Sha256::new().chain_update(name).chain_update([0]).chain_update(content).finalize().into()
}

fn manifest_path(name: &str) -> String {
    format!("{MANIFESTS}/{name}.json")
}

/// Returns the name of the backup of a time, such as `2031-05-17T02-00-00.123Z`. Names sort by
/// time.
pub(super) fn name_of(at: WallMs) -> String {
    api::rfc3339(at).replace(':', "-")
}

/// Reads the variables that begin with `AWS_`, without the line break that a Secret made with
/// `echo` has at its end. Refuses one that no HTTP header could carry, because the library panics
/// then.
fn s3_settings(
    variables: impl Iterator<Item = (OsString, OsString)>,
) -> Result<AmazonS3Builder, String> {
    let mut builder = AmazonS3Builder::new();
    for (name, value) in variables {
        let Some(name) = name.to_str().filter(|name| name.starts_with("AWS_")) else { continue };
        let Ok(key) = name.to_ascii_lowercase().parse::<AmazonS3ConfigKey>() else { continue };
        // A certificate has several lines.
        let is_usable =
            |text: &&str| name.ends_with("_CERTIFICATE") || !text.contains(char::is_control);
        let value = value.to_str().map(str::trim).filter(is_usable);
        builder =
            builder.with_config(key, value.ok_or(format!("{name} must be one line of text"))?);
    }
    Ok(builder)
}

/// Refuses the settings from which the library would build an invalid URL, because it panics then.
/// No error has a value, because an endpoint may contain a password.
fn check_s3(builder: &AmazonS3Builder, bucket: &str) -> Result<(), &'static str> {
    let is_name =
        |text: &str| text.bytes().all(|it| it.is_ascii_alphanumeric() || b"-._".contains(&it));
    if bucket.is_empty() || !is_name(bucket) {
        return Err("the name of a bucket has letters, digits, dots and dashes");
    }
    if !builder.get_config_value(&AmazonS3ConfigKey::Region).as_deref().is_none_or(is_name) {
        return Err("AWS_REGION must be a name such as us-east-1");
    }
    let keys = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint];
    let Some(endpoint) = keys.iter().find_map(|key| builder.get_config_value(key)) else {
        return Ok(());
    };
    let allow_http =
        builder.get_config_value(&AmazonS3ConfigKey::Client(ClientConfigKey::AllowHttp));
    let is_on =
        |text: String| ["1", "true", "on", "yes", "y"].contains(&text.to_lowercase().as_str());
    let uri =
        endpoint.parse::<axum::http::Uri>().ok().filter(|_| reqwest::Url::parse(&endpoint).is_ok());
    match uri.as_ref().and_then(|uri| uri.scheme_str()) {
        Some("https") => Ok(()),
        Some("http") if allow_http.is_some_and(is_on) => Ok(()),
        Some("http") => {
            Err("AWS_ENDPOINT has no encryption; use https://, or set AWS_ALLOW_HTTP=true")
        }
        _ => Err("AWS_ENDPOINT must be a URL, such as https://s3.example.com:9000"),
    }
}

impl Repository {
    pub(super) fn open(url: &str) -> Result<Self, BackupError> {
        let usage = |why: &dyn std::fmt::Display| BackupError::Usage(format!("{url}: {why}"));
        let (store, folder): (Box<dyn ObjectStore>, _) = match url.split_once("://") {
            Some(("s3", rest)) => {
                let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
                let builder = s3_settings(std::env::vars_os())
                    .map_err(|why| usage(&why))?
                    .with_bucket_name(bucket);
                check_s3(&builder, bucket).map_err(|why| usage(&why))?;
                let bucket = builder.build();
                (Box::new(PrefixStore::new(bucket.map_err(|error| usage(&error))?, prefix)), None)
            }
            Some(_) => return Err(usage(&"give a folder, or s3://BUCKET/PREFIX")),
            None => {
                let folder = LocalFileSystem::new_with_prefix(url);
                let folder = folder.map_err(|_| usage(&"there is no such folder"))?;
                (Box::new(folder.with_automatic_cleanup(true)), Some(url.into()))
            }
        };
        Ok(Self { url: url.to_owned(), store, folder })
    }

    /// Opens a repository, and creates its folder if that is missing.
    pub(super) fn create(url: &str) -> Result<Self, BackupError> {
        if !url.contains("://") {
            let failed =
                |error| BackupError::Failed(format!("cannot create the folder {url}: {error}"));
            std::fs::create_dir_all(url).map_err(failed)?;
        }
        Self::open(url)
    }

    async fn list_files(&self, folder: &str) -> Result<BTreeMap<String, StoredFile>, BackupError> {
        let files = self.store.list(Some(&folder.into())).map_ok(|file| {
            let at = WallMs(file.last_modified.timestamp_millis().try_into().unwrap_or(0));
            (file.location.into(), StoredFile { bytes: file.size, at })
        });
        Ok(files.try_collect().await?)
    }

    /// Returns the names of the backups, oldest first.
    pub(super) async fn list_backups(&self) -> Result<Vec<String>, BackupError> {
        let name = |path: String| Some(path.split_once('/')?.1.strip_suffix(".json")?.to_owned());
        Ok(self.list_files(MANIFESTS).await?.into_keys().filter_map(name).collect())
    }

    /// Returns all objects, whether or not a backup needs them.
    pub(super) async fn objects(&self) -> Result<BTreeMap<String, StoredFile>, BackupError> {
        let mut all = BTreeMap::new();
        for folder in OBJECTS {
            all.append(&mut self.list_files(folder).await?);
        }
        Ok(all)
    }

    async fn read(&self, path: &str) -> Result<Vec<u8>, BackupError> {
        match self.store.get(&path.into()).await {
            Ok(file) => Ok(file.bytes().await?.into()),
            Err(object_store::Error::NotFound { .. }) => Err(self.damaged(path, "is missing")),
            Err(error) => Err(error.into()),
        }
    }

    fn damaged(&self, path: &str, how: &str) -> BackupError {
        let url = self.url.trim_end_matches('/');
        BackupError::Failed(format!(
            "{url}/{path} {how}. If the cluster still runs, see that this file is deleted, and create a new \
             backup. Otherwise choose an older one with --backup"
        ))
    }

    pub(super) async fn read_manifest(&self, name: &str) -> Result<Manifest, BackupError> {
        #[derive(Deserialize)]
        struct ManifestHeader {
            format: u32,
            version: String,
        }
        let path = manifest_path(name);
        let text = self.read(&path).await?;
        let damaged = |_| self.damaged(&path, "is damaged");
        let ManifestHeader { format, version } = serde_json::from_slice(&text).map_err(damaged)?;
        if format < FORMAT {
            return Err(BackupError::Usage(format!(
                "{name} is from a build before release 0.1.0, whose records this build cannot read. \
                 Use the build that wrote it, and keep new backups in another folder"
            )));
        }
        if format > FORMAT {
            return Err(BackupError::Usage(format!(
                "{name} needs release {version} or a later one"
            )));
        }
        serde_json::from_slice(&text).map_err(damaged)
    }

    /// Returns the backup with a name, or else the newest.
    pub(super) async fn choose(
        &self,
        name: Option<&str>,
    ) -> Result<(String, Manifest), BackupError> {
        let all = self.list_backups().await?;
        let found = all.into_iter().rfind(|known| name.is_none_or(|name| name == known));
        let name = found.ok_or_else(|| {
            let wanted = name.map_or_else(
                || format!("; give the folder or prefix that contains `{MANIFESTS}`"),
                |name| format!(" {name}; see `hansom backup list`"),
            );
            BackupError::Usage(format!("{} has no backup{wanted}", self.url))
        })?;
        let manifest = self.read_manifest(&name).await?;
        Ok((name, manifest))
    }

    /// Makes a backup exist. Its objects become durable first.
    pub(super) async fn put_manifest(
        &self,
        name: &str,
        manifest: &Manifest,
    ) -> Result<(), BackupError> {
        let text = serde_json::to_vec_pretty(manifest).expect("a manifest has no maps");
        self.sync()?;
        self.store.put(&manifest_path(name).into(), text.into()).await?;
        self.sync()
    }

    /// Makes the files of a folder durable. A bucket does that by itself.
    fn sync(&self) -> Result<(), BackupError> {
        let Some(folder) = &self.folder else { return Ok(()) };
        #[cfg(target_os = "linux")]
        let sync = |folder| Ok(rustix::fs::syncfs(folder)?);
        #[cfg(not(target_os = "linux"))]
        let sync = |_| Ok(rustix::fs::sync());
        let synced = std::fs::File::open(folder).and_then(sync);
        synced.map_err(|error| BackupError::Failed(format!("cannot sync {}: {error}", self.url)))
    }

    pub(super) async fn delete_manifest(&self, name: &str) -> Result<(), BackupError> {
        self.delete(&manifest_path(name)).await
    }

    pub(super) async fn delete(&self, path: &str) -> Result<(), BackupError> {
        Ok(self.store.delete(&path.into()).await?)
    }

    /// Stores an object. Its name comes from a node, which must not reach other files with it.
    pub(super) async fn put(&self, name: &str, mut content: Vec<u8>) -> Result<(), BackupError> {
        let is_object = name.split_once('/').is_some_and(|(folder, _)| OBJECTS.contains(&folder));
        if !is_object || Path::from(name).as_ref() != name {
            return Err(BackupError::Failed(format!("the node has named an object {name:?}")));
        }
        content.extend(checksum(name, &content));
        Ok(self.store.put(&name.into(), content.into()).await.map(drop)?)
    }

    /// Reads an object, and checks that it is unchanged.
    pub(super) async fn get(&self, name: &str) -> Result<Vec<u8>, BackupError> {
        let mut content = self.read(name).await?;
        let stored = content.split_off(content.len().saturating_sub(CHECKSUM_LEN));
        if stored == checksum(name, &content) {
            Ok(content)
        } else {
            Err(self.damaged(name, "is damaged"))
        }
    }

    /// Reads an object, and decrypts it. An attacker who can write to the repository can also
    /// compute a checksum, so an object must have the key that its name says.
    pub(super) async fn open_object(
        &self,
        name: &str,
        keys: &StorageKeys,
    ) -> Result<Vec<u8>, BackupError> {
        let sealed = self.get(name).await?;
        let key = StorageKeys::key_id_of(&sealed)
            .map_or_else(|| PLAINTEXT_SUFFIX.to_owned(), |id| id.to_string());
        let opened = keys.open(name.as_bytes(), &sealed).ok().filter(|_| name.ends_with(&key));
        opened.ok_or_else(|| self.damaged(name, "was changed"))
    }

    /// Does some work while no other run does. Without the lock, one could delete an object that
    /// the other has just decided not to send again.
    pub(super) async fn with_lock<T>(
        &self,
        now: WallMs,
        work: impl Future<Output = Result<T, BackupError>>,
    ) -> Result<T, BackupError> {
        let lock = Path::from(LOCK);
        if let Ok(held) = self.store.head(&lock).await
            && now.0.saturating_sub(LOCK_TTL_MS)
                > held.last_modified.timestamp_millis().unsigned_abs()
        {
            self.store.delete(&lock).await?;
        }
        let text = "`hansom backup create` is running\n";
        match self.store.put_opts(&lock, text.into(), PutMode::Create.into()).await {
            Err(object_store::Error::AlreadyExists { .. }) => {
                return Err(BackupError::Failed(format!(
                    "another run is writing to {}; if it has died, its lock ends within five minutes",
                    self.url
                )));
            }
            taken => taken?,
        };
        let renewal = async {
            loop {
                tokio::time::sleep(LOCK_RENEW_INTERVAL).await;
                if let Err(error) = self.store.put(&lock, text.into()).await {
                    return error;
                }
            }
        };
        let done = tokio::select! {
            done = work => done,
            failed = renewal => Err(failed.into()),
            () = node::startup::shutdown_signal() => Err(BackupError::Failed("interrupted".to_owned())),
        };
        let _ends_by_itself = self.store.delete(&lock).await;
        done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_break_after_a_key_is_dropped_and_one_within_it_is_refused_by_name() {
        let read = |value: &str| {
            let builder = s3_settings([("AWS_ACCESS_KEY_ID".into(), value.into())].into_iter())?;
            Ok::<_, String>(builder.get_config_value(&AmazonS3ConfigKey::AccessKeyId))
        };
        assert_eq!(read("AKIA1\n"), Ok(Some("AKIA1".to_owned())));
        assert_eq!(
            read("AKIA1\nAKIA2"),
            Err("AWS_ACCESS_KEY_ID must be one line of text".to_owned())
        );
    }

    #[test]
    fn a_wrong_setting_of_s3_is_named() {
        let at = |endpoint: &str| AmazonS3Builder::new().with_endpoint(endpoint);
        for (builder, bucket, says) in [
            (at("localhost:9000").with_allow_http(true), "b", "AWS_ENDPOINT must"),
            (at("https://a.b "), "b", "AWS_ENDPOINT must"),
            (at(""), "b", "AWS_ENDPOINT must"),
            (at("http://localhost:9000"), "b", "AWS_ALLOW_HTTP=true"),
            (at("https://a.b").with_region("us east"), "b", "AWS_REGION"),
            (at("https://a.b"), "my bucket", "name of a bucket"),
        ] {
            assert!(check_s3(&builder, bucket).unwrap_err().contains(says), "{says}");
        }
        for builder in [AmazonS3Builder::new(), at("http://localhost:9000").with_allow_http(true)] {
            assert_eq!(check_s3(&builder, "rides.backup-1"), Ok(()));
        }
    }
}
