//! Resolution of users, roles and sessions into the identities that `cairn_policy` decides about.

use std::any::Any;
use std::sync::{Arc, Weak};

use cairn_policy::grants::{Grants, Level, Tie};
use cairn_policy::policy::Policy;
use cairn_policy::{
    AccountFacts, AccountNumber, Arn, ArnKind, Identity, NamedPolicy, Provider, Session,
    SessionKind, Subject, WebIdentity,
};
use cairn_types::account::CanonicalId;
use cairn_types::id::BucketId;
use cairn_types::time::Timestamp;

use crate::cache::PolicyCache;
use crate::token::Token;
use crate::{
    DEFAULT_ACCOUNT, Directory, Entity, Group, IdentityError, KeyTerms, ManagedPolicy,
    PolicyHolder, Record, Role, StoredGrant, Tag, User, UserKind,
};

/// Holder of the permissions of a key or a session.
#[derive(Clone, Copy)]
pub(crate) enum Holder<'a> {
    ClusterRoot,
    User(&'a User),
    Role(&'a Role),
}

/// Record that a resolution has read. The result stays valid while all such records are unchanged.
pub(crate) struct Dependency {
    id: Box<str>,
    /// Each change makes a new allocation. The weak reference keeps the address from being reused.
    seen: Option<Weak<dyn Any + Send + Sync>>,
    address_in: fn(&Directory, &str) -> Option<usize>,
}

impl Dependency {
    /// Memory of a dependency with its id, estimated.
    pub(crate) const BYTES: usize = size_of::<Self>() + 32;

    pub(crate) fn is_unchanged(&self, directory: &Directory) -> bool {
        (self.address_in)(directory, &self.id)
            == self.seen.as_ref().map(|seen| seen.as_ptr().addr())
    }
}

/// One resolution against one directory.
pub(crate) struct Resolver<'a> {
    pub(crate) directory: &'a Directory,
    pub(crate) dependencies: Vec<Dependency>,
    /// Memory of all policies of the result. Shared ones count too, since the result keeps them alive.
    pub(crate) policy_bytes: usize,
    /// Terms of the access key behind the credential. Their policy limits a user, but not an assumed role.
    pub(crate) key_terms: Option<&'a KeyTerms>,
    /// Expiry that the access key had when a running request began. Only an earlier one ends that request.
    pub(crate) original_expiry_ms: Option<u64>,
    policies: &'a PolicyCache,
    root: &'a Identity,
}

impl<'a> Resolver<'a> {
    pub(crate) const fn new(
        directory: &'a Directory,
        policies: &'a PolicyCache,
        root: &'a Identity,
    ) -> Self {
        Self {
            directory,
            dependencies: Vec::new(),
            policy_bytes: 0,
            key_terms: None,
            original_expiry_ms: None,
            policies,
            root,
        }
    }

