//! Tokens from `hansom token`, and clusters that require them.

use crate::support::nodes::{Cluster, hansom};
use reqwest::header::{AUTHORIZATION, HeaderMap};
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;
use testkit::now_ms;

/// Keys that the tool created, and the tokens that it generates with them.
pub(crate) struct Issuer(TempDir);

impl Issuer {
    pub(crate) fn new() -> Self {
        let issuer = Self(tempfile::tempdir().unwrap());
        issuer.new_key("first");
        issuer
    }
    pub(crate) fn keys(&self) -> PathBuf {
        self.0.path().join("keys.json")
    }
    pub(crate) fn new_key(&self, kid: &str) {
        let mut tool = hansom();
        tool.args(["token", "new-key", "--kid", kid, "--keys"]).arg(self.keys());
        assert!(tool.status().unwrap().success());
    }
    pub(crate) fn token(&self, role: &str, subject: Option<&str>) -> String {
        self.sign("--hours=1", role, subject)
    }
    /// Returns an expired token that nodes accept for `left_s` more seconds. They accept a token
    /// for half a minute after its end, because clocks differ.
    pub(crate) fn token_for(&self, left_s: u64, role: &str, subject: Option<&str>) -> String {
        let expires_at = now_ms() / 1_000 + left_s - 30;
        self.sign(&format!("--expires-at={expires_at}"), role, subject)
    }
    /// Returns a link that opens the console at a site as an operator.
    pub(crate) fn link(&self, site: &str) -> String {
        self.sign(&format!("--link={site}"), "operator", None)
    }
    /// Returns a token. `until` is a flag that says when it expires.
    pub(crate) fn sign(&self, until: &str, role: &str, subject: Option<&str>) -> String {
        let mut tool = hansom();
        tool.args(["token", "mint", until]);
        tool.args(["--role", role, "--keys"]).arg(self.keys());
        tool.args(subject.map(|id| format!("--subject={id}")));
        command_output(&mut tool)
    }
}

fn command_output(tool: &mut Command) -> String {
    let output = tool.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Returns the headers of requests that send this token.
pub(crate) fn authorization(token: &str) -> HeaderMap {
    [(AUTHORIZATION, format!("Bearer {token}").parse().unwrap())].into_iter().collect()
}

/// Starts a cluster that requires tokens. Requests without a token of their own use an operator's.
pub(crate) async fn cluster(issuer: &Issuer) -> Cluster {
    cluster_with(issuer, &[]).await
}

/// Starts a cluster that requires tokens, with more flags.
pub(crate) async fn cluster_with(issuer: &Issuer, flags: &[&str]) -> Cluster {
    let keys = format!("--auth-keys={}", issuer.keys().display());
    let headers = authorization(&issuer.token("operator", None));
    Cluster::start_for(3, &[&[keys.as_str()], flags].concat(), headers).await
}
