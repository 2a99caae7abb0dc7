//! Authorization of a call on one snapshot of the identities.
//!
//! The caller needs the call's `admin:` action. Policies that were written for IAM must keep their meaning, so the
//! IAM actions with the same effect count too:
//!
//! - A denial of such an action is final.
//! - A policy that covers `admin:` only because it covers unknown services, by `*` or `NotAction`, grants no more
//!   than the IAM actions that it allows. The same holds for boundaries, key policies and session policies.

use std::sync::Arc;

use cairn_identity::minio::ROOT_STAND_IN;
use cairn_identity::{
    AccessKey, DEFAULT_ACCOUNT, Directory, IamRecord, IdentityService, KeyPair, KeyTerms, Kind,
    ManagedPolicy, PolicyHolder, Tag, Transaction, User,
};
use cairn_policy::authorization::{Decision, decide_action};
use cairn_policy::context::Context;
use cairn_policy::{Action, Convention, Identity, NamedPolicy, Permissions};

use super::input::Input;
use super::table::{Audience, Body, Handler};
use super::{Call, Result, error};
use crate::mapping;

/// Action of a service that does not exist.
const UNKNOWN_ACTION: Action = Action::new("unknown:Action");

/// Call that is authorized in general. Its handler must still `require` the IAM actions on its targets.
pub(super) struct Scope<'a> {
    pub(super) call: &'a Call<'a>,
    pub(super) input: &'a Input,
    pub(super) directory: &'a Directory,
    pub(super) identities: &'a IdentityService,
    caller: Arc<Identity>,
    /// Whether the caller lacks the permission, and so reaches only the caller's own user.
    pub(super) is_self_service: bool,
    /// Caller once for each layer of policies that does not name the permission, limited by that layer alone.
    wildcard_layers: Vec<Identity>,
}

impl<'a> Scope<'a> {
    pub(super) fn authorize(
        identities: &'a IdentityService,
        call: &'a Call<'a>,
        directory: &'a Directory,
        input: &'a Input,
    ) -> Result<Self> {
        let mut scope = Self {
            call,
            input,
            directory,
            identities,
            caller: identities.confirm(directory, call.signer)?,
            is_self_service: false,
            wildcard_layers: Vec::new(),
        };
        let action = call.action;
        if scope.caller.account().as_str() != DEFAULT_ACCOUNT {
            return Err(error::denied(
                "MinIO's admin API serves only the default account.",
            ));
        }
        if action.body == Body::Key && scope.is_restricted() {
            return Err(error::denied(
                "A session, or a key with a policy or an expiry, cannot create or change keys.",
            ));
        }
        let caller = Arc::clone(&scope.caller);
        let decide = |permission| decide_action(&caller, permission, "*", call.context);
        let mut permissions = action.permissions.iter().copied();
        if permissions.clone().any(|one| is_final_denial(&decide(one))) {
            return Err(error::not_permitted());
        }
        let is_within_iam = |scope: &Self| match action.counterpart {
            Some(counterpart) => scope.permits(counterpart, "*", call.context),
            None => scope.wildcard_layers.is_empty(),
        };
        if let Some(permission) = permissions.find(|one| decide(*one).is_allowed()) {
            scope.require_on_bucket(permission)?;
            scope.wildcard_layers = scope.find_wildcard_layers(permission);
            if is_within_iam(&scope) {
                return Ok(scope);
            }
        }
        scope.is_self_service = true;
        scope.wildcard_layers = Vec::new();
        let held = scope.caller.permissions();
        let has_rights = !held.policies.is_empty() || !held.grants.is_empty();
        let is_allowed = action.audience == Audience::Users
            && scope.own_user().is_some_and(User::is_from_minio)
            && held.boundary.is_none()
            && has_rights
            && !scope.is_restricted()
            && is_within_iam(&scope);
        is_allowed.then_some(scope).ok_or_else(error::not_permitted)
    }

    /// Checks an IAM action on a stored or new record.
    pub(super) fn require<R: IamRecord>(&self, action: &'static str, target: &R) -> Result<()> {
        self.require_with(action, target, self.call.context.clone())
    }

    /// Like `require`, for an ARN that need not exist. Conditions on the target's tags do not count.
    pub(super) fn reaches(&self, action: Action, arn: &str) -> bool {
        let own = self.own_user().map(|user| self.directory.arn(user));
        (!self.is_self_service || own.is_some_and(|own| own == arn))
            && self.permits(action, arn, self.call.context)
    }

