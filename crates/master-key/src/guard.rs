//! Decides whether a metadata node may do the work for the whole store that needs the master key, such as a backup.
//!
//! A gateway or a single server with a wrong key does not start. A metadata node does, because its vote needs no key.

use std::collections::BTreeSet;

use cairn_admin_api::ChangeError;
use cairn_cluster_client::IdentityCache;
use cairn_cluster_client::reports::{ListedProcess, ProcessList, Role};
use cairn_crypto::KeyId;
use cairn_types::id::NodeId;
use futures::future::BoxFuture;

use super::{ClusterKeyList, MasterKeys, SecretCounts, secret_counts};

/// Master keys of which a process must have one to open the store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoreKeys(BTreeSet<KeyId>);

/// Check of a metadata node's keys against its cluster. The default permits everything, for a single server.
#[derive(Clone, Default)]
pub struct KeyGuard(Option<(MasterKeys, IdentityCache)>);

impl StoreKeys {
    /// Returns the keys that seal secrets. In a store without secrets, those of the gateways count, which will seal
    /// the first ones.
    pub fn of(counts: &SecretCounts, list: &ProcessList) -> Self {
        if !counts.is_empty() {
            return Self(counts.keys().copied().collect());
        }
        let processes = list.processes.iter();
        let gateways = processes.filter(|process| process.role == Role::Gateway);
        Self(gateways.flat_map(keys_of).collect())
    }

    /// Returns one of the store's keys if `own` has none of them.
    pub fn lacking_in(&self, own: &[KeyId]) -> Option<KeyId> {
        let first = self.0.first().copied();
        first.filter(|_| !own.iter().any(|id| self.0.contains(id)))
    }

    /// Returns the running processes that have one of these keys.
    fn holders<'a>(&'a self, list: &'a ProcessList) -> impl Iterator<Item = &'a ListedProcess> {
        let processes = list.processes.iter();
        processes.filter(|process| keys_of(process).any(|id| self.0.contains(&id)))
    }
}

/// Finding of [`KeyGuard::examine`] that the keys of this node do not open the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrongKeys {
    /// One of the store's keys.
    pub needed: KeyId,
    /// Running metadata nodes whose keys do open it.
    pub successors: BTreeSet<NodeId>,
}

impl KeyGuard {
    /// Creates the guard of a process with these keys, without any request.
    pub fn new(keys: Option<&MasterKeys>) -> Self {
        let in_cluster = keys.filter(|keys| keys.reports.is_some());
        Self(in_cluster.map(|keys| (keys.clone(), IdentityCache::new(keys.meta.clone()))))
    }

    /// Compares the keys with the present secrets and processes; `None` if they open the store. Cost: three queries
    /// of the root group, and all accounts if they have changed.
    ///
    /// # Errors
    /// `Unavailable` if the root group does not reply.
    pub fn examine(&self) -> BoxFuture<'_, Result<Option<WrongKeys>, ChangeError>> {
        Box::pin(async move {
            let Some((keys, identities)) = &self.0 else {
                return Ok(None);
            };
            let identities = identities.refresh().await?;
            let cluster_keys = ClusterKeyList::new(keys.meta.clone()).refresh().await?;
            let counts = secret_counts(&identities, &cluster_keys);
            let list = keys.processes().await;
            Ok(judge(
                &keys.ring.ids(),
                keys.replaces_lost_key,
                &counts,
                &list,
            ))
        })
    }

    /// Fails unless the keys are known to open the store. Call it before each piece of work.
    ///
    /// # Errors
    /// `Refused` for wrong keys, or `Unavailable`.
    pub async fn check(&self) -> Result<(), ChangeError> {
        match self.examine().await? {
            None => Ok(()),
            Some(WrongKeys { needed, .. }) => Err(ChangeError::Refused(format!(
                "the leader of group 0 does not have master key {needed}, so it writes and deletes no backup: restart \
                 it with that key"
            ))),
        }
    }

    /// Returns the keys that this node lacks, and with which other processes encrypt; `None` while not all processes
    /// are known. Any other key that this node lacks was retired or is lost.
    pub fn foreign_keys(&self) -> BoxFuture<'_, Option<BTreeSet<KeyId>>> {
        Box::pin(async move {
            let Some((keys, _)) = &self.0 else {
                return Some(BTreeSet::new());
            };
            let list = keys.processes().await;
            let own = keys.ring.ids();
            let processes = list.processes.iter();
            let first_keys = processes.filter_map(|process| keys_of(process).next());
            let foreign = first_keys.filter(|id| !own.contains(id)).collect();
            list.is_complete.then_some(foreign)
        })
    }
}

fn judge(
    own: &[KeyId],
    replaces_lost_key: bool,
    counts: &SecretCounts,
    list: &ProcessList,
) -> Option<WrongKeys> {
    let of_store = StoreKeys::of(counts, list);
    let needed = of_store.lacking_in(own)?;
    // A key that a running process has is not lost, whatever the setting claims.
    if replaces_lost_key && of_store.holders(list).next().is_none() {
        return None;
    }
    let holders = of_store.holders(list);
    let nodes = holders.filter(|process| process.role == Role::Meta);
    Some(WrongKeys {
        needed,
        successors: nodes.map(|process| process.node).collect(),
    })
}

/// Returns the ids of the keys that a process has reported, newest first.
fn keys_of(process: &ListedProcess) -> impl Iterator<Item = KeyId> {
    let ids = process.report.iter().flat_map(|report| &report.master_keys);
    ids.copied().map(KeyId::from_u64)
}

#[cfg(test)]
mod tests {
    use cairn_cluster_client::reports::ProcessReport;

    use super::*;

    const RIGHT: KeyId = KeyId::from_u64(1);
    const OTHER: KeyId = KeyId::from_u64(2);

    /// Returns a list of processes with one key each, whose node ids begin with 1.
    fn list(processes: &[(Role, KeyId)]) -> ProcessList {
        let listed = (1..)
            .zip(processes)
            .map(|(node, (role, key))| ListedProcess {
                node: NodeId::new(node),
                role: *role,
                report: Some(ProcessReport {
                    master_keys: vec![key.to_u64()],
                    ..ProcessReport::default()
                }),
                is_caller: false,
            });
        ProcessList {
            processes: listed.collect(),
            ..ProcessList::default()
        }
    }

    #[test]
    fn only_metadata_nodes_with_a_key_of_the_store_succeed_one_without() {
        let list = list(&[
            (Role::Meta, OTHER),
            (Role::Meta, RIGHT),
            (Role::Gateway, RIGHT),
        ]);
        let expected = WrongKeys {
            needed: RIGHT,
            successors: [NodeId::new(2)].into(),
        };
        for counts in [SecretCounts::from([(RIGHT, 1)]), SecretCounts::new()] {
            assert_eq!(
                judge(&[OTHER], false, &counts, &list),
                Some(expected.clone())
            );
            assert_eq!(
                judge(&[OTHER], true, &counts, &list),
                Some(expected.clone())
            );
            assert_eq!(judge(&[OTHER, RIGHT], false, &counts, &list), None);
        }
    }

    #[test]
    fn any_key_opens_an_empty_store_or_replaces_one_that_nobody_has() {
        let list = list(&[(Role::Meta, OTHER)]);
        assert_eq!(judge(&[OTHER], false, &SecretCounts::new(), &list), None);
        let counts = SecretCounts::from([(RIGHT, 1)]);
        assert!(judge(&[OTHER], false, &counts, &list).is_some());
        assert_eq!(judge(&[OTHER], true, &counts, &list), None);
    }
}
