//! Permission checks that look up a stored version or upload, because the decision depends on it.

use std::sync::Arc;

use cairn_cluster_client::Indexed;
use cairn_engine::Engine;
use cairn_policy::Action;
use cairn_policy::authorization::Decision;
use cairn_policy::context::Context;
use cairn_s3::code::Code;
use cairn_s3::input::UploadInput;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::RequestedBytes;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::ObjectVersion;
use cairn_types::version::NamedVersion;

use super::{BucketAccess, upload_key};
use crate::api_error::ApiError;
use crate::authorize::action::versioned_action;
use crate::authorize::permission_check::{ObjectAttributes, PermissionCheck};

const GET_OBJECT: Action = Action::new("s3:GetObject");
const LIST_BUCKET: Action = Action::new("s3:ListBucket");

impl BucketAccess {
    /// Authorizes the ETag condition of a write or a deletion. The condition refers to `version`, or to the
    /// current version if that is `None`. The caller must be allowed to read that version, because a match
    /// confirms a guess of its content. If it does not exist, it is treated as an object of the caller.
    ///
    /// Cost: one look-up. None if no policy applies and the caller is the root identity or the bucket owner.
    ///
    /// # Errors
    /// `AccessDenied`, or errors of the look-up.
    ///
    /// Source: AWS, "How to perform conditional deletes"; "How to prevent object overwrites with conditional
    /// writes".
    pub(crate) async fn authorize_etag_comparison(
        &self,
        key: &ObjectKey,
        version: Option<NamedVersion>,
        conditions: &Context,
    ) -> Result<(), ApiError> {
        let mut check =
            PermissionCheck::on_object(versioned_action(GET_OBJECT, version.is_some()), key)
                .with_version(version)
                .with_conditions(conditions);
        // Policies may depend on the object's tags, and ACLs belong to the object.
        let has_policies = self.rules().settings.policy.is_some() || self.caller.has_policies();
        if has_policies || !self.decide(&check).0.is_allowed() {
            check.object = Some(match self.look_up(key, version, false, None).await {
                Ok(object) => ObjectAttributes::of_version(&object.value, &self.rules().owner),
                Err(error) if matches!(error.code(), Code::NoSuchKey | Code::NoSuchVersion) => {
                    ObjectAttributes::private(&self.new_object_owner())
                }
                Err(error) => return Err(error),
            });
        }
        self.authorize(check).await.map(drop)
    }

    /// Makes the look-ups with content also return the parts that have these bytes.
    pub(crate) fn expect_read(&self, requested: RequestedBytes) {
        self.requested.get_or_init(|| requested);
    }

    /// Looks up `version`, or the current version if it is `None`, and authorizes `action` on it. If
    /// `version` is given, the versioned variant of the action is checked (see `versioned_action`). If
    /// `with_content` is false, the returned record has no inline bytes or extents.
    ///
    /// # Errors
    /// `AccessDenied` if the action is denied, or if the version does not exist and the caller may not list
    /// the bucket. Also returns the errors of the look-up.
    pub(crate) async fn authorized_version(
        &self,
        key: &ObjectKey,
        version: Option<NamedVersion>,
        action: Action,
        with_content: bool,
    ) -> Result<Indexed<ObjectVersion>, ApiError> {
        self.authorized_version_with(key, version, action, with_content, &Context::new())
            .await
    }

    /// Like `authorized_version`, but also takes condition keys that come from the request's body.
    pub(crate) async fn authorized_version_with(
        &self,
        key: &ObjectKey,
        version: Option<NamedVersion>,
        action: Action,
        with_content: bool,
        conditions: &Context,
    ) -> Result<Indexed<ObjectVersion>, ApiError> {
        let action = versioned_action(action, version.is_some());
        let check = PermissionCheck::on_object(action, key)
            .with_version(version)
            .with_conditions(conditions);
        let found = self.look_up(key, version, with_content, Some(&check)).await;
        match found {
            Ok(object) => {
                let check = check.with_object(&object.value, &self.rules().owner);
                self.authorize(check).await?;
                Ok(object)
            }
            Err(error) if matches!(error.code(), Code::NoSuchKey | Code::NoSuchVersion) => {
                Err(self.missing_object_error(key, check, error).await)
            }
            Err(error) => Err(error),
        }
    }

