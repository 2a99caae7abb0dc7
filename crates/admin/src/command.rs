//! Client for the admin API, used by `cairn admin`. Tries several servers until one responds.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use cairn_policy::SecretKey;
use cairn_runtime::Secret;
use cairn_s3::auth::{Purpose, sign_request};
use cairn_s3::code::Code;
use cairn_types::time::Timestamp;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;

use crate::buckets::{Bucket, QuotaEdit};
use crate::console::{NEEDS_GATEWAY, StopStatus, api, stop, users as paths};
use crate::manage::ChangeResult;
use crate::provision::{Declaration, Provisioned, Rejection};
use crate::status::ClusterStatus;
use crate::users::{Subject, User, UserChangeResult, UserEdit, UserSpec};

/// Timeout for a request that changes nothing.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// Timeout for a request that makes a change. The server makes a few queries, and then waits up to one minute
/// for a membership change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(90);

/// Timeout for a request that may read a whole object of any size.
const SLOW_TIMEOUT: Duration = Duration::from_hours(24);

/// Timeout for the liveness check before each request. It detects stalled processes, which may still accept
/// connections.
const LIVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum length of a response body in bytes.
const RESPONSE_LIMIT: usize = 64 * 1024 * 1024;

/// Client of the admin API. Holds the console addresses of a cluster and the key that signs the requests.
#[derive(Debug, Clone)]
pub struct AdminClient {
    /// Console addresses of processes of one cluster, at least one. They are tried in order.
    pub consoles: Vec<SocketAddr>,
    /// Region of the cluster, which is part of each signature.
    pub region: String,
    /// Access key that signs the requests.
    pub keys: Keys,
}

/// Access key with its secret.
#[derive(Debug, Clone)]
pub struct Keys {
    /// Access key id.
    pub access_key: String,
    /// Secret, used for signing only.
    pub secret_key: SecretKey,
}

/// Requested change to the cluster's nodes or leaders. Nodes are given by name or id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClusterChange {
    /// Makes a metadata node a voter in all groups.
    AddNode {
        /// Name or id of the node.
        node: String,
    },
    /// Removes a node from the cluster. A removed storage node registers again if it is restarted.
    RemoveNode {
        /// Name or id of the node.
        node: String,
    },
    /// Lets the cluster activate a new metadata format although a storage node is down.
    UpgradeWithout {
        /// Name or id of the storage node.
        node: String,
    },
    /// Transfers the leadership of a group.
    TransferLeader {
        /// Number of the group; 0 is the root group.
        group: u16,
        /// Name or id of the new leader; `None` selects any other reachable voter.
        node: Option<String>,
    },
}

/// Change of users or access keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UserChange {
    /// Creates a user.
    Add(UserSpec),
    /// Changes attributes of a user.
    Edit(UserEdit),
    /// Deletes a user with all its access keys.
    Remove {
        /// Canonical id of the user.
        id: String,
    },
    /// Adds an access key to a user.
    AddKey {
        /// Canonical id of the user.
        id: String,
        /// Id of the key; generated if `None`.
        access_key: Option<String>,
        /// Secret of the key; generated if `None`.
        secret_key: Option<Secret<String>>,
    },
    /// Deletes an access key.
    RemoveKey {
        /// Id of the key.
        access_key: String,
    },
}

/// Request about the stop of one process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopRequest {
    /// Begins the preparation for the stop.
    Prepare {
        /// Longest wait for the turn of the process.
        timeout: Duration,
    },
    /// Returns the process to normal work.
    Cancel,
    /// Changes nothing.
    Status,
}

/// Error of an admin request.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// No server is reachable at the address.
    #[error(
        "cannot reach a server at http://{address} ({reason}): check that it runs and that this is its console address"
    )]
    Unreachable {
        /// Console address.
        address: SocketAddr,
        /// Description of the connection error.
        reason: String,
    },
    /// No server is reachable at any of several addresses.
    #[error(
        "none of {count} processes is reachable: check that the cluster runs; last error, from http://{address}: {reason}"
    )]
    NoneReachable {
        /// Number of addresses.
        count: usize,
        /// Last address that was tried.
        address: SocketAddr,
        /// Description of the last connection error.
        reason: String,
    },
    /// The server did not respond to a change request, so the change may or may not have been applied.
    #[error(
        "no response from http://{address} ({reason}): the change may still be applied; check the state before you retry"
    )]
    Unknown {
        /// Console address.
        address: SocketAddr,
        /// Description of the connection error.
        reason: String,
    },
    /// The server returned an error.
    #[error("the server returned {status}: {text}")]
    Refused {
        /// HTTP status.
        status: StatusCode,
        /// Response body.
        text: String,
    },
    /// The response cannot be parsed.
    #[error(
        "invalid response: check that the address is a Cairn console, and that it runs the same release as this program"
    )]
    InvalidResponse(#[from] serde_json::Error),
}

