//! Detection of public statements.

use super::condition::Condition;
use super::principal::NamedPrincipal;
use super::statement::{Effect, Principals, Statement};

/// Condition keys that make a statement non-public if a condition limits them to constant values.
///
/// The list is from the S3 user guide. Where the guide only mentions "an AWS principal", this list has the
/// keys that identify a principal. An older list in the API reference also has the condition key for a KMS
/// key id. That key is left out here, because any client can set it.
const TRUSTED_KEYS: &[&str] = &[
    "aws:principalaccount",
    "aws:principalarn",
    "aws:principalorgid",
    "aws:sourceaccount",
    "aws:sourcearn",
    "aws:sourceip",
    "aws:sourceowner",
    "aws:sourcevpc",
    "aws:sourcevpce",
    "aws:userid",
    "s3:dataaccesspointaccount",
    "s3:dataaccesspointarn",
];

/// Whether a statement gives access to the public: it allows everyone, and no condition limits a trusted key
/// to constant values. Denials in other statements are not considered.
pub(super) fn is_public(statement: &Statement) -> bool {
    allows_everyone(statement) && !statement.conditions.iter().any(limits_to_trusted)
}

/// Whether a statement is a grant for everyone, whatever its conditions are.
pub(super) fn allows_everyone(statement: &Statement) -> bool {
    let is_for_everyone = match &statement.principals {
        Principals::Only(names) => names.contains(&NamedPrincipal::Everyone),
        Principals::AllExcept(_) => true,
        Principals::AttachedIdentity => false,
    };
    statement.effect == Effect::Allow && is_for_everyone
}

fn limits_to_trusted(condition: &Condition) -> bool {
    let key = condition.key();
    if !TRUSTED_KEYS.contains(&key) {
        return false;
    }
    // An access point ARN may contain a wildcard, as long as its account field is constant.
    if key == "s3:dataaccesspointarn" && condition.is_limited_to_accounts() {
        return true;
    }
    // The S3 user guide excludes user ids of the form `AROLEID:*`, because they match everyone who can assume
    // the role.
    let is_role = |value: &str| key == "aws:userid" && value.starts_with("AROLEID:");
    // The value `anonymous` restricts nothing, because every unsigned request has it as its user id and
    // account.
    condition.is_limited_to(|value| !is_role(value) && !value.eq_ignore_ascii_case("anonymous"))
}
