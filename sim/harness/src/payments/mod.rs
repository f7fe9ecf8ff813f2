//! An emulator of a payment provider, with Stripe's requests and objects. It has the faults of real
//! networks and providers, and its account shows what was really charged.
//!
//! * [`Emulator`]: a plain value that turns a request into a response and webhooks. Time and chance
//!   are given.
//! * [`Account`]: what it stores, and its two rules. A payment intent succeeds at most once, and
//!   refunds never exceed the charge.
//! * [`Faults`]: what may go wrong.
//! * [`ProviderServer`]: a small HTTP server around it.
//!
//! # Not done
//! * A webhook is sent once. Real providers repeat it for days if the merchant does not respond.
//! * Fees, partial captures and payment methods other than cards.

mod account;
mod api;
mod bank;
mod card;
mod checkout;
mod command;
mod emulator;
mod faults;
mod form;
pub mod records;
mod refusal;
mod server;
mod waiting_bills;
mod webhook;

pub use account::{
    Account, Charge, Customer, Dispute, DisputeStatus, Intent, IntentStatus, Metadata, NewIntent,
    Refund, SavedCard, SetupIntent, SetupStatus,
};
pub use api::Request;
pub use card::TestCard;
pub use command::{EmulateArgs, EmulateError, emulate};
pub use emulator::{Emulator, Handled, HttpOutcome, Keys, PROVIDER};
pub use faults::Faults;
pub use faults::{FaultGenerator, RequestFault};
pub use refusal::{Decline, Refusal};
pub use server::{ProviderServer, ServerError};
pub use server::{read, respond};
pub use waiting_bills::WaitingBillStats;
pub use webhook::Webhook;
