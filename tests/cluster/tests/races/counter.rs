//! Counter object that many clients increment by compare and swap.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_dev_tests::client::{Outcome, S3Client, SendResult, outcome};
use cairn_dev_tests::request::Request;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use super::PAUSE_AFTER_REFUSAL;
use crate::traffic::reason;

const KEY: &str = "counter";
/// Counter values that are multiples of this number are written with a body large enough to be stored in
/// shards.
const LARGE_EVERY: u64 = 8;
const LARGE_BYTES: usize = 20 * 1024;

/// Running clients that increment the counter.
pub(super) struct Counter {
    shared: Arc<CounterState>,
    clients: Vec<JoinHandle<()>>,
}

/// Responses that the clients got.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// For each counter value, the client whose write of that value was acknowledged.
    pub(super) acknowledged: BTreeMap<u64, usize>,
    /// For each counter value, the clients whose writes of that value have an unknown outcome.
    pub(super) unknown: BTreeMap<u64, BTreeSet<usize>>,
    /// Number of writes that lost to a concurrent write.
    pub(super) lost: u64,
    /// Other failures, by reason.
    pub(super) failures: BTreeMap<String, u64>,
    /// Results that contradict the order of the writes.
    pub(super) violations: Vec<String>,
}

struct CounterState {
    bucket: String,
    clients: Vec<S3Client>,
    stops: AtomicBool,
    tally: Mutex<Tally>,
}

/// Value of the counter, and the client that wrote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Count {
    value: u64,
    client: usize,
}

impl Counter {
    /// Writes zero and starts the clients.
    pub(super) fn start(
        runtime: &Runtime,
        bucket: &str,
        through: &[S3Client],
        clients: usize,
    ) -> Self {
        let shared = Arc::new(CounterState {
            bucket: bucket.to_owned(),
            clients: through.to_vec(),
            stops: AtomicBool::new(false),
            tally: Mutex::default(),
        });
        let zero = Count {
            value: 0,
            client: 0,
        };
        let put = runtime.block_on(through[0].put(bucket, KEY, zero.body()));
        assert_eq!(put.unwrap().status, 200);
        let clients = (0..clients).map(|client| {
            let shared = Arc::clone(&shared);
            runtime.spawn(async move { shared.count(client).await })
        });
        let clients = clients.collect();
        Self { shared, clients }
    }

    /// Returns the number of acknowledged increments.
    pub(super) fn acknowledged(&self) -> usize {
        self.shared.tally.lock().unwrap().acknowledged.len()
    }

    /// Stops the clients. Returns their results and the final value, after checking that all gateways return
    /// the same value.
    pub(super) fn stop(self, runtime: &Runtime) -> (Tally, u64) {
        self.shared.stops.store(true, Ordering::Relaxed);
        for client in self.clients {
            runtime.block_on(client).unwrap();
        }
        let mut counts = Vec::new();
        for client in &self.shared.clients {
            let get = runtime.block_on(client.get(&self.shared.bucket, KEY));
            let get = get.unwrap();
            assert_eq!(get.status, 200, "{}", get.text());
            counts.push(Count::read(&get.body).unwrap());
        }
        let last = counts[0];
        assert_eq!(counts, vec![last; counts.len()], "gateways differ");
        let mut tally = std::mem::take(&mut *self.shared.tally.lock().unwrap());
        tally.check(last);
        (tally, last.value)
    }
}

impl CounterState {
    async fn count(&self, client: usize) {
        let mut turn = client;
        while !self.stops.load(Ordering::Relaxed) {
            // Reads and writes use different gateways, so that each gateway checks an ETag from another one.
            let reader = turn;
            let writer = turn + 1;
            turn += 1;
            let Some((count, etag)) = self.read(reader).await else {
                continue;
            };
            let next = Count {
                value: count.value + 1,
                client,
            };
            let put = Request::key("PUT", &self.bucket, KEY).body(next.body());
            let put = put.header("if-match", etag);
            let sent = self.client(writer).send(put).await;
            let was_refused = self.tally.lock().unwrap().record(next, &sent);
            if was_refused {
                tokio::time::sleep(PAUSE_AFTER_REFUSAL).await;
            }
        }
    }

    async fn read(&self, turn: usize) -> Option<(Count, String)> {
        let sent = self.client(turn).get(&self.bucket, KEY).await;
        let read = match &sent {
            Ok(response) if response.status == 200 => {
                let etag = response.header("etag").unwrap_or_default().to_owned();
                Count::read(&response.body).map(|count| (count, etag))
            }
            Ok(response) if response.status == 404 => Err("the object is missing".to_owned()),
            _ => {
                self.tally
                    .lock()
                    .unwrap()
                    .fail(format!("get: {}", reason(&sent)));
                tokio::time::sleep(PAUSE_AFTER_REFUSAL).await;
                return None;
            }
        };
        read.map_err(|violation| self.tally.lock().unwrap().violations.push(violation))
            .ok()
    }

