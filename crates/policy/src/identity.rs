//! Identities of signed requests.

mod keys;
mod session;
mod subject;

use std::fmt;
use std::sync::Arc;

use crate::arn::{AccountNumber, Arn, ArnKind, Convention};
use crate::context::Context;
use crate::policy::{Bound, Policy};
use crate::user_names::UserNames;

pub use cairn_types::account::{CanonicalId, CanonicalIdError};
pub(crate) use keys::ANONYMOUS_KEYS;
pub use session::{Provider, Session, SessionKind, WebIdentity};
pub use subject::{AccountFacts, Entity, NamedPolicy, Permissions, Subject};

/// Sender of signed requests, with all its properties that decisions depend on.
///
/// Names and condition keys are computed by the constructor, so share one value among requests.
#[derive(Clone, PartialEq, Eq)]
pub struct Identity {
    /// Canonical id, stored as the owner of buckets and objects. IAM users and roles have that of their
    /// account's root.
    pub id: CanonicalId,
    /// Name that is shown with `id`.
    pub display_name: String,
    /// Whether this is the cluster's root user with its long-term keys. `false` for all sessions.
    pub is_root: bool,
    subject: Subject,
    permissions: Permissions,
    session: Option<Session>,
    subject_arn: Arn,
    /// `None` if the sender acts under the ARN of the subject.
    session_arn: Option<Arn>,
    arn: String,
    user_id: String,
    pub(crate) convention: Convention,
    /// Tenant of the subject, and all spellings of its ARN.
    pub(crate) subject_names: UserNames,
    /// All spellings of `session_arn`.
    pub(crate) session_names: Vec<String>,
    pub(crate) keys: Context,
    /// Keys that take precedence over `keys` in bucket policies.
    pub(crate) bucket_policy_keys: Context,
}

impl Identity {
    /// Creates the identity of the cluster's root user.
    pub fn root(id: CanonicalId) -> Self {
        Self::new(
            Subject::ClusterRoot(id),
            Permissions::default(),
            None,
            Convention::Aws,
        )
    }

    /// Creates the identity of a standalone user who has no policies.
    pub fn standalone(id: CanonicalId, tenant: &str, display_name: &str) -> Self {
        let subject = Subject::Standalone {
            id,
            tenant: tenant.to_owned(),
            display_name: display_name.to_owned(),
        };
        Self::new(subject, Permissions::default(), None, Convention::Aws)
    }

    /// Creates the identity of `subject`, or of one of its sessions.
    pub fn new(
        subject: Subject,
        permissions: Permissions,
        session: Option<Session>,
        convention: Convention,
    ) -> Self {
        let subject_arn = subject.arn();
        let session_arn = session
            .as_ref()
            .and_then(|session| session_arn(&subject_arn, session));
        let arn = session_arn.as_ref().unwrap_or(&subject_arn);
        let kind = session.as_ref().map(|session| session.kind);
        let (bucket_policy_keys, mut subject_names) = subject
            .standalone_names()
            .map_or_default(|names| (keys::of_standalone(&subject, &names, kind), names));
        subject_names.arns.extend(subject_arn.spellings());
        if let Subject::ClusterRoot(id) = &subject {
            let as_user = Arn::new(&subject_arn.account, ArnKind::User, "/", id.as_str());
            subject_names.arns.push(as_user.to_string());
        }
        let (id, display_name) = subject.owner();
        let mut identity = Self {
            id: id.clone(),
            display_name: display_name.to_owned(),
            is_root: matches!(subject, Subject::ClusterRoot(_)) && session.is_none(),
            arn: arn.to_text(convention),
            user_id: user_id(&subject, arn),
            session_names: session_arn.iter().flat_map(Arn::spellings).collect(),
            keys: Context::new(),
            subject,
            permissions,
            session,
            subject_arn,
            session_arn,
            convention,
            subject_names,
            bucket_policy_keys,
        };
        identity.keys = keys::of_identity(&identity);
        identity
    }

    /// Returns the cluster's root user as the root of an ordinary account, who needs a grant for the buckets of
    /// others. Policies match it by the same names. Other identities stay as they are.
    #[must_use]
    pub fn without_cluster_access(&self) -> Self {
        let mut identity = self.clone();
        if self.acts_for_cluster_root() {
            identity.is_root = false;
            identity.subject = Subject::AccountRoot(AccountFacts {
                number: self.account().clone(),
                owner: self.id.clone(),
                display_name: self.display_name.clone(),
            });
        }
        identity
    }

    /// Returns the identity with [`Policy::bounded`] applied to the policies and the boundary of its subject.
    #[must_use]
    pub fn bounded(&self, bound: Bound) -> Self {
        let mut identity = self.clone();
        let Permissions {
            policies, boundary, ..
        } = &mut identity.permissions;
        for named in policies.iter_mut().chain(boundary) {
            named.policy = Arc::new(named.policy.bounded(bound));
        }
        identity
    }

