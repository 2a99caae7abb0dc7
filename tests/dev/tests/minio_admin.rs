//! MinIO's admin API and stream of events: when they are on, and who may use them. `tests/interop/minio` compares
//! the answers with those of MinIO.

mod rights;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::policy::{allow, deny, document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{ACCESS_KEY, Server};
use cairn_dev_tests::wait;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use serde_json::{Value, json};

use crate::encryption_keys::TIMEOUT;
use crate::fixture::one_disk_server;

const SECRET: &str = "chosen-secret";
const ATTACH: &str = "POST idp/builtin/policy/attach";
const ADD_KEY: &str = "PUT add-service-account";
const POWER_USER: &str = "'Effect':'Allow','NotAction':'iam:*','Resource':'*'";
const CALLS: &str = "PUT add-user,GET user-info,GET list-users,DELETE remove-user,PUT set-user-status,\
    PUT add-canned-policy,GET info-canned-policy,GET list-canned-policies,DELETE remove-canned-policy,\
    POST idp/builtin/policy/attach,POST idp/builtin/policy/detach,PUT set-user-or-group-policy,\
    GET idp/builtin/policy-entities,PUT add-service-account,POST update-service-account,\
    DELETE delete-service-account,GET info-service-account,GET info-access-key,GET list-service-accounts,\
    GET list-access-keys-bulk,PUT update-group-members,GET group,GET groups,PUT set-group-status,\
    PUT set-bucket-quota,GET get-bucket-quota,GET info,POST service action=restart,GET trace threshold=soon";

fn start() -> (Scratch, Server, Caller) {
    let settings = [("CAIRN_S3_MINIO_API", "on"), ("CAIRN_AUDIT_FILE", "audit")];
    let (scratch, server) = one_disk_server("minio-admin", &settings);
    let root = server.root();
    root.send(Request::new("PUT", "/bucket")).ok();
    (scratch, server, root)
}

/// Builds a request from its method, name and parameters, separated by spaces.
fn request(line: &'static str) -> Request {
    let mut words = line.split(' ');
    let (method, name) = words.next().zip(words.next()).unwrap();
    let request = Request::new(method, format!("/minio/admin/v3/{name}"));
    let parameters = words.filter_map(|word| word.split_once('='));
    parameters.fold(request, |request, (name, value)| request.query(name, value))
}

fn status(caller: &Caller, line: &'static str) -> u16 {
    caller.send(request(line)).status
}

/// Encrypts a short document with the cheapest algorithm. Salt and nonce are zero.
fn encrypted(caller: &Caller, document: &Value) -> Vec<u8> {
    let password = caller.signer.secret_key.as_bytes();
    let mut key = [0; 32];
    pbkdf2::derive(
        PBKDF2_HMAC_SHA256,
        8192.try_into().unwrap(),
        &[0; 32],
        password,
        &mut key,
    );
    let key = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &key).unwrap());
    let seal = |number, associated: Vec<u8>, mut text: Vec<u8>| {
        let nonce = Nonce::assume_unique_for_key([0, 0, 0, 0, 0, 0, 0, 0, number, 0, 0, 0]);
        key.seal_in_place_append_tag(nonce, Aad::from(associated), &mut text)
            .unwrap();
        text
    };
    let associated = [vec![0x80], seal(0, Vec::new(), Vec::new())].concat();
    [
        vec![0; 32],
        vec![2],
        vec![0; 8],
        seal(1, associated, document.to_string().into()),
    ]
    .concat()
}

fn send(caller: &Caller, line: &'static str, body: &Value) -> Response {
    caller.send(request(line).body(encrypted(caller, body)))
}

fn add_user(root: &Caller, name: &str, policy: &str) -> Caller {
    let body = encrypted(root, &json!({"secretKey": SECRET}));
    root.send(request("PUT add-user").query("accessKey", name).body(body))
        .ok();
    let setting = request("PUT set-user-or-group-policy").query("userOrGroup", name);
    root.send(setting.query("policyName", policy)).ok();
    root.with_key(name, SECRET)
}

