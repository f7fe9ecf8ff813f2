//! How simulated riders pay: their app saves a card, follows the payment after the ride, and pays
//! again after a decline. Some rides are paid in cash. An operator refunds some cards. Some bills
//! wait, and some riders add a tip.

mod bills;
mod records;

pub use bills::SHORT_NOTICE_FLAG;
pub use records::read_payments;

use crate::clients::client::{Client, build_client_with_transport};
use crate::history::{History, Operation, PaymentObservation, PaymentRequest};
use crate::payments::records::Statement;
use crate::payments::{ProviderServer, TestCard};
use crate::random::SeededRng;
use api::client::{BuildError, Failure, RetryPolicy};
use api::{BookingStatus, CardSetup, NewBooking, NewRefund, Payment, PaymentStatus, RefundStatus};
use futures_util::stream::{self, StreamExt};
use parking_lot::Mutex;
use proto::code::Code;
use proto::record::people::party::Party;
use proto::units::Clock;
use proto::{DriverId, PaymentId, RiderId, TripId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The method of rides that are paid in cash.
pub const CASH: &str = "CASH";
/// One ride in this many is paid in cash. Of those, one in `one_in` is not paid at first.
const CASH_ONE_IN: usize = 4;
/// A tip after the ride, in minor units. It is so far below every fare that it is never cut.
const TIP_MINOR: u32 = 120;
/// How often a driver sends the report about the cash. Each time takes up to a minute.
const REPORTS_MAX: usize = 5;
/// How long a rider follows a payment after the ride, before they go on. The cluster continues
/// without them.
const FOLLOW_TIMEOUT_MS: u64 = 5_000;
/// How long a rider tries to pay a debt that prevents a booking.
const DEBT_TIMEOUT_MS: u64 = 20_000;
/// How long unpaid payments may take at the end of a run.
const FINAL_PAYMENT_TIMEOUT_MS: u64 = 30_000;
/// How often the status of a payment is read.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// After so many reads without a result, the app asks the provider through a node. The bank may
/// wait for the payer, and the response that said so may be lost.
const POLLS_PER_REFRESH: u32 = 4;
/// The limits of requests that wait for the provider. A node responds to them after 8 s at the
/// latest.
const RETRY_POLICY: RetryPolicy =
    RetryPolicy { tries: 50, timeout_ms: 60_000, attempt_timeout_ms: 10_000 };
/// Maximum number of riders who pay at the same time at the end.
const PAYMENT_CONCURRENCY: usize = 48;

/// The payment provider, as apps and the checker see it.
pub trait PaymentProvider: std::fmt::Debug + Send + Sync {
    /// Posts a form, as the provider's SDK does in an app.
    fn post(&self, path: &str, form: String);
    /// Returns all charges and refunds. The provider's clock is `ahead_ms` ahead of the history's.
    fn statement(&self, ahead_ms: u64) -> Statement;
}

impl PaymentProvider for ProviderServer {
    fn post(&self, path: &str, form: String) {
        self.request(path, form);
    }
    fn statement(&self, ahead_ms: u64) -> Statement {
        let emulator = self.emulator();
        let disturbed = |payment: &str| emulator.was_disturbed(payment);
        Statement::of(emulator.account(), |at| at.0.saturating_sub(ahead_ms), disturbed)
    }
}

/// What a rider may do right after a ride.
#[derive(Debug, Clone, Copy)]
pub(crate) struct EndedRide<'a> {
    /// Their next booking request. Some riders try to book before they have paid.
    pub(crate) next: &'a NewBooking,
    /// Whether payer, office and timer race for the bill if it waits.
    pub(crate) is_raced: bool,
}

/// The payments of all riders.
#[derive(Debug)]
pub struct Payments {
    client: Client,
    /// For requests that wait for the provider. They would count as late otherwise.
    slow: api::client::Client,
    history: Arc<History>,
    provider: Arc<dyn PaymentProvider>,
    /// See `Habits::payment_trouble_one_in`.
    one_in: usize,
    /// Payments that were not final when their rider last looked.
    open: Mutex<BTreeMap<PaymentId, RiderId>>,
    with_lost_rides: Mutex<BTreeSet<RiderId>>,
    /// The riders who pay all rides in one way: by invoice, or from their wallet.
    pub(crate) methods: Mutex<BTreeMap<RiderId, &'static str>>,
}

impl Payments {
    pub(crate) fn new(
        client: Client,
        history: Arc<History>,
        provider: Arc<dyn PaymentProvider>,
        clock: Arc<dyn Clock>,
        one_in: usize,
    ) -> Result<Self, BuildError> {
        let slow = build_client_with_transport(
            &client.network,
            client.addresses().clone(),
            RETRY_POLICY,
            clock,
        )?;
        Ok(Self {
            client,
            slow,
            history,
            provider,
            one_in,
            open: Mutex::default(),
            with_lost_rides: Mutex::default(),
            methods: Mutex::default(),
        })
    }

    fn note(&self, what: PaymentObservation) {
        self.history.note(Operation::Payment(what));
    }

