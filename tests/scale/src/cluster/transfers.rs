//! Model of the time that moves take. The product's scheduler decides which of them run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_census::schedule::{self, Job, Load};
use cairn_cluster_client::topology::Layout;
use cairn_types::id::{BlobId, Epoch, GroupId, PlacementGroupId};

use super::hardware::{Hardware, position};

/// Number of data shards.
pub(super) const K: usize = 8;

/// Number of blobs per job and step for which the scheduler chooses sources.
const SAMPLES: u32 = 16;

/// Jobs of the groups with open moves.
#[derive(Default)]
pub(super) struct Transfers {
    running: Vec<Job>,
    waiting: Vec<Job>,
    /// Bytes that each target of a group still lacks, with the epoch of the group.
    lacking: BTreeMap<PlacementGroupId, (Epoch, f64)>,
}

/// Whether a job decodes its shards instead of copying them.
pub(super) fn is_rebuild(job: &Job) -> bool {
    job.sources.len() > job.targets.len()
}

impl Transfers {
    /// Derives the jobs from the open moves. The job of a group that has changed starts over.
    pub(super) fn follow(&mut self, layout: &Layout, hardware: &Hardware) {
        let earlier = std::mem::take(self);
        let running: BTreeSet<_> = earlier.running.iter().map(|job| job.group).collect();
        let mut ids: Vec<_> = layout
            .topology()
            .maintenance
            .moves
            .iter()
            .map(|open| open.group)
            .collect();
        ids.dedup();
        for group in layout.groups(&ids) {
            let known = earlier
                .lacking
                .get(&group.id)
                .filter(|(epoch, _)| *epoch == group.epoch);
            let whole = (group.epoch, hardware.member_bytes(group.id) as f64);
            self.lacking
                .insert(group.id, known.copied().unwrap_or(whole));
            let job = Job::new(layout, group, &|disk| hardware.is_readable(disk));
            let has_sources = job.sources.len() == job.targets.len() || job.sources.len() >= K;
            if !(has_sources && job.targets.iter().all(|disk| hardware.is_readable(*disk))) {
                continue;
            }
            if known.is_some() && running.contains(&group.id) {
                self.running.push(job);
            } else {
                self.waiting.push(job);
            }
        }
        self.start();
    }

    pub(super) fn has_rebuilds(&self) -> bool {
        self.running.iter().chain(&self.waiting).any(is_rebuild)
    }

    /// Lets each disk read or write `budget_bytes`, and returns the jobs that have ended. The jobs of a disk share
    /// it equally, a job is as slow as its busiest disk, and unused time is lost.
    pub(super) fn advance(
        &mut self,
        hardware: &Hardware,
        budget_bytes: f64,
        now: Duration,
    ) -> Vec<Job> {
        let mut loads = vec![0.0; hardware.disks.len()];
        let schedule = Load::new(&self.running);
        for job in self
            .running
            .iter()
            .filter(|job| !schedule.must_yield(job.group))
        {
            if is_rebuild(job) {
                let mut sources = job.sources.clone();
                for sample in 0..SAMPLES {
                    let blob = BlobId::new(job.group, GroupId::new(1), now.as_secs(), sample);
                    sources.sort_by_cached_key(|disk| schedule.source_rank(blob, *disk));
                    // Each target reads its own k shards.
                    for disk in &sources[..K] {
                        loads[position(*disk)] += job.targets.len() as f64 / f64::from(SAMPLES);
                    }
                }
            } else {
                for disk in &job.sources {
                    loads[position(*disk)] += 1.0;
                }
            }
            for disk in &job.targets {
                loads[position(*disk)] += 1.0;
            }
        }
        let has_ended = |job: &mut Job| {
            if schedule.must_yield(job.group) {
                return false;
            }
            let load = job
                .disks()
                .map(|disk| loads[position(disk)])
                .fold(1.0, f64::max);
            self.lacking.get_mut(&job.group).is_none_or(|(_, bytes)| {
                *bytes -= budget_bytes / load;
                *bytes <= 0.0
            })
        };
        let ended: Vec<Job> = self.running.extract_if(.., has_ended).collect();
        if !ended.is_empty() {
            self.start();
        }
        ended
    }

    fn start(&mut self) {
        if !self.waiting.is_empty() {
            let started = schedule::start(&self.running, &self.waiting);
            let ids: BTreeSet<_> = started.iter().map(|job| job.group).collect();
            self.waiting.retain(|job| !ids.contains(&job.group));
            self.running.extend(started);
        }
    }
}
