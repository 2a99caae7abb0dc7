//! Start of the alerts, on a single server and on each metadata node.

use std::sync::Arc;

use cairn_cluster_client::meta::HostedKind;
use cairn_config::Config;
use cairn_meta::{HostedService, Meta};
use cairn_runtime::{Mutex, Tasks};
use cairn_status::alerts::Alerter;
use cairn_status::monitor::Monitor;
use futures::future::BoxFuture;
use hyper::body::Bytes;

use crate::clients::remotes::Remotes;

/// Alerts of one process, as its metadata nodes see them. The nodes open before the alerts can start.
#[derive(Default)]
pub struct AlertService(Mutex<Option<Arc<Alerter>>>);

impl AlertService {
    /// Serves the calls that reach a metadata node, for as long as this value exists.
    pub fn attach(self: &Arc<Self>, meta: &Meta) {
        meta.host(HostedKind::Alerts, Arc::<Self>::downgrade(self));
    }

    /// Starts to follow the checks of `monitor`. New channels get a new sender.
    pub fn start(
        self: &Arc<Self>,
        config: &Config,
        remotes: &Remotes,
        monitor: &Monitor,
        tasks: &Tasks,
    ) {
        if config.has_alerts() && !config.mode().sends_alerts() {
            tracing::warn!("ignored the settings in [alerts], because `cairn dev` sends no alerts");
        }
        // The directories of a single server may be the very ones that have failed.
        let directory = match monitor.server() {
            Some(_) => config.state_directory(),
            None => Some(config.meta.directory.clone()),
        };
        let service = Arc::clone(self);
        let monitor = monitor.clone();
        let tried = Arc::clone(&remotes.tried_channels);
        remotes.alerts.run(tasks, move |channels, tasks| {
            let alerter = Alerter::start(
                monitor.clone(),
                channels.clone(),
                directory.as_deref(),
                tasks,
            );
            for result in std::mem::take(&mut *tried.lock()) {
                alerter.enter_trial(result);
            }
            *service.0.lock() = Some(alerter);
        });
    }

    fn alerter(&self) -> Option<Arc<Alerter>> {
        self.0.lock().clone()
    }
}

impl HostedService for AlertService {
    fn view(&self) -> Bytes {
        let alerter = self.alerter();
        alerter.map_or_default(|alerter| alerter.view())
    }

    fn call(&self, request: Bytes) -> BoxFuture<'_, Bytes> {
        let alerter = self.alerter();
        Box::pin(async move { Alerter::serve(alerter.as_deref(), request).await })
    }
}
