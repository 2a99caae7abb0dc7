//! Services of a process that its gateway and its admin API share.

mod explain;
pub mod root_user;

use std::sync::Arc;

use cairn_access_admin::AccessAdmin;
use cairn_access_admin::buckets::{BucketAdmin, BucketOptions};
use cairn_access_admin::grants::Grants;
use cairn_access_admin::users::Users;
use cairn_admin::Admin;
use cairn_admin::keys::MasterKeySaver;
use cairn_admin::manage::ClusterManager;
use cairn_cluster_client::{Buckets, Reports};
use cairn_config::Config;
use cairn_federation::Federation;
use cairn_identity::{IdentityConfig, IdentityService};
use cairn_keys::{Keys, KeysConfig};
use cairn_master_key::{KeyGuard, MasterKeys};
use cairn_policy::{Credential, Identity};
use cairn_runtime::Tasks;
use cairn_s3::dialect::Dialect;
use cairn_settings::Keeper;
use cairn_status::monitor::Monitor;
use cairn_types::account::CanonicalId;
use cairn_types::id::ClusterId;

use self::explain::{explainer, grants};
use self::root_user::key_pair;
use self::root_user::{root_check, root_credential};
use crate::clients::Clients;
use crate::clients::remotes::Remotes;
use crate::keys::master_key::Secrets;
use crate::settings;

/// Clients of the other roles, and the identities and keys of the cluster.
#[derive(Clone)]
pub struct Services {
    /// Clients on which the services are built.
    pub clients: Clients,
    /// Users, roles and access keys, including those of the root user.
    pub identities: IdentityService,
    /// Keys that encrypt objects, from the cluster or from Vault.
    pub keys: Keys,
    /// `None` if the process has no master key.
    pub master_keys: Option<MasterKeys>,
    /// Check that `master_keys` open the store.
    pub key_guard: KeyGuard,
    master_key_saver: Option<MasterKeySaver>,
}

impl Services {
    /// Creates the services, without any request. `federation` is `None` in a process that serves no sessions.
    pub fn new(
        clients: &Clients,
        config: &Config,
        secrets: &Secrets,
        remotes: &Remotes,
        cluster: ClusterId,
        federation: Option<&Federation>,
    ) -> Self {
        let meta = &clients.meta;
        let section = &config.encryption;
        let master_keys = secrets.ring().map(|ring| MasterKeys {
            ring: ring.clone(),
            meta: meta.clone(),
            reports: clients.is_cluster().then(|| Reports::new(meta.clone())),
            replaces_lost_key: config.cluster.replace_lost_master_key,
        });
        let keys_config = KeysConfig {
            encrypts_by_default: section.enabled,
            key_owners: section.owners_by_key(),
            default_kms_key: Some(section.default_kms_key.clone()).filter(|id| !id.is_empty()),
            replaces_lost_master_key: config.cluster.replace_lost_master_key,
            vault: remotes.vault.clone(),
        };
        let master = master_keys.clone();
        let master = master.map(|keys| Arc::new(keys) as Arc<dyn cairn_keys::MasterKeys>);
        let keys = Keys::new(meta.clone(), master, keys_config, &clients.context.metrics);

        let (root_key, secret) = key_pair(&secrets.root.primary);
        let identity = Arc::new(Identity::root(CanonicalId::of_root(cluster)));
        let identity_config = IdentityConfig {
            root_key,
            root: Credential { secret, identity },
            further_root_keys: secrets.root.further.iter().map(key_pair).collect(),
            is_ceph: Dialect::from(config.s3.dialect) == Dialect::Ceph,
            limits: settings::iam_limits(config),
            configured_providers: federation.map_or_default(Federation::provider_names),
        };
        let own_directory = if clients.is_cluster() {
            let of_node = Some(config.meta.directory.clone()).filter(|path| path.is_dir());
            of_node.or_else(|| config.node.state_directory())
        } else {
            config.state_directory()
        };
        Self {
            master_key_saver: secrets
                .master_key
                .as_ref()
                .map(|keys| keys.saver(own_directory)),
            clients: clients.clone(),
            identities: IdentityService::new(meta.clone(), keys.clone(), identity_config),
            keys,
            key_guard: KeyGuard::new(master_keys.as_ref()),
            master_keys,
        }
    }

    /// Starts the task that renews Vault's token, if there is one.
    pub fn keep_vault_token(&self, monitor: &Monitor, tasks: &Tasks) {
        if let Some(renewing) = monitor.keep_vault_token(&self.keys) {
            tasks.spawn_essential("renew the token for Vault", renewing);
        }
    }

    /// Creates the list of grants, which decides with the rules of a gateway.
    pub(crate) fn grants(&self, config: &Config) -> Grants {
        let meta = self.clients.meta.clone();
        grants(meta, self.identities.clone(), config.s3.clone())
    }

    /// Creates the admin API, without the commands that need a gateway.
    pub fn admin(&self, config: &Config, monitor: Monitor, settings: Arc<Keeper>) -> Admin {
        let Self {
            clients,
            identities,
            ..
        } = self;
        let clock = Arc::clone(clients.meta.clock());
        let roots = identities.clone();
        let bucket_options = BucketOptions {
            root_id: identities.config().root.identity.id.clone(),
            dialect: config.s3.dialect.into(),
            blocks_public_access: config.s3.block_public_access,
            lifecycle_day: config.lifecycle.day(),
            is_reserved_name: if config.mode().accepts_reserved_bucket_names() {
                |_| false
            } else {
                cairn_gateway::is_reserved_bucket_name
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
            manager: ClusterManager {
                meta: clients.meta.clone(),
                topology: clients.topology.clone(),
                shards: clients.shards.clone(),
                server: monitor.server(),
            },
            monitor,
            access: AccessAdmin {
                users,
                grants: self.grants(config),
                buckets: BucketAdmin::new(Buckets::new(clients.meta.clone()), bucket_options),
            },
            keys: self.keys.clone(),
            master_keys: self.master_keys.clone(),
            master_key_saver: self.master_key_saver.clone(),
            settings,
            place_checker: None,
            outbound: None,
        }
    }
}
