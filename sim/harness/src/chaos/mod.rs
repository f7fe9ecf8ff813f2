//! `hansom chaos`: runs a city against real nodes, with faults of machines and networks, and checks
//! what the clients observed.
//!
//! ```text
//! flags -> own namespaces, or proxies -> nodes -> users registered
//!      -> [ riders and drivers | faults from the seed | operators | emergencies | probes | view ]
//!      -> all replicas caught up -> read back -> check -> restore a backup -> check again
//!      -> report.html, report.json, history.jsonl
//! ```
//!
//! * `args`; [`fault`]: the kinds of faults, and their random order. `stage`: executes them.
//!   [`fault_record`]: the result of each. `cut_links`: which links a network partition cuts.
//! * `network`: links that can be cut and slowed down. `cpu_limit`: cores and disks that can be
//!   filled. `fake_time`: clocks that can be set.
//! * [`operators`]: changes of prices, offers and ratings, and the checks of these.
//! * `backups`: takes them during the run, and restores the last one.
//! * [`notifications`]: the services for push and SMS.
//! * [`locate`], [`counter_series`]: measurements during the whole run. [`invariants`]: what must
//!   hold besides the invariants of [`crate::checker`]. [`report`]: figures, page and table.
//!   `view`: the progress bar. `run`: one complete run.
//!
//! # Not done
//! * **Power is not cut**: what a killed process has written stays in the page cache. The
//!   deterministic simulation covers this.
//! * With `--net proxies`, a lost packet of a stream only arrives late, and no disk can be full.

mod args;
mod backups;
pub mod counter_series;
mod cpu_limit;
mod cut_links;
mod fake_time;
pub mod fault;
pub mod fault_record;
pub mod invariants;
pub mod locate;
mod network;
pub mod notifications;
pub mod operators;
pub mod report;
mod run;
mod stage;
mod view;

pub use args::{Args, Net};

use crate::demo::nemesis::Nemesis;
use crate::demo::output::{Home, write_history};
use crate::demo::{
    DemoError, Failure, emergencies, open_bus, payments, raise_file_limit, seal_keys, sink_flags,
    stopped,
};
use crate::events::NatsServer;
use crate::nodes::process::Cluster;
use crate::random::SeededRng;
use crate::report::progress::say;
use args::{INSIDE, Settings};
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
use std::path::Path;
use std::sync::Arc;

/// Runs it. Returns true if the run is GREEN.
///
/// The future is boxed, because the calling crate would compile the body of an `async fn` again.
pub fn run(args: Args, clock: Arc<dyn Clock>) -> LocalBoxFuture<'static, Result<bool, DemoError>> {
    Box::pin(async move {
        let settings = args.check()?;
        tokio::select! {
            verdict = settings.run(clock) => verdict,
            stopped = stopped() => Err(stopped),
        }
    })
}

fn system(what: &str, source: std::io::Error) -> DemoError {
    DemoError::System { what: what.into(), source }
}

impl Settings {
    async fn run(mut self, clock: Arc<dyn Clock>) -> Result<bool, DemoError> {
        let net = self.choose_net()?;
        if net == Net::Namespaces && !self.inside {
            // The same process continues there. This returns only if it fails.
            return Err(system("enter new namespaces", namespaces::enter(INSIDE)));
        }
        raise_file_limit();
        let mut home = Home::make("hansom-chaos-")?;
        let mut disk = None;
        let rng = SeededRng::of(self.seed, "network");
        let network = if net == Net::Namespaces {
            let node_index = SeededRng::of(self.seed, "small disk").below(self.nodes);
            disk = self.small_disk(&home.path, node_index);
            let small = disk.as_ref().map(|disk| (node_index, disk.path().to_path_buf()));
            let made = Namespaces::new(small, rng).await;
            Network::Namespaces(made.map_err(|source| system("create a network", source))?)
        } else if net == Net::Direct {
            Network::Direct(Arc::default())
        } else {
            let made = Proxies::new(Arc::clone(&clock), rng);
            Network::Proxies(made.map_err(|source| system("create proxies", source))?)
        };
        let left_out = self.leave_out(|needs| match needs {
            Needs::Nothing => true,
            Needs::Links | Needs::SlowLinks => net != Net::Direct,
            Needs::SmallDisk => disk.is_some(),
            Needs::CpuLimit => CpuLimit::is_possible(),
            Needs::FakeTime => fake_time::library().is_some(),
        });
        if left_out.iter().any(|kind| kind.needs() == Needs::FakeTime) {
            say("libfaketime is not installed (Debian: faketime), so no clock can be set");
        }
        if let Some(kind) = left_out.first().filter(|_| self.named) {
            return Err(DemoError::Usage(format!("{kind} is not permitted here; see --help")));
        }
        let run = self.with_nodes(&network, disk.as_ref(), left_out, &clock, &mut home);
        let report = Box::pin(run).await?;
        let green = report.verdict == Verdict::Green;
        if !green {
            home.keep();
        }
        if home.is_kept() {
            say(&format!("logs, data and history are in {}", home.path.display()));
        }
        Ok(green)
    }

