//! The evidence about waiting bills and late tips.

use super::{Observation, Operation, PaymentObservation};
use proto::PaymentId;
use serde::Serialize;
use std::collections::BTreeMap;

/// A decision about a waiting bill, or a tip after the ride. Amounts are in minor units.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PaymentRequest {
    Pay,
    Object,
    Settle(u64),
    Tip(u32),
}

impl PaymentRequest {
    /// Returns true if a bill waits no longer after this request.
    pub const fn ends_wait(self) -> bool {
        matches!(self, Self::Pay | Self::Settle(_))
    }

    /// Returns the amount that it sets.
    pub fn minor(self) -> Option<u64> {
        match self {
            Self::Pay | Self::Object => None,
            Self::Settle(minor) => Some(minor),
            Self::Tip(minor) => Some(minor.into()),
        }
    }
}

/// The requests about one payment.
#[derive(Debug, Default)]
pub struct PaymentRequests {
    /// Each may have had its effect. Even after a refusal, an earlier try may still arrive.
    pub sent: Vec<PaymentRequest>,
    /// Those that were sent when the end of the wait had been acknowledged.
    pub late: Vec<PaymentRequest>,
    pub acked: Vec<PaymentRequest>,
}

impl PaymentRequests {
    /// Returns the requests for each tip, and for each bill that was seen to wait.
    pub fn by_payment(observations: &[Observation]) -> BTreeMap<PaymentId, Self> {
        let mut all: BTreeMap<PaymentId, Self> = BTreeMap::new();
        for Observation { operation, .. } in observations {
            let Operation::Payment(what) = operation else { continue };
            if let PaymentObservation::Waiting { payment } = *what {
                all.entry(payment).or_default();
            } else if let PaymentObservation::Requested { payment, request } = *what {
                let Self { sent, late, acked } = all.entry(payment).or_default();
                sent.push(request);
                late.extend(acked.iter().any(|it| it.ends_wait()).then_some(request));
            } else if let PaymentObservation::Acked { payment, request } = *what {
                all.entry(payment).or_default().acked.push(request);
            }
        }
        all
    }
}
