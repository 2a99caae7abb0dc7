//! Caller of a request, and the decisions that depend on no bucket's rules.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use cairn_identity::Signer;
use cairn_import::ReadOfCopy;
use cairn_policy::acl::CannedAcl;
use cairn_policy::authorization::{Decision, Request as IamRequest, StepBudget, decide_within};
use cairn_policy::context::Context;
use cairn_policy::policy::Policy;
use cairn_policy::requester::Requester;
use cairn_policy::{Action, CanonicalId, Identity, Resource};
use cairn_runtime::slots::Claimant;
use cairn_runtime::{Mutex, timer_now};
use cairn_s3::auth::Verified;
use cairn_s3::body::PayloadForm;
use cairn_s3::compatibility::Compatibility;
use cairn_s3::operations::Operation;
use cairn_s3::route::{RequestTarget, Route};
use cairn_types::namespace::feed::{ChangeKind, ChangeOrigin};
use cairn_types::time::Timestamp;
use http::HeaderValue;
use http::request::Parts;
use tokio::time::Instant;

use super::context::{self, RequestEnvironment};
use super::denial::denied;
use crate::api_error::ApiError;
use crate::local_call::ReplicationCredential;
use crate::pipeline::HOST_ID;
use crate::rate_limit::RateClass;
use crate::request_id::HttpRequestId;
use crate::rules::BucketRules;

/// Steps of policy evaluation after which a request lets others run: a few hundred microseconds.
const YIELD_STEPS: usize = 100_000;

/// Caller of a request, with the properties of the request that ACLs and policies depend on.
#[derive(Debug)]
pub(crate) struct RequestCaller {
    /// User or session that signed the request; `None` for an anonymous caller.
    pub(super) identity: Option<Arc<Identity>>,
    /// Key or session of `identity`; `None` also for background work.
    pub(crate) signer: Option<Arc<Signer>>,
    pub(crate) authenticated_at: Instant,
    /// Replaces `identity` and the time of the request in all decisions, once the request has been rechecked.
    renewal: Mutex<Option<Renewal>>,
    region: Arc<str>,
    /// Decisions for the caller's client. `BucketAccess::compatibility` adds the origin of a bucket.
    pub(super) compatibility: Compatibility,
    /// Canned ACL in the headers. If it is `bucket-owner-full-control` and the bucket's object ownership is
    /// `BucketOwnerPreferred`, a new object belongs to the bucket owner.
    pub(super) canned_acl: Option<CannedAcl>,
    /// Whether the caller accepts the charges of a requester-pays bucket (`x-amz-request-payer`).
    pub(super) accepts_charges: bool,
    /// Whether the request's method can change objects.
    pub(super) may_change: bool,
    /// Whether the request is from this cluster's own replication.
    pub(super) is_replication: bool,
    /// Present if the comparison of an import reads a copy.
    pub(crate) read_of_copy: Option<ReadOfCopy>,
    pub(super) client: Option<IpAddr>,
    /// Bucket or object that the request addresses.
    pub(crate) target: RequestTarget,
    /// Limit on the work of all decisions about the request.
    pub(crate) budget: StepBudget,
    steps_since_yield: AtomicUsize,
    /// Id of an S3 request, and its operation before a form became a `PutObject`.
    request: Option<(HttpRequestId, Operation)>,
    /// Values of the policy condition keys for this request. They are collected on demand, because most policies
    /// have no conditions.
    conditions: LazyLock<Context, Box<dyn FnOnce() -> Context + Send>>,
}

/// Result of the latest look-up of a caller whose request stays open.
#[derive(Debug)]
struct Renewal {
    identity: Option<Arc<Identity>>,
    now: Timestamp,
}

