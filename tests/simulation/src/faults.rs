//! Faults. They overlap freely, and each ends by itself.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_config::Role;
use futures::future::try_join_all;

use crate::cluster::{Cluster, Node};
use crate::illness::Illness;
use crate::plan::{moments, one_in, pick};
use crate::world::disk::{Condition, Drive};
use crate::world::network::{self, Effect, Link};
use crate::world::{self, sleep_ms};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    Restart,
    Kill,
    PowerCut,
    /// Power cut of all machines at once.
    Blackout,
    /// Power cut of a storage node, a metadata node and a gateway at once, as if they shared a machine.
    MachineCrash,
    Pause,
    /// Partition that separates one machine from all others.
    Isolation,
    /// Partition between one machine and the metadata nodes.
    MetadataCut,
    Partition,
    Delay,
    Loss,
    ClockDrift,
    ClockStep,
    SlowLog,
    FullMetadata,
    SlowReads,
    SlowSyncs,
    FullDisk,
    /// Reads and syncs fail until the node is restarted.
    FailingDisk,
    /// Syncs have no effect, and then the power fails.
    LyingDisk,
    FlippedBits,
    Ill(Illness),
}

/// Faults among which every seed chooses.
pub(crate) const FAULTS: [Fault; 20] = [
    Fault::Restart,
    Fault::Kill,
    Fault::PowerCut,
    Fault::Blackout,
    Fault::Pause,
    Fault::Isolation,
    Fault::MetadataCut,
    Fault::Partition,
    Fault::Delay,
    Fault::Loss,
    Fault::ClockDrift,
    Fault::ClockStep,
    Fault::SlowLog,
    Fault::FullMetadata,
    Fault::SlowReads,
    Fault::SlowSyncs,
    Fault::FullDisk,
    Fault::FailingDisk,
    Fault::LyingDisk,
    Fault::FlippedBits,
];

/// Injects the faults of the plan during its storm, and returns when all have ended.
pub(crate) async fn storm(cluster: &Cluster) -> Result<()> {
    let plan = &cluster.plan;
    inject_all(cluster, &plan.faults, plan.storm, plan.fault_interval_ms).await
}

/// Injects faults while the nodes found the cluster, if the plan has that.
pub(crate) async fn disturb_start(cluster: &Cluster) -> Result<()> {
    let kinds = [
        Fault::Restart,
        Fault::PowerCut,
        Fault::Blackout,
        Fault::Pause,
        Fault::MetadataCut,
    ];
    let span = Duration::from_secs(cluster.plan.has_faulty_start.into());
    inject_all(cluster, &kinds, span, 500).await
}

async fn inject_all(
    cluster: &Cluster,
    kinds: &[Fault],
    span: Duration,
    interval_ms: u64,
) -> Result<()> {
    // Only this disk loses synced data.
    let victim = &any_disk(cluster).context("no node has a disk")?;
    let faults = moments(span, interval_ms).filter_map(|at| {
        let fault = fastrand::choice(kinds)?;
        Some(async move {
            tokio::time::sleep(at).await;
            fault.inject(cluster, victim).await
        })
    });
    try_join_all(faults).await.map(drop)
}

impl Fault {
    pub(crate) fn destroys_data(self) -> bool {
        matches!(self, Self::LyingDisk | Self::FlippedBits)
    }

