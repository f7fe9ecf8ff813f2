//! Returns the fee of a cancelled trip whose ride was driven after all: as a late ride, or in
//! another region.

use proto::PaymentId;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::payments::{Earning, EarningKind, PaymentState};
use proto::rpc::{Context, GetPayments, RefundPayment, Router, Rpc, SettleBill, Submit};

/// Waives a fee, or refunds it and debits its driver with their part. Returns the intent with which
/// a card has paid it. Repeat this until it succeeds, which it also does if there is no fee.
pub async fn return_fee(
    router: &(dyn Router + 'static),
    context: Context,
    payment: PaymentId,
) -> Result<Option<String>, Refusal> {
    let read = GetPayments { slot: payment.slot(), payments: vec![payment] };
    let found = router.request(read, context).await?.pop();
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
    if let Err(refusal) = router.request(refund, context).await
        && !matches!(refusal.code, Code::RefundTooLarge | Code::RefundTooLate)
    {
        return Err(refusal);
    }
    let kind = Some(EarningKind::FeeReturned);
    let earning = Earning { is_collected: false, kind, ..fee.earning() };
    let debit = Submit { command: Box::new(Command::ApplyEarning { earning }), idempotency: None };
    match router.send(debit.wrap(), context).await {
        Err(refusal) if refusal.code != Code::DriverNotFound => Err(refusal),
        Ok(_) | Err(_) => Ok(fee.intent),
    }
}
