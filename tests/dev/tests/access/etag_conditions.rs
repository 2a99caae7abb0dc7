//! Permissions for writes and deletions that are conditional on an ETag.

use cairn_dev_tests::checksum::{md5_base64, md5_hex};
use cairn_dev_tests::client::part_element;
use cairn_dev_tests::connection::Connection;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::{Signer, SigningTime};
use cairn_dev_tests::xml;

use super::{TeamServer, object, setting};

const OTHER_ETAG: &str = "00000000000000000000000000000000";

/// Returns a statement about the actions of everybody on all objects. `condition` may be empty.
fn statement(effect: &str, actions: &str, condition: &str) -> String {
    format!(
        "{{'Effect': '{effect}', 'Principal': '*', 'Action': [{actions}], \
         'Resource': 'arn:aws:s3:::bucket/*', 'Condition': {{{condition}}}}}"
    )
    .replace(", 'Condition': {}", "")
}

#[track_caller]
fn set_policy(team: &TeamServer, statements: &[&str]) {
    let policy = format!("{{'Statement': [{}]}}", statements.join(","));
    let put = setting("PUT", "policy").body(policy.replace('\'', "\""));
    let response = team.send("ann", put);
    assert_eq!(response.status, 204, "{}", response.text());
}

/// Creates a `DeleteObjects` request for `key`, with further elements in its entry.
fn bulk_delete(elements: &str) -> Request {
    let document = format!("<Delete><Object><Key>key</Key>{elements}</Object></Delete>");
    setting("POST", "delete")
        .header("content-md5", md5_base64(document.as_bytes()))
        .body(document)
}

/// Sends a request as Ben. Returns the error code of the request or of its entry; empty after a success.
fn code(team: &TeamServer, request: Request) -> String {
    xml::texts(&team.send("ben", request).body, "Code").concat()
}

/// Sends a request through a URL that Ben has presigned.
fn presigned_status(team: &TeamServer, request: Request) -> u16 {
    let signer = Signer {
        access_key: "benkey".to_owned(),
        secret_key: "ben-secret".to_owned(),
        ..team.server.signer()
    };
    let address = team.server.options().s3;
    let request = request.presigned(&signer, &address.to_string(), SigningTime::now(), "600");
    Connection::connect(address).exchange(&request).status
}

#[test]
fn policy_that_requires_if_match_tests_each_entry_of_a_bulk_delete() {
    let team = TeamServer::start(&[]);
    let read = statement("Allow", "'s3:GetObject'", "");
    let etag = format!("<ETag>{}</ETag>", md5_hex(b""));
    let quoted = format!(
        r#"'StringEquals': {{'s3:if-match': '\"{}\"'}}"#,
        md5_hex(b"")
    );
    let any = "'StringEquals': {'s3:if-match': '*'}";
    let present = "'Null': {'s3:if-match': 'false'}";
    for (condition, delete, expected) in [
        (present, bulk_delete(""), "AccessDenied"),
        // This header makes no entry conditional.
        (
            present,
            bulk_delete("").header("if-match", "*"),
            "AccessDenied",
        ),
        (present, bulk_delete(&etag), ""),
        (any, bulk_delete(&etag), "AccessDenied"),
        (any, bulk_delete("<ETag>*</ETag>"), ""),
        (&quoted, bulk_delete(&etag), ""),
    ] {
        assert_eq!(team.send("ann", object("PUT")).status, 200);
        set_policy(
            &team,
            &[&read, &statement("Allow", "'s3:DeleteObject'", condition)],
        );
        assert_eq!(
            code(&team, delete.clone()),
            expected,
            "{condition}: {delete:?}"
        );
    }
}

