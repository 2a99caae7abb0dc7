//! Writers that run until their server is killed, and the checks of what they have written.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_dev_tests::client::{Outcome, S3Client, outcome};
use cairn_dev_tests::key_model::{KeyModel, ObjectKind};
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::wait;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use crate::fixture::BUCKET;

/// Percentage of the objects that have at most 100 KiB.
pub(crate) const SMALL_PERCENT: u64 = 88;

pub(crate) struct Load {
    writers: Vec<JoinHandle<KeyModel>>,
    done: Arc<AtomicU64>,
}

impl Load {
    /// Starts a writer for each model. They write the smallest `percent` of the usual mix of objects.
    pub(crate) fn start(
        runtime: &Runtime,
        client: &S3Client,
        models: Vec<KeyModel>,
        rng: &mut Rng,
        percent: u64,
    ) -> Self {
        let done = Arc::default();
        let writers = models.into_iter().enumerate().map(|(number, model)| {
            let writer = Writer {
                number,
                model,
                percent,
                rng: rng.fork(),
                client: client.clone(),
                done: Arc::clone(&done),
            };
            runtime.spawn(writer.run())
        });
        Self {
            writers: writers.collect(),
            done,
        }
    }

    /// Waits for this many further acknowledgements. Returns whether they have come in time.
    pub(crate) fn wait_for(&self, count: u64, timeout: Duration) -> bool {
        let enough = self.done.load(Ordering::Relaxed) + count;
        wait::until(timeout, || self.done.load(Ordering::Relaxed) >= enough)
    }

    /// Stops the writers while the server runs.
    pub(crate) fn abort(self) {
        self.writers.iter().for_each(JoinHandle::abort);
    }

    /// Returns the models. The server must have been killed.
    pub(crate) fn end(self, runtime: &Runtime) -> Vec<KeyModel> {
        self.writers
            .into_iter()
            .map(|writer| runtime.block_on(writer).unwrap())
            .collect()
    }
}

pub(crate) async fn resolve_unknown(client: &S3Client, models: &mut [KeyModel]) {
    for model in models {
        model.resolve_unknown(client).await;
    }
}

pub(crate) async fn check(client: &S3Client, models: &[KeyModel]) {
    for model in models {
        model.check(client).await;
    }
    check_listing(client, models).await;
}

pub(crate) async fn check_listing(client: &S3Client, models: &[KeyModel]) {
    let expected: BTreeSet<&str> = models
        .iter()
        .flat_map(KeyModel::present)
        .map(|(key, _)| key)
        .collect();
    let listed = client.list_keys(BUCKET).await.expect("list the bucket");
    let unique: BTreeSet<&str> = listed.iter().map(String::as_str).collect();
    assert_eq!(unique.len(), listed.len(), "a key is listed twice");
    let lost: Vec<_> = expected.difference(&unique).collect();
    let unexpected: Vec<_> = unique.difference(&expected).collect();
    assert!(
        lost.is_empty() && unexpected.is_empty(),
        "lost {lost:?}, unexpected {unexpected:?}"
    );
}

struct Writer {
    number: usize,
    model: KeyModel,
    percent: u64,
    rng: Rng,
    client: S3Client,
    done: Arc<AtomicU64>,
}

impl Writer {
    /// Writes until the server is gone, and returns the expected state of the keys.
    async fn run(mut self) -> KeyModel {
        loop {
            let kind = self.kind();
            let key = KeyModel::key(self.number, kind, self.rng.below(key_count(kind)));
            if self.model.has_unknown_outcome(&key) {
                continue;
            }
            let deletes = self.rng.below(8) == 0;
            let version = (!deletes).then(|| self.model.next_version());
            let outcome = match version {
                Some(version) => kind.put(&self.client, BUCKET, &key, version).await,
                None => outcome(&self.client.delete(BUCKET, &key).await),
            };
            self.model.record_outcome(&key, kind, version, outcome);
            if outcome == Outcome::Done {
                self.done.fetch_add(1, Ordering::Relaxed);
            } else {
                // The server must have been killed, because a running server must not fail a request.
                return self.model;
            }
        }
    }

    fn kind(&mut self) -> ObjectKind {
        match self.rng.below(self.percent) {
            0..55 => ObjectKind::Tiny,
            55..SMALL_PERCENT => ObjectKind::Small,
            SMALL_PERCENT..98 => ObjectKind::Large,
            _ => ObjectKind::Parts,
        }
    }
}

/// Returns the number of keys for objects of this kind: few for large objects, to save disk space.
fn key_count(kind: ObjectKind) -> u64 {
    match kind {
        ObjectKind::Tiny | ObjectKind::Small => 40,
        ObjectKind::Large => 5,
        ObjectKind::Parts => 2,
    }
}
