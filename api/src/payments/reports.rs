//! Reports: the daybook with its totals, and a driver's statement.

use super::{PaymentStatus, ReviewReason};
use crate::schema::api_enum;
use crate::text;
use proto::ids::{BookingId, DriverId, RiderId, TripId};
use proto::record::VehicleType;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The firm that sells the rides of a city, as its receipts name it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Seller {
    /// The legal name.
    pub name: String,
    /// The address, in one line; may be empty.
    pub address: String,
    /// The number under which it pays tax; may be empty.
    pub tax_number: String,
    /// The number that riders and drivers call to reach the office.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phone: Option<String>,
    /// The link to its terms. Show it before a rider saves a card.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terms_url: Option<String>,
    /// The link to its privacy notice, likewise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub privacy_url: Option<String>,
}

api_enum! {
    /// How a booking has ended, or what has changed its price or a driver's earnings afterwards.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum DaybookOutcome {
        /// The ride was completed.
        Completed,
        /// The booking was cancelled, possibly for a fee.
        Cancelled,
        /// The rider did not come to the pickup.
        NoShow,
        /// No driver was found.
        Expired,
        /// Another booking has taken its place, for example because its driver cancelled.
        Replaced,
        /// Staff have refunded an amount.
        Refund,
        /// Staff have given up an unpaid amount.
        WriteOff,
        /// The office has reduced the bill, or the payment service has reported a dispute or other
        /// refunds than the cluster knew.
        Correction,
        /// A tip after the ride was collected.
        Tip,
        /// A raise of the bill was collected.
        Raise,
        /// The fare of a ride was collected whose trip had been cancelled.
        LateRide,
        /// A sponsor has paid their share of a ride. The ride's own row has the rider's part.
        Sponsor,
        /// An unpaid bill was paid in cash. Its ride has the amounts, so this row has only
        /// `cash_minor`.
        CashPayment,
        /// Staff have credited a driver.
        Credit,
        /// Staff have debited a driver, such as for rent or after a refund.
        Debit,
        /// Staff have withheld the earnings of a ride.
        Withhold,
        /// Held earnings have fallen, because the office has reduced their bill.
        Reduction,
    }
}

/// A row of the daybook. Its amounts are in minor units, and never change. For a ride,
/// `total_minor` is the sum of `tax_minor`, `platform_minor` and `driver_minor`. In any other row,
/// the amounts are changes, and the firm bears the difference.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DaybookRow {
    /// When the row was written, in milliseconds since 1970. For a ride, that is a moment after its
    /// end, or after the driver's report of the cash.
    pub at_ms: u64,
    /// What the row records.
    pub outcome: DaybookOutcome,
    /// The booking. A `CREDIT` or `DEBIT` of staff is about no ride, so it lacks the booking, its
    /// time and its rider. So do a `WITHHOLD` and a `REDUCTION` after the rider's erasure.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub booking_id: Option<BookingId>,
    /// When it was made, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub booked_at_ms: Option<u64>,
    /// Its last trip. Absent if it never had a driver.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub trip_id: Option<TripId>,
    /// The rider, who pays.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub rider_id: Option<RiderId>,
    /// The account that pays this row in place of the rider, as a sponsor.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub sponsor_id: Option<RiderId>,
    /// The driver of the trip.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub driver_id: Option<DriverId>,
    /// The class that was booked.
    #[serde(with = "text")]
    pub vehicle_type: VehicleType,
    /// How the rider pays: `CASH`, `CARD`, `WALLET`, `ACCOUNT`, `TERMINAL`, or `EXTERNAL` if others
    /// collect the fare. The firm's own share is a `PROMOTION`. Absent for `CREDIT` and `DEBIT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payment_method: Option<String>,
    /// How a bill that was unpaid at first was paid in the end, if that differs: `CARD` or `CASH`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paid_by: Option<String>,
    /// True if the driver has cancelled the trip. A no-show does not count.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cancelled_by_driver: bool,
    /// For `CASH`: true if the driver got the fare, false if the rider did not pay them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cash_paid: Option<bool>,
    /// The time from the booking, or from its `pickup_at_ms`, until the car arrived. Absent if none
    /// did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_sec: Option<u32>,
    /// The billed distance of a completed ride.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub distance_m: Option<u32>,
    /// The currency (ISO 4217).
    pub currency: String,
    /// What the rider pays, tax included. It is negative for a refund, a reduction or a write-off.
    pub total_minor: i64,
    /// The tax in that amount.
    pub tax_minor: i64,
    /// The platform's commission.
    pub platform_minor: i64,
    /// The driver's part, with extras and tip.
    pub driver_minor: i64,
    /// The tip.
    pub tip_minor: i64,
    /// The cash that the driver or the office has received.
    #[serde(default)]
    pub cash_minor: i64,
    /// The office's part of that.
    #[serde(default)]
    pub office_cash_minor: i64,
    /// The status of the ride's payment now, or that of the tip's in a `TIP` row. Absent if it has
    /// none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payment_status: Option<PaymentStatus>,
    /// Why the ride was marked for the office when it ended. It stays after the bill is paid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub review_reason: Option<ReviewReason>,
    /// The driver's name. Absent after their erasure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub driver: Option<String>,
    /// The rider's name. It and the fields below are absent after the rider's erasure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rider: Option<String>,
    /// The passenger's name, if the rider booked for another person.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passenger: Option<String>,
    /// The booking's reference, such as a room number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The address of the pickup, if the booking had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pickup_address: Option<String>,
    /// The address of the destination, in the same way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination_address: Option<String>,
    /// The member of staff who has taken the booking.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_by: Option<String>,
    /// The car's plate at that time. It and both licences are absent after the driver's erasure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plate: Option<String>,
    /// The number of the driver's licence at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub driver_licence_number: Option<String>,
    /// The number of the car's licence at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vehicle_licence_number: Option<String>,
}

