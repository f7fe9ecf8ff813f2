//! Which role may write which field. `JsonBody` checks this table before the handler runs. A field
//! without a row is open to all who may call its endpoint.
//!
//! Who may change a phone number depends on the stored record, so `check_phone_change` decides
//! that.

use super::access::{ACCOUNTANT, DISPATCHER, GATEWAY, OPERATOR, RIDER};
use super::principal::Principal;
use api::AdjustmentKind::{Release, Withhold};
use proto::code::Refusal;
use std::any::Any;

/// Fails with `FORBIDDEN` if a request's body sets a field that the principal may not write.
pub(super) fn authorize(principal: &Principal, body: &dyn Any) -> Result<(), Refusal> {
    // A row has the body's type, when it applies, the roles, and the words that complete "the role
    // … may not".
    macro_rules! rules {
        ($($name:ident($it:ident) if $is_set:expr => $roles:expr, $action:expr;)+) => {$(
            if body.downcast_ref::<api::$name>().is_some_and(|$it| $is_set) {
                principal.require_role($roles, $action)?;
            }
        )+};
    }
    // Nobody can book without naming the rider, so that takes no right from the sender here.
    let desk = if principal.is_forwarded() { DISPATCHER | RIDER } else { DISPATCHER };
    let books = if principal.is_forwarded() { ACCOUNTANT | RIDER } else { ACCOUNTANT };
    let terms = "set agreed_minor or by_staff";
    let tip = "set tip_minor, which is the rider's money";
    rules! {
        NewRider(it) if it.account => OPERATOR, "set account";
        NewRider(it) if it.rating.is_some() || it.card.is_some() => GATEWAY, "set rating or card";
        NewDriver(it) if it.rating.is_some() => GATEWAY, "set rating";
        RiderChanges(it) if it.account.is_some() => OPERATOR, "set account";
        RiderChanges(it) if it.daily_allowance_minor.is_some()
            => OPERATOR, "set daily_allowance_minor";
        RiderChanges(it) if it.tier.is_some() => ACCOUNTANT, "set tier";
        NewDriver(it) if it.kyc_verified => GATEWAY, "set kyc_verified";
        NewDriver(it) if it.has_licence_number() => GATEWAY, "set licence_number";
        DriverChanges(it) if it.has_licence_number() => GATEWAY, "change licence_number";
        DriverChanges(it) if it.city_id.is_some() => GATEWAY, "change city_id; ask an operator";
        NewInvitation(it) if it.reveal => OPERATOR, "read the link of an invitation";
        NewBooking(it) if it.by_staff || it.agreed_minor.is_some() => desk, terms;
        NewBooking(it) if it.confirm_rides.is_some() => desk, "set confirm_rides";
        NewBooking(it) if it.call_sign.is_some() || it.lead_ms.is_some()
            => desk, "set call_sign or lead_ms";
        NewQuote(it) if it.by_staff => desk, "set by_staff";
        NewQuote(it) if it.sponsor.is_some() => books, "set sponsor";
        NewBooking(it) if it.sponsor.is_some() => books, "set sponsor";
        NewBooking(it) if it.tip_minor.is_some() => RIDER | GATEWAY, tip;
        BookingChanges(it) if it.agreed_minor.is_some() => desk, terms;
        BookingChanges(it) if it.tip_minor.is_some() => RIDER | GATEWAY, tip;
        NewAdjustment(it) if !matches!(it.kind, Release | Withhold)
            => ACCOUNTANT, "post amounts, only RELEASE and WITHHOLD";
    }
    Ok(())
}
