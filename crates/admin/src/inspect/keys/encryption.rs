//! Conclusions from the settings that processes report: encryption at the gateways, and the tiers of the
//! metadata nodes. Does no I/O.

use std::collections::BTreeSet;

use cairn_client::reports::ProcessReport;
use cairn_client::topology::Layout;
use cairn_types::namespace::ENCRYPTION_VERSION;
use cairn_types::storage_class::StorageClass;

use crate::master_key::share_one_of;
use crate::model::status::{EncryptionStatus, Finding, FindingKind};
use crate::model::units::name_order;

/// Returns whether new objects are encrypted by default; `None` if no gateway runs. Warns if the gateways
/// differ, which no operator intends.
pub(super) fn encryption(
    format: u32,
    gateways: &[ProcessReport],
) -> Option<(EncryptionStatus, Option<Finding>)> {
    let first = gateways.first()?;
    let (reason, is_mixed) = if format < ENCRYPTION_VERSION {
        (
            format!("metadata format {ENCRYPTION_VERSION} is not active yet"),
            false,
        )
    } else if gateways.iter().all(|one| !one.is_encryption_enabled) {
        ("encryption.enabled is false".to_owned(), false)
    } else if gateways.iter().all(|one| one.master_keys.is_empty()) {
        ("no gateway has a master key".to_owned(), false)
    } else if !share_one_of(gateways, &first.master_keys) {
        ("the gateways have no master key in common".to_owned(), true)
    } else if let Some(names) = names_of(gateways, |one| !one.is_encryption_enabled) {
        (format!("encryption.enabled is false on {names}"), true)
    } else {
        (String::new(), false)
    };
    let finding = is_mixed.then(|| {
        let message = format!(
            "new objects may be stored unencrypted, because {reason}: configure all gateways alike"
        );
        FindingKind::EncryptionDiffers.about("", message)
    });
    let is_on = reason.is_empty();
    Some((EncryptionStatus { is_on, reason }, finding))
}

/// Warns about each tier that a storage class is mapped to, but that a metadata node lacks.
pub(super) fn check_tiers(layout: &Layout, meta_nodes: &[ProcessReport]) -> Vec<Finding> {
    let classes = StorageClass::ALL.into_iter();
    let tiers: BTreeSet<&str> = classes.filter_map(|class| layout.tier_of(class)).collect();
    let check = |tier| Some(FindingKind::TierMissing.about(tier, missing_tier(tier, meta_nodes)?));
    tiers.into_iter().filter_map(check).collect()
}

/// Describes which metadata nodes lack a tier; `None` if all have it.
pub(crate) fn missing_tier(tier: &str, meta_nodes: &[ProcessReport]) -> Option<String> {
    let names = names_of(meta_nodes, |one| one.tiers.iter().all(|name| name != tier))?;
    let tier = tier.escape_debug();
    Some(format!(
        "tier {tier} is not configured on {names}: add the section [tiers.{tier}] there, and restart"
    ))
}

/// Lists the names of the selected processes; `None` if there are none.
fn names_of(
    processes: &[ProcessReport],
    is_selected: impl Fn(&ProcessReport) -> bool,
) -> Option<String> {
    let selected = processes.iter().filter(|one| is_selected(one));
    let mut names: Vec<&str> = selected.map(|one| one.name.as_str()).collect();
    names.sort_by_key(|name| name_order(name));
    (!names.is_empty()).then(|| names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gateway(is_encryption_enabled: bool, keys: &[u64]) -> ProcessReport {
        ProcessReport {
            is_encryption_enabled,
            master_keys: keys.to_vec(),
            ..ProcessReport::default()
        }
    }

    #[test]
    fn encryption_is_on_only_if_all_gateways_encrypt_and_only_differences_cause_a_warning() {
        for (format, gateways, is_on, warns) in [
            (
                6,
                [gateway(true, &[2, 1]), gateway(true, &[1])],
                true,
                false,
            ),
            (5, [gateway(true, &[1]), gateway(false, &[1])], false, false),
            (6, [gateway(true, &[]), gateway(true, &[])], false, false),
            (6, [gateway(false, &[1]), gateway(false, &[])], false, false),
            (6, [gateway(true, &[1]), gateway(true, &[])], false, true),
            (6, [gateway(true, &[1]), gateway(true, &[2])], false, true),
            (6, [gateway(true, &[1]), gateway(false, &[1])], false, true),
        ] {
            let (status, finding) = encryption(format, &gateways).unwrap();
            assert_eq!(
                (status.is_on, finding.is_some()),
                (is_on, warns),
                "{gateways:?}"
            );
        }
    }
}