fn add_key(caller: &Caller, id: &str, mut body: Value) -> Caller {
    body["accessKey"] = id.into();
    body["secretKey"] = SECRET.into();
    send(caller, ADD_KEY, &body).ok();
    caller.with_key(id, SECRET)
}

fn iam_user(root: &Caller, name: &str, statements: &[&str]) -> Caller {
    let user = root.create_user(name);
    root.put_policy("User", name, &document(statements));
    user
}

fn tracing_user(root: &Caller) -> Caller {
    let user = root.create_user("tracer");
    root.put_policy("User", "tracer", &allow("admin:ServerTrace", "*"));
    user
}

fn watch(prefix: &str) -> Request {
    let request = Request::new("GET", "/bucket").header("user-agent", "MinIO (linux)");
    request
        .query("events", "s3:ObjectCreated:*")
        .query("prefix", prefix)
}

#[test]
fn api_is_on_in_drop_in_mode_unless_the_setting_is_off() {
    let drop_in = ("MINIO_REGION", "us-east-1");
    for (settings, expected) in [
        ([].as_slice(), 501),
        (&[drop_in], 200),
        (&[drop_in, ("CAIRN_S3_MINIO_API", "off")], 501),
    ] {
        let (_scratch, server) = one_disk_server("minio-switch", settings);
        assert_eq!(status(&server.root(), "GET info"), expected, "{settings:?}");
    }
}

#[test]
fn drop_in_mode_answers_as_the_set_up_tools_of_minio_expect() {
    let files = Scratch::new("minio-variables");
    let file = files.path().join("variables");
    std::fs::write(&file, "MINIO_REGION=us-east-1").unwrap();
    let settings = [("MINIO_CONFIG_ENV_FILE", file.to_str().unwrap())];
    let (_scratch, server) = one_disk_server("minio-set-up", &settings);
    let root = server.root();
    let answer = |line| root.send(request(line)).text();

    add_user(&root, "fresh", "");
    assert!(!answer("GET user-info accessKey=fresh").contains("policyName"));
    let missing = "not found (Specified service account does not exist)";
    assert!(answer("GET info-service-account accessKey=gone").contains(missing));

    root.send(Request::new("PUT", "/bucket")).ok();
    for (resource, expected) in [("*", 204), ("other", 400), ("bucket/*", 400)] {
        let grant = json!({
            "Effect": "Allow",
            "Principal": "*",
            "Action": ["s3:ListAllMyBuckets", "s3:ListBucket"],
            "Resource": format!("arn:aws:s3:::{resource}"),
        });
        let policy = json!({"Version": "2012-10-17", "Statement": [grant]});
        let put = Request::new("PUT", "/bucket").query("policy", "");
        let response = root.send(put.body(format!("\n{policy}")));
        assert_eq!(response.status, expected, "{resource}");
    }
    assert_eq!(root.send_as_is(Request::new("GET", "/bucket")).status, 200);

    assert_eq!(status(&root, "POST service action=restart"), 200);
    assert_eq!(status(&root, "POST service action=stop"), 501);
    std::fs::write(&file, "MINIO_REGION=eu-west-1").unwrap();
    assert!(answer("POST service action=restart").contains("variables has changed"));
}

