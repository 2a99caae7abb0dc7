//! HTTP server of the console: health checks, metrics, the admin API, and a place for web pages.

pub mod api;
mod audit;
mod connection;
mod controls;
mod local;
mod pages;
mod routes;
pub(crate) mod stop;
pub mod users;

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use cairn_keys::Keys;
use cairn_replication::Replication;
use cairn_request_log::RecentFailures;
use cairn_runtime::Metrics;
use cairn_targets::Targets;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::body::Incoming;
use tokio::sync::Semaphore;

pub use api::{signed_query, status_of};
pub use connection::MAX_CONNECTIONS;
pub use controls::{ControlHandler, FAULTS_PATH, RESET_PATH};
pub use local::LocalCall;
pub use pages::{Pages, Peer, Transport, is_reserved_path};
pub use stop::{StopControl, StopState, StopStatus};

use crate::activity;
use crate::buckets::BucketAdmin;
use crate::explain::Explainer;
use crate::iam::IamHandler;
use crate::manage::{ChangeError, ClusterManager};
use crate::master_key::MasterKeys;
use crate::monitor::Monitor;
use crate::users::Users;
use pages::MountedPages;
use stop::StopApi;

/// Health paths of other products that `cairn dev` also serves on its console. Callers wait for any of them
/// before they send their first request, so all of them report readiness, even those named `live`.
const HEALTH_ALIASES: [&str; 13] = [
    "/rustfs/console/health",
    "/rustfs/console/health/live",
    "/rustfs/console/health/ready",
    "/minio/health/live",
    "/minio/health/ready",
    "/minio/health/cluster",
    "/minio/health/cluster/read",
    "/health",
    "/health/live",
    "/health/ready",
    "/healthz",
    "/readyz",
    "/status",
];

/// Text of `/` for clients other than browsers, and in processes without pages.
const WELCOME: &str = "\
This is the console of Cairn, an S3-compatible object store.

  /-/ready    reports whether the server is ready
  /metrics    returns metrics for Prometheus

To see buckets, users and the health of the server, run `cairn admin bucket list`,
`cairn admin user list` or `cairn admin status`.
";

/// Response of other roles to a request that only a gateway can serve.
pub(crate) const NEEDS_GATEWAY: &str = "this command needs the console of a running gateway";

/// Result of a health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readiness {
    /// The process can serve requests.
    Ready,
    /// The process cannot serve requests. Contains a one-word reason for scripts, such as `starting`.
    NotReady(&'static str),
}

/// Function that checks whether the process is ready.
pub type Probe = Arc<dyn Fn() -> Readiness + Send + Sync + 'static>;

/// Function that verifies the signature of an admin request. The error text is the response body.
pub type Authenticate =
    Arc<dyn Fn(&http::request::Parts) -> Result<(), String> + Send + Sync + 'static>;

/// Console of a process. Health and metrics are available immediately, the admin API after `open`.
pub struct Console {
    metrics: Metrics,
    probe: Probe,
    admin: OnceLock<Admin>,
    /// Port of the S3 API if the process is `cairn dev`; `None` in a cluster.
    dev_s3_port: Option<u16>,
    controls: OnceLock<ControlHandler>,
    stop: OnceLock<StopApi>,
    pages: OnceLock<MountedPages>,
}

/// Components that implement the admin API.
#[derive(Clone)]
pub struct Admin {
    /// Verifies the signatures of requests.
    pub authenticate: Authenticate,
    /// Reports the state of the cluster.
    pub monitor: Monitor,
    /// Changes nodes and leaders.
    pub manager: ClusterManager,
    /// Manages users and access keys.
    pub users: Users,
    /// Decides requests as a gateway does.
    pub explainer: Explainer,
    /// Manages buckets and their quotas.
    pub buckets: BucketAdmin,
    /// Manages the cluster keys, and reseals data keys.
    pub keys: Keys,
    /// Master keys of this process, if it has any.
    pub master_keys: Option<MasterKeys>,
    /// Set when the gateway of this process has started; never in other roles.
    pub outbound: Arc<OnceLock<Outbound>>,
}

/// A gateway's clients of the receivers of events and replicas, its failed requests, and its IAM API.
pub struct Outbound {
    /// Targets of events.
    pub targets: Targets,
    /// Access to the destinations of replication.
    pub replication: Replication,
    /// Latest failed requests.
    pub failures: RecentFailures,
    /// Runs the actions of IAM.
    pub iam: Box<dyn IamHandler>,
}

impl Admin {
    /// Returns the gateway's clients. The error lets `cairn admin` try its next console.
    pub(crate) fn outbound(&self) -> Result<&Outbound, ChangeError> {
        let unavailable = || ChangeError::Unavailable(NEEDS_GATEWAY.to_owned());
        self.outbound.get().ok_or_else(unavailable)
    }
}

impl Console {
    /// Creates a console. `/metrics` returns `metrics`, and `/-/ready` calls `probe`.
    pub fn new(metrics: Metrics, probe: Probe) -> Arc<Self> {
        Arc::new(Self::create(metrics, probe, None))
    }

    /// Creates the console of `cairn dev`, which also serves the health paths of other products. The page `/`
    /// mentions `s3_port`, the port of the S3 API.
    pub fn for_dev(metrics: Metrics, probe: Probe, s3_port: u16) -> Arc<Self> {
        Arc::new(Self::create(metrics, probe, Some(s3_port)))
    }

    fn create(metrics: Metrics, probe: Probe, dev_s3_port: Option<u16>) -> Self {
        Self {
            metrics,
            probe,
            admin: OnceLock::new(),
            dev_s3_port,
            controls: OnceLock::new(),
            stop: OnceLock::new(),
            pages: OnceLock::new(),
        }
    }

