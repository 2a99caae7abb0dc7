//! Findings that processes report about themselves: obstacles to a restart, settings that are not loaded, and
//! certificates that end. Does no I/O.

use cairn_admin_api::printable;
use cairn_admin_api::status::{CertificateStatus, Finding, FindingKind, NodeRole, Subject};
use cairn_admin_api::units::{Seconds, Time};
use cairn_cluster_client::reports::{ProcessList, ProcessReport, ReportedCertificate, Role};
use cairn_types::time::Timestamp;

use super::own_findings::subject_of;
use crate::inspect::settings;

const DAY_SECONDS: u64 = 86_400;

/// Setting of the certificate between roles.
const ROLE_CERTIFICATE: &str = "tls.certificate_file";

/// Age of a certificate after which its round of the replacement of the CA counts as interrupted. A new certificate
/// is backdated by one hour.
const ROUND_SECONDS_MAX: u64 = 2 * 3_600;

/// Process that has checked itself.
struct CheckedProcess<'a> {
    /// `None` for a single server.
    role: Option<Role>,
    report: &'a ProcessReport,
}

/// Returns the findings of all processes. `own` is the present report of this process, whose entry in `list` may be
/// older. `list` is `None` if this process runs all roles.
pub(crate) fn check(
    own: &ProcessReport,
    own_role: Role,
    list: Option<&ProcessList>,
    now: Timestamp,
) -> Vec<Finding> {
    let processes = list.iter().flat_map(|list| &list.processes);
    let others = processes.filter(|process| !process.is_caller);
    let others = others.filter_map(|process| {
        Some(CheckedProcess {
            role: Some(process.role),
            report: process.report.as_ref()?,
        })
    });
    let own = CheckedProcess {
        role: list.map(|_| own_role),
        report: own,
    };
    let mut findings = Vec::new();
    let mut rounds_begun = Vec::new();
    for process in others.chain([own]) {
        findings.extend(process.check_restart());
        findings.extend(process.check_edit());
        findings.extend(process.check_settings());
        for certificate in &process.report.certificates {
            findings.extend(process.check_certificate(certificate, now));
            if certificate.is_between_authorities {
                rounds_begun.push(certificate.not_before);
            }
        }
    }
    let last_round = rounds_begun.into_iter().max();
    if last_round.is_some_and(|begun| now.as_secs().saturating_sub(begun) > ROUND_SECONDS_MAX) {
        findings.push(interrupted_replacement());
    }
    findings
}

fn interrupted_replacement() -> Finding {
    let message = "the replacement of the CA is not finished: processes still accept certificates of the old one";
    FindingKind::CertificateRenewalDue
        .about(Subject::Store, message)
        .cure("to resume, run `cairn admin rotate authority` on your computer")
}

/// Returns the certificate that each running process shows to the other roles; `None` unless all processes are known.
pub(crate) fn certificates(list: Option<&ProcessList>) -> Option<Vec<CertificateStatus>> {
    let processes = list.filter(|list| list.is_complete)?.processes.iter();
    let statuses = processes.map(|process| {
        let mut reported = process
            .report
            .iter()
            .flat_map(|report| &report.certificates);
        let between_roles = reported.find(|certificate| certificate.id != 0);
        CertificateStatus {
            process: process.name(),
            role: match process.role {
                Role::Gateway => NodeRole::Gateway,
                Role::Meta => NodeRole::Meta,
                Role::Storage => NodeRole::Storage,
            },
            id: between_roles.map(|certificate| CertificateStatus::id_text(certificate.id)),
        }
    });
    Some(statuses.collect())
}

/// Returns a warning for the last 30 days of a certificate, and a problem for the last 7. For a short lifetime, the
/// limits are a quarter and a tenth of it, because cert-manager and Certbot renew when a third is left.
pub(super) fn certificate_finding(
    certificate: &ReportedCertificate,
    now: Timestamp,
) -> Option<FindingKind> {
    let lifetime = certificate.not_after.saturating_sub(certificate.not_before);
    let left = certificate.not_after.saturating_sub(now.as_secs());
    if left <= (lifetime / 10).min(7 * DAY_SECONDS) {
        Some(FindingKind::CertificateExpiring)
    } else if left <= (lifetime / 4).min(30 * DAY_SECONDS) {
        Some(FindingKind::CertificateRenewalDue)
    } else {
        None
    }
}

