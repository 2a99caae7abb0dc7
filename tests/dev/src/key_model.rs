//! Expected state of the keys that one test writer owns: acknowledged versions, and versions of unknown
//! outcome.

use std::collections::{BTreeMap, BTreeSet};

use crate::body::Pattern;
use crate::client::{Outcome, S3Client, SendResult, outcome};

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;

/// Part length of [`ObjectKind::Parts`].
const PART_BYTES: u64 = 8 * MIB;

/// Version number of a key's object, or `None` if the key has no object.
pub type KeyState = Option<u64>;

/// Size class of a test object. The server writes or stores each class in a different way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObjectKind {
    /// 1 KiB: stored in the metadata record.
    Tiny,
    /// 100 KiB: one stripe of small cells.
    Small,
    /// 5 MiB: several stripes.
    Large,
    /// 32 MiB, uploaded in parts.
    Parts,
}

/// Keys of one writer. No other writer changes them.
#[derive(Debug)]
pub struct KeyModel {
    bucket: String,
    keys: BTreeMap<String, Entry>,
    /// Keys with operations acknowledged since the last [`KeyModel::check_recent`].
    recent: BTreeSet<String>,
    versions: u64,
    /// Number of acknowledged operations.
    pub done: u64,
    /// Number of operations that certainly had no effect.
    pub refused: u64,
    /// Number of operations of unknown outcome.
    pub unknown: u64,
}

#[derive(Debug)]
struct Entry {
    kind: ObjectKind,
    acknowledged: KeyState,
    /// States that the key may have instead of `acknowledged`: each is the result of an operation of unknown
    /// outcome.
    possible: Vec<KeyState>,
}

impl ObjectKind {
    /// Returns the bytes of a version. Successive versions differ in length too, so a mixture of two is
    /// detected.
    pub fn pattern(self, key: &str, version: u64) -> Pattern {
        let base = match self {
            Self::Tiny => KIB,
            Self::Small => 100 * KIB,
            Self::Large => 5 * MIB,
            Self::Parts => 32 * MIB,
        };
        Pattern::of(key, version, base + version % 997)
    }

    /// Writes a version in one request or in parts.
    pub async fn put(self, client: &S3Client, bucket: &str, key: &str, version: u64) -> Outcome {
        let pattern = self.pattern(key, version);
        match self {
            Self::Parts => {
                let parts = pattern.parts(PART_BYTES);
                client.put_parts(bucket, key, &parts).await
            }
            _ => outcome(&client.put(bucket, key, pattern.bytes()).await),
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Tiny => "tiny",
            Self::Small => "small",
            Self::Large => "large",
            Self::Parts => "parts",
        }
    }
}

impl KeyModel {
    /// Creates a model of keys in a bucket; no key has an object yet.
    pub fn new(bucket: &str) -> Self {
        Self {
            bucket: bucket.to_owned(),
            keys: BTreeMap::new(),
            recent: BTreeSet::new(),
            versions: 0,
            done: 0,
            refused: 0,
            unknown: 0,
        }
    }

    /// Bucket of all keys.
    pub fn bucket(&self) -> &str {
        &self.bucket
    }

    /// Returns the name of a writer's key.
    pub fn key(writer: usize, kind: ObjectKind, number: u64) -> String {
        format!("{}/{writer}/{number}", kind.name())
    }

    /// Returns a version number that this writer has not used.
    pub fn next_version(&mut self) -> u64 {
        self.versions += 1;
        self.versions
    }

    /// Whether an operation on this key has an unknown outcome. Such a key must not be written before
    /// [`KeyModel::resolve_unknown`].
    pub fn has_unknown_outcome(&self, key: &str) -> bool {
        self.keys
            .get(key)
            .is_some_and(|entry| !entry.possible.is_empty())
    }

