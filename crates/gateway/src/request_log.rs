//! Records requests for the access logs, the audit log, the recorder and the metrics of usage.
//!
//! Like a tracing span, the facts of a request are current while its future or its response body is polled. The
//! steps of the request add to them through `note`. They are logged when the `Recording` is dropped, so a request
//! that ends with its connection is logged too.

mod facts;
pub(crate) mod note;
mod target;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard, Weak};
use std::time::Duration;

use cairn_feed::Handler;
use cairn_request_log::{
    AccessLogConfig, AccessLogs, AuditLog, BucketLog, EmptyLog, Recorder, Registration,
    RequestRecord, RunningRequest, Usage, UsageNames,
};
use cairn_runtime::phases::{Phase, Stopwatch};
use cairn_runtime::{Mutex, SharedClock, Tasks};
use futures::future::BoxFuture;
use http::{Method, Request, Response};
use http_body::Body;

use crate::Gateway;
use crate::authorize::BucketAccess;
use crate::faults::Disconnect;
use crate::listen::ConnectionUse;
use crate::overload::Progress;
use crate::proxies::ConnectionSource;
use crate::rate_limit::is_retry;
use crate::request_body::RequestBody;
use crate::response_body::ResponseBody;
use crate::usage_metrics::UsageMetrics;
use facts::RequestFacts;
pub(crate) use target::LogTarget;

tokio::task_local! {
    static CURRENT: Arc<Recording>;
}

/// Logs of a gateway.
pub(crate) struct RequestLogs {
    pub(crate) access: Arc<AccessLogs>,
    pub(crate) audit: AuditLog,
    pub(crate) recorder: Recorder,
    pub(crate) usage: Arc<UsageMetrics>,
    pub(crate) clock: SharedClock,
}

/// Facts of a running request, which are logged on drop.
pub(crate) struct Recording {
    logs: Arc<RequestLogs>,
    facts: Mutex<RequestFacts>,
    stopwatch: Stopwatch,
    registration: Registration,
    /// Result of `ConnectionSource::begin_request`.
    connection: Option<Arc<ConnectionUse>>,
    /// Whether the request has claimed a place for its connection.
    has_claimed: AtomicBool,
}

impl Gateway {
    /// Sets the audit log, the limits of log objects, and the time from which a request counts as slow.
    #[must_use]
    pub fn with_logs(
        mut self,
        audit: AuditLog,
        config: AccessLogConfig,
        slow_threshold: Duration,
    ) -> Self {
        self.logs = Arc::new(RequestLogs {
            access: AccessLogs::new(
                config,
                self.config.compatibility.dialect(),
                self.engine.buckets(),
                &self.metrics,
            ),
            audit,
            recorder: Recorder::new(Arc::clone(&self.clock), slow_threshold),
            usage: Arc::clone(&self.logs.usage),
            clock: Arc::clone(&self.clock),
        });
        self
    }

