use super::*;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind};
use cairn_types::etag::ETag;
use cairn_types::id::{Order, UploadId, VersionId};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::object::{Content, ObjectHeaders, PartSpan};
use cairn_types::time::Timestamp;

const ALL: [ObjectAttribute; 5] = [
    ObjectAttribute::ETag,
    ObjectAttribute::Checksum,
    ObjectAttribute::ObjectParts,
    ObjectAttribute::StorageClass,
    ObjectAttribute::ObjectSize,
];

fn crc(kind: ChecksumKind) -> ObjectChecksum {
    ObjectChecksum {
        checksum: Checksum::new(ChecksumAlgorithm::Crc32, &[0; 4]).unwrap(),
        kind,
    }
}

fn completed(checksum: Option<ObjectChecksum>) -> ObjectVersion {
    let part = |number| PartSpan { number, len: 5 };
    ObjectVersion {
        settings: cairn_types::settings::ObjectSettings::default(),
        key: ObjectKey::parse("key").unwrap(),
        version: VersionId::new(Order::new(1), 2),
        is_null: true,
        last_modified: Timestamp::from_millis(1_255_369_830_007),
        len: 15,
        etag: ETag::from_parts([1; 16], 3),
        checksum,
        headers: ObjectHeaders::default(),
        content: Content::Parts {
            upload: UploadId::new(1),
            parts: vec![part(1), part(2), part(4)],
            slices: Vec::new(),
        },
        archive: None,
        first_parts: Vec::new(),
    }
}

fn input(attributes: &[ObjectAttribute], dialect: Dialect) -> ObjectAttributesInput {
    ObjectAttributesInput {
        bucket: BucketName::parse("bucket").unwrap(),
        key: ObjectKey::parse("key").unwrap(),
        version: None,
        attributes: attributes.to_vec(),
        after: 1,
        limit: 1,
        dialect,
        customer_key: None,
    }
}

fn body(input: &ObjectAttributesInput, object: &ObjectVersion, parts: &[PartAttributes]) -> String {
    let output = ObjectAttributesOutput {
        input,
        object,
        parts,
    };
    let response = output.to_response();
    let modified = &response.headers()[header::LAST_MODIFIED];
    assert_eq!(modified, "Mon, 12 Oct 2009 17:50:30 GMT");
    let text = String::from_utf8_lossy(response.body()).into_owned();
    let root = "<GetObjectAttributesResponse xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">";
    let inner = text.split_once(root).unwrap().1;
    let inner = inner.strip_suffix("</GetObjectAttributesResponse>");
    inner.unwrap().to_owned()
}

#[test]
fn requested_attributes_are_written_in_s3_order() {
    let object = completed(Some(crc(ChecksumKind::Composite)));
    let part = PartAttributes {
        number: 2,
        len: 5,
        checksum: Some(crc(ChecksumKind::FullObject)),
    };
    let etag = "01".repeat(16);
    let expected = format!(
        "<ETag>{etag}-3</ETag>\
         <Checksum><ChecksumCRC32>AAAAAA==</ChecksumCRC32><ChecksumType>COMPOSITE</ChecksumType></Checksum>\
         <ObjectParts><PartsCount>3</PartsCount><PartNumberMarker>1</PartNumberMarker>\
         <NextPartNumberMarker>2</NextPartNumberMarker><MaxParts>1</MaxParts><IsTruncated>true</IsTruncated>\
         <Part><PartNumber>2</PartNumber><Size>5</Size><ChecksumCRC32>AAAAAA==</ChecksumCRC32></Part></ObjectParts>\
         <StorageClass>STANDARD</StorageClass><ObjectSize>15</ObjectSize>"
    );
    assert_eq!(body(&input(&ALL, Dialect::Aws), &object, &[part]), expected);
    let size = body(
        &input(&[ObjectAttribute::ObjectSize], Dialect::Aws),
        &object,
        &[],
    );
    assert_eq!(size, "<ObjectSize>15</ObjectSize>");
}

#[test]
fn parts_without_checksums_are_listed_only_in_the_ceph_dialect() {
    let object = completed(None);
    let last = PartAttributes {
        number: 3,
        len: 5,
        checksum: None,
    };
    let write = |dialect| {
        let input = input(&[ObjectAttribute::ObjectParts], dialect);
        body(&input, &object, std::slice::from_ref(&last))
    };
    assert_eq!(
        write(Dialect::Aws),
        "<ObjectParts><PartsCount>3</PartsCount></ObjectParts>"
    );
    assert_eq!(
        write(Dialect::Ceph),
        "<ObjectParts><PartsCount>3</PartsCount><PartNumberMarker>1</PartNumberMarker>\
         <NextPartNumberMarker>3</NextPartNumberMarker><MaxParts>1</MaxParts><IsTruncated>false</IsTruncated>\
         <Part><PartNumber>3</PartNumber><Size>5</Size></Part></ObjectParts>"
    );
}

#[test]
fn object_that_was_not_uploaded_in_parts_has_no_parts_element() {
    let mut object = completed(None);
    object.content = Content::Inline(Bytes::new());
    let text = body(&input(&ALL, Dialect::Ceph), &object, &[]);
    assert!(
        !text.contains("ObjectParts") && !text.contains("Checksum"),
        "{text}"
    );
}
