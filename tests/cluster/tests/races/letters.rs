//! Keys that are overwritten continuously. Each body repeats one letter, so that a mixture of two bodies is
//! detected.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_dev_tests::checksum::{md5_hex, multipart_etag};
use cairn_dev_tests::client::{Outcome, S3Client, SendResult, outcome};
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::wait;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use crate::fixture::{KIB, MIB, TIMEOUT};
use crate::traffic::reason;

const LETTERS: u8 = 8;
const KEYS: u64 = 2;
/// The second key gets one of this many writes, so that reads in ranges also succeed when writes are quick.
const WRITES_PER_RARE_WRITE: u64 = 10;
const PART_BYTES: usize = 5 * 1024 * 1024;
/// Number of ranges in which a body is read.
const RANGES: u64 = 6;
/// A slow reader pauses between the response head and the body, for this many writes. It reads the first key.
const WRITES_DURING_PAUSE: u64 = 12;

/// Number of clients of each kind.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClientCounts {
    pub(super) writers: usize,
    /// Clients that read the whole body in one request.
    pub(super) readers: usize,
    /// Clients that read the body in ranges, all with the `ETag` of the first response.
    pub(super) in_ranges: usize,
    /// Clients that pause after the response head until the key has been overwritten.
    pub(super) overtaken: usize,
}

/// Running clients.
pub(super) struct Letters {
    shared: Arc<LetterState>,
    tasks: Vec<JoinHandle<()>>,
}

/// Results of the clients.
#[derive(Clone, Debug, Default)]
pub(super) struct LetterReport {
    pub(super) writes: u64,
    /// Number of bodies that were read in one request.
    pub(super) whole: u64,
    /// Number of bodies that were read completely, but in ranges.
    pub(super) joined: u64,
    /// Number of ranges that could not be read because the object had changed.
    pub(super) changed: u64,
    /// Number of bodies that were read while the object was overwritten.
    pub(super) overtaken: u64,
    /// Failed and truncated requests, by reason.
    pub(super) failures: BTreeMap<String, u64>,
    /// Responses that do not match the body of a single writer.
    pub(super) violations: Vec<String>,
}

struct LetterState {
    bucket: String,
    clients: Vec<S3Client>,
    bodies: Vec<Letter>,
    stops: AtomicBool,
    writes: AtomicU64,
    seen: Mutex<LetterReport>,
}

/// Body of one repeated letter, with a unique length.
struct Letter {
    fill: u8,
    body: Bytes,
    in_parts: bool,
    etag: String,
}

impl Letters {
    /// Writes all keys once, and starts the clients.
    pub(super) fn start(
        runtime: &Runtime,
        bucket: &str,
        clients: &[S3Client],
        rng: &mut Rng,
        counts: ClientCounts,
    ) -> Self {
        let shared = Arc::new(LetterState {
            bucket: bucket.to_owned(),
            clients: clients.to_vec(),
            bodies: (0..LETTERS).map(Letter::new).collect(),
            stops: AtomicBool::new(false),
            writes: AtomicU64::new(0),
            seen: Mutex::default(),
        });
        for number in 0..KEYS {
            let written = runtime.block_on(shared.write(&key(number), &mut rng.fork()));
            assert_eq!(written, Outcome::Done);
        }
        let mut tasks = Vec::new();
        let mut start = |kind: ClientKind, count: usize| {
            for _ in 0..count {
                let shared = Arc::clone(&shared);
                let rng = rng.fork();
                tasks.push(match kind {
                    ClientKind::Overtaken => {
                        runtime.spawn_blocking(move || shared.read_slowly(rng))
                    }
                    _ => runtime.spawn(async move { shared.work(kind, rng).await }),
                });
            }
        };
        start(ClientKind::Writer, counts.writers);
        start(ClientKind::Reader, counts.readers);
        start(ClientKind::InRanges, counts.in_ranges);
        start(ClientKind::Overtaken, counts.overtaken);
        Self { shared, tasks }
    }

    /// Returns the results so far.
    pub(super) fn seen(&self) -> LetterReport {
        let mut seen = self.shared.seen.lock().unwrap().clone();
        seen.writes = self.shared.writes.load(Ordering::Relaxed);
        seen
    }

