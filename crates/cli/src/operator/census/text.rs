//! Results of `cairn admin census`, `fsck` and `what-if`, and their text output.

use std::fmt;

use cairn_admin::census::affected::{AffectedBlob, MissingShard};
use cairn_admin::census::outlook::{Outlook, RateOrigin};
use cairn_admin::census::strays::{Collection, Strays, UnreferencedShard};
use cairn_admin_api::status::{ClusterStatus, DiskStatus, Writes};
use cairn_admin_api::units::{Seconds, Size, counted, objects_or_parts};
use cairn_census::Census;
use cairn_census::reports::Counts;
use cairn_census::tiers::TierCounts;
use cairn_types::id::DiskId;
use serde::Serialize;

use super::count::AffectedList;
use super::tiers;
use crate::operator::status::safety::survival_lines;
use crate::text::Table;

/// Text of a census: a table of the buckets, the totals and a verdict.
pub(crate) struct CensusText<'a>(pub &'a Census);

/// Text of `cairn admin fsck`, with the status that has the names of the disks.
pub(crate) struct FsckText<'a>(pub &'a FsckReport, pub &'a ClusterStatus);

/// Result of `cairn admin fsck`.
#[derive(Debug, Serialize)]
pub(crate) struct FsckReport {
    /// Versions and parts by their redundancy.
    #[serde(flatten)]
    pub(crate) counts: Counts,
    /// Blobs that lack shards.
    pub(crate) short_blobs: u64,
    /// Lost blobs that an operator has given up.
    given_up_blobs: u64,
    /// Short blobs and lost copies in cold tiers, up to the limit.
    pub(crate) affected: Vec<AffectedBlob>,
    /// Number of the short blobs in `affected` without a limit.
    #[serde(skip)]
    affected_total: u64,
    /// Shards that no version or part needs.
    #[serde(flatten)]
    pub(crate) strays: Strays,
    /// Cold tiers that are in use.
    tiers: Vec<TierCounts>,
    /// Reason why no tier was compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    tiers_error: Option<String>,
}

/// Result of `cairn admin what-if`.
#[derive(Debug, Serialize)]
pub(crate) struct LossReport {
    /// Versions and parts by their redundancy after the loss. Includes what is missing already.
    #[serde(flatten)]
    pub(crate) counts: Counts,
    /// Effects on writes, metadata and placement.
    #[serde(flatten)]
    pub(crate) outlook: Outlook,
    /// Bytes that repair would have to rebuild.
    pub(crate) repair_bytes: u64,
    /// Duration of that repair at the last measured rate; `None` if no rate is known.
    pub(crate) repair_seconds: Option<u64>,
    /// Duration of that repair at the expected rate, without the grace before it; `None` without that rate.
    pub(crate) expected_seconds: Option<u64>,
}

impl FsckReport {
    /// Combines the results of both directions with those of the cold tiers.
    pub(crate) fn new(
        census: Census,
        mut affected: AffectedList,
        strays: Strays,
        tiers: anyhow::Result<Vec<TierCounts>>,
    ) -> Self {
        affected.rows.sort_by(|a, b| {
            (a.is_readable, &a.bucket, &a.key, a.part).cmp(&(
                b.is_readable,
                &b.bucket,
                &b.key,
                b.part,
            ))
        });
        let groups = census.placement_groups.iter();
        Self {
            short_blobs: groups.map(|group| group.short_blobs).sum(),
            given_up_blobs: census.given_up_blobs,
            counts: census.counts,
            affected: affected.rows,
            affected_total: affected.total,
            strays,
            tiers_error: tiers.as_ref().err().map(|error| format!("{error:#}")),
            tiers: tiers.unwrap_or_default(),
        }
    }

    /// Whether no shard is missing, and every tier is known to have its copies.
    pub(crate) fn is_whole(&self) -> bool {
        self.counts.is_whole()
            && self.tiers_error.is_none()
            && self.tiers.iter().all(TierCounts::is_whole)
    }

