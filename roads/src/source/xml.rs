//! Reads OpenStreetMap as XML, with the crate `quick-xml`.

use super::features::text;
use super::{Element, Member, MemberKind, Tags};
use crate::input::{ItemReader, SourceError, open_text};
use crate::limits::{DEPTH, ELEMENT_BYTES, Limit, TEXT_BYTES};
use indicatif::ProgressBar;
use proto::Point;
use quick_xml::XmlVersion;
use quick_xml::events::{BytesStart, Event};
use std::error::Error as _;
use std::path::Path;

/// The element that is open, with the parts that have been read.
#[derive(Debug, Default)]
struct OpenElement {
    kind: Kind,
    id: i64,
    version: u32,
    /// Whether it is deleted. Editors and histories keep such elements in the file.
    deleted: bool,
    at: Option<Point>,
    refs: Vec<i64>,
    members: Vec<(MemberKind, i64, String)>,
    tags: Vec<(String, String)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Kind {
    #[default]
    None,
    Node,
    Way,
    Relation,
}

impl Kind {
    fn from_name(name: &str) -> Self {
        match name {
            "node" => Self::Node,
            "way" => Self::Way,
            "relation" => Self::Relation,
            _ => Self::None,
        }
    }
}

/// Calls `each` for every element. Nodes without valid coordinates are skipped.
pub(crate) fn read(
    path: &Path,
    bar: &ProgressBar,
    each: &mut dyn FnMut(Element<'_>),
) -> Result<(), SourceError> {
    let mut reader =
        quick_xml::Reader::from_reader(ItemReader::new(open_text(path, bar)?, ELEMENT_BYTES));
    let mut buffer = Vec::new();
    let mut open = OpenElement::default();
    let mut depth = 0;
    let mut is_in_remark = false;
    loop {
        buffer.clear();
        // An open element keeps its children in memory, so they count towards its size.
        if open.kind == Kind::None {
            reader.get_mut().next_item();
        }
        let event = reader.read_event_into(&mut buffer);
        let step = match event {
            Ok(Event::Eof) if depth == 0 => return Ok(()),
            Ok(Event::Eof) => Err("the map ends before its last tag; download it again".to_owned()),
            Ok(Event::Start(start)) => {
                depth += 1;
                is_in_remark = start.name().0 == "remark";
                check(DEPTH, depth).and_then(|()| open.enter(&start))
            }
            Ok(Event::Empty(start)) => open.enter(&start).map(|()| {
                if Kind::from_name(start.name().0) != Kind::None {
                    open.leave(each);
                }
            }),
            Ok(Event::End(end)) => {
                depth -= 1; // the library refuses an end without a start
                is_in_remark = false;
                if Kind::from_name(end.name().0) != Kind::None {
                    open.leave(each);
                }
                Ok(())
            }
            // When Overpass runs out of time or memory, it ends the map in good order.
            Ok(Event::Text(remark)) if is_in_remark && remark.contains("error") => {
                let remark = text(remark.trim());
                Err(format!("the map is incomplete ({remark}); download a smaller area"))
            }
            Ok(
                Event::Text(_)
                | Event::CData(_)
                | Event::Comment(_)
                | Event::Decl(_)
                | Event::PI(_)
                | Event::DocType(_)
                | Event::GeneralRef(_),
            ) => Ok(()),
            // The library's message names only the kind of fault.
            Err(error) => Err(match error.source() {
                Some(cause) => format!("{error}: {cause}"),
                None => error.to_string(),
            }),
        };
        step.map_err(|problem| {
            let at = reader.buffer_position();
            SourceError::Xml { path: path.into(), at, problem }
        })?;
    }
}

fn check(limit: Limit, count: usize) -> Result<(), String> {
    limit.check(count as u64).map_err(|error| error.to_string())
}

impl OpenElement {
    /// Handles the start of an element, or of a part of the open element.
    fn enter(&mut self, start: &BytesStart<'_>) -> Result<(), String> {
        let name = start.name();
        check(TEXT_BYTES, name.0.len())?;
        let attribute = |wanted: &str| -> Result<Option<String>, String> {
            let found = start.try_get_attribute(wanted).map_err(|error| error.to_string())?;
            check(TEXT_BYTES, found.as_ref().map_or(0, |found| found.value.len()))?;
            let value = found.map(|found| found.normalized_value(XmlVersion::default()));
            Ok(value.transpose().map_err(|error| error.to_string())?.map(|text| text.into_owned()))
        };
        let id = |wanted: &str| -> Result<i64, String> {
            let text = attribute(wanted)?.ok_or_else(|| format!("{} lacks {wanted}", name.0))?;
            text.parse().map_err(|_| format!("{wanted}='{text}' is not an id"))
        };
        let degrees = |wanted: &str| -> Result<Option<f64>, String> {
            Ok(attribute(wanted)?.and_then(|text| text.parse().ok()))
        };
        match name.0 {
            "node" | "way" | "relation" => {
                let at = match (degrees("lat")?, degrees("lon")?) {
                    (Some(lat), Some(lng)) => Point::from_degrees(lat, lng).ok(),
                    _ => None,
                };
                let version = attribute("version")?.and_then(|text| text.parse().ok());
                *self = Self {
                    kind: Kind::from_name(name.0),
                    id: id("id")?,
                    version: version.unwrap_or_default(),
                    deleted: attribute("action")?.as_deref() == Some("delete")
                        || attribute("visible")?.as_deref() == Some("false"),
                    at,
                    ..Self::default()
                };
            }
            // Parts outside an element belong to nothing, and would pile up without a limit.
            _ if self.kind == Kind::None => {}
            "tag" if !self.deleted => {
                if let (Some(key), Some(value)) = (attribute("k")?, attribute("v")?) {
                    self.tags.push((key, value));
                }
            }
            "nd" => self.refs.push(id("ref")?),
            "member" => {
                let kind = match attribute("type")?.as_deref() {
                    Some("node") => MemberKind::Node,
                    Some("way") => MemberKind::Way,
                    _ => MemberKind::Relation,
                };
                self.members.push((kind, id("ref")?, attribute("role")?.unwrap_or_default()));
            }
            _ => {}
        }
        Ok(())
    }

    /// Passes the element that has ended to `each`.
    fn leave(&mut self, each: &mut dyn FnMut(Element<'_>)) {
        let done = std::mem::take(self);
        let tags = done.tags.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        let tags = Tags(tags);
        let OpenElement { id, version, .. } = done;
        match (done.kind, done.at) {
            (Kind::Node, Some(at)) => each(Element::Node { id, version, at, tags }),
            (Kind::Node, None) | (Kind::None, _) => {}
            (Kind::Way, _) => each(Element::Way { id, version, refs: &done.refs, tags }),
            (Kind::Relation, _) => {
                let members: Vec<_> = done
                    .members
                    .iter()
                    .map(|(kind, id, role)| Member { kind: *kind, id: *id, role })
                    .collect();
                each(Element::Relation { id, version, members: &members, tags });
            }
        }
    }
}
