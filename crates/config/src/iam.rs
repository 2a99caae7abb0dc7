//! Limits of IAM: the section `[iam]`.

use cairn_identity::Limits;
use serde::{Deserialize, Serialize};

/// Defines the section from the names of its settings, each with its field of `Limits`.
macro_rules! iam_section {
    ($($setting:ident => $limit:ident,)*) => {
        #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
        #[serde(deny_unknown_fields, default)]
        pub struct IamSection {
            $($setting: usize,)*
        }

        impl Default for IamSection {
            fn default() -> Self {
                let limits = Limits::default();
                Self { $($setting: limits.$limit,)* }
            }
        }

        impl IamSection {
            pub fn limits(&self) -> Limits {
                Limits { $($limit: self.$setting,)* }
            }
        }
    };
}

iam_section! {
    max_users => users,
    max_groups => groups,
    max_roles => roles,
    max_policies => policies,
    max_providers => providers,
    max_keys_per_user => keys_per_user,
    max_groups_per_user => groups_per_user,
    max_attached_policies => attached_policies,
    max_user_inline_bytes => user_inline_len,
    max_group_inline_bytes => group_inline_len,
    max_role_inline_bytes => role_inline_len,
    max_managed_policy_bytes => managed_policy_len,
    max_trust_policy_bytes => trust_policy_len,
    max_account_bytes => account_bytes,
    max_buckets => buckets,
    max_bucket_settings_bytes => bucket_settings_bytes,
}
