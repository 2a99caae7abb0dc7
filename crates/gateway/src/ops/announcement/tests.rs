//! Copies and completions that are held up until their response has begun.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::{ManualClock, SharedClock};
use cairn_s3_client::{ByteStream, Client, Object, Part, Request, Response, Upload};
use cairn_types::time::Timestamp;
use futures::TryStreamExt;
use futures::future::join_all;
use http::{HeaderMap, Method};
use tempfile::TempDir;
use tokio::sync::oneshot;

use crate::local_call::Caller;
use crate::{Gateway, test_gateway};

const PART_LEN: usize = 5 << 20;
const SOURCE: Object<'_> = Object::new("main", "source");
const VERSION_ID: &str = "x-amz-version-id";
const EXPIRATION: &str = "x-amz-expiration";
const RULES: &str = "<LifecycleConfiguration><Rule><ID>large</ID><Status>Enabled</Status>\
    <Filter><ObjectSizeGreaterThan>1000</ObjectSizeGreaterThan></Filter>\
    <Expiration><Days>3</Days></Expiration></Rule></LifecycleConfiguration>";

/// Store with the object `SOURCE`.
struct Store {
    gateway: Arc<Gateway>,
    client: Client,
    clock: Arc<ManualClock>,
    content: Bytes,
    _directory: TempDir,
}

/// Response that began early.
struct SlowResponse {
    headers: HeaderMap,
    body: String,
}

impl Store {
    async fn start() -> Self {
        let clock = ManualClock::new(Timestamp::from_millis(1_700_000_000_000));
        let shared: SharedClock = clock.clone();
        let directory = tempfile::tempdir().unwrap();
        let gateway = Arc::new(test_gateway::with_store(&shared, directory.path()).await);
        let store = Self {
            client: gateway.client(Caller::Root),
            gateway,
            clock,
            content: (0..=250).cycle().take(PART_LEN + 100).collect(),
            _directory: directory,
        };
        store.create_bucket(SOURCE.bucket, "Enabled").await;
        store.send(SOURCE.put().body(store.content.clone())).await;
        store
    }

    async fn send(&self, request: Request) -> Response {
        self.client.send(request).await.unwrap()
    }

    async fn create_bucket(&self, name: &str, versioning: &str) {
        let put = || Request::bucket(Method::PUT, name);
        self.send(put()).await;
        self.send(put().flag("lifecycle").body(RULES)).await;
        self.set_versioning(name, versioning).await;
    }

    async fn set_versioning(&self, bucket: &str, status: &str) {
        let document =
            format!("<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>");
        let put = Request::bucket(Method::PUT, bucket).flag("versioning");
        self.send(put.body(document)).await;
    }

    /// Returns the completion of a new upload to `target`, whose parts are ranges of the source from these offsets.
    async fn upload_of_slices(&self, target: Object<'_>, starts: &[usize]) -> Request {
        let id = self.client.create_upload(target.create_upload()).await;
        let upload = Upload {
            bucket: target.bucket,
            key: target.key,
            id: &id.unwrap(),
        };
        let mut parts = Vec::new();
        for (start, number) in starts.iter().zip(1..) {
            let range = format!("bytes={start}-{}", start + PART_LEN - 1);
            let copy = upload.put_part(number).copy_source(SOURCE);
            let copied = self
                .send(copy.header("x-amz-copy-source-range", range))
                .await;
            parts.push(Part {
                number,
                etag: copied.field("ETag").unwrap(),
                checksum: None,
            });
        }
        upload.complete(&parts)
    }

    /// Sends requests whose writes cannot proceed before all responses have begun and `meanwhile` is done.
    async fn send_slowly(
        &self,
        requests: impl IntoIterator<Item = Request>,
        meanwhile: impl Future<Output = ()>,
    ) -> Vec<SlowResponse> {
        let (block, blocked) = oneshot::channel();
        let (release, released) = oneshot::channel();
        let occupy_cpu = self.gateway.engine.cpu().run(move || {
            block.send(()).unwrap();
            released.blocking_recv().unwrap();
        });
        let send = async {
            blocked.await.unwrap();
            let requests = requests.into_iter();
            let begun = join_all(requests.map(|request| self.client.download(request))).await;
            meanwhile.await;
            release.send(()).unwrap();
            join_all(begun.into_iter().map(|response| finish(response.unwrap()))).await
        };
        tokio::join!(occupy_cpu, send).1
    }

