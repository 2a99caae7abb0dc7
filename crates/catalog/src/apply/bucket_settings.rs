//! Changes the settings of buckets.
//!
//! Changing a setting increments the settings epoch, so that requests based on outdated settings are
//! detected. The bucket's other epoch, which comes from its directory entry, stays the same. A client can
//! therefore still retry a request that creates or deletes the bucket. If two changes are concurrent, the
//! later one wins.

use cairn_types::id::{BucketId, Epoch};
use cairn_types::lock::BucketLock;
use cairn_types::namespace::feed::{FeedId, Stream};
use cairn_types::namespace::{DataReply, LIFECYCLE_VERSION, Refusal};
use cairn_types::settings::{BucketSettings, DocumentKind, SettingChange};
use cairn_types::version::Versioning;

use super::bucket::stale_step;
use super::context::CommandContext;
use super::feed::consumers;
use super::import;
use super::lifecycle::scan;
use crate::error::Error;
use crate::key::RowKey;
use crate::record::Record;
use crate::record::bucket::{BucketRow, Scheduling};
use crate::record::settings::{BucketAclRow, BucketDocumentRow, BucketPolicyRow};
use crate::store::StoreError;
use crate::{key, record};

/// Changes one setting of a bucket and returns the resulting settings epoch. Existing objects are not
/// affected.
///
/// `epoch` is the epoch that the caller read from the bucket's directory entry. The change is refused if that
/// epoch has advanced, for example because a deletion of the bucket was started and then cancelled.
pub(super) fn change(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    epoch: Epoch,
    change: &SettingChange,
) -> Result<DataReply, Error> {
    let mut row = context.writable_bucket(bucket)?;
    if row.epoch > epoch {
        return Err(stale_step(bucket));
    }
    let is_changed = match change {
        SettingChange::Versioning(versioning) => set_versioning(&mut row, *versioning)?,
        SettingChange::Lock(lock) => set_lock(&mut row, *lock)?,
        SettingChange::Acl(acl) => {
            let acl = BucketAclRow(acl.clone());
            set_row(context, key::data::bucket_acl(bucket), Some(&acl))?
        }
        SettingChange::Policy(policy) => {
            let policy = policy.clone().map(BucketPolicyRow);
            set_row(context, key::data::bucket_policy(bucket), policy.as_ref())?
        }
        SettingChange::Document { kind, document }
        | SettingChange::Subscribed { kind, document, .. } => {
            let document = document.clone().map(BucketDocumentRow);
            let row_key = key::data::bucket_document(bucket, *kind);
            if *kind == DocumentKind::Import
                && document.is_some()
                && context.get(&row_key)?.is_none()
            {
                import::begin(context, bucket, &mut row)?;
            }
            let is_rescheduled = *kind == DocumentKind::Lifecycle
                && set_scheduling(context, bucket, &mut row, document.is_some())?;
            set_row(context, row_key, document.as_ref())? || is_rescheduled
        }
        SettingChange::Feed(limits) => std::mem::replace(&mut row.feed_limits, *limits) != *limits,
        SettingChange::Quota(quota) => std::mem::replace(&mut row.quota, *quota) != *quota,
    };
    if is_changed {
        row.settings_epoch = Epoch::new(row.settings_epoch.get().saturating_add(1));
        context.put(key::data::bucket(bucket), &row);
    }
    update_feeds(context, bucket, change)?;
    Ok(DataReply::Settings {
        epoch: row.settings_epoch,
    })
}

/// Writes the initial settings of a bucket, except those stored in the bucket's own row.
pub(super) fn put_initial(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    initial: BucketSettings,
) {
    if let Some(acl) = initial.acl {
        context.put(key::data::bucket_acl(bucket), &BucketAclRow(acl));
    }
    for (kind, document) in initial.documents {
        let row_key = key::data::bucket_document(bucket, kind);
        context.put(row_key, &BucketDocumentRow(document));
    }
}

/// Removes all settings of a bucket, except those stored in the bucket's own row.
pub(super) fn remove(context: &mut CommandContext<'_>, bucket: BucketId) -> Result<(), StoreError> {
    set_row(context, key::data::bucket_acl(bucket), None)?;
    set_row(context, key::data::bucket_policy(bucket), None)?;
    let prefix = key::data::bucket_documents(bucket);
    let limit = DocumentKind::ALL.len();
    let rows = record::scan::<BucketDocumentRow>(context.rows(), &prefix, &prefix, limit)?;
    for (suffix, _) in rows {
        let kind = key::data::parse_document_kind(&suffix)?;
        context.delete(key::data::bucket_document(bucket, kind));
    }
    Ok(())
}

/// Gives the bucket the consumers and feeds that a stored change calls for. May rewrite the bucket's row.
fn update_feeds(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    change: &SettingChange,
) -> Result<(), Error> {
    match change {
        SettingChange::Subscribed {
            kind,
            subscriptions,
            ..
        } => consumers::subscribe(context, bucket, *kind, subscriptions),
        SettingChange::Document { kind, .. } => consumers::subscribe(context, bucket, *kind, &[]),
        SettingChange::Feed(_) => {
            let stream = Stream::Changes;
            Ok(consumers::settle(context, FeedId { bucket, stream })?)
        }
        _ => Ok(()),
    }
}

/// Writes a row, or deletes the row if `new` is `None`. Returns whether the row changed.
fn set_row<R: Record + PartialEq>(
    context: &mut CommandContext<'_>,
    row_key: RowKey<R>,
    new: Option<&R>,
) -> Result<bool, StoreError> {
    let is_changed = context.get(&row_key)?.as_ref() != new;
    match new {
        Some(row) if is_changed => context.put(row_key, row),
        None if is_changed => context.delete(row_key),
        Some(_) | None => {}
    }
    Ok(is_changed)
}

/// Records whether a bucket has a lifecycle document, and starts a scan if it has one. Returns whether `row`
/// changed.
fn set_scheduling(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    row: &mut BucketRow,
    has_document: bool,
) -> Result<bool, StoreError> {
    let before = row.scheduling;
    if has_document && context.apply_version() >= LIFECYCLE_VERSION {
        row.scheduling = Scheduling::AllKeys;
        scan::start(context, bucket)?;
    } else if !has_document && before == Scheduling::AllKeys {
        row.scheduling = Scheduling::ScheduledKeys;
    }
    Ok(row.scheduling != before)
}

/// Sets the versioning state and returns whether it changed. Versioning cannot be suspended in a bucket with
/// object lock.
fn set_versioning(row: &mut BucketRow, versioning: Versioning) -> Result<bool, Refusal> {
    if row.lock.is_some() && versioning == Versioning::Suspended {
        return Err(Refusal::InvalidBucketState);
    }
    Ok(row.versioning.replace(versioning) != Some(versioning))
}

/// Enables object lock or sets its default retention. Returns whether the setting changed. Refused unless
/// versioning is enabled.
fn set_lock(row: &mut BucketRow, lock: BucketLock) -> Result<bool, Refusal> {
    if row.versioning != Some(Versioning::Enabled) {
        return Err(Refusal::InvalidBucketState);
    }
    Ok(row.lock.replace(lock) != Some(lock))
}
