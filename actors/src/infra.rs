//! The infrastructure that the constructors of all actors and services choose from.

use crate::env::Env;
use crate::peers::Peers;
use crate::store::Store;
use crate::supervisor::{Actor, Mailboxes, Supervisor};
use std::sync::Arc;

#[derive(Clone)]
pub(crate) struct Infra {
    pub(crate) env: Arc<Env>,
    pub(crate) store: Arc<Store>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) supervisor: Arc<Supervisor>,
}

impl Infra {
    /// Registers a kind of actor. The store that `factory` gets has the fail points of that kind.
    pub(crate) fn mailboxes<A: Actor>(
        &self,
        factory: impl Fn(&Self, A::Key) -> A + Send + Sync + 'static,
    ) -> Arc<Mailboxes<A>> {
        let fail_points = self.supervisor.fail_points(A::KIND);
        let store = Arc::new(Store { fail_points, ..Store::clone(&self.store) });
        let infra = Self { store, ..self.clone() };
        Mailboxes::new(&self.supervisor, move |key| factory(&infra, key))
    }
}
