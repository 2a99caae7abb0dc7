//! Runs the S3 requests with which an import creates and configures its buckets.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use bytes::Bytes;
use cairn_gateway::{Gateway, LOCAL_HOST, TrustedProxies};
use cairn_identity::IdentityService;
use cairn_import::settings::LocalS3;
use cairn_runtime::SharedClock;
use cairn_s3::auth::{Purpose, sign_request};
use futures::future::BoxFuture;
use http::{HeaderValue, Request, Response, header};

/// Maximum length of a response in bytes. The longest is a document of a bucket's settings.
const RESPONSE_LEN_MAX: usize = 4 * 1024 * 1024;

/// The S3 API of this process with the credentials of the root user.
pub(crate) struct RootS3 {
    pub(crate) gateway: Arc<Gateway>,
    pub(crate) identities: IdentityService,
    pub(crate) region: String,
    pub(crate) clock: SharedClock,
}

impl LocalS3 for RootS3 {
    fn call(&self, request: Request<Bytes>) -> BoxFuture<'_, io::Result<Response<Bytes>>> {
        let (mut parts, body) = request.into_parts();
        for (name, value) in [
            (header::HOST, LOCAL_HOST),
            (
                header::HeaderName::from_static("x-amz-content-sha256"),
                "UNSIGNED-PAYLOAD",
            ),
        ] {
            parts.headers.insert(name, HeaderValue::from_static(value));
        }
        let keys = self.identities.config();
        let purpose = Purpose {
            service: "s3",
            region: &self.region,
        };
        sign_request(
            &mut parts,
            &keys.root_key,
            &keys.root.secret,
            purpose,
            self.clock.now(),
        );
        // The request crosses no network, so a bucket policy that requires TLS must not deny it.
        let caller = TrustedProxies::default().browser(
            (Ipv4Addr::LOCALHOST, 0).into(),
            Some("1.3"),
            &parts.headers,
        );
        let response =
            self.gateway
                .call(&caller, Request::from_parts(parts, body), RESPONSE_LEN_MAX);
        Box::pin(async move { response.await.map_err(io::Error::other) })
    }
}
