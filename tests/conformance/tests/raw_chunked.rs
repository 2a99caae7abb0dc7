//! Bodies with `aws-chunked` encoding, built chunk by chunk.

use cairn_conformance::{Bucket, endpoint};
use cairn_dev_tests::checksum::Algorithm;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::{
    STREAMING, STREAMING_TRAILER, STREAMING_UNSIGNED_TRAILER, Signer, SigningTime,
};
use cairn_dev_tests::xml;

use crate::samples::{assert_bytes, content};

/// `PUT` request with a signed head, and the data needed to sign its chunks.
struct Upload {
    head: Request,
    time: SigningTime,
    seed: String,
    signer: Signer,
}

/// Encodes a body with signed chunks. Also returns the signature of the last, empty chunk.
fn signed_chunks(upload: &Upload, chunks: &[&[u8]]) -> (Vec<u8>, String) {
    let mut body = Vec::new();
    let mut previous = upload.seed.clone();
    for chunk in chunks.iter().copied().chain([b"".as_slice()]) {
        let signer = &upload.signer;
        previous = signer.chunk_signature(upload.time, &previous, chunk);
        body.extend(format!("{:x};chunk-signature={previous}\r\n", chunk.len()).bytes());
        body.extend(chunk);
        body.extend(if chunk.is_empty() {
            b"".as_slice()
        } else {
            b"\r\n"
        });
    }
    (body, previous)
}

/// Encodes chunks without signatures, including the empty last chunk, but without the trailing headers and
/// the final empty line.
fn plain_chunks(chunks: &[&[u8]]) -> Vec<u8> {
    let mut body = Vec::new();
    for chunk in chunks {
        body.extend(format!("{:x}\r\n", chunk.len()).bytes());
        body.extend_from_slice(chunk);
        body.extend(b"\r\n");
    }
    body.extend(b"0\r\n");
    body
}

impl Upload {
    fn new(request: Request, payload: &str, decoded_len: usize) -> Self {
        let endpoint = endpoint();
        let time = SigningTime::now();
        let request = request
            .payload(payload)
            .with("x-amz-decoded-content-length", decoded_len.to_string())
            // The real length is set when the body is known. The signature stays valid, because lengths are
            // never signed.
            .header("content-length", "0");
        let request = match request.value("content-encoding") {
            Some(_) => request,
            None => request.header("content-encoding", "aws-chunked"),
        };
        let (head, seed) = request.signed_at(&endpoint.signer, &endpoint.host, time);
        Self {
            head,
            time,
            seed,
            signer: endpoint.signer.clone(),
        }
    }

    fn send(&self, body: Vec<u8>) -> Response {
        let len = body.len().to_string();
        let mut request = self.head.clone().with("content-length", len);
        request.body = body.into();
        endpoint().connect().exchange(&request)
    }
}

fn put(bucket: &Bucket) -> Request {
    Request::key("PUT", bucket.name(), "key")
}

fn unsigned(bucket: &Bucket, algorithm: Algorithm, decoded_len: usize) -> Upload {
    let request = put(bucket).header("x-amz-trailer", algorithm.header());
    Upload::new(request, STREAMING_UNSIGNED_TRAILER, decoded_len)
}

fn with_trailer(chunks: &[&[u8]], name: &str, value: &str) -> Vec<u8> {
    let mut body = plain_chunks(chunks);
    body.extend(format!("{name}:{value}\r\n\r\n").bytes());
    body
}

#[track_caller]
fn assert_absent(bucket: &Bucket) {
    let head = endpoint().exchange(Request::key("HEAD", bucket.name(), "key"));
    assert_eq!(head.status, 404);
}

#[track_caller]
fn assert_stored(bucket: &Bucket, expected: &[u8]) {
    let get = endpoint().exchange(Request::key("GET", bucket.name(), "key"));
    assert_eq!(get.status, 200);
    assert_bytes(&get.body, expected);
    let delete = endpoint().exchange(Request::key("DELETE", bucket.name(), "key"));
    assert_eq!(delete.status, 204);
}

