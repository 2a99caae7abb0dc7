//! Continuous writers that use all gateways, and record which state each key must have.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::client::{Outcome, S3Client, SendError, SendResult, outcome};
use cairn_dev_tests::key_model::{KeyModel, ObjectKind};
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::wait;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use crate::fixture::{TIMEOUT, create_buckets, short_or_full};

/// Delay after a refused operation, because the next attempt would probably be refused, too.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_millis(50);

/// Pause of a paced writer after an operation, as a multiple of the operation's duration. It leaves processor time to
/// the work that a test waits for, and to the clusters of other tests.
const PAUSE_FACTOR: u32 = 2;
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// Object kinds, each with its percentage of all operations.
pub(crate) type Mix = [(ObjectKind, u64); 4];

/// Most objects are small, but most bytes belong to large ones.
pub(crate) const DEFAULT_MIX: Mix = [
    (ObjectKind::Tiny, 50),
    (ObjectKind::Small, 36),
    (ObjectKind::Large, 11),
    (ObjectKind::Parts, 3),
];

/// Running writers. Each has its own bucket. They are paced, except in the long suites.
pub(crate) struct Traffic {
    shared: Arc<TrafficState>,
    writers: Vec<JoinHandle<KeyModel>>,
}

/// State that the writers share with the test.
struct TrafficState {
    clients: Vec<S3Client>,
    stops: AtomicBool,
    is_paced: AtomicBool,
    done: AtomicU64,
    // Failed operations and reads, by operation and reason.
    failures: Mutex<BTreeMap<String, u64>>,
    slowest: Mutex<Duration>,
}

/// Expected state of all keys after the writers have stopped.
pub(crate) struct ExpectedObjects {
    pub(crate) models: Vec<KeyModel>,
    pub(crate) failures: BTreeMap<String, u64>,
}

struct Writer {
    number: usize,
    mix: Mix,
    model: KeyModel,
    rng: Rng,
    shared: Arc<TrafficState>,
}

impl Traffic {
    /// Creates a bucket for each writer and starts the writers.
    pub(crate) fn start(
        runtime: &Runtime,
        cluster: &Cluster,
        rng: &mut Rng,
        writers: usize,
        mix: Mix,
    ) -> Self {
        let buckets = create_buckets(runtime, cluster, "traffic", writers);
        let models = buckets.iter().map(|bucket| KeyModel::new(bucket)).collect();
        Self::resume(runtime, cluster, rng, models, mix)
    }

    /// Starts new writers that continue from the expected state left by earlier writers.
    pub(crate) fn resume(
        runtime: &Runtime,
        cluster: &Cluster,
        rng: &mut Rng,
        models: Vec<KeyModel>,
        mix: Mix,
    ) -> Self {
        let shared = Arc::new(TrafficState {
            clients: cluster.clients(),
            stops: AtomicBool::new(false),
            is_paced: AtomicBool::new(short_or_full(true, false)),
            done: AtomicU64::new(0),
            failures: Mutex::default(),
            slowest: Mutex::default(),
        });
        let writers = models.into_iter().enumerate().map(|(number, model)| {
            let writer = Writer {
                number,
                mix,
                model,
                rng: rng.fork(),
                shared: Arc::clone(&shared),
            };
            runtime.spawn(writer.run())
        });
        let writers = writers.collect();
        Self { shared, writers }
    }

    /// Ends the pauses of the writers, so that an operation is in flight at any moment.
    pub(crate) fn stop_pacing(&self) {
        self.shared.is_paced.store(false, Ordering::Relaxed);
    }

    /// Returns the number of acknowledged operations.
    pub(crate) fn done(&self) -> u64 {
        self.shared.done.load(Ordering::Relaxed)
    }

