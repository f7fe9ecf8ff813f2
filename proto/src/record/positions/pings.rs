//! Positions as bytes of a fixed size, as sent by edge gateways and phones, and forwarded by nodes.
//!
//! A ping is 32 bytes, all numbers little endian:
//!
//! | bytes | contents | unit, range |
//! |---|---|---|
//! | 0..8 | driver, u64 | the number of the driver's id |
//! | 8..12 | latitude, i32 | 1e-7 degrees, -900,000,000 to 900,000,000 |
//! | 12..16 | longitude, i32 | 1e-7 degrees, -1,800,000,000 to 1,800,000,000 |
//! | 16..22 | time of the ping, u48 | milliseconds since 1970 (until the year 10889) |
//! | 22..24 | heading, u16 | degrees clockwise from north, 1 to 359, plus 16,384 from a tracker app; 0 means unknown, and any other value is read as 0 |
//! | 24..26 | speed, u16 | centimetres per second |
//! | 26..28 | accuracy, u16 | radius in metres |
//! | 28..32 | age of the fix, u32 | milliseconds from the measurement to the time of the ping |
//!
//! A batch is a sequence of such pings, with nothing between or around them. Its length determines
//! the number of pings.

use crate::ids::DriverId;
use crate::record::positions::cell::Ping;
use crate::units::{OutOfRange, Point, WallMs};
use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize};
use std::fmt;

/// The size of one ping, in bytes.
pub const PING_BYTES: usize = 32;
/// The latest time that fits into a ping, in milliseconds since 1970.
pub const TIMESTAMP_MAX_MS: WallMs = WallMs((1 << 48) - 1);
/// The upper bound of a heading, exclusive, in degrees.
const FULL_CIRCLE_DEG: u16 = 360;
/// The bit of the heading that marks the position of a tracker app.
const FROM_TRACKER: u16 = 1 << 14;

/// Why 32 bytes are not a valid ping.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadPing {
    /// The position is not on the globe.
    #[error(transparent)]
    Place(#[from] OutOfRange),
}

/// Appends a ping. A time beyond [`TIMESTAMP_MAX_MS`] is written as [`TIMESTAMP_MAX_MS`]. A heading
/// of 360 degrees or more is reduced to the same direction below 360.
pub fn put(ping: &Ping, to: &mut Vec<u8>) {
    let Ping { driver, point, heading_deg, speed_cms, accuracy_m, at, fix_age_ms, from_tracker } =
        *ping;
    let heading = heading_deg % FULL_CIRCLE_DEG + u16::from(from_tracker) * FROM_TRACKER;
    let (lat_e7, lng_e7) = point.to_e7();
    let mut bytes = [0; PING_BYTES];
    bytes[..8].copy_from_slice(&driver.to_raw().to_le_bytes());
    bytes[8..12].copy_from_slice(&lat_e7.to_le_bytes());
    bytes[12..16].copy_from_slice(&lng_e7.to_le_bytes());
    bytes[16..22].copy_from_slice(&at.min(TIMESTAMP_MAX_MS).0.to_le_bytes()[..6]);
    bytes[22..24].copy_from_slice(&heading.to_le_bytes());
    bytes[24..26].copy_from_slice(&speed_cms.to_le_bytes());
    bytes[26..28].copy_from_slice(&accuracy_m.to_le_bytes());
    bytes[28..].copy_from_slice(&fix_age_ms.to_le_bytes());
    to.extend_from_slice(&bytes);
}

/// Reads a ping.
pub fn get(bytes: &[u8; PING_BYTES]) -> Result<Ping, BadPing> {
    let point = Point::from_e7(
        i32::from_le_bytes(part::<8, 4>(bytes)),
        i32::from_le_bytes(part::<12, 4>(bytes)),
    )?;
    // This reads two bytes too many and masks them out: one load instead of six.
    let at = WallMs(u64::from_le_bytes(part::<16, 8>(bytes)) & TIMESTAMP_MAX_MS.0);
    // Phones send -1 if the heading is unknown.
    let heading = u16::from_le_bytes(part::<22, 2>(bytes));
    let heading = if heading & !FROM_TRACKER < FULL_CIRCLE_DEG { heading } else { 0 };
    Ok(Ping {
        driver: DriverId::from_raw(u64::from_le_bytes(part::<0, 8>(bytes))),
        point,
        heading_deg: heading & !FROM_TRACKER,
        speed_cms: u16::from_le_bytes(part::<24, 2>(bytes)),
        accuracy_m: u16::from_le_bytes(part::<26, 2>(bytes)),
        at,
        fix_age_ms: u32::from_le_bytes(part::<28, 4>(bytes)),
        from_tracker: heading & FROM_TRACKER != 0,
    })
}

/// Returns `N` bytes from position `AT`. The compiler checks the bounds.
const fn part<const AT: usize, const N: usize>(bytes: &[u8; PING_BYTES]) -> [u8; N] {
    const { assert!(AT + N <= PING_BYTES, "the range must lie within a ping") };
    let mut part = [0; N];
    let mut i = 0;
    while i < N {
        part[i] = bytes[AT + i];
        i += 1;
    }
    part
}

/// The bytes are not a whole number of pings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{0} bytes are not a whole number of pings of {PING_BYTES}")]
pub struct BadLength(pub usize);

