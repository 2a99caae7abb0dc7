//! Expands ranges in the paths of data directories: `/mnt/disk{1...4}` stands for four directories.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use anyhow::{Result, bail, ensure};

/// Maximum number of directories that one path may stand for.
const COUNT_MAX: usize = 256;

/// A path, split around its first range.
struct Pattern<'a> {
    before: &'a str,
    numbers: RangeInclusive<u32>,
    /// Minimum number of digits. It is more than 1 if the range begins with a leading zero, as in `{01...16}`.
    width: usize,
    after: &'a str,
}

/// Expands the ranges in all paths. A path that exists exactly as typed is kept, because data may already be stored
/// there. Blocks.
///
/// # Errors
/// When a range is descending or too large.
pub fn expand_all(paths: &[PathBuf]) -> Result<Vec<PathBuf>> {
    let mut directories = Vec::new();
    for path in paths {
        match path.to_str() {
            // The directory of a plain path may hang.
            Some(typed) if typed.contains('{') && !path.exists() => {
                directories.extend(expand(typed)?.into_iter().map(PathBuf::from));
            }
            _ => directories.push(path.clone()),
        }
    }
    Ok(directories)
}

/// Expands the ranges in all paths, even in those that exist as typed.
///
/// # Errors
/// When a range is descending or too large, or a path is a URL, with which MinIO names another machine.
pub(crate) fn expand_all_as_minio(paths: &[PathBuf]) -> Result<Vec<PathBuf>> {
    let mut directories = Vec::new();
    for path in paths {
        match path.to_str() {
            Some(url) if url.contains("://") => bail!(
                "{url} is a URL, but `cairn dev` runs on one machine: give it the paths of local directories"
            ),
            Some(typed) => directories.extend(expand(typed)?.into_iter().map(PathBuf::from)),
            None => directories.push(path.clone()),
        }
    }
    Ok(directories)
}

fn expand(typed: &str) -> Result<Vec<String>> {
    let mut paths = vec![String::new()];
    let mut rest = typed;
    while let Some(Pattern {
        before,
        numbers,
        width,
        after,
    }) = Pattern::find(rest)
    {
        ensure!(
            !numbers.is_empty(),
            "the range in {typed} must begin with its lower number"
        );
        let count = numbers.clone().take(COUNT_MAX + 1).count() * paths.len();
        ensure!(
            count <= COUNT_MAX,
            "{typed} stands for more than {COUNT_MAX} directories"
        );
        let extend = |path: String| {
            numbers
                .clone()
                .map(move |number| format!("{path}{before}{number:0width$}"))
        };
        paths = paths.into_iter().flat_map(extend).collect();
        rest = after;
    }
    Ok(paths.into_iter().map(|path| path + rest).collect())
}

impl<'a> Pattern<'a> {
    fn find(text: &'a str) -> Option<Self> {
        text.match_indices('{').find_map(|(offset, _)| {
            let (before, range) = text.split_at(offset);
            let (range, after) = range.strip_prefix('{')?.split_once('}')?;
            let (first, last) = range.split_once("...")?;
            Some(Self {
                before,
                numbers: first.parse().ok()?..=last.parse().ok()?,
                width: if first.starts_with('0') {
                    first.len()
                } else {
                    1
                },
                after,
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_expanded_and_other_braces_are_kept() {
        for (typed, expected) in [
            ("/data", "/data"),
            ("/d{0...2}", "/d0 /d1 /d2"),
            ("{09...10}/x", "09/x 10/x"),
            ("{1...2}-{9...10}", "1-9 1-10 2-9 2-10"),
            ("{a}{1..2}{3...3}", "{a}{1..2}3"),
        ] {
            assert_eq!(expand(typed).unwrap().join(" "), expected);
        }
        for wrong in ["{2...1}", "{0...4000000000}", "{1...20}{1...20}"] {
            assert!(expand(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn existing_directory_with_a_range_in_its_name_is_expanded_only_in_drop_in_mode() {
        let root = tempfile::tempdir().unwrap();
        let paths = [root.path().join("d{1...2}")];
        assert_eq!(expand_all(&paths).unwrap().len(), 2);
        std::fs::create_dir(&paths[0]).unwrap();
        assert_eq!(expand_all(&paths).unwrap(), paths);
        assert_eq!(expand_all_as_minio(&paths).unwrap().len(), 2);
    }
}
