//! `cairn meta`: a metadata node.

mod addresses;
mod hosted;
mod joining;
mod leaving;
mod opening;
mod restoring;
mod workers;
mod wrong_keys;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use cairn_admin::Admin;
use cairn_admin_api::status::{NotReadyReason, Readiness};
use cairn_cluster_client::MutateError;
use cairn_config::Config;
use cairn_meta::{Dial, Meta, MetaConfig};
use cairn_rpc::identity::{CallerCheck, CallerIdentity, ClusterCell, RAFT_CALLERS, Role};
use cairn_rpc::socket::{Dialer, Incoming};
use cairn_runtime::Tasks;
use cairn_startup::clients::Clients;
use cairn_startup::clients::attempts::Attempts;
use cairn_startup::services::Services;
use cairn_startup::settings::meta_resources;
use cairn_startup::system::open_files::{self, ReservedFiles};
use cairn_startup::system::signals::Signals;
use cairn_startup::system::{shutdown, sockets};
use cairn_types::cluster::MetaNode;
use cairn_types::id::NodeId;
use cairn_types::namespace::{Refusal, RootMutation};
use tonic::service::interceptor::InterceptedService;

use self::addresses::{Addresses, dial, follow_topology};
use self::hosted::HostedServices;
use self::joining::JoiningNode;
use self::workers::start_workers;
use super::members::MemberFiles;
use super::stopping::{Neighborhood, Neighbors, TurnsService, Work};
use super::{Process, registration, reporting, unless_stopped};

/// Runs the metadata node until a stop signal or a fatal failure.
pub(super) async fn serve(process: Process, signals: &mut Signals) -> Result<()> {
    let context = &process.context;
    open_files::raise_for(ReservedFiles {
        replicas: 1,
        ..ReservedFiles::default()
    })?;
    let services = context.tasks.child();
    let clients = context.tasks.child();
    let dialer = process.transport.dialer();
    let (address, incoming) = process.transport.listen(&process.config).await?;
    let addresses = Addresses::default();
    let hosted = HostedServices::new(&process)?;
    let meta_config = MetaConfig {
        backup: hosted.metadata_backup.config(),
        ..meta_config(&process.config, dial(&addresses, &dialer))
    };
    let opening = Box::pin(async {
        Box::pin(restoring::instead_of_new_cluster(&process, &dialer)).await?;
        opening::open(&process, meta_config, &dialer, &services).await
    });
    let Some(meta) = unless_stopped(signals, opening).await?.map(Arc::new) else {
        return Ok(());
    };
    hosted.attach(&meta);
    let turns = serve_grpc(&meta, incoming, &process, &services);
    tracing::info!(%address, node = %meta.node(), "the metadata node is listening");
    let joining = join(
        &process,
        &dialer,
        &meta,
        &addresses,
        (turns, &hosted),
        &clients,
    );
    let serving = async {
        if let Some((started, admin)) = unless_stopped(signals, joining).await? {
            hosted.start(&process, &started, &admin, &meta, &clients);
            let signal = signals.stop_requested().await?;
            tracing::info!(signal, "stopping");
        }
        anyhow::Ok(())
    };
    let ended = tokio::select! {
        served = serving => served,
        failure = meta.failed() => Err(opening::describe_failure(&process, &failure)),
    };
    process
        .readiness
        .set(|| Readiness::NotReady(NotReadyReason::Stopping));
    shutdown::stop(&clients).await;
    match ended {
        // During the shutdown, other nodes take over as leaders and pending requests still get their
        // responses.
        Ok(()) => meta.shutdown().await,
        Err(_) => meta.close().await,
    }
    shutdown::stop(&services).await;
    ended
}

/// Joins or creates the cluster, registers the node, and starts its background tasks.
async fn join(
    process: &Process,
    dialer: &Dialer,
    meta: &Arc<Meta>,
    addresses: &Addresses,
    ((turns, served_cluster), hosted): ((TurnsService, ClusterCell), &HostedServices),
    tasks: &Tasks,
) -> Result<(Services, Admin)> {
    process
        .readiness
        .set(|| Readiness::NotReady(NotReadyReason::NoCluster));
    let files = MemberFiles::in_database(&process.config.meta.directory);
    if let Some(joined) = meta.cluster_identity() {
        process.members.recall(&files, Some(joined.id)).await;
    }
    let joining = JoiningNode::new(process, dialer, meta, addresses);
    let discovered = joining.join_cluster().await?;
    let cluster = *served_cluster.get_or_init(|| discovered.identity.id);
    process
        .readiness
        .set(|| Readiness::NotReady(NotReadyReason::NotRegisteredYet));
    let caller = CallerIdentity::new(cluster, meta.node(), Role::Meta);
    let client = process.meta_client(caller.clone(), dialer, &discovered)?;
    let rediscovered = addresses.clone();
    process.start_rediscovery(&client, cluster, dialer, tasks, move |nodes| {
        rediscovered.write().extend(nodes.iter().cloned());
    });
    reporting::start(process, super::Role::Meta, &client, tasks).await?;
    let members = process.config.members()?;
    let registering = async {
        registration::register_meta(&client, dialer, own_row(process, meta.node())).await?;
        let clients = process
            .clients(client.clone(), caller.clone(), dialer, tasks)
            .await;
        let name = &process.config.node.name;
        if members.iter().any(|member| member.name == *name) {
            become_voter(&clients, meta.node()).await?;
        }
        anyhow::Ok(clients)
    };
    let registered = registering.await;
    if registered.is_err() {
        leaving::leave_groups(meta, &client).await?;
    }
    let clients = registered?;
    follow_topology(addresses, &clients.topology, tasks);
    process.remember_members(files, &clients.topology, tasks);
    meta.keep_members();
    let services = process.services(cluster, &clients, None);
    // The node is ready meanwhile, because tools may start the storage nodes that the format waits for only then.
    process
        .wait_for_format(super::Role::Meta, &services, readiness(meta))
        .await;
    let keeper = hosted
        .follow_settings(process, &services, meta, tasks)
        .await;
    start_workers(process, &clients, meta, &keeper, tasks)?;
    let admin = process.start_admin(super::Role::Meta, &services, keeper, tasks);
    process.console.open(admin.clone());
    restoring::start_job(process, &clients, meta, tasks).await?;
    let judged = Arc::downgrade(meta);
    turns.set_in_service(move || judged.upgrade().is_some_and(|meta| meta.is_ill()));
    let voters = Neighborhood::Voters(clients.meta.clone());
    let neighbors = Neighbors::new(
        meta.node(),
        voters,
        clients.topology.clone(),
        dialer.clone(),
        caller,
        turns,
    );
    let preparing = process
        .stop
        .run(Work::Meta(Arc::clone(meta)), Some(neighbors));
    tasks.spawn_essential("prepare stop", preparing);
    process.readiness.set(readiness(meta));
    Ok((services, admin))
}

