//! Registers drivers and riders before a run.

use crate::clients::client::Client;
use crate::clients::context::WorkloadError;
use crate::clients::payments::Payments;
use crate::random::SeededRng;
use api::client::{Call, Party};
use api::{NewDevice, NewDriver, NewVehicle, PushService, WalletChange, WalletChangeKind};
use proto::RiderId;
use proto::record::VehicleType;
use proto::record::payments::Method;

/// What a rider pays into their wallet, in minor units. It lasts for thousands of rides.
const TOP_UP_MINOR: u64 = 10_000_000;

/// A driver with an ordinary car.
pub fn sedan(name: &str) -> NewDriver {
    let plate = Some(format!("H {name}").into());
    NewDriver::new(name, NewVehicle { plate, ..NewVehicle::new(VehicleType::SEDAN) })
}

/// Lets a rider save a card.
pub(crate) async fn save_card(
    client: &Client,
    payments: &Payments,
    rider: RiderId,
    rng: &mut SeededRng,
) -> Result<(), WorkloadError> {
    let setup = send_expecting_success(client, client.api.set_up_card(rider), rng).await?;
    payments.save_card(&setup, rng);
    let _saved =
        send_expecting_success(client, client.api.use_card(rider, &setup.setup), rng).await?;
    Ok(())
}

/// Fills a rider's wallet, and lets them pay all rides from it.
pub async fn use_wallet(
    client: &Client,
    payments: &Payments,
    rider: RiderId,
    currencies: &[&str],
    rng: &mut SeededRng,
) -> Result<(), WorkloadError> {
    for currency in currencies {
        let credit = WalletChange {
            kind: WalletChangeKind::Credit,
            amount_minor: Some(TOP_UP_MINOR),
            currency: (*currency).to_owned(),
            reason: None,
        };
        let _credited =
            send_expecting_success(client, client.api.change_wallet(rider, &credit), rng).await?;
    }
    payments.methods.lock().insert(rider, Method::Wallet.name());
    Ok(())
}

/// Registers an invented phone of a rider or driver for pushes.
pub(crate) async fn register_device(
    client: &Client,
    of: Party,
    rng: &mut SeededRng,
) -> Result<(), WorkloadError> {
    let device = NewDevice { kind: PushService::Fcm, token: of.to_string(), app: None };
    let _registered =
        send_expecting_success(client, client.api.set_device(of, "phone", &device), rng).await?;
    Ok(())
}

/// Sends a request that must not be refused.
pub async fn send_expecting_success<T: serde::de::DeserializeOwned + Send>(
    client: &Client,
    call: Call<'_, T>,
    rng: &mut SeededRng,
) -> Result<T, WorkloadError> {
    let request = call.name();
    let response = client.send(call, rng).await;
    response.map_err(|failure| WorkloadError::Failed { request, failure })
}
