//! Opens the files that are read, compressed or not.

use flate2::read::MultiGzDecoder;
use indicatif::ProgressBar;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

/// Why a source cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    /// The file cannot be opened or read.
    #[error("cannot read {path}: {source}", path = path.display())]
    Read {
        path: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// The file starts like PBF, but is damaged or uses an unsupported feature.
    #[error("cannot read {path} as PBF: {source}", path = path.display())]
    Pbf {
        path: PathBuf,
        /// The PBF reader's error.
        source: PbfError,
    },
    /// The file starts like XML, but is not valid OSM XML.
    #[error("{path}, byte {at}: {problem}", path = path.display())]
    Xml {
        path: PathBuf,
        /// Position in the unpacked text, in bytes.
        at: u64,
        /// What is wrong there.
        problem: String,
    },
    /// A table cannot be parsed.
    #[error("{path}: {source}", path = path.display())]
    Table {
        path: PathBuf,
        /// The parser's error, with its position.
        source: csv::Error,
    },
    /// A table lacks a column.
    #[error("{path} has no column {wanted}", path = path.display())]
    NoColumn {
        path: PathBuf,
        /// Name of the missing column.
        wanted: String,
    },
    /// A field of a table has an invalid value.
    #[error("{path}, line {line}, column {column}: {problem}", path = path.display())]
    Field {
        path: PathBuf,
        /// Number of the line, counted from 1 with the header.
        line: u64,
        column: String,
        /// What is wrong with it.
        problem: String,
    },
    /// A table has a header but no rows.
    #[error("{path} has no rows", path = path.display())]
    Empty { path: PathBuf },
    /// The given files cannot be used together.
    #[error(
        "give one OpenStreetMap file (.osm.pbf, .osm, .osm.gz) with an optional table of addresses (LON,LAT,NUMBER,STREET), or two tables: nodes (node,lat,lon) and edges (from,to,length_km,travel_time_s); {given}"
    )]
    Combination {
        /// What was given instead.
        given: String,
    },
}

/// Opens a file, and unpacks it if it is gzipped. The bar counts bytes on disk.
pub(crate) fn open(path: &Path, bar: &ProgressBar) -> Result<Box<dyn BufRead + Send>, SourceError> {
    let failed = |source| SourceError::Read { path: path.into(), source };
    let file = File::open(path).map_err(failed)?;
    let mut file = BufReader::with_capacity(1 << 16, bar.wrap_read(file));
    let gzipped = file.fill_buf().map_err(failed)?.starts_with(&[0x1f, 0x8b]);
    Ok(if gzipped {
        Box::new(BufReader::with_capacity(1 << 16, MultiGzDecoder::new(file)))
    } else {
        Box::new(file)
    })
}

/// Why a PBF file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PbfError {
    /// The file ends within a blob, or cannot be read.
    #[error("{0}")]
    Read(#[from] std::io::Error),
    /// A message is damaged.
    #[error("{0}")]
    Message(#[from] prost::DecodeError),
    /// A header or a blob is longer than the format allows.
    #[error("a {what} has {bytes} bytes; the format allows {max}")]
    TooLong {
        /// The part that is too long: a header or a blob.
        what: &'static str,
        /// The length given in the file, in bytes.
        bytes: u64,
        /// The largest allowed length, in bytes.
        max: u64,
    },
    /// The data is not compressed with zlib.
    #[error(
        "its data is not packed with zlib; `osmium cat -f pbf,pbf_compression=zlib` converts it"
    )]
    Compression,
    /// The file requires a feature that this reader does not support.
    #[error("it requires the feature {0}, which is not supported")]
    Feature(String),
    /// An element refers to a text or a value that its block does not have.
    #[error("an element refers to what its block does not hold")]
    Reference,
}
