//! `hansom payments emulate`: the emulator for a developer.

use super::emulator::Emulator;
use super::faults::Faults;
use super::server::{ProviderServer, ServerError};
use proto::units::Clock;
use std::net::SocketAddr;
use std::sync::Arc;

/// Run an emulator of the payment provider, and print the matching table `payments` as JSON.
///
/// It responds as Stripe does, and charges nobody. It forgets everything when it ends. So save all
/// cards again after a restart.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = HELP)]
pub struct EmulateArgs {
    /// Address at which nodes and apps reach it. Port 0 chooses a free one.
    #[arg(long, default_value = "127.0.0.1:8420", value_name = "IP:PORT")]
    pub listen: SocketAddr,

    /// Nodes that get webhooks, separated by commas. A random one gets each.
    #[arg(
        long,
        env = "HANSOM_NODE",
        default_value = "http://127.0.0.1:8001",
        value_name = "URL,...",
        value_delimiter = ','
    )]
    pub node: Vec<String>,

    /// How long a response takes, in milliseconds.
    #[arg(long, default_value_t = 100, value_name = "MS", value_parser = clap::value_parser!(u64).range(0..=60_000))]
    pub response_ms: u64,

    /// Lose requests, responses and webhooks, fail, let a proxy respond, forget idempotency keys,
    /// and stop responding for half a minute now and then. Nodes must charge each payment once all
    /// the same.
    #[arg(long)]
    pub faults: bool,

    /// Seed of the keys and the faults.
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub seed: u64,
}

const HELP: &str = "\
Cards that apps can save:
  4242 4242 4242 4242  pm_card_visa                             pays
  4000 0000 0000 9995  pm_card_chargeDeclinedInsufficientFunds  declined at first, then pays
  4000 0000 0000 0341  pm_card_chargeDeclined                   declined
  4000 0027 6000 3184  pm_card_authenticationRequired           needs the cardholder in the app
  4000 0000 0000 0002                                           cannot be saved
  4000 0000 0000 5126  pm_card_refundFail                       pays; refunds fail after 2 s
  4000 0000 0000 0259  pm_card_createDispute                    pays, and is disputed at once

A dispute ends with POST /v1/disputes/ID/close, which loses it, or with
POST /v1/disputes/ID and evidence[uncategorized_text]=winning_evidence.

Example, with jq: a node, and a rider with a card
  hansom payments emulate > payments.json & sleep 1
  hansom node --single --set payments.json_file=payments.json &
  until curl -sfo /dev/null 127.0.0.1:8001/readyz; do sleep 1; done
  hansom policy 'payment_methods=[\"CARD\"]'
  rider=$(curl -s 127.0.0.1:8001/v1/riders -d '{\"name\":\"ada\"}' | jq -r .rider_id)
  card=127.0.0.1:8001/v1/riders/$rider/card
  setup=$(curl -s -X POST -H \"X-User-Id: $rider\" $card)
  id=$(jq -r .setup <<<$setup)
  curl -s 127.0.0.1:8420/v1/setup_intents/$id/confirm -d payment_method=pm_card_visa \\
    -d client_secret=$(jq -r .client_secret <<<$setup)
  curl -s -X PUT -H \"X-User-Id: $rider\" $card -d \"{\\\"setup\\\":\\\"$id\\\"}\"

A cardholder authenticates a payment on the page at its redirect_url, or by
  POST /v1/payment_intents/ID/authenticate with client_secret, and success=false to fail
";

/// Why the emulator could not run.
#[derive(Debug, thiserror::Error)]
pub enum EmulateError {
    /// It could not be started.
    #[error(transparent)]
    Server(#[from] ServerError),
    /// The file could not be printed.
    #[error("cannot write to stdout: {0}")]
    Print(#[from] std::io::Error),
}

/// Runs the emulator until the process ends.
pub async fn emulate(args: EmulateArgs, clock: Arc<dyn Clock>) -> Result<!, EmulateError> {
    let EmulateArgs { listen, node, response_ms, faults, seed } = args;
    let mut emulator = Emulator::new(seed, clock.wall());
    emulator.set_response_ms(response_ms);
    let server = ProviderServer::start(emulator, listen, clock).await?;
    server.notify(node, seed);
    if faults {
        server.set_faults(Faults::ALL);
    }
    roads::print(&server.settings())?;
    roads::print_message(format_args!("the emulator listens at {}", server.url()));
    std::future::pending().await
}
