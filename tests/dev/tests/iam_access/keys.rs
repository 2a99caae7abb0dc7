//! Permissions on the keys of SSE-KMS.

use cairn_dev_tests::policy::{deny, statement};
use cairn_dev_tests::request::Request;

use super::{Account, allowing, conditional, copy, get, put};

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
fn standalone_users_and_account_roots_use_all_keys_unless_denied() {
    let account = start(&[]);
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
