//! Lifecycle rules take effect on a server with a short day. The tests of `cairn-workers` cover the other
//! actions and filters.

mod actions;
mod worker;

use std::time::Duration;

use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::lifecycle::put_rules;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::{wait, xml};
use serde_json::Value;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use crate::fixture::{BUCKET, runtime};

const DAY: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_mins(1);

/// Server with a short day and one bucket.
struct Store {
    server: Server,
    client: S3Client,
    runtime: Runtime,
    scratch: Scratch,
}

impl Store {
    fn start() -> Self {
        Self::start_with(|_, options| options)
    }

    fn start_with(configure: impl FnOnce(&Scratch, Options) -> Options) -> Self {
        let scratch = Scratch::new("lifecycle");
        let day = format!("{}ms", DAY.as_millis());
        let options = Options::new(&scratch, scratch.disks(1)).env("CAIRN_LIFECYCLE_DAY", &day);
        let store = Self::open(&configure(&scratch, options), scratch);
        store.send(bucket("PUT"));
        store
    }

    fn open(options: &Options, scratch: Scratch) -> Self {
        let server = Server::start(options);
        Self {
            client: server.client(),
            runtime: runtime(),
            server,
            scratch,
        }
    }

    fn kill_and_restart(self) -> Self {
        let options = self.server.options().clone();
        self.server.kill();
        Self::open(&options, self.scratch)
    }

    #[track_caller]
    fn send(&self, request: Request) -> Response {
        let response = self.runtime.block_on(self.client.send(request)).unwrap();
        assert!(response.status < 300, "{}", response.text());
        response
    }

    /// Sends requests concurrently.
    fn send_all(&self, requests: impl Iterator<Item = Request>) {
        for batch in requests.collect::<Vec<_>>().chunks(32) {
            let sends = batch.iter().cloned().map(|request| {
                let client = self.client.clone();
                async move { assert_eq!(client.send(request).await.unwrap().status, 200) }
            });
            self.runtime
                .block_on(async { sends.collect::<JoinSet<_>>().join_all().await });
        }
    }

    fn set_rules(&self, rules: &[String]) {
        self.send(put_rules(BUCKET, rules));
    }

    fn set_versioning(&self, status: &str) {
        let status = format!("<Status>{status}</Status>");
        let document = format!("<VersioningConfiguration>{status}</VersioningConfiguration>");
        self.send(with_body(bucket("PUT").query("versioning", ""), &document));
    }

    /// Returns the texts of an element in the listing of versions.
    fn list(&self, element: &str) -> Vec<String> {
        xml::texts(
            &self.send(bucket("GET").query("versions", "")).body,
            element,
        )
    }

    #[track_caller]
    fn wait_for(&self, element: &str, expected: &[&str]) {
        let is_reached = wait::until(TIMEOUT, || self.list(element) == expected);
        assert!(is_reached, "{:?}", self.list(element));
        assert_eq!(self.server.error_lines(), [""; 0]);
    }

    #[track_caller]
    fn admin(&self, arguments: &[&str]) -> String {
        let output = self.server.admin(arguments);
        assert!(output.status.success(), "{}", output.stderr);
        output.stdout
    }

    /// Returns the bucket's counters: current objects, their bytes, and the bytes of all versions and parts.
    fn counters(&self) -> [u64; 3] {
        let list: Value = serde_json::from_str(&self.admin(&["bucket", "list", "--json"])).unwrap();
        ["objects", "bytes", "stored_bytes"].map(|name| list[0][name].as_u64().unwrap())
    }
}

fn bucket(method: &'static str) -> Request {
    Request::new(method, format!("/{BUCKET}"))
}

fn object(method: &'static str, key: &str) -> Request {
    Request::key(method, BUCKET, key)
}

/// Creates a request that writes an object of 4 bytes.
fn put(key: &str) -> Request {
    with_body(object("PUT", key), "body")
}

fn with_body(request: Request, body: &str) -> Request {
    let request = request.header("content-md5", md5_base64(body.as_bytes()));
    request.body(body.to_owned())
}