#[test]
fn signed_chunks_of_any_size_are_stored_exactly() {
    let bucket = Bucket::create_blocking();
    for (len, chunk_len) in [
        (0, 8_192),
        (1, 8_192),
        (8_192, 8_192),
        (8_193, 8_192),
        (100_000, 65_536),
        (3_000_000, 1_000_001),
        (5_242_880, 65_536),
    ] {
        let body = content("key", len);
        let chunks: Vec<&[u8]> = body.chunks(chunk_len).collect();
        let upload = Upload::new(put(&bucket), STREAMING, body.len());
        let (mut framed, _) = signed_chunks(&upload, &chunks);
        framed.extend(b"\r\n");
        let response = upload.send(framed);
        assert_eq!(response.status, 200, "{len}: {}", response.text());
        assert_stored(&bucket, &body);
    }
}

#[test]
fn wrong_chunk_signature_stores_nothing() {
    let bucket = Bucket::create_blocking();
    let body = content("key", 2_000_000);
    let chunks: Vec<&[u8]> = body.chunks(500_000).collect();
    for broken in 0..=chunks.len() {
        let upload = Upload::new(put(&bucket), STREAMING, body.len());
        let (framed, _) = signed_chunks(&upload, &chunks);
        // Changes the first hexadecimal digit of one chunk signature.
        let marker = b"chunk-signature=";
        let at = framed
            .windows(marker.len())
            .enumerate()
            .filter(|(_, window)| *window == marker)
            .nth(broken)
            .map(|(at, _)| at + marker.len())
            .unwrap();
        let mut forged = framed;
        forged[at] = if forged[at] == b'0' { b'1' } else { b'0' };
        forged.extend(b"\r\n");
        let response = upload.send(forged);
        let expected = (403, "SignatureDoesNotMatch".to_owned());
        assert_eq!(response.status_and_code(), expected, "chunk {broken}");
        assert_absent(&bucket);
    }
}

#[test]
fn changed_byte_in_one_of_many_signed_chunks_stores_nothing() {
    let bucket = Bucket::create_blocking();
    let body = content("key", 600_000);
    let chunks: Vec<&[u8]> = body.chunks(65_536).collect();
    for at in [1_000, 300_000, 599_000] {
        let upload = Upload::new(put(&bucket), STREAMING, body.len());
        let (mut framed, _) = signed_chunks(&upload, &chunks);
        framed[at] ^= 1;
        framed.extend(b"\r\n");
        let response = upload.send(framed);
        let expected = (403, "SignatureDoesNotMatch".to_owned());
        assert_eq!(response.status_and_code(), expected, "byte {at}");
        assert_absent(&bucket);
    }
}

#[test]
fn changed_byte_in_signed_chunk_stores_nothing() {
    let bucket = Bucket::create_blocking();
    let body = content("key", 300_000);
    let upload = Upload::new(put(&bucket), STREAMING, body.len());
    let (mut framed, _) = signed_chunks(&upload, &[&body]);
    framed[200_000] ^= 1;
    framed.extend(b"\r\n");
    let response = upload.send(framed);
    assert_eq!(
        response.status_and_code(),
        (403, "SignatureDoesNotMatch".to_owned())
    );
    assert_absent(&bucket);
}

#[test]
fn unsigned_trailing_checksums_are_verified() {
    let bucket = Bucket::create_blocking();
    for algorithm in Algorithm::ALL {
        for len in [0, 1, 65_536, 1_500_000] {
            let body = content("key", len);
            let chunks: Vec<&[u8]> = body.chunks(65_537).collect();
            let name = algorithm.header();
            let value = algorithm.value(&body);
            let upload = unsigned(&bucket, algorithm, body.len());
            let wrong = algorithm.value(b"other");
            let refused = upload.send(with_trailer(&chunks, name, &wrong));
            assert_eq!(
                refused.status_and_code(),
                (400, "BadDigest".to_owned()),
                "{algorithm:?}"
            );
            assert_absent(&bucket);

            let upload = unsigned(&bucket, algorithm, body.len());
            let accepted = upload.send(with_trailer(&chunks, name, &value));
            assert_eq!(accepted.status, 200, "{algorithm:?} {}", accepted.text());
            let head = Request::key("HEAD", bucket.name(), "key");
            let head = endpoint().exchange(head.header("x-amz-checksum-mode", "ENABLED"));
            assert_eq!(head.header(name), Some(value.as_str()));
            assert_stored(&bucket, &body);
        }
    }
}

