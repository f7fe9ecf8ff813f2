//! The search for people by what an operator knows of them. Each node searches the partitions that
//! it leads.

use super::party::Party;
use crate::slot::GroupId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Maximum number of people in a result.
pub const PEOPLE_MAX: usize = 20;

/// The text that an operator searches for. It may be a phone number, so logs never show it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchText(pub String);

impl fmt::Debug for SearchText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// What matched the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum MatchedField {
    Phone,
    Plate,
    Name,
}

/// A rider or driver who was found. The order of the fields is the order of the results.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FoundPerson {
    /// What matched.
    pub matched: MatchedField,
    pub name: String,
    /// The rider or driver.
    pub person: Party,
}

/// The people whom a search found.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundPeople {
    /// The first [`PEOPLE_MAX`] people, in their order.
    pub people: Vec<FoundPerson>,
    /// Whether more people match.
    pub more: bool,
    /// The partitions that were searched to their end.
    pub searched: Vec<GroupId>,
}

impl FoundPeople {
    /// Adds a person at their place in the order. The last one is dropped if there are too many.
    pub fn add(&mut self, person: FoundPerson) {
        let at = self.people.partition_point(|known| *known < person);
        self.people.insert(at, person);
        if self.people.len() > PEOPLE_MAX {
            self.people.truncate(PEOPLE_MAX);
            self.more = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{DriverId, RiderId};

    #[test]
    fn a_log_does_not_show_the_text() {
        assert_eq!(format!("{:?}", SearchText("+49 30 555 0142".into())), "***");
    }

    #[test]
    fn the_first_people_stay_whatever_the_order_in_which_they_are_found() {
        let person = |n: u64| FoundPerson {
            matched: MatchedField::Name,
            name: format!("ada {n:02}"),
            person: Party::Rider(RiderId::from_raw(n)),
        };
        let by_phone = FoundPerson {
            matched: MatchedField::Phone,
            name: "zoe".into(),
            person: Party::Driver(DriverId::from_raw(1)),
        };
        let mut found = FoundPeople::default();
        (0..20).rev().for_each(|n| found.add(person(n)));
        assert!(!found.more);
        found.add(by_phone.clone());
        let expected: Vec<FoundPerson> =
            [by_phone].into_iter().chain((0..19).map(person)).collect();
        assert_eq!((found.people, found.more), (expected, true));
    }
}
