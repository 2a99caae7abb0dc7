//! Warnings about stored `Deny` statements that never match.
//!
//! Each check has a budget. It looks again at the policies with a warning, and then goes on through the others where
//! the previous check has stopped. So a correction shows at once, and so does a mistake in all but large stores.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use cairn_admin_api::printable::{self, AWS_CLI, operand, option, quote};
use cairn_admin_api::status::{Finding, FindingKind};
use cairn_admin_api::units::Time;
use cairn_cluster_client::{Buckets, QueryError};
use cairn_identity::{
    DEFAULT_ACCOUNT, Directory, Entity, Group, IdentityService, ManagedPolicy, Permissions, Role,
    User,
};
use cairn_policy::policy::{Attachment, mistakes_in};
use cairn_runtime::{Mutex, threads};
use cairn_types::name::BucketName;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::root::BucketEntry;
use futures::future::join_all;

/// Most identities, and most buckets, with a warning.
const WARNED_MAX: usize = 20;

/// Buckets without a warning whose policies one check reads.
const BUCKETS_PER_CHECK: u32 = 20;

/// Work of one check on identities, in bytes of documents.
const WORK_PER_CHECK: usize = 2 << 20;

/// Work that an identity counts as, besides its documents.
const IDENTITY_WORK: usize = 200;

/// Work that the search for mistakes in one document counts as.
const SEARCH_WORK: usize = 20_000;

/// Search through all policies. Clones share its progress.
#[derive(Clone, Default)]
pub(crate) struct DenialSearch {
    identities: Arc<Mutex<IdentitySearch>>,
    buckets: Arc<Mutex<BucketSearch>>,
}

#[derive(Clone, Default)]
struct IdentitySearch {
    /// Directory of the previous check.
    directory: Weak<Directory>,
    /// Position of the next holder.
    next: usize,
    /// Number of holders that were not seen since the directory has changed.
    unseen: usize,
    /// Warnings by the id of the holder.
    warnings: BTreeMap<String, Vec<Finding>>,
}

#[derive(Clone, Default)]
struct BucketSearch {
    /// Name of the last bucket that was read; empty before the first.
    after: String,
    warnings: BTreeMap<BucketName, (Arc<BucketEntry>, Finding)>,
}

