//! What can change while a node runs: keys, the certificate, and the tables of services.
//!
//! A reload takes all changes or none. Each part has a method `prepare`, which reads and checks, and
//! returns the step that cannot fail. These steps run only after all parts have returned theirs.

use super::StartError;
use crate::auth::{BadKeys, Verifier};
use crate::backup::SealKeys;
use crate::config::{Args, Config, ConfigError, Settings};
use crate::events::Sinks;
use crate::net::tls::Tls;
use crate::random::SeededRandom;
use crate::sos::{self, Sos};
use crate::storage_keys;
use crate::telemetry::metrics::{Metrics, gauge};
use connectors::events::Target;
use connectors::notifications::Channels;
use connectors::payments::Providers;
use ledger::StorageKeys;
use proto::units::Clock;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::signal::unix::Signal;

/// How often the certificate is read. Kubernetes replaces its files, and sends no signal.
const CERTIFICATE_EVERY: Duration = Duration::from_secs(10);

/// The SIGHUPs of a process that runs one node, and its command line.
pub(super) struct Hangups {
    pub(super) signal: Signal,
    pub(super) args: Args,
}

/// Takes checked values into use.
type Change<'a> = Box<dyn FnOnce() + 'a>;

/// The parts of a node whose files are read again.
#[derive(Clone)]
pub(super) struct Reloadable {
    /// The configuration of the start. It has the paths of the keys.
    config: Arc<Config>,
    metrics: Arc<Metrics>,
    pub(super) verifier: Option<Arc<Verifier>>,
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) vault: Arc<SealKeys>,
    pub(super) storage_keys: StorageKeys,
    pub(super) providers: Arc<Providers>,
    pub(super) channels: Arc<Channels>,
    pub(super) sinks: Arc<Sinks>,
}

fn bad_storage_keys(error: BadKeys) -> StartError {
    StartError::StorageKeys(error.to_string())
}

impl Reloadable {
    /// Reads all files, and writes nothing. Also returns the settings of the emergency service.
    pub(super) fn open(
        config: &Arc<Config>,
        clock: &Arc<dyn Clock>,
        rng: &Arc<SeededRandom>,
        metrics: &Arc<Metrics>,
        more_sinks: Vec<Target>,
    ) -> Result<(Self, sos::settings::Settings), StartError> {
        let open_keys = |sources| {
            Verifier::open(sources, &config.tokens, &config.cluster, Arc::clone(clock))
                .map(|verifier| verifier.with_tenancy(config.tenancy))
                .map(Arc::new)
        };
        let vault = SealKeys::open(
            config.seal_keys.as_deref(),
            &config.cluster,
            Arc::clone(rng),
            Arc::clone(clock),
            Arc::clone(metrics),
        );
        let parts = Self {
            config: Arc::clone(config),
            metrics: Arc::clone(metrics),
            verifier: config.auth_keys.as_ref().map(open_keys).transpose()?,
            tls: config.tls.as_ref().map(Tls::open).transpose()?,
            vault: Arc::new(vault.map_err(|error| StartError::SealKeys(error.to_string()))?),
            storage_keys: storage_keys::open(config.storage_keys.as_deref())
                .map_err(bad_storage_keys)?,
            providers: Arc::new(Providers::new(Arc::clone(clock))),
            channels: Arc::new(Channels::new(Arc::clone(clock))),
            sinks: Arc::new(Sinks::new(more_sinks, Arc::clone(clock))),
        };
        let (changes, emergencies) = parts.prepare_tables(&config.settings)?;
        changes.into_iter().for_each(|change| change());
        Ok((parts, emergencies))
    }

