//! Session tokens with every kind of signature.

use cairn_dev_tests::caller::{Caller, query_request};
use cairn_dev_tests::policy::{allow, deny};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use cairn_dev_tests::sign::{STREAMING, SigningTime};
use serde_json::json;

use crate::fixture::one_disk_server;

const TOKEN: &str = "x-amz-security-token";

/// Creates `bucket/array`, and returns two sessions of the role `role`, which may do everything in S3.
fn sessions(server: &Server) -> [Caller; 2] {
    let root = server.root();
    root.send(Request::new("PUT", "/bucket")).ok();
    root.send(Request::new("PUT", "/bucket/array").body(vec![0; 8]))
        .ok();
    let user = root.create_user("ann");
    let role = root.create_role("role", &user);
    root.put_policy("Role", "role", &allow("s3:*", "*"));
    [(); 2].map(|()| user.assume_role(&role, &[]))
}

fn get() -> Request {
    Request::new("GET", "/bucket/array")
}

/// Returns one signed request for each way in which a token can reach objects.
fn all_paths(session: &Caller) -> [(&'static str, Request); 8] {
    let signer = &session.signer;
    let token = session.token.as_ref().unwrap();
    let key = &signer.access_key;
    let sign_v2 =
        |time: &str| signer.sign_v2(&format!("GET\n\n\n{time}\n{TOKEN}:{token}\n/bucket/array"));
    let date = SigningTime::now().http_date();
    let expires = "4000000000";
    let v2_header = get()
        .header(TOKEN, token)
        .header("authorization", format!("AWS {key}:{}", sign_v2(&date)))
        .header("date", date);
    let v2_query = get()
        .query(TOKEN, token)
        .query("AWSAccessKeyId", key)
        .query("Expires", expires)
        .query("Signature", sign_v2(expires));
    let url = format!("http://{}/bucket/array", session.address);
    let sum = Request::new("POST", "/v2/sum")
        .header("content-type", "application/json")
        .body(json!({"interface_type": "s3", "url": url, "dtype": "int64"}).to_string());
    let basic = session.with_basic(sum.clone());
    [
        ("header", session.sign(get())),
        ("presigned", session.presign(get())),
        ("version 2", v2_header),
        ("presigned with version 2", v2_query),
        ("chunks", chunked(session, token)),
        ("form", session.upload_form("bucket", "form")),
        ("reduction", session.sign(sum)),
        ("reduction with Basic", basic),
    ]
}

fn chunked(session: &Caller, token: &str) -> Request {
    let signer = &session.signer;
    let now = SigningTime::now();
    let (request, seed) = Request::new("PUT", "/bucket/chunked")
        .header(TOKEN, token)
        .header("content-encoding", "aws-chunked")
        .header("x-amz-decoded-content-length", "4")
        .payload(STREAMING)
        .signed_at(signer, &session.address.to_string(), now);
    let first = signer.chunk_signature(now, &seed, b"data");
    let last = signer.chunk_signature(now, &first, b"");
    request.body(format!(
        "4;chunk-signature={first}\r\ndata\r\n0;chunk-signature={last}\r\n\r\n"
    ))
}

#[track_caller]
fn assert_refused_on_all_paths(session: &Caller, part_of_error: &str) {
    for (path, request) in all_paths(session) {
        let response = session.send_as_is(request);
        assert_eq!(response.status / 100, 4, "{path}");
        assert!(
            response.text().contains(part_of_error),
            "{path}: {}",
            response.text()
        );
    }
}

#[test]
fn every_path_accepts_limits_and_revokes_a_session() {
    let (_scratch, server) = one_disk_server("token-paths", &[]);
    let [session, other] = sessions(&server);
    let root = server.root();
    for (path, request) in all_paths(&session) {
        let response = session.send_as_is(request);
        assert_eq!(response.status / 100, 2, "{path}: {}", response.text());
    }
    let swapped = Caller {
        token: other.token,
        ..session.clone()
    };
    assert_refused_on_all_paths(&swapped, "token is malformed");

    root.put_policy("Role", "role", &deny("s3:*", "*"));
    assert_refused_on_all_paths(&session, "is not authorized");

    let role = ("RoleName", "role");
    root.iam("DeleteRolePolicy", &[role, ("PolicyName", "inline")])
        .ok();
    root.iam("DeleteRole", &[role]).ok();
    assert_refused_on_all_paths(&session, "token is malformed");
    let request = query_request("sts", "GetCallerIdentity", &[]);
    session
        .send(request)
        .assert_error(403, "InvalidClientTokenId");
}

#[test]
fn token_must_be_signed_and_appears_in_no_error_or_log() {
    let (_scratch, server) = one_disk_server(
        "token-signed",
        &[("CAIRN_LOG_FILTER", "debug,openraft=off")],
    );
    let [session, other] = sessions(&server);
    let token = session.token.as_ref().unwrap();
    let bare = Caller {
        token: None,
        ..session.clone()
    };
    let mut form = bare.upload_form("bucket", "form");
    let field = format!(
        "--boundary\r\nContent-Disposition: form-data; name=\"{TOKEN}\"\r\n\r\n{token}\r\n"
    );
    form.body = [field.as_bytes(), &form.body].concat().into();
    for (request, status, code) in [
        (bare.sign(get()), 403, "InvalidAccessKeyId"),
        (bare.sign(get()).header(TOKEN, token), 403, "AccessDenied"),
        (
            bare.presign(get()).query(TOKEN, token),
            403,
            "SignatureDoesNotMatch",
        ),
        (form, 403, "AccessDenied"),
        (get().header(TOKEN, token), 400, "InvalidToken"),
        (other.sign(get().query(TOKEN, token)), 400, "InvalidToken"),
        (
            server.root().sign(get().header(TOKEN, token)),
            400,
            "InvalidToken",
        ),
    ] {
        session.send_as_is(request).assert_error(status, code);
    }
    let mut mistyped = session.clone();
    mistyped.signer.secret_key.push('x');
    for (path, request) in all_paths(&mistyped) {
        let response = session.send_as_is(request);
        assert!(matches!(response.status, 401 | 403), "{path}");
        assert!(!response.text().contains(token), "{path}");
    }
    session.send(get()).ok();
    let log = server.log();
    assert!(log.contains("authorization decided"));
    assert!(!log.contains(token) && !log.contains(&session.signer.secret_key));
}

#[test]
fn web_page_can_use_a_session_and_read_that_its_token_is_invalid() {
    let (_scratch, server) = one_disk_server("token-cors", &[]);
    let [mut session, _] = sessions(&server);
    let rule = format!(
        "<AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod><AllowedHeader>{TOKEN}</AllowedHeader>"
    );
    let rules = format!("<CORSConfiguration><CORSRule>{rule}</CORSRule></CORSConfiguration>");
    session
        .send(Request::new("PUT", "/bucket").query("cors", "").body(rules))
        .ok();
    let valid = session.presign(get());
    let preflight = Request {
        method: "OPTIONS",
        ..valid.clone()
    }
    .header("access-control-request-method", "GET")
    .header("access-control-request-headers", TOKEN);
    session.token = Some("damaged".to_owned());
    for (request, status) in [(preflight, 200), (valid, 200), (session.sign(get()), 400)] {
        let response = session.send_as_is(request.header("origin", "https://app.example"));
        assert_eq!(response.status, status, "{}", response.text());
        assert_eq!(response.header("access-control-allow-origin"), Some("*"));
    }
}