impl RequestCaller {
    /// Creates the caller of a request whose signature was verified, or which has none.
    pub(crate) fn new(
        verified: &Verified,
        parts: &Parts,
        route: &Route,
        environment: RequestEnvironment<'_>,
        compatibility: Compatibility,
    ) -> Self {
        let canned_acl = parts.headers.get("x-amz-acl");
        let canned_acl = canned_acl.and_then(|acl| acl.to_str().ok());
        let mut headers = parts.headers.clone();
        let query = route.query.clone();
        let operation = route.operation;
        // A hash that is not verified, such as one in a form, must not satisfy a condition.
        if verified.payload() == PayloadForm::Unsigned
            && headers.contains_key("x-amz-content-sha256")
        {
            headers.insert(
                "x-amz-content-sha256",
                HeaderValue::from_static("UNSIGNED-PAYLOAD"),
            );
        }
        let method = verified.signature_method();
        let presigned_at = verified.presigned_at();
        let RequestEnvironment {
            client,
            encryption,
            region,
            now,
        } = environment;
        let region = Arc::<str>::from(region);
        let shared_region = Arc::clone(&region);
        let conditions = move || {
            let environment = RequestEnvironment {
                client,
                encryption,
                region: &shared_region,
                now,
            };
            let mut keys =
                context::request_conditions(&headers, &query, operation, method, environment);
            if let Some(signed) = presigned_at {
                context::add_signature_age(&mut keys, signed, now);
            }
            keys
        };
        Self {
            may_change: !parts.method.is_safe(),
            is_replication: parts.extensions.get::<ReplicationCredential>().is_some(),
            read_of_copy: parts.extensions.get().copied(),
            client,
            signer: None,
            authenticated_at: timer_now(),
            renewal: Mutex::default(),
            request: None,
            target: route.target.clone(),
            budget: StepBudget::default(),
            steps_since_yield: AtomicUsize::new(0),
            region,
            compatibility,
            canned_acl: canned_acl.and_then(|acl| CannedAcl::parse(acl.trim())),
            accepts_charges: (parts.headers.get("x-amz-request-payer"))
                .is_some_and(|payer| payer == "requester"),
            conditions: LazyLock::new(Box::new(conditions)),
            identity: verified.caller().identity().cloned(),
        }
    }

    /// Creates the caller for decisions outside any request. It has no headers, and counts as signed in the usual way.
    pub(crate) fn of_background_work(
        identity: Arc<Identity>,
        target: RequestTarget,
        environment: RequestEnvironment<'_>,
        compatibility: Compatibility,
    ) -> Self {
        let mut conditions = context::environment_conditions(&http::HeaderMap::new(), environment);
        context::add_usual_signature(&mut conditions);
        Self {
            identity: Some(identity),
            signer: None,
            authenticated_at: timer_now(),
            renewal: Mutex::default(),
            region: environment.region.into(),
            compatibility,
            canned_acl: None,
            accepts_charges: false,
            may_change: false,
            // No permission is implied: only the writes of replication have such permissions.
            is_replication: false,
            read_of_copy: None,
            client: environment.client,
            target,
            budget: StepBudget::default(),
            steps_since_yield: AtomicUsize::new(0),
            request: None,
            conditions: LazyLock::new(Box::new(move || conditions)),
        }
    }

    /// Adds the id and the operation of an S3 request, for `origin`.
    pub(crate) const fn with_request(mut self, id: HttpRequestId, operation: Operation) -> Self {
        self.request = Some((id, operation));
        self
    }

    /// Adds the key or session that has signed the request.
    pub(crate) fn with_signer(mut self, signer: Option<Arc<Signer>>) -> Self {
        self.signer = signer;
        self
    }

    /// Returns the holder of the caller's share of bounded pools.
    pub(crate) fn claimant(&self) -> Claimant {
        let signer = self.signer.as_deref();
        signer.map_or(Claimant::Anonymous, Signer::claimant)
    }

    /// Returns the class of the request for the limits on rates. An anonymous caller administers nothing.
    pub(crate) fn rate_class(&self) -> RateClass {
        match self.request {
            Some((_, operation)) if self.identity.is_some() => RateClass::of(operation),
            _ => RateClass::Data,
        }
    }

    /// Makes all further decisions use this identity and this time.
    pub(crate) fn renew(&self, identity: Option<Arc<Identity>>, now: Timestamp) {
        *self.renewal.lock() = Some(Renewal { identity, now });
        self.budget.refill();
    }

    /// Returns the identity with the latest known policies; `None` for an anonymous caller.
    pub(crate) fn current_identity(&self) -> Option<Arc<Identity>> {
        match &*self.renewal.lock() {
            Some(renewal) => renewal.identity.clone(),
            None => self.identity.clone(),
        }
    }

    /// Returns the condition keys of the request, for the policy of a resource outside S3.
    pub(crate) fn all_conditions(&self) -> &Context {
        &self.conditions
    }

    /// Describes the request for the change feed.
    pub(crate) fn origin(&self) -> ChangeOrigin {
        let (id, operation) = self.request.unzip();
        ChangeOrigin {
            principal: self
                .identity
                .as_deref()
                .map_or("", Identity::user_id)
                .to_owned(),
            source_ip: self.client,
            request_id: id.map_or_default(|id| id.to_string()),
            host_id: HOST_ID.to_owned(),
            created_by: match operation {
                Some(Operation::PostObject) => Some(ChangeKind::Post),
                Some(Operation::CopyObject | Operation::RenameObject) => Some(ChangeKind::Copy),
                _ => None,
            },
        }
    }

    /// Returns the user or session that signed the request; `None` for an anonymous caller.
    pub(crate) fn identity(&self) -> Option<&Identity> {
        self.identity.as_deref()
    }

