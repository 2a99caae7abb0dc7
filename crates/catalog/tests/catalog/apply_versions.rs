//! Mutations in a cluster that has not activated the newest apply version.

use bytes::Bytes;
use cairn_catalog::adapt_to_version;
use cairn_schema::proto::{self, mutation::Kind};
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::etag::ETag;
use cairn_types::id::{BlobId, Epoch, UploadId};
use cairn_types::name::BucketName;
use cairn_types::namespace::data::{
    CompletedPart, DeleteTarget, ETagCondition, LifecycleMutation, UploadKey, WriteCondition,
};
use cairn_types::namespace::identity::IdentityTransaction;
use cairn_types::namespace::{
    AccountMutation, Control, DataMutation, MaintenanceMutation, Mutation, Refusal, RootMutation,
};
use cairn_types::object::{Content, NewObject, NewPart, NewUpload};
use cairn_types::settings::{Document, InitialSettings, Quota, SettingChange};
use cairn_types::storage_class::StorageClass;

use crate::cluster_keys::cluster_key;
use crate::encryption::encrypted_headers;
use crate::group::{BUCKET, inline, object_key};
use crate::identity::put_account;
use crate::lifecycle_steps::rules;
use crate::storage_classes::{class_pool, map, register_with_class};

const ETAG: ETag = ETag::from_md5([8; 16]);

fn checksum(algorithm: ChecksumAlgorithm) -> Checksum {
    Checksum::new(algorithm, &vec![7; algorithm.value_len()]).unwrap()
}

fn object_checksum(algorithm: ChecksumAlgorithm) -> ObjectChecksum {
    ObjectChecksum {
        checksum: checksum(algorithm),
        kind: ChecksumKind::FullObject,
    }
}

fn upload() -> UploadKey {
    UploadKey {
        bucket: BUCKET,
        key: object_key("key"),
        upload: UploadId::new(1),
    }
}

fn put(change: impl FnOnce(&mut NewObject)) -> Mutation {
    let mut object = inline(b"x");
    change(&mut object);
    Mutation::Data(DataMutation::PutObject {
        bucket: BUCKET,
        key: object_key("key"),
        object,
        condition: WriteCondition::Always,
    })
}

fn create(change: impl FnOnce(&mut NewUpload)) -> Mutation {
    let mut upload = NewUpload::default();
    change(&mut upload);
    Mutation::Data(DataMutation::CreateUpload {
        bucket: BUCKET,
        key: object_key("key"),
        upload,
    })
}

fn put_part(algorithm: ChecksumAlgorithm, default_checksum: Option<Checksum>) -> Mutation {
    let part = NewPart {
        len: 1,
        etag: ETAG,
        checksum: Some(object_checksum(algorithm)),
        content: Content::Inline(Bytes::from_static(b"x")),
        default_checksum,
        key_fingerprint: None,
        replaces_slice: None,
    };
    Mutation::Data(DataMutation::PutPart {
        upload: upload(),
        number: 1,
        part,
    })
}

fn complete(of_part: Option<Checksum>, of_object: Option<Checksum>) -> Mutation {
    let part = CompletedPart {
        number: 1,
        etag: ETAG,
        checksum: of_part,
    };
    Mutation::Data(DataMutation::CompleteUpload {
        upload: upload(),
        parts: vec![part],
        condition: WriteCondition::Always,
        checksum: of_object,
        declared_len: None,
        slices: Vec::new(),
        announced_id: None,
    })
}

fn delete(must_exist: bool) -> Mutation {
    let mut target = DeleteTarget::from(object_key("key"));
    target.condition.etag = Some(ETagCondition::Any);
    target.condition.must_exist = must_exist;
    Mutation::Data(DataMutation::DeleteObjects {
        bucket: BUCKET,
        targets: vec![target],
    })
}

fn reserve(change: impl FnOnce(&mut InitialSettings)) -> Mutation {
    let mut initial = InitialSettings::default();
    change(&mut initial);
    Mutation::Root(RootMutation::ReserveBucket {
        name: BucketName::parse("a-bucket").unwrap(),
        owner: "owner".to_owned(),
        initial,
        candidates: Vec::new(),
    })
}

/// Returns one mutation for each field that can hold a checksum algorithm, with that field set to
/// `algorithm`.
fn uses_of(algorithm: ChecksumAlgorithm) -> [Mutation; 5] {
    [
        put(|object| object.checksum = Some(object_checksum(algorithm))),
        create(|upload| upload.checksum = Some((algorithm, ChecksumKind::Composite))),
        put_part(algorithm, None),
        complete(Some(checksum(algorithm)), None),
        complete(None, Some(checksum(algorithm))),
    ]
}

pub(crate) fn adapted(mutation: &Mutation, apply_version: u32) -> Result<Mutation, Refusal> {
    let mut mutation = mutation.clone();
    adapt_to_version(&mut mutation, apply_version).map(|()| mutation)
}

fn older_leader_can_decode(mutation: &Mutation) -> bool {
    let kind = proto::Mutation::from(mutation).kind;
    matches!(kind, Some(Kind::Root(_) | Kind::Data(_)))
}

