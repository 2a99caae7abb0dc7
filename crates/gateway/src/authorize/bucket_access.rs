//! Permission checks for one request on one bucket. Tracks the bucket's rules and the permissions granted so
//! far, and provides the settings guard.

mod again;
mod effective;
mod import;
mod key_use;
mod listed;
mod new_key;
mod prefix;
mod rates;
mod rename;
mod replication;
mod stored;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use cairn_engine::Engine;
use cairn_identity::DEFAULT_ACCOUNT;
use cairn_policy::authorization::{AllowReason, Decision, DenyReason, Request as IamRequest};
use cairn_policy::context::Context;
use cairn_policy::{Action, CanonicalId};
use cairn_runtime::Mutex;
use cairn_s3::code::Code;
use cairn_s3::compatibility::Compatibility;
use cairn_s3::input::{UploadInput, bypasses_governance};
use cairn_s3::operations::Operation;
use cairn_s3::route::Route;
use cairn_s3::xml::switches::Payer;
use cairn_types::id::BucketId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::SettingsGuard;
use cairn_types::namespace::data::{RequestedBytes, UploadKey};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::ObjectVersion;
use cairn_types::settings::ObjectSettings;
use cairn_types::tag::Tags;
use cairn_types::version::NamedVersion;
use http::HeaderMap;

use super::action::{BYPASS_GOVERNANCE, compares_etag, header_actions, versioned_action};
use super::context::tag_conditions;
use super::denial::denied;
use super::kms::KeyUse;
use super::permission_check::{ObjectAttributes, PermissionCheck};

use super::{Authorizer, RequestCaller};
use crate::acl::RequestedSettings;
use crate::api_error::{ApiError, UnavailableReason};
use crate::rules::BucketRules;
use effective::Write;

/// Maximum number of times that one metadata call is retried after the bucket's settings have changed.
const SETTINGS_RETRIES_MAX: usize = 8;

/// Permission checker for one request on one bucket.
///
/// Checks the permissions that the request needs, and remembers those that were granted. If the metadata node
/// refuses a call because the bucket's settings have changed, all granted permissions are checked again with
/// the new rules. `refresh_rules` alone does not check them again.
pub(crate) struct BucketAccess {
    authorizer: Arc<Authorizer>,
    caller: Arc<RequestCaller>,
    engine: Engine,
    state: Mutex<AccessState>,
    /// Write to this bucket that the request performs.
    write: OnceLock<Write>,
    /// Id that the bucket must have, if a later bucket of the same name must not get the request.
    expected: OnceLock<BucketId>,
    /// Bytes of an object that the request reads. Their parts are looked up together with the version.
    requested: OnceLock<RequestedBytes>,
    /// Whether the request has been counted toward the rates of the bucket and of its owner.
    is_charged: AtomicBool,
    /// Whether the upload was authorized without its ACL, which therefore must not take effect.
    ignores_acl: AtomicBool,
}

#[derive(Clone)]
struct AccessState {
    entry: Arc<BucketEntry>,
    rules: Arc<BucketRules>,
    /// Whether the rules were fetched after the request began. Once true, it stays true.
    is_fresh: bool,
    /// Permissions granted so far, for `SettingsRetries::reauthorize`.
    granted: Vec<PermissionCheck>,
    /// Condition keys from the bucket's default encryption or from the upload, which override those of the headers.
    effective: Option<Arc<Context>>,
    /// Bucket that a copy reads from.
    copy_source: Option<Arc<BucketAccess>>,
    /// Permissions on KMS keys granted so far, each with the access to an object that it serves.
    key_uses: Vec<(KeyUse, Option<PermissionCheck>)>,
}

/// Retry counter for a metadata call that is refused because the bucket's settings have changed.
#[derive(Debug, Default)]
pub(crate) struct SettingsRetries {
    count: usize,
}

impl AccessState {
    fn guard(&self) -> SettingsGuard {
        SettingsGuard {
            bucket: self.entry.bucket,
            settings: self.rules.epoch(),
        }
    }
}

