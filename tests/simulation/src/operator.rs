//! An operator who changes the cluster during the faults, with the steps of the manual.

use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use cairn_admin_api::status::ClusterStatus;
use cairn_config::Role;
use cairn_runtime::millis;
use serde_json::{Value, json};

use crate::calls::{admin, eventually};
use crate::cluster::{Cluster, Node};
use crate::plan::{moments, pick};
use crate::workload::Workload;
use crate::world::disk::Drive;
use crate::world::{databases, sleep_ms};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    /// Adds a storage node, and converts all objects.
    AddNode,
    AddDisk,
    /// Pulls a disk with its data, and gives the node another one.
    ReplaceDisk,
    RemoveNode,
    RemoveDisk,
    /// Adds a metadata node, and removes an old one.
    ExchangeMetaNode,
    /// Restarts a metadata node with an empty directory.
    WipeMetaNode,
    AddDataGroups,
    /// Destroys a storage node, and the directory of one of several metadata nodes, right after a write. Then adds
    /// another storage node.
    LoseMachine,
}

/// Makes the change of the plan, and returns when the cluster has accepted all its steps.
pub(crate) async fn run(cluster: &'static Cluster, workload: &Workload) -> Result<()> {
    let Some(change) = cluster.plan.change else {
        return Ok(());
    };
    sleep_ms(0..=millis(cluster.plan.storm) / 2).await;
    let node = cluster.any(Role::Storage);
    let meta = cluster.any(Role::Meta);
    let drive = pick(&node.drives.borrow());
    tracing::info!("operator: {change:?}");
    match change {
        Change::AddNode => {
            cluster.add(Role::Storage)?.start()?;
            sleep_ms(2000..=8000).await;
            command(cluster, "convert", json!({"action": "start"})).await?;
        }
        Change::AddDisk => {
            let new = attach_drive(node)?;
            command(
                cluster,
                "add-disk",
                json!({"node": node.name, "path": new.dir}),
            )
            .await?;
        }
        Change::ReplaceDisk => {
            replace_disk(cluster, node, &drive).await?;
        }
        Change::RemoveDisk if cluster.plan.disks_per_node > 1 => {
            remove_disk(cluster, node, &drive).await?;
        }
        Change::RemoveNode | Change::RemoveDisk => drain_and_remove(cluster, node).await?,
        Change::ExchangeMetaNode => {
            let new = cluster.add(Role::Meta)?;
            new.start()?;
            wait_for(cluster, "the new node does not vote", |status| {
                status
                    .groups
                    .iter()
                    .all(|group| group.voters.contains(&new.name))
            })
            .await?;
            remove(cluster, meta).await?;
            if cluster.plan.meta_nodes == 1 {
                eventually(async || restart_stranded(cluster).await).await?;
            }
        }
        Change::AddDataGroups => command(cluster, "add-groups", json!({"total": 3})).await?,
        Change::WipeMetaNode => {
            let _control = meta.control.lock().await;
            wipe(meta)?;
        }
        Change::LoseMachine => {
            lose_machine(cluster, workload, node, meta).await?;
            cluster.add(Role::Storage)?.start()?;
            drain_and_remove(cluster, node).await?;
        }
    }
    Ok(())
}

/// Sends commands that only rearrange the cluster, and may fail.
pub(crate) async fn meddle(cluster: &Cluster) {
    let commands = moments(cluster.plan.storm, 15_000).map(|at| async move {
        tokio::time::sleep(at).await;
        let weight = json!({
            "targets": [cluster.any(Role::Storage).name],
            "weight_percent": pick(&[10, 500]),
            "is_dry_run": false,
        });
        let (name, body) = pick(&[
            ("transfer-leader", json!({"group": 0})),
            ("transfer-leader", json!({"group": 1})),
            ("request-backup", json!({"is_verify_only": false})),
            ("set-weight", weight),
            ("convert", json!({"action": "start"})),
        ]);
        tracing::info!("operator: {name} {body}");
        if let Err(error) = admin(cluster, name, &body).await {
            tracing::info!("operator: {name} has failed: {error:#}");
        }
    });
    futures::future::join_all(commands).await;
}

pub(crate) async fn status(cluster: &Cluster) -> Result<ClusterStatus> {
    Ok(serde_json::from_str(
        &admin(cluster, "status", &Value::Null).await?,
    )?)
}

/// Repeats a command until it succeeds.
pub(crate) async fn command(cluster: &Cluster, name: &str, body: Value) -> Result<()> {
    tracing::info!("operator: {name} {body}");
    eventually(async || admin(cluster, name, &body).await)
        .await
        .map(drop)
}

/// Like `command`, for one that is refused if an attempt without a response has taken effect.
async fn command_until(
    cluster: &Cluster,
    name: &str,
    body: Value,
    is_done: impl Fn(&ClusterStatus) -> bool,
) -> Result<()> {
    tracing::info!("operator: {name} {body}");
    eventually(async || match admin(cluster, name, &body).await {
        Err(error) if !is_done(&status(cluster).await?) => Err(error),
        _ => Ok(()),
    })
    .await
}

