//! Compares the list of modules in each crate's `lib.rs` with the modules that the file declares.
//!
//! The list is the section `# Modules` of the crate's comment. Each of its items begins with the
//! name of one module in backticks. Modules that only the crate's unit tests compile are left out.

use std::collections::BTreeSet;

use super::source::Source;
use super::{Finding, Tree};

const HEADING: &str = "//! # Modules";

/// A module's name, in a declaration or in the list.
struct Mention<'a> {
    name: &'a str,
    /// Line number, from 1.
    line: usize,
}

/// Checks the `lib.rs` of every crate.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for (file, source) in tree.rust() {
        let library = file
            .crate_folder()
            .map(|folder| format!("crates/{folder}/src/lib.rs"));
        if library.as_ref() == Some(&file.path) {
            found.extend(differences(&file.path, source));
        }
    }
    found
}

fn differences(path: &str, source: &Source) -> Vec<Finding> {
    let modules = declared(source);
    let mut names = BTreeSet::new();
    let mut found = Vec::new();
    for Mention { name, line } in listed(source) {
        if !modules.iter().any(|module| module.name == name) {
            let message = format!("`{name}` is not a module of this crate: remove its item");
            found.push(Finding::at_line(path, line, message));
        } else if !names.insert(name) {
            let message = format!("`{name}` is listed twice: merge its items");
            found.push(Finding::at_line(path, line, message));
        }
    }
    for Mention { name, line } in modules {
        if !names.contains(name) {
            let message = format!("`{name}` is not listed: describe its job under `{HEADING}`");
            found.push(Finding::at_line(path, line, message));
        }
    }
    found
}

/// Returns the name that opens each item of the list.
fn listed(source: &Source) -> Vec<Mention<'_>> {
    let lines = source.comments().lines().zip(1..);
    lines
        .skip_while(|(text, _)| *text != HEADING)
        .skip(1)
        .take_while(|(text, _)| text.starts_with("//!") && !text.starts_with("//! # "))
        .filter_map(|(text, line)| {
            let (name, _) = text.strip_prefix("//! - `")?.split_once('`')?;
            Some(Mention { name, line })
        })
        .collect()
}

/// Returns the top-level modules, except those under `#[cfg(test)]`.
///
/// Relies on rustfmt, which indents every line inside an item.
fn declared(source: &Source) -> Vec<Mention<'_>> {
    let mut modules = Vec::new();
    let mut is_test_item = false;
    for (text, line) in source.code().lines().zip(1..) {
        if text.starts_with("#[cfg(test)]") {
            is_test_item = true;
        } else if text.starts_with(char::is_alphabetic) {
            if !is_test_item {
                modules.extend(module_name(text).map(|name| Mention { name, line }));
            }
            is_test_item = false;
        }
    }
    modules
}

/// Returns the name in a line such as `pub mod route;` or `mod proto {`.
fn module_name(line: &str) -> Option<&str> {
    let mut words = line.split([' ', ';']);
    let keyword = words.find(|word| !word.starts_with("pub"))?;
    words.next().filter(|_| keyword == "mod")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a `lib.rs` whose list begins in line 3, and whose code follows the list.
    fn findings(list: &str, code: &str) -> Vec<String> {
        let text = format!("//! Subject.\n{HEADING}\n{list}\n{code}");
        let tree = Tree::made_of(&[("crates/a/src/lib.rs", &text)]);
        check(&tree).iter().map(ToString::to_string).collect()
    }

    #[track_caller]
    fn assert_finds(found: &[String], part: &str) {
        assert!(found.len() == 1 && found[0].contains(part), "{found:?}");
    }

    const ROUTE: &str = "//! - `route` finds the operation.";

    #[test]
    fn list_may_have_groups_and_wrapped_items() {
        let list = "//! Requests:\n//!\n//! - `route` finds the\n//!   `Operation`.\n//!\n\
                    //! Formats:\n//!\n//! - `xml` parses documents for `input`.";

        assert!(findings(list, "mod route;\npub mod xml;").is_empty());
    }

    #[test]
    fn unlisted_module_is_found_in_every_form() {
        for code in [
            "mod xml;",
            "pub mod xml;",
            "pub(crate) mod xml;",
            "pub mod xml {\n    pub mod nested {}\n}",
            "#[cfg(feature = \"xml\")]\nmod xml;",
            "#[cfg(test)]\nuse a::b;\nmod xml;",
        ] {
            let found = findings(ROUTE, &format!("mod route;\n{code}"));
            assert_finds(&found, "`xml` is not listed");
        }
    }

    #[test]
    fn item_without_a_module_is_found() {
        let found = findings(ROUTE, "// mod route;\npub use route::Route;");

        assert_finds(&found, "lib.rs:3: `route` is not a module");
    }

    #[test]
    fn repeated_item_is_found() {
        let found = findings(&format!("{ROUTE}\n{ROUTE}"), "mod route;");

        assert_finds(&found, "lib.rs:4: `route` is listed twice");
    }

    #[test]
    fn modules_of_unit_tests_need_no_item() {
        let code = "#[cfg(test)]\n#[expect(\n    dead_code\n)]\nmod fixture;\nmod route;\n\
                    #[cfg(test)]\nmod tests {\n}";

        assert!(findings(ROUTE, code).is_empty());
    }

    #[test]
    fn items_outside_the_section_do_not_count() {
        for text in [
            format!("{ROUTE}\nmod route;"),
            format!("{HEADING}\n//! # Guarantees\n{ROUTE}\nmod route;"),
        ] {
            let tree = Tree::made_of(&[("crates/a/src/lib.rs", &text)]);
            assert_eq!(check(&tree).len(), 1, "{text}");
        }
    }

    #[test]
    fn only_the_libraries_of_crates_need_a_list() {
        for path in ["crates/a/src/route.rs", "tests/dev/src/lib.rs"] {
            assert!(check(&Tree::made_of(&[(path, "mod path;")])).is_empty());
        }
    }
}
