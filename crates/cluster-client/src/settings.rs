//! Settings of buckets, and attributes of versions that can change after the commit: tags, ACL and lock.

use std::sync::Arc;

use cairn_types::acl::Acl;
use cairn_types::id::Epoch;
use cairn_types::lock::{LegalHold, Retention};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::VersionTarget;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView, Refusal};
use cairn_types::settings::{BucketSettings, SettingChange};
use cairn_types::tag::Tags;
use cairn_types::version::{NamedVersion, Versioning};
use futures::future;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};

use crate::buckets::{Buckets, groups};
use crate::meta::{Indexed, MutateError, QueryError};
use crate::objects::Objects;

/// Maximum number of attempts to change a bucket's settings. A retry is needed if another client has
/// meanwhile begun to delete the bucket and then reverted the deletion.
const ATTEMPTS: usize = 8;

/// Number of buckets per page of the directory.
const PAGE_LEN: u32 = 1_000;

/// Number of buckets whose settings are read at once.
const CONCURRENT_READS: usize = 16;

/// Settings of a bucket with its directory entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketWithSettings {
    /// Directory entry. If the requested bucket was deleted and its name reused, this is the new bucket's
    /// entry.
    pub bucket: Arc<BucketEntry>,
    /// Settings, with their epoch.
    pub settings: BucketSettings,
}

impl Buckets {
    /// Returns all buckets, or those of one owner, in the order of their names.
    pub fn all<'a>(
        &'a self,
        owner: Option<&'a str>,
    ) -> BoxStream<'a, Result<BucketEntry, QueryError>> {
        let pages = stream::try_unfold(Some(String::new()), move |after| async move {
            let Some(after) = after else {
                return Ok::<_, QueryError>(None);
            };
            let page = self.query_page(&after, "", owner, PAGE_LEN).await?.value;
            let last = page.entries.last().filter(|_| page.truncated);
            let next = last.map(|entry| entry.name.to_string());
            Ok(Some((stream::iter(page.entries).map(Ok), next)))
        });
        pages.try_flatten().boxed()
    }

    /// Like `all`, with the settings. Cost: one query per bucket.
    pub fn all_settings<'a>(
        &'a self,
        owner: Option<&'a str>,
    ) -> BoxStream<'a, Result<BucketWithSettings, QueryError>> {
        let read = move |entry| async move {
            match self.unguarded().settings(&Arc::new(entry)).await {
                Err(QueryError::Refused(Refusal::NoSuchBucket)) => Ok(None),
                read => Ok(Some(read?.value)),
            }
        };
        let reads = self.all(owner).map_ok(read).try_buffered(CONCURRENT_READS);
        reads.try_filter_map(future::ok).boxed()
    }

    /// Returns all settings of a bucket.
    ///
    /// # Errors
    /// `NoSuchBucket`, or no node replies.
    pub async fn settings(
        &self,
        bucket: &Arc<BucketEntry>,
    ) -> Result<Indexed<BucketWithSettings>, QueryError> {
        let read = |bucket: Arc<BucketEntry>| async move {
            // Any of the bucket's groups can be queried, because all of them have applied a settings change
            // by the time it is acknowledged.
            let group = bucket.group_of("");
            let query = DataQuery::Settings {
                bucket: bucket.bucket,
            };
            let view = self.guarded_meta().query_data(group, query).await?;
            view.try_map(|view| match view {
                DataView::Settings(settings) => Ok(BucketWithSettings {
                    bucket,
                    settings: *settings,
                }),
                _ => Err(QueryError::unexpected_view()),
            })
        };
        self.with_current(bucket, read).await
    }

    /// Enables or suspends the versioning of a bucket.
    ///
    /// # Errors
    /// See `change_settings`.
    pub async fn set_versioning(
        &self,
        bucket: &Arc<BucketEntry>,
        versioning: Versioning,
    ) -> Result<Indexed<Epoch>, MutateError> {
        let change = SettingChange::Versioning(versioning);
        self.change_settings(bucket, &change).await
    }

    /// Changes a setting of a bucket, and returns the new epoch of its settings. The returned log index is
    /// from the group that was changed last.
    ///
    /// # Errors
    /// `NoSuchBucket` or `InvalidBucketState`. `Unknown` if some of the
    /// bucket's groups may have applied the change.
    pub async fn change_settings(
        &self,
        bucket: &Arc<BucketEntry>,
        change: &SettingChange,
    ) -> Result<Indexed<Epoch>, MutateError> {
        let mut known = Arc::clone(bucket);
        let mut attempts = ATTEMPTS;
        loop {
            let apply = |bucket| async move { self.change_in_groups(bucket, change).await };
            match self.with_current(&known, apply).await {
                // The bucket's entry is outdated, because a deletion was begun and reverted after it was
                // read.
                Err(error) if is_in_transition(&error) && attempts > 1 => {
                    attempts -= 1;
                    let current = self.fetch(&bucket.name).await?.value;
                    if current.owner != bucket.owner {
                        return Err(error);
                    }
                    known = current;
                }
                result => return result,
            }
        }
    }

    async fn change_in_groups(
        &self,
        bucket: Arc<BucketEntry>,
        change: &SettingChange,
    ) -> Result<Indexed<Epoch>, MutateError> {
        let mut epoch = Indexed {
            value: bucket.epoch,
            index: 0,
        };
        for (at, group) in groups(&bucket).into_iter().enumerate() {
            let mutation = DataMutation::ChangeSettings {
                bucket: bucket.bucket,
                epoch: bucket.epoch,
                change: change.clone(),
            };
            let meta = self.guarded_meta();
            let reply = meta.mutate_data(group, mutation).await;
            let changed = reply.and_then(|reply| {
                reply.try_map(|reply| match reply {
                    DataReply::Settings { epoch } => Ok(epoch),
                    _ => Err(MutateError::unexpected_reply(group)),
                })
            });
            epoch = match changed {
                Err(error) if at > 0 => return Err(error.after_effect(group)),
                changed => changed?,
            };
        }
        Ok(epoch)
    }
}

