//! Delivery to a webhook on the loopback interface. `tests/interop/targets` has the real servers of all protocols.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_config::event_target::{Kind, TargetSettings};
use cairn_remote::AddressGuard;
use cairn_runtime::{SystemClock, Tasks, random};
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

use crate::protocol::Limits;
use crate::target::first_batch;
use crate::{Message, OpenError, Target, Targets};

/// Parses `key=value key=value`.
pub(crate) fn settings(typed: &str) -> TargetSettings {
    let mut settings = TargetSettings::default();
    for pair in typed.split_whitespace() {
        let (key, value) = pair.split_once('=').unwrap();
        settings.set(key, value.to_owned());
    }
    settings
}

pub(crate) fn open(typed: &str) -> Result<Target, OpenError> {
    let all = [("my-hook".to_owned(), settings(typed))].into();
    let targets = Targets::new(&all, &SystemClock::shared())?;
    Ok(targets.get("MY_HOOK").unwrap())
}

fn message(key: &str, body: &str) -> Message {
    Message {
        key: key.to_owned(),
        body: body.to_owned().into(),
    }
}

/// Returns messages whose bodies count from zero, and whose keys repeat after `keys` messages.
fn numbered(count: usize, keys: usize) -> Vec<Message> {
    (0..count)
        .map(|number| message(&(number % keys).to_string(), &number.to_string()))
        .collect()
}

/// Server that records requests after a random delay, and returns 500 for the body `reject`.
#[derive(Clone)]
struct Hook {
    address: SocketAddr,
    requests: Arc<Mutex<Vec<Request<String>>>>,
}

impl Hook {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let hook = Self {
            address: listener.local_addr().unwrap(),
            requests: Arc::default(),
        };
        let tasks = Tasks::new();
        let serving = hook.clone();
        tasks.clone().spawn("listener", async move {
            while let Ok((stream, _)) = listener.accept().await {
                let hook = serving.clone();
                tasks.spawn("connection", async move {
                    let service = service_fn(|request| hook.respond(request));
                    drop(
                        http1::Builder::new()
                            .serve_connection(TokioIo::new(stream), service)
                            .await,
                    );
                });
            }
        });
        hook
    }

    async fn respond(&self, request: Request<Incoming>) -> http::Result<Response<Full<Bytes>>> {
        let (parts, body) = request.into_parts();
        let body = String::from_utf8(body.collect().await.unwrap().to_bytes().into()).unwrap();
        for _ in 0..random::below(50) {
            tokio::task::yield_now().await;
        }
        let status = if body == "reject" { 500 } else { 200 };
        self.requests
            .lock()
            .unwrap()
            .push(Request::from_parts(parts, body));
        Response::builder().status(status).body("hush".into())
    }

    fn target(&self, more: &str) -> Target {
        open(&format!(
            "type=webhook url=http://{}/hush?a=1,2 {more}",
            self.address
        ))
        .unwrap()
    }

    fn take(&self) -> Vec<Request<String>> {
        std::mem::take(&mut self.requests.lock().unwrap())
    }

    fn take_bodies(&self) -> Vec<String> {
        self.take().into_iter().map(Request::into_body).collect()
    }
}

async fn deliver(target: &Target, messages: &[Message]) {
    let delivery = target.send(messages).await;
    assert_eq!(
        (delivery.acknowledged, delivery.error),
        (messages.len(), None)
    );
}

#[tokio::test]
async fn messages_arrive_once_and_in_order_per_key() {
    let hook = Hook::start().await;
    deliver(&hook.target(""), &numbered(400, 19)).await;
    let mut arrived: Vec<usize> = hook
        .take_bodies()
        .iter()
        .map(|body| body.parse().unwrap())
        .collect();
    assert!(!arrived.is_sorted(), "different keys are sent in parallel");
    let mut expected: Vec<usize> = (0..400).collect();
    for numbers in [&mut arrived, &mut expected] {
        numbers.sort_by_key(|number| number % 19);
    }
    assert_eq!(arrived, expected);
}

