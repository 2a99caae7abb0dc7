//! Part of the admin API that prepares this process for its stop. Unlike the other parts, it is available on
//! storage nodes and during the start.

use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::bodies::{ErrorResponse, json_of, read};
use http::{Method, Request};
use hyper::body::Incoming;
use serde::{Deserialize, Serialize};

use super::messages::{BODY_LIMIT, admit, read_signed_body};
use crate::commands::Authenticate;

/// Path that returns the `StopStatus`.
pub const STOP: &str = "/admin/v1/stop";

/// Path that begins the preparation, and returns the `StopStatus` without waiting.
pub const PREPARE_STOP: &str = "/admin/v1/prepare-stop";

/// Path that ends the preparation, and returns the `StopStatus`.
pub const CANCEL_STOP: &str = "/admin/v1/cancel-stop";

/// Progress of a process towards its stop, in the format of `cairn admin node prepare-stop --json`.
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
pub struct PrepareStop {
    /// Longest wait for the turn of the process.
    pub timeout_ms: u64,
}

/// Handler of the paths of this module.
pub(super) struct StopApi {
    pub(super) authenticate: Authenticate,
    /// `None` if the process needs no preparation.
    pub(super) control: Option<Arc<dyn StopControl>>,
}

/// Request about the stop of this process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StopCall {
    Status,
    Prepare,
    Cancel,
}

impl StopApi {
    pub(super) async fn respond(
        &self,
        call: StopCall,
        request: Request<Incoming>,
    ) -> Result<String, ErrorResponse> {
        let (parts, body) = request.into_parts();
        let mut timeout = None;
        if call == StopCall::Status {
            admit(&parts, &Method::GET, &self.authenticate)?;
        } else {
            admit(&parts, &Method::POST, &self.authenticate)?;
            let body = read_signed_body(&parts, body, BODY_LIMIT).await?;
            if call == StopCall::Prepare {
                let PrepareStop { timeout_ms } = read(&body)?;
                timeout = Some(Duration::from_millis(timeout_ms));
            }
        }
        let Some(control) = &self.control else {
            return Ok(json_of(&StopStatus {
                state: timeout.map_or(StopState::Serving, |_| StopState::Prepared),
                message: "this server needs no preparation for its stop".to_owned(),
                risk: None,
            }));
        };
        match timeout {
            Some(timeout) => control.prepare(timeout),
            None if call == StopCall::Cancel => control.cancel(),
            None => {}
        }
        Ok(json_of(&control.status()))
    }
}
