//! Metrics of the active storage API's requests.

use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::Metrics;
use http::{Method, StatusCode};
use tracing::Span;

use super::ActiveStorageRoute;
use crate::Gateway;
use crate::request_metrics::RequestMetrics;

const REQUESTS: &str = "cairn_active_storage_incoming_requests_total";
const RESPONSES: &str = "cairn_active_storage_outgoing_response_total";
const SECONDS: &str = "cairn_active_storage_response_time_seconds";

/// Metrics that the API's own listener shows to anybody: the name in the table of metrics, the name in the
/// reference server, and the type. They contain no name of a bucket, a user or a node.
const PUBLIC: [(&str, &str, &str); 3] = [
    (REQUESTS, "incoming_requests", "counter"),
    (RESPONSES, "outgoing_response", "counter"),
    (SECONDS, "response_time", "histogram"),
];

/// Labels of a request. Each has only a few possible values.
#[derive(Debug, Clone, Copy)]
pub(super) struct RequestLabels {
    method: &'static str,
    path: &'static str,
}

impl RequestLabels {
    pub(super) fn of(method: &Method, route: &ActiveStorageRoute) -> Self {
        let mut known = ["POST", "GET", "HEAD", "PUT", "DELETE", "OPTIONS"].into_iter();
        Self {
            method: known.find(|name| method == name).unwrap_or("other"),
            path: route.path(),
        }
    }

    pub(super) fn count_request(self, metrics: &Metrics) {
        let labels = [("http_method", self.method), ("path", self.path)];
        metrics.counter(REQUESTS, &labels).inc();
    }

    /// Counts a response. The result records the duration and the bytes sent while the response goes out.
    pub(super) fn count_response(
        self,
        gateway: &Gateway,
        span: Span,
        status: StatusCode,
        received_at: Duration,
    ) -> RequestMetrics {
        let labels = [
            ("status_code", status.as_str()),
            ("http_method", self.method),
            ("path", self.path),
        ];
        let metrics = &gateway.metrics;
        metrics.counter(RESPONSES, &labels).inc();
        RequestMetrics {
            span,
            operation: self.path,
            status,
            clock: Arc::clone(&gateway.clock),
            received_at,
            seconds: metrics.seconds(SECONDS, &labels),
            sent_total: metrics.counter("cairn_active_storage_sent_bytes_total", &[]),
            sent_bytes: 0,
        }
    }
}

/// Returns the `PUBLIC` metrics in Prometheus' text format, under the names that dashboards for the reference
/// server use.
pub(super) fn public_text(metrics: &Metrics) -> String {
    let all = metrics.render();
    let mut text = String::new();
    for (name, public_name, kind) in PUBLIC {
        text.extend(["# TYPE ", public_name, " ", kind, "\n"]);
        for sample in all.lines().filter_map(|line| line.strip_prefix(name)) {
            text.extend([public_name, sample, "\n"]);
        }
    }
    text
}
