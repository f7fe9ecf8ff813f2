//! Money after the ride. [`payment`] decides charges and refunds, [`bill`] what they do to a bill's
//! amounts, [`accounts`] is the double-entry bookkeeping, [`earnings`] has what drivers are owed,
//! [`daybook`] lists the rides by date, and [`provider`] is the interface of a payment service.
//! [`wallet`] has prepaid money, and [`split`] the shares that riders pay each other.

pub mod accounts;
pub mod bill;
pub mod daybook;
pub mod earnings;
pub mod payment;
pub mod provider;
pub mod raise;
pub mod split;
pub mod tip;
pub mod totals;
pub mod wallet;
