//! A port on the loopback of a node that has a network of its own. It leads to the same port of
//! this process, so that the node finds a service on its own machine.

use super::addresses::{HUB_ADDRESS, LOCAL_PORT};
use std::io;
use std::time::Duration;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// The pause after the system could not accept a connection.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The port of one node, until it is dropped.
#[derive(Debug)]
pub(super) struct LocalPort {
    _task: JoinSet<()>,
}

impl LocalPort {
    /// Opens the port in the namespace of this node.
    pub(super) fn open(id: usize) -> io::Result<Self> {
        let listener = listen_in(id)?;
        listener.set_nonblocking(true)?;
        let mut task = JoinSet::new();
        task.spawn(forward(TcpListener::from_std(listener)?));
        Ok(Self { _task: task })
    }
}

/// Forwards all connections. The service limits their number.
async fn forward(listener: TcpListener) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        let Ok((mut node, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        connections.spawn(async move {
            if let Ok(mut service) = TcpStream::connect((HUB_ADDRESS, LOCAL_PORT)).await {
                // An error is a lost connection, which the node sees too.
                let _ended = copy_bidirectional(&mut node, &mut service).await;
            }
        });
    }
}

/// Listens in the namespace of a node. Only a thread that ends at once enters it, and the listener
/// stays there.
#[cfg(target_os = "linux")]
fn listen_in(id: usize) -> io::Result<std::net::TcpListener> {
    use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
    use std::os::fd::AsFd as _;
    let namespace = std::fs::File::open(format!("/run/netns/n{id}"))?;
    let listen = move || -> io::Result<std::net::TcpListener> {
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
        std::net::TcpListener::bind((std::net::Ipv4Addr::LOCALHOST, LOCAL_PORT))
    };
    let ended = std::thread::spawn(listen).join();
    ended.unwrap_or_else(|_| Err(io::Error::other("the thread has panicked")))
}

#[cfg(not(target_os = "linux"))]
fn listen_in(_: usize) -> io::Result<std::net::TcpListener> {
    Err(io::ErrorKind::Unsupported.into())
}
