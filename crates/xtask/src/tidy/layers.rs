//! Allowed dependencies between crates: from higher layers to lower ones.

use super::{Finding, Tree};

/// One crate of the architecture.
struct Crate {
    folder: &'static str,
    /// Layer number; 0 is the lowest. Tests may use all crates on the same layer or below.
    layer: u8,
    /// Crates allowed in `[dependencies]`.
    may_use: &'static [&'static str],
}

/// Layers of the architecture, lowest first. Change this table and the map in `crates/README.md` together.
const LAYERS: &[Crate] = &[
    Crate {
        folder: "types",
        layer: 0,
        may_use: &[],
    },
    Crate {
        folder: "runtime",
        layer: 0,
        may_use: &["types"],
    },
    Crate {
        folder: "md5",
        layer: 1,
        may_use: &[],
    },
    Crate {
        folder: "erasure",
        layer: 1,
        may_use: &["types"],
    },
    Crate {
        folder: "compute",
        layer: 1,
        may_use: &[],
    },
    Crate {
        folder: "policy",
        layer: 1,
        may_use: &["types"],
    },
    Crate {
        folder: "crypto",
        layer: 1,
        may_use: &["types", "runtime"],
    },
    Crate {
        folder: "lifecycle",
        layer: 1,
        may_use: &["types"],
    },
    // Protobuf messages shared by the Raft log, the metadata tables and the network.
    Crate {
        folder: "schema",
        layer: 1,
        may_use: &["types", "policy", "erasure"],
    },
    Crate {
        folder: "s3",
        layer: 2,
        may_use: &["lifecycle", "types", "policy"],
    },
    Crate {
        folder: "rpc",
        layer: 2,
        may_use: &["compute", "types", "policy", "runtime", "schema"],
    },
    Crate {
        folder: "catalog",
        layer: 2,
        may_use: &["types", "policy", "erasure", "schema"],
    },
    Crate {
        folder: "client",
        layer: 3,
        may_use: &["compute", "erasure", "crypto", "types", "rpc", "runtime"],
    },
    Crate {
        folder: "remote",
        layer: 3,
        may_use: &["s3", "policy", "types", "runtime"],
    },
    Crate {
        folder: "keys",
        layer: 4,
        may_use: &["client", "remote", "crypto", "types", "runtime"],
    },
    Crate {
        folder: "engine",
        layer: 4,
        may_use: &[
            "types", "client", "erasure", "md5", "crypto", "compute", "runtime",
        ],
    },
    Crate {
        folder: "census",
        layer: 4,
        may_use: &["types", "client", "erasure", "runtime"],
    },
    Crate {
        folder: "federation",
        layer: 4,
        may_use: &["remote", "types", "runtime"],
    },
    Crate {
        folder: "feed",
        layer: 4,
        may_use: &["client", "runtime", "types"],
    },
    Crate {
        folder: "targets",
        layer: 4,
        may_use: &["policy", "remote", "runtime", "s3"],
    },
    Crate {
        folder: "identity",
        layer: 5,
        may_use: &["keys", "client", "policy", "crypto", "types", "runtime"],
    },
    Crate {
        folder: "events",
        layer: 6,
        may_use: &[
            "client", "feed", "policy", "identity", "remote", "runtime", "s3", "targets", "types",
        ],
    },
    Crate {
        folder: "replication",
        layer: 6,
        may_use: &[
            "client", "engine", "feed", "policy", "keys", "crypto", "remote", "runtime", "s3",
            "types",
        ],
    },
    Crate {
        folder: "request-log",
        layer: 6,
        may_use: &["client", "feed", "runtime", "s3", "targets", "types"],
    },
    Crate {
        folder: "identity-api",
        layer: 7,
        may_use: &[
            "identity",
            "federation",
            "client",
            "s3",
            "policy",
            "types",
            "runtime",
        ],
    },
    Crate {
        folder: "minio",
        layer: 7,
        may_use: &[
            "identity", "client", "remote", "s3", "policy", "types", "runtime",
        ],
    },
    Crate {
        folder: "import",
        layer: 8,
        may_use: &[
            "client",
            "crypto",
            "engine",
            "feed",
            "keys",
            "lifecycle",
            "minio",
            "policy",
            "remote",
            "runtime",
            "s3",
            "types",
        ],
    },
    Crate {
        folder: "gateway",
        layer: 9,
        may_use: &[
            "events",
            "feed",
            "request-log",
            "replication",
            "minio",
            "identity-api",
            "identity",
            "import",
            "s3",
            "engine",
            "client",
            "policy",
            "crypto",
            "compute",
            "keys",
            "lifecycle",
            "types",
            "runtime",
        ],
    },
    Crate {
        folder: "workers",
        layer: 9,
        may_use: &[
            "engine",
            "census",
            "client",
            "erasure",
            "remote",
            "lifecycle",
            "types",
            "runtime",
        ],
    },
    Crate {
        folder: "meta",
        layer: 9,
        may_use: &["catalog", "rpc", "schema", "types", "runtime"],
    },
    Crate {
        folder: "storage",
        layer: 9,
        may_use: &[
            "rpc", "client", "erasure", "compute", "crypto", "types", "runtime",
        ],
    },
    Crate {
        folder: "admin",
        layer: 9,
        may_use: &[
            "census",
            "client",
            "crypto",
            "events",
            "identity",
            "import",
            "keys",
            "minio",
            "policy",
            "remote",
            "replication",
            "request-log",
            "runtime",
            "s3",
            "targets",
            "types",
        ],
    },
    Crate {
        folder: "console",
        layer: 10,
        may_use: &[
            "admin",
            "client",
            "federation",
            "gateway",
            "policy",
            "identity",
            "identity-api",
            "import",
            "minio",
            "crypto",
            "request-log",
            "runtime",
            "s3",
            "types",
        ],
    },
    Crate {
        folder: "config",
        layer: 10,
        may_use: &[
            "admin",
            "census",
            "engine",
            "erasure",
            "events",
            "federation",
            "identity",
            "keys",
            "lifecycle",
            "policy",
            "remote",
            "request-log",
            "runtime",
            "s3",
            "targets",
            "types",
        ],
    },
    Crate {
        folder: "cli",
        layer: 10,
        may_use: &[
            "admin",
            "census",
            "config",
            "import",
            "keys",
            "minio",
            "policy",
            "replication",
            "rpc",
            "runtime",
            "s3",
            "types",
        ],
    },
    Crate {
        folder: "disk-backup",
        layer: 10,
        may_use: &[
            "client", "crypto", "erasure", "meta", "rpc", "runtime", "storage", "types",
        ],
    },
    Crate {
        folder: "full-backup",
        layer: 10,
        may_use: &["client", "crypto", "engine", "meta", "runtime", "types"],
    },
    Crate {
        folder: "server",
        layer: 11,
        may_use: &[
            "admin",
            "census",
            "cli",
            "client",
            "compute",
            "config",
            "console",
            "crypto",
            "disk-backup",
            "full-backup",
            "engine",
            "erasure",
            "events",
            "federation",
            "feed",
            "gateway",
            "identity",
            "identity-api",
            "import",
            "keys",
            "lifecycle",
            "md5",
            "meta",
            "minio",
            "policy",
            "remote",
            "replication",
            "request-log",
            "rpc",
            "runtime",
            "s3",
            "storage",
            "targets",
            "types",
            "workers",
        ],
    },
];