impl CheckedProcess<'_> {
    fn check_restart(&self) -> Option<Finding> {
        let obstacle = &self.report.restart_obstacle;
        (!obstacle.is_empty()).then(|| {
            let title = self.title();
            let obstacle = printable::line(obstacle);
            let message = format!("{title} could not start again: {obstacle}");
            FindingKind::RestartBlocked.about(self.subject(), message)
        })
    }

    fn check_edit(&self) -> Option<Finding> {
        let edit = &self.report.unloaded_edit;
        (!edit.is_empty()).then(|| {
            let title = self.title();
            let cause = format!(
                "{title} has not loaded the changes in {}",
                printable::line(edit)
            );
            let finding = FindingKind::ConfigNotLoaded.about(self.subject(), cause);
            finding.cure("restart it, or undo the changes")
        })
    }

    fn check_settings(&self) -> Option<Finding> {
        let fault = &self.report.settings_fault;
        let kind = FindingKind::ConfigNotLoaded;
        (!fault.is_empty()).then(|| settings::unusable(kind, self.subject(), &self.title(), fault))
    }

    fn check_certificate(
        &self,
        certificate: &ReportedCertificate,
        now: Timestamp,
    ) -> Option<Finding> {
        let kind = certificate_finding(certificate, now)?;
        let left = certificate.not_after.saturating_sub(now.as_secs());
        let end = if left == 0 {
            let end_ms = certificate.not_after.saturating_mul(1000);
            format!("expired at {}", Time(end_ms))
        } else {
            format!("expires in {}", Seconds(left))
        };
        let title = self.title();
        let setting = &certificate.setting;
        let remedy = self.renewal(setting);
        let message = format!("the certificate in {setting} of {title} {end}");
        Some(kind.about(self.subject(), message).cure(remedy))
    }

    fn renewal(&self, setting: &str) -> String {
        let name = &self.report.name;
        match self.role {
            Some(role) if setting == ROLE_CERTIFICATE => format!(
                "run `cairn admin rotate certificates` on your computer, or install the files of \
                 `cairn admin ca issue --directory CA_DIRECTORY --role {} --node {name}`",
                role.name()
            ),
            _ if setting.starts_with("website.") => {
                "renew it, for example with `certbot renew`, or delete its folder if the website is gone; no restart \
                 is needed"
                    .to_owned()
            }
            _ => "renew it, for example with `certbot renew`, and replace its two files; no restart is needed"
                .to_owned(),
        }
    }

    fn title(&self) -> String {
        let name = &self.report.name;
        match self.role {
            None => "the server".to_owned(),
            Some(Role::Meta) => format!("metadata node {name}"),
            Some(Role::Storage) => format!("storage node {name}"),
            Some(Role::Gateway) => format!("gateway {name}"),
        }
    }

    fn subject(&self) -> Subject {
        self.role
            .map_or(Subject::Store, |role| subject_of(role, &self.report.name))
    }
}

#[cfg(test)]
mod tests {
    use cairn_cluster_client::reports::ListedProcess;
    use cairn_types::id::NodeId;

    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(10_000 * DAY_SECONDS * 1000);

    fn with_certificate(lifetime_days: u64, left_days: u64) -> ProcessReport {
        let not_after = NOW.as_secs() + left_days * DAY_SECONDS;
        ProcessReport {
            name: "cairn2".to_owned(),
            certificates: vec![ReportedCertificate {
                setting: ROLE_CERTIFICATE.to_owned(),
                not_before: not_after - lifetime_days * DAY_SECONDS,
                not_after,
                ..ReportedCertificate::default()
            }],
            ..ProcessReport::default()
        }
    }

    #[test]
    fn certificate_is_reported_only_after_its_usual_renewal() {
        for (lifetime_days, left_days, expected) in [
            (365, 31, None),
            (365, 30, Some(FindingKind::CertificateRenewalDue)),
            (365, 7, Some(FindingKind::CertificateExpiring)),
            (365, 0, Some(FindingKind::CertificateExpiring)),
            (90, 29, None),
            (90, 22, Some(FindingKind::CertificateRenewalDue)),
            (6, 2, None),
            (6, 1, Some(FindingKind::CertificateRenewalDue)),
        ] {
            let own = with_certificate(lifetime_days, left_days);
            let findings = check(&own, Role::Gateway, None, NOW);
            let kind = findings.first().and_then(|finding| finding.kind.known());
            assert_eq!(kind, expected, "{left_days} of {lifetime_days} days");
        }
    }

    #[test]
    fn findings_name_the_process_and_the_command() {
        let listed = |is_caller| ListedProcess {
            node: NodeId::new(1),
            role: Role::Storage,
            report: Some(ProcessReport {
                restart_obstacle: "a file is gone".to_owned(),
                ..with_certificate(365, 20)
            }),
            is_caller,
        };
        let list = ProcessList {
            processes: vec![listed(false), listed(true)],
            ..ProcessList::default()
        };
        let findings = check(&ProcessReport::default(), Role::Meta, Some(&list), NOW);
        let [restart, renewal] = findings.try_into().unwrap();
        assert_eq!(
            restart.message,
            "storage node cairn2 could not start again: a file is gone"
        );
        assert!(renewal.message.contains("expires in 20 days"));
        assert!(renewal.message.contains("--role storage --node cairn2"));
    }

    #[test]
    fn replacement_of_the_authority_is_reported_once_it_stands_still() {
        for (is_between, age_days, expected) in [(true, 0, 0), (true, 1, 1), (false, 1, 0)] {
            let mut own = with_certificate(365, 365 - age_days);
            own.certificates[0].is_between_authorities = is_between;
            let findings = check(&own, Role::Gateway, None, NOW);
            let resuming = findings
                .iter()
                .filter(|finding| finding.message.contains("cairn admin rotate authority"));
            assert_eq!(resuming.count(), expected, "{is_between} {age_days}");
        }
    }
}
