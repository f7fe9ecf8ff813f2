//! Clients of services outside the cluster. They know nothing of the router, the ledger or the
//! flags of a node.
//!
//! * [`payments`]: Stripe, and services with the same API.
//! * [`notifications`]: APNs, FCM, web push, SMS and mail.
//! * [`events`]: NATS, Kafka, PostgreSQL and webhooks.
//! * [`archive`]: PostgreSQL, to which old records move.
//! * [`sos`]: dispatch centres.
//! * [`map`]: Photon, which finds places.
//! * [`http_client`]: the one way to call such a service over HTTP.
//! * [`postgres`] and [`tls`]: the connections that several clients share.

pub mod archive;
pub mod events;
pub mod http_client;
pub mod map;
pub mod notifications;
pub mod payments;
pub mod postgres;
pub mod secret;
pub mod sos;
pub mod tls;
