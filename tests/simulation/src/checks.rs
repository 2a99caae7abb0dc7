//! The promises that every run checks, one in each file. A failure begins with the name of its file.

pub(crate) mod acknowledged;
pub(crate) mod feed;
pub(crate) mod health;
pub(crate) mod linearizable;
pub(crate) mod listings;
pub(crate) mod locks;
pub(crate) mod orphans;
pub(crate) mod points;
pub(crate) mod progress;
pub(crate) mod refused;
pub(crate) mod shards;