/// A page of the daybook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DaybookPage {
    /// The time zone of the city, such as `Europe/Lisbon`.
    pub time_zone: String,
    /// The rows, newest first. There may be fewer than requested, or none, although more follow.
    pub rows: Vec<DaybookRow>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
}

api_enum! {
    /// What the totals of the daybook are grouped by.
    #[serde(rename_all = "snake_case")]
    pub enum DaybookGrouping {
        /// The day of the row.
        Day,
        /// The driver. Bookings that never had one are left out.
        Driver,
        /// The rider or sponsor. Only rows that are paid by `ACCOUNT` count.
        Account,
        /// The day and the hour of the row. Its totals have `waits`.
        Hour,
    }
}

/// The sums of one group of rows in one currency. Amounts are in minor units. `total_minor` is the
/// sum of `tax_minor`, `platform_minor`, `driver_minor` and `corrections_minor`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DaybookTotal {
    /// The date, such as `2026-12-20`, the hour, such as `2026-12-20T07`, or the id of the driver
    /// or rider.
    pub key: String,
    /// The name of the driver or rider. Absent for a day, after their erasure, and with
    /// `names_omitted`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The currency (ISO 4217).
    pub currency: String,
    /// The number of completed rides.
    pub completed: u32,
    /// The number of cancellations and no-shows.
    pub cancelled: u32,
    /// The number of trips that their drivers have cancelled, whether or not another car came.
    #[serde(default)]
    pub cancelled_by_driver: u32,
    /// The number of bookings that found no driver.
    pub expired: u32,
    /// The billed distance.
    pub distance_m: u64,
    /// The mean time until the car arrived. Absent if none did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mean_wait_sec: Option<u64>,
    /// The sum of these times. Divide it by `arrivals` to get the mean of several pages.
    #[serde(default)]
    pub total_wait_sec: u64,
    /// The number of these times.
    #[serde(default)]
    pub arrivals: u64,
    /// For an hour: how many riders have waited each time, in seconds and rounded to ten. Add these
    /// counts up to get the percentiles of several pages.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub waits: BTreeMap<String, u32>,
    /// What riders pay, tax included, less refunds, reductions and write-offs.
    pub total_minor: i64,
    /// The tax in that amount.
    pub tax_minor: i64,
    /// The platform's commission in it.
    pub platform_minor: i64,
    /// What drivers have earned, with extras, tips and `adjustments_minor`.
    pub driver_minor: i64,
    /// The tips.
    pub tip_minor: i64,
    /// What staff have credited to drivers, less what they have debited or withheld.
    #[serde(default)]
    pub adjustments_minor: i64,
    /// What the firm gains or bears beside its commission. It is negative for the drivers' part of
    /// refunded or unpaid fares and for credits, and positive for debits.
    pub corrections_minor: i64,
    /// What drivers and the office have collected in cash.
    pub cash_minor: i64,
    /// The office's part of that.
    #[serde(default)]
    pub office_cash_minor: i64,
}