/// Crates for tests and developers, outside the layers. Product crates must not depend on them, except that
/// their tests may use `testkit`.
const TOOLS: &[&str] = &["testkit", "xtask"];

/// Dependency tables of a manifest, and whether they only affect tests.
const TABLES: &[(&str, bool)] = &[
    ("dependencies", false),
    ("build-dependencies", false),
    ("dev-dependencies", true),
];

/// Checks every manifest under `crates/`.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for folder in tree.crate_folders() {
        let path = format!("crates/{folder}/Cargo.toml");
        let Some(file) = tree.file(&path) else {
            found.push(Finding::at(
                &path,
                "missing: every folder under crates/ is a crate".to_owned(),
            ));
            continue;
        };
        match file.text.parse::<toml::Table>() {
            Ok(manifest) => found.extend(check_manifest(&path, folder, &manifest)),
            Err(error) => found.push(Finding::at(
                &path,
                format!("not a manifest: {}", error.message()),
            )),
        }
    }
    found
}

fn check_manifest(path: &str, folder: &str, manifest: &toml::Table) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut report = |message: String| found.push(Finding::at(path, message));
    let name = manifest
        .get("package")
        .and_then(|package| package.get("name"))
        .and_then(toml::Value::as_str);
    if name != Some(&format!("cairn-{folder}")) {
        report(format!(
            "the package in crates/{folder} must be named cairn-{folder}"
        ));
    }
    let lints = manifest
        .get("lints")
        .and_then(|lints| lints.get("workspace"))
        .and_then(toml::Value::as_bool);
    if lints != Some(true) {
        report(
            "needs `[lints] workspace = true`, which enables the lints of the workspace".to_owned(),
        );
    }
    let owner = LAYERS.iter().find(|row| row.folder == folder);
    if owner.is_none() && !TOOLS.contains(&folder) {
        report(format!(
            "crate {folder} is missing in the layer table (crates/xtask/src/tidy/layers.rs)"
        ));
    }
    if let Some(owner) = owner {
        for (dependency, is_dev) in cairn_dependencies(manifest) {
            if !is_allowed(owner, &dependency, is_dev) {
                report(refusal(owner, &dependency, is_dev));
            }
        }
    }
    found
}

