//! The files and logs of `cairn dev` reveal no encrypted object, and its maintenance needs no key.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cairn_dev_tests::client::part_element;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::{wait, xml};
use md5::{Digest as _, Md5};

use crate::fixture::{BUCKET, runtime, six_disks};
use crate::healing::{replace, wait_until_healed};
use crate::users::{files, has};

const TIMEOUT: Duration = Duration::from_mins(1);
const CUSTOMER_KEY: &str = "Zq7#customer+key/of=32&bytes~Xw9";

/// Text of which all objects consist. It has no repetitions, so compression leaves its first copy intact.
const CLEAR_TEXT: &str = "J8v!clear-Text_4Gm%0yQ;";

/// Keys and lengths of the objects of each form: inline, in a wide blob, and in a narrow one as a part.
const OBJECTS: [(&str, usize); 3] = [("inline", 1_000), ("blob", 1_100_000), ("part", 100_000)];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    Default,
    S3,
    Kms,
    Customer,
}

const FORMS: [Form; 4] = [Form::Default, Form::S3, Form::Kms, Form::Customer];

impl Form {
    /// Returns a request that reads an object of this form, or continues its upload.
    fn request(self, method: &'static str, key: &str) -> Request {
        let request = Request::key(method, BUCKET, &format!("{self:?}/{key}"));
        if self != Self::Customer {
            return request;
        }
        let name = |suffix| format!("x-amz-server-side-encryption-customer-{suffix}");
        request
            .header(&name("algorithm"), "AES256")
            .header(&name("key"), STANDARD.encode(CUSTOMER_KEY))
            .header(&name("key-md5"), STANDARD.encode(Md5::digest(CUSTOMER_KEY)))
    }

    /// Returns a request that creates an object or an upload of this form.
    fn creation(self, method: &'static str, key: &str) -> Request {
        let request = self.request(method, key);
        match self {
            Self::Default | Self::Customer => request,
            Self::S3 => request.header("x-amz-server-side-encryption", "AES256"),
            Self::Kms => request.header("x-amz-server-side-encryption", "aws:kms"),
        }
    }
}

fn body(len: usize) -> Bytes {
    CLEAR_TEXT.bytes().cycle().take(len).collect()
}

#[track_caller]
fn send(server: &Server, request: Request) -> Response {
    let response = runtime().block_on(server.client().send(request)).unwrap();
    assert_eq!(response.status, 200, "{}", response.text());
    response
}

fn start_with_objects(options: &Options, forms: &[Form]) -> Server {
    let server = Server::start(options);
    send(&server, Request::new("PUT", format!("/{BUCKET}")));
    let [whole @ .., (key, len)] = OBJECTS;
    for form in forms {
        for (key, len) in whole {
            send(&server, form.creation("PUT", key).body(body(len)));
        }
        let created = send(&server, form.creation("POST", key).query("uploads", ""));
        let upload = xml::text(&created.body, "UploadId").unwrap();
        let request = |method| form.request(method, key).query("uploadId", &upload);
        let part = send(
            &server,
            request("PUT").query("partNumber", "7").body(body(len)),
        );
        let part = part_element(7, part.header("etag").unwrap());
        let parts = format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>");
        send(&server, request("POST").body(parts));
    }
    server
}

fn check_objects(server: &Server) {
    for form in FORMS {
        for (key, len) in OBJECTS {
            let response = send(server, form.request("GET", key));
            assert!(response.body == body(len), "{form:?} {key}");
            let is_reported = response.header("x-amz-server-side-encryption").is_some();
            assert_eq!(is_reported, form != Form::Customer, "{form:?} {key}");
        }
    }
}

/// Returns the number of data files and logs that contain `text`.
pub(crate) fn files_with(options: &Options, text: &str) -> usize {
    let directories = [options.disks.clone(), vec![options.home.clone()]].concat();
    files(&directories)
        .iter()
        .filter(|file| has(file, text))
        .count()
}

#[test]
fn no_file_has_clear_text_or_a_customer_key_and_objects_survive_a_crash() {
    let (_scratch, options) = six_disks("at-rest");
    let options = options.env("CAIRN_LOG_FILTER", "debug,openraft=info");
    let server = start_with_objects(&options, &FORMS);
    check_objects(&server);
    assert!(server.log().contains("DEBUG"));
    server.kill();
    for secret in [
        CLEAR_TEXT,
        CUSTOMER_KEY,
        &STANDARD.encode(CUSTOMER_KEY),
        &hex::encode(CUSTOMER_KEY),
    ] {
        assert_eq!(files_with(&options, secret), 0, "{secret}");
    }
    check_objects(&Server::start(&options));
}

#[test]
fn without_encryption_the_search_finds_the_clear_text() {
    let (_scratch, options) = six_disks("at-rest-off");
    let options = options.env("CAIRN_ENCRYPTION_ENABLED", "false");
    start_with_objects(&options, &[Form::Default]).kill();
    // Four data shards, and the metadata.
    assert!(files_with(&options, CLEAR_TEXT) > 4);
}

#[test]
fn objects_of_all_forms_are_converted_and_repaired() {
    let (_scratch, options) = six_disks("at-rest-maintenance");
    let narrow = options.clone().env("CAIRN_DEV_PROFILE", "2+2");
    assert!(
        start_with_objects(&narrow, &FORMS)
            .terminate(TIMEOUT)
            .success()
    );

    let options = options.env("CAIRN_DEV_PROFILE", "4+2");
    let server = Server::start(&options);
    let ran = server.admin(&["convert", "--all", "--wait"]);
    assert!(
        ran.status.success() && ran.stdout.contains("in 8 objects and parts"),
        "{}{}",
        ran.stdout,
        ran.stderr
    );

    let server = replace(server, &options, [0, 5]);
    wait_until_healed(&server, 6);
    // Every read of a wide blob now needs both new disks.
    let server = replace(server, &options, [1, 2]);
    check_objects(&server);
    server.kill();
    assert_eq!(files_with(&options, CLEAR_TEXT), 0);
}

#[test]
fn reductions_are_pushed_down_unless_the_key_is_the_customers() {
    let (_scratch, options) = six_disks("at-rest-reductions");
    let server = start_with_objects(&options, &FORMS);
    let (key, len) = OBJECTS[1];
    let array = body(len);
    let elements = array
        .as_chunks()
        .0
        .iter()
        .map(|element| i64::from_le_bytes(*element));
    let sum = elements.fold(0, i64::wrapping_add).to_le_bytes();
    for form in FORMS {
        let mut request = form
            .request("POST", key)
            .header("content-type", "application/json");
        let url = format!("http://{}{}", options.s3, request.path);
        request.path = "/v2/sum".to_owned();
        let document = serde_json::json!({"interface_type": "s3", "url": url, "dtype": "int64"});
        let request = request.body(document.to_string());
        let expected = if form == Form::Customer { 0 } else { len };
        // On a busy machine, the gateway reads the part of a late node itself.
        let is_pushed_down_as_expected = || {
            let response = send(&server, request.clone());
            let has_sum = response.body.windows(8).any(|bytes| bytes == sum);
            assert!(has_sum, "{form:?}");
            let pushed_down = response.header("x-cairn-bytes-pushed-down").unwrap();
            assert!(form != Form::Customer || pushed_down == "0");
            pushed_down == expected.to_string()
        };
        assert!(wait::until(TIMEOUT, is_pushed_down_as_expected), "{form:?}");
    }
}
