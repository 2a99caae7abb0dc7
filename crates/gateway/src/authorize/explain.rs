//! Decisions about hypothetical requests, for `cairn admin explain` and `cairn admin access`.

use std::sync::Arc;

use cairn_cluster_client::settings::BucketWithSettings;
use cairn_cluster_client::{Buckets, Objects};
use cairn_identity::IdentityService;
use cairn_keys::Keys;
use cairn_policy::authorization::{
    BucketFacts, Decision, ObjectFacts, Request as IamRequest, decide, may_browse,
};
use cairn_policy::context::{Context, Value};
use cairn_policy::requester::Requester;
use cairn_policy::{Action, Identity, Resource};
use cairn_s3::code::Code;
use cairn_s3::encryption::AWS_KMS;
use cairn_s3::operations::Operation;
use cairn_types::encryption::{EncryptionMode, KmsParameters};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::ObjectVersion;
use cairn_types::version::NamedVersion;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt};

use super::action::{depends_on_object, versioned_action};
use super::kms::{DECRYPT, GENERATE_DATA_KEY, KeyUse};
use super::load_rules;
use super::permission_check::{ObjectAttributes, PermissionCheck};
use super::upload_conditions::ENCRYPTION_KEYS;
use super::usable_buckets::BLIND_READS_MAX;
use crate::api_error::ApiError;
use crate::rules::BucketRules;

