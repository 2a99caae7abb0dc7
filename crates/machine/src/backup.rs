//! Connects the schedule of the backup of everything to this server.

use std::sync::Arc;

use cairn_backup::histories::{SharedPlaces, server_name};
use cairn_backup::points::{Activity, Origin};
use cairn_backup::schedule::{
    LocalMetadata, RootLeader, Schedule, ScheduleParts, ScheduleSettings,
};
use cairn_client::Blobs;
use cairn_config::BackupSection;
use cairn_process::keys::master_key::Secrets;
use futures::future::BoxFuture;
use tokio::sync::watch;

use crate::composition::Roles;
use crate::replicas::Replicas;

/// Replicas of the server, which change as directories come and go.
struct RunningReplicas(watch::Receiver<Replicas>);

impl LocalMetadata for RunningReplicas {
    fn root_leader(&self) -> Option<RootLeader> {
        let replicas = self.0.borrow().clone();
        replicas.root_leader()
    }

    fn flush_backup(&self) -> BoxFuture<'_, ()> {
        let replicas = self.0.borrow().clone();
        Box::pin(async move { replicas.flush_backup().await })
    }
}

/// Creates the schedule; `None` if `backup.url` is not set.
pub(crate) fn schedule(
    section: &BackupSection,
    places: &SharedPlaces,
    roles: &Roles,
    secrets: &Secrets,
    activity: Arc<Activity>,
) -> Option<Schedule> {
    let supervisor = &roles.supervisor;
    let clients = &roles.clients;
    let first = supervisor.directories.data().next();
    let settings = ScheduleSettings {
        interval: section.full_interval.get(),
        retention: section.retention.get(),
        verify_period: section.verify_period.get(),
    };
    let parts = ScheduleParts {
        origin: Origin {
            engine: roles.engine.clone(),
            blobs: Blobs::new(clients.meta.clone()),
            topology: clients.topology.clone(),
            metadata: supervisor.replicas.backup_store()?,
            activity,
        },
        meta: clients.meta.clone(),
        local: Box::new(RunningReplicas(supervisor.running.subscribe())),
        keys: secrets.ring()?.clone(),
        server_name: server_name(first.map(|one| one.path.as_path())),
        status: supervisor.status.clone(),
        metrics: clients.context.metrics.clone(),
    };
    Schedule::new(places, settings, parts)
}
