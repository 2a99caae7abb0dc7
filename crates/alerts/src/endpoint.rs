//! Requests to the URL of a webhook or heartbeat.

use bytes::Bytes;
use cairn_remote::{ByteStream, HttpClient};
use cairn_runtime::{Secret, error_chain};
use http::request::Builder;
use http::{Response, StatusCode, header};

use crate::{SEND_TIMEOUT, SendError};

const USER_AGENT: &str = concat!("Cairn/", env!("CARGO_PKG_VERSION"));

/// URL with its client and credentials.
pub(crate) struct Endpoint {
    pub(crate) client: HttpClient,
    /// `HOST[:PORT]`.
    pub(crate) server: String,
    /// Path and query.
    pub(crate) target: Secret<String>,
    /// Value of the header `Authorization`.
    pub(crate) authorization: Option<Secret<String>>,
    /// Setting with the URL, for messages.
    pub(crate) setting: String,
}

impl Endpoint {
    /// Adds the URL and the credentials to a request, and sends it. Has no timeout. The body of the response must never
    /// be quoted: error pages often repeat the path.
    pub(crate) async fn call(
        &self,
        request: Builder,
        body: Bytes,
    ) -> Result<Response<ByteStream>, SendError> {
        let Self {
            server, setting, ..
        } = self;
        let mut request = request
            .uri(self.target.expose().as_str())
            .header(header::HOST, self.client.host())
            .header(header::USER_AGENT, USER_AGENT);
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization.expose().as_bytes());
        }
        let request = request.body(body).map_err(|error| {
            SendError::new(
                &error.to_string(),
                "check the URL and the token for line breaks",
            )
        })?;
        let response = self.client.open(request).await;
        let response = response.map_err(|error| self.unreachable(&error_chain(&error)))?;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let cause = format!("{server} responded with {status}");
        Err(SendError::new(&cause, &advice(status, setting)))
    }

    /// Limits the calls of one attempt to [`SEND_TIMEOUT`].
    pub(crate) async fn in_time(
        &self,
        attempt: impl Future<Output = Result<(), SendError>>,
    ) -> Result<(), SendError> {
        let outcome = tokio::time::timeout(SEND_TIMEOUT, attempt).await;
        outcome.map_err(|_| self.unreachable(&format!("no response in {SEND_TIMEOUT:?}")))?
    }

    fn unreachable(&self, cause: &str) -> SendError {
        let advice = format!("check {}, the firewall and alerts.proxy", self.setting);
        SendError::new(&format!("cannot reach {} ({cause})", self.server), &advice)
    }
}

fn advice(status: StatusCode, setting: &str) -> String {
    match status.as_u16() {
        300..400 => format!("redirects are not followed, so put the final URL into {setting}"),
        401 | 403 => format!("check the token, or the secret part of {setting}"),
        404 | 410 => format!("check {setting}; the receiver may have been deleted"),
        429 => "the receiver limits the rate of messages".to_owned(),
        400..500 => format!("check {setting}, and the format of a webhook"),
        _ => "check the receiver's log or status page".to_owned(),
    }
}
