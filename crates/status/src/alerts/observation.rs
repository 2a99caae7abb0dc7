//! Findings as the alerts see them: their identity across checks, their class, and their degree. Does no I/O.

use std::collections::BTreeMap;

use cairn_admin_api::status::{ClusterStatus, Finding, FindingKind, Rank, Subject};
use cairn_alerts::{Alert, Severity};
use cairn_types::time::Timestamp;
use cairn_types::word::Word;
use serde::{Deserialize, Serialize};

/// Maximum length of a finding's message in an alert, in bytes.
const MESSAGE_LEN_MAX: usize = 600;

/// Percentages of free space below which a nearly full disk has become worse.
const FREE_PERCENT_STEPS: [u64; 3] = [10, 5, 2];

/// Kinds that have one finding per Raft group, and one alert for all groups.
const PER_GROUP: [FindingKind; 2] = [FindingKind::NoLeader, FindingKind::DegradedBlobs];

/// Kinds that any user can cause in any number. Each has one alert for all of its findings.
const CAUSED_BY_USERS: [FindingKind; 5] = [
    FindingKind::DenyIneffective,
    FindingKind::ConsumerFailing,
    FindingKind::ConsumerLagging,
    FindingKind::ConsumerMissed,
    FindingKind::ReplicationRefused,
];

/// Identity of an alert across checks, processes and restarts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Key {
    pub(super) kind: String,
    pub(super) subject: String,
    #[serde(default)]
    pub(super) owner: Owner,
}

/// Process that must run for a check to see a finding.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Owner {
    /// The subject itself, if that is a node.
    #[default]
    Subject,
    /// Storage node with this name, whose directory is the subject.
    Node(String),
    /// The subject, which is a gateway. A node may have the same name.
    Gateway,
}

/// Part that a finding plays in an incident, which decides its timing. Messages list the classes in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Class {
    /// A disk is out of use. No restart causes that.
    Disk,
    /// Requests fail.
    Outage,
    /// A node of a cluster does not respond, and may only be restarting.
    Node,
    /// Any other problem.
    Problem,
    /// Redundancy is lacking, as it is after each loss of a disk or a node.
    Effect,
    /// Any other warning.
    Warning,
    /// A warning that planned work causes, such as an upgrade or the first backup.
    Passing,
}

/// Finding of one check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Observation {
    pub(super) class: Class,
    /// Degree in coarse steps, the worst one greatest; `None` if the kind has none, or it is unknown.
    pub(super) degree: Option<u8>,
    pub(super) alert: Alert,
}

/// Findings of one check.
pub(super) type Observations = BTreeMap<Key, Observation>;

impl Key {
    pub(super) fn new(kind: FindingKind, subject: impl Into<String>) -> Self {
        Self {
            kind: kind.name().to_owned(),
            subject: subject.into(),
            owner: Owner::Subject,
        }
    }

    pub(super) fn of(finding: &Finding) -> Self {
        let subject = match &finding.subject {
            _ if finding.is_among(&PER_GROUP) || finding.is_among(&CAUSED_BY_USERS) => {
                String::new()
            }
            Subject::Replica { node, .. } => node.clone(),
            subject => subject.to_string(),
        };
        // A disk that has failed is missing after the next restart.
        if finding.kind == FindingKind::DiskMissing {
            return Self::new(FindingKind::DiskOutOfService, subject);
        }
        let kind = finding.kind.to_string();
        let owner = match &finding.subject {
            Subject::Directory { node, .. } => Owner::Node(node.clone()),
            Subject::Gateway(_) => Owner::Gateway,
            _ => Owner::Subject,
        };
        Self {
            kind,
            subject,
            owner,
        }
    }

    /// Returns the id of the alert among those of its kind.
    fn id(&self) -> String {
        match self.owner {
            Owner::Gateway => format!("gateway {}", self.subject),
            Owner::Subject | Owner::Node(_) => self.subject.clone(),
        }
    }

    /// Returns the kind; `None` if it is one of a later release.
    pub(super) fn known_kind(&self) -> Option<FindingKind> {
        FindingKind::from_word(&self.kind)
    }

