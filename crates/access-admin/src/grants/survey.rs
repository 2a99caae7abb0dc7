//! Listings by person and by bucket.
//!
//! A caller other than the operator sees a bucket's side with `s3:GetBucketPolicy`, and a person's side with the
//! permission to list such persons.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_identity::{DEFAULT_ACCOUNT, Directory};
use cairn_policy::Resource;
use cairn_runtime::timer_now;
use cairn_types::name::{BucketName, ObjectKey};
use futures::TryStreamExt;
use futures::future::BoxFuture;
use tokio::time::{Instant, timeout_at};

use super::caller::{account_of, is_allowed};
use super::holder::PolicyUse;
use super::model::Entry;
use super::probe::{Probe, UsualConditions, is_folder};
use super::shared::{self, SharedGrants};
use super::{
    Access, AccessSource, BucketFolder, Caller, Field, Grant, GrantError, Grants, Holder,
    OtherAccess, Person, PersonKind, Right, held, source,
};

/// Time after which a listing ends as incomplete. Whoever writes a policy can make each decision slow.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(10);

/// Obstacle for a caller who may not see the rule.
const HIDDEN_OBSTACLE: &str = "a policy takes away some or all of this access";

/// Rights by key.
type Reach = BTreeMap<String, BTreeSet<Right>>;

/// One listing in progress.
struct Survey<'a> {
    grants: &'a Grants,
    caller: &'a dyn Caller,
    directory: &'a Directory,
    conditions: UsualConditions,
    deadline: Instant,
    lists_users: bool,
    lists_roles: bool,
    /// Set if the listing is about one person.
    holder: Option<Holder<'a>>,
}

/// Bucket under examination.
struct Site<'a> {
    /// Probe of a sender without a key.
    probe: Probe<'a>,
    shared: SharedGrants,
}

impl Grants {
    /// Lists all that lets a person into any bucket.
    ///
    /// # Errors
    /// `Invalid` for an unknown person, `Denied`, or the metadata is unavailable.
    pub fn of_person<'a>(
        &'a self,
        caller: &'a dyn Caller,
        who: &'a str,
    ) -> BoxFuture<'a, Result<Access, GrantError>> {
        self.survey(caller, Some(who), None, "")
    }

    /// Lists all that lets anybody, or only `who`, into a bucket. A `path` that is empty or ends with a slash is
    /// a folder, and any other is one key.
    ///
    /// # Errors
    /// `Invalid` for an unknown bucket or person, `Denied`, or the metadata is unavailable.
    pub fn of_bucket<'a>(
        &'a self,
        caller: &'a dyn Caller,
        bucket: &'a BucketName,
        path: &'a str,
        who: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Access, GrantError>> {
        Box::pin(async move {
            if self.find_bucket(bucket).await?.is_none() {
                return Err(GrantError::no_bucket(bucket));
            }
            if !shared::may_read(caller, bucket).await {
                let reason =
                    format!("the list needs the permission s3:GetBucketPolicy for bucket {bucket}");
                return Err(GrantError::Denied(reason));
            }
            if !path.is_empty() {
                ObjectKey::parse(path)
                    .map_err(|error| GrantError::invalid(Field::Folder, error))?;
            }
            self.survey(caller, who, Some(bucket), path).await
        })
    }

    /// Describes the first few locations in a bucket at which its policy takes a right from the root user.
    ///
    /// # Errors
    /// `ChangeError::Unavailable`.
    pub fn root_obstacles<'a>(
        &'a self,
        read: &'a BucketWithSettings,
        right: Right,
    ) -> BoxFuture<'a, Result<Vec<String>, ChangeError>> {
        Box::pin(async move {
            let rules = self.source.rules(read, None).await?;
            let probe = Probe {
                bucket: &read.bucket.name,
                path: "",
                rules: &*rules,
                conditions: &UsualConditions::new(&*self.source)?,
                identity: Some(&self.identities.config().root.identity),
                with_own: false,
            };
            Ok(probe.obstacles(right))
        })
    }

    /// Lists a person's access after a change, which a failure of the listing must not hide.
    pub(super) async fn access_after_change(
        &self,
        caller: &dyn Caller,
        who: &Person,
        location: Option<&BucketFolder>,
    ) -> Access {
        let bucket = location.map(|location| &location.bucket);
        let folder = location.map_or("", |location| &location.folder);
        let listed = self.survey(caller, Some(&who.arn), bucket, folder).await;
        listed.unwrap_or_else(|_| Access {
            is_incomplete: true,
            ..Access::default()
        })
    }

    /// Lists the access of one person or of all, to one bucket or to all.
    pub fn survey<'a>(
        &'a self,
        caller: &'a dyn Caller,
        who: Option<&'a str>,
        bucket: Option<&'a BucketName>,
        path: &'a str,
    ) -> BoxFuture<'a, Result<Access, GrantError>> {
        Box::pin(async move {
            let directory = self.identities.latest().await?;
            let account = account_of(caller);
            let find = |who| {
                Holder::find(&directory, account, who).ok_or_else(|| GrantError::no_person(who))
            };
            let [users, roles] = ["user", "role"].map(|kind| {
                format!(
                    "arn:aws:iam::{}:{kind}/",
                    directory.printed_account(account)
                )
            });
            let survey = Survey {
                grants: self,
                caller,
                directory: &directory,
                conditions: UsualConditions::new(&*self.source)?,
                deadline: timer_now() + SURVEY_TIMEOUT,
                lists_users: is_allowed(caller, "iam:ListUsers", Resource::Arn(&users)).await,
                lists_roles: is_allowed(caller, "iam:ListRoles", Resource::Arn(&roles)).await,
                holder: who.map(find).transpose()?,
            };
            if let Some(holder) = survey.holder.filter(|_| bucket.is_none())
                && !survey.sees(holder)
                && !survey.sees_held(holder).await
            {
                let reason = format!(
                    "the list needs the permission {} for this person",
                    holder.permission(PolicyUse::Get)
                );
                return Err(GrantError::Denied(reason));
            }
            survey.run(bucket, path).await
        })
    }
}

