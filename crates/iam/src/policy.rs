//! Policy language of buckets and identities: parsing and evaluation.
//!
//! A document is validated while it is parsed into a [`Policy`]. The calling code must keep the original
//! bytes for `GetBucketPolicy`.
//!
//! The cost of parsing and evaluation is bounded. [`Policy::parse`] rejects large documents, and a match
//! takes at most pattern length × text length steps.

mod condition;
mod error;
mod json;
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
use crate::context::Context;
use crate::requester::Requester;
use crate::resource::Resource;

pub use error::PolicyError;
pub use principal::NamedPrincipal;

use json::Json;
use principal::PrincipalMatch;
use statement::{Effect, Statement};

/// Parsed and validated policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    id: Option<String>,
    statements: Vec<Statement>,
}

/// Bucket or identity that a policy is attached to. It determines which principals and resources the
/// statements may name.
#[derive(Debug, Clone, Copy)]
pub enum Attachment<'a> {
    /// Policy of a bucket. Statements name principals. Their resources are the bucket and its objects.
    Bucket {
        /// Bucket whose resources the statements can name.
        name: &'a BucketName,
        /// Whether to accept what Ceph accepts but AWS does not: any S3 resource (`arn:aws:s3:::*`), and
        /// actions and conditions that can never apply to the statement's resources.
        is_lax: bool,
    },
    /// Policy of an identity. Statements name no principals, and can name any resource.
    Identity,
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
    pub context: &'a Context,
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
    /// A statement allows the request for the requester's account, but not for the requester directly. The
    /// requester also needs an identity policy that allows the request.
    AllowAccount(StatementName),
    /// No statement applies.
    Implicit,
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
        if document.first() != Some(&b'{') {
            return Err(PolicyError::FirstByte);
        }
        let Json::Object(elements) = Json::parse(document)? else {
            return Err(PolicyError::FirstByte);
        };
        let (mut version, mut id, mut statement) = (None, None, None);
        for (name, value) in &elements {
            match name.as_str() {
                "Version" => version = Some(value),
                "Id" => id = Some(value),
                "Statement" => statement = Some(value),
                _ => return Err(PolicyError::UnknownField(name.chars().take(64).collect())),
            }
        }
        let id = match id {
            None => None,
            Some(Json::Text(text)) => Some(text.clone()),
            Some(_) => return Err(PolicyError::Syntax),
        };
        // The default version is 2008-10-17, in which `${…}` is plain text.
        let has_variables = match version {
            None => false,
            Some(Json::Text(text)) if text == "2008-10-17" => false,
            Some(Json::Text(text)) if text == "2012-10-17" => true,
            Some(_) => return Err(PolicyError::Version),
        };
        let statements = match statement {
            None => return Err(PolicyError::Missing("Statement")),
            Some(Json::List(statements)) => statements.as_slice(),
            Some(statement) => std::slice::from_ref(statement),
        };
        if statements.is_empty() {
            return Err(PolicyError::NoStatement);
        }
        let statements = statements
            .iter()
            .map(|statement| Statement::parse(statement, has_variables, attachment))
            .collect::<Result<Vec<_>, _>>()?;
        if let Attachment::Identity = attachment {
            check_sids(&statements)?;
        }
        Ok(Self { id, statements })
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

    /// Evaluates the policy for a request. A denial takes precedence over any grant, and a grant to the
    /// requester takes precedence over a grant to the requester's account.
    ///
    /// Cost: one pass over the statements; a copy of the resource's name for each statement whose principal
    /// and action match.
    pub fn evaluate(&self, request: &PolicyRequest<'_>) -> Evaluation {
        let mut result = Evaluation::Implicit;
        for (index, statement) in self.statements.iter().enumerate() {
            let Some(matched) = statement.applies(request) else {
                continue;
            };
            let name = StatementName {
                index,
                sid: statement.sid.clone(),
            };
            match (statement.effect, matched) {
                (Effect::Deny, _) => return Evaluation::ExplicitDeny(name),
                (Effect::Allow, PrincipalMatch::Direct) => {
                    if !matches!(result, Evaluation::Allow(_)) {
                        result = Evaluation::Allow(name);
                    }
                }
                (Effect::Allow, PrincipalMatch::ThroughAccount) => {
                    if result == Evaluation::Implicit {
                        result = Evaluation::AllowAccount(name);
                    }
                }
            }
        }
        result
    }

    /// Whether the policy grants public access. It does if a statement allows everyone and has no condition
    /// that restricts a trusted key, such as `aws:SourceIp`.
    ///
    /// Source: AWS, "Blocking public access to your Amazon S3 storage", "The meaning of 'public'".
    pub fn is_public(&self) -> bool {
        self.statements.iter().any(public::is_public)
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
    let mut sids = statements
        .iter()
        .filter_map(|statement| statement.sid.as_deref());
    if sids.all(|sid| sid.is_empty() || seen.insert(sid)) {
        Ok(())
    } else {
        Err(PolicyError::DuplicateSid)
    }
}

#[cfg(test)]
mod tests;
