//! The bodies of frames. Each has a fixed layout, given in a table. HELLO and REFUSED end with a
//! text. Reserved bits and unknown values are refused, so that later versions can use them.

use super::fields::{
    Reader, decode_driver_status, decode_vehicle_type, put_point, status_byte, vehicle_byte,
};
use super::{BODY_MAX, BadBody, Kind, put};
use crate::code::{Code, Refusal};
use crate::ids::{DriverId, NodeId};
use crate::record::VehicleType;
use crate::record::people::vehicle::Capabilities;
use crate::record::positions::cell::PingCounts;
use crate::record::positions::pings::TIMESTAMP_MAX_MS;
use crate::record::rides::driver::DriverStatus;
use crate::units::{Point, WallMs};

/// The longest token, in bytes. The limit over HTTP is the same.
const TOKEN_MAX: usize = 4_096;
/// The longest body of a HELLO, in bytes.
pub const HELLO_MAX: usize = 4 + TOKEN_MAX;
/// The longest detail text of a refusal, in bytes.
const DETAIL_MAX: usize = 1_024;
/// The size of one driver in a FOUND body, in bytes.
const FOUND_DRIVER_BYTES: usize = 28;
/// The size of a FOUND body without its drivers, in bytes.
const FOUND_BYTES: usize = 4;

/// HELLO: the first frame of a client.
///
/// | bytes | contents |
/// |---|---|
/// | 0..2 | the newest frame version that the client supports, u16 |
/// | 2..4 | reserved: 0 |
/// | 4.. | the token, as in `Authorization: Bearer`, at most 4,096 bytes; empty if the cluster requires none |
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hello<'a> {
    /// The newest frame version that the client supports.
    pub version: u16,
    /// The client's token; empty if the cluster requires none.
    pub token: &'a str,
}

impl<'a> Hello<'a> {
    /// Appends a HELLO frame. The caller must limit the length of the token.
    pub fn put(&self, number: u32, to: &mut Vec<u8>) {
        put(Kind::Hello, number, to, |to| {
            to.extend_from_slice(&self.version.to_le_bytes());
            to.extend_from_slice(&[0; 2]);
            to.extend_from_slice(self.token.as_bytes());
        });
    }
    pub fn get(body: &'a [u8]) -> Result<Self, BadBody> {
        let mut reader = Reader::new(body);
        let version = reader.u16()?;
        reader.zeros::<2>()?;
        Ok(Self { version, token: reader.text(TOKEN_MAX, "token")? })
    }
}

/// WELCOME: the node accepts the connection.
///
/// | bytes | contents |
/// |---|---|
/// | 0..8 | the number of the node, u64 |
/// | 8..12 | the most pings in a frame, u32 |
/// | 12..16 | the most frames in flight, u32 |
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Welcome {
    /// The node that responds.
    pub node: NodeId,
    /// Maximum number of pings in a frame.
    pub pings_max: u32,
    /// Maximum number of frames in flight.
    pub pending_max: u32,
}

impl Welcome {
    /// Appends a WELCOME frame.
    pub fn put(&self, number: u32, to: &mut Vec<u8>) {
        put(Kind::Welcome, number, to, |to| {
            to.extend_from_slice(&self.node.0.to_le_bytes());
            to.extend_from_slice(&self.pings_max.to_le_bytes());
            to.extend_from_slice(&self.pending_max.to_le_bytes());
        });
    }
    pub fn get(body: &[u8]) -> Result<Self, BadBody> {
        let mut reader = Reader::new(body);
        let node = NodeId(reader.u64()?);
        let pings_max = reader.u32()?;
        let pending_max = reader.u32()?;
        reader.end()?;
        Ok(Self { node, pings_max, pending_max })
    }
}

/// PINGED: the results of the pings of a frame. The four counts add up to the number of pings.
///
/// | bytes | contents |
/// |---|---|
/// | 0..4 | applied, u32 |
/// | 4..8 | stale, u32: not newer than the driver's known position |
/// | 8..12 | refused, u32: the position was invalid, or its owner had no room |
/// | 12..16 | lost, u32: the owner did not respond in time; the ping may have been applied |
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pinged(pub PingCounts);

impl Pinged {
    /// Appends a PINGED frame.
    pub fn put(&self, number: u32, to: &mut Vec<u8>) {
        let PingCounts { applied, stale, refused, lost } = self.0;
        put(Kind::Pinged, number, to, |to| {
            for count in [applied, stale, refused, lost] {
                to.extend_from_slice(&count.to_le_bytes());
            }
        });
    }
    pub fn get(body: &[u8]) -> Result<Self, BadBody> {
        let mut reader = Reader::new(body);
        let applied = reader.u32()?;
        let stale = reader.u32()?;
        let refused = reader.u32()?;
        let lost = reader.u32()?;
        reader.end()?;
        Ok(Self(PingCounts { applied, stale, refused, lost }))
    }
}