    /// Returns whether this is an earlier release's key for one of the findings that now share an alert.
    pub(super) fn is_outdated(&self) -> bool {
        let is_shared = |kind| CAUSED_BY_USERS.contains(&kind);
        !self.subject.is_empty() && self.known_kind().is_some_and(is_shared)
    }

    /// Returns the key of the warning that this problem takes the place of.
    pub(super) fn milder(&self) -> Option<Self> {
        let kind = match self.known_kind()? {
            FindingKind::DiskFull | FindingKind::MetaDiskFull => FindingKind::DiskNearlyFull,
            FindingKind::CertificateExpiring => FindingKind::CertificateRenewalDue,
            FindingKind::VaultTokenRejected => FindingKind::VaultTokenExpiring,
            FindingKind::ClockStepped => FindingKind::ClockCatchingUp,
            FindingKind::BackupStale => FindingKind::BackupFailing,
            _ => return None,
        };
        Some(Self {
            kind: kind.name().to_owned(),
            ..self.clone()
        })
    }
}

impl Observation {
    /// Makes the description of one finding stand for `count` of its kind. It is worse each time that number doubles.
    fn sum_up(&mut self, count: usize) {
        self.degree = count
            .checked_ilog2()
            .and_then(|steps| steps.try_into().ok());
        if count > 1 {
            self.alert.about = format!("{count} cases");
            self.alert.message += " `cairn admin status --all` lists the other cases.";
        }
    }
}

impl Class {
    /// Returns whether findings of the class `Effect` follow from those of this class.
    pub(super) const fn has_effects(self) -> bool {
        matches!(self, Self::Disk | Self::Node | Self::Outage)
    }

    /// Returns whether the degree of a finding is the redundancy that the store has left.
    pub(super) const fn measures_redundancy(self) -> bool {
        matches!(self, Self::Disk | Self::Node)
    }
}

/// Returns the findings of a status, and those that other processes report about themselves. Of several with the
/// same key, the first one counts.
pub(super) fn observe(status: &ClusterStatus, now: Timestamp) -> Observations {
    let reported = status.alerts.iter().flat_map(|alerts| &alerts.own_findings);
    let mut observations = Observations::new();
    for finding in status.findings.iter().chain(reported) {
        // The warning about a directory stands for the one about the metadata in it.
        if finding.kind == FindingKind::DiskNearlyFull && status.is_effect(finding) {
            continue;
        }
        let entry = observations.entry(Key::of(finding));
        let id = entry.key().id();
        entry.or_insert_with(|| describe(status, finding, id, now));
    }
    for kind in CAUSED_BY_USERS {
        if let Some(first) = observations.get_mut(&Key::new(kind, "")) {
            let findings = status.findings.iter();
            first.sum_up(findings.filter(|finding| finding.kind == kind).count());
        }
    }
    observations
}

fn describe(status: &ClusterStatus, finding: &Finding, key: String, now: Timestamp) -> Observation {
    let advice = status.advice(finding);
    let class = class_of(status, finding, advice.known_rank());
    let mut message = advice.cause;
    message.truncate(message.floor_char_boundary(MESSAGE_LEN_MAX));
    let mut consequence = advice.consequence;
    let degree = if class.measures_redundancy() {
        let spare = spare_disks(status);
        consequence.push_str(&spare.map_or_default(describe_spare));
        spare.map(|spare| u8::MAX - u8::try_from(spare).unwrap_or(u8::MAX))
    } else if finding.kind == FindingKind::DiskNearlyFull {
        fullness(status, &finding.subject)
    } else {
        None
    };
    let alert = Alert {
        kind: finding.kind.to_string(),
        key,
        severity: if finding.warning {
            Severity::Warning
        } else {
            Severity::Problem
        },
        title: advice.title,
        about: advice.about,
        message,
        consequence,
        cure: advice.cure,
        command: advice.command,
        manual: finding.manual.clone(),
        since: finding.since_ms.map_or(now, Timestamp::from_millis),
    };
    Observation {
        class,
        degree,
        alert,
    }
}

