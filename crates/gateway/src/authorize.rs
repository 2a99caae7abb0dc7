//! Authorization: the only place that decides whether a caller may perform an operation on a bucket or an
//! object.
//!
//! The gateway caches the rules of buckets: the owner, the policy, the ACL and the other settings that
//! requests are authorized with. Cached rules may be outdated. Three measures make up for that:
//! - An operation that cached rules allow is executed under a settings guard. If the bucket's settings have
//!   changed since, the metadata node refuses the operation, and the gateway authorizes the request again
//!   with the new rules.
//! - A request that cached rules deny is decided again with rules that were fetched after the request began.
//! - An operation that runs without a settings guard is authorized with rules fetched for the request.

pub(crate) mod action;
mod bucket_access;
mod caller;
pub(crate) mod context;
mod denial;
mod explain;
pub(crate) mod kms;
mod notification;
mod permission_check;
mod rights;
mod upload_conditions;
mod usable_buckets;

use std::sync::Arc;

use crate::rate_limit::RateLimiter;
use cairn_engine::Engine;
use cairn_identity::IdentityService;
use cairn_keys::Keys;
use cairn_policy::context::Context;
use cairn_policy::ownership::Ownership;
use cairn_policy::user_names::split_tenant;
use cairn_policy::{AccountNumber, Resource};
use cairn_s3::code::Code;
use cairn_s3::compatibility::Compatibility;
use cairn_s3::error::S3Error;
use cairn_s3::input::check_expected_owner;
use cairn_s3::operations::Operation;
use cairn_s3::route::{RequestTarget, Route};
use cairn_types::id::BucketId;
use cairn_types::name::BucketName;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::settings::BucketSettings;
use http::request::Parts;

use crate::api_error::ApiError;
use crate::identities::account_of_owner;
use crate::request_log::note;
use crate::rules::{BucketRules, RulesCache};
pub(crate) use bucket_access::{BucketAccess, SettingsRetries, upload_key};
pub(crate) use caller::RequestCaller;
pub use explain::{StoredRules, explain, first_usable_bucket};
pub(crate) use permission_check::PermissionCheck;
pub use rights::BucketRights;
pub(crate) use upload_conditions::completed_version;
pub(crate) use usable_buckets::UsableBuckets;

/// Object ownership that applies if a bucket has no ownership controls. New buckets in the AWS dialect do not
/// use this default, because `CreateBucket` always stores ownership controls there.
///
/// Source: AWS, `DeleteBucketOwnershipControls`.
const DEFAULT_OWNERSHIP: Ownership = Ownership::ObjectWriter;

/// Request that has passed the authorization checks that run before its operation. Some operations check
/// further permissions themselves: see `AuthorizationStage::WithinOperation`.
#[derive(Debug)]
pub(crate) struct AuthorizedRequest {
    pub(crate) caller: Arc<RequestCaller>,
    /// Permission checker for the bucket that the request addresses; `None` for `ListBuckets` and
    /// `CreateBucket`.
    pub(crate) bucket: Option<Arc<BucketAccess>>,
}

/// Point at which an operation is authorized, and whether cached bucket rules may be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AuthorizationStage {
    /// Before the operation, with cached rules.
    BeforeOperation,
    /// Before the operation, with rules fetched for this request. Two kinds of operations need this:
    /// - those that run without a settings guard
    /// - those that reject a request if it contradicts the bucket's other settings, because outdated settings
    ///   must not cause a rejection
    BeforeOperationWithFreshRules,
    /// Within the operation, because the permission depends on the object, the upload or the document in the
    /// request's body.
    WithinOperation,
}

impl AuthorizedRequest {
    /// Returns the decisions for the request, with the origin of the bucket that it addresses.
    pub(crate) fn compatibility(&self) -> Compatibility {
        match &self.bucket {
            Some(access) => access.compatibility(),
            None => self.caller.compatibility,
        }
    }

    /// Returns the permission checker for the bucket that the request addresses.
    ///
    /// # Errors
    /// An internal error if the operation does not address an existing bucket.
    pub(crate) fn bucket_access(&self) -> Result<&Arc<BucketAccess>, ApiError> {
        let access = self.bucket.as_ref();
        access.ok_or_else(|| ApiError::internal("the operation has no bucket".to_owned()))
    }
}

