//! Part of the admin API that prepares this process for its stop. Unlike the other parts, it is available on
//! storage nodes and during the start.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use serde::{Deserialize, Serialize};

use super::Authenticate;
use super::api::{self, ErrorResponse};

/// Path that returns the `StopStatus`.
pub(crate) const STOP: &str = "/admin/v1/stop";

/// Path that begins the preparation, and returns the `StopStatus` without waiting.
pub(crate) const PREPARE_STOP: &str = "/admin/v1/prepare-stop";

/// Path that ends the preparation, and returns the `StopStatus`.
pub(crate) const CANCEL_STOP: &str = "/admin/v1/cancel-stop";

/// Progress of a process towards its stop, in the format of `cairn admin prepare-stop --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopStatus {
    /// Current step.
    pub state: StopState,
    /// One line that describes the step for humans.
    pub message: String,
    /// Reason why the stop may make requests fail; `None` if there is none so far.
    pub risk: Option<String>,
}

/// Step of the preparation for a stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StopState {
    /// No stop is being prepared.
    Serving,
    /// The process works normally, and waits for its turn.
    Waiting,
    /// The process hands over or finishes its work.
    Draining,
    /// The process waits for SIGTERM.
    Prepared,
}

/// Preparation of a process for its stop. No method blocks, and each can be repeated.
pub trait StopControl: Send + Sync + 'static {
    /// Begins the preparation. The process waits at most `timeout` for its turn. If the preparation has begun
    /// already, a call can only shorten that wait.
    fn prepare(&self, timeout: Duration);

    /// Returns the process to normal work.
    fn cancel(&self);

    /// Returns the progress.
    fn status(&self) -> StopStatus;
}

/// Body of a request to `PREPARE_STOP`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PrepareStop {
    pub(crate) timeout_ms: u64,
}

/// Handler of the paths of this module.
pub(super) struct StopApi {
    pub(super) authenticate: Authenticate,
    /// `None` if the process needs no preparation.
    pub(super) control: Option<Arc<dyn StopControl>>,
}

/// Returns whether a path belongs to this module.
pub(super) fn is_stop_path(path: &str) -> bool {
    [STOP, PREPARE_STOP, CANCEL_STOP].contains(&path)
}

impl StopApi {
    pub(super) async fn respond(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let status = self.process(request).await;
        api::response(status.map(|status| api::json_of(&status)))
    }

    async fn process(&self, request: Request<Incoming>) -> Result<StopStatus, ErrorResponse> {
        let (parts, body) = request.into_parts();
        let path = parts.uri.path();
        let method = if path == STOP {
            Method::GET
        } else {
            Method::POST
        };
        api::admit(&parts, &method, &self.authenticate)?;
        let mut timeout = None;
        if method == Method::POST {
            let body = api::read_signed_body(&parts, body, api::BODY_LIMIT).await?;
            if path == PREPARE_STOP {
                let PrepareStop { timeout_ms } = api::read(&body)?;
                timeout = Some(Duration::from_millis(timeout_ms));
            }
        }
        let Some(control) = &self.control else {
            let state = timeout.map_or(StopState::Serving, |_| StopState::Prepared);
            return Ok(StopStatus {
                state,
                message: "this server needs no preparation for its stop".to_owned(),
                risk: None,
            });
        };
        match timeout {
            Some(timeout) => control.prepare(timeout),
            None if path == CANCEL_STOP => control.cancel(),
            None => {}
        }
        Ok(control.status())
    }
}
