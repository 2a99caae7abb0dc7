//! Access to an object on whose behalf a request uses a KMS key.

use cairn_policy::Action;
use cairn_policy::authorization::Request as IamRequest;
use cairn_policy::context::Context;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::operations::Operation;
use cairn_types::object::ObjectVersion;

use super::BucketAccess;
use crate::api_error::ApiError;
use crate::authorize::PermissionCheck;

/// Use of a KMS key, with the arguments of `RequestCaller::authorize_kms`.
#[derive(Clone)]
pub(crate) struct KeyUse {
    pub(crate) action: Action,
    pub(crate) key_arn: String,
    pub(crate) needs_grant: bool,
    pub(crate) conditions: Context,
    /// Whether the caller must own the bucket or the object.
    pub(crate) needs_ownership: bool,
}

impl KeyUse {
    /// Returns the error for a key that belongs to others.
    pub(crate) fn refusal() -> ApiError {
        let message =
            "The KMS key is not open to this caller. See the setting encryption.key_owners.";
        S3Error::with_message(Code::AccessDenied, message).into()
    }
}

impl BucketAccess {
    /// Authorizes the use of a key on behalf of the decision that has allowed the access to `source`, or without one
    /// to the object that the request addresses. A source for which no permission is recorded counts as being read.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(crate) fn authorize_key_use(
        &self,
        source: Option<&ObjectVersion>,
        key_use: KeyUse,
    ) -> Result<(), ApiError> {
        let key = source.map(|one| &one.key).or(self.caller.target.key());
        // The permission for the operation itself precedes those for its settings. Only a rename deletes first.
        let is_access = |check: &&PermissionCheck| {
            check.key.as_ref() == key && check.action != Operation::DeleteObject.row().action
        };
        let granted = self.state.lock().granted.iter().find(is_access).cloned();
        let read = || Some(self.check_on(Operation::GetObject.row().action, source?, None));
        let access = granted.or_else(read);
        self.decide_key_use(&key_use, access.as_ref())?;
        self.state.lock().key_uses.push((key_use, access));
        Ok(())
    }

    /// Repeats the decisions of `authorize_key_use` that have allowed something.
    pub(super) fn reauthorize_keys(&self) -> Result<(), ApiError> {
        let uses = self.state.lock().key_uses.clone();
        uses.iter()
            .try_for_each(|(key_use, access)| self.decide_key_use(key_use, access.as_ref()))
    }

    fn decide_key_use(
        &self,
        key_use: &KeyUse,
        access: Option<&PermissionCheck>,
    ) -> Result<(), ApiError> {
        let entry = self.entry();
        let decide = |request: Option<&IamRequest<'_>>| {
            let object = request.and_then(|request| request.object);
            let is_owner = self.caller.identity().is_some_and(|identity| {
                identity.id.as_str() == entry.owner
                    || object.is_some_and(|object| *object.owner == identity.id)
            });
            if key_use.needs_ownership && !is_owner {
                return Err(KeyUse::refusal());
            }
            self.caller.authorize_kms(
                key_use.action,
                &key_use.key_arn,
                key_use.needs_grant,
                key_use.conditions.clone(),
                request,
            )
        };
        match access {
            Some(check) => self.with_request(check, |request, _| decide(Some(request))),
            None => decide(None),
        }
    }
}
