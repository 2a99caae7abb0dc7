//! Compares the map in `crates/README.md` with the manifests and the imports.
//!
//! The layer of a crate is one above the highest crate that it imports, so no import can point upward. A new
//! dependency that lifts a crate shows as a change of the map, where a reviewer sees it.

use std::collections::BTreeMap;

use super::{Finding, Tree};

const MAP: &str = "crates/README.md";

/// First line of the table of crates.
const HEADING: &str = "| layer | crate |";

/// Crates for tests and developers, outside the layers. Product crates must not depend on them, except that
/// their tests may use `testkit`.
const TOOLS: &[&str] = &["testkit", "xtask"];

/// Crates that the tests of every crate may use.
const TEST_SUPPORT: &[&str] = &["testkit", "dev-tests"];

/// Dependency tables of a manifest, and whether they only affect tests.
const TABLES: &[(&str, bool)] = &[
    ("dependencies", false),
    ("build-dependencies", false),
    ("dev-dependencies", true),
];

/// Row of the table of crates.
struct Row {
    layer: u8,
    /// Line number in the map, from 1.
    line: usize,
}

/// Checks the map, and every manifest under `crates/`.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let map = tree.file(MAP).map_or("", |map| &map.text);
    let rows = rows(map);
    let folders = tree.crate_folders();
    let mut found = Vec::new();
    for (folder, row) in &rows {
        if !folders.contains(folder) {
            let message = format!("there is no crate {folder}");
            found.push(Finding::at_line(MAP, row.line, message));
        }
    }
    for folder in folders {
        let path = format!("crates/{folder}/Cargo.toml");
        let text = tree.file(&path).map(|file| file.text.as_str());
        let messages = match text.map(str::parse::<toml::Table>) {
            None => vec!["missing: every folder under crates/ is a crate".to_owned()],
            Some(Err(error)) => {
                vec![format!("not a manifest: {}", error.message())]
            }
            Some(Ok(manifest)) => {
                let mut messages = check_package(folder, &manifest);
                if !TOOLS.contains(&folder) {
                    messages.extend(check_dependencies(tree, &rows, folder, &manifest));
                }
                messages
            }
        };
        let at_manifest = |message| Finding::at(&path, message);
        found.extend(messages.into_iter().map(at_manifest));
    }
    found
}

/// Reads the table of crates, by folder. An empty first cell repeats the layer of the row above.
fn rows(map: &str) -> BTreeMap<&str, Row> {
    let lines = map.lines().zip(1..);
    let table = lines
        .skip_while(|(text, _)| !text.starts_with(HEADING))
        .take_while(|(text, _)| text.starts_with('|'));
    let mut rows = BTreeMap::new();
    let mut layer = None;
    for (text, line) in table {
        let cells: Vec<_> = text.splitn(4, '|').map(str::trim).collect();
        let [_, number, name, _] = cells[..] else {
            continue;
        };
        if !number.is_empty() {
            layer = number.parse().ok();
        }
        if let Some(layer) = layer {
            rows.insert(name.trim_matches('`'), Row { layer, line });
        }
    }
    rows
}

fn check_package(folder: &str, manifest: &toml::Table) -> Vec<String> {
    let mut found = Vec::new();
    let value = |table, key| manifest.get(table).and_then(|table| table.get(key));
    let name = value("package", "name").and_then(toml::Value::as_str);
    if name != Some(&format!("cairn-{folder}")) {
        found.push(format!(
            "the package in crates/{folder} must be named cairn-{folder}"
        ));
    }
    if value("lints", "workspace").and_then(toml::Value::as_bool) != Some(true) {
        found.push(
            "needs `[lints] workspace = true`, which enables the lints of the workspace".to_owned(),
        );
    }
    found
}

/// Checks that a product crate imports its dependencies, and that the map has it directly above the highest one.
fn check_dependencies(
    tree: &Tree,
    rows: &BTreeMap<&str, Row>,
    folder: &str,
    manifest: &toml::Table,
) -> Vec<String> {
    let Some(own) = rows.get(folder) else {
        return vec![format!("crate {folder} is missing in the table of {MAP}")];
    };
    let mut found = Vec::new();
    let mut highest = None;
    for (dependency, is_dev) in cairn_dependencies(manifest) {
        if is_dev && TEST_SUPPORT.contains(&dependency.as_str()) {
            continue;
        }
        let Some(row) = rows.get(dependency.as_str()) else {
            found.push(format!("{folder} uses {dependency}, which has no layer"));
            continue;
        };
        if !is_imported(tree, folder, &dependency) {
            found.push(format!("{folder} does not import {dependency}: remove it"));
        } else if !is_dev {
            highest = highest.max(Some((row.layer, dependency)));
        } else if row.layer > own.layer {
            found.push(format!(
                "the tests of {folder} use {dependency}: tests may use testkit, dev-tests and crates on layer {} or below",
                own.layer
            ));
        }
    }
    match highest {
        Some((layer, dependency)) if own.layer != layer + 1 => found.push(format!(
            "{folder} uses {dependency} on layer {layer}, so it belongs on layer {}, but {MAP} has it on {}",
            layer + 1,
            own.layer
        )),
        None if own.layer != 0 => found.push(format!(
            "{folder} uses no crate, so it belongs on layer 0, but {MAP} has it on {}",
            own.layer
        )),
        _ => {}
    }
    found
}

