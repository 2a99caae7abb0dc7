//! Registration of nodes and their disks in the root group, for the roles of a cluster and for a single server.

pub mod disks;
pub mod registration;
pub mod sites;
