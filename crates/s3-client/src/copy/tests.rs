//! Tests of copies against a transport that plays a source with given parts.

use std::sync::Arc;

use cairn_runtime::Mutex;
use futures::future::BoxFuture;
use http::{HeaderName, HeaderValue, Method, StatusCode};

use super::{ObjectCopy, Properties};
use crate::{
    ByteStream, Cause, Client, Condition, Head, Object, PART_LEN_MAX, Request, Response, Transport,
};

const MIB: u64 = 1 << 20;

type Sent = http::Request<bytes::Bytes>;

struct Server {
    /// Numbers and lengths of the source's parts; empty for an undivided source.
    parts: Vec<(u16, u64)>,
    completion_status: StatusCode,
    sent: Mutex<Vec<Sent>>,
}

impl Server {
    fn start(parts: &[(u16, u64)], completion_status: StatusCode) -> (Arc<Self>, Client) {
        let server = Arc::new(Self {
            parts: parts.to_vec(),
            completion_status,
            sent: Mutex::new(Vec::new()),
        });
        let client = Client::new(Arc::<Self>::clone(&server));
        (server, client)
    }

    fn respond(&self, request: &Sent) -> Response {
        let with_body = |body: &'static str| Response {
            body: body.into(),
            ..Response::default()
        };
        let is_copy = request.headers().contains_key("x-amz-copy-source");
        match (request.method().as_str(), part_number(request)) {
            ("HEAD", Some(number)) => self.describe_part(number),
            ("PUT", _) if is_copy => {
                with_body("<R><ETag>\"copied\"</ETag><ChecksumSHA256>c</ChecksumSHA256></R>")
            }
            ("PUT", _) => with_headers(&[("etag", "\"empty\""), ("x-amz-checksum-sha256", "e")]),
            ("POST", _) if request.body().is_empty() => with_body("<R><UploadId>u</UploadId></R>"),
            ("POST", _) => with_status(self.completion_status),
            _ => Response::default(),
        }
    }

    fn describe_part(&self, number: u16) -> Response {
        let earlier = self.parts.iter().filter(|part| part.0 < number);
        let start: u64 = earlier.map(|part| part.1).sum();
        match self.parts.iter().find(|part| part.0 == number) {
            Some((_, len)) => with_headers(&[
                (
                    "content-range",
                    &format!("bytes {start}-{}/*", start + len - 1),
                ),
                ("content-length", &len.to_string()),
                ("x-amz-mp-parts-count", &self.parts.len().to_string()),
            ]),
            None if self.parts.is_empty() && number == 1 => Response::default(),
            None => with_status(StatusCode::RANGE_NOT_SATISFIABLE),
        }
    }

    fn requests(&self, method: &Method) -> Vec<Sent> {
        let sent = self.sent.lock();
        let selected = sent.iter().filter(|request| request.method() == method);
        selected.cloned().collect()
    }

    /// Returns the number and the source range of each stored part.
    fn stored(&self) -> Vec<(u16, String)> {
        let describe = |put: &Sent| {
            let range = put.headers().get("x-amz-copy-source-range");
            let range = range.map_or("", |range| range.to_str().unwrap());
            (part_number(put).unwrap(), range.to_owned())
        };
        self.requests(&Method::PUT).iter().map(describe).collect()
    }
}

impl Transport for Server {
    fn send(&self, request: Request, _: usize) -> BoxFuture<'_, Result<Response, Cause>> {
        let request = request.into_http(HeaderValue::from_static("host")).unwrap();
        let response = self.respond(&request);
        self.sent.lock().push(request);
        Box::pin(async { Ok(response) })
    }

    fn upload(
        &self,
        _: Request,
        _: u64,
        _: ByteStream,
        _: usize,
    ) -> BoxFuture<'_, Result<Response, Cause>> {
        unreachable!("a copy sends no bytes")
    }

    fn download(&self, _: Request) -> BoxFuture<'_, Result<http::Response<ByteStream>, Cause>> {
        unreachable!("a copy reads no bytes")
    }
}

fn part_number(request: &Sent) -> Option<u16> {
    let (_, number) = request.uri().query()?.split_once("partNumber=")?;
    number.parse().ok()
}

fn with_status(status: StatusCode) -> Response {
    Response {
        status,
        ..Response::default()
    }
}

