//! Quotas: the exact boundaries, and cases that random histories rarely cover.

use cairn_types::id::Epoch;
use cairn_types::namespace::data::{DeleteTarget, Deleted};
use cairn_types::namespace::{DataMutation, DataReply, Refusal};
use cairn_types::object::Content;
use cairn_types::settings::{Quota, SettingChange};
use cairn_types::version::{NamedVersion, Versioning};

use crate::group::{BUCKET, Group, extent, inline, object, object_key};

fn change(group: &mut Group, change: SettingChange) {
    let bucket = BUCKET;
    let epoch = Epoch::new(1);
    let mutation = DataMutation::ChangeSettings {
        bucket,
        epoch,
        change,
    };
    group.mutate(mutation).unwrap();
}

fn set_quota(group: &mut Group, bytes: Option<u64>, objects: Option<u64>) {
    change(
        group,
        SettingChange::Quota(Quota {
            bytes,
            objects,
            requests_per_second: None,
            bytes_per_second: None,
        }),
    );
}

#[test]
fn stored_quota_limits_commands_of_every_apply_version() {
    for apply_version in 1..=3 {
        let mut group = Group::with_bucket();
        set_quota(&mut group, Some(5), None);
        group.apply_version = apply_version;
        group.put("a", inline(b"123")).unwrap();
        assert_eq!(group.put("b", inline(b"123")), Err(Refusal::QuotaExceeded));
        group.put("b", inline(b"12")).unwrap();
        assert_eq!(group.counters().stored_bytes(), 5);
    }
}

#[test]
fn bucket_above_its_quota_accepts_changes_that_raise_no_count() {
    let mut group = Group::with_bucket();
    for key in ["a", "b", "c"] {
        group.put(key, inline(b"1234")).unwrap();
    }
    set_quota(&mut group, Some(1), Some(1));
    group.put("a", inline(b"4321")).unwrap();
    group.put("a", inline(b"123")).unwrap();
    group.delete(&["b"]).unwrap();
    assert_eq!(group.put("a", inline(b"1234")), Err(Refusal::QuotaExceeded));
    assert_eq!(group.put("b", inline(b"")), Err(Refusal::QuotaExceeded));
}

#[test]
fn refused_overwrite_keeps_the_old_blob_and_leaves_the_new_one_unreferenced() {
    let mut group = Group::with_bucket();
    set_quota(&mut group, Some(100), None);
    let old = group.blob();
    let new = group.blob();
    let of = |blob, len| object(len, Content::Extents(vec![extent(blob, len)]));
    group.put("a", of(old, 100)).unwrap();
    assert_eq!(group.put("a", of(new, 101)), Err(Refusal::QuotaExceeded));

    assert_eq!(group.status().freed_blobs, 0);
    let blobs = vec![old, new];
    let condemned = group.mutate(DataMutation::CondemnBlobs { blobs });
    assert_eq!(condemned, Ok(DataReply::Condemned(vec![new])));
    group.audit();
}

#[test]
fn removing_a_delete_marker_cannot_bring_back_an_object_above_the_quota() {
    let mut group = Group::with_bucket();
    change(&mut group, SettingChange::Versioning(Versioning::Enabled));
    set_quota(&mut group, None, Some(1));
    let Ok(DataReply::Committed(hidden)) = group.put("a", inline(b"1")) else {
        panic!("the object is not committed");
    };
    let Ok(DataReply::Deleted(deleted)) = group.delete(&["a"]) else {
        panic!("the object is not deleted");
    };
    let Deleted::Marked { version, .. } = deleted[0] else {
        panic!("{deleted:?}");
    };
    group.put("b", inline(b"1")).unwrap();
    let [marker, hidden] = [version, hidden.version]
        .map(|id| DeleteTarget::version(object_key("a"), NamedVersion::Id(id)));
    let mut delete = |targets| {
        group.mutate(DataMutation::DeleteObjects {
            bucket: BUCKET,
            targets,
        })
    };

    assert_eq!(delete(vec![marker.clone()]), Err(Refusal::QuotaExceeded));
    delete(vec![marker, hidden]).unwrap();
    assert_eq!(group.counters().versions, 1);
}
