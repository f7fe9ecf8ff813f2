//! `hansom sos`: reports an emergency as a phone does, and handles emergencies as support does.

mod texts;

use super::client::args::{ConnectionArgs, driver, place, rider};
use super::client::context::{CommandContext, random};
use super::client::error::CommandError;
use super::client::finish;
use super::status_name;
use api::client::{Failure, NoResponse, Party, SosLog, SosSender, Token};
use api::{
    Incident, IncidentDetails, IncidentList, IncidentNote, IncidentState, SosCaller, SosRaised,
};
use clap::builder::{PossibleValuesParser, TypedValueParser};
use node::print;
use node::startup::shutdown_signal;
use proto::units::Clock as _;
use proto::{DriverId, IncidentId, Point, RiderId};
use serde_json::json;
#[cfg(feature = "tools")]
use sim_harness::sos::centre::{CentreArgs, run_centre};
use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Arc;
use texts::{details, format_receipt, format_summary, table};

/// How long `raise` waits for the list of listeners, in milliseconds. The nodes of --node are as
/// good.
const SETTINGS_TIMEOUT_MS: u64 = 1_000;

/// The options of `hansom sos`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
An emergency begins when someone presses the button in the app. It stays open until support closes
it. `raise` and `watch` print its id (sos_...), and `watch` also prints the next command.

Support calls 112, unless the nodes have another number in [emergencies]. A plus code is a short
address that maps can find.

Examples:
  Try it in two terminals, against a node on this machine (`hansom node --single`)
    hansom sos watch
    hansom sos raise --at 40.7580,-73.9855 --name ada

  What support does then
    hansom sos ack sos_...                     take over; nobody else is informed any more
    hansom sos show sos_...                    the caller, the place, and who was informed
    hansom sos note sos_... \"the police is on its way\"
    hansom sos done sos_... 3                  you have made the call that task 3 asks for
    hansom sos close sos_... --taps 1 --reason \"the caller is safe\"

  On a cluster that requires tokens
    hansom token mint --keys keys.json --role support --subject eve > eve.token
    hansom sos --node http://10.0.0.5:8001 --token-file eve.token watch

Exit status: 0 done, 1 refused or no response, 2 wrong usage. Any command may be repeated.")]
pub(crate) struct SosArgs {
    #[command(subcommand)]
    command: SosCommand,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// The subcommands.
#[derive(Debug, Clone, clap::Subcommand)]
enum SosCommand {
    /// Report an emergency as the app does, and send positions until support closes it.
    ///
    /// The cluster informs the dispatch centres and the people in its settings, so announce a test.
    /// This command calls nobody. In a real emergency, dial the emergency number.
    Raise(RaiseArgs),
    /// Show each emergency and each change except notes, with the next command, until Ctrl-C.
    Watch,
    /// List emergencies, the newest first. Callers with a valid token come before all others.
    List {
        /// Only those in this state [default: all that are not closed]
        #[arg(long, value_parser = state())]
        state: Option<IncidentState>,
    },
    /// Show all that is known about an emergency.
    Show {
        /// Emergency (sos_...).
        incident: IncidentId,
    },
    /// Take over an emergency. The cluster then informs nobody else of the support team.
    Ack {
        /// Emergency (sos_...).
        incident: IncidentId,
    },
    /// Add a note about an emergency. `show` prints it for all who handle the emergency.
    Note {
        /// Emergency (sos_...).
        incident: IncidentId,
        /// Text of the note.
        text: String,
    },
    /// Mark a task as done. Tasks are calls that only a person can make.
    Done {
        /// Emergency (sos_...).
        incident: IncidentId,
        /// Number of the task: 1 check the caller, 2 find the caller, 3 call the emergency number,
        /// 4 call the emergency contacts.
        #[arg(value_parser = clap::value_parser!(u8).range(1..=4))]
        task: u8,
    },
    /// Close an emergency, once the caller needs no more help.
    Close {
        /// Emergency (sos_...).
        incident: IncidentId,
        /// How often the caller has pressed the button, as far as you know. If they have pressed it
        /// again, the emergency stays open.
        #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..))]
        taps: u32,
        /// Reason, stored with the emergency.
        #[arg(long, default_value = "")]
        reason: String,
    },
    #[cfg(feature = "tools")]
    Centre(CentreArgs),
}

/// The options of `raise`.
#[derive(Debug, Clone, clap::Args)]
struct RaiseArgs {
    /// Position of the caller, as lat,lng in degrees.
    #[arg(long, value_name = "LAT,LNG", value_parser = place, allow_hyphen_values = true)]
    at: Point,
    /// Name of the caller.
    #[arg(long, default_value = "")]
    name: String,
    /// Phone number of the caller.
    #[arg(long, default_value = "")]
    phone: String,
    /// Number plate of the car.
    #[arg(long, default_value = "")]
    plate: String,
    /// Tell support not to call: a sound could endanger the caller.
    #[arg(long)]
    silent: bool,
    /// The caller is this rider, by id or name. A rider's own token needs no option.
    #[arg(long, value_parser = rider)]
    rider: Option<RiderId>,
    /// The caller is this driver, by id or name. A driver's own token needs no option.
    #[arg(long, value_parser = driver, conflicts_with = "rider")]
    driver: Option<DriverId>,
    /// Return once a node has accepted the emergency. It stays open.
    #[arg(long)]
    once: bool,
}

impl RaiseArgs {
    fn party(&self) -> Option<Party> {
        self.rider.map(Party::Rider).or(self.driver.map(Party::Driver))
    }

