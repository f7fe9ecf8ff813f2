//! The emulator of the payment service, as a process of its own.

use crate::support::commands::run;
use crate::support::nodes::{Cluster, hansom, table_from};
use reqwest::Client;
use serde_json::{Value, json};
use sim_processes::nodes::process::KillOnDrop;
use std::collections::BTreeSet;
use tempfile::NamedTempFile;
use testkit::{eventually, free_address};

/// Returns the number of an object, with which its id ends. The service counts all objects that it
/// creates, so a later one has a greater number.
fn number(id: &Value) -> Option<u32> {
    let id = id.as_str()?;
    id.get(id.len().checked_sub(8)?..)?.parse().ok()
}

/// A running emulator. Dropping it stops the process.
pub(crate) struct Emulator {
    _child: KillOnDrop,
    url: String,
    /// The file for the table `payments`, which the emulator prints.
    file: NamedTempFile,
    client: Client,
}

impl Emulator {
    /// Starts an emulator that sends its events to these nodes.
    pub(crate) async fn start(nodes: &[String]) -> Self {
        Self::start_with(nodes, &[]).await
    }

    /// Starts the emulator with further flags.
    pub(crate) async fn start_with(nodes: &[String], flags: &[&str]) -> Self {
        let file = NamedTempFile::new().unwrap();
        let address = free_address().to_string();
        let mut command = hansom();
        command.args(["payments", "emulate", "--listen", &address]).args(flags);
        if !nodes.is_empty() {
            command.args(["--node", &nodes.join(",")]);
        }
        let child = KillOnDrop(command.stdout(file.reopen().unwrap()).spawn().unwrap());
        let client = Client::builder().no_proxy().build().unwrap();
        let emulator = Self { _child: child, url: format!("http://{address}"), file, client };
        eventually("the emulator has printed its settings", async || {
            let text = std::fs::read_to_string(emulator.file()).unwrap();
            serde_json::from_str::<Value>(&text).ok()
        })
        .await;
        emulator
    }

    /// Returns the path of the file for the table `payments`.
    pub(crate) fn file(&self) -> &str {
        self.file.path().to_str().unwrap()
    }

    /// Sends a request as the service's SDK does in an app.
    pub(crate) async fn app(&self, path: &str, form: &[(&str, &str)]) {
        let request = self.client.post(format!("{}{path}", self.url)).form(form);
        let response = request.send().await.unwrap();
        assert!(response.status().is_success(), "{path}: {}", response.text().await.unwrap());
    }

    async fn newest_intents(&self) -> Value {
        let settings = std::fs::read_to_string(self.file()).unwrap();
        let settings: Value = serde_json::from_str(&settings).unwrap();
        let url = format!("{}/v1/payment_intents?limit=100", self.url);
        let list = self.client.get(url).bearer_auth(settings[0]["api_key"].as_str().unwrap());
        list.send().await.unwrap().json().await.unwrap()
    }

    /// Returns the ids of the newest hundred payments.
    pub(crate) async fn payments(&self) -> BTreeSet<String> {
        let list = self.newest_intents().await;
        let id = |intent: &Value| intent["metadata"]["payment"].as_str().unwrap().to_owned();
        list["data"].as_array().unwrap().iter().map(id).collect()
    }

    /// Returns how many payments were under way at the same time, at most. It reads the newest
    /// hundred.
    pub(crate) async fn peak_concurrency(&self) -> usize {
        let list = self.newest_intents().await;
        let intents = list["data"].as_array().unwrap().iter();
        let span = |it: &Value| Some((number(&it["id"])?, number(&it["latest_charge"])?));
        let spans: Vec<(u32, u32)> = intents.filter_map(span).collect();
        let under_way =
            |at: u32| spans.iter().filter(|(from, to)| (*from..*to).contains(&at)).count();
        spans.iter().map(|(from, _)| under_way(*from)).max().unwrap()
    }

    /// Saves a test card for a rider. Returns the `setup`.
    pub(crate) async fn save_card(&self, cluster: &Cluster, rider: &str, card: &str) -> String {
        let path = format!("/v1/riders/{rider}/card");
        let start = cluster.request(cluster.any(), &format!("POST {path}")).rider(rider);
        let started = start.send().await.expect(201);
        let setup = started.text("setup");
        let confirm = format!("/v1/setup_intents/{setup}/confirm");
        let secret = started.text("client_secret");
        self.app(&confirm, &[("client_secret", &secret), ("payment_method", card)]).await;
        if card == "pm_card_authenticationRequired" {
            self.app(&confirm, &[("client_secret", &secret)]).await;
        }
        let saved = cluster.request(cluster.any(), &format!("PUT {path}")).rider(rider);
        let saved = saved.json(&json!({ "setup": setup })).send().await.expect(200);
        assert!(saved.json["card"]["last4"].is_string(), "{}", saved.text);
        setup
    }
}

impl Cluster {
    /// Lets all nodes charge riders' cards, also for rides in which no car moves. A booking may
    /// also name `CASH`.
    pub(crate) async fn enable_card_payments(&self) {
        self.set_policy(json!({ "payment_methods": ["CARD", "CASH"], "top_speed_kmh": 0 })).await;
    }
}

/// Runs `hansom payments reconcile`. Returns its status and output.
pub(crate) async fn reconcile(cluster: &Cluster, emulator: &Emulator) -> (i32, String) {
    let mut command = hansom();
    let node = format!("http://{}", cluster.http(cluster.any()));
    command.args([
        "payments",
        "reconcile",
        &table_from("payments", emulator.file()),
        "--node",
        &node,
    ]);
    let (status, out, stderr) = run(command).await;
    (status, format!("{out}{stderr}"))
}
