//! Validation and normalization of the log filters that users enter.
//!
//! `EnvFilter` treats every unknown word as the name of a module, and then logs only that module. So without
//! validation, a mistyped level would switch all logs off.

use tracing::level_filters::LevelFilter;
use tracing_subscriber::EnvFilter;

use crate::text;

/// Description of the valid filters, for error messages.
pub const EXPECTED: &str = "a level (error, warn, info, debug, trace or off), or levels by module such as \"info,cairn_gateway=debug\"";

/// Default directives that are prepended to a filter without a global level. The filter's own directives
/// override them.
const FALLBACK: &str = "warn,openraft=off";

/// Prefixes of the crates that write logs.
const CRATES: [&str; 7] = [
    "cairn", "h2", "hyper", "openraft", "tokio", "tonic", "tower",
];

/// Modules that had another path in a release, with their current paths. Longer paths come first.
#[rustfmt::skip]
const RENAMED: &[(&str, &str)] = &[
    ("cairn::backup::everything::verify", "cairn_backup::verification"),
    ("cairn_machine::supervisor::rest", "cairn_single_server::supervisor::sleep"),
    ("cairn_admin::collect::blob_counts", "cairn_status::inspect::disks::blob_counts"),
    ("cairn_admin::inspect::blob_counts", "cairn_status::inspect::disks::blob_counts"),
    ("cairn_admin::commands::provision", "cairn_provisioning::apply"),
    ("cairn_admin::commands::quotas", "cairn_access_admin::quotas"),
    ("cairn_admin::feeds::metrics", "cairn_admin::gauges::feeds"),
    ("cairn_admin::listener::api", "cairn_provisioning::api"),
    ("cairn_admin::quotas::metrics", "cairn_admin::gauges::quotas"),
    ("cairn::backup::everything", "cairn_backup::schedule"),
    ("cairn::dev::serve", "cairn_single_server::start"),
    ("cairn::directories::records", "cairn_single_server::directories::presence"),
    ("cairn::roles::registration", "cairn_startup::nodes::registration"),
    ("cairn::abandoned_uploads", "cairn_status::inspect::buckets::upload_search"),
    ("cairn::backup", "cairn_backup::metadata"),
    ("cairn::certificate", "cairn_startup::certificate"),
    ("cairn::clients", "cairn_startup::system::shutdown"),
    ("cairn::clients", "cairn_startup::system::sockets"),
    ("cairn::config", "cairn_config"),
    ("cairn::dev", "cairn_single_server::start"),
    ("cairn::directories", "cairn_single_server::directories"),
    ("cairn::encryption", "cairn_startup::keys::cluster_keys"),
    ("cairn::history", "cairn_backup::histories"),
    ("cairn::machine", "cairn_single_server::supervisor"),
    ("cairn::master_key", "cairn_startup::keys::master_key"),
    ("cairn::meta_resources", "cairn_startup::settings::nodes"),
    ("cairn::monitoring", "cairn_startup::monitoring"),
    ("cairn::open_files", "cairn_startup::system::open_files"),
    ("cairn::polling", "cairn_startup::system::polling"),
    ("cairn::processor", "cairn_startup::system::processor"),
    ("cairn::provisioning", "cairn_provisioning::run"),
    ("cairn::remotes", "cairn_startup::clients::remotes"),
    ("cairn::replicas", "cairn_single_server::replicas"),
    ("cairn::salvage", "cairn_backup::restore::salvage"),
    ("cairn::testing", "cairn_single_server::test_controls"),
    ("cairn::websites", "cairn_startup::gateway::websites"),
    ("cairn::workers", "cairn_startup::workers"),
    ("cairn_admin::alerts", "cairn_status::alerts"),
    ("cairn_admin::bucket_metrics", "cairn_admin::gauges"),
    ("cairn_admin::buckets", "cairn_access_admin::buckets"),
    ("cairn_admin::collect", "cairn_status::inspect"),
    ("cairn_admin::collector", "cairn_admin::commands::orphan_collector"),
    ("cairn_admin::console", "cairn_admin::listener"),
    ("cairn_admin::drain", "cairn_admin::commands::drain"),
    ("cairn_admin::feeds", "cairn_admin::commands::feeds"),
    ("cairn_admin::grants", "cairn_access_admin::grants"),
    ("cairn_admin::inspect", "cairn_status::inspect"),
    ("cairn_admin::keys", "cairn_admin::commands::keys"),
    ("cairn_admin::master_key", "cairn_master_key"),
    ("cairn_admin::monitor", "cairn_status::monitor"),
    ("cairn_admin::provision", "cairn_provisioning::apply"),
    ("cairn_admin::quotas", "cairn_access_admin::quotas"),
    ("cairn_admin::rebalance", "cairn_admin::commands::rebalance"),
    ("cairn_admin::removal", "cairn_admin::commands::removal"),
    ("cairn_admin::repair", "cairn_admin::commands::repair"),
    ("cairn_admin::replication", "cairn_admin::commands::replication"),
    ("cairn_admin::storage_classes", "cairn_admin::commands::storage_classes"),
    ("cairn_disk_backup", "cairn_backup::places::disks"),
    ("cairn_full_backup", "cairn_backup::points"),
    ("cairn_iam", "cairn_policy"),
    ("cairn_kms", "cairn_crypto"),
    ("cairn_logging", "cairn_request_log"),
    ("cairn_quota", "cairn_gateway::rate_limit::limiter"),
    ("cairn_remote::bucket", "cairn_s3_client::bucket"),
    ("cairn_client", "cairn_cluster_client"),
    ("cairn_machine", "cairn_single_server"),
    ("cairn_process", "cairn_startup"),
];

