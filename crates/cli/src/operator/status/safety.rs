//! First lines of the status: the losses that are survived, the space that is left, and the directories of a server.

use cairn_admin_api::status::{
    BackupActivity, ClusterStatus, DirectoryStatus, DiskStateName, ServerStatus, Survival,
};
use cairn_admin_api::units::{Roughly, Size, Time, counted};

use super::tables::disk_state;
use crate::operator::backup::time_left;
use crate::text::Table;

/// State of a backup about which no leader reports.
pub(super) const UNKNOWN_WITHOUT_LEADER: &str = "unknown while the metadata has no leader";

/// Returns the lines on the losses that all objects survive, on the space for more, and on the metadata's zones.
pub fn safety_lines(status: &ClusterStatus) -> Vec<String> {
    let lines = status.survives.iter().flat_map(survival_lines);
    let of_zones = status.survives.as_ref().and_then(metadata_zones_line);
    lines.chain(of_zones).collect()
}

/// Returns `None` if the cluster has no zones.
fn metadata_zones_line(survives: &Survival) -> Option<String> {
    match survives.metadata_zones {
        Some(0) => Some("the metadata does not survive the loss of the zone with the most metadata nodes".to_owned()),
        Some(count) => Some(format!(
            "the metadata survives the loss of {}",
            counted(count as u64, "zone")
        )),
        None => survives.zones.map(|_| {
            "unknown whether the metadata survives the loss of a zone: a metadata node has no node.zone".to_owned()
        }),
    }
}

pub(crate) fn survival_lines(survives: &Survival) -> [String; 2] {
    // The number of storage disks is given only if the metadata limits `disks`.
    let of_disks = survives.storage_disks.map_or("", |_| " with metadata");
    let counts = [
        (survives.storage_disks, "storage disk", ""),
        (Some(survives.disks), "disk", of_disks),
        (survives.nodes, "node", ""),
        (survives.zones, "storage zone", ""),
    ];
    let counts = counts
        .iter()
        .filter_map(|(count, noun, remark)| Some(counted((*count)? as u64, noun) + remark));
    let losses = counts.collect::<Vec<_>>().join(", or ");
    let remark = match survives.physical_disks {
        _ if survives.is_exceeded => "; some objects are unreadable now".to_owned(),
        None => String::new(),
        Some(0) => {
            ", but directories share a physical disk, whose failure would lose data".to_owned()
        }
        Some(count) => format!(
            ", but only of {}, because directories share one",
            counted(count as u64, "physical disk")
        ),
    };
    let small = survives.storable_objects.map_or_else(String::new, |count| {
        format!(", or {} small ones", Roughly(count))
    });
    [
        format!("survives the loss of {losses}{remark}"),
        format!(
            "can store about {} more in large objects{small}",
            Size(survives.storable_bytes)
        ),
    ]
}

pub(super) fn master_key_line(server: &ServerStatus) -> String {
    match &server.master_key_source {
        _ if server.master_key_error.is_some() => "master key: its file is unusable, so do not stop the server".to_owned(),
        Some(source) if server.is_key_apart() => format!("master key: in {source}, apart from the disks"),
        Some(source) => format!("master key: in {source}, but also on the disks that are marked below"),
        None => "master key: on the disks, so encryption does not protect one that is stolen or sent back".to_owned(),
    }
}

/// Describes the backup of everything; `None` if a cluster does not report whether it has one.
pub(super) fn backup_line(status: &ClusterStatus) -> Option<String> {
    let Some(backup) = &status.full_backup else {
        let reason = match status.server {
            Some(_) => "because backup.destination is not set".to_owned(),
            None => format!(
                "so a restore would lack {}",
                status.not_covered.first()?.message
            ),
        };
        return Some(format!("backup of everything: none, {reason}"));
    };
    let state = match backup.restorable_ms {
        None if backup.is_quiet => "none while the store is quiet".to_owned(),
        None if backup.defect.is_some() || backup.archived_file.is_some() => {
            "not restorable".to_owned()
        }
        None if status.lacks_root_leader() => UNKNOWN_WITHOUT_LEADER.to_owned(),
        None => "none yet".to_owned(),
        Some(time) => {
            let verified = backup
                .verified_ms
                .map(|time| format!("verified {}", Time(time)));
            let verified = verified.as_deref().unwrap_or("not verified yet");
            let lack = backup.lack().map(|lack| format!(", without {lack}"));
            format!(
                "up to {}, {verified}{}",
                Time(time),
                lack.unwrap_or_default()
            )
        }
    };
    let work = backup.activity.as_ref().map(|activity| {
        let verb = match activity.known() {
            Some(BackupActivity::Snapshot) => "backing up",
            Some(BackupActivity::Verify) | None => "verifying",
        };
        let done = Size(backup.activity_bytes);
        format!("; {verb}, {done} so far{}", time_left(backup.time_left_ms))
    });
    let work = work.unwrap_or_default();
    Some(format!(
        "backup of everything: at {}, {state}{work}",
        backup.location
    ))
}

/// Returns a table with one line for each directory.
pub(super) fn directories_table(status: &ClusterStatus, server: &ServerStatus) -> String {
    let disk = |one: &DirectoryStatus| status.disk(one.disk?);
    let serving = |one: &DirectoryStatus| disk(one).filter(|disk| disk.is_in_service());
    let contents = |one: &DirectoryStatus| {
        let parts = [
            (serving(one).is_some(), "data"),
            (one.has_metadata, "metadata"),
            (one.has_master_key, "key"),
        ];
        parts
            .iter()
            .filter(|part| part.0)
            .map(|part| part.1)
            .collect::<Vec<_>>()
            .join(",")
    };
    Table::of(&server.directories)
        .column("DIRECTORY", |one| &one.path)
        .column("STATE", |one| match disk(one) {
            // The reason may be long, and is among the problems.
            Some(disk) if !disk.is_in_service() => status.state_of(disk).to_string(),
            _ if !one.is_present => DiskStateName::Missing.to_string(),
            Some(disk) => disk_state(status, disk),
            None if one.has_metadata => DiskStateName::InService.to_string(),
            None => "not in use".to_owned(),
        })
        .optional("USED", |one| serving(one).map(|disk| Size(disk.live_bytes)))
        .optional("FREE", |one| {
            serving(one).map(|disk| Size(disk.available_bytes))
        })
        .column("HOLDS", contents)
        .finish()
}
