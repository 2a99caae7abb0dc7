//! HTTP POST of JSON. Any 2xx status is the acknowledgement.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cairn_remote::HttpClient;
use http::{HeaderValue, Request, Uri, header};

use super::transport::RESPONSE_LIMIT;
use super::{CLIENT_NAME, Connection, Failure, Sending, Server};
use crate::Message;

/// Start of the list in an event. It cannot occur in a JSON string, where quotes are escaped.
const RECORDS_START: &str = "\"Records\":[";

struct Webhook {
    http: HttpClient,
    path_and_query: Uri,
    authorization: Option<HeaderValue>,
}

pub(super) fn open(server: Server<'_>) -> Result<Box<dyn Connection>, Failure> {
    let authorization = server.secret().map(|secret| match server.username() {
        Some(user) => format!("Basic {}", STANDARD.encode(format!("{user}:{secret}"))),
        // As in MinIO, a token of two words has its own scheme.
        None if secret.contains(' ') => secret.to_owned(),
        None => format!("Bearer {secret}"),
    });
    let authorization = authorization.map(|text| HeaderValue::from_bytes(text.as_bytes()));
    let uri = &server.address.uri;
    let query = uri.query().map(|query| format!("?{query}"));
    Ok(Box::new(Webhook {
        http: server.http_client()?,
        path_and_query: [uri.path(), &query.unwrap_or_default()].concat().parse()?,
        authorization: authorization.transpose()?,
    }))
}

impl Connection for Webhook {
    fn send<'a>(&'a mut self, batch: &'a [&'a Message], _: &'a mut usize) -> Sending<'a> {
        Box::pin(async move {
            let (content_type, body) = merge(batch);
            let mut request = Request::post(self.path_and_query.clone())
                .header(header::CONTENT_TYPE, content_type)
                .header(header::USER_AGENT, CLIENT_NAME);
            if let Some(authorization) = &self.authorization {
                request = request.header(header::AUTHORIZATION, authorization);
            }
            let response = self.http.send(request.body(body)?, RESPONSE_LIMIT).await?;
            // The body is not shown: the user who reads the error may have no right to it.
            if !response.status().is_success() {
                return Err(format!("the webhook returned {}", response.status()).into());
            }
            Ok(())
        })
    }
}

/// Returns the content type and the body of a request: one list of records for events, and JSON lines otherwise.
fn merge(batch: &[&Message]) -> (&'static str, Bytes) {
    if let [single] = batch {
        return ("application/json", single.body.clone());
    }
    let lists: Option<Vec<_>> = batch.iter().copied().map(records).collect();
    if let Some(lists) = lists {
        let body = format!("{{{RECORDS_START}{}]}}", lists.join(","));
        return ("application/json", body.into());
    }
    let lines: Vec<&[u8]> = batch
        .iter()
        .flat_map(|message| [&*message.body, b"\n"])
        .collect();
    ("application/x-ndjson", lines.concat().into())
}

/// Returns the text between the brackets of `Records`.
fn records(message: &Message) -> Option<&str> {
    let (head, rest) = str::from_utf8(&message.body)
        .ok()?
        .split_once(RECORDS_START)?;
    rest.strip_suffix("]}")
        .filter(|_| head.ends_with(['{', ',']))
}
