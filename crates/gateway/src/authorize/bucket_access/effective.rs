//! Inputs of decisions that depend on the effect of a write: the settings that the object gets, and the object
//! that it replaces.

use std::sync::Arc;

use cairn_policy::CanonicalId;
use cairn_policy::acl::Acl;
use cairn_policy::authorization::{AllowReason, Decision};
use cairn_s3::code::Code;
use cairn_s3::input::UploadInput;
use cairn_s3::operations::Operation;
use cairn_s3::route::Route;

use super::BucketAccess;
use crate::api_error::ApiError;
use crate::authorize::PermissionCheck;
use crate::authorize::context::CREATIONS;
use crate::authorize::upload_conditions::{
    ENCRYPTION_KEYS, INHERITED_KEYS, continued_upload, inherited_conditions, new_object_conditions,
};

/// Write whose condition keys are not all in its headers.
#[derive(Clone)]
pub(super) enum Write {
    /// Creation of an object or an upload.
    Creation,
    /// Part or completion of an upload.
    Continuation(UploadInput),
}

impl Write {
    pub(super) fn of(route: &Route) -> Option<Self> {
        if CREATIONS.contains(&route.operation) {
            return Some(Self::Creation);
        }
        continued_upload(route).map(Self::Continuation)
    }
}

impl BucketAccess {
    /// Derives `AccessState::effective` from the rules in use, if a policy refers to such keys.
    pub(super) async fn derive_conditions(&self) -> Result<(), ApiError> {
        let rules = self.rules();
        let policy = rules.as_iam_bucket().policy;
        let identity = self.caller.current_identity();
        let uses = |keys: &[&str]| {
            policy.is_some_and(|policy| policy.uses_any_key(keys))
                || identity
                    .as_ref()
                    .is_some_and(|identity| identity.uses_any_key(keys))
        };
        let key_arn = |id: &str| self.caller.kms_key_arn(&self.authorizer.keys, id);
        match self.write.get() {
            Some(Write::Creation) if uses(&ENCRYPTION_KEYS) => {
                let conditions =
                    new_object_conditions(self.caller.all_conditions(), &rules, key_arn);
                self.state.lock().effective = Some(Arc::new(conditions));
            }
            Some(Write::Continuation(upload)) if uses(&INHERITED_KEYS) => {
                let bucket = self.entry();
                // Boxed, so that the look-up does not enlarge the future of every request.
                let creations = Box::pin(inherited_conditions(
                    &self.engine,
                    &bucket,
                    &rules,
                    upload,
                    key_arn,
                ));
                // All have the same effect, so it is enough that one is allowed.
                for conditions in creations.await? {
                    self.state.lock().effective = Some(Arc::new(conditions));
                    let action = Operation::UploadPart.row().action;
                    if self
                        .decide(&PermissionCheck::on_object(action, &upload.key))
                        .0
                        .is_allowed()
                    {
                        break;
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Like `decide`, but the ACL permission `WRITE` does not cover an existing object of another owner. Lets
    /// other requests run after costly decisions.
    ///
    /// Source: AWS, "Access control list (ACL) overview".
    pub(super) async fn decide_effect(
        &self,
        check: &PermissionCheck,
    ) -> Result<(Decision, bool), ApiError> {
        self.caller.yield_after_work().await;
        let decided = self.decide(check);
        if matches!(decided.0, Decision::Allow(AllowReason::Acl(_)))
            && matches!(check.action.as_str(), "s3:PutObject" | "s3:DeleteObject")
            && !self
                .caller
                .compatibility
                .dialect()
                .grants_write_on_foreign_objects()
            && Box::pin(self.concerns_foreign_object(check)).await?
        {
            let private = Acl::private(&self.rules().owner);
            return Ok(self.with_request(check, |request, is_fresh| {
                let mut request = *request;
                if let Some(bucket) = &mut request.bucket {
                    bucket.acl = &private;
                }
                (self.caller.decide(&request), is_fresh)
            }));
        }
        Ok(decided)
    }

    /// Whether the key has a current object, and the caller owns neither that nor the bucket.
    async fn concerns_foreign_object(&self, check: &PermissionCheck) -> Result<bool, ApiError> {
        let rules = self.rules();
        let writer = self.caller.writer(&rules);
        let Some(key) = check.key.as_ref().filter(|_| writer != Some(&rules.owner)) else {
            return Ok(false);
        };
        let engine = &self.engine;
        let bucket = self.entry();
        match engine
            .objects()
            .head(&bucket, key, None)
            .await
            .map_err(ApiError::from)
        {
            Ok(found) => {
                let anonymous = CanonicalId::anonymous();
                Ok(found.value.settings.owner.as_ref() != Some(writer.unwrap_or(&anonymous)))
            }
            Err(error) if error.code() == Code::NoSuchKey => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Returns the owner to store for an upload without a signature: the anonymous one where a signed upload would
    /// belong to its writer. That only lets anonymous callers replace and delete the object by the permission `WRITE`.
    /// For everything else, the object belongs to the bucket's owner.
    pub(super) fn anonymous_owner(&self) -> Option<CanonicalId> {
        let rules = self.rules();
        let anonymous = CanonicalId::anonymous();
        let canned = self.caller.canned_acl;
        let owner = rules
            .ownership
            .owner_of_new(Some(&anonymous), &rules.owner, canned);
        owner.is_anonymous().then_some(anonymous)
    }
}
