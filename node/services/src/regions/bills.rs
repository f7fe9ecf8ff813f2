//! Finishes the bills that need another region, and answers that region's questions.
//! `domain::machine::shared_bills` has the rules.
//!
//! The leader of each partition asks until it gets an answer. A region that is not in the file is
//! gone for good, so the bills here stand, and its wallets pay none of them.

use super::RegionService;
use super::replication::{ReplicationError, log_transition};
use super::sealed::{BILLS_PER_REQUEST_MAX, BillAnswer, BillQuestion, Copies};
use actors::{inspect, return_fee};
use domain::payments::{payment, wallet};
use futures_util::future::join_all;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::payments::{Collection, Debit, PaymentState, SharedBill};
use proto::record::rides::trip::{Earned, Ended};
use proto::record::{Payment, Reason, Rider, Trip, TripState};
use proto::rpc::{GetPayments, GetTrip, SettleBill, SettleTrip};
use proto::{PaymentId, RegionId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// The pause between two rounds of questions.
const ASK_INTERVAL: Duration = Duration::from_secs(2);

/// Returns the next question about a bill, and the region that can answer it.
fn question(shared: &SharedBill) -> (RegionId, BillQuestion) {
    let Payment { id, payer, total_minor, driver_minor, currency, collection, .. } = shared.payment;
    let trip = id.trip();
    if let Some(region) = shared.wallet_in.filter(|_| shared.is_confirmed) {
        return (region, BillQuestion::Debit { rider: payer, trip, minor: total_minor, currency });
    }
    let state = if shared.is_completed { TripState::Completed } else { TripState::Cancelled };
    let earned = Some(Earned { currency, total_minor, driver_minor, collection });
    (
        trip.region(),
        BillQuestion::Claim(Ended { trip, state, earned, is_street: payer.is_street() }),
    )
}

/// Returns true if this region has charged a fee for a trip that was driven in another one.
fn has_fee_for_ride(trip: &Trip, claimed: Ended) -> bool {
    trip.state == TripState::Cancelled
        && claimed.state == TripState::Completed
        && payment::is_charged(trip)
}

/// Returns true if a claim may be about a sponsor's share. It does not name its payment.
fn may_be_share(claimed: Ended) -> bool {
    claimed
        .earned
        .is_some_and(|it| [Collection::Account, Collection::Promotion].contains(&it.collection))
}

/// Returns the region whose bill stands in place of the one that `from` has claimed. `trip` is the
/// record of the region where it began, and is over.
fn billed_in(trip: &Trip, from: RegionId) -> Option<RegionId> {
    let last = trip.transitions.last()?;
    let is_billed_by_third =
        last.reason == Some(Reason::Settled) && trip.state == TripState::Completed;
    let has_bill = payment::is_charged(trip) || is_billed_by_third;
    Some(last.region).filter(|region| has_bill && *region != from)
}

impl RegionService {
    /// Asks other regions about bills as long as the node runs.
    pub async fn finish_shared_bills(self: Arc<Self>) {
        let mut faults: BTreeMap<RegionId, Option<String>> = BTreeMap::new();
        loop {
            sleep(ASK_INTERVAL).await;
            let mut by_region: BTreeMap<RegionId, Vec<SharedBill>> = BTreeMap::new();
            for shared in self.shared_bills() {
                by_region.entry(question(&shared).0).or_default().push(shared);
            }
            for (region, _) in faults.extract_if(.., |it, _| !by_region.contains_key(it)) {
                self.metrics.regions.set_lag(region, "bills", 0);
            }
            let asking = by_region.iter().map(|(region, bills)| self.ask_about(*region, bills));
            for ((region, bills), asked) in by_region.iter().zip(join_all(asking).await) {
                let oldest = bills.iter().map(|it| it.payment.tried_at).min().unwrap_or_default();
                let lag_ms = if asked.is_ok() { 0 } else { self.clock.wall().since(oldest) };
                self.metrics.regions.set_lag(*region, "bills", lag_ms);
                log_transition(faults.entry(*region).or_default(), *region, "bills", asked.err());
            }
        }
    }

    /// Reads the local replicas. A stale record only repeats a question, which changes nothing.
    fn shared_bills(&self) -> Vec<SharedBill> {
        let partitions = self.ledger.partitions();
        let read = |group| {
            let slot = partitions.first_slot(group);
            inspect(&partitions, slot, |machine| Some(machine.bills_for_other_regions())).ok()?
        };
        self.led_partitions().into_iter().filter_map(read).flatten().collect()
    }

    async fn ask_about(
        &self,
        region: RegionId,
        bills: &[SharedBill],
    ) -> Result<(), ReplicationError> {
        // A node that has just started must not take a file that it has yet to read for none.
        let is_gone =
            self.store.documents().ready().is_ok() && self.store.table().place(region).is_none();
        for some in bills.chunks(BILLS_PER_REQUEST_MAX) {
            let questions = Vec::from_iter(some.iter().map(|shared| question(shared).1));
            let answers = if is_gone {
                let instead = |question: &BillQuestion| match question {
                    BillQuestion::Claim(_) => Some(BillAnswer::BilledIn(None)),
                    BillQuestion::Debit { .. } => Some(BillAnswer::Debit(Debit::WalletGone)),
                };
                questions.iter().map(instead).collect()
            } else {
                self.exchange(region, Copies::Bills(questions)).await?.bills.unwrap_or_default()
            };
            let answered = some.iter().zip(answers).filter_map(|(it, answer)| Some((it, answer?)));
            let storing = answered.map(|(it, answer)| self.store_answer(it.payment.id, answer));
            let stored: Result<(), Refusal> = join_all(storing).await.into_iter().collect();
            stored.map_err(ReplicationError::Local)?;
        }
        Ok(())
    }

    async fn store_answer(&self, payment: PaymentId, answer: BillAnswer) -> Result<(), Refusal> {
        let decide =
            |billed_in, fee_intent| Command::DecideSharedBill { payment, billed_in, fee_intent };
        match answer {
            BillAnswer::BilledIn(None) => self.submit(decide(None, None)).await,
            BillAnswer::BilledIn(Some(region)) => {
                self.submit(decide(Some(region), None)).await?;
                tracing::info!(%payment, %region, "reversed a bill that another region has made too");
                Ok(())
            }
            BillAnswer::FeeRefunded(intent) => self.submit(decide(None, Some(intent))).await,
            BillAnswer::Debit(result) => {
                self.submit(Command::RecordDebit { payment, result }).await
            }
        }
    }

    /// Says whose bill stands for a trip that began here, and is over.
    async fn answer_claim(
        &self,
        trip: &Trip,
        claimed: Ended,
        from: RegionId,
    ) -> Result<BillAnswer, Refusal> {
        if trip.late_ride.is_some() {
            let payments = vec![PaymentId::of_late_ride(trip.id), PaymentId::of_sponsor(trip.id)];
            let read = GetPayments { slot: trip.id.slot(), payments };
            let found = self.router.send(read, self.context()).await.result?;
            if found.iter().any(|it| it.payment.state == PaymentState::Paid) {
                return Ok(BillAnswer::BilledIn(Some(trip.region)));
            }
            let is_driven_there = claimed.state == TripState::Completed;
            for open in found.iter().filter(|it| is_driven_there && !it.payment.state.is_settled())
            {
                let payment = open.payment.id;
                let waive = SettleBill { payment, minor: 0, idempotency: None, extras_minor: None };
                self.router.send(waive, self.context()).await.result?;
            }
        }
        // The share stands here even if the rider's part is 0, or is cash that was never reported.
        if trip.late_ride.is_none() && trip.quote.sponsor.is_some() && may_be_share(claimed) {
            let read = GetPayments {
                slot: trip.id.slot(),
                payments: vec![PaymentId::of_sponsor(trip.id)],
            };
            if !self.router.send(read, self.context()).await.result?.is_empty() {
                return Ok(BillAnswer::BilledIn(Some(trip.region)));
            }
        }
        if has_fee_for_ride(trip, claimed) {
            let intent = return_fee(&*self.router, self.context(), PaymentId::of(trip.id)).await?;
            return Ok(intent.map_or(BillAnswer::BilledIn(None), BillAnswer::FeeRefunded));
        }
        Ok(BillAnswer::BilledIn(billed_in(trip, from)))
    }

    /// Answers a question of the region `from`. `None` if that must ask again.
    pub(super) async fn answer(
        &self,
        from: RegionId,
        question: BillQuestion,
    ) -> Option<BillAnswer> {
        match question {
            BillQuestion::Claim(ended) => match self.end_claimed_trip(from, ended).await {
                Ok(trip) => self.answer_claim(&trip, ended, from).await.ok(),
                Err(refusal) if refusal.code == Code::TripNotFound => {
                    Some(BillAnswer::BilledIn(None))
                }
                Err(_) => None,
            },
            BillQuestion::Debit { rider, trip, minor, currency } => {
                let command = Command::DebitWallet { rider, trip, minor, currency };
                let debited = self.router.submit::<Rider>(command, None, self.context()).await;
                Some(BillAnswer::Debit(match debited.result {
                    Ok(rider) if wallet::balance(&rider.wallet, currency) < 0 => Debit::Overdrawn,
                    Ok(_) => Debit::Covered,
                    Err(refusal) if refusal.code == Code::RiderNotFound => Debit::WalletGone,
                    Err(_) => return None,
                }))
            }
        }
    }

    /// Returns a trip once it is over here, and can get no further bill.
    async fn end_claimed_trip(&self, from: RegionId, ended: Ended) -> Result<Trip, Refusal> {
        let trip = self.router.send(GetTrip { trip: ended.trip }, self.context()).await.result?;
        if trip.state.is_over() && !payment::awaits_cash(&trip) {
            return Ok(trip);
        }
        self.router.send(SettleTrip { ended, region: from }, self.context()).await.result
    }
}