    /// Stops all clients.
    pub(super) fn stop(self, runtime: &Runtime) -> LetterReport {
        self.shared.stops.store(true, Ordering::Relaxed);
        let Self { shared, tasks } = self;
        for task in tasks {
            runtime.block_on(task).unwrap();
        }
        let mut seen = std::mem::take(&mut *shared.seen.lock().unwrap());
        seen.writes = shared.writes.load(Ordering::Relaxed);
        seen
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientKind {
    Writer,
    Reader,
    InRanges,
    Overtaken,
}

impl LetterState {
    async fn work(&self, kind: ClientKind, mut rng: Rng) {
        while !self.stops.load(Ordering::Relaxed) {
            let key = key(match kind {
                ClientKind::Writer => u64::from(rng.below(WRITES_PER_RARE_WRITE) == 0),
                _ => rng.below(KEYS),
            });
            match kind {
                ClientKind::Writer => {
                    self.write(&key, &mut rng).await;
                }
                ClientKind::Reader => self.read(&key, &mut rng).await,
                _ => self.read_in_ranges(&key, &mut rng).await,
            }
        }
    }

    async fn write(&self, key: &str, rng: &mut Rng) -> Outcome {
        let client = rng.choose(&self.clients);
        let letter = rng.choose(&self.bodies);
        let outcome = if letter.in_parts {
            client.put_parts(&self.bucket, key, &letter.parts()).await
        } else {
            let sent = client.put(&self.bucket, key, letter.body.clone()).await;
            if outcome(&sent) != Outcome::Done {
                self.fail(&format!("put: {}", reason(&sent)));
            }
            outcome(&sent)
        };
        match outcome {
            Outcome::Done => {
                self.writes.fetch_add(1, Ordering::Relaxed);
            }
            other if letter.in_parts => self.fail(&format!("parts: {other:?}")),
            _ => {}
        }
        outcome
    }

    async fn read(&self, key: &str, rng: &mut Rng) {
        let sent = rng.choose(&self.clients).get(&self.bucket, key).await;
        let Some(response) = self.response_about_object("get", &sent) else {
            return;
        };
        let checked = self.check_whole(response);
        self.record(checked, |seen| seen.whole += 1);
    }

    /// Reads a key in ranges, each through a random gateway. All ranges must belong to the same body. A
    /// request may also fail because the object has changed.
    async fn read_in_ranges(&self, key: &str, rng: &mut Rng) {
        let head = Request::key("HEAD", &self.bucket, key);
        let sent = rng.choose(&self.clients).send(head).await;
        let Some(response) = self.response_about_object("head", &sent) else {
            return;
        };
        let letter = match self.letter_of(response) {
            Ok(letter) => letter,
            violation => return self.record(violation.map(drop), |_| {}),
        };
        let len = u64::try_from(letter.body.len()).unwrap();
        for number in 0..RANGES {
            let first = len * number / RANGES;
            let end = len * (number + 1) / RANGES;
            let get = Request::key("GET", &self.bucket, key)
                .header("if-match", format!("\"{}\"", letter.etag))
                .header("range", format!("bytes={first}-{}", end - 1));
            let sent = rng.choose(&self.clients).send(get).await;
            let Some(response) = self.response_about_object("range", &sent) else {
                return;
            };
            if response.status == 412 {
                return self.record(Ok(()), |seen| seen.changed += 1);
            }
            if let Err(violation) = check_range(letter, first..end, response) {
                return self.record(Err(violation), |_| {});
            }
        }
        self.record(Ok(()), |seen| seen.joined += 1);
    }

    /// Reads the response head for a key, waits until the key has been overwritten several times, and then
    /// reads the body.
    fn read_slowly(&self, mut rng: Rng) {
        while !self.stops.load(Ordering::Relaxed) {
            let client = rng.choose(&self.clients);
            let get = Request::key("GET", &self.bucket, &key(0));
            let get = get.signed(client.signer(), client.host());
            let mut connection = Connection::connect(client.host().parse().unwrap());
            connection.send(&get.head());
            let goal = self.writes.load(Ordering::Relaxed) + WRITES_DURING_PAUSE;
            let head = connection.read_head();
            let is_over = || {
                self.stops.load(Ordering::Relaxed) || self.writes.load(Ordering::Relaxed) >= goal
            };
            wait::until(TIMEOUT, is_over);
            match head.and_then(|head| connection.read_rest("GET", head)) {
                Ok(response) => {
                    let checked = self.check_whole(&response);
                    self.record(checked, |seen| seen.overtaken += 1);
                }
                Err(error) => self.fail(&format!("overtaken: {error}")),
            }
        }
    }

    /// Returns the response if its status reflects the state of the object. Otherwise records a failure and
    /// returns `None`.
    fn response_about_object<'a>(&self, what: &str, sent: &'a SendResult) -> Option<&'a Response> {
        match sent {
            // The keys always exist, so a 404 is a violation. The callers detect and record it.
            Ok(response) if matches!(response.status, 200 | 206 | 404 | 412) => Some(response),
            _ => {
                self.fail(&format!("{what}: {}", reason(sent)));
                None
            }
        }
    }

