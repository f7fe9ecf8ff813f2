//! How streams reach apps: the WebSockets of drivers, and server-sent events of bookings.

pub(crate) mod car_view;
pub(crate) mod cursor;
pub(crate) mod driver_events;
pub(crate) mod sse;
pub(crate) mod websocket;
