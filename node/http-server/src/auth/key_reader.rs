//! Reads the keys of an issuer from their URL, and keeps the last ones on disk. A node that starts
//! while the URL fails uses those.

use super::Verifier;
use super::key_schedule::KeySchedule;
use super::key_set::{self, Key, KeyOrigin, KeySetError};
use connectors::http_client;
use parking_lot::Mutex;
use proto::{MonoMs, WallMs};
use reqwest::{StatusCode, Url};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

/// The file in the data directory.
const FILE: &str = "issuer-keys.json";
const TEMP_FILE: &str = "issuer-keys.draft";
/// The longest response, in bytes. Large issuers publish some 20 KiB.
const RESPONSE_BYTES_MAX: usize = 256 << 10;
/// How long a read may take.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a client with an unknown key waits for a read. An edge gateway has 2 s for its HELLO.
const UNKNOWN_KEY_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The URL, as the verifier and the reader share it.
pub(super) struct KeyUrl {
    url: Url,
    schedule: Mutex<KeySchedule>,
    /// The schedule has changed.
    schedule_changed: Notify,
    /// A read has ended.
    read_finished: watch::Sender<()>,
    /// When the keys were read, in milliseconds since 1970.
    read_at_ms: AtomicU64,
}

impl KeyUrl {
    pub(super) fn new(url: Url, now: MonoMs) -> Self {
        Self {
            url,
            schedule: Mutex::new(KeySchedule::new(now)),
            schedule_changed: Notify::new(),
            read_finished: watch::Sender::new(()),
            read_at_ms: AtomicU64::new(0),
        }
    }

    /// Returns when the keys were last read, also by an earlier process.
    pub(super) fn read_at(&self) -> WallMs {
        WallMs(self.read_at_ms.load(Ordering::Relaxed))
    }

    pub(super) fn read_now(&self, now: MonoMs) {
        self.schedule.lock().read_now(now);
        self.schedule_changed.notify_one();
    }

    /// Waits for a read that may bring an unknown key. Returns false if none has ended.
    pub(super) async fn read_for_unknown_key(&self, now: MonoMs) -> bool {
        let mut ended = {
            let mut schedule = self.schedule.lock();
            if !schedule.read_for_unknown_key(now) {
                return false;
            }
            self.read_finished.subscribe()
        };
        self.schedule_changed.notify_one();
        timeout(UNKNOWN_KEY_TIMEOUT, ended.changed()).await.is_ok()
    }
}

/// The file. It is a JWK set as well.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct StoredKeys {
    url: String,
    read_at_ms: u64,
    keys: Vec<Value>,
}

/// Reads the keys of one URL as long as the node runs.
#[derive(Clone)]
pub struct KeyReader {
    from: Arc<KeyUrl>,
    verifier: Arc<Verifier>,
    directory: PathBuf,
    /// The keys in use, as they were read.
    keys: Vec<Value>,
}

impl KeyReader {
    /// Takes the keys in the data directory, or reads the URL if there are none. Returns `None` if
    /// the verifier has no URL.
    pub async fn open(
        verifier: &Arc<Verifier>,
        directory: &Path,
    ) -> Result<Option<Self>, KeySetError> {
        let Some(from) = verifier.url.clone() else { return Ok(None) };
        let verifier = Arc::clone(verifier);
        let mut reader = Self { from, verifier, directory: directory.to_owned(), keys: Vec::new() };
        if let Some(stored) = restore(directory, &reader.from.url)
            && let Ok(usable) = reader.usable_if_changed(&stored.keys)
        {
            reader.install(stored, usable);
            return Ok(Some(reader));
        }
        reader.read().await?;
        Ok(Some(reader))
    }

    /// Reads the keys when the schedule says so. After an error, the old ones stay in use.
    pub async fn run(mut self) {
        loop {
            let now = self.verifier.clock.mono();
            let wait_ms = self.from.schedule.lock().wait_ms(now);
            if wait_ms > 0 {
                let changed = self.from.schedule_changed.notified();
                let _or_due = timeout(Duration::from_millis(wait_ms), changed).await;
                continue;
            }
            if let Err(error) = self.read().await {
                let age_s = self.verifier.clock.wall().since(self.from.read_at()) / 1_000;
                tracing::warn!(%error, age_s, "failed to fetch token keys; keeping the previous keys");
            }
        }
    }