    /// Returns a record, and notes that the result depends on it, or on its absence.
    pub(crate) fn read<R: Record>(&mut self, id: &str) -> Option<&'a R> {
        let record = R::table(self.directory).get(id);
        self.dependencies.push(Dependency {
            id: id.into(),
            seen: record.map(|record| Arc::<R>::downgrade(record) as _),
            address_in: |directory, id| {
                R::table(directory)
                    .get(id)
                    .map(|record| Arc::as_ptr(record).addr())
            },
        });
        record.map(Arc::as_ref)
    }

    /// Like `read`, but returns `None` if the owner that the record acts for is suspended.
    pub(crate) fn read_active<R: Record>(&mut self, id: &str) -> Option<&'a R> {
        let record = self.read::<R>(id)?;
        let Some(owner) = record.entity().owner() else {
            return Some(record);
        };
        let is_active = match self.read_owner(owner.as_str()) {
            Some(user) => !user.is_suspended,
            // Unlike the root of an account, the owner of a manager need not exist.
            None => record.entity().account == DEFAULT_ACCOUNT,
        };
        is_active.then_some(record)
    }

    /// Like `read`, for the standalone user or the account's root with a canonical id.
    fn read_owner(&mut self, id: &str) -> Option<&'a User> {
        let record = stored_owner(self.directory, id);
        self.dependencies.push(Dependency {
            id: id.into(),
            seen: record.map(|record| Arc::<User>::downgrade(record) as _),
            address_in: |directory, id| {
                stored_owner(directory, id).map(|record| Arc::as_ptr(record).addr())
            },
        });
        record.map(Arc::as_ref)
    }

    /// Returns the identity of a holder, or that of its session.
    pub(crate) fn identity(
        &mut self,
        holder: Holder<'_>,
        token: Option<&Token>,
    ) -> Result<Identity, IdentityError> {
        let (subject, permissions) = match holder {
            Holder::ClusterRoot => (
                Subject::ClusterRoot(self.root.id.clone()),
                cairn_policy::Permissions::default(),
            ),
            Holder::User(user) => (self.user_subject(user)?, self.user_permissions(user)),
            Holder::Role(role) => (
                Subject::Role(self.entity(&role.entity)?),
                self.permissions(role),
            ),
        };
        let session = token.map(|token| self.session(&subject, token));
        Ok(Identity::new(
            subject,
            permissions,
            session,
            self.directory.convention,
        ))
    }

    fn user_subject(&self, user: &User) -> Result<Subject, IdentityError> {
        Ok(match user.kind() {
            UserKind::Iam => Subject::User(self.entity(&user.entity)?),
            UserKind::AccountRoot => Subject::AccountRoot(self.account(&user.entity.account)?),
            UserKind::Standalone => {
                let id = self.directory.record_key(user)?.owner;
                let entry = self.directory.accounts().account(&id);
                let account = &entry
                    .ok_or_else(|| IdentityError::Unreadable(id.to_string()))?
                    .account;
                Subject::Standalone {
                    id,
                    tenant: account.tenant.clone(),
                    display_name: account.display_name.clone(),
                }
            }
        })
    }

    fn entity(&self, entity: &Entity) -> Result<cairn_policy::Entity, IdentityError> {
        Ok(cairn_policy::Entity {
            account: self.account(&entity.account)?,
            id: entity.id.clone(),
            path: entity.path.clone(),
            name: entity.name.clone(),
        })
    }

    fn account(&self, account: &str) -> Result<AccountFacts, IdentityError> {
        let number = AccountNumber::parse(account)
            .map_err(|_| IdentityError::Unreadable(account.to_owned()))?;
        let owner = self.directory.owner(account)?;
        let stored = self.directory.accounts().account(&owner);
        let display_name = stored
            .map_or(&self.root.display_name, |entry| &entry.account.display_name)
            .clone();
        Ok(AccountFacts {
            number,
            owner,
            display_name,
        })
    }

    fn user_permissions(&mut self, user: &User) -> cairn_policy::Permissions {
        let mut permissions = self.permissions(user);
        let of_key = self.key_terms.and_then(KeyTerms::effective_policy);
        permissions.key_policy = of_key.map(|document| self.parse("access key", &document));
        if self.directory.is_unreadable(user) {
            permissions.policies.push(self.denial(&user.entity.id));
        }
        for id in &user.groups {
            match self.read::<Group>(id) {
                Some(group) if group.is_disabled => {
                    let name = format!("of the disabled group {}", group.entity.name);
                    permissions
                        .policies
                        .push(self.named(&name, Arc::new(Policy::deny_all())));
                }
                Some(group) => permissions.policies.extend(self.policies(group)),
                None => permissions.policies.push(self.denial(id)),
            }
        }
        permissions
    }

    fn permissions(&mut self, holder: &impl PolicyHolder) -> cairn_policy::Permissions {
        let boundary = holder.permissions().boundary.as_ref();
        cairn_policy::Permissions {
            policies: self.policies(holder),
            grants: self.grants(&holder.permissions().grants),
            boundary: boundary.map(|id| self.managed(id)),
            key_policy: None,
            tags: Tag::pairs(&holder.entity().tags),
        }
    }

    fn grants(&mut self, stored: &[StoredGrant]) -> Grants {
        let mut grants = Grants::default();
        for grant in stored {
            let owner = grant.owner.as_deref().and_then(|id| self.owner(id));
            let tie = owner.map_or(Tie::Bucket(BucketId::new(grant.bucket_id)), Tie::Owner);
            grants.insert(
                &grant.bucket,
                tie,
                &grant.folder,
                Level::of(grant.may_write),
            );
        }
        grants
    }

    /// Undoes `Directory::owner_id`, unless that owner was deleted.
    fn owner(&mut self, id: &str) -> Option<CanonicalId> {
        if id == DEFAULT_ACCOUNT {
            return self.directory.owner(id).ok();
        }
        let user = self.read::<User>(id)?;
        Some(self.directory.record_key(user).ok()?.owner)
    }

    fn policies<H: PolicyHolder>(&mut self, holder: &H) -> Vec<NamedPolicy> {
        let held = holder.permissions();
        let mut policies = Vec::new();
        for (name, document) in held.inline() {
            let name = format!("{name} of {} {}", H::KIND, holder.entity().name);
            policies.push(self.parse(&name, &document));
        }
        policies.extend(held.attached.iter().map(|id| self.managed(id)));
        policies
    }

    fn session(&mut self, subject: &Subject, token: &Token) -> Session {
        let details = &token.details;
        let inline = details
            .policy
            .iter()
            .map(|document| self.parse("inline", document));
        let mut policies: Vec<NamedPolicy> = inline.collect();
        policies.extend(details.policy_ids.iter().map(|id| self.managed(id)));
        let (kind, web) = match subject {
            Subject::Role(role) => (SessionKind::Role, web_identity(&role.account.number, token)),
            _ if token.is_federated_user => (SessionKind::Federated, None),
            _ => (SessionKind::User, None),
        };
        Session {
            kind,
            name: details.name.clone(),
            issued: Timestamp::from_millis(token.issued_ms),
            policies: (!policies.is_empty()).then_some(policies),
            tags: Tag::pairs(&details.tags),
            source_identity: details.source_identity.clone(),
            web,
        }
    }

    fn managed(&mut self, id: &str) -> NamedPolicy {
        if let Some(policy) = self.read::<ManagedPolicy>(id)
            && let Some(version) = policy.version(policy.default_version)
        {
            return self.parse(&self.directory.arn(policy), &version.effective_document());
        }
        self.denial(id)
    }

    fn parse(&mut self, name: &str, document: &str) -> NamedPolicy {
        self.named(name, self.policies.parse(name, document))
    }

    /// Returns the substitute for the policies of a missing record, which may have had a denial.
    fn denial(&mut self, id: &str) -> NamedPolicy {
        self.named(
            &format!("{id} (deleted or unreadable)"),
            Arc::new(Policy::deny_all()),
        )
    }

    fn named(&mut self, name: &str, policy: Arc<Policy>) -> NamedPolicy {
        self.policy_bytes += name.len() + policy.memory_bytes();
        NamedPolicy {
            name: name.into(),
            policy,
        }
    }
}

fn stored_owner<'a>(directory: &'a Directory, id: &str) -> Option<&'a Arc<User>> {
    let user = directory.stored_user(&CanonicalId::parse(id).ok()?)?;
    shared(directory, user)
}

/// Returns the directory's own handle of a record.
fn shared<'a, R: Record>(directory: &'a Directory, record: &R) -> Option<&'a Arc<R>> {
    R::table(directory).get(&record.entity().id)
}

fn web_identity(account: &AccountNumber, token: &Token) -> Option<WebIdentity> {
    let provenance = token
        .provenance
        .federation
        .as_ref()
        .filter(|_| token.is_login)?;
    let provider = match provenance.provider.as_str() {
        "ldap" => Provider::Ldap,
        _ => Provider::Oidc(Arn::new(
            account,
            ArnKind::OidcProvider,
            "/",
            &provenance.name,
        )),
    };
    Some(WebIdentity {
        provider,
        claims: Tag::pairs(&token.details.claims),
    })
}
