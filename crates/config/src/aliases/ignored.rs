//! Warnings about the variables of other servers that have no effect. Values may be secret, and are never logged.

use std::collections::BTreeMap;

use cairn_runtime::text;
use cairn_types::mode::Mode;

use super::table::{Effect, is_of_other_server};
use super::{Aliases, variables};
use crate::values;

/// Starts of the names that `LocalStack` also reads without its prefix.
const LOCALSTACK_NAMES: &str = "DATA_DIR DEBUG DEFAULT_REGION DISABLE_CORS_ DISABLE_CUSTOM_CORS_ DYNAMODB_ EDGE_PORT \
    ENFORCE_IAM EXTRA_CORS_ GATEWAY_LISTEN HOSTNAME_EXTERNAL IAM_SOFT_MODE KINESIS_ LAMBDA_ LS_LOG PERSISTENCE \
    PROVIDER_OVERRIDE_ S3_SKIP_ SNAPSHOT_ SQS_ USE_SSL";

/// Services of `LocalStack` that Cairn has.
const SERVICES: [&str; 4] = ["s3", "iam", "sts", "sns"];

/// Parts of names, and Cairn's way to the same end. The first match applies.
const ADVICE: [(&str, &str); 9] = [
    (
        "_IDENTITY_",
        "configure single sign-on with CAIRN_OIDC_<NAME>_<KEY> or CAIRN_LDAP_<KEY>, and grant access through roles",
    ),
    ("_NOTIFY_", TARGET_ADVICE),
    ("_AUDIT_", TARGET_ADVICE),
    ("_KMS_", "manage keys with `cairn admin key`"),
    ("_STORAGE_CLASS_", "set CAIRN_DEV_PROFILE"),
    (
        "_PROMETHEUS_",
        "metrics are at /metrics on the console's port",
    ),
    ("_CORS_", "set CAIRN_DEV_CORS_ORIGINS"),
    ("GATEWAY_LISTEN", "set CAIRN_S3_ADDRESS"),
    ("SERVICES", "Cairn has only S3, IAM, STS and SNS topics"),
];

const TARGET_ADVICE: &str = "configure the target with CAIRN_EVENTS_TARGETS_<NAME>_<KEY>";

impl Aliases {
    /// Logs the variables that `cairn dev` ignores. Those without a server's prefix count only in drop-in mode.
    pub fn log_ignored(&self, mode: Mode) {
        let mut by_advice: BTreeMap<_, Vec<&str>> = BTreeMap::new();
        for name in self.values.keys() {
            if (mode.owns_shared_variables() || has_prefix(name)) && self.is_ignored(name) {
                let advice = ADVICE.iter().find(|(part, _)| name.contains(part));
                by_advice
                    .entry(advice.map(|(_, advice)| *advice))
                    .or_default()
                    .push(name);
            }
        }
        for (advice, names) in by_advice {
            warn(&names.join(" "), advice);
        }
    }

    /// Logs all variables of other servers, for a command that reads no aliases.
    pub fn log_unread() {
        let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let names: Vec<String> = names.filter(|name| has_prefix(name)).collect();
        if !names.is_empty() {
            warn(&names.join(" "), Some("only `cairn dev` reads aliases"));
        }
    }

    fn is_ignored(&self, name: &str) -> bool {
        let Some(value) = self.get(name) else {
            return false;
        };
        if name.trim_start_matches("LOCALSTACK_") == "SERVICES" {
            return values::words(text::unquote(value))
                .iter()
                .any(|service| !SERVICES.contains(service));
        }
        let has_effect = variables()
            .any(|alias| alias.includes(name) && !matches!(alias.effect, Effect::ExtraPort(_)));
        is_foreign(name) && !has_effect && !self.is_of_webhook(name)
    }
}

/// Whether a variable may be meant for another server.
pub(super) fn is_foreign(name: &str) -> bool {
    has_prefix(name)
        || LOCALSTACK_NAMES
            .split(' ')
            .any(|start| name.starts_with(start))
}

fn has_prefix(name: &str) -> bool {
    is_of_other_server(name) || name.starts_with("LOCALSTACK_")
}

fn warn(names: &str, advice: Option<&str>) {
    tracing::warn!(names, advice, "ignored variables of another S3 server");
}
