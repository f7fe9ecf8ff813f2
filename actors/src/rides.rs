//! The actors that run the saga of a ride: one for each booking, driver and trip with work to do.

pub(crate) mod booking;
pub(crate) mod driver;
pub(crate) mod follow;
pub(crate) mod outbox;
pub(crate) mod trip;
