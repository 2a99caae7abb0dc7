//! Root group in memory, and short forms of common changes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::{Accounts, MetaClient};
use cairn_crypto::{KeyRing, MasterKey};
use cairn_identity::{
    DEFAULT_ACCOUNT, IdentityConfig, IdentityError, IdentityService, KeyPair, Limits, PolicyHolder,
    Record, Signer, Transaction, User,
};
use cairn_keys::{Keys, KeysConfig, MasterKeys};
use cairn_policy::authorization::decide_action;
use cairn_policy::context::Context;
use cairn_policy::{Action, CanonicalId, Credential, Identity, SecretKey};
use cairn_runtime::{ManualClock, Metrics, Tasks};
use cairn_testkit::catalog_node::CatalogNode;
use cairn_testkit::cluster::ClusterSetup;
use cairn_testkit::metadata_service::serve;
use cairn_testkit::topology::{NODE, meta_node};
use cairn_types::account::Account;
use cairn_types::id::ClusterId;
use cairn_types::namespace::AccountMutation;
use cairn_types::namespace::identity::{IdentityTransaction, RecordKey};
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;

pub(crate) const ALLOW: &str = r#"{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#;
pub(crate) const DENY: &str = r#"{"Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}"#;
pub(crate) const OTHER_ACCOUNT: &str = "111122223333";
pub(crate) const START_MS: u64 = 1_700_000_000_000;
/// The golden file has the root's id, which is derived from this one.
const CLUSTER: ClusterId = ClusterId::new(1);

pub(crate) struct Cluster {
    pub(crate) service: IdentityService,
    pub(crate) meta: MetaClient,
    pub(crate) clock: Arc<ManualClock>,
    pub(crate) tasks: Tasks,
}

impl Cluster {
    pub(crate) async fn start() -> Self {
        let clock = ManualClock::new(Timestamp::from_millis(START_MS));
        let tasks = Tasks::new();
        // A commit takes time on the paused clock, so all concurrent changes read the same state first.
        let node = CatalogNode::new(clock.clone());
        let setup = ClusterSetup {
            id: CLUSTER,
            members: vec![meta_node(NODE)],
            request_timeout: Duration::from_secs(10),
            ..ClusterSetup::default()
        };
        let meta = setup.create(serve(node, &tasks), clock.clone()).await;
        let config = IdentityConfig {
            root_key: "root".to_owned(),
            root: Credential {
                secret: SecretKey::new("root secret"),
                identity: Arc::new(Identity::root(root_id())),
            },
            further_root_keys: vec![("further".to_owned(), SecretKey::new("further secret"))],
            is_ceph: false,
            limits: Limits::default(),
            configured_providers: vec!["configured".to_owned()],
        };
        let service = IdentityService::new(meta.clone(), keys(&meta), config);
        Self {
            service,
            meta,
            clock,
            tasks,
        }
    }

    /// Returns the service of another process.
    pub(crate) fn process(&self, configure: impl FnOnce(&mut IdentityConfig)) -> IdentityService {
        let mut config = self.service.config().clone();
        configure(&mut config);
        IdentityService::new(self.meta.clone(), keys(&self.meta), config)
    }

