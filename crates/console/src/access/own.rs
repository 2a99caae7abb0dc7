//! Names to try when a person's rights are too narrow for a page's usual check.
//!
//! The policies that apply to the person only suggest the names. The caller lets the gateway decide each one, and
//! shows only those that it allows.

use std::collections::BTreeSet;
use std::time::Duration;

use cairn_access_admin::grants::Holder;
use cairn_gateway::BucketRights;
use cairn_identity::{Directory, Group, ManagedPolicy};
use cairn_policy::{Identity, Subject};
use cairn_types::name::BucketName;
use serde_json::{Value, json};

use super::patterns::{Budget, key_patterns, keys_for};
use super::policy::{self, Statement, named_in, statements};
use super::principals::is_named_in;
use crate::settings::json::at;
use crate::{Context, Document, PageError, pointer};

/// Time after which no further names are tried.
const SEARCH_TIMEOUT: Duration = Duration::from_millis(500);

/// Starts the time for trying names.
pub(crate) fn budget() -> Budget {
    Budget::new(SEARCH_TIMEOUT)
}

/// Returns the keys and prefixes in a bucket that the policies mention, with their wildcards.
pub(crate) async fn keys(
    context: &Context,
    bucket: &BucketRights,
) -> Result<BTreeSet<String>, PageError> {
    let identity = context.identity()?;
    let directory = context.services().identities.current().await?;
    let shared = policy::of(bucket);
    // The paths in the statements for others may be secret.
    let own = statements(&shared)
        .iter()
        .filter(|statement| is_grant_to(statement, identity, &directory));
    let mut policies = identity_policies(identity, &directory);
    policies.push(json!({ "Statement": own.collect::<Vec<_>>() }));
    let patterns = policies.iter().flat_map(|policy| {
        key_patterns(policy, &bucket.entry().name)
            .into_iter()
            .chain(listed_prefixes(policy))
    });
    Ok(with_variables(identity, patterns))
}

/// Returns the folders of the person's grants in a bucket. Unlike `keys`, they have no wildcards.
pub(crate) async fn granted_folders(
    context: &Context,
    bucket: &BucketName,
) -> Result<Vec<String>, PageError> {
    let directory = context.services().identities.current().await?;
    let principal = principal(context.identity()?, &directory);
    let grants = principal.iter().flat_map(|own| &own.permissions().grants);
    let in_bucket = grants.filter(|grant| grant.bucket == bucket.as_str());
    Ok(in_bucket.map(|grant| grant.folder.clone()).collect())
}

/// Returns a name for each pattern of buckets in the person's own policies.
pub(crate) async fn buckets(context: &Context) -> Result<Vec<BucketName>, PageError> {
    let identity = context.identity()?;
    let directory = context.services().identities.current().await?;
    let policies = identity_policies(identity, &directory);
    let resources = policies
        .iter()
        .flat_map(statements)
        .flat_map(|statement| Statement::read(statement).Resource);
    let paths = resources.filter_map(|arn| Some(arn.splitn(6, ':').nth(5)?.to_owned()));
    let example =
        |path: String| BucketName::parse(&path.replace('*', "new").replace('?', "0")).ok();
    Ok(with_variables(identity, paths)
        .into_iter()
        .filter_map(example)
        .collect())
}

fn with_variables(identity: &Identity, patterns: impl Iterator<Item = String>) -> BTreeSet<String> {
    patterns
        .flat_map(|pattern| keys_for(&pattern, identity))
        .collect()
}

fn principal<'a>(identity: &Identity, directory: &'a Directory) -> Option<Holder<'a>> {
    match identity.subject() {
        Subject::Standalone { id, .. } => directory.stored_user(id).map(Holder::User),
        Subject::User(user) => directory.get(&user.id).map(Holder::User),
        Subject::Role(role) => directory.get(&role.id).map(Holder::Role),
        Subject::ClusterRoot(_) | Subject::AccountRoot(_) => None,
    }
}

fn identity_policies(identity: &Identity, directory: &Directory) -> Vec<Value> {
    let documents = principal(identity, directory)
        .into_iter()
        .flat_map(|principal| documents_of(principal, directory));
    documents
        .filter_map(|document| document.parse().ok())
        .collect()
}

/// Returns the documents of the identity policies, also those of groups, and of the boundary.
fn documents_of(holder: Holder<'_>, directory: &Directory) -> Vec<String> {
    let groups = match holder {
        Holder::User(user) => user.groups.as_slice(),
        Holder::Role(_) => &[],
    };
    let groups = groups.iter().filter_map(|id| directory.get::<Group>(id));
    let of_groups = groups.map(|group| &group.permissions);
    let mut documents = Vec::new();
    for permissions in of_groups.chain([holder.permissions()]) {
        documents.extend(permissions.inline().into_values());
        let managed = permissions.attached.iter().chain(&permissions.boundary);
        documents.extend(managed.filter_map(|id| {
            let policy = directory.get::<ManagedPolicy>(id)?;
            Some(policy.version(policy.default_version)?.document.clone())
        }));
    }
    documents
}

/// Whether a statement of a bucket policy allows something to this identity or to everybody.
fn is_grant_to(statement: &Value, identity: &Identity, directory: &Directory) -> bool {
    let read = Statement::read(statement);
    read.Effect == "Allow"
        && (read.Principal.is_some_and(|named| named == "*")
            || named_in(statement)
                .iter()
                .any(|name| name == "*" || name == identity.arn())
            || principal(identity, directory)
                .is_some_and(|own| is_named_in(own, statement, directory)))
}

/// Returns the values that the conditions of a policy compare with `s3:prefix`.
fn listed_prefixes(policy: &Value) -> impl Iterator<Item = String> {
    statements(policy)
        .iter()
        .filter_map(|statement| at(statement, pointer!(Statement: Condition)).as_object())
        .flat_map(|operators| operators.values().filter_map(Value::as_object).flatten())
        .filter(|(key, _)| key.eq_ignore_ascii_case("s3:prefix"))
        .flat_map(|(_, values)| Vec::<String>::read(values))
}
