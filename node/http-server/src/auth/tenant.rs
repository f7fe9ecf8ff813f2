//! The claim `tenant`. In a cluster with tenants every token needs it, and other clusters ignore
//! it.

use super::{TokenError, Verifier};
use arc_swap::ArcSwap;
use domain::policy::tenants::{PLATFORM, Tenants};
use proto::{Scope, Tenancy};
use std::sync::Arc;

impl Verifier {
    /// Returns the same verifier for a cluster with or without tenants.
    #[must_use]
    pub fn with_tenancy(self, tenancy: Tenancy) -> Self {
        Self { tenancy, ..self }
    }

    pub const fn tenancy(&self) -> Tenancy {
        self.tenancy
    }

    /// Gives the verifier the document `tenants`. Until then it knows only the platform.
    pub fn attach_tenants(&self, tenants: Arc<ArcSwap<Tenants>>) {
        let _attached_before = self.tenants.set(tenants);
    }

    /// Returns the scope that a claim names. A name keeps its number for ever, so the result may be
    /// cached.
    pub(super) fn scope(&self, tenant: Option<&str>) -> Result<Scope, TokenError> {
        match (self.tenancy, tenant) {
            (Tenancy::Single, _) | (Tenancy::Multi, Some(PLATFORM)) => Ok(Scope::All),
            (Tenancy::Multi, None) => Err(TokenError::NoTenant),
            (Tenancy::Multi, Some(name)) => {
                let known = self.tenants.get().and_then(|tenants| tenants.load().named(name));
                known.ok_or(TokenError::UnknownTenant)
            }
        }
    }
}