    pub(crate) async fn change<T>(
        &self,
        prepare: impl FnMut(&mut Transaction<'_>) -> Result<T, IdentityError>,
    ) -> T {
        self.service.change(prepare).await.unwrap()
    }

    pub(crate) async fn create<R: Record>(&self, name: &str) -> R {
        create(&self.service, DEFAULT_ACCOUNT, name).await.unwrap()
    }

    pub(crate) async fn edit<R: Record>(&self, record: &R, change: impl Fn(&mut R)) {
        edit(&self.service, record, change).await.unwrap();
    }

    pub(crate) async fn delete<R: Record>(&self, record: &R) {
        self.change(|change| change.delete(record)).await;
    }

    /// Creates a standalone user, or the root of `OTHER_ACCOUNT`.
    pub(crate) async fn add_account(&self, id: &str) -> Result<User, IdentityError> {
        self.clock.advance(Duration::from_millis(1));
        let id = CanonicalId::parse(id).unwrap();
        let account = Account {
            id: id.clone(),
            tenant: String::new(),
            display_name: id.to_string(),
            email: None,
            created: Timestamp::default(),
            is_suspended: false,
            is_account_root: id.as_str() == OTHER_ACCOUNT,
        };
        let put = AccountMutation::Put {
            account,
            is_new: true,
        };
        self.service
            .change(|change| change.change_account(put.clone()))
            .await?;
        Ok(self
            .service
            .latest()
            .await?
            .stored_user(&id)
            .unwrap()
            .clone())
    }

    /// Adds a key whose secret is `secret of ID`.
    pub(crate) async fn add_key(&self, user: &User, id: &str) -> Result<(), IdentityError> {
        let pair = KeyPair {
            id: cairn_policy::AccessKey::parse(id).unwrap(),
            secret: SecretKey::new(&format!("secret of {id}")),
        };
        self.service
            .change(|change| change.add_key(stored(change, user), &pair).map(drop))
            .await
    }

    /// Creates an IAM user whose access key id is its name.
    pub(crate) async fn user_with_key(&self, name: &str) -> User {
        let user = self.create(name).await;
        self.add_key(&user, name).await.unwrap();
        user
    }

    pub(crate) async fn signer(&self, access_key: &str) -> Arc<Signer> {
        self.service.signer(access_key, None).await.unwrap()
    }

    /// Writes a record without the checks of the service.
    pub(crate) async fn write(&self, owner: CanonicalId, name: &str, value: &[u8]) {
        let key = RecordKey {
            owner,
            name: name.into(),
        };
        let transaction = IdentityTransaction {
            writes: vec![(key, Some(Bytes::copy_from_slice(value)))],
            ..IdentityTransaction::default()
        };
        Accounts::new(self.meta.clone())
            .commit(transaction)
            .await
            .unwrap();
    }
}

pub(crate) async fn create<R: Record>(
    service: &IdentityService,
    account: &str,
    name: &str,
) -> Result<R, IdentityError> {
    let created = service.change(|change| {
        let record: R = change.create(account, name, "/");
        change.put(record.clone()).map(|()| record)
    });
    created.await
}

pub(crate) async fn edit<R: Record>(
    service: &IdentityService,
    record: &R,
    edit: impl Fn(&mut R),
) -> Result<(), IdentityError> {
    let edited = service.change(|change| {
        let mut record = stored(change, record);
        edit(&mut record);
        change.put(record)
    });
    edited.await
}

pub(crate) fn stored<R: Record>(change: &Transaction<'_>, record: &R) -> R {
    change
        .directory()
        .get::<R>(&record.entity().id)
        .unwrap()
        .clone()
}

/// Returns an edit that leaves only this inline policy.
pub(crate) fn inline<H: PolicyHolder>(document: &str) -> impl Fn(&mut H) {
    let documents = BTreeMap::from([("only".to_owned(), document.to_owned())]);
    move |holder| holder.permissions_mut().set_inline(&documents)
}

/// Whether a signer may perform an action that standalone users need no policy for.
pub(crate) fn is_allowed(signer: &Signer) -> bool {
    let action = Action::new("kms:Decrypt");
    decide_action(&signer.credential.identity, action, "*", &Context::new()).is_allowed()
}

pub(crate) fn root_id() -> CanonicalId {
    CanonicalId::parse(&format!("{CLUSTER}{CLUSTER}")).unwrap()
}

pub(crate) fn keys(meta: &MetaClient) -> Keys {
    let ring = KeyRing::new(vec![MasterKey::parse(&"0f".repeat(32)).unwrap()]);
    Keys::new(
        meta.clone(),
        Some(Arc::new(OneMasterKey(ring))),
        KeysConfig::default(),
        &Metrics::new(),
    )
}

struct OneMasterKey(KeyRing);

impl MasterKeys for OneMasterKey {
    fn ring(&self) -> &KeyRing {
        &self.0
    }

    fn sealing_key(&self) -> BoxFuture<'_, Option<MasterKey>> {
        Box::pin(async { self.0.keys().pop() })
    }

    fn is_shared(&self) -> BoxFuture<'_, Option<bool>> {
        Box::pin(async { Some(true) })
    }
}