    fn tap(&self) -> SosRaised {
        let plate = self.plate.as_str().into();
        let caller = SosCaller { plate, ..SosCaller::named(&self.name, &self.phone) };
        SosRaised { silent: self.silent, caller: Some(caller), ..SosRaised::at(self.at) }
    }
}

/// Parses the state of an emergency.
fn state() -> impl TypedValueParser<Value = IncidentState> {
    PossibleValuesParser::new(["open", "acknowledged", "closed"]).map(|name| match name.as_str() {
        "open" => IncidentState::Open,
        "acknowledged" => IncidentState::Acknowledged,
        _ => IncidentState::Closed,
    })
}

/// Runs a command and prints its result.
pub(crate) async fn run_sos_command(args: SosArgs) -> ExitCode {
    match Box::pin(run(args)).await {
        Ok(nothing) if nothing.is_empty() => ExitCode::SUCCESS,
        // All attempts do the same, so no key is needed to settle one.
        done => finish("hansom sos", done.map_err(CommandError::repeatable)),
    }
}

/// Returns what remains to be printed.
async fn run(SosArgs { command, connection }: SosArgs) -> Result<String, CommandError> {
    let token = connection.token()?;
    let nodes = connection.node.clone();
    let options = connection.options();
    let context = CommandContext::new(connection)?;
    let client = &context.client;
    let brief = |incident: &Incident, now| format_summary(incident, &options, now);
    match command {
        SosCommand::Raise(args) => raise(&context, &args, nodes, token).await,
        SosCommand::Watch => watch(&context, &options).await.map(|()| String::new()),
        SosCommand::Show { incident } => {
            let details = |it: &IncidentDetails, now| details(it, &options, now);
            context.show(client.incident(incident), details).await
        }
        SosCommand::Ack { incident } => context.show(client.acknowledge(incident), brief).await,
        SosCommand::Note { incident, text } => {
            let said = |_: &IncidentNote, _| format!("the note is stored with {incident}");
            context.show(client.note_incident(incident, &text), said).await
        }
        SosCommand::Done { incident, task } => {
            context.show(client.finish_task(incident, task), brief).await
        }
        SosCommand::Close { incident, taps, reason } => {
            context.show(client.close_incident(incident, taps, &reason), brief).await
        }
        SosCommand::List { state } => {
            let table = |page: &IncidentList, now| match (page.incidents.is_empty(), state) {
                (true, None) => "no emergency is open; --state closed lists the others".to_owned(),
                _ => table(page, now),
            };
            let page = |cursor: Option<&str>| client.incidents(state, cursor).read_as();
            let all = context.pages("incidents", page).await?;
            context.format_response(json!({ "incidents": all, "next_cursor": null }), table)
        }
        #[cfg(feature = "tools")]
        SosCommand::Centre(args) => {
            let Err(error) = run_centre(args, std::sync::Arc::new(context.clock.clone())).await;
            Err(CommandError::Sentence(error.to_string()))
        }
    }
}

/// Shows incidents until Ctrl-C.
async fn watch(context: &CommandContext, options: &str) -> Result<(), CommandError> {
    print::print_message("waiting for emergencies, until Ctrl-C");
    tokio::select! {
        ended = follow(context, options) => ended.map(|never| match never {}),
        () = shutdown_signal() => Ok(()),
    }
}

/// Prints each incident, and each change except of its position.
async fn follow(context: &CommandContext, options: &str) -> Result<!, CommandError> {
    let mut changes = context.client.watch_incidents();
    let mut shown: BTreeMap<IncidentId, Incident> = BTreeMap::new();
    loop {
        let incident = match changes.next().await {
            Ok(incident) => incident,
            Err(failure @ Failure::Refused(_)) => return Err(failed(failure)),
            Err(failure) => {
                print::print_message(format_args!("{failure}; trying again"));
                continue;
            }
        };
        if context.json {
            print::to_stdout(serde_json::to_value(&incident).unwrap_or_default())?;
            continue;
        }
        let still = without_place(&incident);
        if shown.insert(incident.incident_id, still.clone()) != Some(still) {
            print::to_stdout(format_args!(
                "{}\n",
                format_summary(&incident, options, context.clock.wall())
            ))?;
        }
    }
}

/// Returns an incident without all that changes with the position: also the texts of tasks.
fn without_place(incident: &Incident) -> Incident {
    let mut still = Incident { position: None, address: None, ..incident.clone() };
    still.tasks.iter_mut().for_each(|task| task.read.clear());
    still
}

fn failed(failure: Failure) -> CommandError {
    CommandError::Failed { failure, needs_key: false, found: None }
}

/// Acts as the phone of a caller.
async fn raise(
    context: &CommandContext,
    args: &RaiseArgs,
    nodes: Vec<String>,
    token: Option<Token>,
) -> Result<String, CommandError> {
    let settings = context.client.sos_settings().within_ms(SETTINGS_TIMEOUT_MS).send().await;
    let listeners = settings.map(|settings| settings.listeners).unwrap_or_default();
    let listeners = if listeners.is_empty() { nodes } else { listeners };
    let mut phone = Phone::new(context, args, &listeners, token)?;
    let incident = phone.log.incident();
    if !args.once {
        print::print_message(
            "sending positions until support closes the emergency, or until Ctrl-C",
        );
    }
    tokio::select! {
        ended = phone.send(args) => ended?,
        () = shutdown_signal() => {}
    }
    let Some(state) = phone.log.receipt().map(|receipt| receipt.state) else {
        return Err(CommandError::Sentence(format!(
            "no node has confirmed {incident}, so support may not know of it\n  \
             in a real emergency, call the emergency number"
        )));
    };
    if context.json {
        let state = status_name(&state);
        return Ok(json!({ "incident_id": incident.to_string(), "state": state }).to_string());
    }
    Ok(match state {
        IncidentState::Closed => format!("{incident} is closed"),
        IncidentState::Open | IncidentState::Acknowledged | IncidentState::Unknown => {
            format!("{incident} stays open until support closes it")
        }
    })
}

/// A phone with an emergency.
struct Phone<'a> {
    context: &'a CommandContext,
    log: SosLog,
    sender: SosSender,
    /// The last response that was printed.
    said: Option<(IncidentState, bool)>,
    /// The last reason for a missing response that was printed.
    trouble: String,
}

