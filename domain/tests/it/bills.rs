//! Bills from the booking to the driver's pay, played through the state machine with the default
//! tariff.

mod attacks;
mod honest;
mod late_rides;
mod paying;
mod recorded;
mod rules;
mod unseen;
mod world;
