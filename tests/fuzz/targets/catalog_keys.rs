//! Keys of the catalog's tables. Decoding reverses encoding, and encoded texts keep their order. An audit of
//! arbitrary rows does not panic.

#![no_main]

use bytes::Bytes;
use cairn_testkit::{BTreeStore, audit};
use libfuzzer_sys::fuzz_target;

#[path = "../../../crates/catalog/src/key/text.rs"]
mod text;

fuzz_target!(|input: &[u8]| {
    if let Some((text, rest)) = text::decode(input) {
        // Each text must have exactly one encoding. Otherwise, a row could be stored under one key and looked
        // up under another.
        let mut again = encode(&text);
        again.extend(rest);
        assert_eq!(again, input);
    }
    if let Ok(input) = std::str::from_utf8(input) {
        let (left, right) = halves(input);
        check_order(left, right);
    }
    drop(audit(&store(input)));
});

fn encode(text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    text::push(&mut bytes, text);
    bytes
}

/// Checks that encoded texts sort like their bytes, even with a suffix, and that encoded prefixes remain
/// prefixes.
fn check_order(left: &str, right: &str) {
    let left_key = encode(left);
    let right_key = encode(right);
    let expected = left.as_bytes().cmp(right.as_bytes());
    assert_eq!(left_key.cmp(&right_key), expected);
    assert_eq!(text::decode(&left_key), Some((left.to_owned(), &[][..])));
    if left != right {
        let last = [left_key, vec![0xff; 8]].concat();
        let first = [right_key, vec![0; 8]].concat();
        assert_eq!(
            last.cmp(&first),
            expected,
            "rows of one key are sorted between rows of another key"
        );
    }
    let mut prefix = Vec::new();
    text::push_prefix(&mut prefix, left);
    assert_eq!(encode(right).starts_with(&prefix), right.starts_with(left));
}

/// Splits a text in the middle, at the next character boundary.
fn halves(text: &str) -> (&str, &str) {
    let middle = text.ceil_char_boundary(text.len() / 2);
    text.split_at(middle)
}

/// Builds a store from the fuzz input. Each row is encoded as key length, value length, key and value.
fn store(mut input: &[u8]) -> BTreeStore {
    let mut rows = Vec::new();
    while let [key_len, value_len, rest @ ..] = input {
        let (key, rest) = rest.split_at(usize::from(*key_len).min(rest.len()));
        let (value, rest) = rest.split_at(usize::from(*value_len).min(rest.len()));
        rows.push((key.to_vec(), Bytes::copy_from_slice(value)));
        input = rest;
    }
    rows.into_iter().collect()
}