    /// Checks that a slow response has succeeded, and describes the current version of `target`.
    async fn assert_describes(&self, response: &SlowResponse, target: Object<'_>) {
        assert!(response.body.contains("<ETag>"), "{}", response.body);
        let current = self.send(target.head()).await;
        for name in [VERSION_ID, EXPIRATION] {
            assert_eq!(response.headers[name], current.headers[name], "{name}");
        }
        let named = self
            .send(target.version(current.header(VERSION_ID)).head())
            .await;
        assert_eq!(named.headers["etag"], current.headers["etag"]);
    }
}

async fn finish(response: http::Response<ByteStream>) -> SlowResponse {
    let (head, body) = response.into_parts();
    assert!(!head.headers.contains_key("x-cairn-index"), "it was fast");
    let pieces: Vec<Bytes> = body.try_collect().await.unwrap();
    SlowResponse {
        headers: head.headers,
        body: String::from_utf8(pieces.concat()).unwrap(),
    }
}

#[tokio::test]
async fn completion_that_writes_for_an_hour_succeeds_and_its_repetitions_name_its_version() {
    let store = Store::start().await;
    let target = Object::new("main", "joined");
    // Four slices are written at a time, so the fifth begins after the hour.
    let starts = [0, 1, 2, 3, 4];
    let completion = store.upload_of_slices(target, &starts).await;

    let meanwhile = async {
        store.send(target.delete()).await;
        store.clock.advance(Duration::from_hours(1));
    };
    let requests = [completion.clone(), completion.clone()];
    let responses = store.send_slowly(requests, meanwhile).await;

    for response in &responses {
        store.assert_describes(response, target).await;
    }
    let repeated = store.send(completion).await;
    assert_eq!(
        repeated.headers[VERSION_ID],
        responses[0].headers[VERSION_ID]
    );
    let read = store.client.clone().with_response_limit(usize::MAX);
    let parts = starts.map(|start| store.content.slice(start..start + PART_LEN));
    assert!(read.send(target.get()).await.unwrap().body == parts.concat());
}

#[tokio::test]
async fn slow_copy_names_the_version_that_it_becomes_or_fails() {
    let store = Store::start().await;
    let targets = [
        Object::new("enabled", "plain"),
        Object::new("suspended", "plain"),
        Object::new("enabled", "conditional"),
        Object::new("changed", "plain"),
    ];
    let [plain, null, conditional, changed] = targets;
    store.create_bucket(plain.bucket, "Enabled").await;
    store.create_bucket(null.bucket, "Suspended").await;
    store.create_bucket(changed.bucket, "Enabled").await;
    let existing = store.send(conditional.put().body("old")).await;
    let mut requests = targets.map(|target| target.put().copy_source(SOURCE));
    requests[2] = (requests[2].clone()).header("if-match", existing.header("etag").unwrap());

    let meanwhile = async {
        store.send(plain.delete()).await;
        store.send(conditional.delete()).await;
        store.set_versioning(changed.bucket, "Suspended").await;
        store.clock.advance(Duration::from_hours(1));
    };
    let responses = store.send_slowly(requests, meanwhile).await;

    store.assert_describes(&responses[0], plain).await;
    store.assert_describes(&responses[1], null).await;
    assert!(
        responses[0]
            .headers
            .contains_key("x-amz-copy-source-version-id")
    );
    for (response, target, code) in [
        (&responses[2], conditional, "<Code>NoSuchKey<"),
        (&responses[3], changed, "<Code>ServiceUnavailable<"),
    ] {
        assert!(response.body.contains(code), "{}", response.body);
        let missing = store.client.send(target.head()).await.unwrap_err();
        assert_eq!(missing.status(), Some(http::StatusCode::NOT_FOUND));
    }
}
