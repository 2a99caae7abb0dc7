//! Permissions on the keys of SSE-KMS.

use cairn_dev_tests::policy::{deny, document, statement};
use cairn_dev_tests::request::Request;

use super::{Account, allowing, conditional, copy, default_kms_key, for_everybody, get, put};

const KEY_ARN: &str = "arn:aws:kms:us-east-1:000000000000:key/pay";

fn with_key(request: Request, id: &str) -> Request {
    request
        .header("x-amz-server-side-encryption", "aws:kms")
        .header("x-amz-server-side-encryption-aws-kms-key-id", id)
}

fn start(environment: &[(&str, &str)]) -> Account {
    let account = Account::start(environment);
    assert!(
        account
            .server
            .admin(&["key", "create", "pay"])
            .status
            .success()
    );
    account
}

fn create_upload() -> Request {
    Request::new("POST", "/bucket/parts").query("uploads", "")
}

/// Returns the request for a part of an upload that the root creates.
fn part_of(account: &Account, create: Request) -> Request {
    let upload = account.root.send(create).field("UploadId");
    put("/bucket/parts")
        .query("uploadId", upload)
        .query("partNumber", "1")
}

#[test]
fn writing_and_reading_need_their_own_permission_on_the_key() {
    let account = start(&[("CAIRN_ENCRYPTION_DEFAULT_KMS_KEY", "pay")]);
    account
        .root
        .send(with_key(put("/bucket/key"), "alias/pay"))
        .ok();
    account.root.send(put("/bucket/plain")).ok();
    account.root.send(put("/sealed")).ok();
    let default = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
                   <SSEAlgorithm>aws:kms</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>\
                   </ServerSideEncryptionConfiguration>";
    account
        .root
        .send(put("/sealed").query("encryption", "").body(default))
        .ok();
    let writes = [
        with_key(put("/bucket/new"), "pay"),
        with_key(copy("bucket/plain"), "arn:aws:kms:elsewhere:1:key/pay"),
        with_key(create_upload(), KEY_ARN),
        put("/sealed/new"),
    ];
    let reads = [
        get("/bucket/key"),
        copy("bucket/key"),
        part_of(&account, with_key(create_upload(), "pay")),
    ];
    let free = [
        Request::new("HEAD", "/bucket/key"),
        with_key(put("/bucket/free"), "alias/aws/s3"),
        get("/bucket/free"),
    ];
    for (action, resource, of_writes, of_reads) in [
        ("kms:*", "arn:aws:kms:elsewhere:1:key/pay", 403, 403),
        ("kms:GenerateDataKey", KEY_ARN, 200, 403),
        ("kms:Decrypt", KEY_ARN, 403, 200),
    ] {
        account.permit(&[allowing("s3:*"), statement("Allow", action, resource)]);
        assert_eq!(account.statuses(writes.clone()), [of_writes; 4], "{action}");
        assert_eq!(account.statuses(reads.clone()), [of_reads; 3], "{action}");
        assert_eq!(account.statuses(free.clone()), [200; 3], "{action}");
    }
}

#[test]
fn standalone_users_and_account_roots_use_their_keys_unless_denied() {
    let account = start(&[("CAIRN_ENCRYPTION_KEY_OWNERS", "pay=ben,pay=111122223333")]);
    let ben = account.server.add_standalone_user("ben");
    let acme = account.server.add_account("acme", "111122223333");
    for (caller, bucket) in [(&ben, "/ben"), (&acme, "/acme")] {
        caller.send(put(bucket)).ok();
        caller
            .send(with_key(put(&format!("{bucket}/key")), "pay"))
            .ok();
        caller.send(get(&format!("{bucket}/key"))).ok();
    }
    account
        .root
        .put_policy("User", "ben", &deny("kms:Decrypt", KEY_ARN));
    ben.send(get("/ben/key")).assert_error(403, "AccessDenied");
}

#[test]
fn identity_policy_sees_the_encryption_of_the_upload_in_each_part() {
    let account = Account::start(&[]);
    account.permit(&[conditional(
        "Allow",
        "s3:PutObject",
        "s3:x-amz-server-side-encryption",
        "aws:kms",
    )]);
    let uploads = [with_key(create_upload(), "default"), create_upload()];
    assert_eq!(
        account.statuses(uploads.map(|create| part_of(&account, create))),
        [200, 403]
    );
}

