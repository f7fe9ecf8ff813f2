//! The tarpc service for calls between nodes.

use proto::envelope::{Envelope, ResponseEnvelope};

/// The service that nodes offer each other.
#[tarpc::service]
pub(crate) trait Peer {
    /// Serves or forwards a request.
    async fn call(envelope: Envelope) -> ResponseEnvelope;
}
