//! Passes the settings that the store keeps to the running parts of a process. `trial` tries new ones first.

mod trial;

use std::sync::{Arc, OnceLock, Weak};

use cairn_admin_api::ChangeError;
use cairn_cluster_client::TopologyCache;
use cairn_cluster_client::meta::HostedKind;
use cairn_config::store_wide::Area;
use cairn_config::{Config, RemoteBucket};
use cairn_meta::{HostedService, Meta};
use cairn_runtime::{SharedClock, Tasks, threads};
use cairn_settings::{
    Change, ChangeOutcome, Copies, Keeper, KeeperParts, ProcessKind, RunningParts, SettingsView,
    Trial,
};
use cairn_status::inspect::SelfChecks;
use futures::future::BoxFuture;
use hyper::body::Bytes;

use crate::backup::check_node;
use crate::clients::attempts::Attempts;
use crate::clients::remotes::Remotes;
use crate::services::Services;
use crate::settings::backup::bucket_location;

/// Store-wide settings of one process, as its metadata nodes see them. The nodes open before the keeper exists.
pub struct SettingsService {
    at_start: SettingsView,
    /// Weak, because the keeper refers to the metadata nodes.
    keeper: OnceLock<Weak<Keeper>>,
}

/// Clients of a process that follow the settings.
struct ProcessParts {
    remotes: Remotes,
    topology: TopologyCache,
    clock: SharedClock,
    has_master_key: bool,
    /// Only in a gateway, whose state reaches the status through its reports.
    checks: Option<SelfChecks>,
}

impl SettingsService {
    /// Creates the service, which shows the pins of `config` until it is connected.
    pub fn new(config: &Config) -> Arc<Self> {
        Arc::new(Self {
            at_start: SettingsView::at_start(config),
            keeper: OnceLock::new(),
        })
    }

    /// Serves the calls that reach a metadata node, for as long as this value exists.
    pub fn attach(self: &Arc<Self>, meta: &Meta) {
        meta.host(HostedKind::Settings, Arc::<Self>::downgrade(self));
    }

    /// Passes all further calls to `keeper`.
    pub fn connect(&self, keeper: &Arc<Keeper>) {
        self.keeper.get_or_init(|| Arc::downgrade(keeper));
    }

    fn keeper(&self) -> Option<Arc<Keeper>> {
        self.keeper.get()?.upgrade()
    }

    async fn serve(&self, request: &[u8]) -> Result<ChangeOutcome, ChangeError> {
        let change: Change = serde_json::from_slice(request).map_err(|_| {
            ChangeError::refused(
                "the leader of group 0 runs a release without this request: finish the upgrade",
            )
        })?;
        let starting =
            || ChangeError::Unavailable("the leader of group 0 is starting: try again".to_owned());
        let keeper = self.keeper().ok_or_else(starting)?;
        keeper.change(&change).await
    }
}

impl HostedService for SettingsService {
    fn view(&self) -> Bytes {
        let keeper = self.keeper();
        let view = keeper.map_or_else(|| self.at_start.clone(), |keeper| keeper.view());
        serde_json::to_vec(&view).unwrap_or_default().into()
    }

    fn call(&self, request: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(async move {
            let result = self.serve(&request).await;
            serde_json::to_vec(&result).unwrap_or_default().into()
        })
    }
}

impl Services {
    /// Creates the keeper of the store's settings, which passes new values to `remotes`. Sends no request.
    pub fn settings_keeper(
        &self,
        config: &Config,
        remotes: &Remotes,
        kind: ProcessKind,
        checks: &SelfChecks,
    ) -> Arc<Keeper> {
        let clients = &self.clients;
        let parts = ProcessParts {
            remotes: remotes.clone(),
            topology: clients.topology.clone(),
            clock: Arc::clone(&clients.context.clock),
            has_master_key: self.master_keys.is_some(),
            checks: matches!(kind, ProcessKind::Gateway).then(|| checks.clone()),
        };
        Arc::new(Keeper::new(KeeperParts {
            config: config.clone(),
            kind,
            meta: clients.meta.clone(),
            topology: clients.topology.clone(),
            keys: self.keys.clone(),
            running: Box::new(parts),
        }))
    }
}

/// Applies the store's settings, and then follows them in `tasks`. Call this before the work that uses them begins.
/// Waits indefinitely for the root group.
pub async fn follow(keeper: &Arc<Keeper>, tasks: &Tasks) {
    let mut attempts = Attempts::default();
    while let Err(error) = keeper.refresh().await {
        tracing::info!(%error, "waiting for the store's settings");
        attempts.wait().await;
    }
    keeper.offer_pins().await;
    tasks.spawn_essential("follow the settings", Arc::clone(keeper).run());
}

impl RunningParts for ProcessParts {
    fn apply(&self, area: Area, config: Config) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let replacing = async {
                if area == Area::Backup && !self.has_master_key {
                    check_node(&config, false)?;
                }
                self.remotes.replace(area, config).await
            };
            Box::pin(replacing)
                .await
                .map_err(|error| format!("{error:#}"))
        })
    }

    fn observe(&self, view: &SettingsView) {
        if let Some(checks) = &self.checks {
            let first = view.faults.iter().next();
            checks.set_settings_fault(first.map(|(section, fault)| format!("{section}: {fault}")));
        }
    }

    fn try_out(&self, trial: Trial) -> BoxFuture<'_, Result<Vec<String>, String>> {
        Box::pin(async move {
            let tried = Box::pin(self.try_area(trial)).await;
            tried.map_err(|error| cairn_admin_api::printable::line(&format!("{error:#}")))
        })
    }

    fn location_of(&self, tier: RemoteBucket) -> BoxFuture<'_, Option<String>> {
        Box::pin(async move {
            let location = threads::spawn_blocking(move || bucket_location(&tier)).await;
            Some(location.ok()?.ok()?.full_name())
        })
    }

    fn find_missing(
        &self,
        tier: RemoteBucket,
        copies: Copies,
    ) -> BoxFuture<'_, Result<Copies, String>> {
        Box::pin(async move {
            let missing = trial::find_missing(tier, copies).await;
            missing.map_err(|error| cairn_admin_api::printable::line(&format!("{error:#}")))
        })
    }
}