#[test]
fn trace_hides_other_accounts_and_ends_with_the_right_or_its_client() {
    let (_scratch, server, root) = start();
    let other = server.add_account("other", "111122223333");
    let user = tracing_user(&root);
    let mut connection = Connection::connect(user.address);
    connection.send(&user.sign(request("GET trace")).head());
    let head = connection.read_head().unwrap();
    assert_eq!(head.status, 200);

    other.send(Request::new("PUT", "/foreign")).ok();
    root.put_policy("User", "tracer", &deny("admin:ServerTrace", "*"));
    root.send(Request::new("PUT", "/later")).ok();

    let lines = connection.read_rest("GET", head).unwrap().text();
    let is_hidden = |name| !lines.contains(name);
    assert!(is_hidden("/foreign") && is_hidden("/later"), "{lines}");

    let mut left = Connection::connect(root.address);
    left.send(&root.sign(request("GET trace")).head());
    assert_eq!(left.read_head().unwrap().status, 200);
    drop(left);
    let outcomes = || {
        let log = std::fs::read_to_string(server.options().home.join("audit")).unwrap_or_default();
        let traces = log
            .lines()
            .filter(|line| line.contains("Trace") || line.contains("/trace"));
        traces
            .map(|line| line.contains("\"success\""))
            .collect::<Vec<_>>()
    };
    assert!(
        wait::until(TIMEOUT, || outcomes() == [true, true]),
        "{:?}",
        outcomes()
    );
}

#[test]
fn root_gets_a_trace_unless_the_setting_is_off() {
    for (setting, expected) in [("auto", [400, 501]), ("off", [501, 501])] {
        let (_scratch, server) = one_disk_server("minio-trace", &[("CAIRN_S3_MINIO_API", setting)]);
        let root = server.root();
        let user = tracing_user(&root);
        // The threshold is checked last, and ends the call.
        let statuses = [root, user].map(|caller| status(&caller, "GET trace threshold=soon"));
        assert_eq!(statuses, expected, "{setting}");
    }
}

#[test]
fn callers_without_rights_are_denied_every_call_before_its_body_is_decrypted() {
    let (_scratch, server, root) = start();
    let bounded = add_user(&root, "bounded", "consoleAdmin");
    let boundary = (
        "PermissionsBoundary",
        "arn:aws:iam::aws:policy/PowerUserAccess",
    );
    root.iam(
        "PutUserPermissionsBoundary",
        &[("UserName", "bounded"), boundary],
    )
    .ok();
    let role = root.create_role("admin", &root);
    root.put_policy("Role", "admin", &allow("admin:*", "*"));
    let callers = [
        bounded,
        root.create_user("plain"),
        iam_user(&root, "power", &[POWER_USER]),
        iam_user(
            &root,
            "denied",
            &[
                &statement("Allow", "*", "*"),
                &statement("Deny", "iam:*", "*"),
            ],
        ),
        root.assume_role(&role, &[("Policy", &document(&[POWER_USER]))]),
        server.add_standalone_user("standalone"),
        server.add_account("other", "111122223333"),
    ];
    for line in CALLS.split(',') {
        assert!([200, 400].contains(&status(&root, line)), "{line}");
        assert_eq!(root.send_as_is(request(line)).status, 403, "{line}");
        for caller in &callers {
            assert_eq!(status(caller, line), 403, "{line} by {}", caller.arn());
        }
    }
}

#[test]
fn denials_of_iam_actions_on_single_targets_hold() {
    let (_scratch, _server, root) = start();
    add_user(&root, "open", "");
    add_user(&root, "guarded", "");
    let guard = statement("Deny", "iam:*", "arn:aws:iam::*:user/guarded");
    let no_admins = "'Effect':'Deny','Action':'iam:AttachUserPolicy','Resource':'*',
        'Condition':{'ArnLike':{'iam:PolicyARN':'arn:aws:iam::*:policy/consoleAdmin'}}";
    for (name, action, policy, info) in [
        ("named", "admin:*", "readonly", 200),
        ("all", "*", "writeonly", 403),
    ] {
        let admin = iam_user(
            &root,
            name,
            &[&statement("Allow", action, "*"), &guard, no_admins],
        );
        let attach = |user, policy| {
            send(&admin, ATTACH, &json!({"user": user, "policies": [policy]})).status
        };
        assert_eq!(attach("open", policy), 200);
        assert_eq!(attach("open", "consoleAdmin"), 403);
        assert_eq!(attach("guarded", policy), 403);
        for (parent, expected) in [
            ("guarded", 403),
            ("GUARDED", 404),
            (ACCESS_KEY, 403),
            ("minio-root", 404),
        ] {
            assert_eq!(
                send(&admin, ADD_KEY, &json!({"targetUser": parent})).status,
                expected
            );
        }
        let secret = json!({"secretKey": "another-secret"});
        assert_eq!(
            send(&admin, "PUT add-user accessKey=guarded", &secret).status,
            403
        );
        assert_eq!(status(&admin, "DELETE remove-user accessKey=guarded"), 403);
        assert_eq!(status(&admin, "GET info"), info);
    }
}

