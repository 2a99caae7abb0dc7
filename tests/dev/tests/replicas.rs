//! The receiving side of replication, and the checks of `PutBucketReplication`.

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

use crate::fixture::one_disk_server;

const STATUS: &str = "x-amz-replication-status";

fn version_id(order: u64) -> String {
    format!("{order:016x}{:016x}", 7)
}

fn object(method: &'static str) -> Request {
    Request::key(method, "copy", "key")
}

fn replica(request: Request, order: u64) -> Request {
    request
        .header("x-amz-cairn-replica-version", version_id(order))
        .header("x-amz-cairn-replica-modified", "1700000000000")
}

fn versioning(bucket: &str, status: &str) -> Request {
    let body =
        format!("<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>");
    Request::new("PUT", format!("/{bucket}"))
        .query("versioning", "")
        .body(body)
}

fn create_versioned(owner: &Caller, bucket: &str) {
    owner.send(Request::new("PUT", format!("/{bucket}"))).ok();
    owner.send(versioning(bucket, "Enabled")).ok();
}

fn create_locked(owner: &Caller, bucket: &str) {
    let create = Request::new("PUT", format!("/{bucket}"));
    owner
        .send(create.header("x-amz-bucket-object-lock-enabled", "true"))
        .ok();
}

fn put_rule(source: &str, prefix: &str, destination: &str) -> Request {
    Request::new("PUT", format!("/{source}")).query("replication", "").body(format!(
        "<ReplicationConfiguration><Rule><Prefix>{prefix}</Prefix><Status>Enabled</Status>\
         <Destination><Bucket>arn:aws:s3:::{destination}</Bucket></Destination></Rule></ReplicationConfiguration>"
    ))
}

#[test]
fn replicas_keep_their_identity_and_order_however_they_arrive() {
    let (_scratch, server) = one_disk_server("replicas-order", &[]);
    let root = server.root();
    root.send(Request::new("PUT", "/copy")).ok();
    root.send(replica(object("PUT"), 1))
        .assert_error(409, "InvalidBucketState");
    root.send(versioning("copy", "Enabled")).ok();
    for (method, order) in [
        ("PUT", 3),
        ("PUT", 1),
        ("DELETE", 2),
        ("PUT", 3),
        ("DELETE", 2),
    ] {
        let response = root.send(replica(object(method), order));
        assert_eq!(
            response.ok().header("x-amz-version-id"),
            Some(&*version_id(order))
        );
    }
    let head = root.send(object("HEAD"));
    assert_eq!(head.header(STATUS), Some("REPLICA"));
    assert_eq!(
        head.header("last-modified"),
        Some("Tue, 14 Nov 2023 22:13:20 GMT")
    );

    let rival = replica(object("PUT"), 3).with(
        "x-amz-cairn-replica-version",
        version_id(3).replace('7', "8"),
    );
    let delete = |order| object("DELETE").query("versionId", version_id(order));
    let copy = || {
        object("PUT")
            .header("x-amz-copy-source", "copy/key")
            .header("x-amz-metadata-directive", "REPLACE")
    };
    for (request, status, code) in [
        (rival, 409, "ReplicaConflict"),
        (replica(object("PUT"), u64::MAX), 400, "ReplicaFromFuture"),
        (replica(delete(1), 3), 400, "InvalidRequest"),
        (
            replica(delete(1).header("if-match", "*"), 1),
            400,
            "InvalidRequest",
        ),
        (replica(copy(), 4), 400, "InvalidRequest"),
    ] {
        root.send(request).assert_error(status, code);
    }
    root.send_as_is(replica(root.presign(object("PUT")), 4))
        .assert_error(403, "AccessDenied");
    let versions = || {
        xml::texts(
            &root
                .send(Request::new("GET", "/copy").query("versions", ""))
                .body,
            "VersionId",
        )
    };
    assert_eq!(versions(), [3, 2, 1].map(version_id));

    root.send(replica(delete(1), 1)).ok();
    assert_eq!(versions(), [3, 2].map(version_id));
    root.send(copy()).ok();
    assert_eq!(root.send(object("HEAD")).ok().header(STATUS), None);
}

#[test]
fn newest_settings_win_but_never_weaken_a_compliance_lock() {
    let (_scratch, server) = one_disk_server("replicas-settings", &[]);
    let root = server.root();
    create_locked(&root, "copy");
    let retained = |request, year: u32| {
        replica(request, 1)
            .header("x-amz-object-lock-mode", "COMPLIANCE")
            .header(
                "x-amz-object-lock-retain-until-date",
                format!("{year}-01-01T00:00:00Z"),
            )
    };
    let named = |method| {
        object(method)
            .query("versionId", version_id(1))
            .header("x-amz-bypass-governance-retention", "true")
    };
    let change = |time: u32, year| {
        let tags = format!(
            "<Tagging><TagSet><Tag><Key>time</Key><Value>{time}</Value></Tag></TagSet></Tagging>"
        );
        let request = named("PUT")
            .query("tagging", "")
            .body(tags)
            .header(
                "x-amz-cairn-replica-settings-changed",
                format!("170000000000{time}"),
            )
            .header("x-amz-cairn-replica-lock", "REPLACE");
        root.send(retained(request, year))
    };
    root.send(retained(object("PUT"), 2024)).ok();
    change(2, 2090).ok();
    change(1, 2090).ok();
    change(3, 2080).assert_error(403, "AccessDenied");
    root.send(replica(named("DELETE"), 1))
        .assert_error(403, "AccessDenied");

    assert_eq!(
        root.send(object("GET").query("tagging", "")).field("Value"),
        "2"
    );
    let retention = root.send(object("GET").query("retention", ""));
    assert!(retention.field("RetainUntilDate").starts_with("2090"));
}

