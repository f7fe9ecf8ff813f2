//! A network namespace for each node, joined by a bridge in a namespace of this process. So routing
//! and TCP are real, and the host's network is out of reach. Nothing remains when the process ends,
//! even if it is killed, because the names are in a file system that only this process can see.
//!
//! Many kernels lack the usual tools, so others replace them. A silent cut gives the receiver an
//! unused hardware address. A refused link is a blackhole route. A slow link is a tunnel (VXLAN)
//! whose other end is [`super::relay`].

use super::local_port::LocalPort;
use super::relay::Relay;
use super::{CutMode, Link, LinkState, LinkStates};
use crate::chaos::network::addresses::{HUB_ADDRESS, TUNNEL_PORT, address};
use crate::nodes::process::{NodeResources, Sandbox};
use parking_lot::Mutex;
use sim_harness::random::SeededRng;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

/// Tests everything that is needed, before this kind of network is chosen.
const CAPABILITY_CHECK_SCRIPT: &str = "ip link set lo up && ip link add hub type bridge && mount -t tmpfs none /run \
    && mkdir -p /run/netns && ip netns add n1 && setpriv --pdeathsig KILL \
    nsenter --net=/run/netns/n1 true && ip link add slow type vxlan id 77 dstport 4789 \
    remote 10.77.255.254";
/// Creates the bridge that connects all nodes.
const BRIDGE_SCRIPT: &str = "set -e; mount -t tmpfs none /run; mkdir -p /run/netns; ip link set lo up; \
    ip link add hub type bridge; ip addr add 10.77.255.254/16 dev hub; ip link set hub up";

const HTTP_PORT: u16 = 8001;
const PEER_PORT: u16 = 7101;
const EDGE_PORT: u16 = 7201;
const SOS_PORT: u16 = 9001;

/// A hardware address that no node has.
const UNUSED_MAC_ADDRESS: &str = "02:79:00:00:00:00";

/// The nodes' namespaces. Clones are cheap.
#[derive(Debug, Clone)]
pub(in super::super) struct Namespaces(Arc<NamespacesState>);

#[derive(Debug)]
struct NamespacesState {
    states: Arc<LinkStates>,
    /// The node index and the path of the small disk, if there is one.
    small: Option<(usize, PathBuf)>,
    /// By the number of the node.
    local_ports: Mutex<BTreeMap<usize, LocalPort>>,
    _relay: Relay,
}

/// Returns the `unshare` arguments that create the namespaces, or why they are not permitted.
fn unshare_args() -> Result<Vec<&'static str>, String> {
    let mut words = vec!["--net", "--mount", "--propagation", "private"];
    if !rustix::process::geteuid().is_root() {
        words.splice(0..0, ["--user", "--map-root-user"]);
    }
    let tried =
        Command::new("unshare").args(&words).args(["sh", "-c", CAPABILITY_CHECK_SCRIPT]).output();
    let tried = tried.map_err(|error| format!("unshare: {error}"))?;
    if tried.status.success() {
        return Ok(words);
    }
    let output_text = String::from_utf8_lossy(&tried.stderr);
    Err(output_text.lines().next().unwrap_or("refused without a message").to_owned())
}

/// Checks whether namespaces are permitted. The error says why not.
pub(in super::super) fn permitted() -> Result<(), String> {
    unshare_args().map(drop)
}

/// Continues as the same process in its own namespaces, with one additional flag. Returns only if
/// that fails.
pub(in super::super) fn enter(flag: &str) -> io::Error {
    let words = match unshare_args() {
        Ok(words) => words,
        Err(why) => return io::Error::other(why),
    };
    let program = match std::env::current_exe() {
        Ok(program) => program,
        Err(error) => return error,
    };
    let arguments = std::env::args_os().skip(1);
    Command::new("unshare").args(words).arg(program).args(arguments).arg(flag).exec()
}

