//! `hansom chaos`: runs simulated riders and drivers against real nodes, injects machine and
//! network faults, and checks what the clients observed.
//!
//! ```text
//! flags -> own namespaces, or proxies -> nodes -> users registered
//!      -> [ riders and drivers | faults from the seed | emergencies | probes | view ]
//!      -> all replicas caught up -> read back -> check -> restore a backup -> check again
//!      -> report.html, report.json, history.jsonl
//! ```
//!
//! * `args`: the command line. [`fault`]: the kinds of faults, and their random order.
//!   `fault_runner`: executes them. [`fault_record`]: the result of each fault. `cut_links`: which
//!   links a network partition cuts.
//! * `network`: links that can be cut and slowed down. `cpu_limit`: CPU starvation and full disks.
//!   `fake_time`: clocks that can be set.
//! * `backups`: takes backups during the run, and restores the last one.
//! * [`notifications`]: emulated push and SMS services.
//! * [`locate`], [`counter_series`]: measurements during the whole run. [`invariants`]: what must
//!   hold besides the invariants of [`sim_harness::checker`]. [`report`]: figures, page and table.
//!   `view`: the progress bar. `run`: one complete run.
//!
//! # Limits
//! * **Power is not cut**: what a killed process has written stays in the page cache. The
//!   deterministic simulation covers this.
//! * With `--net proxies`, packet loss on a TCP stream is only emulated as a delay, and no disk can
//!   be full.

mod args;
mod backups;
pub mod counter_series;
mod cpu_limit;
mod cut_links;
mod fake_time;
pub mod fault;
pub mod fault_record;
mod fault_runner;
pub mod invariants;
pub mod locate;
mod network;
pub mod notifications;
pub mod report;
mod run;
mod towns;
mod view;

pub use args::{Args, Net};

use crate::demo::output::{RunDir, write_history};
use crate::demo::{
    DemoError, Failure, emergencies, open_event_consumer, payments, raise_file_limit, seal_keys,
    shutdown_signal, sink_flags,
};
use crate::events::NatsServer;
use crate::nodes::injector::FaultInjector;
use crate::nodes::process::Cluster;
use crate::report::progress::print_status;
use args::{INSIDE_NAMESPACE_FLAG, Settings};
use cpu_limit::{CpuLimit, SmallDisk};
use fake_time::FakeTime;
use fault::{Kind, Needs};
use futures_util::future::LocalBoxFuture;
use network::Network;
use network::namespaces::{self, Namespaces};
use network::proxies::Proxies;
use notifications::NotificationServices;
use proto::units::Clock;
use report::{ChaosReport, Verdict};
use sim_harness::random::SeededRng;
use std::path::Path;
use std::sync::Arc;

/// Runs `hansom chaos`. Returns true if the verdict is GREEN: the run was valid, and violated no
/// invariant.
///
/// The future is boxed to save compile time: the body of an `async fn` would be compiled again in
/// the calling crate.
pub fn run(args: Args, clock: Arc<dyn Clock>) -> LocalBoxFuture<'static, Result<bool, DemoError>> {
    Box::pin(async move {
        let settings = args.check()?;
        tokio::select! {
            verdict = settings.run(clock) => verdict,
            stopped = shutdown_signal() => Err(stopped),
        }
    })
}

fn system_error(action: &str, source: std::io::Error) -> DemoError {
    DemoError::System { what: action.into(), source }
}

impl Settings {
    async fn run(mut self, clock: Arc<dyn Clock>) -> Result<bool, DemoError> {
        let net = self.choose_net()?;
        if net == Net::Namespaces && !self.is_in_namespace {
            // `enter` re-executes this program inside the new namespaces, so it returns only on
            // failure.
            return Err(system_error(
                "enter new namespaces",
                namespaces::enter(INSIDE_NAMESPACE_FLAG),
            ));
        }
        raise_file_limit();
        let mut run_dir = RunDir::create("hansom-chaos-")?;
        let mut disk = None;
        let rng = SeededRng::of(self.seed, "network");
        let network = if net == Net::Namespaces {
            let node_index = SeededRng::of(self.seed, "small disk").below(self.nodes);
            disk = self.mount_small_disk(&run_dir.path, node_index);
            let small = disk.as_ref().map(|disk| (node_index, disk.path().to_path_buf()));
            let created = Namespaces::new(small, rng).await;
            Network::Namespaces(created.map_err(|source| system_error("create a network", source))?)
        } else if net == Net::Direct {
            Network::Direct(Arc::default())
        } else {
            let created = Proxies::new(Arc::clone(&clock), rng);
            Network::Proxies(created.map_err(|source| system_error("create proxies", source))?)
        };
        let unsupported = self.remove_unsupported(|needs| match needs {
            Needs::Nothing => true,
            Needs::Links | Needs::SlowLinks => net != Net::Direct,
            Needs::SmallDisk => disk.is_some(),
            Needs::CpuLimit => CpuLimit::is_possible(),
            Needs::FakeTime => fake_time::library().is_some(),
        });
        if unsupported.iter().any(|kind| kind.needs() == Needs::FakeTime) {
            print_status("libfaketime is not installed (Debian: faketime), so no clock can be set");
        }
        if let Some(kind) = unsupported.first().filter(|_| self.has_explicit_faults) {
            return Err(DemoError::Usage(format!("{kind} is not permitted here; see --help")));
        }
        let run = self.run_cluster(&network, disk.as_ref(), unsupported, &clock, &mut run_dir);
        let report = Box::pin(run).await?;
        let green = report.verdict == Verdict::Green;
        if !green {
            run_dir.keep();
        }
        if run_dir.is_kept() {
            print_status(&format!("logs, data and history are in {}", run_dir.path.display()));
        }
        Ok(green)
    }