#[test]
fn grant_of_a_bucket_opens_a_key_only_to_its_owners() {
    for (owners, expected) in [
        ("", [403, 403, 200, 403]),
        ("pay=*", [200; 4]),
        ("alias/pay=ben,other=*", [200, 403, 403, 403]),
        ("pay=111122223333,pay=000000000000", [403, 200, 200, 403]),
    ] {
        let account = start(&[("CAIRN_ENCRYPTION_KEY_OWNERS", owners)]);
        let ben = account.server.add_standalone_user("ben");
        let acme = account.server.add_account("acme", "111122223333");
        account.permit(&[allowing("*")]);
        account.root.put_bucket_policy(
            "bucket",
            &document(&[for_everybody("Allow", "s3:*", "bucket")]),
        );
        let write = with_key(put("/bucket/key"), "pay");
        account.root.send(write.clone()).ok();
        for request in [write, get("/bucket/key"), copy("bucket/key")] {
            let responses = [
                ben.send(request.clone()),
                acme.send(request.clone()),
                account.ann.send(request.clone()),
                ben.send_as_is(request),
            ];
            assert_eq!(
                responses.map(|response| response.status),
                expected,
                "{owners}"
            );
        }
        if owners.is_empty() {
            // An owner still reads what was stored under a key of the default account, and stores nothing under it.
            let write = with_key(put("/ben/key"), "pay");
            ben.send(put("/ben")).ok();
            account.root.send(write.clone()).ok();
            ben.send(get("/ben/key")).ok();
            ben.send(write).assert_error(403, "AccessDenied");
            ben.send(default_kms_key("/ben", "pay"))
                .assert_error(400, "InvalidArgument");
        }
        account.root.send(default_kms_key("/bucket", "pay")).ok();
        let output = |arguments: &[&str]| account.server.admin(arguments).stdout;
        let is_refused = expected[0] == 403;
        for text in [
            output(&["explain", "ben", "s3:GetObject", "bucket/key"]),
            output(&["explain", "ben", "s3:PutObject", "bucket/new"]),
            output(&["grant", "ben", "bucket", "--write"]),
        ] {
            assert_eq!(text.contains("add pay=ben"), is_refused, "{owners}: {text}");
        }
    }
}

#[test]
fn condition_follows_a_changed_default_key() {
    let account = start(&[]);
    account.permit(&[
        allowing("*"),
        conditional(
            "Deny",
            "s3:PutObject",
            "s3:x-amz-server-side-encryption-aws-kms-key-id",
            KEY_ARN,
        ),
    ]);
    for (key, status) in [("default", 200), ("pay", 403), ("default", 200)] {
        account.root.send(default_kms_key("/bucket", key)).ok();
        assert_eq!(account.statuses([put("/bucket/key")]), [status]);
    }
}

#[test]
fn copy_decrypts_in_the_context_of_its_source() {
    let account = start(&[]);
    account.root.send(with_key(put("/bucket/key"), "pay")).ok();
    for (key, status) in [("key", 200), ("copy", 403)] {
        let arn = format!("arn:aws:s3:::bucket/{key}");
        account.permit(&[
            allowing("s3:*"),
            conditional("Allow", "kms:*", "kms:EncryptionContext:aws:s3:arn", &arn),
        ]);
        assert_eq!(account.statuses([copy("bucket/key")]), [status]);
    }
}

#[test]
fn copy_onto_itself_may_change_nothing_but_the_encryption() {
    let account = start(&[]);
    account.root.send(with_key(put("/bucket/copy"), "pay")).ok();
    let copied = account.root.send(copy("bucket/copy"));
    assert_eq!(
        copied.ok().header("x-amz-server-side-encryption"),
        Some("AES256")
    );
    account
        .root
        .send(copy("bucket/copy"))
        .assert_error(400, "InvalidRequest");
}

#[test]
fn misspelled_key_or_owner_is_reported_at_the_start() {
    let account = Account::start(&[("CAIRN_ENCRYPTION_KEY_OWNERS", "typo=nobody")]);
    let is_reported = || {
        ["key_owners names a key", "key_owners names neither"]
            .iter()
            .all(|text| account.server.log().contains(text))
    };
    assert!(cairn_dev_tests::wait::until(
        std::time::Duration::from_mins(1),
        is_reported
    ));
}
