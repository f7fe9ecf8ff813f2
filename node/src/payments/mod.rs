//! Cards, wallets, charges, refunds and balances. `domain::payments` has the rules, and
//! `connectors::payments` calls the payment service.

pub(crate) mod balances;
pub(crate) mod bills;
pub(crate) mod cards;
pub(crate) mod charges;
pub(crate) mod link;
pub(crate) mod provider_events;
pub(crate) mod splits;
pub(crate) mod tips;
pub(crate) mod totals;
pub(crate) mod validate;
pub(crate) mod views;
pub(crate) mod wallets;

use crate::http::Routes;
use http_server::routes;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    routes![
        cards::set_up_card,
        cards::use_card,
        cards::remove_card,
        cards::check_out_card,
        charges::payment,
        charges::pay,
        charges::look_up,
        charges::refund,
        charges::abandon_refund,
        charges::write_off,
        charges::record_cash,
        bills::object,
        bills::settle,
        bills::raise,
        tips::add,
        link::read,
        link::pay,
        link::check_out,
        link::look_up,
        link::object,
        balances::accounts,
        balances::adjust,
        balances::adjustments,
        wallets::read,
        wallets::change,
        splits::create,
        splits::read,
        splits::pay,
        totals::of_rider,
        totals::of_driver,
        provider_events::event,
    ]
}
