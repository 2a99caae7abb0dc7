//! Access to an object on whose behalf a request uses a KMS key.

use cairn_policy::authorization::{Request as IamRequest, disclose_action};
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::operations::Operation;
use cairn_types::object::ObjectVersion;

use super::BucketAccess;
use crate::api_error::ApiError;
use crate::authorize::PermissionCheck;
use crate::authorize::denial::access_denied;
use crate::authorize::kms::{KeyDenial, KeyUse};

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
        let identity = self.caller.current_identity();
        let identity = identity.as_deref();
        let context = self.caller.conditions(None, &key_use.conditions);
        let decide = |request: Option<&IamRequest<'_>>| {
            key_use.decide(identity, &entry.owner, &context, request)
        };
        let decided = match access {
            Some(check) => self.with_request(check, |request, _| decide(Some(request))),
            None => decide(None),
        };
        decided.map_err(|denial| {
            if let (KeyDenial::Policy(reason), Some(identity)) = (denial, identity) {
                let message = reason.message(identity, key_use.action, &key_use.key_arn);
                let denied_by = disclose_action(identity, &context, &reason);
                return access_denied(identity, &message, denied_by);
            }
            let message =
                "The KMS key is not open to this caller. See the setting encryption.key_owners.";
            S3Error::with_message(Code::AccessDenied, message).into()
        })
    }
}
