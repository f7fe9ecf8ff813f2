//! The kinds of notification, with their names and the values that their templates can use.

macro_rules! messages {
    ($($(#[doc = $doc:literal])* $kind:ident = $name:literal, [$($value:literal),*] $(, $more:ident)*;)*) => {
        /// What a notification says. Its title and text are templates in the language of the
        /// recipient.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Message { $($(#[doc = $doc])* $kind,)* }

        impl Message {
            /// All messages.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$kind),*];

            /// Returns the name, as apps and documents have it.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$kind => $name,)* }
            }

            /// Returns the names of the values that a template can use.
            pub fn values(self) -> Vec<&'static str> {
                match self { $(Self::$kind => [&[$($value),*] as &[&str] $(, $more)*].concat(),)* }
            }
        }
    };
}

/// The values of each mail about money. The node adds the date and the seller, which depend on the
/// city.
const SALE_VALUES: &[&str] =
    &["rider", "total", "trip", "date", "seller", "seller_address", "seller_tax_number"];
/// The values of each mail about a completed ride. Those from `fare` on are the lines of its fare,
/// and are missing if they are 0.
const RIDE_VALUES: &[&str] = &[
    "destination",
    "driver",
    "length",
    "minutes",
    "pickup",
    "plate",
    "tax",
    "tax_rate",
    "fare",
    "base",
    "distance",
    "time",
    "pauses",
    "surge",
    "discount",
    "minimum",
    "waiting",
    "rounding",
    "added_tax",
    "extras",
    "tip",
    "sponsor",
    "billed",
    "reduction",
    "reduced_tax",
];

