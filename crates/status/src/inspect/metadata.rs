//! Checks of the metadata nodes and their Raft groups.
//!
//! `query` collects the `report` of all nodes. The other modules derive rows and findings from it: about the leaders
//! and backlogs of `groups`, the votes and contents of `replicas`, the `scrub`, steps of the `clock`, and the `room`
//! for further objects.

pub mod clock;
pub(super) mod groups;
pub mod query;
pub(super) mod replicas;
pub mod report;
pub(crate) mod room;
pub mod scrub;
