//! Queries the metadata nodes for their replicas, and the root group for the chosen voters.

use std::collections::BTreeMap;

use cairn_admin_api::status::STATUS_TIMEOUT;
use cairn_admin_api::units::name_order;
use cairn_cluster_client::meta::{MetaIllness, NodeError};
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{MetaClient, WorkRecords};
use cairn_types::cluster::ChosenVoters;
use cairn_types::id::GroupId;
use futures::future::{BoxFuture, join_all};
use tokio::time::timeout;

use super::report::{MetaNodeReport, MetadataReport};

/// Queries all registered metadata nodes for their replicas. If none is registered, queries the nodes in the
/// client's list.
pub fn query_meta_nodes<'a>(
    meta: &'a MetaClient,
    layout: &'a Layout,
) -> BoxFuture<'a, MetadataReport> {
    Box::pin(async move {
        // Findings list the nodes in this order, and that of their ids is random.
        let mut on_record: Vec<_> = layout.topology().meta_nodes.iter().collect();
        on_record.sort_by_key(|row| name_order(&row.name));
        let mut nodes: Vec<_> = on_record
            .into_iter()
            .map(|row| (row.id, Some(row.clone())))
            .collect();
        if nodes.is_empty() {
            let mut known = meta.nodes();
            known.sort_unstable();
            nodes.extend(known.into_iter().map(|id| (id, None)));
        }
        let statuses = join_all(nodes.iter().map(|(id, _)| meta.node_status(*id))).await;
        let responses = statuses.iter().flatten();
        let illnesses: BTreeMap<_, _> = responses
            .flat_map(|status| status.ill_nodes.clone())
            .collect();
        let reports = nodes.into_iter().zip(statuses).map(|((id, row), status)| {
            let reported = status.as_ref().ok();
            let hangs = matches!(status, Err(NodeError::DiskHangs { .. }));
            MetaNodeReport {
                id,
                row,
                disk: reported.and_then(|status| status.disk.clone()),
                backup: reported.and_then(|status| status.backup.clone()),
                full_backup: reported
                    .and_then(|status| serde_json::from_slice(&status.full_backup).ok()),
                alerts: reported.and_then(|status| serde_json::from_slice(&status.alerts).ok()),
                settings: reported.and_then(|status| serde_json::from_slice(&status.settings).ok()),
                scrub: reported.and_then(|status| status.scrub.clone()),
                illness: (hangs.then_some(MetaIllness::DiskHangs)).or(illnesses.get(&id).copied()),
                replicas: status.map(|status| status.replicas),
            }
        });
        MetadataReport::new(reports.collect())
    })
}

/// Returns the operator's choice of voters; `None` if the root group does not respond in time.
pub fn chosen_voters(meta: &MetaClient) -> BoxFuture<'_, Option<ChosenVoters>> {
    Box::pin(async move {
        let records = WorkRecords::new(meta.clone());
        timeout(STATUS_TIMEOUT, records.chosen_voters())
            .await
            .ok()?
            .ok()
    })
}

/// Returns the root group and all data groups.
pub fn all_groups(layout: &Layout) -> impl Iterator<Item = GroupId> {
    let data = layout.topology().data_groups.iter().copied();
    std::iter::once(GroupId::ROOT).chain(data)
}
