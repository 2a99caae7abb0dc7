//! Reset, the calls that set fault rules, and the pages of the console.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{ACCESS_KEY, Options, SECRET_KEY, Server};
use cairn_dev_tests::sign::Signer;
use serde_json::{Value, json};

use crate::provisioning::{Store, exchange, provisioned, write};
use crate::typed_files::{assert_contains, one_disk};

const RESET: &str = "/_cairn/reset";
const FAULTS: &str = "/_cairn/faults";

const FILE: &str = "users: [{id: alice, access_key: ALICE, secret_key: alice-secret}]
buckets: [{name: vault, lock: {mode: compliance, years: 1}, tags: {a: b}}]";

fn with_controls(options: Options) -> Options {
    provisioned(options, FILE).env("CAIRN_DEV_TEST_CONTROLS", "on")
}

fn basic(request: Request, access_key: &str, secret_key: &str) -> Request {
    let pair = STANDARD.encode(format!("{access_key}:{secret_key}"));
    request.header("authorization", format!("Basic {pair}"))
}

fn as_root(address: SocketAddr, request: Request) -> Response {
    exchange(address, basic(request, ACCESS_KEY, SECRET_KEY))
}

#[track_caller]
fn json_of(response: &Response) -> Value {
    assert_eq!(response.status, 200, "{}", response.text());
    serde_json::from_slice(&response.body).unwrap()
}

#[test]
fn reset_deletes_everything_but_users_and_restores_the_initial_buckets() {
    let (_scratch, options) = one_disk();
    let with_default = with_controls(options.clone()).env("DEFAULT_BUCKETS", "site:download");
    let store = Store::start(&with_default);
    let initial = store.buckets();
    let signer = Signer {
        access_key: "ALICE".to_owned(),
        secret_key: "alice-secret".to_owned(),
        ..store.server.signer()
    };
    let alice = S3Client::new(options.s3.to_string(), signer);
    // The bucket `mine` has another owner after the first reset.
    for (client, address) in [(&store.client, options.s3), (&alice, options.console)] {
        store.runtime.block_on(async {
            assert_eq!(client.create_bucket("mine").await.unwrap().status, 200);
            let large = Bytes::from(vec![1; 100_000]);
            assert_eq!(client.put("mine", "a", large).await.unwrap().status, 200);
        });
        for request in [
            Request::key("PUT", "vault", "locked")
                .body("a")
                .header("content-md5", "DMF1ucDxtqgxw5niaXcmYQ=="),
            Request::key("POST", "site", "open").query("uploads", ""),
            Request::new("DELETE", "/vault").query("tagging", ""),
        ] {
            let (status, text) = store.send(request);
            assert!(status < 300, "{text}");
        }
        let done = json_of(&as_root(address, Request::new("POST", RESET)));
        assert_eq!(done, json!({"deleted_buckets": 3}));
        assert_eq!(store.buckets(), initial);
        let uploads = store.send(Request::new("GET", "/site").query("uploads", ""));
        assert!(
            uploads.0 == 200 && !uploads.1.contains("open"),
            "{uploads:?}"
        );
        assert_eq!(
            exchange(options.s3, Request::new("GET", "/site")).status,
            200
        );
        assert_eq!(store.send(Request::key("GET", "mine", "a")).0, 404);
    }
    assert_eq!(store.admin_json(&["reset"]), json!({"deleted_buckets": 2}));
}

#[test]
fn concurrent_resets_and_reloads_run_one_at_a_time() {
    let (_scratch, options) = one_disk();
    let store = Store::start(&with_controls(options.clone()));
    let initial = store.buckets();
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                for _ in 0..3 {
                    store.send_sighup();
                    let done = json_of(&as_root(options.s3, Request::new("DELETE", RESET)));
                    // A reset that overlapped with another one would sometimes find no bucket.
                    assert_eq!(done, json!({"deleted_buckets": 1}));
                }
            });
        }
    });
    assert_eq!(store.buckets(), initial);
    assert_eq!(store.server.error_lines(), Vec::<String>::new());
}

#[test]
fn reset_uses_the_last_valid_provisioning_file() {
    let (_scratch, options) = one_disk();
    let store = Store::start(&with_controls(options.clone()));
    write(&options, "store.yaml", "buckets: [second]");
    store.reload("reloaded the provisioning files");
    write(
        &options,
        "store.yaml",
        "buckets: [{name: third, owner: eve}]",
    );
    store.reload("nothing was changed");
    store.admin(&["reset"]);
    let buckets = store.buckets();
    assert_eq!(
        (&buckets[0]["name"], &buckets[1]),
        (&json!("second"), &Value::Null)
    );
}

