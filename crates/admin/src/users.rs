//! Management of users and their access keys, for operators and for provisioning files.
//!
//! Secrets are encrypted before they are stored. They are returned only once, when a key is created.

mod forecast;

use cairn_client::{Accounts, Identities};
use cairn_kms::{KeyRing, OpenError, Purpose};
use cairn_runtime::{Secret, random};
use cairn_types::account::{
    AccessKeyId, Account, AccountEntry, CanonicalId, EmailAddress, IssuedKey, SealedSecret,
};
use cairn_types::namespace::AccountMutation;
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

pub(crate) use forecast::UserForecast;

use crate::manage::ChangeError;
use crate::master_key::{ClusterKeyList, MasterKeys};
use crate::status::table;

/// Description of a user to create or provision. `Debug` omits the secret.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UserSpec {
    /// Canonical id; generated if `None`. Required in provisioning files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Tenant that the user belongs to, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// Human-readable name; defaults to the id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// E-mail address, if the user has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    /// Id of the access key; generated if `None`. Required in provisioning files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_key: Option<String>,
    /// Secret of the access key; generated if `None`. Required in provisioning files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_key: Option<String>,
}

impl std::fmt::Debug for UserSpec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("UserSpec")
            .field("id", &self.id)
            .field("access_key", &self.access_key)
            .finish_non_exhaustive()
    }
}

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

/// User, without secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Canonical id.
    pub id: String,
    /// Tenant that the user belongs to; empty if there is none.
    pub tenant: String,
    /// Human-readable name.
    pub display_name: String,
    /// E-mail address; empty if the user has none.
    pub email: String,
    /// Creation time, in milliseconds since 1970.
    pub created_ms: u64,
    /// Whether the user is suspended: requests signed with its keys are rejected.
    pub suspended: bool,
    /// Access keys of the user.
    pub keys: Vec<Key>,
}

/// Access key, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    /// Access key id, the public part of the key.
    pub access_key: String,
    /// Creation time, in milliseconds since 1970.
    pub created_ms: u64,
    /// Whether requests signed with the key are accepted.
    pub active: bool,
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

/// Users of a cluster.
#[derive(Clone)]
pub struct Users {
    accounts: Accounts,
    master_keys: Option<MasterKeys>,
    root_key: String,
    cluster_keys: ClusterKeyList,
}

impl Users {
    /// Creates a `Users` that manages the users in `accounts`. `root_key` is the access key id of the root
    /// user; no other user can have it. Without a master key, access keys cannot be created.
    pub fn new(
        accounts: Accounts,
        master_keys: Option<MasterKeys>,
        root_key: String,
        cluster_keys: ClusterKeyList,
    ) -> Self {
        Self {
            accounts,
            master_keys,
            root_key,
            cluster_keys,
        }
    }

    /// Returns all users, sorted by id.
    ///
    /// # Errors
    /// `ChangeError::Unavailable`.
    pub async fn list(&self) -> Result<Vec<User>, ChangeError> {
        let identities = self.identities().await?;
        Ok(identities.entries().iter().map(User::from).collect())
    }

    /// Creates a user with an access key. Missing values are generated. The secret is returned only here.
    ///
    /// # Errors
    /// All kinds of `ChangeError`. Nothing is changed if the id, the e-mail address or the key is in use.
    pub async fn add(&self, spec: &UserSpec) -> Result<UserChangeResult, ChangeError> {
        let account = account(spec, random_id)?;
        let key_pair = self.key(spec.access_key.as_deref(), spec.secret_key.as_deref())?;
        let identities = self.identities().await?;
        self.checked_master_key(&identities)?;
        let id = account.id.clone();
        if identities.account(&id).is_some() {
            return Err(refused(format!("user {id} already exists")));
        }
        check_free(&identities, &key_pair.0)?;
        let put_key = self.sealed_key(&identities, &id, &key_pair).await?;
        self.put(account, true).await?;
        self.change(put_key).await?;
        Ok(with_secret(&id, key_pair, &format!("created user {id}")))
    }