    /// Checks an IAM action that changes the keys of `user`. An `admin:` action reaches the caller and the users of
    /// MinIO. Other users can have rights that MinIO's administrators lack, so IAM itself must allow the action.
    pub(super) fn require_on_keys(&self, action: &'static str, user: &User) -> Result<()> {
        self.require(action, user)?;
        if user.is_from_minio() || self.call.signer.user_id() == Some(&user.entity.id) {
            return Ok(());
        }
        let mut context = self.call.context.clone();
        context.add_resource_tags(&Tag::pairs(&user.entity.tags));
        let arn = self.directory.arn(user);
        if decide_action(&self.caller, Action::new(action), &arn, &context).is_allowed() {
            return Ok(());
        }
        Err(error::denied(&format!(
            "The user was not created through MinIO's API, so this change of keys also needs {action}."
        )))
    }

    /// Checks that no policy withholds the call's permission on the bucket that the call concerns.
    fn require_on_bucket(&self, permission: Action) -> Result<()> {
        let is_about_bucket = matches!(
            self.call.action.handler,
            Handler::GetQuota | Handler::SetQuota
        );
        let Some(bucket) = self.call.query.get("bucket").filter(|_| is_about_bucket) else {
            return Ok(());
        };
        let arn = format!("arn:aws:s3:::{bucket}");
        let decision = decide_action(&self.caller, permission, &arn, self.call.context);
        let is_allowed = decision.is_allowed();
        is_allowed.then_some(()).ok_or_else(error::not_permitted)
    }

    /// Checks an IAM action on the inline policies of `holder`, or one that attaches or detaches `policy`.
    pub(super) fn require_on_policies<H: PolicyHolder>(
        &self,
        action: &'static str,
        holder: &H,
        policy: Option<&ManagedPolicy>,
    ) -> Result<()> {
        let mut context = self.call.context.clone();
        let boundary = holder.permissions().boundary.as_ref();
        let boundary = boundary.and_then(|id| self.directory.get(id));
        for (key, policy) in [
            ("iam:PolicyARN", policy),
            ("iam:PermissionsBoundary", boundary),
        ] {
            if let Some(policy) = policy {
                context.add_text(key, &self.directory.arn(policy));
            }
        }
        self.require_with(action, holder, context)
    }

    /// Checks the IAM actions that a change of all policies of `holder` needs.
    pub(super) fn require_on_all_policies<H: PolicyHolder>(
        &self,
        [on_attached, on_inline]: [&'static str; 2],
        holder: &H,
    ) -> Result<()> {
        for id in &holder.permissions().attached {
            self.require_on_policies(on_attached, holder, self.directory.get(id))?;
        }
        if holder.permissions().inline().is_empty() {
            return Ok(());
        }
        self.require_on_policies(on_inline, holder, None)
    }

    /// Returns the record with this name. The root's stand-in does not count as a user.
    pub(super) fn existing<R: IamRecord>(&self, name: &str) -> Result<&'a R> {
        let hidden = self.stand_in().map(|user| &user.entity.id);
        let record = mapping::find::<R>(self.directory, name);
        let record = record.filter(|record| Some(&record.entity().id) != hidden);
        record.ok_or_else(|| {
            if self.is_self_service {
                error::not_permitted()
            } else if R::KIND == Kind::User && self.service_account(name).is_some() {
                error::wrong_target()
            } else {
                error::missing(R::KIND)
            }
        })
    }

