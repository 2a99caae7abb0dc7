//! Compression of long responses. The status of 2,400 disks has more than 1 MiB of JSON, and unlike a list it
//! cannot be read in pages, because each request checks the cluster anew.

use std::io::{self, Read};

use bytes::Bytes;
use flate2::Compression;
use flate2::bufread::{GzDecoder, GzEncoder};
use http::{HeaderMap, HeaderName};

/// Name of the encoding in HTTP headers.
pub const NAME: &str = "gzip";

/// Returns whether a header lists the encoding, without a weight.
pub fn is_listed(headers: &HeaderMap, name: HeaderName) -> bool {
    let list = headers.get(name).and_then(|list| list.to_str().ok());
    list.is_some_and(|list| list.split(',').any(|one| one.trim() == NAME))
}

/// Compresses a body. CPU-bound.
pub fn compress(body: &[u8]) -> Vec<u8> {
    let mut compressed = Vec::new();
    GzEncoder::new(body, Compression::fast())
        .read_to_end(&mut compressed)
        .expect("reading a slice cannot fail");
    compressed
}

/// Decompresses a body.
///
/// # Errors
/// If the body is damaged, or expands to more than `limit` bytes.
pub fn decompress(compressed: &[u8], limit: usize) -> io::Result<Bytes> {
    let mut body = Vec::new();
    GzDecoder::new(compressed)
        .take(limit as u64 + 1)
        .read_to_end(&mut body)?;
    if body.len() > limit {
        return Err(io::Error::other("the response is too long"));
    }
    Ok(body.into())
}
