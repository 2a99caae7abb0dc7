//! Names and contents of events.

use bytes::Bytes;
use cairn_dev_tests::checksum::{md5_base64, md5_hex};
use cairn_dev_tests::lifecycle;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::webhook::rule;
use serde_json::json;

use super::{BUCKET, CREATED, Fixture, HOOK, on_bucket};
use crate::fixture::runtime;

const MINIO: &str = "arn:minio:sqs:us-east-1:OTHER:webhook";

fn with_document(request: Request, name: &str, document: &'static str) -> Request {
    request
        .query(name, "")
        .header("content-md5", md5_base64(document.as_bytes()))
        .body(document)
}

#[test]
fn message_has_the_format_of_the_server_in_the_arn() {
    let fixture = Fixture::start(&[]);
    let aws = rule("arn:aws:sqs:us-east-1:000000000000:hook", CREATED, "")
        .replace("<Queue>", "<Id>\"x\"</Id><Queue>");
    fixture.configure(&[aws, rule(MINIO, CREATED, "")]);
    let owner = fixture.send(Request::new("GET", "/")).field("ID");
    let caller = fixture.root.sts("GetCallerIdentity", &[]).field("UserId");
    let put = fixture.put("a b/\"é+@\n");

    let record = fixture.hook.records(1).remove(0);
    let time = &record["eventTime"];
    let sequencer = &record["s3"]["object"]["sequencer"];
    let age = jiff::Timestamp::now().duration_since(time.as_str().unwrap().parse().unwrap());
    assert_eq!((age.as_hours(), sequencer.as_str().unwrap().len()), (0, 16));
    let expected = json!({"Records": [{
        "eventVersion": "2.1", "eventSource": "aws:s3", "awsRegion": "us-east-1", "eventTime": time,
        "eventName": "ObjectCreated:Put",
        "userIdentity": {"principalId": caller},
        "requestParameters": {"sourceIPAddress": "127.0.0.1"},
        "responseElements": {
            "x-amz-request-id": put.header("x-amz-request-id"), "x-amz-id-2": put.header("x-amz-id-2"),
        },
        "s3": {
            "s3SchemaVersion": "1.0", "configurationId": "\"x\"",
            "bucket": {"name": BUCKET, "ownerIdentity": {"principalId": owner}, "arn": "arn:aws:s3:::bucket"},
            "object": {"key": "a+b/%22%C3%A9%2B%40%0A", "size": 3, "eTag": md5_hex(b"abc"), "sequencer": sequencer},
        },
    }]});
    assert_eq!(fixture.hook.posts()[1].json, expected);

    assert_eq!(
        fixture.other.events(1),
        ["s3:ObjectCreated:Put a+b%2F%22%C3%A9%2B%40%0A"]
    );
    let first = fixture.other.posts().remove(0).json;
    assert_eq!(
        [&first["EventName"], &first["Key"]],
        ["s3:ObjectCreated:Put", "bucket/a b/\"é+@\n"]
    );
}