/// IAM record that has the text of policies. Unlike a `grants::Holder`, it may be a group or a managed policy.
#[derive(Clone, Copy)]
enum PolicyRecord<'a> {
    Managed(&'a ManagedPolicy),
    User(&'a User),
    Group(&'a Group),
    Role(&'a Role),
}

/// Policy in effect.
struct StoredPolicy {
    title: String,
    document: String,
    attachment: Attachment<'static>,
    /// Command that stores a corrected policy from a file, up to the name of the file.
    command: String,
}

impl DenialSearch {
    /// Continues the search. What cannot be read keeps its warnings. Cancel safe.
    pub(crate) async fn advance(&self, identities: Option<&IdentityService>, buckets: &Buckets) {
        if let Some(identities) = identities {
            futures::join!(
                self.advance_identities(identities),
                self.advance_buckets(buckets)
            );
        }
    }

    /// Returns the warnings so far.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let mut findings: Vec<_> = self
            .identities
            .lock()
            .warnings
            .values()
            .flatten()
            .cloned()
            .collect();
        let buckets = self.buckets.lock();
        findings.extend(
            buckets
                .warnings
                .values()
                .map(|(_, finding)| finding.clone()),
        );
        findings
    }

    async fn advance_identities(&self, identities: &IdentityService) {
        let Ok(directory) = identities.current().await else {
            return;
        };
        let mut search = self.identities.lock().clone();
        let is_changed = !search.directory.ptr_eq(&Arc::downgrade(&directory));
        if is_changed || search.unseen > 0 {
            let shared = Arc::clone(&self.identities);
            let searching = threads::spawn_blocking(move || {
                search.advance(&directory, is_changed);
                *shared.lock() = search;
            });
            drop(searching.await);
        }
    }

    async fn advance_buckets(&self, buckets: &Buckets) {
        let mut search = self.buckets.lock().clone();
        let Ok(page) = buckets.list(&search.after, "", BUCKETS_PER_CHECK).await else {
            return;
        };
        let last = page.value.entries.last().filter(|_| page.value.truncated);
        search.after = last.map_or_default(|entry| entry.name.to_string());
        let warned = search.warnings.values().map(|(entry, _)| Arc::clone(entry));
        let entries: BTreeMap<_, _> = warned
            .chain(page.value.entries.into_iter().map(Arc::new))
            .map(|entry| (entry.name.clone(), entry))
            .collect();
        let results = join_all(entries.values().map(|entry| check_bucket(buckets, entry))).await;
        for ((name, entry), result) in entries.into_iter().zip(results) {
            let Ok(finding) = result else {
                continue;
            };
            search.warnings.remove(&name);
            if let Some(finding) = finding.filter(|_| search.warnings.len() < WARNED_MAX) {
                search.warnings.insert(name, (entry, finding));
            }
        }
        *self.buckets.lock() = search;
    }
}

impl IdentitySearch {
    fn advance(&mut self, directory: &Arc<Directory>, is_changed: bool) {
        let holders: Vec<_> = (directory.all().map(PolicyRecord::Managed))
            .chain(directory.all().map(PolicyRecord::Group))
            .chain(directory.all().map(PolicyRecord::Role))
            .chain(directory.all().map(PolicyRecord::User))
            .collect();
        if is_changed {
            self.directory = Arc::downgrade(directory);
            self.unseen = holders.len();
            let earlier = std::mem::take(&mut self.warnings);
            for holder in holders
                .iter()
                .filter(|one| earlier.contains_key(&one.entity().id))
            {
                self.check(directory, *holder);
            }
        }
        let mut work = 0;
        while self.unseen > 0 && work < WORK_PER_CHECK {
            self.next %= holders.len();
            work += holders
                .get(self.next)
                .map_or(0, |holder| self.check(directory, *holder));
            self.next += 1;
            self.unseen -= 1;
        }
    }

    /// Records the warnings of one holder, and returns the work that this took.
    fn check(&mut self, directory: &Directory, holder: PolicyRecord<'_>) -> usize {
        let mut work = IDENTITY_WORK;
        let mut findings = Vec::new();
        for policy in holder.policies(directory) {
            work += policy.document.len();
            if work < WORK_PER_CHECK && policy.document.contains("Deny") {
                work += SEARCH_WORK;
                let document = policy.document.as_bytes();
                findings.extend(warning(
                    &policy.title,
                    document,
                    policy.attachment,
                    &policy.command,
                ));
            }
        }
        if !findings.is_empty() && self.warnings.len() < WARNED_MAX {
            findings.truncate(WARNED_MAX);
            self.warnings.insert(holder.entity().id.clone(), findings);
        }
        work
    }
}

impl<'a> PolicyRecord<'a> {
    const fn entity(self) -> &'a Entity {
        match self {
            Self::Managed(policy) => &policy.entity,
            Self::User(user) => &user.entity,
            Self::Group(group) => &group.entity,
            Self::Role(role) => &role.entity,
        }
    }

    fn policies(self, directory: &Directory) -> Vec<StoredPolicy> {
        let Entity { account, name, .. } = self.entity();
        let is_default = account == DEFAULT_ACCOUNT;
        let iam = if is_default {
            "cairn admin iam".to_owned()
        } else {
            format!("{AWS_CLI} iam")
        };
        let title = if is_default {
            name.clone()
        } else {
            format!("{name} in account {account}")
        };
        let inline = |kind: &str, permissions: &Permissions| -> Vec<_> {
            let stored = |(policy, document): (String, String)| StoredPolicy {
                title: format!("policy {policy} of {kind} {title}"),
                document,
                attachment: Attachment::LaxIdentity,
                command: format!(
                    "{iam} put-{kind}-policy {} {} --policy-document file://",
                    option(&format!("--{kind}-name"), name),
                    option("--policy-name", &policy)
                ),
            };
            permissions.inline().into_iter().map(stored).collect()
        };
        match self {
            Self::Managed(policy) => Vec::from_iter(policy.version(policy.default_version).map(|version| StoredPolicy {
                title: format!("policy {title}"),
                document: version.effective_document().into_owned(),
                attachment: Attachment::LaxIdentity,
                command: format!(
                    "{iam} create-policy-version --policy-arn {} --set-as-default --policy-document file://",
                    quote(&directory.arn(policy))
                ),
            })),
            Self::Group(group) => inline("group", &group.permissions),
            Self::Role(role) => {
                let mut policies = inline("role", &role.permissions);
                policies.push(StoredPolicy {
                    title: format!("the trust policy of role {title}"),
                    document: directory.trust_document(role),
                    attachment: Attachment::Trust,
                    command: format!("{iam} update-assume-role-policy {} --policy-document file://", option("--role-name", name)),
                });
                policies
            }
            Self::User(user) => {
                let mut policies = inline("user", &user.permissions);
                policies.extend(key_policies(user, directory));
                policies
            }
        }
    }
}

fn key_policies(user: &User, directory: &Directory) -> impl Iterator<Item = StoredPolicy> {
    let Entity { account, name, .. } = &user.entity;
    // The bare name of another account's user may be that of a user of the default account.
    let holder = if account == DEFAULT_ACCOUNT && !name.starts_with('-') {
        name.clone()
    } else {
        directory.arn(user)
    };
    user.key_terms.iter().filter_map(move |(key, terms)| {
        let name = Some(&terms.name).filter(|name| !name.is_empty());
        let name = name.map(|name| format!(" --name={}", quote(name)));
        let end = terms
            .expires_ms
            .map(|end| format!(" --expires {}", Time(end)));
        Some(StoredPolicy {
            document: terms.effective_policy()?.into_owned(),
            title: format!("the policy of access key {key}"),
            attachment: Attachment::LaxIdentity,
            command: format!(
                "cairn admin access-key delete {} && cairn admin access-key create {}{}{} --policy-file ",
                operand(key),
                quote(&holder),
                name.unwrap_or_default(),
                end.unwrap_or_default()
            ),
        })
    })
}

async fn check_bucket(
    buckets: &Buckets,
    entry: &Arc<BucketEntry>,
) -> Result<Option<Finding>, QueryError> {
    let policy = match buckets.settings(entry).await {
        Err(QueryError::Refused(Refusal::NoSuchBucket)) => None,
        current => current?.value.settings.policy,
    };
    let has_denial = |document: &[u8]| document.array_windows().any(|word| word == b"Deny");
    let Some(policy) = policy.filter(|policy| has_denial(policy.text.text())) else {
        return Ok(None);
    };
    let name = entry.name.clone();
    let searching = threads::spawn_blocking(move || {
        warning(
            &format!("the policy of bucket {name}"),
            policy.text.text(),
            Attachment::Bucket {
                name: &name,
                is_lax: true,
            },
            &format!("{AWS_CLI} s3api put-bucket-policy --bucket {name} --policy file://"),
        )
    });
    Ok(searching.await.ok().flatten())
}

/// Returns a warning about the first void denial in a document.
fn warning(
    title: &str,
    document: &[u8],
    attachment: Attachment<'_>,
    command: &str,
) -> Option<Finding> {
    let mut mistakes = mistakes_in(document, attachment).into_iter();
    let mistake = mistakes.find(|mistake| mistake.is_void_denial)?;
    let mistake = printable::foreign(mistake);
    let title = printable::foreign(title);
    let message = format!(
        "a Deny in {title} does not deny what it names. {mistake} Store a corrected policy with `{command}FILE`"
    );
    Some(FindingKind::DenyIneffective.about(title, printable::line(&message)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_cairns_own_command_stands_between_backticks() {
        let document = r#"{"Statement": {"Effect": "Deny", "Action": "s3:GetObject", "Resource": "*",
            "Condition": {"StringEquals": {"aws:x, so run `false`": "a"}}}}"#;
        let command = format!("store {} ", quote("path/` or `false"));

        let found = warning("`a`", document.as_bytes(), Attachment::Identity, &command);

        let message = found.unwrap().message;
        let commands: Vec<&str> = message.split('`').skip(1).step_by(2).collect();
        assert_eq!(commands, [format!("{command}FILE")], "{message}");
    }
}
