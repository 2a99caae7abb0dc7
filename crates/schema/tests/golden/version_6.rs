//! Mutations that apply version 6 has added or extended: encryption, lifecycle and storage classes.

use bytes::Bytes;
use cairn_schema::proto;
use cairn_schema::proto::mutation::Kind;
use cairn_types::archive::RemoteCopy;
use cairn_types::encryption::{ClusterKey, Encryption, EncryptionMode, KeyVersion, KmsParameters};
use cairn_types::id::{Order, PoolId, VersionId};
use cairn_types::namespace::data::{
    DataKeyHolder, HolderId, KeyAction, KeyDecision, LifecycleMutation as Change, ResealedDataKey,
    VersionTarget,
};
use cairn_types::namespace::{DataMutation, Mutation, RootMutation};
use cairn_types::object::{Content, NewUpload};
use cairn_types::storage_class::{ClassTarget, StorageClass};
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;

use super::{BUCKET, cluster_fixtures, extent, key, upload};

const TIME: Timestamp = Timestamp::from_millis(1_700_000_000_006);
const VERSION: VersionId = VersionId::new(Order::new(5), 0xab);
const SEALED: Bytes = Bytes::from_static(b"sealed");

/// A leader of an earlier release would ignore a new field, such as a data key, in a kind that it decodes.
#[test]
fn new_fields_are_sent_in_kinds_that_earlier_releases_reject() {
    for (name, mutation) in fixtures() {
        let kind = proto::Mutation::from(&mutation).kind;
        assert!(
            matches!(kind, Some(Kind::RootV6(_) | Kind::DataV6(_))),
            "{name}"
        );
    }
}

pub(super) fn fixtures() -> impl Iterator<Item = (&'static str, Mutation)> {
    let root = disk_class_fixtures().chain(root_fixtures());
    let root = root.map(|(name, change)| (name, Mutation::Root(change)));
    let lifecycle =
        lifecycle_fixtures().map(|(name, change)| (name, DataMutation::Lifecycle(change)));
    let data = encryption_fixtures().into_iter().chain(lifecycle);
    root.chain(data.map(|(name, change)| (name, Mutation::Data(change))))
}

fn disk_class_fixtures() -> impl Iterator<Item = (&'static str, RootMutation)> {
    let without_class = cluster_fixtures().into_iter();
    without_class.filter_map(|(_, mut change)| match &mut change {
        RootMutation::RegisterStorage { disks, .. } => {
            disks.first_mut()?.class = "hdd".into();
            Some(("register_storage_class", change))
        }
        RootMutation::CreatePool { disk_class, .. } => {
            *disk_class = Some(String::new());
            Some(("create_pool_for_classes", change))
        }
        _ => None,
    })
}

fn root_fixtures() -> [(&'static str, RootMutation); 4] {
    let class = StorageClass::Glacier;
    let map = |target| RootMutation::MapStorageClass { class, target };
    let key = ClusterKey {
        name: "payroll".to_owned(),
        revision: 3,
        is_enabled: true,
        versions: vec![KeyVersion {
            created: TIME,
            sealed: SEALED,
        }],
    };
    [
        ("map_to_pool", map(Some(ClassTarget::Pool(PoolId::new(2))))),
        ("map_to_tier", map(Some(ClassTarget::Tier("cold".into())))),
        ("unmap_class", map(None)),
        ("put_cluster_key", RootMutation::PutClusterKey(key)),
    ]
}

fn encryption_fixtures() -> [(&'static str, DataMutation); 5] {
    let create = |mode| {
        let mut upload = NewUpload::default();
        let sealed_key = SEALED;
        upload.headers.encryption = Some(Box::new(Encryption { mode, sealed_key }));
        DataMutation::CreateUpload {
            bucket: BUCKET,
            key: key(),
            upload,
        }
    };
    let kms = KmsParameters {
        key_id: "payroll".to_owned(),
        context: "e30=".to_owned(),
        is_bucket_key_enabled: true,
    };
    let holders = [
        HolderId::Version(VERSION),
        HolderId::Upload(upload().upload),
    ];
    let keys = holders.map(|id| ResealedDataKey {
        holder: DataKeyHolder {
            bucket: BUCKET,
            key: key(),
            id,
        },
        old: SEALED,
        new: Bytes::from_static(b"resealed"),
    });
    [
        ("sse_default", create(EncryptionMode::ClusterDefault)),
        ("sse_s3", create(EncryptionMode::S3)),
        ("sse_kms", create(EncryptionMode::Kms(kms))),
        ("sse_c", create(EncryptionMode::Customer)),
        (
            "reseal_data_keys",
            DataMutation::ResealDataKeys(keys.into()),
        ),
    ]
}

fn lifecycle_fixtures() -> [(&'static str, Change); 8] {
    let bucket = BUCKET;
    let limit = 1000;
    let decision = |actions, next| KeyDecision {
        key: key(),
        stamp: 11,
        actions,
        next,
    };
    let decisions = vec![decision(actions(), Some(TIME)), decision(Vec::new(), None)];
    let request = Change::RequestRestore {
        target: VersionTarget {
            bucket,
            key: key(),
            version: Some(NamedVersion::Null),
        },
        days: 7,
        until: TIME,
    };
    let body = Change::RestoreBody {
        bucket,
        key: key(),
        version: VERSION,
        attempt: 9,
        part: 2,
        content: Content::Extents(vec![extent("2+1", 1)]),
    };
    let copy = RemoteCopy {
        id: 0xc0,
        tier: "cold".to_owned(),
    };
    [
        ("start_scan", Change::StartScan { bucket }),
        ("continue_scan", Change::ContinueScan { bucket, limit }),
        ("decide", Change::Decide { bucket, decisions }),
        ("request_restore", request),
        ("restore_body", body),
        ("reserve_copy", Change::ReserveCopy(copy)),
        ("free_copies", Change::FreeCopies(vec![0xc0, 0xc1])),
        ("forget_copies", Change::ForgetCopies(vec![0xc0, 0xc1])),
    ]
}

fn actions() -> Vec<KeyAction> {
    let version = VERSION;
    let class = StorageClass::Glacier;
    let attempt = 9;
    vec![
        KeyAction::ExpireCurrent(version),
        KeyAction::RemoveNoncurrent(version),
        KeyAction::RemoveExpiredMarker(version),
        KeyAction::AbortUpload(upload().upload),
        KeyAction::SetClass { version, class },
        KeyAction::Archive {
            version,
            class,
            copy: 0xc0,
            digest: [0xd1; 32],
        },
        KeyAction::BeginRestore { version, attempt },
        KeyAction::FinishRestore {
            version,
            attempt,
            until: TIME,
        },
        KeyAction::EndRestore(version),
    ]
}
