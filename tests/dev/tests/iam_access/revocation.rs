//! Requests that are open when their right ends.

use std::time::Duration;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::policy::{allow, deny, document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::wait;

use super::{Account, get, put};

/// Length of an object that does not fit into the buffers of a connection.
const LARGE_LEN: usize = 24 << 20;

/// Sends the head of a request, and reads that of the first response.
fn open(caller: &Caller, request: Request, status: u16) -> (Connection, Response) {
    let mut connection = Connection::connect(caller.address);
    connection.send(&caller.sign(request).head());
    let head = connection.read_head().unwrap();
    assert_eq!(head.status, status);
    (connection, head)
}

#[test]
fn transfers_end_with_their_right_and_others_go_on() {
    let account = Account::start(&[]);
    let root = &account.root;
    root.send(put("/bucket/large").body(vec![0; LARGE_LEN]))
        .ok();
    let users = ["kept", "denied", "barred", "keyless"].map(|name| {
        let user = root.create_user(name);
        root.put_policy("User", name, &allow("s3:*", "*"));
        user
    });
    let [kept, revoked @ ..] = &users;
    let (mut lasting, head) = open(kept, get("/bucket/large"), 200);
    let downloads = (revoked.each_ref()).map(|user| open(user, get("/bucket/large"), 200));
    let upload = || {
        put("/bucket/late")
            .header("expect", "100-continue")
            .body("x")
    };
    let uploads = revoked.each_ref().map(|user| open(user, upload(), 100).0);

    root.put_policy("User", "denied", &deny("s3:*", "*"));
    let barring = statement("Deny", "s3:*", "arn:aws:s3:::bucket/*");
    let barring = format!("{barring},'Principal':{{'AWS':'{}'}}", users[2].arn());
    root.put_bucket_policy("bucket", &document(&[barring]));
    let keys = root.iam("ListAccessKeys", &[("UserName", "keyless")]);
    let key = keys.field("AccessKeyId");
    root.iam(
        "DeleteAccessKey",
        &[("UserName", "keyless"), ("AccessKeyId", &key)],
    )
    .ok();

    // This upload ends a whole interval after the revocations, when all downloads are due for a decision.
    let (last, _) = open(kept, upload(), 100);
    root.put_policy("User", "kept", &allow("s3:GetObject", "*"));

    for mut upload in uploads.into_iter().chain([last]) {
        assert_eq!(upload.read_response("PUT").unwrap().status, 403);
    }
    for (mut download, head) in downloads {
        assert!(download.read_rest("GET", head).is_err());
    }
    assert_eq!(
        lasting.read_rest("GET", head).unwrap().body.len(),
        LARGE_LEN
    );
}

#[test]
fn unread_download_loses_its_connection_with_its_right() {
    let account = Account::start(&[]);
    let root = &account.root;
    root.send(put("/bucket/large").body(vec![0; LARGE_LEN]))
        .ok();
    root.put_policy("User", "ann", &allow("s3:*", "*"));
    let _unread = open(&account.ann, get("/bucket/large"), 200);
    let open_count = || account.server.scrape().count("cairn_http_connections", &[]);
    assert!(open_count() > 0);

    root.put_policy("User", "ann", &deny("s3:*", "*"));

    // A stalled download alone would last for 2 minutes.
    assert!(wait::until(Duration::from_mins(1), || open_count() == 0));
}
