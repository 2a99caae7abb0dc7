//! `cairn gateway`: an S3 gateway.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Result;
use cairn_admin_api::status::{NotReadyReason, Readiness};
use cairn_cli::local_server::s3_url;
use cairn_engine::WriteProbe;
use cairn_gateway::Gateway;
use cairn_gateway::listen::{self, ConnectionSlots, Listener, ListenerKind};
use cairn_identity::IdentityService;
use cairn_provisioning::WatchedFile;
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{Tasks, random};
use cairn_settings::ProcessKind;
use cairn_startup::certificate;
use cairn_startup::clients::Clients;
use cairn_startup::clients::attempts::Attempts;
use cairn_startup::gateway::web_pages::WebPages;
use cairn_startup::gateway::websites;
use cairn_startup::gateway::{GatewayParts, trusted_proxies};
use cairn_startup::keys::cluster_keys::check_key_owners;
use cairn_startup::keys::master_key::Secrets;
use cairn_startup::services::Services;
use cairn_startup::settings;
use cairn_startup::store_settings;
use cairn_startup::system::open_files::{self, ReservedFiles, TooFewFiles};
use cairn_startup::system::signals::Signals;
use cairn_startup::system::{shutdown, sockets};
use cairn_types::id::NodeId;

use super::members::MemberFiles;
use super::stopping::Work;
use super::{Process, discovery, registration, reporting, unless_stopped};

/// Number of connections to other roles to reserve file descriptors for, until the gateway has found the
/// cluster and can compute the real number.
const INITIAL_ROLE_CONNECTIONS: usize = 64;

/// Limit on client connections. It is lowered when the gateway needs more connections to other roles.
#[derive(Clone)]
struct ConnectionLimit {
    slots: ConnectionSlots,
    /// Limit of open files.
    open_files: u64,
    /// Configured limit, `s3.max_connections`.
    configured: usize,
}

/// Runs the gateway until a stop signal.
pub(super) async fn serve(
    process: Process,
    pages: Option<&WebPages>,
    signals: &mut Signals,
) -> Result<()> {
    let context = &process.context;
    let config = &process.config;
    let own_address = config.active_storage.address()?;
    let [frontend, consumers, clients] = [(); 3].map(|()| context.tasks.child());
    let sites = websites::bind(config, &process.checks, &frontend).await?;
    let limit = ConnectionLimit::new(config.s3.max_connections)?;
    let socket = sockets::bind(config.s3.address, "s3.address").await?;
    let s3_address = socket.local_addr()?;
    tracing::info!(address = %config.s3.address, "the gateway is listening");
    let mut sockets = vec![(socket, ListenerKind::S3)];
    if let Some(address) = own_address {
        let socket = sockets::bind(address, "active_storage.address").await?;
        tracing::info!(%address, "the active storage API is listening");
        sockets.push((socket, ListenerKind::ActiveStorage));
    }
    let tls = certificate::load(&config.s3, context, &process.checks, &frontend).await?;
    if let (Some(pages), Some(tls)) = (pages, &tls) {
        pages.use_certificate(tls);
    }
    let listeners = sockets.into_iter().map(|(socket, kind)| {
        let listener = Listener::new(socket, tls.clone());
        listener
            .with_proxies(trusted_proxies(&config.s3))
            .with_kind(kind)
    });
    let listeners: Vec<Listener> = listeners.collect();
    let opening = async {
        let rejecting = listeners
            .iter()
            .chain(&sites)
            .map(|listener| Box::pin(listen::reject_all(listener, &limit.slots)));
        tokio::select! {
            gateway = open(&process, pages, s3_address, &limit, &consumers, &clients) => gateway,
            // Until the gateway is open, requests get a 503 response.
            (never, ..) = futures::future::select_all(rejecting) => match never {},
        }
    };
    if let Some((gateway, probe)) = unless_stopped(signals, opening).await? {
        let preparing = process.stop.run(Work::Gateway(Arc::clone(&gateway)), None);
        frontend.spawn_essential("prepare stop", preparing);
        websites::serve(sites, &gateway, &limit.slots, &frontend);
        for listener in listeners {
            let gateway = Arc::clone(&gateway);
            let slots = limit.slots.clone();
            let serving = listen::serve(listener, gateway, slots, frontend.clone());
            frontend.spawn_essential_until_done("s3 listener", serving);
        }
        process.readiness.set(probe);
        let signal = signals.stop_requested().await?;
        tracing::info!(signal, "stopping");
    }
    process
        .readiness
        .set(|| Readiness::NotReady(NotReadyReason::Stopping));
    shutdown::drain(&frontend, config).await;
    shutdown::stop(&consumers).await;
    shutdown::stop(&clients).await;
    Ok(())
}