impl BucketAccess {
    /// Creates a permission checker from a bucket's entry and rules. `is_fresh` is true if the rules were
    /// fetched after the request began.
    pub(super) fn new(
        authorizer: Arc<Authorizer>,
        caller: Arc<RequestCaller>,
        engine: Engine,
        (entry, rules): (Arc<BucketEntry>, Arc<BucketRules>),
        is_fresh: bool,
    ) -> Self {
        Self {
            is_charged: AtomicBool::new(caller.read_of_copy.is_some()),
            ignores_acl: AtomicBool::new(false),
            authorizer,
            caller,
            engine,
            write: OnceLock::new(),
            expected: OnceLock::new(),
            requested: OnceLock::new(),
            state: Mutex::new(AccessState {
                entry,
                rules,
                is_fresh,
                granted: Vec::new(),
                effective: None,
                copy_source: None,
                key_uses: Vec::new(),
            }),
        }
    }

    pub(crate) const fn caller(&self) -> &Arc<RequestCaller> {
        &self.caller
    }

    /// Returns the engine without a settings guard.
    pub(crate) const fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Returns the bucket's entry in the cluster's directory of buckets.
    pub(crate) fn entry(&self) -> Arc<BucketEntry> {
        Arc::clone(&self.state.lock().entry)
    }

