//! Access logs: their lines, and the rules for their targets.

mod delivery;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::Server;
use cairn_dev_tests::{wait, xml};

use crate::encryption_keys::TIMEOUT;
use crate::fixture::{BUCKET, one_disk_server};
use crate::wire::{Protocol, Wire};

const LOGS: &str = "logs";
const BAD_TARGET: &str = "InvalidTargetBucketForLogging";

/// Starts a server on which [`BUCKET`] is logged, with further elements in the configuration.
pub(crate) fn start(
    label: &str,
    environment: &[(&str, &str)],
    elements: &str,
) -> (Scratch, Server, Caller) {
    let (scratch, server) = one_disk_server(label, environment);
    let root = server.root();
    root.send(on_bucket("PUT", BUCKET)).ok();
    create_target(&root, LOGS);
    configure(&root, LOGS, elements).ok();
    (scratch, server, root)
}

fn on_bucket(method: &'static str, bucket: &str) -> Request {
    Request::new(method, format!("/{bucket}"))
}

fn with_document(request: Request, name: &str, document: String) -> Request {
    request
        .query(name, "")
        .header("content-md5", md5_base64(document.as_bytes()))
        .body(document)
}

pub(crate) fn put(key: &str) -> Request {
    Request::key("PUT", BUCKET, key).body("12345")
}

pub(crate) fn delete_all(keys: &[&str]) -> Request {
    let objects = keys.join("</Key></Object><Object><Key>");
    let document = format!("<Delete><Object><Key>{objects}</Key></Object></Delete>");
    with_document(on_bucket("POST", BUCKET), "delete", document)
}

fn create_with_delivery_acl(bucket: &str) -> Request {
    let create = on_bucket("PUT", bucket).header("x-amz-object-ownership", "ObjectWriter");
    create.header("x-amz-acl", "log-delivery-write")
}

fn create_target(owner: &Caller, target: &str) {
    owner.send(on_bucket("PUT", target)).ok();
    allow_source(owner, target, BUCKET);
}

fn allow_source(owner: &Caller, target: &str, source: &str) {
    let allow = statement(
        "Allow",
        "s3:PutObject",
        &format!("arn:aws:s3:::{target}/log/*"),
    );
    let allow = format!(
        "{allow},'Principal':{{'Service':'logging.s3.amazonaws.com'}},\
         'Condition':{{'ArnLike':{{'aws:SourceArn':'arn:aws:s3:::{source}'}}}}"
    );
    owner.put_bucket_policy(target, &document(&[allow]));
}

fn configuration(source: &str, target: &str, elements: &str) -> Request {
    let document = format!(
        "<BucketLoggingStatus><LoggingEnabled><TargetBucket>{target}</TargetBucket>\
         <TargetPrefix>log/</TargetPrefix>{elements}</LoggingEnabled></BucketLoggingStatus>"
    );
    with_document(on_bucket("PUT", source), "logging", document)
}

fn configure(caller: &Caller, target: &str, elements: &str) -> Response {
    caller.send(configuration(BUCKET, target, elements))
}

fn flush_request() -> Request {
    on_bucket("POST", BUCKET).query("logging", "")
}

/// Returns the texts of all log objects, in the order of their keys.
fn log_objects(owner: &Caller, target: &str) -> Vec<String> {
    let listed = owner.send(on_bucket("GET", target).query("prefix", "log/"));
    let read = |key: String| owner.send(Request::key("GET", target, &key)).ok().text();
    xml::texts(&listed.ok().body, "Key")
        .into_iter()
        .map(read)
        .collect()
}

/// Closes the log until it contains `wanted`, and returns all of it.
pub(crate) fn log_with(root: &Caller, wanted: &str) -> String {
    let log = wait::poll(TIMEOUT, || {
        root.send(flush_request()).ok();
        Some(log_objects(root, LOGS).concat()).filter(|log| log.contains(wanted))
    });
    log.expect("the request is logged")
}

/// Splits a line at the spaces outside quotes and brackets.
fn fields(line: &str) -> Vec<&str> {
    let mut is_inside = false;
    let ends_field = |letter| {
        is_inside ^= matches!(letter, '"' | '[' | ']');
        letter == ' ' && !is_inside
    };
    line.split(ends_field).collect()
}

/// Returns some fields, counted from 1, of each line of a request.
fn logged(root: &Caller, response: &Response, numbers: &[usize]) -> Vec<String> {
    let id = response.header("x-amz-request-id").unwrap();
    let select = |line| {
        let fields = fields(line);
        assert_eq!(fields.len(), 27, "{line}");
        numbers
            .iter()
            .map(|number| fields[number - 1])
            .collect::<Vec<_>>()
            .join(" ")
    };
    let log = log_with(root, id);
    log.lines()
        .filter(|line| line.contains(id))
        .map(select)
        .collect()
}

#[test]
fn rename_has_a_line_for_each_key() {
    let (_scratch, _server, root) = start("log-rename", &[], "");
    root.send(put("a")).ok();
    let renamed = root.send(crate::shared_data::rename(BUCKET, "a", "b"));
    assert_eq!(
        logged(&root, &renamed, &[7, 8, 13]),
        [
            "REST.PUT.RENAME_OBJECT_SOURCE a 5",
            "REST.PUT.RENAME_OBJECT b 5"
        ]
    );
}

