//! Pulls a backup from a running cluster, and deletes old backups.

use super::repository::{FORMAT, Manifest, Repository, StoredFile, name_of};
use super::{BackupError, CONCURRENCY, RepositoryArgs, progress};
use crate::commands::{NodeOption, RetryingClient};
use api::UrlPath;
use api::{BackupBegun, BackupLink, BackupObject, BackupStored, Empty};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use forwarding::clock::SystemClock;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use indicatif::HumanBytes;
use proto::WallMs;
use proto::units::Clock as _;
use reqwest::Method;
use std::collections::{BTreeMap, BTreeSet};

const PATH: &str = "/v1/cluster/backups";
const HOUR_MS: u64 = 60 * 60 * 1_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// The number of dates that keep all their backups: today, and the two days before it.
const FULL_DAYS: usize = 3;

pub(super) async fn create(
    place: &RepositoryArgs,
    keep_days: u16,
    target: &NodeOption,
) -> Result<String, BackupError> {
    let repository = Repository::create(&place.url)?;
    let session = RetryingClient::new(target)?;
    let now = SystemClock::new().wall();
    repository.with_lock(now, Box::pin(back_up(&repository, &session, keep_days))).await
}

async fn back_up(
    repository: &Repository,
    session: &RetryingClient<'_>,
    keep_days: u16,
) -> Result<String, BackupError> {
    let last = match repository.list_backups().await?.last() {
        Some(name) => Some(repository.read_manifest(name).await?),
        None => None,
    };
    let known = repository.objects().await?;
    let BackupBegun { cluster, cluster_id, replaces, at_ms, storage_key, objects } =
        session.request(Method::POST, PATH, |it| it).await?;
    // A backup from the future would stay the newest, and make all others seem old.
    if at_ms.abs_diff(SystemClock::new().wall().0) > HOUR_MS {
        return Err(BackupError::Failed(format!(
            "the node's time is {}, more than an hour from this machine's; correct the clocks",
            name_of(WallMs(at_ms))
        )));
    }
    // A restore takes the erasures from the newest backup, which must therefore be of this cluster.
    if let Some(last) = &last
        && last.cluster_id != cluster_id
        && Some(&last.cluster_id) != replaces.as_ref()
    {
        return Err(BackupError::Usage(format!(
            "the newest backup there is of the cluster {}, and this one is {cluster_id}; use another folder \
             or prefix, or delete the manifests that a rehearsal has written there",
            last.cluster_id
        )));
    }
    let (objects, sent) = pull(repository, session, objects, &known).await?;
    let stored = repository.objects().await?;
    let size = |name: &String| {
        let lost = || BackupError::Failed(format!("{name} has vanished; no backup was made"));
        stored.get(name).map(|file| file.bytes).ok_or_else(lost)
    };
    let bytes = objects.iter().map(size).sum::<Result<u64, _>>()?;
    let version = env!("CARGO_PKG_VERSION").to_owned();
    let manifest = Manifest {
        format: FORMAT,
        version,
        cluster,
        cluster_id,
        at_ms,
        storage_key,
        bytes,
        objects,
    };
    let name = name_of(WallMs(at_ms));
    repository.put_manifest(&name, &manifest).await?;
    let count = manifest.objects.len();
    let mut report =
        format!("{name}: {count} objects with {}, of which {sent} are new.", HumanBytes(bytes));
    let after =
        |error: BackupError| BackupError::Failed(format!("{name} is complete, but then: {error}"));
    let path = UrlPath::from(PATH).join("last");
    let recorded =
        session.request::<Empty>(Method::PUT, &path, |it| it.json(&BackupStored { at_ms }));
    recorded.await.map_err(|error| after(error.into()))?;
    // This reads all manifests, which is too much for every hour.
    if last.is_some_and(|last| last.at_ms / DAY_MS != at_ms / DAY_MS) {
        let deleted = prune(repository, stored, WallMs(at_ms), keep_days).await.map_err(after)?;
        report = format!("{report} {deleted} old backups were deleted.");
    }
    if storage_key.is_none() {
        report.push_str("\nIt is not encrypted, because the nodes have no storage keys.");
    }
    Ok(report)
}

/// Stores the objects that are not `known`, and those that they name. Returns the sorted names of
/// all, and how many were sent.
async fn pull(
    repository: &Repository,
    session: &RetryingClient<'_>,
    roots: Vec<BackupLink>,
    known: &BTreeMap<String, StoredFile>,
) -> Result<(Vec<String>, u64), BackupError> {
    let path = UrlPath::from(PATH).join("object");
    let store = async |BackupLink { name, handle }| {
        let read = session.request(Method::GET, &path, |it| it.query(&[("handle", &handle)]));
        let BackupObject { content, objects } = read.await?;
        let unreadable =
            |_| BackupError::Failed(format!("the node has sent {name} in another format"));
        repository.put(&name, STANDARD.decode(content).map_err(unreadable)?).await?;
        Ok::<_, BackupError>(objects)
    };
    let bar = progress(0);
    let mut names = BTreeSet::new();
    // A node drops its images when they are not read for ten minutes. So the partitions take turns:
    // objects wait by their rank within their partition.
    let mut waiting = BTreeMap::new();
    let mut running = FuturesUnordered::new();
    let mut found = roots;
    loop {
        for (rank, link) in found.into_iter().enumerate() {
            if names.insert(link.name.clone()) && !known.contains_key(&link.name) {
                waiting.insert((rank, names.len()), link);
                bar.inc_length(1);
            }
        }
        while running.len() < CONCURRENCY
            && let Some((_, link)) = waiting.pop_first()
        {
            running.push(store(link));
        }
        let Some(more) = running.next().await else {
            return Ok((names.into_iter().collect(), bar.position()));
        };
        found = more?;
        bar.inc(1);
    }
}

