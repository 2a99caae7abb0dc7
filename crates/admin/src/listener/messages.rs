//! Checks of requests, and responses.

use std::error::Error;

use bytes::Bytes;
use cairn_admin_api::ErrorCode;
use cairn_admin_api::bodies::{ErrorResponse, read};
use cairn_admin_api::peer::{gzip, signed_query};
use cairn_runtime::threads;
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use serde::de::DeserializeOwned;

use super::audit;
use crate::commands::Authenticate;

/// Maximum length of a request body in bytes.
pub(super) const BODY_LIMIT: usize = 4096;

/// Length in bytes above which a response is compressed, if the client accepts that.
const PLAIN_LEN_MAX: usize = 256 * 1024;

/// Checks the method and the signature of a request. HEAD counts as GET.
pub(super) fn admit(
    parts: &Parts,
    method: &Method,
    authenticate: &Authenticate,
) -> Result<(), ErrorResponse> {
    let (is_allowed, reason) = if method == Method::GET {
        let is_read = parts.method == Method::GET || parts.method == Method::HEAD;
        (is_read, "only GET and HEAD are allowed".to_owned())
    } else {
        (parts.method == method, format!("only {method} is allowed"))
    };
    if !is_allowed {
        return Err(ErrorResponse::new(ErrorCode::MethodNotAllowed, reason));
    }
    authenticate(parts)?;
    audit::add_caller(parts);
    Ok(())
}

/// Reads the body of a change, and checks that the signed query covers it.
pub(super) async fn read_signed_body(
    parts: &Parts,
    body: Incoming,
    limit: usize,
) -> Result<Bytes, ErrorResponse> {
    let body = read_body(body, limit).await?;
    if parts.uri.query() != Some(signed_query(&body).as_str()) {
        let reason = "the query must be sha256= followed by the SHA-256 of the body";
        return Err(ErrorResponse::new(ErrorCode::AccessDenied, reason));
    }
    audit::add_body(parts, &body);
    Ok(body)
}

/// Checks the method and the signature of a POST, and parses its short body.
pub(super) async fn read_change<T: DeserializeOwned>(
    request: Request<Incoming>,
    authenticate: &Authenticate,
) -> Result<T, ErrorResponse> {
    let (parts, body) = request.into_parts();
    admit(&parts, &Method::POST, authenticate)?;
    read(&read_signed_body(&parts, body, BODY_LIMIT).await?)
}

/// Creates the response for a JSON text or an error.
pub(super) fn response(result: Result<String, ErrorResponse>) -> Response<Full<Bytes>> {
    match result {
        Ok(json) => with_type(StatusCode::OK, "application/json", json + "\n"),
        Err(error) => error_response(error.code, &error.text),
    }
}

/// Creates the response for an error: a line of plain text, with the code in a header.
pub(super) fn error_response(code: ErrorCode, reason: &str) -> Response<Full<Bytes>> {
    let mut response = text(code.status(), format!("{reason}\n"));
    let word = HeaderValue::from_static(code.name());
    response.headers_mut().insert(ErrorCode::HEADER, word);
    response
}

/// Returns the error for an endpoint that is not open yet.
pub(super) fn starting() -> ErrorResponse {
    ErrorResponse::new(ErrorCode::Starting, "starting")
}

/// Returns the error for an endpoint that opens once the metadata format is raised.
pub(super) fn format_too_old() -> ErrorResponse {
    let reason =
        "the metadata format is too old: `cairn admin status` shows what holds the new one back";
    ErrorResponse::new(ErrorCode::Starting, reason)
}

/// Creates the response for a JSON text, which is compressed if it is long.
pub(super) async fn compressed_response(json: String) -> Response<Full<Bytes>> {
    if json.len() <= PLAIN_LEN_MAX {
        return response(Ok(json));
    }
    match threads::spawn_blocking(move || gzip::compress(json.as_bytes())).await {
        Ok(body) => {
            let mut compressed = with_type(StatusCode::OK, "application/json", body);
            let encoding = HeaderValue::from_static(gzip::NAME);
            compressed
                .headers_mut()
                .insert(header::CONTENT_ENCODING, encoding);
            compressed
        }
        Err(error) => error_response(
            ErrorCode::Internal,
            &format!("compress the response: {error}"),
        ),
    }
}

