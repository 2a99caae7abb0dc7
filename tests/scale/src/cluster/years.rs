//! Course of a simulation: growth, writes, failures and reboots, each followed by a round of the coordinator.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use cairn_census::planning::{ensure_pool, extend_pool};
use cairn_census::reports::{CENSUS_RECORD, GroupCensus};
use cairn_census::{Census, filling};
use cairn_cluster_client::{MetaClient, TopologyCache, WorkRecords};
use cairn_erasure::geometry::DEFAULT_CELL_LEN;
use cairn_runtime::{Mutex, Tasks};
use cairn_types::cluster::Profile;
use cairn_types::id::{DiskId, Epoch, PlacementGroupId};
use cairn_types::namespace::MaintenanceMutation;
use cairn_types::namespace::maintenance::MAX_BATCH_LEN;
use cairn_workers::Decisions;

use super::hardware::{Hardware, Node, position};
use super::report::{HOURS_PER_YEAR, LossKind, Report, WIDTH};
use super::transfers::{Transfers, is_rebuild};
use super::{Args, metadata};

/// Interval of writes, censuses, rebalancing and random events.
const TICK_INTERVAL: Duration = Duration::from_hours(12);

/// Time from a failure until new hardware is installed.
const DELIVERY_TIME: Duration = Duration::from_hours(7 * 24);

/// Age from which a disk counts for the balance.
const SETTLING_TIME: Duration = Duration::from_hours(45 * 24);

/// Time after which the coordinator has noticed that a node is silent, or that the disks are stable.
const NOTICE_TIME: Duration = Duration::from_secs(11);

/// Most bytes that a disk receives between two rounds of the planner. Only runs of under a year reach the limit.
const WRITE_BYTES_MAX: f64 = 100e9;

const DISK_BYTES_PER_SECOND: f64 = 150e6;

/// Share of the space that is used before each expansion, and at the end.
const FILL: f64 = 0.7;

/// Number of expansions. They start after a fifth of the time, and each multiplies the nodes by the same factor.
const EXPANSIONS: u32 = 16;

struct Simulation<'a> {
    args: &'a Args,
    meta: MetaClient,
    topology: TopologyCache,
    decisions: Decisions,
    away_grace: Duration,
    hardware: Hardware,
    transfers: Transfers,
    census: Census,
    losses: Vec<Loss>,
    /// Nodes that wait for new disks, with the time of the delivery.
    deliveries: BTreeMap<usize, Duration>,
    now: Duration,
    random_state: u64,
    report: Report,
}

/// Failure whose groups are not all whole again.
struct Loss {
    kind: LossKind,
    since: Duration,
    groups: BTreeSet<PlacementGroupId>,
}

pub(super) async fn run(args: &Args) -> Result<Report> {
    let tasks = Tasks::new();
    let messages = Arc::new(Mutex::default());
    let meta = metadata::start(&tasks, Arc::clone(&messages)).await;
    let away_grace = cairn_config::Config::default().cluster.away_grace.get();
    let mut cluster = Simulation {
        args,
        topology: TopologyCache::load(meta.clone()).await?,
        meta,
        decisions: Decisions::new(away_grace),
        away_grace,
        hardware: Hardware {
            capacity_bytes: args.disk_tb * 1_000_000_000_000,
            ..Hardware::default()
        },
        transfers: Transfers::default(),
        census: Census::default(),
        losses: Vec::new(),
        deliveries: BTreeMap::new(),
        now: Duration::ZERO,
        random_state: args.seed,
        report: Report::default(),
    };
    cluster.grow(args.first_nodes).await?;
    let profile = Profile::parse("8+4")?;
    let disks = cluster.hardware.readable();
    ensure_pool(
        &cluster.meta,
        &cluster.topology,
        profile,
        DEFAULT_CELL_LEN,
        &disks,
    )
    .await?;
    let all_ticks = args.years * HOURS_PER_YEAR / hours(TICK_INTERVAL);
    let mut tick = 0;
    for expansion in 0..=EXPANSIONS {
        let progress = f64::from(expansion) / f64::from(EXPANSIONS);
        let factor = (args.nodes as f64 / args.first_nodes as f64).powf(progress);
        let nodes = (args.first_nodes as f64 * factor).round() as usize;
        cluster.grow(nodes).await?;
        let wanted_bytes =
            FILL * (nodes * args.disks_per_node) as f64 * cluster.hardware.capacity_bytes as f64;
        let last_tick = (all_ticks * (0.2 + 0.8 * progress)).ceil() as u32;
        while tick < last_tick {
            cluster
                .write((wanted_bytes - cluster.report.written_bytes) / f64::from(last_tick - tick))
                .await?;
            cluster.run_round().await?;
            cluster.cause_events().await?;
            tick += 1;
            cluster
                .wait((TICK_INTERVAL * tick).saturating_sub(cluster.now))
                .await?;
        }
        cluster.print_progress();
    }
    let mut report = cluster.finish().await?;
    report.messages = std::mem::take(&mut *messages.lock());
    Ok(report)
}