#[test]
fn controls_require_the_setting_and_the_root_keys() {
    let (_scratch, options) = one_disk();
    let store = Store::start(&provisioned(options.clone(), FILE));
    let disabled = as_root(options.s3, Request::new("POST", RESET));
    assert_eq!(disabled.status, 403);
    for text in [disabled.text(), store.server.admin(&["reset"]).stderr] {
        assert_contains(&text, &["dev.test_controls"]);
    }
    drop(store);

    let store = Store::start(&with_controls(options.clone()));
    assert_eq!(store.send(Request::new("PUT", "/kept")).0, 200);
    let reset = || Request::new("POST", RESET);
    for address in [options.s3, options.console] {
        for request in [
            reset(),
            basic(reset(), ACCESS_KEY, "wrong"),
            basic(reset(), "ALICE", "alice-secret"),
            basic(reset(), "cairnadmin", "cairnadmin"),
            reset().header("authorization", "Basic ?"),
            Request::new("GET", FAULTS),
        ] {
            assert_eq!(exchange(address, request).status, 403);
        }
        let read = as_root(address, Request::new("GET", RESET));
        assert_eq!(
            (read.status, read.header("allow")),
            (405, Some("POST, DELETE"))
        );
    }
    assert_eq!(store.send(Request::new("HEAD", "/kept")).0, 200);
}

#[test]
fn fault_rules_are_replaced_by_calls_and_restored_by_a_reset() {
    let (_scratch, options) = one_disk();
    let file = write(
        &options,
        "faults.toml",
        "[[fault]]\naction = 'error'\nbucket = 'broken'",
    );
    let store = Store::start(&options.clone().args(&["--faults", &file]));
    let list = |bucket| store.send(Request::new("GET", format!("/{bucket}"))).0;
    let put = |body: &'static str| as_root(options.s3, Request::new("PUT", FAULTS).body(body));
    assert_eq!(list("broken"), 503);

    json_of(&put(
        r#"{"faults": [{"action": "error", "code": "InternalError", "times": 1}]}"#,
    ));
    assert_eq!((list("broken"), list("broken")), (500, 404));
    let invalid = put("{\"faults\": [\n{\"action\": \"delay\", \"duration\": \"soon\"}]}");
    assert_eq!((invalid.status, put("").status), (400, 400));
    assert_contains(&invalid.text(), &["line 2,", "duration must be"]);
    assert_eq!(
        json_of(&as_root(options.console, Request::new("GET", FAULTS))),
        json!({"faults": [{"action": "error", "code": "InternalError", "times": 1, "hits": 1}]})
    );

    let initial = "1. action=error code=ServiceUnavailable bucket=broken hits=0\n";
    store.admin(&["reset"]);
    assert_eq!(store.admin(&["faults"]), initial);
    assert_eq!(
        store.admin(&["faults", "--clear"]),
        "no fault rules are set\n"
    );
    assert_eq!(list("broken"), 404);
    assert_eq!(store.admin(&["faults", &file]), initial);
    assert_eq!(list("broken"), 503);
}

#[test]
fn console_serves_the_health_paths_of_compose_files_and_a_page_for_browsers() {
    let (_scratch, options) = one_disk();
    let _store = Store::start(&options);
    for path in ["/rustfs/console/health", "/minio/health/live", "/health"] {
        for method in ["GET", "HEAD"] {
            let status = exchange(options.console, Request::new(method, path)).status;
            assert_eq!(status, 200, "{method} {path}");
        }
    }
    let page = exchange(options.console, Request::new("GET", "/"));
    assert_eq!(page.status, 200);
    let port = format!("port {}", options.s3.port());
    assert_contains(&page.text(), &["open this address in a browser", &port]);
}

#[test]
fn console_ends_a_request_whose_body_never_arrives() {
    let (_scratch, options) = one_disk();
    let _server = Server::start(&options);
    let mut stream = TcpStream::connect(options.console).unwrap();
    stream
        .set_read_timeout(Some(Duration::from_mins(1)))
        .unwrap();
    let head = format!("POST {RESET} HTTP/1.1\r\nhost: h\r\ncontent-length: 1\r\n\r\n");
    stream.write_all(head.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 408"), "{response}");
}
