//! The file that stores a city's streets: a fixed first line, a version, then frames. A frame has
//! at most 1 MiB, with its length and checksum (CRC-32C). The first frame has the number of values
//! of each kind. `proto::codec` encodes the values.

use crate::feature::Feature;
use crate::network::{Inconsistent, Network};
use proto::Point;
use proto::codec::{CodecError, plain};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

const MAGIC: &[u8; 16] = b"hansom roads\n\0\0\0";
/// The version that this build writes, and the only one that it reads.
pub(crate) const VERSION: u32 = 6;
/// Number of values in a frame. A value has at most 11 bytes, so a frame is well below the codec's
/// bound.
const FRAME_VALUES: usize = 1 << 16;
/// Number of names in a frame. A name has at most 200 bytes.
const FRAME_NAMES: usize = 1 << 12;
/// Without its aliases, the texts of a feature have at most 800 bytes, as much as this many values.
const FEATURE_VALUES: usize = 80;
/// Number of values that follow the first feature of a frame. With the 40,000 points of that one, a
/// frame has at most 810 kB.
const FRAME_FEATURE_VALUES: usize = 1 << 15;
/// The longest frame, in bytes.
const FRAME_BYTES_MAX: u32 = 1 << 20;

/// Why a file of streets cannot be used. The file is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file cannot be opened, read or written.
    #[error("{path}: {source}", path = path.display())]
    Io {
        path: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// The file has another format.
    #[error("{path} was not written by `hansom roads build`", path = path.display())]
    Foreign { path: PathBuf },
    /// Another build wrote the file.
    #[error("{path} has version {found}, this build reads {VERSION}: run `hansom roads build` again", path = path.display())]
    Version {
        path: PathBuf,
        /// The version in the file.
        found: u32,
    },
    /// The file is damaged or incomplete.
    #[error("{path} is damaged ({what}): run `hansom roads build` again", path = path.display())]
    Damaged {
        path: PathBuf,
        /// What is damaged, and where.
        what: String,
    },
}

/// How many values of each kind follow.
#[derive(Debug, Serialize, Deserialize)]
struct Counts {
    source: String,
    is_at_speed_limits: bool,
    points: u32,
    streets: u32,
    edges: u32,
    states: u32,
    turns: u32,
    names: u32,
    features: u32,
}

/// Writes a network atomically. Returns the file's size in bytes.
pub(crate) fn save(network: &Network, path: &Path) -> Result<u64, FileError> {
    let failed = |source| FileError::Io { path: path.into(), source };
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".new");
    let beside = path.with_file_name(name);
    let file = File::create(&beside).map_err(failed)?;
    let mut out = BufWriter::new(file);
    write(network, &mut out).map_err(failed)?;
    let file = out.into_inner().map_err(|error| failed(error.into_error()))?;
    file.sync_all().map_err(failed)?;
    let bytes = file.metadata().map_err(failed)?.len();
    std::fs::rename(&beside, path).map_err(failed)?;
    Ok(bytes)
}

fn write(network: &Network, out: &mut dyn Write) -> std::io::Result<()> {
    let Network {
        source,
        is_at_speed_limits,
        first_point,
        line,
        length_cm,
        names,
        street_name,
        stopping,
        edge_street,
        edge_ms,
        edge_of,
        first_out,
        head,
        turn_ms,
        order,
        features,
    } = network;
    out.write_all(MAGIC)?;
    out.write_all(&VERSION.to_le_bytes())?;
    let count = crate::geometry::number;
    let counts = Counts {
        source: source.clone(),
        is_at_speed_limits: *is_at_speed_limits,
        points: count(line.len()),
        streets: count(length_cm.len()),
        edges: count(edge_ms.len()),
        states: count(edge_of.len()),
        turns: count(head.len()),
        names: count(names.len()),
        features: count(features.len()),
    };
    write_frame(&plain::encode(&counts), out)?;
    values(first_point, out)?;
    values(line, out)?;
    for numbers in [length_cm, edge_street, edge_ms, edge_of, first_out, head, turn_ms, order] {
        values(numbers, out)?;
    }
    values(street_name, out)?;
    values(stopping, out)?;
    names.chunks(FRAME_NAMES).try_for_each(|some| write_frame(&plain::encode(&some), out))?;
    let mut size = 0;
    let fits = |_: &Feature, next: &Feature| {
        size += next.line.len() + next.aliases.len() + FEATURE_VALUES;
        let fits = size <= FRAME_FEATURE_VALUES;
        size = if fits { size } else { 0 };
        fits
    };
    features.chunk_by(fits).try_for_each(|some| write_frame(&plain::encode(&some), out))
}