fn is_allowed(owner: &Crate, dependency: &str, is_dev: bool) -> bool {
    let is_below = || {
        LAYERS
            .iter()
            .any(|row| row.folder == dependency && row.layer <= owner.layer)
    };
    let is_test_support = matches!(dependency, "testkit" | "dev-tests");
    owner.may_use.contains(&dependency) || (is_dev && (is_test_support || is_below()))
}

fn refusal(owner: &Crate, dependency: &str, is_dev: bool) -> String {
    let folder = owner.folder;
    if is_dev {
        return format!(
            "the tests of {folder} use {dependency}: tests may use testkit, dev-tests and crates on layer {} or below",
            owner.layer
        );
    }
    let allowed = if owner.may_use.is_empty() {
        "no crate".to_owned()
    } else {
        owner.may_use.join(", ")
    };
    format!("{folder} uses {dependency}: it may use {allowed} (see the layer table)")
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

    /// Checks a manifest of `crates/<folder>` that ends with `tables`.
    fn findings(folder: &str, tables: &str) -> Vec<String> {
        let manifest =
            format!("[package]\nname = \"cairn-{folder}\"\n[lints]\nworkspace = true\n{tables}");
        let tree = Tree::made_of(&[(&format!("crates/{folder}/Cargo.toml"), &manifest)]);
        check(&tree).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn layer_table_has_no_upward_dependency() {
        for row in LAYERS {
            for used in row.may_use {
                let below = LAYERS.iter().find(|other| other.folder == *used).unwrap();
                assert!(below.layer <= row.layer, "{} uses {used}", row.folder);
            }
        }
    }

    #[test]
    fn allowed_dependencies_pass() {
        assert!(
            findings(
                "engine",
                "[dependencies]\ncairn-client.workspace = true\nbytes.workspace = true"
            )
            .is_empty()
        );
        assert!(findings("testkit", "[dependencies]\ncairn-server.workspace = true").is_empty());
    }

    #[test]
    fn forbidden_dependency_is_found() {
        let found = findings("engine", "[dependencies]\ncairn-s3.workspace = true");

        assert_eq!(found.len(), 1);
        assert!(
            found[0]
                .starts_with("crates/engine/Cargo.toml: engine uses s3: it may use types, client"),
            "{found:?}"
        );
    }

    #[test]
    fn forbidden_build_target_and_renamed_dependencies_are_found() {
        assert_eq!(
            findings(
                "types",
                "[build-dependencies]\ncairn-runtime.workspace = true"
            )
            .len(),
            1
        );
        assert_eq!(
            findings(
                "types",
                "[target.'cfg(unix)'.dependencies]\ncairn-runtime.workspace = true"
            )
            .len(),
            1
        );
        assert_eq!(
            findings(
                "types",
                "[dependencies]\nclock = { package = \"cairn-runtime\", path = \"x\" }"
            )
            .len(),
            1
        );
    }

    #[test]
    fn tests_may_use_testkit_and_crates_up_to_their_own_layer() {
        assert!(findings("s3", "[dev-dependencies]\ncairn-testkit.workspace = true").is_empty());
        assert!(findings("s3", "[dev-dependencies]\ncairn-catalog.workspace = true").is_empty());
        assert_eq!(
            findings("s3", "[dev-dependencies]\ncairn-gateway.workspace = true").len(),
            1
        );
    }

    #[test]
    fn product_crate_must_not_depend_on_testkit() {
        assert_eq!(
            findings("server", "[dependencies]\ncairn-testkit.workspace = true").len(),
            1
        );
    }

    #[test]
    fn crate_without_a_layer_is_found() {
        assert!(findings("helpers", "")[0].contains("missing in the layer table"));
    }

    #[test]
    fn missing_manifest_wrong_name_and_missing_lints_are_found() {
        let without = Tree::made_of(&[("crates/types/src/lib.rs", "")]);
        assert_eq!(check(&without).len(), 1);

        let wrong = Tree::made_of(&[("crates/types/Cargo.toml", "[package]\nname = \"types\"")]);
        assert_eq!(check(&wrong).len(), 2);
    }
}
