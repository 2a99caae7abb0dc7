//! Tests with more clients than the server has memory for. Slow clients must not block others, and fast
//! clients must not push the server over its memory limit.

use std::time::Duration;

use bytes::Bytes;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;
use rustix::process::{Resource, getrlimit, setrlimit};

use crate::fixture::{BUCKET, MIB, six_disks};

/// Smallest memory budget for object data. Only a few stripes fit into it.
const SMALLEST_BUDGET_BYTES: u64 = 32 * MIB;

const TIMEOUT: Duration = Duration::from_mins(3);

/// Request of which only the head and a part of the body were sent.
struct PausedRequest {
    connection: Connection,
    method: &'static str,
    rest: Bytes,
}

impl PausedRequest {
    fn start(server: &Server, request: Request, sent_len: usize) -> Self {
        let address = server.options().s3;
        let request = request
            .unsigned()
            .signed(&server.signer(), &address.to_string());
        let mut connection = Connection::try_connect(address, TIMEOUT).unwrap();
        connection.send(&request.head());
        connection.send(&request.body[..sent_len]);
        Self {
            connection,
            method: request.method,
            rest: request.body.slice(sent_len..),
        }
    }

    fn finish(mut self) -> Response {
        self.connection.send(&self.rest);
        self.connection.read_response(self.method).unwrap()
    }
}

fn exchange(server: &Server, request: Request) -> Response {
    PausedRequest::start(server, request, 0).finish()
}

/// Starts a server with a bucket. The server does not disconnect paused clients during a test.
fn start(options: Options, budget_bytes: u64) -> Server {
    let options = options
        .env("CAIRN_ENGINE_BUDGET_BYTES", &budget_bytes.to_string())
        .env("CAIRN_S3_IDLE_TIMEOUT_MS", "300000");
    let server = Server::start(&options);
    let created = exchange(&server, Request::new("PUT", format!("/{BUCKET}")));
    assert_eq!(created.status, 200);
    server
}

fn put(key: &str, body: &Bytes) -> Request {
    Request::key("PUT", BUCKET, key).body(body.clone())
}

fn get(key: &str) -> Request {
    Request::key("GET", BUCKET, key)
}

#[test]
fn slow_uploads_and_downloads_hinder_nobody_and_finish_correctly() {
    let (_scratch, options) = six_disks("slow-clients");
    let server = start(options, SMALLEST_BUDGET_BYTES);
    let body = Pattern::of("large", 0, 9 * MIB).bytes();
    assert_eq!(exchange(&server, put("large", &body)).status, 200);

    let downloads: Vec<_> = (0..60)
        .map(|_| PausedRequest::start(&server, get("large"), 0))
        .collect();
    let sent_lens = [5 << 20, 1 << 20]
        .into_iter()
        .chain([0, 1_000, 70_000].repeat(60));
    let uploads: Vec<_> = sent_lens
        .map(|len| PausedRequest::start(&server, put("slow", &body), len))
        .collect();

    for len in [100, 100_000, body.len()] {
        let body = body.slice(..len);
        assert_eq!(exchange(&server, put("other", &body)).status, 200);
        assert!(exchange(&server, get("other")).body == body);
    }
    for download in downloads.into_iter().step_by(20) {
        assert!(download.finish().body == body);
    }
    for upload in uploads.into_iter().take(5) {
        assert_eq!(upload.finish().status, 200);
        assert!(exchange(&server, get("slow")).body == body);
    }
}

#[test]
fn slow_documents_hinder_nobody_and_finish_correctly() {
    let (_scratch, options) = six_disks("slow-documents");
    let server = start(options, SMALLEST_BUDGET_BYTES);
    let padding = " ".repeat(1_000_000);
    let document = format!(
        "<VersioningConfiguration>{padding}<Status>Enabled</Status></VersioningConfiguration>"
    );
    let request = Request::new("PUT", format!("/{BUCKET}"))
        .query("versioning", "")
        .body(document);
    let slow: Vec<_> = (0..40)
        .map(|_| PausedRequest::start(&server, request.clone(), 70_000))
        .collect();

    assert_eq!(exchange(&server, request).status, 200);
    for request in slow.into_iter().step_by(20) {
        assert_eq!(request.finish().status, 200);
    }
}

