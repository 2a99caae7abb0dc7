//! Paths on the console's port that the web pages must leave free.

/// Start of the paths of all test controls.
pub const CONTROLS_PREFIX: &str = "/_cairn/";

/// Health paths of other products that one server also serves on its console. Callers wait for any of them
/// before they send their first request, so all of them report readiness, even those named `live`.
pub const HEALTH_ALIASES: [&str; 13] = [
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

/// Whether a path belongs to health checks, metrics, the admin API or the test controls, and so never to a page.
pub fn is_reserved_path(path: &str) -> bool {
    let prefixes = ["/-/", "/admin/v1/", CONTROLS_PREFIX];
    path == "/metrics"
        || HEALTH_ALIASES.contains(&path)
        || prefixes.iter().any(|prefix| path.starts_with(prefix))
}
