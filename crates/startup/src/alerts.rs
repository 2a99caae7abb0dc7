//! Start of the alerts, on a single server and on each metadata node.

use std::sync::{Arc, OnceLock};

use cairn_cluster_client::meta::HostedKind;
use cairn_config::Config;
use cairn_meta::{HostedService, Meta};
use cairn_runtime::Tasks;
use cairn_status::alerts::Alerter;
use cairn_status::monitor::Monitor;
use futures::future::BoxFuture;
use hyper::body::Bytes;

use crate::clients::remotes::Remotes;

/// Alerts of one process, as its metadata nodes see them. The nodes open before the alerts can start.
#[derive(Default)]
pub struct AlertService(OnceLock<Arc<Alerter>>);

impl AlertService {
    /// Serves the calls that reach a metadata node, for as long as this value exists.
    pub fn attach(self: &Arc<Self>, meta: &Meta) {
        meta.host(HostedKind::Alerts, Arc::<Self>::downgrade(self));
    }

    /// Starts to follow the checks of `monitor`. Later calls have no effect.
    pub fn start(&self, config: &Config, remotes: &Remotes, monitor: &Monitor, tasks: &Tasks) {
        if config.has_alerts() && !config.mode().sends_alerts() {
            tracing::warn!("ignored the settings in [alerts], because `cairn dev` sends no alerts");
        }
        // The directories of a single server may be the very ones that have failed.
        let directory = match monitor.server() {
            Some(_) => config.state_directory(),
            None => Some(config.meta.directory.clone()),
        };
        let channels = remotes.alerts.clone();
        self.0
            .get_or_init(|| Alerter::start(monitor.clone(), channels, directory.as_deref(), tasks));
    }
}

impl HostedService for AlertService {
    fn view(&self) -> Bytes {
        self.0
            .get()
            .map(|alerter| alerter.view())
            .unwrap_or_default()
    }

    fn call(&self, request: Bytes) -> BoxFuture<'_, Bytes> {
        Alerter::serve(self.0.get().map(Arc::as_ref), request)
    }
}
