//! Decoding of invalid and of random rows.

use bytes::Bytes;
use cairn_testkit::arbitrary;
use proptest::prelude::{ProptestConfig, any, proptest};
use proptest::strategy::Strategy;

use super::{TIME, account};
use crate::record::account::AccountRow;
use crate::record::blob::{BlobRow, DegradedRow};
use crate::record::bucket::RangeRow;
use crate::record::cluster::ClusterRow;
use crate::record::directory::DirectoryRow;
use crate::record::group::{GroupRow, RequestRow};
use crate::record::object::{DeleteMarkerRow, ObjectKeyRow, ObjectRow, VersionRow};
use crate::record::settings::{BucketAclRow, BucketPolicyRow};
use crate::record::upload::{PartRow, UploadRow};
use crate::record::{Record, decode, encode};
use crate::store::StoreError;

#[test]
fn unknown_form_is_reported() {
    for (bytes, message) in [
        (&b""[..], "KeyRecord.format is not set"),
        (b"\0", "KeyRecord.format is invalid: versions start at 1"),
        (
            b"\x02",
            "KeyRecord has format version 2, but this release only supports versions up to 1: use a newer release",
        ),
    ] {
        let Err(StoreError::Record { kind, source }) =
            decode::<ObjectKeyRow>(Bytes::copy_from_slice(bytes))
        else {
            panic!("{bytes:?} decodes");
        };
        assert_eq!((kind, source.to_string().as_str()), ("KeyRecord", message));
    }
}

#[test]
fn delete_marker_with_content_is_rejected() {
    let marker = VersionRow::DeleteMarker(DeleteMarkerRow {
        random: 1,
        is_null: true,
        last_modified: TIME,
        owner: Some(account()),
        replication: None,
    });
    let mut message = marker.to_message();
    assert_eq!(VersionRow::from_message(message.clone()), Ok(marker));
    let mut longer = message.clone();
    longer.len = 1;
    assert!(VersionRow::from_message(longer).is_err());
    let settings = message.settings.as_mut().unwrap();
    settings.acl = Some(cairn_schema::proto::Acl::default());
    assert!(VersionRow::from_message(message).is_err());
}

fn assert_round_trip<R: Record + PartialEq + std::fmt::Debug>(row: &R) {
    assert_eq!(&decode::<R>(encode(row)).unwrap(), row);
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(512) })]

    #[test]
    fn versions_and_parts_round_trip(
        version in arbitrary::object_version(),
        part in arbitrary::new_part(),
        random: u64,
    ) {
        assert_round_trip(&VersionRow::DeleteMarker(DeleteMarkerRow {
            random,
            is_null: version.is_null,
            last_modified: version.last_modified,
            owner: version.settings.owner.clone(),
replication: None,
        }));
        assert_round_trip(&VersionRow::Object(ObjectRow {
            random,
            is_null: version.is_null,
            last_modified: version.last_modified,
            len: version.len,
            etag: version.etag,
            checksum: version.checksum,
            headers: version.headers,
            settings: version.settings,
            content: version.content,
            archive: version.archive,
            restore_attempt: random, announced_id: None,
}));
        assert_round_trip(&PartRow {
            len: part.len,
            etag: part.etag,
            checksum: part.checksum,
            last_modified: TIME,
            content: part.content,
            default_checksum: None,
slice_start: None,
        });
    }

    #[test]
    fn remembered_requests_round_trip(
        reply in arbitrary::reply(),
        refusal in arbitrary::refusal(),
        is_refused: bool,
    ) {
        assert_round_trip(&RequestRow {
            applied: TIME,
            remembered_until: TIME,
            result: if is_refused { Err(refusal) } else { Ok(reply) },
        });
    }

    #[test]
    fn decoding_arbitrary_bytes_does_not_panic(bytes in any::<Vec<u8>>().prop_map(|mut bytes| {
        bytes.insert(0, 1);
        Bytes::from(bytes)
    })) {
        let _ = decode::<GroupRow>(bytes.clone());
        let _ = decode::<RequestRow>(bytes.clone());
        let _ = decode::<RangeRow>(bytes.clone());
        let _ = decode::<VersionRow>(bytes.clone());
        let _ = decode::<UploadRow>(bytes.clone());
        let _ = decode::<PartRow>(bytes.clone());
        let _ = decode::<BlobRow>(bytes.clone());
        let _ = decode::<DegradedRow>(bytes.clone());
        let _ = decode::<ClusterRow>(bytes.clone());
        let _ = decode::<BucketAclRow>(bytes.clone());
        let _ = decode::<BucketPolicyRow>(bytes.clone());
        let _ = decode::<DirectoryRow>(bytes.clone());
        let _ = decode::<AccountRow>(bytes);
    }
}
