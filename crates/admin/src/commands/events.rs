//! Targets of events, for operators.

use cairn_admin_api::{ChangeError, printable};
use serde::{Deserialize, Serialize};

use super::Admin;

/// Path of a gateway's endpoint that returns a list of [`Target`].
pub const TARGETS_PATH: &str = "/admin/v1/targets";

/// Path of a gateway's endpoint that takes a [`TargetName`], sends a test event, and returns the [`Target`].
pub const TEST_PATH: &str = "/admin/v1/test-target";

/// Request about one target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TargetName {
    /// Name or ARN.
    pub name: String,
}

/// Target in the settings of a gateway. Its URL is not shown, because it can be a secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// Name of its section.
    pub name: String,
    /// Protocol, such as `webhook`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Name in the configurations of buckets.
    pub arn: String,
}

impl From<&cairn_targets::Target> for Target {
    fn from(target: &cairn_targets::Target) -> Self {
        Self {
            name: target.name().to_owned(),
            kind: target.kind().to_string(),
            arn: target.arn(),
        }
    }
}

pub(crate) fn targets(admin: &Admin) -> Result<Vec<Target>, ChangeError> {
    let targets = admin.outbound()?.targets.list();
    Ok(targets.iter().map(Target::from).collect())
}

pub(crate) async fn test(admin: &Admin, request: TargetName) -> Result<Target, ChangeError> {
    let targets = &admin.outbound()?.targets;
    let name = request.name;
    let found = targets.get(&cairn_events::target_name(&name));
    let target = &found.ok_or_else(|| {
        ChangeError::NoSuch(format!(
            "this gateway has no target {name:?}: `cairn admin events status` lists its targets"
        ))
    })?;
    let now = admin.manager.meta.clock().now();
    match cairn_events::send_test_event(target, now).await {
        Ok(()) => Ok(target.into()),
        Err(error) => Err(ChangeError::Refused(format!(
            "target {name} has not acknowledged the test event: {}",
            printable::foreign(&error)
        ))),
    }
}