impl CommandError {
    /// Returns whether the same request may succeed later, after a restart or an election.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::NoneReachable { .. } | Self::Unknown { .. } => true,
            Self::Refused { status, .. } => status.is_server_error(),
            Self::InvalidResponse(_) => false,
        }
    }
}

/// Checks that the server with this console address is ready.
///
/// # Errors
/// `Refused` if the server is not ready, `Unreachable` if it cannot be reached.
pub async fn check_ready(console: SocketAddr) -> Result<(), CommandError> {
    send(console, unsigned(console, "/-/ready"), RESPONSE_TIMEOUT)
        .await
        .map(drop)
}

impl AdminClient {
    /// Calls an endpoint that changes nothing, and returns its response. `now` is the time of the signature.
    ///
    /// # Errors
    /// `NoneReachable` or `Unreachable`; `Refused` if the key or the request is not accepted.
    pub async fn get<T: DeserializeOwned>(
        &self,
        path: &'static str,
        now: Timestamp,
    ) -> Result<T, CommandError> {
        let make = |console| self.signed(console, Method::GET, path, Bytes::new(), now);
        let response = self.send_to_any(make, RESPONSE_TIMEOUT).await;
        Ok(serde_json::from_slice(&response.map_err(explain_old)?)?)
    }

    /// Sends `body` to an endpoint, and returns the response, which may take up to 90 s. `now` is the time of
    /// the signature.
    ///
    /// # Errors
    /// See `change`.
    pub async fn post<T: DeserializeOwned>(
        &self,
        path: &'static str,
        body: &impl Serialize,
        now: Timestamp,
    ) -> Result<T, CommandError> {
        let response = self.send_change((path, json(body)), now).await;
        Ok(serde_json::from_slice(&response.map_err(explain_old)?)?)
    }

    /// Like `post`, for an endpoint that may read whole objects before it responds.
    ///
    /// # Errors
    /// See `change`.
    pub async fn post_slow<T: DeserializeOwned>(
        &self,
        path: &'static str,
        body: &impl Serialize,
        now: Timestamp,
    ) -> Result<T, CommandError> {
        let response = self.send_post((path, json(body)), now, SLOW_TIMEOUT).await;
        Ok(serde_json::from_slice(&response.map_err(explain_old)?)?)
    }

    /// Returns the state of the cluster. `now` is the time of the signature.
    ///
    /// # Errors
    /// `NoneReachable` or `Unreachable`; `Refused` if the key is not accepted.
    pub async fn fetch_status(&self, now: Timestamp) -> Result<ClusterStatus, CommandError> {
        let make = |console| {
            let target = api::STATUS.to_owned();
            self.signed(console, Method::GET, &target, Bytes::new(), now)
        };
        let response = self.send_to_any(make, RESPONSE_TIMEOUT).await?;
        Ok(serde_json::from_slice(&response)?)
    }

    /// Returns whether the server rejects this client's keys. Returns `false` for other failures, such as
    /// clock skew.
    pub(crate) async fn is_key_rejected(&self, now: Timestamp) -> bool {
        let make = |console| self.signed(console, Method::GET, api::PING, Bytes::new(), now);
        let response = self.send_to_any(make, RESPONSE_TIMEOUT).await;
        let Err(CommandError::Refused { text, .. }) = response else {
            return false;
        };
        let codes = [Code::InvalidAccessKeyId, Code::SignatureDoesNotMatch];
        codes.iter().any(|code| text.starts_with(code.name()))
    }

    /// Returns all users. `now` is the time of the signature.
    ///
    /// # Errors
    /// `NoneReachable` or `Unreachable`; `Refused` if the key is not accepted.
    pub async fn fetch_users(&self, now: Timestamp) -> Result<Vec<User>, CommandError> {
        let make = |console| self.signed(console, Method::GET, paths::USERS, Bytes::new(), now);
        let response = self.send_to_any(make, RESPONSE_TIMEOUT).await?;
        Ok(serde_json::from_slice(&response)?)
    }

