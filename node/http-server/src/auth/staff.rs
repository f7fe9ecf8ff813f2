//! The document `staff`: who may sign in to the console by invitation, and in which role.

use super::Role;
use domain::policy::tenants::{PLATFORM, Tenants};
use proto::Tenancy;
use proto::record::logins::Digest;
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::OnceLock;

/// The name of the document.
pub const NAME: &str = "staff";
/// Maximum number of members. Each request of staff searches the list.
const MEMBERS_MAX: usize = 500;
/// The longest id, in bytes.
const ID_LEN_MAX: usize = 32;

/// The document.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Staff {
    pub members: Vec<Member>,
    /// The [`entry_hash`] of each member, computed at the first use.
    #[serde(skip)]
    hashes: OnceLock<Vec<u64>>,
}

/// A person who works in the office.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    /// The subject of their tokens, which logs and histories show.
    pub id: String,
    pub name: String,
    pub role: Role,
    /// In a cluster with tenants, the name of theirs, or `*` for the platform.
    #[serde(default)]
    pub tenant: Option<String>,
    /// Where their invitations go.
    #[serde(default)]
    pub phone: Option<String>,
}

/// Returns true if a text can be the id of a member. It has no underscore, as those of riders and
/// drivers do.
pub fn is_valid_id(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    text.len() <= ID_LEN_MAX
        && text.starts_with(is_plain)
        && text.chars().all(|c| is_plain(c) || matches!(c, '.' | '-'))
}

/// Returns the hash by which tokens, links and invitations refer to a member in one role and
/// tenant.
pub(super) fn entry_hash(id: &str, role: Role, tenant: Option<&str>) -> u64 {
    Digest::of(&json!([id, role, tenant]).to_string()).prefix()
}

impl Staff {
    /// Returns the member with this `entry_hash`.
    pub fn member_by_hash(&self, hash: u64) -> Option<&Member> {
        let hash_of = |it: &Member| entry_hash(&it.id, it.role, it.tenant.as_deref());
        let hashes = self.hashes.get_or_init(|| self.members.iter().map(hash_of).collect());
        self.members.get(hashes.iter().position(|it| *it == hash)?)
    }

    pub fn member(&self, id: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }

    /// Checks ids, roles and tenants. The error names the member and the field.
    pub fn check(&self, tenants: &Tenants) -> Result<(), String> {
        if self.members.len() > MEMBERS_MAX {
            return Err(format!("members: at most {MEMBERS_MAX} are possible"));
        }
        let mut ids = BTreeSet::new();
        for (n, Member { id, role, tenant, .. }) in self.members.iter().enumerate() {
            if !is_valid_id(id) || !ids.insert(id) {
                return Err(format!(
                    "members[{n}].id: must be unique, and have 1 to {ID_LEN_MAX} lower-case letters, \
                     digits, dots and hyphens"
                ));
            }
            let is_known = |name| name == PLATFORM || tenants.named(name).is_some();
            match (tenants.tenancy(), tenant.as_deref()) {
                (Tenancy::Single, None) => {}
                (Tenancy::Multi, Some(name)) if is_known(name) => {}
                (Tenancy::Single, Some(_)) => {
                    return Err(format!("members[{n}].tenant: this cluster has no tenants"));
                }
                (Tenancy::Multi, _) => {
                    return Err(format!("members[{n}].tenant: must be a tenant's name, or *"));
                }
            }
            if !matches!(role, Role::Operator | Role::Dispatcher | Role::Support | Role::Accountant)
            {
                return Err(format!(
                    "members[{n}].role: must be operator, dispatcher, support or accountant"
                ));
            }
        }
        Ok(())
    }
}
