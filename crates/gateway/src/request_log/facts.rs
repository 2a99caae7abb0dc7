//! Facts of a request in the form that is cheapest to keep. They become text only if a log needs them.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use cairn_policy::{AccountNumber, Entity, Identity, Subject};
use cairn_request_log::{
    FailureCause, LoggedBucket, RequestRecord, Usage, UsageNames, redacted_headers,
};
use cairn_s3::code::Code;
use cairn_s3::route::RequestTarget;
use cairn_types::name::BucketName;
use cairn_types::time::Timestamp;
use http::{HeaderMap, HeaderValue, Method, Request, Uri, Version, header};

use crate::authorize::BucketAccess;
use crate::origin::RequestOrigin;
use crate::pipeline::{HOST_ID, UNKNOWN_OPERATION};
use crate::proxies::ConnectionSource;
use crate::request_id::HttpRequestId;
use crate::usage_metrics::{RequestUsage, UsageMetrics};

/// Short name of the cluster's root user.
const ROOT_NAME: &str = "root";

pub(super) struct RequestFacts {
    /// Facts that need no conversion.
    pub(super) record: RequestRecord,
    pub(super) method: Method,
    uri: Uri,
    /// `Host`, `Referer` and `User-Agent`.
    headers: [Option<HeaderValue>; 3],
    /// Arrival of the head, on the monotonic clock.
    pub(super) started: Duration,
    /// Arrival of the latest bytes, on the monotonic clock.
    pub(super) last_received: Duration,
    /// `None` for requests that belong to no API, such as health checks.
    pub(super) call: Option<(HttpRequestId, RequestOrigin)>,
    pub(super) operation: &'static str,
    pub(super) target: RequestTarget,
    pub(super) identity: Option<Arc<Identity>>,
    pub(super) access: Option<Arc<BucketAccess>>,
    pub(super) source_access: Option<Arc<BucketAccess>>,
    /// Set if the request belongs in the list of recent failures.
    pub(super) failure: Option<FailureCause>,
    /// Whether the rate of an account or a bucket has rejected the request.
    pub(super) is_throttled: bool,
}

impl RequestFacts {
    /// Notes the head of a request, which has arrived at `time`, or at `started` on the monotonic clock.
    pub(super) fn new<B>(
        request: &Request<B>,
        source: &ConnectionSource,
        time: Timestamp,
        started: Duration,
    ) -> Self {
        let protocol = match request.version() {
            Version::HTTP_10 => "HTTP/1.0",
            Version::HTTP_2 => "HTTP/2.0",
            _ => "HTTP/1.1",
        };
        Self {
            record: RequestRecord {
                time,
                protocol,
                cipher_suite: source.cipher_suite,
                ..RequestRecord::default()
            },
            method: request.method().clone(),
            uri: request.uri().clone(),
            headers: [header::HOST, header::REFERER, header::USER_AGENT]
                .map(|name| request.headers().get(name).cloned()),
            started,
            last_received: started,
            call: None,
            operation: UNKNOWN_OPERATION,
            target: RequestTarget::Service,
            identity: None,
            access: None,
            source_access: None,
            failure: None,
            is_throttled: false,
        }
    }

    /// Returns the addressed bucket, unless it certainly has no log of requests.
    pub(super) fn logged_bucket(&self) -> Option<LoggedBucket> {
        // Cached rules are confirmed by a call of the metadata or by a denial, but not by these failures.
        let is_unconfirmed = match self.record.status {
            None | Some(400 | 411 | 500..) => true,
            Some(status) => {
                self.access.is_none() && (status >= 400 || self.method == Method::OPTIONS)
            }
        };
        let may_be_logged = is_unconfirmed && self.record.error != Some(Code::NoSuchBucket.name());
        let name = self.target.bucket().filter(|_| may_be_logged);
        let known = self.access.as_deref().and_then(log_of_requests);
        known.or_else(|| name.cloned().map(LoggedBucket::Named))
    }

    pub(super) fn logged_copy_source(&self) -> Option<LoggedBucket> {
        log_of_requests(self.source_access.as_deref()?)
    }

