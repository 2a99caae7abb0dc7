//! Root keys from aliases, and the well-known keys.

use std::fs;
use std::process::Command;

use cairn_dev_tests::caller::{Caller, query_request};
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{self, Options, Server};
use cairn_dev_tests::tool;

use super::{TIMEOUT, accepts, with_variables};
use crate::typed_files::{assert_contains, one_disk, refusal};

const WELL_KNOWN: [&str; 4] = ["cairnadmin", "minioadmin", "rustfsadmin", "test"];

fn only_with(variables: &[(&str, &str)]) -> (Scratch, Options) {
    let (scratch, options) = one_disk();
    (
        scratch,
        with_variables(options.without_root_keys(), variables),
    )
}

#[test]
fn all_well_known_pairs_work_with_one_warning_if_no_keys_are_set() {
    let (_scratch, options) = only_with(&[]);
    let server = Server::start(&options);
    for key in WELL_KNOWN {
        assert!(accepts(&server, key, key), "{key}");
    }
    assert!(!accepts(&server, "minioadmin", "rustfsadmin"));
    assert_eq!(server.log().matches("default keys").count(), 1);
}

/// Sends the console's form for signing in, on behalf of `client`.
fn sign_in(console: &Caller, key: &str, client: &str) -> Response {
    let page = console.send_as_is(Request::new("GET", "/sign-in"));
    let cookie = page
        .header("set-cookie")
        .unwrap()
        .split(';')
        .next()
        .unwrap();
    let (_, token) = cookie.split_once('=').unwrap();
    let request = Request::new("POST", "/sign-in")
        .header("origin", format!("http://{}", console.address))
        .header("cookie", cookie)
        .header("x-real-ip", client)
        .header("content-type", "application/x-www-form-urlencoded")
        .body(format!("csrf={token}&access_key={key}&secret_key={key}"));
    console.send_as_is(request)
}

#[test]
fn well_known_keys_and_their_sessions_open_no_door_to_a_public_client() {
    let (_scratch, options) = only_with(&[("CAIRN_S3_MINIO_API", "on")]);
    let server = Server::start(&options);
    let root = server.root().with_key("minioadmin", "minioadmin");
    let console = root.at(options.console);
    let session = root.with_credentials(&root.sts("GetSessionToken", &[]));
    let user = root.create_user("ann");
    root.send(Request::new("PUT", "/bucket")).ok();
    let list = || Request::new("GET", "/bucket");
    let identity = || query_request("sts", "GetCallerIdentity", &[]);
    let admin = |path| Request::new("GET", path).service("cairn-admin").unsigned();
    let control = || Request::new("GET", "/_cairn/faults");
    for (caller, request) in [
        (&root, root.sign(list())),
        (&root, root.presign(list())),
        (&root, root.upload_form("bucket", "key")),
        (&root, root.sign(query_request("iam", "ListUsers", &[]))),
        (&root, root.sign(identity())),
        (
            &root,
            root.sign(Request::new("GET", "/minio/admin/v3/list-canned-policies")),
        ),
        (&root, root.with_basic(control())),
        (&session, session.sign(list())),
        (&session, session.presign(list())),
        (&console, console.sign(admin("/admin/v1/accounts"))),
        (&console, console.sign(admin("/admin/v1/stop"))),
        (&console, console.with_basic(control())),
    ] {
        let from = |client| caller.send_as_is(request.clone().header("x-forwarded-for", client));
        from("100.64.0.7").ok();
        let refusal = from("192.0.2.7");
        assert_eq!(refusal.status, 403, "{}", request.target());
        assert_contains(&refusal.text(), &["only from loopback and private"]);
    }
    user.send(identity().header("x-forwarded-for", "192.0.2.7"))
        .ok();

    assert_contains(
        &sign_in(&console, "test", "192.0.2.7").text(),
        &["only from loopback and private"],
    );
    let signed_in = sign_in(&console, "test", "10.0.0.7");
    let cookie = signed_in
        .header("set-cookie")
        .unwrap()
        .split(';')
        .next()
        .unwrap();
    let statuses = ["10.0.0.7", "192.0.2.7"].map(|client| {
        let page = Request::new("GET", "/")
            .header("accept", "text/html")
            .header("cookie", cookie);
        console.send_as_is(page.header("x-real-ip", client)).status
    });
    assert_eq!(statuses, [200, 403]);
}

#[test]
fn only_the_first_pair_that_is_set_works() {
    let pairs = [
        ("CAIRN_ROOT_ACCESS_KEY", "CAIRN_ROOT_SECRET_KEY"),
        ("RUSTFS_ACCESS_KEY", "RUSTFS_SECRET_KEY"),
        ("RUSTFS_ROOT_USER", "RUSTFS_ROOT_PASSWORD"),
        ("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"),
        ("MINIO_ACCESS_KEY", "MINIO_SECRET_KEY"),
        ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"),
        ("ROOT_ACCESS_KEY", "ROOT_SECRET_KEY"),
    ];
    for first in 0..pairs.len() {
        let (_scratch, mut options) = only_with(&[("MINIO_BROWSER", "on")]);
        // The value of each variable is its own name.
        for (access_key, secret_key) in &pairs[first..] {
            options = options
                .env(access_key, access_key)
                .env(secret_key, secret_key);
        }
        let server = Server::start(&options);
        for (number, (access_key, secret_key)) in pairs.iter().enumerate() {
            assert_eq!(
                accepts(&server, access_key, secret_key),
                number == first,
                "{access_key}"
            );
        }
        assert!(WELL_KNOWN.iter().all(|key| !accepts(&server, key, key)));
    }
}

