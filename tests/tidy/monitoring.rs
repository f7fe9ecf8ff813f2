//! The alert rules, their runbooks and the dashboard name only metrics and labels that nodes have,
//! and each alert has a runbook.

use crate::{anchor, fail_if_any, headings, root};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::read_to_string;

/// Labels that Prometheus adds, or that belong to its functions.
const BUILTIN_LABELS: [&str; 5] = ["job", "instance", "region", "le", "alertname"];
/// The runbooks, from the root and from the folder in which the packages install the documents.
const RUNBOOKS: &str = "docs/guides/operators/runbooks.md";
const INSTALLED: &str = "file:///usr/share/doc/hansom";

/// Returns the labels of each metric, from the list that a test of `node` writes.
fn metrics() -> BTreeMap<String, BTreeSet<String>> {
    let list = read_to_string(root().join("docs/monitoring/metrics.md")).unwrap();
    let rows = list.lines().filter_map(|line| line.strip_prefix("| `"));
    let rows = rows.map(|row| {
        let (name, rest) = row.split_once('`').unwrap();
        let labels = rest.split('|').nth(2).unwrap().split(',');
        let labels = labels.map(|label| label.trim().trim_matches('`').to_owned());
        (name.to_owned(), labels.filter(|label| !label.is_empty()).collect())
    });
    rows.collect()
}

/// Returns the name of a metric without the end that a histogram gives to its series.
fn family<'a>(name: &'a str, metrics: &BTreeMap<String, BTreeSet<String>>) -> &'a str {
    let ends = ["_bucket", "_sum", "_count"];
    let histogram = ends.iter().find_map(|end| name.strip_suffix(end));
    histogram.filter(|name| metrics.contains_key(*name)).unwrap_or(name)
}

/// Returns the metrics in a text, each with the labels in the braces behind it.
fn selectors(text: &str) -> Vec<(&str, Vec<&str>)> {
    let part_of_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let mut found = Vec::new();
    let mut rest = text;
    while let Some(at) = rest.find("hansom_").into_iter().chain(rest.find("process_")).min() {
        rest = &rest[at..];
        let end = rest.find(|c| !part_of_name(c)).unwrap_or(rest.len());
        let name = &rest[..end];
        rest = &rest[end..];
        let braces = rest.strip_prefix('{').and_then(|inner| inner.split_once('}'));
        let pairs = braces.map_or("", |(inner, _)| inner).split(',');
        let labels = pairs.filter_map(|pair| pair.split(['=', '!']).next());
        found.push((name, labels.map(str::trim).filter(|label| !label.is_empty()).collect()));
    }
    found
}

#[test]
fn alerts_and_dashboard_name_only_metrics_that_exist() {
    let metrics = metrics();
    assert!(metrics.len() > 50, "{metrics:?}");
    let mut wrong = Vec::new();
    for file in
        ["alerts.yml", "alerts_test.yml", "dashboard.json", "../guides/operators/runbooks.md"]
    {
        let text = read_to_string(root().join("docs/monitoring").join(file)).unwrap();
        let found = selectors(&text);
        assert!(found.len() > 20, "{file}: {found:?}");
        for (name, labels) in found {
            let Some(known) = metrics.get(family(name, &metrics)) else {
                wrong.push(format!("{file}: {name}"));
                continue;
            };
            let unknown = labels
                .iter()
                .filter(|label| !BUILTIN_LABELS.contains(label) && !known.contains(**label));
            wrong.extend(unknown.map(|label| format!("{file}: {name}{{{label}}}")));
        }
        // `sum by (job, stage)`: some metric has each of these labels.
        for by in text.split(" by (").skip(1).filter_map(|rest| rest.split(')').next()) {
            let known = |label: &str| {
                BUILTIN_LABELS.contains(&label)
                    || metrics.values().any(|known| known.contains(label))
            };
            let unknown = by.split(',').map(str::trim).filter(|label| !known(label));
            wrong.extend(unknown.map(|label| format!("{file}: by ({label})")));
        }
    }
    fail_if_any(&wrong, "not in docs/monitoring/metrics.md:");
}

#[test]
fn each_alert_links_to_its_runbook_and_each_runbook_has_an_alert() {
    let rules = read_to_string(root().join("docs/monitoring/alerts.yml")).unwrap();
    let runbooks = read_to_string(root().join(RUNBOOKS)).unwrap();
    let mut sections: BTreeSet<&str> =
        headings(&runbooks).filter(|heading| heading.starts_with("Hansom")).collect();
    assert!(sections.len() > 50, "{sections:?}");
    let mut wrong = Vec::new();
    for rule in rules.split("- alert: ").skip(1) {
        let name = rule.lines().next().unwrap();
        let link = format!("runbook_url: {INSTALLED}/{RUNBOOKS}#{}", anchor(name));
        if !rule.lines().any(|line| line.trim() == link) {
            wrong.push(format!("{name} lacks the annotation `{link}`"));
        }
        if !sections.remove(name) {
            wrong.push(format!("{name} has no section in {RUNBOOKS}"));
        }
    }
    wrong.extend(sections.iter().map(|name| format!("the section {name} has no alert")));
    fail_if_any(&wrong, "alerts and runbooks differ:");
}
