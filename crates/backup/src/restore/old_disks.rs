//! Disks of the original, to which restored metadata still refers.

use anyhow::Result;
use cairn_client::{Blobs, MetaClient, TopologyCache};
use cairn_types::cluster::Topology;
use cairn_types::id::BlobId;
use cairn_types::namespace::maintenance::MAX_RETIRED_GROUPS;
use cairn_types::namespace::{Control, MaintenanceMutation, RootMutation};
use cairn_types::storage_class::ClassTarget;

/// Number of freed blobs that are forgotten at a time.
const PAGE_LEN: u32 = 500;

/// Makes all new blobs go to the new disks.
pub(super) async fn avoid(
    meta: &MetaClient,
    topology: &TopologyCache,
    old: &Topology,
    show: fn(&str),
) -> Result<()> {
    for (&class, target) in &old.storage_classes {
        if matches!(target, ClassTarget::Pool(_)) {
            show(&format!(
                "The class {} is stored like STANDARD; `cairn admin storage-class set` maps it again.",
                class.name()
            ));
            meta.mutate_root(RootMutation::MapStorageClass {
                class,
                target: None,
            })
            .await?;
        }
    }
    let write_pool = topology.refresh().await?.topology().write_pool;
    let active = old
        .placement_groups
        .iter()
        .filter(|group| group.pool == write_pool && !group.is_retiring);
    for groups in active
        .map(|group| group.id)
        .collect::<Vec<_>>()
        .chunks(MAX_RETIRED_GROUPS)
    {
        let groups = groups.to_vec();
        let topology_epoch = topology.current().topology().epoch;
        meta.maintain(MaintenanceMutation::RetirePlacementGroups {
            groups,
            topology_epoch,
        })
        .await?;
        topology.refresh().await?;
    }
    Ok(())
}

/// Takes the original's disks out of the topology, unless blobs are left on them. Returns the number of such blobs.
pub(super) async fn remove(
    meta: &MetaClient,
    topology: &TopologyCache,
    old: &Topology,
) -> Result<u64> {
    let blobs = Blobs::new(meta.clone());
    let layout = topology.refresh().await?;
    let mut missing = 0;
    for group in old
        .placement_groups
        .iter()
        .filter_map(|group| layout.placement_group(group.id))
    {
        let before = missing;
        let mut starts: Vec<_> = old
            .data_groups
            .iter()
            .map(|data| BlobId::new(group.id, *data, 0, 0))
            .collect();
        while let Some(from) = starts.pop() {
            let (count, next) = blobs.count(from.group(), from).await?;
            missing += count;
            starts.extend(next);
        }
        if missing == before {
            meta.maintain(MaintenanceMutation::RemovePlacementGroup {
                group: group.id,
                epoch: group.epoch,
            })
            .await?;
        }
    }
    // All freed blobs were on the old disks.
    for &data in &old.data_groups {
        let mut after = None;
        while let page @ [.., last] = blobs.freed(data, after, PAGE_LEN).await?.as_slice() {
            blobs
                .forget(
                    data,
                    &page.iter().map(|freed| freed.blob).collect::<Vec<_>>(),
                )
                .await?;
            after = Some(last.clone());
        }
    }
    for disk in old.disks.iter().filter(|_| missing == 0) {
        meta.maintain(MaintenanceMutation::RetireDisk { disk: disk.id })
            .await?;
    }
    // The new disks have no shards of lost objects that the collector would have to leave.
    meta.maintain(MaintenanceMutation::SetControl(Control::CollectorOff(
        false,
    )))
    .await?;
    topology.refresh().await?;
    Ok(missing)
}
