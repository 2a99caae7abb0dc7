//! Replication between two servers, to a server of another make, and within one server.

mod bucket_deletion;
mod climbing_keys;
mod commands;
mod expiration;
mod foreign;
mod import;
mod outages;
mod quiet;
mod refill;
mod repair;
mod rights;
mod rules;
mod secrets;
mod versions;

use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{ACCESS_KEY, Options, SECRET_KEY, Server};
use cairn_dev_tests::{wait, xml};
use serde_json::{Value, json};

use crate::fixture::BUCKET;

/// Bucket of the other site, as a destination.
const PEER: &str = "peer/bucket";

const DELETIONS: &str = "<DeleteReplication><Status>Enabled</Status></DeleteReplication>";
const EXISTING: &str =
    "<ExistingObjectReplication><Status>Enabled</Status></ExistingObjectReplication>";

/// Server with a bucket that has Object Lock, and with the remote `peer`.
struct Site {
    /// `None` while the site is down.
    running: Option<Server>,
    options: Options,
    scratch: Scratch,
}

impl Site {
    fn new(label: &str) -> Self {
        let scratch = Scratch::new(&format!("replication-{label}"));
        Self {
            running: None,
            options: Options::new(&scratch, scratch.disks(1)),
            scratch,
        }
    }

    /// Starts two sites, each with the other as its peer.
    fn pair(label: &str) -> (Self, Self) {
        let east = Self::new(label);
        let west = Self::new(&format!("{label}-west"));
        let to_east = east.options.s3;
        let to_west = west.options.s3;
        (east.start(to_west), west.start(to_east))
    }

    /// Starts a site that is its own peer.
    fn alone(label: &str) -> Self {
        let site = Self::new(label);
        let own_address = site.options.s3;
        site.start(own_address)
    }

    fn start(mut self, peer: SocketAddr) -> Self {
        let secret = self.scratch.path().join("secret");
        fs::write(&secret, SECRET_KEY).unwrap();
        if self.options.subcommand == "dev" {
            self.options = self.options.env("CAIRN_DEV_TEST_CONTROLS", "on");
        }
        self.options = self
            .options
            .env(
                "CAIRN_REPLICATION_REMOTES_PEER_ENDPOINT",
                &format!("http://{peer}"),
            )
            .env("CAIRN_REPLICATION_REMOTES_PEER_ACCESS_KEY", ACCESS_KEY)
            .env(
                "CAIRN_REPLICATION_REMOTES_PEER_SECRET_KEY_FILE",
                secret.to_str().unwrap(),
            );
        self.restart();
        create_locked(&self.server().root(), BUCKET);
        self
    }

    fn kill(&mut self) {
        if let Some(server) = self.running.take() {
            server.kill();
        }
    }

    fn restart(&mut self) {
        self.kill();
        self.running = Some(Server::start(&self.options));
    }

    fn server(&self) -> &Server {
        self.running.as_ref().unwrap()
    }

    fn send(&self, request: Request) -> Response {
        self.server().root().send(request)
    }

    #[track_caller]
    fn ok(&self, request: Request) -> Response {
        let response = self.send(request);
        response.ok();
        response
    }

    /// Sends a write, and returns the id of its version.
    #[track_caller]
    fn write(&self, request: Request) -> String {
        self.ok(request)
            .header("x-amz-version-id")
            .unwrap()
            .to_owned()
    }

    fn put(&self, key: &str, content: &str) -> String {
        self.write(object("PUT", key).body(content.to_owned()))
    }

    /// Stores a multipart object whose parts have the numbers 1, 3, 5 and so on.
    fn put_parts(&self, key: &str, parts: Vec<Bytes>) -> String {
        let id = self
            .ok(object("POST", key).query("uploads", ""))
            .field("UploadId");
        let mut list = String::new();
        for (part, number) in parts.into_iter().zip((1_u32..).step_by(2)) {
            let stored = self.ok(object("PUT", key)
                .query("uploadId", &id)
                .query("partNumber", number.to_string())
                .body(part));
            list += &cairn_dev_tests::client::part_element(number, stored.header("etag").unwrap());
        }
        self.write(object("POST", key).query("uploadId", id).body(format!(
            "<CompleteMultipartUpload>{list}</CompleteMultipartUpload>"
        )))
    }

    /// Replicates all versions and delete markers to the peer, with these further elements in the rule.
    fn replicate(&self, options: &str) {
        self.ok(configuration(BUCKET, &[rule(1, "", PEER, options)]));
    }

    fn set_faults(&self, rules: &[Value]) {
        let request =
            Request::new("PUT", "/_cairn/faults").body(json!({ "faults": rules }).to_string());
        let root = self.server().root();
        root.send_as_is(root.with_basic(request)).ok();
    }