#[tokio::test]
async fn rejected_message_ends_the_prefix_and_is_retried_alone() {
    let hook = Hook::start().await;
    let target = hook.target("");
    let mut messages = numbered(100, 10);
    messages[55].body = "reject".into();
    let delivery = target.send(&messages).await;
    assert_eq!(delivery.acknowledged, 55);
    assert_eq!(
        delivery.error.unwrap(),
        "the webhook returned 500 Internal Server Error"
    );
    let arrived = hook.take_bodies();
    assert!((0..55).all(|number| arrived.contains(&number.to_string())));
    assert!(!arrived.contains(&"65".to_owned()));

    assert_eq!(target.send(&messages[55..]).await.acknowledged, 0);
    assert_eq!(hook.take_bodies(), ["reject"]);
    deliver(&target, &messages[56..]).await;
    assert_eq!(hook.take().len(), 44);
}

#[tokio::test]
async fn batch_merges_events_and_joins_other_messages_as_lines() {
    let hook = Hook::start().await;
    let bodies = [
        r#"{"Key":"\"Records\":[","Records":[1]}"#,
        r#"{"Records":[2]}"#,
        "{}",
        "{}",
        "{}",
    ];
    deliver(
        &hook.target("batch_size=2"),
        &bodies.map(|body| message("key", body)),
    )
    .await;
    assert_eq!(
        hook.take_bodies(),
        [r#"{"Records":[1,2]}"#, "{}\n{}\n", "{}"]
    );
}

#[tokio::test]
async fn token_is_read_again_after_a_failure() {
    let hook = Hook::start().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "first").unwrap();
    let target = hook.target(&format!("token_file={}", file.path().display()));
    for (token, expected) in [("old\n", "Bearer old"), ("Splunk new", "Splunk new")] {
        std::fs::write(&file, token).unwrap();
        assert!(target.send(&[message("", "reject")]).await.error.is_some());
        let request = hook.take().remove(0);
        assert_eq!(request.headers()["authorization"], expected);
        assert_eq!(request.uri(), "/hush?a=1,2");
    }
}

#[tokio::test]
async fn webhook_of_a_user_reaches_only_allowed_networks() {
    let hook = Hook::start().await;
    let messages = numbered(1, 1);
    let url = format!("http://me:p%40ss@{}", hook.address);
    let closed = Target::guarded_webhook(&url, AddressGuard::default(), None).unwrap();
    let error = closed.send(&messages).await.error.unwrap();
    assert!(error.contains("allowed_networks"), "{error}");
    assert!(hook.take().is_empty());

    let guard = AddressGuard::new(&["127.0.0.1/32".parse().unwrap()]);
    deliver(
        &Target::guarded_webhook(&url, guard, None).unwrap(),
        &messages,
    )
    .await;
    assert_eq!(
        hook.take()[0].headers()["authorization"],
        "Basic bWU6cEBzcw=="
    );
}

#[tokio::test(start_paused = true)]
async fn silent_server_acknowledges_nothing() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let target = open(&format!("type=mqtt url=mqtt://{address} topic=t")).unwrap();
    let delivery = target.send(&numbered(3, 3)).await;
    assert_eq!(delivery.acknowledged, 0);
    assert_eq!(
        delivery.error.unwrap(),
        "cannot connect: no reply within 10 s"
    );
}

#[test]
fn batch_respects_the_limits_of_its_protocol() {
    let large = |len| vec![message("", &"x".repeat(len)); 3];
    for (kind, messages, expected) in [
        (Kind::Kafka, numbered(20, 3), 20),
        (Kind::Amqp, numbered(20, 3), 3),
        (Kind::Sqs, numbered(20, 20), 10),
        (Kind::Sqs, large(90_000), 2),
        (Kind::Sqs, large(300_000), 1),
    ] {
        let messages = Vec::from_iter(&messages);
        let limits = Limits::of(kind, &settings(""));
        assert_eq!(first_batch(&messages, &limits).len(), expected, "{kind}");
    }
}
