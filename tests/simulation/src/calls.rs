//! Signed HTTP calls to the S3 API and the admin API.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use bytes::Bytes;
use cairn_config::Role;
use cairn_policy::SecretKey;
use cairn_runtime::net::TcpStream;
use cairn_s3::auth::{Purpose, sign_request};
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
use md5::Md5;
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::cluster::{ACCESS_KEY, CONSOLE_PORT, Cluster, S3_PORT, SECRET_KEY};
use crate::world::{self, clock};

/// Longer than the gateway waits for any other role.
const CALL_TIMEOUT: Duration = Duration::from_secs(40);

/// Time within which anything must succeed that faults have only delayed.
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(5);

/// Request that is being put together.
pub(crate) struct Call {
    head: http::request::Builder,
    body: Bytes,
}

impl Call {
    pub(crate) fn new(method: &str, target: &str) -> Self {
        Self {
            head: Request::builder().method(method).uri(target),
            body: Bytes::new(),
        }
    }

    pub(crate) fn header(self, name: &str, value: &str) -> Self {
        Self {
            head: self.head.header(name, value.as_bytes()),
            ..self
        }
    }

    pub(crate) fn body(self, body: impl Into<Bytes>) -> Self {
        let body = body.into();
        let md5 = base64::engine::general_purpose::STANDARD.encode(Md5::digest(&body));
        Self {
            body,
            ..self.header("content-md5", &md5)
        }
    }

    /// Sends the request to any gateway. An error means that no complete response has arrived.
    pub(crate) async fn send(self, cluster: &Cluster) -> Result<Response<Bytes>> {
        let address = cluster.any(Role::Gateway).machine.address(S3_PORT);
        self.header("x-amz-content-sha256", "UNSIGNED-PAYLOAD")
            .send_to(&address, "s3")
            .await
    }

    /// Like `send`, but returns the body, and fails unless the request has succeeded.
    pub(crate) async fn text(self, cluster: &Cluster) -> Result<String> {
        success(&self.send(cluster).await?)
    }

    async fn send_to(self, address: &str, service: &str) -> Result<Response<Bytes>> {
        let head = self
            .head
            .header("host", address)
            .header("content-length", self.body.len());
        let (mut parts, body) = head.body(Full::new(self.body))?.into_parts();
        let purpose = Purpose {
            service,
            region: "us-east-1",
        };
        sign_request(
            &mut parts,
            ACCESS_KEY,
            &SecretKey::new(SECRET_KEY),
            purpose,
            clock::true_time(),
        );
        let exchange = Box::pin(exchange(address, Request::from_parts(parts, body)));
        tokio::time::timeout(CALL_TIMEOUT, exchange).await?
    }
}

/// Runs a command of the admin API; one that only reads if `body` is null.
pub(crate) async fn admin(cluster: &Cluster, command: &str, body: &Value) -> Result<String> {
    let call = if body.is_null() {
        Call::new("GET", &format!("/admin/v1/{command}"))
    } else {
        let hash = hex::encode(Sha256::digest(body.to_string()));
        Call::new("POST", &format!("/admin/v1/{command}?sha256={hash}")).body(body.to_string())
    };
    let address = cluster.any(Role::Gateway).machine.address(CONSOLE_PORT);
    success(
        &call
            .send_to(&address, cairn_admin_api::peer::SERVICE)
            .await?,
    )
}

/// Repeats an attempt until it succeeds. Returns the last error after `RECOVERY_TIMEOUT`.
pub(crate) async fn eventually<T>(attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
    let start = world::elapsed();
    loop {
        let result = Box::pin(attempt()).await;
        let waited = world::elapsed().saturating_sub(start);
        match result {
            Err(error) if waited < RECOVERY_TIMEOUT => tracing::info!("waiting: {error:#}"),
            result => return result,
        }
        tokio::time::sleep(Duration::from_millis(500) + waited / 5).await;
    }
}

/// Returns the contents of all XML elements with a name.
pub(crate) fn elements<'a>(xml: &'a str, name: &str) -> Vec<&'a str> {
    let open = format!("<{name}>");
    let close = format!("</{name}>");
    xml.split(&open)
        .skip(1)
        .filter_map(|rest| Some(rest.split_once(&close)?.0))
        .collect()
}

pub(crate) fn element<'a>(xml: &'a str, name: &str) -> Result<&'a str> {
    elements(xml, name)
        .first()
        .copied()
        .with_context(|| format!("no {name} in {xml}"))
}

pub(crate) fn header<'a>(response: &'a Response<Bytes>, name: &str) -> Option<&'a str> {
    response.headers().get(name)?.to_str().ok()
}

fn success(response: &Response<Bytes>) -> Result<String> {
    let text = String::from_utf8_lossy(response.body());
    ensure!(
        response.status().is_success(),
        "{}: {}",
        response.status(),
        text.replace('\n', " ")
    );
    Ok(text.into_owned())
}

async fn exchange(address: &str, request: Request<Full<Bytes>>) -> Result<Response<Bytes>> {
    let stream = TokioIo::new(TcpStream::connect(address).await?);
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
    let receiving = async move {
        let (parts, body) = sender.send_request(request).await?.into_parts();
        Ok(Response::from_parts(
            parts,
            body.collect().await?.to_bytes(),
        ))
    };
    // A failure of the connection also fails the response.
    tokio::join!(receiving, connection).0
}