#[test]
fn sessions_and_limited_keys_cannot_create_or_change_keys() {
    let (_scratch, _server, root) = start();
    let policy = allow("admin:*", "*");
    let role = root.create_role("admin", &root);
    root.put_policy("Role", "admin", &policy);
    for caller in [
        add_key(
            &root,
            "narrow",
            json!({"policy": policy.parse::<Value>().unwrap()}),
        ),
        add_key(
            &root,
            "brief",
            json!({"expiration": "2999-01-01T00:00:00Z"}),
        ),
        root.assume_role(&role, &[]),
    ] {
        assert_eq!(status(&caller, "GET groups"), 200);
        for line in [
            ADD_KEY,
            "POST update-service-account accessKey=brief",
            "PUT add-user accessKey=new",
        ] {
            assert_eq!(
                send(&caller, line, &json!({"secretKey": SECRET})).status,
                403,
                "{line}"
            );
        }
    }
    // Only a blank policy, or an edit without any field, lifts the limit.
    for (edit, expected) in [
        (json!({"newName": "n"}), 403),
        (json!({"newPolicy": {}}), 200),
        (json!({"newPolicy": policy.parse::<Value>().unwrap()}), 403),
        (json!({}), 200),
    ] {
        send(&root, "POST update-service-account accessKey=narrow", &edit).ok();
        let listing = root
            .with_key("narrow", SECRET)
            .send(Request::new("GET", "/bucket"));
        assert_eq!(listing.status, expected);
    }
}

#[test]
fn users_reach_only_their_own_keys_and_admins_only_their_own_account() {
    let (_scratch, server, root) = start();
    let user = add_user(&root, "user", "readwrite");
    let admin = add_user(&root, "admin", "consoleAdmin");
    add_key(&user, "own", json!({}));
    add_key(&admin, "foreign", json!({}));
    assert_eq!(
        send(&user, ADD_KEY, &json!({"targetUser": "admin"})).status,
        403
    );
    for line in [
        "GET user-info accessKey=admin",
        "GET user-info accessKey=missing",
        "GET info-service-account accessKey=foreign",
        "GET list-service-accounts user=admin",
        "GET list-access-keys-bulk all=true",
        "DELETE delete-service-account accessKey=foreign",
    ] {
        assert_eq!(status(&user, line), 403, "{line}");
    }
    assert_eq!(
        status(&user, "DELETE delete-service-account accessKey=own"),
        204
    );
    root.put_policy("User", "user", &deny("admin:CreateServiceAccount", "*"));
    assert_eq!(send(&user, ADD_KEY, &json!({})).status, 403);

    let other = server.add_account("other", "111122223333");
    other.send(Request::new("PUT", "/theirs")).ok();
    assert_eq!(status(&admin, "GET get-bucket-quota bucket=bucket"), 200);
    assert_eq!(status(&admin, "GET get-bucket-quota bucket=theirs"), 403);
    let deletion =
        request("DELETE delete-service-account").query("accessKey", &other.signer.access_key);
    assert_eq!(admin.send(deletion).status, 404);
}

