//! Decides by its status what a running server needs. Does no I/O.

use cairn_admin_api::status::{Finding, FindingKind, ServerStatus, Subject};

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

/// Chooses the first step.
pub(super) fn treat(findings: &[Finding], server: &ServerStatus, has_point: bool) -> Treatment {
    if let Some(reason) = &server.master_key_error {
        return Treatment::SaveKey(reason.clone());
    }
    let is_of_backup_on_disks = |finding: &Finding| {
        finding.is_among(&[FindingKind::BackupFailing, FindingKind::BackupMissing])
            && finding.subject == Subject::Store
    };
    let needs_files = |finding: &&Finding| {
        finding.is_among(&NEEDING_FILES)
            || (server.is_backup_ahead && is_of_backup_on_disks(finding))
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
            let server = ServerStatus {
                master_key_error: key_error.map(str::to_owned),
                ..ServerStatus::default()
            };
            assert_eq!(treat(&findings, &server, false), treatment, "{kinds:?}");
        }
        let mut server = ServerStatus::default();
        assert!(matches!(treat(&[], &server, true), Treatment::Examine(_)));
        server.is_backup_ahead = true;
        let failing = BackupFailing.about_store("cause");
        assert_eq!(treat(&[failing], &server, false), examine());
    }
}