    /// Returns the short name of the authenticated caller. Allocates only for roles and for users of other accounts.
    pub(super) fn user(&self) -> Option<Cow<'_, str>> {
        Some(match self.identity.as_deref()?.subject() {
            Subject::ClusterRoot(_) => ROOT_NAME.into(),
            Subject::AccountRoot(account) => account.owner.as_str().into(),
            Subject::Standalone { id, .. } => unlike_root(id.as_str().into()),
            Subject::User(user) => unlike_root(name_in_account(user)),
            Subject::Role(role) => format!("role/{}", name_in_account(role)).into(),
        })
    }

    /// Returns the usage so far; `None` for a request that belongs to no API. `user` is the result of `user`.
    pub(super) fn usage<'a>(&'a self, user: Option<&'a str>) -> Option<(UsageNames<'a>, Usage)> {
        let (_, origin) = self.call?;
        let record = &self.record;
        let existing = self.target.bucket().filter(|_| self.access.is_some());
        let names = UsageNames {
            user,
            bucket: existing.map(BucketName::as_str),
            // The replication has no address.
            client: origin.client.filter(|client| !client.is_unspecified()),
        };
        let has_failed = record.error.is_some() || record.status >= Some(400);
        // The result of a look-up, such as `NoSuchKey`, is no error.
        let is_ordinary = matches!(record.status, Some(404 | 412)) && self.failure.is_none();
        let usage = Usage {
            requests: 1,
            errors: u64::from(has_failed && !is_ordinary),
            received_bytes: record.received_bytes,
            sent_bytes: record.sent_bytes,
            time_us: record.timing.phases.server_us(),
        };
        Some((names, usage))
    }

    /// Counts a request that has ended for its owner, its bucket and the bucket's metrics configurations.
    pub(super) fn count_usage(&self, metrics: &UsageMetrics) {
        let usage = RequestUsage {
            status: self.record.status,
            received_bytes: self.record.received_bytes,
            sent_bytes: self.record.sent_bytes,
        };
        if let Some(identity) = &self.identity {
            metrics.count_for_owner(identity, usage);
        }
        let rules = match (&self.access, self.record.error) {
            (_, Some(error)) if error == Code::NoSuchBucket.name() => None,
            (Some(access), _) => Some(access.rules()),
            (None, Some(_)) => metrics.cached_rules(&self.target),
            (None, None) => None,
        };
        if let Some(rules) = rules {
            let user = self.user().unwrap_or_default();
            metrics.count_for_bucket(&self.target, &rules, &user, usage);
        }
    }

    /// Adds the texts to `record`, which is a copy of the field of that name at the monotonic time `now`.
    pub(super) fn complete(&self, record: RequestRecord, now: Duration) -> Option<RequestRecord> {
        let (request_id, origin) = self.call?;
        let [host, referer, user_agent] = self
            .headers
            .each_ref()
            .map(|value| value.as_ref().map(text));
        let identity = self.identity.as_deref();
        // The queries of the other APIs can contain passwords under any name.
        let query = self
            .uri
            .query()
            .filter(|_| matches!(record.api, "s3" | "website"));
        Some(RequestRecord {
            operation: self.operation.to_owned(),
            request_id: Some(request_id.to_string()),
            host_id: HOST_ID,
            method: self.method.to_string(),
            path: self.uri.path().to_owned(),
            query: query.map(str::to_owned),
            host: host.or_else(|| self.uri.host().map(str::to_owned)),
            referer,
            user_agent,
            client: origin.client,
            proxy: origin.proxy(),
            tls_version: origin.tls_version(),
            principal: identity.map(|identity| identity.arn().to_owned()),
            user: self.user().map(Cow::into_owned),
            requester: identity.map(|identity| requester(identity).to_owned()),
            bucket: self.target.bucket().map(|name| name.as_str().to_owned()),
            key: self.target.key().map(|key| key.as_str().to_owned()),
            duration: now.saturating_sub(self.started),
            ..record
        })
    }
}

pub(super) fn text(value: &HeaderValue) -> String {
    String::from_utf8_lossy(value.as_bytes()).into_owned()
}

pub(super) fn traced_headers(headers: &HeaderMap) -> Vec<(String, String)> {
    let headers = headers.iter();
    redacted_headers(headers.map(|(name, value)| (name.as_str(), value.as_bytes())))
}

/// Returns the name of a user or role, after the owner of its account unless that is the default account.
fn name_in_account(entity: &Entity) -> Cow<'_, str> {
    if entity.account.number == AccountNumber::default() {
        entity.name.as_str().into()
    } else {
        format!("{}/{}", entity.account.owner.as_str(), entity.name).into()
    }
}

/// Returns the short name of a user in a form that differs from that of the cluster's root user.
fn unlike_root(name: Cow<'_, str>) -> Cow<'_, str> {
    if name == ROOT_NAME {
        "user/root".into()
    } else {
        name
    }
}

fn log_of_requests(access: &BucketAccess) -> Option<LoggedBucket> {
    let log = access.rules().log.clone()?;
    (!log.rules.logging.is_journal).then_some(LoggedBucket::Known(log))
}

fn requester(identity: &Identity) -> &str {
    if identity.session().is_some() || matches!(identity.subject(), Subject::User(_)) {
        identity.arn()
    } else {
        identity.id.as_str()
    }
}
