//! Converts the plain values of `cairn-config` to the settings of the crates that they configure.
//!
//! Some of these crates have defaults of their own. A test in this file compares them with those of the settings.

pub mod backup;
mod engine;
mod federation;
mod nodes;

use cairn_admin::listener::MetricsAccess;
use cairn_admin_api::peer::Signer;
use cairn_config::{Aliases, BUDGET_BYTES_MIN, Config, ConfigError, Environment, RootCredentials};
use cairn_engine::ReduceLimits;
use cairn_events::NotifierConfig;
use cairn_identity::Limits;
use cairn_policy::SecretKey;
use cairn_remote::AddressGuard;
use cairn_request_log::AccessLogConfig;
use cairn_runtime::trace::TraceError;
use cairn_runtime::{SystemClock, process};
use cairn_targets::Targets;

pub use engine::default_budget_bytes;
pub(crate) use engine::engine_config;
pub use federation::federation;
pub use nodes::{apply_storage_settings, meta_resources};

/// Starts logging, without the logs of the brokers' client libraries, and logs the settings.
///
/// # Errors
/// When `log.filter` is invalid.
pub fn start_logging(config: &Config, environment: &Environment) -> Result<(), TraceError> {
    config.start_logging(environment, cairn_targets::LIBRARIES)
}

/// Adds the webhooks in MinIO's variables to the targets, and warns about those that cannot be used. Blocks while it
/// reads their files.
pub fn add_webhooks(config: &mut Config, aliases: &Aliases) {
    aliases.add_webhooks(config, |target| {
        let opened = Targets::new(target, &SystemClock::shared());
        opened.map(drop).map_err(|error| error.to_string())
    });
}

/// Returns the clients that may read `/metrics`. Blocks.
///
/// # Errors
/// When `console.metrics_token_file` is unreadable, or has no usable token.
pub fn metrics_access(config: &Config) -> Result<MetricsAccess, ConfigError> {
    Ok(match config.console.metrics_token()? {
        Some(token) => MetricsAccess::Token(token),
        None if config.console.public_metrics => MetricsAccess::Public,
        None => MetricsAccess::Local,
    })
}

/// Returns the limits of the reductions in this process. Unless it is set, their memory follows the memory limit of
/// the process.
pub fn reduce_limits(config: &Config) -> ReduceLimits {
    let section = &config.active_storage;
    let memory_max = ReduceLimits::default().memory_bytes;
    let share = |limit: u64| (limit / 4).clamp(BUDGET_BYTES_MIN, memory_max);
    ReduceLimits {
        decoded_len_max: section.max_decoded_bytes,
        memory_bytes: match section.memory_bytes {
            0 => process::memory_limit_bytes().map_or(memory_max, share),
            bytes => bytes,
        },
        threads: section.threads,
    }
}

/// Returns the signer of this process's requests to the admin API of other processes.
pub(crate) fn signer(config: &Config, root: &RootCredentials) -> Signer {
    Signer {
        access_key: root.access_key.clone(),
        secret_key: SecretKey::new(root.secret_key.expose()),
        region: config.s3.region.clone(),
    }
}

/// Returns the settings of notifications. The endpoints of topics have the same limits as the identity providers of
/// accounts.
pub(crate) fn notifier(config: &Config, targets: Targets) -> NotifierConfig {
    let outbound = &config.outbound;
    NotifierConfig {
        targets,
        guard: AddressGuard::new(&outbound.allowed_networks()),
        ca_file: Some(outbound.ca_file.clone()).filter(|file| !file.as_os_str().is_empty()),
        region: config.s3.region.clone(),
    }
}

pub(crate) fn access_logs(config: &Config) -> AccessLogConfig {
    AccessLogConfig {
        roll_time: config.access_log.roll_time.get(),
        roll_bytes: config.access_log.roll_bytes,
    }
}

pub(crate) fn iam_limits(config: &Config) -> Limits {
    let iam = &config.iam;
    Limits {
        users: iam.max_users,
        groups: iam.max_groups,
        roles: iam.max_roles,
        policies: iam.max_policies,
        providers: iam.max_providers,
        keys_per_user: iam.max_keys_per_user,
        groups_per_user: iam.max_groups_per_user,
        attached_policies: iam.max_attached_policies,
        user_inline_len: iam.max_user_inline_bytes,
        group_inline_len: iam.max_group_inline_bytes,
        role_inline_len: iam.max_role_inline_bytes,
        managed_policy_len: iam.max_managed_policy_bytes,
        trust_policy_len: iam.max_trust_policy_bytes,
        account_bytes: iam.max_account_bytes,
        buckets: iam.max_buckets,
        bucket_settings_bytes: iam.max_bucket_settings_bytes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_settings_are_the_defaults_of_the_crates() {
        let config = Config::default();
        assert_eq!(iam_limits(&config), Limits::default());
        assert_eq!(access_logs(&config), AccessLogConfig::default());

        let limits = reduce_limits(&config);
        assert_eq!(
            limits.decoded_len_max,
            ReduceLimits::default().decoded_len_max
        );
        assert_eq!(limits.threads, ReduceLimits::default().threads);

        let engine = cairn_engine::Config::default();
        assert_eq!(
            usize::try_from(config.engine.inline_limit_bytes),
            Ok(engine.inline_len_max)
        );
        assert_eq!(config.engine.small_limit_bytes, engine.narrow_len_max);
        assert_eq!(config.engine.spool_directory, engine.spool_directory);
    }
}
