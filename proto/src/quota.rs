//! Fair sharing of limited resources, such as connections, streams or the SMS of an hour.
//!
//! Each unit of a resource is taken in the name of a [`Holder`]: a tenant, and a subject within it.
//! A holder's limit is a multiple of what is still free, so it shrinks as the pool fills, and
//! nobody can take the rest. Network switches share their buffers in this way (Choudhury and Hahne,
//! "Dynamic queue length thresholds for shared-memory packet switches", 1998).
//!
//! | who | may hold |
//! |---|---|
//! | a tenant, or all strangers together | 3/4 of what the others leave |
//! | a gateway or a member of staff | 7/8 of what is left for their tenant |
//! | a rider, driver or stranger | half of what is left for their tenant, and nothing of the reserve |
//! | a subject who holds nothing | one unit, if any is left for their tenant |
//!
//! The reserve is a quarter of the capacity. For example, of 64 streams one dispatcher gets 42,
//! their colleagues 6 more, and 16 remain for other tenants.
//!
//! [`Shares`] is the rule. [`FairPool`] applies it to units that are returned after use, and
//! [`FairRate`] to units that return after a time.

use crate::record::people::party::Party;
use crate::slot::frozen_hash;
use crate::{MonoMs, Scope, Slot, Tenant};
use parking_lot::Mutex;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// A tenant may hold this many units for each one that stays free.
const TENANT_FACTOR: usize = 3;
/// The same for a gateway or a member of staff. One gateway may carry all traffic of a firm.
const NAMED_FACTOR: usize = 7;
/// The reserve is the capacity divided by this. Accounts and addresses are cheap, so a few of them
/// could otherwise halve the rest until nothing is left.
const RESERVE_DIVISOR: usize = 4;

