//! Rows of an object key: its current object and its versions.

use cairn_schema::DecodeError;
use cairn_schema::field::Field;
use cairn_schema::proto;
use cairn_schema::{
    announced_id, announced_id_text, canonical_id_text, object_settings, object_settings_message,
    optional_canonical_id, storage_class, storage_class_number,
};
use cairn_types::account::CanonicalId;
use cairn_types::archive::{Archive, RestoreState};
use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::etag::ETag;
use cairn_types::id::{Order, VersionId};
use cairn_types::import::ForeignId;
use cairn_types::name::ObjectKey;
use cairn_types::object::{Content, ObjectHeaders, ObjectVersion};
use cairn_types::replication::{ReplicationState, VersionOrigin};
use cairn_types::settings::ObjectSettings;
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;
use prost::Message as _;

use super::Record;

/// Summary of a key's newest version, with the fields needed for listings and write conditions. A key has no
/// such row if its newest version is a delete marker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CurrentObjectRow {
    /// Length in bytes.
    pub(crate) len: u64,
    pub(crate) etag: ETag,
    pub(crate) last_modified: Timestamp,
    pub(crate) checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
    pub(crate) owner: Option<CanonicalId>,
    pub(crate) storage_class: StorageClass,
}

impl CurrentObjectRow {
    pub(crate) fn of(object: &ObjectRow) -> Self {
        let checksum = object.checksum.as_ref();
        Self {
            len: object.len,
            etag: object.etag.clone(),
            last_modified: object.last_modified,
            checksum: checksum.map(|whole| (whole.checksum.algorithm(), whole.kind)),
            owner: object.settings.owner.clone(),
            storage_class: object.headers.storage_class,
        }
    }
}

impl Record for CurrentObjectRow {
    const KIND: &'static str = "CurrentRecord";
    type Message = proto::CurrentRecord;

    fn to_message(&self) -> proto::CurrentRecord {
        proto::CurrentRecord {
            len: self.len,
            etag: Some((&self.etag).into()),
            last_modified_ms: self.last_modified.as_millis(),
            checksum: self.checksum.as_ref().map(Into::into),
            owner: canonical_id_text(self.owner.as_ref()),
            storage_class: storage_class_number(self.storage_class),
        }
    }

    fn from_message(message: proto::CurrentRecord) -> Result<Self, DecodeError> {
        let at = |name| Field::new(Self::KIND, name);
        Ok(Self {
            len: message.len,
            etag: at("etag").decode(message.etag)?,
            last_modified: Timestamp::from_millis(message.last_modified_ms),
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            owner: optional_canonical_id(at("owner"), message.owner.as_deref())?,
            storage_class: storage_class(at("storage_class"), message.storage_class)?,
        })
    }
}

/// Orders of a key's newest version and of its null version. Every key that has a version
/// has this row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ObjectKeyRow {
    pub(crate) newest: Order,
    /// `None` if the key has no null version.
    pub(crate) null: Option<Order>,
}

impl Record for ObjectKeyRow {
    const KIND: &'static str = "KeyRecord";
    type Message = proto::KeyRecord;

    fn to_message(&self) -> proto::KeyRecord {
        proto::KeyRecord {
            newest_order: self.newest.get(),
            null_order: self.null.map(Order::get),
        }
    }

    fn from_message(message: proto::KeyRecord) -> Result<Self, DecodeError> {
        Ok(Self {
            newest: Order::new(message.newest_order),
            null: message.null_order.map(Order::new),
        })
    }
}