fn values<T: Serialize>(all: &[T], out: &mut dyn Write) -> std::io::Result<()> {
    all.chunks(FRAME_VALUES).try_for_each(|some| write_frame(&plain::encode(&some), out))
}

fn write_frame(bytes: &[u8], out: &mut dyn Write) -> std::io::Result<()> {
    let length = crate::geometry::number(bytes.len());
    out.write_all(&length.to_le_bytes())?;
    out.write_all(&crc32c::crc32c(bytes).to_le_bytes())?;
    out.write_all(bytes)
}

/// Reads a network and checks all of it.
pub(crate) fn load(path: &Path) -> Result<Network, FileError> {
    let file = File::open(path).map_err(|source| FileError::Io { path: path.into(), source })?;
    let mut frames = FrameReader { path, file: BufReader::with_capacity(1 << 18, file), read: 0 };
    let mut magic = [0; 16];
    if frames.read_exact(&mut magic).is_err() || magic != *MAGIC {
        return Err(FileError::Foreign { path: path.into() });
    }
    let found = frames.read_u32()?;
    if found != VERSION {
        return Err(FileError::Version { path: path.into(), found });
    }
    let counts: Counts = frames.next()?;
    let Counts {
        source,
        is_at_speed_limits,
        points,
        streets,
        edges,
        states,
        turns,
        names,
        features,
    } = counts;
    let network = Network {
        source,
        is_at_speed_limits,
        first_point: frames.values(streets.saturating_add(1))?,
        line: frames.values::<Point>(points)?,
        length_cm: frames.values(streets)?,
        edge_street: frames.values(edges)?,
        edge_ms: frames.values(edges)?,
        edge_of: frames.values(states)?,
        first_out: frames.values(states.saturating_add(1))?,
        head: frames.values(turns)?,
        turn_ms: frames.values(turns)?,
        order: frames.values(states)?,
        street_name: frames.values(streets)?,
        stopping: frames.values(streets)?,
        names: frames.values(names)?,
        features: frames.values(features)?,
    };
    network
        .check()
        .map_err(|Inconsistent { .. }| frames.damaged_error("its parts do not fit together"))?;
    Ok(network)
}

struct FrameReader<'a> {
    path: &'a Path,
    file: BufReader<File>,
    read: u64,
}

impl FrameReader<'_> {
    fn damaged_error(&self, what: &str) -> FileError {
        let what = format!("{what}, {} bytes in", self.read);
        FileError::Damaged { path: self.path.into(), what }
    }

    fn read_exact(&mut self, bytes: &mut [u8]) -> Result<(), FileError> {
        self.file.read_exact(bytes).map_err(|source| {
            if source.kind() == std::io::ErrorKind::UnexpectedEof {
                return self.damaged_error("it ends too early");
            }
            FileError::Io { path: self.path.into(), source }
        })?;
        self.read += bytes.len() as u64;
        Ok(())
    }

    fn read_u32(&mut self) -> Result<u32, FileError> {
        let mut bytes = [0; 4];
        self.read_exact(&mut bytes)?;
        Ok(u32::from_le_bytes(bytes))
    }

    fn next<T: DeserializeOwned>(&mut self) -> Result<T, FileError> {
        let length = self.read_u32()?;
        let checksum = self.read_u32()?;
        if length > FRAME_BYTES_MAX {
            return Err(self.damaged_error("a frame is too long"));
        }
        let mut bytes = vec![0; length as usize];
        self.read_exact(&mut bytes)?;
        if crc32c::crc32c(&bytes) != checksum {
            return Err(self.damaged_error("a checksum is wrong"));
        }
        let value = plain::decode(&bytes);
        value.map_err(|error: CodecError| self.damaged_error(&error.to_string()))
    }

    fn values<T: DeserializeOwned>(&mut self, count: u32) -> Result<Vec<T>, FileError> {
        let mut all: Vec<T> = Vec::new();
        while all.len() < count as usize {
            let some: Vec<T> = self.next()?;
            if some.is_empty() {
                return Err(self.damaged_error("an empty frame"));
            }
            all.extend(some);
        }
        if all.len() > count as usize {
            return Err(self.damaged_error("a frame of another part"));
        }
        Ok(all)
    }
}