#[test]
fn each_successful_request_has_its_event() {
    let fixture = Fixture::start(&[]);
    let versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    fixture.send(with_document(on_bucket("PUT"), "versioning", versioning));
    fixture.put("key");
    fixture.configure(&[rule(
        HOOK,
        "ObjectCreated:* ObjectRemoved:* ObjectTagging:* ObjectAccessed:*",
        "k",
    )]);
    let on_key = |method| Request::key(method, BUCKET, "key");

    fixture.put("unselected");
    assert_eq!(
        fixture
            .root
            .send(on_key("PUT").header("if-none-match", "*"))
            .status,
        412
    );
    let put = fixture.put("key");
    fixture.send(on_key("PUT").header("x-amz-copy-source", "bucket/unselected"));
    assert_eq!(
        fixture
            .root
            .send_as_is(fixture.root.upload_form(BUCKET, "key"))
            .status,
        204
    );
    runtime().block_on(
        fixture
            .server
            .client()
            .put_parts(BUCKET, "key", &[Bytes::from("part")]),
    );
    let tags = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
    fixture.send(with_document(on_key("PUT"), "tagging", tags));
    fixture.send(on_key("DELETE").query("tagging", ""));
    let deleted = fixture.send(on_key("DELETE"));
    assert_eq!(fixture.root.send(on_key("GET")).status, 404);
    let [version, marker] =
        [&put, &deleted].map(|response| response.header("x-amz-version-id").unwrap());
    fixture.send(on_key("DELETE").query("versionId", marker));
    fixture.send(on_key("HEAD"));
    fixture.send(on_key("GET"));

    let expected = "Created:Put Created:Copy Created:Post Created:CompleteMultipartUpload Tagging:Put \
                    Tagging:Delete Removed:DeleteMarkerCreated Removed:Delete Accessed:Head Accessed:Get";
    let expected: Vec<_> = expected
        .split(' ')
        .map(|name| format!("Object{name} key"))
        .collect();
    assert_eq!(fixture.hook.events(expected.len()), expected);
    let records = fixture.hook.records(0);
    let member = |name| json!([0, 6, 7].map(|index| &records[index]["s3"]["object"][name]));
    assert_eq!(member("versionId"), json!([version, marker, marker]));
    assert_eq!(member("size"), json!([3, null, null]));
    assert_eq!(member("eTag"), json!([md5_hex(b"abc"), md5_hex(b""), null]));
}

#[test]
fn expiration_is_an_event_of_the_service() {
    let fixture = Fixture::start(&[("CAIRN_LIFECYCLE_DAY", "1s")]);
    fixture.configure(&[
        rule(HOOK, "ObjectRemoved:* LifecycleExpiration:*", ""),
        rule(MINIO, "ObjectRemoved:*", ""),
    ]);
    fixture.put("old");
    let expiration = lifecycle::prefix_rule("", &lifecycle::expire_after(1));
    fixture.send(lifecycle::put_rules(BUCKET, &[expiration]));

    assert_eq!(fixture.hook.events(1), ["LifecycleExpiration:Delete old"]);
    assert_eq!(fixture.other.events(1), ["s3:ObjectRemoved:Delete old"]);
    assert_eq!(
        fixture.hook.records(1)[0]["userIdentity"]["principalId"],
        "s3.amazonaws.com"
    );
}

#[test]
fn records_for_minio_have_the_headers_of_their_own_version() {
    let fixture = Fixture::start(&[]);
    fixture.configure(&[rule(MINIO, CREATED, "*e*y")]);
    fixture.other.reject(Some("first-key"));
    fixture.put("first-key");
    fixture.other.wait_for_rejections(1);
    fixture.put("unselected");
    let put = Request::key("PUT", BUCKET, "first-key").header("content-type", "video/mp4");
    fixture.send(put.header("x-amz-meta-my-room", "7"));
    fixture.other.reject(None);

    let records = fixture.other.records(2);
    let [replaced, current] = [0, 1].map(|index| &records[index]["s3"]["object"]);
    assert_eq!(current["contentType"], "video/mp4");
    assert_eq!(
        current["userMetadata"],
        json!({"content-type": "video/mp4", "X-Amz-Meta-My-Room": "7"})
    );
    assert_ne!(replaced["contentType"].as_str().unwrap(), "video/mp4");
}

#[test]
fn tagging_event_for_aws_has_no_sequencer() {
    let fixture = Fixture::start(&[]);
    fixture.configure(&[rule(
        "arn:aws:sqs:us-east-1:000000000000:hook",
        "ObjectTagging:*",
        "",
    )]);
    fixture.put("key");
    let tags = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
    fixture.send(with_document(
        Request::key("PUT", BUCKET, "key"),
        "tagging",
        tags,
    ));
    assert_eq!(
        fixture.hook.records(1)[0]["s3"]["object"],
        json!({"key": "key", "eTag": md5_hex(b"abc")})
    );
}
