//! How amounts are rounded, and how the parts of a total follow a change of it.

use proto::record::pricing::fare::{Breakdown, Currency};

/// Returns the smallest amount that can be charged in a currency, in minor units.
pub(crate) const fn rounding_step(currency: Currency) -> u32 {
    if currency.decimals() == 3 { 10 } else { 1 }
}

/// Returns the parts of a total that changes from `old_minor` to `new_minor`, and then has at most
/// these extras. Tax and commission change in proportion to the fare.
pub(crate) fn scaled_parts(
    old: Breakdown,
    old_minor: u64,
    new_minor: u64,
    extras_max_minor: u64,
) -> Breakdown {
    let extras_minor = extras_max_minor.min(new_minor);
    let (old_fare, fare) = (old_minor - old.extras_minor, new_minor - extras_minor);
    // The commission is a share of what the tax has left, so rounding adds up.
    let tax_minor = share(old.tax_minor, fare, old_fare);
    let platform_minor = share(old.platform_minor, fare - tax_minor, old_fare - old.tax_minor);
    Breakdown { tax_minor, platform_minor, extras_minor }
}

/// Returns `part` times `new` over `old`, rounded half up.
fn share(part: u64, new: u64, old: u64) -> u64 {
    debug_assert!(part <= old);
    let doubled = 2 * u128::from(part) * u128::from(new) + u128::from(old);
    let rounded = doubled.checked_div(2 * u128::from(old)).unwrap_or(0);
    u64::try_from(rounded).expect("it is at most `new`")
}
