//! Cluster keys in the root group.

use cairn_types::encryption::{ClusterKey, KeyVersion};
use cairn_types::namespace::{Refusal, RootMutation, RootQuery, RootReply, RootView};
use cairn_types::time::Timestamp;

use crate::group::{Group, malformed};
use crate::root::root;

pub(crate) fn cluster_key(name: &str, revision: u64, version_count: usize) -> ClusterKey {
    let version = KeyVersion {
        created: Timestamp::from_millis(5),
        sealed: vec![7; KeyVersion::SEALED_LEN_MAX].into(),
    };
    ClusterKey {
        name: name.to_owned(),
        revision,
        is_enabled: true,
        versions: vec![version; version_count],
    }
}

fn put(group: &mut Group, key: ClusterKey) -> Result<RootReply, Refusal> {
    group.apply_version = 6;
    group.mutate_root(RootMutation::PutClusterKey(key))
}

fn page(group: &Group, from: &str, limit: u32) -> Vec<ClusterKey> {
    let from = from.to_owned();
    match group.query_root(RootQuery::ClusterKeys { from, limit }) {
        Ok(RootView::ClusterKeys(keys)) => keys,
        other => panic!("{other:?}"),
    }
}

#[test]
fn key_is_replaced_only_by_its_next_revision_with_all_versions() {
    let mut group = root();
    for (revision, version_count, refusal) in [
        (0, 1, Some(Refusal::PreconditionFailed)),
        (2, 1, Some(Refusal::PreconditionFailed)),
        (1, 1, None),
        (1, 1, Some(Refusal::PreconditionFailed)),
        (2, 2, None),
        (2, 1, Some(Refusal::PreconditionFailed)),
        (3, 1, Some(malformed())),
    ] {
        let result = put(&mut group, cluster_key("a", revision, version_count));
        assert_eq!(result.err(), refusal, "{revision} {version_count}");
    }
    assert_eq!(page(&group, "", 9), [cluster_key("a", 2, 2)]);
    group.audit();
}

#[test]
fn names_versions_and_the_number_of_keys_have_limits() {
    let mut group = root();
    let mut long_material = cluster_key("a", 1, 1);
    long_material.versions[0].sealed = vec![7; 129].into();
    for key in [
        cluster_key("", 1, 1),
        cluster_key(&"a".repeat(129), 1, 1),
        cluster_key("a", 1, 0),
        cluster_key("a", 1, 1_001),
        long_material,
    ] {
        assert_eq!(put(&mut group, key), Err(malformed()));
    }
    for number in 0..ClusterKey::COUNT_MAX {
        put(&mut group, cluster_key(&number.to_string(), 1, 1)).unwrap();
    }
    assert_eq!(put(&mut group, cluster_key("a", 1, 1)), Err(malformed()));
    put(&mut group, cluster_key("0", 2, 2)).unwrap();
}

#[test]
fn page_starts_at_a_name_and_ends_early_if_keys_are_long() {
    let mut group = root();
    for name in 'a'..='t' {
        put(&mut group, cluster_key(&name.to_string(), 1, 1_000)).unwrap();
    }
    let names = |from, limit| -> String {
        page(&group, from, limit)
            .into_iter()
            .map(|key| key.name)
            .collect()
    };
    assert_eq!(names("c", 2), "cd");
    assert_eq!(names("", 1_000), "abcdefghijklmnop");
    assert_eq!(names("t\0", 1), "");
}
