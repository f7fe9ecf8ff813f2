//! The configuration of a member.

use crate::member::Member;
use crate::ring::WEIGHT_MAX;
use crate::split::SplitTable;
use std::net::SocketAddr;

/// The longest zone and version, in bytes, because they are sent with gossip.
pub const NAME_LEN_MAX: usize = 64;

/// The configuration of a member.
#[derive(Debug, Clone)]
pub struct Config {
    /// The cluster's name and id. Gossip of other clusters is dropped.
    pub cluster: String,
    /// This member's properties for the others. `start` sets `split_version` from `splits`.
    pub me: Member,
    /// Where other members probably are. [`crate::Membership::set_seeds`] replaces them later.
    pub seeds: Vec<SocketAddr>,
    pub splits: SplitTable,
}

/// Why a configuration was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The weight is above [`WEIGHT_MAX`].
    #[error("weight must be at most {WEIGHT_MAX}")]
    Weight,
    /// A name is too long or the cluster's is empty.
    #[error("the cluster must have a name, and zone and version at most {NAME_LEN_MAX} bytes")]
    Name,
}

impl Config {
    /// Checks everything that needs no network. `start` does the same.
    pub fn check(&self) -> Result<(), ConfigError> {
        if self.me.weight > WEIGHT_MAX {
            return Err(ConfigError::Weight);
        }
        if self.cluster.is_empty() || self.me.zone.len().max(self.me.version.len()) > NAME_LEN_MAX {
            return Err(ConfigError::Name);
        }
        Ok(())
    }
}