/// Returns the backups to delete, of `all` in the order of their times: those before `oldest`, and
/// all but the last of each day before the newest [`FULL_DAYS`]. Each backup stores all people
/// again, so a month of hourly ones would be too large. The newest backup always stays.
///
/// All clocks may have jumped ahead. So one run expires two days at most, and the days that stay
/// complete are counted among those that have backups.
fn obsolete<'a>(all: &'a [String], oldest: &str) -> BTreeSet<&'a String> {
    let days = all.chunk_by(|one, next| one.split('T').next() == next.split('T').next());
    let days: Vec<&[String]> = days.collect();
    let expired = days.iter().take(2).copied().flatten();
    let expired = expired.filter(|name| name.as_str() < oldest && Some(*name) != all.last());
    let thinned = days.iter().rev().skip(FULL_DAYS).flat_map(|&day| day.iter().rev().skip(1));
    expired.chain(thinned).collect()
}

/// Deletes the [`obsolete`] backups, and then the objects that no other backup needs. Returns the
/// number of deleted backups.
async fn prune(
    repository: &Repository,
    mut unneeded: BTreeMap<String, StoredFile>,
    now: WallMs,
    keep_days: u16,
) -> Result<usize, BackupError> {
    let all = repository.list_backups().await?;
    let oldest = name_of(WallMs(now.0.saturating_sub(u64::from(keep_days) * DAY_MS)));
    let old = obsolete(&all, &oldest);
    for name in all.iter().filter(|name| !old.contains(name)) {
        repository
            .read_manifest(name)
            .await?
            .objects
            .iter()
            .for_each(|name| _ = unneeded.remove(name));
    }
    for name in &old {
        repository.delete_manifest(name).await?;
    }
    // Younger objects are from a run that has failed, and the next one may use them.
    for (name, _) in unneeded.iter().filter(|(_, file)| now.since(file.at) > DAY_MS) {
        repository.delete(name).await?;
    }
    Ok(old.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn old_backups_go_with_the_objects_that_only_they_need_and_the_newest_stays() {
        let folder = tempfile::tempdir().unwrap();
        let repository = Repository::open(folder.path().to_str().unwrap()).unwrap();
        let now = SystemClock::new().wall();
        for (day, own) in [0, 5, 7, 8, 9].map(|day| (day, format!("states/{day}"))) {
            let objects = vec!["segments/shared".to_owned(), own];
            for name in &objects {
                repository.put(name, Vec::new()).await.unwrap();
            }
            let at = now.plus_ms(day * DAY_MS);
            let (version, cluster, cluster_id, storage_key, bytes) = Default::default();
            let manifest = Manifest {
                format: FORMAT,
                version,
                cluster,
                cluster_id,
                at_ms: at.0,
                storage_key,
                bytes,
                objects,
            };
            repository.put_manifest(&name_of(at), &manifest).await.unwrap();
        }
        for (day, left) in [(10, &[5, 7, 8, 9][..]), (99, &[8, 9]), (99, &[9])] {
            let stored = repository.objects().await.unwrap();
            prune(&repository, stored, now.plus_ms(day * DAY_MS), 7).await.unwrap();
            let stored: Vec<String> = repository.objects().await.unwrap().into_keys().collect();
            let own: Vec<String> = left.iter().map(|day| format!("states/{day}")).collect();
            assert_eq!((&*stored[0], &stored[1..]), ("segments/shared", &own[..]));
            assert_eq!(repository.list_backups().await.unwrap().len(), left.len());
        }
        for name in ["manifests/old.json", "lock", "states//9", "states/../lock"] {
            assert!(repository.put(name, Vec::new()).await.is_err(), "a node may not name {name}");
        }
    }

    #[test]
    fn hourly_backups_stay_for_two_days_and_daily_ones_until_they_expire() {
        let name = |hour: u64| name_of(WallMs(hour * HOUR_MS));
        let kept = |hours: &[u64], oldest: u64| {
            let all: Vec<String> = hours.iter().copied().map(name).collect();
            let old = obsolete(&all, &name(oldest));
            Vec::from_iter(hours.iter().copied().filter(|hour| !old.contains(&name(*hour))))
        };
        // The first backup of the sixth day has just been made.
        let mut hours = Vec::from_iter(0..=120);
        assert_eq!(kept(&hours, 24), Vec::from_iter([47, 71].into_iter().chain(72..=120)));

        // The clocks jump a year ahead, so that all backups seem to have expired.
        hours.push(9_000);
        assert_eq!(
            kept(&hours, 8_000),
            Vec::from_iter([71, 95].into_iter().chain(96..=120).chain([9_000]))
        );
    }

    #[tokio::test]
    async fn a_second_run_is_refused_unless_the_first_has_died() {
        let folder = tempfile::tempdir().unwrap();
        let repository = Repository::open(folder.path().to_str().unwrap()).unwrap();
        let now = SystemClock::new().wall();
        let others = async {
            let second = repository.with_lock(now, async { Ok(()) }).await;
            let later = repository.with_lock(now.plus_ms(DAY_MS), async { Ok(()) }).await;
            Ok((second.is_ok(), later.is_ok()))
        };
        assert_eq!(repository.with_lock(now, others).await.unwrap(), (false, true));
    }
}
