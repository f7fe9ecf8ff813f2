//! Updates the metrics whose values other parts of the node count. Runs when `/metrics` is read.

use crate::auth::Verifier;
use crate::startup::parts::NodeParts;
use crate::startup::set_aside;
use crate::telemetry::metrics::{KindLabels, Metrics, gauge};
use actors::Gauges;
use ledger::{Ledger, Replicated};
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

pub(super) fn refresh(frame: &NodeParts) {
    let metrics = &frame.metrics;
    metrics.sockets.set(gauge(frame.sockets.count()));
    let dropped = frame.sockets.dropped();
    metrics.explanations_dropped.inner().store(frame.explanations.dropped(), Ordering::Relaxed);
    metrics.pushes_dropped.inner().store(dropped, Ordering::Relaxed);
    let view = frame.membership.view();
    let broken_links = view.broken_links().of(view.me()).count();
    metrics.peers_connected.set(gauge(view.members().len().saturating_sub(1 + broken_links)));
    metrics.members_live.set(gauge(view.members().len()));
    metrics.foreign_nodes.set(gauge(frame.discovery.foreign().len()));
    metrics.split_cells.set(gauge(view.splits().len()));
    metrics.ready.set(i64::from(frame.facts().ready().is_ok()));
    metrics.provider_breaker.set(i64::from(frame.providers.is_stopped()));
    if let Some(runtime) = frame.runtime.get() {
        metrics.set_counters(runtime.counters());
        actors(metrics, runtime.gauges());
    }
    ledger(metrics, &frame.ledger);
    let set_aside = frame.data_dir.as_deref().map_or(0, |dir| set_aside::all(dir).count());
    metrics.storage.read(&frame.ledger, &frame.storage_keys, set_aside);
    frame.outbox.refresh();
    metrics.process.read(&*frame.clock);
    disk(metrics, &frame.config.data_dir);
    frame.emergencies.sos.measure(&frame.config.data_dir.join("incidents"));
}

/// Sets the space of the disk on which a directory is.
fn disk(metrics: &Metrics, directory: &Path) {
    if let Ok(disk) = rustix::fs::statvfs(directory) {
        metrics.disk_free_bytes.set(gauge(disk.f_bavail.saturating_mul(disk.f_frsize)));
        metrics.disk_size_bytes.set(gauge(disk.f_blocks.saturating_mul(disk.f_frsize)));
    }
}

/// Sets the numbers of open streams of riders and of drivers.
pub(super) fn streams(metrics: &Metrics, (riders, drivers): (usize, usize)) {
    for (kind, count) in [("rider", riders), ("driver", drivers)] {
        metrics.streams.get_or_create(&KindLabels { kind }).set(gauge(count));
    }
}

/// Sets the age of the token keys.
pub(super) fn token_keys(metrics: &Metrics, verifier: Option<&Verifier>) {
    if let Some(age_ms) = verifier.and_then(Verifier::age_ms) {
        metrics.token_keys_age_seconds.set(gauge(age_ms / 1_000));
    }
}

fn ledger(metrics: &Metrics, ledger: &Replicated) {
    let counts = ledger.counts();
    metrics.journal_writes.inner().store(counts.writes, Ordering::Relaxed);
    metrics.journal_syncs.inner().store(counts.syncs, Ordering::Relaxed);
    metrics.ledger_commands.inner().store(counts.commands, Ordering::Relaxed);
    metrics.ledger_reads.inner().store(counts.reads, Ordering::Relaxed);
    metrics.partitions_led.set(gauge(ledger.leadership().borrow().len()));
    metrics.events_held_bytes.set(gauge(ledger.wanted_bytes()));
    metrics.time_in_doubt.set(ledger.is_time_in_doubt().into());
    let ahead_ms = ledger.clock_ahead_ms();
    let offset_s = Duration::from_millis(ahead_ms.unsigned_abs()).as_secs_f64();
    metrics.clock_offset_seconds.set(if ahead_ms < 0 { -offset_s } else { offset_s });
    let known = ledger.known().borrow().clone();
    metrics.partitions.set(i64::from(known.cluster.partitions) + 1);
    let led = ledger.progress().into_iter().filter(|replica| replica.led_in.is_some());
    let short = led.filter(|replica| replica.voters.len() < known.cluster.voters_expected());
    metrics.partitions_under_replicated.set(gauge(short.count()));
    for gap_ms in ledger.take_gaps() {
        metrics.leadership_return_seconds.observe(Duration::from_millis(gap_ms).as_secs_f64());
    }
    for gap_ms in ledger.take_takeover_gaps() {
        metrics.takeover_seconds.observe(Duration::from_millis(gap_ms).as_secs_f64());
    }
}

fn actors(metrics: &Metrics, gauges: Gauges) {
    let Gauges {
        driver_actors,
        booking_actors,
        trip_actors,
        cell_actors,
        queued_drivers,
        lag_us,
        payment_open_ms,
        trip_open_ms,
    } = gauges;
    metrics.trips_open_seconds.set(gauge(trip_open_ms / 1_000));
    metrics.queued_drivers.set(gauge(queued_drivers));
    metrics.lag_seconds.set(Duration::from_micros(lag_us).as_secs_f64());
    metrics.payments_open_seconds.set(i64::try_from(payment_open_ms / 1_000).unwrap_or(i64::MAX));
    for (kind, count) in [
        ("driver", driver_actors),
        ("booking", booking_actors),
        ("trip", trip_actors),
        ("cell", cell_actors),
    ] {
        metrics.actors.get_or_create(&KindLabels { kind }).set(gauge(count));
    }
}