async fn wait_for(
    cluster: &Cluster,
    otherwise: &str,
    holds: impl Fn(&ClusterStatus) -> bool,
) -> Result<()> {
    eventually(async || {
        ensure!(holds(&status(cluster).await?), "{otherwise}");
        Ok(())
    })
    .await
}

/// Restarts a metadata node with an empty directory.
fn wipe(meta: &'static Node) -> Result<()> {
    meta.kill();
    databases::settle()?;
    std::fs::remove_dir_all(meta.meta_directory())?;
    meta.start()
}

/// Switches a storage node off for good as soon as a write is acknowledged. A disk of another node is full during that
/// write, so a quorum that only counted disks would depend on the lost node.
async fn lose_machine(
    cluster: &Cluster,
    workload: &Workload,
    node: &Node,
    meta: &'static Node,
) -> Result<()> {
    let _control = node.control.lock().await;
    let _meta_control = meta.control.lock().await;
    let mut others = cluster.with_role(Role::Storage);
    others.retain(|other| other.name != node.name);
    let full = pick(&pick(&others).drives.borrow());
    full.condition.lock().is_full = true;
    workload.write_until_acknowledged().await?;
    tracing::info!("operator: {} is lost for good", node.name);
    node.is_removed.set(true);
    node.cut_power()?;
    full.condition.lock().is_full = false;
    if cluster.plan.meta_nodes > 1 {
        wipe(meta)?;
    }
    Ok(())
}

async fn replace_disk(cluster: &Cluster, node: &Node, drive: &Drive) -> Result<()> {
    let disk = eventually(async || id_of(cluster, drive).await).await?;
    // The manual has the node keep running.
    let _control = node.control.lock().await;
    drive.pull()?;
    let new = attach_drive(node)?;
    let is_done = |status: &ClusterStatus| status.disks.iter().any(|one| new.dir == one.path);
    command_until(
        cluster,
        "replace-disk",
        json!({"disk": disk, "path": new.dir}),
        is_done,
    )
    .await?;
    node.drives
        .borrow_mut()
        .retain(|other| other.dir != drive.dir);
    Ok(())
}

async fn remove_disk(cluster: &Cluster, node: &Node, drive: &Drive) -> Result<()> {
    let disk = eventually(async || id_of(cluster, drive).await).await?;
    command(
        cluster,
        "drain",
        json!({"targets": [disk], "action": "start", "yes": true}),
    )
    .await?;
    let removal = json!({"disks": [disk], "is_dry_run": false, "drains_first": false});
    command_until(cluster, "remove-disk", removal, |status| {
        status.disks.iter().all(|one| one.disk.to_string() != disk)
    })
    .await?;
    node.drives
        .borrow_mut()
        .retain(|other| other.dir != drive.dir);
    Ok(())
}

async fn drain_and_remove(cluster: &Cluster, node: &Node) -> Result<()> {
    let drain = json!({"targets": [node.name], "action": "start", "yes": true});
    command(cluster, "drain", drain).await?;
    remove(cluster, node).await
}

/// Removes a node and switches it off. It is not restarted meanwhile, because it would then register again.
async fn remove(cluster: &Cluster, node: &Node) -> Result<()> {
    let _control = node.control.lock().await;
    node.is_leaving.set(true);
    let is_gone = |status: &ClusterStatus| {
        let has_left = |group: &cairn_admin_api::status::GroupStatus| {
            group.leader.is_some() && group.voters.len() == cluster.plan.meta_nodes
        };
        status.nodes.iter().all(|one| one.name != node.name) && status.groups.iter().all(has_left)
    };
    let removal = json!({"node": node.name, "yes": true});
    command_until(cluster, "remove-node", removal, is_gone).await?;
    tracing::info!("operator: switching off {}", node.name);
    node.is_removed.set(true);
    node.kill();
    Ok(())
}

/// Restarts the processes that have missed the exchange of the only metadata node, which gives them the new
/// `cluster.members`. The status must show which ones they are. Fails until all have reported to the new node.
async fn restart_stranded(cluster: &Cluster) -> Result<()> {
    let status = status(cluster).await?;
    for node in [Role::Storage, Role::Gateway]
        .into_iter()
        .flat_map(|role| cluster.with_role(role))
    {
        let mut listed = status.nodes.iter().chain(&status.gateways);
        if listed.any(|one| one.name == node.name && one.release.is_some()) {
            continue;
        }
        if node.role == Role::Gateway
            || status
                .findings
                .iter()
                .any(|one| one.subject.to_string() == node.name)
        {
            let _control = node.control.lock().await;
            node.kill();
            node.start()?;
        }
        bail!("{} does not report to the new metadata node", node.name);
    }
    Ok(())
}

fn attach_drive(node: &Node) -> Result<Arc<Drive>> {
    let drive = Drive::new(&format!("{}-disk-new", node.name), 1)?;
    node.drives.borrow_mut().push(Arc::clone(&drive));
    Ok(drive)
}

async fn id_of(cluster: &Cluster, drive: &Drive) -> Result<String> {
    let disk = status(cluster)
        .await?
        .disks
        .into_iter()
        .find(|disk| drive.dir == disk.path);
    Ok(disk
        .ok_or_else(|| anyhow::anyhow!("the status lacks {}", drive.dir.display()))?
        .disk
        .to_string())
}
