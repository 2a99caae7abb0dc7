//! Health page: each problem with its cure, then the state of reads and writes, redundancy, repair, backup and alerts.

use std::collections::BTreeSet;

use askama::Template;
use cairn_admin_api::status::{ChannelStatus, ClusterStatus, Finding, FindingKind, NodeState};
use cairn_admin_api::units::Roughly;

use super::action::Action;
use super::labels;
use super::problems::{self, Problem};
use crate::layout::{Layout, MenuItem};
use crate::{Command, Context, PageError, Response, format, text};

#[derive(Template)]
#[template(path = "cluster/health.html")]
struct HealthPage<'a> {
    csrf: &'a str,
    may_change: bool,
    is_operator: bool,
    status: &'a ClusterStatus,
    problems: Vec<Problem<'a>>,
    now_ms: u64,
    repair_work: String,
}

impl HealthPage<'_> {
    /// Returns the labels and values of the overview.
    fn summary(&self) -> [(&'static str, String); 4] {
        let ClusterStatus { nodes, disks, .. } = self.status;
        let up = nodes.iter().filter(|node| node.state == NodeState::Up);
        let in_service = disks.iter().filter(|disk| disk.is_in_service());
        let reads = self.service(
            [
                FindingKind::UnreadableBlobs,
                FindingKind::UnreadableVersions,
            ],
            self.status.unreadable_blobs.is_some(),
        );
        let writes = self.service(
            [FindingKind::NoWriteQuorum, FindingKind::MetaDiskFull],
            true,
        );
        let reads = (text::health::reads(), reads.to_owned());
        let writes = (text::health::writes(), writes.to_owned());
        let disks = (
            text::health::disks_in_service(),
            text::health::part(in_service.count(), disks.len()),
        );
        if self.status.server.is_some() {
            return [
                reads,
                writes,
                disks,
                (text::health::backup(), self.backup_age()),
            ];
        }
        let nodes = (
            text::health::nodes_up(),
            text::health::part(up.count(), nodes.len()),
        );
        [reads, writes, nodes, disks]
    }

    /// Returns the age of the backup of everything.
    fn backup_age(&self) -> String {
        match self
            .status
            .full_backup
            .as_ref()
            .map(|backup| backup.restorable_ms)
        {
            None => text::health::no_backup().to_owned(),
            Some(None) => text::health::unusable_backup().to_owned(),
            Some(Some(time_ms)) => text::health::backup_age(format::duration(
                self.now_ms.saturating_sub(time_ms) / 1000,
            )),
        }
    }

    /// Returns the state of reads or of writes, which these kinds of findings obstruct.
    fn service(&self, obstacles: [FindingKind; 2], is_known: bool) -> &'static str {
        let obstacles = [obstacles, [FindingKind::NoLeader, FindingKind::MasterKey]].concat();
        let is_obstacle = |finding: &Finding| {
            finding.is_among(&obstacles) && !self.status.is_key_of_metadata_node(finding)
        };
        if self.status.findings.iter().any(is_obstacle) {
            text::health::failing()
        } else if is_known {
            text::health::working()
        } else {
            text::health::unknown()
        }
    }

    /// Returns the sentences on the losses that all objects survive and on the space that is left, with their color.
    fn survival(&self) -> Option<(String, &'static str)> {
        let survives = self.status.survives?;
        let mut sentences = vec![text::health::survives_disks(survives.disks)];
        sentences.extend(survives.physical_disks.map(|count| match count {
            0 => text::health::no_physical_disk().to_owned(),
            _ => text::health::physical_disks(count),
        }));
        sentences.extend(survives.nodes.map(text::health::survives_nodes));
        sentences.extend(survives.storage_disks.map(text::health::storage_disks));
        sentences.extend(survives.zones.map(text::health::survives_zones));
        sentences.extend(match survives.metadata_zones {
            Some(0) => Some(text::health::metadata_needs_zone().to_owned()),
            Some(count) => Some(text::health::metadata_zones(count)),
            None => survives
                .zones
                .map(|_| text::health::metadata_zones_unknown().to_owned()),
        });
        sentences.push(text::health::storable(format::size(
            survives.storable_bytes,
        )));
        let small = survives.storable_objects.map(Roughly);
        sentences.extend(small.map(text::health::storable_small));
        let tone = match survives.disks {
            0 if !self.status.problems.is_empty() => "bad",
            0 => "warn",
            _ if survives.physical_disks.is_some() => "warn",
            _ => "info",
        };
        Some((sentences.join(" "), tone))
    }

    /// Returns the sentences on the age of the last check, while the disks sleep.
    fn sleep_note(&self) -> Option<String> {
        let checked_ms = self.status.disk_sleep()?.checked_ms;
        let age = format::duration(self.now_ms.saturating_sub(checked_ms) / 1000);
        Some(text::health::disks_sleep(age))
    }

    /// Returns the erasure profiles of new objects.
    fn profiles(&self) -> String {
        let used = self
            .status
            .pools
            .iter()
            .filter(|pool| pool.placement_groups > 0 && !pool.is_superseded);
        let profiles: BTreeSet<_> = used.map(|pool| pool.profile.to_string()).collect();
        Vec::from_iter(profiles).join(", ")
    }

    /// Returns a sentence on the objects that no backup has, if there are any.
    fn backup_note(&self) -> Option<String> {
        match &self.status.full_backup {
            None => Some(text::backup::none().to_owned()),
            Some(backup) if backup.is_quiet => Some(text::backup::quiet().to_owned()),
            Some(backup) => backup
                .restorable_ms
                .and(backup.lack())
                .map(text::backup::lacks),
        }
    }

    /// Returns the age and the place of the metadata's backup.
    fn metadata_backup(&self) -> String {
        let backup = self.status.backup.as_ref();
        match backup.and_then(|backup| Some((backup.age_ms?, &backup.location))) {
            Some((age_ms, place)) => {
                text::backup::metadata_age(format::duration(age_ms / 1000), place)
            }
            None => text::backup::metadata_missing().to_owned(),
        }
    }

    /// Returns the channels of the alerts, and then the heartbeat.
    fn channels(&self) -> Vec<&ChannelStatus> {
        let alerts = self.status.alerts.iter();
        alerts
            .flat_map(|alerts| alerts.channels.iter().chain(&alerts.heartbeat))
            .collect()
    }

    /// Returns the actions that take effect with one click.
    fn switches(&self) -> Vec<Action> {
        let Some(repair) = &self.status.repair else {
            return Vec::new();
        };
        let mut switches = vec![
            if repair.is_paused {
                Action::ResumeRepair
            } else {
                Action::PauseRepair
            },
            if repair.is_rebalancing_paused {
                Action::ResumeRebalancing
            } else {
                Action::PauseRebalancing
            },
        ];
        switches.retain(|switch| {
            self.status.disks.len() > 1 || !matches!(switch, Action::PauseRebalancing)
        });
        switches
    }
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let status = &super::status(context).await?;
    let page = HealthPage {
        csrf: context.csrf(),
        may_change: context.may_change_cluster(),
        is_operator: context.is_operator(),
        status,
        problems: problems::list(status, None),
        now_ms: context.now().as_millis(),
        repair_work: problems::repair_work(status)
            .unwrap_or_else(|| text::repair::idle().to_owned()),
    };
    let layout = Layout::new(MenuItem::Health, text::health::title());
    layout.render(context, &page).await
}
