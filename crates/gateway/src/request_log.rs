//! Records requests for the access logs, the audit log and the list of recent failures.
//!
//! Like a tracing span, the facts of a request are current while its future or its response body is polled. The
//! steps of the request add to them through `note`. They are logged when the `Recording` is dropped, so a request
//! that ends with its connection is logged too.

mod facts;
pub(crate) mod note;
mod target;

use std::sync::{Arc, MutexGuard};

use cairn_feed::Handler;
use cairn_request_log::{
    AccessLogConfig, AccessLogs, AuditLog, BucketLog, EmptyLog, RecentFailures,
};
use cairn_runtime::{Mutex, SharedClock, Tasks};
use http::{Method, Request, Response};
use http_body::Body;

use crate::Gateway;
use crate::authorize::BucketAccess;
use crate::faults::Disconnect;
use crate::proxies::ConnectionSource;
use crate::request_body::RequestBody;
use crate::response_body::ResponseBody;
use facts::RequestFacts;
pub(crate) use target::LogTarget;

tokio::task_local! {
    static CURRENT: Arc<Recording>;
}

/// Logs of a gateway.
pub(crate) struct RequestLogs {
    pub(crate) access: Arc<AccessLogs>,
    pub(crate) audit: AuditLog,
    pub(crate) failures: RecentFailures,
    pub(crate) clock: SharedClock,
}

/// Facts of a running request, which are logged on drop.
pub(crate) struct Recording {
    logs: Arc<RequestLogs>,
    facts: Mutex<RequestFacts>,
}

impl Gateway {
    /// Sets the audit log, and the limits of log objects.
    #[must_use]
    pub fn with_logs(mut self, audit: AuditLog, config: AccessLogConfig) -> Self {
        self.logs = Arc::new(RequestLogs {
            access: AccessLogs::new(
                config,
                self.config.dialect,
                self.engine.buckets(),
                &self.metrics,
            ),
            audit,
            failures: self.recent_failures(),
            clock: Arc::clone(&self.clock),
        });
        self
    }

    /// Returns the list to which the gateway adds its failed requests.
    pub fn recent_failures(&self) -> RecentFailures {
        self.logs.failures.clone()
    }

    /// Starts to append the lines of logged buckets to their feeds, and returns the handler for the consumers of
    /// access logs and journals. `tasks` should stop after the listeners and before the metadata.
    pub fn start_access_logs(self: &Arc<Self>, tasks: &Tasks) -> Arc<dyn Handler> {
        self.logs.access.start(Arc::<Self>::clone(self), tasks)
    }

    /// Serves and records one request.
    ///
    /// # Errors
    /// A fault rule requires that the client gets no response.
    pub(crate) async fn serve(
        &self,
        request: Request<RequestBody>,
        source: &ConnectionSource,
    ) -> Result<Response<ResponseBody>, Disconnect> {
        let recording = Arc::new(Recording {
            logs: Arc::clone(&self.logs),
            facts: Mutex::new(RequestFacts::new(&request, source, &*self.clock)),
        });
        let response = CURRENT
            .scope(Arc::clone(&recording), self.respond(request, source))
            .await?;
        let log = recording.note_response(&response);
        if let Some(log) = log.filter(|log| self.logs.access.is_due(log)) {
            self.try_close_log(&log, EmptyLog::Skipped).await;
        }
        Ok(response.map(|body| body.with_recording(recording)))
    }

    /// Closes a log, and returns the key of its log object. After a failure, the log's consumer takes over.
    pub(crate) async fn try_close_log(&self, log: &BucketLog, empty: EmptyLog) -> Option<String> {
        let closed = self.logs.access.close(self, log, empty).await;
        closed
            .inspect_err(|error| tracing::debug!(%error, "failed to close a log"))
            .ok()?
    }
}

impl Recording {
    /// Makes the request current while `poll` produces its response's body.
    pub(crate) fn in_scope<T>(self: &Arc<Self>, poll: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(Arc::clone(self), poll)
    }

    /// Counts bytes of the response's body.
    pub(crate) fn add_sent(&self, len: u64, is_last: bool) {
        let record = &mut self.facts().record;
        record.sent_bytes += len;
        record.is_aborted &= !is_last;
    }

    /// Notes the head of the response, and returns the log of the request's bucket.
    fn note_response(&self, response: &Response<ResponseBody>) -> Option<Arc<BucketLog>> {
        let mut facts = self.facts();
        facts.record.status = Some(response.status().as_u16());
        facts.record.turnaround = Some(
            self.logs
                .clock
                .monotonic()
                .saturating_sub(facts.last_received),
        );
        // The response counts as aborted until its last byte is sent.
        facts.record.is_aborted = facts.method != Method::HEAD && !response.body().is_end_stream();
        if self.logs.audit.is_on() {
            facts.record.version = response.headers().get("x-amz-version-id").map(facts::text);
        }
        facts.access.as_ref()?.rules().log.clone()
    }

    fn facts(&self) -> MutexGuard<'_, RequestFacts> {
        self.facts.lock()
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        let logs = &self.logs;
        let mut facts = self.facts();
        let bucket = facts.logged_bucket();
        let source = facts.logged_copy_source();
        if bucket.is_none() && source.is_none() && facts.failure.is_none() && !logs.audit.is_on() {
            return;
        }
        let Some(mut record) = facts.finish(logs.clock.monotonic()) else {
            return;
        };
        logs.audit.record(&record);
        if let Some(cause) = facts.failure.take() {
            logs.failures.record(&record, cause);
        }
        if let Some(source) = source {
            record.needs_acl = facts
                .source_access
                .as_deref()
                .is_some_and(BucketAccess::needs_acl);
            logs.access.record_copy_source(source, &record);
        }
        if let Some(bucket) = bucket {
            record.needs_acl = facts.access.as_deref().is_some_and(BucketAccess::needs_acl);
            logs.access.record(bucket, &record);
        }
    }
}
