//! Checks that this process has the master keys that seal the cluster's secrets.

use std::sync::Arc;

use cairn_admin_api::peer::Signer;
use cairn_admin_api::status::{
    Finding, FindingKind, MasterKeyStatus, NodeRole, STATUS_TIMEOUT, Subject,
};
use cairn_cluster_client::reports::ProcessList;
use cairn_cluster_client::{Identities, IdentityCache};
use cairn_crypto::{KeyId, KeyRing};
use cairn_keys::TokenTrouble;
use cairn_master_key::{
    ClusterKeyList, KeyHolders, StoreKeys, UnreadableKeys, UnusedKeys, master_keys_of,
    secret_counts,
};
use cairn_runtime::Mutex;
use cairn_types::encryption::ClusterKey;
use tokio::time::timeout;

use crate::inspect::unchecked;

/// The master key and root keys of a process, and the data needed to check them against the cluster.
#[derive(Clone)]
pub struct KeyChecks {
    /// Name of the process in messages.
    pub process: String,
    /// Whether the process authenticates users. Other processes need no master key.
    pub serves_s3: bool,
    /// `None` if no master key is configured.
    pub master_key: Option<KeyRing>,
    /// Stored access keys, which the master key must decrypt.
    pub identities: IdentityCache,
    /// Stored cluster keys, which the master key must decrypt.
    pub cluster_keys: ClusterKeyList,
    /// Keys of the root user.
    pub root: Signer,
    /// Master keys that wait for the backups.
    pub unused_keys: UnusedKeys,
    /// State of this process's token for Vault.
    pub vault_token: Arc<Mutex<Option<TokenTrouble>>>,
}

impl KeyChecks {
    /// Returns the role under which the status of a cluster lists this process.
    pub fn role(&self) -> NodeRole {
        if self.serves_s3 {
            NodeRole::Gateway
        } else {
            NodeRole::Meta
        }
    }

    /// Returns the state of the cluster's master keys, and reports stored keys that this process cannot
    /// decrypt. `list` is `None` if this process runs all roles.
    pub(crate) async fn check_master_keys(
        &self,
        list: Option<&ProcessList>,
    ) -> (Vec<MasterKeyStatus>, Vec<Finding>) {
        let (identities, cluster_keys) = futures::join!(
            timeout(STATUS_TIMEOUT, self.identities.refresh()),
            timeout(STATUS_TIMEOUT, self.cluster_keys.refresh()),
        );
        let identities = identities.ok().and_then(Result::ok);
        let cluster_keys = cluster_keys.ok().and_then(Result::ok);
        let is_current = identities.is_some() && cluster_keys.is_some();
        let identities = identities.unwrap_or_else(|| self.identities.last_known());
        let cluster_keys = cluster_keys.unwrap_or_else(|| self.cluster_keys.last_known());
        let holders = list.map_or_else(|| KeyHolders::alone(self.own_ids()), KeyHolders::listed);
        let counts = secret_counts(&identities, &cluster_keys);
        let ids = counts.keys().copied();
        let unheld: Vec<KeyId> = ids.filter(|id| !holders.is_held(*id)).collect();
        let mut findings = Vec::new();
        if self.master_key.is_some() || self.serves_s3 {
            let is_in_cluster = list.is_some();
            findings.extend(self.check_readable(
                is_in_cluster,
                &identities,
                &cluster_keys,
                &unheld,
            ));
            if let Some(list) = list.filter(|_| counts.is_empty() && is_current && !self.serves_s3)
            {
                findings.extend(self.check_shared(&StoreKeys::of(&counts, list)));
            }
            findings.extend(
                unheld
                    .iter()
                    .filter_map(|id| self.check_lost(*id, &cluster_keys)),
            );
            findings.extend((!is_current).then(unchecked::master_keys));
        }
        (holders.statuses(&counts, is_current), findings)
    }

    /// Returns the ids of this process's master keys, newest first.
    pub(crate) fn own_ids(&self) -> Vec<KeyId> {
        self.master_key.iter().flat_map(KeyRing::ids).collect()
    }

    /// Warns if objects may need a master key that no listed process has. This is not a problem, because versions
    /// of cluster keys are never removed, so the cluster would never be healthy again.
    fn check_lost(&self, id: KeyId, cluster_keys: &[ClusterKey]) -> Option<Finding> {
        let mut needed = cluster_keys.iter().flat_map(master_keys_of);
        (needed.any(|other| other == id) && !self.own_ids().contains(&id)).then(|| {
            let message = format!("objects that were written under master key {id} cannot be read");
            FindingKind::MasterKeyLost
                .about(id.to_string(), message)
                .cure("if you find that key, add it to the key file as the last line")
        })
    }

    /// Reports a metadata node that has none of the gateways' keys, in a store that has no secret to try them on.
    fn check_shared(&self, of_gateways: &StoreKeys) -> Option<Finding> {
        let needed = of_gateways.lacking_in(&self.own_ids())?;
        let name = &self.process;
        let cause =
            format!("metadata node {name} does not have master key {needed} of the gateways");
        let finding = FindingKind::MasterKey.about(name, cause);
        Some(
            finding
                .cure("give all processes the same master key, and restart those that you change"),
        )
    }

    fn check_readable(
        &self,
        is_in_cluster: bool,
        identities: &Identities,
        cluster_keys: &[ClusterKey],
        lost: &[KeyId],
    ) -> Option<Finding> {
        let ring = self.master_key.as_ref();
        let unreadable = UnreadableKeys::find(ring, identities, cluster_keys, lost)?;
        let name = &self.process;
        let (subject, title) = match (is_in_cluster, self.serves_s3) {
            (false, _) => (name.into(), "the server".to_owned()),
            (true, true) => (Subject::Gateway(name.clone()), name.clone()),
            (true, false) => (name.into(), format!("metadata node {name}")),
        };
        let finding = FindingKind::MasterKey.about(subject, format!("{title} {unreadable}"));
        let remedy = unreadable.remedy();
        Some(finding.cure(format!(
            "restart it with that master key; if the key is lost, {remedy}"
        )))
    }
}
