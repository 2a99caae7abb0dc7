//! Guards around a restore of the metadata: no metadata node may run during it, and none from before it may
//! reach a disk afterwards.

use std::time::Duration;

use anyhow::{Result, bail};
use cairn_admin::SelfChecks;
use cairn_backup::places::disks::{FoundDisks, collect_offers};
use cairn_client::TopologyCache;
use cairn_config::{Config, Member, Role};
use cairn_crypto::KeyRing;
use cairn_rpc::identity::{self, CallerCheck, claimed_node, claimed_role};
use cairn_rpc::status::refused;
use cairn_runtime::{Metrics, Tasks};
use tokio::net::TcpStream;
use tonic::service::Interceptor;
use tonic::{Request, Status};

use super::discovery;
use super::transport::Transport;

/// Timeout for finding out whether a process listens at an address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Fails if one of `members` responds with the metadata of a cluster. A process that accepts connections but
/// does not identify itself counts too: it may be paused, or have another certificate authority.
pub(crate) async fn check_nobody_runs(config: &Config, members: Vec<Member>) -> Result<()> {
    let tasks = Tasks::new();
    let transport = load_transport(config, &tasks).await;
    tasks.stop();
    for response in discovery::identify_members(members.into_iter(), &transport?.dialer()).await? {
        let Member { name, address } = &response.member;
        let connecting = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address));
        let state = match response.identity.map(|identity| identity.cluster) {
            Some(Some(cluster)) => format!("runs as a metadata node of cluster {}", cluster.id),
            None if matches!(connecting.await, Ok(Ok(_))) => "accepts connections".to_owned(),
            Some(None) | None => continue,
        };
        bail!(
            "nothing was changed: {name} at {address} {state}. A cluster whose majority can still be started \
             needs no restore. If the majority is lost for good, stop all processes first"
        );
    }
    Ok(())
}

/// Listens in place of the stopped metadata node, and returns the disks that the waiting storage nodes offer.
pub(crate) async fn offered_disks(
    config: &Config,
    keys: KeyRing,
    tasks: &Tasks,
) -> Result<FoundDisks> {
    let transport = load_transport(config, tasks).await?;
    let (_, incoming) = transport.listen(config).await?;
    Ok(collect_offers(incoming, keys, tasks).await)
}

/// Loads the certificate of the stopped metadata node.
async fn load_transport(config: &Config, tasks: &Tasks) -> Result<Transport> {
    let metrics = Metrics::new();
    let checks = SelfChecks::default();
    Transport::load(config, Role::Meta, &metrics, &checks, tasks).await
}

/// Extends the check of a storage node's callers: in a restored cluster, metadata nodes must be registered.
pub(super) fn refusing_superseded(
    mut check: CallerCheck,
    topology: TopologyCache,
) -> impl Interceptor + Clone {
    move |request: Request<()>| {
        let metadata = request.metadata();
        if claimed_role(metadata) == Some(identity::Role::Meta)
            && let Some(node) = claimed_node(metadata)
            && cairn_meta::is_superseded(topology.current().topology(), node)
        {
            let reason = "the caller is not a metadata node of the restored cluster";
            return Err(refused(Status::unavailable(reason)));
        }
        check.call(request)
    }
}
