//! Tenants: firms that share a cluster, and see nothing of each other. The low six bits of a slot
//! are the number of its tenant. Every id shows its slot, so it also shows its tenant without a
//! read, and no record of a person or ride has a field for it.

use crate::slot::Slot;
use serde::{Deserialize, Serialize};

/// The number of a tenant, below [`Tenant::COUNT`]. The document `tenants` has its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Tenant(u8);

impl Tenant {
    /// Maximum number of tenants of a cluster.
    pub const COUNT: u8 = 64;

    /// Returns the tenant with this number. `None` if no tenant can have it.
    pub const fn new(number: u8) -> Option<Self> {
        if number < Self::COUNT { Some(Self(number)) } else { None }
    }
    /// Returns the tenant of a slot. It means nothing in a cluster without tenants, so most code
    /// needs [`Tenancy::scope_of`].
    pub const fn of(slot: Slot) -> Self {
        Self(slot.0.to_be_bytes()[1] % Self::COUNT)
    }
    pub const fn get(self) -> u8 {
        self.0
    }
}

/// Whose records a caller may see, or a search may find. It has no default, so that no code gets
/// all of them by omission.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Scope {
    /// All records: the scope of the platform, and the only one in a cluster without tenants.
    All,
    /// The records of one tenant.
    Tenant(Tenant),
}

impl Scope {
    /// Returns true if the records of a slot are in this scope. All isolation of data rests on
    /// this.
    pub fn owns(self, slot: Slot) -> bool {
        self.covers(Self::Tenant(Tenant::of(slot)))
    }

    /// Returns true if all records of another scope are in this one.
    pub fn covers(self, other: Self) -> bool {
        self == Self::All || self == other
    }

    /// Returns the first 64-bit id from `hash` on whose slot is in this scope. That takes 64 tries
    /// on average for a tenant, and is `hash` itself for [`Self::All`].
    pub fn place(self, mut hash: u64) -> u64 {
        while !self.covers(Self::Tenant(Tenant::of(Slot::of(&hash.to_be_bytes())))) {
            hash = hash.wrapping_add(1);
        }
        hash
    }
}

/// Whether a cluster has tenants. This is fixed when it is bootstrapped.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Tenancy {
    /// One firm has the cluster to itself.
    #[default]
    Single,
    /// The cluster was bootstrapped with `--tenants`.
    Multi,
}

impl Tenancy {
    /// Returns the narrowest scope that owns a slot: its tenant, or [`Scope::All`] without tenants.
    pub const fn scope_of(self, slot: Slot) -> Scope {
        match self {
            Self::Single => Scope::All,
            Self::Multi => Scope::Tenant(Tenant::of(slot)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RiderId;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_name_has_an_id_in_each_tenant_that_no_other_tenant_owns(name: String, own in 0..64_u8) {
            let scope = |number| Scope::Tenant(Tenant::new(number).unwrap());
            let slot = RiderId::of_name_in(scope(own), &name).slot();
            for number in 0..Tenant::COUNT {
                prop_assert_eq!(scope(number).owns(slot), number == own);
            }
            prop_assert!(Scope::All.owns(slot));
            prop_assert_eq!(Tenancy::Multi.scope_of(slot), scope(own));
            prop_assert_eq!(RiderId::of_name_in(Scope::All, &name), RiderId::of_name(&name));
        }
    }
}