impl Objects {
    /// Replaces the tags of a version (`None`: the newest one), and returns the version.
    ///
    /// # Errors
    /// `NoSuchKey`, `NoSuchVersion`, `DeleteMarker`, `NoSuchBucket`; see also `MutateError`.
    pub async fn set_tags(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        version: Option<NamedVersion>,
        tags: &Tags,
    ) -> Result<Indexed<NamedVersion>, MutateError> {
        let change = |target| DataMutation::SetObjectTags {
            target,
            tags: tags.clone(),
        };
        self.change_version(bucket, key, version, change).await
    }

    /// Like `set_tags`, but replaces the version's ACL. An ACL of `None` grants access only to the owner.
    ///
    /// # Errors
    /// See `set_tags`.
    pub async fn set_acl(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        version: Option<NamedVersion>,
        acl: Option<&Acl>,
    ) -> Result<Indexed<NamedVersion>, MutateError> {
        let change = |target| DataMutation::SetObjectAcl {
            target,
            acl: acl.cloned(),
        };
        self.change_version(bucket, key, version, change).await
    }

    /// Like `set_tags`, but replaces the version's retention. If `bypass_governance` is true, an existing
    /// retention in governance mode does not block the change; the caller must have checked the permission
    /// for that.
    ///
    /// # Errors
    /// See `set_tags`; also `NoObjectLock`, `ObjectLocked`.
    pub async fn set_retention(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        version: Option<NamedVersion>,
        (retention, bypass_governance): (Option<Retention>, bool),
    ) -> Result<Indexed<NamedVersion>, MutateError> {
        let change = |target| DataMutation::SetRetention {
            target,
            retention,
            bypass_governance,
        };
        self.change_version(bucket, key, version, change).await
    }

    /// Like `set_tags`, but sets or removes the version's legal hold.
    ///
    /// # Errors
    /// See `set_tags`; also `NoObjectLock`.
    pub async fn set_legal_hold(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        version: Option<NamedVersion>,
        legal_hold: LegalHold,
    ) -> Result<Indexed<NamedVersion>, MutateError> {
        let change = |target| DataMutation::SetLegalHold { target, legal_hold };
        self.change_version(bucket, key, version, change).await
    }

    async fn change_version(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        version: Option<NamedVersion>,
        mutation: impl Fn(VersionTarget) -> DataMutation,
    ) -> Result<Indexed<NamedVersion>, MutateError> {
        let mutation = &mutation;
        let change = |bucket: Arc<BucketEntry>| async move {
            let group = bucket.group_of(key.as_str());
            let target = VersionTarget {
                bucket: bucket.bucket,
                key: key.clone(),
                version,
            };
            let meta = self.buckets().guarded_meta();
            let reply = meta.mutate_data(group, mutation(target)).await?;
            reply.try_map(|reply| match reply {
                DataReply::VersionChanged { version, is_null } => {
                    Ok(NamedVersion::of(version, is_null))
                }
                _ => Err(MutateError::unexpected_reply(group)),
            })
        };
        self.buckets().with_current(bucket, change).await
    }
}

fn is_in_transition(error: &MutateError) -> bool {
    matches!(error.refusal(), Some(Refusal::BucketInTransition { .. }))
}
