//! Tests of the catalog through its public interface.

#![expect(
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a panic fails the test and shows the line"
)]

mod accounts;
mod announced_ids;
mod apply_versions;
mod archive;
mod audit;
mod bodies;
mod bucket_lifecycle;
mod clock;
mod cluster_keys;
mod collection;
mod consumers;
mod data_groups;
mod encryption;
mod expiration;
mod feed;
mod feed_steps;
mod golden_log;
mod group;
mod identity;
mod imports;
mod lifecycle_steps;
mod limits;
mod listing;
mod locks;
mod maintenance;
mod model;
mod nodes;
mod overlay;
mod purge;
mod quota;
mod random_lifecycle;
mod reference;
mod repair;
mod replicas;
mod requests;
mod restore;
mod root;
mod schedule;
mod script;
mod sharing;
mod storage_classes;
mod upload;
mod versions;
