//! Targets of events, for operators.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Admin;
use crate::feeds::{ConsumerStatus, printable};
use crate::manage::ChangeError;
use crate::status::{Seconds, Time, table};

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

/// Output of `cairn admin events status`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct EventsStatus {
    /// Targets of one gateway; `None` if no gateway has responded.
    pub targets: Option<Vec<Target>>,
    /// Consumers in the order of their buckets.
    pub consumers: Vec<ConsumerStatus>,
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

impl fmt::Display for EventsStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cells = |one: &Target| [&one.name, &one.kind, &one.arn].map(String::clone);
        match self.targets.as_deref() {
            None => writeln!(
                f,
                "the targets are shown only by the console of a gateway\n"
            )?,
            Some([]) => writeln!(f, "no targets are configured\n")?,
            Some(targets) => writeln!(f, "{}", table(["TARGET", "TYPE", "ARN"], targets, cells))?,
        }
        if self.consumers.is_empty() {
            return f.write_str("no notifications, replication or access logs are configured");
        }
        writeln!(f, "{}", consumers_table(&self.consumers))?;
        for consumer in &self.consumers {
            if let (Some(error), Some(since)) = (&consumer.error, consumer.failing_since_ms) {
                writeln!(
                    f,
                    "{} fails since {}: {}",
                    consumer.subject(),
                    Time(since),
                    printable(error)
                )?;
            }
        }
        Ok(())
    }
}

pub(crate) async fn targets(admin: &Admin) -> Result<Vec<Target>, ChangeError> {
    Ok(admin.outbound()?.targets.iter().map(Target::from).collect())
}

pub(crate) async fn test(admin: &Admin, request: TargetName) -> Result<Target, ChangeError> {
    let (targets, name) = (&admin.outbound()?.targets, request.name);
    let found = targets.get(&cairn_events::target_name(&name));
    let target = found.ok_or_else(|| {
        ChangeError::NoSuch(format!(
            "this gateway has no target {name:?}: `cairn admin events status` lists its targets"
        ))
    })?;
    let now = admin.manager.meta.clock().now();
    match cairn_events::send_test_event(target, now).await {
        Ok(()) => Ok(target.into()),
        Err(error) => Err(ChangeError::Refused(format!(
            "target {name} has not acknowledged the test event: {}",
            printable(&error)
        ))),
    }
}

fn consumers_table(consumers: &[ConsumerStatus]) -> String {
    let head = [
        "BUCKET", "KIND", "TO", "STATE", "CURSOR", "PENDING", "BEHIND", "MISSED",
    ];
    table(head, consumers, |one| {
        let state = match (one.error.is_some(), one.is_draining) {
            (true, true) => "removed, failing",
            (true, false) => "failing",
            (false, true) => "removed",
            (false, false) => "ok",
        };
        [
            one.bucket.clone(),
            one.kind.clone(),
            printable(&one.name),
            state.to_owned(),
            one.cursor.to_string(),
            one.pending_changes.to_string(),
            Seconds(one.seconds_behind).to_string(),
            one.missed.to_string(),
        ]
    })
}
