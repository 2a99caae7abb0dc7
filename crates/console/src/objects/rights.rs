//! The gateway's decisions for one person in one bucket. They select the actions that a page offers; the
//! requests themselves are authorized again.

use std::collections::BTreeSet;
use std::sync::Arc;

use cairn_gateway::BucketRights;
use cairn_policy::context::Context as Conditions;
use cairn_policy::{Action, Identity, Resource};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::Counters;
use cairn_types::settings::DocumentKind;
use cairn_types::version::Versioning;
use serde_json::Value;

use super::item::Item;
use super::location::Object;
use crate::access::{own, policy};
use crate::{Context, PageError};

/// Snapshot of a bucket's rules, so that a decision for each row of a page needs no query.
pub(crate) struct Rights<'a> {
    context: &'a Context,
    identity: &'a Identity,
    bucket: Arc<BucketRights>,
}

impl<'a> Rights<'a> {
    pub(crate) async fn of(context: &'a Context, name: &BucketName) -> Result<Self, PageError> {
        Ok(Self {
            context,
            identity: context.identity()?,
            bucket: context.bucket_rights(name).await?,
        })
    }

    pub(crate) fn is_public(&self) -> bool {
        self.bucket.is_public()
    }

    /// Whether everybody may read a key, or a key with an arbitrary name in a folder.
    pub(super) fn publishes(&self, path: &str) -> bool {
        let name = if path.ends_with('/') { "*" } else { "" };
        ObjectKey::parse(&format!("{path}{name}")).is_ok_and(|key| {
            self.bucket
                .decide(
                    None,
                    Action::new("s3:GetObject"),
                    Some(&key),
                    &Conditions::new(),
                )
                .is_allowed()
        })
    }

    /// Whether versioning is enabled or suspended.
    pub(crate) fn has_versions(&self) -> bool {
        self.bucket.settings().versioning.is_some()
    }

    /// Whether a write or deletion keeps the current version.
    pub(crate) fn keeps_versions(&self) -> bool {
        self.bucket.settings().versioning == Some(Versioning::Enabled)
    }

    pub(super) fn has_default_encryption(&self) -> bool {
        let documents = &self.bucket.settings().documents;
        documents.contains_key(&DocumentKind::Encryption)
    }

    pub(crate) fn has_lock(&self) -> bool {
        self.bucket.settings().lock.is_some()
    }

    /// Queries the bucket's counters; `None` unless the person may list all keys.
    pub(crate) async fn counters(&self) -> Result<Option<Counters>, PageError> {
        if !self.may_list("", None, false) {
            return Ok(None);
        }
        let buckets = &self.context.services().buckets;
        Ok(Some(buckets.counters(self.bucket.entry()).await?))
    }

    pub(crate) fn on_bucket(&self, action: &'static str) -> bool {
        self.allows(action, None, &Conditions::new())
    }

    /// Decides an action without the tags and the ACL of the stored object.
    pub(super) fn on_key(&self, action: &'static str, key: &str, version: Option<&str>) -> bool {
        ObjectKey::parse(key).is_ok_and(|key| self.allows(action, Some(&key), &of_version(version)))
    }

    /// Decides an action with the tags and the ACL of the stored object, which are queried.
    pub(super) async fn on_object(&self, action: &'static str, object: &Object) -> bool {
        let version = object.version.as_deref().map(|id| ("s3:VersionId", id));
        let resource = Resource::Object(&object.bucket, &object.key);
        self.context
            .may_with(action, resource, version.as_slice())
            .await
    }

    /// Decides an action for a key with an arbitrary name in a folder.
    pub(super) fn in_folder(&self, action: &'static str, prefix: &str) -> bool {
        self.on_key(action, &format!("{prefix}*"), None)
    }

    pub(super) fn may_open(&self, prefix: &str, with_versions: bool) -> bool {
        self.may_list(prefix, Some("/"), with_versions)
    }