    /// Returns the values by which a request can name the expected owner of a bucket. The number of the
    /// default account does not match the bucket of another standalone user, because any such user could have
    /// taken the bucket's name.
    pub(crate) fn owner_ids<'a>(&self, bucket: &'a BucketEntry) -> [&'a str; 2] {
        let root = &self.authorizer.identities.config().root.identity;
        let mut trusted = std::iter::once(root).chain(&self.caller.identity);
        let is_default =
            trusted.any(|user| user.id.as_str() == bucket.owner && user.account().is_default());
        [
            &bucket.owner,
            if is_default {
                DEFAULT_ACCOUNT
            } else {
                &bucket.owner
            },
        ]
    }

    /// Returns the bucket rules that this request currently uses for permission checks.
    pub(crate) fn rules(&self) -> Arc<BucketRules> {
        Arc::clone(&self.state.lock().rules)
    }

    /// Returns the decisions for this request and this bucket, by the rules now in use.
    pub(crate) fn compatibility(&self) -> Compatibility {
        let origin = self.state.lock().rules.origin;
        self.caller.compatibility.for_bucket(origin)
    }

    /// Returns an engine with a settings guard, and the bucket's entry to pass to that engine's methods. The
    /// methods fail with `SettingsChanged` if the bucket's settings have changed since the rules in use were
    /// fetched. If the bucket has a change feed, the engine also names the request as the origin of its changes.
    pub(crate) fn guarded_engine(&self) -> (Engine, Arc<BucketEntry>) {
        let state = self.state.lock();
        let mut engine = self.engine.guarded(state.guard());
        if self.caller.may_change && state.rules.settings.has_change_feed() {
            engine = engine.with_origin(Arc::new(self.caller.origin()));
        }
        (engine, Arc::clone(&state.entry))
    }

    /// Runs a metadata call under the settings guard. If the bucket's settings have changed, authorizes the
    /// request again and repeats the call.
    ///
    /// # Errors
    /// Those of the call and of `refresh_rules`; `AccessDenied` if the new settings no longer allow the
    /// request.
    pub(crate) async fn retry_on_settings_change<T, F>(
        &self,
        call: impl Fn(Engine, Arc<BucketEntry>) -> F,
    ) -> Result<T, ApiError>
    where
        F: Future<Output = Result<T, ApiError>>,
    {
        let mut retries = SettingsRetries::default();
        loop {
            let (engine, bucket) = self.guarded_engine();
            match call(engine, bucket).await {
                Ok(value) => return Ok(value),
                Err(error) => retries.reauthorize(self, error).await?,
            }
        }
    }

    /// Runs `authorize_all`, which authorizes each item of a request and tolerates denials. If the rules in
    /// use change meanwhile, forgets all granted permissions and runs it again, so that one version of the
    /// rules decides about all items.
    ///
    /// # Errors
    /// Those of `authorize_all` and `check_payer`; or the bucket's settings change too often.
    pub(crate) async fn authorize_by_same_rules<T, F>(
        &self,
        authorize_all: impl Fn() -> F,
    ) -> Result<T, ApiError>
    where
        F: Future<Output = Result<T, ApiError>>,
    {
        for _ in 0..=SETTINGS_RETRIES_MAX {
            let guard = self.state.lock().guard();
            let items = authorize_all().await?;
            if self.state.lock().guard() == guard {
                return Ok(items);
            }
            self.state.lock().granted.clear();
            self.check_payer().await?;
        }
        let cause = "the bucket's settings keep changing";
        Err(ApiError::unavailable(
            UnavailableReason::SettingsChanged,
            &cause,
        ))
    }

    /// Checks a permission, and remembers it for `SettingsRetries::reauthorize` if it is granted. If cached
    /// rules deny it, fetches the current rules and decides again, also about the permissions granted before.
    ///
    /// # Errors
    /// `AccessDenied`, `MethodNotAllowed` for a granted action that is reserved for the bucket owner, or the
    /// metadata is unavailable.
    pub(crate) async fn authorize(&self, check: PermissionCheck) -> Result<AllowReason, ApiError> {
        let (mut decision, is_fresh) = self.decide_effect(&check).await?;
        if !decision.is_allowed() && !is_fresh {
            self.refresh_and_reauthorize().await?;
            decision = self.decide_effect(&check).await?.0;
        }
        tracing::debug!(action = %check.action, %decision, "authorization decided");
        match decision {
            Decision::Allow(grant) => {
                // Stored first, because the permission is checked again after a wait.
                self.state.lock().granted.push(check);
                self.charge_once().await?;
                Ok(grant)
            }
            Decision::Deny(reason) => Err(self.denied(&check, &reason)),
        }
    }

    /// Whether the caller may also perform `action` on a version that was looked up under the settings guard.
    /// `named` is the version id in the request.
    pub(crate) fn allows(
        &self,
        action: Action,
        object: &ObjectVersion,
        named: Option<NamedVersion>,
    ) -> bool {
        self.decide(&self.check_on(action, object, named))
            .0
            .is_allowed()
    }

    /// Whether a `Deny` statement covers an action on the bucket.
    pub(crate) fn denies(&self, action: Action) -> bool {
        let (decision, _) = self.decide(&PermissionCheck::on_bucket(action));
        matches!(decision, Decision::Deny(reason) if reason.is_explicit())
    }

    /// Returns the check for `action`, or for its versioned variant if the request has `named` the version.
    pub(crate) fn check_on(
        &self,
        action: Action,
        object: &ObjectVersion,
        named: Option<NamedVersion>,
    ) -> PermissionCheck {
        PermissionCheck::on_object(versioned_action(action, named.is_some()), &object.key)
            .with_version(named)
            .with_object(object, &self.rules().owner)
    }

    /// Whether the request sets an ACL, or has a permission only through one under the rules now in use.
    pub(crate) fn needs_acl(&self) -> bool {
        let (granted, has_acls) = {
            let state = self.state.lock();
            (state.granted.clone(), state.rules.ownership.has_acls())
        };
        granted.iter().any(|check| {
            let action = check.action.as_str();
            let by_acl = || matches!(self.decide(check).0, Decision::Allow(AllowReason::Acl(_)));
            (action.starts_with("s3:Put") && action.ends_with("Acl")) || (has_acls && by_acl())
        })
    }

    /// Authorizes an operation from the request's head. Also checks the extra permissions that headers
    /// require, including the one to bypass governance retention in `DeleteObject`. For an ETag condition,
    /// may look up the object: see `authorize_etag_comparison`.
    ///
    /// # Errors
    /// Those of `authorize` and of `authorize_etag_comparison`.
    pub(super) async fn authorize_operation(
        &self,
        route: &Route,
        headers: &HeaderMap,
    ) -> Result<(), ApiError> {
        if let Some(write) = Write::of(route) {
            self.write.get_or_init(|| write);
            self.derive_conditions().await?;
        }
        let check = |action| PermissionCheck {
            key: route.target.key().cloned(),
            ..PermissionCheck::on_bucket(action)
        };
        let names_version = route.query.contains("versionId");
        let action = versioned_action(route.operation.row().action, names_version);
        let grant = self.authorize(check(action)).await?;
        for header_action in header_actions(route.operation, headers) {
            if Box::pin(self.waives(header_action.action())).await? {
                continue;
            }
            self.authorize_setting(
                check(header_action.action()),
                header_action.is_included_in(&grant),
            )
            .await?;
        }
        let bypasses_governance = route.operation == Operation::DeleteObject
            && names_version
            && bypasses_governance(headers);
        if bypasses_governance {
            self.authorize(check(BYPASS_GOVERNANCE)).await?;
        }
        if let Some(key) = route.target.key()
            && compares_etag(route.operation, headers)
        {
            // Only deletions compare the ETag of a named version, and they reject a malformed id.
            let version = (route.query.get("versionId"))
                .filter(|_| route.operation == Operation::DeleteObject)
                .and_then(|id| NamedVersion::parse(id).ok());
            // Boxed, so that the look-up does not enlarge the future of every request.
            Box::pin(self.authorize_etag_comparison(key, version, &Context::new())).await?;
        }
        Ok(())
    }

    /// Authorizes a copy again with the tags that it takes over from its source, as if the request had them.
    ///
    /// # Errors
    /// Those of `authorize`.
    pub(crate) async fn authorize_copied_tags(
        &self,
        key: &ObjectKey,
        tags: &Tags,
    ) -> Result<(), ApiError> {
        if tags.is_empty() {
            return Ok(());
        }
        let conditions = tag_conditions(tags);
        let [write, tagging] =
            [Operation::CopyObject, Operation::PutObjectTagging].map(|operation| {
                PermissionCheck::on_object(operation.row().action, key).with_conditions(&conditions)
            });
        let is_included = matches!(self.authorize(write).await?, AllowReason::Acl(_));
        self.authorize_setting(tagging, is_included).await
    }

    /// Authorizes a setting of a new object. If the setting `is_included` in the write permission of an ACL,
    /// it needs no other grant of the bucket, but can still be denied.
    async fn authorize_setting(
        &self,
        mut check: PermissionCheck,
        is_included: bool,
    ) -> Result<(), ApiError> {
        check.object = Some(ObjectAttributes::private(&self.new_object_owner()));
        check.is_included_in_write = is_included;
        self.authorize(check).await.map(drop)
    }

    /// Rejects anonymous callers that lack permission for `action`. Runs before the list of objects is read from
    /// the request's body. If the bucket has a policy, this rejects nobody, because the permission may depend on
    /// the object. The operation still has to authorize each object.
    ///
    /// # Errors
    /// `AccessDenied`, or the metadata is unavailable.
    pub(crate) async fn precheck_bulk_action(&self, action: Action) -> Result<(), ApiError> {
        let has_policy = || self.rules().as_iam_bucket().policy.is_some();
        if has_policy() || self.caller.identity.is_some() {
            return Ok(());
        }
        match self.authorize(PermissionCheck::on_bucket(action)).await {
            Err(_) if has_policy() => Ok(()),
            decided => decided.map(drop),
        }
    }

    /// Returns the owner, ACL, tags and lock to store with a new object. If cached rules reject the ACL,
    /// fetches the current rules and decides again.
    ///
    /// # Errors
    /// The bucket does not accept the ACL, the current rules deny the request, or the metadata is unavailable.
    pub(crate) async fn new_object_settings(
        &self,
        requested: &RequestedSettings,
    ) -> Result<ObjectSettings, ApiError> {
        let owner_and_acl = || {
            let rules = self.rules();
            // With ACLs disabled, the bucket owner owns all objects, so root writes on the owner's behalf.
            let writer = if self.caller.acts_for_cluster_root() && !rules.ownership.has_acls() {
                Some(&rules.owner)
            } else {
                self.caller.writer(&rules)
            };
            rules.new_object_owner_and_acl(writer, &requested.acl)
        };
        let is_fresh = self.state.lock().is_fresh;
        let mut accepted = owner_and_acl();
        if accepted.is_err() && !is_fresh {
            self.refresh_and_reauthorize().await?;
            accepted = owner_and_acl();
        }
        let (mut owner, acl) = accepted?;
        if self.caller.identity.is_none() {
            owner = self.anonymous_owner();
        }
        Ok(ObjectSettings {
            owner,
            acl,
            tags: requested.tags.clone(),
            lock: requested.lock,
            replication: requested.replication.clone(),
        })
    }

    /// Returns the owner of a new delete marker; `None` means the bucket owner.
    pub(crate) fn delete_marker_owner(&self) -> Option<CanonicalId> {
        let owner = self.new_object_owner();
        (owner != self.rules().owner).then_some(owner)
    }

    /// Returns the owner of an object that the caller creates. Objects of anonymous callers belong to the
    /// bucket owner.
    fn new_object_owner(&self) -> CanonicalId {
        let rules = self.rules();
        let writer = self.caller.writer(&rules);
        let canned_acl = self.caller.canned_acl;
        let owner = (rules.ownership).owner_of_new(writer, &rules.owner, canned_acl);
        owner.clone()
    }

    /// Rejects a request to a requester-pays bucket if the caller has to accept the charges and has not. See
    /// `has_payer`.
    ///
    /// # Errors
    /// `AccessDenied`, or the metadata is unavailable.
    ///
    /// Source: AWS, "Using Requester Pays general purpose buckets".
    pub(crate) async fn check_payer(&self) -> Result<(), ApiError> {
        if !self.has_payer() && !self.state.lock().is_fresh {
            self.refresh_rules().await?;
        }
        if self.has_payer() {
            Ok(())
        } else {
            Err(Code::AccessDenied.into())
        }
    }

    /// Returns whether the caller has accepted the charges of another account's requester-pays bucket.
    pub(crate) fn charges_requester(&self) -> bool {
        if !self.caller.accepts_charges {
            return false;
        }
        let rules = self.rules();
        rules.payer == Payer::Requester && self.caller.writer(&rules) != Some(&rules.owner)
    }

    /// Returns whether the charges for the request are covered, for one of these reasons:
    /// - The bucket owner pays for all requests.
    /// - The caller belongs to the bucket owner's account, or acts for the cluster's root identity.
    /// - The caller is not anonymous, and accepts the charges.
    fn has_payer(&self) -> bool {
        let rules = self.rules();
        rules.payer == Payer::BucketOwner
            || self.caller.acts_for_cluster_root()
            || self
                .caller
                .writer(&rules)
                .is_some_and(|writer| *writer == rules.owner || self.caller.accepts_charges)
    }

    /// Fetches the current rules of the bucket for all further checks. Does not repeat earlier checks.
    ///
    /// # Errors
    /// `NoSuchBucket`, or the metadata is unavailable.
    pub(crate) async fn refresh_rules(&self) -> Result<(), ApiError> {
        let name = self.entry().name.clone();
        let (entry, rules) = self.authorizer.fetch_rules(&name, &self.engine).await?;
        if self.expected.get().is_some_and(|id| *id != entry.bucket) {
            return Err(Code::NoSuchBucket.into());
        }
        let mut state = self.state.lock();
        state.entry = entry;
        state.rules = rules;
        state.is_fresh = true;
        Ok(())
    }

    /// Binds the request to the bucket with this id, whatever happens to its name. Call it before any check.
    ///
    /// # Errors
    /// Those of `refresh_rules`, which include `NoSuchBucket` if the name belongs to another bucket.
    pub(super) async fn expect_bucket(&self, id: BucketId) -> Result<(), ApiError> {
        self.expected.get_or_init(|| id);
        self.refresh_rules().await
    }

    /// Returns rules that were fetched after the request began, and uses them from now on.
    ///
    /// # Errors
    /// Those of `refresh_rules`; `AccessDenied` if these rules no longer allow the request.
    pub(crate) async fn fresh_rules(&self) -> Result<Arc<BucketRules>, ApiError> {
        if !self.state.lock().is_fresh {
            self.refresh_and_reauthorize().await?;
        }
        Ok(self.rules())
    }

    /// Fetches the current rules of the bucket, and checks the payment and all granted permissions again.
    /// The settings guard accepts the request after a refresh, so it can no longer reveal that outdated rules
    /// granted a permission.
    async fn refresh_and_reauthorize(&self) -> Result<(), ApiError> {
        self.refresh_rules().await?;
        if !self.has_payer() {
            return Err(Code::AccessDenied.into());
        }
        self.derive_conditions().await?;
        let granted = self.state.lock().granted.clone();
        for check in &granted {
            if let Decision::Deny(reason) = self.decide_effect(check).await?.0 {
                tracing::debug!(action = %check.action, "request denied after a settings change");
                return Err(self.denied(check, &reason));
            }
        }
        Ok(())
    }

    /// Evaluates `check` against the rules in use. Also returns whether those rules were fetched after the
    /// request began.
    fn decide(&self, check: &PermissionCheck) -> (Decision, bool) {
        self.with_request(check, |request, is_fresh| {
            let decision = match self.caller.decide(request) {
                Decision::Deny(reason)
                    if self.caller.is_replication
                        && !reason.is_final()
                        && replication::is_implied(request) =>
                {
                    Decision::Allow(AllowReason::Unrestricted)
                }
                Decision::Deny(reason) if check.is_included_in_write && !reason.is_final() => {
                    if self.caller.has_policies() {
                        self.caller.decide(&IamRequest {
                            bucket: None,
                            object: None,
                            ..*request
                        })
                    } else {
                        Decision::Allow(AllowReason::Unrestricted)
                    }
                }
                decision => decision,
            };
            (decision, is_fresh)
        })
    }

    /// Returns the error for a denied check.
    fn denied(&self, check: &PermissionCheck, reason: &DenyReason) -> ApiError {
        self.with_request(check, |request, _| denied(&self.caller, request, reason))
    }

    /// Calls `evaluate` with all inputs of the decision about `check`, and with `AccessState::is_fresh`.
    fn with_request<T>(
        &self,
        check: &PermissionCheck,
        evaluate: impl FnOnce(&IamRequest<'_>, bool) -> T,
    ) -> T {
        let (entry, rules, is_fresh, effective) = {
            let state = self.state.lock();
            let entry = Arc::clone(&state.entry);
            let rules = Arc::clone(&state.rules);
            (entry, rules, state.is_fresh, state.effective.clone())
        };
        let mut conditions = self
            .caller
            .conditions(rules.as_iam_bucket().policy, &check.conditions);
        if let Some(effective) = effective {
            conditions.to_mut().overlay(&effective);
        }
        if check.key.is_some() && self.caller.is_listing() {
            // A row is decided like a request for its object, which lacks these keys.
            for key in ["s3:prefix", "s3:delimiter", "s3:max-keys"] {
                conditions.to_mut().remove(key);
            }
        }
        if check.action == Operation::PutBucketTagging.row().action {
            // The request replaces or removes all tags that the bucket has.
            for (key, _) in &rules.tags {
                conditions.to_mut().add_text("aws:TagKeys", key);
            }
        }
        let identity = self.caller.current_identity();
        let requester = identity.as_deref().into();
        evaluate(
            &check.request(&requester, &entry.name, &rules, &conditions),
            is_fresh,
        )
    }
}

impl SettingsRetries {
    /// Prepares a retry of a call that failed because the bucket's settings have changed: fetches the new
    /// rules, and checks the payment and all granted permissions again.
    ///
    /// # Errors
    /// - `error` itself if it has another cause, or after `SETTINGS_RETRIES_MAX` retries
    /// - `AccessDenied` if the new rules no longer allow the request
    /// - errors of `refresh_rules`
    pub(crate) async fn reauthorize(
        &mut self,
        access: &BucketAccess,
        error: ApiError,
    ) -> Result<(), ApiError> {
        let may_retry = error.reason == Some(UnavailableReason::SettingsChanged)
            && self.count < SETTINGS_RETRIES_MAX;
        if !may_retry {
            return Err(error);
        }
        self.count += 1;
        access.refresh_and_reauthorize().await
    }
}

/// Returns the metadata key of an upload.
pub(crate) fn upload_key(bucket: &BucketEntry, input: &UploadInput) -> UploadKey {
    UploadKey {
        bucket: bucket.bucket,
        key: input.key.clone(),
        upload: input.upload,
    }
}

impl std::fmt::Debug for BucketAccess {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BucketAccess")
            .field("bucket", &self.entry().name)
            .finish_non_exhaustive()
    }
}
