//! A rename brings no object to a key at which its caller could not create it.

use cairn_dev_tests::policy::statement;

use super::{Account, allowing, conditional, put};
use crate::shared_data::rename;

#[test]
fn policies_see_the_settings_of_a_renamed_object() {
    let account = Account::start(&[]);
    account
        .root
        .send(put("/acls").header("x-amz-object-ownership", "ObjectWriter"))
        .ok();
    let tag = ("x-amz-tagging", "team=red");
    let acl = ("x-amz-acl", "public-read");
    let kms = ("x-amz-server-side-encryption", "aws:kms");
    let class = ("x-amz-storage-class", "STANDARD_IA");
    let by_header = |(name, value): (&str, &str)| {
        conditional("Deny", "s3:PutObject", &format!("s3:{name}"), value)
    };
    let by_action = |action: &str| statement("Deny", action, "*");
    for ((name, value), denial) in [
        (
            tag,
            conditional("Deny", "s3:PutObject", "s3:RequestObjectTag/team", "red"),
        ),
        (
            tag,
            conditional("Deny", "s3:GetObject", "s3:ExistingObjectTag/team", "red"),
        ),
        (tag, by_action("s3:GetObjectTagging")),
        (tag, by_action("s3:PutObjectTagging")),
        (acl, by_header(acl)),
        (acl, by_action("s3:PutObjectAcl")),
        (kms, by_header(kms)),
        (kms, by_action("kms:Decrypt")),
        (kms, by_action("kms:GenerateDataKey")),
        (class, by_header(class)),
    ] {
        account.root.send(put("/acls/plain")).ok();
        account
            .root
            .send(put("/acls/special").header(name, value))
            .ok();
        account.permit(&[allowing("s3:*"), denial.clone()]);
        let requests = ["plain", "special"].map(|key| rename("acls", key, "new"));
        assert_eq!(account.statuses(requests), [200, 403], "{denial}");
    }
}

#[test]
fn required_encryption_must_be_that_of_the_object_not_of_the_request() {
    let account = Account::start(&[]);
    let name = "x-amz-server-side-encryption";
    account
        .root
        .send(put("/bucket/kms").header(name, "aws:kms"))
        .ok();
    account.permit(&[
        allowing("s3:GetObject"),
        allowing("s3:DeleteObject"),
        conditional("Allow", "s3:PutObject", &format!("s3:{name}"), "aws:kms"),
    ]);
    let claimed = rename("bucket", "key", "new").header(name, "aws:kms");
    let real = rename("bucket", "kms", "new").header("x-amz-client-token", "token");
    // The repetition succeeds also for a caller who may not learn that the source is gone.
    assert_eq!(
        account.statuses([claimed, real.clone(), real]),
        [403, 200, 200]
    );
}
