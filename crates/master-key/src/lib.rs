//! Use and rotation of the master keys.
//!
//! A *secret* is the secret of an access key, or a version of a cluster key.
//!
//! No state of a rotation is stored. Each decision follows from the key ids in the stored secrets and in the
//! reports of the running processes:
//!
//! - A new secret is sealed with the first key that all processes have, so all of them can open it.
//! - Stored secrets are sealed again once all processes have the same key first. While their files differ,
//!   nothing is sealed again.
//! - A key is unused once it seals no secret, no process has had it first for a while, and the newest backups
//!   work without it. It may go only when no older point at any known place needs it either.
//!
//! The files of master keys are handled by `cairn_startup::keys`.
//!
//! # Modules
//!
//! - `secrets` lists and counts the stored secrets by their master key.
//! - `unreadable` finds the secrets that the keys of a process cannot open.
//! - `holders` compares the keys of the running processes, and chooses among them.
//! - `guard` keeps a metadata node with wrong keys from the work that needs them.
//! - `reseal` seals stored secrets again with the first key.
//! - `backups` decides whether the backups still need a key.

mod backups;
mod guard;
mod holders;
mod reseal;
mod secrets;
mod unreadable;

use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_cluster_client::reports::{ProcessList, ProcessReport, Role};
use cairn_cluster_client::{Accounts, Identities, MetaClient, Reports};
use cairn_crypto::{KeyId, KeyRing, MasterKey};
use cairn_types::encryption::ClusterKey;
use futures::future::BoxFuture;

pub use backups::Backups;
pub use backups::UnusedKeys;
pub use guard::{KeyGuard, StoreKeys, WrongKeys};
pub use holders::KeyHolders;
use secrets::access_keys;
pub use secrets::master_keys_of;
pub use secrets::{ClusterKeyList, SecretCounts, is_opened_by, secret_counts};
pub use unreadable::UnreadableKeys;

/// Pause between two attempts to choose the key for a new secret.
const CHOICE_INTERVAL: Duration = Duration::from_millis(500);

/// Maximum number of such attempts. They outlast the ten seconds that a new leader needs to list all
/// processes.
const CHOICE_ATTEMPTS: u32 = 30;

/// Master keys of this process, with access to the key ids of the other processes.
#[derive(Clone)]
pub struct MasterKeys {
    /// Keys of this process.
    pub ring: KeyRing,
    /// Source of the stored secrets.
    pub meta: MetaClient,
    /// Source of the other processes' key ids; `None` if this process runs all roles.
    pub reports: Option<Reports>,
    /// Whether secrets may be sealed even if these keys open none of the stored ones.
    pub replaces_lost_key: bool,
}

impl MasterKeys {
    /// Fails if there are secrets and these keys open none of them, because processes with the real master key
    /// could then not open new secrets. Always passes if `replaces_lost_key` is set.
    ///
    /// # Errors
    /// `Refused`, with the advice to restart with the real key.
    pub fn check(
        &self,
        identities: &Identities,
        cluster_keys: &[ClusterKey],
    ) -> Result<(), ChangeError> {
        match UnreadableKeys::of_wrong_key(Some(&self.ring), identities, cluster_keys) {
            Some(unreadable) if !self.replaces_lost_key => Err(ChangeError::Refused(format!(
                "the server {unreadable}: restart it with that master key, or with cluster.replace_lost_master_key if the \
                 key is lost"
            ))),
            _ => Ok(()),
        }
    }

    /// Returns the key for a new secret. Fails as `check` does, or if the running processes cannot be listed in
    /// time. With only one key, they are not listed.
    ///
    /// # Errors
    /// `Refused` or `Unavailable`.
    pub fn choose<'a>(
        &'a self,
        identities: &'a Identities,
    ) -> BoxFuture<'a, Result<MasterKey, ChangeError>> {
        Box::pin(async move {
            // The usual case needs no request, which matters when thousands of users are provisioned.
            if let [only] = self.ring.keys().as_slice()
                && access_keys(identities).any(|(_, id)| id == only.id())
            {
                return Ok(only.clone());
            }
            let cluster_keys = ClusterKeyList::new(self.meta.clone()).refresh().await?;
            self.check(identities, &cluster_keys)?;
            if let [only] = self.ring.keys().as_slice() {
                return Ok(only.clone());
            }
            let counts = secret_counts(identities, &cluster_keys);
            for _ in 0..CHOICE_ATTEMPTS {
                let chosen = self.holders().await.sealing_key(&self.ring.ids(), &counts);
                if let Some(key) = chosen.and_then(|id| self.ring.get(id)) {
                    return Ok(key);
                }
                tokio::time::sleep(CHOICE_INTERVAL).await;
            }
            let reason = "the key was not stored: the master keys of the other processes are not known yet; try again";
            Err(ChangeError::Unavailable(reason.to_owned()))
        })
    }

    /// Returns the running processes; an incomplete list if they are not known.
    async fn processes(&self) -> ProcessList {
        match &self.reports {
            Some(reports) => reports.list().await.unwrap_or_default(),
            None => ProcessList::default(),
        }
    }

    async fn holders(&self) -> KeyHolders {
        match &self.reports {
            Some(reports) => KeyHolders::listed(&reports.list().await.unwrap_or_default()),
            None => KeyHolders::alone(self.ring.ids()),
        }
    }
}

impl cairn_keys::MasterKeys for MasterKeys {
    fn ring(&self) -> &KeyRing {
        &self.ring
    }

    fn sealing_key(&self) -> BoxFuture<'_, Option<MasterKey>> {
        Box::pin(async {
            let identities = Accounts::new(self.meta.clone()).fetch().await.ok()?;
            self.choose(&identities).await.ok()
        })
    }

    fn is_shared(&self) -> BoxFuture<'_, Option<bool>> {
        Box::pin(async {
            let Some(reports) = &self.reports else {
                return Some(true);
            };
            let list = reports.list().await?;
            let own: Vec<u64> = self.ring.ids().into_iter().map(KeyId::to_u64).collect();
            Some(share_one_of(&reports_of(&list, Role::Gateway), &own))
        })
    }
}

/// Returns the reports of the processes with a role.
pub fn reports_of(list: &ProcessList, role: Role) -> Vec<ProcessReport> {
    let processes = list.processes.iter().filter(|one| one.role == role);
    processes.filter_map(|one| one.report.clone()).collect()
}

/// Whether all these processes have one of the master keys with the ids `keys`, and it is the same one.
pub fn share_one_of(processes: &[ProcessReport], keys: &[u64]) -> bool {
    let is_common = |id| processes.iter().all(|one| one.master_keys.contains(id));
    keys.iter().any(is_common)
}