#[test]
fn keys_are_read_from_files_by_the_server_and_by_its_commands() {
    let (scratch, options) = one_disk();
    let secret = scratch.path().join("secret");
    fs::write(&secret, "abc\r\n").unwrap();
    let port = options.console.port().to_string();
    let variables = [
        ("MINIO_ROOT_USER", "somebody"),
        ("MINIO_ROOT_PASSWORD_FILE", secret.to_str().unwrap()),
        ("MINIO_CONSOLE_PORT_NUMBER", &port),
    ];
    let server = Server::start(&with_variables(options.without_root_keys(), &variables));
    assert!(accepts(&server, "somebody", "abc"));
    for arguments in [&["healthcheck"][..], &["admin", "user", "list"]] {
        let configure = |command: &mut Command| {
            server::remove_server_variables(command);
            command.args(arguments).envs(variables);
        };
        let ran = tool::run(&server::binary().unwrap(), configure, TIMEOUT);
        assert!(ran.status.success(), "{}", ran.stderr);
    }
}

#[test]
fn broken_keys_stop_the_start_instead_of_selecting_the_well_known_ones() {
    let user = ("MINIO_ROOT_USER", "somebody");
    let password = ("MINIO_ROOT_PASSWORD", "canary");
    let file = ("MINIO_ROOT_PASSWORD_FILE", "missing");
    for (variables, expected) in [
        (&[user][..], "MINIO_ROOT_PASSWORD: must be set together"),
        (
            &[user, ("MINIO_ROOT_PASSWORD", "")],
            "MINIO_ROOT_PASSWORD: must have 1 to 256",
        ),
        (
            &[("RUSTFS_ACCESS_KEY", ""), ("RUSTFS_SECRET_KEY", "")],
            "RUSTFS_ACCESS_KEY",
        ),
        (
            &[user, file],
            "MINIO_ROOT_PASSWORD_FILE: cannot read missing",
        ),
        (&[user, password, file], "remove one of them"),
        (
            &[("MINIO_BROWSER", "on"), ("AWS_SECRET_ACCESS_KEY", "canary")],
            "AWS_ACCESS_KEY_ID",
        ),
    ] {
        let (_scratch, options) = only_with(variables);
        assert_contains(&refusal(&options), &[expected]);
    }
}

#[test]
fn variables_of_clients_do_not_disturb_a_server_outside_drop_in_mode() {
    let (_scratch, options) = only_with(&[
        ("AWS_ACCESS_KEY_ID", "client"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("ROOT_ACCESS_KEY", ""),
        ("S3_BUCKET", "s3://Not a bucket"),
        ("MINIO_PORT", "tcp://10.0.0.1:9000"),
    ]);
    let server = Server::start(&options);
    assert!(accepts(&server, "client", "secret"));
    assert!(accepts(&server, "cairnadmin", "cairnadmin"));
    assert_contains(&server.log(), &["default keys", "S3_BUCKET"]);
}

#[test]
fn keys_of_a_stored_user_in_an_alias_never_sign_as_root() {
    let (_scratch, options) = only_with(&[]);
    let users = "users: [{id: alice, access_key: alice-key, secret_key: canary-0123}]";
    fs::write(options.home.join("users.yaml"), users).unwrap();
    let with_keys = |access_key, secret_key| {
        let variables = [(access_key, "alice-key"), (secret_key, "canary-0123")];
        with_variables(options.clone(), &variables)
    };
    let of_client = with_keys("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY");
    let server = Server::start(&of_client.args(&["--provision", "users.yaml"]));
    let configure = |command: &mut Command| {
        server::remove_server_variables(command);
        command
            .args(["admin", "user", "list", "--console-address"])
            .arg(options.console.to_string())
            .env("CAIRN_ROOT_ACCESS_KEY", "alice-key")
            .env("CAIRN_ROOT_SECRET_KEY", "canary-0123");
    };
    let listed = tool::run(&server::binary().unwrap(), configure, TIMEOUT);
    assert_contains(&listed.stderr, &["403"]);
    server.kill();

    let refused = refusal(&with_keys("MINIO_ACCESS_KEY", "MINIO_SECRET_KEY"));
    assert_contains(&refused, &["MINIO_SECRET_KEY", "stored user"]);
}

#[test]
fn cluster_role_in_a_container_refuses_well_known_keys_and_reads_no_aliases() {
    let file = "[node]\nname = 'one'\n[cluster]\nmembers = ['meta=127.0.0.1:1']\n\
        [s3]\naddress = '127.0.0.1:0'\n[console]\naddress = '127.0.0.1:0'\n[dev]\ncontainer = true";
    for variables in [
        [
            ("CAIRN_ROOT_ACCESS_KEY", "minioadmin"),
            ("CAIRN_ROOT_SECRET_KEY", "minioadmin"),
        ],
        [
            ("MINIO_ROOT_USER", "somebody"),
            ("MINIO_ROOT_PASSWORD", "canary-0123"),
        ],
    ] {
        let (_scratch, options) = only_with(&variables);
        fs::write(options.home.join("gateway.toml"), file).unwrap();
        let options = options.whole_command(&["gateway", "--config", "gateway.toml"]);
        assert_contains(&refusal(&options), &["to your own keys"]);
    }
}
