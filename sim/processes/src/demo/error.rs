//! Errors of `hansom demo`.

use crate::nodes::process::ClusterError;
use roads::{BuildError, FileError, SourceError};
use sim_harness::clients::context::WorkloadError;
use std::path::{Path, PathBuf};

/// Why a run has no verdict.
#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    /// The flags do not fit together. Exit status 2.
    #[error("{0}")]
    Usage(String),
    /// A file of the city cannot be used. Exit status 2.
    #[error("{0}")]
    File(Box<dyn std::error::Error + Send + Sync>),
    /// The nodes or the clients failed.
    #[error("{source}\nlogs are in {directory}\n{log_tails}", directory = directory.display())]
    Failed {
        source: Box<Failure>,
        /// The directory with the logs.
        directory: PathBuf,
        /// The last lines of each log.
        log_tails: String,
    },
    /// The operating system refused something.
    #[error("cannot {what}: {source}")]
    System {
        /// The action that failed.
        what: String,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The run was interrupted with ctrl-c or SIGTERM.
    #[error("interrupted; all nodes were stopped")]
    Interrupted,
}

impl DemoError {
    /// Whether a flag or a file of the caller is wrong.
    pub const fn is_usage(&self) -> bool {
        match self {
            Self::Usage(_) | Self::File(_) => true,
            Self::Failed { .. } | Self::System { .. } | Self::Interrupted => false,
        }
    }
}

impl From<SourceError> for DemoError {
    fn from(error: SourceError) -> Self {
        Self::File(Box::new(error))
    }
}

impl From<BuildError> for DemoError {
    fn from(error: BuildError) -> Self {
        Self::File(Box::new(error))
    }
}

impl From<FileError> for DemoError {
    fn from(error: FileError) -> Self {
        Self::File(Box::new(error))
    }
}

/// What failed while the nodes ran.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// A node failed.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The clients could not run.
    #[error(transparent)]
    Workload(#[from] WorkloadError),
}

impl Failure {
    pub(crate) fn with_logs(self, directory: &Path, log_tails: String) -> DemoError {
        let source = Box::new(self);
        let directory = directory.to_path_buf();
        DemoError::Failed { source, directory, log_tails }
    }
}