    /// Changes users, accounts or access keys. `now` is the time of the signature.
    ///
    /// # Errors
    /// See `change`.
    pub async fn change_user(
        &self,
        subject: Subject,
        change: &UserChange,
        now: Timestamp,
    ) -> Result<UserChangeResult, CommandError> {
        let response = self.send_change(change.request(subject), now).await;
        Ok(serde_json::from_slice(&response.map_err(explain_old)?)?)
    }

    /// Returns all buckets with their usage. `now` is the time of the signature.
    ///
    /// # Errors
    /// `NoneReachable` or `Unreachable`; `Refused` if the key is not accepted.
    pub async fn fetch_buckets(&self, now: Timestamp) -> Result<Vec<Bucket>, CommandError> {
        let make = |console| self.signed(console, Method::GET, api::BUCKETS, Bytes::new(), now);
        let response = self.send_to_any(make, RESPONSE_TIMEOUT).await?;
        Ok(serde_json::from_slice(&response)?)
    }

    /// Changes the quota of a bucket, and returns the bucket. `now` is the time of the signature.
    ///
    /// # Errors
    /// See `change`.
    pub async fn edit_quota(
        &self,
        edit: &QuotaEdit,
        now: Timestamp,
    ) -> Result<Bucket, CommandError> {
        let response = self.send_change((api::EDIT_QUOTA, json(edit)), now).await?;
        Ok(serde_json::from_slice(&response)?)
    }

    /// Returns the first entry of a provisioning file that the cluster would reject. Changes nothing. `now`
    /// is the time of the signature.
    ///
    /// # Errors
    /// See `change`.
    pub async fn check_provisioning(
        &self,
        entries: &[Declaration],
        now: Timestamp,
    ) -> Result<Option<Rejection>, CommandError> {
        let request = (api::CHECK_PROVISIONING, json(&entries));
        Ok(serde_json::from_slice(
            &self.send_change(request, now).await?,
        )?)
    }

    /// Applies one entry of a provisioning file. `now` is the time of the signature.
    ///
    /// # Errors
    /// See `change`.
    pub async fn provision(
        &self,
        entry: &Declaration,
        now: Timestamp,
    ) -> Result<Provisioned, CommandError> {
        let request = match entry {
            // Servers of earlier releases have only this endpoint.
            Declaration::User(spec) => (paths::PROVISION_USER, json(spec)),
            _ => (api::PROVISION, json(entry)),
        };
        Ok(serde_json::from_slice(
            &self.send_change(request, now).await?,
        )?)
    }