    /// Waits until `count` more operations are acknowledged, and fails only if there is no progress. Returns the time
    /// until the first of them.
    #[track_caller]
    pub(crate) fn wait_for_operations(&self, count: u64) -> Duration {
        let started = Instant::now();
        let from = self.done();
        let reaches = |number| wait::until(TIMEOUT, || self.done() >= from + number);
        let first = reaches(1);
        let latency = started.elapsed();
        let served = first && (2..=count).all(reaches);
        let failures = self.shared.failures.lock().unwrap().clone();
        assert!(
            served,
            "{} of {count} operations; failures: {failures:?}",
            self.done() - from
        );
        latency
    }

    /// Returns the longest duration of an operation since the last call.
    pub(crate) fn take_slowest(&self) -> Duration {
        std::mem::take(&mut self.shared.slowest.lock().unwrap())
    }

    /// Returns the failures so far, by operation and reason.
    pub(crate) fn failures(&self) -> BTreeMap<String, u64> {
        self.shared.failures.lock().unwrap().clone()
    }

    /// Stops the writers after their current operation, and returns the expected state.
    pub(crate) fn stop(self, runtime: &Runtime) -> ExpectedObjects {
        self.shared.stops.store(true, Ordering::Relaxed);
        let writers = self.writers.into_iter();
        let models = writers.map(|writer| runtime.block_on(writer).unwrap());
        let models = models.collect();
        ExpectedObjects {
            models,
            failures: self.shared.failures.lock().unwrap().clone(),
        }
    }
}

impl ExpectedObjects {
    /// Returns the number of acknowledged, refused and unknown operations.
    pub(crate) fn counts(&self) -> (u64, u64, u64) {
        let sum = |count: fn(&KeyModel) -> u64| self.models.iter().map(count).sum();
        (
            sum(|counts| counts.done),
            sum(|counts| counts.refused),
            sum(|counts| counts.unknown),
        )
    }

    /// Resolves unknown outcomes, and then compares every object and every listing through each gateway. Call
    /// it when no operation is in flight and all processes are up. Returns the number of bytes that were
    /// compared.
    pub(crate) fn check(&mut self, runtime: &Runtime, cluster: &Cluster) -> u64 {
        let clients = cluster.clients();
        for model in &mut self.models {
            runtime.block_on(model.resolve_unknown(&clients[0]));
        }
        for client in &clients {
            let checks: Vec<_> = self
                .models
                .iter()
                .map(|model| check(client, model))
                .collect();
            for one in checks {
                runtime.block_on(one);
            }
        }
        let objects = self.models.iter().flat_map(KeyModel::present);
        let bytes: u64 = objects.map(|(_, len)| len).sum();
        bytes * u64::try_from(clients.len()).unwrap()
    }

    /// Prints the numbers of operations and the failures.
    pub(crate) fn report(&self, test: &str) {
        let (done, refused, unknown) = self.counts();
        println!(
            "{test}: ok {done}, refused {refused}, unknown {unknown}; {:?}",
            self.failures
        );
    }
}

async fn check(client: &S3Client, model: &KeyModel) {
    model.check(client).await;
    let expected: BTreeSet<&str> = model.present().map(|(key, _)| key).collect();
    let listed = client.list_keys(model.bucket()).await;
    let listed = listed.expect("list the bucket");
    let unique: BTreeSet<&str> = listed.iter().map(String::as_str).collect();
    assert_eq!(unique.len(), listed.len(), "a key is listed twice");
    let lost: Vec<_> = expected.difference(&unique).collect();
    let unexpected: Vec<_> = unique.difference(&expected).collect();
    assert!(
        lost.is_empty() && unexpected.is_empty(),
        "lost {lost:?}, unexpected {unexpected:?}"
    );
}

