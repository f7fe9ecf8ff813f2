//! Riders with wallets, who split their fares. Each friend pays their share from two phones at
//! once.
//!
//! At the end, the riders have together what they paid in less their wallet rides and tips, and the
//! account `wallets` says the same. The shares of each split sum to its fare, and each confirmed
//! one has arrived.

use crate::clients::old_records::savers;
use crate::clients::phone::{Party, Phone};
use crate::clients::{City, expect_success, regions};
use crate::invariants::Violation;
use crate::plan::feature::Feature;
use api::{Rider, Split};
use futures_util::future::join_all;
use proto::{PaymentId, RiderId, TripId};
use serde_json::{from_value, json};
use sim_harness::money::Sums;
use sim_harness::payments::records::{PaymentsAtEnd, total};

/// The name of the invariant.
const INVARIANT: &str = "wallets have what was paid in and not spent";
/// What each rider pays in, in minor units. It is enough for all their rides.
const FUNDED_MINOR: i64 = 10_000_000;

/// A split that was confirmed.
pub(super) struct ConfirmedSplit {
    trip: TripId,
    /// The friends whose payment was confirmed too.
    paid: Vec<RiderId>,
    /// Whether the second of two regions has it.
    is_after_move: bool,
}

fn rider(n: usize) -> RiderId {
    RiderId::of_name(&format!("rider {n}"))
}

/// Credits the wallet of a new rider, in each region.
pub(super) async fn fund(city: &City, rider: RiderId) {
    let mut phone = city.phone(&format!("cashier of {rider}"));
    let policy = expect_success("reading the policy", phone.get("/v1/policy").await);
    let currency = &policy["policy"]["tariff"]["currency"];
    let credit = json!({ "kind": "CREDIT", "amount_minor": FUNDED_MINOR, "currency": currency });
    let path = format!("/v1/riders/{rider}/wallet");
    let next = Some(city.cluster.next_region()).filter(|nodes| !nodes.is_empty());
    for mut phone in
        next.map(|nodes| regions::operator_named(nodes, &path)).into_iter().chain([phone])
    {
        expect_success("crediting a wallet", phone.post(&path, credit.clone()).await);
    }
}

/// Lets the rider with the number `n` split their last fare with the next two riders, if it is
/// paid.
pub(super) async fn split_last_fare(city: &City, phone: &mut Phone, n: usize) {
    let Ok(page) = phone.get(&format!("/v1/riders/{}/bookings?limit=1", rider(n))).await else {
        return;
    };
    let trip = page["bookings"][0]["trip_id"].as_str().and_then(|id| id.parse::<TripId>().ok());
    let Some(trip) = trip else { return };
    let riders = city.plan.riders;
    let friends: Vec<RiderId> = (1..riders.min(3)).map(|next| rider((n + next) % riders)).collect();
    let new = json!({ "rider_ids": friends.iter().map(ToString::to_string).collect::<Vec<_>>() });
    let has_moved = || city.lines.traffic().have_moved;
    let is_after_move = has_moved();
    let opened = phone.post(&format!("/v1/trips/{trip}/split"), new).await;
    // During the move, either region may have responded.
    if opened.is_err() || has_moved() != is_after_move {
        return;
    }
    let pay = async |(friend, device): (RiderId, u8)| {
        let mut phone = city.phone(&format!("phone {device} of {friend} for {trip}"));
        phone.sign_in(Party::Rider(friend.to_string()));
        phone.post(&format!("/v1/trips/{trip}/split/pay"), json!({})).await.ok().map(|_| friend)
    };
    let phones = friends.iter().flat_map(|friend| [(*friend, 1), (*friend, 2)]);
    let paid: Vec<RiderId> = join_all(phones.map(pay)).await.into_iter().flatten().collect();
    tracing::info!(%trip, payments = paid.len(), "split a fare");
    city.splits.borrow_mut().push(ConfirmedSplit { trip, paid, is_after_move });
}

/// Returns what is wrong with the wallets of a single region, once no money is on its way.
pub(super) async fn audit(city: &City, payments: &PaymentsAtEnd) -> Vec<Violation> {
    let Some(accounts) = payments.accounts.as_ref() else {
        return Vec::new();
    };
    let mut phone = city.phone("auditor of wallets");
    let mut found = Vec::new();
    // Each of these two is 0 once the balances are added.
    let (mut books, mut spent) = (total(accounts, "wallets"), Sums::default());
    let ids =
        payments.prepaid.iter().flat_map(|trip| [PaymentId::of(*trip), PaymentId::of_tip(*trip)]);
    ids.filter_map(|id| payments.collected(id)).for_each(|money| spent.credit(&money));
    let savers = savers().filter(|_| city.plan.has(Feature::Archive)).map(|(_, id)| (id, false));
    for (id, is_riding) in (0..city.plan.riders).map(|n| (rider(n), true)).chain(savers) {
        let read = expect_success("reading a rider", phone.get(&format!("/v1/riders/{id}")).await);
        for balance in from_value::<Rider>(read).expect("a rider").balances {
            books.add(&balance.currency, balance.balance_minor);
            if is_riding {
                spent.add(&balance.currency, balance.balance_minor - FUNDED_MINOR);
            }
        }
    }
    for (what, sums) in [("the account `wallets`", books), ("credits less bills", spent)] {
        found.extend(
            (!sums.is_zero()).then(|| format!("the balances differ from {what} by {sums}")),
        );
    }
    found.into_iter().map(|what| Violation::new(INVARIANT, what)).collect()
}

/// Returns what is wrong with the splits of each region that still exists.
pub(super) async fn audit_splits(city: &City, payments: &PaymentsAtEnd) -> Vec<Violation> {
    let mut serving = city.phone("auditor of splits");
    let returned = city.regions.returned.borrow().clone();
    let mut lost = (!returned.is_empty()).then(|| regions::operator(returned));
    let mut found = Vec::new();
    for ConfirmedSplit { trip, paid, is_after_move } in city.splits.take() {
        let is_here = is_after_move == city.lines.traffic().have_moved;
        let phone = if is_here { Some(&mut serving) } else { lost.as_mut() };
        let Some(phone) = phone else { continue };
        let read =
            expect_success("reading a split", phone.get(&format!("/v1/trips/{trip}/split")).await);
        let Split { total_minor, shares, .. } = from_value(read).expect("a split");
        let sum: u64 = shares.iter().map(|share| share.amount_minor).sum();
        let bill = payments.due(PaymentId::of(trip)).map_or(0, |bill| bill.minor);
        // Only cards get refunds here, and one before the split lowers the fare.
        let may_be_less = !payments.prepaid.contains(&trip);
        // `payments` has no bills of the lost region.
        if sum != total_minor || is_here && (sum > bill || sum < bill && !may_be_less) {
            found.push(format!("the shares of {trip} sum to {sum}, and its bill is {bill}"));
        }
        let lost = shares.iter().filter(|share| paid.contains(&share.rider_id) && !share.paid);
        found.extend(lost.map(|it| format!("the share of {} in {trip} is lost", it.rider_id)));
    }
    found.into_iter().map(|what| Violation::new(INVARIANT, what)).collect()
}
