//! A restore of files gives them to new readers only if the operator allows that.

use cairn_dev_tests::policy::{allow, document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;

use super::partial::assert_refused;
use super::with_backup;
use crate::census::run;

#[test]
fn bucket_whose_name_a_user_of_the_default_account_has_taken_gets_no_files() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    let acme = server.add_account("acme", "111111111111");
    acme.send(Request::new("PUT", "/payroll")).ok();
    let salaries = |method| Request::key(method, "payroll", "salaries");
    acme.send(salaries("PUT").body("secret")).ok();
    let mallory = server.root().create_user("mallory");
    let rights =
        ["s3:CreateBucket", "s3:PutBucketPolicy"].map(|action| statement("Allow", action, "*"));
    server
        .root()
        .put_policy("User", "mallory", &document(&rights));
    run(&server, "backup now --wait", 0);
    acme.send(salaries("DELETE")).ok();
    acme.send(Request::new("DELETE", "/payroll")).ok();

    mallory.send(Request::new("PUT", "/payroll")).ok();
    assert_refused(&server, "payroll", "now belongs to the root user");
    mallory.put_bucket_policy("payroll", &public("payroll/*"));
    for arguments in ["payroll --to payroll --dry-run", "payroll --to payroll"] {
        assert_refused(&server, arguments, "readable for everybody");
    }
    assert_eq!(server.root().send(salaries("GET")).status, 404);

    let notes = run(&server, "backup restore payroll --allow-new-readers", 0)["notes"].to_string();
    assert!(
        notes.contains("created after the backup") && notes.contains("for everybody"),
        "{notes}"
    );
    server.root().send(salaries("GET")).ok();
}

#[test]
fn only_readers_who_were_none_in_the_point_stop_a_restore() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    let root = server.root();
    run(&server, "bucket create files", 0);
    for key in ["private/a", "public/a", "team/a"] {
        root.send(Request::key("PUT", "files", key).body("1")).ok();
    }
    root.put_bucket_policy("files", &public("files/public/*"));
    run(&server, "grant alice files/team", 0);
    run(&server, "grant carol files/team", 0);
    run(&server, "user set carol --suspended true", 0);
    run(&server, "backup now --wait", 0);

    for harmless in [
        "files",
        "files --to copy",
        "files/team --to files/private/old",
    ] {
        run(&server, &format!("backup restore {harmless}"), 0);
    }
    assert_refused(
        &server,
        "files/private --to files/public/old",
        "for everybody,",
    );
    assert_refused(&server, "files/private/a --to files/team/b", "for alice,");
    run(&server, "user set carol --suspended false", 0);
    assert_refused(&server, "files/team", "for carol,");
    run(&server, "grant alice copy/private", 0);
    assert_refused(&server, "files --to copy", "for alice,");

    drop(root.create_user("bob"));
    root.put_policy("User", "bob", &allow("s3:GetObject", "*"));
    assert_refused(&server, "files/private", "for bob,");
    run(&server, "backup restore files/public", 0);
}

#[test]
fn change_that_the_guard_cannot_clear_stops_a_restore() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    let root = server.root();
    for bucket in ["pattern", "condition", "session", "trust", "chain"] {
        run(&server, &format!("bucket create {bucket}"), 0);
        root.send(Request::key("PUT", bucket, "2026/pay.pdf")).ok();
    }
    let rule = |effect: &str, pattern: &str, rest: &str| {
        let resource = format!("arn:aws:s3:::{pattern}");
        format!("{},{rest}", statement(effect, "s3:GetObject", &resource))
    };
    let open = rule("Allow", "pattern/2026/*", "'Principal':'*'");
    let closed = rule("Deny", "pattern/*.pdf", "'Principal':'*'");
    root.put_bucket_policy("pattern", &document(&[open, closed]));
    let admit = |range: &str| {
        let rest =
            format!("'Principal':'*','Condition':{{'IpAddress':{{'aws:SourceIp':'{range}'}}}}");
        root.put_bucket_policy(
            "condition",
            &document(&[rule("Allow", "condition/*", &rest)]),
        );
    };
    admit("10.0.0.0/24");
    let trust = |name: &str| {
        document(&[format!(
            "'Effect':'Allow','Action':'sts:AssumeRole','Principal':{{'AWS':'arn:aws:iam::000000000000:{name}'}}"
        )])
    };
    for user in ["boss", "eve"] {
        drop(root.create_user(user));
    }
    for (role, trusted) in [("trust", "user/boss"), ("chain", "root")] {
        let policy = trust(trusted);
        let parameters = [("RoleName", role), ("AssumeRolePolicyDocument", &policy)];
        root.iam("CreateRole", &parameters).ok();
        let objects = format!("arn:aws:s3:::{role}/*");
        root.put_policy("Role", role, &allow("s3:GetObject", &objects));
    }
    run(&server, "backup now --wait", 0);
    for bucket in ["pattern", "condition", "trust", "chain"] {
        run(&server, &format!("backup restore {bucket}"), 0);
    }

    root.put_bucket_policy("pattern", &public("pattern/2026/*"));
    assert_refused(&server, "pattern", "readable for everybody");
    admit("10.0.0.0/8");
    assert_refused(&server, "condition", "not known");
    let session = "'Principal':{'AWS':'arn:aws:sts::000000000000:federated-user/job'}";
    root.put_bucket_policy("session", &document(&[rule("Allow", "session/*", session)]));
    assert_refused(&server, "session", "not known");
    let policy = trust("user/eve");
    let parameters = [("RoleName", "trust"), ("PolicyDocument", &policy)];
    root.iam("UpdateAssumeRolePolicy", &parameters).ok();
    assert_refused(&server, "trust", "the rules for role trust");
    run(&server, "backup restore chain", 0);
    root.put_policy("User", "eve", &allow("sts:AssumeRole", "*"));
    assert_refused(&server, "chain", "the rules for role chain");
}

