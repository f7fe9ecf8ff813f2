//! Forwards the packets of slow links. The nodes' tunnels end here. Each packet from one node to
//! another arrives inside a datagram. It waits, and is then forwarded once, twice or not at all.
//! TCP runs inside the tunnel, and so over a bad network.

use super::{Link, LinkState, LinkStates};
use crate::chaos::network::addresses::{TUNNEL_PORT, node_at};
use sim_harness::random::SeededRng;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// The longest datagram.
const DATAGRAM_MAX: usize = 65_535;
/// Maximum number of packets that wait here. More are lost, as in any router.
const WAITING_MAX: usize = 4_096;
/// The layout of a datagram. It begins with eight bytes of the tunnel and fourteen of Ethernet,
/// which end with the kind of the packet. Then follows the IP header, which ends with both
/// addresses.
const ETHER_TYPE_OFFSET: usize = 8 + 12;
const IPV4: [u8; 2] = [8, 0];
const IP_HEADER_OFFSET: usize = 8 + 14;
const DESTINATION_OFFSET: usize = IP_HEADER_OFFSET + 16;
/// The protocol numbers of TCP and UDP, and the positions of the checksums in their headers.
const TCP: (u8, usize) = (6, 16);
const UDP: (u8, usize) = (17, 6);

/// Forwards packets until it is dropped.
#[derive(Debug)]
pub(super) struct Relay {
    _task: JoinSet<()>,
}

impl Relay {
    /// Starts to receive the tunnels' datagrams.
    pub(super) async fn start(
        at: (Ipv4Addr, u16),
        states: Arc<LinkStates>,
        rng: SeededRng,
    ) -> io::Result<Self> {
        let socket = Arc::new(UdpSocket::bind(at).await?);
        let mut task = JoinSet::new();
        task.spawn(forward_packets(socket, states, rng));
        Ok(Self { _task: task })
    }
}

async fn forward_packets(socket: Arc<UdpSocket>, states: Arc<LinkStates>, mut rng: SeededRng) {
    let mut buffer = vec![0; DATAGRAM_MAX];
    let room = Arc::new(Semaphore::new(WAITING_MAX));
    loop {
        // An error belongs to an earlier datagram, whose receiver is gone.
        let Ok((length, from)) = socket.recv_from(&mut buffer).await else { continue };
        let packet = &mut buffer[..length];
        let Some((link, receiver)) = link_of(packet, from.ip()) else { continue };
        fill_checksum(packet);
        let packet = &*packet;
        for wait in delivery_delays(states.of(link), &mut rng) {
            let Ok(place) = Arc::clone(&room).try_acquire_owned() else { continue };
            let socket = Arc::clone(&socket);
            let packet = packet.to_vec();
            let to = SocketAddr::new(receiver, TUNNEL_PORT);
            tokio::spawn(async move {
                tokio::time::sleep(wait).await;
                // If this fails, the packet is lost, as may happen on a slow link.
                let _lost = socket.send_to(&packet, to).await;
                drop(place);
            });
        }
    }
}

/// Returns the link of a packet, and the address of its receiver.
fn link_of(packet: &[u8], from: IpAddr) -> Option<(Link, IpAddr)> {
    if packet.get(ETHER_TYPE_OFFSET..ETHER_TYPE_OFFSET + 2)? != IPV4 {
        return None;
    }
    let receiver: [u8; 4] =
        packet.get(DESTINATION_OFFSET..DESTINATION_OFFSET + 4)?.try_into().ok()?;
    let receiver = IpAddr::from(receiver);
    Some(((node_at(from)?, node_at(receiver)?), receiver))
}

/// Computes the checksum of a packet. The sender left this to a network card, but there is none on
/// the way.
fn fill_checksum(packet: &mut [u8]) -> Option<()> {
    let ip = packet.get_mut(IP_HEADER_OFFSET..)?;
    let head = usize::from(ip.first()? & 0xf) * 4;
    let length = usize::from(u16::from_be_bytes([*ip.get(2)?, *ip.get(3)?]));
    let kind = *ip.get(9)?;
    let (_, at) = [TCP, UDP].into_iter().find(|(number, _)| *number == kind)?;
    let addresses: [u8; 8] = ip.get(12..20)?.try_into().ok()?;
    let body = ip.get_mut(head..length)?;
    let whole = u16::try_from(body.len()).ok()?.to_be_bytes();
    body.get_mut(at..at + 2)?.fill(0);
    let sum = checksum(&[&addresses, &[0, kind], &whole, &*body]);
    body.get_mut(at..at + 2)?.copy_from_slice(&sum.to_be_bytes());
    Some(())
}

