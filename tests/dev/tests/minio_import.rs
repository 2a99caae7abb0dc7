//! `cairn admin import identities` with export files. A running MinIO is the source in `tests/interop/minio`.

use std::fs;
use std::io::Write;

use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{ACCESS_KEY, Options, Server};
use cairn_dev_tests::tool::ToolOutput;
use flate2::Compression;
use flate2::write::DeflateEncoder;
use rawzip::{CompressionMethod, ZipArchiveWriter};
use serde_json::{Value, json};

const SECRET: &str = "hush-hush-hush";

/// Server with an audit log and the object `data/a`.
struct Destination {
    server: Server,
    scratch: Scratch,
}

impl Destination {
    fn start() -> Self {
        let scratch = Scratch::new("minio-import");
        let options = Options::new(&scratch, scratch.disks(1))
            .env(
                "CAIRN_AUDIT_FILE",
                scratch.path().join("audit").to_str().unwrap(),
            )
            .env("CAIRN_IAM_MAX_GROUPS", "3");
        let server = Server::start(&options);
        for path in ["/data", "/data/a"] {
            server.root().send(Request::new("PUT", path)).ok();
        }
        Self { server, scratch }
    }

    fn run(&self, archive: &[u8], flags: &[&str]) -> ToolOutput {
        let file = self.scratch.path().join("export.zip");
        fs::write(&file, archive).unwrap();
        let output = self
            .server
            .admin(&[&["import", "identities", file.to_str().unwrap()], flags].concat());
        let audit = fs::read_to_string(self.scratch.path().join("audit")).unwrap();
        for text in [&output.stdout, &output.stderr, &self.server.log(), &audit] {
            assert!(!text.contains("hush"), "{text}");
        }
        output
    }

    /// Imports `files`, and checks the exit code and parts of the report.
    fn import(&self, files: &Value, flags: &[&str], code: i32, parts: &[&str]) {
        let output = self.run(&archive(files), flags);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        for part in parts {
            assert!(output.stdout.contains(part), "{part}: {}", output.stdout);
        }
    }

    /// Returns the statuses of reading and of writing with a key.
    fn access(&self, key: &str) -> [u16; 2] {
        let caller = self.server.root().with_key(key, SECRET);
        ["GET", "PUT"].map(|method| caller.send(Request::new(method, "/data/a")).status)
    }
}