/// Any number of pings as bytes. The surrounding frame limits their number.
#[derive(Clone, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct PingBatch(Bytes);

impl PingBatch {
    /// Creates a batch from bytes, if they are a whole number of pings. [`iter`](Self::iter) checks
    /// each ping.
    pub fn new(bytes: Bytes) -> Result<Self, BadLength> {
        if bytes.len().is_multiple_of(PING_BYTES) {
            Ok(Self(bytes))
        } else {
            Err(BadLength(bytes.len()))
        }
    }
    /// Encodes these pings.
    pub fn from_pings(pings: &[Ping]) -> Self {
        let mut bytes = Vec::with_capacity(pings.len() * PING_BYTES);
        for ping in pings {
            put(ping, &mut bytes);
        }
        Self(bytes.into())
    }
    pub fn len(&self) -> usize {
        self.0.len() / PING_BYTES
    }
    /// Returns true if there are no pings.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
    /// Returns the pings in order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = Result<Ping, BadPing>> + '_ {
        each(&self.0)
    }
    /// Returns the encoded pings.
    pub const fn as_bytes(&self) -> &Bytes {
        &self.0
    }
}

/// Returns the pings in `bytes`, in order. An incomplete ping at the end is ignored.
pub fn each(bytes: &[u8]) -> impl ExactSizeIterator<Item = Result<Ping, BadPing>> + '_ {
    let (whole, _rest) = bytes.as_chunks::<PING_BYTES>();
    whole.iter().map(get)
}

impl fmt::Debug for PingBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PingBatch({} pings)", self.len())
    }
}

impl<'de> Deserialize<'de> for PingBatch {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::new(Bytes::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{CodecError, decode, encode};
    use proptest::prelude::*;

    prop_compose! {
        fn any_ping()(
            driver: u64,
            lat in -900_000_000..=900_000_000,
            lng in -1_800_000_000..=1_800_000_000,
            at in 0..=TIMESTAMP_MAX_MS.0,
            heading_deg in 0..360_u16,
            speed_cms: u16,
            accuracy_m: u16,
            fix_age_ms: u32,
            from_tracker: bool,
        ) -> Ping {
            let point = Point::from_e7(lat, lng).expect("on the globe");
            let driver = DriverId::from_raw(driver);
            Ping { driver, point, heading_deg, speed_cms, accuracy_m, at: WallMs(at), fix_age_ms, from_tracker }
        }
    }

    proptest! {
        #[test]
        fn pings_come_back_as_they_went(pings in prop::collection::vec(any_ping(), 0..50)) {
            let batch = PingBatch::from_pings(&pings);
            prop_assert_eq!(batch.len(), pings.len());
            let stored: PingBatch = decode(&encode(&batch)).unwrap();
            let back: Result<Vec<Ping>, BadPing> = stored.iter().collect();
            prop_assert_eq!(back, Ok(pings));
        }

        #[test]
        fn any_32_bytes_are_a_ping_or_refused(bytes: [u8; PING_BYTES]) {
            if let Ok(ping) = get(&bytes) {
                let mut again = Vec::new();
                put(&ping, &mut again);
                let mut expected = bytes;
                if u16::from_le_bytes(part::<22, 2>(&bytes)) & !FROM_TRACKER >= FULL_CIRCLE_DEG {
                    expected[22..24].fill(0); // an unknown heading
                }
                prop_assert_eq!(again, expected);
            }
        }
    }

    #[test]
    fn the_bytes_of_a_ping_are_these() {
        let ping = Ping {
            driver: DriverId::from_raw(0x0102_0304_0506_0708),
            point: Point::from_e7(0x1112_1314, -2).unwrap(),
            heading_deg: 0x0101,
            speed_cms: 0x4142,
            accuracy_m: 0x5152,
            at: WallMs(0x2122_2324_2526),
            fix_age_ms: 0x6162_6364,
            from_tracker: false,
        };
        let mut bytes = Vec::new();
        put(&ping, &mut bytes);
        #[rustfmt::skip]
        let golden = [
            8, 7, 6, 5, 4, 3, 2, 1,
            0x14, 0x13, 0x12, 0x11,
            0xfe, 0xff, 0xff, 0xff,
            0x26, 0x25, 0x24, 0x23, 0x22, 0x21,
            0x01, 0x01,
            0x42, 0x41,
            0x52, 0x51,
            0x64, 0x63, 0x62, 0x61,
        ];
        assert_eq!(bytes, golden);
    }

    #[test]
    fn a_place_off_the_globe_is_refused_and_an_unknown_heading_is_0() {
        let mut bytes = [0; PING_BYTES];
        bytes[8..12].copy_from_slice(&900_000_001_i32.to_le_bytes());
        assert_eq!(get(&bytes), Err(BadPing::Place(OutOfRange)));
        let mut bytes = [0; PING_BYTES];
        bytes[22..24].copy_from_slice(&360_u16.to_le_bytes());
        assert_eq!(get(&bytes).map(|ping| ping.heading_deg), Ok(0));
    }

    #[test]
    fn a_batch_that_ends_within_a_ping_is_none() {
        let cut = Bytes::from_static(&[0; PING_BYTES - 1]);
        assert_eq!(PingBatch::new(cut.clone()), Err(BadLength(31)));
        assert!(matches!(decode::<PingBatch>(&encode(&cut)), Err(CodecError::Malformed(_))));
    }
}
