//! Opens a metadata node. If its data is damaged and the rest of the cluster has a quorum, the data is
//! replaced.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail};
use cairn_backup::restore::salvage;
use cairn_meta::{Failure, Meta, MetaConfig};
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::socket::Dialer;
use cairn_runtime::Tasks;
use cairn_types::id::{GroupId, NodeId};
use cairn_types::namespace::{DataQuery, Query, RootQuery, RootView};
use futures::future::join_all;

use crate::roles::{Process, discovery};

/// Opens the node. The files of a damaged node are moved aside if the other nodes have all of its data. It
/// then starts empty, with a new id.
pub(super) async fn open(
    process: &Process,
    config: MetaConfig,
    dialer: &Dialer,
    tasks: &Tasks,
) -> Result<Meta> {
    let context = &process.context;
    let dir = &config.dir;
    let open = || {
        Meta::open(
            config.clone(),
            Arc::clone(&context.clock),
            tasks,
            &context.metrics,
        )
    };
    let recorded = cairn_meta::recorded_damage(dir);
    let damage = match recorded {
        Some(reason) if others_have_quorum(process, dialer).await? => anyhow!(reason),
        _ => match open().await {
            Ok(meta) => {
                if let Some(reason) = &recorded {
                    salvage::warn_of_damage(dir, reason);
                }
                return refuse_replica_of_server(meta, dir).await;
            }
            Err(error) if !error.is_damage() => return Err(error.into()),
            Err(error) if others_have_quorum(process, dialer).await? => error.into(),
            Err(error) => {
                // `cairn-cluster recover` counts a replica without this record as intact.
                cairn_meta::record_damage(dir, &error.to_string());
                return Err(salvage::with_advice(&error.into()));
            }
        },
    };
    let error = format!("{damage:#}");
    let aside =
        cairn_meta::set_aside(dir).with_context(|| format!("{error}; move the files aside"))?;
    tracing::warn!(error, aside = %aside.display(), "moved damaged metadata aside; copying it from the other nodes");
    Ok(open().await?)
}

/// Fails for one of several replicas of a single server. They have no addresses, so it would wait forever.
async fn refuse_replica_of_server(meta: Meta, dir: &Path) -> Result<Meta> {
    let members = meta.members();
    // A node that is catching up can have such members too, but is not one of them.
    let is_member = members.iter().any(|(node, _)| *node == meta.node());
    if is_member && members.len() > 1 && members.iter().all(|(_, address)| address.is_empty()) {
        meta.close().await;
        bail!(
            "{} is one of several copies of a single server's metadata: run `cairn serve --hand-over` first",
            dir.display()
        );
    }
    Ok(meta)
}

/// Builds the error for a node that failed while running. If its data is damaged, the error includes recovery
/// advice.
pub(super) fn describe_failure(process: &Process, failure: &Failure) -> anyhow::Error {
    let dir = process.config.meta.directory.display();
    if failure.is_damage() {
        anyhow!(
            "the metadata in {dir} is damaged: {failure}. Keep the directory and start this node again: it copies \
             the metadata from the other nodes if they are a majority; otherwise run `cairn-cluster recover`"
        )
    } else {
        anyhow!("the metadata in {dir} has failed: {failure}")
    }
}

/// Whether every group can serve linearizable reads without this node. If so, the other nodes have all
/// committed entries.
async fn others_have_quorum(process: &Process, dialer: &Dialer) -> Result<bool> {
    let config = &process.config;
    let mut others = config.members()?;
    others.retain(|member| member.name != config.node.name);
    let responses = discovery::identify_members(others.into_iter(), dialer).await?;
    let Some(mut cluster) = discovery::existing_cluster(&responses)? else {
        return Ok(false);
    };
    let labelled = cairn_meta::identify(&config.meta.directory).ok().flatten();
    if labelled.is_some_and(|(own, _)| own != cluster.identity.id) {
        return Ok(false);
    }
    cluster
        .nodes
        .retain(|(_, address)| *address != config.node.advertised());
    let node = labelled.map_or(NodeId::new(0), |(_, node)| node);
    let caller = CallerIdentity::new(cluster.identity.id, node, Role::Meta);
    let client = process.meta_client(caller, dialer, &cluster)?;
    // The member that has responded may not run the newest groups yet.
    let view = client.query_root(RootQuery::Cluster).await;
    let Ok(RootView::Cluster(info)) = view.map(|view| view.value) else {
        return Ok(false);
    };
    let last_group = info
        .map_or(0, |info| info.data_group_count)
        .max(cluster.identity.data_groups);
    let status = Query::Data(DataQuery::Status);
    let reads = (1..=last_group).map(|group| client.query(GroupId::new(group), &status));
    Ok(join_all(reads).await.iter().all(Result::is_ok))
}
