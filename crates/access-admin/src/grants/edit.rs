//! Giving and revoking grants.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_admin_api::ChangeError;
use cairn_identity::{
    DEFAULT_ACCOUNT, Directory, EndedGrants, IdentityError, KeyPair, Kind, Permissions,
    Transaction, User, managed,
};
use cairn_policy::Resource;
use cairn_types::namespace::root::BucketEntry;
use futures::TryStreamExt;
use futures::future::BoxFuture;

use super::caller::{account_of, is_allowed};
use super::holder::PolicyUse;
use super::model::Entry;
use super::shared::{self, SharedGrant, SharedGrants};
use super::{
    BucketFolder, Caller, Creation, Field, Grant, GrantError, Granted, Grants, Holder, Level,
    NewKey, Person, Revoked, Scope, check_name, held,
};

/// Permissions for creating a user with a grant and a key.
const CREATION_ACTIONS: [&str; 3] = ["iam:CreateUser", "iam:PutUserPolicy", "iam:CreateAccessKey"];

/// Grant that is about to be stored.
struct Gift<'a> {
    caller: &'a dyn Caller,
    bucket: Arc<BucketEntry>,
    /// Place of the grant, as a selection of the grants that it replaces.
    scope: Scope,
    entry: Entry,
}

/// Effect of storing a grant.
pub struct StoredChange {
    /// User or role that has the grant.
    pub who: Person,
    /// Whether the person had no grant for the location, or another one.
    pub is_changed: bool,
    is_new_user: bool,
    replaced: Vec<Entry>,
    key: Option<KeyPair>,
}