/// Finds the cluster and creates the gateway, with its readiness probe.
async fn open(
    process: &Process,
    pages: Option<&WebPages>,
    s3_address: SocketAddr,
    limit: &ConnectionLimit,
    consumers: &Tasks,
    tasks: &Tasks,
) -> Result<(Arc<Gateway>, impl Fn() -> Readiness + use<>)> {
    let context = &process.context;
    let federation =
        settings::federation(&process.config, Arc::clone(&context.clock), tasks.clone())?;
    let dialer = process.transport.dialer();
    process
        .readiness
        .set(|| Readiness::NotReady(NotReadyReason::NoCluster));
    let files = MemberFiles::in_directory(process.config.node.state_directory());
    process.members.recall(&files, None).await;
    let discovered = discovery::find_cluster(&process.members, &dialer).await?;
    let cluster = discovered.identity.id;
    // A gateway stores no data, so each start gets a new node id.
    let caller = CallerIdentity::new(cluster, NodeId::new(random::u64()), Role::Gateway);
    let client = process.meta_client(caller.clone(), &dialer, &discovered)?;
    process.start_rediscovery(&client, cluster, &dialer, tasks, |_| {});
    reporting::start(process, super::Role::Gateway, &client, tasks).await?;
    process
        .readiness
        .set(|| Readiness::NotReady(NotReadyReason::NoMetadataLeader));
    let clients = process.clients(client, caller, &dialer, tasks).await;
    process.remember_members(files, &clients.topology, tasks);
    limit.client_connections(clients.connection_count())?;
    let adjusting = limit.clone().follow(clients.clone());
    tasks.spawn_essential("share out connections", adjusting);
    let services = process.services(cluster, &clients, Some(&federation));
    wait_for_format(process, &services).await;
    let identities = services.identities.clone();
    load_keys(&clients, &identities).await;
    let replaces_lost = process.config.cluster.replace_lost_master_key;
    check_master_key(&process.secrets, &clients, &identities, replaces_lost)?;
    identities.watch(tasks);
    check_key_owners(&services, &process.config, tasks);
    cairn_cluster_client::outages::watch_metadata_nodes(&clients.meta, &clients.topology, tasks);
    let engine = clients.engine(&process.config, tasks)?;
    let probe = WriteProbe::new(&engine, process.write_health.clone());
    tasks.spawn_essential("write probe", probe.run());

    let keeper = process.settings_keeper(&services, ProcessKind::Gateway);
    store_settings::follow(&keeper, tasks).await;
    let admin = process.start_admin(super::Role::Gateway, &services, keeper, tasks);
    if replaces_lost {
        clients
            .renew_lost_keys(&services.keys, &process.secrets)
            .await;
    }
    let parts = GatewayParts {
        config: &process.config,
        context,
        services: &services,
        engine: &engine,
        admin: &admin,
        listener: &process.console,
        remotes: &process.remotes,
        audit: &process.audit,
        s3_url: &s3_url(&process.config, s3_address),
        pages,
    };
    let gateway = parts.start(vec![s3_address], federation, None, consumers);
    let clock = context.clock.clone();
    let checks = process.checks.clone();
    WatchedFile::start(
        &process.config,
        admin.access,
        clock,
        &context.metrics,
        tasks,
        move |fault| checks.set_provisioning_fault(fault),
    );
    await_restore(process, &clients).await;
    Ok((gateway, readiness(process, clients, identities)))
}

