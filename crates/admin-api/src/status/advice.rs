//! Explanation of a finding for an operator who does not have the manual at hand. The terminal, the console and the
//! alerts all show this text.

mod format;

use std::path::Path;

use super::kinds::Severity;
use super::{ClusterStatus, DiskStateName, DiskStatus, Finding, FindingKind, Subject};
pub use format::{Advice, Rank};

/// Cure of a finding whose check has given none.
const USUAL_CURE: &str = "remove the cause; Cairn keeps checking, and notices when it is gone";

const NODE_MAKES_NO_BACKUP: &str = "A node whose keys open no secret makes no backups. They go on only while another metadata node has the key.";

const NO_REDUNDANCY_LOST: &str = "Stored objects have lost no redundancy by this. New ones have fewer disks, and so less room and perhaps less redundancy.";

const UPLOADS_WILL_FAIL: &str = "Uploads fail, and may go on failing when downloads work again.";

/// Kinds of findings whose usual consequence is that only uploads fail.
const WRITE_OUTAGES: [FindingKind; 3] = [
    FindingKind::NoWriteQuorum,
    FindingKind::WritesRefused,
    FindingKind::MetaDiskFull,
];

/// Kinds of findings with which some or all downloads fail.
const READ_OUTAGES: [FindingKind; 4] = [
    FindingKind::FormatTooOld,
    FindingKind::NoGateway,
    FindingKind::UnreadableBlobs,
    FindingKind::UnreadableVersions,
];

/// Kinds of findings that take a disk, or some of its contents, out of use.
const LOSSES: [FindingKind; 7] = [
    FindingKind::StorageNodeUnreachable,
    FindingKind::DiskMissing,
    FindingKind::DiskOutOfService,
    FindingKind::DiskReplaced,
    FindingKind::DiskReadOnly,
    FindingKind::DiskFull,
    FindingKind::DamagedCells,
];

impl ClusterStatus {
    /// Explains a finding. One that has arrived with its advice keeps it.
    pub fn advice(&self, finding: &Finding) -> Advice {
        if let Some(advice) = &finding.advice {
            return advice.clone();
        }
        let kind = finding.kind.known();
        let row = kind.map(|kind| kind.row(self.server.is_some()));
        let is_key_of_node = self.is_key_of_metadata_node(finding);
        let rank = match &row {
            _ if self.is_effect(finding) => Rank::Effect,
            _ if finding.warning => Rank::Warning,
            Some(row) if row.severity == Severity::Outage && !is_key_of_node => Rank::Outage,
            _ => Rank::Cause,
        };
        let title = self
            .special_title(finding)
            .or(row.as_ref().map(|row| row.title));
        let consequence = if is_key_of_node {
            NODE_MAKES_NO_BACKUP
        } else if self.is_loss_without_data(finding) {
            NO_REDUNDANCY_LOST
        } else if finding.is_among(&WRITE_OUTAGES) && self.has_finding(&READ_OUTAGES) {
            UPLOADS_WILL_FAIL
        } else {
            row.map_or("", |row| row.consequence)
        };
        let cure = finding.cure.as_ref();
        let cause = crate::printable::in_words(finding.cause());
        Advice {
            title: title.map_or_else(|| finding.kind.to_string(), str::to_owned),
            about: self.name_of(finding),
            rank: rank.into(),
            cause: sentence(&(cause + &self.device_clause(finding).unwrap_or_default())),
            consequence: consequence.to_owned(),
            cure: sentence(cure.map_or(USUAL_CURE, |cure| &cure.action)),
            command: cure.and_then(|cure| cure.command.clone()),
        }
    }

    /// Whether a finding is about the master key of a cluster's metadata node, on which no request depends. JSON does
    /// not distinguish gateways from nodes, so this needs the status as it was collected.
    pub fn is_key_of_metadata_node(&self, finding: &Finding) -> bool {
        finding.kind == FindingKind::MasterKey
            && self.server.is_none()
            && matches!(finding.subject, Subject::Named(_))
    }

    /// Whether a finding is about a lost disk or storage node of a cluster on which no blob has a shard, as after the
    /// repair.
    fn is_loss_without_data(&self, finding: &Finding) -> bool {
        use FindingKind as Kind;
        let is_unneeded = |disk: &DiskStatus| disk.affected_blobs == Some(0);
        match (finding.kind.known(), &finding.subject) {
            _ if self.server.is_some() => false,
            (Some(Kind::DiskMissing | Kind::DiskOutOfService), Subject::Disk(id)) => {
                self.disk(*id).is_some_and(is_unneeded)
            }
            (Some(Kind::StorageNodeUnreachable), Subject::Named(node)) => {
                let mut own = self.disks.iter().filter(|disk| disk.node == *node);
                own.all(is_unneeded)
            }
            _ => false,
        }
    }