impl AuthorizationStage {
    fn of(operation: Operation) -> Self {
        match operation {
            Operation::HeadBucket
            | Operation::GetBucketLocation
            | Operation::DeleteBucket
            // The next five operations reject requests that contradict the bucket's other settings.
            | Operation::PutBucketMetricsConfiguration
            | Operation::DeleteBucketMetricsConfiguration
            | Operation::PutBucketAcl
            | Operation::PutBucketOwnershipControls
            | Operation::PutBucketPolicy => Self::BeforeOperationWithFreshRules,
            Operation::GetObject
            | Operation::HeadObject
            | Operation::GetObjectAcl
            | Operation::PutObjectAcl
            | Operation::GetObjectAttributes
            | Operation::GetObjectTagging
            | Operation::PutObjectTagging
            | Operation::DeleteObjectTagging
            | Operation::PutObjectRetention
            | Operation::PutObjectLegalHold
            | Operation::GetObjectTorrent
            | Operation::AbortMultipartUpload
            | Operation::ListParts
            | Operation::DeleteObjects
            | Operation::RenameObject
            | Operation::PutBucketTagging
            | Operation::TagResource
            // Browsers send preflight requests without a signature; the bucket's CORS rules decide.
            | Operation::OptionsBucket
            | Operation::OptionsObject => Self::WithinOperation,
            _ => Self::BeforeOperation,
        }
    }
}

/// Authorizes each request against the rules of its bucket. Clones share the cache of rules.
#[derive(Clone)]
pub(crate) struct Authorizer {
    identities: IdentityService,
    rules: RulesCache,
    limits: RateLimiter,
    keys: Keys,
    pub(crate) importer: Option<cairn_import::Importer>,
}

impl Authorizer {
    /// Creates an authorizer with an empty cache.
    pub(crate) fn new(identities: IdentityService, limits: RateLimiter, keys: Keys) -> Self {
        Self {
            identities,
            rules: RulesCache::default(),
            limits,
            keys,
            importer: None,
        }
    }

    /// Runs the authorization checks that precede the operation (see `AuthorizationStage`). Never reads the
    /// request's body, and looks up the object only for an ETag condition. Also checks the bucket's tenant
    /// and expected owner, and that the caller accepts the charges of a requester-pays bucket.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchBucket`, the metadata is unavailable, or another error of
    /// `BucketAccess::authorize_operation`.
    pub(crate) async fn authorize(
        self: &Arc<Self>,
        caller: RequestCaller,
        parts: &Parts,
        route: &Route,
        engine: &Engine,
    ) -> Result<AuthorizedRequest, ApiError> {
        let caller = Arc::new(caller);
        let name = match &route.target {
            RequestTarget::Service => {
                authorize_service(&caller, route)?;
                return Ok(AuthorizedRequest {
                    caller,
                    bucket: None,
                });
            }
            RequestTarget::Bucket(_) if route.operation == Operation::CreateBucket => {
                check_bucket_creator(&caller, route)?;
                return Ok(AuthorizedRequest {
                    caller,
                    bucket: None,
                });
            }
            RequestTarget::Bucket(bucket) | RequestTarget::Object(bucket, _) => bucket,
        };
        let access = self.bucket_access(&caller, name, engine).await?;
        // Only a caller in this process can add the extension.
        if let Some(id) = parts.extensions.get::<BucketId>() {
            Box::pin(access.expect_bucket(*id)).await?;
        }
        let entry = access.entry();
        if !route.allows_tenant(split_tenant(&entry.owner).0) {
            return Err(Code::NoSuchBucket.into());
        }
        note::bucket(&access);
        if let Err(mismatch) = check_expected_owner(&parts.headers, &access.owner_ids(&entry)) {
            let malformed = malformed_owner(parts, route).ok_or(mismatch)?;
            // To outsiders, the difference between the errors would confirm a guess of the owner.
            Box::pin(access.authorize_operation(route, &parts.headers)).await?;
            return Err(malformed.into());
        }
        if caller.identity.is_none() && route.operation == Operation::CreateMultipartUpload {
            Box::pin(check_anonymous_upload(&access)).await?;
        }
        access.check_payer().await?;
        let stage = AuthorizationStage::of(route.operation);
        if stage == AuthorizationStage::BeforeOperationWithFreshRules {
            access.refresh_rules().await?;
        }
        if stage != AuthorizationStage::WithinOperation {
            access.authorize_operation(route, &parts.headers).await?;
        }
        Ok(AuthorizedRequest {
            caller,
            bucket: Some(access),
        })
    }

