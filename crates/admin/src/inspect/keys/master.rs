//! Checks that this process has the same master key and root keys as the rest of its cluster, and that its
//! other keys stay usable.

use std::net::SocketAddr;
use std::sync::Arc;

use cairn_client::reports::ProcessList;
use cairn_client::{Identities, IdentityCache};
use cairn_crypto::{KeyId, KeyRing};
use cairn_keys::{Keys, TokenTrouble};
use cairn_runtime::{Mutex, millis};
use cairn_s3::code::Code;
use cairn_types::encryption::ClusterKey;
use cairn_types::time::Timestamp;
use futures::future::{BoxFuture, join_all};
use tokio::net::lookup_host;
use tokio::time::timeout;

use crate::model::units::{name_order, span};

use super::metadata::MetadataReport;
use super::{Inspector, backup, unchecked};
use crate::Monitor;
use crate::master_key::{
    Backups, ClusterKeyList, KeyHolders, UnreadableKeys, UnusedKeys, master_keys_of, secret_counts,
};
use crate::model::status::{Finding, FindingKind, MasterKeyStatus, NodeRole, STATUS_TIMEOUT};
use crate::peer::{self, CommandError, PING, RESPONSE_TIMEOUT, Signer};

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

impl Monitor {
    /// Returns a task that renews Vault's token forever, and enters its state in the status; `None` if Vault is not
    /// configured.
    pub fn keep_vault_token(&self, keys: &Keys) -> Option<BoxFuture<'static, ()>> {
        let state = Arc::clone(&self.inspector.keys.vault_token);
        keys.keep_vault_token(Box::new(move |trouble| {
            if std::mem::replace(&mut *state.lock(), trouble).is_none()
                && let Some(trouble) = trouble
            {
                tracing::warn!(
                    reason = describe(trouble),
                    "the token for Vault must be replaced"
                );
            }
        }))
    }
}

impl Inspector {
    /// Returns the state of the master keys, and the findings about them and about Vault's token. `list` is `None`
    /// if this process runs all roles.
    pub(super) async fn check_keys(
        &self,
        list: Option<&ProcessList>,
        metadata: &MetadataReport,
    ) -> (Vec<MasterKeyStatus>, Vec<Finding>) {
        let (mut statuses, mut findings) = self.keys.check_master_keys(list).await;
        let server = self.server.as_ref().map(|server| server.borrow().clone());
        let mut views = metadata
            .nodes()
            .iter()
            .filter_map(|node| node.backup.as_ref());
        let writer = backup::writer(metadata).map(|(_, view)| view);
        let backups = Backups {
            metadata: writer.or_else(|| views.next()),
            full: server.as_ref().and_then(|server| server.backup.as_ref()),
        };
        let now_ms = self.meta.clock().now().as_millis();
        backups.hold_keys(&mut statuses, &self.keys.unused_keys, now_ms);
        findings.extend(backups.check_keys(&statuses));
        for directory in server.iter().flat_map(|server| &server.directories) {
            let warning = directory.master_key_warning.as_ref();
            findings.extend(
                warning.map(|text| FindingKind::MasterKeyCopy.about(&directory.path, text)),
            );
        }
        let name = server
            .as_ref()
            .map_or(self.keys.process.as_str(), |_| "the server");
        findings.extend(self.keys.check_vault_token(name));
        (statuses, findings)
    }
}

impl KeyChecks {
    /// Returns the role under which the status of a cluster lists this process.
    pub(crate) fn role(&self) -> NodeRole {
        if self.serves_s3 {
            NodeRole::Gateway
        } else {
            NodeRole::Meta
        }
    }

