//! Encryption of new objects, from the settings that the gateways report. Does no I/O.

use cairn_admin_api::status::{EncryptionStatus, Finding, FindingKind};
use cairn_cluster_client::reports::ProcessReport;
use cairn_master_key::share_one_of;

use crate::inspect::processes::list::names_of;

const REFUSED: &str = "uploads may be refused";
const UNENCRYPTED: &str = "new objects may be stored unencrypted";

/// Returns whether new objects are encrypted by default; `None` if no gateway runs. Warns if the gateways
/// differ or cannot encrypt, which no operator intends.
pub(crate) fn check(gateways: &[ProcessReport]) -> Option<(EncryptionStatus, Option<Finding>)> {
    let first = gateways.first()?;
    let (reason, harm) = if gateways.iter().all(|one| !one.is_encryption_enabled) {
        ("encryption.enabled is false".to_owned(), None)
    } else if gateways.iter().all(|one| one.master_keys.is_empty()) {
        ("no gateway has a master key".to_owned(), Some(REFUSED))
    } else if !share_one_of(gateways, &first.master_keys) {
        (
            "the gateways have no master key in common".to_owned(),
            Some(REFUSED),
        )
    } else if let Some(names) = names_of(gateways, |one| !one.is_encryption_enabled) {
        (
            format!("encryption.enabled is false on {names}"),
            Some(UNENCRYPTED),
        )
    } else {
        (String::new(), None)
    };
    let finding = harm.map(|harm| {
        FindingKind::EncryptionDiffers
            .about_store(format!("{harm}, because {reason}"))
            .cure("give all gateways the same master key, and the same encryption.enabled")
    });
    let is_on = reason.is_empty();
    Some((EncryptionStatus { is_on, reason }, finding))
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
    fn encryption_is_on_only_if_all_gateways_encrypt_and_only_mistakes_cause_a_warning() {
        for (gateways, is_on, warns) in [
            ([gateway(true, &[2, 1]), gateway(true, &[1])], true, false),
            ([gateway(true, &[]), gateway(true, &[])], false, true),
            ([gateway(false, &[1]), gateway(false, &[])], false, false),
            ([gateway(true, &[1]), gateway(true, &[])], false, true),
            ([gateway(true, &[1]), gateway(true, &[2])], false, true),
            ([gateway(true, &[1]), gateway(false, &[1])], false, true),
        ] {
            let (status, finding) = check(&gateways).unwrap();
            assert_eq!(
                (status.is_on, finding.is_some()),
                (is_on, warns),
                "{gateways:?}"
            );
        }
    }
}