    /// Like `existing`, for a record that is to get or lose rights, which the root cannot.
    pub(super) fn holder<R: IamRecord>(&self, name: &str) -> Result<&'a R> {
        self.existing(name).map_err(|missing| {
            if R::KIND == Kind::User && self.is_root_key(name) {
                error::wrong_target()
            } else {
                missing
            }
        })
    }

    /// Returns the service account with this access key, and its user.
    pub(super) fn service_account(&self, id: &str) -> Option<(&'a User, &'a AccessKey)> {
        let found = self.directory.key(id);
        found.filter(|(user, key)| {
            user.entity.account == DEFAULT_ACCOUNT && key.id != user.entity.name
        })
    }

    /// Returns all users but the root's stand-in.
    pub(super) fn users(&self) -> impl Iterator<Item = &'a User> {
        let users = self.directory.list::<User>(DEFAULT_ACCOUNT, None);
        users.filter(|user| !user.is_root_stand_in())
    }

    pub(super) fn stand_in(&self) -> Option<&'a User> {
        mapping::find::<User>(self.directory, ROOT_STAND_IN).filter(|user| user.is_root_stand_in())
    }

    /// Returns the caller's record; `None` for the root and for roles.
    pub(super) fn own_user(&self) -> Option<&'a User> {
        self.directory.get(self.call.signer.user_id()?)
    }

    pub(super) fn is_root(&self) -> bool {
        self.caller.acts_for_cluster_root()
    }

    /// Whether a configured key of the root has this id. A stored key with the id would hide that key.
    pub(super) fn is_root_key(&self, id: &str) -> bool {
        let config = self.identities.config();
        config.root_key == id || config.further_root_keys.iter().any(|(key, _)| key == id)
    }

    /// Adds a key to `user` or replaces its secret, unless the key has that secret already.
    pub(super) fn set_key(
        &self,
        transaction: &mut Transaction<'_>,
        user: &mut User,
        pair: &KeyPair,
    ) -> Result<()> {
        let stored = user.key(pair.id.as_str());
        if stored.is_none() || stored != self.input.key_with_secret.as_ref() {
            transaction.set_key(user, pair)?;
        }
        Ok(())
    }

    /// Whether the caller is a session, or a key with a policy or an expiry.
    fn is_restricted(&self) -> bool {
        let key = self.own_user().zip(self.call.signer.access_key());
        let terms = key.and_then(|(user, id)| user.key_terms.get(id));
        self.caller.session().is_some() || terms.is_some_and(KeyTerms::is_limiting)
    }

    fn require_with<R: IamRecord>(
        &self,
        action: &'static str,
        target: &R,
        mut context: Context,
    ) -> Result<()> {
        let entity = target.entity();
        context.add_resource_tags(&Tag::pairs(&entity.tags));
        let is_own = self.call.signer.user_id() == Some(&entity.id);
        let is_allowed = (is_own || !self.is_self_service)
            && self.permits(Action::new(action), &self.directory.arn(target), &context);
        is_allowed.then_some(()).ok_or_else(error::not_permitted)
    }

    /// Whether no policy denies an IAM action, and all `wildcard_layers` allow it.
    fn permits(&self, action: Action, resource: &str, context: &Context) -> bool {
        let decide = |identity| decide_action(identity, action, resource, context);
        let mut layers = self.wildcard_layers.iter();
        !is_final_denial(&decide(&self.caller)) && layers.all(|layer| decide(layer).is_allowed())
    }

    fn find_wildcard_layers(&self, permission: Action) -> Vec<Identity> {
        let permissions = self.caller.permissions();
        let of_session = self
            .caller
            .session()
            .and_then(|session| session.policies.as_deref());
        let layers = [
            permissions.policies.as_slice(),
            permissions.boundary.as_slice(),
            permissions.key_policy.as_slice(),
            of_session.unwrap_or_default(),
        ];
        let names_permission = |policy: &NamedPolicy| {
            let identity = self.limited_by(std::slice::from_ref(policy));
            let allows =
                |action| decide_action(&identity, action, "*", self.call.context).is_allowed();
            allows(permission) && !allows(UNKNOWN_ACTION)
        };
        layers
            .into_iter()
            .filter(|layer| !layer.is_empty() && !layer.iter().any(names_permission))
            .map(|layer| self.limited_by(layer))
            .collect()
    }

    /// Returns the caller with the rights of `policies` alone.
    fn limited_by(&self, policies: &[NamedPolicy]) -> Identity {
        let permissions = Permissions {
            policies: policies.to_vec(),
            tags: self.caller.permissions().tags.clone(),
            ..Permissions::default()
        };
        // The root needs no identity policy, so only session policies can limit it.
        let mut session = self.caller.session().cloned();
        if let Some(session) = &mut session {
            session.policies = Some(policies.to_vec());
        }
        let convention = if self.identities.config().is_ceph {
            Convention::Ceph
        } else {
            Convention::Aws
        };
        Identity::new(
            self.caller.subject().clone(),
            permissions,
            session,
            convention,
        )
    }
}

const fn is_final_denial(decision: &Decision) -> bool {
    matches!(decision, Decision::Deny(reason) if reason.is_final())
}