    /// Returns the owner of the buckets that the caller creates; `None` for an anonymous caller.
    /// IAM users and sessions share this id with their account's root, so it proves no permission.
    pub(crate) fn account(&self) -> Option<&CanonicalId> {
        self.identity.as_ref().map(|identity| &identity.id)
    }

    /// Returns the owner in whose name the caller writes to a bucket; `None` for an anonymous caller.
    pub(crate) fn writer<'a>(&'a self, rules: &'a BucketRules) -> Option<&'a CanonicalId> {
        Some(rules.as_iam_bucket().writer(self.identity.as_ref()?))
    }

    /// Whether the caller is the cluster's root user or one of its sessions.
    pub(crate) fn acts_for_cluster_root(&self) -> bool {
        self.identity
            .as_deref()
            .is_some_and(Identity::acts_for_cluster_root)
    }

    /// Whether the caller has an identity policy, a boundary or a session policy.
    pub(super) fn has_policies(&self) -> bool {
        self.current_identity()
            .is_some_and(|identity| identity.has_policies())
    }

    /// Returns the region of the server.
    pub(crate) fn region(&self) -> &str {
        &self.region
    }

    /// Whether the request goes on after a denial, to decide about its other entries.
    pub(super) const fn is_bulk_request(&self) -> bool {
        matches!(self.request, Some((_, Operation::DeleteObjects)))
    }

    /// Whether the request is a listing that can show the metadata of its objects.
    pub(super) const fn is_listing(&self) -> bool {
        matches!(
            self.request,
            Some((_, Operation::ListObjectsV2 | Operation::ListObjectVersions))
        )
    }

    /// Decides within the budget of the request.
    pub(super) fn decide(&self, request: &IamRequest<'_>) -> Decision {
        let available = self.budget.left();
        let decision = decide_within(request, &self.budget);
        self.steps_since_yield.fetch_add(
            available.saturating_sub(self.budget.left()),
            Ordering::Relaxed,
        );
        decision
    }

    /// Lets other requests run if the decisions since the last time have been costly.
    pub(super) async fn yield_after_work(&self) {
        if self.steps_since_yield.load(Ordering::Relaxed) > YIELD_STEPS {
            self.steps_since_yield.store(0, Ordering::Relaxed);
            tokio::task::yield_now().await;
        }
    }

    /// Authorizes an action by the permissions from the caller's own account alone, such as creating a bucket.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(crate) fn authorize(
        &self,
        action: Action,
        resource: Resource<'_>,
        conditions: &Context,
    ) -> Result<(), ApiError> {
        let identity = self.current_identity();
        let request = IamRequest {
            requester: &identity.as_deref().into(),
            action,
            resource,
            bucket: None,
            object: None,
            context: &self.conditions(None, conditions),
        };
        let decision = self.decide(&request);
        tracing::debug!(%action, %decision, "authorization decided");
        match decision {
            Decision::Allow(_) => Ok(()),
            Decision::Deny(reason) => Err(denied(self, &request, &reason)),
        }
    }

    /// Decides an action on the service itself, without recording a denial.
    pub(crate) fn decide_on_service(&self, action: Action) -> Decision {
        self.decide(&IamRequest {
            requester: &self.requester(),
            action,
            resource: Resource::Service,
            bucket: None,
            object: None,
            context: &self.conditions(None, &Context::new()),
        })
    }

    /// Whether a policy of the caller or the policy of a bucket has a condition or a variable.
    fn needs_context(&self, bucket_policy: Option<&Policy>) -> bool {
        bucket_policy.is_some_and(Policy::needs_context)
            || self
                .identity
                .as_deref()
                .is_some_and(Identity::needs_context)
    }

    /// Returns the condition keys of the request's head, overridden by `further`. Leaves out the former if no
    /// policy can refer to them.
    pub(super) fn conditions<'a>(
        &'a self,
        bucket_policy: Option<&Policy>,
        further: &'a Context,
    ) -> Cow<'a, Context> {
        let renewed_at = self.renewal.lock().as_ref().map(|renewal| renewal.now);
        if renewed_at.is_none() && !self.needs_context(bucket_policy) {
            return Cow::Borrowed(further);
        }
        let mut conditions = Cow::Borrowed(&*self.conditions);
        if let Some(now) = renewed_at {
            conditions.to_mut().overlay(&context::time_conditions(now));
        }
        if *further != Context::new() {
            conditions.to_mut().overlay(further);
        }
        conditions
    }

    /// Converts the caller to the form that the IAM function `decide` takes.
    pub(super) fn requester(&self) -> Requester<'_> {
        self.identity.as_deref().into()
    }
}
