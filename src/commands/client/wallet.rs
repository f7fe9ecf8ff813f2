//! `hansom client wallet`: a rider's prepaid money, and fares that riders split.

use super::args::{IdempotencyArgs, rider};
use super::context::CommandContext;
use super::error::CommandError;
use super::tables::{self, ago, balances, signed_amount};
use crate::commands::status_name;
use api::{Split, Wallet, WalletChange, WalletChangeKind, WalletEntry};
use node::print::{list, record};
use proto::{RiderId, TripId, WallMs};

/// The subcommands.
#[derive(Debug, Clone, clap::Subcommand)]
pub(super) enum WalletCommand {
    /// Show the balances of a rider, and their last changes.
    Show {
        /// Rider, by id or name.
        #[arg(value_parser = rider)]
        rider: RiderId,
    },
    /// Add money that you have received from a rider.
    Credit(AmountArgs),
    /// Take out money that you give back to a rider.
    Debit(AmountArgs),
    /// Split the paid fare of a trip with up to three friends.
    Split {
        #[command(flatten)]
        of: SplitArgs,
        /// Friends, by id or name, separated by commas. Without it, show the split that exists.
        #[arg(long, value_name = "RIDERS", value_parser = rider, value_delimiter = ',')]
        with: Vec<RiderId>,
    },
    /// Pay the rider's share of a split fare.
    PayShare(SplitArgs),
}

/// The options of commands that change a balance.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct AmountArgs {
    /// Rider, by id or name.
    #[arg(value_parser = rider)]
    rider: RiderId,
    /// Amount in minor units, such as 2000 for 20.00 EUR.
    minor: u64,
    /// Currency (ISO 4217).
    currency: String,
    /// Line for the rider's statement.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    idempotency: IdempotencyArgs,
}

/// The options of commands about a split.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct SplitArgs {
    /// Trip (trp_...).
    trip: TripId,
    /// Rider who acts, by id or name.
    #[arg(long, value_parser = rider)]
    rider: RiderId,
    #[command(flatten)]
    idempotency: IdempotencyArgs,
}

/// Runs a command. Returns what it prints.
pub(super) async fn run(
    context: &CommandContext,
    command: WalletCommand,
) -> Result<String, CommandError> {
    let client = &context.client;
    let change = |kind, AmountArgs { rider, minor, currency, reason, idempotency }| {
        let reason = reason.map(Into::into);
        let change = WalletChange { kind, amount_minor: Some(minor), currency, reason };
        context.change(client.change_wallet(rider, &change), idempotency, tables::rider_balances)
    };
    match command {
        WalletCommand::Show { rider } => context.show(client.wallet(rider), statement).await,
        WalletCommand::Credit(amount) => change(WalletChangeKind::Credit, amount).await,
        WalletCommand::Debit(amount) => change(WalletChangeKind::Debit, amount).await,
        WalletCommand::Split { of, with } if with.is_empty() => {
            context.show(client.split(of.rider, of.trip), shares).await
        }
        WalletCommand::Split { of, with } => {
            context
                .change(client.split_fare(of.rider, of.trip, &with), of.idempotency, shares)
                .await
        }
        WalletCommand::PayShare(of) => {
            context.change(client.pay_share(of.rider, of.trip), of.idempotency, tables::rider).await
        }
    }
}

fn statement(wallet: &Wallet, now: WallMs) -> String {
    let row = |entry: &WalletEntry| {
        let about = entry.trip_id.map(|trip| trip.to_string()).or_else(|| entry.reason.clone());
        [
            ago(now, entry.at_ms),
            status_name(&entry.kind),
            signed_amount(entry.change_minor, &entry.currency),
            signed_amount(entry.balance_minor, &entry.currency),
            about.unwrap_or_default(),
        ]
    };
    let now_has = balances(&wallet.balances).unwrap_or_else(|| "empty".to_owned());
    let entries =
        list(["when", "what", "amount", "balance", "for"], wallet.entries.iter().map(row));
    format!("{}\n{entries}", record([("wallet", Some(now_has))]))
}

fn shares(split: &Split, _: WallMs) -> String {
    let rows = split.shares.iter().map(|share| {
        let amount = tables::amount(share.amount_minor, &split.currency).unwrap_or_default();
        [share.rider_id.to_string(), amount, if share.paid { "yes" } else { "no" }.to_owned()]
    });
    list(["rider", "share", "paid"], rows)
}