#[test]
fn without_a_spool_slow_uploads_are_refused_without_effect_and_others_succeed() {
    let (_scratch, options) = six_disks("no-spool");
    let missing = options.disks[0].join("missing");
    let options = options.env("CAIRN_ENGINE_SPOOL_DIRECTORY", missing.to_str().unwrap());
    let server = start(options, SMALLEST_BUDGET_BYTES);
    let body = Pattern::of("large", 0, 8 * MIB).bytes();
    let start_upload = || PausedRequest::start(&server, put("slow", &body), 70_000);
    let mut first = start_upload();
    let used = || server.scrape().count("cairn_engine_budget_used_bytes", &[]);
    assert!(wait::until(TIMEOUT, || used() > 0));
    let _others: Vec<_> = (0..12).map(|_| start_upload()).collect();

    let refused = first.connection.read_response("PUT").unwrap();
    assert_eq!(refused.status_and_code(), (503, "SlowDown".to_owned()));
    assert_eq!(refused.header("x-cairn-effect"), Some("none"));
    assert_eq!(exchange(&server, put("other", &body)).status, 200);
    assert_eq!(exchange(&server, get("slow")).status, 404);
    assert!(
        server
            .log()
            .contains("failed to write to engine.spool_directory")
    );
}

#[test]
fn hundred_uploads_at_once_need_less_than_512_mib() {
    const LIMIT_BYTES: u64 = 512 * MIB;
    let body = Pattern::of("large", 0, 16 * MIB).bytes();
    let (_scratch, options) = six_disks("many-uploads");
    // A quarter of the limit is the budget that the server would choose in a container with this memory
    // limit.
    let server = start(options, LIMIT_BYTES / 4);
    let upload = || {
        let mut connection = PausedRequest::start(&server, put("key", &body), 0).connection;
        let response = connection
            .try_send(&body)
            .and_then(|()| connection.read_response("PUT"));
        response.is_ok_and(|response| response.status == 200)
    };
    std::thread::scope(|scope| {
        for _ in 0..100 {
            // On a busy machine the wait for memory may time out. Then clients try again.
            scope.spawn(|| assert!((0..3).any(|_| upload())));
        }
    });
    let peak = server
        .scrape()
        .count("process_peak_resident_memory_bytes", &[]);
    assert!((1..LIMIT_BYTES).contains(&peak), "{} MiB", peak / MIB);
}

#[test]
fn two_thousand_idle_connections_need_little_memory_and_hinder_nobody() {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files).unwrap();
    let (_scratch, options) = six_disks("idle-connections");
    let server = start(options, SMALLEST_BUDGET_BYTES);
    let metric = |name| server.scrape().count(name, &[]);
    let before = metric("process_resident_memory_bytes");

    let mut idle = Vec::new();
    for _ in 0..20 {
        // In batches that fit into the backlog, because the kernel retries other connections after a second.
        idle.extend((0..100).map(|_| Connection::connect(server.options().s3)));
        let are_accepted = || metric("cairn_http_connections") >= idle.len() as u64;
        assert!(wait::until(TIMEOUT, are_accepted), "{}", idle.len());
    }

    let grown = metric("process_resident_memory_bytes").saturating_sub(before);
    assert!(grown < 128 * MIB, "{} MiB", grown / MIB);
    let body = Pattern::of("key", 0, MIB).bytes();
    assert_eq!(exchange(&server, put("key", &body)).status, 200);
    assert!(exchange(&server, get("key")).body == body);
}

#[test]
fn memory_setting_above_that_of_the_machine_causes_a_warning() {
    let scratch = Scratch::new("memory-setting");
    let pebibyte = (1_u64 << 50).to_string();
    let options =
        Options::new(&scratch, scratch.disks(1)).env("CAIRN_META_MEMORY_BYTES", &pebibyte);
    let log = Server::start(&options).log();
    assert!(log.contains("meta.memory_bytes exceeds"), "{log}");
}
