//! Checks the ratings and cards that people bring from another system.

use crate::App;
use api::{BroughtCard, BroughtRating};
use domain::payments::provider::ProviderError;
use domain::people::rating;
use http_server::problem::Problem;
use proto::RiderId;
use proto::code::{Code, Refusal};
use proto::machine::Level;
use proto::record::brought::Brought;
use proto::record::payments::{Card, is_reference};

/// Returns what a person brings who has nothing but these ratings.
pub(crate) fn with_rating(
    app: &App,
    given: Option<BroughtRating>,
) -> Result<Box<Brought>, Problem> {
    app.cluster_info.require_level(Level::FOURTH)?;
    let Some(BroughtRating { mean, count }) = given else { return Ok(Box::default()) };
    if !(1.0..=5.0).contains(&mean) || count == 0 {
        return Err(Problem::bad_request("rating", "must be 1 to 5, and its count at least 1"));
    }
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is 1 to 5")]
    let mean_milli = (mean * 1_000.0).round() as u32;
    Ok(Box::new(Brought { rating: rating::brought(mean_milli, count), ..Brought::default() }))
}

/// Asks the payment service whether it has a card for that customer.
pub(crate) async fn confirm_card(
    app: &App,
    rider: RiderId,
    card: BroughtCard,
) -> Result<Card, Problem> {
    let BroughtCard { customer, payment_method } = card;
    let unknown =
        || Problem::bad_request("card", "the payment service has no such card for this customer");
    if !is_reference(&customer) || !is_reference(&payment_method) {
        return Err(unknown());
    }
    match app.provider.find_card(rider, customer, payment_method).await {
        Ok(found) => found.ok_or_else(unknown),
        Err(ProviderError::Missing) => Err(Problem::bad_request("card", "needs a payment service")),
        Err(ProviderError::Refused(_) | ProviderError::TooSmall) => Err(unknown()),
        Err(error) => Err(Refusal::new(Code::Retry, format!("{error}; no card was saved")).into()),
    }
}
