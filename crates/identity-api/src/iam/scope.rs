//! View of one call on the identities of the caller's account.

use std::sync::Arc;

use cairn_identity::{
    AWS_ACCOUNT, Directory, EndedGrants, IamRecord, IdentityService, Kind, ReplacedPolicy, Signer,
};
use cairn_policy::context::Context;
use cairn_policy::policy::Attachment;
use cairn_policy::{Arn, Identity};
use cairn_s3::dialect::Dialect;

use super::Result;
use super::entities::{Resource, Selector};
use crate::query::{Alphabet, ErrorCode, Params, QueryError, Rule};
use crate::{Call, IdentityApi, document};

/// Name of an existing entity. It is less strict than the rule for new names, because the id of a standalone
/// user may have any punctuation.
const EXISTING_NAME: Rule = Rule::new(1, 128, Alphabet::Graphic);

/// Parameters and caller of a call, with a snapshot of the identities. Its lookups never return an entity of
/// another account.
pub(super) struct Scope<'a> {
    pub(super) params: &'a Params,
    pub(super) context: &'a Context,
    /// Region of the cluster.
    pub(super) region: Option<&'a str>,
    pub(super) signer: &'a Signer,
    /// Caller with the permissions that it has in `directory`.
    pub(super) caller: Arc<Identity>,
    pub(super) directory: &'a Directory,
    /// Result of `grants::find_ended`.
    pub(super) ended_grants: &'a EndedGrants,
    pub(super) identities: &'a IdentityService,
    pub(super) dialect: Dialect,
    replaced: Option<&'a ReplacedPolicy>,
}

impl<'a> Scope<'a> {
    pub(super) fn new(
        api: &'a IdentityApi,
        call: &Call<'a>,
        directory: &'a Directory,
        ended_grants: &'a EndedGrants,
    ) -> Result<Self> {
        let signer = call.signer()?;
        Ok(Self {
            params: call.params,
            context: call.context,
            region: call.region(),
            signer,
            caller: api.identities.confirm(directory, signer)?,
            directory,
            ended_grants,
            identities: &api.identities,
            dialect: api.dialect,
            replaced: call.replaced,
        })
    }

    /// Returns the number of the caller's account.
    pub(super) fn account(&self) -> &'a str {
        self.signer.credential.identity.account().as_str()
    }

    /// Returns the ARN that an entity with this path and name would have.
    pub(super) fn arn_for<R: Resource>(&self, path: &str, name: &str) -> String {
        Arn::new(self.caller.account(), R::ARN_KIND, path, name).to_text(self.dialect.convention())
    }

    /// Returns the name or ARN by which the request selects an entity, and the entity if it exists.
    pub(super) fn select<R: Resource>(&self) -> Result<(&'a str, Option<&'a R>)> {
        Ok(match R::SELECTOR {
            Selector::Name(parameter) => {
                let name = self.params.required(parameter, EXISTING_NAME)?;
                (name, self.directory.find(self.account(), name))
            }
            Selector::Arn(parameter) => {
                let arn = self.params.required(parameter, Rule::ARN)?;
                if R::KIND == Kind::Policy && !arn.starts_with("arn:") {
                    return Err(QueryError::new(
                        ErrorCode::ValidationError,
                        "Invalid ARN:  Could not be parsed!",
                    ));
                }
                (arn, self.by_arn(arn))
            }
        })
    }

    /// Returns the entity that the request selects, or `NoSuchEntity`.
    pub(super) fn existing<R: Resource>(&self) -> Result<&'a R> {
        let (name, record) = self.select()?;
        record.ok_or_else(|| no_such_entity(R::KIND, name))
    }

    pub(super) fn by_arn<R: IamRecord>(&self, arn: &str) -> Option<&'a R> {
        visible(self.directory, self.account(), arn)
    }

    /// Fails if the call names the document that it replaces, and `is_present` rejects that document.
    pub(super) fn require_unchanged(
        &self,
        is_present: impl FnOnce(&ReplacedPolicy) -> bool,
    ) -> Result<()> {
        if self.replaced.is_none_or(is_present) {
            return Ok(());
        }
        Err(QueryError::new(
            ErrorCode::ConcurrentModification,
            ReplacedPolicy::MESSAGE,
        ))
    }

    /// Returns the policy document in a required parameter, validated and without white space.
    pub(super) fn document(&self, parameter: &str, attachment: Attachment<'_>) -> Result<String> {
        let text = self.params.required(parameter, Rule::DOCUMENT)?;
        Ok(document::parse(text, attachment)?.1)
    }
}

/// Returns the entity with this ARN if it belongs to `account` or is built in.
pub(super) fn visible<'a, R: IamRecord>(
    directory: &'a Directory,
    account: &str,
    arn: &str,
) -> Option<&'a R> {
    let record = directory.by_arn::<R>(arn)?;
    [account, AWS_ACCOUNT]
        .contains(&record.entity().account.as_str())
        .then_some(record)
}

pub(super) fn no_such_entity(kind: impl std::fmt::Display, name: &str) -> QueryError {
    let message = format!("The {kind} with name {name} cannot be found.");
    QueryError::new(ErrorCode::NoSuchEntity, message)
}
