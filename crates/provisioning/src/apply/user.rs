//! Applies the declaration of a user, an account or an access key. The module `forecast` checks them.

use cairn_access_admin::AccessAdmin;
use cairn_access_admin::users::{NewKey, Subject, UserChangeResult, UserSpec, Users};
use cairn_admin_api::ChangeError;
use cairn_identity::Directory;
use cairn_types::account::Account;

/// Makes a user or an account match `spec`, and then its quota if `spec` has one.
pub(super) async fn apply(
    admin: &AccessAdmin,
    subject: Subject,
    spec: &UserSpec,
) -> Result<UserChangeResult, ChangeError> {
    let users = admin.users.of(subject);
    let result = apply_identity(&users, subject, spec).await?;
    let Some(limits) = spec.quota else {
        return Ok(result);
    };
    let owner = users.find_owner(&result.id).await?;
    let (_, is_changed) = admin.change_quota(&owner, |_| limits.into()).await?;
    Ok(if result.changed {
        result
    } else {
        users.updated(&owner, is_changed)
    })
}

/// Creates an access key, or replaces its secret and its terms. A deactivation is kept.
pub(super) async fn apply_key(
    users: &Users,
    new: &NewKey,
) -> Result<UserChangeResult, ChangeError> {
    let pair = users.key_pair(new.access_key.as_deref(), new.secret_key.as_deref())?;
    let terms = new.terms.to_stored();
    let directory = users.directory().await?;
    users.check_master_key(&directory)?;
    let user = users.find_holder(&directory, &new.id)?;
    let key = pair.id.as_str();
    let has_secret = users.service().has_secret(user, &pair).await?;
    if has_secret && user.key_terms.get(key) == Some(&terms) {
        let text = format!("access key {key} is up to date");
        return Ok(UserChangeResult::new(&key, false, text));
    }
    let changing = users.change_user(user, |transaction, mut latest| {
        if !has_secret || latest.key(key) != user.key(key) {
            transaction.set_key(&mut latest, &pair)?;
        }
        latest.key_terms.insert(key.to_owned(), terms.clone());
        transaction.put(latest)
    });
    let id = changing.await?;
    let verb = user.key(key).map_or("created", |_| "updated");
    let text = format!("{verb} access key {key} of user {id} ({})", new.terms);
    let is_expired = users.service().is_expired(Some(&terms));
    let warning = is_expired.then(|| "the key has expired".to_owned());
    Ok(UserChangeResult::new(&key, true, text).with_warning(warning))
}

/// Creates a user with an access key, or updates both to match `spec`, which must have id, access key and
/// secret. Other keys, a suspension and a deactivation are kept. Nothing is written if user and key already match.
async fn apply_identity(
    users: &Users,
    subject: Subject,
    spec: &UserSpec,
) -> Result<UserChangeResult, ChangeError> {
    spec.check_complete()?;
    let account = spec.account(subject)?;
    let pair = users.key_pair(spec.access_key.as_deref(), spec.secret_key.as_deref())?;
    let directory = users.directory().await?;
    users.check_master_key(&directory)?;
    let id = account.id.clone();
    let entry = directory.accounts().account(&id);
    let desired = desired_account(account, entry.map(|entry| &entry.account));
    let is_account_current = entry.is_some_and(|entry| entry.account == desired);
    let is_key_current = users.has_key_pair(&directory, &id, &pair)?;
    if !is_account_current {
        let keep_suspension = |latest: &Directory| {
            let stored = latest.accounts().account(&id);
            let is_suspended = stored.is_some_and(|entry| entry.account.is_suspended);
            Ok(Account {
                is_suspended,
                ..desired.clone()
            })
        };
        users.put_account(keep_suspension, false).await?;
    }
    if !is_key_current {
        users.put_key_pair(&directory, &id, &pair).await?;
    }
    if entry.is_some() {
        return Ok(users.updated(&id, !(is_account_current && is_key_current)));
    }
    // `losses` has reported a retired id, so the caller has consented to it.
    let inheritance = users.inheritance(&directory, &id).await;
    let text = format!("created {subject} {id}");
    Ok(UserChangeResult::new(&id, true, text).with_warning(inheritance))
}

/// Returns a declared account with the parts of the stored one that no file changes.
pub(super) fn desired_account(declared: Account, stored: Option<&Account>) -> Account {
    Account {
        is_suspended: stored.is_some_and(|stored| stored.is_suspended),
        created: stored.map_or(declared.created, |stored| stored.created),
        ..declared
    }
}
