//! The server's side of an import: one transaction for each identity.

use std::collections::BTreeSet;

use cairn_identity::minio::ROOT_STAND_IN;
use cairn_identity::{
    DEFAULT_ACCOUNT, Directory, Group, IdentityError, IdentityService, KeyTerms, Kind, Limits,
    ManagedPolicy, Record, Tag, Transaction, User,
};
use futures::future::BoxFuture;

use super::step::{Definition, GroupDefinition, KeyDefinition, Outcome, Step, UserDefinition};
use crate::mapping::{self, MappingError};

/// Key of the tag on the records that an import has created. No others are ever overwritten.
const IMPORT_TAG: &str = "aws:minio-import";

/// Reason why a transaction is not committed.
#[derive(Debug, thiserror::Error)]
enum Abort {
    #[error("this is a dry run")]
    DryRun(Outcome),
    #[error("Cairn has its own {0} of this name: rename or remove one of the two")]
    Namesake(Kind),
    #[error("it has changed on MinIO or on Cairn since it was imported; --replace overwrites it")]
    Differs,
    #[error(
        "it is disabled on Cairn, which an import never undoes: enable it there, or disable it on MinIO"
    )]
    Disabled,
    #[error("its {0} {1} was removed during the import")]
    Missing(Kind, String),
    #[error(
        "Cairn would have more than {0} of this kind: raise the limit in the settings of [iam]"
    )]
    TooMany(usize),
    #[error(transparent)]
    Mapping(#[from] MappingError),
}

impl From<IdentityError> for Abort {
    fn from(error: IdentityError) -> Self {
        Self::Mapping(error.into())
    }
}

/// Imports one identity completely or not at all. The change holds on all gateways after [`finish`].
///
/// # Errors
/// When the cluster cannot store identities at present. Repeating the step is harmless.
pub fn apply<'a>(
    service: &'a IdentityService,
    step: &'a Step,
) -> BoxFuture<'a, Result<Outcome, IdentityError>> {
    Box::pin(async move {
        let has_secret = has_secret(service, step).await?;
        let limits = &service.config().limits;
        let changing = service.change_without_barrier(|transaction| {
            transaction.widen_limits();
            let mut store = Store {
                transaction,
                step,
                limits,
                has_secret,
            };
            let outcome = match &step.definition {
                Definition::Policy(text) => store.policy(text),
                Definition::Group(group) => store.group(group),
                Definition::User(user) => store.user(user),
                Definition::ServiceAccount(key) => store.key(key),
            }?;
            if step.is_dry_run {
                Err(Abort::DryRun(outcome))
            } else {
                Ok(outcome)
            }
        });
        match changing.await {
            Ok(outcome) | Err(Abort::DryRun(outcome)) => Ok(outcome),
            Err(Abort::Mapping(MappingError::Identity(
                error @ (IdentityError::Contended
                | IdentityError::Key(_)
                | IdentityError::Metadata(_)),
            ))) => Err(error),
            Err(reason) => Ok(Outcome::LeftOut(reason.to_string())),
        }
    })
}

/// Turns MinIO's admin API on, and waits until the imported identities hold on all gateways.
///
/// # Errors
/// Those of `IdentityService::change`.
pub fn finish(service: &IdentityService) -> BoxFuture<'_, Result<(), MappingError>> {
    Box::pin(service.change(mapping::mark_imported))
}

/// Returns the active access keys of the imported users and of the root's stand-in.
pub fn active_keys(directory: &Directory) -> Vec<String> {
    directory
        .list::<User>(DEFAULT_ACCOUNT, None)
        .filter(|user| {
            !user.is_suspended && (is_imported(*user) || user.entity.name == ROOT_STAND_IN)
        })
        .flat_map(|user| &user.keys)
        .filter(|key| key.is_active)
        .map(|key| key.id.clone())
        .collect()
}

/// Whether the step's access key is stored with the step's secret.
async fn has_secret(service: &IdentityService, step: &Step) -> Result<bool, IdentityError> {
    let secret = match &step.definition {
        Definition::User(user) => &user.secret_key,
        Definition::ServiceAccount(key) => &key.secret_key,
        Definition::Policy(_) | Definition::Group(_) => return Ok(false),
    };
    let directory = service.latest().await?;
    match (
        directory.key(&step.name),
        mapping::key_pair(&step.name, secret),
    ) {
        (Some((user, _)), Ok(pair)) => service.has_secret(user, &pair).await,
        _ => Ok(false),
    }
}

/// Step with its transaction.
struct Store<'a, 'b> {
    transaction: &'a mut Transaction<'b>,
    step: &'a Step,
    limits: &'a Limits,
    has_secret: bool,
}

impl Store<'_, '_> {
    fn policy(&mut self, text: &str) -> Result<Outcome, Abort> {
        let policy = mapping::policy(self.transaction, &self.step.name, text)?;
        // The original texts are not compared, because MinIO orders their lists at random.
        let document = |policy: &ManagedPolicy| {
            Some(
                policy
                    .version(policy.default_version)?
                    .effective_document()
                    .into_owned(),
            )
        };
        if self.stored(&policy).and_then(document) == document(&policy) {
            return Ok(Outcome::Unchanged);
        }
        self.put(policy, self.limits.policies)
    }

