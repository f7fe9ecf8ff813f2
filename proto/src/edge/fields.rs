//! Reads and writes the fields of frame bodies.

use super::BadBody;
use crate::record::VehicleType;
use crate::record::rides::driver::DriverStatus;
use crate::units::Point;

/// The byte of each driver status.
const STATUSES: [(u8, DriverStatus); 4] = [
    (0, DriverStatus::Offline),
    (1, DriverStatus::Free),
    (2, DriverStatus::Offered),
    (3, DriverStatus::Accepted),
];

/// Returns the byte of a value. The table must contain all values.
fn byte<T: PartialEq>(table: &[(u8, T)], value: &T) -> u8 {
    table.iter().find(|(_, each)| each == value).map_or(u8::MAX, |(byte, _)| *byte)
}

fn value<T: Copy>(table: &[(u8, T)], byte: u8, field: &'static str) -> Result<T, BadBody> {
    let known = table.iter().find(|(each, _)| *each == byte);
    known.map(|(_, value)| *value).ok_or(BadBody::Value(field))
}

pub(super) fn decode_vehicle_type(byte: u8) -> Result<Option<VehicleType>, BadBody> {
    match byte {
        0 => Ok(None),
        kind => VehicleType::from_byte(kind).map(Some).ok_or(BadBody::Value("vehicle kind")),
    }
}

pub(super) fn vehicle_byte(kind: Option<VehicleType>) -> u8 {
    kind.and_then(VehicleType::byte).unwrap_or(0)
}

pub(super) fn decode_driver_status(byte: u8) -> Result<DriverStatus, BadBody> {
    value(&STATUSES, byte, "status")
}

pub(super) fn status_byte(status: DriverStatus) -> u8 {
    byte(&STATUSES, &status)
}

/// Reads the fields of a body in order.
pub(super) struct Reader<'a> {
    whole: usize,
    pub(super) left: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(super) fn new(body: &'a [u8]) -> Self {
        Self { whole: body.len(), left: body }
    }
    pub(super) fn take<const N: usize>(&mut self) -> Result<[u8; N], BadBody> {
        let (taken, left) =
            self.left.split_first_chunk::<N>().ok_or(BadBody::Length(self.whole))?;
        self.left = left;
        Ok(*taken)
    }
    pub(super) fn u8(&mut self) -> Result<u8, BadBody> {
        self.take().map(u8::from_le_bytes)
    }
    pub(super) fn u16(&mut self) -> Result<u16, BadBody> {
        self.take().map(u16::from_le_bytes)
    }
    pub(super) fn u32(&mut self) -> Result<u32, BadBody> {
        self.take().map(u32::from_le_bytes)
    }
    pub(super) fn u64(&mut self) -> Result<u64, BadBody> {
        self.take().map(u64::from_le_bytes)
    }
    pub(super) fn point(&mut self) -> Result<Point, BadBody> {
        let lat = self.take()?;
        let lng = self.take()?;
        Ok(Point::from_e7(i32::from_le_bytes(lat), i32::from_le_bytes(lng))?)
    }
    pub(super) fn zeros<const N: usize>(&mut self) -> Result<(), BadBody> {
        if self.take::<N>()?.iter().all(|byte| *byte == 0) {
            Ok(())
        } else {
            Err(BadBody::Value("reserved"))
        }
    }
    /// Reads a flag byte. All bits except the lowest must be 0.
    pub(super) fn flag(&mut self) -> Result<bool, BadBody> {
        match self.u8()? {
            flags @ (0 | 1) => Ok(flags == 1),
            _ => Err(BadBody::Value("flags")),
        }
    }
    /// Reads the rest as text of at most `max` bytes.
    pub(super) fn text(self, max: usize, field: &'static str) -> Result<&'a str, BadBody> {
        if self.left.len() > max {
            return Err(BadBody::Length(self.whole));
        }
        std::str::from_utf8(self.left).map_err(|_| BadBody::Value(field))
    }
    pub(super) fn end(self) -> Result<(), BadBody> {
        match self.left {
            [] => Ok(()),
            _ => Err(BadBody::Length(self.whole)),
        }
    }
}

pub(super) fn put_point(point: Point, to: &mut Vec<u8>) {
    let (lat_e7, lng_e7) = point.to_e7();
    to.extend_from_slice(&lat_e7.to_le_bytes());
    to.extend_from_slice(&lng_e7.to_le_bytes());
}