    fn choose_net(&self) -> Result<Net, DemoError> {
        match self.net {
            Net::Proxies | Net::Direct => Ok(self.net),
            Net::Namespaces | Net::Auto if self.is_in_namespace => Ok(Net::Namespaces),
            Net::Namespaces => namespaces::permitted().map(|()| Net::Namespaces).map_err(|why| {
                DemoError::Usage(format!(
                    "namespaces are not permitted here ({why}); try --net proxies"
                ))
            }),
            Net::Auto => Ok(match namespaces::permitted() {
                Ok(()) => Net::Namespaces,
                Err(_) if !Proxies::are_supported() => {
                    print_status(
                        "127.0.0.1 is the only loopback address, so no link is cut or slowed down",
                    );
                    Net::Direct
                }
                Err(why) => {
                    print_status(&format!("no permission for namespaces ({why}); using proxies"));
                    Net::Proxies
                }
            }),
        }
    }

    /// Mounts a small disk that the fault `full-disk` can fill, for the node at `node_index`.
    /// Returns `None` if that fault is not selected, or if the mount fails.
    fn mount_small_disk(&self, run_dir: &Path, node_index: usize) -> Option<SmallDisk> {
        if !self.kinds.contains(&Kind::FullDisk) {
            return None;
        }
        match SmallDisk::mount(&run_dir.join("small"), node_index) {
            Ok(disk) => Some(disk),
            Err(error) => {
                print_status(&format!(
                    "skipping the fault full-disk: cannot mount a small disk ({error})"
                ));
                None
            }
        }
    }

    /// Starts the outside services and the nodes, runs the scenario, and writes the report. The
    /// nodes are killed at the end.
    async fn run_cluster(
        mut self,
        network: &Network,
        disk: Option<&SmallDisk>,
        unsupported: Vec<Kind>,
        clock: &Arc<dyn Clock>,
        run_dir: &mut RunDir,
    ) -> Result<ChaosReport, DemoError> {
        if self.keep {
            run_dir.keep();
        }
        print_status(&format!(
            "starting {} nodes (network: {}) in {}; {} for {:.1} minutes",
            self.nodes,
            network.as_str(),
            run_dir.path.display(),
            if self.kinds.is_empty() { "no faults" } else { "faults" },
            self.duration.as_secs_f64() / 60.0
        ));
        let provider = payments::start(network.hub(), &run_dir.path, self.seed, clock).await?;
        self.provider = Some(provider);
        let centre = emergencies::start(network.hub(), &run_dir.path, self.seed, clock).await?;
        self.centre = Some(centre);
        let address = network.local_service();
        let services = NotificationServices::start(address, self.seed, Arc::clone(clock)).await;
        let services = services
            .map_err(|source| system_error("start the services for notifications", source))?;
        let channels = run_dir.path.join("channels.json");
        let written = services.write_settings(&channels);
        written.map_err(|source| system_error(&format!("write {}", channels.display()), source))?;
        self.notifications = Some(services);
        let mut plan = self.plan(&run_dir.path);
        plan.flags
            .extend(["--set".to_owned(), format!("channels.json_file={}", channels.display())]);
        plan.flags.extend(payments::flags(&run_dir.path));
        plan.flags.extend(emergencies::flags(&run_dir.path));
        plan.flags.extend(seal_keys(&self.program, &run_dir.path).await?);
        plan.flags.push(format!("--storage-keys={}", backups::keys(&run_dir.path).display()));
        let server = NatsServer::start(network.hub(), &run_dir.path).await;
        let server = server.map_err(|source| system_error("start a NATS server", source))?;
        let events = match server {
            Some(server) => {
                let consumer = open_event_consumer(&server.address(), &run_dir.path, clock).await?;
                plan.flags.extend(sink_flags(&run_dir.path));
                Some((server, consumer))
            }
            None => {
                print_status("nats-server is not installed, so no events are sent and checked");
                None
            }
        };
        let mut sandbox = network.sandbox();
        if let Some(library) = fake_time::library().filter(|_| self.sets_clocks()) {
            sandbox =
                Box::new(FakeTime { inner: sandbox, library, directory: run_dir.path.clone() });
        }
        let cluster = Cluster::start_on(plan, sandbox);
        let cluster = cluster.map_err(|error| {
            run_dir.keep();
            Failure::from(error).with_logs(&run_dir.path, String::new())
        })?;
        let injector = FaultInjector::new(cluster, Arc::clone(clock));
        let keep = self.keep;
        let directory = self.report.clone();
        let result =
            Box::pin(self.run_scenario(&injector, network, disk, unsupported, clock, events)).await;
        let (report, history) = result.map_err(|failure| {
            run_dir.keep();
            failure.with_logs(&run_dir.path, injector.log_tails())
        })?;
        roads::print(&report.table()).map_err(|source| system_error("write the report", source))?;
        let directory = directory.unwrap_or_else(|| run_dir.path.clone());
        if keep || report.verdict != Verdict::Green || directory != run_dir.path {
            write_history(&directory.join("history.jsonl"), &history)?;
            write_report(&directory, &report)?;
        }
        Ok(report)
    }
}

fn write_report(directory: &Path, report: &ChaosReport) -> Result<(), DemoError> {
    let write = |name: &str, text: String| {
        let path = directory.join(name);
        std::fs::write(&path, text)
            .map_err(|source| system_error(&format!("write {}", path.display()), source))
    };
    let json = serde_json::to_string_pretty(report)
        .map_err(|error| system_error("write the report", std::io::Error::other(error)))?;
    write("report.json", json + "\n")?;
    write("report.html", report::html::page(report))?;
    print_status(&format!("wrote the report to {}", directory.join("report.html").display()));
    Ok(())
}
