//! Decides by its status what a running server needs. Does no I/O.

use cairn_admin_api::status::{Finding, FindingKind};
use cairn_startup::keys::master_key::remedy_for_key_file;

/// Problems that only a new start, or work on the files before it, can end.
const NEEDING_FILES: [FindingKind; 6] = [
    FindingKind::NoLeader,
    FindingKind::MetadataDamaged,
    FindingKind::ReplicaStopped,
    FindingKind::MetaNodeUnreachable,
    FindingKind::HistoriesDiffer,
    FindingKind::UnreadableBlobs,
];

/// First step for a running server.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Treatment {
    /// The server keeps running.
    Continue,
    /// The server has to write its key file, which is unusable for this reason.
    SaveKey(String),
    /// The server has to stop, for these reasons.
    Examine(Vec<String>),
    /// The server would have to stop, but must not, for this reason.
    Refuse(String),
}

/// Chooses the first step. `key_error` is the reason why a restart would not find the master key.
pub(super) fn treat(findings: &[Finding], key_error: Option<&str>, has_point: bool) -> Treatment {
    // The finding about the key file may show before `key_error` does.
    let remedy = format!("; {}", remedy_for_key_file(""));
    let mut reported = findings
        .iter()
        .filter_map(|finding| finding.message.strip_suffix(&remedy));
    if let Some(reason) = key_error.or_else(|| reported.next()) {
        return Treatment::SaveKey(reason.to_owned());
    }
    // The backup on the disks also fails if it has changes that the metadata has lost.
    let needs_files = |finding: &&Finding| {
        finding.is_among(&NEEDING_FILES)
            || (finding.is_among(&[FindingKind::BackupFailing])
                && finding.message.contains("`cairn recover`"))
    };
    let problems = findings.iter().filter(needs_files);
    let mut reasons: Vec<_> = problems
        .map(|finding| format!("The status reports: {}", cause(finding)))
        .collect();
    if has_point {
        reasons.push("The server runs, and a backup is to take the place of its store.".to_owned());
    }
    if reasons.is_empty() {
        return Treatment::Continue;
    }
    let is_blocking = |finding: &&Finding| finding.is_among(&[FindingKind::RestartBlocked]);
    match findings.iter().find(is_blocking) {
        Some(blocking) => Treatment::Refuse(format!(
            "the server would not start again: {}",
            blocking.message
        )),
        None => Treatment::Examine(reasons),
    }
}

/// Returns a finding without its cure, which may be this very command.
fn cause(finding: &Finding) -> &str {
    finding
        .advice
        .as_ref()
        .map_or(finding.cause(), |advice| &advice.cause)
}

#[cfg(test)]
mod tests {
    use FindingKind::{BackupFailing, DiskMissing, MetadataDamaged, Quiet, RestartBlocked};

    use super::*;

    #[test]
    fn server_stops_only_if_that_helps_and_it_can_start_again() {
        let examine = || Treatment::Examine(vec!["The status reports: cause".to_owned()]);
        let refuse = Treatment::Refuse("the server would not start again: cause".to_owned());
        let save = Treatment::SaveKey("gone".to_owned());
        let cases: [(&[FindingKind], _, _); 6] = [
            (&[], None, Treatment::Continue),
            (
                &[DiskMissing, Quiet, BackupFailing],
                None,
                Treatment::Continue,
            ),
            (&[RestartBlocked], None, Treatment::Continue),
            (&[DiskMissing, MetadataDamaged], None, examine()),
            (&[MetadataDamaged, RestartBlocked], None, refuse),
            (&[MetadataDamaged, RestartBlocked], Some("gone"), save),
        ];
        for (kinds, key_error, treatment) in cases {
            let findings: Vec<_> = kinds.iter().map(|kind| kind.about_store("cause")).collect();
            assert_eq!(treat(&findings, key_error, false), treatment, "{kinds:?}");
        }
        assert!(matches!(treat(&[], None, true), Treatment::Examine(_)));
        let early = RestartBlocked.about_store(format!("gone; {}", remedy_for_key_file("")));
        assert_eq!(
            treat(&[early], None, false),
            Treatment::SaveKey("gone".to_owned())
        );
    }
}
