//! The records of a ride: the booking, the trip, and the rider and driver who are bound to them.

pub mod attempt;
pub mod booking;
pub mod delivery;
pub mod driver;
pub mod itinerary;
pub mod rider;
pub mod trail;
pub mod trip;
