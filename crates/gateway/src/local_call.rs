//! Transport of S3 clients to the gateway of this process, in the name of a given caller.
//!
//! The requests take the same path as those from the network, including the check of their signatures. So policies,
//! encryption, quotas and logs apply to them.

mod body;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use cairn_identity::Signer;
use cairn_policy::{Credential, SecretKey};
use cairn_replication::Sender;
use cairn_s3::auth::Purpose;
use cairn_s3_client::{
    ByteStream, Cause, Client, Keys, Request, Response, Transport, UNSIGNED_PAYLOAD, payload_hash,
};
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http::{HeaderValue, Method};
use http_body::Body;
use http_body_util::{BodyExt, LengthLimitError, Limited};

use crate::body_drain::DrainedBody;
use crate::origin::{Encryption, RequestOrigin};
use crate::proxies::ConnectionSource;
use crate::request_body::UnreadFlag;
use crate::{Browser, Gateway, ResponseBody};
pub(crate) use body::LocalBody;

/// Access key and secret of the replication, as logs show the key. They are valid only inside a process.
const REPLICATION_KEY: &str = "cairn-replication";

/// Party in whose name a client calls the gateway of its own process.
pub enum Caller {
    /// The root user, from the loopback address.
    Root,
    /// Person in the console, from the address of the browser. Without keys, the requests are not signed.
    Browser(Browser, Option<Keys>),
    /// Rules of a bucket's replication, with the rights that their role or author has at each request.
    Replication(Sender),
}

/// Request extension that marks a call of the console or of the root user.
#[derive(Clone)]
struct LocalCall;

/// Request extension that takes the place of the lookup of an access key. No request from the network has it.
#[derive(Clone)]
pub(crate) struct ReplicationCredential(pub(crate) Credential);

/// Request extension for a call that is part of a running request of this signer, such as the read of one object
/// for a ZIP file. Like that request, the call outlasts the expiry of the key or session, but no revocation.
#[derive(Clone)]
pub struct Continuation(pub Arc<Signer>);

struct LocalTransport {
    gateway: Arc<Gateway>,
    caller: Caller,
}

impl Gateway {
    /// Returns a client whose requests of S3, IAM, STS or SNS this gateway serves in the name of `caller`. It has the
    /// limits of [`Client::new`]. The extensions of a request reach the operation. With a `BucketId` among them, the
    /// request fails with `NoSuchBucket` if its bucket has another id.
    pub fn client(self: &Arc<Self>, caller: Caller) -> Client {
        Client::new(Arc::new(LocalTransport {
            gateway: Arc::clone(self),
            caller,
        }))
    }
}

impl Caller {
    /// Returns the `Host` of the requests. Without a dot, it names no bucket under any domain.
    const fn host(&self) -> HeaderValue {
        HeaderValue::from_static(match self {
            Self::Root | Self::Browser(..) => "console",
            Self::Replication(_) => "localhost",
        })
    }

    /// Returns the origin for policies and logs. Requests without a browser cross no network, which satisfies a policy
    /// that requires a secure transport.
    fn origin(&self) -> RequestOrigin {
        let address = |ip: Ipv4Addr| SocketAddr::from((ip, 0));
        match self {
            Self::Root => {
                RequestOrigin::direct(address(Ipv4Addr::LOCALHOST), Encryption::Tls(Some("1.3")))
            }
            Self::Browser(browser, _) => browser.origin,
            Self::Replication(_) => {
                RequestOrigin::direct(address(Ipv4Addr::UNSPECIFIED), Encryption::Tls(None))
            }
        }
    }
}

impl Transport for LocalTransport {
    fn send(
        &self,
        request: Request,
        response_len_max: usize,
    ) -> BoxFuture<'_, Result<Response, Cause>> {
        Box::pin(async move {
            let service = request.signing_service();
            let (head, body) = request.into_http(self.caller.host())?.into_parts();
            let payload = match self.caller {
                Caller::Root => UNSIGNED_PAYLOAD,
                Caller::Browser(..) | Caller::Replication(_) => payload_hash(&body),
            };
            let response = self.serve(head, body.into(), payload, service).await?;
            collect(response, response_len_max).await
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
            let (head, _) = request.into_http(self.caller.host())?.into_parts();
            let (body, failure) = LocalBody::streamed(body, len);
            let served = self.serve(head, body, UNSIGNED_PAYLOAD, service).await;
            // The response would only report an incomplete body.
            if let Some(error) = failure.take() {
                return Err(error.into());
            }
            collect(served?, response_len_max).await
        })
    }

    fn download(
        &self,
        request: Request,
    ) -> BoxFuture<'_, Result<http::Response<ByteStream>, Cause>> {
        Box::pin(async move {
            let service = request.signing_service();
            let (head, body) = request.into_http(self.caller.host())?.into_parts();
            let payload = match self.caller {
                Caller::Browser(..) => payload_hash(&body),
                Caller::Root | Caller::Replication(_) => UNSIGNED_PAYLOAD,
            };
            let response = self.serve(head, body.into(), payload, service).await?;
            Ok(response.map(|body| pieces(body.unwrap_or_else(ResponseBody::empty))))
        })
    }
}