    /// Returns the state of the cluster's master keys, and reports stored keys that this process cannot
    /// decrypt. `list` is `None` if this process runs all roles.
    async fn check_master_keys(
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
            findings.extend(self.check_readable(&identities, &cluster_keys, &unheld));
            findings.extend(
                unheld
                    .iter()
                    .filter_map(|id| self.check_lost(*id, &cluster_keys)),
            );
            findings.extend((!is_current).then(unchecked::master_keys));
        }
        (holders.statuses(&counts, is_current), findings)
    }

    fn check_vault_token(&self, name: &str) -> Option<Finding> {
        let trouble = (*self.vault_token.lock())?;
        let kind = match trouble {
            TokenTrouble::Expiring(_) => FindingKind::VaultTokenExpiring,
            TokenTrouble::Rejected | TokenTrouble::Unreadable => FindingKind::VaultTokenRejected,
        };
        let message = format!(
            "{name} needs a new token for the objects with keys in Vault, because {}: put one into vault.token_file, \
             which needs no restart",
            describe(trouble)
        );
        Some(kind.about(&self.process, message))
    }

    /// Returns the ids of this process's master keys, newest first.
    pub(super) fn own_ids(&self) -> Vec<KeyId> {
        self.master_key.iter().flat_map(KeyRing::ids).collect()
    }

    /// Warns if objects may need a master key that no listed process has. This is not a problem, because versions
    /// of cluster keys are never removed, so the cluster would never be healthy again.
    fn check_lost(&self, id: KeyId, cluster_keys: &[ClusterKey]) -> Option<Finding> {
        let mut needed = cluster_keys.iter().flat_map(master_keys_of);
        (needed.any(|other| other == id) && !self.own_ids().contains(&id)).then(|| {
            let message = format!(
                "objects that were written under master key {id} cannot be read: if you find that key, add it to the key file \
                 as the last line"
            );
            FindingKind::MasterKeyLost.about(id, message)
        })
    }

    fn check_readable(
        &self,
        identities: &Identities,
        cluster_keys: &[ClusterKey],
        lost: &[KeyId],
    ) -> Option<Finding> {
        let ring = self.master_key.as_ref();
        let unreadable = UnreadableKeys::find(ring, identities, cluster_keys, lost)?;
        let message = format!(
            "{} {unreadable}: restart it with that master key; if the key is lost, {}",
            self.process,
            unreadable.remedy()
        );
        Some(FindingKind::MasterKey.about(&self.process, message))
    }

    /// Reports the metadata nodes that reject the root keys of this process. The metadata holds no root keys
    /// to compare with, so the check sends a signed request to the console of each node.
    pub(super) async fn check_root_keys(
        &self,
        metadata: &MetadataReport,
        now: Timestamp,
    ) -> Option<Finding> {
        let reachable = metadata.nodes().iter().filter(|node| node.replicas.is_ok());
        let checks = reachable.map(|node| async move {
            let asking = async {
                let row = node.row.as_ref()?;
                let console = console_of(&row.admin_address, &row.address).await?;
                let ping = peer::get(PING);
                let response = self.root.send(console, ping, now, RESPONSE_TIMEOUT).await;
                let Err(CommandError::Refused { text, .. }) = response else {
                    return Some(false);
                };
                // Other failures, such as clock skew, prove nothing about the keys.
                let codes = [Code::InvalidAccessKeyId, Code::SignatureDoesNotMatch];
                Some(codes.iter().any(|code| text.starts_with(code.name())))
            };
            let is_rejected = timeout(STATUS_TIMEOUT, asking).await;
            is_rejected.ok()??.then(|| node.name())
        });
        let mut others: Vec<String> = join_all(checks).await.into_iter().flatten().collect();
        if others.is_empty() {
            return None;
        }
        others.sort_by_key(|name| name_order(name));
        let message = format!(
            "the root keys of {} differ from those of {}: start all processes with the same CAIRN_ROOT_ACCESS_KEY and \
             CAIRN_ROOT_SECRET_KEY",
            self.process,
            others.join(", ")
        );
        Some(FindingKind::RootKeysDiffer.about(&self.process, message))
    }
}

fn describe(trouble: TokenTrouble) -> String {
    match trouble {
        TokenTrouble::Expiring(left) => {
            format!(
                "its token ends in {} and cannot be renewed",
                span(millis(left))
            )
        }
        TokenTrouble::Rejected => "its token has expired or was revoked".to_owned(),
        TokenTrouble::Unreadable => "it cannot read a token from its file".to_owned(),
    }
}

/// Resolves the console address of a node. Returns `None` if the console listens on loopback and the node may
/// be on another machine, because the address would then lead to a port of this machine.
pub(crate) async fn console_of(console: &str, address: &str) -> Option<SocketAddr> {
    // A founding member has no console address until it has registered.
    if console.is_empty() {
        return None;
    }
    let console = lookup_host(console).await.ok()?.next()?;
    if console.ip().is_loopback() || console.ip().is_unspecified() {
        let address = lookup_host(address).await.ok()?.next()?;
        return address.ip().is_loopback().then_some(console);
    }
    Some(console)
}
