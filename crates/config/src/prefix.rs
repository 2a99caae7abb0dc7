//! Warnings about prefixes of keys that were probably meant as a path, a pattern, a URL or a variable.
//!
//! A key may contain any character, so such a prefix is never refused or corrected.

/// Returns a sentence, without a full stop, if a prefix or a folder probably matches none of the keys that were meant.
pub fn warning(prefix: &str) -> Option<String> {
    let reason = if has_variable(prefix) {
        "variables are not expanded, so write the value".to_owned()
    } else if let Some(path) = prefix.strip_prefix("s3://") {
        let inside = path.split_once('/').map_or("", |(_, inside)| inside);
        format!("keys do not include their bucket, so {}", advice(inside))
    } else if let Some((start, _)) = prefix.split_once('*') {
        format!("* is no wildcard, so {}", advice(start))
    } else if prefix.starts_with('/') || prefix.starts_with("./") {
        format!("keys rarely begin with / or ./, so {}", advice(prefix))
    } else if prefix.trim() != prefix {
        "the spaces around it count".to_owned()
    } else {
        return None;
    };
    Some(format!(
        "the prefix {prefix:?} matches only keys that begin with exactly this text: {reason}"
    ))
}

/// Whether a text has a variable of a shell or a template, such as `${TMP}`, `$TMP` or `{{ .tmp }}`.
fn has_variable(prefix: &str) -> bool {
    let is_name = |rest: &str| {
        rest.starts_with(|first: char| first.is_ascii_uppercase() || "{(".contains(first))
    };
    prefix.contains("{{") || prefix.split('$').skip(1).any(is_name)
}

/// Proposes the prefix that was probably meant. Never proposes the empty one, with which a rule would delete all
/// objects.
fn advice(path: &str) -> String {
    let start = path.split('*').next().unwrap_or_default();
    match start.trim_start_matches("./").trim_start_matches('/') {
        "" => "write the start of the keys, such as \"logs/\"".to_owned(),
        meant => format!("you may mean {meant:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_patterns_urls_and_variables_draw_a_warning() {
        for (prefix, part) in [
            ("/old/", "you may mean \"old/\""),
            ("./old/", "you may mean \"old/\""),
            ("old/*", "you may mean \"old/\""),
            ("s3://photos/old/*", "you may mean \"old/\""),
            ("*.tmp", "write the start"),
            ("${TMP}", "not expanded"),
            ("home/$USER/", "not expanded"),
            ("old/ ", "spaces"),
        ] {
            let warning = warning(prefix).expect(prefix);
            assert!(warning.contains(part), "{warning}");
        }
        for prefix in ["", "old/", "old", ".cache/", "my files/", "prices in $/"] {
            assert_eq!(warning(prefix), None);
        }
    }
}
