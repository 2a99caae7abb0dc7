//! Grants end with their user, role or account, and do not pass to a new one with the same name.

use cairn_dev_tests::caller::{Caller, query_request};
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;

use super::{ACME, admin, assert_refused};
use crate::fixture::one_disk_server;

fn about(effect: &str, action: &str, principal: &str) -> String {
    let statement = statement(effect, action, "arn:aws:s3:::bucket");
    format!("{statement},'Principal':{{'AWS':'{principal}'}}")
}

fn list(caller: &Caller) -> u16 {
    caller.send(Request::new("GET", "/bucket")).status
}

#[test]
fn namesake_inherits_no_grant_and_the_policy_stays_editable() {
    let (_scratch, server) = one_disk_server("namesakes", &[]);
    let root = server.root();
    root.send(Request::new("PUT", "/bucket")).ok();
    let other = root.create_user("other");
    for kind in ["iam", "standalone", "account", "role", "renamed"] {
        let create = || match kind {
            "standalone" => server.add_standalone_user(kind),
            "account" => server.add_account(kind, ACME),
            "role" => other.assume_role(&root.create_role(kind, &other), &[]),
            _ => root.create_user(kind),
        };
        let first = create();
        let statements = [
            about("Allow", "s3:ListBucket", &first.arn()),
            about("Allow", "s3:ListBucket", &other.arn()),
            about("Deny", "s3:DeleteBucket", &first.arn()),
        ];
        root.put_bucket_policy("bucket", &document(&statements));
        assert_eq!(list(&first), 200, "{kind}");
        match kind {
            "account" => _ = admin(&server, "account delete account"),
            "role" => _ = root.iam("DeleteRole", &[("RoleName", kind)]).ok(),
            "renamed" => {
                _ = root
                    .iam("UpdateUser", &[("UserName", kind), ("NewUserName", "new")])
                    .ok();
            }
            _ => _ = admin(&server, &format!("user delete {kind}")),
        }
        let stored = root
            .send(Request::new("GET", "/bucket").query("policy", ""))
            .text();
        assert_eq!(
            stored.matches("Allow").count(),
            1 + usize::from(kind == "renamed"),
            "{stored}"
        );

        // Even a stale copy of the policy can be stored, and still gives the namesake nothing.
        root.put_bucket_policy("bucket", &document(&statements));
        assert_eq!([&create(), &other].map(list), [403, 200], "{kind}");
    }
}

#[test]
fn removal_cleans_bucket_acls_and_topics() {
    let (_scratch, server) = one_disk_server("namesakes-acl", &[]);
    let root = server.root();
    let bob = server.add_standalone_user("bob");
    let create = Request::new("PUT", "/bucket").header("x-amz-object-ownership", "ObjectWriter");
    root.send(create.header("x-amz-grant-read", "id=bob")).ok();
    let policy = document(&[format!(
        "{},'Principal':{{'AWS':'{}'}}",
        statement("Allow", "sns:*", "*"),
        bob.arn()
    )]);
    let parameters = [
        ("Name", "topic"),
        ("Attributes.entry.1.key", "Policy"),
        ("Attributes.entry.1.value", &policy),
    ];
    let topic = root
        .send(query_request("sns", "CreateTopic", &parameters))
        .ok()
        .field("TopicArn");
    let access = |caller: &Caller| {
        [
            list(caller),
            caller
                .send(query_request(
                    "sns",
                    "GetTopicAttributes",
                    &[("TopicArn", &topic)],
                ))
                .status,
        ]
    };
    assert_eq!(access(&bob), [200, 200]);

    admin(&server, "user delete bob");
    let namesake = server.add_with_key(
        "bob",
        &["user", "create", "--standalone", "bob", "--inherit"],
    );
    assert_eq!(access(&namesake), [403, 403]);
}

#[test]
fn id_that_objects_or_keys_may_still_name_is_not_given_out_by_accident() {
    let owners = [("CAIRN_ENCRYPTION_KEY_OWNERS", "default=carol")];
    let (_scratch, server) = one_disk_server("namesakes-retired", &owners);
    let assert_retired = |add: &str, remove: &str, place: &str| {
        admin(&server, add);
        let removed = admin(&server, remove)["done"].to_string();
        assert!(removed.contains("do not give the id"), "{removed}");
        assert_refused(&server, add, place);
    };
    assert_retired(
        "user create --standalone carol",
        "user delete carol",
        "key_owners",
    );

    let create = Request::new("PUT", "/bucket").header("x-amz-object-ownership", "ObjectWriter");
    server.root().send(create).ok();
    assert_retired("user create --standalone bob", "user delete bob", "ACLs");
    let add_account = format!("account create acme --id {ACME}");
    assert_retired(&add_account, "account delete acme", "ACLs");
    admin(&server, &format!("{add_account} --inherit"));

    server.root().send(Request::new("DELETE", "/bucket")).ok();
    assert_refused(&server, "user create --standalone bob", "--inherit");
    for command in [
        "create --standalone bob --inherit",
        "delete bob",
        "create --standalone bob",
    ] {
        admin(&server, &format!("user {command}"));
    }
}

#[test]
fn configured_provider_cannot_be_replaced_by_a_namesake() {
    let url = "https://127.0.0.1:1/realm";
    let provider = [
        ("CAIRN_OIDC_CORP_ISSUER", url),
        ("CAIRN_OIDC_CORP_AUDIENCES", "cairn"),
    ];
    let (_scratch, server) = one_disk_server("namesakes-provider", &provider);
    let parameters = [("Url", url), ("ClientIDList.member.1", "wiki")];
    server
        .root()
        .iam("CreateOpenIDConnectProvider", &parameters)
        .assert_error(409, "EntityAlreadyExists");
}