/// Whom a unit of a shared resource counts against.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Holder {
    group: Group,
    subject: Subject,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Group {
    Of(Scope),
    Strangers,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Subject {
    Person(Party),
    /// A person who is known only by a number, such as the hash of their address.
    Unnamed(u64),
    /// The hash of the name of a program or a member of staff.
    Named(u64),
}

impl Holder {
    /// Returns a rider or driver, whose id shows their tenant. In a cluster without tenants, that
    /// spreads people over 64 groups, which together can use 99 % of a pool.
    pub fn person(party: Party) -> Self {
        Self { subject: Subject::Person(party), ..Self::of_slot(party.slot()) }
    }

    /// Returns the owner of a record of which only the id is known. People of one slot count as
    /// one.
    pub fn of_slot(slot: Slot) -> Self {
        let group = Group::Of(Scope::Tenant(Tenant::of(slot)));
        Self { group, subject: Subject::Unnamed(slot.0.into()) }
    }

    /// Returns a program or a member of staff, by the subject of their token.
    pub fn named(scope: Scope, name: &str) -> Self {
        Self { group: Group::Of(scope), subject: Subject::Named(frozen_hash(name.as_bytes())) }
    }

    /// Returns a caller without proof of who they are, by their IP address or phone number.
    pub fn stranger(address: &[u8]) -> Self {
        Self { group: Group::Strangers, subject: Subject::Unnamed(frozen_hash(address)) }
    }

    /// Returns true for a caller without proof of who they are.
    pub fn is_stranger(self) -> bool {
        self.group == Group::Strangers
    }
}

/// The size of a resource, and who holds how much of it.
#[derive(Debug)]
pub struct Shares {
    capacity: usize,
    first_units: usize,
    per_person_max: usize,
    has_one_tenant: bool,
    total: usize,
    by_group: BTreeMap<Group, usize>,
    by_holder: BTreeMap<Holder, usize>,
}

impl Shares {
    /// Returns a resource with `capacity` free units.
    pub const fn new(capacity: usize) -> Self {
        Self {
            capacity,
            first_units: 1,
            per_person_max: usize::MAX,
            has_one_tenant: false,
            total: 0,
            by_group: BTreeMap::new(),
            by_holder: BTreeMap::new(),
        }
    }

    /// Lets each subject take this many units from the reserve, if a single one is of little use.
    #[must_use]
    pub fn first_units(self, first_units: usize) -> Self {
        Self { first_units, ..self }
    }

    /// Limits each rider, driver and stranger to this many units, however many are free.
    #[must_use]
    pub fn per_person_max(self, per_person_max: usize) -> Self {
        Self { per_person_max, ..self }
    }

    /// Keeps nothing for other tenants, because the resource belongs to one.
    #[must_use]
    pub fn for_one_tenant(self) -> Self {
        Self { has_one_tenant: true, ..self }
    }

    /// Returns true if a holder may take one more unit.
    pub fn admits(&self, holder: Holder) -> bool {
        let Some(left) = self.left_for(holder.group).checked_sub(1) else { return false };
        let held = self.by_holder.get(&holder).copied().unwrap_or(0);
        let is_first = held < self.first_units;
        match holder.subject {
            Subject::Named(_) => is_first || held < left.saturating_mul(NAMED_FACTOR),
            Subject::Person(_) | Subject::Unnamed(_) => {
                let is_fair = held < left && left >= self.capacity / RESERVE_DIVISOR;
                held < self.per_person_max && (is_first || is_fair)
            }
        }
    }

    /// Returns how many more units the subjects of a group may take together.
    fn left_for(&self, group: Group) -> usize {
        let free = self.capacity.saturating_sub(self.total);
        if group == Group::Of(Scope::All) || self.has_one_tenant && group != Group::Strangers {
            return free;
        }
        let held = self.by_group.get(&group).copied().unwrap_or(0);
        let share = free.saturating_sub((free + held).div_ceil(TENANT_FACTOR + 1));
        share.max(self.first_units.saturating_sub(held).min(free))
    }

    /// Counts a unit that a holder has, without a check.
    pub fn add(&mut self, holder: Holder) {
        self.total += 1;
        *self.by_group.entry(holder.group).or_default() += 1;
        *self.by_holder.entry(holder).or_default() += 1;
    }

    fn remove(&mut self, holder: Holder) {
        self.total -= 1;
        decrement(&mut self.by_group, holder.group);
        decrement(&mut self.by_holder, holder);
    }
}

fn decrement<K: Ord>(counts: &mut BTreeMap<K, usize>, key: K) {
    if let Entry::Occupied(mut count) = counts.entry(key) {
        *count.get_mut() -= 1;
        if *count.get() == 0 {
            count.remove();
        }
    }
}

/// A semaphore that no holder can exhaust.
#[derive(Debug)]
pub struct FairPool(Arc<Mutex<Shares>>);

/// One unit of a [`FairPool`]. Dropping it returns the unit.
#[derive(Debug)]
#[must_use]
pub struct Permit {
    shares: Arc<Mutex<Shares>>,
    holder: Holder,
}

impl From<Shares> for FairPool {
    fn from(shares: Shares) -> Self {
        Self(Arc::new(Mutex::new(shares)))
    }
}

impl FairPool {
    /// Returns a pool of `capacity` units.
    pub fn new(capacity: usize) -> Self {
        Shares::new(capacity).into()
    }

    /// Takes a unit. Returns `None` if the holder or their tenant has reached their share.
    pub fn try_acquire(&self, holder: Holder) -> Option<Permit> {
        let mut shares = self.0.lock();
        shares.admits(holder).then(|| {
            shares.add(holder);
            Permit { shares: Arc::clone(&self.0), holder }
        })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.shares.lock().remove(self.holder);
    }
}

/// A rate limit that no holder can exhaust. Each unit counts for a sliding window.
#[derive(Debug)]
pub struct FairRate {
    shares: Shares,
    window_ms: u64,
    /// The units in the window, oldest first, with the hash of their idempotency key.
    spent: VecDeque<(MonoMs, Holder, Option<u64>)>,
}

impl FairRate {
    /// Allows the capacity of `shares` within any `window_ms` milliseconds.
    pub const fn new(shares: Shares, window_ms: u64) -> Self {
        Self { shares, window_ms, spent: VecDeque::new() }
    }

    /// Spends a unit. The error is the time until the next unit returns, in milliseconds.
    pub fn try_spend(&mut self, holder: Holder, now: MonoMs) -> Result<(), u32> {
        self.spend(holder, None, now)
    }

    /// Like [`Self::try_spend`], but retries with the same idempotency key are free. It searches
    /// the whole window, so use it for small capacities.
    pub fn try_spend_once(&mut self, holder: Holder, key: &str, now: MonoMs) -> Result<(), u32> {
        self.spend(holder, Some(frozen_hash(key.as_bytes())), now)
    }

    /// Returns the result that [`Self::try_spend`] would have, and spends nothing.
    pub fn check(&mut self, holder: Holder, now: MonoMs) -> Result<(), u32> {
        while let Some(&(at, former, _)) = self.spent.front()
            && now.since(at) >= self.window_ms
        {
            self.shares.remove(former);
            self.spent.pop_front();
        }
        if self.shares.admits(holder) {
            return Ok(());
        }
        let age_ms = self.spent.front().map_or(0, |(at, ..)| now.since(*at));
        Err(u32::try_from(self.window_ms - age_ms).unwrap_or(u32::MAX))
    }

    fn spend(&mut self, holder: Holder, key: Option<u64>, now: MonoMs) -> Result<(), u32> {
        let admitted = self.check(holder, now);
        if key.is_some() && self.spent.iter().any(|&(_, by, known)| (by, known) == (holder, key)) {
            return Ok(());
        }
        admitted?;
        self.shares.add(holder);
        self.spent.push_back((now, holder, key));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RiderId;
    use proptest::prelude::*;

    fn tenant(number: u8) -> Scope {
        Scope::Tenant(Tenant::new(number).unwrap())
    }

    fn rider(scope: Scope, number: usize) -> Holder {
        Holder::person(Party::Rider(RiderId::of_name_in(scope, &number.to_string())))
    }

    fn take_all(pool: &FairPool, holder: Holder) -> Vec<Permit> {
        std::iter::from_fn(|| pool.try_acquire(holder)).collect()
    }

    #[test]
    fn a_dispatcher_leaves_room_for_colleagues_and_a_tenant_for_the_others() {
        let pool = FairPool::new(64);
        let staff = [(1, "pat"), (1, "sam"), (1, "eve"), (1, "kim"), (2, "pat")];
        let held = staff.map(|(of, name)| take_all(&pool, Holder::named(tenant(of), name)));
        assert_eq!(held.each_ref().map(Vec::len), [42, 5, 1, 0, 10]);
        drop(held);
        let shares = pool.0.lock();
        assert_eq!((shares.total, shares.by_group.len(), shares.by_holder.len()), (0, 0, 0));
    }

    #[test]
    fn a_firm_without_tenants_can_use_nearly_all() {
        let pool = FairPool::new(4_096);
        assert_eq!(take_all(&pool, Holder::named(Scope::All, "gateway")).len(), 3_584);
        let held: Vec<_> = (0..).map_while(|n| pool.try_acquire(rider(Scope::All, n))).collect();
        assert!(held.len() > 4_096 * 99 / 100, "{}", held.len());
    }

    #[test]
    fn a_unit_of_a_rate_returns_after_the_window_and_a_retry_is_free() {
        let mut rate = FairRate::new(Shares::new(1), 1_000);
        let mut spend = |key, now| rate.try_spend_once(rider(Scope::All, 1), key, MonoMs(now));
        let results = [spend("a", 0), spend("a", 1), spend("b", 400), spend("b", 1_000)];
        assert_eq!(results, [Ok(()), Ok(()), Err(600), Ok(())]);
    }

    proptest! {
        #[test]
        fn greedy_riders_leave_a_reserve(capacity in 8_usize..300, riders in 1_usize..100) {
            let pool = FairPool::new(capacity);
            let _held: Vec<_> = (0..riders).map(|n| take_all(&pool, rider(tenant(1), n))).collect();
            prop_assert!(pool.0.lock().total <= capacity * 3 / 4);
            prop_assert!(pool.try_acquire(rider(tenant(2), 0)).is_some());
            let newcomer = pool.try_acquire(rider(tenant(1), riders));
            prop_assert!(newcomer.is_some() || riders >= capacity / RESERVE_DIVISOR);
        }
    }
}
