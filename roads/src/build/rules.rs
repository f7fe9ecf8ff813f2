//! Reads turn restrictions from relations
//! (<https://wiki.openstreetmap.org/wiki/Relation:restriction>).

use crate::source::access::Vehicle;
use crate::source::{Member, MemberKind, Tags};

/// The direction of the turn that a rule names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TurnDirection {
    Left,
    Right,
    Straight,
    U,
    /// Any direction, as with `no_entry` and `no_exit`.
    Any,
}

/// What a rule leads through.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Via {
    /// One junction, by the node's id.
    Node(i64),
    /// Ways, by their ids, in no particular order.
    Ways(Vec<i64>),
}

/// One restriction, in ids of the source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rule {
    /// True if everything else is forbidden (`only_*`), false if this is forbidden (`no_*`).
    pub(crate) only: bool,
    pub(crate) turn: TurnDirection,
    pub(crate) from: Vec<i64>,
    pub(crate) via: Via,
    pub(crate) to: Vec<i64>,
}

/// Why a restriction is ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IgnoreReason {
    /// It applies to lorries, buses and so on, or it exempts cars.
    OtherVehicles,
    /// It applies at certain hours only.
    AtTimes,
    /// Members are missing, or the value is unknown.
    Malformed,
}

/// Returns the restriction of a relation; `None` if the relation is not a restriction.
pub(crate) fn parse_restriction(
    tags: &Tags<'_>,
    members: &[Member<'_>],
    vehicle: Vehicle,
) -> Option<Result<Rule, IgnoreReason>> {
    let kind = tags.get("type")?;
    match kind.strip_prefix("restriction:") {
        Some(mode) if !vehicle.modes().contains(&mode) => Some(Err(IgnoreReason::OtherVehicles)),
        None if kind != "restriction" => None,
        Some(_) | None => Some(read(tags, members, vehicle)),
    }
}

fn read(tags: &Tags<'_>, members: &[Member<'_>], vehicle: Vehicle) -> Result<Rule, IgnoreReason> {
    let Some(value) = vehicle.value(tags, "restriction") else {
        let some = |end: &str| {
            tags.0.iter().any(|(key, _)| key.starts_with("restriction") && key.ends_with(end))
        };
        let why =
            if some(":conditional") { IgnoreReason::AtTimes } else { IgnoreReason::OtherVehicles };
        return Err(if some("") { why } else { IgnoreReason::Malformed });
    };
    if tags.get_first_of(&["day_on", "hour_on"]).is_some() {
        return Err(IgnoreReason::AtTimes);
    }
    let freed = tags.get("except").unwrap_or_default();
    if freed.split([';', ',']).any(|word| vehicle.modes().contains(&word.trim())) {
        return Err(IgnoreReason::OtherVehicles);
    }
    let (only, turn) = match value.split_once('_') {
        Some(("no", turn)) => (false, turn),
        Some(("only", turn)) => (true, turn),
        _ => return Err(IgnoreReason::Malformed),
    };
    let turn = match turn {
        "left_turn" => TurnDirection::Left,
        "right_turn" => TurnDirection::Right,
        "straight_on" => TurnDirection::Straight,
        "u_turn" => TurnDirection::U,
        "entry" | "exit" => TurnDirection::Any,
        _ => return Err(IgnoreReason::Malformed),
    };
    let all = |role: &str, kind: MemberKind| -> Vec<i64> {
        let fits = |member: &&Member<'_>| member.role == role && member.kind == kind;
        members.iter().filter(fits).map(|member| member.id).collect()
    };
    let from = all("from", MemberKind::Way);
    let to = all("to", MemberKind::Way);
    let nodes = all("via", MemberKind::Node);
    let ways = all("via", MemberKind::Way);
    let via = match (nodes.as_slice(), ways.is_empty()) {
        ([node], true) => Via::Node(*node),
        ([], false) => Via::Ways(ways),
        _ => return Err(IgnoreReason::Malformed),
    };
    let many = from.len() > 1 || to.len() > 1;
    if from.is_empty() || to.is_empty() || (many && only) {
        return Err(IgnoreReason::Malformed);
    }
    Ok(Rule { only, turn, from, via, to })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(
        tags: &[(&str, &str)],
        roles: &[(MemberKind, i64, &str)],
    ) -> Option<Result<Rule, IgnoreReason>> {
        let members: Vec<_> =
            roles.iter().map(|(kind, id, role)| Member { kind: *kind, id: *id, role }).collect();
        parse_restriction(&Tags(tags.to_vec()), &members, Vehicle::Car)
    }

    const MEMBERS: [(MemberKind, i64, &str); 3] =
        [(MemberKind::Way, 1, "from"), (MemberKind::Node, 2, "via"), (MemberKind::Way, 3, "to")];

    #[test]
    fn a_rule_is_for_us_unless_it_says_otherwise() {
        for (tags, expected) in [
            (&[("restriction", "no_left_turn")][..], Ok((false, TurnDirection::Left))),
            (&[("restriction", "only_straight_on")], Ok((true, TurnDirection::Straight))),
            (
                &[("restriction:motorcar", "no_u_turn"), ("restriction", "no_left_turn")],
                Ok((false, TurnDirection::U)),
            ),
            (&[("restriction:hgv", "no_left_turn")], Err(IgnoreReason::OtherVehicles)),
            (
                &[("restriction", "no_left_turn"), ("except", "psv")],
                Ok((false, TurnDirection::Left)),
            ),
            (
                &[("restriction", "no_left_turn"), ("except", "psv;motorcar")],
                Err(IgnoreReason::OtherVehicles),
            ),
            (
                &[("restriction:conditional", "no_left_turn @ (07:00-09:00)")],
                Err(IgnoreReason::AtTimes),
            ),
            (&[("restriction", "no_left_turn"), ("hour_on", "07:00")], Err(IgnoreReason::AtTimes)),
            (&[("restriction", "no_hovering")], Err(IgnoreReason::Malformed)),
        ] {
            let all = [&[("type", "restriction")], tags].concat();
            let got = parse(&all, &MEMBERS).unwrap().map(|rule| (rule.only, rule.turn));
            assert_eq!(got, expected, "{tags:?}");
        }
        assert_eq!(parse(&[("type", "route")], &MEMBERS), None);
    }

    #[test]
    fn a_taxi_has_its_own_rules_and_exceptions() {
        let members = MEMBERS.map(|(kind, id, role)| Member { kind, id, role });
        for (kind, key, except, expected) in [
            ("restriction", "restriction", "bus;taxi", [true, false]),
            ("restriction", "restriction", "bus", [true, true]),
            ("restriction", "restriction:psv", "", [false, true]),
            ("restriction:hgv", "restriction", "", [false, false]),
        ] {
            let tags = Tags(vec![("type", kind), (key, "no_left_turn"), ("except", except)]);
            let binds = |vehicle| parse_restriction(&tags, &members, vehicle).unwrap().is_ok();
            assert_eq!([Vehicle::Car, Vehicle::Taxi].map(binds), expected, "{tags:?}");
        }
    }

    #[test]
    fn members_must_make_a_way_through() {
        let tags = [("type", "restriction"), ("restriction", "no_left_turn")];
        assert_eq!(parse(&tags, &MEMBERS[..2]), Some(Err(IgnoreReason::Malformed)));
        let ways = [
            (MemberKind::Way, 1, "from"),
            (MemberKind::Way, 7, "via"),
            (MemberKind::Way, 8, "via"),
            (MemberKind::Way, 3, "to"),
        ];
        let rule = parse(&tags, &ways).unwrap().unwrap();
        assert_eq!(rule.via, Via::Ways(vec![7, 8]));
        let both = [&ways[..], &MEMBERS[1..2]].concat();
        assert_eq!(parse(&tags, &both), Some(Err(IgnoreReason::Malformed)));
    }
}
