//! A service that starts after the router, and stops before it.

use parking_lot::RwLock;
use proto::code::{Code, Refusal};
use std::fmt;
use std::sync::Arc;

/// Holds a service while it runs. It is empty while the node starts or stops.
pub struct ServiceSlot<S: ?Sized>(RwLock<Option<Arc<S>>>);

impl<S: ?Sized> ServiceSlot<S> {
    pub(super) const fn empty() -> Self {
        Self(RwLock::new(None))
    }
    /// Lets this service receive requests from now on.
    pub fn attach(&self, service: Arc<S>) {
        *self.0.write() = Some(service);
    }
    pub(super) fn detach(&self) {
        let _service = self.0.write().take(); // dropped after the lock is released
    }
    pub(super) fn get(&self) -> Result<Arc<S>, Refusal> {
        let refusal = || Refusal::new(Code::NotReady, "this node is starting or stopping");
        self.0.read().clone().ok_or_else(refusal)
    }
}

impl<S: ?Sized> fmt::Debug for ServiceSlot<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Attached").field(&self.0.read().is_some()).finish()
    }
}