impl Namespaces {
    /// Creates the bridge. This process must be in its own namespaces, see [`enter`].
    pub(in super::super) async fn new(
        small: Option<(usize, PathBuf)>,
        rng: SeededRng,
    ) -> io::Result<Self> {
        run_shell(BRIDGE_SCRIPT)?;
        let states: Arc<LinkStates> = Arc::default();
        let relay = Relay::start((HUB_ADDRESS, TUNNEL_PORT), Arc::clone(&states), rng).await?;
        let local_ports = Mutex::default();
        Ok(Self(Arc::new(NamespacesState { states, small, local_ports, _relay: relay })))
    }

    pub(super) fn states(&self) -> &LinkStates {
        &self.0.states
    }

    /// Applies the wanted state of these links.
    pub(super) async fn apply(&self, links: &[Link]) {
        let mut by_sender: BTreeMap<usize, String> = BTreeMap::new();
        for link in links {
            let lines = ip_commands(*link, self.0.states.of(*link));
            by_sender.entry(link.0).or_default().push_str(&lines);
        }
        // This takes a few milliseconds for each sender, so it runs on a thread for blocking work.
        let done = tokio::task::spawn_blocking(move || {
            for (sender, lines) in by_sender {
                // This fails if the node is gone, and then it has no links.
                let _gone = run_ip_batch(Some(sender), &lines, true);
            }
        });
        // The task ends with the runtime at the latest.
        let _ended = done.await;
    }
}

/// Returns the `ip` commands that set the state of a link in the sender's namespace.
fn ip_commands(link: Link, state: LinkState) -> String {
    let (from, to) = link;
    let sender = address(from);
    let receiver = address(to);
    let mut lines = String::new();
    // Writing to a string cannot fail.
    let _infallible = match (state.cut, state.slow) {
        (Some(CutMode::Refused), _) => writeln!(lines, "route replace blackhole {receiver}/32"),
        (_, Some(_)) => writeln!(
            lines,
            "route replace {receiver}/32 dev slow src {sender}\n\
             neigh replace {receiver} lladdr {} dev slow nud permanent",
            mac_address(0x78, to)
        ),
        (Some(CutMode::Silent) | None, None) => writeln!(lines, "route del {receiver}/32"),
    };
    let address = match state.cut {
        Some(CutMode::Silent) => UNUSED_MAC_ADDRESS.to_owned(),
        Some(CutMode::Refused) | None => mac_address(0x77, to),
    };
    let _infallible =
        writeln!(lines, "neigh replace {receiver} lladdr {address} dev eth0 nud permanent");
    lines
}

impl Sandbox for Namespaces {
    fn allocate(&mut self, id: usize, node_index: usize) -> io::Result<NodeResources> {
        let at = address(id);
        let mac = mac_address(0x77, id);
        let slow_mac = mac_address(0x78, id);
        run_shell(&format!(
            "set -e; ip netns add n{id}; ip link add v{id} type veth peer name eth0 netns n{id}; \
             ip link set v{id} master hub up; nsenter --net=/run/netns/n{id} sh -c \
             'for f in all default; do echo 0 > /proc/sys/net/ipv4/conf/$f/rp_filter; done'"
        ))?;
        let lines = format!(
            "link set lo up\nlink set eth0 address {mac} up\naddr add {at}/16 dev eth0\n\
             link add slow type vxlan id 77 dstport {TUNNEL_PORT} local {at} remote {HUB_ADDRESS}\n\
             link set slow address {slow_mac} gso_max_segs 1 up\n"
        );
        run_ip_batch(Some(id), &lines, false)?;
        self.0.local_ports.lock().insert(id, LocalPort::open(id)?);
        let address = |port| SocketAddr::from((at, port));
        let small = self.0.small.as_ref().filter(|(of, _)| *of == node_index);
        Ok(NodeResources {
            http: address(HTTP_PORT),
            peer: address(PEER_PORT),
            advertised: None,
            edge: address(EDGE_PORT),
            sos: address(SOS_PORT),
            data: small.map(|(_, disk)| disk.join(format!("n{id}"))),
        })
    }