/// Creates the readiness probe of a node that has joined its cluster.
fn readiness(meta: &Arc<Meta>) -> impl Fn() -> Readiness + use<> {
    let meta = Arc::downgrade(meta);
    move || match meta.upgrade() {
        Some(meta) if meta.is_ready() => Readiness::Ready,
        Some(_) => Readiness::NotReady(NotReadyReason::NoMetadataLeader),
        None => Readiness::NotReady(NotReadyReason::Stopping),
    }
}

/// Records that a registered node is to be a voter. It gets its vote in each group once it has caught up. Waits
/// indefinitely for the root group.
async fn become_voter(clients: &Clients, node: NodeId) -> Result<()> {
    let layout = clients.topology.current();
    let mut rows = layout.topology().meta_nodes.iter();
    if rows.any(|row| row.id == node && row.is_voter) {
        return Ok(());
    }
    tracing::info!("becoming a voter, because cluster.members lists this node");
    let mut attempts = Attempts::default();
    loop {
        let change = RootMutation::SetMetaVoter {
            node,
            is_voter: true,
        };
        match clients.meta.mutate_root(change).await {
            Ok(_) => return Ok(()),
            Err(MutateError::Refused(refusal @ Refusal::TopologyConflict { .. })) => {
                bail!("the cluster rejects this node as a voter: {refusal}")
            }
            Err(error) => tracing::warn!(%error, "failed to become a voter; retrying"),
        }
        attempts.wait().await;
    }
}

fn own_row(process: &Process, node: NodeId) -> MetaNode {
    let config = &process.config;
    MetaNode {
        id: node,
        name: config.node.name.clone(),
        address: config.node.advertised(),
        admin_address: process.admin_address(),
        incarnation: process.incarnation,
        is_voter: true,
    }
}

fn meta_config(config: &Config, dial: Dial) -> MetaConfig {
    let mut meta_config = MetaConfig::new(&config.meta.directory);
    meta_config.name.clone_from(&config.node.name);
    meta_config.data_groups = config.meta.data_groups;
    meta_config.snapshot_entries = config.meta.snapshot_entries;
    meta_config.resources = meta_resources(config, cairn_runtime::process::memory_bytes() / 4, 1);
    meta_config.log_bytes = config.meta.log_bytes;
    meta_config.inline_percent = config.meta.inline_percent;
    meta_config.set_election_timeout(Duration::from_millis(config.meta.election_timeout_ms));
    meta_config.scrub_period = config.meta.scrub_period.get();
    meta_config.dial = dial;
    meta_config
}

/// Serves all services of the node on one listener. The metadata service and the Raft service still get their
/// own connections from peers and clients. Returns the service for turns to stop, which rejects all calls until
/// the returned cell contains the cluster.
fn serve_grpc(
    meta: &Arc<Meta>,
    incoming: Incoming,
    process: &Process,
    tasks: &Tasks,
) -> (TurnsService, ClusterCell) {
    let turns = TurnsService::new(&process.stop);
    let cluster = ClusterCell::default();
    let neighbor_check =
        CallerCheck::for_joining_node(Arc::clone(&cluster), meta.node(), RAFT_CALLERS);
    let (metadata, replication) = meta.services();
    let router = cairn_rpc::server::builder(&process.context.metrics)
        .add_service(InterceptedService::new(metadata, turns.gateway_watch()))
        .add_service(replication)
        .add_service(InterceptedService::new(
            meta.reports_service(),
            turns.gateway_watch(),
        ))
        .add_service(InterceptedService::new(turns.server(), neighbor_check));
    sockets::spawn_service(
        "meta service",
        tasks,
        cairn_rpc::server::serve(router, incoming),
    );
    (turns, cluster)
}
