//! Reads provisioning files, and combines them and the default buckets into one ordered list of declarations.
//!
//! Each child module has the keys of one section, and converts the section's entries to declarations.

mod bucket;
mod grant;
mod key;
mod user;

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_access_admin::users::Subject;
use cairn_config::toml_file::Mistake;
use cairn_config::values::DefaultBucket;
use cairn_policy::CannedPolicy;
use cairn_runtime::text::Position;
use cairn_s3::dialect::Dialect;

use crate::conflict::Rejection;
use crate::declaration::Declaration;
use crate::declaration::bucket::BucketSpec;
use crate::document::{self, Document, Fields, FileError, Node, Section};

const SECTIONS: [Section; 5] = [
    Section {
        singular: "account",
        plural: "accounts",
    },
    Section {
        singular: "user",
        plural: "users",
    },
    Section {
        singular: "bucket",
        plural: "buckets",
    },
    Section {
        singular: "key",
        plural: "keys",
    },
    Section {
        singular: "grant",
        plural: "grants",
    },
];

/// Valid entries of all files.
#[derive(Debug, Default)]
pub struct Plan {
    /// Entries in the order in which they must be applied.
    pub declarations: Vec<Declaration>,
    /// Place in a file of each entry of `declarations`; `None` for a default bucket.
    origins: Vec<Option<EntryOrigin>>,
    /// Warnings about values that are accepted as written, but are probably mistakes.
    pub warnings: Vec<String>,
}

/// Position of an entry in its file.
#[derive(Debug)]
struct EntryOrigin {
    path: Arc<Path>,
    start: Position,
    keys: Vec<(&'static str, Position)>,
}

/// Collects the entries of several files.
#[derive(Default)]
struct PlanBuilder {
    entries: Vec<(Declaration, Option<EntryOrigin>)>,
    /// File that contains each value that must be unique, by the kind of the value and the value.
    unique: HashMap<(&'static str, String), Arc<Path>>,
    warnings: Vec<String>,
}

/// Whether the extension of a file in an init directory marks a provisioning file.
pub fn is_provisioning_file(path: &Path) -> bool {
    let extension = path.extension().and_then(|extension| extension.to_str());
    matches!(extension, Some("toml" | "yaml" | "yml"))
}

impl Plan {
    /// Reads files and checks them as far as possible without a cluster. A file that is listed twice is read
    /// once. Blocks.
    ///
    /// # Errors
    /// When a file cannot be read or is invalid. The message is one line.
    pub fn read(
        files: &[PathBuf],
        default_buckets: &[DefaultBucket],
        dialect: Dialect,
    ) -> Result<Self, FileError> {
        let mut builder = PlanBuilder::default();
        let mut seen = HashSet::new();
        for path in files {
            if seen.insert(path.canonicalize().unwrap_or_else(|_| path.clone())) {
                let add = |text: &str| builder.add_file(path, text, dialect);
                document::read_file("provisioning file", path, add)?;
            }
        }
        for bucket in default_buckets {
            builder.add_default_bucket(bucket);
        }
        Ok(builder.finish())
    }

    /// Returns the message for an entry that the cluster rejects, with the entry's file and line.
    pub fn describe(&self, Rejection { index, conflict }: &Rejection) -> String {
        let subject = self.declarations.get(*index).map(Declaration::subject);
        let message = format!(
            "cannot provision {}: {conflict}",
            subject.unwrap_or_default()
        );
        let Some(Some(origin)) = self.origins.get(*index) else {
            return message;
        };
        let mut keys = origin.keys.iter();
        let key = keys.find(|(key, _)| Some(*key) == conflict.key.as_deref());
        let position = key.map_or(origin.start, |(_, position)| *position);
        format!("{message} ({}: {position})", origin.path.display())
    }
}

impl PlanBuilder {
    fn add_file(&mut self, path: &Path, text: &str, dialect: Dialect) -> Result<(), Mistake> {
        let keys = [
            user::SCHEMA.keys,
            bucket::SCHEMA.keys,
            key::SCHEMA.keys,
            grant::SCHEMA.keys,
        ]
        .concat();
        let document = Document::parse(text, Some(path), &keys)?;
        let [accounts, users, buckets, access_keys, grants] = document.sections(&SECTIONS)?;
        let path: Arc<Path> = path.into();
        let mut warnings = Vec::new();
        for (subject, schema, nodes) in [
            (Subject::Account, user::ACCOUNT_SCHEMA, accounts),
            (Subject::User, user::SCHEMA, users),
        ] {
            for node in nodes {
                let fields = schema.read(node)?;
                self.add(
                    user::read(subject, &fields, &mut warnings)?,
                    &path,
                    node,
                    &fields,
                )?;
            }
        }
        for node in access_keys {
            let fields = key::SCHEMA.read(node)?;
            self.add(key::read(&fields, &mut warnings)?, &path, node, &fields)?;
        }
        for node in buckets {
            let node = bucket::as_table(node);
            let fields = bucket::SCHEMA.read(&node)?;
            self.add(
                bucket::read(&fields, dialect, &mut warnings)?,
                &path,
                &node,
                &fields,
            )?;
        }
        for node in grants {
            let fields = grant::SCHEMA.read(node)?;
            self.add(grant::read(&fields, &mut warnings)?, &path, node, &fields)?;
        }
        let located = |warning| format!("{}: {warning}", path.display());
        self.warnings.extend(warnings.iter().map(located));
        Ok(())
    }

