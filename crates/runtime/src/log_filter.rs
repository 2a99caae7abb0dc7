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
    fn unknown_levels_are_refused() {
        for typed in ["verbose", "inf,openraft=off", "info,cairn_meta=loud", "9"] {
            assert_eq!(normalize(typed), None, "{typed}");
        }
    }
}