    /// Returns the recorder of the gateway's requests.
    pub fn recorder(&self) -> Recorder {
        self.logs.recorder.clone()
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
        let recording = Recording::start(&self.logs, &request, source);
        let stopwatch = &recording.stopwatch;
        let response = CURRENT
            .scope(
                Arc::clone(&recording),
                stopwatch.scope(self.respond(request, source)),
            )
            .await?;
        let log = recording.note_response(&response);
        if let Some(log) = log.filter(|log| self.logs.access.is_due(log)) {
            stopwatch.enter(Phase::Processing);
            stopwatch
                .scope(self.try_close_log(&log, EmptyLog::Skipped))
                .await;
            stopwatch.enter(Phase::Client);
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

/// Claims a place for the current request, and returns the record of its connection; `None` for a call within the
/// process.
pub(crate) fn claim_connection() -> Option<Arc<ConnectionUse>> {
    CURRENT
        .try_with(|current| {
            let connection = current.connection.clone()?;
            if !current.has_claimed.swap(true, Ordering::Relaxed) {
                connection.claim();
            }
            Some(connection)
        })
        .ok()?
}

/// Returns the measurements of the current request so far; zeros outside a request.
pub(crate) fn progress() -> Progress {
    let measure = |current: &Arc<Recording>| {
        let (facts, _) = current.timed_facts();
        let timing = &facts.record.timing;
        // The time of deciding includes the calls of a provider of keys, and of the source of an import.
        let store_us = timing.phases.server_us() - timing.phases.deciding_us;
        let source_len = facts
            .record
            .copy_source
            .as_ref()
            .and_then(|source| source.size);
        let received_len = source_len.unwrap_or(facts.record.received_bytes);
        Progress {
            store_time: Duration::from_micros(store_us),
            received_len,
            // A read leaves out disks that are merely busy.
            has_left_out_disk: received_len > 0
                && timing.slowest_disk.is_some_and(|disk| disk.is_left_out),
        }
    };
    CURRENT.try_with(measure).unwrap_or_default()
}

/// Makes the current request also current for `work`, which another task polls.
pub(crate) fn carry<T>(mut work: BoxFuture<'static, T>) -> impl Future<Output = T> {
    let recording = CURRENT.try_with(Arc::clone).ok();
    std::future::poll_fn(move |cx| match &recording {
        Some(recording) => recording.in_scope(|| work.as_mut().poll(cx)),
        None => work.as_mut().poll(cx),
    })
}

impl Recording {
    fn start<B>(
        logs: &Arc<RequestLogs>,
        request: &Request<B>,
        source: &ConnectionSource,
    ) -> Arc<Self> {
        let started = logs.clock.monotonic();
        let mut facts = RequestFacts::new(request, source, logs.clock.now(), started);
        if logs.recorder.needs_headers() {
            facts.record.request_headers = facts::traced_headers(request.headers());
        }
        Arc::new_cyclic(|recording: &Weak<Self>| Self {
            logs: Arc::clone(logs),
            facts: Mutex::new(facts),
            stopwatch: Stopwatch::start(Arc::clone(&logs.clock), started),
            registration: logs.recorder.begin(Weak::<Self>::clone(recording), started),
            connection: source.begin_request(is_retry(request.headers())),
            has_claimed: AtomicBool::new(false),
        })
    }

    /// Makes the request current while `poll` produces its response's body.
    pub(crate) fn in_scope<T>(self: &Arc<Self>, poll: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(Arc::clone(self), || self.stopwatch.in_scope(poll))
    }

    /// Sets the phase that applies from now on, while no step of the request waits for anything in particular.
    pub(crate) fn enter(&self, phase: Phase) {
        self.stopwatch.enter(phase);
    }

    /// Counts bytes of the response's body.
    pub(crate) fn add_sent(&self, len: u64, is_last: bool) {
        let record = &mut self.facts().record;
        record.sent_bytes += len;
        record.is_aborted &= !is_last;
    }

    /// Notes that the response was cut off, even if its last chunk has been counted.
    pub(crate) fn note_abort(&self) {
        self.facts().record.is_aborted = true;
    }

    /// Notes the head of the response, which the client has to take next. Returns the log of the request's bucket.
    fn note_response(&self, response: &Response<ResponseBody>) -> Option<Arc<BucketLog>> {
        let now = self.stopwatch.enter(Phase::Client);
        let mut facts = self.facts();
        facts.record.status = Some(response.status().as_u16());
        facts.record.turnaround = Some(now.saturating_sub(facts.last_received));
        facts.record.first_byte = Some(now.saturating_sub(facts.started));
        if self.logs.recorder.needs_headers() {
            facts.record.response_headers = facts::traced_headers(response.headers());
        }
        // The response counts as aborted until its last byte is sent, unless it has no last byte.
        let body = response.body();
        facts.record.is_aborted =
            facts.method != Method::HEAD && !body.is_end_stream() && !body.is_open_ended();
        if self.logs.audit.is_on() {
            facts.record.version = response.headers().get("x-amz-version-id").map(facts::text);
        }
        facts.access.as_ref()?.rules().log.clone()
    }

    fn facts(&self) -> MutexGuard<'_, RequestFacts> {
        self.facts.lock()
    }

    /// Returns the facts with the phases up to now, and the monotonic time.
    fn timed_facts(&self) -> (MutexGuard<'_, RequestFacts>, Duration) {
        let now = self.logs.clock.monotonic();
        let timing = self.stopwatch.read(now);
        let mut facts = self.facts();
        facts.record.timing = timing;
        (facts, now)
    }
}

impl RunningRequest for Recording {
    fn progress(&self) -> Option<RequestRecord> {
        let (facts, now) = self.timed_facts();
        facts.complete(facts.record.clone(), now)
    }

    fn with_usage(&self, count: &mut dyn FnMut(&UsageNames<'_>, &Usage)) {
        let (facts, _) = self.timed_facts();
        if let Some((names, usage)) = facts.usage(facts.user().as_deref()) {
            count(&names, &usage);
        }
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        let logs = &self.logs;
        let recorder = &logs.recorder;
        let (mut facts, now) = self.timed_facts();
        recorder.end(
            &self.registration,
            now,
            facts.usage(facts.user().as_deref()),
        );
        facts.count_usage(&logs.usage);
        if let Some(connection) = &self.connection {
            let has_claimed = self.has_claimed.load(Ordering::Relaxed);
            connection.end_request(facts.record.sent_bytes, has_claimed);
        }
        let bucket = facts.logged_bucket();
        let source = facts.logged_copy_source();
        let is_recorded =
            facts.failure.is_some() || recorder.needs_record(&facts.record.timing.phases);
        if bucket.is_none() && source.is_none() && !is_recorded && !logs.audit.is_on() {
            return;
        }
        let record = std::mem::take(&mut facts.record);
        let Some(mut record) = facts.complete(record, now) else {
            return;
        };
        logs.audit.record(&record);
        if is_recorded {
            recorder.record(&record, facts.failure.take());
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
