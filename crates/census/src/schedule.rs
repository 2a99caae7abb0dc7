//! Decides which placement groups are repaired at the same time. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::PlacementGroup;
use cairn_types::id::{BlobId, DiskId, PlacementGroupId};

/// Number of jobs that read from or write to one disk. They divide the disk's time among themselves. The limit
/// is high, because the groups of a small cluster share all disks, and are read fastest together.
pub const JOBS_PER_DISK: usize = 16;

/// Number of jobs in the cluster. It bounds the coordinator's memory, and occupies 3,000 disks at 8+4.
pub const JOBS_MAX: usize = 256;

/// Rank of work. Less is more urgent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Urgency {
    /// Shards are lost, and this many more can be lost without a loss of data.
    Spare(usize),
    /// No shard is lost.
    #[default]
    Whole,
}

/// Repair of one placement group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    /// Placement group whose members are restored.
    pub group: PlacementGroupId,
    /// Urgency of the group's worst blob.
    pub urgency: Urgency,
    /// New members that are filled.
    pub targets: Vec<DiskId>,
    /// Disks that are read: the old members if all targets can be copied, otherwise all survivors.
    pub sources: Vec<DiskId>,
}

/// Use of the disks by the running jobs.
#[derive(Debug, Default)]
pub struct Load {
    jobs: BTreeMap<DiskId, u64>,
    yielding: BTreeSet<PlacementGroupId>,
}

/// Running jobs of one disk, or of the cluster.
#[derive(Debug, Default)]
struct Occupancy {
    jobs: usize,
    urgencies: BTreeSet<Urgency>,
}

impl Urgency {
    /// Returns the urgency if `lost` shards are lost of a profile with `parity` parity shards.
    pub fn new(lost: usize, parity: usize) -> Self {
        match lost {
            0 => Self::Whole,
            _ => Self::Spare(parity.saturating_sub(lost)),
        }
    }
}

impl Job {
    /// Derives the job of a group from its open moves and the state of its disks.
    pub fn new(
        layout: &Layout,
        group: &PlacementGroup,
        is_readable: &dyn Fn(DiskId) -> bool,
    ) -> Self {
        let mut targets = Vec::new();
        let mut sources = Vec::new();
        let mut staying = Vec::new();
        for (shard, &member) in (0..).zip(&group.members) {
            match layout.sources(group.id, shard) {
                [] => staying.extend(is_readable(member).then_some(member)),
                old => {
                    targets.push(member);
                    sources.extend(old.iter().copied().find(|disk| is_readable(*disk)));
                }
            }
        }
        let lost = group.members.len() - staying.len() - sources.len();
        if targets.is_empty() || sources.len() < targets.len() {
            sources.append(&mut staying);
        }
        let parity = layout.pool(group.pool).map_or(0, |pool| pool.profile.m());
        Self {
            group: group.id,
            urgency: Urgency::new(lost, parity),
            targets,
            sources,
        }
    }

    /// Returns whether the job fills a new member of a group that has lost shards.
    pub fn is_rebuild(&self) -> bool {
        self.urgency != Urgency::Whole && !self.targets.is_empty()
    }

    /// Returns the targets and the sources.
    pub fn disks(&self) -> impl Iterator<Item = DiskId> {
        self.targets.iter().chain(&self.sources).copied()
    }
}

impl Load {
    /// Adds up the running jobs.
    pub fn new(running: &[Job]) -> Self {
        let rebuilds = running.iter().filter(|job| job.is_rebuild());
        let needed: BTreeSet<DiskId> = rebuilds.flat_map(Job::disks).collect();
        let mut load = Self::default();
        for job in running {
            if job.urgency == Urgency::Whole && job.disks().any(|disk| needed.contains(&disk)) {
                load.yielding.insert(job.group);
            } else {
                for disk in job.disks() {
                    *load.jobs.entry(disk).or_default() += 1;
                }
            }
        }
        load
    }

    /// Returns whether the job of a group has to wait, because it only moves shards, on a disk of a rebuild.
    pub fn must_yield(&self, group: PlacementGroupId) -> bool {
        self.yielding.contains(&group)
    }

    /// Returns the rank of a disk as a source for a blob; the `k` lowest are read. The chance of a disk is about
    /// inverse to its number of jobs, so that all survivors read about the same amount.
    pub fn source_rank(&self, blob: BlobId, disk: DiskId) -> u64 {
        let draw = BuildHasherDefault::<DefaultHasher>::default().hash_one((blob, disk));
        (draw >> 32) * self.jobs.get(&disk).unwrap_or(&1)
    }
}

impl Occupancy {
    fn add(&mut self, job: &Job) {
        self.jobs += 1;
        self.urgencies.insert(job.urgency);
    }

    /// Returns whether there is room under `limit`. The limit counts once more for each level of urgency that
    /// the job overtakes, so a job never waits only for less urgent ones.
    fn admits(&self, job: &Job, limit: usize) -> bool {
        let overtaken = self.urgencies.iter().filter(|other| job.urgency < **other);
        self.jobs < limit * (1 + overtaken.count())
    }
}