#[test]
fn rules_need_suitable_buckets_and_keep_versioning_enabled() {
    let (_scratch, server) = one_disk_server("replicas-buckets", &[]);
    let root = server.root();
    root.send(Request::new("PUT", "/plain")).ok();
    create_versioned(&root, "source");
    create_locked(&root, "locked");
    for (source, destination, reason) in [
        ("source", "absent", "must exist"),
        ("source", "plain", "must have versioning"),
        ("source", "source", "cannot be the same"),
        ("locked", "source", "must have Object Lock"),
    ] {
        let response = root.send(put_rule(source, "", destination));
        response.assert_error(400, "InvalidRequest");
        assert!(response.text().contains(reason), "{}", response.text());
    }
    root.send(put_rule("source", "", "locked")).ok();
    root.send(versioning("source", "Suspended"))
        .assert_error(409, "InvalidBucketState");
    root.send(Request::new("DELETE", "/source").query("replication", ""))
        .ok();
    root.send(versioning("source", "Suspended")).ok();
}

#[test]
fn permission_for_notifications_does_not_shrink_the_feed_of_a_replicated_bucket() {
    let (_scratch, server) = one_disk_server("replicas-feed", &[]);
    let root = server.root();
    create_versioned(&root, "source");
    create_versioned(&root, "copy");
    root.send(put_rule("source", "", "copy")).ok();
    let raised = server.admin(&["bucket", "feed", "source", "--max-bytes", "8GiB"]);
    assert!(raised.status.success(), "{}", raised.stderr);
    let user = root.create_user("user");
    let grant = statement("Allow", "s3:PutBucketNotification", "*");
    root.put_policy("User", "user", &document(&[grant]));

    let feed = |method: &'static str| Request::new(method, "/source").query("change-feed", "");
    for request in [feed("PUT").body(r#"{"max_bytes": 65536}"#), feed("DELETE")] {
        user.send(request).assert_error(403, "AccessDenied");
    }
    user.send(feed("PUT").body(r#"{"retention_seconds": 60}"#))
        .ok();
    root.send(feed("DELETE")).ok();
}

#[test]
fn only_a_sender_that_a_policy_names_stores_replicas() {
    let (_scratch, server) = one_disk_server("replicas-sender", &[]);
    let root = server.root();
    create_versioned(&root, "copy");
    root.send(replica(object("PUT"), 1)).ok();
    let upload = root
        .send(replica(object("POST").query("uploads", ""), 2))
        .field("UploadId");
    let requests = || {
        let named = |method| object(method).query("versionId", version_id(1));
        [
            replica(object("PUT"), 3),
            replica(object("POST").query("uploads", ""), 4),
            object("PUT")
                .query("uploadId", &upload)
                .query("partNumber", "1"),
            replica(object("DELETE"), 5),
            replica(
                named("PUT")
                    .query("tagging", "")
                    .body("<Tagging><TagSet/></Tagging>"),
                1,
            ),
            replica(named("DELETE"), 1),
        ]
    };
    let [wide, named] =
        ["s3:*", "s3:Replicate*"].map(|action| statement("Allow", action, "arn:aws:s3:::copy/*"));
    let user = root.create_user("user");
    root.put_policy("User", "user", &document(&[&wide]));
    // Another account cannot name its own users.
    let other = server.add_account("other", "444455556666");
    let guest = other.create_user("guest");
    other.put_policy("User", "guest", &document(&[&wide, &named]));
    root.put_bucket_policy(
        "copy",
        &document(&[format!("{wide},'Principal':{{'AWS':'444455556666'}}")]),
    );
    for caller in [&user, &guest] {
        for request in requests() {
            let response = caller.send(request);
            response.assert_error(409, "InvalidBucketState");
            assert!(response.text().contains("by name"));
        }
    }
    root.put_policy("User", "user", &document(&[wide, named]));
    for request in requests() {
        user.send(request).ok();
    }

    let stranger = server.add_standalone_user("stranger");
    create_versioned(&stranger, "foreign");
    stranger
        .send(put_rule("foreign", "", "copy"))
        .assert_error(403, "AccessDenied");
}

#[test]
fn sealed_replica_needs_the_envelope_of_a_customer_key_and_whole_packages() {
    let (_scratch, server) = one_disk_server("replicas-sealed", &[]);
    let root = server.root();
    create_versioned(&root, "copy");
    let sealed = |request: Request, key: &str| {
        request
            .header("x-amz-cairn-replica-sealed-key", key)
            .header("x-amz-server-side-encryption-customer-algorithm", "AES256")
    };
    let put = |key, len| sealed(replica(object("PUT"), 1), key).body(vec![0; len]);
    root.send(put("AwAAAAAA", 33)).ok();
    for (request, code) in [
        (put("AQAAAAAA", 33), "InvalidArgument"),
        (put("AwAAAAAA", 32), "InvalidRequest"),
        (sealed(object("PUT"), "AwAAAAAA"), "InvalidRequest"),
        (sealed(object("GET"), "AwAAAAAB"), "InvalidRequest"),
    ] {
        root.send(request).assert_error(400, code);
    }
}
