//! The binary protocol of edge gateways. It carries positions to the node, and nearby drivers back,
//! on one TCP connection with many frames in flight. A phone's WebSocket accepts the same PINGS
//! frame as a binary message.
//!
//! # Frames
//!
//! All numbers are little endian. A frame is a header of 16 bytes and a body:
//!
//! | bytes | contents |
//! |---|---|
//! | 0..4 | length of the body, u32, at most [`BODY_MAX`] |
//! | 4 | version, u8: 1 |
//! | 5 | kind, u8, see below |
//! | 6..8 | reserved: send 0; receivers ignore it |
//! | 8..12 | number, u32: chosen by the client, repeated in the response; never [`CONNECTION_FRAME_NUMBER`] |
//! | 12..16 | CRC-32C of bytes 0..12 and the body, u32 |
//!
//! | kind | name | from | response | body |
//! |---|---|---|---|---|
//! | 1 | HELLO | client | WELCOME | [`Hello`] |
//! | 2 | WELCOME | node | | [`Welcome`] |
//! | 3 | PINGS | client | PINGED | up to [`PINGS_MAX`] pings of 32 bytes, see [`crate::record::positions::pings`] |
//! | 4 | PINGED | node | | [`Pinged`] |
//! | 5 | NEAR | client | FOUND | [`Near`] |
//! | 6 | FOUND | node | | [`Found`] |
//! | 7 | REFUSED | node | | [`Refused`] |
//!
//! # Connections
//!
//! The client sends HELLO at once. It has two seconds. While many other new connections have not
//! sent theirs, only a quarter of a second is guaranteed. The node responds with WELCOME, and the
//! client may already send frames while it waits.
//!
//! After WELCOME, the client sends PINGS and NEAR frames without waiting for responses. WELCOME
//! limits the number of frames in flight. The client must read the responses: if it does not, the
//! node stops reading from it.
//!
//! Each frame gets one response, in order. The response is of the kind in the table above, or
//! REFUSED with the number of the frame. After REFUSED, the connection continues, and nothing of
//! that frame was executed.
//!
//! PINGED arrives when the pings are in the index. A later search at that node finds these drivers,
//! if the node has their availability. Drivers who are new to the node are found a moment later,
//! after their partition has sent their availability.
//!
//! REFUSED with the number [`CONNECTION_FRAME_NUMBER`] concerns the connection. The node closes it
//! afterwards. Possible reasons are a wrong checksum, a frame that is too long or of another
//! version, and an invalid or expired token. Frames before the refused one were applied. That frame
//! and all after it were not.
//!
//! The node also closes a connection if it accepts no frame for a minute. A refused frame does not
//! keep the connection open, but a PINGS frame without pings does.
//!
//! The role of the token determines what a client may do:
//!
//! | role | permissions |
//! |---|---|
//! | gateway, operator | everything, for any driver |
//! | driver | their own pings, at most a hundred per frame; 20 per second and bursts of 400, over all their connections. Each driver has at most two connections, and all drivers together use at most half of a node's |
//! | rider | nothing: FORBIDDEN |
//!
//! A node without free connections responds to HELLO with REFUSED, OVERLOADED and a retry delay.
//! Another node may have free connections.
//!
//! Neither side repeats frames. After a broken connection, the client sends its newest positions on
//! the next one. The newest ping of a driver wins, on whichever connection it arrives.
//!
//! With `--tls-cert`, the port accepts only TLS. Without it, tokens are sent unencrypted, so the
//! network must be private.

mod bodies;
mod fields;
mod frame_buffer;

pub use bodies::{Found, FoundDriver, HELLO_MAX, Hello, Near, Pinged, Refused, Welcome};
pub use frame_buffer::FrameBuffer;

use crate::code::Code;
use crate::record::positions::cell::Ping;
use crate::record::positions::pings::{self, BadPing, PING_BYTES};
use crate::units::OutOfRange;

/// The frame layout that this build supports.
pub const VERSION: u8 = 1;
/// The size of a header, in bytes.
pub const HEADER_BYTES: usize = 16;
/// The longest body, in bytes.
pub const BODY_MAX: usize = 256 << 10;
/// Maximum number of pings in one frame.
pub const PINGS_MAX: usize = 4_096;
/// The frame number that concerns the connection.
pub const CONNECTION_FRAME_NUMBER: u32 = u32::MAX;

/// The kind of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    /// The first frame of a client.
    Hello = 1,
    /// The node accepts the connection.
    Welcome = 2,
    /// Positions.
    Pings = 3,
    /// The result of a PINGS frame.
    Pinged = 4,
    /// A search for nearby drivers.
    Near = 5,
    /// The nearby drivers.
    Found = 6,
    Refused = 7,
}

impl Kind {
    /// All kinds, in order.
    pub const ALL: [Self; 7] = [
        Self::Hello,
        Self::Welcome,
        Self::Pings,
        Self::Pinged,
        Self::Near,
        Self::Found,
        Self::Refused,
    ];
}

/// A frame in a buffer. Its checksum is valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frame<'a> {
    /// The kind as a byte; see [`Frame::kind`].
    pub kind_byte: u8,
    /// The number that the client chose.
    pub number: u32,
    pub body: &'a [u8],
}

/// Why received bytes are not a valid frame. The connection can't continue, because the start of
/// the next frame is uncertain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadFrame {
    /// The frame has another layout.
    #[error("frame version {0}, this side supports {VERSION}")]
    Version(u8),
    /// The frame is longer than accepted.
    #[error("a body of {length} bytes, at most {max} are accepted")]
    TooLong {
        /// The length of the body, in bytes.
        length: u32,
        /// The longest accepted body, in bytes.
        max: usize,
    },
    /// The frame was damaged on the way.
    #[error("a frame has a wrong checksum")]
    Checksum,
}

