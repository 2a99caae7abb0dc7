//! Cold tiers that the metadata nodes have in their settings. Does no I/O.

use cairn_admin_api::status::{Finding, FindingKind};
use cairn_census::tiers::mapped_tiers;
use cairn_cluster_client::reports::ProcessReport;
use cairn_cluster_client::topology::Layout;

use super::list::names_of;

/// Warns about each tier that a storage class is mapped to, but that a metadata node lacks.
pub(crate) fn check(layout: &Layout, meta_nodes: &[ProcessReport]) -> Vec<Finding> {
    let tiers = mapped_tiers(layout);
    let check_one =
        |tier| Some(FindingKind::TierMissing.about(tier, missing_tier(layout, tier, meta_nodes)?));
    tiers.into_iter().filter_map(check_one).collect()
}

/// Describes which metadata nodes lack a tier; `None` if all have it.
pub fn missing_tier(layout: &Layout, tier: &str, meta_nodes: &[ProcessReport]) -> Option<String> {
    let names = names_of(meta_nodes, |one| one.tiers.iter().all(|name| name != tier))?;
    let names = if layout.is_one_server() {
        "the server"
    } else {
        &names
    };
    let tier = tier.escape_debug();
    Some(format!(
        "tier {tier} is not configured on {names}: set tiers.{tier}.url and its keys with `cairn admin config set`"
    ))
}
