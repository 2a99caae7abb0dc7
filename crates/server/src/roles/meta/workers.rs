//! Background work of a metadata node, for the groups that it leads.

use std::sync::Arc;

use anyhow::Result;
use cairn_meta::Meta;
use cairn_runtime::Tasks;
use cairn_settings::Keeper;
use cairn_startup::clients::Clients;
use cairn_startup::workers::WorkerParts;
use cairn_workers::{CallRecoder, IsResponsible, Planner};

use crate::roles::Process;

/// Returns the function that makes this process responsible for the groups that its node leads.
pub(super) fn responsibility(meta: &Arc<Meta>) -> IsResponsible {
    let meta = Arc::downgrade(meta);
    Arc::new(move |group| meta.upgrade().is_some_and(|meta| meta.leads(group)))
}

/// Starts all background work that follows the leaderships of this node.
pub(super) fn start_workers(
    process: &Process,
    clients: &Clients,
    meta: &Arc<Meta>,
    settings: &Arc<Keeper>,
    tasks: &Tasks,
) -> Result<()> {
    let config = &process.config;
    let is_responsible = responsibility(meta);
    let planner = Planner {
        is_responsible: Arc::clone(&is_responsible),
        meta: clients.meta.clone(),
        topology: clients.topology.clone(),
        shards: clients.shards.clone(),
        profile: config.pool_profile()?,
        cell_len: config.pool.cell_len_bytes,
        expected_nodes: config.bootstrap.storage_nodes.into(),
        away_grace: config.cluster.away_grace.get(),
    };
    tasks.spawn_essential("planner", planner.run());
    let recoder = clients.recoder(clients.conversion_engine(config, tasks)?);
    let serving = recoder.clone();
    meta.serve_recoding(
        Box::new(move |extent, class, only, epoch| {
            serving.clone().serve(extent, class, only, epoch)
        }),
        tasks,
    );
    let caller = Arc::downgrade(meta);
    let call: CallRecoder =
        Arc::new(
            move |peer, extent, class, only, epoch| match caller.upgrade() {
                Some(meta) => meta.recode_on(peer, extent, class, only, epoch),
                None => Box::pin(async { Err("the node is closed".to_owned()) }),
            },
        );
    let parts = WorkerParts {
        recoder: recoder.with_peers(meta.node(), call),
        keys: process.secrets.ring().cloned(),
        settings: Arc::clone(settings),
        is_responsible,
    };
    clients.start_workers(config, parts, &process.remotes, tasks);
    Ok(())
}
