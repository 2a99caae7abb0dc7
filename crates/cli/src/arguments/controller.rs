//! Arguments of `cairn controller`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::{parse_address, parse_duration};

/// Arguments of `cairn controller`.
#[derive(Debug, Args)]
pub struct ControllerArguments {
    /// Name by which resources choose this controller. Keep it: the owners of the buckets are named after it.
    #[arg(long, value_name = "NAME")]
    pub name: String,
    /// Console of the store, as HOST:PORT or as a URL. The keys of applications travel over this connection.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:9001")]
    pub console_address: String,
    /// CA certificates for a console with HTTPS [default: those of the system].
    #[arg(long, value_name = "FILE")]
    pub console_ca_file: Option<PathBuf>,
    /// URL at which applications reach S3. It is written into their Secrets.
    #[arg(long, value_name = "URL")]
    pub endpoint: String,
    /// CA certificates of the endpoint, which are copied into the Secrets if the file exists.
    #[arg(long, value_name = "FILE")]
    pub endpoint_ca_file: Option<PathBuf>,
    /// Region of the store.
    #[arg(long, value_name = "NAME", default_value = "us-east-1")]
    pub region: String,
    /// Namespace to serve, or * for all others. Limits may follow, by default as in
    /// `web,buckets=20,accesses=50,quota=100GiB,public=false,compliance=false,any-name=false`. There are also
    /// `objects`, `requests-per-second` and `bytes-per-second`. Repeat it for each namespace.
    #[arg(long, value_name = "NAME,LIMITS", required = true)]
    pub namespace: Vec<String>,
    /// Bucket of the root user that a namespace may use, as `BUCKET:NAMESPACE:read` or with `write`. Can be repeated.
    #[arg(long, value_name = "SHARE")]
    pub share: Vec<String>,
    /// Issuer of the tokens of service accounts, which the store must have as an OIDC provider. Without it, each
    /// access needs a key.
    #[arg(long, value_name = "URL")]
    pub issuer: Option<String>,
    /// Id of the Kubernetes cluster. Give that of the old cluster to find its buckets after a restore, but never that
    /// of one that still runs [default: the first 8 characters of the UID of the namespace kube-system].
    #[arg(long, value_name = "ID")]
    pub cluster_id: Option<String>,
    /// Leave resources that name no controller to other controllers.
    #[arg(long)]
    pub named_only: bool,
    /// Pause between two comparisons with the store while no resource changes.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse_duration)]
    pub interval: Duration,
    /// Address for the probes /health/live and /health/ready, as HOST:PORT or :PORT [default: none].
    #[arg(long, value_name = "ADDRESS", value_parser = parse_address)]
    pub health_address: Option<SocketAddr>,
    /// URL of the Kubernetes API. Over plain HTTP, no token is sent [default: the API of this pod].
    #[arg(long, value_name = "URL")]
    api_server: Option<String>,
    /// Directory with the files token and ca.crt for the Kubernetes API.
    #[arg(
        long,
        value_name = "DIR",
        default_value = "/var/run/secrets/kubernetes.io/serviceaccount"
    )]
    pub service_account_directory: PathBuf,
}

impl ControllerArguments {
    /// Returns the URL of the Kubernetes API; `None` outside a pod, unless `--api-server` is given.
    #[expect(
        clippy::disallowed_methods,
        reason = "Kubernetes sets these variables, which are no settings of Cairn"
    )]
    pub fn api_url(&self) -> Option<String> {
        self.api_server.clone().or_else(|| {
            let host = std::env::var("KUBERNETES_SERVICE_HOST").ok()?;
            let port = std::env::var("KUBERNETES_SERVICE_PORT").ok()?;
            Some(if host.contains(':') {
                format!("https://[{host}]:{port}")
            } else {
                format!("https://{host}:{port}")
            })
        })
    }
}
