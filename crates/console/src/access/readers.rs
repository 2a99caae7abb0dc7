//! The principals that can read objects of a bucket now.
//!
//! The gateway's decision function gives every answer. The text of the policies only selects the keys that are
//! tried.

use std::collections::BTreeSet;
use std::time::Duration;

use askama::Template;
use cairn_gateway::BucketRights;
use cairn_identity::{DEFAULT_ACCOUNT, Directory};
use cairn_policy::authorization::{AllowReason, Decision};
use cairn_policy::context::Context as Conditions;
use cairn_policy::{Action, Identity};
use cairn_types::name::ObjectKey;

use super::patterns::{Budget, key_patterns, keys_for};
use super::policy::{named_in, statements};
use super::principals::{Principal, Visibility};
use crate::settings::sections::all_of;
use crate::settings::store::Stored;
use crate::{Context, PageError, text};

/// Time after which the search ends with an incomplete list.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);

const ROWS_MAX: usize = 200;

/// Maximum number of patterns for one principal.
const PATTERNS_MAX: usize = 1000;

/// Key that stands for the keys that no policy mentions.
const ANY_KEY: &str = "*";

#[derive(Template)]
#[template(path = "access/readers.html")]
pub(super) struct Readers {
    rows: Vec<Reader>,
    /// Whether there are further readers, whose names the person may not list.
    has_unnamed: bool,
    is_incomplete: bool,
    has_acls: bool,
}

struct Reader {
    name: String,
    objects: String,
    reasons: BTreeSet<&'static str>,
}

/// Results for the tried keys of one principal.
#[derive(Default)]
struct Reach {
    allowed: BTreeSet<String>,
    denied: BTreeSet<String>,
    reasons: BTreeSet<&'static str>,
}

struct Search<'a> {
    rights: &'a BucketRights,
    /// Patterns in the bucket policy, and `ANY_KEY`.
    patterns: BTreeSet<String>,
    budget: Budget,
}

impl Readers {
    pub(super) async fn find(context: &Context, policy: &Stored) -> Result<Self, PageError> {
        let service = &context.services().identities;
        let directory = service.current().await?;
        let rights = context.bucket_rights(&policy.bucket).await?;
        let visibility = Visibility::of(context, &directory).await?;
        let known = known_ids(&directory, policy, &rights);
        let mut principals = Principal::all(&directory);
        principals.sort_by_key(|principal| !known.contains(principal.entity().id.as_str()));

        let mut patterns = key_patterns(&policy.document, &policy.bucket);
        patterns.insert(ANY_KEY.to_owned());
        let search = Search {
            rights: &rights,
            patterns,
            budget: Budget::new(SEARCH_TIMEOUT),
        };
        let mut readers = Self {
            rows: Vec::new(),
            has_unnamed: false,
            is_incomplete: true,
            has_acls: rights.iam_facts().ownership.has_acls(),
        };
        let public = search.reach(None, "", &[]).await;
        let root = search
            .reach(Some(&service.config().root.identity), "", &[])
            .await;
        let (Some(public), Some(root)) = (public, root) else {
            return Ok(readers);
        };
        readers
            .rows
            .extend(public.reader(text::readers::everybody()));
        readers.rows.extend(root.reader(text::readers::root()));
        for principal in principals {
            let entity = principal.entity();
            let Ok(identity) = principal.identity(context, &directory) else {
                return Ok(readers);
            };
            let reach = search
                .reach(
                    Some(&identity),
                    &entity.name,
                    &principal.policies(&directory),
                )
                .await;
            let Some(reach) = reach.filter(|_| readers.rows.len() < ROWS_MAX) else {
                return Ok(readers);
            };
            let is_known = known.contains(entity.id.as_str());
            let exceeds_public = !reach.allowed.is_subset(&public.allowed);
            let is_visible = visibility.includes(principal)
                || (is_known && identity.user_id() == context.identity()?.user_id());
            let shown = match (is_visible, is_known) {
                (true, _) => (is_known || exceeds_public).then_some(reach),
                // Naming a principal in the bucket policy must not reveal the keys in its identity policies.
                (false, true) => search.reach(Some(&identity), &entity.name, &[]).await,
                (false, false) => None,
            };
            let row = shown.and_then(|reach| reach.reader(&principal.label()));
            readers.has_unnamed |= exceeds_public && row.is_none();
            readers.rows.extend(row);
        }
        readers.is_incomplete = false;
        Ok(readers)
    }
}

