//! Names that must not appear in certain parts of the product, to keep its layers apart.
//!
//! Applies to the `src` folders of crates. Tests, and crates that only tests and developers use, are exempt.

use super::source::{self, Path, Source};
use super::{Finding, Tree};

/// Names that are forbidden in some folders.
struct Absence {
    names: &'static [Name],
    scope: Scope,
    reason: &'static str,
}

/// Pattern of a forbidden name.
#[derive(Clone, Copy)]
enum Name {
    /// A word within an identifier, in upper or lower case: `bucket` matches `BucketName`.
    Word(&'static str),
    /// A whole identifier, anywhere in a path.
    Identifier(&'static str),
    /// First segment of a longer path: `rand` matches `rand::random()`, but not the field in `self.rand`.
    Root(&'static str),
    /// Adjacent segments of a path: `std::env`, also in `use std::{env, fs}`.
    Segments(&'static [&'static str]),
    /// Any segment of a longer path: `proto` matches `proto::Row` and `rpc::proto`, but not a variable.
    Module(&'static str),
    /// A whole string literal, in upper or lower case.
    Literal(&'static str),
}

/// Folders in which a rule applies, as path prefixes; `*` matches one component.
enum Scope {
    In(&'static [&'static str]),
    Outside(&'static [&'static str]),
    /// In the first folders, but outside the second.
    InExcept(&'static [&'static str], &'static [&'static str]),
}

/// Crates that parse and serve S3 requests.
const S3_FRONT: &[&str] = &["crates/gateway/", "crates/s3/"];

