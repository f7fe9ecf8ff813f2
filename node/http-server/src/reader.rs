//! The reader of a response. A *view* converts a stored record to its JSON type, and takes the
//! reader as its first argument. It refuses a reader who has no part in the record, and leaves out
//! what the others may not see. So the same rules hold for a read, the response to a change, its
//! idempotent replay and a stream.
//!
//! A body with personal data can be sent only as a [`Viewed`], which only a reader makes.

use crate::auth::{Identity, StaffRole};
use proto::code::{Code, Refusal};
use proto::record::people::party::Party;
use proto::{DriverId, RiderId, WallMs};
use serde::Serialize;

/// A body that was made or checked for its [`Reader`].
#[derive(Debug, Serialize)]
#[serde(transparent)]
pub struct Viewed<T>(T);

impl<T> Viewed<T> {
    /// Returns the body, to add what takes a further read.
    pub const fn body_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

/// Who gets a response, and when. Some details are visible only for a while.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reader {
    audience: Audience,
    now: WallMs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Audience {
    Person(Party),
    /// The holder of a tracking link for a booking of this rider.
    LinkHolder(RiderId),
    /// An operator, or any caller of a node without keys.
    Operator,
    Staff(StaffRole),
    Gateway,
    /// A consumer of events.
    Service,
    /// It gets sealed bytes, and no view.
    Backup,
}

/// How a reader is related to a ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relation {
    Rider,
    Driver,
    /// Staff or a gateway, in their own name.
    Office,
}

/// The kinds of data that roles of the office differ in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataKind {
    /// Riders' records, contacts, rides and positions. Accountants do not see them.
    Dispatch,
    /// Payments, receipts, balances, and the drivers to whom they are owed.
    Accounts,
}

impl Reader {
    /// Handlers do not call this. They get their reader from the request.
    pub const fn new(identity: Identity, now: WallMs) -> Self {
        let audience = match identity {
            Identity::Rider(rider) => Audience::Person(Party::Rider(rider)),
            Identity::Driver(driver) => Audience::Person(Party::Driver(driver)),
            Identity::AuthDisabled | Identity::Operator => Audience::Operator,
            Identity::Staff(role) => Audience::Staff(role),
            Identity::Gateway => Audience::Gateway,
            Identity::Service => Audience::Service,
            Identity::Backup => Audience::Backup,
        };
        Self { audience, now }
    }

    /// Returns the holder of a valid tracking link for a booking of `rider`.
    pub const fn link_holder(rider: RiderId, now: WallMs) -> Self {
        Self { audience: Audience::LinkHolder(rider), now }
    }

    /// Returns the same reader at a later time, for a stream.
    pub const fn at(self, now: WallMs) -> Self {
        Self { now, ..self }
    }

    pub const fn now(self) -> WallMs {
        self.now
    }

    pub fn is_rider(self, rider: RiderId) -> bool {
        self.audience == Audience::Person(Party::Rider(rider))
    }

    pub fn is_driver(self, driver: DriverId) -> bool {
        self.audience == Audience::Person(Party::Driver(driver))
    }

    /// Returns true for a rider, and for those who hold their tracking link.
    pub fn follows(self, rider: RiderId) -> bool {
        self.is_rider(rider) || self.audience == Audience::LinkHolder(rider)
    }

    pub const fn is_staff(self) -> bool {
        matches!(self.audience, Audience::Operator | Audience::Staff(_))
    }

    /// Returns true if the reader sees this kind of data for all people of their tenant.
    pub fn is_office(self, kind: DataKind) -> bool {
        match self.audience {
            Audience::Staff(StaffRole::Accountant) => kind == DataKind::Accounts,
            Audience::Operator | Audience::Staff(_) | Audience::Gateway => true,
            Audience::Person(_)
            | Audience::LinkHolder(_)
            | Audience::Service
            | Audience::Backup => false,
        }
    }

    /// Runs a view for this reader.
    pub fn view<T>(
        self,
        view: impl FnOnce(Self) -> Result<T, Refusal>,
    ) -> Result<Viewed<T>, Refusal> {
        view(self).map(Viewed)
    }

    /// The view of a body that the office sees in full, and nobody else.
    pub fn show_to_office<T>(self, kind: DataKind, body: T) -> Result<Viewed<T>, Refusal> {
        self.require_office(kind).map(|()| Viewed(body))
    }

    /// The view of a body that its owner sees in full, as does the office except accountants.
    pub fn show_to_owner<T>(self, owner: Party, body: T) -> Result<Viewed<T>, Refusal> {
        self.require_owner(DataKind::Dispatch, owner).map(|()| Viewed(body))
    }

    /// The view of a body that only operators see.
    pub fn show_to_operator<T>(self, body: T) -> Result<Viewed<T>, Refusal> {
        require(self.audience == Audience::Operator).map(|()| Viewed(body))
    }

    /// Refuses all readers but the office with `FORBIDDEN`.
    pub fn require_office(self, kind: DataKind) -> Result<(), Refusal> {
        require(self.is_office(kind))
    }

    /// Refuses all readers but the office and the person whom a record is about.
    pub fn require_owner(self, kind: DataKind, owner: Party) -> Result<(), Refusal> {
        require(self.audience == Audience::Person(owner) || self.is_office(kind))
    }

    /// Refuses all readers but those who may consume the event log.
    pub fn require_event_consumer(self) -> Result<(), Refusal> {
        require(matches!(self.audience, Audience::Operator | Audience::Service))
    }

    /// Returns the reader's relation to a ride, or `FORBIDDEN` if they have none.
    pub fn relation(
        self,
        kind: DataKind,
        rider: RiderId,
        driver: Option<DriverId>,
    ) -> Result<Relation, Refusal> {
        if self.is_rider(rider) {
            Ok(Relation::Rider)
        } else if driver.is_some_and(|driver| self.is_driver(driver)) {
            Ok(Relation::Driver)
        } else {
            self.require_office(kind).map(|()| Relation::Office)
        }
    }
}

fn require(is_allowed: bool) -> Result<(), Refusal> {
    is_allowed
        .then_some(())
        .ok_or_else(|| Refusal::new(Code::Forbidden, "the record belongs to other parties"))
}