    fn group(&mut self, wanted: &GroupDefinition) -> Result<Outcome, Abort> {
        let mut group = mapping::group(self.transaction, &self.step.name)?;
        keep_disabled(group.is_disabled, wanted.is_enabled)?;
        group.is_disabled = !wanted.is_enabled;
        self.refer::<ManagedPolicy>(&mut group.permissions.attached, &wanted.policies)?;
        self.put(group, self.limits.groups)
    }

    fn user(&mut self, wanted: &UserDefinition) -> Result<Outcome, Abort> {
        let mut user = mapping::user(self.transaction, &self.step.name)?;
        keep_disabled(user.is_suspended, wanted.is_enabled)?;
        user.is_suspended = !wanted.is_enabled;
        self.refer::<ManagedPolicy>(&mut user.permissions.attached, &wanted.policies)?;
        self.refer::<Group>(&mut user.groups, &wanted.groups)?;
        self.set_key(&mut user, &wanted.secret_key)?;
        self.put(user, self.limits.users)
    }

    fn key(&mut self, wanted: &KeyDefinition) -> Result<Outcome, Abort> {
        let id = &self.step.name;
        let mut user = match &wanted.parent {
            Some(parent) => mapping::user(self.transaction, parent)?,
            None => mapping::root_stand_in(self.transaction)?,
        };
        if wanted.parent.is_some() && !self.step.is_dry_run && !is_imported(&user) {
            return Err(Abort::Missing(Kind::User, user.entity.name));
        }
        let mut terms = KeyTerms {
            name: wanted.name.clone(),
            description: wanted.description.clone(),
            expires_ms: wanted
                .expiration
                .as_deref()
                .map_or(Ok(None), mapping::expiry_ms)?,
            ..KeyTerms::default()
        };
        mapping::set_key_policy(&mut terms, wanted.policy.as_deref())?;
        if let Some(old) = user
            .key_terms
            .get(id)
            .filter(|old| old.effective_policy() == terms.effective_policy())
        {
            terms.policy.clone_from(&old.policy);
            terms.original_policy.clone_from(&old.original_policy);
        }
        keep_disabled(
            user.key(id).is_some_and(|key| !key.is_active),
            wanted.is_enabled,
        )?;
        let is_new = user.key(id).is_none();
        self.set_key(&mut user, &wanted.secret_key)?;
        mapping::set_key_active(&mut user, id, wanted.is_enabled);
        user.key_terms.insert(id.clone(), terms);
        let outcome = if is_new {
            Outcome::Created
        } else {
            self.update(self.stored(&user) == Some(&user))?
        };
        self.transaction.put(user)?;
        Ok(outcome)
    }

    /// Sets the step's access key, unless the user has it with this secret.
    fn set_key(&mut self, user: &mut User, secret: &str) -> Result<(), Abort> {
        if !self.has_secret || user.key(&self.step.name).is_none() {
            let pair = mapping::key_pair(&self.step.name, secret)?;
            self.transaction.set_key(user, &pair)?;
        }
        Ok(())
    }

    /// Makes `ids` refer to the records with these names. In a dry run, a name stands in for a missing id.
    fn refer<R: Record>(
        &self,
        ids: &mut Vec<String>,
        names: &BTreeSet<String>,
    ) -> Result<(), Abort> {
        let mut wanted = BTreeSet::new();
        for name in names {
            wanted.insert(
                match mapping::find::<R>(self.transaction.directory(), name) {
                    Some(record) => &record.entity().id,
                    None if self.step.is_dry_run => name,
                    None => return Err(Abort::Missing(R::KIND, name.clone())),
                },
            );
        }
        if wanted != ids.iter().collect() {
            *ids = wanted.into_iter().cloned().collect();
        }
        Ok(())
    }

    fn put<R: Record>(&mut self, mut record: R, count_max: usize) -> Result<Outcome, Abort> {
        let count = self.transaction.directory().count::<R>(DEFAULT_ACCOUNT);
        let outcome = match self.stored(&record) {
            Some(stored) if is_imported(stored) => self.update(*stored == record)?,
            Some(_) => return Err(Abort::Namesake(R::KIND)),
            None if count.saturating_add(self.step.planned) >= count_max => {
                return Err(Abort::TooMany(count_max));
            }
            None => {
                record.entity_mut().tags.push(Tag::new(IMPORT_TAG, ""));
                Outcome::Created
            }
        };
        self.transaction.put(record)?;
        Ok(outcome)
    }

    /// Returns the outcome for an identity that an earlier import has created.
    const fn update(&self, is_equal: bool) -> Result<Outcome, Abort> {
        match (is_equal, self.step.may_replace) {
            (true, _) => Ok(Outcome::Unchanged),
            (false, true) => Ok(Outcome::Replaced),
            (false, false) => Err(Abort::Differs),
        }
    }

    fn stored<R: Record>(&self, record: &R) -> Option<&R> {
        self.transaction.directory().get(&record.entity().id)
    }
}

const fn keep_disabled(is_disabled: bool, is_enabled_at_source: bool) -> Result<(), Abort> {
    if is_disabled && is_enabled_at_source {
        return Err(Abort::Disabled);
    }
    Ok(())
}

fn is_imported<R: Record>(record: &R) -> bool {
    record.entity().tags.iter().any(|tag| tag.key == IMPORT_TAG)
}
