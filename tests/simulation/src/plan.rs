//! Choices that a seed makes before its run: topology, settings, load and faults.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use cairn_config::Role;

use crate::faults::{FAULTS, Fault};
use crate::illness::{self, Illness};
use crate::operator::Change;
use crate::{backups, flood};

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a separate choice")]
pub(crate) struct Plan {
    /// Step of the simulation, and so the shortest time that a packet takes.
    pub(crate) tick: Duration,
    pub(crate) meta_nodes: usize,
    pub(crate) storage_nodes: usize,
    pub(crate) disks_per_node: usize,
    pub(crate) gateways: usize,
    /// Settings of all processes, as variables without `CAIRN_`.
    pub(crate) settings: BTreeMap<&'static str, &'static str>,
    /// Longest time between the starts of two requests.
    pub(crate) request_interval_ms: u64,
    /// Longest time of a sync of a healthy storage disk.
    pub(crate) sync_ms: u64,
    pub(crate) has_faulty_start: bool,
    /// Number of keys in each directory of a bucket.
    pub(crate) keys: usize,
    /// Whether one upload has several parts, which takes over 5 MiB.
    pub(crate) has_large_upload: bool,
    /// Illness that one machine has before the storm, without any other fault.
    pub(crate) illness: Option<Illness>,
    /// Time for which clients and faults are active.
    pub(crate) storm: Duration,
    /// Whether the clients pause during the storm; see `lull`.
    has_lull: bool,
    pub(crate) faults: Vec<Fault>,
    /// Longest time between the beginnings of two faults.
    pub(crate) fault_interval_ms: u64,
    pub(crate) has_flood: bool,
    /// Whether repair is paused until the shards have been checked once.
    pub(crate) pauses_repair: bool,
    pub(crate) change: Option<Change>,
    /// Further `settings`, for the backup of everything; empty if there is none.
    pub(crate) backup_settings: Vec<(&'static str, &'static str)>,
}

/// Settings, and the values among which a seed chooses. Small sizes give small objects several stripes, and short
/// times let background work meet the requests.
const SETTINGS: &[(&str, &[&str])] = &[
    ("META_DATA_GROUPS", &["1", "1", "2"]),
    ("META_SNAPSHOT_ENTRIES", &["10", "100", "10000"]),
    ("META_LOG_BYTES", &["4096", "268435456"]),
    ("META_ELECTION_TIMEOUT_MS", &["600", "600", "1500"]),
    ("POOL_CELL_LEN_BYTES", &["4096", "16384", "1048576"]),
    ("ENGINE_INLINE_LIMIT_BYTES", &["0", "1024", "16384"]),
    ("ENGINE_SMALL_LIMIT_BYTES", &["0", "20000", "1048576"]),
    ("ENCRYPTION_ENABLED", &["true", "false"]),
    ("STORAGE_READ_GRACE_MS", &["1000", "3000", "30000"]),
    ("CLUSTER_AWAY_GRACE", &["2s", "5s", "20m"]),
    ("WORKERS_RECLAIM_INTERVAL_MS", &["500", "2000"]),
    ("WORKERS_COLLECT_INTERVAL_MS", &["2000", "5000"]),
    ("WORKERS_COLLECT_AGE_MS", &["1000", "3000", "8000"]),
    ("LIFECYCLE_DAY", &["1s", "4s"]),
    ("BACKUP_ON_DISKS", &["true", "false"]),
    ("BACKUP_INTERVAL", &["2s", "5s"]),
];

impl Plan {
    /// Draws the plan of a seed. Every fourth seed has three machines with several disks.
    pub(crate) fn draw(seed: u64) -> Self {
        let mut plan = Self::draw_for_many_nodes();
        if seed % 4 == 2 {
            plan.move_to_three_machines();
        }
        plan.add_illnesses(seed);
        plan
    }

    /// Draws from a generator of its own, so that the seeds that once failed keep the rest of their plans.
    fn add_illnesses(&mut self, seed: u64) {
        let mut generator = fastrand::Rng::with_seed(seed.rotate_left(32));
        if generator.u8(..3) == 0 {
            self.illness = generator.choice(illness::bearable(self));
        }
        let overlapping = illness::OVERLAPPING.into_iter().map(Fault::Ill);
        self.faults
            .extend(overlapping.filter(|_| generator.u8(..5) == 0));
    }

