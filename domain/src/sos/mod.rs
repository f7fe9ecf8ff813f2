//! Emergencies. An [`incident`] is a CRDT that any node can accept alone. [`safety`] has the signs
//! that a rider may need help.

pub mod incident;
pub mod safety;