    /// Creates a user with an access key, or updates both to match `spec`. Other keys of the user are kept.
    /// Nothing is written if user and key already match.
    ///
    /// # Errors
    /// All kinds of `ChangeError`. Id, access key and secret are required.
    pub async fn provision(&self, spec: &UserSpec) -> Result<UserChangeResult, ChangeError> {
        spec.check_complete()?;
        let account = account(spec, random_id)?;
        let key_pair = self.key(spec.access_key.as_deref(), spec.secret_key.as_deref())?;
        let identities = self.identities().await?;
        let ring = &self.checked_master_key(&identities)?.ring;
        let id = account.id.clone();
        let entry = identities.account(&id);
        let desired = Account {
            is_suspended: entry.is_some_and(|entry| entry.account.is_suspended),
            created: entry.map_or(account.created, |entry| entry.account.created),
            ..account
        };
        let is_account_current = entry.is_some_and(|entry| entry.account == desired);
        let key = identities.key(&key_pair.0);
        let is_key_current = match key {
            Some((owner, issued)) if owner.id == id => {
                issued.is_active && is_secret(ring, &id, issued, &key_pair.1)?
            }
            Some(_) => return Err(key_in_use(&key_pair.0)),
            None => false,
        };
        if !is_account_current {
            self.put(desired, false).await?;
        }
        if !is_key_current {
            let put_key = self.sealed_key(&identities, &id, &key_pair).await?;
            self.change(put_key).await?;
        }
        let changed = !(is_account_current && is_key_current);
        let text = match (changed, entry) {
            (true, None) => format!("created user {id}"),
            (true, Some(_)) => format!("updated user {id}"),
            (false, _) => format!("user {id} is up to date"),
        };
        Ok(done(&id, changed, text))
    }