    /// Returns the root, user or role whose permissions apply.
    pub const fn subject(&self) -> &Subject {
        &self.subject
    }

    /// Returns the policies and tags of the subject.
    pub const fn permissions(&self) -> &Permissions {
        &self.permissions
    }

    /// Returns the session; `None` for long-term keys.
    pub const fn session(&self) -> Option<&Session> {
        self.session.as_ref()
    }

    /// Returns the account of the subject.
    pub const fn account(&self) -> &AccountNumber {
        &self.subject_arn.account
    }

    /// Returns the `Arn` of `GetCallerIdentity`.
    pub fn arn(&self) -> &str {
        &self.arn
    }

    /// Returns the `UserId` of `GetCallerIdentity`.
    pub fn user_id(&self) -> &str {
        &self.user_id
    }

    /// Returns the ARN of the subject, also for a session.
    pub const fn subject_arn(&self) -> &Arn {
        &self.subject_arn
    }

    /// Whether this is the cluster's root user or one of its sessions. A session may have far fewer permissions.
    pub const fn acts_for_cluster_root(&self) -> bool {
        matches!(self.subject, Subject::ClusterRoot(_))
    }

    /// Whether an identity policy, a grant, a boundary, a key policy or a session policy applies.
    pub fn has_policies(&self) -> bool {
        !self.permissions.policies.is_empty()
            || !self.permissions.grants.is_empty()
            || self.is_limited()
    }

    /// Whether [`Policy::needs_context`] holds for any policy of the identity, or there is a grant.
    pub fn needs_context(&self) -> bool {
        !self.permissions.grants.is_empty() || self.all_policies().any(Policy::needs_context)
    }

    /// Whether [`Policy::uses_any_key`] holds for any policy of the identity.
    pub fn uses_any_key(&self, names: &[&str]) -> bool {
        self.all_policies().any(|policy| policy.uses_any_key(names))
    }

    /// Estimates the memory of the identity, without its parsed policies.
    pub fn memory_bytes(&self) -> usize {
        // Each name, tag and claim is also stored outside the keys.
        let texts = 2 * (self.keys.memory_bytes() + self.bucket_policy_keys.memory_bytes());
        let policies = self.all_policies().count() * size_of::<NamedPolicy>();
        size_of::<Self>() + texts + policies + self.permissions.grants.memory_bytes()
    }

    /// Returns the session policies, one of which must allow a request; `None` if there is no such limit.
    pub(crate) fn session_policies(&self) -> Option<&[NamedPolicy]> {
        let session = self.session.as_ref()?;
        match &session.policies {
            Some(policies) => Some(policies),
            None if session.kind == SessionKind::Federated => Some(&[]),
            None => None,
        }
    }

    /// Whether a boundary, a key policy or session policies limit the permissions.
    pub(crate) fn is_limited(&self) -> bool {
        self.permissions.boundary.is_some()
            || self.permissions.key_policy.is_some()
            || self.session_policies().is_some()
    }

    /// Returns the value of `aws:PrincipalArn`.
    pub(crate) fn principal_arn(&self) -> &Arn {
        let federated = self
            .session_arn
            .as_ref()
            .filter(|arn| arn.kind == ArnKind::FederatedUser);
        federated.unwrap_or(&self.subject_arn)
    }

    /// Returns the identity policies, the boundary, the key policy and the session policies.
    pub fn all_policies(&self) -> impl Iterator<Item = &Policy> {
        let Permissions {
            policies,
            boundary,
            key_policy,
            ..
        } = &self.permissions;
        let of_session = self.session_policies().unwrap_or_default();
        policies
            .iter()
            .chain(boundary)
            .chain(key_policy)
            .chain(of_session)
            .map(|named| &*named.policy)
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "identity {}", self.subject_arn)
    }
}

fn session_arn(subject: &Arn, session: &Session) -> Option<Arn> {
    let (kind, path) = match session.kind {
        SessionKind::User => return None,
        SessionKind::Federated => (ArnKind::FederatedUser, "/".to_owned()),
        SessionKind::Role => (ArnKind::AssumedRole, format!("/{}/", subject.name)),
    };
    Some(Arn::new(&subject.account, kind, &path, &session.name))
}

fn user_id(subject: &Subject, arn: &Arn) -> String {
    let id = match subject {
        Subject::ClusterRoot(_) | Subject::AccountRoot(_) => arn.account.as_str(),
        Subject::Standalone { id, .. } => id.as_str(),
        Subject::User(entity) | Subject::Role(entity) => &entity.id,
    };
    match arn.kind {
        ArnKind::FederatedUser => format!("{}:{}", arn.account, arn.name),
        ArnKind::AssumedRole => format!("{id}:{}", arn.name),
        _ => id.to_owned(),
    }
}