impl<'a> Phone<'a> {
    fn new(
        context: &'a CommandContext,
        args: &RaiseArgs,
        listeners: &[String],
        token: Option<Token>,
    ) -> Result<Self, CommandError> {
        let transport = Some(Arc::clone(&context.transport));
        let sender = SosSender::new(listeners, token, args.party(), transport);
        let sender = sender.map_err(|error| CommandError::Sentence(error.to_string()))?;
        let mut log = SosLog::new(IncidentId::from_raw(random()?), listeners.len(), 0);
        log.tap(context.clock.wall(), args.tap(), context.clock.mono());
        Ok(Self { context, log, sender, said: None, trouble: String::new() })
    }

    /// Sends positions until support has closed the incident.
    async fn send(&mut self, args: &RaiseArgs) -> Result<(), CommandError> {
        let clock = &self.context.clock;
        loop {
            let every_ms = self.log.position_interval_ms(clock.mono());
            self.sender.exchange(&mut self.log, clock, every_ms).await;
            match self.log.receipt() {
                Some(receipt) => {
                    let news = (receipt.state, receipt.copies >= 2);
                    if self.said.replace(news) != Some(news) && !self.context.json {
                        print::to_stdout(format_receipt(receipt))?;
                    }
                }
                None => self.report_failure(),
            }
            if self.log.is_closed() || args.once && self.log.receipt().is_some() {
                return Ok(());
            }
            self.log.position(clock.wall(), args.at.into());
        }
    }

    /// Prints why no node has accepted the incident, once for each reason.
    fn report_failure(&mut self) {
        let why = self.sender.last_error();
        if self.trouble == why {
            return;
        }
        self.trouble = why.to_owned();
        let next = if why == NoResponse::NoConnection.to_string() {
            "\n  is a node running, and is --node right?"
        } else {
            ""
        };
        print::print_message(format_args!(
            "no node has accepted the emergency yet, trying again: {why}{next}"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Args as _;

    #[test]
    fn all_subcommand_definitions_are_valid() {
        SosArgs::augment_args(clap::Command::new("sos")).debug_assert();
    }
}
