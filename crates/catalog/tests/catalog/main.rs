//! Tests of the catalog through its public interface.

#![expect(
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a panic fails the test and shows the line"
)]

mod accounts;
mod apply_versions;
mod audit;
mod bodies;
mod bucket_lifecycle;
mod collection;
mod golden_log;
mod group;
mod limits;
mod listing;
mod locks;
mod maintenance;
mod model;
mod nodes;
mod overlay;
mod purge;
mod quota;
mod reference;
mod repair;
mod requests;
mod restore;
mod root;
mod script;
mod upload;
mod versions;