impl Writer {
    async fn run(mut self) -> KeyModel {
        while !self.shared.stops.load(Ordering::Relaxed) {
            let kind = self.kind();
            let number = self.rng.below(key_count(kind));
            let Some(key) = self.free_key(kind, number) else {
                continue;
            };
            let started = Instant::now();
            let outcome = self.change(&key, kind).await;
            self.record_time(started.elapsed());
            match outcome {
                Outcome::Done => {
                    self.shared.done.fetch_add(1, Ordering::Relaxed);
                    // A write that one gateway has acknowledged must be visible through all gateways
                    // immediately.
                    self.read_back(&key).await;
                    if self.shared.is_paced.load(Ordering::Relaxed) {
                        tokio::time::sleep((started.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX)).await;
                    }
                }
                Outcome::Refused | Outcome::Unknown => {
                    tokio::time::sleep(PAUSE_AFTER_REFUSAL).await;
                }
            }
        }
        self.model
    }

    async fn change(&mut self, key: &str, kind: ObjectKind) -> Outcome {
        let deletes = self.rng.below(8) == 0;
        let version = (!deletes).then(|| self.model.next_version());
        let client = self.rng.choose(&self.shared.clients).clone();
        let bucket = self.model.bucket();
        let outcome = match (version, kind) {
            (Some(version), ObjectKind::Parts) => {
                let put = kind.put(&client, bucket, key, version).await;
                self.record_failure("upload", put, "");
                put
            }
            (Some(version), _) => {
                let body = kind.pattern(key, version).bytes();
                let sent = client.put(bucket, key, body).await;
                self.record_failure("put", outcome(&sent), &reason(&sent));
                outcome(&sent)
            }
            (None, _) => {
                let sent = client.delete(bucket, key).await;
                self.record_failure("delete", outcome(&sent), &reason(&sent));
                outcome(&sent)
            }
        };
        self.model.record_outcome(key, kind, version, outcome);
        outcome
    }

    async fn read_back(&mut self, key: &str) {
        let client = self.rng.choose(&self.shared.clients).clone();
        let started = Instant::now();
        let sent = client.get(self.model.bucket(), key).await;
        self.record_time(started.elapsed());
        if !self.model.verify(key, &sent) {
            self.count_failure(format!("get: {}", reason(&sent)));
        }
    }

    fn record_failure(&self, operation: &str, outcome: Outcome, reason: &str) {
        if outcome != Outcome::Done {
            self.count_failure(format!("{operation} {outcome:?}: {reason}"));
        }
    }

    fn count_failure(&self, what: String) {
        *self
            .shared
            .failures
            .lock()
            .unwrap()
            .entry(what)
            .or_default() += 1;
    }

    fn record_time(&self, took: Duration) {
        let mut slowest = self.shared.slowest.lock().unwrap();
        *slowest = took.max(*slowest);
    }

    fn kind(&mut self) -> ObjectKind {
        let mut remaining = self.rng.below(100);
        for (kind, share) in self.mix {
            if remaining < share {
                return kind;
            }
            remaining -= share;
        }
        ObjectKind::Tiny
    }

    /// Returns a key for this kind of object that has no operation with an unknown outcome; `None` if there
    /// is no such key.
    fn free_key(&self, kind: ObjectKind, number: u64) -> Option<String> {
        // A key with an unknown outcome stays blocked until the end of the test, so spare keys are tried in
        // its place.
        let candidates =
            (0..64).map(|step| KeyModel::key(self.number, kind, number + step * 1_000));
        let mut free = candidates.filter(|key| !self.model.has_unknown_outcome(key));
        free.next()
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

/// Returns the reason for a failure, without details that differ between requests.
pub(crate) fn reason(sent: &SendResult) -> String {
    match sent {
        Ok(response) => {
            let effect = response.header("x-cairn-effect").unwrap_or_default();
            let text = format!(
                "{} {} {effect}",
                response.status,
                response.code().unwrap_or_default()
            );
            text.trim().to_owned()
        }
        Err(SendError::Connect(_)) => "no connection".to_owned(),
        Err(SendError::Send(_)) => "connection broke".to_owned(),
        Err(SendError::Receive(_)) => "truncated response".to_owned(),
        Err(SendError::Timeout(_)) => "timeout".to_owned(),
    }
}
