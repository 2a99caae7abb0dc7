//! The queues in front of a model of a store, in paused time.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::{ManualClock, Metrics, SharedClock, timer_now};
use cairn_s3::code::Code;
use cairn_s3::operations::Operation;
use cairn_s3_client::{Object, Request};
use cairn_types::id::BucketId;
use cairn_types::name::BucketName;
use cairn_types::time::Timestamp;
use futures::future::join_all;
use http::Method;
use http::header::{CONTENT_LENGTH, EXPECT, HOST};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::backlog::WAIT_GRACE;
use super::meter::Progress;
use super::queues::{QueueKey, Queues, TOLERATED_LEN, TURN_LEN_MAX, TURN_TIMEOUT};
use crate::api_error::{ApiError, UnavailableReason};
use crate::body_drain::DrainedBody;
use crate::local_call::Caller;
use crate::origin::{Encryption, RequestOrigin};
use crate::proxies::ConnectionSource;
use crate::request_body::UnreadFlag;
use crate::response_body::ResponseBody;
use crate::{Gateway, test_gateway};

const SECOND: Duration = Duration::from_secs(1);

/// Time after which the store fails a request, as the metadata's client does.
const STORE_TIMEOUT: Duration = Duration::from_secs(10);

/// Store that works on some requests at once, in the order of their arrival.
#[derive(Clone)]
struct Store {
    workers: Arc<Semaphore>,
    work_time: Duration,
}

/// Requests to one bucket through one gateway.
#[derive(Clone)]
struct Client {
    store: Store,
    queues: Queues,
    key: QueueKey,
    /// Time for which each request waits for its body.
    body_time: Duration,
    /// Bytes that each request has received when the store begins its work.
    len: u64,
}

struct Reply {
    error: Option<Code>,
    time: Duration,
    ended_at: Instant,
}

impl Store {
    fn new(workers: usize, work_ms: u64) -> Self {
        Self {
            workers: Arc::new(Semaphore::new(workers)),
            work_time: Duration::from_millis(work_ms),
        }
    }

    /// Returns a client of bucket 0, with a gateway of its own.
    fn client(&self) -> Client {
        Client {
            store: self.clone(),
            queues: Queues::new(&Metrics::new()),
            key: QueueKey {
                bucket: BucketId::new(0),
                operation: Operation::PutObject,
                is_large: false,
                is_signed: false,
            },
            body_time: Duration::ZERO,
            len: 0,
        }
    }

    async fn work(&self) -> Result<(), ApiError> {
        let worker = tokio::time::timeout(STORE_TIMEOUT, self.workers.acquire()).await;
        let _worker = worker
            .map_err(|error| ApiError::unavailable(UnavailableReason::NoMetadataLeader, &error))?;
        sleep(self.work_time).await;
        Ok(())
    }

    async fn stand_still(&self, workers: u32, time: Duration) {
        let _all = self.workers.acquire_many(workers).await.unwrap();
        sleep(time).await;
    }
}

impl Client {
    fn of_bucket(&self, bucket: u64) -> Self {
        let mut client = self.clone();
        client.key.bucket = BucketId::new(bucket);
        client
    }

    async fn send(self) -> Reply {
        let sent_at = timer_now();
        let result = async {
            let turn = self.queues.take(self.key).await?;
            let received_at = timer_now() + self.body_time;
            let operation = pin!(async {
                sleep_until(received_at).await;
                self.store.work().await
            });
            let progress = || Progress {
                store_time: timer_now().saturating_duration_since(received_at),
                received_len: self.len,
                has_left_out_disk: false,
            };
            turn.run(operation, progress).await
        };
        Reply {
            error: result.await.err().map(|error| error.code()),
            time: timer_now() - sent_at,
            ended_at: timer_now(),
        }
    }

    /// Sends `rate` requests per second, without waiting for replies.
    async fn send_at(&self, rate: u32, seconds: u32) -> Vec<Reply> {
        let start = timer_now();
        let mut requests = JoinSet::new();
        for number in 0..rate * seconds {
            sleep_until(start + SECOND * number / rate).await;
            requests.spawn(self.clone().send());
        }
        requests.join_all().await
    }