/// All data of a version, except for the object key and the order, which are part of the
/// row's key.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly all versions are objects, and few are held at a time"
)]
pub(crate) enum VersionRow {
    Object(ObjectRow),
    /// Delete marker. While it is the newest version, the key appears deleted.
    DeleteMarker(DeleteMarkerRow),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ObjectRow {
    /// Random part of the version id, which makes the id unguessable.
    pub(crate) random: u64,
    pub(crate) is_null: bool,
    /// Time at which the version was committed.
    pub(crate) last_modified: Timestamp,
    /// Length in bytes.
    pub(crate) len: u64,
    pub(crate) etag: ETag,
    pub(crate) checksum: Option<ObjectChecksum>,
    pub(crate) headers: ObjectHeaders,
    pub(crate) settings: ObjectSettings,
    pub(crate) content: Content,
    pub(crate) archive: Option<Box<Archive>>,
    /// Id of the latest attempt of an ongoing restore; 0 if there is none.
    pub(crate) restore_attempt: u64,
    /// Id that a response announced before the commit, and that clients see instead of the own one.
    pub(crate) announced_id: Option<ForeignId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DeleteMarkerRow {
    /// Random part of the version id, which makes the id unguessable.
    pub(crate) random: u64,
    pub(crate) is_null: bool,
    /// Time at which the delete marker was created.
    pub(crate) last_modified: Timestamp,
    pub(crate) owner: Option<CanonicalId>,
    pub(crate) replication: Option<Box<ReplicationState>>,
}

impl VersionRow {
    /// Returns the encoded length of the states of the version's copies.
    pub(crate) fn copies_len(&self) -> usize {
        let copies = self
            .replication()
            .into_iter()
            .flat_map(|state| &state.copies);
        copies
            .map(|copy| proto::CopyState::from(copy).encoded_len())
            .sum()
    }

    pub(crate) fn random(&self) -> u64 {
        match self {
            Self::Object(object) => object.random,
            Self::DeleteMarker(marker) => marker.random,
        }
    }

    /// Returns the id of the version, which is stored at `order`.
    pub(crate) fn id(&self, order: Order) -> VersionId {
        match self {
            Self::Object(object) => object.id(order),
            Self::DeleteMarker(marker) => version_id(order, marker.random, self.replication()),
        }
    }

    pub(crate) fn is_null(&self) -> bool {
        match self {
            Self::Object(object) => object.is_null,
            Self::DeleteMarker(marker) => marker.is_null,
        }
    }

    pub(crate) fn last_modified(&self) -> Timestamp {
        match self {
            Self::Object(object) => object.last_modified,
            Self::DeleteMarker(marker) => marker.last_modified,
        }
    }

    pub(crate) fn owner(&self) -> Option<&CanonicalId> {
        match self {
            Self::Object(object) => object.settings.owner.as_ref(),
            Self::DeleteMarker(marker) => marker.owner.as_ref(),
        }
    }

    pub(crate) fn replication(&self) -> Option<&ReplicationState> {
        match self {
            Self::Object(object) => object.settings.replication.as_deref(),
            Self::DeleteMarker(marker) => marker.replication.as_deref(),
        }
    }

    pub(crate) fn origin(&self) -> &VersionOrigin {
        let state = self.replication();
        state.map_or(&VersionOrigin::Written, |state| &state.origin)
    }

    /// Returns the replication state, and first creates it if the version has none.
    pub(crate) fn replication_mut(&mut self) -> &mut ReplicationState {
        match self {
            Self::Object(object) => object.settings.replication.get_or_insert_default(),
            Self::DeleteMarker(marker) => marker.replication.get_or_insert_default(),
        }
    }

    /// Length in bytes, 0 for a delete marker.
    pub(crate) fn len(&self) -> u64 {
        self.object().map_or(0, |object| object.len)
    }

    /// Returns the object, or `None` for a delete marker.
    pub(crate) fn object(&self) -> Option<&ObjectRow> {
        match self {
            Self::Object(object) => Some(object),
            Self::DeleteMarker(_) => None,
        }
    }

    /// Converts the row into its object, or `None` for a delete marker.
    pub(crate) fn into_object(self) -> Option<ObjectRow> {
        match self {
            Self::Object(object) => Some(object),
            Self::DeleteMarker(_) => None,
        }
    }
}

impl ObjectRow {
    /// Returns the id of the version, which is stored at `order`.
    pub(crate) fn id(&self, order: Order) -> VersionId {
        let id = version_id(order, self.random, self.settings.replication.as_deref());
        id.with_foreign(id.foreign().or(self.announced_id))
    }

    /// Returns the state of the temporary copy; `None` unless the version is archived.
    pub(crate) fn restore_state(&self) -> Option<RestoreState> {
        self.archive.as_ref().map(|archive| archive.restore)
    }

    /// Returns the checksum, unless it is a composite one of an object without parts. Imports up to apply version 9
    /// have stored such checksums, with which clients cannot verify anything.
    pub(crate) fn usable_checksum(&self) -> Option<ObjectChecksum> {
        let has_parts = self.etag.part_count() > 0 || matches!(self.content, Content::Parts { .. });
        let checksum = self.checksum.clone();
        checksum.filter(|checksum| has_parts || checksum.kind == ChecksumKind::FullObject)
    }

    pub(crate) fn into_version(self, key: ObjectKey, order: Order) -> ObjectVersion {
        ObjectVersion {
            key,
            checksum: self.usable_checksum(),
            version: self.id(order),
            is_null: self.is_null,
            last_modified: self.last_modified,
            len: self.len,
            etag: self.etag,
            headers: self.headers,
            settings: self.settings,
            content: self.content,
            archive: self.archive,
            first_parts: Vec::new(),
        }
    }
}

impl Record for VersionRow {
    const KIND: &'static str = "VersionRecord";
    type Message = proto::VersionRecord;

    fn to_message(&self) -> proto::VersionRecord {
        let common = proto::VersionRecord {
            random: self.random(),
            is_null: self.is_null(),
            last_modified_ms: self.last_modified().as_millis(),
            ..proto::VersionRecord::default()
        };
        match self {
            Self::Object(object) => proto::VersionRecord {
                len: object.len,
                etag: Some((&object.etag).into()),
                checksum: object.checksum.as_ref().map(Into::into),
                headers: Some((&object.headers).into()),
                settings: object_settings_message(&object.settings),
                content: Some((&object.content).into()),
                archive: object.archive.as_deref().map(Into::into),
                restore_attempt: object.restore_attempt,
                announced_id: announced_id_text(object.announced_id),
                ..common
            },
            Self::DeleteMarker(marker) => proto::VersionRecord {
                is_delete_marker: true,
                settings: object_settings_message(&ObjectSettings {
                    owner: marker.owner.clone(),
                    replication: marker.replication.clone(),
                    ..ObjectSettings::default()
                }),
                ..common
            },
        }
    }

    fn from_message(message: proto::VersionRecord) -> Result<Self, DecodeError> {
        let at = |name| Field::new(Self::KIND, name);
        if message.is_delete_marker {
            let settings = object_settings(message.settings.clone())?;
            let marker = Self::DeleteMarker(DeleteMarkerRow {
                random: message.random,
                is_null: message.is_null,
                last_modified: Timestamp::from_millis(message.last_modified_ms),
                owner: settings.owner,
                replication: settings.replication,
            });
            if marker.to_message() != message {
                return Err(at("is_delete_marker")
                    .invalid("a delete marker must not have fields of an object"));
            }
            return Ok(marker);
        }
        let archive = message.archive.map(Archive::try_from).transpose()?;
        Ok(Self::Object(ObjectRow {
            random: message.random,
            is_null: message.is_null,
            last_modified: Timestamp::from_millis(message.last_modified_ms),
            len: message.len,
            etag: at("etag").decode(message.etag)?,
            checksum: message.checksum.map(TryInto::try_into).transpose()?,
            headers: at("headers").decode(message.headers)?,
            settings: object_settings(message.settings)?,
            content: at("content").decode(message.content)?,
            archive: archive.map(Box::new),
            restore_attempt: message.restore_attempt,
            announced_id: announced_id(at("announced_id"), message.announced_id.as_deref())?,
        }))
    }
}

fn version_id(order: Order, random: u64, state: Option<&ReplicationState>) -> VersionId {
    let foreign = state.and_then(|state| state.origin.identity()?.version.foreign());
    VersionId::new(order, random).with_foreign(foreign)
}