    /// Changes attributes of a user.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub async fn edit(&self, edit: &UserEdit) -> Result<UserChangeResult, ChangeError> {
        let id = parse_id(&edit.id)?;
        let identities = self.identities().await?;
        let before = &identities
            .account(&id)
            .ok_or_else(|| unknown_user(&id))?
            .account;
        let mut account = before.clone();
        if let Some(name) = &edit.display_name {
            account.display_name.clone_from(name);
        }
        if let Some(email) = &edit.email {
            account.email = parse_email(email)?;
        }
        account.is_suspended = edit.suspended.unwrap_or(account.is_suspended);
        account
            .check()
            .map_err(|error| refused(error.to_string()))?;
        let changed = account != *before;
        if changed {
            self.put(account, false).await?;
        }
        let text = if changed {
            format!("updated user {id}")
        } else {
            format!("user {id} is up to date")
        };
        Ok(done(&id, changed, text))
    }

    /// Deletes a user with all its access keys.
    ///
    /// # Errors
    /// All kinds of `ChangeError`. A user that owns a bucket cannot be deleted.
    pub async fn remove(&self, id: &str) -> Result<UserChangeResult, ChangeError> {
        let id = parse_id(id)?;
        let identities = self.identities().await?;
        identities.account(&id).ok_or_else(|| unknown_user(&id))?;
        let delete = AccountMutation::Delete { id: id.clone() };
        self.change(delete).await?;
        Ok(done(
            &id,
            true,
            format!("deleted user {id} and its access keys"),
        ))
    }

    /// Like `remove`, but succeeds if the user does not exist.
    pub(crate) async fn ensure_absent(&self, id: &str) -> Result<UserChangeResult, ChangeError> {
        match self.remove(id).await {
            Err(ChangeError::NoSuch(text)) => Ok(done(&parse_id(id)?, false, text)),
            removed => removed,
        }
    }

    /// Returns whether a stored user has this access key.
    ///
    /// # Errors
    /// `ChangeError::Unavailable`.
    pub async fn has_key(&self, access_key: &str) -> Result<bool, ChangeError> {
        let Ok(key) = AccessKeyId::parse(access_key) else {
            return Ok(false);
        };
        Ok(self.identities().await?.key(&key).is_some())
    }

    /// Adds an access key to a user. Missing values are generated.
    ///
    /// # Errors
    /// All kinds of `ChangeError`. Nothing is changed if the key is in use.
    pub async fn add_key(
        &self,
        id: &str,
        access_key: Option<&str>,
        secret_key: Option<&str>,
    ) -> Result<UserChangeResult, ChangeError> {
        let id = parse_id(id)?;
        let key_pair = self.key(access_key, secret_key)?;
        let identities = self.identities().await?;
        self.checked_master_key(&identities)?;
        identities.account(&id).ok_or_else(|| unknown_user(&id))?;
        check_free(&identities, &key_pair.0)?;
        let put_key = self.sealed_key(&identities, &id, &key_pair).await?;
        self.change(put_key).await?;
        Ok(with_secret(
            &id,
            key_pair,
            &format!("added an access key to user {id}"),
        ))
    }

    /// Deletes an access key. After two seconds all gateways reject it.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub async fn remove_key(&self, access_key: &str) -> Result<UserChangeResult, ChangeError> {
        let key = parse_key(access_key)?;
        let identities = self.identities().await?;
        let no_key = || ChangeError::NoSuch(format!("no user has the access key {key}"));
        let (owner, _) = identities.key(&key).ok_or_else(no_key)?;
        let delete = AccountMutation::DeleteKey { id: key.clone() };
        self.change(delete).await?;
        let text = format!("deleted access key {key} of user {}", owner.id);
        Ok(done(&owner.id, true, text))
    }

    /// Returns the master keys after checking that the cluster's key is among them.
    fn checked_master_key(&self, identities: &Identities) -> Result<&MasterKeys, ChangeError> {
        let master_keys = self.master_keys()?;
        master_keys.check(identities, &self.cluster_keys.last_known())?;
        Ok(master_keys)
    }

    fn master_keys(&self) -> Result<&MasterKeys, ChangeError> {
        self.master_keys.as_ref().ok_or_else(|| {
            refused(
                "access keys of users require a master key: set cluster.master_key_file or CAIRN_MASTER_KEY to the same key for \
                 all processes"
                    .to_owned(),
            )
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
        if key.as_str() == self.root_key {
            return Err(refused(format!("{key} is the root user's access key")));
        }
        let secret = match secret_key {
            Some(text) => check_secret(text)?,
            None => hex::encode(random::bytes::<20>()),
        };
        Ok((key, Secret::new(secret)))
    }

    pub(crate) async fn identities(&self) -> Result<Identities, ChangeError> {
        let fetched = self.accounts.fetch().await;
        fetched.map_err(|error| ChangeError::Unavailable(format!("nothing was changed: {error}")))
    }

    async fn put(&self, account: Account, is_new: bool) -> Result<(), ChangeError> {
        self.change(AccountMutation::Put { account, is_new }).await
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
        Ok(self.accounts.change(change).await?)
    }
}

impl UserSpec {
    /// Checks an entry of a provisioning file, as far as possible without a cluster.
    ///
    /// # Errors
    /// `ChangeError::Refused` for a missing or invalid value.
    pub fn check(&self) -> Result<(), ChangeError> {
        self.check_complete()?;
        account(self, random_id)?;
        parse_key(self.access_key.as_deref().unwrap_or_default())?;
        check_secret(self.secret_key.as_deref().unwrap_or_default()).map(drop)
    }

    fn check_complete(&self) -> Result<(), ChangeError> {
        for (name, value) in [
            ("id", &self.id),
            ("access_key", &self.access_key),
            ("secret_key", &self.secret_key),
        ] {
            if value.is_none() {
                return Err(refused(format!("{name} is missing")));
            }
        }
        Ok(())
    }
}

impl From<&AccountEntry> for User {
    fn from(entry: &AccountEntry) -> Self {
        let account = &entry.account;
        let keys = entry.keys.iter().map(|key| Key {
            access_key: key.id.to_string(),
            created_ms: key.created.as_millis(),
            active: key.is_active,
        });
        let email = account.email.as_ref().map(EmailAddress::to_string);
        Self {
            id: account.id.to_string(),
            tenant: account.tenant.clone(),
            display_name: account.display_name.clone(),
            email: email.unwrap_or_default(),
            created_ms: account.created.as_millis(),
            suspended: account.is_suspended,
            keys: keys.collect(),
        }
    }
}

/// Returns the table for `cairn admin user list`.
pub fn users_table(users: &[User]) -> String {
    let head = ["USER", "NAME", "E-MAIL", "TENANT", "STATE", "KEYS"];
    table(head, users, |user| {
        let state = if user.suspended {
            "suspended"
        } else {
            "active"
        };
        let keys = user.keys.iter().map(|key| key.access_key.clone());
        [
            user.id.clone(),
            user.display_name.clone(),
            user.email.clone(),
            user.tenant.clone(),
            state.to_owned(),
            keys.collect::<Vec<_>>().join(","),
        ]
    })
}

fn account(spec: &UserSpec, make_id: fn() -> CanonicalId) -> Result<Account, ChangeError> {
    let id = match &spec.id {
        Some(text) => parse_id(text)?,
        None => make_id(),
    };
    let account = Account {
        tenant: spec.tenant.clone().unwrap_or_default(),
        display_name: spec.display_name.clone().unwrap_or_else(|| id.to_string()),
        email: parse_email(spec.email.as_deref().unwrap_or_default())?,
        created: Timestamp::from_millis(0),
        is_suspended: false,
        id,
    };
    account
        .check()
        .map_err(|error| refused(error.to_string()))?;
    Ok(account)
}

fn parse_id(text: &str) -> Result<CanonicalId, ChangeError> {
    CanonicalId::parse(text).map_err(|error| refused(format!("id: {error}")))
}

fn parse_key(text: &str) -> Result<AccessKeyId, ChangeError> {
    AccessKeyId::parse(text).map_err(|error| refused(format!("access_key: {error}")))
}

/// Parses an e-mail address; `None` for an empty text.
fn parse_email(text: &str) -> Result<Option<EmailAddress>, ChangeError> {
    if text.is_empty() {
        return Ok(None);
    }
    let parsed = EmailAddress::parse(text);
    parsed
        .map(Some)
        .map_err(|error| refused(format!("email: {error}")))
}

/// Checks the length of a secret. The root user's secret has the same limits.
fn check_secret(text: &str) -> Result<String, ChangeError> {
    if (8..=256).contains(&text.len()) {
        Ok(text.to_owned())
    } else {
        Err(refused(
            "secret_key: must have 8 to 256 characters".to_owned(),
        ))
    }
}

fn random_id() -> CanonicalId {
    let id = hex::encode(random::bytes::<32>());
    CanonicalId::parse(&id).expect("64 hexadecimal digits")
}

fn random_key() -> AccessKeyId {
    let key = format!("CK{}", hex::encode_upper(random::bytes::<9>()));
    AccessKeyId::parse(&key).expect("two letters and 18 hexadecimal digits")
}

fn check_free(identities: &Identities, key: &AccessKeyId) -> Result<(), ChangeError> {
    identities.key(key).map_or(Ok(()), |_| Err(key_in_use(key)))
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
        Err(error) => Err(refused(format!("access key {}: {error}", issued.id))),
    }
}

