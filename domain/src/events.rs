//! The cursors of sinks: how far each system outside the cluster has received the events of a
//! partition. The leader moves a cursor after the sink has acknowledged.

use proto::Tenant;
use proto::record::events::event::Mark;
use proto::record::events::sink::{CursorMove, Cursors, SINKS_MAX, TENANT_MAIL};

/// Moves a cursor if it is where the sender expects it, and no operator has moved it since.
/// Otherwise the sender continues from the stored cursor. Beyond [`SINKS_MAX`] no cursor is
/// created, except for the mail server of a tenant.
pub fn step(cursors: &mut Cursors, step: CursorMove) {
    let CursorMove { sink, from, to } = step;
    let known = cursors.sinks.get(&sink);
    let is_expected = known.map(|cursor| cursor.position) == from;
    let is_rewound = known.is_some_and(|cursor| cursor.rewinds > to.rewinds);
    let is_of_tenant = sink.starts_with(TENANT_MAIL);
    let alike = cursors.sinks.keys().filter(|it| it.starts_with(TENANT_MAIL) == is_of_tenant);
    let max = if is_of_tenant { Tenant::COUNT.into() } else { SINKS_MAX };
    let has_room = known.is_some() || alike.count() < max;
    if is_expected && !is_rewound && has_room {
        cursors.sinks.insert(sink, to);
    }
}

/// Returns the position after which some sink still needs events. `None` if there is no sink.
pub fn oldest_needed_position<'a>(all: impl Iterator<Item = &'a Cursors>) -> Option<Mark> {
    all.flat_map(|cursors| cursors.sinks.values()).map(|cursor| cursor.position).min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::events::sink::SinkCursor;

    fn at(index: u64) -> Mark {
        Mark { index, n: 0 }
    }

    fn moved(cursors: &mut Cursors, sink: &str, from: Option<u64>, to: u64) -> Option<u64> {
        let to = SinkCursor { position: at(to), ..SinkCursor::default() };
        step(cursors, CursorMove { sink: sink.into(), from: from.map(at), to });
        cursors.sinks.get(sink).map(|cursor| cursor.position.index)
    }

    #[test]
    fn a_cursor_moves_only_from_where_its_sender_knows_it() {
        let mut cursors = Cursors::default();
        assert_eq!(moved(&mut cursors, "bus", Some(1), 5), None, "there is no cursor yet");
        assert_eq!(moved(&mut cursors, "bus", None, 5), Some(5));
        assert_eq!(moved(&mut cursors, "bus", None, 9), Some(5), "it exists already");
        assert_eq!(moved(&mut cursors, "bus", Some(4), 9), Some(5), "a leader of the past");
        assert_eq!(moved(&mut cursors, "bus", Some(5), 9), Some(9));
        assert_eq!(moved(&mut cursors, "bus", Some(9), 2), Some(2), "an operator moves it back");
    }

    #[test]
    fn a_sender_cannot_undo_a_rewind_to_the_stored_position() {
        let mut cursors = Cursors::default();
        moved(&mut cursors, "bus", None, 5);
        let mut moved_with = |rewinds: u32, to: u64| {
            let to = SinkCursor { position: at(to), rewinds, ..SinkCursor::default() };
            step(&mut cursors, CursorMove { sink: "bus".into(), from: Some(at(5)), to });
            let cursor = &cursors.sinks["bus"];
            (cursor.rewinds, cursor.position.index)
        };
        assert_eq!(moved_with(1, 5), (1, 5), "an operator wants all after 5 again");
        assert_eq!(moved_with(0, 9), (1, 5), "the sender was at 9 before");
        assert_eq!(moved_with(1, 7), (1, 7), "it has started again");
    }

    #[test]
    fn the_slowest_sink_decides_which_events_are_wanted() {
        let mut cursors = Cursors::default();
        assert_eq!(oldest_needed_position([&cursors].into_iter()), None);
        moved(&mut cursors, "bus", None, 9);
        moved(&mut cursors, "hook", None, 4);
        assert_eq!(
            oldest_needed_position([&cursors, &Cursors::default()].into_iter()),
            Some(at(4))
        );
    }

    #[test]
    fn there_is_a_limited_number_of_cursors() {
        let mut cursors = Cursors::default();
        for n in 0..=SINKS_MAX {
            let created = moved(&mut cursors, &format!("sink-{n}"), None, 1).is_some();
            assert_eq!(created, n < SINKS_MAX);
        }
        assert_eq!(moved(&mut cursors, "mail.birch", None, 1), Some(1), "tenants have their own");
        assert_eq!(moved(&mut cursors, "sink-0", Some(1), 2), Some(2), "the others still move");
    }
}