    /// Records the outcome of an operation that leaves the key in `state` if it takes effect.
    pub fn record_outcome(
        &mut self,
        key: &str,
        kind: ObjectKind,
        state: KeyState,
        outcome: Outcome,
    ) {
        let entry = self.keys.entry(key.to_owned()).or_insert(Entry {
            kind,
            acknowledged: None,
            possible: Vec::new(),
        });
        match outcome {
            Outcome::Done => {
                entry.acknowledged = state;
                entry.possible.clear();
                self.recent.insert(key.to_owned());
                self.done += 1;
            }
            Outcome::Refused => self.refused += 1,
            Outcome::Unknown => {
                entry.possible.push(state);
                self.unknown += 1;
            }
        }
    }

    /// Compares the response to a `GET` with the states that the key may have. Returns `false` if the
    /// response shows no state, such as a 503.
    ///
    /// # Panics
    /// If the response shows a state that the key cannot have, or the key is not in this model.
    pub fn verify(&self, key: &str, sent: &SendResult) -> bool {
        let entry = self.keys.get(key).expect("a key of this model");
        match sent {
            Ok(response) if matches!(response.status, 200 | 404) => {
                entry.find(key, response.status, &response.body);
                true
            }
            _ => false,
        }
    }

    /// Reads every key with an unknown outcome, and records the state that it finds as final. Call it when no
    /// operation is in flight.
    ///
    /// # Panics
    /// See [`KeyModel::check`].
    pub async fn resolve_unknown(&mut self, client: &S3Client) {
        for (key, entry) in &mut self.keys {
            if !entry.possible.is_empty() {
                entry.acknowledged = read(client, &self.bucket, key, entry).await;
                entry.possible.clear();
            }
        }
    }

    /// Reads every key that was acknowledged since the last call, and compares it byte by byte. When called
    /// often, this also checks versions that are replaced later.
    ///
    /// # Panics
    /// See [`KeyModel::check`].
    pub async fn check_recent(&mut self, client: &S3Client) {
        for key in std::mem::take(&mut self.recent) {
            let entry = self.keys.get(&key).expect("noted before");
            read(client, &self.bucket, &key, entry).await;
        }
    }

    /// Reads every key and compares it byte by byte.
    ///
    /// # Panics
    /// If a key cannot be read, or has a state that it cannot have.
    pub async fn check(&self, client: &S3Client) {
        for (key, entry) in &self.keys {
            read(client, &self.bucket, key, entry).await;
        }
    }

    /// Returns the keys that a listing must contain, with their object lengths.
    ///
    /// # Panics
    /// If an operation has an unknown outcome.
    pub fn present(&self) -> impl Iterator<Item = (&str, u64)> {
        self.keys.iter().filter_map(|(key, entry)| {
            assert!(entry.possible.is_empty(), "settled before");
            let version = entry.acknowledged?;
            Some((key.as_str(), entry.kind.pattern(key, version).len_bytes()))
        })
    }
}

impl Entry {
    /// Returns the key's state according to a response. Panics if the model does not allow that state.
    fn find(&self, key: &str, status: u16, body: &[u8]) -> KeyState {
        let len = u64::try_from(body.len()).unwrap_or(u64::MAX);
        let mut candidates = self.possible.iter().chain([&self.acknowledged]);
        let found = candidates.find(|state| match state {
            Some(version) if status == 200 => {
                let pattern = self.kind.pattern(key, *version);
                pattern.len_bytes() == len && pattern.check(0, body).is_ok()
            }
            Some(_) => false,
            None => status == 404,
        });
        *found.unwrap_or_else(|| {
            panic!("{key}: status {status} with {len} bytes, expected one of {self:?}")
        })
    }
}

async fn read(client: &S3Client, bucket: &str, key: &str, entry: &Entry) -> KeyState {
    let response = client.get(bucket, key).await;
    let response = response.unwrap_or_else(|error| panic!("get {key}: {error}"));
    assert!(
        matches!(response.status, 200 | 404),
        "get {key}: {} {}",
        response.status,
        response.text()
    );
    entry.find(key, response.status, &response.body)
}
