//! Illnesses: a node runs, but does not do its work. The storm mixes them with other faults. Before it, some seeds
//! have one alone, during which the store must go on.

use std::time::Duration;

use anyhow::{Result, anyhow};
use cairn_config::Role;
use futures::future::try_join_all;

use crate::checks::progress;
use crate::cluster::{Cluster, Node};
use crate::operator;
use crate::plan::{Plan, moments, one_in, pick};
use crate::workload::Workload;
use crate::world::disk::Hang;
use crate::world::network::{self, Effect, Link};
use crate::world::{self, sleep_ms};

/// Time for which clients are active during an illness that is alone.
const LOAD_SPAN: Duration = Duration::from_secs(20);

/// Longest time between the starts of two clients.
const CLIENT_INTERVAL_MS: u64 = 1500;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Illness {
    /// Writes to the Raft log do not return.
    HungLog,
    /// Calls to all disks of a storage node do not return.
    HungDisks(Hang),
    HungDisk(Hang),
    /// Nobody can connect to the node, and the connections to it fail. Its own connections work.
    NoWayIn,
    NoWayOut,
    Frozen,
}

/// Illnesses of the storm. Reads do not hang there, because a node holds a lock while it examines a damaged segment.
pub(crate) const OVERLAPPING: [Illness; 5] = [
    Illness::HungLog,
    Illness::HungDisks(Hang::Writes),
    Illness::HungDisk(Hang::Writes),
    Illness::NoWayIn,
    Illness::NoWayOut,
];

/// Returns the illnesses that a cluster of this size must hide from its clients.
pub(crate) fn bearable(plan: &Plan) -> Vec<Illness> {
    let hangs = [Hang::Writes, Hang::AllCalls];
    let all = [
        Illness::HungLog,
        Illness::HungLog,
        Illness::NoWayIn,
        Illness::NoWayOut,
        Illness::Frozen,
    ];
    all.into_iter()
        .chain(hangs.map(Illness::HungDisks))
        .chain(hangs.map(Illness::HungDisk))
        .filter(|illness| illness.roles().iter().any(|role| plan.can_spare(*role)))
        .collect()
}

/// Lets one machine of a healthy cluster be ill under load, if the plan has that.
pub(crate) async fn run_alone(cluster: &Cluster, workload: &Workload) -> Result<()> {
    let Some(illness) = cluster.plan.illness else {
        return Ok(());
    };
    cluster.await_pings().await;
    workload.write_until_acknowledged().await?;
    let nodes = choose_nodes(cluster, illness).await?;
    // After the longer pause, the illness meets dormant groups.
    sleep_ms(0..=pick(&[500, 500, 10_000])).await;
    let names: Vec<_> = nodes.iter().map(|node| node.name.as_str()).collect();
    let description = format!("{illness:?} of {}", names.join(" and "));
    tracing::info!("fault: only {description}");
    let onset = world::elapsed();
    let clients = moments(LOAD_SPAN, CLIENT_INTERVAL_MS).map(|at| async move {
        tokio::time::sleep(at).await;
        let operations = workload.write_and_read().await?;
        let check = |operation| progress::check(&cluster.plan, onset, operation);
        operations.iter().try_for_each(check)
    });
    let observation = async {
        try_join_all(clients).await?;
        progress::check_status(cluster, onset, &names).await
    };
    let result = illness.during(cluster, &nodes, observation).await;
    tracing::info!("the illness has ended");
    // The name of the check stays at the beginning.
    result.map_err(|error| anyhow!("{error:#} ({description})"))
}

/// Returns the leader of a group, a storage node, or both as if they shared a machine.
async fn choose_nodes(cluster: &Cluster, illness: Illness) -> Result<Vec<&'static Node>> {
    let mut roles = illness.roles().to_vec();
    roles.retain(|role| cluster.plan.can_spare(*role));
    if one_in(2) {
        roles = vec![pick(&roles)];
    }
    let leader = pick(&operator::status(cluster).await?.groups).leader;
    let choose = |role| {
        let mut nodes = cluster.with_role(role).into_iter();
        let leading = nodes.find(|node| Some(&node.name) == leader.as_ref());
        leading.unwrap_or_else(|| cluster.any(role))
    };
    Ok(roles.into_iter().map(choose).collect())
}

impl Illness {
    /// Returns the roles that can have the illness.
    pub(crate) fn roles(self) -> &'static [Role] {
        match self {
            Self::HungLog => &[Role::Meta],
            Self::HungDisks(_) | Self::HungDisk(_) => &[Role::Storage],
            Self::NoWayIn | Self::NoWayOut | Self::Frozen => &[Role::Meta, Role::Storage],
        }
    }

    /// Keeps the nodes ill until `work` has ended.
    pub(crate) async fn during<T>(
        self,
        cluster: &Cluster,
        nodes: &[&Node],
        work: impl Future<Output = T>,
    ) -> T {
        let is_ill = |number| nodes.iter().any(|node| node.machine.number == number);
        let is_blocked = |(from, to): &Link| match self {
            Self::NoWayIn => !is_ill(*from) && is_ill(*to),
            Self::NoWayOut => is_ill(*from) && !is_ill(*to),
            _ => false,
        };
        let links = cluster.links().into_iter().filter(is_blocked).collect();
        let _disturbance = network::disturb(links, Effect::BlockCalls);
        let mut drives: Vec<_> = nodes
            .iter()
            .flat_map(|node| node.drives.borrow().clone())
            .collect();
        if matches!(self, Self::HungDisk(_)) {
            drives = fastrand::choice(drives).into_iter().collect();
        }
        let set = |is_on: bool| {
            let machines = nodes.iter().map(|node| node.machine);
            match self {
                Self::HungLog => machines.for_each(|machine| machine.is_log_hung.set(is_on)),
                Self::Frozen => machines.for_each(|machine| machine.is_paused.set(is_on)),
                Self::HungDisks(hang) | Self::HungDisk(hang) => {
                    for drive in &drives {
                        drive.condition.lock().hang = is_on.then_some(hang);
                    }
                }
                Self::NoWayIn | Self::NoWayOut => {}
            }
        };
        set(true);
        let output = Box::pin(work).await;
        set(false);
        output
    }
}