    fn finish(mut self) -> Plan {
        self.entries.sort_by_key(|(entry, _)| entry.order());
        let (declarations, origins) = self.entries.into_iter().unzip();
        Plan {
            declarations,
            origins,
            warnings: self.warnings,
        }
    }

    fn add(
        &mut self,
        entry: Declaration,
        path: &Arc<Path>,
        node: &Node,
        fields: &Fields<'_>,
    ) -> Result<(), Mistake> {
        for (kind, value) in unique_values(&entry) {
            let Some(other) = self.unique.insert((kind, value.clone()), Arc::clone(path)) else {
                continue;
            };
            return Err(node.mistake(if other == *path {
                format!("{kind} {value} is in the file twice")
            } else {
                format!("{kind} {value} is also in {}", other.display())
            }));
        }
        let keys = fields.iter().map(|field| (field.key, field.position));
        let origin = EntryOrigin {
            path: Arc::clone(path),
            start: node.position,
            keys: keys.collect(),
        };
        self.entries.push((entry, Some(origin)));
        Ok(())
    }

    /// Adds a default bucket. If the bucket already has an entry, only that entry's initial policy is set.
    fn add_default_bucket(&mut self, DefaultBucket { name, policy }: &DefaultBucket) {
        for (entry, _) in &mut self.entries {
            match entry {
                Declaration::AbsentBucket(absent) if absent == name.as_str() => return,
                Declaration::Bucket(spec) if spec.name == name.as_str() => {
                    if spec.initial_policy == CannedPolicy::None {
                        spec.initial_policy = *policy;
                    }
                    return;
                }
                _ => {}
            }
        }
        let spec = BucketSpec {
            name: name.to_string(),
            initial_policy: *policy,
            ..BucketSpec::default()
        };
        self.entries
            .push((Declaration::Bucket(Box::new(spec)), None));
    }
}

/// Returns the values of an entry that no other entry may have, each with its kind.
fn unique_values(entry: &Declaration) -> Vec<(&'static str, String)> {
    match entry {
        Declaration::AbsentBucket(name) => vec![("bucket", name.clone())],
        Declaration::Bucket(spec) => vec![("bucket", spec.name.clone())],
        Declaration::AbsentUser(id) | Declaration::AbsentAccount(id) => vec![("id", id.clone())],
        Declaration::AbsentKey(key, _) => vec![("access_key", key.clone())],
        Declaration::Key(new) => vec![("access_key", new.access_key.clone().unwrap_or_default())],
        Declaration::Grant(spec) | Declaration::AbsentGrant(spec) => {
            let user = spec.user.to_ascii_lowercase();
            vec![(
                "the grant of",
                format!("{user} for {}/{}", spec.bucket, spec.folder),
            )]
        }
        Declaration::User(spec) | Declaration::Account(spec) => {
            let email = spec.email.as_deref().filter(|email| !email.is_empty());
            let values = [
                ("id", spec.id.clone()),
                ("access_key", spec.access_key.clone()),
                ("email", email.map(str::to_ascii_lowercase)),
            ];
            let present = |(kind, value): (_, Option<_>)| Some((kind, value?));
            values.into_iter().filter_map(present).collect()
        }
    }
}

#[cfg(test)]
mod tests;
