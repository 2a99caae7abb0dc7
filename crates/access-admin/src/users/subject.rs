//! Differences between standalone users and the roots of accounts, which are stored alike.

use std::fmt;

use cairn_admin_api::ChangeError;
use cairn_admin_api::printable::foreign;
use cairn_identity::{DEFAULT_ACCOUNT, Directory, User, UserKind};
use cairn_policy::AccountNumber;
use cairn_policy::user_names::split_tenant;
use cairn_types::account::{Account, AccountEntry, CanonicalId};
use serde::{Deserialize, Serialize};

/// Kind of identity that a command or an entry of a provisioning file is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// Standalone user or, in commands, also an IAM user.
    User,
    /// An account with its root. The id is its number, and the display name is its name.
    Account,
}

impl Subject {
    /// Returns the kind of a stored identity.
    pub const fn of(account: &Account) -> Self {
        if account.is_account_root {
            Self::Account
        } else {
            Self::User
        }
    }

    /// Returns the stored entries of this kind, sorted by id.
    pub fn entries(self, directory: &Directory) -> impl Iterator<Item = &AccountEntry> {
        let entries = directory.accounts().entries().iter();
        entries.filter(move |entry| Self::of(&entry.account) == self)
    }

    /// Finds a standalone user by its id, or an account by its number or name.
    ///
    /// # Errors
    /// `NoSuch`, or `Refused` for a malformed id.
    pub fn find<'a>(
        self,
        directory: &'a Directory,
        name: &str,
    ) -> Result<&'a Account, ChangeError> {
        if self == Self::User && !name.starts_with("arn:") {
            parse_id(name)?;
        }
        let is_named = |account: &&Account| {
            account.id.as_str() == name
                || (account.is_account_root && account.display_name.eq_ignore_ascii_case(name))
        };
        let found = self
            .entries(directory)
            .map(|entry| &entry.account)
            .find(is_named);
        found.ok_or_else(|| {
            let mut users = directory.all::<User>().filter(|_| self == Self::User);
            let namesake =
                users.find(|user| user.entity.name == name && user.entity.account != DEFAULT_ACCOUNT);
            let hint = namesake.map_or_default(|user| {
                let arn = foreign(directory.arn(user));
                format!(" in the default account: name a user of another account by its ARN, such as {arn}")
            });
            ChangeError::NoSuch(format!("{self} {name} does not exist{hint}"))
        })
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::User => "user",
            Self::Account => "account",
        })
    }
}

/// Checks a user or an account by itself.
pub(super) fn check_attributes(account: &Account) -> Result<(), ChangeError> {
    account.check().map_err(ChangeError::refused)?;
    if !account.is_account_root {
        return Ok(());
    }
    let id = account.id.as_str();
    let name = account.display_name.as_str();
    let number =
        AccountNumber::parse(id).map_err(|error| ChangeError::refused(format!("id: {error}")))?;
    let reason = if number.is_default() {
        "id: this is the number of the default account, whose root is the root user"
    } else if name.is_empty() || (name != id && AccountNumber::parse(name).is_ok()) {
        "name: must be neither empty nor the number of another account"
    } else if !account.tenant.is_empty() {
        "an account has no tenant"
    } else {
        return Ok(());
    };
    Err(ChangeError::refused(reason))
}

/// Checks that neither commands nor policies could take `account` for one of `all`, which `get` looks up by id.
///
/// # Errors
/// `ChangeError::Refused`, which names the other user or account.
pub fn check_distinct<'a>(
    account: &Account,
    all: impl Iterator<Item = &'a Account>,
    get: impl Fn(&CanonicalId) -> Option<&'a Account>,
) -> Result<(), ChangeError> {
    let id = &account.id;
    if let Some(other) = get(id).filter(|other| Subject::of(other) != Subject::of(account)) {
        return Err(exists(other));
    }
    if !account.is_account_root {
        let mut namesakes = tenants(account)
            .into_iter()
            .filter_map(|tenant| get(&CanonicalId::parse(tenant).ok()?));
        return match namesakes.find(|other| other.is_account_root) {
            Some(other) => Err(ChangeError::refused(format!(
                "the tenant {} is the number of an account",
                other.id
            ))),
            None => Ok(()),
        };
    }
    for other in all.filter(|other| other.id != *id) {
        if tenants(other).contains(&id.as_str()) {
            return Err(ChangeError::refused(format!(
                "the number {id} is the tenant of user {}",
                other.id
            )));
        }
        if other.is_account_root
            && other
                .display_name
                .eq_ignore_ascii_case(&account.display_name)
        {
            return Err(ChangeError::refused(format!(
                "account {} already has the name {}",
                other.id, other.display_name
            )));
        }
    }
    Ok(())
}

pub(super) fn exists(account: &Account) -> ChangeError {
    ChangeError::refused(format!(
        "{} {} already exists",
        Subject::of(account),
        account.id
    ))
}

/// Returns the texts that can be the account field in the ARNs of a standalone user.
fn tenants(account: &Account) -> [&str; 2] {
    [&account.tenant, split_tenant(account.id.as_str()).0]
}

/// Parses the canonical id of a user or an account.
///
/// # Errors
/// `ChangeError::Refused`, whose text begins with `id:`.
pub fn parse_id(text: &str) -> Result<CanonicalId, ChangeError> {
    CanonicalId::parse(text).map_err(|error| ChangeError::refused(format!("id: {error}")))
}

pub(super) fn is_iam(user: &User) -> bool {
    user.kind() == UserKind::Iam
}
