//! Reads maps: OpenStreetMap as PBF or XML, or two tables. The first bytes of a file decide its
//! format, not its name. (`table` and `map` read the tables.)

pub(crate) mod access;
pub(crate) mod features;
pub(crate) mod pbf;
pub(crate) mod xml;

pub(crate) use crate::input::SourceError;
use crate::input::{open, open_text};
use crate::map::{EDGE_COLUMNS, NODE_COLUMNS};
use crate::table::Table;
use files::TableError;
use indicatif::ProgressBar;
use proto::Point;
use std::io::Read;
use std::path::Path;

/// The columns that a table of addresses must have.
pub(crate) const ADDRESS_COLUMNS: [&str; 4] = ["LON", "LAT", "NUMBER", "STREET"];

/// The format of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Pbf,
    Xml,
    /// A table of junctions.
    Nodes,
    /// A table of directed roads.
    Edges,
    /// A table of houses, in the columns of OpenAddresses.
    Addresses,
    /// The same houses as a GeoJSON feature on each line.
    AddressLines,
}

impl Format {
    /// Detects the format from the first bytes. Gzipped files are unpacked first.
    pub(crate) fn detect(path: &Path) -> Result<Self, SourceError> {
        let failed = |source| SourceError::Read { path: path.into(), source };
        let mut start = Vec::new();
        let quiet = ProgressBar::hidden();
        open(path, &quiet)?.bytes.take(512).read_to_end(&mut start).map_err(failed)?;
        if start.windows(9).any(|window| window == b"OSMHeader") {
            return Ok(Self::Pbf);
        }
        match open_text(path, &quiet)?.fill_buf().map_err(failed)?.trim_ascii_start() {
            [b'<', ..] => Ok(Self::Xml),
            [b'{', ..] => Ok(Self::AddressLines),
            [] if start.is_empty() => Err(SourceError::Empty { path: path.into() }),
            _ => Self::of_table(path),
        }
    }

    /// Returns the kind of table of which the header has the largest share of columns, or names a
    /// column that it lacks.
    fn of_table(path: &Path) -> Result<Self, SourceError> {
        let kinds: [(Self, &[&str]); 3] = [
            (Self::Nodes, &NODE_COLUMNS),
            (Self::Edges, &EDGE_COLUMNS),
            (Self::Addresses, &ADDRESS_COLUMNS),
        ];
        let known = kinds.map(|(_, columns)| columns).concat();
        let table = match Table::open(path, &known, &ProgressBar::hidden()) {
            Err(SourceError::Table { source: TableError::NoHeader { .. }, .. }) => {
                let given = format!("{} is neither", path.display());
                return Err(SourceError::Combination { given });
            }
            table => table?,
        };
        let share_pct = |(_, columns): &(Self, &[&str])| {
            100 * columns.iter().filter(|name| table.column(name).is_ok()).count() / columns.len()
        };
        let (kind, columns) = kinds.into_iter().max_by_key(share_pct).expect("there are three");
        for name in columns {
            table.column(name)?;
        }
        Ok(kind)
    }
}

/// The tags of an element. There are few, so they are searched one by one.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tags<'a>(pub(crate) Vec<(&'a str, &'a str)>);

impl<'a> Tags<'a> {
    pub(crate) fn get(&self, key: &str) -> Option<&'a str> {
        self.0.iter().find(|(name, _)| *name == key).map(|(_, value)| *value)
    }

    /// Returns the value of `key:suffix`.
    pub(crate) fn get_with_suffix(&self, key: &str, suffix: &str) -> Option<&'a str> {
        self.0.iter().find(|it| it.0.split_once(':') == Some((key, suffix))).map(|it| it.1)
    }

    /// Returns the value of the first of these keys that exists.
    pub(crate) fn get_first_of(&self, keys: &[&str]) -> Option<&'a str> {
        keys.iter().find_map(|key| self.get(key))
    }
}

/// The type of a relation's member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MemberKind {
    Node,
    Way,
    Relation,
}

/// One member of a relation.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Member<'a> {
    pub(crate) kind: MemberKind,
    pub(crate) id: i64,
    pub(crate) role: &'a str,
}

/// An element of OpenStreetMap, the same for all file formats. `version` is 0 if the file does not
/// name it. A deleted element has no tags.
#[derive(Debug)]
pub(crate) enum Element<'a> {
    Node { id: i64, version: u32, at: Point, tags: Tags<'a> },
    Way { id: i64, version: u32, refs: &'a [i64], tags: Tags<'a> },
    Relation { id: i64, version: u32, members: &'a [Member<'a>], tags: Tags<'a> },
}

/// Calls `each` for every element of a file, in the file's order.
pub(crate) fn read(
    path: &Path,
    format: Format,
    bar: &ProgressBar,
    each: &mut dyn FnMut(Element<'_>),
) -> Result<(), SourceError> {
    match format {
        Format::Pbf => pbf::read(path, bar, each),
        Format::Xml => xml::read(path, bar, each),
        Format::Nodes | Format::Edges | Format::Addresses | Format::AddressLines => {
            Err(SourceError::Combination { given: format!("{} is a table", path.display()) })
        }
    }
}
