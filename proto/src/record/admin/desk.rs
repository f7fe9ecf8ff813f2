//! The jobs of the dispatch desk. A job is a booking with all that a dispatcher needs to know of
//! it.

use crate::record::payments::PaymentState;
use crate::record::{Booking, CityId, Phone, Trip};
use crate::slot::Slot;
use crate::tenant::Scope;
use serde::{Deserialize, Serialize};

/// Which jobs of a partition to list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobQuery {
    /// A slot of the partition.
    pub slot: Slot,
    /// Only records of this scope.
    pub scope: Scope,
    /// Only bookings of this city.
    pub city: Option<CityId>,
    /// Maximum number of jobs to return.
    pub max: u16,
}

/// The most urgent jobs of a partition, in that order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobPage {
    pub jobs: Vec<DeskJob>,
    /// Whether the partition may have more.
    pub more: bool,
}

/// A booking, with the records of its partition that belong to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeskJob {
    /// The booking. It has no attempts, and only the offers that are pending or went to its
    /// promised driver.
    pub booking: Booking,
    /// Its current or last trip.
    pub trip: Option<Trip>,
    /// Empty if the rider was erased.
    pub rider_name: String,
    pub rider_phone: Option<Phone>,
    /// The state of the trip's payment. `None` if there is none, or if it is settled.
    pub unsettled: Option<PaymentState>,
}
