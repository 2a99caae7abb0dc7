//! Quotas of owners, with the real client and catalog: never exceeded, and no write that fits is refused.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "helpers of tests panic as the tests themselves do"
)]

mod cluster;

use std::time::Duration;

use cairn_catalog::{audit, restore_root, restore_shares, stored_buckets};
use cairn_cluster_client::{Buckets, MutateError, Objects, Quotas};
use cairn_testkit::topology::meta_node;
use cairn_types::account::{Account, CanonicalId};
use cairn_types::etag::ETag;
use cairn_types::id::{Epoch, GroupId, NodeId};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::WriteCondition;
use cairn_types::namespace::quota::Usage;
use cairn_types::namespace::{AccountMutation, AccountRefusal, Refusal, RootMutation};
use cairn_types::object::{Content, NewObject, ObjectHeaders};
use cairn_types::settings::{InitialSettings, ObjectSettings, Quota};
use futures::future::join_all;

use crate::cluster::{Cluster, DATA_GROUPS, LATE_READ_DELAY, NOW};

/// Owner of all buckets of a cluster. Its buckets 0, 1 and 2 start in different groups.
struct Owner {
    id: CanonicalId,
    cluster: Cluster,
    buckets: Buckets,
    quotas: Quotas,
}

fn bucket_name(number: u64) -> BucketName {
    BucketName::parse(&format!("bucket-{number}")).unwrap()
}

fn object_key(number: u64) -> ObjectKey {
    ObjectKey::parse(&number.to_string()).unwrap()
}

fn bytes(limit: u64) -> Quota {
    Quota {
        bytes: Some(limit),
        ..Quota::default()
    }
}

impl Owner {
    async fn new(seed: u64) -> Self {
        let (cluster, buckets) = Cluster::start(seed).await;
        let owner = Self {
            id: CanonicalId::parse("owner").unwrap(),
            quotas: Quotas::new(buckets.clone()),
            cluster,
            buckets,
        };
        owner.register().await;
        owner
    }

    async fn register(&self) {
        let account = Account {
            id: self.id.clone(),
            tenant: String::new(),
            display_name: String::new(),
            email: None,
            created: NOW,
            is_suspended: false,
            is_account_root: false,
        };
        self.change_account(AccountMutation::Put {
            account,
            is_new: true,
        })
        .await;
        for bucket in 0..3 {
            self.create(bucket).await.unwrap();
        }
    }

    async fn change_account(&self, change: AccountMutation) {
        let change = cairn_types::namespace::RootMutation::Account(change);
        self.buckets.meta().mutate_root(change).await.unwrap();
    }

    async fn create(&self, bucket: u64) -> Result<(), MutateError> {
        let name = bucket_name(bucket);
        self.buckets.create(&name, self.id.as_str()).await.map(drop)
    }

    async fn limit(&self, quota: Quota) {
        self.quotas.edit(&self.id, |_| quota).await.unwrap();
    }

    async fn put(&self, bucket: u64, key: u64, len: u64) -> Result<(), MutateError> {
        let object = NewObject {
            len,
            etag: ETag::from_md5([5; 16]),
            checksum: None,
            headers: ObjectHeaders::default(),
            settings: ObjectSettings::default(),
            content: Content::Inline(vec![0; usize::try_from(len).unwrap()].into()),
            announced_id: None,
        };
        let bucket = self.buckets.lookup(&bucket_name(bucket)).await?;
        let objects = Objects::new(self.buckets.clone());
        let key = object_key(key);
        objects
            .put(&bucket, &key, &object, &WriteCondition::Always)
            .await
            .map(drop)
    }

    async fn fits(&self, bucket: u64, key: u64, len: u64) -> bool {
        match self.put(bucket, key, len).await {
            Ok(()) => true,
            Err(MutateError::Refused(Refusal::OwnerQuotaExceeded { .. })) => false,
            Err(error) => panic!("{error}"),
        }
    }

    async fn delete(&self, bucket: u64, key: u64) -> Result<(), MutateError> {
        let bucket = self.buckets.lookup(&bucket_name(bucket)).await?;
        let objects = Objects::new(self.buckets.clone());
        let targets = [object_key(key).into()];
        objects.delete(&bucket, &targets).await.map(drop)
    }

