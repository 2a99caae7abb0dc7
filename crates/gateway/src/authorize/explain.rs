//! Decision about a hypothetical request, for `cairn admin explain`.

use cairn_client::{Buckets, Objects};
use cairn_identity::IdentityService;
use cairn_policy::authorization::{Decision, Request as IamRequest, decide};
use cairn_policy::context::{Context, Value};
use cairn_policy::requester::Requester;
use cairn_policy::{Action, Identity, Resource};
use cairn_s3::code::Code;
use cairn_s3::operations::Operation;
use cairn_types::version::NamedVersion;
use futures::future::BoxFuture;

use super::action::{depends_on_object, versioned_action};
use super::load_rules;
use super::permission_check::{ObjectAttributes, PermissionCheck};
use crate::api_error::ApiError;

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
            let found = Objects::new(buckets.clone())
                .head(&current.bucket, key, version)
                .await;
            check.object = match found.map_err(ApiError::from) {
                Ok(found) => Some(ObjectAttributes::of_version(&found.value, &rules.owner)),
                Err(error) if matches!(error.code(), Code::NoSuchKey | Code::NoSuchVersion) => None,
                Err(error) => return Err(error),
            };
        }
        Ok(decide(&check.request(requester, name, &rules, context)))
    })
}
