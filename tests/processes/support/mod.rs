//! What the tests share beyond [`testkit`]. No module of tests imports another.

pub(crate) mod archive;
pub(crate) mod commands;
pub(crate) mod emulator;
pub(crate) mod events;
pub(crate) mod files;
pub(crate) mod follower;
pub(crate) mod lists;
pub(crate) mod load;
pub(crate) mod nodes;
pub(crate) mod people;
pub(crate) mod postgres;
pub(crate) mod repeats;
pub(crate) mod replicas;
pub(crate) mod skip;
pub(crate) mod tenant;
pub(crate) mod test_lock;
pub(crate) mod tokens;
