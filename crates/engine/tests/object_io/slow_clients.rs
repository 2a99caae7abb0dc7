//! Tests that slow clients lose their memory while it is scarce, and that their transfers still complete
//! correctly.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use cairn_engine::{DeclaredChecksums, Source};
use cairn_testkit::wait::soon;
use cairn_types::encryption::{EncryptionMode, PACKAGE_PLAIN_LEN};

use super::cluster::{Cluster, Cut, Setup, pattern, read};
use super::copies::upload;

const MIB: usize = 1024 * 1024;

async fn await_no_reservations(cluster: &Cluster) {
    let used = cluster.metrics.gauge("cairn_engine_budget_used_bytes", &[]);
    soon("all memory is returned", async || used.get() == 0).await;
}

/// Source that pauses after its first piece and again before its end, each time until the write has released
/// its memory.
struct PausingSource<'a> {
    cluster: &'a Cluster,
    pieces: VecDeque<Bytes>,
}

impl Source for PausingSource<'_> {
    type Error = Cut;

    async fn next(&mut self) -> Result<Option<Bytes>, Cut> {
        let metrics = &self.cluster.metrics;
        let used = metrics.gauge("cairn_engine_budget_used_bytes", &[]);
        while self.pieces.len() < 2 && used.get() > 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(self.pieces.pop_front())
    }

    fn declared(&self) -> DeclaredChecksums {
        DeclaredChecksums::default()
    }
}

/// Starts a cluster in which a single stripe makes memory scarce, after `change` has adjusted its setup.
async fn cluster_for_one_stripe(change: impl FnOnce(&mut Setup)) -> Cluster {
    let mut setup = Setup::default();
    setup.config.budget_bytes = 700_000;
    change(&mut setup);
    Cluster::start(setup).await
}

async fn assert_paused_write_is_stored(
    cluster: &Cluster,
    len: usize,
    pause_at: usize,
    is_declared: bool,
) {
    let bytes = Bytes::from(pattern(len));
    let pieces = [bytes.slice(..pause_at), bytes.slice(pause_at..)].into();
    let declared = is_declared.then_some(len as u64);
    let write = cluster.write("key", declared, PausingSource { cluster, pieces });
    let written = tokio::time::timeout(Duration::from_secs(30), write).await;
    written.expect("the write returns its memory").unwrap();
    assert!(
        cluster.get("key").await.unwrap() == bytes,
        "{len}, {pause_at}"
    );
}

#[tokio::test]
async fn upload_holds_no_scarce_memory_wherever_it_pauses() {
    pause_uploads(None, 256 * 1024).await;
}

#[tokio::test]
async fn encrypted_upload_holds_no_scarce_memory_wherever_it_pauses() {
    pause_uploads(Some(EncryptionMode::S3), 4 * PACKAGE_PLAIN_LEN).await;
}

/// `stripe` is the number of object bytes in a stripe.
async fn pause_uploads(encryption: Option<EncryptionMode>, stripe: usize) {
    let cluster = cluster_for_one_stripe(|setup| setup.encryption = encryption).await;
    for (len, pause_at) in [
        (1_000, 10),
        (stripe, 0),
        (stripe - 1, 65_536),
        (2 * stripe, stripe),
        (2 * stripe + 77, stripe + 100_001),
    ] {
        for is_declared in [true, false] {
            assert_paused_write_is_stored(&cluster, len, pause_at, is_declared).await;
        }
    }
    assert!(cluster.counter("cairn_engine_spooled_bytes_total") > 0);
}

#[tokio::test]
async fn upload_continues_in_memory_when_the_spool_fails() {
    let directory = tempfile::tempdir().unwrap();
    let missing = directory.path().join("missing");
    let cluster = cluster_for_one_stripe(|setup| setup.config.spool_directory = missing).await;
    assert_paused_write_is_stored(&cluster, 600_000, 30_000, true).await;
}

#[tokio::test]
async fn download_holds_no_scarce_memory_when_it_pauses_and_speeds_up_again() {
    pause_downloads(None, 256 * 1024).await;
}

#[tokio::test]
async fn encrypted_download_holds_no_scarce_memory_when_it_pauses_and_speeds_up_again() {
    pause_downloads(Some(EncryptionMode::S3), 4 * PACKAGE_PLAIN_LEN).await;
}

/// `cell` is the number of object bytes in a cell.
async fn pause_downloads(encryption: Option<EncryptionMode>, cell: usize) {
    let mut setup = Setup {
        encryption,
        cell_len: 256 * 1024,
        ..Setup::default()
    };
    setup.config.budget_bytes = 24 << 20;
    let cluster = Cluster::start(setup).await;
    let lens = [5 * MIB + 7, 25 * MIB, 1_000];
    upload(&cluster, "key", &lens).await;
    let bytes = pattern(lens.iter().sum());
    let record = cluster.record("key").await;
    for pause_at in [0, 4 * MIB, 6 * MIB] {
        let download = cluster
            .engine
            .get(&cluster.bucket, &record, 333..record.len, cluster.key());
        let mut download = download.await.unwrap();
        let mut got = Vec::new();
        let mut longest = 0;
        while got.len() < pause_at {
            got.extend_from_slice(&download.next().await.unwrap().unwrap());
        }
        await_no_reservations(&cluster).await;
        while let Some(piece) = download.next().await.unwrap() {
            longest = longest.max(piece.len());
            got.extend_from_slice(&piece);
        }
        assert!(got == bytes[333..], "{pause_at}");
        assert_eq!(longest, cell, "whole cells are read again");
    }
}

#[tokio::test]
async fn short_downloads_that_pause_keep_only_the_memory_that_may_be_lent() {
    let mut setup = Setup::default();
    setup.config.budget_bytes = 8 << 20;
    let cluster = Cluster::start(setup).await;
    let bytes = pattern(200_000);
    cluster.put("key", &bytes).await.unwrap();
    let record = cluster.record("key").await;
    await_no_reservations(&cluster).await;
    let mut downloads = Vec::new();
    for _ in 0..20 {
        let download = cluster
            .engine
            .get(&cluster.bucket, &record, 0..100_000, cluster.key());
        downloads.push(download.await.unwrap());
    }
    let used = cluster.metrics.gauge("cairn_engine_budget_used_bytes", &[]);
    soon("only lent memory is held", async || {
        used.get() <= (4 << 20) / 5
    })
    .await;
    assert!(used.get() > 0);
    for download in downloads {
        assert!(read(download).await.unwrap() == bytes[..100_000]);
    }
    await_no_reservations(&cluster).await;
}
