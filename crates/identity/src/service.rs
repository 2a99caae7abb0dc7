//! The service through which a process reads and changes identities.

mod change;
mod delegation;
mod ended_grants;
mod grants;
mod last_use;
mod lookup;
mod provenance;
mod sessions;
mod signer;
mod topics;

use std::fmt;
use std::sync::Arc;

use cairn_cluster_client::{Identities, IdentityFollower, IdentitySnapshot, MetaClient};
use cairn_keys::{ClusterKeys, Keys};
use cairn_policy::{Convention, Credential, Identity, SecretKey};
use cairn_runtime::Tasks;
use cairn_types::account::AccountEntry;
use cairn_types::id::Epoch;
use cairn_types::namespace::identity::RecordChange;
use cairn_types::time::Timestamp;

use crate::cache::{PolicyCache, SizedCache};
use crate::resolve::{Holder, Resolver};
use crate::{Directory, IdentityError, Limits, Role, User};

pub use ended_grants::EndedGrants;
use last_use::PendingUses;
pub use sessions::{IssuedSession, SessionSource, SessionSubject};
pub use signer::Signer;

/// Memory for signers with their parsed policies.
const SIGNER_BYTES: usize = 24 * 1024 * 1024;

/// Configuration of the identity service.
#[derive(Debug, Clone)]
pub struct IdentityConfig {
    /// Access key id of the cluster's root user.
    pub root_key: String,
    /// Secret and identity of the cluster's root user.
    pub root: Credential,
    /// Additional access keys that sign as the root user, unless a stored user has the same id.
    pub further_root_keys: Vec<(String, SecretKey)>,
    /// Whether ARNs are printed as Ceph prints them.
    pub is_ceph: bool,
    /// Limits of changes.
    pub limits: Limits,
    /// Identity providers of the configuration. Sessions from one that is no longer listed are rejected.
    pub configured_providers: Vec<String>,
}

/// Access to the identities of a cluster. Clones share everything.
#[derive(Clone)]
pub struct IdentityService {
    shared: Arc<SharedService>,
}

struct SharedService {
    meta: MetaClient,
    keys: Keys,
    config: IdentityConfig,
    follower: IdentityFollower<Directory>,
    root: Arc<Signer>,
    /// Signers by access key id. Each use checks an entry against the current directory.
    signers: SizedCache<Signer>,
    policies: PolicyCache,
    pending_uses: PendingUses,
    /// Held by a change that would otherwise conflict with others of this process.
    change_queue: tokio::sync::Mutex<()>,
}

impl IdentityService {
    /// Creates the service, without any request.
    pub fn new(meta: MetaClient, keys: Keys, mut config: IdentityConfig) -> Self {
        let convention = if config.is_ceph {
            Convention::Ceph
        } else {
            Convention::Aws
        };
        let empty = Directory::new(config.root.identity.id.clone(), convention);
        let subject = cairn_policy::Subject::ClusterRoot(empty.root.clone());
        // The root user's ARN depends on the dialect.
        config.root.identity = Arc::new(Identity::new(
            subject,
            cairn_policy::Permissions::default(),
            None,
            convention,
        ));
        let shared = SharedService {
            follower: IdentityFollower::new(meta.clone(), empty),
            root: Arc::new(Signer::root(&config.root_key, config.root.clone())),
            meta,
            keys,
            config,
            signers: SizedCache::new(SIGNER_BYTES),
            policies: PolicyCache::new(),
            pending_uses: PendingUses::default(),
            change_queue: tokio::sync::Mutex::default(),
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    /// Starts the tasks of a gateway, which hold the lease of the directory and store last uses.
    pub fn watch(&self, tasks: &Tasks) {
        self.shared.follower.watch(tasks);
        tasks.spawn_essential("store last uses", self.clone().store_uses_forever());
    }

    /// Returns the configuration.
    pub fn config(&self) -> &IdentityConfig {
        &self.shared.config
    }

    /// Returns the limits of changes.
    pub fn limits(&self) -> &Limits {
        &self.config().limits
    }

    /// Returns the last known directory, however old it is. Use it to display names, never to authorize.
    pub fn last_known(&self) -> Arc<Directory> {
        self.shared.follower.last_known()
    }

    /// Returns a directory with all changes whose barrier has returned. Needs no request while the lease runs.
    ///
    /// # Errors
    /// The root group does not reply.
    pub async fn current(&self) -> Result<Arc<Directory>, IdentityError> {
        Ok(self.shared.follower.current().await?)
    }

    /// Returns a directory with all changes that were committed before the call.
    ///
    /// # Errors
    /// The root group does not reply.
    pub async fn latest(&self) -> Result<Arc<Directory>, IdentityError> {
        Ok(self.shared.follower.latest().await?)
    }

    /// Like `latest`, for requests that are not authorized yet: they cause at most five updates per second.
    ///
    /// # Errors
    /// The root group does not reply.
    pub async fn refresh(&self) -> Result<Arc<Directory>, IdentityError> {
        Ok(self.shared.follower.refresh().await?)
    }

    /// Returns the identity that requests of a user have. A suspension is ignored.
    ///
    /// # Errors
    /// `Unreadable` if the user's account is not in `directory`.
    pub fn user_identity(
        &self,
        directory: &Directory,
        user: &User,
    ) -> Result<Identity, IdentityError> {
        self.resolver(directory).identity(Holder::User(user), None)
    }

    /// Like `user_identity`, but within the policy of one of the user's access keys.
    ///
    /// # Errors
    /// See `user_identity`.
    pub fn key_identity(
        &self,
        directory: &Directory,
        user: &User,
        access_key: &str,
    ) -> Result<Identity, IdentityError> {
        let mut resolver = self.resolver(directory);
        resolver.key_terms = user.key_terms.get(access_key);
        resolver.identity(Holder::User(user), None)
    }

    /// Returns the identity of a role, without the policies and tags of any session.
    ///
    /// # Errors
    /// `Unreadable` if the role's account is not in `directory`.
    pub fn role_identity(
        &self,
        directory: &Directory,
        role: &Role,
    ) -> Result<Identity, IdentityError> {
        self.resolver(directory).identity(Holder::Role(role), None)
    }

    /// Builds a directory of other accounts and records than the store's present ones, such as those in a backup.
    /// `accounts` are sorted by id.
    pub fn directory_of(
        &self,
        accounts: Vec<AccountEntry>,
        records: Vec<RecordChange>,
    ) -> Directory {
        let present = self.last_known();
        let mut directory = Directory::new(present.root.clone(), present.convention);
        let ids: Vec<_> = accounts
            .iter()
            .map(|entry| entry.account.id.clone())
            .collect();
        directory.apply_records(records);
        directory.set_accounts(Arc::new(Identities::new(Epoch::new(0), accounts)), &ids);
        directory
    }

    fn resolver<'a>(&'a self, directory: &'a Directory) -> Resolver<'a> {
        Resolver::new(
            directory,
            &self.shared.policies,
            &self.config().root.identity,
        )
    }

    /// Returns the providers of the cluster's keys.
    pub fn keys(&self) -> &Keys {
        &self.shared.keys
    }

    fn cluster_keys(&self) -> &ClusterKeys {
        self.shared.keys.cluster_keys()
    }

    fn now(&self) -> Timestamp {
        self.shared.meta.clock().now()
    }
}

impl fmt::Debug for IdentityService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IdentityService").finish_non_exhaustive()
    }
}
