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
pub(crate) mod context;
mod permission_check;
mod upload_conditions;

use std::sync::{Arc, LazyLock};

use cairn_iam::acl::CannedAcl;
use cairn_iam::authorization::{Decision, Request as IamRequest, decide};
use cairn_iam::context::Context;
use cairn_iam::ownership::Ownership;
use cairn_iam::requester::{IdentityPermissions, Principal, Requester};
use cairn_iam::user_names::{UserNames, split_tenant};
use cairn_iam::{Action, CanonicalId, Identity, Resource};
use cairn_s3::auth::Verified;
use cairn_s3::code::Code;
use cairn_s3::dialect::Dialect;
use cairn_s3::error::S3Error;
use cairn_s3::input::check_expected_owner;
use cairn_s3::operations::Operation;
use cairn_s3::route::{RequestTarget, Route};
use cairn_types::name::BucketName;
use cairn_types::namespace::root::BucketEntry;
use http::request::Parts;

use crate::api_error::ApiError;
use crate::request_engine::RequestEngine;
use crate::rules::{BucketRules, RulesCache};
use action::{HeaderAction, header_actions};
pub(crate) use bucket_access::{BucketAccess, SettingsRetries, upload_key};
use context::RequestEnvironment;
pub(crate) use permission_check::PermissionCheck;
pub(crate) use upload_conditions::completed_version;

/// Object ownership that applies if a bucket has no ownership controls. New buckets in the AWS dialect do not
/// use this default, because `CreateBucket` always stores ownership controls there.
///
/// Source: AWS, `DeleteBucketOwnershipControls`.
const DEFAULT_OWNERSHIP: Ownership = Ownership::ObjectWriter;

/// Caller of a request, with the properties of the request that ACLs and policies depend on.
#[derive(Debug)]
pub(crate) struct RequestCaller {
    /// Account that signed the request; `None` for an anonymous caller.
    identity: Option<Identity>,
    /// Names by which the `Principal` element of a policy can refer to the caller.
    names: UserNames,
    /// Canned ACL in the headers. If it is `bucket-owner-full-control` and the bucket's object ownership is
    /// `BucketOwnerPreferred`, a new object belongs to the bucket owner.
    canned_acl: Option<CannedAcl>,
    /// Whether the caller accepts the charges of a requester-pays bucket (`x-amz-request-payer`).
    accepts_charges: bool,
    /// Values of the policy condition keys for this request. They are collected on demand, because most buckets have
    /// no policy.
    conditions: LazyLock<Context, Box<dyn FnOnce() -> Context + Send>>,
}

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
            // The next four operations reject requests that contradict the bucket's other settings.
            | Operation::TagResource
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
            // Browsers send preflight requests without a signature; the bucket's CORS rules decide.
            | Operation::OptionsBucket
            | Operation::OptionsObject => Self::WithinOperation,
            _ => Self::BeforeOperation,
        }
    }
}

impl RequestCaller {
    /// Creates the caller of a request whose signature was verified, or which has none.
    pub(crate) fn new(
        verified: &Verified,
        parts: &Parts,
        route: &Route,
        environment: RequestEnvironment<'_>,
    ) -> Self {
        let identity = verified.identity();
        let names = identity.map(|identity| UserNames::new(&identity.id, &identity.tenant));
        let canned_acl = parts.headers.get("x-amz-acl");
        let canned_acl = canned_acl.and_then(|acl| acl.to_str().ok());
        let (headers, query, operation) =
            (parts.headers.clone(), route.query.clone(), route.operation);
        let (caller, method) = (verified.caller().clone(), verified.signature_method());
        let RequestEnvironment {
            client,
            encryption,
            region,
            now,
        } = environment;
        let region = region.to_owned();
        let conditions = move || {
            let environment = RequestEnvironment {
                client,
                encryption,
                region: &region,
                now,
            };
            context::request_conditions(&headers, &query, operation, (&caller, method), environment)
        };
        Self {
            names: names.unwrap_or_default(),
            canned_acl: canned_acl.and_then(|acl| CannedAcl::parse(acl.trim())),
            accepts_charges: (parts.headers.get("x-amz-request-payer"))
                .is_some_and(|payer| payer == "requester"),
            conditions: LazyLock::new(Box::new(conditions)),
            identity: identity.cloned(),
        }
    }

    /// Returns the id of the caller's account; `None` for an anonymous caller.
    pub(crate) fn account(&self) -> Option<&CanonicalId> {
        self.identity.as_ref().map(|identity| &identity.id)
    }

    /// Authorizes an action that does not depend on an existing bucket: creating a bucket, or listing the
    /// caller's buckets.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(crate) fn authorize(&self, action: Action, resource: Resource<'_>) -> Result<(), ApiError> {
        let decision = decide(&IamRequest {
            requester: &self.requester(),
            action,
            resource,
            bucket: None,
            object: None,
            context: &self.conditions,
        });
        tracing::debug!(%action, %decision, "authorization decided");
        match decision {
            Decision::Allow(_) => Ok(()),
            Decision::Deny(_) => Err(Code::AccessDenied.into()),
        }
    }

    /// Converts the caller to the form that the IAM function `decide` takes.
    fn requester(&self) -> Requester<'_> {
        match &self.identity {
            None => Requester::Anonymous,
            Some(identity) => Requester::Principal(Principal {
                owner: &identity.id,
                account: &self.names.tenant,
                arns: &self.names.arns,
                permissions: if identity.is_root {
                    IdentityPermissions::ClusterRoot
                } else {
                    IdentityPermissions::Account
                },
            }),
        }
    }
}

