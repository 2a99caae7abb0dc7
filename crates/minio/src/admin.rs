//! The part of MinIO's admin API that scripts use.
//!
//! The gateway finds a request's [`AdminAction`], verifies the signature, and passes the [`Call`] to
//! [`AdminApi::handle`]. The caller is authorized before the body is decrypted, and again, with the targets of
//! the call, on the snapshot that the handler uses.

mod attachments;
mod cluster;
mod envelope;
mod error;
mod groups;
mod input;
mod policies;
mod scope;
mod service_accounts;
mod table;
mod trace;
mod users;

use bytes::Bytes;
use cairn_cluster_client::Buckets;
use cairn_identity::{
    AccessKey, DEFAULT_ACCOUNT, Directory, IdentityError, IdentityService, ReplacedPolicy, Signer,
    Transaction,
};
use cairn_policy::Action;
use cairn_policy::context::Context;
use cairn_runtime::slots::{Slot, Slots};
use cairn_s3::date::format_iso8601;
use cairn_s3::query::Query;
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use http::{HeaderValue, Response, StatusCode, header};
use serde_json::Value;

use crate::{dialect, mapping};
pub use cluster::Servers;
use envelope::Envelopes;
pub use error::{AdminError, Rejection};
use input::Input;
use scope::Scope;
pub use table::AdminAction;
use table::Handler;
pub use trace::{StartTrace, TraceAudience, TraceLine, TraceLines, TraceOptions};

/// Maximum length of a request's body, as in MinIO.
pub const BODY_LEN_MAX: usize = 262_272;

/// Maximum number of authorized calls that run or wait for a key derivation.
const CALLS_MAX: usize = 128;

/// Maximum number of these calls of one user.
const CALLS_PER_USER_MAX: u32 = 32;

type Result<T = Reply> = std::result::Result<T, AdminError>;

/// Handler of all calls.
pub struct AdminApi {
    identities: IdentityService,
    buckets: Buckets,
    servers: Box<dyn Servers>,
    start_trace: StartTrace,
    traces: Slots,
    is_always_on: bool,
    envelopes: Envelopes,
    calls: Slots,
}

/// Request whose signature is verified and covers its body.
pub struct Call<'a> {
    /// Requested action.
    pub action: &'static AdminAction,
    /// Parameters in the URL.
    pub query: &'a Query,
    /// Body as it was sent.
    pub body: Bytes,
    /// Caller, whose secret is also the password of encrypted bodies.
    pub signer: &'a Signer,
    /// Condition keys of the connection.
    pub context: &'a Context,
    /// Time of the request.
    pub now: Timestamp,
    /// Receiver of the names and values of the parameters that belong in the audit log.
    pub note: fn(&str, &str),
    /// Whether the call comes from the console. It does not leave the process, so no body is encrypted.
    pub is_local: bool,
    /// Condition of a write of a policy; `None` for a request from the network.
    pub replaced: Option<&'a ReplacedPolicy>,
}

/// Result of a handler.
enum Reply {
    Empty,
    NoContent,
    Plain(Value),
    Encrypted(Value),
    /// The transaction has created a record that the change refers to, so the handler must run again.
    Prepared,
}

impl AdminApi {
    /// Creates the API. Unless it `is_always_on`, it is off until identities have been imported.
    pub fn new(
        identities: IdentityService,
        buckets: Buckets,
        servers: Box<dyn Servers>,
        start_trace: StartTrace,
        is_always_on: bool,
    ) -> Self {
        Self {
            identities,
            buckets,
            servers,
            start_trace,
            traces: trace::slots(),
            is_always_on,
            envelopes: Envelopes::new(),
            calls: Slots::new(CALLS_MAX, CALLS_PER_USER_MAX),
        }
    }

