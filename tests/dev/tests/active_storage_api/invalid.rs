//! Invalid requests get a JSON error that names the cause.

use cairn_dev_tests::request::Request;
use serde_json::{Value, json};

use super::{ANN, SUM, Store, assert_error, post, scalar};

/// Fields with a wrong name, type or value, and the text that the error contains.
const INVALID_FIELDS: &[(&str, &str)] = &[
    (r#""foo": 1"#, "unknown field `foo`"),
    (
        r#""interface_type": """#,
        "interface_type: must not be empty",
    ),
    (
        r#""interface_type": "https""#,
        "unsupported interface type https",
    ),
    (r#""url": "notaurl""#, "url: "),
    (r#""url": null"#, "url: "),
    (r#""dtype": "Int64""#, "dtype: unknown variant"),
    (r#""dtype": "int8""#, "dtype: unknown variant"),
    (r#""byte_order": "middle""#, "byte_order: "),
    (r#""order": "c""#, "order: "),
    (r#""offset": -1"#, "offset: "),
    (r#""offset": 1.0"#, "offset: "),
    (r#""size": -123"#, "size: "),
    (r#""size": 0"#, "size: must be greater than 0"),
    (r#""size": 9"#, "not a multiple"),
    (r#""size": 16, "shape": [3]"#, "shape and dtype require 24"),
    (r#""offset": 18446744073709551615, "size": 8"#, "2^64"),
    (r#""shape": []"#, "shape: "),
    (r#""shape": [0]"#, "shape: "),
    (r#""shape": [-1]"#, "shape[0]: "),
    (r#""shape": [4294967296, 4294967296]"#, "shape: "),
    (r#""axis": 0"#, "axis: requires a shape"),
    (r#""shape": [24], "axis": 1"#, "axis: "),
    (r#""shape": [24], "axis": -1"#, "axis: "),
    (r#""shape": [24], "axis": "0""#, "axis: "),
    (r#""shape": [2, 12], "axis": [1, 0]"#, "axis: "),
    (r#""shape": [2, 12], "axis": [0, 0]"#, "axis: "),
    (r#""shape": [2, 12], "axis": [0, 1, 2]"#, "axis: "),
    (
        r#""selection": [[10, 1, 0]]"#,
        "selection: requires a shape",
    ),
    (r#""selection": [[10, 1, 0]]"#, "selection[0]: the stride"),
    (r#""shape": [24], "selection": []"#, "selection: "),
    (
        r#""shape": [24], "selection": [[0, 1, 1], [0, 1, 1]]"#,
        "selection: ",
    ),
    (
        r#""shape": [24], "selection": [[0, null, 1]]"#,
        "selection[0][1]: ",
    ),
    (r#""shape": [24], "selection": [[0, 1]]"#, "selection[0]: "),
    (
        r#""shape": [24], "selection": [[0, 1, 1, 1]]"#,
        "selection[0]: ",
    ),
    (r#""compression": "gzip""#, "compression: "),
    (r#""compression": {"id": "lz4"}"#, "compression.id: "),
    (
        r#""filters": [{"id": "delta", "element_size": 8}]"#,
        "filters[0].id: ",
    ),
    (r#""filters": [{"id": "shuffle"}]"#, "element_size"),
    (
        r#""filters": [{"id": "shuffle", "element_size": 0}]"#,
        "element_size",
    ),
    (r#""missing": "string""#, "missing: "),
    (r#""missing": {}"#, "missing: "),
    (r#""missing": {"invalid_missing": 42}"#, "missing: "),
    (
        r#""missing": {"valid_min": 1, "valid_max": 2}"#,
        "missing: ",
    ),
    (r#""missing": {"valid_min": [1]}"#, "missing.valid_min: "),
    (r#""missing": {"missing_value": 1.0}"#, "missing: "),
    (
        r#""missing": {"missing_value": 9223372036854775808}"#,
        "missing: ",
    ),
    (
        r#""missing": {"missing_value": -9223372036854775809}"#,
        "missing: ",
    ),
    (r#""missing": {"valid_range": [1, 1]}"#, "valid_range"),
    (
        r#""missing": {"valid_range": [1]}"#,
        "missing.valid_range: ",
    ),
    (
        r#""dtype": "uint32", "missing": {"missing_values": [-1]}"#,
        "missing: ",
    ),
    (
        r#""dtype": "float32", "missing": {"valid_max": 1e39}"#,
        "missing: ",
    ),
    (r#""option_count_as_bytes": 1"#, "option_count_as_bytes: "),
];

/// Valid fields that do not describe the 192 bytes of the object, and the text that the error contains.
const FIELDS_OF_OTHER_DATA: &[(&str, &str)] = &[
    (r#""offset": 192"#, "offset: 192 is beyond"),
    (r#""offset": 18446744073709551615"#, "is beyond"),
    (r#""size": 200"#, "size: 200 bytes"),
    (
        r#""offset": 8, "size": 192, "shape": [24]"#,
        "size: 192 bytes",
    ),
    (r#""size": 4294967296"#, "size: 4294967296 bytes"),
    (r#""offset": 1"#, "not a multiple"),
    (r#""shape": [25]"#, "shape"),
    (r#""shape": [23]"#, "shape"),
    (
        r#""compression": {"id": "gzip"}"#,
        "failed to decompress data",
    ),
    (
        r#""compression": {"id": "zlib", "level": 1}"#,
        "failed to decompress data",
    ),
    (
        r#""compression": {"id": "blosc2"}"#,
        "failed to decompress data",
    ),
    (
        r#""filters": [{"id": "shuffle", "element_size": 7}]"#,
        "element_size",
    ),
];

/// zlib stream of 64 zeros.
const ZEROS: &[u8] = b"\x78\x9c\x63\x60\xa0\x0c\x00\x00\x00\x40\x00\x01";

#[test]
fn invalid_fields_are_named() {
    let store = Store::start(&[]);
    for (fields, expected) in INVALID_FIELDS.iter().chain(FIELDS_OF_OTHER_DATA) {
        let fields: Value = serde_json::from_str(&format!("{{{fields}}}")).unwrap();
        for operation in ["sum", "count", "select"] {
            println!("{operation}: {fields}");
            let response = store.send(ANN, store.request(operation, &fields));
            assert_error(&response, 400, &[expected]);
        }
    }
    assert_eq!(store.wire.server.error_lines(), Vec::<String>::new());
}

#[test]
fn list_of_missing_values_is_limited() {
    let store = Store::start(&[]);
    let send = |len: usize| {
        let fields = json!({"missing": {"missing_values": vec![0; len]}});
        store.send(ANN, store.request("count", &fields))
    };
    assert_eq!(super::scalar(&send(1024)), 23);
    assert_error(&send(1025), 400, &["missing_values", "at most 1024"]);
}

#[test]
fn malformed_requests_are_refused() {
    let store = Store::start(&[]);
    let valid = String::from_utf8(store.sum("bucket/array").body.to_vec()).unwrap();
    let with = |field: &str| valid.replacen('{', &format!("{{{field},"), 1);
    let padded = |len: usize| valid.clone() + &" ".repeat(len - valid.len());
    for (body, expected) in [
        (String::new(), "JSON object"),
        ("{".to_owned(), "EOF"),
        (
            r#"["s3", "http://localhost/bucket/array", "int64"]"#.to_owned(),
            "JSON object",
        ),
        (
            r#"{"interface_type": "s3", "url": ""}"#.to_owned(),
            "missing field `dtype`",
        ),
        (with(r#""dtype": "int32""#), "duplicate field `dtype`"),
        (with(r#""missing": {"missing_value": NaN}"#), "missing"),
        (with(r#""missing": {"valid_max": Infinity}"#), "missing"),
        (
            with(&format!(r#""compression": {{"x": {}"#, "[".repeat(100_000))),
            "compression",
        ),
        (with(&format!(r#""{}": 1"#, "x".repeat(100_000))), "xxxx"),
        (valid.clone() + "{}", "trailing"),
        (padded((2 << 20) + 1), "too large"),
    ] {
        let response = store.send(ANN, post("sum", body));
        assert_error(&response, 400, &["request data is not valid", expected]);
        assert!(response.body.len() < 2_000);
    }
    assert_eq!(scalar(&store.send(ANN, post("sum", padded(2 << 20)))), SUM);

    let request = store.sum("bucket/array");
    for request in [
        request.clone().without("content-type"),
        request.with("content-type", "text/json"),
    ] {
        assert_error(&store.send(ANN, request), 400, &["Content-Type"]);
    }
    for operation in ["mean", "Sum"] {
        let response = store.send(ANN, post(operation, valid.clone()));
        assert_error(&response, 404, &["unsupported operation", operation]);
    }
    assert_error(
        &store.send(ANN, store.sum("bucket/absent")),
        400,
        &["NoSuchKey", "absent"],
    );
    assert_error(
        &store.send(ANN, store.sum("absent/array")),
        400,
        &["NoSuchBucket"],
    );
}

#[test]
fn exceeded_limits_name_their_settings() {
    let store = Store::start(&[
        ("CAIRN_ACTIVE_STORAGE_MAX_DECODED_BYTES", "63"),
        ("CAIRN_ACTIVE_STORAGE_MEMORY_BYTES", "32MiB"),
    ]);
    store.as_owner(Request::key("PUT", "bucket", "zeros").body(ZEROS));
    let mut fields = json!({"url": store.url("bucket/zeros"), "compression": {"id": "zlib"}});
    let response = store.send(ANN, store.request("sum", &fields));
    assert_error(&response, 400, &["active_storage.max_decoded_bytes"]);
    fields["shape"] = json!([7]);
    assert_error(
        &store.send(ANN, store.request("sum", &fields)),
        400,
        &["shape"],
    );

    // Each of these 4-byte elements needs 16 bytes in the result.
    store.as_owner(Request::key("PUT", "bucket", "array").body(vec![0; 10_000_000]));
    let fields = json!({"dtype": "int32", "shape": [2_500_000], "axis": []});
    let response = store.send(ANN, store.request("count", &fields));
    assert_error(
        &response,
        400,
        &["Insufficient memory", "active_storage.memory_bytes"],
    );
}