    /// Returns whether a finding follows from another one of this status, and ends with the same cure.
    pub fn is_effect(&self, finding: &Finding) -> bool {
        self.cause_of(finding).is_some()
    }

    /// Returns the first finding of this status from which `finding` follows.
    pub fn cause_of(&self, finding: &Finding) -> Option<&Finding> {
        use FindingKind as Kind;
        let causes: &[Kind] = match finding.kind.known()? {
            Kind::DegradedBlobs
            | Kind::UnderReplicated
            | Kind::PoolDegraded
            | Kind::CensusOutdated => &LOSSES,
            Kind::RedundancyUnconfirmed => &[Kind::DamagedCells],
            // Only the backup of the metadata on the store's own disks has no subject.
            Kind::BackupFailing if finding.subject == Subject::Store => &LOSSES,
            // A cluster may need more than its disk back, such as another node.
            Kind::RepairStuck if self.server.is_some() => {
                &[Kind::DiskMissing, Kind::DiskOutOfService]
            }
            Kind::NotVoter if self.server.is_some() => &[Kind::DiskReplaced],
            Kind::DiskNearlyFull => return self.warning_of_same_disk(finding),
            _ => return None,
        };
        self.findings.iter().find(|other| other.is_among(causes))
    }

    /// For a finding about the space of a single server's metadata, returns the like one about the data beside it.
    fn warning_of_same_disk(&self, finding: &Finding) -> Option<&Finding> {
        let Subject::Named(node) = &finding.subject else {
            return None;
        };
        let metadata = self.meta_disks.iter().find(|disk| disk.node == *node)?;
        let mut directories = self.server.as_ref()?.directories.iter();
        let directory = directories.find(|one| Path::new(&metadata.path).starts_with(&one.path))?;
        let subject = Subject::Disk(directory.disk?);
        let mut findings = self.findings.iter();
        findings.find(|other| other.kind == finding.kind && other.subject == subject)
    }

    /// Enters the advice into each finding, for the readers of the JSON.
    pub fn add_advice(&mut self) {
        let all: Vec<Advice> = self.findings.iter().map(|one| self.advice(one)).collect();
        for (finding, advice) in self.findings.iter_mut().zip(all) {
            finding.advice = Some(advice);
        }
    }

    /// Returns the title of a finding whose kind covers several troubles.
    fn special_title(&self, finding: &Finding) -> Option<&'static str> {
        match (finding.kind.known()?, &finding.subject) {
            (FindingKind::DiskOutOfService, Subject::Disk(id)) => {
                let is_missing = self.state_of(self.disk(*id)?) == DiskStateName::Missing;
                is_missing.then_some("Disk missing")
            }
            (FindingKind::DiskOutOfService, _) => Some("Directory unusable"),
            (FindingKind::DiskNearlyFull, Subject::Named(_)) => Some("Metadata disk filling up"),
            (FindingKind::BackupFailing, Subject::Store) => {
                Some("Metadata backup lacks redundancy")
            }
            _ => None,
        }
    }

    /// Returns the end of a cause that names the device, if the finding is about a disk that may have to be pulled.
    fn device_clause(&self, finding: &Finding) -> Option<String> {
        let Subject::Disk(id) = finding.subject else {
            return None;
        };
        let disk = self.disk(id)?;
        let is_about_space =
            finding.is_among(&[FindingKind::DiskFull, FindingKind::DiskNearlyFull]);
        let device = disk.device().filter(|_| !is_about_space)?;
        let verb = if disk.is_in_service() { "is" } else { "was" };
        Some(format!("; its device {verb} {device}"))
    }

    /// Names the subject of a finding. The nodes, groups and pools of a single server exist only internally.
    fn name_of(&self, finding: &Finding) -> String {
        let is_cluster = self.server.is_none();
        let is_about_group = finding.is_among(&[
            FindingKind::NoLeader,
            FindingKind::DegradedBlobs,
            FindingKind::ReplicasDiffer,
        ]);
        match &finding.subject {
            Subject::Disk(id) => self
                .disk(*id)
                .map_or_else(|| id.to_string(), |disk| self.disk_name(disk)),
            Subject::Directory { path, .. } if !is_cluster => path.clone(),
            Subject::Named(group) if is_cluster && is_about_group => format!("group {group}"),
            Subject::Named(name) if is_cluster => name.clone(),
            Subject::Gateway(name) | Subject::Place(name) => name.clone(),
            Subject::Named(node) if finding.kind == FindingKind::DiskNearlyFull => {
                let metadata = self.meta_disks.iter().find(|disk| disk.node == *node);
                metadata.map_or_default(|disk| disk.path.clone())
            }
            Subject::Replica { node, .. } if is_cluster => node.clone(),
            Subject::Directory { .. } | Subject::Consumer { .. } => finding.subject.to_string(),
            Subject::Store | Subject::Named(_) | Subject::Replica { .. } => String::new(),
        }
    }
}

