//! Commands for shared blobs.

use bytes::Bytes;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm};
use cairn_types::encryption::KeyFingerprint;
use cairn_types::etag::ETag;
use cairn_types::id::{Order, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::DataMutation;
use cairn_types::namespace::data::{
    Rename, RenameTarget, RenameToken, SharedCopy, SharedKey, SharedPart, Sharers, SharingMutation,
    Slice, SourceHold, WriteCondition,
};
use cairn_types::object::ObjectHeaders;
use cairn_types::settings::ObjectSettings;

use super::{BUCKET, blob, key, upload};

pub(super) fn fixtures() -> [(&'static str, DataMutation); 6] {
    let source = VersionId::new(Order::new(5), 7);
    let to = ObjectKey::parse("to").expect("a valid key");
    let copy = SharedCopy {
        from: key(),
        source,
        to: to.clone(),
        headers: ObjectHeaders::default(),
        settings: ObjectSettings::default(),
        condition: WriteCondition::IfAbsent,
        announced_id: None,
    };
    let part = SharedPart {
        upload: upload(),
        number: 2,
        from: to.clone(),
        source,
        checksum: Some(
            Checksum::new(ChecksumAlgorithm::Sha1, &[20; 20]).expect("the right length"),
        ),
        key: Some(SharedKey {
            fingerprint: KeyFingerprint::new(9),
            sealed: Bytes::from_static(b"key"),
        }),
    };
    let hold = SourceHold {
        upload: upload(),
        from: to.clone(),
        source,
        key: part.key.clone(),
    };
    let rename = Rename {
        from: key(),
        source: Some(source),
        to,
        target: RenameTarget::Absent,
        token: Some(RenameToken {
            id: 1,
            parameters: 2,
        }),
        sealed_key: Some(Bytes::from_static(b"key")),
    };
    let replace = SharingMutation::Replace {
        old: blob(1),
        new: Vec::new(),
        sharers: Sharers::Version(source),
    };
    [
        ("shared_copy", SharingMutation::Copy(BUCKET, Box::new(copy))),
        ("shared_part", SharingMutation::CopyPart(Box::new(part))),
        ("hold_source", SharingMutation::HoldSource(Box::new(hold))),
        ("put_slice", SharingMutation::PutSlice(Box::new(slice()))),
        ("rename", SharingMutation::Rename(BUCKET, Box::new(rename))),
        ("replace_shared", replace),
    ]
    .map(|(name, mutation)| (name, DataMutation::Sharing(mutation)))
}

fn slice() -> Slice {
    Slice {
        upload: upload(),
        number: 2,
        start: 8 << 20,
        len: 1000,
        etag: ETag::from_md5([5; 16]),
        checksum: Checksum::new(ChecksumAlgorithm::Crc64Nvme, &[8; 8]).expect("the right length"),
    }
}