/// Decides an action of S3 as a gateway does, with the current rules of the bucket and the current owner, ACL
/// and tags of the object. `identity` is `None` for an anonymous caller. `context` has all condition keys of the
/// request itself; its `s3:VersionId` selects a version. If the decision allows the request, the second result is that
/// of [`StoredRules::key_obstacle`].
///
/// # Errors
/// `NoSuchBucket`, `NoSuchVersion` for a malformed version id, or the metadata is unavailable.
pub fn explain<'a>(
    identities: &'a IdentityService,
    region: &'a str,
    identity: Option<&'a Identity>,
    action: Action,
    resource: Resource<'a>,
    context: &'a Context,
) -> BoxFuture<'a, Result<(Decision, Option<String>), ApiError>> {
    Box::pin(async move {
        let requester = &Requester::from(identity);
        let (name, key) = match resource {
            Resource::Object(name, key) => (name, Some(key)),
            Resource::Bucket(name) if action != Operation::CreateBucket.row().action => {
                (name, None)
            }
            Resource::Bucket(_) | Resource::Service | Resource::Arn(_) => {
                let decision = decide(&IamRequest {
                    requester,
                    action,
                    resource,
                    bucket: None,
                    object: None,
                    context,
                });
                return Ok((decision, None));
            }
        };
        let version = match context.get("s3:VersionId") {
            [Value::Text(id)] => Some(NamedVersion::parse(id).map_err(|_| Code::NoSuchVersion)?),
            _ => None,
        };
        let buckets = identities.buckets();
        let entry = buckets.fetch(name).await?.value;
        let current = buckets.settings(&entry).await?.value;
        let stored_key = key.filter(|_| depends_on_object(action));
        let stored = StoredRules::load(identities, region, &current, stored_key, version).await?;
        let check = PermissionCheck {
            key: key.cloned(),
            object: stored.object.clone(),
            ..PermissionCheck::on_bucket(versioned_action(action, version.is_some()))
        };
        let request = check.request(requester, name, &stored.rules, context);
        let decision = decide(&request);
        let obstacle = stored.key_obstacle(&request);
        let obstacle = obstacle.filter(|_| decision.is_allowed());
        Ok((decision, obstacle))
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
    /// Encryption of the object, if the object exists and is encrypted.
    encryption: Option<EncryptionMode>,
    keys: Keys,
    region: String,
}

impl StoredRules {
    /// Parses the settings of a bucket, and looks up a version of `key`, by default the current one.
    ///
    /// # Errors
    /// A stored document is malformed, or the metadata is unavailable.
    pub fn load<'a>(
        identities: &'a IdentityService,
        region: &'a str,
        read: &'a BucketWithSettings,
        key: Option<&'a ObjectKey>,
        version: Option<NamedVersion>,
    ) -> BoxFuture<'a, Result<Self, ApiError>> {
        Box::pin(async move {
            let rules = load_rules(identities, &read.bucket, read.settings.clone()).await?;
            let found = match key {
                Some(key) => {
                    stored_version(identities.buckets(), &read.bucket, key, version).await?
                }
                None => None,
            };
            let found = found.as_ref();
            let encryption = found.and_then(|version| version.headers.encryption.as_ref());
            Ok(Self {
                object: found.map(|version| ObjectAttributes::of_version(version, &rules.owner)),
                encryption: encryption.map(|encryption| encryption.mode.clone()),
                rules,
                keys: identities.keys().clone(),
                region: region.to_owned(),
            })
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

    /// Describes why the KMS key of a read or a write refuses its sender, with the cure. A read needs the key of the
    /// object, or the bucket's default key if no object was found. A write needs the key that its condition keys name, or
    /// else the default key.
    pub fn key_obstacle(&self, request: &IamRequest<'_>) -> Option<String> {
        let default = self.rules.encryption.default.clone();
        let (action, mode) = match request.action.as_str() {
            "s3:GetObject" | "s3:GetObjectVersion" if self.object.is_some() => {
                (DECRYPT, self.encryption.clone())
            }
            "s3:GetObject" | "s3:GetObjectVersion" => (DECRYPT, default),
            "s3:PutObject" => (
                GENERATE_DATA_KEY,
                requested_mode(request.context).or(default),
            ),
            _ => return None,
        };
        let Some(EncryptionMode::Kms(kms)) = mode else {
            return None;
        };
        self.refusal_by_key(request, action, &kms)
    }

    /// Whether the sender of a read may use the key in `kms`, whichever object was looked up.
    pub fn may_decrypt(&self, request: &IamRequest<'_>, kms: &KmsParameters) -> bool {
        self.refusal_by_key(request, DECRYPT, kms).is_none()
    }

    fn refusal_by_key(
        &self,
        request: &IamRequest<'_>,
        action: Action,
        kms: &KmsParameters,
    ) -> Option<String> {
        let identity = request.requester.principal();
        let keys = &self.keys;
        let key_use = KeyUse::new(keys, &self.region, identity, action, kms, request.resource);
        let mut context = request.context.clone();
        context.overlay(&key_use.conditions);
        let owner = self.rules.owner.as_str();
        let decided = key_use.decide(identity, owner, &context, Some(request));
        Some(key_use.describe(keys, identity, &decided.err()?))
    }
}

/// Returns the encryption that the condition keys of a write name.
fn requested_mode(context: &Context) -> Option<EncryptionMode> {
    let values = ENCRYPTION_KEYS.map(|key| match context.get(key) {
        [Value::Text(text)] => text.as_str(),
        _ => "",
    });
    match values {
        ["", "", ""] => None,
        [AWS_KMS, id, _] => Some(EncryptionMode::Kms(KmsParameters {
            key_id: id.to_owned(),
            ..KmsParameters::default()
        })),
        ["", "", _] => Some(EncryptionMode::Customer),
        _ => Some(EncryptionMode::S3),
    }
}

async fn stored_version(
    buckets: Buckets,
    bucket: &Arc<BucketEntry>,
    key: &ObjectKey,
    version: Option<NamedVersion>,
) -> Result<Option<ObjectVersion>, ApiError> {
    let found = Objects::new(buckets).head(bucket, key, version).await;
    match found.map_err(ApiError::from) {
        Ok(found) => Ok(Some(found.value)),
        Err(error) if matches!(error.code(), Code::NoSuchKey | Code::NoSuchVersion) => Ok(None),
        Err(error) => Err(error),
    }
}
