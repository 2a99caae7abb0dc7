//! Checks of the running processes: their `list`, the metadata `format` that they support, their cold `tiers`, and
//! what they have `reported` from their `self_checks`, such as certificates that end and `jobs` that fail. Their
//! `own_findings` go only to the alerts.

pub(super) mod format;
pub(crate) mod jobs;
pub(crate) mod list;
pub(crate) mod own_findings;
pub(super) mod reported;
pub(super) mod self_checks;
pub mod tiers;
