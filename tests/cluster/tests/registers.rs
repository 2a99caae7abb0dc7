//! Linearizability check: one writer per key counts up, and every read is checked for staleness.
//!
//! A read is stale if a newer version had already been acknowledged, or returned to any reader, before the
//! read started. Because each key has only one writer, operations are linearizable if no read is stale. So
//! each read can be checked immediately.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::client::{Outcome, S3Client, outcome};
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::wait;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use crate::fixture::{TIMEOUT, create_buckets};
use crate::traffic::reason;

const PAUSE_AFTER_REFUSAL: Duration = Duration::from_millis(50);
/// Length of the hexadecimal version number that each body starts with. The rest of the body depends on the
/// version number.
const HEAD_BYTES: usize = 16;
const BODY_BYTES: u64 = 1_008;

/// Keys under load, with writers and readers.
pub(crate) struct Registers {
    shared: Arc<RegisterState>,
    tasks: Vec<JoinHandle<()>>,
}

/// Result of the load.
#[derive(Debug)]
pub(crate) struct RegisterReport {
    pub(crate) writes: u64,
    pub(crate) reads: u64,
    /// Failed writes and reads, by reason.
    pub(crate) failures: BTreeMap<String, u64>,
    /// Reads that contradict the order of the writes.
    pub(crate) violations: Vec<String>,
}

struct RegisterState {
    clients: Vec<S3Client>,
    registers: Vec<Register>,
    stops: AtomicBool,
    writes: AtomicU64,
    reads: AtomicU64,
    failures: Mutex<BTreeMap<String, u64>>,
    violations: Mutex<Vec<String>>,
}

struct Register {
    bucket: String,
    // Key that is currently written. After a write with an unknown outcome, the writer switches to a new key,
    // because that write may still take effect at any time.
    key: Mutex<Arc<Key>>,
    writes: AtomicU64,
}

struct Key {
    name: String,
    /// Newest version that was sent.
    sent: AtomicU64,
    /// Newest version that was acknowledged or returned to a reader.
    seen: AtomicU64,
    /// Versions that certainly had no effect.
    refused: Mutex<Vec<u64>>,
}

impl Key {
    fn new(number: u64) -> Arc<Self> {
        Arc::new(Self {
            name: format!("register/{number}"),
            sent: AtomicU64::new(0),
            seen: AtomicU64::new(0),
            refused: Mutex::default(),
        })
    }
}

impl Registers {
    /// Creates `count` registers, each in its own bucket, so that every group has registers. Each register
    /// gets one writer. In addition, `readers` readers read all registers.
    pub(crate) fn start(
        runtime: &Runtime,
        cluster: &Cluster,
        rng: &mut Rng,
        count: usize,
        readers: usize,
    ) -> Self {
        let buckets = create_buckets(runtime, cluster, "registers", count);
        let registers = buckets.into_iter().map(|bucket| Register {
            bucket,
            key: Mutex::new(Key::new(0)),
            writes: AtomicU64::new(0),
        });
        let shared = Arc::new(RegisterState {
            clients: cluster.clients(),
            registers: registers.collect(),
            stops: AtomicBool::new(false),
            writes: AtomicU64::new(0),
            reads: AtomicU64::new(0),
            failures: Mutex::default(),
            violations: Mutex::default(),
        });
        let writers = (0..count).map(|number| {
            let shared = Arc::clone(&shared);
            let rng = rng.fork();
            runtime.spawn(async move { shared.write(number, rng).await })
        });
        let mut tasks: Vec<_> = writers.collect();
        tasks.extend((0..readers).map(|_| {
            let shared = Arc::clone(&shared);
            let rng = rng.fork();
            runtime.spawn(async move { shared.read(rng).await })
        }));
        Self { shared, tasks }
    }

    /// Waits until every register has been written again, and `reads` more reads have succeeded.
    #[track_caller]
    pub(crate) fn wait_for_round(&self, reads: u64) {
        let registers = &self.shared.registers;
        let before: Vec<u64> = registers.iter().map(Register::count).collect();
        let reads = self.shared.reads.load(Ordering::Relaxed) + reads;
        let all_continued = wait::until(TIMEOUT, || {
            let mut counts = registers.iter().map(Register::count).zip(&before);
            self.shared.reads.load(Ordering::Relaxed) >= reads
                && counts.all(|(now, then)| now > *then)
        });
        assert!(all_continued, "{:?}", self.shared.failures.lock().unwrap());
        self.assert_no_stale_read();
    }

    /// Waits until these numbers of reads and writes have succeeded since the start.
    #[track_caller]
    pub(crate) fn wait_for_totals(&self, reads: u64, writes: u64) {
        let are_reached = wait::until(TIMEOUT, || {
            self.shared.reads.load(Ordering::Relaxed) >= reads
                && self.shared.writes.load(Ordering::Relaxed) >= writes
        });
        assert!(are_reached, "too few requests: {:?}", self.failures());
    }

    /// Returns the failures so far, by reason.
    pub(crate) fn failures(&self) -> BTreeMap<String, u64> {
        self.shared.failures.lock().unwrap().clone()
    }

    /// Asserts that no read was stale so far.
    #[track_caller]
    pub(crate) fn assert_no_stale_read(&self) {
        let violations = self.shared.violations.lock().unwrap();
        assert!(violations.is_empty(), "{violations:#?}");
    }