#[test]
fn comparing_an_etag_needs_permission_to_read_the_object() {
    for dialect in ["aws", "ceph"] {
        let team = TeamServer::start(&[("CAIRN_S3_DIALECT", dialect)]);
        let change = statement("Allow", "'s3:PutObject', 's3:DeleteObject'", "");
        set_policy(&team, &[&change]);
        let source = Request::key("PUT", "bucket", "source");
        assert_eq!(team.send("ann", source).status, 200);
        let create = object("POST").query("uploads", "");
        let id = xml::text(&team.send("ben", create.clone()).body, "UploadId").unwrap();
        let upload = |method| object(method).query("uploadId", &id);
        assert_eq!(code(&team, upload("PUT").query("partNumber", "1")), "");
        let part = part_element(1, &md5_hex(b""));
        let document = format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>");
        let guesses = [
            object("PUT"),
            object("PUT").header("x-amz-copy-source", "bucket/source"),
            create,
            upload("POST").body(document),
            object("DELETE"),
        ];
        let mut guesses = Vec::from(guesses.map(|guess| guess.header("if-match", OTHER_ETAG)));
        guesses.push(bulk_delete(&format!("<ETag>{OTHER_ETAG}</ETag>")));

        let read = statement("Allow", "'s3:GetObject'", "");
        let read_source = read.replace("/*", "/source");
        for (read, expected) in [
            (&read, "PreconditionFailed"),
            (&read_source, "AccessDenied"),
        ] {
            set_policy(&team, &[&change, read]);
            for guess in &guesses {
                assert_eq!(code(&team, guess.clone()), expected, "{dialect}: {guess:?}");
            }
        }
        let unless_same = object("PUT").header("if-none-match", md5_hex(b""));
        assert_eq!(code(&team, unless_same), "AccessDenied");
        let guess = object("PUT").query("If-Match", OTHER_ETAG).body("new");
        assert_eq!(presigned_status(&team, guess), 403);
        let other = Request::key("PUT", "bucket", "other").body("new");
        assert_eq!(presigned_status(&team, other), 200);

        // Conditions on the existence of the object need no further permission.
        assert_eq!(code(&team, object("DELETE").header("if-match", "*")), "");
        assert_eq!(code(&team, object("PUT").header("if-none-match", "*")), "");
        assert_eq!(code(&team, bulk_delete("<ETag>*</ETag>")), "");
    }
}

#[test]
fn permission_to_compare_an_etag_follows_tags_versions_and_acls() {
    let team = TeamServer::start(&[("CAIRN_S3_DIALECT", "ceph")]);
    let guess = || object("DELETE").header("if-match", OTHER_ETAG);
    let actions = "'s3:GetObject', 's3:DeleteObject', 's3:DeleteObjectVersion'";
    let is_secret = "'StringEquals': {'s3:ExistingObjectTag/secret': 'yes'}";
    let deny = statement("Deny", "'s3:GetObject'", is_secret);
    set_policy(&team, &[&statement("Allow", actions, ""), &deny]);
    for (tags, expected) in [
        ("secret=yes", "AccessDenied"),
        ("secret=no", "PreconditionFailed"),
    ] {
        let put = team.send("ann", object("PUT").header("x-amz-tagging", tags));
        assert_eq!(code(&team, guess()), expected, "{tags}");
        let version = put.header("x-amz-version-id").unwrap();
        assert_eq!(
            code(&team, guess().query("versionId", version)),
            "AccessDenied"
        );
    }

    assert_eq!(team.send("ann", setting("DELETE", "policy")).status, 204);
    let share = setting("PUT", "acl").header("x-amz-grant-write", "id=ben");
    assert_eq!(team.send("ann", share).status, 200);
    assert_eq!(code(&team, guess()), "AccessDenied");
    team.send("ann", object("DELETE")).ok();
    assert_eq!(code(&team, object("PUT")), "");
    assert_eq!(code(&team, guess()), "PreconditionFailed");
    let missing = Request::key("PUT", "bucket", "missing").header("if-match", OTHER_ETAG);
    assert_eq!(code(&team, missing), "NoSuchKey");
}
