//! Opens the files that are read, compressed or not.

use crate::limits::{Budget, Limit, LimitError};
use files::{TableError, Text};
use flate2::read::MultiGzDecoder;
use indicatif::ProgressBar;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// What any gzipped file may unpack to, however small it is, in bytes.
const GZIP_FREE_BYTES: u64 = 4 << 20;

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
    /// A table or one of its rows cannot be used.
    #[error("{path}: {source}", path = path.display())]
    Table {
        path: PathBuf,
        /// The cause, with its line and column.
        source: TableError,
    },
    /// A file is empty, or has only a header.
    #[error("{path} has no rows", path = path.display())]
    Empty { path: PathBuf },
    /// Most rows of a list of addresses cannot be used.
    #[error("{bad} of {rows} rows cannot be used, such as {first}")]
    BadRows {
        bad: u64,
        rows: u64,
        /// The file and line of the first, and what is wrong with it.
        first: String,
    },
    /// A list of addresses is of another place.
    #[error("no address of {path} is on the map; check that longitude and latitude are not swapped", path = path.display())]
    OffMap { path: PathBuf },
    /// The given files cannot be used together.
    #[error(
        "give one OpenStreetMap file (.osm.pbf, .osm, .osm.gz) with an optional table of addresses (LON,LAT,NUMBER,STREET, or a GeoJSON feature on each line), or two tables: nodes (node,lat,lon) and edges (from,to,length_km,travel_time_s); {given}"
    )]
    Combination {
        /// What was given instead.
        given: String,
    },
}

impl SourceError {
    pub(crate) fn table(path: &Path, source: TableError) -> Self {
        Self::Table { path: path.into(), source }
    }
}

/// An open file.
pub(crate) struct Input {
    /// Its content, without gzip.
    pub(crate) bytes: Box<dyn BufRead + Send>,
    /// How many bytes have been read from disk so far.
    pub(crate) read_from_disk: Arc<AtomicU64>,
}

/// Opens a file, and unpacks it if it is gzipped. The bar counts bytes on disk.
pub(crate) fn open(path: &Path, bar: &ProgressBar) -> Result<Input, SourceError> {
    let failed = |source| SourceError::Read { path: path.into(), source };
    let read_from_disk = Arc::new(AtomicU64::new(0));
    let file = bar.wrap_read(File::open(path).map_err(failed)?);
    let file = Counted { file, bytes: Arc::clone(&read_from_disk) };
    let mut file = BufReader::with_capacity(1 << 16, file);
    if !file.fill_buf().map_err(failed)?.starts_with(&[0x1f, 0x8b]) {
        return Ok(Input { bytes: Box::new(file), read_from_disk });
    }
    let budget = Budget::new(Arc::clone(&read_from_disk), GZIP_FREE_BYTES);
    let unpacked = Gzip { decoder: MultiGzDecoder::new(file), budget };
    Ok(Input { bytes: Box::new(BufReader::with_capacity(1 << 16, unpacked)), read_from_disk })
}

/// Opens a file as [`open`] does, and decodes it to UTF-8.
pub(crate) fn open_text(path: &Path, bar: &ProgressBar) -> Result<Box<dyn BufRead>, SourceError> {
    let text = Text::new(open(path, bar)?.bytes);
    let text = text.map_err(|source| SourceError::Read { path: path.into(), source })?;
    Ok(Box::new(BufReader::with_capacity(1 << 16, text)))
}

/// Counts the bytes that are read.
struct Counted<R> {
    file: R,
    bytes: Arc<AtomicU64>,
}

impl<R: Read> Read for Counted<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read(buffer)?;
        self.bytes.fetch_add(length as u64, Ordering::Relaxed);
        Ok(length)
    }
}

/// Unpacks gzip within a budget.
struct Gzip<R> {
    decoder: MultiGzDecoder<R>,
    budget: Budget,
}

impl<R: Read> Read for Gzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.decoder.read(buffer)?;
        self.budget.spend(length as u64).map_err(io::Error::other)?;
        Ok(length)
    }
}

/// Bounds the items of a parser that holds a whole item in memory. Reading fails once an item is
/// too long.
pub(crate) struct ItemReader {
    bytes: Box<dyn BufRead>,
    limit: Limit,
    item_bytes: u64,
}

impl ItemReader {
    pub(crate) fn new(bytes: Box<dyn BufRead>, limit: Limit) -> Self {
        Self { bytes, limit, item_bytes: 0 }
    }

    /// Begins to count the next item.
    pub(crate) const fn next_item(&mut self) {
        self.item_bytes = 0;
    }
}

impl Read for ItemReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(buffer)?;
        self.consume(length);
        Ok(length)
    }
}

impl BufRead for ItemReader {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.limit.check(self.item_bytes).map_err(io::Error::other)?;
        self.bytes.fill_buf()
    }

    fn consume(&mut self, length: usize) {
        self.item_bytes += length as u64;
        self.bytes.consume(length);
    }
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
    /// The file exceeds a limit of this reader.
    #[error("{0}")]
    Limit(#[from] LimitError),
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
