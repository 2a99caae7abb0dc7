//! MinIO's users, groups, policies and service accounts as records of the default account.
//!
//! The admin API and the import share these functions, which authorize nothing. A function that returns a record
//! has not stored it: the calling code completes the record and passes it to `Transaction::put`.

use cairn_identity::minio::{MINIO_TAG, ROOT_STAND_IN};
use cairn_identity::{
    DEFAULT_ACCOUNT, Directory, Group, IdentityError, KeyPair, KeyTerms, Kind, Limits,
    ManagedPolicy, Record, Tag, Transaction, User,
};
use cairn_policy::{AccessKey, SecretKey};

use crate::dialect;

/// Inline policy of `ROOT_STAND_IN`.
const ROOT_POLICY: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["admin:*","kms:*","s3:*"],"Resource":"*"}]}"#;

/// Built-in policy that has `MINIO_TAG` after an import.
const MARKED_POLICY: &str = "consoleAdmin";

/// Reason why an identity of MinIO cannot become a record. No text contains a secret.
#[derive(Debug, thiserror::Error)]
pub enum MappingError {
    /// The name of a group or policy is not valid in IAM.
    #[error("the name of a {0} must have 1 to 128 letters, digits or characters of _+=.@-")]
    InvalidName(Kind),
    /// The name of a user or service account is not a valid access key id.
    #[error(transparent)]
    InvalidKey(#[from] cairn_policy::AccessKeyError),
    /// The secret is too short or too long.
    #[error("a secret key must have 8 to 256 bytes")]
    InvalidSecret,
    /// A user has, or would get, the name `ROOT_STAND_IN`.
    #[error("the user name {ROOT_STAND_IN} is reserved for the service accounts of the root user")]
    ReservedName,
    /// The expiry is malformed.
    #[error("the expiration is not a time such as 2030-01-31T12:00:00Z")]
    InvalidExpiry,
    /// A policy cannot be translated.
    #[error("{0}")]
    InvalidPolicy(dialect::TranslateError),
    /// The transaction rejects the change.
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

/// Returns the record with exactly this name. Unlike IAM, MinIO distinguishes case.
pub fn find<'a, R: Record>(directory: &'a Directory, name: &str) -> Option<&'a R> {
    let record = directory.find::<R>(DEFAULT_ACCOUNT, name)?;
    (record.entity().name == name).then_some(record)
}

/// Whether identities have been imported, which turns the admin API on.
pub fn is_imported(directory: &Directory) -> bool {
    find::<ManagedPolicy>(directory, MARKED_POLICY).is_some_and(has_origin_tag)
}

/// Makes `is_imported` true. Needs a transaction of its own.
///
/// # Errors
/// Those of `Transaction::put`.
pub fn mark_imported(transaction: &mut Transaction<'_>) -> Result<(), MappingError> {
    let mut marked = match find::<ManagedPolicy>(transaction.directory(), MARKED_POLICY) {
        Some(stored) if has_origin_tag(stored) => return Ok(()),
        Some(stored) => stored.clone(),
        None => {
            let text = built_in(MARKED_POLICY).expect("the marked policy is built in");
            policy(transaction, MARKED_POLICY, text)?
        }
    };
    marked.entity.tags.push(Tag::new(MINIO_TAG, "imported"));
    Ok(transaction.put(marked)?)
}

/// Checks the keys of a user or service account.
///
/// # Errors
/// `InvalidKey` or `InvalidSecret`.
pub fn key_pair(id: &str, secret: &str) -> Result<KeyPair, MappingError> {
    let id = AccessKey::parse(id)?;
    if !(8..=256).contains(&secret.len()) {
        return Err(MappingError::InvalidSecret);
    }
    let secret = SecretKey::new(secret);
    Ok(KeyPair { id, secret })
}

/// Returns the stored user, or a new one. A user of MinIO also needs a key whose id is the name.
///
/// # Errors
/// `InvalidKey` or `ReservedName`.
pub fn user(transaction: &Transaction<'_>, name: &str) -> Result<User, MappingError> {
    AccessKey::parse(name)?;
    if name.eq_ignore_ascii_case(ROOT_STAND_IN) {
        return Err(MappingError::ReservedName);
    }
    let stored = find::<User>(transaction.directory(), name).cloned();
    Ok(stored.unwrap_or_else(|| new_user(transaction, name)))
}