    /// Returns the known body whose `ETag` matches the response.
    fn letter_of(&self, response: &Response) -> Result<&Letter, String> {
        let etag = response.header("etag").unwrap_or_default();
        let etag = etag.trim_matches('"');
        let letter = self.bodies.iter().find(|letter| letter.etag == etag);
        letter.ok_or_else(|| format!("{} with ETag {etag:?}", response.status))
    }

    fn check_whole(&self, response: &Response) -> Result<(), String> {
        let letter = self.letter_of(response)?;
        if response.status != 200 {
            return Err(format!("status {} for a whole object", response.status));
        }
        check_bytes(letter, &response.body, letter.body.len())
    }

    fn record(&self, checked: Result<(), String>, count: impl FnOnce(&mut LetterReport)) {
        let mut seen = self.seen.lock().unwrap();
        match checked {
            Ok(()) => count(&mut seen),
            Err(violation) => seen.violations.push(violation),
        }
    }

    fn fail(&self, what: &str) {
        let mut seen = self.seen.lock().unwrap();
        *seen.failures.entry(what.to_owned()).or_default() += 1;
    }
}

fn check_range(
    letter: &Letter,
    range: std::ops::Range<u64>,
    response: &Response,
) -> Result<(), String> {
    let total = letter.body.len();
    let expected = format!("bytes {}-{}/{total}", range.start, range.end - 1);
    let content_range = response.header("content-range").unwrap_or_default();
    let etag = response.header("etag").unwrap_or_default();
    if (response.status, content_range, etag.trim_matches('"')) != (206, &expected, &letter.etag) {
        let status = response.status;
        return Err(format!(
            "status {status}, range {content_range:?} and ETag {etag}, expected {expected:?} of {}",
            letter.etag
        ));
    }
    let len = usize::try_from(range.end - range.start).unwrap();
    check_bytes(letter, &response.body, len)
}

/// Checks that a body has this length and consists of this letter only.
fn check_bytes(letter: &Letter, body: &[u8], len: usize) -> Result<(), String> {
    // One comparison of slices is fast without optimization too, unlike the search for the wrong byte.
    if letter.body.get(..len) == Some(body) {
        return Ok(());
    }
    let own = char::from(letter.fill);
    if let Some(at) = body.iter().position(|byte| *byte != letter.fill) {
        return Err(format!(
            "letter {:?} in a body of {own:?}, at {at}",
            char::from(body[at])
        ));
    }
    Err(format!("{} bytes of {own:?}, expected {len}", body.len()))
}

impl Letter {
    /// Creates a body. The first one is stored inline, the last one is uploaded in parts, and the others have
    /// one or two stripes.
    fn new(number: u8) -> Self {
        let fill = b'a' + number;
        let steps = u64::from(number);
        let len = if number == 0 {
            8 * KIB
        } else {
            MIB + steps * (600 * KIB + 1)
        };
        let body = Bytes::from(vec![fill; usize::try_from(len).unwrap()]);
        let in_parts = number == LETTERS - 1;
        let mut made = Self {
            fill,
            in_parts,
            etag: md5_hex(&body),
            body,
        };
        if in_parts {
            let parts = made.parts();
            let parts: Vec<&[u8]> = parts.iter().map(AsRef::as_ref).collect();
            made.etag = multipart_etag(&parts);
        }
        made
    }

    fn parts(&self) -> Vec<Bytes> {
        let first = 0..PART_BYTES;
        let last = PART_BYTES..;
        vec![self.body.slice(first), self.body.slice(last)]
    }
}

fn key(number: u64) -> String {
    format!("letters/{number}")
}

#[test]
fn mixed_truncated_and_mislabelled_bodies_are_detected() {
    let letter = Letter::new(1);
    let len = letter.body.len();
    let mut body = letter.body.to_vec();
    assert_eq!(check_bytes(&letter, &body, len), Ok(()));
    body[len - 1] = b'c';
    assert!(
        check_bytes(&letter, &body, len)
            .unwrap_err()
            .contains("'c'")
    );
    body.truncate(len - 1);
    assert!(
        check_bytes(&letter, &body, len)
            .unwrap_err()
            .contains("bytes")
    );

    let mut response = Response {
        status: 206,
        headers: vec![
            ("etag".to_owned(), format!("\"{}\"", letter.etag)),
            ("content-range".to_owned(), format!("bytes 0-9/{len}")),
        ],
        body: vec![b'b'; 10],
    };
    assert_eq!(check_range(&letter, 0..10, &response), Ok(()));
    assert!(check_range(&letter, 0..9, &response).is_err());
    response.headers[0].1 = format!("\"{}\"", Letter::new(2).etag);
    assert!(check_range(&letter, 0..10, &response).is_err());
}
