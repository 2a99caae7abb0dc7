//! Spelling of response headers over HTTP/1: `ETag` and `Content-Type`, but `x-amz-meta-name`, as on AWS.
//!
//! Some clients look headers up case-sensitively, and boto3 keeps the case in the names of user metadata, so
//! neither hyper's lower case nor its title case will do. To support proxies, hyper can record the case of a
//! request's headers in an extension, and applies it to any response that carries the extension. The
//! extension's type is private, so this module obtains a value by letting hyper parse a sample request.

use std::cell::Cell;
use std::convert::Infallible;

use futures::FutureExt;
use http::{Extensions, Request, Response, Version};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;

/// Sample request that lists every response header whose name is not all lower case. Only the names matter;
/// the values just have to be valid.
const SAMPLE: &[u8] = b"POST / HTTP/1.1\r\n\
    Accept-Ranges:\r\n\
    Access-Control-Allow-Credentials:\r\n\
    Access-Control-Allow-Headers:\r\n\
    Access-Control-Allow-Methods:\r\n\
    Access-Control-Allow-Origin:\r\n\
    Access-Control-Expose-Headers:\r\n\
    Access-Control-Max-Age:\r\n\
    Allow:\r\n\
    Cache-Control:\r\n\
    Connection:\r\n\
    Content-Disposition:\r\n\
    Content-Encoding:\r\n\
    Content-Language:\r\n\
    Content-Length: 0\r\n\
    Content-Range:\r\n\
    Content-Type:\r\n\
    Date:\r\n\
    ETag:\r\n\
    Expires:\r\n\
    Last-Modified:\r\n\
    Location:\r\n\
    Server:\r\n\
    Transfer-Encoding: chunked\r\n\
    Vary:\r\n\
    \r\n";

thread_local! {
    /// Extensions that hyper produces for `SAMPLE`, which record the case of its header names. Each thread
    /// has its own copy, so that clones do not contend for reference counts.
    static SPELLING: Extensions = parse_sample();
}

/// Makes hyper write the header names of a response in the same letter case as AWS. Does nothing for HTTP/2,
/// where names are always lower case.
///
/// Cost: one copy of a map with an entry for each header of `SAMPLE`.
pub(crate) fn apply<B>(response: &mut Response<B>, version: Version) {
    if version <= Version::HTTP_11 {
        response
            .extensions_mut()
            .extend(SPELLING.with(Extensions::clone));
    }
}

fn parse_sample() -> Extensions {
    let extensions = Cell::new(Extensions::new());
    let service = service_fn(|request: Request<Incoming>| {
        extensions.set(request.into_parts().0.extensions);
        std::future::pending::<Result<Response<String>, Infallible>>()
    });
    let stream = TokioIo::new(tokio::io::join(SAMPLE, Vec::new()));
    // Reading from memory never waits, so the first poll reaches the service.
    http1::Builder::new()
        .header_read_timeout(None)
        .preserve_header_case(true)
        .serve_connection(stream, service)
        .now_or_never();
    extensions.take()
}