const ABSENCES: &[Absence] = &[
    Absence {
        names: &[
            Name::Word("bucket"),
            Name::Word("buckets"),
            Name::Word("s3"),
            Name::Word("etag"),
            Name::Word("etags"),
        ],
        scope: Scope::In(&["crates/storage/"]),
        reason: "storage keeps shards, without any notion of S3",
    },
    Absence {
        names: &[
            Name::Identifier("tokio"),
            Name::Identifier("openraft"),
            Name::Identifier("rocksdb"),
            Name::Identifier("SystemTime"),
            Name::Identifier("Instant"),
            Name::Identifier("rand"),
            Name::Identifier("fastrand"),
        ],
        scope: Scope::In(&["crates/catalog/"]),
        reason: "the catalog is a deterministic state machine: the same log gives the same state on every node",
    },
    Absence {
        names: &[
            Name::Word("http"),
            Name::Word("hyper"),
            Name::Word("xml"),
            Name::Word("policy"),
            Name::Word("policies"),
        ],
        scope: Scope::In(&["crates/engine/"]),
        reason: "the engine moves objects; HTTP, XML and authorization belong to the gateway",
    },
    Absence {
        names: &[
            Name::Identifier("rocksdb"),
            Name::Identifier("openraft"),
            Name::Identifier("cairn_storage"),
            Name::Identifier("cairn_meta"),
        ],
        scope: Scope::In(&["crates/gateway/"]),
        reason: "the gateway is stateless: it reaches disks and metadata through the client",
    },
    Absence {
        names: &[
            Name::Identifier("is_minio"),
            Name::Identifier("accepts_acls"),
            Name::Segments(&["BucketOrigin", "Created"]),
            Name::Segments(&["BucketOrigin", "Imported"]),
            Name::Segments(&["DocumentKind", "Import"]),
            Name::Segments(&["mode", "Mode"]),
        ],
        scope: Scope::InExcept(S3_FRONT, &["crates/s3/src/compatibility"]),
        reason: "handlers do not see the mode or a bucket's origin; add a named decision to s3::compatibility",
    },
    Absence {
        names: &[
            Name::Identifier("USER_AGENT"),
            Name::Identifier("user_agent"),
            Name::Literal("user-agent"),
        ],
        scope: Scope::InExcept(
            S3_FRONT,
            &[
                "crates/s3/src/compatibility",
                // The condition key `aws:UserAgent`, the logs, and two places that pass the header on to both.
                "crates/gateway/src/authorize/context.rs",
                "crates/gateway/src/request_log/facts.rs",
                "crates/gateway/src/browser.rs",
                "crates/gateway/src/website.rs",
            ],
        ),
        reason: "handlers do not see the client; add a named decision to s3::compatibility",
    },
    Absence {
        names: &[Name::Module("proto")],
        scope: Scope::Outside(&[
            "crates/rpc/",
            "crates/schema/",
            "crates/cluster-client/",
            "crates/backup/src/places/disks/service",
            "crates/catalog/src/record",
            "crates/*/src/service",
            "crates/server/src/roles/stopping/service.rs",
        ]),
        reason: "generated protobuf types are for the network and stored records; use the types of the crate `types` elsewhere",
    },
    Absence {
        names: &[
            Name::Segments(&["polling", "beat"]),
            Name::Segments(&["polling", "pause"]),
        ],
        scope: Scope::Outside(&[
            "crates/runtime/",
            // A heartbeat, the two ends of the watch of a log, and a check within a transfer.
            "crates/server/src/roles/reporting.rs",
            "crates/cluster-client/src/meta/changes.rs",
            "crates/meta/src/service/metadata/changes.rs",
            "crates/gateway/src/replication_rights.rs",
            // Waits for a leadership or a new group, which start and end jobs.
            "crates/backup/src/schedule.rs",
            "crates/workers/src/coordinator.rs",
            "crates/workers/src/lifecycle.rs",
            "crates/workers/src/repair/degraded.rs",
            // Retries of a single change.
            "crates/backup/src/histories/quiet_writes.rs",
        ]),
        reason: "periodic work is a runtime::jobs::Job, which is listed and lets the disks sleep",
    },
    Absence {
        names: &[Name::Segments(&["std", "env"])],
        scope: Scope::Outside(&["crates/runtime/", "crates/config/", "crates/cli/"]),
        reason: "configuration is read and checked in config, and passed on as values",
    },
    Absence {
        names: &[
            Name::Segments(&["Instant", "now"]),
            Name::Segments(&["SystemTime", "now"]),
            Name::Segments(&["Timestamp", "now"]),
            Name::Segments(&["Zoned", "now"]),
        ],
        scope: Scope::Outside(&["crates/runtime/"]),
        reason: "use runtime::Clock, so that tests can control time",
    },
    Absence {
        names: &[
            Name::Root("rand"),
            Name::Root("fastrand"),
            Name::Segments(&["Uuid", "new_v4"]),
        ],
        scope: Scope::Outside(&["crates/runtime/"]),
        reason: "use runtime::random, the only source of randomness",
    },
    Absence {
        names: &[
            Name::Segments(&["tokio", "spawn"]),
            Name::Segments(&["task", "spawn"]),
        ],
        scope: Scope::Outside(&["crates/runtime/"]),
        reason: "use runtime::Tasks, which names, cancels and joins tasks",
    },
];

/// Crates that only tests and developers use.
const EXEMPT: &[&str] = &["testkit", "xtask"];

/// Checks every name in the product's code against every rule.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for (file, source) in tree.rust() {
        let Some(folder) = file.crate_folder() else {
            continue;
        };
        let is_shipped = file.path.starts_with(&format!("crates/{folder}/src/")) && !file.is_test();
        if !is_shipped || EXEMPT.contains(&folder) {
            continue;
        }
        let rules: Vec<&Absence> = ABSENCES
            .iter()
            .filter(|rule| rule.scope.covers(&file.path))
            .collect();
        for path in names(source) {
            if source.is_test_line(path.line) {
                continue;
            }
            // Each name is reported at most once, even if it breaks several rules.
            let broken = rules
                .iter()
                .find(|rule| rule.names.iter().any(|name| name.is_in(&path)));
            if let Some(rule) = broken {
                let message = format!("`{}` is forbidden here: {}", path.display(), rule.reason);
                found.push(Finding::at_line(&file.path, path.line, message));
            }
        }
    }
    found
}

/// Returns the paths in the code, and then each string literal without spaces as a path of one segment, with its
/// quotes.
fn names(source: &Source) -> Vec<Path<'_>> {
    let mut names = source.paths();
    for (text, line) in source.literals().lines().zip(1..) {
        let literals = text
            .split_whitespace()
            .filter(|word| word.len() > 1 && word.starts_with('"') && word.ends_with('"'));
        names.extend(literals.map(|literal| Path {
            segments: vec![literal],
            line,
        }));
    }
    names
}

