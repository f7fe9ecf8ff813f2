//! Cards, wallets, charges, refunds and balances. `domain::payments` has the rules, and `connectors::payments`
//! calls the payment service.

pub(crate) mod balances;
pub(crate) mod cards;
pub(crate) mod charges;
pub(crate) mod provider_events;
pub(crate) mod splits;
pub(crate) mod totals;
pub(crate) mod validate;
pub(crate) mod views;
pub(crate) mod wallets;

use crate::http::Routes;
use crate::http::endpoint::routes;
use utoipa_axum::router::OpenApiRouter;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    let client = OpenApiRouter::new()
        .routes(routes!(cards::set_up_card, cards::use_card, cards::remove_card))
        .routes(routes!(cards::check_out_card))
        .routes(routes!(charges::payment))
        .routes(routes!(charges::pay))
        .routes(routes!(charges::look_up))
        .routes(routes!(charges::refund))
        .routes(routes!(charges::write_off))
        .routes(routes!(balances::accounts))
        .routes(routes!(balances::adjust, balances::adjustments))
        .routes(routes!(wallets::read, wallets::change))
        .routes(routes!(splits::create, splits::read))
        .routes(routes!(splits::pay))
        .routes(routes!(totals::of_rider))
        .routes(routes!(totals::of_driver));
    let signed = OpenApiRouter::new().routes(routes!(provider_events::event));
    Routes { client, signed, ..Routes::default() }
}
