//! Management of users and their access keys, for operators and for provisioning files.
//!
//! Secrets are encrypted before they are stored. They are returned only once, when a key is created.

pub(crate) mod forecast;
mod iam;
mod keys;
mod listing;
mod retired;
mod spec;
mod subject;

use std::fmt::Display;
use std::sync::Arc;

use cairn_client::Identities;
use cairn_crypto::{KeyRing, OpenError, Purpose};
use cairn_identity::{Directory, IdentityService};
use cairn_runtime::{Secret, random};
use cairn_types::account::{AccessKeyId, Account, CanonicalId, IssuedKey, SealedSecret};
use cairn_types::namespace::AccountMutation;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use crate::master_key::{ClusterKeyList, MasterKeys};
use crate::model::error::{ChangeError, Conflict};

pub use keys::{NewKey, Terms, parse_expiry};
pub use listing::{Key, User};
pub use spec::UserSpec;
use spec::{check_secret, parse_email, parse_key};
pub use subject::Subject;

/// Changes to a user's attributes. A field that is `None` keeps its current value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UserEdit {
    /// Canonical id of the user.
    pub id: String,
    /// New human-readable name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// New e-mail address. An empty string removes the address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    /// Whether the user is suspended: requests signed with its keys are rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspended: Option<bool>,
}

/// Result of a change, in the format of `cairn admin user … --json`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserChangeResult {
    /// Canonical id of the user.
    pub id: String,
    /// Whether anything was changed.
    pub changed: bool,
    /// Id of the new access key; `None` if no key was created, or if the key was provisioned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_key: Option<String>,
    /// Secret of the new access key. It cannot be read again later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_key: Option<String>,
    /// Text that describes the result for humans. May contain the secret.
    pub done: String,
}

impl UserChangeResult {
    fn with_warning(mut self, warning: Option<String>) -> Self {
        if let Some(warning) = warning {
            self.done = format!("{}\nwarning: {warning}", self.done);
        }
        self
    }
}

/// Users of a cluster, or the roots of its accounts. A change holds on all gateways after `barrier`, or else
/// after two seconds.
#[derive(Clone)]
pub struct Users {
    service: IdentityService,
    master_keys: Option<MasterKeys>,
    cluster_keys: ClusterKeyList,
    subject: Subject,
}

impl Users {
    /// Creates a `Users` that manages the users of `service`. Without a master key, access keys cannot be created.
    pub fn new(
        service: IdentityService,
        master_keys: Option<MasterKeys>,
        cluster_keys: ClusterKeyList,
    ) -> Self {
        Self {
            service,
            master_keys,
            cluster_keys,
            subject: Subject::User,
        }
    }

    /// Returns the service that holds all identities of the process.
    pub(crate) const fn service(&self) -> &IdentityService {
        &self.service
    }

    /// Returns a `Users` whose changes apply to this kind of subject.
    pub(crate) fn of(&self, subject: Subject) -> Self {
        Self {
            subject,
            ..self.clone()
        }
    }

