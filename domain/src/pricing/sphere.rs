//! How far a car has gone, and how far it can go.
//!
//! Distances are on a sphere that is treated as flat between two points. They are computed in
//! integers, so that replicas on different processors agree to the millimetre. Compared with the
//! great circle, a step of a kilometre is wrong by less than 0.01 % up to 70 degrees of latitude.

use proto::Point;

/// The length of 1e-7 degrees of latitude, in micrometres, on H3's sphere.
const E7_UM: i64 = 11_119;
/// The fraction of that length, in billionths of a micrometre.
const E7_UM_FRACTION: i64 = 505_197_523;
/// The factor of cosines in integers.
const COS_ONE: i64 = 1 << 30;

/// Returns how far a car gets at the top speed in a time, in millimetres. A top speed of 0 is no
/// limit.
pub(crate) fn reach_mm(top_speed_kmh: u32, within_ms: u64) -> u64 {
    match top_speed_kmh {
        0 => u64::MAX,
        // One km/h is 1/3.6 millimetres a millisecond.
        kmh => within_ms.saturating_mul(kmh.into()).saturating_mul(10) / 36,
    }
}

/// Returns the distance of two near points, in millimetres.
pub(crate) fn distance_mm(a: Point, b: Point) -> u64 {
    let (lat_a, lng_a) = a.to_e7();
    let (lat_b, lng_b) = b.to_e7();
    let north = i64::from(lat_b) - i64::from(lat_a);
    // The shorter way, also across the antimeridian.
    let whole_turn = 3_600_000_000_i64;
    let east = (i64::from(lng_b) - i64::from(lng_a)).rem_euclid(whole_turn);
    let east = east.min(whole_turn - east);
    let middle = i64::midpoint(lat_a.into(), lat_b.into());
    let um = |e7: i64| e7 * E7_UM + e7 * E7_UM_FRACTION / 1_000_000_000;
    let north_um = i128::from(um(north));
    let east_um = i128::from(um(east)) * i128::from(cos(middle)) / i128::from(COS_ONE);
    let squared = north_um * north_um + east_um * east_um;
    u64::try_from(squared.unsigned_abs().isqrt() / 1_000).unwrap_or(u64::MAX)
}

/// Returns the cosine of a latitude in 1e-7 degrees, times [`COS_ONE`]. It is the Taylor series to
/// its 12th power, with an error below 1e-8 at the poles. Bhaskara's formula has an error of 0.16
/// %. No product exceeds 2^62.
fn cos(lat_e7: i64) -> i64 {
    // pi / 180 / 1e7 times the square of COS_ONE.
    const RADIANS_E7: i64 = 2_012_227_627;
    let angle = lat_e7 * RADIANS_E7 / COS_ONE;
    let square = angle * angle / COS_ONE;
    let mut term = COS_ONE;
    let mut sum = COS_ONE;
    for n in 1..=6 {
        term = -term * square / COS_ONE / ((2 * n - 1) * (2 * n));
        sum += term;
    }
    sum.max(0)
}
