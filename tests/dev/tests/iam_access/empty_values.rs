//! Headers, parameters and form fields that libraries and proxies send without a value.

use cairn_dev_tests::request::Request;

use super::{Account, allowing, copy, get, put, with_document};

/// Headers of an upload that count as absent.
const UNSET: [&str; 10] = [
    "x-amz-acl",
    "x-amz-grant-read",
    "x-amz-metadata-directive",
    "x-amz-mfa",
    "x-amz-sdk-checksum-algorithm",
    "x-amz-security-token",
    "x-amz-server-side-encryption-bucket-key-enabled",
    "x-amz-storage-class",
    "x-amz-tagging",
    "x-amz-tagging-directive",
];

/// Headers that guard an upload, with the status for an empty value.
const GUARDS: [(&str, u16); 8] = [
    ("content-md5", 400),
    ("if-match", 412),
    ("if-none-match", 501),
    ("x-amz-checksum-crc32", 400),
    ("x-amz-expected-bucket-owner", 403),
    ("x-amz-server-side-encryption", 400),
    ("x-amz-server-side-encryption-aws-kms-key-id", 400),
    ("x-amz-server-side-encryption-customer-key", 400),
];

fn with_unset(request: Request) -> Request {
    let add = |request: Request, name| request.header(name, "");
    UNSET.into_iter().fold(request, add)
}

#[test]
fn empty_options_count_as_absent_and_weaken_nothing() {
    let account = Account::start(&[]);
    let Account { root, ann, .. } = &account;
    let upload = || put("/bucket/key");

    // They need no permission, however they are sent.
    account.permit(&[allowing("s3:PutObject"), allowing("s3:GetObject")]);
    let creation = Request::new("POST", "/bucket/parts")
        .query("uploads", "")
        .header("x-amz-checksum-algorithm", "")
        .header("x-amz-checksum-type", "");
    for request in [upload(), creation, copy("bucket/key")] {
        ann.send(with_unset(request)).ok();
    }
    let mut link = upload();
    link.query = UNSET.map(|name| (name.to_owned(), String::new())).into();
    ann.send_as_is(ann.presign(link)).ok();
    let mut fields = UNSET.map(|name| (name.to_owned(), String::new())).to_vec();
    fields.push(("tagging".to_owned(), String::new()));
    ann.send_as_is(ann.upload_form_with("bucket", "form", &fields))
        .ok();
    let read = get("/bucket/form")
        .query("partNumber", "")
        .query("response-content-type", "");
    assert_ne!(ann.send(read).ok().header("content-type"), Some(""));

    // A value beside an empty one counts.
    let tagged = with_unset(upload()).header("x-amz-tagging", "a=b");
    assert_eq!(ann.send(tagged).status, 403);

    // The signature covers them as sent, and a signed value cannot be emptied.
    let signed = root.sign(upload().header("x-amz-tagging", "a=b"));
    root.send_as_is(signed.with("x-amz-tagging", ""))
        .assert_error(403, "SignatureDoesNotMatch");

    for (name, status) in GUARDS {
        assert_eq!(ann.send(upload().header(name, "")).status, status, "{name}");
    }

    // They do not satisfy a policy that requires the header.
    let required = "'Condition':{'Null':{'s3:x-amz-storage-class':'false'}}";
    account.permit(&[format!("{},{required}", allowing("s3:*"))]);
    assert_eq!(ann.send(with_unset(upload())).status, 403);

    // MinIO's clients may read with an empty version id, but not delete.
    let by_version = |method, agent| {
        let request = Request::new(method, "/bucket/key").query("versionId", "");
        root.send(request.header("user-agent", agent)).status
    };
    assert_eq!(by_version("GET", "other"), 400);
    assert_eq!(by_version("GET", "MinIO (linux)"), 200);
    assert_eq!(by_version("DELETE", "MinIO (linux)"), 400);

    check_empty_protections(&account);
}

fn check_empty_protections(Account { root, .. }: &Account) {
    let from_minio = |request: Request| request.header("user-agent", "MinIO (linux)");
    root.send(put("/locked").header("x-amz-bucket-object-lock-enabled", "true"))
        .ok();
    for (name, minio_status) in [
        ("legal-hold", 200),
        ("mode", 400),
        ("retain-until-date", 400),
    ] {
        let upload = put("/locked/key").header(&format!("x-amz-object-lock-{name}"), "");
        root.send(upload.clone())
            .assert_error(400, "InvalidArgument");
        assert_eq!(root.send(from_minio(upload)).status, minio_status, "{name}");
    }
    for (request, code) in lenient_requests() {
        root.send(request.clone()).assert_error(400, code);
        root.send(from_minio(request)).ok();
    }

    let block = put("/bucket").query("publicAccessBlock", "");
    root.send(block.body("<PublicAccessBlockConfiguration/>"))
        .assert_error(400, "InvalidRequest");

    let deletion = Request::new("POST", "/bucket").query("delete", "");
    let entry = "<Delete><Object><Key>key</Key><ETag/></Object></Delete>";
    let deleted = root.send(with_document(deletion, entry));
    assert_eq!(deleted.ok().field("Code"), "PreconditionFailed");
    root.send(get("/bucket/key")).ok();
}

/// Returns the requests that only the clients of other servers may send, with the errors of AWS.
fn lenient_requests() -> [(Request, &'static str); 2] {
    let upload = put("/bucket/key").header("x-amz-checksum-sha256", "");
    let creation = put("/owned").header("x-amz-object-ownership", "");
    [(upload, "InvalidRequest"), (creation, "InvalidArgument")]
}

#[test]
fn dialect_ceph_ignores_an_empty_checksum_and_ownership() {
    let account = Account::start(&[("CAIRN_S3_DIALECT", "ceph")]);
    for (request, _) in lenient_requests() {
        account.root.send(request).ok();
    }
}
