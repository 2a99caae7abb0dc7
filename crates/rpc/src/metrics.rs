//! Number and duration of the calls that a process serves, by service and method.

use std::collections::HashMap;
use std::sync::Arc;
use std::task::{Context, Poll};

use cairn_runtime::metrics::{Counter, Histogram, Timer};
use cairn_runtime::{Metrics, RwLock};
use futures::future::BoxFuture;
use tower::{Layer, Service};

use crate::bulk::READ_SHARDS;

/// URL paths of the methods whose requests are not always counted by the middleware.
pub(crate) const QUERY_PATH: &str = "/cairn.meta.v1.Meta/Query";
pub(crate) const MUTATE_PATH: &str = "/cairn.meta.v1.Meta/Mutate";
const BATCH_PATH: &str = "/cairn.meta.v1.Meta/Batch";

/// Maximum number of paths that get their own metrics. It exceeds the total number of methods in all
/// services.
const MAX_PATHS: usize = 64;

/// Middleware that counts and times requests by service and method.
#[derive(Clone)]
pub struct MetricsLayer(CallMetrics);

/// Service that measures requests and passes them on to `next`. Created by [`MetricsLayer`].
#[derive(Clone)]
pub struct MetricsService<S> {
    next: S,
    metrics: CallMetrics,
}

/// Metrics of requests by URL path. Paths that do not start with `/cairn.` share their metrics, as do all new
/// paths once `MAX_PATHS` is reached. This keeps requests from creating an unlimited number of metrics.
#[derive(Clone)]
pub(crate) struct CallMetrics(Arc<PathTable>);

struct PathTable {
    metrics: Metrics,
    is_timed: bool,
    by_path: RwLock<HashMap<String, MethodMetrics>>,
}

#[derive(Clone)]
struct MethodMetrics {
    requests: Counter,
    seconds: Option<Histogram>,
}

impl MetricsLayer {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        Self(CallMetrics::new(metrics, true))
    }
}

impl CallMetrics {
    /// Creates metrics without durations, for calls within a process: timing them would slow down small requests.
    pub(crate) fn untimed(metrics: &Metrics) -> Self {
        Self::new(metrics, false)
    }

    fn new(metrics: &Metrics, is_timed: bool) -> Self {
        Self(Arc::new(PathTable {
            metrics: metrics.clone(),
            is_timed,
            by_path: RwLock::default(),
        }))
    }

    /// Counts a request.
    pub(crate) fn count(&self, path: &str) {
        self.with_method(path, |method| method.requests.inc());
    }

    /// Counts a request, and starts to measure its duration unless these metrics are untimed.
    pub(crate) fn start(&self, path: &str) -> Option<Timer> {
        self.with_method(path, |method| {
            method.requests.inc();
            method.seconds.as_ref().map(Timer::start)
        })
    }

    fn with_method<T>(&self, path: &str, record: impl FnOnce(&MethodMetrics) -> T) -> T {
        let by_path = self.0.by_path.read();
        if let Some(method) = by_path.get(path) {
            return record(method);
        }
        drop(by_path);
        record(&self.0.register(path))
    }
}

impl PathTable {
    fn register(&self, path: &str) -> MethodMetrics {
        let mut by_path = self.by_path.write();
        let has_room = by_path.len() < MAX_PATHS;
        let names = service_and_method(path).filter(|_| has_room);
        let (service, method) = names.unwrap_or(("other", "other"));
        let labels = [("service", service), ("method", method)];
        let histogram = || self.metrics.seconds("cairn_rpc_request_seconds", &labels);
        let created = MethodMetrics {
            requests: self.metrics.counter("cairn_rpc_requests_total", &labels),
            seconds: self.is_timed.then(histogram),
        };
        if has_room {
            by_path.insert(path.to_owned(), created.clone());
        }
        created
    }
}

/// `/cairn.storage.v1.Storage/WriteShard` → `storage`, `WriteShard`.
fn service_and_method(path: &str) -> Option<(&str, &str)> {
    let (service, method) = path.strip_prefix("/cairn.")?.split_once('/')?;
    Some((service.split('.').next()?, method))
}

impl<S> Layer<S> for MetricsLayer {
    type Service = MetricsService<S>;

    fn layer(&self, next: S) -> Self::Service {
        MetricsService {
            next,
            metrics: self.0.clone(),
        }
    }
}

impl<S, B> Service<http::Request<B>> for MetricsService<S>
where
    S: Service<http::Request<B>>,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.next.poll_ready(cx)
    }

    fn call(&mut self, mut request: http::Request<B>) -> Self::Future {
        let timer = if matches!(request.uri().path(), BATCH_PATH | READ_SHARDS) {
            // Its items are measured instead, so that the metrics do not depend on how requests travel.
            request.extensions_mut().insert(self.metrics.clone());
            None
        } else {
            self.metrics.start(request.uri().path())
        };
        let responding = self.next.call(request);
        Box::pin(async move {
            let _timer = timer;
            responding.await
        })
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    const WRITE_PATH: &str = "/cairn.storage.v1.Storage/WriteShard";
    const WRITE_LABELS: &str = "{service=\"storage\",method=\"WriteShard\"}";

    #[test]
    fn calls_within_a_process_are_counted_but_not_timed() {
        let metrics = Metrics::new();
        let calls = CallMetrics::untimed(&metrics);
        calls.count(WRITE_PATH);
        calls.count(WRITE_PATH);
        calls.count("/unknown/method");
        let text = metrics.render();
        assert!(text.contains(&format!("{WRITE_LABELS} 2")), "{text}");
        assert!(
            text.contains("{service=\"other\",method=\"other\"} 1"),
            "{text}"
        );
        assert!(!text.contains("cairn_rpc_request_seconds_count"), "{text}");
    }

    #[test]
    fn cancelled_call_is_timed_when_it_ends() {
        let metrics = Metrics::new();
        let hanging = |_: http::Request<()>| std::future::pending::<Result<(), Infallible>>();
        let mut service = MetricsLayer::new(&metrics).layer(tower::service_fn(hanging));
        let call = service.call(http::Request::post(WRITE_PATH).body(()).unwrap());
        let timed = |count| format!("cairn_rpc_request_seconds_count{WRITE_LABELS} {count}\n");
        assert!(metrics.render().contains(&timed(0)));
        drop(call);
        assert!(metrics.render().contains(&timed(1)));
    }
}
