//! Results of the checks that a process makes in the background, for its reports and its status.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use cairn_admin_api::printable::{foreign, quote};
use cairn_admin_api::status::{Finding, FindingKind};
use cairn_cluster_client::reports::{OwnFindings, ProcessReport, ReportedCertificate};
use cairn_runtime::Mutex;
use cairn_runtime::jobs::lasting_failures;
use cairn_types::time::Timestamp;

use super::jobs;
use super::reported::certificate_finding;

/// Maximum length of `ProcessReport::restart_obstacle`, `unloaded_edit` and `settings_fault` in bytes.
const OBSTACLE_LEN_MAX: usize = 400;

/// Latest results of the background checks of this process. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct SelfChecks(Arc<Mutex<CheckResults>>);

/// Bytes in the parts of abandoned multipart uploads, by the name of their bucket.
pub(crate) type AbandonedUploads = BTreeMap<String, u64>;

#[derive(Debug, Default)]
struct CheckResults {
    obstacles: BTreeMap<&'static str, String>,
    master_key_error: Option<String>,
    unloaded_edit: String,
    settings_fault: String,
    provisioning_fault: Option<String>,
    certificates: BTreeMap<String, ReportedCertificate>,
    website_certificate: Option<ReportedCertificate>,
    abandoned_uploads: AbandonedUploads,
    readable_key_files: Vec<PathBuf>,
    own_findings: Option<OwnFindings>,
}

impl SelfChecks {
    /// Records why this process could not start again, or clears the obstacle that `source` has recorded before.
    /// `obstacle` is one line with the cause and the remedy, and is cut after 400 bytes. Of several obstacles, the
    /// status shows one at a time.
    pub fn set_obstacle(&self, source: &'static str, obstacle: Option<String>) {
        let obstacles = &mut self.0.lock().obstacles;
        if let Some(obstacle) = obstacle {
            obstacles.insert(source, cut_to_fit(obstacle));
        } else {
            obstacles.remove(source);
        }
    }

    /// Records why a restart would not find the master keys in use, or that it would. The reason and `remedy` also
    /// become an obstacle, so a status never has that finding before the reason.
    pub fn set_master_key_error(&self, error: Option<String>, remedy: &str) {
        let obstacle = error.as_ref().map(|reason| format!("{reason}; {remedy}"));
        self.0.lock().master_key_error = error;
        self.set_obstacle("master key", obstacle);
    }

    pub(crate) fn master_key_error(&self) -> Option<String> {
        self.0.lock().master_key_error.clone()
    }

    /// Records the path of the configuration file with the settings that were edited since the start, or that there
    /// are none. The text is cut after 400 bytes.
    pub fn set_unloaded_edit(&self, edit: Option<String>) {
        self.0.lock().unloaded_edit = cut_to_fit(edit.unwrap_or_default());
    }

    /// Records a section of the store's settings that this gateway cannot use, with the cause, or that there is none.
    /// The text is cut after 400 bytes.
    pub fn set_settings_fault(&self, fault: Option<String>) {
        self.0.lock().settings_fault = cut_to_fit(fault.unwrap_or_default());
    }

    /// Records why the store does not match this process's provisioning file, or that it does. The text is cut after
    /// 400 bytes.
    pub fn set_provisioning_fault(&self, fault: Option<String>) {
        self.0.lock().provisioning_fault = fault.map(cut_to_fit);
    }

    /// Records a certificate in use, in place of the previous one of its setting.
    pub fn set_certificate(&self, certificate: ReportedCertificate) {
        let setting = certificate.setting.clone();
        self.0.lock().certificates.insert(setting, certificate);
    }

    /// Records the most urgent of the websites' certificates, if any needs a renewal. A report has room for only one.
    pub fn set_website_certificates(&self, certificates: Vec<ReportedCertificate>, now: Timestamp) {
        let due = certificates.into_iter().filter_map(|certificate| {
            let is_warning = certificate_finding(&certificate, now)?.is_warning();
            Some(((is_warning, certificate.not_after), certificate))
        });
        let most_urgent = due.min_by_key(|(urgency, _)| *urgency);
        self.0.lock().website_certificate = most_urgent.map(|(_, certificate)| certificate);
    }

    /// Records the result of a search for abandoned uploads.
    pub(crate) fn set_abandoned_uploads(&self, uploads: AbandonedUploads) {
        self.0.lock().abandoned_uploads = uploads;
    }

    /// Records the key files of this process that every user of the machine may read.
    pub fn set_readable_key_files(&self, files: Vec<PathBuf>) {
        self.0.lock().readable_key_files = files;
    }

    /// Records the findings of the last status that no other process can make.
    pub(crate) fn set_own_findings(&self, findings: OwnFindings) {
        self.0.lock().own_findings = Some(findings);
    }

    /// Returns `report` with the results of these checks, and with the jobs of this process that keep failing.
    #[must_use]
    pub fn add_to(&self, report: ProcessReport) -> ProcessReport {
        let results = self.0.lock();
        let obstacle = results.obstacles.values().next();
        let certificates = results.certificates.values();
        let certificates = certificates.chain(&results.website_certificate);
        ProcessReport {
            restart_obstacle: obstacle.cloned().unwrap_or_default(),
            unloaded_edit: results.unloaded_edit.clone(),
            settings_fault: results.settings_fault.clone(),
            certificates: certificates.cloned().collect(),
            own_findings: results.own_findings.clone(),
            failing_jobs: jobs::encode(lasting_failures()),
            ..report
        }
    }

    /// Warns about readable key files. `process` is the name of this process; `None` for a single server.
    pub(crate) fn check_key_files(&self, process: Option<&str>) -> Option<Finding> {
        let files = self.0.lock().readable_key_files.clone();
        let words: Vec<_> = files
            .iter()
            .map(|file| quote(&file.to_string_lossy()))
            .collect();
        let place = process.map_or_default(|name| format!(" on the machine of {name}"));
        let cause = format!("other users may read a file with secret keys{place}");
        let command = format!("chmod o= {}", words.join(" "));
        let finding = FindingKind::KeyFileReadable.about(process.unwrap_or_default(), cause);
        (!files.is_empty()).then(|| finding.cure_with("take that right away", command))
    }

    /// Warns of a provisioning file that is not in effect. `process` is as for `check_key_files`.
    pub(crate) fn check_provisioning(&self, process: Option<&str>) -> Option<Finding> {
        let fault = foreign(self.0.lock().provisioning_fault.clone()?);
        let cause = format!("the store does not match the provisioning file ({fault})");
        let finding = FindingKind::ProvisioningIncomplete.about(process.unwrap_or_default(), cause);
        Some(finding.cure(
            "correct the file, or review and confirm its changes with `cairn admin provision FILE`",
        ))
    }

    pub(crate) fn abandoned_uploads(&self) -> AbandonedUploads {
        self.0.lock().abandoned_uploads.clone()
    }
}

fn cut_to_fit(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(OBSTACLE_LEN_MAX));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn obstacles_are_cut_to_fit_and_cleared_by_their_sources() {
        let checks = SelfChecks::default();
        let reported = || checks.add_to(ProcessReport::default()).restart_obstacle;
        checks.set_obstacle("a", Some("€".repeat(200)));
        checks.set_obstacle("b", Some("second".to_owned()));
        assert_eq!(reported(), "€".repeat(133));
        checks.set_obstacle("a", None);
        assert_eq!(reported(), "second");
        checks.set_obstacle("b", None);
        assert_eq!(reported(), "");
    }
}
