//! Targets from MinIO's variables `MINIO_NOTIFY_WEBHOOK_<KEY>[_<NAME>]`.

use std::collections::BTreeMap;

use cairn_runtime::{Secret, SystemClock, text};
use cairn_targets::{TargetSettings, Targets};

use super::Aliases;
use crate::{Config, values};

pub(super) const PREFIX: &str = "MINIO_NOTIFY_WEBHOOK_";

/// MinIO's name for the target whose variables have no name.
const UNNAMED: &str = "_";

impl Aliases {
    /// Adds the enabled webhooks in drop-in mode, unless a target of the same name is configured. An unusable one
    /// causes only a warning, because earlier releases started with it. Blocks.
    pub fn add_webhooks(&self, config: &mut Config) {
        for variable in self.values.keys() {
            let suffix = variable
                .strip_prefix(PREFIX)
                .and_then(|rest| rest.strip_prefix("ENABLE"));
            let Some(suffix) = suffix.filter(|_| self.enables_target(variable)) else {
                continue;
            };
            let name = match suffix.strip_prefix('_') {
                Some(name) if !name.is_empty() => name.to_ascii_lowercase().replace('_', "-"),
                None if suffix.is_empty() => UNNAMED.to_owned(),
                _ => continue,
            };
            let reason = if !config.is_drop_in {
                "the server is not in drop-in mode".to_owned()
            } else if config.targets.contains_key(&name) {
                format!("events.targets.{name} is configured")
            } else {
                let target = BTreeMap::from([(name, self.webhook(suffix))]);
                let Err(error) = Targets::new(&target, &SystemClock::shared()) else {
                    config.targets.extend(target);
                    continue;
                };
                error.to_string()
            };
            tracing::warn!(variable, reason, "ignored a webhook of another S3 server");
        }
    }

    /// Whether a variable switches on a receiver of events or of the audit log, of any type.
    pub(super) fn enables_target(&self, name: &str) -> bool {
        let value = self.get(name).map(text::unquote).map(values::boolean);
        (name.contains("_NOTIFY_") || name.contains("_AUDIT_"))
            && name.contains("_ENABLE")
            && value == Some(Ok(true))
    }

    fn webhook(&self, suffix: &str) -> TargetSettings {
        let get =
            |key| Some(text::unquote(self.get(&format!("{PREFIX}{key}{suffix}"))?).to_owned());
        let mut target = TargetSettings::default();
        target.set("type", "webhook".to_owned());
        for (foreign, key) in [
            ("ENDPOINT", "url"),
            ("CLIENT_CERT", "cert_file"),
            ("CLIENT_KEY", "key_file"),
        ] {
            target.set(key, get(foreign).unwrap_or_default());
        }
        if let Some(token) = get("AUTH_TOKEN") {
            target.set_token(Secret::new(token));
        }
        target
    }
}
