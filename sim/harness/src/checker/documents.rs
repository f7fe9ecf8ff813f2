//! Checks the history of a document. It has every version once, with author and time, and also each
//! version that an operator was told of.

use serde::Deserialize;

/// A page of a history, newest version first.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct VersionsPage {
    pub versions: Vec<Version>,
    /// The `cursor` of the next page. `None` on the last one.
    pub next_cursor: Option<String>,
}

/// A version in a history.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Version {
    /// Its number, from 1.
    pub version: u64,
    /// When it was set, in milliseconds since 1970.
    pub set_at_ms: Option<u64>,
    /// Who set it.
    pub by: String,
    /// Their reason.
    pub why: String,
}

/// A version that an operator was told of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AckedVersion {
    /// Its number.
    pub version: u64,
    /// The reason, which no other version has.
    pub why: String,
}

/// Returns what is wrong with a whole history, newest version first.
pub fn check(acked: &[AckedVersion], history: &[Version]) -> Vec<String> {
    let mut wrong = Vec::new();
    let numbers: Vec<u64> = history.iter().map(|it| it.version).collect();
    let newest = numbers.first().copied().unwrap_or(0);
    if !numbers.iter().copied().eq((1..=newest).rev()) {
        wrong.push(format!("the history has the versions {numbers:?}"));
    }
    for Version { version, set_at_ms, by, why } in history {
        if by.is_empty() || set_at_ms.is_none() {
            wrong.push(format!("version {version} ({why}) has no author or no time"));
        }
    }
    for AckedVersion { version, why } in acked {
        let known = history.iter().filter(|it| it.why == *why).map(|it| it.version);
        let known: Vec<u64> = known.collect();
        if known != [*version] {
            wrong.push(format!("version {version} ({why}) is in the history as {known:?}"));
        }
    }
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(versions: &[u64]) -> Vec<Version> {
        let version = |version: &u64| Version {
            version: *version,
            set_at_ms: Some(1),
            by: "ann".into(),
            why: format!("change {version}"),
        };
        versions.iter().map(version).collect()
    }

    #[test]
    fn a_version_that_is_missing_or_there_twice_is_named() {
        let acked = |version| AckedVersion { version, why: format!("change {version}") };
        assert_eq!(check(&[acked(1), acked(3)], &history(&[3, 2, 1])), Vec::<String>::new());
        assert_eq!(check(&[], &[]), Vec::<String>::new());
        assert_eq!(check(&[acked(2)], &history(&[3, 1])).len(), 2);
        assert_eq!(check(&[acked(2)], &history(&[2, 2, 1])).len(), 2);
        let mut nameless = history(&[1]);
        nameless[0].by.clear();
        assert!(check(&[], &nameless)[0].contains("no author"));
    }
}
