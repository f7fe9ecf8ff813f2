//! Where nodes run: their addresses, and how a program is started there. Loopback is enough for
//! most runs. To cut links, nodes need another sandbox.

use crate::nodes::ports;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fmt, io};

/// The addresses and the disk of a node.
#[derive(Debug, Clone)]
pub struct NodeResources {
    /// The address for clients.
    pub http: SocketAddr,
    /// The address for other nodes.
    pub peer: SocketAddr,
    /// The address that other nodes use, if it differs from `peer`.
    pub advertised: Option<SocketAddr>,
    /// The address for gateways, if the node listens for them.
    pub edge: SocketAddr,
    /// The address for emergencies.
    pub sos: SocketAddr,
    /// Its data directory, if it is not beside its log.
    pub data: Option<PathBuf>,
}

impl NodeResources {
    /// The address that other nodes use.
    pub(crate) fn advertised_address(&self) -> SocketAddr {
        self.advertised.unwrap_or(self.peer)
    }
}

/// Provides addresses and disks for nodes.
pub(crate) trait Sandbox: Send + fmt::Debug {
    /// Provides a place for a new node that will have this node index.
    fn allocate(&mut self, id: usize, node_index: usize) -> io::Result<NodeResources>;
    /// Releases the place of a node that will not return.
    fn release(&mut self, id: usize);
    /// Creates the command that runs a program as this node. The process id must be that of the
    /// program.
    fn command(&self, id: usize, program: &Path) -> Command;
}

/// Free ports of 127.0.0.1.
#[derive(Debug, Default)]
pub(crate) struct Loopback {
    /// All addresses that were ever assigned, so that no two nodes get the same.
    taken: Vec<SocketAddr>,
}

impl Loopback {
    fn allocate_port(&mut self) -> io::Result<SocketAddr> {
        let address = ports::free(&self.taken)?;
        self.taken.push(address);
        Ok(address)
    }
}

impl Sandbox for Loopback {
    fn allocate(&mut self, _id: usize, _node_index: usize) -> io::Result<NodeResources> {
        let http = self.allocate_port()?;
        let peer = self.allocate_port()?;
        let edge = self.allocate_port()?;
        let sos = self.allocate_port()?;
        Ok(NodeResources { http, peer, advertised: None, edge, sos, data: None })
    }

    fn release(&mut self, _id: usize) {}

    fn command(&self, _id: usize, program: &Path) -> Command {
        Command::new(program)
    }
}
