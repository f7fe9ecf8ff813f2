//! The metrics and the dashboard of `docs/monitoring`, with a real Prometheus.

use crate::support::nodes::Cluster;
use crate::support::skip::{PROMETHEUS, has};
use reqwest::Url;
use reqwest::header::{HeaderName, HeaderValue};
use serde_json::{Value, json};
use sim_processes::nodes::process::KillOnDrop;
use std::io::Write as _;
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::time::Duration;
use testkit::{Ride, eventually, free_address};
use tokio::time::sleep;

const DASHBOARD: &str = include_str!("../../docs/monitoring/dashboard.json");

/// A Prometheus that reads the nodes once a second.
struct Prometheus {
    _child: KillOnDrop,
    at: SocketAddr,
    _directory: tempfile::TempDir,
}

impl Prometheus {
    fn watch(cluster: &Cluster) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let targets: Vec<String> =
            cluster.running().iter().map(|node| cluster.http(*node).to_string()).collect();
        // JSON is YAML.
        let config = json!({
            "global": { "scrape_interval": "1s" },
            "scrape_configs": [{ "job_name": "hansom", "static_configs": [{ "targets": targets }] }],
        });
        let file = directory.path().join("prometheus.yml");
        std::fs::write(&file, config.to_string()).unwrap();
        let at = free_address();
        let child = Command::new("prometheus")
            .arg(format!("--config.file={}", file.display()))
            .arg(format!("--storage.tsdb.path={}", directory.path().join("data").display()))
            .arg(format!("--web.listen-address={at}"))
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        Self { _child: KillOnDrop(child), at, _directory: directory }
    }

    /// Returns the results of a query. `None` if Prometheus does not respond yet.
    async fn request(&self, query: &str) -> Option<Vec<Value>> {
        let url = format!("http://{}/api/v1/query", self.at);
        let url = Url::parse_with_params(&url, [("query", query)]).unwrap();
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let response: Value = client.get(url).send().await.ok()?.json().await.ok()?;
        assert_ne!(response["status"], "error", "{query}: {response}");
        response["data"]["result"].as_array().cloned()
    }
}

/// Returns the older text format, which `promtool check metrics` reads. There, a counter has the
/// same name in all lines.
fn older_format(text: &str) -> String {
    let kinds = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    let counters: Vec<&str> =
        kinds.filter(|(_, kind)| *kind == "counter").map(|(name, _)| name).collect();
    let rename = |line: &str| {
        let words: Vec<&str> = line.splitn(4, ' ').collect();
        if let ["#", what, name, rest] = words[..]
            && counters.contains(&name)
        {
            return format!("# {what} {name}_total {rest}\n");
        }
        format!("{line}\n")
    };
    text.lines().map(rename).collect()
}

#[tokio::test]
async fn prometheus_accepts_the_names_and_every_panel_has_data_after_a_ride() {
    if !has("prometheus", PROMETHEUS) || !has("promtool", PROMETHEUS) {
        return;
    }
    let version = HeaderName::from_static("x-app-version");
    let headers = [(version, HeaderValue::from_static("rider/1.0"))].into_iter().collect();
    let cluster = Cluster::start_for(3, &[], headers).await;
    let prometheus = Prometheus::watch(&cluster);
    let Ride { driver, trip, .. } = cluster.assigned_ride(2).await;
    cluster.step(&driver, &trip, &["start", "end"]).await;

    let text = cluster.get(1, "/metrics").await.expect(200).text;
    let mut promtool = Command::new("promtool")
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    promtool.stdin.take().unwrap().write_all(older_format(&text).as_bytes()).unwrap();
    let checked = promtool.wait_with_output().unwrap();
    assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stderr));

    let dashboard: Value = serde_json::from_str(DASHBOARD).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    let targets = panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten();
    for target in targets {
        let query = target["expr"].as_str().unwrap();
        let query = query.replace("$__rate_interval", "1m").replace("$region", ".*");
        eventually(&format!("there is data for {query}"), async || {
            let found = prometheus.request(&query).await.unwrap_or_default();
            if found.is_empty() {
                sleep(Duration::from_millis(200)).await;
            }
            (!found.is_empty()).then_some(())
        })
        .await;
    }
}
