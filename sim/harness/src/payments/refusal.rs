//! Why the provider refuses a request.

use serde_json::{Value, json};

/// Why the bank declined an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decline {
    /// The bank gives no reason.
    Generic,
    /// The card has too little money.
    InsufficientFunds,
    /// The cardholder has to authenticate the payment, but is absent.
    AuthenticationRequired,
    /// The cardholder did not authenticate the payment.
    AuthenticationFailed,
}

impl Decline {
    /// Returns the error code, and the code of the bank.
    pub(super) const fn codes(self) -> (&'static str, &'static str) {
        match self {
            Self::Generic => ("card_declined", "generic_decline"),
            Self::InsufficientFunds => ("card_declined", "insufficient_funds"),
            Self::AuthenticationRequired => ("authentication_required", "authentication_required"),
            Self::AuthenticationFailed => {
                ("payment_intent_authentication_failure", "authentication_required")
            }
        }
    }
}

/// Why a request was refused. Only a declined attempt changes something.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The API key is missing or wrong.
    #[error("no valid API key was given")]
    Unauthorized,
    /// The path does not exist.
    #[error("unrecognized request URL ({method} {path})")]
    NoPath { method: String, path: String },
    /// No object has this id.
    #[error("no such object: '{id}'")]
    Unknown { id: String },
    /// A parameter is missing or has an invalid value.
    #[error("invalid {name}: {why}")]
    Invalid {
        /// The name of the parameter.
        name: &'static str,
        /// The problem.
        why: &'static str,
    },
    /// The operation does not know a parameter.
    #[error("received unknown parameter: {name}")]
    Unexpected {
        /// The name of the parameter.
        name: String,
    },
    /// The state of the payment intent does not allow the operation.
    #[error("this payment intent does not allow the operation, its status is {status}")]
    State {
        /// The id of the payment intent.
        intent: String,
        status: &'static str,
    },
    /// The card was declined.
    #[error("the card was declined")]
    Declined {
        /// The id of the payment intent. `None` if the card was to be saved.
        intent: Option<String>,
        why: Decline,
    },
    /// Everything was refunded before.
    #[error("the charge has already been refunded")]
    Refunded,
    /// The refund is larger than the rest of the charge.
    #[error("the refund is greater than the unrefunded amount on the charge ({left})")]
    TooLarge {
        /// The rest, in minor units.
        left: u64,
    },
    /// The idempotency key was first used with other parameters.
    #[error("keys for idempotent requests can only be used with the same parameters")]
    KeyReused,
    /// There are too many requests.
    #[error("too many requests")]
    TooMany,
    /// The provider failed.
    #[error("an unknown error occurred")]
    Internal,
}

impl Refusal {
    /// Returns the HTTP status.
    pub(super) const fn status(&self) -> u16 {
        match self {
            Self::Unauthorized => 401,
            Self::Declined { .. } => 402,
            Self::NoPath { .. } | Self::Unknown { .. } => 404,
            Self::TooMany => 429,
            Self::Internal => 500,
            Self::Invalid { .. }
            | Self::Unexpected { .. }
            | Self::State { .. }
            | Self::Refunded
            | Self::TooLarge { .. }
            | Self::KeyReused => 400,
        }
    }

    /// Returns the error object, without the payment intent.
    pub(super) fn body(&self) -> Value {
        let message = self.to_string();
        let kind = match self {
            Self::Declined { .. } => "card_error",
            Self::KeyReused => "idempotency_error",
            Self::Internal => "api_error",
            Self::Unauthorized
            | Self::NoPath { .. }
            | Self::Unknown { .. }
            | Self::Invalid { .. }
            | Self::Unexpected { .. }
            | Self::State { .. }
            | Self::Refunded
            | Self::TooLarge { .. }
            | Self::TooMany => "invalid_request_error",
        };
        let mut error = json!({ "type": kind, "message": message });
        let code = match self {
            Self::Unknown { .. } => Some("resource_missing"),
            Self::Invalid { .. } => Some("parameter_invalid"),
            Self::Unexpected { .. } => Some("parameter_unknown"),
            Self::State { .. } => Some("payment_intent_unexpected_state"),
            Self::Refunded => Some("charge_already_refunded"),
            Self::TooMany => Some("rate_limit"),
            Self::Declined { why, .. } => {
                let (code, decline_code) = why.codes();
                error["decline_code"] = json!(decline_code);
                Some(code)
            }
            Self::Unauthorized
            | Self::NoPath { .. }
            | Self::TooLarge { .. }
            | Self::KeyReused
            | Self::Internal => None,
        };
        if let Some(code) = code {
            error["code"] = json!(code);
        }
        error
    }
}
