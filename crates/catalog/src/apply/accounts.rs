//! Creates, changes and deletes accounts and their access keys.

use cairn_types::account::{
    AccessKeyId, Account, AccountEntry, CanonicalId, EmailAddress, IssuedKey,
};
use cairn_types::id::Epoch;
use cairn_types::namespace::{
    AccountMutation, AccountRefusal, IDENTITY_VERSION, ResealedKey, RootReply,
};

use super::context::CommandContext;
use super::{limits, owner_quota, topology};
use crate::error::Error;
use crate::key;
use crate::query::{directory, identity};
use crate::record::account::{AccountIdRow, AccountRow, IdentitiesRow};
use crate::record::identity::AccountChangeRow;
use crate::store::StoreError;

/// Maximum number of accounts. There is a limit because every gateway keeps all accounts in memory.
const MAX_ACCOUNTS: u32 = 10_000;

/// Maximum number of access keys of one account.
const MAX_KEYS: usize = 8;

pub(super) fn change(
    context: &mut CommandContext<'_>,
    mutation: &AccountMutation,
) -> Result<RootReply, Error> {
    match mutation {
        AccountMutation::Put { account, is_new } => put(context, account, *is_new)?,
        AccountMutation::Delete { id } => delete(context, id)?,
        AccountMutation::PutKey { account, key } => put_key(context, account, key)?,
        AccountMutation::DeleteKey { id } => delete_key(context, id)?,
        AccountMutation::ResealKeys { keys } => reseal_keys(context, keys)?,
    }
    Ok(RootReply::Done)
}

/// Creates an account or replaces its fields, except the creation time and the access keys. If `is_new` is
/// set, the request is refused when the account already exists.
fn put(context: &mut CommandContext<'_>, account: &Account, is_new: bool) -> Result<(), Error> {
    let cluster = topology::cluster(context)?;
    if let Err(error) = account.check() {
        return Err(limits::malformed(&error.to_string()).into());
    }
    let existing = context.get(&key::root::account(&account.id))?;
    if cluster.is_root_user(&account.id) || is_new && existing.is_some() {
        return Err(refused(AccountRefusal::Exists));
    }
    let mut account = account.clone();
    let Some(AccountRow(mut entry)) = existing else {
        let mut row = identities(context)?;
        if row.account_count >= MAX_ACCOUNTS {
            return Err(refused(AccountRefusal::Limit));
        }
        row.account_count += 1;
        account.created = context.date();
        update_email(context, None, &account)?;
        let entry = AccountEntry {
            account,
            keys: Vec::new(),
        };
        put_account(context, row, entry);
        return Ok(());
    };
    if account.is_account_root != entry.account.is_account_root {
        return Err(refused(AccountRefusal::Exists));
    }
    account.created = entry.account.created;
    if entry.account == account {
        return Ok(());
    }
    update_email(context, Some(&entry.account), &account)?;
    entry.account = account;
    let row = identities(context)?;
    put_account(context, row, entry);
    Ok(())
}

/// Updates the e-mail index when an account's address changes. Refuses an address that belongs to another
/// account.
fn update_email(
    context: &mut CommandContext<'_>,
    old: Option<&Account>,
    account: &Account,
) -> Result<(), Error> {
    let lowercase = |account: &Account| account.email.as_ref().map(EmailAddress::to_lowercase);
    let before = old.and_then(lowercase);
    let after = lowercase(account);
    if before == after {
        return Ok(());
    }
    if let Some(before) = before {
        context.delete(key::root::email(&before));
    }
    if let Some(after) = after {
        let row_key = key::root::email(&after);
        if context.get(&row_key)?.is_some() {
            return Err(refused(AccountRefusal::EmailTaken));
        }
        let account = account.id.clone();
        context.put(row_key, &AccountIdRow { account });
    }
    Ok(())
}

/// Deletes an account with its access keys, unless the account owns buckets or identity records.
fn delete(context: &mut CommandContext<'_>, id: &CanonicalId) -> Result<(), Error> {
    let Some(AccountRow(entry)) = context.get(&key::root::account(id))? else {
        return Ok(());
    };
    if directory::owns_any(context.rows(), id.as_str())? {
        return Err(refused(AccountRefusal::OwnsBuckets));
    }
    if identity::has_records(context.rows(), id)? {
        return Err(refused(AccountRefusal::HasRecords));
    }
    if let Some(email) = &entry.account.email {
        context.delete(key::root::email(&email.to_lowercase()));
    }
    for key in &entry.keys {
        context.delete(key::root::access_key(&key.id));
    }
    context.delete(key::root::account(id));
    owner_quota::clear(context, id)?;
    let mut row = identities(context)?;
    row.account_count = row
        .account_count
        .checked_sub(1)
        .ok_or(StoreError::Inconsistent {
            reason: "the account count is too low",
        })?;
    put_identities(context, row, id);
    Ok(())
}

