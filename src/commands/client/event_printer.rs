//! What `drive` and `ride` share: they print each event when it happens.

use super::context::CommandContext;
use super::error::CommandError;
use super::tables::{Milliseconds, cash_due};
use crate::commands::status_name;
use api::client::Failure;
use api::{Transition, Trip, TripStatus};
use node::print;
use proto::MonoMs;
use proto::units::Clock as _;
use serde_json::{Value, json};
use std::time::Duration;

/// The pause between two polls for events.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// An event, as a line for people and as an object for programs.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct ClientEvent {
    pub(super) event: &'static str,
    pub(super) about: Value,
    pub(super) text: String,
}

/// The output of `drive` or `ride`, with the time since its start.
#[derive(Debug)]
pub(super) struct EventPrinter<'a> {
    pub(super) context: &'a CommandContext,
    began: MonoMs,
}

impl<'a> EventPrinter<'a> {
    pub(super) fn new(context: &'a CommandContext) -> Self {
        Self { context, began: context.clock.mono() }
    }

    /// Returns the time since the start.
    pub(super) fn elapsed(&self) -> Milliseconds {
        Milliseconds(self.context.clock.mono().since(self.began))
    }

    /// Prints an event.
    pub(super) fn print(&self, news: ClientEvent) -> Result<(), CommandError> {
        let ClientEvent { event, mut about, text } = news;
        let after = self.elapsed();
        if self.context.json {
            about["event"] = event.into();
            about["after_ms"] = after.0.into();
            print::to_stdout(about)?;
        } else {
            let text = print::one_line(&text);
            print::to_stdout(format_args!("{:>7.1} s  {text}", after.seconds()))?;
        }
        Ok(())
    }

    /// Returns the response of a read. `None` if the cluster did not respond, which is printed and
    /// is temporary.
    pub(super) fn read_result<T>(
        &self,
        response: Result<T, Failure>,
    ) -> Result<Option<T>, CommandError> {
        match response {
            Ok(response) => Ok(Some(response)),
            Err(unsettled @ Failure::OutcomeUnknown(_)) => {
                print::print_message(format_args!(
                    "{:>7.1} s  {unsettled}",
                    self.elapsed().seconds()
                ));
                Ok(None)
            }
            Err(failure) => Err(CommandError::Failed { failure, needs_key: false, found: None }),
        }
    }

    /// Returns the response of a change. `None` if it was refused, which is printed.
    pub(super) fn write_result<T>(
        &self,
        response: Result<T, Failure>,
    ) -> Result<Option<T>, CommandError> {
        let Err(Failure::Refused(refused)) = response else { return self.read_result(response) };
        self.print(ClientEvent {
            event: "refused",
            about: json!({ "code": refused.code.as_str(), "detail": refused.detail }),
            text: refused.to_string(),
        })?;
        Ok(None)
    }
}

/// Returns the steps of a trip that were not printed yet. `seen` is the number of the last printed
/// step.
pub(super) fn steps(seen: &mut u32, trip: &Trip) -> Vec<ClientEvent> {
    let new = trip.transitions.iter().filter(|step| step.sequence > *seen);
    let news = new.map(|step| step_event(trip, step)).collect();
    *seen = trip.transitions.iter().map(|step| step.sequence).max().unwrap_or(0).max(*seen);
    news
}

fn step_event(trip: &Trip, step: &Transition) -> ClientEvent {
    let status = status_name(&step.to);
    let by = status_name(&step.by);
    let why = if step.reason.is_empty() { String::new() } else { format!(": {}", step.reason) };
    let cash = cash_due(trip).filter(|_| step.to == TripStatus::Completed);
    let cash = cash.map_or(String::new(), |due| format!("; the rider pays {due} in cash"));
    ClientEvent {
        event: "trip",
        about: json!({ "trip_id": trip.trip_id.to_string(), "status": status, "by": by }),
        text: format!("{} {status} by {by}{why}{cash}", trip.trip_id),
    }
}