    /// Sends `count` requests one after the other on each connection.
    async fn send_on(&self, connections: usize, count: usize) -> Vec<Reply> {
        let connection = |_| async {
            let mut replies = Vec::new();
            for _ in 0..count {
                replies.push(self.clone().send().await);
            }
            replies
        };
        let replies = join_all((0..connections).map(connection)).await;
        replies.into_iter().flatten().collect()
    }
}

/// Returns the longest time of the requests, all of which must have succeeded.
#[track_caller]
fn longest_success(replies: &[Reply]) -> Duration {
    assert_eq!(replies.iter().find_map(|reply| reply.error), None);
    replies.iter().map(|reply| reply.time).max().unwrap()
}

/// Checks a flood of 30 s that began at `start`, on a store that can take 200 requests per second.
#[track_caller]
fn assert_shed(flood: &[Reply], start: Instant) {
    let errors: Vec<Code> = flood.iter().filter_map(|reply| reply.error).collect();
    assert!(!errors.is_empty() && errors.iter().all(|code| *code == Code::SlowDown));
    let in_time = |reply: &&Reply| reply.error.is_none() && reply.ended_at <= start + 30 * SECOND;
    let served = flood.iter().filter(in_time).count();
    assert!(served >= 200 * 30 * 9 / 10, "{served}");
}

#[tokio::test(start_paused = true)]
async fn flood_gets_slow_down_keeps_the_peak_rate_and_spares_another_bucket() {
    for gateways in [1, 4] {
        let store = Store::new(4, 20);
        let clients: Vec<Client> = (0..gateways).map(|_| store.client()).collect();
        let other = clients[0].of_bucket(1);
        let start = timer_now();
        let floods = clients.iter().map(|one| one.send_at(800 / gateways, 30));
        let (floods, others) = tokio::join!(join_all(floods), other.send_at(5, 30));
        let flood: Vec<Reply> = floods.into_iter().flatten().collect();
        assert_shed(&flood, start);
        let longest = longest_success(&others);
        assert!(longest <= SECOND, "{gateways} gateways: {longest:?}");

        // The overload leaves no trace.
        sleep(10 * SECOND).await;
        assert!(longest_success(&clients[0].send_on(1000, 1).await) > WAIT_GRACE);
    }
}

#[tokio::test(start_paused = true)]
async fn flood_on_a_slow_store_leaves_no_backlog_behind() {
    let client = Store::new(2, 200).client();
    let flood = client.send_at(40, 30).await;
    for reply in flood {
        assert!(matches!(reply.error, None | Some(Code::SlowDown)));
        assert!(reply.time < TURN_TIMEOUT);
    }
}

#[tokio::test(start_paused = true)]
async fn flood_on_many_buckets_runs_into_no_timeout() {
    let client = Store::new(4, 20).client();
    let clients: Vec<Client> = (0..40).map(|bucket| client.of_bucket(bucket)).collect();
    let start = timer_now();
    let floods = join_all(clients.iter().map(|one| one.send_at(20, 30))).await;
    assert_shed(&floods.into_iter().flatten().collect::<Vec<_>>(), start);
}

