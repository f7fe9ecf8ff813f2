//! Logging: lines go to stderr, through the configured filter.

use tracing_subscriber::filter::{self, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, fmt, registry};

/// Why logging did not start.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The filter has a syntax error.
    #[error("{0}")]
    Filter(#[from] filter::ParseError),
    /// A level stands after a target without a name.
    #[error("a target has no name; write a level, or target=level, ...")]
    NoTarget,
    /// This process has a logger already.
    #[error("this process has a logger already")]
    Twice,
}

/// Checks the syntax of a filter.
pub(crate) fn check(filter: &str) -> Result<(), LogError> {
    targets(filter).map(drop)
}

fn targets(filter: &str) -> Result<Targets, LogError> {
    let targets: Targets = filter.parse()?;
    if targets.iter().any(|(target, _)| target.is_empty()) {
        return Err(LogError::NoTarget);
    }
    Ok(targets)
}

/// Starts the logging of this process.
pub fn start(filter: &str, format: LogFormat) -> Result<(), LogError> {
    let filter = targets(filter)?;
    let lines = fmt::layer().with_writer(std::io::stderr);
    let lines = match format {
        LogFormat::Text => lines.with_ansi(false).boxed(),
        LogFormat::Json => lines.json().boxed(),
    };
    if format == LogFormat::Json {
        std::panic::set_hook(Box::new(|panic| log_as_json(&panic.to_string())));
    }
    registry().with(filter).with(lines).try_init().map_err(|_| LogError::Twice)
}

/// Writes an error as a line of JSON, whatever the filter is, and also before logging has started.
pub(crate) fn log_as_json(message: &str) {
    let logger = registry().with(fmt::layer().with_writer(std::io::stderr).json());
    tracing::subscriber::with_default(logger, || tracing::error!("{message}"));
}

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Lines for people
    Text,
    /// One JSON object per line
    Json,
}
