//! What `drive` and `ride` share: they print each event when it happens.

use super::context::CommandContext;
use super::error::CommandError;
use super::tables::{Milliseconds, cash_due};
use crate::commands::word;
use api::client::Failure;
use api::{Transition, Trip, TripStatus};
use node::print;
use proto::MonoMs;
use proto::units::Clock as _;
use serde_json::{Value, json};
use std::time::Duration;

/// The pause between two polls for events.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(500);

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
    pub(super) fn after(&self) -> Milliseconds {
        Milliseconds(self.context.clock.mono().since(self.began))
    }

    /// Prints an event.
    pub(super) fn say(&self, news: ClientEvent) -> Result<(), CommandError> {
        let ClientEvent { event, mut about, text } = news;
        let after = self.after();
        if self.context.json {
            about["event"] = event.into();
            about["after_ms"] = after.0.into();
            print::data(about)?;
        } else {
            let text = print::one_line(&text);
            print::data(format_args!("{:>7.1} s  {text}", after.seconds()))?;
        }
        Ok(())
    }

    /// Returns the response of a read. `None` if the cluster did not respond, which is printed and
    /// is temporary.
    pub(super) fn heard<T>(&self, response: Result<T, Failure>) -> Result<Option<T>, CommandError> {
        match response {
            Ok(heard) => Ok(Some(heard)),
            Err(unsettled @ Failure::OutcomeUnknown(_)) => {
                print::print_message(format_args!(
                    "{:>7.1} s  {unsettled}",
                    self.after().seconds()
                ));
                Ok(None)
            }
            Err(failure) => Err(CommandError::Failed { failure, keyed: false, found: None }),
        }
    }

    /// Returns the response of a change. `None` if it was refused, which is printed.
    pub(super) fn tried<T>(&self, response: Result<T, Failure>) -> Result<Option<T>, CommandError> {
        let Err(Failure::Refused(refused)) = response else { return self.heard(response) };
        self.say(ClientEvent {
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
    let news = new.map(|step| news_of(trip, step)).collect();
    *seen = trip.transitions.iter().map(|step| step.sequence).max().unwrap_or(0).max(*seen);
    news
}

fn news_of(trip: &Trip, step: &Transition) -> ClientEvent {
    let status = word(&step.to);
    let by = word(&step.by);
    let why = if step.reason.is_empty() { String::new() } else { format!(": {}", step.reason) };
    let cash = cash_due(trip).filter(|_| step.to == TripStatus::Completed);
    let cash = cash.map_or(String::new(), |due| format!("; the rider pays {due} in cash"));
    ClientEvent {
        event: "trip",
        about: json!({ "trip_id": trip.trip_id.to_string(), "status": status, "by": by }),
        text: format!("{} {status} by {by}{why}{cash}", trip.trip_id),
    }
}