/// The internet checksum (RFC 1071) of these parts. All but the last must have an even length.
fn checksum(parts: &[&[u8]]) -> u16 {
    let pair = |pair: &[u8]| u32::from(pair[0]) << 8 | u32::from(*pair.get(1).unwrap_or(&0));
    let mut sum: u32 = parts.iter().flat_map(|part| part.chunks(2)).map(pair).sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    let [_, _, high, low] = (!sum).to_be_bytes();
    u16::from_be_bytes([high, low])
}

/// Returns the delay of each copy of a packet. Empty if the packet is lost.
pub(super) fn delivery_delays(
    LinkState { cut, slow }: LinkState,
    rng: &mut SeededRng,
) -> Vec<Duration> {
    if cut.is_some() {
        return Vec::new();
    }
    // The link became fast again while this packet was under way, so it is forwarded at once.
    let Some(slow) = slow else { return vec![Duration::ZERO] };
    let copies = match rng.between(0.0, 1.0) {
        lost if lost < slow.loss => 0,
        twice if twice < slow.loss + slow.repeat => 2,
        _once => 1,
    };
    let mut wait = || slow.delay_ms + rng.between(0.0, slow.jitter_ms);
    (0..copies).map(|_| Duration::from_secs_f64(wait() / 1000.0)).collect()
}

#[cfg(test)]
mod tests {
    use super::super::{CutMode, Slowness};
    use super::*;

    #[test]
    fn a_packet_names_its_link() {
        let mut packet = vec![0; DESTINATION_OFFSET + 4];
        packet[ETHER_TYPE_OFFSET..ETHER_TYPE_OFFSET + 2].copy_from_slice(&IPV4);
        packet[DESTINATION_OFFSET..].copy_from_slice(&[10, 77, 0, 4]);
        let from = IpAddr::from([10, 77, 0, 2]);
        assert_eq!(link_of(&packet, from), Some(((1, 3), IpAddr::from([10, 77, 0, 4]))));
        assert_eq!(link_of(&packet[..20], from), None);
        packet[ETHER_TYPE_OFFSET] = 0x86;
        assert_eq!(link_of(&packet, from), None, "not IPv4");
    }

    #[test]
    fn a_packet_leaves_with_the_checksum_that_its_sender_left_out() {
        let mut packet = vec![0; IP_HEADER_OFFSET];
        // An IP header and a UDP header with four bytes of data, from 10.77.0.2 to 10.77.0.4.
        packet.extend([0x45, 0, 0, 32, 0, 0, 0, 0, 64, 17, 0, 0, 10, 77, 0, 2, 10, 77, 0, 4]);
        packet.extend([0x1b, 0xbd, 0x1b, 0xbd, 0, 12, 0xaa, 0xaa, 1, 2, 3, 4]);
        fill_checksum(&mut packet).unwrap();
        let datagram = &packet[IP_HEADER_OFFSET + 20..];
        assert_ne!(datagram[6..8], [0xaa, 0xaa]);
        // The sum over everything, with the checksum, is all ones, so the result is 0.
        let addresses = &packet[IP_HEADER_OFFSET + 12..IP_HEADER_OFFSET + 20];
        assert_eq!(checksum(&[addresses, &[0, 17], &[0, 12], datagram]), 0);
        assert_eq!(fill_checksum(&mut packet[..IP_HEADER_OFFSET + 8]), None, "cut short");
    }

    #[test]
    fn packets_are_late_lost_and_repeated_as_told() {
        let slow = Slowness { delay_ms: 20.0, jitter_ms: 10.0, loss: 0.1, repeat: 0.1 };
        let state = LinkState { cut: None, slow: Some(slow) };
        let mut rng = SeededRng::of(1, "relay");
        let fault_generator: Vec<_> =
            (0..1_000).map(|_| delivery_delays(state, &mut rng)).collect();
        let with = |copies| fault_generator.iter().filter(|fate| fate.len() == copies).count();
        assert!((50..150).contains(&with(0)) && (50..150).contains(&with(2)), "{}", with(0));
        let waits = || fault_generator.iter().flatten().map(Duration::as_millis);
        assert!(waits().all(|ms| (20..=30).contains(&ms)));
        let cut = LinkState { cut: Some(CutMode::Silent), slow: Some(slow) };
        assert!(delivery_delays(cut, &mut rng).is_empty());
    }
}