    async fn read(&mut self) -> Result<(), KeySetError> {
        let result = self.refresh().await;
        let now = self.verifier.clock.mono();
        let mut schedule = self.from.schedule.lock();
        schedule.on_read_finished(now, result.is_ok());
        self.from.read_finished.send_replace(());
        drop(schedule);
        result
    }

    /// Reads the URL. The keys are stored before they are used, so that a restarted node accepts
    /// all tokens that it accepted before.
    async fn refresh(&mut self) -> Result<(), KeySetError> {
        let keys = fetch(&self.from.url).await?;
        let usable = self.usable_if_changed(&keys)?;
        let read_at_ms = self.verifier.clock.wall().0;
        let stored = StoredKeys { url: self.from.url.to_string(), read_at_ms, keys };
        let copy = stored.clone();
        let directory = self.directory.clone();
        let written = tokio::task::spawn_blocking(move || write(&copy, &directory)).await;
        if let Ok(Err(error)) = written {
            tracing::warn!(%error, "failed to cache token keys on disk; keeping them in memory");
        }
        self.install(stored, usable);
        Ok(())
    }

    /// Returns the usable ones of these keys; `None` if they are those in use.
    fn usable_if_changed(&self, keys: &[Value]) -> Result<Option<Vec<Key>>, KeySetError> {
        let is_new = keys != self.keys;
        is_new
            .then(|| key_set::usable_keys(keys, KeyOrigin::Url, self.from.url.as_str()))
            .transpose()
    }

    /// Uses these keys from now on.
    fn install(&mut self, stored: StoredKeys, usable: Option<Vec<Key>>) {
        if let Some(usable) = usable {
            tracing::info!(url = %self.from.url, keys = usable.len(), "loaded token keys");
            self.verifier.replace(KeyOrigin::Url, usable);
            self.keys = stored.keys;
        }
        self.from.read_at_ms.store(stored.read_at_ms, Ordering::Relaxed);
    }
}

async fn fetch(url: &Url) -> Result<Vec<Value>, KeySetError> {
    let bad = |why| KeySetError::Url { url: url.to_string(), why };
    let failed = |error: reqwest::Error| fetch_error(url, &error);
    // Reads are rare, and a new client has the machine's current root certificates.
    let client = http_client::builder(url, READ_TIMEOUT).build().map_err(failed)?;
    let response = client.get(url.clone()).send().await.map_err(failed)?;
    if response.status() != StatusCode::OK {
        return Err(bad(format!("the status is {}, not 200", response.status().as_u16())));
    }
    let reply = http_client::body(response, RESPONSE_BYTES_MAX).await.map_err(failed)?;
    let too_long = || bad(format!("the response is longer than {RESPONSE_BYTES_MAX} bytes"));
    let reply = reply.ok_or_else(too_long)?;
    key_set::parse(&reply, url.as_str())
}

fn fetch_error(url: &Url, error: &reqwest::Error) -> KeySetError {
    KeySetError::Url { url: url.to_string(), why: http_client::cause(error) }
}

/// Reads the stored keys of this URL. Returns `None` if there are none.
fn restore(directory: &Path, url: &Url) -> Option<StoredKeys> {
    let bytes = match std::fs::read(directory.join(FILE)) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
        Err(error) => {
            tracing::warn!(%error, "failed to read cached token keys; ignoring the cache");
            return None;
        }
    };
    match serde_json::from_slice::<StoredKeys>(&bytes) {
        Ok(stored) => Some(stored).filter(|stored| stored.url == url.as_str()),
        Err(error) => {
            tracing::warn!(%error, "cached token keys are corrupt; ignoring the cache");
            None
        }
    }
}

/// Replaces the file at once, so that a crash leaves the old or the new one.
fn write(stored: &StoredKeys, directory: &Path) -> io::Result<()> {
    let draft = directory.join(TEMP_FILE);
    let mut file = File::create(&draft)?;
    file.write_all(&serde_json::to_vec(stored)?)?;
    file.sync_all()?;
    std::fs::rename(draft, directory.join(FILE))
}

#[cfg(test)]
mod tests;