    /// Whether calls are served.
    ///
    /// # Errors
    /// The identities are unavailable.
    pub fn is_on(&self) -> BoxFuture<'_, std::result::Result<bool, IdentityError>> {
        Box::pin(async {
            Ok(self.is_always_on || mapping::is_imported(&*self.identities.current().await?))
        })
    }

    /// Authorizes and runs a call other than a trace. When this returns, a change is in effect on every gateway.
    ///
    /// # Errors
    /// See [`AdminError`].
    pub fn handle<'a>(&'a self, call: &'a Call<'a>) -> BoxFuture<'a, Result<Response<Bytes>>> {
        Box::pin(async move {
            input::note_query(call);
            let directory = self.identities.latest().await?;
            Scope::authorize(&self.identities, call, &directory, &Input::default())?;
            // A call keeps its slot for the reply, which must not be refused after a change.
            let is_encrypted = !call.is_local
                && matches!(call.action.body, table::Body::Encrypted | table::Body::Key);
            let slot = is_encrypted.then(|| self.take_slot(call)).transpose()?;
            let input = self.read_input(call, &directory).await?;
            let reply = match call.action.handler {
                Handler::Read(read) => read(&Scope::authorize(
                    &self.identities,
                    call,
                    &directory,
                    &input,
                )?)?,
                Handler::Write(write) => self.change(call, &input, write).await?,
                Handler::Info => cluster::info(self).await?,
                Handler::Restart => cluster::restart(self, call).await?,
                Handler::Trace => {
                    return Err(error::invalid("A trace needs a connection of its own."));
                }
                Handler::GetQuota => cluster::get_quota(self, call, &directory).await?,
                Handler::SetQuota => cluster::set_quota(self, call, &directory, &input).await?,
            };
            Ok(match reply {
                Reply::Empty => response(StatusCode::OK, Bytes::new()),
                Reply::NoContent => response(StatusCode::NO_CONTENT, Bytes::new()),
                Reply::Plain(document) => response(StatusCode::OK, document.to_string().into()),
                Reply::Encrypted(document) if call.is_local => {
                    response(StatusCode::OK, document.to_string().into())
                }
                Reply::Encrypted(document) => {
                    let _slot = slot.map_or_else(|| self.take_slot(call), Ok)?;
                    let sealed = self.envelopes.seal(call.signer, document.to_string()).await;
                    Response::new(sealed.into())
                }
                Reply::Prepared => return Err(error::busy()),
            })
        })
    }

    /// Whether the caller may make a call, without running it. `effect` is an action of IAM that the call has on
    /// an ARN. The handler can still refuse the call for its target.
    pub fn permits(
        &self,
        call: &Call<'_>,
        directory: &Directory,
        effect: Option<(Action, &str)>,
    ) -> bool {
        let input = Input::default();
        Scope::authorize(&self.identities, call, directory, &input)
            .is_ok_and(|scope| effect.is_none_or(|(action, arn)| scope.reaches(action, arn)))
    }

    fn take_slot(&self, call: &Call<'_>) -> Result<Slot> {
        let slot = self.calls.try_take(&call.signer.claimant());
        slot.ok_or_else(error::busy)
    }

    async fn read_input(&self, call: &Call<'_>, directory: &Directory) -> Result<Input> {
        let mut input = match call.action.body {
            table::Body::Unparsed => return Ok(Input::default()),
            table::Body::Plain => Input::parse(&call.body).map_err(|_| error::invalid_request())?,
            table::Body::Encrypted | table::Body::Key if call.is_local => Input::parse(&call.body)?,
            table::Body::Encrypted | table::Body::Key => {
                let plain = self.envelopes.open(call.signer, call.body.clone()).await;
                Input::parse(&plain.ok_or_else(error::unreadable_body)?)?
            }
        };
        input.note(call);
        if (call.action.body, call.action.audience) == (table::Body::Key, table::Audience::Admins) {
            input.key_with_secret = self.key_with_secret(call, directory, &input).await;
        }
        Ok(input)
    }

    /// Returns the stored key if it already has the secret that the call sets.
    async fn key_with_secret(
        &self,
        call: &Call<'_>,
        directory: &Directory,
        input: &Input,
    ) -> Option<AccessKey> {
        let id = call.query.get("accessKey")?;
        let pair = mapping::key_pair(id, input.secret_key.get()?).ok()?;
        let (user, key) = directory
            .key(id)
            .filter(|(user, _)| user.entity.account == DEFAULT_ACCOUNT)?;
        let is_same = self.identities.has_secret(user, &pair).await.ok()?;
        is_same.then(|| key.clone())
    }

    async fn change(
        &self,
        call: &Call<'_>,
        input: &Input,
        write: fn(&Scope<'_>, &mut Transaction<'_>) -> Result,
    ) -> Result {
        // At worst, each built-in policy is stored first.
        for _ in 0..=dialect::BUILT_IN.len() {
            let change = self.identities.change(|transaction| {
                let directory = transaction.directory();
                let scope = Scope::authorize(&self.identities, call, directory, input)?;
                transaction.widen_limits();
                write(&scope, transaction)
            });
            let reply = change.await?;
            if !matches!(reply, Reply::Prepared) {
                let caller = call.signer.credential.identity.subject_arn();
                tracing::info!(action = call.action.name, %caller, "changed identities");
                return Ok(reply);
            }
        }
        Ok(Reply::Prepared)
    }
}

impl std::fmt::Debug for AdminApi {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AdminApi").finish_non_exhaustive()
    }
}

fn response(status: StatusCode, body: Bytes) -> Response<Bytes> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, json);
    response
}

/// Removes the fields of an object that are `null`, or an empty text or list. Clients test whether a field exists.
fn without_empty(mut document: Value) -> Value {
    if let Some(fields) = document.as_object_mut() {
        fields.retain(|_, value| {
            !(value.is_null() || *value == "" || value.as_array().is_some_and(Vec::is_empty))
        });
    }
    document
}

fn format_time(time_ms: u64) -> String {
    let text = format_iso8601(Timestamp::from_millis(time_ms));
    text.replace(".000Z", "Z")
}

const fn status_name(is_disabled: bool) -> &'static str {
    if is_disabled { "disabled" } else { "enabled" }
}