fn class_of(status: &ClusterStatus, finding: &Finding, rank: Rank) -> Class {
    use FindingKind as Kind;
    let is_cluster = status.server.is_none();
    let is_path = matches!(finding.subject, Subject::Place(_));
    match finding.kind.known() {
        Some(Kind::MetaNodeUnreachable | Kind::MetaNodeIll | Kind::StorageNodeUnreachable)
            if is_cluster =>
        {
            Class::Node
        }
        Some(Kind::MetaNodeUnreachable | Kind::MetaNodeIll) if is_path => Class::Disk,
        // The copy of the metadata on a disk of a single server fails with that disk.
        Some(Kind::MetaNodeUnreachable | Kind::ReplicaStopped) if !is_cluster => Class::Effect,
        Some(
            Kind::DiskMissing
            | Kind::DiskOutOfService
            | Kind::DiskReadOnly
            | Kind::DiskFull
            | Kind::DamagedCells,
        ) => Class::Disk,
        Some(
            Kind::DegradedBlobs
            | Kind::UnderReplicated
            | Kind::PoolDegraded
            | Kind::CensusOutdated
            | Kind::RedundancyUnconfirmed
            | Kind::DiskReplaced
            | Kind::NotVoter
            | Kind::ReplicaBehind
            | Kind::NotChecked,
        ) => Class::Effect,
        Some(
            Kind::UpgradeWaiting
            | Kind::EncryptionDiffers
            | Kind::AlertsMisconfigured
            | Kind::BackupMissing
            | Kind::CensusMissing
            | Kind::CheckPending
            | Kind::ClockCatchingUp
            | Kind::EmptyStore,
        ) => Class::Passing,
        _ => match rank {
            Rank::Outage => Class::Outage,
            Rank::Cause => Class::Problem,
            Rank::Effect => Class::Effect,
            Rank::Warning => Class::Warning,
        },
    }
}

/// Returns the number of further disks that the store can lose; `None` if it is unknown, or objects are unreadable.
fn spare_disks(status: &ClusterStatus) -> Option<usize> {
    let survives = status.survives.filter(|survives| !survives.is_exceeded)?;
    Some(survives.disks)
}

fn describe_spare(disks: usize) -> String {
    match disks {
        0 => " The store survives the loss of no further disk.".to_owned(),
        1 => " The store survives the loss of 1 further disk.".to_owned(),
        _ => format!(" The store survives the loss of {disks} further disks."),
    }
}

/// Returns the number of `FREE_PERCENT_STEPS` that a disk for shards or metadata has passed.
fn fullness(status: &ClusterStatus, subject: &Subject) -> Option<u8> {
    let (free_bytes, size_bytes) = match subject {
        Subject::Disk(id) => {
            let disk = status.disk(*id)?;
            (disk.available_bytes, disk.capacity_bytes)
        }
        Subject::Named(node) => {
            let disk = status.meta_disks.iter().find(|disk| disk.node == *node)?;
            (disk.available_bytes, disk.capacity_bytes)
        }
        _ => return None,
    };
    let steps = FREE_PERCENT_STEPS.iter();
    let passed = steps.filter(|percent| free_bytes < size_bytes / 100 * **percent);
    u8::try_from(passed.count()).ok()
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::example;

    use super::*;

    #[test]
    fn findings_that_users_cause_are_one_alert_for_each_kind() {
        for (count, about, degree) in [(1, "a/0", 0), (3, "3 cases", 1), (100, "100 cases", 6)] {
            let mut status = example();
            status.findings.clear();
            for kind in CAUSED_BY_USERS {
                assert!(kind.is_warning(), "{kind:?}");
                let finding =
                    |number: u8| kind.about(Subject::Place(format!("a/{number}")), "wrong");
                status.findings.extend((0..count).map(finding));
            }
            let observations = observe(&status, Timestamp::default());
            assert_eq!(observations.len(), CAUSED_BY_USERS.len());
            for (key, observation) in observations {
                assert!(!key.is_outdated());
                assert_eq!(observation.alert.about, about);
                assert_eq!(observation.degree, Some(degree));
            }
        }
    }
}
