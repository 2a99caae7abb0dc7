//! HTTP server of the console: health checks, metrics, the admin API, and a place for web pages.

pub mod api;
mod audit;
mod connection;
mod controls;
mod local;
mod messages;
mod metrics_access;
mod pages;
pub mod stop;
mod traces;
pub mod users;

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use cairn_admin_api::ErrorCode;
use cairn_admin_api::bodies::{ErrorResponse, json_of};
use cairn_admin_api::peer::gzip;
use cairn_admin_api::status::{NotReadyReason, Readiness};
use cairn_rpc::tls::Tls;
use cairn_runtime::{Metrics, Tasks};
use cairn_types::console_paths::{CONTROLS_PREFIX, HEALTH_ALIASES};
use cairn_types::mode::Mode;
use http::{Method, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::body::Incoming;
use tokio::sync::{Semaphore, SetOnce};

use crate::commands::{Admin, Authenticate, activity, log_level};

use api::{Reach, Route};
pub use controls::{ControlHandler, FAULTS_PATH, RESET_PATH};
pub use local::LocalCall;
pub use messages::text;
use messages::{
    admit, compressed_response, error_response, read_change, response, starting, with_type,
};
pub use metrics_access::MetricsAccess;
use pages::MountedPages;
pub use pages::{Handshake, PageBody, Pages, Peer, Transport, page_body};
use stop::{StopApi, StopControl};

/// Maximum number of connections for metrics scrapers, health probes and operators.
pub const MAX_CONNECTIONS: usize = 64;

/// Longest wait of a request for the admin API to open. It is below the client's timeout for a response.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// Text of `/` for clients other than browsers, and in processes without pages.
const WELCOME: &str = "\
This is the console of Cairn, an S3-compatible object store.

  /-/ready    reports whether the server is ready
  /-/healthy  reports whether the store is free of problems
  /metrics    returns metrics for Prometheus

To see buckets, users and the health of the server, run `cairn admin bucket list`,
`cairn admin user list` or `cairn admin status`.
";

/// Function that checks whether the process is ready.
pub type Probe = Arc<dyn Fn() -> Readiness + Send + Sync + 'static>;

/// Console of a process. Health and metrics are available immediately, the admin API after `open`.
pub struct AdminListener {
    metrics: Metrics,
    probe: Probe,
    metrics_access: OnceLock<MetricsAccess>,
    admin: SetOnce<Admin>,
    /// API for the few commands that work before `admin` is set, while the metadata format is too old.
    upgrade_admin: OnceLock<Admin>,
    mode: Mode,
    /// Port of the S3 API of one server, for the page `/`; `None` in a cluster.
    s3_port: Option<u16>,
    controls: OnceLock<ControlHandler>,
    stop: OnceLock<StopApi>,
    pages: OnceLock<MountedPages>,
    cluster_tls: OnceLock<Tls>,
    /// Slots for open traces.
    traces: Arc<Semaphore>,
}

impl AdminListener {
    /// Creates the console of a role in a cluster. `/metrics` returns `metrics`, and `/-/ready` calls `probe`.
    pub fn new(metrics: Metrics, probe: Probe) -> Arc<Self> {
        Arc::new(Self::create(metrics, probe, Mode::Cluster, None))
    }

    /// Creates the console of `cairn serve` or `cairn dev`. The page `/` mentions `s3_port`, the port of the S3 API.
    pub fn for_one_server(metrics: Metrics, probe: Probe, mode: Mode, s3_port: u16) -> Arc<Self> {
        Arc::new(Self::create(metrics, probe, mode, Some(s3_port)))
    }

    fn create(metrics: Metrics, probe: Probe, mode: Mode, s3_port: Option<u16>) -> Self {
        Self {
            metrics,
            probe,
            metrics_access: OnceLock::new(),
            admin: SetOnce::new(),
            upgrade_admin: OnceLock::new(),
            mode,
            s3_port,
            controls: OnceLock::new(),
            stop: OnceLock::new(),
            pages: OnceLock::new(),
            cluster_tls: OnceLock::new(),
            traces: Arc::new(Semaphore::new(traces::TRACES_MAX)),
        }
    }

    /// Restricts `/metrics`, which is public until then. Later calls have no effect.
    pub fn protect_metrics(&self, access: MetricsAccess) {
        self.metrics_access.get_or_init(|| access);
    }

    /// Accepts TLS with the certificate of this process in its cluster, besides plain HTTP. Later calls have no effect.
    pub fn use_cluster_tls(&self, tls: Tls) {
        self.cluster_tls.get_or_init(|| tls);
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

    /// Enables the status and the commands that get past a dead node, while the metadata format is too old for
    /// [`Self::open`]. Later calls have no effect.
    pub fn open_for_upgrade(&self, admin: Admin) {
        self.upgrade_admin.get_or_init(|| admin);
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

    async fn respond(
        &self,
        request: Request<Incoming>,
        peer: IpAddr,
        tasks: &Tasks,
    ) -> Response<Full<Bytes>> {
        let path = request.uri().path();
        if let Some(route) = Route::of(path) {
            let accepts_gzip = gzip::is_listed(request.headers(), header::ACCEPT_ENCODING);
            return match self.run(route, request, tasks).await {
                Some(Ok(json)) if accepts_gzip => compressed_response(json).await,
                Some(result) => response(result),
                None => response(Err(starting())),
            };
        }
        if path.starts_with(CONTROLS_PREFIX) {
            // The controls open before the admin API.
            self.await_start().await;
            return match self.controls.get() {
                Some(handler) => controls::respond(handler, request).await,
                None if self.mode.routes_test_controls() => response(Err(starting())),
                None => text(
                    StatusCode::NOT_FOUND,
                    "only `cairn dev` has test controls, and this process belongs to a cluster\n",
                ),
            };
        }
        if request.method() != Method::GET && request.method() != Method::HEAD {
            return error_response(ErrorCode::MethodNotAllowed, "only GET and HEAD are allowed");
        }
        match path {
            "/" => text(StatusCode::OK, self.welcome()),
            "/-/live" => text(StatusCode::OK, "live\n"),
            "/-/ready" => readiness("ready\n", (self.probe)()),
            "/-/writable" => readiness("writable\n", self.writable().await),
            "/-/healthy" => self.healthy(),
            "/metrics" => {
                let access = self.metrics_access.get();
                let refusal = access.and_then(|access| access.refusal(request.headers(), peer));
                refusal.unwrap_or_else(|| {
                    with_type(
                        StatusCode::OK,
                        "application/openmetrics-text; version=1.0.0; charset=utf-8",
                        self.metrics.render(),
                    )
                })
            }
            _ if self.mode.serves_foreign_health_paths() && HEALTH_ALIASES.contains(&path) => {
                readiness("ready\n", (self.probe)())
            }
            _ => error_response(
                ErrorCode::UnknownPath,
                "unknown path; available: /-/live, /-/ready, /-/writable, /-/healthy, /metrics, /admin/v1/status, /admin/v1/users, /admin/v1/buckets",
            ),
        }
    }

    /// Runs a request of the admin API. Returns `None` if its handler is not open yet.
    async fn run(
        &self,
        route: Route,
        request: Request<Incoming>,
        tasks: &Tasks,
    ) -> Option<Result<String, ErrorResponse>> {
        if !matches!(route, Route::Stop(_)) {
            self.await_start().await;
        }
        Some(match route {
            Route::Stop(call) => self.stop.get()?.respond(call, request).await,
            Route::OwnActivity => {
                // Storage nodes have no `Admin`, so the stop API checks the signature.
                let authenticate = &self.stop.get()?.authenticate;
                admit(&request.into_parts().0, &Method::GET, authenticate)
                    .map(|()| json_of(&activity::own(self.admin.get())))
            }
            Route::LogLevel(Reach::Process) => {
                let change = read_change(request, &self.stop.get()?.authenticate).await;
                let admin = self.admin.get();
                change.and_then(|change| Ok(json_of(&log_level::own(admin, &change, tasks)?)))
            }
            Route::LogLevel(Reach::Cluster) => {
                let admin = self.admin.get()?;
                let changing = async {
                    let request = read_change(request, &admin.authenticate).await?;
                    Ok(json_of(&log_level::run(admin, request, tasks).await?))
                };
                Box::pin(changing).await
            }
            Route::Command(endpoint) => {
                let admin = match self.admin.get() {
                    Some(admin) => admin,
                    None if endpoint.works_in_old_format() => self.upgrade_admin.get()?,
                    None => {
                        return self
                            .upgrade_admin
                            .get()
                            .map(|_| Err(messages::format_too_old()));
                    }
                };
                endpoint.respond(admin, request).await
            }
        })
    }

    /// Waits for the admin API to open, if the mode holds requests until then.
    async fn await_start(&self) {
        if self.mode.holds_admin_requests_during_start() {
            // After a timeout, the request gets the error `starting`.
            let _ = tokio::time::timeout(START_TIMEOUT, self.admin.wait()).await;
        }
    }

    fn welcome(&self) -> String {
        let pages = match self.pages.get() {
            Some(_) => "Or open this address in a browser.",
            None => {
                "This process has no web pages. Gateways and `cairn dev` have them, unless console.pages is off."
            }
        };
        match self.s3_port {
            Some(port) => format!(
                "{WELCOME}{pages}\n\nS3 clients must use port {port} instead of this port. If the server runs in a container,\n\
                 they must use the port to which {port} is mapped.\n"
            ),
            None => format!("{WELCOME}{pages}\n"),
        }
    }

    /// Responds whether this process is ready, and its last check of the status has found no problem.
    fn healthy(&self) -> Response<Full<Bytes>> {
        let health = match ((self.probe)(), self.admin.get()) {
            (Readiness::Ready, Some(admin)) => admin.monitor.health(),
            (Readiness::Ready, None) if self.upgrade_admin.get().is_some() => {
                Readiness::NotReady(NotReadyReason::FormatTooOld)
            }
            (Readiness::Ready, None) if self.s3_port.is_none() => {
                let reason =
                    "storage nodes do not check the cluster: use a gateway or a metadata node\n";
                return text(StatusCode::NOT_FOUND, reason);
            }
            (Readiness::Ready, None) => Readiness::NotReady(NotReadyReason::Starting),
            (not_ready, _) => not_ready,
        };
        readiness("healthy\n", health)
    }

    /// Checks whether this process is ready and the cluster accepts writes.
    async fn writable(&self) -> Readiness {
        match (self.probe)() {
            Readiness::Ready => {}
            not_ready @ Readiness::NotReady(_) => return not_ready,
        }
        match self.admin.get() {
            Some(admin) => admin.monitor.inspector.writable().await,
            None => Readiness::NotReady(NotReadyReason::Starting),
        }
    }
}

fn readiness(yes: &'static str, readiness: Readiness) -> Response<Full<Bytes>> {
    match readiness {
        Readiness::Ready => text(StatusCode::OK, yes),
        Readiness::NotReady(reason) => text(StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
    }
}