impl BadFrame {
    /// Returns the code with which the frame is refused.
    pub const fn code(self) -> Code {
        match self {
            Self::Version(_) | Self::Checksum => Code::BadPeer,
            Self::TooLong { .. } => Code::TooLarge,
        }
    }
}

/// Why a complete frame is invalid. The connection can continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadBody {
    /// The kind is unknown, or not expected here.
    #[error("frames of kind {0} are not accepted here")]
    Kind(u8),
    /// The body is too short or too long for its kind.
    #[error("a body of {0} bytes does not fit its kind")]
    Length(usize),
    /// The frame has too many pings.
    #[error("{0} pings, at most {PINGS_MAX} fit in a frame")]
    TooMany(usize),
    /// A position is not on the globe.
    #[error(transparent)]
    Place(#[from] OutOfRange),
    /// A field has an invalid value, or reserved bits are set.
    #[error("`{0}` has an invalid value")]
    Value(&'static str),
}

impl BadBody {
    /// Returns the code with which the frame is refused.
    pub const fn code(self) -> Code {
        match self {
            Self::Kind(_) | Self::Length(_) | Self::Value(_) => Code::BadRequest,
            Self::TooMany(_) => Code::TooLarge,
            Self::Place(_) => Code::BadCoordinate,
        }
    }
}

impl<'a> Frame<'a> {
    /// Parses the frame at the front of `bytes`. Returns `None` if it is incomplete. An invalid
    /// header is refused before the body has arrived.
    pub fn first(bytes: &'a [u8]) -> Result<Option<Self>, BadFrame> {
        Self::first_within(bytes, BODY_MAX)
    }

    /// Works like [`Self::first`], for bodies of at most `max` bytes.
    fn first_within(bytes: &'a [u8], max: usize) -> Result<Option<Self>, BadFrame> {
        let Some((header, rest)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
            return Ok(None);
        };
        let [l0, l1, l2, l3, version, kind_byte, _, _, n0, n1, n2, n3, c0, c1, c2, c3] = *header;
        if version != VERSION {
            return Err(BadFrame::Version(version));
        }
        let length = u32::from_le_bytes([l0, l1, l2, l3]);
        let body = match usize::try_from(length) {
            Ok(length) if length <= max => rest.get(..length),
            Ok(_) | Err(_) => return Err(BadFrame::TooLong { length, max }),
        };
        let Some(body) = body else { return Ok(None) };
        if checksum(header, body) != u32::from_le_bytes([c0, c1, c2, c3]) {
            return Err(BadFrame::Checksum);
        }
        Ok(Some(Self { kind_byte, number: u32::from_le_bytes([n0, n1, n2, n3]), body }))
    }

    pub fn kind(&self) -> Result<Kind, BadBody> {
        let known = Kind::ALL.iter().find(|kind| **kind as u8 == self.kind_byte);
        known.copied().ok_or(BadBody::Kind(self.kind_byte))
    }
    /// Returns the size of the frame, header and body, in bytes.
    pub const fn size(&self) -> usize {
        HEADER_BYTES + self.body.len()
    }
    /// Returns the pings of a PINGS frame. Each is checked separately.
    pub fn pings(
        &self,
    ) -> Result<impl ExactSizeIterator<Item = Result<Ping, BadPing>> + use<'a>, BadBody> {
        if self.kind()? != Kind::Pings {
            return Err(BadBody::Kind(self.kind_byte));
        }
        if !self.body.len().is_multiple_of(PING_BYTES) {
            return Err(BadBody::Length(self.body.len()));
        }
        let pings = pings::each(self.body);
        match pings.len() {
            too_many if too_many > PINGS_MAX => Err(BadBody::TooMany(too_many)),
            _ => Ok(pings),
        }
    }
}

fn checksum(header: &[u8; HEADER_BYTES], body: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&header[..12]), body)
}

/// Appends a frame. `body` appends its body.
///
/// # Panics
/// If the body is longer than [`BODY_MAX`]. No valid body is, so a panic is a bug.
pub fn put(kind: Kind, number: u32, to: &mut Vec<u8>, body: impl FnOnce(&mut Vec<u8>)) {
    let start = to.len();
    to.extend_from_slice(&[0; HEADER_BYTES]);
    body(to);
    let length = to.len() - start - HEADER_BYTES;
    assert!(length <= BODY_MAX, "a body of {length} bytes is too long");
    let mut header = [0; HEADER_BYTES];
    // The assertion above guarantees that the length fits in four bytes.
    header[..4].copy_from_slice(&u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes());
    (header[4], header[5]) = (VERSION, kind as u8);
    header[8..12].copy_from_slice(&number.to_le_bytes());
    let sum = checksum(&header, &to[start + HEADER_BYTES..]);
    header[12..].copy_from_slice(&sum.to_le_bytes());
    to[start..start + HEADER_BYTES].copy_from_slice(&header);
}

/// Appends a PINGS frame.
///
/// # Panics
/// If there are more than [`PINGS_MAX`].
pub fn put_pings(number: u32, some: &[Ping], to: &mut Vec<u8>) {
    assert!(some.len() <= PINGS_MAX, "{} pings are too many for a frame", some.len());
    put(Kind::Pings, number, to, |to| {
        for ping in some {
            pings::put(ping, to);
        }
    });
}

#[cfg(test)]
mod tests;
