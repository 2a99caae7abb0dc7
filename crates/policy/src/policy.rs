//! Policy language of buckets, identities and roles: parsing and evaluation.
//!
//! A document is validated while it is parsed into a [`Policy`]. The calling code must keep the original
//! bytes for `GetBucketPolicy`.
//!
//! The cost of parsing and evaluation is bounded. [`Policy::parse`] rejects large documents, and a match
//! takes at most pattern length × text length steps.

mod bound;
mod condition;
mod error;
mod json;
mod mistakes;
mod names;
mod network;
mod operator;
mod pattern;
mod principal;
mod public;
mod resource;
mod statement;
mod usable;
mod vocabulary;

use std::fmt;

use cairn_types::name::BucketName;

use crate::action::Action;
use crate::context::{Context, KeySource};
use crate::requester::{PrincipalMatch, Requester};
use crate::resource::Resource;

pub use bound::Bound;
pub use error::PolicyError;
pub use json::compact;
pub use mistakes::{Mistake, intended_action, mistakes_in};
pub use pattern::matches_wildcards;
pub use principal::NamedPrincipal;
pub(crate) use usable::check_context_key;
pub(crate) use vocabulary::{s3_action_applies_to, s3_action_names};

use json::Json;
use statement::{Effect, Principals, Statement};

/// Parsed and validated policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    id: Option<String>,
    statements: Vec<Statement>,
    is_trust: bool,
    needs_context: bool,
}

/// Bucket or identity that a policy is attached to. It determines which principals and resources the
/// statements may name.
#[derive(Debug, Clone, Copy)]
pub enum Attachment<'a> {
    /// Policy of a bucket. Statements name principals. Their resources are the bucket and its objects.
    Bucket {
        /// Bucket whose resources the statements can name.
        name: &'a BucketName,
        /// Whether to accept what Ceph or MinIO accept but AWS does not: any S3 resource (`arn:aws:s3:::*`), grants
        /// without a resource or of MinIO's own actions, and actions and conditions that can never apply to the statement's resources.
        is_lax: bool,
    },
    /// Identity policy, permissions boundary or session policy. Statements name no principals, and can name any
    /// resource.
    Identity,
    /// Like `Identity`, but `"Principal": "*"` is ignored, as Ceph does in the policies of roles.
    LaxIdentity,
    /// Trust policy of a role. Statements name principals and actions of STS, and no resources.
    Trust,
    /// Policy of an SNS topic. Statements name principals, actions of SNS, and any resource.
    Topic,
}

/// Request against which a policy is evaluated.
#[derive(Debug, Clone, Copy)]
pub struct PolicyRequest<'a> {
    /// Sender of the request. Ignored by identity policies.
    pub requester: &'a Requester<'a>,
    /// Action to perform.
    pub action: Action,
    /// Resource of the action.
    pub resource: Resource<'a>,
    /// Tenant that owns the resource (account field of its ARN). Usually empty.
    pub tenant: &'a str,
    /// Condition keys of the request.
    pub context: &'a dyn KeySource,
}

/// Position and name of a policy statement, for logs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatementName {
    /// Position in the document, from 0.
    pub index: usize,
    /// `Sid` of the statement, if it has one.
    pub sid: Option<String>,
}

/// Result of evaluating a policy.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum Evaluation {
    /// A statement denies the request. This overrides all grants.
    ExplicitDeny(StatementName),
    /// A statement allows the request for the requester.
    Allow(StatementName),
    /// A statement allows the request for the role or user behind the requester. The permissions boundary and the
    /// session policies must allow it too.
    AllowSubject(StatementName),
    /// A statement allows the request for the requester's account, but not for the requester directly. The
    /// requester also needs an identity policy that allows the request.
    AllowAccount(StatementName),
    /// No statement applies.
    Implicit,
}

impl Evaluation {
    /// Returns the statement that allows the request, and how its principal matches.
    pub(crate) fn into_grant(self) -> Option<(StatementName, PrincipalMatch)> {
        match self {
            Self::Allow(name) => Some((name, PrincipalMatch::Direct)),
            Self::AllowSubject(name) => Some((name, PrincipalMatch::ThroughSubject)),
            Self::AllowAccount(name) => Some((name, PrincipalMatch::ThroughAccount)),
            Self::ExplicitDeny(_) | Self::Implicit => None,
        }
    }
}