impl LocalTransport {
    /// Signs a request with the hash `payload`, and passes it to the pipeline. The response to HEAD has no body.
    async fn serve(
        &self,
        mut head: Parts,
        body: LocalBody,
        payload: HeaderValue,
        service: &str,
    ) -> Result<http::Response<Option<ResponseBody>>, Cause> {
        let gateway = &self.gateway;
        if let Some(keys) = self.identify(&mut head).await? {
            let region = &gateway.config.region;
            let purpose = Purpose { service, region };
            keys.sign(&mut head, payload, purpose, gateway.clock.now());
        }
        head.headers.insert(CONTENT_LENGTH, body.len().into());
        let has_body = head.method != Method::HEAD;
        let body = gateway.request_body(DrainedBody::local(body), UnreadFlag::default());
        let source = ConnectionSource::of_client(self.caller.origin());
        // Boxed, so that the pipeline's large future is not part of each kind of request.
        let serving: BoxFuture<'_, _> =
            Box::pin(gateway.serve(http::Request::from_parts(head, body), &source));
        let response = serving.await.map_err(|_| Cause::Interrupted)?;
        Ok(response.map(|body| has_body.then_some(body)))
    }

    /// Marks a request as the caller's, and returns the keys that have to sign it.
    async fn identify(&self, head: &mut Parts) -> io::Result<Option<Keys>> {
        let permanent = |access_key: &str, secret_key| Keys {
            access_key: access_key.to_owned(),
            secret_key,
            session_token: None,
        };
        match &self.caller {
            Caller::Root => {
                head.extensions.insert(LocalCall);
                let config = self.gateway.identities.service.config();
                Ok(Some(permanent(
                    &config.root_key,
                    config.root.secret.clone(),
                )))
            }
            Caller::Browser(browser, keys) => {
                head.extensions.insert(LocalCall);
                head.headers.extend(browser.headers.clone());
                Ok(keys.clone())
            }
            Caller::Replication(sender) => {
                let secret = SecretKey::new(REPLICATION_KEY);
                let credential = Credential {
                    secret: secret.clone(),
                    identity: self.gateway.writer_identity(sender).await?,
                };
                head.extensions.insert(ReplicationCredential(credential));
                Ok(Some(permanent(REPLICATION_KEY, secret)))
            }
        }
    }
}

/// Whether a request comes from the console or the root user in this process.
pub(crate) fn is_local(parts: &Parts) -> bool {
    parts.extensions.get::<LocalCall>().is_some()
}

/// Converts a body to a stream that fails if the body ends short of its length, as a connection would.
fn pieces(body: ResponseBody) -> ByteStream {
    let next = |mut body: ResponseBody| async move {
        match body.frame().await {
            Some(Ok(frame)) => Ok(Some((frame.into_data().unwrap_or_default(), body))),
            Some(Err(error)) => Err(io::Error::other(error.0)),
            None if body.is_end_stream() => Ok(None),
            None => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    };
    stream::try_unfold(body, next).boxed()
}

async fn collect(
    response: http::Response<Option<ResponseBody>>,
    len_max: usize,
) -> Result<Response, Cause> {
    let (head, body) = response.into_parts();
    let body = match body {
        None => Bytes::new(),
        Some(body) => match Limited::new(body, len_max).collect().await {
            Ok(body) => body.to_bytes(),
            Err(error) if error.is::<LengthLimitError>() => return Err(Cause::TooLong),
            Err(_) => return Err(Cause::Interrupted),
        },
    };
    Ok(http::Response::from_parts(head, body).into())
}

#[cfg(test)]
mod tests {
    use cairn_runtime::SystemClock;
    use futures::TryStreamExt;
    use http::HeaderMap;

    use super::*;
    use crate::{TrustedProxies, test_gateway};

    #[tokio::test]
    async fn download_fails_if_the_body_ends_early() {
        let body = |len| ResponseBody::sized(stream::iter([Ok(Bytes::from("ab"))]), len);
        let whole: Vec<Bytes> = pieces(body(2)).try_collect().await.unwrap();
        assert_eq!(whole, ["ab"]);
        let cut = pieces(body(3)).try_collect::<Vec<Bytes>>().await;
        assert_eq!(cut.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }

    #[tokio::test]
    async fn unsigned_call_is_denied_and_recorded_with_the_address_of_the_browser() {
        let gateway = Arc::new(test_gateway::without_metadata(&SystemClock::shared()));
        let peer = "192.0.2.7:1".parse().unwrap();
        let browser = TrustedProxies::default().browser(peer, None, &HeaderMap::new());
        let client = gateway.client(Caller::Browser(browser, None));
        let creation = || Request::bucket(Method::PUT, "bucket");

        let error = client.send(creation()).await.unwrap_err();
        assert_eq!(error.status().unwrap(), 403);
        let failure = gateway.recorder().failures().remove(0);
        assert_eq!(
            (&*failure.operation, &*failure.code),
            ("CreateBucket", "AccessDenied")
        );
        assert_eq!(failure.client, Some(peer.ip()));
        let client = client.with_response_limit(10);
        let error = client.send(creation()).await.unwrap_err();
        assert!(matches!(error.cause, Cause::TooLong));
    }
}