#[test]
fn trailer_is_optional_unless_announced_and_excludes_checksum_header() {
    let bucket = Bucket::create_blocking();
    let name = Algorithm::Crc32.header();
    let value = Algorithm::Crc32.value(b"body");
    let no_trailer = [plain_chunks(&[b"body"]), b"\r\n".to_vec()].concat();
    let missing = unsigned(&bucket, Algorithm::Crc32, 4).send(no_trailer.clone());
    assert_eq!(missing.code().unwrap(), "MalformedTrailerError");
    let both = put(&bucket)
        .header("x-amz-trailer", name)
        .header(name, &value);
    let both = Upload::new(both, STREAMING_UNSIGNED_TRAILER, 4).send(with_trailer(
        &[b"body"],
        name,
        &value,
    ));
    assert_eq!(both.code().unwrap(), "InvalidRequest");
    assert_absent(&bucket);

    let stored = Upload::new(put(&bucket), STREAMING_UNSIGNED_TRAILER, 4).send(no_trailer);
    let default = Algorithm::Crc64Nvme;
    assert_eq!(
        stored.header(default.header()).unwrap(),
        default.value(b"body")
    );
}

#[test]
fn missing_wrong_or_malformed_trailer_stores_nothing() {
    let bucket = Bucket::create_blocking();
    let body = content("key", 100_000);
    let name = Algorithm::Crc32.header();
    let algorithm = Algorithm::Crc32;
    let value = algorithm.value(&body);
    let end = |text: String| [plain_chunks(&[&body]), text.into_bytes()].concat();
    for (what, framed) in [
        ("missing", end("\r\n".to_owned())),
        (
            "another",
            with_trailer(
                &[&body],
                "x-amz-checksum-crc32c",
                &Algorithm::Crc32c.value(&body),
            ),
        ),
        ("no base64", with_trailer(&[&body], name, "!!!!")),
        ("short", with_trailer(&[&body], name, "AAAA")),
        ("no colon", end(format!("{name}{value}\r\n\r\n"))),
        ("huge", with_trailer(&[&body], name, &"A".repeat(1_000_000))),
        (
            "twice",
            end(format!("{name}:{value}\r\n{name}:AAAAAA==\r\n\r\n")),
        ),
    ] {
        let response = unsigned(&bucket, algorithm, body.len()).send(framed);
        assert_eq!(response.status, 400, "{what}: {}", response.text());
        assert_absent(&bucket);
    }
}

#[test]
fn signed_trailers_are_verified() {
    let bucket = Bucket::create_blocking();
    let body = content("key", 700_000);
    let chunks: Vec<&[u8]> = body.chunks(262_144).collect();
    let name = Algorithm::Sha256.header();
    let value = Algorithm::Sha256.value(&body);
    for forged in [false, true] {
        let request = put(&bucket).header("x-amz-trailer", name);
        let upload = Upload::new(request, STREAMING_TRAILER, body.len());
        let (mut framed, last) = signed_chunks(&upload, &chunks);
        let trailer = format!("{name}:{value}\n");
        let mut signature = upload
            .signer
            .trailer_signature(upload.time, &last, &trailer);
        if forged {
            let first = if signature.starts_with('0') { "1" } else { "0" };
            signature.replace_range(..1, first);
        }
        framed.extend(
            format!("{name}:{value}\r\nx-amz-trailer-signature:{signature}\r\n\r\n").bytes(),
        );
        let response = upload.send(framed);
        if forged {
            assert_eq!(
                response.status_and_code(),
                (403, "SignatureDoesNotMatch".to_owned())
            );
            assert_absent(&bucket);
        } else {
            assert_eq!(response.status, 200, "{}", response.text());
            assert_stored(&bucket, &body);
        }
    }
}

#[test]
fn wrong_decoded_length_stores_nothing() {
    let bucket = Bucket::create_blocking();
    let body = content("key", 100_000);
    let value = Algorithm::Crc32.value(&body);
    for declared in [0, 99_999, 100_001, 10_000_000] {
        let upload = unsigned(&bucket, Algorithm::Crc32, declared);
        let framed = with_trailer(&[&body], Algorithm::Crc32.header(), &value);
        let response = upload.send(framed);
        assert_eq!(response.status, 400, "{declared}: {}", response.text());
        assert_absent(&bucket);
    }
}