/// Converts a filter to the syntax of `EnvFilter`. Removes spaces, translates level names from other programs
/// (such as `warning`), and keeps warnings enabled if the filter sets no global level.
///
/// Returns `None` if the syntax is invalid, or if the filter has an unknown word and no global level, which
/// suggests a mistyped level.
pub fn normalize(filter: &str) -> Option<String> {
    with_fallback(filter, Some(FALLBACK))
}

/// Like `normalize`, for directives that are added to a filter with a global level. There must be at least one.
pub(crate) fn normalize_addition(filter: &str) -> Option<String> {
    with_fallback(filter, None).filter(|added| !added.is_empty())
}

fn with_fallback(filter: &str, fallback: Option<&str>) -> Option<String> {
    let mut directives = Vec::new();
    let mut has_level = false;
    let mut has_unknown_word = false;
    for directive in filter
        .split(',')
        .map(text::trim)
        .filter(|part| !part.is_empty())
    {
        if let Some(level) = level(directive) {
            has_level = true;
            directives.push(level.to_string());
        } else if let Some((module, name)) = directive.rsplit_once('=')
            && let Some(level) = level(text::trim(name))
        {
            directives.push(format!("{}={level}", text::trim(module)));
        } else {
            let is_module = CRATES.iter().any(|name| directive.starts_with(name));
            let is_span = directive.contains('[');
            has_unknown_word |= !is_module && !is_span;
            directives.push(directive.to_owned());
        }
    }
    if !has_level {
        if has_unknown_word {
            return None;
        }
        if let Some(fallback) = fallback {
            directives.insert(0, fallback.to_owned());
        }
    }
    let filter = directives.join(",");
    EnvFilter::try_new(&filter).is_ok().then_some(filter)
}

