//! Permissions for `RenameObject`: those of a copy that keeps all settings, and of the source's deletion.

use cairn_policy::authorization::AllowReason;
use cairn_policy::context::{Context, Value};
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::operations::Operation;
use cairn_types::name::ObjectKey;
use cairn_types::object::ObjectVersion;
use http::HeaderMap;

use super::BucketAccess;
use crate::api_error::ApiError;
use crate::authorize::PermissionCheck;
use crate::authorize::action::compares_etag;
use crate::authorize::context::text;
use crate::authorize::upload_conditions::creating_conditions;

impl BucketAccess {
    /// Authorizes the removal of a rename's source.
    ///
    /// # Errors
    /// Those of `authorize`.
    pub(crate) async fn authorize_rename_from(
        &self,
        source: &ObjectKey,
        headers: &HeaderMap,
    ) -> Result<(), ApiError> {
        let mut check = PermissionCheck::on_object(Operation::DeleteObject.row().action, source);
        if let Some(etag) = text(headers, "x-amz-rename-source-if-match") {
            check.conditions.add_text("s3:if-match", &etag);
        }
        self.authorize(check).await.map(drop)
    }

    /// Looks up a rename's source, and authorizes reading it.
    ///
    /// # Errors
    /// Those of `stored_version`.
    pub(crate) async fn rename_source(&self, key: &ObjectKey) -> Result<ObjectVersion, ApiError> {
        let read = Operation::GetObject.row().action;
        let found = self.stored_version_with(key, None, read, false, self.copy_conditions(key));
        Ok(found.await?.value)
    }

    /// Checks that no other reading of a rename's source names an object.
    ///
    /// # Errors
    /// `InvalidArgument`, or the metadata is unavailable.
    pub(crate) async fn check_unambiguous(&self, others: &[ObjectKey]) -> Result<(), ApiError> {
        for key in others {
            match self.look_up(key, None, false, None).await {
                Ok(_) => {
                    let message = "The rename source fits two objects. Write it as KEY, or as BUCKET/KEY if the key starts with a slash or the bucket's name.";
                    return Err(S3Error::with_message(Code::InvalidArgument, message).into());
                }
                Err(error) if error.code() == Code::NoSuchKey => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Authorizes the creation of `key`, as if the request named the tags, ACL, class and encryption of `source`.
    ///
    /// # Errors
    /// Those of `authorize` and of `authorize_etag_comparison`.
    pub(crate) async fn authorize_rename_to(
        &self,
        key: &ObjectKey,
        source: &ObjectVersion,
        headers: &HeaderMap,
    ) -> Result<(), ApiError> {
        let write = self.renaming_write(key, source, headers);
        let is_included = matches!(self.authorize(write.clone()).await?, AllowReason::Acl(_));
        let setting = |operation: Operation| PermissionCheck {
            action: operation.row().action,
            ..write.clone()
        };
        if !source.settings.tags.is_empty() {
            let read = Operation::GetObjectTagging.row().action;
            let check = self.check_on(read, source, None);
            self.authorize(check.with_conditions(&self.copy_conditions(&source.key)))
                .await?;
            self.authorize_setting(setting(Operation::PutObjectTagging), is_included)
                .await?;
        }
        let rules = self.rules();
        if let Some(acl) = &source.settings.acl
            && rules.ownership.has_acls()
        {
            rules.check_public_acl(acl)?;
            self.authorize_setting(setting(Operation::PutObjectAcl), is_included)
                .await?;
        }
        if compares_etag(Operation::RenameObject, headers) {
            self.authorize_etag_comparison(key, None, &Context::new())
                .await?;
        }
        Ok(())
    }

    /// Returns the condition keys that each decision about a copy of `source` has.
    fn copy_conditions(&self, source: &ObjectKey) -> Context {
        let path = format!("{}/{}", self.entry().name, source.as_str());
        let mut conditions = Context::new();
        conditions.add_text("s3:x-amz-copy-source", &path);
        conditions.add("s3:ObjectCreationOperation", Value::Flag(true));
        conditions
    }

    /// Returns the check for a copy with the settings of `source`. Several sets of headers have that effect,
    /// and an allowed one is preferred.
    fn renaming_write(
        &self,
        key: &ObjectKey,
        source: &ObjectVersion,
        headers: &HeaderMap,
    ) -> PermissionCheck {
        let mut write = PermissionCheck::on_object(Operation::RenameObject.row().action, key)
            .with_conditions(&self.copy_conditions(&source.key));
        // Only the forms that protect the target satisfy a policy that requires conditional writes.
        if let Some(etag) = text(headers, "if-match").filter(|etag| etag != "*") {
            write.conditions.add_text("s3:if-match", &etag);
        }
        if text(headers, "if-none-match").as_deref() == Some("*") {
            write.conditions.add_text("s3:if-none-match", "*");
        }
        let mut uploads = creating_conditions(
            &source.headers,
            &source.settings,
            source.last_modified,
            &self.rules(),
            |id| self.caller.kms_key_arn(&self.authorizer.keys, id),
        );
        // A policy that denies `public-read` need not deny the equivalent grants too.
        let is_canned = |upload: &Context| !upload.get("s3:x-amz-acl").is_empty();
        if source.settings.acl.is_some() && uploads.iter().any(is_canned) {
            uploads.retain(is_canned);
        }
        // A copy keeps the metadata with this directive, and without any.
        for mut upload in uploads.clone() {
            upload.add_text("s3:x-amz-metadata-directive", "COPY");
            uploads.push(upload);
        }
        let mut check = write.clone();
        for upload in &uploads {
            check = write.clone().with_conditions(upload);
            if self.decide(&check).0.is_allowed() {
                break;
            }
        }
        check
    }
}
