//! What an endpoint declares about its callers: roles, tenancy, limits, priority and auditing.
//!
//! The declaration stands above the handler, and [`super::gate`] enforces it before the handler
//! runs:
//!
//! ```text
//! access!(ban_rider: SUPPORT, Rider);
//! access!(quote: RIDER | GATEWAY | DISPATCHER, Filtered, metered, unaudited);
//! access!(healthz: public, untraced);
//! ```
//!
//! A declaration lists the [`Roles`], the [`Tenancy`], and any options of [`Access`]. An endpoint
//! that needs no token names its [`Authentication`] instead of roles and tenancy. `routes!` does
//! not compile for a handler without a declaration.

use axum::http::Method;
use std::ops::BitOr;

/// A set of roles. Operators are always allowed. Any other role must be listed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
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

    pub(super) const fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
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
/// For `Rider` and the variants below it, the `{id}` in the path names a record of that kind, and
/// another tenant's record is refused as if it did not exist. The RPC router makes the same check,
/// but that alone would miss stale reads, positions and streams, which bypass it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tenancy {
    /// Only the platform that hosts the tenants may call the endpoint.
    Platform,
    /// The handler itself restricts the request to the caller's tenant.
    Filtered,
    /// The endpoint shows only data that all tenants share.
    Shared,
    /// `{id}` is a rider of the caller's tenant. Riders may use only their own id.
    Rider,
    /// `{id}` is a driver of the caller's tenant. Drivers may use only their own id.
    Driver,
    Booking,
    Trip,
    Offer,
    Payment,
    Zone,
}

/// The credentials that an endpoint requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Authentication {
    /// A valid token with one of these roles.
    Token(Roles, Tenancy),
    /// `signed`: a signature or a secret in the request, which the handler checks.
    Signed,
    /// `emergency`: no credentials. A token only identifies the caller, and an invalid token is
    /// ignored.
    Emergency,
    /// `public`: no credentials. The only limit is load shedding, if the endpoint is `sheddable`.
    Public,
}

/// The declaration of one endpoint. Each flag is an option of `access!`, and is off unless it is
/// named.
#[derive(Debug, Clone, Copy)]
pub struct Access {
    pub authentication: Authentication,
    /// Serves the endpoint even while a starting node still waits for its peers, so that operators
    /// can repair the cluster.
    pub before_ready: bool,
    /// Applies the tenant's rate limits, which by default cover only `GET`s. For work that can
    /// wait, such as a quote.
    pub metered: bool,
    /// Exempts a `GET` from the tenant's rate limits, because a phone needs it for the next step of
    /// a trip.
    pub unmetered: bool,
    /// Lets an overloaded node refuse the request. By default, it sheds only `GET`s that are open
    /// to riders or drivers. For other reads that can wait, such as map tiles.
    pub sheddable: bool,
    /// Exempts a `GET` from load shedding. For endpoints that deliver offers, and for streams,
    /// whose clients would otherwise poll.
    pub essential: bool,
    /// Exempt from all shared limits, and served before the node is ready. For monitoring.
    pub unlimited: bool,
    /// Keeps requests out of the [audit trail](super::audit), unless they are refused as forbidden.
    /// For position updates, and for read-only requests without personal data.
    pub unaudited: bool,
    /// Skips the [check](super::devices) that a device is still signed in. For requests that
    /// neither change nor show its person's records, for positions, and for a call for help.
    pub any_device: bool,
    /// Records no tracing span. For positions, which outnumber all other requests, and for
    /// monitoring.
    pub untraced: bool,
    /// The body is a [file](super::extractors::FileBody), which may be larger than other bodies.
    pub takes_file: bool,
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
            takes_file: false,
        }
    }

    /// Returns true if an overloaded node may refuse the request. Endpoints for staff or for
    /// repairs are exempt, because they get little traffic and matter most during an overload.
    pub(super) fn is_sheddable(self, method: &Method) -> bool {
        let is_for_phones = matches!(
            self.authentication,
            Authentication::Token(roles, _) if roles.contains(RIDER) || roles.contains(DRIVER)
        );
        self.sheddable || is_for_phones && method.is_safe() && !self.essential && !self.before_ready
    }
}

/// Declares who may call a handler; see the [module](self). It adds the function `declared_access`
/// to the type that `#[utoipa::path]` generates for the handler.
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
    fn by_default_only_rider_and_driver_reads_are_sheddable() {
        let open_to = |roles| Access::new(Authentication::Token(roles, Tenancy::Trip));
        let for_drivers = open_to(DRIVER | SUPPORT);
        assert!(for_drivers.is_sheddable(&Method::GET) && !for_drivers.is_sheddable(&Method::POST));
        assert!(!Access { essential: true, ..for_drivers }.is_sheddable(&Method::GET));
        assert!(Access { sheddable: true, ..for_drivers }.is_sheddable(&Method::POST));
        assert!(!open_to(STAFF).is_sheddable(&Method::GET));
        assert!(!Access::new(Authentication::Emergency).is_sheddable(&Method::GET));
    }
}
