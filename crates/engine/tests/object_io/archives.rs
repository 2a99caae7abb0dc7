//! Stored bytes leave for a cold tier and come back without a key.

use cairn_cluster_client::{MutateError, RestoreAttempt};
use cairn_engine::{ReadError, RestoreError, stored_bodies};
use cairn_types::archive::RemoteCopy;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{
    DataMutation, DataQuery, DataReply, DataView, KeyAction, KeyDecision, LifecycleMutation,
    LifecycleQuery, LifecycleView,
};
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;

use super::cluster::{Cluster, Pieces, Setup, pattern};
use super::copies::upload;

async fn mutate(cluster: &Cluster, mutation: LifecycleMutation) -> DataReply {
    let group = cluster.bucket.group_of("key");
    let mutation = DataMutation::Lifecycle(mutation);
    cluster
        .meta
        .mutate_data(group, mutation)
        .await
        .unwrap()
        .value
}

async fn apply(cluster: &Cluster, action: KeyAction) {
    let bucket = cluster.bucket.bucket;
    let key = cluster.target("key").key;
    let query = DataQuery::Lifecycle(LifecycleQuery::History {
        bucket,
        key: key.clone(),
        after: None,
    });
    let view = cluster
        .meta
        .query_data(cluster.bucket.group_of("key"), query)
        .await;
    let DataView::Lifecycle(LifecycleView::History(history)) = view.unwrap().value else {
        panic!("no history")
    };
    let decisions = vec![KeyDecision {
        key,
        stamp: history.stamp,
        actions: vec![action],
        next: Some(Timestamp::from_millis(1)),
    }];
    let reply = mutate(cluster, LifecycleMutation::Decide { bucket, decisions }).await;
    assert_eq!(reply, DataReply::Decided(vec![true]));
}

async fn archive_and_restore(cluster: &Cluster, copy: u128) {
    let record = cluster.record("key").await;
    let stored = cluster.get_stored(&record).await.unwrap();
    let version = record.version;
    let class = StorageClass::Glacier;
    let attempt = 7;
    let until = Timestamp::from_millis(1 << 45);
    let reserve = LifecycleMutation::ReserveCopy(RemoteCopy {
        id: copy,
        tier: "cold".to_owned(),
    });
    mutate(cluster, reserve).await;
    apply(
        cluster,
        KeyAction::Archive {
            version,
            class,
            copy,
            digest: [0; 32],
        },
    )
    .await;
    assert!(matches!(cluster.get("key").await, Err(ReadError::Archived)));

    let engine = &cluster.engine;
    let record = cluster.record("key").await;
    let requested = engine
        .objects()
        .request_restore(&cluster.bucket, &record.key, None, 1, until);
    requested.await.unwrap();
    apply(cluster, KeyAction::BeginRestore { version, attempt }).await;
    let mut rest = stored.as_slice();
    for body in stored_bodies(&record) {
        let bytes = rest
            .split_off(..usize::try_from(body.stored_len).unwrap())
            .unwrap();
        let restore = async |attempt| {
            let attempt = RestoreAttempt {
                bucket: cluster.bucket.bucket,
                key: record.key.clone(),
                version,
                attempt,
            };
            let group = cluster.bucket.group_of("key");
            engine
                .restore_body(group, &attempt, &record, body, Pieces::of(bytes))
                .await
        };
        restore(attempt).await.unwrap();
        let stale = restore(attempt + 1).await;
        assert!(matches!(
            stale,
            Err(RestoreError::Commit(MutateError::Refused(
                Refusal::InvalidObjectState
            )))
        ));
    }
    assert!(
        matches!(cluster.get("key").await, Err(ReadError::Archived)),
        "not verified yet"
    );
    apply(
        cluster,
        KeyAction::FinishRestore {
            version,
            attempt,
            until,
        },
    )
    .await;
}

#[tokio::test]
async fn archived_version_is_unreadable_until_its_stored_bytes_are_back() {
    for setup in [Setup::default(), Setup::encrypted()] {
        let mut cluster = Cluster::start(setup).await;
        cluster.options.storage_class = StorageClass::Glacier;
        for (copy, lens) in (1..).zip([&[0][..], &[100], &[16_384], &[300_000], &[5 << 20, 100]]) {
            let bytes = pattern(lens.iter().sum());
            if lens.len() > 1 {
                upload(&cluster, "key", lens).await;
            } else {
                cluster.put("key", &bytes).await.unwrap();
            }
            Box::pin(archive_and_restore(&cluster, copy)).await;
            assert!(cluster.get("key").await.unwrap() == bytes, "{lens:?}");
        }
    }
}
