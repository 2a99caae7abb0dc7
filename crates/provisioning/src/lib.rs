//! Provisioning: accounts, users, buckets and grants that must exist, read from TOML or YAML files.
//!
//! ```toml
//! [[user]]
//! id = "alice"
//! access_key = "0555b35654ad1656d804"
//! secret_key = "…"
//!
//! [[bucket]]
//! name = "photos"
//! owner = "alice"
//! quota = "1GiB"
//! ```

mod bucket;
mod grant;
mod key;
mod plan;
mod user;

use cairn_admin::buckets::CannedPolicy;
use cairn_types::name::BucketName;

pub use bucket::{quota_limit, rate_limit};
pub use plan::Plan;

/// Bucket that a variable or a setting names. It is created if it is missing, and otherwise left as it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DefaultBucket {
    /// Name under which it is created if it is missing.
    pub name: BucketName,
    /// Policy that the bucket gets when it is created.
    pub policy: CannedPolicy,
}

#[cfg(test)]
mod tests;
