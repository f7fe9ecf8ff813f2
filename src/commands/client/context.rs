//! The client of the cluster that the commands share, and how its responses are printed.

use super::args::{ConnectionArgs, IdempotencyArgs};
use super::error::CommandError;
use api::client::{Call, Client, Config, Failure, Transport, Unreadable, connections};
use forwarding::clock::SystemClock;
use forwarding::random::SeededRandom;
use proto::WallMs;
use proto::units::Clock as _;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::sync::Arc;

/// Returns random bits.
pub(in crate::commands) fn random() -> Result<u128, CommandError> {
    let rng = SeededRandom::from_os().map_err(|error| {
        CommandError::Sentence(format!(
            "failed to get random bytes from the operating system: {error}"
        ))
    })?;
    Ok(rng.random_u128())
}

/// The client, its clock, and the output format.
#[derive(Debug)]
pub(in crate::commands) struct CommandContext {
    pub(in crate::commands) client: Client,
    pub(in crate::commands) transport: Arc<dyn Transport>,
    pub(in crate::commands) clock: SystemClock,
    pub(in crate::commands) json: bool,
}

impl CommandContext {
    pub(in crate::commands) fn new(connection: ConnectionArgs) -> Result<Self, CommandError> {
        let token = connection.token()?;
        let ConnectionArgs { node, json, bearer } = connection;
        let transport = connections(bearer.authorities());
        let transport = transport.map_err(|error| CommandError::Sentence(error.to_string()))?;
        let config =
            Config { transport: Some(Arc::clone(&transport)), ..Config::new(node, random()?) };
        let clock = SystemClock::new();
        let client = Client::new(Config { token, ..config }, Arc::new(clock.clone()));
        let client = client.map_err(|error| CommandError::Sentence(error.to_string()))?;
        Ok(Self { client, transport, clock, json })
    }

    /// Sends a request and returns the response.
    pub(super) async fn request<T: DeserializeOwned + Send>(
        &self,
        call: Call<'_, T>,
    ) -> Result<T, CommandError> {
        let needs_key = call.is_change();
        call.send().await.map_err(|failure| CommandError::Failed {
            failure,
            needs_key,
            found: None,
        })
    }

    /// Sends a request and returns the response as JSON or as a table.
    pub(in crate::commands) async fn show<T: DeserializeOwned + Send>(
        &self,
        call: Call<'_, T>,
        table: impl FnOnce(&T, WallMs) -> String,
    ) -> Result<String, CommandError> {
        let response: Value = self.request(call.read_as()).await?;
        self.format_response(response, table)
    }

    /// Sends a change, under the given key if there is one. Returns the response as JSON or as a
    /// table.
    pub(super) async fn change<T: DeserializeOwned + Send>(
        &self,
        call: Call<'_, T>,
        IdempotencyArgs { key }: IdempotencyArgs,
        table: impl FnOnce(&T, WallMs) -> String,
    ) -> Result<String, CommandError> {
        let call = match key {
            Some(key) => call.with_key(key),
            None => call,
        };
        self.show(call, table).await
    }

    /// Reads all pages of a list. Returns the entries that they have under `name`.
    pub(in crate::commands) async fn pages<'a>(
        &self,
        name: &str,
        page: impl Fn(Option<&str>) -> Call<'a, Value>,
    ) -> Result<Value, CommandError> {
        let mut all: Vec<Value> = Vec::new();
        let mut cursor: Option<String> = None;
        loop {
            let mut response = self.request(page(cursor.as_deref())).await?;
            if let Value::Array(some) = response[name].take() {
                all.extend(some);
            }
            let Some(next) = response["next_cursor"].as_str() else { return Ok(Value::Array(all)) };
            cursor = Some(next.to_owned());
        }
    }

    /// Formats a response as JSON or as a table.
    pub(in crate::commands) fn format_response<T: DeserializeOwned>(
        &self,
        response: Value,
        table: impl FnOnce(&T, WallMs) -> String,
    ) -> Result<String, CommandError> {
        if self.json {
            return Ok(format!("{response:#}"));
        }
        let read = serde_json::from_value(response).map_err(|error| {
            let unreadable = Unreadable { status: 200, detail: error.to_string() };
            CommandError::Failed {
                failure: Failure::from(unreadable),
                needs_key: false,
                found: None,
            }
        })?;
        Ok(table(&read, self.clock.wall()))
    }
}
