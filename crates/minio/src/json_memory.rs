//! Memory that a JSON text takes once it is parsed, which can be a hundred times its length.

/// Bytes for an object: the first node of its map.
const OBJECT_BYTES: u64 = 700;

/// Bytes for an array: its first allocation.
const ARRAY_BYTES: u64 = 160;

/// Bytes for each further element of an object or an array, with the spare capacity.
const ELEMENT_BYTES: u64 = 128;

/// Estimates the memory of the parsed values in bytes, apart from the content of strings. Punctuation within strings
/// counts too. Cost: one pass over the text.
pub(crate) fn estimate(text: &[u8]) -> u64 {
    let of_byte = |byte: &u8| match byte {
        b'{' => OBJECT_BYTES,
        b'[' => ARRAY_BYTES,
        b',' => ELEMENT_BYTES,
        _ => 0,
    };
    text.iter().map(of_byte).sum()
}