    /// Draws a plan with at least one storage node for each shard.
    fn draw_for_many_nodes() -> Self {
        // Without a profile, the cluster chooses one, and a wider one when it grows.
        let (profile, width) = pick(&[
            (Some("1+1"), 2),
            (Some("2+1"), 3),
            (Some("2+2"), 4),
            (Some("4+2"), 6),
            (None, 3),
        ]);
        let meta_nodes = pick(&[1, 3, 3, 3, 3, 3, 3, 5]);
        let spare_nodes = usize::from(profile.is_some() && fastrand::bool());
        let mut changes = vec![
            Change::AddNode,
            Change::AddDisk,
            Change::AddDataGroups,
            Change::ReplaceDisk,
            Change::ExchangeMetaNode,
        ];
        if spare_nodes > 0 {
            changes.extend([Change::RemoveNode, Change::RemoveDisk]);
        }
        if meta_nodes > 1 {
            changes.push(Change::WipeMetaNode);
        }
        let change = (!one_in(4)).then(|| pick(&changes));
        // Faults hide each other, so each seed has only some kinds. A write survives the loss of one disk only.
        let is_allowed =
            |fault: &Fault| !(fault.destroys_data() && change == Some(Change::ReplaceDisk));
        let faults: Vec<_> = FAULTS
            .into_iter()
            .filter(|fault| is_allowed(fault) && one_in(3))
            .collect();
        let needs_repair = faults.iter().any(|fault| fault.destroys_data())
            || matches!(
                change,
                Some(Change::ReplaceDisk | Change::RemoveNode | Change::RemoveDisk)
            );
        let has_flood = one_in(25);
        // A copy of the generator takes no number from it, so the seeds that once failed keep their plans.
        let is_crowded = fastrand::Rng::with_seed(!fastrand::get_seed()).u8(..3) == 0;
        let has_lull = fastrand::Rng::with_seed(fastrand::get_seed() ^ 1).u8(..3) == 0;
        let settings = SETTINGS.iter().map(|(name, values)| (*name, pick(values)));
        Self {
            tick: Duration::from_millis(pick(&[2, 5, 10, 10, 10, 10, 10])),
            meta_nodes,
            storage_nodes: width + spare_nodes,
            disks_per_node: if width < 4 { pick(&[1, 2]) } else { 1 },
            gateways: pick(&[1, 2, 2]),
            settings: settings
                .chain(profile.map(|profile| ("POOL_PROFILE", profile)))
                .chain(is_crowded.then_some(("META_INLINE_PERCENT", "0")))
                .chain(flood::SETTINGS.into_iter().filter(|_| has_flood))
                .collect(),
            request_interval_ms: pick(&[150, 300, 600]),
            sync_ms: pick(&[1, 10, 100]),
            has_faulty_start: one_in(6),
            keys: pick(&[1, 2, 8]),
            has_large_upload: one_in(20),
            illness: None,
            storm: Duration::from_secs(pick(&[8, 12, 20])),
            has_lull,
            faults,
            fault_interval_ms: pick(&[1000, 2000, 4000]),
            has_flood,
            pauses_repair: !needs_repair && fastrand::bool(),
            change,
            backup_settings: backups::draw_settings(),
        }
    }

    /// Gives the plan three storage nodes with several disks, whose machines crash, and of which one may be lost.
    fn move_to_three_machines(&mut self) {
        self.storage_nodes = 3;
        self.disks_per_node = pick(&[2, 2, 3]);
        self.settings.remove("POOL_PROFILE");
        let profile = pick(&[Some("4+2"), Some("4+2"), Some("2+1"), None]);
        self.settings
            .extend(profile.map(|profile| ("POOL_PROFILE", profile)));
        self.faults.push(Fault::MachineCrash);
        let needs_spare = matches!(self.change, Some(Change::RemoveNode | Change::RemoveDisk));
        if needs_spare || one_in(3) {
            self.change = Some(Change::LoseMachine);
            self.faults.retain(|fault| !fault.destroys_data());
            self.pauses_repair = false;
        }
    }

    /// Returns the part of the storm in which clients send no requests, so that faults meet dormant groups. It is
    /// empty for most seeds.
    pub(crate) fn lull(&self) -> Range<Duration> {
        if self.has_lull {
            self.storm / 4..self.storm * 7 / 8
        } else {
            Duration::ZERO..Duration::ZERO
        }
    }

    /// Whether the cluster can serve reads and writes without one node of the role.
    pub(crate) fn can_spare(&self, role: Role) -> bool {
        match role {
            Role::Meta => self.meta_nodes >= 3,
            Role::Storage => self.storage_nodes >= 3,
            Role::Gateway => false,
        }
    }

    pub(crate) fn has_slow_elections(&self) -> bool {
        self.settings.get("META_ELECTION_TIMEOUT_MS") != Some(&"600")
    }

    pub(crate) fn has_backups(&self) -> bool {
        !self.backup_settings.is_empty()
    }
}

/// Returns random ascending times below `span`, at most `interval_ms` apart. Some come in bursts.
pub(crate) fn moments(span: Duration, interval_ms: u64) -> impl Iterator<Item = Duration> {
    let gap =
        move || Duration::from_millis(fastrand::u64(..if one_in(4) { 20 } else { interval_ms }));
    std::iter::successors(Some(gap()), move |at| Some(*at + gap())).take_while(move |at| *at < span)
}

pub(crate) fn pick<T: Clone>(choices: &[T]) -> T {
    fastrand::choice(choices)
        .expect("there is a choice")
        .clone()
}

pub(crate) fn one_in(count: u32) -> bool {
    fastrand::u32(..count) == 0
}