impl Grants {
    /// Gives a grant, which replaces the person's grant for the same location. `who` is the name of a user in the
    /// caller's account, or the ARN of a user or role. On success, the grant holds on every gateway.
    ///
    /// # Errors
    /// See [`GrantError`]. A new user is stored together with the grant and the key, or not at all.
    pub fn grant<'a>(
        &'a self,
        caller: &'a dyn Caller,
        who: &'a str,
        location: &'a BucketFolder,
        level: Level,
        creation: Creation,
    ) -> BoxFuture<'a, Result<Granted, GrantError>> {
        Box::pin(async move {
            let change = self.store(caller, who, location, level, creation).await?;
            self.identities.barrier().await;
            let access = self
                .access_after_change(caller, &change.who, Some(location))
                .await;
            let listed = access
                .grants
                .iter()
                .find(|grant| grant.folder == location.folder && grant.level == level);
            let given = Entry::by_name(location.bucket.as_str(), &location.folder, level);
            Ok(Granted {
                grant: listed.cloned().unwrap_or_else(|| given.row(&change.who)),
                is_new_user: change.is_new_user,
                previous: change.replaced.iter().map(|entry| entry.level).max(),
                key: change.key.map(|pair| NewKey {
                    access_key: pair.id.to_string(),
                    secret_key: pair.secret.expose().to_owned(),
                }),
                access,
                held: self.held_levels(caller, &change.who),
                endpoint: None,
            })
        })
    }

    /// Removes the grants that the caller may remove, and finds what still lets the person in.
    ///
    /// # Errors
    /// See [`GrantError`]. After `Incomplete`, some grants may be left, and the call should be repeated.
    pub fn revoke<'a>(
        &'a self,
        caller: &'a dyn Caller,
        who: &'a str,
        scope: &'a Scope,
    ) -> BoxFuture<'a, Result<Revoked, GrantError>> {
        Box::pin(async move {
            let (who, removed) = self.remove(caller, who, scope).await?;
            if let Some(location) = scope.location().filter(|_| removed.is_empty())
                && self.find_bucket(&location.bucket).await?.is_none()
            {
                return Err(GrantError::no_bucket(&location.bucket));
            }
            Ok(Revoked {
                manager: self.manager_of(&who),
                provisioned: self.provisioned_among(&removed),
                removed,
                remaining: self
                    .access_after_change(caller, &who, scope.location())
                    .await,
                held: self.held_levels(caller, &who),
                who,
            })
        })
    }

    /// Stores a grant, without a barrier.
    ///
    /// # Errors
    /// See [`GrantError`].
    pub fn store<'a>(
        &'a self,
        caller: &'a dyn Caller,
        who: &'a str,
        location: &'a BucketFolder,
        level: Level,
        creation: Creation,
    ) -> BoxFuture<'a, Result<StoredChange, GrantError>> {
        Box::pin(async move {
            let bucket = self.find_bucket(&location.bucket).await?;
            let bucket = bucket.ok_or_else(|| GrantError::no_bucket(&location.bucket))?;
            let mut directory = self.identities.latest().await?;
            let is_command_line = creation == Creation::IfMissing && caller.identity().is_none();
            let owner = directory.owner_id(&bucket.owner).map(str::to_owned);
            let gift = Gift {
                caller,
                entry: Entry {
                    bucket_id: Some(bucket.bucket),
                    owner: owner.filter(|_| is_command_line),
                    ..Entry::by_name(location.bucket.as_str(), &location.folder, level)
                },
                bucket,
                scope: Scope::Exactly(location.clone()),
            };
            let is_missing = Holder::find(&directory, account_of(caller), who).is_none();
            if creation == Creation::Always || (creation == Creation::IfMissing && is_missing) {
                if let Some(change) = self.add_person(&gift, &directory, who).await? {
                    return Ok(change);
                }
                if creation == Creation::Always {
                    let reason = format!(
                        "the name {who} is taken: choose another one, or give the grant to that user"
                    );
                    return Err(GrantError::invalid(Field::Person, reason));
                }
                directory = self.identities.latest().await?;
            }
            let holder = Holder::find(&directory, account_of(caller), who);
            let holder = holder.ok_or_else(|| GrantError::no_person(who))?;
            let is_same_account =
                holder.entity().account == bucket_account(&directory, &gift.bucket);
            if is_same_account && holder.admits(caller, &directory, PolicyUse::Put).await {
                self.store_with_holder(&gift, &directory, holder, is_command_line)
                    .await
            } else {
                self.store_with_bucket(&gift, &directory, holder).await
            }
        })
    }

    /// Returns the level of the grant that a user of the default account has for exactly this location, in any of its
    /// forms; `None` if there is no such grant, user or bucket.
    ///
    /// # Errors
    /// When the metadata is unavailable.
    pub fn level_of<'a>(
        &'a self,
        directory: &'a Directory,
        who: &'a str,
        location: &'a BucketFolder,
    ) -> BoxFuture<'a, Result<Option<Level>, GrantError>> {
        Box::pin(async move {
            let Some(holder) = Holder::find(directory, DEFAULT_ACCOUNT, who) else {
                return Ok(None);
            };
            let Some(read) = self.settings_of(Some(&location.bucket)).try_next().await? else {
                return Ok(None);
            };
            let scope = Scope::Exactly(location.clone());
            let mut entries = held::entries(holder.permissions());
            entries.retain(|entry| scope.includes(entry) && entry.covers(&read.bucket, directory));
            let in_policy = SharedGrants::of(&read).grants.into_iter();
            let in_policy = in_policy.filter(|grant| is_selected(grant, directory, holder, &scope));
            entries.extend(in_policy.map(|grant| grant.entry));
            Ok(entries.iter().map(|entry| entry.level).max())
        })
    }

    /// Removes grants in all their forms. On success, they have ended on every gateway.
    ///
    /// # Errors
    /// See [`GrantError`]. After `Incomplete`, some grants may be left.
    pub fn remove<'a>(
        &'a self,
        caller: &'a dyn Caller,
        who: &'a str,
        scope: &'a Scope,
    ) -> BoxFuture<'a, Result<(Person, Vec<Grant>), GrantError>> {
        Box::pin(async move {
            let directory = self.identities.latest().await?;
            let holder = Holder::find(&directory, account_of(caller), who);
            let holder = holder.ok_or_else(|| GrantError::no_person(who))?;
            let may_remove_held = holder.admits(caller, &directory, PolicyUse::Delete).await;
            let may_remove_shared = match scope.location() {
                Some(location) => shared::may_edit(caller, &location.bucket).await,
                None => false,
            };
            if !may_remove_held && !may_remove_shared {
                return Err(GrantError::Denied(format!(
                    "revoking needs the permission {} for this person, or s3:GetBucketPolicy and s3:PutBucketPolicy for the bucket",
                    holder.permission(PolicyUse::Delete)
                )));
            }
            let mut removed = Vec::new();
            if may_remove_held {
                let stored = &holder.permissions().grants;
                let ended = self.identities.ended_grants(stored).await?;
                let removing = self.identities.change(|transaction| {
                    edit_holder(transaction, holder, &ended, None, |permissions| {
                        Ok(held::take(permissions, scope))
                    })
                });
                removed = removing.await?.0;
            }
            let of_buckets = self.remove_shared(caller, &directory, holder, scope).await;
            removed.extend(of_buckets.map_err(|error| {
                ChangeError::Incomplete(format!(
                    "grants in bucket policies may be left, so revoke again: {error}"
                ))
            })?);
            let who = holder.person(&directory);
            let rows = Entry::merge(removed)
                .into_iter()
                .map(|entry| entry.row(&who));
            let rows = rows
                .map(|row| Grant {
                    can: Vec::new(),
                    ..row
                })
                .collect();
            Ok((who, rows))
        })
    }

    /// Creates a user with the grant and a key. Returns `None` if the name is taken.
    async fn add_person(
        &self,
        gift: &Gift<'_>,
        directory: &Directory,
        name: &str,
    ) -> Result<Option<StoredChange>, GrantError> {
        if name.starts_with("arn:") {
            return Err(GrantError::no_person(name));
        }
        check_name(Kind::User, name)?;
        let account = account_of(gift.caller);
        let arn = format!(
            "arn:aws:iam::{}:user/{name}",
            directory.printed_account(account)
        );
        for action in CREATION_ACTIONS {
            if !is_allowed(gift.caller, action, Resource::Arn(&arn)).await {
                return Err(GrantError::Denied(format!(
                    "adding {name} needs the permission {action}"
                )));
            }
        }
        if bucket_account(directory, &gift.bucket) != account {
            let reason = format!(
                "bucket {} belongs to another account: that account can add the person, or give a grant to a user who exists",
                gift.bucket.name
            );
            return Err(GrantError::invalid(Field::Bucket, reason));
        }
        let pair = KeyPair::generate();
        let creating = self.identities.change_without_barrier(|transaction| {
            let mut user: User = transaction.create(account, name, "/");
            held::add(&mut user.permissions, &gift.entry, gift.bucket.bucket);
            let who = Holder::User(&user).person(transaction.directory());
            match transaction.add_key(user, &pair) {
                Ok(_) => Ok(Some(who)),
                Err(error @ IdentityError::NameTaken { .. }) => {
                    Err(GrantError::invalid(Field::Person, error))
                }
                Err(error) => Err(error.into()),
            }
        });
        let who = match creating.await {
            Err(GrantError::Invalid { .. }) => None,
            created => created?,
        };
        Ok(who.map(|who| StoredChange {
            who,
            is_changed: true,
            is_new_user: true,
            replaced: Vec::new(),
            key: Some(pair),
        }))
    }

    async fn store_with_holder(
        &self,
        gift: &Gift<'_>,
        directory: &Directory,
        holder: Holder<'_>,
        wants_key: bool,
    ) -> Result<StoredChange, GrantError> {
        let stored = &holder.permissions().grants;
        let ended = self.identities.ended_grants(stored).await?;
        let pair = wants_key.then(KeyPair::generate);
        let storing = self.identities.change_without_barrier(|transaction| {
            edit_holder(transaction, holder, &ended, pair.as_ref(), |permissions| {
                let replaced = held::take(permissions, &gift.scope);
                held::add(permissions, &gift.entry, gift.bucket.bucket);
                Ok(replaced)
            })
        });
        let (mut replaced, has_new_key) = storing.await?;
        match self
            .remove_shared(gift.caller, directory, holder, &gift.scope)
            .await
        {
            Ok(shared) => replaced.extend(shared),
            // An error would lose the secret. The listing in the result shows a grant that is left.
            Err(error) if has_new_key => {
                tracing::warn!(%error, "failed to replace a grant in a bucket policy");
            }
            Err(error) => {
                let reason = format!(
                    "the grant is stored, but an earlier one may be left, so give it again: {error}"
                );
                return Err(ChangeError::Incomplete(reason).into());
            }
        }
        Ok(StoredChange {
            who: holder.person(directory),
            is_changed: replaced != std::slice::from_ref(&gift.entry),
            is_new_user: false,
            replaced,
            key: pair.filter(|_| has_new_key),
        })
    }

    async fn store_with_bucket(
        &self,
        gift: &Gift<'_>,
        directory: &Directory,
        holder: Holder<'_>,
    ) -> Result<StoredChange, GrantError> {
        let name = &gift.bucket.name;
        if !shared::may_edit(gift.caller, name).await {
            return Err(GrantError::Denied(format!(
                "a grant needs the permissions s3:GetBucketPolicy and s3:PutBucketPolicy for bucket {name}, or {} for a person of the bucket's account",
                holder.permission(PolicyUse::Put)
            )));
        }
        let arn = holder.principal(directory);
        let editing = self.edit_policy(&gift.bucket, |policy| {
            let replaced = policy.take(name, |grant| {
                is_selected(grant, directory, holder, &gift.scope)
            });
            policy.add(name, &arn, &gift.entry).map(|()| replaced)
        });
        let replaced = editing.await?;
        Ok(StoredChange {
            who: holder.person(directory),
            is_changed: replaced
                .iter()
                .map(|entry| entry.level)
                .ne([gift.entry.level]),
            is_new_user: false,
            replaced,
            key: None,
        })
    }

    /// Removes a person's grants from the bucket policies that the caller may edit.
    async fn remove_shared(
        &self,
        caller: &dyn Caller,
        directory: &Directory,
        holder: Holder<'_>,
        scope: &Scope,
    ) -> Result<Vec<Entry>, GrantError> {
        let selects = |grant: &SharedGrant| is_selected(grant, directory, holder, scope);
        let mut buckets = self.settings_of(scope.location().map(|location| &location.bucket));
        let mut removed = Vec::new();
        while let Some(read) = buckets.try_next().await? {
            let name = &read.bucket.name;
            if SharedGrants::of(&read).grants.iter().any(selects)
                && shared::may_edit(caller, name).await
            {
                let editing =
                    self.edit_policy(&read.bucket, |policy| Ok(policy.take(name, selects)));
                removed.extend(editing.await?);
            }
        }
        Ok(removed)
    }

    fn held_levels(&self, caller: &dyn Caller, who: &Person) -> BTreeMap<String, Level> {
        let directory = self.identities.last_known();
        let holder = Holder::by_arn(&directory, &who.arn).filter(|_| caller.identity().is_none());
        let entries = holder.map(|holder| held::entries(holder.permissions()));
        Entry::merge(entries.unwrap_or_default())
            .into_iter()
            .map(|entry| (format!("{}/{}", entry.bucket, entry.folder), entry.level))
            .collect()
    }

    fn manager_of(&self, who: &Person) -> Option<String> {
        let directory = self.identities.last_known();
        let holder = Holder::by_arn(&directory, &who.arn)?;
        managed::manager_of_principal(holder.entity()).map(str::to_owned)
    }
}

