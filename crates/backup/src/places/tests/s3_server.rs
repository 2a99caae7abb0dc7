//! S3 server in memory, with the four requests that a place sends. Each page of a listing has one entry.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_runtime::Mutex;
use cairn_s3_client::{ByteStream, Cause, Request, Response, Transport};
use futures::future::BoxFuture;
use http::{HeaderValue, Method, StatusCode};

/// Objects of one bucket, by key.
#[derive(Default)]
pub(super) struct S3Server(pub(super) Mutex<BTreeMap<String, Bytes>>);

impl S3Server {
    fn respond(&self, request: &http::Request<Bytes>) -> (StatusCode, Bytes) {
        let Some((_, key)) = request.uri().path()[1..].split_once('/') else {
            let page = self.page(request.uri().query().unwrap());
            return (StatusCode::OK, page.into());
        };
        let mut objects = self.0.lock();
        match *request.method() {
            Method::PUT => {
                objects.insert(key.to_owned(), request.body().clone());
                (StatusCode::OK, Bytes::new())
            }
            Method::DELETE => {
                objects.remove(key);
                (StatusCode::NO_CONTENT, Bytes::new())
            }
            _ => match objects.get(key) {
                Some(content) => (StatusCode::OK, content.clone()),
                None => (
                    StatusCode::NOT_FOUND,
                    "<Error><Code>NoSuchKey</Code></Error>".into(),
                ),
            },
        }
    }

    /// Returns a page of `ListObjectsV2` with the delimiter `/`. A token is the number of earlier entries.
    fn page(&self, query: &str) -> String {
        let value = |name| query.split('&').find_map(|pair| pair.strip_prefix(name));
        let prefix = value("prefix=").unwrap().replace("%2F", "/");
        let earlier = value("continuation-token=").map_or(0, |token| token.parse().unwrap());
        let objects = self.0.lock();
        let entries = objects.iter().filter_map(|(key, content)| {
            let len = content.len();
            Some(match key.strip_prefix(&prefix)?.split_once('/') {
                Some((folder, _)) => {
                    format!("<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>")
                }
                None => format!("<Contents><Key>{key}</Key><Size>{len}</Size></Contents>"),
            })
        });
        let mut entries: Vec<_> = entries.collect();
        entries.dedup();
        let entry = entries.get(earlier).map_or("", String::as_str);
        let next = earlier + 1;
        let is_truncated = next < entries.len();
        format!(
            "<ListBucketResult>{entry}<IsTruncated>{is_truncated}</IsTruncated>\
             <NextContinuationToken>{next}</NextContinuationToken></ListBucketResult>"
        )
    }
}

impl Transport for S3Server {
    fn send(&self, request: Request, _: usize) -> BoxFuture<'_, Result<Response, Cause>> {
        Box::pin(async move {
            let request = request.into_http(HeaderValue::from_static("memory"))?;
            let (status, body) = self.respond(&request);
            Ok(Response {
                status,
                body,
                ..Response::default()
            })
        })
    }

    fn upload(
        &self,
        _: Request,
        _: u64,
        _: ByteStream,
        _: usize,
    ) -> BoxFuture<'_, Result<Response, Cause>> {
        unreachable!("a place sends no streams")
    }

    fn download(&self, _: Request) -> BoxFuture<'_, Result<http::Response<ByteStream>, Cause>> {
        unreachable!("a place reads no streams")
    }
}
