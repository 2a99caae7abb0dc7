//! States of a bucket after each of its commits, computed from its feed.
//!
//! The feed is only the cluster's claim of an order. The checks prove that this order explains everything that the
//! clients have seen, so they need not search for one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use anyhow::{Result, bail};
use cairn_types::namespace::feed::{ChangeKind, Entry, Payload};
use cairn_types::version::NamedVersion;

use crate::history::{Action, Bucket, Condition, Lock, Operation, Version};

pub(crate) struct Timeline<'a> {
    pub(crate) bucket: Bucket,
    /// Operations on the bucket, in the order of their starts.
    pub(crate) operations: Vec<&'a Operation>,
    pub(crate) commits: Vec<Commit<'a>>,
    pub(crate) last: Contents,
}

/// Adjacent changes of one operation, or one change that the cluster has made by itself.
pub(crate) struct Commit<'a> {
    pub(crate) operation: Option<&'a Operation>,
    pub(crate) before: Contents,
    pub(crate) changes: Vec<Change>,
}

#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) sequence: u64,
    pub(crate) kind: ChangeKind,
    pub(crate) key: String,
    pub(crate) version: Version,
}

/// Versions of each key, the newest first.
#[derive(Debug, Clone, Default)]
pub(crate) struct Contents(BTreeMap<String, Rc<Vec<StoredVersion>>>);

#[derive(Debug, Clone)]
struct StoredVersion {
    version: Version,
    is_retained: bool,
    is_held: bool,
}

impl<'a> Timeline<'a> {
    pub(crate) fn new(bucket: Bucket, history: &'a [Operation], feed: Vec<Entry>) -> Result<Self> {
        let mut operations: Vec<_> = history
            .iter()
            .filter(|one| one.request.bucket == bucket)
            .collect();
        operations.sort_by_key(|one| one.start);
        let mut commits = Vec::<Commit<'_>>::new();
        let mut last = Contents::default();
        for entry in feed {
            let Payload::Change(change) = entry.payload else {
                bail!("feed: {entry:?} is no change")
            };
            let address = change.origin.as_ref().and_then(|origin| origin.source_ip);
            let operation = operations
                .iter()
                .copied()
                .find(|one| address == Some(IpAddr::V4(one.start.into())));
            let change = Change {
                sequence: entry.position.sequence,
                kind: change.kind,
                key: change.key.as_str().to_owned(),
                version: Version {
                    id: NamedVersion::of(change.version, change.is_null).to_string(),
                    len: usize::try_from(change.len)?,
                    etag: change.etag.as_ref().map(ToString::to_string),
                },
            };
            tracing::info!(
                by = operation.map(|one| one.start),
                "feed of {}: {change:?}",
                bucket.name()
            );
            let before = last.clone();
            last.apply(&change, operation.map(|one| &one.request.action));
            match commits.last_mut() {
                Some(commit) if operation.is_some_and(|one| commit.is_of(one)) => {
                    commit.changes.push(change);
                }
                _ => commits.push(Commit {
                    operation,
                    before,
                    changes: vec![change],
                }),
            }
        }
        Ok(Self {
            bucket,
            operations,
            commits,
            last,
        })
    }

    /// Returns the contents after 0, 1, 2 and more commits.
    pub(crate) fn states(&self) -> impl Iterator<Item = &Contents> {
        self.commits
            .iter()
            .map(|commit| &commit.before)
            .chain([&self.last])
    }

    /// Returns the first commit of an operation, with the number of commits before it.
    pub(crate) fn commit_of(&self, operation: &Operation) -> Option<(usize, &Commit<'a>)> {
        self.commits
            .iter()
            .enumerate()
            .find(|(_, commit)| commit.is_of(operation))
    }
}

impl Commit<'_> {
    pub(crate) fn is_of(&self, operation: &Operation) -> bool {
        self.operation
            .is_some_and(|own| own.start == operation.start)
    }
}

impl Contents {
    /// Returns the named or else the newest version of a key, which may be a delete marker.
    pub(crate) fn version(&self, key: &str, id: Option<&str>) -> Option<&Version> {
        self.stored(key, id).map(|stored| &stored.version)
    }

    /// Like `version`, but without delete markers.
    pub(crate) fn object(&self, key: &str, id: Option<&str>) -> Option<&Version> {
        self.version(key, id)
            .filter(|version| version.etag.is_some())
    }

    pub(crate) fn objects(&self) -> impl Iterator<Item = (&String, &Version)> {
        self.0
            .keys()
            .filter_map(|key| Some((key, self.object(key, None)?)))
    }

    pub(crate) fn versions(&self) -> impl Iterator<Item = (&String, &Version)> {
        self.0
            .iter()
            .flat_map(|(key, all)| all.iter().map(move |stored| (key, &stored.version)))
    }

    pub(crate) fn is_locked(&self, key: &str, id: &str) -> bool {
        self.stored(key, Some(id))
            .is_some_and(|stored| stored.is_retained || stored.is_held)
    }

    pub(crate) fn meets(&self, key: &str, condition: &Condition) -> bool {
        let etag = self
            .version(key, None)
            .and_then(|version| version.etag.as_ref());
        match condition {
            Condition::Always => true,
            Condition::IfAbsent => etag.is_none(),
            Condition::IfMatch(expected) => etag == Some(expected),
        }
    }

    fn stored(&self, key: &str, id: Option<&str>) -> Option<&StoredVersion> {
        self.0
            .get(key)?
            .iter()
            .find(|stored| id.is_none_or(|id| stored.version.id == id))
    }

    fn apply(&mut self, change: &Change, action: Option<&Action>) {
        let versions = Rc::make_mut(self.0.entry(change.key.clone()).or_default());
        if let Some(Action::SetLegalHold { version, is_on }) = action {
            for stored in versions
                .iter_mut()
                .filter(|stored| stored.version.id == *version)
            {
                stored.is_held = *is_on;
            }
            return;
        }
        versions.retain(|stored| stored.version.id != change.version.id);
        if !matches!(change.kind, ChangeKind::Delete | ChangeKind::Expire) {
            let has = |kind| matches!(action, Some(Action::Put { lock: Some(lock), .. }) if *lock == kind);
            versions.insert(
                0,
                StoredVersion {
                    version: change.version.clone(),
                    is_retained: has(Lock::Retention),
                    is_held: has(Lock::LegalHold),
                },
            );
        }
    }
}
