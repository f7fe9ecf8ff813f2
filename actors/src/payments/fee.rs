//! Returns the fee of a cancelled trip whose ride was driven after all: as a late ride, or in
//! another region.

use proto::PaymentId;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::payments::{Earning, EarningKind, PaymentState, RefundState};
use proto::rpc::{Context, GetPayments, RefundPayment, Router, Rpc, SettleBill, Submit};
use tracing::error;

/// Waives a fee, or debits its driver with their part and refunds it. Returns the intent with which
/// a card has paid it. Repeat this until it succeeds, which it also does if there is no fee.
/// If the refund is impossible, it is left to the office.
pub async fn return_fee(
    router: &(dyn Router + 'static),
    context: Context,
    payment: PaymentId,
) -> Result<Option<String>, Refusal> {
    let read = GetPayments { slot: payment.slot(), payments: vec![payment] };
    let found = router.request(read, context).await?.pop();
    let found = found.filter(|it| it.payment.state != PaymentState::WrittenOff);
    let Some((fee, refunds)) = found.map(|it| (it.payment, it.refunds)) else { return Ok(None) };
    let (idempotency, extras_minor) = (None, None);
    if fee.state != PaymentState::Paid {
        // This is refused while the card is being charged.
        let settle = SettleBill { payment, minor: 0, idempotency, extras_minor };
        router.request(settle, context).await?;
        return Ok(None);
    }
    let is_refunding = || Refusal::new(Code::Retry, "the provider is refunding the fee");
    if refunds.is_some_and(|it| it.state == RefundState::Processing) {
        return Err(is_refunding());
    }
    let returned_minor = refunds.map_or(0, |it| it.refunded_minor + it.disputed_minor);
    let left_minor = fee.total_minor.saturating_sub(returned_minor);
    if left_minor == 0 {
        return Ok(fee.intent);
    }

    // Staff have decided who bears what they have refunded. The debit comes first, because
    // afterwards their refund could not be told from this one. Its repeats count once.
    let minor = fee.driver_minor * left_minor / fee.total_minor;
    let kind = Some(EarningKind::FeeReturned);
    let earning = Earning { minor, is_collected: false, kind, ..fee.earning() };
    let debit = Submit { command: Box::new(Command::ApplyEarning { earning }), idempotency };
    if let Err(refusal) = router.send(debit.wrap(), context).await
        && refusal.code != Code::DriverNotFound
    {
        return Err(refusal);
    }

    let refund = RefundPayment { payment, minor: None, idempotency, extras_minor };
    let state = match router.request(refund, context).await {
        Ok(refunds) => refunds.state,
        Err(refusal) if refusal.code == Code::RefundTooLate => RefundState::Refused,
        // Another refund has come between, and the repeat will see it.
        Err(refusal) if matches!(refusal.code, Code::RefundTooLarge | Code::RefundProcessing) => {
            RefundState::Processing
        }
        Err(refusal) => return Err(refusal),
    };
    match state {
        RefundState::Refunded => {}
        RefundState::Processing => return Err(is_refunding()),
        RefundState::Refused => error!(
            %payment,
            "failed to refund the fee of a ride that was driven after all; the office must return it"
        ),
    }
    Ok(fee.intent)
}