impl Policy {
    /// Parses a document.
    ///
    /// Cost: linear in the length of the document, except that each action of a bucket policy is compared
    /// with all actions of S3.
    ///
    /// # Errors
    /// See [`PolicyError`]. Some of the checks apply only to bucket policies, or only if `is_lax` is not set.
    ///
    /// Source: AWS, "IAM JSON policy reference"; "Policies and permissions in Amazon S3".
    pub fn parse(document: &[u8], attachment: Attachment<'_>) -> Result<Self, PolicyError> {
        let is_of_bucket = matches!(attachment, Attachment::Bucket { .. });
        if is_of_bucket && document.first() != Some(&b'{') {
            return Err(PolicyError::FirstByte);
        }
        let json = if is_of_bucket {
            Json::parse(document)?
        } else {
            Json::parse_up_to(document, json::MAX_IAM_BYTES)?
        };
        let Json::Object(elements) = json else {
            return Err(PolicyError::FirstByte);
        };
        let mut version = None;
        let mut id = None;
        let mut statement = None;
        for (name, value) in &elements {
            match name.as_str() {
                "Version" => version = Some(value),
                "Id" => id = Some(value),
                "Statement" => statement = Some(value),
                _ => {
                    return Err(PolicyError::unknown_field(
                        name,
                        &["Version", "Id", "Statement"],
                    ));
                }
            }
        }
        let id = match id {
            None => None,
            Some(Json::Text(text)) => Some(text.clone()),
            Some(other) => return Err(PolicyError::wrong_form("Id", other, "a text in quotes")),
        };
        // The default version is 2008-10-17, in which `${…}` is plain text.
        let has_variables = match version {
            None => false,
            Some(Json::Text(text)) if text == "2008-10-17" => false,
            Some(Json::Text(text)) if text == "2012-10-17" => true,
            Some(other) => {
                let expected = r#""2012-10-17", the version of the policy language"#;
                return Err(PolicyError::Version.must_be("Version", other, expected));
            }
        };
        let statements = match statement {
            None => return Err(PolicyError::Missing("Statement")),
            Some(Json::List(statements)) => statements.as_slice(),
            Some(statement) => std::slice::from_ref(statement),
        };
        if statements.is_empty() {
            return Err(PolicyError::NoStatement);
        }
        let mut statements = statements
            .iter()
            .enumerate()
            .map(|(index, statement)| {
                let parsed = Statement::parse(statement, has_variables, attachment);
                parsed.map_err(|error| error.in_statement(index))
            })
            .collect::<Result<Vec<_>, _>>()?;
        if !is_of_bucket {
            check_sids(&statements)?;
        }
        statements.shrink_to_fit();
        Ok(Self {
            id,
            is_trust: matches!(attachment, Attachment::Trust),
            needs_context: statements.iter().any(Statement::needs_context),
            statements,
        })
    }

    /// Returns a policy that denies everything, to stand in for one that is missing or unreadable.
    pub fn deny_all() -> Self {
        Self {
            id: None,
            statements: vec![Statement::deny_all()],
            is_trust: false,
            needs_context: false,
        }
    }

    /// Whether the policy has a condition or a variable. Otherwise the request's context does not affect it.
    pub const fn needs_context(&self) -> bool {
        self.needs_context
    }

    /// Estimates the memory of the parsed policy.
    pub fn memory_bytes(&self) -> usize {
        let statements: usize = self.statements.iter().map(Statement::memory_bytes).sum();
        size_of::<Self>() + self.id().map_or(0, str::len) + statements
    }

    /// Returns the `Id` element of the document.
    pub fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// Returns all principals that the policy names, in document order. They may not exist;
    /// [`Policy::check_principals`] checks that.
    pub fn principals(&self) -> impl Iterator<Item = &NamedPrincipal> {
        self.statements
            .iter()
            .flat_map(|statement| statement.principals.names())
    }

    /// Replaces each ARN of a user, role or session for which `rename` returns a text. A text that is no ARN matches
    /// nobody.
    pub fn rename_principals(&mut self, rename: impl Fn(&str) -> Option<String>) {
        for statement in &mut self.statements {
            let (Principals::Only(names) | Principals::AllExcept(names)) =
                &mut statement.principals
            else {
                continue;
            };
            for name in names {
                if let NamedPrincipal::Arn(arn) = name
                    && let Some(renamed) = rename(arn)
                {
                    *arn = renamed;
                }
            }
        }
    }