#[test]
fn acl_or_owner_that_comes_back_with_a_file_counts_for_its_readers() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    let root = server.root();
    let bo = server.add_standalone_user("bo");
    let creation = Request::new("PUT", "/files").header("x-amz-object-ownership", "ObjectWriter");
    root.send(creation.header("x-amz-grant-write", "id=bo"))
        .ok();
    let put = |key| Request::key("PUT", "files", key).body("1");
    for (key, header, value) in [
        ("private", "x-amz-acl", "private"),
        ("public", "x-amz-acl", "public-read"),
        ("signed", "x-amz-acl", "authenticated-read"),
        ("named", "x-amz-grant-read", "id=bo"),
        ("editable", "x-amz-grant-write-acp", "id=bo"),
    ] {
        root.send(put(key).header(header, value)).ok();
    }
    bo.send(put("owned")).ok();
    run(&server, "user set bo --suspended true", 0);
    run(&server, "backup now --wait", 0);
    run(&server, "backup restore files", 0);

    for key in ["private", "public", "signed", "named", "editable", "owned"] {
        root.send(Request::key("DELETE", "files", key)).ok();
    }
    let assert_skipped = |path: &str, reader: &str| {
        let ran = server.admin(&["backup", "restore", path]);
        assert_eq!(ran.status.code(), Some(2), "{path}: {}", ran.stderr);
        let reason = format!("readable for {reader}:");
        assert!(ran.stdout.contains(&reason), "{path}: {}", ran.stdout);
    };

    drop(server.add_standalone_user("cy"));
    assert_skipped("files/signed", "cy");
    for harmless in [
        "files/private",
        "files/public",
        "files/named --dry-run",
        "files/signed --to files/old",
    ] {
        run(&server, &format!("backup restore {harmless}"), 0);
    }
    run(&server, "user set bo --suspended false", 0);
    for path in ["files/named", "files/owned", "files/editable"] {
        assert_skipped(path, "bo");
    }
}

#[test]
fn file_whose_kms_key_has_gained_a_user_is_skipped() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    let root = server.root();
    run(&server, "bucket create files", 0);
    run(&server, "key create payroll", 0);
    let file = |method, key| Request::key(method, "files", key);
    root.send(file("PUT", "plain").body("1")).ok();
    let sealed = file("PUT", "sealed")
        .header("x-amz-server-side-encryption", "aws:kms")
        .header("x-amz-server-side-encryption-aws-kms-key-id", "payroll");
    root.send(sealed.body("1")).ok();
    drop(root.create_user("eve"));
    root.put_policy("User", "eve", &allow("s3:GetObject", "*"));
    run(&server, "backup now --wait", 0);
    run(&server, "backup restore files --to copy", 0);
    for key in ["plain", "sealed"] {
        root.send(file("DELETE", key)).ok();
    }

    root.put_policy("User", "eve", &allow("*", "*"));
    let ran = server.admin(&["backup", "restore", "files"]);
    assert_eq!(ran.status.code(), Some(2), "{}", ran.stderr);
    root.send(file("GET", "plain")).ok();
    assert_eq!(root.send(file("GET", "sealed")).status, 404);
    run(&server, "backup restore files --allow-new-readers", 0);
    root.send(file("GET", "sealed")).ok();
}

/// Returns a bucket policy that lets everybody read the keys of a pattern.
fn public(pattern: &str) -> String {
    let reading = statement("Allow", "s3:GetObject", &format!("arn:aws:s3:::{pattern}"));
    document(&[reading + ",'Principal':'*'"])
}