    /// Gives a card to the provider, as its SDK does in the app.
    pub(crate) fn save_card(&self, setup: &CardSetup, rng: &mut SeededRng) {
        let card = match rng.below(self.one_in) {
            0 => TestCard::DeclinedAtFirst,
            1 => TestCard::Authenticated,
            _ => TestCard::Pays,
        };
        let path = format!("/v1/setup_intents/{}/confirm", setup.setup);
        let secret = format!("client_secret={}", setup.client_secret);
        let number = card.number();
        self.provider.post(&path, format!("{secret}&payment_method_data[card][number]={number}"));
        if card == TestCard::Authenticated {
            // The cardholder authenticates.
            self.provider.post(&path, secret);
        }
    }

    /// Chooses how a rider pays for the next ride. `None` means by card.
    pub(crate) fn choose_method(&self, rider: RiderId, rng: &mut SeededRng) -> Option<String> {
        let in_cash = (rng.below(CASH_ONE_IN) == 0).then_some(CASH);
        self.methods.lock().get(&rider).copied().or(in_cash).map(str::to_owned)
    }

    /// Lets a driver collect the fare of a trip that has ended, and report it. Without the report,
    /// the driver gets no other ride.
    pub(crate) async fn collect(&self, driver: DriverId, trip: TripId, rng: &mut SeededRng) {
        let paid = rng.below(self.one_in) > 0;
        if paid {
            self.note(PaymentObservation::Cash { trip });
        }
        for _ in 0..REPORTS_MAX {
            let report = self.client.api.report_cash(driver, trip, paid);
            // If the response to an earlier report is lost, this one is refused.
            if !matches!(self.client.send(report, rng).await, Err(Failure::OutcomeUnknown(_))) {
                return;
            }
        }
    }

    /// Follows the payment of a ride for a while. Then some riders add a tip.
    pub(crate) async fn follow_ride_payment(
        &self,
        rider: RiderId,
        trip: TripId,
        ride: EndedRide<'_>,
        rng: &mut SeededRng,
    ) {
        let payment = PaymentId::of(trip);
        self.open.lock().insert(payment, rider);
        let status =
            Box::pin(self.follow(payment, rider, FOLLOW_TIMEOUT_MS, Some(ride), rng)).await;
        if status == Some(PaymentStatus::Paid) && rng.below(self.one_in) == 0 {
            let tip = PaymentId::of_tip(trip);
            self.open.lock().insert(tip, rider);
            Box::pin(self.request(tip, rider, PaymentRequest::Tip(TIP_MINOR), rng)).await;
            Box::pin(self.follow(tip, rider, FOLLOW_TIMEOUT_MS, None, rng)).await;
        }
    }

    /// Pays everything that a rider still owes, and their waiting bills.
    pub(crate) async fn pay_debts(&self, rider: RiderId, rng: &mut SeededRng) {
        let known = self.client.send(self.client.api.rider(rider), rng).await;
        let open = known.map(|it| [it.unpaid_payment_ids, it.waiting_payment_ids].concat());
        for payment in open.unwrap_or_default() {
            Box::pin(self.follow(payment, rider, DEBT_TIMEOUT_MS, None, rng)).await;
        }
    }

    /// Notes a rider who has given up on a ride. It may come back, with a bill that waits for them.
    pub(crate) fn note_lost_ride(&self, rider: RiderId) {
        self.with_lost_rides.lock().insert(rider);
    }

    /// Pays everything that all riders still owe, for half a minute at most.
    pub async fn finish(&self, seed: u64) {
        let riders = self.with_lost_rides.lock().clone();
        let look = |rider: RiderId| async move {
            self.pay_debts(rider, &mut SeededRng::of(seed, &format!("bills of {rider}"))).await;
        };
        stream::iter(riders).for_each_concurrent(PAYMENT_CONCURRENCY, look).await;
        let open = self.open.lock().clone();
        let pay = |(payment, rider): (PaymentId, RiderId)| async move {
            let mut rng = SeededRng::of(seed, &format!("last look at {payment}"));
            self.follow(payment, rider, FINAL_PAYMENT_TIMEOUT_MS, None, &mut rng).await
        };
        let paid = stream::iter(open).map(pay).buffer_unordered(PAYMENT_CONCURRENCY).count();
        // Payments that wait behind others have no more time than these.
        let _late =
            tokio::time::timeout(Duration::from_millis(FINAL_PAYMENT_TIMEOUT_MS), paid).await;
    }

