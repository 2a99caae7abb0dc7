//! Order and dependencies of the steps of an import, and its report.

use std::collections::{BTreeMap, BTreeSet};

use cairn_identity::minio::ROOT_STAND_IN;
use serde::Serialize;
use serde_json::{Value, json};

use super::export::{Export, ExportedKey, ExportedUser, Mappings, Status};
use super::step::{
    Definition, GroupDefinition, IdentityKind, KeyDefinition, Outcome, Step, UserDefinition,
};
use crate::dialect::{self, Translation};

/// Claims that only an identity provider gives a service account, besides those that begin with `ldap`.
const EXTERNAL_CLAIMS: [&str; 4] = ["aud", "iss", "roleArn", "sub"];

/// Part of MinIO's console that `admin:` actions do not open on Cairn.
const CONSOLE_LIMITS: &str = "differs: the console shows the server's health only with cairn:ViewCluster, has none of \
    the server's settings, and leaves changing a password and disabling a group to `mc admin`";

/// Choices of the operator.
#[derive(Debug, Default)]
pub struct ImportOptions {
    /// Name of MinIO's root user. An export does not distinguish it from a deleted or external user.
    pub root_user: Option<String>,
    /// Whether to overwrite identities from an earlier import that differ.
    pub may_replace: bool,
    /// Whether to change nothing.
    pub is_dry_run: bool,
}

/// Result of an import. It contains no secret.
#[derive(Debug, Serialize)]
pub struct Report {
    /// Whether nothing was changed.
    pub is_dry_run: bool,
    /// One item for each entry of the export.
    pub items: Vec<ReportItem>,
    /// Active access keys of imported users that the export lacks. They may have been revoked on MinIO.
    pub keys_only_on_cairn: Vec<String>,
}

/// Result for one entry of an export.
#[derive(Debug, Serialize)]
pub struct ReportItem {
    /// Kind of the entry.
    pub kind: IdentityKind,
    /// Name on MinIO.
    pub name: String,
    /// Effect on Cairn.
    #[serde(flatten)]
    pub outcome: Outcome,
    /// Differences from MinIO, in the form of [`Translation::changes`].
    pub changes: Vec<String>,
}

/// Definition with its differences from MinIO, or the reason to leave the identity out.
type Prepared = Result<(Definition, Vec<String>), String>;

/// Passes each identity that can be imported to `send`, and collects the outcomes. `active_keys` are those of the
/// users from earlier imports.
///
/// # Errors
/// The first error of `send`. Another run continues the import.
pub fn run<E>(
    export: &Export,
    options: &ImportOptions,
    mut active_keys: Vec<String>,
    mut send: impl FnMut(&Step) -> Result<Outcome, E>,
) -> Result<Report, E> {
    let mut plan = Plan {
        export,
        options,
        send: &mut send,
        imported: BTreeMap::new(),
        created: BTreeMap::new(),
        items: Vec::new(),
    };
    for (name, document) in &export.policies {
        let prepared = translate(document).map(|translated| {
            let changes = with_console_limits(export, name, translated);
            (Definition::Policy(document.to_string()), changes)
        });
        plan.import(IdentityKind::Policy, name, prepared)?;
    }
    for (name, group) in &export.groups {
        let is_enabled = group.status == Status::Enabled;
        let policies = plan.policies(&export.group_mappings, name);
        let group = policies.map(|policies| {
            Definition::Group(GroupDefinition {
                is_enabled,
                policies,
            })
        });
        plan.import(
            IdentityKind::Group,
            name,
            group.map(|group| (group, Vec::new())),
        )?;
    }
    let memberships = export.groups_by_member();
    for (name, user) in &export.users {
        let groups = memberships.get(name.as_str()).map(Vec::as_slice);
        let prepared = plan.user(name, user, groups.unwrap_or_default());
        plan.import(IdentityKind::User, name, prepared)?;
    }
    for (name, key) in &export.keys {
        plan.import(IdentityKind::ServiceAccount, name, plan.key(key))?;
    }
    let of_users = export
        .user_mappings
        .iter()
        .filter(|(name, _)| !export.users.contains_key(*name));
    let of_groups = export
        .group_mappings
        .iter()
        .filter(|(name, _)| !export.groups.contains_key(*name));
    for (name, mapping) in of_users.chain(of_groups).chain(&export.external_mappings) {
        if !mapping.policy.is_empty() {
            let reason = format!(
                "it names no user or group of MinIO itself; for LDAP or OIDC, attach {} to a role",
                mapping.policy
            );
            plan.import(IdentityKind::Mapping, name, Err(reason))?;
        }
    }
    active_keys.retain(|key| !export.has_key(key));
    Ok(Report {
        is_dry_run: options.is_dry_run,
        items: plan.items,
        keys_only_on_cairn: active_keys,
    })
}

/// Import in progress.
struct Plan<'a, E> {
    export: &'a Export,
    options: &'a ImportOptions,
    send: &'a mut dyn FnMut(&Step) -> Result<Outcome, E>,
    /// Names of the identities that Cairn has as the export defines them, by kind and lowercase name.
    imported: BTreeMap<(IdentityKind, String), &'a str>,
    created: BTreeMap<IdentityKind, usize>,
    items: Vec<ReportItem>,
}

