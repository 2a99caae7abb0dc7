//! Requests through a gateway that has cached a bucket's rules from before a change. In each test, the cached
//! rules grant a permission that was revoked, and another part of the request makes the gateway fetch the
//! current rules.

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::request::Request;
use tokio::runtime::Runtime;

use crate::fixture::{runtime, start_cluster};

const BUCKET: &str = "photos";

const ENABLE_ACLS: &str = "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>";

/// Cluster with one bucket. Its settings are changed through one gateway, and cached by the other.
struct Gateways {
    cluster: Cluster,
    changing: S3Client,
    caching: S3Client,
    runtime: Runtime,
}

impl Gateways {
    fn start() -> Self {
        let arguments = ["--meta=1", "--storage=1", "--gateways=2", "--profile=1+0"];
        let cluster = start_cluster("cached-rules", &arguments);
        let mut clients = cluster.clients();
        let gateways = Self {
            cluster,
            changing: clients.remove(0),
            caching: clients.remove(0),
            runtime: runtime(),
        };
        gateways.change(bucket("PUT"));
        gateways
    }

    fn change(&self, request: Request) {
        let response = self.runtime.block_on(self.changing.send(request)).unwrap();
        assert!(response.status < 300, "{}", response.text());
    }

    /// Replaces the bucket's policy by one that denies `action` on the keys that match `pattern`.
    fn deny(&self, action: &str, pattern: &str) {
        let policy = serde_json::json!({"Version": "2012-10-17", "Statement": [{
            "Effect": "Deny",
            "Principal": "*",
            "Action": action,
            "Resource": format!("arn:aws:s3:::{BUCKET}/{pattern}"),
        }]});
        self.change(bucket("PUT").query("policy", "").body(policy.to_string()));
    }

    /// Sends a request through the caching gateway, and returns the status of the response.
    fn status(&self, request: Request) -> u16 {
        let response = self.runtime.block_on(self.caching.send(request));
        response.unwrap().status
    }
}

fn bucket(method: &'static str) -> Request {
    Request::new(method, format!("/{BUCKET}"))
}

fn object(method: &'static str, key: &str) -> Request {
    Request::key(method, BUCKET, key)
}

#[test]
fn revoked_write_is_denied_when_its_acl_or_its_tags_need_the_new_rules() {
    for (header, value) in [("x-amz-acl", "public-read"), ("x-amz-tagging", "a=b")] {
        let gateways = Gateways::start();
        gateways.deny("s3:PutObjectTagging", "*");
        assert_eq!(gateways.status(object("PUT", "before")), 200);

        let enable_acls = bucket("PUT").query("ownershipControls", "");
        gateways.change(enable_acls.body(ENABLE_ACLS));
        gateways.deny("s3:PutObject", "*");

        let write = object("PUT", "after").header(header, value);
        assert_eq!(gateways.status(write), 403, "{header}");
        assert_eq!(gateways.status(object("GET", "after")), 404, "{header}");
        gateways.cluster.finish(&[]);
    }
}

#[test]
fn revoked_deletion_is_denied_when_another_entry_needs_the_new_rules() {
    let etag_of_empty_object = "<ETag>d41d8cd98f00b204e9800998ecf8427e</ETag>";
    // The second entry causes the refresh: by a denial in the first case, and by a look-up in the second.
    for (denied_before, condition) in [("second", ""), ("other", etag_of_empty_object)] {
        let gateways = Gateways::start();
        gateways.deny("s3:DeleteObject", denied_before);
        for key in ["first", "second"] {
            assert_eq!(gateways.status(object("PUT", key)), 200);
        }

        gateways.deny("s3:DeleteObject", "first");

        let document = format!(
            "<Delete><Object><Key>first</Key></Object><Object><Key>second</Key>{condition}</Object></Delete>"
        );
        let delete = bucket("POST")
            .query("delete", "")
            .header("content-md5", md5_base64(document.as_bytes()));
        assert_eq!(gateways.status(delete.body(document)), 200);
        let statuses = ["first", "second"].map(|key| gateways.status(object("GET", key)));
        assert_eq!(statuses, [200, 404], "{condition}");
        gateways.cluster.finish(&[]);
    }
}
