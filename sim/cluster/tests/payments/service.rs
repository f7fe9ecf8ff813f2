//! The payment service of the model: intents that succeed once, refunds, and idempotency keys.

use std::collections::BTreeMap;

/// A request to the payment service.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Request {
    Create { key: String },
    SetCard { intent: usize },
    Confirm { intent: usize },
    LookUp { intent: usize },
    Cancel { intent: usize },
    Refund { number: u16, key: String },
    LookUpRefund { number: u16 },
}

/// The state of a payment intent.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Intent {
    Ready,
    Declined,
    Charged,
    Cancelled,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Response {
    Intent {
        number: usize,
        state: Intent,
    },
    Refunded(bool),
    /// Status 500.
    Failed,
}

/// The payment service, for one payment.
#[derive(Default)]
pub(crate) struct Service {
    pub(crate) intents: Vec<Intent>,
    pub(crate) refunds: Vec<u16>,
    /// The first response to each idempotency key.
    pub(crate) responded: BTreeMap<String, Response>,
}

impl Service {
    /// Serves a request. `luck` decides whether it fails, or whether the card is declined.
    pub(crate) fn serve(&mut self, request: &Request, luck: bool) -> Response {
        let key = match request {
            Request::Create { key } | Request::Refund { key, .. } => Some(key),
            Request::SetCard { .. }
            | Request::Confirm { .. }
            | Request::LookUp { .. }
            | Request::Cancel { .. }
            | Request::LookUpRefund { .. } => None,
        };
        if let Some(known) = key.and_then(|key| self.responded.get(key)) {
            return *known;
        }
        let response = match *request {
            Request::Create { .. } | Request::Refund { .. } if !luck => Response::Failed,
            Request::Create { .. } => {
                self.intents.push(Intent::Ready);
                self.about(self.intents.len() - 1)
            }
            Request::SetCard { intent } => {
                if self.intents[intent] == Intent::Declined {
                    self.intents[intent] = Intent::Ready;
                }
                self.about(intent)
            }
            Request::Confirm { intent } => {
                if self.intents[intent] == Intent::Ready {
                    self.intents[intent] = if luck { Intent::Charged } else { Intent::Declined };
                }
                self.about(intent)
            }
            Request::LookUp { intent } => self.about(intent),
            Request::Cancel { intent } => {
                if self.intents[intent] != Intent::Charged {
                    self.intents[intent] = Intent::Cancelled;
                }
                self.about(intent)
            }
            Request::Refund { number, .. } => {
                self.refunds.push(number);
                Response::Refunded(true)
            }
            Request::LookUpRefund { number } => Response::Refunded(self.refunds.contains(&number)),
        };
        if let Some(key) = key {
            self.responded.insert(key.clone(), response);
        }
        response
    }

    fn about(&self, number: usize) -> Response {
        Response::Intent { number, state: self.intents[number] }
    }

    pub(crate) fn charges(&self) -> usize {
        self.intents.iter().filter(|intent| **intent == Intent::Charged).count()
    }
}
