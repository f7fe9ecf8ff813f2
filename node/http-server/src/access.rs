//! What an endpoint declares about its callers: roles, tenancy, limits, priority and auditing.
//!
//! The declaration stands above the handler, and [`super::gate`] enforces it before the handler runs:
//!
//! ```text
//! access!(ban_rider: SUPPORT, Rider);
//! access!(quote: RIDER | GATEWAY | DISPATCHER, Filtered, metered, unaudited);
//! access!(healthz: public, untraced);
//! ```
//!
//! It has the [`Roles`], the [`Tenancy`], and any of the options of [`Access`]. An endpoint that needs no
//! token names its [`Authentication`] in place of the first two. `routes!` does not compile for a handler
//! without a declaration.

use axum::http::Method;
use std::ops::BitOr;

/// A set of roles. Operators are in every set, and all other roles are denied unless they are named.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Roles(u8);

pub const OPERATOR: Roles = Roles(0);
pub const RIDER: Roles = Roles(1);
pub const DRIVER: Roles = Roles(1 << 1);
pub const GATEWAY: Roles = Roles(1 << 2);
pub const DISPATCHER: Roles = Roles(1 << 3);
pub const SUPPORT: Roles = Roles(1 << 4);
pub const ACCOUNTANT: Roles = Roles(1 << 5);
pub const SERVICE: Roles = Roles(1 << 6);
pub const BACKUP: Roles = Roles(1 << 7);
pub const STAFF: Roles = Roles(DISPATCHER.0 | SUPPORT.0 | ACCOUNTANT.0);

impl Roles {
    pub(super) const fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

impl BitOr for Roles {
    type Output = Self;
    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

/// How an endpoint keeps tenants apart.
///
/// From `Rider` on, the `{id}` in the path names a record of that kind, and another tenant's record is
/// refused as if it did not exist. The router checks that again, but stale reads, positions and streams
/// do not pass the router.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tenancy {
    /// Tenants may not call it.
    Platform,
    /// The handler keeps to the principal's scope.
    Filtered,
    /// It shows only what all tenants share.
    Shared,
    /// In addition, a rider reaches only their own id.
    Rider,
    /// In addition, a driver reaches only their own id.
    Driver,
    Booking,
    Trip,
    Offer,
    Payment,
    Zone,
}

/// What a caller must show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Authentication {
    /// A valid token with one of these roles.
    Token(Roles, Tenancy),
    /// `signed`: a signature or a secret in the request, which the handler checks.
    Signed,
    /// `emergency`: nothing. The request has a principal if its token counts in an emergency.
    Emergency,
    /// `public`: nothing. The gate applies no limits either, unless the endpoint is `sheddable`.
    Public,
}

/// The declaration of one endpoint. Each flag is an option of `access!`, and is off unless it is named.
#[derive(Debug, Clone, Copy)]
pub struct Access {
    pub authentication: Authentication,
    /// Served also by a node that has not yet seen enough of its cluster, so that operators can repair it.
    pub before_ready: bool,
    /// Counts against the tenant's limits although it is no `GET`. For work that can wait, such as a quote.
    pub metered: bool,
    /// A `GET` that does not count against them, because a phone needs it for the next step of a trip.
    pub unmetered: bool,
    /// An overloaded node may refuse it, as it may any `GET` that is open to riders or drivers. For other
    /// reads that can wait, such as tiles.
    pub sheddable: bool,
    /// Such a `GET` that an overloaded node still serves, because it delivers offers or replaces polls.
    pub essential: bool,
    /// Exempt from all shared limits, and served before the node is ready. For monitoring.
    pub unlimited: bool,
    /// No record in the [audit trail](super::audit), unless the request is forbidden. For what neither changes a
    /// record nor shows a person, and for positions.
    pub unaudited: bool,
    /// Serves a rider's token without reading whether its device was removed, although it is no `GET`.
    /// For requests that change nothing, and for a call for help.
    pub any_device: bool,
    /// No span. For positions, which outnumber all other requests, and for monitoring.
    pub untraced: bool,
}

impl Access {
    pub const fn new(authentication: Authentication) -> Self {
        Self {
            authentication,
            before_ready: false,
            metered: false,
            unmetered: false,
            sheddable: false,
            essential: false,
            unlimited: false,
            unaudited: false,
            any_device: false,
            untraced: false,
        }
    }

    /// Returns true if a request gives way to offers, steps and positions on an overloaded node. Endpoints
    /// for staff or for repairs do not: their callers are few, and need them most in an overload.
    pub(super) fn is_sheddable(self, method: &Method) -> bool {
        let is_for_phones = matches!(
            self.authentication,
            Authentication::Token(roles, _) if roles.contains(RIDER) || roles.contains(DRIVER)
        );
        self.sheddable || is_for_phones && method.is_safe() && !self.essential && !self.before_ready
    }
}

/// Declares who may call a handler; see the [module](self). It adds the function `declared_access` to the
/// type that `#[utoipa::path]` generates for the handler.
#[macro_export]
macro_rules! access {
    ($handler:ident: public $(, $option:ident)*) => { access!(@ $handler [$($option)*] Public); };
    ($handler:ident: signed) => { access!(@ $handler [] Signed); };
    ($handler:ident: emergency) => { access!(@ $handler [] Emergency); };
    ($handler:ident: $($role:ident)|+, $tenancy:ident $(, $option:ident)*) => {
        access!(@ $handler [$($option)*] Token(
            $($crate::access::$role)|+,
            $crate::access::Tenancy::$tenancy
        ));
    };
    (@ $handler:ident [$($option:ident)*] $($authentication:tt)+) => {
        utoipa_axum::paste! {
            impl [<__path_ $handler>] {
                pub(crate) fn declared_access() -> $crate::access::Access {
                    use $crate::access::{Access, Authentication};
                    Access { $($option: true,)* ..Access::new(Authentication::$($authentication)+) }
                }
            }
        }
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_reads_of_phones_are_sheddable_unless_the_declaration_says_otherwise() {
        let open_to = |roles| Access::new(Authentication::Token(roles, Tenancy::Trip));
        let for_drivers = open_to(DRIVER | SUPPORT);
        assert!(for_drivers.is_sheddable(&Method::GET) && !for_drivers.is_sheddable(&Method::POST));
        assert!(!Access { essential: true, ..for_drivers }.is_sheddable(&Method::GET));
        assert!(Access { sheddable: true, ..for_drivers }.is_sheddable(&Method::POST));
        assert!(!open_to(STAFF).is_sheddable(&Method::GET));
        assert!(!Access::new(Authentication::Emergency).is_sheddable(&Method::GET));
    }
}
