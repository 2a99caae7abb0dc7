//! Imports: foreign ids, and the border between the import's keys and those of clients.

use bytes::Bytes;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::id::{Epoch, Order, VersionId};
use cairn_types::import::{ForeignId, ImportMutation};
use cairn_types::lock::{BucketLock, LegalHold, ObjectLock, Retention, RetentionMode};
use cairn_types::namespace::data::{DeleteTarget, ListUploads};
use cairn_types::namespace::feed::ConsumerKind;
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView, Refusal};
use cairn_types::object::NewUpload;
use cairn_types::replication::{Replica, ReplicatedChange, ReplicationState, VersionOrigin};
use cairn_types::settings::{Document, DocumentKind, SettingChange};
use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;
use cairn_types::version::{NamedVersion, Versioning};

use crate::feed_steps::subscribed;
use crate::group::{BUCKET, Group, MutationResult, inline, object_key};

const UUID: &str = "0b9c3f6e-55d1-4c0a-9d3e-7a1f2b8c4d5e";
/// Foreign id that also parses as an own one.
const HEX: &str = "6789abcdef0123456789abcdef012345";

fn importing() -> Group {
    let mut group = Group::with_bucket();
    group.set(SettingChange::Versioning(Versioning::Enabled));
    group.set(subscribed(ConsumerKind::Import, &[("source", "")]));
    group
}

fn id(order: u64, name: &str) -> VersionId {
    VersionId::new(Order::new(order), 7).with_foreign(ForeignId::parse(name))
}

pub(crate) fn imported(version: VersionId) -> Box<ReplicationState> {
    let identity = Replica {
        version,
        last_modified: Timestamp::from_millis(1_000),
        etag: None,
    };
    Box::new(ReplicationState::new(VersionOrigin::Imported {
        identity,
        proof: None,
    }))
}

fn import(group: &mut Group, version: VersionId) -> MutationResult {
    let mut object = inline(b"old");
    object.settings.replication = Some(imported(version));
    group.put("key", object)
}

fn adopt(group: &mut Group, newest: u64) -> MutationResult {
    group.mutate(DataMutation::Import(
        BUCKET,
        ImportMutation::Adopt {
            key: object_key("key"),
            newest: Order::new(newest),
            fingerprint: 1,
        },
    ))
}

#[test]
fn versions_are_found_and_deleted_by_their_foreign_ids_after_the_import() {
    let mut group = importing();
    let versions = [(30, UUID), (10, HEX), (20, "null")];
    for (order, name) in versions {
        import(&mut group, id(order, name)).unwrap();
        assert_eq!(
            import(&mut group, id(order + 1, name)),
            Err(Refusal::ReplicaConflict)
        );
    }
    assert_eq!(group.changes(0), []);
    group
        .mutate(DataMutation::Import(BUCKET, ImportMutation::End))
        .unwrap();

    for (order, name) in versions {
        let version = NamedVersion::parse(name).unwrap();
        let query = DataQuery::Object {
            bucket: BUCKET,
            key: object_key("key"),
            version: Some(version),
        };
        assert!(
            matches!(group.query(query.clone()), Ok(DataView::Object(found)) if found.version == id(order, name))
        );
        let targets = vec![DeleteTarget::version(object_key("key"), version)];
        group
            .mutate(DataMutation::DeleteObjects {
                bucket: BUCKET,
                targets,
            })
            .unwrap();
        assert_eq!(group.query(query), Err(Refusal::NoSuchVersion));
        group.audit();
    }
}

#[test]
fn a_key_has_one_writer_at_a_time() {
    let mut group = importing();
    import(&mut group, id(10, UUID)).unwrap();
    assert_eq!(
        group.put("key", inline(b"new")),
        Err(Refusal::SettingsChanged)
    );
    assert_eq!(group.delete(&["key"]), Err(Refusal::SettingsChanged));
    assert_eq!(adopt(&mut group, 0), Err(Refusal::ReplicaConflict));

    adopt(&mut group, 10).unwrap();
    group.put("key", inline(b"new")).unwrap();
    let removal = ImportMutation::Mirror {
        key: object_key("key"),
        version: id(10, UUID),
        change: ReplicatedChange::Delete {
            bypass_governance: true,
        },
    };
    for _ in ["during the import", "after it"] {
        assert_eq!(
            import(&mut group, id(20, HEX)),
            Err(Refusal::ReplicaConflict)
        );
        assert_eq!(
            group.mutate(DataMutation::Import(BUCKET, removal.clone())),
            Err(Refusal::ReplicaConflict)
        );
        group.audit();
        group
            .mutate(DataMutation::Import(BUCKET, ImportMutation::End))
            .unwrap();
    }
}