    /// Returns the lines about the cold tiers.
    fn tier_lines(&self) -> Vec<String> {
        let mut lines: Vec<_> = self.tiers.iter().map(tiers::line).collect();
        let lost: u64 = self.tiers.iter().map(|tier| tier.lost.versions).sum();
        let listed = self
            .affected
            .iter()
            .filter(|blob| blob.tier.is_some() && !blob.is_given_up);
        if let unlisted @ 1.. = lost.saturating_sub(listed.count() as u64) {
            lines.push(format!(
                "{unlisted} of the lost archived versions are not listed: restore, delete or give up the others, and repeat this"
            ));
        }
        let error = self.tiers_error.as_ref();
        lines.extend(error.map(|error| format!("the cold tiers were not compared: {error}")));
        lines
    }
}

impl LossReport {
    /// Combines the census that assumes the loss with the outlook.
    pub(crate) fn new(census: Census, outlook: Outlook) -> Self {
        let rate = outlook.repair_bytes_per_second;
        let expected = outlook.expected_rate.map(|rate| rate.bytes_per_second);
        let seconds = |rate: u64| census.missing_bytes.div_ceil(rate.max(1));
        Self {
            counts: census.counts,
            repair_bytes: census.missing_bytes,
            repair_seconds: rate.map(seconds),
            expected_seconds: expected.map(seconds),
            outlook,
        }
    }

    fn repair_text(&self) -> String {
        let bytes = Size(self.repair_bytes);
        let condition = if self.outlook.no_place.is_some() {
            "; it cannot finish until there is a place; once each lost disk is replaced"
        } else {
            ""
        };
        let expected = self.expected_seconds.zip(self.outlook.expected_rate);
        let last = self
            .repair_seconds
            .zip(self.outlook.repair_bytes_per_second);
        match (expected, last) {
            _ if self.repair_bytes == 0 => "nothing that it could rebuild".to_owned(),
            (Some((seconds, rate)), _) => {
                let origin = match rate.measured_by {
                    RateOrigin::Rebuild => "the last rebuild",
                    RateOrigin::Scrub => {
                        "the scrub; longer with clients, small objects or a slow network"
                    }
                };
                let time = Seconds(seconds);
                let rate = Size(rate.bytes_per_second);
                format!("{bytes}{condition}, about {time} at {rate}/s, estimated from {origin}")
            }
            (None, Some((seconds, rate))) => {
                let time = Seconds(seconds);
                let rate = Size(rate);
                format!("{bytes}{condition}, about {time} at the last measured rate of {rate}/s")
            }
            (None, None) => {
                format!("{bytes}{condition}, duration unknown: no rate has been measured yet")
            }
        }
    }

    /// Returns whether all data would stay readable and writes would go on.
    pub(crate) fn is_survivable(&self) -> bool {
        let mut class_writes = self.outlook.class_writes.values();
        self.counts.unreadable_versions == 0
            && self.counts.unreadable_parts == 0
            && self.outlook.writes != Writes::Stopped
            && class_writes.all(|writes| *writes != Writes::Stopped)
            && self.outlook.groups_without_majority.is_empty()
    }
}

impl fmt::Display for CensusText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let census = self.0;
        let lost = |counts: &Counts, shards, len| -> u64 {
            counts
                .versions_by_lost_shards
                .iter()
                .skip(shards)
                .take(len)
                .sum()
        };
        let buckets = Table::of(&census.buckets)
            .column("BUCKET", |bucket| &bucket.bucket)
            .column("VERSIONS", |bucket| bucket.counts.versions)
            .column("WHOLE", |bucket| lost(&bucket.counts, 0, 1))
            .column("1-LOST", |bucket| lost(&bucket.counts, 1, 1))
            .column("2-LOST", |bucket| lost(&bucket.counts, 2, 1))
            .column("3+LOST", |bucket| lost(&bucket.counts, 3, usize::MAX))
            .column("UNREADABLE", |bucket| bucket.counts.unreadable_versions)
            .finish();
        writeln!(f, "{buckets}")?;
        if census.is_approximate {
            writeln!(
                f,
                "some large versions were counted once per part, so the losses are upper bounds"
            )?;
        }
        let exception = given_up_text(census.given_up_blobs);
        writeln!(f, "{}{exception}", summary(&census.counts))?;
        if !census.counts.is_whole() {
            writeln!(
                f,
                "`cairn admin fsck` names the objects, and `cairn admin status` shows the repair"
            )?;
        }
        Ok(())
    }
}

