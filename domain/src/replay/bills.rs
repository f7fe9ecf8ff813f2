//! How a bill is settled that has no breakdown, as none has below level 4.

use proto::record::Payment;
use proto::record::daybook::Row;

/// Returns the driver's part of a bill that is settled for `minor`, rounded down.
pub(crate) fn driver_share(payment: &Payment, minor: u64) -> u64 {
    let share =
        u128::from(payment.driver_minor) * u128::from(minor) / u128::from(payment.total_minor);
    u64::try_from(share).unwrap_or(minor)
}

/// Puts the fall of the driver's part into the settlement's row, whether or not it is still held.
pub(crate) fn list_driver_share(row: &mut Row, fall_minor: u64) {
    row.amounts.driver_minor = -fall_minor.cast_signed();
}
