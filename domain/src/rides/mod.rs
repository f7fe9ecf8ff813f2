//! The rules of a ride. Together they are a saga between the rider's partition, which has the
//! [`booking`] and its [`trip`], and the partition of the [`driver`].

pub mod booking;
pub mod driver;
pub mod fence;
pub mod history;
pub mod itinerary;
pub mod recovery;
pub mod rider;
pub mod street;
pub mod terms;
pub mod trip;
