//! Changes of a manager's users and roles. One write stores the manager's tags, the grants and the keys.

use std::collections::{BTreeMap, BTreeSet};

use cairn_access_admin::AccessAdmin;
use cairn_access_admin::buckets::ROOT_NAME;
use cairn_access_admin::grants::{BucketFolder, Level, check_name};
use cairn_admin_api::ChangeError;
use cairn_identity::managed::manager_of_principal;
use cairn_identity::{
    DEFAULT_ACCOUNT, KeyTerms, Kind, Limits, PolicyHolder, Role, StoredGrant, Transaction, User,
};

use super::model::{Applied, BucketGrant, Login, Outcome, PrincipalSpec, SecretText, TokenTrust};
use super::ownership::Manager;

const LABEL_LEN_MAX: usize = 256;

/// Longest session of a new role, as in `CreateRole`.
const SESSION_SECONDS: u32 = 3_600;

/// Validated form of a [`PrincipalSpec`].
struct DesiredPrincipal<'a> {
    manager: Manager<'a>,
    spec: &'a PrincipalSpec,
    /// Grants in the order of their folders.
    grants: Vec<StoredGrant>,
    missing_buckets: BTreeSet<String>,
}

/// Makes a user or a role match `spec`. On success, the change holds on every gateway.
pub(super) async fn apply(
    admin: &AccessAdmin,
    manager: Manager<'_>,
    spec: &PrincipalSpec,
) -> Result<Outcome, ChangeError> {
    let desired = DesiredPrincipal::resolve(admin, manager, spec).await?;
    match &spec.login {
        Login::Keys { current, kept } => desired.put_user(admin, current.as_deref(), kept).await,
        Login::Token(trust) => desired.put_role(admin, trust).await,
    }
}

/// Deletes the manager's user and role of this name, which ends their keys and sessions on every gateway.
pub(super) async fn remove(
    admin: &AccessAdmin,
    manager: Manager<'_>,
    name: &str,
) -> Result<Outcome, ChangeError> {
    let service = admin.users.service();
    let of_user = service
        .change_without_barrier(|transaction| delete::<User>(transaction, manager, name, |_| true));
    let had_user = of_user.await?;
    let of_role =
        service.change(|transaction| delete::<Role>(transaction, manager, name, |_| true));
    let had_role = of_role.await?;
    Ok(Outcome::applied(had_user || had_role))
}

impl<'a> DesiredPrincipal<'a> {
    /// Validates `spec`, and ties each grant to the id of its bucket. A grant without a bucket is left out, so that
    /// it cannot hold up the revocation of others.
    async fn resolve(
        admin: &AccessAdmin,
        manager: Manager<'a>,
        spec: &'a PrincipalSpec,
    ) -> Result<Self, ChangeError> {
        check(spec)?;
        let root_id = admin.buckets.options().root_id.as_str();
        let mut by_folder = BTreeMap::new();
        let mut missing_buckets = BTreeSet::new();
        for BucketGrant {
            bucket,
            folder,
            level,
            owner,
        } in &spec.grants
        {
            let location = BucketFolder::new(bucket, folder)?;
            let expected = if owner == ROOT_NAME {
                root_id
            } else {
                owner.as_str()
            };
            let found = admin.grants.find_bucket(&location.bucket).await?;
            let Some(entry) = found.filter(|entry| entry.owner == expected) else {
                missing_buckets.insert(bucket.clone());
                continue;
            };
            let key = (bucket.clone(), location.folder.clone());
            let grant = by_folder.entry(key).or_insert_with(|| StoredGrant {
                bucket: bucket.clone(),
                bucket_id: entry.bucket.get(),
                folder: location.folder.clone(),
                may_write: false,
                owner: None,
            });
            grant.may_write |= *level == Level::Write;
        }
        Ok(Self {
            manager,
            spec,
            grants: by_folder.into_values().collect(),
            missing_buckets,
        })
    }

