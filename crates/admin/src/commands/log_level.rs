//! `cairn admin log-level`: shows the level of each process's log, or changes it for a while.

use std::time::Duration;

use cairn_admin_api::{ChangeError, peer};
use cairn_runtime::trace::{self, OverrideError};
use cairn_runtime::{Tasks, millis};
use serde::{Deserialize, Serialize};

use super::Admin;
use super::gather::{Identified, MissingProcess, gather, processes};

/// Path that takes a [`LevelRequest`], and returns the [`LogLevels`] of the cluster.
pub const PATH: &str = "/admin/v1/log-level";

/// Path that takes a [`LevelChange`] for one process. Storage nodes serve it too.
pub(crate) const PROCESS_PATH: &str = "/admin/v1/process-log-level";

/// Body of a request to [`PATH`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LevelRequest {
    /// Name of a gateway or a node; `None` for all processes.
    #[serde(default)]
    pub process: Option<String>,
    /// Change to make in these processes.
    pub change: LevelChange,
}

/// Change of a process's level.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LevelChange {
    /// Leaves the level as it is.
    Keep,
    /// Returns to the configured level.
    Reset,
    /// Adds a filter to the configured one, and replaces an earlier temporary one.
    Set {
        /// Level, or levels by module, as in the setting `log.filter`.
        filter: String,
        /// Time after which the configured level returns, in milliseconds.
        duration_ms: u64,
    },
}

/// Levels of a cluster, in the format of `cairn admin log-level --json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LogLevels {
    /// Processes that have responded.
    pub processes: Vec<ProcessLevel>,
    /// Processes that have not responded. They may have made the change all the same.
    pub missing: Vec<MissingProcess>,
}

/// Level of one process's log.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProcessLevel {
    /// Name of the process; empty on one server.
    pub process: String,
    /// Filter in the settings.
    pub configured: String,
    /// Filter that is added for a while.
    pub temporary: Option<String>,
    /// Time for which the temporary filter still applies, in milliseconds.
    pub remaining_ms: u64,
}

/// Changes the level of this process. `admin` is `None` on storage nodes and during the start.
pub(crate) fn own(
    admin: Option<&Admin>,
    change: &LevelChange,
    tasks: &Tasks,
) -> Result<Identified<ProcessLevel>, ChangeError> {
    let state = match change {
        LevelChange::Keep => trace::filter_state().ok_or(OverrideError::NotStarted),
        LevelChange::Reset => trace::reset_filter().ok_or(OverrideError::NotStarted),
        LevelChange::Set {
            filter,
            duration_ms,
        } => trace::override_filter(filter, Duration::from_millis(*duration_ms), tasks),
    };
    let state = state.map_err(ChangeError::refused)?;
    Ok(Identified {
        instance: admin.map(|admin| admin.monitor.instance),
        content: ProcessLevel {
            process: String::new(),
            configured: state.configured,
            temporary: state.temporary,
            remaining_ms: millis(state.remaining),
        },
    })
}

pub(crate) async fn run(
    admin: &Admin,
    request: LevelRequest,
    tasks: &Tasks,
) -> Result<LogLevels, ChangeError> {
    let monitor = &admin.monitor;
    let own_name = monitor.own_name();
    let is_selected = |name: &str| request.process.as_ref().is_none_or(|one| one == name);
    let mut nodes = processes(&monitor.status().await);
    nodes.retain(|node| is_selected(&node.name));
    let own_part = if is_selected(&own_name) {
        Some((own_name, own(Some(admin), &request.change, tasks)?))
    } else if nodes.is_empty() {
        return Err(ChangeError::NoSuch(
            "no process has this name: `cairn admin log-level` lists them, and one server needs no --process".to_owned(),
        ));
    } else {
        None
    };
    let forwarded = peer::post(PROCESS_PATH, &request.change);
    let gathered = gather(monitor, own_part, nodes, forwarded).await;
    let parts = gathered.parts.into_iter();
    let levels = parts.map(|(process, part)| ProcessLevel {
        process,
        ..part.content
    });
    Ok(LogLevels {
        processes: levels.collect(),
        missing: gathered.missing,
    })
}