    fn release(&mut self, id: usize) {
        self.0.local_ports.lock().remove(&id);
        // Its processes have ended. If this fails, the namespace ends with this process.
        let _left = run_shell(&format!("ip netns del n{id}"));
    }

    fn command(&self, id: usize, program: &Path) -> Command {
        let mut command = Command::new("setpriv");
        // The node ends with this process, even if this process is killed.
        command.args(["--pdeathsig", "KILL", "nsenter", &format!("--net=/run/netns/n{id}")]);
        command.arg(program);
        command
    }
}

/// A hardware address of a node. `sort` distinguishes its interfaces.
fn mac_address(sort: u8, id: usize) -> String {
    let [.., high, low] = id.to_be_bytes();
    format!("02:{sort:02x}:00:01:{high:02x}:{low:02x}")
}

fn run_shell(script: &str) -> io::Result<()> {
    let done = Command::new("sh").args(["-c", script]).stdin(Stdio::null()).output()?;
    if done.status.success() {
        return Ok(());
    }
    Err(io::Error::other(format!("{script}: {}", String::from_utf8_lossy(&done.stderr).trim())))
}

/// Runs `ip` commands in a node's namespace. With `force`, continues after errors.
fn run_ip_batch(id: Option<usize>, lines: &str, force: bool) -> io::Result<()> {
    let mut command = Command::new("ip");
    if let Some(id) = id {
        command.args(["-netns", &format!("n{id}")]);
    }
    command.args(force.then_some("-force"));
    command.args(["-batch", "-"]).stdin(Stdio::piped()).stdout(Stdio::null());
    let mut child = command.stderr(Stdio::piped()).spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        stdin.write_all(lines.as_bytes())?;
    }
    let done = child.wait_with_output()?;
    if force || done.status.success() {
        return Ok(());
    }
    Err(io::Error::other(format!("ip: {}", String::from_utf8_lossy(&done.stderr).trim())))
}

#[cfg(test)]
mod tests {
    use super::super::Slowness;
    use super::*;
    use crate::chaos::network::addresses::node_at;
    use std::net::Ipv4Addr;

    #[test]
    fn every_node_has_its_own_addresses_and_is_known_by_them() {
        for id in [1, 5, 199, 200, 201, 4_000] {
            assert_eq!(node_at(address(id).into()), Some(id));
        }
        assert_eq!(node_at(HUB_ADDRESS.into()), None);
        assert_eq!(node_at(Ipv4Addr::LOCALHOST.into()), None);
        assert_ne!(mac_address(0x77, 1), mac_address(0x78, 1));
        assert_ne!(mac_address(0x77, 1), UNUSED_MAC_ADDRESS);
    }

    #[test]
    fn link_commands_do_not_depend_on_the_previous_state() {
        let slow = Slowness { delay_ms: 1.0, jitter_ms: 0.0, loss: 0.0, repeat: 0.0 };
        let of = |cut, slow| ip_commands((1, 2), LinkState { cut, slow });
        let healthy = of(None, None);
        assert_eq!(
            healthy,
            "route del 10.77.0.3/32\nneigh replace 10.77.0.3 lladdr 02:77:00:01:00:02 dev eth0 nud permanent\n"
        );
        assert!(
            of(Some(CutMode::Refused), Some(slow))
                .starts_with("route replace blackhole 10.77.0.3/32\n")
        );
        assert!(of(Some(CutMode::Silent), None).contains(UNUSED_MAC_ADDRESS));
        let slowed = of(Some(CutMode::Silent), Some(slow));
        assert!(
            slowed.starts_with("route replace 10.77.0.3/32 dev slow src 10.77.0.2\n"),
            "{slowed}"
        );
    }
}
