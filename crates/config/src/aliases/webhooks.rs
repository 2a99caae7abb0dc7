//! Targets from MinIO's variables `MINIO_NOTIFY_WEBHOOK_<KEY>[_<NAME>]`.

use std::collections::BTreeMap;

use cairn_runtime::{Secret, text};

use super::Aliases;
use crate::event_target::TargetSettings;
use crate::{Config, values};

const PREFIX: &str = "MINIO_NOTIFY_WEBHOOK_";

/// Keys in MinIO's variables, and the settings of a target that they stand for.
const SETTINGS: [(&str, &str); 3] = [
    ("ENDPOINT", "url"),
    ("CLIENT_CERT", "cert_file"),
    ("CLIENT_KEY", "key_file"),
];

/// MinIO's name for the target whose variables have no name.
const UNNAMED: &str = "_";

impl Aliases {
    /// Adds the enabled webhooks in drop-in mode, unless a target of the same name is configured. An unusable one
    /// causes only a warning, because MinIO starts with it too. `check` gets one target by its name, and
    /// returns the reason why it is unusable.
    pub fn add_webhooks(
        &self,
        config: &mut Config,
        check: impl Fn(&BTreeMap<String, TargetSettings>) -> Result<(), String>,
    ) {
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
            let reason = if !config.mode.reads_minio_webhooks() {
                "the server is not in drop-in mode".to_owned()
            } else if config.targets.contains_key(&name) {
                format!("events.targets.{name} is configured")
            } else {
                let target = BTreeMap::from([(name, self.webhook(suffix))]);
                let Err(reason) = check(&target) else {
                    config.targets.extend(target);
                    continue;
                };
                reason
            };
            tracing::warn!(variable, reason, "ignored a webhook of another S3 server");
        }
    }

    fn enables_target(&self, name: &str) -> bool {
        self.get(name).map(text::unquote).map(values::boolean) == Some(Ok(true))
    }

    /// Whether `add_webhooks` reads a variable.
    pub(super) fn is_of_webhook(&self, name: &str) -> bool {
        let keys = SETTINGS
            .iter()
            .map(|(key, _)| *key)
            .chain(["ENABLE", "AUTH_TOKEN"]);
        keys.filter_map(|key| name.strip_prefix(PREFIX)?.strip_prefix(key))
            .filter(|suffix| suffix.is_empty() || suffix.starts_with('_'))
            .any(|suffix| self.enables_target(&format!("{PREFIX}ENABLE{suffix}")))
    }

    fn webhook(&self, suffix: &str) -> TargetSettings {
        let get =
            |key| Some(text::unquote(self.get(&format!("{PREFIX}{key}{suffix}"))?).to_owned());
        let mut target = TargetSettings::default();
        target.set("type", "webhook".to_owned());
        for (foreign, key) in SETTINGS {
            target.set(key, get(foreign).unwrap_or_default());
        }
        if let Some(token) = get("AUTH_TOKEN") {
            target.set_secret(Secret::new(token));
        }
        target
    }
}
