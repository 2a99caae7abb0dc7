//! Golden rows of objects, uploads and blobs.

use bytes::Bytes;
use cairn_types::acl::Acl;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::cluster::Profile;
use cairn_types::etag::ETag;
use cairn_types::id::{BlobId, GroupId, Order, PlacementGroupId, UploadId};
use cairn_types::lock::{LegalHold, ObjectLock, Retention, RetentionMode};
use cairn_types::namespace::data::{UploadInfo, UploadKey, WriteCondition};
use cairn_types::object::{Content, Extent, ObjectHeaders, PartSpan};
use cairn_types::settings::ObjectSettings;
use cairn_types::storage_class::StorageClass;
use cairn_types::tag::Tags;

use super::{BUCKET, Golden, ORDER, TIME, account, object_key, profile};
use crate::key;
use crate::record::blob::{BlobReferrer, BlobRow, CollectionRow, DegradedRow, Referrers};
use crate::record::object::{
    CurrentObjectRow, DeleteMarkerRow, ObjectKeyRow, ObjectRow, VersionRow,
};
use crate::record::upload::{PartRow, UploadEntryRow, UploadRow};

pub(super) fn rows(golden: &mut Golden) {
    object_rows(golden);
    upload_rows(golden);
    blob_rows(golden);
}

fn object_rows(golden: &mut Golden) {
    let key = object_key();
    let current = CurrentObjectRow {
        len: 1_234,
        etag: ETag::from_parts([0xe7; 16], 2),
        last_modified: TIME,
        checksum: Some((ChecksumAlgorithm::Crc32c, ChecksumKind::Composite)),
        owner: Some(account()),
        storage_class: StorageClass::Standard,
    };
    golden.row(
        "current",
        &key::data::current_object(BUCKET, key.as_str()),
        &current,
    );
    let keyed = ObjectKeyRow {
        newest: ORDER,
        null: Some(Order::new(0)),
    };
    golden.row("key", &key::data::object_key(BUCKET, &key), &keyed);
    let version = |content| {
        VersionRow::Object(ObjectRow {
            random: 0x0708_090a_0b0c_0d0e,
            is_null: true,
            last_modified: TIME,
            len: 3,
            etag: ETag::from_md5([0xe7; 16]),
            checksum: Some(checksum()),
            headers: headers(),
            settings: settings(),
            content,
            archive: None,
            restore_attempt: 0,
            announced_id: None,
        })
    };
    let at = key::data::version(BUCKET, &key, ORDER);
    let inline = Content::Inline(Bytes::from_static(b"abc"));
    golden.row("version-inline", &at, &version(inline));
    golden.row(
        "version-extents",
        &at,
        &version(Content::Extents(vec![extent()])),
    );
    let parts = Content::Parts {
        upload: UploadId::new(0x77),
        parts: vec![
            PartSpan { number: 1, len: 1 },
            PartSpan {
                number: 10_000,
                len: 2,
            },
        ],
        slices: Vec::new(),
    };
    golden.row("version-parts", &at, &version(parts));
    let marker = VersionRow::DeleteMarker(DeleteMarkerRow {
        random: 0x0708_090a_0b0c_0d0e,
        is_null: false,
        last_modified: TIME,
        owner: Some(account()),
        replication: None,
    });
    golden.row("version-marker", &at, &marker);
}

