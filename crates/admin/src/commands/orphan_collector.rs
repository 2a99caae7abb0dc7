//! Switch of the orphan collector, for `cairn admin collector`.

use cairn_admin_api::ChangeError;
use cairn_types::namespace::Control;
use serde::{Deserialize, Serialize};

use super::Admin;

/// Path of the endpoint that returns the [`CollectorSwitch`].
pub const PATH: &str = "/admin/v1/collector";

/// Path of the endpoint that sets the [`CollectorSwitch`], and returns it.
pub const SWITCH_PATH: &str = "/admin/v1/switch-collector";

/// Position of the switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectorSwitch {
    /// Whether orphans are removed and forgotten uploads aborted.
    pub is_on: bool,
    /// Whether the store is quiet, so that it aborts no uploads either way. Ignored in a request.
    #[serde(default)]
    pub is_quiet: bool,
}

pub(crate) async fn show(admin: &Admin) -> Result<CollectorSwitch, ChangeError> {
    let controls = admin.manager.layout().await?.controls();
    Ok(CollectorSwitch {
        is_on: !controls.is_collector_off,
        is_quiet: controls.is_quiet,
    })
}

pub(crate) async fn switch(
    admin: &Admin,
    wanted: CollectorSwitch,
) -> Result<CollectorSwitch, ChangeError> {
    let before = show(admin).await?;
    if before.is_on != wanted.is_on {
        let control = Control::CollectorOff(!wanted.is_on);
        admin.manager.set_control(control).await?;
        tracing::info!(is_on = wanted.is_on, "switched the orphan collector");
    }
    show(admin).await
}