fn done(id: &CanonicalId, changed: bool, text: String) -> UserChangeResult {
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
    id: &CanonicalId,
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
    refused(format!("access key {key} is already in use"))
}

fn unknown_user(id: &CanonicalId) -> ChangeError {
    ChangeError::NoSuch(format!("user {id} does not exist"))
}

fn refused(reason: String) -> ChangeError {
    ChangeError::Refused(reason)
}

#[cfg(test)]
mod tests {
    use cairn_kms::MasterKey;

    use super::*;

    fn spec() -> UserSpec {
        UserSpec {
            id: Some("testx$98765".to_owned()),
            tenant: Some("testx".to_owned()),
            display_name: None,
            email: Some("tenant@example.com".to_owned()),
            access_key: Some("HIJKLMNOPQRSTUVWXYZA".to_owned()),
            secret_key: Some("opqrstuvwxyzabcdefgh".to_owned()),
        }
    }

    #[test]
    fn provisioned_user_requires_id_and_key_with_valid_values() {
        spec().check().unwrap();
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
            let error = broken.check().unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }

    #[test]
    fn secret_is_returned_with_a_new_key_and_never_printed() {
        let printed = format!("{:?}", spec());
        assert!(!printed.contains("opqrstuv"), "{printed}");
        let id = random_id();
        let key_pair = (random_key(), Secret::new("swordfish".to_owned()));
        let shown = with_secret(&id, key_pair, "made");
        assert_eq!(shown.secret_key.as_deref(), Some("swordfish"));
        let json = serde_json::to_string(&done(&id, false, String::new())).unwrap();
        assert!(!json.contains("secret"), "{json}");
    }

    #[test]
    fn secret_is_compared_only_under_the_master_key_that_sealed_it() {
        let (master, other) = (MasterKey::generate(), MasterKey::generate());
        let (id, key) = (random_id(), random_key());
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
