//! Bytes and headers of successful responses.

use cairn_dev_tests::request::Request;
use serde_json::json;

use super::{ANN, SUM, Store, bytes_of, scalar};

/// Returns a whole response from the encoded values of `bytes`, `shape`, `shape_as_bytes`, `count` and
/// `count_as_bytes`.
fn document([bytes, shape, packed_shape, count, packed_count]: [&[u8]; 5]) -> Vec<u8> {
    let pieces: [&[u8]; 11] = [
        b"\xa7\x65bytes",
        bytes,
        b"\x65dtype\x65int64\x65shape",
        shape,
        b"\x6eshape_as_bytes",
        packed_shape,
        b"\x65count",
        count,
        b"\x6ecount_as_bytes",
        packed_count,
        b"\x6abyte_order\x66little",
    ];
    pieces.concat()
}

fn byte_string(head: &[u8], numbers: impl IntoIterator<Item = i64>) -> Vec<u8> {
    [head, &bytes_of(numbers)].concat()
}

#[test]
fn results_are_the_cbor_of_the_reference_server() {
    let store = Store::start(&[]);
    let body = |operation, fields| store.send(ANN, store.request(operation, &fields)).body;
    let no_items = b"\x80".as_slice();
    let no_bytes = b"\x40".as_slice();
    let sum = b"\x48\x14\x01\0\0\0\0\0\0";
    let expected = document([sum, no_items, no_bytes, b"\x81\x18\x18", no_bytes]);
    assert_eq!(body("sum", json!({})), expected);

    let rows = byte_string(b"\x50", [66, 210]);
    let mut fields = json!({"shape": [2, 12], "axis": 1});
    let expected = document([&rows, b"\x81\x02", no_bytes, b"\x82\x0c\x0c", no_bytes]);
    assert_eq!(body("sum", fields.clone()), expected);

    fields["option_shape_as_bytes"] = true.into();
    fields["option_count_as_bytes"] = true.into();
    let shape = byte_string(b"\x48", [2]);
    let counts = byte_string(b"\x50", [12, 12]);
    let expected = document([&rows, no_items, &shape, no_items, &counts]);
    assert_eq!(body("sum", fields), expected);

    let nothing = json!({"shape": [2, 12], "axis": [1], "selection": [[0, 0, 1], [0, 12, 1]]});
    let expected = document([no_bytes, b"\x81\x00", no_bytes, no_items, no_bytes]);
    assert_eq!(body("max", nothing), expected);

    // The counts of this result are sent in several pieces.
    store.put("array", 0..40_000);
    let mut fields = json!({"shape": [40_000], "axis": []});
    let elements = byte_string(b"\x5a\x00\x04\xe2\x00", 0..40_000);
    let shape = b"\x81\x19\x9c\x40";
    let counts = [&b"\x99\x9c\x40"[..], &vec![1; 40_000]].concat();
    assert!(
        body("min", fields.clone()) == document([&elements, shape, no_bytes, &counts, no_bytes])
    );
    fields["option_count_as_bytes"] = true.into();
    let counts = byte_string(b"\x5a\x00\x04\xe2\x00", vec![1; 40_000]);
    assert!(body("min", fields) == document([&elements, shape, no_bytes, no_items, &counts]));
}

#[test]
fn headers_report_the_cost() {
    let store = Store::start(&[]);
    store.put("large", 0..100_000);
    let response = store.send(ANN, store.sum("bucket/large"));
    assert_eq!(scalar(&response), 99_999 * 50_000);
    assert_eq!(response.header("content-type"), Some("application/cbor"));
    let number = |name| response.header(name).unwrap().parse::<usize>().unwrap();
    assert_eq!(number("content-length"), response.body.len());
    assert!(number("x-cairn-bytes-read") >= 800_000);
    assert!(number("x-cairn-bytes-moved") < 8_000);
    assert_eq!(number("x-cairn-bytes-pushed-down"), 800_000);
    assert!(response.header("x-amz-request-id").is_some());
}

#[test]
fn all_forms_of_a_request_are_accepted() {
    let store = Store::start(&[]);
    let reduce = |operation, fields| scalar(&store.send(ANN, store.request(operation, &fields)));
    let nulls = json!({
        "byte_order": null, "offset": null, "size": null, "shape": null, "axis": null, "order": null,
        "selection": null, "compression": null, "filters": null, "missing": null,
        "option_disable_chunk_cache": null, "option_shape_as_bytes": null, "option_count_as_bytes": null,
    });
    let named_slice = json!({"start": -1, "end": 20, "stride": -2});
    let unshuffled = json!([{"id": "shuffle_simd", "element_size": 1}]);
    for (operation, fields, expected) in [
        ("sum", nulls, SUM),
        (
            "sum/",
            json!({"filters": [], "option_disable_chunk_cache": true}),
            SUM,
        ),
        ("sum//", json!({"filters": unshuffled}), SUM),
        ("count", json!({"missing": {"missing_values": []}}), 24),
        ("count", json!({"missing": {"valid_range": [-1, 4]}}), 5),
        ("min", json!({"offset": 16}), 2),
        ("max", json!({"size": 16}), 1),
        ("max", json!({"size": 16, "byte_order": "big"}), 1 << 56),
        ("select", json!({"offset": 184, "size": 8}), 23),
        (
            "sum",
            json!({"shape": [24], "selection": [named_slice]}),
            44,
        ),
        (
            "sum",
            json!({"shape": [2, 12], "order": "F", "selection": [[0, 2, 1], [0, 1, 1]]}),
            1,
        ),
    ] {
        assert_eq!(reduce(operation, fields.clone()), expected, "{fields}");
    }
    for content_type in ["Application/JSON; charset=utf-8", "application/vnd.x+json"] {
        let request = store.sum("bucket/array").with("content-type", content_type);
        assert_eq!(scalar(&store.send(ANN, request)), SUM);
    }
    store.put("empty", []);
    assert_eq!(scalar(&store.send(ANN, store.sum("bucket/empty"))), 0);
}

#[test]
fn missing_floats_are_parsed_exactly() {
    let store = Store::start(&[]);
    // Fast approximate parsers get the last bit of many such numbers wrong.
    let numbers = (1..=200).map(|step| 9.969_209_968_386_869e36 / f64::from(step));
    let bytes: Vec<u8> = numbers.clone().flat_map(f64::to_le_bytes).collect();
    store.as_owner(Request::key("PUT", "bucket", "array").body(bytes));
    let missing = json!({"missing_values": numbers.collect::<Vec<_>>()});
    let request = store.request("count", &json!({"dtype": "float64", "missing": missing}));
    assert_eq!(scalar(&store.send(ANN, request)), 0);
}
