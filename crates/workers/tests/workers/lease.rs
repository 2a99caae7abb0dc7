//! A backup's lease keeps freed blobs on the disks, but not forever.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_cluster_client::{Blobs, WorkRecords};
use cairn_dev_tests::body::Pattern;
use cairn_engine::Engine;
use cairn_runtime::ManualClock;
use cairn_testkit::wait::until;
use cairn_types::id::BlobId;
use cairn_types::object::Content;
use cairn_types::time::Timestamp;
use cairn_workers::{BlobLease, LeaseError};

use crate::cluster::Cluster;
use crate::collector::blob_of;

const LEN: u64 = 300_000;

impl Cluster {
    /// Writes an object twice, and returns the blob that this frees.
    async fn free_a_blob(&self, engine: &Engine) -> BlobId {
        let body = Pattern::of("key", 0, LEN);
        let old = self.put(engine, "key", &body).await.unwrap();
        self.put(engine, "key", &body).await.unwrap();
        blob_of(&old)
    }

    /// Waits until the workers have had several chances to remove a blob.
    async fn await_lease_checks(&self) {
        let count = || self.metadata.lease_queries.load(Ordering::SeqCst);
        let before = count();
        until("workers look for leases", async || count() >= before + 4).await;
    }

    async fn await_removal(&self, blob: BlobId) {
        let is_removed = async || self.shard_count(blob).await == 0;
        until("the blob is removed", is_removed).await;
    }
}

#[tokio::test]
async fn freed_blob_stays_readable_until_the_lease_is_released() {
    let cluster = Cluster::start(0).await;
    // The blobs of this engine are old enough for the collector, once they are freed.
    let engine = cluster.engine(-1);
    let body = Pattern::of("key", 0, LEN);
    let old = cluster.put(&engine, "key", &body).await.unwrap();
    cluster.start_collecting(0, Duration::from_mins(1));
    let Content::Extents(extents) = &old.content else {
        panic!("the object is inline");
    };

    let work = async {
        let writer = cluster.engine(0);
        cluster.put(&writer, "key", &body).await.unwrap();
        cluster.await_lease_checks().await;
        assert_eq!(cluster.shard_count(blob_of(&old)).await, 3);
        let mut reader = engine.read_blob(extents.first().unwrap()).await.unwrap();
        let mut bytes = Vec::new();
        while let Some(piece) = reader.next().await.unwrap() {
            bytes.extend_from_slice(&piece);
        }
        bytes
    };
    let bytes = BlobLease::hold(&cluster.meta, Box::pin(work)).await;

    assert!(bytes.unwrap() == body.bytes());
    let leases = Blobs::new(cluster.meta.clone()).leases().await;
    assert_eq!(leases.unwrap(), []);
    cluster.await_removal(blob_of(&old)).await;
}

#[tokio::test]
async fn lease_of_an_interrupted_holder_expires_and_does_not_delay_the_next_one() {
    let cluster = Cluster::start(0).await;
    let blobs = Blobs::new(cluster.meta.clone());
    let is_taken = async || !blobs.leases().await.unwrap().is_empty();
    tokio::select! {
        _ = BlobLease::hold(&cluster.meta, std::future::pending::<()>()) => panic!("the lease has ended"),
        () = until("the lease is taken", is_taken) => {}
    }
    BlobLease::hold(&cluster.meta, async {}).await.unwrap();
    let blob = cluster.free_a_blob(&cluster.engine(0)).await;
    let clock = ManualClock::new(Timestamp::from_millis(0));
    cluster.start_workers_at(Arc::<ManualClock>::clone(&clock), Duration::from_hours(1));

    cluster.await_lease_checks().await;
    assert_eq!(cluster.shard_count(blob).await, 3);
    clock.advance(Duration::from_mins(1));

    cluster.await_removal(blob).await;
    assert_eq!(blobs.leases().await.unwrap(), []);
}

#[tokio::test]
async fn work_fails_if_its_lease_was_deleted_as_expired() {
    let cluster = Cluster::start(0).await;
    let blobs = Blobs::new(cluster.meta.clone());
    let work = async {
        let lease = blobs.leases().await.unwrap().pop().unwrap();
        let records = WorkRecords::new(cluster.meta.clone());
        records.delete(&lease.name).await.unwrap();
    };
    let result = BlobLease::hold(&cluster.meta, work).await;
    assert!(matches!(result, Err(LeaseError::Lapsed)), "{result:?}");
    assert_eq!(blobs.leases().await.unwrap(), []);
}
