//! Parts of a metadata or storage node that are the same in a cluster and in a single server.

pub mod disks;
pub mod registration;
pub mod settings;