/// Creates an archive with a file for each field. A text is the file's content.
fn archive(files: &Value) -> Vec<u8> {
    let mut archive = ZipArchiveWriter::new(Vec::new());
    for (name, content) in files.as_object().unwrap() {
        let name = format!("iam-assets/{name}.json");
        let file = archive
            .new_file(name.as_str())
            .compression_method(CompressionMethod::DEFLATE);
        let (mut entry, config) = file.start().unwrap();
        let mut writer = config.wrap(DeflateEncoder::new(&mut entry, Compression::fast()));
        let text = content
            .as_str()
            .map_or_else(|| content.to_string(), str::to_owned);
        writer.write_all(text.as_bytes()).unwrap();
        let (encoder, descriptor) = writer.finish().unwrap();
        encoder.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    archive.finish().unwrap()
}

fn policy(effect: &str, action: &str) -> Value {
    json!({"Version": "2012-10-17", "Statement": [{"Effect": effect, "Action": [action], "Resource": ["arn:aws:s3:::*"]}]})
}

fn user() -> Value {
    json!({"secretKey": SECRET, "status": "enabled"})
}

fn key(parent: &str) -> Value {
    json!({"parent": parent, "secretKey": SECRET, "status": "on", "claims": {"sa-policy": "inherited-policy"}})
}

fn export() -> Value {
    json!({
        "policies": {"all": policy("Allow", "s3:*"), "freeze": policy("Deny", "s3:PutObject")},
        "users": {"ann": user(), "bob": user()},
        "groups": {"guests": {"status": "enabled", "members": ["bob"]}},
        "user_mappings": {"ann": {"policy": "all"}, "bob": {"policy": "all"}},
        "group_mappings": {"guests": {"policy": "freeze"}},
        "svcaccts": {"of-bob": key("bob")},
    })
}

#[test]
fn keys_keep_their_rights_and_later_runs_change_only_what_is_requested() {
    let cairn = Destination::start();
    let mut files = export();
    cairn.import(&files, &["--dry-run"], 0, &["6 created", "dry run"]);
    assert_eq!(cairn.access("ann"), [403, 403]);

    cairn.import(&files, &[], 0, &["6 created"]);
    assert_eq!(
        ["ann", "bob", "of-bob"].map(|key| cairn.access(key)),
        [[200, 200], [200, 403], [200, 403]]
    );
    cairn.import(&files, &["--replace"], 0, &["6 unchanged"]);

    files["users"]["ann"]["secretKey"] = json!("hush-another");
    files["svcaccts"]["new"] = key("bob");
    cairn.import(
        &files,
        &[],
        2,
        &["user ann: left out: it has changed", "1 created"],
    );
    assert_eq!(cairn.access("ann"), [200, 200]);
    cairn.import(
        &files,
        &["--replace", "--json"],
        0,
        &[r#""outcome": "replaced""#],
    );
    assert_eq!(cairn.access("ann"), [403, 403]);

    let console_limits = "differs: the console";
    files["policies"]["chief"] = policy("Allow", "admin:*");
    let while_unused = cairn.run(&archive(&files), &["--dry-run"]);
    assert!(!while_unused.stdout.contains(console_limits));
    files["user_mappings"]["bob"]["policy"] = json!("all,chief");
    cairn.import(&files, &["--dry-run", "--replace"], 0, &[console_limits]);
}

#[test]
fn revocation_on_one_side_is_reported_and_never_undone() {
    let cairn = Destination::start();
    let mut files = export();
    cairn.import(&files, &[], 0, &[]);
    files["svcaccts"] = json!({});
    cairn.import(&files, &[], 2, &["access key of-bob: only on Cairn"]);

    cairn
        .server
        .admin(&["user", "set", "ann", "--suspended", "true"]);
    files["groups"]["guests"]["status"] = json!("disabled");
    cairn.import(
        &files,
        &["--replace"],
        2,
        &["user ann: left out: it is disabled"],
    );
    for key in ["ann", "bob", "of-bob"] {
        assert_eq!(cairn.access(key), [403, 403], "{key}");
    }
}

#[test]
fn service_accounts_keep_their_limits_and_only_those_of_the_root_get_its_rights() {
    let cairn = Destination::start();
    let mut files = export();
    let external = |claim: &str| json!({"sa-policy": "inherited-policy", claim: "x"});
    let cases = [
        (
            "reader",
            "sessionPolicy",
            policy("Allow", "s3:GetObject"),
            [200, 403],
        ),
        (
            "blank",
            "sessionPolicy",
            json!({"Version": "", "Statement": null}),
            [200, 200],
        ),
        (
            "empty",
            "sessionPolicy",
            json!({"Version": "2012-10-17", "Statement": []}),
            [403, 403],
        ),
        (
            "lost",
            "claims",
            json!({"sa-policy": "embedded-policy"}),
            [403, 403],
        ),
        (
            "lasting",
            "expiration",
            json!("1970-01-01T00:00:00Z"),
            [200, 200],
        ),
        (
            "expired",
            "expiration",
            json!("2020-01-01T00:00:00Z"),
            [403, 403],
        ),
        ("off", "status", json!("off"), [403, 403]),
        ("ldap", "claims", external("ldapUser"), [403, 403]),
        ("oidc", "claims", external("sub"), [403, 403]),
        ("orphan", "parent", json!("gone"), [403, 403]),
    ];
    for (name, field, value, _) in &cases {
        files["svcaccts"][name] = key("boss");
        files["svcaccts"][name][field] = value.clone();
    }
    cairn.import(&files, &[], 2, &["10 left out", "--root-user"]);
    cairn.import(
        &files,
        &["--root-user", "boss"],
        2,
        &["4 left out", "LDAP or OIDC"],
    );
    for (name, _, _, expected) in cases {
        assert_eq!(cairn.access(name), expected, "{name}");
    }
}

#[test]
fn namesakes_stay_and_nobody_is_imported_without_a_denial() {
    let cairn = Destination::start();
    let mut files = export();
    let root = cairn.server.root();
    root.create_policy("freeze", &policy("Allow", "s3:*").to_string());
    root.iam("CreateUser", &[("UserName", "ann")]).ok();
    root.iam("CreateGroup", &[("GroupName", "own")]).ok();
    for name in ["Eve", "eve", "two words", ACCESS_KEY] {
        files["users"][name] = user();
    }
    for name in ["own", "x", "y", "z"] {
        files["groups"][name] = json!({"status": "enabled"});
    }
    files["stsuser_mappings"] = json!({"uid=kim": {"policy": "all"}});
    let reasons = [
        "policy freeze: left out: Cairn has its own",
        "group guests: left out: its policy freeze",
        "user bob: left out: its group guests",
        "service account of-bob: left out: its user bob",
        "group own: left out: Cairn has its own",
        "group z: left out: Cairn would have more than 3",
        "user ann: left out: Cairn has its own",
        "user eve: left out: its name differs from Eve",
        "user two words: left out: access key must",
        "is already in use",
        "mapping uid=kim: left out",
        "4 created",
    ];
    for flag in ["--dry-run", "--replace"] {
        cairn.import(&files, &[flag], 2, &reasons);
    }
    for key in ["ann", "bob", "of-bob"] {
        assert_eq!(cairn.access(key), [403, 403], "{key}");
    }
}

#[test]
fn damaged_export_is_refused_as_a_whole() {
    let cairn = Destination::start();
    let whole = archive(&export());
    let with = |name: &str, content: Value| {
        let mut files = export();
        files[name] = content;
        archive(&files)
    };
    let mut flipped = whole.clone();
    flipped[70] ^= 1;
    for (archive, reason) in [
        (Vec::new(), "not a complete zip"),
        (whole[..whole.len() - 30].to_vec(), "not a complete zip"),
        (flipped, "group_mappings.json\" is damaged"),
        (
            with("users", json!({"ann": SECRET})),
            "users.json\" is malformed",
        ),
        (
            with("policies", json!(format!("[{}0]", "{},".repeat(1 << 20)))),
            "policies.json\" has too many entries",
        ),
        (with("groupz", json!({})), "unexpected file"),
        (
            with("users", json!(" ".repeat(65 << 20))),
            "more than 64 MiB",
        ),
    ] {
        let output = cairn.run(&archive, &[]);
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(output.stderr.contains(reason), "{reason}: {output:?}");
    }
    assert_eq!(cairn.access("ann"), [403, 403]);
}
