//! What operators see: the cluster, lists of records, the jobs of the desk, and the live map.

pub(crate) mod archive;
pub(crate) mod backups;
pub(crate) mod cluster;
pub(crate) mod desk;
pub(crate) mod imports;
pub(crate) mod list;
pub(crate) mod live;
