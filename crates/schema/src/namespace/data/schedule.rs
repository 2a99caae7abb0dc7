//! Conversion of the queries of the schedule, and of their results.

use cairn_types::id::{BucketId, UploadId};
use cairn_types::lock::ObjectLock;
use cairn_types::namespace::data::{
    ArchivedVersion, KeyHistory, LifecycleQuery, LifecycleView, ObjectSummary, ScheduledKey,
    UnreferencedCopy, VersionSummary,
};
use cairn_types::time::Timestamp;

use crate::field::{
    DecodeError, Field, bits_128, decode_all, decode_boxed, encode_all, encode_boxed,
};
use crate::object::{storage_class, storage_class_number, version_id, version_id_bytes};
use crate::proto;
use crate::proto::Empty;
use crate::proto::key_history::OpenUpload;
use crate::proto::lifecycle_query::{self, CopiesQuery, DueQuery, HistoryQuery};
use crate::proto::lifecycle_view::{self, ArchivedPage, Copies, DueKey, DueKeys, Scans};
use crate::settings::{legal_hold, legal_hold_number};

impl From<&LifecycleQuery> for proto::LifecycleQuery {
    fn from(query: &LifecycleQuery) -> Self {
        use lifecycle_query::Kind;
        let kind = match query {
            LifecycleQuery::Due {
                after,
                until,
                limit,
            } => Kind::Due(DueQuery {
                after: after.as_ref().map(Into::into),
                until_ms: until.as_millis(),
                limit: *limit,
            }),
            LifecycleQuery::History { bucket, key, after } => Kind::History(HistoryQuery {
                bucket: bucket.get(),
                key: key.as_str().to_owned(),
                after: after.map(version_id_bytes),
            }),
            LifecycleQuery::BucketWithUploads { after } => Kind::BucketWithUploads(after.get()),
            LifecycleQuery::Scans => Kind::Scans(Empty {}),
            LifecycleQuery::UnreferencedCopies { after } => Kind::UnreferencedCopies(CopiesQuery {
                after: after.map(bits_128),
            }),
            LifecycleQuery::ArchivedVersions { from } => Kind::ArchivedVersionsFrom(from.clone()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::LifecycleQuery> for LifecycleQuery {
    type Error = DecodeError;

    fn try_from(message: proto::LifecycleQuery) -> Result<Self, DecodeError> {
        use lifecycle_query::Kind;
        let at = |name| Field::new("LifecycleQuery", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::Due(query) => Self::Due {
                after: query.after.map(TryInto::try_into).transpose()?,
                until: Timestamp::from_millis(query.until_ms),
                limit: query.limit,
            },
            Kind::History(HistoryQuery { bucket, key, after }) => Self::History {
                bucket: BucketId::new(bucket),
                key: at("history.key").object_key(&key)?,
                after: after
                    .map(|id| version_id(at("history.after"), &id))
                    .transpose()?,
            },
            Kind::BucketWithUploads(after) => Self::BucketWithUploads {
                after: BucketId::new(after),
            },
            Kind::Scans(Empty {}) => Self::Scans,
            Kind::ArchivedVersionsFrom(from) => Self::ArchivedVersions { from },
            Kind::UnreferencedCopies(CopiesQuery { after }) => Self::UnreferencedCopies {
                after: after
                    .map(|id| at("unreferenced_copies.after").bits_128(&id))
                    .transpose()?,
            },
        })
    }
}

impl From<&LifecycleView> for proto::LifecycleView {
    fn from(view: &LifecycleView) -> Self {
        use lifecycle_view::Kind;
        let kind = match view {
            LifecycleView::Due(keys) => Kind::Due(DueKeys {
                keys: encode_all(keys),
            }),
            LifecycleView::History(history) => Kind::History(history.into()),
            LifecycleView::BucketWithUploads(bucket) => {
                Kind::BucketWithUploads(bucket.map_or(0, BucketId::get))
            }
            LifecycleView::Scans(buckets) => Kind::Scans(Scans {
                buckets: buckets.iter().map(|bucket| bucket.get()).collect(),
            }),
            LifecycleView::UnreferencedCopies(copies) => Kind::UnreferencedCopies(Copies {
                copies: encode_all(copies),
            }),
            LifecycleView::ArchivedVersions { versions, next } => {
                Kind::ArchivedVersions(ArchivedPage {
                    versions: encode_all(versions),
                    next: next.clone(),
                })
            }
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::LifecycleView> for LifecycleView {
    type Error = DecodeError;

    fn try_from(message: proto::LifecycleView) -> Result<Self, DecodeError> {
        use lifecycle_view::Kind;
        let at = |name| Field::new("LifecycleView", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::Due(page) => Self::Due(decode_all(page.keys)?),
            Kind::History(history) => Self::History(history.try_into()?),
            Kind::BucketWithUploads(id) => {
                Self::BucketWithUploads((id > 0).then(|| BucketId::new(id)))
            }
            Kind::Scans(page) => Self::Scans(page.buckets.into_iter().map(BucketId::new).collect()),
            Kind::UnreferencedCopies(page) => Self::UnreferencedCopies(decode_all(page.copies)?),
            Kind::ArchivedVersions(page) => Self::ArchivedVersions {
                versions: decode_all(page.versions)?,
                next: page.next,
            },
        })
    }
}

impl From<&(ScheduledKey, KeyHistory)> for DueKey {
    fn from((entry, history): &(ScheduledKey, KeyHistory)) -> Self {
        Self {
            entry: Some(entry.into()),
            history: Some(history.into()),
        }
    }
}

impl TryFrom<DueKey> for (ScheduledKey, KeyHistory) {
    type Error = DecodeError;

    fn try_from(message: DueKey) -> Result<Self, DecodeError> {
        let at = |name| Field::new("LifecycleView.DueKey", name);
        Ok((
            at("entry").decode(message.entry)?,
            at("history").decode(message.history)?,
        ))
    }
}

impl From<&ScheduledKey> for proto::ScheduledKey {
    fn from(entry: &ScheduledKey) -> Self {
        Self {
            due_ms: entry.due.as_millis(),
            bucket: entry.bucket.get(),
            key: entry.key.as_str().to_owned(),
        }
    }
}

impl TryFrom<proto::ScheduledKey> for ScheduledKey {
    type Error = DecodeError;

    fn try_from(message: proto::ScheduledKey) -> Result<Self, DecodeError> {
        Ok(Self {
            due: Timestamp::from_millis(message.due_ms),
            bucket: BucketId::new(message.bucket),
            key: Field::new("ScheduledKey", "key").object_key(&message.key)?,
        })
    }
}

impl From<&KeyHistory> for proto::KeyHistory {
    fn from(history: &KeyHistory) -> Self {
        let uploads = history.uploads.iter().map(|(id, initiated)| OpenUpload {
            upload: bits_128(id.get()),
            initiated_ms: initiated.as_millis(),
        });
        Self {
            stamp: history.stamp,
            versions: encode_all(&history.versions),
            has_more_versions: history.has_more_versions,
            uploads: uploads.collect(),
        }
    }
}

impl TryFrom<proto::KeyHistory> for KeyHistory {
    type Error = DecodeError;

    fn try_from(message: proto::KeyHistory) -> Result<Self, DecodeError> {
        let uploads = message.uploads.iter().map(|open| {
            let id = Field::new("KeyHistory.OpenUpload", "upload").bits_128(&open.upload)?;
            Ok((UploadId::new(id), Timestamp::from_millis(open.initiated_ms)))
        });
        Ok(Self {
            stamp: message.stamp,
            versions: decode_all(message.versions)?,
            has_more_versions: message.has_more_versions,
            uploads: uploads.collect::<Result<_, DecodeError>>()?,
        })
    }
}

impl From<&VersionSummary> for proto::VersionSummary {
    fn from(summary: &VersionSummary) -> Self {
        Self {
            version: version_id_bytes(summary.version),
            is_null: summary.is_null,
            last_modified_ms: summary.last_modified.as_millis(),
            object: summary.object.as_ref().map(Into::into),
            replication: encode_boxed(summary.replication.as_deref()),
        }
    }
}

impl TryFrom<proto::VersionSummary> for VersionSummary {
    type Error = DecodeError;

    fn try_from(message: proto::VersionSummary) -> Result<Self, DecodeError> {
        Ok(Self {
            version: version_id(Field::new("VersionSummary", "version"), &message.version)?,
            is_null: message.is_null,
            last_modified: Timestamp::from_millis(message.last_modified_ms),
            object: message.object.map(TryInto::try_into).transpose()?,
            replication: decode_boxed(message.replication)?,
        })
    }
}

impl From<&ObjectSummary> for proto::ObjectSummary {
    fn from(object: &ObjectSummary) -> Self {
        Self {
            len: object.len,
            tags: Some((&object.tags).into()),
            retention: object.lock.retention.as_ref().map(Into::into),
            legal_hold: legal_hold_number(object.lock.legal_hold),
            storage_class: storage_class_number(object.storage_class),
            restore: object.restore.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<proto::ObjectSummary> for ObjectSummary {
    type Error = DecodeError;

    fn try_from(message: proto::ObjectSummary) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ObjectSummary", name);
        Ok(Self {
            len: message.len,
            tags: at("tags").decode(message.tags)?,
            lock: ObjectLock {
                retention: message.retention.map(TryInto::try_into).transpose()?,
                legal_hold: legal_hold(at("legal_hold"), message.legal_hold)?,
            },
            storage_class: storage_class(at("storage_class"), message.storage_class)?,
            restore: message.restore.map(TryInto::try_into).transpose()?,
        })
    }
}

impl From<&UnreferencedCopy> for proto::UnreferencedCopy {
    fn from(row: &UnreferencedCopy) -> Self {
        Self {
            copy: Some((&row.copy).into()),
            is_freed: row.is_freed,
            since_ms: row.since.as_millis(),
        }
    }
}

impl TryFrom<proto::UnreferencedCopy> for UnreferencedCopy {
    type Error = DecodeError;

    fn try_from(message: proto::UnreferencedCopy) -> Result<Self, DecodeError> {
        Ok(Self {
            copy: Field::new("UnreferencedCopy", "copy").decode(message.copy)?,
            is_freed: message.is_freed,
            since: Timestamp::from_millis(message.since_ms),
        })
    }
}

impl From<&ArchivedVersion> for proto::ArchivedVersion {
    fn from(archived: &ArchivedVersion) -> Self {
        Self {
            bucket: archived.bucket.get(),
            key: archived.key.as_str().to_owned(),
            version: version_id_bytes(archived.version),
            is_null: archived.is_null,
            copy: Some((&archived.copy).into()),
            stored_len: archived.stored_len,
            is_restored: archived.is_restored,
        }
    }
}

impl TryFrom<proto::ArchivedVersion> for ArchivedVersion {
    type Error = DecodeError;

    fn try_from(message: proto::ArchivedVersion) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ArchivedVersion", name);
        Ok(Self {
            bucket: BucketId::new(message.bucket),
            key: at("key").object_key(&message.key)?,
            version: version_id(at("version"), &message.version)?,
            is_null: message.is_null,
            copy: at("copy").decode(message.copy)?,
            stored_len: message.stored_len,
            is_restored: message.is_restored,
        })
    }
}