#[test]
fn import_neither_removes_a_locked_version_nor_weakens_its_lock_from_version_10() {
    use RetentionMode::{Compliance, Governance};
    let now = Group::new().now;
    let retained = |mode, millis| ObjectLock {
        retention: Some(Retention {
            mode,
            until: now.plus_millis(millis),
        }),
        legal_hold: None,
    };
    let held = |hold| ObjectLock {
        retention: None,
        legal_hold: Some(hold),
    };
    let set = |lock| ReplicatedChange::Settings {
        changed: now,
        tags: Tags::default(),
        lock: Some(lock),
        bypass_governance: true,
    };
    let remove = || ReplicatedChange::Delete {
        bypass_governance: true,
    };
    let cases = [
        (retained(Compliance, 9), remove(), false),
        (retained(Governance, 9), remove(), false),
        (held(LegalHold::On), remove(), false),
        (retained(Compliance, 0), remove(), true),
        (held(LegalHold::On), set(held(LegalHold::Off)), false),
        (retained(Governance, 9), set(ObjectLock::default()), false),
        (retained(Governance, 9), set(retained(Compliance, 8)), false),
        (
            retained(Compliance, 9),
            set(retained(Governance, 10)),
            false,
        ),
        (retained(Governance, 9), set(retained(Compliance, 9)), true),
        (retained(Compliance, 0), set(ObjectLock::default()), true),
    ];
    for (lock, change, is_allowed) in cases {
        for apply_version in [9, 10] {
            let mut group = importing();
            group.apply_version = apply_version;
            group.set(SettingChange::Lock(BucketLock::default()));
            let mut object = inline(b"old");
            object.settings.replication = Some(imported(id(10, UUID)));
            object.settings.lock = lock;
            group.put("key", object).unwrap();
            let step = ImportMutation::Mirror {
                key: object_key("key"),
                version: id(10, UUID),
                change: change.clone(),
            };
            assert_eq!(
                group.mutate(DataMutation::Import(BUCKET, step)).err(),
                (!is_allowed && apply_version == 10).then_some(Refusal::ObjectLocked),
                "{lock:?}, {change:?}"
            );
        }
    }
}

#[test]
fn only_a_cancelled_import_without_adoptions_is_deleted_with_its_versions() {
    for (is_cancelled, is_adopted) in [(false, false), (true, true), (true, false)] {
        let mut group = importing();
        import(&mut group, id(10, UUID)).unwrap();
        if is_adopted {
            adopt(&mut group, 10).unwrap();
        }
        if is_cancelled {
            group.set(SettingChange::Document {
                kind: DocumentKind::Import,
                document: Document::new(Bytes::from("{}")).ok(),
            });
        }
        let fenced = group.mutate(DataMutation::FenceBucket {
            bucket: BUCKET,
            epoch: Epoch::new(9),
        });
        assert_eq!(
            fenced.err(),
            (!is_cancelled || is_adopted).then_some(Refusal::BucketNotEmpty)
        );
    }
}

#[test]
fn composite_checksum_of_an_object_without_parts_is_not_shown() {
    for kind in [ChecksumKind::Composite, ChecksumKind::FullObject] {
        let mut object = inline(b"old");
        object.settings.replication = Some(imported(id(1, UUID)));
        object.checksum = Checksum::new(ChecksumAlgorithm::Crc32, &[1; 4])
            .map(|checksum| ObjectChecksum { checksum, kind });
        let Ok(DataReply::Committed(stored)) = importing().put("key", object) else {
            panic!("the object is not stored");
        };
        assert_eq!(stored.checksum.is_some(), kind == ChecksumKind::FullObject);
    }
}

#[test]
fn hidden_uploads_leave_no_prefix_and_no_further_page() {
    let mut group = importing();
    adopt(&mut group, 0).unwrap();
    for key in ["a/copy", "key", "z"] {
        let mut upload = NewUpload::default();
        upload.settings.replication = (key != "key").then(|| imported(id(1, UUID)));
        group
            .mutate(DataMutation::CreateUpload {
                bucket: BUCKET,
                key: object_key(key),
                upload,
            })
            .unwrap();
    }
    for (hides_imports, expected) in [(true, (1, 0, false)), (false, (0, 1, true))] {
        let page = group.query(DataQuery::Uploads(ListUploads {
            bucket: BUCKET,
            prefix: String::new(),
            delimiter: "/".to_owned(),
            after_key: String::new(),
            after_upload: None,
            limit: 1,
            hides_imports,
        }));
        let Ok(DataView::Uploads {
            uploads,
            common_prefixes,
            next,
        }) = page
        else {
            panic!("{page:?}");
        };
        assert_eq!(
            (uploads.len(), common_prefixes.len(), next.is_some()),
            expected
        );
    }
}