    async fn put_user(
        &self,
        admin: &AccessAdmin,
        current: Option<&str>,
        kept: &[String],
    ) -> Result<Outcome, ChangeError> {
        let users = &admin.users;
        let pair = current
            .map(|id| users.key_pair(Some(id), None))
            .transpose()?;
        let changing = users.service().change(|transaction| {
            let mut user = match self.record::<User>(transaction) {
                Ok(user) => user,
                Err(other) => return Ok((Outcome::in_use_by(other), None)),
            };
            user.groups.clear();
            user.keys
                .retain(|key| current == Some(key.id.as_str()) || kept.contains(&key.id));
            if let Some(pair) = &pair
                && user.key(pair.id.as_str()).is_none()
            {
                users.check_master_key(transaction.directory())?;
                transaction.set_key(&mut user, pair)?;
                // A key with a name does not count against IAM's limit of two.
                let terms = KeyTerms {
                    name: self.manager.name().to_owned(),
                    ..KeyTerms::default()
                };
                user.key_terms.insert(pair.id.to_string(), terms);
            }
            let outcome = self.put(transaction, user.clone())?;
            Ok::<_, ChangeError>((outcome, Some(user)))
        });
        let (mut outcome, stored) = changing.await?;
        if let Outcome::Applied(applied) = &mut outcome
            && let Some(user) = &stored
            && let Some(key) = current.and_then(|id| user.key(id))
        {
            let secret = users.service().secret(user, key).await?;
            applied.secret_key = Some(SecretText(secret.expose().to_owned()));
        }
        Ok(outcome)
    }

    async fn put_role(
        &self,
        admin: &AccessAdmin,
        trust: &TokenTrust,
    ) -> Result<Outcome, ChangeError> {
        let service = admin.users.service();
        // A role with another trust is replaced, which ends the sessions of those whom it no longer trusts.
        let replacing = service.change_without_barrier(|transaction| {
            let directory = transaction.directory();
            trust.bind(directory)?;
            let differs = |role: &Role| TokenTrust::of(directory, role).as_ref() != Some(trust);
            delete(transaction, self.manager, &self.spec.name, differs)
        });
        replacing.await?;
        let changing = service.change(|transaction| {
            let mut role = match self.record::<Role>(transaction) {
                Ok(role) => role,
                Err(other) => return Ok(Outcome::in_use_by(other)),
            };
            role.trust = trust.bind(transaction.directory())?;
            role.max_session_seconds = role.max_session_seconds.max(SESSION_SECONDS);
            self.put(transaction, role)
        });
        changing.await
    }

    /// Returns the stored or a new record, with the manager's tags, and with no rights but the grants. A permissions
    /// boundary stays, because it gives none.
    ///
    /// # Errors
    /// The name is not this manager's. The error is the manager that has it, if any.
    fn record<'d, R: PolicyHolder>(
        &self,
        transaction: &Transaction<'d>,
    ) -> Result<R, Option<&'d str>> {
        let name = &self.spec.name;
        let mut record = match transaction.directory().find::<R>(DEFAULT_ACCOUNT, name) {
            None => transaction.create::<R>(DEFAULT_ACCOUNT, name, "/"),
            Some(stored) if self.manager.has_principal(stored.entity()) => stored.clone(),
            Some(stored) => return Err(manager_of_principal(stored.entity())),
        };
        self.manager.tag(record.entity_mut(), &self.spec.label);
        let permissions = record.permissions_mut();
        permissions.set_inline(&BTreeMap::new());
        permissions.attached.clear();
        permissions.grants.clone_from(&self.grants);
        Ok(record)
    }

    fn put<R: PolicyHolder>(
        &self,
        transaction: &mut Transaction<'_>,
        record: R,
    ) -> Result<Outcome, ChangeError> {
        let directory = transaction.directory();
        let applied = Applied {
            changed: directory.get::<R>(&record.entity().id) != Some(&record),
            arn: Some(directory.arn(&record)),
            secret_key: None,
            missing_buckets: self.missing_buckets.iter().cloned().collect(),
        };
        transaction.put(record)?;
        Ok(Outcome::Applied(applied))
    }
}

fn check(spec: &PrincipalSpec) -> Result<(), ChangeError> {
    let kind = match spec.login {
        Login::Keys { .. } => Kind::User,
        Login::Token(_) => Kind::Role,
    };
    check_name(kind, &spec.name)?;
    if spec.label.len() > LABEL_LEN_MAX || spec.label.contains(char::is_control) {
        return Err(ChangeError::Refused(format!(
            "label: must have at most {LABEL_LEN_MAX} bytes and no control characters"
        )));
    }
    if spec.grants.len() > Limits::GRANTS {
        return Err(ChangeError::Refused(format!(
            "grants: must have at most {} entries",
            Limits::GRANTS
        )));
    }
    Ok(())
}

/// Deletes the manager's record of this name if it is selected. Returns whether it did.
fn delete<R: PolicyHolder>(
    transaction: &mut Transaction<'_>,
    manager: Manager<'_>,
    name: &str,
    is_selected: impl Fn(&R) -> bool,
) -> Result<bool, ChangeError> {
    match transaction.directory().find::<R>(DEFAULT_ACCOUNT, name) {
        Some(record) if manager.has_principal(record.entity()) && is_selected(record) => {
            transaction.delete(record)?;
            Ok(true)
        }
        _ => Ok(false),
    }
}