    /// Calls a test control of `cairn dev`, and returns its JSON response. `now` is the time of the
    /// signature.
    ///
    /// # Errors
    /// See `change`.
    pub async fn call_control(
        &self,
        (method, path): (Method, &'static str),
        body: Bytes,
        now: Timestamp,
    ) -> Result<serde_json::Value, CommandError> {
        let target = format!("{path}?{}", api::signed_query(&body));
        let make = |console| self.signed(console, method.clone(), &target, body.clone(), now);
        let response = self.send_to_any(make, CHANGE_TIMEOUT).await?;
        Ok(serde_json::from_slice(&response)?)
    }

    /// Changes the cluster and waits until the change is complete. `now` is the time of the signature.
    ///
    /// # Errors
    /// - `Unreachable` or `NoneReachable` if no server responds.
    /// - `Refused` if the key or the change is not accepted. Also if the change takes too long; the cluster
    ///   may then still complete it.
    /// - `Unknown` if the server did not respond to the change, which may have been applied.
    pub async fn change(
        &self,
        change: &ClusterChange,
        now: Timestamp,
    ) -> Result<ChangeResult, CommandError> {
        let response = self.send_change(change.request(), now).await?;
        Ok(serde_json::from_slice(&response)?)
    }

    /// Sends a request about the stop of the first process that responds, and returns its progress without
    /// waiting. Repeating a request is safe. `now` is the time of the signature.
    ///
    /// # Errors
    /// See `change`.
    pub async fn stop(
        &self,
        request: StopRequest,
        now: Timestamp,
    ) -> Result<StopStatus, CommandError> {
        let response = match request {
            StopRequest::Prepare { timeout } => {
                let timeout_ms = cairn_runtime::millis(timeout);
                let body = json(&stop::PrepareStop { timeout_ms });
                self.send_change((stop::PREPARE_STOP, body), now).await?
            }
            StopRequest::Cancel => {
                self.send_change((stop::CANCEL_STOP, Bytes::new()), now)
                    .await?
            }
            StopRequest::Status => {
                let make =
                    |console| self.signed(console, Method::GET, stop::STOP, Bytes::new(), now);
                self.send_to_any(make, RESPONSE_TIMEOUT).await?
            }
        };
        Ok(serde_json::from_slice(&response)?)
    }

    async fn send_change(
        &self,
        request: (&'static str, Bytes),
        now: Timestamp,
    ) -> Result<Bytes, CommandError> {
        self.send_post(request, now, CHANGE_TIMEOUT).await
    }

    async fn send_post(
        &self,
        (path, body): (&'static str, Bytes),
        now: Timestamp,
        timeout: Duration,
    ) -> Result<Bytes, CommandError> {
        let target = format!("{path}?{}", api::signed_query(&body));
        let make = |console| self.signed(console, Method::POST, &target, body.clone(), now);
        self.send_to_any(make, timeout).await
    }

    /// Sends a request to the first server that can process it. Servers that are unreachable or return 503
    /// (starting, or without a connection to the other nodes) are skipped.
    async fn send_to_any(
        &self,
        make: impl Fn(SocketAddr) -> Request<Full<Bytes>>,
        timeout: Duration,
    ) -> Result<Bytes, CommandError> {
        let mut last: Option<CommandError> = None;
        for console in &self.consoles {
            let error = match self.send_to_one(*console, &make, timeout).await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            let tries_next = match &error {
                CommandError::Unreachable { .. } => true,
                CommandError::Refused { status, .. } => *status == StatusCode::SERVICE_UNAVAILABLE,
                CommandError::NoneReachable { .. }
                | CommandError::Unknown { .. }
                | CommandError::InvalidResponse(_) => false,
            };
            if !tries_next {
                return Err(error);
            }
            // An error response from an earlier server is more useful than a later one that does not concern the
            // request, so it is not overwritten.
            let is_relevant = matches!(&error, CommandError::Refused { text, .. } if !text.starts_with(NEEDS_GATEWAY));
            if is_relevant || !matches!(last, Some(CommandError::Refused { .. })) {
                last = Some(error);
            }
        }
        match last.expect("there is at least one console") {
            CommandError::Unreachable { address, reason } if self.consoles.len() > 1 => {
                Err(CommandError::NoneReachable {
                    count: self.consoles.len(),
                    address,
                    reason,
                })
            }
            error => Err(error),
        }
    }

    async fn send_to_one(
        &self,
        console: SocketAddr,
        make: impl Fn(SocketAddr) -> Request<Full<Bytes>>,
        timeout: Duration,
    ) -> Result<Bytes, CommandError> {
        send(console, unsigned(console, "/-/live"), LIVE_TIMEOUT).await?;
        let request = make(console);
        let is_change = request.method() != Method::GET;
        send(console, request, timeout)
            .await
            .map_err(|error| match error {
                // The server was live a moment ago, so it has probably received the request.
                CommandError::Unreachable { address, reason } if is_change => {
                    CommandError::Unknown { address, reason }
                }
                error => error,
            })
    }

    fn signed(
        &self,
        console: SocketAddr,
        method: Method,
        target: &str,
        body: Bytes,
        now: Timestamp,
    ) -> Request<Full<Bytes>> {
        let request = Request::builder()
            .method(method)
            .uri(target)
            .header("host", console.to_string());
        let (mut parts, ()) = request
            .body(())
            .expect("constant parts, digits and an address make a request")
            .into_parts();
        let purpose = Purpose {
            service: crate::SERVICE,
            region: &self.region,
        };
        let Keys {
            access_key,
            secret_key,
        } = &self.keys;
        sign_request(&mut parts, access_key, secret_key, purpose, now);
        Request::from_parts(parts, Full::new(body))
    }
}

impl ClusterChange {
    /// Returns the path and the body of the request.
    fn request(&self) -> (&'static str, Bytes) {
        #[derive(Serialize)]
        struct Body<'a> {
            #[serde(skip_serializing_if = "Option::is_none")]
            group: Option<u16>,
            #[serde(skip_serializing_if = "Option::is_none")]
            node: Option<&'a str>,
        }
        let (path, group, node) = match self {
            Self::AddNode { node } => (api::ADD_NODE, None, Some(node)),
            Self::RemoveNode { node } => (api::REMOVE_NODE, None, Some(node)),
            Self::UpgradeWithout { node } => (api::UPGRADE_WITHOUT, None, Some(node)),
            Self::TransferLeader { group, node } => {
                (api::TRANSFER_LEADER, Some(*group), node.as_ref())
            }
        };
        let node = node.map(String::as_str);
        let body = serde_json::to_vec(&Body { group, node });
        (path, Bytes::from(body.expect("texts and numbers are JSON")))
    }
}

impl UserChange {
    /// Returns the path and the body of the request.
    fn request(&self, subject: Subject) -> (&'static str, Bytes) {
        let path = |of_user, of_account| match subject {
            Subject::User => of_user,
            Subject::Account => of_account,
        };
        match self {
            Self::Add(spec) => (path(paths::ADD_USER, paths::ADD_ACCOUNT), json(spec)),
            Self::Edit(edit) => (path(paths::EDIT_USER, paths::EDIT_ACCOUNT), json(edit)),
            Self::Remove { id } => {
                let body = paths::UserReference { id: id.clone() };
                (path(paths::REMOVE_USER, paths::REMOVE_ACCOUNT), json(&body))
            }
            Self::AddKey {
                id,
                access_key,
                secret_key,
            } => {
                let secret = secret_key.as_ref().map(|secret| secret.expose().clone());
                let body = paths::NewKey {
                    id: id.clone(),
                    access_key: access_key.clone(),
                    secret_key: secret,
                };
                (path(paths::ADD_KEY, paths::ADD_ACCOUNT_KEY), json(&body))
            }
            Self::RemoveKey { access_key } => {
                let access_key = access_key.clone();
                (paths::REMOVE_KEY, json(&paths::KeyReference { access_key }))
            }
        }
    }
}

/// Explains the response of a server that lacks an endpoint.
fn explain_old(error: CommandError) -> CommandError {
    match error {
        CommandError::Refused { status, text }
            if status == StatusCode::METHOD_NOT_ALLOWED || text.starts_with("unknown path") =>
        {
            let text =
                "it runs an earlier release, which lacks this command: finish the upgrade first";
            let text = text.to_owned();
            CommandError::Refused { status, text }
        }
        error => error,
    }
}

fn json(body: &impl Serialize) -> Bytes {
    Bytes::from(serde_json::to_vec(body).expect("all keys of a request body are strings"))
}

/// Creates an unsigned request, for paths that need no authentication.
fn unsigned(console: SocketAddr, path: &'static str) -> Request<Full<Bytes>> {
    let request = Request::get(path).header("host", console.to_string());
    request
        .body(Full::default())
        .expect("constant parts and an address make a request")
}

async fn send(
    console: SocketAddr,
    request: Request<Full<Bytes>>,
    timeout: Duration,
) -> Result<Bytes, CommandError> {
    let unreachable = |reason: String| CommandError::Unreachable {
        address: console,
        reason,
    };
    let exchange = async {
        let stream = TcpStream::connect(console)
            .await
            .map_err(|error| error.to_string())?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(|error| error.to_string())?;
        let received = async {
            let response = sender
                .send_request(request)
                .await
                .map_err(|error| error.to_string())?;
            let status = response.status();
            let body = Limited::new(response.into_body(), RESPONSE_LIMIT)
                .collect()
                .await
                .map_err(|error| error.to_string())?;
            Ok::<_, String>((status, body.to_bytes()))
        };
        // The connection must be polled to make progress. It ends after the response.
        tokio::select! {
            received = received => received,
            Err(error) = connection => Err(error.to_string()),
        }
    };
    let (status, body) = tokio::time::timeout(timeout, exchange)
        .await
        .map_err(|_| unreachable("no response in time".to_owned()))?
        .map_err(unreachable)?;
    if status.is_success() {
        return Ok(body);
    }
    Err(CommandError::Refused {
        status,
        text: String::from_utf8_lossy(&body).trim().to_owned(),
    })
}