fn hours(time: Duration) -> f64 {
    time.as_secs_f64() / 3_600.0
}

impl Simulation<'_> {
    /// Returns a number from 0 to 1. Source: Vigna's `splitmix64`.
    fn random(&mut self) -> f64 {
        self.random_state = self.random_state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.random_state;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (bits ^ (bits >> 31)) as f64 / u64::MAX as f64
    }

    fn happens(&mut self, per_year: f64) -> bool {
        self.random() < per_year * hours(TICK_INTERVAL) / HOURS_PER_YEAR
    }

    async fn grow(&mut self, nodes: usize) -> Result<()> {
        for node in self.hardware.nodes.len()..nodes {
            self.hardware.nodes.push(Node::default());
            self.hardware
                .equip(node, self.args.disks_per_node, self.now);
            self.start_node(node).await?;
        }
        Ok(())
    }

    async fn start_node(&mut self, node: usize) -> Result<()> {
        self.meta
            .mutate_root(self.hardware.start(node, self.now))
            .await?;
        self.topology.refresh().await?;
        Ok(())
    }

    /// Spreads `bytes` of shards at random over the groups that get new blobs, and takes a census.
    async fn write(&mut self, bytes: f64) -> Result<()> {
        let parts = (bytes / self.hardware.disks.len() as f64 / WRITE_BYTES_MAX)
            .ceil()
            .max(1.0);
        for _ in 0..parts as u32 {
            self.plan_groups().await?;
            let layout = self.topology.current();
            let topology = layout.topology();
            self.hardware
                .sizes
                .resize(topology.placement_groups.len() + 1, 0);
            let written = layout.preferred_groups(topology.write_pool);
            for group in written {
                let share =
                    bytes.max(0.0) / parts / written.len() as f64 * (0.8 + 0.4 * self.random());
                self.hardware.sizes[group.get() as usize] += (share / WIDTH as f64) as u64;
                self.report.written_bytes += share;
            }
        }
        let layout = self.topology.current();
        let all = &layout.topology().placement_groups;
        let groups = all.iter().map(|group| {
            let member_bytes = self.hardware.member_bytes(group.id);
            GroupCensus {
                group: group.id.get(),
                blobs: member_bytes >> 19,
                member_bytes,
                ..GroupCensus::default()
            }
        });
        self.census.placement_groups = groups.collect();
        self.census.finished_ms = self.now.as_millis() as u64;
        self.hardware.count_bytes(&layout);
        self.sample_balance();
        Ok(())
    }

    /// Compares the disks that have had time to fill, once the fullest is half full.
    fn sample_balance(&mut self) {
        let mut least = u64::MAX;
        let mut most = 0;
        for disk in self.hardware.disks.iter().filter(|disk| !disk.is_dead) {
            most = most.max(disk.live_bytes);
            if disk.installed_at + SETTLING_TIME <= self.now {
                least = least.min(disk.live_bytes);
            }
        }
        let report = &mut self.report;
        let fullest = 100.0 * most as f64 / self.hardware.capacity_bytes as f64;
        report.fullest_percent = report.fullest_percent.max(fullest);
        if fullest >= 50.0 && least <= most {
            report
                .imbalance_percent
                .push(100.0 * (most - least) as f64 / most as f64);
        }
    }

    /// Installs the disks that have arrived, and runs the coordinator.
    async fn run_round(&mut self) -> Result<()> {
        let now = self.now;
        for (node, _) in self
            .deliveries
            .clone()
            .into_iter()
            .filter(|(_, at)| *at <= now)
        {
            self.deliveries.remove(&node);
            self.hardware.equip(node, self.args.disks_per_node, now);
            self.start_node(node).await?;
        }
        self.judge_disks().await?;
        self.replace_members().await?;
        self.rebalance().await.map(drop)
    }

    async fn commit(&mut self, mutations: &[MaintenanceMutation]) -> Result<()> {
        for batch in mutations.chunks(MAX_BATCH_LEN) {
            self.meta
                .maintain(MaintenanceMutation::Batch(batch.to_vec()))
                .await?;
        }
        if !mutations.is_empty() {
            let started = Instant::now();
            self.topology.refresh().await?;
            self.report.record_call("refresh of the topology", started);
        }
        Ok(())
    }

    /// Returns the number of commits that have changed the health of disks.
    async fn judge_disks(&mut self) -> Result<u64> {
        let layout = self.topology.current();
        let replies = self.hardware.replies();
        let started = Instant::now();
        let (changes, unused) = self.decisions.judge_disks(&layout, replies, self.now);
        self.report.record_call("states of disks", started);
        self.commit(&changes).await?;
        let commits =
            self.topology.current().topology().epoch.get() - layout.topology().epoch.get();
        for disk in unused {
            self.meta
                .maintain(MaintenanceMutation::RetireDisk { disk })
                .await?;
            self.topology.refresh().await?;
        }
        Ok(commits)
    }

    /// Returns the number of moves that were opened.
    async fn replace_members(&mut self) -> Result<usize> {
        let mut count = 0;
        loop {
            let layout = self.topology.current();
            let started = Instant::now();
            let openings = self
                .decisions
                .replace_members(&layout, &self.census, self.now);
            self.report.record_call("replacement", started);
            if openings.is_empty() {
                return Ok(count);
            }
            count += openings.len();
            self.commit(&openings).await?;
        }
    }

    async fn plan_groups(&mut self) -> Result<()> {
        let present = self.hardware.readable();
        loop {
            let layout = self.topology.current();
            let started = Instant::now();
            let is_extended =
                extend_pool(&self.meta, &layout, layout.topology().write_pool, &present).await?;
            let changes =
                filling::flag_changes(&layout, &|group| self.hardware.member_bytes(group));
            self.report.record_call("planner", started);
            if is_extended {
                self.topology.refresh().await?;
            } else if changes.is_empty() || self.args.no_filling {
                return Ok(());
            } else {
                self.commit(&changes).await?;
            }
        }
    }

    /// Returns the number of moves that were opened.
    async fn rebalance(&mut self) -> Result<usize> {
        let mut count = 0;
        loop {
            let layout = self.topology.current();
            let started = Instant::now();
            let is_rebuilding = self.transfers.has_rebuilds();
            let openings = self
                .decisions
                .rebalance(&layout, &self.census, is_rebuilding, self.now);
            self.report.record_call("rebalancing", started);
            count += openings.len();
            self.commit(&openings).await?;
            // Only a long plan may have been cut.
            if openings.len() < 2 * MAX_BATCH_LEN {
                return Ok(count);
            }
        }
    }

    /// Lets disks fail just after rebalancing has opened its moves, and then nodes fail or reboot in turn.
    async fn cause_events(&mut self) -> Result<()> {
        for disk in self.hardware.readable() {
            if self.happens(self.args.disk_failures) {
                self.destroy(self.hardware.disk(disk).node, &[disk], LossKind::Disk);
                self.judge_disks().await?;
                self.replace_members().await?;
            }
        }
        for node in 0..self.hardware.nodes.len() {
            if self.hardware.nodes[node].is_silent {
                continue;
            }
            if self.happens(self.args.node_failures) {
                self.destroy(
                    node,
                    &self.hardware.nodes[node].disks.clone(),
                    LossKind::Node,
                );
                self.silence(node, self.away_grace).await?;
                self.replace_members().await?;
            } else if self.happens(self.args.reboots) {
                self.reboot(node).await?;
            }
        }
        Ok(())
    }

    fn destroy(&mut self, node: usize, disks: &[DiskId], kind: LossKind) {
        let layout = self.topology.current();
        let mut groups = BTreeSet::new();
        for disk in disks {
            self.hardware.disks[position(*disk)].is_dead = true;
            groups.extend(layout.groups_on(*disk).map(|(group, _)| group.id));
            let moves = layout.topology().maintenance.moves.iter();
            groups.extend(
                moves
                    .filter(|open| open.sources.contains(disk))
                    .map(|open| open.group),
            );
        }
        self.deliveries.insert(node, self.now + DELIVERY_TIME);
        self.losses.push(Loss {
            kind,
            since: self.now,
            groups,
        });
        if self.losses.iter().any(|loss| loss.kind == LossKind::Node) {
            for loss in self
                .losses
                .iter_mut()
                .filter(|loss| loss.kind == LossKind::Disk)
            {
                loss.kind = LossKind::DiskWithNode;
            }
        }
    }

    /// Stops a node, and waits for `time` after the coordinator has noticed. Returns the commits of health.
    async fn silence(&mut self, node: usize, time: Duration) -> Result<u64> {
        self.hardware.nodes[node].is_silent = true;
        self.judge_disks().await?;
        self.now += NOTICE_TIME;
        let commits = self.judge_disks().await?;
        self.report.reboot_moves += self.replace_members().await?;
        self.wait(time).await?;
        Ok(commits)
    }

    async fn reboot(&mut self, node: usize) -> Result<()> {
        // Moves of rebalancing can be blamed on the reboot only if none was due before.
        let is_quiet = self
            .topology
            .current()
            .topology()
            .maintenance
            .moves
            .is_empty()
            && self.settle().await? == 0;
        let mut commits = self
            .silence(node, Duration::from_mins(self.args.reboot_minutes))
            .await?;
        let mut moves = self.replace_members().await?;
        if is_quiet {
            moves += self.settle().await?;
        }
        self.start_node(node).await?;
        commits += self.judge_disks().await?;
        if is_quiet {
            moves += self.settle().await?;
        }
        let report = &mut self.report;
        report.reboots += 1;
        report.reboot_moves += moves;
        report.health_commits_per_reboot = report.health_commits_per_reboot.max(commits);
        Ok(())
    }

    /// Rebalances once the disks have been stable for long enough. Returns the number of new moves.
    async fn settle(&mut self) -> Result<usize> {
        let early = self.rebalance().await?;
        self.now += NOTICE_TIME;
        Ok(early + self.rebalance().await?)
    }

    /// Lets the disks work for `time`, and then closes the moves that have ended.
    async fn wait(&mut self, time: Duration) -> Result<()> {
        let layout = self.topology.current();
        let end = self.now + time;
        let mut closings = Vec::new();
        let share = f64::from(layout.controls().repair_share_percent) / 100.0;
        let rate = DISK_BYTES_PER_SECOND * share * self.args.efficiency;
        self.transfers.follow(&layout, &self.hardware);
        while self.now < end {
            let step = Duration::from_mins(if self.losses.is_empty() { 60 } else { 5 });
            let step = step.min(end.saturating_sub(self.now));
            self.now += step;
            if !self.losses.is_empty() {
                self.report.reduced_hours += hours(step);
            }
            for job in self
                .transfers
                .advance(&self.hardware, rate * step.as_secs_f64(), self.now)
            {
                let group = layout
                    .placement_group(job.group)
                    .expect("jobs come from the layout");
                let bytes =
                    (self.hardware.member_bytes(group.id) * job.targets.len() as u64) as f64;
                if is_rebuild(&job) {
                    self.report.rebuilt_bytes += bytes;
                } else {
                    self.report.copied_bytes += bytes;
                }
                for (open, epoch) in layout.moves_of(group.id).iter().zip(group.epoch.get()..) {
                    closings.push(MaintenanceMutation::CloseMove {
                        group: group.id,
                        epoch: Epoch::new(epoch),
                        shard: open.shard,
                    });
                }
                let is_dead = |disk: &DiskId| self.hardware.disk(*disk).is_dead;
                let is_whole = !group.members.iter().any(is_dead);
                for loss in &mut self.losses {
                    if is_whole && loss.groups.remove(&group.id) {
                        let lost = layout
                            .moves_of(group.id)
                            .iter()
                            .filter(|open| is_dead(&open.sources[0]))
                            .count();
                        self.report.record_exposure(
                            self.args,
                            lost,
                            hours(self.now.saturating_sub(loss.since)),
                        );
                    }
                }
            }
            for loss in self.losses.extract_if(.., |loss| loss.groups.is_empty()) {
                self.report.rebuild_hours[loss.kind as usize]
                    .push(hours(self.now.saturating_sub(loss.since)));
            }
        }
        self.commit(&closings).await
    }

    fn print_progress(&self) {
        let worst = |values: &[f64]| values.iter().copied().fold(0.0, f64::max);
        println!(
            "year {:.2}: {} nodes, {} groups; worst so far: rebuild {:.1} h, balance {:.1} %",
            hours(self.now) / HOURS_PER_YEAR,
            self.hardware.nodes.len(),
            self.topology.current().topology().placement_groups.len(),
            worst(&self.report.rebuild_hours[LossKind::Disk as usize]),
            worst(&self.report.imbalance_percent),
        );
    }

    /// Gives the last rebuilds a month, publishes the census, and reads the topology as a new process does.
    async fn finish(mut self) -> Result<Report> {
        let end = self.now + TICK_INTERVAL * 60;
        while !self.losses.is_empty() && self.now < end {
            self.run_round().await?;
            self.wait(TICK_INTERVAL).await?;
        }
        WorkRecords::new(self.meta.clone())
            .put(CENSUS_RECORD, self.census.to_record())
            .await?;
        let followed = self.topology.refresh().await?;
        let loaded = TopologyCache::load(self.meta.clone()).await?.current();
        let topology = loaded.topology();
        let pool = loaded.topology().write_pool;
        let is_same = topology == followed.topology()
            && loaded.preferred_groups(pool) == followed.preferred_groups(pool);
        ensure!(is_same, "the sum of the changes differs from the topology");
        self.report.groups = topology.placement_groups.len();
        self.report.filled_groups = loaded.filled_count(pool);
        self.report.largest_member_bytes = self.hardware.sizes.iter().copied().max().unwrap_or(0);
        self.report.open_losses = self.losses.len();
        Ok(self.report)
    }
}
