//! Services of a process that its gateway and its admin API share.

use std::sync::Arc;

use cairn_admin::buckets::{BucketAdmin, BucketOptions};
use cairn_admin::manage::ClusterManager;
use cairn_admin::master_key::MasterKeys;
use cairn_admin::users::Users;
use cairn_admin::{Admin, Monitor};
use cairn_client::Buckets;
use cairn_config::Config;
use cairn_federation::Federation;
use cairn_identity::IdentityService;
use cairn_keys::Keys;
use cairn_runtime::Metrics;
use cairn_types::id::ClusterId;

use crate::clients::Clients;
use crate::explain::explainer;
use crate::identity::{root_check, root_credential};
use crate::master_key::Secrets;
use crate::remotes::Remotes;

/// Clients of the other roles, and the identities and keys of the cluster.
pub(crate) struct Services {
    pub(crate) clients: Clients,
    pub(crate) identities: IdentityService,
    pub(crate) keys: Keys,
    /// `None` if the process has no master key.
    pub(crate) master_keys: Option<MasterKeys>,
}

impl Services {
    /// Creates the services, without any request. `federation` is `None` in a process that serves no sessions.
    pub(crate) fn new(
        clients: &Clients,
        config: &Config,
        secrets: &Secrets,
        remotes: &Remotes,
        metrics: &Metrics,
        (cluster, federation): (ClusterId, Option<&Federation>),
    ) -> Self {
        let keys = clients.keys(config, secrets, remotes, metrics);
        Self {
            clients: clients.clone(),
            identities: clients.identities(config, secrets, cluster, keys.clone(), federation),
            keys,
            master_keys: clients.master_keys(config, secrets),
        }
    }

    /// Creates the admin API, without the commands that need a gateway.
    pub(crate) fn admin(&self, config: &Config, monitor: Monitor) -> Admin {
        let Self {
            clients,
            identities,
            ..
        } = self;
        let (clock, roots) = (Arc::clone(clients.meta.clock()), identities.clone());
        let bucket_options = BucketOptions {
            root_id: identities.config().root.identity.id.clone(),
            dialect: config.s3.dialect.into(),
            blocks_public_access: config.s3.block_public_access,
            is_reserved_name: if config.is_drop_in {
                cairn_gateway::is_reserved_bucket_name
            } else {
                |_| false
            },
        };
        let users = Users::new(
            identities.clone(),
            self.master_keys.clone(),
            clients.cluster_keys.clone(),
        );
        Admin {
            authenticate: root_check(&config.s3.region, clock, move |key| {
                root_credential(&roots, key)
            }),
            explainer: explainer(clients.meta.clone(), identities.clone(), config.s3.clone()),
            monitor,
            manager: ClusterManager::new(
                clients.meta.clone(),
                clients.topology.clone(),
                clients.shards.clone(),
            ),
            users,
            buckets: BucketAdmin::new(Buckets::new(clients.meta.clone()), bucket_options),
            keys: self.keys.clone(),
            master_keys: self.master_keys.clone(),
            outbound: None,
        }
    }
}
