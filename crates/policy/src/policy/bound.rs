//! Bounds of what a policy allows, whatever the conditions, the variables and the session of a request are.

use super::Policy;
use super::condition::Condition;
use super::pattern::{Pattern, PatternSyntax};
use super::principal::NamedPrincipal;
use super::resource::ResourcePattern;
use super::statement::{Effect, Principals, Selection, Statement};

/// Start of a variable in a pattern.
const VARIABLE: &str = "${";

/// Condition keys that have one value in all requests of a user or role for a KMS key, and none in other requests.
const FIXED_KEYS: [&str; 2] = ["kms:CallerAccount", "kms:ViaService"];

/// Side from which a policy is approximated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bound {
    /// Only what every request is allowed: uncertain grants never apply, and uncertain denials always do.
    Lower,
    /// All that any request might be allowed: uncertain grants always apply, and uncertain denials never do.
    Upper,
}

impl Policy {
    /// Returns a policy that decides by nothing but the user or role, the action and the resource. A statement is
    /// uncertain if it has a variable or a condition on a key that differs between requests, or names a session.
    ///
    /// An upper bound may be public although the policy is not. A bound of a public policy is public.
    #[must_use]
    pub fn bounded(&self, bound: Bound) -> Self {
        let mut policy = self.clone();
        for statement in &mut policy.statements {
            if !statement.is_uncertain() {
                continue;
            }
            if (statement.effect == Effect::Allow) == (bound == Bound::Upper) {
                statement.widen();
            } else {
                statement.resources = Selection::Only(Vec::new());
            }
        }
        policy
    }
}

impl Statement {
    fn is_uncertain(&self) -> bool {
        let is_fixed = |key: &str| {
            FIXED_KEYS
                .iter()
                .any(|fixed| fixed.eq_ignore_ascii_case(key))
        };
        let mut keys = self.conditions.iter().flat_map(Condition::keys);
        !keys.all(is_fixed)
            || self.names_session()
            || self.resources.listed().iter().any(has_variable)
    }

    fn names_session(&self) -> bool {
        self.principals.names().iter().any(|name| {
            matches!(name, NamedPrincipal::Arn(arn)
                if arn.contains(":assumed-role/") || arn.contains(":federated-user/"))
        })
    }

    /// Makes the statement apply to all requests to which it could apply.
    fn widen(&mut self) {
        self.conditions.clear();
        if self.names_session() {
            self.principals = Principals::Only(vec![NamedPrincipal::Everyone]);
        }
        match &mut self.resources {
            Selection::Only(listed) => listed.iter_mut().for_each(widen_resource),
            Selection::AllExcept(listed) => listed.retain(|resource| !has_variable(resource)),
        }
    }
}

fn has_variable(resource: &ResourcePattern) -> bool {
    let mut patterns = resource.patterns();
    patterns.any(|pattern| pattern.source().contains(VARIABLE))
}

/// Replaces the first variable of each field, and all that follows it, with `*`.
fn widen_resource(resource: &mut ResourcePattern) {
    let ResourcePattern::Arn { head, path } = resource else {
        return;
    };
    let syntax = PatternSyntax {
        has_wildcards: true,
        has_variables: false,
    };
    for pattern in head.iter_mut().chain([path]) {
        if let Some((start, _)) = pattern.source().split_once(VARIABLE) {
            *pattern = Pattern::parse(&format!("{start}*"), syntax);
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::name::{BucketName, ObjectKey};
    use serde_json::json;

    use super::*;
    use crate::context::Context;
    use crate::policy::{Attachment, Evaluation, PolicyRequest};
    use crate::requester::Requester;
    use crate::{Action, Resource};

    #[test]
    fn condition_on_fixed_keys_alone_stays_exact() {
        let service = "s3.us-east-1.amazonaws.com";
        for (tested, is_exact) in [
            (
                json!({"kms:ViaService": service, "kms:calleraccount": "111122223333"}),
                true,
            ),
            (
                json!({"kms:ViaService": service, "aws:UserAgent": "job"}),
                false,
            ),
            (json!({"kms:ViaService": "${aws:UserAgent}"}), false),
        ] {
            let statement = json!({
                "Effect": "Allow", "Action": "kms:Decrypt", "Resource": "*", "Condition": {"StringEquals": tested},
            });
            let text = json!({"Version": "2012-10-17", "Statement": statement}).to_string();
            let policy = Policy::parse(text.as_bytes(), Attachment::Identity).unwrap();
            for bound in [Bound::Lower, Bound::Upper] {
                assert_eq!(policy.bounded(bound) == policy, is_exact, "{text}");
            }
        }
    }

    #[test]
    fn bounds_differ_exactly_where_a_statement_is_uncertain() {
        let name = BucketName::parse("files").unwrap();
        let key = ObjectKey::parse("home/ann/a").unwrap();
        let request = PolicyRequest {
            requester: &Requester::Anonymous,
            action: Action::new("s3:GetObject"),
            resource: Resource::Object(&name, &key),
            tenant: "",
            context: &Context::new(),
        };
        let session = "arn:aws:sts::111122223333:federated-user/job";
        let condition = json!({"Bool": {"aws:SecureTransport": "true"}});
        for (field, value, applies) in [
            ("Sid", json!("plain"), [true, true]),
            ("Condition", condition, [false, true]),
            ("Principal", json!({"AWS": session}), [false, true]),
            (
                "Resource",
                json!("arn:aws:s3:::files/home/${aws:username}/*"),
                [false, true],
            ),
            (
                "Resource",
                json!("arn:aws:s3:::files/other/${aws:username}/*"),
                [false, false],
            ),
        ] {
            for (effect, bounds) in [
                ("Allow", [Bound::Lower, Bound::Upper]),
                ("Deny", [Bound::Upper, Bound::Lower]),
            ] {
                let mut statement = json!({
                    "Effect": effect, "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::files/*",
                });
                statement[field] = value.clone();
                let text = json!({"Version": "2012-10-17", "Statement": statement}).to_string();
                let attachment = Attachment::Bucket {
                    name: &name,
                    is_lax: false,
                };
                let policy = Policy::parse(text.as_bytes(), attachment).unwrap();
                let found = bounds
                    .map(|bound| policy.bounded(bound).evaluate(&request) != Evaluation::Implicit);
                assert_eq!(found, applies, "{text}");
            }
        }
    }
}
