//! Versions whose id was announced before their commit.

use cairn_types::import::ForeignId;
use cairn_types::namespace::data::{
    CompletedPart, Deleted, ListVersions, SharingMutation, WriteCondition,
};
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView, Mutation, Refusal};
use cairn_types::object::NewObject;
use cairn_types::version::NamedVersion;

use crate::apply_versions::adapted;
use crate::group::{BUCKET, Group, inline, malformed, object_key};
use crate::sharing::copying;
use crate::sharing::slices::mixed_upload;
use crate::upload::etag;
use crate::versions::{delete, with_versions};

/// Returns the id of the commit at `index` in the result of `commits`, as a client names it.
fn name(index: u128) -> NamedVersion {
    NamedVersion::parse(ForeignId::announced(index).as_str()).unwrap()
}

/// Returns a completion, a copy by reference and a write of the key `b`, each with an announced id.
pub(crate) fn commits(group: &mut Group) -> [DataMutation; 3] {
    let parts = (1..=3).map(|number| CompletedPart {
        number,
        etag: etag(),
        checksum: None,
    });
    let completion = DataMutation::CompleteUpload {
        upload: mixed_upload(group),
        parts: parts.collect(),
        condition: WriteCondition::Always,
        checksum: None,
        declared_len: None,
        slices: Vec::new(),
        announced_id: Some(ForeignId::announced(0)),
    };
    let mut copy = copying(&group.newest("a"), "b");
    if let SharingMutation::Copy(_, copy) = &mut copy {
        copy.announced_id = Some(ForeignId::announced(1));
    }
    let write = DataMutation::PutObject {
        bucket: BUCKET,
        key: object_key("b"),
        object: NewObject {
            announced_id: Some(ForeignId::announced(2)),
            ..inline(b"slow")
        },
        condition: WriteCondition::Always,
    };
    [completion, DataMutation::Sharing(copy), write]
}

/// Returns the number of versions of the key `b` in a page, and the marker for the next page.
fn page_after(group: &Group, after: NamedVersion, limit: u32) -> (usize, Option<NamedVersion>) {
    let query = DataQuery::ListVersions(ListVersions {
        bucket: BUCKET,
        prefix: "b".to_owned(),
        delimiter: String::new(),
        after_key: "b".to_owned(),
        after_version: Some(after),
        limit,
    });
    match group.query(query) {
        Ok(DataView::Versions { versions, next, .. }) => {
            (versions.len(), next.and_then(|(_, marker)| marker))
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn version_becomes_the_newest_one_under_its_announced_id() {
    let mut group = with_versions();
    for (commit, index) in commits(&mut group).into_iter().zip(0..) {
        group.put("b", inline(b"faster")).unwrap();

        let Ok(DataReply::Committed(committed)) = group.mutate(commit) else {
            panic!("commit {index} is refused");
        };

        group.audit();
        assert_eq!(committed.version.to_string(), name(index).to_string());
        assert_eq!(group.newest("b").version, committed.version);
    }
    let copy = copying(&group.newest("b"), "c");
    group.mutate(DataMutation::Sharing(copy)).unwrap();
    assert_eq!(group.newest("c").version.foreign(), None);
}

#[test]
fn announced_id_deletes_its_version_and_continues_a_listing_without_a_gap() {
    let mut group = with_versions();
    for commit in commits(&mut group) {
        group.mutate(commit).unwrap();
    }
    assert_eq!(page_after(&group, name(1), 100), (1, None));
    let (_, marker) = page_after(&group, name(2), 1);
    // A client sends the marker back as text.
    let marker = NamedVersion::parse(&marker.unwrap().to_string()).unwrap();

    let deleted = delete(&mut group, "b", Some(name(1)));

    group.audit();
    assert_eq!(deleted, Deleted::Removed { is_marker: false });
    assert_eq!(delete(&mut group, "b", Some(name(1))), Deleted::Missing);
    assert_eq!(page_after(&group, name(1), 100), (2, None));
    assert_eq!(page_after(&group, marker, 100), (1, None));
}

#[test]
fn announced_id_needs_version_11_and_versioning_and_is_given_once() {
    let mut unversioned = Group::with_bucket();
    for commit in commits(&mut unversioned) {
        let mutation = Mutation::Data(commit.clone());
        assert_eq!(adapted(&mutation, 10), Err(Refusal::UpgradeIncomplete));
        assert_eq!(adapted(&mutation, 11), Ok(mutation));
        assert_eq!(unversioned.mutate(commit), Err(Refusal::InvalidBucketState));
    }

    let mut group = with_versions();
    let [completion, copy, write] = commits(&mut group);
    let completed = group.mutate(completion.clone()).unwrap();
    assert_eq!(group.mutate(completion), Ok(completed));
    for commit in [copy, write] {
        group.mutate(commit.clone()).unwrap();
        assert_eq!(group.mutate(commit), Err(malformed()));
    }
}