    /// Follows a payment until it is final, and returns that status. `None` if it takes longer than
    /// `within_ms`, or if the bill still waits after its race.
    async fn follow(
        &self,
        payment: PaymentId,
        rider: RiderId,
        within_ms: u64,
        ride: Option<EndedRide<'_>>,
        rng: &mut SeededRng,
    ) -> Option<PaymentStatus> {
        let mut next = ride.map(|ride| ride.next);
        let mut has_raced = false;
        let began = self.client.mono();
        let mut poll_interval = 0;
        loop {
            // The notice period of a waiting bill begins when its payer reads it.
            let call = self.client.api.payment(payment).by(Party::Rider(rider));
            let read = self.client.send(call, rng).await;
            match read.as_ref().map(|payment| payment.status) {
                Ok(PaymentStatus::Failed) => {
                    self.note(PaymentObservation::Failed { payment, rider });
                    if let Some(next) = next.take()
                        && rng.chance(0.5)
                    {
                        self.book_in_debt(rider, next, rng).await;
                    }
                    self.pay(payment, rider, rng).await;
                }
                // The timer gets its chance, which it must not take after an objection.
                Ok(PaymentStatus::Waiting) if has_raced => return None,
                Ok(PaymentStatus::Waiting) => {
                    self.note(PaymentObservation::Waiting { payment });
                    if let (Ok(bill), Some(EndedRide { is_raced: true, .. })) = (&read, ride) {
                        Box::pin(self.race(bill, rider, rng)).await;
                        has_raced = true;
                    } else {
                        Box::pin(self.request(payment, rider, PaymentRequest::Pay, rng)).await;
                    }
                }
                Ok(PaymentStatus::Processing) => {
                    poll_interval += 1;
                    if poll_interval % POLLS_PER_REFRESH == 0 {
                        let call = self.slow.look_up_payment(rider, payment).with_key(rng.key());
                        self.authenticate(call.send().await, rider, rng).await;
                    }
                }
                Err(Failure::OutcomeUnknown(_)) => {}
                Ok(
                    PaymentStatus::Pending
                    | PaymentStatus::NothingToPay
                    | PaymentStatus::Paid
                    | PaymentStatus::WrittenOff
                    | PaymentStatus::Unknown,
                )
                | Err(Failure::Refused(_) | Failure::Unreadable(_)) => {
                    self.open.lock().remove(&payment);
                    if let Ok(paid) = &read
                        && paid.status == PaymentStatus::Paid
                        && rng.below(self.one_in) == 0
                        && paid.card.is_some()
                    {
                        self.refund(paid, rng).await;
                    }
                    return read.ok().map(|payment| payment.status);
                }
            }
            if self.client.mono().since(began) >= within_ms {
                return None;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Tries to book although the last ride is not paid. If the cluster accepts, the checker finds
    /// the booking.
    async fn book_in_debt(&self, rider: RiderId, new_booking: &NewBooking, rng: &mut SeededRng) {
        let sent_ms = self.history.now_ms();
        let booked = self.client.send(self.client.api.book(rider, new_booking), rng).await;
        let Ok(booked) = booked else { return };
        let booking = booked.booking_id;
        self.history.note(Operation::BookingAcked { booking, rider, sent_ms });
        let cancel = self.client.api.cancel_booking(rider, booking, "only tried");
        self.history.note(Operation::CancelRequested { booking });
        let cancelled = self.client.send(cancel, rng).await;
        if cancelled.is_ok_and(|booking| booking.status == BookingStatus::Cancelled) {
            self.history.note(Operation::CancelAcked { booking });
        }
    }

    /// Pays again, and authenticates if the bank asks for it.
    async fn pay(&self, payment: PaymentId, rider: RiderId, rng: &mut SeededRng) {
        let call = self.slow.pay(rider, payment).with_key(rng.key());
        self.authenticate(call.send().await, rider, rng).await;
    }

    /// Authenticates if the response says that the bank asks for it.
    async fn authenticate(
        &self,
        response: Result<Payment, Failure>,
        rider: RiderId,
        rng: &mut SeededRng,
    ) {
        let Ok(Payment { payment_id, client_secret: Some(secret), provider_reference, .. }) =
            response
        else {
            return;
        };
        let intent = provider_reference.unwrap_or_default();
        let path = format!("/v1/payment_intents/{intent}/authenticate");
        self.provider.post(&path, format!("client_secret={secret}"));
        // The next read shows the result, whatever this response is.
        let look_up = self.slow.look_up_payment(rider, payment_id).with_key(rng.key());
        let _shown_later = look_up.send().await;
    }

    /// Refunds a payment, or half of it.
    async fn refund(&self, paid: &Payment, rng: &mut SeededRng) {
        let payment = paid.payment_id;
        let half = rng.chance(0.5).then_some(paid.total_minor.div_ceil(2));
        let new_booking =
            NewRefund { amount_minor: half, reason: "the car was late".into(), extras_minor: None };
        let call = self.slow.refund(payment, &new_booking).with_key(rng.key());
        match call.send().await {
            Ok(refund) if refund.status == RefundStatus::Refused => {}
            Ok(refund) => {
                let number = refund.refund;
                self.note(PaymentObservation::Refunded {
                    payment,
                    number,
                    minor: refund.amount_minor,
                });
            }
            Err(Failure::OutcomeUnknown(_) | Failure::Unreadable(_)) => {
                self.note(PaymentObservation::RefundUnsettled { payment });
            }
            Err(Failure::Refused(_)) => {}
        }
    }
}

/// Whether a booking was refused because of an unpaid payment.
pub(crate) fn is_debt(failure: &Failure) -> bool {
    failure.is(Code::PaymentDue) || failure.is(Code::BillsWaiting)
}