/// Waits until the metadata format is new enough to serve S3. The gateway is not ready meanwhile.
async fn wait_for_format(process: &Process, services: &Services) {
    let too_old = || Readiness::NotReady(NotReadyReason::FormatTooOld);
    process
        .wait_for_format(super::Role::Gateway, services, too_old)
        .await;
}

/// Waits until a restore of the cluster has written all objects.
async fn await_restore(process: &Process, clients: &Clients) {
    let mut attempts = Attempts::default();
    while clients.is_restoring().await {
        process
            .readiness
            .set(|| Readiness::NotReady(NotReadyReason::Restoring));
        attempts.wait().await;
    }
}

/// Loads the access keys and the cluster keys. Waits indefinitely for the root group.
async fn load_keys(clients: &Clients, identities: &IdentityService) {
    let load = || async {
        identities.latest().await?;
        anyhow::Ok(clients.cluster_keys.refresh().await?)
    };
    let mut attempts = Attempts::default();
    while let Err(error) = load().await {
        tracing::warn!(%error, "waiting for the metadata nodes to respond");
        attempts.wait().await;
    }
}

/// Checks the master key against the keys that were last loaded.
fn check_master_key(
    secrets: &Secrets,
    clients: &Clients,
    identities: &IdentityService,
    replaces_lost: bool,
) -> Result<()> {
    let directory = identities.last_known();
    let cluster_keys = clients.cluster_keys.last_known();
    secrets.check_master_key(directory.accounts(), &cluster_keys, replaces_lost)
}

/// Creates the readiness probe of a running gateway. The probe rechecks the master key, because a wrong key
/// cannot be detected until the cluster has its first user or cluster key.
fn readiness(
    process: &Process,
    clients: Clients,
    identities: IdentityService,
) -> impl Fn() -> Readiness + use<> {
    let secrets = process.secrets.clone();
    let replaces_lost = process.config.cluster.replace_lost_master_key;
    move || match check_master_key(&secrets, &clients, &identities, replaces_lost) {
        Ok(()) => Readiness::Ready,
        Err(_) => Readiness::NotReady(NotReadyReason::WrongMasterKey),
    }
}

impl ConnectionLimit {
    fn new(configured: usize) -> Result<Self, TooFewFiles> {
        let open_files = open_files::raise();
        let reserved = ReservedFiles {
            role_connections: INITIAL_ROLE_CONNECTIONS,
            ..ReservedFiles::default()
        };
        let count = open_files::connections(open_files, reserved, configured)?;
        Ok(Self {
            slots: ConnectionSlots::new(count),
            open_files,
            configured,
        })
    }

    /// Returns how many client connections are allowed in addition to `role_connections` connections to other
    /// roles.
    fn client_connections(&self, role_connections: usize) -> Result<usize, TooFewFiles> {
        let reserved = ReservedFiles {
            role_connections,
            ..ReservedFiles::default()
        };
        open_files::connections(self.open_files, reserved, self.configured)
    }

    /// Adjusts the limit whenever the number of connections to other roles changes. Runs forever.
    async fn follow(self, clients: Clients) {
        let last_count = INITIAL_ROLE_CONNECTIONS;
        let interval = Interval::Beat(registration::TOPOLOGY_CHECK_INTERVAL);
        let job = Job::new("share out connections", interval, NoGroups, DiskNeed::None).at_once();
        let failure: Option<Failure> = None;
        job.repeat(
            (self, clients, last_count, failure),
            |(limit, clients, last_count, failure), _| {
                Box::pin(async move {
                    let role_connections = clients.connection_count();
                    if role_connections != *last_count {
                        let allowed = limit.client_connections(role_connections);
                        if let Err(error) = &allowed {
                            tracing::error!(%error, "the limit of open files is too low for the disks of the cluster");
                        }
                        let count = allowed.as_ref().map_or(1, |count| *count);
                        *failure = allowed.err().map(|error| Failure::of("only one client can connect", error));
                        limit.slots.resize(count).await;
                        *last_count = role_connections;
                    }
                    failure.clone().map_or(Ok(Outcome::Done), Err)
                })
            },
        )
        .await;
    }
}