    /// Abandons one in three operations at a random step, like a process that crashes.
    async fn unreliably<T>(&self, operation: impl Future<Output = T>) -> Option<T> {
        if self.cluster.below(3) > 0 {
            return Some(operation.await);
        }
        let lifetime = Duration::from_millis(self.cluster.below(60));
        tokio::time::timeout(lifetime, operation).await.ok()
    }

    /// Makes a random change. A refusal is right only if the write has at some moment not fitted in `limit`.
    async fn random_change(&self, limit: Usage) {
        let [kind, bucket, key, len] = [12, 5, 3, 40].map(|bound| self.cluster.below(bound));
        let start = self.cluster.groups().totals.len() - 1;
        let result = match kind {
            0 => self.create(bucket).await,
            1 if bucket >= 3 => self.buckets.purge(&bucket_name(bucket)).await,
            1..=4 => self.delete(bucket, key).await,
            _ => self.put(bucket, key, len).await,
        };
        match result {
            Err(MutateError::Refused(Refusal::OwnerQuotaExceeded { growth })) => {
                let is_full = |total: &Usage| !total.can_grow(growth, limit);
                let was_full = self.cluster.groups().totals[start..].iter().any(is_full);
                assert!(was_full, "{growth:?} was refused within {limit:?}");
            }
            // Buckets 3 and 4 come and go.
            Err(error) => assert!(kind == 0 || bucket >= 3, "{error}"),
            Ok(()) => {}
        }
    }

    /// Changes the quota while several writers are at work.
    async fn random_round(&self) {
        let cluster = &self.cluster;
        let limit = |bound| (cluster.below(4) > 0).then(|| cluster.below(bound));
        let quota = Quota {
            bytes: limit(200),
            objects: limit(12),
            requests_per_second: None,
            bytes_per_second: None,
        };
        let old = cluster.groups().limit;
        let new = Usage::limit_of(quota);
        cluster.groups().limit = old.combine(new, u64::max);
        let writers = |limit, changes| {
            join_all((0..5).map(move |_| async move {
                for _ in 0..changes {
                    self.unreliably(Box::pin(self.random_change(limit))).await;
                }
            }))
        };
        let operator = async {
            while self.unreliably(Box::pin(self.limit(quota))).await.is_none() {}
            cluster.groups().limit = new;
        };
        tokio::join!(operator, writers(old.combine(new, u64::min), 3));
        writers(new, 10).await;
    }

    fn audit(&self) {
        let groups = self.cluster.groups();
        assert_eq!(groups.violations, []);
        for group in (0..=DATA_GROUPS).map(GroupId::new) {
            assert_eq!(audit(&groups.node.rows(group)).unwrap(), []);
        }
    }
}

/// The seed decides the operations, delays and crashes, but not the client's own pauses.
#[tokio::test(start_paused = true)]
async fn quota_is_exact_under_delays_crashes_and_changes() {
    for seed in 0..30 {
        eprintln!("seed {seed}");
        let owner = Owner::new(seed).await;
        for _ in 0..5 {
            owner.random_round().await;
        }
        owner.audit();
    }
}

#[tokio::test(start_paused = true)]
async fn many_writers_fill_the_quota_exactly() {
    let owner = Owner::new(0).await;
    owner.limit(bytes(500)).await;
    let results = join_all((0..200).map(|key| owner.fits(key % 3, key, 10))).await;
    assert_eq!(results.into_iter().filter(|fits| *fits).count(), 50);
}

#[tokio::test(start_paused = true)]
async fn object_that_moves_between_groups_is_not_counted_twice() {
    let owner = Owner::new(0).await;
    owner.limit(bytes(100)).await;
    assert!(owner.fits(0, 0, 50).await);
    let target = owner.buckets.lookup(&bucket_name(1)).await.unwrap();
    owner.cluster.groups().late_read = Some(target.group_of(""));
    // The other writer reads the source before the move, and the target after it.
    let moving = async {
        tokio::time::sleep(LATE_READ_DELAY / 3).await;
        owner.delete(0, 0).await.unwrap();
        owner.fits(1, 0, 50).await
    };
    assert_eq!(tokio::join!(moving, owner.fits(2, 0, 50)), (true, true));
}

