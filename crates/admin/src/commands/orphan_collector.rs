//! Switch of the orphan collector, for `cairn admin collector`.

use cairn_types::namespace::Control;
use serde::{Deserialize, Serialize};

use super::Admin;
use crate::model::error::ChangeError;

/// Path of the endpoint that returns the [`CollectorSwitch`].
pub const PATH: &str = "/admin/v1/collector";

/// Path of the endpoint that sets the [`CollectorSwitch`], and returns it.
pub const SWITCH_PATH: &str = "/admin/v1/switch-collector";

/// Position of the switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectorSwitch {
    /// Whether orphans are removed and forgotten uploads aborted.
    pub is_on: bool,
}

pub(crate) async fn show(admin: &Admin) -> Result<CollectorSwitch, ChangeError> {
    let is_on = !admin.manager.layout().await?.controls().is_collector_off;
    Ok(CollectorSwitch { is_on })
}

pub(crate) async fn switch(
    admin: &Admin,
    wanted: CollectorSwitch,
) -> Result<CollectorSwitch, ChangeError> {
    if show(admin).await? != wanted {
        let control = Control::CollectorOff(!wanted.is_on);
        admin.manager.set_control(control).await?;
        tracing::info!(is_on = wanted.is_on, "switched the orphan collector");
    }
    Ok(wanted)
}