    /// Authorizes an action on an upload. If the bucket's rules do not allow it, looks up the upload, because
    /// its initiator may list its parts and abort it.
    ///
    /// # Errors
    /// `AccessDenied`, also if the look-up fails; or the current rules cannot be fetched.
    pub(crate) async fn authorize_upload(
        &self,
        input: &UploadInput,
        action: Action,
    ) -> Result<(), ApiError> {
        let check = PermissionCheck::on_object(action, &input.key);
        let denied = match self.authorize(check.clone()).await {
            Err(error) if error.code() == Code::AccessDenied => error,
            decided => return decided.map(drop),
        };
        let look_up = |engine: Engine, bucket: Arc<BucketEntry>| async move {
            let upload = upload_key(&bucket, input);
            Ok(engine.uploads().info(&bucket, &upload).await?)
        };
        let Ok(upload) = self.retry_on_settings_change(look_up).await else {
            return Err(denied);
        };
        let bucket_owner = &self.rules().owner;
        let initiator = upload.value.initiator.as_ref().unwrap_or(bucket_owner);
        let object = Some(ObjectAttributes::private(initiator));
        let allowed = self.authorize(PermissionCheck { object, ..check });
        allowed.await.map(drop)
    }

    /// Whether the caller could perform `action` on an object with this key that belongs to the bucket's owner, and
    /// has no tags and a private ACL. The result does not depend on any stored object.
    pub(crate) fn allows_plain_object(&self, action: Action, key: &ObjectKey) -> bool {
        self.decide(&self.plain_object(action, key)).0.is_allowed()
    }

    fn plain_object(&self, action: Action, key: &ObjectKey) -> PermissionCheck {
        PermissionCheck {
            object: Some(ObjectAttributes::private(&self.rules().owner)),
            ..PermissionCheck::on_object(action, key)
        }
    }

    /// Whether the caller may learn from S3 that a key has no object.
    pub(crate) fn allows_listing(&self, key: &ObjectKey) -> bool {
        self.decide(&listing_of(key)).0.is_allowed()
    }

    /// Chooses the error to return for a missing object. Returns `missing` if the caller may list the key,
    /// and neither a policy nor the public access block denies `check`. Otherwise returns `AccessDenied`, so
    /// that the caller does not learn whether the object exists. Where the request's `Compatibility` allows it,
    /// the action itself can take the place of the listing.
    async fn missing_object_error(
        &self,
        key: &ObjectKey,
        check: PermissionCheck,
        missing: ApiError,
    ) -> ApiError {
        if matches!(self.decide(&check).0, Decision::Deny(reason) if reason.is_final())
            && let Err(denied) = self.authorize(check.clone()).await
        {
            return denied;
        }
        let needs_no_listing = self
            .compatibility()
            .reports_missing_objects_without_listing();
        let revealing = if needs_no_listing && self.allows_plain_object(check.action, key) {
            self.plain_object(check.action, key)
        } else {
            listing_of(key)
        };
        match self.authorize(revealing).await {
            Ok(_) => missing,
            Err(error) => match self.decide(&check).0 {
                // The error must be the same as if the object existed.
                Decision::Deny(reason) if error.code() == Code::AccessDenied => {
                    self.denied(&check, &reason)
                }
                _ => error,
            },
        }
    }
}

/// Returns the permission that reveals whether a key exists.
pub(super) fn listing_of(key: &ObjectKey) -> PermissionCheck {
    let mut list = PermissionCheck::on_bucket(LIST_BUCKET);
    list.conditions.add_text("s3:prefix", key.as_str());
    list
}