#[test]
fn repeated_set_up_keeps_sessions_and_is_audited_without_secrets() {
    let (_scratch, server, root) = start();
    let user = add_user(&root, "user", "readwrite");
    let session = user.with_credentials(user.sts("GetSessionToken", &[]).ok());
    add_user(&root, "user", "readwrite");
    session.send(Request::new("GET", "/bucket")).ok();

    add_key(&root, "app", json!({"targetUser": "user"}));
    let log = wait::poll(TIMEOUT, || {
        let log = std::fs::read_to_string(server.options().home.join("audit")).ok()?;
        log.contains(r#""accessKey":"app""#).then_some(log)
    });
    let log = log.unwrap();
    assert!(
        log.contains(r#""operation":"add-user""#) && !log.contains(SECRET),
        "{log}"
    );
}

#[test]
fn bad_requests_get_errors_in_json() {
    let (_scratch, _server, root) = start();
    let body = encrypted(&root, &json!({"secretKey": SECRET}));
    let add = |body: &[u8]| request("PUT add-user accessKey=user").body(body.to_vec());
    let cut = [0, 32, 41, 57, body.len() - 1].map(|len| (add(&body[..len]), 400));
    for (request, expected) in cut.into_iter().chain([
        (add(&encrypted(&root, &json!({"isRemove": SECRET}))), 400),
        (add(&body).payload(&"0".repeat(64)), 400),
        (add(&body).payload("UNSIGNED-PAYLOAD"), 403),
        (
            request("PUT add-user accessKey=minio-root").body(body.clone()),
            400,
        ),
        (request("PUT add-canned-policy name=bad").body("{"), 400),
        (request("POST heal/"), 501),
        (Request::new("GET", "/minio/admin/v4/info"), 426),
    ]) {
        let response = root.send(request);
        let text = response.text();
        assert_eq!(response.status, expected, "{text}");
        assert!(text.parse::<Value>().unwrap()["Code"].is_string() && !text.contains(SECRET));
    }
    assert_eq!(
        root.send_as_is(root.presign(request("GET info"))).status,
        403
    );
    assert_eq!(status(&root, "GET user-info accessKey=user"), 404);
}

#[test]
fn stream_of_events_needs_the_right_to_list_and_ends_with_that_right() {
    let (_scratch, server, root) = start();
    let listing = "'Effect':'Allow','Action':'s3:ListBucketVersions','Resource':'*',
        'Condition':{'StringLike':{'s3:prefix':'own/*'}}";
    let user = iam_user(&root, "user", &[listing]);
    let open = |caller: &Caller, prefix| {
        let mut connection = Connection::connect(caller.address);
        connection.send(&caller.sign(watch(prefix)).head());
        (connection.read_head().unwrap(), connection)
    };
    assert!(user.send(watch("own/")).text().contains("feed is off"));
    let (head, _of_root) = open(&root, "");
    head.ok();
    assert_eq!(open(&user, "").0.status, 403);
    let barred = iam_user(
        &root,
        "barred",
        &[
            listing,
            &statement("Deny", "s3:ListenBucketNotification", "*"),
        ],
    );
    assert_eq!(open(&barred, "own/").0.status, 403);
    let changes = Request::new("GET", "/bucket").query("changes", "");
    let changes = changes.query("prefix", "own/");
    assert_eq!(barred.send(changes.clone()).status, 403);
    user.send(changes).ok();
    let (head, mut connection) = open(&user, "own/");
    head.ok();
    let further: Vec<_> = (0..64).map(|_| open(&user, "own/")).collect();
    assert!(further.iter().all(|(head, _)| head.status == 200));
    open(&root, "").0.ok();

    root.put_policy("User", "user", &deny("*", "*"));
    root.send(Request::key("PUT", "bucket", "own/late")).ok();

    assert!(
        !connection
            .read_rest("GET", head)
            .unwrap()
            .text()
            .contains("late")
    );
    assert!(
        server
            .terminate(std::time::Duration::from_secs(10))
            .success()
    );
}