/// Returns the stored or new user that holds the service accounts of the cluster's root.
///
/// # Errors
/// `ReservedName` if another user has the name.
pub fn root_stand_in(transaction: &Transaction<'_>) -> Result<User, MappingError> {
    match find::<User>(transaction.directory(), ROOT_STAND_IN) {
        Some(user) if user.is_from_minio() => Ok(user.clone()),
        Some(_) => Err(MappingError::ReservedName),
        None => {
            let mut user = new_user(transaction, ROOT_STAND_IN);
            let documents = [("root".to_owned(), ROOT_POLICY.to_owned())];
            user.permissions.set_inline(&documents.into());
            Ok(user)
        }
    }
}

/// Returns the stored group, or a new one. Users can join it once it is in the snapshot.
///
/// # Errors
/// `InvalidName`.
pub fn group(transaction: &Transaction<'_>, name: &str) -> Result<Group, MappingError> {
    stored_or_new(transaction, name)
}

/// Returns MinIO's text of a built-in policy. Such a policy is stored, by `policy`, before its first use.
pub fn built_in(name: &str) -> Option<&'static str> {
    let mut policies = dialect::BUILT_IN.into_iter();
    policies.find_map(|(known, text)| (known == name).then_some(text))
}

/// Returns the stored or new policy with the translation of `text` as its default version. If the policy has no
/// room for another version, the oldest one is dropped.
///
/// # Errors
/// `InvalidName` or `InvalidPolicy`.
pub fn policy(
    transaction: &Transaction<'_>,
    name: &str,
    text: &str,
) -> Result<ManagedPolicy, MappingError> {
    let mut policy: ManagedPolicy = stored_or_new(transaction, name)?;
    let document = translate(text)?;
    let original = Some(text.to_owned());
    let current = policy.version(policy.default_version);
    if current.is_some_and(|version| {
        version.effective_document() == document && version.original == original
    }) {
        return Ok(policy);
    }
    if policy.versions.len() >= Limits::POLICY_VERSIONS {
        policy.versions.remove(0);
    }
    policy.default_version = policy.add_version(document, transaction.now().as_millis());
    if let Some(added) = policy.versions.last_mut() {
        added.original = original;
    }
    Ok(policy)
}

/// Limits a service account by a policy in MinIO's dialect. With `None`, the key has the rights of its user.
///
/// # Errors
/// `InvalidPolicy`.
pub fn set_key_policy(terms: &mut KeyTerms, text: Option<&str>) -> Result<(), MappingError> {
    terms.policy = text.map(translate).transpose()?;
    terms.original_policy = text.map(str::to_owned);
    Ok(())
}

/// Parses the expiry of a service account. The start of 1970, or an earlier time, means that there is none.
///
/// # Errors
/// `InvalidExpiry`.
pub fn expiry_ms(text: &str) -> Result<Option<u64>, MappingError> {
    let time: jiff::Timestamp = text.parse().map_err(|_| MappingError::InvalidExpiry)?;
    let time_ms = u64::try_from(time.as_millisecond()).ok();
    Ok(time_ms.filter(|time_ms| *time_ms > 0))
}

/// Activates or deactivates one of a user's keys.
pub fn set_key_active(user: &mut User, id: &str, is_active: bool) {
    if let Some(key) = user.keys.iter_mut().find(|key| key.id == id) {
        key.is_active = is_active;
    }
}

fn translate(text: &str) -> Result<String, MappingError> {
    let translation = dialect::translate(text).map_err(MappingError::InvalidPolicy)?;
    Ok(translation.document)
}

fn new_user(transaction: &Transaction<'_>, name: &str) -> User {
    let mut user: User = transaction.create(DEFAULT_ACCOUNT, name, "/");
    user.entity.tags.push(Tag::new(MINIO_TAG, "user"));
    user
}

fn stored_or_new<R: Record>(transaction: &Transaction<'_>, name: &str) -> Result<R, MappingError> {
    if let Some(stored) = find::<R>(transaction.directory(), name) {
        return Ok(stored.clone());
    }
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_+=.@-".contains(&byte);
    if !(1..=128).contains(&name.len()) || !name.bytes().all(is_allowed) {
        return Err(MappingError::InvalidName(R::KIND));
    }
    Ok(transaction.create(DEFAULT_ACCOUNT, name, "/"))
}

fn has_origin_tag(policy: &ManagedPolicy) -> bool {
    policy.entity.tags.iter().any(|tag| tag.key == MINIO_TAG)
}
