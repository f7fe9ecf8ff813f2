//! The services of this node, and the one place that hands a request to its service. The table in
//! [`proto::rpc`] says which service that is.

use super::frames::LedgerFrames;
use super::service_slot::ServiceSlot;
use futures_util::future::BoxFuture;
use proto::NodeId;
use proto::code::Refusal;
use proto::rpc::{
    ActorRequest, Context, EventRequest, LedgerRequest, RegionRequest, Request, Rpc, SosRequest,
};

/// A part of the node that serves the requests `R`. A returned future may be dropped at any await,
/// when the caller has disconnected. Work that must finish therefore runs outside that future.
pub trait Service<R>: Send + Sync + 'static {
    /// Serves a request that this node owns, and returns the encoded response.
    fn serve(&self, request: R, context: Context) -> BoxFuture<'_, Result<Vec<u8>, Refusal>>;
}

/// All services. Each is attached as soon as it has started: the ledger and the emergency service
/// long before the others.
#[derive(Debug)]
pub struct Services {
    pub ledger: LedgerFrames,
    pub actors: ServiceSlot<dyn Service<ActorRequest>>,
    pub sos: ServiceSlot<dyn Service<SosRequest>>,
    pub events: ServiceSlot<dyn Service<EventRequest>>,
    pub regions: ServiceSlot<dyn Service<RegionRequest>>,
}

impl Services {
    pub(super) fn new(me: NodeId) -> Self {
        Self {
            ledger: LedgerFrames::new(me),
            actors: ServiceSlot::empty(),
            sos: ServiceSlot::empty(),
            events: ServiceSlot::empty(),
            regions: ServiceSlot::empty(),
        }
    }

    /// Refuses all further requests.
    pub fn stop_serving(&self) {
        self.actors.detach();
        self.events.detach();
        self.regions.detach();
        self.ledger.detach();
        self.sos.detach();
    }

    pub(super) async fn serve(
        &self,
        request: Request,
        context: Context,
    ) -> Result<Vec<u8>, Refusal> {
        match request {
            Request::Ledger(LedgerRequest::Consensus(frame)) => self.ledger.handle(frame).await,
            Request::Ledger(LedgerRequest::HealthCheck(check)) => check.responder().encode(Ok(())),
            Request::Actors(request) => self.actors.get()?.serve(request, context).await,
            Request::Sos(request) => self.sos.get()?.serve(request, context).await,
            Request::Events(request) => self.events.get()?.serve(request, context).await,
            Request::Regions(request) => self.regions.get()?.serve(request, context).await,
        }
    }
}
