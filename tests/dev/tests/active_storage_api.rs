//! The HTTP side of active storage: wire format, invalid requests, access control, object URLs and listeners.

mod authentication;
mod authorization;
mod invalid;
mod listeners;
mod responses;
mod urls;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{ACCESS_KEY, SECRET_KEY};
use serde_json::{Value, json};

use crate::wire::{Protocol, Wire};

/// Access key and secret key.
type Keys<'a> = [&'a str; 2];

const ROOT: Keys<'_> = [ACCESS_KEY, SECRET_KEY];
const ANN: Keys<'_> = ["annkey", "ann:secret"];
const BEN: Keys<'_> = ["benkey", "ben-secret"];

/// Sum of the object `bucket/array`, which holds the `int64` numbers from 0 to 23.
const SUM: i64 = 276;

/// Server with the users `ann` and `ben`. Ann owns `bucket` with the object `array`.
struct Store {
    wire: Wire,
}

impl Store {
    fn start(variables: &[(&str, &str)]) -> Self {
        Self::start_with(Protocol::Http1, variables)
    }

    fn start_with(protocol: Protocol, variables: &[(&str, &str)]) -> Self {
        let wire = Wire::start_with("active-api", protocol, |mut options| {
            let users = [("ann", ANN), ("ben", BEN)].map(|(id, [key, secret])| {
                format!("[[user]]\nid = '{id}'\naccess_key = '{key}'\nsecret_key = '{secret}'\n")
            });
            let file = options.home.join("users.toml");
            std::fs::write(&file, users.concat()).unwrap();
            for (name, value) in variables {
                options = options.env(name, value);
            }
            options.args(&["--provision", file.to_str().unwrap()])
        });
        let store = Self { wire };
        let create = Request::new("PUT", "/bucket");
        store.as_owner(create.header("x-amz-object-ownership", "ObjectWriter"));
        store.put("array", 0..24);
        store
    }

    /// Sends an S3 request as Ann, and requires success.
    #[track_caller]
    fn as_owner(&self, request: Request) -> Response {
        let response = self.wire.send_as(ANN, request);
        assert!(response.status < 300, "{}", response.text());
        response
    }

    fn put(&self, key: &str, numbers: impl IntoIterator<Item = i64>) -> Response {
        self.as_owner(Request::key("PUT", "bucket", key).body(bytes_of(numbers)))
    }

    /// Returns the URL of a path on the S3 address, without encoding the path.
    fn url(&self, path: &str) -> String {
        format!("http://{}/{path}", self.wire.host())
    }

    /// Creates a request for `bucket/array`. `fields` add to the required fields, or replace them.
    fn request(&self, operation: &str, fields: &Value) -> Request {
        let mut body = required_fields(&self.url("bucket/array"));
        let fields = fields.as_object().unwrap().clone();
        body.as_object_mut().unwrap().extend(fields);
        post(operation, body.to_string())
    }

    /// Creates a request for the sum of the object at a path.
    fn sum(&self, path: &str) -> Request {
        sum_of_url(&self.url(path))
    }

    /// Sends a request with HTTP Basic authentication.
    #[track_caller]
    fn send(&self, keys: Keys<'_>, request: Request) -> Response {
        self.wire.send_unsigned(with_basic(keys, request))
    }
}

fn bytes_of(numbers: impl IntoIterator<Item = i64>) -> Vec<u8> {
    numbers.into_iter().flat_map(i64::to_le_bytes).collect()
}

fn required_fields(url: &str) -> Value {
    json!({"interface_type": "s3", "url": url, "dtype": "int64"})
}

fn post(operation: &str, body: String) -> Request {
    Request::new("POST", format!("/v2/{operation}"))
        .header("content-type", "application/json")
        .header("content-length", body.len().to_string())
        .body(body)
}

fn sum_of_url(url: &str) -> Request {
    post("sum", required_fields(url).to_string())
}

fn with_basic(keys: Keys<'_>, request: Request) -> Request {
    let encoded = STANDARD.encode(keys.join(":"));
    request.header("authorization", format!("Basic {encoded}"))
}

/// Returns the result of a successful reduction to one `int64`.
#[track_caller]
fn scalar(response: &Response) -> i64 {
    assert_eq!(response.status, 200, "{}", response.text());
    let rest = response.body.strip_prefix(b"\xa7\x65bytes\x48").unwrap();
    i64::from_le_bytes(*rest.first_chunk().unwrap())
}

/// Requires an error document that contains all of `words`.
#[track_caller]
fn assert_error(response: &Response, status: u16, words: &[&str]) {
    let text = response.text();
    assert_eq!(response.status, status, "{words:?}: {text}");
    assert_eq!(response.header("content-type"), Some("application/json"));
    assert!(response.header("x-amz-request-id").is_some());
    let document: Value = serde_json::from_str(&text).unwrap();
    assert!(document["error"]["message"].is_string(), "{text}");
    for word in words {
        assert!(text.contains(word), "{word:?} is not in {text}");
    }
}
