//! Decisions about hypothetical requests, for `cairn admin explain` and `cairn admin access`.

use std::sync::Arc;

use cairn_cluster_client::settings::BucketWithSettings;
use cairn_cluster_client::{Buckets, Objects};
use cairn_identity::IdentityService;
use cairn_policy::authorization::{
    BucketFacts, Decision, ObjectFacts, Request as IamRequest, decide, may_browse,
};
use cairn_policy::context::{Context, Value};
use cairn_policy::requester::Requester;
use cairn_policy::{Action, Identity, Resource};
use cairn_s3::code::Code;
use cairn_s3::operations::Operation;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::version::NamedVersion;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt};

use super::action::{depends_on_object, versioned_action};
use super::load_rules;
use super::permission_check::{ObjectAttributes, PermissionCheck};
use super::usable_buckets::BLIND_READS_MAX;
use crate::api_error::ApiError;
use crate::rules::BucketRules;

/// Decides an action of S3 as a gateway does, with the current rules of the bucket and the current owner, ACL
/// and tags of the object. `identity` is `None` for an anonymous caller. `context` has all condition keys of the
/// request itself; its `s3:VersionId` selects a version.
///
/// # Errors
/// `NoSuchBucket`, `NoSuchVersion` for a malformed version id, or the metadata is unavailable.
pub fn explain<'a>(
    buckets: &'a Buckets,
    identities: &'a IdentityService,
    identity: Option<&'a Identity>,
    action: Action,
    resource: Resource<'a>,
    context: &'a Context,
) -> BoxFuture<'a, Result<Decision, ApiError>> {
    Box::pin(async move {
        let requester = &Requester::from(identity);
        let (name, key) = match resource {
            Resource::Object(name, key) => (name, Some(key)),
            Resource::Bucket(name) if action != Operation::CreateBucket.row().action => {
                (name, None)
            }
            Resource::Bucket(_) | Resource::Service | Resource::Arn(_) => {
                return Ok(decide(&IamRequest {
                    requester,
                    action,
                    resource,
                    bucket: None,
                    object: None,
                    context,
                }));
            }
        };
        let version = match context.get("s3:VersionId") {
            [Value::Text(id)] => Some(NamedVersion::parse(id).map_err(|_| Code::NoSuchVersion)?),
            _ => None,
        };
        let entry = buckets.fetch(name).await?.value;
        let current = buckets.settings(&entry).await?.value;
        let rules = load_rules(identities, &current.bucket, current.settings).await?;
        let mut check = PermissionCheck {
            key: key.cloned(),
            ..PermissionCheck::on_bucket(versioned_action(action, version.is_some()))
        };
        if let Some(key) = key.filter(|_| depends_on_object(action)) {
            check.object = stored_object(buckets, &current.bucket, key, version, &rules).await?;
        }
        Ok(decide(&check.request(requester, name, &rules, context)))
    })
}

/// Returns the first bucket that `ListBuckets` shows to `identity` as one that it may use.
///
/// # Errors
/// The metadata is unavailable.
pub fn first_usable_bucket<'a>(
    buckets: &'a Buckets,
    identities: &'a IdentityService,
    identity: &'a Identity,
    context: &'a Context,
) -> BoxFuture<'a, Result<Option<BucketName>, ApiError>> {
    Box::pin(async move {
        let mut all = buckets.all_settings(None).take(BLIND_READS_MAX);
        while let Some(read) = all.try_next().await? {
            let rules = load_rules(identities, &read.bucket, read.settings).await?;
            let name = &read.bucket.name;
            if may_browse(identity, name, Some(rules.as_iam_bucket()), context) {
                return Ok(Some(name.clone()));
            }
        }
        Ok(None)
    })
}

/// Rules of a bucket, and the attributes of one of its objects, for any number of hypothetical requests.
pub struct StoredRules {
    rules: BucketRules,
    object: Option<ObjectAttributes>,
}

impl StoredRules {
    /// Parses the settings of a bucket, and looks up the current version of `key`.
    ///
    /// # Errors
    /// A stored document is malformed, or the metadata is unavailable.
    pub fn load<'a>(
        buckets: &'a Buckets,
        identities: &'a IdentityService,
        read: &'a BucketWithSettings,
        key: Option<&'a ObjectKey>,
    ) -> BoxFuture<'a, Result<Self, ApiError>> {
        Box::pin(async move {
            let rules = load_rules(identities, &read.bucket, read.settings.clone()).await?;
            let object = match key {
                Some(key) => stored_object(buckets, &read.bucket, key, None, &rules).await?,
                None => None,
            };
            Ok(Self { rules, object })
        })
    }

    /// Returns the bucket's owner, policy, ACL and block of public access.
    pub fn bucket(&self) -> BucketFacts<'_> {
        self.rules.as_iam_bucket()
    }

    /// Returns the attributes of the object, if it exists and gateways decide this action with them.
    pub fn object(&self, action: Action) -> Option<ObjectFacts<'_>> {
        let object = self.object.as_ref().filter(|_| depends_on_object(action));
        object.map(ObjectAttributes::as_iam_object)
    }
}

async fn stored_object(
    buckets: &Buckets,
    bucket: &Arc<BucketEntry>,
    key: &ObjectKey,
    version: Option<NamedVersion>,
    rules: &BucketRules,
) -> Result<Option<ObjectAttributes>, ApiError> {
    let found = Objects::new(buckets.clone())
        .head(bucket, key, version)
        .await;
    match found.map_err(ApiError::from) {
        Ok(found) => Ok(Some(ObjectAttributes::of_version(
            &found.value,
            &rules.owner,
        ))),
        Err(error) if matches!(error.code(), Code::NoSuchKey | Code::NoSuchVersion) => Ok(None),
        Err(error) => Err(error),
    }
}