    /// Waits until all earlier changes hold for the next request on every gateway.
    pub fn barrier(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.service.barrier().await;
        })
    }

    /// Returns the standalone users, sorted by id, and then the IAM users of each account.
    pub(crate) async fn list(&self) -> Result<Vec<User>, ChangeError> {
        let directory = self.directory().await?;
        let standalone = Subject::User
            .entries(&directory)
            .map(|entry| User::of_standalone(&directory, entry));
        let iam = directory.all().filter(|user| subject::is_iam(user));
        Ok(standalone
            .chain(iam.map(|user| User::of_iam(&directory, user)))
            .collect())
    }

    /// Creates a user with an access key. Missing values are generated. The secret is returned only here.
    /// Nothing is changed if the id, the e-mail address or the key is in use.
    pub(crate) async fn add(&self, spec: &UserSpec) -> Result<UserChangeResult, ChangeError> {
        if spec.quota.is_some() {
            return Err(ChangeError::refused("quota: set it after the creation"));
        }
        let account = spec.account(self.subject)?;
        let key_pair = self.key(spec.access_key.as_deref(), spec.secret_key.as_deref())?;
        let directory = self.directory().await?;
        let identities = directory.accounts();
        self.checked_master_key(identities)?;
        let id = account.id.clone();
        if let Some(entry) = identities.account(&id) {
            return Err(subject::exists(&entry.account));
        }
        check_free(&directory, &key_pair.0)?;
        if !spec.inherits
            && let Some(inheritance) = self.inheritance(&directory, &id).await
        {
            return Err(ChangeError::refused(format!(
                "{inheritance}. Choose another id, or add --inherit if it is the same holder"
            )));
        }
        let put_key = self.sealed_key(identities, &id, &key_pair).await?;
        self.put(|_| Ok(account.clone()), true).await?;
        self.change(put_key).await?;
        Ok(with_secret(
            &id,
            key_pair,
            &format!("created {} {id}", self.subject),
        ))
    }

    /// Creates a user with an access key, or updates both to match `spec`, which must have id, access key and
    /// secret. Other keys, a suspension and a deactivation are kept. Nothing
    /// is written if user and key already match.
    pub(crate) async fn provision(&self, spec: &UserSpec) -> Result<UserChangeResult, ChangeError> {
        spec.check_complete()?;
        let account = spec.account(self.subject)?;
        let key_pair = self.key(spec.access_key.as_deref(), spec.secret_key.as_deref())?;
        let directory = self.directory().await?;
        let identities = directory.accounts();
        let ring = &self.checked_master_key(identities)?.ring;
        let id = account.id.clone();
        let entry = identities.account(&id);
        let desired = Account {
            is_suspended: entry.is_some_and(|entry| entry.account.is_suspended),
            created: entry.map_or(account.created, |entry| entry.account.created),
            ..account
        };
        let is_account_current = entry.is_some_and(|entry| entry.account == desired);
        let is_key_current = match identities.key(&key_pair.0) {
            Some((owner, issued)) if owner.id == id => is_secret(ring, &id, issued, &key_pair.1)?,
            _ => check_free(&directory, &key_pair.0).map(|()| false)?,
        };
        if !is_account_current {
            let keep_suspension = |latest: &Directory| {
                let stored = latest.accounts().account(&id);
                let is_suspended = stored.is_some_and(|entry| entry.account.is_suspended);
                Ok(Account {
                    is_suspended,
                    ..desired.clone()
                })
            };
            self.put(keep_suspension, false).await?;
        }
        if !is_key_current {
            let put_key = self.sealed_key(identities, &id, &key_pair).await?;
            self.change(put_key).await?;
        }
        Ok(match entry {
            None => {
                // Not refused, because the file is applied at each start, also after the user's removal by hand.
                let inheritance = self.inheritance(&directory, &id).await;
                if let Some(inheritance) = &inheritance {
                    tracing::warn!(inheritance, "provisioned a retired id again");
                }
                done(&id, true, format!("created {} {id}", self.subject)).with_warning(inheritance)
            }
            Some(_) => self.updated(&id, !(is_account_current && is_key_current)),
        })
    }

    /// Changes attributes of a user.
    pub(crate) async fn edit(&self, edit: &UserEdit) -> Result<UserChangeResult, ChangeError> {
        let directory = self.directory().await?;
        if let Some(user) = self.find_iam(&directory, &edit.id) {
            return self.edit_iam(user, edit).await;
        }
        let before = self.subject.find(&directory, &edit.id)?;
        let edited = |latest: &Directory| {
            let mut account = self.subject.find(latest, before.id.as_str())?.clone();
            if let Some(name) = &edit.display_name {
                account.display_name.clone_from(name);
            }
            if let Some(email) = &edit.email {
                account.email = parse_email(email)?;
            }
            account.is_suspended = edit.suspended.unwrap_or(account.is_suspended);
            subject::check_attributes(&account)?;
            Ok(account)
        };
        let changed = edited(&directory)? != *before;
        if changed {
            self.put(edited, false).await?;
        }
        Ok(self.updated(&before.id, changed))
    }

    /// Deletes a user with its access keys, policies and memberships. A user that owns a bucket cannot be
    /// deleted.
    pub(crate) async fn remove(&self, name: &str) -> Result<UserChangeResult, ChangeError> {
        let directory = self.directory().await?;
        match self.find_iam(&directory, name) {
            Some(user) => self.remove_iam(user).await,
            None => self.remove_stored(&directory, name).await,
        }
    }

    /// Like `remove`, but does not look among the IAM users.
    pub(crate) async fn remove_stored(
        &self,
        directory: &Directory,
        name: &str,
    ) -> Result<UserChangeResult, ChangeError> {
        let id = &self.subject.find(directory, name)?.id;
        let references = self.references(id).await;
        let retires = references.is_some() && self.can_retire().await?;
        let deleting = self.service.change_without_barrier(|transaction| {
            transaction.change_account(AccountMutation::Delete { id: id.clone() })?;
            if retires {
                transaction.retire(id);
            }
            Ok::<_, ChangeError>(())
        });
        deleting.await?;
        let warning =
            references.map(|places| format!("{places}: do not give the id to somebody else"));
        Ok(self.deleted(id).with_warning(warning))
    }

    /// Returns whether a stored user of any kind has this access key.
    ///
    /// # Errors
    /// `ChangeError::Unavailable`.
    pub fn has_key<'a>(&'a self, access_key: &'a str) -> BoxFuture<'a, Result<bool, ChangeError>> {
        Box::pin(async move { Ok(self.directory().await?.key(access_key).is_some()) })
    }

    pub(crate) fn updated(&self, id: &impl Display, changed: bool) -> UserChangeResult {
        let text = if changed {
            format!("updated {} {id}", self.subject)
        } else {
            format!("{} {id} is up to date", self.subject)
        };
        done(id, changed, text)
    }

    fn deleted(&self, id: &impl Display) -> UserChangeResult {
        done(
            id,
            true,
            format!("deleted {} {id} and its access keys", self.subject),
        )
    }

    /// Returns the master keys after checking that the cluster's key is among them.
    fn checked_master_key(&self, identities: &Identities) -> Result<&MasterKeys, ChangeError> {
        let master_keys = self.master_keys()?;
        master_keys.check(identities, &self.cluster_keys.last_known())?;
        Ok(master_keys)
    }

    fn master_keys(&self) -> Result<&MasterKeys, ChangeError> {
        self.master_keys.as_ref().ok_or_else(|| {
            ChangeError::refused("access keys of users require a master key: set cluster.master_key_file or CAIRN_MASTER_KEY to the same key for \
                 all processes")
        })
    }

    /// Creates a pair of access key id and secret. Missing values are generated.
    fn key(
        &self,
        access_key: Option<&str>,
        secret_key: Option<&str>,
    ) -> Result<(AccessKeyId, Secret<String>), ChangeError> {
        let key = match access_key {
            Some(text) => parse_key(text)?,
            None => random_key(),
        };
        if key.as_str() == self.service.config().root_key {
            return Err(ChangeError::refused(format!(
                "{key} is the root user's access key"
            )));
        }
        let secret = match secret_key {
            Some(text) => check_secret(text)?,
            None => hex::encode(random::bytes::<20>()),
        };
        Ok((key, Secret::new(secret)))
    }

    /// Returns all identities as they are now.
    pub(crate) async fn directory(&self) -> Result<Arc<Directory>, ChangeError> {
        let fetched = self.service.latest().await;
        fetched.map_err(|error| ChangeError::Unavailable(format!("nothing was changed: {error}")))
    }

    /// Stores the account that `build` derives from the latest directory, so that no concurrent change is undone.
    async fn put(
        &self,
        build: impl Fn(&Directory) -> Result<Account, ChangeError> + Send + Sync,
        is_new: bool,
    ) -> Result<(), ChangeError> {
        let changing = self.service.change_without_barrier(|transaction| {
            let account = build(transaction.directory())?;
            let stored = transaction.directory().accounts();
            let all = stored.entries().iter().map(|entry| &entry.account);
            subject::check_distinct(&account, all, |id| Some(&stored.account(id)?.account))?;
            Ok(transaction.change_account(AccountMutation::Put { account, is_new })?)
        });
        changing.await
    }

    /// Seals a secret, and returns the mutation that stores its access key.
    async fn sealed_key(
        &self,
        identities: &Identities,
        account: &CanonicalId,
        (key, secret): &(AccessKeyId, Secret<String>),
    ) -> Result<AccountMutation, ChangeError> {
        let master_key = self.master_keys()?.choose(identities).await?;
        let purpose = Purpose::AccessKeySecret { account, key };
        let sealed = master_key.seal(purpose, secret.expose().as_bytes());
        let issued = IssuedKey {
            id: key.clone(),
            secret: SealedSecret::new(sealed.into())
                .expect("at most 256 bytes of secret and 37 of sealing"),
            created: Timestamp::from_millis(0),
            is_active: true,
        };
        let account = account.clone();
        Ok(AccountMutation::PutKey {
            account,
            key: issued,
        })
    }

    async fn change(&self, change: AccountMutation) -> Result<(), ChangeError> {
        let changing = self
            .service
            .change_without_barrier(|transaction| Ok(transaction.change_account(change.clone())?));
        changing.await
    }
}