#[test]
fn invalid_chunk_framing_stores_nothing() {
    let bucket = Bucket::create_blocking();
    let huge = "f".repeat(1_000_000);
    let extension = format!("5;x={huge}\r\n12345\r\n0\r\n\r\n");
    for (what, framed) in [
        ("2^63", "8000000000000000\r\n12345\r\n0\r\n\r\n"),
        ("2^64", "10000000000000000\r\n12345\r\n0\r\n\r\n"),
        ("no hex", "5g\r\n12345\r\n0\r\n\r\n"),
        ("negative", "-5\r\n12345\r\n0\r\n\r\n"),
        ("no size", "\r\n12345\r\n0\r\n\r\n"),
        ("endless size", &huge),
        ("huge extension", &extension),
        ("longer chunk", "5\r\n123456\r\n0\r\n\r\n"),
        ("no end", "5\r\n12345\r\n"),
        ("half a chunk", "5\r\n123"),
        ("nothing", ""),
    ] {
        let request = put(&bucket).header("x-amz-trailer", "x-amz-checksum-crc32");
        let upload = Upload::new(request, STREAMING_UNSIGNED_TRAILER, 5);
        let response = upload.send(framed.as_bytes().to_vec());
        assert_eq!(response.status, 400, "{what}: {}", response.text());
        assert_absent(&bucket);
    }
}

#[test]
fn wrong_head_signature_is_rejected_with_unsigned_chunks() {
    let bucket = Bucket::create_blocking();
    let create = Request::key("POST", bucket.name(), "key").query("uploads", "");
    let upload_id = xml::text(&endpoint().exchange(create).body, "UploadId").unwrap();
    let part = put(&bucket)
        .query("partNumber", "1")
        .query("uploadId", upload_id);
    let body = content("key", 10);
    let name = Algorithm::Crc32.header();
    for request in [put(&bucket), part] {
        let request = request.header("x-amz-trailer", name);
        let mut upload = Upload::new(request, STREAMING_UNSIGNED_TRAILER, body.len());
        let authorization = upload.head.value("authorization").unwrap();
        let (stem, _) = authorization.split_once("Signature=").unwrap();
        let forged = format!("{stem}Signature={}", "0".repeat(64));
        upload.head = upload.head.with("authorization", forged);
        let response = upload.send(with_trailer(&[&body], name, &Algorithm::Crc32.value(&body)));
        assert_eq!(
            response.status_and_code(),
            (403, "SignatureDoesNotMatch".to_owned())
        );
        assert_absent(&bucket);

        // The same request without an authorization header.
        upload.head = upload.head.without("authorization");
        let response = upload.send(with_trailer(&[&body], name, &Algorithm::Crc32.value(&body)));
        assert_eq!(response.status_and_code(), (403, "AccessDenied".to_owned()));
        assert_absent(&bucket);
    }
}

#[test]
fn aws_chunked_is_removed_from_content_encoding() {
    let bucket = Bucket::create_blocking();
    let body = content("key", 100);
    for (sent, stored) in [
        ("aws-chunked", None),
        ("aws-chunked,gzip", Some("gzip")),
        ("gzip, aws-chunked", Some("gzip")),
    ] {
        let request = put(&bucket).header("content-encoding", sent);
        let request = request.header("x-amz-trailer", Algorithm::Crc32.header());
        let upload = Upload::new(request, STREAMING_UNSIGNED_TRAILER, body.len());
        let value = Algorithm::Crc32.value(&body);
        let response = upload.send(with_trailer(&[&body], Algorithm::Crc32.header(), &value));
        assert_eq!(response.status, 200, "{sent}: {}", response.text());
        let head = endpoint().exchange(Request::key("HEAD", bucket.name(), "key"));
        assert_eq!(head.header("content-encoding"), stored, "{sent}");
        assert_stored(&bucket, &body);
    }
}