#[tokio::test(start_paused = true)]
async fn writers_of_one_key_need_its_room_once() {
    for seed in 0..10 {
        let owner = Owner::new(seed).await;
        owner.limit(bytes(10)).await;
        assert_eq!(
            join_all((0..8).map(|_| owner.fits(0, 0, 10))).await,
            [true; 8]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn write_within_the_allowance_takes_one_call() {
    let owner = Owner::new(0).await;
    owner.limit(bytes(10_000)).await;
    for key in 0..100 {
        let before = owner.cluster.groups().calls;
        assert!(owner.fits(key % 3, key, 10).await);
        assert!(
            key < 3 || owner.cluster.groups().calls == before + 1,
            "{key}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn bucket_that_was_half_created_before_the_quota_counts() {
    let owner = Owner::new(0).await;
    let reserve = RootMutation::ReserveBucket {
        name: bucket_name(3),
        owner: owner.id.as_str().to_owned(),
        initial: InitialSettings::default(),
        candidates: Vec::new(),
    };
    owner.buckets.meta().mutate_root(reserve).await.unwrap();
    owner.limit(bytes(10)).await;
    assert_eq!(owner.create(3).await, Err(Refusal::BucketExists.into()));
    assert!(!owner.fits(3, 0, 11).await);
}

#[tokio::test(start_paused = true)]
async fn new_account_inherits_neither_quota_nor_allowance_of_its_namesake() {
    let owner = Owner::new(0).await;
    owner.limit(bytes(1_000)).await;
    for bucket in 0..3 {
        assert!(owner.fits(bucket, 0, 100).await);
        owner.buckets.purge(&bucket_name(bucket)).await.unwrap();
    }
    let id = owner.id.clone();
    owner.change_account(AccountMutation::Delete { id }).await;
    let all = owner.quotas.fetch_all(Epoch::new(0)).await.unwrap();
    assert!(all.unwrap().quotas.is_empty());
    let edited = owner.quotas.edit(&owner.id, |_| bytes(1)).await;
    assert_eq!(edited, Err(Refusal::from(AccountRefusal::NotFound).into()));

    owner.register().await;
    assert!(owner.fits(0, 0, 2_000).await);
    owner.limit(bytes(2_010)).await;
    assert!(!owner.fits(1, 0, 11).await);
    assert!(owner.fits(2, 0, 10).await);
    owner.audit();
}

#[tokio::test(start_paused = true)]
async fn quota_is_exact_after_a_restore_of_groups_from_different_times() {
    for outdated in (0..=DATA_GROUPS).map(GroupId::new) {
        let owner = Owner::new(0).await;
        owner.limit(bytes(100)).await;
        assert!(owner.fits(0, 0, 100).await);
        owner.delete(0, 0).await.unwrap();
        let node = owner.cluster.groups().node.clone();
        let copy = node.rows(outdated);
        assert!(owner.fits(1, 0, 60).await);
        node.set_rows(outdated, copy);
        let ids = || (1..=DATA_GROUPS).map(GroupId::new);
        let stored = ids().flat_map(|id| stored_buckets(&node.rows(id), id).unwrap());
        let mut root_rows = node.rows(GroupId::ROOT);
        let member = meta_node(NodeId::new(2));
        restore_root(&mut root_rows, member, stored.collect(), "root", NOW).unwrap();
        for id in ids() {
            let mut rows = node.rows(id);
            restore_shares(&mut rows, id, &root_rows).unwrap();
            node.set_rows(id, rows);
        }
        node.set_rows(GroupId::ROOT, root_rows);
        let room = 100 - owner.cluster.groups().total().bytes;
        for bucket in 0..3 {
            assert!(!owner.fits(bucket, 1, room + 1).await, "{outdated}");
        }
        assert!(owner.fits(2, 1, room).await, "{outdated}");
        owner.audit();
    }
}