/// Turns a line of a message into a sentence. A first word that may be a name or a path stays as it is.
pub fn sentence(line: &str) -> String {
    let mut sentence = format!("{}.", line.trim_end_matches('.'));
    let word = line.split([' ', ',']).next().unwrap_or_default();
    if word.bytes().all(|byte| byte.is_ascii_lowercase())
        && let Some(first) = sentence.get_mut(..1)
    {
        first.make_ascii_uppercase();
    }
    sentence
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::{ServerStatus, example};

    #[test]
    fn effect_has_its_own_rank_only_beside_its_cause() {
        let mut status = example();
        let short = FindingKind::UnderReplicated.about_store("short");
        status.findings = vec![FindingKind::BackupStale.about_store("old")];
        assert_eq!(status.advice(&short).rank, Rank::Cause);
        let lost = FindingKind::DiskMissing.about(status.disks[0].disk, "lost");
        status.findings.push(lost.clone());
        assert_eq!(status.advice(&short).rank, Rank::Effect);
        assert_eq!(status.cause_of(&short), Some(&lost));
    }

    #[test]
    fn loss_lowers_the_redundancy_unless_no_blob_depends_on_the_disk() {
        let mut status = example();
        status.disks.truncate(1);
        let findings = [
            FindingKind::DiskOutOfService.about(status.disks[0].disk, "lost"),
            FindingKind::StorageNodeUnreachable.about(&status.disks[0].node, "lost"),
        ];
        for (blobs, is_harmless) in [(Some(0), true), (Some(1), false), (None, false)] {
            status.disks[0].affected_blobs = blobs;
            for finding in &findings {
                let consequence = status.advice(finding).consequence;
                assert_eq!(consequence == NO_REDUNDANCY_LOST, is_harmless, "{blobs:?}");
            }
        }
    }

    #[test]
    fn downloads_are_promised_only_while_all_work() {
        let mut status = example();
        for kind in WRITE_OUTAGES {
            let finding = kind.about_store("no writes");
            status.findings = vec![finding.clone()];
            assert!(status.advice(&finding).consequence.contains("Downloads"));
            for outage in READ_OUTAGES {
                status.findings = vec![outage.about_store("no downloads"), finding.clone()];
                assert_eq!(status.advice(&finding).consequence, UPLOADS_WILL_FAIL);
            }
        }
    }

    #[test]
    fn message_stands_alone_and_advice_has_its_parts() {
        let mut status = example();
        let paused = FindingKind::RepairPaused.about_store("repair is paused");
        status.findings = vec![paused.cure_with("resume it", "cairn admin repair resume")];
        status.add_advice();

        let sent = serde_json::to_string(&status).unwrap();
        let received: ClusterStatus = serde_json::from_str(&sent).unwrap();

        let finding = &received.findings[0];
        let message = "repair is paused: resume it with `cairn admin repair resume`";
        assert_eq!(finding.message, message);
        let advice = received.advice(finding);
        assert_eq!(advice.cause, "Repair is paused.");
        assert_eq!(advice.cure, "Resume it.");
        assert_eq!(advice.command.unwrap(), "cairn admin repair resume");
    }

    #[test]
    fn advice_for_a_single_server_has_no_words_of_a_cluster() {
        use FindingKind as Kind;
        let only_in_clusters = [
            Kind::NoGateway,
            Kind::StorageNodeUnreachable,
            Kind::StorageNodeCutOff,
            Kind::RootKeysDiffer,
        ];
        let mut status = example();
        status.server = Some(ServerStatus::default());
        for kind in Kind::ALL {
            let advice = status.advice(&kind.about("dev", "wrong"));
            let text = format!("{} {}", advice.headline(), advice.consequence).to_lowercase();
            let words = ["cluster", "node", "dev", "pool", "shard", "blob", "group"];
            let is_plain = !words.iter().any(|word| text.contains(word));
            assert!(is_plain || only_in_clusters.contains(kind), "{text}");
        }
    }
}
