//! The endpoints of cards, wallets, payments and accounts, one method each.

use super::Client;
use super::call::{Call, Party, Request};
use crate::url_path;
use crate::{
    Accounts, CardSetup, DriverBalances, Empty, NewAdjustment, NewCashPayment, NewRaise, NewRefund,
    NewSettlement, NewSplit, NewTip, Payment, Refund, Rider, RiderBalances, SavedCard, Split,
    Wallet, WalletChange,
};
use proto::ids::{DriverId, PaymentId, RiderId, TripId};

/// Requests about payments by card.
impl Client {
    /// Starts to save a rider's card. The app gives the card to the provider with the response, and
    /// then calls [`Self::use_card`].
    pub fn set_up_card(&self, rider: RiderId) -> Call<'_, CardSetup> {
        let request = Request::change(url_path!("/v1/riders/{}/card", rider), &Empty {});
        self.call(request.of(rider.slot()).by(Party::Rider(rider)))
    }
    /// Lets a rider pay with the card that the provider has saved. `setup` comes from
    /// [`Self::set_up_card`].
    pub fn use_card(&self, rider: RiderId, setup: &str) -> Call<'_, Rider> {
        let saved = SavedCard { setup: setup.to_owned() };
        let request = Request::report(url_path!("/v1/riders/{}/card", rider), &saved);
        self.call(request.of(rider.slot()).by(Party::Rider(rider)))
    }
    /// Reads a payment.
    pub fn payment(&self, payment: PaymentId) -> Call<'_, Payment> {
        self.call(Request::read(url_path!("/v1/payments/{}", payment)).of(payment.slot()))
    }
    /// Pays a waiting bill, or charges the rider's card again after a failure. If the response has
    /// a `client_secret`, the rider must confirm the payment in the app.
    pub fn pay(&self, rider: RiderId, payment: PaymentId) -> Call<'_, Payment> {
        self.of_payer(rider, payment, "pay")
    }
    /// Lets the cluster query the provider for the state of a payment, and returns it.
    pub fn look_up_payment(&self, rider: RiderId, payment: PaymentId) -> Call<'_, Payment> {
        self.of_payer(rider, payment, "look-up")
    }
    /// Objects to a waiting bill, which stops its deadline and refers it to the office.
    pub fn object_to_bill(&self, rider: RiderId, payment: PaymentId) -> Call<'_, Payment> {
        self.of_payer(rider, payment, "objection")
    }
    fn of_payer(&self, rider: RiderId, payment: PaymentId, what: &str) -> Call<'_, Payment> {
        let request = Request::change(url_path!("/v1/payments/{}/{}", payment, what), &Empty {});
        self.call(request.of(payment.slot()).by(Party::Rider(rider)))
    }
    /// Adds a tip within 24 hours after a ride, and returns the tip's own payment.
    pub fn add_tip(&self, rider: RiderId, trip: TripId, amount_minor: u32) -> Call<'_, Payment> {
        let request =
            Request::change(url_path!("/v1/trips/{}/tip", trip), &NewTip { amount_minor });
        self.call(request.of(trip.slot()).by(Party::Rider(rider)))
    }
    /// Decides what the payer of a waiting or failed bill is to pay, for staff.
    pub fn settle_bill(&self, payment: PaymentId, settlement: &NewSettlement) -> Call<'_, Payment> {
        let request = Request::change(url_path!("/v1/payments/{}/settlement", payment), settlement);
        self.call(request.of(payment.slot()))
    }
    /// Refunds a payment or a part of it, for an operator.
    pub fn refund(&self, payment: PaymentId, refund: &NewRefund) -> Call<'_, Refund> {
        let request = Request::change(url_path!("/v1/payments/{}/refunds", payment), refund);
        self.call(request.of(payment.slot()))
    }
    /// Gives up the amount of an unpaid payment, for an operator.
    pub fn write_off(&self, payment: PaymentId) -> Call<'_, Payment> {
        let request = Request::change(url_path!("/v1/payments/{}/write-off", payment), &Empty {});
        self.call(request.of(payment.slot()))
    }
    /// Asks the payer of a paid bill to pay more, for staff. Returns the raise's own payment.
    pub fn raise_bill(&self, payment: PaymentId, raise: &NewRaise) -> Call<'_, Payment> {
        let request = Request::change(url_path!("/v1/payments/{}/raises", payment), raise);
        self.call(request.of(payment.slot()))
    }
    /// Records that an unpaid amount was paid in cash, for staff.
    pub fn record_cash(&self, payment: PaymentId, cash: &NewCashPayment) -> Call<'_, Payment> {
        let request = Request::change(url_path!("/v1/payments/{}/cash", payment), cash);
        self.call(request.of(payment.slot()))
    }
    /// Changes what a driver is owed, for an operator.
    pub fn adjust(&self, driver: DriverId, change: &NewAdjustment) -> Call<'_, DriverBalances> {
        let request = Request::change(url_path!("/v1/drivers/{}/adjustments", driver), change);
        self.call(request.of(driver.slot()))
    }
    /// Reads a rider's balances, and the newest entries of their wallet.
    pub fn wallet(&self, rider: RiderId) -> Call<'_, Wallet> {
        self.call(Request::read(url_path!("/v1/riders/{}/wallet", rider)).of(rider.slot()))
    }
    /// Credits or debits a rider's wallet, for an operator or a gateway.
    pub fn change_wallet(&self, rider: RiderId, change: &WalletChange) -> Call<'_, RiderBalances> {
        self.call(
            Request::change(url_path!("/v1/riders/{}/wallet", rider), change).of(rider.slot()),
        )
    }
    /// Splits the paid fare of a trip between its booker and up to three friends.
    pub fn split_fare(
        &self,
        booker: RiderId,
        trip: TripId,
        friends: &[RiderId],
    ) -> Call<'_, Split> {
        let new = NewSplit { rider_ids: friends.to_vec() };
        let request = Request::change(url_path!("/v1/trips/{}/split", trip), &new);
        self.call(request.of(trip.slot()).by(Party::Rider(booker)))
    }
    /// Reads a split, as its booker or one of the friends sees it.
    pub fn split(&self, rider: RiderId, trip: TripId) -> Call<'_, Split> {
        let request = Request::read(url_path!("/v1/trips/{}/split", trip));
        self.call(request.of(trip.slot()).by(Party::Rider(rider)))
    }
    /// Pays a friend's share from their wallet. A second call moves no money.
    pub fn pay_share(&self, friend: RiderId, trip: TripId) -> Call<'_, Rider> {
        let request = Request::change(url_path!("/v1/trips/{}/split/pay", trip), &Empty {});
        self.call(request.of(friend.slot()).by(Party::Rider(friend)))
    }
    /// Returns the accounts of all partitions, for an operator.
    pub fn accounts(&self) -> Call<'_, Accounts> {
        self.call(Request::read("/v1/books"))
    }
}