impl<'a, E> Plan<'a, E> {
    fn import(&mut self, kind: IdentityKind, name: &'a str, prepared: Prepared) -> Result<(), E> {
        let folded = (kind, name.to_ascii_lowercase());
        let namesake = self
            .imported
            .get(&folded)
            .filter(|_| kind != IdentityKind::ServiceAccount);
        let created = self.created.entry(kind).or_default();
        let (outcome, mut changes) = match (prepared, namesake) {
            (Err(reason), _) => (Outcome::LeftOut(reason), Vec::new()),
            (_, Some(other)) => (
                Outcome::LeftOut(format!("its name differs from {other} only in case")),
                Vec::new(),
            ),
            (Ok((definition, changes)), None) => {
                let step = Step {
                    name: name.to_owned(),
                    definition,
                    may_replace: self.options.may_replace,
                    is_dry_run: self.options.is_dry_run,
                    planned: if self.options.is_dry_run { *created } else { 0 },
                };
                ((self.send)(&step)?, changes)
            }
        };
        *created += usize::from(outcome == Outcome::Created);
        if let Outcome::LeftOut(_) = outcome {
            changes.clear();
        } else {
            self.imported.insert(folded, name);
        }
        let name = name.to_owned();
        self.items.push(ReportItem {
            kind,
            name,
            outcome,
            changes,
        });
        Ok(())
    }

    /// Returns the name of something that an identity depends on, if that is imported.
    fn require(&self, kind: IdentityKind, name: &str) -> Result<String, String> {
        if self.imported.get(&(kind, name.to_ascii_lowercase())) == Some(&name) {
            Ok(name.to_owned())
        } else {
            Err(format!(
                "its {kind} {name} is left out or not in the export"
            ))
        }
    }

    fn policies(&self, mappings: &Mappings, holder: &str) -> Result<BTreeSet<String>, String> {
        let names = mappings.get(holder).map_or("", |mapping| &mapping.policy);
        let names = names
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty());
        names
            .map(|name| self.require(IdentityKind::Policy, name))
            .collect()
    }

    fn user(&self, name: &str, exported: &ExportedUser, groups: &[&str]) -> Prepared {
        let mut user = UserDefinition {
            secret_key: exported.secret_key.clone(),
            is_enabled: exported.status == Status::Enabled,
            policies: self.policies(&self.export.user_mappings, name)?,
            groups: BTreeSet::new(),
        };
        for group_name in groups {
            user.groups
                .insert(self.require(IdentityKind::Group, group_name)?);
        }
        Ok((Definition::User(user), Vec::new()))
    }

    fn key(&self, key: &ExportedKey) -> Prepared {
        let parent = self.parent(key)?;
        let mut changes = Vec::new();
        let inherits = key
            .claims
            .as_ref()
            .is_some_and(|claims| claims.policy_kind == "inherited-policy");
        if key.session_policy.is_none() && !inherits {
            return Err("its policy is not in the export".to_owned());
        }
        // Unlike an empty list of statements, this form leaves the key all rights of its parent.
        let blank = json!({"Version": "", "Statement": null});
        let policy = key
            .session_policy
            .as_ref()
            .filter(|policy| **policy != blank);
        if let Some(translated) = policy.map(translate).transpose()? {
            if parent.is_none() && translated.document.contains("aws:username") {
                return Err("its policy depends on the name of the root user".to_owned());
            }
            changes = translated.changes;
        }
        if parent.is_none() {
            changes.push(format!(
                "rewritten: belongs to the user {ROOT_STAND_IN}, who has the rights of MinIO's root"
            ));
        }
        let definition = KeyDefinition {
            parent,
            secret_key: key.secret_key.clone(),
            is_enabled: key.status == Status::Enabled,
            name: key.name.clone(),
            description: key.description.clone(),
            expiration: key.expiration.clone(),
            policy: policy.map(Value::to_string),
        };
        Ok((Definition::ServiceAccount(definition), changes))
    }

    /// Returns the user of a service account, or `None` for the root.
    fn parent(&self, key: &ExportedKey) -> Result<Option<String>, String> {
        let parent = &key.parent;
        let mut claims = key.claims.iter().flat_map(|claims| claims.others.keys());
        if claims.any(|name| name.starts_with("ldap") || EXTERNAL_CLAIMS.contains(&name.as_str())) {
            Err(format!("its parent {parent} comes from LDAP or OIDC"))
        } else if self.export.users.contains_key(parent) {
            self.require(IdentityKind::User, parent).map(Some)
        } else if self.options.root_user.as_ref() == Some(parent) {
            Ok(None)
        } else {
            Err(format!(
                "its parent {parent} is not in the export; if that is MinIO's root user, name it with --root-user"
            ))
        }
    }
}

/// Returns the changes of a policy, with the limits of Cairn's console if the policy makes somebody an administrator.
fn with_console_limits(export: &Export, name: &str, translated: Translation) -> Vec<String> {
    let mut mappings = (export.user_mappings.values()).chain(export.group_mappings.values());
    let is_attached =
        mappings.any(|mapping| mapping.policy.split(',').any(|one| one.trim() == name));
    let document: Value = translated.document.parse().unwrap_or_default();
    let statements = document.get("Statement").and_then(Value::as_array);
    let allows_administration = statements.into_iter().flatten().any(|statement| {
        let actions = statement.get("Action").map(Value::to_string);
        statement.get("Effect") == Some(&json!("Allow"))
            && actions.is_some_and(|actions| actions.contains("\"admin:"))
    });
    let mut changes = translated.changes;
    if is_attached && allows_administration {
        changes.push(CONSOLE_LIMITS.to_owned());
    }
    changes
}

fn translate(document: &Value) -> Result<Translation, String> {
    dialect::translate(&document.to_string()).map_err(|error| error.to_string())
}
