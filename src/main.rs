//! The `hansom` command: parses the flags and runs the subcommand.

#[cfg(feature = "tools")]
mod bench;
mod commands;
mod help;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use forwarding::clock::SystemClock;
use roads::print_message;
use std::process::ExitCode;
#[cfg(feature = "tools")]
use std::sync::Arc;

/// Chosen for dispatch, which allocates and frees many small objects on two threads at once.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A dispatch cluster for rides: equal nodes match riders with drivers and run the trips, and the
/// cluster survives the loss of any node.
#[derive(Debug, Parser)]
#[command(version = version(), after_long_help = examples(), arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

/// Returns what `--version` prints after the name.
fn version() -> &'static str {
    services::COMMIT.map_or(services::VERSION, |commit| {
        format!("{} (commit {commit})", services::VERSION).leak()
    })
}

/// Examples of the commands that only a build with the feature `tools` has.
const TOOL_EXAMPLES: &str =
    "  A demo with a map in the browser: three nodes and two simulated cities; one node is killed,
  another loses its disk
    hansom demo

  Five nodes with faults of machines and networks, and a report
    hansom chaos --minutes 60 --report ./chaos

  Compare dispatch policies in a virtual city
    hansom compare

";

const EXAMPLES: &str = "  Start one node and query it (any node responds for any key)
    hansom node --single
    curl -s 127.0.0.1:8001/v1/riders -d '{\"name\":\"ada\"}'
    hansom ring
    hansom lookup 40.7580,-73.9855

  A ride by hand, in two terminals
    hansom client drive --name dee --at 40.7580,-73.9855 --accept
    hansom client ride --name ada --from 40.7585,-73.9850 --to 40.7128,-74.0060

`hansom init` writes the configuration file and the keys for a cluster on several machines.
Exit status: 0 done, 1 failed, 2 bad usage or configuration.";

fn examples() -> String {
    let of_tools = if cfg!(feature = "tools") { TOOL_EXAMPLES } else { "" };
    format!("Examples:\n{of_tools}{EXAMPLES}")
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node, or take one out of its cluster (`hansom node drain`, `hansom node remove`).
    Node(Box<NodeCommand>),
    #[command(flatten)]
    Tool(Box<Tool>),
}

#[derive(Debug, Subcommand)]
enum Tool {
    /// Write the configuration file and the keys of a new cluster.
    Init(commands::init::InitArgs),
    /// Show the members of a cluster and what each owns.
    Ring(commands::RingArgs),
    /// Show the owner of an id or a coordinate.
    Lookup(commands::LookupArgs),
    /// Show the settings of dispatch, or set some on all nodes.
    Policy(commands::PolicyArgs),
    /// Show, set or restore documents: the configuration of all nodes.
    Documents(commands::DocumentsArgs),
    /// Turn a feature off on all nodes, within two seconds.
    Off(commands::SwitchArgs),
    /// Turn a feature on again.
    On(commands::SwitchArgs),
    /// Show queue zones, such as airports, or the drivers who wait there; or set the zones.
    Zones(commands::ZonesArgs),
    /// Move cities between regions, so that rides go on if a whole cluster fails.
    Region(Box<commands::RegionArgs>),
    /// Compare payments with those of the payment services, or emulate such a service.
    #[command(subcommand)]
    Payments(Box<commands::PaymentsCommand>),
    /// Act as a rider or a driver.
    Client(Box<commands::client::ClientArgs>),
    /// Report an emergency, or handle emergencies as support does.
    Sos(Box<commands::SosArgs>),
    /// Back a running cluster up to a folder or to S3, check backups, or restore one.
    #[command(subcommand)]
    Backup(Box<commands::backup::BackupCommand>),
    /// Take over the archive database, which holds old rides. `hansom ring` shows its backlog.
    #[command(subcommand)]
    Archive(Box<commands::archive::ArchiveCommand>),
    /// Print the link with which a person signs in, such as the first operator.
    Invite(Box<commands::invite::InviteArgs>),
    /// Check a CSV file of riders, drivers or rides for later, and import it.
    Import(Box<commands::import::ImportArgs>),
    /// Print all riders, drivers or rides for later as CSV.
    Export(Box<commands::export::ExportArgs>),
    /// Export or erase all data of a rider or driver, as the GDPR requires.
    #[command(subcommand)]
    Person(Box<commands::person::PersonCommand>),
    /// Inspect, verify or recover the data directory of a node that is not running.
    #[command(subcommand)]
    Ledger(commands::ledger::LedgerCommand),
    /// Create keys for client tokens, or tokens.
    #[command(subcommand)]
    Token(commands::token::TokenCommand),
    /// Driving times on real streets: build, query, check and measure.
    #[command(subcommand)]
    Roads(Box<roads::cli::Command>),
    #[cfg(feature = "tools")]
    /// Run a benchmark on this machine.
    #[command(subcommand)]
    Bench(Box<bench::Bench>),
    #[cfg(feature = "tools")]
    Demo(Box<sim_processes::demo::Args>),
    #[cfg(feature = "tools")]
    Chaos(Box<sim_processes::chaos::Args>),
    #[cfg(feature = "tools")]
    Compare(Box<sim_matching::Args>),
}

#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
struct NodeCommand {
    #[command(subcommand)]
    action: Option<commands::Action>,
    #[command(flatten)]
    args: services::config::Args,
}