fn with_headers(headers: &[(&'static str, &str)]) -> Response {
    let mut response = Response::default();
    for (name, value) in headers {
        let name = HeaderName::from_static(name);
        response
            .headers
            .insert(name, value.as_bytes().try_into().unwrap());
    }
    response
}

fn properties(len: u64, checksum_type: &str) -> Properties {
    let mut properties = Properties::of(&Head::from(with_headers(&[
        ("content-length", &len.to_string()),
        ("x-amz-checksum-sha256", "s"),
        ("x-amz-checksum-type", checksum_type),
        ("x-amz-meta-note", "n"),
        ("x-amz-storage-class", "STANDARD_IA"),
        ("x-amz-server-side-encryption-bucket-key-enabled", "true"),
        ("x-amz-object-lock-legal-hold", "ON"),
    ])));
    properties.tags = vec![("my team".to_owned(), "a+b".to_owned())];
    properties
}

const fn copy(client: &Client, part_len_max: u64) -> ObjectCopy<'_> {
    ObjectCopy {
        client,
        source: Object::new("b", "a ?").version(Some("1")),
        source_etag: Some("tag"),
        target: Object::new("b", "target"),
        condition: Condition::Absent,
        part_len_max,
    }
}

fn part(number: u16, start_mib: u64, end_mib: u64) -> (u16, String) {
    let range = format!("bytes={}-{}", start_mib * MIB, end_mib * MIB - 1);
    (number, range)
}

#[tokio::test]
async fn copy_in_parts_keeps_numbers_lengths_checksums_and_properties() {
    let (server, client) = Server::start(&[(2, 5 * MIB), (5, 6 * MIB), (6, 0)], StatusCode::OK);
    let copy = copy(&client, PART_LEN_MAX);
    let properties = properties(11 * MIB, "COMPOSITE");

    let unfinished = copy.in_parts(&properties, None, 0).await.unwrap();
    assert_eq!(unfinished.as_ref().unwrap().copied_len, 5 * MIB);
    let rest = copy.in_parts(&properties, unfinished, u64::MAX).await;

    assert_eq!(rest.unwrap(), None);
    let expected = [part(2, 0, 5), part(5, 5, 11), (6, String::new())];
    assert_eq!(server.stored(), expected);
    let posts = server.requests(&Method::POST);
    let creation = posts[0].headers();
    for (name, value) in [
        ("x-amz-checksum-algorithm", "SHA256"),
        ("x-amz-checksum-type", "COMPOSITE"),
        ("x-amz-meta-note", "n"),
        ("x-amz-storage-class", "STANDARD_IA"),
        ("x-amz-server-side-encryption-bucket-key-enabled", "true"),
        ("x-amz-tagging", "my%20team=a%2Bb"),
    ] {
        assert_eq!(creation[name], value);
    }
    assert!(!creation.contains_key("x-amz-object-lock-legal-hold"));
    let completion = &posts[1];
    assert_eq!(completion.headers()["if-none-match"], "*");
    assert_eq!(completion.headers()["x-amz-mp-object-size"], "11534336");
    let list = str::from_utf8(completion.body()).unwrap();
    assert!(list.contains("<ETag>copied</ETag><ChecksumSHA256>c</ChecksumSHA256>"));
    assert!(list.contains("<ETag>empty</ETag><ChecksumSHA256>e</ChecksumSHA256>"));
}

#[tokio::test]
async fn undivided_source_gets_even_parts_also_if_the_progress_does_not_record_that() {
    let (server, client) = Server::start(&[], StatusCode::OK);
    let copy = copy(&client, PART_LEN_MAX);
    let properties = properties(65 * MIB, "FULL_OBJECT");

    let mut progress = copy.begin(&properties).await.unwrap();
    assert!(!copy.copy_part(&mut progress).await.unwrap());
    progress.keeps_layout = true;
    assert!(copy.copy_part(&mut progress).await.unwrap());

    assert_eq!(server.stored(), [part(1, 0, 64), part(2, 64, 65)]);
    assert!(server.requests(&Method::HEAD).len() <= 3);
    // No multipart object has the SHA-256 of its whole content.
    assert_eq!(progress.checksum, None);
}

#[tokio::test]
async fn rest_is_divided_evenly_from_the_first_part_that_is_too_long() {
    let parts = [(3, 5 * MIB), (7, 101 * MIB), (8, MIB)];
    let (server, client) = Server::start(&parts, StatusCode::OK);
    let copy = copy(&client, 100 * MIB);
    let properties = properties(107 * MIB, "COMPOSITE");

    copy.in_parts(&properties, None, u64::MAX).await.unwrap();

    let expected = [part(3, 0, 5), part(4, 5, 69), part(5, 69, 107)];
    assert_eq!(server.stored(), expected);
}

#[tokio::test]
async fn copy_that_began_with_numbers_continues_where_parts_are_read_by_position() {
    let lengths = [5 * MIB, 6 * MIB, 7 * MIB];
    let numbered = |first: u16| (first..).zip(lengths).collect::<Vec<_>>();
    let (_, earlier) = Server::start(&numbered(2), StatusCode::OK);
    let (server, upgraded) = Server::start(&numbered(1), StatusCode::OK);
    let properties = properties(18 * MIB, "COMPOSITE");

    let begun = copy(&earlier, PART_LEN_MAX);
    let unfinished = begun.in_parts(&properties, None, 0).await.unwrap();
    let continued = copy(&upgraded, PART_LEN_MAX);
    let rest = continued.in_parts(&properties, unfinished, u64::MAX).await;

    assert_eq!(rest.unwrap(), None);
    assert_eq!(server.stored(), [part(3, 5, 18)]);
}

#[tokio::test]
async fn failure_aborts_only_an_upload_that_nobody_could_continue() {
    let (server, client) = Server::start(&[(1, MIB)], StatusCode::PRECONDITION_FAILED);
    let copy = copy(&client, PART_LEN_MAX);
    let properties = properties(MIB, "COMPOSITE");

    let known = copy.begin(&properties).await.unwrap();
    copy.in_parts(&properties, Some(known), MIB)
        .await
        .unwrap_err();
    assert!(server.requests(&Method::DELETE).is_empty());
    copy.in_parts(&properties, None, MIB).await.unwrap_err();
    assert_eq!(server.requests(&Method::DELETE).len(), 1);
}

#[tokio::test]
async fn whole_copy_has_both_conditions_and_leaves_metadata_and_tags_to_the_server() {
    let (server, client) = Server::start(&[], StatusCode::OK);
    let copy = copy(&client, PART_LEN_MAX);

    copy.whole(&properties(1, "FULL_OBJECT")).await.unwrap();

    let puts = server.requests(&Method::PUT);
    let headers = puts[0].headers();
    assert_eq!(headers["x-amz-copy-source"], "b/a%20%3F?versionId=1");
    assert_eq!(headers["x-amz-copy-source-if-match"], "\"tag\"");
    assert_eq!(headers["if-none-match"], "*");
    assert_eq!(headers["x-amz-storage-class"], "STANDARD_IA");
    assert!(!headers.contains_key("x-amz-meta-note") && !headers.contains_key("x-amz-tagging"));
}