#[test]
fn unknown_payload_type_is_rejected() {
    let bucket = Bucket::create_blocking();
    for payload in ["STREAMING-NOTHING", "UNSIGNED", "xyz", "", &"0".repeat(63)] {
        let upload = Upload::new(put(&bucket), payload, 5);
        let response = upload.send(plain_chunks(&[b"12345"]));
        let refused = matches!(response.status, 400 | 403 | 501);
        assert!(
            refused,
            "{payload:?}: {} {}",
            response.status,
            response.text()
        );
        assert_absent(&bucket);
    }
}

#[test]
fn chunks_may_arrive_in_pieces_of_any_size() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let body = content("key", 30_000);
    let chunks: Vec<&[u8]> = body.chunks(8_192).collect();
    for piece_len in [1, 7, 85, 8_191, 8_300] {
        let upload = Upload::new(put(&bucket), STREAMING, body.len());
        let (mut framed, _) = signed_chunks(&upload, &chunks);
        framed.extend(b"\r\n");
        let head = upload
            .head
            .clone()
            .with("content-length", framed.len().to_string());
        let mut connection = endpoint.connect();
        connection.send(&head.head());
        for piece in framed.chunks(piece_len) {
            connection.send(piece);
        }
        let response = connection.read_response("PUT").unwrap();
        assert_eq!(response.status, 200, "{piece_len}: {}", response.text());
        assert_stored(&bucket, &body);
    }
}

#[test]
fn missing_decoded_length_is_rejected() {
    let bucket = Bucket::create_blocking();
    let endpoint = endpoint();
    let request = put(&bucket)
        .payload(STREAMING_UNSIGNED_TRAILER)
        .header("content-encoding", "aws-chunked")
        .header("x-amz-trailer", Algorithm::Crc32.header())
        .body(with_trailer(
            &[b"12345"],
            Algorithm::Crc32.header(),
            &Algorithm::Crc32.value(b"12345"),
        ));
    let response = endpoint.exchange(request);
    assert!(matches!(response.status, 400 | 411), "{}", response.text());
    assert_absent(&bucket);
}

#[test]
fn unsigned_trailer_may_end_as_minio_go_ends_it() {
    let bucket = Bucket::create_blocking();
    let send = |checksummed: &[u8], end: &str| {
        let algorithm = Algorithm::Crc32c;
        let mut body = plain_chunks(&[b"content"]);
        body.extend(
            format!(
                "{}:{}{end}",
                algorithm.header(),
                algorithm.value(checksummed)
            )
            .bytes(),
        );
        unsigned(&bucket, algorithm, 7).send(body).status_and_code()
    };
    assert_eq!(send(b"other", "\n\r\n\r\n").1, "BadDigest");
    assert_eq!(send(b"content", "\n\r\n\r\nx").0, 400);
    assert_absent(&bucket);
    for end in ["\n\r\n\r\n", "\n\r\n"] {
        assert_eq!(send(b"content", end).0, 200, "{end:?}");
    }
    assert_stored(&bucket, b"content");
}

#[test]
fn streamed_key_that_resembles_a_bucket_is_an_object_in_virtual_hosted_style() {
    let bucket = Bucket::create_blocking();
    let key = cairn_conformance::unique_name();
    let algorithm = Algorithm::Crc32;
    let body = with_trailer(&[b"body"], algorithm.header(), &algorithm.value(b"body"));
    let put = Request::new("PUT", format!("/{key}"))
        .payload(STREAMING_UNSIGNED_TRAILER)
        .header("content-encoding", "aws-chunked")
        .header("x-amz-decoded-content-length", "4")
        .header("x-amz-trailer", algorithm.header())
        .body(body)
        .signed(&endpoint().signer, &format!("{}.localhost", bucket.name()));
    assert_eq!(endpoint().connect().exchange(&put).status, 200);
    let get = endpoint().exchange(Request::key("GET", bucket.name(), &key));
    assert_eq!(get.body, b"body");
}

#[test]
fn chunks_below_8_kib_are_accepted() {
    let bucket = Bucket::create_blocking();
    let upload = Upload::new(put(&bucket), STREAMING, 4);
    let (mut framed, _) = signed_chunks(&upload, &[b"b", b"od", b"y"]);
    framed.extend(b"\r\n");
    assert_eq!(upload.send(framed).status, 200);
    assert_stored(&bucket, b"body");
}
