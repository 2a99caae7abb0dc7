//! S3 requests of IAM users and sessions, which share the owner id of their account's root, but not its rights.

mod condition_matrix;
mod cost;
mod denials;
mod disclosure;
mod empty_values;
mod key_terms;
mod keys;
mod owners;
mod renames;
mod revocation;
mod tags;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::checksum::md5_base64;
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

/// Sets a body with its MD5.
fn with_document(request: Request, document: &str) -> Request {
    request
        .header("content-md5", md5_base64(document.as_bytes()))
        .body(document.to_owned())
}

fn delete_objects(bucket: &str, keys: &[&str]) -> Request {
    let keys = keys.join("</Key></Object><Object><Key>");
    with_document(
        Request::new("POST", bucket).query("delete", ""),
        &format!("<Delete><Object><Key>{keys}</Key></Object></Delete>"),
    )
}

fn default_kms_key(bucket: &str, id: &str) -> Request {
    put(bucket).query("encryption", "").body(format!(
        "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
         <SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>{id}</KMSMasterKeyID>\
         </ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
    ))
}

/// Returns a statement of a bucket policy about all callers and all objects of `bucket`.
fn for_everybody(effect: &str, action: &str, bucket: &str) -> String {
    statement(effect, action, &format!("arn:aws:s3:::{bucket}/*")) + ",'Principal':'*'"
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
