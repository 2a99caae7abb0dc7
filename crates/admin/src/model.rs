//! Errors, the status of a cluster, JSON forms, units, and printable text. Depends on no other module.

pub(crate) mod error;
pub(crate) mod json;
pub(crate) mod medium;
pub mod printable;
mod reported_mode;
pub mod status;
pub mod units;

use serde::{Deserialize, Serialize};

/// Result of a change, in the format of `cairn admin … --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeResult {
    /// Name of the node that was added or removed, or that leads the group.
    pub node: String,
    /// Number of the group whose leadership was transferred; `None` if a node was added or removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<u16>,
    /// One line that describes the result for humans.
    pub done: String,
}
