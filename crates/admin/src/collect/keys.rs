//! Checks that this process has the same master key and root keys as the rest of its cluster.

use std::net::SocketAddr;

use cairn_client::IdentityCache;
use cairn_kms::MasterKey;
use cairn_types::time::Timestamp;
use futures::future::join_all;
use tokio::time::timeout;

use super::STATUS_TIMEOUT;
use super::metadata::MetadataReport;
use crate::command::{AdminClient, Keys};
use crate::master_key::UnreadableKeys;
use crate::status::{Finding, FindingKind};

/// The master key and root keys of a process, and the data needed to check them against the cluster.
#[derive(Clone)]
pub struct KeyChecks {
    /// Name of the process in messages.
    pub process: String,
    /// Whether the process authenticates users. Other processes need no master key.
    pub serves_s3: bool,
    /// `None` if no master key is configured.
    pub master_key: Option<MasterKey>,
    /// Stored access keys, which the master key must decrypt.
    pub identities: IdentityCache,
    /// Keys of the root user.
    pub root: Keys,
    /// Region for signatures.
    pub region: String,
}

impl KeyChecks {
    /// Reports access keys that this process cannot decrypt.
    pub(super) async fn check_master_key(&self) -> Option<Finding> {
        if self.master_key.is_none() && !self.serves_s3 {
            return None;
        }
        let refreshed = timeout(STATUS_TIMEOUT, self.identities.refresh()).await;
        let identities = refreshed.ok().and_then(Result::ok);
        let identities = identities.unwrap_or_else(|| self.identities.last_known());
        let unreadable = UnreadableKeys::find(self.master_key.as_ref(), &identities)?;
        let message = format!(
            "{} {unreadable}: restart it with that master key; if the key is lost, replace these access keys",
            self.process
        );
        Some(FindingKind::MasterKey.about(&self.process, message))
    }

    /// Reports the metadata nodes that reject the root keys of this process. The metadata holds no root keys to
    /// compare with, so the check sends a signed request to the console of each node.
    pub(super) async fn check_root_keys(
        &self,
        metadata: &MetadataReport,
        now: Timestamp,
    ) -> Option<Finding> {
        let reachable = metadata.nodes().iter().filter(|node| node.replicas.is_ok());
        let checks = reachable.map(|node| async move {
            let console: SocketAddr = node.row.as_ref()?.admin_address.parse().ok()?;
            let client = AdminClient {
                consoles: vec![console],
                region: self.region.clone(),
                keys: self.root.clone(),
            };
            let is_rejected = timeout(STATUS_TIMEOUT, client.is_key_rejected(now)).await;
            is_rejected.ok()?.then(|| node.name())
        });
        let mut others: Vec<String> = join_all(checks).await.into_iter().flatten().collect();
        if others.is_empty() {
            return None;
        }
        others.sort_by_key(|name| super::name_order(name));
        let message = format!(
            "the root keys of {} differ from those of {}: start all processes with the same CAIRN_ROOT_ACCESS_KEY and \
             CAIRN_ROOT_SECRET_KEY",
            self.process,
            others.join(", ")
        );
        Some(FindingKind::RootKeysDiffer.about(&self.process, message))
    }
}