impl Survey<'_> {
    async fn run(&self, bucket: Option<&BucketName>, path: &str) -> Result<Access, GrantError> {
        let holders = self
            .holder
            .map_or_else(|| Holder::all(self.directory), |one| vec![one]);
        let mut unlisted: Vec<_> = holders
            .iter()
            .map(|holder| (*holder, held::entries(holder.permissions())))
            .collect();
        let mut access = Access::default();
        let mut buckets = self.grants.settings_of(bucket);
        loop {
            match timeout_at(self.deadline, buckets.try_next()).await {
                Ok(Ok(None)) => break,
                Ok(Ok(Some(read))) if timer_now() < self.deadline => {
                    match self.examine(&read, path, &mut unlisted, &mut access).await {
                        Err(_) if bucket.is_none() => access.is_incomplete = true,
                        examined => examined?,
                    }
                }
                Ok(Err(error)) if bucket.is_some() => return Err(error.into()),
                _ => {
                    access.is_incomplete = true;
                    break;
                }
            }
        }
        if bucket.is_none() {
            access.has_object_acls = false;
            access
                .others
                .retain(|other| other.source != AccessSource::Root);
            self.add_unexamined(unlisted, &mut access).await?;
        }
        Ok(access)
    }

    /// Adds the access to one bucket, and takes the grants for that bucket out of `unlisted`.
    async fn examine(
        &self,
        read: &BucketWithSettings,
        path: &str,
        unlisted: &mut [(Holder<'_>, Vec<Entry>)],
        access: &mut Access,
    ) -> Result<(), GrantError> {
        let bucket = &read.bucket.name;
        let key = ObjectKey::parse(path).ok().filter(|_| !is_folder(path));
        let rules = self.grants.source.rules(read, key.as_ref()).await?;
        let site = Site {
            probe: Probe {
                bucket,
                path,
                rules: &*rules,
                conditions: &self.conditions,
                identity: None,
                with_own: true,
            },
            shared: SharedGrants::of(read),
        };
        let sees_bucket = shared::may_read(self.caller, bucket).await;
        for (holder, entries) in unlisted {
            let current = entries
                .extract_if(.., |entry| entry.covers(&read.bucket, self.directory))
                .collect();
            self.add_holder(&site, *holder, current, sees_bucket, access)
                .await?;
        }
        if !sees_bucket {
            return Ok(());
        }
        access.has_object_acls |= key.is_none() && rules.bucket().ownership.has_acls();
        let everybody = unlisted_person(PersonKind::Everybody, "", "");
        self.add_others(&site, site.probe, &everybody, None, access)
            .await;
        if self.holder.is_none() {
            let identity = &self.grants.identities.config().root.identity;
            let root = unlisted_person(PersonKind::Root, identity.arn(), DEFAULT_ACCOUNT);
            let probe = Probe {
                identity: Some(identity),
                ..site.probe
            };
            self.add_others(&site, probe, &root, None, access).await;
        }
        Ok(())
    }

    /// Adds the access of one person, as far as the caller may see it.
    async fn add_holder(
        &self,
        site: &Site<'_>,
        holder: Holder<'_>,
        held: Vec<Entry>,
        sees_bucket: bool,
        access: &mut Access,
    ) -> Result<(), GrantError> {
        let shared = site
            .shared
            .grants
            .iter()
            .filter(|grant| holder.has_arn(self.directory, &grant.arn));
        let shared: Vec<Entry> = shared.map(|grant| grant.entry.clone()).collect();
        let all = [held.as_slice(), shared.as_slice()].concat();
        let mut found = self.find(site, holder, all, true).await?;
        let sees_person = self.sees(holder);
        if !(sees_bucket && sees_person) && found != Access::default() {
            let mut visible = if sees_bucket { shared } else { Vec::new() };
            if !held.is_empty() && self.sees_held(holder).await {
                visible.extend(held);
            }
            let mut shown = self.find(site, holder, visible, false).await?;
            let is_known = sees_bucket && self.is_named(site, holder);
            shown.others.retain(|other| {
                (sees_bucket && other.source == AccessSource::Owner)
                    || (is_known && matches!(other.source, AccessSource::BucketPolicy { .. }))
            });
            let of_grants = shown.grants.iter_mut().map(|grant| &mut grant.obstacle);
            let of_others = shown.others.iter_mut().map(|other| &mut other.obstacle);
            for obstacle in of_grants.chain(of_others).flatten() {
                HIDDEN_OBSTACLE.clone_into(obstacle);
            }
            let has_more =
                shown.grants.len() < found.grants.len() || shown.others.len() < found.others.len();
            access.has_hidden |= has_more && (sees_bucket || sees_person);
            found = shown;
        }
        access.grants.extend(found.grants);
        access.others.extend(found.others);
        access.is_incomplete |= found.is_incomplete;
        Ok(())
    }

    /// Verifies a person's grants, and finds the person's other access. See `Probe::with_own`.
    async fn find(
        &self,
        site: &Site<'_>,
        holder: Holder<'_>,
        mut entries: Vec<Entry>,
        with_own: bool,
    ) -> Result<Access, GrantError> {
        let who = holder.person(self.directory);
        entries.retain(|entry| site.probe.is_reached_by(&entry.folder));
        let mut found = Access {
            grants: Entry::merge(entries)
                .iter()
                .map(|entry| entry.row(&who))
                .collect(),
            ..Access::default()
        };
        if !self.has_time().await {
            found.is_incomplete = true;
            return Ok(found);
        }
        let identity = holder.identity(&self.grants.identities, self.directory)?;
        let probe = Probe {
            identity: Some(&identity),
            with_own,
            ..site.probe
        };
        let keys = if found.grants.is_empty() {
            BTreeSet::new()
        } else {
            probe.keys()
        };
        for grant in &mut found.grants {
            if who.is_suspended {
                cancel(grant, "the person is suspended");
            } else if self.has_time().await {
                probe.verify(grant, &keys);
            }
        }
        // A suspended person can do nothing now, but that person's own listing shows what would come back.
        if !who.is_suspended || self.holder.is_some() {
            self.add_others(site, probe, &who, Some(holder), &mut found)
                .await;
        }
        Ok(found)
    }

    async fn add_others(
        &self,
        site: &Site<'_>,
        probe: Probe<'_>,
        who: &Person,
        holder: Option<Holder<'_>>,
        access: &mut Access,
    ) {
        let mut by_source: BTreeMap<(AccessSource, bool, Option<String>), Reach> = BTreeMap::new();
        for key in probe.keys() {
            if !self.has_time().await {
                access.is_incomplete = true;
                break;
            }
            for opening in probe.openings(&key) {
                for source in
                    AccessSource::of(&opening.reason, holder, self.directory, &site.shared)
                {
                    let reach = by_source
                        .entry((source, opening.is_conditional, opening.obstacle.clone()))
                        .or_default();
                    reach
                        .entry(key.as_str().to_owned())
                        .or_default()
                        .insert(opening.right);
                }
            }
        }
        let policy = probe.rules.bucket().policy;
        let is_whole_policy = site.shared.statement_count() == 1
            && policy.is_some_and(|policy| policy.principals().count() == 1);
        for ((source, is_conditional, obstacle), reach) in by_source {
            let may_delete_policy = match source {
                AccessSource::BucketPolicy { .. } => is_whole_policy,
                _ => !holder.is_some_and(|holder| source.comes_with_grants(holder)),
            };
            let removal_lifts_denial = may_delete_policy
                && holder.is_some_and(|holder| source.comes_with_denial(holder, self.directory));
            for (mut can, paths) in by_rights(&reach) {
                if can.contains(&Right::Delete) {
                    can.retain(|right| *right != Right::DeleteVersions);
                }
                let mut other = OtherAccess {
                    who: who.clone(),
                    bucket: probe.bucket.to_string(),
                    paths,
                    can,
                    is_conditional,
                    obstacle: obstacle.clone(),
                    source: source.clone(),
                    removal: None,
                    removal_lifts_denial,
                };
                other.removal =
                    source::removal(&other, self.caller.identity().is_none(), may_delete_policy);
                access.others.push(other);
            }
        }
    }

    /// Adds the grants that cover no bucket at present, or for which there was no time.
    async fn add_unexamined(
        &self,
        unlisted: Vec<(Holder<'_>, Vec<Entry>)>,
        access: &mut Access,
    ) -> Result<(), GrantError> {
        if unlisted.iter().all(|(_, entries)| entries.is_empty()) {
            return Ok(());
        }
        let all = self
            .grants
            .buckets
            .all(None)
            .map_ok(|bucket| (bucket.name.to_string(), bucket));
        let existing: BTreeMap<String, _> = all.try_collect().await?;
        let is_in_effect = |entry: &Entry| {
            let bucket = existing.get(&entry.bucket);
            bucket.is_some_and(|bucket| entry.covers(bucket, self.directory))
        };
        for (holder, mut entries) in unlisted {
            entries.retain(|entry| is_in_effect(entry) || entry.outlasts_bucket(self.directory));
            if entries.is_empty() || !self.sees_held(holder).await {
                continue;
            }
            let who = holder.person(self.directory);
            for entry in Entry::merge(entries) {
                let mut grant = entry.row(&who);
                if !existing.contains_key(&entry.bucket) {
                    cancel(
                        &mut grant,
                        "the bucket does not exist, but a new one with this name would be open",
                    );
                } else if !is_in_effect(&entry) {
                    cancel(
                        &mut grant,
                        "the bucket with this name now has another owner",
                    );
                }
                access.grants.push(grant);
            }
        }
        Ok(())
    }

    /// Lets other requests run, and returns whether there is time for more decisions.
    async fn has_time(&self) -> bool {
        tokio::task::yield_now().await;
        timer_now() < self.deadline
    }

    /// Whether the caller may see this person.
    fn sees(&self, holder: Holder<'_>) -> bool {
        let lists_kind = match holder {
            Holder::User(_) => self.lists_users,
            Holder::Role(_) => self.lists_roles,
        };
        self.caller.identity().is_none()
            || (lists_kind && holder.entity().account == account_of(self.caller))
            || holder.is_caller(self.caller, self.directory)
    }

    /// Whether the caller may read the grants that are stored with this person, for any bucket.
    async fn sees_held(&self, holder: Holder<'_>) -> bool {
        holder.is_caller(self.caller, self.directory)
            || holder
                .admits(self.caller, self.directory, PolicyUse::Get)
                .await
    }

    /// Whether the bucket policy names this person, who is then no secret to its readers.
    fn is_named(&self, site: &Site<'_>, holder: Holder<'_>) -> bool {
        let policy = site.probe.rules.bucket().policy;
        policy.is_some_and(|policy| {
            policy
                .principals()
                .any(|name| holder.has_arn(self.directory, name.as_str()))
        })
    }
}

fn cancel(grant: &mut Grant, obstacle: &str) {
    grant.can.clear();
    grant.obstacle = Some(obstacle.to_owned());
}

/// Returns a sender who has no record.
fn unlisted_person(kind: PersonKind, arn: &str, account: &str) -> Person {
    let mut person = Person {
        kind,
        name: String::new(),
        arn: arn.to_owned(),
        account: account.to_owned(),
        is_suspended: false,
    };
    person.name = person.to_string();
    person
}

/// Groups keys by their rights. Leaves out a key that adds nothing to a pattern around it.
fn by_rights(reach: &Reach) -> BTreeMap<Vec<Right>, Vec<String>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (key, rights) in reach {
        let ends = key.char_indices().map(|(at, _)| at);
        let mut around = ends.filter_map(|end| Some(format!("{}*", key.get(..end)?)));
        if !around.any(|wider| {
            wider != *key && reach.get(&wider).is_some_and(|has| has.is_superset(rights))
        }) {
            groups
                .entry(rights.iter().copied().collect())
                .or_default()
                .push(key.clone());
        }
    }
    groups
}