    async fn inject(self, cluster: &Cluster, victim: &(&'static Node, Arc<Drive>)) -> Result<()> {
        let meta = cluster.any(Role::Meta);
        let node = pick(&cluster.nodes());
        let node = if one_in(4) { meta } else { node };
        let machine = node.machine;
        let disk = any_disk(cluster).filter(|_| !self.destroys_data());
        let (owner, drive) = disk.as_ref().unwrap_or(victim);
        let delay_ms = pick(&[50, 500, 3000]);
        match self {
            Self::Restart | Self::Kill | Self::PowerCut => self.take_down(vec![node]).await?,
            Self::Blackout => self.take_down(cluster.nodes()).await?,
            Self::MachineCrash => self.take_down(cluster.any_machine()).await?,
            Self::Pause => self.set(node, &machine.is_paused, false, true).await,
            Self::Isolation => self.disturb(links_of(cluster, node), Effect::Block).await,
            Self::MetadataCut => self.disturb(metadata_links(cluster), Effect::Block).await,
            Self::Partition => self.disturb(some_links(cluster), Effect::Block).await,
            Self::Delay => {
                self.disturb(some_links(cluster), Effect::DelayUpToMs(delay_ms / 2))
                    .await;
            }
            Self::Loss => {
                self.disturb(some_links(cluster), Effect::LoseOneIn(pick(&[5, 20, 100])))
                    .await;
            }
            Self::ClockDrift => {
                self.set(node, &machine.clock_speed, 1000, fastrand::u32(950..=1050))
                    .await;
            }
            Self::ClockStep => {
                let step_ms = pick(&[-1, 1]) * pick(&[500, 3000, 8000, 30_000]);
                self.set(node, &machine.clock_offset_ms, 0, step_ms).await;
            }
            Self::SlowLog => {
                self.set(meta, &meta.machine.log_delay_ms, 2, delay_ms)
                    .await;
            }
            Self::FullMetadata => {
                let space = &meta.machine.available_bytes;
                let left = pick(&[10, 25]) << 20;
                self.set(meta, space, world::CAPACITY_BYTES, left).await;
            }
            Self::SlowReads => {
                self.set(owner, &owner.machine.read_delay_ms, 0, delay_ms)
                    .await;
            }
            Self::SlowSyncs => {
                self.impair(drive, |disk| &mut disk.delay_ms, 2 * delay_ms)
                    .await;
            }
            Self::FullDisk => self.impair(drive, |disk| &mut disk.is_full, true).await,
            Self::FailingDisk => {
                drive.set_failing(true);
                self.last(drive.dir.display()).await;
                drive.set_failing(false);
                Self::Kill.take_down(vec![owner]).await?;
            }
            Self::LyingDisk => {
                self.impair(drive, |disk| &mut disk.lies, true).await;
                Self::PowerCut.take_down(vec![owner]).await?;
            }
            Self::FlippedBits => {
                tracing::info!("fault: {self:?} {}", drive.dir.display());
                (0..pick(&[1, 10])).try_for_each(|_| drive.flip_bits())?;
            }
            Self::Ill(illness) => self.sicken(cluster, illness).await,
        }
        Ok(())
    }

    /// Logs the fault, and waits for its end.
    async fn last(self, subject: impl std::fmt::Display) {
        let duration = Duration::from_millis(fastrand::u64(50..=pick(&[500, 3000, 6000, 12_000])));
        tracing::info!("fault: {self:?} {subject} for {duration:?}");
        tokio::time::sleep(duration).await;
    }

    async fn set<T: Copy + std::fmt::Display>(
        self,
        node: &Node,
        cell: &Cell<T>,
        normal: T,
        faulty: T,
    ) {
        cell.set(faulty);
        self.last(format!("{} ({faulty})", node.name)).await;
        cell.set(normal);
    }

    async fn impair<T: Default>(
        self,
        drive: &Drive,
        field: fn(&mut Condition) -> &mut T,
        faulty: T,
    ) {
        *field(&mut drive.condition.lock()) = faulty;
        self.last(drive.dir.display()).await;
        *field(&mut drive.condition.lock()) = T::default();
    }

    async fn sicken(self, cluster: &Cluster, illness: Illness) {
        let node = cluster.any(pick(illness.roles()));
        let end = self.last(&node.name);
        illness.during(cluster, &[node], end).await;
    }

    async fn disturb(self, links: BTreeSet<Link>, effect: Effect) {
        let names: Vec<_> = links
            .iter()
            .map(|(from, to)| format!("{from}>{to}"))
            .collect();
        let _disturbance = network::disturb(links, effect);
        self.last(format!("{effect:?} {}", names.join(" "))).await;
    }

    /// Ends the processes, and starts them again later. A fault of several nodes spares those that are already being
    /// restarted.
    async fn take_down(self, nodes: Vec<&'static Node>) -> Result<()> {
        let mut held = Vec::new();
        for node in nodes {
            match self {
                Self::Blackout | Self::MachineCrash => {
                    held.extend(node.control.try_lock().map(|control| (node, control)));
                }
                _ => held.push((node, node.control.lock().await)),
            }
        }
        held.retain(|(node, _)| !node.is_removed.get());
        if held.is_empty() {
            return Ok(());
        }
        let is_syncing = || {
            held.iter().any(|(node, _)| {
                node.drives
                    .borrow()
                    .iter()
                    .any(|drive| drive.condition.lock().is_syncing)
            })
        };
        let deadline = world::elapsed() + Duration::from_millis(pick(&[0, 1000]));
        while !is_syncing() && world::elapsed() < deadline {
            sleep_ms(2..=2).await;
        }
        let moment = if is_syncing() { " during a sync" } else { "" };
        for (node, _) in &held {
            match self {
                Self::Restart => node.stop().await?,
                Self::Kill => node.kill(),
                _ => node.cut_power()?,
            }
        }
        let names: Vec<_> = held.iter().map(|(node, _)| node.name.as_str()).collect();
        self.last(names.join(" ") + moment).await;
        fastrand::shuffle(&mut held);
        for (node, _control) in held {
            node.start()?;
            sleep_ms(0..=300).await;
        }
        Ok(())
    }
}

fn any_disk(cluster: &Cluster) -> Option<(&'static Node, Arc<Drive>)> {
    let node = cluster.any(Role::Storage);
    Some((node, fastrand::choice(node.drives.borrow().clone())?))
}

fn links_of(cluster: &Cluster, node: &Node) -> BTreeSet<Link> {
    let mut links = cluster.links();
    links.retain(|(from, to)| [from, to].contains(&&node.machine.number));
    links
}

/// Returns the links between the metadata nodes and one of them or a gateway, in both directions or in one.
fn metadata_links(cluster: &Cluster) -> BTreeSet<Link> {
    let alone = cluster
        .any(pick(&[Role::Meta, Role::Gateway]))
        .machine
        .number;
    let (outward, inward) = pick(&[(true, true), (true, true), (true, false), (false, true)]);
    let others = cluster
        .with_role(Role::Meta)
        .into_iter()
        .map(|node| node.machine.number)
        .filter(|other| *other != alone);
    others
        .flat_map(|other| {
            [
                outward.then_some((alone, other)),
                inward.then_some((other, alone)),
            ]
        })
        .flatten()
        .collect()
}

/// Returns the links between two sides, in both directions or in one, or else any links. Machines on neither side
/// form a bridge.
fn some_links(cluster: &Cluster) -> BTreeSet<Link> {
    let mut left = Vec::new();
    let mut right = Vec::new();
    let sides = pick(&[2, 2, 3]);
    for node in cluster.nodes() {
        match fastrand::u8(..sides) {
            0 => left.push(node.machine.number),
            1 => right.push(node.machine.number),
            _ => {}
        }
    }
    let crosses = |from: &u8, to: &u8| left.contains(from) && right.contains(to);
    let mut links = cluster.links();
    match fastrand::u8(..4) {
        0 => links.retain(|_| one_in(4)),
        1 => links.retain(|(from, to)| crosses(from, to)),
        _ => links.retain(|(from, to)| crosses(from, to) || crosses(to, from)),
    }
    links
}