impl fmt::Display for FsckText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(report, status) = *self;
        let strays = &report.strays;
        if !report.affected.is_empty() {
            let on_disks = report.affected.iter().filter(|blob| blob.tier.is_none());
            let unlisted = unlisted(report.affected_total, on_disks.count());
            writeln!(f, "{}{unlisted}", affected_table(&report.affected, status))?;
        }
        if !strays.unreferenced.is_empty() {
            let unlisted = unlisted(strays.unreferenced_shards, strays.unreferenced.len());
            writeln!(
                f,
                "{}{unlisted}",
                unreferenced_table(&strays.unreferenced, status)
            )?;
        }
        let exception = given_up_text(report.given_up_blobs);
        writeln!(f, "{}{exception}", summary(&report.counts))?;
        for line in report.tier_lines() {
            writeln!(f, "{line}")?;
        }
        let noun = status.server.as_ref().map_or("shard", |_| "piece");
        let shards = counted(strays.unreferenced_shards, noun);
        writeln!(
            f,
            "{shards} without a version ({})",
            Size(strays.unreferenced_bytes)
        )?;
        if strays.old_copies > 0 {
            let shards = counted(strays.old_copies, noun);
            let bytes = Size(strays.old_copy_bytes);
            writeln!(
                f,
                "{shards} left behind by moves ({bytes}); Cairn removes them by itself"
            )?;
        }
        for id in &strays.unreachable_disks {
            match find_disk(status, id).filter(|disk| !disk.is_in_service()) {
                Some(disk) => writeln!(
                    f,
                    "not searched: {} ({})",
                    status.disk_name(disk),
                    status.state_of(disk)
                )?,
                None => writeln!(f, "not searched: disk {id} (no response)")?,
            }
        }
        Ok(())
    }
}

impl fmt::Display for LossReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outlook = &self.outlook;
        let disks = counted(outlook.lost_disks.len() as u64, "disk");
        let meta_nodes = counted(outlook.lost_meta_nodes.len() as u64, "metadata node");
        if let Some(survives) = &outlook.survives {
            writeln!(f, "now: {}", survival_lines(survives).join("; "))?;
        }
        let is_one_server = !outlook.lost_directories.is_empty();
        if is_one_server {
            writeln!(f, "without {}:", outlook.lost_directories.join(", "))?;
        } else {
            writeln!(f, "without {disks} and {meta_nodes}:")?;
        }
        writeln!(f, "data: {}", summary(&self.counts))?;
        let groups = outlook.groups_without_majority.iter().map(u16::to_string);
        match groups.collect::<Vec<_>>().join(", ").as_str() {
            "" if is_one_server => writeln!(f, "metadata and master key: enough copies are left")?,
            _ if is_one_server => writeln!(
                f,
                "metadata or master key: too few copies are left, so no object can be read"
            )?,
            "" => writeln!(f, "metadata: every group keeps its majority")?,
            groups => writeln!(
                f,
                "metadata: requests fail, because these groups have no majority: {groups}"
            )?,
        }
        if outlook.leaves_no_redundancy {
            writeln!(
                f,
                "redundancy: none is left, so one more lost disk can make objects unreadable"
            )?;
        }
        let describe = |writes| match writes {
            Writes::Full => "go on with full redundancy",
            Writes::Reduced => "go on with less redundancy",
            Writes::Stopped if outlook.groups_without_majority.is_empty() => {
                "stop, except for inline objects"
            }
            Writes::Stopped => "stop",
        };
        writeln!(f, "writes: {}", describe(outlook.writes))?;
        for (class, writes) in &outlook.class_writes {
            writeln!(f, "writes of {class}: {}", describe(*writes))?;
        }
        if let Some(reason) = &outlook.no_place {
            writeln!(f, "no place to repair to: {reason}")?;
        }
        if !outlook.sharing_directories.is_empty() {
            writeln!(
                f,
                "physical disk: its failure would also affect {}, which the lines above do not count: name those too",
                outlook.sharing_directories.join(", ")
            )?;
        }
        writeln!(f, "repair: {}", self.repair_text())
    }
}