    fn choose_net(&self) -> Result<Net, DemoError> {
        match self.net {
            Net::Proxies | Net::Direct => Ok(self.net),
            Net::Namespaces | Net::Auto if self.inside => Ok(Net::Namespaces),
            Net::Namespaces => namespaces::permitted().map(|()| Net::Namespaces).map_err(|why| {
                DemoError::Usage(format!(
                    "namespaces are not permitted here ({why}); try --net proxies"
                ))
            }),
            Net::Auto => Ok(match namespaces::permitted() {
                Ok(()) => Net::Namespaces,
                Err(_) if !Proxies::are_possible() => {
                    say("127.0.0.1 is the only loopback address, so no link is cut or slowed down");
                    Net::Direct
                }
                Err(why) => {
                    say(&format!("no permission for namespaces ({why}); using proxies"));
                    Net::Proxies
                }
            }),
        }
    }

    /// Mounts a small disk for the node at this node index, if the run needs one and the system
    /// permits it.
    fn small_disk(&self, home: &Path, node_index: usize) -> Option<SmallDisk> {
        if !self.kinds.contains(&Kind::FullDisk) {
            return None;
        }
        match SmallDisk::mount(&home.join("small"), node_index) {
            Ok(disk) => Some(disk),
            Err(error) => {
                say(&format!("full-disk is left out: cannot mount a small disk ({error})"));
                None
            }
        }
    }

    /// Runs the nodes, from the first process to the written report. The nodes are killed at the
    /// end.
    async fn with_nodes(
        mut self,
        network: &Network,
        disk: Option<&SmallDisk>,
        left_out: Vec<Kind>,
        clock: &Arc<dyn Clock>,
        home: &mut Home,
    ) -> Result<ChaosReport, DemoError> {
        if self.keep {
            home.keep();
        }
        say(&format!(
            "{} nodes by {} in {}; {} for {:.1} minutes",
            self.nodes,
            network.as_str(),
            home.path.display(),
            if self.kinds.is_empty() { "no faults" } else { "faults" },
            self.lasts.as_secs_f64() / 60.0
        ));
        let provider = payments::start(network.hub(), &home.path, self.seed, clock).await?;
        self.provider = Some(provider);
        let centre = emergencies::start(network.hub(), &home.path, self.seed, clock).await?;
        self.centre = Some(centre);
        let at = network.local_service();
        let services = NotificationServices::start(at, self.seed, Arc::clone(clock)).await;
        let services =
            services.map_err(|source| system("start the services for notifications", source))?;
        let channels = home.path.join("channels.json");
        let written = services.write_settings(&channels);
        written.map_err(|source| system(&format!("write {}", channels.display()), source))?;
        self.notifications = Some(services);
        let mut plan = self.plan(&home.path);
        plan.flags
            .extend(["--set".to_owned(), format!("channels.json_file={}", channels.display())]);
        plan.flags.extend(payments::flags(&home.path));
        plan.flags.extend(emergencies::flags(&home.path));
        plan.flags.extend(seal_keys(&self.program, &home.path).await?);
        plan.flags.push(format!("--storage-keys={}", backups::keys(&home.path).display()));
        let server = NatsServer::start(network.hub(), &home.path).await;
        let server = server.map_err(|source| system("start a NATS server", source))?;
        let events = match server {
            Some(server) => {
                let bus = open_bus(&server.address(), &home.path, clock).await?;
                plan.flags.extend(sink_flags(&home.path));
                Some((server, bus))
            }
            None => {
                say("nats-server is not installed, so no events are sent and checked");
                None
            }
        };
        let mut sandbox = network.sandbox();
        if let Some(library) = fake_time::library().filter(|_| self.sets_clocks()) {
            sandbox = Box::new(FakeTime { inner: sandbox, library, directory: home.path.clone() });
        }
        let cluster = Cluster::start_on(plan, sandbox);
        let cluster = cluster.map_err(|error| {
            home.keep();
            Failure::from(error).with_logs(&home.path, String::new())
        })?;
        let nemesis = Nemesis::new(cluster, Arc::clone(clock));
        let keep = self.keep;
        let directory = self.report.clone();
        let played = Box::pin(self.play(&nemesis, network, disk, left_out, clock, events)).await;
        let (report, history) = played.map_err(|failure| {
            home.keep();
            failure.with_logs(&home.path, nemesis.tails())
        })?;
        roads::print(&report.table()).map_err(|source| system("write the report", source))?;
        let directory = directory.unwrap_or_else(|| home.path.clone());
        if keep || report.verdict != Verdict::Green || directory != home.path {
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
            .map_err(|source| system(&format!("write {}", path.display()), source))
    };
    let json = serde_json::to_string_pretty(report)
        .map_err(|error| system("write the report", std::io::Error::other(error)))?;
    write("report.json", json + "\n")?;
    write("report.html", report::html::page(report))?;
    say(&format!("the report is {}", directory.join("report.html").display()));
    Ok(())
}
