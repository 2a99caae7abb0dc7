//! Checks of the metadata nodes and their Raft groups.
//!
//! `query` collects the `report` of all nodes. The other modules derive rows and findings from it: about the leaders
//! and backlogs of `groups`, the votes and contents of `replicas`, the `scrub`, and steps of the `clock`.

pub(crate) mod clock;
pub(super) mod groups;
pub(crate) mod query;
pub(super) mod replicas;
pub(crate) mod report;
pub(crate) mod scrub;
