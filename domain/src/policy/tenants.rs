//! The document `tenants`: the name of each tenant, and its number.

use proto::{Scope, Slot, Tenancy, Tenant};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// The name that stands for the platform, which sees all tenants.
pub const PLATFORM: &str = "*";
/// The longest name of a tenant, in bytes.
const NAME_MAX: usize = 32;

/// A tenant in the document.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TenantEntry {
    /// The number in the ids of its people and rides, from 0 to 63.
    pub number: u8,
    /// How many bookings, quotes and reads each node serves it in a second. `None`: no limit.
    #[serde(default)]
    pub requests_per_second: Option<u32>,
}

/// The tenants of a cluster. The default is a cluster without tenants.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tenants {
    tenancy: Tenancy,
    by_name: BTreeMap<String, TenantEntry>,
}

impl Tenants {
    /// Returns the tenants of a cluster that has no document yet.
    pub const fn none(tenancy: Tenancy) -> Self {
        Self { tenancy, by_name: BTreeMap::new() }
    }

    /// Returns the tenants of the next version of the document. No tenant may leave it or change
    /// its number, because the next owner of the number would own its people and rides.
    pub fn next(&self, by_name: BTreeMap<String, TenantEntry>) -> Result<Self, String> {
        if self.tenancy == Tenancy::Single {
            return Err("this cluster was bootstrapped without --tenants".to_owned());
        }
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        let mut numbers = BTreeSet::new();
        for (name, entry) in &by_name {
            if !(1..=NAME_MAX).contains(&name.len()) || !name.chars().all(is_plain) {
                return Err(format!(
                    "a tenant's name has 1 to {NAME_MAX} lower-case letters, digits and hyphens"
                ));
            }
            if entry.number >= Tenant::COUNT || !numbers.insert(entry.number) {
                return Err(format!("{name}.number: must be unique, and below {}", Tenant::COUNT));
            }
            if entry.requests_per_second == Some(0) {
                return Err(format!("{name}.requests_per_second: must be at least 1"));
            }
        }
        for (name, TenantEntry { number, .. }) in &self.by_name {
            if by_name.get(name).is_none_or(|entry| entry.number != *number) {
                return Err(format!(
                    "{name}: must stay, with the number {number} that its ids have"
                ));
            }
        }
        Ok(Self { tenancy: self.tenancy, by_name })
    }

    /// Returns whether the cluster has tenants.
    pub const fn tenancy(&self) -> Tenancy {
        self.tenancy
    }

    /// Returns the tenant of a slot, or [`Scope::All`] in a cluster without tenants.
    pub const fn scope_of(&self, slot: Slot) -> Scope {
        self.tenancy.scope_of(slot)
    }

    /// Returns the scope of the tenant with this name. `None` if there is none.
    pub fn named(&self, name: &str) -> Option<Scope> {
        Tenant::new(self.by_name.get(name)?.number).map(Scope::Tenant)
    }

    /// Returns the name and the entry of a tenant. `None` for [`Scope::All`].
    pub fn get(&self, scope: Scope) -> Option<(&str, &TenantEntry)> {
        let Scope::Tenant(tenant) = scope else { return None };
        let found = self.by_name.iter().find(|(_, entry)| entry.number == tenant.get());
        found.map(|(name, entry)| (name.as_str(), entry))
    }

    /// Returns the name of a tenant. `None` for [`Scope::All`].
    pub fn name(&self, scope: Scope) -> Option<&str> {
        self.get(scope).map(|(name, _)| name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(tenants: &Tenants, entries: &[(&str, u8)]) -> Result<Tenants, String> {
        let entry = |number| TenantEntry { number, requests_per_second: None };
        tenants.next(entries.iter().map(|(name, n)| ((*name).to_owned(), entry(*n))).collect())
    }

    #[test]
    fn a_number_belongs_to_one_tenant_for_ever() {
        let first = next(&Tenants::none(Tenancy::Multi), &[("amber", 1)]).unwrap();
        assert_eq!(first.named("amber").and_then(|scope| first.name(scope)), Some("amber"));
        assert!(next(&first, &[("amber", 1), ("birch", 63)]).is_ok());
        for wrong in [("birch", 1), ("birch", 64), (PLATFORM, 2), ("", 2), ("a.b", 2)] {
            assert!(next(&first, &[("amber", 1), wrong]).is_err(), "{wrong:?}");
        }
        for instead in [("amber", 2), ("birch", 1)] {
            assert!(next(&first, &[instead]).is_err(), "{instead:?}");
        }
        assert!(next(&Tenants::default(), &[("amber", 1)]).is_err());
    }
}
