//! Automatic creation of a missing bucket when a signed request first uses it.

use cairn_cluster_client::{MutateError, QueryError};
use cairn_policy::Resource;
use cairn_policy::context::Context;
use cairn_policy::user_names::split_tenant;
use cairn_s3::operations::Operation;
use cairn_s3::route::Route;
use cairn_types::namespace::Refusal;

use crate::Gateway;
use crate::api_error::ApiError;
use crate::authorize::RequestCaller;
use crate::ops::{account_limits, create_bucket};

/// Creates the bucket that a request addresses, unless it exists. The bucket belongs to the caller and has
/// the default settings. Returns whether this call created the bucket.
///
/// Nothing is created if the caller could not create the bucket with `CreateBucket`, or if the request itself
/// creates or deletes the bucket.
///
/// # Errors
/// `TooManyBuckets`, or the metadata is unavailable.
pub(super) async fn create(
    gateway: &Gateway,
    route: &Route,
    caller: &RequestCaller,
) -> Result<bool, ApiError> {
    let (Some(name), Some(signer)) = (route.target.bucket(), caller.identity()) else {
        return Ok(false);
    };
    let owner = &signer.id;
    if matches!(
        route.operation,
        Operation::CreateBucket | Operation::DeleteBucket
    ) {
        return Ok(false);
    }
    let engine = &gateway.engine;
    let buckets = engine.buckets();
    // The cache is bypassed, because it may still contain a bucket that has been deleted.
    match buckets.fetch(name).await {
        Ok(_) => return Ok(false),
        Err(QueryError::Refused(Refusal::NoSuchBucket)) => {}
        Err(error) => return Err(error.into()),
    }
    let action = Operation::CreateBucket.row().action;
    let may_create = caller
        .authorize(action, Resource::Bucket(name), &Context::new())
        .is_ok()
        && route.allows_tenant(split_tenant(owner.as_str()).0)
        && create_bucket::check_name(&gateway.config, name).is_ok();
    if !may_create {
        return Ok(false);
    }
    account_limits::check_new_bucket(gateway, engine, signer, name).await?;
    let initial = create_bucket::default_settings(&gateway.config)?;
    match buckets.create_with(name, owner.as_str(), &initial).await {
        Ok(_) => {
            tracing::info!(bucket = %name, "created a missing bucket on first use");
            Ok(true)
        }
        // A concurrent request has created the bucket.
        Err(MutateError::Refused(Refusal::BucketExists)) => Ok(false),
        Err(error) => Err(error.into()),
    }
}