/// Adds directives to a normalized filter, so that it selects renamed modules as it did by their former paths.
pub(crate) fn with_renamed_modules(filter: &str) -> String {
    let mut added = Vec::new();
    for directive in filter.split(',') {
        let (target, rest) =
            directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len()));
        // A target selects all paths that begin with it. A part of it may have moved out of its reach.
        for (former, current) in RENAMED {
            if former.starts_with(target) && !current.starts_with(target) {
                added.push((target.len(), format!("{current}{rest}")));
            }
        }
        let inside = RENAMED.iter().find_map(|(former, current)| {
            let inner = directive.strip_prefix(former)?.strip_prefix("::")?;
            Some((target.len(), format!("{current}::{inner}")))
        });
        added.extend(inside);
    }
    // Of two directives for the same path the last one holds, which must be the more specific one.
    added.sort_by_key(|(target_len, _)| *target_len);
    let mut directives: Vec<&str> = added.iter().map(|(_, text)| text.as_str()).collect();
    directives.push(filter);
    directives.join(",")
}

fn level(name: &str) -> Option<LevelFilter> {
    match name.to_ascii_lowercase().as_str() {
        "" => None,
        "none" | "silent" => Some(LevelFilter::OFF),
        "err" | "fatal" | "critical" => Some(LevelFilter::ERROR),
        "warning" => Some(LevelFilter::WARN),
        "information" | "notice" => Some(LevelFilter::INFO),
        name => name.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_always_have_a_general_level() {
        for (typed, expected) in [
            ("WARNING", "warn"),
            ("off", "off"),
            (" info , cairn_meta = Warning,", "info,cairn_meta=warn"),
            ("info,some_library", "info,some_library"),
            ("cairn_meta", "warn,openraft=off,cairn_meta"),
            ("level=debug", "warn,openraft=off,level=debug"),
            ("[request{a=1}]", "warn,openraft=off,[request{a=1}]"),
        ] {
            assert_eq!(normalize(typed).as_deref(), Some(expected));
        }
    }

    #[test]
    fn former_paths_select_the_renamed_modules() {
        for (filter, added) in [
            ("info,cairn=debug,cairn_meta=off", ""),
            ("info,cairn_logging=debug", "cairn_request_log=debug,"),
            ("info,cairn_admin::manage=off", ""),
            ("cairn_admin::listener=off", "cairn_provisioning::api=off,"),
            (
                "cairn_admin::commands",
                "cairn_provisioning::apply,cairn_access_admin::quotas,",
            ),
            (
                "cairn_admin::alerts::sender",
                "cairn_status::alerts::sender,",
            ),
            ("cairn_admin::master_key=off", "cairn_master_key=off,"),
            (
                "info,cairn::provisioning::watch=off",
                "cairn_provisioning::run::watch=off,",
            ),
            (
                "info,cairn::replicas::voters=debug",
                "cairn_single_server::replicas::voters=debug,",
            ),
            (
                "info,cairn_admin::feeds::metrics::a",
                "cairn_admin::gauges::feeds::a,",
            ),
            ("info,cairn_log", "cairn_request_log,"),
            ("off,cairn_kms::body[a]=warn", "cairn_crypto::body[a]=warn,"),
        ] {
            assert_eq!(with_renamed_modules(filter), format!("{added}{filter}"));
        }
    }

    #[test]
    fn former_names_select_the_renamed_crates() {
        for (filter, added) in [
            ("info,cairn_client=debug", "cairn_cluster_client=debug"),
            ("cairn_client::meta=off", "cairn_cluster_client::meta=off"),
            ("cairn_machine", "cairn_single_server"),
            (
                "cairn_machine::replicas=warn",
                "cairn_single_server::replicas=warn",
            ),
            ("cairn_process=trace", "cairn_startup=trace"),
            ("cairn_process::keys[a]=off", "cairn_startup::keys[a]=off"),
            ("cairn::certificate=off", "cairn_startup::certificate=off"),
        ] {
            let extended = with_renamed_modules(filter);
            assert!(
                extended.split(',').any(|directive| directive == added),
                "{extended}"
            );
        }
    }

    #[test]
    fn unknown_levels_are_refused() {
        for typed in ["verbose", "inf,openraft=off", "info,cairn_meta=loud", "9"] {
            assert_eq!(normalize(typed), None, "{typed}");
        }
    }
}
