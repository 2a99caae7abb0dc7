//! Names of users in policies.

use crate::identity::CanonicalId;

/// Tenant and ARNs by which a policy can name a user.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UserNames {
    /// Account field of the user's ARN; empty if the user has no tenant.
    pub tenant: String,
    /// ARNs of the form `arn:aws:iam::TENANT:user/NAME`. If the tenant is only in the user's record and not in
    /// the id, the list also contains the ARN with an empty `TENANT`.
    pub arns: Vec<String>,
}

impl UserNames {
    /// Returns the names of a user. A tenant in the id takes precedence over `recorded_tenant`.
    pub fn new(id: &CanonicalId, recorded_tenant: &str) -> Self {
        let (mut tenant, name) = split_tenant(id.as_str());
        let arn = |tenant: &str| format!("arn:aws:iam::{tenant}:user/{name}");
        let mut arns = vec![arn(tenant)];
        if tenant.is_empty() && !recorded_tenant.is_empty() {
            tenant = recorded_tenant;
            arns.push(arn(tenant));
        }
        Self {
            tenant: tenant.to_owned(),
            arns,
        }
    }
}

/// Splits a canonical id `tenant$user`. The tenant is empty if the id has none.
pub fn split_tenant(id: &str) -> (&str, &str) {
    id.split_once('$').unwrap_or(("", id))
}
