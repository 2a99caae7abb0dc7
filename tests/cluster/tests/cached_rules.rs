//! Requests through a gateway that has cached a bucket's rules from before a change.

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::request::Request;

use crate::fixture::runtime;

const ENABLE_ACLS: &str = "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>";

const DENY_WRITES: &str = r#"{"Version": "2012-10-17", "Statement": [
    {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::photos/*"}]}"#;

#[test]
fn write_whose_acl_needs_the_new_rules_is_also_authorized_by_them() {
    let arguments = ["--meta=1", "--storage=1", "--gateways=2", "--profile=1+0"];
    let cluster = Cluster::start("cached-rules", &arguments);
    let (clients, runtime) = (cluster.clients(), runtime());
    let (changing, caching) = (&clients[0], &clients[1]);
    let status =
        |client: &S3Client, request| runtime.block_on(client.send(request)).unwrap().status;
    let bucket = || Request::new("PUT", "/photos");
    assert_eq!(status(changing, bucket()), 200);
    assert_eq!(
        status(caching, Request::key("PUT", "photos", "before")),
        200
    );

    let enable_acls = bucket().query("ownershipControls", "").body(ENABLE_ACLS);
    assert_eq!(status(changing, enable_acls), 200);
    let deny_writes = bucket().query("policy", "").body(DENY_WRITES);
    assert_eq!(status(changing, deny_writes), 204);

    let write = Request::key("PUT", "photos", "after").header("x-amz-acl", "public-read");
    assert_eq!(status(caching, write), 403);
    assert_eq!(
        status(changing, Request::key("GET", "photos", "after")),
        404
    );
    cluster.finish(&[]);
}