/// Edits the latest permissions of a holder, without the `ended` grants. A user without keys gets
/// `pair`. Returns the result of `edit`, and whether the key was added.
fn edit_holder(
    transaction: &mut Transaction<'_>,
    holder: Holder<'_>,
    ended: &EndedGrants,
    pair: Option<&KeyPair>,
    edit: impl FnOnce(&mut Permissions) -> Result<Vec<Entry>, GrantError>,
) -> Result<(Vec<Entry>, bool), GrantError> {
    let latest = Holder::by_id(transaction.directory(), &holder.entity().id);
    let latest = latest.ok_or_else(|| GrantError::no_person(&holder.entity().name))?;
    let mut permissions = latest.permissions().clone();
    permissions
        .grants
        .retain(|grant| !ended.contains(transaction.directory(), grant));
    let entries = edit(&mut permissions)?;
    match latest {
        Holder::User(user) => {
            let mut user = user.clone();
            user.permissions = permissions;
            if let Some(pair) = pair.filter(|_| user.keys.is_empty()) {
                transaction.add_key(user, pair)?;
                return Ok((entries, true));
            }
            transaction.put(user)?;
        }
        Holder::Role(role) => {
            let mut role = role.clone();
            role.permissions = permissions;
            transaction.put(role)?;
        }
    }
    Ok((entries, false))
}

fn is_selected(
    grant: &SharedGrant,
    directory: &Directory,
    holder: Holder<'_>,
    scope: &Scope,
) -> bool {
    scope.includes(&grant.entry) && holder.has_arn(directory, &grant.arn)
}

fn bucket_account<'a>(directory: &Directory, bucket: &'a BucketEntry) -> &'a str {
    match directory.account_root(&bucket.owner) {
        Some(_) => &bucket.owner,
        None => DEFAULT_ACCOUNT,
    }
}
