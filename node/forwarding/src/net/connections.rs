//! Limits the connections of one listener, and chooses which to evict when it is full.
//!
//! A stranger can open thousands of connections and send nothing. If new connections had to wait
//! for these, nobody would get through. So a new connection replaces one whose client has not
//! proven who they are: the oldest one, of the address that has the most. A caller at another
//! address then loses nothing, and one at the stranger's address has the time of a whole turn.
//!
//! A token protects only its holder's share of the connections, so there is always one to evict.

use parking_lot::Mutex;
use proto::quota::{FairPool, Holder, Permit, Shares};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use tokio::sync::oneshot;

/// Maximum number of connections of a port for peers or gateways whose handshake is under way. Each
/// has a buffer of 4 KiB. At 20,000 new connections a second, each still has 50 ms.
pub const HANDSHAKES_MAX: usize = 1_024;
/// Maximum number of connections that the token of one rider or driver protects. An app has a few.
const PROTECTED_PER_PARTY_MAX: usize = 32;
/// The connections of a phone that are protected even on a crowded listener: a socket and two
/// others.
const PROTECTED_PER_PARTY_MIN: usize = 3;
/// One in this many connections is never protected, so that a new client can show their token.
const UNPROTECTED_DIVISOR: usize = 32;
/// A listener is crowded if tokens protect all but one in this many of its connections.
const CROWDED_DIVISOR: usize = 8;

/// Where a client comes from: an IPv4 address, or the /64 of an IPv6 address, because a single
/// phone or home has all of that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientAddress(IpAddr);

impl From<IpAddr> for ClientAddress {
    fn from(address: IpAddr) -> Self {
        Self(match address.to_canonical() {
            IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() & !u128::from(u64::MAX)).into(),
            v4 @ IpAddr::V4(_) => v4,
        })
    }
}

impl ClientAddress {
    /// Returns whom a request without a token counts against.
    pub fn holder(self) -> Holder {
        match self.0 {
            IpAddr::V4(address) => Holder::stranger(&address.octets()),
            IpAddr::V6(address) => Holder::stranger(&address.octets()),
        }
    }
}

/// The open connections of a listener.
#[derive(Debug)]
pub struct Connections {
    max: usize,
    table: Mutex<Table>,
    protected: FairPool,
}

#[derive(Debug, Default)]
struct Table {
    /// The number of the next connection. Older ones have lower numbers.
    next: u64,
    /// The connections that have not presented a valid token. Dropping a sender ends its
    /// connection.
    unauthenticated: BTreeMap<ClientAddress, BTreeMap<u64, oneshot::Sender<()>>>,
    /// The sources in `unauthenticated`, by their number of connections.
    sources_by_count: BTreeSet<(usize, ClientAddress)>,
    /// The connections that a valid token protects.
    authenticated: BTreeMap<u64, (Permit, oneshot::Sender<()>)>,
    open: usize,
}

impl Table {
    /// Changes the unauthenticated connections of a source.
    fn update_unauthenticated<T>(
        &mut self,
        source: ClientAddress,
        change: impl FnOnce(&mut BTreeMap<u64, oneshot::Sender<()>>) -> T,
    ) -> T {
        let mut own = self.unauthenticated.remove(&source).unwrap_or_default();
        self.sources_by_count.remove(&(own.len(), source));
        let result = change(&mut own);
        if !own.is_empty() {
            self.sources_by_count.insert((own.len(), source));
            self.unauthenticated.insert(source, own);
        }
        result
    }
}

/// Resolves when its connection is evicted for a new one.
pub type EvictionSignal = oneshot::Receiver<()>;

/// Counts one connection against the limit until it is dropped.
#[derive(Debug)]
pub struct ConnectionPermit {
    connections: Arc<Connections>,
    number: u64,
    /// The other end of the connection.
    pub peer: IpAddr,
}

impl Connections {
    /// Returns a table with room for `max` connections.
    pub fn new(max: usize) -> Arc<Self> {
        let protected = Shares::new(max - max.div_ceil(UNPROTECTED_DIVISOR))
            .first_units(PROTECTED_PER_PARTY_MIN)
            .per_person_max(PROTECTED_PER_PARTY_MAX);
        Arc::new(Self { max, table: Mutex::default(), protected: protected.into() })
    }

