//! All code that names openraft: its types, its storage, and its messages.

pub(super) mod apply;
pub(super) mod fork;
pub(super) mod format;
pub(super) mod log;
pub(super) mod network;
pub(super) mod reads;
pub(super) mod receive;
pub(super) mod replica;
pub(super) mod state_machine_store;
pub(super) mod types;
