//! What payers and the office do about a waiting bill, and tips after the ride.

use super::Payments;
use crate::history::{PaymentObservation, PaymentRequest};
use crate::random::SeededRng;
use api::{NewSettlement, Payment, PaymentStatus};
use proto::{PaymentId, RiderId};
use std::ops::Range;

/// The node flag that lets the timer race for a waiting bill. Leaders look for due bills every five
/// seconds, so it fires one to six seconds after the ride.
pub const SHORT_NOTICE_FLAG: &str = "--set=policy.tariff.notice_ms=1000";
/// When payer and office act, in milliseconds after the payer has seen the bill.
const DECIDES_AFTER_MS: Range<u64> = 0..2_500;

impl Payments {
    /// Lets payer and office act on a waiting bill at random times. Each of them may also do
    /// nothing.
    pub(super) async fn race(&self, bill: &Payment, rider: RiderId, rng: &mut SeededRng) {
        use PaymentRequest::{Object, Pay, Settle};
        let payer = [Some(Pay), Some(Object), None][rng.below(3)];
        let office =
            [Some(Settle(bill.total_minor * 2 / 3)), Some(Settle(0)), None, None][rng.below(4)];
        let act = |request: Option<PaymentRequest>, mut rng: SeededRng| async move {
            let Some(request) = request else { return };
            tokio::time::sleep(rng.ms(DECIDES_AFTER_MS)).await;
            self.request(bill.payment_id, rider, request, &mut rng).await;
        };
        tokio::join!(act(payer, rng.fork()), act(office, rng.fork()));
    }

    /// Sends a request, and notes whether the response shows its effect.
    pub(super) async fn request(
        &self,
        payment: PaymentId,
        rider: RiderId,
        request: PaymentRequest,
        rng: &mut SeededRng,
    ) {
        let call = match request {
            PaymentRequest::Pay => self.slow.pay(rider, payment),
            PaymentRequest::Object => self.slow.object_to_bill(rider, payment),
            PaymentRequest::Settle(amount_minor) => self.slow.settle_bill(
                payment,
                &NewSettlement { amount_minor, reason: "a detour".into(), extras_minor: None },
            ),
            PaymentRequest::Tip(amount_minor) => {
                self.slow.add_tip(rider, payment.trip(), amount_minor)
            }
        };
        self.note(PaymentObservation::Requested { payment, request });
        let response = call.with_key(rng.key()).send().await;
        // If the work takes long, a node responds with the payment as it is.
        let has_effect = |shown: &Payment| match request {
            PaymentRequest::Pay => shown.status != PaymentStatus::Waiting,
            PaymentRequest::Settle(_) => shown.total_minor != shown.billed_minor,
            // An objection to a failed bill has lost the race, and decides nothing.
            PaymentRequest::Object => shown.status != PaymentStatus::Failed,
            PaymentRequest::Tip(_) => true,
        };
        if response.as_ref().is_ok_and(has_effect) {
            self.note(PaymentObservation::Acked { payment, request });
        }
        self.authenticate(response, rider, rng).await;
    }
}