impl Name {
    fn is_in(self, path: &Path<'_>) -> bool {
        let literal = path.segments.first().filter(|first| first.starts_with('"'));
        match self {
            Self::Literal(text) => {
                literal.is_some_and(|found| found.trim_matches('"').eq_ignore_ascii_case(text))
            }
            _ if literal.is_some() => false,
            Self::Word(word) => path
                .segments
                .iter()
                .flat_map(|segment| source::words(segment))
                .any(|found| found == word),
            Self::Identifier(name) => path.segments.contains(&name),
            Self::Root(name) => path.segments.len() > 1 && path.segments.first() == Some(&name),
            Self::Segments(sequence) => path.contains(sequence),
            Self::Module(name) => path.segments.len() > 1 && path.segments.contains(&name),
        }
    }
}

impl Scope {
    fn covers(&self, path: &str) -> bool {
        match self {
            Self::In(prefixes) => prefixes.iter().any(|prefix| is_under(path, prefix)),
            Self::Outside(prefixes) => !prefixes.iter().any(|prefix| is_under(path, prefix)),
            Self::InExcept(prefixes, exceptions) => {
                Self::In(prefixes).covers(path) && Self::Outside(exceptions).covers(path)
            }
        }
    }
}

/// Returns whether `path` is under `prefix`, comparing them component by component. The last component of
/// `prefix` only has to be a prefix of the corresponding component of `path`.
fn is_under(path: &str, prefix: &str) -> bool {
    let mut components = path.split('/');
    let mut wanted = prefix.split('/').peekable();
    while let Some(want) = wanted.next() {
        let Some(component) = components.next() else {
            return false;
        };
        let fits = if wanted.peek().is_none() {
            component.starts_with(want)
        } else {
            want == "*" || component == want
        };
        if !fits {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines_found(path: &str, text: &str) -> Vec<usize> {
        check(&Tree::made_of(&[(path, text)]))
            .iter()
            .map(|finding| finding.line)
            .collect()
    }

    /// Test cases: file paths, each with lines of code that are forbidden in that file.
    const FORBIDDEN: &[(&str, &[&str])] = &[
        (
            "crates/storage/src/a.rs",
            &[
                "struct BucketId;",
                "let s3_key = 1;",
                "fn etag() {}",
                "x.ETag",
                "buckets",
            ],
        ),
        (
            "crates/catalog/src/a.rs",
            &[
                "use tokio::sync;",
                "use openraft::Raft;",
                "rocksdb::DB",
                "x: SystemTime",
            ],
        ),
        (
            "crates/workers/src/a.rs",
            &["polling::beat(INTERVAL)", "polling::pause(INTERVAL)"],
        ),
        (
            "crates/catalog/src/b.rs",
            &["x: Instant", "use rand::Rng;", "use fastrand;"],
        ),
        (
            "crates/engine/src/a.rs",
            &[
                "use http::Method;",
                "use hyper::Body;",
                "to_xml()",
                "struct BucketPolicy;",
            ],
        ),
        (
            "crates/gateway/src/a.rs",
            &[
                "rocksdb::DB",
                "openraft::Raft",
                "cairn_storage::Disk",
                "use cairn_meta::Node;",
            ],
        ),
        (
            "crates/gateway/src/b.rs",
            &[
                "use cairn_rpc::proto;",
                "use cairn_schema::proto::Row;",
                "proto::Row",
            ],
        ),
        (
            "crates/gateway/src/ops/a.rs",
            &[
                "job.traits.is_minio",
                "origin == BucketOrigin::Created",
                "documents.contains_key(&DocumentKind::Import)",
                "use cairn_types::mode::Mode;",
                "headers.get(header::USER_AGENT)",
                "headers.get(\"User-Agent\")",
            ],
        ),
        (
            "crates/s3/src/input/a.rs",
            &["request.header(\"user-agent\")"],
        ),
        (
            "crates/s3/src/a.rs",
            &[
                "use std::env;",
                "use std::{env, fs};",
                "std::env::var(NAME)",
            ],
        ),
        (
            "crates/s3/src/b.rs",
            &[
                "Instant::now()",
                "std::time::SystemTime::now()",
                "jiff::Timestamp::now()",
            ],
        ),
        (
            "crates/s3/src/c.rs",
            &[
                "Zoned::now()",
                "rand::random()",
                "use fastrand::Rng;",
                "Uuid::new_v4()",
            ],
        ),
        (
            "crates/s3/src/d.rs",
            &[
                "tokio::spawn(f)",
                "use tokio::{spawn, sync};",
                "tokio::task::spawn(f)",
            ],
        ),
    ];

    #[test]
    fn forbidden_names_are_found() {
        for (path, codes) in FORBIDDEN {
            for code in *codes {
                assert_eq!(
                    lines_found(path, &format!("\n{code}\n")),
                    [2],
                    "{path}: {code}"
                );
            }
        }
    }

    #[test]
    fn every_rule_has_a_forbidden_example() {
        for (number, rule) in ABSENCES.iter().enumerate() {
            let has_example = FORBIDDEN.iter().any(|(path, codes)| {
                let code = codes.join(" ");
                let source = Source::parse(&code);
                rule.scope.covers(path)
                    && rule
                        .names
                        .iter()
                        .any(|name| source.paths().iter().any(|path| name.is_in(path)))
            });
            assert!(has_example, "rule {number}: {}", rule.reason);
        }
    }

    #[test]
    fn similar_names_are_allowed() {
        let cases = [
            (
                "crates/storage/src/a.rs",
                "struct MetaGroup; fn restart_s30() {}",
            ),
            (
                "crates/gateway/src/a.rs",
                "let protocol = proto; struct Bucket; use http::Method;",
            ),
            (
                "crates/s3/src/a.rs",
                "self.rand.next(); tasks.spawn(f); env!(X); let now = clock.now(); tokio::task::spawn_blocking(f)",
            ),
        ];
        for (path, code) in cases {
            assert!(lines_found(path, code).is_empty(), "{path}: {code}");
        }
    }

    #[test]
    fn comments_literals_and_tests_are_exempt() {
        let text =
            "//! a bucket\nlet a = \"bucket\";\n#[cfg(test)]\nmod tests {\n    struct Bucket;\n}\n";

        assert!(lines_found("crates/storage/src/a.rs", text).is_empty());
        assert!(lines_found("crates/storage/tests/a.rs", "struct Bucket;").is_empty());
        assert!(lines_found("crates/storage/build.rs", "std::env::var(OUT)").is_empty());
        assert!(lines_found("tests/bench/src/main.rs", "Instant::now()").is_empty());
        assert!(lines_found("crates/testkit/src/lib.rs", "Instant::now()").is_empty());
    }

    #[test]
    fn names_are_allowed_in_their_own_folders() {
        let owners = [
            (
                "crates/runtime/src/clock.rs",
                "Instant::now(); tokio::spawn(f); rand::random()",
            ),
            ("crates/config/src/environment.rs", "use std::env;"),
            (
                "crates/s3/src/compatibility/client.rs",
                "is_minio; USER_AGENT",
            ),
            ("crates/gateway/src/authorize/context.rs", "\"user-agent\""),
            ("crates/import/src/worker.rs", "job.traits.is_minio"),
            ("crates/rpc/src/convert.rs", "crate::proto::Put"),
            (
                "crates/catalog/src/record/bucket.rs",
                "cairn_schema::proto::Row",
            ),
            ("crates/catalog/src/record.rs", "cairn_schema::proto::Row"),
            ("crates/storage/src/service/put.rs", "cairn_rpc::proto::Put"),
            ("crates/meta/src/service.rs", "cairn_rpc::proto::Put"),
        ];
        for (path, code) in owners {
            assert!(lines_found(path, code).is_empty(), "{path}");
        }
        assert_eq!(
            lines_found("crates/meta/src/raft/service.rs", "cairn_rpc::proto::Put"),
            [1]
        );
        assert_eq!(
            lines_found("crates/catalog/src/apply.rs", "cairn_schema::proto::Row"),
            [1]
        );
    }
}