/// Whether the code of the crate in `folder` names the crate in the folder `dependency`, or its build script does
/// for the code that it generates.
fn is_imported(tree: &Tree, folder: &str, dependency: &str) -> bool {
    let name = format!("cairn_{}", dependency.replace('-', "_"));
    let script = tree.file(&format!("crates/{folder}/build.rs"));
    if script.is_some_and(|script| script.text.contains(&name)) {
        return true;
    }
    let mut sources = tree.rust().filter(|(file, source)| {
        file.crate_folder() == Some(folder) && source.code().contains(&name)
    });
    sources.any(|(_, source)| source.tokens().iter().any(|token| token.text == name))
}

/// Returns the folders of all `cairn-*` dependencies in a manifest, including renamed and target-specific
/// ones. The flag is true for dependencies that only tests use.
fn cairn_dependencies(manifest: &toml::Table) -> Vec<(String, bool)> {
    let targets = manifest.get("target").and_then(toml::Value::as_table);
    let per_target = targets
        .into_iter()
        .flat_map(toml::Table::values)
        .filter_map(toml::Value::as_table);
    let mut found = Vec::new();
    for scope in std::iter::once(manifest).chain(per_target) {
        for (table, is_dev) in TABLES {
            let dependencies = scope.get(*table).and_then(toml::Value::as_table);
            for (key, value) in dependencies.into_iter().flatten() {
                let package = value
                    .get("package")
                    .and_then(toml::Value::as_str)
                    .unwrap_or(key);
                found.extend(
                    package
                        .strip_prefix("cairn-")
                        .map(|folder| (folder.to_owned(), *is_dev)),
                );
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a tree of `types` and `engine`, and `s3` with this row, these tables in its manifest, and this code.
    fn findings(row: &str, tables: &str, code: &str) -> Vec<String> {
        let manifest = |folder: &str, tables: &str| {
            format!("[package]\nname = \"cairn-{folder}\"\n[lints]\nworkspace = true\n{tables}")
        };
        let map = format!(
            "{HEADING} subject |\n|---|---|---|\n| 0 | `types` | ids |\n| 1 | `engine` | data |\n{row}\n\
             | – | `testkit` | tests |"
        );
        let tree = Tree::made_of(&[
            (MAP, &map),
            ("crates/engine/Cargo.toml", &manifest("engine", USES_TYPES)),
            ("crates/engine/src/lib.rs", "use cairn_types::Id;"),
            ("crates/s3/Cargo.toml", &manifest("s3", tables)),
            ("crates/s3/src/route/path.rs", code),
            ("crates/types/Cargo.toml", &manifest("types", "")),
        ]);
        check(&tree).iter().map(ToString::to_string).collect()
    }

    const USES_TYPES: &str = "[dependencies]\ncairn-types.workspace = true";
    const IMPORTS: &str = "use cairn_engine::Engine; use cairn_types::Id;";

    #[track_caller]
    fn assert_finds(found: &[String], part: &str) {
        assert!(found.len() == 1 && found[0].contains(part), "{found:?}");
    }

    #[test]
    fn crate_lies_directly_above_its_highest_dependency() {
        assert!(findings("| | `s3` | HTTP |", USES_TYPES, IMPORTS).is_empty());
        let too_high = findings("| 2 | `s3` | HTTP |", USES_TYPES, IMPORTS);
        assert_finds(&too_high, "belongs on layer 1");
        assert_finds(&findings("| | `s3` | HTTP |", "", ""), "belongs on layer 0");
    }

    #[test]
    fn upward_dependency_is_found_in_every_table() {
        for tables in [
            "[dependencies]\ncairn-engine.workspace = true",
            "[build-dependencies]\ncairn-engine.workspace = true",
            "[target.'cfg(unix)'.dependencies]\ncairn-engine.workspace = true",
        ] {
            let found = findings("| 0 | `s3` | HTTP |", tables, IMPORTS);
            assert_finds(&found, "s3 uses engine on layer 1");
        }
    }

    #[test]
    fn dependency_without_an_import_is_found() {
        let code = "// cairn_types\nuse cairn_types_of_others::Id;";
        let found = findings("| 0 | `s3` | HTTP |", USES_TYPES, code);
        assert_finds(&found, "does not import types");
    }

    #[test]
    fn tests_may_use_testkit_and_crates_up_to_their_own_layer() {
        let using = |table: &str, folder: &str| {
            let tables = format!("[{table}]\ncairn-{folder}.workspace = true");
            findings("| 0 | `s3` | HTTP |", &tables, IMPORTS)
        };
        assert!(using("dev-dependencies", "testkit").is_empty());
        assert!(using("dev-dependencies", "types").is_empty());
        assert_finds(&using("dev-dependencies", "engine"), "the tests of s3");
        assert_finds(&using("dependencies", "testkit"), "has no layer");
    }

    #[test]
    fn map_names_exactly_the_crates() {
        assert_finds(&findings("", "", ""), "s3 is missing in the table");
        let gone = "| 0 | `s3` | HTTP |\n| | `gone` | nothing |";
        assert_finds(&findings(gone, "", ""), "no crate gone");
    }

    #[test]
    fn missing_manifest_wrong_name_and_missing_lints_are_found() {
        let without = Tree::made_of(&[("crates/xtask/src/lib.rs", "")]);
        assert_eq!(check(&without).len(), 1);

        let wrong = Tree::made_of(&[("crates/xtask/Cargo.toml", "[package]\nname = \"xtask\"")]);
        assert_eq!(check(&wrong).len(), 2);
    }
}