#[test]
fn features_of_version_2_are_refused_under_version_1() {
    let document = || Document::new(Bytes::from_static(b"<Document/>")).unwrap();
    let features = [
        put(|object| object.headers.storage_class = StorageClass::Glacier),
        create(|upload| upload.headers.storage_class = StorageClass::StandardIa),
        create(|upload| upload.condition = WriteCondition::IfAbsent),
        reserve(|initial| initial.tags = Some(document())),
        reserve(|initial| initial.public_access_block = Some(document())),
    ];
    let algorithms = [
        ChecksumAlgorithm::Sha512,
        ChecksumAlgorithm::Md5,
        ChecksumAlgorithm::XxHash64,
        ChecksumAlgorithm::XxHash3,
        ChecksumAlgorithm::XxHash128,
    ];
    for mutation in algorithms.into_iter().flat_map(uses_of).chain(features) {
        assert_eq!(adapted(&mutation, 1), Err(Refusal::UpgradeIncomplete));
        assert!(!older_leader_can_decode(&mutation), "{mutation:?}");
        assert_eq!(adapted(&mutation, 2), Ok(mutation));
    }
}

#[test]
fn requests_of_the_older_release_get_their_old_form_under_version_1() {
    let crc32 = ChecksumAlgorithm::Crc32;
    let default = checksum(ChecksumAlgorithm::DEFAULT);
    let refined = [
        (put_part(crc32, Some(default)), put_part(crc32, None)),
        (delete(true), delete(false)),
    ];
    let unchanged = uses_of(crc32).map(|mutation| (mutation.clone(), mutation));
    for (new, old) in refined.into_iter().chain(unchanged) {
        assert!(older_leader_can_decode(&new), "{new:?}");
        assert_eq!(adapted(&new, 1), Ok(old));
        assert_eq!(adapted(&new, 2), Ok(new));
    }
}

#[test]
fn features_of_version_3_are_refused_under_older_versions() {
    let bucket = BUCKET;
    let epoch = Epoch::new(2);
    let quota = DataMutation::ChangeSettings {
        bucket,
        epoch,
        change: SettingChange::Quota(Quota::default()),
    };
    for mutation in [quota, DataMutation::PurgeBucket { bucket, epoch }].map(Mutation::Data) {
        for older in [1, 2] {
            assert_eq!(adapted(&mutation, older), Err(Refusal::UpgradeIncomplete));
        }
        assert_eq!(adapted(&mutation, 3), Ok(mutation));
    }
}

#[test]
fn resealing_is_refused_before_version_4() {
    let reseal = AccountMutation::ResealKeys { keys: Vec::new() };
    let mutation = Mutation::Root(RootMutation::Account(reseal));
    assert_eq!(adapted(&mutation, 3), Err(Refusal::UpgradeIncomplete));
    assert_eq!(adapted(&mutation, 4), Ok(mutation));
}

#[test]
fn maintenance_and_repair_are_refused_before_version_5() {
    let pause = MaintenanceMutation::SetControl(Control::RepairPaused(true));
    let old = BlobId::from_bits(1);
    for mutation in [
        Mutation::Root(RootMutation::Maintenance(pause)),
        Mutation::Data(DataMutation::MarkRepaired { blobs: vec![old] }),
        Mutation::Data(DataMutation::ReplaceBlob { old, new: vec![] }),
    ] {
        assert_eq!(adapted(&mutation, 4), Err(Refusal::UpgradeIncomplete));
        assert_eq!(adapted(&mutation, 5), Ok(mutation));
    }
}

#[test]
fn encryption_lifecycle_and_class_targets_are_refused_before_version_6() {
    let bucket = BUCKET;
    let epoch = Epoch::new(1);
    let change = rules(true);
    let scan = LifecycleMutation::StartScan { bucket };
    for mutation in [
        put(|object| object.headers = encrypted_headers(b"key")),
        create(|upload| upload.headers = encrypted_headers(b"key")),
        Mutation::Data(DataMutation::ResealDataKeys(Vec::new())),
        Mutation::Data(DataMutation::Lifecycle(scan)),
        Mutation::Data(DataMutation::ChangeSettings {
            bucket,
            epoch,
            change,
        }),
        Mutation::Root(RootMutation::PutClusterKey(cluster_key("a", 1, 1))),
        Mutation::Root(register_with_class("hdd")),
        Mutation::Root(class_pool("", false)),
        Mutation::Root(map(None)),
    ] {
        assert_eq!(adapted(&mutation, 5), Err(Refusal::UpgradeIncomplete));
        assert_eq!(adapted(&mutation, 6), Ok(mutation));
    }
}

#[test]
fn identity_records_and_roots_of_accounts_are_refused_before_version_7() {
    let account = |is_root| Mutation::Root(RootMutation::Account(put_account("a", is_root)));
    let transaction = RootMutation::Identity(IdentityTransaction::default());
    for mutation in [account(true), Mutation::Root(transaction)] {
        assert_eq!(adapted(&mutation, 6), Err(Refusal::UpgradeIncomplete));
        assert_eq!(adapted(&mutation, 7), Ok(mutation));
    }
    assert!(adapted(&account(false), 1).is_ok());
}

#[test]
fn quiet_store_is_refused_before_version_10() {
    let quiet = MaintenanceMutation::SetControl(Control::Quiet(true));
    let mutation = Mutation::Root(RootMutation::Maintenance(quiet));
    assert_eq!(adapted(&mutation, 9), Err(Refusal::UpgradeIncomplete));
    assert_eq!(adapted(&mutation, 10), Ok(mutation));
}