    /// Enables the test controls of `cairn dev`, which return 503 until then. Later calls have no effect.
    pub fn open_controls(&self, handler: ControlHandler) {
        self.controls.get_or_init(|| handler);
    }

    /// Passes requests to prepare the stop of the process to `control`. Without this call, such requests
    /// succeed without any effect once the admin API is open. Later calls have no effect.
    pub fn open_stop(&self, authenticate: Authenticate, control: Arc<dyn StopControl>) {
        self.stop.get_or_init(|| StopApi {
            authenticate,
            control: Some(control),
        });
    }

    /// Enables the admin API, which returns 503 until then. Later calls have no effect.
    pub fn open(&self, admin: Admin) {
        self.stop.get_or_init(|| StopApi {
            authenticate: Arc::clone(&admin.authenticate),
            control: None,
        });
        // Ignoring a second `Admin` is safe: it would come from the same process, so it would be equivalent.
        let _ = self.admin.set(admin);
    }

    /// Serves `pages` on all paths that are not reserved, to at most `slot_count` connections besides
    /// `MAX_CONNECTIONS`. Later calls have no effect.
    pub fn mount(&self, pages: Arc<dyn Pages>, slot_count: usize) {
        self.pages.get_or_init(|| MountedPages {
            pages,
            slots: Arc::new(Semaphore::new(slot_count)),
            slot_count,
        });
    }

    async fn respond(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let path = request.uri().path();
        if stop::is_stop_path(path) {
            return match self.stop.get() {
                Some(stop) => stop.respond(request).await,
                None => text(StatusCode::SERVICE_UNAVAILABLE, "starting\n"),
            };
        }
        if path == activity::PROCESS_PATH {
            return self.own_activity(&request.into_parts().0);
        }
        if let Some(method) = api::method_of(path) {
            return match self.admin.get() {
                Some(admin) => api::response(admin.respond(&method, request).await),
                None => text(StatusCode::SERVICE_UNAVAILABLE, "starting\n"),
            };
        }
        let is_dev = self.dev_s3_port.is_some();
        if path.starts_with(controls::PREFIX) {
            return match self.controls.get() {
                Some(handler) => controls::respond(handler, request).await,
                None if is_dev => text(StatusCode::SERVICE_UNAVAILABLE, "starting\n"),
                None => text(
                    StatusCode::NOT_FOUND,
                    "only `cairn dev` has test controls, and this process belongs to a cluster\n",
                ),
            };
        }
        if request.method() != Method::GET && request.method() != Method::HEAD {
            return text(
                StatusCode::METHOD_NOT_ALLOWED,
                "only GET and HEAD are allowed\n",
            );
        }
        match path {
            "/" => text(StatusCode::OK, self.welcome()),
            "/-/live" => text(StatusCode::OK, "live\n"),
            "/-/ready" => readiness("ready\n", (self.probe)()),
            "/-/writable" => readiness("writable\n", self.writable().await),
            "/metrics" => with_type(
                StatusCode::OK,
                "application/openmetrics-text; version=1.0.0; charset=utf-8",
                self.metrics.render(),
            ),
            _ if is_dev && HEALTH_ALIASES.contains(&path) => readiness("ready\n", (self.probe)()),
            _ => text(
                StatusCode::NOT_FOUND,
                "unknown path; available: /-/live, /-/ready, /-/writable, /metrics, /admin/v1/status, /admin/v1/users, /admin/v1/buckets\n",
            ),
        }
    }

    /// Reports the activity of this process. Storage nodes have no `Admin`, so the stop API checks the signature.
    fn own_activity(&self, parts: &http::request::Parts) -> Response<Full<Bytes>> {
        let Some(stop) = self.stop.get() else {
            return text(StatusCode::SERVICE_UNAVAILABLE, "starting\n");
        };
        let admitted = api::admit(parts, &Method::GET, &stop.authenticate);
        api::response(admitted.map(|()| api::json_of(&activity::own(self.admin.get()))))
    }

    fn welcome(&self) -> String {
        let pages = match self.pages.get() {
            Some(_) => "Or open this address in a browser.",
            None => {
                "This process has no web pages. Gateways and `cairn dev` have them, unless console.pages is off."
            }
        };
        match self.dev_s3_port {
            Some(port) => format!(
                "{WELCOME}{pages}\n\nS3 clients must use port {port} instead of this port. If the server runs in a container,\n\
                 they must use the port to which {port} is mapped.\n"
            ),
            None => format!("{WELCOME}{pages}\n"),
        }
    }

    /// Checks whether this process is ready and the cluster accepts writes.
    async fn writable(&self) -> Readiness {
        match (self.probe)() {
            Readiness::Ready => {}
            not_ready @ Readiness::NotReady(_) => return not_ready,
        }
        match self.admin.get() {
            Some(admin) => admin.monitor.writable().await,
            None => Readiness::NotReady("starting"),
        }
    }
}

fn readiness(yes: &'static str, readiness: Readiness) -> Response<Full<Bytes>> {
    match readiness {
        Readiness::Ready => text(StatusCode::OK, yes),
        Readiness::NotReady(reason) => text(StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
    }
}

/// Creates a response in plain text.
pub fn text(status: StatusCode, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    with_type(status, "text/plain; charset=utf-8", body)
}

fn with_type(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    headers.insert(
        header::CONTENT_SECURITY_POLICY,
        HeaderValue::from_static("default-src 'none'; frame-ancestors 'none'"),
    );
    response
}