pub(super) async fn read_body(body: Incoming, limit: usize) -> Result<Bytes, ErrorResponse> {
    let body = Limited::new(body, limit).collect().await;
    Ok(body.map_err(|error| body_error(&*error, limit))?.to_bytes())
}

fn body_error(error: &(dyn Error + Send + Sync + 'static), limit: usize) -> ErrorResponse {
    if error.is::<LengthLimitError>() {
        too_long(limit)
    } else {
        ErrorResponse::new(ErrorCode::InvalidBody, format!("read the body: {error}"))
    }
}

pub(super) fn too_long(limit: usize) -> ErrorResponse {
    let reason = format!("the body must not have more than {limit} bytes");
    ErrorResponse::new(ErrorCode::BodyTooLong, reason)
}

/// Creates a response in plain text.
pub fn text(status: StatusCode, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    with_type(status, "text/plain; charset=utf-8", body)
}

pub(super) fn with_type(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    headers.insert(
        header::CONTENT_SECURITY_POLICY,
        HeaderValue::from_static("default-src 'none'; frame-ancestors 'none'"),
    );
    response
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::bodies::json_of;
    use cairn_admin_api::peer::{CommandError, check_ready};
    use cairn_admin_api::status::{DiskStatus, FindingKind, example};
    use cairn_types::id::DiskId;
    use hyper::server::conn::http1;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
    use sha2::{Digest, Sha256};

    use super::*;

    /// Sends `reply` over a socket, and returns what the client makes of it.
    async fn received(reply: Response<Full<Bytes>>) -> Result<Bytes, CommandError> {
        let socket = cairn_runtime::net::TcpListener::bind("127.0.0.1:0")
            .await
            .unwrap();
        let service = service_fn(|request: http::Request<hyper::body::Incoming>| {
            assert!(gzip::is_listed(request.headers(), header::ACCEPT_ENCODING));
            std::future::ready(Ok::<_, std::io::Error>(reply.clone()))
        });
        let server = async {
            let stream = TokioIo::new(socket.accept().await.unwrap().0);
            let mut builder = http1::Builder::new();
            builder
                .keep_alive(false)
                .serve_connection(stream, service)
                .await
        };
        let (body, _) = futures::join!(check_ready(socket.local_addr().unwrap()), server);
        body
    }

    #[tokio::test]
    async fn client_accepts_and_decodes_a_compressed_reply_over_a_socket() {
        let json = "1".repeat(PLAIN_LEN_MAX + 1);

        let body = received(compressed_response(json.clone()).await).await;

        assert_eq!(body.unwrap(), json);
    }

    #[tokio::test]
    async fn client_receives_every_error_code() {
        for &code in ErrorCode::ALL {
            let error = received(error_response(code, "reason")).await.unwrap_err();

            assert_eq!(error.code(), Some(code));
        }
    }

    #[tokio::test]
    async fn status_of_2400_disks_with_a_problem_each_is_sent_in_less_than_a_mebibyte() {
        let mut status = example();
        status.nodes = vec![status.nodes[0].clone(); 200];
        for number in 0..2_400_u64 {
            let hash = Sha256::digest(number.to_le_bytes());
            let bytes = |at: usize| u64::from_le_bytes(hash[at..at + 8].try_into().unwrap()) >> 20;
            let disk = DiskStatus {
                disk: DiskId::new(u128::from_be_bytes(hash[..16].try_into().unwrap())),
                node: format!("storage-{}", number / 24),
                path: format!("/var/lib/cairn/disk-{}", number % 24),
                available_bytes: bytes(16),
                live_bytes: bytes(24),
                removed_bytes: bytes(8),
                ..status.disks[0].clone()
            };
            let message = format!(
                "disk {} of {} is full: delete objects or add disks",
                disk.disk, disk.node
            );
            status.problems.push(message.clone());
            status
                .findings
                .push(FindingKind::DiskFull.about(disk.disk, message));
            status.disks.push(disk);
        }
        let json = json_of(&status);

        let (parts, body) = compressed_response(json.clone()).await.into_parts();

        let body = body.collect().await.unwrap().to_bytes();
        assert!(
            json.len() > 1 << 20 && body.len() < 1 << 20,
            "{} of {}",
            body.len(),
            json.len()
        );
        assert!(gzip::is_listed(&parts.headers, header::CONTENT_ENCODING));
        assert_eq!(gzip::decompress(&body, json.len()).unwrap(), json);
        assert!(gzip::decompress(&body, json.len() - 1).is_err());
    }
}