    /// Stops all writers and readers.
    pub(crate) fn stop(self, runtime: &Runtime) -> RegisterReport {
        self.shared.stops.store(true, Ordering::Relaxed);
        for task in self.tasks {
            runtime.block_on(task).unwrap();
        }
        RegisterReport {
            writes: self.shared.writes.load(Ordering::Relaxed),
            reads: self.shared.reads.load(Ordering::Relaxed),
            failures: self.shared.failures.lock().unwrap().clone(),
            violations: self.shared.violations.lock().unwrap().clone(),
        }
    }
}

impl Register {
    fn count(&self) -> u64 {
        self.writes.load(Ordering::Relaxed)
    }
}

impl RegisterState {
    async fn write(&self, number: usize, mut rng: Rng) {
        let register = &self.registers[number];
        let mut keys = 0;
        while !self.stops.load(Ordering::Relaxed) {
            let key = Arc::clone(&register.key.lock().unwrap());
            let version = key.sent.load(Ordering::SeqCst) + 1;
            // Stored before the request is sent, because a reader may see the version before the writer gets
            // its response.
            key.sent.store(version, Ordering::SeqCst);
            let client = rng.choose(&self.clients);
            let body = body(&register.bucket, &key.name, version);
            let sent = client.put(&register.bucket, &key.name, body).await;
            match outcome(&sent) {
                Outcome::Done => {
                    key.seen.fetch_max(version, Ordering::SeqCst);
                    register.writes.fetch_add(1, Ordering::Relaxed);
                    self.writes.fetch_add(1, Ordering::Relaxed);
                }
                Outcome::Refused => {
                    key.refused.lock().unwrap().push(version);
                    self.count_failure(format!("put refused: {}", reason(&sent)));
                    tokio::time::sleep(PAUSE_AFTER_REFUSAL).await;
                }
                Outcome::Unknown => {
                    keys += 1;
                    *register.key.lock().unwrap() = Key::new(keys);
                    self.count_failure(format!("put unknown: {}", reason(&sent)));
                    tokio::time::sleep(PAUSE_AFTER_REFUSAL).await;
                }
            }
        }
    }

    async fn read(&self, mut rng: Rng) {
        while !self.stops.load(Ordering::Relaxed) {
            let register = rng.choose(&self.registers);
            let client = rng.choose(&self.clients);
            let key = Arc::clone(&register.key.lock().unwrap());
            let floor = key.seen.load(Ordering::SeqCst);
            let sent = client.get(&register.bucket, &key.name).await;
            let found = match &sent {
                Ok(response) if response.status == 200 => {
                    version_of(&register.bucket, &key.name, &response.body)
                }
                Ok(response) if response.status == 404 => Ok(0),
                _ => {
                    self.count_failure(format!("get: {}", reason(&sent)));
                    tokio::time::sleep(PAUSE_AFTER_REFUSAL).await;
                    continue;
                }
            };
            self.reads.fetch_add(1, Ordering::Relaxed);
            if let Err(violation) = found.and_then(|version| check_read(&key, floor, version)) {
                let place = format!("{}/{}", register.bucket, key.name);
                let violation = format!("{place} through {}: {violation}", client.host());
                self.violations.lock().unwrap().push(violation);
            }
        }
    }

    fn count_failure(&self, failure: String) {
        *self.failures.lock().unwrap().entry(failure).or_default() += 1;
    }
}

fn check_read(key: &Key, floor: u64, version: u64) -> Result<(), String> {
    let ceiling = key.sent.load(Ordering::SeqCst);
    if version < floor {
        return Err(format!("stale: version {version} after version {floor}"));
    }
    if version > ceiling {
        return Err(format!("version {version}, but only {ceiling} were sent"));
    }
    if key.refused.lock().unwrap().contains(&version) {
        return Err(format!("version {version}, which was refused"));
    }
    key.seen.fetch_max(version, Ordering::SeqCst);
    Ok(())
}

fn body(bucket: &str, key: &str, version: u64) -> Bytes {
    let mut body = format!("{version:016x}").into_bytes();
    body.extend(pattern(bucket, key, version).bytes());
    Bytes::from(body)
}

fn version_of(bucket: &str, key: &str, body: &[u8]) -> Result<u64, String> {
    let head = body
        .get(..HEAD_BYTES)
        .and_then(|head| str::from_utf8(head).ok());
    let version = head.and_then(|head| u64::from_str_radix(head, 16).ok());
    let version = version.ok_or("the body was never written")?;
    let rest = pattern(bucket, key, version).bytes();
    if body[HEAD_BYTES..] == rest[..] {
        Ok(version)
    } else {
        Err(format!("the body of version {version} is damaged"))
    }
}

fn pattern(bucket: &str, key: &str, version: u64) -> Pattern {
    Pattern::of(&format!("{bucket}/{key}"), version, BODY_BYTES)
}

#[test]
fn stale_unsent_and_refused_versions_are_detected() {
    let key = Key::new(0);
    key.sent.store(7, Ordering::SeqCst);
    key.refused.lock().unwrap().push(6);
    assert_eq!(check_read(&key, 3, 3), Ok(()));
    assert!(check_read(&key, 3, 2).unwrap_err().contains("stale"));
    assert!(check_read(&key, 3, 8).unwrap_err().contains("sent"));
    assert!(check_read(&key, 3, 6).unwrap_err().contains("refused"));
    // Once a read has returned a version, later reads must not return an older one.
    assert_eq!(check_read(&key, 3, 5), Ok(()));
    assert_eq!(key.seen.load(Ordering::SeqCst), 5);
    let written = body("bucket", "key", 5);
    assert_eq!(version_of("bucket", "key", &written), Ok(5));
    assert!(version_of("bucket", "other", &written).is_err());
}