/// Returns those of the `waiting` jobs that start now: the most urgent first, then those whose disks are the
/// least busy, then in the given order.
///
/// Cost: five looks at each disk of each job.
pub fn start(running: &[Job], waiting: &[Job]) -> Vec<Job> {
    let mut cluster = Occupancy::default();
    let mut disks = BTreeMap::<DiskId, Occupancy>::new();
    let add = |job: &Job, cluster: &mut Occupancy, disks: &mut BTreeMap<DiskId, Occupancy>| {
        cluster.add(job);
        for disk in job.disks() {
            disks.entry(disk).or_default().add(job);
        }
    };
    for job in running {
        add(job, &mut cluster, &mut disks);
    }
    let mut by_urgency: BTreeMap<Urgency, Vec<&Job>> = BTreeMap::new();
    for job in waiting {
        by_urgency.entry(job.urgency).or_default().push(job);
    }
    let mut started = Vec::new();
    for mut jobs in by_urgency.into_values() {
        for limit in [1, 2, 4, 8, JOBS_PER_DISK] {
            jobs.retain(|job| {
                let has_room = |disk| disks.get(&disk).is_none_or(|load| load.admits(job, limit));
                let starts = cluster.admits(job, JOBS_MAX) && job.disks().all(has_room);
                if starts {
                    add(job, &mut cluster, &mut disks);
                    started.push((*job).clone());
                }
                !starts
            });
        }
    }
    started
}

/// Divides jobs into sets that read their sources together: jobs of equal urgency that have at least a third of
/// their sources in common with the first.
pub fn sweeps(jobs: &[Job]) -> Vec<Vec<PlacementGroupId>> {
    let mut sweeps: Vec<(&Job, Vec<PlacementGroupId>)> = Vec::new();
    for job in jobs {
        let fitting = sweeps.iter_mut().find(|(first, _)| {
            let common = job
                .sources
                .iter()
                .filter(|disk| first.sources.contains(disk));
            first.urgency == job.urgency && 3 * common.count() >= job.sources.len()
        });
        match fitting {
            Some((_, groups)) => groups.push(job.group),
            None => sweeps.push((job, vec![job.group])),
        }
    }
    sweeps.into_iter().map(|(_, groups)| groups).collect()
}

/// Returns the number of jobs that would be as fast as `jobs` if each had its disks to itself; at least 1.
pub fn parallelism(jobs: &[Job]) -> u64 {
    let mut targets = BTreeSet::<DiskId>::new();
    let mut sources = BTreeSet::<DiskId>::new();
    let mut widest = 1;
    for job in jobs {
        targets.extend(&job.targets);
        sources.extend(&job.sources);
        widest = widest.max(job.sources.len());
    }
    targets.len().min(sources.len() / widest).clamp(1, JOBS_MAX) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns jobs with one target and two sources each, whose disks repeat after `period` jobs.
    fn jobs(count: u32, period: u32, urgency: Urgency) -> Vec<Job> {
        let job = |number: u32| {
            let disk = |at: u32| DiskId::new((number % period * 3 + at).into());
            Job {
                group: PlacementGroupId::new(number),
                urgency,
                targets: vec![disk(0)],
                sources: vec![disk(1), disk(2)],
            }
        };
        (0..count).map(job).collect()
    }

    #[test]
    fn number_of_jobs_grows_with_the_disks_up_to_a_bound() {
        for (period, count, parallel) in [(1, 16, 1), (5, 80, 5), (1000, JOBS_MAX, 256)] {
            let started = start(&[], &jobs(1000, period, Urgency::Spare(3)));
            assert_eq!((started.len(), parallelism(&started)), (count, parallel));
        }
    }

    #[test]
    fn only_jobs_with_common_sources_are_swept_together() {
        let expected = [[0, 2], [1, 3]].map(|ids| ids.map(PlacementGroupId::new));
        assert_eq!(sweeps(&jobs(4, 2, Urgency::Whole)), expected);
    }

    #[test]
    fn move_yields_only_to_a_rebuild_on_its_disks() {
        let mut running = jobs(3, 2, Urgency::Whole);
        running[0].urgency = Urgency::Spare(1);
        let load = Load::new(&running);
        let yields = [0, 1, 2].map(|at| load.must_yield(running[at].group));
        assert_eq!(yields, [false, false, true]);
    }

    #[test]
    fn all_survivors_are_read_and_a_busy_one_less_by_each_job() {
        let mut running = jobs(4, 4, Urgency::Spare(1));
        for job in &mut running {
            job.targets = vec![DiskId::new(0)];
        }
        let load = Load::new(&running);
        let mut reads = [0; 11];
        for blob in (0..1000).map(BlobId::from_bits) {
            let mut disks: Vec<u8> = (0..11).collect();
            disks.sort_by_key(|disk| load.source_rank(blob, DiskId::new((*disk).into())));
            for disk in &disks[..8] {
                reads[usize::from(*disk)] += 1;
            }
        }
        assert!((100..300).contains(&reads[0]), "{reads:?}");
        assert!(reads[1..].iter().all(|count| (700..860).contains(count)));
    }

    #[test]
    fn one_busy_source_holds_back_only_its_own_jobs() {
        let mut waiting = jobs(100, 100, Urgency::Whole);
        for job in &mut waiting[..50] {
            job.sources[0] = DiskId::new(1);
        }
        let started = start(&[], &waiting);
        assert_eq!(started.len(), JOBS_PER_DISK + 50);
        assert_eq!(started[1], waiting[50], "idle disks come first");
    }

    #[test]
    fn most_endangered_groups_start_first_and_overtake_running_ones() {
        let calm = jobs(16, 1, Urgency::Spare(3));
        let urgent = jobs(40, 1, Urgency::Spare(0));
        let waiting = [calm.clone(), urgent.clone()].concat();
        assert_eq!(start(&[], &waiting), urgent[..16]);
        assert_eq!(start(&calm, &waiting), urgent[..16]);
        assert_eq!(start(&urgent[..16], &waiting), []);
        let busy = [jobs(16, 1, Urgency::Whole), calm].concat();
        assert_eq!(start(&busy, &waiting), urgent[..16]);
    }
}