// Apps and documents of operators use these names, so they stay for ever.
messages! {
    /// A driver has an offer.
    Offer = "offer", ["fare", "length", "minutes", "pickup_minutes"];
    /// The ride of an offer is no longer available.
    OfferTaken = "offer_taken", [];
    /// A booking has a driver.
    Assigned = "assigned", ["driver", "plate", "vehicle", "code"];
    /// A booking has another driver, who arrives earlier.
    Reassigned = "reassigned", ["driver", "plate", "vehicle", "code"];
    /// The driver waits at the pickup.
    Arrived = "arrived", ["driver", "plate", "vehicle", "code"];
    /// The rider is on board.
    Started = "started", ["driver", "plate", "vehicle"];
    /// The rider is asked whether they are safe.
    SafetyCheck = "safety_check", ["driver"];
    /// The trip is completed, and the rider can rate the driver.
    Completed = "completed", ["driver"];
    /// The payment for a trip has failed, and the rider must pay in the app.
    PaymentDue = "payment_due", ["total"];
    /// No driver was found.
    Expired = "expired", [];
    /// The driver has cancelled the trip.
    DriverCancelled = "driver_cancelled", ["driver"];
    /// The driver has cancelled the trip, and the search for another one has begun.
    SearchesAgain = "searches_again", ["driver"];
    /// The rider has cancelled the trip.
    RiderCancelled = "rider_cancelled", ["rider"];
    /// An operator has cancelled the trip.
    Cancelled = "cancelled", [];
    /// A driver who arrives earlier has taken over.
    TakenOver = "taken_over", ["rider"];
    /// The receipt for a ride that a card has paid.
    Receipt = "receipt", ["card"], RIDE_VALUES, SALE_VALUES;
    /// The bill of a ride that is paid in another way.
    Bill = "bill", [], RIDE_VALUES, SALE_VALUES;
    /// The receipt for a ride that was paid in cash.
    CashReceipt = "cash_receipt", [], RIDE_VALUES, SALE_VALUES;
    /// The fee for a cancellation.
    Fee = "fee", ["reduction", "tax"], SALE_VALUES;
    /// A refund.
    Refund = "refund", ["amount", "tax"], SALE_VALUES;
    /// A rider or driver has pressed the emergency button. Their emergency contacts get it by SMS.
    Emergency = "emergency", ["name", "place", "age", "car"];
    /// The search for the driver of a booking for later has begun.
    Opened = "opened", [];
    /// A booking for later has no driver at the time of its pickup.
    Overdue = "overdue", [];
    /// The driver has given up waiting for the rider.
    NoShow = "no_show", ["driver"];
    /// The driver of a next ride cannot come in time, and the search for another one has begun.
    DriverDelayed = "driver_delayed", ["driver"];
    /// A delivery is on its way. Its recipient gets the code for the driver by SMS.
    DeliveryCode = "delivery_code", ["code", "sender"];
    /// Staff have invited a person to sign in. The link follows the text of the SMS.
    Invitation = "invitation", [];
    /// The reply to an SMS that has booked a ride.
    SmsBooked = "sms_booked", ["pickup", "destination", "total"];
    /// The reply to an SMS that is unclear, or names an unknown place.
    SmsHelp = "sms_help", [];
    /// The reply to an SMS with a place that has several matches.
    SmsPlaces = "sms_places", ["places"];
    /// The reply to an SMS that has cancelled a ride.
    SmsCancelled = "sms_cancelled", [];
    /// The reply to an SMS whose booking or cancellation is refused.
    SmsRefused = "sms_refused", [];
    /// A dispatcher has booked a ride for later. The node adds date and time, which depend on the
    /// city.
    Booked = "booked", ["date", "time", "pickup"];
    /// A dispatcher has booked the same ride for several days. `date` is the last one.
    BookedSeries = "booked_series", ["rides", "first_date", "date", "time", "pickup"];
    /// A dispatcher has edited a ride for later.
    Changed = "changed", ["date", "time", "pickup"];
    /// A dispatcher has edited a ride, and its car is wanted at once.
    ChangedToNow = "changed_to_now", ["pickup"];
    /// A ride for later was cancelled before it had a driver.
    CancelledLater = "cancelled_later", ["date", "time"];
    /// Staff have cancelled a ride for later, and the rest of its series.
    CancelledSeries = "cancelled_series", ["date", "time"];
    /// A bill will be charged unless its payer objects. The node adds the deadline in the city's
    /// time.
    BillWaiting = "bill_waiting", ["total", "deadline"];
    /// A bill waits for its payer or the office, and has no deadline.
    BillReferred = "bill_referred", ["total"];
    /// The driver or staff have changed the destination or the stops. `total` is the new quote.
    DestinationChanged = "destination_changed", ["destination", "total"];
    /// A wallet ride has moved to another region, where the saved card pays for it.
    PaidByCardInstead = "paid_by_card_instead", [];
    /// A wallet ride has moved to another region, where it is paid in cash.
    PaidInCashInstead = "paid_in_cash_instead", [];
    /// A stranger wants to sign up with this number. The link follows the text of the SMS.
    SignUp = "sign_up", [];
    /// Staff have given the passenger another number. `digits` are its last four.
    PassengerChanged = "passenger_changed", ["digits"];
    /// The way, the note or the price of a driver's job has changed.
    JobChanged = "job_changed", [];
    /// A search was lost in the outage of a region. The node adds the local time of the booking.
    Lost = "lost", ["time"];
    /// A search has ended, because the driver of an earlier car reports that they have the rider.
    InEarlierCar = "in_earlier_car", [];
    /// The driver is silent past the promised time, or very late. The node adds the office's
    /// number.
    DriverOverdue = "driver_overdue", ["driver", "office"];
    /// A booking has another driver, because the first one has not come or has not started the
    /// trip.
    Replaced = "replaced", ["driver", "plate", "vehicle", "code"];
    /// The office has checked an objection, and the payer still owes `total`.
    ObjectionRejected = "objection_rejected", ["total"];
    /// The office asks the payer to accept a raise of their bill by `total`.
    BillRaised = "bill_raised", ["total"];
    /// The receipt for a raise.
    RaiseReceipt = "raise_receipt", ["tax"], SALE_VALUES;
}

impl Message {
    /// Returns true if the link to pay or object follows the text of an SMS or mail.
    pub const fn has_payment_link(self) -> bool {
        matches!(
            self,
            Self::BillWaiting
                | Self::BillReferred
                | Self::PaymentDue
                | Self::ObjectionRejected
                | Self::BillRaised
        )
    }

    /// Returns true if it is about the payer's money or safety, so that no passenger may get it in
    /// their place.
    pub(super) const fn is_for_payer(self) -> bool {
        self.has_payment_link()
            || matches!(
                self,
                Self::DestinationChanged | Self::PaidByCardInstead | Self::PassengerChanged
            )
    }
}