/// NEAR: a search for drivers near a point.
///
/// | bytes | contents |
/// |---|---|
/// | 0..8 | the point: latitude and longitude, i32 each, 1e-7 degrees |
/// | 8..12 | radius, u32, metres |
/// | 12..14 | the most drivers to return, u16 |
/// | 14 | flags, u8: bit 0, only drivers who can be matched now |
/// | 15 | vehicle type, u8: 0 any, 1 auto, 2 sedan, 3 SUV, 4 bike |
/// | 16 | free seats needed, u8; a number other than 0 requires a vehicle type |
/// | 17..20 | reserved: 0 |
/// | 20..24 | capabilities needed, u32, a mask of [`Capabilities`]; other than 0 requires a vehicle type |
/// | 24..28 | the maximum age of positions, u32, milliseconds; 0 for the value of the node's policy |
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Near {
    /// The centre of the search.
    pub center: Point,
    pub radius_m: u32,
    /// Maximum number of drivers to return.
    pub max: u16,
    /// Whether to return only drivers who can be matched now.
    pub free_only: bool,
    /// The vehicle type. `None` for any.
    pub kind: Option<VehicleType>,
    /// Free seats needed.
    pub seats: u8,
    /// The capabilities needed.
    pub capabilities: Capabilities,
    /// The maximum age of positions, in milliseconds; 0 for the value of the node's policy.
    pub fresh_ms: u32,
}

impl Near {
    /// Appends a NEAR frame.
    pub fn put(&self, number: u32, to: &mut Vec<u8>) {
        let Self { center, radius_m, max, free_only, kind, seats, capabilities, fresh_ms } = *self;
        put(Kind::Near, number, to, |to| {
            put_point(center, to);
            to.extend_from_slice(&radius_m.to_le_bytes());
            to.extend_from_slice(&max.to_le_bytes());
            to.extend_from_slice(&[u8::from(free_only), vehicle_byte(kind), seats, 0, 0, 0]);
            to.extend_from_slice(&capabilities.0.to_le_bytes());
            to.extend_from_slice(&fresh_ms.to_le_bytes());
        });
    }
    /// Parses a body. The node checks radius and number of drivers against its own limits.
    pub fn get(body: &[u8]) -> Result<Self, BadBody> {
        let mut reader = Reader::new(body);
        let center = reader.point()?;
        let radius_m = reader.u32()?;
        let max = reader.u16()?;
        let free_only = reader.flag()?;
        let kind = decode_vehicle_type(reader.u8()?)?;
        let seats = reader.u8()?;
        reader.zeros::<3>()?;
        let capabilities = Capabilities(reader.u32()?);
        let fresh_ms = reader.u32()?;
        reader.end()?;
        if kind.is_none() && (seats, capabilities) != (0, Capabilities::default()) {
            return Err(BadBody::Value("vehicle kind"));
        }
        Ok(Self { center, radius_m, max, free_only, kind, seats, capabilities, fresh_ms })
    }
}

/// FOUND: the drivers nearby, nearest first.
///
/// | bytes | contents |
/// |---|---|
/// | 0 | flags, u8: bit 0, some owner did not respond in time, so drivers may be missing |
/// | 1 | reserved: 0 |
/// | 2..4 | the number of drivers, u16 |
/// | 4.. | the drivers, 28 bytes each |
///
/// | bytes of a driver | contents |
/// |---|---|
/// | 0..8 | the number of the driver's id, u64 |
/// | 8..16 | the last known position: latitude and longitude, i32 each, 1e-7 degrees |
/// | 16..20 | the distance to the centre, u32, metres |
/// | 20..26 | the time of the last ping, u48, milliseconds since 1970 |
/// | 26 | status, u8: 0 off duty, 1 free, 2 has an offer to answer, 3 accepted an offer or is on a trip |
/// | 27 | vehicle type, u8, as in [`Near`]; 0 if the node does not send it |
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Found {
    /// Whether some owner did not respond in time, so that drivers may be missing.
    pub partial: bool,
    /// The drivers, nearest first.
    pub drivers: Vec<FoundDriver>,
}

/// A driver in a [`Found`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FoundDriver {
    pub driver: DriverId,
    /// The last known position.
    pub point: Point,
    /// The straight-line distance to the centre, in metres.
    pub distance_m: u32,
    /// The phone's time of the last ping.
    pub at: WallMs,
    /// Whether the driver can be matched.
    pub status: DriverStatus,
    /// The vehicle type, if the node sends it.
    pub kind: Option<VehicleType>,
}

