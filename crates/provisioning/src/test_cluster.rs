//! Users, grants and buckets for unit tests, on a metadata node in memory and without storage nodes.

use std::path::PathBuf;
use std::sync::Arc;

use cairn_access_admin::AccessAdmin;
use cairn_access_admin::buckets::{BucketAdmin, BucketOptions};
use cairn_access_admin::grants::{Grants, RuleSource, Rules};
use cairn_access_admin::users::Users;
use cairn_admin_api::ChangeError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_cluster_client::{Buckets, MetaClient};
use cairn_crypto::{KeyRing, MasterKey};
use cairn_identity::{IdentityConfig, IdentityService, Limits};
use cairn_keys::{Keys, KeysConfig};
use cairn_master_key::{ClusterKeyList, MasterKeys};
use cairn_policy::context::Context;
use cairn_policy::{Action, CanonicalId, Credential, Identity, SecretKey};
use cairn_runtime::{Metrics, Tasks};
use cairn_s3::dialect::Dialect;
use cairn_testkit::catalog_node::TimerClock;
use cairn_testkit::cluster;
use cairn_testkit::topology::CLUSTER;
use cairn_types::name::ObjectKey;
use futures::future::BoxFuture;
use tempfile::TempDir;

use crate::file::Plan;

const ROOT_KEY: &str = "root-key";

/// Cluster without users and buckets. Its clock follows tokio's timers, so tests can pause it.
pub(crate) struct TestCluster {
    pub(crate) admin: AccessAdmin,
    directory: TempDir,
    _tasks: Tasks,
}

/// Stand-in for a gateway, whose decisions provisioning never needs.
struct NoGateway;

impl TestCluster {
    pub(crate) async fn start() -> Self {
        let tasks = Tasks::new();
        let meta = cluster::start(TimerClock::shared(), &tasks).await;
        Self {
            admin: admin(&meta),
            directory: tempfile::tempdir().unwrap(),
            _tasks: tasks,
        }
    }

    /// Replaces the text of the cluster's only provisioning file, and returns its path.
    pub(crate) fn write(&self, text: &str) -> PathBuf {
        let path = self.directory.path().join("provision.yaml");
        std::fs::write(&path, text).unwrap();
        path
    }

    pub(crate) fn plan(&self, text: &str) -> Plan {
        Plan::read(&[self.write(text)], &[], Dialect::Aws).unwrap()
    }

    pub(crate) async fn bucket_names(&self) -> Vec<String> {
        let entries = self.admin.buckets.entries().await.unwrap();
        entries.iter().map(|entry| entry.name.to_string()).collect()
    }
}

impl RuleSource for NoGateway {
    fn rules<'a>(
        &'a self,
        _: &'a BucketWithSettings,
        _: Option<&'a ObjectKey>,
    ) -> BoxFuture<'a, Result<Box<dyn Rules>, ChangeError>> {
        unreachable!("provisioning decides no request")
    }

    fn usual_conditions(&self, _: Action, _: bool) -> Result<Context, ChangeError> {
        unreachable!("provisioning decides no request")
    }
}

fn admin(meta: &MetaClient) -> AccessAdmin {
    let master_keys = MasterKeys {
        ring: KeyRing::new(vec![MasterKey::generate()]),
        meta: meta.clone(),
        reports: None,
        replaces_lost_key: false,
    };
    let sealer: Arc<dyn cairn_keys::MasterKeys> = Arc::new(master_keys.clone());
    let keys = Keys::new(
        meta.clone(),
        Some(sealer),
        KeysConfig::default(),
        &Metrics::new(),
    );
    let root_id = CanonicalId::of_root(CLUSTER);
    let config = IdentityConfig {
        root_key: ROOT_KEY.to_owned(),
        root: Credential {
            secret: SecretKey::new("root secret"),
            identity: Arc::new(Identity::root(root_id.clone())),
        },
        further_root_keys: Vec::new(),
        is_ceph: false,
        limits: Limits::default(),
        configured_providers: Vec::new(),
    };
    let identities = IdentityService::new(meta.clone(), keys, config);
    let options = BucketOptions {
        root_id,
        dialect: Dialect::Aws,
        blocks_public_access: false,
        is_reserved_name: |_| false,
        lifecycle_day: cairn_lifecycle::Day::REAL,
    };
    let cluster_keys = ClusterKeyList::new(meta.clone());
    AccessAdmin {
        users: Users::new(identities.clone(), Some(master_keys), cluster_keys),
        grants: Grants::new(identities, Arc::new(NoGateway)),
        buckets: BucketAdmin::new(Buckets::new(meta.clone()), options),
    }
}
