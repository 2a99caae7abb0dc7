//! Transport to another S3 server, over HTTP.
//!
//! The signature of a request covers the SHA-256 of its body, or the MD5 of a long or streamed one, so the server
//! rejects a body that was damaged on its way.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cairn_remote::HttpClient;
use cairn_runtime::{SharedClock, SystemClock, threads};
use cairn_s3::auth::Purpose;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{HeaderValue, Method, header};

use crate::{
    ByteStream, Cause, Client, Credentials, Request, Response, Retries, Transport,
    UNSIGNED_PAYLOAD, payload_hash,
};

/// Another S3 server, with the keys for it. Clones share their connections and their session.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// Connections to the server.
    pub http: HttpClient,
    /// Region in signatures; must be printable ASCII.
    pub region: String,
    /// Source of the keys.
    pub credentials: Credentials,
}

struct HttpTransport {
    endpoint: Endpoint,
    user_agent: Option<HeaderValue>,
    clock: SharedClock,
}

impl Endpoint {
    /// Creates a client with the limits of [`Client::for_background_work`] and [`Retries::Patient`]. Sends no request.
    pub fn client(self) -> Client {
        self.client_with(None)
    }

    /// Like [`Self::client`], with a `User-Agent`, which must be printable ASCII.
    pub fn client_named(self, user_agent: &'static str) -> Client {
        self.client_with(Some(HeaderValue::from_static(user_agent)))
    }

    fn client_with(self, user_agent: Option<HeaderValue>) -> Client {
        let transport = HttpTransport {
            endpoint: self,
            user_agent,
            clock: SystemClock::shared(),
        };
        Client::new(Arc::new(transport))
            .for_background_work()
            .with_retries(Retries::Patient)
    }
}

impl Transport for HttpTransport {
    fn send(
        &self,
        request: Request,
        response_len_max: usize,
    ) -> BoxFuture<'_, Result<Response, Cause>> {
        Box::pin(async move {
            let service = request.signing_service();
            let (mut head, body) = self.unsigned(request)?;
            if matches!(head.method, Method::PUT | Method::POST) {
                // S3 needs the header also for an empty body, for which hyper omits it.
                head.headers
                    .insert(header::CONTENT_LENGTH, body.len().into());
            }
            let is_covered = head.headers.contains_key("content-md5")
                && (head.headers.get("x-amz-content-sha256"))
                    .is_some_and(|declared| declared == "UNSIGNED-PAYLOAD");
            let payload = if is_covered {
                UNSIGNED_PAYLOAD
            } else {
                let hashed = body.clone();
                let hashing = threads::spawn_blocking(move || payload_hash(&hashed));
                hashing.await.map_err(io::Error::from)?
            };
            self.sign(&mut head, payload, service).await?;
            let request = http::Request::from_parts(head, body);
            let response = self.endpoint.http.send(request, response_len_max).await?;
            Ok(self.received(response))
        })
    }

    fn upload(
        &self,
        request: Request,
        len: u64,
        body: ByteStream,
        response_len_max: usize,
    ) -> BoxFuture<'_, Result<Response, Cause>> {
        Box::pin(async move {
            let service = request.signing_service();
            let (mut head, _) = self.unsigned(request)?;
            head.headers.insert(header::CONTENT_LENGTH, len.into());
            self.sign(&mut head, UNSIGNED_PAYLOAD, service).await?;
            let request = http::Request::from_parts(head, body);
            let sending = self.endpoint.http.send_once(request, response_len_max);
            Ok(self.received(sending.await?))
        })
    }

    fn download(
        &self,
        request: Request,
    ) -> BoxFuture<'_, Result<http::Response<ByteStream>, Cause>> {
        Box::pin(async move {
            let service = request.signing_service();
            let (mut head, body) = self.unsigned(request)?;
            self.sign(&mut head, UNSIGNED_PAYLOAD, service).await?;
            let request = http::Request::from_parts(head, body);
            Ok(self.endpoint.http.open(request).await?)
        })
    }
}

impl HttpTransport {
    fn unsigned(&self, request: Request) -> Result<(Parts, Bytes), Cause> {
        let mut request = request.into_http(self.endpoint.http.host())?;
        if let Some(name) = &self.user_agent {
            request
                .headers_mut()
                .insert(header::USER_AGENT, name.clone());
        }
        Ok(request.into_parts())
    }

    async fn sign(
        &self,
        head: &mut Parts,
        payload: HeaderValue,
        service: &str,
    ) -> Result<(), Cause> {
        let keys = self.endpoint.credentials.keys().await;
        let keys = keys.map_err(Cause::Credentials)?;
        let purpose = Purpose {
            service,
            region: &self.endpoint.region,
        };
        keys.sign(head, payload, purpose, self.clock.now());
        Ok(())
    }

    /// Converts a response, and has the keys renewed if the server may have rejected them.
    fn received(&self, response: http::Response<Bytes>) -> Response {
        // Servers have different codes for an ended session, and the response to HEAD has none.
        if matches!(response.status().as_u16(), 400 | 401 | 403) {
            self.endpoint.credentials.note_rejection();
        }
        response.into()
    }
}