    /// Whether the person may download or copy an item. Versions are not offered.
    pub(super) fn may_read(&self, item: &Item) -> bool {
        !item.names_versions()
            && match item {
                Item::Object { key, .. } => self.on_key("s3:GetObject", key, None),
                Item::Folder { prefix, .. } => self.may_read_folder(prefix),
            }
    }

    pub(super) fn may_read_folder(&self, prefix: &str) -> bool {
        self.may_list(prefix, None, false) && self.in_folder("s3:GetObject", prefix)
    }

    pub(crate) fn may_delete(&self, item: &Item) -> bool {
        match item {
            Item::Object { key, version } => {
                self.on_key("s3:DeleteObject", key, version.as_deref())
            }
            Item::Folder {
                prefix,
                with_versions,
            } => {
                let action = if *with_versions {
                    "s3:DeleteObjectVersion"
                } else {
                    "s3:DeleteObject"
                };
                self.may_list(prefix, None, *with_versions) && self.in_folder(action, prefix)
            }
        }
    }

    /// Whether the person may upload to a folder, perhaps only files with certain names such as `*.jpg`.
    pub(super) async fn may_upload(&self, prefix: &str) -> Result<bool, PageError> {
        if self.in_folder("s3:PutObject", prefix) {
            return Ok(true);
        }
        let keys = own::keys(self.context, &self.bucket).await?;
        let names: BTreeSet<_> = keys
            .iter()
            .filter_map(|key| key.rsplit('/').next())
            .collect();
        let budget = own::budget();
        for name in names.into_iter().filter(|name| !name.is_empty()) {
            if budget.remains().await
                && self.on_key("s3:PutObject", &format!("{prefix}{name}"), None)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the outermost prefixes that a policy or a grant mentions, and that the person may list.
    pub(super) async fn open_prefixes(&self) -> Result<Vec<String>, PageError> {
        let keys = own::keys(self.context, &self.bucket).await?;
        let granted = own::granted_folders(self.context, &self.bucket.entry().name).await?;
        let prefixes: BTreeSet<_> = (keys.iter().map(|key| key.trim_end_matches('*')))
            .filter(|prefix| !prefix.contains('*'))
            .chain(granted.iter().map(String::as_str))
            .collect();
        let budget = own::budget();
        let mut open: Vec<String> = Vec::new();
        for prefix in prefixes.into_iter().filter(|prefix| !prefix.is_empty()) {
            let is_nested = open.last().is_some_and(|outer| prefix.starts_with(outer));
            if !is_nested && budget.remains().await && self.may_open(prefix, false) {
                open.push(prefix.to_owned());
            }
        }
        Ok(open)
    }

    /// Returns the bucket's policy, or `null`; `None` unless the person may read it.
    pub(crate) fn policy(&self) -> Option<Value> {
        self.on_bucket("s3:GetBucketPolicy")
            .then(|| policy::of(&self.bucket))
    }

    pub(crate) fn may_give_access(&self) -> bool {
        self.on_bucket("s3:GetBucketPolicy") && self.on_bucket("s3:PutBucketPolicy")
    }

    fn may_list(&self, prefix: &str, delimiter: Option<&str>, with_versions: bool) -> bool {
        let mut conditions = Conditions::new();
        conditions.add_text("s3:prefix", prefix);
        if let Some(delimiter) = delimiter {
            conditions.add_text("s3:delimiter", delimiter);
        }
        let action = if with_versions {
            "s3:ListBucketVersions"
        } else {
            "s3:ListBucket"
        };
        self.allows(action, None, &conditions)
    }

    fn allows(
        &self,
        action: &'static str,
        key: Option<&ObjectKey>,
        conditions: &Conditions,
    ) -> bool {
        self.bucket
            .decide(Some(self.identity), Action::new(action), key, conditions)
            .is_allowed()
    }
}

fn of_version(version: Option<&str>) -> Conditions {
    let mut conditions = Conditions::new();
    if let Some(version) = version {
        conditions.add_text("s3:VersionId", version);
    }
    conditions
}