#[tokio::test(start_paused = true)]
async fn limit_grows_until_a_large_store_is_busy_even_if_each_request_is_slow() {
    for work_ms in [20, 400] {
        let client = Store::new(500, work_ms).client();
        longest_success(&client.send_on(500, 10).await);
        let longest = longest_success(&client.send_on(500, 1).await);
        assert!(longest < client.store.work_time * 2, "{longest:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_store_rejects_nothing_of_a_client_with_a_few_hundred_connections() {
    let client = Store::new(2, 100).client();
    longest_success(&client.send_on(TOLERATED_LEN as usize, 5).await);
}

#[tokio::test(start_paused = true)]
async fn election_causes_no_slow_down() {
    let client = Store::new(4, 20).client();
    let election = async {
        sleep(3 * SECOND).await;
        client.store.stand_still(4, 8 * SECOND).await;
    };
    let (replies, ()) = tokio::join!(client.send_at(150, 40), election);
    longest_success(&replies);
}

#[tokio::test(start_paused = true)]
async fn outage_gives_its_own_error() {
    let client = Store::new(0, 20).client();
    for reply in client.send_at(100, 30).await {
        assert_eq!(reply.error, Some(Code::ServiceUnavailable));
        assert!(reply.time <= TURN_TIMEOUT + STORE_TIMEOUT + SECOND);
    }
}

#[tokio::test(start_paused = true)]
async fn slow_clients_and_long_uploads_hold_no_turns() {
    let fast = Store::new(5000, 20).client();
    let slow = Client {
        body_time: 30 * SECOND,
        ..fast.clone()
    };
    let long = Client {
        store: Store::new(5000, 30_000),
        len: TURN_LEN_MAX + 1,
        ..fast.clone()
    };
    let (slow, long, fast) = tokio::join!(
        slow.send_at(100, 20),
        long.send_at(100, 20),
        fast.send_at(100, 20)
    );
    longest_success(&slow);
    longest_success(&long);
    assert!(longest_success(&fast) < SECOND / 10);
}

#[tokio::test(start_paused = true)]
async fn request_that_leaves_frees_its_turn_or_its_position() {
    let Client { queues, key, .. } = Store::new(0, 0).client();
    let mut turns: Vec<_> = std::iter::from_fn(|| queues.try_take(key)).collect();
    assert!(
        tokio::time::timeout(SECOND, queues.take(key))
            .await
            .is_err()
    );
    turns.pop();
    assert!(queues.try_take(key).is_some());
}

/// Sends an unsigned request as if it came over the network. Also returns whether its body has stayed unread.
async fn serve(
    gateway: &Gateway,
    request: http::request::Builder,
    len: usize,
) -> (http::Response<ResponseBody>, bool) {
    let unread = UnreadFlag::default();
    let body = DrainedBody::local(Bytes::from(vec![0; len]).into());
    let request = request.header(HOST, "host").header(CONTENT_LENGTH, len);
    let request = request.body(gateway.request_body(body, unread.clone()));
    let origin = RequestOrigin::direct(([127, 0, 0, 1], 1).into(), Encryption::Plain);
    let source = ConnectionSource::of_client(origin);
    let response = Box::pin(gateway.serve(request.unwrap(), &source)).await;
    (response.ok().unwrap(), unread.get())
}

#[tokio::test]
async fn rejection_precedes_the_body_and_spares_other_operations_and_the_operator() {
    const POLICY: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*",
        "Action":"s3:*","Resource":["arn:aws:s3:::main","arn:aws:s3:::main/*"]}]}"#;
    let directory = tempfile::tempdir().unwrap();
    let clock: SharedClock = ManualClock::new(Timestamp::from_millis(1_700_000_000_000));
    let gateway = Arc::new(test_gateway::with_store(&clock, directory.path()).await);
    let operator = gateway.client(Caller::Root);
    let put_bucket = || Request::bucket(Method::PUT, "main");
    operator.send(put_bucket()).await.unwrap();
    let policy = put_bucket().flag("policy").body(POLICY);
    operator.send(policy).await.unwrap();
    let name = BucketName::parse("main").unwrap();
    let entry = gateway.engine.buckets().lookup(&name).await.unwrap();

    tokio::time::pause();
    let mut flooder = Store::new(4, 20).client();
    flooder.queues = gateway.queues.clone();
    flooder.key.bucket = entry.bucket;
    let probes = async {
        sleep(9 * SECOND).await;
        // No turn becomes free from here on.
        let _workers = flooder.store.workers.acquire_many(4).await.unwrap();
        let put = || http::Request::put("/main/key");
        let waiting = put().header(EXPECT, "100-continue");
        for (request, is_left_unread) in [(waiting, true), (put(), false)] {
            let (response, is_unread) = serve(&gateway, request, 100).await;
            assert_eq!(response.status(), 503);
            assert_eq!(response.headers()["retry-after"], "1");
            assert_eq!(response.headers()["x-cairn-reason"], "busy");
            assert_eq!(response.headers()["x-cairn-effect"], "none");
            assert_eq!(is_unread, is_left_unread);
        }
        for path in ["/main?list-type=2", "/main?versioning"] {
            let (response, _) = serve(&gateway, http::Request::get(path), 0).await;
            assert_eq!(response.status(), 200, "{path}");
        }
        let empty = Object::new("main", "key").put();
        operator.send(empty).await.unwrap();
    };
    let (flood, ()) = tokio::join!(flooder.send_at(800, 16), probes);
    let is_rejected = |reply: &&Reply| reply.error == Some(Code::SlowDown);
    let rejections = (gateway.metrics).counter("cairn_http_overload_rejections_total", &[]);
    let expected = flood.iter().filter(is_rejected).count() + 2;
    assert_eq!(rejections.get(), expected as u64);
}
