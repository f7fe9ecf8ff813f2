//! OpenStreetMap as PBF: blobs of protocol buffers, each packed with zlib.
//!
//! Format: <https://wiki.openstreetmap.org/wiki/PBF_Format>. A file is a sequence of blobs. The
//! first one lists the features that a reader must support. The others hold blocks of nodes, ways
//! and relations. One blob is in memory at a time.

mod messages;

use super::{Element, Member, MemberKind, Tags};
use crate::input::{PbfError, SourceError, open};
use flate2::read::ZlibDecoder;
use indicatif::ProgressBar;
use messages::{Blob, BlobHeader, DenseNodes, HeaderBlock, Info, PrimitiveBlock, Relation};
use prost::Message;
use proto::Point;
use std::io::{BufRead, Read};
use std::path::Path;

/// The longest header of a blob, in bytes, as defined by the format.
const HEADER_BYTES_MAX: u32 = 64 << 10;
/// The longest blob, packed or unpacked, in bytes, as defined by the format.
const BLOB_BYTES_MAX: u64 = 32 << 20;
/// Features that a file may require of its reader.
const SUPPORTED_FEATURES: &[&str] = &["OsmSchema-V0.6", "DenseNodes"];
/// Nanodegrees in the unit of [`Point`], which is 1e-7 degrees.
const NANO_PER_E7: i64 = 100;

/// Calls `each` for every element. An element with a tag that is not UTF-8 keeps its other tags.
/// Nodes outside the valid coordinates are skipped, since no road leads there.
pub(crate) fn read(
    path: &Path,
    bar: &ProgressBar,
    each: &mut dyn FnMut(Element<'_>),
) -> Result<(), SourceError> {
    let mut file = open(path, bar)?;
    let mut blobs = || -> Result<(), PbfError> {
        while let Some((kind, bytes)) = next_blob(&mut file)? {
            match kind.as_str() {
                "OSMHeader" => check_features(HeaderBlock::decode(bytes.as_slice())?)?,
                "OSMData" => visit_block(&PrimitiveBlock::decode(bytes.as_slice())?, each)?,
                // The format requires readers to skip other kinds.
                _ => {}
            }
        }
        Ok(())
    };
    blobs().map_err(|source| SourceError::Pbf { path: path.into(), source })
}

/// Returns the next blob's kind and unpacked bytes; `None` at the end of the file.
fn next_blob(file: &mut impl BufRead) -> Result<Option<(String, Vec<u8>)>, PbfError> {
    if file.fill_buf()?.is_empty() {
        return Ok(None);
    }
    let mut length = [0; 4];
    file.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length);
    if length > HEADER_BYTES_MAX {
        return Err(PbfError::TooLong {
            what: "blob's header",
            bytes: length.into(),
            max: HEADER_BYTES_MAX.into(),
        });
    }
    let header = BlobHeader::decode(read_bytes(file, length.into())?.as_slice())?;
    let length = within_bound(header.datasize)?;
    let blob = Blob::decode(read_bytes(file, length)?.as_slice())?;
    let bytes = match (blob.raw, blob.zlib_data) {
        (Some(raw), _) => raw,
        (None, Some(packed)) => {
            read_bytes(&mut ZlibDecoder::new(packed.as_slice()), within_bound(blob.raw_size)?)?
        }
        (None, None) => return Err(PbfError::Compression),
    };
    Ok(Some((header.kind, bytes)))
}

fn within_bound(bytes: i32) -> Result<u64, PbfError> {
    // A negative length becomes `u64::MAX`, which is too long.
    let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
    if bytes > BLOB_BYTES_MAX {
        return Err(PbfError::TooLong { what: "blob", bytes, max: BLOB_BYTES_MAX });
    }
    Ok(bytes)
}

/// Reads the next `length` bytes. Memory use grows with the bytes that exist, not with the length
/// in the header.
fn read_bytes(file: &mut impl Read, length: u64) -> Result<Vec<u8>, PbfError> {
    let mut bytes = Vec::new();
    if file.take(length).read_to_end(&mut bytes)? as u64 != length {
        return Err(std::io::Error::from(std::io::ErrorKind::UnexpectedEof).into());
    }
    Ok(bytes)
}

fn check_features(header: HeaderBlock) -> Result<(), PbfError> {
    let unknown = |feature: &String| !SUPPORTED_FEATURES.contains(&feature.as_str());
    header
        .required_features
        .into_iter()
        .find(unknown)
        .map_or(Ok(()), |feature| Err(PbfError::Feature(feature)))
}