    /// Creates a `BucketAccess` for the caller, using the bucket's cached rules if there are any. Does not
    /// check any permission yet.
    ///
    /// # Errors
    /// `NoSuchBucket`, or the metadata is unavailable.
    pub(crate) async fn bucket_access(
        self: &Arc<Self>,
        caller: &Arc<RequestCaller>,
        name: &BucketName,
        engine: &Engine,
    ) -> Result<Arc<BucketAccess>, ApiError> {
        let entry = engine.buckets().lookup(name).await?;
        let (bucket, is_fresh) = match self.rules.get(entry.bucket) {
            Some(rules) => ((entry, rules), false),
            None => (self.fetch_rules(name, engine).await?, true),
        };
        let access = BucketAccess::new(
            Arc::clone(self),
            Arc::clone(caller),
            engine.clone(),
            bucket,
            is_fresh,
        );
        Ok(Arc::new(access))
    }

    /// Returns the cached rules of a bucket, which may be outdated.
    pub(crate) fn cached_rules(
        &self,
        name: &BucketName,
        engine: &Engine,
    ) -> Option<Arc<BucketRules>> {
        self.rules.get(engine.buckets().cached(name)?.bucket)
    }

    /// Fetches the current rules of a bucket and caches them. Unchanged settings are not parsed again.
    pub(crate) async fn fetch_rules(
        &self,
        name: &BucketName,
        engine: &Engine,
    ) -> Result<(Arc<BucketEntry>, Arc<BucketRules>), ApiError> {
        let buckets = engine.buckets();
        let entry = buckets.lookup(name).await?;
        let current = buckets.settings(&entry).await?.value;
        if let Some(cached) = self.rules.get(current.bucket.bucket)
            && cached.settings == current.settings
        {
            return Ok((current.bucket, cached));
        }
        let rules = Box::pin(load_rules(
            &self.identities,
            &current.bucket,
            current.settings,
        ))
        .await?;
        let rules = Arc::new(rules);
        self.rules.insert(current.bucket.bucket, &rules);
        Ok((current.bucket, rules))
    }
}

/// Checks that the bucket accepts `CreateMultipartUpload` without a signature. Uses the current rules, because the
/// settings guard repeats only the checks of permissions.
async fn check_anonymous_upload(access: &BucketAccess) -> Result<(), ApiError> {
    access.refresh_rules().await?;
    if access.compatibility().allows_anonymous_multipart_uploads() {
        return Ok(());
    }
    let message = "Anonymous users cannot initiate multipart uploads.  Please authenticate.";
    Err(S3Error::with_message(Code::AccessDenied, message).into())
}

/// Authorizes a request for the service itself. Allows anonymous callers to list buckets if the dialect returns
/// an empty list to them. `ListBuckets` authorizes the other callers, because their lists depend on their rights.
fn authorize_service(caller: &RequestCaller, route: &Route) -> Result<(), ApiError> {
    let dialect = caller.compatibility.dialect();
    if route.operation == Operation::ListBuckets
        && (caller.identity.is_some() || dialect.lists_no_buckets_to_anonymous())
    {
        return Ok(());
    }
    caller.authorize(
        route.operation.row().action,
        Resource::Service,
        &Context::new(),
    )
}

/// Looks up the account of a bucket, and parses the bucket's settings.
async fn load_rules(
    identities: &IdentityService,
    bucket: &BucketEntry,
    settings: BucketSettings,
) -> Result<BucketRules, ApiError> {
    let account = account_of_owner(identities, &bucket.owner).await?;
    BucketRules::parse(bucket, account, settings, DEFAULT_OWNERSHIP)
}

/// Returns the error of the operations on bucket policies for an expected owner that is no account number.
fn malformed_owner(parts: &Parts, route: &Route) -> Option<S3Error> {
    let expected = context::text(&parts.headers, "x-amz-expected-bucket-owner")?;
    let checks_form = matches!(
        route.operation,
        Operation::GetBucketPolicy | Operation::PutBucketPolicy | Operation::DeleteBucketPolicy
    );
    let message = format!(
        "The value of the expected bucket owner parameter must be an AWS Account ID... [{expected}]"
    );
    (checks_form && AccountNumber::parse(&expected).is_err())
        .then(|| S3Error::with_message(Code::InvalidBucketOwnerAWSAccountID, message))
}

/// Rejects `CreateBucket` if the caller is anonymous, or if the path names another tenant than the caller's.
/// The operation checks the permissions, because they depend on its document.
fn check_bucket_creator(caller: &RequestCaller, route: &Route) -> Result<(), ApiError> {
    match caller.account() {
        Some(owner) if route.allows_tenant(split_tenant(owner.as_str()).0) => Ok(()),
        _ => Err(Code::AccessDenied.into()),
    }
}