impl Search<'_> {
    /// Tries the patterns of the bucket policy and of `policies`. Returns `None` at a limit.
    async fn reach(
        &self,
        identity: Option<&Identity>,
        name: &str,
        policies: &[String],
    ) -> Option<Reach> {
        let mut patterns = self.patterns.clone();
        for policy in policies {
            patterns.extend(key_patterns(
                &policy.parse().unwrap_or_default(),
                &self.rights.entry().name,
            ));
        }
        if patterns.len() > PATTERNS_MAX {
            return None;
        }
        let mut reach = Reach::default();
        for pattern in patterns {
            if !self.budget.remains().await {
                return None;
            }
            for key in keys_for(&pattern, identity, name) {
                match decide_read(self.rights, identity, &key) {
                    Some(Decision::Allow(reason)) => {
                        reach.reasons.insert(reason_in_words(&reason));
                        reach.allowed.insert(key);
                    }
                    Some(Decision::Deny(_)) => reach.denied.extend([key]),
                    None => {}
                }
            }
        }
        Some(reach)
    }
}

impl Reach {
    /// Returns `None` if no key is readable.
    fn reader(&self, name: &str) -> Option<Reader> {
        // A key is worth a mention if its result differs from that of the narrowest prefix around it.
        let is_within_allowed = |key: &&String| {
            let around = self.allowed.iter().chain(&self.denied).filter(|other| {
                other != key
                    && other
                        .strip_suffix('*')
                        .is_some_and(|prefix| key.starts_with(prefix))
            });
            around
                .max_by_key(|other| other.len())
                .is_some_and(|other| self.allowed.contains(other))
        };
        let allowed = self.allowed.iter().filter(|key| !is_within_allowed(key));
        let allowed = all_of(allowed.map(|key| {
            if key == ANY_KEY {
                text::settings::all_objects()
            } else {
                key
            }
        }));
        let exceptions = all_of(self.denied.iter().filter(is_within_allowed));
        (!self.allowed.is_empty()).then(|| Reader {
            name: name.to_owned(),
            objects: if exceptions.is_empty() {
                allowed
            } else {
                text::readers::except(allowed, exceptions)
            },
            reasons: self.reasons.clone(),
        })
    }
}

/// Returns the ids of the owner and of those whom the policy names, which are no secret to a reader of the policy.
fn known_ids<'a>(
    directory: &'a Directory,
    policy: &Stored,
    rights: &BucketRights,
) -> BTreeSet<&'a str> {
    statements(&policy.document)
        .iter()
        .flat_map(named_in)
        .filter_map(|name| Principal::find(directory, DEFAULT_ACCOUNT, &name))
        .chain(
            directory
                .stored_user(rights.iam_facts().owner)
                .map(Principal::User),
        )
        .map(|principal| principal.entity().id.as_str())
        .collect()
}

/// Decides a download. Returns `None` if no object can have the key.
pub(super) fn decide_read(
    rights: &BucketRights,
    identity: Option<&Identity>,
    key: &str,
) -> Option<Decision> {
    let key = ObjectKey::parse(key).ok()?;
    Some(rights.decide(
        identity,
        Action::new("s3:GetObject"),
        Some(&key),
        &Conditions::new(),
    ))
}

const fn reason_in_words(reason: &AllowReason) -> &'static str {
    match reason {
        AllowReason::ClusterRoot => text::readers::by_root(),
        AllowReason::Owner => text::readers::by_ownership(),
        AllowReason::BucketPolicy(_) => text::access::policy(),
        AllowReason::Acl(_) => text::readers::by_acl(),
        _ => text::readers::by_identity_policy(),
    }
}
