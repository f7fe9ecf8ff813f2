//! The languages of the golden scripts.

pub(crate) mod dispatch;
pub(crate) mod incident;
pub(crate) mod machine;
pub(crate) mod names;
pub(crate) mod notification;
pub(crate) mod payment;
pub(crate) mod phone_backup;
pub(crate) mod safety;
pub(crate) mod stored;
pub(crate) mod table;
