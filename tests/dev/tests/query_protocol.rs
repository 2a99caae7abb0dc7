//! IAM and STS on the S3 endpoint: forms of requests, signatures, errors and metrics.

use cairn_dev_tests::caller::query_request;
use cairn_dev_tests::checksum::sha256_hex;
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::SigningTime;

use crate::fixture::one_disk_server;

fn identity_in_query(method: &'static str) -> Request {
    Request::new(method, "/")
        .service("sts")
        .query("Action", "GetCallerIdentity")
        .query("Version", "2011-06-15")
}

fn create_user(name: &str) -> Request {
    query_request("iam", "CreateUser", &[("UserName", name)])
}

#[track_caller]
fn assert_query_error(response: &Response, status: u16, code: &str) {
    response.assert_error(status, code);
    assert!(response.text().starts_with("<ErrorResponse"));
    assert_eq!(
        response.header("x-amz-request-id"),
        Some(&*response.field("RequestId"))
    );
}

#[test]
fn parameters_come_in_a_form_or_the_query_signed_for_any_region() {
    let (_scratch, server) = one_disk_server("query-forms", &[]);
    let user = server.root().create_user("ann");
    let mut session = user.with_credentials(&user.sts("GetSessionToken", &[]));
    for region in ["us-east-1", "aws-global", ""] {
        session.signer.region = region.into();
        for request in [
            session.sign(query_request("sts", "GetCallerIdentity", &[])),
            session.sign(identity_in_query("POST")),
            session.sign(identity_in_query("GET")),
            session.presign(identity_in_query("GET")),
        ] {
            assert_eq!(
                session.send_as_is(request).field("Arn"),
                "arn:aws:iam::000000000000:user/ann"
            );
        }
    }
    assert_query_error(&user.iam("ListUsers", &[]), 403, "AccessDenied");
    assert_query_error(&user.iam("Invented", &[]), 400, "InvalidAction");
    let scrape = server.scrape();
    for (operation, status, count) in [
        ("GetCallerIdentity", "200", 12),
        ("ListUsers", "403", 1),
        ("unknown", "400", 1),
    ] {
        let labels = [("operation", operation), ("status", status)];
        assert_eq!(scrape.count("cairn_http_requests_total", &labels), count);
    }
}

#[test]
fn signature_must_be_for_the_service_and_cover_all_parameters() {
    let (_scratch, server) = one_disk_server("query-signatures", &[]);
    let root = server.root();
    let ann = || create_user("ann");
    let ben = create_user("ben").body;
    let host = root.address.to_string();
    let long_ago = SigningTime::now().shifted(-3_600);
    let with_hash = ann().payload(&sha256_hex(&ann().body));
    let mismatch = (403, "SignatureDoesNotMatch");
    let incomplete = (400, "IncompleteSignature");
    let unknown = (403, "InvalidClientTokenId");
    for (request, (status, code)) in [
        (ann(), (403, "MissingAuthenticationToken")),
        (root.sign(ann().service("s3")), incomplete),
        (root.sign(ann().service("sts")), incomplete),
        (
            root.sign(identity_in_query("GET").service("iam")),
            incomplete,
        ),
        (
            ann().header("authorization", "AWS key:c2lnbmF0dXJl"),
            incomplete,
        ),
        (root.sign(ann()).body(ben.clone()), mismatch),
        (root.sign(ann()).query("Path", "/added/"), mismatch),
        (root.sign(with_hash.clone()).body(ben), mismatch),
        (root.sign(ann().unsigned()), mismatch),
        (
            root.presign(identity_in_query("POST")).body("Added=1"),
            mismatch,
        ),
        (root.with_key("nobody", "secret").sign(ann()), unknown),
        (
            root.sign(ann().header("x-amz-security-token", "token")),
            unknown,
        ),
        (
            ann().signed_at(&root.signer, &host, long_ago).0,
            (400, "RequestExpired"),
        ),
    ] {
        assert_query_error(&root.send_as_is(request), status, code);
    }
    assert!(!root.iam("ListUsers", &[]).ok().text().contains("UserName"));
    root.send(with_hash).ok();

    for service in ["iam", "sts"] {
        let request = Request::new("PUT", "/bucket").service(service).unsigned();
        root.send(request)
            .assert_error(400, "AuthorizationHeaderMalformed");
    }
    let long = query_request(
        "sts",
        "AssumeRoleWithWebIdentity",
        &[("WebIdentityToken", &"a".repeat(70_000))],
    );
    assert_query_error(&root.send_as_is(long), 413, "RequestEntityTooLarge");
    let huge = root.sign(ann().header("content-length", "1000000000"));
    assert_query_error(
        &Connection::connect(root.address).exchange(&huge),
        413,
        "RequestEntityTooLarge",
    );
}

#[test]
fn web_pages_can_read_only_the_exchange_of_a_web_token() {
    let (_scratch, server) = one_disk_server("query-cors", &[]);
    let root = server.root();
    let is_readable = |request: Request| {
        let response = root.send_as_is(request.header("origin", "https://app.example"));
        response.header("access-control-allow-origin") == Some("*")
    };
    assert!(is_readable(
        Request::new("OPTIONS", "/").header("access-control-request-method", "POST")
    ));
    assert!(is_readable(query_request(
        "sts",
        "AssumeRoleWithWebIdentity",
        &[]
    )));
    assert!(!is_readable(root.sign(query_request(
        "sts",
        "GetSessionToken",
        &[]
    ))));
}
