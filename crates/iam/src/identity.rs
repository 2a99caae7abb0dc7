//! Identities of signed requests.

pub use cairn_types::account::{CanonicalId, CanonicalIdError};

/// Account that signs requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// Canonical id, stored as the owner of buckets and objects.
    pub id: CanonicalId,
    /// Tenant that is stored in the user's record, or empty if the user has none.
    pub tenant: String,
    /// Name shown to users.
    pub display_name: String,
    /// Whether this is the cluster's root identity, which has all permissions.
    pub is_root: bool,
}
