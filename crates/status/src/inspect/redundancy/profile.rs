//! Hint at an erasure profile that suits the disks of a cluster better. Does no I/O.

use cairn_admin_api::status::ClusterStatus;
use cairn_admin_api::units::counted;
use cairn_census::profiles::{self, Improvement, Protection};
use cairn_cluster_client::reports::ProcessReport;
use cairn_cluster_client::topology::Layout;
use cairn_types::id::DiskId;

/// Origin of the profile of a cluster's write pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProfileOrigin {
    /// No running metadata node has the setting `pool.profile`.
    Automatic,
    /// A metadata node has that setting, and would undo any other choice.
    Setting,
}

impl ProfileOrigin {
    /// Reads the reports of the metadata nodes; `None` if there are none, or one lacks the flag.
    pub fn of(meta_nodes: &[ProcessReport]) -> Option<Self> {
        let flags = meta_nodes.iter().map(|node| node.has_fixed_profile);
        let flags: Vec<bool> = flags.collect::<Option<_>>()?;
        let is_fixed = flags.into_iter().max()?;
        Some(if is_fixed {
            Self::Setting
        } else {
            Self::Automatic
        })
    }
}

/// Returns the hint with the way to a better profile, if there is one.
pub(crate) fn hint(
    status: &ClusterStatus,
    layout: &Layout,
    meta_nodes: &[ProcessReport],
) -> Option<String> {
    let origin = ProfileOrigin::of(meta_nodes)?;
    let in_service = status.disks.iter().filter(|disk| disk.is_in_service());
    let in_service: Vec<DiskId> = in_service.map(|disk| disk.disk).collect();
    let Improvement { current, better } = profiles::improvement(layout, &in_service)?;
    let takes_more_space = better.space_percent() > current.space_percent();
    let new = better.profile;
    let way = match origin {
        ProfileOrigin::Automatic => format!(
            "`cairn admin convert --all --profile {new}` switches to it, and re-encodes the older objects"
        ),
        // The operator has weighed space against protection already.
        ProfileOrigin::Setting if takes_more_space => return None,
        ProfileOrigin::Setting => format!(
            "set pool.profile (in Helm, storage.profile) to {new} on all metadata nodes and restart them; \
             `cairn admin convert --all` then re-encodes the older objects"
        ),
    };
    let old = current.profile;
    let gain = if losses(better) == losses(current) {
        format!("protect as well as {old}, in less space")
    } else {
        let price = if takes_more_space {
            ", in more space"
        } else {
            ""
        };
        format!(
            "survive the loss of {}{price}, whereas {old} survives that of {}",
            losses(better),
            losses(current)
        )
    };
    Some(format!("the profile {new} would {gain}: {way}"))
}

fn losses(protection: Protection) -> String {
    let disks = counted(protection.profile.m() as u64, "storage disk");
    format!("{disks} or {}", counted(protection.nodes as u64, "node"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origin_is_known_only_if_all_metadata_nodes_report_it() {
        for (flags, expected) in [
            (&[][..], None),
            (&[Some(false), None], None),
            (&[Some(false), Some(false)], Some(ProfileOrigin::Automatic)),
            (&[Some(false), Some(true)], Some(ProfileOrigin::Setting)),
        ] {
            let reports = flags.iter().map(|flag| ProcessReport {
                has_fixed_profile: *flag,
                ..ProcessReport::default()
            });
            assert_eq!(ProfileOrigin::of(&reports.collect::<Vec<_>>()), expected);
        }
    }
}
