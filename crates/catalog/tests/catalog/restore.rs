//! Restore: the directory is reconciled with data groups that are ahead of it or behind it.

use cairn_catalog::{StoredBucket, restore_root, stored_buckets};
use cairn_types::cluster::MetaNode;
use cairn_types::id::{BucketId, Epoch, GroupId, NodeId};
use cairn_types::name::BucketName;
use cairn_types::namespace::root::{BucketEntry, BucketState};
use cairn_types::namespace::{RootMutation, RootQuery, RootReply, RootView};
use cairn_types::settings::InitialSettings;

use crate::group::{BUCKET, Group};
use crate::root::{root, topology};

fn name(text: &str) -> BucketName {
    BucketName::parse(text).unwrap()
}

/// Creates a bucket, and applies the first `steps` of activation, begin of deletion, commit and release.
fn bucket(root: &mut Group, text: &str, steps: usize) -> BucketId {
    let reserve = RootMutation::ReserveBucket {
        name: name(text),
        owner: "owner".to_owned(),
        initial: InitialSettings::default(),
        candidates: Vec::new(),
    };
    let Ok(RootReply::Bucket(BucketEntry { bucket, .. })) = root.mutate_root(reserve) else {
        panic!("{text} was not reserved");
    };
    let [first, second, third] = [1, 2, 3].map(Epoch::new);
    let all = [
        RootMutation::ActivateBucket {
            bucket,
            epoch: first,
        },
        RootMutation::BeginDeleteBucket {
            bucket,
            epoch: second,
        },
        RootMutation::CommitDeleteBucket {
            bucket,
            epoch: third,
        },
        RootMutation::ReleaseBucket { bucket },
    ];
    for step in all.into_iter().take(steps) {
        root.mutate_root(step).unwrap();
    }
    bucket
}

fn stored(bucket: BucketId, text: &str, epoch: u64, is_fenced: bool) -> StoredBucket {
    StoredBucket {
        group: GroupId::new(1),
        bucket,
        name: name(text),
        epoch: Epoch::new(epoch),
        is_fenced,
    }
}

pub(crate) fn meta_node() -> MetaNode {
    MetaNode {
        id: NodeId::new(9),
        name: "meta-1".to_owned(),
        address: "meta-1:7000".to_owned(),
        admin_address: String::new(),
        incarnation: 0,
        is_voter: true,
    }
}

#[test]
fn buckets_of_a_data_group_are_listed() {
    let listed = stored_buckets(&Group::with_bucket().store, GroupId::new(1)).unwrap();
    assert_eq!(listed, [stored(BUCKET, "a-bucket", 1, false)]);
}

#[test]
fn directory_follows_the_data_groups_and_no_id_is_used_again() {
    let mut root = root();
    let data = vec![
        stored(bucket(&mut root, "whole", 1), "whole", 1, false),
        stored(bucket(&mut root, "creating", 0), "creating", 1, false),
        stored(bucket(&mut root, "fenced", 1), "fenced", 3, true),
        stored(bucket(&mut root, "deleting", 2), "deleting", 1, false),
        stored(bucket(&mut root, "draining", 3), "draining", 1, false),
        stored(bucket(&mut root, "released", 4), "released", 1, false),
        stored(BucketId::new(8), "ahead", 1, false),
        stored(BucketId::new(9), "whole", 1, false),
    ];
    bucket(&mut root, "unopened", 1);
    let node = meta_node();

    let restored = restore_root(&mut root.store, node.clone(), data, "root", root.now).unwrap();

    root.audit();
    assert_eq!(restored.dropped, [name("unopened")]);
    assert_eq!(restored.adopted, [name("ahead"), name("restored-9")]);
    let deleted = restored.deleted.iter().map(|one| one.name.as_str());
    assert_eq!(deleted.collect::<Vec<_>>(), ["draining", "released"]);
    assert_eq!(restored.reopened.len(), 5);
    for StoredBucket { bucket, epoch, .. } in restored.reopened {
        let Ok(RootView::Bucket(entry)) = root.query_root(RootQuery::BucketById { bucket }) else {
            panic!("{bucket:?} is not in the directory");
        };
        assert_eq!((entry.state, entry.epoch), (BucketState::Active, epoch));
    }
    assert_eq!(topology(&root).meta_nodes, [node]);
    assert!(topology(&root).epoch.get() >= root.now.as_millis());
    assert!(bucket(&mut root, "draining", 0).get() > root.now.as_millis());
}