/// Authorizes each request against the rules of its bucket. Clones share the cache of rules.
#[derive(Debug, Clone)]
pub(crate) struct Authorizer {
    dialect: Dialect,
    rules: RulesCache,
}

impl Authorizer {
    /// Creates an authorizer with an empty cache.
    pub(crate) fn new(dialect: Dialect) -> Self {
        Self {
            dialect,
            rules: RulesCache::default(),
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
        &self,
        caller: RequestCaller,
        parts: &Parts,
        route: &Route,
        engine: &RequestEngine,
    ) -> Result<AuthorizedRequest, ApiError> {
        let caller = Arc::new(caller);
        let name = match &route.target {
            RequestTarget::Service => {
                self.authorize_service(&caller, route)?;
                return Ok(AuthorizedRequest {
                    caller,
                    bucket: None,
                });
            }
            RequestTarget::Bucket(bucket) if route.operation == Operation::CreateBucket => {
                authorize_create_bucket(&caller, parts, route, bucket)?;
                return Ok(AuthorizedRequest {
                    caller,
                    bucket: None,
                });
            }
            RequestTarget::Bucket(bucket) | RequestTarget::Object(bucket, _) => bucket,
        };
        let access = self.bucket_access(&caller, name, engine).await?;
        let owner = &access.entry().owner;
        if !route.allows_tenant(split_tenant(owner).0) {
            return Err(Code::NoSuchBucket.into());
        }
        check_expected_owner(&parts.headers, owner)?;
        self.check_anonymous_upload(&caller, route)?;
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

    /// Rejects `CreateMultipartUpload` without a signature, unless the dialect allows it.
    fn check_anonymous_upload(&self, caller: &RequestCaller, route: &Route) -> Result<(), S3Error> {
        let is_anonymous_upload =
            caller.identity.is_none() && route.operation == Operation::CreateMultipartUpload;
        if is_anonymous_upload && !self.dialect.allows_anonymous_multipart_uploads() {
            let message =
                "Anonymous users cannot initiate multipart uploads.  Please authenticate.";
            return Err(S3Error::with_message(Code::AccessDenied, message));
        }
        Ok(())
    }

    /// Authorizes a request for the service itself, such as `ListBuckets`. Allows anonymous callers to list
    /// buckets if the dialect returns an empty list to them.
    fn authorize_service(&self, caller: &RequestCaller, route: &Route) -> Result<(), ApiError> {
        let is_anonymous_list =
            caller.identity.is_none() && route.operation == Operation::ListBuckets;
        if is_anonymous_list && self.dialect.lists_no_buckets_to_anonymous() {
            return Ok(());
        }
        caller.authorize(route.operation.row().action, Resource::Service)
    }

    /// Creates a `BucketAccess` for the caller, using the bucket's cached rules if there are any. Does not
    /// check any permission yet.
    ///
    /// # Errors
    /// `NoSuchBucket`, or the metadata is unavailable.
    pub(crate) async fn bucket_access(
        &self,
        caller: &Arc<RequestCaller>,
        name: &BucketName,
        engine: &RequestEngine,
    ) -> Result<Arc<BucketAccess>, ApiError> {
        let entry = engine.get().buckets().lookup(name).await?;
        let (bucket, is_fresh) = match self.rules.get(entry.bucket) {
            Some(rules) => ((entry, rules), false),
            None => (self.fetch_rules(name, engine).await?, true),
        };
        let access = BucketAccess::new(
            self.clone(),
            Arc::clone(caller),
            engine.clone(),
            bucket,
            is_fresh,
        );
        Ok(Arc::new(access))
    }

    /// Fetches the current rules of a bucket and caches them. Unchanged settings are not parsed again.
    async fn fetch_rules(
        &self,
        name: &BucketName,
        engine: &RequestEngine,
    ) -> Result<(Arc<BucketEntry>, Arc<BucketRules>), ApiError> {
        let engine = engine.get();
        let buckets = engine.buckets();
        let entry = buckets.lookup(name).await?;
        let current = buckets.settings(&entry).await?.value;
        if let Some(cached) = self.rules.get(current.bucket.bucket)
            && cached.settings == current.settings
        {
            return Ok((current.bucket, cached));
        }
        let rules = BucketRules::parse(&current.bucket, current.settings, DEFAULT_OWNERSHIP)?;
        let rules = Arc::new(rules);
        self.rules.insert(current.bucket.bucket, &rules);
        Ok((current.bucket, rules))
    }
}

/// Authorizes `CreateBucket`, including the settings in its headers. If the path names a tenant, it must be
/// the caller's.
fn authorize_create_bucket(
    caller: &RequestCaller,
    parts: &Parts,
    route: &Route,
    bucket: &BucketName,
) -> Result<(), ApiError> {
    let for_headers = header_actions(route.operation, &parts.headers);
    let for_headers = for_headers.into_iter().map(HeaderAction::action);
    for action in std::iter::once(route.operation.row().action).chain(for_headers) {
        caller.authorize(action, Resource::Bucket(bucket))?;
    }
    let (tenant, _) = split_tenant(caller.account().map_or("", CanonicalId::as_str));
    if !route.allows_tenant(tenant) {
        return Err(Code::AccessDenied.into());
    }
    Ok(())
}