    /// Evaluates the policy for a request. A denial takes precedence over any grant, and a grant to the
    /// requester takes precedence over a grant to the requester's account.
    ///
    /// Cost: one pass over the statements; a copy of the resource's name for each statement whose principal
    /// and action match.
    pub fn evaluate(&self, request: &PolicyRequest<'_>) -> Evaluation {
        let mut result = Evaluation::Implicit;
        let mut strongest = None;
        for (index, statement) in self.statements.iter().enumerate() {
            if statement.effect == Effect::Allow && strongest == Some(PrincipalMatch::Direct) {
                continue;
            }
            let Some(matched) = statement.applies(request) else {
                continue;
            };
            let name = StatementName {
                index,
                sid: statement.sid.clone(),
            };
            if statement.effect == Effect::Deny {
                return Evaluation::ExplicitDeny(name);
            }
            if Some(matched) > strongest {
                strongest = Some(matched);
                result = match matched {
                    PrincipalMatch::Direct => Evaluation::Allow(name),
                    PrincipalMatch::ThroughSubject => Evaluation::AllowSubject(name),
                    PrincipalMatch::ThroughAccount => Evaluation::AllowAccount(name),
                };
            }
        }
        result
    }

    /// Returns the statements that list an action with this lowercase start, each with only such actions.
    pub(crate) fn naming(&self, start: &str) -> Self {
        let statements = self.statements.iter();
        Self {
            id: None,
            statements: statements.filter_map(|one| one.naming(start)).collect(),
            ..*self
        }
    }

    /// Returns the policy without the statements that make it public; `None` if there are none.
    pub(crate) fn without_public_grants(&self) -> Option<Self> {
        let private = self.statements.iter().filter(|one| !public::is_public(one));
        self.is_public().then(|| Self {
            id: None,
            statements: private.cloned().collect(),
            ..*self
        })
    }

    /// Returns up to `limit` values of `s3:prefix` with which a statement might allow the request.
    pub(crate) fn granted_prefixes(
        &self,
        request: &PolicyRequest<'_>,
        limit: usize,
    ) -> Vec<String> {
        self.statements
            .iter()
            .filter(|one| one.effect == Effect::Allow && one.concerns(request).is_some())
            .flat_map(|statement| &statement.conditions)
            .filter(|condition| condition.key() == "s3:prefix")
            .flat_map(condition::Condition::patterns)
            .take(limit)
            .filter_map(|pattern| pattern.example(request.context))
            .collect()
    }

    /// Returns the patterns of `BUCKET/KEY` that the statements about the requester name, including the prefixes
    /// with which they allow this listing.
    pub(crate) fn named_keys(&self, request: &PolicyRequest<'_>) -> Vec<String> {
        let bucket = request.resource.name();
        let prefixes = self.granted_prefixes(request, usize::MAX).into_iter();
        let resources = self
            .statements
            .iter()
            .flat_map(|one| one.named_keys(request));
        resources
            .chain(prefixes.map(|prefix| format!("{bucket}/{}*", prefix.trim_end_matches('*'))))
            .collect()
    }

    /// Returns each statement that allows the request, and how its principal matches.
    pub(crate) fn allowing(
        &self,
        request: &PolicyRequest<'_>,
    ) -> Vec<(StatementName, PrincipalMatch)> {
        let statements = self.statements.iter().enumerate();
        statements
            .filter(|(_, statement)| statement.effect == Effect::Allow)
            .filter_map(|(index, statement)| {
                let matched = statement.applies(request)?;
                let sid = statement.sid.clone();
                Some((StatementName { index, sid }, matched))
            })
            .collect()
    }

    /// Returns the patterns of the objects that statements deny or except, with the values of variables.
    pub(crate) fn withheld_keys(&self, context: &dyn KeySource) -> impl Iterator<Item = String> {
        self.statements
            .iter()
            .flat_map(move |statement| statement.withheld_keys(context))
    }

    /// Whether the policy grants public access. It does if a statement allows everyone and has no condition
    /// that restricts a trusted key, such as `aws:SourceIp`.
    ///
    /// Source: AWS, "Blocking public access to your Amazon S3 storage", "The meaning of 'public'".
    pub fn is_public(&self) -> bool {
        self.statements.iter().any(public::is_public)
    }

    /// Whether a statement allows an action to everyone. Resources, conditions and denials are not considered.
    pub fn may_allow_everyone(&self, action: Action) -> bool {
        let context = Context::new();
        self.statements.iter().any(|statement| {
            public::allows_everyone(statement) && statement.matches_action(action, &context)
        })
    }
}

impl fmt::Display for StatementName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.sid {
            Some(sid) => write!(f, "statement {} ({sid})", self.index),
            None => write!(f, "statement {}", self.index),
        }
    }
}

fn check_sids(statements: &[Statement]) -> Result<(), PolicyError> {
    let mut seen = std::collections::HashSet::new();
    for (index, statement) in statements.iter().enumerate() {
        let sid = statement.sid.as_deref().unwrap_or_default();
        if !sid.is_empty() && !seen.insert(sid) {
            let detail = format!("an earlier statement has the Sid {}", error::quoted(sid));
            return Err(PolicyError::DuplicateSid
                .because(detail)
                .in_statement(index));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