#[test]
fn each_request_has_its_operation_result_and_bytes() {
    let (_scratch, _server, root) = start("log-lines", &[], "");
    let get = || Request::key("GET", BUCKET, "a b");
    let copy = Request::key("PUT", BUCKET, "c").header("x-amz-copy-source", "bucket/a%20b");
    let check = |request, numbers: &[usize], expected: &[&str]| {
        assert_eq!(logged(&root, &root.send_as_is(request), numbers), expected);
    };
    let result = [7, 8, 10, 11, 12, 13];
    check(
        root.sign(put("a b")),
        &result,
        &["REST.PUT.OBJECT a%20b 200 - - 5"],
    );
    check(
        root.sign(get().header("range", "bytes=1-2")),
        &result,
        &["REST.GET.OBJECT a%20b 206 - 2 5"],
    );
    check(
        root.sign(copy),
        &[7, 8, 13],
        &["REST.COPY.OBJECT_GET a%20b 5", "REST.COPY.OBJECT c 5"],
    );
    check(
        root.upload_form(BUCKET, "form"),
        &[7, 8, 10],
        &["REST.POST.OBJECT form 204"],
    );
    check(
        root.presign(get()),
        &[2, 4, 20, 22],
        &["bucket 127.0.0.1 SigV4 QueryString"],
    );
    let deleted = [
        "REST.POST.MULTI_OBJECT_DELETE - 200",
        "BATCH.DELETE.OBJECT c 204",
        "BATCH.DELETE.OBJECT form 204",
    ];
    check(root.sign(delete_all(&["c", "form"])), &[7, 8, 10], &deleted);

    let user = root.create_user("ann");
    check(
        user.sign(get()),
        &[5, 10, 11],
        &[&format!("{} 403 AccessDenied", user.arn())],
    );
    let mistyped = root.with_key(&root.signer.access_key, "wrong");
    check(
        mistyped.sign(get()),
        &[5, 9, 11],
        &["- \"GET /bucket/a%20b HTTP/1.1\" SignatureDoesNotMatch"],
    );
}

#[test]
fn line_describes_the_connection() {
    let wire = Wire::start_with("log-tls", Protocol::Http2OverTls, |options| options);
    wire.ok(create_with_delivery_acl(BUCKET));
    wire.ok(configuration(BUCKET, BUCKET, ""));
    wire.ok(put("key"));
    let key = wire.ok(flush_request()).field("FlushedLoggingObject");
    let log = wire.ok(Request::key("GET", BUCKET, &key)).text();
    let line = fields(log.lines().last().unwrap());
    assert_eq!(
        [line[8], line[23]],
        ["\"PUT /bucket/key HTTP/2.0\"", "TLSv1.3"]
    );
    assert!(line[20].starts_with("TLS_"), "{log}");
}

#[test]
fn unsuitable_targets_are_refused() {
    let (_scratch, server, root) = start("log-targets", &[], "");
    create_target(&server.add_standalone_user("bob"), "foreign");

    root.send(on_bucket("PUT", "locked").header("x-amz-bucket-object-lock-enabled", "true"))
        .ok();
    allow_source(&root, "locked", BUCKET);
    for (target, cause) in [
        ("missing", "does not exist"),
        ("foreign", "same owner"),
        ("locked", "Object Lock"),
    ] {
        let refused = configure(&root, target, "");
        refused.assert_error(400, BAD_TARGET);
        assert!(refused.text().contains(cause), "{}", refused.text());
    }
    let filter = "<Filter><S3Key><FilterRule><Name>prefix</Name><Value>a</Value></FilterRule></S3Key></Filter>";
    configure(&root, LOGS, filter).assert_error(400, "InvalidArgument");
    let stored = root.send(on_bucket("GET", BUCKET).query("logging", ""));
    assert_eq!(stored.field("TargetBucket"), LOGS);
}

#[test]
fn acl_admits_the_delivery_and_grants_open_the_encrypted_log_objects() {
    let (_scratch, server, root) = start("log-grants", &[], "");
    let bob = server.add_standalone_user("bob");
    let grants = "<TargetGrants><Grant><Grantee xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" \
        xsi:type=\"CanonicalUser\"><ID>bob</ID></Grantee><Permission>READ</Permission></Grant></TargetGrants>";
    configure(&root, LOGS, grants).assert_error(400, "AccessControlListNotSupported");
    root.send(create_with_delivery_acl("shared")).ok();
    configure(&root, "shared", grants).ok();
    root.send(put("key")).ok();
    let key = root.send(flush_request()).field("FlushedLoggingObject");
    let read = bob.send(Request::key("GET", "shared", &key));
    assert!(read.ok().text().contains("REST.PUT.OBJECT key"));
    assert_eq!(read.header("x-amz-server-side-encryption"), Some("AES256"));
}

#[test]
fn lines_beyond_the_size_of_one_command_arrive_in_order() {
    let (_scratch, _server, root) = start("log-large", &[], "");
    let keys: Vec<_> = (0..1000).map(|number| format!("{number:01024}")).collect();
    let response = root.send(delete_all(
        &keys.iter().map(String::as_str).collect::<Vec<_>>(),
    ));
    assert_eq!(logged(&root, response.ok(), &[8])[1..], keys);
}
