//! Which driver is offered a booking. [`dispatch`] is the search of one booking, [`claim`] settles
//! a contest for one driver, [`insertion`] fits a shared ride into a car's itinerary, [`reassign`]
//! changes to a better driver, and [`queue`] orders the drivers at an airport. [`travel_times`]
//! corrects the estimates of all of them. [`advice`] tells idle drivers where to wait.

pub mod advice;
pub mod claim;
pub mod dispatch;
pub mod empty_nodes;
pub mod hedge;
pub mod insertion;
pub mod queue;
pub mod reassign;
pub mod travel_times;