fn upload_rows(golden: &mut Golden) {
    let upload = upload_key();
    let info = UploadInfo {
        initiated: TIME,
        headers: headers(),
        checksum: Some((ChecksumAlgorithm::Sha256, ChecksumKind::Composite)),
        settings: settings(),
        initiator: Some(account()),
        condition: WriteCondition::Always,
        newest_at_creation: None,
        sequence: None,
        shared_key: None,
        held_source: None,
    };
    let open = UploadRow::Open(info.clone());
    golden.row("upload-open", &key::data::upload(&upload), &open);
    let sequence = Some(0x0809);
    let open = UploadRow::Open(UploadInfo { sequence, ..info });
    golden.row("upload-with-sequence", &key::data::upload(&upload), &open);
    let completed = UploadRow::Completed { order: ORDER };
    golden.row("upload-completed", &key::data::upload(&upload), &completed);
    let entry = UploadEntryRow {
        checksum: Some((ChecksumAlgorithm::Crc64Nvme, ChecksumKind::FullObject)),
        owner: Some(account()),
        initiator: Some(account()),
        storage_class: StorageClass::Standard,
    };
    golden.row(
        "upload-entry",
        &key::data::upload_entry(&upload, None, TIME),
        &entry,
    );
    let at = key::data::upload_entry(&upload, sequence, TIME);
    golden.row("upload-entry-with-sequence", &at, &entry);
    let part = PartRow {
        len: 5,
        etag: ETag::from_md5([0x0e; 16]),
        checksum: Some(checksum()),
        last_modified: TIME,
        content: Content::Extents(vec![extent()]),
        default_checksum: None,
        slice_start: None,
    };
    golden.row("part", &key::data::part(&upload, 10_000), &part);
    let narrow = Extent {
        profile: Profile::of_blob(2, 2).unwrap(),
        narrow_shards: vec![5, 0, 2, 3],
        roots: vec![[1; 16], [2; 16], [3; 16], [4; 16]],
        missing_shards: vec![5],
        ..extent()
    };
    let content = Content::Extents(vec![narrow]);
    let part = PartRow { content, ..part };
    golden.row("part-narrow", &key::data::part(&upload, 10_000), &part);
    golden.index_row("doomed-upload", &key::data::upload_cleanup(&upload));
}

fn blob_rows(golden: &mut Golden) {
    let blob = extent().blob;
    let collection = CollectionRow {
        horizon: TIME,
        freed: 1,
        condemned: 2,
        degraded: 3,
        ..CollectionRow::default()
    };
    golden.row("collection", &key::data::collection(), &collection);
    let first = BlobReferrer::Version {
        bucket: BUCKET,
        key: object_key(),
        order: ORDER,
    };
    let part = BlobReferrer::part(&upload_key(), 3);
    let shared = Referrers {
        first: first.clone(),
        others: vec![part.clone()],
        was_replaced: true,
    };
    for (name, referrers) in [
        ("blob-of-version", first.into()),
        ("blob-of-part", part.into()),
        ("blob-shared", shared),
    ] {
        golden.row(
            name,
            &key::data::blob(blob),
            &BlobRow::Referenced(referrers),
        );
    }
    let freed = BlobRow::Freed {
        freed: TIME,
        replaced_at: 0,
    };
    golden.row("blob-freed", &key::data::blob(blob), &freed);
    let condemned = BlobRow::Condemned { condemned: TIME };
    golden.row("blob-condemned", &key::data::blob(blob), &condemned);
    golden.index_row("freed", &key::data::freed(TIME, blob));
    golden.index_row("condemned", &key::data::condemned(blob));
    let degraded = DegradedRow {
        missing_shards: vec![1, 3],
    };
    golden.row("degraded", &key::data::degraded(blob), &degraded);
}

fn upload_key() -> UploadKey {
    UploadKey {
        bucket: BUCKET,
        key: object_key(),
        upload: UploadId::new(0x77),
    }
}

fn checksum() -> ObjectChecksum {
    ObjectChecksum {
        checksum: Checksum::new(ChecksumAlgorithm::Crc32, &[1, 2, 3, 4]).unwrap(),
        kind: ChecksumKind::FullObject,
    }
}

fn settings() -> ObjectSettings {
    ObjectSettings {
        owner: Some(account()),
        acl: Some(Acl::default()),
        tags: Tags::of_object(vec![("b".to_owned(), "2".to_owned())]).unwrap(),
        lock: ObjectLock {
            retention: Some(Retention {
                mode: RetentionMode::Governance,
                until: TIME,
            }),
            legal_hold: Some(LegalHold::Off),
        },
        replication: None,
    }
}

fn headers() -> ObjectHeaders {
    ObjectHeaders {
        content_type: Some("text/plain".to_owned()),
        user: vec![("name".to_owned(), "value".to_owned())],
        ..ObjectHeaders::default()
    }
}

fn extent() -> Extent {
    Extent {
        blob: BlobId::new(
            PlacementGroupId::new(5),
            GroupId::new(3),
            TIME.as_millis(),
            0x99,
        ),
        plain_len: 3,
        stored_len: 3,
        profile: profile(),
        cell_len: 64,
        erasure_code: 1,
        codec: 0,
        cipher: 0,
        narrow_shards: Vec::new(),
        roots: vec![[1; 16], [2; 16], [3; 16]],
        missing_shards: vec![2],
    }
}
