//! S3 requests of IAM users and sessions, which share the owner id of their account's root, but not its rights.

mod denials;
mod keys;
mod owners;
mod tags;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::Server;

use crate::fixture::one_disk_server;

/// Server with the object `bucket/key` of the cluster's root, and the IAM user `ann` without permissions.
struct Account {
    root: Caller,
    ann: Caller,
    server: Server,
    _scratch: Scratch,
}

impl Account {
    fn start(environment: &[(&str, &str)]) -> Self {
        let (scratch, server) = one_disk_server("iam-access", environment);
        let root = server.root();
        root.send(put("/bucket")).ok();
        root.send(put("/bucket/key")).ok();
        Self {
            ann: root.create_user("ann"),
            root,
            server,
            _scratch: scratch,
        }
    }

    /// Replaces Ann's policy.
    #[track_caller]
    fn permit(&self, statements: &[String]) {
        self.root.put_policy("User", "ann", &document(statements));
    }

    /// Sends requests as Ann, and returns their statuses.
    fn statuses<const N: usize>(&self, requests: [Request; N]) -> [u16; N] {
        requests.map(|request| self.ann.send(request).status)
    }
}

fn get(path: &str) -> Request {
    Request::new("GET", path)
}

fn put(path: &str) -> Request {
    Request::new("PUT", path)
}

fn copy(source: &str) -> Request {
    put("/bucket/copy").header("x-amz-copy-source", source)
}

fn allowing(action: &str) -> String {
    statement("Allow", action, "*")
}

/// Returns a statement that applies if a condition key has a value.
fn conditional(effect: &str, action: &str, key: &str, value: &str) -> String {
    let statement = statement(effect, action, "*");
    format!("{statement},'Condition':{{'ForAnyValue:StringEquals':{{'{key}':'{value}'}}}}")
}
