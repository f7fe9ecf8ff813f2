//! The results of commands.

use crate::code::{Code, Refusal};
use crate::record::events::sink::Cursors;
use crate::record::notifications::Contacts;
use crate::record::{Booking, Driver, Payment, Queue, Refunds, Rider, Trip};
use serde::{Deserialize, Serialize};

/// The state of the changed entity after a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entity {
    Rider(Box<Rider>),
    Driver(Box<Driver>),
    Booking(Box<Booking>),
    Trip(Box<Trip>),
    /// No entity.
    Nothing,
    /// The queue of a zone.
    Queue(Box<Queue>),
    Payment(Box<Payment>),
    /// The refunds of a payment.
    Refunds(Box<Refunds>),
    /// How a party is reached.
    Contacts(Box<Contacts>),
    /// The cursors of a partition's sinks.
    Cursors(Box<Cursors>),
}

/// The result of a command: the entity after it, or a final refusal that changed nothing.
pub type Outcome = Result<Entity, Code>;

/// Implements the conversion to each type that a command can return.
macro_rules! entities {
    ($($name:ident),*) => {$(
        impl TryFrom<Entity> for $name {
            type Error = Refusal;
            fn try_from(entity: Entity) -> Result<Self, Refusal> {
                let Entity::$name(value) = entity else {
                    let detail = concat!("the outcome of the command is no ", stringify!($name));
                    return Err(Refusal::new(Code::Retry, detail));
                };
                Ok(*value)
            }
        }
    )*};
}

entities!(Rider, Driver, Booking, Trip, Queue, Payment, Refunds, Contacts, Cursors);