/// The totals of some days, or of one page of their rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DaybookTotals {
    /// The time zone of the city, such as `Europe/Lisbon`.
    pub time_zone: String,
    /// The groups that have rows, in the order of their keys.
    pub totals: Vec<DaybookTotal>,
    /// True if this page has over 10,000 totals, so that their names were not looked up.
    #[serde(default)]
    pub names_omitted: bool,
    /// About how much of the report this page and those before it cover, from 0 to 100.
    #[serde(default)]
    pub done_percent: u64,
    /// The `cursor` of the next page. `null` on the last one, and without `limit` and `cursor`.
    #[serde(default)]
    pub next_cursor: Option<String>,
}

api_enum! {
    /// What an entry of a driver's statement records.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum StatementKind {
        /// A ride, or the fee of a cancellation.
        Ride,
        /// Staff have credited an amount, such as a bonus.
        Credit,
        /// Staff have debited an amount.
        Debit,
        /// The driver has received money.
        Payout,
        /// The driver has paid in money.
        Deposit,
        /// Staff have released the held earnings of a ride. The statement counted them already.
        Release,
        /// Staff have withheld the earnings of a ride.
        Withhold,
        /// The office has reduced the bill of a ride, and the driver's part with it.
        Reduction,
        /// A tip after the ride was collected.
        Tip,
        /// A raise of a ride's bill was collected.
        Raise,
        /// The fare of a ride was collected whose trip had been cancelled.
        LateRide,
        /// A sponsor has paid their share of a ride. The entry `RIDE` has the rider's part.
        Sponsor,
        /// The driver has got the cash for a bill that was unpaid.
        CashKept,
        /// Another region has billed a cash ride too, so its tax and commission are owed there.
        Reversal,
    }
}

/// An entry of a driver's statement. Amounts are in minor units.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StatementEntry {
    /// When it was posted, in milliseconds since 1970.
    pub at_ms: u64,
    /// What it records.
    pub kind: StatementKind,
    /// True for a `RIDE` that was cancelled, so its amounts are those of a fee.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_fee: bool,
    /// The trip, if the entry is about one.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub trip_id: Option<TripId>,
    /// For a ride: `CASH`, `CARD`, `WALLET`, `ACCOUNT`, `TERMINAL`, or `EXTERNAL` if others collect
    /// the fare and pay the driver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payment_method: Option<String>,
    /// For a ride: what the rider pays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total_minor: Option<u64>,
    /// For a ride: the driver's part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub driver_minor: Option<u64>,
    /// The reason that staff have given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// By how much the balance has changed. A driver with cash owes the tax and the commission, so
    /// such a ride lowers it.
    pub change_minor: i64,
    /// What the driver is owed after this entry, with held earnings. Below 0, they owe it.
    pub balance_minor: i64,
    /// The currency (ISO 4217).
    pub currency: String,
}

/// What a driver is owed now, in one currency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StatementBalance {
    /// The currency (ISO 4217).
    pub currency: String,
    /// The amount in minor units, with held earnings. It is the balance after the newest entry.
    pub balance_minor: i64,
    /// The part that can't be paid out yet.
    pub held_minor: u64,
}

/// A page of a driver's statement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Statement {
    /// The driver's name.
    pub driver: String,
    /// The time zone of their city, such as `Europe/Lisbon`.
    pub time_zone: String,
    /// The firm. Absent if the city names none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seller: Option<Seller>,
    /// What the driver is owed now, whatever days were requested.
    pub balances: Vec<StatementBalance>,
    /// The entries, newest first. There may be fewer than requested, or none, although more follow.
    pub entries: Vec<StatementEntry>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
}