    /// Returns a permit for a new connection, evicting another if needed.
    pub fn acquire(self: &Arc<Self>, peer: IpAddr) -> (ConnectionPermit, EvictionSignal) {
        let mut table = self.table.lock();
        if table.open >= self.max
            && let Some(&(_, source)) = table.sources_by_count.last()
        {
            table.update_unauthenticated(source, BTreeMap::pop_first);
        } else {
            table.open += 1;
        }
        let number = table.next;
        table.next += 1;
        let (ends, replaced) = oneshot::channel();
        table.update_unauthenticated(peer.into(), |own| own.insert(number, ends));
        (ConnectionPermit { connections: Arc::clone(self), number, peer }, replaced)
    }
}

impl ConnectionPermit {
    /// Returns true if few further connections can be protected, as after the phones of a dead node
    /// have arrived. Strangers cannot cause that.
    pub fn is_listener_crowded(&self) -> bool {
        let Connections { max, table, .. } = &*self.connections;
        table.lock().authenticated.len() > max - max / CROWDED_DIVISOR
    }

    /// Records that the client has shown a valid token, so that no new connection replaces this
    /// one. Does nothing if the holder has reached their share.
    pub fn mark_authenticated(&self, holder: Holder) {
        let mut table = self.connections.table.lock();
        if !table.authenticated.contains_key(&self.number)
            && let Some(permit) = self.connections.protected.try_acquire(holder)
            && let Some(ends) =
                table.update_unauthenticated(self.peer.into(), |own| own.remove(&self.number))
        {
            table.authenticated.insert(self.number, (permit, ends));
        }
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut table = self.connections.table.lock();
        // An evicted connection is in neither list, and a new one has its place.
        if table.authenticated.remove(&self.number).is_some()
            || table
                .update_unauthenticated(self.peer.into(), |own| own.remove(&self.number))
                .is_some()
        {
            table.open -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::people::party::Party;
    use proto::{RiderId, Scope};
    use tokio::sync::oneshot::error::TryRecvError;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn is_evicted((_, replaced): &mut (ConnectionPermit, EvictionSignal)) -> bool {
        replaced.try_recv() == Err(TryRecvError::Closed)
    }

    #[test]
    fn a_new_connection_replaces_the_oldest_one_of_the_address_with_the_most() {
        let all = Connections::new(4);
        let mut caller = all.acquire(ip("192.0.2.1"));
        let flood = |n| all.acquire(ip(&format!("2001:db8::{n}")));
        let mut flood: Vec<_> = (0..100).map(flood).collect();
        assert!(!is_evicted(&mut caller));
        let open: Vec<usize> = (0..100).filter(|n| !is_evicted(&mut flood[*n])).collect();
        assert_eq!(open, [97, 98, 99]);
        drop((caller, flood));
        let table = all.table.lock();
        assert_eq!(
            (table.open, table.unauthenticated.len(), table.sources_by_count.len()),
            (0, 0, 0)
        );
    }

    #[test]
    fn a_token_protects_a_connection_but_not_all_of_them() {
        let all = Connections::new(256);
        let connect = |holder| {
            let entered = all.acquire(ip("192.0.2.1"));
            entered.0.mark_authenticated(holder);
            entered
        };
        let ada = Holder::person(Party::Rider(RiderId::from_raw(1)));
        let gateway = Holder::named(Scope::All, "gateway");
        let mut of_ada: Vec<_> = (0..=PROTECTED_PER_PARTY_MAX).map(|_| connect(ada)).collect();
        let mut flood: Vec<_> = (0..300).map(|_| connect(gateway)).collect();
        let mut of_support = connect(Holder::named(Scope::All, "sam"));
        flood.extend((0..300).map(|_| connect(gateway)));
        assert!(is_evicted(&mut of_ada[PROTECTED_PER_PARTY_MAX]) && !is_evicted(&mut of_ada[0]));
        assert!(!is_evicted(&mut of_support) && all.table.lock().open == 256);
    }
}