    /// Reads the keys and the certificate.
    fn prepare_keys(&self) -> Result<Vec<Change<'_>>, StartError> {
        let seal_keys = self.vault.prepare();
        let mut changes: Vec<Change<'_>> =
            vec![Box::new(seal_keys.map_err(|error| StartError::SealKeys(error.to_string()))?)];
        changes.push(Box::new(self.config.keys.prepare()?));
        if let Some(file) = &self.config.storage_keys {
            let change = storage_keys::prepare(file, &self.storage_keys);
            changes.push(Box::new(change.map_err(bad_storage_keys)?));
        }
        if let Some(verifier) = &self.verifier {
            changes.push(Box::new(verifier.prepare()?));
        }
        if let Some(tls) = &self.tls {
            changes.push(Box::new(tls.prepare()?));
        }
        Ok(changes)
    }

    /// Checks the tables of services.
    fn prepare_tables(
        &self,
        settings: &Settings,
    ) -> Result<(Vec<Change<'_>>, sos::settings::Settings), ConfigError> {
        let payments = self.providers.prepare(settings.table("payments")?);
        let channels = self.channels.prepare(settings.table("channels")?.unwrap_or_default());
        let sinks = self.sinks.prepare(settings.table("sinks")?.unwrap_or_default());
        let emergencies = settings.table("emergencies")?;
        let has_emergencies = emergencies.is_some();
        let emergencies = sos::settings::checked(emergencies.unwrap_or_default());
        let changes: Vec<Change<'_>> = vec![
            Box::new(payments.map_err(|error| settings.error("payments", error))?),
            // Before the sinks, because that of receipts follows the mail server.
            Box::new(channels.map_err(|error| settings.error("channels", error))?),
            Box::new(sinks.map_err(|error| settings.error("sinks", error))?),
            Box::new(move || self.config.has_emergencies.store(has_emergencies, Ordering::Relaxed)),
        ];
        Ok((changes, emergencies.map_err(|error| settings.error("emergencies", error))?))
    }

    /// Reads everything again. After an error, nothing has changed.
    fn reload(&self, args: &Args, sos: &Sos) -> Result<(), StartError> {
        let new = args.clone().into_config()?;
        let keys = self.prepare_keys()?;
        let (tables, emergencies) = self.prepare_tables(&new.settings)?;
        keys.into_iter().chain(tables).for_each(|change| change());
        sos.set_settings(emergencies);
        tracing::info!(
            payments = ?self.providers.names(),
            channels = ?self.channels.names(),
            sinks = ?self.sinks.names(),
            "reloaded the configuration"
        );
        let settings = self.config.settings.needs_restart(&new.settings);
        if !settings.is_empty() {
            tracing::warn!(?settings, "some changed settings apply only after a restart");
        }
        Ok(())
    }

    /// Reloads at each SIGHUP, and follows the certificate.
    pub(super) async fn follow(self, mut hangups: Option<Hangups>, sos: Arc<Sos>) {
        let mut reload_failed = false;
        let mut certificate_failed = false;
        loop {
            let expiry_s = self.tls.as_ref().map_or(0, |tls| tls.expires_at().0 / 1_000);
            self.metrics.certificate_expiry_seconds.set(gauge(expiry_s));
            self.metrics.reload_failed.set((reload_failed || certificate_failed).into());
            let hangup = async {
                let Hangups { signal, args } = hangups.as_mut()?;
                signal.recv().await.map(|()| &*args)
            };
            tokio::select! {
                Some(args) = hangup => {
                    let reloaded = self.reload(args, &sos).inspect_err(|error| {
                        tracing::error!(%error, "cannot reload, all previous settings and keys stay");
                    });
                    reload_failed = reloaded.is_err();
                    certificate_failed &= reload_failed;
                }
                () = tokio::time::sleep(CERTIFICATE_EVERY) => {
                    let Some(tls) = &self.tls else { continue };
                    let taken = tls.prepare().map(|change| change());
                    // Only a warning: the two files may just be being replaced.
                    if !certificate_failed && let Err(error) = &taken {
                        tracing::warn!(%error, "cannot read the certificate, the previous one stays");
                    }
                    certificate_failed = taken.is_err();
                }
            }
        }
    }
}
