//! Limits circles of files: sets of files that all import each other, directly or through others. No file of a circle
//! can be understood without the rest.
//!
//! A path counts as an import of the last module that it names, so a re-export links its users to the module that has
//! it, and that module to the definition. Tests are left out.

use std::collections::{BTreeMap, BTreeSet};

use super::source::Source;
use super::{Finding, Tree};

/// Folders of the crates whose circles are limited.
const CRATES: &[&str] = &["backup"];

/// Maximum number of files in a circle, which is enough for a type with its methods in a few files.
const CIRCLE_LEN_MAX: usize = 4;

/// Path of a module below the root of its crate.
type Module<'a> = Vec<&'a str>;

/// Checks the crates in `CRATES`.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let check_crate = |folder| check_folder(tree, &format!("crates/{folder}/src/"));
    CRATES.iter().flat_map(check_crate).collect()
}

fn check_folder(tree: &Tree, folder: &str) -> Vec<Finding> {
    let mut names = BTreeMap::new();
    let mut sources = Vec::new();
    for (file, source) in tree.rust().filter(|(file, _)| !file.is_test()) {
        if let Some(name) = file.path.strip_prefix(folder) {
            names.insert(module_of(name), name);
            sources.push((name, source));
        }
    }
    let imports: BTreeMap<&str, BTreeSet<&str>> = sources
        .into_iter()
        .map(|(name, source)| (name, imported_files(name, source, &names)))
        .collect();
    let reached: BTreeMap<&str, BTreeSet<&str>> = imports
        .keys()
        .map(|name| (*name, reachable_files(name, &imports)))
        .collect();
    let mut found = Vec::new();
    for (name, others) in &reached {
        let leads_back = |other: &&str| reached.get(other).is_some_and(|next| next.contains(name));
        let circle: Vec<&str> = others.iter().copied().filter(leads_back).collect();
        if circle.len() > CIRCLE_LEN_MAX && circle.first() == Some(name) {
            let message = format!(
                "{} files import each other in a circle, but at most {CIRCLE_LEN_MAX} may: move what they share \
                 into a file that imports none of them ({})",
                circle.len(),
                circle.join(", ")
            );
            found.push(Finding::at(&format!("{folder}{name}"), message));
        }
    }
    found
}

/// Returns the module of a file whose name is relative to `src`.
fn module_of(name: &str) -> Module<'_> {
    match name.trim_end_matches(".rs") {
        "lib" => Vec::new(),
        path => path.split('/').collect(),
    }
}

/// Returns the files that the paths in the file `name` lead to. `names` has the file of each module.
fn imported_files<'a>(
    name: &'a str,
    source: &'a Source,
    names: &BTreeMap<Module<'a>, &'a str>,
) -> BTreeSet<&'a str> {
    let mut files = BTreeSet::new();
    let mut last_words = ["", ""];
    for path in source.paths() {
        // `pub(in crate::a)` imports nothing, and neither does `mod a;`.
        let is_import = last_words != ["pub", "in"] && path.segments.len() > 1;
        let [_, last_word] = last_words;
        last_words = [last_word, path.segments.first().copied().unwrap_or("")];
        if !is_import || source.is_test_line(path.line) {
            continue;
        }
        let mut module = module_of(name);
        for segment in path.segments {
            match segment {
                "crate" => module.clear(),
                "super" => module.truncate(module.len().saturating_sub(1)),
                "self" => {}
                _ => {
                    module.push(segment);
                    if !names.contains_key(&module) {
                        module.pop();
                        break;
                    }
                }
            }
        }
        files.extend(names.get(&module).copied());
    }
    files
}

/// Returns the files that one or more imports lead to from the file `name`.
fn reachable_files<'a>(
    name: &'a str,
    imports: &BTreeMap<&'a str, BTreeSet<&'a str>>,
) -> BTreeSet<&'a str> {
    let mut reached = BTreeSet::new();
    let mut pending = vec![name];
    while let Some(file) = pending.pop() {
        for &next in imports.get(file).into_iter().flatten() {
            if reached.insert(next) {
                pending.push(next);
            }
        }
    }
    reached
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a chain of imports from `a.rs` to `d.rs`, and on to `e.rs`, which has the code `last`.
    fn findings(last: &str) -> Vec<String> {
        let tree = Tree::made_of(&[
            ("crates/backup/src/lib.rs", "mod a; mod d; mod e;"),
            (
                "crates/backup/src/a.rs",
                "mod b; mod c; pub use self::b::B;",
            ),
            ("crates/backup/src/a/b.rs", "use super::{c::C, A};"),
            ("crates/backup/src/a/c.rs", "fn f() { crate::d::run() }"),
            ("crates/backup/src/d.rs", "use crate::e;"),
            ("crates/backup/src/e.rs", last),
        ]);
        check(&tree).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn circle_of_five_files_is_reported_once_with_its_files() {
        for last in ["use crate::a::A;", "use super::a::b::B as Other;"] {
            let found = findings(last);
            assert_eq!(found.len(), 1, "{last}");
            assert!(found[0].starts_with("crates/backup/src/a.rs: 5 files"));
            assert!(found[0].ends_with("(a.rs, a/b.rs, a/c.rs, d.rs, e.rs)"));
        }
    }

    #[test]
    fn circle_of_four_files_is_allowed() {
        let tree = Tree::made_of(&[
            ("crates/backup/src/a.rs", "use crate::b::B;"),
            ("crates/backup/src/b.rs", "use crate::c::C;"),
            ("crates/backup/src/c.rs", "use crate::d::D;"),
            ("crates/backup/src/d.rs", "use crate::a::A;"),
            ("crates/backup/src/e.rs", "use crate::a::A;"),
        ]);
        assert!(check(&tree).is_empty());
    }

    #[test]
    fn tests_comments_visibilities_and_other_crates_close_no_circle() {
        for last in [
            "#[cfg(test)]\nmod tests {\n    use crate::a::A;\n}",
            "/// See [`crate::a::A`].",
            "pub(in crate::a) fn f() {}",
            "use other::a::A;",
        ] {
            assert!(findings(last).is_empty(), "{last}");
        }
    }
}
