//! A sponsor's share of a ride. The fare, its tax and the driver's pay stay as they are: the bill
//! is only divided between two payers, and each has a payment of their own.
//!
//! For example, a ride costs 24.00 with 4.00 of tax, and the firm pays half, up to 10.00. The rider
//! then pays 14.00 with 2.33 of tax, and the firm 10.00 with 1.67.

use crate::pricing::rounding::{rounding_step, scaled_parts};
use proto::record::Rider;
use proto::record::pricing::fare::{Breakdown, Fare, Quote, SponsorShare};
use proto::record::pricing::sponsor::Voucher;
use proto::{Code, WallMs};

/// How long a used voucher is remembered after it has expired, in milliseconds. A back end can
/// issue another with the same key until it has learned of the booking.
const USED_TTL_MS: u64 = 15 * 60_000;
/// Maximum number of vouchers that a rider can use within that time.
const USED_MAX: usize = 64;

/// Returns what the sponsor of a quote pays of a price without its tip, in minor units. A part of
/// the price is rounded down, so that the rider's rest can still be paid in coins.
pub fn share_minor(quote: &Quote, price_minor: u64) -> u64 {
    let Some(sponsor) = quote.sponsor else { return 0 };
    let exact_minor = price_minor * u64::from(sponsor.share_pct) / 100;
    let minor = exact_minor.min(sponsor.max_minor.unwrap_or(u64::MAX));
    let coin = quote.tariff.round_to_minor.unwrap_or(rounding_step(quote.tariff.currency));
    if minor == price_minor { minor } else { minor - minor % u64::from(coin.max(1)) }
}

/// Returns what is left of a price for the rider.
pub fn rest_minor(quote: &Quote, price_minor: u64) -> u64 {
    price_minor - share_minor(quote, price_minor)
}

/// Takes the sponsor's share off the total of a fare.
pub(super) fn deduct(fare: &mut Fare, quote: &Quote) {
    let Fare { tax_minor, platform_minor, extras_minor, .. } = *fare;
    let price_minor = fare.price_minor() + extras_minor;
    let minor = share_minor(quote, price_minor);
    if minor > 0 {
        let parts = Breakdown { tax_minor, platform_minor, extras_minor };
        let rest = scaled_parts(parts, price_minor, price_minor - minor, extras_minor);
        fare.sponsored = Some(SponsorShare { minor, parts: parts.less(rest) });
        fare.total_minor -= minor;
    }
}

/// Notes that a rider uses a voucher.
///
/// # Errors
/// `SPONSOR_EXPIRED` if it has expired or its key was used, and `TOO_MANY_BOOKINGS`.
pub(crate) fn redeem(rider: &mut Rider, voucher: Voucher, now: WallMs) -> Result<(), Code> {
    let mut used = rider.used_vouchers.clone().unwrap_or_default();
    used.retain(|it| now.since(it.until) <= USED_TTL_MS);
    if now >= voucher.until || used.iter().any(|it| it.key == voucher.key) {
        return Err(Code::SponsorExpired);
    }
    if used.len() >= USED_MAX {
        return Err(Code::TooManyBookings);
    }
    used.push(voucher);
    rider.used_vouchers = Some(used);
    Ok(())
}
