//! Returns the fee of a cancelled trip whose ride was driven after all: as a late ride, or in
//! another region.

use proto::PaymentId;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::payments::{Earning, EarningKind, PaymentState, RefundState};
use proto::rpc::{Context, GetPayments, RefundPayment, Router, Rpc, SettleBill, Submit};
use tracing::error;

/// Waives a fee, or refunds it and debits its driver with their part. Returns the intent with which
/// a card has paid it. Repeat this until it succeeds, which it also does if there is no fee.
/// If the refund is impossible, the driver keeps their part, and the fee is left to the office.
pub async fn return_fee(
    router: &(dyn Router + 'static),
    context: Context,
    payment: PaymentId,
) -> Result<Option<String>, Refusal> {
    let read = || GetPayments { slot: payment.slot(), payments: vec![payment] };
    let found = router.request(read(), context).await?.pop();
    let fee = found.map(|it| it.payment).filter(|it| it.state != PaymentState::WrittenOff);
    let Some(fee) = fee else { return Ok(None) };
    let (idempotency, extras_minor) = (None, None);
    if fee.state != PaymentState::Paid {
        // This is refused while the card is being charged.
        let settle = SettleBill { payment, minor: 0, idempotency, extras_minor };
        router.request(settle, context).await?;
        return Ok(None);
    }
    let refund = RefundPayment { payment, minor: None, idempotency, extras_minor };
    let state = match router.request(refund, context).await {
        Ok(refunds) => refunds.state,
        // Nothing is left to refund, as in a repeat.
        Err(refusal) if refusal.code == Code::RefundTooLarge => {
            let found = router.request(read(), context).await?.pop();
            let Some(refunds) = found.and_then(|it| it.refunds) else { return Ok(fee.intent) };
            refunds.state
        }
        Err(refusal) if refusal.code == Code::RefundProcessing => RefundState::Processing,
        Err(refusal) if refusal.code == Code::RefundTooLate => RefundState::Refused,
        Err(refusal) => return Err(refusal),
    };
    match state {
        RefundState::Refunded => {}
        RefundState::Processing => {
            return Err(Refusal::new(Code::Retry, "the provider is refunding the fee"));
        }
        RefundState::Refused => {
            error!(
                %payment,
                "failed to refund the fee of a ride that was driven after all; the office must \
                 return it, and debit the driver"
            );
            return Ok(fee.intent);
        }
    }
    let kind = Some(EarningKind::FeeReturned);
    let earning = Earning { is_collected: false, kind, ..fee.earning() };
    let debit = Submit { command: Box::new(Command::ApplyEarning { earning }), idempotency: None };
    match router.send(debit.wrap(), context).await {
        Err(refusal) if refusal.code != Code::DriverNotFound => Err(refusal),
        Ok(_) | Err(_) => Ok(fee.intent),
    }
}