    fn client(&self, turn: usize) -> &S3Client {
        &self.clients[turn % self.clients.len()]
    }
}

impl Tally {
    /// Records the response to a write. Returns `true` if the write failed for a reason other than a
    /// concurrent write.
    fn record(&mut self, count: Count, sent: &SendResult) -> bool {
        let Count { value, client } = count;
        match outcome(sent) {
            Outcome::Done => {
                if let Some(other) = self.acknowledged.insert(value, client) {
                    let violation =
                        format!("both {other} and {client} got an acknowledgement for {value}");
                    self.violations.push(violation);
                }
                false
            }
            Outcome::Refused => {
                let is_lost = sent.as_ref().is_ok_and(|response| {
                    let status_and_code = response.status_and_code();
                    let status = status_and_code.0;
                    let code = status_and_code.1.as_str();
                    matches!(
                        (status, code),
                        (412, "PreconditionFailed") | (409, "ConditionalRequestConflict")
                    )
                });
                if is_lost {
                    self.lost += 1;
                } else {
                    self.fail(format!("put refused: {}", reason(sent)));
                }
                !is_lost
            }
            Outcome::Unknown => {
                self.unknown.entry(value).or_default().insert(client);
                self.fail(format!("put unknown: {}", reason(sent)));
                true
            }
        }
    }

    fn fail(&mut self, what: String) {
        *self.failures.entry(what).or_default() += 1;
    }

    /// Checks the results against the last value:
    ///
    /// - No acknowledged value is higher.
    /// - Each value up to the last one comes from a write that was acknowledged or has an unknown outcome.
    /// - The client named in the last value made that write.
    fn check(&mut self, last: Count) {
        let highest = self.acknowledged.last_key_value();
        if let Some((highest, client)) = highest.filter(|(highest, _)| **highest > last.value) {
            let violation =
                format!("{highest} of client {client} is lost: the last value is {last:?}");
            self.violations.push(violation);
        }
        for value in 1..=last.value {
            if !self.acknowledged.contains_key(&value) && !self.unknown.contains_key(&value) {
                self.violations.push(format!("no client wrote {value}"));
            }
        }
        let is_last_writer = |client: &usize| *client == last.client;
        let is_acknowledged = self.acknowledged.get(&last.value).map(is_last_writer);
        let has_unknown_outcome = self.unknown.get(&last.value);
        let has_unknown_outcome =
            has_unknown_outcome.is_some_and(|clients| clients.iter().any(is_last_writer));
        if last.value > 0 && !is_acknowledged.unwrap_or(has_unknown_outcome) {
            self.violations.push(format!("{last:?} has another writer"));
        }
    }
}

impl Count {
    fn body(self) -> Bytes {
        let mut body = format!("{} {} ", self.value, self.client).into_bytes();
        if self.value.is_multiple_of(LARGE_EVERY) {
            body.resize(LARGE_BYTES, b'.');
        }
        body.into()
    }

    fn read(body: &[u8]) -> Result<Self, String> {
        let text = str::from_utf8(body).unwrap_or_default();
        let mut words = text.split(' ');
        let mut word = || words.next().and_then(|word| word.parse::<u64>().ok());
        let count = word().zip(word()).map(|(value, client)| Self {
            value,
            client: usize::try_from(client).unwrap(),
        });
        let count = count.filter(|count| count.body() == body);
        count.ok_or_else(|| format!("unknown body of {} bytes: {text:.40}", body.len()))
    }
}

#[test]
fn lost_and_unexplained_values_are_detected() {
    let count = |value, client| Count { value, client };
    let check = |last| {
        let mut tally = Tally::default();
        tally.acknowledged.extend([(1, 7), (3, 8)]);
        tally.unknown.insert(2, [5].into());
        tally.unknown.insert(4, [5, 6].into());
        tally.check(last);
        tally.violations
    };
    assert_eq!(check(count(3, 8)), Vec::<String>::new());
    assert_eq!(check(count(4, 6)), Vec::<String>::new());
    assert!(check(count(2, 5))[0].contains("lost"));
    assert!(check(count(4, 8))[0].contains("another writer"));
    assert!(check(count(3, 5))[0].contains("another writer"));
    assert!(check(count(5, 5))[0].contains("no client"));
    for count in [count(7, 3), count(LARGE_EVERY, 3)] {
        let body = count.body();
        assert_eq!(Count::read(&body), Ok(count));
        assert!(Count::read(&body[..body.len() - 1]).is_err());
    }
}
