//! Input of a permission decision: the action, and the object that it concerns.

use cairn_policy::acl::Acl;
use cairn_policy::authorization::{ObjectFacts, Request as IamRequest};
use cairn_policy::context::Context;
use cairn_policy::requester::Requester;
use cairn_policy::{Action, CanonicalId, Resource};
use cairn_types::id::VersionId;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::object::ObjectVersion;
use cairn_types::version::NamedVersion;

use crate::rules::BucketRules;

/// Permission to check: an action on a bucket or on one of its objects.
#[derive(Debug, Clone)]
pub(crate) struct PermissionCheck {
    pub(crate) action: Action,
    /// Object that the action concerns; `None` for the bucket itself.
    pub(crate) key: Option<ObjectKey>,
    /// Attributes of the existing or new object; `None` if they are unknown or do not matter.
    pub(crate) object: Option<ObjectAttributes>,
    /// Additional condition keys. They override keys of the same name that come from the request's head.
    pub(crate) conditions: Context,
    /// Whether the write permission of an ACL includes the action, so that it needs no other grant of the bucket.
    pub(crate) is_included_in_write: bool,
}

/// Attributes of an object or an upload that ACLs and policies depend on.
#[derive(Debug, Clone)]
pub(crate) struct ObjectAttributes {
    owner: CanonicalId,
    acl: Acl,
    tags: Vec<(String, String)>,
    /// Id and name of the stored version, if there is one.
    pub(super) version: Option<(VersionId, NamedVersion)>,
}

impl PermissionCheck {
    /// Creates a check for an object whose attributes are unknown.
    pub(crate) fn on_object(action: Action, key: &ObjectKey) -> Self {
        Self {
            key: Some(key.clone()),
            ..Self::on_bucket(action)
        }
    }

    /// Adds condition keys, such as those from the request's document.
    pub(crate) fn with_conditions(mut self, conditions: &Context) -> Self {
        self.conditions.overlay(conditions);
        self
    }

    /// Adds the condition key `s3:VersionId` if `version` is given. Copies and `DeleteObjects` need this,
    /// because their version id is not in the query string.
    pub(crate) fn with_version(mut self, version: Option<NamedVersion>) -> Self {
        if let Some(version) = version {
            self.conditions
                .add_text("s3:VersionId", &version.to_string());
        }
        self
    }

    /// Adds the attributes of the stored version that the action concerns.
    pub(crate) fn with_object(
        mut self,
        version: &ObjectVersion,
        bucket_owner: &CanonicalId,
    ) -> Self {
        self.object = Some(ObjectAttributes::of_version(version, bucket_owner));
        self
    }

    /// Returns the input of the IAM function `decide`. `context` must include `conditions`.
    pub(super) fn request<'a>(
        &'a self,
        requester: &'a Requester<'a>,
        bucket: &'a BucketName,
        rules: &'a BucketRules,
        context: &'a Context,
    ) -> IamRequest<'a> {
        IamRequest {
            requester,
            action: self.action,
            resource: match &self.key {
                Some(key) => Resource::Object(bucket, key),
                None => Resource::Bucket(bucket),
            },
            bucket: Some(rules.as_iam_bucket()),
            object: self.object.as_ref().map(ObjectAttributes::as_iam_object),
            context,
        }
    }

    /// Creates a check for the bucket itself.
    pub(crate) fn on_bucket(action: Action) -> Self {
        Self {
            action,
            key: None,
            object: None,
            conditions: Context::new(),
            is_included_in_write: false,
        }
    }
}

impl ObjectAttributes {
    /// Returns the attributes of a stored version. A version without an owner belongs to the bucket's owner.
    pub(super) fn of_version(version: &ObjectVersion, bucket_owner: &CanonicalId) -> Self {
        let settings = &version.settings;
        let owner = settings.owning_account().unwrap_or(bucket_owner);
        let tags = settings.tags.iter();
        Self {
            owner: owner.clone(),
            acl: settings.acl.clone().unwrap_or_else(|| Acl::private(owner)),
            tags: tags
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .collect(),
            version: Some((
                version.version,
                NamedVersion::of(version.version, version.is_null),
            )),
        }
    }

    /// Returns the attributes of a private object without tags: one that is about to be written, or an
    /// upload.
    pub(super) fn private(owner: &CanonicalId) -> Self {
        Self {
            owner: owner.clone(),
            acl: Acl::private(owner),
            tags: Vec::new(),
            version: None,
        }
    }

    pub(super) fn as_iam_object(&self) -> ObjectFacts<'_> {
        ObjectFacts {
            owner: &self.owner,
            acl: &self.acl,
            tags: &self.tags,
        }
    }
}
