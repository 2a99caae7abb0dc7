//! Limits of IAM: the section `[iam]`.

use serde::{Deserialize, Serialize};

use crate::declaration::section;

section! {
    /// One setting for each field of `cairn_identity::Limits`, which describes them.
    #[expect(
        clippy::struct_field_names,
        reason = "the fields are the names of the settings"
    )]
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct IamSection {
        #[setting(Node, Public)]
        pub max_users: usize,
        #[setting(Node, Public)]
        pub max_groups: usize,
        #[setting(Node, Public)]
        pub max_roles: usize,
        #[setting(Node, Public)]
        pub max_policies: usize,
        #[setting(Node, Public)]
        pub max_providers: usize,
        #[setting(Node, Public)]
        pub max_keys_per_user: usize,
        #[setting(Node, Public)]
        pub max_groups_per_user: usize,
        #[setting(Node, Public)]
        pub max_attached_policies: usize,
        #[setting(Node, Public)]
        pub max_user_inline_bytes: usize,
        #[setting(Node, Public)]
        pub max_group_inline_bytes: usize,
        #[setting(Node, Public)]
        pub max_role_inline_bytes: usize,
        #[setting(Node, Public)]
        pub max_managed_policy_bytes: usize,
        #[setting(Node, Public)]
        pub max_trust_policy_bytes: usize,
        #[setting(Node, Public)]
        pub max_account_bytes: usize,
        #[setting(Node, Public)]
        pub max_buckets: usize,
        #[setting(Node, Public)]
        pub max_bucket_settings_bytes: usize,
    }
}

impl Default for IamSection {
    fn default() -> Self {
        Self {
            max_users: 5_000,
            max_groups: 300,
            max_roles: 1_000,
            max_policies: 1_500,
            max_providers: 100,
            max_keys_per_user: 2,
            max_groups_per_user: 10,
            max_attached_policies: 10,
            max_user_inline_bytes: 2_048,
            max_group_inline_bytes: 5_120,
            max_role_inline_bytes: 10_240,
            max_managed_policy_bytes: 6_144,
            max_trust_policy_bytes: 2_048,
            max_account_bytes: 64 * 1024 * 1024,
            max_buckets: 10_000,
            max_bucket_settings_bytes: 32 * 1024 * 1024,
        }
    }
}