/// Describes the numbers of a census in one line.
pub(crate) fn summary(counts: &Counts) -> String {
    let describe = |all, noun, short, unreadable| match short {
        0 => format!("{}, all whole", counted(all, noun)),
        _ => format!(
            "{}, {short} with reduced redundancy, {unreadable} of these unreadable",
            counted(all, noun)
        ),
    };
    let versions = describe(
        counts.versions,
        "version",
        counts.under_replicated_versions,
        counts.unreadable_versions,
    );
    if counts.parts == 0 {
        return versions;
    }
    let parts = describe(
        counts.parts,
        "part",
        counts.under_replicated_parts,
        counts.unreadable_parts,
    );
    format!("{versions}; open uploads: {parts}")
}

/// Returns the end of a summary, whose counts leave out the blobs that were given up.
fn given_up_text(blobs: u64) -> String {
    match blobs {
        0 => String::new(),
        _ => format!(", apart from {} lost and given up", objects_or_parts(blobs)),
    }
}

fn unlisted(all: u64, listed: usize) -> String {
    match all.saturating_sub(listed as u64) {
        0 => String::new(),
        more => format!("and {more} more: raise --limit to list them\n"),
    }
}

fn find_disk<'a>(status: &'a ClusterStatus, id: &str) -> Option<&'a DiskStatus> {
    status.disk(DiskId::parse(id).ok()?)
}

/// Returns the directory of a single server's disk, or else the id.
fn place_of<'a>(status: &'a ClusterStatus, id: &'a str) -> &'a str {
    let directory = find_disk(status, id).map(|disk| disk.directory.as_str());
    directory.filter(|path| !path.is_empty()).unwrap_or(id)
}

pub(super) fn affected_table(blobs: &[AffectedBlob], status: &ClusterStatus) -> String {
    let state = |blob: &AffectedBlob| match (blob.is_readable, blob.is_given_up) {
        (true, _) => "degraded",
        (false, false) => "unreadable",
        (false, true) => "given-up",
    };
    let upload = |blob: &AffectedBlob| Some(format!("upload:{}", blob.upload.as_ref()?));
    let shard = |one: &MissingShard| match status.server {
        Some(_) => place_of(status, &one.disk).to_owned(),
        None => format!("{}:{}@{}", one.shard, one.state, one.node),
    };
    Table::of(blobs)
        .column("STATE", state)
        .column("BUCKET", |blob| &blob.bucket)
        .optional("VERSION", |blob| blob.version.clone().or(upload(blob)))
        .optional("PART", |blob| blob.part)
        .column(
            status.server.as_ref().map_or("SHARDS", |_| "LOST-ON"),
            |blob| match &blob.tier {
                Some(tier) => format!("tier:{tier}"),
                None => blob.shards.iter().map(shard).collect::<Vec<_>>().join(","),
            },
        )
        .column("KEY", |blob| &blob.key)
        .finish()
}

fn unreferenced_table(shards: &[UnreferencedShard], status: &ClusterStatus) -> String {
    let is_cluster = status.server.is_none();
    Table::of(shards)
        .column(if is_cluster { "BLOB" } else { "ID" }, |shard| &shard.blob)
        .column_if(is_cluster, "SHARD", |shard| shard.shard)
        .column_if(is_cluster, "NODE", |shard| &shard.node)
        .column("DISK", |shard| place_of(status, &shard.disk))
        .column("SIZE", |shard| Size(shard.bytes))
        .column("AGE", |shard| Seconds(shard.age_ms / 1000))
        .column("COLLECTED", |shard| match shard.collected {
            Collection::NextPass => "in the next pass",
            Collection::WhenOld => "when old enough, unless its write ends",
            Collection::CollectorOff => "not while the collector is off",
            Collection::Never => "never: unknown data group",
        })
        .finish()
}