impl Found {
    /// Maximum number of drivers that fit in one frame.
    pub const DRIVERS_MAX: usize = (BODY_MAX - FOUND_BYTES) / FOUND_DRIVER_BYTES;

    /// Appends a FOUND frame with the nearest [`Self::DRIVERS_MAX`] drivers.
    pub fn put(&self, number: u32, to: &mut Vec<u8>) {
        let nearest = &self.drivers[..self.drivers.len().min(Self::DRIVERS_MAX)];
        let count = u16::try_from(nearest.len()).unwrap_or(u16::MAX); // the bound is below it
        put(Kind::Found, number, to, |to| {
            to.extend_from_slice(&[u8::from(self.partial), 0]);
            to.extend_from_slice(&count.to_le_bytes());
            for spotted in nearest {
                spotted.put(to);
            }
        });
    }
    pub fn get(body: &[u8]) -> Result<Self, BadBody> {
        let mut reader = Reader::new(body);
        let partial = reader.flag()?;
        reader.zeros::<1>()?;
        let count = usize::from(reader.u16()?);
        if reader.left.len() != count * FOUND_DRIVER_BYTES {
            return Err(BadBody::Length(body.len()));
        }
        let mut drivers = Vec::with_capacity(count);
        for _ in 0..count {
            drivers.push(FoundDriver::get(&mut reader)?);
        }
        Ok(Self { partial, drivers })
    }
}

impl FoundDriver {
    fn put(&self, to: &mut Vec<u8>) {
        let Self { driver, point, distance_m, at, status, kind } = *self;
        to.extend_from_slice(&driver.to_raw().to_le_bytes());
        put_point(point, to);
        to.extend_from_slice(&distance_m.to_le_bytes());
        to.extend_from_slice(&at.min(TIMESTAMP_MAX_MS).0.to_le_bytes()[..6]);
        to.extend_from_slice(&[status_byte(status), vehicle_byte(kind)]);
    }
    fn get(reader: &mut Reader<'_>) -> Result<Self, BadBody> {
        let driver = DriverId::from_raw(reader.u64()?);
        let point = reader.point()?;
        let distance_m = reader.u32()?;
        let [a, b, c, d, e, f] = reader.take()?;
        let at = WallMs(u64::from_le_bytes([a, b, c, d, e, f, 0, 0]));
        let status = decode_driver_status(reader.u8()?)?;
        let kind = decode_vehicle_type(reader.u8()?)?;
        Ok(Self { driver, point, distance_m, at, status, kind })
    }
}

/// REFUSED: the frame with this number was not executed. With the number
/// [`CONNECTION_FRAME_NUMBER`](super::CONNECTION_FRAME_NUMBER), the node closes the connection.
///
/// | bytes | contents |
/// |---|---|
/// | 0..2 | the stable number of the [`Code`], u16 |
/// | 2..4 | reserved: 0 |
/// | 4..8 | the retry delay, u32, milliseconds; 0 if a retry does not help |
/// | 8.. | a sentence for people, at most 1,024 bytes |
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("refused with {code_number}: {detail}")]
pub struct Refused {
    /// The stable number of the code; see [`Refused::code`].
    pub code_number: u16,
    /// The retry delay, in milliseconds; 0 if a retry does not help.
    pub retry_after_ms: u32,
    /// A sentence for people.
    pub detail: String,
}

impl Refused {
    /// Converts a refusal. A detail text that is too long is cut.
    pub fn of(refusal: &Refusal) -> Self {
        let mut detail = refusal.detail.clone();
        detail.truncate(detail.floor_char_boundary(DETAIL_MAX));
        let retry_after_ms = refusal.retry_after_ms.unwrap_or(0);
        Self { code_number: refusal.code as u16, retry_after_ms, detail }
    }
    /// Returns the code, if this build contains it.
    pub fn code(&self) -> Option<Code> {
        Code::ALL.iter().copied().find(|code| *code as u16 == self.code_number)
    }
    /// Appends a REFUSED frame.
    pub fn put(&self, number: u32, to: &mut Vec<u8>) {
        put(Kind::Refused, number, to, |to| {
            to.extend_from_slice(&self.code_number.to_le_bytes());
            to.extend_from_slice(&[0; 2]);
            to.extend_from_slice(&self.retry_after_ms.to_le_bytes());
            to.extend_from_slice(self.detail.as_bytes());
        });
    }
    pub fn get(body: &[u8]) -> Result<Self, BadBody> {
        let mut reader = Reader::new(body);
        let code_number = reader.u16()?;
        reader.zeros::<2>()?;
        let retry_after_ms = reader.u32()?;
        let detail = reader.text(DETAIL_MAX, "detail")?.to_owned();
        Ok(Self { code_number, retry_after_ms, detail })
    }
}