    #[track_caller]
    fn admin(&self, command: &str) -> Value {
        let words: Vec<_> = command.split_whitespace().chain(["--json"]).collect();
        let ran = self.server().admin(&words);
        serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{command}: {}", ran.stderr))
    }

    /// Waits until the status of each destination meets a condition, and returns that of the first.
    #[track_caller]
    fn await_status(&self, condition: impl Fn(&Value) -> bool) -> Value {
        let mut all = Value::Null;
        let is_met = wait::until(Duration::from_mins(1), || {
            all = self.admin("replication status");
            all.as_array().unwrap().iter().all(&condition)
        });
        assert!(is_met, "{all}\n{}", self.server().log_tail());
        all[0].take()
    }

    #[track_caller]
    fn catch_up(&self) -> Value {
        self.await_status(|status| status["pending_changes"] == 0 && status["resync"].is_null())
    }

    /// Returns kind and key of each difference to the peer.
    fn differences(&self, flags: &str) -> Vec<String> {
        let report = self.admin(&format!("replication compare {BUCKET} {flags}"));
        let rows = report["differences"].as_array().unwrap().iter();
        rows.map(|row| {
            ["kind", "key"]
                .map(|name| row[name].as_str().unwrap())
                .join(" ")
        })
        .collect()
    }

    #[track_caller]
    fn assert_in_sync(&self) {
        let status = self.catch_up();
        assert_eq!(status["failed_versions"], 0, "{status}");
        assert_eq!(self.differences("--content"), [""; 0]);
    }

    /// Returns `x-amz-replication-status` of a current version; empty without it.
    fn status_of(&self, key: &str) -> String {
        self.ok(object("HEAD", key))
            .header("x-amz-replication-status")
            .unwrap_or_default()
            .to_owned()
    }

    /// Returns the listing of all versions, with their ids, times, ETags and order.
    fn listing(&self) -> String {
        let listing = self.ok(subresource("GET", BUCKET, "versions"));
        listing.text().replace(&listing.field("ID"), "owner")
    }

    /// Returns one element of each version of a bucket.
    fn listed(&self, bucket: &str, element: &str) -> Vec<String> {
        xml::texts(
            &self.ok(subresource("GET", bucket, "versions")).body,
            element,
        )
    }
}

fn create_locked(owner: &Caller, bucket: &str) {
    owner
        .send(
            Request::new("PUT", format!("/{bucket}"))
                .header("x-amz-bucket-object-lock-enabled", "true"),
        )
        .ok();
}

fn object(method: &'static str, key: &str) -> Request {
    Request::key(method, BUCKET, key)
}

fn version(method: &'static str, key: &str, id: &str) -> Request {
    object(method, key).query("versionId", id)
}

fn subresource(method: &'static str, bucket: &str, name: &str) -> Request {
    Request::new(method, format!("/{bucket}")).query(name, "")
}

fn with_body(request: Request, body: &str) -> Request {
    request
        .header("content-md5", md5_base64(body.as_bytes()))
        .body(body.to_owned())
}

fn tagging(put: Request, value: &str) -> Request {
    with_body(
        put.query("tagging", ""),
        &format!(
            "<Tagging><TagSet><Tag><Key>state</Key><Value>{value}</Value></Tag></TagSet></Tagging>"
        ),
    )
}

fn legal_hold(key: &str, status: &str) -> Request {
    with_body(
        object("PUT", key).query("legal-hold", ""),
        &format!("<LegalHold><Status>{status}</Status></LegalHold>"),
    )
}

fn retention(key: &str, year: u32) -> Request {
    let put = object("PUT", key)
        .query("retention", "")
        .header("x-amz-bypass-governance-retention", "true");
    with_body(
        put,
        &format!(
            "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>{year}-01-01T00:00:00Z</RetainUntilDate></Retention>"
        ),
    )
}

fn enable_versioning(bucket: &str) -> Request {
    with_body(
        subresource("PUT", bucket, "versioning"),
        "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
    )
}

/// Returns a rule, which replicates delete markers unless its filter has a tag.
fn rule(priority: u32, filter: &str, destination: &str, options: &str) -> String {
    let markers = if filter.contains("<Tag>") {
        "Disabled"
    } else {
        "Enabled"
    };
    format!(
        "<Rule><ID>r{priority}</ID><Status>Enabled</Status><Priority>{priority}</Priority><Filter>{filter}</Filter>\
         <DeleteMarkerReplication><Status>{markers}</Status></DeleteMarkerReplication>{options}\
         <Destination><Bucket>arn:aws:s3:::{destination}</Bucket></Destination></Rule>"
    )
}

fn configuration(bucket: &str, rules: &[String]) -> Request {
    let document = format!(
        "<ReplicationConfiguration><Role/>{}</ReplicationConfiguration>",
        rules.concat()
    );
    with_body(subresource("PUT", bucket, "replication"), &document)
}
