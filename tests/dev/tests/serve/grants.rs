//! Access for people, and the root user's view of all buckets.

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use cairn_dev_tests::xml;
use serde_json::{Value, json};

use super::{serve, start_with_objects};
use crate::census::run;
use crate::fixture::BUCKET;

#[test]
fn card_gives_exactly_the_granted_access_until_it_is_revoked() {
    let (_scratch, options) = serve(1);
    let server = start_with_objects(&options);
    let card = run(&server, &format!("grant alice {BUCKET}/al --write"), 0);
    assert_eq!(card["endpoint"], format!("http://{}", options.s3));
    assert_eq!(card["is_new_user"], true);
    let alice = server.root().with_key(
        card["access_key"].as_str().unwrap(),
        card["secret_key"].as_str().unwrap(),
    );
    let statuses = || {
        let list = |prefix| Request::new("GET", format!("/{BUCKET}")).query("prefix", prefix);
        let object = |method, key| Request::key(method, BUCKET, key);
        [
            object("PUT", "al/a"),
            object("PUT", "alice"),
            object("GET", "first-100"),
            list("al/"),
            list(""),
        ]
        .map(|request| alice.send(request).status)
    };
    assert_eq!(statuses(), [200, 403, 403, 200, 403]);
    assert!(run(&server, &format!("grant alice {BUCKET}"), 0)["secret_key"].is_null());
    assert_eq!(statuses(), [200, 403, 200, 200, 200]);
    run(&server, &format!("revoke alice {BUCKET}/al"), 0);
    assert_eq!(statuses(), [403, 403, 200, 200, 200]);
    run(&server, "revoke alice", 0);
    assert_eq!(statuses(), [403; 5]);
    run(
        &server,
        "iam attach-user-policy --user-name alice --policy-arn AmazonS3ReadOnlyAccess",
        0,
    );
    assert_eq!(statuses(), [403, 403, 200, 200, 200]);

    let refused = server.admin(&["grant", "bob", "absent", "--json"]).stderr;
    assert!(
        refused.starts_with(r#"{"error":"bucket absent does not exist"#),
        "{refused}"
    );
    assert!(!server.admin(&["user", "show", "bob"]).status.success());
}

#[test]
fn created_user_is_of_the_kind_that_grant_creates() {
    let (_scratch, options) = serve(1);
    let server = start_with_objects(&options);
    let create_bucket = || Request::new("PUT", "/own");
    let read = || Request::key("GET", BUCKET, "first-100");

    let ann = server.add_with_key("ann", &["user", "create", "ann"]);
    assert_eq!(ann.send(create_bucket()).status, 403);
    assert_eq!(ann.send(read()).status, 403);
    let granted = server.admin(&["grant", "ann", BUCKET]).stdout;
    assert!(granted.starts_with("ann may read"), "{granted}");
    assert_eq!(ann.send(read()).status, 200);
    let mistyped = server.admin(&["grant", "anm", BUCKET]).stdout;
    assert!(mistyped.starts_with("created user anm\n"), "{mistyped}");
    let users = run(&server, "user", 0);
    assert_eq!(
        [&users[0]["account"], &users[1]["account"]],
        ["000000000000"; 2]
    );

    // Neither a taken name nor a taken key leaves anything behind.
    for taken in [&["ANN"][..], &["cat", "--access-key", "annkey"]] {
        let refused = server.admin(&[&["user", "create"], taken].concat());
        assert_eq!(refused.status.code(), Some(1), "{taken:?}");
    }
    assert_eq!(run(&server, "user", 0), users);
    let bob = server.add_with_key("bob", &["user", "create", "bob", "--standalone"]);
    assert_eq!(bob.send(create_bucket()).status, 200);
    assert_eq!(run(&server, "access-key", 0)[0]["holder"], "bob");
}

/// Returns the rows of a listing as `WHO PLACE RIGHTS SOURCE`.
fn rows(access: &Value) -> Vec<String> {
    let words = |value: &Value| value.to_string().replace(['"', '[', ']'], "");
    let row = |row: &Value, place: &str, source: &Value| {
        [&row["who"]["name"], &row[place], &row["can"], source]
            .map(words)
            .join(" ")
    };
    let grants = access["grants"].as_array().unwrap().iter();
    let others = access["others"].as_array().unwrap().iter();
    grants
        .map(|grant| row(grant, "folder", &grant["level"]))
        .chain(others.map(|other| row(other, "paths", &other["source"]["kind"])))
        .collect()
}

fn add_writer(server: &Server, name: &str, place: &str) -> Caller {
    let ran = server.admin(&["grant", name, place, "--write", "--json"]);
    let card: Value = serde_json::from_str(&ran.stdout).expect(&ran.stderr);
    let field = |name: &str| card[name].as_str().unwrap();
    server
        .root()
        .with_key(field("access_key"), field("secret_key"))
}

fn put_policy(server: &Server, holder: &str, name: &str, policy: &Value) {
    let (kind, holder) = holder.split_once(' ').unwrap();
    let command = format!(
        "iam put-{kind}-policy --{kind}-name {holder} --policy-name {name} --policy-document {policy}"
    );
    run(server, &command, 0);
}

fn policy(statements: &Value) -> Value {
    json!({"Version": "2012-10-17", "Statement": statements})
}

fn allow(action: &str, path: &str) -> Value {
    json!({"Effect": "Allow", "Action": action, "Resource": format!("arn:aws:s3:::{path}")})
}

#[test]
fn any_folder_can_be_granted_and_a_grant_covers_only_buckets_of_its_owner() {
    let (_scratch, options) = serve(1);
    let server = Server::start(&options);
    run(&server, "bucket create office", 0);
    let eve = add_writer(&server, "eve", "office/Q1 – Büro €");
    run(&server, "grant eve office/a*$?/ --write", 0);
    let put = |key: &str| {
        eve.send(Request::key("PUT", "office", key).header("x-amz-acl", "private"))
            .status
    };
    assert_eq!(
        ["Q1 – Büro €/x", "a*$?/x", "ab$c/x"].map(put),
        [200, 200, 403]
    );
    let public = Request::key("PUT", "office", "a*$?/x").header("x-amz-acl", "public-read");
    assert_eq!(eve.send(public).status, 403);
    let lowered = server.admin(&["grant", "Eve", "office/a*$?"]).stdout;
    assert!(lowered.contains("replaces the grant to write"), "{lowered}");
    assert_eq!(put("a*$?/x"), 403);

    let refused = server.admin(&["grant", "eve adams", "office"]).stderr;
    assert!(refused.contains("cannot have a space"), "{refused}");
    assert!(
        !server
            .admin(&["grant", "adam", &format!("office/{}", "x".repeat(1024))])
            .status
            .success()
    );
    assert_eq!(run(&server, "user list", 0).as_array().unwrap().len(), 1);

    run(&server, "bucket create short", 0);
    run(&server, "grant eve short", 0);
    let list = || eve.send(Request::new("GET", "/short")).status;
    assert_eq!(list(), 200);
    let root = server.root();
    let replace = |old: &Caller, new: &Caller| {
        old.send(Request::new("DELETE", "/short")).ok();
        new.send(Request::new("PUT", "/short")).ok();
    };
    let carol = server.add_standalone_user("carol");
    replace(&root, &carol);
    assert_eq!(list(), 403);
    let obstacle = run(&server, "access --user eve", 0)["grants"][2]["obstacle"].to_string();
    assert!(obstacle.contains("another owner"), "{obstacle}");
    replace(&carol, &root);
    assert_eq!(list(), 200);

    replace(&root, &carol);
    run(&server, "grant eve short", 0);
    replace(&carol, &carol);
    assert_eq!(list(), 200);
    carol.send(Request::new("DELETE", "/short")).ok();
    run(&server, "user delete carol", 0);
    let namesake = server.add_standalone_user("carol");
    namesake.send(Request::new("PUT", "/short")).ok();
    assert_eq!(list(), 403);
    assert_eq!(rows(&run(&server, "access --user eve", 0)).len(), 2);
}

#[test]
fn iam_shows_edits_and_ends_grants_as_one_policy() {
    let (_scratch, options) = serve(1);
    let server = start_with_objects(&options);
    let eve = add_writer(&server, "eve", "bucket/a");
    let iam = |words: &str| run(&server, &format!("iam {words}"), 0);
    let names = || iam("list-user-policies --user-name eve")["PolicyNames"].take();
    let read = || {
        iam("get-user-policy --user-name eve --policy-name cairn-grants")["PolicyDocument"].take()
    };
    let write = |document: &Value| put_policy(&server, "user eve", "cairn-grants", document);
    let puts = || ["a/x", "b/x"].map(|key| eve.send(Request::key("PUT", BUCKET, key)).status);
    let listed = || rows(&run(&server, "access --user eve", 0));

    assert_eq!(names(), json!(["cairn-grants"]));
    let only_a = read();
    assert_eq!(
        only_a["Statement"][1]["Resource"],
        json!(["arn:aws:s3:::bucket/a/*"])
    );
    let details = server.root().iam("GetAccountAuthorizationDetails", &[]);
    assert_eq!(details.field("PolicyName"), "cairn-grants");
    let question = [
        ("PolicySourceArn", "arn:aws:iam::000000000000:user/eve"),
        ("ActionNames.member.1", "s3:PutObject"),
        ("ResourceArns.member.1", "arn:aws:s3:::bucket/a/x"),
    ];
    let simulated = server.root().iam("SimulatePrincipalPolicy", &question);
    assert_eq!(
        simulated.field("SourcePolicyId"),
        "cairn-grants of user eve"
    );

    run(&server, "grant eve bucket/b --write", 0);
    let both = read();
    write(&only_a);
    assert_eq!(puts(), [200, 403]);
    write(&both);
    assert_eq!(puts(), [200, 200]);
    assert_eq!(read(), both);
    assert_eq!(listed().len(), 2);

    let mut extended = only_a.clone();
    let statements = extended["Statement"].as_array_mut().unwrap();
    statements.push(allow("s3:PutObject", "bucket/b/*"));
    write(&extended);
    assert_eq!(read(), extended);
    assert_eq!(
        listed(),
        [
            "eve a/ list,read,write,delete write",
            "eve b/* write inline_policy"
        ]
    );
    // Deleting the policy would end the grant too.
    let removal = run(&server, "access --user eve", 0)["others"][0]["removal"].to_string();
    assert!(removal.contains("put-user-policy"), "{removal}");
    iam("delete-user-policy --user-name eve --policy-name cairn-grants");
    assert_eq!(puts(), [403, 403]);
    assert_eq!(names(), json!([]));

    run(&server, "grant eve bucket/a --write", 0);
    write(&policy(&allow("s3:PutObject", "bucket/b/*")));
    assert_eq!(puts(), [403, 200]);

    iam("create-user --user-name adam");
    let key = run(&server, "grant adam bucket", 0)["access_key"].take();
    run(
        &server,
        &format!("access-key delete {}", key.as_str().unwrap()),
        0,
    );
    iam("delete-user --user-name adam");
}

/// Lets `dana` delete in `office/tmp` through a group and read `office` from one network, and denies `office/hr`.
fn give_dana_other_policies(server: &Server) {
    run(server, "iam create-group --group-name staff", 0);
    run(
        server,
        "iam add-user-to-group --group-name staff --user-name dana",
        0,
    );
    put_policy(
        server,
        "group staff",
        "tidy",
        &policy(&allow("s3:DeleteObject", "office/tmp/*")),
    );
    let mut from_home = allow("s3:GetObject", "office/*");
    from_home["Condition"] = json!({"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}});
    let mut denial = allow("s3:*", "office/hr/*");
    denial["Effect"] = "Deny".into();
    put_policy(
        server,
        "user dana",
        "own",
        &policy(&json!([from_home, denial])),
    );
}

#[test]
fn listing_and_revocation_name_all_else_that_lets_a_person_in() {
    let (_scratch, options) = serve(1);
    let server = Server::start(&options);
    run(&server, "bucket create office", 0);
    let dana = add_writer(&server, "dana", "office");
    give_dana_other_policies(&server);

    assert_eq!(
        rows(&run(&server, "access office/tmp/a", 0)),
        [
            "dana  list,read,write,delete write",
            "dana tmp/a read inline_policy",
            "dana tmp/a delete inline_policy",
            "root tmp/a list,read,write,delete root",
        ]
    );
    assert_eq!(
        rows(&run(&server, "access office/hr/a --user dana", 0)),
        ["dana  list write"]
    );
    let obstacle = run(&server, "access office", 0)["grants"][0]["obstacle"].to_string();
    assert!(
        obstacle.contains("office/hr/*: denied by identity policy own"),
        "{obstacle}"
    );

    let remaining = run(&server, "revoke dana office", 0)["access"].take();
    assert_eq!(
        rows(&remaining),
        [
            "dana * read inline_policy",
            "dana tmp/* delete inline_policy"
        ]
    );
    assert_eq!(remaining["others"][0]["is_conditional"], true);
    let lifts_denial = [0, 1].map(|row| &remaining["others"][row]["removal_lifts_denial"]);
    assert_eq!(lifts_denial, [true, false]);
    let delete = || dana.send(Request::key("DELETE", "office", "tmp/a")).status;
    assert_eq!(delete(), 204);
    for other in remaining["others"].as_array().unwrap() {
        run(
            &server,
            other["removal"]
                .as_str()
                .unwrap()
                .strip_prefix("cairn admin ")
                .unwrap(),
            0,
        );
    }
    assert_eq!(delete(), 403);
    let again = server.admin(&["revoke", "dana", "office"]).stderr;
    assert!(
        again.contains("Nothing else lets dana into office/"),
        "{again}"
    );
    let mistyped = server.admin(&["revoke", "dana", "ofice"]).stderr;
    assert!(mistyped.contains("ofice does not exist"), "{mistyped}");

    let purging = policy(&allow("s3:DeleteObjectVersion", "office/*"));
    put_policy(&server, "user dana", "purge", &purging);
    assert_eq!(
        rows(&run(&server, "access office/a --user dana", 0)),
        ["dana a delete-versions inline_policy"]
    );
}

#[test]
fn grants_of_the_last_release_are_taken_over_unless_they_were_edited() {
    let (_scratch, options) = serve(1);
    let server = start_with_objects(&options);
    run(&server, "iam create-user --user-name ann", 0);
    let ann = server.add_with_key("ann", &["access-key", "create", "ann"]);
    let listing = |folder: &str| {
        let mut statement = allow("s3:ListBucket", BUCKET);
        statement["Condition"] = json!({"StringLike": {"s3:prefix": format!("{folder}*")}});
        statement
    };
    let objects = |folder: &str| allow("s3:GetObject", &format!("{BUCKET}/{folder}*"));
    let of_command = policy(&json!([
        {
            "Effect": "Allow",
            "Action": ["s3:GetObject", "s3:GetObjectVersion", "s3:GetObjectTagging"],
            "Resource": ["arn:aws:s3:::bucket/a/*", "arn:aws:s3:::bucket/b/*"],
        },
        {"Effect": "Allow", "Action": ["s3:GetBucketLocation"], "Resource": ["arn:aws:s3:::bucket"]},
        listing("a/"),
        listing("b/"),
    ]));
    put_policy(&server, "user ann", "cairn-grants", &of_command);
    let of_form = policy(&json!([
        listing("c/"),
        objects("c/"),
        allow("s3:GetBucketLocation", BUCKET)
    ]));
    put_policy(&server, "user ann", "bucket-bucket", &of_form);
    let mut shared = [listing("d"), objects("d"), listing("e/"), objects("e/")];
    for statement in &mut shared {
        statement["Principal"] = json!({"AWS": "arn:aws:iam::000000000000:user/ann"});
    }
    shared[3]["Sid"] = "Edited".into();
    let document = policy(&json!(shared)).to_string();
    server
        .root()
        .send(
            Request::new("PUT", "/bucket")
                .query("policy", "")
                .body(document),
        )
        .ok();
    let keys = ["a/x", "b/x", "c/x", "d2/x", "e/x"];
    for key in keys {
        server.root().send(Request::key("PUT", BUCKET, key)).ok();
    }
    let reads = || keys.map(|key| ann.send(Request::key("GET", BUCKET, key)).status);
    let reads_version = |key: &str| {
        let request = Request::key("GET", BUCKET, key).query("versionId", "null");
        ann.send(request).status
    };

    let edited = ["ann e/* list bucket_policy", "ann e/* read bucket_policy"];
    let listed = rows(&run(&server, "access --user ann", 0));
    assert_eq!(
        listed[..4],
        ["a/", "b/", "c/", "d"].map(|folder| format!("ann {folder} list,read read"))
    );
    assert_eq!(listed[4..], edited);
    assert_eq!(reads(), [200; 5]);
    run(&server, "revoke ann bucket/a", 0);
    assert_eq!(reads(), [403, 200, 200, 200, 200]);
    assert_eq!(["b/x", "c/x"].map(reads_version), [200, 403]);
    run(&server, "grant ann bucket/c", 0);
    assert_eq!(["b/x", "c/x"].map(reads_version), [200, 200]);
    assert_eq!(rows(&run(&server, "revoke ann", 0)["access"]), edited);
    assert_eq!(reads(), [403, 403, 403, 403, 200]);
}

#[test]
fn provisioning_edits_the_same_list() {
    let (scratch, options) = serve(1);
    let server = Server::start(&options);
    let provision = |grants: Value| {
        let user = json!({"id": "bob", "access_key": "bob-key", "secret_key": "a-long-secret"});
        let path = scratch.path().join("store.json");
        let file = json!({"users": [user], "buckets": ["office"], "grants": grants});
        std::fs::write(&path, file.to_string()).unwrap();
        server.admin(&["provision", path.to_str().unwrap()])
    };
    let misspelt = provision(json!([{"user": "bob", "bucket": "ofice"}])).stderr;
    assert!(
        misspelt.contains("bucket ofice does not exist"),
        "{misspelt}"
    );
    let grant = |number| json!({"user": "bob", "bucket": "office", "folder": format!("{number}"), "access": "write"});
    let many: Value = (0..40).map(grant).collect();
    assert!(
        provision(many)
            .stdout
            .contains("bob may read and write office/39/")
    );
    assert!(
        provision(json!([grant(7)]))
            .stdout
            .contains("bob may already")
    );
    let bob = server.root().with_key("bob-key", "a-long-secret");
    let put = || bob.send(Request::key("PUT", "office", "7/x")).status;
    assert_eq!(put(), 200);
    provision(json!([{"user": "bob", "bucket": "office", "folder": "7", "absent": true}]));
    assert_eq!(put(), 403);
    assert_eq!(rows(&run(&server, "access --user bob", 0)).len(), 39);
    let warning = server.admin(&["revoke", "bob", "office/8"]).stderr;
    assert!(warning.contains("provisioning file gave"), "{warning}");

    let policies =
        || run(&server, "iam list-user-policies --user-name bob", 0)["PolicyNames"].take();
    assert_eq!(policies(), json!(["cairn-grants"]));
    let root = server.root();
    root.send(Request::key("DELETE", "office", "7/x")).ok();
    root.send(Request::new("DELETE", "/office")).ok();
    root.send(Request::new("PUT", "/office")).ok();
    assert_eq!(bob.send(Request::key("PUT", "office", "9/x")).status, 403);
    assert_eq!(policies(), json!([]));
}

#[test]
fn only_root_lists_the_buckets_of_others() {
    let (_scratch, options) = serve(1);
    let server = start_with_objects(&options);
    let user = server.add_standalone_user("carol");
    user.send(Request::new("PUT", "/of-carol")).ok();
    let names = [server.root(), user]
        .map(|caller| xml::texts(&caller.send(Request::new("GET", "/")).body, "Name").join(" "));
    assert_eq!(names, ["bucket of-carol", "of-carol"]);
}