fn visit_block(block: &PrimitiveBlock, each: &mut dyn FnMut(Element<'_>)) -> Result<(), PbfError> {
    for group in &block.primitivegroup {
        for node in &group.nodes {
            if let Some(at) = block.point(node.lat, node.lon) {
                let version = version(node.info.as_ref());
                let tags = block.tags(&node.keys, &node.vals)?;
                each(Element::Node { id: node.id, version, at, tags });
            }
        }
        if let Some(dense) = &group.dense {
            visit_dense_nodes(block, dense, each)?;
        }
        for way in &group.ways {
            let refs: Vec<i64> = delta_decode(&way.refs).collect();
            let version = version(way.info.as_ref());
            let tags = block.tags(&way.keys, &way.vals)?;
            each(Element::Way { id: way.id, version, refs: &refs, tags });
        }
        for relation in &group.relations {
            let members = decode_members(block, relation)?;
            let version = version(relation.info.as_ref());
            let tags = block.tags(&relation.keys, &relation.vals)?;
            each(Element::Relation { id: relation.id, version, members: &members, tags });
        }
    }
    Ok(())
}

/// Returns the version of an element; 0 if the file does not name it.
fn version(info: Option<&Info>) -> u32 {
    info.and_then(|info| u32::try_from(info.version).ok()).unwrap_or_default()
}

/// Calls `each` for nodes that are stored as columns. Each value is the difference to the one
/// before. The tags of all nodes are in one list, as keys and values in turn, with a 0 after each
/// node.
fn visit_dense_nodes(
    block: &PrimitiveBlock,
    dense: &DenseNodes,
    each: &mut dyn FnMut(Element<'_>),
) -> Result<(), PbfError> {
    if dense.lat.len() != dense.id.len() || dense.lon.len() != dense.id.len() {
        return Err(PbfError::Reference);
    }
    let mut texts = dense.keys_vals.iter();
    let mut versions = dense.info.iter().flat_map(|info| &info.version);
    let places = delta_decode(&dense.lat).zip(delta_decode(&dense.lon));
    for (id, (lat, lon)) in delta_decode(&dense.id).zip(places) {
        let mut tags = Vec::new();
        while let Some(&key) = texts.next().filter(|key| **key != 0) {
            let value = *texts.next().ok_or(PbfError::Reference)?;
            tags.extend(block.text(key)?.zip(block.text(value)?));
        }
        let version = versions.next().copied().unwrap_or_default();
        let version = u32::try_from(version).unwrap_or_default();
        if let Some(at) = block.point(lat, lon) {
            each(Element::Node { id, version, at, tags: Tags(tags) });
        }
    }
    Ok(())
}

fn decode_members<'a>(
    block: &'a PrimitiveBlock,
    relation: &Relation,
) -> Result<Vec<Member<'a>>, PbfError> {
    let length = relation.memids.len();
    if relation.roles_sid.len() != length || relation.types.len() != length {
        return Err(PbfError::Reference);
    }
    let mut members = Vec::with_capacity(length);
    let columns = relation.roles_sid.iter().zip(&relation.types);
    for (id, (role, kind)) in delta_decode(&relation.memids).zip(columns) {
        let kind = match kind {
            0 => MemberKind::Node,
            1 => MemberKind::Way,
            2 => MemberKind::Relation,
            _ => return Err(PbfError::Reference),
        };
        members.extend(block.text(*role)?.map(|role| Member { kind, id, role }));
    }
    Ok(members)
}

/// Returns the running sums of values that are stored as differences. The sums wrap, so that
/// damaged data gives a wrong place and no panic.
fn delta_decode(differences: &[i64]) -> impl Iterator<Item = i64> {
    differences.iter().scan(0_i64, |sum, difference| {
        *sum = sum.wrapping_add(*difference);
        Some(*sum)
    })
}

impl PrimitiveBlock {
    /// Returns a text by its number; `None` if it is not UTF-8.
    fn text(&self, number: impl TryInto<usize>) -> Result<Option<&str>, PbfError> {
        let texts = self.stringtable.as_ref().map_or(&[][..], |table| &table.s);
        let text = number.try_into().ok().and_then(|number| texts.get(number));
        Ok(std::str::from_utf8(text.ok_or(PbfError::Reference)?).ok())
    }

    fn tags(&self, keys: &[u32], values: &[u32]) -> Result<Tags<'_>, PbfError> {
        let mut tags = Vec::with_capacity(keys.len());
        for (key, value) in keys.iter().zip(values) {
            tags.extend(self.text(*key)?.zip(self.text(*value)?));
        }
        Ok(Tags(tags))
    }

    /// Converts stored coordinates to a point; `None` if they are out of range.
    fn point(&self, lat: i64, lon: i64) -> Option<Point> {
        let e7 = |offset: i64, stored: i64| {
            let nano = stored.checked_mul(self.granularity().into())?.checked_add(offset)?;
            i32::try_from(nano / NANO_PER_E7).ok()
        };
        Point::from_e7(e7(self.lat_offset(), lat)?, e7(self.lon_offset(), lon)?).ok()
    }
}

#[cfg(test)]
mod tests;