fn random_key() -> AccessKeyId {
    let key = format!("CK{}", hex::encode_upper(random::bytes::<9>()));
    AccessKeyId::parse(&key).expect("two letters and 18 hexadecimal digits")
}

fn check_free(directory: &Directory, key: &AccessKeyId) -> Result<(), ChangeError> {
    directory
        .key(key.as_str())
        .map_or(Ok(()), |_| Err(key_in_use(key)))
}

/// Returns whether an access key has this secret. Returns `false` if the stored secret was encrypted with
/// a master key that `ring` lacks, and fails if it cannot be decrypted for any other reason.
fn is_secret(
    ring: &KeyRing,
    account: &CanonicalId,
    issued: &IssuedKey,
    secret: &Secret<String>,
) -> Result<bool, ChangeError> {
    let purpose = Purpose::AccessKeySecret {
        account,
        key: &issued.id,
    };
    match ring.open(purpose, issued.secret.as_bytes()) {
        Ok(opened) => Ok(opened.expose() == secret.expose().as_bytes()),
        // Counts as a mismatch, so that provisioning encrypts the secret again with the new master key.
        Err(OpenError::OtherKey { .. }) => Ok(false),
        Err(error) => Err(ChangeError::refused(format!(
            "access key {}: {error}",
            issued.id
        ))),
    }
}