fn main() -> ExitCode {
    #[cfg(target_env = "gnu")]
    if cfg!(target_feature = "crt-static") {
        load_no_name_service_modules();
    }
    node::startup::use_huge_pages(false);
    let mut command = help::shorten_help(services::config::lenient(Cli::command()));
    let matches = command.try_get_matches_from_mut(std::env::args_os());
    let matches = matches.unwrap_or_else(|error| help::explain_error(error, &command).exit());
    let command = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()).command;
    let opens_data = match &command {
        Command::Node(_) => true,
        Command::Tool(tool) => {
            matches!(
                **tool,
                Tool::Ledger(_)
                    | Tool::Backup(_)
                    | Tool::Person(_)
                    | Tool::Import(_)
                    | Tool::Export(_)
            )
        }
    };
    if opens_data && let Err(error) = harden_process() {
        print_message(format_args!("hansom: cannot turn off core dumps of this process: {error}"));
    }
    let code = match command {
        Command::Node(node) => match *node {
            NodeCommand { action: None, args } => node::run(args), // on threads that it chooses
            NodeCommand { action: Some(action), .. } => block_on(commands::change_nodes(action)),
        },
        Command::Tool(command) => block_on(run(*command)),
    };
    services::telemetry::log::flush();
    code
}

/// Makes glibc look names up only in files and DNS, whatever `/etc/nsswitch.conf` says. Other
/// sources are shared libraries, and a static binary crashes in some, such as `myhostname`.
#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "no crate wraps this function of <nss.h>")]
fn load_no_name_service_modules() {
    use std::ffi::{c_char, c_int};
    unsafe extern "C" {
        fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
    }
    for (database, sources) in [(c"hosts", c"files dns"), (c"passwd", c"files")] {
        // SAFETY: both strings end with NUL and are static, and no other thread runs yet.
        unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
    }
}

fn block_on(command: impl Future<Output = ExitCode>) -> ExitCode {
    match node::startup::threads("work") {
        Ok(runtime) => runtime.block_on(command),
        Err(error) => {
            print_message(format_args!("hansom: cannot start threads: {error}"));
            ExitCode::FAILURE
        }
    }
}

/// Restricts the files that this process writes to its own user, and turns off core dumps. A data
/// directory, and the memory of a process that opens it, contain names and phone numbers.
#[cfg(unix)]
fn harden_process() -> std::io::Result<()> {
    use rustix::process::{Resource, Rlimit, setrlimit, umask};
    umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
    Ok(setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })?)
}

#[cfg(not(unix))]
fn harden_process() -> std::io::Result<()> {
    Ok(())
}

async fn run(command: Tool) -> ExitCode {
    match command {
        Tool::Init(args) => commands::init::run(&args),
        Tool::Ring(args) => commands::run_ring_command(args).await,
        Tool::Lookup(args) => commands::run_lookup_command(args).await,
        Tool::Policy(args) => commands::run_policy_command(args).await,
        Tool::Documents(args) => commands::run_documents_command(args).await,
        Tool::Off(args) => commands::switch(args, true).await,
        Tool::On(args) => commands::switch(args, false).await,
        Tool::Zones(args) => commands::run_zones_command(args).await,
        Tool::Region(args) => commands::run_region_command(*args).await,
        Tool::Payments(command) => commands::run_payments_command(*command).await,
        Tool::Client(args) => commands::client::run(*args).await,
        Tool::Sos(args) => commands::run_sos_command(*args).await,
        Tool::Backup(command) => commands::backup::run(*command).await,
        Tool::Archive(command) => commands::archive::run(*command).await,
        Tool::Invite(args) => commands::invite::run(*args).await,
        Tool::Import(args) => commands::import::run(*args).await,
        Tool::Export(args) => commands::export::run(*args).await,
        Tool::Person(command) => commands::person::run(*command).await,
        Tool::Ledger(command) => commands::ledger::run(command),
        Tool::Token(command) => commands::token::run(command),
        Tool::Roads(command) => {
            roads::cli::run(*command, &SystemClock::new(), commands::travel_times::learner)
        }
        #[cfg(feature = "tools")]
        Tool::Bench(bench) => bench::run(*bench).await,
        #[cfg(feature = "tools")]
        Tool::Demo(args) => {
            let clock = Arc::new(SystemClock::new());
            exit_status(
                "demo",
                sim_processes::demo::run(*args, clock, http_server::check_local).await,
            )
        }
        #[cfg(feature = "tools")]
        Tool::Compare(args) => compare_policies(&args),
        #[cfg(feature = "tools")]
        Tool::Chaos(args) => exit_status(
            "chaos",
            sim_processes::chaos::run(*args, Arc::new(SystemClock::new())).await,
        ),
    }
}

/// The exit status is 0 if there is a comparison, and 2 if the files or the fleet are invalid.
#[cfg(feature = "tools")]
fn compare_policies(args: &sim_matching::Args) -> ExitCode {
    match sim_matching::run(args, &SystemClock::new()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print_message(format_args!("hansom compare: {error}"));
            ExitCode::from(2)
        }
    }
}

/// The exit status is 0 if the checks pass, 1 if they fail or the run fails, and 2 for invalid
/// usage.
#[cfg(feature = "tools")]
fn exit_status(command: &str, verdict: Result<bool, sim_processes::demo::DemoError>) -> ExitCode {
    match verdict {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            print_message(format_args!("hansom {command}: {error}"));
            ExitCode::from(if error.is_usage() { 2 } else { 1 })
        }
    }
}