/// Adds an access key to an account, or replaces that account's key with the same id. Refused if the id
/// belongs to another account.
fn put_key(
    context: &mut CommandContext<'_>,
    account: &CanonicalId,
    issued: &IssuedKey,
) -> Result<(), Error> {
    let row = context.get(&key::root::account(account))?;
    let AccountRow(mut entry) = row.ok_or_else(|| refused(AccountRefusal::NotFound))?;
    let owner = context.get(&key::root::access_key(&issued.id))?;
    if owner.is_some_and(|owner| owner.account != *account) {
        return Err(refused(AccountRefusal::AccessKeyTaken));
    }
    let mut issued = issued.clone();
    let key_count = entry.keys.len();
    match entry.keys.iter_mut().find(|key| key.id == issued.id) {
        Some(existing) => {
            issued.created = existing.created;
            if *existing == issued {
                return Ok(());
            }
            *existing = issued;
        }
        None if key_count >= MAX_KEYS => return Err(refused(AccountRefusal::Limit)),
        None => {
            issued.created = context.date();
            let account = account.clone();
            context.put(key::root::access_key(&issued.id), &AccountIdRow { account });
            entry.keys.push(issued);
            entry.keys.sort_by(|left, right| left.id.cmp(&right.id));
        }
    }
    let row = identities(context)?;
    put_account(context, row, entry);
    Ok(())
}

fn delete_key(context: &mut CommandContext<'_>, id: &AccessKeyId) -> Result<(), Error> {
    let Some(mut entry) = owner_of(context, id)? else {
        return Ok(());
    };
    entry.keys.retain(|key| key.id != *id);
    context.delete(key::root::access_key(id));
    let row = identities(context)?;
    put_account(context, row, entry);
    Ok(())
}

/// Replaces the sealed secrets that are still stored as the sender has read them.
fn reseal_keys(context: &mut CommandContext<'_>, keys: &[ResealedKey]) -> Result<(), Error> {
    if keys.len() > ResealedKey::MAX_PER_MUTATION {
        return Err(limits::malformed("at most 1000 secrets can be sealed again at once").into());
    }
    for resealed in keys.iter().filter(|key| key.before != key.after) {
        let Some(mut entry) = owner_of(context, &resealed.id)? else {
            continue;
        };
        let mut stored = entry.keys.iter_mut();
        let unchanged = stored.find(|key| key.id == resealed.id && key.secret == resealed.before);
        if let Some(key) = unchanged {
            key.secret = resealed.after.clone();
            let row = identities(context)?;
            put_account(context, row, entry);
        }
    }
    Ok(())
}

/// Reads the account that an access key belongs to; `None` if the key does not exist.
fn owner_of(
    context: &CommandContext<'_>,
    id: &AccessKeyId,
) -> Result<Option<AccountEntry>, StoreError> {
    let Some(owner) = context.get(&key::root::access_key(id))? else {
        return Ok(None);
    };
    let row = context.get(&key::root::account(&owner.account))?;
    let AccountRow(entry) = row.ok_or(StoreError::Inconsistent {
        reason: "an access key belongs to a missing account",
    })?;
    Ok(Some(entry))
}

/// Reads the number of accounts and the epoch that they all share. Gateways use this epoch to detect changes.
fn identities(context: &CommandContext<'_>) -> Result<IdentitiesRow, StoreError> {
    Ok(context.get(&key::root::identities())?.unwrap_or_default())
}

/// Writes the row of an account, and `row` with its epoch incremented.
fn put_account(context: &mut CommandContext<'_>, row: IdentitiesRow, entry: AccountEntry) {
    let row_key = key::root::account(&entry.account.id);
    put_identities(context, row, &entry.account.id);
    context.put(row_key, &AccountRow(entry));
}

/// Increments the epoch that all accounts share, writes `row`, and records which account has changed.
fn put_identities(context: &mut CommandContext<'_>, mut row: IdentitiesRow, changed: &CanonicalId) {
    row.epoch = Epoch::new(row.epoch.get().saturating_add(1));
    context.put(key::root::identities(), &row);
    if context.apply_version() >= IDENTITY_VERSION {
        let change = AccountChangeRow {
            epoch: row.epoch,
            account: changed.clone(),
        };
        context.put(key::identity::account_change(row.epoch), &change);
    }
}

fn refused(refusal: AccountRefusal) -> Error {
    Error::Refused(refusal.into())
}