pub(crate) fn done(id: &impl Display, changed: bool, text: String) -> UserChangeResult {
    UserChangeResult {
        id: id.to_string(),
        changed,
        access_key: None,
        secret_key: None,
        done: text,
    }
}

/// Builds the result for a newly added access key. The result includes the secret.
fn with_secret(
    id: &impl Display,
    (key, secret): (AccessKeyId, Secret<String>),
    text: &str,
) -> UserChangeResult {
    let secret = secret.expose().clone();
    UserChangeResult {
        done: format!("{text}\naccess key: {key}\nsecret key: {secret}"),
        access_key: Some(key.to_string()),
        secret_key: Some(secret),
        ..done(id, true, String::new())
    }
}

fn key_in_use(key: &AccessKeyId) -> ChangeError {
    ChangeError::refused(format!("access key {key} is already in use"))
}

pub(crate) fn check_owns_none(
    subject: Subject,
    id: &str,
    buckets: &[BucketEntry],
) -> Result<(), Conflict> {
    match buckets.iter().find(|bucket| bucket.owner == id) {
        Some(BucketEntry { name, .. }) => {
            let reason = format!("the {subject} owns bucket {name}: delete the bucket first");
            Err(Conflict::of("absent", reason))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use cairn_crypto::MasterKey;

    use super::*;

    fn spec() -> UserSpec {
        UserSpec {
            id: Some("testx$98765".to_owned()),
            tenant: Some("testx".to_owned()),
            display_name: None,
            email: Some("tenant@example.com".to_owned()),
            access_key: Some("HIJKLMNOPQRSTUVWXYZA".to_owned()),
            secret_key: Some("opqrstuvwxyzabcdefgh".to_owned()),
            ..UserSpec::default()
        }
    }

    #[test]
    fn provisioned_user_requires_id_and_key_with_valid_values() {
        spec().check(Subject::User).unwrap();
        let text = |text: &str| Some(text.to_owned());
        for (expected, broken) in [
            ("id is missing", UserSpec { id: None, ..spec() }),
            (
                "access_key is missing",
                UserSpec {
                    access_key: None,
                    ..spec()
                },
            ),
            (
                "secret_key is missing",
                UserSpec {
                    secret_key: None,
                    ..spec()
                },
            ),
            (
                "id: ",
                UserSpec {
                    id: text("a b"),
                    ..spec()
                },
            ),
            (
                "email: ",
                UserSpec {
                    email: text("nobody"),
                    ..spec()
                },
            ),
            (
                "tenant must",
                UserSpec {
                    tenant: text("a/b"),
                    ..spec()
                },
            ),
            (
                "secret_key: ",
                UserSpec {
                    secret_key: text("short"),
                    ..spec()
                },
            ),
        ] {
            let error = broken.check(Subject::User).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }

    #[test]
    fn secret_is_returned_with_a_new_key_and_never_printed() {
        let printed = format!("{:?}", spec());
        assert!(!printed.contains("opqrstuv"), "{printed}");
        let id = CanonicalId::parse("alice").unwrap();
        let key_pair = (random_key(), Secret::new("swordfish".to_owned()));
        let shown = with_secret(&id, key_pair, "made");
        assert_eq!(shown.secret_key.as_deref(), Some("swordfish"));
        let json = serde_json::to_string(&done(&id, false, String::new())).unwrap();
        assert!(!json.contains("secret"), "{json}");
    }

    #[test]
    fn secret_is_compared_only_under_the_master_key_that_sealed_it() {
        let master = MasterKey::generate();
        let other = MasterKey::generate();
        let id = CanonicalId::parse("alice").unwrap();
        let key = random_key();
        let purpose = Purpose::AccessKeySecret {
            account: &id,
            key: &key,
        };
        let sealed = master.seal(purpose, b"swordfish");
        let issued = IssuedKey {
            id: key.clone(),
            secret: SealedSecret::new(sealed.into()).unwrap(),
            created: Timestamp::from_millis(0),
            is_active: true,
        };
        let ring = KeyRing::new(vec![other.clone(), master]);
        let has_secret = |secret: &str| {
            let secret = Secret::new(secret.to_owned());
            is_secret(&ring, &id, &issued, &secret)
        };
        assert_eq!(has_secret("swordfish"), Ok(true));
        assert_eq!(has_secret("another"), Ok(false));
        let secret = Secret::new("swordfish".to_owned());
        let other = KeyRing::new(vec![other]);
        assert_eq!(is_secret(&other, &id, &issued, &secret), Ok(false));
    }
}
